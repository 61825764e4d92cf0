use super::ENGINE;
use crate::engines::tests::{
    blockers_of, findings_of, judge, objection_texts, pod, probe_stdout, read, rebuild, recorded,
    refusal_of, removal, replace_in_outputs, roles, scene, shown_states, without_pod,
};
use crate::model::{
    Code, Known, Objection, ObjectionKind, ProbeOutput, Role, Severity, Topology, Verdict,
};
use crate::plan::{Effect, EngineCheck, Step, Undo};

const ALL: [&str; 4] = ["nats-0", "nats-1", "nats-2", "nats-3"];

/// Recorded output of some of four servers with NATS 2.10.27.
fn answers(responding: &[&str]) -> Vec<ProbeOutput> {
    let output_of = |name: &&str| {
        probe_stdout(
            name,
            "nats",
            &recorded(&format!("nats/2.10.27/four-{name}.txt")),
        )
    };
    responding.iter().map(output_of).collect()
}

fn four_servers(responding: &[&str]) -> Topology {
    read(&ENGINE, &ALL.map(pod), &answers(responding))
}

/// Recorded output of one server with NATS 2.9.10.
fn single_server(server: &str) -> Topology {
    let answer = scene(
        "nats/2.9.10",
        &[("server", server), ("streams", "jsz-healthy")],
    );
    read(
        &ENGINE,
        &[pod("nats-0")],
        &[probe_stdout("nats-0", "nats", &answer)],
    )
}

#[test]
fn members_are_read_from_the_meta_leader() {
    let topology = four_servers(&ALL);
    assert_eq!(
        (roles(&topology), &topology.version),
        (
            vec![Some(Role::Peer); 4],
            &Known::Value("2.10.27".to_owned())
        )
    );
    assert_eq!(
        shown_states(&topology),
        [
            Some("follower"),
            Some("leader"),
            Some("follower"),
            Some("follower")
        ]
    );
    assert_eq!(topology.members[3].share.as_deref(), Some("2 streams"));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("4 of 4 voters up, leader nats-1")
    );
    assert_eq!(
        (findings_of(&topology), without_pod(&topology)),
        (vec![], Some(vec![]))
    );
    let topology = single_server("varz-healthy");
    assert_eq!(
        topology.cluster.as_deref(),
        Some("3 of 3 voters up, leader nats-0")
    );
    assert_eq!(without_pod(&topology), Some(vec!["nats-1", "nats-2"]));
}

#[test]
fn a_server_with_the_only_replica_of_a_stream_is_not_safe_to_stop() {
    assert_eq!(blockers_of(&four_servers(&ALL), "nats-1"), [""; 0]);
    assert_eq!(
        blockers_of(&four_servers(&ALL), "nats-3"),
        ["lastCopy: streams CART0 and CART1 would have no available copy"]
    );
    let without_leader = blockers_of(&four_servers(&["nats-0", "nats-2", "nats-3"]), "nats-0");
    assert!(
        without_leader
            .contains(&"quorum? its vote is unknown (no response from the meta leader)".to_owned())
    );
}

#[test]
fn without_a_quorum_there_is_no_meta_leader() {
    let topology = single_server("varz-quorum-lost");
    assert_eq!(
        (roles(&topology), shown_states(&topology)),
        (vec![Some(Role::Detached)], vec![Some("no leader")])
    );
    let message = "the only member of statefulset/db that responded has no leader";
    assert_eq!(
        findings_of(&topology),
        [(Severity::Critical, Code::NoPrimary, message)]
    );
}

fn plan_removal(name: &str, outputs: &[ProbeOutput]) -> crate::engine_api::Removal {
    let remaining: Vec<&str> = ALL.into_iter().filter(|one| *one != name).collect();
    removal(&ENGINE, &ALL.map(pod), outputs, name, &remaining)
}

fn command(step: &Step) -> (&str, String) {
    let Effect::Poll { pod, operation, .. } = &step.effect else {
        panic!("{}", step.effect)
    };
    let argv = crate::engines::argv(operation).unwrap();
    (pod.name.as_str(), argv[4..].join(" "))
}

#[test]
fn streams_are_moved_first_and_the_server_is_removed_after_its_pod() {
    let removal = plan_removal("nats-3", &answers(&ALL));
    assert_eq!(objection_texts(&removal), [""; 0]);
    let ([empty], [out]) = (removal.before.as_slice(), removal.after.as_slice()) else {
        panic!("one step each")
    };
    assert_eq!(command(empty), ("nats-3", "empty nats-3".to_owned()));
    let expected = r#"change $JS.API.SERVER.REMOVE {"peer":"nats-3","peer_id":"bkCGheKT"} 10044"#;
    assert_eq!(command(out), ("nats-0", expected.to_owned()));
    assert!(matches!(out.undo, Undo::Impossible { .. }));
    let leader = plan_removal("nats-1", &answers(&ALL));
    assert_eq!(
        command(&leader.before[0]),
        (
            "nats-0",
            "change $JS.API.META.LEADER.STEPDOWN  none".to_owned()
        )
    );
}

#[test]
fn a_removal_needs_the_system_account_and_enough_servers_for_all_replicas() {
    let no_system_account = plan_removal(
        "nats-3",
        &replace_in_outputs(&answers(&ALL), "# system\nyes\n", ""),
    );
    assert!(
        objection_texts(&no_system_account)[0].starts_with("settings: login to the system account")
    );
    let too_many_replicas = plan_removal(
        "nats-3",
        &replace_in_outputs(&answers(&ALL), "\"num_replicas\": 3", "\"num_replicas\": 4"),
    );
    let copies = "copyKept: 3 servers would remain (each replica needs its own server; streams \
                  with more replicas: ORDERS)";
    assert!(
        objection_texts(&too_many_replicas).contains(&copies.to_owned()),
        "{:?}",
        objection_texts(&too_many_replicas)
    );
}

#[test]
fn removal_checks_are_judged_by_the_server_itself_and_the_meta_leader() {
    let judge = |code: &str, name: &str, responding: &[&str]| {
        let id = if name == "nats-3" { "bkCGheKT" } else { "gone" };
        let check = EngineCheck::new(code, &[("pod", name), ("id", id)], "");
        judge(&ENGINE, &ALL.map(pod), &answers(responding), &check)
    };
    assert!(matches!(
        judge("empty", "nats-3", &ALL),
        Verdict::Fails(Objection { kind: ObjectionKind::Transient, reason: why, .. })
            if why == "2 streams still on nats-3"
    ));
    // Both have a single replica. The only stream on nats-1 has three.
    assert!(judge("dispensable", "nats-3", &ALL).is(ObjectionKind::Transient));
    assert_eq!(judge("dispensable", "nats-1", &ALL), Verdict::Passes);
    assert!(judge("empty", "nats-3", &ALL[..3]).is(ObjectionKind::Unknown));
    assert_eq!(
        judge("not-leader", "nats-1", &ALL),
        Verdict::not_yet("nats-1 is still the meta leader")
    );
    assert_eq!(judge("not-leader", "nats-3", &ALL), Verdict::Passes);
    assert_eq!(
        judge("removed", "nats-3", &ALL),
        Verdict::not_yet("the meta group still lists nats-3")
    );
    assert_eq!(judge("removed", "nats-9", &ALL), Verdict::Passes);
    assert_eq!(
        judge("removed", "nats-9", &["nats-0"]),
        Verdict::unknown("no response from the meta leader")
    );
}

#[test]
fn a_server_that_was_removed_from_the_meta_group_is_detached() {
    let outputs = replace_in_outputs(
        &answers(&ALL),
        "\"name\": \"nats-3\",\n          \"current\"",
        "\"name\": \"nats-9\",\n          \"current\"",
    );
    let topology = read(&ENGINE, &ALL.map(pod), &outputs);
    assert_eq!(
        (roles(&topology)[3], shown_states(&topology)[3]),
        (Some(Role::Detached), Some("not listed"))
    );
    assert!(
        topology
            .findings
            .iter()
            .any(|one| one.code == Code::PodWithoutMember && one.why.contains("5 minutes"))
    );
}

#[test]
fn a_server_whose_list_of_accounts_is_cut_off_is_not_empty() {
    let streams = serde_json::json!({
        "streams": 1,
        "account_details": vec![serde_json::json!({"name": "A"}); 1024],
    });
    let recording = recorded("nats/2.10.27/four-nats-3.txt");
    let server = recording.split_once("# streams\n").unwrap().0;
    let outputs = [probe_stdout(
        "nats-3",
        "nats",
        &format!("{server}# streams\n{streams}\n# end\n"),
    )];
    let verdict = judge(
        &ENGINE,
        &ALL.map(pod),
        &outputs,
        &EngineCheck::new("empty", &[("pod", "nats-3"), ("id", "nats-3")], ""),
    );
    assert_eq!(
        verdict,
        Verdict::unknown("the server lists only 0 of 1 streams")
    );
}

#[test]
fn the_login_is_that_of_the_system_account_in_either_format_of_the_configuration() {
    let script = format!(
        "{}\nconfig=$1\nsettings() {{ printf %s \"$config\"; }}\nlogin",
        include_str!("client.sh")
    );
    let login = |config: &str| {
        let argv = crate::engine_api::script::probe_argv(&script, &[config]);
        let output = std::process::Command::new(&argv[0])
            .args(&argv[1..])
            .env("SECRET", r#"a"b"#)
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let plain = "cluster { routes = [nats://a:6222, nats://b:6222] } # }\n\
                 // {\naccounts {\nAPP { users: [{user: app, pass: x}] }\n $SYS { users = [ {nkey: \
                 U}, { user: admin; password: $SECRET } ] } }";
    let json = concat!(
        r#"{"accounts": {"OPS": {"users": [{"pass": 'a"b', "username": "admin"}]}}, "#,
        r#""system_account": "OPS"}"#
    );
    for config in [plain, json] {
        assert!(
            login(config).starts_with(r#"CONNECT {"user":"admin","pass":"a\"b","#),
            "{}",
            login(config)
        );
    }
    assert_eq!(
        login("accounts { APP { users: [{user: app, pass: x}] } }"),
        ""
    );
}

#[test]
fn a_server_is_replaced_only_if_the_others_have_its_streams() {
    let refusal = |outputs: &[ProbeOutput], pod_name| {
        refusal_of(rebuild(&ENGINE, &ALL.map(pod), outputs, pod_name, 4))
    };
    assert_eq!(refusal(&answers(&ALL), "nats-1"), "");
    assert_eq!(
        refusal(&answers(&ALL), "nats-0"),
        "noDrain: no other server that responds has a replica of CART3"
    );
    let lagging = replace_in_outputs(&answers(&ALL), r#""current": true"#, r#""current": false"#);
    assert_eq!(
        refusal(&lagging, "nats-2"),
        "quorumKept: without nats-2, too few replicas of ORDERS are current"
    );
    assert_eq!(
        refusal(&answers(&ALL[..2]), "nats-2"),
        "quorumKept: 2 of 4 voters are up besides nats-2"
    );
}

#[test]
fn only_the_meta_leader_knows_the_streams_of_a_server_that_is_down() {
    let refusal = |response: &str| {
        let outputs = answers(&["nats-0", "nats-1", "nats-3"]);
        let section = format!("# names\n$G {response}\n# end");
        let outputs = replace_in_outputs(&outputs, "# end", &section);
        refusal_of(rebuild(&ENGINE, &ALL.map(pod), &outputs, "nats-2", 4))
    };
    assert_eq!(refusal(r#"{"total":1,"streams":["ORDERS"]}"#), "");
    assert_eq!(
        refusal(r#"{"total":2,"streams":["LONE","ORDERS"]}"#),
        "noDrain: no other server that responds has a replica of LONE"
    );
    for unusable in [
        r#"{"total":2000,"streams":["ORDERS"]}"#,
        r#"{"total":0,"streams":null,"error":{"code":503}}"#,
        "",
    ] {
        let refusal = refusal(unusable);
        assert!(refusal.contains("has not listed the streams"), "{refusal}");
    }
}

#[test]
fn a_new_server_is_refilled_when_it_has_the_messages() {
    let refilled = |change: (&str, &str)| {
        let mut outputs = answers(&["nats-0", "nats-1", "nats-3"]);
        outputs.extend(replace_in_outputs(
            &answers(&["nats-2"]),
            change.0,
            change.1,
        ));
        let check = EngineCheck::new("refilled", &[("pod", "nats-2")], "");
        judge(&ENGINE, &ALL.map(pod), &outputs, &check) == Verdict::Passes
    };
    assert!(refilled(("", "")));
    assert!(!refilled((r#""name": "ORDERS""#, r#""name": "OTHER""#)));
    let empty = r#""state": {"last_seq": 0, "last_ts": "0001-01-01T00:00:00Z"}, "before": {"#;
    assert!(!refilled((r#""state": {"#, empty)));
}
