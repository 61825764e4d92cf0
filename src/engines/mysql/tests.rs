use super::{MARIADB, MYSQL, server};
use crate::engine_api::{ProbeAnswers, RemovalRequest};
use crate::engines::tests::{pod, probe_result, probe_stdout, read, recorded, roles, without_pod};
use crate::model::{
    Answer, Code, ContainerSpec, Finding, Known, Lag, Member, ObjectionKind, Pod, ProbeOutput,
    Role, Rule, Sessions, SyncState, Topology, Verdict, Workload,
};
use crate::plan::{Check, EngineCheck};

pub(in crate::engines::mysql) const NAMES: [&str; 3] = ["db-0", "db-1", "db-2"];

pub(in crate::engines::mysql) fn pods() -> Vec<Pod> {
    NAMES.map(pod).to_vec()
}

pub(in crate::engines::mysql) fn answer(folder: &str, scene: &str, pod: &str) -> ProbeOutput {
    probe_stdout(
        pod,
        server::ID,
        &recorded(&format!("{folder}/{scene}-{pod}.txt")),
    )
}

/// Reads a scene that was recorded on some of the members.
fn scene_of(folder: &str, scene: &str, names: &[&str]) -> Topology {
    let outputs: Vec<_> = names
        .iter()
        .map(|name| answer(folder, scene, name))
        .collect();
    let engine = if folder == MARIA { &MARIADB } else { &MYSQL };
    read(engine, &pods(), &outputs)
}

pub(in crate::engines::mysql) const MY: &str = "mysql/9.7.4";
pub(in crate::engines::mysql) const MARIA: &str = "mariadb/10.11.18";
pub(in crate::engines::mysql) const BOTH: [&str; 2] = [MY, MARIA];

fn scene(folder: &str, scene: &str) -> Topology {
    scene_of(folder, scene, &NAMES)
}

fn lag(bytes: u64, delay_ms: u64) -> Lag {
    Lag::new(Known::Value(bytes), Known::Value(delay_ms))
}

fn no_lag(why: &str) -> Lag {
    Lag::unknown(why)
}

fn codes(topology: &Topology) -> Vec<(Code, &str)> {
    topology
        .findings
        .iter()
        .map(|Finding { code, subject, .. }| (*code, &*subject.id().leak()))
        .collect()
}

const PRIMARY_AND_TWO: [Option<Role>; 3] = [
    Some(Role::Primary),
    Some(Role::Replica),
    Some(Role::Replica),
];

#[test]
fn healthy_members_are_read_completely() {
    for (folder, version) in [(MY, "9.7.4"), (MARIA, "10.11.18")] {
        let topology = scene(folder, "healthy");
        assert_eq!(topology.version, Known::Value(version.to_owned()));
        assert_eq!(roles(&topology), PRIMARY_AND_TWO);
        assert_eq!(
            (&topology.sync, without_pod(&topology)),
            (&None, Some(vec![])),
            "{folder}"
        );
        assert_eq!(topology.findings, [], "{folder}");
        let primary = &topology.members[0];
        let mut replicas = primary.followers.clone().unwrap();
        replicas.sort();
        assert_eq!(replicas, ["db-1", "db-2"], "{folder}");
        assert_eq!(
            (&primary.lag, &primary.receiving, primary.sync),
            (&None, &None, None),
            "{folder}"
        );
        for replica in &topology.members[1..] {
            assert_eq!(replica.lag, Some(lag(0, 0)), "{folder}");
            assert_eq!(replica.receiving, Some(Known::Value(true)), "{folder}");
            assert_eq!(
                replica.replication.as_deref(),
                Some("receiving"),
                "{folder}"
            );
            assert_eq!(
                (replica.replay_paused, replica.sync),
                (false, Some(SyncState::Async)),
                "{folder}"
            );
            assert_eq!(
                (&replica.followers, &replica.position),
                (&Some(vec![]), &primary.position),
                "{folder}"
            );
        }
    }
}

#[test]
fn a_stopped_applier_is_paused_and_its_lag_is_measured_in_the_primarys_binary_log() {
    for (folder, scene_name, bytes) in [
        (MY, "stopped", 1966 - 862),
        (MY, "rotated", 2010 + 477 - 862),
        (MARIA, "stopped", 1486 - 847),
        (MARIA, "rotated", 1530 + 581 - 847),
    ] {
        let topology = scene(folder, scene_name);
        let stopped = &topology.members[2];
        assert!(stopped.replay_paused, "{folder}");
        let delay_ms = Known::unknown("the applier is stopped");
        assert_eq!(
            stopped.lag,
            Some(Lag::new(Known::Value(bytes), delay_ms)),
            "{folder} {scene_name}"
        );
        assert_eq!(stopped.receiving, Some(Known::Value(true)), "{folder}");
        assert_eq!(
            stopped.replication.as_deref(),
            Some("receiving, applier stopped"),
            "{folder}"
        );
        assert_eq!(
            (topology.members[1].lag.clone(), codes(&topology)),
            (Some(lag(0, 0)), vec![]),
            "{folder}"
        );
    }
}

#[test]
fn a_disconnected_replica_has_no_lag_value_but_a_reason() {
    for folder in BOTH {
        let topology = scene(folder, "cut");
        let cut = &topology.members[1];
        assert_eq!(
            (cut.role.clone(), cut.receiving.clone()),
            (Known::Value(Role::Replica), Some(Known::Value(false)))
        );
        assert_eq!(cut.lag, Some(no_lag("disconnected")), "{folder}");
        assert!(cut.has_replication_error, "{folder}");
        let state = cut.replication.as_deref().unwrap();
        assert!(
            state.starts_with("connecting: error 1045: ") && state.contains("Access denied"),
            "{state}"
        );
        assert_eq!(topology.members[2].lag, Some(lag(0, 0)), "{folder}");
    }
}

#[test]
fn an_applier_error_is_reported_with_its_text() {
    for (folder, error) in [
        (MY, "error 1062: \"Coordinator stopped"),
        (MARIA, "error 1950: \"An attempt was made"),
    ] {
        let topology = scene(folder, "conflict");
        let broken = topology
            .findings
            .iter()
            .find(|one| one.code == Code::ReplicationBroken)
            .unwrap();
        assert!(
            broken
                .message()
                .starts_with(&format!("pod/db-1 stopped applying transactions: {error}")),
            "{broken:?}"
        );
        let member = &topology.members[1];
        assert!(!member.replay_paused, "{folder}: an error is not a pause");
        assert!(
            member
                .lag
                .as_ref()
                .is_some_and(|lag| lag.bytes.value().is_some_and(|bytes| *bytes > 0)),
            "{member:?}"
        );
    }
}

#[test]
fn errant_transactions_are_found_and_do_not_distort_the_lag() {
    for (folder, errant) in [
        (MY, "1516187e-e5b4-11f1-8337-9655e88af944:1"),
        (MARIA, "0-101-8"),
    ] {
        let topology = scene(folder, "errant");
        let expected = [
            (Code::ErrantTransactions, "pod/db-1"),
            (Code::ReplicaWritable, "pod/db-1"),
        ];
        assert_eq!(codes(&topology), expected, "{folder}");
        assert!(
            topology.findings[0]
                .message()
                .ends_with(&format!("that the primary does not have: {errant}")),
            "{folder}"
        );
        assert_eq!(
            roles(&topology),
            PRIMARY_AND_TWO,
            "{folder}: a writable replica is still a replica"
        );
        assert_eq!(topology.members[1].lag, Some(lag(0, 0)), "{folder}");
        let conflict = scene(folder, "conflict");
        assert_ne!(
            conflict.members[1].lag,
            Some(lag(0, 0)),
            "{folder}: as many transactions, but not the same"
        );
    }
}

#[test]
fn a_replica_probed_after_the_primary_has_no_lag_and_no_errant_transactions() {
    for folder in BOTH {
        let outputs = [
            answer(folder, "healthy", "db-0"),
            answer(folder, "stopped", "db-1"),
            answer(folder, "healthy", "db-2"),
        ];
        let topology = read(&MYSQL, &pods(), &outputs);
        assert_eq!(
            (topology.members[1].lag.clone(), codes(&topology)),
            (Some(lag(0, 0)), vec![]),
            "{folder}"
        );
    }
}

#[test]
fn lag_is_unknown_with_two_primaries() {
    for folder in BOTH {
        let topology = scene(folder, "split");
        assert_eq!(
            roles(&topology),
            [
                Some(Role::Primary),
                Some(Role::Replica),
                Some(Role::Primary)
            ],
            "{folder}"
        );
        assert_eq!(
            topology.members[1].lag,
            Some(no_lag("2 primaries")),
            "{folder}"
        );
    }
}

#[test]
fn lag_is_unknown_without_a_primary() {
    for (folder, scene) in [(MY, "cut"), (MARIA, "gone")] {
        let topology = scene_of(folder, scene, &["db-1"]);
        assert_eq!(
            roles(&topology),
            [None, Some(Role::Replica), None],
            "{folder}"
        );
        assert_eq!(
            topology.members[1].lag,
            Some(no_lag("no primary answered")),
            "{folder}"
        );
        assert_eq!(
            topology.members[1].receiving,
            Some(Known::Value(false)),
            "{folder}"
        );
        assert_eq!(
            topology.members[0].role,
            Known::unknown("no result"),
            "{folder}"
        );
    }
}

#[test]
fn replicas_of_replicas_are_recognised() {
    let topology = scene(MY, "chained");
    assert_eq!(roles(&topology), PRIMARY_AND_TWO);
    assert_eq!(topology.members[0].followers, Some(vec!["db-1".to_owned()]));
    assert_eq!(topology.members[1].followers, Some(vec!["db-2".to_owned()]));
    assert_eq!(without_pod(&topology), Some(vec![]));
    // The lag of a replica of a replica cannot be measured in the primary's binary log.
    let older = recorded("mysql/9.7.4/chained-db-2.txt").replace(":1-9", ":1-8");
    let outputs = [
        answer(MY, "chained", "db-0"),
        answer(MY, "chained", "db-1"),
        probe_stdout("db-2", server::ID, &older),
    ];
    let lag = read(&MYSQL, &pods(), &outputs).members[2]
        .lag
        .clone()
        .unwrap();
    assert_eq!(lag.bytes, Known::unknown("replicates through db-1"));
}

#[test]
fn a_channel_to_the_server_itself_is_no_source() {
    let replica =
        recorded(&format!("{MY}/healthy-db-1.txt")).replace("read_only\tON", "read_only\tOFF");
    let role_as = |name| {
        roles(&read(
            &MYSQL,
            &[pod(name)],
            &[probe_stdout(name, server::ID, &replica)],
        ))
    };
    assert_eq!(
        [role_as("db-1"), role_as("db-0")],
        [[Some(Role::Replica)], [Some(Role::Primary)]]
    );
}

#[test]
fn a_configured_delay_is_found() {
    let topology = scene(MY, "delayed");
    assert_eq!(codes(&topology), [(Code::ReplayDelayed, "pod/db-2")]);
    assert_eq!(
        topology.findings[0].message(),
        "pod/db-2 applies transactions with a configured delay of 600s"
    );
    let lag = topology.members[2].lag.clone().unwrap();
    assert!(lag.bytes.value().is_some_and(|bytes| *bytes > 0), "{lag:?}");
}

#[test]
fn semi_synchronous_replication_counts_the_replicas_that_acknowledge() {
    let states = |topology: &Topology| {
        topology
            .members
            .iter()
            .map(|member| member.sync)
            .collect::<Vec<_>>()
    };
    let both = scene(MY, "semisync");
    let rule = both.sync.clone().unwrap();
    assert_eq!((rule.wanted, rule.confirming), (1, Known::Value(2)));
    assert_eq!(
        states(&both),
        [None, Some(SyncState::Quorum), Some(SyncState::Quorum)]
    );
    let one = scene(MARIA, "semisync");
    assert_eq!(
        one.sync.clone().map(|rule| (rule.wanted, rule.confirming)),
        Some((1, Known::Value(1)))
    );
    assert_eq!(
        states(&one),
        [None, Some(SyncState::Async), Some(SyncState::Quorum)]
    );
    let off = scene(MY, "semisync-off");
    assert_eq!(
        (off.sync.clone(), off.members[1].sync),
        (None, Some(SyncState::Async))
    );
    assert!(
        codes(&off).contains(&(Code::SemiSyncOff, "pod/db-0")),
        "{:?}",
        codes(&off)
    );
    assert!(
        !codes(&both)
            .iter()
            .any(|(code, _)| *code == Code::SemiSyncOff)
    );
    // A replica that has the source side enabled, too, has no replicas of its own.
    let primary = recorded("mysql/9.7.4/semisync-off-db-0.txt")
        .replace("source_enabled\tON", "source_enabled\tOFF");
    let replica = recorded("mysql/9.7.4/semisync-off-db-1.txt")
        .replace("version\t", "rpl_semi_sync_source_enabled\tON\nversion\t")
        .replace(
            "Rpl_semi_sync_replica_status\t",
            "Rpl_semi_sync_source_status\tOFF\nRpl_semi_sync_replica_status\t",
        );
    assert!(
        replica.contains("rpl_semi_sync_source_enabled")
            && replica.contains("Rpl_semi_sync_source_status")
    );
    let outputs = [
        probe_stdout("db-0", server::ID, &primary),
        probe_stdout("db-1", server::ID, &replica),
    ];
    assert!(
        !codes(&read(&MYSQL, &pods()[..2], &outputs))
            .iter()
            .any(|(code, _)| *code == Code::SemiSyncOff)
    );
}

#[test]
fn sessions_are_counted_by_state() {
    for folder in BOTH {
        let topology = scene_of(folder, "sessions", &["db-0"]);
        let sessions = Sessions {
            active: 1,
            idle: 1,
            idle_in_transaction: 1,
            unclassified: 0,
        };
        assert_eq!(
            topology.members[0].sessions,
            Known::Value(sessions),
            "{folder}"
        );
    }
}

#[test]
fn a_registered_replica_without_a_pod_is_listed_only_when_all_members_respond() {
    let two: Vec<_> = ["db-0", "db-1"].map(pod).to_vec();
    let outputs = [answer(MY, "healthy", "db-0"), answer(MY, "healthy", "db-1")];
    assert_eq!(
        without_pod(&read(&MYSQL, &two, &outputs)),
        Some(vec!["server 102 (db-2.db)"])
    );
    assert_eq!(without_pod(&read(&MYSQL, &two, &outputs[..1])), None);
}

#[test]
fn a_registration_under_the_name_of_a_member_changes_no_role() {
    // The primary has no pod. db-1 lists db-2, whose own channel leads to the primary.
    let replicas = ["db-1", "db-2"].map(pod).to_vec();
    let outputs = [answer(MY, "chained", "db-1"), answer(MY, "healthy", "db-2")];
    let forged = read(&MYSQL, &replicas, &outputs);
    assert_eq!(forged.members[0].role, Known::Value(Role::Replica));
    assert_eq!(forged.members[0].followers, Some(Vec::new()));

    let outputs = [answer(MY, "chained", "db-1"), answer(MY, "chained", "db-2")];
    let genuine = read(&MYSQL, &replicas, &outputs);
    assert_eq!(genuine.members[0].role, Known::Value(Role::StandbyLeader));
}

#[test]
fn a_report_host_with_blanks_is_quoted() {
    let text = recorded("mysql/9.7.4/healthy-db-0.txt").replace("db-2.db", "so delete it");
    let outputs = [
        probe_stdout("db-0", server::ID, &text),
        answer(MY, "healthy", "db-1"),
    ];
    assert_eq!(
        without_pod(&read(&MYSQL, &pods()[..2], &outputs)),
        Some(vec!["server 102 (\"so delete it\")"])
    );
}

#[test]
fn servers_with_the_same_server_id_are_found() {
    let duplicate =
        recorded("mysql/9.7.4/healthy-db-2.txt").replace("server_id\t102", "server_id\t101");
    let outputs = [
        answer(MY, "healthy", "db-0"),
        answer(MY, "healthy", "db-1"),
        probe_stdout("db-2", server::ID, &duplicate),
    ];
    assert_eq!(
        codes(&read(&MYSQL, &pods(), &outputs)),
        [(Code::ServerIdShared, "pod/db-2")]
    );
}

#[test]
fn lag_without_gtids_is_measured_by_binary_log_position() {
    let plain = |name: &str| {
        let text = recorded(&format!("mysql/9.7.4/stopped-{name}.txt"))
            .replace("gtid_mode\tON", "gtid_mode\tOFF");
        probe_stdout(name, server::ID, &text)
    };
    let topology = read(&MYSQL, &pods(), &NAMES.map(plain));
    let bytes = |at: usize| {
        topology.members[at]
            .lag
            .as_ref()
            .map(|lag: &Lag| lag.bytes.clone())
    };
    assert_eq!(
        (bytes(1), bytes(2)),
        (Some(Known::Value(0)), Some(Known::Value(1966 - 862)))
    );
}

#[test]
fn a_read_only_server_without_a_source_is_detached() {
    let fenced =
        recorded("mysql/9.7.4/healthy-db-0.txt").replace("read_only\tOFF", "read_only\tON");
    let topology = read(
        &MYSQL,
        &pods(),
        &[probe_stdout("db-0", server::ID, &fenced)],
    );
    assert_eq!(roles(&topology)[0], Some(Role::Detached));
}

#[test]
fn errant_transactions_of_a_detached_server_are_found() {
    let left = |last: &str| {
        let fenced =
            recorded("mysql/9.7.4/healthy-db-0.txt").replace("read_only\tOFF", "read_only\tON");
        let primary = recorded("mysql/9.7.4/split-db-2.txt");
        let topology = read(
            &MYSQL,
            &pods(),
            &[
                probe_stdout("db-0", server::ID, &fenced.replace(":1-3", last)),
                probe_stdout("db-1", server::ID, &primary),
            ],
        );
        topology
            .findings
            .iter()
            .map(Finding::message)
            .collect::<Vec<_>>()
    };
    assert_eq!(left(":1-11"), [] as [&str; 0]);
    let found = left(":1-13");
    assert!(
        found[0].starts_with(
            "pod/db-0 does not replicate and has 2 transactions that the primary does not have: "
        ),
        "{found:?}"
    );
}

#[test]
fn a_replication_group_is_read_from_its_members_views() {
    let healthy = scene(MY, "group-healthy");
    assert_eq!(roles(&healthy), PRIMARY_AND_TWO);
    assert_eq!(healthy.title.as_deref(), Some("MySQL, Group Replication"));
    assert_eq!(healthy.cluster.as_deref(), Some("group of 3 members"));
    assert_eq!(
        (healthy.members[1].lag.clone(), codes(&healthy)),
        (Some(lag(0, 0)), vec![])
    );
    assert_eq!(
        (&healthy.objections, without_pod(&healthy)),
        (&vec![], Some(vec![]))
    );

    let left = scene(MY, "group-left");
    assert_eq!(
        roles(&left),
        [
            Some(Role::Primary),
            Some(Role::Replica),
            Some(Role::Detached)
        ]
    );
    assert_eq!(left.members[2].replication.as_deref(), Some("offline"));

    let killed = scene_of(MY, "group-killed", &["db-0", "db-1"]);
    assert_eq!(codes(&killed), [(Code::MemberDown, "pod/db-2")]);
    let against: Vec<_> = killed
        .objections
        .iter()
        .map(|one| {
            (
                one.about.as_ref().unwrap().as_str(),
                if one.is_unknown() {
                    Known::Unknown(one.reason.clone())
                } else {
                    Known::Value(one.reason.clone())
                },
            )
        })
        .collect();
    assert!(
        against.contains(&("db-1", Known::Value("db-2.db is unreachable".to_owned()))),
        "{against:?}"
    );

    let lost = scene_of(MY, "group-lost", &["db-1"]);
    assert_eq!(
        (roles(&lost)[1], lost.members[1].replication.as_deref()),
        (Some(Role::Detached), Some("sees 1 of 3"))
    );
    assert_eq!(codes(&lost), [(Code::MemberNotServing, "statefulset/db")]);
}

#[test]
fn a_member_of_a_group_in_use_is_up_to_date_if_it_has_applied_a_recent_transaction() {
    let with_times = |pod: &str, times: &str| {
        let table = format!("kubectl_stateful\ntimes\nnow_ms\tapplied_ms\n{times}\n");
        let logs = "kubectl_stateful\nlogs\n";
        recorded(&format!("{MY}/group-healthy-{pod}.txt")).replace(logs, &(table + logs))
    };
    let newer = "gtid_executed\t00000000-0000-0000-0000-000000000001:1,";
    let primary = with_times("db-0", "60000\tNULL").replace("gtid_executed\t", newer);
    let lag_after = |applied_ms: u64| {
        // The clock of the member does not matter.
        let member = with_times("db-1", &format!("0\t{applied_ms}"));
        let outputs = [
            probe_stdout("db-0", server::ID, &primary),
            probe_stdout("db-1", server::ID, &member),
        ];
        read(&MYSQL, &pods(), &outputs).members[1].lag.clone()
    };
    assert_eq!(lag_after(59_800), Some(Lag::of_timestamps(200)));
    let queued = "transactions are queued; Group Replication does not report their size";
    assert_eq!(lag_after(30_000), Some(no_lag(queued)));
}

#[test]
fn a_group_whose_primary_does_not_respond_keeps_its_majority() {
    assert!(!scene_of(MY, "group-healthy", &["db-1", "db-2"]).has_lost_majority);
    assert!(scene_of(MY, "group-lost", &["db-1"]).has_lost_majority);
}

#[test]
fn members_outside_their_group_are_standalone_primaries() {
    let offline = scene(MY, "group-offline");
    assert_eq!(roles(&offline), [Some(Role::Primary); 3]);
    // UNREACHABLE is never a member's own state, only the others report it.
    assert_eq!(roles(&scene(MY, "group-rejoined"))[2], Some(Role::Replica));
}

#[test]
fn galera_members_are_peers() {
    let healthy = scene(MARIA, "galera-healthy");
    assert_eq!(roles(&healthy), [Some(Role::Peer); 3]);
    assert_eq!(healthy.title.as_deref(), Some("MariaDB Galera"));
    assert_eq!(healthy.cluster.as_deref(), Some("cluster of 3, Primary"));
    assert_eq!((codes(&healthy), &healthy.objections), (vec![], &vec![]));
    assert!(
        healthy
            .members
            .iter()
            .all(|member| member.shown_as.as_deref() == Some("Synced"))
    );

    let desynced = scene(MARIA, "galera-desynced");
    assert_eq!(codes(&desynced), [(Code::MembersChanging, "pod/db-1")]);
    let against: Vec<_> = desynced
        .objections
        .iter()
        .map(|one| one.about.as_ref().unwrap().as_str())
        .collect();
    assert_eq!(against, ["db-0", "db-2"]);

    let lost = scene_of(MARIA, "galera-lost", &["db-0"]);
    assert_eq!(roles(&lost)[0], Some(Role::Detached));
    assert_eq!(codes(&lost), [(Code::MemberNotServing, "statefulset/db")]);
    // The state of members that do not respond is unknown.
    let expected = "no member of statefulset/db that responds is in the Primary Component";
    assert_eq!(lost.findings[0].message(), expected);
}

/// Returns the objections against removing db-2, and the checks that must hold afterwards.
fn removal(
    folder: &str,
    scene: &str,
    names: &[&str],
) -> (Vec<(&'static str, String)>, Vec<EngineCheck>) {
    let pods = pods();
    let pods: Vec<&Pod> = pods.iter().collect();
    let outputs: Vec<_> = names
        .iter()
        .map(|name| answer(folder, scene, name))
        .collect();
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let topology = MYSQL.read(&Workload::default(), &pods, &outputs);
    let answers = ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology: &topology,
    };
    let workload = Workload::default();
    let remaining = pods[..2].iter().map(|pod| (*pod, None)).collect();
    let request = RemovalRequest {
        removed_later: Vec::new(),
        throttle: None,
        workload: &workload,
        name: "db-2".into(),
        container: None,
        remaining,
    };
    let removal = MYSQL.removal(&answers, &request);
    let checks = removal.removed_when.into_iter().filter_map(|check| {
        if let Check::Engine(one) = check {
            Some(one)
        } else {
            None
        }
    });
    (
        removal
            .objections
            .into_iter()
            .map(|one| (one.rule.code(), one.reason))
            .collect(),
        checks.collect(),
    )
}

/// Judges a check by the answers of db-0 and db-1.
fn judged(check: &EngineCheck, folder: &str, scene: &str) -> Verdict {
    let pods: Vec<Pod> = ["db-0", "db-1"].map(pod).to_vec();
    let pods: Vec<&Pod> = pods.iter().collect();
    let outputs = ["db-0", "db-1"].map(|name| answer(folder, scene, name));
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let topology = MYSQL.read(&Workload::default(), &pods, &outputs);
    MYSQL.judge(
        check,
        &ProbeAnswers {
            pods: &pods,
            outputs: &outputs,
            topology: &topology,
        },
    )
}

#[test]
fn a_replica_is_removed_without_waiting_for_its_source() {
    for folder in [MY, MARIA] {
        assert_eq!(
            removal(folder, "healthy", &NAMES),
            (vec![], vec![]),
            "{folder}"
        );
    }
}

#[test]
fn a_member_with_replicas_or_errant_transactions_is_not_removed() {
    // The recorded chain with db-1 and db-2 exchanged.
    let renamed = |name: &str| {
        recorded(&format!("mysql/9.7.4/chained-{name}.txt")).replace("db-1.db", "db-2.db")
    };
    let chained = [("db-1", renamed("db-2")), ("db-2", renamed("db-1"))];
    let swapped = chained.map(|(name, text)| probe_stdout(name, server::ID, &text));
    let pods = pods();
    let pods: Vec<&Pod> = pods.iter().collect();
    let outputs = [
        answer(MY, "chained", "db-0"),
        swapped[0].clone(),
        swapped[1].clone(),
    ];
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let topology = MYSQL.read(&Workload::default(), &pods, &outputs);
    let answers = ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology: &topology,
    };
    let workload = Workload::default();
    let request = RemovalRequest {
        removed_later: Vec::new(),
        throttle: None,
        workload: &workload,
        name: "db-2".into(),
        container: None,
        remaining: Vec::new(),
    };
    let objections = MYSQL.removal(&answers, &request).objections;
    let cascade = objections
        .iter()
        .find(|one| one.rule == Rule::Cascade)
        .unwrap();
    assert_eq!(cascade.reason, "db-2 has replicas: db-1");

    let with_errant =
        recorded("mysql/9.7.4/errant-db-1.txt").replace("server_id\t101", "server_id\t102");
    let outputs = [
        answer(MY, "errant", "db-0"),
        probe_stdout("db-2", server::ID, &with_errant),
    ];
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let topology = MYSQL.read(&Workload::default(), &pods, &outputs);
    let answers = ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology: &topology,
    };
    let objections = MYSQL.removal(&answers, &request).objections;
    assert_eq!(
        objections
            .iter()
            .map(|one| one.rule.code())
            .collect::<Vec<_>>(),
        ["diverged"]
    );
}

#[test]
fn removal_from_a_group_or_galera_cluster_keeps_quorum_and_is_checked_on_the_others() {
    let (objections, checks) = removal(MY, "group-healthy", &NAMES);
    assert_eq!(
        objections,
        [("tolerance", "2 members would remain".to_owned())]
    );
    assert!(judged(&checks[0], MY, "group-healthy").is(ObjectionKind::Transient));
    assert_eq!(judged(&checks[0], MY, "group-left"), Verdict::Passes);

    let (objections, checks) = removal(MARIA, "galera-healthy", &NAMES);
    assert_eq!(
        objections,
        [("tolerance", "2 members would remain".to_owned())]
    );
    assert_eq!(checks[0].param("size"), "2");
    assert!(judged(&checks[0], MARIA, "galera-healthy").is(ObjectionKind::Transient));
    assert_eq!(judged(&checks[0], MARIA, "galera-left"), Verdict::Passes);
    let (objections, _) = removal(MARIA, "galera-desynced", &NAMES);
    assert!(
        objections.contains(&("quorumKept", "db-1 is Donor/Desynced".to_owned())),
        "{objections:?}"
    );
    let unknown = EngineCheck::new("other", &[], "");
    assert!(judged(&unknown, MY, "healthy").is(ObjectionKind::Permanent));
}

#[test]
fn incomplete_output_is_unknown() {
    for file in [
        "mysql/9.7.4/conflict-db-1",
        "mysql/9.7.4/group-healthy-db-0",
        "mariadb/10.11.18/galera-healthy-db-0",
    ] {
        let whole = recorded(&format!("{file}.txt"));
        for end in (0..whole.trim_end().len()).filter(|end| whole.is_char_boundary(*end)) {
            let topology = read(
                &MYSQL,
                &[pod("db-0")],
                &[probe_stdout("db-0", server::ID, &whole[..end])],
            );
            let why = topology.members[0]
                .role
                .why()
                .unwrap_or_else(|| panic!("{file} cut at {end}"));
            assert_eq!(topology.members[0], Member::unknown("db-0".into(), why));
            assert_eq!(
                (&topology.findings, without_pod(&topology), &topology.sync),
                (&vec![], None, &None)
            );
        }
    }
}

#[test]
fn unexpected_output_is_unknown() {
    let whole = recorded("mysql/9.7.4/healthy-db-1.txt");
    for text in [
        format!("Warning: hello\n{whole}"),
        format!("{whole}ERROR 1045 (28000)\n"),
        whole.replace("Replica_IO_Running", "Replica_IO"),
        whole.replace("read_only\tON", "read_only\t"),
        whole.replace("server_id\t101\n", ""),
        whole.replace("variables\n", "others\n"),
    ] {
        let topology = read(
            &MYSQL,
            &[pod("db-1")],
            &[probe_stdout("db-1", server::ID, &text)],
        );
        assert!(topology.members[0].role.why().is_some(), "{text}");
    }
}

#[test]
fn a_refused_password_is_unknown_with_the_servers_error() {
    let stderr =
        "ERROR 1045 (28000): Access denied for user 'root'@'localhost' (using password: YES)\n";
    let refused = Answer::Ended {
        exit_code: 76,
        stdout: String::new(),
        stderr: stderr.to_owned(),
    };
    let outputs = [
        answer(MY, "healthy", "db-0"),
        probe_result("db-1", server::ID, refused),
    ];
    let topology = read(&MYSQL, &pods(), &outputs);
    let why = format!("exit code 76: \"{}\"", stderr.trim());
    let expected = Member {
        rejects_login: true,
        ..Member::unknown("db-1".into(), &why)
    };
    assert_eq!(topology.members[1], expected);
}

#[test]
fn the_server_decides_between_mysql_and_mariadb() {
    let outputs = [answer(MARIA, "healthy", "db-0")];
    assert_eq!(
        read(&MYSQL, &pods(), &outputs).title.as_deref(),
        Some("MariaDB")
    );
    assert_eq!(
        read(&MARIADB, &pods(), &[answer(MY, "healthy", "db-0")])
            .title
            .as_deref(),
        Some("MySQL")
    );
}

#[test]
fn server_images_are_distinguished_from_their_companions() {
    let recognised = |image: &str| {
        let mut workload = Workload::default();
        let container = ContainerSpec {
            image: image.to_owned(),
            ports: vec![3306],
            ..ContainerSpec::default()
        };
        workload.template.containers = vec![container];
        crate::engines::recognise(&workload, None).1.engine
    };
    for (image, engine) in [
        ("mysql:9", "mysql"),
        ("docker.io/bitnami/mysql:8.4", "mysql"),
        ("percona/percona-server:8.0", "mysql"),
        ("percona/percona-xtradb-cluster:8.0", "mysql"),
        ("mysql/mysql-server:8.0", "mysql"),
        ("mariadb:10.11", "mariadb"),
        ("bitnami/mariadb-galera:11", "mariadb"),
        ("prom/mysqld-exporter", "generic"),
        ("mysql/mysql-router:8", "generic"),
        ("percona/percona-server-mongodb:6", "mongodb"),
        ("percona/percona-xtrabackup:8", "generic"),
        ("phpmyadmin:5", "generic"),
    ] {
        assert_eq!(recognised(image), engine, "{image}");
    }
}

#[test]
fn recordings_contain_no_secrets() {
    for folder in BOTH {
        for name in ["healthy-db-1", "cut-db-1"] {
            assert!(
                !recorded(&format!("{folder}/{name}.txt")).contains("hunter"),
                "{folder} {name}"
            );
        }
    }
}
