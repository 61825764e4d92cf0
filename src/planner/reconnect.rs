//! Replicas that would connect to a restarted source only at their next retry.

use super::Situation;
use crate::model::PodName;
use crate::plan::{Check, MemberIs, SetHas, Step};

/// Returns `wait`, which waits for the new pod of a member, and then the engine's steps for its
/// replicas. The checks that depend on those replicas move to the last step.
pub(super) fn after(situation: &Situation<'_>, member: &PodName, mut wait: Step) -> Vec<Step> {
    let request = situation.maintenance_request(member);
    let mut steps =
        situation.with_answers(|answers| (situation.engine.restart.reconnect)(answers, &request));
    if let Some(last) = steps.last_mut() {
        defer_replica_checks(member, &mut wait, last);
    }
    steps.insert(0, wait);
    steps
}

/// Moves the checks that depend on the replicas of a member from `wait` to a `later` step.
pub(super) fn defer_replica_checks(member: &PodName, wait: &mut Step, later: &mut Step) {
    for check in std::mem::take(&mut wait.ensures) {
        if depends_on_replicas(&check, member) {
            later.ensures.push(check);
        } else {
            wait.ensures.push(check);
        }
    }
    later.timeout = later.timeout.max(wait.timeout);
}

fn depends_on_replicas(check: &Check, source: &PodName) -> bool {
    if let Check::Member(member, is) = check {
        return member != source || *is == MemberIs::Committing;
    }
    matches!(check, Check::Set(SetHas::ReadyPods(_)))
}
