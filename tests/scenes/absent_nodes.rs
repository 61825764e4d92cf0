//! Nodes that are cordoned or fail.

use serde_json::{Value, json};

use crate::postgres::postgres;
use crate::report::{codes, finding, row, rows, short};

#[test]
fn member_on_a_cordoned_node_is_not_safe_to_stop() {
    let scene = postgres();
    scene.patch("nodes/node-3", json!({"spec": {"unschedulable": true}}));
    let report = scene.status("db");
    assert!(
        finding(&report, "volume-node-cordoned")["message"]
            .to_string()
            .contains("node-3")
    );
    assert_eq!(
        row(&report, "db-2")["safe"]["answer"],
        "no",
        "it could not start again: {}",
        short(&report)
    );
    assert_eq!(
        row(&report, "db-1")["safe"]["answer"],
        "yes",
        "{}",
        short(&report)
    );
    scene.patch("nodes/node-3", json!({"spec": {"unschedulable": null}}));
    assert_eq!(codes(&scene.status("db")), [] as [&str; 0]);
}

fn is_none_safe(report: &Value) -> bool {
    rows(report)
        .iter()
        .all(|row| row["safe"]["answer"] != "yes")
}

#[test]
fn failed_node_is_reported_until_it_is_back() {
    let scene = postgres();
    scene.cluster(|cluster| cluster.set_power("node-3", false));
    // The control plane still reports the node as ready, but its member does not respond.
    let report = scene.status("db");
    assert!(
        row(&report, "db-2")["role"]["unknown"].is_string(),
        "{}",
        short(&report)
    );
    assert_ne!(
        row(&report, "db-1")["safe"]["answer"],
        "yes",
        "{}",
        short(&report)
    );

    scene.cluster(|cluster| cluster.update_conditions("node-3"));
    let report = scene.status("db");
    assert!(
        finding(&report, "volume-node-not-ready")["message"]
            .to_string()
            .contains("node-3")
    );
    assert!(
        row(&report, "db-2")["role"]["unknown"].is_string(),
        "{}",
        short(&report)
    );
    assert!(is_none_safe(&report), "{}", short(&report));

    // The pod stays terminating: no kubelet confirms that it has stopped.
    scene.cluster(|cluster| cluster.remove("pods/db-2"));
    scene.patch(
        "pods/db-2",
        json!({"metadata": {"deletionTimestamp": "2026-01-02T00:10:00Z"}}),
    );
    let report = scene.status("db");
    let stuck = finding(&report, "pod-stuck-terminating");
    assert!(stuck["message"].to_string().contains("node-3"), "{stuck}");
    assert_eq!(stuck["severity"], "critical");

    scene.cluster(|cluster| {
        cluster.set_power("node-3", true);
        cluster.update_conditions("node-3");
    });
    let report = scene.status("db");
    assert_eq!(
        (&report["head"]["ready"], codes(&report)),
        (&json!(3), Vec::new()),
        "{}",
        short(&report)
    );
}
