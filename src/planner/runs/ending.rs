//! Whether a plain `resume` can end a run that has stopped, and what ends it otherwise. `status`
//! and the hints of a failure both ask here.

use super::in_effect::InEffect;
use super::undo::{reverts_nothing, undo};
use crate::model::RunState;
use crate::planner::operations::migrate::migration_state;

impl InEffect<'_> {
    /// What the run needs, given its objects and the reason of its stop.
    pub fn ending(&self) -> RunState {
        self.snapshot
            .and_then(|snapshot| migration_state(self.run, snapshot))
            .or_else(|| self.state_with_outdated_plan())
            .or_else(|| self.state_with_replaced_member())
            .unwrap_or(RunState::NeedsResume)
    }

    /// Whether the run may end where it is: it keeps no writes down, and has no PVC in parts.
    pub(super) fn may_be_abandoned(&self) -> bool {
        self.paused_writes().is_none() && self.claims_in_replacement().is_empty()
    }

    fn state_with_outdated_plan(&self) -> Option<RunState> {
        let run = self.run;
        if !run.has_outdated_plan() {
            return None;
        }
        let undo = undo(run, run.plan.id.clone(), run.plan.made_at);
        if run.needs_new_plan() && !reverts_nothing(&undo) {
            return Some(RunState::NeedsUndo);
        }
        self.may_be_abandoned().then_some(RunState::NeedsAbandon)
    }
}
