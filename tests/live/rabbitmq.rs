//! RabbitMQ: nodes are migrated, drained, removed and added again, in maintenance mode,
//! unresponsive and down.

use serde_json::Value;

use crate::failover::{freeze, thaw};
use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{
    BackgroundLoops, Namespace, Node, READY, Running, codes, eventually, proves, row, rows, short,
    workload,
};

const DOWN: [&str; 4] = ["scale-down", "mq", "--replicas", "2"];

fn is_healthy(report: &Value) -> bool {
    report["head"]["ready"] == 3
        && report["head"]["cluster"] == "3 of 3 nodes running"
        && rows(report)
            .iter()
            .all(|row| row["role"]["value"] == "peer" && row["safe"]["answer"] == "yes")
}

fn in_pod(namespace: &Namespace, pod: &str, words: &[&str]) -> String {
    namespace.exec(pod, words).ok()
}

/// Starts three nodes, with a quorum queue and a stream that have a replica on each of them.
fn start() -> Namespace {
    let namespace = Namespace::new("mq");
    namespace.start(&workload("rabbitmq"), "mq", 3);
    // Right after the start, a probe may time out.
    let settled = |report: &Value| is_healthy(report) && codes(report).is_empty();
    namespace.until("mq", "three nodes in one cluster", settled);
    for (name, kind) in [("orders", "quorum"), ("log", "stream")] {
        in_pod(&namespace, "mq-0", &["queue", "declare", name, kind]);
        put(&namespace, "mq-0", name, 0..100);
    }
    namespace
}

/// Publishes messages and waits for their confirmation.
fn put(namespace: &Namespace, pod: &str, queue: &str, numbers: std::ops::Range<u32>) {
    let numbers: Vec<String> = numbers.map(|number| number.to_string()).collect();
    let words: Vec<&str> = ["queue", "put", queue]
        .into_iter()
        .chain(numbers.iter().map(String::as_str))
        .collect();
    in_pod(namespace, pod, &words);
}

/// Proves that a node has every confirmed message once. Messages that were requeued can be in any
/// order.
#[track_caller]
fn has(namespace: &Namespace, pod: &str, numbers: std::ops::Range<u32>) {
    let there = in_pod(namespace, pod, &["queue", "read", "orders"]);
    let mut there: Vec<u32> = there
        .lines()
        .map(|line| line.parse().expect("a number"))
        .collect();
    there.sort_unstable();
    assert_eq!(there, numbers.collect::<Vec<_>>());
}

/// Names the nodes with an online replica of a queue.
fn online(namespace: &Namespace, queue: &str) -> String {
    let list = [
        "rabbitmqctl",
        "-q",
        "list_queues",
        "name",
        "online",
        "--no-table-headers",
    ];
    let list = in_pod(namespace, "mq-0", &list);
    let mut nodes: Vec<&str> = ["mq-0", "mq-1", "mq-2"].into();
    let line = list
        .lines()
        .find(|line| line.starts_with(queue))
        .unwrap_or_else(|| panic!("no {queue} in {list}"));
    nodes.retain(|node| line.contains(node));
    nodes.join(" ")
}

/// Migrates a node while clients publish.
fn a_node_is_migrated_with_its_queues(namespace: &Namespace) {
    in_pod(namespace, "mq-0", &["queue", "declare", "moved", "quorum"]);
    let clients = BackgroundLoops {
        namespace,
        pod: "mq-0",
        container: "rabbitmq",
    };
    clients.begin("n=$((${n-0} + 1)); queue put moved $n && echo $n >>/tmp/acknowledged; sleep 3");
    let done = migrate_member(namespace, "mq-2", &TOGETHER);
    assert!(restart(namespace, "mq", &["mq-2"]).contains("maintenance mode"));
    clients.until_written(3);
    clients.end();
    namespace.until("mq", "three nodes again", is_healthy);
    let there = in_pod(namespace, "mq-2", &["queue", "read", "moved"]);
    let acknowledged = clients.acknowledged();
    let lost: Vec<_> = acknowledged
        .iter()
        .filter(|one| there.lines().all(|line| line != one.to_string()))
        .collect();
    assert!(lost.is_empty(), "{lost:?} of {acknowledged:?}");
    in_pod(namespace, "mq-0", &["rabbitmqctl", "delete_queue", "moved"]);
    proves(format!(
        "mq-2 was migrated: all {} confirmed messages exist; {done}",
        acknowledged.len()
    ));
}

#[test]
pub(crate) fn rabbitmq_nodes_are_migrated_drained_and_added_again() {
    let namespace = start();
    a_node_is_migrated_with_its_queues(&namespace);
    a_node_is_removed_and_added_again(&namespace);
    a_node_is_in_maintenance_mode(&namespace);
    a_node_does_not_respond(&namespace);
    nodes_are_down(&namespace);
}

/// Starts two nodes without peer discovery, and makes one join the other.
fn joined_by_hand() -> Namespace {
    let namespace = Namespace::new("mq-by-hand");
    let manifest = workload("rabbitmq")
        .replace("cluster_formation.", "# cluster_formation.")
        .replace("replicas: 3", "replicas: 2")
        .replace(
            "env:\n",
            "env:\n        - {name: RABBITMQ_ENABLED_PLUGINS, value: rabbitmq_mqtt}\n",
        );
    namespace.start(&manifest, "mq", 2);
    eventually("the names of both nodes", || {
        let ping = ["rabbitmq-diagnostics", "-n", "rabbit@mq-0.mq", "ping"];
        let result = namespace.exec("mq-1", &ping);
        (result.code == 0).then_some(()).ok_or(result.stderr)
    });
    let join = "rabbitmqctl stop_app && rabbitmqctl join_cluster rabbit@mq-0.mq && \
                rabbitmqctl start_app";
    in_pod(&namespace, "mq-1", &["sh", "-c", join]);
    namespace
}

#[test]
fn a_rebuild_deletes_no_messages_without_saying_so() {
    let namespace = joined_by_hand();
    in_pod(&namespace, "mq-1", &["queue", "declare", "lone", "classic"]);
    let node = Node::new(&namespace.field("pod/mq-1", "{.spec.nodeName}"));
    let _dead = node.kill();
    node.until_down();
    let rebuild = "rebuild mq-1 --allow node-off";
    eventually("a refusal that names the queue", || {
        let refused = namespace.try_job(rebuild);
        assert_eq!(refused.code, 4, "{refused:?}");
        let is_named = refused.stderr.contains("only rabbit@mq-1.mq has lone");
        is_named.then_some(()).ok_or(refused.stderr)
    });

    // A client reaches the new node while that is a cluster of its own.
    let allowed = format!("{rebuild} --allow data-loss --yes");
    let mut change = Running::begin(&namespace, &allowed.split(' ').collect::<Vec<_>>());
    change.wait_for_output("and start mq-1: done");
    change.signal("-STOP");
    namespace.wait_for_ready_pods("mq", 2);
    in_pod(
        &namespace,
        "mq-1",
        &["queue", "declare", "orders", "quorum"],
    );
    put(&namespace, "mq-1", "orders", 0..3);
    change.signal("-CONT");
    let stopped = change.end();
    assert!(
        stopped.stderr.contains("has accepted messages"),
        "{stopped:?}"
    );
    in_pod(&namespace, "mq-1", &["rabbitmqctl", "resume_listeners"]);
    has(&namespace, "mq-1", 0..3);

    in_pod(
        &namespace,
        "mq-1",
        &["rabbitmqctl", "purge_queue", "orders"],
    );
    namespace.job("resume mq");
    let report = namespace.report("mq", &[]);
    assert_eq!(report["head"]["cluster"], "2 of 2 nodes running");
    proves("a rebuild names a classic queue, and keeps what the new node has accepted alone");

    in_pod(&namespace, "mq-1", &["rabbitmqctl", "stop_app"]);
    namespace.until_field("pod/mq-1", READY, "False");
    namespace.job("rebuild mq-1");
    let report = namespace.report("mq", &[]);
    assert_eq!(report["head"]["cluster"], "2 of 2 nodes running");
    proves("a node that is down on a working machine is rebuilt too");
}

#[test]
fn a_node_that_was_joined_by_hand_keeps_its_cluster_and_its_retained_messages() {
    let namespace = joined_by_hand();
    let has_both = || {
        let status = in_pod(&namespace, "mq-0", &["rabbitmqctl", "eval", "nodes()."]);
        assert!(status.contains("mq-1.mq"), "{status}");
        let both = |report: &Value| report["head"]["cluster"] == "2 of 2 nodes running";
        namespace.until("mq", "two nodes in one cluster", both);
    };
    has_both();

    // CONNECT of MQTT 3.1.1, then PUBLISH with the flag RETAIN. An empty one deletes the message.
    let retain = |publish: &str| {
        let script = format!(
            "exec 3<>/dev/tcp/127.0.0.1/1883; \
             printf '\\x10\\x0d\\0\\x04MQTT\\x04\\x02\\0\\x3c\\0\\x01c' >&3; \
             head -c 4 <&3 >/dev/null; \
             printf '{publish}' >&3; sleep 1"
        );
        in_pod(&namespace, "mq-1", &["bash", "-c", &script]);
    };
    let down = ["scale-down", "mq", "--by", "1", "--allow", "redundancy"];
    retain("\\x31\\x04\\0\\x01tv");
    namespace.refuses(&down, &["mq-1 has retained MQTT messages"]);
    retain("\\x31\\x03\\0\\x01t");

    let allowed = [&down[..], &["--yes"]].concat();
    let mut change = Running::begin(&namespace, &allowed);
    // After the preflight, so that the run stops between the reset and the removal of the pod.
    assert!(change.prints("1/6 "));
    change.signal("-STOP");
    let policy = namespace.policy("no-scaling", "UPDATE", &["statefulsets/scale"], "false");
    let is_denied = |expected: bool| {
        let result = namespace.kubectl(&["scale", "sts/mq", "--replicas=2", "--dry-run=server"]);
        let is_so = result.stderr.contains("no-scaling") == expected;
        is_so.then_some(()).ok_or(result.stderr)
    };
    eventually("a policy", || is_denied(true));
    change.signal("-CONT");
    let stopped = change.end();
    assert!(stopped.combined().contains("step 4 of 6"), "{stopped:?}");
    drop(policy);
    eventually("no policy", || is_denied(false));
    assert_eq!(namespace.replicas("mq"), 2);
    let undone = namespace.changes(&["undo", "mq", "--yes"]);
    assert!(undone.combined().contains("rejoins"), "{undone:?}");
    has_both();
    proves("a node that was reset joins its cluster again");

    namespace.changes(&allowed);
    namespace.refuses(&["undo", "mq"], &["no peer discovery is configured"]);
    proves("no undo starts a node that would found a cluster");
}

fn a_node_is_removed_and_added_again(namespace: &Namespace) {
    let promote = ["promote", "mq", "--to", "1"];
    namespace.refuses(&promote, &["has no primary", "none is needed"]);
    in_pod(namespace, "mq-2", &["queue", "declare", "lone", "classic"]);
    // The table of the delayed message plugin, which is no part of RabbitMQ.
    let delay = r#"register(delayed, spawn(fun() ->
        ets:insert(ets:new(list_to_atom("rabbit_delayed_message" ++ atom_to_list(node())),
          [named_table]), {1}), receive _ -> ok end end))."#;
    in_pod(namespace, "mq-2", &["rabbitmqctl", "eval", delay]);
    namespace.refuses(
        &DOWN,
        &[
            r#""(delayed messages)" and lone would be lost"#,
            "log and orders would have fewer than 3 replicas",
        ],
    );
    in_pod(
        namespace,
        "mq-2",
        &["rabbitmqctl", "eval", "delayed ! stop."],
    );
    in_pod(namespace, "mq-0", &["rabbitmqctl", "delete_queue", "lone"]);
    proves(
        "a node with the only replica of a queue is not removed, nor one of three replicas without \
         --allow",
    );

    let allowed = [&DOWN[..], &["--allow", "redundancy", "--yes"]].concat();
    let change = eventually("a change that is not refused", || {
        let mut change = Running::begin(namespace, &allowed);
        if change.prints("(rabbitmq-upgrade drain): done") {
            Ok(change)
        } else {
            Err("refused".to_owned())
        }
    });
    change.signal("-INT");
    let _ = change.end();
    namespace.changes(&["undo", "mq", "--yes"]);
    namespace.until("mq", "three nodes again", is_healthy);
    assert_eq!(
        [online(namespace, "orders"), online(namespace, "log")],
        ["mq-0 mq-1 mq-2"; 2]
    );
    proves("an interrupted scale-down can be undone: every queue has its three replicas");

    namespace.changes(&allowed);
    assert_eq!(
        [online(namespace, "orders"), online(namespace, "log")],
        ["mq-0 mq-1"; 2]
    );
    has(namespace, "mq-1", 0..100);
    put(namespace, "mq-1", "orders", 100..200);
    let status = in_pod(
        namespace,
        "mq-0",
        &["rabbitmqctl", "-q", "cluster_status", "--formatter", "json"],
    );
    assert!(!status.contains("mq-2.mq"), "{status}");
    proves("3 -> 2: the cluster no longer lists mq-2, and every message exists");

    namespace.changes(&["undo", "mq", "--yes"]);
    namespace.until("mq", "three nodes again", is_healthy);
    assert_eq!(
        [online(namespace, "orders"), online(namespace, "log")],
        ["mq-0 mq-1 mq-2"; 2]
    );
    has(namespace, "mq-2", 0..200);
    proves("2 -> 3: mq-2 joins again with its old volume, and has its queue replicas");

    for flags in ["", " --delete-pvcs"] {
        namespace.job("scale-down mq --replicas 2 --allow redundancy");
        namespace.job(&format!("scale-up mq --replicas 3{flags}"));
        assert_eq!(
            [online(namespace, "orders"), online(namespace, "log")],
            ["mq-0 mq-1 mq-2"; 2]
        );
    }
    has(namespace, "mq-2", 0..200);
    proves(
        "scale-up gives the queues their third replica, whether the old volume is kept or deleted",
    );

    let node = "rabbit@mq-2.mq";
    in_pod(namespace, "mq-0", &["rabbitmq-queues", "shrink", node]);
    let delete = ["rabbitmq-streams", "delete_replica", "log", node];
    in_pod(namespace, "mq-0", &delete);
    namespace.follow("mq", "2 queues with only two replicas");
    assert_eq!(
        [online(namespace, "orders"), online(namespace, "log")],
        ["mq-0 mq-1 mq-2"; 2]
    );
    proves("status prints the commands that add a missing third replica");
}

fn a_node_is_in_maintenance_mode(namespace: &Namespace) {
    in_pod(namespace, "mq-1", &["rabbitmq-upgrade", "drain"]);
    let report = namespace.until("mq", "mq-1 in maintenance mode", |report| {
        row(report, "mq-1")["shownAs"] == "maintenance mode"
            && row(report, "mq-2")["safe"]["answer"] == "no"
    });
    assert!(
        codes(&report).contains(&"member-not-serving"),
        "{}",
        short(&report)
    );
    namespace.refuses(&DOWN, &["rabbit@mq-1.mq in maintenance mode"]);
    in_pod(namespace, "mq-1", &["rabbitmq-upgrade", "revive"]);
    namespace.until("mq", "three nodes again", is_healthy);
    proves("while one node is in maintenance mode, no other node is removed");
}

fn a_node_does_not_respond(namespace: &Namespace) {
    let frozen = freeze(namespace, "mq-1", |name, _| name.starts_with("beam"));
    // An unresponsive node delays the probes of the others.
    let report = namespace.until("mq", "an unresponsive node", |report| {
        row(report, "mq-1")["role"]["unknown"].is_string()
            && row(report, "mq-0")["role"]["value"] == "peer"
    });
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["safe"]["answer"] != "yes"),
        "{}",
        short(&report)
    );
    thaw(&frozen);
    // After a minute without response, RabbitMQ sees a partition, also between the other two. It
    // lasts until all nodes but one have restarted.
    for order in ["stop_app", "start_app"] {
        for pod in ["mq-1", "mq-2"] {
            in_pod(namespace, pod, &["rabbitmqctl", order]);
        }
    }
    namespace.until("mq", "three nodes again", is_healthy);
    proves("RabbitMQ counts an unresponsive node as running for a minute; status does not");
}

fn nodes_are_down(namespace: &Namespace) {
    for (down, running) in [("mq-2", 2), ("mq-1", 1)] {
        in_pod(namespace, down, &["rabbitmqctl", "stop_app"]);
        let report = namespace.until("mq", "one node less", |report| {
            // A queue accepts no writes until it has elected a new leader.
            report["head"]["cluster"] == format!("{running} of 3 nodes running")
                && row(report, down)["role"]["unknown"].is_string()
                && codes(report).contains(&"data-unserved") == (running == 1)
        });
        assert!(
            rows(&report)
                .iter()
                .all(|row| row["safe"]["answer"] != "yes"),
            "{}",
            short(&report)
        );
        let safe = row(&report, "mq-0")["safe"].to_string();
        assert!(
            safe.contains(" log ") && safe.contains("orders would lose quorum"),
            "{}",
            short(&report)
        );
        namespace.screen("mq");
        if running == 2 {
            put(namespace, "mq-0", "orders", 200..300);
        }
        namespace.refuses(&DOWN, &["role of mq-2 unknown"]);
    }
    proves(
        "queues are available with one node down, but not with two: no pod is safe to stop in \
         either case",
    );

    in_pod(namespace, "mq-1", &["rabbitmqctl", "start_app"]);
    let gone = [
        &DOWN[..],
        &["--allow", "redundancy", "--allow", "unknown-role", "--yes"],
    ]
    .concat();
    let done = namespace.changes(&gone);
    assert!(
        done.combined().contains("stateful scale-up mq --by 1"),
        "{done:?}"
    );
    has(namespace, "mq-1", 0..300);
    namespace
        .kubectl(&["scale", "statefulset/mq", "--replicas", "3"])
        .ok();
    let is_4_0 = namespace
        .kubectl(&["logs", "mq-0"])
        .ok()
        .contains("RabbitMQ 4.0.");
    // 4.0 does not start; 4.3 joins as a new node.
    let outcome = if is_4_0 {
        "inconsistent_cluster"
    } else {
        "Server startup complete"
    };
    eventually("a node that has read its old volume", || {
        let log = namespace.kubectl(&["logs", "mq-2"]).combined();
        if log.contains(outcome) {
            Ok(())
        } else {
            Err(log)
        }
    });
    assert_eq!(
        [online(namespace, "orders"), online(namespace, "log")],
        ["mq-0 mq-1"; 2]
    );
    has(namespace, "mq-1", 0..300);
    proves(
        "a node that is down is removed from the cluster, and cannot use its old data, as the plan \
         says",
    );
}
