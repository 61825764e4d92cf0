//! The driver of every command with several runs. Each run is planned when the one before has
//! finished, and stores what remains ([`Sequence`](crate::plan::Sequence)), so `resume` continues
//! the whole command. [`planner::sequences`](crate::planner::sequences) decides what follows.

use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::time::Instant;

use super::Runner;
use super::report::BRIEF_WAIT;
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, Journals};
use crate::model::Rule;
use crate::phrase::{Text, text};
use crate::plan::{Approved, Plan};
use crate::planner::Situation;
use crate::planner::sequences::Decision;
use crate::terminal::{Progress, Ui};
use crate::workflow::hints::resume_hint;
use crate::workflow::settings::Settings;

/// The interval at which a refused run is planned again. It grows, because a probe may start a JVM.
const WAIT_INTERVAL: RangeInclusive<Duration> =
    Duration::from_millis(250)..=Duration::from_secs(10);

/// The runs of one command.
pub(crate) trait Runs {
    /// Decides from the current state what follows. A plan is approved by itself, or is covered by
    /// an outline that was confirmed.
    async fn next(
        &mut self,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<Next<Box<Approved>>, Failure>;

    /// Pauses after [`Next::Wait`].
    async fn pause(&self, longest: Duration) -> Result<(), Failure> {
        tokio::time::sleep(longest).await;
        Ok(())
    }
}

/// What follows in a sequence.
#[expect(clippy::large_enum_variant, reason = "a run is as large as a refusal")]
pub(crate) enum Next<T> {
    Run(T),
    /// The next run is refused, but the members may only need time after the one before.
    Wait {
        refusal: Failure,
        timeout: Duration,
    },
    Done,
}

impl Runner<'_> {
    /// Executes runs until none remains.
    pub(crate) async fn drive(
        &self,
        runs: &mut impl Runs,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let mut last = None;
        let location = journals.location;
        let all = async {
            let mut deadline = None;
            loop {
                let decide = async |pause: Option<Pause>| {
                    if let Some((pause, _progress)) = pause {
                        unless_interrupted(interrupt, runs.pause(pause)).await?;
                    }
                    runs.next(journals, interrupt).await
                };
                let next = Box::pin(next_run(decide, deadline, interrupt, &self.context.ui)).await;
                let Some(approved) =
                    next.map_err(|failure| between_runs(failure, last.as_ref(), location))?
                else {
                    return Ok(());
                };

                journals.switch_to(approved.plan());
                let stored = approved.plan().clone().with_origin(self.origin);
                let opened = Box::pin(journals.open(stored, None)).await;
                let journal =
                    opened.map_err(|error| between_runs(error.into(), last.as_ref(), location))?;
                last = Some(approved.plan().clone());

                // `--timeout` counts from the start of the first run.
                if deadline.is_none() {
                    deadline = self
                        .settings
                        .timeout
                        .map(|timeout| Instant::now() + timeout);
                }
                let timeout =
                    deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
                let settings = Settings {
                    timeout,
                    ..self.settings.clone()
                };
                Box::pin(
                    self.with(&settings)
                        .run_steps(&approved, journal, journals, interrupt),
                )
                .await?;
            }
        };

        // Signals are also handled between two runs, so that none is lost.
        let listened = tokio::select! {
            biased;
            result = Box::pin(all) => return result,
            listened = interrupt.listen(|| ()) => listened,
        };
        listened?;
        let mut failure = Failure::new(FailureKind::Interrupted, "stopped immediately");
        if let Some(plan) = last {
            failure = failure.hint(resume_hint(&plan.workload, location));
        }
        Err(failure)
    }

    /// Turns the decision of the planner into that of the driver.
    pub(crate) fn follow<T>(
        &self,
        decision: Decision<T>,
        situation: &Situation<'_>,
    ) -> Result<Next<T>, Failure> {
        match decision {
            Decision::Run(action) => Ok(Next::Run(action)),
            Decision::Wait(refusal, timeout) => Ok(Next::Wait {
                refusal: self.refused(refusal, situation),
                timeout,
            }),
            Decision::Refuse(refusal) => Err(self.refused(refusal, situation)),
            Decision::Unconfirmed(why) => Err(Failure::refused(why)),
            Decision::Done => Ok(Next::Done),
        }
    }
}

/// The length of a wait, and the line that shows its reason meanwhile.
type Pause = (Duration, Progress);

/// Waits until the next run may start; `None` if none remains. `decide` first makes the pause that
/// it is given.
async fn next_run<T>(
    mut decide: impl AsyncFnMut(Option<Pause>) -> Result<Next<T>, Failure>,
    deadline: Option<Instant>,
    interrupt: &Interrupt,
    ui: &Ui,
) -> Result<Option<T>, Failure> {
    let started = Instant::now();
    let mut reported = None;
    let mut pause = None;
    let is_overdue = || deadline.is_some_and(|deadline| Instant::now() >= deadline);
    loop {
        let refusal = match decide(pause.take()).await? {
            Next::Done => return Ok(None),
            Next::Run(_) if interrupt.is_requested() => return Err(interrupted()),
            Next::Run(_) if is_overdue() => {
                return Err(Failure::new(
                    FailureKind::Stopped,
                    "the run exceeded --timeout",
                ));
            }
            Next::Run(approved) => return Ok(Some(approved)),
            Next::Wait { refusal, timeout } if is_overdue() || started.elapsed() >= timeout => {
                return Err(refusal);
            }
            Next::Wait { refusal, .. } => refusal,
        };

        let first = refusal.objections.first();
        let reason = match first {
            Some(first) => format!("waiting: {}", first.reason),
            None => format!("waiting: {}", cause(&refusal).render(ui.flags())),
        };
        // The values in a reason change constantly, so each rule gets one line.
        let rule = Some(first.map(|first| first.rule));
        if started.elapsed() >= BRIEF_WAIT && reported != rule {
            reported = rule;
            ui.status(&reason);
        }

        let length = (started.elapsed() / 5).clamp(*WAIT_INTERVAL.start(), *WAIT_INTERVAL.end());
        pause = Some((length, ui.progress(&reason)));
    }
}

fn cause(failure: &Failure) -> &Text {
    failure.cause.as_ref().unwrap_or(&failure.message)
}

fn interrupted() -> Failure {
    Failure::new(FailureKind::Interrupted, "interrupted")
}

/// Cancels work that only reads.
pub(crate) async fn unless_interrupted<T>(
    interrupt: &Interrupt,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        biased;
        () = interrupt.requested() => Err(interrupted()),
        done = Box::pin(work) => done,
    }
}

/// Turns the failure to start a run into a stop of its sequence, if the `last` run has already
/// changed the cluster.
fn between_runs(failure: Failure, last: Option<&Plan>, location: JournalLocation) -> Failure {
    let Some(Plan {
        part_of: Some(sequence),
        workload,
        ..
    }) = last
    else {
        return failure;
    };

    let message = text!(
        "the {} stopped between two actions: {}",
        sequence.noun(),
        cause(&failure)
    );
    let kind = if failure.kind == FailureKind::Interrupted {
        failure.kind
    } else {
        FailureKind::Stopped
    };
    // An objection of `Rule::Changed` names another command than `resume` to continue with.
    let is_outdated = failure
        .objections
        .iter()
        .any(|objection| objection.rule == Rule::Changed);
    let failure = Failure {
        kind,
        message,
        ..failure
    };
    if is_outdated {
        return failure;
    }
    failure.hint(resume_hint(workload, location))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result for a sequence whose run is refused for so many seconds, and the time until then.
    async fn outcome(
        refused_for: u64,
        deadline: Option<u64>,
        interrupt: &Interrupt,
    ) -> (String, u64) {
        let started = Instant::now();
        let decide = async |pause: Option<Pause>| {
            tokio::time::sleep(pause.map_or(Duration::ZERO, |(length, _)| length)).await;
            if started.elapsed().as_secs() >= refused_for {
                return Ok(Next::Run("run"));
            }
            let refusal = Failure::refused("not in sync");
            Ok(Next::Wait {
                refusal,
                timeout: Duration::from_secs(60),
            })
        };
        let deadline = deadline.map(|seconds| started + Duration::from_secs(seconds));
        let ui = Ui::of_process(crate::terminal::Settings {
            verbosity: crate::terminal::Verbosity::Quiet,
            ..Default::default()
        });
        let text = match next_run(decide, deadline, interrupt, &ui).await {
            Ok(run) => run.unwrap().to_owned(),
            Err(failure) => failure.message.without_flags(),
        };
        (text, started.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_run_is_awaited_until_its_own_timeout_or_that_of_the_command() {
        let interrupt = Interrupt::default();
        let cases = [
            (0, None, "run", 0..1),
            (20, None, "run", 20..25),
            (600, None, "nothing was changed: not in sync", 60..71),
            (600, Some(5), "nothing was changed: not in sync", 5..7),
            (0, Some(0), "the run exceeded --timeout", 0..1),
        ];
        for (refused_for, deadline, expected, seconds) in cases {
            let (text, took) = outcome(refused_for, deadline, &interrupt).await;
            assert_eq!(text, expected);
            assert!(seconds.contains(&took), "{text} after {took} s");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_run_starts_after_a_signal() {
        let interrupt = Interrupt::default();
        interrupt.request();
        assert_eq!(outcome(0, None, &interrupt).await.0, "interrupted");
    }
}
