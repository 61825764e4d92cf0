//! The objects that the program creates, in a cluster whose policies require labels.

use serde_json::{Value, json};

use crate::debug::single;
use crate::disks::{MIGRATE, scheduled_scene};
use crate::request::ApiRequest;
use crate::scene::Scene;

const STAND_IN: &str = "kubectl-stateful-helper";

fn creates_own_object(request: &ApiRequest) -> bool {
    let name = request.body["metadata"]["name"]
        .as_str()
        .unwrap_or_default();
    request.method == "POST" && name.starts_with("kubectl-stateful")
}

fn lacks_team(request: &ApiRequest) -> bool {
    creates_own_object(request) && request.body["metadata"]["labels"]["team"] != "payments"
}

/// The labels with which the first object of a kind was created.
fn created_with(scene: &Scene, kind: &str) -> Value {
    let requests = scene.requests();
    let first = requests.iter().find(|request| {
        request.is_change() && creates_own_object(request) && request.body["kind"] == kind
    });
    first.unwrap().body["metadata"]["labels"].clone()
}

#[test]
fn a_migration_inherits_required_labels_and_nothing_selects_its_pods() {
    let scene = scheduled_scene(&["data"]);
    let labels = json!({"team": "payments", "served": "yes", "guarded": "yes", "apart": "yes"});
    let term = json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {"apart": "yes"}}});
    let preferred = json!([{"weight": 1, "podAffinityTerm": term}]);
    let affinity =
        json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}});
    let template = json!({"metadata": {"labels": labels}, "spec": {"affinity": affinity}});
    scene.patch("statefulsets/db", json!({"spec": {"template": template}}));
    let service = json!({"selector": {"served": "yes", "team": "payments"}});
    scene.add(
        "services",
        json!({"metadata": {"name": "all"}, "spec": service}),
    );
    let pdb = json!({"maxUnavailable": 1, "selector": {"matchLabels": {"guarded": "yes"}}});
    for pod in scene.names("pods") {
        scene.patch(
            &format!("pods/{pod}"),
            json!({"metadata": {"labels": labels}}),
        );
    }
    scene.add(
        "poddisruptionbudgets",
        json!({"metadata": {"name": "all"}, "spec": pdb}),
    );
    scene.deny(lacks_team);

    scene.run(&MIGRATE).expect_exit(0);
    for key in ["served", "guarded", "apart"] {
        assert_eq!(created_with(&scene, "Pod")[key], STAND_IN, "{key}");
    }
    for kind in ["Pod", "PersistentVolumeClaim", "ConfigMap", "Lease"] {
        assert_eq!(created_with(&scene, kind)["app"], STAND_IN, "{kind}");
    }
    let claim = scene.object("persistentvolumeclaims/data-db-0");
    assert_ne!(claim["metadata"]["labels"]["app"], STAND_IN);
}

#[test]
fn neither_a_late_label_nor_the_annotation_gets_a_helper_pod_a_sidecar() {
    let scene = single();
    let late = json!({"sidecar.istio.io/inject": "true"});
    scene.patch("pods/db-0", json!({"metadata": {"labels": late}}));
    let listed = json!({"kubectl-stateful.io/labels": "azure.workload.identity/use=true,tier=a"});
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": listed}}),
    );

    scene
        .run(&["debug", "db-0", "--no-copy", "--yes", "--", "true"])
        .expect_exit(0);
    let labels = created_with(&scene, "Pod");
    assert_eq!(labels["tier"], "a");
    for key in ["sidecar.istio.io/inject", "azure.workload.identity/use"] {
        assert_eq!(labels[key], Value::Null, "{key}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn both_fixes_for_a_denied_journal_work() {
    let scale_down = [
        "scale-down",
        "q",
        "--by",
        "1",
        "--allow",
        "data-loss",
        "--yes",
    ];
    let annotate =
        "kubectl annotate statefulset q -n shop --overwrite kubectl-stateful.io/labels=KEY=VALUE";
    let policies: [fn(&ApiRequest) -> bool; 2] = [lacks_team, |request| {
        lacks_team(request) && request.body["kind"] == "ConfigMap"
    }];
    for policy in policies {
        let scene = Scene::new("q", "busybox:1.37", 3);
        scene.deny(policy);
        let refused = scene.run(&scale_down).expect_exit(4);
        assert!(
            refused.contains(annotate) && refused.contains("--journal local"),
            "{refused:?}"
        );
        assert_eq!(scene.changes(), [] as [String; 0]);

        scene
            .run(&[&scale_down[..], &["--journal", "local"]].concat())
            .expect_exit(0);
        scene
            .shell(&annotate.replace("KEY=VALUE", "team=payments"))
            .expect_exit(0);
        scene.run(&scale_down).expect_exit(0);
    }
}
