use super::ENGINE;
use crate::engines::tests::{
    pod, probe_result, probe_stdout, read, recorded, removal_refusals, without_pod,
};
use crate::model::{
    Answer, Code, Known, Lag, Member, Pod, PodName, ProbeOutput, Role, Sessions, SyncRule,
    SyncState, Topology,
};

fn answer(pod: &str, file: &str) -> ProbeOutput {
    probe_stdout(
        pod,
        super::server::ID,
        &recorded(&format!("postgres/15/{file}-{pod}.json")),
    )
}

/// Reads the recordings of one scenario, one for each pod.
fn scene(answers: &[(&str, &str)]) -> Topology {
    let outputs: Vec<_> = answers
        .iter()
        .map(|(pod, file)| answer(pod, file))
        .collect();
    read(&ENGINE, &pods(), &outputs)
}

fn pods() -> [Pod; 3] {
    ["db-0", "db-1", "db-2"].map(pod)
}

fn all(file: &str) -> Topology {
    scene(&[("db-0", file), ("db-1", file), ("db-2", file)])
}

fn lag(bytes: u64, delay_ms: u64) -> Lag {
    Lag::new(Known::Value(bytes), Known::Value(delay_ms))
}

fn no_lag(why: &str) -> Lag {
    Lag::unknown(why)
}

fn roles(topology: &Topology) -> Vec<Option<Role>> {
    topology
        .members
        .iter()
        .map(|member| member.role.value().copied())
        .collect()
}

#[test]
fn all_values_of_healthy_members_are_read() {
    let topology = all("healthy");
    assert_eq!(topology.version, Known::Value("15.18".to_owned()));
    assert_eq!(
        roles(&topology),
        [
            Some(Role::Primary),
            Some(Role::Replica),
            Some(Role::Replica)
        ]
    );
    assert_eq!(
        (&topology.sync, without_pod(&topology), &topology.findings),
        (&None, Some(vec![]), &vec![])
    );
    let primary = Member {
        role: Known::Value(Role::Primary),
        timeline: Some(1),
        position: Some("0/4025A70".to_owned()),
        sessions: Known::Value(Sessions::default()),
        system_id: Some("7710407113430242395".to_owned()),
        initialised: "2026-11-20T23:57:31Z".parse().ok(),
        followers: Some(vec!["db-1".to_owned(), "db-2".to_owned()]),
        ..Member::unknown(PodName::from("db-0"), "")
    };
    assert_eq!(topology.members[0], primary);
    let replica = Member {
        pod: PodName::from("db-1"),
        role: Known::Value(Role::Replica),
        lag: Some(lag(0, 0)),
        receiving: Some(Known::Value(true)),
        replication: Some("streaming".to_owned()),
        sync: Some(SyncState::Async),
        slot: Some("db_1".to_owned()),
        followers: Some(Vec::new()),
        ..primary
    };
    assert_eq!(topology.members[1], replica);
    let slots: Vec<_> = topology
        .slots
        .iter()
        .map(|slot| (slot.name.as_str(), slot.active, slot.retained_bytes))
        .collect();
    assert_eq!(slots, [("db_1", true, Some(0)), ("db_2", true, Some(0))]);
}

#[test]
fn a_replica_queried_after_the_primary_has_no_lag() {
    let topology = scene(&[("db-0", "healthy"), ("db-1", "paused"), ("db-2", "healthy")]);
    assert_eq!(topology.members[1].lag, Some(lag(0, 0)));
}

#[test]
fn paused_replay_shows_as_lag_in_bytes_and_time() {
    let topology = all("paused");
    assert!(topology.members[2].replay_paused);
    assert_eq!(
        topology.members[2].lag,
        Some(lag(0x0429_8878 - 0x0402_5AA8, 39_208))
    );
    assert_eq!(topology.members[2].receiving, Some(Known::Value(true)));
    assert!(!topology.members[1].replay_paused);
    assert_eq!(topology.members[1].lag, Some(lag(0, 0)));
}

#[test]
fn a_restarted_replica_of_an_idle_primary_has_no_lag() {
    // Its receive LSN is the start of a segment, before its replay LSN.
    let topology = scene(&[
        ("db-0", "restarted"),
        ("db-1", "healthy"),
        ("db-2", "restarted"),
    ]);
    assert_eq!(topology.members[2].lag, Some(lag(0, 0)));
    assert_eq!(topology.members[2].position.as_deref(), Some("0/429A3A8"));
}

#[test]
fn the_lag_of_a_disconnected_replica_is_unknown() {
    let topology = all("gone");
    assert_eq!(topology.members[2].receiving, Some(Known::Value(false)));
    assert_eq!(topology.members[2].lag, Some(no_lag("disconnected")));
    assert_eq!(topology.members[2].replication, None);
    let slot = topology
        .slots
        .iter()
        .find(|slot| slot.name == "db_2")
        .unwrap();
    assert_eq!(
        (slot.active, slot.retained_bytes, slot.state.as_deref()),
        (false, Some(320_976), Some("reserved"))
    );
}

#[test]
fn lag_is_unknown_without_a_primary() {
    let topology = scene(&[("db-1", "disconnected"), ("db-2", "healthy")]);
    assert_eq!(
        roles(&topology),
        [None, Some(Role::Replica), Some(Role::Replica)]
    );
    assert_eq!(topology.members[1].receiving, Some(Known::Value(false)));
    for replica in &topology.members[1..] {
        assert_eq!(replica.lag, Some(no_lag("no primary responded")));
        assert_eq!(replica.sync, None);
    }
    assert_eq!(topology.version, Known::Value("15.18".to_owned()));
}

#[test]
fn lag_is_unknown_with_two_primaries() {
    let topology = all("split");
    assert_eq!(
        roles(&topology),
        [
            Some(Role::Primary),
            Some(Role::Primary),
            Some(Role::Replica)
        ]
    );
    let timelines: Vec<_> = topology
        .members
        .iter()
        .map(|member| member.timeline)
        .collect();
    // Right after its promotion, the control file of db-1 still has timeline 1.
    assert_eq!(timelines, [Some(1), Some(2), Some(1)]);
    assert_eq!(topology.members[2].lag, Some(no_lag("2 primaries")));
    assert_eq!(topology.sync, None);
}

#[test]
fn diverged_members_do_not_receive_the_primarys_wal() {
    let topology = all("diverged");
    assert_eq!(
        roles(&topology),
        [
            Some(Role::Replica),
            Some(Role::Primary),
            Some(Role::Replica)
        ]
    );
    // The WAL receiver of db-0 waits; db-2 streams from db-0.
    assert_eq!(topology.members[0].replication.as_deref(), Some("waiting"));
    for diverged in [&topology.members[0], &topology.members[2]] {
        assert_eq!(diverged.receiving, Some(Known::Value(false)));
        assert_eq!(
            diverged.lag,
            Some(no_lag("on timeline 1, the primary on 2"))
        );
    }
}

#[test]
fn the_lag_of_a_replica_with_another_system_identifier_is_unknown() {
    let other = recorded("postgres/15/healthy-db-1.json").replace("7710407113430242395", "1");
    let outputs = [
        answer("db-0", "healthy"),
        probe_stdout("db-1", super::server::ID, &other),
    ];
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        topology.members[1].lag,
        Some(no_lag("system identifier differs from the primary's"))
    );
}

#[test]
fn synchronous_standby_names_is_read_with_the_state_of_its_standbys() {
    let sync = |file: &str| {
        let topology = scene(&[("db-0", file), ("db-1", "healthy"), ("db-2", "healthy")]);
        let states: Vec<_> = topology.members.iter().map(|member| member.sync).collect();
        (
            topology.sync.map(
                |SyncRule {
                     setting,
                     wanted,
                     confirming,
                 }| (setting, wanted, confirming),
            ),
            states,
        )
    };
    let rule = |setting: &str, wanted, confirming| {
        Some((setting.to_owned(), wanted, Known::Value(confirming)))
    };
    let both = |first, second| vec![None, Some(first), Some(second)];
    let any = rule("ANY 1 (\"db-1\", \"db-2\")", 1, 2);
    assert_eq!(
        sync("sync-any"),
        (any, both(SyncState::Quorum, SyncState::Quorum))
    );
    let first = rule("FIRST 1 (\"db-1\", \"db-2\")", 1, 1);
    assert_eq!(
        sync("sync-first"),
        (first, both(SyncState::Sync, SyncState::Potential))
    );
    assert_eq!(
        sync("sync-missing"),
        (
            rule("absent", 1, 0),
            both(SyncState::Async, SyncState::Async)
        )
    );
    assert_eq!(
        sync("sync-local"),
        (None, both(SyncState::Async, SyncState::Async))
    );
}

#[test]
fn a_replica_that_does_not_respond_still_counts_as_synchronous() {
    let unresponsive = Answer::Ended {
        exit_code: 127,
        stdout: String::new(),
        stderr: "sh: 1: psql: not found\n".into(),
    };
    let outputs = [
        answer("db-0", "sync-any"),
        probe_result("db-1", super::server::ID, unresponsive),
    ];
    let topology = read(&ENGINE, &pods(), &outputs);
    let why = "exit code 127: \"sh: 1: psql: not found\"";
    let unresponsive = Member {
        sync: Some(SyncState::Quorum),
        slot: Some("db_1".to_owned()),
        ..Member::unknown("db-1".into(), why)
    };
    assert_eq!(topology.members[1], unresponsive);
    assert_eq!(topology.members[2].role, Known::unknown("no result"));
    assert_eq!(without_pod(&topology), Some(vec![]));
}

#[test]
fn sessions_are_counted_by_state() {
    let topology = scene(&[("db-0", "sessions")]);
    let sessions = Sessions {
        active: 1,
        idle: 1,
        idle_in_transaction: 2,
        ..Sessions::default()
    };
    assert_eq!(topology.members[0].sessions, Known::Value(sessions));
    let gone = topology
        .slots
        .iter()
        .find(|slot| slot.name == "gone")
        .unwrap();
    assert_eq!(
        (gone.active, gone.logical, gone.retained_bytes),
        (false, false, Some(19_499_400))
    );
    // One prepared transaction, two seconds old: no finding yet.
    assert_eq!(topology.findings, []);
}

#[test]
fn values_that_the_user_cannot_read_are_unknown_not_zero() {
    let topology = scene(&[("db-0", "restricted"), ("db-1", "restricted")]);
    let lacks = |view: &str| format!("user app cannot read {view}: it lacks role `pg_monitor`");
    assert_eq!(
        roles(&topology)[..2],
        [Some(Role::Primary), Some(Role::Replica)]
    );
    assert_eq!(
        topology.members[0].sessions,
        Known::unknown(lacks("pg_stat_activity"))
    );
    assert_eq!(
        topology.members[1].receiving,
        Some(Known::unknown(lacks("pg_stat_wal_receiver")))
    );
    assert_eq!(
        topology.members[1].lag,
        Some(no_lag(&lacks("pg_stat_wal_receiver")))
    );
}

#[test]
fn the_number_of_confirming_standbys_is_unknown_without_pg_monitor() {
    let hidden = recorded("postgres/15/restricted-db-0.json").replace(
        "\"synchronous_standby_names\": \"\"",
        "\"synchronous_standby_names\": \"*\"",
    );
    let topology = read(
        &ENGINE,
        &pods(),
        &[probe_stdout("db-0", super::server::ID, &hidden)],
    );
    let confirming = topology.sync.map(|rule| rule.confirming);
    let why = "user app cannot read pg_stat_replication: it lacks role `pg_monitor`";
    assert_eq!(confirming, Some(Known::unknown(why)));
}

#[test]
fn programs_that_only_read_wal_are_not_members() {
    let topology = scene(&[
        ("db-0", "receivewal"),
        ("db-1", "healthy"),
        ("db-2", "healthy"),
    ]);
    assert_eq!(without_pod(&topology), Some(vec![]));
}

#[test]
fn standbys_without_a_pod_are_listed() {
    let two = ["db-0", "db-1"].map(pod);
    let outputs = [answer("db-0", "healthy"), answer("db-1", "healthy")];
    assert_eq!(
        without_pod(&read(&ENGINE, &two, &outputs)),
        Some(vec!["db-2"])
    );
    let nameless = recorded("postgres/15/healthy-db-0.json").replace("\"db-2\"", "\"walreceiver\"");
    let topology = read(
        &ENGINE,
        &two,
        &[probe_stdout("db-0", "postgres", &nameless)],
    );
    assert_eq!(
        without_pod(&topology),
        Some(vec!["walreceiver at 127.0.0.1"])
    );
    // The primary did not respond, and its standbys are unknown.
    assert_eq!(without_pod(&read(&ENGINE, &two, &outputs[1..])), None);
}

#[test]
fn the_pod_of_a_standby_is_found_by_name_with_underscores_and_by_address() {
    let by = |name: &str, address: &str| {
        let text = recorded("postgres/15/sync-first-db-0.json")
            .replace(
                "\"application_name\": \"db-1\"",
                &format!("\"application_name\": \"{name}\""),
            )
            .replace("127.0.0.1", "10.9.9.9");
        let mut pods = pods();
        pods[1].ip = Some(address.to_owned());
        // Its address would contradict the one in the recording.
        pods[2].ip = None;
        let topology = read(&ENGINE, &pods, &[probe_stdout("db-0", "postgres", &text)]);
        (
            topology.members[1].sync,
            topology.members_without_pod.value().cloned(),
        )
    };
    assert_eq!(
        by("db_1", "10.0.0.1"),
        (Some(SyncState::Sync), Some(vec![]))
    );
    assert_eq!(
        by("walreceiver", "10.9.9.9"),
        (Some(SyncState::Sync), Some(vec![]))
    );
    assert_eq!(
        by("walreceiver", "10.0.0.1"),
        (None, Some(vec!["walreceiver at 10.9.9.9".to_owned()]))
    );
}

#[test]
fn a_standby_with_the_name_of_a_connected_member_is_not_that_member() {
    let mut state: serde_json::Value =
        serde_json::from_str(&recorded("postgres/15/sync-first-db-0.json")).unwrap();
    state["standbys"] = serde_json::json!([
        {"pid": 1, "application_name": "db-1", "client_addr": "10.9.9.9", "sync_state": "sync"},
        {"pid": 2, "application_name": "db-1", "client_addr": "10.0.0.1", "sync_state": "async"},
    ]);
    let mut pods = pods();
    pods[1].ip = Some("10.0.0.1".to_owned());
    let topology = read(
        &ENGINE,
        &pods,
        &[probe_stdout("db-0", "postgres", &state.to_string())],
    );
    assert_eq!(topology.members[1].sync, Some(SyncState::Async));
    assert_eq!(without_pod(&topology), Some(vec!["db-1"]));
}

#[test]
fn a_standby_does_not_stand_in_for_a_member_that_is_down() {
    let sync_of_member = |address: &str| {
        let mut state: serde_json::Value =
            serde_json::from_str(&recorded("postgres/15/sync-first-db-0.json")).unwrap();
        state["standbys"] = serde_json::json!([
            {"pid": 1, "application_name": "db-1", "client_addr": address, "sync_state": "sync"},
            {"pid": 2, "application_name": "db-2", "client_addr": "10.0.0.2"},
        ]);
        let mut pods = pods();
        pods[1].ip = Some("10.0.0.1".to_owned());
        pods[2].ip = Some("10.0.0.2".to_owned());
        let outputs = [probe_stdout("db-0", "postgres", &state.to_string())];
        read(&ENGINE, &pods, &outputs).members[1].sync
    };
    assert_eq!(sync_of_member("10.0.0.1"), Some(SyncState::Sync));
    assert_eq!(sync_of_member("10.9.9.9"), None);
}

#[test]
fn a_configured_replay_delay_and_failing_archiving_are_found() {
    let topology = scene(&[("db-0", "delayed"), ("db-2", "delayed")]);
    assert_eq!(
        topology.members[2].lag,
        Some(lag(0x0433_6F48 - 0x042E_8950, 9_342))
    );
    let [delayed] = topology.findings.as_slice() else {
        panic!("{:?}", topology.findings)
    };
    assert_eq!(delayed.code, Code::ReplayDelayed);
    assert_eq!(
        delayed.message(),
        "pod/db-2 replays WAL 10m late (recovery_min_apply_delay)"
    );
    let archiver = scene(&[("db-1", "archiver")]);
    let [failing] = archiver.findings.as_slice() else {
        panic!("{:?}", archiver.findings)
    };
    assert_eq!(failing.code, Code::ArchivingFails);
    assert_eq!(
        failing.message(),
        "pod/db-1 cannot archive WAL file 000000020000000000000004 (3 failed attempts)"
    );
}

#[test]
fn version_17_is_read_too_and_logical_decoders_are_not_members() {
    let recorded = |pod: &str, file: &str| {
        probe_stdout(
            pod,
            "postgres",
            &recorded(&format!("postgres/17/{file}.json")),
        )
    };
    let outputs = [
        recorded("db-0", "logical-db-0"),
        recorded("db-1", "logical-db-1"),
    ];
    let topology = read(&ENGINE, &["db-0", "db-1"].map(pod), &outputs);
    assert_eq!(topology.version, Known::Value("17.11".to_owned()));
    assert_eq!(roles(&topology), [Some(Role::Primary), Some(Role::Replica)]);
    assert_eq!(topology.members[1].lag, Some(lag(0, 0)));
    assert_eq!(topology.members[1].sync, Some(SyncState::Quorum));
    assert_eq!(without_pod(&topology), Some(vec![]));
    let kinds: Vec<_> = topology
        .slots
        .iter()
        .map(|slot| (slot.name.as_str(), slot.logical, slot.active))
        .collect();
    assert_eq!(kinds, [("changes", true, true), ("db_1", false, true)]);
}

#[test]
fn a_lost_synchronous_standby_does_not_count_as_confirming() {
    let lost = probe_stdout("db-0", "postgres", &recorded("postgres/17/lost-db-0.json"));
    let topology = read(&ENGINE, &["db-0", "db-1"].map(pod), &[lost]);
    assert_eq!(
        topology.sync.map(|rule| (rule.wanted, rule.confirming)),
        Some((1, Known::Value(0)))
    );
    let unresponsive = Member {
        slot: Some("db_1".to_owned()),
        ..Member::unknown("db-1".into(), "no result")
    };
    assert_eq!(topology.members[1], unresponsive);
}

#[test]
fn forgotten_prepared_transactions_are_found() {
    let old = recorded("postgres/15/sessions-db-0.json")
        .replace("\"oldest_ms\": 2079", "\"oldest_ms\": 11520000");
    let topology = read(&ENGINE, &pods(), &[probe_stdout("db-0", "postgres", &old)]);
    let [finding] = topology.findings.as_slice() else {
        panic!("{:?}", topology.findings)
    };
    assert_eq!(
        finding.message(),
        "pod/db-0 has 1 prepared transaction, the oldest is 3h12m old"
    );
}

#[test]
fn truncated_output_makes_the_member_unknown() {
    for (name, file) in [
        ("db-0", "15/sessions-db-0"),
        ("db-1", "15/paused-db-1"),
        ("db-0", "17/logical-db-0"),
    ] {
        let whole = recorded(&format!("postgres/{file}.json"));
        for end in (0..whole.trim_end().len()).filter(|end| whole.is_char_boundary(*end)) {
            let topology = read(
                &ENGINE,
                &[pod(name)],
                &[probe_stdout(name, "postgres", &whole[..end])],
            );
            let why = topology.members[0]
                .role
                .why()
                .unwrap_or_else(|| panic!("{file} cut at {end}"));
            assert_eq!(topology.members[0], Member::unknown(name.into(), why));
            assert_eq!(
                (topology.slots, topology.findings, topology.sync),
                (vec![], vec![], None)
            );
        }
    }
}

#[test]
fn output_with_other_text_in_it_makes_the_member_unknown() {
    let whole = recorded("postgres/15/healthy-db-0.json");
    let half = whole.len() / 2;
    for text in [
        format!("{whole}{whole}"),
        format!("NOTICE: hello\n{whole}"),
        format!("{whole}ERROR: goodbye"),
        format!("{}WARNING\n{}", &whole[..half], &whole[half..]),
        whole.replace("\"in_recovery\": false", "\"in_recovery\": null"),
        whole.replace("\"in_recovery\": false, ", ""),
        whole.replace("0/4025A70", "nowhere"),
    ] {
        let topology = read(
            &ENGINE,
            &[pod("db-0")],
            &[probe_stdout("db-0", "postgres", &text)],
        );
        assert!(topology.members[0].role.why().is_some(), "{text}");
    }
}

#[test]
fn recordings_contain_no_password() {
    // The recorded standbys had `password=hunter2` in their primary_conninfo.
    for file in [
        "15/healthy-db-1",
        "15/gone-db-1",
        "15/diverged-db-0",
        "17/logical-db-1",
    ] {
        let text = recorded(&format!("postgres/{file}.json"));
        assert!(
            !text.contains("conninfo") && !text.contains("hunter2"),
            "{file}"
        );
    }
}

#[test]
fn a_standby_with_wal_that_the_primary_has_not_sent_has_no_lag_of_zero() {
    let lag_with = |older: &[&str]| {
        let mut primary: serde_json::Value =
            serde_json::from_str(&recorded("postgres/17/promote-db-0.json")).unwrap();
        for field in older {
            *primary.pointer_mut(field).unwrap() = "0/50521A0".into();
        }
        let outputs = [
            ("db-0", primary.to_string()),
            ("db-1", recorded("postgres/17/promote-db-1.json")),
        ];
        let outputs = outputs.map(|(pod, text)| probe_stdout(pod, super::server::ID, &text));
        read(&ENGINE, &pods(), &outputs).members[1].lag.clone()
    };
    assert_eq!(
        lag_with(&["/current_lsn"]),
        Some(lag(0, 0)),
        "the standby was queried later"
    );
    assert_eq!(
        lag_with(&["/current_lsn", "/standbys/0/sent_lsn"]),
        Some(no_lag("16B ahead of the primary"))
    );
}

#[test]
fn a_standby_that_is_down_is_not_removed_while_another_one_names_its_address() {
    let mut pods = pods();
    pods[2].ip = Some("10.0.0.72".to_owned());
    let refusals = |host: &str| {
        let mut standby: serde_json::Value =
            serde_json::from_str(&recorded("postgres/15/healthy-db-1.json")).unwrap();
        standby["primary_host"] = host.into();
        let outputs = [
            answer("db-0", "healthy"),
            probe_stdout("db-1", super::PROBE_ID, &standby.to_string()),
        ];
        removal_refusals(&ENGINE, &pods, &outputs, "db-2")
    };
    assert_eq!(refusals("10.0.0.72"), ["cascade: db-2 has replicas: db-1"]);
    assert_eq!(refusals("10.0.0.7"), [""; 0]);
}
