//! Vault with integrated storage: the active server steps down, and members are restarted, migrated
//! and removed.

use serde_json::Value;

use crate::etcd::is_healthy;
use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{Namespace, eventually, load_image, proves, rows, workload};

fn active(namespace: &Namespace) -> String {
    let report = namespace.until("vault", "three voters", is_healthy);
    let active = rows(&report)
        .iter()
        .find(|row| row["shownAs"] == "active")
        .expect("an active server");
    active["pod"].as_str().expect("a pod").to_owned()
}

pub(crate) fn start() -> Namespace {
    load_image("vault:2");
    let namespace = Namespace::new("vault");
    namespace.apply(&workload("vault"));
    initialise(&namespace);
    namespace
}

/// Creates the keys, with which each server then unseals itself.
pub(crate) fn initialise(namespace: &Namespace) {
    let keys: Value = eventually("an initialised server", || {
        let result = namespace.exec(
            "vault-0",
            &["vault", "operator", "init", "-n=1", "-t=1", "-format=json"],
        );
        serde_json::from_str(&result.stdout).map_err(|_| result.combined())
    });
    namespace.until_found("vault", "member-not-serving");
    let literal = |name: &str, value: &Value| {
        format!("--from-literal={name}={}", value.as_str().expect("a key"))
    };
    let (key, token) = (
        literal("key", &keys["unseal_keys_b64"][0]),
        literal("token", &keys["root_token"]),
    );
    namespace
        .kubectl(&["create", "secret", "generic", "keys", &key, &token])
        .ok();
    // The kubelet mounts it sooner after a change of the pod.
    namespace
        .kubectl(&["annotate", "pods", "--all", "keys=created"])
        .ok();
}

#[test]
fn vault_steps_down_and_its_servers_are_restarted_migrated_and_removed() {
    let namespace = start();
    let first = active(&namespace);
    namespace
        .exec(
            &first,
            &[
                "sh",
                "-c",
                "vault secrets enable kv && vault write kv/shop value=kept",
            ],
        )
        .ok();
    namespace.screen("vault");

    namespace.refuses(
        &["promote", "vault", "--to", "1"],
        &["cannot be told whom to elect", "omit --to"],
    );
    namespace.changes(&["promote", "vault", "--yes"]);
    assert_ne!(active(&namespace), first);
    proves("promote makes the active server step down");

    let last = active(&namespace);
    assert!(restart(&namespace, "vault", &["vault"]).contains(&format!("make {last} step down")));
    let done = migrate_member(&namespace, "vault-1", &TOGETHER);
    active(&namespace);
    namespace.changes(&[
        "scale-down",
        "vault",
        "--by",
        "1",
        "--allow",
        "redundancy",
        "--yes",
    ]);
    let peers = namespace
        .exec("vault-1", &["vault", "operator", "raft", "list-peers"])
        .ok();
    assert!(
        peers.contains("vault-1") && !peers.contains("vault-2"),
        "{peers}"
    );
    assert_eq!(
        namespace
            .exec("vault-1", &["vault", "read", "-field=value", "kv/shop"])
            .ok()
            .trim(),
        "kept"
    );
    proves(format!(
        "the secret survives a restart, a removal and a migration: {done}"
    ));
}
