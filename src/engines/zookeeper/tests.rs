use super::ENGINE;
use crate::engine_api::{ProbeAnswers, Removal};
use crate::engines::recognise;
use crate::engines::tests::{
    blockers_of, findings_of, objection_texts, pod, probe_stdout, read, recorded_outputs, removal,
    replace_in_outputs, roles, shown_states, without_pod,
};
use crate::model::{
    Answer, Code, ContainerSpec, Known, ProbeOutput, Role, Severity, Topology, Verdict, Workload,
};
use crate::plan::{Check, Effect, EngineCheck, Undo};

const THREE: [&str; 3] = ["zk-0", "zk-1", "zk-2"];

fn answers(scene: &str, responding: &[&str]) -> Vec<ProbeOutput> {
    responding
        .iter()
        .flat_map(|pod| recorded_outputs("zookeeper/3.9.3", scene, pod))
        .collect()
}

fn scene(name: &str, responding: &[&str]) -> Topology {
    read(&ENGINE, &THREE.map(pod), &answers(name, responding))
}

#[test]
fn in_a_healthy_ensemble_every_server_is_safe_to_stop() {
    let topology = scene("healthy", &THREE);
    assert_eq!(topology.version, Known::Value("3.9.3".to_owned()));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("3 of 3 voters up, leader zk-2")
    );
    assert_eq!(
        (roles(&topology), shown_states(&topology)[2]),
        (vec![Some(Role::Peer); 3], Some("leader"))
    );
    // The connection of the probe is not counted.
    assert_eq!(
        topology.members[0]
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
fn with_one_server_down_no_other_is_safe_to_stop() {
    let topology = scene("one-down", &["zk-0", "zk-1"]);
    assert_eq!(roles(&topology), [Some(Role::Peer), Some(Role::Peer), None]);
    assert_eq!(blockers_of(&topology, "zk-0").len(), 1);
    assert_eq!(
        topology.cluster.as_deref(),
        Some("2 of 3 voters up (1 unknown), leader zk-0")
    );
}

#[test]
fn without_a_quorum_a_server_has_no_leader_and_no_version() {
    let topology = scene("quorum-lost", &["zk-0"]);
    assert_eq!(shown_states(&topology), [Some("no leader"), None, None]);
    let message = "the only member of statefulset/db that responded has no leader";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Critical, Code::NoPrimary, message)]
    );
    assert_eq!(
        topology.version,
        Known::unknown("servers do not report it without a quorum")
    );
}

#[test]
fn a_follower_that_only_the_configuration_file_has_dropped_may_still_vote() {
    let outputs = replace_in_outputs(
        &answers("removed", &THREE),
        "reconfigEnabled=true",
        "reconfigEnabled=false",
    );
    assert!(
        blockers_of(&read(&ENGINE, &THREE.map(pod), &outputs), "zk-2")
            .concat()
            .contains("still follows")
    );
    let refused = removal(
        &ENGINE,
        &THREE.map(pod),
        &outputs,
        "zk-2",
        &["zk-0", "zk-1"],
    );
    assert!(objection_texts(&refused).concat().contains("still follows"));
}

#[test]
fn a_removed_server_still_follows_but_is_detached() {
    let topology = scene("removed", &THREE);
    assert_eq!(
        (roles(&topology)[2], shown_states(&topology)[2]),
        (Some(Role::Detached), Some("not listed"))
    );
    let message = "pod/zk-2 is running but is not in the member list";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::PodWithoutMember, message)]
    );
    assert_eq!(
        blockers_of(&topology, "zk-0"),
        ["quorum: 1 of 2 voters would remain; a quorum needs 2"]
    );
    assert_eq!(blockers_of(&topology, "zk-2"), [""; 0]);
}

#[test]
fn a_standalone_server_is_an_ensemble_of_one() {
    let topology = read(&ENGINE, &[pod("zk-0")], &answers("alone", &["zk-0"]));
    assert_eq!(
        (roles(&topology)[0], topology.cluster.as_deref()),
        (Some(Role::Peer), Some("1 of 1 voter up, leader zk-0"))
    );
    assert_eq!(
        blockers_of(&topology, "zk-0"),
        ["quorum: 0 of 1 voter would remain; a quorum needs 1"]
    );
}

#[test]
fn weighted_votes_make_the_quorum_unknown() {
    let weighed = |mut output: ProbeOutput| {
        if let Answer::Ended { stdout, .. } = &mut output.answer {
            *stdout = stdout.replace("\nend\n", "\nweight.1=2\nend\n");
        }
        output
    };
    let outputs: Vec<_> = answers("healthy", &THREE)
        .into_iter()
        .map(weighed)
        .collect();
    let topology = read(&ENGINE, &THREE.map(pod), &outputs);
    assert_eq!(
        blockers_of(&topology, "zk-0"),
        ["quorum? its vote is unknown (the configuration has weights or groups)"]
    );
}

#[test]
fn truncated_output_is_unknown() {
    for output in ["healthy", "quorum-lost"]
        .iter()
        .flat_map(|scene| answers(scene, &["zk-0"]))
    {
        let Answer::Ended { stdout, .. } = &output.answer else {
            panic!("recorded")
        };
        for end in 0..stdout.len() {
            let topology = read(
                &ENGINE,
                &[pod("zk-0")],
                &[probe_stdout("zk-0", &output.id, &stdout[..end])],
            );
            assert_eq!(
                (roles(&topology), findings_of(&topology)),
                (vec![None], vec![]),
                "cut at {end}"
            );
        }
    }
}

fn plan_removal(scene: &str) -> Removal {
    removal(
        &ENGINE,
        &THREE.map(pod),
        &answers(scene, &THREE),
        "zk-2",
        &["zk-0", "zk-1"],
    )
}

#[test]
fn a_server_is_removed_and_added_again_by_reconfiguration() {
    let removal = plan_removal("healthy");
    let too_small = "tolerance: 2 members would remain (at least 3 members must remain to survive \
                     the loss of one)";
    assert_eq!(objection_texts(&removal), [too_small]);
    let [step] = removal.before.as_slice() else {
        panic!("one step")
    };
    let command = |effect: &Effect| {
        let Effect::Poll { pod, operation, .. } = effect else {
            panic!("{effect}")
        };
        let argv = crate::engines::argv(operation).unwrap();
        (pod.name.clone(), argv[4..].join(" "))
    };
    assert_eq!(
        command(&step.effect),
        ("zk-0".to_owned(), "reconfig -remove 3".to_owned())
    );
    let Undo::Reverse(reversal) = &step.undo else {
        panic!("can be undone")
    };
    let add = "reconfig -add server.3=127.0.0.1:33942:33952:participant;127.0.0.1:33962";
    assert_eq!(
        command(&reversal.effect),
        ("zk-0".to_owned(), add.to_owned())
    );
    assert_eq!(removal.stale_volume_reason, None);
    assert!(matches!(&step.ensures[1], Check::Engine(check) if check.code == "not-leader"));
    // The server was removed before; only its pod remains.
    let removal = plan_removal("removed");
    assert_eq!(
        (objection_texts(&removal), removal.before.len()),
        (vec![], 0)
    );
}

#[test]
fn without_dynamic_reconfiguration_no_server_is_removed() {
    let removal = plan_removal("static");
    assert!(
        objection_texts(&removal)
            .iter()
            .any(|message| message.starts_with("settings: the server list cannot change"))
    );
    let hint = removal.objections.iter().find_map(|one| one.fix.as_ref());
    assert!(hint.is_some_and(|text| text.contains("ZOO_SERVERS")));
}

#[test]
fn the_last_two_voters_are_not_removed() {
    let removal = removal(
        &ENGINE,
        &THREE.map(pod),
        &answers("healthy", &THREE),
        "zk-2",
        &["zk-0"],
    );
    assert!(
        objection_texts(&removal)
            .iter()
            .any(|message| message.starts_with("quorumKept: 1 voter would remain"))
    );
}

#[test]
fn a_server_is_removed_only_when_every_other_server_reports_it() {
    let judge = |outputs: &[ProbeOutput], code: &str| {
        let pods = THREE.map(pod);
        let topology = read(&ENGINE, &pods, outputs);
        let check = EngineCheck::new(code, &[("pod", "zk-2"), ("id", "3")], "");
        let (pods, outputs): (Vec<_>, Vec<_>) = (pods.iter().collect(), outputs.iter().collect());
        ENGINE.judge(
            &check,
            &ProbeAnswers {
                pods: &pods,
                outputs: &outputs,
                topology: &topology,
            },
        )
    };
    assert_eq!(
        judge(&answers("removed", &THREE), "unlisted"),
        Verdict::Passes
    );
    assert_eq!(
        judge(&answers("healthy", &THREE), "unlisted"),
        Verdict::not_yet("zk-0 still lists zk-2")
    );
    assert_eq!(
        judge(&answers("healthy", &THREE), "listed"),
        Verdict::Passes
    );
    assert_eq!(
        judge(&answers("removed", &THREE), "not-leader"),
        Verdict::Passes
    );
    let handover = [
        answers("removed", &THREE[..2]),
        answers("healthy", &["zk-2"]),
    ]
    .concat();
    assert_eq!(
        judge(&handover, "not-leader"),
        Verdict::not_yet("zk-2 has not stepped down yet")
    );
    let unresponsive = Verdict::unknown("zk-1 does not report its server list (no result)");
    assert_eq!(
        judge(&answers("removed", &["zk-0"]), "unlisted"),
        unresponsive
    );
}

#[test]
fn zookeeper_is_recognised_and_related_images_are_not() {
    let mut workload = Workload::default();
    let mut name = |image: &str| {
        workload.template.containers = vec![ContainerSpec {
            image: image.to_owned(),
            ..ContainerSpec::default()
        }];
        recognise(&workload, None).0.name
    };
    for image in [
        "zookeeper:3.9",
        "bitnami/zookeeper:3.8",
        "confluentinc/cp-zookeeper:7",
    ] {
        assert_eq!(name(image), "zookeeper", "{image}");
    }
    for image in [
        "dabealu/zookeeper-exporter",
        "pravega/zookeeper-operator",
        "clickhouse/clickhouse-keeper",
    ] {
        assert_ne!(name(image), "zookeeper", "{image}");
    }
}
