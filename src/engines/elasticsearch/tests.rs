use super::ENGINE;
use crate::engine_api::Maintenance;
use crate::engines::recognise;
use crate::engines::tests::{
    blockers_of, findings_of, judge, objection_texts, plan_maintenance, pod, probe_stdout, read,
    recorded, removal, shown_states, without_pod,
};
use crate::model::{
    Code, ContainerSpec, Known, Pod, ProbeOutput, Role, Severity, Topology, Verdict, Workload,
};
use crate::plan::{Check, Effect, EngineCheck, SafeTo, Step, Undo};

fn pods() -> [Pod; 3] {
    ["os-1", "os-2", "os-3"].map(pod)
}

fn text(scene: &str, node: &str) -> String {
    recorded(&format!(
        "elasticsearch/opensearch-2.19.1/{scene}-{node}.txt"
    ))
}

/// Reads recorded responses of a real cluster.
fn scene(name: &str, responding: &[&str]) -> Topology {
    let outputs: Vec<ProbeOutput> = responding
        .iter()
        .map(|node| probe_stdout(node, "elasticsearch", &text(name, node)))
        .collect();
    read(&ENGINE, &pods(), &outputs)
}

fn shares(topology: &Topology) -> Vec<Option<&str>> {
    topology
        .members
        .iter()
        .map(|member| member.share.as_deref())
        .collect()
}

#[test]
fn a_node_that_is_down_is_not_removed_while_a_shard_has_no_active_copy() {
    let is_refused = |state: &str| {
        let copy = r#""shard":"1","prirep":"p","state":"#;
        let text = text("one-down", "os-1").replace(
            &format!(r#"{copy}"STARTED""#),
            &format!(r#"{copy}"{state}""#),
        );
        let removal = removal(
            &ENGINE,
            &pods(),
            &[probe_stdout("os-1", "elasticsearch", &text)],
            "os-3",
            &["os-1", "os-2"],
        );
        removal
            .objections
            .iter()
            .any(|one| one.reason == "no active copy of idx[1]" && one.rule.allow().is_none())
    };
    assert!(is_refused("UNASSIGNED") && !is_refused("STARTED"));
}

#[test]
fn in_a_healthy_cluster_every_node_is_safe_to_stop() {
    let topology = scene("healthy", &["os-1", "os-2", "os-3"]);
    assert_eq!(topology.version, Known::Value("2.19.1".to_owned()));
    assert_eq!(topology.title.as_deref(), Some("OpenSearch"));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("cluster t green, elected cluster manager os-1, 3 nodes, 12 shards")
    );
    assert!(
        topology
            .members
            .iter()
            .all(|member| member.role == Known::Value(Role::Peer))
    );
    assert_eq!(
        shown_states(&topology),
        [Some("dimr*"), Some("dimr"), Some("dimr")]
    );
    assert_eq!(
        shares(&topology),
        [Some("4 shards"), Some("4 shards"), Some("4 shards")]
    );
    // The connection of the probe is not counted.
    let sessions: Vec<_> = topology
        .members
        .iter()
        .map(|member| member.sessions.value().map(|all| all.total()))
        .collect();
    assert_eq!(sessions, [Some(0), Some(0), Some(0)]);
    assert_eq!(
        (findings_of(&topology), &topology.objections),
        (vec![], &vec![])
    );
}

#[test]
fn while_shards_relocate_no_node_is_safe_to_stop() {
    let topology = scene("draining", &["os-1", "os-3"]);
    assert_eq!(
        shares(&topology),
        [
            Some("4 shards"),
            Some("4 shards"),
            Some("4 shards, 2 relocating")
        ]
    );
    for pod in ["os-1", "os-3"] {
        assert_eq!(
            blockers_of(&topology, pod),
            ["dataMoving: 2 shards are relocating to other nodes"]
        );
    }
    let message = "statefulset/db excludes os-3 from shard allocation (transient \
                   cluster.routing.allocation.exclude._name)";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::ExclusionLeft, message)]
    );
    // os-2 was not queried: the node list of the master does not make its role known.
    assert_eq!(
        (topology.members[1].role.why(), shown_states(&topology)[1]),
        (Some("no result"), None)
    );
}

#[test]
fn shards_that_cannot_relocate_stay_in_the_share_of_an_excluded_node() {
    let topology = scene("stuck", &["os-1"]);
    assert_eq!(
        shares(&topology),
        [Some("5 shards"), Some("5 shards"), Some("2 shards")]
    );
    assert_eq!(findings_of(&topology).len(), 1);
}

#[test]
fn forgotten_exclusions_and_single_copies_are_found() {
    let topology = scene("left-behind", &["os-1"]);
    let messages: Vec<_> = findings_of(&topology)
        .into_iter()
        .map(|(_, code, message)| (code, message))
        .collect();
    assert_eq!(
        messages,
        [
            (
                Code::SingleCopy,
                "index single of statefulset/db has no replica shards (number_of_replicas 0)"
            ),
            (
                Code::ExclusionLeft,
                "statefulset/db excludes os-3 from voting (voting_config_exclusions)"
            ),
        ]
    );
    // With one of three nodes excluded, the voting configuration has only one node.
    assert_eq!(
        blockers_of(&topology, "os-1"),
        ["quorum: 0 of 1 voter would remain; a quorum needs 1"]
    );
}

#[test]
fn a_node_with_the_only_copy_of_a_shard_is_not_safe_to_stop() {
    let moved = text("left-behind", "os-1").replace(
        r#""index":"single","shard":"0","prirep":"p","state":"STARTED","node":"os-3""#,
        r#""index":"single","shard":"0","prirep":"p","state":"STARTED","node":"os-1""#,
    );
    let topology = read(
        &ENGINE,
        &pods(),
        &[probe_stdout("os-1", "elasticsearch", &moved)],
    );
    assert!(
        blockers_of(&topology, "os-1")
            .contains(&"lastCopy: shard single[0] would have no available copy".to_owned())
    );
}

#[test]
fn with_one_node_down_no_other_is_safe_to_stop() {
    let topology = scene("one-down", &["os-1", "os-2"]);
    assert_eq!(shown_states(&topology), [Some("dimr*"), Some("dimr"), None]);
    assert_eq!(
        blockers_of(&topology, "os-2"),
        [
            "health: cluster health is yellow: 4 shards unassigned",
            "lastCopy: shard idx[2] would have no available copy",
            "quorum: 1 of 3 voters would remain; a quorum needs 2",
        ]
    );
    let message =
        "cluster health of statefulset/db is yellow: 4 of 12 shards unassigned, 0 initializing";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::ShardsUnassigned, message)]
    );
}

#[test]
fn a_red_cluster_is_critical_and_names_the_unavailable_shards() {
    // Not recorded: the yellow cluster without the last active copy of one shard.
    let red = |node| {
        let copy = r#""index":"idx","shard":"2","prirep":"p","state":"STARTED""#;
        let text = text("one-down", node).replace("yellow", "red");
        probe_stdout(
            node,
            "elasticsearch",
            &text.replace(copy, &copy.replace("STARTED", "INITIALIZING")),
        )
    };
    let topology = read(&ENGINE, &pods(), &[red("os-1"), red("os-2")]);
    let message = "cluster health of statefulset/db is red: 4 of 12 shards unassigned, 0 \
                   initializing; no active copy of idx[2]";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Critical, Code::ShardsUnassigned, message)]
    );
}

#[test]
fn without_a_quorum_there_is_no_master() {
    let topology = scene("no-quorum", &["os-1"]);
    assert_eq!(topology.members[0].role, Known::Value(Role::Detached));
    assert_eq!(shown_states(&topology)[0], Some("no master"));
    let message = "the only node of statefulset/db that responded has no elected cluster manager";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Critical, Code::NoPrimary, message)]
    );
    assert_eq!(
        blockers_of(&topology, "os-1"),
        ["noPrimary: it has no elected master: its data may differ from that of the other nodes"]
    );
}

#[test]
fn an_isolated_node_is_not_a_member() {
    let mut outputs: Vec<_> = ["os-2", "os-3"]
        .iter()
        .map(|node| probe_stdout(node, "elasticsearch", &text("healthy", node)))
        .collect();
    outputs.push(probe_stdout(
        "os-1",
        "elasticsearch",
        &text("no-quorum", "os-1"),
    ));
    let topology = read(&ENGINE, &pods(), &outputs);
    let message = "pod/os-1 is running but not in the cluster: it has no elected cluster manager";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Warning, Code::PodWithoutMember, message)]
    );
    assert_eq!(topology.members[0].role, Known::Value(Role::Detached));
}

#[test]
fn nodes_with_other_names_than_their_pods_are_matched_by_the_name_they_report() {
    let outputs = [probe_stdout(
        "db-0",
        "elasticsearch",
        &text("healthy", "os-2"),
    )];
    let topology = read(&ENGINE, &[pod("db-0")], &outputs);
    assert_eq!(topology.members[0].name.as_deref(), Some("os-2"));
    assert_eq!(shown_states(&topology), [Some("dimr")]);
    // Nodes of other StatefulSets are not reported as lacking a pod: the node list has no dead
    // nodes.
    assert!(
        topology
            .cluster
            .as_ref()
            .is_some_and(|text| text.ends_with("3 nodes (2 of other workloads), 12 shards"))
    );
    assert_eq!(without_pod(&topology), None);
}

#[test]
fn an_http_error_is_reported_with_status_and_type() {
    let denied = concat!(
        r#"{"error":{"root_cause":[],"type":"security_exception","reason":"missing "#,
        r#"credentials"},"status":401}"#
    );
    let text = format!("root {denied}\nend\n");
    let topology = read(
        &ENGINE,
        &pods(),
        &[probe_stdout("os-1", "elasticsearch", &text)],
    );
    assert_eq!(
        topology.members[0].role,
        Known::unknown("HTTP 401: \"security_exception\"")
    );
    // A user that may read `GET /` only.
    let root = self::text("healthy", "os-1")
        .lines()
        .next()
        .unwrap()
        .to_owned();
    let text = format!("{root}\nstate {denied}\nend\n");
    let topology = read(
        &ENGINE,
        &pods(),
        &[probe_stdout("os-1", "elasticsearch", &text)],
    );
    assert_eq!(
        topology.members[0].role,
        Known::unknown("HTTP 401: \"security_exception\"")
    );
    assert_eq!(topology.version, Known::Value("2.19.1".to_owned()));
}

#[test]
fn a_node_is_not_safe_to_stop_when_any_part_of_the_response_is_missing() {
    let whole = text("healthy", "os-1");
    for (word, codes) in [
        ("health ", vec!["health?"]),
        ("shards ", vec!["lastCopy?"]),
        ("nodes ", vec!["quorum?"]),
        ("state ", vec!["health?", "lastCopy?", "quorum?"]),
    ] {
        let kept: Vec<_> = whole
            .lines()
            .filter(|line| !line.starts_with(word))
            .collect();
        let outputs = [probe_stdout(
            "os-1",
            "elasticsearch",
            &format!("{}\n", kept.join("\n")),
        )];
        let topology = read(&ENGINE, &pods(), &outputs);
        let messages = blockers_of(&topology, "os-1");
        let messages: Vec<_> = messages
            .iter()
            .map(|text| text.split(' ').next().unwrap())
            .collect();
        assert_eq!(messages, codes, "without {word}");
    }
}

#[test]
fn a_truncated_response_is_unknown() {
    for name in ["healthy", "no-quorum", "one-down"] {
        let whole = text(name, "os-1");
        for end in (0..whole.trim_end().len()).filter(|end| whole.is_char_boundary(*end)) {
            let topology = read(
                &ENGINE,
                &[pod("os-1")],
                &[probe_stdout("os-1", "elasticsearch", &whole[..end])],
            );
            assert_eq!(
                topology.members[0].role.value(),
                None,
                "{name} cut at {end}"
            );
            assert_eq!(
                topology.members[0].sessions.value(),
                None,
                "{name} cut at {end}"
            );
            assert_eq!(
                (findings_of(&topology), &topology.objections),
                (vec![], &vec![]),
                "{name} cut at {end}"
            );
        }
    }
}

fn container(name: &str, image: &str, ports: &[u16], env: &[&str]) -> ContainerSpec {
    ContainerSpec {
        name: name.into(),
        image: image.to_owned(),
        ports: ports.to_vec(),
        env_names: env.iter().map(|name| (*name).to_owned()).collect(),
        ..ContainerSpec::default()
    }
}

#[test]
fn both_products_are_recognised() {
    for (spec, by, title) in [
        (
            container(
                "elasticsearch",
                "docker.elastic.co/elasticsearch/elasticsearch:8.14.0",
                &[],
                &[],
            ),
            "image elasticsearch:8.14.0",
            "Elasticsearch",
        ),
        (
            container("os", "opensearchproject/opensearch:2.19.1", &[], &[]),
            "image opensearch:2.19.1",
            "OpenSearch",
        ),
        (
            container("db", "example/search", &[9200, 9300], &[]),
            "ports 9200 and 9300",
            "Elasticsearch",
        ),
        (
            container("db", "example/search", &[9200], &["discovery.seed_hosts"]),
            "variable discovery.seed_hosts",
            "Elasticsearch",
        ),
    ] {
        let mut workload = Workload::default();
        workload.template.containers = vec![spec];
        let (engine, recognised) = recognise(&workload, None);
        assert_eq!((engine.name, recognised.by.as_str()), ("elasticsearch", by));
        assert_eq!(
            engine.read(&workload, &[], &[]).title.as_deref(),
            Some(title)
        );
    }
    let mut workload = Workload::default();
    for image in [
        "kibana:8.14.0",
        "opensearch-dashboards:2",
        "quay.io/prometheuscommunity/elasticsearch-exporter",
    ] {
        workload.template.containers = vec![container("it", image, &[], &[])];
        assert_eq!(recognise(&workload, None).0.name, "generic", "{image}");
    }
}

#[test]
fn the_server_container_is_chosen() {
    let exporter = container("exporter", "elasticsearch-exporter", &[9114], &[]);
    let server = container("elasticsearch", "elasticsearch:8.14.0", &[9200, 9300], &[]);
    let pod = Pod {
        containers: vec![exporter, server],
        ..Pod::default()
    };
    assert_eq!(ENGINE.container(&pod), Some("elasticsearch".into()));
}

/// Watermark objections against removing os-2, with some text of the recorded responses replaced.
fn watermark_objections(changes: &[(&str, &str)], remaining: &[&str]) -> Vec<String> {
    let pods = ["os-0", "os-1", "os-2"].map(pod);
    let change = |pod: &str| {
        changes.iter().fold(text("disks", pod), |text, (from, to)| {
            text.replace(from, to)
        })
    };
    let outputs: Vec<_> = pods
        .iter()
        .map(|pod| probe_stdout(&pod.meta.name, "elasticsearch", &change(&pod.meta.name)))
        .collect();
    let messages =
        objection_texts(&removal(&ENGINE, &pods, &outputs, "os-2", remaining)).into_iter();
    messages
        .filter_map(|line| line.strip_prefix("freeSpace: ").map(str::to_owned))
        .collect()
}

#[test]
fn nodes_above_their_disk_watermark_accept_no_shards() {
    let both = ["os-0", "os-1"];
    let requirement =
        "(the remaining nodes must have space below their disk watermarks (low 1%, high 99%))";
    let full = "17.5Ki of shards must move; free space: os-0 none (disk 91% full) and os-1 none \
                (disk 91% full)";
    assert_eq!(
        watermark_objections(&[], &both),
        [format!("{full} {requirement}")]
    );
    let none: [&str; 0] = [];
    assert_eq!(
        watermark_objections(&[("low\":\"1%", "low\":\"95%")], &both),
        none
    );
    assert_eq!(
        watermark_objections(
            &[("threshold_enabled\":\"true", "threshold_enabled\":\"false")],
            &both
        ),
        none
    );
    // A watermark in bytes is free space: os-1 accepts 16.8Ki of the 17.5Ki.
    let free = [
        ("low\":\"1%", "low\":\"1gb"),
        ("high\":\"99%", "high\":\"23998483564b"),
    ];
    assert_eq!(watermark_objections(&free, &both), none);
    let messages = watermark_objections(&free, &["os-1"]);
    assert!(
        messages.len() == 1
            && messages[0].starts_with("17.5Ki of shards must move; free space: os-1 16.8Ki ("),
        "{messages:?}"
    );
}

#[test]
fn unknown_disk_usage_or_watermarks_refuse_a_removal() {
    let both = ["os-0", "os-1"];
    let requirement = "(the remaining nodes must have space below their high disk watermark)";
    let unknown = watermark_objections(&[("\ndisks ", "\nother ")], &both);
    assert_eq!(
        unknown,
        [format!(
            "disk usage of the nodes is unknown (no response) {requirement}"
        )]
    );
    let high = "cluster.routing.allocation.disk.watermark.high";
    let unknown = watermark_objections(&[(high, "x"), ("\ndefaults ", "\nother ")], &both);
    assert_eq!(
        unknown,
        [format!("{high} is unknown (no response) {requirement}")]
    );
    let unknown = watermark_objections(&[("high\":\"99%", "high\":\"most")], &both);
    assert_eq!(
        unknown,
        [format!("unexpected value of {high}: most {requirement}")]
    );
    let unknown = watermark_objections(
        &[("\"disk.used\":\"246554660864\"", "\"disk.used\":null")],
        &both,
    );
    assert_eq!(
        unknown,
        [format!("disk usage of os-0 is unknown {requirement}")]
    );
}

/// Steps and checks while a node is down, with some text of the recorded responses replaced.
fn maintenance_plan(pod: &str, changes: &[(&str, &str)]) -> Maintenance {
    let change = |node: &str| {
        changes
            .iter()
            .fold(text("healthy", node), |text, (from, to)| {
                text.replace(from, to)
            })
    };
    let names = ["os-1", "os-2", "os-3"];
    let outputs = names.map(|node| probe_stdout(node, "elasticsearch", &change(node)));
    plan_maintenance(
        &ENGINE,
        &pods(),
        &outputs,
        pod,
        &names
            .into_iter()
            .filter(|name| *name != pod)
            .collect::<Vec<_>>(),
    )
}

/// Request bodies of the steps.
fn bodies(steps: &[Step]) -> Vec<String> {
    let mut found = Vec::new();
    for step in steps {
        let Effect::Command { operation, .. } = &step.effect else {
            panic!("{:?}", step.effect)
        };
        let argv = crate::engines::argv(operation).unwrap();
        found.extend(argv.last().cloned());
    }
    found
}

#[test]
fn allocation_of_replicas_is_disabled_while_a_node_is_down() {
    let plan = maintenance_plan("os-2", &[]);
    assert_eq!(plan.objections, []);
    let key = "cluster.routing.allocation.enable";
    assert_eq!(
        bodies(&plan.before),
        [format!(r#"{{"persistent":{{"{key}":"primaries"}}}}"#)]
    );
    let unset = format!(r#"{{"persistent":{{"{key}":null}}}}"#);
    assert_eq!(bodies(&plan.after), [unset.as_str()]);
    let Undo::Reverse(undo) = &plan.before[0].undo else {
        panic!("{:?}", plan.before[0].undo)
    };
    assert_eq!(
        undo.effect, plan.after[0].effect,
        "undo restores the setting as the last step does"
    );
    let explicit = maintenance_plan(
        "os-2",
        &[(
            r#"{"persistent":{}"#,
            &format!(r#"{{"persistent":{{"{key}":"all"}}"#),
        )],
    );
    assert_eq!(
        bodies(&explicit.after),
        [format!(r#"{{"persistent":{{"{key}":"all"}}}}"#)],
        "the previous value is restored"
    );
    // A node without shards needs no change.
    let bare = maintenance_plan("os-2", &[(r#""node":"os-2""#, r#""node":"os-1""#)]);
    assert!(
        bare.before.is_empty() && bare.rejoined_when.is_empty() && bare.after.is_empty(),
        "{bare:?}"
    );
}

#[test]
fn a_node_is_not_taken_down_while_shard_allocation_is_restricted() {
    let key = "cluster.routing.allocation.enable";
    let messages = |changes: &[(&str, &str)]| {
        let objections = maintenance_plan("os-2", changes).objections;
        objections
            .iter()
            .map(|one| one.reason.clone())
            .collect::<Vec<_>>()
            .join("; ")
    };
    let set = |kind: &str, word: &str| {
        messages(&[(
            &format!(r#""{kind}":{{}}"#),
            &format!(r#""{kind}":{{"{key}":"{word}"}}"#),
        )])
    };
    assert_eq!(set("persistent", "none"), format!("{key} is none"));
    assert_eq!(
        set("transient", "all"),
        format!("{key} is set as a transient setting")
    );
    assert_eq!(set("persistent", "all"), "");
    assert_eq!(
        messages(&[("\nsettings ", "\nother ")]),
        "cluster settings are unknown (no response)"
    );
}

#[test]
fn a_node_has_rejoined_when_it_responds_and_the_master_lists_it() {
    let plan = maintenance_plan("os-2", &[]);
    let [Check::Engine(reversal)] = &plan.rejoined_when[..] else {
        panic!("{:?}", plan.rejoined_when)
    };
    let evaluate = |outputs: &[ProbeOutput], is_terminating: bool| {
        let mut pods = pods();
        pods[1].meta.deleting = is_terminating.then_some(jiff::Timestamp::UNIX_EPOCH);
        judge(&ENGINE, &pods, outputs, reversal)
    };
    let outputs_of = |nodes: &[&str]| {
        nodes
            .iter()
            .map(|node| probe_stdout(node, "elasticsearch", &text("healthy", node)))
            .collect()
    };
    let all: Vec<ProbeOutput> = outputs_of(&["os-1", "os-2", "os-3"]);
    assert_eq!(evaluate(&all, false), Verdict::Passes);
    assert_eq!(
        evaluate(&all, true),
        Verdict::not_yet("os-2 is missing or terminating"),
        "the terminating pod does not count"
    );
    let others: Vec<ProbeOutput> = outputs_of(&["os-1", "os-3"]);
    assert_eq!(
        evaluate(&others, false),
        Verdict::unknown("os-2 does not respond yet (no result)")
    );
    let mut isolated = others;
    isolated.push(probe_stdout(
        "os-2",
        "elasticsearch",
        &text("healthy", "os-2")
            .replace(r#""name":"os-2","node.role""#, r#""name":"x","node.role""#),
    ));
    isolated.retain(|output| output.pod.as_str() == "os-2");
    assert_eq!(
        evaluate(&isolated, false),
        Verdict::not_yet("os-2 has not joined the cluster yet")
    );
}

#[test]
fn the_checks_compare_the_setting_with_the_desired_value() {
    let plan = maintenance_plan("os-2", &[]);
    let key = "cluster.routing.allocation.enable";
    let verdicts = |changed: &str| {
        let text = text("healthy", "os-1").replace(
            r#""persistent":{}"#,
            &format!(r#""persistent":{{{changed}}}"#),
        );
        let outputs = [probe_stdout("os-1", "elasticsearch", &text)];
        [&plan.before, &plan.after].map(|steps| {
            let Check::Engine(check) = &steps[0].ensures[0] else {
                panic!("{:?}", steps[0].ensures)
            };
            judge(&ENGINE, &pods(), &outputs, check) == Verdict::Passes
        })
    };
    assert_eq!(verdicts(""), [false, true]);
    assert_eq!(verdicts(&format!(r#""{key}":"primaries""#)), [true, false]);
}

#[test]
fn an_excluded_node_is_not_removed_while_it_still_votes() {
    let check = EngineCheck::new("voting-excluded", &[("pod", "os-3"), ("id", "os-3")], "");
    let verdict = |text: &str| {
        judge(
            &ENGINE,
            &pods(),
            &[probe_stdout("os-1", "elasticsearch", text)],
            &check,
        )
    };
    let excluded = text("left-behind", "os-1");
    assert_eq!(verdict(&excluded), Verdict::Passes);
    for configuration in ["last_committed_config", "last_accepted_config"] {
        let start = format!(r#""{configuration}":["#);
        let votes = excluded.replace(&start, &format!(r#"{start}"klb9A-X1TOi5EsesIZr5IA","#));
        assert_eq!(
            verdict(&votes),
            Verdict::not_yet("os-3 is still in the voting configuration")
        );
    }
}

#[test]
fn a_removal_checks_the_pod_of_a_node_with_another_name() {
    let outputs = ["os-1", "os-2", "os-3"].map(|pod| {
        probe_stdout(
            pod,
            "elasticsearch",
            &text("healthy", pod).replace("os-3", "third"),
        )
    });
    let removal = removal(&ENGINE, &pods(), &outputs, "os-3", &["os-1", "os-2"]);
    assert_eq!(
        removal.before[0].requires,
        [Check::Safe(SafeTo::Remove("os-3".into()))]
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_change_is_done_only_if_the_server_confirms_it() {
    use crate::engines::tests::programs::run;
    use crate::model::Outcome;
    let change = |response: &str| {
        let argv = crate::engines::argv(&super::operations::SET_EXCLUSIONS.with(&[""])).unwrap();
        let server =
            format!("case $* in *:9200/) echo '{{\"name\":\"os-1\"}}' ;; *) {response} ;; esac");
        run(&argv, &[("curl", &server)])
    };
    let done = Outcome::Done(String::new());
    assert_eq!(change(r#"printf '{"acknowledged":true}\n200\n'"#), done);
    assert_eq!(
        change(r"printf '\n200\n'"),
        done,
        "voting exclusions have no body"
    );
    assert_eq!(
        change(r"printf '\n000\n'; exit 28"),
        Outcome::Unknown("status 000:".to_owned())
    );
    let refused = r#"status 403: {"error":"read-only user"}"#.to_owned();
    assert_eq!(
        change(r#"printf '{"error":"read-only user"}\n403\n'"#),
        Outcome::Failed(refused)
    );
}
