//! A rolling restart: its actions before the confirmation, and one line for each afterwards.

use itertools::Itertools;
use serde::Serialize;

use super::paragraph::Paragraph;
use super::plan::{self, Detail};
use super::style::{DIM, HEADLINE, PLAIN};
use super::{Screen, phases};
use crate::model::WorkloadName;
use crate::phrase::{Text, ToText};
use crate::plan::{Account, Check, Effect, Goal, JournalEvent, MemberIs, Plan, Run};
use crate::planner::Cost;
use crate::{engines, phrase};

/// The remaining actions of a rolling restart.
#[derive(Clone, Serialize)]
pub struct Outline {
    /// The database and the operation.
    pub headline: String,
    /// The StatefulSets of the database.
    #[serde(skip)]
    pub statefulsets: Vec<WorkloadName>,
    /// The changes of the template, and the pods that do not work.
    pub findings: Vec<String>,
    /// The actions, in order.
    pub actions: Vec<Action>,
    /// The objections to any of them that are overridden.
    pub accepted: Vec<crate::model::Accepted>,
    /// Notes for people.
    pub notes: Vec<Text>,
    /// The notes that are the same for every run of this kind.
    pub background: Vec<Text>,
    /// What the user accepts with the answer; `None` if only the update strategy changes.
    pub cost: Option<Cost>,
}

/// One run of a rolling restart.
#[derive(Clone, Serialize)]
pub struct Action {
    /// What it does.
    pub description: String,
    /// Its plan in the present state; `None` if that depends on an earlier action.
    pub plan: Option<Plan>,
}

impl Action {
    /// An action that its effects describe.
    pub fn of(plan: Plan) -> Self {
        Self {
            description: effects(&plan),
            plan: Some(plan),
        }
    }
}

impl Outline {
    /// The caveats that it shows.
    pub fn caveats(&self) -> Vec<String> {
        match &self.cost {
            Some(cost) => cost.caveats.clone(),
            None => Vec::new(),
        }
    }

    /// Applies the overrides of the whole to its summary, and to those of its plans.
    pub fn settle_accounts(&mut self) {
        for plan in self.actions.iter_mut().flat_map(|action| &mut action.plan) {
            plan.settle_account(&self.accepted);
        }
        if let Some(cost) = &mut self.cost {
            cost.summary.settle(&cost.account, &self.accepted);
        }
    }

    /// The plans that are known now.
    pub fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.actions.iter().flat_map(|action| &action.plan)
    }
}

/// Writes the actions of a rolling restart; with details, each with its plan.
pub fn outline(outline: &Outline, detail: Detail, screen: &Screen) -> String {
    if detail == Detail::Checks {
        let mut out = actions(outline, Summaries::Shown, screen);
        for note in &outline.background {
            plan::write_note(&mut out, note, screen);
        }
        for one in outline.plans() {
            out.push('\n');
            out += &plan::plan(one, detail, screen);
        }
        return out + &consequences(outline, screen);
    }

    let short = &screen.eliding(outline.statefulsets.iter().map(WorkloadName::as_str));
    let draw = |summaries, screen| {
        (
            actions(outline, summaries, screen),
            consequences(outline, screen),
        )
    };
    let (start, end) = [
        draw(Summaries::Shown, screen),
        draw(Summaries::Shown, short),
    ]
    .into_iter()
    .find(|(start, end)| plan::fits(start.lines().count() + end.lines().count(), screen))
    .unwrap_or_else(|| draw(Summaries::Omitted, short));
    let hint = "-o wide shows the steps of each action, with their checks";
    plan::join_with_hint(start, hint, &end, screen)
}

fn consequences(outline: &Outline, screen: &Screen) -> String {
    let mut lines = Vec::new();
    if let Some(cost) = &outline.cost {
        lines = cost
            .summary
            .consequences(&cost.account, &outline.accepted, &cost.caveats)
            .labelled();
        lines.push(("undo", cost.irreversible.to_owned()));
    }
    let risks = outline.accepted.iter().map(ToString::to_string).unique();
    lines.extend(risks.map(|text| ("risk", text)));
    let mut out = String::new();
    phases::write_labelled(&mut out, lines, screen);
    out
}

/// Whether each action has the summary of its plan. On a short screen they give way to the
/// consequences of the whole.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Summaries {
    Shown,
    Omitted,
}

/// Writes the headline, the actions and the notes.
fn actions(outline: &Outline, summaries: Summaries, screen: &Screen) -> String {
    let mut out = String::new();
    let write = |out: &mut String, prefix: &str, body: &str, body_style| {
        Paragraph::new(body, prefix.len().max(2))
            .after(prefix, DIM)
            .styled(body_style)
            .write(out, screen);
    };
    let (subject, goal) = outline.headline.split_once(": ").unwrap_or_default();
    plan::write_title(&mut out, subject, goal, screen);
    out += &plan::notes(&outline.findings, screen);
    for (number, Action { description, plan }) in (1..).zip(&outline.actions) {
        write(&mut out, &format!("  {number:>2}  "), description, HEADLINE);
        for line in plan.iter().flat_map(|plan| particulars(plan, summaries)) {
            write(&mut out, "      ", &line.render(&screen.flags), PLAIN);
        }
    }
    for note in plan::image_notes(outline.plans()) {
        write(&mut out, "  - ", &note, PLAIN);
    }
    for note in &outline.notes {
        plan::write_note(&mut out, note, screen);
    }
    out
}

/// The parts of a plan that the description of its action does not imply.
fn particulars(plan: &Plan, summaries: Summaries) -> Vec<Text> {
    let is_restart = matches!(plan.goal, Goal::Restart { .. } | Goal::Migrate { .. });
    let steps = plan
        .steps()
        .filter(|step| is_restart && !step.effect.operations().is_empty());
    let mut lines: Vec<Text> = steps.map(|step| step.effect.to_text()).collect();
    if let Some(member) = plan.pod_created_from(0) {
        lines.push(plan::pod_creation(member).into());
    }
    if summaries == Summaries::Shown {
        // The account, the overrides and the caveats follow once, for all actions.
        lines.push(
            plan.summary
                .consequences(&Account::default(), &[], &[])
                .sentence()
                .into(),
        );
    }
    lines.extend_from_slice(&plan.notes);
    lines.extend_from_slice(&plan.interim_notes);
    lines.retain(|line| !line.is_empty());
    lines
}

/// The result of a finished run: `db-2 restarted in 14s, ready and in sync`.
pub fn result(run: &Run, write_pause: Option<std::time::Duration>) -> String {
    let plan = &run.plan;
    match &plan.goal {
        Goal::Evict { pod, moves: false } => format!("{pod} stopped"),
        Goal::Cordon { node } => format!("{node} cordoned"),
        Goal::Exchange {
            primary, candidate, ..
        } => {
            let pause =
                write_pause.map(|pause| format!(": writes paused for {}", phrase::at_most(pause)));
            format!(
                "{primary} and {candidate} exchanged their volumes{}",
                pause.unwrap_or_default()
            )
        }
        Goal::Restart { pod } | Goal::Evict { pod, moves: true } => {
            let times = run.entries.first().zip(run.entries.last());
            let seconds = times.map_or(0, |(first, last)| {
                last.at.duration_since(first.at).as_secs()
            });
            let mut checks = plan.steps().flat_map(|step| &step.ensures);
            // It follows nobody, and its role may be unknown.
            let is_primary = plan.stopped.as_ref().is_some_and(|one| one.is_primary);
            let state = match (
                checks.any(|check| matches!(check, Check::Member(_, MemberIs::Rejoined))),
                engines::is_generic(&plan.engine) || is_primary,
            ) {
                (false, _) => "not ready yet",
                (true, true) => "ready",
                (true, false) => "ready and in sync",
            };
            let verb = if let Goal::Restart { .. } = plan.goal {
                "restarted"
            } else {
                "moved"
            };
            format!("{pod} {verb} in {}, {state}", phrase::duration(seconds))
        }
        Goal::Promote {
            from: Some(from),
            to,
            ..
        } => {
            let pause =
                write_pause.map(|pause| format!(": writes paused for {}", phrase::at_most(pause)));
            let restarted = if has_deleted_pod(run) {
                format!("; {from} restarted as a replica")
            } else {
                String::new()
            };
            format!(
                "switchover from {from} to {to}{}{restarted}",
                pause.unwrap_or_default()
            )
        }
        // GitOps or a webhook may have kept the old template, which the end of the resize checks.
        Goal::Resize(_) if plan.is_recreation() => {
            "the StatefulSet is recreated, and has adopted its pods".to_owned()
        }
        Goal::Migrate { pod, .. } => {
            let down = write_pause.map(|pause| format!(": down for {}", phrase::at_most(pause)));
            format!("{pod} migrated{}", down.unwrap_or_default())
        }
        Goal::Promote { .. }
        | Goal::StepDown { .. }
        | Goal::LeadShards { .. }
        | Goal::Inspect { .. }
        | Goal::Adopt { .. }
        | Goal::ReadPositions
        | Goal::Recover { .. }
        | Goal::Rollout { .. }
        | Goal::Resize(_)
        | Goal::Snapshot
        | Goal::Debug { .. }
        | Goal::ScaleDown { .. }
        | Goal::ScaleUp { .. }
        | Goal::Cleanup
        | Goal::Undo { .. } => format!("done: {}", effects(plan)),
    }
}

/// A deletion that was skipped has no entry `Began`.
fn has_deleted_pod(run: &Run) -> bool {
    let deletion = run
        .plan
        .steps()
        .position(|step| matches!(step.effect, Effect::DeletePod { .. }));
    deletion.is_some_and(|step| {
        run.entries
            .iter()
            .any(|entry| entry.event == JournalEvent::Began { step })
    })
}

/// The steps of a short plan in one sentence.
pub fn effects(plan: &Plan) -> String {
    // The other steps of a recreation only change temporary settings.
    let shown = plan
        .steps()
        .filter(|step| !plan.is_recreation() || step.undo.is_final());
    let separator = if matches!(plan.goal, Goal::Resize(_)) {
        ", then "
    } else {
        "; "
    };
    shown
        .map(|step| step.effect.to_string())
        .collect::<Vec<_>>()
        .join(separator)
}
