//! The command that ends the pause of a stored run.

use super::JournalLocation;
use crate::model::{WayOut, WritePause};
use crate::planner::{InEffect, WayBack};

/// The pause of writes that a run is in. `None` also if no command of the run can end it: a
/// failover or a decision of the user is needed then.
pub fn write_pause(state: InEffect<'_>, location: JournalLocation) -> Option<WritePause> {
    let paused = state.paused_writes()?;
    let lost_node = state.lost_node();
    let way_out = match lost_node {
        Some(_) if state.way_back() == Some(WayBack::LastResort) => WayOut::Undo,
        Some(_) => return None,
        None => state.way_out()?,
    };
    let plan = &state.run.plan;
    Some(WritePause {
        set: plan.workload.name.clone(),
        run: plan.id.0.clone(),
        is_local: location == JournalLocation::Local,
        primary: paused.primary,
        way_out,
        lost_node,
    })
}
