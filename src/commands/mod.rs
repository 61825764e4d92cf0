//! The subcommands, one per file.

pub mod adopt;
pub mod change;
pub mod cleanup;
pub mod complete;
pub mod completion;
pub mod debug;
pub mod diff;
pub mod drain;
pub mod engine_args;
pub mod exec;
mod journal_args;
mod manifest_args;
pub mod migrate;
mod names;
pub mod namespace_args;
mod plan_input;
pub mod promote;
pub mod rebuild;
pub mod records;
pub mod recreate;
pub mod report;
pub mod resize;
pub mod restart;
pub mod runs;
pub mod scale_down;
pub mod scale_up;
pub mod status;

use clap::Subcommand;
use clap::builder::PossibleValuesParser;

use crate::cluster::ConnectArgs;
use crate::execute::effects::debug::Shell;
use crate::failure::Failure;
use crate::model::{Allow, Overrides};
use crate::ui::Ui;

/// The global state of a command.
pub struct Context {
    /// How to reach the cluster.
    pub connect: ConnectArgs,
    /// The selected namespaces.
    pub namespaces: namespace_args::NamespaceArgs,
    /// The terminal.
    pub ui: Ui,
    /// Reads the clock. All times come from here, so tests can set them.
    pub now: fn() -> jiff::Timestamp,
    /// The result so far, for `-o json`.
    pub records: records::Records,
    /// The command of `debug`, and its result.
    pub(crate) shell: Shell,
}

/// Accepts the names of the engines.
fn engine_parser() -> PossibleValuesParser {
    PossibleValuesParser::new(crate::engines::ENGINES.iter().map(|engine| engine.name))
}

/// The flag of every command that can be refused.
#[derive(Clone, Debug, clap::Args)]
struct AllowArgs {
    /// Override the safety checks whose refusal names this word; the plan lists what that accepts
    #[arg(long, value_name = "RISK", value_enum, value_delimiter = ',')]
    allow: Vec<Allow>,
}

impl AllowArgs {
    fn overrides(&self) -> Overrides {
        Overrides::Given(self.allow.clone())
    }
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum PluginCommand {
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
    Restart(restart::RestartArgs),
    /// Apply a changed template by roles, or free a stuck rollout
    Rollout(restart::RolloutArgs),
    /// Apply the immutable fields of manifests while the pods keep running
    Recreate(recreate::Args),
    /// Continue an interrupted run
    Resume(runs::ResumeArgs),
    /// Undo the changes of a run
    Undo(runs::UndoArgs),
    /// List who has changed what, and with which result
    History(runs::HistoryArgs),
    /// Open the database's client on the primary, or run a command there
    Exec(exec::Args),
    /// Stop a member, and open a shell on its volumes
    Debug(debug::Args),
    /// Print a shell completion script
    Completion(completion::Args),
}

impl PluginCommand {
    /// Runs the command.
    ///
    /// # Errors
    /// If the command fails; the failure has the exit code.
    pub async fn run(self, context: &Context) -> Result<(), Failure> {
        let for_scripts = self
            .change_args()
            .filter(|args| args.data_format().is_some())
            .cloned();
        let result = match Box::pin(self.dispatch(context)).await {
            Ok(()) => Ok(()),
            Err(failure) => Err(names::look_in_deployments(failure, context).await),
        };
        if let Some(args) = for_scripts {
            context.print_result(result.as_ref().err(), args.is_dry_run());
        }
        result
    }

    fn change_args(&self) -> Option<&change::ChangeArgs> {
        Some(match self {
            Self::ScaleDown(args) => &args.plan.change,
            Self::ScaleUp(args) => &args.plan.change,
            Self::Promote(args) => &args.plan.change,
            Self::Migrate(args) => &args.plan.change,
            Self::Drain(args) => &args.plan.change,
            Self::Resize(args) => &args.rolling.plan.change,
            Self::Rebuild(args) => &args.plan.change,
            Self::Adopt(args) => &args.plan.change,
            Self::Cleanup(args) => &args.change,
            Self::Restart(args) => &args.args.rolling.plan.change,
            Self::Rollout(args) => &args.args.rolling.plan.change,
            Self::Debug(args) => &args.plan.change,
            Self::Recreate(args) => &args.change,
            Self::Resume(args) => &args.args.change,
            Self::Undo(args) => &args.args.change,
            Self::Status(_)
            | Self::Report(_)
            | Self::Diff(_)
            | Self::History(_)
            | Self::Exec(_)
            | Self::Completion(_) => {
                return None;
            }
        })
    }

    async fn dispatch(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::Status(args) => status::run(args, context).await,
            Self::Report(args) => Box::pin(report::run(args, context)).await,
            Self::Diff(args) => Box::pin(diff::run(args, context)).await,
            Self::Recreate(args) => Box::pin(recreate::run(args, context)).await,
            Self::ScaleDown(args) => Box::pin(scale_down::run(args, context)).await,
            Self::ScaleUp(args) => Box::pin(scale_up::run(args, context)).await,
            Self::Promote(args) => Box::pin(promote::run(args, context)).await,
            Self::Migrate(args) => Box::pin(migrate::run(args, context)).await,
            Self::Drain(args) => Box::pin(drain::run(args, context)).await,
            Self::Resize(args) => Box::pin(resize::run(args, context)).await,
            Self::Rebuild(args) => Box::pin(rebuild::run(args, context)).await,
            Self::Adopt(args) => Box::pin(adopt::run(args, context)).await,
            Self::Cleanup(args) => Box::pin(cleanup::run(args, context)).await,
            Self::Restart(args) => Box::pin(restart::restart(args, context)).await,
            Self::Rollout(args) => Box::pin(restart::rollout(args, context)).await,
            Self::Resume(args) => Box::pin(runs::resume(args, context)).await,
            Self::Undo(args) => Box::pin(runs::undo(args, context)).await,
            Self::History(args) => runs::list(args, context).await,
            Self::Exec(args) => Box::pin(exec::run(args, context)).await,
            Self::Debug(args) => Box::pin(debug::run(args, context)).await,
            Self::Completion(args) => completion::run(&args, context),
        }
    }
}
