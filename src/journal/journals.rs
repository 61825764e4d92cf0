//! The journals of one StatefulSet: finds runs, starts new ones, deletes old ones.

use std::fs::File;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::lease::{Lease, TakeOver};
use super::run_journal::Remote;
use super::{JournalError, RunJournal, STATEFULSET_UID_LABEL, disk, to_json_line};
use crate::cluster::{Address, Cluster, ClusterError};
use crate::model::{Gap, Namespace, Resource, Snapshot, UnfinishedRun, WorkloadName};
use crate::plan::{JournalEntry, JournalEvent, Permission, Run, RunId, RunStatus, Unreadable, WorkloadRef};

/// The label that marks journals, and its value.
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
const MANAGER: &str = "kubectl-stateful";

/// How many finished runs are kept.
const HISTORY_LIMIT: usize = 10;

/// Where journals are stored (`--journal`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JournalLocation {
    /// In the cluster, with a copy on this machine.
    #[default]
    Cluster,
    /// Only on this machine.
    Local,
}

/// The journals of one StatefulSet.
pub struct Journals<'c> {
    /// The cluster.
    pub cluster: &'c Cluster,
    /// The StatefulSet.
    pub workload: WorkloadRef,
    /// Where they are stored.
    pub location: JournalLocation,
    /// The author of entries: `alice@laptop pid 4242`.
    pub author: String,
    /// Returns the current time.
    pub now: fn() -> Timestamp,
    /// Whether to take over the lock of another process (`--take-over`).
    pub take_over: bool,
}

/// A stored run.
#[derive(Clone, Debug)]
pub struct StoredRun {
    /// Its ID.
    pub id: String,
    /// The run, or why it cannot be read.
    pub run: Result<Run, Unreadable>,
    /// Where it is stored.
    pub location: JournalLocation,
    /// The `ConfigMap`'s uid.
    uid: Option<String>,
}

/// All stored runs.
#[derive(Clone, Debug, Default)]
pub struct StoredRuns {
    /// The runs, oldest first.
    pub runs: Vec<StoredRun>,
    /// Why runs in the cluster could not be read. With `--journal local` this is not an error.
    pub cluster_unreadable: Option<String>,
}

impl StoredRuns {
    /// The newest run that is unfinished or cannot be read.
    #[must_use]
    pub fn unfinished(&self) -> Option<&StoredRun> {
        self.runs.iter().rev().find(|stored| stored.run.as_ref().map_or(true, Run::is_unfinished))
    }

    fn of(configmaps: Vec<StoredRun>, files: Vec<StoredRun>, cluster_unreadable: Option<String>) -> Self {
        let mut runs: Vec<StoredRun> = configmaps.into_iter().chain(files).collect();
        runs.sort_by(|one, other| one.id.cmp(&other.id));
        Self { runs, cluster_unreadable }
    }
}

impl Journals<'_> {
    /// The permissions that are needed to keep a journal.
    #[must_use]
    pub fn permissions(&self) -> Vec<Permission> {
        if self.location == JournalLocation::Local {
            return Vec::new();
        }
        let verbs = |group, resource| ["get", "create", "patch"].map(|verb| Permission::new(verb, group, resource));
        let list = Permission::new("list", "", "configmaps");
        verbs("", "configmaps").into_iter().chain([list]).chain(verbs("coordination.k8s.io", "leases")).collect()
    }

    fn configmaps_address(&self, name: Option<&str>) -> Address {
        Address::new("/api/v1", &self.workload.namespace, "configmaps", name)
    }

    fn configmap_address(&self, run: &Run) -> Address {
        self.configmaps_address(Some(&self.configmap_name(&run.plan.id.0)))
    }

    fn configmap_name(&self, id: &str) -> String {
        format!("kubectl-stateful.{}.{id}", self.workload.name)
    }

    /// Reads all runs, in the cluster and on this machine.
    ///
    /// # Errors
    /// If they cannot be listed. Runs that cannot be read are returned with the reason.
    pub async fn runs(&self) -> Result<StoredRuns, JournalError> {
        let configmaps = self
            .cluster
            .list_labelled(&self.configmaps_address(None), STATEFULSET_UID_LABEL, self.workload.uid.as_str())
            .await;
        let (configmaps, cluster_unreadable) = tolerate_forbidden(configmaps, self.location)?;
        let configmaps =
            configmaps.iter().filter_map(|configmap| parse_configmap(configmap, &self.workload.name)).collect();
        Ok(StoredRuns::of(
            configmaps,
            disk::runs(&self.workload)?.into_iter().map(local_run).collect(),
            cluster_unreadable,
        ))
    }

    /// Locks the StatefulSet and starts the journal of a new run.
    ///
    /// # Errors
    /// If the StatefulSet is locked, or the journal cannot be written.
    pub async fn open(&self, plan: crate::plan::Plan) -> Result<RunJournal<'_>, JournalError> {
        let (file_lock, lock) = self.lock().await?;
        let opened = JournalEntry { at: (self.now)(), author: self.author.clone(), event: JournalEvent::Opened };
        let run = Run { plan, entries: vec![opened] };
        let file = disk::open(&run, self.location)?;
        let remote = match lock {
            None => None,
            Some(lease) => {
                let configmap = json!({
                    "apiVersion": "v1",
                    "kind": "ConfigMap",
                    "metadata": {
                        "name": self.configmap_name(&run.plan.id.0),
                        "labels": {STATEFULSET_UID_LABEL: self.workload.uid, MANAGED_BY: MANAGER},
                        "ownerReferences": [owner_reference(&self.workload)],
                    },
                    "data": {"plan": to_json_line(&run.plan).trim_end(), "entries": serialize_entries(&run.entries)},
                });
                match self.cluster.create_object(&self.configmaps_address(None), &configmap).await {
                    Ok(created) => Some(self.remote(lease, &run, &created)),
                    Err(error) => {
                        lease.release(self.cluster).await;
                        return Err(JournalError::Cluster(error));
                    }
                }
            }
        };
        let journal = RunJournal::new(run, file, file_lock, remote, self.author.clone(), self.now);
        self.prune().await;
        Ok(journal)
    }

    /// Locks the StatefulSet and continues the journal of a run.
    ///
    /// # Errors
    /// If the StatefulSet is locked, or if another process has written the journal since it was read.
    pub async fn resume(&self, run: Run) -> Result<RunJournal<'_>, JournalError> {
        let (file_lock, lock) = self.lock().await?;
        let remote = match lock {
            None => None,
            Some(lease) => {
                // Read it again under the lock: it may have changed.
                match self.read_if_unchanged(&run).await {
                    Ok(configmap) => Some(self.remote(lease, &run, &configmap)),
                    Err(error) => {
                        lease.release(self.cluster).await;
                        return Err(error);
                    }
                }
            }
        };
        let file = disk::open(&run, self.location)?;
        let mut journal = RunJournal::new(run, file, file_lock, remote, self.author.clone(), self.now);
        super::Journal::append(&mut journal, vec![JournalEvent::Resumed]).await?;
        Ok(journal)
    }

    /// Makes sure that no other process has written the journal of a run since it was read.
    ///
    /// # Errors
    /// If the journal has changed or cannot be read.
    pub async fn check_unchanged(&self, run: &Run) -> Result<(), JournalError> {
        let same = |stored: &StoredRun| stored.run.as_ref() == Ok(run);
        if self.runs().await?.runs.iter().any(same) { Ok(()) } else { Err(JournalError::TakenOver) }
    }

    /// Appends an event to the journal of a run that is not running.
    ///
    /// # Errors
    /// If another process has written it since it was read, or if it cannot be written.
    pub async fn append_event(&self, run: &Run, event: JournalEvent) -> Result<(), JournalError> {
        let entry = JournalEntry { at: (self.now)(), author: self.author.clone(), event };
        let mut file = disk::open(run, self.location)?;
        disk::append(&mut file, run, std::slice::from_ref(&entry))?;
        if self.location == JournalLocation::Local {
            return Ok(());
        }
        let version =
            self.read_if_unchanged(run).await?.pointer("/metadata/resourceVersion").cloned().unwrap_or_default();
        let entries = serialize_entries(&run.entries) + &to_json_line(&entry);
        let patch = json!({"metadata": {"resourceVersion": version}, "data": {"entries": entries}});
        self.cluster.patch_object(&self.configmap_address(run), &patch).await.map_err(JournalError::Cluster)?;
        Ok(())
    }

    /// Marks a run as undone. If the journal no longer exists, there is nothing to record.
    ///
    /// # Errors
    /// If another process has written it meanwhile, or if it cannot be written.
    pub async fn mark_undone(&self, run_id: &RunId, undo_run_id: &RunId) -> Result<(), JournalError> {
        let found = self.runs().await?;
        let run = found.runs.iter().filter_map(|stored| stored.run.as_ref().ok()).find(|run| run.plan.id == *run_id);
        let Some(run) = run else { return Ok(()) };
        self.append_event(run, JournalEvent::Undone { by: undo_run_id.clone() }).await
    }

    /// Reads the `ConfigMap` of a run, unless another process has written it since the run was read.
    async fn read_if_unchanged(&self, run: &Run) -> Result<Value, JournalError> {
        let configmap = self.cluster.read_object(&self.configmap_address(run)).await.map_err(JournalError::Cluster)?;
        let found = parse_configmap(&configmap, &self.workload.name).and_then(|stored| stored.run.ok());
        if found.as_ref() == Some(run) { Ok(configmap) } else { Err(JournalError::TakenOver) }
    }

    /// Returns the error that locking would report; `None` if the lock is free or the Lease is unreadable.
    pub async fn lock_conflict(&self, location: JournalLocation) -> Option<JournalError> {
        match location {
            JournalLocation::Local => disk::lock(&self.workload).err(),
            JournalLocation::Cluster => Lease::lock_conflict(self.cluster, &self.workload, (self.now)()).await,
        }
    }

    /// Locks the StatefulSet. The local lock is always taken, so that runs with local and cluster journals are mutually exclusive on this machine.
    async fn lock(&self) -> Result<(File, Option<Lease>), JournalError> {
        let lease = match self.location {
            JournalLocation::Local => None,
            JournalLocation::Cluster => {
                let take_over = if self.take_over { TakeOver::Yes } else { TakeOver::No };
                Some(Lease::acquire(self.cluster, &self.workload, &self.author, (self.now)(), take_over).await?)
            }
        };
        match (disk::lock(&self.workload), lease) {
            (Ok(file), lease) => Ok((file, lease)),
            (Err(error), lease) => {
                if let Some(lease) = lease {
                    lease.release(self.cluster).await;
                }
                Err(error)
            }
        }
    }

    fn remote(&self, lease: Lease, run: &Run, configmap: &Value) -> Remote<'_> {
        let version = configmap.pointer("/metadata/resourceVersion").and_then(Value::as_str).unwrap_or_default();
        Remote { cluster: self.cluster, address: self.configmap_address(run), version: version.to_owned(), lease }
    }

    /// Deletes the oldest finished runs. Errors do not matter: the next run tries again.
    async fn prune(&self) {
        let Ok(found) = self.runs().await else { return };
        let ended = |stored: &&StoredRun| stored.run.as_ref().is_ok_and(|run| !run.is_unfinished());
        for old in found.runs.iter().rev().filter(ended).skip(HISTORY_LIMIT) {
            if let Some(uid) = &old.uid {
                let _ = self
                    .cluster
                    .delete_object(&self.configmaps_address(Some(&self.configmap_name(&old.id))), uid)
                    .await;
            }
            let _ = disk::remove(&self.workload, &old.id, old.location);
        }
    }
}

/// With `--journal local`, a Forbidden response yields an empty list and the reason.
fn tolerate_forbidden(
    listed: Result<Vec<Value>, ClusterError>,
    location: JournalLocation,
) -> Result<(Vec<Value>, Option<String>), JournalError> {
    match listed {
        Ok(configmaps) => Ok((configmaps, None)),
        Err(error @ ClusterError::Forbidden { .. }) if location == JournalLocation::Local => {
            Ok((Vec::new(), Some(error.to_string())))
        }
        Err(error) => Err(JournalError::Cluster(error)),
    }
}

fn text<'m>(configmap: &'m Value, path: &str) -> &'m str {
    configmap.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

/// Reads the `ConfigMap` of a run.
fn parse_configmap(configmap: &Value, workload: &WorkloadName) -> Option<StoredRun> {
    let id = text(configmap, "/metadata/name").strip_prefix(&format!("kubectl-stateful.{workload}."))?.to_owned();
    let run = Run::read(text(configmap, "/data/plan"), text(configmap, "/data/entries"));
    Some(StoredRun {
        id,
        run,
        location: JournalLocation::Cluster,
        uid: Some(text(configmap, "/metadata/uid").to_owned()),
    })
}

fn local_run((id, run): (String, Result<Run, Unreadable>)) -> StoredRun {
    StoredRun { id, run, location: JournalLocation::Local, uid: None }
}

/// Lists the cluster and local runs of a namespace, sorted by StatefulSet name. Makes one API request. A
/// StatefulSet is left out if none of its runs can be read, because its name is unknown then. Deleted ones are included. The second value is
/// the reason why runs in the cluster could not be read, as in [`StoredRuns`].
///
/// # Errors
/// If they cannot be listed.
pub async fn list_namespace_runs(
    cluster: &Cluster,
    namespace: &Namespace,
    location: JournalLocation,
) -> Result<(Vec<(WorkloadRef, StoredRuns)>, Option<String>), JournalError> {
    let configmaps = Address::new("/api/v1", namespace, "configmaps", None);
    let (configmaps, cluster_unreadable) =
        tolerate_forbidden(cluster.list_labelled(&configmaps, MANAGED_BY, MANAGER).await, location)?;
    let files: Vec<StoredRun> = disk::runs_of_namespace(namespace)?.into_iter().map(local_run).collect();
    let configmap_workload =
        |configmap: &Value| Run::read(text(configmap, "/data/plan"), "").ok().map(|run| run.plan.workload);
    let file_workload = |file: &StoredRun| file.run.as_ref().ok().map(|run| run.plan.workload.clone());
    let mut workloads: Vec<WorkloadRef> =
        configmaps.iter().filter_map(configmap_workload).chain(files.iter().filter_map(file_workload)).collect();
    workloads.sort_by(|one, other| (&one.name, &one.uid).cmp(&(&other.name, &other.uid)));
    workloads.dedup();
    let found = |workload: WorkloadRef| {
        let belongs_to_workload = |configmap: &&Value| {
            configmap.pointer("/metadata/labels").and_then(|labels| labels.get(STATEFULSET_UID_LABEL)?.as_str())
                == Some(workload.uid.as_str())
        };
        let configmaps = configmaps
            .iter()
            .filter(belongs_to_workload)
            .filter_map(|configmap| parse_configmap(configmap, &workload.name))
            .collect();
        let files = files.iter().filter(|file| file_workload(file).as_ref() == Some(&workload)).cloned().collect();
        (workload, StoredRuns::of(configmaps, files, cluster_unreadable.clone()))
    };
    Ok((workloads.into_iter().map(found).collect(), cluster_unreadable.clone()))
}

/// Adds the unfinished runs of each StatefulSet in a snapshot, with one request for each.
pub async fn read_unfinished(cluster: &Cluster, snapshot: &mut Snapshot) {
    for workload in snapshot.workloads.iter().map(WorkloadRef::of).collect::<Vec<_>>() {
        let configmaps = Address::new("/api/v1", &workload.namespace, "configmaps", None);
        let found = cluster
            .list_labelled(&configmaps, STATEFULSET_UID_LABEL, workload.uid.as_str())
            .await
            .map_err(|error| error.to_string());
        let files = disk::runs(&workload).map_err(|error| error.to_string());
        let (configmaps, files) = match (found, files) {
            (Ok(configmaps), Ok(files)) => (configmaps, files),
            (Err(why), _) | (_, Err(why)) => {
                snapshot.record_gap(Gap { resource: Resource::Runs, why, attempted: true });
                continue;
            }
        };
        let stored = configmaps
            .iter()
            .filter_map(|configmap| parse_configmap(configmap, &workload.name))
            .chain(files.into_iter().map(local_run));
        let open = stored.filter_map(|stored| {
            let (summary, possibly_running) = match &stored.run {
                Ok(run) => (run.unfinished_summary()?, run.status() == RunStatus::Open),
                Err(error) => (format!("{}: {error}", stored.id), false),
            };
            Some(UnfinishedRun { workload: workload.uid.clone(), summary, possibly_running })
        });
        snapshot.runs.extend(open);
    }
}

/// An owner reference to the StatefulSet, so that its journals are deleted with it.
pub(super) fn owner_reference(workload: &WorkloadRef) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": workload.name, "uid": workload.uid})
}

/// Entries as they are stored: one per line.
pub(super) fn serialize_entries(entries: &[JournalEntry]) -> String {
    entries.iter().map(to_json_line).collect()
}
