//! Clusters that need a majority: which members vote, which are up, and whether the remaining ones
//! have a quorum.
//!
//! An engine provides the state of each member ([`RaftRole`]) and the cluster's member list
//! ([`VotingMember`]); the rest is the same for all. If the member list is unknown, no member is
//! safe to stop.

mod removal;

pub(crate) use removal::VoterRemoval;

use super::RemovalRequest;
use super::removal::{last_pod, other_cluster};
use super::shortage::{check_quorum, check_remaining_voters};
use crate::model::{
    Code, CopyState, Finding, Known, Member, Objection, Part, PartCopy, Pod, PodName, Role, Rule,
    Severity, Topology, Workload, split_ordinal,
};
use crate::phrase::{Text, count, list};

/// Whether `part` of the voters are a majority.
pub(crate) fn is_majority(part: usize, voters: usize) -> bool {
    part * 2 > voters
}

/// Finds the members without a leader among those that responded; `responders` has a flag for each.
pub(crate) fn leaderless_findings(
    workload: &Workload,
    member: &str,
    leader: &str,
    responders: &[(&Pod, bool)],
) -> Vec<Finding> {
    let isolated = responders.iter().filter(|(_, has_leader)| !has_leader);
    if responders.iter().any(|(_, has_leader)| *has_leader) {
        let outside = |pod: &Pod| {
            non_member_finding(
                &pod.name(),
                "is running but not in the cluster",
                "its data is unavailable",
            )
        };
        return isolated
            .map(|(pod, _)| outside(pod).evidence(format!("it has no {leader}")))
            .collect();
    }
    let subject = workload.database_subject();
    let prefix = match responders.len() {
        0 => return Vec::new(),
        1 => format!("the only {member} of {subject} that responded has"),
        all => format!("the {all} {member}s of {subject} that responded have"),
    };
    vec![
        Finding::sentence(
            Severity::Critical,
            Code::NoPrimary,
            &subject,
            format!("{prefix} no {leader}"),
        )
        .why(format!(
            "nothing can be written without a quorum of voting {member}s"
        )),
    ]
}

/// A pod whose member takes no part in the cluster.
pub(crate) fn non_member_finding(pod: &PodName, state: &str, why: impl Into<Text>) -> Finding {
    Finding::new(Severity::Warning, Code::PodWithoutMember, pod, state).why(why)
}

/// Returns an address without its port: `10.0.0.7:8201`, `[fd00::7]:8201`.
pub(crate) fn host(address: &str) -> &str {
    address
        .rsplit_once(':')
        .map_or(address, |(host, _)| host)
        .trim_matches(['[', ']'])
}

/// The state that a member reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RaftRole {
    /// It is the leader.
    Leader,
    /// It follows a leader.
    Follower,
    /// It follows a leader and has no vote.
    Learner,
    /// It has no leader.
    NoLeader,
}

/// The engine's terms for the roles.
pub(crate) struct RoleNames {
    pub(crate) leader: &'static str,
    /// A follower with a vote.
    pub(crate) follower: &'static str,
    /// A follower without a vote.
    pub(crate) learner: &'static str,
    /// The consequence if the cluster does not list a member, and how it rejoins.
    pub(crate) unlisted_hint: fn() -> Text,
}

/// A pod and the state of its member.
pub(crate) struct MemberReport<'a> {
    pub(crate) pod: &'a Pod,
    /// The member's ID, if it reports it.
    pub(crate) id: Option<String>,
    /// Its state, or the reason why it is unknown.
    pub(crate) role: Result<RaftRole, String>,
}

/// An entry of the cluster's member list.
#[derive(Clone)]
pub(crate) struct VotingMember {
    /// The member's ID.
    pub(crate) id: String,
    /// The member's name.
    pub(crate) name: String,
    /// Whether it has a vote.
    pub(crate) is_voter: bool,
    /// Whether it is up according to the list. The state that the member itself reports takes
    /// precedence.
    pub(crate) reachable: Known<bool>,
    /// Its host names and addresses.
    pub(crate) hosts: Vec<String>,
}

/// The result of looking up a pod's member in the member list.
pub(crate) enum Membership<'s> {
    /// It is this entry.
    Listed(&'s VotingMember),
    /// It was removed: no entry is this member, and it has no leader of its own.
    Removed,
    /// No entry is this member, but it has a leader of its own: no other member has its data.
    OtherCluster,
}

/// Why it can be unknown which entry of the member list is the member of a pod.
const UNMATCHED: &str = "no entry of the member list has its name or address";

/// The member list and the state of the members.
pub(crate) struct VotingGroup<'a> {
    /// The pods of the StatefulSet.
    pub(crate) reports: Vec<MemberReport<'a>>,
    /// The member list.
    pub(crate) members: Known<Vec<VotingMember>>,
    /// The engine's terms for the roles.
    pub(crate) role_names: &'static RoleNames,
}

impl<'a> VotingGroup<'a> {
    /// Whether the member of a pod is the leader.
    pub(crate) fn is_leader(&self, pod: &str) -> bool {
        self.reports
            .iter()
            .any(|report| report.role == Ok(RaftRole::Leader) && report.pod.meta.name == pod)
    }

    /// Finds the pod of a list entry: by the ID that its member reports, else by its address.
    pub(crate) fn report_of(&self, member: &VotingMember) -> Option<&MemberReport<'a>> {
        let is_host = |one: &&MemberReport<'_>| {
            one.id.is_none() && member.hosts.iter().any(|host| one.pod.is_host(host))
        };
        let own = self
            .reports
            .iter()
            .find(|one| one.id.as_ref() == Some(&member.id));
        own.or_else(|| self.reports.iter().find(is_host))
    }

    /// Finds the list entry of a pod; `None` also if the list is unknown.
    pub(crate) fn member_of(&self, pod: &Pod) -> Option<&VotingMember> {
        self.listed()
            .iter()
            .find(|member| self.belongs_to(member, pod))
    }

    fn listed(&self) -> &[VotingMember] {
        self.members.value().map_or_default(Vec::as_slice)
    }

    fn belongs_to(&self, member: &VotingMember, pod: &Pod) -> bool {
        self.report_of(member)
            .is_some_and(|one| one.pod.meta.name == pod.meta.name)
    }

    /// Finds the member of a pod in the list. If it does not report its ID, it is known to be
    /// missing only if all entries belong to other pods.
    pub(crate) fn membership(&self, report: &MemberReport<'_>) -> Known<Membership<'_>> {
        let members = match &self.members {
            Known::Value(members) => members,
            Known::Unknown(why) => return Known::unknown(why),
        };
        if let Some(member) = self.member_of(report.pod) {
            return Known::Value(Membership::Listed(member));
        }
        if report.id.is_none()
            && members
                .iter()
                .any(|member| self.report_of(member).is_none() && !self.is_missing_pod(member))
        {
            return Known::unknown(UNMATCHED);
        }
        let leaders = self
            .reports
            .iter()
            .filter(|one| one.role == Ok(RaftRole::Leader))
            .count();
        let has_leader = match report.role {
            Ok(RaftRole::Leader) => true,
            Ok(RaftRole::Follower | RaftRole::Learner) => leaders > 1,
            Err(_) if leaders > 1 => {
                return Known::unknown(
                    "it does not respond, and the other members are not in one cluster",
                );
            }
            Ok(RaftRole::NoLeader) | Err(_) => false,
        };
        Known::Value(if has_leader {
            Membership::OtherCluster
        } else {
            Membership::Removed
        })
    }

    /// Whether an entry has the name of another ordinal of these StatefulSets, whose pod is
    /// missing.
    fn is_missing_pod(&self, member: &VotingMember) -> bool {
        let pods = || {
            self.reports
                .iter()
                .map(|report| report.pod.meta.name.as_str())
        };
        let set_of = |pod: &str| split_ordinal(pod).map(|(set, _)| set.to_owned());
        let mut names = member
            .hosts
            .iter()
            .filter_map(|host| host.split('.').next());
        names.any(|name| {
            pods().all(|pod| pod != name)
                && set_of(name)
                    .is_some_and(|set| pods().any(|pod| set_of(pod) == Some(set.clone())))
        })
    }

    /// Returns the report of a pod.
    pub(crate) fn report(&self, pod: &PodName) -> Option<&MemberReport<'a>> {
        self.reports
            .iter()
            .find(|report| report.pod.meta.name == pod.0)
    }

    /// Whether the cluster has a member list, and a pod's member is known to be missing in it.
    fn is_unlisted(&self, report: &MemberReport<'_>) -> bool {
        let missing = matches!(
            self.membership(report),
            Known::Value(Membership::Removed | Membership::OtherCluster)
        );
        missing && !self.listed().is_empty()
    }

    fn is_reachable(&self, member: &VotingMember) -> Known<bool> {
        match self.report_of(member).map(|report| &report.role) {
            Some(Ok(part)) => Known::Value(*part != RaftRole::NoLeader),
            // The leader reports an unresponsive member as up for some seconds.
            Some(Err(why)) if member.reachable.value() != Some(&false) => Known::unknown(why),
            Some(Err(_)) | None => member.reachable.clone(),
        }
    }

    fn voters(&self) -> Part {
        let vote = |member: &VotingMember| PartCopy {
            pod: self.report_of(member).map(|report| report.pod.name()),
            state: match self.is_reachable(member) {
                Known::Value(is_up) => is_up.into(),
                Known::Unknown(why) => CopyState::Unknown(format!(
                    "it is unknown whether {} is up ({why})",
                    member.name
                )),
            },
        };
        Part::voters(
            "voter",
            self.listed()
                .iter()
                .filter(|member| member.is_voter)
                .map(vote),
        )
    }

    /// A cluster of which too few members run. These often do not respond without a quorum.
    fn stopped_majority(&self, workload: &Workload) -> Option<Finding> {
        let runs = |pod: &Pod| {
            pod.meta.deleting.is_none() && pod.containers.iter().all(|one| pod.runs(&one.name))
        };
        let running = self
            .reports
            .iter()
            .filter(|report| runs(report.pod))
            .count();
        let total = self.reports.len().max(workload.replicas as usize);
        (running > 0 && !is_majority(running, total)).then(|| {
            let subject = workload.database_subject();
            Finding::new(
                Severity::Critical,
                Code::NoPrimary,
                &subject,
                "has no quorum",
            )
            .evidence(format!("only {running} of {total} members run"))
            .why("nothing can be written; the running members may have the last copy of the data")
        })
    }

    /// A cluster without a leader whose member list has only IP addresses that no pod has.
    fn outdated_addresses(&self, workload: &Workload) -> Option<Finding> {
        let is_outdated = |host: &String| {
            host.parse::<std::net::IpAddr>()
                .is_ok_and(|ip| !ip.is_loopback() && !ip.is_unspecified())
                && self.reports.iter().all(|report| !report.pod.is_host(host))
        };
        let mut hosts = self
            .listed()
            .iter()
            .flat_map(|member| &member.hosts)
            .filter(|host| host.contains(['.', ':']));
        let first = hosts
            .next()
            .filter(|first| is_outdated(first) && hosts.all(is_outdated))?;
        self.reports
            .iter()
            .all(|report| report.role == Ok(RaftRole::NoLeader))
            .then(|| {
                let subject = workload.database_subject();
                let predicate = "lists its members with IP addresses that no pod has";
                Finding::new(
                    Severity::Critical,
                    Code::AddressesChanged,
                    &subject,
                    predicate,
                )
                .evidence(first)
                .why("the members cannot reach each other")
                .option(
                    "take a snapshot of the volumes, then recover the member list with the DNS \
                     names of the pods",
                    None,
                )
            })
    }

    /// Names the leaders if there are several. The member list is then that of only one of their
    /// clusters.
    fn several_leaders(&self) -> Option<String> {
        let leaders = self
            .reports
            .iter()
            .filter(|report| report.role == Ok(RaftRole::Leader));
        let names: Vec<&str> = leaders
            .map(|report| report.pod.meta.name.as_str())
            .collect();
        (names.len() > 1).then(|| format!("{} are leaders at the same time", list(&names)))
    }

    /// The reasons not to take down a member that is not known to be in the cluster.
    fn objections(&self) -> Vec<Objection> {
        // A member that did not respond has an unknown role, which is an objection already.
        let responding = self.reports.iter().filter(|report| report.role.is_ok());
        let judge = |report: &MemberReport<'_>| match self.membership(report) {
            Known::Unknown(_) if report.role == Ok(RaftRole::NoLeader) => {
                Some(Rule::Quorum.transient("it has no leader"))
            }
            Known::Unknown(why) => {
                Some(Rule::Quorum.unknown(format!("its vote is unknown ({why})")))
            }
            Known::Value(Membership::Listed(_)) => self
                .several_leaders()
                .map(|why| Rule::Clusters.transient(why)),
            Known::Value(Membership::Removed) => None,
            Known::Value(Membership::OtherCluster) => {
                Some(Rule::Clusters.transient("it is not in the cluster of the other members"))
            }
        };
        responding
            .filter_map(|report| Some(judge(report)?.about(report.pod.name())))
            .collect()
    }

    /// The number of voters that remain after a removal, including those of other StatefulSets.
    pub(crate) fn count_remaining_voters(&self, request: &RemovalRequest<'_>) -> usize {
        self.voters()
            .without(|pod| request.removes(pod))
            .copies
            .len()
    }

    /// The reasons not to remove a member: the remaining voters need a quorum among themselves.
    pub(crate) fn removal_objections(&self, request: &RemovalRequest<'_>) -> Vec<Objection> {
        let own = self.report(&request.name).map_or_else(
            || Known::unknown("pod not found"),
            |own| self.membership(own),
        );
        if let (Known::Value(Membership::Listed(_)), Some(reason)) = (&own, self.several_leaders())
        {
            return vec![
                Rule::Clusters
                    .transient(reason)
                    .requirement("the members must be one cluster"),
            ];
        }
        match own {
            Known::Value(Membership::Listed(member)) if member.is_voter => {}
            Known::Value(Membership::Listed(_) | Membership::Removed) => return Vec::new(),
            Known::Value(Membership::OtherCluster) => return vec![other_cluster(&request.name)],
            Known::Unknown(why) => {
                let reason = format!("the vote of {} is unknown ({why})", request.name);
                return vec![Rule::QuorumKept.unknown(reason)];
            }
        }
        if self.count_remaining_voters(request) == 0 {
            let rule = "the last voter cannot be removed: all data would be lost";
            return vec![
                Rule::QuorumKept
                    .permanent("no voter would remain")
                    .requirement(rule),
            ];
        }
        last_pod(request).map_or_else(
            || check_remaining_voters(&self.voters(), request),
            |objection| vec![objection],
        )
    }

    /// The reasons not to remove a member whose pod is deleted first: until it is removed, it
    /// counts as a voter that is down.
    pub(crate) fn removal_objections_after_stop(
        &self,
        request: &RemovalRequest<'_>,
    ) -> Vec<Objection> {
        let (voters, mut objections) = (self.voters(), self.removal_objections(request));
        if voters.is_on(&request.name) && objections.iter().all(Objection::can_be_overridden) {
            let rule = "the other voters need a quorum to remove a member whose pod is deleted";
            objections.extend(check_quorum(&voters, |pod| *pod == request.name, rule));
        }
        objections
    }

    /// Builds the topology, as far as it is the same for all engines.
    pub(crate) fn topology(&self, workload: &Workload, version: Known<String>) -> Topology {
        let responders: Vec<_> = self
            .reports
            .iter()
            .filter_map(|one| Some((one.pod, *one.role.as_ref().ok()? != RaftRole::NoLeader)))
            .collect();
        let without_pod = |members: Vec<VotingMember>| {
            members
                .into_iter()
                .filter(|member| self.report_of(member).is_none())
                .map(|member| member.name)
                .collect()
        };
        let unlisted = self
            .reports
            .iter()
            .filter(|one| one.role != Ok(RaftRole::NoLeader) && self.is_unlisted(one));
        let split = |leaders: String| {
            let subject = workload.database_subject();
            Finding::new(
                Severity::Critical,
                Code::TwoPrimaries,
                &subject,
                "is split into several clusters",
            )
            .evidence(leaders)
            .why("each accepts writes that the others do not have")
        };
        let member = |report| Member {
            is_removed: self
                .membership(report)
                .map(|membership| matches!(membership, Membership::Removed)),
            ..self.member(report)
        };
        Topology {
            version,
            members: self.reports.iter().map(member).collect(),
            cluster: self.summary(),
            members_without_pod: self.members.clone().map(without_pod),
            member_ids: self
                .members
                .value()
                .into_iter()
                .flatten()
                .map(|one| (one.name.clone(), one.id.clone()))
                .collect(),
            parts: vec![self.voters()],
            objections: self.objections(),
            findings: leaderless_findings(workload, "member", "leader", &responders)
                .into_iter()
                .chain(unlisted.map(|report| self.unlisted_finding(report)))
                .chain(self.several_leaders().map(split))
                .chain(self.outdated_addresses(workload))
                .chain(
                    self.stopped_majority(workload)
                        .filter(|_| responders.is_empty()),
                )
                .collect(),
            ..Topology::unknown([], "")
        }
    }

    fn member(&self, report: &MemberReport<'_>) -> Member {
        let member = self.member_of(report.pod);
        let (role, word) = match &report.role {
            Ok(RaftRole::NoLeader) => (Role::Detached, "no leader"),
            _ if self.is_unlisted(report) => (Role::Detached, "not listed"),
            Err(why) => return Member::unknown(report.pod.name(), why),
            Ok(RaftRole::Follower) if member.is_some_and(|member| !member.is_voter) => {
                (Role::Replica, self.role_names.learner)
            }
            Ok(RaftRole::Learner) => (Role::Replica, self.role_names.learner),
            Ok(RaftRole::Follower) => (Role::Peer, self.role_names.follower),
            Ok(RaftRole::Leader) => (Role::Peer, self.role_names.leader),
        };
        Member {
            name: member.map(|member| member.id.clone()),
            role: Known::Value(role),
            is_leader: matches!(report.role, Ok(RaftRole::Leader)),
            shown_as: Some(word.to_owned()),
            sessions: Known::unknown("not counted"),
            ..Member::unknown(report.pod.name(), "")
        }
    }

    fn unlisted_finding(&self, report: &MemberReport<'_>) -> Finding {
        let state = if report.role.is_ok() {
            "is running but is"
        } else {
            "does not respond and is"
        };
        let is_split = matches!(
            self.membership(report),
            Known::Value(Membership::OtherCluster)
        );
        let why = if is_split {
            "it is in a second cluster: compare the data before you delete any PVC".into()
        } else {
            (self.role_names.unlisted_hint)()
        };
        non_member_finding(
            &report.pod.name(),
            &format!("{state} not in the member list"),
            why,
        )
    }

    /// Summarises the cluster: "3 of 3 voters up, leader etcd-1".
    fn summary(&self) -> Option<String> {
        let voters: Vec<&VotingMember> = self
            .listed()
            .iter()
            .filter(|member| member.is_voter)
            .collect();
        let up = voters
            .iter()
            .filter(|member| self.is_reachable(member) == Known::Value(true))
            .count();
        let unknown = voters
            .iter()
            .filter(|member| self.is_reachable(member).value().is_none())
            .count();
        let unknown = if unknown == 0 {
            String::new()
        } else {
            format!(" ({unknown} unknown)")
        };
        let leaders = self
            .reports
            .iter()
            .filter(|report| report.role == Ok(RaftRole::Leader));
        let leader = match &leaders.map(|report| report.pod.name()).collect::<Vec<_>>()[..] {
            [] => String::new(),
            [leader] => format!(", {} {leader}", self.role_names.leader),
            // The member list is that of one side.
            several => return Some(format!("{}s {}", self.role_names.leader, list(several))),
        };
        (!voters.is_empty()).then(|| {
            format!(
                "{up} of {} up{unknown}{leader}",
                count(voters.len(), "voter")
            )
        })
    }
}

#[cfg(test)]
mod tests;
