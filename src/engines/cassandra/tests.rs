use super::{ENGINE, nodetool};
use crate::engine_api::ProbeAnswers;
use crate::engines::recognise;
use crate::engines::tests::{
    blockers_of, findings_of, judge, objection_texts, pod, probe_stdout, read, recorded_outputs,
    removal, roles, shown_states, without_pod,
};
use crate::model::{
    Answer, Code, ContainerSpec, Known, Measure, Objection, ObjectionKind, Pod, ProbeOutput, Role,
    Severity, Topology, Verdict, Workload,
};
use crate::plan::{Check, EngineCheck};

/// The pods of the recorded ring, with addresses 127.0.0.21 to 127.0.0.23.
fn pods() -> [Pod; 3] {
    ["ca-1", "ca-2", "ca-3"].map(|name| Pod {
        ip: Some(name.replace("ca-", "127.0.0.2")),
        ..pod(name)
    })
}

/// Recorded output of a node of a real ring.
fn answers(scene: &str, pod: &str) -> Vec<ProbeOutput> {
    recorded_outputs("cassandra/5.0.6", scene, pod)
}

fn scene(name: &str, responding: &[&str]) -> Topology {
    let outputs: Vec<_> = responding
        .iter()
        .flat_map(|pod| answers(name, pod))
        .collect();
    read(&ENGINE, &pods(), &outputs)
}

/// Recorded output of one node with some text replaced.
fn replace_in_recording(name: &str, pod: &str, from: &str, to: &str) -> Vec<ProbeOutput> {
    let change = |mut output: ProbeOutput| {
        if let Answer::Ended { stdout, .. } = &mut output.answer {
            *stdout = stdout.replace(from, to);
        }
        output
    };
    answers(name, pod).into_iter().map(change).collect()
}

#[test]
fn nodes_in_separate_rings_are_not_safe_to_stop() {
    let third = "UN  127.0.0.23  30.89 KiB  16      100.0%            \
                 7631e44e-0641-4f76-bca6-e35bb0fd4f89  rack1\n";
    let outputs = [
        replace_in_recording("healthy", "ca-1", third, ""),
        answers("healthy", "ca-2"),
        answers("healthy", "ca-3"),
    ];
    let topology = read(&ENGINE, &pods(), &outputs.concat());
    assert_eq!(
        blockers_of(&topology, "ca-2"),
        ["clusters: the ring of ca-1 does not have 127.0.0.23"]
    );
    assert_eq!(topology.findings[0].severity, Severity::Critical);
}

#[test]
fn in_a_healthy_ring_every_node_is_safe_to_stop() {
    let topology = scene("healthy", &["ca-1", "ca-2", "ca-3"]);
    assert_eq!(topology.version, Known::Value("5.0.6".to_owned()));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("cluster t, 3 of 3 nodes UN in datacenter1")
    );
    assert_eq!(roles(&topology), [Some(Role::Peer); 3]);
    assert_eq!(shown_states(&topology), [Some("UN"); 3]);
    assert_eq!(
        topology.members[1].name.as_deref(),
        Some("3abee773-d199-4fd0-81a3-0255ea0b2adc")
    );
    assert_eq!(
        topology.members[1].share.as_deref(),
        Some("80.04 KiB, 100.0%")
    );
    assert_eq!(
        topology.members[1]
            .sessions
            .value()
            .map(|sessions| sessions.total()),
        Some(0)
    );
    assert_eq!(
        (
            findings_of(&topology),
            &topology.objections,
            without_pod(&topology)
        ),
        (vec![], &vec![], Some(vec![]))
    );
}

#[test]
fn no_node_is_safe_to_stop_when_a_replication_factor_is_too_low() {
    let topology = scene("weak", &["ca-1"]);
    assert_eq!(
        blockers_of(&topology, "ca-1"),
        [
            "quorum: keyspace k1 would lose quorum: 0 of 1 replica would remain",
            "quorum: keyspace k2 would lose quorum: 1 of 2 replicas would remain",
        ]
    );
    let message = "keyspace k1 of statefulset/db has replication factor 1";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::SingleCopy, message)]
    );
}

#[test]
fn system_auth_needs_a_quorum_only_when_logins_are_checked() {
    let checked = replace_in_recording(
        "healthy",
        "ca-1",
        "authenticator default",
        "authenticator org.x.PasswordAuthenticator",
    );
    let expected = "quorum: keyspace system_auth would lose quorum: 0 of 1 replica would remain";
    assert_eq!(
        blockers_of(&read(&ENGINE, &pods(), &checked), "ca-1"),
        [expected]
    );
    let allowed = replace_in_recording(
        "healthy",
        "ca-1",
        "authenticator default",
        "authenticator AllowAllAuthenticator",
    );
    assert_eq!(
        blockers_of(&read(&ENGINE, &pods(), &allowed), "ca-1"),
        Vec::<String>::new()
    );
    let unknown = replace_in_recording("healthy", "ca-1", "authenticator default\n", "");
    let expected =
        "quorum? it is unknown whether logins need system_auth (cassandra.yaml not found)";
    assert_eq!(
        blockers_of(&read(&ENGINE, &pods(), &unknown), "ca-1"),
        [expected]
    );
}

#[test]
fn a_member_that_is_down_is_reported_by_the_others() {
    let topology = scene("one-down", &["ca-1", "ca-2"]);
    assert_eq!(roles(&topology), [Some(Role::Peer), None, None]);
    assert_eq!(shown_states(&topology), [Some("UN"), Some("DN"), None]);
    let why = "exit code 1: \"nodetool: Failed to connect to '127.0.0.1:12199' - ConnectException: \
               'Connection refused'\"";
    assert_eq!(topology.members[1].role, Known::unknown(why));
    assert!(blockers_of(&topology, "ca-1").contains(&"memberDown: ca-2 (DN) is not up".to_owned()));
    let down = findings_of(&topology)
        .into_iter()
        .find(|(_, code, _)| *code == Code::MemberDown);
    let message = "pod/ca-2 is DN in the ring: ca-1 reports it down";
    assert_eq!(down, Some((Severity::Warning, Code::MemberDown, message)));
}

#[test]
fn of_two_reported_states_the_worse_one_counts() {
    let mut outputs = replace_in_recording("healthy", "ca-1", "UN  127.0.0.23", "DN  127.0.0.23");
    outputs.extend(answers("healthy", "ca-2"));
    outputs.extend(answers("healthy", "ca-3"));
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        shown_states(&topology),
        [Some("UN"), Some("UN"), Some("DN")]
    );
    let message = "pod/ca-3 is DN in the ring: ca-1 reports it down, but ca-2 reports it up";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::MemberDown, message)]
    );
    assert_eq!(
        blockers_of(&topology, "ca-2"),
        ["memberDown: ca-3 (DN) is not up"]
    );
}

#[test]
fn a_member_without_a_pod_is_reported_only_when_it_is_down() {
    let two = &pods()[..2];
    let topology = read(&ENGINE, two, &answers("healthy", "ca-1"));
    assert_eq!(without_pod(&topology), Some(vec![]));
    let text = "cluster t, 3 of 3 nodes UN in datacenter1, 1 of other StatefulSets";
    assert_eq!(topology.cluster.as_deref(), Some(text));
    let topology = read(
        &ENGINE,
        two,
        &replace_in_recording("healthy", "ca-1", "UN  127.0.0.23", "DN  127.0.0.23"),
    );
    assert_eq!(
        without_pod(&topology),
        Some(vec![
            "127.0.0.23 (host ID 7631e44e-0641-4f76-bca6-e35bb0fd4f89)"
        ])
    );
    assert_eq!(
        blockers_of(&topology, "ca-1"),
        ["memberDown: 127.0.0.23 (DN) is not up"]
    );
}

#[test]
fn while_a_node_is_leaving_no_node_is_safe_to_stop() {
    let topology = scene("leaving", &["ca-1", "ca-3"]);
    assert_eq!(
        (roles(&topology)[2], shown_states(&topology)[2]),
        (Some(Role::Peer), Some("UL"))
    );
    let changes = "membersChanging: ca-3 (UL) is joining, leaving or moving".to_owned();
    assert!(
        blockers_of(&topology, "ca-1").contains(&changes)
            && blockers_of(&topology, "ca-3").contains(&changes)
    );
    let message = "pod/ca-3 is leaving the ring (UL), 40% streamed";
    assert!(findings_of(&topology).contains(&(Severity::Note, Code::MembersChanging, message)));
    // Four driver connections; the probe's own are not counted.
    assert_eq!(
        topology.members[2]
            .sessions
            .value()
            .map(|sessions| sessions.unclassified),
        Some(4)
    );
    // nodetool reports no common share when the replication of the keyspaces differs.
    assert_eq!(topology.members[0].share.as_deref(), Some("25.35 MiB"));
}

#[test]
fn the_view_of_a_decommissioned_node_is_ignored() {
    let topology = scene("left", &["ca-1", "ca-2", "ca-3"]);
    assert_eq!(
        roles(&topology),
        [Some(Role::Peer), Some(Role::Peer), Some(Role::Detached)]
    );
    assert_eq!(shown_states(&topology)[2], Some("decommissioned"));
    let message = "pod/ca-3 is decommissioned: it runs but is not in the ring";
    assert!(findings_of(&topology).contains(&(Severity::Warning, Code::MemberNotServing, message)));
    assert_eq!(blockers_of(&topology, "ca-3"), Vec::<String>::new());
    // It still lists the other nodes, but its view alone makes no role known.
    let topology = scene("left", &["ca-3"]);
    assert_eq!(
        (roles(&topology), topology.version.value()),
        (vec![None, None, Some(Role::Detached)], None)
    );
}

#[test]
fn a_pod_that_restarts_outside_of_a_complete_ring_is_reported() {
    let mut pods = pods();
    pods[2].container_states = vec![crate::model::ContainerState {
        name: "cassandra".into(),
        init: false,
        ready: false,
        is_starting: false,
        restarts: 1,
        now: crate::model::Phase::Unknown,
        last_end: None,
    }];
    let is_reported = |name| {
        let topology = read(&ENGINE, &pods, &answers(name, "ca-1"));
        topology
            .findings
            .iter()
            .any(|finding| finding.message() == "pod/ca-3 restarts and is not in the cluster")
    };
    assert!(is_reported("left") && !is_reported("healthy"));
}

#[test]
fn a_drained_node_serves_no_clients() {
    let topology = scene("drained", &["ca-1", "ca-2"]);
    assert_eq!(
        roles(&topology),
        [Some(Role::Peer), Some(Role::Detached), None]
    );
    assert_eq!(shown_states(&topology), [Some("UN"), Some("drained"), None]);
    let message = "pod/ca-2 is drained: it runs but accepts no reads or writes";
    let codes: Vec<_> = findings_of(&topology)
        .into_iter()
        .filter(|(_, code, _)| *code != Code::SingleCopy)
        .collect();
    assert_eq!(
        codes,
        [(Severity::Warning, Code::MemberNotServing, message)]
    );
    assert!(blockers_of(&topology, "ca-1").contains(&"memberDown: ca-2 (DN) is not up".to_owned()));
}

#[test]
fn different_schema_versions_are_found() {
    // Not recorded: a second schema version next to the recorded one.
    let from = "Schema versions:\n";
    let to = "Schema versions:\n\t\t0b7fdbca-a5ff-3275-84c6-11080bb0f6de: [127.0.0.22]\n\n";
    let topology = read(
        &ENGINE,
        &pods(),
        &replace_in_recording("healthy", "ca-1", from, to),
    );
    assert_eq!(
        blockers_of(&topology, "ca-1"),
        ["health: the nodes have 2 schema versions"]
    );
    let message = "the nodes of statefulset/db have 2 schema versions";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::SchemaDisagreement, message)]
    );
    // Unreachable nodes do not count as another version.
    assert!(
        scene("one-down", &["ca-1"])
            .findings
            .iter()
            .all(|finding| finding.code != Code::SchemaDisagreement)
    );
}

#[test]
fn a_cleanup_is_found_and_another_compaction_is_not() {
    let code = |topology: &Topology| {
        topology
            .findings
            .iter()
            .any(|finding| finding.code == Code::CleanupRunning)
    };
    assert!(!code(&scene("compacting", &["ca-1"])));
    // Not recorded: the recorded compaction, renamed to a cleanup.
    let outputs =
        replace_in_recording("compacting", "ca-1", "Major compaction", "Cleanup         ");
    assert!(code(&read(&ENGINE, &pods(), &outputs)));
}

#[test]
fn a_pod_is_matched_by_host_id_before_its_address() {
    let elsewhere = ["ca-1", "ca-2", "ca-3"].map(pod);
    let outputs: Vec<_> = ["ca-1", "ca-2"]
        .iter()
        .flat_map(|pod| answers("healthy", pod))
        .collect();
    let topology = read(&ENGINE, &elsewhere, &outputs);
    assert_eq!(shown_states(&topology), [Some("UN"), Some("UN"), None]);
    // Without `nodetool info`, the pod is matched by its address.
    let status: Vec<_> = outputs
        .into_iter()
        .filter(|output| output.id == "cassandra-status")
        .collect();
    let topology = read(&ENGINE, &pods(), &status);
    assert_eq!(
        (shown_states(&topology), roles(&topology)[1]),
        (vec![Some("UN"); 3], Some(Role::Peer))
    );
    assert_eq!(
        blockers_of(&topology, "ca-1"),
        ["health? schema and replication are unknown (no result)"]
    );
    let topology = read(&ENGINE, &elsewhere, &status);
    assert_eq!(
        topology.members[0].role,
        Known::unknown("its host ID is unknown")
    );
}

#[test]
fn a_pod_whose_node_is_not_in_the_ring_is_found() {
    let mut outputs = answers("healthy", "ca-1");
    outputs.extend(replace_in_recording(
        "healthy",
        "ca-2",
        "3abee773-d199-4fd0-81a3-0255ea0b2adc",
        "00000000-d199-4fd0-81a3-0255ea0b2adc",
    ));
    outputs.retain(|output| output.pod.as_str() == "ca-1" || output.id != "cassandra-status");
    outputs.extend(
        answers("healthy", "ca-2")
            .into_iter()
            .filter(|output| output.id == "cassandra-status"),
    );
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(roles(&topology)[1], Some(Role::Detached));
    let message =
        "pod/ca-2 runs, but its host ID 00000000-d199-4fd0-81a3-0255ea0b2adc is not in the ring";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::PodWithoutMember, message)]
    );
}

#[test]
fn missing_schema_or_info_output_makes_a_node_unsafe_to_stop() {
    for (id, codes) in [
        ("cassandra-describecluster", vec!["health?"]),
        ("cassandra-info", vec!["quorum?"]),
        ("cassandra-netstats", vec![]),
        ("cassandra-compactionstats", vec![]),
    ] {
        let outputs: Vec<_> = answers("healthy", "ca-1")
            .into_iter()
            .filter(|output| output.id != id)
            .collect();
        let messages = blockers_of(&read(&ENGINE, &pods(), &outputs), "ca-1");
        let messages: Vec<_> = messages
            .iter()
            .map(|text| text.split(' ').next().unwrap())
            .collect();
        assert_eq!(messages, codes, "without {id}");
    }
    // nodetool 3.11 does not list keyspaces.
    let old = replace_in_recording("healthy", "ca-1", "Keyspaces:", "");
    let expected =
        "quorum? replication is unknown (this version of nodetool does not list keyspaces)";
    assert_eq!(
        blockers_of(&read(&ENGINE, &pods(), &old), "ca-1"),
        [expected]
    );
    let strange = replace_in_recording(
        "healthy",
        "ca-1",
        "NetworkTopologyStrategy",
        "LunarStrategy",
    );
    let expected = "quorum? the replication of shop is unknown (LunarStrategy)";
    assert_eq!(
        blockers_of(&read(&ENGINE, &pods(), &strange), "ca-1"),
        [expected]
    );
}

#[test]
fn truncated_output_counts_as_missing_output() {
    for name in ["healthy", "leaving", "compacting", "drained"] {
        for output in answers(name, "ca-1") {
            let Answer::Ended { stdout, .. } = &output.answer else {
                continue;
            };
            let without: Vec<_> = answers(name, "ca-1")
                .into_iter()
                .filter(|other| other.id != output.id)
                .collect();
            let missing = read(&ENGINE, &pods()[..1], &without);
            for end in 0..stdout.len() {
                let mut outputs = without.clone();
                outputs.push(probe_stdout("ca-1", &output.id, &stdout[..end]));
                let topology = read(&ENGINE, &pods()[..1], &outputs);
                assert_eq!(
                    roles(&topology),
                    roles(&missing),
                    "{name} {} cut at {end}",
                    output.id
                );
                assert_eq!(
                    findings_of(&topology),
                    findings_of(&missing),
                    "{name} {} cut at {end}",
                    output.id
                );
                assert_eq!(
                    topology.objections.len(),
                    missing.objections.len(),
                    "{name} {} at {end}",
                    output.id
                );
            }
        }
    }
}

fn container(image: &str, ports: &[u16], env: &[&str]) -> ContainerSpec {
    ContainerSpec {
        name: "main".into(),
        image: image.to_owned(),
        ports: ports.to_vec(),
        env_names: env.iter().map(|name| (*name).to_owned()).collect(),
        ..ContainerSpec::default()
    }
}

#[test]
fn cassandra_is_recognised_and_compatible_products_are_not() {
    let mut workload = Workload::default();
    for (spec, by) in [
        (
            container("cassandra:5.0.6", &[], &[]),
            "image cassandra:5.0.6",
        ),
        (
            container("k8ssandra/cass-management-api:4.1", &[], &[]),
            "image cass-management-api:4.1",
        ),
        (
            container("datastax/dse-server:6.8", &[], &[]),
            "image dse-server:6.8",
        ),
        (
            container("example/db", &[9042, 7000], &[]),
            "ports 9042 and 7000",
        ),
        (
            container("example/db", &[9042], &["CASSANDRA_SEEDS"]),
            "variable CASSANDRA_SEEDS",
        ),
    ] {
        workload.template.containers = vec![spec];
        let (engine, recognised) = recognise(&workload, None);
        assert_eq!((engine.name, recognised.by.as_str()), ("cassandra", by));
    }
    for spec in [
        container("yugabytedb/yugabyte:2.20", &[9000, 9042, 7000, 5433], &[]),
        container("scylladb/scylla:5", &[9042, 7000], &[]),
        container("criteord/cassandra_exporter:2", &[8080], &[]),
        container("example/app", &[9042], &[]),
    ] {
        workload.template.containers = vec![spec.clone()];
        assert_ne!(
            recognise(&workload, None).0.name,
            "cassandra",
            "{}",
            spec.image
        );
    }
    let helper = ContainerSpec {
        name: "server-system-logger".into(),
        ..container("k8ssandra/system-logger", &[], &[])
    };
    let pod = Pod {
        containers: vec![helper, container("cassandra:5", &[9042, 7000], &[])],
        ..Pod::default()
    };
    assert_eq!(ENGINE.container(&pod), Some("main".into()));
}

/// Objections against removing ca-3 from a healthy ring whose nodes have these seeds.
fn removal_objections(seeds: &str, remaining: &[&str]) -> Vec<String> {
    let line = format!("authenticator default\n{seeds}");
    let answers =
        |pod: &&str| replace_in_recording("healthy", pod, "authenticator default\n", &line);
    let outputs: Vec<_> = ["ca-1", "ca-2", "ca-3"].iter().flat_map(answers).collect();
    objection_texts(&removal(&ENGINE, &pods(), &outputs, "ca-3", remaining))
}

#[test]
fn a_node_that_has_joined_again_is_not_empty() {
    let outputs = |scene| {
        ["ca-1", "ca-2", "ca-3"]
            .iter()
            .flat_map(|pod| answers(scene, pod))
            .collect::<Vec<_>>()
    };
    let planned = removal(
        &ENGINE,
        &pods(),
        &outputs("left"),
        "ca-3",
        &["ca-1", "ca-2"],
    );
    let Some(Check::Engine(still_empty)) = planned.still_empty else {
        panic!("no check")
    };
    assert_eq!(
        judge(&ENGINE, &pods(), &outputs("left"), &still_empty),
        Verdict::Passes
    );
    assert_ne!(
        judge(&ENGINE, &pods(), &outputs("healthy"), &still_empty),
        Verdict::Passes
    );
}

#[test]
fn the_only_seed_of_the_remaining_nodes_is_not_removed() {
    let both = ["ca-1", "ca-2"];
    let rule = "(a starting node must reach a seed)";
    let seeds = |text: &str, remaining: &[&str]| -> Vec<String> {
        removal_objections(text, remaining)
            .into_iter()
            .filter(|line| line.ends_with(rule))
            .collect()
    };
    for only in [
        "seeds \"ca-3.ca\"\n",
        "seeds \"127.0.0.23:7000, ca-3.ca.shop.svc\"\n",
    ] {
        assert_eq!(
            seeds(only, &both),
            [format!(
                "settings: ca-1 and ca-2 list ca-3 as the only seed {rule}"
            )]
        );
    }
    for fine in [
        "seeds \"ca-1.ca,ca-3.ca\"\n",
        "seeds ca-1.ca}]\n",
        "seeds 'ca'\n",
    ] {
        assert_eq!(seeds(fine, &both), [] as [&str; 0], "{fine}");
    }
    let unknown = "the seeds of ca-1 are unknown (cassandra.yaml not found, or it has no seeds)";
    assert_eq!(seeds("", &both), [format!("seeds: {unknown} {rule}")]);
    assert_eq!(seeds("seeds \"ca-3\"\n", &[]), [] as [&str; 0]);
}

#[test]
fn replication_factors_are_compared_with_the_number_of_remaining_nodes() {
    let factors = |remaining: &[&str]| -> Vec<String> {
        let messages = removal_objections("seeds ca-1\n", remaining).into_iter();
        messages
            .filter(|line| line.starts_with("minReplicas"))
            .collect()
    };
    let (two, one) = (factors(&["ca-1", "ca-2"]), factors(&["ca-1"]));
    assert!(
        two.iter().all(|line| line.contains("2 nodes would remain")),
        "{two:?}"
    );
    assert!(
        one.len() > two.len() && one.iter().all(|line| line.contains("1 node would remain")),
        "{one:?}"
    );
}

#[test]
fn the_streaming_progress_of_a_leaving_node_is_measured() {
    let pods = pods();
    let outputs: Vec<_> = ["ca-1", "ca-3"]
        .iter()
        .flat_map(|pod| answers("leaving", pod))
        .collect();
    let topology = read(&ENGINE, &pods, &outputs);
    let (pods, outputs): (Vec<_>, Vec<_>) = (pods.iter().collect(), outputs.iter().collect());
    let probe_answers = ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology: &topology,
    };
    let id = topology.members[2].name.as_deref().unwrap();
    let left = EngineCheck::new("removed", &[("pod", "ca-3"), ("id", id)], "");
    let Verdict::Fails(Objection {
        kind: ObjectionKind::Transient,
        reason: why,
        measure:
            Some(Measure {
                remaining: left,
                total: Some(whole),
            }),
        ..
    }) = ENGINE.judge(&left, &probe_answers)
    else {
        panic!("nothing measured");
    };
    assert_eq!(why, "ca-1 still lists ca-3 in its ring (UL, 40% streamed)");
    assert_eq!((whole - left) * 100 / whole, 40, "{left} of {whole}");
}

#[cfg(target_os = "linux")]
#[test]
fn a_decommission_has_begun_only_when_the_node_leaves_the_ring() {
    use crate::engines::tests::programs::run;
    use crate::model::Outcome;
    let decommission = |mode: &str, decommission: &str| {
        let script = format!(
            "cat >/dev/null\ncase $* in *netstats) echo \"Mode: {mode}\" ;; *) {decommission} ;; \
             esac"
        );
        run(
            &crate::engines::argv(&nodetool::DECOMMISSION.with(&[])).unwrap(),
            &[("nodetool", &script)],
        )
    };
    let mode = "$(cat $TEST/mode 2>/dev/null || echo NORMAL)";
    assert_eq!(
        decommission(mode, "echo LEAVING >$TEST/mode; sleep 2"),
        Outcome::Done(String::new())
    );
    let refusal =
        "error: Unsupported operation: not enough live nodes to maintain replication factor";
    assert_eq!(
        decommission(mode, &format!("echo '{refusal}' >&2; exit 2")),
        Outcome::Failed(refusal.to_owned())
    );
    assert_eq!(
        decommission("LEAVING", "exit 2"),
        Outcome::Done(String::new()),
        "it is not started twice"
    );
}

#[test]
fn a_restart_or_a_cleanup_during_the_decommission_stops_the_run() {
    let outputs: Vec<_> = ["ca-1", "ca-2", "ca-3"]
        .iter()
        .flat_map(|pod| answers("healthy", pod))
        .collect();
    let planned = removal(&ENGINE, &pods(), &outputs, "ca-3", &["ca-1", "ca-2"]);
    let [Check::Engine(removed)] = planned.before[0].ensures.as_slice() else {
        panic!("no check")
    };
    let reset = judge(&ENGINE, &pods(), &outputs, removed);
    assert!(
        reset.is(ObjectionKind::Permanent) && format!("{reset:?}").contains("was reset"),
        "{reset:?}"
    );

    let leaving = replace_in_recording("healthy", "ca-3", "Mode: NORMAL", "Mode: LEAVING");
    let outputs = [leaving, outputs].concat();
    assert!(judge(&ENGINE, &pods(), &outputs, removed).is(ObjectionKind::Transient));
    let cleaning = [
        replace_in_recording("compacting", "ca-1", "Major compaction", "Cleanup         "),
        outputs,
    ]
    .concat();
    assert!(judge(&ENGINE, &pods(), &cleaning, removed).is(ObjectionKind::Permanent));
}
