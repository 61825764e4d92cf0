//! `resize`: expands the volumes of a StatefulSet with their template, or changes CPU and memory in
//! place.

use std::time::Duration;

use super::Context;
use super::change::run_id;
use super::names::find_one;
use super::plan_input::{find_workload, to_timeout};
use super::restart::RollingArgs;
use crate::cluster::{Cluster, parse_duration};
use crate::execute::effects::resize::container_sizes;
use crate::failure::{Failure, FailureKind};
use crate::model::{Overrides, Workload, parse_quantity};
use crate::phrase::alternatives;
use crate::plan::{Resources, RestartKind, StorageChange, VolumeChange, WorkloadRef};
use crate::planner::{ContainerResize, resize_containers};

/// Arguments of `resize`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Expand all volumes of db, and their template
  kubectl stateful resize db --size 200Gi -n shop

  # Expand one of several volumes, after a snapshot
  kubectl stateful resize db --size 200Gi --pvc data --snapshot

  # Change CPU and memory without a restart
  kubectl stateful resize db --cpu 4 --memory 16Gi")]
pub struct Args {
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
    template: TemplateArgs,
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
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) rolling: RollingArgs,
}

const VOLUME_FLAGS: [&str; 4] = ["size", "pvc", "only_pvcs", "restart_after"];

/// The flags that select a `volumeClaimTemplate`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct TemplateArgs {
    /// Name of the volumeClaimTemplate [default: the only one]
    #[arg(long, value_name = "NAME")]
    pvc: Option<String>,
    /// Keep the volumeClaimTemplate, so that the StatefulSet is not recreated
    #[arg(long)]
    only_pvcs: bool,
}

impl TemplateArgs {
    /// Describes the change of the selected template to a size in bytes, a StorageClass, or both.
    pub(super) fn change(
        &self,
        set: &Workload,
        bytes: Option<u64>,
        class: Option<String>,
    ) -> Result<StorageChange, Failure> {
        let names: Vec<&str> = set
            .claims_of(&set.pod_name(set.first_ordinal))
            .into_iter()
            .map(|(volume, _)| volume)
            .collect();
        let template = match (&self.pvc, &names[..]) {
            (Some(name), _) if names.contains(&name.as_str()) => name.clone(),
            (None, [only]) => (*only).to_owned(),
            (_, []) => {
                return Err(Failure::new(
                    FailureKind::Usage,
                    format!("{} has no volumeClaimTemplate", set.display()),
                ));
            }
            _ => {
                let failure = Failure::new(
                    FailureKind::Usage,
                    format!("specify a volumeClaimTemplate of {}", set.display()),
                );
                return Err(failure.hint(format!("pass --pvc {}", alternatives(&names))));
            }
        };
        Ok(StorageChange {
            keeps_template: self.only_pvcs,
            ..StorageChange::new(
                set.name(),
                VolumeChange {
                    template,
                    bytes,
                    class,
                },
            )
        })
    }
}

/// Reads a size in bytes. A size below 1 MiB is refused, because its unit was probably forgotten.
pub(super) fn parse_volume_size(text: &str) -> Result<u64, &'static str> {
    let bytes = super::status::parse_size(text).ok().map(|size| size.0);
    bytes
        .filter(|bytes| *bytes >= 1 << 20)
        .ok_or("write it with a unit, such as 200Gi")
}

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

/// Resizes the volumes or the containers of a StatefulSet.
///
/// # Errors
/// If the resize is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = &Cluster::connect(&context.connect).await?;
    let (name, _) = &find_one(&args.names, context, cluster).await?;
    let workload = find_workload(name, context, cluster).await?;
    if args.size.is_some() {
        let restart_after = args
            .restart_after
            .map_or(StorageChange::RESTART_AFTER, to_timeout);
        let storage = StorageChange {
            restart_after,
            ..args.template.change(&workload, args.size, None)?
        };
        return args
            .rolling
            .change_storage(
                context,
                cluster,
                args.allow.overrides(),
                RestartKind::Expansion,
                storage,
            )
            .await;
    }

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

    let RollingArgs {
        max_lag,
        step_timeout,
        plan,
    } = &args.rolling;
    let change = plan.change(context, cluster);
    let input = plan.engine.plan_input(name);
    let criteria = plan.engine.criteria(max_lag.0);
    let set = WorkloadRef::of(&workload);

    let plan_with = async |overrides: Overrides| {
        let snapshot = input.read(context, cluster, &criteria).await?;
        let situation = input.situation(&snapshot, &criteria)?;
        let container = situation.server_container().unwrap_or_default();
        let sizes = container_sizes(cluster, &set, &container).await?;
        let now = (context.now)();
        let request = ContainerResize {
            container,
            to: to.clone(),
            overrides,
            step_timeout: step_timeout.map(to_timeout),
        };
        resize_containers(&situation, &request, &sizes, run_id(now), now)
            .map_err(|refusal| change.refusal_failure(&refusal))
    };
    let given = args.allow.overrides();
    let build_plan = async || change.plan_or_all_obstacles(&given, &plan_with).await;
    change.plan_and_run(set.clone(), &given, build_plan).await
}
