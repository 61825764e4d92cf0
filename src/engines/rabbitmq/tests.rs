use super::ENGINE;
use crate::engines::tests::{
    blockers_of, findings_of, judge, pod, probe_result, probe_stdout, read, rebuild, refusal_of,
    removal, removal_refusals, role_names, scene, shown_states, why,
};
use crate::model::{Answer, Code, Known, Pod, ProbeOutput, Severity};
use crate::plan::{Check, Effect, EngineCheck, Undo};

fn pods() -> Vec<Pod> {
    (0..3)
        .map(|ordinal| pod(&format!("mq-{ordinal}")))
        .collect()
}

/// Recorded output of the first `running` nodes of a real cluster, with the nodes renamed after
/// their pods.
fn answers(status: &str, queues: &str, running: usize) -> Vec<ProbeOutput> {
    let renamed = |text: String| {
        (0..3).fold(text, |text, ordinal| {
            text.replace(
                &format!("rmq{}@localhost", ordinal + 1),
                &format!("rabbit@mq-{ordinal}.mq"),
            )
        })
    };
    let of = |ordinal: usize| {
        let pod = format!("mq-{ordinal}");
        let node = format!("# node\nrabbit@{pod}.mq\n# end");
        let status =
            renamed(scene("rabbitmq/3.10.8", &[("status", status)])).replace("# end", &node);
        let queues = renamed(scene("rabbitmq/3.10.8", &[("queues", queues)]));
        [
            probe_stdout(&pod, "rabbitmq", &status),
            probe_stdout(&pod, "rabbitmq-queues", &queues),
        ]
    };
    (0..running).flat_map(of).collect()
}

fn healthy() -> Vec<ProbeOutput> {
    answers("cluster_status-healthy", "queues-healthy", 3)
}

fn check(code: &str, pod: &str) -> EngineCheck {
    EngineCheck::new(
        code,
        &[("pod", pod), ("id", &format!("rabbit@{pod}.mq"))],
        "",
    )
}

#[test]
fn in_a_healthy_cluster_every_node_without_a_classic_queue_is_safe_to_stop() {
    let topology = read(&ENGINE, &pods(), &healthy());
    assert_eq!(topology.version, Known::Value("3.10.8".to_owned()));
    assert_eq!(
        (role_names(&topology), topology.cluster.as_deref()),
        (vec!["peer"; 3], Some("3 of 3 nodes running"))
    );
    assert_eq!(topology.members[2].share.as_deref(), Some("4 queues"));
    let only = |queue: &str| {
        vec![format!(
            "lastCopy: queue {queue} would have no available copy"
        )]
    };
    let messages = ["mq-0", "mq-1", "mq-2"].map(|pod| blockers_of(&topology, pod));
    assert_eq!(messages, [only("lone"), vec![], only("far")]);
}

#[test]
fn a_node_that_queues_need_for_their_quorum_is_not_safe_to_stop() {
    let topology = read(
        &ENGINE,
        &pods(),
        &answers("cluster_status-one-down", "queues-one-down", 2),
    );
    assert_eq!(
        blockers_of(&topology, "mq-0"),
        [
            "memberDown: rabbit@mq-2.mq not running",
            "lastCopy: queue lone would have no available copy",
            "quorum: queues log, mail and orders would lose quorum: 1 of 3 replicas would remain",
            "quorum: 1 of 3 nodes would remain; a quorum needs 2",
        ]
    );
    // A classic queue on the node that is down.
    assert_eq!(
        findings_of(&topology),
        [(
            Severity::Critical,
            Code::DataUnserved,
            "statefulset/db accepts no writes to far"
        )]
    );
    let mut outputs = healthy();
    outputs[1] = probe_stdout("mq-0", "rabbitmq-queues", "# queues\n{}\n# end\n");
    let messages = blockers_of(&read(&ENGINE, &pods(), &outputs), "mq-0");
    assert!(
        messages[0].starts_with("quorum? it is unknown whether queues would lose their quorum"),
        "{messages:?}"
    );
}

#[test]
fn an_unresponsive_node_blocks_the_others_while_the_cluster_still_lists_it_as_running() {
    let mut outputs = answers("cluster_status-healthy", "queues-healthy", 2);
    outputs.push(probe_result(
        "mq-2",
        "rabbitmq",
        Answer::Failed("no answer within 5s".to_owned()),
    ));
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(topology.cluster.as_deref(), Some("3 of 3 nodes running"));
    assert_eq!(
        blockers_of(&topology, "mq-1"),
        ["unresponsive? it is unknown whether mq-2 is up (no answer within 5s)"]
    );
}

#[test]
fn a_node_in_maintenance_mode_is_detached_and_no_other_is_safe_to_stop() {
    let topology = read(
        &ENGINE,
        &pods(),
        &answers("cluster_status-drained", "queues-healthy", 3),
    );
    assert_eq!(role_names(&topology), ["peer", "peer", "detached"]);
    assert_eq!(
        topology.members[2].shown_as.as_deref(),
        Some("maintenance mode")
    );
    assert_eq!(
        blockers_of(&topology, "mq-1"),
        ["health: rabbit@mq-2.mq in maintenance mode"]
    );
    assert_eq!(
        blockers_of(&topology, "mq-2"),
        ["lastCopy: queue far would have no available copy"]
    );
}

#[test]
fn a_node_with_the_only_replica_of_a_queue_is_not_removed() {
    assert_eq!(
        removal_refusals(&ENGINE, &pods(), &healthy(), "mq-2"),
        [
            "copyKept: far would be lost",
            "tolerance: log, mail and orders would have fewer than 3 replicas",
            "tolerance: 2 nodes would remain"
        ]
    );
}

#[test]
fn queue_replicas_are_removed_before_maintenance_mode_stops_them() {
    let removal = removal(&ENGINE, &pods(), &healthy(), "mq-2", &["mq-0", "mq-1"]);
    let commands = removal.before.iter().chain(&removal.after).map(|step| {
        let Effect::Poll { pod, operation, .. } = &step.effect else {
            panic!("{}", step.effect)
        };
        let argv = crate::engines::argv(operation).unwrap();
        (pod.name.as_str(), argv[4..].join(" "))
    });
    let commands: Vec<_> = commands.collect();
    let node = "rabbit@mq-2.mq";
    assert_eq!(
        commands,
        [
            ("mq-0", format!("shrink {node}")),
            ("mq-0", format!("drain {node}")),
            ("mq-0", format!("leave {node}")),
            ("mq-0", format!("forget {node}")),
            ("mq-0", format!("shrink {node}")),
        ]
    );
    let Undo::Reverse(reversal) = &removal.before[0].undo else {
        panic!("a reversible step")
    };
    let Effect::Poll { operation, .. } = &reversal.effect else {
        panic!("a command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    assert_eq!(argv[4..], ["grow", node, ".*", ".*", "/", "log"]);
    assert!(
        matches!(&removal.rejoined_when[..], [Check::Engine(check)] if check.code == "serving")
    );
    assert_eq!(
        (removal.stale_volume_reason, removal.drains_data),
        (None, true)
    );
}

#[test]
fn a_node_that_is_down_is_only_forgotten_and_cannot_reuse_its_volume() {
    let outputs = answers("cluster_status-one-down", "queues-one-down", 2);
    let removal = removal(&ENGINE, &pods(), &outputs, "mq-2", &["mq-0", "mq-1"]);
    assert_eq!(
        (
            removal.before.len(),
            removal.after.len(),
            removal.drains_data
        ),
        (2, 1, false)
    );
    assert!(
        removal.stale_volume_reason.is_some()
            && matches!(removal.before[0].undo, Undo::Impossible { .. })
    );
}

#[test]
fn the_node_of_a_classic_queue_is_parsed_for_version_4() {
    let status = scene("rabbitmq/4.0.5", &[("status", "cluster_status-healthy")]);
    let status = status.replace("# end", "# node\nrabbit@mq-2.mq\n# end");
    let queues = scene("rabbitmq/4.0.5", &[("queues", "queues-healthy")]);
    let outputs = [
        probe_stdout("mq-2", "rabbitmq", &status),
        probe_stdout("mq-2", "rabbitmq-queues", &queues),
    ];
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        (topology.version, topology.members[2].share.as_deref()),
        (Known::Value("4.0.5".to_owned()), Some("3 queues"))
    );
}

#[test]
fn undo_adds_replicas_only_for_the_queues_that_had_one() {
    assert_eq!(super::removal::any_of(vec!["b.c", "a", "a"]), "^(a|b\\.c)$");
}

#[test]
fn removal_checks_are_judged_by_the_output_of_the_other_nodes() {
    let evaluate = |code, status, queues, running| {
        why(judge(
            &ENGINE,
            &pods(),
            &answers(status, queues, running),
            &check(code, "mq-2"),
        ))
    };
    assert_eq!(
        evaluate("empty", "cluster_status-healthy", "queues-healthy", 3),
        "4 queues still on mq-2"
    );
    // Only the classic queue has no replicas on the other nodes.
    assert_eq!(
        evaluate("dispensable", "cluster_status-healthy", "queues-healthy", 3),
        "1 queue still on mq-2"
    );
    assert_eq!(
        evaluate("drained", "cluster_status-healthy", "queues-healthy", 3),
        "mq-2 is not in maintenance mode yet"
    );
    assert_eq!(
        evaluate("drained", "cluster_status-drained", "queues-healthy", 3),
        ""
    );
    assert_eq!(
        evaluate("serving", "cluster_status-drained", "queues-healthy", 3),
        "mq-2 is in maintenance mode"
    );
    assert_eq!(
        evaluate("serving", "cluster_status-one-down", "queues-one-down", 2),
        "mq-2 is not running in the cluster yet"
    );
    assert_eq!(
        evaluate("serving", "cluster_status-healthy", "queues-one-down", 2),
        "3 queues not online on mq-2 yet"
    );
    assert_eq!(
        evaluate("serving", "cluster_status-healthy", "queues-healthy", 3),
        ""
    );
    assert_eq!(
        evaluate("removed", "cluster_status-healthy", "queues-healthy", 3),
        "the cluster still lists mq-2"
    );
    assert_eq!(
        evaluate(
            "removed",
            "cluster_status-after-forget",
            "queues-healthy",
            2
        ),
        ""
    );
    assert_eq!(
        evaluate("removed", "cluster_status-healthy", "queues-healthy", 0),
        "no other node reports the cluster status"
    );
}

#[test]
fn a_removed_node_is_recognised_by_the_node_list_of_the_others() {
    let outputs = answers("cluster_status-after-forget", "queues-healthy", 2);
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        shown_states(&topology),
        [None, None, Some("not in the cluster")]
    );
    let removal = removal(&ENGINE, &pods(), &outputs, "mq-2", &["mq-0", "mq-1"]);
    assert_eq!(
        (removal.objections, removal.before, removal.after),
        (vec![], vec![], vec![])
    );
}

#[test]
fn a_network_partition_is_critical() {
    let partition = r#""partitions":{"rabbit@mq-0.mq":["rabbit@mq-2.mq"]}"#;
    let outputs = answers("cluster_status-one-down", "queues-healthy", 2);
    let outputs =
        crate::engines::tests::replace_in_outputs(&outputs, r#""partitions":{}"#, partition);
    let topology = read(&ENGINE, &pods(), &outputs);
    let is_partition = |(severity, _, message): &(Severity, Code, &str)| {
        *severity == Severity::Critical && message.contains("network partition")
    };
    assert!(
        findings_of(&topology).iter().any(is_partition),
        "{:?}",
        topology.findings
    );
}

#[test]
fn only_a_node_that_is_down_is_replaced_and_its_classic_queues_are_named() {
    let replace = |outputs: &[ProbeOutput], member| rebuild(&ENGINE, &pods(), outputs, member, 3);
    assert_eq!(
        refusal_of(replace(&healthy(), "mq-2")),
        "resync: mq-2 works, and would have to leave the cluster first"
    );
    let unnoticed = answers("cluster_status-healthy", "queues-healthy", 2);
    assert_eq!(
        refusal_of(replace(&unnoticed, "mq-2")),
        "stillMember: the cluster reports rabbit@mq-2.mq as running"
    );

    let down = answers("cluster_status-one-down", "queues-one-down", 2);
    let planned = replace(&down, "mq-2");
    assert!(planned.is_final());
    assert_eq!(refusal_of(planned), "noDrain: only rabbit@mq-2.mq has far");
}
