//! The engines whose tools start a VM, with a new one for each call, as in the published images.
//! The servers have the limits of a common chart, and have used their whole heap.

use serde_json::Value;

use crate::support::{
    Namespace, edited, eventually, finding, proves, rows, run, short, suggestion, workload,
};

/// The edit that makes an image start its tools as the published one does.
const PUBLISHED: (&str, &str) = (
    "        env:\n",
    "        env:\n        - {name: TOOLS, value: published}\n",
);

/// Fails unless the first `status` has the role of every member. It is not repeated, because a user
/// would not do that.
#[track_caller]
fn assert_roles_known(namespace: &Namespace, set: &str) -> Value {
    let report = namespace.report(set, &[]);
    let is_peer = |row: &Value| row["role"]["value"] == "peer";
    assert!(rows(&report).iter().all(is_peer), "{}", short(&report));
    report
}

/// Fails if a container has restarted, or has a zombie or a tool that still runs.
#[track_caller]
fn assert_unharmed(namespace: &Namespace, pods: &[&str], server: &str) {
    for pod in pods {
        let restarts = "{.status.containerStatuses[0].restartCount}";
        assert_eq!(
            namespace.field(&format!("pod/{pod}"), restarts),
            "0",
            "{pod}"
        );
        eventually(&format!("only the server runs in {pod}"), || {
            let list = "cat /proc/[0-9]*/stat 2>/dev/null";
            let processes = namespace.exec(pod, &["sh", "-c", list]).stdout;
            if processes.matches(server).count() == 1 && !processes.contains(") Z ") {
                Ok(())
            } else {
                Err(processes)
            }
        });
    }
}

/// Four people look at the same time.
fn look_together(namespace: &Namespace, set: &str) {
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| namespace.report(set, &[]));
        }
    });
}

/// Leaves a container 40 MiB of free memory. The kernel cannot reclaim the file that has the rest.
fn fill_memory(namespace: &Namespace, pod: &str) {
    let fill = r"cd /sys/fs/cgroup
        if [ -d memory ]; then cd memory; fi
        limit=$(cat memory.limit_in_bytes || cat memory.max)
        free=$((limit - $(sed -n 's/^total_rss //p; s/^anon //p' memory.stat)))
        head -c $((free - 40 * 1048576)) /dev/zero >/ballast/file";
    namespace.exec(pod, &["sh", "-c", fill]).ok();
}

/// A manifest with a volume in memory for [`fill_memory`].
fn with_ballast(manifest: &str) -> String {
    let volume = "      volumes: [{name: ballast, emptyDir: {medium: Memory}}]\n";
    let mount = "        - {name: ballast, mountPath: /ballast}\n";
    edited(
        manifest,
        &[
            (
                "      containers:\n",
                &format!("{volume}      containers:\n"),
            ),
            (
                "        volumeMounts:\n",
                &format!("        volumeMounts:\n{mount}"),
            ),
        ],
    )
}

/// Types the command with which `status` makes room for its tool.
fn raise_the_limit_as_printed(namespace: &Namespace, set: &str) {
    let report = namespace.report(set, &[]);
    let no_room = finding(&report, "not-read");
    assert!(
        no_room["message"]
            .to_string()
            .contains("below its memory limit"),
        "{no_room}"
    );
    assert!(namespace.screen(set).contains(suggestion(no_room)));
    run("sh", &["-c", &format!("{} --yes", suggestion(no_room))]).ok();
}

/// The limits and the heap are the defaults of Bitnami's chart.
#[test]
fn kafka_is_read_and_restarted_within_the_limits_of_its_brokers() {
    let namespace = Namespace::new("kafka");
    let manifest = edited(
        &with_ballast(&workload("kafka")),
        &[
            (
                "data:\n  CLUSTER_ID",
                "data:\n  TOOLS: published\n  CLUSTER_ID",
            ),
            (
                "-Xmx256m",
                "-XX:InitialRAMPercentage=75 -XX:MaxRAMPercentage=75 -XX:+AlwaysPreTouch",
            ),
            (
                "{requests: {cpu: 50m, memory: 400Mi}}",
                "{requests: {cpu: 50m, memory: 512Mi}, limits: {cpu: 750m, memory: 768Mi}}",
            ),
        ],
    );
    namespace.start(&manifest, "kafka-broker", 2);
    namespace.wait_for_ready_pods("kafka-controller", 3);
    let brokers = ["kafka-broker-0", "kafka-broker-1", "kafka-controller-2"];
    let create = "KAFKA_HEAP_OPTS=-Xmx16m KAFKA_JVM_PERFORMANCE_OPTS=-XX:TieredStopAtLevel=1 \
                  /opt/kafka/bin/kafka-topics.sh --bootstrap-server 127.0.0.1:9092 --create \
                  --if-not-exists --topic orders --partitions 30 --replication-factor 3";
    // The third broker may register later.
    eventually("a topic on three brokers", || {
        let created = namespace.exec(brokers[0], &["bash", "-c", create]);
        (created.code == 0).then_some(()).ok_or(created.stderr)
    });

    assert_roles_known(&namespace, "kafka");
    look_together(&namespace, "kafka");
    assert_unharmed(&namespace, &brokers, "(java)");
    namespace.job("restart kafka-broker-1");
    proves("with the defaults of a chart, brokers are read and restarted, and none is OOM-killed");

    fill_memory(&namespace, brokers[0]);
    assert_roles_known(&namespace, "kafka");
    proves("if one broker has no room for a tool, another one is asked");

    fill_memory(&namespace, brokers[1]);
    fill_memory(&namespace, brokers[2]);
    raise_the_limit_as_printed(&namespace, "kafka");
    assert_roles_known(&namespace, "kafka");
    assert_unharmed(&namespace, &brokers, "(java)");
    proves("if no broker has room, `status` says so, and its command makes room");
}

/// The limits and the heap are those of the tutorial of Kubernetes.
#[test]
fn cassandra_is_read_and_decommissioned_within_the_limits_of_its_nodes() {
    let namespace = Namespace::new("cassandra");
    let manifest = edited(
        &with_ballast(&workload("cassandra")),
        &[
            PUBLISHED,
            ("replicas: 3", "replicas: 2"),
            ("value: 384m", "value: 512m"),
            (
                "value: \"-XX:",
                "value: \"-Xms512m -XX:+AlwaysPreTouch -XX:",
            ),
            (
                "{requests: {cpu: 100m, memory: 700Mi}}",
                "{requests: {cpu: 100m, memory: 1Gi}, limits: {cpu: 500m, memory: 1Gi}}",
            ),
        ],
    );
    namespace.start(&manifest, "ca", 2);
    let nodes = ["ca-0", "ca-1"];

    assert_roles_known(&namespace, "ca");
    look_together(&namespace, "ca");
    assert_unharmed(&namespace, &nodes, "(java)");
    proves("with the limits of the tutorial, nodes are read, and none is OOM-killed");

    fill_memory(&namespace, "ca-1");
    raise_the_limit_as_printed(&namespace, "ca");
    assert_roles_known(&namespace, "ca");
    assert_unharmed(&namespace, &nodes, "(java)");
    proves("if a node has no room for nodetool, `status` says so, and its command makes room");

    let one_copy = "replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";
    let statements = format!(
        "ALTER KEYSPACE system_distributed WITH {one_copy}; ALTER KEYSPACE system_traces WITH \
         {one_copy}; CREATE KEYSPACE shop WITH {one_copy}; CREATE TABLE shop.t (id int PRIMARY KEY)"
    );
    let cql = |statements: &str| namespace.exec("ca-0", &["cqlsh", "-e", statements]).ok();
    cql(&statements);
    let inserts = (0..50).map(|id| format!("INSERT INTO shop.t (id) VALUES ({id})"));
    cql(&inserts.collect::<Vec<_>>().join("; "));
    namespace.job("scale-down ca --by 1");
    assert_eq!(cql("SELECT count(*) FROM shop.t").trim(), "50");
    assert_unharmed(&namespace, &["ca-0"], "(java)");
    proves("a node is decommissioned with all its rows");
}

/// The limits are the defaults of Bitnami's chart.
#[test]
fn rabbitmq_is_read_and_restarted_within_the_limits_of_its_nodes() {
    let namespace = Namespace::new("mq");
    let manifest = edited(
        &workload("rabbitmq"),
        &[
            PUBLISHED,
            (
                "{requests: {cpu: 50m, memory: 160Mi}}",
                "{requests: {cpu: 50m, memory: 256Mi}, limits: {cpu: 375m, memory: 384Mi}}",
            ),
        ],
    );
    namespace.start(&manifest, "mq", 3);
    let nodes = ["mq-0", "mq-1", "mq-2"];
    let declare = ["queue", "declare", "orders", "quorum"];
    namespace.exec("mq-0", &declare).ok();

    assert_roles_known(&namespace, "mq");
    look_together(&namespace, "mq");
    namespace.job("restart mq-2");
    assert_unharmed(&namespace, &nodes, "(beam.smp)");
    proves("with the limits of a chart, nodes are read and restarted, and none is OOM-killed");
}
