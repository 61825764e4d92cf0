//! The runs of one StatefulSet, one line each (`history`).

use anstyle::Style;

use super::paragraph::Paragraph;
use super::style::{BAD, DIM, GOOD, HEADLINE, PLAIN, WARNING};
use super::table::{self, Cell, Column};
use super::{Layout, Screen};
use crate::plan::{Check, Goal, MemberIs, Outcome, Run, RunStatus, Unreadable, quote_author};

/// A run in the journal.
pub struct Line {
    /// The run's name.
    pub id: String,
    /// The run, or why its journal cannot be read.
    pub run: Result<Run, Unreadable>,
    /// Whether its journal is only on this machine.
    pub local: bool,
}

/// Writes the runs, the newest first.
pub fn history(lines: &[Line], layout: Layout, screen: &Screen) -> String {
    let column = |title, rank, cell: &dyn Fn(&str, &Result<Run, Unreadable>) -> Cell| Column {
        title,
        rank,
        cells: lines
            .iter()
            .rev()
            .map(|line| cell(&line.id, &line.run))
            .collect(),
    };
    let run_cell = |run: &Result<Run, Unreadable>, describe: &dyn Fn(&Run) -> String| match run {
        Ok(run) => Cell::new(describe(run)),
        Err(_) => Cell::unknown(),
    };
    let max_width = layout.available_width(screen);
    // A reason does not fit into the table on a terminal.
    let outcome_cell = |run: &Result<Run, Unreadable>| match outcome(run) {
        (outcome, style, Some(why)) if max_width.is_none() => {
            Cell::styled(format!("{outcome}: {why}"), style)
        }
        (outcome, style, _) => Cell::styled(outcome, style),
    };
    let mut columns = vec![
        column("RUN", 0, &|id, _| Cell::new(id)),
        column("OPERATION", 0, &|_, run| {
            run_cell(run, &|run| operation(&run.plan.goal))
        }),
        column("STEPS", 3, &|_, run| {
            run_cell(run, &|run| {
                format!("{}/{}", run.steps_done(), run.plan.step_count())
            })
        }),
        column("BY", 0, &|_, run| run_cell(run, &|run| started_by(run))),
        column("OUTCOME", 0, &|_, run| outcome_cell(run)),
    ];
    if lines.iter().any(|line| line.local) {
        let word = |line: &Line| Cell::new(if line.local { "local" } else { "cluster" });
        columns.insert(
            1,
            Column {
                title: "JOURNAL",
                rank: 0,
                cells: lines.iter().rev().map(word).collect(),
            },
        );
    }
    for column in columns.iter_mut().filter(|column| column.title == "BY") {
        column.cut_middle(max_width.map_or(usize::MAX, |width| width / 4), screen);
    }
    table::fit_by_wrapping(&mut columns, "OPERATION", max_width);
    let mut out = String::new();
    table::write(&mut out, &columns, !layout.no_headers, max_width, screen);
    for line in lines.iter().rev().filter(|_| max_width.is_some()) {
        if let (_, _, Some(why)) = outcome(&line.run) {
            let prefix = format!("{}: ", super::text::clean(&line.id));
            Paragraph::new(&why, 2)
                .after(&prefix, DIM)
                .write(&mut out, screen);
        }
    }
    out
}

/// Writes a run of which a conversion has kept only the steps.
pub fn converted_run(run: &Run, screen: &Screen) -> String {
    let mut out = String::new();
    let mut write = |body: &str, body_style| {
        let paragraph = Paragraph::new(body, 2).styled(body_style);
        paragraph.write(&mut out, screen);
    };
    write(&super::plan::headline(&run.plan), HEADLINE);
    if let Some(format) = run.plan.converted_from {
        let note = format!("its journal has format {format}, so only its steps are shown");
        write(&note, DIM);
    }
    if run.is_foreign() {
        write(&super::foreign::warning(&run.plan.id), WARNING);
    }
    out + &super::plan::run(run, screen)
}

/// The run that was undone shows that in its own outcome.
fn operation(goal: &Goal) -> String {
    match goal {
        Goal::ScaleDown { .. }
        | Goal::ScaleUp { .. }
        | Goal::Promote { .. }
        | Goal::Exchange { .. }
        | Goal::StepDown { .. }
        | Goal::LeadShards { .. }
        | Goal::Inspect { .. }
        | Goal::Adopt { .. }
        | Goal::ReadPositions
        | Goal::Recover { .. }
        | Goal::Migrate { .. }
        | Goal::Restart { .. }
        | Goal::Debug { .. }
        | Goal::Cordon { .. }
        | Goal::Evict { .. }
        | Goal::Rollout { .. }
        | Goal::Resize(_)
        | Goal::Snapshot
        | Goal::Cleanup => goal.to_string(),
        Goal::Undo { .. } => "undo".to_owned(),
    }
}

/// The user who started a run, without the process ID, which matters only while it runs.
pub(super) fn started_by(run: &Run) -> String {
    let author = run.opened().map_or_default(|entry| entry.author.as_str());
    let user = author.split(" pid ").next().unwrap_or_default();
    if run.is_foreign() {
        quote_author(user)
    } else {
        user.to_owned()
    }
}

/// Whether `debug`, or its undo, has ended in the wait for its member.
fn has_ended_before_start(run: &Run) -> bool {
    let Some(target) = run.plan.debug_target() else {
        return false;
    };
    let started = Check::Member(target.member.clone(), MemberIs::NotCrashed);
    let mut remaining = run.plan.steps().skip(run.steps_done());
    remaining.any(|step| step.ensures.contains(&started))
}

/// How a run has ended, and the reason if it is unfinished.
fn outcome(run: &Result<Run, Unreadable>) -> (String, Style, Option<String>) {
    let run = match run {
        Ok(run) => run,
        Err(Unreadable::Newer(newer)) => {
            let (word, style) = match newer.outcome {
                Outcome::Open => ("unfinished", WARNING),
                Outcome::Done => ("done", GOOD),
                Outcome::Undone => ("undone", PLAIN),
                Outcome::Abandoned => ("abandoned", WARNING),
            };
            return (word.to_owned(), style, Some(newer.to_string()));
        }
        Err(error) => return (error.to_string(), BAD, None),
    };
    match run.status() {
        RunStatus::Finished if has_ended_before_start(run) => {
            ("done, but did not start".to_owned(), BAD, None)
        }
        RunStatus::Finished if run.steps_done() < run.plan.step_count() => {
            ("done, except the rejoin".to_owned(), WARNING, None)
        }
        RunStatus::Finished => ("done".to_owned(), GOOD, None),
        RunStatus::Undone { .. } => ("undone".to_owned(), PLAIN, None),
        RunStatus::Abandoned => ("abandoned".to_owned(), WARNING, None),
        RunStatus::Open => ("running or interrupted".to_owned(), WARNING, None),
        RunStatus::Stopped { step, why } => (
            format!("stopped at step {}", step + 1),
            BAD,
            Some(why.clone()),
        ),
    }
}
