//! Combines the output of all servers.

use std::collections::BTreeMap;

use super::server::{Server, host, is_voter};
use crate::engine_api::addition::separate_cluster;
use crate::engine_api::answer::{common_value, identifier};
use crate::engine_api::probed;
use crate::engine_api::voting_group::{
    MemberReport, RaftRole, RoleNames, VotingGroup, VotingMember,
};
use crate::model::{Known, Pod, PodName, ProbeOutput, Rule, Sessions, Topology, Workload};
use crate::phrase::text;

/// ZooKeeper's terms for the roles.
const ROLE_NAMES: RoleNames = RoleNames {
    leader: "leader",
    follower: "follower",
    learner: "observer",
    unlisted_hint: || {
        text!(
            "it follows without a vote and does not count for the quorum; `reconfig -add` adds it"
        )
    },
};

/// A pod and the state of its server.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, Server>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, Server>;

pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> ProbedPods<'a> {
    probed::parse(pods, outputs, Server::read)
}

/// Determines the voting members from the configuration of the leader, otherwise of a follower,
/// otherwise of any server.
pub(super) fn voting_group<'a>(probed_pods: &ProbedPods<'a>) -> VotingGroup<'a> {
    let mut by_freshness: Vec<&Server> = probed_pods.servers().collect();
    by_freshness.sort_by_key(|server| {
        (
            server.role != RaftRole::Leader,
            server.role == RaftRole::NoLeader,
            is_separate(server, probed_pods),
        )
    });
    let probe_error = probed_pods.first_error().unwrap_or("no pods");
    let report = |probed: &ProbedPod<'a>| MemberReport {
        pod: probed.pod,
        id: probed.server().and_then(|server| server.id.clone()),
        role: probed
            .server
            .as_ref()
            .map(|server| server.role)
            .map_err(Clone::clone),
    };
    let members = match by_freshness.first().map(|server| &server.listed) {
        None => Known::unknown(probe_error),
        Some(Err(why)) => Known::unknown(why),
        Some(Ok(listed)) => Known::Value(listed.iter().map(voting_member).collect()),
    };
    VotingGroup {
        reports: probed_pods.iter().map(report).collect(),
        members,
        role_names: &ROLE_NAMES,
    }
}

/// Whether a server is the leader of only itself, while the others are configured as an ensemble.
fn is_separate(server: &Server, probed_pods: &ProbedPods<'_>) -> bool {
    let size = |server: &Server| server.listed.as_ref().map(BTreeMap::len).ok();
    let mut others = probed_pods
        .iter()
        .filter_map(|probed| size(probed.server()?));
    server.role == RaftRole::Leader
        && size(server).is_some_and(|own| own <= 1)
        && others.any(|size| size > 1)
}

/// Returns why a follower that the configuration files do not list may still vote.
pub(super) fn hidden_vote(probed_pods: &ProbedPods<'_>, pod: &PodName) -> Option<&'static str> {
    let probed = probed_pods
        .iter()
        .find(|probed| probed.pod.name() == *pod)?;
    let (server, group) = (probed.server()?, voting_group(probed_pods));
    let is_unlisted = group.members.value().is_some() && group.member_of(probed.pod).is_none();
    (is_unlisted && server.role == RaftRole::Follower && !server.reconfig_enabled).then_some(
        "it still follows the leader: a changed server list applies only after all servers have \
         restarted",
    )
}

/// The topology of ZooKeeper, whose server list is read from files.
pub(super) fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let mut topology = topology(workload, &probed_pods);
    topology.objections.extend(pods.iter().filter_map(|pod| {
        let why = Known::unknown(hidden_vote(&probed_pods, &pod.name())?);
        Some(Rule::Quorum.for_now(why).about(pod.name()))
    }));
    topology
}

fn voting_member((id, address): (&String, &String)) -> VotingMember {
    VotingMember {
        id: id.clone(),
        name: format!("server {id} ({})", identifier(host(address))),
        is_voter: is_voter(address),
        reachable: Known::unknown("no pod of this StatefulSet"),
        hosts: vec![host(address).to_owned()],
    }
}

pub(super) fn topology(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Topology {
    let probe_error = match probed_pods.servers().next() {
        Some(_) => Some("servers do not report it without a quorum"),
        None => probed_pods.first_error(),
    };
    let version = common_value(
        probed_pods
            .servers()
            .filter_map(|server| server.version.as_deref()),
        probe_error,
    );
    let mut topology = voting_group(probed_pods).topology(workload, version);
    for (member, probed) in topology.members.iter_mut().zip(probed_pods) {
        if let Ok(server) = &probed.server {
            let evidence = "its server list has no other server";
            let is_separate = is_separate(server, probed_pods);
            topology.findings.extend(
                is_separate.then(|| separate_cluster(&super::ENGINE, &member.pod, evidence)),
            );
            member.position.clone_from(&server.zxid);
            let sessions = server.clients.map(|unclassified| Sessions {
                unclassified,
                ..Sessions::default()
            });
            member.sessions = Known::or_unknown(sessions, "it does not serve clients");
        }
    }
    // The summary would count such a server as a voter.
    topology.cluster.take_if(|_| {
        probed_pods
            .servers()
            .any(|server| is_separate(server, probed_pods))
    });
    topology
}
