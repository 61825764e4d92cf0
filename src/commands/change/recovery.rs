//! Resumes, undoes or abandons a run.

use std::cell::RefCell;

use super::failed_start::status_hint;
use super::{Change, ChangeArgs, accept, deletion_confirmations, run_id};
use crate::commands::journal_args::{
    journal_failure, resume_hint, undo_hint, with_last_resort, with_recovery_hints,
};
use crate::execute::effects::hold;
use crate::execute::preflight::Remaining;
use crate::execute::{ExecutionTarget, Interrupt, LiveCluster, StopReason, first_step_blocker};
use crate::failure::{Failure, FailureKind};
use crate::journal::{Journals, RunJournal};
use crate::model::{Objection, Overrides, PodName, Rule, Snapshot, WayOut};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{
    Confirmation, Consent, DowntimeStage, Drain, Effect, Goal, JournalEvent, OUTDATED_DATA_LOSS,
    OnFailure, OnInterruption, Plan, Progress, RequiredReads, Resized, Run, Stage, Timeout,
    VolumeChoice, WorkloadRef,
};
use crate::planner::{self, InEffect};
use crate::view::{Screen, foreign, plan};

/// Names a member that accepts writes, or may, instead of the given primary.
type FindWriter = fn(&Plan, &Snapshot, &PodName) -> Option<String>;

/// What the flags of `resume` change in a stored plan.
#[derive(Clone, Copy, Default)]
pub(in crate::commands) struct Choices {
    pub(in crate::commands) volume: Option<VolumeChoice>,
    pub(in crate::commands) max_downtime: Option<Timeout>,
}

impl Change<'_> {
    /// Refuses to resume or undo a run whose checks and scripts this version no longer has.
    pub(in crate::commands) async fn require_executable(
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
    pub(in crate::commands) async fn resume(
        &self,
        run: &Run,
        overrides: &Overrides,
        choices: Choices,
        journals: &Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let Choices {
            volume,
            max_downtime,
        } = choices;
        let ui = &self.context.ui;
        let footprint = run.footprint();
        let mut plan = run.plan.clone();
        plan.volume = volume.or(plan.volume);
        if let Some(limit) = max_downtime {
            if plan.stage(Stage::Finish).is_none() {
                let message = "--max-downtime applies only to a migration that copies volumes";
                return Err(Failure::new(FailureKind::Usage, message));
            }
            plan.max_downtime = Some(limit);
        }
        plan.probe_timeout = self.probe_timeout.or(plan.probe_timeout);
        let scope = accept(
            overrides,
            self.check_scope(&run.plan, &footprint.steps, run).await?,
        );
        match scope {
            Ok(accepted) => plan.accepted.extend(accepted),
            Err(failure) => return Err(self.with_last_resort(failure, run, journals).await),
        }
        self.add_confirmations(&mut plan, &footprint.steps, overrides)?;

        // An undo that is out of scope is never sent, and so need not keep writes down by refusing
        // the remaining steps.
        let undo_scope = self.check_automatic_undo(run).await?;
        let undo_obstacle = overrides.remaining(undo_scope).pop();
        if let Some(obstacle) = &undo_obstacle {
            plan.notes.push(text!(
                "if the run stops, it is not undone automatically: {}",
                obstacle.reason
            ));
        }

        // This objection names no member: the step that needs the override has named it when the
        // run stopped.
        let roles =
            Rule::NotPromoted.unknown("a member that does not respond may have been promoted");
        if plan
            .phases
            .iter()
            .any(|phase| !phase.invariants_after_resume.is_empty())
        {
            plan.accepted
                .extend(overrides.accept([roles]).unwrap_or_default());
        }

        let clearance =
            Box::pin(self.preflight(&[Remaining::of_resume(run)], overrides, journals)).await?;
        self.require_room_for_claims(run, &clearance.warnings, journals)
            .await?;
        clearance.add_to(&mut plan);

        let draw = |screen: &Screen| {
            if run.is_foreign() {
                return foreign::run(&plan, run, self.args.detail(), screen);
            }
            plan::plan(&plan, self.args.detail(), screen) + "\n" + &plan::progress(run, screen)
        };
        if self.args.is_dry_run() {
            return self.print_dry_run(&run.plan, draw);
        }

        self.ensure_can_take(run, journals).await?;
        if run.is_expired() {
            return Err(Failure::refused(OUTDATED_DATA_LOSS)
                .hint(undo_hint(&journals.workload, journals.location)));
        }

        let check_roles = async || {
            if let Goal::Undo { of } = &run.plan.goal {
                let found = journals
                    .runs()
                    .await
                    .map_err(|error| journal_failure(&error))?;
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
        let journal = journals
            .reopen(run, JournalEvent::Resumed)
            .await
            .map_err(|error| journal_failure(&error))?;
        self.adopt_held_pods(approved.plan()).await;
        Box::pin(self.run_steps(&approved, journal, journals, interrupt)).await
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
            let mut shortages = warnings.iter().filter(|one| one.rule == Rule::Quota);
            shortages.find(|one| one.reason.starts_with(&format!("pvc/{} ", claim.name)))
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
    async fn adopt_held_pods(&self, plan: &Plan) {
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

    /// Plans and runs the undo of a run.
    pub(in crate::commands) async fn undo(
        &self,
        run: &Run,
        overrides: &Overrides,
        volume: Option<VolumeChoice>,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        super::debug::require_copy(run)?;
        if run.has_nothing_to_revert() {
            return self.undo_restart(run, journals).await;
        }

        let mut undo = Plan {
            volume,
            ..self.plan_undo(run).await?
        };
        self.omit_replaced_replicas(run, &mut undo).await;
        // Without --run, this may be an older run than the user has in mind.
        if !run.is_unfinished() {
            let note = text!(
                "it reverts a run that has finished: {}",
                run.plan.goal.to_string()
            );
            undo.interim_notes.push(note);
        }
        undo.probe_timeout = self.probe_timeout.or(undo.probe_timeout);
        undo.confirmations.extend(old_volume_confirmation(&undo));
        self.ensure_can_take(run, journals).await?;

        let check = async |undo: &Plan, overrides: &Overrides| {
            let scope = self.check_scope(undo, &undo.footprint().steps, run).await?;
            let objections = self
                .undo_objections(
                    undo,
                    run,
                    scope,
                    planner::possible_other_primary,
                    overrides,
                    journals,
                )
                .await?;
            match accept(overrides, objections) {
                Err(failure) if run.is_unfinished() => {
                    let failure = failure.hint(resume_hint(&journals.workload, journals.location));
                    Err(self.with_last_resort(failure, run, journals).await)
                }
                result => result,
            }
        };
        undo.accepted = check(&undo, overrides).await?;
        let checked = undo.clone();
        self.add_confirmations(&mut undo, &checked.footprint().steps, overrides)?;

        let clearance =
            Box::pin(self.preflight(&[Remaining::of_undo(&undo, run)], overrides, journals))
                .await?;
        clearance.add_to(&mut undo);

        let draw = |screen: &Screen| {
            if run.is_foreign() {
                return foreign::undo(&undo, self.args.detail(), screen);
            }
            plan::plan(&undo, self.args.detail(), screen)
        };
        if self.args.is_dry_run() {
            return self.print_dry_run(&undo, draw);
        }

        let consent = if undo.phases.is_empty() {
            Consent::Earlier
        } else if run.is_foreign() {
            let ui = &self.context.ui;
            ui.print_stderr(&draw(&ui.stderr_screen()));
            self.confirm_foreign(&undo, "undo the run")?
        } else {
            self.confirm_plan(&undo, draw)?
        };

        // The cluster may have changed while the prompt was open.
        if matches!(consent, Consent::Prompt) {
            check(&undo, &undo.overrides()).await?;
        }
        let undo = undo.ending_pause(run.pause_for_undo());
        let Some(journal) = self.open_undo(&undo, run, journals).await? else {
            return Ok(());
        };
        self.adopt_held_pods(&undo).await;
        Box::pin(self.run_steps(
            &undo.approve(consent),
            journal,
            journals,
            &Interrupt::default(),
        ))
        .await
    }

    async fn omit_replaced_replicas(&self, run: &Run, undo: &mut Plan) {
        if run.plan.new_primary().is_some() || run.plan.stopped.is_some() {
            let snapshot = self.read_objects(&run.plan).await;
            InEffect::of(run, snapshot.as_ref()).omit_replaced_replicas(undo);
        }
    }

    async fn with_last_resort(
        &self,
        failure: Failure,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Failure {
        let snapshot = self.read_objects(&run.plan).await;
        let state = InEffect::of(run, snapshot.as_ref());
        with_last_resort(failure, state, &journals.workload, journals.location)
    }

    /// Refuses to restore a primary while another member may accept writes. This cannot be a
    /// precondition of a step, because the undo itself restarts members.
    async fn check_roles(
        &self,
        undo: &Plan,
        run: &Run,
        find_writer: FindWriter,
    ) -> Result<Option<Objection>, Failure> {
        if planner::leaves_primary_fenced(run, undo) {
            return Ok(None);
        }
        let Some(primary) = run.restored_primary() else {
            return Ok(None);
        };
        let reads = RequiredReads {
            pods: true,
            members: true,
            ..RequiredReads::default()
        };
        let snapshot =
            Box::pin(LiveCluster::new(self.cluster, undo, self.context.now).observe(reads)).await?;
        Ok(find_writer(undo, &snapshot, primary).map(|why| {
            Rule::NotPromoted
                .unknown(format!("{primary} could become a second primary: {why}"))
                .fix("if that member was not promoted")
        }))
    }

    async fn plan_undo(&self, run: &Run) -> Result<Plan, Failure> {
        if let Some(target) = run.restorable() {
            let (plan, _) = Box::pin(self.plan_restore(run, target)).await?;
            return Ok(plan);
        }
        let now = (self.context.now)();
        if let Some(member) = planner::stopped_by_undo(run) {
            return self
                .with_situation(&run.plan, |situation| {
                    planner::undo_with_downtime(situation, run, member, run_id(now), now)
                })
                .await;
        }
        let undo = planner::undo(run, run_id(now), now);
        if planner::promoting_pod(run).is_none() {
            return Ok(undo);
        }

        let snapshot = self.require_objects(&run.plan).await?;
        if InEffect::of(run, Some(&snapshot)).has_lost_candidate()
            && let Some(way_back) = planner::way_back(run, run_id(now), now)
        {
            return Ok(way_back);
        }
        Ok(undo)
    }

    /// The reasons why an undo must not start. They are checked in advance, because an undo that
    /// fails at its first step remains unfinished and blocks other changes.
    async fn undo_objections(
        &self,
        undo: &Plan,
        run: &Run,
        scope: Vec<Objection>,
        find_writer: FindWriter,
        overrides: &Overrides,
        journals: &Journals<'_>,
    ) -> Result<Vec<Objection>, Failure> {
        if run.irreversible_reason().is_some() {
            let snapshot = self.require_objects(&run.plan).await?;
            let way_back = InEffect::of(run, Some(&snapshot)).way_back();
            if let Some(irreversible) = planner::check_reversible(run, undo, way_back) {
                return Ok(vec![irreversible]);
            }
        }

        let mut found = scope;
        found.extend(planner::undo_risks(run, undo));
        if let Some(target) = run.restorable() {
            let (_, objections) = Box::pin(self.plan_restore(run, target)).await?;
            found.extend(objections);
        }
        let Ok(accepted) = overrides.accept(found.clone()) else {
            return Ok(found);
        };

        let undo = &Plan {
            accepted,
            ..undo.clone()
        };
        let target = LiveCluster::new(self.cluster, undo, self.context.now);
        found.extend(Box::pin(first_step_blocker(undo, &target)).await?);

        let runs = journals
            .runs()
            .await
            .map_err(|error| journal_failure(&error))?;
        let position = |id| runs.readable().position(|run| run.plan.id == id);
        if let Some(later) = runs.last_promotion()
            && position(later.plan.id.clone()) > position(run.plan.id.clone())
        {
            found.push(Rule::Changed.permanent(format!(
                "run {} is out of date: \"{}\" changed the roles afterwards",
                run.plan.id, later.plan.goal
            )));
        }

        // That run may have been a promotion too.
        if let Some(later) = runs.unknown_run_after(&run.plan.id)
            && !run.is_unfinished()
        {
            found.push(Rule::Changed.permanent(format!(
                "run {} may be out of date: a later version has made run {} afterwards",
                run.plan.id, later.id
            )));
        }

        if !undo.phases.is_empty() {
            found.extend(Box::pin(self.check_roles(undo, run, find_writer)).await?);
        }
        Ok(found)
    }

    /// Opens the journal of an undo; `None` if it has no steps, and only ends its run.
    async fn open_undo<'j>(
        &self,
        undo: &Plan,
        run: &Run,
        journals: &'j Journals<'_>,
    ) -> Result<Option<RunJournal<'j>>, Failure> {
        if undo.phases.is_empty() {
            let by = undo.id.clone();
            close(run, JournalEvent::Undone { by }, journals).await?;
            self.context.conclude(&format!(
                "run {} is ended, and has nothing to undo",
                run.plan.id
            ));
            for caveat in &undo.caveats {
                self.context.ui.status(&format!("  {caveat}"));
            }
            return Ok(None);
        }
        Box::pin(journals.open(undo.clone(), Some(run)))
            .await
            .map(Some)
            .map_err(|error| journal_failure(&error))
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

        let change = Change {
            args: &ChangeArgs {
                timeout: None,
                ..self.args.clone()
            },
            ..*self
        };
        let approved = undo.approve(Consent::Earlier);
        let interrupt = Interrupt::default();
        Box::pin(change.run_to_end(&approved, journal, &journals, &interrupt, current)).await
    }

    /// Closes an undo whose run has passed its point of no return, so that `resume` continues the
    /// original run. If that fails, `undo --abandon` does the same.
    pub(in crate::commands) async fn close_if_too_late(
        &self,
        undo: &Plan,
        journals: &Journals<'_>,
    ) {
        let Goal::Undo { of } = &undo.goal else {
            return;
        };
        let Ok(found) = journals.runs().await else {
            return;
        };

        let may_be_too_late = found
            .readable()
            .any(|run| run.plan.id == *of && run.has_started_point_of_no_return());
        if !may_be_too_late {
            return;
        }
        let Some(undo_run) = found
            .readable()
            .find(|run| run.plan.id == undo.id && run.steps_done() == 0)
        else {
            return;
        };

        let target = LiveCluster::new(self.cluster, undo, self.context.now);
        let is_blocked = matches!(
            Box::pin(first_step_blocker(undo, &target)).await,
            Ok(Some(_))
        );
        if !is_blocked {
            return;
        }

        let closed = close(undo_run, JournalEvent::Abandoned, journals).await;
        if closed.is_ok() {
            self.context.ui.warn(
                "the run has passed its point of no return in the meantime: only `resume` is \
                 possible",
            );
        }
    }

    /// Abandons a run: its remaining steps are never run, it no longer blocks other plans, and its
    /// changes stay.
    pub(in crate::commands) async fn abandon(
        &self,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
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
        if !self.applies_changes() {
            return Ok(());
        }

        self.consent(&run.plan, "abandon the remaining steps")?;
        close(run, JournalEvent::Abandoned, journals).await?;
        self.context.conclude(&format!(
            "run {} is abandoned: its remaining steps will not run",
            run.plan.id
        ));

        let found = journals
            .runs()
            .await
            .map_err(|error| journal_failure(&error))?;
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
        let mut undo = Plan {
            part_of: run.plan.part_of.clone(),
            ..undo
        };
        // That reads the cluster, for which a pause has no time.
        if !run.is_in_pause() {
            self.omit_replaced_replicas(run, &mut undo).await;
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

        let (kind, message) = super::report::describe_stop(stop, run);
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
        let (kind, message) = super::report::describe_stop(stop, run);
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
}

/// The confirmation of an undo that may leave writes behind on another volume.
fn old_volume_confirmation(undo: &Plan) -> Option<Confirmation> {
    if undo.volume != Some(VolumeChoice::Old) {
        return None;
    }

    let member = if let Some((_, relocation)) = undo.stage(Stage::SwapBack)
        && !relocation.empty
    {
        &relocation.member
    } else {
        let (_, rebinding) = undo.rebindings().next()?;
        &rebinding.member
    };
    let statement = format!(
        "{member} is evicted if it runs, and restarts without the data that it has written to \
         other volumes"
    );
    Some(Confirmation {
        statement,
        word: member.to_string(),
        is_about_node_off: false,
    })
}

/// Ends a run without executing anything. It takes the lock, which stops any other process that is
/// still executing the run.
pub(super) async fn close(
    run: &Run,
    event: JournalEvent,
    journals: &Journals<'_>,
) -> Result<(), Failure> {
    journals
        .reopen(run, event)
        .await
        .map_err(|error| journal_failure(&error))?
        .close()
        .await;
    Ok(())
}

/// Whether a restart that has failed is ended. It stays open while `resume` has saved settings to
/// apply or poolers to resume, unless it is a rollout, whose repair is another rollout.
pub(super) fn should_close(run: &Run) -> bool {
    let is_rollout = run
        .plan
        .rolling()
        .is_some_and(|rolling| rolling.kind.is_rollout());
    let awaits = |stage| run.member_awaiting(stage).is_some();
    let is_needed = awaits(DowntimeStage::RestoreSettings) || awaits(DowntimeStage::ResumePoolers);
    run.has_nothing_to_revert() && (is_rollout || !is_needed)
}

/// Whether a run that has stopped has achieved its goal, and only failed to bring a member back.
pub(super) fn should_conclude(run: &Run, stop: &StopReason) -> bool {
    let (StopReason::Failed { step, .. } | StopReason::Interrupted { step, .. }) = stop else {
        return false;
    };
    run.plan
        .phase_of(*step)
        .is_some_and(|phase| phase.on_failure == OnFailure::Conclude)
}

/// Whether a run has stopped in a phase that only polls one command, and awaits no member.
fn has_stopped_at_last_check(run: &Run, stop: &StopReason) -> bool {
    let (StopReason::Failed { step, .. } | StopReason::Interrupted { step, .. }) = stop else {
        return false;
    };
    let Some([only]) = run.plan.phase_of(*step).map(|phase| phase.steps.as_slice()) else {
        return false;
    };
    matches!(only.effect, Effect::Poll { .. }) && only.ensures.is_empty()
}

impl Change<'_> {
    /// Ends a run whose last steps have not brought a member back.
    pub(super) async fn conclude(
        &self,
        stop: &StopReason,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        close(run, JournalEvent::Finished, journals).await?;
        if let Some(member) = run.member_not_started() {
            let (kind, why) = match stop {
                StopReason::Failed { why, .. } => (FailureKind::Stopped, why.clone()),
                StopReason::Interrupted { .. } | StopReason::Journal { .. } => (
                    FailureKind::Interrupted,
                    text!("{member} has not started yet"),
                ),
            };
            let message = text!("{} is done, but {}", run.plan.goal, why);
            return Err(Failure::new(kind, message).hint(status_hint(&run.plan)));
        }
        let (kind, message) = super::report::describe_stop(stop, run);
        let set = &run.plan.workload;
        let ui = &self.context.ui;
        ui.print_stderr(&plan::ways_back(&run.plan, &ui.stderr_screen()));
        let rejoining = run.plan.steps().find_map(|step| {
            if let Effect::Fence {
                member,
                fenced: false,
                ..
            } = &step.effect
            {
                Some(member)
            } else {
                None
            }
        });
        let status = kubectl("stateful status {} -n {}", &[&set.name, &set.namespace]);
        let awaited = run.plan.step(run.steps_done()).map(|step| &step.ensures);
        if awaited.is_some_and(|checks| RequiredReads::of(checks).configuration) {
            let text = text!(
                "{} is done, but the configuration is not confirmed: {}",
                run.plan.goal,
                message
            );
            return Err(Failure::new(kind, text).hint(text!("{} shows the differences", status)));
        }
        if has_stopped_at_last_check(run, stop) {
            let text = text!(
                "{} is done, except for its last check: {}",
                run.plan.goal,
                message
            );
            return Err(Failure::new(kind, text).hint(text!("{} shows the state", status)));
        }
        let failure = Failure::new(
            kind,
            text!(
                "{} is done, but a member has not rejoined: {}",
                run.plan.goal,
                message
            ),
        );
        let rebuild = rejoining.map(|pod| {
            let rebuild = kubectl("stateful rebuild {} -n {}", &[pod, &set.namespace]);
            text!("give {pod} a new volume, and keep the old one: {}", rebuild)
        });
        let failure = match rebuild {
            Some(hint) => failure.hint(hint),
            None => failure,
        };
        Err(failure.hint(text!("{} shows its state", status)))
    }

    pub(super) async fn awaits_lost_replica(&self, run: &Run) -> bool {
        if run.former_primary().is_none() {
            return false;
        }
        let snapshot = self.read_objects(&run.plan).await;
        InEffect::of(run, snapshot.as_ref()).awaits_lost_replica()
    }

    /// Abandons a run that could only wait for the node of a replica. It would block the repair of
    /// that replica, and a failover.
    pub(super) async fn end_without_replica(
        &self,
        stop: &StopReason,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        close(run, JournalEvent::Abandoned, journals).await?;
        for step in run.plan.steps().skip(run.steps_done()) {
            self.context
                .ui
                .status(&format!("  not done: {}", step.effect));
        }
        let (kind, message) = super::report::describe_stop(stop, run);
        let message = text!(
            "the primary is back, and the run is ended, but it {}",
            message
        );
        Err(Failure::new(kind, message).hint(status_hint(&run.plan)))
    }

    /// Ends the run of a member that did not come back. It has nothing to revert, and must not
    /// block the repair.
    pub(super) async fn close_failed_restart(
        &self,
        run: &Run,
        why: &Text,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        close(run, JournalEvent::Abandoned, journals).await?;
        self.warn_of_lost_settings(run);
        let effect = if run.plan.goal == Goal::Resize(Resized::Volumes) {
            "PVC was changed"
        } else {
            "member was restarted"
        };
        let message = text!("{} failed, and no further {effect}: {}", run.plan.goal, why);
        Err(Failure::new(FailureKind::Stopped, message).hint(status_hint(&run.plan)))
    }

    /// Ends an interrupted restart, or explains why a finished one cannot be undone.
    pub(super) async fn undo_restart(
        &self,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        let WorkloadRef {
            name, namespace, ..
        } = &journals.workload;
        let advice = run
            .plan
            .rolling()
            .filter(|rolling| rolling.kind.is_rollout())
            .map(|_| {
                let history = kubectl("rollout history statefulset/{} -n {}", &[name, namespace]);
                text!(
                    "`rollout --to-revision` returns to an earlier template; {} lists them",
                    history
                )
            });
        let uncordon = |drain: &Drain| {
            text!(
                "{} lets its members start again",
                kubectl("uncordon {}", &[&drain.node])
            )
        };
        // A foreign journal can name any node.
        let drain = if run.is_foreign() {
            None
        } else {
            run.plan.drain()
        };
        let advice = advice.or(drain.map(uncordon));
        if !run.is_unfinished() {
            let message = format!("\"{}\" cannot be undone", run.plan.goal);
            let mut failure = Failure::refused(message);
            if let Some(hint) = advice {
                failure = failure.hint(hint);
            }
            return Err(failure);
        }

        self.ensure_no_unfinished_run(journals, Some(&run.plan.id))
            .await?;
        if self.applies_changes() {
            close(
                run,
                JournalEvent::Undone {
                    by: run_id((self.context.now)()),
                },
                journals,
            )
            .await?;
        }

        self.warn_of_lost_settings(run);
        let ui = &self.context.ui;
        let state = if run.plan.goal == Goal::Resize(Resized::Volumes) {
            "volumes cannot shrink, and no others are expanded"
        } else {
            "deleted pods are recreated, and no others restart"
        };
        let ends = if self.applies_changes() {
            "is ended"
        } else {
            "would be ended"
        };
        self.context.conclude(&format!(
            "run {} {ends}, and has nothing to revert: {state}",
            run.plan.id
        ));
        ui.hint("repeat its command to start again");
        if let Some(hint) = &advice {
            ui.hint(hint);
        }
        Ok(())
    }
}
