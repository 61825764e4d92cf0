//! The interface between the executor and a cluster.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::ClusterError;
use crate::journal::JournalError;
use crate::model::{Measure, Objection, PodName, Snapshot};
use crate::phrase::Text;
use crate::plan::{Effect, RequiredReads};
use crate::planner::{Awaited, Delay, Watch};

/// The target of a plan: a cluster, or a simulation in tests.
#[expect(
    async_fn_in_trait,
    reason = "everything runs on one thread, so that no future has to be Send"
)]
pub trait ExecutionTarget {
    /// Reads what the checks need. The StatefulSet itself is always read.
    ///
    /// # Errors
    /// If it cannot be read now.
    async fn observe(&self, reads: RequiredReads) -> Result<Snapshot, ClusterError>;

    /// Like [`Self::observe`], while a step waits for its checks. This method may also act: an
    /// evicted server that still runs gets its shutdown command again.
    ///
    /// # Errors
    /// If the cluster cannot be read now.
    async fn observe_while_waiting(&self, reads: RequiredReads) -> Result<Snapshot, ClusterError> {
        self.observe(reads).await
    }

    /// The obstacles to the steps from `first` on. A target without admission has none.
    ///
    /// # Errors
    /// If the cluster cannot be read now.
    async fn preflight(&self, _first: usize) -> Result<Vec<Objection>, ClusterError> {
        Ok(Vec::new())
    }

    /// The other pods that use the PVCs which the steps from `first` on replace.
    ///
    /// # Errors
    /// If the cluster cannot be read now.
    async fn volume_users(&self, _first: usize) -> Result<Vec<Objection>, ClusterError> {
        Ok(Vec::new())
    }

    /// Looks for the reason why a step has waited for `waited`. This method may also act: a primary
    /// that gets no node is held again.
    ///
    /// # Errors
    /// If the cluster cannot be read now.
    async fn diagnose(
        &self,
        _step: usize,
        _awaited: &[Awaited],
        _watch: &mut Watch,
        _waited: Duration,
    ) -> Result<Option<Delay>, ClusterError> {
        Ok(None)
    }

    /// Creates the pod of a member if the controller waits for a lower ordinal, and returns the
    /// obstacle if that fails. `confirm_lock` is awaited only before a creation.
    ///
    /// # Errors
    /// If the lock cannot be confirmed.
    async fn create_blocked_pod(
        &self,
        _member: &PodName,
        _confirm_lock: impl Future<Output = Result<(), JournalError>>,
    ) -> Result<Option<Text>, JournalError> {
        Ok(None)
    }

    /// Does ahead of time what would prolong the downtime of the plan. It changes nothing, and what
    /// fails here is done when it is needed.
    async fn prepare_downtime(&self) {}

    /// Sends an effect once.
    ///
    /// # Errors
    /// If it was refused, or if it is unknown whether it was applied.
    async fn send(&self, effect: &Effect) -> Result<(), SendError>;

    /// Sends effects in order, once each, up to the first that fails.
    ///
    /// # Errors
    /// With the index of the effect that failed.
    async fn send_all(&self, effects: &[&Effect]) -> Result<(), (usize, SendError)> {
        send_sequentially(self, effects).await
    }

    /// What the last effect has measured, if the user must learn it before the next one.
    fn take_measurement(&self) -> Option<Text> {
        None
    }

    /// Keeps a warning for the end of the run.
    fn warn(&self, _warning: String) {}

    /// The current long-running operation and its progress, for the progress line.
    fn current_activity(&self) -> Option<(String, Option<Measure>)> {
        None
    }

    /// Names the server that has not responded yet, for the progress line.
    fn unresponsive_server(&self) -> Option<String>;

    /// The error of the API server that has just made an effect fail, if it may pass.
    fn passing_error(&self) -> Option<ClusterError> {
        None
    }

    /// Pauses before another attempt; `false` if the error will not pass. The time is that of the
    /// first error in a row.
    async fn wait_to_retry(&self, _error: &ClusterError, _since: Instant) -> bool {
        false
    }

    /// The time spent on such errors so far, including those of the journal.
    fn time_lost(&self) -> Duration {
        Duration::ZERO
    }
}

pub(super) async fn send_sequentially<T: ExecutionTarget + ?Sized>(
    target: &T,
    effects: &[&Effect],
) -> Result<(), (usize, SendError)> {
    for (index, effect) in effects.iter().enumerate() {
        target.send(effect).await.map_err(|error| (index, error))?;
    }
    Ok(())
}

/// Why an effect may not have been applied.
#[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum SendError {
    /// The request was refused; retrying will not help.
    Refused(Text),
    /// The effect may have been applied: check, and retry if necessary.
    OutcomeUnknown(Text),
    /// It cannot be applied yet: retry until the timeout of the step.
    RetryLater(Text),
    /// A part of it is applied: continue at once, until the timeout of the step.
    Unfinished(Text),
    /// The final pass of a migration is outdated: continue with its step.
    CopyOutdated(Text),
}
