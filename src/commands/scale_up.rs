//! `scale-up`: adds members one at a time, each in sync before the next.

use std::cell::RefCell;
use std::time::Duration;

use super::Context;
use super::change::run_id;
use super::names::find_one;
use super::plan_input::{PlanArgs, find_scaled, to_timeout};
use super::status::Size;
use crate::analyze::DEFAULT_MAX_LAG_BYTES;
use crate::cluster::{Cluster, parse_duration};
use crate::collect::review_volume_access;
use crate::engines;
use crate::execute::effects::pod_template;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Overrides, Pod, PodName};
use crate::plan::{RunId, WorkloadRef};
use crate::planner::{ScaleUp, rejected_member, scale_up, unverified_objection};

/// Arguments of `scale-up`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Add members until there are five
  kubectl stateful scale-up db --replicas 5 -n shop

  # Show the plan only
  kubectl stateful scale-up db --by 1 --dry-run

  # Start the new member empty, although its ordinal has an orphaned PVC
  kubectl stateful scale-up db --by 1 --delete-pvcs")]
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
    /// Number of replicas to add
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u32).range(1..))]
    by: Option<u32>,
    /// Delete the orphaned PVCs of the added pods, which then start empty; asks for the name of
    /// each, unless --yes is given
    #[arg(long)]
    delete_pvcs: bool,
    #[command(flatten)]
    allow: super::AllowArgs,
    /// Maximum lag at which a new replica counts as in sync, in bytes
    #[arg(
        long,
        value_name = "SIZE",
        value_parser = super::status::parse_size,
        default_value_t = Size(DEFAULT_MAX_LAG_BYTES)
    )]
    max_lag: Size,
    /// Timeout of each step [default: depends on the step]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    step_timeout: Option<Duration>,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
}

/// The most members that one run adds: its journal is limited to 1 MiB.
const MAX_ADDED: u32 = 50;

/// Scales up a StatefulSet.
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
    let from = workload.replicas;
    let workload_ref = WorkloadRef::of(&workload);

    let to = args
        .replicas
        .unwrap_or(from.saturating_add(args.by.unwrap_or_default()));
    let usage = |message| Failure::new(FailureKind::Usage, message);
    match to.checked_sub(from) {
        None => {
            return Err(
                usage(format!("{to} is less than the current {from} replicas"))
                    .hint("use `scale-down`"),
            );
        }
        Some(0) => {
            context.nothing_to_do(&format!(
                "{name} already has {from} replicas: nothing to do"
            ));
            return Ok(());
        }
        Some(1..=MAX_ADDED) => {}
        Some(added) => {
            return Err(usage(format!(
                "one run adds at most {MAX_ADDED} members, not {added}"
            )));
        }
    }

    let (engine, _) = engines::recognise(&workload, criteria.engine.as_deref());
    let template = Pod {
        containers: workload.template.containers.clone(),
        ..Pod::default()
    };
    let server = engines::container(engine, &workload, &template, input.container.as_deref());

    let rejected = RefCell::new(Vec::new());
    let planned = RefCell::new(Vec::new());
    let plan_with = async |overrides: Overrides| {
        let mut snapshot = input.read(context, &cluster, &criteria).await?;
        if !rejected.borrow().is_empty() {
            review_volume_access(&cluster, &mut snapshot).await;
        }
        let replicas = input.situation(&snapshot, &criteria)?.replicas();
        if replicas >= to {
            let message = format!("another user or controller set replicas to {replicas}");
            return Err(Failure::refused(message));
        }

        // Read after the snapshot: if the template changes in between, the revision in the plan is
        // outdated and stops the run.
        let launch_settings = match &server {
            Some(server) if engine.addition.needs_launch_settings() => {
                pod_template::launch_settings(&cluster, &workload_ref, server.as_str()).await?
            }
            Some(_) | None => Vec::new(),
        };
        let step_timeout = args.step_timeout.map(to_timeout);
        let request = ScaleUp {
            to,
            delete_pvcs: args.delete_pvcs,
            rejected: rejected.borrow().clone(),
            overrides,
            step_timeout,
            launch_settings,
        };
        let now = (context.now)();
        planned.borrow_mut().push(run_id(now));
        scale_up(
            &input.situation(&snapshot, &criteria)?,
            &request,
            run_id(now),
            now,
        )
        .map_err(|mut refusal| {
            // Most engines need `--unverified`. It is named together with the other objections, so
            // that the user is not refused a second time.
            let needs_flag =
                !change.unverified && !engine.addition.is_verified && !engine.is_rebuild_verified();
            if needs_flag {
                refusal.objections.push(unverified_objection(engine));
            }
            change.refusal_failure(&refusal)
        })
    };
    let given = args.allow.overrides();
    let build_plan = async || change.plan_or_all_obstacles(&given, &plan_with).await;
    let journal_args = &change.args.journal_args;
    let journals = context
        .journals(&cluster, workload_ref.clone(), journal_args)
        .await;
    // Each further plan has one volume less to read.
    loop {
        let outcome = change
            .plan_and_run_in(journals.clone(), &given, &build_plan)
            .await;
        let Err(failure) = outcome else {
            return Ok(());
        };
        if failure.kind != FailureKind::Stopped {
            return Err(failure);
        }
        let Some(member) = find_rejected(&journals, &planned.take()).await else {
            return Err(failure);
        };
        context
            .ui
            .status(&format!("{member} needs new volumes; planning again"));
        rejected.borrow_mut().push(member);
    }
}

/// The member whose old data one of these runs has rejected.
async fn find_rejected(journals: &Journals<'_>, ids: &[RunId]) -> Option<PodName> {
    let stored = journals.runs().await.ok()?;
    let runs = stored.runs.iter().filter_map(|one| one.run.as_ref().ok());
    runs.filter(|run| ids.contains(&run.plan.id))
        .find_map(rejected_member)
        .cloned()
}
