//! The automatic undo of a run that this process has just stopped.

use std::cell::RefCell;

use super::Runner;
use super::stops::describe_stop;
use super::undo::FindWriter;
use crate::execute::{Interrupt, StopReason};
use crate::failure::Failure;
use crate::journal::Journals;
use crate::model::{Objection, Overrides, WayOut};
use crate::phrase::text;
use crate::plan::{Consent, OnFailure, OnInterruption, Plan, Run};
use crate::planner::{self, InEffect};
use crate::workflow::hints::status_hint;
use crate::workflow::settings::Settings;

impl Runner<'_> {
    /// Whether a run that has stopped is undone at once.
    pub(super) async fn should_roll_back(&self, run: &Run, stop: &StopReason) -> bool {
        // Only a person decides to overwrite files, whatever the rules in a journal are.
        if run.restorable().is_some() {
            return false;
        }
        let must_not_wait = run.on_interruption() != OnInterruption::Resume;
        let failed = match stop {
            StopReason::Failed { step, .. } => *step,
            StopReason::Interrupted { .. } => {
                return must_not_wait || run.way_out() == Some(WayOut::Undo);
            }
            StopReason::Journal { .. } => return false,
        };
        if run.irreversible_reason().is_none() {
            let phase = run.plan.phase_of(failed);
            return must_not_wait || phase.is_some_and(|it| it.on_failure == OnFailure::RollBack);
        }
        if must_not_wait || run.plan.exchanged_primary().is_none() {
            return must_not_wait;
        }

        let read = async || self.require_objects(&run.plan).await;
        let snapshot = self.read_in_pause(run, read).await.ok();
        InEffect::of(run, snapshot.as_ref()).returns_after_failure()
    }

    /// Undoes a run that has just stopped. The confirmation of the plan and the check of its scope
    /// also cover this undo.
    pub(super) async fn roll_back(
        &self,
        stop: &StopReason,
        run: &Run,
        journals: &Journals<'_>,
        current: &RefCell<Run>,
    ) -> Result<(), Failure> {
        let plan = async || self.plan_undo(run).await;
        let Ok(undo) = self.read_in_pause(run, plan).await else {
            return Err(self.stop_failure(stop, run, journals).await);
        };
        // The undo stores the sequence of the run, so that `resume` can still continue the
        // sequence.
        let mut undo = undo.in_sequence(run.plan.part_of.clone());
        // That reads the cluster, for which a pause has no time.
        if !run.is_in_pause() {
            undo = self.without_replaced_replicas(run, undo).await;
        }

        // Runs often stop because a member has failed. The unknown role of that member must not
        // prevent restoring the primary.
        let find_writer: FindWriter = if run.has_just_paused_writes((self.context.now)()) {
            planner::writable_replica
        } else {
            planner::possible_other_primary
        };
        let check = async || {
            self.undo_objections(
                &undo,
                run,
                Vec::new(),
                find_writer,
                &Overrides::default(),
                journals,
            )
            .await
        };
        let objections = self.read_in_pause(run, check).await;
        match objections.as_deref() {
            Ok([]) => {}
            Ok([Objection { reason: why, .. }, ..]) => {
                self.context
                    .ui
                    .warn(&format!("the run is not undone automatically: {why}"));
                return Err(self.stop_failure(stop, run, journals).await);
            }
            Err(_) => return Err(self.stop_failure(stop, run, journals).await),
        }

        if undo.rebindings().next().is_some() {
            return Box::pin(self.return_to_old_volumes(undo, stop, run, journals, current)).await;
        }

        let (kind, message) = describe_stop(stop, run);
        self.context
            .ui
            .warn(&text!("{}; undoing all steps", message));
        Box::pin(self.undo_automatically(undo, run, journals, current)).await?;
        Err(Failure::new(
            kind,
            text!("{}; all steps were undone", message),
        ))
    }

    async fn return_to_old_volumes(
        &self,
        way_back: Plan,
        stop: &StopReason,
        run: &Run,
        journals: &Journals<'_>,
        current: &RefCell<Run>,
    ) -> Result<(), Failure> {
        let (kind, message) = describe_stop(stop, run);
        self.context.ui.warn(&text!(
            "{}; the primary returns to its own volumes",
            message
        ));
        Box::pin(self.undo_automatically(way_back, run, journals, current)).await?;
        Err(Failure::new(
            kind,
            text!("{}; the primary has its own volumes again", message),
        )
        .hint(status_hint(&run.plan)))
    }

    /// Runs the undo of a run that this process has just stopped. Neither the signal nor the
    /// timeout that has stopped the run stops its undo.
    async fn undo_automatically(
        &self,
        undo: Plan,
        run: &Run,
        journals: &Journals<'_>,
        current: &RefCell<Run>,
    ) -> Result<(), Failure> {
        let undo = undo.ending_pause(Some(run.pause_for_undo().unwrap_or_default()));
        // This process may have failed to release its own lock.
        let journals = Journals {
            take_over: journals.take_over || run.is_in_pause(),
            ..journals.clone()
        };
        let Some(journal) = self.open_undo(&undo, run, &journals).await? else {
            return Ok(());
        };

        let settings = Settings {
            timeout: None,
            ..self.settings.clone()
        };
        let runner = self.with(&settings);
        let approved = undo.approve(Consent::Earlier);
        let interrupt = Interrupt::default();
        Box::pin(runner.run_to_end(&approved, journal, &journals, &interrupt, current)).await
    }
}
