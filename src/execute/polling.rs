//! Polls the cluster until checks hold, with pauses, timeouts and progress.

use std::slice;
use std::time::Duration;

use tokio::time::Instant;

use super::wait::{Wait, with_ticks};
use super::{
    Applied, Execution, ExecutionTarget, FIRST_PAUSE, MAX_BACKOFF, MAX_CHECK_AGE, MAX_PAUSE, PROBE_TIMEOUT, StopReason,
};
use crate::cluster::{ClusterError, Stopwatch};
use crate::journal::Journal;
use crate::model::Snapshot;
use crate::plan::{Check, RequiredReads, Step, Timeout, Verdict};
use crate::planner;

/// How long a read may take in addition to its probes. After a longer one, its first answers are outdated.
const MAX_READ_AGE: Duration = Duration::from_secs(60);

/// The shortest interval for polling while writes are paused.
const MIN_DOWNTIME_INTERVAL: Duration = Duration::from_millis(30);

/// An interval that is short at first, when most waits end. It prolongs a wait by 1% on average.
fn poll_interval(wait: &Wait, shortest: Duration) -> Duration {
    (wait.elapsed() / 50).clamp(shortest, MAX_PAUSE)
}

impl<T: ExecutionTarget, J: Journal> Execution<'_, T, J> {
    /// Finds out whether an effect that may have been sent was applied, and waits while that is unknown.
    pub(super) async fn is_applied(&mut self, index: usize, step: &Step) -> Result<Applied, StopReason> {
        let Some(check) = step.applied_when.check() else { return Ok(Applied::No) };
        let mut wait = Wait::start(self.plan, index, "checking whether the step was applied");
        loop {
            let (target, options) = (self.target, self.options);
            let why = match with_ticks(target.observe(check.required_reads()), || wait.tick(target, options)).await {
                Ok(snapshot) => match self.judge(check, &snapshot) {
                    Verdict::Holds => return Ok(Applied::Yes),
                    Verdict::NotYet { .. } | Verdict::Broken { .. } => return Ok(Applied::No),
                    Verdict::Unknown { why } => why,
                },
                Err(error) => error.to_string(),
            };
            wait.set_reason(format!("checking whether the step is needed: {why}"), None);
            self.wait(&wait, MAX_PAUSE).await?;
        }
    }

    /// Waits until all checks hold. Without checks, nothing is read. The wait also ends if `applied_when` holds: an earlier attempt may
    /// take effect late, and make its own preconditions false.
    pub(super) async fn wait_until(
        &mut self,
        index: usize,
        checks: &[Check],
        applied_when: Option<&Check>,
    ) -> Result<Applied, StopReason> {
        if checks.is_empty() {
            return Ok(Applied::No);
        }
        let reads = RequiredReads::of(checks).and(applied_when.map(Check::required_reads).unwrap_or_default());
        let can_defer_probes = reads.runs_probes() && applied_when.is_none();
        let mut wait = Wait::start(self.plan, index, "reading the state of the StatefulSet");
        let mut pause = FIRST_PAUSE;
        loop {
            let started = Stopwatch::start();
            let observed = self.observe(&wait, reads).await?;
            // A server that responds slowly is busy: do not add to its load.
            let delay = match self.downtime_interval(&wait) {
                Some(interval) if reads.runs_probes() => interval.max(FIRST_PAUSE),
                Some(interval) => interval,
                None => pause.max(started.elapsed().min(MAX_BACKOFF)),
            };
            let max_age = MAX_READ_AGE + 2 * self.plan.probe_timeout.map_or(PROBE_TIMEOUT, Timeout::duration);
            let verdict = match &observed {
                Ok(_) if started.was_suspended() => {
                    Verdict::unknown("this process was suspended while it read the state")
                }
                Ok(_) if started.elapsed() > max_age => Verdict::unknown("reading the state took too long"),
                Ok(snapshot) if applied_when.is_some_and(|check| self.judge(check, snapshot) == Verdict::Holds) => {
                    return Ok(Applied::Yes);
                }
                Ok(snapshot) => planner::judge(checks, self.plan, snapshot),
                Err(error) => Verdict::unknown(error.to_string()),
            };
            // A run whose new primary does not respond has not achieved its goal.
            let mut primary = checks.iter().filter(|check| matches!(check, Check::Primary { .. }));
            wait.can_be_pending = self.plan.can_wait_from == Some(index)
                && matches!(verdict, Verdict::NotYet { .. })
                && observed
                    .as_ref()
                    .is_ok_and(|snapshot| primary.all(|check| self.judge(check, snapshot) == Verdict::Holds));
            match verdict {
                Verdict::Holds => return Ok(Applied::No),
                Verdict::Broken { why } => return Err(StopReason::Failed { step: index, why }),
                Verdict::NotYet { why, measure } => wait.set_reason(why, measure),
                Verdict::Unknown { why } => wait.set_reason(why, None),
            }
            let unmet_without_probes = observed.as_ref().ok().filter(|_| can_defer_probes).and_then(|snapshot| {
                checks.iter().find(|check| !check.required_reads().runs_probes() && self.is_not_yet(check, snapshot))
            });
            match unmet_without_probes {
                Some(check) => self.wait_without_probes(&mut wait, check).await?,
                None => self.wait(&wait, delay).await?,
            }
            pause = (pause * 3 / 2).min(MAX_PAUSE);
        }
    }

    /// Pauses until a check that needs only the API server may hold, or the other checks are no longer current. A probe may start a JVM in
    /// every member, and the wait cannot end before this check holds.
    async fn wait_without_probes(&mut self, wait: &mut Wait, check: &Check) -> Result<(), StopReason> {
        let started = Stopwatch::start();
        while started.elapsed() < MAX_CHECK_AGE {
            let interval = poll_interval(wait, FIRST_PAUSE / 2);
            self.wait(wait, self.downtime_interval(wait).unwrap_or(interval)).await?;
            let observed = self.observe(wait, check.required_reads()).await?;
            let Ok(Verdict::NotYet { why, .. }) = observed.map(|snapshot| self.judge(check, &snapshot)) else { break };
            wait.why = why;
        }
        Ok(())
    }

    fn is_not_yet(&self, check: &Check, snapshot: &Snapshot) -> bool {
        matches!(self.judge(check, snapshot), Verdict::NotYet { .. })
    }

    fn judge(&self, check: &Check, snapshot: &Snapshot) -> Verdict {
        planner::judge(slice::from_ref(check), self.plan, snapshot)
    }

    /// Reads the cluster, unless the user interrupts.
    async fn observe(&self, wait: &Wait, reads: RequiredReads) -> Result<Result<Snapshot, ClusterError>, StopReason> {
        tokio::select! {
            observed = with_ticks(self.target.observe(reads), || wait.tick(self.target, self.options)) => Ok(observed),
            () = self.options.interrupt.requested() => Err(self.interrupted(wait.step)),
        }
    }

    /// The interval for polling the API server, if writes are paused during this wait.
    pub(super) fn downtime_interval(&self, wait: &Wait) -> Option<Duration> {
        self.is_in_write_pause(wait.step).then(|| poll_interval(wait, MIN_DOWNTIME_INTERVAL))
    }

    /// Whether writes are paused during this step.
    fn is_in_write_pause(&self, index: usize) -> bool {
        self.plan.write_pause.is_some_and(|pause| (pause.first..=pause.last).contains(&index))
    }

    /// The limit of the downtime, if this step counts towards it. After the point of no return, an undo could lose data.
    pub(super) fn downtime_limit(&self, index: usize) -> Option<Duration> {
        let pause = self.plan.write_pause?;
        pause
            .limit
            .filter(|_| pause.first < index && Some(index) <= self.plan.point_of_no_return())
            .map(Timeout::duration)
    }

    pub(super) fn stop_if_timed_out(&self, wait: &Wait) -> Result<(), StopReason> {
        let (step, why) = (wait.step, &wait.why);
        let exceeded =
            self.downtime_limit(step).filter(|limit| self.down_since.is_some_and(|since| since.elapsed() >= *limit));
        let expired = if let Some(limit) = exceeded {
            format!("the downtime has reached {} s, the limit of --max-downtime", limit.as_secs())
        } else if wait.has_timed_out() {
            format!("timed out after {:?}", wait.timeout)
        } else if self.options.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            "the run exceeded --timeout".to_owned()
        } else {
            return Ok(());
        };
        // Not a failure: the plan has achieved its goal, and the node may be down for days.
        if wait.can_be_pending {
            return Err(StopReason::Pending { step, why: why.clone() });
        }
        Err(StopReason::Failed { step, why: format!("{why} ({expired})") })
    }

    /// After the point of no return, the limit of the downtime is only reported.
    fn overdue_note(&self, index: usize) -> Option<String> {
        let limit = self.plan.write_pause.filter(|_| self.is_in_write_pause(index))?.limit?.duration();
        let note =
            format!("; down for more than {} s (--max-downtime), but an undo could lose writes now", limit.as_secs());
        self.down_since.filter(|since| since.elapsed() >= limit).map(|_| note)
    }

    /// Reports the wait and pauses, unless a timeout has expired.
    pub(super) async fn wait(&mut self, wait: &Wait, pause: Duration) -> Result<(), StopReason> {
        self.stop_if_timed_out(wait)?;
        let (step, why) = (wait.step, &wait.why);
        self.wait_reason.clone_from(why);
        (self.options.report)(wait.event(why.clone() + &self.overdue_note(step).unwrap_or_default()));
        self.pause(step, pause).await
    }

    pub(super) async fn pause(&mut self, index: usize, pause: Duration) -> Result<(), StopReason> {
        let wait = Wait::start(self.plan, index, "renewing the lock");
        let (target, options) = (self.target, self.options);
        with_ticks(self.journal.renew_lock(), || wait.tick(target, options))
            .await
            .map_err(|why| StopReason::Journal { step: index, why })?;
        tokio::select! {
            () = tokio::time::sleep(pause) => Ok(()),
            () = self.options.interrupt.requested() => Err(self.interrupted(index)),
        }
    }
}
