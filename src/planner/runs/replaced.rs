//! The steps of a run for a member that somebody has given other volumes since. Their subject no
//! longer exists, so they can only fail, and must not keep the run open.

use super::in_effect::{InEffect, only_asks_members};
use crate::model::{PodName, Resource, RunState};
use crate::plan::{Effect, OnFailure, Plan, Progress, Step, Touch, When};

impl InEffect<'_> {
    /// What ends a run that `resume` cannot end because of such a member. A pause has its own way
    /// out.
    pub(super) fn state_with_replaced_member(&self) -> Option<RunState> {
        let (run, plan) = (self.run, &self.run.plan);
        if !self.may_be_abandoned() {
            return None;
        }
        let next = run.steps_done();
        let can_be_undone = !plan.is_undo() && !run.has_started_point_of_no_return();
        let mut awaited = plan.steps().skip(next).filter_map(needed_member);
        if can_be_undone && awaited.any(|member| self.is_replaced_replica(member)) {
            return Some(RunState::NeedsUndo);
        }

        // With another rule, the failure of that step ends the run.
        let stays_open = matches!(
            plan.phase_of(next)?.on_failure,
            OnFailure::Stop | OnFailure::RollBack
        );
        let member = needed_member(plan.step(next)?)?;
        let is_stuck = stays_open && self.has_lost_claims(member) && !self.has_used_claims(member);
        is_stuck.then_some(RunState::NeedsAbandon)
    }

    /// Removes the commands from an undo that would revert settings on the deleted volumes of a
    /// replica, and names them.
    pub fn without_replaced_replicas(&self, mut undo: Plan) -> Plan {
        for phase in &mut undo.phases {
            phase.steps.retain(|step| {
                if !only_asks_members(&step.effect) {
                    return true;
                }
                let member = step.effect.members().pop();
                let replaced = member.filter(|member| self.is_replaced_replica(member));
                let Some(member) = replaced else {
                    return true;
                };
                undo.caveats.push(format!(
                    "left out, because the PVCs of {member} were deleted: {}",
                    step.effect
                ));
                false
            });
        }
        undo.phases.retain(|phase| !phase.steps.is_empty());
        undo
    }

    /// A primary never counts: an undo must not seem to restore one that has lost its data.
    fn is_replaced_replica(&self, member: &str) -> bool {
        let (run, plan) = (self.run, &self.run.plan);
        let is_replica = if plan.new_primary().is_some() {
            // A promotion replaces no PVC before its point of no return.
            let primary = run.former_primary();
            primary.is_some_and(|primary| primary.as_str() != member)
                && run.irreversible_reason().is_none()
        } else {
            let mut stopped = plan.stopped.iter();
            stopped.any(|one| one.name.as_str() == member && !one.is_primary)
                && !self.has_used_claims(member)
        };
        is_replica && self.has_lost_claims(member)
    }

    /// Whether all PVCs that a member had for the plan are deleted.
    fn has_lost_claims(&self, member: &str) -> bool {
        let is_deleted = |name: &String| {
            let mut planned = self.run.plan.claims.iter();
            planned
                .find(|planned| planned.name == *name)
                .is_some_and(|planned| {
                    self.claim(name).is_none_or(|claim| {
                        claim.meta.uid != planned.uid || claim.meta.deleting.is_some()
                    })
                })
        };
        let names = self.claim_names(member);
        !names.is_empty() && names.iter().all(is_deleted)
    }

    /// Whether a step has begun that involves a PVC of a member. The run itself may have replaced
    /// that, or its undo may restore it.
    fn has_used_claims(&self, member: &str) -> bool {
        let names = self.claim_names(member);
        let is_own = |touch: &Touch<'_>| names.iter().any(|own| *touch == Touch::Claim(own));
        self.run.plan.steps().enumerate().any(|(index, step)| {
            self.run.progress(index) != Progress::Waiting
                && step.effect.touches().iter().any(is_own)
        })
    }

    /// Empty if the PVCs were not read.
    fn claim_names(&self, member: &str) -> Vec<String> {
        let Some(snapshot) = self.snapshot.filter(|it| it.has_read(Resource::Claims)) else {
            return Vec::new();
        };
        let namespace = &self.run.plan.workload.namespace;
        let mut sets = snapshot.workloads.iter();
        let Some(set) = sets.find(|set| set.meta.namespace == *namespace && set.has_member(member))
        else {
            return Vec::new();
        };
        let claims = set.claims_of(&PodName::from(member));
        claims.into_iter().map(|(_, name)| name).collect()
    }
}

/// The member without whose volumes a step fails.
fn needed_member(step: &Step) -> Option<&str> {
    let is_eviction = matches!(step.effect, Effect::Evict { .. });
    if step.when == When::IfPossible || !(is_eviction || only_asks_members(&step.effect)) {
        return None;
    }
    step.effect.members().pop()
}
