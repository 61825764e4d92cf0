//! Whether an ordinal is safe to stop now.
//!
//! All reasons against it are collected. Unknown facts count as unsafe, but are reported apart: [`Safe::Unknown`].

use super::context::{DatabaseContext, OrdinalContext, SetContext};
use super::node_access::{self, NodeAccess};
use super::pdbs;
use super::replication::{Leadership, ReplicationState};
use super::report::{Blocker, PodState, Rollout, Safe};
use super::{role_reset, rollout};
use crate::engine;
use crate::model::{Code, Known, Member, Needs, PodManagement, Role, Topology};

/// The code of the blocker of a member that is down, and may start as a second primary.
pub(crate) const FORMER_PRIMARY: &str = "formerPrimary";

/// The inputs of the safety checks.
pub(super) struct SafetyCheck<'s, 'a> {
    pub(super) database: &'s DatabaseContext<'a>,
    /// The StatefulSet of the ordinal.
    pub(super) context: &'s SetContext<'a>,
    /// The identifier of the engine.
    pub(super) engine: &'s str,
    pub(super) topology: &'s Topology,
    pub(super) replication: &'s ReplicationState<'s>,
    pub(super) rollout: &'s Rollout,
    /// Whether the database's data is not on a PVC.
    pub(super) data_without_pvc: bool,
}

/// Reasons against stopping an ordinal.
#[derive(Default)]
struct Blockers {
    no: Vec<Blocker>,
    unknown: Vec<Blocker>,
}

impl Blockers {
    fn add_unsafe(&mut self, code: &'static str, why: impl Into<String>) {
        self.no.push(Blocker { code, why: why.into(), next: None });
    }

    fn add_unknown(&mut self, code: &'static str, why: impl Into<String>) {
        self.unknown.push(Blocker { code, why: why.into(), next: None });
    }

    /// The answer, and the unknown facts that it does not list.
    fn verdict(self) -> (Safe, Vec<Blocker>) {
        if !self.no.is_empty() {
            (Safe::No(self.no), self.unknown)
        } else if self.unknown.is_empty() {
            (Safe::Yes, Vec::new())
        } else {
            (Safe::Unknown(self.unknown), Vec::new())
        }
    }
}

impl SafetyCheck<'_, '_> {
    /// Judges one ordinal while all others stay as they are.
    pub(super) fn judge(&self, ordinal: &OrdinalContext<'_>) -> (Safe, Vec<Blocker>) {
        let mut blockers = Blockers::default();
        if let PodState::Unknown(why) = &ordinal.state {
            blockers.add_unknown("notRead", format!("pods are unknown ({why})"));
            return blockers.verdict();
        }
        self.check_primary(ordinal, &mut blockers);
        if is_down(ordinal, &mut blockers) {
            return blockers.verdict();
        }
        match pdbs::eviction_blocker(self.context, ordinal) {
            Ok(None) => {}
            Ok(Some(why)) => blockers.add_unsafe("pdb", why),
            Err(why) => blockers.add_unknown("pdb", why),
        }
        self.check_new_pod(ordinal, &mut blockers);
        self.check_remaining_members(ordinal, &mut blockers);
        blockers.verdict()
    }

    /// The reasons against replacing a pod that is not ready; empty for other pods. Its member counts for the cluster if it responds.
    pub(super) fn judge_unready(&self, ordinal: &OrdinalContext<'_>) -> Vec<Blocker> {
        let mut blockers = Blockers::default();
        if ordinal.pod.is_some() && !ordinal.is_ready() {
            self.check_new_pod(ordinal, &mut blockers);
            if self.topology.has_role(&ordinal.name) {
                self.check_remaining_members(ordinal, &mut blockers);
            }
            let has_slot = self.topology.slots.iter().any(|slot| slot.reader.as_ref() == Some(&ordinal.name));
            if !has_slot
                && role_reset::may_return_as_primary(self.database, self.context, self.engine, self.topology, ordinal)
            {
                blockers.add_unknown(FORMER_PRIMARY, "it may be the former primary, and start as a second one");
            }
        }
        [blockers.no, blockers.unknown].concat()
    }

    /// Whether a new pod would start, with the role and the data of this one.
    fn check_new_pod(&self, ordinal: &OrdinalContext<'_>, blockers: &mut Blockers) {
        self.check_deletion(ordinal, blockers);
        self.check_restartable(ordinal, blockers);
        if self.context.workload.template.containers.iter().any(|container| container.forces_new_cluster) {
            blockers.add_unknown(
                "roleReset",
                "its template has a new-cluster option: it may restart without the other members",
            );
        }
        let checks = [role_reset::saved_as_primary, role_reset::risk];
        if let Some(why) =
            checks.iter().find_map(|check| check(self.database, self.context, self.engine, self.topology, ordinal))
        {
            blockers.add_unknown("roleReset", why);
        }
        self.check_data(ordinal, blockers);
    }

    fn member(&self, ordinal: &OrdinalContext<'_>) -> Option<&Member> {
        self.topology.member(&ordinal.name).filter(|_| ordinal.pod.is_some())
    }

    /// A primary is never safe to stop: its data may be ahead of all others.
    fn check_primary(&self, ordinal: &OrdinalContext<'_>, blockers: &mut Blockers) {
        match self.member(ordinal).and_then(|member| member.role.value()) {
            Some(Role::Primary) if matches!(self.replication.leadership, Leadership::Several(_)) => {
                blockers.add_unsafe("primary", "one of several primaries: its writes may exist nowhere else");
            }
            Some(Role::Primary) => {
                blockers.add_unsafe("primary", "primary: writes stop until another member is promoted");
            }
            Some(Role::StandbyLeader) => {
                blockers.add_unsafe("primary", "standby leader: the other members replicate through it");
            }
            Some(Role::Peer | Role::Detached | Role::Replica) | None => {}
        }
    }

    fn check_deletion(&self, ordinal: &OrdinalContext<'_>, blockers: &mut Blockers) {
        if self.context.workload.meta.deleting.is_some() {
            blockers.add_unsafe("deleting", "the StatefulSet is being deleted: the pod is not recreated");
        }
        for pvc in &ordinal.claims {
            if pvc.claim.is_some_and(|claim| claim.meta.deleting.is_some()) {
                blockers.add_unsafe("claim", format!("pvc/{} is terminating: it is deleted with the pod", pvc.name));
            } else if pvc.claim.is_some_and(|claim| claim.phase == "Lost") {
                blockers.add_unsafe("claim", format!("pvc/{} is Lost: the pod could not mount it again", pvc.name));
            }
        }
    }

    /// Whether the pod would start again: created, scheduled and ready.
    fn check_restartable(&self, ordinal: &OrdinalContext<'_>, blockers: &mut Blockers) {
        if self.context.workload.pod_management == PodManagement::OrderedReady && ordinal.wanted {
            let lower =
                self.context.desired_ordinals().find(|lower| lower.ordinal < ordinal.ordinal && !lower.is_ready());
            if let Some(lower) = lower {
                blockers.add_unsafe(
                    "lowerOrdinals",
                    format!(
                        "{} is not ready: with OrderedReady, {} is not recreated until it is",
                        lower.name, ordinal.name
                    ),
                );
            }
        }
        for volume in ordinal.claims.iter().filter_map(|pvc| pvc.volume) {
            let mut nodes = node_access::candidates(self.context.index, volume).peekable();
            let is_blocked = nodes.peek().is_some() && nodes.all(|node| node_access::blocking_run(node).is_some());
            let why = match node_access::of(self.context.index, volume) {
                NodeAccess::Available if is_blocked => "is tainted by a migration or a failover",
                NodeAccess::Available => continue,
                NodeAccess::Gone(_) => "does not exist",
                NodeAccess::NotReady(_) => "is NotReady",
                NodeAccess::Cordoned(_) => "is cordoned",
            };
            blockers.add_unsafe(
                "node",
                format!("the node that its volume is pinned to {why}: the pod could not start again"),
            );
        }
        if let Rollout::Stuck { pod, .. } = self.rollout {
            let broken = self.context.ordinal_of(pod).is_some_and(|entry| rollout::is_updated(self.context, entry));
            if broken && !rollout::is_updated(self.context, ordinal) {
                blockers.add_unsafe("rollout", format!("it would restart with the new revision, which fails on {pod}"));
            }
        }
    }

    fn check_data(&self, ordinal: &OrdinalContext<'_>, blockers: &mut Blockers) {
        if ordinal.pod.is_some() && self.data_without_pvc {
            blockers.add_unsafe("noClaim", "its data is not on a PVC and is deleted with the pod");
        }
        if self.topology.has_unrelated_members(self.context.workload) {
            blockers.add_unsafe("clusters", "the members report different cluster IDs");
        }
        if let Some(behind) = self.topology.findings.iter().find(|finding| finding.code == Code::PrimaryBehind) {
            blockers.add_unsafe("diverged", behind.summary());
        }
        if let Some(how) = self.replication.divergence_of(&ordinal.name) {
            blockers.add_unsafe("diverged", format!("it {how}: it may have unreplicated transactions"));
        }
    }

    /// Whether the remaining members suffice: for every part of the data and every quorum.
    fn check_remaining_members(&self, ordinal: &OrdinalContext<'_>, blockers: &mut Blockers) {
        let role = self.member(ordinal).map(|member| &member.role);
        if let Some(Known::Value(Role::Primary | Role::StandbyLeader)) = role {
            if self.count_other_ready(ordinal) == 0 {
                blockers.add_unsafe("lastCopy", "no other member is ready");
            }
            return;
        }
        if !self.has_available_primary(blockers) {
            return;
        }
        match role {
            Some(Known::Value(role)) => {
                self.check_terminating_peers(*role, blockers);
                for blocker in engine::blockers(self.topology, &ordinal.name) {
                    match blocker.why {
                        Known::Value(why) => blockers.add_unsafe(blocker.code, why),
                        Known::Unknown(why) => blockers.add_unknown(blocker.code, why),
                    }
                }
            }
            Some(Known::Unknown(why)) => self.check_ready_quorum(ordinal, why, blockers),
            None => self.check_ready_quorum(ordinal, "not a member of the cluster", blockers),
        }
    }

    /// A terminating member still responds, so the engine counts it as a copy and a voter.
    fn check_terminating_peers(&self, role: Role, blockers: &mut Blockers) {
        let has_quorum = role == Role::Peer || self.topology.parts.iter().any(|part| part.needs == Needs::Quorum);
        let is_counted = |other: &&OrdinalContext<'_>| {
            let role = self.member(other).and_then(|member| member.role.value());
            other.state == PodState::Terminating && role.is_some_and(|role| *role != Role::Detached)
        };
        if let Some(other) = self.database.ordinals().find(is_counted).filter(|_| has_quorum && role != Role::Detached)
        {
            blockers.add_unsafe("memberDown", format!("{} is terminating", other.name));
        }
    }

    /// Whether a primary is available. If not, adds a blocker: this member may have to be promoted.
    fn has_available_primary(&self, blockers: &mut Blockers) -> bool {
        match &self.replication.leadership {
            Leadership::Several(_) => blockers.add_unsafe("twoPrimaries", "several primaries: each copy may be needed"),
            Leadership::None => blockers.add_unsafe("noPrimary", "there is no primary: this may be the newest copy"),
            Leadership::NoneKnown(unknown) if unknown.iter().any(|member| self.is_ready(member)) => {
                blockers.add_unknown("noPrimary", "it is unknown which member is the primary");
                return true;
            }
            Leadership::NoneKnown(_) => {
                blockers.add_unsafe("noPrimary", "there is no known primary: this may be the newest copy");
            }
            Leadership::One(leader) if !self.is_ready(leader) => {
                blockers.add_unsafe(
                    "noPrimary",
                    format!("primary {} is not ready: this member may have to be promoted", leader.pod),
                );
            }
            Leadership::Unknown | Leadership::One(_) | Leadership::Peers | Leadership::External => return true,
        }
        false
    }

    fn count_other_ready(&self, ordinal: &OrdinalContext<'_>) -> usize {
        self.database.ordinals().filter(|other| other.wanted && other.name != ordinal.name && other.is_ready()).count()
    }

    /// Without roles, a quorum of ready pods is required, but does not prove that the member is safe to stop.
    fn check_ready_quorum(&self, ordinal: &OrdinalContext<'_>, why: &str, blockers: &mut Blockers) {
        let remaining = self.count_other_ready(ordinal);
        let desired = self.database.replicas();
        if remaining == 0 {
            blockers.add_unsafe("lastCopy", "no other member is ready");
        } else if remaining * 2 <= desired {
            blockers
                .add_unsafe("quorum", format!("only {remaining} of {desired} members would remain ready: no quorum"));
        }
        blockers.add_unknown("roleUnknown", format!("cluster role unknown ({why})"));
    }

    fn is_ready(&self, member: &Member) -> bool {
        self.database.ordinal_of(&member.pod).is_some_and(OrdinalContext::is_ready)
    }
}

/// Adds the reason if the pod is down already.
fn is_down(ordinal: &OrdinalContext<'_>, blockers: &mut Blockers) -> bool {
    let why = match &ordinal.state {
        PodState::Ready | PodState::Unknown(_) => return false,
        PodState::Missing if ordinal.foreign.is_some() => "the pod of that name has another controller".to_owned(),
        PodState::Missing => "the pod does not exist".to_owned(),
        PodState::Terminating => "it is already terminating".to_owned(),
        // The same text as for READY, so that both share one note.
        PodState::NotReady(why) | PodState::Pending(why) | PodState::Failed(why) => why.clone(),
    };
    blockers.add_unsafe("alreadyDown", why);
    true
}
