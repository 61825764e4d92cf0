//! Combines the steps of the engine with those that fence the old primary and redirect clients.

use jiff::Timestamp;

use super::{AcceptedLoss, PlanParts, Promote};
use crate::engine::{OldPrimary, Redirect};
use crate::model::PodName;
use crate::plan::{Check, Goal, Plan, RunId, Step, WritePause};
use crate::planner::clients::sessions_note;
use crate::planner::old_primary::record_safe_restart;
use crate::planner::{Situation, failover};

pub(super) fn assemble_plan(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
    parts: PlanParts,
    id: RunId,
    now: Timestamp,
) -> Plan {
    let max_loss = parts.lost_transactions().value().copied().filter(|_| request.failover != Some(AcceptedLoss::Any));
    let PlanParts { old_primary, siblings, unreachable, promotion, mut clients } = parts;
    let from = old_primary.name();
    let failed_primary =
        if let OldPrimary::Failed(failed_primary) = &old_primary { Some(failed_primary) } else { None };
    let (mut notes, mut interim_notes) = (promotion.notes, promotion.interim_notes);
    notes.extend(left_out_notes(situation, &unreachable, to));
    interim_notes.extend(sessions_note(situation, &from).filter(|_| !situation.is_sharded()));
    let mut steps = promotion.before;
    let first = steps.len();
    let is_delegated = promotion.redirect == Redirect::ByFailoverManager;
    if let Some(failed_primary) = failed_primary.filter(|_| promotion.rejoins_when.is_none()) {
        steps.extend(clients.before_fencing.drain(..).filter(|_| !is_delegated));
        steps.extend(failover::fence(situation, failed_primary, max_loss, promotion.restart_risk));
    }
    steps.extend(promotion.fence);
    let batch_from = promotion.in_one_batch.then_some(steps.len());
    let awaited = if is_delegated { clients.delegate_to_failover_manager() } else { Vec::new() };
    let rerouting = clients.repeated_steps();
    if promotion.redirect != Redirect::AfterPromotion {
        steps.append(&mut clients.steps);
    }
    notes.extend(clients.notes);
    let promote_index = steps.len();
    steps.extend(promotion.promote.into_iter().chain(clients.steps));
    if let (Some(failed_primary), Some(step)) = (failed_primary, steps.get_mut(promote_index)) {
        step.requires.extend(failover::promotion_preconditions(situation, failed_primary, siblings));
        interim_notes.extend(failover::interim_notes(situation, failed_primary, to));
    }
    if let (Some(failed_primary), Some(rejoined_when)) = (failed_primary, promotion.rejoins_when) {
        let is_promoted = steps.get(promote_index).and_then(|step| step.applied_when.check()).cloned();
        steps.extend(failover::delete_after_failover(situation, failed_primary, is_promoted, rejoined_when));
    }
    let last = steps.len().saturating_sub(1);
    steps.extend(promotion.after);
    if let Some(step) = steps.last_mut() {
        step.ensures.extend(awaited);
    }
    if failed_primary.is_none_or(|failed| !failed.node_ready) {
        steps.extend(rerouting.clone());
    }
    steps.extend(promotion.verify_write);
    let goal_reached_index = steps.len();
    if let Some(note) = failed_primary.and_then(|failed| failover::postponed_rejoin_note(situation, failed, to)) {
        notes.push(note);
    } else if let Some(failed) = failed_primary {
        steps.extend(failover::rejoin(situation, failed, promotion.rejoin, promotion.demote_on_return));
        steps.extend(if failed.node_ready || steps.len() > goal_reached_index { rerouting } else { Vec::new() });
    }
    steps.extend(promotion.records_safe_restart.then(|| record_safe_restart(situation, &from, now)));
    finish(&mut steps, to, request);
    let goal = Goal::Promote { from: Some(from), to: to.clone(), failover: failed_primary.is_some() };
    Plan {
        summary: promotion.summary,
        notes,
        interim_notes,
        unreachable,
        confirmations: failed_primary.map(failover::confirmations).unwrap_or_default(),
        write_pause: failed_primary.is_none().then_some(WritePause {
            limit: None,
            first,
            last,
            batch_from,
            blocked_steps: promotion.steps_until_commits,
        }),
        failed_at: failed_primary.and_then(|failed| failover::failed_at(situation, failed)),
        can_wait_from: failed_primary.filter(|failed_primary| !failed_primary.node_ready).map(|_| goal_reached_index),
        steps,
        ..situation.plan(id, now, goal, &request.allowed)
    }
}

/// Notes on the replicas that the plan does not attach to the new primary.
fn left_out_notes(situation: &Situation<'_>, unreachable: &[PodName], to: &PodName) -> Vec<String> {
    let outside = situation.topology.members_without_pod.value().into_iter().flatten();
    let outside = outside.filter(|_| situation.has_manual_roles()).map(|name| {
        format!("replica {name} is not a pod of the StatefulSet, and is not changed: make it replicate from {to}")
    });
    unreachable.iter().map(|replica| failover::unreachable_note(situation, replica, to)).chain(outside).collect()
}

/// Makes the first step repeat all checks, and applies `--step-timeout`.
fn finish(steps: &mut [Step], to: &PodName, request: &Promote) {
    if let Some(step) = steps.first_mut() {
        step.requires.push(Check::SafeToPromote { pod: to.clone() });
    }
    for step in steps {
        step.timeout = request.step_timeout.unwrap_or(step.timeout);
    }
}
