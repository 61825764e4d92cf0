use super::ENGINE;
use crate::engines::tests::{
    blockers_of, judge, pod, probe_stdout, read, removal, removal_refusals, replace_in_outputs,
    role_names, scene, why,
};
use crate::model::{Known, Pod, ProbeOutput, Topology};
use crate::plan::{Effect, EngineCheck, Undo};

fn pods() -> Vec<Pod> {
    pods_of_bank(3)
}

fn pods_of_bank(number: u32) -> Vec<Pod> {
    let mut pods: Vec<Pod> = (0..number)
        .map(|ordinal| pod(&format!("ledger-crdb-{ordinal}")))
        .collect();
    for pod in &mut pods {
        pod.meta.namespace = "bank".into();
    }
    pods
}

/// The same output for every pod.
fn outputs_of(name: &str) -> Vec<ProbeOutput> {
    let text = scene("cockroachdb/documented", &[("nodes", name)]);
    pods()
        .iter()
        .map(|pod| probe_stdout(&pod.meta.name, "cockroachdb", &text))
        .collect()
}

fn read_all(name: &str) -> Topology {
    read(&ENGINE, &pods(), &outputs_of(name))
}

#[test]
fn a_decommissioned_node_that_restarts_is_reported() {
    let mut pods = pods_of_bank(4);
    let mut outputs = outputs_of("node-status-all-csv-after-decommission");
    outputs.truncate(2);
    for pod in &mut pods {
        pod.container_states.push(crate::model::ContainerState {
            restarts: 3,
            ..Default::default()
        });
    }
    let messages: Vec<String> = read(&ENGINE, &pods, &outputs)
        .findings
        .into_iter()
        .map(|one| one.message())
        .collect();
    assert_eq!(
        messages,
        ["pod/ledger-crdb-2 restarts and is not in the cluster"]
    );
}

#[test]
fn a_node_without_an_address_is_a_member_until_it_is_decommissioned() {
    let with_node = |membership: &str| {
        let row = format!(
            "4,NULL,NULL,NULL,NULL,NULL,NULL,false,false,{}false,{membership},false\n# end",
            "NULL,".repeat(11)
        );
        read(
            &ENGINE,
            &pods(),
            &replace_in_outputs(&outputs_of("node-status-all-csv-healthy"), "# end", &row),
        )
    };
    let (removed, dead) = (with_node("decommissioned"), with_node("active"));
    assert_eq!(
        (role_names(&removed), blockers_of(&removed, "ledger-crdb-0")),
        (vec!["peer"; 3], vec![])
    );
    assert_eq!(
        dead.members_without_pod,
        Known::Value(vec!["node 4".to_owned()])
    );
    assert_eq!(
        blockers_of(&dead, "ledger-crdb-0")[0],
        "memberDown: node 4 not live"
    );
}

#[test]
fn in_a_healthy_cluster_every_node_is_safe_to_stop() {
    let topology = read_all("node-status-all-csv-healthy");
    assert_eq!(topology.version, Known::Value("24.1.8".to_owned()));
    assert_eq!(
        (role_names(&topology), topology.cluster.as_deref()),
        (vec!["peer"; 3], Some("3 of 3 nodes live"))
    );
    assert_eq!(topology.members[0].share.as_deref(), Some("122 ranges"));
    assert_eq!((topology.objections, topology.findings), (vec![], vec![]));
}

#[test]
fn with_one_node_down_no_other_is_safe_to_stop() {
    for name in [
        "node-status-all-csv-one-down",
        "node-status-all-csv-one-down-short-booleans",
    ] {
        let topology = read_all(name);
        assert_eq!(
            role_names(&topology),
            ["peer", "peer", "detached"],
            "{name}"
        );
        let messages = blockers_of(&topology, "ledger-crdb-0");
        assert!(
            messages[0].starts_with("memberDown: node 3 (ledger-crdb-2"),
            "{messages:?}"
        );
        assert_eq!(
            messages[1..],
            [
                "copyKept: 122 ranges under-replicated",
                "quorum: 1 of 3 nodes would remain; a quorum needs 2"
            ]
        );
    }
}

/// Four nodes; in some scenes, the third is being decommissioned.
fn four_nodes(name: &str) -> (Vec<Pod>, Vec<ProbeOutput>) {
    let pods = pods_of_bank(4);
    let text = scene("cockroachdb/documented", &[("nodes", name)]);
    let outputs = pods
        .iter()
        .map(|pod| probe_stdout(&pod.meta.name, "cockroachdb", &text))
        .collect();
    (pods, outputs)
}

#[test]
fn ranges_move_before_the_pod_is_deleted_and_the_decommission_completes_after() {
    let (pods, outputs) = four_nodes("node-status-all-csv-during-decommission");
    let outputs = replace_in_outputs(&outputs, ",true,decommissioning,", ",false,active,");
    let remaining = ["ledger-crdb-0", "ledger-crdb-1", "ledger-crdb-3"];
    let removal = removal(&ENGINE, &pods, &outputs, "ledger-crdb-2", &remaining);
    assert_eq!(
        (removal.objections.as_slice(), removal.bytes_to_move),
        ([].as_slice(), Some(Known::Value(301_451_752)))
    );
    let commands = removal.before.iter().chain(&removal.after).map(|step| {
        let Effect::Command { pod, operation, .. } = &step.effect else {
            panic!("{}", step.effect)
        };
        let argv = crate::engines::argv(operation).unwrap();
        (pod.name.as_str(), argv[4..].join(" "))
    });
    let commands: Vec<_> = commands.collect();
    let command = |text: &str| ("ledger-crdb-0", text.to_owned());
    assert_eq!(
        commands,
        [
            command("decommission 3 --wait=none"),
            command("decommission 3 --wait=all")
        ]
    );
    assert!(
        removal.stale_volume_reason.is_some()
            && matches!(removal.after[0].undo, Undo::Impossible { .. })
    );
}

#[test]
fn a_removal_needs_three_remaining_nodes_and_no_other_decommission() {
    let refusals = removal_refusals(
        &ENGINE,
        &pods(),
        &outputs_of("node-status-all-csv-healthy"),
        "ledger-crdb-2",
    );
    assert_eq!(refusals, ["copyKept: 2 nodes would remain"]);
    let (pods, outputs) = four_nodes("node-status-all-csv-during-decommission");
    let refusals = removal_refusals(&ENGINE, &pods, &outputs, "ledger-crdb-3");
    assert_eq!(
        refusals,
        [
            "copyKept: 2 nodes would remain",
            "membersChanging: 1 other node already being decommissioned"
        ]
    );
    // A decommissioned node needs no steps.
    let outputs = four_nodes("node-status-all-csv-after-decommission").1;
    let remaining = ["ledger-crdb-0", "ledger-crdb-1", "ledger-crdb-3"];
    let out = removal(&ENGINE, &pods, &outputs, "ledger-crdb-2", &remaining);
    assert_eq!(
        (out.objections, out.before, out.after),
        (vec![], vec![], vec![])
    );
}

#[test]
fn removal_checks_are_judged_by_the_node_list_of_the_others() {
    let evaluate = |code: &str, scene: &str| {
        let (pods, outputs) = four_nodes(scene);
        let check = EngineCheck::new(code, &[("pod", "ledger-crdb-2"), ("id", "3")], "");
        why(judge(&ENGINE, &pods, &outputs, &check))
    };
    let (during, after) = (
        "node-status-all-csv-during-decommission",
        "node-status-all-csv-after-decommission",
    );
    assert_eq!(evaluate("decommissioning", during), "");
    assert_eq!(
        evaluate("empty", during),
        "38 ranges still on ledger-crdb-2"
    );
    assert_eq!(
        evaluate("active", during),
        "ledger-crdb-2 is decommissioning"
    );
    assert_eq!(
        evaluate("decommissioned", during),
        "ledger-crdb-2 is decommissioning"
    );
    assert_eq!(evaluate("decommissioned", after), "");
    assert_eq!(
        read_all(during).members[2].shown_as.as_deref(),
        Some("decommissioning")
    );
}

#[cfg(target_os = "linux")]
#[test]
fn the_status_is_read_from_the_sql_port_and_changes_are_sent_to_the_rpc_port() {
    use crate::engine_api::script::{change_argv, probe_argv};

    let commands = [
        probe_argv(super::SCRIPT, &[]),
        change_argv(super::SCRIPT, &["recommission", "3"]),
    ];
    let client = [(
        "cockroach",
        r#"for word; do case $word in --host=*) echo "${word##*:}" >&2 ;; esac; done; exit 1"#,
    )];
    let ports = |server: &str| {
        let process = format!(
            r#": >"$TEST/client.root.crt"
            printf '%s\0' cockroach start {server} >"$TEST/cmdline""#
        );
        let port = |argv| {
            crate::engines::tests::programs::probe_output(
                argv,
                &process,
                &["/proc/[0-9]*"],
                &client,
            )
        };
        [port(&commands[0]), port(&commands[1])]
    };
    assert_eq!(ports("")[0], "the container has no client.root.crt");
    let ports = |server: &str| ports(&format!("--certs-dir=$TEST {server}"));
    assert_eq!(ports("--listen-addr=localhost"), ["26257", "26257"]);
    assert_eq!(ports("--http-port=8080 --port=26300"), ["26300", "26300"]);
    assert_eq!(
        ports("--sql-addr=:26257 --listen-addr=:26258"),
        ["26257", "26258"]
    );
}
