//! What follows in a command with several runs, from the situation and from what was confirmed.
//!
//! They ask for consent in two ways, on purpose:
//!
//! - `rolling` and `drain` ask once, for an outline. In `rolling` it covers the actions that it
//!   lists, with any candidate. In `drain` it covers plans of the same kind, because an exchange
//!   changes which member is on the node.
//! - `tasks` asks for each plan: the downtime or the source of a copy is known only after the run
//!   before it. The rebuilds of fenced members have no downtime, so `rebuild` asks once for all.
//!
//! After an outline, only the overrides that it has listed apply, and a switchover with a new
//! caveat asks again.

pub mod drain;
pub mod rolling;
pub mod tasks;
#[cfg(test)]
mod tests;

use std::time::Duration;

use super::Refusal;

/// How long a confirmed run may be refused before the command stops: PDBs and replicas need a
/// moment to recover from the previous run.
pub const SETTLE_TIME: Duration = Duration::from_secs(60);

/// What follows in a sequence.
#[derive(Debug, PartialEq, Eq)]
pub enum Decision<A> {
    Run(A),
    /// It is refused, but the members may only need this much time after the run before.
    Wait(Refusal, Duration),
    Refuse(Refusal),
    /// The cluster needs something that the user has not confirmed.
    Unconfirmed(String),
    Done,
}

/// The reason of [`Decision::Unconfirmed`].
pub fn not_in_outline(action: &impl std::fmt::Display) -> String {
    format!("the cluster has changed, and the next action is not in the confirmed plan: {action}")
}
