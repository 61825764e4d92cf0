//! Reports the progress and the result of a change.

use std::cell::RefCell;
use std::time::Duration;

use itertools::Itertools;
use tokio::time::Instant;

use super::Runner;
use crate::analyze::report::Report;
use crate::analyze::{Analysis, Criteria};
use crate::execute::StopReason;
use crate::execute::effects::statefulset;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Objection, Pod, Snapshot};
use crate::phrase::{self, Text, text};
use crate::plan::{Event, Goal, JournalEvent, Plan, RouteStage, Run};
use crate::planner::{Refusal, Situation};
use crate::suggestions;
use crate::terminal::{Progress, Written};
use crate::view::{Screen, event, plan, refusal, restart};
use crate::workflow::settings::Queries;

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

impl Runner<'_> {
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
        if self.settings.data_format().is_some() {
            self.context.print_event(event, plan);
            return;
        }

        let is_brief = has_one_line(plan) && self.settings.detail() == plan::Detail::Effect;
        let line = event::line(event, plan, !is_brief, self.context.ui.flags());
        let line = if is_brief {
            namespace_prefix(plan) + &line
        } else {
            line
        };
        match event {
            Event::Done { .. } if is_brief => {}
            Event::Done { step, .. } => {
                // A line for each step would push the plan off the screen.
                if !self.context.ui.shows_progress()
                    || self.settings.detail() == plan::Detail::Checks
                {
                    self.context.ui.status(&line);
                }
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
        if self.settings.data_format().is_some() {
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
                "{} in namespace {}: {} done{}{deleted}\n",
                plan.workload.name.with_kind(),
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
            let postponed = plan::postponed_notes(plan, self.settings.detail(), &screen);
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
            match self.read_settled(plan).await {
                Ok(snapshot) => self.show_state(&snapshot, &Queries::of(plan).criteria()),
                Err(failure) => ui.warn(&text!("the new state is unknown: {}", failure.message)),
            }
        }
        ui.print_stderr(&plan::ways_back(plan, &ui.stderr_screen()));
        Ok(())
    }

    /// Reads the database after a run. A member that serves again is ready only with its next
    /// readiness probe.
    async fn read_settled(&self, plan: &Plan) -> Result<Snapshot, Failure> {
        let reader = self.reader_of(plan);
        let deadline = Instant::now() + PROBE_PERIOD;
        loop {
            let snapshot = reader.read().await?;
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
    pub(crate) fn show_state(&self, snapshot: &Snapshot, criteria: &Criteria) {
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

    /// Converts a refusal to an error with the headline and the reasons.
    pub(crate) fn refusal_failure(&self, refused: &Refusal) -> Failure {
        let message = format!("refused, nothing was changed: {}", refused.operation);
        let failure = Failure {
            cause: Some(refused.operation.as_str().into()),
            ..Failure::new(FailureKind::Refused, message)
        };
        self.with_reasons(failure, refused.objections.clone())
    }

    /// Prints the result of all runs, and what remains for the user to do.
    pub(crate) fn report_completed(&self, result: &Text, notes: &[Text]) -> Result<(), Failure> {
        let ui = &self.context.ui;
        self.context.set_result(result, notes);
        if self.settings.data_format().is_none() {
            let (Written::All | Written::ReaderGone) =
                ui.print_wrapped(&result.render(ui.flags()))?;
        }
        ui.print_stderr(&plan::notes(notes, &ui.stderr_screen()));
        Ok(())
    }

    /// The failure for a refusal of the planner, whose fixes are planned in the same situation.
    pub(crate) fn refused(&self, mut refusal: Refusal, situation: &Situation<'_>) -> Failure {
        suggestions::check_fixes(situation, &mut refusal.objections);
        self.refusal_failure(&refusal)
    }

    /// The same, with the flag that an engine needs which was never tested.
    pub(crate) fn refuse(&self, refusal: Refusal, situation: &Situation<'_>) -> Failure {
        let refusal = refusal.with_untested_engine(situation, self.settings.unverified);
        self.refused(refusal, situation)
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
