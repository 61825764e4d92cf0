//! Executes an approved plan, with its signals, and decides what follows if it stops.

use std::cell::RefCell;
use std::time::Duration;

use tokio::time::Instant;

use super::Runner;
use super::pause::with_outage;
use super::stops::{orphaned_run_failure, should_close, should_conclude};
use crate::execute::effects::debug::Terminal;
use crate::execute::{
    ExecutionOptions, ExecutionTarget, Interrupt, LiveCluster, StopReason, execute,
};
use crate::failure::{Failure, FailureKind};
use crate::journal::{Journals, RunJournal};
use crate::plan::{Approved, Event, Goal, RequiredReads, Run};
use crate::terminal::Progress;
use crate::workflow::hints::resume_hint;

/// How long a run that was told to stop waits for the API server, outside its pause.
const MAX_ABSENCE_AFTER_SIGNAL: Duration = Duration::from_secs(5);

const ABSENCE_INTERVAL: Duration = Duration::from_millis(250);

impl Runner<'_> {
    /// Runs the steps of a run whose journal is open, and handles signals until it and its
    /// automatic undo have ended.
    pub(super) async fn run_steps(
        &self,
        approved: &Approved,
        journal: RunJournal<'_>,
        journals: &Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let current = RefCell::new(journal.run().clone());
        let work = async {
            let result =
                Box::pin(self.run_to_end(approved, journal, journals, interrupt, &current)).await;
            let Err(failure) = result else {
                return Ok(());
            };
            let run = current.borrow().clone();
            Box::pin(self.close_if_too_late(&run.plan, journals)).await;
            if run.paused_writes().is_none() {
                return Err(failure);
            }
            Err(self
                .with_current_outage(failure, journals, Some(&run))
                .await)
        };
        tokio::select! {
            biased;
            listened = interrupt.listen(|| self.announce_stop(&current.borrow())) => listened?,
            result = Box::pin(work) => return result,
            () = self.stopped_without_server(interrupt, &current) => {}
        }

        // The journal records the started steps; the lock expires.
        let message = "stopped immediately; started steps are in the journal";
        let failure = Failure::new(FailureKind::Interrupted, message)
            .hint(resume_hint(&journals.workload, journals.location));
        Err(with_outage(
            failure,
            &current.borrow(),
            journals.location,
            None,
        ))
    }

    /// Returns once a run that was told to stop only waits for an API server that is away. A pause
    /// of writes is worth that wait, and the last entry of a journal is not.
    async fn stopped_without_server(&self, interrupt: &Interrupt, current: &RefCell<Run>) {
        interrupt.requested().await;
        while self.cluster.absence() < MAX_ABSENCE_AFTER_SIGNAL || current.borrow().is_in_pause() {
            tokio::time::sleep(ABSENCE_INTERVAL).await;
        }
    }

    /// Executes a run, and applies its rules if it stops. `current` follows its progress, and then
    /// that of its automatic undo.
    pub(super) async fn run_to_end(
        &self,
        approved: &Approved,
        mut journal: RunJournal<'_>,
        journals: &Journals<'_>,
        interrupt: &Interrupt,
        current: &RefCell<Run>,
    ) -> Result<(), Failure> {
        let ui = &self.context.ui;
        let progress = RefCell::new(ui.progress(""));
        let last_reported = RefCell::default();
        let shell = approved
            .plan()
            .steps()
            .position(|step| step.effect.is_shell());
        let on_event = |event: Event| {
            // Nothing else may write to the terminal during a shell.
            match &event {
                Event::Started { step } if Some(*step) == shell => {
                    *progress.borrow_mut() = Progress::none();
                }
                Event::Waiting { step, .. } if Some(*step) == shell => return,
                Event::Done { step, .. } if Some(*step) == shell => {
                    *progress.borrow_mut() = ui.progress("");
                }
                Event::Started { .. }
                | Event::Waiting { .. }
                | Event::Done { .. }
                | Event::Measured { .. }
                | Event::Retrying { .. } => {}
            }
            self.report(&event, approved.plan(), &progress.borrow(), &last_reported);
        };
        let deadline = self
            .settings
            .timeout
            .map(|timeout| Instant::now() + timeout);
        let options = ExecutionOptions {
            deadline,
            interrupt,
            report: &on_event,
        };

        let terminal = Terminal {
            ui,
            connect: &self.context.connect,
            shell: &self.context.shell,
        };
        let target = LiveCluster::new(self.cluster, approved.plan(), self.context.now)
            .with_terminal(terminal);
        current.replace(journal.run().clone());
        // An earlier run that has failed has not taken it.
        self.cluster.take_route_lasted();
        let outcome = Box::pin(execute(approved, current, &target, &mut journal, &options)).await;
        drop(progress);

        self.context.records.inspections.swap(&target.inspections);
        for report in target.reports.take() {
            self.context.ui.status(&report);
        }
        for warning in target.warnings() {
            self.context.ui.warn(&warning);
        }
        let run = journal.run().clone();
        self.record_event(&outcome, &run, journals).await;
        journal.close().await;
        if outcome.is_ok() && run.plan.is_recreation() {
            self.pass_on_journals(journals).await;
        }

        // The journal is deleted with its StatefulSet, and then neither `resume` nor `undo` finds
        // the run.
        let is_deleted = async || {
            let found = Box::pin(target.observe(RequiredReads::default())).await;
            found.is_ok_and(|snapshot| {
                snapshot
                    .workloads
                    .iter()
                    .all(|set| set.meta.uid != run.plan.workload.uid)
            })
        };
        // After a run is undone or closed, `resume` can still continue the rest of its sequence.
        let continues = |failure: Failure| {
            let hint = resume_hint(&journals.workload, journals.location);
            // No rebuild follows an adoption that was undone.
            let is_adoption = matches!(run.plan.goal, Goal::Adopt { .. });
            if !run.has_resumable_sequence() || is_adoption || failure.hints.contains(&hint) {
                failure
            } else {
                failure.hint(hint)
            }
        };
        let ended = match outcome {
            Ok(()) => return Box::pin(self.report_done(&run)).await,
            Err(stop) if !run.plan.is_recreation() && is_deleted().await => {
                return Err(orphaned_run_failure(&stop, &run));
            }
            Err(stop) if approved.covers_undo() && self.should_roll_back(&run, &stop).await => {
                return Box::pin(self.roll_back(&stop, &run, journals, current))
                    .await
                    .map_err(continues);
            }
            Err(StopReason::Failed { why, .. }) if should_close(&run) => self
                .close_failed_restart(&run, &why, journals)
                .await
                .map_err(continues),
            Err(stop) if should_conclude(&run, &stop) => self.conclude(&stop, &run, journals).await,
            Err(stop @ StopReason::Failed { .. }) if self.awaits_lost_replica(&run).await => {
                return Box::pin(self.end_without_replica(&stop, &run, journals)).await;
            }
            Err(stop @ StopReason::Failed { .. }) => {
                Err(self.stop_failure(&stop, &run, journals).await)
            }
            Err(stop) => return Err(self.stop_failure(&stop, &run, journals).await),
        };
        match ended {
            Ok(()) => Ok(()),
            Err(failure) => Err(Box::pin(self.explain_failed_start(failure, &run, journals)).await),
        }
    }
}
