//! The next action of a rolling restart.

use std::time::Duration;

use super::{Decision, not_in_outline};
use crate::model::Objection;
use crate::plan::{Plan, Summary, Timeout};
use crate::planner::Situation;
use crate::planner::operations::restart::{Action, Restart, outline};

/// How long the next action may wait for the other members, in addition to `minReadySeconds`.
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);

/// Chooses the next action, and returns it with its position among those that were `shown` and
/// have not run.
pub fn next(
    situation: &Situation<'_>,
    restart: &Restart,
    shown: &[Action],
) -> Decision<(Action, usize)> {
    let schedule = match outline(situation, restart) {
        Ok(schedule) => schedule,
        Err(refusal) if refusal.objections.iter().any(Objection::is_lasting) => {
            return Decision::Refuse(refusal);
        }
        Err(refusal) => {
            let timeout = restart
                .rolling
                .step_timeout
                .map_or(WAIT_TIMEOUT, Timeout::duration);
            let sets = situation.statefulsets();
            let min_ready = sets.map(|set| set.min_ready_seconds).max().unwrap_or(0);
            return Decision::Wait(refusal, timeout + Duration::from_secs(min_ready.into()));
        }
    };
    let Some(action) = schedule.actions.into_iter().next() else {
        return Decision::Done;
    };
    match shown.iter().position(|one| action.is_covered_by(one)) {
        Some(position) => Decision::Run((action, position)),
        None => Decision::Unconfirmed(why_unconfirmed(&action)),
    }
}

/// The plan of a copy as an action. The outline has the summary and the notes once for all members.
pub fn copy_as_action(plan: Plan) -> Plan {
    Plan {
        summary: Summary::default(),
        notes: Vec::new(),
        ..plan
    }
}

fn why_unconfirmed(action: &Action) -> String {
    match action {
        Action::Freeze => {
            "another user or controller reverted the update strategy or the template, \
             so the StatefulSet controller may now restart the primary without a \
             switchover"
                .to_owned()
        }
        Action::Recreate => "the StatefulSet has its old template again: another user or \
                             controller created it first, or the API server refused the new one"
            .to_owned(),
        Action::CreatePod(_)
        | Action::Restart { .. }
        | Action::Switchover { .. }
        | Action::Release
        | Action::Copy(_)
        | Action::Expand => not_in_outline(action),
    }
}
