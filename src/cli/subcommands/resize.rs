//! `resize`

use std::time::Duration;

use crate::cli::flags::{PlanFlags, StepFlags, TemplateFlags};
use crate::cli::values::parse_volume_size;
use crate::cluster::parse_duration;
use crate::failure::Failure;
use crate::model::parse_quantity;
use crate::plan::{Resources, StorageChange};
use crate::workflow::context::Context;
use crate::workflow::operations::resize;
use crate::workflow::runner;
use crate::workflow::settings::to_timeout;
use crate::workflow::target::Name;

/// Arguments of `resize`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Expand all volumes of db, and their template
  kubectl stateful resize db --size 200Gi -n shop

  # Expand one of several volumes, after a snapshot
  kubectl stateful resize db --size 200Gi --pvc data --snapshot

  # Change CPU and memory without a restart
  kubectl stateful resize db --cpu 4 --memory 16Gi")]
pub(in crate::cli) struct Args {
    /// The StatefulSet, its Helm release, or any of its pods
    #[arg(value_name = "NAME", required = true, num_args = 1..=2)]
    names: Vec<String>,
    /// New size of the volumes, for example 200Gi
    #[arg(
        long,
        value_name = "SIZE",
        value_parser = parse_volume_size,
        required_unless_present_any = ["cpu", "memory"]
    )]
    size: Option<u64>,
    #[command(flatten)]
    template: TemplateFlags,
    /// Restart the members whose file system has not grown this long after their disk [default: 3m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    restart_after: Option<Duration>,
    /// New CPU of the database container; without LIMIT, a limit that equals the request follows it
    #[arg(
        long,
        value_name = "REQUEST[:LIMIT]",
        value_parser = |text: &str| parse_amounts(text, 0.001),
        conflicts_with_all = VOLUME_FLAGS
    )]
    cpu: Option<Amounts>,
    /// New memory of the database container, like --cpu
    #[arg(
        long,
        value_name = "REQUEST[:LIMIT]",
        value_parser = |text: &str| parse_amounts(text, 1e6),
        conflicts_with_all = VOLUME_FLAGS
    )]
    memory: Option<Amounts>,
    #[command(flatten)]
    steps: StepFlags,
    #[command(flatten)]
    plan: PlanFlags,
}

const VOLUME_FLAGS: [&str; 4] = ["size", "pvc", "only_pvcs", "restart_after"];

/// A request, and perhaps a limit.
type Amounts = (String, Option<String>);

fn parse_amounts(text: &str, minimum: f64) -> Result<Amounts, &'static str> {
    let (request, limit) = match text.split_once(':') {
        Some((request, limit)) => (request, Some(limit)),
        None => (text, None),
    };
    let is_valid =
        |text| parse_quantity(text).is_some_and(|amount| amount.is_finite() && amount >= minimum);
    if is_valid(request) && limit.is_none_or(is_valid) {
        Ok((request.to_owned(), limit.map(str::to_owned)))
    } else {
        Err("write CPU as 4, 500m or 2:4, and memory as 16Gi or 8Gi:16Gi")
    }
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let mut to = Resources::default();
    for (name, amounts) in [("cpu", args.cpu), ("memory", args.memory)] {
        let Some((request, limit)) = amounts else {
            continue;
        };
        to.requests.insert(name.to_owned(), request);
        if let Some(limit) = limit {
            to.limits.insert(name.to_owned(), limit);
        }
    }

    let settings = args.steps.added_to(args.plan.settings());
    runner::start(context, &settings, async |runner| {
        let name = Name::one(&args.names)?;
        if args.size.is_none() {
            return resize::containers(runner, &name, &to).await;
        }
        let restart_after = args
            .restart_after
            .map_or(StorageChange::RESTART_AFTER, to_timeout);
        resize::volumes(
            runner,
            &name,
            &args.template.volumes(args.size, None),
            restart_after,
        )
        .await
    })
    .await
}
