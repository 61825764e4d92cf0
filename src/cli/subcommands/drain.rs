//! `drain`

use crate::cli::flags::{CopyFlags, PlanFlags};
use crate::failure::Failure;
use crate::model::NodeName;
use crate::workflow::context::Context;
use crate::workflow::operations::drain;
use crate::workflow::runner;

/// Arguments of `drain`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Prepare node-3 for a reboot: local volumes stay where they are
  kubectl stateful drain node-3

  # Move all members off node-3 with their data
  kubectl stateful drain node-3 --for-good

  # Show what would happen to the members of one namespace
  kubectl stateful drain node-3 -n shop --dry-run")]
pub(in crate::cli) struct Args {
    /// The node; its members in all namespaces are drained, unless -n is given
    #[arg(value_name = "NODE")]
    node: String,
    /// The node will not come back: copy its local volumes to other nodes
    #[arg(long)]
    for_good: bool,
    #[command(flatten)]
    plan: PlanFlags,
    #[command(flatten, next_help_heading = "Options of --for-good")]
    copy: CopyFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let settings = args.plan.settings();
    runner::start(context, &settings, async |runner| {
        drain::run(
            runner,
            NodeName::typed(&args.node),
            args.for_good,
            args.copy.options(),
        )
        .await
    })
    .await
}
