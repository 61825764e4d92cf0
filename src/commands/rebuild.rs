//! `rebuild`: gives a member new volumes, and resyncs it from the other members.

use super::Context;
use super::migrate::{Member, parse_member, parse_node};
use super::plan_input::{PlanArgs, PlanInput, find_workload};
use crate::analyze::DEFAULT_MAX_LAG_BYTES;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::planner::{Migrate, Strategy};

/// Arguments of `rebuild`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Resync db-1 onto a new volume, and keep the old one
  kubectl stateful rebuild db-1 -n shop

  # Do that on another node
  kubectl stateful rebuild db-1 --to node-3

  # After a failover, bring the old primary back on its own volume
  kubectl stateful rebuild db-0 --in-place")]
pub struct Args {
    /// Member to rebuild: name of its pod, or NAME/ORDINAL
    #[arg(value_name = "POD|NAME/ORDINAL")]
    member: String,
    /// Node for the new volumes [default: the node of the member, unless it is down or cordoned]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// Rewind a fenced member on its own volumes; its unreplicated data is lost
    #[arg(long, conflicts_with = "to")]
    in_place: bool,
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
}

/// Rebuilds a member.
///
/// # Errors
/// If the rebuild is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let (name, ordinal) = parse_member(&args.member)?;
    let cluster = &Cluster::connect(&context.connect).await?;
    let workload = find_workload(&name, context, cluster).await?;
    if args.in_place {
        let pod = workload.pod_name(ordinal);
        return super::promote::rejoin(&name, pod, args.allow, args.plan, context).await;
    }

    let member = Member {
        change: &args.plan.change(context, cluster),
        input: &PlanInput {
            attachments: true,
            ..args.plan.engine.plan_input(&name)
        },
        criteria: &args.plan.engine.criteria(DEFAULT_MAX_LAG_BYTES),
        pod: &workload.pod_name(ordinal),
        request: &Migrate {
            to: args.to.as_deref().map(parse_node),
            strategy: Strategy::Rebuild,
            overrides: args.allow.overrides(),
            interactive: !args.plan.change.skips_confirmation(),
            may_stay: true,
            ..Migrate::default()
        },
    };
    member.run(&workload).await
}
