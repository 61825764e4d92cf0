//! One file for each subcommand. It turns its flags into a request, and uses none of the others.

mod adopt;
mod cleanup;
pub mod completion;
mod debug;
mod diff;
mod drain;
mod exec;
mod history;
mod migrate;
mod promote;
mod rebuild;
mod recreate;
mod report;
mod resize;
mod restart;
mod resume;
mod rollout;
mod scale_down;
mod scale_up;
mod status;
mod undo;

use clap::Subcommand;

use crate::failure::Failure;
use crate::workflow::context::Context;

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(super) enum PluginCommand {
    /// Show the members, what is wrong, and what to type
    #[command(aliases = ["list", "get", "describe"])]
    Status(status::Args),
    /// Save what `status` reads, without secrets, for a ticket
    Report(report::Args),
    /// Show what new manifests would do to the running databases
    Diff(diff::Args),
    /// Remove members in order, each drained first
    ScaleDown(scale_down::Args),
    /// Add members, each in sync before the next
    ScaleUp(scale_up::Args),
    /// Change the primary: a planned switchover, or a failover
    #[command(aliases = ["switchover", "failover"])]
    Promote(promote::Args),
    /// Move members with their data to another node, class or size
    Migrate(migrate::Args),
    /// Prepare a node for a reboot or its removal
    Drain(drain::Args),
    /// Expand the volumes, or change CPU and memory, without a restart
    Resize(resize::Args),
    /// Give a broken member new volumes, filled from the others
    Rebuild(rebuild::Args),
    /// Start a member with an existing PVC, PV or snapshot
    Adopt(adopt::Args),
    /// Delete the old volumes and copies that other commands have kept
    Cleanup(cleanup::Args),
    /// Restart one member at a time, the primary after a switchover
    Restart(restart::Args),
    /// Apply a changed template by roles, or free a stuck rollout
    Rollout(rollout::Args),
    /// Apply the immutable fields of manifests while the pods keep running
    Recreate(recreate::Args),
    /// Continue an interrupted run
    Resume(resume::Args),
    /// Undo the changes of a run
    Undo(undo::Args),
    /// List who has changed what, and with which result
    History(history::Args),
    /// Open the database's client on the primary, or run a command there
    Exec(exec::Args),
    /// Stop a member, and open a shell on its volumes
    Debug(debug::Args),
    /// Print a shell completion script
    Completion(completion::Args),
}

impl PluginCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::Adopt(args) => Box::pin(adopt::run(args, context)).await,
            Self::Cleanup(args) => Box::pin(cleanup::run(args, context)).await,
            Self::Completion(args) => completion::run(&args, context),
            Self::Debug(args) => Box::pin(debug::run(args, context)).await,
            Self::Diff(args) => Box::pin(diff::run(args, context)).await,
            Self::Drain(args) => Box::pin(drain::run(args, context)).await,
            Self::Exec(args) => Box::pin(exec::run(args, context)).await,
            Self::History(args) => Box::pin(history::run(args, context)).await,
            Self::Migrate(args) => Box::pin(migrate::run(args, context)).await,
            Self::Promote(args) => Box::pin(promote::run(args, context)).await,
            Self::Rebuild(args) => Box::pin(rebuild::run(args, context)).await,
            Self::Recreate(args) => Box::pin(recreate::run(args, context)).await,
            Self::Report(args) => Box::pin(report::run(args, context)).await,
            Self::Resize(args) => Box::pin(resize::run(args, context)).await,
            Self::Restart(args) => Box::pin(restart::run(args, context)).await,
            Self::Resume(args) => Box::pin(resume::run(args, context)).await,
            Self::Rollout(args) => Box::pin(rollout::run(args, context)).await,
            Self::ScaleDown(args) => Box::pin(scale_down::run(args, context)).await,
            Self::ScaleUp(args) => Box::pin(scale_up::run(args, context)).await,
            Self::Status(args) => Box::pin(status::run(args, context)).await,
            Self::Undo(args) => Box::pin(undo::run(args, context)).await,
        }
    }
}
