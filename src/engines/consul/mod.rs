//! Consul servers.
//!
//! One probe per pod: the state of all servers, which each server requests from the leader. `consul` runs with the `CONSUL_*` variables of
//! its container, which set addresses and tokens. The recordings in `tests/data/consul/1.22` are from a real cluster.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::engine::answer::{common_value, one_line, stdout_of};
use crate::engine::fingerprint::Fingerprint;
use crate::engine::operation::Parameter::Text;
use crate::engine::operation::operations;
use crate::engine::voting_group::{MemberReport, RaftRole, RoleNames, VoterRemoval, VotingGroup, VotingMember, host};
use crate::engine::{AdditionMethod, Engine, RemovalMethod, Resync};
use crate::model::{ContainerName, Known, Pod, Probe, ProbeOutput, Topology, Workload};

/// How a workload is recognised as Consul.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[("app.kubernetes.io/name", Some("consul"))],
    images: &["consul"],
    sidecars: &[
        "k8s",
        "exporter",
        "template",
        "esm",
        "dataplane",
        "injector",
        "connect",
        "gateway",
        "controller",
        "operator",
        "backup",
        "sync",
        "init",
        "vault",
    ],
    ports: &[[8300, 8301], [8300, 8500]],
    variables: &[],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "consul",
    title: "Consul",
    recognition: &FINGERPRINT,
    probes: |_, _, container| probes(container),
    read,
    removal: RemovalMethod::Voter(VoterRemoval {
        read: |pods, outputs| voting_group(pods, &read_all(pods, outputs)),
        // `operator raft remove-peer` does not last: the leader adds every server that gossip still lists.
        command_name: "force-leave",
        command: |member| FORCE_LEAVE.with(&[&member.name]),
        stale_volume_reason: None,
    }),
    leader_transfer_hint: Some(
        "to move the leader anyway, run `consul operator raft transfer-leader` in a server's pod",
    ),
    resync: Resync::Never("resyncing an empty Consul server has not been tested"),
    role_probes: &[ID],
    operations: OPERATIONS,
    addition: AdditionMethod::by_template_or("consul join"),
    ..Engine::UNKNOWN
};

/// Consul's terms for the roles.
const ROLE_NAMES: RoleNames = RoleNames {
    leader: "leader",
    follower: "follower",
    learner: "non-voter",
    unlisted_hint: "it does not count for the quorum; `consul join` adds it",
};

/// ID of the probe.
const ID: &str = "consul";

/// The error of a server without a leader.
const NO_LEADER: &str = "No cluster leader";

/// The state of all servers, from the leader.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct State {
    leader: String,
    voters: Vec<String>,
    servers: BTreeMap<String, ListedServer>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedServer {
    name: String,
    address: String,
    version: String,
    healthy: bool,
}

impl ListedServer {
    /// Its name, and its address without the port.
    fn hosts(&self) -> [&str; 2] {
        [&self.name, host(&self.address)]
    }
}

fn probes(container: &ContainerName) -> Vec<Probe> {
    let argv = ["consul", "operator", "autopilot", "state", "-format=json"].map(str::to_owned).to_vec();
    vec![Probe { id: ID, container: container.clone(), argv }]
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let states = read_all(pods, outputs);
    let probe_error = states.iter().find_map(|state| state.as_ref().err()).map(String::as_str);
    let servers = states.iter().find_map(|state| state.as_ref().ok()).map(|state| &state.servers);
    let versions = servers.into_iter().flatten().map(|(_, server)| server.version.as_str());
    let version = common_value(versions, probe_error);
    voting_group(pods, &states).topology(workload, version)
}

operations! {
    FORCE_LEAVE = "consul.force-leave" (Text) => |args| ["consul", "force-leave", args[0]].map(str::to_owned).to_vec();
}

/// Parses the state that each pod's server returned.
fn read_all(pods: &[&Pod], outputs: &[&ProbeOutput]) -> Vec<Result<State, String>> {
    let read = |pod: &&Pod| {
        let text = stdout_of(outputs, pod, ID)?;
        serde_json::from_str(text).map_err(|error| format!("unexpected output: {error}"))
    };
    pods.iter().map(read).collect()
}

fn voting_group<'a>(pods: &[&'a Pod], states: &[Result<State, String>]) -> VotingGroup<'a> {
    let report = |(pod, state): (&&'a Pod, &Result<State, String>)| {
        let find_id = |state: &State| {
            let found = state.servers.iter().find(|(_, server)| server.hosts().iter().any(|host| pod.is_host(host)));
            found.map(|(id, _)| id.clone())
        };
        let id = state.as_ref().ok().and_then(find_id);
        let role = match state {
            Ok(state) if id.as_ref() == Some(&state.leader) => Ok(RaftRole::Leader),
            Ok(_) => Ok(RaftRole::Follower),
            Err(why) if why.contains(NO_LEADER) => Ok(RaftRole::NoLeader),
            Err(why) => Err(why.clone()),
        };
        MemberReport { pod, id, role }
    };
    let probe_error = states.iter().find_map(|state| state.as_ref().err()).map_or("no pods", String::as_str);
    let state = states.iter().find_map(|state| state.as_ref().ok());
    let listed = state.map(|state| state.servers.iter().map(|(id, server)| voting_member(state, id, server)).collect());
    VotingGroup {
        reports: pods.iter().zip(states).map(report).collect(),
        members: Known::or_unknown(listed, probe_error),
        role_names: &ROLE_NAMES,
    }
}

fn voting_member(state: &State, id: &str, server: &ListedServer) -> VotingMember {
    VotingMember {
        id: id.to_owned(),
        name: one_line(&server.name),
        is_voter: state.voters.iter().any(|voter| voter == id),
        reachable: Known::Value(server.healthy),
        hosts: server.hosts().map(str::to_owned).to_vec(),
    }
}

#[cfg(test)]
mod tests;
