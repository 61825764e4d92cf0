//! A plan before and after its execution.

use itertools::Itertools;

use super::difference::{ChangeKind, differences};
use super::paragraph::{Paragraph, labelled_command};
use super::style::{BAD, DIM, GOOD, HEADLINE, PLAIN, WARNING};
use super::{Screen, phases};
use crate::engines;
use crate::model::{Command, PodName, Request};
use crate::phrase::{self, Text, ToText, text};
use crate::plan::{
    Check, DownMember, Effect, Goal, Plan, Progress, Run, RunStatus, Stage, Step, Undo, When,
};

/// Columns before the text of a step.
const INDENT: usize = 6;

/// Rows of a question and its answer.
const QUESTION_ROWS: usize = 2;

/// Rows of the table above a promotion, with two candidates.
const CANDIDATE_ROWS: usize = 4;

/// How much of each step is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// What it does.
    Effect,
    /// Also its checks, its timeout and its undo (`-o wide`).
    Checks,
}

/// Writes a plan that has not been started: on a terminal its phases, for a log or with details
/// each step.
pub fn plan(plan: &Plan, detail: Detail, screen: &Screen) -> String {
    if detail == Detail::Effect && screen.height.is_some() {
        return for_terminal(plan, screen);
    }
    let mut out = String::new();
    write_headline(&mut out, plan, screen);
    // A confirmation takes the place of the summary, but does not have its caveats.
    let summary = if plan.confirmations.is_empty() {
        plan.full_summary()
    } else {
        plan.caveats.join("; ")
    };
    if plan.summary.comparison.is_some() {
        phases::write_labelled(&mut out, phases::summary_lines(plan), screen);
        out.push('\n');
    } else if !summary.is_empty() {
        Paragraph::new(&summary, 2)
            .after("  ", PLAIN)
            .write(&mut out, screen);
    }
    for (index, step) in plan.steps().enumerate() {
        if plan.outage().is_some_and(|steps| *steps.start() == index) {
            line(
                &mut out,
                &format!("--- {} ---", downtime_markers(plan).0),
                screen,
            );
        }
        point_of_no_return(&mut out, plan, index, screen);
        draw_step(&mut out, index, step, plan.pod_created_in(index), screen);
        if detail == Detail::Checks {
            draw_checks(&mut out, step, screen);
        }
        if plan.outage().is_some_and(|steps| *steps.end() == index) {
            line(
                &mut out,
                &format!("--- {} ---", downtime_markers(plan).1),
                screen,
            );
        }
    }
    let accepted: Vec<String> = plan
        .accepted
        .iter()
        .map(ToString::to_string)
        .unique()
        .collect();
    out += &(notes(&accepted, screen)
        + &notes(&plan.notes, screen)
        + &notes(&plan.interim_notes, screen)
        + &notes(&image_notes([plan].into_iter()), screen));
    if detail == Detail::Checks && plan.stopped.is_some() {
        let of_engine = engines::by_name(&plan.engine).and_then(|engine| engine.restart.note);
        out += &notes(&Vec::from_iter(of_engine.map(Text::from)), screen);
    }
    if detail == Detail::Effect {
        let body = "-o wide shows the checks, the timeout and the undo of each step";
        Paragraph::new(body, 4)
            .after("  ", PLAIN)
            .styled(DIM)
            .write(&mut out, screen);
    }
    if !plan.confirmations.is_empty() {
        draw_risks(&mut out, plan, screen);
    }
    out
}

/// Writes the phases of a plan, its notes and its consequences. If that is too long for the screen,
/// names get shorter, and then the lasting notes wait for the end of the run, unless they are
/// essential.
fn for_terminal(plan: &Plan, screen: &Screen) -> String {
    if let Some(whole) = with_all_notes(plan, screen) {
        return whole;
    }
    let [_, short] = room_for(plan, screen);
    let (essential, others): (Vec<Text>, Vec<Text>) =
        plan.notes.iter().cloned().partition(Text::is_essential);
    let with_note = |note: Text| {
        let mut notes = essential.clone();
        notes.extend((!others.is_empty()).then_some(note));
        let (start, end) = halves(plan, &notes, &short);
        start + &end
    };

    let gists = others.iter().map(|note| gist(note, screen)).join("; ");
    let brief = with_note(text!("{gists} (more after the run)"));
    let notes = phrase::count(others.len(), "note");
    let counted = with_note(text!(
        "{notes} left out: -o wide shows everything, and so does the end of the run"
    ));
    let rows = brief.lines().count();
    if fits(rows, &short) || rows <= counted.lines().count() {
        brief
    } else {
        counted
    }
}

/// The first clause of a note, which says what happens. The rest says what to do.
fn gist(note: &Text, screen: &Screen) -> String {
    let whole = note.render(&screen.flags);
    let clause = whole.split([';', '`']).next().unwrap_or_default();
    let clause = clause.split(": ").next().unwrap_or_default();
    clause.trim_end().to_owned()
}

/// The notes for which [`plan`] has no room on this screen, and which the end of the run must show.
pub fn postponed_notes<'p>(plan: &'p Plan, detail: Detail, screen: &Screen) -> &'p [Text] {
    if detail == Detail::Effect && with_all_notes(plan, screen).is_none() {
        return &plan.notes;
    }
    &[]
}

/// `None` if that does not fit, even with short names.
fn with_all_notes(plan: &Plan, screen: &Screen) -> Option<String> {
    room_for(plan, screen).iter().find_map(|screen| {
        let (start, end) = halves(plan, &plan.notes, screen);
        let hint = "-o wide shows each step with its checks, timeout and undo";
        fits(start.lines().count() + end.lines().count(), screen)
            .then(|| join_with_hint(start, hint, &end, screen))
    })
}

/// The part of a screen that a plan may fill: with whole names, and with short ones.
fn room_for(plan: &Plan, screen: &Screen) -> [Screen; 2] {
    // A name is typed on a line of its own.
    let rows_around =
        plan.new_primary().map_or(0, |_| CANDIDATE_ROWS) + plan.confirmations.len().min(1);
    let whole = Screen {
        height: screen.height.map(|rows| rows.saturating_sub(rows_around)),
        ..screen.clone()
    };
    let short = whole.eliding(plan.statefulsets().map(|set| set.name.as_str()));
    [whole, short]
}

/// A plan up to its notes, and its consequences.
fn halves(plan: &Plan, lasting_notes: &[Text], screen: &Screen) -> (String, String) {
    let (mut start, mut end) = (String::new(), String::new());
    write_headline(&mut start, plan, screen);
    phases::write_phases(&mut start, plan, screen);
    for note in lasting_notes.iter().chain(&plan.interim_notes) {
        write_note(&mut start, note, screen);
    }
    let images = if phases::names_image(plan) {
        Vec::from_iter(spare_note(plan))
    } else {
        image_notes([plan].into_iter())
    };
    for note in images {
        write_note(&mut start, &note.into(), screen);
    }
    if let Some(member) = plan.pod_created_from(0) {
        write_note(&mut start, &pod_creation(member).into(), screen);
    }
    phases::write_consequences(&mut end, plan, screen);
    (start, end)
}

fn write_headline(out: &mut String, plan: &Plan, screen: &Screen) {
    let (subject, goal) = headline_parts(plan);
    write_title(out, &subject, &goal, screen);
}

/// Writes a headline, whose subject keeps its whole name.
pub(super) fn write_title(out: &mut String, subject: &str, goal: &str, screen: &Screen) {
    let whole = Screen {
        elided: None,
        ..screen.clone()
    };
    Paragraph::new(&format!("{subject}: {}", screen.shorten(goal)), 2)
        .styled(HEADLINE)
        .write(out, &whole);
}

pub(super) fn write_note(out: &mut String, note: &Text, screen: &Screen) {
    Paragraph::new(&note.render(&screen.flags), 4)
        .after("  - ", DIM)
        .write(out, screen);
}

/// Puts a hint between two parts of a plan, unless it would push the headline off the screen.
pub(super) fn join_with_hint(mut out: String, hint: &str, end: &str, screen: &Screen) -> String {
    if fits(out.lines().count() + 1 + end.lines().count(), screen) {
        Paragraph::new(hint, 4)
            .after("  ", PLAIN)
            .styled(DIM)
            .write(&mut out, screen);
    }
    out + end
}

/// Whether so many rows are still on the screen with the question.
pub(super) fn fits(rows: usize, screen: &Screen) -> bool {
    screen
        .height
        .is_none_or(|height| rows + QUESTION_ROWS <= height)
}

/// What the user accepts comes last, so that it is still on the screen with the question.
fn draw_risks(out: &mut String, plan: &Plan, screen: &Screen) {
    let confirmations = plan
        .confirmations
        .iter()
        .map(|one| ("confirm", one.statement.clone()));
    phases::write_labelled(
        out,
        [("result", plan.full_summary())]
            .into_iter()
            .chain(confirmations)
            .collect(),
        screen,
    );
}

/// Writes the ways back for each former primary that is down after a promotion.
pub fn ways_back(plan: &Plan, screen: &Screen) -> String {
    let (mut out, set) = (String::new(), &plan.workload);
    for DownMember {
        pod,
        node,
        is_cordoned,
        is_fenced,
    } in &plan.left_down
    {
        let state = if *is_fenced {
            "is fenced, and its volume is kept"
        } else {
            "becomes a replica when it returns"
        };
        out.push('\n');
        Paragraph::new(&format!("{pod} {state}."), 2)
            .styled(HEADLINE)
            .write(&mut out, screen);
        // Without a node to wait for, the way that keeps the old data is the only one shown.
        let returns = node.as_ref().filter(|_| *is_fenced).map(|node| {
            if *is_cordoned {
                format!("once {node} is uncordoned")
            } else {
                format!("if {node} comes back")
            }
        });
        let gone = match (node, is_cordoned) {
            (None, _) => "give it a new one",
            (Some(_), true) => "to leave that node",
            (Some(_), false) => "if it is gone",
        }
        .to_owned();
        let width = returns.as_ref().unwrap_or(&gone).len();
        for (condition, request) in returns
            .map(|returns| (returns, Request::Rejoin(pod.clone())))
            .into_iter()
            .chain([(gone, Request::Rebuild(pod.clone()))])
        {
            let command = Command::plugin(&set.namespace, request).line();
            let command = command.to_text().render(&screen.flags);
            labelled_command(&mut out, &format!("{condition:width$}"), &command, screen);
        }
    }
    out
}

/// The markers before and after the steps with downtime.
fn downtime_markers(plan: &Plan) -> (String, String) {
    let Goal::Migrate { pod, .. } = &plan.goal else {
        return ("writes pause".to_owned(), "writes resume".to_owned());
    };
    (format!("{pod} goes down"), format!("{pod} is up again"))
}

/// Writes the differences between two plans, a line each.
pub fn changes(before: &Plan, now: &Plan, screen: &Screen) -> String {
    let mut out = String::new();
    for difference in differences(before, now, &screen.flags) {
        let (prefix, style) = match difference.kind {
            ChangeKind::Changed => ("  changed  ", WARNING),
            ChangeKind::New => ("  new      ", GOOD),
            ChangeKind::Gone => ("  removed  ", BAD),
        };
        Paragraph::new(&difference.description, prefix.len())
            .after(prefix, style)
            .write(&mut out, screen);
    }
    out
}

/// Writes how far a run has got, below its plan: on a terminal in one line.
pub fn progress(of: &Run, screen: &Screen) -> String {
    let next = of
        .plan
        .steps()
        .enumerate()
        .find(|(index, _)| of.progress(*index) != Progress::Done);
    let Some((_, next)) = next.filter(|_| screen.height.is_some()) else {
        return run(of, screen);
    };
    notes(
        &[format!(
            "{} of {} steps done; next: {}",
            of.steps_done(),
            of.plan.step_count(),
            next.effect
        )],
        screen,
    )
}

/// Writes the state of every step of a run.
pub fn run(run: &Run, screen: &Screen) -> String {
    let mut out = String::new();
    let stopped = match run.status() {
        RunStatus::Stopped { step, .. } => Some(step),
        RunStatus::Open | RunStatus::Finished | RunStatus::Abandoned | RunStatus::Undone { .. } => {
            None
        }
    };
    for (index, step) in run.plan.steps().enumerate() {
        let (word, style) = match run.progress(index) {
            Progress::Done => ("done", GOOD),
            Progress::Began if stopped == Some(index) => ("interrupted", BAD),
            Progress::Began => ("started", WARNING),
            Progress::Waiting if stopped == Some(index) => ("next, not started", BAD),
            Progress::Waiting => ("not started", DIM),
        };
        let prefix = format!("  {:>2}  {word:<18}", index + 1);
        let body = step.effect.to_string();
        Paragraph::new(&body, prefix.len())
            .after(&prefix, style)
            .write(&mut out, screen);
    }
    out
}

/// The headline: `plan for statefulset/db in namespace shop: scale from 3 to 2 replicas`.
pub(super) fn headline(plan: &Plan) -> String {
    let (subject, goal) = headline_parts(plan);
    format!("{subject}: {goal}")
}

fn headline_parts(plan: &Plan) -> (String, String) {
    let goal = match &plan.goal {
        Goal::Migrate {
            from, to: Some(to), ..
        } if plan.workload.name.is_standalone() => {
            if from == to {
                "copy it to a new volume".to_owned()
            } else {
                format!("move it from {from} to {to}")
            }
        }
        Goal::ScaleDown { from, to } | Goal::ScaleUp { from, to } => {
            format!("scale from {from} to {to} replicas")
        }
        Goal::Promote { from: None, to, .. } => {
            format!("repair replication, with {to} as the primary")
        }
        Goal::Promote {
            from: Some(from),
            to,
            failover,
        } => {
            format!(
                "{} from {from} to {to}",
                if *failover { "failover" } else { "switchover" }
            )
        }
        Goal::Exchange {
            primary,
            candidate,
            failover,
        } => {
            format!(
                "{} by exchange of volumes between {primary} and {candidate}",
                if *failover { "failover" } else { "switchover" }
            )
        }
        Goal::Migrate {
            pod,
            from,
            to: Some(to),
            empty,
        } if from == to => {
            format!(
                "{} new volumes on {to}",
                if *empty {
                    format!("rebuild {pod} with")
                } else {
                    format!("copy {pod} to")
                }
            )
        }
        Goal::Migrate {
            pod,
            from,
            to: Some(to),
            empty: true,
        } => {
            format!("rebuild {pod} with empty volumes on {to}; its volumes on {from} are kept")
        }
        Goal::Migrate {
            pod,
            from,
            to: Some(to),
            empty: false,
        } => {
            format!("migrate {pod} and its volumes from {from} to {to}")
        }
        Goal::Migrate {
            pod,
            to: None,
            empty: true,
            ..
        } => format!("rebuild {pod} with new volumes"),
        Goal::Migrate {
            pod,
            from,
            to: None,
            ..
        } => format!("migrate {pod} and its volumes off {from}"),
        Goal::ReadPositions => "find the member with the newest data".to_owned(),
        Goal::Recover { from } => format!("start the cluster again from the data of {from}"),
        Goal::Cleanup => "clean up after earlier runs".to_owned(),
        Goal::StepDown { .. }
        | Goal::LeadShards { .. }
        | Goal::Inspect { .. }
        | Goal::Adopt { .. }
        | Goal::Restart { .. }
        | Goal::Debug { .. }
        | Goal::Cordon { .. }
        | Goal::Evict { .. }
        | Goal::Resize(_)
        | Goal::Snapshot
        | Goal::Rollout { .. } => plan.goal.to_string(),
        Goal::Undo { of } => format!("undo run {of}"),
    };
    let subject = format!(
        "plan for {} in namespace {}",
        plan.workload.name.with_kind(),
        plan.workload.namespace
    );
    if !plan.unverified {
        return (subject, goal);
    }
    (
        format!("UNVERIFIED {subject}"),
        format!("{goal}; never tested on a real cluster of {}", plan.engine),
    )
}

pub(super) fn point_of_no_return(out: &mut String, plan: &Plan, index: usize, screen: &Screen) {
    let first = plan.steps().position(|step| step.undo.is_final());
    if first == Some(index) {
        line(out, "=== point of no return ===", screen);
    }
}

fn line(out: &mut String, text: &str, screen: &Screen) {
    Paragraph::new(text, 2)
        .after("  ", PLAIN)
        .styled(WARNING)
        .write(out, screen);
}

pub(super) fn describe(step: &Step) -> String {
    match step.when {
        When::Always => step.effect.to_string(),
        When::IfPossible => format!("{}, if possible", step.effect),
        When::UnlessApplied => format!("{}, unless already done", step.effect),
    }
}

pub(super) fn pod_creation(member: &PodName) -> String {
    format!("create pod/{member} if the StatefulSet waits for a lower ordinal")
}

pub(super) fn draw_step(
    out: &mut String,
    index: usize,
    step: &Step,
    created_pod: Option<&PodName>,
    screen: &Screen,
) {
    let prefix = format!("  {:>2}  ", index + 1);
    let body = match created_pod {
        Some(member) => format!("{}; {}", describe(step), pod_creation(member)),
        None => describe(step),
    };
    Paragraph::new(&body, INDENT)
        .after(&prefix, DIM)
        .styled(HEADLINE)
        .write(out, screen);
}

fn draw_checks(out: &mut String, step: &Step, screen: &Screen) {
    let describe = |checks: &[Check]| {
        let descriptions: Vec<String> = checks.iter().map(ToString::to_string).collect();
        descriptions.join("; ")
    };
    let timeout = phrase::duration(step.timeout.duration().as_secs());
    let done_when = if step.ensures.is_empty() {
        effect_result(step)
    } else {
        Some(describe(&step.ensures))
    };
    let end = match done_when {
        Some(done_when) => ("done when  ", format!("{done_when} (timeout {timeout})")),
        None => ("timeout    ", timeout),
    };
    let lines = [
        ("requires   ", describe(&step.requires)),
        end,
        ("undo       ", undo(&step.undo).render(&screen.flags)),
    ];
    for (word, body) in lines.iter().filter(|(_, body)| !body.is_empty()) {
        let prefix = format!("{:INDENT$}{word}", "");
        Paragraph::new(body, prefix.len())
            .after(&prefix, DIM)
            .write(out, screen);
    }
}

/// A note for each image in these plans that is not the image of a member.
pub(super) fn image_notes<'p>(plans: impl Iterator<Item = &'p Plan>) -> Vec<String> {
    // The undo of a copy only deletes its pods.
    let starts_pods = |plan: &&Plan| !plan.is_undo() || plan.stage(Stage::Discard).is_none();
    let notes = plans.filter(starts_pods).flat_map(|plan| {
        let images = plan.images().into_iter();
        let certain = images.map(|image| format!("helper pods use the image {image}"));
        certain.chain(spare_note(plan))
    });
    notes.unique().collect()
}

fn spare_note(plan: &Plan) -> Option<String> {
    let images = plan.spare_images();
    let order = images.join(", or else ");
    (!images.is_empty()).then(|| format!("if an image has no shell, helper pods use {order}"))
}

/// The result of a step that waits for no check; `None` if it would only repeat the text of the
/// step.
fn effect_result(step: &Step) -> Option<String> {
    // For the steps before a stop, the end of the pod only makes them unnecessary.
    let is_only_skipped = |check: &Check| {
        matches!(
            step.effect,
            Effect::TestEviction { .. } | Effect::Wait { .. }
        ) || (matches!(step.effect, Effect::Poll { .. }) && !matches!(check, Check::Engine(_)))
    };
    if let Some(check) = step.applied_when.check()
        && !is_only_skipped(check)
    {
        return Some(check.to_string());
    }
    let (Effect::Command { pod, .. } | Effect::Poll { pod, .. }) = &step.effect else {
        return None;
    };
    Some(format!("the command succeeds in {}", pod.name))
}

fn undo(undo: &Undo) -> Text {
    match undo {
        Undo::Reverse(reversal) => reversal.effect.to_string().into(),
        Undo::NotNeeded { why } => text!("not needed: {why}"),
        Undo::Impossible { why } => text!("not possible: {}", why),
        Undo::PointOfNoReturn { by, why } => {
            text!(
                "before this step is done: {}; afterwards: {}",
                by.effect,
                why
            )
        }
    }
}

/// Writes the notes of a plan.
pub fn notes(notes: &[impl ToText], screen: &Screen) -> String {
    let mut out = String::new();
    for note in notes {
        Paragraph::new(&note.to_text().render(&screen.flags), 4)
            .after("  ", PLAIN)
            .write(&mut out, screen);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::SetHas;
    use crate::plan::{AppliedWhen, Check, Timeout};

    #[test]
    fn a_step_shows_its_checks_or_else_its_result_or_else_only_its_timeout() {
        let done = Check::Set(SetHas::Replicas(2));
        let undo = Undo::not_needed("a test");
        let mut step = Step::observed(
            Effect::SetReplicas { from: 3, to: 2 },
            done,
            undo,
            Timeout::seconds(30),
        );
        let first_line = |step: &Step| {
            let mut out = String::new();
            draw_checks(&mut out, step, &Screen::PLAIN);
            out.lines().next().unwrap().trim().to_owned()
        };
        step.ensures.push(Check::Set(SetHas::ReadyPods(2)));
        assert_eq!(
            first_line(&step),
            "done when  spec.replicas is 2; 2 pods are ready (timeout 30s)"
        );
        step.ensures.clear();
        assert_eq!(
            first_line(&step),
            "done when  spec.replicas is 2 (timeout 30s)"
        );
        step.applied_when = AppliedWhen::Idempotent;
        assert_eq!(first_line(&step), "timeout    30s");
    }
}
