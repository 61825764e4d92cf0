//! Rollouts that are stuck, stopped by a partition, or wait for a deletion.

use serde_json::{Value, json};

use crate::report::{finding, row, short};
use crate::scene::Scene;

/// A StatefulSet with two pods of its first revision, and a second one that no pod has yet.
fn pending_rollout(strategy: &Value) -> Scene {
    let scene = Scene::new("q", "busybox:1.37", 2);
    let spec = json!({"podManagementPolicy": "OrderedReady", "updateStrategy": strategy});
    scene.patch(
        "statefulsets/q",
        json!({"spec": spec, "status": {"updateRevision": "two"}}),
    );
    scene
}

/// Deletes a pod, as the StatefulSet controller or a user does. The new pod has the update
/// revision.
fn replace(scene: &Scene, pod: &str) {
    scene.cluster(|cluster| cluster.remove(&format!("pods/{pod}")));
}

/// Runs the rollout. Two members of an unknown engine need overrides, so the finding names it
/// without a command.
fn run_confirmed(scene: &Scene, finding: &Value) {
    assert!(
        finding
            .to_string()
            .contains("`rollout` refuses that without an override"),
        "{finding}"
    );
    assert!(!finding.to_string().contains("--allow"), "{finding}");
    // The scene has no revisions, so the new template may have other mounts.
    scene
        .run(&[
            "rollout",
            "q",
            "--yes",
            "--allow",
            "downtime,split-brain,unknown-role",
        ])
        .expect_exit(0);
}

fn is_complete(report: &Value) -> bool {
    report["head"]["ready"] == 2 && report["head"]["rollout"]["state"] == "complete"
}

#[test]
fn broken_pod_is_replaced_after_the_template_was_corrected() {
    let scene = pending_rollout(&json!({"type": "RollingUpdate"}));
    replace(&scene, "q-1");
    let message =
        "Container image \"busybox:no-such-tag\" is not present with pull policy of Never";
    let container = json!({
        "name": "main", "image": "busybox:no-such-tag", "ready": false, "restartCount": 0,
        "state": {"waiting": {"reason": "ErrImageNeverPull", "message": message}},
    });
    let unready = json!({
        "type": "Ready",
        "status": "False",
        "reason": "ContainersNotReady",
        "message": "containers with unready status: [main]",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    let status =
        json!({"phase": "Pending", "containerStatuses": [container], "conditions": [unready]});
    scene.patch("pods/q-1", json!({"status": status}));
    let report = scene.status("q");
    assert_eq!(finding(&report, "rollout-stuck")["subject"], "pod/q-1");
    assert_eq!(report["head"]["rollout"]["pod"], "q-1");
    assert_eq!(
        row(&report, "q-0")["safe"]["answer"],
        "no",
        "it would restart broken: {}",
        short(&report)
    );

    // The correction is a third revision. The controller waits for the broken pod, which has the
    // second one.
    scene.patch(
        "statefulsets/q",
        json!({"status": {"updateRevision": "three"}}),
    );
    let report = scene.status("q");
    let stuck = finding(&report, "rollout-stuck");
    run_confirmed(&scene, stuck);
    let report = scene.status("q");
    assert!(is_complete(&report), "{}", short(&report));
}

#[test]
fn forgotten_partition_is_reported_with_the_command_that_continues_the_rollout() {
    let scene =
        pending_rollout(&json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 1}}));
    replace(&scene, "q-1");
    let report = scene.status("q");
    assert_eq!(
        report["head"]["rollout"]["state"],
        "partitioned",
        "{}",
        short(&report)
    );
    assert_ne!(
        row(&report, "q-0")["revision"],
        row(&report, "q-1")["revision"]
    );
    run_confirmed(&scene, finding(&report, "partition-left"));
    assert_eq!(
        scene.object("statefulsets/q")["spec"]["updateStrategy"]["rollingUpdate"]["partition"],
        1
    );
    let report = scene.status("q");
    assert!(is_complete(&report), "{}", short(&report));
}

#[test]
fn pods_with_an_old_revision_are_reported_with_on_delete() {
    let scene = pending_rollout(&json!({"type": "OnDelete"}));
    let report = scene.status("q");
    let pending = finding(&report, "on-delete-pending")["message"]
        .as_str()
        .unwrap();
    assert!(pending.contains("q-0 and q-1"), "{pending}");
    assert_eq!(report["head"]["rollout"]["state"], "waitsForDeletion");
    replace(&scene, "q-1");
    let report = scene.status("q");
    let pending = finding(&report, "on-delete-pending")["message"]
        .as_str()
        .unwrap();
    assert!(
        pending.contains("q-0") && !pending.contains("q-1"),
        "{pending}"
    );
    assert_eq!(report["head"]["rollout"]["updated"], 1);
}
