use super::ENGINE;
use crate::engine::tests::{
    blockers_of, findings_of, judge, pod, probe_stdout, read, removal, removal_refusals, replace_in_outputs,
    role_names, scene,
};
use crate::model::{Code, Pod, ProbeOutput, Severity};
use crate::plan::{Effect, EngineCheck, Undo, Verdict};

fn pods() -> Vec<Pod> {
    (0..3).map(|ordinal| pod(&format!("kafka-{ordinal}"))).collect()
}

/// Recorded output of the first `running` brokers.
fn answers(topics: &str, voters: &str, running: usize) -> Vec<ProbeOutput> {
    let of = |ordinal| {
        let (name, id) = (format!("kafka-{ordinal}"), format!("# id\n{}\n# end", ordinal + 1));
        let topics = scene("kafka/3.9.1", &[("topics", topics)]).replace("# end", &id);
        [
            probe_stdout(&name, "kafka", &topics),
            probe_stdout(&name, "kafka-voters", &scene("kafka/3.9.1", &[("voters", voters)])),
        ]
    };
    (0..running).flat_map(of).collect()
}

/// The same with a dynamic controller quorum and two replicas per topic.
fn dynamic_quorum() -> Vec<ProbeOutput> {
    let outputs = answers("topics-healthy", "voters-healthy", 3);
    let outputs = replace_in_outputs(&outputs, "AAAAAAAAAAAAAAAAAAAAAA", "JEXY6aqzQY-32P5TStzaFg");
    let one = |outputs: &[ProbeOutput], from: &str, to: &str| replace_in_outputs(outputs, from, to);
    let outputs = one(&outputs, "Replicas: 2,3,1\tIsr: 2,3,1", "Replicas: 2,3\tIsr: 2,3");
    let outputs = one(&outputs, "Replicas: 3,1,2\tIsr: 3,1,2", "Replicas: 3,1\tIsr: 3,1");
    one(&outputs, "Replicas: 1,2,3\tIsr: 1,2,3", "Replicas: 1,2\tIsr: 1,2")
}

#[test]
fn a_broker_with_the_only_replica_of_a_partition_is_not_safe_to_stop() {
    let topology = read(&ENGINE, &pods(), &answers("topics-healthy", "voters-healthy", 3));
    assert_eq!(role_names(&topology), ["peer"; 3]);
    assert_eq!(topology.cluster.as_deref(), Some("6 partitions, 0 of them under-replicated"));
    assert_eq!(topology.members[0].share.as_deref(), Some("4 partitions"));
    assert_eq!(blockers_of(&topology, "kafka-0"), ["lastCopy: r1[2] would have no in-sync replica"]);
}

#[test]
fn an_unresponsive_broker_does_not_count_as_in_sync() {
    // Recorded 11 s after the broker died: it is still listed as leader and in sync.
    let topology = read(&ENGINE, &pods(), &answers("topics-one-down", "voters-one-down", 2));
    assert_eq!(topology.cluster.as_deref(), Some("6 partitions, 4 of them under-replicated"));
    assert_eq!(findings_of(&topology), []);
    assert_eq!(
        blockers_of(&topology, "kafka-0"),
        [
            "lastCopy: r1[2] would have no in-sync replica",
            "inSync: o[0], o[1] and o[2] would accept no writes (min.insync.replicas)",
            "quorum: 1 of 3 controllers would remain; a quorum needs 2",
        ]
    );
}

#[test]
fn partitions_without_a_leader_or_with_too_few_in_sync_replicas_accept_no_writes() {
    let outputs = answers("topics-healthy", "voters-healthy", 3);
    let outputs = replace_in_outputs(
        &outputs,
        "Partition: 2\tLeader: 1\tReplicas: 1\t",
        "Partition: 2\tLeader: none\tReplicas: 1\t",
    );
    let outputs = replace_in_outputs(&outputs, "Isr: 2,3,1", "Isr: 2");
    let message = "statefulset/db accepts no writes to o[0] and r1[2]";
    assert_eq!(findings_of(&read(&ENGINE, &pods(), &outputs)), [(Severity::Critical, Code::DataUnserved, message)]);
}

#[test]
fn a_removal_needs_brokers_for_all_replicas_and_a_dynamic_quorum() {
    assert_eq!(
        removal_refusals(&ENGINE, &pods(), &answers("topics-healthy", "voters-healthy", 3), "kafka-2"),
        [
            "copies: o[0], o[1] and o[2] already on all 2 brokers that would remain",
            "voters: the controller quorum is static (controller.quorum.voters)",
        ]
    );
    let outputs = replace_in_outputs(&dynamic_quorum(), "Isr: 2,3", "Isr: 2");
    let refusals = removal_refusals(&ENGINE, &pods(), &outputs, "kafka-2");
    assert_eq!(refusals, ["inSync: o[0] under-replicated or being reassigned", "quorum: 2 members would remain"]);
}

#[test]
fn partitions_move_to_the_broker_with_the_fewest_and_undo_moves_them_back() {
    let removal = removal(&ENGINE, &pods(), &dynamic_quorum(), "kafka-2", &["kafka-0", "kafka-1"]);
    let argv = |effect: &Effect| {
        let (Effect::Poll { operation, .. } | Effect::PipeToNewPod { operation, .. }) = effect else {
            panic!("{effect}")
        };
        let argv = crate::engine::argv(operation).unwrap();
        argv[4..].to_vec()
    };
    let partition = |topic: &str, number: u32, replicas: &str| {
        format!(r#"{{"partition":{number},"replicas":{replicas},"topic":"{topic}"}}"#)
    };
    let plan = |partitions: [String; 3]| format!(r#"{{"partitions":[{}],"version":1}}"#, partitions.join(","));
    let to = plan([partition("o", 0, "[2,1]"), partition("o", 1, "[2,1]"), partition("r1", 1, "[1]")]);
    let reversal = plan([partition("o", 0, "[2,3]"), partition("o", 1, "[3,1]"), partition("r1", 1, "[3]")]);
    assert_eq!(argv(&removal.before[0].effect), ["reassign", "3", &to]);
    let Undo::Reverse(undo) = &removal.before[0].undo else { panic!("a reversible step") };
    assert_eq!(argv(&undo.effect), ["reassign", "3", &reversal]);
    assert_eq!(argv(&removal.before[1].effect), ["remove-controller", "3", "JEXY6aqzQY-32P5TStzaFg"]);
    let Undo::Reverse(undo) = &removal.before[1].undo else { panic!("a reversible step") };
    assert_eq!(argv(&undo.effect), ["add-controller", "3"]);
    assert_eq!(argv(&removal.after[0].effect), ["unregister", "3"]);
}

#[test]
fn removal_checks_are_judged_by_the_output_of_the_other_brokers() {
    let evaluate = |code: &str, outputs: &[ProbeOutput]| match judge(
        &ENGINE,
        &pods(),
        outputs,
        &EngineCheck::new(code, &[("pod", "kafka-2"), ("id", "3")], ""),
    ) {
        Verdict::Holds => String::new(),
        Verdict::NotYet { why, .. } | Verdict::Unknown { why } | Verdict::Broken { why } => why,
    };
    assert_eq!(evaluate("empty", &dynamic_quorum()), "3 partitions still on kafka-2");
    assert_eq!(evaluate("in-sync", &dynamic_quorum()), "");
    assert_eq!(
        evaluate("in-sync", &replace_in_outputs(&dynamic_quorum(), "Isr: 2,3", "Isr: 2")),
        "1 partition not in sync on kafka-2 yet"
    );
    assert_eq!(evaluate("not-voter", &dynamic_quorum()), "kafka-2 is still in the controller quorum");
    assert_eq!(evaluate("voter", &dynamic_quorum()), "");
    let gone = replace_in_outputs(
        &replace_in_outputs(&dynamic_quorum(), "Replicas: 3", "Replicas: 1"),
        "Replicas: 2,3",
        "Replicas: 2,1",
    );
    assert_eq!(evaluate("empty", &gone), "");
    let moving = replace_in_outputs(&gone, "Elr: ", "Adding Replicas: 1\tElr: ");
    assert_eq!(evaluate("empty", &moving), "6 partitions still being reassigned");
    assert_eq!(evaluate("empty", &[]), "no other broker reports the cluster state");
}

#[cfg(target_os = "linux")]
#[test]
fn a_controller_that_cannot_be_listed_does_not_count_as_removed() {
    use crate::engine::tests::programs::run;
    use crate::model::Outcome;
    let removal = removal(&ENGINE, &pods(), &dynamic_quorum(), "kafka-2", &["kafka-0", "kafka-1"]);
    let Effect::Poll { operation, .. } = &removal.before[1].effect else { panic!("{}", removal.before[1].effect) };
    let argv = crate::engine::argv(operation).unwrap();
    let remove =
        |list: &str| run(&argv, &[("kafka-metadata-quorum.sh", &format!("case $* in *describe*) {list} ;; esac"))]);
    assert_eq!(remove("echo 'Error: timeout'; exit 1"), Outcome::Again("Error: timeout".to_owned()));
    assert_eq!(remove("echo '3 x 1 Follower'"), Outcome::Done(String::new()));
}
