//! Combines the output of all members.

use std::cmp::Reverse;

use super::client::{Query, output_of};
use super::findings;
use super::removal::rejoin_hint;
use super::status::{ListedMember, Status, hex, host};
use crate::engine_api::answer::identifier;
use crate::engine_api::probed;
use crate::engine_api::voting_group::{
    MemberReport, RaftRole, RoleNames, VotingGroup, VotingMember,
};
use crate::model::{Known, Member, Pod, ProbeOutput, Topology, Workload};

/// etcd's terms for the roles.
const ROLE_NAMES: RoleNames = RoleNames {
    leader: "leader",
    follower: "follower",
    learner: "learner",
    unlisted_hint: rejoin_hint,
};

/// A pod and the status of its member.
pub(super) type ProbedPod<'a> = probed::ProbedPod<'a, Status, Details>;
pub(super) type ProbedPods<'a> = probed::ProbedPods<'a, Status, Details>;

pub(super) struct Details {
    members: Result<Vec<ListedMember>, String>,
}

pub(super) fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> ProbedPods<'a> {
    let statuses = probed::parse(pods, outputs, |outputs, pod| {
        Status::read(output_of(outputs, pod, Query::Status)?, pod)
    });
    statuses.with_details(|pod| Details {
        members: output_of(outputs, pod, Query::Members).and_then(ListedMember::all),
    })
}

impl ProbedPod<'_> {
    fn role(&self) -> Result<RaftRole, String> {
        self.answer().map(|status| match status.leader {
            0 => RaftRole::NoLeader,
            leader if leader == status.header.member_id => RaftRole::Leader,
            _ if status.is_learner => RaftRole::Learner,
            _ => RaftRole::Follower,
        })
    }

    /// Orders the members by how current their view is: the leader, then members with a leader.
    fn rank(&self) -> u8 {
        match self.role() {
            Ok(RaftRole::Leader) => 0,
            Ok(RaftRole::Follower | RaftRole::Learner) => 1,
            Ok(RaftRole::NoLeader) => 2,
            Err(_) => 3,
        }
    }
}

/// Returns the most current member list, or why there is none.
pub(super) fn member_list<'p>(
    probed_pods: &'p ProbedPods<'_>,
) -> Result<&'p [ListedMember], &'p str> {
    // Of two leaders, that with the shorter log has probably started empty.
    let log =
        |probed: &ProbedPod<'_>| Reverse(probed.server().map(|status| status.raft_applied_index));
    let freshest = probed_pods
        .iter()
        .min_by_key(|probed| (probed.details.members.is_err(), probed.rank(), log(probed)));
    freshest
        .ok_or("no pods")?
        .details
        .members
        .as_deref()
        .map_err(String::as_str)
}

/// Determines the voting members from the most current member list.
pub(super) fn voting_group<'a>(probed_pods: &ProbedPods<'a>) -> VotingGroup<'a> {
    let members: Known<Vec<VotingMember>> = member_list(probed_pods)
        .map_or_else(Known::unknown, |rows| {
            Known::Value(rows.iter().map(voting_member).collect())
        });
    let report = |probed: &ProbedPod<'a>| {
        let id = probed.server().map(|status| hex(status.header.member_id));
        let member = members
            .value()
            .into_iter()
            .flatten()
            .find(|member| Some(&member.id) == id.as_ref());
        let is_at = |pod: &Pod| {
            member.is_some_and(|member| member.hosts.iter().any(|host| pod.is_host(host)))
        };
        // ETCDCTL_ENDPOINTS may name a Service, or another member.
        match probed_pods
            .iter()
            .find(|other| is_at(other.pod) && !is_at(probed.pod))
        {
            Some(other) => MemberReport {
                pod: probed.pod,
                id: None,
                role: Err(format!("etcdctl reached {} instead", other.pod.meta.name)),
            },
            None => MemberReport {
                pod: probed.pod,
                id,
                role: probed.role(),
            },
        }
    };
    VotingGroup {
        reports: probed_pods.iter().map(report).collect(),
        members,
        role_names: &ROLE_NAMES,
    }
}

fn voting_member(row: &ListedMember) -> VotingMember {
    let is_started = !row.name.is_empty();
    let hosts = row.peer_urls.iter().map(|url| host(url).to_owned());
    let id = hex(row.id);
    VotingMember {
        name: if is_started {
            format!("{} ({id})", identifier(&row.name))
        } else {
            format!("{id} (never started)")
        },
        is_voter: !row.is_learner,
        reachable: if is_started {
            Known::unknown("no pod of this StatefulSet")
        } else {
            Known::Value(false)
        },
        hosts: hosts.chain(is_started.then(|| row.name.clone())).collect(),
        id,
    }
}

pub(super) fn topology(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let version = probed_pods.version(|status| &status.version);
    let group = voting_group(&probed_pods);
    let mut topology = group.topology(workload, version);
    for (member, probed) in topology.members.iter_mut().zip(&probed_pods) {
        if let Ok(status) = &probed.server {
            add_details(member, status);
        }
    }
    let id = probed_pods
        .servers()
        .next()
        .map(|status| format!("cluster {}", hex(status.header.cluster_id)));
    topology.cluster = Some(
        id.into_iter()
            .chain(topology.cluster)
            .collect::<Vec<_>>()
            .join(", "),
    )
    .filter(|summary| !summary.is_empty());
    findings::explain_unlisted(workload, &probed_pods, &group, &mut topology.findings);
    topology
        .findings
        .extend(findings::collect(workload, &probed_pods, &group));
    topology
}

/// Adds the details that etcd itself reports about a member.
fn add_details(member: &mut Member, status: &Status) {
    member.position = Some(status.raft_applied_index.to_string());
    member.system_id = Some(hex(status.header.cluster_id));
    member.sessions = Known::unknown("etcdctl does not report connections");
}
