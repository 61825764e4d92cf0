//! The method of a MariaDB promotion depends on the accounts that can write to a replica.

use serde_json::json;

use crate::candidates::renamed_to_db;
use crate::exec::{Answer, Call, exits, prints};
use crate::primary_volumes::{dry_run, patch_volume};
use crate::recorded;
use crate::scene::Scene;

pub(crate) const FAILOVER: [&str; 5] = [
    "promote",
    "db",
    "--failover",
    "--accept-loss=any",
    "--dry-run",
];

const ACCOUNT: &str = "privileged_accounts\troot@%\n";
const SESSION: &str = "privileged_accounts\troot@%\nprivileged_users\troot\n";
const ONLY_ROOT: &str = "privileged_accounts\troot@%\nordinary_writers\t0\n";
const EXCHANGE: &str = "by exchange of volumes";

fn answer(state: &str, call: &Call, options: &str) -> Option<Answer> {
    let text = recorded(&format!("mariadb/10.11.18/{state}-{}.txt", call.pod));
    let home = "home\t/var/lib/mysql\n";
    let options = format!("\noptions\nVariable_name\tValue\n{home}{options}kubectl_stateful\n");
    let text = text.replace("\noptions\n", "\nrecorded_options\n");
    prints(text.replace("\nlogs\n", &format!("{options}logs\n")))
}

/// The answers while the primary is down.
pub(crate) fn after_crash(call: &Call, options: &str) -> Option<Answer> {
    match call.ordinal() {
        0 => exits(1, "ERROR 2002 (HY000): Can't connect to local server"),
        _ => answer("orphaned", call, options),
    }
}

fn mariadb(options: &'static str) -> Scene {
    let scene = renamed_to_db(include_str!("../cluster/workloads/mariadb.yaml"), "maria");
    scene.exec(move |_, call| answer("healthy", call, options));
    scene
}

#[test]
fn no_command_makes_the_primary_a_replica_that_root_can_write_to() {
    for options in [ACCOUNT, SESSION, ONLY_ROOT] {
        let scene = mariadb(options);
        for (line, text) in [
            ("promote db", EXCHANGE),
            ("restart db", "db-0 stays the primary"),
            ("migrate db-0", "db-0 stays the primary"),
        ] {
            let shown = dry_run(&scene, line, 0, text);
            assert!(shown.contains("without READ_ONLY ADMIN"), "{shown:?}");
        }
        let line = "promote db --allow split-brain";
        let shown = dry_run(&scene, line, 0, "overridden by --allow split-brain");
        assert!(!shown.contains(EXCHANGE), "{shown:?}");
    }

    let scene = mariadb("");
    dry_run(
        &scene,
        "promote db --to 1",
        0,
        "switchover from db-0 to db-1",
    );
    dry_run(&scene, "restart db", 0, "switch over from db-0");
}

#[test]
fn the_method_is_the_same_whether_or_not_root_is_connected() {
    let plans = [ACCOUNT, SESSION].map(|options| mariadb(options).plan(&["promote", "db"]));
    assert_eq!(plans[0]["goal"], plans[1]["goal"]);
    assert!(plans[0]["goal"].to_string().contains("exchange"));
}

#[test]
fn without_an_exchange_only_a_privileged_client_refuses_a_switchover() {
    let without_rights = |scene: &Scene| scene.forbid("patch persistentvolumes");
    let named_after_claims = |scene: &Scene| {
        for claim in ["data-db-0", "data-db-1", "data-db-2"] {
            let nfs = json!({"server": "nas", "path": format!("/shop/{claim}")});
            let spec = json!({"local": null, "nodeAffinity": null, "nfs": nfs});
            patch_volume(scene, claim, json!({"spec": spec}));
        }
    };
    let too_small = |scene: &Scene| {
        let spec = json!({"capacity": {"storage": "1Mi"}});
        patch_volume(scene, "data-db-1", json!({"spec": spec}));
    };
    let closed_node = |scene: &Scene| {
        let taints = json!([{"key": "replicas-only", "effect": "NoSchedule"}]);
        scene.patch("nodes/node-2", json!({"spec": {"taints": taints}}));
    };
    let obstacles: [&dyn Fn(&Scene); 4] = [
        &without_rights,
        &named_after_claims,
        &too_small,
        &closed_node,
    ];
    for obstacle in obstacles {
        for (options, code, text) in [
            (ACCOUNT, 0, "does not apply to privileged users (root@%)"),
            (SESSION, 4, "privileged users are connected"),
            (ONLY_ROOT, 4, "only privileged accounts may write"),
        ] {
            let scene = mariadb(options);
            obstacle(&scene);
            dry_run(&scene, "promote db --to 1", code, text);
        }
    }
}

#[test]
fn a_cordon_does_not_choose_the_riskier_method() {
    let scene = mariadb(ACCOUNT);
    scene.patch("nodes/node-2", json!({"spec": {"unschedulable": true}}));
    dry_run(&scene, "promote db --to 1", 4, "cordoned");
}

#[test]
fn a_failover_exchanges_volumes_only_if_no_other_account_may_write() {
    for (options, is_exchange) in [(ACCOUNT, false), (ONLY_ROOT, true)] {
        let scene = mariadb("");
        scene.exec(move |_, call| after_crash(call, options));
        let shown = scene.run(&FAILOVER).expect_exit(0);
        assert_eq!(shown.contains(EXCHANGE), is_exchange, "{shown:?}");
    }
}
