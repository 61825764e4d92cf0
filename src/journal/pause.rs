//! The command that ends the pause of a stored run.

use super::JournalLocation;
use crate::model::{RunState, Snapshot, WayOut, WritePause};
use crate::plan::Run;
use crate::planner;

/// The pause of writes that a run is in. Without a snapshot, the journal alone decides the way out.
pub fn write_pause(
    run: &Run,
    location: JournalLocation,
    snapshot: Option<&Snapshot>,
) -> Option<WritePause> {
    let paused = run.paused_writes()?;
    let lost_node = snapshot.and_then(|snapshot| planner::lost_node_of_exchange(run, snapshot));
    let way_out = if lost_node.is_some() {
        WayOut::Undo
    } else {
        way_out(run, snapshot)?
    };
    Some(WritePause {
        set: run.plan.workload.name.clone(),
        run: run.plan.id.0.clone(),
        is_local: location == JournalLocation::Local,
        primary: paused.primary,
        way_out,
        lost_node,
    })
}

/// `None` if no command works without a decision of the user.
fn way_out(run: &Run, snapshot: Option<&Snapshot>) -> Option<WayOut> {
    if let Some(snapshot) = snapshot {
        if has_lost_candidate(run, snapshot) {
            return Some(WayOut::Undo);
        }
        match planner::migration_state(run, snapshot) {
            Some(RunState::NeedsOverride { .. }) => return None,
            Some(RunState::NeedsUndo) => return Some(WayOut::Undo),
            Some(_) => return Some(WayOut::Resume),
            None => {}
        }
    }
    if run.must_continue_for_writes() {
        Some(WayOut::Resume)
    } else {
        Some(WayOut::Undo)
    }
}

/// Whether the pod in which an exchange promotes the data was deleted.
fn has_lost_candidate(run: &Run, snapshot: &Snapshot) -> bool {
    let Some(candidate) = planner::promoting_pod(run) else {
        return false;
    };
    match snapshot.pod(&candidate.uid).value() {
        Some(Some(pod)) => pod.meta.deleting.is_some(),
        Some(None) => true,
        None => false,
    }
}
