//! A plan and its progress: the content of the journal.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::{
    Effect, Goal, OnFailure, OnInterruption, Outcome, Plan, ResizeEffect, RunId, Sequence, Stage,
    Step, Undo, UndoRules,
};
use crate::model::{PodName, Rule};
use crate::phrase::{Quote, Text};

/// How long the roles count as known after a run has paused writes. A manual promotion is unlikely
/// within this time.
pub const ROLES_KNOWN_FOR: SignedDuration = SignedDuration::from_mins(5);

/// One line of a journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct JournalEntry {
    pub at: Timestamp,
    /// The user as the API server knows it, and the machine.
    pub author: String,
    pub event: JournalEvent,
}

/// An event in the journal. Steps count from 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum JournalEvent {
    /// The plan was approved, and the run started.
    Opened,
    /// The run was resumed.
    Resumed,
    /// The effect of a step is about to be sent. If no entry follows, it may or may not have been
    /// applied.
    Began { step: usize },
    /// A step is done: its effect was applied, and its expected result was seen.
    Done { step: usize },
    /// A step failed.
    Failed {
        step: usize,
        why: String,
        /// Whether the plan no longer fits the cluster, so that another attempt fails there too.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_outdated: bool,
    },
    /// The run was interrupted by a person.
    Interrupted {
        /// The step that was running.
        step: usize,
    },
    /// All steps are done.
    Finished,
    /// Another run has undone this one.
    Undone {
        /// The run of the undo.
        by: RunId,
    },
    /// The run was abandoned: its remaining steps will not be done.
    Abandoned,
}

impl JournalEvent {
    pub(super) fn step(&self) -> Option<usize> {
        match self {
            Self::Began { step }
            | Self::Done { step }
            | Self::Failed { step, .. }
            | Self::Interrupted { step } => Some(*step),
            Self::Opened
            | Self::Resumed
            | Self::Finished
            | Self::Undone { .. }
            | Self::Abandoned => None,
        }
    }
}

/// A plan and its progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub plan: Plan,
    /// The events, in order.
    pub entries: Vec<JournalEntry>,
}

/// The progress of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Its effect was never sent.
    Waiting,
    /// Its effect was about to be sent, and may have been applied.
    Began,
    /// It is done.
    Done,
}

/// The state of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunStatus {
    /// It is running, or its process died.
    Open,
    /// It stopped at a step.
    Stopped { step: usize, why: String },
    /// Everything is done.
    Finished,
    /// Another run has undone it.
    Undone {
        /// The run of the undo.
        by: RunId,
    },
    /// It was abandoned.
    Abandoned,
}

impl Run {
    /// Returns the progress of a step.
    pub fn progress(&self, step: usize) -> Progress {
        let mut progress = Progress::Waiting;
        for entry in &self.entries {
            if entry.event == (JournalEvent::Began { step }) {
                progress = Progress::Began;
            } else if entry.event == (JournalEvent::Done { step }) {
                progress = Progress::Done;
            }
        }
        progress
    }

    /// Returns the state of the run.
    pub fn status(&self) -> RunStatus {
        match self.entries.last().map(|entry| &entry.event) {
            Some(JournalEvent::Finished) => RunStatus::Finished,
            Some(JournalEvent::Undone { by }) => RunStatus::Undone { by: by.clone() },
            Some(JournalEvent::Abandoned) => RunStatus::Abandoned,
            Some(JournalEvent::Failed { step, why, .. }) if self.is_foreign() => {
                RunStatus::Stopped {
                    step: *step,
                    why: format!("its journal has the reason {}", Quote::brief(why)),
                }
            }
            Some(JournalEvent::Failed { step, why, .. }) => RunStatus::Stopped {
                step: *step,
                why: why.clone(),
            },
            Some(JournalEvent::Interrupted { step }) => RunStatus::Stopped {
                step: *step,
                why: "interrupted".to_owned(),
            },
            Some(
                JournalEvent::Opened
                | JournalEvent::Resumed
                | JournalEvent::Began { .. }
                | JournalEvent::Done { .. },
            )
            | None => RunStatus::Open,
        }
    }

    /// Whether it can be resumed.
    pub fn is_unfinished(&self) -> bool {
        self.outcome() == Outcome::Open
    }

    /// Whether `resume` has been tried.
    pub fn was_resumed(&self) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.event == JournalEvent::Resumed)
    }

    /// Whether it was undone or abandoned, or is an undo itself: nothing is left to revert.
    pub fn is_closed(&self) -> bool {
        matches!(
            self.status(),
            RunStatus::Undone { .. } | RunStatus::Abandoned
        ) || self.plan.is_undo()
    }

    /// If the run has passed its point of no return, returns the reason why it cannot be undone.
    pub fn irreversible_reason(&self) -> Option<&Text> {
        self.plan
            .steps()
            .enumerate()
            .find_map(|(at, step)| match &step.undo {
                Undo::PointOfNoReturn { why, .. } if self.progress(at) == Progress::Done => {
                    Some(why)
                }
                // A new member needs the slot or the membership that earlier steps have created.
                Undo::Impossible { why } if self.has_added_member(at, &step.effect) => Some(why),
                Undo::PointOfNoReturn { .. }
                | Undo::Reverse(_)
                | Undo::NotNeeded { .. }
                | Undo::Impossible { .. } => None,
            })
    }

    fn has_added_member(&self, step: usize, effect: &Effect) -> bool {
        matches!(effect, Effect::SetReplicas { from, to } if from < to)
            && self.progress(step) != Progress::Waiting
    }

    /// The steps that were started and that an undo would revert.
    pub fn changes(&self) -> impl Iterator<Item = &Step> {
        let started = self
            .plan
            .steps()
            .enumerate()
            .filter(|(index, _)| self.progress(*index) != Progress::Waiting);
        started
            .map(|(_, step)| step)
            .filter(|step| matches!(step.undo, Undo::Reverse(_)))
    }

    /// The effects of `changes`, without those that the run itself has reverted, such as a fence
    /// and its removal.
    pub fn lasting_effects(&self) -> Vec<&Effect> {
        let mut effects: Vec<&Effect> = Vec::new();
        for (index, step) in self.plan.steps().enumerate() {
            if self.progress(index) == Progress::Done {
                effects.retain(|earlier| !step.effect.ends(earlier));
            }
            let Undo::Reverse(reversal) = &step.undo else {
                let is_fence = matches!(step.effect, Effect::Fence { fenced: true, .. });
                if is_fence && self.progress(index) != Progress::Waiting {
                    effects.push(&step.effect);
                }
                continue;
            };

            let reverted = effects
                .iter()
                .position(|effect| **effect == reversal.effect);
            match (self.progress(index), reverted) {
                (Progress::Done, Some(reverted)) => {
                    effects.remove(reverted);
                }
                (Progress::Waiting, _) | (_, Some(_)) => {}
                (_, None) => effects.push(&step.effect),
            }
        }
        effects
    }

    /// The rules of the phases that have started.
    pub fn undo_rules(&self) -> impl Iterator<Item = &UndoRules> {
        let started = self
            .plan
            .numbered_phases()
            .filter(|(steps, _)| self.progress(steps.start) != Progress::Waiting);
        started.map(|(_, phase)| &phase.undo)
    }

    /// The primary that it has stopped or demoted, and that its undo makes writable again.
    pub fn restored_primary(&self) -> Option<&PodName> {
        self.undo_rules().find_map(|rules| rules.restores.as_ref())
    }

    /// The members that may have the data of a primary, if the run was abandoned.
    pub fn abandoned_primaries(&self) -> Vec<&PodName> {
        if self.status() != RunStatus::Abandoned {
            return Vec::new();
        }
        let Goal::Exchange {
            primary, candidate, ..
        } = &self.plan.goal
        else {
            return Vec::from_iter(self.restored_primary());
        };
        if self.has_started_point_of_no_return() {
            vec![primary, candidate]
        } else {
            vec![primary]
        }
    }

    /// The members that a promotion, or the way back from an exchange, has begun to fence.
    pub fn fenced_by_promotion(&self) -> Vec<&PodName> {
        let goal = &self.plan.goal;
        let mut members = Vec::new();
        for (index, step) in self.plan.steps().enumerate() {
            let has_begun = self.progress(index) != Progress::Waiting;
            if let Effect::Rebind(rebinding) = &step.effect
                && rebinding.fenced
                && has_begun
            {
                members.push(&rebinding.member);
            }
            let Effect::Fence { member, fenced, .. } = &step.effect else {
                continue;
            };
            if *fenced && has_begun && goal.new_primary().is_some() {
                members.push(member);
            }
            // Before a rejoin, a repair only moves the fence of an earlier run to the volumes.
            if !fenced && matches!(goal, Goal::Promote { from: None, .. }) {
                members.retain(|other| *other != member);
            }
        }
        members
    }

    /// Whether an undo would violate a rule.
    pub fn undo_violates(&self, rule: Rule) -> bool {
        self.undo_rules()
            .flat_map(|rules| &rules.risks)
            .any(|(risk, _)| *risk == rule)
    }

    /// Whether the run only goes forward ([`OnFailure::Close`]), and has finished or left nothing
    /// to revert.
    pub fn has_nothing_to_revert(&self) -> bool {
        let only_goes_forward = self
            .plan
            .phases
            .iter()
            .any(|phase| phase.on_failure == OnFailure::Close);
        if !only_goes_forward || self.open_route().is_some() {
            return false;
        }
        if self.status() == RunStatus::Finished {
            return true;
        }

        // The steps that have drained a member need no undo once its pod is deleted: the new pod is
        // not drained.
        let steps = || self.plan.steps().enumerate();
        let deleted = steps().find_map(|(index, step)| {
            if let Effect::Evict { pod } | Effect::DeletePod { pod, .. } = &step.effect
                && self.progress(index) == Progress::Done
            {
                Some(pod.name.as_str())
            } else {
                None
            }
        });
        let leaves_nothing = |step: &Step| {
            matches!(step.undo, Undo::NotNeeded { .. })
                || matches!(step.effect, Effect::Resize(ResizeEffect::Claims { .. }))
                || deleted.is_some_and(|pod| step.effect.members() == [pod])
        };
        let mut started = steps().filter(|(index, _)| self.progress(*index) != Progress::Waiting);
        started.all(|(_, step)| leaves_nothing(step))
    }

    /// Whether the question of `resume` also covers the later runs of its sequence: their outline
    /// was confirmed on this machine.
    pub fn resumes_whole_sequence(&self) -> bool {
        let is_restart = matches!(&self.plan.part_of, Some(Sequence::Rolling(rolling))
            if rolling.storage.is_none());
        let has_outline = !self.plan.is_recreation() && !self.plan.is_undo();
        is_restart && has_outline && self.is_unfinished() && !self.is_foreign()
    }

    /// The rule that applies if the run stops now.
    pub fn on_interruption(&self) -> OnInterruption {
        let ruled = self
            .plan
            .numbered_phases()
            .filter(|(_, phase)| phase.on_interruption != OnInterruption::Resume);
        if let Some((mut steps, phase)) = ruled.last()
            && let Some(last_step) = steps.next_back()
            && self.progress(last_step) == Progress::Waiting
        {
            phase.on_interruption
        } else {
            OnInterruption::Resume
        }
    }

    /// Whether the first step of its downtime may have been sent.
    pub fn has_started_downtime(&self) -> bool {
        self.plan
            .downtime()
            .is_some_and(|steps| self.progress(*steps.start()) != Progress::Waiting)
    }

    /// Whether a step that is done must run again when the run is resumed: a member that is copied
    /// has kept running, and its changes since then may not fit into the downtime.
    pub fn is_outdated(&self, step: &Step) -> bool {
        matches!(
            step.effect,
            Effect::Relocate {
                stage: Stage::Measure,
                ..
            }
        ) && !self.has_started_downtime()
    }

    /// Whether it has paused writes a moment ago, and was neither resumed nor suspended since.
    pub fn has_just_paused_writes(&self, now: Timestamp) -> bool {
        let Some(downtime) = self.plan.downtime() else {
            return false;
        };
        let first = JournalEvent::Began {
            step: *downtime.start(),
        };
        let mut since = self.entries.iter().skip_while(|entry| entry.event != first);
        let Some(began) = since.next() else {
            return false;
        };
        now.duration_since(began.at) < ROLES_KNOWN_FOR
            && since.all(|entry| entry.event != JournalEvent::Resumed)
    }

    /// See [`OnInterruption::Expire`].
    pub fn is_expired(&self) -> bool {
        self.on_interruption() == OnInterruption::Expire
    }

    /// Whether it has stopped at a step that its plan can no longer pass.
    pub fn has_outdated_plan(&self) -> bool {
        let last = self.entries.last().map(|entry| &entry.event);
        matches!(last, Some(JournalEvent::Failed { is_outdated, .. }) if *is_outdated)
            && !self.plan.is_undo()
    }

    /// Whether its plan is outdated, and an undo makes way for a new one.
    pub fn needs_new_plan(&self) -> bool {
        self.has_outdated_plan() && self.irreversible_reason().is_none()
    }

    /// Whether the effect of its point of no return may have been sent.
    pub fn has_started_point_of_no_return(&self) -> bool {
        self.plan
            .point_of_no_return()
            .is_some_and(|step| self.progress(step) != Progress::Waiting)
    }

    /// Whether the run is a recreation that may have deleted its StatefulSet, and was neither
    /// undone nor abandoned.
    pub fn has_replaced_statefulset(&self) -> bool {
        self.plan.is_recreation()
            && self.has_started_point_of_no_return()
            && (self.is_unfinished() || self.status() == RunStatus::Finished)
    }

    /// Applies the result of `undo`, if it reverts this run. Only the journal of the undo records
    /// the result, because a crash between writes to two journals would make them disagree.
    pub fn apply_undo(&mut self, undo: &Self) {
        let is_own_undo = matches!(&undo.plan.goal, Goal::Undo { of } if *of == self.plan.id);
        if !is_own_undo {
            return;
        }

        // An undo that could not cancel the point of no return has reverted nothing.
        let was_too_late = undo.steps_done() == 0 && self.has_started_point_of_no_return();
        let event = match undo.status() {
            RunStatus::Finished => JournalEvent::Undone {
                by: undo.plan.id.clone(),
            },
            RunStatus::Abandoned if !was_too_late => JournalEvent::Abandoned,
            RunStatus::Abandoned
            | RunStatus::Open
            | RunStatus::Stopped { .. }
            | RunStatus::Undone { .. } => return,
        };
        if undo.is_foreign() {
            self.plan.distrust();
        }
        if let Some(end) = undo.entries.last() {
            self.entries.push(JournalEntry {
                event,
                ..end.clone()
            });
        }
    }

    /// Counts the steps that are done.
    pub fn steps_done(&self) -> usize {
        (0..self.plan.step_count())
            .filter(|step| self.progress(*step) == Progress::Done)
            .count()
    }

    /// Returns the first entry: who started the run, and when.
    pub fn opened(&self) -> Option<&JournalEntry> {
        self.entries.first()
    }
}
