//! Reports the progress and the result of a change.

use std::cell::RefCell;
use std::time::Duration;

use itertools::Itertools;
use tokio::time::Instant;

use super::Change;
use crate::analyze::report::Report;
use crate::analyze::{Analysis, Criteria};
use crate::commands::cleanup::release_hint;
use crate::commands::journal_args::with_recovery_hints;
use crate::commands::plan_input::PlanInput;
use crate::execute::StopReason;
use crate::execute::effects::statefulset;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalError, Journals};
use crate::model::{HELPER_LABEL, HOLD_FINALIZER, Objection, Pod, Snapshot};
use crate::phrase::{self, CommandLine, Text, ToText, kubectl, text};
use crate::plan::{
    Effect, Event, Goal, JournalEvent, Plan, Progress as StepProgress, RouteStage, Run, Stage,
    WorkloadRef,
};
use crate::planner::InEffect;
use crate::planner::Refusal;
use crate::ui::{Progress, Written};
use crate::view::{Screen, event, plan, refusal, restart};

/// Without a terminal, a rolling restart reports only longer waits.
pub(super) const BRIEF_WAIT: Duration = Duration::from_secs(10);

/// How much later than the API server a client may see the endpoints of a Service. Every reported
/// outage includes it: a new selector, a new pod and a change of readiness all change endpoints.
/// <https://kubernetes.io/docs/reference/networking/virtual-ips/#minsyncperiod>
pub(super) const ROUTING_DELAY: Duration = Duration::from_secs(1);

/// A little more than the default period of a probe.
/// <https://kubernetes.io/docs/tasks/configure-pod-container/configure-liveness-readiness-startup-probes/>
pub(super) const PROBE_PERIOD: Duration = Duration::from_secs(12);

/// What the last line about a wait has said. Without a terminal, only a change gets a new line.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Reported {
    Reason(Text),
    /// The progress of a step. Its reason has numbers that change constantly.
    Tenths(usize, u64),
}

impl Change<'_> {
    /// Creates an Event for the StatefulSet with the result of the run.
    pub(super) async fn record_event(
        &self,
        outcome: &Result<(), StopReason>,
        run: &Run,
        journals: &Journals<'_>,
    ) {
        let Plan { goal, id, .. } = &run.plan;
        let done = format!("{}/{} steps", run.steps_done(), run.plan.step_count());
        let (reason, message, warning) = match outcome {
            Ok(()) => (
                "Changed",
                format!("{goal} done, {done}, by {} (run {id})", journals.author),
                false,
            ),
            Err(stop) => {
                let why = match stop {
                    StopReason::Interrupted { .. } => "interrupted".to_owned(),
                    StopReason::Failed { why, .. } => why.without_flags(),
                    StopReason::Journal { why, .. } => why.to_string(),
                };
                (
                    "Stopped",
                    format!(
                        "{goal} stopped, {done}, by {} (run {id}): {why}",
                        journals.author
                    ),
                    true,
                )
            }
        };
        statefulset::record_event(
            self.cluster,
            &journals.workload,
            reason,
            &message,
            warning,
            (self.context.now)(),
        )
        .await;
    }

    /// Reports an event of the run. On a terminal, it updates the progress line; otherwise, it
    /// prints a line for each change.
    pub(super) fn report(
        &self,
        event: &Event,
        plan: &Plan,
        progress: &Progress,
        last_reported: &RefCell<Option<Reported>>,
    ) {
        if self.args.data_format().is_some() {
            self.context.print_event(event, plan);
            return;
        }

        let is_brief = has_one_line(plan) && self.args.detail() == plan::Detail::Effect;
        let line = event::line(event, plan, !is_brief, self.context.ui.flags());
        let line = if is_brief {
            namespace_prefix(plan) + &line
        } else {
            line
        };
        match event {
            Event::Done { .. } if is_brief => {}
            Event::Done { step, .. } => {
                self.context.ui.status(&line);
                if let Some(line) = event::service_restored(*step, plan, (self.context.now)()) {
                    self.context.ui.status(&line);
                }
            }
            Event::Started { .. } if self.context.ui.shows_progress() => progress.set(&line),
            Event::Waiting {
                why,
                progress: measured,
                ..
            } if self.context.ui.shows_progress() => {
                // A command must be complete, so it also gets a line that stays.
                let state = Some(Reported::Reason(why.clone()));
                if why.has_command() && last_reported.replace(state.clone()) != state {
                    self.context.ui.status(&line);
                }

                // The terminal cuts off the end of the line, which has this advice.
                if let Some(error) = self.cluster.passing_error()
                    && error.needs_login()
                {
                    progress.set("the credentials do not work: log in again in another terminal");
                } else {
                    progress.set_with(&line, *measured);
                }
            }
            Event::Started { .. } if is_brief => {}
            Event::Waiting { since, .. } if is_brief && *since < BRIEF_WAIT => {}
            Event::Started { .. } | Event::Measured { .. } | Event::Retrying { .. } => {
                self.context.ui.status(&line);
            }
            Event::Waiting {
                step,
                why,
                progress: measured,
                ..
            } => {
                let state = match measured {
                    Some(amount) => Reported::Tenths(
                        *step,
                        amount.done.saturating_mul(10) / amount.total.max(1),
                    ),
                    None => Reported::Reason(why.clone()),
                };
                if last_reported.replace(Some(state.clone())) != Some(state) {
                    self.context.ui.status(&line);
                }
            }
        }
    }

    pub(super) async fn report_done(&self, run: &Run) -> Result<(), Failure> {
        let plan = &run.plan;
        let has_route_lasted = self.cluster.take_route_lasted();
        let pause = if plan.is_undo() {
            Box::pin(self.measure_undone_pause(plan)).await
        } else {
            write_pause_duration(run, has_route_lasted)
        };
        if self.args.data_format().is_some() {
            self.context.print_run(plan, pause);
            return Ok(());
        }

        let deleted = plan
            .steps()
            .filter_map(|step| step.effect.deleted_storage());
        let deleted: Vec<String> = deleted
            .map(|(kind, object)| format!("{kind}/{}", object.name))
            .collect();
        let deleted = if deleted.is_empty() {
            String::new()
        } else {
            format!("; deleted {}", phrase::list(&deleted))
        };
        let text = if has_one_line(plan) && !plan.is_undo() {
            format!(
                "{}{}\n",
                namespace_prefix(plan),
                restart::result(run, pause)
            )
        } else {
            format!(
                "statefulset/{} in namespace {}: {} done{}{deleted}\n",
                plan.workload.name,
                plan.workload.namespace,
                plan.goal,
                outage_clause(run, pause, has_route_lasted)
            )
        };
        if let Goal::Debug { pod } = &plan.goal {
            // Standard output belongs to the command of the user.
            self.context
                .ui
                .status(&format!("{}; {pod} has started", text.trim_end()));
        } else {
            let (Written::All | Written::ReaderGone) = self.context.ui.print_wrapped(&text)?;
        }

        let ui = &self.context.ui;
        // Undos and the runs of a rolling restart may be planned after the confirmation, so their
        // notes may not have been shown.
        let is_new = plan.rolling().is_some() || plan.is_undo();
        let screen = ui.stderr_screen();
        let notes = if is_new {
            plan.notes.clone()
        } else {
            let postponed = plan::postponed_notes(plan, self.args.detail(), &screen);
            let all = postponed.iter().chain(&plan.cleanup_notes);
            all.unique().cloned().collect()
        };
        ui.print_stderr(&plan::notes(&notes, &screen));

        if ui.shows_progress()
            && plan.part_of.is_none()
            && !matches!(
                plan.goal,
                Goal::Snapshot | Goal::ReadPositions | Goal::Inspect { .. }
            )
        {
            let criteria = Criteria {
                max_lag_bytes: plan.max_lag_bytes,
                engine: Some(plan.engine.clone()),
            };
            match self.read_settled(plan, &criteria).await {
                Ok(snapshot) => self.show_state(&snapshot, &criteria),
                Err(failure) => ui.warn(&text!("the new state is unknown: {}", failure.message)),
            }
        }
        ui.print_stderr(&plan::ways_back(plan, &ui.stderr_screen()));
        Ok(())
    }

    /// Reads the database after a run. A member that serves again is ready only with its next
    /// readiness probe.
    async fn read_settled(&self, plan: &Plan, criteria: &Criteria) -> Result<Snapshot, Failure> {
        let deadline = Instant::now() + PROBE_PERIOD;
        loop {
            let input = PlanInput {
                surveys: false,
                ..PlanInput::of(plan)
            };
            let snapshot = input.read(self.context, self.cluster, criteria).await?;
            let is_member = |pod: &&Pod| {
                snapshot
                    .workloads
                    .iter()
                    .any(|set| set.has_member(&pod.meta.name))
            };
            if snapshot.pods.iter().filter(is_member).all(Pod::is_ready)
                || !plan.left_down.is_empty()
                || Instant::now() >= deadline
            {
                return Ok(snapshot);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Shows a person the verdict and the members of the database.
    pub(super) fn show_state(&self, snapshot: &Snapshot, criteria: &Criteria) {
        let ui = &self.context.ui;
        if !ui.shows_progress() {
            return;
        }
        for sets in &snapshot.databases() {
            let reports = Report::of_sets(Analysis::new(snapshot, criteria).database(sets).sets);
            ui.print_stderr(&crate::view::status::render_state(
                &reports,
                &ui.stderr_screen(),
            ));
        }
    }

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
            && run.progress(*downtime.start()) == StepProgress::Done
            && run.progress(swap) != StepProgress::Done
        {
            self.context.ui.warn(&format!(
                "if {} is down, it stays down until you run `resume` or `undo`",
                relocation.member
            ));
        }
        if let Some(warning) = super::debug::held_warning(run) {
            self.context.ui.warn(&warning);
        }
        if matches!(stop, StopReason::Interrupted { .. }) && run.has_resumed_writes() {
            self.context.ui.status("the pause of writes has ended");
        }
        if run.plan.is_recreation()
            && run.has_started_point_of_no_return()
            && run.irreversible_reason().is_none()
        {
            self.context.ui.warn(
                "if the StatefulSet is deleted, its pods have no controller until you run `resume`",
            );
        }
        let snapshot = self.read_objects(&run.plan).await;
        with_recovery_hints(
            Failure::new(kind, message),
            Some(InEffect::of(run, snapshot.as_ref())),
            &journals.workload,
            journals.location,
        )
    }

    /// Converts a refusal to an error with the headline and the reasons.
    pub(in crate::commands) fn refusal_failure(&self, refused: &Refusal) -> Failure {
        let message = format!("refused, nothing was changed: {}", refused.operation);
        let failure = Failure {
            cause: Some(refused.operation.as_str().into()),
            ..Failure::new(FailureKind::Refused, message)
        };
        self.with_reasons(failure, refused.objections.clone())
    }

    pub(super) fn with_reasons(&self, failure: Failure, objections: Vec<Objection>) -> Failure {
        let screen = Screen {
            colour: false,
            ..self.context.ui.stderr_screen()
        };
        Failure {
            details: refusal::reasons(&objections, &screen),
            objections,
            ..failure
        }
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
        StopReason::Failed { step, why } => at(*step, why),
        StopReason::Journal { step, why } => at(*step, why),
    }
}

/// The outage of a run for its result: "; writes paused for at most 0.4 s". Empty if none was
/// measured.
fn outage_clause(run: &Run, pause: Option<Duration>, has_route_lasted: bool) -> String {
    let plan = &run.plan;
    let Some(pause) = pause else {
        return String::new();
    };
    let outage = if let Goal::Migrate { pod, .. } = &plan.goal {
        format!("{pod} was down")
    } else {
        "writes paused".to_owned()
    };
    let clause = format!("; {outage} for {}", phrase::at_most(pause));
    if let Some((open, route)) = plan.route_stage(RouteStage::Open)
        && route.has_late_clients
        && has_route_lasted
        && let Some(shorter) = pause_until(run, open)
    {
        let services = route.service_names();
        return format!("{clause} ({} through {services})", phrase::at_most(shorter));
    }
    clause
}

/// An upper bound of the write pause, from the times of its journal entries.
fn write_pause_duration(run: &Run, has_route_lasted: bool) -> Option<Duration> {
    // In a failover, writes have stopped before the run.
    if matches!(run.plan.goal, Goal::Exchange { failover: true, .. }) {
        return None;
    }

    if let Some((close, route)) = run.plan.route_stage(RouteStage::Close)
        && (route.has_late_clients || !has_route_lasted)
    {
        // The next step waits until the pod is ready, and the other Services have it.
        return pause_until(run, close + 1);
    }
    pause_until(run, *run.plan.outage()?.end())
}

/// The time from the start of the outage until a step was done, and clients can see its effect.
fn pause_until(run: &Run, last: usize) -> Option<Duration> {
    let first = *run.plan.outage()?.start();
    let at = |event: &JournalEvent| {
        run.entries
            .iter()
            .find(|entry| entry.event == *event)
            .map(|entry| entry.at)
    };
    let first = at(&JournalEvent::Began { step: first })?;
    let last = at(&JournalEvent::Done { step: last })?;
    let measured = Duration::try_from(last.duration_since(first)).ok()?;
    Some(measured + ROUTING_DELAY)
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

/// A rolling restart and a drain report each of their actions in one line.
fn has_one_line(plan: &Plan) -> bool {
    // That line is made from the goal, which the steps of a foreign plan need not match.
    if plan.is_foreign() {
        return false;
    }
    (plan.rolling().is_some() || plan.drain().is_some()) && plan.goal != Goal::Snapshot
}

/// The runs of a drain are in several namespaces.
fn namespace_prefix(plan: &Plan) -> String {
    let is_needed = plan.drain().is_some() && !matches!(plan.goal, Goal::Cordon { .. });
    if is_needed {
        format!("{}: ", plan.workload.namespace)
    } else {
        String::new()
    }
}
