//! The prediction of a downtime: the stop, the work while the member is down, and the start.

use super::ask_engine;
use crate::model::PodName;
use crate::phrase::duration;
use crate::plan::{Estimate, Returns};
use crate::planner::Situation;
use crate::planner::parts::early_route;

/// The end of an idle server, the report of its kubelet, and the next pod from the controller.
const STOP_SECONDS: u64 = 3;

/// The start of an empty server whose image is on the node.
const MIN_START_SECONDS: u64 = 2;

/// A pod that took longer has probably been ready before, or has waited for something else.
const MAX_START_SECONDS: u64 = 600;

/// The speed with which a server saves or loads its memory, in bytes per second.
const MEMORY_SPEED: u64 = 100 << 20;

/// What happens between the stop and the start.
#[derive(Clone, Copy)]
pub(crate) enum WhileDown {
    Nothing,
    /// Its PVCs get the volumes of another member.
    Exchange,
    /// The last changes are copied.
    FinalPass,
    /// Its volumes are copied completely.
    WholeCopy,
    /// Its volumes are attached to another node.
    Reattachment,
}

impl WhileDown {
    fn seconds(self) -> u64 {
        match self {
            Self::Nothing | Self::Reattachment => 0,
            Self::Exchange | Self::FinalPass | Self::WholeCopy => Estimate::REBIND_SECONDS,
        }
    }

    /// The part that no plan can know.
    fn open_part(self) -> Option<&'static str> {
        match self {
            Self::Nothing | Self::Exchange => None,
            Self::FinalPass => Some("a read of the changed files, which is measured first"),
            Self::WholeCopy => Some("the copy of all its data"),
            Self::Reattachment => Some("the time to detach and attach its volumes"),
        }
    }
}

/// Predicts the stop and the start of a member from its last start and its present data.
pub(crate) fn estimate(situation: &Situation<'_>, member: &PodName, returns: Returns) -> Estimate {
    let engine = ask_engine(situation, member, returns);
    // The last start may have had less data.
    let load_seconds = engine.loaded_bytes / MEMORY_SPEED;
    let with_data = (load_seconds > 0).then_some(MIN_START_SECONDS + load_seconds);
    Estimate {
        stop_seconds: STOP_SECONDS + engine.saved_bytes / MEMORY_SPEED,
        start_seconds: last_start_seconds(situation, member).max(with_data),
    }
}

/// Continues a sentence about a pause that lasts until the new pod of a member is ready. Empty if
/// nothing is known about its length.
pub(crate) fn describe(situation: &Situation<'_>, member: &PodName, work: WhileDown) -> String {
    let returns = if matches!(work, WhileDown::Exchange) {
        Returns::Exchanged
    } else {
        Returns::Unchanged
    };
    let Estimate {
        stop_seconds,
        start_seconds,
    } = estimate(situation, member, returns);
    let known = start_seconds.map(|start| duration(stop_seconds + work.seconds() + start));
    let length = match (known, work.open_part()) {
        (Some(known), Some(open)) => format!(" (about {known}, plus {open})"),
        (Some(known), None) => format!(" (about {known})"),
        (None, Some(open)) => format!(" (its restart, plus {open})"),
        (None, None) => String::new(),
    };
    length + &early_route::saving(situation, member).unwrap_or_default()
}

/// The time from the creation of the present pod until it was ready.
fn last_start_seconds(situation: &Situation<'_>, member: &PodName) -> Option<u64> {
    let pod = situation.pod(member)?;
    if !pod.is_ready() || pod.container_states.iter().any(|state| state.restarts > 0) {
        return None;
    }
    let ready = pod.conditions.iter().find(|found| found.kind == "Ready")?;
    let seconds = ready.since?.duration_since(pod.meta.created?).as_secs();
    let seconds = u64::try_from(seconds).ok()?;
    (1..=MAX_START_SECONDS)
        .contains(&seconds)
        .then_some(seconds)
}
