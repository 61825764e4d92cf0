//! Kafka with controllers and brokers in two StatefulSets: servers are migrated, drained, removed
//! and added again, and do not respond.

use serde_json::Value;

use crate::failover::{freeze, thaw};
use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{Namespace, codes, eventually, proves, row, rows, short, workload};

const BROKER: &str = "kafka-broker-0";

/// The controller that is also a broker.
const COMBINED: &str = "kafka-controller-2";

fn scale_down<'a>(set: &'a str, flags: &[&'a str]) -> Vec<&'a str> {
    [&["scale-down", set, "--by", "1"][..], flags].concat()
}

fn is_healthy(report: &Value) -> bool {
    let cluster = report["head"]["cluster"].as_str().unwrap_or_default();
    report["head"]["ready"] == 5
        && cluster.ends_with(", 0 of them under-replicated")
        && rows(report)
            .iter()
            .all(|row| row["role"]["value"] == "peer" && row["safe"]["answer"] == "yes")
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
    let read = format!(
        "--topic orders --from-beginning --max-messages {number} --timeout-ms 60000 2>/dev/null"
    );
    let read = tool(namespace, pod, "console-consumer", &read);
    let mut there: Vec<u32> = read
        .lines()
        .map(|line| line.parse().expect("a number"))
        .collect();
    there.sort_unstable();
    assert_eq!(there, (0..number).collect::<Vec<_>>());
}

/// Counts the voting controllers.
fn voters(namespace: &Namespace) -> usize {
    let told = tool(
        namespace,
        BROKER,
        "metadata-quorum",
        "describe --replication",
    );
    told.lines()
        .filter(|line| line.contains("Leader") || line.contains("Follower"))
        .count()
}

/// Starts three controllers and three brokers, with a topic that has two replicas.
fn start() -> Namespace {
    let namespace = Namespace::new("kafka");
    namespace.start(&workload("kafka"), "kafka-broker", 2);
    // The third broker may register later.
    let create = "/opt/kafka/bin/kafka-topics.sh --bootstrap-server 127.0.0.1:9092 --create \
                  --if-not-exists --topic wide --replication-factor 3";
    eventually("a topic on three brokers", || {
        let created = namespace.exec(BROKER, &["bash", "-c", create]);
        if created.code == 0 {
            Ok(())
        } else {
            Err(created.combined())
        }
    });
    // Each pair of brokers shares a partition.
    tool(
        &namespace,
        BROKER,
        "topics",
        "--create --topic orders --replica-assignment 100:101,101:2,2:100",
    );
    // Right after the start, a probe may time out.
    let settled = |report: &Value| is_healthy(report) && codes(report).is_empty();
    namespace.until("kafka", "five servers in sync", settled);
    write(&namespace, BROKER, 0..100);
    namespace
}

#[test]
pub(crate) fn kafka_brokers_are_migrated_drained_and_added_again() {
    let namespace = start();
    namespace.is_listed_as("kafka 5/5 5/5 any");
    unsafe_changes_are_refused(&namespace);
    a_broker_is_migrated(&namespace);
    a_controller_is_removed_and_added_again(&namespace);
    servers_do_not_respond(&namespace);
    a_broker_is_drained(&namespace);
}

fn unsafe_changes_are_refused(namespace: &Namespace) {
    let promote = ["promote", "kafka", "--to", BROKER];
    namespace.refuses(&promote, &["has no primary", "none is needed"]);
    let stuck = [
        "wide[0] already on all 2 brokers that would remain",
        "2 controllers would remain",
    ];
    namespace.refuses(&scale_down("kafka-controller", &[]), &stuck);
    tool(namespace, BROKER, "topics", "--delete --topic wide");
    proves(
        "a server is not removed if its partitions cannot move, or if the quorum would be too \
         small",
    );
}

fn a_broker_is_migrated(namespace: &Namespace) {
    let done = migrate_member(namespace, "kafka-broker-1", &TOGETHER);
    restart(namespace, "kafka-broker", &["kafka-broker-1"]);
    namespace.until("kafka", "five servers in sync", is_healthy);
    has(namespace, "kafka-broker-1", 100);
    proves(format!("a broker is migrated with its partitions: {done}"));
}

/// Whether a pod is not safe to stop because of the controller quorum.
fn is_needed_for_quorum(report: &Value, pod: &str) -> bool {
    let safe = &row(report, pod)["safe"];
    safe["answer"] == "no"
        && safe
            .to_string()
            .contains("controllers would remain; a quorum needs 2")
}

/// Returns the description of the topic, which must have no throttle.
#[track_caller]
fn unthrottled_topic(namespace: &Namespace) -> String {
    let topic = tool(namespace, BROKER, "topics", "--describe --topic orders");
    assert!(!topic.contains("throttled"), "{topic}");
    topic
}

fn a_controller_is_removed_and_added_again(namespace: &Namespace) {
    namespace.changes(&scale_down(
        "kafka-controller",
        &["--allow", "redundancy", "--throttle", "10MiB", "--yes"],
    ));
    assert_eq!(voters(namespace), 2);
    unthrottled_topic(namespace);
    namespace.until("kafka", "only the brokers are safe to stop", |report| {
        report["head"]["ready"] == 4
            && ["kafka-controller-0", "kafka-controller-1"]
                .iter()
                .all(|pod| is_needed_for_quorum(report, pod))
            && [BROKER, "kafka-broker-1"]
                .iter()
                .all(|pod| row(report, pod)["safe"]["answer"] == "yes")
    });
    write(namespace, BROKER, 100..200);
    proves(
        "3 -> 2 controllers: neither is safe to stop, the partitions have moved, and the throttle \
         is removed",
    );

    namespace.changes(&["undo", "kafka-broker", "--yes"]);
    namespace.until("kafka", "five servers in sync", is_healthy);
    assert_eq!(voters(namespace), 3);
    let topic = unthrottled_topic(namespace);
    assert!(
        topic.contains("Replicas: 2") || topic.contains(",2"),
        "{topic}"
    );
    proves(
        "2 -> 3 controllers: the third one votes again, and has its partitions back without a \
         throttle",
    );
}

fn servers_do_not_respond(namespace: &Namespace) {
    let is_server = |name: &str, _: &str| name == "java";
    let mut frozen = Vec::new();
    for hangs in [COMBINED, "kafka-controller-1"] {
        frozen.extend(freeze(namespace, hangs, is_server));
        // An unresponsive server delays the probes of the others.
        let report = namespace.until("kafka", "an unresponsive server", |report| {
            row(report, hangs)["role"]["unknown"].is_string()
        });
        assert!(
            codes(&report).contains(&"probe-failed"),
            "{}",
            short(&report)
        );
        assert!(
            rows(&report)
                .iter()
                .all(|row| row["safe"]["answer"] != "yes"),
            "{}",
            short(&report)
        );
        let refused = namespace.stateful(&["scale-down", "kafka-broker", "--by", "1", "--yes"]);
        assert!(
            refused.code == 4 && refused.stderr.contains("role of kafka-controller"),
            "{refused:?}"
        );
    }
    proves("with one or two unresponsive servers, no pod of either StatefulSet is safe to stop");
    thaw(&frozen);
    namespace.until("kafka", "five servers in sync", is_healthy);
    proves("the servers find each other again");
}

fn a_broker_is_drained(namespace: &Namespace) {
    namespace.changes(&scale_down("kafka-broker", &["--yes"]));
    assert_eq!(voters(namespace), 3);
    let topic = unthrottled_topic(namespace);
    assert!(
        !topic.contains(" 101") && !topic.contains(",101"),
        "{topic}"
    );
    has(namespace, COMBINED, 200);
    proves(
        "2 -> 1 brokers: its partitions have moved to both StatefulSets, and every message exists",
    );

    namespace.changes(&["scale-up", "kafka-broker", "--by", "1", "--yes"]);
    let create = "--create --topic fresh --replica-assignment 101";
    tool(namespace, COMBINED, "topics", create);
    // The controller confirms a topic before the brokers have fetched it.
    eventually("the new topic on broker 101", || {
        let topics = tool(namespace, COMBINED, "topics", "--describe");
        let is_led = |line: &str| line.contains("Topic: fresh") && line.contains("Leader: 101");
        topics.lines().any(is_led).then_some(()).ok_or(topics)
    });
    proves("1 -> 2 brokers: the one on the kept volume leads a new topic");
}
