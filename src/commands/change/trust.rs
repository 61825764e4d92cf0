//! Precautions for a run that this machine did not record: another user may have written its
//! journal (docs/security.md).

use super::Change;
use crate::cluster::ClusterError;
use crate::execute::effects::nodes;
use crate::execute::{ExecutionTarget, LiveCluster};
use crate::failure::Failure;
use crate::model::{Objection, Rule};
use crate::plan::{Effect, Footprint, Plan, Run, Touch, touches};
use crate::ui::Ui;
use crate::view::{Screen, plan};
use crate::{phrase, planner};

impl Change<'_> {
    /// Refuses `--yes` for a foreign run, unless the user has named it.
    pub(in crate::commands) fn require_named(
        &self,
        run: &Run,
        is_named: bool,
    ) -> Result<(), Failure> {
        if is_named || !self.args.skips_confirmation() || !run.is_foreign() {
            return Ok(());
        }
        let id = &run.plan.id;
        let message = format!("run {id} was not recorded on this machine, so --yes requires --run");
        Err(Failure::refused(message).hint(format!(
            "review the plan with --dry-run, then pass --run {id}"
        )))
    }

    /// Returns why these effects of a plan that comes from the journal of `run` must not be sent.
    pub(in crate::commands) async fn check_scope(
        &self,
        plan: &Plan,
        effects: &[&Effect],
        run: &Run,
    ) -> Result<Vec<Objection>, Failure> {
        // Each stage of a recreation compares the plan with the StatefulSet, or with what is left
        // of it. `validate` admits no other effect in such a run, but has not seen a new undo.
        if effects.is_empty() || run.plan.is_recreation() || !run.is_foreign() {
            return Ok(Vec::new());
        }

        let touched = touches(effects);
        let mut objections = Vec::new();
        let unproven = Box::pin(nodes::unproven(self.cluster, plan, &touched)).await?;
        if !unproven.is_empty() {
            let reason = format!(
                "run {} was not recorded on this machine, and the cluster does not relate {} to \
                 statefulset/{}",
                run.plan.id,
                phrase::list(&unproven),
                plan.workload.name
            );
            objections.push(Rule::JournalNode.permanent(reason));
        }
        objections.extend(self.check_objects(plan, &touched, run).await?);
        Ok(objections)
    }

    async fn check_objects(
        &self,
        plan: &Plan,
        touched: &[Touch<'_>],
        run: &Run,
    ) -> Result<Option<Objection>, Failure> {
        let target = LiveCluster::new(self.cluster, plan, self.context.now);
        let mut reads = planner::scope_reads(touched);
        let snapshot = match Box::pin(target.observe(reads)).await {
            Err(ClusterError::Forbidden { .. }) if reads.volumes => {
                reads.volumes = false;
                Box::pin(target.observe(reads)).await?
            }
            observed => observed?,
        };
        let Some(workload) = snapshot
            .workloads
            .iter()
            .find(|set| set.meta.uid == plan.workload.uid)
        else {
            return Ok(Some(Rule::Deleting.permanent(format!(
                "statefulset/{} was deleted",
                plan.workload.name
            ))));
        };

        let found = planner::out_of_scope(workload, &snapshot, reads, touched);
        if found.is_empty() {
            return Ok(None);
        }

        let reason = format!(
            "run {} was not recorded on this machine, and its journal refers to {}, which may not \
             belong to {}",
            run.plan.id,
            phrase::list(&found),
            workload.display()
        );
        let objection = Rule::Journal
            .permanent(reason)
            .fix("if you know who started the run and that it is genuine");
        Ok(Some(objection))
    }

    /// Formats a plan that comes from the journal of `run`.
    pub(super) fn stored_plan(
        &self,
        plan: &Plan,
        footprint: &Footprint<'_>,
        run: &Run,
        screen: &Screen,
    ) -> String {
        if !run.is_foreign() {
            return plan::plan(plan, self.args.detail(), screen);
        }
        warn_foreign(&self.context.ui, run);
        plan::plan(plan, plan::Detail::Checks, screen) + &plan::footprint(plan, footprint, screen)
    }
}

pub(in crate::commands) fn warn_foreign(ui: &Ui, run: &Run) {
    ui.warn(&format!(
        "run {} was not recorded on this machine, or follows from such a run. Other users may be \
         able to write its journal: check the steps, not the headline",
        run.plan.id
    ));
}
