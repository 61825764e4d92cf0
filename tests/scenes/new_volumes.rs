//! Volumes of another class or size, rebuilds, and freeing a node.

use serde_json::{Value, json};

use crate::cluster::Kubernetes;
use crate::disks::scheduled_scene;
use crate::exec::prints;
use crate::fault::{Fault, When};
use crate::postgres::postgres;
use crate::recorded;
use crate::scene::Scene;
use crate::sweep::for_each_change;

const SHRINK: [&str; 9] = [
    "migrate",
    "db-0",
    "--storage-class",
    "fast",
    "--size",
    "2Gi",
    "--yes",
    "--allow",
    "unknown-role",
];

/// The StatefulSet controller is the first to create the PVC, from its old template.
fn with_fast_class() -> Scene {
    let scene = scheduled_scene(&["data"]);
    scene.add(
        "storageclasses",
        json!({"metadata": {"name": "fast"}, "reclaimPolicy": "Retain"}),
    );
    scene.cluster(|cluster| {
        cluster.kubernetes = Kubernetes::V1_29;
        cluster.pvc_races = 1;
    });
    scene
}

/// The class and the size of the member's PVC, if it runs on its node with all its writes and
/// nothing temporary is left.
fn result(scene: &Scene) -> Option<String> {
    let is_complete = scene.cluster(|cluster| {
        Some(
            cluster
                .disks
                .data
                .get(&cluster.mounted_volumes()?[0])?
                .len()
                == cluster.disks.writes.len(),
        )
    })?;
    let node = scene.object("nodes/node-1")["spec"].to_string();
    let is_clean = scene.names("pods").len() == 3
        && scene.object("pods/db-0")["metadata"]["finalizers"].is_null()
        && !node.contains("kubectl-stateful")
        && !node.contains("true");
    let spec = &scene.object("persistentvolumeclaims/data-db-0")["spec"];
    let (class, size) = (
        spec["storageClassName"].as_str()?,
        spec["resources"]["requests"]["storage"].as_str()?,
    );
    (is_complete && is_clean && scene.object("pods/db-0")["spec"]["nodeName"] == "node-1")
        .then(|| format!("{class} {size}"))
}

#[test]
fn a_copy_to_another_class_that_is_killed_at_any_change_keeps_every_write() {
    let baseline = with_fast_class();
    baseline.run(&SHRINK).expect_exit(0);
    assert_eq!(result(&baseline).unwrap(), "fast 2Gi");
    assert!(baseline.cluster(
        |cluster| cluster.volume_of("data-db-0").unwrap()["spec"]["persistentVolumeReclaimPolicy"]
            == "Retain"
    ));
    for_each_change(&baseline, |change| {
        let scene = with_fast_class();
        let (first, _) = scene.try_with_fault(&SHRINK, change, Fault::Killed(When::BeforeResponse));
        let undone = (change % 2 == 0).then(|| scene.run(&["undo", "db", "--yes"]));
        let resumed = scene.run(&["resume", "db", "--yes"]);
        let is_old = undone
            .as_ref()
            .is_some_and(|undone| matches!(undone.code, Some(0 | 2)));
        let expected = if is_old {
            "local-path 10Gi"
        } else {
            "fast 2Gi"
        };
        assert_eq!(
            result(&scene).as_deref(),
            Some(expected),
            "{change}: {first:?} {undone:?} {resumed:?}"
        );
    });
}

#[test]
fn a_smaller_volume_needs_room_for_data_that_was_measured() {
    let scene = with_fast_class();
    scene.cluster(|cluster| cluster.used_bytes = 1600 << 20);
    assert!(
        scene
            .run(&SHRINK)
            .expect_exit(4)
            .contains("at least --size 3Gi")
    );
    scene.forbid("get nodes/proxy");
    // Only the copy can measure it then.
    let member = |scene: &Scene| scene.object("pods/db-0")["metadata"]["uid"].clone();
    let unmeasured = with_fast_class();
    unmeasured.cluster(|cluster| cluster.used_bytes = 1600 << 20);
    unmeasured.forbid("get nodes/proxy");
    let before = member(&unmeasured);
    let stopped = unmeasured.run(&SHRINK).expect_exit(5);
    assert!(stopped.contains("at least --size 3Gi"), "{stopped:?}");
    assert_eq!(member(&unmeasured), before);

    scene.exec(|_, _| prints("3145728\t/data\n"));
    assert!(
        scene
            .run(&SHRINK)
            .expect_exit(4)
            .contains("has 3Gi of data")
            && scene.changes().is_empty()
    );
}

#[test]
fn a_node_is_reported_as_free_only_without_members() {
    let scene = with_fast_class();
    let free = "kubectl-stateful drain node-1 --for-good --yes";
    assert!(
        scene
            .shell(free)
            .expect_exit(4)
            .contains("node-1 is not drained: it keeps db-0 in shop")
    );
    let output = scene
        .shell(&format!("{free} --allow unknown-role"))
        .expect_exit(0);
    assert!(
        output.contains("node-1 is free") && output.contains("kubectl uncordon node-1"),
        "{output:?}"
    );
    scene.forbid("list pods");
    scene.shell(free).expect_exit(7);
}

#[test]
fn an_unscheduled_member_leaves_a_node_that_is_drained_for_good() {
    let scene = postgres();
    scene.patch("nodes/node-3", json!({"spec": {"unschedulable": true}}));
    scene.patch(
        "pods/db-2",
        json!({"spec": {"nodeName": null}, "status": {"phase": "Pending"}}),
    );
    let output = scene
        .run(&["drain", "node-3", "--for-good", "--dry-run"])
        .expect_exit(0);
    assert!(
        output.contains("migrate db-2 node-3 -> node-2"),
        "{output:?}"
    );
}

#[test]
fn a_rebuild_needs_a_complete_copy_on_another_member() {
    let refusal = |member: &str, change: fn(&str, &mut Value)| {
        let scene = postgres();
        scene.exec(move |_, call| {
            let mut server =
                serde_json::from_str(&recorded(&format!("postgres/17/promote-{}.json", call.pod)))
                    .unwrap();
            change(&call.pod, &mut server);
            prints(server.to_string())
        });
        scene
            .run(&[
                "rebuild",
                member,
                "--yes",
                "--allow",
                "downtime,split-brain",
            ])
            .expect_exit(4)
    };
    assert!(refusal("db-0", |_, _| ()).contains("db-0 is the primary"));
    assert!(
        refusal("db-1", |pod, server| if pod == "db-0" {
            *server = Value::Null;
        })
        .contains("no other member is known")
    );
    assert!(
        refusal("db-1", |pod, server| if pod == "db-1" {
            server["system_identifier"] = json!("1");
        })
        .contains("--allow data-loss")
    );
    let is_ahead = |pod: &str, server: &mut Value| {
        server["standbys"]
            .as_array_mut()
            .unwrap()
            .retain(|row| row["application_name"] != "db-1");
        if pod == "db-1" {
            (server["wal_receiver"], server["replay_lsn"]) = (Value::Null, json!("1/0"));
        }
    };
    assert!(refusal("db-1", is_ahead).contains("must have a complete copy"));
}

#[test]
fn a_broken_member_is_not_rebuilt_if_it_could_not_be_evicted_or_recreated() {
    let scene = postgres();
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"podManagementPolicy": "OrderedReady"}}),
    );
    for pod in ["pods/db-1", "pods/db-2"] {
        scene.patch(
            pod,
            json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}}),
        );
    }
    scene.patch(
        "poddisruptionbudgets/db",
        json!({"status": {"currentHealthy": 1, "desiredHealthy": 2}}),
    );
    let refused = scene.run(&["rebuild", "db-2", "--dry-run"]).expect_exit(4);
    assert!(
        refused.contains("from the lowest ordinal") && refused.contains("AlwaysAllow"),
        "{refused:?}"
    );
}
