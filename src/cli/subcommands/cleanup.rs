//! `cleanup`

use crate::cli::flags::{ChangeFlags, EngineFlags};
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::cleanup;
use crate::workflow::runner;
use crate::workflow::target::Name;

/// Arguments of `cleanup`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # List the old volumes of db with their contents, ask once, and delete them
  kubectl stateful cleanup db -n shop

  # Delete only those of db-1
  kubectl stateful cleanup db-1

  # Only list the old volumes of all namespaces
  kubectl stateful cleanup -A --dry-run")]
pub(in crate::cli) struct Args {
    /// The database, a StatefulSet, one of its pods, or pvc/NAME
    #[arg(
        value_name = "NAME|POD",
        num_args = 1..=2,
        required_unless_present_any = ["all", "all_namespaces"]
    )]
    names: Vec<String>,
    /// All StatefulSets and PVCs of the namespace; -A implies it
    #[arg(long, conflicts_with = "names")]
    all: bool,
    #[command(flatten)]
    engine: EngineFlags,
    #[command(flatten)]
    change: ChangeFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let settings = args.change.settings(args.engine.queries());
    runner::start(context, &settings, async |runner| {
        if args.names.is_empty() {
            return cleanup::run_for_all(runner).await;
        }
        cleanup::run(runner, &Name::one(&args.names)?).await
    })
    .await
}
