//! Turns a snapshot and a request into a plan, or into the reasons to refuse it. Pure functions.
//!
//! ```text
//! Snapshot -> Situation  the StatefulSet with its analysis and its engine
//!             objections   reasons to refuse a smaller StatefulSet
//!             scale_down   the plan of a scale-down
//!             scale_up     the plan of a scale-up
//!             promote      the candidates and the plan of a promotion
//!             recover      the plans for a cluster without a majority
//!             migrate      the plan of a migration
//!             adopt        the plans that read an existing volume, and give it to a member
//!             restart      the order and the plans of a rolling restart
//!             debug        the plan for a shell on the volumes of a member, and its undo
//!             drain        what each member on a node needs, and the plans for that
//!             resize       the plans for larger volumes, another template, and CPU and memory
//!             recreate     the plan for other immutable fields
//!             checks       whether a check holds
//! Plan     -> verified     whether the operation was tested on a real cluster of the engine
//!             scope        whether it changes only its own StatefulSet
//! Run      -> undo         the plan that reverts a run
//! ```

mod access;
pub mod adopt;
mod checks;
mod commits;
mod configuration;
mod consumers;
mod crash_loop;
mod dead_node;
pub mod debug;
mod downtime;
mod draft;
pub mod drain;
mod early_route;
mod gitops;
mod helper;
mod hold;

mod migrate;
mod objections;
mod pooler;
mod promote;
mod recover;
pub mod recreate;
mod rejected_login;
mod resize;
mod restart;
mod scale;
mod scope;
pub mod session;
mod situation;
mod stop;
mod undo;
mod verified;

use crate::model::Objection;
use crate::plan::Timeout;
pub use checks::{current_pod, data_loss_probe, judge, possible_other_primary, writable_replica};
pub use dead_node::{Awaited, lost_node_of_exchange};
pub use gitops::rollout_hold_note;
pub use hold::why_pod_must_be_replaced;
pub use migrate::{
    Cleanup, Migrate, Strategy, choose_volume, cleanup, members_with_leftovers, migrate,
    migration_state, successor,
};
pub use pooler::can_pause_clients;
pub use promote::checks::check_failover_permitted;
pub use promote::{
    Candidate, Choice, Method, Promote, candidates, choose_method, measure_data_loss, no_replica,
    promote, promoted_set,
};
pub use recover::{Position, Source, positions};
pub use resize::{
    ContainerResize, ContainerSizes, check_fit, plan_recreation, resize_containers, storage_notes,
    usage_probe,
};
pub use restart::{
    Action, Cost, Restart, Schedule, cost_of_actions, outline, plan_action, select_pods,
    upgrade_notes,
};
pub use scale::down::{ScaleDown, scale_down};
pub use scale::up::{ScaleUp, scale_up};
pub use scope::{out_of_scope, scope_reads, validate};
pub use situation::Situation;
pub use stop::{outage_note, redundancy_note};
pub use undo::{
    check_reversible, leaves_primary_fenced, lost_source, promoting_pod, stopped_by_undo, undo,
    undo_risks, undo_with_downtime, way_back,
};
pub use verified::{require_verified_engine, unverified_objection};

/// How long a member may take to start and to become ready. That may include the attachment of its
/// volumes, and a crash recovery.
const START_SECONDS: u64 = 600;

/// [`START_SECONDS`] as the timeout of a step.
const START_TIMEOUT: Timeout = Timeout::seconds(START_SECONDS);

/// The reasons why an operation is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The operation, for the heading of the refusal: "statefulset/db in shop, 3 -> 1 replicas".
    pub operation: String,
    /// The reasons, without duplicates.
    pub objections: Vec<Objection>,
}
