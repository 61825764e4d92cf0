//! The engine's steps before and after the downtime of a member.

use super::MemberVolumes;
use crate::analyze::facts::PodState;
use crate::engine::Maintenance;
use crate::model::{Objection, Verdict};
use crate::plan::{Check, MemberIs, SetHas, Step, Undo};
use crate::planner::checks::has_rejoined;
use crate::planner::{Situation, commits};

/// The engine's steps before and after the downtime of a member.
pub(super) struct MaintenanceSteps {
    /// Steps before the copy, so that their files are not copied during the downtime.
    pub(super) early: Vec<Step>,
    /// Steps before the node is cordoned, so that they are undone after it is uncordoned.
    pub(super) before: Vec<Step>,
    /// The checks that the member has rejoined on its old node.
    pub(super) rejoined_when: Vec<Check>,
    /// The checks that all members are ready again.
    pub(super) healthy_when: Vec<Check>,
    after: Vec<Step>,
}

impl MaintenanceSteps {
    /// Gets the maintenance steps from the engine.
    pub(super) fn of(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Self {
        let request = situation.maintenance_request(&member.row.pod);
        let Maintenance {
            objections: _,
            early,
            mut before,
            rejoined_when,
            after,
        } = situation
            .with_answers(|answers| (situation.engine.restart.maintenance)(answers, &request));
        let mut healthy_when = all_healthy(situation, member);
        healthy_when.extend(commits::check_after_restart(situation, &member.row.pod));
        let healthy_after_undo = healthy_after_undo(situation, member);
        let rejoined = match before.first_mut() {
            // The first step is undone last, so its undo waits for all members. They might not
            // become ready before that undo, if the engine has another sign that one has rejoined.
            Some(Step {
                undo: Undo::Reverse(last),
                ..
            }) if !rejoined_when.is_empty() => {
                last.ensures.extend(healthy_after_undo);
                rejoined_when
            }
            Some(_) | None => healthy_after_undo,
        };
        Self {
            early,
            before,
            rejoined_when: rejoined,
            healthy_when,
            after,
        }
    }

    /// Returns the steps after the downtime. Changes `wait` to end as soon as the member has
    /// rejoined, and moves its other checks to the last step, because the pod might become ready
    /// only after the engine's steps.
    pub(super) fn into_steps_after(self, wait: &mut Step) -> Vec<Step> {
        let mut after = self.after;
        if let Some(last) = after.last_mut() {
            last.ensures.extend(wait.ensures.iter().cloned());
            // Keep the check of `spec.replicas` in this step too: a change must be noticed
            // immediately.
            wait.ensures
                .retain(|check| matches!(check, Check::Set(SetHas::Replicas(_))));
            wait.ensures.extend(self.rejoined_when);
        }
        after
    }
}

/// The engine's objections to taking the member down.
pub(super) fn objections(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Objection> {
    let request = situation.maintenance_request(&member.row.pod);
    situation
        .with_answers(|answers| (situation.engine.restart.maintenance)(answers, &request))
        .objections
}

/// The checks at the end of an undo. It does not wait for a member that did not work before, and
/// accepts one that was promoted meanwhile.
fn healthy_after_undo(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Check> {
    let pod = &member.row.pod;
    if member.row.state != PodState::Ready {
        return Vec::new();
    }
    if !situation.engine.can_switch_over() {
        return all_healthy(situation, member);
    }
    let mut checks = vec![Check::Set(SetHas::ReadyPods(situation.workload.replicas))];
    if has_rejoined(situation, pod) == Verdict::Holds {
        checks.push(Check::Member(pod.clone(), MemberIs::Rejoined));
    }
    checks
}

/// Returns the checks that all members are ready and, if the engine reports it, have caught up.
pub(super) fn all_healthy(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Check> {
    let request = situation.maintenance_request(&member.row.pod);
    let rejoined = situation
        .with_answers(|answers| situation.engine.removal(answers, &request))
        .rejoined_when;
    std::iter::once(Check::Set(SetHas::ReadyPods(situation.workload.replicas)))
        .chain(rejoined)
        .collect()
}
