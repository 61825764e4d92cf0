//! One wait of a step: its reason, duration, timeout and progress.

use std::pin::pin;
use std::time::Duration;

use tokio::time::Instant;

use super::{ExecutionOptions, ExecutionTarget};
use crate::plan::{Amount, Event, Measure, Plan};

/// How often a long wait is reported.
const TICK: Duration = Duration::from_secs(2);

/// One wait of a step.
pub(super) struct Wait {
    /// Whether it waits for a node that is down, after the plan has achieved its goal.
    pub(super) can_be_pending: bool,
    /// The step.
    pub(super) step: usize,
    /// The reason, as shown in the progress line.
    pub(super) why: String,
    /// The timeout.
    pub(super) timeout: Duration,
    started: Instant,
    progress: Option<Amount>,
}

impl Wait {
    /// Starts a wait.
    pub(super) fn start(plan: &Plan, step: usize, why: &str) -> Self {
        // Writing the `Finished` event counts as part of the last step.
        let step = step.min(plan.steps.len().saturating_sub(1));
        let timeout = plan.steps.get(step).map(|step| step.timeout.duration()).unwrap_or_default();
        Self { can_be_pending: false, step, why: why.to_owned(), timeout, started: Instant::now(), progress: None }
    }

    /// Changes the reason. If only the remaining amount is known, its maximum so far counts as the total.
    pub(super) fn set_reason(&mut self, why: String, measure: Option<Measure>) {
        self.why = why;
        let before = self.progress.map_or(0, |amount| amount.total);
        self.progress = measure.map(|Measure { remaining, total }| {
            let total = total.unwrap_or(before.max(remaining));
            Amount { done: total.saturating_sub(remaining), total }
        });
    }

    /// How long it has lasted.
    pub(super) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Whether the step's timeout has expired.
    pub(super) fn has_timed_out(&self) -> bool {
        self.started.elapsed() >= self.timeout
    }

    /// Builds the progress event for this wait.
    pub(super) fn event(&self, why: String) -> Event {
        let (step, since, timeout, progress) = (self.step, self.started.elapsed(), self.timeout, self.progress);
        Event::Waiting { step, why, since, timeout, progress }
    }

    /// Reports that the wait continues, and which server does not respond.
    pub(super) fn tick<T: ExecutionTarget>(&self, target: &T, options: &ExecutionOptions<'_>) {
        if let Some((activity, measure)) = target.current_activity() {
            let (step, since, timeout) = (self.step, self.started.elapsed(), self.timeout);
            let progress = measure.map(|Measure { remaining, total }| {
                let total = total.unwrap_or(remaining);
                Amount { done: total.saturating_sub(remaining), total }
            });
            return (options.report)(Event::Waiting { step, why: activity, since, timeout, progress });
        }
        let unresponsive =
            target.unresponsive_server().map(|unresponsive| format!("; {unresponsive}")).unwrap_or_default();
        (options.report)(self.event(format!("{}{unresponsive}", self.why)));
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
            can_be_pending: false,
            step: 0,
            why: String::new(),
            timeout: Duration::from_secs(9),
            started: Instant::now(),
            progress: None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn progress_is_measured_against_the_largest_remaining_amount() {
        let mut wait = wait();
        let mut reported = Vec::new();
        for remaining in [4, 6, 3, 0] {
            wait.set_reason("shards".to_owned(), Some(Measure { remaining, total: None }));
            reported.extend(wait.progress.map(|amount| (amount.done, amount.total)));
        }
        assert_eq!(reported, [(0, 4), (0, 6), (3, 6), (6, 6)]);
        wait.set_reason("bytes".to_owned(), Some(Measure { remaining: 30, total: Some(100) }));
        assert_eq!(wait.progress, Some(Amount { done: 70, total: 100 }));
        wait.set_reason("pods".to_owned(), None);
        assert_eq!(wait.progress, None);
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
