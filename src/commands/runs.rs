//! `resume`, `undo` and `history`: earlier runs.

use std::collections::BTreeMap;
use std::time::Duration;

use itertools::Itertools;

use super::Context;
use super::adopt::Rebuilds;
use super::change::{Change, ChangeArgs, Choices, warn_foreign};
use super::journal_args::{
    JournalArgs, journal_failure, resume_hint, warn_unreadable_journals, with_unreadable_hint,
};
use super::migrate::Migrations;
use super::names::find_all;
use super::plan_input::{find_database, find_workload, to_timeout};
use crate::cluster::{Cluster, Scope, parse_duration};
use crate::collect::read_statefulsets;
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::{self, JournalLocation, Journals, StoredRun, StoredRuns};
use crate::phrase::{self, kubectl, text};
use crate::plan::{
    Consent, Drain, Goal, Plan, Run, RunStatus, Sequence, Stage, Timeout, VolumeChoice, WorkloadRef,
};
use crate::ui::{Ui, Written};
use crate::view::plan::{self, Detail};
use crate::view::run_list::RunList;
use crate::view::{Layout, Screen, foreign, history, json};

/// Arguments of `resume` and `undo`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The StatefulSet: NAME, sts/NAME or statefulset/NAME [default: the one with an unfinished
    /// run]
    #[arg(value_name = "NAME", num_args = 0..=2)]
    names: Vec<String>,
    /// ID of the run [default: the latest run that can be resumed or undone]
    #[arg(long, value_name = "ID")]
    run: Option<String>,
    /// Volume on which a member continues after a migration or an exchange, if it may have written
    /// to more than one
    #[arg(long, value_enum, value_name = "old|new|current")]
    volume: Option<VolumeChoice>,
    /// Timeout of each query to the database in a pod [default: that of the run]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    probe_timeout: Option<Duration>,
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

impl Args {
    fn probe_timeout(&self) -> Option<Timeout> {
        self.probe_timeout.map(to_timeout)
    }
}

/// Arguments of `resume`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Continue the unfinished run of db
  kubectl stateful resume db -n shop

  # Show the remaining steps only
  kubectl stateful resume db --dry-run

  # Continue a run whose process has died, before its lock expires
  kubectl stateful resume db --take-over")]
pub struct ResumeArgs {
    /// New limit for the downtime of a migration with copied volumes [default: that of the run]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_downtime: Option<Duration>,
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) args: Args,
}

/// Arguments of `undo`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Revert the latest run of db
  kubectl stateful undo db -n shop

  # Show the plan only
  kubectl stateful undo db --dry-run

  # Close an unfinished run, and keep its changes
  kubectl stateful undo db --abandon")]
pub struct UndoArgs {
    /// Abandon an unfinished run or undo: skip its remaining steps, and keep the changes made so
    /// far
    #[arg(long, conflicts_with_all = ["allow", "volume"])]
    abandon: bool,
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) args: Args,
}

/// Arguments of `history`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # List the runs of all StatefulSets of a namespace
  kubectl stateful history -n shop

  # List the runs of db
  kubectl stateful history db

  # Show the steps of one run
  kubectl stateful history db --run 20261220-030952-056")]
pub struct HistoryArgs {
    /// The StatefulSet: NAME, sts/NAME or statefulset/NAME [default: all in the namespace]
    #[arg(value_name = "NAME", num_args = 0..=2)]
    names: Vec<String>,
    /// Show the steps of one run
    #[arg(long, value_name = "ID")]
    run: Option<String>,
    /// Output format
    #[arg(long, short, value_enum, value_name = "FORMAT")]
    output: Option<HistoryFormat>,
    #[command(flatten)]
    journal_args: JournalArgs,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum HistoryFormat {
    Json,
    Yaml,
}

/// Continues an interrupted run.
///
/// # Errors
/// If there is none, or it stops again.
pub async fn resume(args: ResumeArgs, context: &Context) -> Result<(), Failure> {
    let resume = &args;
    let args = &resume.args;
    let cluster = Cluster::connect(&context.connect).await?;
    let change = args.change.begin(context, &cluster, args.probe_timeout());
    let mut journals =
        open_journals(&args.names, &args.change.journal_args, context, &cluster).await?;
    let result = Box::pin(resume_selected(&change, resume, &mut journals)).await;
    change.refusal_with_outage(result, &journals).await
}

/// Continues the run that the arguments select, and then its sequence.
async fn resume_selected(
    change: &Change<'_>,
    resume: &ResumeArgs,
    journals: &mut Journals<'_>,
) -> Result<(), Failure> {
    let ResumeArgs {
        max_downtime,
        allow,
        args,
    } = resume;
    // A sequence can also stop between two of its runs.
    let found = journals
        .runs()
        .await
        .map_err(|error| journal_failure(&error))?;
    let paused = paused_sequence(&found);
    let can_continue = |run: &Run| run.is_unfinished() || Some(run) == paused;
    let mut run = select_run(
        &change.context.ui,
        journals,
        args.run.as_deref(),
        Action::Continued,
        can_continue,
    )
    .await?;
    change.require_executable(&run, journals).await?;
    change.require_named(&run, args.run.is_some())?;

    // A migrated member may have started on its new volumes since the undo was interrupted: then
    // the migration itself continues.
    if run.plan.stage(Stage::SwapBack).is_some()
        && change.applies_changes()
        && allow.allow.is_empty()
        && args.volume.is_none()
        && args.run.is_none()
    {
        Box::pin(change.close_if_too_late(&run.plan, journals)).await;
        run = select_run(
            &change.context.ui,
            journals,
            None,
            Action::Continued,
            Run::is_unfinished,
        )
        .await?;
        change.require_named(&run, false)?;
    }

    let interrupt = &Interrupt::default();
    if run.is_unfinished() {
        let choices = Choices {
            volume: args.volume,
            max_downtime: max_downtime.map(to_timeout),
        };
        Box::pin(change.resume(&run, &allow.overrides(), choices, journals, interrupt)).await?;
    }

    // The remaining runs of a sequence take their timeout from this plan.
    run.plan.probe_timeout = change.probe_timeout.or(run.plan.probe_timeout);
    let Some(sequence) = &run.plan.part_of else {
        return Ok(());
    };
    // A dry run has not finished the run, and a user who resumes an undo has not asked for further
    // changes.
    let is_undo = run.plan.is_undo();
    if run.is_unfinished() && (!change.applies_changes() || is_undo) {
        return Ok(());
    }
    // No override applies: the command itself does the same, with the options of its user.
    if !run.has_resumable_sequence() {
        if let Some(drain) = run.plan.drain() {
            let migrations =
                Migrations::resumed(change, &run.plan, &drain.options, allow.overrides());
            let scope = drain_scope(&run.plan, drain);
            if Box::pin(super::drain::is_finished(migrations, drain, scope)).await {
                change.context.ui.status(&format!(
                    "the drain of run {} has no member left to move",
                    run.plan.id
                ));
                return Ok(());
            }
        }
        let part = sequence.touches().iter().join(" and ");
        let message = format!(
            "run {} was not recorded on this machine, and names {part}",
            run.plan.id
        );
        let hint = "if you know of this `drain`, repeat it for the remaining members";
        return Err(Failure::new(FailureKind::Refused, message).hint(hint));
    }

    if run.is_foreign() && !run.is_unfinished() {
        warn_foreign(&change.context.ui, &run);
    }
    let change = &Change {
        origin: run.plan.origin,
        ..*change
    };
    let resume = resume_hint(&journals.workload, journals.location);
    let hint = text!(
        "the {} is only partly done; before any other change, you can {}",
        sequence.noun(),
        resume
    );
    let result = Box::pin(continue_sequence(
        change, &run, sequence, allow, journals, interrupt,
    ))
    .await;
    // A refusal with objections gets no hint, because each objection has its own fix.
    let is_declined =
        |failure: &Failure| failure.kind == FailureKind::Refused && failure.objections.is_empty();
    result.map_err(|failure| {
        if is_declined(&failure) {
            failure.hint(hint)
        } else {
            failure
        }
    })
}

fn drain_scope(plan: &Plan, drain: &Drain) -> Scope {
    if drain.all_namespaces {
        Scope::All
    } else {
        Scope::One(plan.workload.namespace.clone())
    }
}

/// The latest run, if it has ended and belongs to a sequence that may have further runs.
fn paused_sequence(found: &StoredRuns) -> Option<&Run> {
    if found.unfinished().is_some() {
        return None;
    }
    // The repair of a member does not end the sequence that has stopped at it.
    let before_repair = found
        .readable()
        .rfind(|run| run.plan.debug_target().is_none());
    let latest = match before_repair {
        Some(run) if run.status() == RunStatus::Abandoned => run,
        Some(_) | None => found.readable().next_back()?,
    };
    if latest.plan.part_of.is_none() || matches!(latest.status(), RunStatus::Undone { .. }) {
        return None;
    }
    Some(latest)
}

/// Starts the command again that a run is a part of, for what remains after that run.
async fn continue_sequence(
    change: &Change<'_>,
    run: &Run,
    sequence: &Sequence,
    allow: &super::AllowArgs,
    journals: &mut Journals<'_>,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let plan = &run.plan;
    let workload =
        async || find_workload(&plan.workload.name, change.context, change.cluster).await;
    let migrations = |options| Migrations::resumed(change, plan, options, allow.overrides());
    match sequence {
        Sequence::Rolling(rolling) => {
            Box::pin(super::restart::resume(
                change,
                run.resumes_whole_sequence().then_some(Consent::Earlier),
                plan,
                rolling,
                &allow.allow,
                journals,
                interrupt,
            ))
            .await
        }
        Sequence::Migration { pod, options } => {
            Box::pin(migrations(options).migrate(&workload().await?, pod, interrupt)).await
        }
        Sequence::Adoption { replicas } => {
            let change = &Change {
                probe_timeout: plan.probe_timeout,
                ..*change
            };
            let rebuilds = Rebuilds::new(change, plan, replicas, allow.overrides());
            Box::pin(rebuilds.run(journals, interrupt)).await
        }
        Sequence::Drain(drain) => {
            let scope = drain_scope(plan, drain);
            Box::pin(super::drain::drain(
                migrations(&drain.options),
                drain,
                scope,
                interrupt,
            ))
            .await
        }
    }
}

/// Undoes a run.
///
/// # Errors
/// If there is none, or it cannot be undone.
pub async fn undo(args: UndoArgs, context: &Context) -> Result<(), Failure> {
    let UndoArgs {
        abandon,
        allow,
        args,
    } = args;
    let cluster = Cluster::connect(&context.connect).await?;
    let change = args.change.begin(context, &cluster, args.probe_timeout());
    let mut journals =
        open_journals(&args.names, &args.change.journal_args, context, &cluster).await?;
    // The lookup fails for a deleted StatefulSet that only `resume` can create again.
    let current = find_database(&journals.workload.name, context, &cluster).await?;
    if abandon {
        let run = select_run(
            &context.ui,
            &mut journals,
            args.run.as_deref(),
            Action::Abandoned,
            Run::is_unfinished,
        )
        .await?;
        let result = Box::pin(change.abandon(&run, &journals)).await;
        return change.refusal_with_outage(result, &journals).await;
    }

    // An abandoned run is selected and refused: its changes stay, so the run before it is not the
    // latest change.
    let is_in_effect = |run: &Run| {
        // The undo of an adoption includes the rebuilds that have followed it.
        let follows_adoption = matches!(run.plan.part_of, Some(Sequence::Adoption { .. }))
            && matches!(run.plan.goal, Goal::Migrate { .. });
        // The copy of `debug` is kept, so a user who names its run can restore it again.
        let can_repeat = args.run.is_some() && run.restorable().is_some();
        !run.plan.is_undo()
            && (can_repeat || !matches!(run.status(), RunStatus::Undone { .. }))
            && (run.is_unfinished() || !follows_adoption)
    };
    let run = select_run(
        &context.ui,
        &mut journals,
        args.run.as_deref(),
        Action::Undone,
        is_in_effect,
    )
    .await?;
    change.require_executable(&run, &journals).await?;
    if current
        .iter()
        .all(|set| set.meta.uid != run.plan.workload.uid)
    {
        let message = format!(
            "\"{}\" cannot be undone, because the StatefulSet was recreated",
            run.plan.goal
        );
        let hint = if run.is_unfinished() {
            resume_hint(&journals.workload, journals.location)
        } else if run
            .plan
            .recreation()
            .is_some_and(|one| one.fields().is_some())
        {
            "`recreate` with the former manifests returns to the old fields".into()
        } else {
            "`migrate` with --size or --storage-class copies the data back to volumes as before"
                .into()
        };
        return Err(Failure::refused(message).hint(hint));
    }
    // The return to a copy of `debug` is planned from the current state, whatever was abandoned.
    if run.is_closed() && !run.has_nothing_to_revert() && run.restorable().is_none() {
        return Err(Failure::new(
            FailureKind::Usage,
            format!("run {} was abandoned, and cannot be undone", run.plan.id),
        ));
    }

    let mut result = change.require_named(&run, args.run.is_some());
    if result.is_ok() {
        result = Box::pin(change.undo(&run, &allow.overrides(), args.volume, &journals)).await;
    }
    change.refusal_with_outage(result, &journals).await
}

/// Lists runs, or shows one.
///
/// # Errors
/// If they cannot be read.
pub async fn list(args: HistoryArgs, context: &Context) -> Result<(), Failure> {
    let cluster = Cluster::connect(&context.connect).await?;
    if let Some(format) = args.output {
        return print_run_list(&args, format, context, &cluster).await;
    }

    let screen = context.ui.screen();
    if args.names.is_empty() && args.run.is_none() {
        let workloads = all_runs(
            &context.namespaces.scope(&cluster),
            args.journal_args.location(),
            context,
            &cluster,
        )
        .await?;
        if workloads.is_empty() {
            context
                .ui
                .status(if context.namespaces.scope(&cluster) == Scope::All {
                    "there are no runs"
                } else {
                    "there are no runs in this namespace"
                });
        }
        for (set, found) in workloads {
            let title = format!("statefulset/{} in {}\n", set.name, set.namespace);
            let (Written::All | Written::ReaderGone) = context
                .ui
                .print(&(title + &render_history(found, &screen) + "\n"))?;
        }
        return Ok(());
    }

    let mut journals = open_journals(&args.names, &args.journal_args, context, &cluster).await?;
    if let Some(id) = &args.run {
        let run = select_run(&context.ui, &mut journals, Some(id), Action::Shown, |_| {
            true
        })
        .await?;
        let text = if run.plan.converted_from.is_some() {
            history::converted_run(&run, &screen)
        } else if run.is_foreign() {
            foreign::run(&run.plan, &run, Detail::Checks, &screen)
        } else {
            plan::plan(&run.plan, Detail::Checks, &screen) + "\n" + &plan::run(&run, &screen)
        };
        let (Written::All | Written::ReaderGone) = context.ui.print(&text)?;
        return Ok(());
    }

    let found = journals
        .runs()
        .await
        .map_err(|error| journal_failure(&error))?;
    warn_unreadable_journals(&context.ui, found.cluster_unreadable.as_deref());
    if found.runs.is_empty() {
        context.ui.status(&format!(
            "statefulset/{} has no run",
            journals.workload.name
        ));
        return Ok(());
    }
    let (Written::All | Written::ReaderGone) = context.ui.print(&render_history(found, &screen))?;
    Ok(())
}

/// Prints one document, also if there is no run.
async fn print_run_list(
    args: &HistoryArgs,
    format: HistoryFormat,
    context: &Context,
    cluster: &Cluster,
) -> Result<(), Failure> {
    let mut runs: Vec<StoredRun> = if args.names.is_empty() {
        let workloads = all_runs(
            &context.namespaces.scope(cluster),
            args.journal_args.location(),
            context,
            cluster,
        )
        .await?;
        workloads
            .into_iter()
            .flat_map(|(_, found)| found.runs)
            .collect()
    } else {
        let journals = open_journals(&args.names, &args.journal_args, context, cluster).await?;
        let found = journals
            .runs()
            .await
            .map_err(|error| journal_failure(&error))?;
        warn_unreadable_journals(&context.ui, found.cluster_unreadable.as_deref());
        found.runs
    };

    if let Some(id) = &args.run {
        runs.retain(|stored| stored.id == *id);
        if runs.is_empty() {
            return Err(Failure::new(
                FailureKind::Usage,
                format!("run {id} not found"),
            ));
        }
    }

    let list = RunList::new(
        runs.into_iter()
            .map(|stored| (stored.workload.clone(), history_line(stored))),
    );
    let text = match format {
        HistoryFormat::Json => json::document(&list, context.ui.flags()),
        HistoryFormat::Yaml => json::yaml_document(&list, context.ui.flags()),
    };
    let text = text.map_err(|error| Failure::new(FailureKind::Unexpected, error.to_string()))?;
    let (Written::All | Written::ReaderGone) = context.ui.print(&text)?;
    Ok(())
}

fn history_line(stored: StoredRun) -> history::Line {
    history::Line {
        id: stored.id,
        run: stored.run,
        local: stored.location == JournalLocation::Local,
    }
}

/// The runs of one StatefulSet as a table.
fn render_history(found: StoredRuns, screen: &Screen) -> String {
    let lines: Vec<_> = found.runs.into_iter().map(history_line).collect();
    history::history(&lines, Layout::default(), screen)
}

/// Opens the journals of the given StatefulSet, or of the one with an unfinished run.
async fn open_journals<'c>(
    args: &[String],
    journal_args: &JournalArgs,
    context: &Context,
    cluster: &'c Cluster,
) -> Result<Journals<'c>, Failure> {
    let names = find_all(args, context, cluster).await?;
    let sets = match names.as_slice() {
        [name] => match find_database(name, context, cluster).await {
            Ok(sets) => sets.iter().map(WorkloadRef::of).collect(),
            Err(failure) if failure.kind != FailureKind::Locked => return Err(failure),
            Err(failure) => {
                let deleted = context
                    .deleted_by_runs(cluster, &context.one_namespace(cluster)?)
                    .await;
                vec![
                    deleted
                        .into_iter()
                        .find(|set| set.name == *name)
                        .ok_or(failure)?,
                ]
            }
        },
        [] => {
            let scope = context.one_namespace(cluster)?;
            let runs = all_runs(&scope, journal_args.location(), context, cluster).await?;
            vec![single_unfinished_workload(runs)?]
        }
        [_, _, ..] => return Err(Failure::new(FailureKind::Usage, "specify one StatefulSet")),
    };

    let mut journals = context
        .journals(cluster, sets[0].clone(), journal_args)
        .await;
    journals.include(sets);
    Ok(journals)
}

/// Finds the one StatefulSet with an unfinished run.
fn single_unfinished_workload(
    workloads: Vec<(WorkloadRef, StoredRuns)>,
) -> Result<WorkloadRef, Failure> {
    let mut open: Vec<WorkloadRef> = workloads
        .into_iter()
        .filter(|(_, found)| found.unfinished().is_some())
        .map(|(workload, _)| workload)
        .collect();
    let names: Vec<String> = open
        .iter()
        .map(|workload| workload.name.to_string())
        .collect();
    match (open.pop(), names.as_slice()) {
        (Some(only), [_]) => Ok(only),
        (None, _) => Err(Failure::new(
            FailureKind::Usage,
            "no run of this namespace is unfinished",
        )
        .hint(text!(
            "pass -n for another namespace, or a StatefulSet; {} lists all runs",
            kubectl("stateful history", &[])
        ))),
        (Some(_), several) => Err(Failure::new(
            FailureKind::Usage,
            format!(
                "several StatefulSets have an unfinished run: {}",
                phrase::list(several)
            ),
        )
        .hint("specify one of them")),
    }
}

/// The runs in one namespace, or in each one that has a StatefulSet.
async fn all_runs(
    scope: &Scope,
    location: JournalLocation,
    context: &Context,
    cluster: &Cluster,
) -> Result<Vec<(WorkloadRef, StoredRuns)>, Failure> {
    let sets: Vec<_> = read_statefulsets(cluster, scope)
        .await?
        .workloads
        .iter()
        .map(WorkloadRef::of)
        .collect();
    if *scope != Scope::All {
        return runs_in_namespace(scope, sets, location, context, cluster).await;
    }

    let by_namespace = sets
        .into_iter()
        .into_group_map_by(|set| set.namespace.clone());
    let mut found = Vec::new();
    let mut failures = Vec::new();
    let namespaces = by_namespace.len();
    for (namespace, sets) in BTreeMap::from_iter(by_namespace) {
        let scope = Scope::One(namespace.clone());
        match runs_in_namespace(&scope, sets, location, context, cluster).await {
            Ok(runs) => found.extend(runs),
            Err(failure) if failures.len() + 1 == namespaces => return Err(failure),
            Err(failure) => failures.push((namespace, failure)),
        }
    }
    for (namespace, failure) in failures {
        context.ui.warn(&text!(
            "the runs in {namespace} are unknown: {}",
            failure.message
        ));
    }
    Ok(found)
}

/// The runs of the StatefulSets of one namespace. The number of requests does not depend on their
/// number.
async fn runs_in_namespace(
    scope: &Scope,
    mut workloads: Vec<WorkloadRef>,
    location: JournalLocation,
    context: &Context,
    cluster: &Cluster,
) -> Result<Vec<(WorkloadRef, StoredRuns)>, Failure> {
    let mut deleted = context.deleted_by_runs(cluster, scope).await;
    deleted.retain(|set| workloads.iter().all(|existing| existing.name != set.name));
    workloads.extend(deleted);

    let namespace = context.namespaces.journal_namespace();
    let found = journal::list_runs(cluster, &workloads, namespace.as_ref(), location)
        .await
        .map_err(|error| journal_failure(&error))?;
    warn_unreadable_journals(
        &context.ui,
        found
            .first()
            .and_then(|found| found.cluster_unreadable.as_deref()),
    );

    let mut found: Vec<_> = workloads
        .into_iter()
        .zip(found)
        .filter(|(_, found)| !found.runs.is_empty())
        .collect();
    found.sort_by(|(left, _), (right, _)| left.name.cmp(&right.name));
    Ok(found)
}

/// What a run is selected for, as a message says it.
#[derive(Clone, Copy, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
enum Action {
    Continued,
    Abandoned,
    Undone,
    Shown,
}

/// Finds the run with this ID, or else the newest eligible one. Points `journals` to the
/// StatefulSet and the location of its journal.
async fn select_run(
    ui: &Ui,
    journals: &mut Journals<'_>,
    id: Option<&str>,
    action: Action,
    is_eligible: impl Fn(&Run) -> bool,
) -> Result<Run, Failure> {
    let found = journals
        .runs()
        .await
        .map_err(|error| journal_failure(&error))?;
    warn_unreadable_journals(ui, found.cluster_unreadable.as_deref());
    let workload = &journals.workload.clone();
    let hint = text!(
        "{} lists the runs",
        kubectl(
            "stateful history {} -n {}",
            &[&workload.name, &workload.namespace]
        )
    );
    let none = |message: String| Failure::new(FailureKind::Usage, message).hint(hint.clone());

    let chosen = match id {
        Some(id) => found.runs.iter().find(|stored| stored.id == id),
        // A `debug` may have followed the unfinished run.
        None => found
            .unfinished()
            .into_iter()
            .chain(found.runs.iter().rev())
            .find(|stored| match &stored.run {
                Ok(run) => is_eligible(run),
                // An undo must not pass over the latest change only because it cannot read that.
                Err(_) => stored.is_unfinished() || action == Action::Undone,
            }),
    };
    let chosen = chosen.ok_or_else(|| {
        none(format!(
            "statefulset/{} has no run that can be {action}",
            workload.name
        ))
    })?;

    journals.focus(chosen.workload.clone());
    let run = chosen.run.clone().map_err(|error| {
        let failure = Failure::refused(format!("run {}: {error}", chosen.id));
        with_unreadable_hint(failure, chosen, journals)
    })?;
    if !is_eligible(&run) {
        let why = match run.status() {
            RunStatus::Undone { .. } => ": it is already undone",
            RunStatus::Abandoned => ": it was abandoned",
            RunStatus::Open | RunStatus::Stopped { .. } | RunStatus::Finished => "",
        };
        return Err(none(format!("run {} cannot be {action}{why}", chosen.id)));
    }
    journals.location = chosen.location;
    journals.debugged = run.plan.debug_target().map(|target| target.member.clone());
    Ok(run)
}
