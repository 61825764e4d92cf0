//! Repeats the requests for a journal and its lock.

use std::time::Duration;

use tokio::time::Instant;

use super::JournalError;
use crate::cluster::Cluster;
use crate::plan::Run;

/// How long to wait for a server that does not respond. Nothing else is done meanwhile.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The time between two attempts.
const INTERVAL: Duration = Duration::from_secs(1);

/// The errors after which a request is sent again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    Never,
    UnknownOutcomes,
    /// All that may pass, because the run is in its pause.
    PassingErrors,
}

impl Retry {
    /// For taking the lock of a run.
    pub(super) fn opening(run: &Run) -> Self {
        if run.is_in_pause() {
            Self::PassingErrors
        } else {
            Self::Never
        }
    }

    /// For the conditional writes of a run that has the lock.
    pub(super) fn writing(run: &Run) -> Self {
        if run.is_in_pause() {
            Self::PassingErrors
        } else {
            Self::UnknownOutcomes
        }
    }

    pub(super) async fn send<T>(
        self,
        cluster: &Cluster,
        mut request: impl AsyncFnMut() -> Result<T, JournalError>,
    ) -> Result<T, JournalError> {
        let mut failing_since = None;
        loop {
            let error = match Box::pin(request()).await {
                Err(JournalError::Cluster(error)) => error,
                done => return done,
            };
            let since = *failing_since.get_or_insert_with(Instant::now);
            let is_retried = match self {
                Self::PassingErrors => cluster.wait_to_retry(&error, since).await,
                Self::UnknownOutcomes
                    if error.is_outcome_unknown() && since.elapsed() < TIMEOUT =>
                {
                    tokio::time::sleep(INTERVAL).await;
                    true
                }
                Self::UnknownOutcomes | Self::Never => false,
            };
            if !is_retried {
                return Err(JournalError::Cluster(error));
            }
        }
    }
}
