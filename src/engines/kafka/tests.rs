use super::ENGINE;
use crate::engines::tests::{
    blockers_of, findings_of, judge, objection_texts, pod, probe_stdout, read, removal,
    removal_refusals, replace_in_outputs, role_names, scene,
};
use crate::model::{Code, Objection, Pod, ProbeOutput, Rule, Severity, Verdict};
use crate::plan::{Effect, EngineCheck, Undo, When};

fn pods() -> Vec<Pod> {
    (0..3)
        .map(|ordinal| pod(&format!("kafka-{ordinal}")))
        .collect()
}

/// Recorded output of the first `running` brokers.
fn answers(topics: &str, voters: &str, running: usize) -> Vec<ProbeOutput> {
    let of = |ordinal| {
        let name = format!("kafka-{ordinal}");
        let server = format!("# id\n{}\n# end\n", ordinal + 1);
        let topics = scene("kafka/3.9.1", &[("topics", topics)]);
        [
            probe_stdout(&name, "kafka", &server),
            probe_stdout(&name, "kafka-topics", &topics),
            probe_stdout(
                &name,
                "kafka-voters",
                &scene("kafka/3.9.1", &[("voters", voters)]),
            ),
        ]
    };
    (0..running).flat_map(of).collect()
}

/// The same with a dynamic controller quorum and two replicas per topic.
fn dynamic_quorum() -> Vec<ProbeOutput> {
    let outputs = answers("topics-healthy", "voters-healthy", 3);
    let outputs = replace_in_outputs(&outputs, "AAAAAAAAAAAAAAAAAAAAAA", "JEXY6aqzQY-32P5TStzaFg");
    let one = |outputs: &[ProbeOutput], from: &str, to: &str| replace_in_outputs(outputs, from, to);
    let outputs = one(
        &outputs,
        "Replicas: 2,3,1\tIsr: 2,3,1",
        "Replicas: 2,3\tIsr: 2,3",
    );
    let outputs = one(
        &outputs,
        "Replicas: 3,1,2\tIsr: 3,1,2",
        "Replicas: 3,1\tIsr: 3,1",
    );
    one(
        &outputs,
        "Replicas: 1,2,3\tIsr: 1,2,3",
        "Replicas: 1,2\tIsr: 1,2",
    )
}

#[test]
fn a_broker_with_the_only_replica_of_a_partition_is_not_safe_to_stop() {
    let topology = read(
        &ENGINE,
        &pods(),
        &answers("topics-healthy", "voters-healthy", 3),
    );
    assert_eq!(role_names(&topology), ["peer"; 3]);
    assert_eq!(
        topology.cluster.as_deref(),
        Some("6 partitions, 0 of them under-replicated")
    );
    assert_eq!(topology.members[0].share.as_deref(), Some("4 partitions"));
    assert_eq!(
        blockers_of(&topology, "kafka-0"),
        ["lastCopy: partition r1[2] would have no available copy"]
    );
}

#[test]
fn an_unresponsive_broker_does_not_count_as_in_sync() {
    // Recorded 11 s after the broker died: it is still listed as leader and in sync.
    let topology = read(
        &ENGINE,
        &pods(),
        &answers("topics-one-down", "voters-one-down", 2),
    );
    assert_eq!(
        topology.cluster.as_deref(),
        Some("6 partitions, 4 of them under-replicated")
    );
    assert_eq!(findings_of(&topology), []);
    assert_eq!(
        blockers_of(&topology, "kafka-0"),
        [
            "lastCopy: partition r1[2] would have no available copy",
            "inSync: partitions o[0], o[1] and o[2] would accept no writes (min.insync.replicas)",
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
    assert_eq!(
        findings_of(&read(&ENGINE, &pods(), &outputs)),
        [
            (Severity::Critical, Code::DataUnserved, message),
            (
                Severity::Warning,
                Code::UnderReplicated,
                "statefulset/db has 1 under-replicated partition: o[0] not in sync on kafka-0 and \
                 kafka-2"
            )
        ]
    );
}

#[test]
fn a_removal_needs_brokers_for_all_replicas_and_a_dynamic_quorum() {
    assert_eq!(
        removal_refusals(
            &ENGINE,
            &pods(),
            &answers("topics-healthy", "voters-healthy", 3),
            "kafka-2"
        ),
        [
            "copyKept: o[0], o[1] and o[2] already on all 2 brokers that would remain",
            "quorumKept: the controller quorum is static (controller.quorum.voters)",
        ]
    );
    let outputs = replace_in_outputs(&dynamic_quorum(), "Isr: 2,3", "Isr: 2");
    let refusals = removal_refusals(&ENGINE, &pods(), &outputs, "kafka-2");
    assert_eq!(
        refusals,
        [
            "minReplicas: o[0] under-replicated or being reassigned",
            "tolerance: 2 controllers would remain"
        ]
    );
}

#[test]
fn partitions_move_to_the_broker_with_the_fewest_and_undo_moves_them_back() {
    let removal = removal(
        &ENGINE,
        &pods(),
        &dynamic_quorum(),
        "kafka-2",
        &["kafka-0", "kafka-1"],
    );
    let argv = |effect: &Effect| {
        let (Effect::Poll { operation, .. } | Effect::PipeToNewPod { operation, .. }) = effect
        else {
            panic!("{effect}")
        };
        let argv = crate::engines::argv(operation).unwrap();
        argv[4..].to_vec()
    };
    let partition = |topic: &str, number: u32, replicas: &str| {
        format!(r#"{{"partition":{number},"replicas":{replicas},"topic":"{topic}"}}"#)
    };
    let plan = |partitions: [String; 3]| {
        format!(r#"{{"partitions":[{}],"version":1}}"#, partitions.join(","))
    };
    let to = plan([
        partition("o", 0, "[2,1]"),
        partition("o", 1, "[2,1]"),
        partition("r1", 1, "[1]"),
    ]);
    let reversal = plan([
        partition("o", 0, "[2,3]"),
        partition("o", 1, "[3,1]"),
        partition("r1", 1, "[3]"),
    ]);
    let drain = completed(&removal.before[0].effect, &dynamic_quorum());
    assert_eq!(drain.arguments, ["3", &to, ""]);
    let Undo::Reverse(undo) = &removal.before[0].undo else {
        panic!("a reversible step")
    };
    assert_eq!(argv(&undo.effect), ["reassign", "3", &reversal, ""]);
    assert_eq!(
        argv(&removal.before[2].effect),
        ["remove-controller", "3", "JEXY6aqzQY-32P5TStzaFg"]
    );
    let Undo::Reverse(undo) = &removal.before[2].undo else {
        panic!("a reversible step")
    };
    assert_eq!(argv(&undo.effect), ["add-controller", "3"]);
    // It may have joined again by itself while its pod was running.
    assert_eq!(
        argv(&removal.after[0].effect),
        argv(&removal.before[2].effect)
    );
    assert_eq!(removal.after[0].when, When::UnlessApplied);
    assert_eq!(argv(&removal.after[1].effect), ["unregister", "3"]);
}

#[test]
fn removal_checks_are_judged_by_the_output_of_the_other_brokers() {
    let evaluate = |code: &str, outputs: &[ProbeOutput]| match judge(
        &ENGINE,
        &pods(),
        outputs,
        &EngineCheck::new(code, &[("pod", "kafka-2"), ("id", "3")], ""),
    ) {
        Verdict::Passes => String::new(),
        Verdict::Fails(Objection { reason: why, .. }) => why,
    };
    assert_eq!(
        evaluate("empty", &dynamic_quorum()),
        "3 partitions still on kafka-2"
    );
    assert_eq!(evaluate("in-sync", &dynamic_quorum()), "");
    assert_eq!(
        evaluate(
            "in-sync",
            &replace_in_outputs(&dynamic_quorum(), "Isr: 2,3", "Isr: 2")
        ),
        "1 partition not in sync on kafka-2 yet"
    );
    assert_eq!(
        evaluate("not-voter", &dynamic_quorum()),
        "kafka-2 is still in the controller quorum"
    );
    assert_eq!(evaluate("voter", &dynamic_quorum()), "");
    let gone = replace_in_outputs(
        &replace_in_outputs(&dynamic_quorum(), "Replicas: 3", "Replicas: 1"),
        "Replicas: 2,3",
        "Replicas: 2,1",
    );
    assert_eq!(evaluate("empty", &gone), "");
    let moving = replace_in_outputs(&gone, "Elr: ", "Adding Replicas: 1\tElr: ");
    assert_eq!(
        evaluate("empty", &moving),
        "6 partitions still being reassigned"
    );
    assert_eq!(
        evaluate("empty", &[]),
        "no other broker reports the cluster state"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_controller_that_cannot_be_listed_does_not_count_as_removed() {
    use crate::engines::tests::programs::run;
    use crate::model::Outcome;
    let removal = removal(
        &ENGINE,
        &pods(),
        &dynamic_quorum(),
        "kafka-2",
        &["kafka-0", "kafka-1"],
    );
    let Effect::Poll { operation, .. } = &removal.before[2].effect else {
        panic!("{}", removal.before[2].effect)
    };
    let argv = crate::engines::argv(operation).unwrap();
    let remove = |list: &str| {
        run(
            &argv,
            &[(
                "kafka-metadata-quorum.sh",
                &format!("case $* in *describe*) {list} ;; esac"),
            )],
        )
    };
    assert_eq!(
        remove("echo 'Error: timeout'; exit 1"),
        Outcome::Again("Error: timeout".to_owned())
    );
    assert_eq!(
        remove("echo '3 x 1 Follower'"),
        Outcome::Done(String::new())
    );
}

#[cfg(target_os = "linux")]
#[test]
fn deleted_topics_are_left_out_of_a_reassignment() {
    use crate::engines::tests::programs::run;
    use crate::model::Outcome;
    let removal = removal(
        &ENGINE,
        &pods(),
        &dynamic_quorum(),
        "kafka-2",
        &["kafka-0", "kafka-1"],
    );
    let operation = completed(&removal.before[0].effect, &dynamic_quorum());
    let argv = crate::engines::argv(&operation).unwrap();
    let reassign = |list: &str| {
        let print_plan = r#"echo "Error: $(cat "$3")"; exit 1"#;
        run(
            &argv,
            &[
                ("kafka-topics.sh", list),
                ("kafka-reassign-partitions.sh", print_plan),
            ],
        )
    };
    let plan = r#"Error: {"partitions":[{"partition":1,"replicas":[1],"topic":"r1"}],"version":1}"#;
    assert_eq!(
        reassign("echo r1; echo other"),
        Outcome::Again(plan.to_owned())
    );
    assert_eq!(reassign("echo r"), Outcome::Done(String::new()));
    assert_eq!(
        reassign("echo 'Error: timeout'; exit 1"),
        Outcome::Again("Error: timeout".to_owned())
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_throttle_is_removed_only_if_the_tool_reports_it() {
    use crate::engines::tests::programs::run;
    use crate::model::Outcome;
    let argv = crate::engines::argv(&super::removal::REMOVE_THROTTLE.with(&["3", "{}"])).unwrap();
    let verify = |line: &str| {
        run(
            &argv,
            &[
                ("kafka-topics.sh", "echo o"),
                ("kafka-reassign-partitions.sh", &format!("echo '{line}'")),
            ],
        )
    };
    assert_eq!(
        verify("Clearing topic-level throttles on topic o"),
        Outcome::Done(String::new())
    );
    assert!(matches!(
        verify("Reassignment of partition o-0 is still in progress."),
        Outcome::Again(_)
    ));
}

/// Output of servers with IDs from 0, given by their further sections. One partition has replicas
/// on brokers 0 and 3.
fn servers(sections: [&str; 4]) -> (Vec<Pod>, Vec<ProbeOutput>) {
    let pods: Vec<Pod> = (0..4).map(|id| pod(&format!("kafka-{id}"))).collect();
    let topics = "# topics\n\tTopic: t\tPartition: 0\tLeader: 0\tReplicas: 0,3\tIsr: 0,3\n# end\n";
    let voters = "# voters\nNodeId\n1\tJEXY\t9\t0\t5\t5\tLeader\n# end\n";
    let outputs = pods
        .iter()
        .zip(sections)
        .enumerate()
        .flat_map(|(id, (pod, sections))| {
            let text = format!("# id\n{id}\n{sections}# end\n");
            [
                probe_stdout(&pod.meta.name, "kafka", &text),
                probe_stdout(&pod.meta.name, "kafka-topics", topics),
                probe_stdout(&pod.meta.name, "kafka-voters", voters),
            ]
        });
    let outputs = outputs.collect();
    (pods, outputs)
}

/// The command that a step runs after it has listed the same partitions as the first broker.
fn completed(effect: &Effect, outputs: &[ProbeOutput]) -> crate::plan::Operation {
    let Effect::Poll { operation, .. } = effect else {
        panic!("{effect}")
    };
    let first = outputs
        .iter()
        .find(|output| output.id == "kafka-topics")
        .unwrap();
    let crate::model::Answer::Ended { stdout, .. } = &first.answer else {
        panic!("{first:?}")
    };
    let lines: Vec<&str> = stdout
        .lines()
        .filter(|line| line.contains("Topic: "))
        .collect();
    let lookup = crate::engines::lookup(operation).unwrap();
    (lookup.complete)(operation, &lines.join("\u{1e}")).unwrap()
}

const CONTROLLER: &str = "# roles\ncontroller\n";

/// The objections against removing broker 3, and the new replicas of its partition.
fn reassignment(sections: [&str; 4]) -> (Vec<String>, String) {
    let (pods, outputs) = servers(sections);
    let removal = removal(
        &ENGINE,
        &pods,
        &outputs,
        "kafka-3",
        &["kafka-0", "kafka-1", "kafka-2"],
    );
    let operation = completed(&removal.before[0].effect, &outputs);
    let plan: serde_json::Value = serde_json::from_str(&operation.arguments[1]).unwrap();
    (
        objection_texts(&removal),
        plan["partitions"][0]["replicas"].to_string(),
    )
}

#[test]
fn replicas_stay_in_different_racks() {
    let [a, b] = ["# rack\na\n", "# rack\nb\n"];
    assert_eq!(reassignment([""; 4]), (vec![], "[0,1]".to_owned()));
    assert_eq!(reassignment([a, a, b, b]), (vec![], "[0,2]".to_owned()));
    assert!(
        reassignment([a, a, a, b]).0[0]
            .starts_with("settings: t[0] would have replicas in fewer racks")
    );
}

#[test]
fn a_controller_without_a_broker_votes_and_gets_no_partitions() {
    assert_eq!(
        reassignment(["", CONTROLLER, "", ""]),
        (vec![], "[0,2]".to_owned())
    );
    let (pods, outputs) = servers([CONTROLLER, CONTROLLER, "", ""]);
    let topology = read(&ENGINE, &pods, &outputs);
    assert_eq!(
        (
            role_names(&topology),
            topology.members[1].shown_as.as_deref()
        ),
        (vec!["peer"; 4], Some("controller"))
    );
    assert_eq!(
        blockers_of(&topology, "kafka-1"),
        ["quorum: 0 of 1 controller would remain; a quorum needs 1"]
    );
    let empty = EngineCheck::new("empty", &[("pod", "kafka-3"), ("id", "3")], "");
    assert_ne!(judge(&ENGINE, &pods, &outputs, &empty), Verdict::Passes);
    let without_quorum: Vec<ProbeOutput> = outputs
        .into_iter()
        .filter(|output| output.id != "kafka-voters")
        .collect();
    assert_eq!(
        blockers_of(&read(&ENGINE, &pods, &without_quorum), "kafka-1"),
        ["quorum? the controller quorum is unknown (no result)"]
    );
}

#[test]
fn the_last_broker_and_the_last_controller_are_not_removed() {
    let (pods, outputs) = servers(["", CONTROLLER, CONTROLLER, ""]);
    let refusals = |pod, remaining: &[&str]| -> Vec<String> {
        removal(&ENGINE, &pods, &outputs, pod, remaining)
            .objections
            .into_iter()
            .map(|one| one.reason)
            .collect()
    };
    assert_eq!(
        refusals("kafka-3", &["kafka-1", "kafka-2"]),
        ["no broker would remain"]
    );
    assert_eq!(
        refusals("kafka-1", &["kafka-0", "kafka-3"]),
        ["no controller would remain"]
    );
}

#[test]
fn pods_with_the_same_id_are_unknown() {
    let outputs = replace_in_outputs(&dynamic_quorum(), "# id\n3", "# id\n2");
    assert_eq!(
        role_names(&read(&ENGINE, &pods(), &outputs)),
        ["peer", "?", "?"]
    );
    let refusal = "notRead: the broker ID of kafka-2 is unknown (several pods report broker ID 2)";
    assert_eq!(
        removal_refusals(&ENGINE, &pods(), &outputs, "kafka-2"),
        [refusal]
    );
}

/// Runs a probe with this server configuration. The tools print their arguments and client
/// properties.
#[cfg(target_os = "linux")]
fn run_probe(id: &str, variables: &str, configuration: &str) -> String {
    let probe = super::answers::probes(&"kafka".into())
        .into_iter()
        .find(|probe| probe.id == id)
        .unwrap();
    let tool = r#"echo "$1"; if [ "$2" = --command-config ]; then cat "$3"; fi"#;
    let files = [
        ("kafka-topics.sh", tool),
        ("kafka-metadata-quorum.sh", tool),
        // The server responds. With other arguments, this is the shell of the test.
        ("bash", r#"[ "$1" = -c ] || exec /bin/bash "$@""#),
        ("server.properties", configuration),
        ("meta.properties", "node.id=7"),
    ];
    let directories = ["/opt/kafka/config", "/var/lib/kafka/data"];
    crate::engines::tests::programs::probe_output(&probe.argv, variables, &directories, &files)
}

#[cfg(target_os = "linux")]
#[test]
fn the_id_on_the_volume_is_preferred_to_a_variable() {
    let configuration = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
                         broker.rack=a\n\
                         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT";
    let output = run_probe("kafka", "KAFKA_NODE_ID=0", configuration);
    assert!(output.starts_with("# id 7 # rack a "), "{output}");
}

#[cfg(target_os = "linux")]
#[test]
fn the_topics_on_the_volume_are_listed_without_deleted_ones() {
    let logs = r#"for log in pay-roll-0 pay-roll-1 old-0.1f-delete; do mkdir -p "$TEST/$log"
      : >"$TEST/$log/partition.metadata"; done
        echo "log.dirs=/missing,$TEST" >>"$TEST/server.properties""#;
    let output = run_probe("kafka", logs, "listeners=PLAINTEXT://:9092");
    assert!(output.contains("# stored pay-roll # end"), "{output}");
}

#[cfg(target_os = "linux")]
#[test]
fn the_tools_log_in_with_the_credentials_of_the_container() {
    let sasl = "listeners=CLIENT://:9092,CONTROLLER://:9193\n\
                controller.listener.names=CONTROLLER\n\
                listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,CLIENT:SASL_PLAINTEXT\n\
                sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256";
    let output = run_probe(
        "kafka-topics",
        r#"KAFKA_CLIENT_USERS=one,two KAFKA_CLIENT_PASSWORDS='a"b,c'"#,
        sasl,
    );
    assert!(
        output.contains(r#"PlainLoginModule required username="one" password="a\\"b";"#),
        "{output}"
    );
    assert_eq!(
        run_probe("kafka", "", sasl),
        "listener CLIENT requires SASL, and the container has no credentials for it"
    );
    let controller = format!(
        "{sasl}\nprocess.roles=controller\n\
         listener.name.controller.plain.sasl.jaas.config=Module required user_c=\"d\";"
    );
    let output = run_probe("kafka-voters", "", &controller);
    assert!(
        output.contains("--bootstrap-controller=127.0.0.1:9193 "),
        "{output}"
    );
    assert!(output.contains(r#"username="c" password="d";"#), "{output}");
    assert_eq!(
        run_probe("kafka", "", &controller),
        "# roles controller # id 7 # stored  # end"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn the_tools_use_the_stores_of_a_listener_with_tls() {
    let tls = "listeners=CLIENT://:9092\n\
               listener.security.protocol.map=CLIENT:SASL_SSL\n\
               sasl.enabled.mechanisms=PLAIN\n\
               ssl.keystore.location=/other.jks\n\
               listener.name.client.ssl.keystore.location=/client.jks\n\
               ssl.truststore.certificates=BEGIN \\\n  END";
    let properties = "security.protocol=SASL_SSL ssl.endpoint.identification.algorithm= \
                      ssl.truststore.certificates=BEGIN END ssl.keystore.location=/client.jks \
                      sasl.mechanism=PLAIN ";
    let output = run_probe(
        "kafka-topics",
        "KAFKA_CLIENT_USER=one KAFKA_CLIENT_PASSWORD=secret",
        tls,
    );
    assert!(output.contains(properties), "{output}");
    let output = run_probe("kafka-topics", "", &tls.replace("SASL_SSL", "SSL"));
    assert!(
        output.contains("security.protocol=SSL ssl.") && !output.contains("sasl"),
        "{output}"
    );
}

#[test]
fn a_broker_with_topics_that_acls_hide_is_neither_safe_to_stop_nor_removed() {
    let stores_at_first = |before, after| {
        let server = format!("# stored\n{before}\n# id\n3");
        let mut outputs = replace_in_outputs(&dynamic_quorum(), "# id\n3", &server);
        let stored = format!("# stored\n{after}\n# end\n");
        outputs.push(probe_stdout("kafka-2", "kafka-stored", &stored));
        outputs
    };
    let stores = |topics| stores_at_first(topics, topics);
    let hidden = "it stores payroll, which the login may not describe (ACLs)";
    let mentions = |reasons: Vec<String>| reasons.iter().any(|reason| reason.contains("(ACLs)"));
    assert!(!mentions(blockers_of(
        &read(&ENGINE, &pods(), &stores("__cluster_metadata\no")),
        "kafka-2"
    )));
    assert!(!mentions(blockers_of(
        &read(
            &ENGINE,
            &pods(),
            &stores_at_first("deleted\no", "created\no")
        ),
        "kafka-2"
    )));
    assert!(
        blockers_of(&read(&ENGINE, &pods(), &stores("o\npayroll")), "kafka-2")
            .contains(&format!("lastCopy? {hidden}"))
    );
    assert!(mentions(removal_refusals(
        &ENGINE,
        &pods(),
        &stores("o\npayroll"),
        "kafka-2"
    )));
}

#[test]
fn two_brokers_are_not_drained_in_one_run() {
    let single = replace_in_outputs(
        &dynamic_quorum(),
        "Replicas: 2,3\tIsr: 2,3",
        "Replicas: 3\tIsr: 3",
    );
    let single = replace_in_outputs(&single, "Replicas: 3,1\tIsr: 3,1", "Replicas: 1\tIsr: 1");
    let objections = removal(&ENGINE, &pods(), &single, "kafka-2", &["kafka-0"]).objections;
    assert!(
        objections
            .iter()
            .any(|objection| objection.rule == Rule::Unsupported),
        "{objections:?}"
    );
}
