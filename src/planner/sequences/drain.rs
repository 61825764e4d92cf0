//! The next run of one database in a drain.

use super::{Decision, SETTLE_TIME};
use crate::model::Rule;
use crate::plan::{Goal, Plan};
use crate::planner::operations::drain::{Departure, Drain, Way, departures};
use crate::planner::{Refusal, Situation};

/// All databases finish a stage before the next one begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Switchovers,
    Cordon,
    Evictions,
}

#[derive(Debug)]
pub enum Action {
    Cordon,
    /// Its switchover if it needs one, and else its departure.
    Leave(Box<Departure>),
}

/// Whether a stage has work among the plans that were `shown` and have not run.
pub fn has_work(stage: Stage, request: &Drain, shown: &[Plan]) -> bool {
    shown.iter().any(|plan| match stage {
        Stage::Switchovers => plan.new_primary().is_some() || plan.goal == Goal::Snapshot,
        // A migration cordons only after its copy, which needs a pod on the node.
        Stage::Cordon => matches!(plan.goal, Goal::Evict { .. }) && !request.for_good,
        Stage::Evictions => matches!(plan.goal, Goal::Evict { .. } | Goal::Migrate { .. }),
    })
}

/// Chooses the next action of a stage that [has work](has_work).
pub fn next(situation: &Situation<'_>, request: &Drain, stage: Stage) -> Decision<Action> {
    let mut members = departures(situation, request);
    members.retain(|member| match stage {
        Stage::Switchovers => member.switchover.is_some() || !member.objections.is_empty(),
        Stage::Cordon | Stage::Evictions => member.way != Way::Stopped,
    });
    members.sort_by_key(|member| !member.objections.is_empty());
    let Some(member) = members.into_iter().next() else {
        return Decision::Done;
    };

    // An evicted pod would return to a node that is not cordoned.
    let is_open = situation
        .node(&request.node)
        .is_some_and(|node| !node.unschedulable);
    match stage {
        Stage::Cordon if is_open => Decision::Run(Action::Cordon),
        Stage::Cordon => Decision::Done,
        Stage::Evictions if is_open && member.way != Way::Migrate => Decision::Run(Action::Cordon),
        Stage::Switchovers | Stage::Evictions if member.objections.is_empty() => {
            Decision::Run(Action::Leave(Box::new(member)))
        }
        // An old primary is ready only a moment after its switchover.
        Stage::Switchovers | Stage::Evictions => {
            let refusal = Refusal::new(
                format!("{}, {}", situation.display(), member.member),
                member.objections,
            );
            Decision::Wait(refusal, SETTLE_TIME)
        }
    }
}

/// Whether the confirmation of `shown` covers a plan. The candidate may be another one by now, and
/// so may the member after an exchange.
pub fn is_covered_by(plan: &Plan, shown: &Plan) -> bool {
    let is_same_kind = match (&plan.goal, &shown.goal) {
        // A member that was to stop may move instead, but not the reverse.
        (Goal::Evict { moves, .. }, Goal::Evict { moves: planned, .. }) => *moves || !planned,
        (goal, planned) => std::mem::discriminant(goal) == std::mem::discriminant(planned),
    };
    is_same_kind
        && shown.statefulsets().any(|set| *set == plan.workload)
        && plan
            .confirmations
            .iter()
            .all(|word| shown.confirmations.contains(word))
}

/// Gives a plan the overrides of the preflight, which only the `shown` one has had.
pub fn with_clearance_of(plan: Plan, shown: Plan) -> Plan {
    let mut accepted = shown.accepted;
    accepted.retain(|one| matches!(one.rule, Rule::NextPod | Rule::Room | Rule::Ephemeral));
    plan.accepting(accepted)
}
