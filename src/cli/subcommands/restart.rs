//! `restart`

use crate::cli::flags::{PlanFlags, StepFlags};
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::restart;
use crate::workflow::runner;
use crate::workflow::target::Name;

/// Arguments of `restart`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Restart the replicas one at a time, switch over, restart the old primary
  kubectl stateful restart db -n shop

  # Restart one member
  kubectl stateful restart db-1

  # Restart a primary that cannot switch over
  kubectl stateful restart db --allow downtime")]
pub(in crate::cli) struct Args {
    /// The StatefulSet or its Helm release, or the pod of one member
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    #[command(flatten)]
    steps: StepFlags,
    #[command(flatten)]
    plan: PlanFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let settings = args.steps.added_to(args.plan.settings());
    runner::start(context, &settings, async |runner| {
        restart::restart(runner, &Name::one(&args.names)?).await
    })
    .await
}
