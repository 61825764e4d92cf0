//! States in which a run could wait forever, or a member could never return.

use serde_json::{Value, json};

use crate::cluster::{Cluster, finalizers_of, is_terminating};
use crate::controllers::name_of;
use crate::exchange_sweep::{EXCHANGE, one_local_volume};
use crate::exec::prints;
use crate::nodes::SLOW_STOP;
use crate::postgres::postgres;
use crate::preflight::add_quota;
use crate::promotions::postgres_answer;
use crate::recorded;
use crate::routes::without_write_service;
use crate::running::{Output, Running};
use crate::scene::Scene;

fn swap(text: &str, left: &str, right: &str) -> String {
    text.replace(left, "\0")
        .replace(right, left)
        .replace('\0', right)
}

/// db-1 is the primary, and stays the primary in a restart.
fn with_second_ordinal_as_primary() -> Scene {
    let scene = without_write_service(postgres());
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"podManagementPolicy": "OrderedReady"}}),
    );
    scene.cluster(|cluster| cluster.has_scheduler = true);
    scene.exec(|_, call| {
        if !call.args().iter().any(|arg| arg.contains("'in_recovery'")) {
            return postgres_answer(call, &[]);
        }
        let member = swap(&call.pod, "db-0", "db-1");
        let state = recorded(&format!("postgres/17/promote-{member}.json"));
        prints(swap(&swap(&state, "db-0", "db-1"), "db_0", "db_1"))
    });
    scene
}

fn set_ready(scene: &Scene, pod: &str, status: &str) {
    let condition = json!({"type": "Ready", "status": status});
    scene.patch(pod, json!({"status": {"conditions": [condition]}}));
}

/// Restarts db-1. While it stops, db-0 fails its probe, and the pod template gets a patch.
fn restart_primary(scene: &Scene, spec: &Value) -> Running {
    let slow_stop = |value: Option<&str>| json!({"metadata": {"annotations": {SLOW_STOP: value}}});
    scene.patch("pods/db-1", slow_stop(Some("true")));
    let restart = scene.start(&["restart", "db-1", "--yes", "-o", "wide"]);
    restart.wait_until("the eviction", |_| {
        is_terminating(&scene.object("pods/db-1"))
    });

    set_ready(scene, "pods/db-0", "False");
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": spec}}}),
    );
    scene.patch("pods/db-1", slow_stop(None));
    restart
}

#[test]
fn a_primary_gets_its_pod_although_a_lower_ordinal_is_ready_only_with_it() {
    let scene = with_second_ordinal_as_primary();
    let restart = restart_primary(&scene, &json!({}));
    restart.wait_until("a new pod", |_| scene.names("pods").len() == 3);
    set_ready(&scene, "pods/db-0", "True");

    let output = restart.wait().expect_exit(0);
    assert!(output.contains("created pod/db-1"), "{output:?}");
}

#[test]
fn the_pod_of_a_primary_gets_no_privilege_that_the_other_members_lack() {
    let scene = with_second_ordinal_as_primary();
    let restart = restart_primary(&scene, &json!({"hostPID": true}));
    restart.wait_for_text("db-1 gets no pod until db-0 is ready");
    assert_eq!(scene.names("pods"), ["db-0", "db-2"]);
}

#[test]
fn a_plan_shows_the_creation_of_a_pod_only_where_it_may_be_needed() {
    let plan = |scene: &Scene, member: &str| {
        scene
            .run(&["restart", member, "--dry-run=server"])
            .expect_exit(0)
    };
    let scene = with_second_ordinal_as_primary();
    scene.forbid("create pods");
    let shown = plan(&scene, "db-1");
    assert!(shown.contains("create pod/db-1 if"), "{shown:?}");
    assert!(
        shown.contains("warning: missing permission to create pods"),
        "{shown:?}"
    );

    assert!(!plan(&scene, "db-2").contains("create pod/"));
    assert!(!plan(&one_local_volume(), "db-0").contains("create pod/"));
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"podManagementPolicy": "Parallel"}}),
    );
    assert!(!plan(&scene, "db-1").contains("create pod/"));
}

fn is_stopping(cluster: &Cluster, pod: &str) -> bool {
    cluster.find(pod).is_some_and(is_terminating)
}

/// Starts a backup of the primary in a state of an exchange, and proves that writes work
/// afterwards.
fn exchange_with_backup(scene: &Scene, is_due: fn(&Cluster) -> bool) -> Output {
    scene.interfere_when(is_due, |cluster| {
        let backup = json!({
            "metadata": {"name": "backup"},
            "spec": {
                "nodeName": "node-1",
                "containers": [{"name": "main"}],
                "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}],
            },
            "status": {"phase": "Running"},
        });
        cluster.make("pods", backup);
    });

    let output = scene.run(&EXCHANGE).expect_exit(5);
    let database = scene.cluster(|cluster| cluster.replication.clone().unwrap());
    assert!(database.primary().is_some(), "{output:?}");
    assert!(
        output.contains("pod/backup") && !output.contains("timed out"),
        "{output:?}"
    );
    output
}

#[test]
fn a_backup_that_starts_after_the_holds_does_not_stop_the_primary() {
    let scene = one_local_volume();
    let uid = || scene.object("pods/db-0")["metadata"]["uid"].clone();
    let before = uid();
    exchange_with_backup(&scene, |cluster| {
        !finalizers_of(cluster.find("pods/db-1").unwrap()).is_empty()
    });
    assert_eq!(uid(), before);
}

#[test]
fn a_backup_that_starts_before_the_point_of_no_return_leaves_no_member_fenced() {
    let scene = one_local_volume();
    let output = exchange_with_backup(&scene, |cluster| is_stopping(cluster, "pods/db-0"));
    assert_eq!(
        scene.object("pods/db-1")["status"]["phase"],
        "Running",
        "{output:?}"
    );
}

#[test]
fn writes_do_not_wait_for_a_backup_that_starts_after_the_point_of_no_return() {
    exchange_with_backup(&one_local_volume(), |cluster| {
        is_stopping(cluster, "pods/db-1")
    });
}

/// Leaves db-1 fenced by the way back from an exchange, and returns the path of its PV.
fn fence_replica(scene: &Scene) -> String {
    scene.kill_when(&EXCHANGE, |cluster| cluster.claim("data-db-0").is_none());
    scene
        .run(&["undo", "db", "--volume", "old", "--yes", "--take-over"])
        .expect_exit(0);
    volume_of_replica(scene)
}

fn volume_of_replica(scene: &Scene) -> String {
    scene.cluster(|cluster| {
        let volume = cluster.volume_of("data-db-1").unwrap();
        format!("persistentvolumes/{}", name_of(volume))
    })
}

/// Rebuilds db-1 until it runs on a new volume. No server of a scene resyncs.
fn rebuild_replica(scene: &Scene) {
    answer_clone_helper(scene);
    scene.kill_when(&["rebuild", "db-1", "--yes"], |cluster| {
        cluster
            .find("pods/db-1")
            .is_some_and(|pod| pod["status"]["phase"] == "Running")
    });
}

pub(crate) fn answer_clone_helper(scene: &Scene) {
    scene.exec(|cluster, call| {
        if call.pod == "kubectl-stateful-db-1" {
            // The helper pod has its input, and clones at once.
            cluster.change(
                "pods/kubectl-stateful-db-1",
                json!({"status": {"phase": "Succeeded"}}),
            );
        }
        if call.pod.starts_with("kubectl-stateful-") {
            return prints("");
        }
        cluster.replication.as_mut()?.answer(call)
    });
}

#[test]
fn a_member_whose_pv_was_deleted_is_rebuilt() {
    let scene = one_local_volume();
    let volume = volume_of_replica(&scene);
    scene.cluster(|cluster| cluster.remove(&volume));
    scene.cluster(|cluster| cluster.remove("pods/db-1"));
    assert_eq!(scene.object("pods/db-1")["status"]["phase"], "Pending");
    rebuild_replica(&scene);
}

#[test]
fn a_fenced_member_whose_pv_was_deleted_is_rebuilt() {
    let scene = one_local_volume();
    let volume = fence_replica(&scene);
    scene.cluster(|cluster| cluster.remove(&volume));

    let refused = scene.run(&["migrate", "db-1", "--dry-run"]).expect_exit(4);
    assert!(
        refused.contains("kubectl stateful rebuild db-1"),
        "{refused:?}"
    );
    rebuild_replica(&scene);
}

#[test]
fn the_keeper_of_a_fence_leaves_its_quota_to_the_rebuild() {
    let scene = one_local_volume();
    let volume = fence_replica(&scene);
    assert_eq!(scene.names("persistentvolumeclaims").len(), 4);
    add_quota(&scene, "persistentvolumeclaims", 4);
    scene.cluster(|cluster| cluster.max_pvcs = 4);

    rebuild_replica(&scene);
    assert_eq!(scene.object(&volume)["status"]["phase"], "Available");
}

#[test]
#[ignore = "needs kubectl"]
fn a_drain_that_stops_names_its_cordon() {
    let scene = postgres();
    scene.deny(|request| request.path.ends_with("/eviction") && !request.is_dry_run());
    let output = scene.run(&["drain", "node-3", "--yes"]).expect_exit(5);
    assert!(
        output.contains("node-3 stays cordoned until you run `kubectl uncordon node-3`"),
        "{output:?}"
    );

    scene.shell("kubectl uncordon node-3").expect_exit(0);
    assert_ne!(scene.object("nodes/node-3")["spec"]["unschedulable"], true);
}

#[test]
fn the_pause_of_an_exchange_lasts_until_the_service_has_the_new_pod() {
    let scene = one_local_volume();
    scene.cluster(|cluster| cluster.updates_endpoints = false);
    let exchange = scene.start(&EXCHANGE);
    exchange.wait_for_text("has no endpoint for db-0 yet");

    scene.cluster(|cluster| cluster.updates_endpoints = true);
    // The controllers run only after a change.
    scene.patch(
        "services/db",
        json!({"metadata": {"annotations": {"changed": "true"}}}),
    );
    exchange.wait().expect_exit(0);
}
