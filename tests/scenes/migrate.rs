//! Migrations that copy a volume: what is found before the member stops, and which volumes survive
//! an interruption. The numbers are those of tests/migrate-faults.md.

use kubectl_stateful::model::HOLD_FINALIZER;
use serde_json::{Value, json};

use crate::cluster::{Cluster, finalizers_of};
use crate::disks::{MIGRATE, scheduled_scene};
use crate::running::Output;
use crate::scene::Scene;
use crate::scheduler::local_volume;

pub(crate) const UNDO: [&str; 4] = ["undo", "db", "--yes", "--take-over"];

pub(crate) const RESUME: [&str; 4] = ["resume", "db", "--yes", "--take-over"];

pub(crate) const POD: &str = "pods/db-0";

pub(crate) const WRITER: &str = "pods/kubectl-stateful-db-0-target";

fn scene() -> Scene {
    scheduled_scene(&["data"])
}

/// The objects that a migration changes, without their versions.
fn objects(scene: &Scene) -> Vec<Value> {
    let kinds = [
        "nodes",
        "persistentvolumeclaims",
        "persistentvolumes",
        "pods",
    ];
    let mut all: Vec<Value> = scene.cluster(|cluster| {
        kinds
            .iter()
            .flat_map(|kind| cluster.all(kind))
            .cloned()
            .collect()
    });
    for metadata in all
        .iter_mut()
        .filter_map(|object| object["metadata"].as_object_mut())
    {
        metadata.retain(|key, value| {
            key != "resourceVersion" && key != "generation" && *value != json!({})
        });
    }
    all
}

/// The PV of the member.
pub(crate) fn volume(scene: &Scene) -> String {
    format!(
        "persistentvolumes/{}",
        scene.object("persistentvolumeclaims/data-db-0")["spec"]["volumeName"]
            .as_str()
            .unwrap()
    )
}

/// Asserts that the member runs on a node with all its writes.
#[track_caller]
pub(crate) fn assert_runs_on(scene: &Scene, node: &str, output: &Output) {
    assert_eq!(scene.object(POD)["spec"]["nodeName"], node, "{output:?}");
    scene.cluster(|cluster| {
        let volumes = cluster.mounted_volumes().expect("a running member");
        assert_eq!(
            cluster.disks.data[&volumes[0]].len(),
            cluster.disks.writes.len(),
            "{output:?}"
        );
    });
}

/// Returns what `cleanup` reports about the retained volumes. Data that may exist nowhere else
/// needs an override.
#[track_caller]
fn retained(scene: &Scene) -> Output {
    let plan = scene.run(&["cleanup", "db-0", "--dry-run"]).expect_exit(0);
    let may_be_needed = plan.contains("may lack") || plan.contains("could not be read");
    scene
        .copy()
        .run(&["cleanup", "db-0", "--yes"])
        .expect_exit(if may_be_needed { 4 } else { 0 });
    plan
}

pub(crate) fn is_held(cluster: &Cluster) -> bool {
    cluster
        .find(POD)
        .is_some_and(|pod| finalizers_of(pod).contains(&HOLD_FINALIZER))
}

/// Follows the usual advice for a pod that stays terminating.
pub(crate) fn remove_hold(cluster: &mut Cluster) {
    if is_held(cluster) {
        cluster.change(POD, json!({"metadata": {"finalizers": null}}));
    }
}

/// Removes all that keeps the member from starting.
pub(crate) fn force_start(scene: &Scene) {
    scene.cluster(remove_hold);
    remove_taints_and_cordons(scene);
}

fn remove_taints_and_cordons(scene: &Scene) {
    for node in ["nodes/node-1", "nodes/node-4"] {
        scene.patch(
            node,
            json!({"spec": {"taints": null, "unschedulable": null}}),
        );
    }
}

/// Lets the member write, and then drains its node.
fn run_and_drain(scene: &Scene, node: &str) {
    scene.cluster(Cluster::write);
    scene.patch(
        &format!("nodes/{node}"),
        json!({"spec": {"unschedulable": true}}),
    );
    scene.cluster(|cluster| cluster.remove(POD));
}

pub(crate) fn has_copied_last_changes(cluster: &Cluster) -> bool {
    cluster.disks.final_passes > 0 && cluster.find(WRITER).is_none()
}

fn is_swapped(cluster: &Cluster) -> bool {
    cluster.volume_of("data-db-0").is_some_and(|volume| {
        volume["spec"]["nodeAffinity"]
            .to_string()
            .contains("node-4")
    })
}

fn is_on_target(cluster: &Cluster) -> bool {
    cluster
        .find(POD)
        .is_some_and(|pod| pod["spec"]["nodeName"] == "node-4")
}

/// Runs a migration that is refused or stops before the eviction, and proves that it leaves nothing
/// behind.
#[track_caller]
fn assert_found_in_time(scene: &Scene, message: &str) {
    let before = objects(scene);
    let output = scene.run(&MIGRATE);
    assert!(output.contains(message), "{output:?}");
    if output.code != Some(4) {
        output.expect_exit(5);
        scene.run(&UNDO).expect_exit(0);
    }
    assert_eq!(objects(scene), before);
}

/// Row 6.
#[test]
fn provisioner_that_does_not_respond_is_named() {
    let scene = scene();
    let before = objects(&scene);
    scene.cluster(|cluster| cluster.has_scheduler = false);
    let running = scene.start(&MIGRATE);
    running.wait_for_text("rancher.io/local-path has not provisioned the volume of pvc/");
    running.wait_for_text("-data-db-0 on node-4");
    running.interrupt().expect_exit(130);
    scene.run(&UNDO).expect_exit(0);
    assert_eq!(objects(&scene), before);
}

/// Row 8.
#[test]
fn refused_copy_pod_is_reported_with_the_reason() {
    let scene = scene();
    scene.cluster(|cluster| cluster.max_pods = 3);
    assert_found_in_time(&scene, "few-pods");
}

/// Row 39.
#[test]
fn requests_that_a_webhook_denies_are_found_before_the_eviction() {
    let scene = scene();
    scene.deny(|request| request.method == "DELETE" && request.path.ends_with("/data-db-0"));
    assert_found_in_time(&scene, "policy.example.com");
    scene.deny(|request| {
        request.body["metadata"]["name"] == "db-0" && request.body["kind"] == "Pod"
    });
    assert_found_in_time(&scene, "policy.example.com");
    scene.deny(|request| request.method == "PATCH" && request.path.ends_with("/pods/db-0"));
    assert_found_in_time(&scene, "policy.example.com");
}

/// Row 40.
#[test]
fn static_volume_with_data_of_others_is_refused_and_returned_unchanged() {
    let scene = scene();
    scene.add(
        "persistentvolumes",
        local_volume("billing", "node-4", "Delete"),
    );
    scene.cluster(|cluster| cluster.disks.data.insert("billing".to_owned(), vec![7]));
    assert_found_in_time(
        &scene,
        "pv/billing, the new volume of data-db-0, is not empty: it contains /ledger",
    );
    assert_eq!(
        scene.cluster(|cluster| cluster.disks.data["billing"].clone()),
        [7]
    );
}

/// Row 40.
#[test]
fn undo_does_not_delete_a_provisioned_volume_that_was_not_empty() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| {
        cluster.new_volume_of("data-db-0").is_some()
    });
    let copy = scene.cluster(|cluster| cluster.copy_claim("data-db-0").unwrap());
    let claim = scene.object(&format!("persistentvolumeclaims/{copy}"));
    let name = claim["spec"]["volumeName"].as_str().unwrap();
    scene.cluster(|cluster| cluster.disks.data.insert(name.to_owned(), vec![7]));
    assert!(scene.run(&RESUME).expect_exit(5).contains("is not empty"));
    scene.run(&UNDO).expect_exit(0);
    assert!(retained(&scene).contains(&format!("pv/{name} (10Gi on node-4) has data")));
}

/// Row 41.
#[test]
fn undo_erases_the_copy_on_a_static_volume_and_makes_it_available_again() {
    let scene = scene();
    scene.add(
        "persistentvolumes",
        local_volume("disk", "node-4", "Retain"),
    );
    let before = objects(&scene);
    scene.kill_when(&MIGRATE, |cluster| {
        cluster
            .disks
            .data
            .get("disk")
            .is_some_and(|data| !data.is_empty())
    });
    scene.run(&UNDO).expect_exit(0);
    assert_eq!(
        (
            objects(&scene),
            scene.cluster(|cluster| cluster.disks.data["disk"].len())
        ),
        (before, 0)
    );
}

#[test]
fn retained_data_stays_retained_on_a_static_volume() {
    let scene = scene();
    scene.patch(
        &volume(&scene),
        json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}}),
    );
    scene.add(
        "persistentvolumes",
        local_volume("disk", "node-4", "Delete"),
    );
    scene.run(&MIGRATE).expect_exit(0);
    assert_eq!(volume(&scene), "persistentvolumes/disk");
    assert_eq!(
        scene.object(&volume(&scene))["spec"]["persistentVolumeReclaimPolicy"],
        "Retain"
    );
}

/// Row 42.
#[test]
fn pvc_outside_the_templates_that_is_pinned_to_the_old_node_is_refused() {
    let scene = scene();
    let mount = json!([{"name": "backup", "persistentVolumeClaim": {"claimName": "backup"}}]);
    scene.add(
        "persistentvolumeclaims",
        json!({"metadata": {"name": "backup"}, "spec": {}}),
    );
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": {"volumes": mount}}}}),
    );
    scene.cluster(|cluster| cluster.remove(POD));
    let output = scene.run(&MIGRATE).expect_exit(4);
    assert!(
        output.contains("of pvc/backup, which is pinned to"),
        "{output:?}"
    );
}

/// Row 43.
#[test]
fn pvc_that_was_expanded_during_the_copy_is_not_shrunk() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| cluster.find(WRITER).is_some());
    scene.patch(
        "persistentvolumeclaims/data-db-0",
        json!({"spec": {"resources": {"requests": {"storage": "20Gi"}}}}),
    );
    let output = scene.run(&RESUME).expect_exit(5);
    assert!(
        output.contains("pvc/data-db-0 was expanded to 20"),
        "{output:?}"
    );
    assert_runs_on(&scene, "node-1", &output);
}

/// Row 44.
#[test]
fn reader_gets_the_selinux_level_of_the_member() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| {
        cluster.find("pods/kubectl-stateful-db-0-source").is_some()
    });
    let reader = scene.object("pods/kubectl-stateful-db-0-source");
    assert_eq!(
        reader["spec"]["securityContext"]["seLinuxOptions"]["level"],
        "s0:c12,c34"
    );
}

/// Row 45.
#[test]
fn cordon_of_another_user_during_the_copy_survives_the_undo() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| cluster.find(WRITER).is_some());
    scene.patch("nodes/node-1", json!({"spec": {"unschedulable": true}}));
    scene.kill_when(&RESUME, has_copied_last_changes);
    let output = scene.run(&UNDO).expect_exit(0);
    assert_runs_on(&scene, "node-1", &output);
    assert_eq!(scene.object("nodes/node-1")["spec"]["unschedulable"], true);
}

/// Row 46.
#[test]
fn pod_that_waits_for_capacity_does_not_take_the_place_of_the_member() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| cluster.find(WRITER).is_some());
    let container = json!({"name": "main", "resources": {"requests": {"cpu": "1"}}});
    scene.add(
        "pods",
        json!({"metadata": {"name": "greedy"}, "spec": {"containers": [container]}}),
    );
    let output = scene.run(&RESUME).expect_exit(0);
    assert_runs_on(&scene, "node-4", &output);
    assert!(retained(&scene).contains("on node-1) has the data of db-0 from before its migration"));
}

/// Row 47.
#[test]
fn member_that_cannot_be_scheduled_returns_to_its_old_volume_at_the_deadline() {
    let scene = scene();
    scene.kill_when(
        &[&MIGRATE[..], &["--max-downtime", "14s"]].concat(),
        is_swapped,
    );
    scene.patch("nodes/node-4", json!({"spec": {"unschedulable": true}}));
    let output = scene.run(&RESUME).expect_exit(5);
    assert!(
        output.contains("the limit of --max-downtime") && output.contains("all steps were undone"),
        "{output:?}"
    );
    assert_runs_on(&scene, "node-1", &output);
}

/// Row 36.
#[test]
fn resume_repeats_the_final_pass() {
    let scene = scene();
    scene.kill_when(&MIGRATE, has_copied_last_changes);
    for lease in scene.names("leases") {
        scene.cluster(|cluster| cluster.remove(&format!("leases/{lease}")));
    }
    let first = &scene.status("db")["findings"][0];
    assert!(
        first["why"]
            .as_str()
            .unwrap()
            .starts_with("db-0 stays down until `resume`;"),
        "{first}"
    );
    let output = scene.run(&RESUME).expect_exit(0);
    assert_runs_on(&scene, "node-4", &output);
    assert_eq!(scene.cluster(|cluster| cluster.disks.final_passes), 2);
}

/// Row 5.
#[test]
fn member_that_has_run_since_the_final_pass_keeps_its_volume_although_it_is_down_again() {
    let scene = scene();
    scene.kill_when(&MIGRATE, has_copied_last_changes);
    force_start(&scene);
    run_and_drain(&scene, "node-1");
    let output = scene.run(&RESUME).expect_exit(5);
    assert_runs_on(&scene, "node-1", &output);
}

/// Row 20.
#[test]
fn member_stays_down_without_taints_and_after_a_forced_deletion() {
    let scene = scene();
    scene.kill_when(&MIGRATE, has_copied_last_changes);
    remove_taints_and_cordons(&scene);
    scene
        .cluster(|cluster| cluster.delete(POD, &Value::Null, 0))
        .unwrap();
    assert_eq!(scene.object(POD)["status"]["phase"], "Succeeded");
    assert_runs_on(&scene, "node-4", &scene.run(&RESUME).expect_exit(0));
}

/// Row 37.
#[test]
fn undo_needs_an_override_and_retains_a_new_volume_that_the_member_has_used() {
    let scene = scene();
    scene.kill_when(&MIGRATE, is_on_target);
    let new = volume(&scene);
    run_and_drain(&scene, "node-4");
    let refused = scene.run(&UNDO).expect_exit(4);
    assert!(
        refused.contains("db-0 may have written data on node-4"),
        "{refused:?}"
    );
    scene
        .run(&[&UNDO[..], &["--volume", "old"]].concat())
        .expect_exit(0);
    assert_eq!(
        (
            &scene.object(POD)["spec"]["nodeName"],
            &scene.object(&new)["spec"]["persistentVolumeReclaimPolicy"]
        ),
        (&json!("node-1"), &json!("Retain"))
    );
    assert!(
        retained(&scene).contains("on node-4) has data of db-0 that its current volume may lack")
    );
}

/// Row 48.
#[test]
fn member_returns_to_its_old_volume_if_the_target_fails_before_it_has_started() {
    let scene = scene();
    scene.kill_when(&MIGRATE, is_swapped);
    scene.cluster(|cluster| cluster.set_power("node-4", false));
    scene
        .run(&[&RESUME[..], &["--timeout", "3s"]].concat())
        .expect_exit(5);
    scene.cluster(|cluster| cluster.update_conditions("node-4"));
    assert!(scene.run(&UNDO).expect_exit(4).contains("--volume old"));
    let undo = scene.start(&[&UNDO[..], &["--volume", "old"]].concat());
    undo.wait_for_text(
        "if that machine is off, run `kubectl taint node node-4 node.kubernetes.io/out-of-service",
    );
    // As the pod garbage collector does then.
    scene.cluster(|cluster| {
        cluster.change(POD, json!({"status": {"phase": "Failed"}}));
        cluster.delete(POD, &Value::Null, 0).unwrap();
    });
    assert_runs_on(&scene, "node-1", &undo.wait().expect_exit(0));
}

#[test]
fn a_swap_ends_with_the_name_of_a_dead_target_and_is_undone() {
    let scene = scene();
    let set_power = |is_on: bool| {
        scene.cluster(|cluster| {
            cluster.set_power("node-4", is_on);
            cluster.update_conditions("node-4");
        });
    };
    scene.kill_when(&MIGRATE, is_swapped);
    set_power(false);
    let stopped = scene.run(&RESUME).expect_exit(5);
    assert!(stopped.contains("node/node-4 is down"), "{stopped:?}");
    assert_runs_on(&scene, "node-1", &stopped);

    set_power(true);
    assert_runs_on(&scene, "node-4", &scene.run(&MIGRATE).expect_exit(0));
}

/// Row 38.
#[test]
fn deleted_pvc_gets_its_volume_again() {
    for (command, node) in [(RESUME, "node-4"), (UNDO, "node-1")] {
        let scene = scene();
        scene.kill_when(&MIGRATE, has_copied_last_changes);
        for object in ["persistentvolumeclaims/data-db-0", POD] {
            scene.cluster(|cluster| cluster.remove(object));
        }
        assert_runs_on(&scene, node, &scene.run(&command).expect_exit(0));
    }
}

/// Row 49.
#[test]
fn user_decides_about_a_member_that_has_started_empty() {
    let scene = scene();
    let old = volume(&scene);
    scene.kill_when(&MIGRATE, has_copied_last_changes);
    for object in [
        "pods/kubectl-stateful-db-0-source",
        "persistentvolumeclaims/data-db-0",
        POD,
    ] {
        scene.cluster(|cluster| cluster.remove(object));
    }
    force_start(&scene);
    let empty = volume(&scene);
    assert!(
        scene
            .run(&UNDO)
            .expect_exit(4)
            .contains("another user has replaced pvc/data-db-0")
    );
    scene
        .run(&[&UNDO[..], &["--volume", "current"]].concat())
        .expect_exit(0);
    assert_eq!(
        (
            volume(&scene),
            &scene.object(&old)["spec"]["persistentVolumeReclaimPolicy"]
        ),
        (empty, &json!("Retain"))
    );
    assert!(
        retained(&scene).contains("on node-1) has data of db-0 that its current volume may lack")
    );
}

/// Row 23.
#[test]
fn read_error_keeps_the_copy_and_names_both_volumes() {
    let scene = scene();
    let old = volume(&scene).replace("persistentvolumes", "pv");
    scene.cluster(|cluster| cluster.disks.is_failing = true);
    let output = scene.run(&MIGRATE).expect_exit(5);
    let message = format!(
        "{old} on node-1 has a read error (cannot read base/1: I/O error); the data that was \
         copied so far is kept on pv/"
    );
    assert!(output.contains(&message), "{output:?}");
    assert_runs_on(&scene, "node-1", &output);
    assert!(
        retained(&scene).contains(
            "on node-4) has a copy of the data of db-0, whose own volume could not be read"
        )
    );
}

/// Row 50.
#[test]
fn volume_of_a_run_with_the_same_id_in_another_namespace_is_not_used() {
    let scene = scene();
    scene.kill_when(&MIGRATE, has_copied_last_changes);
    let name = scene.cluster(|cluster| {
        cluster.names("persistentvolumes", |one| {
            one["metadata"]["labels"]["kubectl-stateful.io/run"].is_string()
        })
    });
    let mut twin = scene.object(&format!("persistentvolumes/{}", name[0]));
    twin["metadata"]["name"] = json!("twin");
    twin["spec"]["claimRef"] = json!({"namespace": "other", "name": "data-db-0", "uid": "theirs"});
    scene.add("persistentvolumes", twin);
    let before = scene.object("persistentvolumes/twin");
    assert_runs_on(&scene, "node-4", &scene.run(&RESUME).expect_exit(0));
    assert_eq!(scene.object("persistentvolumes/twin"), before);
}

/// Row 51.
#[test]
fn migration_ends_although_the_old_node_was_deleted_after_the_swap() {
    let scene = scene();
    scene.kill_when(&MIGRATE, is_on_target);
    scene.cluster(|cluster| cluster.remove("nodes/node-1"));
    assert_runs_on(&scene, "node-4", &scene.run(&RESUME).expect_exit(0));
    assert_eq!(
        scene.object(&volume(&scene))["spec"]["persistentVolumeReclaimPolicy"],
        "Delete"
    );
}

/// Row 53.
#[test]
fn undo_retains_the_copy_if_the_source_node_is_down() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| {
        cluster
            .disks
            .data
            .values()
            .filter(|data| !data.is_empty())
            .count()
            == 2
    });
    scene.cluster(|cluster| {
        cluster.set_power("node-1", false);
        cluster.update_conditions("node-1");
    });
    scene.run(&UNDO).expect_exit(0);
    assert!(
        scene
            .run(&["status", "db"])
            .contains("a copy of the data of db-0, whose own volume could not be read")
    );
}

/// Row 49.
#[test]
fn new_volume_survives_its_pvc_until_the_member_is_ready() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| {
        cluster.all("configmaps").iter().any(|journal| {
            journal["data"]["entries"]
                .to_string()
                .contains(r#"began\":{\"step\":10}"#)
        })
    });
    let new = volume(&scene);
    for object in ["persistentvolumeclaims/data-db-0", POD] {
        scene.cluster(|cluster| cluster.remove(object));
    }
    assert!(
        scene
            .run(&RESUME)
            .expect_exit(5)
            .contains("another user has replaced pvc/data-db-0")
    );
    scene
        .run(&[&RESUME[..], &["--volume", "new"]].concat())
        .expect_exit(0);
    assert_eq!(volume(&scene), new);
}

/// Row 54.
#[test]
fn run_is_not_abandoned_while_its_pvc_is_terminating() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| {
        cluster
            .find("persistentvolumeclaims/data-db-0")
            .is_some_and(crate::cluster::is_terminating)
    });
    let refused = scene
        .run(&[&UNDO[..], &["--abandon"]].concat())
        .expect_exit(4);
    assert!(
        refused.contains("pvc/data-db-0 is half replaced"),
        "{refused:?}"
    );
    assert_runs_on(&scene, "node-4", &scene.run(&RESUME).expect_exit(0));
}

#[test]
fn old_volume_is_not_called_superseded_once_the_new_one_is_deleted() {
    let scene = scene();
    scene.run(&MIGRATE).expect_exit(0);
    for object in ["persistentvolumeclaims/data-db-0", POD] {
        scene.cluster(|cluster| cluster.remove(object));
    }
    let refused = scene.run(&["cleanup", "db", "--dry-run"]).expect_exit(4);
    let reason = "on node-1) has data of db-0 that its current volume may lack";
    assert!(refused.contains(reason), "{refused:?}");
}

#[test]
fn copy_pod_of_an_abandoned_run_is_named_and_does_not_block_the_undo() {
    let scene = scene();
    let metadata = json!({
        "name": "kubectl-stateful-db-0-source",
        "labels": {"kubectl-stateful.io/run": "earlier"},
    });
    scene.cluster(|cluster| {
        cluster.make(
            "pods",
            json!({"metadata": metadata, "spec": {"nodeName": "node-1"}}),
        )
    });
    assert_found_in_time(
        &scene,
        "delete it with `kubectl delete pod/kubectl-stateful-db-0-source -n shop`",
    );
}

/// Row 55.
#[test]
fn resume_copies_the_changes_of_a_running_member_before_it_is_evicted() {
    let scene = scene();
    scene.kill_when(&MIGRATE, |cluster| {
        cluster.find("nodes/node-1").unwrap()["spec"]["unschedulable"] == true
    });
    let output = scene.run(&RESUME).expect_exit(0);
    assert!(output.contains("predict the downtime: done"), "{output:?}");
    assert_runs_on(&scene, "node-4", &output);
}

/// Row 56.
#[test]
fn downtime_beyond_the_limit_is_reported_after_the_point_of_no_return() {
    let scene = scene();
    scene.kill_when(
        &[&MIGRATE[..], &["--max-downtime", "11s"]].concat(),
        is_on_target,
    );
    scene.patch(
        POD,
        json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}}),
    );
    let running = scene.start(&RESUME);
    running.wait_for_text(
        "down for more than 11 s (--max-downtime), but an undo could lose writes now",
    );
    running.interrupt().expect_exit(130);
}

/// Row 58.
#[test]
fn pvc_that_has_lost_its_new_volume_is_bound_again() {
    let scene = scene();
    scene.kill_when(&MIGRATE, is_swapped);
    scene.patch(
        "persistentvolumeclaims/data-db-0",
        json!({"status": {"phase": "Lost"}}),
    );
    scene.patch(
        &volume(&scene),
        json!({"spec": {"claimRef": {"uid": null}}}),
    );
    let output = scene.run(&RESUME).expect_exit(0);
    assert_runs_on(&scene, "node-4", &output);
}

/// Row 59.
#[test]
fn resume_migrates_if_the_member_has_started_on_the_target_since_an_interrupted_undo() {
    let scene = scene();
    scene.kill_when(&MIGRATE, is_swapped);
    scene.patch("nodes/node-4", json!({"spec": {"unschedulable": true}}));
    scene.kill_when(&UNDO, |cluster| cluster.all("configmaps").len() == 2);
    force_start(&scene);
    scene.cluster(Cluster::write);
    let output = scene.run(&RESUME).expect_exit(0);
    assert_runs_on(&scene, "node-4", &output);
}

#[test]
fn a_downtime_that_would_exceed_its_limit_is_accepted_without_another_copy() {
    let scene = scene();
    let pod = scene.object(POD)["metadata"]["uid"].clone();
    let stopped = scene
        .run(&[&MIGRATE[..], &["--max-downtime", "3s"]].concat())
        .expect_exit(5);
    assert_eq!(scene.object(POD)["metadata"]["uid"], pod, "{stopped:?}");
    assert!(stopped.contains("would be down for about"), "{stopped:?}");

    let printed = stopped
        .stderr
        .split('`')
        .find(|part| part.contains("resume db --max-"));
    let words = printed.unwrap().split_whitespace().skip(2);
    let words = words.take_while(|word| *word != "-n");
    let accept: Vec<&str> = words.chain(["--yes"]).collect();
    let resumed = scene.run(&accept).expect_exit(0);
    assert!(
        resumed.contains("db-0 will be down for about"),
        "{resumed:?}"
    );
    assert!(!resumed.contains("while db-0 runs: done"), "{resumed:?}");
    assert_runs_on(&scene, "node-4", &resumed);
}

fn with_exclusive_volume() -> Scene {
    let scene = scene();
    let modes = json!({"spec": {"accessModes": ["ReadWriteOncePod"]}});
    scene.patch("persistentvolumeclaims/data-db-0", modes);
    scene
}

const READER: &str = "pods/kubectl-stateful-db-0-source";

#[test]
fn a_volume_that_only_one_pod_may_mount_is_read_only_while_the_member_is_down() {
    let scene = with_exclusive_volume();
    scene.interfere_when(
        |cluster| cluster.find(READER).is_some() && cluster.mounted_volumes().is_some(),
        |_| panic!("the reader exists beside the member"),
    );
    let output = scene.run(&MIGRATE).expect_exit(0);
    assert!(output.contains("is ReadWriteOncePod"), "{output:?}");
    assert_runs_on(&scene, "node-4", &output);
}

#[test]
fn the_undo_of_an_offline_copy_frees_the_volume_before_the_member_starts() {
    let scene = with_exclusive_volume();
    scene.kill_when(&MIGRATE, |cluster| cluster.disks.final_passes > 0);
    scene.interfere_when(
        |cluster| cluster.find(READER).is_some() && !is_held(cluster),
        |_| panic!("the member is released beside the reader"),
    );
    let output = scene.run(&UNDO).expect_exit(0);
    assert_runs_on(&scene, "node-1", &output);
}
