//! Whether an ordinal is safe to stop now.
//!
//! All reasons against it are collected. Unknown facts count as unsafe, but are reported apart:
//! [`Safe::Unknown`].

use super::context::{DatabaseContext, OrdinalContext, SetContext};
use super::data_place::{self, Displacement};
use super::leadership::{Leadership, ReplicationState, is_receiving};
use super::reach::{self, NodeAccess};
use super::{PodState, Rollout, Safe, places, revisions, role_reset};
use crate::model::ObjectionKind::{Permanent, Unknowable};
use crate::model::{
    Code, Known, Member, Needs, Objection, Pdb, PodManagement, Resource, Role, Rule, Topology,
    Workload,
};
use crate::phrase::text;
use crate::{engine_api, engines, phrase};

/// The inputs of the safety checks.
pub(crate) struct SafetyCheck<'s, 'a> {
    pub(crate) database: &'s DatabaseContext<'a>,
    /// The StatefulSet of the ordinal.
    pub(crate) context: &'s SetContext<'a>,
    /// The identifier of the engine.
    pub(crate) engine: &'s str,
    pub(crate) topology: &'s Topology,
    pub(crate) replication: &'s ReplicationState<'s>,
    pub(crate) rollout: &'s Rollout,
    /// Whether the database's data is not on a PVC.
    pub(crate) data_without_pvc: bool,
}

impl SafetyCheck<'_, '_> {
    /// Judges one ordinal while all others stay as they are: the answer of the column, and all
    /// reasons against replacing its pod.
    pub(crate) fn judge(&self, ordinal: &OrdinalContext<'_>) -> (Safe, Vec<Objection>) {
        if let PodState::Unknown(why) = &ordinal.state {
            let unread = vec![Rule::NotRead.unknown(format!("pods are unknown ({why})"))];
            return (Safe::Unknown(unread.clone()), unread);
        }
        let mut found = Vec::new();
        self.check_primary(ordinal, &mut found);
        let of_role = found.clone();
        self.check_former_primary(ordinal, &mut found);
        if ordinal.pod.is_some() {
            self.check_pdb(ordinal, &mut found);
            self.check_new_pod(ordinal, &mut found);
            self.check_remaining_members(ordinal, &mut found);
        }

        if let Some(down) = check_down(ordinal) {
            // The column needs no more reasons for a member that is down, but a command that
            // replaces its pod does.
            return (Safe::No([of_role, vec![down]].concat()), found);
        }
        let (unknown, known): (Vec<_>, Vec<_>) = found.into_iter().partition(Objection::is_unknown);
        let safe = match (&known[..], &unknown[..]) {
            ([], []) => Safe::Yes,
            ([], _) => Safe::Unknown(unknown.clone()),
            _ => Safe::No(known.clone()),
        };
        (safe, [known, unknown].concat())
    }

    fn check_former_primary(&self, ordinal: &OrdinalContext<'_>, found: &mut Vec<Objection>) {
        if role_reset::may_return_as_primary(self.database, self.context, self.topology, ordinal) {
            found.push(Rule::FormerPrimary.objection(
                Unknowable,
                "it may be the former primary, and start as a second one",
            ));
        }
    }

    /// A PDB counts only ready pods, so the loss of another one takes nothing from it.
    fn check_pdb(&self, ordinal: &OrdinalContext<'_>, found: &mut Vec<Objection>) {
        if ordinal.state != PodState::Ready {
            return;
        }
        match eviction_blocker(self.context, ordinal) {
            Ok(None) => {}
            Ok(Some(why)) => found.push(Rule::Pdb.transient(why)),
            Err(why) => found.push(Rule::Pdb.unknown(why)),
        }
    }

    /// With fewer than three members, waiting adds no copy and no vote.
    fn shortage(&self, objection: Objection) -> Objection {
        let is_shortage = matches!(
            objection.rule,
            Rule::LastCopy | Rule::LastReplica | Rule::Quorum | Rule::InSync | Rule::SyncStandby
        );
        let lasting = if objection.is_unknown() {
            Unknowable
        } else {
            Permanent
        };
        if is_shortage && self.database.replicas() < 3 {
            Objection {
                kind: lasting,
                ..objection
            }
        } else {
            objection
        }
    }

    /// Whether a new pod would start, with the role and the data of this one.
    fn check_new_pod(&self, ordinal: &OrdinalContext<'_>, found: &mut Vec<Objection>) {
        self.check_deletion(ordinal, found);
        self.check_restartable(ordinal, found);
        if self
            .context
            .workload
            .template
            .containers
            .iter()
            .any(|container| container.forces_new_cluster)
            && self.database.replicas() > 1
        {
            found.push(Rule::RoleReset.objection(
                Unknowable,
                "its template has a new-cluster option: it may restart without the other members",
            ));
        }
        let checks = [role_reset::saved_as_primary, role_reset::risk];
        if let Some(why) = checks.iter().find_map(|check| {
            check(
                self.database,
                self.context,
                self.engine,
                self.topology,
                ordinal,
            )
        }) {
            found.push(Rule::RoleReset.objection(Unknowable, why));
        }
        self.check_data(ordinal, found);
        found.extend(self.check_data_place(ordinal));
    }

    fn member(&self, ordinal: &OrdinalContext<'_>) -> Option<&Member> {
        self.topology
            .member(&ordinal.name)
            .filter(|_| ordinal.pod.is_some())
    }

    /// A primary is never safe to stop: its data may be ahead of all others.
    fn check_primary(&self, ordinal: &OrdinalContext<'_>, found: &mut Vec<Objection>) {
        match self.member(ordinal).and_then(|member| member.role.value()) {
            Some(Role::Primary) if self.topology.separation.is_some() => {
                found.push(Rule::NotReplicated.permanent("no other server has a copy of its data"));
            }
            Some(Role::Primary)
                if matches!(self.replication.leadership, Leadership::Several(_)) =>
            {
                found.push(
                    Rule::TwoPrimaries
                        .permanent("one of several primaries: its writes may exist nowhere else"),
                );
            }
            Some(Role::Primary) if self.database.replicas() == 1 => {
                found.push(
                    Rule::Primary.permanent("primary: writes stop until it has started again"),
                );
            }
            Some(Role::Primary) => {
                found.push(
                    Rule::Primary
                        .permanent("primary: writes stop until another member is promoted"),
                );
            }
            Some(Role::StandbyLeader) => {
                found.push(
                    Rule::Primary
                        .permanent("standby leader: the other members replicate through it"),
                );
            }
            Some(Role::Peer | Role::Detached | Role::Replica) | None => {}
        }
    }

    fn check_deletion(&self, ordinal: &OrdinalContext<'_>, found: &mut Vec<Objection>) {
        if self.context.workload.meta.deleting.is_some() {
            found.push(
                Rule::Deleting
                    .permanent("the StatefulSet is being deleted: the pod is not recreated"),
            );
        }
        for pvc in &ordinal.claims {
            if pvc.claim.is_some_and(|claim| claim.meta.deleting.is_some()) {
                found.push(Rule::Claim.permanent(format!(
                    "pvc/{} is terminating: it is deleted with the pod",
                    pvc.name
                )));
            } else if pvc.claim.is_some_and(|claim| claim.phase == "Lost") {
                found.push(Rule::Claim.permanent(format!(
                    "pvc/{} is Lost: the pod could not mount it again",
                    pvc.name
                )));
            }
        }
    }

    /// Whether the pod would start again: created, scheduled and ready.
    fn check_restartable(&self, ordinal: &OrdinalContext<'_>, found: &mut Vec<Objection>) {
        if self.context.workload.pod_management == PodManagement::OrderedReady && ordinal.wanted {
            let unready = self.context.first_unready();
            if let Some(lower) = unready.filter(|lower| lower.ordinal < ordinal.ordinal) {
                found.push(Rule::LowerOrdinals.transient(format!(
                    "{} is not ready: with OrderedReady, {} is not recreated until it is",
                    lower.name, ordinal.name
                )));
            }
        } else if let Some(lower) = self.context.first_missing()
            && lower.ordinal < ordinal.ordinal
            && ordinal.wanted
        {
            // Even with Parallel, the controller gives up after a creation that has failed.
            found.push(Rule::LowerOrdinals.transient(format!(
                "{} has no pod: Kubernetes may not recreate {} until it has one",
                lower.name, ordinal.name
            )));
        }
        for pvc in &ordinal.claims {
            let Some(volume) = pvc.volume else {
                continue;
            };
            let named = pvc
                .reach
                .node()
                .and_then(|name| self.context.index.node(name));
            let mut nodes = self.context.index.nodes.candidates(volume).peekable();
            let is_blocked =
                nodes.peek().is_some() && nodes.all(|node| reach::blocking_run(node).is_some());
            let why = match self.context.index.node_access(volume) {
                NodeAccess::Available if is_blocked => "is tainted by a migration",
                NodeAccess::Available => continue,
                NodeAccess::Gone if named.is_some() => "has other labels than the volume requires",
                NodeAccess::Gone => "does not exist",
                NodeAccess::NotReady(_) => "is NotReady",
                NodeAccess::Cordoned(_) => "is cordoned",
            };
            found.push(Rule::Node.permanent(format!(
                "the node that its volume is pinned to {why}: the pod could not start again"
            )));
        }
        if let Rollout::Stuck { pod, .. } = self.rollout {
            let broken = self
                .context
                .ordinal_of(pod)
                .is_some_and(|entry| revisions::is_updated(self.context, entry));
            if broken && !revisions::is_updated(self.context, ordinal) {
                found.push(Rule::Rollout.transient(format!(
                    "it would restart with the new revision, which fails on {pod}"
                )));
            }
        }
    }

    fn check_data(&self, ordinal: &OrdinalContext<'_>, found: &mut Vec<Objection>) {
        if ordinal.pod.is_some() && self.data_without_pvc {
            found.extend(self.check_ephemeral(ordinal));
        }
        if self.topology.has_unrelated_members(self.context.workload) {
            found.push(Rule::Clusters.permanent("the members report different cluster IDs"));
        }
        if let Some(behind) = self
            .topology
            .findings
            .iter()
            .find(|finding| finding.code == Code::PrimaryBehind)
        {
            found.push(Rule::History.permanent(behind.wording().summary()));
        }
        if let Some(how) = self.replication.divergence_of(&ordinal.name) {
            found.push(
                Rule::History.permanent(format!("it {how}: it may have unreplicated transactions")),
            );
        }
    }

    /// Whether the next pod of a member that nobody refills finds its data. Whichever command stops
    /// this one, that gets the present template.
    fn check_data_place(&self, ordinal: &OrdinalContext<'_>) -> Option<Objection> {
        let (set, engine) = (self.context.workload, engines::by_name(self.engine)?);
        let has_only_copy = self.database.replicas() == 1
            || engine.is_generic()
            || self.topology.has_independent_servers();
        let gets_other_template = revisions::is_outdated(self.context, ordinal)
            && !set.is_below_partition(ordinal.ordinal);
        let member = self.member(ordinal);
        // The template then leads back to the data.
        let has_started_empty = member.is_some_and(|member| member.older_directory.is_some());
        if !has_only_copy || !gets_other_template || has_started_empty {
            return None;
        }
        if !data_place::shows_data_place(set, ordinal) {
            return None;
        }

        let reported = member.and_then(|member| member.data_directory.clone());
        match data_place::of_next_pod(engine, set, ordinal.pod?, reported)? {
            Displacement::Elsewhere { from, to } => Some(Rule::DataPlace.permanent(format!(
                "it would start EMPTY: the data is at {}, and the new template uses {}",
                from.describe(),
                to.describe()
            ))),
            Displacement::Remounted { .. } => None,
        }
    }

    /// Data outside of PVCs ends with its pod. The database loses nothing if that is the copy of a
    /// replica which resyncs.
    fn check_ephemeral(&self, ordinal: &OrdinalContext<'_>) -> Option<Objection> {
        let reason = "its data is not on a PVC and is deleted with the pod";
        let resyncs =
            engines::by_name(self.engine).is_some_and(|engine| engine.copies.resync_empty_replica);
        let member = self.member(ordinal);
        let role = member.and_then(|member| member.role.value());
        let may_be_replica = matches!(role, Some(Role::Replica) | None);
        if !resyncs || !may_be_replica || !ordinal.is_ready() || self.topology.is_peer_cluster() {
            return Some(Rule::Ephemeral.permanent(reason));
        }

        let has_primary = matches!(
            self.replication.leadership,
            Leadership::One(_) | Leadership::External
        );
        if has_primary && member.is_some_and(is_receiving) {
            return None;
        }
        // Until it is connected again, it may have the only copy.
        Some(Rule::Ephemeral.transient(reason))
    }

    /// Whether the remaining members suffice: for every part of the data and every quorum.
    fn check_remaining_members(&self, ordinal: &OrdinalContext<'_>, found: &mut Vec<Objection>) {
        // The member of a pod that is not ready counts for the cluster only if it responds.
        if ordinal.state != PodState::Ready && !self.topology.has_role(&ordinal.name) {
            return;
        }
        let role = self.member(ordinal).map(|member| &member.role);
        if let Some(Known::Value(Role::Primary | Role::StandbyLeader)) = role {
            if self.count_other_ready(ordinal) == 0 {
                found.push(self.shortage(Rule::LastCopy.transient("no other member is ready")));
            }
            return;
        }
        if !self.has_available_primary(ordinal, found) {
            return;
        }
        match role {
            Some(Known::Value(role)) => {
                self.check_terminating_peers(*role, found);
                for one in engine_api::blockers(self.topology, &ordinal.name) {
                    // Without a replica, the primary still serves all data.
                    let is_last_replica = one.rule == Rule::LastCopy && *role == Role::Replica;
                    found.push(self.shortage(if is_last_replica {
                        one.under(Rule::LastReplica)
                    } else {
                        one
                    }));
                }
            }
            Some(Known::Unknown(why)) => self.check_ready_quorum(ordinal, why, found),
            None => self.check_ready_quorum(ordinal, "not a member of the cluster", found),
        }
    }

    /// A terminating member still responds, so the engine counts it as a copy and a voter.
    fn check_terminating_peers(&self, role: Role, found: &mut Vec<Objection>) {
        let has_quorum = role == Role::Peer
            || self
                .topology
                .parts
                .iter()
                .any(|part| part.needs == Needs::Quorum);
        let is_counted = |other: &&OrdinalContext<'_>| {
            let role = self.member(other).and_then(|member| member.role.value());
            other.state == PodState::Terminating && role.is_some_and(|role| *role != Role::Detached)
        };
        if has_quorum
            && role != Role::Detached
            && let Some(other) = self.database.ordinals().find(is_counted)
        {
            found.push(Rule::MemberDown.transient(format!("{} is terminating", other.name)));
        }
    }

    /// Whether a primary is available. If not, adds an objection: this member may have to be
    /// promoted.
    fn has_available_primary(
        &self,
        ordinal: &OrdinalContext<'_>,
        found: &mut Vec<Objection>,
    ) -> bool {
        match &self.replication.leadership {
            Leadership::Several(_) => {
                found.push(
                    Rule::TwoPrimaries.transient("several primaries: each copy may be needed"),
                );
            }
            Leadership::None => {
                found.push(
                    Rule::NoPrimary.transient("there is no primary: this may be the newest copy"),
                );
            }
            Leadership::NoneKnown(unknown)
                if unknown.iter().any(|member| self.is_ready(member)) =>
            {
                found.push(Rule::NoPrimary.unknown("it is unknown which member is the primary"));
                return true;
            }
            Leadership::NoneKnown(_) => {
                found.push(
                    Rule::NoPrimary
                        .transient("there is no known primary: this may be the newest copy"),
                );
            }
            Leadership::One(leader) if !self.is_ready(leader) => {
                // A member that is not ready may be so for the same reason as its primary.
                let rule = if ordinal.is_ready() {
                    Rule::NoPrimary
                } else {
                    Rule::PrimaryUnready
                };
                found.push(rule.transient(format!(
                    "primary {} is not ready: this member may have to be promoted",
                    leader.pod
                )));
            }
            Leadership::Unknown | Leadership::One(_) | Leadership::Peers | Leadership::External => {
                return true;
            }
        }
        false
    }

    fn count_other_ready(&self, ordinal: &OrdinalContext<'_>) -> usize {
        let ready: usize = self.database.sets.iter().map(|set| set.ready).sum();
        ready - usize::from(ordinal.wanted && ordinal.is_ready())
    }

    /// The PDB in which a workload that shows no roles states how many members it needs. Its
    /// present count is a rule of its own, for which a run can wait.
    fn declaring_pdb<'p>(&'p self, ordinal: &OrdinalContext<'p>) -> Option<&'p Pdb> {
        if !relies_on_pdb(self.database, self.context, self.engine) {
            return None;
        }
        let [pdb] = self.context.pdbs_covering(ordinal)[..] else {
            return None;
        };
        // One that also counts other pods says nothing about these.
        let is_own = pdb.expected_pods <= self.context.workload.replicas;
        (pdb.observed && is_own).then_some(pdb)
    }

    /// Without roles, a quorum of ready pods is required, but only a PDB, or a program that needs
    /// no quorum, can tell that the member is safe to stop.
    fn check_ready_quorum(
        &self,
        ordinal: &OrdinalContext<'_>,
        why: &str,
        found: &mut Vec<Objection>,
    ) {
        let remaining = self.count_other_ready(ordinal);
        let desired = self.database.replicas();
        let pdb = self.declaring_pdb(ordinal);
        let replicas = i64::from(self.context.workload.replicas);
        let has_spare = pdb.is_some_and(|pdb| i64::from(pdb.desired_healthy) < replicas);
        let is_only_absence = has_spare && remaining + 1 >= desired;
        let is_independent = relies_on_pdb(self.database, self.context, self.engine)
            && engines::has_independent_members(self.context.workload);
        if remaining == 0 {
            found.push(self.shortage(Rule::LastCopy.transient("no other member is ready")));
        } else if is_independent {
            return;
        } else if remaining * 2 <= desired && !self.context.lacks_pods() && !is_only_absence {
            let mut reason = format!("only {remaining} of {desired} members would remain ready");
            if !self.topology.has_manual_roles() {
                reason.push_str(": no majority");
            }
            found.push(self.shortage(Rule::Quorum.transient(reason)));
        }
        if has_spare {
            return;
        }
        if shows_no_role(self.database, self.context, self.engine)
            && !keeps_state(self.context.workload)
        {
            found.push(self.unknown_copy(why));
            return;
        }
        let of_pdb =
            pdb.map_or_default(|pdb| format!(", and pdb/{} requires all members", pdb.meta.name));
        let reason = format!("cluster role unknown ({why}){of_pdb}");
        found.push(if engines::is_generic(self.engine) {
            let objection = Rule::RoleUnconfirmed.objection(Unknowable, reason);
            if pdb.is_none() && remaining > 0 {
                objection.fix("state in a PodDisruptionBudget how many members may be down")
            } else {
                objection
            }
        } else if self.topology.has_manual_roles() && self.topology.primaries().count() == 1 {
            // A replica that rejects the password of the probe may need a restart.
            Rule::RoleUnconfirmed.unknown(reason)
        } else {
            Rule::RoleUnknown.unknown(reason)
        });
    }

    /// A PDB shows that the other members can serve, but not that they have the data.
    fn unknown_copy(&self, why: &str) -> Objection {
        let reason =
            format!("cluster role unknown ({why}), and without a PVC it may have the only copy");
        let annotate = places::declare_memory(self.context.workload);
        Rule::RoleUnconfirmed
            .objection(Unknowable, reason)
            .fix(text!(
                "if the state in its memory may be lost, {}",
                annotate
            ))
    }

    fn is_ready(&self, member: &Member) -> bool {
        self.database
            .ordinal_of(&member.pod)
            .is_some_and(OrdinalContext::is_ready)
    }
}

/// Whether a PDB can show that the other members work without one, and no role can.
pub(crate) fn relies_on_pdb(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
) -> bool {
    shows_no_role(database, context, engine) && keeps_state(context.workload)
}

/// Whether a member has a PVC for its state, or may lose that state.
pub(crate) fn keeps_state(set: &Workload) -> bool {
    set.has_claims() || places::has_scratch_memory(set)
}

pub(crate) fn shows_no_role(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
) -> bool {
    let shows_role = |pod| engines::shows_role(context.workload, pod);
    engines::is_generic(engine) && !database.pods().any(shows_role)
}

fn check_down(ordinal: &OrdinalContext<'_>) -> Option<Objection> {
    let why = match &ordinal.state {
        PodState::Ready | PodState::Unknown(_) => return None,
        PodState::Missing if ordinal.foreign.is_some() => {
            "the pod of that name has another controller".to_owned()
        }
        PodState::Missing => "the pod does not exist".to_owned(),
        PodState::Terminating => "it is already terminating".to_owned(),
        // The same text as for READY, so that both share one note.
        PodState::NotReady(why) | PodState::Pending(why) | PodState::Failed(why) => why.clone(),
    };
    Some(Rule::AlreadyDown.transient(why))
}

/// Why a pod cannot be evicted: `Ok(None)` if it can, `Err` with the reason if this is unknown.
fn eviction_blocker(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
) -> Result<Option<String>, String> {
    if let Some(gap) = context.index.gap(Resource::Pdbs) {
        return Err(format!("PDBs are unknown ({})", gap.why));
    }
    match context.pdbs_covering(ordinal).as_slice() {
        [] => Ok(None),
        [pdb] if !pdb.observed => Err(format!("pdb/{} has no status yet", pdb.meta.name)),
        [pdb] if pdb.disruptions_allowed > 0 => Ok(None),
        [pdb] => Ok(Some(format!(
            "pdb/{} allows no disruption ({} healthy, {} required)",
            pdb.meta.name, pdb.current_healthy, pdb.desired_healthy
        ))),
        several => {
            let names: Vec<String> = several.iter().map(|pdb| pdb.meta.name.clone()).collect();
            Ok(Some(format!(
                "PDBs {} overlap: the pod cannot be evicted",
                phrase::list(&names)
            )))
        }
    }
}
