//! Requests without a response yet.

use std::cell::RefCell;
use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use super::Cluster;

/// A request that takes longer is reported to the user. A tool that starts a JVM takes seconds.
const SLOW_AFTER: Duration = Duration::from_secs(6);

/// The requests without a response yet, oldest first.
#[derive(Default)]
pub(super) struct PendingRequests(RefCell<Vec<(Instant, String)>>);

/// One request, until its response arrives or it is cancelled.
pub(super) struct PendingRequest<'a> {
    requests: &'a PendingRequests,
    since: Instant,
    recipient: String,
}

impl PendingRequests {
    /// Records a request to `recipient`.
    pub(super) fn register(&self, recipient: String) -> PendingRequest<'_> {
        let since = Instant::now();
        self.0.borrow_mut().push((since, recipient.clone()));
        PendingRequest {
            requests: self,
            since,
            recipient,
        }
    }
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        let mut requests = self.requests.0.borrow_mut();
        if let Some(at) = requests
            .iter()
            .position(|(since, recipient)| *since == self.since && *recipient == self.recipient)
        {
            requests.remove(at);
        }
    }
}

/// A request that has had no response for some time.
pub(crate) struct SlowRequest {
    recipient: String,
    pub(crate) waited: Duration,
}

impl fmt::Display for SlowRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "waiting for {} to respond", self.recipient)
    }
}

impl Cluster {
    pub(crate) fn slowest_request(&self) -> Option<SlowRequest> {
        let (since, recipient) = self.pending.0.borrow().first()?.clone();
        let waited = since.elapsed();
        (waited >= SLOW_AFTER).then_some(SlowRequest { recipient, waited })
    }
}
