//! `debug`: stops a member, and opens a shell on its volumes.

use std::time::Duration;

use tokio::time::Instant;

use super::Context;
use super::change::{Change, not_confirmed, run_id};
use super::journal_args::resume_hint;
use super::plan_input::{PlanArgs, PlanInput, find_member, find_workload};
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::{Cluster, ClusterError};
use crate::collect::is_allowed;
use crate::engines;
use crate::execute::effects::{mover, volume_snapshots};
use crate::failure::{Failure, FailureKind};
use crate::model::{PodName, Rule, Snapshot, Workload};
use crate::phrase::{CommandLine, Text, kubectl, text};
use crate::plan::{Effect, Plan, WorkloadRef, is_word};
use crate::planner::debug::{self, CopyMethod, DebugRequest};

/// How long the controller may take to replace a pod whose template has just changed.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(45);

/// Arguments of `debug`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Open a shell on the files of db-0, even if it crashes
  kubectl stateful debug db-0 -n shop

  # Run a repair tool, after a copy that `undo` restores
  kubectl stateful debug db-0 --copy -- sh -c 'pg_resetwal $PGDATA'

  # Use the tools of another image
  kubectl stateful debug db-0 --image busybox:1.37")]
pub struct Args {
    /// The member, or a StatefulSet that has only one
    #[arg(value_name = "POD")]
    name: String,
    /// Program to run instead of a shell, or the repair reset-password USER
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<String>,
    /// Image of the shell [default: that of the member]
    #[arg(long, value_name = "IMAGE", value_parser = parse_image)]
    image: Option<String>,
    /// Copy the volumes first, for `undo`
    #[arg(long, overrides_with = "no_copy")]
    copy: bool,
    /// Do not offer a copy; the default with --yes
    #[arg(long)]
    no_copy: bool,
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
}

/// A journal with any other text could not be read on another machine.
fn parse_image(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || !is_word(text) {
        return Err("not the name of an image");
    }
    Ok(text.to_owned())
}

/// Runs a shell or a command in place of a member.
///
/// # Errors
/// If the operation is refused or stops, the command fails, or the member does not start.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = &Cluster::connect(&context.connect).await?;
    let (name, named) = find_member(&args.name, context, cluster).await?;
    let set = find_workload(&name, context, cluster).await?;
    let workload = WorkloadRef::of(&set);
    let member = match named {
        Some(pod) => pod,
        None if set.replicas == 1 => set.pod_name(set.first_ordinal),
        None => {
            let status = kubectl("stateful status {} -n {}", &[&name, &workload.namespace]);
            let message = format!("statefulset/{name} has {} members", set.replicas);
            return Err(Failure::new(FailureKind::Usage, message)
                .hint(text!("pass a pod instead; {} lists them", status)));
        }
    };

    let change = args.plan.change(context, cluster);
    let input = args.plan.engine.plan_input(&name);
    let criteria = args.plan.engine.criteria(DEFAULT_MAX_LAG_BYTES);
    let command = resolve_repair(&args.command, &set, &member, &criteria)?;
    Box::pin(await_replacement(&change, &input, &criteria, &set, &member)).await?;

    let plan_for = |snapshot: &Snapshot, request: &DebugRequest| -> Result<Plan, Failure> {
        let now = (context.now)();
        let situation = input.situation(snapshot, &criteria)?;
        debug::plan(&situation, &member, request, run_id(now), now)
            .map_err(|refusal| change.refusal_failure(&refusal))
    };
    let mut request = DebugRequest {
        image: args.image.clone(),
        copy: None,
        overrides: args.allow.overrides(),
    };

    let mut journals = context
        .journals(cluster, workload, &change.args.journal_args)
        .await;
    journals.debugged = Some(member.clone());

    let mut alternatives = Vec::new();
    let may_ask = !args.no_copy && change.needs_confirmation() && context.ui.can_ask();
    if args.copy || may_ask {
        // No question comes before a refusal.
        change.ensure_no_unfinished_run(&journals, None).await?;
        let snapshot = Box::pin(input.read(context, cluster, &criteria)).await?;
        let situation = input.situation(&snapshot, &criteria)?;
        alternatives = alternatives_to_copy(debug::download_command(&situation, &member));
        let objection = debug::check_copy(&situation, &member);
        request.copy = args.copy.then_some(CopyMethod::Mover);
        let plan = plan_for(&snapshot, &request).map_err(|mut failure| {
            if args.copy && objection.is_some() {
                failure.hints.extend_from_slice(&alternatives);
            }
            failure
        })?;

        match objection
            .map(|objection| objection.reason)
            .or_else(missing_mover)
        {
            Some(why) if args.copy => return Err(Failure::refused(why).hint("omit --copy")),
            Some(why) => context.ui.warn(&format!("no copy is possible: {why}")),
            None => {
                let method = copy_method(&change, &plan).await?;
                if args.copy || wants_copy(context, &method)? {
                    request.copy = Some(method);
                }
            }
        }
    }

    // A journal that cannot be read fails the change.
    let awaits_repair = journals
        .runs()
        .await
        .is_ok_and(|found| found.unfinished().is_some());
    let resume = resume_hint(&journals.workload, journals.location);

    context.shell.command.replace(Some(command));
    let build_plan = async || {
        let snapshot = input.read(context, cluster, &criteria).await?;
        plan_for(&snapshot, &request)
    };
    let mut result =
        Box::pin(change.plan_and_run_in(journals, &request.overrides, build_plan)).await;
    if let Err(failure) = &mut result
        && request.copy.is_some()
        && !context.shell.has_started.get()
    {
        let lacks_quota = failure
            .objections
            .iter()
            .any(|objection| objection.rule == Rule::Quota);
        if lacks_quota || failure.kind == FailureKind::Stopped {
            failure.hints.extend(alternatives);
        }
    }

    if result.is_ok() && awaits_repair {
        context
            .ui
            .hint(&text!("an earlier run is unfinished: {}", resume));
    }

    // kubectl has reported the exit code.
    let Some(code @ 1..) = context.shell.exit_code.get() else {
        return result;
    };
    let kind = FailureKind::Command(code);
    Err(match result {
        Ok(()) => Failure::silent(kind),
        Err(failure) => Failure { kind, ..failure },
    })
}

fn alternatives_to_copy(download: Option<CommandLine>) -> Vec<Text> {
    let mut hints = vec![text!(
        "if no copy can be made, pass --no-copy: your changes are then final"
    )];
    if let Some(command) = download {
        hints.push(text!(
            "before that, save the files on this machine: {}",
            command
        ));
    }
    hints
}

/// The mover also restores a snapshot. The architecture is known only once a pod runs.
fn missing_mover() -> Option<String> {
    if mover::read_program("arm64").is_ok() {
        return None;
    }
    mover::read_program("amd64").err()
}

/// Replaces the name of a repair by its script. A repair that needs a running server is refused
/// before the member stops.
fn resolve_repair(
    words: &[String],
    set: &Workload,
    member: &PodName,
    criteria: &Criteria,
) -> Result<Vec<String>, Failure> {
    let (engine, _) = engines::recognise(set, criteria.engine.as_deref());
    let misuse = |why| Failure::new(FailureKind::Usage, why);
    if let Some(repair) = engine.stopped_repair(words) {
        return Ok(repair.map_err(misuse)?.argv());
    }
    let Some(repair) = engine.repair(words) else {
        return Ok(words.to_vec());
    };
    let exec = repair.map_err(misuse)?.line(member, &set.meta.namespace);
    Err(
        Failure::new(FailureKind::Usage, "this repair needs a running server")
            .hint(text!("run {}", exec)),
    )
}

/// Waits while the controller replaces the pod of a member for a new template, as in `kubectl patch
/// && kubectl stateful debug`. With `Parallel`, it also replaces a pod that is not ready. After the
/// timeout, the planner names the obstacle.
async fn await_replacement(
    change: &Change<'_>,
    input: &PlanInput,
    criteria: &Criteria,
    set: &Workload,
    member: &PodName,
) -> Result<(), Failure> {
    if set.is_observed() && set.status.current_revision == set.status.update_revision {
        return Ok(());
    }
    let Change {
        context, cluster, ..
    } = *change;
    let only_set = Snapshot {
        workloads: vec![set.clone()],
        ..Snapshot::default()
    };

    let _progress = context
        .ui
        .progress("waiting for the StatefulSet controller");
    let deadline = Instant::now() + REPLACEMENT_TIMEOUT;
    while Instant::now() < deadline {
        let snapshot = input
            .read_pods(context, cluster, criteria, &only_set)
            .await?;
        let pod = snapshot.pods.iter().find(|pod| pod.name() == *member);
        let stays = pod.is_some_and(|pod| pod.meta.deleting.is_none() || pod.blocks_successor());
        if stays && snapshot.workloads.iter().all(Workload::is_observed) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

/// Chooses snapshots if the user can take one of each PVC.
async fn copy_method(change: &Change<'_>, plan: &Plan) -> Result<CopyMethod, Failure> {
    // Those of `--snapshot` have the same names, and are taken while the member still writes.
    // Without a provisioner, no PVC could be made from a snapshot.
    let claims = match plan.debug_target() {
        Some(target) if !change.snapshot && !target.uses_default_class => &target.claims,
        Some(_) | None => return Ok(CopyMethod::Mover),
    };
    let classes = match volume_snapshots::classes(change.cluster, claims).await {
        Err(ClusterError::Forbidden { .. }) => return Ok(CopyMethod::Mover),
        classes => classes?,
    };
    let Some(classes) = classes.into_iter().collect::<Option<Vec<String>>>() else {
        return Ok(CopyMethod::Mover);
    };

    let effect = Effect::SnapshotClaims { claims: Vec::new() };
    for permission in effect.permissions() {
        if !is_allowed(change.cluster, &plan.workload.namespace, &permission).await? {
            return Ok(CopyMethod::Mover);
        }
    }
    Ok(CopyMethod::Snapshots(
        claims.iter().cloned().zip(classes).collect(),
    ))
}

fn wants_copy(context: &Context, method: &CopyMethod) -> Result<bool, Failure> {
    let copy = match method {
        CopyMethod::Mover => "yes, to new PVCs: `undo` restores them",
        CopyMethod::Snapshots(_) => "yes, as snapshots: `undo` restores them",
    };
    let items = [copy, "no: changes to the files are final"].map(str::to_owned);
    let chosen = context.ui.choose("copy the volumes first?", &items)?;
    Ok(chosen.ok_or_else(not_confirmed)? == 0)
}
