use super::ENGINE;
use crate::engine_api::Removal;
use crate::engines::tests::{
    blockers_of, findings_of, judge, objection_texts, pod, probe_stdout, read, removal,
    removal_refusals, replace_in_outputs, role_names, scene, why,
};
use crate::model::{Code, Known, Pod, ProbeOutput, Severity, Topology};
use crate::plan::{Effect, EngineCheck};

fn pods() -> Vec<Pod> {
    ["s1", "s2", "s3"].map(pod).into()
}

/// Recorded output of the first `running` servers of a real cluster.
fn answers(name: &str, running: usize) -> Vec<ProbeOutput> {
    let text = scene("rethinkdb/2.4.4", &[("answer", name)]);
    pods()[..running]
        .iter()
        .map(|pod| probe_stdout(&pod.meta.name, "rethinkdb", &text))
        .collect()
}

fn topology_of(name: &str, running: usize) -> Topology {
    read(&ENGINE, &pods(), &answers(name, running))
}

#[test]
fn in_a_healthy_cluster_every_server_is_safe_to_stop() {
    let topology = topology_of("healthy", 3);
    assert_eq!(topology.version, Known::Value("2.4.4".to_owned()));
    assert_eq!(
        (role_names(&topology), topology.cluster.as_deref()),
        (vec!["peer"; 3], Some("3 servers, 1 table"))
    );
    let shares: Vec<_> = topology
        .members
        .iter()
        .filter_map(|member| member.share.as_deref())
        .collect();
    assert_eq!(
        shares,
        [
            "2 shards, 1 as primary",
            "2 shards, 1 as primary",
            "2 shards, 0 as primary"
        ]
    );
    // The connection of the probe is not counted.
    assert_eq!(
        topology.members[0]
            .sessions
            .value()
            .map(|sessions| sessions.total()),
        Some(0)
    );
    assert_eq!((topology.objections, topology.findings), (vec![], vec![]));
}

#[test]
fn with_one_server_down_no_other_server_of_its_tables_is_safe_to_stop() {
    let topology = topology_of("one-down", 2);
    assert_eq!(role_names(&topology), ["peer", "peer", "?"]);
    assert_eq!(
        blockers_of(&topology, "s1"),
        ["quorum: table app.t would lose quorum: 1 of 3 replicas would remain"]
    );
}

#[test]
fn replicas_on_an_unresponsive_server_do_not_count_as_ready() {
    assert_eq!(
        blockers_of(&topology_of("healthy", 2), "s1"),
        ["quorum: table app.t would lose quorum: 1 of 3 replicas would remain"]
    );
}

#[test]
fn a_server_with_the_only_ready_replica_is_not_safe_to_stop() {
    // Not recorded: the other replicas are not ready.
    let outputs = replace_in_outputs(
        &answers("healthy", 1),
        "{\"server\": \"s2\", \"state\": \"ready\"}",
        "{\"server\": \"s2\", \"state\": \"backfilling\"}",
    );
    let outputs = replace_in_outputs(
        &outputs,
        "{\"server\": \"s3\", \"state\": \"ready\"}",
        "{\"server\": \"s3\", \"state\": \"disconnected\"}",
    );
    assert_eq!(
        blockers_of(&read(&ENGINE, &pods(), &outputs), "s1"),
        ["lastCopy: table app.t would have no available copy"]
    );
}

#[test]
fn an_error_of_the_server_is_quoted() {
    let text = "# answer\n{\"t\":18,\"r\":[\"User `mon` does not have the required `read` \
                permission\"]}\n# end\n";
    let topology = read(
        &ENGINE,
        &pods()[..1],
        &[probe_stdout("s1", "rethinkdb", text)],
    );
    assert_eq!(
        topology.members[0].role,
        Known::unknown("\"User 'mon' does not have the required 'read' permission\"")
    );
}

#[test]
fn with_an_unavailable_table_no_server_is_safe_to_stop() {
    // Output of 2.4.4 for a table whose only server is down.
    let config = "{\"db\": \"app\", \"error\": \"None of the replicas for this table are \
                  accessible.\", \"id\": \"d8\", \"name\": \"one\"}";
    let status = "{\"db\": \"app\", \"id\": \"d8\", \"name\": \"one\", \"raft_leader\": null, \
                  \"shards\": null, \"status\": {\"ready_for_writes\": false}}";
    let outputs = replace_in_outputs(
        &answers("healthy", 3),
        "{\"config\": [",
        &format!("{{\"config\": [{config}, "),
    );
    let outputs = replace_in_outputs(
        &outputs,
        "\"status\": [{",
        &format!("\"status\": [{status}, {{"),
    );
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        blockers_of(&topology, "s2"),
        ["health: app.one not available: no replica responds"]
    );
    let message = "statefulset/db accepts no writes to app.one";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Critical, Code::DataUnserved, message)]
    );
    let refusals = removal_refusals(&ENGINE, &pods(), &outputs, "s3");
    assert_eq!(
        refusals[0],
        "copyKept: app.one still backfilling or not available"
    );
}

/// Removal of `s3` when only these servers remain.
fn plan_removal(outputs: &[ProbeOutput], remaining: &[&str]) -> Removal {
    removal(&ENGINE, &pods(), outputs, "s3", remaining)
}

#[test]
fn replicas_move_to_other_servers_before_a_removal() {
    let all = answers("healthy", 3);
    // Two of three replicas would remain, which needs an override.
    let objections = objection_texts(&plan_removal(&all, &["s1", "s2"]));
    assert_eq!(
        objections,
        [
            "tolerance: app.t would have fewer than 3 replicas (a table must survive the loss of \
             one more server)"
        ]
    );
    // Shards with two replicas each.
    let two = replace_in_outputs(
        &all,
        "\"replicas\": [\"s2\", \"s1\", \"s3\"]",
        "\"replicas\": [\"s3\", \"s1\"]",
    );
    let two = replace_in_outputs(
        &two,
        "\"primary_replica\": \"s2\"",
        "\"primary_replica\": \"s3\"",
    );
    let removal = plan_removal(&two, &["s1", "s2"]);
    assert_eq!(objection_texts(&removal), [] as [&str; 0]);
    let Effect::Command {
        operation,
        description,
        ..
    } = &removal.before[0].effect
    else {
        panic!("a command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    assert_eq!(
        description,
        "move all replicas from s3 to other servers (table_config)"
    );
    // Drivers encode `r.expr([r.db('rethinkdb').table('table_config').get(ID).update({shards:
    // [...]})])` like this.
    let shard = "{\"nonvoting_replicas\":[2,[]],\"primary_replica\":\"s1\",\"replicas\":[2,[\"s1\",\
                 \"s2\"]]}";
    let table = "[15,[[14,[\"rethinkdb\"]],\"table_config\"]]";
    let id = "cad02fad-cd59-41bb-8d61-6b22236362f5";
    let expected = format!(
        "[1,[2,[[53,[[16,[{table},\"{id}\"]],{{\"shards\":[2,[{shard},{shard}]]}}]]]],{{}}]"
    );
    assert_eq!(argv[4], expected);
}

#[test]
fn removal_checks_are_judged_by_the_location_of_the_tables() {
    let outputs = answers("healthy", 3);
    let evaluate = |code: &str, outputs: &[ProbeOutput]| {
        let check = EngineCheck::new(code, &[("pod", "s3"), ("id", "s3"), ("tables", "1")], "");
        why(judge(&ENGINE, &pods(), outputs, &check))
    };
    assert_eq!(
        (evaluate("restored", &outputs), evaluate("joined", &outputs)),
        (String::new(), String::new())
    );
    let filling = replace_in_outputs(
        &outputs,
        "{\"server\": \"s3\", \"state\": \"ready\"}",
        "{\"server\": \"s3\", \"state\": \"backfilling\"}",
    );
    assert_eq!(
        evaluate("joined", &filling),
        "replicas on s3 are still backfilling"
    );
    assert_eq!(
        evaluate("unlisted", &outputs),
        "table_config still lists s3"
    );
    // Removed from `table_config`, but its replica still exists.
    let moving = replace_in_outputs(&outputs, ", \"s3\"]", "]");
    assert_eq!(
        (evaluate("unlisted", &moving), evaluate("empty", &moving)),
        (String::new(), "1 table still on s3".to_owned())
    );
    let gone = replace_in_outputs(&moving, ", {\"server\": \"s3\", \"state\": \"ready\"}", "");
    assert_eq!(evaluate("empty", &gone), "");
    assert_eq!(
        evaluate("restored", &gone),
        "s3 has replicas of only 0 tables"
    );
    let copying = replace_in_outputs(&gone, "\"state\": \"ready\"", "\"state\": \"backfilling\"");
    assert_eq!(
        evaluate("empty", &copying),
        "replicas are still backfilling"
    );
    let out = plan_removal(&gone, &["s1", "s2"]);
    assert_eq!(
        (out.objections, out.before, out.drains_data),
        (vec![], vec![], true)
    );
}

#[test]
fn non_voting_replicas_do_not_count_for_the_majority() {
    let outputs = replace_in_outputs(
        &answers("healthy", 3),
        "\"nonvoting_replicas\": []",
        "\"nonvoting_replicas\": [\"s3\"]",
    );
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        blockers_of(&topology, "s1"),
        ["quorum: table app.t would lose quorum: 1 of 2 replicas would remain"]
    );
    assert_eq!(blockers_of(&topology, "s3"), [""; 0]);
    assert_eq!(
        objection_texts(&plan_removal(&outputs, &["s1", "s2"])),
        [""; 0]
    );
}
