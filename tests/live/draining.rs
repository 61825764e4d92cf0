//! Scale-down of engines that must be drained first: no data is lost, and a removal that would lose
//! replicas is refused.

use std::collections::BTreeSet;

use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{
    BackgroundLoops, Namespace, Running, edited, eventually, plain_set, proves, row, rows, short,
    workload,
};

fn scale_down(namespace: &Namespace, set: &str, flags: &[&str]) -> crate::support::CommandResult {
    let words: Vec<&str> = ["scale-down", set].iter().chain(flags).copied().collect();
    namespace.stateful(&words)
}

fn opensearch(namespace: &Namespace, words: &[&str]) -> String {
    let curl = ["curl", "-s", "-H", "Content-Type: application/json"];
    let words: Vec<&str> = curl.iter().chain(words).copied().collect();
    namespace.exec("os-data-0", &words).ok()
}

/// Returns the value of a setting; an empty one resets it.
fn value(text: &str) -> serde_json::Value {
    if text.is_empty() {
        serde_json::Value::Null
    } else {
        text.into()
    }
}

/// Whether the cluster has this number of nodes, and each data node is safe to stop.
fn is_green(report: &serde_json::Value, nodes: usize) -> bool {
    let is_safe = |row: &serde_json::Value| {
        row["safe"]["answer"] == "yes" || row["pod"].to_string().contains("master")
    };
    report["head"]["ready"] == nodes
        && rows(report).len() == nodes
        && rows(report)
            .iter()
            .all(|row| row["role"]["value"] == "peer" && is_safe(row))
}

/// Migrates a node. Without a delay, as configured here, its shards would be allocated to the other
/// nodes at once.
fn a_node_is_migrated_with_its_shards(namespace: &Namespace, members: usize) {
    let index = |timeout: &str| {
        let settings =
            serde_json::json!({"index.unassigned.node_left.delayed_timeout": value(timeout)})
                .to_string();
        opensearch(
            namespace,
            &["-XPUT", "localhost:9200/shop/_settings", "-d", &settings],
        );
    };
    index("0s");
    let well = |report: &serde_json::Value| is_green(report, members);
    namespace.until("os-data", "green", well);
    let places = || {
        let output = opensearch(namespace, &["localhost:9200/_cat/shards/shop?h=shard,node"]);
        output
            .split_whitespace()
            .collect::<Vec<_>>()
            .chunks(2)
            .map(|pair| pair.join(" "))
            .collect::<BTreeSet<_>>()
    };
    let settings = || {
        opensearch(
            namespace,
            &["localhost:9200/_cluster/settings?flat_settings=true"],
        )
    };
    let before = (places(), settings());
    assert!(
        before.0.iter().any(|place| place.ends_with("os-data-2")),
        "{before:?}"
    );
    let done = migrate_member(namespace, "os-data-2", &TOGETHER);
    restart(namespace, "os-data", &["os-data-1"]);
    assert_eq!(
        (places(), settings()),
        before,
        "the same shards on every node, and no changed setting: {done}"
    );
    namespace.until("os-data", "green again", well);
    let count = opensearch(namespace, &["localhost:9200/shop/_count"]);
    assert!(
        count.contains("\"count\":200") && count.contains("\"failed\":0"),
        "{count}"
    );
    index("");
    proves(format!(
        "os-data-2 was migrated with its shards, and none was allocated to other \
         nodes: {done}"
    ));
}

#[test]
fn opensearch_shards_move_before_a_node_is_removed() {
    masters_and_data_nodes_are_removed(&Namespace::new("opensearch"), &workload("opensearch"));
}

#[test]
fn a_drain_of_opensearch_that_cannot_finish_quotes_the_reason() {
    let namespace = Namespace::new("undrainable");
    namespace.start(&workload("opensearch"), "os-data", 3);
    namespace.wait_for_ready_pods("os-master", 2);
    // Six copies fit on three nodes, and not on two.
    let settings = serde_json::json!({"settings": {
        "number_of_shards": 3,
        "number_of_replicas": 1,
        "routing.allocation.total_shards_per_node": 2,
    }});
    let create = ["-XPUT", "localhost:9200/shop", "-d", &settings.to_string()];
    opensearch(&namespace, &create);
    namespace.until("os-data", "green", |report| is_green(report, 5));

    let arguments = ["scale-down", "os-data", "--by", "1", "--yes"];
    namespace.refuses(&arguments, &["accepts a shard of shop", "shards_limit"]);
    assert_no_exclusions(&namespace);

    // The same limit, set while the drain has not moved a shard yet.
    let put = |path: &str, body: serde_json::Value| {
        let url = format!("localhost:9200/{path}");
        opensearch(&namespace, &["-XPUT", &url, "-d", &body.to_string()]);
    };
    let set_limit = |shards: i32| {
        let limit = serde_json::json!({"routing.allocation.total_shards_per_node": shards});
        put("shop/_settings", limit);
    };
    let set_recoveries = |number: u32| {
        let key = "cluster.routing.allocation.node_concurrent_recoveries";
        let settings = serde_json::json!({"persistent": {key: number}});
        put("_cluster/settings", settings);
    };
    set_recoveries(0);
    set_limit(-1);
    let mut running = Running::begin(&namespace, &arguments);
    running.wait_for_output("still on os-data-2");
    set_limit(2);
    set_recoveries(2);
    running.wait_for_output("because no node accepts one: \"shards_limit");
    running.signal("-INT");
    running.end();
    namespace.changes(&["undo", "os-data", "--yes"]);
    assert_no_exclusions(&namespace);

    // With the fourth node, the same drain has room.
    namespace.changes(&["scale-up", "os-data", "--by", "1", "--yes"]);
    let nodes = opensearch(&namespace, &["localhost:9200/_cat/nodes?h=name"]);
    assert!(nodes.contains("os-data-3"), "{nodes}");
    namespace.until("os-data", "green", |report| is_green(report, 6));
    namespace.changes(&arguments);
    namespace.changes(&["scale-up", "os-data", "--by", "1", "--yes"]);
    namespace.until("os-data", "green on its kept volume", |report| {
        is_green(report, 6)
    });
}

pub(crate) fn masters_and_data_nodes_are_removed(namespace: &Namespace, manifest: &str) {
    namespace.start(manifest, "os-data", 3);
    namespace.wait_for_ready_pods("os-master", 2);
    namespace.is_listed_as("os 5/5 5/5 4/5");
    a_cluster_manager_is_removed(namespace);
    data_nodes_are_migrated_and_removed(namespace, 4);

    namespace.changes(&["undo", "os-master", "--yes"]);
    namespace.until("os", "three data nodes again", |report| is_green(report, 4));
    proves(
        "2 -> 3 data nodes: undo adds the node again, by the name of the other \
         StatefulSet",
    );
}

/// `members` counts the pods of all StatefulSets.
pub(crate) fn data_nodes_are_migrated_and_removed(namespace: &Namespace, members: usize) {
    opensearch(
        namespace,
        &[
            "-XPUT",
            "localhost:9200/shop",
            "-d",
            r#"{"settings":{"number_of_shards":3,"number_of_replicas":2}}"#,
        ],
    );
    let lines = (0..200)
        .map(|n| format!("{{\"index\":{{}}}}\n{{\"n\":{n}}}\n"))
        .collect::<Vec<_>>()
        .concat();
    opensearch(
        namespace,
        &[
            "-XPOST",
            "localhost:9200/shop/_bulk?refresh=true",
            "--data-binary",
            &lines,
        ],
    );
    namespace.until("os-data", "green", |report| is_green(report, members));

    let down = ["scale-down", "os-data", "--by", "1"];
    namespace.refuses(
        &down,
        &["2 data nodes would remain", "index shop needs 3 data nodes"],
    );
    proves("if an index has as many copies as there are data nodes, none of them is removed");

    opensearch(
        namespace,
        &[
            "-XPUT",
            "localhost:9200/shop/_settings",
            "-d",
            r#"{"index":{"number_of_replicas":1}}"#,
        ],
    );
    let marks = |[enabled, low, high]: [&str; 3]| {
        let body = serde_json::json!({"transient": {"cluster.routing.allocation.disk": {
            "threshold_enabled": value(enabled),
            "watermark": {"low": value(low), "high": value(high), "flood_stage": value(high)},
        }}});
        opensearch(
            namespace,
            &[
                "-XPUT",
                "localhost:9200/_cluster/settings",
                "-d",
                &body.to_string(),
            ],
        );
    };
    marks(["true", "1%", "99%"]);
    namespace.refuses(&down, &["of shards must move", "low 1%, high 99%"]);
    marks(["", "", ""]);
    proves("a node is not removed if its shards would exceed the disk watermarks of the others");

    a_node_is_migrated_with_its_shards(namespace, members);

    namespace.changes(&[&down[..], &["--yes"]].concat());
    let count = opensearch(namespace, &["localhost:9200/shop/_count"]);
    assert!(
        count.contains("\"count\":200") && count.contains("\"failed\":0"),
        "{count}"
    );
    assert_no_exclusions(namespace);
    namespace.until("os-data", "two data nodes", |report| {
        is_green(report, members - 1)
    });
    proves("3 -> 2 data nodes: every document exists, and no exclusion remains");
}

#[track_caller]
fn assert_no_exclusions(namespace: &Namespace) {
    let settings = opensearch(namespace, &["localhost:9200/_cluster/settings"]);
    assert!(!settings.contains("exclude"), "{settings}");
    let voters = opensearch(
        namespace,
        &["localhost:9200/_cluster/state/metadata?filter_path=**.voting_config_exclusions"],
    );
    assert!(
        voters.contains("\"voting_config_exclusions\":[]"),
        "{voters}"
    );
}

/// Removes the only voter: the cluster survives only if its vote has moved first.
fn a_cluster_manager_is_removed(namespace: &Namespace) {
    namespace.until("os-data", "only the voter is not safe to stop", |report| {
        is_green(report, 5)
            && row(report, "os-master-1")["safe"]
                .to_string()
                .contains("0 of 1 voter would remain")
    });
    let down = ["scale-down", "os-master", "--by", "1"];
    namespace.refuses(
        &down,
        &["1 master-eligible node would remain", "--allow redundancy"],
    );
    namespace.changes(&[&down[..], &["--allow", "redundancy", "--yes"]].concat());
    assert_no_exclusions(namespace);
    let last = [&down[..], &["--allow", "redundancy", "--to-zero"]].concat();
    namespace.refuses(&last, &["no master-eligible node would remain"]);
    proves(
        "2 -> 1 cluster managers: the vote moves first; data nodes do not count for the \
         quorum",
    );
}

fn cql(namespace: &Namespace, statement: &str) -> String {
    namespace.exec("ca-0", &["cqlsh", "-e", statement]).ok()
}

/// Whether there are three nodes, each of them safe to stop.
fn is_healthy(report: &serde_json::Value) -> bool {
    rows(report).len() == 3
        && rows(report)
            .iter()
            .all(|row| row["safe"]["answer"] == "yes")
}

/// Migrates a node while clients write.
fn a_node_is_migrated_with_its_rows(namespace: &Namespace) {
    // With a lower replication factor, a quorum would be missing while a node is down.
    cql(
        namespace,
        "CREATE KEYSPACE moved WITH replication = {'class': 'SimpleStrategy', \
         'replication_factor': 3}",
    );
    cql(namespace, "CREATE TABLE moved.written (n int PRIMARY KEY)");
    namespace.until("ca", "three nodes in one ring", is_healthy);
    let clients = BackgroundLoops {
        namespace,
        pod: "ca-0",
        container: "cassandra",
    };
    clients.begin(
        "n=$((${n-0} + 1)); cqlsh -e \"CONSISTENCY QUORUM; INSERT INTO moved.written (n) VALUES \
         ($n)\" && echo $n >>/tmp/acknowledged; sleep 2",
    );
    clients.until_written(3);
    let host = || {
        namespace
            .exec("ca-2", &["cqlsh", "-e", "SELECT host_id FROM system.local"])
            .ok()
    };
    let uids =
        || ["ca-0", "ca-1"].map(|pod| namespace.field(&format!("pod/{pod}"), "{.metadata.uid}"));
    let (host_before, others_before) = (host(), uids());
    let done = migrate_member(namespace, "ca-2", &[]);
    assert!(restart(namespace, "ca", &["ca-2"]).contains("nodetool drain"));
    clients.until_written(3);
    clients.end();
    namespace.until("ca", "three nodes in one ring again", is_healthy);
    assert_eq!(
        (host(), uids()),
        (host_before, others_before),
        "the same host ID; no other node was down"
    );
    let there = cql(namespace, "CONSISTENCY ALL; SELECT n FROM moved.written");
    let there: BTreeSet<u64> = there
        .lines()
        .filter_map(|line| line.trim().parse().ok())
        .collect();
    let acknowledged = clients.acknowledged();
    let lost: Vec<_> = acknowledged.difference(&there).collect();
    assert!(lost.is_empty(), "{lost:?} of {acknowledged:?}");
    cql(namespace, "DROP KEYSPACE moved");
    proves(format!(
        "Cassandra's ca-2 was migrated: all {} acknowledged writes exist; {done}",
        acknowledged.len()
    ));
}

#[test]
fn cassandra_nodes_are_migrated_and_decommissioned() {
    let namespace = Namespace::new("cassandra");
    namespace.start(&workload("cassandra"), "ca", 3);
    namespace.until("ca", "three nodes in one ring", is_healthy);
    a_node_is_migrated_with_its_rows(&namespace);
    a_node_is_decommissioned(&namespace);
}

#[test]
fn a_decommission_of_cassandra_that_a_restart_has_reset_ends_the_wait_and_is_resumed() {
    let namespace = Namespace::new("reset");
    // A node is LEAVING for this time before it streams.
    let delay = (r#"MS, value: "3000""#, r#"MS, value: "20000""#);
    namespace.start(&edited(&workload("cassandra"), &[delay]), "ca", 3);
    namespace.until("ca", "three nodes in one ring", is_healthy);
    let twice = "WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 2}";
    cql(
        &namespace,
        &format!(
            "ALTER KEYSPACE system_distributed {twice}; CREATE KEYSPACE shop {twice}; CREATE \
             TABLE shop.t (id int PRIMARY KEY); INSERT INTO shop.t (id) VALUES (4711)"
        ),
    );

    let mut running = Running::begin(&namespace, &["scale-down", "ca", "--by", "1", "--yes"]);
    // Before that, the run itself would repeat the command.
    running.wait_for_output("in its ring (UL)");
    namespace
        .kubectl(&["delete", "pod", "ca-2", "--grace-period=1"])
        .ok();
    let stopped = running.end();
    assert!(
        stopped.code == 5 && stopped.stderr.contains("its decommission was reset"),
        "{stopped:?}"
    );

    namespace.changes(&["resume", "ca", "--yes"]);
    assert_eq!(namespace.replicas("ca"), 2);
    assert!(cql(&namespace, "CONSISTENCY ALL; SELECT id FROM shop.t").contains("4711"));
}

fn a_node_is_decommissioned(namespace: &Namespace) {
    cql(
        namespace,
        "CREATE KEYSPACE shop WITH replication = {'class': 'SimpleStrategy', 'replication_factor': \
         2}",
    );
    cql(
        namespace,
        "CREATE TABLE shop.t (id int PRIMARY KEY, v text)",
    );
    let inserts = (0..200).map(|n| format!("INSERT INTO shop.t (id, v) VALUES ({n}, 'v'); "));
    let inserts = inserts.collect::<Vec<_>>().concat();
    cql(namespace, &inserts);

    let refused = scale_down(namespace, "ca", &["--by", "1", "--yes"]);
    assert_eq!(refused.code, 4, "{refused:?}");
    assert!(
        refused
            .stderr
            .contains("keyspace system_distributed has replication factor 3"),
        "{}",
        refused.stderr
    );
    proves("if a keyspace has replication factor 3, none of three nodes is removed");

    let seeds = |from: &str, to: &str| {
        for pod in ["ca-0", "ca-1"] {
            let script = format!(
                "sed -i 's/seeds: \"{from}.ca\"/seeds: \"{to}.ca\"/' \
                 \"$CASSANDRA_CONF/cassandra.yaml\""
            );
            namespace.exec(pod, &["sh", "-c", &script]).ok();
        }
    };
    seeds("ca-0", "ca-2");
    let refused = scale_down(namespace, "ca", &["--by", "1", "--yes"]);
    assert_eq!(refused.code, 4, "{refused:?}");
    assert!(
        refused
            .stderr
            .contains("ca-0 and ca-1 list ca-2 as the only seed"),
        "{}",
        refused.stderr
    );
    seeds("ca-2", "ca-0");
    proves("the only seed of the remaining nodes is not removed");

    cql(
        namespace,
        "ALTER KEYSPACE system_distributed WITH replication = {'class': 'SimpleStrategy', \
         'replication_factor': 2}",
    );
    eventually("3 -> 2", || {
        let result = scale_down(namespace, "ca", &["--by", "1", "--yes"]);
        if result.code == 0 {
            Ok(())
        } else {
            Err(result.stderr)
        }
    });
    let count = cql(namespace, "CONSISTENCY ALL; SELECT count(*) FROM shop.t");
    assert!(count.contains("200"), "{count}");
    let report = namespace.until("ca", "two nodes", |report| rows(report).len() == 2);
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["role"]["value"] == "peer"),
        "{}",
        short(&report)
    );
    proves("Cassandra 3 -> 2: every row exists at consistency ALL");

    let back = namespace.stateful(&["undo", "ca", "--yes"]);
    assert!(
        back.stderr.contains("cannot be undone"),
        "a decommission is final: {back:?}"
    );
    assert_eq!(
        namespace
            .kubectl(&["get", "sts", "ca", "-o", "jsonpath={.spec.replicas}"])
            .ok(),
        "2"
    );
    proves("Cassandra: undo reports that a decommission cannot be undone, and changes nothing");

    namespace.changes(&["scale-up", "ca", "--by", "1", "--delete-pvcs", "--yes"]);
    // Two copies on three nodes: a node that has not streamed its ranges would answer with fewer.
    let count = namespace.exec("ca-2", &["cqlsh", "-e", "SELECT count(*) FROM shop.t"]);
    let count = count.ok();
    assert!(count.contains("200"), "{count}");
    namespace.until("ca", "three nodes in one ring again", |report| {
        rows(report).len() == 3
            && rows(report)
                .iter()
                .all(|row| row["role"]["value"] == "peer")
    });
    proves("Cassandra 2 -> 3: the new node has its rows");
}

#[test]
fn hook_annotations_drain_any_engine() {
    let namespace = Namespace::new("hooks");
    namespace.apply(&plain_set("web", 3, ""));
    for (hook, command) in [
        ("role", r#"["sh", "-c", "echo peer"]"#),
        ("before-removal", r#"["sh", "-c", "touch /data/leaving"]"#),
        (
            "removed",
            r#"["sh", "-c", "echo {pod} >> /data/asked; test $(wc -l < /data/asked) -ge 3"]"#,
        ),
        ("undo-removal", r#"["sh", "-c", "rm -f /data/asked"]"#),
    ] {
        namespace
            .kubectl(&[
                "annotate",
                "sts",
                "web",
                &format!("kubectl-stateful.io/hook-{hook}={command}"),
            ])
            .ok();
    }
    let report = namespace.until("web", "three peers", |report| {
        report["head"]["ready"] == 3
            && rows(report)
                .iter()
                .all(|row| row["role"]["value"] == "peer")
    });
    assert_eq!(report["head"]["engine"]["by"], "hook annotations");
    namespace
        .stateful(&["scale-down", "web", "--by", "1", "--yes"])
        .ok();
    let asked = namespace.exec("web-0", &["cat", "/data/asked"]).ok();
    assert_eq!(
        asked, "web-2\nweb-2\nweb-2\n",
        "the hook runs until it succeeds"
    );
    namespace.stateful(&["undo", "web", "--yes"]).ok();
    let report = namespace.until_ready("web", 3);
    assert!(
        row(&report, "web-2")["state"]["state"] == "ready",
        "{}",
        short(&report)
    );
    let left = namespace.exec("web-2", &["ls", "/data/leaving"]).ok();
    assert_eq!(
        left.trim(),
        "/data/leaving",
        "the hook ran in the removed pod, and its PVC was reused"
    );
    assert_ne!(
        namespace.exec("web-0", &["ls", "/data/asked"]).code,
        0,
        "the undo hook ran, too"
    );
    proves(
        "hooks: the commands of the annotations drain a member, confirm its removal, and undo it",
    );
}
