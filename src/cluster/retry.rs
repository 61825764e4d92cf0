//! Errors that may pass, and how long a run in its pause waits for that.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use tokio::time::Instant;

use super::{Cause, Cluster, ClusterError, ConnectArgs, Prompts, connect, credentials};

/// How long an API server may be away or overloaded. No error is retried for longer.
const MAX_ABSENCE: Duration = Duration::from_mins(5);

/// How long after its absence an API server may reject requests: its caches of service accounts and
/// roles are empty at first.
const MAX_STARTUP: Duration = Duration::from_secs(60);

/// How long the user or an agent may take to renew the credentials.
const MAX_LOGIN: Duration = Duration::from_secs(60);

/// How long a denied request is retried. Behind a load balancer, a server may start without any
/// absence.
const MAX_DENIAL: Duration = Duration::from_secs(10);

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The interval for loading the credentials again, which may run a plugin.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Passing {
    Absence,
    Credentials,
    Denial,
}

impl Passing {
    fn of(error: &ClusterError) -> Option<Self> {
        // The code is 500, but the API server works, and an undo may not need this webhook.
        if error.has_cause(Cause::WebhookDown) {
            return Some(Self::Denial);
        }
        if error.is_outcome_unknown() || error.has_cause(Cause::ServerStarting) {
            Some(Self::Absence)
        } else if error.needs_login() {
            Some(Self::Credentials)
        } else if matches!(error, ClusterError::Forbidden { .. }) {
            Some(Self::Denial)
        } else {
            None
        }
    }
}

/// The recent errors of a connection.
#[derive(Default)]
pub(super) struct RecentErrors {
    /// The error of the latest request, if it may pass.
    last: RefCell<Option<ClusterError>>,
    /// Since when every request has failed. All callers share one limit then.
    failing_since: Cell<Option<Instant>>,
    last_absence: Cell<Option<Instant>>,
    last_reload: Cell<Option<Instant>>,
    /// The time spent on retries, up to `counted_until`.
    time_lost: Cell<Duration>,
    counted_until: Cell<Option<Instant>>,
}

impl RecentErrors {
    /// Notes the result of a request.
    pub(super) fn note(&self, error: Option<&ClusterError>) {
        let Some(kind) = error.and_then(Passing::of) else {
            self.last.replace(None);
            self.failing_since.set(None);
            return;
        };
        self.last.replace(error.cloned());
        if self.failing_since.get().is_none() {
            self.failing_since.set(Some(Instant::now()));
        }
        if kind == Passing::Absence {
            self.last_absence.set(Some(Instant::now()));
        }
    }

    fn may_pass(&self, kind: Passing, since: Instant) -> bool {
        let is_starting = self
            .last_absence
            .get()
            .is_some_and(|at| at.elapsed() < MAX_STARTUP);
        let limit = match kind {
            Passing::Credentials if !is_starting => MAX_LOGIN,
            Passing::Denial if !is_starting => MAX_DENIAL,
            Passing::Absence | Passing::Credentials | Passing::Denial => MAX_ABSENCE,
        };
        let earliest = self.failing_since.get().unwrap_or(since).min(since);
        earliest.elapsed() < limit
    }

    /// Counts the time from `since` until now as lost, but none of it twice.
    fn count_as_lost(&self, since: Instant) {
        let start = self.counted_until.get().unwrap_or(since).max(since);
        self.time_lost.set(self.time_lost.get() + start.elapsed());
        self.counted_until.set(Some(Instant::now()));
    }
}

/// The renewal of credentials that expire.
#[derive(Default)]
pub(super) struct Renewal {
    at: Cell<Option<jiff::Timestamp>>,
    prompts: Prompts,
    /// Concurrent requests share one renewal.
    lock: tokio::sync::Mutex<()>,
}

impl Renewal {
    pub(super) fn new(at: Option<jiff::Timestamp>, prompts: Prompts) -> Self {
        Self {
            at: Cell::new(at),
            prompts,
            ..Self::default()
        }
    }

    pub(super) fn is_due(&self) -> bool {
        self.at.get().is_some_and(credentials::has_passed)
    }
}

impl Cluster {
    /// The error of the latest request, if it may pass. Right after an operation has failed, it
    /// shows whether the API server was the cause.
    pub(crate) fn passing_error(&self) -> Option<ClusterError> {
        self.errors.last.borrow().clone()
    }

    /// For how long no request has reached the API server.
    pub(crate) fn absence(&self) -> Duration {
        let kind = self.errors.last.borrow().as_ref().and_then(Passing::of);
        match (kind, self.errors.failing_since.get()) {
            (Some(Passing::Absence), Some(since)) => since.elapsed(),
            _ => Duration::ZERO,
        }
    }

    /// Pauses before another attempt, and loads the credentials again if they were rejected.
    /// Returns `false` if the error will not pass. `since` is the time of the caller's first error.
    pub(crate) async fn wait_to_retry(&self, error: &ClusterError, since: Instant) -> bool {
        let Some(kind) = Passing::of(error) else {
            return false;
        };
        if !self.errors.may_pass(kind, since) {
            return false;
        }
        if kind == Passing::Credentials {
            // The terminal may be gone.
            Box::pin(self.reconnect(Prompts::Never)).await;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;

        // A request without a response has lost its timeout before the first error.
        let unanswered = if matches!(error, ClusterError::TimedOut(_)) {
            self.timeout.unwrap_or_default()
        } else {
            Duration::ZERO
        };
        self.errors
            .count_as_lost(since.checked_sub(unanswered).unwrap_or(since));
        true
    }

    /// The time that callers of [`Self::wait_to_retry`] have spent on errors.
    pub(crate) fn time_lost(&self) -> Duration {
        self.errors.time_lost.get()
    }

    /// If that fails, the server rejects the next request, which has the better message.
    pub(super) async fn renew_credentials(&self) {
        let _only = self.renewal.lock.lock().await;
        if self.renewal.is_due() {
            self.reconnect(self.renewal.prompts).await;
        }
    }

    /// Replaces the client with one from the present kubeconfig, unless that names another server.
    async fn reconnect(&self, prompts: Prompts) {
        let Some(args) = &self.reconnect else {
            return;
        };
        let args = &ConnectArgs {
            prompts,
            ..ConnectArgs::clone(args)
        };
        let last_reload = &self.errors.last_reload;
        if last_reload
            .get()
            .is_some_and(|at| at.elapsed() < RELOAD_INTERVAL)
        {
            return;
        }
        last_reload.set(Some(Instant::now()));

        let connected = tokio::time::timeout(MAX_LOGIN, connect::connect(args)).await;
        if let Ok(Ok(connection)) = connected
            && connection.server == self.server
        {
            self.client.replace(connection.client);
            self.token_expiry.set(connection.token_expiry);
            self.renewal.at.set(connection.renewal);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Status;

    #[tokio::test(start_paused = true)]
    async fn a_denial_is_retried_for_longer_after_the_server_was_away() {
        let errors = RecentErrors::default();
        let since = Instant::now();
        tokio::time::advance(MAX_DENIAL).await;
        assert!(!errors.may_pass(Passing::Denial, since));

        errors.note(Some(&ClusterError::TimedOut(String::new())));
        assert!(errors.may_pass(Passing::Denial, since));
        tokio::time::advance(MAX_STARTUP).await;
        assert!(!errors.may_pass(Passing::Denial, since));
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_caller_does_not_wait_again_for_a_server_that_stays_away() {
        let errors = RecentErrors::default();
        errors.note(Some(&ClusterError::TimedOut(String::new())));
        tokio::time::advance(MAX_ABSENCE).await;
        assert!(!errors.may_pass(Passing::Absence, Instant::now()));

        errors.note(None);
        assert!(errors.may_pass(Passing::Absence, Instant::now()));
    }

    #[test]
    fn a_webhook_that_is_down_is_no_absent_api_server() {
        let kind_of = |message: &str| {
            let status = Status {
                message: message.to_owned(),
                ..Status::default()
            };
            let code = http::StatusCode::INTERNAL_SERVER_ERROR;
            Passing::of(&ClusterError::from_response(code, Some(status), "", ""))
        };
        assert_eq!(
            kind_of("Internal error occurred: failed calling webhook \"policy\": EOF"),
            Some(Passing::Denial)
        );
        assert_eq!(
            kind_of("etcdserver: request timed out"),
            Some(Passing::Absence)
        );
    }
}
