//! Kafka: full brokers, failed controllers.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use crate::exec::{Answer, exits, prints, sections};
use crate::report::row;
use crate::scene::Scene;

pub(crate) const IMAGE: &str = "apache/kafka:4.1.0";

/// The answer of a server about itself.
pub(crate) fn server(id: usize) -> Option<Answer> {
    prints(sections([("id", id.to_string().as_str()), ("stored", "")]))
}

/// A topic with five partitions on five brokers, with three replicas each.
fn topics() -> String {
    let head = "Topic: big\tTopicId: x\tPartitionCount: 5\tReplicationFactor: 3\tConfigs: \
                min.insync.replicas=2"
        .to_owned();
    (0..5).fold(head, |mut all, at| {
        let copies = format!("{},{},{}", at, (at + 1) % 5, (at + 2) % 5);
        write!(
            all,
            "\n\tTopic: big\tPartition: {at}\tLeader: {at}\tReplicas: {copies}\tIsr: {copies}"
        )
        .unwrap();
        all + "\tElr: \tLastKnownElr: "
    })
}

/// The controller quorum: ID, log end offset, lag, time of the last fetch in milliseconds, status.
pub(crate) fn voters(of: &[(u32, u32, u32, u64, &str)]) -> String {
    let head = "NodeId\tDirectoryId           \
                \tLogEndOffset\tLag\tLastFetchTimestamp\tLastCaughtUpTimestamp\tStatus  \t";
    of.iter()
        .fold(head.to_owned(), |mut all, (id, end, lag, at, status)| {
            write!(
                all,
                "\n{id}\tJEXY6aqzQY-32P5TStza{id}g\t{end}\t{lag}\t{at}\t{at}\t{status}\t"
            )
            .unwrap();
            all
        })
}

#[test]
fn partitions_are_not_moved_to_full_brokers() {
    let scene = Scene::new("kafka", IMAGE, 5);
    scene.cluster(|cluster| cluster.used_bytes = (10 << 30) / 100 * 96);
    let now = 1_795_201_835_918;
    let all =
        [0, 1, 2, 3, 4].map(|id| (id, 100, 0, now, if id == 0 { "Leader" } else { "Follower" }));
    scene.exec(move |_, call| match call.args()[..] {
        ["kafka" | "kafka-stored"] => server(call.ordinal()),
        ["kafka-topics"] => prints(sections([("topics", topics().as_str())])),
        ["kafka-voters"] => prints(sections([("voters", voters(&all).as_str())])),
        _ => None,
    });
    let output = scene.run(&["scale-down", "kafka", "--replicas", "4", "--dry-run"]);
    assert_eq!(
        output.code,
        Some(4),
        "partitions are moved to brokers without enough disk space: {output:?}"
    );
}

/// A client creates a topic after the drain, and Kafka places it on the empty broker.
#[test]
fn partitions_created_after_the_drain_are_not_deleted() {
    let scene = Scene::new("kafka", IMAGE, 4);
    let (mut is_drained, mut is_no_controller) = (false, false);
    scene.exec(move |_, call| match call.args()[..] {
        ["describe", _] => prints("\tTopic: big\tPartition: 0\tLeader: 0\tReplicas: 3\tIsr: 3"),
        ["kafka" | "kafka-stored"] => server(call.ordinal()),
        ["kafka-topics"] => {
            let copies = if is_drained { "0,1,2" } else { "0,1,3" };
            let fresh = if is_no_controller {
                "\n\tTopic: fresh\tPartition: 0\tLeader: 3\tReplicas: 3\tIsr: 3"
            } else {
                ""
            };
            let topics = format!(
                "Topic: big\tTopicId: x\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: \n\
                 \tTopic: big\tPartition: 0\tLeader: 0\tReplicas: {copies}\tIsr: {copies}{fresh}"
            );
            prints(sections([("topics", topics.as_str())]))
        }
        ["kafka-voters"] => {
            let now = 1_795_201_835_918;
            let all = [0, 1, 2, 3]
                .map(|id| (id, 100, 0, now, if id == 0 { "Leader" } else { "Follower" }));
            prints(sections([(
                "voters",
                voters(&all[..if is_no_controller { 3 } else { 4 }]).as_str(),
            )]))
        }
        ["reassign", ..] => {
            is_drained = true;
            prints("")
        }
        ["remove-controller", ..] => {
            is_no_controller = true;
            prints("")
        }
        _ => None,
    });
    let output = scene
        .run(&[
            "scale-down",
            "kafka",
            "--replicas",
            "3",
            "--delete-pvcs",
            "--yes",
            "--timeout",
            "5s",
        ])
        .expect_exit(5);
    assert!(
        output.contains("1 partition still on kafka-3: this data arrived after the drain"),
        "{output:?}"
    );
    assert_eq!(
        (
            scene.names("pods").len(),
            scene.names("persistentvolumeclaims").len()
        ),
        (4, 4)
    );
}

#[test]
fn failed_controller_of_another_zone_does_not_count_for_the_quorum() {
    // One cluster with a StatefulSet for each zone: kafka-a, kafka-b and kafka-c. Node 2 in zone b
    // has failed.
    let scene = Scene::new("kafka-a", IMAGE, 1);
    let (now, an_hour_ago) = (1_795_205_435_918, 1_795_201_835_873);
    let all = [
        (3, 9000, 0, now, "Leader"),
        (1, 9000, 0, now - 38, "Follower"),
        (2, 1200, 7800, an_hour_ago, "Follower"),
    ];
    let topics = "Topic: t\tTopicId: x\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: \n\
                  \tTopic: t\tPartition: 0\tLeader: 3\tReplicas: 1,2,3\tIsr: 1,3\tElr: \
                  \tLastKnownElr: ";
    scene.exec(move |_, call| match call.args()[..] {
        ["kafka" | "kafka-stored"] => server(1),
        ["kafka-topics"] => prints(sections([("topics", topics)])),
        ["kafka-voters"] => prints(sections([("voters", voters(&all).as_str())])),
        _ => None,
    });
    let report = scene.status("kafka-a");
    let safe = &row(&report, "kafka-a-0")["safe"];
    assert_ne!(
        safe["answer"], "yes",
        "a controller that failed an hour ago counts for the quorum: {safe:?}"
    );
}

/// Answers for four brokers. Returns the changes that they receive; a reassignment ends at once.
fn brokers_with_throttles(scene: &Scene, mut is_throttled: bool) -> Arc<Mutex<Vec<String>>> {
    let changes = Arc::<Mutex<Vec<String>>>::default();
    let (received, mut copies) = (Arc::clone(&changes), "0,1,3");
    scene.exec(move |_, call| match call.args()[..] {
        ["kafka" | "kafka-stored"] => server(call.ordinal()),
        [action @ ("kafka-topics" | "describe"), ..] => {
            let throttle = "leader.replication.throttled.replicas=0:0,0:1,0:3,\
                            follower.replication.throttled.replicas=0:2";
            let topics = format!(
                "Topic: big\tTopicId: x\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: {}\n\
                 \tTopic: big\tPartition: 0\tLeader: 0\tReplicas: {copies}\tIsr: {copies}",
                if is_throttled { throttle } else { "" }
            );
            if action == "describe" {
                return prints(topics.replace('\n', "\u{1e}"));
            }
            prints(sections([("topics", topics.as_str())]))
        }
        ["kafka-voters"] => {
            let all =
                [0, 1, 2].map(|id| (id, 100, 0, 5, if id == 0 { "Leader" } else { "Follower" }));
            prints(sections([("voters", voters(&all).as_str())]))
        }
        ["reassign", _, plan, rate] => {
            (is_throttled, copies) = (
                true,
                if plan.contains("[0,1,2]") {
                    "0,1,2"
                } else {
                    "0,1,3"
                },
            );
            received.lock().unwrap().push(format!("{copies} at {rate}"));
            prints("")
        }
        [action @ ("remove-throttle" | "unregister"), ..] => {
            is_throttled &= action != "remove-throttle";
            received.lock().unwrap().push(action.to_owned());
            prints("")
        }
        _ => None,
    });
    changes
}

const THROTTLED: [&str; 7] = [
    "scale-down",
    "kafka",
    "--by",
    "1",
    "--throttle",
    "1MiB",
    "--yes",
];

#[test]
fn throttle_is_removed_after_the_reassignment_and_after_its_undo() {
    let scene = Scene::new("kafka", IMAGE, 4);
    let changes = brokers_with_throttles(&scene, false);
    scene.run(&THROTTLED).expect_exit(0);
    scene.run(&["undo", "kafka", "--yes"]).expect_exit(0);
    let expected = [
        "0,1,2 at 1048576",
        "remove-throttle",
        "unregister",
        "0,1,3 at 1048576",
        "remove-throttle",
    ];
    assert_eq!(*changes.lock().unwrap(), expected);
}

#[test]
fn throttle_of_another_user_is_not_overwritten() {
    let scene = Scene::new("kafka", IMAGE, 4);
    brokers_with_throttles(&scene, true);
    let output = scene.run(&THROTTLED).expect_exit(4);
    assert!(
        output.contains("the replication of big is already throttled"),
        "{output:?}"
    );
}

/// Answers for five brokers, of which the first `full` have no memory for a tool. Returns the pods
/// in which a tool was started.
fn brokers_without_memory(scene: &Scene, full: usize) -> Arc<Mutex<Vec<String>>> {
    let started = Arc::<Mutex<Vec<String>>>::default();
    let tools = Arc::clone(&started);
    let all = [0, 1, 2].map(|id| (id, 100, 0, 5, if id == 0 { "Leader" } else { "Follower" }));
    scene.exec(move |_, call| {
        let (name, text) = match call.args()[..] {
            ["kafka" | "kafka-stored"] => return server(call.ordinal()),
            ["kafka-topics"] => ("topics", topics()),
            ["kafka-voters"] => ("voters", voters(&all)),
            _ => return None,
        };
        if call.ordinal() < full {
            return exits(
                1,
                "the container has less than 64 MiB free below its memory limit",
            );
        }
        tools.lock().unwrap().push(call.pod.clone());
        prints(sections([(name, text.as_str())]))
    });
    started
}

#[test]
fn the_first_broker_with_free_memory_is_asked_about_the_cluster() {
    for (full, asked) in [(0, "kafka-0"), (3, "kafka-3")] {
        let scene = Scene::new("kafka", IMAGE, 5);
        let started = brokers_without_memory(&scene, full);
        let report = scene.status("kafka");
        assert_eq!(*started.lock().unwrap(), [asked; 2]);
        for pod in ["kafka-0", "kafka-4"] {
            assert_eq!(row(&report, pod)["safe"]["answer"], "yes", "{report}");
        }
    }
}

#[test]
fn without_free_memory_in_any_broker_the_screen_says_so() {
    let scene = Scene::new("kafka", IMAGE, 5);
    brokers_without_memory(&scene, 5);
    let output = scene.run(&["status", "kafka"]).expect_exit(0);
    assert!(
        output.contains("container main has less than 64 MiB free below its memory limit"),
        "{output:?}"
    );
}

#[test]
fn ten_thousand_partitions_are_shown_and_planned() {
    let scene = Scene::new("kafka", IMAGE, 3);
    let partition = |number: u32| {
        let (leader, follower) = (number % 3, (number + 1) % 3);
        format!(
            "\tTopic: orders.production.events-{}\tPartition: {}\tLeader: {leader}\tReplicas: \
             {leader},{follower}\tIsr: {leader},{follower}",
            number / 10,
            number % 10
        )
    };
    let all = (0..10_000).map(partition).collect::<Vec<_>>().join("\n");
    // The controllers run elsewhere.
    let now = 1_795_201_835_918;
    let quorum = [(7, "Leader"), (8, "Follower"), (9, "Follower")];
    let quorum = quorum.map(|(id, status)| (id, 100, 0, now, status));
    scene.exec(move |_, call| match call.args()[..] {
        ["kafka" | "kafka-stored"] => server(call.ordinal()),
        ["kafka-topics"] => prints(sections([("topics", all.as_str())])),
        ["kafka-voters"] => prints(sections([("voters", voters(&quorum).as_str())])),
        _ => None,
    });
    scene.assert_shown_and_planned("kafka");
}
