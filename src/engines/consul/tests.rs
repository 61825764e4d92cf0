use super::ENGINE;
use crate::engines::tests::{
    blockers_of, objection_texts, pod, probe_result, probe_stdout, read, recorded, removal, roles,
    shown_states,
};
use crate::model::{Answer, Known, Pod, ProbeOutput, Role, Topology};
use crate::plan::Effect;

const NO_LEADER: &str = "Error: Unexpected response code: 500 (No cluster leader)";

fn pods() -> [Pod; 3] {
    ["consul-server-0", "consul-server-1", "consul-server-2"].map(pod)
}

/// Output of all pods except some, written from the documentation.
fn answers(scene: &str, but: &[&str]) -> Vec<ProbeOutput> {
    let text = recorded(&format!("consul/documented/state-{scene}.txt"));
    let pods = pods();
    let names = pods
        .iter()
        .map(|pod| pod.meta.name.as_str())
        .filter(|name| !but.contains(name));
    names
        .map(|name| probe_stdout(name, "consul", &text))
        .collect()
}

fn scene(name: &str, but: &[&str]) -> Topology {
    read(&ENGINE, &pods(), &answers(name, but))
}

#[test]
fn members_are_read_from_the_leader() {
    let topology = scene("healthy", &[]);
    assert_eq!(topology.version, Known::Value("1.18.2".to_owned()));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("3 of 3 voters up, leader consul-server-0")
    );
    assert_eq!(
        (roles(&topology), &topology.objections),
        (vec![Some(Role::Peer); 3], &vec![])
    );
    let topology = scene("one-down", &["consul-server-2"]);
    assert_eq!(
        topology.cluster.as_deref(),
        Some("2 of 3 voters up, leader consul-server-0")
    );
    let why = "quorum: 1 of 3 voters would remain; a quorum needs 2";
    assert_eq!(blockers_of(&topology, "consul-server-1"), [why]);
}

#[test]
fn an_unresponsive_server_counts_as_unknown_while_the_leader_still_lists_it_as_healthy() {
    let pods = ["consul-0", "consul-1", "consul-2"].map(pod);
    let topology_of = |scene: &str| {
        let text = recorded(&format!("consul/1.22/state-{scene}.txt"));
        let outputs = ["consul-0", "consul-1"].map(|pod| probe_stdout(pod, "consul", &text));
        read(&ENGINE, &pods, &outputs)
    };
    let topology = topology_of("healthy");
    assert_eq!(topology.version, Known::Value("1.22.0".to_owned()));
    assert_eq!(
        topology.cluster.as_deref(),
        Some("2 of 3 voters up (1 unknown), leader consul-1")
    );
    assert!(blockers_of(&topology, "consul-0")[0].starts_with("quorum? "));
    assert_eq!(
        topology_of("one-down").cluster.as_deref(),
        Some("2 of 3 voters up, leader consul-1")
    );
}

#[test]
fn without_a_leader_no_server_is_safe_to_stop() {
    let answer = Answer::Ended {
        exit_code: 1,
        stdout: String::new(),
        stderr: NO_LEADER.to_owned(),
    };
    let topology = read(
        &ENGINE,
        &pods(),
        &[probe_result("consul-server-0", "consul", answer)],
    );
    assert_eq!(shown_states(&topology), [Some("no leader"), None, None]);
    assert_eq!(
        blockers_of(&topology, "consul-server-0"),
        ["quorum: it has no leader"]
    );
}

#[test]
fn a_server_is_removed_from_the_cluster_after_its_pod() {
    let remaining = ["consul-server-0", "consul-server-1"];
    let plan = removal(
        &ENGINE,
        &pods(),
        &answers("healthy", &[]),
        "consul-server-2",
        &remaining,
    );
    let too_small = "tolerance: 2 members would remain (at least 3 members must remain to survive \
                     the loss of one)";
    assert_eq!(
        (objection_texts(&plan), plan.before.len()),
        (vec![too_small.to_owned()], 0)
    );
    let Effect::Command { pod, operation, .. } = &plan.after[0].effect else {
        panic!("a command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    assert_eq!(
        (pod.name.as_str(), argv[1..].join(" ")),
        ("consul-server-0", "force-leave consul-server-2".to_owned())
    );
    let plan = removal(
        &ENGINE,
        &pods(),
        &answers("healthy", &[]),
        "consul-server-2",
        &remaining[..1],
    );
    assert!(
        objection_texts(&plan)
            .iter()
            .any(|message| message.starts_with("quorumKept: 1 server would remain"))
    );
}
