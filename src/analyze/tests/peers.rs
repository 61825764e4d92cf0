//! Clusters in which all members are peers: they have no primary and need none.

use super::build::*;
use crate::model::{Code, Known, Member, Objection, Role, Rule, Severity, Topology};

fn peer(pod: &str) -> Member {
    Member {
        role: Known::Value(Role::Peer),
        shown_as: Some("UN".to_owned()),
        ..Member::unknown(pod.into(), "")
    }
}

fn objection(pod: &str, rule: Rule, why: Known<String>) -> Objection {
    rule.for_now(why).about(pod.into())
}

/// A cluster of peers with one change.
fn peer_cluster(change: impl FnOnce(&mut TestCluster)) -> TestCluster {
    TestCluster::with(|cluster| {
        cluster.engine = "cassandra";
        cluster.topology = Topology {
            members: ["db-0", "db-1", "db-2"].map(peer).to_vec(),
            ..Topology::unknown([], "")
        };
        change(cluster);
    })
}

#[test]
fn a_cluster_of_peers_needs_no_primary() {
    let cluster = peer_cluster(|_| {});
    let report = cluster.report();
    assert_eq!(report.findings, []);
    assert_eq!(
        report.head.verdict.to_string(),
        "safe to stop: db-0..db-2, one at a time"
    );
    assert_eq!(report.head.primaries.value().map(Vec::len), Some(3));
    assert_eq!(
        [cluster.safe(0), cluster.safe(1), cluster.safe(2)],
        ["yes", "yes", "yes"]
    );
}

#[test]
fn an_objection_of_the_engine_applies_only_to_its_ordinal() {
    let cluster = peer_cluster(|cluster| {
        let known = Known::Value("k1 would keep 0 of 1 copies".to_owned());
        let unknown = Known::unknown("replication is not known (not asked)");
        cluster.topology.objections = vec![
            objection("db-0", Rule::Quorum, known.clone()),
            objection("db-1", Rule::Quorum, unknown),
        ];
    });
    assert_eq!(
        [cluster.safe(0), cluster.safe(1), cluster.safe(2)],
        ["no quorum", "unknown quorum", "yes"]
    );
    assert_eq!(
        cluster.report().head.verdict.to_string(),
        "safe to stop: db-2"
    );
}

#[test]
fn a_member_that_does_not_respond_is_unknown_and_the_others_are_not() {
    let cluster = peer_cluster(|cluster| {
        *cluster.member(2) = Member::unknown("db-2".into(), "no answer within 5s");
    });
    assert_eq!(
        [cluster.safe(0), cluster.safe(1), cluster.safe(2)],
        ["yes", "yes", "unknown roleUnknown"]
    );
    assert!(!cluster.has_finding(Code::NoPrimary));
    assert_eq!(
        cluster.finding(Code::ProbeFailed).severity,
        Severity::Warning
    );
}

#[test]
fn a_detached_member_accepts_no_writes() {
    let cluster = peer_cluster(|cluster| cluster.member(2).role = Known::Value(Role::Detached));
    assert_eq!(
        cluster.report().head.primaries.value().map(Vec::len),
        Some(2)
    );
    assert!(!cluster.has_finding(Code::NoPrimary));
}

#[test]
fn a_detached_member_does_not_turn_replicas_into_peers() {
    let detached =
        |cluster: &mut TestCluster| cluster.member(2).role = Known::Value(Role::Detached);
    let cluster = TestCluster::with(detached);
    assert!(!cluster.topology.is_peer_cluster());
    assert_eq!(
        cluster.report().head.primaries,
        Known::Value(vec!["db-0".into()])
    );
    let two = TestCluster::with(|cluster| {
        detached(cluster);
        cluster.member(1).role = Known::Value(Role::Primary);
    });
    assert!(two.has_finding(Code::TwoPrimaries));
    let none = TestCluster::with(|cluster| {
        detached(cluster);
        cluster.member(0).role = Known::Value(Role::Replica);
    });
    assert!(none.has_finding(Code::NoPrimary));
}

#[test]
fn pdbs_and_pod_states_count_for_peers_too() {
    let cluster = peer_cluster(|cluster| {
        cluster.snapshot.pdbs = vec![mk_pdb("db", 0)];
        cluster.not_ready(2);
    });
    assert_eq!(
        [cluster.safe(0), cluster.safe(1), cluster.safe(2)],
        ["no pdb", "no pdb", "no alreadyDown"]
    );
}

#[test]
fn peers_with_different_cluster_ids_are_reported() {
    let cluster = peer_cluster(|cluster| {
        for (ordinal, id) in ["a", "a", "b"].into_iter().enumerate() {
            cluster.member(ordinal).system_id = Some(id.to_owned());
        }
    });
    let message = cluster.finding(Code::SeparateCluster).message.to_string();
    assert_eq!(
        message,
        "pod/db-2 is in a separate cluster: another cluster ID than db-0 and db-1"
    );
    assert_eq!(cluster.safe(0), "no clusters");
}
