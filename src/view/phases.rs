//! A plan for a terminal: its phases, and last, directly above the question, what it means for data
//! and clients.

use std::ops::Range;

use itertools::Itertools;

use super::Screen;
use super::paragraph::Paragraph;
use super::style::{DIM, HEADLINE, WARNING};
use crate::plan::{Effect, Goal, Plan, Stage, Step, Undo};

/// Where a step is in relation to the outage, or else to the point of no return.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Before,
    During,
    After,
}

/// Writes a line for each phase, with the numbers of its steps. A step that has no reversal has its
/// own, unless the title names it.
pub(super) fn write_phases(out: &mut String, plan: &Plan, screen: &Screen) {
    let phases = phases(plan);
    let numbers = |steps: &Range<usize>| match steps.len() {
        1 => steps.end.to_string(),
        _ => format!("{}-{}", steps.start + 1, steps.end),
    };
    let width = phases
        .iter()
        .map(|(steps, _)| numbers(steps).len())
        .max()
        .unwrap_or_default();
    for (steps, body) in &phases {
        let prefix = format!("  {:>width$}  ", numbers(steps));
        Paragraph::new(body, prefix.len())
            .after(&prefix, DIM)
            .write(out, screen);
    }
}

fn phases(plan: &Plan) -> Vec<(Range<usize>, String)> {
    // Writes have stopped before a failover starts.
    let takeover = if matches!(plan.goal, Goal::Exchange { .. }) {
        plan.restoring_step()
    } else {
        None
    };
    let core = takeover.map(|last| 0..=last).or_else(|| plan.outage());
    let core = core.or_else(|| plan.point_of_no_return().map(|step| step..=step));
    let part = |index| match &core {
        Some(steps) if index < *steps.start() => Some(Part::Before),
        Some(steps) if index > *steps.end() => Some(Part::After),
        steps => steps.as_ref().map(|_| Part::During),
    };
    let steps = plan.steps().enumerate().collect_vec();
    let mut phases = Vec::new();
    for steps in steps.chunk_by(|(one, _), (next, _)| part(*one) == part(*next)) {
        let first = steps[0].0;
        let is_titled = |step: &Step| {
            !matches!(step.undo, Undo::Impossible { .. })
                || takeover.is_some() && matches!(step.effect, Effect::DeletePod { .. })
        };
        let is_routine = steps.len() > 1 && steps.iter().all(|(_, step)| is_titled(step));
        match part(first).and_then(|part| title(plan, part)) {
            Some(title) if is_routine => phases.push((first..first + steps.len(), title)),
            Some(_) | None => phases.extend(
                steps
                    .iter()
                    .map(|(at, step)| (*at..at + 1, super::plan::describe(step))),
            ),
        }
    }
    phases
}

/// Whether a title has the image of the helper pods.
pub(super) fn names_image(plan: &Plan) -> bool {
    matches!(plan.goal, Goal::Migrate { .. })
        && plan.stage(Stage::Swap).is_some()
        && plan.stopped_member_copy().is_none()
}

/// What the steps of a part do together; `None` if each of them matters.
fn title(plan: &Plan, part: Part) -> Option<String> {
    let has_new_volumes = plan.stage(Stage::Swap).is_some();
    let is_offline = plan
        .stage(Stage::Swap)
        .is_some_and(|(_, copy)| copy.is_offline);
    if plan.stopped_member_copy().is_some() {
        let title = "keep all pods off the data, and copy it";
        return (part == Part::Before && has_new_volumes).then(|| title.to_owned());
    }
    // The image takes the place of other words, because the screen has no row to spare.
    if part == Part::Before
        && names_image(plan)
        && let Goal::Migrate { pod, empty, .. } = &plan.goal
        && let [image] = plan.images()[..]
    {
        return Some(if *empty || is_offline {
            format!("prepare new volumes with the image {image}")
        } else {
            format!("copy while {pod} runs, with the image {image}")
        });
    }
    Some(match (&plan.goal, part) {
        (Goal::Migrate { pod, .. }, Part::Before) if is_offline => {
            format!("prepare new volumes for {pod}")
        }
        (Goal::Migrate { pod, .. }, Part::During) if is_offline => {
            format!("copy the data while {pod} is down, and start it")
        }
        (Goal::Adopt { pod }, Part::Before)
            if !plan.left_down.is_empty()
                && plan.steps().all(|step| step.effect.operations().is_empty()) =>
        {
            format!("take the volume, fence and stop the replicas, and hold {pod}")
        }
        (Goal::Adopt { pod }, Part::During) if plan.adoption_stages().count() > 1 => {
            format!("stop {pod}, and start it on the adopted volume")
        }
        (
            Goal::Promote {
                from: Some(from),
                failover: false,
                ..
            }
            | Goal::Exchange {
                primary: from,
                failover: false,
                ..
            },
            Part::Before,
        ) => format!("prepare the members, while {from} still serves"),
        (
            Goal::Promote {
                from: Some(_),
                to,
                failover: false,
            }
            | Goal::Exchange {
                primary: to,
                failover: false,
                ..
            },
            Part::After,
        ) => {
            format!("let the other members follow {to}, and finish")
        }
        (
            Goal::Exchange {
                primary,
                failover: false,
                ..
            },
            Part::During,
        ) => {
            format!("stop both, and start {primary} on the other volumes")
        }
        (Goal::Exchange { primary, .. }, Part::During) => {
            format!("fence and stop both, and start {primary} on the other volumes")
        }
        (Goal::Exchange { candidate, .. }, Part::After) => {
            format!("keep {candidate} fenced with the old volumes, and finish")
        }
        (
            Goal::Migrate {
                pod, empty: false, ..
            },
            Part::Before,
        ) if has_new_volumes => {
            format!("copy the data to new volumes while {pod} runs")
        }
        (
            Goal::Migrate {
                pod, empty: false, ..
            },
            Part::During,
        ) if has_new_volumes => {
            format!("stop {pod}, copy the last changes, and start it")
        }
        (
            Goal::Migrate {
                pod, empty: true, ..
            },
            Part::Before,
        ) => format!("prepare new volumes for {pod}"),
        (Goal::Migrate { pod, .. }, Part::After) if has_new_volumes => {
            format!("let {pod} rejoin, and keep the old volumes")
        }
        (
            Goal::Migrate {
                pod, empty: true, ..
            },
            Part::During,
        ) => {
            format!("stop {pod}, and start it on the new volumes")
        }
        (
            Goal::Promote {
                from: Some(from), ..
            },
            Part::Before,
        ) if plan.left_down.iter().any(|one| one.is_fenced) => {
            format!("fence {from}, keep its volumes, and prepare the promotion")
        }
        // Otherwise these steps also discard data of the old primary.
        (
            Goal::Promote {
                from: Some(_), to, ..
            },
            Part::After,
        ) if !plan.left_down.is_empty() => {
            format!("let the remaining members follow {to}, and finish")
        }
        _ => return None,
    })
}

/// The summary of a plan, with the label of each line.
pub(super) fn summary_lines(plan: &Plan) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    if let Some(comparison) = &plan.summary.comparison {
        lines.push(("gets", comparison.adopted.clone()));
        lines.push(("replaces", comparison.replaced.clone()));
    }
    lines.extend(plan.consequences().labelled());
    lines
}

/// Writes what the user accepts with the answer.
pub(super) fn write_consequences(out: &mut String, plan: &Plan, screen: &Screen) {
    let mut lines = summary_lines(plan);
    // In an exchange, that step has no line of its own.
    let mut named = plan.steps().zip(1_usize..).map(|(step, number)| {
        let is_hidden = matches!(plan.goal, Goal::Exchange { .. });
        (
            step,
            if is_hidden {
                format!("{number} ({})", step.effect)
            } else {
                number.to_string()
            },
        )
    });
    let limit = named.find_map(|(step, number)| match &step.undo {
        Undo::PointOfNoReturn { why, .. } => Some(format!(
            "not after step {number}; {}",
            why.render(&screen.flags)
        )),
        Undo::Impossible { why } => Some(format!(
            "not of step {number}: {}",
            why.render(&screen.flags)
        )),
        Undo::Reverse(_) | Undo::NotNeeded { .. } => None,
    });
    let has_reversal = |step: &Step| matches!(step.undo, Undo::Reverse(_));
    let undo = match limit {
        Some(limit) => limit,
        None if plan.is_undo() => "not possible; the command can be typed again".to_owned(),
        None if plan.steps().any(has_reversal) => "possible after every step".to_owned(),
        None => "not needed".to_owned(),
    };
    lines.push(("undo", undo));
    lines.extend(
        plan.accepted
            .iter()
            .map(ToString::to_string)
            .unique()
            .map(|text| ("risk", text)),
    );
    lines.extend(
        plan.confirmations
            .iter()
            .map(|one| ("confirm", one.statement.clone())),
    );
    write_labelled(out, lines, screen);
}

/// Writes the block above a question, without its empty lines.
pub(super) fn write_labelled(out: &mut String, mut lines: Vec<(&str, String)>, screen: &Screen) {
    lines.retain(|(_, body)| !body.is_empty());
    if !lines.is_empty() {
        out.push('\n');
    }
    for (label, body) in &lines {
        let prefix = format!("  {label:9}");
        Paragraph::new(body, prefix.len())
            .after(&prefix, WARNING)
            .styled(HEADLINE)
            .write(out, screen);
    }
}
