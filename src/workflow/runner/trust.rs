//! Precautions for a run that this machine did not record: another user may have written its
//! journal (docs/security.md).

use itertools::Itertools;

use super::Runner;
use crate::cluster::ClusterError;
use crate::execute::effects::nodes;
use crate::execute::{ExecutionTarget, LiveCluster};
use crate::failure::Failure;
use crate::model::{Objection, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::{Consent, Effect, NodeUse, Plan, Run, Touch, touches};
use crate::terminal::Ui;
use crate::view::foreign;
use crate::workflow::hints::refusal_of;
use crate::{phrase, planner};

impl Runner<'_> {
    /// Refuses `--yes` for a foreign run, unless the user has named it.
    pub(crate) fn require_named(&self, run: &Run, is_named: bool) -> Result<(), Failure> {
        if is_named || !self.settings.skips_confirmation() || !run.is_foreign() {
            return Ok(());
        }
        let id = &run.plan.id;
        let message = format!("run {id} was not recorded on this machine, so --yes requires --run");
        Err(Failure::refused(message).hint(format!(
            "review the plan with --dry-run, then pass --run {id}"
        )))
    }

    /// Returns why these effects of a plan that comes from the journal of `run` must not be sent.
    pub(crate) async fn check_scope(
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
        let unproven = Box::pin(nodes::unproven(self.cluster, plan, &touched)).await?;
        let mut objections = Vec::from_iter(node_objection(run, &unproven));
        objections.extend(super::debug::check_foreign(effects));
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

    /// Returns why a resumed run must not be undone without another question.
    pub(super) async fn check_automatic_undo(&self, run: &Run) -> Result<Vec<Objection>, Failure> {
        let effects = run.footprint().undo();
        let mut objections = self.check_scope(&run.plan, &effects, run).await?;
        if !run.is_foreign() {
            return Ok(objections);
        }

        for effect in effects {
            if effect.power_off_confirmation().is_some() || effect.deletion_confirmation().is_some()
            {
                let reason = format!("its undo would {effect}, which needs a confirmation");
                objections.push(Rule::Irreversible.permanent(reason));
            }
        }
        Ok(objections)
    }

    pub(super) fn with_confirmations(
        &self,
        plan: Plan,
        effects: &[&Effect],
    ) -> Result<Plan, Failure> {
        let is_unattended = self.settings.skips_confirmation();
        planner::with_confirmations(plan, effects, &self.settings.overrides(), is_unattended)
            .map_err(refusal_of)
    }

    /// Asks one question for a foreign plan. The answer must have the words of all confirmations,
    /// so that a harmless one cannot stand in for another.
    pub(super) fn confirm_foreign(&self, plan: &Plan, question: &str) -> Result<Consent, Failure> {
        if plan.confirmations.is_empty() || self.settings.yes || !self.context.ui.can_ask() {
            return self.consent(plan, question);
        }

        let words = plan
            .confirmations
            .iter()
            .map(|confirmation| &confirmation.word)
            .join(" ");
        let place = self.place([&plan.workload.namespace]);
        self.require_word(&format!("type {words} to confirm this {place}"), &words)?;
        Ok(Consent::Prompt)
    }
}

/// The objection to the uses of nodes for which a foreign run has no proof.
fn node_objection(run: &Run, unproven: &[Touch<'_>]) -> Option<Objection> {
    if unproven.is_empty() {
        return None;
    }

    let describe = |touch: &Touch<'_>| {
        if let Touch::Node(_, NodeUse::Uncordon | NodeUse::Return) = touch {
            format!("the cordon of {touch}")
        } else {
            touch.to_string()
        }
    };
    let names: Vec<String> = unproven.iter().map(describe).unique().collect();
    let objection = Rule::JournalNode.permanent(format!(
        "run {} was not recorded on this machine, and the cluster does not relate {} to {}",
        run.plan.id,
        phrase::list(&names),
        run.plan.workload.name.with_kind()
    ));

    if let [Touch::Node(node, NodeUse::Uncordon | NodeUse::Return)] = unproven {
        return Some(objection.fix(text!(
            "only if you know that its maintenance has ended, first run {}",
            kubectl("uncordon {}", &[node])
        )));
    }
    Some(objection)
}

pub(crate) fn warn_foreign(ui: &Ui, run: &Run) {
    ui.warn(&foreign::warning(&run.plan.id));
}
