//! Steps that share their rules. The planner writes down what it knows about them, so that the
//! executor, `resume` and `undo` need not know what a plan is for.

use std::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};

use super::{Check, DowntimeStage, Pause, Paused, Plan, Step, Timeout, Undo, VolumeChoice};
use crate::model::{PodName, Rule};
use crate::phrase::Text;

/// Consecutive steps of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub struct Phase {
    /// Its place in the downtime of the plan's stopped member.
    #[serde(skip_serializing_if = "is_default")]
    pub stage: Option<DowntimeStage>,
    pub steps: Vec<Step>,
    /// The results of earlier phases on which the steps rely, such as a fence. The executor assumes
    /// them as long as steps run without delay, and checks them again after a `resume`, a long wait
    /// or a suspend.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub invariants: Vec<Check>,
    /// Checks that run only once a person has had the time to change the database. They wait for a
    /// response from every member, so running them before each step would let a failed member
    /// prolong an outage.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub invariants_after_resume: Vec<Check>,
    #[serde(skip_serializing_if = "is_default")]
    pub outage: Option<Outage>,
    #[serde(skip_serializing_if = "is_default")]
    pub pause: Option<Pause>,
    /// Set in the first phase of an undo that must not be left halfway.
    #[serde(skip_serializing_if = "is_default")]
    pub ends_pause: Option<Paused>,
    /// Whether the steps are checked in advance, journaled together, and sent without checks in
    /// between. Adjacent phases form one batch.
    #[serde(skip_serializing_if = "is_default")]
    pub is_batch: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub on_failure: OnFailure,
    #[serde(skip_serializing_if = "is_default")]
    pub on_interruption: OnInterruption,
    /// Whether the steps may only be sent by the process that made the plan, and not after a
    /// suspend. The data loss that the plan has measured can grow, because no fence keeps the
    /// failed primary from returning.
    #[serde(skip_serializing_if = "is_default")]
    pub must_be_watched: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub undo: UndoRules,
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// What clients notice during a phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Outage {
    /// Nothing accepts writes, or a migrated member is down.
    Down,
    /// Commits wait for synchronous replicas.
    CommitsWait,
}

/// What becomes of a run when a step of a phase fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum OnFailure {
    /// The run stays unfinished until a person resumes or undoes it.
    #[default]
    Stop,
    /// The run is undone at once, unless it is past its point of no return.
    RollBack,
    /// The run is ended if it has left nothing to revert, so that it does not block the repair.
    /// Such a run only goes forward, so it cannot be undone once it has finished.
    Close,
    /// The new primary accepts writes, and these steps only bring another member back or compare.
    /// The run ends, also on Ctrl-C, so that it does not block the `rebuild` of that member.
    Conclude,
}

/// What becomes of a run that stops for any reason, until the last step of the phases with this
/// rule has begun.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum OnInterruption {
    /// The run can be resumed.
    #[default]
    Resume,
    /// The run is undone at once. If its process has died, it can also be resumed.
    RollBack,
    /// The run is undone, and must not be resumed: the confirmed data loss may have grown.
    Expire,
}

/// What an undo must observe once a phase has started, beyond reversing its steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub struct UndoRules {
    /// The preconditions of every step of the undo.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub requires: Vec<Check>,
    /// The further preconditions of its first step if the run has finished: the earlier state must
    /// still be possible.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub requires_if_finished: Vec<Check>,
    /// The primary that the undo makes writable again.
    #[serde(skip_serializing_if = "is_default")]
    pub restores: Option<PodName>,
    /// The objections to the undo, each with its reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub risks: Vec<(Rule, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Text>,
    /// Whether the phase is reversed before all others, because its reversal shows whether it is
    /// too late for an undo. Reverse order is not enough: a batch starts later steps together with
    /// this phase.
    #[serde(skip_serializing_if = "is_default")]
    pub is_first: bool,
    /// A member whose commands are reversed last, because it may be down.
    #[serde(skip_serializing_if = "is_default")]
    pub defers: Option<PodName>,
    /// Set if a step that cannot be undone also keeps all earlier steps in effect. The text
    /// explains this to the user.
    #[serde(skip_serializing_if = "is_default")]
    pub barrier: Option<String>,
    /// The steps with which an undo begins after the point of no return of an exchange
    /// (`--volume old`).
    #[serde(skip_serializing_if = "is_default")]
    pub way_back: Vec<Step>,
    /// A step for the end of the undo.
    #[serde(skip_serializing_if = "is_default")]
    pub finally: Option<Box<Step>>,
}

impl Phase {
    /// Creates a phase without rules.
    pub fn of(steps: impl IntoIterator<Item = Step>) -> Self {
        Self::default().with(steps)
    }

    /// Creates a phase with the same rules and other steps.
    pub fn with(&self, steps: impl IntoIterator<Item = Step>) -> Self {
        Self {
            steps: steps.into_iter().collect(),
            ..self.clone()
        }
    }

    /// States that nothing accepts writes during the phase, and that only the run can end that.
    pub fn pausing_writes(self) -> Self {
        Self {
            outage: Some(Outage::Down),
            pause: Some(Pause::Writes),
            ..self
        }
    }

    /// States that commits wait for the replicas which the phase attaches.
    pub fn delaying_commits(self) -> Self {
        Self {
            outage: Some(Outage::CommitsWait),
            pause: Some(Pause::Writes),
            ..self
        }
    }

    /// Adds checks to [`Self::invariants`].
    pub fn relying_on(mut self, checks: impl IntoIterator<Item = Check>) -> Self {
        self.invariants.extend(checks);
        self
    }
}

/// Steps are numbered through all phases, from 0.
impl Plan {
    /// Sets the phases. Those without steps are left out.
    pub fn with_phases(self, phases: impl IntoIterator<Item = Phase>) -> Self {
        Self {
            phases: phases
                .into_iter()
                .filter(|phase| !phase.steps.is_empty())
                .collect(),
            ..self
        }
    }

    /// Applies `--step-timeout`.
    pub fn with_step_timeout(mut self, timeout: Option<Timeout>) -> Self {
        for step in self.phases.iter_mut().flat_map(|phase| &mut phase.steps) {
            step.timeout = timeout.unwrap_or(step.timeout);
        }
        self
    }

    pub fn steps(&self) -> impl DoubleEndedIterator<Item = &Step> + Clone {
        self.phases.iter().flat_map(|phase| &phase.steps)
    }

    pub fn step(&self, index: usize) -> Option<&Step> {
        self.steps().nth(index)
    }

    pub fn step_count(&self) -> usize {
        self.phases.iter().map(|phase| phase.steps.len()).sum()
    }

    /// Each phase with the numbers of its steps.
    pub fn numbered_phases(&self) -> impl Iterator<Item = (Range<usize>, &Phase)> {
        self.phases.iter().scan(0, |next, phase| {
            let first = *next;
            *next += phase.steps.len();
            Some((first..*next, phase))
        })
    }

    pub fn phase_of(&self, index: usize) -> Option<&Phase> {
        let (_, phase) = self
            .numbered_phases()
            .find(|(steps, _)| steps.contains(&index))?;
        Some(phase)
    }

    /// The steps from the first to the last phase of a kind; `None` if there is none.
    pub fn span(&self, is_of_kind: impl Fn(&Phase) -> bool) -> Option<RangeInclusive<usize>> {
        let mut steps = self
            .numbered_phases()
            .filter(|(_, phase)| is_of_kind(phase))
            .flat_map(|(steps, _)| steps);
        let first = steps.next()?;
        Some(first..=steps.last().unwrap_or(first))
    }

    /// The steps during which nothing accepts writes, or a migrated member is down.
    pub fn downtime(&self) -> Option<RangeInclusive<usize>> {
        self.span(|phase| phase.outage == Some(Outage::Down))
    }

    /// The downtime, and the further steps until commits succeed.
    pub fn outage(&self) -> Option<RangeInclusive<usize>> {
        let start = *self.downtime()?.start();
        let end = *self.span(|phase| phase.outage.is_some())?.end();
        Some(start..=end)
    }

    /// The step after which nothing can be undone.
    pub fn point_of_no_return(&self) -> Option<usize> {
        self.steps()
            .position(|step| matches!(step.undo, Undo::PointOfNoReturn { .. }))
    }

    /// What a step relies on in addition to its `requires`: the checks of its phase, and between
    /// the start of the downtime and the point of no return the results of the steps since then,
    /// such as a fence.
    pub fn invariants(&self, index: usize) -> Vec<Check> {
        let is_reversible = self.point_of_no_return().is_none_or(|step| index <= step);
        let mut checks = Vec::new();
        if is_reversible
            && let Some(downtime) = self.downtime()
            && downtime.contains(&index)
        {
            // The results of a drain end with the pod.
            let first = self.stop_step().unwrap_or(0).max(*downtime.start());
            for earlier in self.steps().take(index).skip(first) {
                checks.extend_from_slice(&earlier.ensures);
            }
        }
        for phase in self.governing_phases(index) {
            checks.extend_from_slice(&phase.invariants);
        }
        checks
    }

    /// The phases whose invariants apply to a step: usually only its own. With `--volume new`, a
    /// member restarts once more, so those from before its first start apply until the end.
    pub fn governing_phases(&self, index: usize) -> impl Iterator<Item = &Phase> {
        let mut steps = vec![index];
        if self.volume == Some(VolumeChoice::New)
            && let Some(swap) = self.point_of_no_return()
            && swap < index
        {
            steps.push(swap);
        }
        steps.into_iter().filter_map(|step| self.phase_of(step))
    }
}
