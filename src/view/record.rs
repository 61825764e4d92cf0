//! The lines of a change with `-o json`. Each can be understood without the others; steps count
//! from 1, and durations are in seconds.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::json;
use crate::model::{Namespace, PodName, Rule, WorkloadName};
use crate::phrase::Flags;
use crate::plan::{Event, Goal, Plan};

/// One line of a change with `-o json`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Line<'a> {
    /// RFC 3339, in UTC.
    time: String,
    #[serde(flatten)]
    record: &'a Record,
}

/// What has happened.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    rename_all = "camelCase",
    rename_all_fields = "camelCase",
    tag = "event"
)]
pub enum Record {
    /// A step starts.
    Step(Step),
    /// A step waits for a condition.
    Waiting {
        #[serde(flatten)]
        step: Step,
        why: String,
        seconds: f64,
        timeout_seconds: f64,
        /// The progress of the step, if it can be measured.
        percent: Option<u64>,
    },
    /// A step has measured something that the plan could not know.
    Measured {
        #[serde(flatten)]
        step: Step,
        result: String,
    },
    /// An attempt has failed, and is repeated.
    Retrying {
        #[serde(flatten)]
        step: Step,
        why: String,
    },
    /// A step is done.
    StepDone {
        #[serde(flatten)]
        step: Step,
        seconds: f64,
    },
    /// A run is done. Other runs of the command may follow.
    RunDone(RunDone),
    /// The last line.
    Result(Summary),
}

/// The run to which a line belongs.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Origin {
    namespace: Namespace,
    /// The StatefulSet.
    name: WorkloadName,
    /// The ID for `--run`.
    run: String,
    /// The purpose of the run, for people.
    operation: String,
}

impl Origin {
    fn of(plan: &Plan) -> Self {
        let set = plan.workload.clone();
        Self {
            namespace: set.namespace,
            name: set.name,
            run: plan.id.to_string(),
            operation: plan.goal.to_string(),
        }
    }
}

/// A step of a run.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Step {
    #[serde(flatten)]
    origin: Origin,
    /// The pod that the step or its run changes.
    member: Option<String>,
    /// Counts from 1 in each run.
    #[serde(rename = "step")]
    number: usize,
    /// The number of steps of the run.
    #[serde(rename = "steps")]
    total: usize,
    /// What the step does, for people.
    text: String,
}

/// A finished run.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RunDone {
    #[serde(flatten)]
    origin: Origin,
    /// The pod that the run has changed.
    member: Option<String>,
    pub text: String,
    /// The member that it has promoted.
    pub primary: Option<PodName>,
    /// An upper bound of the time without writes in a switchover.
    pub write_pause_seconds: Option<f64>,
    /// An upper bound of the time for which a migrated member was down.
    downtime_seconds: Option<f64>,
}

impl RunDone {
    pub fn new(plan: &Plan, outage: Option<Duration>) -> Self {
        let (outage, is_migration) = (
            outage.map(seconds),
            matches!(plan.goal, Goal::Migrate { .. }),
        );
        Self {
            origin: Origin::of(plan),
            member: member_of(&plan.goal).map(str::to_owned),
            text: format!("{} done", plan.goal),
            primary: plan.new_primary().cloned(),
            write_pause_seconds: outage.filter(|_| !is_migration),
            downtime_seconds: outage.filter(|_| is_migration),
        }
    }
}

/// How a command has ended.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    pub outcome: Outcome,
    pub exit_code: u8,
    /// The result or the error, for people.
    pub text: String,
    /// The IDs of the runs that have started a step.
    pub runs: Vec<String>,
    /// The member that the last finished promotion has made the primary; never set by `drain`,
    /// which changes several databases.
    pub primary: Option<PodName>,
    /// The longest write pause of its finished runs.
    pub write_pause_seconds: Option<f64>,
    /// The violated rules.
    pub reasons: Vec<Reason>,
    /// What to do next, for people.
    pub next: Vec<String>,
}

/// The kinds of results.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    #[default]
    Done,
    NothingToDo,
    DryRun,
    Refused,
    Stopped,
    Locked,
    Interrupted,
    Error,
}

/// A violated rule.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Reason {
    pub check: Rule,
    /// What was measured.
    pub text: String,
    pub fix: Option<String>,
    /// The word of `--allow` that overrides it.
    pub allow: Option<String>,
}

impl Record {
    /// Describes the progress of a run.
    pub fn of(event: &Event, plan: &Plan, flags: &Flags) -> Self {
        let describe = |index: usize| {
            let effect = plan.step(index).map(|step| &step.effect);
            let member = effect
                .and_then(|effect| effect.members().last().copied())
                .or(member_of(&plan.goal));
            Step {
                origin: Origin::of(plan),
                member: member.map(str::to_owned),
                number: index + 1,
                total: plan.step_count(),
                text: effect.map_or_default(ToString::to_string),
            }
        };
        match event.clone() {
            Event::Started { step } => Self::Step(describe(step)),
            Event::Waiting {
                step,
                why,
                since,
                timeout,
                progress,
            } => Self::Waiting {
                step: describe(step),
                why: why.render(flags),
                seconds: seconds(since),
                timeout_seconds: seconds(timeout),
                percent: progress
                    .map(|amount| (amount.done.saturating_mul(100) / amount.total.max(1)).min(100)),
            },
            Event::Measured { step, result } => Self::Measured {
                step: describe(step),
                result: result.render(flags),
            },
            Event::Retrying { step, why } => Self::Retrying {
                step: describe(step),
                why: why.render(flags),
            },
            Event::Done { step, took } => Self::StepDone {
                step: describe(step),
                seconds: seconds(took),
            },
        }
    }

    /// Writes it as one line.
    ///
    /// # Panics
    /// Never: a record is plain data.
    pub fn line(&self, time: Timestamp) -> String {
        let line = Line {
            time: format!("{time:.3}"),
            record: self,
        };
        json::escaped(&serde_json::to_string(&line).expect("a record is plain data")) + "\n"
    }
}

fn member_of(goal: &Goal) -> Option<&str> {
    if let Goal::Restart { pod }
    | Goal::Evict { pod, .. }
    | Goal::Migrate { pod, .. }
    | Goal::StepDown { pod }
    | Goal::LeadShards { pod }
    | Goal::Recover { from: pod } = goal
    {
        return Some(pod.as_str());
    }
    goal.new_primary().map(PodName::as_str)
}

/// Rounds up to milliseconds, because some durations are upper bounds.
fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1000.0).ceil() / 1000.0
}
