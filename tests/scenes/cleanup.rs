//! Which kept volumes `cleanup` deletes, after the data has moved on from them.

use serde_json::{Value, json};

use crate::after_start::{exists, type_printed};
use crate::disks::{MIGRATE, scheduled_scene};
use crate::migrate::volume;
use crate::postgres::postgres;
use crate::report::finding;
use crate::scene::Scene;
use crate::scheduler::local_volume;

const CLEANUP: [&str; 3] = ["cleanup", "db", "--yes"];

fn uid_of_claim(scene: &Scene, claim: &str) -> Value {
    scene.cluster(|cluster| cluster.volume_of(claim).unwrap()["metadata"]["uid"].clone())
}

/// Adds an old volume with the labels of every released version, and returns its uid.
fn keep(scene: &Scene, name: &str, member: &str, data: &str, successor: &Value) -> Value {
    scene.cluster(|cluster| cluster.has_scheduler = true);
    let mut volume = local_volume(name, "node-1", "Retain");
    volume["metadata"]["labels"] = json!({
        "kubectl-stateful.io/retained-for": format!("shop.{member}"),
        "kubectl-stateful.io/retained-data": data,
        "kubectl-stateful.io/successor": successor,
    });
    let claim = format!("data-{member}");
    volume["spec"]["claimRef"] = json!({"namespace": "shop", "name": claim, "uid": "gone"});
    scene.add("persistentvolumes", volume);
    scene.object(&format!("persistentvolumes/{name}"))["metadata"]["uid"].clone()
}

/// db-0 was migrated from `first` to `second`. That has become an old volume of db-1, with this
/// label.
fn with_history(second: &str) -> Scene {
    let scene = postgres();
    let current = uid_of_claim(&scene, "data-db-1");
    let uid = keep(&scene, "second", "db-1", second, &current);
    keep(&scene, "first", "db-0", "superseded", &uid);
    scene
}

fn remaining(scene: &Scene) -> Vec<&'static str> {
    let mut names = vec!["first", "second"];
    names.retain(|name| exists(scene, &format!("persistentvolumes/{name}")));
    names
}

#[test]
fn a_volume_is_deleted_only_if_the_database_has_got_its_data() {
    for (second, kept) in [
        ("superseded", &[][..]),
        ("replaced", &["second"]),
        ("unsynced", &["second"]),
        ("unconfirmed", &["first", "second"]),
        ("unique", &["first", "second"]),
        ("of-a-later-version", &["first", "second"]),
    ] {
        let scene = with_history(second);
        let output = scene.run(&CLEANUP);
        assert_eq!(remaining(&scene), kept, "{second}: {output:?}");
        output.expect_exit(if kept.len() == 2 { 4 } else { 0 });
    }
}

#[test]
fn the_volume_of_a_failed_primary_needs_the_printed_override() {
    let scene = with_history("replaced");
    let done = scene.run(&CLEANUP).expect_exit(0);
    assert!(done.contains("kept: pv/second"), "{done:?}");
    let refused = scene.run(&["cleanup", "db", "--dry-run"]).expect_exit(4);
    assert!(refused.contains("the others never received"), "{refused:?}");

    type_printed(&scene, &done.stderr, "--allow data-loss", &[]);
    assert!(remaining(&scene).is_empty());
}

#[test]
fn the_order_of_cleanups_does_not_matter() {
    for second in ["superseded", "replaced"] {
        let scene = with_history(second);
        scene
            .run(&["cleanup", "db-1", "--yes", "--allow", "data-loss"])
            .expect_exit(0);
        scene.run(&CLEANUP).expect_exit(0);
        assert!(remaining(&scene).is_empty());
    }
}

#[test]
fn a_member_that_is_not_ready_keeps_only_its_own_volume() {
    let scene = postgres();
    for (name, member) in [("first", "db-1"), ("second", "db-2")] {
        let current = uid_of_claim(&scene, &format!("data-{member}"));
        keep(&scene, name, member, "superseded", &current);
    }
    let conditions = json!([{"type": "Ready", "status": "False"}]);
    scene.patch("pods/db-2", json!({"status": {"conditions": conditions}}));
    let plan = scene.run(&["cleanup", "db", "--dry-run"]).expect_exit(0);
    assert!(plan.contains("delete pv/first"), "{plan:?}");
    assert!(
        plan.contains("kept: pv/second, because db-2 is not ready"),
        "{plan:?}"
    );
}

#[test]
fn a_database_that_is_newer_than_a_volume_does_not_have_its_data() {
    let scene = postgres();
    let current = uid_of_claim(&scene, "data-db-0");
    keep(&scene, "first", "db-0", "superseded", &current);
    scene.run(&["cleanup", "db", "--dry-run"]).expect_exit(0);
    let since = json!({"status": {"lastPhaseTransitionTime": "2020-01-01T00:00:00Z"}});
    scene.patch("persistentvolumes/first", since);
    let refused = scene.run(&["cleanup", "db", "--dry-run"]).expect_exit(4);
    assert!(refused.contains("may lack"), "{refused:?}");
}

#[test]
fn the_only_reachable_copy_is_offered_to_adopt_and_never_deleted() {
    let scene = scheduled_scene(&["data"]);
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 1}}));
    let old = volume(&scene);
    scene.run(&MIGRATE).expect_exit(0);
    scene.patch("nodes/node-1", json!({"spec": {"unschedulable": null}}));
    scene.cluster(|cluster| {
        cluster.remove("nodes/node-4");
        cluster.remove("pods/db-0");
    });

    let report = scene.status("db");
    for code in ["volume-retained", "volume-node-gone"] {
        let found = finding(&report, code).to_string();
        assert!(found.contains("stateful adopt db-0 --from pv/"), "{found}");
    }
    assert!(!report.to_string().contains("stateful cleanup"), "{report}");
    let rebuild = scene.run(&["rebuild", "db-0", "--dry-run"]).expect_exit(4);
    assert!(rebuild.contains("stateful adopt db-0"), "{rebuild:?}");
    let refused = scene
        .run(&[&CLEANUP[..], &["--allow", "data-loss"]].concat())
        .expect_exit(4);

    let afresh = scene.copy();
    afresh.exec(crate::cluster::Cluster::run_command);
    afresh
        .run(&["rebuild", "db-0", "--yes", "--allow", "data-loss"])
        .expect_exit(0);
    let report = afresh.status("db").to_string();
    assert!(report.contains("stateful adopt db-0"), "{report}");
    let plan = afresh.run(&["cleanup", "db", "--dry-run"]).expect_exit(0);
    let kept = old.replace("persistentvolumes/", "kept: pv/");
    assert!(plan.contains(&kept), "{plan:?}");

    type_printed(&scene, &refused.stderr, "adopt", &[]);
    assert_eq!(volume(&scene), old);
}
