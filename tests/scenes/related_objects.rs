//! Objects that affect a StatefulSet: its Service, PDBs, an autoscaler.

use serde_json::{Value, json};

use crate::report::{codes, finding, row, rows, short};
use crate::scene::Scene;

#[test]
fn governing_service_that_is_missing_or_selects_no_pods() {
    let alone = Scene::new("q", "busybox:1.37", 1).status("q");
    assert!(!codes(&alone).contains(&"service-missing"));

    let scene = Scene::new("q", "busybox:1.37", 2);
    let report = scene.status("q");
    assert!(
        codes(&report).contains(&"service-missing"),
        "{}",
        short(&report)
    );
    scene.add(
        "services",
        json!({"metadata": {"name": "q"}, "spec": {"clusterIP": "None", "selector": {"app": "q"}}}),
    );
    let report = scene.status("q");
    assert!(
        !codes(&report).contains(&"service-missing"),
        "{}",
        short(&report)
    );
    assert_eq!(row(&report, "q-0")["dns"], "q-0.q.shop.svc");
    scene.patch(
        "services/q",
        json!({"spec": {"selector": {"app": "other"}}}),
    );
    let report = scene.status("q");
    assert!(
        codes(&report).contains(&"service-selects-nothing"),
        "{}",
        short(&report)
    );
}

fn pdb(name: &str, rule: &Value) -> Value {
    let mut spec = json!({"selector": {"matchLabels": {"app": "q"}}});
    crate::cluster::merge(&mut spec, rule);
    json!({"metadata": {"name": name}, "spec": spec})
}

#[test]
#[ignore = "needs kubectl"]
fn missing_pdb_blocking_pdb_and_overlapping_pdbs() {
    let scene = Scene::new("q", "busybox:1.37", 2);
    // Without roles, a PDB would count as evidence that a member may stop.
    assert!(finding(&scene.status("q"), "pdb-missing")["next"].is_null());
    for (pod, role) in [("pods/q-0", "primary"), ("pods/q-1", "replica")] {
        scene.patch(pod, json!({"metadata": {"labels": {"role": role}}}));
    }
    let report = scene.status("q");
    // kubectl would send the PDB in protobuf, which the fake server does not read.
    let create = finding(&report, "pdb-missing")["next"].as_str().unwrap();
    let made = scene
        .shell(&format!("{create} --dry-run=client -o json"))
        .expect_exit(0);
    scene.add(
        "poddisruptionbudgets",
        serde_json::from_str(&made.stdout).unwrap(),
    );
    let report = scene.status("q");
    assert!(
        !codes(&report).contains(&"pdb-missing"),
        "{}",
        short(&report)
    );
    assert_eq!(
        report["head"]["pdbs"]["value"][0]["rule"],
        "maxUnavailable 1",
        "{}",
        short(&report)
    );
    scene.cluster(|cluster| cluster.remove("poddisruptionbudgets/q"));

    scene.add(
        "poddisruptionbudgets",
        pdb("one", &json!({"minAvailable": 2})),
    );
    let report = scene.status("q");
    assert!(codes(&report).contains(&"pdb-blocks"), "{}", short(&report));
    assert_eq!(
        row(&report, "q-0")["safe"]["answer"],
        "no",
        "{}",
        short(&report)
    );

    // With one PDB for all pods and another one, the API server refuses every eviction.
    scene.add(
        "poddisruptionbudgets",
        pdb("two", &json!({"maxUnavailable": 1})),
    );
    let report = scene.status("q");
    assert!(
        codes(&report).contains(&"pdbs-overlap"),
        "{}",
        short(&report)
    );
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["safe"]["answer"] == "no"),
        "{}",
        short(&report)
    );
}

#[test]
#[ignore = "needs kubectl"]
fn autoscaler_is_critical_if_scaling_down_deletes_pvcs() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    let target = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "q"});
    let spec = json!({"scaleTargetRef": target, "minReplicas": 1, "maxReplicas": 5});
    scene.add(
        "horizontalpodautoscalers",
        json!({"metadata": {"name": "q-load"}, "spec": spec}),
    );
    let severity = |report: &Value| {
        finding(report, "autoscaler-present")["severity"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let report = scene.status("q");
    assert_eq!(severity(&report), "note");
    assert_eq!(
        finding(&report, "autoscaler-present")["subject"],
        "horizontalpodautoscaler/q-load"
    );

    let deletes = json!({"whenScaled": "Delete", "whenDeleted": "Retain"});
    scene.patch(
        "statefulsets/q",
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": deletes}}),
    );
    let report = scene.status("q");
    assert_eq!(severity(&report), "critical", "{}", short(&report));
    scene.run_suggestion(finding(&report, "policy-deletes-data"));
    let report = scene.status("q");
    assert!(
        !codes(&report).contains(&"policy-deletes-data"),
        "{}",
        short(&report)
    );
    assert_eq!(severity(&report), "note", "{}", short(&report));
}

#[test]
fn pdb_counts_the_pods_of_other_stateful_sets() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let mut other = crate::scene::stateful_set("other", "busybox:1.37", 3);
    other["spec"]["template"]["metadata"]["labels"] = json!({"app": "q"});
    other["spec"]["selector"]["matchLabels"] = json!({"app": "q"});
    scene.add("statefulsets", other);
    scene.add(
        "poddisruptionbudgets",
        pdb("all", &json!({"minAvailable": 5})),
    );
    let scale_down = |to| {
        scene.run(&[
            "scale-down",
            "q",
            "--replicas",
            to,
            "--allow",
            "data-loss",
            "--dry-run",
        ])
    };
    scale_down("2").expect_exit(0);
    let refused = scale_down("1").expect_exit(4);
    assert!(
        refused.contains("replicas would be 1, and the PDB would cover 4 pods"),
        "{refused:?}"
    );
}
