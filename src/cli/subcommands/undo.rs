//! `undo`

use crate::cli::flags::RunFlags;
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::undo;
use crate::workflow::runner;

/// Arguments of `undo`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Revert the latest run of db
  kubectl stateful undo db -n shop

  # Show the plan only
  kubectl stateful undo db --dry-run

  # Close an unfinished run, and keep its changes
  kubectl stateful undo db --abandon")]
pub(in crate::cli) struct Args {
    /// Abandon an unfinished run or undo: skip its remaining steps, and keep the changes made so
    /// far
    #[arg(long, conflicts_with_all = ["allow", "volume"])]
    abandon: bool,
    #[command(flatten)]
    stored: RunFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let RunFlags {
        names, run, volume, ..
    } = &args.stored;
    let settings = args.stored.settings();
    runner::start(context, &settings, async |runner| {
        if args.abandon {
            return undo::abandon(runner, names, run.as_deref()).await;
        }
        undo::run(runner, names, run.as_deref(), *volume).await
    })
    .await
}
