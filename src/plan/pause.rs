//! The pause: the steps during which a run keeps writes or a member down, and nothing but the run
//! would bring them back. A process does not leave a run there.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Effect, JournalEvent, ObjectRef, OnInterruption, Plan, Progress, Returns, Run, Stage};
use crate::model::{PodName, WayOut};

/// What a pause means for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub struct Paused {
    /// Whether they cannot write. Otherwise only single members are affected.
    pub writes: bool,
    /// The only member to which they send writes, if the run does not redirect them.
    pub primary: Option<PodName>,
    /// For an undo: when the run that it reverts began the pause.
    pub since: Option<Timestamp>,
    /// For an undo: the member that it makes the primary again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restores: Option<PodName>,
}

/// What stays down if a run is left in a phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Pause {
    Writes,
    /// A member without which clients can write.
    Member,
}

/// The numbers of the steps of a pause.
struct PauseSteps {
    first: usize,
    /// The step with which writes resume.
    restoring: usize,
    /// The step after which no member is held either.
    last: usize,
    paused: Paused,
}

impl Plan {
    pub fn has_pause(&self) -> bool {
        self.pause().is_some()
    }

    /// The primary that a switchover or a migration stops, and starts with other volumes.
    pub fn restarted_primary(&self) -> Option<&PodName> {
        let stopped = self.stopped.as_ref()?;
        let keeps_data = matches!(stopped.returns, Returns::Unchanged | Returns::Exchanged);
        (keeps_data && self.pause()?.paused.writes && !self.ends_outage()).then_some(&stopped.name)
    }

    /// Makes all steps of an undo a pause.
    pub fn ending_pause(mut self, paused: Option<Paused>) -> Self {
        if let Some(first) = self.phases.first_mut() {
            first.ends_pause = paused;
        }
        self
    }

    /// The step of a failover with which writes resume; `None` for other plans.
    pub fn restoring_step(&self) -> Option<usize> {
        if !self.goal.is_failover() {
            return None;
        }
        Some(self.pause()?.restoring)
    }

    /// Whether some writes still fail after a failover. Its summary then says which.
    pub fn leaves_outage(&self) -> bool {
        self.goal.is_failover() && !self.summary.clients.is_empty()
    }

    fn pause(&self) -> Option<PauseSteps> {
        if let Some(paused) = &self.phases.first()?.ends_pause {
            let last = self.step_count().checked_sub(1)?;
            return Some(PauseSteps {
                first: 0,
                restoring: last,
                last,
                paused: paused.clone(),
            });
        }

        let steps = self.span(|phase| phase.pause.is_some())?;
        let of_writes = self.span(|phase| phase.pause == Some(Pause::Writes));
        Some(PauseSteps {
            first: *steps.start(),
            restoring: *of_writes.as_ref().unwrap_or(&steps).end(),
            last: *steps.end(),
            paused: Paused {
                writes: of_writes.is_some(),
                primary: self.exchanged_primary().cloned(),
                ..Paused::default()
            },
        })
    }
}

impl Run {
    pub fn is_in_pause(&self) -> bool {
        self.current_pause().is_some()
    }

    fn current_pause(&self) -> Option<PauseSteps> {
        let pause = self.plan.pause()?;
        let ends_pause = self.plan.is_undo() && pause.first == 0;
        let has_begun = ends_pause || self.progress(pause.first) != Progress::Waiting;
        if !has_begun || !self.is_unfinished() || self.progress(pause.last) == Progress::Done {
            return None;
        }
        Some(pause)
    }

    /// Set from the start of its pause until the step that resumes writes is done.
    pub fn paused_writes(&self) -> Option<Paused> {
        let pause = self.current_pause()?;
        if !pause.paused.writes || self.progress(pause.restoring) == Progress::Done {
            return None;
        }
        Some(pause.paused)
    }

    /// Whether it has paused writes, and resumed them.
    pub fn has_resumed_writes(&self) -> bool {
        self.plan.pause().is_some_and(|pause| {
            pause.paused.writes && self.progress(pause.restoring) == Progress::Done
        })
    }

    /// Whether its primary runs again. Commits may still wait for replicas.
    pub fn has_ended_downtime(&self) -> bool {
        self.plan
            .downtime()
            .is_some_and(|steps| self.progress(*steps.end()) == Progress::Done)
    }

    /// Whether the journal alone shows that writes are down. During the first and the last step of
    /// a pause, while replicas reconnect, and during an undo, they may work.
    pub fn proves_writes_down(&self) -> bool {
        let Some(pause) = self.current_pause() else {
            return false;
        };
        pause.paused.writes
            && !self.plan.is_undo()
            && !self.has_ended_downtime()
            && self.progress(pause.first) == Progress::Done
            && self.progress(pause.restoring) == Progress::Waiting
    }

    /// The primary that the run stops or demotes. For an undo, that of the run which it reverts.
    pub fn former_primary(&self) -> Option<&PodName> {
        if let Some(paused) = &self.plan.phases.first()?.ends_pause {
            return paused.restores.as_ref();
        }
        let stopped = self.plan.stopped.as_ref();
        let primary = stopped.filter(|member| member.is_primary);
        primary
            .map(|member| &member.name)
            .or(self.restored_primary())
    }

    /// Whether it has set the hold of its [`Self::former_primary`], and has not ended it.
    pub fn holds_primary(&self) -> bool {
        let Some(member) = self.former_primary().cloned() else {
            return false;
        };
        self.lasting_effects().contains(&&Effect::Hold { member })
    }

    /// The pause that an undo of this run ends.
    pub fn pause_for_undo(&self) -> Option<Paused> {
        let PauseSteps {
            first, mut paused, ..
        } = self.current_pause()?;
        let began = JournalEvent::Began { step: first };
        paused.since = self
            .entries
            .iter()
            .find(|entry| entry.event == began)
            .map(|entry| entry.at);
        paused.restores = self.former_primary().cloned();
        // The undo of a failover returns to a primary that has failed.
        if self.plan.goal.is_failover() {
            paused.writes = false;
        }
        Some(paused)
    }

    /// How the run leaves its pause if it is asked to stop; `None` outside the pause.
    pub fn way_out(&self) -> Option<WayOut> {
        if !self.is_in_pause() {
            return None;
        }
        let can_return = if self.plan.point_of_no_return().is_some() {
            !self.has_started_point_of_no_return()
        } else if let Some((swap, _)) = self.plan.stage(Stage::Swap) {
            // The swap of a rebuild could be undone, but completing it starts the member sooner.
            self.progress(swap) == Progress::Waiting
        } else {
            self.on_interruption() != OnInterruption::Resume || self.is_saving()
        };
        let needs_override = self.undo_rules().any(|rules| !rules.risks.is_empty());
        if can_return && !needs_override && !self.plan.is_undo() {
            Some(WayOut::Undo)
        } else {
            Some(WayOut::Resume)
        }
    }

    /// Whether its member may have stopped its writes for a save, and its pod has not been touched.
    fn is_saving(&self) -> bool {
        let is_waiting = |step| self.progress(step) == Progress::Waiting;
        self.plan.save_step().is_some() && self.plan.stop_step().is_some_and(is_waiting)
    }

    /// Whether writes are paused, and only the remaining steps can resume them.
    pub fn must_continue_for_writes(&self) -> bool {
        let Some(pause) = self.current_pause() else {
            return false;
        };
        pause.paused.writes
            && (self.plan.goal.is_failover() || self.way_out() == Some(WayOut::Resume))
    }

    /// The pod of an eviction that was requested, and that a PDB may have refused.
    pub fn unconfirmed_eviction(&self) -> Option<&ObjectRef> {
        for (index, step) in self.plan.steps().enumerate() {
            if let Effect::Evict { pod } = &step.effect
                && self.progress(index) == Progress::Began
            {
                return Some(pod);
            }
        }
        None
    }

    /// Whether it has begun to stop, fence or promote a member, or to replace its volumes. An
    /// [`Self::unconfirmed_eviction`] does not count: only its pod shows the result.
    pub fn has_begun_to_stop(&self) -> bool {
        if self.has_started_point_of_no_return() {
            return true;
        }
        let start_of_downtime = self.plan.downtime().map(|steps| *steps.start());
        self.plan.steps().enumerate().any(|(index, step)| {
            let counts = match self.progress(index) {
                Progress::Waiting => false,
                Progress::Began => !matches!(step.effect, Effect::Evict { .. }),
                Progress::Done => true,
            };
            let stops_writes = [start_of_downtime, self.plan.save_step()].contains(&Some(index));
            counts && (stops_member(&step.effect) || stops_writes)
        })
    }
}

fn stops_member(effect: &Effect) -> bool {
    if let Effect::SetReplicas { from, to } = effect {
        return to < from;
    }
    matches!(
        effect,
        Effect::DeletePod { .. }
            | Effect::Evict { .. }
            | Effect::Fence { fenced: true, .. }
            | Effect::OutOfService { tainted: true, .. }
            | Effect::FormerTaint { tainted: true, .. }
            | Effect::Rebind(_)
            | Effect::Relocate {
                stage: Stage::Swap,
                ..
            }
    )
}
