use super::ENGINE;
use crate::engine_api::ProbeAnswers;
use crate::engines::recognise;
use crate::engines::tests::{
    blockers_of, findings_of, objection_texts, pod, probe_result, probe_stdout, read,
    recorded_outputs, removal, roles, shown_states, without_pod,
};
use crate::model::{
    Answer, Code, ContainerSpec, Known, Pod, ProbeOutput, Role, Severity, Topology, Verdict,
    Workload,
};
use crate::plan::{Check, Effect, EngineCheck, Step, Undo};

const THREE: [&str; 3] = ["etcd-0", "etcd-1", "etcd-2"];

fn answers(scene: &str, responding: &[&str]) -> Vec<ProbeOutput> {
    responding
        .iter()
        .flat_map(|pod| recorded_outputs("etcd/3.4.23", scene, pod))
        .collect()
}

fn scene(name: &str, pods: &[&str], responding: &[&str]) -> Topology {
    read(
        &ENGINE,
        &pods.iter().map(|name| pod(name)).collect::<Vec<_>>(),
        &answers(name, responding),
    )
}

#[test]
fn in_a_healthy_cluster_every_member_is_safe_to_stop() {
    let topology = scene("healthy", &THREE, &THREE);
    assert_eq!(topology.version, Known::Value("3.4.23".to_owned()));
    let cluster = "cluster cd1e51cda44b860c, 3 of 3 voters up, leader etcd-2";
    assert_eq!(topology.cluster.as_deref(), Some(cluster));
    assert_eq!(roles(&topology), [Some(Role::Peer); 3]);
    assert_eq!(
        shown_states(&topology),
        [Some("follower"), Some("follower"), Some("leader")]
    );
    assert_eq!(
        topology.members[2].name.as_deref(),
        Some("8f08624853ef1b88")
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
fn version_3_6_is_parsed_like_3_4() {
    let pods = ["m1", "m2", "m3"].map(pod);
    let outputs = |scene: &str, pods: &[&str]| -> Vec<ProbeOutput> {
        pods.iter()
            .flat_map(|pod| recorded_outputs("etcd/3.6.8", scene, pod))
            .collect()
    };
    let topology = read(&ENGINE, &pods, &outputs("healthy", &["m1", "m2", "m3"]));
    assert_eq!(topology.version, Known::Value("3.6.8".to_owned()));
    assert_eq!(
        shown_states(&topology),
        [Some("follower"), Some("leader"), Some("follower")]
    );
    assert_eq!(topology.objections, []);
    // Without a quorum, version 3.6 returns no member list either.
    let topology = read(&ENGINE, &pods, &outputs("quorum-lost", &["m1"]));
    assert_eq!(shown_states(&topology), [Some("no leader"), None, None]);
    assert_eq!(blockers_of(&topology, "m1"), ["quorum: it has no leader"]);
}

#[test]
fn with_one_member_down_no_other_is_safe_to_stop() {
    let topology = scene("one-down", &THREE, &["etcd-0", "etcd-1"]);
    assert_eq!(roles(&topology), [Some(Role::Peer), Some(Role::Peer), None]);
    let why = "quorum? it is unknown whether etcd-2 (8f08624853ef1b88) is up (no result)";
    assert_eq!(blockers_of(&topology, "etcd-0"), [why]);
    let cluster = "cluster cd1e51cda44b860c, 2 of 3 voters up (1 unknown), leader etcd-1";
    assert_eq!(topology.cluster.as_deref(), Some(cluster));
    // A listed member without a pod is reported.
    let topology = scene("one-down", &["etcd-0", "etcd-1"], &["etcd-0", "etcd-1"]);
    assert_eq!(
        without_pod(&topology),
        Some(vec!["etcd-2 (8f08624853ef1b88)"])
    );
}

#[test]
fn without_a_quorum_a_member_is_detached() {
    let topology = scene("quorum-lost", &["etcd-0", "etcd-1", "etcd-3"], &["etcd-0"]);
    assert_eq!(
        (roles(&topology)[0], shown_states(&topology)[0]),
        (Some(Role::Detached), Some("no leader"))
    );
    let message = "the only member of statefulset/db that responded has no leader";
    assert!(findings_of(&topology).contains(&(Severity::Critical, Code::NoPrimary, message)));
    assert_eq!(blockers_of(&topology, "etcd-0").len(), 1);
}

#[test]
fn a_learner_does_not_count_for_the_quorum() {
    let pods = ["etcd-0", "etcd-1", "etcd-3"];
    let topology = scene("learner", &pods, &pods);
    assert_eq!(
        roles(&topology),
        [Some(Role::Peer), Some(Role::Peer), Some(Role::Replica)]
    );
    assert_eq!(shown_states(&topology)[2], Some("learner"));
    let message = "pod/etcd-3 is a learner: it replicates but has no vote";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Note, Code::MembersChanging, message)]
    );
    assert_eq!(blockers_of(&topology, "etcd-3"), [""; 0]);
    assert_eq!(
        blockers_of(&topology, "etcd-0"),
        ["quorum: 1 of 2 voters would remain; a quorum needs 2"]
    );
    let topology = scene("unstarted", &pods[..2], &pods[..2]);
    assert_eq!(
        without_pod(&topology),
        Some(vec!["931daa61adc7e958 (never started)"])
    );
}

#[test]
fn an_alarm_that_all_members_report_is_one_finding() {
    let topology = scene("alarm", &["etcd-0", "etcd-1"], &["etcd-0", "etcd-1"]);
    let alarms: Vec<_> = findings_of(&topology)
        .into_iter()
        .filter(|(_, code, _)| *code == Code::AlarmRaised)
        .collect();
    let message = "statefulset/db has an active alarm: NOSPACE";
    assert_eq!(alarms, [(Severity::Critical, Code::AlarmRaised, message)]);
}

#[test]
fn truncated_output_counts_as_missing_output() {
    for name in ["healthy", "alarm"] {
        for output in answers(name, &["etcd-0"]) {
            let Answer::Ended { stdout, .. } = &output.answer else {
                continue;
            };
            let without: Vec<_> = answers(name, &["etcd-0"])
                .into_iter()
                .filter(|one| one.id != output.id)
                .collect();
            let missing = read(&ENGINE, &[pod("etcd-0")], &without);
            // The last byte is the newline.
            for end in 0..stdout.len() - 1 {
                let cut = probe_stdout("etcd-0", &output.id, &stdout[..end]);
                let topology = read(
                    &ENGINE,
                    &[pod("etcd-0")],
                    &without.iter().cloned().chain([cut]).collect::<Vec<_>>(),
                );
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

#[test]
fn with_several_endpoints_the_own_status_is_read_even_when_another_member_is_down() {
    let status = |pod: &str| {
        let output = answers("one-down", &[pod])
            .into_iter()
            .find(|one| one.id == "etcd-status")
            .unwrap();
        let Answer::Ended { stdout, .. } = output.answer else {
            panic!("recorded")
        };
        stdout
            .trim()
            .trim_matches(['[', ']'])
            .replace("127.0.0.1", &format!("{pod}.etcd"))
    };
    let stdout = format!("[{},{}]\n", status("etcd-0"), status("etcd-1"));
    let partly = |pod: &str| {
        let answer = Answer::Ended {
            exit_code: 1,
            stdout: stdout.clone(),
            stderr: "Failed to get".to_owned(),
        };
        probe_result(pod, "etcd-status", answer)
    };
    let topology = read(
        &ENGINE,
        &THREE.map(pod),
        &[partly("etcd-0"), partly("etcd-1"), partly("etcd-2")],
    );
    assert_eq!(
        shown_states(&topology),
        [Some("follower"), Some("leader"), None]
    );
}

fn plan_removal(scene: &str, responding: &[&str]) -> crate::engine_api::Removal {
    removal(
        &ENGINE,
        &THREE.map(pod),
        &answers(scene, responding),
        "etcd-2",
        &["etcd-0", "etcd-1"],
    )
}

fn command(step: &Step) -> (&str, String) {
    let (Effect::Command { pod, operation, .. } | Effect::Poll { pod, operation, .. }) =
        &step.effect
    else {
        panic!("{}", step.effect)
    };
    let argv = crate::engines::argv(operation).unwrap();
    (pod.name.as_str(), argv[3..].join(" "))
}

#[test]
fn the_leader_moves_before_its_member_is_removed_through_another_one() {
    let removal = plan_removal("healthy", &THREE);
    let too_small = "tolerance: 2 members would remain (at least 3 members must remain to survive \
                     the loss of one)";
    assert_eq!(objection_texts(&removal), [too_small]);
    let [lead, remove] = removal.before.as_slice() else {
        panic!("two steps")
    };
    assert_eq!(
        command(lead),
        ("etcd-2", "move-leader 74de88bbe8d36a59".to_owned())
    );
    assert_eq!(
        command(remove),
        ("etcd-0", "member remove 8f08624853ef1b88".to_owned())
    );
    assert!(
        matches!(remove.undo, Undo::Impossible { .. }) && removal.stale_volume_reason.is_some()
    );
    assert!(
        matches!(removal.removed_when.as_slice(), [Check::Engine(check)] if check.code == "removed")
    );
}

#[test]
fn a_member_that_was_removed_before_needs_no_steps() {
    let removal = plan_removal("removed", &["etcd-0", "etcd-1"]);
    assert_eq!(
        (objection_texts(&removal), removal.before.len()),
        (vec![], 0)
    );
    let topology = scene("removed", &THREE, &["etcd-0", "etcd-1"]);
    assert_eq!(
        (roles(&topology)[2], shown_states(&topology)[2]),
        (Some(Role::Detached), Some("not listed"))
    );
    assert_eq!(
        topology.cluster.as_deref(),
        Some("cluster cd1e51cda44b860c, 2 of 2 voters up, leader etcd-1")
    );
    let message = "pod/etcd-2 does not respond and is not in the member list";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::PodWithoutMember, message)]
    );
}

#[test]
fn removal_checks_are_judged_only_by_members_with_a_leader() {
    let judge = |scene: &str, responding: &[&str], code: &str| {
        let (pods, outputs) = (THREE.map(pod), answers(scene, responding));
        let topology = read(&ENGINE, &pods, &outputs);
        let (pods, outputs): (Vec<&Pod>, Vec<_>) =
            (pods.iter().take(2).collect(), outputs.iter().collect());
        let check = EngineCheck::new(code, &[("pod", "etcd-2"), ("id", "8f08624853ef1b88")], "");
        ENGINE.judge(
            &check,
            &ProbeAnswers {
                pods: &pods,
                outputs: &outputs,
                topology: &topology,
            },
        )
    };
    assert_eq!(judge("removed", &THREE[..2], "removed"), Verdict::Passes);
    assert_eq!(
        judge("one-down", &THREE[..2], "removed"),
        Verdict::not_yet("the cluster still lists etcd-2")
    );
    assert_eq!(
        judge("quorum-lost", &["etcd-0"], "removed"),
        Verdict::unknown("no member reports a leader")
    );
    assert_eq!(
        judge("removed", &[], "removed"),
        Verdict::unknown("no member reports a leader")
    );
    assert_eq!(
        judge("one-down", &THREE[..2], "not-leader"),
        Verdict::Passes
    );
}

#[test]
fn etcdctl_runs_without_a_shell_unless_variables_need_translation() {
    let argv = |env: &[&str]| {
        let env_names = env.iter().map(|name| (*name).to_owned()).collect();
        let spec = ContainerSpec {
            name: "etcd".into(),
            image: "etcd:3".to_owned(),
            env_names,
            ..ContainerSpec::default()
        };
        let mut workload = Workload::default();
        workload.template.containers = vec![spec];
        assert_eq!(recognise(&workload, None).0.name, "etcd");
        ENGINE
            .probes(&workload, &pod("etcd-0"), &"etcd".into())
            .remove(0)
            .argv
    };
    assert_eq!(argv(&["ETCDCTL_ENDPOINTS"])[0], "etcdctl");
    assert_eq!(argv(&["ETCD_ROOT_PASSWORD"])[..2], ["sh", "-c"]);
}

#[cfg(target_os = "linux")]
#[test]
fn only_the_member_with_the_host_of_the_removed_pod_is_removed_again() {
    use crate::model::Outcome;
    let argv =
        crate::engines::argv(&super::client::REMOVE_REJOINED.with(&["etcd-1.etcd"])).unwrap();
    let list = "a1, started, etcd-11, http://etcd-11.etcd:2380, , false\n\
                b2, unstarted, , http://etcd-1.etcd:2380, , false";
    let etcdctl =
        format!(r#"if [ "$3" = list ]; then echo '{list}'; else echo "Error: $3 $4"; exit 1; fi"#);
    let outcome = crate::engines::tests::programs::run(&argv, &[("etcdctl", &etcdctl)]);
    assert_eq!(outcome, Outcome::Again("Error: remove b2".to_owned()));
}
