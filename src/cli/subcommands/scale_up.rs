//! `scale-up`

use crate::cli::flags::{PlanFlags, StepFlags};
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::scale;
use crate::workflow::operations::scale::Replicas;
use crate::workflow::runner;
use crate::workflow::target::Name;

/// Arguments of `scale-up`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Add members until there are five
  kubectl stateful scale-up db --replicas 5 -n shop

  # Show the plan only
  kubectl stateful scale-up db --by 1 --dry-run

  # Start the new member empty, although its ordinal has an orphaned PVC
  kubectl stateful scale-up db --by 1 --delete-pvcs")]
pub(in crate::cli) struct Args {
    /// The StatefulSet, its Helm release, or any of its pods
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    /// New number of replicas
    #[arg(
        long,
        value_name = "N",
        required_unless_present = "by",
        conflicts_with = "by"
    )]
    replicas: Option<u32>,
    /// Number of replicas to add
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u32).range(1..))]
    by: Option<u32>,
    /// Delete the orphaned PVCs of the added pods, which then start empty; asks for the name of
    /// each, unless --yes is given
    #[arg(long)]
    delete_pvcs: bool,
    #[command(flatten)]
    steps: StepFlags,
    #[command(flatten)]
    plan: PlanFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let replicas = match args.replicas {
        Some(replicas) => Replicas::Exactly(replicas),
        None => Replicas::By(args.by.unwrap_or_default()),
    };
    let settings = args.steps.added_to(args.plan.settings());
    runner::start(context, &settings, async |runner| {
        scale::up(runner, &Name::one(&args.names)?, replicas, args.delete_pvcs).await
    })
    .await
}
