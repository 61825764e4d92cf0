use super::ENGINE;
use crate::engine_api::ProbeAnswers;
use crate::engines::tests::{
    blockers_of, pod, probe_stdout, read, removal, removal_refusals, replace_in_outputs,
    role_names, scene,
};
use crate::model::{Known, Objection, ObjectionKind, Pod, ProbeOutput, Topology, Verdict};
use crate::plan::EngineCheck;

/// Pods with the addresses of the documented output: `10.60.N.TAIL`.
fn pods(name: &str, tail: u8, number: usize) -> Vec<Pod> {
    let at = |ordinal: usize| Pod {
        ip: Some(format!("10.60.{}.{tail}", ordinal + 1)),
        ..pod(&format!("{name}-{ordinal}"))
    };
    (0..number).map(at).collect()
}

fn servers(number: usize) -> Vec<Pod> {
    pods("yb-tserver", 21, number)
}

/// The same output for every pod, with two tablets each.
fn answers(pods: &[Pod], sections: &[(&str, &str)]) -> Vec<ProbeOutput> {
    let tablet = "transactions\t0123456789abcdef0123456789abcdef\t1\tRUNNING";
    let tablets =
        format!("# tablets\nTable name\tTablet ID\tIs Leader\tState\n{tablet}\n{tablet}\n");
    let build = "# build\n{\"version_number\":\"2.20.1.0\",\"build_number\":\"97\"}\n";
    let text = format!(
        "{tablets}# takedown\n\nsafe\n{build}{}",
        scene("yugabytedb/documented", sections)
    );
    pods.iter()
        .map(|pod| probe_stdout(&pod.meta.name, "yugabytedb", &text))
        .collect()
}

const HEALTHY: &[(&str, &str)] = &[
    ("masters", "list_all_masters-healthy"),
    ("servers", "list_all_tablet_servers-healthy"),
    ("universe", "get_universe_config-healthy"),
    ("health", "api-v1-health-check-healthy"),
];

const DOWN: &[(&str, &str)] = &[
    ("masters", "list_all_masters-one-down"),
    ("servers", "list_all_tablet_servers-one-down"),
    ("universe", "get_universe_config-healthy"),
    ("health", "api-v1-health-check-one-down"),
];

const DRAINING: &[(&str, &str)] = &[
    ("masters", "list_all_masters-healthy"),
    ("servers", "list_all_tablet_servers-during-drain"),
    ("universe", "get_universe_config-during-drain"),
    ("health", "api-v1-health-check-healthy"),
];

fn shown(topology: &Topology) -> Vec<Option<&str>> {
    topology
        .members
        .iter()
        .map(|member| member.shown_as.as_deref())
        .collect()
}

#[test]
fn masters_and_tablet_servers_are_distinguished() {
    let masters = pods("yb-master", 11, 3);
    let topology = read(&ENGINE, &masters, &answers(&masters, HEALTHY));
    assert_eq!(
        (role_names(&topology), shown(&topology)[1]),
        (vec!["peer"; 3], Some("leader"))
    );
    assert_eq!(topology.version, Known::Value("2.20.1.0".to_owned()));
    let text = "3 masters, led by 10.60.2.11:7100, 3 of 3 tablet servers alive";
    assert_eq!(
        (topology.cluster.as_deref(), topology.objections),
        (Some(text), vec![])
    );
    let topology = read(&ENGINE, &servers(3), &answers(&servers(3), HEALTHY));
    assert_eq!(
        (role_names(&topology), topology.members[0].share.as_deref()),
        (vec!["peer"; 3], Some("2 tablets"))
    );
    assert_eq!((topology.objections, topology.findings), (vec![], vec![]));
}

#[test]
fn tables_of_older_releases_are_parsed() {
    let old = [
        ("masters", "list_all_masters-healthy-old-columns"),
        ("servers", "list_all_tablet_servers-healthy-old-columns"),
        ("universe", "get_universe_config-fresh"),
    ];
    assert_eq!(
        blockers_of(
            &read(&ENGINE, &servers(3), &answers(&servers(3), &old)),
            "yb-tserver-0"
        ),
        ["copyKept? it is unknown whether tablets have too few replicas (no response for health)"]
    );
    let lost = [("masters", "list_all_masters-one-down-unknown-uuid")];
    let masters = pods("yb-master", 11, 3);
    let topology = read(&ENGINE, &masters, &answers(&masters, &lost));
    // Without the list of tablet servers it is unknown whether the third is registered.
    assert_eq!(
        topology.members[2].role,
        Known::unknown("no response for servers")
    );
    assert_eq!(
        blockers_of(&topology, "yb-master-0"),
        [
            "unresponsive? it is unknown whether yb-master-2 is up (no response for servers)",
            "quorum: 1 of 3 masters would remain; a quorum needs 2",
        ]
    );
}

#[test]
fn with_one_server_down_no_other_is_safe_to_stop() {
    let topology = read(&ENGINE, &servers(3), &answers(&servers(3), DOWN));
    assert_eq!(
        (role_names(&topology)[2], shown(&topology)[2]),
        ("detached", Some("DEAD"))
    );
    assert_eq!(
        blockers_of(&topology, "yb-tserver-0"),
        ["copyKept: 5 tablets have too few replicas"]
    );
    // Without the number of under-replicated tablets, any dead server in the list counts.
    let topology = read(&ENGINE, &servers(3), &answers(&servers(3), &DOWN[..3]));
    assert_eq!(
        blockers_of(&topology, "yb-tserver-0"),
        ["memberDown: 10.60.3.21:9100 not alive"]
    );
}

#[test]
fn masters_are_not_removed_and_tablet_servers_not_below_the_replication_factor() {
    let masters = pods("yb-master", 11, 3);
    assert_eq!(
        removal_refusals(
            &ENGINE,
            &masters,
            &answers(&masters, HEALTHY),
            "yb-master-2"
        ),
        ["primaryKept: yb-master-2 is a master"]
    );
    let messages = removal_refusals(
        &ENGINE,
        &servers(3),
        &answers(&servers(3), HEALTHY),
        "yb-tserver-2",
    );
    assert_eq!(messages, ["copyKept: 2 tablet servers would remain"]);
}

#[test]
fn a_tablet_server_is_blacklisted_until_its_pod_is_deleted() {
    let pods = servers(4);
    let outputs = replace_in_outputs(
        &answers(&pods, DRAINING),
        "10.60.3.21\",\"port",
        "10.60.4.21\",\"port",
    );
    let plan = removal(
        &ENGINE,
        &pods,
        &outputs,
        "yb-tserver-3",
        &["yb-tserver-0", "yb-tserver-1", "yb-tserver-2"],
    );
    assert_eq!(plan.objections, []);
    assert_eq!(plan.bytes_to_move, Some(Known::Value(1_889_785_610)));
    let descriptions = |steps: &[crate::plan::Step]| {
        steps
            .iter()
            .map(|step| step.effect.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        descriptions(&plan.before),
        ["move the tablets of yb-tserver-3 to other servers (change_blacklist)"]
    );
    assert_eq!(
        descriptions(&plan.after),
        ["remove yb-tserver-3 from the blacklist"]
    );
    // Only one server can be blacklisted at a time.
    let messages = removal_refusals(&ENGINE, &pods, &answers(&pods, DRAINING), "yb-tserver-3");
    assert_eq!(messages, ["allocation: 1 other server already blacklisted"]);
}

#[test]
fn remaining_tablets_are_counted_by_the_server_itself() {
    let pods = servers(4);
    let outputs = answers(&pods, DRAINING);
    let judge = |code: &str, outputs: &[ProbeOutput]| {
        let topology = read(&ENGINE, &pods, outputs);
        let (pods, outputs): (Vec<_>, Vec<_>) = (pods.iter().collect(), outputs.iter().collect());
        let check = EngineCheck::new(
            code,
            &[("pod", "yb-tserver-2"), ("id", "10.60.3.21:9100")],
            "",
        );
        ENGINE.judge(
            &check,
            &ProbeAnswers {
                pods: &pods,
                outputs: &outputs,
                topology: &topology,
            },
        )
    };
    assert_eq!(judge("blacklisted", &outputs), Verdict::Passes);
    assert!(judge("not-blacklisted", &outputs).is(ObjectionKind::Transient));
    assert!(judge("dead", &outputs).is(ObjectionKind::Transient));
    let Verdict::Fails(Objection {
        kind: ObjectionKind::Transient,
        reason: why,
        measure: Some(_),
        ..
    }) = judge("empty", &outputs)
    else {
        panic!("nothing measured")
    };
    assert_eq!(why, "2 tablets still on yb-tserver-2");
    assert_eq!(
        judge(
            "empty",
            &replace_in_outputs(&outputs, "0123456789abcdef0123456789abcdef", "-")
        ),
        Verdict::Passes
    );
    assert!(judge("empty", &[]).is(ObjectionKind::Unknown));
    assert!(judge("dead", &[]).is(ObjectionKind::Unknown));
}

#[cfg(target_os = "linux")]
#[test]
fn the_masters_are_found_in_the_arguments_or_in_the_flag_file() {
    let argv = ENGINE
        .probes(
            &crate::model::Workload::default(),
            &pod("yb-0"),
            &"main".into(),
        )
        .remove(0)
        .argv;
    let flags = "--tserver_master_addrs=old:7100\n\
                 --tserver_master_addrs=m:7100\n\
                 --certs_dir=/certs\n--use_node_to_node_encryption=true";
    let files = [
        ("yb-admin", r#"echo "$*" >&2; exit 1"#),
        ("server.conf", flags),
    ];
    let admin_arguments = |server: &str| {
        let process = format!(r#"printf '%s\0' yb-tserver {server} >"$TEST/cmdline""#);
        crate::engines::tests::programs::probe_output(&argv, &process, &["/proc/[0-9]*"], &files)
    };
    let plain = "-timeout_ms 3000 -master_addresses m:7100 list_all_masters";
    assert_eq!(admin_arguments("--tserver_master_addrs=m:7100"), plain);
    let encrypted =
        "-timeout_ms 3000 -master_addresses m:7100 -certs_dir_name /certs list_all_masters";
    assert_eq!(
        admin_arguments(r#"--flagfile "$TEST/server.conf""#),
        encrypted
    );
    assert_eq!(
        admin_arguments(r#"--flagfile="$TEST/server.conf""#),
        encrypted
    );
}

#[test]
fn a_server_that_the_masters_still_need_is_not_safe_to_stop() {
    let pods = servers(3);
    let outputs = answers(&pods, HEALTHY);
    let blockers =
        |outputs: &[ProbeOutput]| blockers_of(&read(&ENGINE, &pods, outputs), "yb-tserver-0");
    assert_eq!(blockers(&outputs), [] as [&str; 0]);
    let with_answer = |answer: &str| replace_in_outputs(&outputs, "\nsafe\n", answer);
    let error = "Error running are_nodes_safe_to_take_down:";
    assert_eq!(
        blockers(&with_answer(&format!(
            "{error} 4 tablet(s) would be under-replicated\n"
        ))),
        ["quorum: tablets would lose their quorum"]
    );
    let timed_out = with_answer(&format!("{error} Timed out waiting for responses\n"));
    let found = format!("{:?}", blockers(&timed_out));
    assert!(
        found.contains("unknown whether the tablets keep"),
        "{found}"
    );
    let old = with_answer("Invalid operation: are_nodes_safe_to_take_down\n");
    assert!(format!("{:?}", blockers(&old)).contains("unknown whether the tablets keep"));
}
