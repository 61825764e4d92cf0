use super::build::*;
use crate::model::{
    Answer, Code, Finding, Known, Member, ProbeOutput, Resource, Role, Severity, Slot, Subject,
    SyncRule, Topology,
};

fn slot(pod: &str, active: bool, retained: u64) -> Slot {
    Slot {
        pod: pod.into(),
        name: "old".to_owned(),
        reader: None,
        logical: false,
        active,
        is_of_rebuild: false,
        retained_bytes: Some(retained),
        spare_bytes: None,
        state: None,
    }
}

fn failed(pod: &str, why: &str) -> ProbeOutput {
    ProbeOutput {
        obstacle: None,
        namespace: "shop".into(),
        pod: pod.into(),
        pod_uid: format!("uid-{pod}").into(),
        id: "state".to_owned(),
        answer: Answer::Failed(why.to_owned()),
    }
}

#[test]
fn a_precaution_does_not_explain_why_a_member_does_not_serve() {
    let cluster = TestCluster::with(|cluster| {
        cluster.member(2).role = Known::Value(Role::Detached);
        let pod = cluster.member(2).pod.clone();
        cluster.topology.findings = vec![Finding::new(
            Severity::Warning,
            Code::PersistenceOff,
            &pod,
            "does not persist data",
        )];
    });
    assert!(cluster.has_finding(Code::MemberNotServing));
}

#[test]
fn a_read_only_member_stays_so_while_the_primary_may_lack_its_pod() {
    let mut cluster = TestCluster::with(|cluster| {
        cluster.member(0).role = Known::Value(Role::Detached);
        cluster.snapshot.probes.push(ProbeOutput {
            id: "clients".to_owned(),
            answer: Answer::Ended {
                exit_code: 0,
                stdout: "read-only read_only".to_owned(),
                stderr: String::new(),
            },
            ..failed("db-0", "")
        });
    });
    assert!(cluster.has_finding(Code::PrimaryReadOnly));

    cluster.remove_pod(2);
    assert!(!cluster.has_finding(Code::PrimaryReadOnly));
}

#[test]
fn two_writable_members_are_two_primaries() {
    let cluster = TestCluster::with(|cluster| {
        *cluster.member(1) = mk_primary("db-1");
        cluster.member(1).timeline = Some(5);
    });
    let finding = cluster.finding(Code::TwoPrimaries);
    assert_eq!(
        finding.message.to_string(),
        "statefulset/db has 2 primaries: db-0 (timeline 4) and db-1 (timeline 5)"
    );
    assert_eq!(
        cluster.report().head.verdict.to_string(),
        "TWO PRIMARIES; no pod is safe to stop"
    );
    assert!(!TestCluster::healthy().has_finding(Code::TwoPrimaries));
}

#[test]
fn replicas_without_a_primary_are_critical() {
    let cluster = TestCluster::with(|cluster| {
        *cluster.member(0) = mk_replica("db-0", 0);
        for member in &mut cluster.topology.members {
            member.receiving = Some(Known::Value(false));
        }
    });
    let finding = cluster.finding(Code::NoPrimary);
    assert_eq!(
        finding.message.to_string(),
        "statefulset/db has no primary: none of its 3 members accepts writes"
    );
    assert_eq!(
        cluster.report().head.verdict.to_string(),
        "NO PRIMARY; no pod is safe to stop"
    );
    assert_eq!(cluster.report().head.primaries, Known::Value(Vec::new()));
    assert!(!cluster.has_finding(Code::ReplicaDisconnected));
}

#[test]
fn a_member_with_an_unknown_role_may_be_the_primary() {
    let unreported = |receiving: bool| {
        TestCluster::with(|cluster| {
            *cluster.member(0) = Member::unknown("db-0".into(), "no answer within 5s");
            for ordinal in 1..3 {
                cluster.member(ordinal).receiving = Some(Known::Value(receiving));
            }
        })
    };
    let finding = unreported(false).finding(Code::NoPrimary);
    assert_eq!(
        (finding.severity, finding.message.to_string().as_str()),
        (
            Severity::Critical,
            "statefulset/db has no known primary: the role of db-0 is unknown (no answer within 5s)"
        )
    );
    assert_eq!(
        unreported(true).finding(Code::NoPrimary).severity,
        Severity::Warning
    );
}

#[test]
fn a_standby_leader_or_unknown_roles_are_not_reported_as_no_primary() {
    let standby =
        TestCluster::with(|cluster| cluster.member(0).role = Known::Value(Role::StandbyLeader));
    assert!(!standby.has_finding(Code::NoPrimary));
    assert!(!TestCluster::with(TestCluster::without_roles).has_finding(Code::NoPrimary));
}

#[test]
fn a_replica_that_receives_no_changes_is_disconnected() {
    let cluster = TestCluster::with(|cluster| {
        cluster.member(1).receiving = Some(Known::Value(false));
        cluster.member(1).replication = Some("in archive recovery".to_owned());
    });
    assert_eq!(
        cluster
            .finding(Code::ReplicaDisconnected)
            .message
            .to_string(),
        "pod/db-1 receives no changes (in archive recovery)"
    );
    let unknown =
        TestCluster::with(|cluster| cluster.member(1).receiving = Some(Known::unknown("not said")));
    assert!(!unknown.has_finding(Code::ReplicaDisconnected));
}

#[test]
fn a_member_with_another_timeline_or_cluster_id_has_diverged() {
    let newer = TestCluster::with(|cluster| cluster.member(1).timeline = Some(5));
    assert_eq!(
        newer.finding(Code::TimelineDiverged).message.to_string(),
        "pod/db-1 is on timeline 5, db-0 is on 4"
    );
    let older = TestCluster::with(|cluster| {
        cluster.member(1).timeline = Some(3);
        cluster.member(1).receiving = Some(Known::Value(false));
    });
    assert!(
        newer
            .finding(Code::TimelineDiverged)
            .why
            .starts_with("it must be rewound")
    );
    assert!(
        older
            .finding(Code::TimelineDiverged)
            .why
            .starts_with("it may only be behind")
    );
    assert!(!older.has_finding(Code::ReplicaDisconnected));
    let foreign = TestCluster::with(|cluster| cluster.member(1).system_id = Some("99".to_owned()));
    assert_eq!(
        foreign.finding(Code::TimelineDiverged).message.to_string(),
        "pod/db-1 has the data of a different cluster than db-0: cluster ID 99, not 71"
    );
}

#[test]
fn a_streaming_replica_on_an_older_timeline_has_not_diverged() {
    let cluster = TestCluster::with(|cluster| cluster.member(1).timeline = Some(3));
    assert!(!cluster.has_finding(Code::TimelineDiverged));
}

#[test]
fn data_of_two_clusters_is_reported_even_without_a_primary() {
    let cluster = TestCluster::with(|cluster| {
        cluster.member(0).role = Known::Value(Role::Replica);
        cluster.member(1).system_id = Some("99".to_owned());
        cluster.member(2).system_id = None;
    });
    assert_eq!(
        cluster.finding(Code::TimelineDiverged).message.to_string(),
        "statefulset/db has members of 2 different clusters"
    );
}

#[test]
fn lag_is_reported_only_above_the_limit() {
    let cluster = TestCluster::with(|cluster| *cluster.member(2) = mk_replica("db-2", 18 << 20));
    assert_eq!(
        cluster.finding(Code::LagHigh).message.to_string(),
        "pod/db-2 is 18Mi (4s) behind, limit 16Mi (--max-lag)"
    );
    assert!(
        !TestCluster::with(|cluster| *cluster.member(2) = mk_replica("db-2", 16 << 20))
            .has_finding(Code::LagHigh)
    );
    let unknown = TestCluster::with(|cluster| cluster.member(2).lag = None);
    assert!(!unknown.has_finding(Code::LagHigh));
}

#[test]
fn paused_replay_is_reported() {
    let cluster = TestCluster::with(|cluster| cluster.member(2).replay_paused = true);
    assert_eq!(
        cluster.finding(Code::ReplayPaused).message.to_string(),
        "pod/db-2 has replay paused"
    );
    assert!(!TestCluster::healthy().has_finding(Code::ReplayPaused));
}

#[test]
fn too_few_synchronous_standbys_are_critical() {
    let rule = |confirming| {
        TestCluster::with(|cluster| {
            let setting = "ANY 2 (db_1, db_2)".to_owned();
            cluster.topology.sync = Some(SyncRule {
                setting,
                wanted: 2,
                confirming,
            });
        })
    };
    let finding = rule(Known::Value(1)).finding(Code::SyncStandbyMissing);
    assert_eq!(
        (finding.severity, finding.message.to_string().as_str()),
        (
            Severity::Critical,
            "statefulset/db has 1 of 2 synchronous replicas (ANY 2 (db_1, db_2))"
        )
    );
    assert!(!rule(Known::Value(2)).has_finding(Code::SyncStandbyMissing));
    assert!(!rule(Known::unknown("not said")).has_finding(Code::SyncStandbyMissing));
}

#[test]
fn an_inactive_slot_retains_wal() {
    let with = |slot: Slot| TestCluster::with(|cluster| cluster.topology.slots = vec![slot]);
    let finding = with(slot("db-0", false, 2 * GIB)).finding(Code::SlotInactive);
    assert_eq!(
        (finding.severity, finding.message.to_string().as_str()),
        (
            Severity::Warning,
            "pod/db-0 retains 2Gi of WAL for inactive replication slot old"
        )
    );
    assert_eq!(
        with(slot("db-0", false, 10 * GIB))
            .finding(Code::SlotInactive)
            .severity,
        Severity::Critical
    );
    assert!(!with(slot("db-0", true, 10 * GIB)).has_finding(Code::SlotInactive));
    assert!(!with(slot("db-1", false, 1024)).has_finding(Code::SlotInactive));
    let two = TestCluster::with(|cluster| {
        cluster.topology.slots = vec![
            slot("db-0", false, GIB),
            Slot {
                name: "new".to_owned(),
                ..slot("db-0", false, 2 * GIB)
            },
        ];
    });
    let reported = two.findings(Code::SlotInactive);
    assert_eq!(reported.len(), 1);
    assert_eq!(
        reported[0].message.to_string(),
        "pod/db-0 retains WAL for inactive slots: replication slot old (1Gi) and replication slot \
         new (2Gi)"
    );
    assert_eq!(
        with(slot("db-0", false, 96))
            .finding(Code::SlotInactive)
            .severity,
        Severity::Note
    );
    let limited = with(Slot {
        spare_bytes: Some(GIB),
        ..slot("db-0", false, 10 * GIB)
    })
    .finding(Code::SlotInactive);
    assert_eq!(
        (limited.severity, limited.why.without_flags().as_str()),
        (
            Severity::Warning,
            "after 1Gi more WAL the slot is invalidated and its replica or subscriber must be \
             re-cloned"
        )
    );
    let lost = with(Slot {
        state: Some("lost".to_owned()),
        ..slot("db-0", false, 0)
    });
    assert_eq!(
        lost.finding(Code::SlotInactive).message.to_string(),
        "pod/db-0 has replication slot old, which was invalidated (wal_status lost)"
    );
}

#[test]
fn the_last_connection_of_a_removed_replica_is_no_member() {
    let is_reported = |host: &str| {
        let mut cluster = TestCluster::healthy();
        cluster.topology.authority = crate::model::Authority::DataDirectory;
        cluster.topology.members_without_pod = Known::Value(vec![format!("server 9 ({host})")]);
        cluster.has_finding(Code::MemberWithoutPod)
    };
    assert!(!is_reported("db-3.db.shop.svc"));
    assert!(is_reported("db-3.db.other.svc") && is_reported("copy-3.db.shop.svc"));
}

#[test]
fn members_without_pod_and_pods_without_member_are_reported() {
    let non_member = TestCluster::with(|cluster| {
        cluster.topology.members_without_pod = Known::Value(vec!["db-9".to_owned()]);
    });
    assert_eq!(
        non_member
            .finding(Code::MemberWithoutPod)
            .message
            .to_string(),
        "statefulset/db has member db-9, which has no pod"
    );
    let unknown = TestCluster::with(|cluster| drop(cluster.topology.members.remove(2)));
    assert_eq!(
        unknown.finding(Code::PodWithoutMember).message.to_string(),
        "pod/db-2 runs without being a member of the cluster"
    );
    assert!(!TestCluster::healthy().has_finding(Code::MemberWithoutPod));
    assert!(!TestCluster::healthy().has_finding(Code::PodWithoutMember));
}

#[test]
fn a_service_or_label_for_writes_must_not_select_a_replica() {
    let mislabelled = |cluster: &mut TestCluster| {
        cluster
            .pod(1)
            .meta
            .labels
            .insert("example.com/role".to_owned(), "primary".to_owned());
    };
    let finding = TestCluster::with(mislabelled).finding(Code::WritesToReplica);
    assert_eq!(
        finding.message.to_string(),
        "pod/db-1 is labelled example.com/role=primary despite being a replica"
    );
    let with_service = TestCluster::with(|cluster| {
        mislabelled(cluster);
        let selector = [("app", "db"), ("example.com/role", "primary")];
        cluster
            .snapshot
            .services
            .push(mk_service("db-rw", &selector));
    });
    assert_eq!(
        with_service
            .finding(Code::WritesToReplica)
            .message
            .to_string(),
        "service/db-rw sends writes to db-1, which is a replica"
    );
    let right = TestCluster::with(|cluster| {
        cluster
            .pod(0)
            .meta
            .labels
            .insert("example.com/role".to_owned(), "primary".to_owned());
    });
    assert!(!right.has_finding(Code::WritesToReplica));
}

#[test]
fn a_service_for_writes_that_selects_one_pod_must_select_the_primary() {
    let pinned = |name: &str, pod: &str| {
        TestCluster::with(|cluster| {
            let selector = [("statefulset.kubernetes.io/pod-name", pod)];
            cluster.snapshot.services.push(mk_service(name, &selector));
        })
    };
    let finding = pinned("db-primary", "db-1").finding(Code::WritesToReplica);
    assert_eq!(
        next(&finding).as_deref(),
        Some(
            "kubectl patch service db-primary --type merge -p \
             '{\"spec\":{\"selector\":{\"statefulset.kubernetes.io/pod-name\":\"db-0\"}}}' -n shop"
        )
    );
    assert!(!pinned("db-primary", "db-0").has_finding(Code::WritesToReplica));
    assert!(!pinned("db-1-debug", "db-1").has_finding(Code::WritesToReplica));
}

#[test]
fn members_that_do_not_respond_are_one_finding_per_reason() {
    let cluster = TestCluster::with(|cluster| {
        cluster.topology =
            Topology::unknown(["db-0".into(), "db-1".into(), "db-2".into()], "no answer");
        let why = "no answer within 5s";
        cluster.snapshot.probes = vec![
            failed("db-0", why),
            failed("db-1", why),
            failed("db-2", "psql: not found"),
        ];
    });
    let messages: Vec<_> = cluster
        .findings(Code::ProbeFailed)
        .into_iter()
        .map(|finding| finding.message.to_string())
        .collect();
    assert_eq!(
        messages,
        [
            "pods db-0 and db-1 have an unknown role: no answer within 5s",
            "pod/db-2 has an unknown role: psql: not found"
        ]
    );
}

#[test]
fn members_that_were_not_queried_are_not_reported_as_failed() {
    let cluster = TestCluster::with(|cluster| {
        cluster.topology =
            Topology::unknown(["db-0".into(), "db-1".into(), "db-2".into()], "not asked");
        cluster.gap(Resource::Probes, "not asked (--no-probe)");
    });
    assert!(!cluster.has_finding(Code::ProbeFailed));
    assert_eq!(
        cluster.finding(Code::NotRead).message.to_string(),
        "roles unknown (not asked (--no-probe))"
    );
    assert!(!TestCluster::with(TestCluster::without_roles).has_finding(Code::ProbeFailed));
}

#[test]
fn the_output_of_an_earlier_pod_is_ignored() {
    let cluster = TestCluster::with(|cluster| {
        let mut old = failed("db-0", "no answer within 5s");
        old.pod_uid = "uid-before".into();
        cluster.snapshot.probes = vec![old];
    });
    assert!(!cluster.has_finding(Code::ProbeFailed));
}

#[test]
fn findings_of_the_engine_are_included() {
    let cluster = TestCluster::with(|cluster| {
        cluster.topology.findings = vec![Finding::new(
            Severity::Warning,
            Code::FailoverPaused,
            Subject::Set("db".into()),
            "is paused",
        )];
    });
    assert_eq!(
        cluster.finding(Code::FailoverPaused).message.to_string(),
        "statefulset/db is paused"
    );
    assert!(!TestCluster::healthy().has_finding(Code::FailoverPaused));
}
