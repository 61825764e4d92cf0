//! StatefulSets that are terminating, or scaled to 0.

use serde_json::json;

use crate::report::{codes, finding, row, rows, short};
use crate::scene::Scene;

#[test]
fn terminating_statefulset_with_orphaned_pods() {
    let scene = Scene::new("q", "busybox:1.37", 2);
    scene.patch(
        "statefulsets/q",
        json!({"metadata": {"finalizers": ["example.com/backup"]}}),
    );
    // As `kubectl delete statefulset q --cascade=orphan` does.
    scene.cluster(|cluster| cluster.remove("statefulsets/q"));
    for pod in ["pods/q-0", "pods/q-1"] {
        scene.patch(pod, json!({"metadata": {"ownerReferences": null}}));
    }
    let report = scene.status("q");
    assert!(
        codes(&report).contains(&"pod-not-owned"),
        "{}",
        short(&report)
    );
    assert!(
        finding(&report, "set-deleting")["message"]
            .to_string()
            .contains("example.com/backup")
    );
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["safe"]["answer"] != "yes"),
        "{}",
        short(&report)
    );

    scene.patch("statefulsets/q", json!({"metadata": {"finalizers": null}}));
    let gone = scene.run(&["status", "q"]);
    assert!(
        gone.code != Some(0) && gone.contains("statefulset/q not found"),
        "{gone:?}"
    );
    // A StatefulSet with the same name adopts the orphaned pods.
    scene.add_stateful_set("q", "busybox:1.37", 2);
    let report = scene.status("q");
    assert!(
        !codes(&report).contains(&"pod-not-owned"),
        "{}",
        short(&report)
    );
    assert_eq!(
        (&report["head"]["ready"], &row(&report, "q-0")["restarts"]),
        (&json!(2), &json!(0))
    );
}

#[test]
fn statefulset_scaled_to_0_has_no_warnings_and_lists_its_pvcs() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    scene.add(
        "services",
        json!({"metadata": {"name": "q"}, "spec": {"clusterIP": "None", "selector": {"app": "q"}}}),
    );
    scene.patch("statefulsets/q", json!({"spec": {"replicas": 0}}));
    let report = scene.status("q");
    assert!(rows(&report).is_empty(), "{}", short(&report));
    assert_eq!(report["head"]["verdict"], "scaled to 0");
    let orphaned = finding(&report, "pvc-orphaned");
    assert_eq!(orphaned["severity"], "note");
    assert!(orphaned["next"].is_null(), "that would delete all data");
    scene.run(&["status", "q", "--check"]).expect_exit(0);
    assert!(
        scene
            .run(&["status"])
            .expect_exit(0)
            .contains("scaled to 0")
    );
}
