//! Which member is the primary, and which members have diverged from it.

use itertools::Itertools;

use super::context::DatabaseContext;
use crate::model::{Member, PodName, Role, Topology, Wording};

/// The replication state, combined from the reports of all members.
pub(crate) struct ReplicationState<'a> {
    pub(crate) leadership: Leadership<'a>,
    /// Whether the primary is unknown only because it could not be queried.
    pub(crate) is_primary_unqueried: bool,
    pub(crate) diverged: Vec<(&'a Member, Divergence<'a>)>,
}

impl<'a> ReplicationState<'a> {
    pub(crate) fn new(database: &DatabaseContext<'_>, topology: &'a Topology) -> Self {
        let leadership = leadership(database, topology);
        let is_primary_unqueried = matches!(
            &leadership,
            Leadership::NoneKnown(unknown) if is_primary_unqueried(topology, unknown)
        );
        Self {
            leadership,
            is_primary_unqueried,
            diverged: find_diverged(topology),
        }
    }

    /// How a member has diverged from the primary, if it has.
    pub(crate) fn divergence_of(&self, pod: &PodName) -> Option<Divergence<'a>> {
        self.diverged
            .iter()
            .find(|(member, _)| member.pod == *pod)
            .map(|(_, how)| *how)
    }
}

/// The state of the primary role.
pub(crate) enum Leadership<'a> {
    /// No member reported a role, or none is running.
    Unknown,
    /// There is exactly one.
    One(&'a Member),
    /// Several members accept writes.
    Several(Vec<&'a Member>),
    /// There is none: every running member reported another role.
    None,
    /// None is known; these members did not report a role.
    NoneKnown(Vec<&'a Member>),
    /// All members are peers; there is no primary.
    Peers,
    /// All members replicate from a primary outside of this database.
    External,
}

fn leadership<'a>(database: &DatabaseContext<'_>, topology: &'a Topology) -> Leadership<'a> {
    if topology.is_peer_cluster() {
        return Leadership::Peers;
    }
    let primaries: Vec<&Member> = topology.primaries().collect();
    if primaries.len() > 1 {
        return Leadership::Several(primaries);
    }
    if let Some(leader) = topology.members.iter().find(|member| is_leader(member)) {
        return Leadership::One(leader);
    }
    if topology.upstream.is_some() {
        return Leadership::External;
    }
    let any_role_known = topology
        .members
        .iter()
        .any(|member| member.role.value().is_some());
    if !any_role_known {
        return Leadership::Unknown;
    }
    let running = |member: &&Member| {
        database
            .ordinal_of(&member.pod)
            .is_some_and(|ordinal| ordinal.pod.is_some())
    };
    let unresponsive: Vec<&Member> = topology
        .members
        .iter()
        .filter(|member| member.role.value().is_none())
        .filter(running)
        .collect();
    if unresponsive.is_empty() {
        Leadership::None
    } else {
        Leadership::NoneKnown(unresponsive)
    }
}

/// Whether nothing indicates a failed primary: all members of unknown role could not be queried,
/// and all others receive changes.
fn is_primary_unqueried(topology: &Topology, unknown: &[&Member]) -> bool {
    unknown.iter().all(|member| member.obstacle.is_some())
        && topology
            .members
            .iter()
            .filter(|member| member.role.value().is_some())
            .all(is_receiving)
}

/// How a member differs from the primary.
#[derive(Clone, Copy)]
pub(crate) enum Divergence<'a> {
    Cluster {
        own: &'a str,
        primary: &'a PodName,
        other: &'a str,
    },
    Timeline {
        own: u32,
        primary: &'a PodName,
        other: u32,
    },
}

impl Divergence<'_> {
    /// The predicate and the evidence, without a subject.
    pub(crate) fn wording(self) -> Wording {
        let (predicate, evidence) = match self {
            Self::Cluster {
                own,
                primary,
                other,
            } => (
                format!("has the data of a different cluster than {primary}"),
                Some(format!("cluster ID {own}, not {other}")),
            ),
            Self::Timeline {
                own,
                primary,
                other,
            } => (
                format!("is on timeline {own}, {primary} is on {other}"),
                None,
            ),
        };
        Wording {
            subject: None,
            predicate,
            evidence,
        }
    }
}

impl std::fmt::Display for Divergence<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.wording().fmt(f)
    }
}

/// Finds members whose timeline or cluster ID differs from the primary's.
pub(crate) fn find_diverged<'a>(topology: &'a Topology) -> Vec<(&'a Member, Divergence<'a>)> {
    let Ok(leader) = topology
        .members
        .iter()
        .filter(|member| is_leader(member))
        .exactly_one()
    else {
        return Vec::new();
    };
    let differs = |member: &'a Member| {
        if let Some((own, other)) = member.system_id.as_ref().zip(leader.system_id.as_ref())
            && own != other
        {
            return Some(Divergence::Cluster {
                own,
                primary: &leader.pod,
                other,
            });
        }
        let (own, other) = member.timeline.zip(leader.timeline)?;
        let is_left_behind = own < other && is_disconnected(member) && !member.awaits_delay;
        let has_diverged = own > other || is_left_behind;
        has_diverged.then_some(Divergence::Timeline {
            own,
            primary: &leader.pod,
            other,
        })
    };
    topology
        .members
        .iter()
        .filter_map(|member| Some((member, differs(member)?)))
        .collect()
}

pub(crate) fn is_disconnected(member: &Member) -> bool {
    member
        .receiving
        .as_ref()
        .is_some_and(|receiving| receiving.value() == Some(&false))
}

pub(crate) fn is_receiving(member: &Member) -> bool {
    member
        .receiving
        .as_ref()
        .is_some_and(|receiving| receiving.value() == Some(&true))
}

/// Whether a member is the primary, or the leader of a standby cluster.
pub(crate) fn is_leader(member: &Member) -> bool {
    matches!(
        member.role.value(),
        Some(Role::Primary | Role::StandbyLeader)
    )
}
