//! The driver of every command with several runs. Each run is planned when the one before has
//! finished, and stores what remains ([`Sequence`](crate::plan::Sequence)), so `resume` continues
//! the whole command.

use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::time::Instant;

use super::report::BRIEF_WAIT;
use super::{Change, ChangeArgs};
use crate::commands::journal_args::{journal_failure, resume_hint};
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, Journals};
use crate::model::Rule;
use crate::phrase::{Text, text};
use crate::plan::{Approved, Plan};

/// The interval at which a refused run is planned again. It grows, because a probe may start a JVM.
const WAIT_INTERVAL: RangeInclusive<Duration> =
    Duration::from_millis(250)..=Duration::from_secs(10);

/// The runs of one command.
pub(in crate::commands) trait Runs {
    /// Decides from the current state what follows. A plan is approved by itself, or is covered by
    /// an outline that was confirmed.
    async fn next(
        &mut self,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<Next, Failure>;

    /// Pauses after [`Next::Wait`].
    async fn pause(&self, longest: Duration) -> Result<(), Failure> {
        tokio::time::sleep(longest).await;
        Ok(())
    }
}

/// What follows in a sequence.
pub(in crate::commands) enum Next {
    Run(Box<Approved>),
    /// The next run is refused, but the members may only need time after the one before.
    Wait {
        refusal: Failure,
        timeout: Duration,
    },
    Done,
}

impl Change<'_> {
    /// Executes runs until none remains.
    pub(in crate::commands) async fn drive(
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
                let next = Box::pin(self.next_run(runs, journals, deadline, interrupt)).await;
                let Some(approved) =
                    next.map_err(|failure| between_runs(failure, last.as_ref(), location))?
                else {
                    return Ok(());
                };

                journals.switch_to(approved.plan());
                let stored = Plan {
                    origin: self.origin,
                    ..approved.plan().clone()
                };
                let opened = Box::pin(journals.open(stored, None)).await;
                let journal = opened.map_err(|error| {
                    between_runs(journal_failure(&error), last.as_ref(), location)
                })?;
                last = Some(approved.plan().clone());

                // `--timeout` counts from the start of the first run.
                if deadline.is_none() {
                    deadline = self.args.timeout.map(|timeout| Instant::now() + timeout);
                }
                let timeout =
                    deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
                let change = Change {
                    args: &ChangeArgs {
                        timeout,
                        ..self.args.clone()
                    },
                    ..*self
                };
                Box::pin(change.run_steps(&approved, journal, journals, interrupt)).await?;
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

    /// Waits until the next run may start; `None` if none remains.
    async fn next_run(
        &self,
        runs: &mut impl Runs,
        journals: &mut Journals<'_>,
        deadline: Option<Instant>,
        interrupt: &Interrupt,
    ) -> Result<Option<Box<Approved>>, Failure> {
        let ui = &self.context.ui;
        let started = Instant::now();
        let mut reported = None;
        let is_overdue = || deadline.is_some_and(|deadline| Instant::now() >= deadline);
        loop {
            let refusal = match runs.next(journals, interrupt).await? {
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
                None => format!(
                    "waiting: {}",
                    cause(&refusal).render(self.context.ui.flags())
                ),
            };
            // The values in a reason change constantly, so each rule gets one line.
            let rule = Some(first.map(|first| first.rule));
            if started.elapsed() >= BRIEF_WAIT && reported != rule {
                reported = rule;
                ui.status(&reason);
            }

            let _progress = ui.progress(&reason);
            let pause = (started.elapsed() / 5).clamp(*WAIT_INTERVAL.start(), *WAIT_INTERVAL.end());
            unless_interrupted(interrupt, runs.pause(pause)).await?;
        }
    }
}

fn cause(failure: &Failure) -> &Text {
    failure.cause.as_ref().unwrap_or(&failure.message)
}

fn interrupted() -> Failure {
    Failure::new(FailureKind::Interrupted, "interrupted")
}

/// Cancels work that only reads.
pub(in crate::commands) async fn unless_interrupted<T>(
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
