//! Plans the commands in advice that did not come from the planner, for the present state.

use super::Runner;
use crate::model::Objection;
use crate::phrase::Text;
use crate::plan::Plan;
use crate::planner::Situation;
use crate::suggestions::{check_advice, check_fixes};
use crate::workflow::reader::Reader;

/// Calls `check` with the present state; not at all if the database cannot be read.
async fn check_now(reader: &Reader<'_>, check: impl FnOnce(&Situation<'_>)) {
    if let Ok(snapshot) = Box::pin(reader.read_for_failover()).await
        && let Ok(situation) = reader.situation(&snapshot)
    {
        check(&situation);
    }
}

/// The hint after the check of its command.
pub(crate) async fn planned_hint(reader: &Reader<'_>, mut hint: Text) -> Text {
    check_now(reader, |now| hint = check_advice(now, &hint, &[])).await;
    hint
}

impl Runner<'_> {
    /// The same for the fixes of objections to a plan. Most have no command, and cost no request.
    pub(super) async fn plan_fixes(&self, objections: &mut [Objection], plan: &Plan) {
        let mut fixes = objections.iter().filter_map(|one| one.fix.as_ref());
        if fixes.any(Text::starts_with_own_change) {
            check_now(&self.reader_of(plan), |now| check_fixes(now, objections)).await;
        }
    }
}
