//! Combines the output of all servers.

use super::server::{Answer, Group, Replica};
use super::streams;
use crate::engine::answer::{common_value, one_line};
use crate::engine::unserved::data_without_writes;
use crate::engine::voting_group::{MemberReport, RaftRole, RoleNames, VotingGroup, VotingMember};
use crate::model::{Known, Member, Pod, ProbeOutput, Role, Sessions, Topology, Workload};
use crate::phrase::count;

/// NATS' terms for the roles.
const ROLE_NAMES: RoleNames = RoleNames {
    leader: "leader",
    follower: "follower",
    learner: "observer",
    unlisted_hint: "no streams are placed on a server that was removed from the meta group: it is accepted again after 5 \
               minutes; before NATS 2.10.28, only when a server that has restarted since then is the meta leader \
               (`nats server cluster step-down`)",
};

/// Followers contact their leader every second. A gap this long cannot be explained by load.
const OFFLINE_AFTER_NANOS: u64 = 10_000_000_000;

/// A pod and the output of its server.
pub(super) struct ProbedPod<'a> {
    pub(super) pod: &'a Pod,
    /// The output, or why it is unknown.
    pub(super) answer: Result<Answer, String>,
}

impl<'a> ProbedPod<'a> {
    /// Parses the output of all pods.
    pub(super) fn all(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> Vec<Self> {
        pods.iter().map(|pod| Self { pod, answer: Answer::read(outputs, pod) }).collect()
    }

    fn role(&self) -> Result<RaftRole, String> {
        self.answer.as_ref().map_err(Clone::clone).map(|answer| match answer.group().map(Group::leader) {
            Some(None) => RaftRole::NoLeader,
            Some(Some(leader)) if leader == answer.server.name => RaftRole::Leader,
            Some(Some(_)) | None => RaftRole::Follower,
        })
    }
}

/// Determines the members of the meta group, which only its leader lists.
pub(super) fn voting_group<'a>(probed_pods: &[ProbedPod<'a>]) -> VotingGroup<'a> {
    let answers = || probed_pods.iter().filter_map(|probed| probed.answer.as_ref().ok());
    let leader = probed_pods.iter().find(|probed| probed.role() == Ok(RaftRole::Leader));
    let members = match leader.and_then(|leader| leader.answer.as_ref().ok()) {
        Some(answer) => {
            Known::Value(answer.group().map(|group| voting_members(&answer.server.name, group)).unwrap_or_default())
        }
        None if answers().any(|answer| answer.group().is_some()) => Known::unknown("no response from the meta leader"),
        None if answers().next().is_some() => Known::Value(Vec::new()),
        None => Known::unknown(first_probe_error(probed_pods).unwrap_or("no pods")),
    };
    let id = |name: &str| {
        let member = members.value().and_then(|members| members.iter().find(|member| member.name == name));
        member.map_or(name, |member| &member.id).to_owned()
    };
    let report = |probed: &ProbedPod<'a>| MemberReport {
        pod: probed.pod,
        id: probed.answer.as_ref().ok().map(|answer| id(&one_line(&answer.server.name))),
        role: probed.role(),
    };
    VotingGroup { reports: probed_pods.iter().map(report).collect(), role_names: &ROLE_NAMES, members }
}

fn first_probe_error<'s>(probed_pods: &'s [ProbedPod<'_>]) -> Option<&'s str> {
    probed_pods.iter().find_map(|probed| probed.answer.as_ref().err()).map(String::as_str)
}

fn voting_members(leader: &str, group: &Group) -> Vec<VotingMember> {
    let voter = |name: &str, id: &str, is_up: bool| {
        let name = one_line(name);
        VotingMember {
            id: one_line(id),
            is_voter: true,
            reachable: Known::Value(is_up),
            hosts: vec![name.clone()],
            name,
        }
    };
    // A new leader reports 0 until its first contact with the server.
    let is_online = |one: &Replica| !one.offline && (1..OFFLINE_AFTER_NANOS).contains(&one.active);
    let others = group.replicas.iter().map(|one| voter(&one.name, &one.peer, is_online(one)));
    std::iter::once(voter(leader, &group.peer, true)).chain(others).collect()
}

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = ProbedPod::all(pods, outputs);
    let versions = probed_pods.iter().filter_map(|probed| Some(probed.answer.as_ref().ok()?.server.version.as_str()));
    let mut topology =
        voting_group(&probed_pods).topology(workload, common_value(versions, first_probe_error(&probed_pods)));
    for (member, probed) in topology.members.iter_mut().zip(&probed_pods) {
        if let Ok(answer) = &probed.answer {
            add_details(member, answer);
        }
    }
    streams::add_streams(&mut topology, &probed_pods);
    let streams = probed_pods
        .iter()
        .filter_map(|probed| probed.answer.as_ref().ok())
        .flat_map(|answer| answer.streams.iter().flatten());
    topology.findings.extend(data_without_writes(workload, streams.map(|one| (one_line(&one.name), one.has_leader()))));
    topology
}

/// Adds sessions and streams to what [`VotingGroup`] knows of a member.
fn add_details(member: &mut Member, answer: &Answer) {
    let unclassified = answer.server.connections;
    member.name = Some(one_line(&answer.server.name)).filter(|name| *name != member.pod.0);
    member.sessions = Known::Value(Sessions { unclassified, ..Sessions::default() });
    member.share = answer.streams.as_ref().ok().map(|streams| count(streams.len(), "stream"));
    if answer.group().is_none() && member.role.value() == Some(&Role::Peer) {
        member.shown_as = None;
    }
}
