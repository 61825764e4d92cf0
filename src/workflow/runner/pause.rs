//! The pause of a run: its messages, and the checks before it begins.

use std::time::Duration;

use jiff::SignedDuration;
use tokio::time::{Instant, timeout};

use super::Runner;
use super::report::{PROBE_PERIOD, ROUTING_DELAY};
use crate::analyze::Analysis;
use crate::cluster::Scope;
use crate::collect::{self, Keep, ReadRequest};
use crate::execute::{ExecutionTarget, LiveCluster};
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, Journals, StoredRun, write_pause};
use crate::model::{Command, PodName, Request, Snapshot, WayOut, Writes};
use crate::phrase::{self, kubectl, text};
use crate::plan::{Plan, RequiredReads, Run};
use crate::planner::InEffect;
use crate::workflow::hints::{resume_hint, undo_hint};
use crate::workflow::settings::Queries;

/// How long a read may delay an error. After that, the journal alone decides its first line.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a token must still be valid when a plan with a pause is made.
const MIN_TOKEN_LIFETIME: SignedDuration = SignedDuration::from_mins(3);

impl Runner<'_> {
    /// Refuses a plan whose pause could outlast the token. A failover cannot wait for a new one.
    pub(super) fn require_lasting_token(&self, plan: &Plan) -> Result<(), Failure> {
        let Some(expiry) = self.cluster.token_expiry() else {
            return Ok(());
        };
        if !plan.has_pause() || plan.goal.is_failover() {
            return Ok(());
        }
        // The server has just accepted the token, so an expiry in the past shows a wrong clock.
        let remaining = expiry.duration_since((self.context.now)());
        if remaining.is_negative() || remaining >= MIN_TOKEN_LIFETIME {
            return Ok(());
        }
        let why = format!(
            "the token expires in {}, possibly while a member is down",
            phrase::duration(remaining.as_secs())
        );
        Err(Failure::refused(why).hint("get a new token, and run the command again"))
    }

    /// Reports what follows the first signal.
    pub(super) fn announce_stop(&self, run: &Run) {
        let ui = &self.context.ui;
        if run.way_out().is_none()
            && let Some(route) = run.open_route()
        {
            ui.warn(&format!(
                "stopping as soon as {} is ready (Ctrl-C again to stop immediately, which leaves \
                 publishNotReadyAddresses on {})",
                route.member,
                route.service_names()
            ));
            return;
        }
        let first = match run.way_out() {
            None => {
                ui.status(
                    "stopping: no further step will start (Ctrl-C again to stop immediately)",
                );
                return;
            }
            Some(WayOut::Undo) => "the run is undone",
            Some(WayOut::Resume) if run.plan.is_undo() => "the undo is complete",
            Some(WayOut::Resume) if run.paused_writes().is_some() => "clients can write again",
            Some(WayOut::Resume) => "no member is kept down",
        };
        let price = if run.paused_writes().is_some() {
            "writes"
        } else {
            "a member"
        };
        ui.warn(&format!(
            "stopping as soon as {first} (Ctrl-C again to stop immediately, which may leave \
             {price} down)"
        ));
    }

    /// Repeats work that only reads after errors that may pass, if the run is in its pause.
    pub(super) async fn read_in_pause<T>(
        &self,
        run: &Run,
        read: impl AsyncFn() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut failing_since = None;
        loop {
            let result = Box::pin(read()).await;
            if result.is_ok() || !run.is_in_pause() {
                return result;
            }
            let Some(error) = self.cluster.passing_error() else {
                return result;
            };
            let since = *failing_since.get_or_insert_with(Instant::now);
            if !self.cluster.wait_to_retry(&error, since).await {
                return result;
            }
        }
    }

    /// Begins the refusal of `resume` or `undo` with the outage, if a run keeps writes down.
    pub(crate) async fn refusal_with_outage(
        &self,
        result: Result<(), Failure>,
        journals: &Journals<'_>,
    ) -> Result<(), Failure> {
        let Err(failure) = result else {
            return Ok(());
        };
        // A run that has stopped has reported its outage itself.
        let has_run = matches!(
            failure.kind,
            FailureKind::Stopped | FailureKind::Interrupted
        );
        if has_run || failure.outage.is_some() {
            return Err(failure);
        }
        Err(self.with_current_outage(failure, journals, None).await)
    }

    /// Begins a failure with the outage of the run that is unfinished now. `own` is the run of this
    /// process, in case the journals cannot be read.
    pub(super) async fn with_current_outage(
        &self,
        failure: Failure,
        journals: &Journals<'_>,
        own: Option<&Run>,
    ) -> Failure {
        let Ok(Ok(found)) = timeout(READ_TIMEOUT, Box::pin(journals.runs())).await else {
            return match own {
                Some(run) => with_outage(failure, run, journals.location, None),
                None => failure,
            };
        };
        match found.unfinished() {
            Some(stored) => self.with_outage_of(failure, stored, journals).await,
            None => failure,
        }
    }

    /// An upper bound of the pause that a finished undo has ended, from its start in the reverted
    /// run. The last step of an undo does not wait for readiness or for synchronous replicas, so
    /// the members show the end.
    pub(super) async fn measure_undone_pause(&self, undo: &Plan) -> Option<Duration> {
        let paused = undo.phases.first()?.ends_pause.as_ref()?;
        let since = paused.since?;
        if !paused.writes {
            return None;
        }

        let deadline = Instant::now() + PROBE_PERIOD;
        loop {
            let writes = match self.read_for_writes(undo).await {
                Some(snapshot) => measure_writes(undo, paused.primary.as_ref(), &snapshot),
                None => Writes::Unknown,
            };
            let elapsed = (self.context.now)().duration_since(since);
            if writes == Writes::Work {
                return Some(Duration::try_from(elapsed).ok()? + ROUTING_DELAY);
            }
            if writes == Writes::Unknown || Instant::now() >= deadline {
                let set = &undo.workload;
                self.context.ui.warn(&text!(
                    "writes were paused {} ago, and are not known to work yet: see {}",
                    phrase::duration(elapsed.as_secs()),
                    kubectl("stateful status {} -n {}", &[&set.name, &set.namespace])
                ));
                return None;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Reads the snapshot for [`InEffect`].
    pub(super) async fn require_objects(&self, plan: &Plan) -> Result<Snapshot, Failure> {
        let set = &plan.workload;
        let request = ReadRequest {
            names: vec![set.name.clone()],
            ..ReadRequest::objects_of(Scope::One(set.namespace.clone()))
        };
        let now = (self.context.now)();
        let read = collect::read_cluster(self.cluster, &request, Keep::Nothing, now, &|_| ());
        Ok(Box::pin(read).await?.snapshot)
    }

    /// The same for a message, which must not wait for it; `None` if that fails or takes too long.
    pub(super) async fn read_objects(&self, plan: &Plan) -> Option<Snapshot> {
        let read = Box::pin(self.require_objects(plan));
        timeout(READ_TIMEOUT, read).await.ok()?.ok()
    }

    /// Reads the snapshot for [`measure_writes`]; `None` if that fails or takes too long.
    async fn read_for_writes(&self, plan: &Plan) -> Option<Snapshot> {
        let target = LiveCluster::new(self.cluster, plan, self.context.now);
        let reads = RequiredReads {
            everything: true,
            ..RequiredReads::default()
        };
        timeout(READ_TIMEOUT, Box::pin(target.observe(reads)))
            .await
            .ok()?
            .ok()
    }

    /// Begins a failure with the outage of a run, unless the members show that writes work.
    pub(super) async fn with_outage_of(
        &self,
        failure: Failure,
        stored: &StoredRun,
        journals: &Journals<'_>,
    ) -> Failure {
        let Ok(run) = &stored.run else {
            return failure;
        };
        if run.paused_writes().is_none() && !run.holds_primary() {
            return failure;
        }

        let snapshot = self.read_for_writes(&run.plan).await;
        let mut failure = with_outage(failure, run, stored.location, snapshot.as_ref());
        if let Some(outage) = &mut failure.outage
            && Box::pin(journals.lock_conflict(stored)).await.is_some()
        {
            *outage = text!(
                "{}, unless the process that has the lock is still running",
                outage
            );
        }
        failure
    }
}

/// Begins a failure with the outage of a run, and with the command that ends it.
pub(super) fn with_outage(
    mut failure: Failure,
    run: &Run,
    location: JournalLocation,
    snapshot: Option<&Snapshot>,
) -> Failure {
    let Some(pause) = write_pause(InEffect::of(run, snapshot), location) else {
        return failure;
    };
    let measured = match snapshot {
        Some(snapshot) => measure_writes(&run.plan, pause.primary.as_ref(), snapshot),
        None => Writes::Unknown,
    };
    let writes = if measured == Writes::Unknown && run.proves_writes_down() {
        Writes::Down
    } else {
        measured
    };
    let Some(alarm) = writes.alarm() else {
        return failure;
    };

    let workload = &run.plan.workload;
    let command = Command::plugin(&workload.namespace, Request::EndPause(pause.clone()));
    if let Some(node) = &pause.lost_node {
        failure.outage = Some(text!(
            "{alarm}: if node/{node} does not return, run {}, which discards any writes since the \
             exchange",
            command.line()
        ));
        return failure;
    }

    let hints = [
        (WayOut::Resume, resume_hint(workload, location)),
        (WayOut::Undo, undo_hint(workload, location)),
    ];
    for (direction, replaced) in hints {
        // If the way out itself was refused, the user needs the other direction.
        if direction == pause.way_out || failure.kind != FailureKind::Refused {
            failure.hints.retain(|hint| *hint != replaced);
        }
    }
    failure.outage = Some(text!("{alarm} until you run {}", command.line()));
    failure
}

fn measure_writes(plan: &Plan, primary: Option<&PodName>, snapshot: &Snapshot) -> Writes {
    let Some(set) = snapshot
        .workloads
        .iter()
        .find(|set| set.meta.uid == plan.workload.uid)
    else {
        return Writes::Unknown;
    };
    let criteria = Queries::of(plan).criteria();
    Analysis::new(snapshot, &criteria).writes(&snapshot.database_of(set), primary)
}
