use super::build::*;
use crate::model::{
    ClaimPolicy, Known, Lag, Member, PodManagement, Resource, Role, SyncRule, SyncState,
    UpdateStrategy,
};

type Case = (&'static str, Change, [&'static str; 3]);

fn no_lag(cluster: &mut TestCluster, ordinal: usize) {
    cluster.member(ordinal).lag = Some(Lag::unknown("not said"));
}

fn sync(cluster: &mut TestCluster, wanted: u32, states: [SyncState; 2]) {
    let setting = "a test".to_owned();
    cluster.topology.sync = Some(SyncRule {
        setting,
        wanted,
        confirming: Known::Value(wanted),
    });
    cluster.member(1).sync = Some(states[0]);
    cluster.member(2).sync = Some(states[1]);
}

const BLOCKERS: &[Case] = &[
    ("healthy", |_| {}, ["no primary", "yes", "yes"]),
    (
        "a replica lags: then the other one is needed",
        |cluster| *cluster.member(2) = mk_replica("db-2", 18 << 20),
        ["no primary", "no lag", "yes"],
    ),
    (
        "a replica applies nothing",
        |cluster| cluster.member(2).replay_paused = true,
        ["no primary", "no lag", "yes"],
    ),
    (
        "a replica has stopped with an error",
        |cluster| cluster.member(2).incomplete = Some("has stopped".to_owned()),
        ["no primary", "no lag", "yes"],
    ),
    (
        "a replica is down",
        |cluster| cluster.not_ready(2),
        ["no primary", "no lastReplica", "no alreadyDown"],
    ),
    (
        "a lower ordinal is down under OrderedReady",
        |cluster| cluster.not_ready(1),
        [
            "no primary",
            "no alreadyDown",
            "no lowerOrdinals lastReplica",
        ],
    ),
    (
        "a lower ordinal is down under Parallel",
        |cluster| {
            cluster.set().pod_management = PodManagement::Parallel;
            cluster.not_ready(1);
        },
        ["no primary", "no alreadyDown", "no lastReplica"],
    ),
    (
        "a replica is disconnected",
        |cluster| cluster.member(2).receiving = Some(Known::Value(false)),
        ["no primary", "no lastReplica", "yes"],
    ),
    (
        "the lag of a needed copy is unknown",
        |cluster| no_lag(cluster, 2),
        ["no primary", "unknown lag", "yes"],
    ),
    (
        "the role of a possible copy is unknown",
        |cluster| *cluster.member(2) = Member::unknown("db-2".into(), "no answer within 5s"),
        ["no primary", "unknown lag", "unknown roleUnknown"],
    ),
    (
        "the primary is down",
        |cluster| cluster.not_ready(0),
        [
            "no primary alreadyDown",
            "no lowerOrdinals noPrimary",
            "no lowerOrdinals noPrimary",
        ],
    ),
    (
        "there is no primary",
        |cluster| *cluster.member(0) = mk_replica("db-0", 0),
        ["no noPrimary", "no noPrimary", "no noPrimary"],
    ),
    (
        "a running member did not report its role",
        |cluster| *cluster.member(0) = Member::unknown("db-0".into(), "no answer within 5s"),
        [
            "unknown noPrimary roleUnknown",
            "unknown noPrimary",
            "unknown noPrimary",
        ],
    ),
    (
        "a terminating member did not report its role",
        |cluster| {
            cluster.pod(0).meta.deleting = ago(10);
            *cluster.member(0) = Member::unknown("db-0".into(), "no answer within 5s");
        },
        [
            "no alreadyDown",
            "no lowerOrdinals noPrimary",
            "no lowerOrdinals noPrimary",
        ],
    ),
    (
        "two primaries",
        |cluster| *cluster.member(1) = mk_primary("db-1"),
        ["no twoPrimaries", "no twoPrimaries", "no twoPrimaries"],
    ),
    (
        "a standby cluster",
        |cluster| cluster.member(0).role = Known::Value(Role::StandbyLeader),
        ["no primary", "yes", "yes"],
    ),
    (
        "a PDB allows no disruption",
        |cluster| cluster.snapshot.pdbs = vec![mk_pdb("db", 0)],
        ["no primary pdb", "no pdb", "no pdb"],
    ),
    (
        "two PDBs",
        |cluster| cluster.snapshot.pdbs.push(mk_pdb("other", 1)),
        ["no primary pdb", "no pdb", "no pdb"],
    ),
    (
        "PDBs are forbidden",
        |cluster| cluster.gap(Resource::Pdbs, "forbidden"),
        ["no primary", "unknown pdb", "unknown pdb"],
    ),
    (
        "a PDB without status",
        |cluster| cluster.snapshot.pdbs[0].observed = false,
        ["no primary", "unknown pdb", "unknown pdb"],
    ),
    (
        "the only synchronous standby",
        |cluster| sync(cluster, 1, [SyncState::Sync, SyncState::Async]),
        ["no primary", "no syncStandby", "yes"],
    ),
    (
        "another standby would confirm instead",
        |cluster| sync(cluster, 1, [SyncState::Sync, SyncState::Potential]),
        ["no primary", "yes", "yes"],
    ),
    (
        "a quorum that needs both",
        |cluster| sync(cluster, 2, [SyncState::Quorum, SyncState::Quorum]),
        ["no primary", "no syncStandby", "no syncStandby"],
    ),
    (
        "another timeline",
        |cluster| cluster.member(2).timeline = Some(9),
        ["no primary", "no lastReplica", "no history"],
    ),
    (
        "a volume on a cordoned node",
        |cluster| cluster.node(1).unschedulable = true,
        ["no primary", "no node", "yes"],
    ),
    (
        "a terminating PVC",
        |cluster| cluster.claim(1).meta.deleting = ago(10),
        ["no primary", "no claim", "yes"],
    ),
    (
        "the StatefulSet is being deleted",
        |cluster| cluster.set().meta.deleting = ago(10),
        ["no primary deleting", "no deleting", "no deleting"],
    ),
];

#[test]
fn all_reasons_against_stopping_an_ordinal_are_listed() {
    for (case, change, expected) in BLOCKERS {
        let cluster = TestCluster::with(change);
        let answers = [cluster.safe(0), cluster.safe(1), cluster.safe(2)];
        assert_eq!(&answers.each_ref().map(String::as_str), expected, "{case}");
    }
}

const WITHOUT_ROLES: &[Case] = &[
    (
        "no roles",
        |_| {},
        [
            "unknown roleUnconfirmed",
            "unknown roleUnconfirmed",
            "unknown roleUnconfirmed",
        ],
    ),
    (
        "no quorum would remain",
        |cluster| cluster.not_ready(2),
        ["no quorum", "no quorum", "no alreadyDown"],
    ),
    (
        "one member is ready",
        |cluster| {
            cluster.not_ready(1);
            cluster.not_ready(2);
        },
        ["no lastCopy", "no alreadyDown", "no alreadyDown"],
    ),
];

#[test]
fn without_roles_no_pod_is_safe_to_stop() {
    for (case, change, expected) in WITHOUT_ROLES {
        let cluster = TestCluster::with(|cluster| {
            cluster.without_roles();
            cluster.snapshot.pdbs.clear();
            change(cluster);
        });
        let answers = [cluster.safe(0), cluster.safe(1), cluster.safe(2)];
        assert_eq!(&answers.each_ref().map(String::as_str), expected, "{case}");
    }
}

#[test]
fn a_pdb_speaks_only_for_its_own_members_that_show_no_roles() {
    let unknown = "unknown roleUnconfirmed";
    let cases: [(Change, &str); 6] = [
        (|_| {}, "yes"),
        (
            |cluster| cluster.snapshot.pdbs[0].expected_pods = 4,
            unknown,
        ),
        (
            |cluster| {
                cluster
                    .pod(1)
                    .meta
                    .labels
                    .extend(labels(&[("role", "learner")]));
            },
            unknown,
        ),
        (
            |cluster| {
                let hook = labels(&[("kubectl-stateful.io/hook-role", "false")]);
                cluster.set().meta.annotations.extend(hook);
            },
            unknown,
        ),
        (|cluster| cluster.not_ready(2), "no quorum"),
        (
            |cluster| cluster.snapshot.pdbs = vec![mk_pdb("db", 0)],
            "no pdb",
        ),
    ];
    for (change, expected) in cases {
        let cluster = TestCluster::with(|cluster| {
            cluster.without_roles();
            change(cluster);
        });
        assert_eq!(cluster.safe(0), expected);
    }
}

#[test]
fn a_role_in_another_statefulset_of_the_database_outweighs_a_pdb() {
    use crate::analyze::facts::context::DatabaseContext;
    use crate::analyze::facts::index::Index;
    use crate::analyze::facts::safety::relies_on_pdb;
    use crate::analyze::tests::build::{mk_pod, mk_set};

    let relies_beside = |pairs: &[(&str, &str)]| {
        let mut snapshot = TestCluster::healthy().snapshot;
        snapshot.workloads.push(mk_set("other", 1));
        let mut pod = mk_pod("other", 0, "node-1");
        pod.meta.labels.extend(labels(pairs));
        snapshot.pods.push(pod);
        let index = Index::new(&snapshot);
        let database = DatabaseContext::new(&index, &Vec::from_iter(&snapshot.workloads));
        relies_on_pdb(&database, &database.sets[0], "generic")
    };
    assert!(relies_beside(&[]));
    assert!(!relies_beside(&[("role", "primary")]));
}

#[test]
fn a_member_of_prometheus_needs_one_other_that_is_ready() {
    let safe = |image: &str, down: &[usize]| {
        let cluster = TestCluster::with(|cluster| {
            cluster.without_roles();
            cluster.snapshot.pdbs.clear();
            image.clone_into(&mut cluster.set().template.containers[0].image);
            for ordinal in down {
                cluster.not_ready(*ordinal);
            }
        });
        cluster.safe(0)
    };
    let prometheus = "quay.io/prometheus/prometheus:v3.5.0";
    assert_eq!(safe(prometheus, &[2]), "yes");
    assert!(safe(prometheus, &[1, 2]).starts_with("no lastCopy"));
    assert!(safe("qdrant/qdrant:v1", &[2]).starts_with("no quorum"));
}

#[test]
fn no_printed_command_creates_the_pdb_that_would_count_as_evidence() {
    let command_with = |change: Change| {
        let cluster = TestCluster::with(|cluster| {
            cluster.snapshot.pdbs.clear();
            change(cluster);
        });
        let finding = cluster.finding(crate::model::Code::PdbMissing);
        assert!(finding.options.iter().all(|one| one.command.is_none()));
        finding.next
    };
    assert!(command_with(|_| {}).is_some());
    assert_eq!(command_with(TestCluster::without_roles), None);
}

#[test]
fn a_peer_is_not_safe_to_stop_while_another_one_is_terminating() {
    let cluster = TestCluster::with(|cluster| {
        cluster
            .topology
            .members
            .iter_mut()
            .for_each(|member| member.role = Known::Value(Role::Peer));
        cluster.pod(2).meta.deleting = ago(10);
    });
    assert!(
        cluster.safe(0).contains("memberDown"),
        "{}",
        cluster.safe(0)
    );
}

#[test]
fn a_role_from_a_label_does_not_prove_an_up_to_date_replica() {
    let cluster = TestCluster::with(|cluster| {
        for member in &mut cluster.topology.members {
            (member.receiving, member.lag, member.sync) = (None, None, None);
        }
    });
    assert_eq!(cluster.safe(1), "unknown lag");
}

#[test]
fn the_only_member_is_never_safe() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().replicas = 1;
        cluster.snapshot.pods.truncate(1);
        cluster.topology.members.truncate(1);
    });
    assert_eq!(cluster.safe(0), "no primary lastCopy");
    assert_eq!(
        cluster.report().head.verdict.to_string(),
        "no pod is safe to stop"
    );
}

#[test]
fn a_pod_that_would_restart_with_a_broken_revision_is_not_safe_to_stop() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().update = UpdateStrategy::default();
        cluster.set().status.update_revision = "rev-2".to_owned();
        cluster
            .pod(2)
            .meta
            .labels
            .insert(crate::model::REVISION_LABEL.to_owned(), "rev-2".to_owned());
        cluster.not_ready(2);
    });
    assert_eq!(cluster.safe(1), "no rollout lastReplica");
}

#[test]
fn a_pod_whose_data_is_not_on_a_pvc_is_not_safe_to_stop() {
    let cluster = TestCluster::with(|cluster| {
        cluster.set().claim_templates.clear();
        for pod in &mut cluster.snapshot.pods {
            pod.claims.clear();
        }
    });
    assert_eq!(cluster.safe(1), "no ephemeral");
}

#[test]
fn unreadable_pods_are_unknown() {
    let cluster = TestCluster::with(|cluster| {
        cluster.snapshot.pods.clear();
        cluster.topology.members.clear();
        cluster.gap(Resource::Pods, "not in the file");
    });
    assert_eq!(cluster.safe(0), "unknown notRead");
}

#[test]
fn the_verdict_lists_the_pods_that_are_safe_to_stop() {
    let cases: [(Change, &str); 7] = [
        (|_| {}, "safe to stop: db-1 or db-2, one at a time"),
        (
            |cluster| *cluster.member(2) = mk_replica("db-2", 18 << 20),
            "safe to stop: db-2",
        ),
        (
            |cluster| cluster.snapshot.pdbs = vec![mk_pdb("db", 0)],
            "no pod is safe to stop",
        ),
        (
            |cluster| {
                cluster.without_roles();
                cluster.snapshot.pdbs.clear();
            },
            "unknown which pods are safe to stop: cluster role unknown (no engine recognised)",
        ),
        (
            |cluster| *cluster.member(0) = mk_replica("db-0", 0),
            "NO PRIMARY; no pod is safe to stop",
        ),
        (
            |cluster| *cluster.member(0) = Member::unknown("db-0".into(), "no answer"),
            "NO KNOWN PRIMARY; unknown which pods are safe to stop: it is unknown which member is \
             the primary",
        ),
        (
            |cluster| cluster.set().when_scaled = ClaimPolicy::Delete,
            "safe to stop: db-1 or db-2, one at a time",
        ),
    ];
    for (change, words) in cases {
        assert_eq!(
            TestCluster::with(change).report().head.verdict.to_string(),
            words
        );
    }
}
