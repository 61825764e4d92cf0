//! Which effects a preflight covers, when it runs, and which obstacles refuse a plan. No I/O.

use crate::plan::{DowntimeStage, Effect, OnFailure, Plan, Progress, Run, RunStatus, Step, Undo};

/// The consequence of an obstacle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Weight {
    /// The obstacle is only shown.
    Advisory,
    /// The plan is refused.
    Required,
}

/// The steps of a plan that have not run yet.
#[derive(Clone, Copy)]
pub(crate) struct Remaining<'p> {
    pub(crate) plan: &'p Plan,
    first: usize,
    weight: Weight,
    has_journal: bool,
}

/// An effect that may be sent.
#[derive(Clone, Copy)]
pub(super) struct Upcoming<'p> {
    pub(super) plan: &'p Plan,
    pub(super) effect: &'p Effect,
    pub(super) weight: Weight,
    /// Whether only an undo sends it.
    pub(super) is_way_back: bool,
}

impl<'p> Remaining<'p> {
    /// A plan that has not started.
    pub(crate) fn all(plan: &'p Plan) -> Self {
        Self {
            has_journal: false,
            ..Self::starting_at(plan, 0)
        }
    }

    pub(in crate::execute) fn starting_at(plan: &'p Plan, first: usize) -> Self {
        Self {
            plan,
            first,
            weight: Weight::Required,
            has_journal: true,
        }
    }

    /// A run that is resumed. If it has left something down, nothing may keep it from continuing.
    pub(crate) fn of_resume(run: &'p Run) -> Self {
        let plan = &run.plan;
        let first = (0..plan.step_count())
            .take_while(|index| run.progress(*index) == Progress::Done)
            .count();
        let has_stopped =
            first_stop(plan).is_some_and(|index| run.progress(index) != Progress::Waiting);
        // A resize may have deleted the StatefulSet, and a voter may count without having a pod.
        let is_half_done = plan.is_undo()
            || plan
                .steps()
                .any(|step| matches!(step.effect, Effect::Resize(_) | Effect::SetReplicas { .. }));
        let weight = if has_stopped || is_half_done || plan.ends_outage() {
            Weight::Advisory
        } else {
            Weight::Required
        };
        Self {
            plan,
            first,
            weight,
            has_journal: true,
        }
    }

    /// The undo of a run. It can be refused only if that run has left no member down.
    pub(crate) fn of_undo(undo: &'p Plan, run: &Run) -> Self {
        let removes_member =
            |step: &Step| matches!(step.effect, Effect::SetReplicas { from, to } if to < from);
        let may_have_left_down = run.status() != RunStatus::Finished
            || run.plan.ends_outage()
            || run.plan.steps().any(removes_member);
        let weight = if may_have_left_down {
            Weight::Advisory
        } else {
            Weight::Required
        };
        Self {
            plan: undo,
            first: 0,
            weight,
            has_journal: false,
        }
    }

    pub(super) fn may_create_pod(&self) -> bool {
        self.plan.pod_created_from(self.first).is_some()
    }

    /// Whether any obstacle can refuse these steps.
    pub(crate) fn can_be_refused(&self) -> bool {
        self.weight == Weight::Required
    }

    /// Whether these steps are refused if the preflight itself fails.
    pub(crate) fn needs_answers(&self) -> bool {
        self.can_be_refused() && !self.plan.ends_outage()
    }

    /// Whether this is a new run that starts a pause, which an undo may have to end.
    pub(super) fn needs_undo_journal(&self) -> bool {
        !self.has_journal
            && (self.plan.has_pause() || self.plan.debug_target().is_some())
            && !self.plan.ends_outage()
            && !self.plan.is_undo()
    }

    /// The effects in their order, and then those of the way back.
    pub(super) fn effects(&self) -> Vec<Upcoming<'p>> {
        let plan = self.plan;
        let mut effects = Vec::new();
        let mut way_back = Vec::new();
        for (index, step) in plan.steps().enumerate().skip(self.first) {
            let is_essential = precedes_writes(plan, index, &step.effect)
                || is_requested_rejoin(plan, &step.effect);
            let weight = if plan.ends_outage() && !is_essential {
                Weight::Advisory
            } else {
                self.weight
            };
            effects.push(Upcoming {
                plan,
                effect: &step.effect,
                weight,
                is_way_back: false,
            });
            if let Undo::Reverse(reversal) | Undo::PointOfNoReturn { by: reversal, .. } = &step.undo
            {
                way_back.push(&reversal.effect);
            }
        }

        // An undo is never undone, and the way back from a failover leads to its outage.
        if plan.ends_outage() || plan.is_undo() {
            return effects;
        }
        for (steps, phase) in plan.numbered_phases() {
            if steps.start >= self.first {
                way_back.extend(phase.undo.way_back.iter().map(|step| &step.effect));
            }
        }
        for effect in way_back {
            effects.push(Upcoming {
                plan,
                effect,
                weight: self.weight,
                is_way_back: true,
            });
        }
        effects
    }
}

/// Whether clients can write only after a step of a plan that ends an outage.
fn precedes_writes(plan: &Plan, index: usize, effect: &Effect) -> bool {
    let rejoining = plan.span(|phase| phase.on_failure == OnFailure::Conclude);
    if rejoining.is_some_and(|steps| index >= *steps.start()) {
        return false;
    }
    if effect.redirects_clients() {
        return true;
    }
    if let Some(downtime) = plan.downtime() {
        return index <= *downtime.end();
    }
    if plan.new_primary().is_some()
        && let Some(promotion) = plan.point_of_no_return()
    {
        return index <= promotion;
    }
    true
}

/// Whether an effect prepares a fenced member in a repair whose primary has its clients already.
/// The rejoin is then the purpose of the run.
fn is_requested_rejoin(plan: &Plan, effect: &Effect) -> bool {
    matches!(effect, Effect::RunHelperPod(_))
        && plan.new_primary().is_some()
        && !plan.has_pause()
        && !plan.steps().any(|step| step.effect.redirects_clients())
}

/// The first step that takes a member out of service, or pauses writes.
fn first_stop(plan: &Plan) -> Option<usize> {
    let drain = plan.first_step_of(DowntimeStage::Drain);
    let deletion = plan
        .steps()
        .position(|step| matches!(step.effect, Effect::Evict { .. } | Effect::DeletePod { .. }));
    let pause = plan.downtime().map(|steps| *steps.start());
    let stops = [drain, plan.save_step(), deletion, pause];
    stops.into_iter().flatten().min()
}

/// The step before which the executor repeats the preflight: the last one at which the run can end
/// without harm. `None` if the plan stops nothing, or if an outage has begun before it.
pub(in crate::execute) fn checkpoint(plan: &Plan) -> Option<usize> {
    if plan.ends_outage() || plan.is_undo() {
        return None;
    }

    let mut index = first_stop(plan)?;
    // A run that ended after a hold would leave a member that cannot be restarted.
    if let Some(hold) = plan
        .steps()
        .position(|step| matches!(step.effect, Effect::Hold { .. }))
    {
        index = index.min(hold);
    }
    if let Some(irreversible) = plan.point_of_no_return() {
        index = index.min(irreversible);
    }
    if let Some(batch) = plan.span(|phase| phase.is_batch) {
        index = index.min(*batch.start());
    }
    Some(index)
}

/// Whether the executor looks for other users of the PVCs before a step of a switchover by
/// exchange. After its point of no return, such a pod costs a rebuild of the candidate.
pub(in crate::execute) fn checks_volume_users(plan: &Plan, index: usize) -> bool {
    let (Some(primary), false) = (plan.exchanged_primary(), plan.ends_outage()) else {
        return false;
    };
    if plan.point_of_no_return() == Some(index) {
        // An undo that needs an override would leave writes down.
        return plan.phases.iter().all(|phase| phase.undo.risks.is_empty());
    }
    let effect = plan.step(index).map(|step| &step.effect);
    matches!(effect, Some(Effect::DeletePod { pod, .. }) if pod.name == primary.0)
}
