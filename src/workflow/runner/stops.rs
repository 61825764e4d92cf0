//! The end of a run that has stopped and is not undone: whether it stays open, and its message.

use super::Runner;
use super::advice::planned_hint;
use super::journals::close;
use crate::execute::StopReason;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalError, Journals};
use crate::model::{HELPER_LABEL, HOLD_FINALIZER};
use crate::phrase::{CommandLine, Text, ToText, kubectl, text};
use crate::plan::{
    DowntimeStage, Effect, Goal, JournalEvent, OnFailure, Progress, RequiredReads, Resized, Run,
    Stage, WorkloadRef,
};
use crate::planner::InEffect;
use crate::view::plan;
use crate::workflow::hints::{release_hint, status_hint, with_recovery_hints};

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

impl Runner<'_> {
    pub(super) async fn stop_failure(
        &self,
        stop: &StopReason,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Failure {
        let (kind, message) = describe_stop(stop, run);
        if let StopReason::Journal {
            why: JournalError::TakenOver | JournalError::Locked { .. },
            ..
        } = stop
        {
            let WorkloadRef {
                name, namespace, ..
            } = &journals.workload;
            let hint = text!(
                "{} shows the state of the run",
                kubectl("stateful history {} -n {}", &[name, namespace])
            );
            return Failure::new(kind, message).hint(hint);
        }

        self.context
            .ui
            .print_stderr(&plan::run(run, &self.context.ui.stderr_screen()));
        if let Some((swap, relocation)) = run.plan.stage(Stage::Swap)
            && let Some(downtime) = run.plan.downtime()
            && run.progress(*downtime.start()) == Progress::Done
            && run.progress(swap) != Progress::Done
        {
            self.context.ui.warn(&format!(
                "if {} is down, it stays down until this run has ended",
                relocation.member
            ));
        }
        if let Some(warning) = super::debug::held_warning(run) {
            self.context.ui.warn(&warning);
        }
        if matches!(stop, StopReason::Interrupted { .. })
            && run.has_resumed_writes()
            && run.has_ended_downtime()
        {
            self.context.ui.status("the pause of writes has ended");
        }
        if run.plan.is_recreation()
            && run.has_started_point_of_no_return()
            && run.irreversible_reason().is_none()
        {
            self.context.ui.warn(
                "if the StatefulSet is deleted, its pods have no controller until the run \
                 continues",
            );
        }
        let snapshot = self.read_objects(&run.plan).await;
        with_recovery_hints(
            Failure::new(kind, message),
            InEffect::of(run, snapshot.as_ref()),
            &journals.workload,
            journals.location,
        )
    }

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
        let (kind, message) = describe_stop(stop, run);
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
        let mut failure = Failure::new(
            kind,
            text!(
                "{} is done, but a member has not rejoined: {}",
                run.plan.goal,
                message
            ),
        );
        if let Some(pod) = rejoining {
            let rebuild = kubectl("stateful rebuild {} -n {}", &[pod, &set.namespace]);
            let hint = text!("give {pod} a new volume, and keep the old one: {}", rebuild);
            failure = failure.hint(planned_hint(&self.reader_of(&run.plan), hint).await);
        }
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
        let (kind, message) = describe_stop(stop, run);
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
}

pub(super) fn describe_stop(stop: &StopReason, run: &Run) -> (FailureKind, Text) {
    let steps = run.plan.step_count();
    let at = |step: usize, why: &dyn ToText| {
        (
            FailureKind::Stopped,
            text!(
                "stopped at step {} of {steps}: {}",
                (step + 1).min(steps),
                why
            ),
        )
    };
    match stop {
        StopReason::Interrupted { step, wait_reason } => {
            let wait_reason = if wait_reason.is_empty() {
                Text::default()
            } else {
                text!(", while {}", wait_reason)
            };
            (
                FailureKind::Interrupted,
                text!("interrupted at step {} of {steps}{}", step + 1, wait_reason),
            )
        }
        StopReason::Failed { step, why, .. } => at(*step, why),
        StopReason::Journal { step, why } => at(*step, why),
    }
}

/// The failure of a run whose StatefulSet was deleted, with the commands that remove what it has
/// left on nodes.
pub(super) fn orphaned_run_failure(stop: &StopReason, run: &Run) -> Failure {
    let (kind, message) = describe_stop(stop, run);
    let id = run.plan.original_run();
    let hint = |effect: &Effect| {
        // A foreign journal can name any node.
        if run.is_foreign() && !effect.touches().is_empty() {
            return None;
        }
        let free =
            |command: CommandLine| Some(text!("let pods start on its node again: {}", command));
        if let Effect::Cordon {
            node,
            cordoned: true,
        } = effect
        {
            return free(kubectl("uncordon {}", &[&node.name]));
        }
        if let Effect::Hold { member } = effect {
            return Some(release_hint(
                member.as_str(),
                &run.plan.workload.namespace,
                HOLD_FINALIZER,
            ));
        }
        let Effect::Relocate { stage, relocation } = effect else {
            return None;
        };
        let source = &relocation.source.node.name;
        if *stage == Stage::Prepare {
            let list = kubectl(
                "get pods,pvc,pv -l {}={} -n {}",
                &[&HELPER_LABEL, id, &run.plan.workload.namespace],
            );
            Some(text!("all volumes are kept; {} lists the copies", list))
        } else if *stage == Stage::Cordon {
            free(kubectl("uncordon {}", &[source]))
        } else if *stage == Stage::Reserve && relocation.taints() {
            free(kubectl(
                "taint nodes {} {}-",
                &[&relocation.target.node.name, &id.relocation_taint()],
            ))
        } else {
            None
        }
    };

    let hints = run.lasting_effects().into_iter().filter_map(hint);
    hints.fold(Failure::new(kind, message), Failure::hint)
}
