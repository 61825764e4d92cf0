//! Polls the cluster until checks hold, with pauses, timeouts and progress.

use std::pin::pin;
use std::slice;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::{
    Applied, Execution, ExecutionOptions, ExecutionTarget, FIRST_PAUSE, MAX_BACKOFF, MAX_CHECK_AGE,
    MAX_PAUSE, PROBE_TIMEOUT, StopReason,
};
use crate::cluster::{ClusterError, Stopwatch};
use crate::journal::Journal;
use crate::model::{Measure, Objection, ObjectionKind, Rule, Snapshot, Verdict};
use crate::phrase::{Text, ToText, text};
use crate::plan::{Amount, Check, Event, Plan, Progress, RequiredReads, Step, Timeout};
use crate::planner::{self, Awaited, Delay, Watch};

/// How long a read may take in addition to its probes. After a longer one, its first answers are
/// outdated.
const MAX_READ_AGE: Duration = Duration::from_secs(60);

/// The longest pause between two reads of a long wait.
const MAX_REST: Duration = Duration::from_secs(120);

/// The shortest interval for polling while writes are paused.
const MIN_DOWNTIME_INTERVAL: Duration = Duration::from_millis(30);

/// How often a step checks whether it must create the pod of the primary.
const POD_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often a wait looks for its cause. Most waits end before the first time.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(5);

/// An interval that is short at first, when most waits end. It prolongs a wait by 1% on average.
fn poll_interval(wait: &Wait, shortest: Duration) -> Duration {
    (wait.elapsed() / 50).clamp(shortest, MAX_PAUSE)
}

/// The pause after a read that took `read`, in a wait that has lasted for `waited`. A slow read has
/// cost the members CPU time, or has met busy ones. In a long wait they get nine tenths of the time
/// for their own work, and the pause prolongs the wait by a tenth at most.
fn rest_after(read: Duration, waited: Duration) -> Duration {
    let at_first = read.min(MAX_BACKOFF);
    (read * 9).min(waited / 10).clamp(at_first, MAX_REST)
}

impl<T: ExecutionTarget, J: Journal> Execution<'_, T, J> {
    /// Finds out whether an effect that may have been sent was applied, and waits while that is
    /// unknown.
    pub(super) async fn is_applied(
        &mut self,
        index: usize,
        step: &Step,
    ) -> Result<Applied, StopReason> {
        let Some(check) = step.applied_when.check() else {
            return Ok(Applied::No);
        };

        let mut wait = Wait::start(self.plan, index, "checking whether the step was applied");
        loop {
            let target = self.target;
            let read = async || target.observe(check.required_reads()).await;
            let observed = self.read_with_retries(&wait, read).await?;
            let why = match &observed {
                Ok(snapshot) => match self.judge(check, snapshot) {
                    Verdict::Passes => return Ok(Applied::Yes),
                    Verdict::Fails(objection) if objection.kind == ObjectionKind::Unknown => {
                        objection.reason
                    }
                    Verdict::Fails(_) => return Ok(Applied::No),
                },
                Err(error) => error.to_string(),
            };
            if let Ok(snapshot) = &observed {
                let awaited = || {
                    let checks = slice::from_ref(check);
                    let of_checks = Awaited::by_checks(checks, self.plan, index, snapshot);
                    [of_checks, Awaited::by_effect(&step.effect)].concat()
                };
                self.diagnose(&mut wait, awaited).await?;
            }
            wait.set_reason(format!("checking whether the step is needed: {why}"), None);
            self.wait(&wait, MAX_PAUSE).await?;
        }
    }

    /// Waits until all checks hold. Without checks, nothing is read. The wait also ends if
    /// `applied_when` passes: an earlier attempt may take effect late, and make its own
    /// preconditions false.
    pub(super) async fn wait_until(
        &mut self,
        index: usize,
        checks: &[Check],
        applied_when: Option<&Check>,
    ) -> Result<Applied, StopReason> {
        if checks.is_empty() {
            return Ok(Applied::No);
        }

        let reads =
            RequiredReads::of(checks).and(applied_when.map_or_default(Check::required_reads));
        let can_defer_probes = reads.runs_probes() && applied_when.is_none();
        let mut wait = Wait::start(self.plan, index, "reading the state of the StatefulSet");
        let mut pause = FIRST_PAUSE;
        loop {
            let started = Stopwatch::start();
            let observed = self.observe(&wait, reads).await?;
            let delay = match self.downtime_interval(&wait) {
                Some(interval) if reads.runs_probes() => interval.max(FIRST_PAUSE),
                Some(interval) => interval,
                None => pause.max(rest_after(started.elapsed(), wait.elapsed())),
            };

            let probe_timeout = self
                .plan
                .probe_timeout
                .map_or(PROBE_TIMEOUT, Timeout::duration);
            let max_age = MAX_READ_AGE + 2 * probe_timeout;
            let verdict = match &observed {
                Ok(_) if started.was_suspended() => {
                    Verdict::unknown("this process was suspended while it read the state")
                }
                Ok(_) if started.elapsed() > max_age => {
                    Verdict::unknown("reading the state took too long")
                }
                Ok(snapshot)
                    if applied_when
                        .is_some_and(|check| self.judge(check, snapshot) == Verdict::Passes) =>
                {
                    return Ok(Applied::Yes);
                }
                Ok(snapshot) => planner::judge(checks, self.plan, snapshot),
                Err(error) => Verdict::unknown(error.to_string()),
            };
            match verdict {
                Verdict::Passes => return Ok(Applied::No),
                Verdict::Fails(objection) if objection.is_lasting() => {
                    return Err(StopReason::Failed {
                        step: index,
                        why: objection.to_text(),
                        is_outdated: objection.rule == Rule::Changed,
                    });
                }
                Verdict::Fails(objection) => wait.set_reason(objection.reason, objection.measure),
            }

            if let Ok(snapshot) = &observed {
                let awaited = || Awaited::by_checks(checks, self.plan, index, snapshot);
                self.diagnose(&mut wait, awaited).await?;
            }
            if can_defer_probes
                && let Ok(snapshot) = &observed
                && let Some(check) = self.unmet_without_probes(checks, snapshot)
            {
                self.wait_without_probes(&mut wait, check).await?;
            } else {
                self.rest(&wait, delay).await?;
            }
            pause = (pause * 3 / 2).min(MAX_PAUSE);
        }
    }

    /// Pauses until a check that needs only the API server may hold, or the other checks are no
    /// longer current. A probe may start a JVM in every member, and the wait cannot end before this
    /// check passes.
    async fn wait_without_probes(
        &mut self,
        wait: &mut Wait,
        check: &Check,
    ) -> Result<(), StopReason> {
        let (plan, step) = (self.plan, wait.step);
        let started = Stopwatch::start();
        while started.elapsed() < MAX_CHECK_AGE {
            let interval = poll_interval(wait, FIRST_PAUSE / 2);
            self.wait(wait, self.downtime_interval(wait).unwrap_or(interval))
                .await?;
            let Ok(snapshot) = self.observe(wait, check.required_reads()).await? else {
                break;
            };
            let Verdict::Fails(Objection {
                kind: ObjectionKind::Transient,
                reason: why,
                ..
            }) = self.judge(check, &snapshot)
            else {
                break;
            };
            wait.why = why.into();
            let awaited = || Awaited::by_checks(slice::from_ref(check), plan, step, &snapshot);
            self.diagnose(wait, awaited).await?;
        }
        Ok(())
    }

    /// The first check that needs only the API server, and does not hold yet.
    fn unmet_without_probes<'c>(
        &self,
        checks: &'c [Check],
        snapshot: &Snapshot,
    ) -> Option<&'c Check> {
        checks.iter().find(|check| {
            !check.required_reads().runs_probes()
                && self.judge(check, snapshot).is(ObjectionKind::Transient)
        })
    }

    fn judge(&self, check: &Check, snapshot: &Snapshot) -> Verdict {
        planner::judge(slice::from_ref(check), self.plan, snapshot)
    }

    /// Reads the cluster, unless the user interrupts.
    async fn observe(
        &mut self,
        wait: &Wait,
        reads: RequiredReads,
    ) -> Result<Result<Snapshot, ClusterError>, StopReason> {
        let target = self.target;
        let options = self.options;
        let may_stop = self.may_stop();
        let read = async || target.observe_while_waiting(reads).await;
        tokio::select! {
            observed = self.read_with_retries(wait, read) => observed,
            () = options.interrupt.requested(), if may_stop => Err(self.interrupted(wait.step)),
        }
    }

    /// Reads the cluster. In the pause, the run stops at an error that has not passed in time.
    pub(super) async fn read_with_retries<V>(
        &mut self,
        wait: &Wait,
        read: impl AsyncFn() -> Result<V, ClusterError>,
    ) -> Result<Result<V, ClusterError>, StopReason> {
        let mut failing_since = None;
        loop {
            let error = match self.keeping_lock(wait, Box::pin(read())).await? {
                Ok(value) => return Ok(Ok(value)),
                Err(error) => error,
            };
            let was_retried = failing_since.is_some();
            if self.wait_to_retry(wait, &error, &mut failing_since).await? {
                continue;
            }
            if was_retried {
                return Err(StopReason::failed(wait.step, error.message()));
            }
            return Ok(Err(error));
        }
    }

    /// Awaits a read, which may take longer than the lock lasts if a member is slow.
    async fn keeping_lock<V>(
        &mut self,
        wait: &Wait,
        read: impl Future<Output = V>,
    ) -> Result<V, StopReason> {
        let target = self.target;
        let options = self.options;
        let renew = async {
            loop {
                tokio::time::sleep(MAX_BACKOFF).await;
                if let Err(why) = self.journal.renew_lock().await {
                    return why;
                }
            }
        };
        tokio::select! {
            biased;
            value = with_ticks(read, || wait.tick(target, options)) => Ok(value),
            why = Box::pin(renew) => Err(StopReason::Journal { step: wait.step, why }),
        }
    }

    /// Pauses after an error of the API server; `false` outside the pause of the run, or if the
    /// error will not pass.
    pub(super) async fn wait_to_retry(
        &self,
        wait: &Wait,
        error: &ClusterError,
        failing_since: &mut Option<Instant>,
    ) -> Result<bool, StopReason> {
        let since = *failing_since.get_or_insert_with(Instant::now);
        if !self.is_in_pause() || !self.target.wait_to_retry(error, since).await {
            return Ok(false);
        }

        let advice = if error.needs_login() {
            "log in again in another terminal"
        } else {
            "retrying"
        };
        (self.options.report)(wait.event(text!("{}; {advice}", error.message())));
        self.stop_if_interrupted(wait.step)?;
        self.stop_if_timed_out(wait)?;
        Ok(true)
    }

    /// The interval for polling the API server, if writes are paused during this wait.
    pub(super) fn downtime_interval(&self, wait: &Wait) -> Option<Duration> {
        if !self.is_in_write_pause(wait.step) {
            return None;
        }
        Some(poll_interval(wait, MIN_DOWNTIME_INTERVAL))
    }

    /// Whether writes are paused during this step.
    fn is_in_write_pause(&self, index: usize) -> bool {
        self.plan
            .downtime()
            .is_some_and(|steps| steps.contains(&index))
    }

    pub(super) fn stop_if_timed_out(&self, wait: &Wait) -> Result<(), StopReason> {
        let step = wait.step;
        let why = wait.explained();
        let time_lost = self
            .target
            .time_lost()
            .saturating_sub(self.lost_before_step);
        let expired = if let Some(limit) = self.plan.downtime_limit(step)
            && let Some(down_since) = self.down_since
            && down_since.elapsed() >= limit
        {
            format!(
                "the downtime has reached {} s, the limit of --max-downtime",
                limit.as_secs()
            )
        } else if wait.elapsed().saturating_sub(time_lost) >= wait.timeout {
            format!("timed out after {:?}", wait.timeout)
        } else if self.is_past_deadline() && !self.current.borrow().must_continue_for_writes() {
            "the run exceeded --timeout".to_owned()
        } else {
            return Ok(());
        };
        Err(StopReason::failed(step, text!("{} ({expired})", why)))
    }

    /// Looks for the cause of a wait from time to time, and ends it if it cannot succeed.
    pub(super) async fn diagnose(
        &self,
        wait: &mut Wait,
        awaited: impl FnOnce() -> Vec<Awaited>,
    ) -> Result<(), StopReason> {
        if wait.diagnosed.elapsed() < DIAGNOSIS_INTERVAL {
            return Ok(());
        }
        let (step, waited) = (wait.step, wait.elapsed());
        let awaited = awaited();
        let diagnosis = self
            .target
            .diagnose(step, &awaited, &mut wait.watch, waited);
        // The waiting step reports failed reads itself.
        if let Ok(Ok(delay)) = timeout(MAX_CHECK_AGE, Box::pin(diagnosis)).await {
            wait.cause = match delay {
                Some(Delay::Hopeless(why)) => return Err(StopReason::failed(step, why)),
                Some(Delay::Explained(cause)) => Some(cause),
                None => None,
            };
        }
        wait.diagnosed = Instant::now();
        Ok(())
    }

    fn is_past_deadline(&self) -> bool {
        self.options
            .deadline
            .is_some_and(|deadline| Instant::now() >= deadline)
    }

    /// After the point of no return, `--timeout` and the limit of the downtime are only reported.
    fn overdue_note(&self, index: usize) -> Option<String> {
        if self.is_past_deadline() && self.current.borrow().must_continue_for_writes() {
            return Some("; --timeout has expired, but the pause must end first".to_owned());
        }
        let limit = self.plan.max_downtime?.duration();
        if !self.is_in_write_pause(index) || self.down_since?.elapsed() < limit {
            return None;
        }
        Some(format!(
            "; down for more than {} s (--max-downtime), but an undo could lose writes now",
            limit.as_secs()
        ))
    }

    /// Reports the wait and pauses, unless a timeout has expired.
    pub(super) async fn wait(&mut self, wait: &Wait, pause: Duration) -> Result<(), StopReason> {
        self.stop_if_timed_out(wait)?;
        let step = wait.step;
        self.write(step, Vec::new()).await?;
        let why = match Box::pin(self.create_blocked_pod(step)).await? {
            Some(obstacle) => obstacle,
            None => wait.explained(),
        };
        self.wait_reason.clone_from(&why);
        (self.options.report)(wait.event(text!(
            "{}{}",
            why,
            self.overdue_note(step).unwrap_or_default()
        )));
        self.pause(step, pause).await
    }

    /// Like [`Self::wait`], for a pause in which the lock may need to be renewed.
    async fn rest(&mut self, wait: &Wait, pause: Duration) -> Result<(), StopReason> {
        let mut remaining = pause;
        loop {
            let part = remaining.min(MAX_BACKOFF);
            self.wait(wait, part).await?;
            remaining = remaining.saturating_sub(part);
            if remaining.is_zero() {
                return Ok(());
            }
        }
    }

    /// Creates the pod of the primary, if the plan shows that for this step and the controller
    /// waits for a lower ordinal. Returns the obstacle if that fails.
    async fn create_blocked_pod(&mut self, index: usize) -> Result<Option<Text>, StopReason> {
        let plan = self.plan;
        let Some(member) = plan.pod_created_in(index) else {
            return Ok(None);
        };
        // A step begins only once its preconditions hold.
        if self.current.borrow().progress(index) != Progress::Began {
            return Ok(None);
        }

        if self.pod_checked.elapsed() >= POD_CHECK_INTERVAL {
            let confirm_lock = Box::pin(self.journal.confirm_lock());
            self.pod_obstacle = self
                .target
                .create_blocked_pod(member, confirm_lock)
                .await
                .map_err(|why| StopReason::Journal { step: index, why })?;
            self.pod_checked = Instant::now();
        }
        Ok(self.pod_obstacle.clone())
    }

    pub(super) async fn pause(&mut self, index: usize, pause: Duration) -> Result<(), StopReason> {
        let wait = Wait::start(self.plan, index, "renewing the lock");
        let target = self.target;
        let options = self.options;
        with_ticks(self.journal.renew_lock(), || wait.tick(target, options))
            .await
            .map_err(|why| StopReason::Journal { step: index, why })?;
        tokio::select! {
            () = tokio::time::sleep(pause) => Ok(()),
            () = self.options.interrupt.requested(), if self.may_stop() => {
                Err(self.interrupted(index))
            }
        }
    }
}

/// How often a long wait is reported.
const TICK: Duration = Duration::from_secs(2);

/// One wait of a step.
pub(super) struct Wait {
    pub(super) step: usize,
    /// The reason, as shown in the progress line.
    pub(super) why: Text,
    pub(super) timeout: Duration,
    started: Instant,
    /// When its cause was last looked for, and what was found.
    diagnosed: Instant,
    cause: Option<Text>,
    watch: Watch,
    progress: Option<Amount>,
}

impl Wait {
    /// Starts a wait.
    pub(super) fn start(plan: &Plan, step: usize, why: &str) -> Self {
        // Writing the `Finished` event counts as part of the last step.
        let step = step.min(plan.step_count().saturating_sub(1));
        // `resume` may have raised the limit that the plan has given to the step.
        let of_step = plan.step(step).map(|step| step.timeout.duration());
        let timeout = of_step.max(plan.downtime_limit(step)).unwrap_or_default();
        Self {
            step,
            why: why.into(),
            timeout,
            started: Instant::now(),
            diagnosed: Instant::now(),
            cause: None,
            watch: Watch::default(),
            progress: None,
        }
    }

    /// Changes the reason. If only the remaining amount is known, its maximum so far counts as the
    /// total.
    pub(super) fn set_reason(&mut self, why: impl Into<Text>, measure: Option<Measure>) {
        self.why = why.into();
        let before = self.progress.map_or(0, |amount| amount.total);
        self.progress = measure.map(|Measure { remaining, total }| {
            let total = total.unwrap_or(before.max(remaining));
            Amount {
                done: total.saturating_sub(remaining),
                total,
            }
        });
    }

    /// The reason, with its cause.
    fn explained(&self) -> Text {
        match &self.cause {
            Some(cause) => text!("{}: {}", self.why, cause),
            None => self.why.clone(),
        }
    }

    /// How long it has lasted.
    pub(super) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Builds the progress event for this wait.
    pub(super) fn event(&self, why: Text) -> Event {
        Event::Waiting {
            step: self.step,
            why,
            since: self.elapsed(),
            timeout: self.timeout,
            progress: self.progress,
        }
    }

    /// Reports that the wait continues, and which server does not respond.
    pub(super) fn tick<T: ExecutionTarget>(&self, target: &T, options: &ExecutionOptions<'_>) {
        if let Some((activity, measure)) = target.current_activity() {
            let progress = measure.map(|Measure { remaining, total }| {
                let total = total.unwrap_or(remaining);
                Amount {
                    done: total.saturating_sub(remaining),
                    total,
                }
            });
            (options.report)(Event::Waiting {
                step: self.step,
                why: activity.into(),
                since: self.elapsed(),
                timeout: self.timeout,
                progress,
            });
            return;
        }

        let unresponsive = target
            .unresponsive_server()
            .map_or_default(|unresponsive| format!("; {unresponsive}"));
        (options.report)(self.event(text!("{}{unresponsive}", self.explained())));
    }
}

/// Awaits a future, and calls `tick` regularly until it completes.
pub(super) async fn with_ticks<T>(work: impl Future<Output = T>, tick: impl Fn()) -> T {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = tokio::time::sleep(TICK) => tick(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait() -> Wait {
        Wait {
            step: 0,
            why: Text::default(),
            timeout: Duration::from_secs(9),
            started: Instant::now(),
            diagnosed: Instant::now(),
            cause: None,
            watch: Watch::default(),
            progress: None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn progress_is_measured_against_the_largest_remaining_amount() {
        let mut wait = wait();
        let mut reported = Vec::new();
        for remaining in [4, 6, 3, 0] {
            wait.set_reason(
                "shards".to_owned(),
                Some(Measure {
                    remaining,
                    total: None,
                }),
            );
            reported.extend(wait.progress.map(|amount| (amount.done, amount.total)));
        }
        assert_eq!(reported, [(0, 4), (0, 6), (3, 6), (6, 6)]);
        wait.set_reason(
            "bytes".to_owned(),
            Some(Measure {
                remaining: 30,
                total: Some(100),
            }),
        );
        assert_eq!(
            wait.progress,
            Some(Amount {
                done: 70,
                total: 100
            })
        );
        wait.set_reason("pods".to_owned(), None);
        assert_eq!(wait.progress, None);
    }

    #[test]
    fn costly_reads_become_rare_in_a_long_wait() {
        let rest = |read, waited| {
            rest_after(Duration::from_secs(read), Duration::from_secs(waited)).as_secs()
        };
        assert_eq!(rest(8, 8), 8);
        assert_eq!(rest(8, 300), 30);
        assert_eq!(rest(8, 3600), 72);
        assert_eq!(rest(60, 3600), 120);
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_wait_is_reported_regularly() {
        let ticks = std::cell::Cell::new(0);
        let count = || ticks.set(ticks.get() + 1);
        with_ticks(tokio::time::sleep(TICK / 2), count).await;
        assert_eq!(ticks.get(), 0);
        with_ticks(tokio::time::sleep(TICK * 3 + TICK / 2), count).await;
        assert_eq!(ticks.get(), 3);
    }
}
