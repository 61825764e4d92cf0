//! A plan from a journal that this machine has not recorded. Its author chooses the number of
//! steps, so the warning and the risks come last, directly above the question.

use itertools::Itertools;

use super::paragraph::Paragraph;
use super::plan::{self, Detail};
use super::style::HEADLINE;
use super::{Screen, phases};
use crate::plan::{Effect, Footprint, Plan, Run, RunId, Sequence, Stage, Touch, touches};

/// A line of the block above the question, with its label.
type Line = (&'static str, String);

pub fn warning(id: &RunId) -> String {
    format!(
        "run {id} was not recorded on this machine, or follows from such a run. It may be forged: \
         check the steps"
    )
}

/// Writes the plan of a run with its progress: on a terminal, only the steps that may still run.
pub fn run(shown: &Plan, run: &Run, detail: Detail, screen: &Screen) -> String {
    let footprint = if run.is_unfinished() {
        run.footprint()
    } else {
        run.plan.footprint()
    };
    let mut lines = Vec::new();
    let mut out;
    if is_brief(detail, screen) {
        out = brief_steps(shown, run.sendable(), screen);
        let reversals = footprint.reversals.iter().rev().copied().map(reversal);
        lines.push(("undo", reversals.unique().join("; ")));
    } else {
        out = detailed_steps(shown, screen) + "\n" + &plan::run(run, screen);
    }

    lines.extend(reach(shown, &footprint));
    lines.extend(consequences(shown, &run.plan.id, screen));
    phases::write_labelled(&mut out, lines, screen);
    out
}

/// Writes the plan that undoes a run.
pub fn undo(shown: &Plan, detail: Detail, screen: &Screen) -> String {
    let mut out = if is_brief(detail, screen) {
        brief_steps(shown, 0..shown.step_count(), screen)
    } else {
        detailed_steps(shown, screen)
    };

    let mut lines = reach(shown, &shown.footprint());
    lines.extend(consequences(shown, shown.original_run(), screen));
    phases::write_labelled(&mut out, lines, screen);
    out
}

fn is_brief(detail: Detail, screen: &Screen) -> bool {
    detail == Detail::Effect && screen.height.is_some()
}

/// Steps are never grouped: the title of a group comes from the goal, which they need not match.
fn brief_steps(shown: &Plan, indexes: impl IntoIterator<Item = usize>, screen: &Screen) -> String {
    let mut out = String::new();
    Paragraph::new(&plan::headline(shown), 2)
        .styled(HEADLINE)
        .write(&mut out, screen);
    for index in indexes {
        if let Some(step) = shown.step(index) {
            plan::point_of_no_return(&mut out, shown, index, screen);
            plan::draw_step(&mut out, index, step, shown.pod_created_in(index), screen);
        }
    }
    out
}

/// All steps with their checks, without the texts that [`consequences`] has.
fn detailed_steps(shown: &Plan, screen: &Screen) -> String {
    let steps = Plan {
        accepted: Vec::new(),
        notes: Vec::new(),
        interim_notes: Vec::new(),
        confirmations: Vec::new(),
        ..shown.clone()
    };
    plan::plan(&steps, Detail::Checks, screen)
}

/// The stages that revert a migration share one text.
fn reversal(effect: &Effect) -> String {
    if let Effect::Relocate { stage, relocation } = effect
        && matches!(
            stage,
            Stage::SwapBack
                | Stage::Unreserve
                | Stage::DeleteReader
                | Stage::AllowReturn
                | Stage::Discard
                | Stage::Unprotect
        )
    {
        return format!("return {} to its old volumes", relocation.member);
    }
    effect.to_string()
}

/// What the steps do not name: the further steps of an undo, and all objects and images.
fn reach(shown: &Plan, footprint: &Footprint<'_>) -> Vec<Line> {
    let names = |found: &[Touch<'_>]| found.iter().map(ToString::to_string).unique().join(", ");
    let mut lines = Vec::new();
    if !footprint.additions.is_empty() {
        let additions = footprint.additions.iter().join("; ");
        lines.push(("undo", format!("may also {additions}")));
    }
    if let Some(member) = footprint.created_pod {
        lines.push((
            "creates",
            format!("pod/{member} from its template, if needed"),
        ));
    }
    lines.push(("touches", names(&touches(&footprint.effects()))));

    let beyond = footprint.sequence.map_or_default(Sequence::touches);
    if !beyond.is_empty() {
        let label = if shown.drain().is_some() {
            "skipped"
        } else {
            "then"
        };
        lines.push((
            label,
            format!("the further runs, which name {}", names(&beyond)),
        ));
    }
    lines
}

/// What the user accepts with the answer, the gravest last.
fn consequences(shown: &Plan, run: &RunId, screen: &Screen) -> Vec<Line> {
    let mut lines = Vec::new();
    for note in &shown.cleanup_notes {
        lines.push(("after", note.render(&screen.flags)));
    }
    for note in shown.notes.iter().chain(&shown.interim_notes) {
        lines.push(("note", note.render(&screen.flags)));
    }
    for accepted in shown.accepted.iter().map(ToString::to_string).unique() {
        lines.push(("risk", accepted));
    }
    if let Some(volume) = shown.volume {
        lines.push(("risk", format!("runs with --volume {volume}")));
    }
    lines.push(("warning", warning(run)));
    for confirmation in &shown.confirmations {
        lines.push(("confirm", confirmation.statement.clone()));
    }
    lines
}
