//! The open journal of one run.

use std::fs::File;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use tokio::time::Instant;

use super::journals::serialize_entries;
use super::lease::Lease;
use super::{Journal, JournalError, disk};
use crate::cluster::{Api, Cluster, ClusterError};
use crate::plan::{JournalEntry, JournalEvent, Run};

/// How long to wait for a server that does not respond. Nothing else is done meanwhile.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// The pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The open journal of one run. Only the holder of the lock writes it, and each write is
/// conditional on the `resourceVersion`.
pub struct RunJournal<'c> {
    run: Run,
    file: File,
    /// Held until the run ends.
    _lock: Option<File>,
    remote: Option<Remote<'c>>,
    author: String,
    now: fn() -> Timestamp,
}

/// The journal in the cluster.
pub(super) struct Remote<'c> {
    pub(super) cluster: &'c Cluster,
    pub(super) configmaps: Api<'c, ConfigMap>,
    pub(super) name: String,
    pub(super) version: String,
    pub(super) lease: Lease,
}

impl<'c> RunJournal<'c> {
    pub(super) fn new(
        run: Run,
        file: File,
        lock: Option<File>,
        remote: Option<Remote<'c>>,
        author: String,
        now: fn() -> Timestamp,
    ) -> Self {
        Self {
            run,
            file,
            _lock: lock,
            remote,
            author,
            now,
        }
    }

    /// Returns the run with all entries so far.
    pub fn run(&self) -> &Run {
        &self.run
    }

    /// Releases the lock.
    pub async fn close(self) {
        if let Some(remote) = self.remote {
            remote.lease.release(remote.cluster).await;
        }
    }
}

impl Journal for RunJournal<'_> {
    async fn append(&mut self, events: Vec<JournalEvent>) -> Result<(), JournalError> {
        let at = (self.now)();
        let begins = events
            .iter()
            .any(|event| matches!(event, JournalEvent::Began { .. }));
        let new: Vec<JournalEntry> = events
            .into_iter()
            .map(|event| JournalEntry {
                at,
                author: self.author.clone(),
                event,
            })
            .collect();

        disk::append(&mut self.file, &self.run, &new)?;
        let before = serialize_entries(&self.run.entries);
        self.run.entries.extend(new);
        let after = serialize_entries(&self.run.entries);

        let Some(remote) = &mut self.remote else {
            return Ok(());
        };
        let written = retry_while_outcome_unknown(async || {
            write(
                &remote.configmaps,
                &remote.name,
                &mut remote.version,
                &before,
                &after,
            )
            .await
        });
        if !begins {
            return written.await;
        }

        // A step may begin only while this process holds the Lease. Database clients may be blocked
        // meanwhile, so both requests are sent concurrently.
        let (written, held) = tokio::join!(written, remote.lease.confirm(remote.cluster, self.now));
        held.and(written)
    }

    async fn renew_lock(&mut self) -> Result<(), JournalError> {
        match &mut self.remote {
            Some(remote) => remote.lease.renew(remote.cluster, (self.now)()).await,
            None => Ok(()),
        }
    }

    async fn confirm_lock(&mut self) -> Result<(), JournalError> {
        match &mut self.remote {
            Some(remote) => remote.lease.confirm(remote.cluster, self.now).await,
            None => Ok(()),
        }
    }
}

/// Repeats a conditional write until its outcome is known.
pub(super) async fn retry_while_outcome_unknown(
    mut write: impl AsyncFnMut() -> Result<(), JournalError>,
) -> Result<(), JournalError> {
    let began = Instant::now();
    loop {
        match write().await {
            Err(JournalError::Cluster(error))
                if error.is_outcome_unknown() && began.elapsed() <= RETRY_TIMEOUT =>
            {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            done => return done,
        }
    }
}

/// Replaces the entries once, if no other process has written them.
async fn write(
    configmaps: &Api<'_, ConfigMap>,
    name: &str,
    version: &mut String,
    before: &str,
    after: &str,
) -> Result<(), JournalError> {
    loop {
        let patch = json!({"metadata": {"resourceVersion": version}, "data": {"entries": after}});
        let found = match configmaps.patch(name, &patch).await {
            // The conflict may come from our previous attempt, if its response was lost.
            Err(ClusterError::Outdated(_)) => {
                configmaps.get(name).await.map_err(JournalError::Cluster)?
            }
            written => written.map_err(JournalError::Cluster)?,
        };

        let entries = found.value("entries");
        if entries != after && entries != before {
            return Err(JournalError::TakenOver);
        }
        found.version().clone_into(version);
        if entries == after {
            return Ok(());
        }
    }
}
