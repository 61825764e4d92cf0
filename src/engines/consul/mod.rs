//! Consul servers.
//!
//! One probe per pod: the state of all servers, which each server requests from the leader.
//! `consul` runs with the `CONSUL_*` variables of its container, which set addresses and tokens.
//! The recordings in `tests/data/consul/1.22` are from a real cluster.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::engine_api::answer::{self, common_value, identifier, stdout_of};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::operation::Parameter::Text;
use crate::engine_api::operation::operations;
use crate::engine_api::probed::{self, ProbedPod, ProbedPods};
use crate::engine_api::voting_group::{
    MemberReport, RaftRole, RoleNames, VoterRemoval, VotingGroup, VotingMember, host,
};
use crate::engine_api::{AdditionMethod, Engine, LeaderTransfer, RemovalMethod, Resync};
use crate::model::{ContainerName, Known, Pod, Probe, ProbeOutput, Topology, Workload};
use crate::phrase::text;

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
    ports: &[&[8300, 8301], &[8300, 8500]],
    variables: &[],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "consul",
    title: "Consul",
    directories: r#"configured "data-dir data_dir" /consul/config/*; at /consul/data"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| probes(container),
    read,
    removal: RemovalMethod::Voter(VoterRemoval {
        read: |pods, outputs| voting_group(&probed::parse(pods, outputs, State::read)),
        // `operator raft remove-peer` does not last: the leader adds every server that gossip still
        // lists.
        command_name: "force-leave",
        command: |member| FORCE_LEAVE.with(&[&member.name]),
        stale_volume_reason: None,
    }),
    leader_transfer: LeaderTransfer::Manual(
        "to move the leader anyway, run `consul operator raft transfer-leader` in a server's pod",
    ),
    resync: Resync::Manual {
        why: "no plan replaces a server of Consul",
        steps: "run `consul force-leave -prune` with its name, and delete its PVC and its pod",
    },
    role_probes: &[ID],
    operations: OPERATIONS,
    addition: AdditionMethod::by_template_or("consul join"),
    peer_ports: &[8300, 8301],
    ..Engine::UNKNOWN
};

/// Consul's terms for the roles.
const ROLE_NAMES: RoleNames = RoleNames {
    leader: "leader",
    follower: "follower",
    learner: "non-voter",
    unlisted_hint: || text!("it does not count for the quorum; `consul join` adds it"),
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
    let argv = ["consul", "operator", "autopilot", "state", "-format=json"]
        .map(str::to_owned)
        .to_vec();
    vec![Probe {
        id: ID,
        container: container.clone(),
        argv,
    }]
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = probed::parse(pods, outputs, State::read);
    let listed = probed_pods
        .servers()
        .take(1)
        .flat_map(|state| state.servers.values());
    let version = common_value(
        listed.map(|server| server.version.as_str()),
        probed_pods.first_error(),
    );
    voting_group(&probed_pods).topology(workload, version)
}

operations! {
    FORCE_LEAVE = "consul.force-leave" (Text)
        => |args| ["consul", "force-leave", args[0]].map(str::to_owned).to_vec();
}

impl State {
    fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        serde_json::from_str(stdout_of(outputs, pod, ID)?).map_err(answer::unexpected)
    }
}

fn voting_group<'a>(probed_pods: &ProbedPods<'a, State>) -> VotingGroup<'a> {
    let report = |probed: &ProbedPod<'a, State>| {
        let (pod, state) = (probed.pod, &probed.server);
        let find_id = |state: &State| {
            let found = state
                .servers
                .iter()
                .find(|(_, server)| server.hosts().iter().any(|host| pod.is_host(host)));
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
    let state = probed_pods.servers().next();
    let listed = state.map(|state| {
        state
            .servers
            .iter()
            .map(|(id, server)| voting_member(state, id, server))
            .collect()
    });
    VotingGroup {
        reports: probed_pods.iter().map(report).collect(),
        members: Known::or_unknown(listed, probed_pods.first_error().unwrap_or("no pods")),
        role_names: &ROLE_NAMES,
    }
}

fn voting_member(state: &State, id: &str, server: &ListedServer) -> VotingMember {
    VotingMember {
        id: id.to_owned(),
        name: identifier(&server.name),
        is_voter: state.voters.iter().any(|voter| voter == id),
        reachable: Known::Value(server.healthy),
        hosts: server.hosts().map(str::to_owned).to_vec(),
    }
}

#[cfg(test)]
mod tests;
