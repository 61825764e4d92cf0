//! Continues a run that has stopped.

use super::Runner;
use super::consent::deletion_confirmations;
use crate::execute::Interrupt;
use crate::execute::effects::hold;
use crate::execute::preflight::Remaining;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Objection, RunState};
use crate::plan::{
    Consent, Goal, JournalEvent, OUTDATED_DATA_LOSS, Plan, Run, RunStatus, Stage, VolumeChoice,
};
use crate::planner::{self, Choices, InEffect};
use crate::view::{Screen, foreign, plan};
use crate::workflow::hints::{accept, undo_hint, with_last_resort, with_recovery_hints};

impl Runner<'_> {
    /// Refuses to resume or undo a run whose checks and scripts this version no longer has.
    pub(crate) async fn require_executable(
        &self,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        let Some(format) = run.plan.converted_from else {
            return Ok(());
        };
        let failure = Failure::refused(format!(
            "run {} ({}) has journal format {format}, whose steps this version cannot run",
            run.plan.id, run.plan.goal
        ));
        if !run.is_unfinished() {
            let commit = run.plan.former_build().unwrap_or_default();
            return Err(failure.hint(format!(
                "only kubectl-stateful as built from commit {commit} can undo it"
            )));
        }
        let snapshot = self.read_objects(&run.plan).await;
        let state = InEffect::of(run, snapshot.as_ref());
        Err(with_recovery_hints(
            failure,
            state,
            &journals.workload,
            journals.location,
        ))
    }

    /// Continues an interrupted run.
    pub(crate) async fn resume(
        &self,
        run: &Run,
        choices: Choices,
        journals: &Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let ui = &self.context.ui;
        let overrides = &self.settings.overrides();
        let volume = choices.volume;
        if choices.max_downtime.is_some() && run.plan.stage(Stage::Finish).is_none() {
            let message = "--max-downtime applies only to a migration that copies volumes";
            return Err(Failure::new(FailureKind::Usage, message));
        }
        self.require_valid_plan(run, journals).await?;
        let footprint = run.footprint();
        let scope = accept(
            overrides,
            self.check_scope(&run.plan, &footprint.steps, run).await?,
        );
        let in_scope = match scope {
            Ok(accepted) => accepted,
            Err(failure) => return Err(self.with_last_resort(failure, run, journals).await),
        };

        // An undo that is out of scope is never sent, and so need not keep writes down by refusing
        // the remaining steps.
        let undo_obstacle = overrides
            .remaining(self.check_automatic_undo(run).await?)
            .pop();
        let plan = planner::resumed(run, choices, overrides, undo_obstacle.as_ref());
        let plan = self.with_confirmations(plan.accepting(in_scope), &footprint.steps)?;

        let clearance =
            Box::pin(self.preflight(&[Remaining::of_resume(run)], overrides, journals)).await?;
        self.require_room_for_claims(run, &clearance.warnings, journals)
            .await?;
        let plan = clearance.given_to(plan);

        let draw = |screen: &Screen| {
            if run.is_foreign() {
                return foreign::run(&plan, run, self.settings.detail(), screen);
            }
            plan::plan(&plan, self.settings.detail(), screen) + "\n" + &plan::progress(run, screen)
        };
        if !self.settings.applies_changes() {
            return self.print_dry_run(&run.plan, draw);
        }

        self.ensure_can_take(run, journals).await?;
        if run.is_expired() {
            return Err(Failure::refused(OUTDATED_DATA_LOSS)
                .hint(undo_hint(&journals.workload, journals.location)));
        }

        let check_roles = async || {
            if let Goal::Undo { of } = &run.plan.goal {
                let found = journals.runs().await?;
                if let Some(original) = found.readable().find(|original| original.plan.id == *of) {
                    let objection = self
                        .check_roles(&plan, original, planner::possible_other_primary)
                        .await?;
                    accept(overrides, objection)?;
                }
            }
            Ok::<_, Failure>(())
        };
        check_roles().await?;

        ui.print_stderr(&draw(&ui.stderr_screen()));
        if matches!(volume, Some(VolumeChoice::Old | VolumeChoice::New)) {
            ui.warn(
                "if the member uses another volume, it is evicted and restarts without the data on \
                 it; that volume is retained",
            );
        }
        if let Some(sequence) = &run.plan.part_of
            && run.has_resumable_sequence()
        {
            let verb = if run.resumes_whole_sequence() {
                "follows"
            } else {
                "is shown"
            };
            ui.status(&format!(
                "the rest of the {} {verb} after this run",
                sequence.noun()
            ));
        }
        let consent = self.confirm_resume(&plan, run)?;

        // The roles may have changed while the prompt was open.
        if matches!(consent, Consent::Prompt) {
            check_roles().await?;
        }

        let mut approved = plan.approve(consent);
        if undo_obstacle.is_some() {
            approved = approved.without_undo();
        }
        let journal = journals.reopen(run, JournalEvent::Resumed).await?;
        self.adopt_held_pods(approved.plan()).await;
        Box::pin(self.run_steps(&approved, journal, journals, interrupt)).await
    }

    /// Refuses a run whose plan became outdated after a change that lasts. The cause may have left
    /// no trace, and its next steps may delete the only complete copy.
    async fn require_valid_plan(&self, run: &Run, journals: &Journals<'_>) -> Result<(), Failure> {
        if !run.has_outdated_plan() {
            return Ok(());
        }
        let RunStatus::Stopped { why, .. } = run.status() else {
            return Ok(());
        };
        let snapshot = self.read_objects(&run.plan).await;
        let state = InEffect::of(run, snapshot.as_ref());
        if state.ending() != RunState::NeedsAbandon {
            return Ok(());
        }
        let message = format!("run {} cannot continue: {why}", run.plan.id);
        Err(with_recovery_hints(
            Failure::refused(message),
            state,
            &journals.workload,
            journals.location,
        ))
    }

    /// Refuses to delete the PVC of a primary that a quota would not let it have again, while the
    /// way back needs no new one.
    async fn require_room_for_claims(
        &self,
        run: &Run,
        warnings: &[Objection],
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        let mut claims = run.plan.rebindings().flat_map(|(_, one)| &one.claims);
        let Some(shortage) = claims.find_map(|claim| {
            warnings
                .iter()
                .find(|one| one.claim.as_deref() == Some(&claim.name))
        }) else {
            return Ok(());
        };
        let snapshot = self.read_objects(&run.plan).await;
        if !InEffect::of(run, snapshot.as_ref()).can_return_with_own_claims() {
            return Ok(());
        }
        Err(Failure::refused(shortage.reason.as_str())
            .hint(undo_hint(&journals.workload, journals.location))
            .hint("or raise the quota, and resume again"))
    }

    /// Somebody may have created the StatefulSet again since the run has stopped. After an error
    /// the run still goes on, up to the first step that needs such a pod.
    pub(super) async fn adopt_held_pods(&self, plan: &Plan) {
        let ui = &self.context.ui;
        match Box::pin(hold::adopt_held_pods(self.cluster, plan)).await {
            Ok(adopted) => {
                for pod in adopted {
                    ui.status(&format!(
                        "pod/{pod}, which the run keeps down, now belongs to the new StatefulSet"
                    ));
                }
            }
            Err(error) => ui.warn(&format!("cannot check the owners of held pods: {error}")),
        }
    }

    fn confirm_resume(&self, plan: &Plan, run: &Run) -> Result<Consent, Failure> {
        let question = "continue the run";
        if run.is_foreign() {
            return self.confirm_foreign(plan, question);
        }

        let consent = self.consent(plan, question)?;
        let place = self.place([&plan.workload.namespace]);
        self.confirm_words(
            consent,
            &place,
            deletion_confirmations(run.sendable_steps()),
        )?;
        Ok(consent)
    }

    pub(super) async fn with_last_resort(
        &self,
        failure: Failure,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Failure {
        let snapshot = self.read_objects(&run.plan).await;
        let state = InEffect::of(run, snapshot.as_ref());
        with_last_resort(failure, state, &journals.workload, journals.location)
    }
}
