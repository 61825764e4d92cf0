//! Complete runs: journal, `undo`, PVCs.

use serde_json::json;

use crate::report::finding;
use crate::scene::Scene;
use crate::scene::steps_of;

const SCALE_DOWN: [&str; 7] = [
    "scale-down",
    "q",
    "--replicas",
    "1",
    "--allow",
    "data-loss",
    "--yes",
];

fn three_replicas() -> Scene {
    Scene::new("q", "busybox:1.37", 3)
}

#[test]
fn run_is_journaled_and_can_be_undone() {
    let scene = three_replicas();
    let plan = scene.plan(&SCALE_DOWN[..6]);
    assert_eq!(
        scene.changes(),
        [] as [String; 0],
        "a dry run changes nothing"
    );
    scene.run(&SCALE_DOWN).expect_exit(0);
    assert_eq!(scene.names("pods"), ["q-0"]);
    assert_eq!(
        scene.names("persistentvolumeclaims"),
        ["data-q-0", "data-q-1", "data-q-2"]
    );

    let journals = scene.names("configmaps");
    let [journal] = journals.as_slice() else {
        panic!("one journal: {journals:?}")
    };
    let stored = scene.object(&format!("configmaps/{journal}"));
    let stored: serde_json::Value =
        serde_json::from_str(stored["data"]["plan"].as_str().unwrap()).unwrap();
    assert_eq!(
        stored["phases"], plan["phases"],
        "the shown plan is the executed plan"
    );
    scene.run(&["history", "q"]).expect_exit(0);

    scene.run(&["undo", "q", "--yes"]).expect_exit(0);
    assert_eq!(scene.names("pods"), ["q-0", "q-1", "q-2"]);
}

#[test]
fn delete_pvcs_deletes_only_the_pvcs_of_removed_pods() {
    let scene = three_replicas();
    let args = [&SCALE_DOWN[..6], &["--delete-pvcs"]].concat();
    let dry = scene
        .run(&[&args[..], &["--dry-run=server"]].concat())
        .expect_exit(0);
    assert!(dry.contains("point of no return"), "{dry:?}");
    assert_eq!(scene.changes(), [] as [String; 0]);
    let done = scene.run(&[&args[..], &["--yes"]].concat()).expect_exit(0);
    assert!(
        done.contains("done; deleted pvc/data-q-2 and pvc/data-q-1"),
        "{done:?}"
    );
    assert_eq!(scene.names("persistentvolumeclaims"), ["data-q-0"]);

    let undo = scene.run(&["undo", "q", "--yes"]).expect_exit(4);
    assert!(
        undo.contains("`scale-up` adds them as new ones"),
        "{undo:?}"
    );
    assert_eq!(scene.names("pods"), ["q-0"]);
}

#[test]
fn undo_starts_no_member_after_another_user_has_deleted_a_pvc() {
    for claim in ["data-q-0", "data-q-1"] {
        let scene = three_replicas();
        scene.run(&SCALE_DOWN).expect_exit(0);
        scene.cluster(|cluster| cluster.remove(&format!("persistentvolumeclaims/{claim}")));
        let undo = scene.run(&["undo", "q", "--yes"]).expect_exit(4);
        assert!(
            undo.contains(&format!("pvc/{claim} was deleted")),
            "{undo:?}"
        );
        assert_eq!(scene.names("pods"), ["q-0"]);
    }
}

#[test]
fn delete_pvcs_keeps_a_pvc_that_is_not_from_a_template() {
    let scene = Scene::in_namespace("shop");
    let mut set = crate::scene::stateful_set("q", "busybox:1.37", 2);
    set["spec"]["template"]["spec"]["volumes"] =
        json!([{"name": "backup", "persistentVolumeClaim": {"claimName": "backup"}}]);
    scene.add(
        "persistentvolumeclaims",
        json!({"metadata": {"name": "backup"}, "spec": {}, "status": {"phase": "Bound"}}),
    );
    scene.add("statefulsets", set);
    let output = scene
        .run(&[&SCALE_DOWN[..], &["--delete-pvcs"]].concat())
        .expect_exit(0);
    assert!(!output.contains("pvc/backup"), "{output:?}");
    assert_eq!(
        scene.names("persistentvolumeclaims"),
        ["backup", "data-q-0"]
    );
}

#[test]
fn scaling_down_is_irreversible_if_kubernetes_deletes_the_pvcs() {
    let scene = three_replicas();
    scene.patch(
        "statefulsets/q",
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}}),
    );
    let plan = scene.plan(&[&SCALE_DOWN[..6], &["--delete-pvcs"]].concat());
    assert_eq!(
        steps_of(&plan)[0]["undo"]["impossible"]["why"],
        "Kubernetes deletes the PVCs of q-2 (whenScaled: Delete)"
    );
}

#[test]
fn resume_asks_for_the_names_of_the_pvcs_that_remain_to_be_deleted() {
    let scene = three_replicas();
    let args = [&SCALE_DOWN[..], &["--delete-pvcs"]].concat();
    scene.kill_when(&args, |cluster| {
        cluster.all("statefulsets")[0]["spec"]["replicas"] == 1
    });
    let running = scene.start_on_terminal(&["resume", "q", "--take-over"]);
    running.wait_for_text("continue the run");
    running.send_keys("y\r");
    running.wait_for_text("type data-q-1 to confirm");
    running.send_keys("y\r");
    running.wait().expect_exit(4);
    assert_eq!(
        scene.names("persistentvolumeclaims"),
        ["data-q-0", "data-q-1"]
    );
}

#[test]
fn to_zero_removes_all_members_and_keeps_their_pvcs() {
    let scene = three_replicas();
    scene
        .run(&[
            "scale-down",
            "q",
            "--replicas",
            "0",
            "--to-zero",
            "--allow",
            "data-loss",
            "--yes",
        ])
        .expect_exit(0);
    assert_eq!(
        (
            scene.names("pods").len(),
            scene.names("persistentvolumeclaims").len()
        ),
        (0, 3)
    );
}

/// A pod as a future version of Kubernetes might return it.
fn unreadable() -> serde_json::Value {
    json!({"status": {"containerStatuses": "none"}})
}

#[test]
fn pod_that_cannot_be_decoded_is_not_deleted() {
    let scene = three_replicas();
    scene.patch(
        "pods/q-2",
        json!({"metadata": {"finalizers": ["example.com/backup"]}}),
    );
    scene
        .run(&[&SCALE_DOWN[..], &["--timeout", "1s"]].concat())
        .expect_exit(5);
    scene.patch("pods/q-2", unreadable());
    let output = scene
        .run(&["resume", "q", "--yes", "--timeout", "1s"])
        .expect_exit(5);
    assert!(
        output.contains("pods are unknown (the list has an invalid object"),
        "{output:?}"
    );
    assert_eq!(
        scene.names("pods"),
        ["q-0", "q-1", "q-2"],
        "no other pod is removed"
    );
}

#[test]
fn missing_permission_is_reported_before_any_change() {
    let scene = three_replicas();
    scene.forbid("create configmaps");
    let output = scene.run(&SCALE_DOWN).expect_exit(7);
    assert!(
        output.contains("create configmaps") && output.contains("--journal local"),
        "{output:?}"
    );
    assert_eq!(scene.changes(), [] as [String; 0]);
    scene
        .run(&[&SCALE_DOWN[..], &["--journal", "local"]].concat())
        .expect_exit(0);
    assert_eq!(
        (scene.names("pods").len(), scene.names("configmaps").len()),
        (1, 0)
    );
}

#[test]
fn volume_retained_for_a_removed_member_is_reported_and_can_be_deleted() {
    let scene = three_replicas();
    let claim = json!({
        "kind": "PersistentVolumeClaim",
        "name": "data-q-2",
        "namespace": "shop",
        "uid": "old",
    });
    scene.add(
        "persistentvolumes",
        json!({
            "metadata": {
                "name": "old",
                "labels": {
                    "kubectl-stateful.io/retained-for": "shop.q-2",
                    "kubectl-stateful.io/retained-data": "copy",
                },
            },
            "spec": {"claimRef": claim, "persistentVolumeReclaimPolicy": "Retain"},
            "status": {"phase": "Released"},
        }),
    );
    let removed = scene
        .run(&[&SCALE_DOWN[..], &["--delete-pvcs"]].concat())
        .expect_exit(0);
    assert!(
        removed.contains("keeps the old volume pv/old"),
        "{removed:?}"
    );
    assert_eq!(
        finding(&scene.status("q"), "volume-retained")["next"],
        "kubectl stateful cleanup q -n shop"
    );
    for target in ["q-2", "q"] {
        assert!(
            scene.plan(&["cleanup", target])["notes"][0]
                .as_str()
                .unwrap()
                .starts_with("pv/old")
        );
    }
}
