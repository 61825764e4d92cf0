//! `debug`: stops a member, and opens a shell on its volumes.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::ClusterError;
use crate::collect::is_allowed;
use crate::engines;
use crate::execute::effects::volume_snapshots;
use crate::failure::{Failure, FailureKind};
use crate::model::{PodName, Rule, Snapshot, Workload};
use crate::phrase::{CommandLine, Text, text};
use crate::plan::{Effect, Plan, WorkloadRef};
use crate::planner::debug::{self, CopyMethod, DebugRequest};
use crate::workflow::context::Context;
use crate::workflow::hints::{not_confirmed, resume_hint};
use crate::workflow::reader::Reader;
use crate::workflow::runner::Runner;
use crate::workflow::settings::Queries;
use crate::workflow::target::{Name, Wanted};

/// How long the controller may take to replace a pod whose template has just changed.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(45);

pub(crate) struct Request {
    /// Empty for a shell.
    pub(crate) command: Vec<String>,
    pub(crate) image: Option<String>,
    /// Whether the volumes are copied first; `None` to ask.
    pub(crate) copy: Option<bool>,
}

pub(crate) async fn run(runner: Runner<'_>, name: &Name, given: &Request) -> Result<(), Failure> {
    let Runner {
        context, settings, ..
    } = runner;
    let target = runner.find(name, Wanted::Either).await?.present()?;
    let (set, member) = (target.set()?, target.one_member()?);
    let reader = &runner.reader(&WorkloadRef::of(set));
    let command = resolve_repair(&given.command, set, &member, &settings.queries)?;
    Box::pin(await_replacement(context, reader, set, &member)).await?;

    let plan_for = |snapshot: &Snapshot, request: &DebugRequest| -> Result<Plan, Failure> {
        let (id, now) = runner.stamp();
        let situation = reader.situation(snapshot)?;
        debug::plan(&situation, &member, request, id, now)
            .map_err(|refusal| runner.refused(refusal, &situation))
    };
    let mut request = DebugRequest {
        image: given.image.clone(),
        copy: None,
        overrides: settings.overrides(),
    };

    let mut journals = runner.journals(WorkloadRef::of(set)).await;
    journals.debugged = Some(member.clone());

    let mut alternatives = Vec::new();
    let must_copy = given.copy == Some(true);
    let may_ask =
        given.copy.is_none() && runner.settings.needs_confirmation() && context.ui.can_ask();
    if must_copy || may_ask {
        // No question comes before a refusal.
        runner.ensure_no_unfinished_run(&journals, None).await?;
        let snapshot = reader.read().await?;
        let situation = reader.situation(&snapshot)?;
        alternatives = alternatives_to_copy(debug::download_command(&situation, &member));
        let objection = debug::check_copy(&situation, &member);
        request.copy = must_copy.then_some(CopyMethod::Mover);
        let plan = plan_for(&snapshot, &request).map_err(|mut failure| {
            if must_copy && objection.is_some() {
                failure.hints.extend_from_slice(&alternatives);
            }
            failure
        })?;

        match objection
            .map(|objection| objection.reason)
            .or_else(missing_mover)
        {
            Some(why) if must_copy => return Err(Failure::refused(why).hint("omit --copy")),
            Some(why) => context.ui.warn(&format!("no copy is possible: {why}")),
            None => {
                let method = copy_method(runner, &plan).await?;
                if must_copy || wants_copy(context, &method)? {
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
        let snapshot = reader.read().await?;
        plan_for(&snapshot, &request)
    };
    let mut result = Box::pin(runner.plan_and_run(journals, build_plan))
        .await
        .map(drop);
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
    if crate::mover::program("arm64").is_ok() {
        return None;
    }
    crate::mover::program("amd64").err()
}

/// Replaces the name of a repair by its script. A repair that needs a running server is refused
/// before the member stops.
fn resolve_repair(
    words: &[String],
    set: &Workload,
    member: &PodName,
    queries: &Queries,
) -> Result<Vec<String>, Failure> {
    let (engine, _) = engines::recognise(set, queries.engine.as_deref());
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
    context: &Context,
    reader: &Reader<'_>,
    set: &Workload,
    member: &PodName,
) -> Result<(), Failure> {
    if set.is_observed() && set.status.current_revision == set.status.update_revision {
        return Ok(());
    }
    let only_set = Snapshot {
        workloads: vec![set.clone()],
        ..Snapshot::default()
    };

    let _progress = context
        .ui
        .progress("waiting for the StatefulSet controller");
    let deadline = Instant::now() + REPLACEMENT_TIMEOUT;
    while Instant::now() < deadline {
        let snapshot = reader.read_pods(&only_set).await?;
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
async fn copy_method(runner: Runner<'_>, plan: &Plan) -> Result<CopyMethod, Failure> {
    // Those of `--snapshot` have the same names, and are taken while the member still writes.
    // Without a provisioner, no PVC could be made from a snapshot.
    let claims = match plan.debug_target() {
        Some(target) if !runner.settings.snapshot && !target.uses_default_class => &target.claims,
        Some(_) | None => return Ok(CopyMethod::Mover),
    };
    let classes = match volume_snapshots::classes(runner.cluster, claims).await {
        Err(ClusterError::Forbidden { .. }) => return Ok(CopyMethod::Mover),
        classes => classes?,
    };
    let Some(classes) = classes.into_iter().collect::<Option<Vec<String>>>() else {
        return Ok(CopyMethod::Mover);
    };

    let effect = Effect::SnapshotClaims { claims: Vec::new() };
    for permission in effect.permissions() {
        if !is_allowed(runner.cluster, &plan.workload.namespace, &permission).await? {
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
