//! Turns a snapshot and a request into a plan, or into the reasons to refuse it. Pure functions.
//!
//! ```text
//! sequences   decides what follows in a command with several runs
//! runs        serves a stored run: judges its checks, limits its scope, plans its undo
//! operations  one module for each command, which makes its plan
//! parts       the steps and rules that commands share, such as the downtime of a member
//! situation   one StatefulSet with its analysis and its engine
//! ```
//!
//! Each of the five uses only those below it, and the modules of a folder form no cycle.
//! `tests/it/architecture.rs` checks both.

mod operations;
mod parts;
mod runs;
pub mod sequences;
mod situation;
#[cfg(test)]
mod tests;

use crate::model::Objection;
use crate::plan::Timeout;
pub use operations::migrate::{
    Cleanup, Migrate, Strategy, cleanup, ending_users, members_to_measure, members_with_leftovers,
    migrate, successor,
};
pub use operations::promote::checks::check_failover_permitted;
pub use operations::promote::recover::{Position, Source, positions};
pub use operations::promote::{
    Candidate, Choice, Comparison, Method, Promote, candidates, choose_method, compare_replicas,
    measure_data_loss, no_candidate_refusal, no_replica, promote, promoted_set,
    restarting_replicas,
};
pub use operations::recreate::{self, plan_recreation};
pub use operations::resize::{ContainerResize, ContainerSizes, resize_containers};
pub use operations::restart::storage::{check_fit, storage_notes, storage_state, usage_probe};
pub use operations::restart::{
    Action, Cost, Restart, Schedule, cost_of_actions, outline, plan_action, select_pods,
    upgrade_notes,
};
pub use operations::scale::down::{ScaleDown, scale_down};
pub use operations::scale::kept::rejected_member;
pub use operations::scale::named::{refuse_other_pod, removed_members};
pub use operations::scale::up::{ScaleUp, scale_up};
pub use operations::{adopt, debug, drain, session, snapshot};
pub use parts::files::{FilesFate, STARTED_EMPTY};
pub use parts::gitops::rollout_freeze_note;
pub use parts::hold::{has_node_of_its_own, why_pod_must_be_replaced};
pub use parts::pooler::can_pause_clients;
pub use parts::rejoined::{is_locked_out, out_of_sync};
pub use parts::stop::{outage_note, redundancy_note};
pub use parts::verified::{require_verified_engine, unverified_objection};
pub use runs::checks::{
    current_pod, data_loss_probe, files_fate, judge, possible_other_primary, writable_replica,
};
pub use runs::in_effect::InEffect;
pub use runs::requests::{
    Choices, finish, has_copy_pods, requested_undo, resumed, with_confirmations,
};
pub use runs::scope::{out_of_scope, scope_reads, validate};
pub use runs::undo::{
    WayBack, check_reversible, leaves_primary_fenced, lost_source, promoting_pod, stopped_by_undo,
    undo, undo_risks, undo_with_downtime, way_back,
};
pub use runs::waits::{Awaited, Delay, EVENTS_AFTER, Watch};
pub use situation::Situation;

/// How long a member may take to start and to become ready. That may include the attachment of its
/// volumes, and a crash recovery.
const START_SECONDS: u64 = 600;

/// [`START_SECONDS`] as the timeout of a step.
const START_TIMEOUT: Timeout = Timeout::seconds(START_SECONDS);

/// The timeout for a controller to react.
const CONTROLLER_TIMEOUT: Timeout = Timeout::seconds(120);

/// The reasons why an operation is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The operation, for the heading of the refusal: "statefulset/db in shop, 3 -> 1 replicas".
    pub operation: String,
    /// The reasons, without duplicates.
    pub objections: Vec<Objection>,
}

impl Refusal {
    pub(crate) fn new(operation: String, objections: Vec<Objection>) -> Self {
        Self {
            operation,
            objections,
        }
    }
}
