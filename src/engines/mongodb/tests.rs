use super::ENGINE;
use crate::engines::tests::{
    blockers_of, judge, objection_texts, pod, probe_stdout, read, recorded, removal,
    removal_refusals, replace_in_outputs, role_names, shown_states, why,
};
use crate::model::{Known, Lag, Pod, ProbeOutput};
use crate::plan::{Effect, EngineCheck, Undo};

fn pods() -> Vec<Pod> {
    (0..3)
        .map(|ordinal| pod(&format!("orders-mongo-{ordinal}")))
        .collect()
}

/// The recorded output of one member.
fn output(scene: &str, ordinal: usize) -> String {
    recorded(&format!(
        "mongodb/8.0.23/{scene}-orders-mongo-{ordinal}.txt"
    ))
}

fn answers(scene: &str, ordinals: &[usize]) -> Vec<ProbeOutput> {
    let answer = |at: &usize| {
        probe_stdout(
            &format!("orders-mongo-{at}"),
            "mongodb",
            &output(scene, *at),
        )
    };
    ordinals.iter().map(answer).collect()
}

const NO_QUORUM_LEFT: &str = "quorum: 1 of 3 voters would remain; a quorum needs 2";

#[test]
fn a_member_that_the_primary_does_not_list_is_reported_with_the_command_that_adds_it() {
    let findings_with = |name: &str| {
        let own = probe_stdout(name, "mongodb", &output("not-initiated", 3));
        read(
            &ENGINE,
            &[pod("orders-mongo-0"), pod(name)],
            &[answers("healthy", &[0]), vec![own]].concat(),
        )
        .findings
    };
    assert_eq!(findings_with("orders-mongo-2"), []);
    assert_eq!(
        findings_with("orders-mongo-3")[0].why,
        "it is no copy of the data; `rs.add(HOST)` adds it"
    );
}

#[test]
fn roles_lag_and_sessions_are_read() {
    let topology = read(&ENGINE, &pods(), &answers("healthy", &[0, 1, 2]));
    assert_eq!(topology.version, Known::Value("8.0.23".to_owned()));
    assert_eq!(role_names(&topology), ["primary", "replica", "replica"]);
    let replica = &topology.members[1];
    assert_eq!(replica.lag, Some(Lag::NONE));
    assert_eq!(replica.receiving, Some(Known::Value(true)));
    assert_eq!(
        replica
            .sessions
            .value()
            .map(|sessions| sessions.unclassified),
        Some(5)
    );
    assert_eq!(
        topology.cluster.as_deref(),
        Some("replica set orders, 3 members")
    );
    assert_eq!(blockers_of(&topology, "orders-mongo-1"), [] as [&str; 0]);
    // The third member is healthy for the others, but did not respond.
    let topology = read(&ENGINE, &pods(), &answers("healthy", &[0, 1]));
    assert_eq!(blockers_of(&topology, "orders-mongo-0"), [NO_QUORUM_LEFT]);
}

#[test]
fn other_versions_are_read() {
    for version in ["7.0.34", "8.3.7"] {
        let text = recorded(&format!("mongodb/{version}/healthy-orders-mongo-1.txt"));
        let outputs = [
            answers("healthy", &[0, 2]),
            vec![probe_stdout("orders-mongo-1", "mongodb", &text)],
        ]
        .concat();
        let topology = read(&ENGINE, &pods(), &outputs);
        assert_eq!(
            role_names(&topology),
            ["primary", "replica", "replica"],
            "{version}"
        );
        assert_eq!(
            topology.members[1].receiving,
            Some(Known::Value(true)),
            "{version}"
        );
        assert_eq!(
            blockers_of(&topology, "orders-mongo-1"),
            [] as [&str; 0],
            "{version}"
        );
    }
}

#[test]
fn the_lag_of_a_secondary_is_measured_as_time() {
    let topology = read(&ENGINE, &pods(), &answers("lagging", &[0, 2]));
    let lag = topology.members[2].lag.clone().expect("a lag");
    assert_eq!(
        (lag.is_short_delay(), lag),
        (false, Lag::of_timestamps(21_000))
    );
}

#[test]
fn with_one_member_down_no_other_is_safe_to_stop() {
    let topology = read(&ENGINE, &pods(), &answers("one-down", &[0, 1]));
    assert_eq!(blockers_of(&topology, "orders-mongo-0"), [NO_QUORUM_LEFT]);
    assert_eq!(blockers_of(&topology, "orders-mongo-1"), [NO_QUORUM_LEFT]);
}

#[test]
fn an_arbiter_does_not_count_for_majority_writes() {
    let arbiter = r#""members":[{"name":"arbiter-0:27017","stateStr":"ARBITER"},{"_id":0,"name""#;
    let outputs = replace_in_outputs(
        &answers("healthy", &[0, 1, 2]),
        r#""members":[{"_id":0,"name""#,
        arbiter,
    );
    let outputs = replace_in_outputs(
        &outputs,
        r#""votingMembersCount":3"#,
        r#""votingMembersCount":4"#,
    );
    let no_writes =
        "inSync: replica set orders would accept no writes (with write concern majority)";
    assert_eq!(
        blockers_of(&read(&ENGINE, &pods(), &outputs), "orders-mongo-1"),
        [no_writes]
    );
}

#[test]
fn without_a_quorum_there_is_no_primary() {
    let topology = read(&ENGINE, &pods(), &answers("quorum-lost", &[0]));
    assert_eq!(role_names(&topology), ["replica", "?", "?"]);
    assert_eq!(topology.members[0].receiving, Some(Known::Value(false)));
    assert_eq!(
        blockers_of(&topology, "orders-mongo-0"),
        ["quorum: 0 of 3 voters would remain; a quorum needs 2"]
    );
}

#[test]
fn without_a_login_the_role_is_known_but_not_the_voters() {
    let topology = read(&ENGINE, &pods(), &answers("no-login", &[1]));
    assert_eq!(role_names(&topology)[1], "replica");
    let unknown = "quorum? the voting members are unknown (no response for status)";
    assert_eq!(blockers_of(&topology, "orders-mongo-1"), [unknown]);
}

#[test]
fn members_that_are_neither_primary_nor_secondary_are_detached() {
    let one = |scene, ordinal| {
        let topology = read(
            &ENGINE,
            &[pod(&format!("orders-mongo-{ordinal}"))],
            &answers(scene, &[ordinal]),
        );
        assert_eq!(
            topology.members[0].stores_data,
            Known::Value(scene != "arbiter")
        );
        assert_eq!(role_names(&topology), ["detached"]);
        shown_states(&topology)[0].unwrap().to_owned()
    };
    assert_eq!(one("arbiter", 3), "arbiter");
    assert_eq!(one("not-initiated", 3), "not in a replica set");
    assert_eq!(one("removed", 2), "not in a replica set");
}

#[test]
fn a_standalone_server_is_a_primary_but_a_router_is_not() {
    let outputs = answers("standalone", &[0]);
    assert_eq!(
        role_names(&read(&ENGINE, &pods()[..1], &outputs)),
        ["primary"]
    );
    let router = replace_in_outputs(
        &outputs,
        "\"readOnly\"",
        "\"msg\":\"isdbgrid\",\"readOnly\"",
    );
    assert_eq!(role_names(&read(&ENGINE, &pods()[..1], &router)), ["?"]);
}

#[cfg(target_os = "linux")]
#[test]
fn warnings_of_mongosh_are_not_part_of_the_output() {
    let client = [(
        "mongosh",
        "echo 'Warning: Could not access file: ENOENT'; echo '# end'",
    )];
    let argv = crate::engine_api::script::probe_argv(
        &[super::operations::CLIENT, include_str!("probe.sh")].concat(),
        &[],
    );
    assert_eq!(
        crate::engines::tests::programs::probe_output(&argv, "", &[], &client),
        "# end"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_change_that_needs_a_default_write_concern_is_not_repeated() {
    use crate::model::Outcome;

    let argv = super::operations::REMOVE
        .argv(&["db-3:27017".to_owned()])
        .unwrap();
    let remove = |client: &str| crate::engines::tests::programs::run(&argv, &[("mongosh", client)]);
    assert!(matches!(remove(""), Outcome::Done(_)));
    assert!(matches!(
        remove("echo 'MongoServerSelectionError: connect ECONNREFUSED'; exit 1"),
        Outcome::Again(_)
    ));
    assert!(matches!(
        remove("echo 'Use the setDefaultRWConcern command'; exit 1"),
        Outcome::Failed(_)
    ));
}

#[test]
fn a_member_is_removed_from_the_replica_set_before_its_pod() {
    let outputs = answers("healthy", &[0, 1]);
    let plan = removal(
        &ENGINE,
        &pods(),
        &outputs,
        "orders-mongo-2",
        &["orders-mongo-0", "orders-mongo-1"],
    );
    let too_small = "tolerance: 2 members would remain (at least 3 members must remain to survive \
                     the loss of one)";
    assert_eq!(objection_texts(&plan), [too_small]);
    let Effect::Poll { pod, operation, .. } = &plan.before[0].effect else {
        panic!("a command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    let host = "orders-mongo-2.orders-mongo.shop.svc.cluster.local:27017";
    assert_eq!(
        (pod.name.as_str(), &argv[4..]),
        ("orders-mongo-0", [host.to_owned()].as_slice())
    );
    // Undo adds it with its previous settings.
    let Undo::Reverse(reversal) = &plan.before[0].undo else {
        panic!("a reversible step")
    };
    let Effect::Poll { operation, .. } = &reversal.effect else {
        panic!("a command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    assert!(
        argv[4] == host && argv[5].contains("\"priority\":1"),
        "{argv:?}"
    );
}

#[test]
fn a_member_is_not_removed_when_the_others_could_not_elect_a_primary() {
    let plan = removal(
        &ENGINE,
        &pods(),
        &answers("one-down", &[0, 1]),
        "orders-mongo-1",
        &["orders-mongo-0", "orders-mongo-2"],
    );
    assert_eq!(
        objection_texts(&plan)[0],
        "quorumKept: 1 of 2 voters would remain; a quorum needs 2 (a majority of the remaining \
         voters must be up)"
    );
    let unknown = removal_refusals(
        &ENGINE,
        &pods(),
        &answers("no-login", &[1]),
        "orders-mongo-2",
    );
    let why =
        "notRead: the state of orders-mongo-2 in the cluster is unknown (no response for status)";
    assert_eq!(unknown, [why]);
}

#[test]
fn a_removed_member_is_not_confused_with_a_listed_member_of_another_statefulset() {
    // The configuration lists an arbiter of another StatefulSet instead of the member.
    let outputs = replace_in_outputs(
        &answers("healthy", &[0, 1]),
        "orders-mongo-2.orders-mongo",
        "arbiter-0.arbiter",
    );
    let refusals =
        |outputs: &[ProbeOutput]| removal_refusals(&ENGINE, &pods(), outputs, "orders-mongo-2");
    let why = "notRead: the state of orders-mongo-2 in the cluster is unknown (it may be one of \
               the listed members)";
    assert_eq!(refusals(&outputs), [why]);
    let own = probe_stdout("orders-mongo-2", "mongodb", &output("removed", 2));
    assert_eq!(
        refusals(&[outputs.clone(), vec![own]].concat()),
        [] as [&str; 0]
    );
    for (set, count) in [("orders", 0), ("other", 1)] {
        let as_in_4_2 = output("removed", 2).replace(
            r#""isreplicaset""#,
            &format!(r#""setName":"{set}","isreplicaset""#),
        );
        let own = probe_stdout("orders-mongo-2", "mongodb", &as_in_4_2);
        assert_eq!(
            refusals(&[outputs.clone(), vec![own]].concat()).len(),
            count
        );
    }
    let own = probe_stdout("orders-mongo-2", "mongodb", &output("standalone", 0));
    let why = "copyKept: orders-mongo-2 is not in the cluster of the remaining members, but serves \
               data of its own";
    assert_eq!(refusals(&[outputs, vec![own]].concat()), [why]);
}

#[test]
fn a_member_is_removed_only_when_all_others_report_it() {
    let host = "orders-mongo-2.orders-mongo.shop.svc.cluster.local:27017";
    let evaluate = |code: &str, outputs: &[ProbeOutput]| {
        let check = EngineCheck::new(code, &[("pod", "orders-mongo-2"), ("id", host)], "");
        why(judge(&ENGINE, &pods(), outputs, &check))
    };
    let outputs = answers("healthy", &[0, 1]);
    assert_eq!(
        (
            evaluate("listed", &outputs),
            evaluate("replicating", &outputs)
        ),
        (
            String::new(),
            "orders-mongo-2 does not replicate yet".to_owned()
        )
    );
    assert_eq!(evaluate("replicating", &answers("healthy", &[0, 1, 2])), "");
    assert_eq!(
        evaluate("unlisted", &outputs),
        "orders-mongo-0 still lists orders-mongo-2"
    );
    let without = answers("removed", &[0, 1, 2]);
    assert_eq!(evaluate("unlisted", &without), "");
    assert_eq!(
        evaluate("unlisted", &without[..1]),
        "orders-mongo-1 does not report its member list (no result)"
    );
}
