//! Obstacles that are found before a member stops, and those that must not block a run.

use std::sync::atomic::{AtomicUsize, Ordering};

use kubectl_stateful::model::{FENCE_FINALIZER, FENCE_LABEL, HELPER_LABEL, HOLD_FINALIZER};
use serde_json::{Value, json};

use crate::disks::{MIGRATE, scheduled_scene};
use crate::exchange_sweep::{EXCHANGE, one_local_volume};
use crate::postgres::postgres;
use crate::promotions::postgres_answer;
use crate::request::ApiRequest;
use crate::resize::expandable;
use crate::running::Output;
use crate::scene::Scene;

const RESTART: [&str; 5] = ["restart", "q-2", "--allow", "unknown-role", "--yes"];

fn three_members() -> Scene {
    Scene::new("q", "busybox:1.37", 3)
}

/// Runs the preflight of a command, and proves that it changes nothing.
#[track_caller]
pub(crate) fn dry_run(scene: &Scene, command: &[&str]) -> Output {
    let before = scene.requests().len();
    let output = scene.run(&[command, &["--dry-run=server"]].concat());
    assert!(
        !scene.requests()[before..].iter().any(ApiRequest::is_change),
        "{output:?}"
    );
    output
}

#[test]
fn a_dry_run_of_a_deletion_does_not_depend_on_the_body_of_the_request() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let command = [
        "scale-down",
        "q",
        "--by=1",
        "--delete-pvcs",
        "--allow=data-loss",
    ];
    dry_run(&scene, &command).expect_exit(0);

    let requests = scene.requests();
    let deletions: Vec<_> = requests
        .iter()
        .filter(|request| request.method == "DELETE")
        .collect();
    assert!(!deletions.is_empty());
    for deletion in deletions {
        assert_eq!(deletion.parameter("dryRun"), Some("All"), "{deletion:?}");
        assert_eq!(deletion.body["dryRun"], json!(["All"]), "{deletion:?}");
    }
}

/// Proves that a command and its dry run are refused with all these texts, before any change.
#[track_caller]
pub(crate) fn assert_refused(scene: &Scene, command: &[&str], texts: &[&str]) {
    let before = scene.changes();
    for output in [dry_run(scene, command), scene.run(command)] {
        let output = output.expect_exit(4);
        for text in texts {
            assert!(output.contains(text), "{text}: {output:?}");
        }
    }
    assert_eq!(scene.changes(), before);
}

pub(crate) fn creates_pod(request: &ApiRequest) -> bool {
    request.body["kind"] == "Pod"
}

fn add_pod(scene: &Scene, name: &str, phase: &str, spec: &Value) {
    let pod = json!({"metadata": {"name": name}, "spec": spec, "status": {"phase": phase}});
    scene.add("pods", pod);
}

fn add_backup(scene: &Scene, claim: &str, phase: &str) {
    let spec = json!({
        "nodeName": "node-2",
        "containers": [{"name": "backup"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
    });
    add_pod(scene, "backup", phase, &spec);
}

fn limit_pvcs(scene: &Scene, limit: usize) {
    add_quota(scene, "persistentvolumeclaims", limit);
}

pub(crate) fn add_quota(scene: &Scene, resource: &str, limit: usize) {
    let amount = |count: usize| json!({resource: count.to_string()});
    let used = scene.names(resource).len();
    let quota = json!({
        "metadata": {"name": "team"},
        "spec": {"hard": amount(limit)},
        "status": {"hard": amount(limit), "used": amount(used)},
    });
    scene.add("resourcequotas", quota);
}

/// Proves that a command is refused until its quota is raised to `limit` by the printed fix.
#[track_caller]
pub(crate) fn assert_needs_quota(scene: &Scene, command: &[&str], resource: &str, limit: usize) {
    let patch = json!({"spec": {"hard": {resource: limit.to_string()}}}).to_string();
    assert_refused(scene, command, &["patch resourcequota team", &patch]);

    let raise = format!("kubectl patch resourcequota team -n shop --type merge -p '{patch}'");
    scene.shell(&raise).expect_exit(0);
    let spec = scene.object("resourcequotas/team")["spec"].clone();
    scene.patch("resourcequotas/team", json!({"status": spec}));
    dry_run(scene, command).expect_exit(0);
}

fn set_finalizer(scene: &Scene, object: &str, finalizer: &str) {
    scene.patch(object, json!({"metadata": {"finalizers": [finalizer]}}));
}

/// Turns the node of the primary off, and returns the command for a failover by exchange.
pub(crate) fn fail_primary(scene: &Scene) -> Vec<&'static str> {
    scene.cluster(|cluster| {
        cluster.set_power("node-1", false);
        cluster.update_conditions("node-1");
    });
    let failover = ["--failover", "--accept-loss", "any", "--allow", "node-off"];
    [&EXCHANGE[..], &failover].concat()
}

#[test]
#[ignore = "needs kubectl"]
fn all_obstacles_to_an_exchange_are_shown_with_fixes_that_work() {
    let scene = one_local_volume();
    add_backup(&scene, "data-db-0", "Running");
    limit_pvcs(&scene, 2);
    scene.deny(|request| {
        let metadata = &request.body["metadata"];
        metadata["name"] == "data-db-0" && metadata["labels"]["KEY"].is_null()
    });

    let patch = r#"{"spec":{"hard":{"persistentvolumeclaims":"3"}}}"#;
    let raise = format!("kubectl patch resourcequota team -n shop --type merge -p '{patch}'");
    let delete = "kubectl delete pod backup -n shop";
    let label = "kubectl label pvc data-db-0 -n shop KEY=VALUE";
    assert_refused(
        &scene,
        &EXCHANGE,
        &["patch resourcequota team", patch, delete, label],
    );

    // The fake API server has no watches, and no quota controller.
    scene
        .shell(&format!("{raise} && {label} && {delete} --wait=false"))
        .expect_exit(0);
    let spec = scene.object("resourcequotas/team")["spec"].clone();
    scene.patch("resourcequotas/team", json!({"status": spec}));
    dry_run(&scene, &EXCHANGE).expect_exit(0);
}

#[test]
fn a_finished_pod_a_full_quota_and_unreadable_quotas_block_nothing() {
    let scene = one_local_volume();
    add_backup(&scene, "data-db-0", "Succeeded");
    limit_pvcs(&scene, 3);
    let plan = dry_run(&scene, &EXCHANGE).expect_exit(0);
    assert!(
        plan.contains("found no obstacle") && !plan.contains("new logins"),
        "{plan:?}"
    );

    scene.forbid("list resourcequotas");
    let plan = dry_run(&scene, &EXCHANGE).expect_exit(0);
    assert!(plan.contains("not checked: quotas (forbidden"), "{plan:?}");
}

#[test]
fn the_primary_needs_room_on_the_node_of_its_next_volume() {
    let scene = one_local_volume();
    let mut containers = scene.object("pods/db-0")["spec"]["containers"].clone();
    containers[0]["resources"]["requests"]["cpu"] = json!("1");
    let template = json!({"spec": {"containers": containers}});
    scene.patch("statefulsets/db", json!({"spec": {"template": template}}));
    scene.patch(
        "nodes/node-2",
        json!({"status": {"allocatable": {"cpu": "1"}}}),
    );
    let container = json!({"name": "main", "resources": {"requests": {"cpu": "900m"}}});
    add_pod(
        &scene,
        "neighbour",
        "Running",
        &json!({"nodeName": "node-2", "containers": [container]}),
    );
    assert_refused(
        &scene,
        &EXCHANGE,
        &["db-0 would stay Pending: node/node-2 has 100m CPU free"],
    );

    // The primary fits exactly, because the candidate stops.
    scene.cluster(|cluster| cluster.remove("pods/neighbour"));
    dry_run(&scene, &EXCHANGE).expect_exit(0);
}

#[test]
fn a_refusal_that_can_be_overridden_has_the_obstacles_of_the_preflight() {
    let scene = three_members();
    let restart = ["restart", "q-2", "--yes"];
    scene.deny(creates_pod);
    assert_refused(
        &scene,
        &restart,
        &["--allow unknown-role", "create the next pod of q-2"],
    );
    let overridden = dry_run(&scene, &["restart", "q-2", "--allow=crash"]).expect_exit(4);
    assert!(!overridden.contains("next pod"), "{overridden:?}");

    scene.forbid("create configmaps");
    let scale_down = ["scale-down", "q", "--by=1", "--yes"];
    assert_refused(
        &scene,
        &scale_down,
        &[
            "--allow data-loss",
            "missing permission to create configmaps",
        ],
    );
}

#[test]
fn obstacles_to_the_next_pod_can_be_overridden() {
    let scene = three_members();
    scene.deny(creates_pod);
    assert_refused(
        &scene,
        &RESTART,
        &["create the next pod of q-2", "--allow crash"],
    );
    scene
        .run(&[&RESTART[..], &["--allow", "crash"]].concat())
        .expect_exit(0);
}

#[test]
fn an_obstacle_that_appears_after_the_question_stops_no_member() {
    static DELETIONS: AtomicUsize = AtomicUsize::new(0);
    let scene = one_local_volume();
    scene.deny(|request| {
        request.method == "DELETE"
            && request.path.ends_with("/data-db-0")
            && DELETIONS.fetch_add(1, Ordering::Relaxed) > 0
    });
    let output = scene.run(&EXCHANGE).expect_exit(5);
    assert!(
        output.contains("refuses to delete pvc/data-db-0"),
        "{output:?}"
    );
    assert!(
        !scene.changes().concat().contains("/pods/"),
        "{:?}",
        scene.changes()
    );
}

#[test]
fn resume_only_warns_once_the_primary_is_down() {
    let scene = one_local_volume();
    scene.kill_when(&EXCHANGE, |cluster| {
        cluster.find("persistentvolumeclaims/data-db-0").is_none()
    });
    scene.deny(creates_pod);
    let output = scene
        .run(&["resume", "db", "--yes", "--take-over"])
        .expect_exit(0);
    assert!(output.contains("preflight warning"), "{output:?}");
}

#[test]
fn a_failover_is_refused_only_for_the_steps_before_clients_can_write() {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[0]));
    let line = "promote db --to db-1 --failover --accept-loss any --allow data-loss --yes";
    let failover: Vec<&str> = line.split(' ').collect();

    scene.deny(creates_pod);
    let plan = dry_run(&scene, &failover).expect_exit(0);
    assert!(
        plan.contains("refuses to create pod/kubectl-stateful-db-0"),
        "{plan:?}"
    );

    scene.deny(|request| request.method == "PATCH" && request.path.ends_with("/db-rw"));
    assert_refused(&scene, &failover, &["refuses to point service/db-rw"]);
}

#[test]
fn cleanup_is_suggested_if_a_kept_volume_fills_the_quota() {
    let scene = scheduled_scene(&["data"]);
    scene.run(&MIGRATE).expect_exit(0);
    scene.patch("nodes/node-1", json!({"spec": {"unschedulable": null}}));
    let pvcs = || scene.names("persistentvolumeclaims").len();
    let limit = pvcs();
    limit_pvcs(&scene, limit);
    let to_old_node = MIGRATE.map(|word| if word == "node-4" { "node-1" } else { word });
    assert_refused(
        &scene,
        &to_old_node,
        &["kubectl stateful cleanup db -n shop"],
    );

    scene.run(&["cleanup", "db", "--yes"]).expect_exit(0);
    let used = json!({"persistentvolumeclaims": pvcs().to_string()});
    scene.patch("resourcequotas/team", json!({"status": {"used": used}}));
    dry_run(&scene, &to_old_node).expect_exit(0);
}

#[test]
fn a_foreign_finalizer_on_a_pod_refuses_only_where_clients_would_wait() {
    let scene = postgres();
    set_finalizer(&scene, "pods/db-2", "example.com/backup");
    let plan = dry_run(&scene, &["restart", "db-2"]).expect_exit(0);
    assert!(
        plan.contains("warning: pod/db-2 has the finalizer"),
        "{plan:?}"
    );

    let alone = Scene::new("q", "busybox:1.37", 1);
    set_finalizer(&alone, "pods/q-0", "example.com/backup");
    assert_refused(
        &alone,
        &["restart", "q-0", "--yes"],
        &["example.com/backup", "--allow crash"],
    );
}

#[test]
fn a_foreign_finalizer_on_a_pvc_has_no_override() {
    let scene = one_local_volume();
    set_finalizer(
        &scene,
        "persistentvolumeclaims/data-db-0",
        "example.com/backup",
    );
    let command = [&EXCHANGE[..], &["--allow", "downtime"]].concat();
    assert_refused(&scene, &command, &["pvc/data-db-0 has the finalizer"]);
}

#[test]
fn a_user_of_the_next_volume_of_the_primary_refuses_a_failover() {
    let scene = one_local_volume();
    add_backup(&scene, "data-db-1", "Running");
    assert_refused(
        &scene,
        &fail_primary(&scene),
        &["pod/backup also uses pvc/data-db-1"],
    );
}

#[test]
fn a_failed_read_refuses_a_switchover_but_no_failover() {
    let scene = one_local_volume();
    let undecodable = json!({"metadata": {"name": "team"}, "spec": {"hard": "none"}});
    scene.add("resourcequotas", undecodable);
    assert_refused(&scene, &EXCHANGE, &["cannot check quotas"]);

    let plan = dry_run(&scene, &fail_primary(&scene)).expect_exit(0);
    assert!(plan.contains("not checked: quotas"), "{plan:?}");
}

#[test]
fn only_a_server_side_dry_run_mentions_unknown_free_space() {
    const NOTE: &str = "pvc/data-db-1, whose free space is unknown";
    let scene = one_local_volume();
    scene.forbid("get nodes/proxy");
    let plan = dry_run(&scene, &EXCHANGE).expect_exit(0);
    assert!(plan.contains(NOTE), "{plan:?}");
    assert!(!scene.plan(&EXCHANGE).to_string().contains(NOTE));
}

#[test]
fn a_leftover_hold_must_be_cleaned_up_first() {
    let scale_down = ["scale-down", "q", "--by=1", "--allow=data-loss", "--yes"];
    let resize = ["resize", "q", "--size", "20Gi", "--yes"];
    for command in [RESTART, scale_down, resize] {
        let scene = expandable("online");
        set_finalizer(&scene, "pods/q-2", HOLD_FINALIZER);
        assert_refused(&scene, &command, &["kubectl stateful cleanup q -n shop"]);
        scene.run(&["cleanup", "q", "--yes"]).expect_exit(0);
        dry_run(&scene, &command).expect_exit(0);
    }

    let scene = expandable("online");
    set_finalizer(&scene, "pods/q-2", FENCE_FINALIZER);
    assert_refused(&scene, &resize, &["pod/q-2 is fenced"]);

    set_finalizer(&scene, "pods/q-2", HOLD_FINALIZER);
    scene.patch(
        "pods/q-2",
        json!({"metadata": {"labels": {FENCE_LABEL: "true"}}}),
    );
    assert_refused(&scene, &resize, &["pod/q-2 is fenced"]);
}

#[test]
fn only_a_reader_of_this_database_may_stay_on_a_pvc_that_is_replaced() {
    for (is_owned, is_read_only) in [(true, true), (true, false), (false, true)] {
        let scene = one_local_volume();
        let mut metadata = json!({"name": "copy-source", "labels": {HELPER_LABEL: "earlier"}});
        if is_owned {
            let uid = scene.object("statefulsets/db")["metadata"]["uid"].clone();
            let owner =
                json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": uid});
            metadata["ownerReferences"] = json!([owner]);
        }
        let mount = json!({"name": "data", "mountPath": "/data", "readOnly": is_read_only});
        let spec = json!({
            "nodeName": "node-1",
            "containers": [{"name": "copy", "volumeMounts": [mount]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}],
        });
        scene.add(
            "pods",
            json!({"metadata": metadata, "spec": spec, "status": {"phase": "Running"}}),
        );

        if is_owned && is_read_only {
            dry_run(&scene, &EXCHANGE).expect_exit(0);
        } else {
            assert_refused(&scene, &EXCHANGE, &["kubectl delete pod copy-source"]);
        }
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_pause_needs_room_for_the_journal_of_its_undo() {
    let scene = one_local_volume();
    add_quota(&scene, "configmaps", scene.names("configmaps").len() + 1);
    dry_run(&scene, &[&EXCHANGE[..], &["--journal", "local"]].concat()).expect_exit(0);
    assert_needs_quota(
        &scene,
        &EXCHANGE,
        "configmaps",
        scene.names("configmaps").len() + 2,
    );

    let scene = one_local_volume();
    add_quota(&scene, "configmaps", scene.names("configmaps").len() + 1);
    dry_run(&scene, &fail_primary(&scene)).expect_exit(0);
}
