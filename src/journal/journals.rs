//! The journals of one StatefulSet: finds runs, starts new ones, deletes old ones.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::lease::{Lease, TakeOver};
use super::run_journal::Remote;
use super::{Journal, JournalError, RunJournal, STATEFULSET_UID_LABEL, disk, to_json_line};
use crate::cluster::{Address, Cluster, ClusterError};
use crate::model::{Gap, Namespace, Resource, RunState, Snapshot, UnfinishedRun, WorkloadName};
use crate::plan::{Goal, JournalEntry, JournalEvent, Permission, Plan, Run, RunStatus, Unreadable, WorkloadRef};
use crate::planner;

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
    /// When it was created, in seconds of Unix time: by the clock of the API server, since those of laptops differ.
    created: Option<i64>,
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

    /// The newest promotion that was not undone.
    #[must_use]
    pub fn last_promotion(&self) -> Option<&Run> {
        let counts = |run: &&Run| {
            matches!(run.plan.goal, Goal::Promote { .. }) && !matches!(run.status(), RunStatus::Undone { .. })
        };
        self.readable().rfind(counts)
    }

    /// The newest promotion, if it was abandoned after it had changed something. A repair that is abandoned has not removed the
    /// leftovers of the run before it.
    #[must_use]
    pub fn abandoned_promotion(&self) -> Option<&Run> {
        let has_leftovers =
            |run: &Run| run.changes().next().is_some() || matches!(run.plan.goal, Goal::Promote { from: None, .. });
        self.last_promotion().filter(|run| run.status() == RunStatus::Abandoned && has_leftovers(run))
    }

    /// The runs that can be read, oldest first.
    #[must_use]
    pub fn readable(&self) -> impl DoubleEndedIterator<Item = &Run> {
        self.runs.iter().flat_map(|stored| &stored.run)
    }

    fn of(configmaps: Vec<StoredRun>, files: Vec<StoredRun>, cluster_unreadable: Option<String>) -> Self {
        let mut runs: Vec<StoredRun> = configmaps.into_iter().chain(files).collect();
        runs.sort_by(|one, other| (one.created, &one.id).cmp(&(other.created, &other.id)));
        let is_undo = |run: &&Run| matches!(run.plan.goal, Goal::Undo { .. });
        let undos: Vec<Run> = runs.iter().flat_map(|stored| &stored.run).filter(is_undo).cloned().collect();
        for run in runs.iter_mut().flat_map(|stored| &mut stored.run) {
            for undo in &undos {
                run.apply_undo(undo);
            }
        }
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

    /// Locks the StatefulSet and starts the journal of a new run. `undoes` is the run from which an undo was planned.
    ///
    /// # Errors
    /// If the StatefulSet is locked, if another process has written a journal since the plan was made, or if the journal cannot be written.
    pub async fn open(&self, plan: Plan, undoes: Option<&Run>) -> Result<RunJournal<'_>, JournalError> {
        let opened = JournalEntry { at: (self.now)(), author: self.author.clone(), event: JournalEvent::Opened };
        let run = Run { plan, entries: vec![opened] };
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
        let create = async {
            self.cluster.create_object(&self.configmaps_address(None), &configmap).await.map_err(JournalError::Cluster)
        };
        let journal = Box::pin(self.lock(&run, undoes, create)).await?;
        self.prune().await;
        Ok(journal)
    }

    /// Locks the StatefulSet and continues the journal of a run with an event.
    ///
    /// # Errors
    /// If the StatefulSet is locked, or if another process has written a journal since the run was read.
    pub async fn reopen(&self, run: &Run, event: JournalEvent) -> Result<RunJournal<'_>, JournalError> {
        let mut journal = Box::pin(self.lock(run, Some(run), self.read_if_unchanged(run))).await?;
        if let Err(error) = journal.append(vec![event]).await {
            journal.close().await;
            return Err(error);
        }
        Ok(journal)
    }

    /// Fails unless `expected` is unchanged, and no run that is newer is unfinished.
    async fn check_unchanged(&self, expected: Option<&Run>) -> Result<(), JournalError> {
        let found = self.runs().await?;
        let is_expected = |stored: &StoredRun| expected.is_some_and(|run| stored.run.as_ref() == Ok(run));
        let exists = expected.is_none() || found.runs.iter().any(is_expected);
        if exists && found.unfinished().is_none_or(is_expected) { Ok(()) } else { Err(JournalError::TakenOver) }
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

    /// Locks the StatefulSet, reads the journals again under the lock, and opens the journal of `run`.
    async fn lock(
        &self,
        run: &Run,
        expected: Option<&Run>,
        configmap: impl Future<Output = Result<Value, JournalError>>,
    ) -> Result<RunJournal<'_>, JournalError> {
        let lease = match self.location {
            JournalLocation::Local => None,
            JournalLocation::Cluster => {
                let take_over = if self.take_over { TakeOver::Yes } else { TakeOver::No };
                Some(Lease::acquire(self.cluster, &self.workload, &self.author, (self.now)(), take_over).await?)
            }
        };
        let opened = async {
            // Always taken, so that runs with local and cluster journals exclude each other on this machine.
            let file_lock = match disk::lock(&self.workload) {
                // A suspended process keeps its file lock, but has lost the Lease.
                Err(JournalError::Locked { .. }) if self.take_over && lease.is_some() => None,
                locked => Some(locked?),
            };
            self.check_unchanged(expected).await?;
            let file = disk::open(run, self.location)?;
            Ok((file_lock, file, if lease.is_some() { configmap.await? } else { Value::Null }))
        };
        match opened.await {
            Ok((file_lock, file, configmap)) => {
                let remote = lease.map(|lease| self.remote(lease, run, &configmap));
                Ok(RunJournal::new(run.clone(), file, file_lock, remote, self.author.clone(), self.now))
            }
            Err(error) => {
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

    /// Deletes the oldest finished runs. It stops at an error: without the journal of its undo, a run would be unfinished again.
    async fn prune(&self) {
        let Ok(mut found) = self.runs().await else { return };
        found.runs.retain(|stored| stored.run.as_ref().is_ok_and(|run| !run.is_unfinished()));
        for old in found.runs.iter().take(found.runs.len().saturating_sub(HISTORY_LIMIT)) {
            let address = self.configmaps_address(Some(&self.configmap_name(&old.id)));
            if let Some(uid) = &old.uid
                && self.cluster.delete_object(&address, uid).await.is_err()
            {
                return;
            }
            if disk::remove(&self.workload, &old.id, old.location).is_err() {
                return;
            }
        }
    }

    /// The run that blocks other changes, or else an abandoned one that has changed a role.
    async fn unfinished_run(&self) -> Result<Option<UnfinishedRun>, JournalError> {
        let found = self.runs().await?;
        let describe =
            |summary, changes, state| UnfinishedRun { workload: self.workload.uid.clone(), summary, changes, state };
        let Some(stored) = found.unfinished() else {
            let promotion = found.abandoned_promotion().map(|run| {
                let promoted = run.plan.point_of_no_return().is_none() || run.has_started_point_of_no_return();
                (run, RunState::Abandoned { needs_fence: promoted || run.stale_primary_risk().is_some() })
            });
            let latest = found.readable().rfind(|run| !matches!(run.plan.goal, Goal::Undo { .. }));
            let migration =
                latest.filter(|run| run.status() == RunStatus::Abandoned && planner::restored_primary(run).is_some());
            let abandoned = promotion.or(migration
                .filter(|run| matches!(run.plan.goal, Goal::Migrate { .. }))
                .map(|run| (run, RunState::PrimaryEvicted)));
            return Ok(
                abandoned.map(|(run, state)| describe(format!("{} was abandoned", run.plan.goal), Vec::new(), state))
            );
        };
        let run = match &stored.run {
            Ok(run) => run,
            Err(error) => {
                return Ok(Some(describe(
                    format!("{}: {error}", stored.id),
                    vec!["unknown".to_owned()],
                    RunState::NeedsResume,
                )));
            }
        };
        let state = if run.status() == RunStatus::Open && self.lock_conflict(stored.location).await.is_some() {
            RunState::Running
        } else if run.is_before_switchover() || run.is_before_fencing() {
            RunState::NeedsUndo
        } else {
            RunState::NeedsResume
        };
        let changes = run.changes().map(|step| step.effect.to_string()).collect();
        Ok(run.unfinished_summary().map(|summary| describe(summary, changes, state)))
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
        created: text(configmap, "/metadata/creationTimestamp").parse().ok().map(Timestamp::as_second),
    })
}

fn local_run((id, run): (String, Result<Run, Unreadable>)) -> StoredRun {
    let created = run.as_ref().ok().and_then(Run::opened).map(|entry| entry.at.as_second());
    StoredRun { id, run, location: JournalLocation::Local, uid: None, created }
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
pub async fn read_unfinished(cluster: &Cluster, snapshot: &mut Snapshot, now: fn() -> Timestamp) {
    let mut runs = Vec::new();
    for workload in snapshot.workloads.iter().map(WorkloadRef::of).collect::<Vec<_>>() {
        let journals = Journals {
            cluster,
            workload,
            location: JournalLocation::Cluster,
            author: String::new(),
            now,
            take_over: false,
        };
        let why = match journals.unfinished_run().await {
            Ok(run) => {
                runs.extend(run);
                continue;
            }
            Err(JournalError::Cluster(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        return snapshot.record_gap(Gap { resource: Resource::Runs, why, attempted: true });
    }
    snapshot.runs = Some(runs);
}

/// An owner reference to the StatefulSet, so that its journals are deleted with it.
pub(super) fn owner_reference(workload: &WorkloadRef) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": workload.name, "uid": workload.uid})
}

/// Entries as they are stored: one per line.
pub(super) fn serialize_entries(entries: &[JournalEntry]) -> String {
    entries.iter().map(to_json_line).collect()
}
