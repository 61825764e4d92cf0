//! Plans the commands in advice that did not come from the planner, for the present state.

use super::Runner;
use crate::model::Objection;
use crate::phrase::Text;
use crate::plan::Plan;
use crate::suggestions::{check_advice, check_fixes};
use crate::workflow::reader::Reader;

/// The hint after the check of its command; as it is if the database cannot be read.
pub(crate) async fn planned_hint(reader: &Reader<'_>, hint: Text) -> Text {
    let Ok(snapshot) = Box::pin(reader.read_for_failover()).await else {
        return hint;
    };
    match reader.situation(&snapshot) {
        Ok(situation) => check_advice(&situation, &hint, &[]),
        Err(_) => hint,
    }
}

impl Runner<'_> {
    /// The same for the fixes of objections to a plan. Most have no command, and cost no request.
    pub(super) async fn plan_fixes(&self, objections: &mut [Objection], plan: &Plan) {
        let mut fixes = objections.iter().filter_map(|one| one.fix.as_ref());
        if !fixes.any(Text::starts_with_own_change) {
            return;
        }
        let reader = self.reader_of(plan);
        if let Ok(snapshot) = Box::pin(reader.read_for_failover()).await
            && let Ok(situation) = reader.situation(&snapshot)
        {
            check_fixes(&situation, objections);
        }
    }
}
