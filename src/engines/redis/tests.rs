use super::ENGINE;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::engines::tests::{
    blockers_of, findings_of, probe_result, probe_stdout, read, rebuild, recorded, refusal_of,
    roles,
};
use crate::model::{
    Answer, Code, ContainerSpec, Known, Member, Objection, ObjectionKind, Pod, PodName,
    ProbeOutput, Role, Severity, Topology, Verdict, Workload,
};
use crate::plan::EngineCheck;

/// The IP addresses of the recorded pods.
const ADDRESSES: [(&str, &[&str]); 3] = [
    ("redis", &["10.102.130.5", "10.102.131.9", "10.102.129.9"]),
    ("node", &["10.102.129.3", "10.102.131.8", "10.102.130.9"]),
    (
        "shard",
        &[
            "10.102.131.3",
            "10.102.129.6",
            "10.102.130.6",
            "10.102.129.7",
            "10.102.130.7",
            "10.102.131.7",
        ],
    ),
];

pub(super) fn pods(set: &str) -> Vec<Pod> {
    let (_, addresses) = ADDRESSES.iter().find(|(name, _)| *name == set).unwrap();
    let pod = |(at, ip): (usize, &&str)| {
        let spec = |name: &str| ContainerSpec {
            name: name.into(),
            image: "redis:7".into(),
            ..ContainerSpec::default()
        };
        let mut pod = Pod {
            ip: Some((*ip).to_owned()),
            containers: vec![spec("redis")],
            ..Pod::default()
        };
        pod.meta.name = format!("{set}-{at}");
        pod.meta.uid = pod.meta.name.as_str().into();
        if set == "node" {
            pod.containers.push(spec("sentinel"));
        }
        pod
    };
    addresses.iter().enumerate().map(pod).collect()
}

pub(super) fn text(scene: &str, pod: &str) -> String {
    let version = if pod.starts_with("shard") {
        "valkey-8.1"
    } else {
        "7.0.15"
    };
    recorded(&format!("redis/{version}/{scene}-{pod}.txt"))
}

/// Returns the recorded answers of these pods.
pub(super) fn answers(scene: &str, pods: &[&str]) -> Vec<ProbeOutput> {
    let server = |pod: &&str| probe_stdout(pod, "redis", &text(scene, pod));
    let sentinel = |pod: &&str| {
        probe_stdout(
            pod,
            "redis-sentinel",
            &text(scene, &format!("{pod}.sentinel")),
        )
    };
    let sentinels = pods.iter().filter(|pod| pod.starts_with("node"));
    pods.iter()
        .map(server)
        .chain(sentinels.map(sentinel))
        .collect()
}

pub(super) const REDIS: [&str; 3] = ["redis-0", "redis-1", "redis-2"];
pub(super) const NODE: [&str; 3] = ["node-0", "node-1", "node-2"];
pub(super) const SHARD: [&str; 6] = [
    "shard-0", "shard-1", "shard-2", "shard-3", "shard-4", "shard-5",
];

fn scene(scene: &str, answering: &[&str]) -> Topology {
    let set = answering[0].split('-').next().unwrap();
    read(&ENGINE, &pods(set), &answers(scene, answering))
}

fn bytes(member: &Member) -> Option<Result<u64, &str>> {
    member.lag.as_ref().map(|lag| {
        lag.bytes
            .value()
            .copied()
            .ok_or_else(|| lag.bytes.why().unwrap())
    })
}

/// Returns the removal of `leaving` while all other pods remain.
fn removal(outputs: &[ProbeOutput], removed: &str) -> Removal {
    let pods = pods(removed.split('-').next().unwrap());
    let topology = read(&ENGINE, &pods, outputs);
    let (pods, outputs): (Vec<_>, Vec<_>) = (pods.iter().collect(), outputs.iter().collect());
    let answers = ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology: &topology,
    };
    let remaining = pods
        .iter()
        .filter(|pod| pod.meta.name != removed)
        .map(|pod| (*pod, Some("redis".into())))
        .collect();
    let workload = Workload {
        service: "headless".to_owned(),
        ..Workload::default()
    };
    let name = PodName::from(removed);
    ENGINE.removal(
        &answers,
        &RemovalRequest {
            removed_later: Vec::new(),
            throttle: None,
            workload: &workload,
            name,
            container: Some("redis".into()),
            remaining,
        },
    )
}

fn objections(removal: &Removal) -> Vec<String> {
    removal
        .objections
        .iter()
        .map(|objection| format!("{}: {}", objection.rule.code(), objection.reason))
        .collect()
}

fn judge(set: &str, outputs: &[ProbeOutput], check: &EngineCheck) -> Verdict {
    let pods = pods(set);
    let topology = read(&ENGINE, &pods, outputs);
    let (pods, outputs): (Vec<_>, Vec<_>) = (pods.iter().collect(), outputs.iter().collect());
    ENGINE.judge(
        check,
        &ProbeAnswers {
            pods: &pods,
            outputs: &outputs,
            topology: &topology,
        },
    )
}

#[test]
fn a_master_and_its_replicas_are_read() {
    let topology = scene("healthy", &REDIS);
    assert_eq!(
        roles(&topology),
        [
            Some(Role::Primary),
            Some(Role::Replica),
            Some(Role::Replica)
        ]
    );
    assert_eq!(
        (topology.title.as_deref(), &topology.version),
        (Some("Redis"), &Known::Value("7.0.15".to_owned()))
    );
    let [master, replica, _] = topology.members.as_slice() else {
        panic!("{topology:?}")
    };
    assert_eq!((bytes(master), bytes(replica)), (None, Some(Ok(0))));
    assert_eq!(replica.receiving, Some(Known::Value(true)));
    assert_eq!(replica.lag.as_ref().unwrap().delay_ms, Known::Value(0));
    assert_eq!(master.followers.as_ref().unwrap().len(), 2);
    assert!(
        master
            .followers
            .iter()
            .flatten()
            .all(|pod| pod.starts_with("redis-")),
        "{:?}",
        master.followers
    );
    assert_eq!(
        master.sessions.value().map(|sessions| sessions.total()),
        Some(0)
    );
    assert_eq!(
        (findings_of(&topology), &topology.objections),
        (vec![], &vec![])
    );
}

#[test]
fn a_disconnected_replica_has_no_lag_and_writes_may_require_the_other_one() {
    let topology = scene("disconnected", &REDIS);
    assert_eq!(topology.members[1].receiving, Some(Known::Value(false)));
    assert_eq!(bytes(&topology.members[1]), Some(Err("disconnected")));
    assert_eq!(
        topology.members[1].replication.as_deref(),
        Some("link down")
    );
    assert!(matches!(bytes(&topology.members[2]), Some(Ok(_))));
    let messages = [
        (
            Severity::Warning,
            Code::PersistenceOff,
            "pod/redis-0 does not persist data (save \"\", appendonly no)",
        ),
        (
            Severity::Critical,
            Code::MinReplicasUnmet,
            "pod/redis-0 has 1 of 2 required replicas (min-replicas-to-write)",
        ),
    ];
    assert_eq!(findings_of(&topology), messages);
    let why = "minReplicas: writes would be refused: 0 of 2 required replicas would remain \
               (min-replicas-to-write)";
    assert_eq!(blockers_of(&topology, "redis-2"), [why]);
    let planned = removal(&answers("disconnected", &REDIS), "redis-2");
    assert_eq!(objections(&planned), [why]);
}

#[test]
fn an_announced_address_makes_no_member_a_cascading_replica() {
    // redis-2 lists the address of redis-1, which itself replicates from the master.
    let mut outputs = answers("healthy", &REDIS[..2]);
    outputs.extend(answers("chained", &["redis-2"]));
    let topology = read(&ENGINE, &pods("redis"), &outputs);
    assert_eq!(
        topology.members[2].followers,
        Some(vec!["10.102.131.9:6379".to_owned()])
    );
}

#[test]
fn a_replica_with_replicas_of_its_own_is_not_removed() {
    let topology = scene("chained", &REDIS);
    assert_eq!(
        topology.members[2].followers.as_deref(),
        Some(&["redis-1".to_owned()][..])
    );
    assert!(
        matches!(bytes(&topology.members[1]), Some(Ok(0))),
        "{:?}",
        topology.members[1].lag
    );
    let planned = removal(&answers("chained", &REDIS), "redis-2");
    assert_eq!(
        objections(&planned),
        ["cascade: redis-2 has replicas: redis-1"]
    );
    assert_eq!(
        objections(&removal(&answers("chained", &REDIS), "redis-1")),
        [] as [&str; 0]
    );
}

#[test]
fn only_a_replica_without_unique_data_may_start_empty() {
    let resync = |scene: &str, set: &str, names: &[&str], member: &str| {
        let (pods, outputs) = (pods(set), answers(scene, names));
        let (pods, outputs): (Vec<&Pod>, Vec<&ProbeOutput>) =
            (pods.iter().collect(), outputs.iter().collect());
        let topology = ENGINE.read(&Workload::default(), &pods, &outputs);
        let probes = ProbeAnswers {
            pods: &pods,
            outputs: &outputs,
            topology: &topology,
        };
        match super::resync::resynced_when(&probes, &member.into()) {
            Ok(check) => check.to_string(),
            Err(objection) => format!("{}: {}", objection.rule.code(), objection.reason),
        }
    };
    assert_eq!(
        resync("healthy", "redis", &REDIS, "redis-2"),
        "redis-2 replicates from its master"
    );
    let assert_refused = |scene, set, names, member, expected: &str| {
        let found = resync(scene, set, names, member);
        assert!(found.starts_with(expected), "{expected}, not {found}");
    };
    assert_refused(
        "healthy",
        "redis",
        &REDIS,
        "redis-0",
        "resync: redis-0 is the master",
    );
    assert_refused(
        "chained",
        "redis",
        &REDIS,
        "redis-2",
        "cascade: redis-2 has replicas: redis-1",
    );
    assert_refused(
        "split",
        "redis",
        &REDIS,
        "redis-1",
        "resync: several members are masters",
    );
    assert_refused(
        "healthy",
        "redis",
        &REDIS[1..],
        "redis-2",
        "resync: no member is known to be the master",
    );
    assert_eq!(
        resync("healthy", "node", &NODE, "node-2"),
        "node-2 replicates from its master"
    );
}

#[test]
fn a_member_that_may_be_the_master_must_not_restart_after_its_node_failed() {
    let has_risk = |responding: &[&str], member: &str| {
        let (pods, outputs) = (pods("redis"), answers("healthy", responding));
        let (pods, outputs): (Vec<&Pod>, Vec<&ProbeOutput>) =
            (pods.iter().collect(), outputs.iter().collect());
        let topology = ENGINE.read(&Workload::default(), &pods, &outputs);
        (ENGINE.restart.risk)(
            &ProbeAnswers {
                pods: &pods,
                outputs: &outputs,
                topology: &topology,
            },
            &member.into(),
        )
    };
    assert!(has_risk(&REDIS[1..], "redis-0").is_some());
    assert_eq!(has_risk(&REDIS[..2], "redis-2"), None);
}

#[test]
fn lag_is_unknown_with_two_masters() {
    let topology = scene("split", &REDIS);
    assert_eq!(
        roles(&topology),
        [
            Some(Role::Primary),
            Some(Role::Replica),
            Some(Role::Primary)
        ]
    );
    assert_eq!(bytes(&topology.members[1]), Some(Err("2 masters")));
}

#[test]
fn a_master_outside_the_statefulset_is_reported() {
    let outputs = answers("healthy", &["redis-1", "redis-2"]);
    let pods = &pods("redis")[1..];
    let topology = read(&ENGINE, pods, &outputs);
    assert_eq!(topology.upstream.as_deref(), Some("redis-0.redis:6379"));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("all replicate from redis-0.redis:6379 outside this StatefulSet")
    );
    assert_eq!(
        bytes(&topology.members[0]),
        Some(Err("no master in this StatefulSet"))
    );
    // A link that is down proves nothing: the master may be a deleted pod.
    let down =
        text("healthy", "redis-1").replace("master_link_status:up", "master_link_status:down");
    let topology = read(
        &ENGINE,
        &pods[..1],
        &[probe_stdout("redis-1", "redis", &down)],
    );
    assert_eq!(topology.upstream, None);
    // A member that does not respond might be the master.
    assert_eq!(read(&ENGINE, pods, &outputs[..1]).upstream, None);
}

#[test]
fn sentinels_that_cannot_run_a_failover_or_report_another_master_are_found() {
    let topology = scene("healthy", &NODE);
    assert_eq!(
        topology.cluster.as_deref(),
        Some("3 sentinels for mymaster, quorum 2")
    );
    assert_eq!(findings_of(&topology), []);
    let topology = scene("helpless", &NODE);
    let reported: Vec<_> = topology
        .findings
        .iter()
        .map(|finding| (finding.code, &*finding.subject.id().leak()))
        .collect();
    assert_eq!(
        reported,
        [
            (Code::SentinelWrongMaster, "pod/node-2"),
            (Code::SentinelQuorum, "statefulset/db")
        ]
    );
}

#[test]
fn every_remaining_sentinel_forgets_the_removed_member() {
    let outputs = answers("healthy", &NODE);
    let planned = removal(&outputs, "node-2");
    assert_eq!(
        objections(&planned),
        ["tolerance: 2 sentinels of 3 would remain"]
    );
    let steps: Vec<_> = planned
        .after
        .iter()
        .map(|step| step.effect.to_string())
        .collect();
    let forget = |pod: &str| {
        format!("make the sentinel of {pod} forget former pods (SENTINEL RESET mymaster)")
    };
    assert_eq!(steps, [forget("node-0"), forget("node-1")]);
    let crate::plan::Check::Engine(check) = &planned.after[0].ensures[0] else {
        panic!("{planned:?}")
    };
    let Verdict::Fails(Objection {
        kind: ObjectionKind::Transient,
        reason: why,
        ..
    }) = judge("node", &outputs, check)
    else {
        panic!("the check passes before the reset")
    };
    assert_eq!(why, "the sentinel of node-0 lists a former pod");
    // The check does not hold either while the sentinel has not found the others again.
    let mut unresponsive = text("healthy", "node-0.sentinel");
    for (from, to) in [
        ("== replicas", "== sentinels"),
        ("== sentinels", "== ckquorum"),
    ] {
        let (start, end) = (
            unresponsive.find(from).unwrap(),
            unresponsive.find(to).unwrap(),
        );
        let heading = unresponsive[start..].lines().next().unwrap().len();
        unresponsive.replace_range(start + heading + 1..end, "");
    }
    let reset = [probe_stdout("node-0", "redis-sentinel", &unresponsive)];
    assert!(judge("node", &reset, check).is(ObjectionKind::Transient));
    // With a quorum of 3, neither of two sentinels may be removed.
    let two = answers("healthy", &["node-0", "node-1"]);
    let two: Vec<_> = two
        .into_iter()
        .map(|output| match &output.answer {
            Answer::Ended { stdout, .. } if output.id == "redis-sentinel" => {
                let quorum = stdout.replace("quorum\n2\n", "quorum\n3\n");
                probe_stdout(output.pod.as_str(), "redis-sentinel", &quorum)
            }
            Answer::Ended { .. } | Answer::Failed(_) => output,
        })
        .collect();
    // In this recording, the sentinel of node-2 is down.
    assert_eq!(
        objections(&removal(&two, "node-1")),
        ["tolerance: 1 sentinel of 3 would remain"]
    );
}

#[test]
fn cluster_nodes_are_shown_with_their_slots_or_their_master() {
    let topology = scene("healthy", &SHARD);
    let (peer, replica) = (Some(Role::Peer), Some(Role::Replica));
    assert_eq!(
        roles(&topology),
        [peer, peer, peer, replica, replica, replica]
    );
    assert_eq!(topology.title.as_deref(), Some("Valkey"));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("cluster ok, 3 masters and 3 replicas, all slots served")
    );
    let shares: Vec<_> = topology
        .members
        .iter()
        .filter_map(|member| member.share.as_deref())
        .collect();
    assert_eq!(
        shares,
        [
            "5461 slots, 0 keys",
            "5462 slots, 0 keys",
            "5461 slots, 0 keys",
            "replica of shard-2",
            "replica of shard-0",
            "replica of shard-1"
        ]
    );
    assert_eq!(bytes(&topology.members[3]), Some(Ok(0)));
    assert_eq!(findings_of(&topology), []);
    let master =
        "primary: it is the master of 5461 slots: writes to them fail until a replica takes over";
    assert_eq!(blockers_of(&topology, "shard-0"), [master]);
    assert_eq!(
        blockers_of(&topology, "shard-5"),
        ["lastCopy: master shard-1 would have no replica"]
    );
    // Members that do not respond are unknown, whatever other nodes report about them.
    let topology = scene("healthy", &SHARD[..3]);
    assert_eq!(roles(&topology), [peer, peer, peer, None, None, None]);
}

#[test]
fn cluster_problems_are_found() {
    let topology = scene("failing", &SHARD[..5]);
    let message = "pod/shard-5 is marked as failing by shard-0, shard-1, shard-2 and 2 more";
    let single = "master shard-1 of statefulset/db has no replica that is up";
    assert_eq!(
        findings_of(&topology),
        [
            (Severity::Warning, Code::MemberDown, message),
            (Severity::Warning, Code::SingleCopy, single)
        ]
    );
    assert_eq!(
        blockers_of(&topology, "shard-4")[0],
        "memberDown: shard-5 already marked as failing"
    );
    let topology = scene("unserved", &SHARD[..3]);
    let message = "statefulset/db has no master for 1 of 16384 slots, according to shard-0";
    assert_eq!(
        findings_of(&topology)[0],
        (Severity::Critical, Code::SlotsUnserved, message)
    );
    assert!(
        blockers_of(&topology, "shard-1")[0]
            .starts_with("health: the cluster is down according to shard-0")
    );
    // Without a majority the cluster is down, although every slot has a master.
    let lost = text("healthy", "shard-0").replace("cluster_state:ok", "cluster_state:fail");
    let topology = read(
        &ENGINE,
        &pods("shard"),
        &[probe_stdout("shard-0", "redis", &lost)],
    );
    let message = "statefulset/db is down according to shard-0 (cluster_state fail)";
    assert_eq!(
        findings_of(&topology)[0],
        (Severity::Critical, Code::SlotsUnserved, message)
    );
    let topology = scene("moving", &SHARD[..2]);
    assert_eq!(findings_of(&topology)[0].1, Code::MembersChanging);
    assert_eq!(
        blockers_of(&topology, "shard-1")[0],
        "dataMoving: slots are being migrated to or from shard-0"
    );
}

#[test]
fn a_node_is_removed_only_without_slots_and_when_all_others_have_forgotten_it() {
    let outputs = answers("healthy", &SHARD);
    let planned = removal(&outputs, "shard-0");
    assert_eq!(
        objections(&planned),
        ["tolerance: 2 masters with slots would remain"]
    );
    let spread = planned.before[0].effect.to_string();
    assert!(spread.contains("5461 slots of shard-0 over 2"), "{spread}");
    let planned = removal(&outputs, "shard-5");
    assert_eq!(
        objections(&planned),
        ["lastReplica: master shard-1 would have no replica"]
    );
    let [step] = planned.before.as_slice() else {
        panic!("{planned:?}")
    };
    let [crate::plan::Check::Engine(left)] = step.ensures.as_slice() else {
        panic!("{step:?}")
    };
    assert!(judge("shard", &outputs, left).is(ObjectionKind::Transient));
    let after = answers("left", &SHARD);
    assert_eq!(judge("shard", &after, left), Verdict::Passes);
    assert!(
        judge("shard", &after[1..], left).is(ObjectionKind::Unknown),
        "shard-0 did not respond"
    );
    // The node has been removed already: there are no objections and no steps.
    let topology = scene("left", &SHARD);
    assert_eq!(roles(&topology)[5], Some(Role::Detached));
    let planned = removal(&after, "shard-5");
    assert_eq!(
        (
            objections(&planned),
            planned.before.len(),
            planned.removed_when.len()
        ),
        (vec![], 0, 1)
    );
}

#[test]
fn no_node_is_removed_if_a_node_outside_the_database_would_get_the_password() {
    let is_refused = |added: &str| {
        let answer =
            text("healthy", "shard-5").replace("== clients", &format!("{added}== clients"));
        let mut outputs = answers("healthy", &SHARD[..5]);
        outputs.push(probe_stdout("shard-5", "redis", &answer));
        objections(&removal(&outputs, "shard-5"))
            .iter()
            .any(|objection| objection.contains("outside this database"))
    };
    let node = format!(
        "{} 10.9.9.9:6379@16379 master - 0 0 0 connected\n",
        "a".repeat(40)
    );
    let login = "== login\nyes\n";
    assert!(is_refused(&format!("{node}{login}")));
    assert!(!is_refused(&node) && !is_refused(login));
}

#[test]
fn errors_of_redis_are_reported_as_reasons() {
    let pods = &pods("redis")[..1];
    let error = "AUTH failed: WRONGPASS invalid username-password pair or user is disabled.\n";
    let answer = Answer::Ended {
        exit_code: 1,
        stdout: String::new(),
        stderr: error.to_owned(),
    };
    let topology = read(&ENGINE, pods, &[probe_result("redis-0", "redis", answer)]);
    let why = format!("exit code 1: \"{}\"", error.trim_end_matches(['.', '\n']));
    assert_eq!(topology.members[0].role, Known::Unknown(why));
    // A part that the user has no permission for is unknown; the rest is read.
    let refused = text("healthy", "redis-0")
        .replace("save\n3600 1 300 100 60 10000", "NOPERM no permissions");
    let refused = refused
        .replace("appendonly\nyes", "NOPERM no permissions")
        .replace("== clients\n0", "== clients\nNOPERM");
    let topology = read(&ENGINE, pods, &[probe_stdout("redis-0", "redis", &refused)]);
    assert_eq!(roles(&topology), [Some(Role::Primary)]);
    assert_eq!(topology.members[0].sessions, Known::unknown("\"NOPERM\""));
    assert_eq!(findings_of(&topology), []);
}

#[test]
fn incomplete_output_is_unknown() {
    for (scene, pod) in [
        ("healthy", "redis-0"),
        ("healthy", "redis-1"),
        ("healthy", "shard-3"),
    ] {
        let (text, pods) = (text(scene, pod), pods(pod.split('-').next().unwrap()));
        let at = pods.iter().position(|one| one.meta.name == pod).unwrap();
        for end in (0..text.trim_end().len()).step_by(7) {
            let topology = read(
                &ENGINE,
                &pods[at..=at],
                &[probe_stdout(pod, "redis", &text[..end])],
            );
            assert_eq!(
                (roles(&topology), findings_of(&topology)),
                (vec![None], vec![]),
                "{pod} cut at {end}"
            );
        }
    }
}

#[test]
fn scripts_that_save_a_role_at_the_same_time_leave_a_whole_file() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("redis.conf");
    std::fs::write(&file, "port 6379\nreplicaof old 6379\n").unwrap();
    let script = concat!(
        "pong=PONG server_kind=none file=$0; failed() { exit 1; }; is_on_volume() { :; }\n",
        include_str!("change.sh"),
        "for _ in $(seq 30); do edit_config names_no_master; done"
    );
    let start = |_| {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", script]).arg(&file).spawn().unwrap()
    };
    let shells: Vec<_> = (0..3).map(start).collect();
    for mut shell in shells {
        assert!(shell.wait().unwrap().success());
    }
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "port 6379\n");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn a_cluster_node_is_replaced_only_while_working_masters_have_all_slots() {
    let replace = |responding: &[&str], member| {
        rebuild(
            &ENGINE,
            &pods("shard"),
            &answers("healthy", responding),
            member,
            6,
        )
    };
    assert_eq!(
        refusal_of(replace(&SHARD, "shard-0")),
        "copyKept: shard-0 is the master of 5461 slots"
    );
    for member in ["shard-0", "shard-5"] {
        assert_eq!(
            refusal_of(replace(&SHARD[1..], member)),
            "copyKept: shard-0 has failed, and is still the master of 5461 slots"
        );
    }

    // Another replica may be down too. Only the node of this member is forgotten.
    let topology = read(&ENGINE, &pods("shard"), &answers("healthy", &SHARD));
    let replica = &topology.members[5];
    let planned = replace(&SHARD[..4], "shard-5");
    assert_eq!(planned.objection, None);
    let master = planned.apart_from.expect("a master");
    assert_eq!(replica.share, Some(format!("replica of {master}")));
    let step = planned.admission.expect("a step");
    assert_eq!(
        step.effect.operations()[0].1.arguments,
        ["shard-5", replica.name.as_deref().expect("an ID")]
    );
}
