//! `rollout`

use crate::cli::flags::{PlanFlags, StepFlags};
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::restart;
use crate::workflow::operations::restart::Extent;
use crate::workflow::runner;
use crate::workflow::target::Name;

/// Arguments of `rollout`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Keep Kubernetes from restarting pods, before you change the template
  kubectl stateful rollout db --hold -n shop

  # Apply the changed template in the order of roles, or free a stuck rollout
  kubectl stateful rollout db -n shop

  # Go back to revision 1
  kubectl stateful rollout db --to-revision 1")]
pub(in crate::cli) struct Args {
    /// The StatefulSet, its Helm release, or any of its pods
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    /// Only set the update strategy to OnDelete; the next `rollout` restores it
    #[arg(long, conflicts_with_all = ["canary", "to_revision"])]
    hold: bool,
    /// Stop after the first member; the next `rollout` continues
    #[arg(long)]
    canary: bool,
    /// Return to an earlier template: its number in `kubectl rollout history`, or the name
    #[arg(long, value_name = "REVISION")]
    to_revision: Option<String>,
    #[command(flatten)]
    steps: StepFlags,
    #[command(flatten)]
    plan: PlanFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let extent = match (args.hold, args.canary) {
        (true, _) => Extent::Hold,
        (false, true) => Extent::Canary,
        (false, false) => Extent::All,
    };
    let settings = args.steps.added_to(args.plan.settings());
    runner::start(context, &settings, async |runner| {
        restart::rollout(
            runner,
            &Name::one(&args.names)?,
            extent,
            args.to_revision.as_deref(),
        )
        .await
    })
    .await
}
