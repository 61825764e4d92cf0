use super::ENGINE;
use crate::engine::tests::{
    blockers_of, judge, objection_texts, pod, probe_stdout, read, recorded, removal, removal_refusals,
    replace_in_outputs, role_names, scene, why,
};
use crate::model::{Known, Lag, Pod, ProbeOutput};
use crate::plan::{Effect, EngineCheck, Undo};

fn pods() -> Vec<Pod> {
    (0..3).map(|ordinal| pod(&format!("orders-mongo-{ordinal}"))).collect()
}

/// Output of a primary and a secondary, made from the same documents with another `self`.
fn answers(status: &str) -> Vec<ProbeOutput> {
    let text = |hello| {
        let output = scene("mongodb/documented", &[("hello", hello), ("status", status)]);
        output.replace("# end", "# version\n\"7.0.14\"\n# connections\n12\n# end")
    };
    let primary = text("hello-primary");
    let own = "\"self\":true,";
    let other = text("hello-secondary").replace(own, "").replace("{\"_id\":1,", "{\"self\":true,\"_id\":1,");
    vec![probe_stdout("orders-mongo-0", "mongodb", &primary), probe_stdout("orders-mongo-1", "mongodb", &other)]
}

#[test]
fn a_member_that_the_primary_does_not_list_is_reported_with_the_command_that_adds_it() {
    let findings_with = |name: &str| {
        let hello = scene("mongodb/documented", &[("hello", "hello-not-initiated")]);
        let outputs = [answers("rs-status-healthy"), vec![probe_stdout(name, "mongodb", &hello)]].concat();
        read(&ENGINE, &[pod("orders-mongo-0"), pod(name)], &outputs).findings
    };
    assert_eq!(findings_with("orders-mongo-2"), []);
    assert_eq!(findings_with("orders-mongo-3")[0].why, "it is no copy of the data; `rs.add(HOST)` adds it");
}

#[test]
fn roles_lag_and_sessions_are_read() {
    let topology = read(&ENGINE, &pods(), &answers("rs-status-healthy"));
    assert_eq!(topology.version, Known::Value("7.0.14".to_owned()));
    assert_eq!(role_names(&topology), ["primary", "replica", "?"]);
    let replica = &topology.members[1];
    assert_eq!(replica.lag, Some(Lag { bytes: Known::Value(0), delay_ms: Known::Value(0) }));
    assert_eq!(replica.receiving, Some(Known::Value(true)));
    assert_eq!(replica.sessions.value().map(|sessions| sessions.unclassified), Some(12));
    assert_eq!(topology.cluster.as_deref(), Some("replica set orders, 3 members"));
    // The third member is healthy for the others, but did not respond.
    assert_eq!(blockers_of(&topology, "orders-mongo-0"), ["quorum: 1 of 3 voters would remain; a quorum needs 2"]);
}

#[test]
fn the_lag_of_a_secondary_is_measured_as_time() {
    let mut outputs = answers("rs-status-one-lagging");
    let behind = replace_in_outputs(&outputs[1..], "\"self\":true,", "");
    outputs.splice(1.., replace_in_outputs(&behind, "{\"_id\":2,", "{\"self\":true,\"_id\":2,"));
    let topology = read(&ENGINE, &pods(), &outputs);
    let lag = topology.members[1].lag.clone().expect("a lag");
    assert_eq!((lag.is_short_delay(), lag), (false, Lag::of_timestamps(742_000)));
}

#[test]
fn with_one_member_down_no_other_is_safe_to_stop() {
    let topology = read(&ENGINE, &pods(), &answers("rs-status-one-down"));
    let expected = "quorum: 1 of 3 voters would remain; a quorum needs 2";
    assert_eq!(
        (blockers_of(&topology, "orders-mongo-0"), blockers_of(&topology, "orders-mongo-1")),
        (vec![expected.to_owned()], vec![expected.to_owned()])
    );
}

#[test]
fn members_that_are_neither_primary_nor_secondary_are_detached() {
    let one = |hello| {
        let text = scene("mongodb/documented", &[("hello", hello)]);
        let topology = read(&ENGINE, &pods()[..1], &[probe_stdout("orders-mongo-0", "mongodb", &text)]);
        assert_eq!(topology.members[0].stores_data, Known::Value(hello != "hello-arbiter"));
        (role_names(&topology)[0].to_owned(), topology.members[0].shown_as.clone().unwrap_or_default())
    };
    assert_eq!(one("hello-arbiter"), ("detached".to_owned(), "arbiter".to_owned()));
    assert_eq!(one("hello-not-initiated"), ("detached".to_owned(), "not in a replica set".to_owned()));
}

/// The same with the configuration of the replica set.
fn listed(status: &str) -> Vec<ProbeOutput> {
    let list = format!("# configuration\n{}", recorded("mongodb/documented/rs-conf-healthy.txt"));
    replace_in_outputs(&answers(status), "# end", &format!("{}\n# end", list.trim_end()))
}

#[test]
fn a_member_is_removed_from_the_replica_set_before_its_pod() {
    let outputs = listed("rs-status-healthy");
    let plan = removal(&ENGINE, &pods(), &outputs, "orders-mongo-2", &["orders-mongo-0", "orders-mongo-1"]);
    let too_small = "quorum: 2 members would remain (at least 3 members must remain to survive the loss of one)";
    assert_eq!(objection_texts(&plan), [too_small]);
    let Effect::Poll { pod, operation, .. } = &plan.before[0].effect else { panic!("a command") };
    let argv = crate::engine::argv(operation).unwrap();
    let host = "orders-mongo-2.orders-mongo.shop.svc.cluster.local:27017";
    assert_eq!(
        (pod.name.as_str(), &argv[4..7]),
        ("orders-mongo-0", ["remove", "orders", host].map(str::to_owned).as_slice())
    );
    // Undo adds it with its previous settings.
    let Undo::Reverse(reversal) = &plan.before[0].undo else { panic!("a reversible step") };
    let Effect::Poll { operation, .. } = &reversal.effect else { panic!("a command") };
    let argv = crate::engine::argv(operation).unwrap();
    assert!(argv[4] == "add" && argv[7].contains("\"priority\":1"), "{argv:?}");
}

#[test]
fn a_member_is_not_removed_when_the_others_could_not_elect_a_primary() {
    let plan = removal(
        &ENGINE,
        &pods(),
        &listed("rs-status-one-down"),
        "orders-mongo-1",
        &["orders-mongo-0", "orders-mongo-2"],
    );
    assert_eq!(
        objection_texts(&plan)[0],
        "quorum: 1 of 2 voters would remain; a quorum needs 2 (a majority of the remaining voters must be up)"
    );
    let unknown = removal_refusals(&ENGINE, &pods(), &answers("rs-status-healthy"), "orders-mongo-2");
    let why = "votes: the state of orders-mongo-2 in the cluster is unknown (no response for configuration)";
    assert_eq!(unknown, [why]);
}

#[test]
fn a_removed_member_is_not_confused_with_a_listed_member_of_another_statefulset() {
    // The configuration lists an arbiter of another StatefulSet instead of the member.
    let outputs = replace_in_outputs(&listed("rs-status-healthy"), "orders-mongo-2.orders-mongo", "arbiter-0.arbiter");
    let refusals = |outputs: &[ProbeOutput]| removal_refusals(&ENGINE, &pods(), outputs, "orders-mongo-2");
    let why = "votes: the state of orders-mongo-2 in the cluster is unknown (it may be one of the listed members)";
    assert_eq!(refusals(&outputs), [why]);
    let own =
        probe_stdout("orders-mongo-2", "mongodb", &scene("mongodb/documented", &[("hello", "hello-not-initiated")]));
    assert_eq!(refusals(&[outputs.clone(), vec![own]].concat()), [] as [&str; 0]);
    let own = probe_stdout("orders-mongo-2", "mongodb", &scene("mongodb/documented", &[("hello", "hello-primary")]));
    let why = "lastCopy: orders-mongo-2 is not in the cluster of the remaining members, but serves data of its own";
    assert_eq!(refusals(&[outputs, vec![own]].concat()), [why]);
}

#[test]
fn a_member_is_removed_only_when_all_others_report_it() {
    let host = "orders-mongo-2.orders-mongo.shop.svc.cluster.local:27017";
    let evaluate = |code: &str, outputs: &[ProbeOutput]| {
        let check = EngineCheck::new(code, &[("pod", "orders-mongo-2"), ("host", host)], "");
        why(judge(&ENGINE, &pods(), outputs, &check))
    };
    let outputs = listed("rs-status-healthy");
    assert_eq!(
        (evaluate("listed", &outputs), evaluate("replicating", &outputs)),
        (String::new(), "orders-mongo-2 does not replicate yet".to_owned())
    );
    assert_eq!(evaluate("unlisted", &outputs), "orders-mongo-0 still lists orders-mongo-2");
    let without = replace_in_outputs(&outputs, "\"name\":\"orders-mongo-2.", "\"name\":\"other.");
    assert_eq!(evaluate("unlisted", &without), "");
    assert_eq!(evaluate("unlisted", &without[..1]), "orders-mongo-1 does not report its member list (not queried)");
}
