//! One situation gets one answer, whichever command asks.

use serde_json::json;

use crate::exec::prints;
use crate::postgres::{answer_probes, on_three_nodes, postgres};
use crate::primary_volumes::dry_run;
use crate::promotions::postgres_answer;
use crate::restart::add_first_revision;
use crate::routes::without_write_service;
use crate::scene::Scene;

const POSTGRES: &str = include_str!("../cluster/workloads/postgres.yaml");

/// Each of them stops db-2, a replica.
const STOPS: [&str; 5] = [
    "restart db-2",
    "drain node-3",
    "migrate db-2",
    "rebuild db-2",
    "scale-down db --by 1",
];

/// Each of them begins with a switchover from db-0.
const SWITCHOVERS: [&str; 4] = ["promote db", "restart db-0", "drain node-1", "migrate db-0"];

fn with_free_node() -> Scene {
    let scene = postgres();
    scene.cluster(|cluster| cluster.make_node("node-4"));
    add_first_revision(&scene, "db");
    scene
}

fn protect_replicas(scene: &Scene) {
    for pod in ["pods/db-1", "pods/db-2"] {
        scene.patch(pod, json!({"metadata": {"labels": {"role": "replica"}}}));
    }
    let selector = json!({"matchLabels": {"role": "replica"}});
    let spec = json!({"minAvailable": 2, "maxUnavailable": null, "selector": selector});
    scene.patch("poddisruptionbudgets/db", json!({"spec": spec}));
}

fn give_to_operator(scene: &Scene) {
    let owner = json!({
        "apiVersion": "example.com/v1", "kind": "Database", "name": "db", "uid": "owner",
        "controller": true,
    });
    let metadata = json!({"metadata": {"ownerReferences": [owner]}});
    scene.patch("statefulsets/db", metadata);
}

fn taint_other_nodes(scene: &Scene) {
    let taints = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
    for node in ["nodes/node-1", "nodes/node-2", "nodes/node-4"] {
        scene.patch(node, json!({"spec": {"taints": taints}}));
    }
}

#[test]
fn every_command_that_stops_a_member_gives_the_same_reason() {
    // For each of STOPS, `x` is a refusal with that reason, and `.` a plan.
    let table: [(fn(&Scene), _, _); 4] = [
        (|_| (), "", "....."),
        (protect_replicas, "pdb/db", "xxxxx"),
        (give_to_operator, "managed by", "x.xxx"),
        (taint_other_nodes, "taint dedicated", "..x.."),
    ];
    for (change, reason, cells) in table {
        let scene = with_free_node();
        change(&scene);
        for (line, cell) in STOPS.into_iter().zip(cells.chars()) {
            let (code, text) = if cell == 'x' { (4, reason) } else { (0, "") };
            dry_run(&scene, line, code, text);
        }
    }
}

fn fill_attachments(scene: &Scene, nodes: &[&str]) {
    for node in nodes {
        let object = format!("csinodes/{node}");
        let mut drivers = scene.object(&object)["spec"]["drivers"].clone();
        drivers[0]["allocatable"] = json!({"count": 0});
        scene.patch(&object, json!({"spec": {"drivers": drivers}}));
    }
}

#[test]
fn no_member_is_sent_to_a_node_that_cannot_attach_its_volume() {
    let scene = on_three_nodes(&POSTGRES.replace("local-path", "network"));
    answer_probes(&scene);
    dry_run(&scene, "migrate db-2", 0, "db-2");
    dry_run(&scene, "drain node-3", 0, "replica move");

    fill_attachments(&scene, &["node-1", "node-2", "node-3"]);
    dry_run(&scene, "migrate db-2", 4, "volume limit");
    dry_run(&scene, "drain node-3", 0, "replica stop");

    dry_run(
        &without_write_service(scene),
        "drain node-1",
        4,
        "volume limit",
    );
}

#[test]
fn no_drain_exchanges_volumes_with_which_the_primary_could_stay() {
    let scene = on_three_nodes(&POSTGRES.replace("local-path", "network"));
    answer_probes(&scene);
    fill_attachments(&scene, &["node-2", "node-3"]);
    let scene = without_write_service(scene);
    dry_run(&scene, "drain node-1", 4, "could start on node-1 again");
}

#[test]
fn no_command_expects_a_role_to_outlast_a_pod_without_a_pvc() {
    let (manifest, _) = POSTGRES.split_once("  volumeClaimTemplates:").unwrap();
    let volumes = "volumes:\n      - {name: data, emptyDir: {}}\n";
    let scene = on_three_nodes(&manifest.replace("volumes:\n", volumes));
    answer_probes(&scene);
    for line in ["promote db", "restart db"] {
        dry_run(&scene, line, 4, "PVC");
    }
}

#[test]
fn an_inner_switchover_has_the_overrides_of_its_command() {
    let scene = with_free_node();
    scene.exec(|_, call| {
        if call.argv[0] == "du" {
            prints("40960\t/data")
        } else if call.argv[2].contains("relpersistence") {
            prints("shop.public.carts\nend")
        } else {
            postgres_answer(call, &[])
        }
    });
    for line in SWITCHOVERS {
        dry_run(&scene, line, 4, "--allow data-loss");
        dry_run(&scene, &format!("{line} --allow data-loss"), 0, "LOST");
    }
}

#[test]
fn every_changing_command_has_the_flags_that_refusals_suggest() {
    let scene = with_free_node();
    for line in STOPS.into_iter().chain(SWITCHOVERS) {
        let flags = "--allow downtime --max-lag 64Mi --timeout 5m";
        dry_run(&scene, &format!("{line} {flags}"), 0, "db-");
    }
}

#[test]
fn every_command_takes_every_form_of_a_name() {
    let scene = with_free_node();
    for command in ["restart", "migrate", "rebuild"] {
        for name in ["db-2", "db/2", "po/db-2", "pods/db-2", "sts/db/2"] {
            dry_run(&scene, &format!("{command} {name}"), 0, "db-2");
        }
    }
    for name in ["db", "db/2", "po/db-2", "statefulsets.apps/db"] {
        scene.run(&["status", name]).expect_exit(0);
        dry_run(&scene, &format!("scale-down {name} --by 1"), 0, "db-2");
    }
}

#[test]
fn an_explicit_kind_decides_between_a_pod_and_a_statefulset() {
    let scene = with_free_node();
    scene.add_stateful_set("db-2", "busybox", 1);
    dry_run(&scene, "restart db-2", 2, "both a pod and a StatefulSet");
    for command in ["restart", "migrate", "rebuild"] {
        dry_run(&scene, &format!("{command} pod/db-2"), 0, "statefulset/db ");
        let set = scene.run(&[command, "sts/db-2", "--dry-run"]);
        assert!(set.contains("statefulset/db-2"), "{set:?}");
    }
}
