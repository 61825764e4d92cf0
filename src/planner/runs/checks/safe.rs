//! The safety checks of each command, evaluated again right before its step.

use crate::model::{Objection, PodName, Rule, Verdict};
use crate::phrase::few;
use crate::plan::{Check, Effect, Goal, ObjectRef, Plan, RequiredReads, SafeTo};
use crate::planner::Situation;
use crate::planner::operations::promote::{self, loss};
use crate::planner::operations::scale::objections::{check_data_kept, scale_down_objections};
use crate::planner::operations::scale::{down, unstarted, up};
use crate::planner::operations::{drain, migrate, restart};
use crate::planner::parts::objections::check_other_copies;
use crate::planner::parts::stop;

pub(super) fn describe(to: &SafeTo) -> String {
    match to {
        SafeTo::Remove(pod) => format!("{pod} is safe to remove"),
        SafeTo::RemoveUnstarted(pods) => format!("no server has run in {}", few(pods)),
        SafeTo::Add { pod, .. } => format!("{pod} is safe to add"),
        SafeTo::Promote(pod) | SafeTo::ContinuePromotion(pod) => {
            format!("{pod} is safe to promote")
        }
        SafeTo::Lose { .. } => "the data loss has not grown".to_owned(),
        SafeTo::Move {
            pod,
            to: Some(node),
            ..
        } => format!("{pod} is safe to migrate to {node}"),
        SafeTo::Move { pod, to: None, .. } => format!("{pod} is safe to migrate to another node"),
        SafeTo::Empty(pod) => format!("other members have all data of {pod}"),
        SafeTo::Stop { pod, .. } => format!("{} is safe to stop", pod.name),
    }
}

pub(super) fn reads(to: &SafeTo) -> RequiredReads {
    let everything = RequiredReads {
        everything: true,
        ..RequiredReads::default()
    };
    match to {
        SafeTo::Remove(_) | SafeTo::Add { .. } => RequiredReads {
            usage: true,
            ..everything
        },
        SafeTo::RemoveUnstarted(_) | SafeTo::Promote(_) | SafeTo::Stop { .. } => everything,
        SafeTo::ContinuePromotion(_) | SafeTo::Lose { .. } => RequiredReads {
            data_loss: true,
            ..everything
        },
        // The decision to start a member elsewhere depends on the state of its node and its
        // attachments.
        SafeTo::Move { .. } => RequiredReads {
            attachments: true,
            usage: true,
            ..everything
        },
        SafeTo::Empty(_) => super::roles::reads(),
    }
}

pub(super) fn judge(situation: &Situation<'_>, plan: &Plan, to: &SafeTo) -> Verdict {
    let objections = match to {
        SafeTo::Remove(pod) => return is_safe_to_remove(situation, pod, plan),
        SafeTo::RemoveUnstarted(pods) => {
            (plan.overrides()).remaining(unstarted::objections(situation, pods))
        }
        SafeTo::Lose { pod, transactions } => {
            return loss::is_loss_at_most(situation, plan, pod, *transactions);
        }
        SafeTo::Add {
            pod,
            revision,
            deletes_pvcs,
        } => up::recheck(situation, plan, pod, revision, *deletes_pvcs),
        SafeTo::Promote(pod) => promote::recheck(situation, pod, plan),
        SafeTo::ContinuePromotion(pod) => promote::new_risks(situation, pod, plan),
        SafeTo::Move {
            pod,
            to,
            is_drained,
        } => migrate::recheck(situation, pod, to.as_ref(), *is_drained, plan),
        SafeTo::Empty(pod) => Vec::from_iter(check_other_copies(situation, pod)),
        SafeTo::Stop { pod, is_prepared } => {
            plan.overrides()
                .remaining(recheck_stop(situation, plan, pod, *is_prepared))
        }
    };
    Verdict::from_iter(objections)
}

/// Each command has its own reasons against a stop.
fn recheck_stop(
    situation: &Situation<'_>,
    plan: &Plan,
    pod: &ObjectRef,
    is_prepared: bool,
) -> Vec<Objection> {
    if let Goal::Evict { moves, .. } = plan.goal {
        return stop::recheck(situation, plan, pod, is_prepared, |row| {
            drain::check_eviction(situation, row, moves, false)
        });
    }
    if plan.debug_target().is_some() {
        return stop::recheck(situation, plan, pod, is_prepared, |row| {
            restart::check_debugged_member(situation, row)
        });
    }

    let Some(rolling) = plan.rolling().cloned() else {
        return vec![Rule::Condition.permanent("the plan is not part of a restart")];
    };
    let restart = restart::Restart {
        rolling,
        overrides: plan.overrides(),
    };
    let mut found = restart::check_database(situation, &restart);
    found.extend(stop::recheck(situation, plan, pod, is_prepared, |row| {
        restart::check_next(situation, &restart, row)
    }));
    found
}

/// Runs the safety checks of a removal again. Only the highest ordinal can be removed.
fn is_safe_to_remove(situation: &Situation<'_>, pod: &PodName, plan: &Plan) -> Verdict {
    let set = situation.workload;
    let highest = set
        .ordinals()
        .next_back()
        .map(|ordinal| set.pod_name(ordinal));
    if highest.as_ref() != Some(pod) {
        return Verdict::broken(format!(
            "{pod} does not have the highest ordinal of {} replicas",
            set.replicas
        ));
    }

    // If the whole database stops, the members that remain for a moment need no replica and no
    // quorum.
    let stops_all = matches!(plan.goal, Goal::ScaleDown { to: 0, .. })
        && situation.remaining(0).next().is_none();
    let replicas = if stops_all {
        0
    } else {
        set.replicas.saturating_sub(1)
    };
    let last_replicas = if let Goal::ScaleDown { to, .. } = plan.goal {
        to
    } else {
        replicas
    };
    // Members that the plan removes later need not work.
    let mut objections = scale_down_objections(situation, last_replicas);
    let removal = down::removal(situation, pod, replicas, last_replicas, None);
    if removal.still_empty.is_some() && !expects_member(plan, pod) {
        return Verdict::broken(format!(
            "{pod} has joined its cluster since the plan was made"
        ));
    }

    objections.extend(removal.objections);
    if !plan
        .steps()
        .any(|step| matches!(step.effect, Effect::DeleteClaim { .. }))
    {
        objections.extend(check_data_kept(situation, last_replicas));
    }
    Verdict::from_iter(plan.overrides().remaining(objections))
}

/// Whether a plan takes the member of a pod out of its cluster. It does not if the member was out
/// already.
fn expects_member(plan: &Plan, pod: &PodName) -> bool {
    let steps = plan.steps().filter(|step| {
        step.requires
            .contains(&Check::Safe(SafeTo::Remove(pod.clone())))
    });
    steps
        .flat_map(|step| &step.requires)
        .any(|check| matches!(check, Check::StillEmpty(_)))
}
