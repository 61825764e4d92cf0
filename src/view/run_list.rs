//! `history` for scripts. The stored journal is not printed, because its format may change.

use serde::Serialize;

use super::history::{Line, started_by};
use super::json::API_VERSION;
use crate::model::{Namespace, WorkloadName};
use crate::plan::{self, JournalEntry, Progress, Run, RunStatus, Unreadable, WorkloadRef};

/// The output of `history -o json`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RunList {
    api_version: &'static str,
    kind: &'static str,
    /// The newest run first.
    items: Vec<Item>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
struct Item {
    namespace: Namespace,
    /// The StatefulSet.
    name: WorkloadName,
    /// The ID for `--run`.
    run: String,
    /// Whether its journal is only on this machine.
    local: bool,
    /// Its purpose, for people.
    operation: Option<String>,
    /// The user who started it, and the machine.
    by: Option<String>,
    started_at: Option<String>,
    /// The time of the last entry in its journal.
    updated_at: Option<String>,
    outcome: Outcome,
    /// Why it has stopped, or cannot be read.
    why: Option<String>,
    steps: Vec<Step>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
enum Outcome {
    Done,
    /// Running or interrupted.
    Open,
    Stopped,
    Undone,
    Abandoned,
    Unreadable,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Step {
    text: String,
    done: bool,
}

impl RunList {
    pub fn new(runs: impl Iterator<Item = (WorkloadRef, Line)>) -> Self {
        let mut items: Vec<Item> = runs.map(|(set, line)| item(set, &line)).collect();
        items.sort_by(|one, other| other.run.cmp(&one.run));
        Self {
            api_version: API_VERSION,
            kind: "RunList",
            items,
        }
    }
}

fn item(set: WorkloadRef, line: &Line) -> Item {
    let (outcome, why) = match line.run.as_ref().map(Run::status) {
        Ok(RunStatus::Finished) => (Outcome::Done, None),
        Ok(RunStatus::Open) => (Outcome::Open, None),
        Ok(RunStatus::Stopped { why, .. }) => (Outcome::Stopped, Some(why)),
        Ok(RunStatus::Undone { .. }) => (Outcome::Undone, None),
        Ok(RunStatus::Abandoned) => (Outcome::Abandoned, None),
        Err(Unreadable::Newer(newer)) => {
            let outcome = match newer.outcome {
                plan::Outcome::Open => Outcome::Open,
                plan::Outcome::Done => Outcome::Done,
                plan::Outcome::Undone => Outcome::Undone,
                plan::Outcome::Abandoned => Outcome::Abandoned,
            };
            (outcome, Some(newer.to_string()))
        }
        Err(error) => (Outcome::Unreadable, Some(error.to_string())),
    };
    let run = line.run.as_ref().ok();
    let time = |entry: &JournalEntry| format!("{:.3}", entry.at);
    Item {
        namespace: set.namespace,
        name: set.name,
        run: line.id.clone(),
        local: line.local,
        operation: run.map(|run| run.plan.goal.to_string()),
        by: run.map(started_by),
        started_at: run.and_then(Run::opened).map(time),
        updated_at: run.and_then(|run| run.entries.last()).map(time),
        outcome,
        why,
        steps: run.map_or_default(steps),
    }
}

fn steps(run: &Run) -> Vec<Step> {
    let steps = run.plan.steps().enumerate();
    steps
        .map(|(at, step)| Step {
            text: step.effect.to_string(),
            done: run.progress(at) == Progress::Done,
        })
        .collect()
}
