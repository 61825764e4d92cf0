//! Migrations that copy a volume, before the member is interrupted: they can be undone, and a volume that the member uses, or has used, is
//! not deleted. The numbers are those of docs/migrate-faults.md.

use serde_json::{Value, json};

use crate::fault::{Fault, When};
use crate::postgres::postgres;
use crate::running::Output;
use crate::scene::Scene;

const MIGRATE: [&str; 5] = ["migrate", "db-2", "--to", "node-1", "--yes"];

const UNDO: [&str; 3] = ["undo", "db", "--yes"];

const PVC: &str = "persistentvolumeclaims/data-db-2";

/// The PVC of the new volume.
const COPY: &str = "kubectl-stateful-data-db-2";

/// Members with local volumes, and a program that can copy these.
fn local_volume_scene() -> Scene {
    let mut scene = postgres();
    scene.install_mover();
    scene
}

/// The objects that a migration changes, without their versions.
fn objects(scene: &Scene) -> Vec<Value> {
    let kinds = ["nodes", "persistentvolumeclaims", "persistentvolumes", "pods"];
    let mut all: Vec<Value> =
        scene.cluster(|cluster| kinds.iter().flat_map(|kind| cluster.all(kind)).cloned().collect());
    for object in &mut all {
        object["metadata"]["resourceVersion"].take();
        object["metadata"]["generation"].take();
    }
    all
}

/// Row 6.
#[test]
fn provisioner_that_does_not_respond_is_named() {
    let scene = local_volume_scene();
    let before = objects(&scene);
    let running = scene.start(&MIGRATE);
    running
        .wait_for_text("rancher.io/local-path is provisioning the volume of pvc/kubectl-stateful-data-db-2 on node-1");
    running.interrupt().expect_exit(130);
    scene.run(&UNDO).expect_exit(0);
    assert_eq!(objects(&scene), before);
}

/// Row 8.
#[test]
fn refused_copy_pod_is_reported_with_the_reason() {
    let scene = local_volume_scene();
    let before = objects(&scene);
    scene.cluster(|cluster| cluster.max_pods = 3);
    let output = scene.run(&MIGRATE).expect_exit(5);
    let quota = "is forbidden: exceeded quota: few-pods, requested: pods=1, used: pods=3, limited: pods=3";
    assert!(output.contains(quota), "{output:?}");
    scene.run(&UNDO).expect_exit(0);
    assert_eq!(objects(&scene), before);
}

/// The old volume of the member.
fn old_volume(scene: &Scene) -> String {
    format!("persistentvolumes/{}", scene.object(PVC)["spec"]["volumeName"].as_str().unwrap())
}

fn policy(scene: &Scene, volume: &str) -> Value {
    scene.object(volume)["spec"]["persistentVolumeReclaimPolicy"].clone()
}

/// Kills a migration as soon as the cluster is in a state.
#[track_caller]
fn kill_when(is_reached: impl Fn(&Scene) -> bool) -> Scene {
    let killed = |change| {
        let scene = local_volume_scene();
        scene.run_with_fault(&MIGRATE, change, Fault::Killed(When::BeforeResponse));
        scene
    };
    (0..20).map(killed).find(is_reached).expect("this state")
}

/// Asserts that a volume is kept until `migrate --finish`.
#[track_caller]
fn assert_retained(scene: &Scene, volume: &str, output: &Output) {
    assert_eq!(policy(scene, volume), "Retain", "{output:?}");
    let labels = &scene.object(volume)["metadata"]["labels"];
    assert_eq!(labels["kubectl-stateful.io/retained-for"], "shop.db-2", "{output:?}");
}

#[test]
fn undo_retains_the_old_volume_if_the_member_no_longer_uses_it() {
    let scene = kill_when(|scene| policy(scene, &old_volume(scene)) == "Retain");
    let old = old_volume(&scene);
    // With the policy Delete, the provisioner would delete the volume now.
    scene.cluster(|cluster| cluster.remove(PVC));
    let output = scene.run(&UNDO).expect_exit(0);
    assert_retained(&scene, &old, &output);
}

#[test]
fn undo_retains_a_new_volume_that_the_member_has_used() {
    let scene = kill_when(|scene| scene.names("persistentvolumeclaims").contains(&COPY.to_owned()));
    let run = &scene.object(&format!("persistentvolumeclaims/{COPY}"))["metadata"]["labels"]["kubectl-stateful.io/run"];
    let claim = json!({"metadata": {"name": "data-db-2"}}).to_string();
    let volume = json!({
        "metadata": {
            "name": "new", "labels": {"kubectl-stateful.io/run": run}, "annotations": {"kubectl-stateful.io/claim": claim},
        },
        "spec": {
            "claimRef": {"namespace": "shop", "name": "data-db-2", "uid": "earlier"},
            "persistentVolumeReclaimPolicy": "Retain",
        },
        "status": {"phase": "Released"},
    });
    scene.add("persistentvolumes", volume);
    let output = scene.run(&UNDO).expect_exit(0);
    assert_retained(&scene, "persistentvolumes/new", &output);
    assert!(!scene.names("persistentvolumeclaims").contains(&COPY.to_owned()), "{output:?}");
    assert_eq!(policy(&scene, &old_volume(&scene)), "Delete", "the member uses it");
}
