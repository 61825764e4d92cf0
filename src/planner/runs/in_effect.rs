//! What an unfinished run has in effect now, and the ways out of it.
//!
//! The journal says what was intended. Since then, people may have removed finalizers or deleted
//! PVCs, and nodes may have failed. So `status`, `resume`, `undo`, `--abandon` and a failover all
//! decide by this one reading, which believes the journal only where the cluster cannot be read.

use super::undo::{WayBack, promoting_pod, way_back};
use super::waits::{Awaited, failed_node_of};
use crate::model::{Claim, NodeName, Pod, PodName, Resource, RunState, Snapshot, Volume, WayOut};
use crate::plan::{
    AdoptionStage, Effect, JournalEvent, ObjectRef, Paused, Progress, Rebinding, Run, Stage,
};
use crate::planner::operations::migrate::migration_state;

/// A run together with its cluster.
#[derive(Clone, Copy)]
pub struct InEffect<'a> {
    pub run: &'a Run,
    /// `None` if the cluster cannot be read. The members need not have been queried.
    pub(super) snapshot: Option<&'a Snapshot>,
}

impl<'a> InEffect<'a> {
    pub fn of(run: &'a Run, snapshot: Option<&'a Snapshot>) -> Self {
        Self { run, snapshot }
    }

    /// Describes each change that still lasts.
    pub fn changes(&self) -> Vec<String> {
        let mut changes = Vec::new();
        for effect in self.run.lasting_effects() {
            let (Effect::Command { pod, .. } | Effect::Poll { pod, .. }) = effect else {
                if self.shows(effect).unwrap_or(true) {
                    changes.push(effect.to_string());
                }
                continue;
            };
            // Only the server knows whether a setting has outlasted its pod.
            if self.is_running(pod).unwrap_or(true) {
                changes.push(effect.to_string());
            } else if !self.has_given_new_volumes() {
                changes.push(format!("{effect} (before {} stopped)", pod.name));
            }
        }
        changes
    }

    /// The writes that are down until the run goes on: in its pause, or because somebody has
    /// deleted the pod of a primary that it holds.
    pub fn paused_writes(&self) -> Option<Paused> {
        if self.has_candidate_with_clients() {
            return None;
        }
        self.run.paused_writes().or_else(|| {
            let primary = self.run.former_primary()?;
            let is_kept_down = self.run.holds_primary() && self.pod(primary)?.blocks_successor();
            is_kept_down.then(|| Paused {
                writes: true,
                primary: self.run.plan.exchanged_primary().cloned(),
                ..Paused::default()
            })
        })
    }

    /// The direction that ends [`Self::paused_writes`]; `None` if the user must decide.
    pub fn way_out(&self) -> Option<WayOut> {
        if self.must_return() || self.has_lost_candidate() {
            return Some(WayOut::Undo);
        }
        // The undo of a failover brings no primary back.
        if self.run.needs_new_plan() {
            return (!self.run.plan.goal.is_failover()).then_some(WayOut::Undo);
        }
        if self.can_continue_without_old_volumes() {
            return Some(WayOut::Resume);
        }
        match self
            .snapshot
            .and_then(|snapshot| migration_state(self.run, snapshot))
        {
            Some(RunState::NeedsOverride { .. } | RunState::BackOnOldVolumes) => None,
            Some(RunState::NeedsUndo) => Some(WayOut::Undo),
            Some(_) => Some(WayOut::Resume),
            None if self.run.must_continue_for_writes() => Some(WayOut::Resume),
            None => Some(WayOut::Undo),
        }
    }

    /// The failed node without which neither `resume` nor a lossless `undo` leads to a primary.
    pub fn lost_node(&self) -> Option<NodeName> {
        let plan = &self.run.plan;
        // A migration has volumes on two nodes by then, and chooses between them itself.
        if self.paused_writes().is_none() || self.swap_in_progress().is_some() {
            return None;
        }
        if plan.is_undo() {
            return self.failed_node_of_member(self.run.former_primary()?);
        }

        let is_committed = self.run.irreversible_reason().is_some() || plan.goal.is_failover();
        if !is_committed {
            if self.can_continue_without_old_volumes() {
                return None;
            }
            // The journal lags behind the steps of a pause. So the candidate may have been
            // promoted, and must be fenced.
            let may_be_promoted = plan.new_primary().filter(|_| {
                self.run.restored_primary().is_some() && plan.exchanged_primary().is_none()
            });
            let members = [self.run.former_primary(), may_be_promoted];
            let mut members = members.into_iter().flatten();
            return members.find_map(|member| self.failed_node_of_member(member));
        }
        if plan.exchanged_primary().is_none() {
            return self.failed_node_of_member(plan.new_primary().or(self.run.former_primary())?);
        }
        if self.must_return() {
            return None;
        }
        self.failed_node_of_promoted_data()
    }

    /// `None` unless the run is an exchange past its point of no return, whose candidate does not
    /// have the volumes of the primary yet.
    pub fn way_back(&self) -> Option<WayBack> {
        let run = self.run;
        run.irreversible_reason()?;
        way_back(run, run.plan.id.clone(), run.plan.made_at)?;
        if !self.may_have_started_primary() && !self.has_candidate_with_clients() {
            return Some(WayBack::Lossless);
        }
        if self.has_running_sibling() || self.has_candidate_with_clients() {
            Some(WayBack::BehindReplica)
        } else {
            Some(WayBack::LastResort)
        }
    }

    /// Whether the primary of an exchange runs on the promoted volumes, and a step has rejected it
    /// there, as after a start script that empties them. No failover replaces a primary that
    /// responds, so its old volumes are the only other way.
    pub fn has_rejected_primary(&self) -> bool {
        let last = self.run.entries.last().map(|entry| &entry.event);
        let runs = |rebinding: &Rebinding| {
            self.pod(&rebinding.member).is_some_and(Pod::is_ready)
                && !self.has_old_volume(rebinding)
        };
        matches!(last, Some(JournalEvent::Failed { .. }))
            && self.paused_writes().is_some()
            && self.way_back().is_some()
            && self.of_primary().is_some_and(|rebinding| {
                runs(rebinding) && self.failed_node_of_own_data(rebinding).is_none()
            })
    }

    /// Whether a switchover by exchange that has failed takes its way back without a question.
    /// Once the primary has its new volumes, only an obstacle that `resume` cannot pass is worth
    /// the rebuild of the candidate.
    pub fn returns_after_failure(&self) -> bool {
        self.must_return() || (self.can_return() && !self.has_given_new_volumes())
    }

    /// Whether the primary of a switchover by exchange can return, and loses nothing.
    pub fn can_return(&self) -> bool {
        !self.run.plan.goal.is_failover() && self.way_back() == Some(WayBack::Lossless)
    }

    /// Whether the primary can return without any new PVC.
    pub fn can_return_with_own_claims(&self) -> bool {
        self.can_return()
            && self
                .of_primary()
                .is_some_and(|one| self.has_old_volume(one))
    }

    /// A PVC that the run has taken apart, and that only `resume` or `undo` would bind again.
    /// `None` once they have been tried in vain: a run can always be ended.
    pub fn awaited_claim(&self) -> Option<&'a str> {
        let run = self.run;
        let has_failed = matches!(
            run.entries.last().map(|entry| &entry.event),
            Some(JournalEvent::Failed { .. })
        );
        let was_tried = has_failed && (run.was_resumed() || run.has_ended_downtime());
        if was_tried || self.lost_node().is_some() {
            return None;
        }
        let is_bound = |claim: &Claim| claim.phase == "Bound" && claim.meta.deleting.is_none();
        self.claims_in_replacement()
            .into_iter()
            .find(|name| !self.claim(name).is_some_and(is_bound))
    }

    /// Whether an undo or an exchange has done all for the primary, and waits for a replica whose
    /// node has failed. Only commands remain, so nothing stays down if the run ends here.
    pub fn awaits_lost_replica(&self) -> bool {
        let run = self.run;
        let plan = &run.plan;
        let Some(primary) = run.former_primary() else {
            return false;
        };
        let mut remaining = plan.steps().skip(run.steps_done());
        let has_served_primary = if plan.is_undo() {
            let mut members = remaining.clone().flat_map(|step| step.effect.members());
            members.all(|member| member != primary.as_str())
        } else {
            plan.exchanged_primary().is_some() && run.has_resumed_writes()
        };
        has_served_primary
            && self.failed_node_of_member(primary).is_none()
            && self.failed_node_of_next_step().is_some()
            && remaining.all(|step| only_asks_members(&step.effect))
    }

    /// The failed node at which `resume` would stop again, if the run may be ended instead: writes
    /// do not depend on it, and it has taken no PVC apart.
    pub fn awaited_node(&self) -> Option<NodeName> {
        // Any other step may be the one that takes the member off that node.
        let next = self.run.plan.step(self.run.steps_done())?;
        if !only_asks_members(&next.effect)
            || self.paused_writes().is_some()
            || !self.claims_in_replacement().is_empty()
        {
            return None;
        }
        self.failed_node_of_next_step()
    }

    fn failed_node_of_next_step(&self) -> Option<NodeName> {
        let (plan, index) = (&self.run.plan, self.run.steps_done());
        let (next, snapshot) = (plan.step(index)?, self.snapshot?);
        let mut awaited = Awaited::by_effect(&next.effect);
        for checks in [&next.requires, &next.ensures] {
            awaited.extend(Awaited::by_checks(checks, plan, index, snapshot));
        }
        awaited.iter().find_map(|need| match need {
            Awaited::Running(member) => self.failed_node_of_member(&member.as_str().into()),
            Awaited::Stopped(_) | Awaited::Node(_) => None,
        })
    }

    /// Whether a failover may start, and abandons the run. `is_running` says that a process has its
    /// lock.
    pub fn yields_to_failover(&self, is_running: bool) -> bool {
        let run = self.run;
        if run.has_resumed_writes() && self.swap_in_progress().is_none() {
            return true;
        }
        if !self.has_stopped_member() {
            // Two people who restore the same database must not stop each other.
            return !(is_running && run.plan.ends_outage());
        }
        if is_running {
            return false;
        }
        if self.lost_node().is_some() || self.way_back() == Some(WayBack::BehindReplica) {
            return true;
        }
        // Otherwise the run itself ends the outage, and loses nothing. The pause for a save ends
        // with its server, so it is not what keeps a failed primary down.
        let only_saves = run.plan.save_step().is_some() && !run.holds_primary();
        (self.paused_writes().is_none() || only_saves)
            && !run.plan.ends_outage()
            && self.awaited_claim().is_none()
    }

    /// Whether the run has stopped, fenced or promoted a member, or keeps one down.
    pub fn has_stopped_member(&self) -> bool {
        if self.run.has_begun_to_stop() {
            return true;
        }
        if let Some(planned) = self.run.unconfirmed_eviction() {
            // If the planned pod was replaced during a copy, the run has held its successor.
            return self.pod(&planned.name.as_str().into()).is_none_or(|pod| {
                let is_target = pod.meta.uid == planned.uid || pod.is_held();
                !is_target || pod.meta.deleting.is_some()
            });
        }
        self.paused_writes().is_some() && self.lost_node().is_none()
    }

    /// Whether an exchange cannot start the primary with the promoted data, but with its own.
    fn must_return(&self) -> bool {
        let Some(rebinding) = self.of_primary() else {
            return false;
        };
        let primary = &rebinding.member;
        if !self.can_return() || self.failed_node_of_own_data(rebinding).is_some() {
            return false;
        }
        let has_restarted = self.pod(primary).is_some_and(|pod| {
            pod.node.is_some() && !pod.blocks_successor() && self.has_old_volume(rebinding)
        });
        let is_deleted = |volume: &ObjectRef| {
            self.snapshot
                .is_some_and(|snapshot| snapshot.volume(&volume.uid).value() == Some(&None))
        };
        has_restarted
            || self.is_held_unscheduled(primary)
            || rebinding.claims.iter().any(|claim| is_deleted(&claim.to))
            || self.failed_node_of_promoted_data().is_some()
    }

    /// Whether the node of a primary has failed after a switchover by exchange had stopped it. The
    /// candidate has all its data then.
    fn can_continue_without_old_volumes(&self) -> bool {
        let Some(rebinding) = self.of_primary() else {
            return false;
        };
        let has_ended = self.pod(&rebinding.member).is_some_and(Pod::is_held_down);
        has_ended
            && !self.run.plan.goal.is_failover()
            && self.failed_node_of_own_data(rebinding).is_some()
            && self.failed_node_of_promoted_data().is_none()
    }

    /// Whether the primary of an exchange may have run with the volumes of the candidate.
    fn may_have_started_primary(&self) -> bool {
        let Some((step, rebinding)) = self.run.plan.rebindings().next() else {
            return true;
        };
        let primary = &rebinding.member;
        // A later pod is held too while it waits for a node, and may have got one since.
        let is_proof = |pod: &Pod| pod.is_held_down() && (self.is_planned(pod) || !pod.has_run());
        let has_stayed_down = self.run.progress(step) == Progress::Waiting
            || self.pod(primary).is_some_and(is_proof)
            || self.is_held_unscheduled(primary);
        // A PVC with its old volume has never had the new one.
        !has_stayed_down && !self.has_old_volume(rebinding)
    }

    /// Whether the plan stops this very pod, which is therefore older than the run.
    fn is_planned(&self, pod: &Pod) -> bool {
        self.run.plan.steps().any(|step| {
            let (Effect::DeletePod { pod: planned, .. } | Effect::Evict { pod: planned }) =
                &step.effect
            else {
                return false;
            };
            planned.uid == pod.meta.uid
        })
    }

    /// A run holds the new pod of its primary only if it knows that no earlier one has started.
    fn is_held_unscheduled(&self, member: &PodName) -> bool {
        self.pod(member)
            .is_some_and(|pod| pod.is_held() && pod.node.is_none() && pod.meta.deleting.is_none())
    }

    /// Whether somebody has started the promoted candidate of an exchange, and has pointed a
    /// Service to it. Services for single members exist for the primary too.
    fn has_candidate_with_clients(&self) -> bool {
        let Some(rebinding) = self.of_primary() else {
            return false;
        };
        let services = |member| self.pod(member).map_or(0, |pod| pod.service_names.len());
        self.run.has_started_point_of_no_return()
            && self.pod(&rebinding.source).is_some_and(Pod::is_ready)
            && services(&rebinding.source) > services(&rebinding.member)
    }

    /// Whether the pod in which an exchange promotes the data was deleted, or its node has failed.
    pub fn has_lost_candidate(&self) -> bool {
        let Some(candidate) = promoting_pod(self.run) else {
            return false;
        };
        self.is_running(candidate) == Some(false)
    }

    /// Whether a member runs that takes no part in the exchange.
    fn has_running_sibling(&self) -> bool {
        let (Some(snapshot), Some(rebinding)) = (self.snapshot, self.of_primary()) else {
            return true;
        };
        let is_sibling = |pod: &&Pod| {
            let is_member = pod.meta.controller().is_some_and(|owner| {
                let mut sets = self.run.plan.statefulsets();
                sets.any(|set| set.uid == owner.uid)
            });
            is_member && ![&rebinding.member, &rebinding.source].contains(&&pod.name())
        };
        let mut siblings = snapshot.pods.iter().filter(is_sibling);
        siblings.any(|pod| pod.phase == "Running" && self.failed_node_of_pod(pod).is_none())
    }

    /// The step in which an exchange gives the primary the volumes of the candidate.
    fn of_primary(&self) -> Option<&'a Rebinding> {
        self.run.plan.exchanged_primary()?;
        let (_, rebinding) = self.run.plan.rebindings().next()?;
        Some(rebinding)
    }

    fn has_given_new_volumes(&self) -> bool {
        let first = self.run.plan.rebindings().next();
        first.is_some_and(|(step, _)| self.run.progress(step) == Progress::Done)
    }

    fn has_old_volume(&self, rebinding: &Rebinding) -> bool {
        rebinding.claims.iter().any(|planned| {
            let volume = self
                .claim(&planned.name)
                .and_then(|claim| claim.volume.as_ref());
            volume.is_some_and(|volume| volume.0 == planned.from.name)
        })
    }

    /// The PVCs of the replacements that have begun and not ended. The volume of one member's PVC
    /// goes to the other in an exchange, so that counts as one replacement.
    pub(super) fn claims_in_replacement(&self) -> Vec<&'a str> {
        let run = self.run;
        let mut names = Vec::new();
        let has_begun = |(step, _): (usize, _)| run.progress(step) != Progress::Waiting;
        if run.plan.rebindings().any(has_begun) {
            for (step, rebinding) in run.plan.rebindings() {
                if run.progress(step) != Progress::Done {
                    names.extend(rebinding.claims.iter().map(|claim| claim.name.as_str()));
                }
            }
        }
        for (index, step) in run.plan.steps().enumerate() {
            if let Effect::Adopt(adoption) = &step.effect
                && matches!(adoption.stage, AdoptionStage::Swap { .. })
                && run.progress(index) == Progress::Began
                && !run.is_closed()
            {
                names.push(adoption.claim.as_str());
            }
        }
        names.extend(self.swap_in_progress().unwrap_or_default());
        names
    }

    /// The PVCs of a migration or a rebuild, from the start of their swap until its end.
    fn swap_in_progress(&self) -> Option<Vec<&'a str>> {
        let plan = &self.run.plan;
        let (step, relocation) = plan.stage(Stage::Swap).or(plan.stage(Stage::SwapBack))?;
        let claims = relocation.claims.iter();
        (self.run.progress(step) == Progress::Began)
            .then(|| claims.map(|one| one.claim.name.as_str()).collect())
    }

    fn failed_node_of_own_data(&self, rebinding: &Rebinding) -> Option<NodeName> {
        let mut volumes = rebinding.claims.iter().map(|claim| &claim.from);
        let of_volumes = volumes.find_map(|volume| self.failed_node_of_volume(volume));
        if of_volumes.is_some() || !self.has_old_volume(rebinding) {
            return of_volumes;
        }
        self.failed_node_of_pod(self.pod(&rebinding.member)?)
    }

    fn failed_node_of_promoted_data(&self) -> Option<NodeName> {
        let rebinding = self.of_primary()?;
        let user = if self.has_given_new_volumes() {
            &rebinding.member
        } else {
            &rebinding.source
        };
        let mut volumes = rebinding.claims.iter().map(|claim| &claim.to);
        let of_volumes = volumes.find_map(|volume| self.failed_node_of_volume(volume));
        of_volumes.or_else(|| self.failed_node_of_pod(self.pod(user)?))
    }

    /// The failed node of its pod, or of the volumes with which it starts next.
    fn failed_node_of_member(&self, member: &PodName) -> Option<NodeName> {
        let snapshot = self.snapshot?;
        let plan = &self.run.plan;
        let mut rebindings = plan.rebindings().map(|(_, rebinding)| rebinding);
        if plan.is_undo()
            && let Some(rebinding) = rebindings.find(|rebinding| rebinding.member == *member)
        {
            let mut volumes = rebinding.claims.iter().map(|claim| &claim.to);
            return volumes.find_map(|volume| self.failed_node_of_volume(volume));
        }

        let set = snapshot.workloads.iter().find(|set| {
            set.meta.namespace == plan.workload.namespace && set.has_member(member.as_str())
        })?;
        let mut volumes = snapshot.volumes_of(set, member);
        let of_volumes = volumes.find_map(|(_, volume)| failed_node_of(snapshot, volume));
        of_volumes.or_else(|| self.failed_node_of_pod(self.pod(member)?))
    }

    fn failed_node_of_volume(&self, planned: &ObjectRef) -> Option<NodeName> {
        let snapshot = self.snapshot?;
        let mut volumes = snapshot.volumes.iter();
        failed_node_of(
            snapshot,
            volumes.find(|volume| volume.meta.uid == planned.uid)?,
        )
    }

    /// A pod that has ended no longer needs its node.
    fn failed_node_of_pod(&self, pod: &Pod) -> Option<NodeName> {
        let name = pod.node.as_ref().filter(|_| !pod.has_ended())?;
        let mut nodes = self.snapshot?.nodes.iter();
        nodes
            .any(|node| node.name() == *name && !node.is_ready())
            .then(|| name.clone())
    }

    /// Whether the objects show an effect; `None` if they cannot tell.
    fn shows(&self, effect: &Effect) -> Option<bool> {
        let snapshot = self.snapshot?;
        let has_finalizer = |member, is_set: fn(&Pod) -> bool| {
            let is_known = snapshot.has_read(Resource::Pods);
            is_known.then(|| self.pod(member).is_some_and(is_set))
        };
        if let Effect::Hold { member } = effect {
            return has_finalizer(member, Pod::is_held);
        }
        if let Effect::Fence {
            member,
            volumes,
            fenced: true,
        } = effect
        {
            let Some(first) = volumes.first() else {
                return has_finalizer(member, Pod::is_fenced);
            };
            let volume = *snapshot.volume(&first.volume.uid).value()?;
            return Some(volume.is_some_and(Volume::is_fenced));
        }
        if let Effect::EarlyRoute { route, .. } = effect {
            let is_open = snapshot.services.iter().any(|service| {
                route.services.contains(&ObjectRef::of(&service.meta))
                    && service.early_member().is_some()
            });
            return snapshot.has_read(Resource::Services).then_some(is_open);
        }
        if let Effect::SetServiceSelector {
            service, key, to, ..
        } = effect
        {
            let mut services = snapshot.services.iter();
            let found = services.find(|found| found.meta.uid == service.uid)?;
            return Some(found.selector.get(key) == Some(to));
        }
        if let Effect::Cordon { node, cordoned } = effect {
            let mut nodes = snapshot.nodes.iter();
            let found = nodes.find(|found| found.meta.uid == node.uid)?;
            return Some(found.unschedulable == *cordoned);
        }
        None
    }

    /// Whether a planned pod is neither deleted nor on a failed node; `None` if that is unknown.
    fn is_running(&self, planned: &ObjectRef) -> Option<bool> {
        let pod = *self.snapshot?.pod(&planned.uid).value()?;
        Some(pod.is_some_and(|pod| {
            pod.meta.deleting.is_none() && self.failed_node_of_pod(pod).is_none()
        }))
    }

    fn pod(&self, member: &PodName) -> Option<&'a Pod> {
        let namespace = &self.run.plan.workload.namespace;
        let mut pods = self.snapshot?.pods.iter();
        pods.find(|pod| pod.meta.namespace == *namespace && pod.meta.name == member.0)
    }

    pub(super) fn claim(&self, name: &str) -> Option<&'a Claim> {
        let namespace = &self.run.plan.workload.namespace;
        let mut claims = self.snapshot?.claims.iter();
        claims.find(|claim| claim.meta.namespace == *namespace && claim.meta.name == name)
    }
}

/// Whether an effect changes no Kubernetes object.
pub(super) fn only_asks_members(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::Command { .. }
            | Effect::Poll { .. }
            | Effect::Pipe { .. }
            | Effect::PipeToNewPod { .. }
            | Effect::Wait { .. }
    )
}
