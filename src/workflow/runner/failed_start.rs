//! The end of any run whose member does not start: its cause, the repair, and the way back.

use super::Runner;
use crate::execute::{ExecutionTarget, LiveCluster};
use crate::failure::Failure;
use crate::journal::Journals;
use crate::model::{ContainerName, Pod, PodName};
use crate::phrase::{Quote, Text, kubectl, text};
use crate::plan::{DowntimeStage, JournalEvent, Plan, RequiredReads, Returns, Run, Stage};
use crate::planner::STARTED_EMPTY;
use crate::planner::debug::failed_container;
use crate::workflow::hints::{abandon_hint, status_hint};

/// The lines of the log that are shown for a member that crashes.
const LOG_LINES: usize = 4;

impl Runner<'_> {
    /// Completes the failure of a run, if that has stopped because its member is not ready.
    pub(super) async fn explain_failed_start(
        &self,
        mut failure: Failure,
        run: &Run,
        journals: &Journals<'_>,
    ) -> Failure {
        let Some(member) = run.member_not_started() else {
            return failure;
        };
        let pod = Box::pin(self.read_pod(&run.plan, member)).await;
        // Without a readiness probe, a pod is ready between two crashes.
        let has_started = |pod: &Pod| {
            pod.is_ready() && pod.container_states.iter().all(|state| state.restarts == 0)
        };
        if pod.as_ref().is_some_and(has_started) {
            return with_old_volumes(failure, run, member, journals);
        }

        let mut hints = vec![status_hint(&run.plan)];
        if let Some(pod) = &pod
            && let Some((container, _)) = failed_container(pod)
        {
            Box::pin(self.print_log(pod, &container.name)).await;
            if !pod.claims.is_empty() {
                let debug = kubectl("stateful debug {} -n {}", &[member, &pod.meta.namespace]);
                hints.push(text!("{} opens a shell on its files", debug));
            }
        }

        // An abandoned run has no way back.
        let way_back = way_back(run, member);
        let abandon = abandon_hint(&journals.workload, journals.location);
        for hint in failure.hints {
            if !hints.contains(&hint) && (way_back.is_empty() || hint != abandon) {
                hints.push(hint);
            }
        }
        for hint in way_back {
            let command = hint.first_command();
            if command.is_none() || hints.iter().all(|known| known.first_command() != command) {
                hints.push(hint);
            }
        }
        failure.hints = hints;
        failure
    }

    /// For a run that ends before its member has started.
    pub(super) fn warn_of_lost_settings(&self, run: &Run) {
        let Some(member) = run.member_awaiting(DowntimeStage::RestoreSettings) else {
            return;
        };
        let rolling = run.plan.rolling();
        let warning = if rolling.is_some_and(|rolling| rolling.kind.is_rollout()) {
            format!("any saved configuration of {member} is applied only by the next `rollout`")
        } else {
            format!(
                "ending this run LOSES the unsaved configuration of {member}: set it again later"
            )
        };
        self.context.ui.warn(&warning);
    }

    async fn read_pod(&self, plan: &Plan, member: &PodName) -> Option<Pod> {
        let reads = RequiredReads {
            pods: true,
            ..RequiredReads::default()
        };
        let live = LiveCluster::new(self.cluster, plan, self.context.now);
        let snapshot = Box::pin(live.observe(reads)).await.ok()?;
        snapshot.pods.into_iter().find(|pod| pod.name() == *member)
    }

    /// Prints nothing if the log cannot be read: `status` says why.
    async fn print_log(&self, pod: &Pod, container: &ContainerName) {
        let is_restarted = pod.runs(container);
        let Ok(log) = self.cluster.log_tail(pod, container, is_restarted).await else {
            return;
        };
        let log = Quote::new(&log);
        let lines: Vec<&str> = log.unmarked().lines().collect();
        for line in &lines[lines.len().saturating_sub(LOG_LINES)..] {
            self.context
                .ui
                .status(&format!("  log: {}", Quote::brief(line)));
        }
    }
}

/// The hints for a migrated member that runs without its data. `resume` would fail in the same way.
fn with_old_volumes(
    mut failure: Failure,
    run: &Run,
    member: &PodName,
    journals: &Journals<'_>,
) -> Failure {
    let Some(JournalEvent::Failed { why, .. }) = run.entries.last().map(|entry| &entry.event)
    else {
        return failure;
    };
    if why.contains(STARTED_EMPTY) && run.plan.stage(Stage::AwaitMember).is_some() {
        failure.hints = way_back(run, member);
        failure
            .hints
            .push(abandon_hint(&journals.workload, journals.location));
    }
    failure
}

/// The ways back that the hints for any unfinished run lack.
fn way_back(run: &Run, member: &PodName) -> Vec<Text> {
    let plan = &run.plan;
    let set = &plan.workload;
    match plan.stopped.as_ref().map(|stopped| stopped.returns) {
        _ if plan.is_undo() => Vec::new(),
        Some(Returns::Repaired) => plan.cleanup_notes.clone(),
        // After a repair, this is no longer the latest run.
        Some(Returns::Replaced) => {
            let undo = kubectl(
                "stateful undo {} --run {} -n {}",
                &[&set.name, &plan.id, &set.namespace],
            );
            vec![text!("{} returns {member} to its earlier data", undo)]
        }
        Some(Returns::Unchanged) if plan.stage(Stage::Swap).is_some() => {
            let undo = kubectl(
                "stateful undo {} --volume old -n {}",
                &[&set.name, &set.namespace],
            );
            vec![text!(
                "{} returns {member} to its old volumes, without any later writes",
                undo
            )]
        }
        Some(Returns::Unchanged | Returns::Later | Returns::Rebuilt | Returns::Exchanged)
        | None => Vec::new(),
    }
}
