//! The roles of docs/rbac.md, for a user who has nothing else.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{ClusterObject, Namespace, command, run};

/// Returns a role of docs/rbac.md: `status` for `kubectl-stateful-status`.
#[track_caller]
fn documented(name: &str) -> Value {
    let blocks = include_str!("../../../docs/rbac.md")
        .split("```")
        .filter_map(|block| block.strip_prefix("yaml\n"));
    let mut roles =
        blocks.flat_map(|block| serde_saphyr::from_multiple::<Value>(block).expect("roles"));
    roles
        .find(|role| role["metadata"]["name"] == format!("kubectl-stateful-{name}"))
        .expect("a documented role")
}

impl Namespace {
    /// Binds documented roles to a user. Its cluster-scoped objects are deleted with the result.
    #[track_caller]
    pub(crate) fn grant(&self, user: &str, roles: &[&str]) -> Vec<ClusterObject> {
        let mut objects = Vec::new();
        for role in roles {
            let (mut manifest, name) = (documented(role), format!("{}-{user}-{role}", self.name));
            manifest["metadata"]["name"] = name.as_str().into();
            self.apply(&manifest.to_string());
            if manifest["kind"] == "Role" {
                self.kubectl(&[
                    "create",
                    "rolebinding",
                    &name,
                    "--role",
                    &name,
                    "--user",
                    user,
                ])
                .ok();
            } else {
                self.kubectl(&[
                    "create",
                    "clusterrolebinding",
                    &name,
                    "--clusterrole",
                    &name,
                    "--user",
                    user,
                ])
                .ok();
                objects.extend(
                    ["clusterrole", "clusterrolebinding"]
                        .map(|kind| ClusterObject::new(kind, &name)),
                );
            }
        }
        objects
    }

    /// From now on, the program has only the roles for `status`, those for all changes, and these.
    #[track_caller]
    pub(crate) fn restrict_to(&self, roles: &[&str]) -> Vec<ClusterObject> {
        let config = run(
            "kubectl",
            &[
                "config",
                "view",
                "--raw",
                "--minify",
                "--flatten",
                "-o",
                "json",
            ],
        )
        .ok();
        let mut config: Value = serde_json::from_str(&config).expect("a kubeconfig");
        config["users"][0]["user"]["as"] = "restricted".into();
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}.kubeconfig", self.name));
        std::fs::write(&path, config.to_string()).expect("a kubeconfig");
        self.kubeconfig.set(path).expect("one restricted user");
        self.grant(
            "restricted",
            &[&["status", "status-cluster", "change", "journal"], roles].concat(),
        )
    }

    /// Prepares a command that starts the program.
    pub(super) fn program(&self, name: &str) -> Command {
        let mut program = command(name);
        program.envs(self.kubeconfig.get().map(|path| ("KUBECONFIG", path)));
        program
    }
}
