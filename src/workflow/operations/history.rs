//! `history`: lists runs, or shows one.

use crate::cluster::{Cluster, Scope};
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, StoredRun, StoredRuns};
use crate::terminal::Written;
use crate::view::plan::{self, Detail};
use crate::view::run_list::RunList;
use crate::view::{Layout, Screen, foreign, history, json};
use crate::workflow::context::Context;
use crate::workflow::hints::warn_unreadable_journals;
use crate::workflow::runs::{Action, all_runs, find_journals, select_run};
use crate::workflow::settings::Format;

pub(crate) struct Request {
    pub(crate) names: Vec<String>,
    pub(crate) run: Option<String>,
    pub(crate) output: Option<Format>,
    pub(crate) journal: JournalLocation,
}

/// Lists runs, or shows one.
pub(crate) async fn run(args: &Request, context: &Context) -> Result<(), Failure> {
    let cluster = Cluster::connect(&context.connect).await?;
    if let Some(format) = args.output {
        return print_run_list(args, format, context, &cluster).await;
    }

    let screen = context.ui.screen();
    if args.names.is_empty() && args.run.is_none() {
        let workloads = all_runs(
            &context.namespaces.scope(&cluster),
            args.journal,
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
            let title = format!("{} in {}\n", set.name.with_kind(), set.namespace);
            let (Written::All | Written::ReaderGone) = context
                .ui
                .print(&(title + &render_history(found, &screen) + "\n"))?;
        }
        return Ok(());
    }

    let mut journals = find_journals(&args.names, args.journal, context, &cluster).await?;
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

    let found = journals.runs().await?;
    warn_unreadable_journals(&context.ui, found.cluster_unreadable.as_deref());
    if found.runs.is_empty() {
        context.ui.status(&format!(
            "{} has no run",
            journals.workload.name.with_kind()
        ));
        return Ok(());
    }
    let (Written::All | Written::ReaderGone) = context.ui.print(&render_history(found, &screen))?;
    Ok(())
}

/// Prints one document, also if there is no run.
async fn print_run_list(
    args: &Request,
    format: Format,
    context: &Context,
    cluster: &Cluster,
) -> Result<(), Failure> {
    let mut runs: Vec<StoredRun> = if args.names.is_empty() {
        let workloads = all_runs(
            &context.namespaces.scope(cluster),
            args.journal,
            context,
            cluster,
        )
        .await?;
        workloads
            .into_iter()
            .flat_map(|(_, found)| found.runs)
            .collect()
    } else {
        let journals = find_journals(&args.names, args.journal, context, cluster).await?;
        let found = journals.runs().await?;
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
        Format::Json | Format::Wide => json::document(&list, context.ui.flags()),
        Format::Yaml => json::yaml_document(&list, context.ui.flags()),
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
