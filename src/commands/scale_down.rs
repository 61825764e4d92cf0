//! `scale-down`: removes the highest ordinals, one at a time, without losing data.

use std::time::Duration;

use super::Context;
use super::change::{Change, run_id};
use super::names::find_one;
use super::plan_input::{PlanArgs, PlanInput, find_scaled, to_timeout};
use super::status::Size;
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::{Cluster, parse_duration};
use crate::failure::{Failure, FailureKind};
use crate::model::{Overrides, Snapshot};
use crate::plan::{Plan, WorkloadRef};
use crate::planner::{ScaleDown, scale_down};

/// Arguments of `scale-down`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Show the plan, ask for confirmation, run it
  kubectl stateful scale-down db --by 1 -n shop

  # Show the plan only
  kubectl stateful scale-down db --replicas 2 --dry-run

  # Also delete the PVCs of the removed pods
  kubectl stateful scale-down db --replicas 2 --delete-pvcs")]
pub struct Args {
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
    /// Number of replicas to remove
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
    #[command(flatten)]
    allow: super::AllowArgs,
    /// Maximum lag at which a remaining replica counts as up to date, in bytes
    #[arg(
        long,
        value_name = "SIZE",
        value_parser = super::status::parse_size,
        default_value_t = Size(DEFAULT_MAX_LAG_BYTES)
    )]
    max_lag: Size,
    /// Maximum rate at which a Kafka broker sends or receives reassigned partitions, in bytes per
    /// second [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    throttle: Option<u64>,
    /// Timeout of each step [default: the pod's grace period plus 5m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    step_timeout: Option<Duration>,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
}

/// Parses a number of bytes per second. With 0, no data would ever move.
fn parse_rate(text: &str) -> Result<u64, String> {
    let Size(rate) = super::status::parse_size(text)?;
    if rate == 0 {
        Err("it must be more than 0".to_owned())
    } else {
        Ok(rate)
    }
}

/// Scales down a StatefulSet.
///
/// # Errors
/// If the operation is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = Cluster::connect(&context.connect).await?;
    let (name, _) = &find_one(&args.names, context, &cluster).await?;
    let change = args.plan.change(context, &cluster);
    let criteria = args.plan.engine.criteria(args.max_lag.0);
    let workload = find_scaled(name, &args.plan.engine, &criteria, context, &cluster).await?;
    let name = &workload.name();
    let input = args.plan.engine.plan_input(name);
    let Some(to) = desired_replicas(&args, workload.replicas)? else {
        context.nothing_to_do(&format!(
            "{name} already has {} replicas: nothing to do",
            workload.replicas
        ));
        return Ok(());
    };

    let request = ScaleDown {
        to,
        to_zero: args.to_zero,
        delete_pvcs: args.delete_pvcs,
        overrides: args.allow.overrides(),
        step_timeout: args.step_timeout.map(to_timeout),
        throttle: args.throttle,
    };
    let build_plan = async || {
        let snapshot = input.read(context, &cluster, &criteria).await?;
        let plan_with = async |overrides: Overrides| {
            let request = ScaleDown {
                overrides,
                ..request.clone()
            };
            build_plan(&change, &input, &criteria, &request, &snapshot)
        };
        change
            .plan_or_all_obstacles(&request.overrides, plan_with)
            .await
    };
    change
        .plan_and_run(
            WorkloadRef::of(&workload),
            &args.allow.overrides(),
            build_plan,
        )
        .await
}

fn build_plan(
    change: &Change<'_>,
    input: &PlanInput,
    criteria: &Criteria,
    request: &ScaleDown,
    snapshot: &Snapshot,
) -> Result<Plan, Failure> {
    let situation = input.situation(snapshot, criteria)?;
    let replicas = situation.replicas();
    if replicas <= request.to {
        let message = format!("another user or controller set replicas to {replicas}");
        return Err(Failure::refused(message));
    }
    let now = (change.context.now)();
    scale_down(&situation, request, run_id(now), now)
        .map_err(|refusal| refusal.with_untested_engine(&situation, change.unverified))
        .map_err(|refusal| change.refusal_failure(&refusal))
}

/// The new number of replicas; `None` if the StatefulSet has it already.
fn desired_replicas(args: &Args, now: u32) -> Result<Option<u32>, Failure> {
    if let Some(expected) = args.current_replicas
        && expected != now
    {
        return Err(Failure::refused(format!(
            "the StatefulSet has {now} replicas, not {expected} (--current-replicas)"
        )));
    }

    let to = if let Some(to) = args.replicas {
        to
    } else {
        let by = args.by.unwrap_or(0);
        if by > now {
            return Err(Failure::new(
                FailureKind::Usage,
                format!("--by {by} exceeds the current {now} replicas"),
            ));
        }
        now - by
    };
    match to {
        to if to == now => Ok(None),
        to if to > now => Err(Failure::new(
            FailureKind::Usage,
            format!("{to} is more than the current {now} replicas"),
        )
        .hint("use `scale-up`")),
        to => Ok(Some(to)),
    }
}
