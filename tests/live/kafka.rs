//! Kafka: brokers are migrated, drained, removed and added again, and do not respond.

use serde_json::Value;

use crate::failover::{freeze, thaw};
use crate::migrate::migrate_member;
use crate::support::{Namespace, codes, proves, row, rows, short, workload};

/// The first query in each pod starts a JVM, and the machine is busy.
const LONG_PROBE_TIMEOUT: [&str; 2] = ["--probe-timeout", "60s"];

const DOWN: [&str; 6] = ["scale-down", "kafka", "--replicas", "2", LONG_PROBE_TIMEOUT[0], LONG_PROBE_TIMEOUT[1]];

fn is_healthy(report: &Value) -> bool {
    let cluster = report["head"]["cluster"].as_str().unwrap_or_default();
    report["head"]["ready"] == 3
        && cluster.ends_with(", 0 of them under-replicated")
        && rows(report).iter().all(|row| row["role"]["value"] == "peer" && row["safe"]["answer"] == "yes")
}

/// Runs one of Kafka's own tools in a pod.
#[track_caller]
fn tool(namespace: &Namespace, pod: &str, name: &str, words: &str) -> String {
    let line = format!("/opt/kafka/bin/kafka-{name}.sh --bootstrap-server 127.0.0.1:9092 {words}");
    namespace.exec(pod, &["bash", "-c", &line]).ok()
}

/// Writes messages that are acknowledged by all replicas of their partition.
#[track_caller]
fn write(namespace: &Namespace, pod: &str, numbers: std::ops::Range<u32>) {
    let (first, last) = (numbers.start, numbers.end - 1);
    let sent = format!("--topic orders --producer-property acks=all < <(seq {first} {last})");
    tool(namespace, pod, "console-producer", &sent);
}

/// Proves that a topic has every acknowledged message.
#[track_caller]
fn has(namespace: &Namespace, pod: &str, number: u32) {
    let read = format!("--topic orders --from-beginning --max-messages {number} --timeout-ms 60000 2>/dev/null");
    let read = tool(namespace, pod, "console-consumer", &read);
    let mut there: Vec<u32> = read.lines().map(|line| line.parse().expect("a number")).collect();
    there.sort_unstable();
    assert_eq!(there, (0..number).collect::<Vec<_>>());
}

/// Counts the voting controllers.
fn voters(namespace: &Namespace) -> usize {
    let told = tool(namespace, "kafka-0", "metadata-quorum", "describe --replication");
    told.lines().filter(|line| line.contains("Leader") || line.contains("Follower")).count()
}

/// Starts three brokers in the controller quorum, with a topic that has two replicas.
fn start() -> Namespace {
    let namespace = Namespace::new("kafka");
    namespace.start(&workload("kafka"), "kafka", 3);
    tool(&namespace, "kafka-0", "topics", "--create --topic orders --partitions 3 --replication-factor 2");
    // Right after the start, a probe may time out.
    let settled = |report: &Value| is_healthy(report) && codes(report).is_empty();
    namespace.until_with("kafka", &LONG_PROBE_TIMEOUT, "three brokers in sync", settled);
    write(&namespace, "kafka-0", 0..100);
    namespace
}

#[test]
fn kafka_brokers_are_migrated_drained_and_added_again() {
    let namespace = start();
    a_broker_is_migrated(&namespace);
    a_broker_is_drained_and_added_again(&namespace);
    brokers_do_not_respond(&namespace);
}

fn a_broker_is_migrated(namespace: &Namespace) {
    let promote = ["promote", "kafka", "--to", "1", LONG_PROBE_TIMEOUT[0], LONG_PROBE_TIMEOUT[1]];
    namespace.refuses(&promote, &["has no primary", "kafka-leader-election"]);
    let done = migrate_member(namespace, "kafka-1", &LONG_PROBE_TIMEOUT);
    namespace.until_with("kafka", &LONG_PROBE_TIMEOUT, "three brokers in sync", is_healthy);
    has(namespace, "kafka-1", 100);
    proves(format!("a broker is migrated with its partitions: {done}"));
}

fn a_broker_is_drained_and_added_again(namespace: &Namespace) {
    tool(namespace, "kafka-0", "topics", "--create --topic wide --partitions 1 --replication-factor 3");
    let stuck = ["wide[0] already on all 2 brokers that would remain", "2 members would remain"];
    namespace.refuses(&DOWN, &stuck);
    tool(namespace, "kafka-0", "topics", "--delete --topic wide");
    proves("a broker is not removed if its partitions cannot move, or if the quorum would be too small");

    namespace.changes(&[&DOWN[..], &["--allow", "quorum", "--yes"]].concat());
    assert_eq!(voters(namespace), 2);
    has(namespace, "kafka-0", 100);
    let report = namespace.report("kafka", &LONG_PROBE_TIMEOUT);
    assert_eq!(report["head"]["ready"], 2, "{}", short(&report));
    write(namespace, "kafka-1", 100..200);
    proves("3 -> 2: two controllers vote, and every message exists on two brokers");

    namespace.changes(&["undo", "kafka", "--yes"]);
    namespace.until_with("kafka", &LONG_PROBE_TIMEOUT, "three brokers in sync", is_healthy);
    assert_eq!(voters(namespace), 3);
    let topic = tool(namespace, "kafka-2", "topics", "--describe --topic orders");
    assert!(topic.contains("Replicas: 2") || topic.contains(",2"), "{topic}");
    has(namespace, "kafka-2", 200);
    proves("2 -> 3: kafka-2 votes again, has its partitions back, and has the new messages");
}

fn brokers_do_not_respond(namespace: &Namespace) {
    let is_server = |name: &str, _: &str| name == "java";
    let mut frozen = Vec::new();
    for hangs in ["kafka-1", "kafka-2"] {
        frozen.extend(freeze(namespace, hangs, is_server));
        // An unresponsive broker delays the probes of the others.
        let report = namespace.until_with("kafka", &["--probe-timeout", "25s"], "an unresponsive broker", |report| {
            row(report, hangs)["role"]["unknown"].is_string()
        });
        assert!(codes(&report).contains(&"probe-failed"), "{}", short(&report));
        assert!(rows(&report).iter().all(|row| row["safe"]["answer"] != "yes"), "{}", short(&report));
        let down = ["scale-down", "kafka", "--replicas", "2", "--yes", "--probe-timeout", "25s"];
        let refused = namespace.stateful(&down);
        assert!(refused.code == 4 && refused.stderr.contains("role of "), "{refused:?}");
    }
    proves("with one or two unresponsive brokers, no pod is safe to stop");
    thaw(&frozen);
    namespace.until_with("kafka", &LONG_PROBE_TIMEOUT, "three brokers in sync", is_healthy);
    has(namespace, "kafka-1", 200);
    proves("the brokers find each other again, with every message");
}
