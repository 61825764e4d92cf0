//! Ends a run, and keeps its changes.

use super::Runner;
use super::journals::close;
use crate::failure::Failure;
use crate::journal::Journals;
use crate::phrase::{kubectl, text};
use crate::plan::{JournalEvent, Progress, Run};
use crate::planner::InEffect;
use crate::view::plan;
use crate::workflow::hints::{resume_hint, with_recovery_hints};

impl Runner<'_> {
    /// Abandons a run: its remaining steps are never run, it no longer blocks other plans, and its
    /// changes stay.
    pub(crate) async fn abandon(&self, run: &Run, journals: &Journals<'_>) -> Result<(), Failure> {
        let ui = &self.context.ui;
        ui.print_stderr(&plan::run(run, &ui.stderr_screen()));
        if run.is_foreign() {
            super::warn_foreign(ui, run);
        }
        self.ensure_can_take(run, journals).await?;
        let snapshot = self.read_objects(&run.plan).await;
        let state = InEffect::of(run, snapshot.as_ref());
        let workload = &journals.workload;
        if let Some(claim) = state.awaited_claim() {
            let why = format!("pvc/{claim} is half replaced, and only this run can bind it");
            let failure = Failure::refused(why);
            return Err(with_recovery_hints(
                failure,
                state,
                workload,
                journals.location,
            ));
        }

        if run.plan.is_undo() {
            for (index, step) in run.plan.steps().enumerate() {
                if run.progress(index) != Progress::Done {
                    ui.status(&format!("  not done: {}", step.effect));
                }
            }
        } else {
            for change in state.changes() {
                ui.status(&format!("  still in effect: {change}"));
            }
        }
        if !self.settings.applies_changes() {
            return Ok(());
        }

        self.consent(&run.plan, "abandon the remaining steps")?;
        close(run, JournalEvent::Abandoned, journals).await?;
        self.context.conclude(&format!(
            "run {} is abandoned: its remaining steps will not run",
            run.plan.id
        ));

        let found = journals.runs().await?;
        if let Some(original) = found.unfinished() {
            ui.status(&text!(
                "run {} is still unfinished: {}",
                original.id,
                resume_hint(workload, journals.location)
            ));
        }
        ui.status(&text!(
            "{} shows what needs to be repaired",
            kubectl(
                "stateful status {} -n {}",
                &[&workload.name, &workload.namespace]
            )
        ));
        Ok(())
    }
}
