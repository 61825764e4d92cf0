//! Exchanges in which the volume of the primary is unlike that of the candidate.

use kubectl_stateful::model::RETAINED_LABEL;
use serde_json::{Value, json};

use crate::databases::answer;
use crate::exec::{fails, prints};
use crate::postgres::on_three_nodes;
use crate::promotions::{postgres_answer, redis_state};
use crate::read_set::with_plain_primary;
use crate::report::finding;
use crate::routes::without_write_service;
use crate::running::Output;
use crate::scene::{Scene, steps_of};

const POSTGRES: &str = include_str!("../cluster/workloads/postgres.yaml");

pub(crate) const FAILOVER: &str = "promote db --failover --accept-loss any";

/// Proves that the dry run of a command has this exit code, and prints this text.
#[track_caller]
pub(crate) fn dry_run(scene: &Scene, line: &str, code: i32, text: &str) -> Output {
    let words: Vec<&str> = line.split(' ').chain(["--dry-run"]).collect();
    let output = scene.run(&words).expect_exit(code);
    assert!(output.contains(text), "{output:?}");
    output
}

pub(crate) fn patch_volume(scene: &Scene, claim: &str, patch: Value) {
    let claim = scene.object(&format!("persistentvolumeclaims/{claim}"));
    let volume = claim["spec"]["volumeName"].as_str().unwrap();
    scene.patch(&format!("persistentvolumes/{volume}"), patch);
}

/// The primary was expanded to 50Gi on the class `fast`. The others have the 10Gi of the template.
fn expanded_primary(used_mebibytes: u64) -> Scene {
    let scene = without_write_service(on_three_nodes(&POSTGRES.replace("1Gi", "10Gi")));
    scene.exec(|_, call| postgres_answer(call, &[]));
    let size = json!({"storage": "50Gi"});
    scene.patch(
        "persistentvolumeclaims/data-db-0",
        json!({"spec": {"resources": {"requests": size}}, "status": {"capacity": size}}),
    );
    patch_volume(
        &scene,
        "data-db-0",
        json!({"spec": {"capacity": size, "storageClassName": "fast"}}),
    );
    scene.cluster(|cluster| cluster.used_bytes = used_mebibytes << 20);
    scene
}

#[test]
fn the_data_of_the_primary_stays_retained_in_an_exchange() {
    let policy = |scene: &Scene, claim| {
        scene.cluster(|cluster| {
            cluster.volume_of(claim).unwrap()["spec"]["persistentVolumeReclaimPolicy"].clone()
        })
    };
    for (retained, expected) in [
        ("data-db-0", ["Retain", "Retain"]),
        ("data-db-1", ["Retain", "Delete"]),
        ("data-db-2", ["Delete", "Delete"]),
    ] {
        let scene = crate::exchange_sweep::one_local_volume();
        let retain = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
        patch_volume(&scene, retained, retain);
        let done = scene.run(&crate::exchange_sweep::EXCHANGE).expect_exit(0);
        let is_announced = done.contains("gets the reclaim policy Retain");
        assert_eq!(is_announced, retained == "data-db-0", "{done:?}");
        let policies = ["data-db-0", "data-db-1"].map(|claim| policy(&scene, claim));
        assert_eq!(policies, expected, "{retained}");
    }
}

#[test]
fn a_smaller_volume_with_enough_space_is_only_shown() {
    let scene = expanded_primary(100);
    for line in ["promote db", "drain node-1"] {
        let plan = dry_run(
            &scene,
            line,
            0,
            "db-0 gets a volume of 10Gi (class local-path",
        );
        assert!(plan.contains("instead of 50Gi (class fast"), "{plan:?}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_short_screen_does_not_leave_out_a_smaller_volume() {
    let scene = expanded_primary(100);
    scene.exec(|_, call| postgres_answer(call, &[0]));
    let line = format!("stty rows 16 cols 80; kubectl stateful {FAILOVER} -n shop --dry-run");
    let screen = scene.terminal(&line);
    assert!(!screen.contains("left out"), "{screen}");
    assert!(screen.contains("db-0 gets a volume of 10Gi"), "{screen}");
}

#[test]
fn a_volume_that_is_almost_full_is_enlarged_before_a_switchover() {
    let scene = expanded_primary(9500);
    let migrate = "migrate db-1 --size 50Gi";
    dry_run(&scene, "promote db --to 1", 4, migrate);
    dry_run(&scene, migrate, 0, "50Gi");

    scene.patch(
        "storageclasses/local-path",
        json!({"allowVolumeExpansion": true, "parameters": {"expansion": "online"}}),
    );
    crate::restart::add_first_revision(&scene, "db");
    dry_run(&scene, "promote db --to 1", 4, "resize db --size 50Gi");
    scene
        .run(&["resize", "db", "--size", "50Gi", "--yes"])
        .expect_exit(0);
    dry_run(&scene, "promote db --to 1", 0, "by exchange of volumes");
}

#[test]
fn a_volume_that_is_almost_full_does_not_block_a_failover() {
    let scene = expanded_primary(9500);
    scene.exec(|_, call| postgres_answer(call, &[0]));
    dry_run(&scene, FAILOVER, 0, "db-0 gets a volume of 10Gi");
}

/// The primary has its data on `main-data`, and all members mount `archive`.
fn plain_primary() -> Scene {
    let volumes = "volumes:\n      - {name: wal, persistentVolumeClaim: {claimName: archive}}\n";
    let scene = on_three_nodes(&with_plain_primary(
        &POSTGRES.replace("volumes:\n", volumes),
    ));
    let set = scene.object("statefulsets/db");
    for (name, class) in [("main-data", "local-path"), ("archive", "network")] {
        let template = json!({"spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": class,
            "resources": {"requests": {"storage": "2Gi"}},
        }});
        scene.cluster(|cluster| cluster.make_pvc(&set, &template, name, "node-1"));
    }
    scene.exec(|_, call| answer(call));
    scene
}

fn fail_primary(scene: &Scene) {
    scene.exec(|_, call| {
        if call.pod == "db-0" {
            return fails("the server does not respond");
        }
        let mut state: Value =
            serde_json::from_str(&crate::recorded("postgres/17/promote-db-1.json")).unwrap();
        state["wal_receiver"] = Value::Null;
        if call.args().iter().any(|arg| arg.contains("'in_recovery'")) {
            prints(state.to_string())
        } else {
            answer(call)
        }
    });
}

#[test]
fn a_plain_pvc_is_exchanged_and_a_shared_one_is_left_alone() {
    let scene = plain_primary();
    let plan = dry_run(
        &scene,
        "promote db --to db-read-1",
        0,
        "in the manifest of pvc/main-data, change volumeName",
    );
    assert!(plan.contains("storage to 1Gi"), "{plan:?}");

    fail_primary(&scene);
    let failover: Vec<&str> = FAILOVER.split(' ').collect();
    let steps = steps_of(&scene.plan(&failover)).to_string();
    assert!(steps.contains(r#""name":"main-data""#), "{steps}");
    assert!(!steps.contains(r#""name":"archive""#), "{steps}");
}

#[test]
#[ignore = "needs kubectl"]
fn status_shows_the_way_around_an_exchange_that_a_failover_cannot_do() {
    let scene = plain_primary();
    let modes = json!({"spec": {"accessModes": ["ReadWriteMany"]}});
    scene.patch("persistentvolumeclaims/main-data", modes);
    fail_primary(&scene);
    let shown = scene.status("db")["findings"].to_string();
    assert!(shown.contains("to need no exchange"), "{shown}");

    let mut parts = shown.split('`');
    let fix = |part: &&str| part.starts_with("kubectl annotate ");
    while let Some(line) = parts.find(fix) {
        scene.shell(line).expect_exit(0);
    }
    let shown = scene.status("db")["findings"].to_string();
    assert!(shown.contains("promote db --failover"), "{shown}");
    dry_run(&scene, FAILOVER, 0, "service/db-rw");
}

#[test]
fn the_old_volume_of_a_plain_pvc_is_found() {
    let scene = plain_primary();
    let claim = json!({"namespace": "shop", "name": "main-data", "uid": "earlier"});
    scene.add(
        "persistentvolumes",
        json!({
            "metadata": {"name": "old", "labels": {RETAINED_LABEL: "shop.db-0"}},
            "spec": {"claimRef": claim, "persistentVolumeReclaimPolicy": "Retain"},
            "status": {"phase": "Released"},
        }),
    );
    finding(&scene.status("db"), "volume-retained");
}

#[test]
#[ignore = "needs kubectl"]
fn one_refusal_has_all_obstacles_and_its_fixes_lead_to_a_plan() {
    let scene = plain_primary();
    let modes = json!({"spec": {"accessModes": ["ReadWriteMany"]}});
    scene.patch("persistentvolumeclaims/main-data", modes);
    scene.patch("nodes/node-2", json!({"spec": {"unschedulable": true}}));
    let promote = "promote db --to db-read-1";
    let refusal = dry_run(&scene, promote, 4, "lacks the access mode");
    assert!(refusal.contains("db-0 could not start"), "{refusal:?}");

    for set in ["db", "db-read"] {
        let fix = format!(
            "kubectl annotate statefulset {set} -n shop kubectl-stateful.io/keeps-role=true"
        );
        assert!(refusal.contains(&fix), "{refusal:?}");
        scene.shell(&fix).expect_exit(0);
    }
    dry_run(&scene, promote, 0, "service/db-rw");
}

#[test]
fn redis_without_pvcs_gets_no_fix_that_leads_to_another_refusal() {
    let manifest = include_str!("../cluster/workloads/redis.yaml");
    let (manifest, _) = manifest.split_once("  volumeClaimTemplates:").unwrap();
    let scene = on_three_nodes(manifest);
    scene.patch(
        "statefulsets/redis",
        json!({"metadata": {"annotations": null}}),
    );
    scene.cluster(|cluster| cluster.remove("services/redis-rw"));
    scene.exec(|_, call| prints(redis_state(call, &[1])));

    let refusal = dry_run(&scene, "promote redis --to 2", 4, "redis-1 has no PVC");
    for reason in ["no Service leads only to", "no configuration file on a PVC"] {
        assert!(refusal.contains(reason), "{refusal:?}");
    }
    assert!(!refusal.contains("create service"), "{refusal:?}");
}
