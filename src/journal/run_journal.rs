//! The open journal of one run.

use std::fs::File;

use itertools::Itertools;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;

use super::cover::Cover;
use super::journals::serialize_entries;
use super::lease::Lease;
use super::retry::Retry;
use super::storage::Storage;
use super::{Journal, JournalError, disk};
use crate::cluster::{Api, Cluster, ClusterError};
use crate::model::is_name;
use crate::plan::{JournalEntry, JournalEvent, Run};

/// The open journal of one run. Only the holder of the lock writes it, and each write is
/// conditional on the `resourceVersion`.
pub struct RunJournal<'c> {
    run: Run,
    /// The run that it undoes.
    undone: Option<Run>,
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
    pub(super) storage: Storage,
    pub(super) name: String,
    pub(super) version: String,
    pub(super) lease: Lease,
}

impl<'c> RunJournal<'c> {
    pub(super) fn new(
        run: Run,
        undone: Option<Run>,
        file: File,
        lock: Option<File>,
        remote: Option<Remote<'c>>,
        author: String,
        now: fn() -> Timestamp,
    ) -> Self {
        Self {
            run,
            undone,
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

    /// Releases the lock. Only a run that has ended is deleted with its StatefulSet: what an
    /// unfinished one has changed outlasts a reinstallation, and so must its way out.
    pub async fn close(mut self) {
        self.cover_undone_run().await;
        let Some(remote) = self.remote else {
            return;
        };
        // The garbage collector deletes an object whose owner is gone. So the journal of a
        // recreation waits for `Journals::pass_on`.
        if !self.run.is_unfinished() && !self.run.has_replaced_statefulset() {
            remote.set_owner(&self.run).await;
        }
        remote.lease.release(remote.cluster).await;
    }

    /// Only the journal of an undo records the end of its run, and earlier versions may be unable
    /// to read that. After an error they take the run for open, which is safe.
    async fn cover_undone_run(&mut self) {
        let Some(mut undone) = self.undone.take() else {
            return;
        };
        let before = undone.outcome();
        undone.apply_undo(&self.run);
        if undone.outcome() == before {
            return;
        }

        let cover = Cover::with_outcome(undone.outcome());
        if let Some(remote) = &self.remote {
            let name = remote.storage.configmap_name(&undone.plan.id.0);
            let patch = json!({"metadata": {"labels": cover.labels()}});
            let _ = remote.configmaps.patch(&name, &patch).await;
        } else {
            let _ = disk::write_cover(&undone, &cover);
        }
    }
}

impl Remote<'_> {
    /// Gives the journal of a run to its StatefulSet, after that of the run that it has undone:
    /// alone, that one would be unfinished again. An error leaves only a `ConfigMap` behind.
    async fn set_owner(&self, run: &Run) {
        if self.storage.owners == json!([]) {
            return;
        }
        let patch = json!({"metadata": {"ownerReferences": self.storage.owners}});
        for id in [run.plan.original_run(), &run.plan.id].into_iter().dedup() {
            let name = self.storage.configmap_name(&id.0);
            if !is_name(&id.0) || self.configmaps.patch(&name, &patch).await.is_err() {
                return;
            }
        }
    }
}

impl Journal for RunJournal<'_> {
    async fn append(&mut self, events: Vec<JournalEvent>) -> Result<(), JournalError> {
        let now = self.now;
        let at = now();
        let retry = Retry::writing(&self.run);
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
        let cover = Cover::with_outcome(self.run.outcome());

        let Some(Remote {
            cluster,
            configmaps,
            name,
            version,
            lease,
            ..
        }) = &mut self.remote
        else {
            if self.run.is_unfinished() {
                return Ok(());
            }
            return disk::write_cover(&self.run, &cover);
        };
        let cluster = *cluster;
        let written = retry.send(cluster, async || {
            write(configmaps, name, version, &before, &after, &cover).await
        });
        if !begins {
            return written.await;
        }

        // A step may begin only while this process holds the Lease. Database clients may be blocked
        // meanwhile, so both requests are sent concurrently.
        let held = retry.send(cluster, async || lease.confirm(cluster, now()).await);
        let (written, held) = tokio::join!(written, held);
        held.and(written)
    }

    async fn renew_lock(&mut self) -> Result<(), JournalError> {
        let Some(remote) = &mut self.remote else {
            return Ok(());
        };
        match remote.lease.renew(remote.cluster, (self.now)()).await {
            // The lock is confirmed before the next change, with retries.
            Err(JournalError::Cluster(_)) if self.run.is_in_pause() => Ok(()),
            renewed => renewed,
        }
    }

    async fn confirm_lock(&mut self) -> Result<(), JournalError> {
        let now = self.now;
        let Some(Remote { cluster, lease, .. }) = &mut self.remote else {
            return Ok(());
        };
        let cluster = *cluster;
        Retry::writing(&self.run)
            .send(cluster, async || lease.confirm(cluster, now()).await)
            .await
    }
}

/// Replaces the entries and the outcome together, and once, if no other process has written them.
async fn write(
    configmaps: &Api<'_, ConfigMap>,
    name: &str,
    version: &mut String,
    before: &str,
    after: &str,
    cover: &Cover,
) -> Result<(), JournalError> {
    loop {
        let patch = json!({
            "metadata": {"resourceVersion": version, "labels": cover.labels()},
            "data": {"entries": after},
        });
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
