//! Executes plans: every change goes through this loop.
//!
//! ```text
//! for each step:
//!     done before?      skip it
//!     started before?   if its effect was applied, wait for `ensures`; otherwise start again
//!
//!     wait for `requires` -> journal Began -> send effect -> wait for `ensures` -> journal Done
//!
//!     not applied?      wait for `requires` -> confirm the lock -> send the effect again
//!     copy outdated?    return to the final pass of the migration
//! ```
//!
//! After a resume, a long wait or a suspend, `requires` includes the invariants of the plan. In a
//! batch, each of these actions is done for several steps before the next action starts.
//!
//! Each round trip of a downtime prolongs it. So the target opens its connections before, and the
//! entry `Done` of a step is written together with the `Began` of the next.
//!
//! The preflight is repeated before the first step that stops a member or pauses writes.
//!
//! A wait polls until all checks pass, one fails permanently, the timeout expires, or the user
//! interrupts. It also ends at evidence that it cannot succeed: see [`planner::Watch`]. It reports
//! its progress, its cause, and which servers do not respond.
//!
//! In the pause of a run, errors of the API server that may pass are retried. Where no undo could
//! end the pause, a request to stop takes effect only after it.

pub(crate) mod effects;
mod evictions;
mod head_start;
mod interrupt;
mod kubectl;
mod late_start;
mod live;
mod polling;
pub(crate) mod preflight;
mod target;

use std::cell::RefCell;
use std::future::poll_fn;
use std::ops::{Range, RangeInclusive};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use std::{mem, slice};

use tokio::time::Instant;

use crate::cluster::{ClusterError, Stopwatch};
use crate::journal::{Journal, JournalError};
use crate::model::{Objection, Verdict, WayOut};
use crate::phrase::{Text, text};
use crate::plan::{
    AppliedWhen, Approved, Check, Effect, Event, JournalEntry, JournalEvent, OUTDATED_DATA_LOSS,
    Plan, Progress, ROLES_KNOWN_FOR, RequiredReads, Run, Stage, Step, When,
};
use crate::planner::{self, Awaited};
pub use interrupt::Interrupt;
pub(crate) use kubectl::kubectl_exec;
pub use live::{LiveCluster, PROBE_TIMEOUT};
use polling::{Wait, with_ticks};
pub use target::{ExecutionTarget, SendError};

/// The first pause between two reads, short so that fast changes are noticed soon.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// The longest pause between two reads.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// The longest pause after a slow read or a long wait. The lock is renewed only between pauses.
const MAX_BACKOFF: Duration = Duration::from_secs(10);

/// How long a check counts as current.
const MAX_CHECK_AGE: Duration = Duration::from_secs(10);

/// How long the steps of a batch may take before their results are checked ahead of the promotion.
const MAX_BATCH_CHECK_AGE: Duration = Duration::from_secs(4);

/// How long the repeated preflight waits for an obstacle that may end by itself.
const MAX_OBSTACLE_WAIT: Duration = Duration::from_secs(10);

/// Maximum number of attempts to send an effect if the server is busy or its response is lost.
const MAX_ATTEMPTS: u32 = 5;

/// Why an execution stopped before its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The user interrupted the run.
    Interrupted {
        /// The current step.
        step: usize,
        /// The condition the step was waiting for; empty if none.
        wait_reason: Text,
    },
    /// A step failed.
    Failed {
        step: usize,
        why: Text,
        /// Whether the plan no longer fits the cluster, so that every attempt would fail there.
        is_outdated: bool,
    },
    /// The journal cannot be written. A step must be recorded before it runs.
    Journal { step: usize, why: JournalError },
}

impl StopReason {
    const fn failed(step: usize, why: Text) -> Self {
        Self::Failed {
            step,
            why,
            is_outdated: false,
        }
    }
}

/// The limits of an execution, and the receiver of progress events.
pub struct ExecutionOptions<'a> {
    /// Deadline of the whole run (`--timeout`).
    pub deadline: Option<Instant>,
    /// The request to stop.
    pub interrupt: &'a Interrupt,
    /// Called with every progress event.
    pub report: &'a dyn Fn(Event),
}

/// Executes a plan, skipping the steps that the run has completed. Each event is added to `current`
/// before it is journaled, so that the caller knows the progress at any time.
///
/// # Errors
/// If the run stops early. The journal records the completed steps.
pub async fn execute<T: ExecutionTarget, J: Journal>(
    approved: &Approved,
    current: &RefCell<Run>,
    target: &T,
    journal: &mut J,
    options: &ExecutionOptions<'_>,
) -> Result<(), StopReason> {
    let run = current.borrow().clone();
    // A new plan was checked a moment ago.
    let is_new = run.entries.len() <= 1;
    let last_attempt = is_new.then(Stopwatch::start);
    let mut execution = Execution {
        plan: approved.plan(),
        current,
        lost_before_step: Duration::ZERO,
        target,
        journal,
        options,
        unwritten: Vec::new(),
        unreported: Vec::new(),
        wait_reason: Text::default(),
        last_attempt,
        roles_checked: last_attempt,
        planned: last_attempt,
        down_since: None,
        pod_checked: Instant::now(),
        pod_obstacle: None,
    };

    let mut index = 0;
    let mut is_repeating = false;
    // No other step of a stored run was shown as remaining, or checked.
    let sendable = run.sendable();
    while let Some(step) = approved.plan().step(index) {
        if preflight::checkpoint(approved.plan()) == Some(index)
            && run.progress(index) == Progress::Waiting
            && let Err(stop) = execution.repeat_preflight(index).await
        {
            return Err(execution.record_stop(stop).await);
        }

        let batch = batch_starting_at(&run, index);
        let next = match &batch {
            Some(batch) => batch.end() + 1,
            None => index + 1,
        };
        if let Some(downtime) = approved.plan().downtime()
            && (index..next).contains(downtime.start())
            && run.progress(index) == Progress::Waiting
        {
            Box::pin(target.prepare_downtime()).await;
        }
        execution.lost_before_step = target.time_lost();
        let outcome = match (batch, run.progress(index)) {
            (Some(batch), _) => execution.run_batch(batch).await.map(|()| Next::Following),
            (None, Progress::Done)
                if !(sendable.contains(&index) && (is_repeating || run.is_outdated(step))) =>
            {
                Ok(Next::Following)
            }
            (None, progress) => execution.run_step(index, step, &progress).await,
        };
        match outcome {
            Ok(Next::Following) => index = next,
            Ok(Next::Repeat(earlier)) => {
                index = earlier;
                is_repeating = true;
            }
            Err(stop) => return Err(execution.record_stop(stop).await),
        }
    }

    let last = approved.plan().step_count();
    execution.write(last, vec![JournalEvent::Finished]).await
}

/// The batch that starts at this step. `None` if any of its steps has started: they then resume one
/// by one.
fn batch_starting_at(run: &Run, index: usize) -> Option<RangeInclusive<usize>> {
    let batch = run.plan.span(|phase| phase.is_batch)?;
    if *batch.start() != index || *batch.end() <= index {
        return None;
    }
    if batch
        .clone()
        .any(|step| run.progress(step) != Progress::Waiting)
    {
        return None;
    }
    Some(batch)
}

/// The error at which the run continues without the effect of a [`When::IfPossible`] step.
fn why_skipped(
    step: &Step,
    error: &SendError,
    elapsed: Duration,
    unknown_outcomes: u32,
) -> Option<Text> {
    if step.when != When::IfPossible {
        return None;
    }
    let is_late = elapsed >= step.timeout.duration() / 2;
    let is_last_attempt = unknown_outcomes + 1 == MAX_ATTEMPTS;
    match error {
        SendError::Refused(why) | SendError::CopyOutdated(why) => Some(why.clone()),
        SendError::RetryLater(why) | SendError::Unfinished(why) => is_late.then(|| why.clone()),
        SendError::OutcomeUnknown(why) => (is_late || is_last_attempt).then(|| why.clone()),
    }
}

struct Execution<'e, T, J> {
    plan: &'e Plan,
    /// The run with the events of this process. They have neither their time nor their author.
    current: &'e RefCell<Run>,
    /// [`ExecutionTarget::time_lost`] when the current step started.
    lost_before_step: Duration,
    target: &'e T,
    journal: &'e mut J,
    options: &'e ExecutionOptions<'e>,
    /// The entries of `current` that the journal still lacks, and the events since the first one.
    unwritten: Vec<JournalEvent>,
    unreported: Vec<Event>,
    /// Reported if the run is interrupted.
    wait_reason: Text,
    /// When the preconditions of the last attempt held; `None` in a run that was just resumed.
    last_attempt: Option<Stopwatch>,
    /// When the roles of all members were last known; `None` in a run that was just resumed.
    roles_checked: Option<Stopwatch>,
    /// When the plan was checked; `None` in a run that was resumed.
    planned: Option<Stopwatch>,
    /// Since when this process has kept a member down, if the plan limits that.
    down_since: Option<Stopwatch>,
    /// When a step last checked whether it must create the pod of the primary.
    pod_checked: Instant,
    /// Why that pod could not be created then.
    pod_obstacle: Option<Text>,
}

/// The step with which a run continues.
enum Next {
    Following,
    /// An earlier one, whose result is outdated.
    Repeat(usize),
}

/// Whether an effect was applied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Applied {
    Yes,
    No,
}

impl<T: ExecutionTarget, J: Journal> Execution<'_, T, J> {
    async fn run_step(
        &mut self,
        index: usize,
        step: &Step,
        progress: &Progress,
    ) -> Result<Next, StopReason> {
        let started = Instant::now();
        if self.plan.max_downtime.is_some() && self.plan.keeps_member_down(index) {
            self.down_since.get_or_insert_with(Stopwatch::start);
        }
        self.wait_reason = Text::default();
        self.report(Event::Started { step: index });

        if *progress == Progress::Waiting && preflight::checks_volume_users(self.plan, index) {
            Box::pin(self.check_volume_users(index)).await?;
        }

        let may_be_applied = *progress != Progress::Waiting || step.when == When::UnlessApplied;
        let is_applied = may_be_applied && self.is_applied(index, step).await? == Applied::Yes;
        if !is_applied {
            let next = self.apply(index, step, may_be_applied).await?;
            if let Next::Repeat(_) = next {
                return Ok(next);
            }
        }

        self.wait_until(index, &step.ensures, None).await?;
        self.finish(index, started.elapsed()).await?;
        if let Some(result) = self.target.take_measurement() {
            self.report(Event::Measured {
                step: index,
                result,
            });
        }
        Ok(Next::Following)
    }

    /// Journals that a step is done. Inside a downtime, that entry goes with the next write: a run
    /// that dies before is resumed like one that has died during the step.
    async fn finish(&mut self, step: usize, took: Duration) -> Result<(), StopReason> {
        self.note(JournalEvent::Done { step });
        self.report(Event::Done { step, took });
        let downtime = self.plan.downtime();
        if downtime.is_some_and(|steps| steps.contains(&step) && steps.contains(&(step + 1))) {
            return Ok(());
        }
        self.write(step, Vec::new()).await
    }

    /// Adds an entry to the run, for the next write of the journal.
    fn note(&mut self, event: JournalEvent) {
        self.current.borrow_mut().entries.push(JournalEntry {
            at: self.plan.made_at,
            author: String::new(),
            event: event.clone(),
        });
        self.unwritten.push(event);
    }

    /// Reports an event once the journal has all earlier ones.
    fn report(&mut self, event: Event) {
        if self.unwritten.is_empty() {
            (self.options.report)(event);
        } else {
            self.unreported.push(event);
        }
    }

    /// Executes a batch of steps in two parts, of which the second begins with the promotion: the
    /// `requires` of a part before its first effect, and all `ensures` after the last one. If it is
    /// unknown whether one was applied, each step continues on its own.
    async fn run_batch(&mut self, batch: RangeInclusive<usize>) -> Result<(), StopReason> {
        let started = Instant::now();
        let first = *batch.start();
        let last = *batch.end();
        let plan = self.plan;
        let steps = |range: Range<usize>| plan.steps().take(range.end).skip(range.start);
        let all = |range, checks: fn(&Step) -> &[Check]| {
            steps(range).flat_map(checks).cloned().collect::<Vec<_>>()
        };

        // The promotion is journaled only once the steps before it have succeeded: until then, an
        // undo does not need the candidate. Commands that coordinate it start before the other
        // steps of their batch.
        let promotion = if let Some(index) = plan.point_of_no_return()
            && batch.contains(&index)
            && let Some(step) = plan.step(index)
            && !matches!(step.effect, Effect::Coordinate { .. })
        {
            index
        } else {
            first
        };

        // After a mere redirect, the preconditions of the promotion need not prolong the pause.
        let follows_commands =
            steps(first..promotion).any(|step| !step.effect.operations().is_empty());

        self.wait_reason = Text::default();
        for part in [first..promotion, promotion..last + 1] {
            if part.is_empty() {
                continue;
            }

            self.report(Event::Started { step: part.start });
            let done = (first..part.start).map(|step| JournalEvent::Done { step });
            let events = done
                .chain(part.clone().map(|step| JournalEvent::Began { step }))
                .collect();
            let checked = match (part.start == first, follows_commands) {
                (true, false) => first..last + 1,
                (false, false) => 0..0,
                (_, true) => part.clone(),
            };
            let checks = all(checked, |step| &step.requires);
            let prepared = self
                .prepare_attempt(part.start, last, &checks, None, events)
                .await;
            match prepared {
                Err(StopReason::Interrupted { .. }) => return Err(self.interrupted(part.start)),
                prepared => prepared?,
            };

            if part.len() > 1 {
                (self.options.report)(Event::Started { step: part.end - 1 });
            }
            let effects: Vec<&Effect> = steps(part.clone()).map(|step| &step.effect).collect();
            let wait = Wait::start(plan, part.end - 1, "sending the requests");
            let mut sent = self.send(&wait, &effects).await?;
            if let Err((index, SendError::Refused(_))) = sent
                && self.is_in_pause()
                && let Some(error) = self.target.passing_error()
            {
                sent = Err((index, SendError::RetryLater(error.message())));
            }
            match sent {
                Ok(()) => {
                    if let Some(checked) = self.last_attempt
                        && checked.elapsed() > MAX_BATCH_CHECK_AGE
                    {
                        self.last_attempt = None;
                    }
                }
                Err((index, SendError::Refused(why) | SendError::CopyOutdated(why))) => {
                    return Err(StopReason::failed(part.start + index, why));
                }
                Err((
                    index,
                    SendError::OutcomeUnknown(why)
                    | SendError::RetryLater(why)
                    | SendError::Unfinished(why),
                )) => {
                    (self.options.report)(Event::Retrying {
                        step: part.start + index,
                        why,
                    });
                    for (index, step) in (part.start..).zip(steps(part.start..last + 1)) {
                        let progress = if part.contains(&index) {
                            Progress::Began
                        } else {
                            Progress::Waiting
                        };
                        self.run_step(index, step, &progress).await?;
                    }
                    return Ok(());
                }
            }
        }

        self.wait_until(last, &all(first..last + 1, |step| &step.ensures), None)
            .await?;
        let done = (promotion..=last).map(|step| JournalEvent::Done { step });
        self.write(last, done.collect()).await?;
        for step in batch {
            (self.options.report)(Event::Done {
                step,
                took: started.elapsed(),
            });
        }
        Ok(())
    }

    /// Stops the run if an obstacle has appeared since it was confirmed. One that may end by itself
    /// gets a moment to do so.
    async fn repeat_preflight(&mut self, index: usize) -> Result<(), StopReason> {
        let target = self.target;
        let options = self.options;
        let mut wait = Wait::start(self.plan, index, "repeating the preflight");
        loop {
            let checking = Box::pin(target.preflight(index));
            let checked = tokio::select! {
                checked = with_ticks(checking, || wait.tick(target, options)) => checked,
                () = options.interrupt.requested() => return Err(self.interrupted(index)),
            };

            match checked {
                Ok(found) => {
                    let obstacles = self.plan.overrides().remaining(found);
                    if obstacles.is_empty() {
                        return Ok(());
                    }
                    let reasons: Vec<Text> = obstacles.iter().map(Objection::full_reason).collect();
                    let why = Text::join(&reasons, "; ");
                    if obstacles.iter().any(Objection::is_lasting)
                        || wait.elapsed() > MAX_OBSTACLE_WAIT
                    {
                        return Err(StopReason::failed(index, why));
                    }
                    wait.set_reason(why, None);
                }
                Err(error) => wait.set_reason(error.message(), None),
            }
            self.wait(&wait, MAX_PAUSE).await?;
        }
    }

    /// Stops the run unless it is known that no other pod uses the PVCs that it replaces.
    async fn check_volume_users(&mut self, index: usize) -> Result<(), StopReason> {
        let target = self.target;
        let wait = Wait::start(self.plan, index, "looking for other pods on the PVCs");
        let mut attempts = 1;
        let why = loop {
            let read = async || target.volume_users(index).await;
            let found = self.read_with_retries(&wait, read).await?;
            match found {
                Ok(users) if users.is_empty() => return Ok(()),
                Ok(users) => {
                    let reasons: Vec<Text> = users.iter().map(Objection::full_reason).collect();
                    break Text::join(&reasons, "; ");
                }
                Err(error) if attempts == MAX_ATTEMPTS => {
                    break text!(
                        "cannot check for other pods on the PVCs: {}",
                        error.message()
                    );
                }
                // The step may be the first of the pause, whose retries do not apply yet.
                Err(_) => self.pause(index, FIRST_PAUSE * attempts).await?,
            }
            attempts += 1;
        };
        Err(StopReason::failed(index, why))
    }

    /// Records why the run stopped. If the journal cannot be written either, the first reason is
    /// kept.
    async fn record_stop(&mut self, stop: StopReason) -> StopReason {
        let event = match &stop {
            StopReason::Interrupted {
                step,
                wait_reason: _,
            } => JournalEvent::Interrupted { step: *step },
            StopReason::Failed {
                step,
                why,
                is_outdated,
            } => JournalEvent::Failed {
                step: *step,
                why: why.without_flags(),
                is_outdated: *is_outdated,
            },
            StopReason::Journal { .. } => return stop,
        };
        self.unwritten.push(event);
        let Err(error) = self.journal.append(mem::take(&mut self.unwritten)).await else {
            self.unreported.drain(..).for_each(self.options.report);
            return stop;
        };

        // A failed run may be undone automatically, which must not happen once it belongs to
        // another process.
        let has_lost_lock = matches!(error, JournalError::TakenOver | JournalError::Locked { .. });
        match stop {
            StopReason::Failed {
                step,
                why,
                is_outdated,
            } if !has_lost_lock => StopReason::Failed {
                step,
                is_outdated,
                why: text!("{}; and {error}", why),
            },
            StopReason::Failed { step, .. }
            | StopReason::Interrupted { step, .. }
            | StopReason::Journal { step, .. } => StopReason::Journal { step, why: error },
        }
    }

    async fn write(&mut self, step: usize, events: Vec<JournalEvent>) -> Result<(), StopReason> {
        for event in events {
            self.note(event);
        }
        if self.unwritten.is_empty() {
            return Ok(());
        }

        let wait = Wait::start(self.plan, step, "writing the journal");
        let target = self.target;
        let options = self.options;
        let writing = self.journal.append(mem::take(&mut self.unwritten));
        let written = with_ticks(writing, || wait.tick(target, options)).await;
        written.map_err(|why| StopReason::Journal { step, why })?;
        self.unreported.drain(..).for_each(options.report);
        Ok(())
    }

    fn interrupted(&self, step: usize) -> StopReason {
        StopReason::Interrupted {
            step,
            wait_reason: self.wait_reason.clone(),
        }
    }

    fn is_in_pause(&self) -> bool {
        self.current.borrow().is_in_pause()
    }

    /// Whether a request to stop takes effect now: outside the pause, or if an undo ends it. An
    /// early route is closed first.
    fn may_stop(&self) -> bool {
        let run = self.current.borrow();
        run.way_out() != Some(WayOut::Resume) && run.open_route().is_none()
    }

    fn stop_if_interrupted(&self, step: usize) -> Result<(), StopReason> {
        if self.options.interrupt.is_requested() && self.may_stop() {
            Err(self.interrupted(step))
        } else {
            Ok(())
        }
    }

    /// Runs before every attempt of the steps `first` to `last`. Checks the preconditions, and
    /// proves with a conditional write that no other process has taken over. `began` has the
    /// journal events of a first attempt.
    async fn prepare_attempt(
        &mut self,
        first: usize,
        last: usize,
        requires: &[Check],
        applied_when: Option<&Check>,
        mut began: Vec<JournalEvent>,
    ) -> Result<Applied, StopReason> {
        let wait = Wait::start(self.plan, last, "the API server responds too slowly");
        let invariants = self.plan.invariants(first);
        let are_read_anyway = RequiredReads::of(requires).runs_probes();

        loop {
            let checks_all = self.is_stale() || are_read_anyway || invariants.is_empty();
            let overdue = self.overdue_checks(first);
            let mut checks = requires.to_vec();
            if checks_all {
                checks.extend_from_slice(&invariants);
            }
            checks.extend_from_slice(&overdue);
            if self.wait_until(last, &checks, applied_when).await? == Applied::Yes {
                return Ok(Applied::Yes);
            }
            self.stop_if_interrupted(first)?;
            self.stop_if_data_loss_is_outdated(last)?;
            if !overdue.is_empty() {
                self.roles_checked = Some(Stopwatch::start());
            }

            // After a long wait, the checks that were left out are due as well.
            let are_invariants_due = self.is_stale() && !checks_all;
            if are_invariants_due || !self.overdue_checks(first).is_empty() {
                continue;
            }

            self.last_attempt = Some(Stopwatch::start());
            if began.is_empty() {
                let confirming = Wait::start(self.plan, last, "confirming the lock");
                let target = self.target;
                let options = self.options;
                with_ticks(self.journal.confirm_lock(), || {
                    confirming.tick(target, options);
                })
                .await
                .map_err(|why| StopReason::Journal { step: first, why })?;
            } else {
                self.write(first, mem::take(&mut began)).await?;
            }

            // If the write was slow, the checks are outdated and must be repeated.
            if !self.is_stale() {
                return Ok(Applied::No);
            }
            self.stop_if_timed_out(&wait)?;
        }
    }

    /// Stops a failover under a failover manager if the run was interrupted or suspended before the
    /// promotion: the failed primary may have returned and accepted writes.
    fn stop_if_data_loss_is_outdated(&self, step: usize) -> Result<(), StopReason> {
        if let Some(phase) = self.plan.phase_of(step)
            && phase.must_be_watched
            && self.planned.is_none_or(Stopwatch::was_suspended)
        {
            return Err(StopReason::Failed {
                step,
                why: OUTDATED_DATA_LOSS.into(),
                is_outdated: true,
            });
        }
        Ok(())
    }

    /// Whether the cluster may have changed since the last attempt.
    fn is_stale(&self) -> bool {
        self.last_attempt.is_none_or(|stopwatch| {
            stopwatch.elapsed() > MAX_CHECK_AGE || stopwatch.was_suspended()
        })
    }

    /// The checks of all roles and of the candidate, if a person has had the time to change them.
    fn overdue_checks(&self, index: usize) -> Vec<Check> {
        let is_due = self
            .roles_checked
            .is_none_or(|stopwatch| stopwatch.elapsed() > ROLES_KNOWN_FOR.unsigned_abs());
        if !is_due {
            return Vec::new();
        }
        let phases = self.plan.governing_phases(index);
        phases
            .flat_map(|phase| phase.invariants_after_resume.clone())
            .collect()
    }

    /// Sends the effect until it is applied or refused.
    async fn apply(
        &mut self,
        index: usize,
        step: &Step,
        mut may_be_applied: bool,
    ) -> Result<Next, StopReason> {
        let mut wait = Wait::start(self.plan, index, "sending the request");
        let mut pause = FIRST_PAUSE;
        let mut unknown_outcomes = 0;
        let mut failing_since = None;
        let mut began = vec![JournalEvent::Began { step: index }];
        let started = Instant::now();

        loop {
            // An earlier attempt may take effect late, and make its own preconditions false.
            let applied_when = if may_be_applied && !step.requires.is_empty() {
                step.applied_when.check()
            } else {
                None
            };
            let events = mem::take(&mut began);
            let applied = self
                .prepare_attempt(index, index, &step.requires, applied_when, events)
                .await?;
            if applied == Applied::Yes {
                return Ok(Next::Following);
            }

            may_be_applied = true;
            let attempt = Instant::now();
            let sent = self.send(&wait, &[&step.effect]).await?;
            if let Err((_, SendError::Refused(_) | SendError::OutcomeUnknown(_))) = sent
                && let Some(error) = self.target.passing_error()
                && self
                    .wait_to_retry(&wait, &error, &mut failing_since)
                    .await?
            {
                if self.is_applied(index, step).await? == Applied::Yes {
                    return Ok(Next::Following);
                }
                continue;
            }

            if let Err((_, error)) = &sent
                && let Some(why) = why_skipped(step, error, started.elapsed(), unknown_outcomes)
            {
                let why = why.without_flags();
                self.target
                    .warn(format!("could not {}: {why}", step.effect));
                return Ok(Next::Following);
            }

            let why = match sent.map_err(|(_, error)| error) {
                Ok(()) => return Ok(Next::Following),
                Err(SendError::Refused(why)) => {
                    return Err(StopReason::failed(index, why));
                }
                Err(SendError::CopyOutdated(why)) => return self.repeat_final_copy(wait, why),
                Err(SendError::Unfinished(why)) => {
                    wait.set_reason(why, None);
                    (unknown_outcomes, failing_since) = (0, None);
                    self.wait_for_next_attempt(&wait, Duration::ZERO, started)
                        .await?;
                    continue;
                }
                Err(SendError::RetryLater(why)) => {
                    wait.set_reason(why, None);
                    self.diagnose(&mut wait, || Awaited::by_effect(&step.effect))
                        .await?;
                    unknown_outcomes = 0;
                    failing_since = None;

                    let delay = self.delay_of_retry(&wait, step, started, attempt);
                    self.wait_for_next_attempt(&wait, delay, started).await?;
                    continue;
                }
                Err(SendError::OutcomeUnknown(why)) => why,
            };

            unknown_outcomes += 1;
            if self.is_applied(index, step).await? == Applied::Yes {
                return Ok(Next::Following);
            }
            self.diagnose(&mut wait, || Awaited::by_effect(&step.effect))
                .await?;
            if unknown_outcomes == MAX_ATTEMPTS {
                return Err(StopReason::failed(index, why));
            }
            (self.options.report)(Event::Retrying { step: index, why });
            self.pause(index, pause).await?;
            pause = (pause * 2).min(MAX_PAUSE);
        }
    }

    /// The pause after an `attempt` of a step that cannot be applied yet.
    fn delay_of_retry(
        &self,
        wait: &Wait,
        step: &Step,
        started: Instant,
        attempt: Instant,
    ) -> Duration {
        // A drain can take hours, and each attempt may start a JVM.
        let backoff = (started.elapsed() / 5)
            .max(attempt.elapsed())
            .clamp(FIRST_PAUSE, MAX_BACKOFF);
        // A command in a container is more expensive than a request to the API server.
        let shortest = if matches!(
            step.effect,
            Effect::Relocate { .. } | Effect::Rebind(_) | Effect::Release { .. }
        ) {
            Duration::ZERO
        } else {
            FIRST_PAUSE
        };
        match self.downtime_interval(wait) {
            Some(interval) => interval.max(shortest),
            // A route must not stay open for long after its server has failed.
            None if matches!(step.effect, Effect::EarlyRoute { .. }) => backoff.min(MAX_PAUSE / 2),
            None => backoff,
        }
    }

    async fn wait_for_next_attempt(
        &mut self,
        wait: &Wait,
        delay: Duration,
        started: Instant,
    ) -> Result<(), StopReason> {
        self.wait(wait, delay).await?;
        // The roles may have changed while this step waited.
        if started.elapsed() > MAX_CHECK_AGE {
            self.last_attempt = None;
        }
        Ok(())
    }

    /// Returns to the final pass of a migration, unless the member has been down for too long.
    fn repeat_final_copy(&self, mut wait: Wait, why: Text) -> Result<Next, StopReason> {
        let Some((step, _)) = self.plan.stage(Stage::Finish) else {
            return Err(StopReason::failed(wait.step, why));
        };
        wait.set_reason(why, None);
        self.stop_if_timed_out(&wait)?;
        (self.options.report)(Event::Retrying {
            step,
            why: wait.why,
        });
        Ok(Next::Repeat(step))
    }

    /// Sends effects once, and renews the lock meanwhile. Only copies are cancelled by a signal or
    /// the timeout of their step: all other effects have a short timeout of their own.
    async fn send(
        &mut self,
        wait: &Wait,
        effects: &[&Effect],
    ) -> Result<Result<(), (usize, SendError)>, StopReason> {
        let target = self.target;
        let options = self.options;
        let is_interruptible = effects.iter().all(|effect| effect.is_interruptible());
        let mut sending = pin!(with_ticks(target.send_all(effects), || wait.tick(target, options)));
        let journal_error = |why| StopReason::Journal {
            step: wait.step,
            why,
        };

        let checked = self.last_attempt.unwrap_or_else(Stopwatch::start);
        let mut awake = checked;
        loop {
            // An effect can have several requests. After a suspend, it must not send the next one
            // before the checks are repeated.
            let unless_suspended = poll_fn(|context| {
                if awake.elapsed() > MAX_PAUSE || checked.was_suspended() {
                    Poll::Ready(None)
                } else {
                    sending.as_mut().poll(context).map(Some)
                }
            });
            tokio::select! {
                biased;
                sent = unless_suspended => {
                    if let Some(sent) = sent {
                        return Ok(sent);
                    }
                    self.journal.confirm_lock().await.map_err(journal_error)?;
                    if awake.elapsed() > 2 * MAX_CHECK_AGE || checked.was_suspended() {
                        let why = "this process was suspended, or lost its connection".to_owned();
                        return Ok(Err((0, SendError::OutcomeUnknown(why.into()))));
                    }
                    awake = Stopwatch::start();
                }
                () = tokio::time::sleep(MAX_PAUSE / 2) => {
                    if is_interruptible {
                        self.stop_if_timed_out(wait)?;
                    }
                    awake = Stopwatch::start();
                    self.journal.renew_lock().await.map_err(journal_error)?;
                }
                () = options.interrupt.requested(), if is_interruptible && self.may_stop() => {
                    return Err(self.interrupted(wait.step));
                }
            }
        }
    }
}

/// Why the first step of a new plan cannot start; `None` if it can, or is already done.
///
/// # Errors
/// If the cluster cannot be read.
pub async fn first_step_blocker(
    plan: &Plan,
    target: &impl ExecutionTarget,
) -> Result<Option<Objection>, ClusterError> {
    let Some(first) = plan.step(0) else {
        return Ok(None);
    };
    let evaluate = async |checks: &[Check]| {
        let snapshot = target.observe(RequiredReads::of(checks)).await?;
        Ok::<_, ClusterError>(planner::judge(checks, plan, &snapshot))
    };

    if first.requires.is_empty() {
        return Ok(None);
    }
    if first.when == When::UnlessApplied
        && let AppliedWhen::Observed(check) = &first.applied_when
        && evaluate(slice::from_ref(check)).await? == Verdict::Passes
    {
        return Ok(None);
    }
    Ok(evaluate(&first.requires)
        .await?
        .objection()
        .filter(Objection::is_lasting))
}
