//! Precautions for a run that this machine did not record: another user may have written its
//! journal (docs/security.md).

use super::Change;
use crate::execute::{ExecutionTarget, LiveCluster};
use crate::failure::Failure;
use crate::journal::Journals;
use crate::model::{Objection, Rule};
use crate::plan::{Effect, Plan, Run};
use crate::view::plan;
use crate::{phrase, planner};

impl Change<'_> {
    /// Refuses `--yes` for a foreign run, unless the user has named it.
    pub(in crate::commands) fn require_named(
        &self,
        run: &Run,
        is_named: bool,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        if is_named || !self.args.skips_confirmation() || journals.is_own(run) {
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
        journals: &Journals<'_>,
    ) -> Result<Option<Objection>, Failure> {
        // Each stage of a recreation compares the plan with the StatefulSet, or with what is left
        // of it.
        if effects.is_empty() || plan.is_recreation() || journals.is_own(run) {
            return Ok(None);
        }

        let reads = planner::scope_reads(effects.iter().copied());
        let snapshot =
            Box::pin(LiveCluster::new(self.cluster, plan, self.context.now).observe(reads)).await?;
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

        let found = planner::out_of_scope(workload, &snapshot, effects.iter().copied());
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
        run: &Run,
        journals: &Journals<'_>,
        screen: &crate::view::Screen,
    ) -> String {
        if journals.is_own(run) {
            return plan::plan(plan, self.args.detail(), screen);
        }
        self.context.ui.warn(&format!(
            "run {} was not recorded on this machine. Its texts come from a ConfigMap that other \
             users may be able to write; the lines `runs` show the actual commands",
            run.plan.id
        ));
        plan::plan(plan, plan::Detail::Operations, screen)
    }
}
