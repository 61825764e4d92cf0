//! Plans and runs the undo of a run.

use super::journals::close;
use super::{Runner, run_id};
use crate::execute::preflight::Remaining;
use crate::execute::{ExecutionTarget, Interrupt, LiveCluster, first_step_blocker};
use crate::failure::Failure;
use crate::journal::{Journals, RunJournal};
use crate::model::{Objection, Overrides, PodName, Rule, Snapshot};
use crate::phrase::{kubectl, text};
use crate::plan::{
    Consent, Drain, Goal, JournalEvent, Plan, RequiredReads, Resized, Run, WorkloadRef,
};
use crate::planner::{self, Choices, InEffect};
use crate::view::{Screen, foreign, plan};
use crate::workflow::hints::{accept, with_alternatives_to_undo};

/// Names a member that accepts writes, or may, instead of the given primary.
pub(super) type FindWriter = fn(&Plan, &Snapshot, &PodName) -> Option<String>;

impl Runner<'_> {
    /// Plans and runs the undo of a run.
    pub(crate) async fn undo(
        &self,
        run: &Run,
        choices: Choices,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        Box::pin(self.require_copy(run, journals)).await?;
        if run.has_nothing_to_revert() {
            return self.undo_restart(run, journals).await;
        }

        let overrides = &self.settings.overrides();
        let undo = self.plan_undo(run).await?;
        let undo = planner::requested_undo(
            self.without_replaced_replicas(run, undo).await,
            run,
            choices,
        );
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
                    let snapshot = self.read_objects(&run.plan).await;
                    Err(with_alternatives_to_undo(
                        failure,
                        InEffect::of(run, snapshot.as_ref()),
                        &journals.workload,
                        journals.location,
                    ))
                }
                result => result,
            }
        };
        let checked = undo.clone().accepting_only(check(&undo, overrides).await?);
        let undo = self.with_confirmations(checked.clone(), &checked.footprint().steps)?;

        let clearance =
            Box::pin(self.preflight(&[Remaining::of_undo(&undo, run)], overrides, journals))
                .await?;
        let undo = clearance.given_to(undo);

        let draw = |screen: &Screen| {
            if run.is_foreign() {
                return foreign::undo(&undo, self.settings.detail(), screen);
            }
            plan::plan(&undo, self.settings.detail(), screen)
        };
        if !self.settings.applies_changes() {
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

    pub(super) async fn without_replaced_replicas(&self, run: &Run, undo: Plan) -> Plan {
        if run.plan.new_primary().is_none() && run.plan.stopped.is_none() {
            return undo;
        }
        let snapshot = self.read_objects(&run.plan).await;
        InEffect::of(run, snapshot.as_ref()).without_replaced_replicas(undo)
    }

    /// Refuses to restore a primary while another member may accept writes. This cannot be a
    /// precondition of a step, because the undo itself restarts members.
    pub(super) async fn check_roles(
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

    pub(super) async fn plan_undo(&self, run: &Run) -> Result<Plan, Failure> {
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
    pub(super) async fn undo_objections(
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
                let mut found = vec![irreversible];
                // The fix for an unfinished run is for the state after its end.
                if !run.is_unfinished() {
                    self.plan_fixes(&mut found, &run.plan).await;
                }
                return Ok(found);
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

        let undo = &undo.clone().accepting_only(accepted);
        let target = LiveCluster::new(self.cluster, undo, self.context.now);
        found.extend(Box::pin(first_step_blocker(undo, &target)).await?);

        let runs = journals.runs().await?;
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
    pub(super) async fn open_undo<'j>(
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
            .map_err(Failure::from)
    }

    /// Closes an undo whose run has passed its point of no return, so that `resume` continues the
    /// original run. If that fails, `undo --abandon` does the same.
    pub(crate) async fn close_if_too_late(&self, undo: &Plan, journals: &Journals<'_>) {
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
                "the run has passed its point of no return in the meantime, and is not undone",
            );
        }
    }

    /// Ends an interrupted restart, or explains why a finished one cannot be undone.
    async fn undo_restart(&self, run: &Run, journals: &Journals<'_>) -> Result<(), Failure> {
        let WorkloadRef {
            name, namespace, ..
        } = &journals.workload;
        let advice = run
            .plan
            .rolling()
            .filter(|rolling| rolling.kind.is_rollout())
            .map(|_| {
                let history = kubectl("rollout history statefulset/{} -n {}", &[name, namespace]);
                let rollback = kubectl(
                    "stateful rollout {} --to-revision NUMBER -n {}",
                    &[name, namespace],
                );
                text!(
                    "{} lists the earlier templates, and {} returns to one",
                    history,
                    rollback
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
        if self.settings.applies_changes() {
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
        let ends = if self.settings.applies_changes() {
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
