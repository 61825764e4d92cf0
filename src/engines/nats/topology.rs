//! Combines the output of all servers.

use super::server::{Answer, Group, Replica, Stream};
use crate::engine_api::answer::identifier;
use crate::engine_api::probed;
use crate::engine_api::unserved::data_without_writes;
use crate::engine_api::voting_group::{
    MemberReport, RaftRole, RoleNames, VotingGroup, VotingMember,
};
use crate::model::{
    Known, Member, Needs, Objection, Part, PartCopy, Pod, ProbeOutput, Role, Rule, Sessions,
    Topology, Workload,
};
use crate::phrase::{count, few, text};

/// NATS' terms for the roles.
const ROLE_NAMES: RoleNames = RoleNames {
    leader: "leader",
    follower: "follower",
    learner: "observer",
    unlisted_hint: || {
        text!(
            "no streams are placed on a server that was removed from the meta group: it is \
             accepted again after 5 minutes; before NATS 2.10.28, only when a server that has \
             restarted since then is the meta leader (`nats server cluster step-down`)"
        )
    },
};

/// Followers contact their leader every second. A gap this long cannot be explained by load.
const OFFLINE_AFTER_NANOS: u64 = 10_000_000_000;

/// A pod and the state of its server.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, Answer>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, Answer>;

pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> ProbedPods<'a> {
    probed::parse(pods, outputs, Answer::read)
}

impl ProbedPod<'_> {
    fn role(&self) -> Result<RaftRole, String> {
        self.answer()
            .map(|answer| match answer.group().map(Group::leader) {
                Some(None) => RaftRole::NoLeader,
                Some(Some(leader)) if leader == answer.server.name => RaftRole::Leader,
                Some(Some(_)) | None => RaftRole::Follower,
            })
    }
}

/// Determines the members of the meta group, which only its leader lists.
pub(super) fn voting_group<'a>(probed_pods: &ProbedPods<'a>) -> VotingGroup<'a> {
    let answers = || probed_pods.servers();
    let leader = probed_pods
        .iter()
        .find(|probed| probed.role() == Ok(RaftRole::Leader));
    let members = match leader.and_then(|leader| leader.server.as_ref().ok()) {
        Some(answer) => Known::Value(
            answer
                .group()
                .map_or_default(|group| voting_members(&answer.server.name, group)),
        ),
        None if answers().any(|answer| answer.group().is_some()) => {
            Known::unknown("no response from the meta leader")
        }
        None if answers().next().is_some() => Known::Value(Vec::new()),
        None => Known::unknown(probed_pods.first_error().unwrap_or("no pods")),
    };
    let id = |name: &str| {
        let member = members
            .value()
            .and_then(|members| members.iter().find(|member| member.name == name));
        member.map_or(name, |member| &member.id).to_owned()
    };
    let report = |probed: &ProbedPod<'a>| MemberReport {
        pod: probed.pod,
        id: probed
            .server()
            .map(|answer| id(&identifier(&answer.server.name))),
        role: probed.role(),
    };
    VotingGroup {
        reports: probed_pods.iter().map(report).collect(),
        role_names: &ROLE_NAMES,
        members,
    }
}

fn voting_members(leader: &str, group: &Group) -> Vec<VotingMember> {
    let voter = |name: &str, id: &str, is_up: bool| {
        let name = identifier(name);
        VotingMember {
            id: identifier(id),
            is_voter: true,
            reachable: Known::Value(is_up),
            hosts: vec![name.clone()],
            name,
        }
    };
    // A new leader reports 0 until its first contact with the server.
    let is_online = |one: &Replica| !one.offline && (1..OFFLINE_AFTER_NANOS).contains(&one.active);
    let others = group
        .replicas
        .iter()
        .map(|one| voter(&one.name, &one.peer, is_online(one)));
    std::iter::once(voter(leader, &group.peer, true))
        .chain(others)
        .collect()
}

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let mut topology = voting_group(&probed_pods).topology(
        workload,
        probed_pods.version(|answer| &answer.server.version),
    );
    for (member, probed) in topology.members.iter_mut().zip(&probed_pods) {
        if let Ok(answer) = &probed.server {
            add_details(member, answer);
        }
    }
    add_streams(&mut topology, &probed_pods);
    let streams = probed_pods
        .servers()
        .flat_map(|answer| answer.streams.iter().flatten());
    topology.findings.extend(data_without_writes(
        workload,
        streams.map(|one| (identifier(&one.name), one.has_leader())),
    ));
    topology
}

/// Adds sessions and streams to what [`VotingGroup`] knows of a member.
fn add_details(member: &mut Member, answer: &Answer) {
    let unclassified = answer.server.connections;
    member.name = Some(identifier(&answer.server.name)).filter(|name| *name != member.pod.0);
    member.sessions = Known::Value(Sessions {
        unclassified,
        ..Sessions::default()
    });
    member.share = answer
        .streams
        .as_ref()
        .ok()
        .map(|streams| count(streams.len(), "stream"));
    if answer.group().is_none() && member.role.value() == Some(&Role::Peer) {
        member.shown_as = None;
    }
}

/// Adds the streams of each server, and objects to stopping it unless all their replicas are
/// current.
fn add_streams(topology: &mut Topology, probed_pods: &ProbedPods<'_>) {
    let all: Vec<&Answer> = probed_pods.servers().collect();
    for (pod, answer) in probed_pods
        .iter()
        .filter_map(|probed| Some((probed.pod, probed.server()?)))
    {
        let mut object =
            |objection: Objection| topology.objections.push(objection.about(pod.name()));
        if let Err(why) = &answer.streams {
            object(Rule::LastCopy.unknown(format!("its streams are unknown ({why})")));
        }
        let (mut lagging, mut unknown) = (Vec::new(), Vec::new());
        for stream in answer.streams.iter().flatten() {
            let (name, replicas) = (identifier(&stream.name), stream.replica_count());
            if replicas > 1 {
                match count_current_replicas(stream, &all) {
                    Some(current) if current < replicas => lagging.push(name.clone()),
                    Some(_) => {}
                    None => unknown.push(name.clone()),
                }
            }
            let needs = if replicas > 1 {
                Needs::Quorum
            } else {
                Needs::Copy
            };
            topology.parts.push(Part::data(
                "stream",
                name,
                needs,
                PartCopy::counted(pod.name(), replicas, replicas),
            ));
        }
        if !lagging.is_empty() {
            object(
                Rule::CopyKept
                    .transient(format!("not all replicas of {} are current", few(&lagging))),
            );
        }
        if !unknown.is_empty() {
            object(
                Rule::CopyKept.unknown(format!("no response from the leader of {}", few(&unknown))),
            );
        }
    }
}

/// Number of replicas that are up to date.
fn count_current_replicas(stream: &Stream, all: &[&Answer]) -> Option<usize> {
    let (_, group) = on_leader(stream, all)?;
    let current = group.replicas.iter().filter(|replica| replica.current);
    Some(current.count() + 1)
}

/// A stream and its group as its leader reports them. Only that knows the state of the replicas.
pub(super) fn on_leader<'a>(
    stream: &Stream,
    all: &[&'a Answer],
) -> Option<(&'a Stream, &'a Group)> {
    all.iter().find_map(|answer| {
        let own = answer
            .streams
            .iter()
            .flatten()
            .find(|one| one.is_same(stream))?;
        let group = own.cluster.as_ref()?;
        (group.leader() == Some(&answer.server.name)).then_some((own, group))
    })
}
