//! `migrate`: moves a member and its volumes to another node. Volumes are copied while the member runs, or reattached, also off a
//! node that is down.

use std::time::Duration;

use super::change::{Change, run_id};
use super::plan_input::{PlanArgs, PlanInput, find_workload, to_timeout};
use super::{Context, promote};
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::{Cluster, parse_duration};
use crate::collect::{Keep, ReadRequest, read_cluster};
use crate::failure::{Failure, FailureKind};
use crate::model::{NodeName, Pod, PodName, Snapshot, Workload, WorkloadName, parse_ordinal};
use crate::phrase::kubectl;
use crate::plan::{Plan, Relocation, Stage, WorkloadRef};
use crate::planner::{Migrate, Strategy, finish, migrate};
use kubectl_stateful_mover::program::find_mover;

/// Arguments of `migrate`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Move db-2 with its volumes to another node
  kubectl stateful migrate db-2 -n shop

  # Show the plan for moving it to node-3
  kubectl stateful migrate db-2 --to node-3 --dry-run

  # Move all StatefulSet pods of a namespace off node-3
  kubectl stateful migrate --from-node node-3 -n shop")]
pub struct Args {
    /// Member to migrate: name of its pod, or NAME/ORDINAL
    #[arg(value_name = "POD|NAME/ORDINAL", required_unless_present = "from_node", conflicts_with = "from_node")]
    member: Option<String>,
    /// Migrate all StatefulSet pods of the namespace that run on this node, one after another
    #[arg(long, value_name = "NODE")]
    from_node: Option<String>,
    /// Delete the old volumes of a migrated member with their data, and remove the out-of-service taint from its old node
    #[arg(long, conflicts_with_all = ["from_node", "to", "strategy", "evict_timeout", "helper_image", "bwlimit", "allow"])]
    finish: bool,
    /// Target node; if no volume is copied, the scheduler chooses, and this must be the only eligible node [default: a schedulable
    /// node with the fewest members of the StatefulSet]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// How to move the volumes
    #[arg(long, value_enum, value_name = "auto|reattach|copy|rebuild", default_value = "auto")]
    strategy: StrategyArg,
    /// Maximum time from the eviction until a member with copied volumes is scheduled on its new node; a migration that would take longer
    /// is not started, or is undone
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    max_downtime: Duration,
    /// How long to retry an eviction that a PodDisruptionBudget refuses [default: the pod's grace period plus 1m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    evict_timeout: Option<Duration>,
    /// Image of the pods that copy the volumes: needs sh, cat, chmod and mv [default: the image of the member]
    #[arg(long, value_name = "IMAGE")]
    helper_image: Option<String>,
    /// Limit the bandwidth of the copy, in bytes per second, for example 50MiB [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = super::status::parse_size)]
    bwlimit: Option<super::status::Size>,
    /// How much of the copy to verify while the member is down
    #[arg(long, value_enum, value_name = "incremental|full", default_value = "incremental")]
    verify: Verify,
    /// Override a safety check
    #[arg(long, value_name = "CHECK", value_delimiter = ',', value_parser = super::allowed_parser(OVERRIDES))]
    allow: Vec<String>,
    #[command(flatten)]
    plan: PlanArgs,
}

/// How much of the copy is verified while the member is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Verify {
    /// Only the blocks that were not already verified while the member was running
    Incremental,
    /// Both volumes are read completely, whatever their file times are; the downtime then grows with the size of the volumes
    Full,
}

/// How volumes are moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum StrategyArg {
    /// Copy volumes that are pinned to a node, reattach the others
    Auto,
    /// Detach all volumes from the old node and attach them to the new one
    Reattach,
    /// Copy all volumes
    Copy,
    /// Start with empty volumes and resync from the other members, if the engine supports it
    Rebuild,
}

impl From<StrategyArg> for Strategy {
    fn from(strategy: StrategyArg) -> Self {
        match strategy {
            StrategyArg::Auto => Self::Auto,
            StrategyArg::Reattach => Self::Reattach,
            StrategyArg::Copy => Self::Copy,
            StrategyArg::Rebuild => Self::Rebuild,
        }
    }
}

/// The value of `--allow` that migrates a primary without a switchover.
const ALLOW_DOWNTIME: &str = "downtime";

/// The value of `--allow` that migrates a primary without persistence.
const ALLOW_EMPTY_PRIMARY: &str = "empty-primary";

/// The values of `--allow` that apply to a migration.
const OVERRIDES: &[&str] = &[
    "autoscaler",
    ALLOW_DOWNTIME,
    ALLOW_EMPTY_PRIMARY,
    "finalizer",
    "host-path",
    "node-off",
    "not-ready",
    "on-delete",
    "operator",
    "other-node",
    "role-reset",
    "unknown-role",
];

/// Migrates a member and its volumes.
///
/// # Errors
/// If the migration is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = Cluster::connect(&context.connect).await?;
    match (&args.member, &args.from_node) {
        (Some(word), _) => {
            let (name, ordinal) = parse_member(word)?;
            Box::pin(migrate_member(&args, context, &cluster, &name, ordinal)).await
        }
        (None, Some(node)) => {
            migrate_from_node(&args, context, &cluster, node.strip_prefix("node/").unwrap_or(node)).await
        }
        (None, None) => Err(Failure::new(FailureKind::Usage, "specify a member")),
    }
}

/// Migrates one member.
async fn migrate_member(
    args: &Args,
    context: &Context,
    cluster: &Cluster,
    name: &WorkloadName,
    ordinal: u32,
) -> Result<(), Failure> {
    let change = args.plan.change(context, cluster);
    let input = PlanInput { attachments: true, ..args.plan.engine.plan_input(name) };
    let criteria = args.plan.engine.criteria(DEFAULT_MAX_LAG_BYTES);
    let workload = find_workload(name, context, cluster).await?;
    let request = Migrate {
        to: args.to.as_deref().map(|node| NodeName(node.strip_prefix("node/").unwrap_or(node).to_owned())),
        strategy: args.strategy.into(),
        allowed: args.allow.clone(),
        interactive: !args.plan.change.skips_confirmation(),
        max_downtime_seconds: args.max_downtime.as_secs().max(1),
        evict_timeout: args.evict_timeout.map(to_timeout),
        image: args.helper_image.clone(),
        bytes_per_second: args.bwlimit.map(|size| size.0),
        verify_all: args.verify == Verify::Full,
    };
    let pod = workload.pod_name(ordinal);
    if args.finish {
        let build_plan = async || {
            build_cleanup_plan(&change, &input, &criteria, &pod, &input.read(context, cluster, &criteria).await?)
        };
        return change.plan_and_run(WorkloadRef::of(&workload), build_plan).await;
    }
    if !args.allow.iter().any(|word| word == ALLOW_DOWNTIME)
        && Box::pin(switch_over_first(&change, &input, &criteria, &workload, &pod, &request)).await?
        && !change.applies_changes()
    {
        return Ok(());
    }
    let build_plan = async || {
        build_plan(&change, &input, &criteria, &pod, &request, &input.read(context, cluster, &criteria).await?)
    };
    change.plan_and_run(WorkloadRef::of(&workload), build_plan).await
}

/// Switches over to another member if the one to migrate is the primary and its migration would not be refused afterwards.
/// Returns whether a switchover was possible.
async fn switch_over_first(
    change: &Change<'_>,
    input: &PlanInput,
    criteria: &Criteria,
    workload: &Workload,
    pod: &PodName,
    request: &Migrate,
) -> Result<bool, Failure> {
    let context = change.context;
    let snapshot = input.read(context, change.cluster, criteria).await?;
    let situation = input.situation(&snapshot, criteria)?;
    let node = situation.node_of(pod).filter(|_| situation.is_primary(pod));
    let Some(replacement) = node.and_then(|node| promote::replacement_primary(&situation, pod, node)) else {
        return Ok(false);
    };
    let mut with_downtime = request.clone();
    with_downtime.allowed.extend([ALLOW_DOWNTIME, ALLOW_EMPTY_PRIMARY].map(str::to_owned));
    // If the migration would be refused, its own plan reports why.
    let Ok(migration) = build_plan(change, input, criteria, pod, &with_downtime, &snapshot) else { return Ok(false) };
    let journals = context.journals(change.cluster, WorkloadRef::of(workload), &change.args.journal_args).await;
    change.check_permissions(&migration, &journals).await?;
    context.ui.status(&format!(
        "{pod} is the primary. Two plans follow: switchover to {replacement}, then {}",
        migration.goal
    ));
    promote::switch_over(change, input, criteria, workload, (pod, &replacement)).await?;
    Ok(true)
}

/// Migrates all members on a node, one after another. Refused ones are skipped and listed at the end; any other failure stops the
/// command.
async fn migrate_from_node(args: &Args, context: &Context, cluster: &Cluster, node: &str) -> Result<(), Failure> {
    let ui = &context.ui;
    let members = members_on_node(context, cluster, node).await?;
    ui.status(&format!("only StatefulSet pods are migrated; `{}` evicts the others", kubectl("drain {}", &[&node])));
    if members.is_empty() {
        ui.status(&format!("no StatefulSet pod of this namespace is on {node}: nothing to do"));
        return Ok(());
    }
    let mut remaining = Vec::new();
    for (name, ordinal) in &members {
        ui.status(&format!("=== {name}-{ordinal} ==="));
        // The out-of-service taint for an earlier member also removes the other pods from the node.
        if !members_on_node(context, cluster, node).await?.contains(&(name.clone(), *ordinal)) {
            ui.status(&format!("{name}-{ordinal} is no longer on {node}"));
            continue;
        }
        match Box::pin(migrate_member(args, context, cluster, name, *ordinal)).await {
            Ok(()) => {}
            Err(failure) if failure.kind == FailureKind::Refused => {
                ui.status(&failure.message);
                remaining.push(format!("{name}-{ordinal}"));
            }
            Err(failure) => return Err(failure),
        }
    }
    if remaining.is_empty() {
        return Ok(());
    }
    let message =
        format!("{} of {} members remain on {node}: {}", remaining.len(), members.len(), remaining.join(", "));
    Err(Failure::new(FailureKind::Refused, message).hint("the reasons are shown above for each member"))
}

/// The members of the namespace's StatefulSets on a node, highest ordinals first.
async fn members_on_node(
    context: &Context,
    cluster: &Cluster,
    node: &str,
) -> Result<Vec<(WorkloadName, u32)>, Failure> {
    let request = ReadRequest::objects_of(context.one_namespace(cluster)?);
    let snapshot = read_cluster(cluster, &request, Keep::Nothing, (context.now)(), &|_| ()).await?.snapshot;
    if !snapshot.nodes.iter().any(|one| one.meta.name == node) {
        return Err(Failure::new(FailureKind::Usage, format!("node/{node} not found")));
    }
    let pods_on_node = snapshot.pods.iter().filter(|pod| pod.node.as_ref().is_some_and(|name| name.0 == node));
    let member = |pod: &Pod| {
        let workload = snapshot
            .workloads
            .iter()
            .find(|workload| pod.meta.controller().is_some_and(|owner| owner.uid == workload.meta.uid))?;
        Some((workload.name(), workload.ordinal_of(&pod.meta.name)?))
    };
    let mut members: Vec<_> = pods_on_node.filter_map(member).collect();
    members.sort_by(|one, other| one.0.cmp(&other.0).then(other.1.cmp(&one.1)));
    Ok(members)
}

/// Parses the name of a member.
fn parse_member(word: &str) -> Result<(WorkloadName, u32), Failure> {
    let plain =
        ["pod/", "pods/", "sts/", "statefulset/"].iter().find_map(|kind| word.strip_prefix(kind)).unwrap_or(word);
    let parts = plain.rsplit_once('/').or_else(|| plain.rsplit_once('-'));
    let found =
        parts.and_then(|(name, ordinal)| Some((name, parse_ordinal(ordinal)?))).filter(|(name, _)| !name.is_empty());
    found.map(|(name, ordinal)| (WorkloadName(name.to_owned()), ordinal)).ok_or_else(|| {
        Failure::new(FailureKind::Usage, format!("`{word}` is not a pod of a StatefulSet"))
            .hint("pass the name of a pod, such as db-2, or a StatefulSet and an ordinal, such as db/2")
    })
}

fn build_plan(
    change: &Change<'_>,
    input: &PlanInput,
    criteria: &Criteria,
    pod: &PodName,
    request: &Migrate,
    snapshot: &Snapshot,
) -> Result<Plan, Failure> {
    let situation = input.situation(snapshot, criteria)?;
    let now = (change.context.now)();
    let plan =
        migrate(&situation, pod, request, run_id(now), now).map_err(|refusal| change.refusal_failure(&refusal))?;
    plan.stage(Stage::Copy).map_or(Ok(()), |(_, relocation)| ensure_movers_installed(relocation))?;
    Ok(plan)
}

fn build_cleanup_plan(
    change: &Change<'_>,
    input: &PlanInput,
    criteria: &Criteria,
    pod: &PodName,
    snapshot: &Snapshot,
) -> Result<Plan, Failure> {
    let now = (change.context.now)();
    finish(&input.situation(snapshot, criteria)?, pod, run_id(now), now)
        .map_err(|refusal| change.refusal_failure(&refusal))
}

/// Checks before any change that the mover binaries are installed.
fn ensure_movers_installed(relocation: &Relocation) -> Result<(), Failure> {
    let plugin_path = std::env::current_exe()?;
    for node in [&relocation.source, &relocation.target] {
        find_mover(&plugin_path, &node.architecture)
            .map_err(|error| Failure::new(FailureKind::Refused, format!("nothing was changed: {error}")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_specified_by_pod_or_by_statefulset_and_ordinal() {
        for word in ["db-2", "pod/db-2", "db/2", "sts/db/2", "statefulset/db/2"] {
            let (name, ordinal) = parse_member(word).unwrap_or_else(|error| panic!("{word}: {error:?}"));
            assert_eq!((name.as_str(), ordinal), ("db", 2), "{word}");
        }
        assert_eq!(
            parse_member("my-db-10").map(|(name, ordinal)| (name.0, ordinal)).ok(),
            Some(("my-db".to_owned(), 10))
        );
        for word in ["db", "db-", "-2", "db-02", "db/x", ""] {
            assert!(parse_member(word).is_err(), "{word}");
        }
    }
}
