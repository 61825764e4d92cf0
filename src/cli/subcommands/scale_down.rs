//! `scale-down`

use crate::cli::flags::{PlanFlags, StepFlags};
use crate::cli::values::parse_rate;
use crate::failure::Failure;
use crate::workflow::context::Context;
use crate::workflow::operations::scale;
use crate::workflow::operations::scale::Replicas;
use crate::workflow::runner;
use crate::workflow::target::Name;

/// Arguments of `scale-down`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Show the plan, ask for confirmation, run it
  kubectl stateful scale-down db --by 1 -n shop

  # Show the plan only
  kubectl stateful scale-down db --replicas 2 --dry-run

  # Also delete the PVCs of the removed pods
  kubectl stateful scale-down db --replicas 2 --delete-pvcs")]
pub(in crate::cli) struct Args {
    /// The StatefulSet, its Helm release, or a pod that must be among the removed ones
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    /// New number of replicas
    #[arg(long, value_name = "N", conflicts_with = "by")]
    replicas: Option<u32>,
    /// Number of replicas to remove [default: 1 if NAME is a pod]
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u32).range(1..))]
    by: Option<u32>,
    /// Fail unless the StatefulSet has N replicas now
    #[arg(long, value_name = "N")]
    current_replicas: Option<u32>,
    /// Allow scaling down to 0 replicas
    #[arg(long)]
    to_zero: bool,
    /// Delete the PVCs of the removed pods; asks for the name of each, unless --yes is given
    #[arg(long)]
    delete_pvcs: bool,
    /// Maximum rate at which a Kafka broker sends or receives reassigned partitions, in bytes per
    /// second [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    throttle: Option<u64>,
    #[command(flatten)]
    steps: StepFlags,
    #[command(flatten)]
    plan: PlanFlags,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let exactly = args.replicas.map(Replicas::Exactly);
    let replicas = exactly.or(args.by.map(Replicas::By));
    let request = scale::Down {
        replicas,
        current: args.current_replicas,
        to_zero: args.to_zero,
        delete_pvcs: args.delete_pvcs,
        throttle: args.throttle,
    };
    let settings = args.steps.added_to(args.plan.settings());
    runner::start(context, &settings, async |runner| {
        scale::down(runner, &Name::one(&args.names)?, &request).await
    })
    .await
}
