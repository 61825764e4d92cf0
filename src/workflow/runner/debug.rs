//! The undo of `debug`.

use super::{Runner, run_id};
use crate::execute::effects::debug::Debugger;
use crate::execute::{ExecutionTarget, LiveCluster};
use crate::failure::Failure;
use crate::journal::Journals;
use crate::model::{Objection, Rule};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{DebugStage, DebugTarget, Effect, Plan, RequiredReads, Run};
use crate::planner::{Situation, debug};
use crate::workflow::settings::Queries;

impl Runner<'_> {
    /// Plans the return to the copy of a run, from the present state of its member. Also returns
    /// the reasons against that.
    pub(super) async fn plan_restore(
        &self,
        run: &Run,
        target: &DebugTarget,
    ) -> Result<(Plan, Vec<Objection>), Failure> {
        let plan = &run.plan;
        let reads = RequiredReads {
            everything: true,
            configuration: true,
            ..RequiredReads::default()
        };
        let live = LiveCluster::new(self.cluster, plan, self.context.now);
        let snapshot = Box::pin(live.observe(reads)).await?;
        let debugger = Debugger {
            cluster: self.cluster,
            plan,
            target,
        };
        let missing = debugger.why_not_restorable().await?;

        let criteria = Queries::of(plan).criteria();
        let situation = Situation::new(
            &snapshot,
            &plan.workload.uid,
            plan.container.as_deref(),
            &criteria,
        )
        .ok_or_else(|| Failure::refused("the StatefulSet was deleted"))?;
        let objections = match missing {
            Some(why) => vec![Rule::Irreversible.permanent(why)],
            None => debug::restore_objections(&situation, run, &target.member),
        };
        let now = (self.context.now)();
        Ok((
            debug::restore(&situation, run, target, run_id(now), now),
            objections,
        ))
    }

    /// Refuses the undo of a finished run without a copy, which would only repeat its last steps.
    pub(super) async fn require_copy(
        &self,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        if run.plan.debug_target().is_none() || run.is_unfinished() || run.restorable().is_some() {
            return Ok(());
        }
        let failure = Failure::refused(format!("\"{}\" has made no copy", run.plan.goal));
        let runs = journals.runs().await?;
        let with_copy = runs
            .readable()
            .rev()
            .find_map(|other| Some((other, other.restorable()?)));
        let Some((other, target)) = with_copy else {
            return Err(failure);
        };

        let (_, objections) = Box::pin(self.plan_restore(other, target)).await?;
        if !objections.iter().all(Objection::can_be_overridden) {
            return Err(failure);
        }
        let (set, id) = (&run.plan.workload, &other.plan.id);
        let undo = kubectl(
            "stateful undo {} --run {} -n {}",
            &[&set.name, id, &set.namespace],
        );
        Err(failure.hint(text!(
            "to return {} to its files from before run {id}, run {}",
            target.member,
            undo
        )))
    }
}

/// What `resume` and `undo` do with a run that has stopped during its shell.
pub(super) fn held_warning(run: &Run) -> Option<Text> {
    let member = &run.plan.debug_target()?.member;
    if !run.plan.step(run.steps_done())?.effect.is_shell() {
        return Some(text!(
            "if {member} is down, it stays down until this run has ended"
        ));
    }
    let files = if run.restorable().is_some() {
        "the copy"
    } else {
        "its files as they are"
    };
    Some(text!(
        "while it is held, {member} stays down: `resume` opens a shell again, and `undo` starts it \
         with {files}"
    ))
}

/// Objects to the choices of a foreign journal. Its image would get the data and the Secrets of the
/// member, and the input of this user. Its copy may be of any age.
pub(super) fn check_foreign(effects: &[&Effect]) -> Vec<Objection> {
    const RUN: &str = "a run that was not recorded on this machine";

    let mut of_image = None;
    let mut of_copy = None;
    for effect in effects {
        let Effect::Debug { stage, target } = effect else {
            continue;
        };
        let member = &target.member;
        if *stage != DebugStage::Discard
            && let Some(image) = &target.image
        {
            let reason = format!("{RUN} gives the data of {member} to the image {image}");
            of_image = Some(
                Rule::Journal
                    .permanent(reason)
                    .fix("if you trust that image"),
            );
        }
        if *stage == DebugStage::Restore {
            let reason = format!("{RUN} overwrites the files of {member} with its copy");
            of_copy = Some(
                Rule::Journal
                    .permanent(reason)
                    .fix("if you know who made that copy, and when"),
            );
        }
    }
    of_image.into_iter().chain(of_copy).collect()
}
