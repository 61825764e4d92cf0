//! Members whose engine needs steps before and after their downtime.

use super::reattach::network;
use super::{cluster, stages};
use crate::analyze::tests::build::TestCluster;
use crate::model::{Answer, ProbeOutput};
use crate::plan::{Check, Plan, RunId, Step, Undo};
use crate::planner::Situation;
use crate::planner::operations::migrate::{Migrate, migrate};

const ANSWERS: [&str; 3] = [
    include_str!("../../../../../tests/data/elasticsearch/opensearch-2.19.1/healthy-os-1.txt"),
    include_str!("../../../../../tests/data/elasticsearch/opensearch-2.19.1/healthy-os-2.txt"),
    include_str!("../../../../../tests/data/elasticsearch/opensearch-2.19.1/healthy-os-3.txt"),
];

/// Plans the migration of the last of three OpenSearch nodes, with recorded answers.
fn plan_migration(mut cluster: TestCluster) -> Plan {
    let answers = ANSWERS.iter().enumerate().map(|(ordinal, text)| {
        let pod = cluster
            .snapshot
            .pods
            .iter()
            .find(|pod| pod.meta.name == format!("db-{ordinal}"))
            .expect("a pod");
        ProbeOutput {
            obstacle: None,
            namespace: pod.meta.namespace.clone(),
            pod: pod.name(),
            pod_uid: pod.meta.uid.clone(),
            id: "elasticsearch".to_owned(),
            answer: Answer::Ended {
                exit_code: 0,
                stdout: (*text).to_owned(),
                stderr: String::new(),
            },
        }
    });
    cluster.snapshot.probes = answers.collect();
    let engine = crate::engines::by_name("elasticsearch").expect("an engine");
    let situation = Situation {
        engine,
        container: Some("search"),
        ..cluster.situation()
    };
    let id = RunId("20261121-093015-001".to_owned());
    migrate(
        &situation,
        &"db-2".into(),
        &Migrate::default(),
        id,
        cluster.snapshot.taken_at,
    )
    .expect("a plan")
}

fn describe_checks(checks: &[Check]) -> Vec<String> {
    checks.iter().map(ToString::to_string).collect()
}

fn describe_undo(step: &Step) -> Vec<String> {
    let Undo::Reverse(undo) = &step.undo else {
        panic!("{:?}", step.undo)
    };
    describe_checks(&undo.ensures)
}

#[test]
fn allocation_is_enabled_again_before_the_plan_waits_for_ready_pods() {
    let plan = plan_migration(cluster(|_| ()));
    let all: Vec<_> = "Protect Prepare Copy Measure disable Cordon hold evict Finish Reserve Swap \
                       AwaitMember enable Finalize"
        .split(' ')
        .collect();
    assert_eq!(stages(&plan), all);
    let pause = plan.downtime().unwrap();
    assert_eq!(
        (*pause.start(), *pause.end()),
        (7, 11),
        "it rejoins before its pod is ready"
    );
    let is_member = ["db-2 has rejoined the cluster"];
    assert_eq!(
        describe_checks(&plan.step(11).unwrap().ensures),
        [
            "db-2 is scheduled on node-4",
            "db-2 can start",
            is_member[0]
        ]
    );
    assert_eq!(
        describe_checks(&plan.step(12).unwrap().ensures),
        [
            "allocation of replicas is enabled",
            "cluster health is green",
            "db-2 can start",
            "db-2 is ready on node-4"
        ]
    );
    // The undo in its order: the member returns to its node, rejoins, and then the setting is
    // restored.
    assert_eq!(
        describe_undo(plan.step(5).unwrap()),
        [is_member[0], "db-2 can start"]
    );
    assert_eq!(
        describe_undo(plan.step(4).unwrap()),
        ["allocation of replicas is enabled",]
    );
}

#[test]
fn allocation_is_enabled_again_if_nothing_is_copied() {
    let plan = plan_migration(network(|_| ()));
    assert_eq!(
        stages(&plan),
        ["disable", "cordon", "evict", "wait", "enable"]
    );
    assert_eq!(
        describe_checks(&plan.step(3).unwrap().ensures),
        [
            "pod/db-2 is deleted",
            "spec.replicas is 3",
            "db-2 can start",
            "db-2 has rejoined the cluster"
        ]
    );
    let last = describe_checks(&plan.step(4).unwrap().ensures);
    assert_eq!(
        last[3..],
        [
            "db-2 is ready on a node other than node-3, with pv-2 attached there",
            "spec.replicas is 3"
        ]
    );
    let pause = plan.downtime().unwrap();
    assert_eq!((*pause.start(), *pause.end()), (2, 3));
}
