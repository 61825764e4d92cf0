//! Changes since the start of the members, which only their next pods and PVCs meet.

use serde_json::{Value, json};

use crate::admission::{DELETED_CLASS, add_huge_default};
use crate::cluster::is_terminating;
use crate::exchange_sweep::{
    EXCHANGE, assert_serves_from, one_local_volume, state_of, type_command,
};
use crate::preflight::{add_quota, assert_needs_quota, assert_refused, dry_run, fail_primary};
use crate::request::ApiRequest;
use crate::scene::Scene;

const RESTART: [&str; 3] = ["restart", "q-0", "--yes"];

/// One member without requests, on the only node.
fn single_member() -> Scene {
    Scene::new("q", "busybox:1.37", 1)
}

fn patch_template(scene: &Scene, spec: &Value) {
    scene.patch(
        "statefulsets/q",
        json!({"spec": {"template": {"spec": spec}}}),
    );
}

#[test]
fn new_defaults_count_for_quota_and_room_even_if_no_further_pod_is_admitted() {
    for max_pods in [usize::MAX, 3] {
        let scene = one_local_volume();
        scene.cluster(|cluster| cluster.max_pods = max_pods);
        scene.patch(
            "nodes/node-2",
            json!({"status": {"allocatable": {"cpu": "4"}}}),
        );
        add_quota(&scene, "requests.cpu", 4);
        dry_run(&scene, &EXCHANGE).expect_exit(0);

        scene.cluster(add_huge_default);
        let reasons = ["would exceed resourcequota/team", "db-0 would stay Pending"];
        assert_refused(&scene, &EXCHANGE, &reasons);
    }
}

#[test]
fn resume_replaces_a_pending_pod_whose_defaults_were_corrected() {
    let scene = one_local_volume();
    scene.interfere_when(
        |cluster| cluster.claim("data-db-0").is_none(),
        add_huge_default,
    );
    scene.kill_when(&EXCHANGE, |cluster| {
        cluster
            .find("pods/db-0")
            .is_none_or(|pod| pod["status"]["phase"] == "Pending")
    });
    assert_eq!(scene.object("pods/db-0")["status"]["phase"], "Pending");

    scene.cluster(|cluster| {
        cluster.remove("limitranges/huge");
        cluster.max_pods = 3;
    });
    let output = type_command(&scene, "resume db").expect_exit(0);
    assert_serves_from(&scene, "db-1", &output);
}

#[test]
#[ignore = "needs kubectl"]
fn the_wait_of_a_restart_names_a_quota_and_outdated_requests() {
    let scene = single_member();
    scene.cluster(|cluster| {
        cluster.has_scheduler = true;
        cluster.max_pods = 0;
    });
    let restart = scene.start(&[&RESTART[..], &["-o", "wide"]].concat());
    restart.wait_for_text("q-0 is not created yet");
    add_quota(&scene, "pods", 0);
    restart.wait_for_text("kubectl patch resourcequota team");

    scene.cluster(add_huge_default);
    scene.cluster(|cluster| cluster.max_pods = usize::MAX);
    scene.cluster(|cluster| cluster.remove("limitranges/huge"));
    let delete = "kubectl delete pod q-0 -n shop";
    restart.wait_for_text(delete);
    scene
        .shell(&format!("{delete} --wait=false"))
        .expect_exit(0);
    restart.wait().expect_exit(0);
}

#[test]
#[ignore = "needs kubectl"]
fn a_member_without_requests_needs_a_node_that_accepts_it() {
    let taint = json!({"key": "repair", "effect": "NoSchedule"});
    for (spec, fix) in [
        (
            json!({"taints": [taint]}),
            "kubectl taint node node-1 repair:NoSchedule-",
        ),
        (json!({"unschedulable": true}), "kubectl uncordon node-1"),
    ] {
        let scene = single_member();
        scene.patch("nodes/node-1", json!({"spec": spec}));
        assert_refused(&scene, &RESTART, &["q-0 would stay Pending", fix]);

        let tolerant = scene.copy();
        patch_template(&tolerant, &json!({"tolerations": [{"operator": "Exists"}]}));
        dry_run(&tolerant, &RESTART).expect_exit(0);

        scene.shell(fix).expect_exit(0);
        dry_run(&scene, &RESTART).expect_exit(0);
    }
}

fn with_waiting_workload(resource: &str) -> Scene {
    let scene = one_local_volume();
    add_quota(&scene, "pods", 3);
    let spec = json!({
        "replicas": 2,
        "parallelism": 2,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"spec": {"containers": [{"name": "main"}]}},
    });
    scene.add(resource, json!({"metadata": {"name": "web"}, "spec": spec}));
    scene
}

#[test]
#[ignore = "needs kubectl"]
fn a_workload_that_waits_for_the_quota_refuses_a_switchover_but_no_failover() {
    let scene = with_waiting_workload("replicasets");
    assert_refused(&scene, &EXCHANGE, &["replicaset/web"]);
    assert_needs_quota(&scene, &EXCHANGE, "pods", 5);

    let scene = with_waiting_workload("jobs");
    assert_refused(&scene, &EXCHANGE, &["job/web"]);
    scene.patch("jobs/web", json!({"spec": {"suspend": true}}));
    dry_run(&scene, &EXCHANGE).expect_exit(0);

    let scene = with_waiting_workload("jobs");
    let plan = dry_run(&scene, &fail_primary(&scene)).expect_exit(0);
    assert!(plan.contains("warning: job/web"), "{plan:?}");
}

#[test]
fn the_objects_that_the_template_requires_must_exist() {
    let scene = single_member();
    let mut container = scene.object("pods/q-0")["spec"]["containers"][0].clone();
    container["envFrom"] = json!([
        {"configMapRef": {"name": "env"}},
        {"configMapRef": {"name": "extra", "optional": true}},
    ]);
    let mount = json!({"name": "files", "mountPath": "/etc/q"});
    container["volumeMounts"]
        .as_array_mut()
        .unwrap()
        .push(mount);
    let volumes = json!([
        {"name": "files", "configMap": {"name": "files", "items": [{"key": "a", "path": "a"}]}},
        {"name": "unused", "configMap": {"name": "unused"}},
    ]);
    patch_template(
        &scene,
        &json!({"containers": [container], "volumes": volumes, "priorityClassName": DELETED_CLASS}),
    );
    scene.add("configmaps", json!({"metadata": {"name": "files"}}));
    let reasons = [
        "without configmap/env and key a of configmap/files",
        "no PriorityClass",
    ];
    assert_refused(&scene, &RESTART, &reasons);

    scene.add("configmaps", json!({"metadata": {"name": "env"}}));
    scene.patch("configmaps/files", json!({"data": {"a": ""}}));
    patch_template(&scene, &json!({"priorityClassName": null}));
    let plan = dry_run(&scene, &RESTART).expect_exit(0);
    assert!(plan.contains("Secrets"), "{plan:?}");
}

/// Only the dry run of this request is for a PVC that is not terminating.
fn changes_terminating_pvc(request: &ApiRequest) -> bool {
    request.is_change()
        && request.path.contains("/persistentvolumeclaims/")
        && request.body["metadata"]["finalizers"].is_array()
}

#[test]
#[ignore = "needs kubectl"]
fn an_exchange_ends_although_only_kubernetes_may_change_terminating_pvcs() {
    let scene = one_local_volume();
    scene.deny(changes_terminating_pvc);
    let backup = json!({
        "metadata": {"name": "backup"},
        "spec": {
            "nodeName": "node-2",
            "containers": [{"name": "main"}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-1"}}],
        },
        "status": {"phase": "Succeeded"},
    });
    scene.add("pods", backup);

    let exchange = scene.start(&EXCHANGE);
    let delete = "kubectl delete pod backup -n shop";
    exchange.wait_for_text(delete);
    assert!(state_of(&scene).primary().is_some());
    scene
        .shell(&format!("{delete} --wait=false"))
        .expect_exit(0);
    assert_serves_from(&scene, "db-1", &exchange.wait().expect_exit(0));
}

#[test]
fn a_member_that_must_be_fenced_is_not_released_for_the_sake_of_a_policy() {
    let scene = one_local_volume();
    scene.deny(changes_terminating_pvc);
    let output = scene.run(&fail_primary(&scene)).expect_exit(5);
    assert!(state_of(&scene).primary().is_some(), "{output:?}");
    assert!(is_terminating(&scene.object("pods/db-1")), "{output:?}");
}

#[test]
#[ignore = "needs kubectl"]
fn a_rejoin_needs_room_for_the_keeper_that_its_helper_mounts() {
    let scene = one_local_volume();
    scene.cluster(|cluster| cluster.max_pvcs = 3);
    add_quota(&scene, "persistentvolumeclaims", 3);
    scene.run(&fail_primary(&scene)).expect_exit(0);
    scene.cluster(|cluster| {
        cluster.set_power("node-1", true);
        cluster.update_conditions("node-1");
    });

    let rejoin = ["promote", "db", "--to", "db-0", "--yes"];
    assert_needs_quota(&scene, &rejoin, "persistentvolumeclaims", 4);
}
