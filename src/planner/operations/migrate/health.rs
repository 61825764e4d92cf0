//! The checks with which a migration and its undo end.

use super::MemberVolumes;
use crate::analyze::facts::PodState;
use crate::model::Verdict;
use crate::plan::{Check, MemberIs, SetHas};
use crate::planner::Situation;
use crate::planner::parts::commits;
use crate::planner::parts::downtime::Downtime;
use crate::planner::parts::rejoined::has_rejoined;

/// The checks that the member has caught up, and that commits are confirmed again. Other members
/// may be down, and the run cannot change that.
pub(super) fn after_move(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Check> {
    let mut checks = rejoined_when(situation, member);
    checks.extend(commits::check_after_restart(situation, &member.row.pod));
    // The replicas of a primary are ready before they have found its new pod.
    if situation.is_primary(&member.row.pod) && situation.topology.has_manual_roles() {
        let others = situation.rows().map(|row| &row.pod);
        for replica in others.filter(|pod| **pod != member.row.pod) {
            if has_rejoined(situation, replica) == Verdict::Passes {
                checks.push(Check::Member(replica.clone(), MemberIs::Rejoined));
            }
        }
    }
    checks
}

/// The checks that the member is back on its old node. An undo does not wait for a member that did
/// not work before, nor for the others, and accepts one that was promoted meanwhile.
pub(super) fn after_undo(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    downtime: &Downtime<'_>,
) -> Vec<Check> {
    let pod = &member.row.pod;
    let mut checks = downtime.rejoined_when().to_vec();
    if checks.is_empty() && member.row.state == PodState::Ready {
        checks.push(Check::Member(pod.clone(), MemberIs::Ready));
        if !situation.engine.can_switch_over() {
            checks.extend(rejoined_when(situation, member));
        } else if has_rejoined(situation, pod) == Verdict::Passes {
            checks.push(Check::Member(pod.clone(), MemberIs::Rejoined));
        }
    }
    checks
        .into_iter()
        .map(|check| unless_scaled_down(situation, check))
        .collect()
}

/// An undo must remove the copy and the taint even if the member was scaled away, and never becomes
/// ready.
pub(super) fn unless_scaled_down(situation: &Situation<'_>, check: Check) -> Check {
    let is_scaled_down = Check::Set(SetHas::FewerReplicas(situation.workload.replicas));
    Check::Unless {
        exception: Box::new(is_scaled_down),
        check: Box::new(check),
    }
}

fn rejoined_when(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Check> {
    let request = situation.maintenance_request(&member.row.pod);
    situation
        .with_answers(|answers| situation.engine.removal(answers, &request))
        .rejoined_when
}
