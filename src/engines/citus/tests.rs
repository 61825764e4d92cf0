use super::{ENGINE, ID};
use crate::engines::tests::{
    blockers_of, judge, pod, probe_result, probe_stdout, read, recorded, removal, removal_refusals,
    replace_in_outputs, role_names, why,
};
use crate::model::{Answer, Known, Pod, ProbeOutput};
use crate::plan::{Effect, EngineCheck, Undo};

fn pods() -> Vec<Pod> {
    (1..4)
        .map(|ordinal| pod(&format!("worker-{ordinal}")))
        .collect()
}

/// Three workers, each of which accepts writes, with the same metadata.
fn answers(nodes: &str) -> Vec<ProbeOutput> {
    let server = recorded("postgres/15/healthy-db-0.json");
    let outputs_of = |group: usize| {
        let name = format!("worker-{group}");
        let metadata = recorded(&format!("citus/13.0.5/{nodes}.json"))
            .replace("\"group\": 0", &format!("\"group\": {group}"));
        [
            probe_stdout(&name, "postgres", &server),
            probe_stdout(&name, ID, &metadata),
        ]
    };
    (1..4).flat_map(outputs_of).collect()
}

#[test]
fn workers_of_one_statefulset_do_not_count_as_several_primaries() {
    let topology = read(&ENGINE, &pods(), &answers("healthy"));
    assert_eq!(role_names(&topology), ["peer"; 3]);
    assert_eq!(topology.members[1].shown_as.as_deref(), Some("worker 2"));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("Citus 13.0-1: worker 1, worker 2, worker 3")
    );
    assert_eq!(
        blockers_of(&topology, "worker-1"),
        ["lastCopy: 4 shards exist only here"]
    );
}

#[test]
fn a_worker_of_unknown_group_may_be_a_second_primary() {
    let mut outputs = answers("healthy");
    outputs[1] = probe_result(
        "worker-1",
        ID,
        Answer::Failed("no answer within 5s".to_owned()),
    );
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        topology.members[0].role,
        Known::unknown("its Citus group is unknown (no answer within 5s)")
    );
    // Two primaries of one group are a conflict.
    outputs[1] = probe_stdout(
        "worker-1",
        ID,
        &recorded("citus/13.0.5/healthy.json").replace("\"group\": 0", "\"group\": 2"),
    );
    assert_eq!(
        role_names(&read(&ENGINE, &pods(), &outputs)),
        ["primary", "primary", "peer"]
    );
}

#[test]
fn a_worker_is_drained_and_removed_from_the_metadata_before_its_pod_is_deleted() {
    let planned = removal(
        &ENGINE,
        &pods(),
        &answers("healthy"),
        "worker-3",
        &["worker-1", "worker-2"],
    );
    assert_eq!(
        (planned.objections, planned.before.len(), planned.after),
        (vec![], 2, vec![])
    );
    let statement = |at: usize| {
        let Effect::Command { pod, operation, .. } = &planned.before[at].effect else {
            panic!("a command")
        };
        let argv = crate::engines::argv(operation).unwrap();
        assert_eq!(pod.name, "worker-1");
        argv[4].clone()
    };
    assert!(
        statement(0)
            .contains("citus_set_node_property(''127.0.0.1'', 15463, ''shouldhaveshards'', false)"),
        "{}",
        statement(0)
    );
    assert!(
        statement(0).contains("citus_rebalance_start(drain_only := true)"),
        "{}",
        statement(0)
    );
    assert!(
        statement(1).contains("citus_remove_node(''127.0.0.1'', 15463)"),
        "{}",
        statement(1)
    );
    assert!(
        planned
            .before
            .iter()
            .all(|step| matches!(step.undo, Undo::Reverse(_)))
    );
    // Once removed from the metadata, the server needs no further steps.
    let out = removal(
        &ENGINE,
        &pods(),
        &answers("removed"),
        "worker-3",
        &["worker-1", "worker-2"],
    );
    assert_eq!((out.objections, out.before), (vec![], vec![]));
}

#[test]
fn the_coordinator_and_the_last_worker_allowed_to_have_shards_are_not_removed() {
    let mut outputs = answers("healthy");
    outputs[5] = probe_stdout("worker-3", ID, &recorded("citus/13.0.5/healthy.json"));
    assert_eq!(
        removal_refusals(&ENGINE, &pods(), &outputs, "worker-3"),
        ["primaryKept: worker-3 is the coordinator"]
    );
    let alone = replace_in_outputs(
        &answers("healthy"),
        "\"shouldhaveshards\": true",
        "\"shouldhaveshards\": false",
    );
    assert_eq!(
        removal_refusals(&ENGINE, &pods(), &alone, "worker-3"),
        ["copyKept: no other worker is allowed to have the shards of worker-3"]
    );
    // The remaining servers have no metadata.
    let unresponsive = replace_in_outputs(
        &answers("removed"),
        "\"nodes\": [",
        "\"nodes\": [], \"others\": [",
    );
    let objections = removal_refusals(&ENGINE, &pods(), &unresponsive, "worker-3");
    assert_eq!(
        objections,
        [
            "stillMember: it is unknown whether worker-3 is in pg_dist_node (worker-2 lists no \
             other nodes)"
        ]
    );
}

#[test]
fn the_removal_of_a_worker_is_judged_by_the_metadata_of_the_others() {
    let judged = |code: &str, nodes: &str| {
        let params = [
            ("pod", "worker-3"),
            ("host", "127.0.0.1"),
            ("port", "15463"),
            ("group", "3"),
        ];
        why(judge(
            &ENGINE,
            &pods(),
            &answers(nodes),
            &EngineCheck::new(code, &params, ""),
        ))
    };
    assert_eq!(
        judged("shards-disallowed", "healthy"),
        "worker-3 is still allowed to have shards"
    );
    assert_eq!(judged("empty", "healthy"), "4 shards left on worker-3");
    assert_eq!(
        (
            judged("shards-disallowed", "drained"),
            judged("empty", "drained")
        ),
        (String::new(), String::new())
    );
    assert_eq!(
        judged("unlisted", "drained"),
        "worker-3 is still in pg_dist_node"
    );
    assert_eq!(
        (
            judged("unlisted", "removed"),
            judged("shards-allowed", "healthy")
        ),
        (String::new(), String::new())
    );
}

#[test]
fn a_removed_worker_is_not_a_second_coordinator() {
    // It reports group 0, and still has its old metadata.
    let mut outputs = answers("healthy");
    outputs[5] = probe_stdout(
        "worker-3",
        ID,
        &recorded("citus/15.0/removed-citus-3.json").replace("citus-3.", "worker-3."),
    );
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        (
            role_names(&topology)[2],
            topology.members[2].shown_as.as_deref()
        ),
        ("detached", Some("not in cluster"))
    );
    assert!(
        topology.findings[0].why.contains("citus_add_node"),
        "{:?}",
        topology.findings
    );
    assert_eq!(
        removal_refusals(&ENGINE, &pods(), &outputs, "worker-3"),
        [] as [&str; 0]
    );
}

#[test]
fn errors_on_the_coordinator_are_raised_here() {
    let statement = crate::engines::argv(&super::operations::ADD_NODE.with(&["w-1", "5432"]))
        .unwrap()
        .remove(4);
    assert!(
        statement.contains("ARRAY['SELECT pg_catalog.citus_add_node(''w-1'', 5432)']")
            && statement.contains("RAISE EXCEPTION"),
        "{statement}"
    );
}

#[test]
fn a_worker_is_not_removed_without_a_drain_of_all_its_shards() {
    let codes = |outputs: &[ProbeOutput], remaining: &[&str]| -> Vec<&str> {
        removal(&ENGINE, &pods(), outputs, "worker-3", remaining)
            .objections
            .iter()
            .map(|one| one.rule.code())
            .collect()
    };
    assert!(codes(&answers("healthy"), &[]).contains(&"primaryKept"));
    let other_database = replace_in_outputs(
        &answers("healthy"),
        "\"shards\"",
        "\"databases\": [\"crm\"], \"shards\"",
    );
    assert_eq!(
        codes(&other_database, &["worker-1", "worker-2"]),
        ["noDrain"]
    );
}

#[test]
fn single_shard_tables_count_as_shards() {
    // The worker has two shards of a distributed table, a single-shard table, a reference table,
    // and another database.
    let mut outputs = answers("healthy");
    outputs[5] = probe_stdout(
        "worker-3",
        ID,
        &recorded("citus/15.0/single-shard-tables-citus-3.json"),
    );
    let blockers = blockers_of(&read(&ENGINE, &pods(), &outputs), "worker-3");
    assert_eq!(
        blockers,
        [
            "lastCopy? the shards in other are unknown",
            "lastCopy: 3 shards exist only here"
        ]
    );
}
