//! The pause: the steps during which a run keeps writes or a member down, and nothing but the run
//! would bring them back. A process does not leave a run there.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    Effect, Goal, JournalEvent, ObjectRef, OnInterruption, Plan, Progress, Run, Stage, When,
};
use crate::model::{PodName, WayOut};

/// What a pause means for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Paused {
    /// Whether they cannot write. Otherwise only single members are affected.
    pub writes: bool,
    /// The only member to which they send writes, if the run does not redirect them.
    pub primary: Option<PodName>,
    /// For an undo: when the run that it reverts began the pause.
    pub since: Option<Timestamp>,
}

/// The numbers of the steps of a pause.
struct Pause {
    first: usize,
    /// The step with which writes resume.
    restoring: usize,
    /// The step after which no member is held either.
    last: usize,
    paused: Paused,
}

impl Goal {
    /// Whether it is a failover, a repair or a recovery.
    pub fn ends_outage(&self) -> bool {
        self.is_failover()
            || matches!(
                self,
                Self::Promote { from: None, .. } | Self::ReadPositions | Self::Recover { .. }
            )
    }

    pub fn is_failover(&self) -> bool {
        matches!(
            self,
            Self::Promote { failover: true, .. } | Self::Exchange { failover: true, .. }
        )
    }
}

impl Plan {
    pub fn has_pause(&self) -> bool {
        self.pause().is_some()
    }

    /// The primary that a switchover or a migration stops, and starts with other volumes.
    pub fn restarted_primary(&self) -> Option<&PodName> {
        if let Goal::Exchange {
            primary,
            failover: false,
            ..
        } = &self.goal
        {
            return Some(primary);
        }
        if !matches!(self.goal, Goal::Migrate { empty: false, .. }) {
            return None;
        }
        self.phases
            .iter()
            .find_map(|phase| phase.undo.restores.as_ref())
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
        if self.goal.is_failover()
            && let Some(steps) = self.span(|phase| phase.outage.is_some())
        {
            return Some(*steps.end());
        }
        let Goal::Promote {
            from: Some(_),
            failover: true,
            ..
        } = self.goal
        else {
            return None;
        };
        let promotion = self.point_of_no_return()?;
        let routing = self
            .steps()
            .skip(promotion + 1)
            .take_while(|step| step.when == When::Always && step.effect.redirects_clients());
        Some(promotion + routing.count())
    }

    fn pause(&self) -> Option<Pause> {
        if let Some(paused) = &self.phases.first()?.ends_pause {
            let last = self.step_count().checked_sub(1)?;
            return Some(Pause {
                first: 0,
                restoring: last,
                last,
                paused: paused.clone(),
            });
        }
        if let Goal::Migrate { .. } = self.goal {
            return self.pause_of_migration();
        }

        let steps = if self.goal.is_failover() {
            self.start_of_failover()?..=self.restoring_step()?
        } else {
            self.outage()?
        };
        let mut pause = Pause {
            first: *steps.start(),
            restoring: *steps.end(),
            last: *steps.end(),
            paused: Paused {
                writes: true,
                ..Paused::default()
            },
        };
        if let Goal::Exchange { primary, .. } = &self.goal {
            pause.paused.primary = Some(primary.clone());
            for (index, step) in self.steps().enumerate() {
                if matches!(step.effect, Effect::Rebind(_) | Effect::Release { .. }) {
                    pause.last = pause.last.max(index);
                }
            }
        }
        Some(pause)
    }

    /// `None` if the member was down before, or keeps its volumes, so that Kubernetes starts it.
    fn pause_of_migration(&self) -> Option<Pause> {
        let (swap, relocation) = self.stage(Stage::Swap)?;
        let downtime = self.downtime()?;
        // A member that is rebuilt is a replica, and its resync may take hours.
        let is_primary = !relocation.empty
            && self
                .phases
                .iter()
                .any(|phase| phase.undo.restores.is_some());
        let last = if is_primary { *downtime.end() } else { swap };
        Some(Pause {
            first: *downtime.start(),
            restoring: last,
            last,
            paused: Paused {
                writes: is_primary,
                ..Paused::default()
            },
        })
    }

    /// The step from which a failover keeps the failed primary from recovering.
    fn start_of_failover(&self) -> Option<usize> {
        let promotion = self.point_of_no_return()?;
        match self.span(|phase| phase.on_interruption == OnInterruption::Expire) {
            Some(unfenced) => Some(promotion.min(*unfenced.end())),
            None => Some(0),
        }
    }
}

impl Run {
    pub fn is_in_pause(&self) -> bool {
        self.current_pause().is_some()
    }

    fn current_pause(&self) -> Option<Pause> {
        let pause = self.plan.pause()?;
        let has_begun = self.is_undo() || self.progress(pause.first) != Progress::Waiting;
        if !has_begun || !self.is_unfinished() || self.progress(pause.last) == Progress::Done {
            return None;
        }
        Some(pause)
    }

    fn is_undo(&self) -> bool {
        matches!(self.plan.goal, Goal::Undo { .. })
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
            && !self.is_undo()
            && !self.has_ended_downtime()
            && self.progress(pause.first) == Progress::Done
            && self.progress(pause.restoring) == Progress::Waiting
    }

    /// The pause that an undo of this run ends.
    pub fn pause_for_undo(&self) -> Option<Paused> {
        let Pause {
            first, mut paused, ..
        } = self.current_pause()?;
        let began = JournalEvent::Began { step: first };
        paused.since = self
            .entries
            .iter()
            .find(|entry| entry.event == began)
            .map(|entry| entry.at);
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
            self.on_interruption() != OnInterruption::Resume
        };
        let needs_override = self.undo_rules().any(|rules| !rules.risks.is_empty());
        if can_return && !needs_override && !self.is_undo() {
            Some(WayOut::Undo)
        } else {
            Some(WayOut::Resume)
        }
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
            counts && (stops_member(&step.effect) || start_of_downtime == Some(index))
        })
    }

    /// Whether a switchover by exchange has promoted the candidate, and the primary does not have
    /// its volumes yet.
    pub fn is_stuck_between_volumes(&self) -> bool {
        let Some((rebind, _)) = self.plan.rebindings().next() else {
            return false;
        };
        matches!(
            self.plan.goal,
            Goal::Exchange {
                failover: false,
                ..
            }
        ) && self.irreversible_reason().is_some()
            && self.progress(rebind) != Progress::Done
    }

    /// Whether an exchange has promoted the candidate, and a member still lacks its next volumes.
    pub fn is_half_exchanged(&self) -> bool {
        self.irreversible_reason().is_some()
            && self
                .plan
                .rebindings()
                .any(|(step, _)| self.progress(step) != Progress::Done)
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
            | Effect::Rebind(_)
            | Effect::Relocate {
                stage: Stage::Swap,
                ..
            }
    )
}
