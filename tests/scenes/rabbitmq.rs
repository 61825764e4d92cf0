//! RabbitMQ: nodes with the only replica of a queue.

use std::sync::{Arc, Mutex};

use serde_json::json;

use crate::exec::{Call, fails, prints, sections, unreachable};
use crate::recorded;
use crate::report::row;
use crate::scene::Scene;

pub(crate) fn node(pod: &str) -> String {
    format!("rabbit@{pod}.mq")
}

/// The output of `rabbitmqctl cluster_status`, and the name of the node.
pub(crate) fn status(own: &str, nodes: &[String], in_maintenance: &[String]) -> String {
    let maintenance = |node: &String| {
        let word = if in_maintenance.contains(node) {
            "marked for maintenance"
        } else {
            "not under maintenance"
        };
        (node.clone(), json!(word))
    };
    let status = json!({
        "alarms": [],
        "disk_nodes": nodes,
        "ram_nodes": [],
        "running_nodes": nodes,
        "partitions": {},
        "maintenance_status": nodes.iter().map(maintenance).collect::<serde_json::Map<_,
        _>>(),
        "versions": {own: {"rabbitmq_version": "4.1.3"}},
    });
    sections([("status", status.to_string().as_str()), ("node", own)])
}

/// The queue list with one classic queue.
fn one_queue(name: &str, home: &str) -> String {
    let queue = json!({
        "name": ["resource", "/", "queue", name],
        "type": "classic",
        "durable": true,
        "home": home,
        "members": [home],
        "online": "",
        "pid": "x",
    });
    sections([("queues", json!({"value": [queue]}).to_string().as_str())])
}

/// A cluster of four nodes, and a client that declares a queue on mq-3 during its drain.
#[derive(Default)]
struct Busy {
    is_declared: bool,
    in_maintenance: Vec<String>,
    removed: Vec<String>,
    /// Whether the node was reset while it had the queue.
    has_deleted: bool,
}

impl Busy {
    fn answer(&mut self, call: &Call) -> Option<crate::exec::Answer> {
        let own = node(&call.pod);
        let nodes: Vec<String> = (0..4)
            .map(|at| node(&format!("mq-{at}")))
            .filter(|node| !self.removed.contains(node))
            .collect();
        match call.args()[..] {
            ["rabbitmq" | "rabbitmq-queues"] if self.removed.contains(&own) => {
                fails("Error: this node is stopped")
            }
            ["rabbitmq"] => prints(status(&own, &nodes, &self.in_maintenance)),
            ["rabbitmq-queues"] if self.is_declared => prints(one_queue("late", &node("mq-3"))),
            ["rabbitmq-queues"] => prints(sections([("queues", r#"{"value": []}"#)])),
            ["shrink", ..] => {
                self.is_declared = true;
                prints("")
            }
            ["drain", node, ..] => {
                self.in_maintenance.push(node.to_owned());
                prints("")
            }
            ["leave", node, ..] => {
                self.has_deleted |= self.is_declared;
                self.removed.push(node.to_owned());
                prints("")
            }
            _ => None,
        }
    }
}

#[test]
fn queue_declared_during_the_drain_is_kept() {
    let scene = Scene::new("mq", "rabbitmq:4.1.3", 4);
    let cluster = Arc::<Mutex<Busy>>::default();
    let shared = Arc::clone(&cluster);
    scene.exec(move |_, call| shared.lock().unwrap().answer(call));
    let output = scene.run(&[
        "scale-down",
        "mq",
        "--replicas",
        "3",
        "--yes",
        "--timeout",
        "5s",
    ]);
    let cluster = cluster.lock().unwrap();
    assert!(cluster.is_declared, "mq-3 is drained: {output:?}");
    assert!(
        !cluster.has_deleted,
        "a queue that was declared during the drain is deleted: {output:?}"
    );
}

#[test]
fn standalone_node_is_not_removed_with_its_queues() {
    let scene = Scene::new("mq", "rabbitmq:4.1.3", 3);
    scene.exec(|_, call| {
        let own = node(&call.pod);
        match call.args()[..] {
            ["rabbitmq"] => prints(status(&own, std::slice::from_ref(&own), &[])),
            ["rabbitmq-queues"] => prints(one_queue("orders", &own)),
            _ => None,
        }
    });
    let output = scene.run(&[
        "scale-down",
        "mq",
        "--replicas",
        "2",
        "--delete-pvcs",
        "--dry-run",
    ]);
    assert_eq!(
        output.code,
        Some(4),
        "a standalone node is removed with its queues: {output:?}"
    );
    let status = scene.run(&["status", "mq", "-o", "json"]);
    assert!(
        status.contains("separate-cluster") && status.contains("`rabbitmqctl join_cluster`"),
        "{status:?}"
    );
}

#[test]
fn only_node_of_a_classic_queue_is_not_safe_to_stop() {
    let scene = Scene::new("mq", "rabbitmq:3.10.8", 3);
    let named = |path: &str| {
        let names = |text: String, at: usize| {
            text.replace(
                &format!("rmq{}@localhost", at + 1),
                &node(&format!("mq-{at}")),
            )
        };
        (0..3).fold(recorded(path), names)
    };
    let (status, queues) = (
        named("rabbitmq/3.10.8/cluster_status-healthy.txt"),
        named("rabbitmq/3.10.8/queues-healthy.txt"),
    );
    assert!(
        queues.contains("far"),
        "a classic queue that exists only on mq-2"
    );
    scene.exec(move |_, call| match call.args()[..] {
        ["rabbitmq"] => prints(sections([
            ("status", status.as_str()),
            ("node", &node(&call.pod)),
        ])),
        ["rabbitmq-queues"] => prints(sections([("queues", queues.as_str())])),
        _ => None,
    });
    let report = scene.status("mq");
    let safe = &row(&report, "mq-2")["safe"];
    assert_eq!(
        safe["answer"], "no",
        "the only node of a classic queue is safe to stop: {safe:?}"
    );
}

#[test]
fn unresponsive_node_among_standalone_nodes_does_not_count_as_removed() {
    let scene = Scene::new("mq", "rabbitmq:4.1.3", 3);
    scene.exec(|_, call| {
        let own = node(&call.pod);
        match call.args()[..] {
            _ if call.ordinal() == 2 => fails("timeout"),
            ["rabbitmq"] => prints(status(&own, std::slice::from_ref(&own), &[])),
            ["rabbitmq-queues"] => prints(one_queue("orders", &own)),
            _ => None,
        }
    });
    let output = scene
        .run(&[
            "scale-down",
            "mq",
            "--replicas",
            "2",
            "--delete-pvcs",
            "--dry-run",
        ])
        .expect_exit(4);
    assert!(
        output.contains("the other nodes are not in one cluster"),
        "{output:?}"
    );
}

#[test]
fn silent_node_with_the_oldest_volume_is_not_removed_from_a_new_cluster() {
    let scene = Scene::new("mq", "rabbitmq:4.1.3", 3);
    scene.exec(|_, call| match (call.ordinal(), &call.args()[..]) {
        (2, _) => fails("inconsistent_cluster"),
        (_, ["rabbitmq"]) => prints(status(&node(&call.pod), &[node("mq-0"), node("mq-1")], &[])),
        _ => prints(one_queue("orders", &node("mq-0"))),
    });
    let down = [
        "scale-down",
        "mq",
        "--by",
        "1",
        "--delete-pvcs",
        "--dry-run",
    ];
    scene.run(&down).expect_exit(0);
    scene.patch(
        "persistentvolumeclaims/data-mq-2",
        serde_json::json!({"metadata": {"creationTimestamp": "2020-01-01T00:00:00Z"}}),
    );
    assert!(
        scene
            .run(&down)
            .expect_exit(4)
            .contains("pvc/data-mq-2 is older than the PVCs of all members")
    );
    scene
        .run(&[&down[..], &["--allow", "data-loss"]].concat())
        .expect_exit(0);
}

#[test]
fn a_new_node_with_a_cluster_of_its_own_has_not_joined() {
    let scene = Scene::new("mq", "rabbitmq:4.1.3", 2);
    scene.exec(|_, call| match (call.ordinal(), &call.args()[..]) {
        (2, ["rabbitmq"]) => prints(status(&node("mq-2"), &[node("mq-2")], &[])),
        (_, ["rabbitmq"]) => prints(status(&node(&call.pod), &[node("mq-0"), node("mq-1")], &[])),
        _ => prints(one_queue("orders", &node("mq-0"))),
    });
    let up = ["scale-up", "mq", "--by", "1", "--yes", "--timeout", "3s"];
    assert!(
        scene
            .run(&up)
            .expect_exit(4)
            .contains("may start a cluster of its own")
    );
    let stopped = scene
        .run(&[&up[..], &["--allow", "split-brain"]].concat())
        .expect_exit(5);
    assert!(stopped.contains("is a cluster of its own"), "{stopped:?}");
}

/// Answers as a cluster of four nodes without mq-3.
fn without_last_node(call: &Call) -> Option<crate::exec::Answer> {
    Busy {
        removed: vec![node("mq-3")],
        ..Busy::default()
    }
    .answer(call)
}

#[test]
fn ready_node_that_cannot_be_queried_does_not_count_as_removed() {
    let scene = Scene::new("mq", "rabbitmq:4.1.3", 4);
    scene.exec(|_, call| {
        if call.ordinal() == 3 {
            Some(unreachable("i/o timeout"))
        } else {
            without_last_node(call)
        }
    });
    let output = scene
        .run(&["scale-down", "mq", "--by", "1", "--dry-run"])
        .expect_exit(4);
    assert!(output.contains("--allow unknown-role"), "{output:?}");
}

#[test]
fn node_that_has_joined_since_the_plan_was_made_is_not_stopped() {
    let scene = Scene::new("mq", "rabbitmq:4.1.3", 4);
    scene.exec(|_, call| without_last_node(call));
    let is_journaled =
        |cluster: &crate::cluster::Cluster| !cluster.names("configmaps", |_| true).is_empty();
    scene.kill_when(&["scale-down", "mq", "--by", "1", "--yes"], is_journaled);
    scene.exec(|_, call| Busy::default().answer(call));
    let output = scene.run(&["resume", "mq", "--yes"]);
    assert!(output.contains("mq-3 has joined its cluster"), "{output:?}");
    assert_eq!(scene.object("statefulsets/mq")["spec"]["replicas"], 4);
}
