//! The journals of one StatefulSet: finds runs, starts new ones, deletes old ones.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;

use super::cover::Cover;
use super::lease::{Lease, TakeOver};
use super::retry::Retry;
use super::run_journal::Remote;
use super::storage::Storage;
use super::stored::{StoredRun, StoredRuns, list_runs, parse_configmap, parse_of_predecessor};
use super::{
    Journal, JournalError, MANAGED_BY, MANAGER, RunJournal, STATEFULSET_UID_LABEL,
    SUCCESSOR_UID_LABEL, disk, lease, to_json_line,
};
use crate::cluster::{Api, Cluster, ClusterError, RequestMode, Stopwatch, Stored};
use crate::collect::find_statefulset;
use crate::model::{CreatedObject, Labels, Namespace, PodName, created_labels};
use crate::plan::{Goal, JournalEntry, JournalEvent, Permission, Plan, Run, WorkloadRef};

/// The maximum size of a plan. A `ConfigMap` holds 1 MiB, and needs room for the entries.
/// <https://kubernetes.io/docs/concepts/configuration/configmap/>
const MAX_PLAN_BYTES: usize = 768 << 10;

/// How many finished runs are kept. Restarts are counted separately, because a rolling restart has
/// one run for each member.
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
#[derive(Clone)]
pub struct Journals<'c> {
    pub cluster: &'c Cluster,
    pub workload: WorkloadRef,
    /// The other StatefulSets of its database. Their runs count as well.
    pub others: Vec<WorkloadRef>,
    /// Where they are stored.
    pub location: JournalLocation,
    /// The namespace for journals (`--journal-namespace`); `None` for that of the StatefulSet.
    pub namespace: Option<Namespace>,
    /// The author of entries: `alice@laptop pid 4242`.
    pub author: String,
    /// Returns the current time.
    pub now: fn() -> Timestamp,
    /// Whether to take over the lock of another process (`--take-over`).
    pub take_over: bool,
    /// The member that this command repairs with `debug`.
    pub debugged: Option<PodName>,
}

impl Journals<'_> {
    /// Adds StatefulSets of the same database.
    pub fn include(&mut self, sets: impl IntoIterator<Item = WorkloadRef>) {
        for set in sets {
            if set != self.workload && !self.others.contains(&set) {
                self.others.push(set);
            }
        }
    }

    /// Chooses the StatefulSet of the database whose journal is written.
    pub fn focus(&mut self, set: WorkloadRef) {
        self.others.retain(|other| *other != set);
        let previous = std::mem::replace(&mut self.workload, set);
        self.include([previous]);
    }

    /// Turns to the database of a plan, and to the StatefulSet whose journal it writes.
    pub fn switch_to(&mut self, plan: &Plan) {
        self.workload = plan.workload.clone();
        self.others.clone_from(&plan.others);
    }

    /// The permissions that are needed to keep a journal.
    pub fn permissions(&self) -> Vec<Permission> {
        if self.location == JournalLocation::Local {
            return Vec::new();
        }
        let verbs = |group, resource| {
            ["get", "create", "patch"].map(|verb| Permission::new(verb, group, resource))
        };
        let list = Permission::new("list", "", "configmaps");
        verbs("", "configmaps")
            .into_iter()
            .chain([list])
            .chain(verbs("coordination.k8s.io", "leases"))
            .collect()
    }

    fn storage(&self) -> Storage {
        Storage::of(&self.workload, self.namespace.as_ref())
    }

    /// The namespace of the `ConfigMaps` and the Lease.
    pub fn storage_namespace(&self) -> Namespace {
        self.storage().namespace
    }

    fn configmaps(&self) -> Api<'_, ConfigMap> {
        self.cluster.namespaced(&self.storage_namespace())
    }

    /// The name of the `ConfigMap` of a run of any StatefulSet of the database.
    pub fn configmap_name_of(&self, run: &StoredRun) -> String {
        Storage::of(&run.workload, self.namespace.as_ref()).configmap_name(&run.id)
    }

    /// The name of the `ConfigMap` of a run of this one.
    fn configmap_name(&self, id: &str) -> String {
        self.storage().configmap_name(id)
    }

    /// Reads all runs, in the cluster and on this machine.
    ///
    /// # Errors
    /// If they cannot be listed. Runs that cannot be read are returned with the reason.
    pub async fn runs(&self) -> Result<StoredRuns, JournalError> {
        self.runs_with(&[]).await
    }

    /// Also reads the runs of further StatefulSets.
    ///
    /// # Errors
    /// As [`Self::runs`].
    pub async fn runs_with(&self, further: &[WorkloadRef]) -> Result<StoredRuns, JournalError> {
        let sets = [vec![self.workload.clone()], self.others_with(further)].concat();
        Ok(StoredRuns::merged(
            list_runs(self.cluster, &sets, self.namespace.as_ref(), self.location).await?,
        ))
    }

    /// The other StatefulSets of the database, together with those that a plan has recorded.
    fn others_with(&self, planned: &[WorkloadRef]) -> Vec<WorkloadRef> {
        let mut sets = [&self.others, planned].concat();
        // By name: a StatefulSet that was recreated has the same Lease.
        sets.retain(|set| set.name != self.workload.name);
        sets.sort_by(|left, right| left.name.cmp(&right.name));
        sets.dedup_by(|left, right| left.name == right.name);
        sets
    }

    /// Locks the StatefulSet and starts the journal of a new run. `undoes` is the run from which an
    /// undo was planned.
    ///
    /// # Errors
    /// If the StatefulSet is locked, if another process has written a journal since the plan was
    /// made, or if the journal cannot be written.
    pub async fn open(
        &self,
        plan: Plan,
        undoes: Option<&Run>,
    ) -> Result<RunJournal<'_>, JournalError> {
        let opened = JournalEntry {
            at: (self.now)(),
            author: self.author.clone(),
            event: JournalEvent::Opened,
        };
        let run = Run {
            plan,
            entries: vec![opened],
        };
        let stored_plan = to_json_line(&run.plan);
        if self.location == JournalLocation::Cluster && stored_plan.len() > MAX_PLAN_BYTES {
            return Err(JournalError::TooLarge(stored_plan.len() >> 10));
        }

        let configmap = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            // Without an owner until it has ended: see `RunJournal::close`.
            "metadata": {"name": self.configmap_name(&run.plan.id.0)},
            "data": {"plan": stored_plan.trim_end(), "entries": serialize_entries(&run.entries)},
        });
        let create = async || {
            let labels = self.journal_labels(Box::pin(self.labels(&self.workload)).await?);
            let mut configmap = configmap.clone();
            configmap["metadata"]["labels"] = json!(labels);
            match self.configmaps().create(&configmap).await {
                // The response to an earlier attempt may have been lost.
                Err(ClusterError::Conflict(_)) if run.is_in_pause() => {
                    self.read_if_unchanged(&run).await
                }
                created => {
                    created.map_err(|error| JournalError::Cluster(error).or_denied(&self.workload))
                }
            }
        };
        let create = Retry::opening(&run).send(self.cluster, create);
        let journal = Box::pin(self.lock(&run, undoes, create)).await?;
        self.prune().await;
        Ok(journal)
    }

    /// Sends the creation of the Lease and of a journal as dry runs, with their metadata only.
    ///
    /// # Errors
    /// If the API server would refuse one of them.
    pub async fn dry_run(&self, plan: &Plan) -> Result<(), JournalError> {
        if self.location == JournalLocation::Local {
            return Ok(());
        }
        let storage = self.storage();
        let labels = Box::pin(self.labels(&self.workload)).await?;
        let manifest = |version: &str, kind: &str, name: &str| {
            json!({
                "apiVersion": version,
                "kind": kind,
                "metadata": {"name": name, "labels": labels, "ownerReferences": storage.owners},
            })
        };
        let lock = manifest("coordination.k8s.io/v1", "Lease", &storage.name);
        let mut journal = manifest("v1", "ConfigMap", &self.configmap_name(&plan.id.0));
        journal["metadata"]["labels"] = json!(self.journal_labels(labels.clone()));

        let leases = lease::api(self.cluster, &storage.namespace).with_mode(RequestMode::DryRun);
        let configmaps = self.configmaps().with_mode(RequestMode::DryRun);
        let (locked, written) = tokio::join!(leases.create(&lock), configmaps.create(&journal));
        for answer in [locked.map(drop), written.map(drop)] {
            match answer {
                // The name is compared after admission.
                Ok(()) | Err(ClusterError::Conflict(_)) => {}
                Err(error) => return Err(JournalError::Cluster(error).or_denied(&self.workload)),
            }
        }
        Ok(())
    }

    /// Locks the StatefulSet and continues the journal of a run with an event.
    ///
    /// # Errors
    /// If the StatefulSet is locked, or if another process has written a journal since the run was
    /// read.
    pub async fn reopen(
        &self,
        run: &Run,
        event: JournalEvent,
    ) -> Result<RunJournal<'_>, JournalError> {
        let mut journal = Box::pin(self.lock(run, Some(run), self.read_if_unchanged(run))).await?;
        if let Err(error) = journal.append(vec![event]).await {
            journal.close().await;
            return Err(error);
        }
        Ok(journal)
    }

    /// The unfinished run that keeps this command from changing anything. A run whose member does
    /// not start stays open for `resume` and `undo`, but must not block the repair of that member.
    pub fn blocking<'r>(&self, found: &'r StoredRuns) -> Option<&'r StoredRun> {
        let awaits_repair = |run: &Run| {
            self.debugged.is_some()
                && run.member_not_started() == self.debugged.as_ref()
                && run.plan.debug_target().is_none()
        };
        found
            .unfinished()
            .filter(|stored| !stored.run.as_ref().is_ok_and(awaits_repair))
    }

    /// Fails unless `expected` is unchanged, and no run that is newer is unfinished. Returns the
    /// run that `plan` undoes.
    async fn check_unchanged(
        &self,
        plan: &Plan,
        expected: Option<&Run>,
    ) -> Result<Option<Run>, JournalError> {
        let found = self.runs_with(trusted_others(plan)).await?;
        let is_expected = |stored: &StoredRun| match (&stored.run, expected) {
            (Ok(found), Some(run)) => found.is_same_journal(run),
            _ => false,
        };
        let exists = expected.is_none() || found.runs.iter().any(is_expected);
        if exists && self.blocking(&found).is_none_or(is_expected) {
            let is_undone = |run: &&Run| plan.is_undo() && run.plan.id == *plan.original_run();
            Ok(found.readable().find(is_undone).cloned())
        } else {
            Err(JournalError::TakenOver)
        }
    }

    /// Reads the `ConfigMap` of a run, unless another process has written it since the run was
    /// read.
    async fn read_if_unchanged(&self, run: &Run) -> Result<Stored<ConfigMap>, JournalError> {
        let name = self.configmap_name(&run.plan.id.0);
        let configmap = self
            .configmaps()
            .get(&name)
            .await
            .map_err(JournalError::Cluster)?;
        if let Some(former) = parse_of_predecessor(&configmap, &self.workload, &self.storage()) {
            return self.inherit(run, &former, configmap.version()).await;
        }
        let found = parse_configmap(&configmap, &self.workload, &self.storage())
            .and_then(|stored| stored.run.ok());
        if found.is_some_and(|found| found.is_same_journal(run)) {
            Ok(configmap)
        } else {
            Err(JournalError::TakenOver)
        }
    }

    /// Stores a run as one of this StatefulSet. `former` is its journal with the uid of a deleted
    /// one, at the resource version `version`.
    async fn inherit(
        &self,
        run: &Run,
        former: &StoredRun,
        version: &str,
    ) -> Result<Stored<ConfigMap>, JournalError> {
        let is_unchanged = |found: &Run| found.entries == run.entries;
        if !former.run.as_ref().is_ok_and(is_unchanged) {
            return Err(JournalError::TakenOver);
        }
        let patch = json!({
            "metadata": {
                "resourceVersion": version,
                "labels": {STATEFULSET_UID_LABEL: self.workload.uid},
            },
            "data": {"plan": to_json_line(&run.plan).trim_end()},
        });
        let configmap = self
            .configmaps()
            .patch(&self.configmap_name(&former.id), &patch)
            .await
            .map_err(JournalError::Cluster)?;
        // The old copy would vouch for a journal that somebody resets to that state.
        disk::remove(&former.workload, &former.id, former.location)?;
        Ok(configmap)
    }

    /// Returns the error that locking would report; `None` if the lock is free or the Lease is
    /// unreadable.
    pub async fn lock_conflict(&self, run: &StoredRun) -> Option<JournalError> {
        match run.location {
            JournalLocation::Local => disk::lock(&run.workload).err(),
            JournalLocation::Cluster => {
                let storage = Storage::of(&run.workload, self.namespace.as_ref());
                Lease::lock_conflict(self.cluster, &storage, (self.now)()).await
            }
        }
    }

    /// Whether the process of a run has a file lock that this one cannot take over: that needs a
    /// Lease on both sides.
    pub fn is_blocked_by_file_lock(&self, run: &StoredRun) -> bool {
        [self.location, run.location].contains(&JournalLocation::Local)
            && matches!(disk::lock(&run.workload), Err(JournalError::Locked { .. }))
    }

    /// The labels of the journals and the Lease of a StatefulSet.
    async fn labels(&self, set: &WorkloadRef) -> Result<Labels, JournalError> {
        let found = find_statefulset(self.cluster, set)
            .await
            .map_err(JournalError::Cluster)?;
        if let Some(workload) = found {
            return Ok(created_labels(
                &workload,
                CreatedObject::Other,
                &Labels::new(),
            ));
        }

        // An interrupted run has deleted the StatefulSet to recreate it. Its Lease was admitted.
        let storage = Storage::of(set, self.namespace.as_ref());
        let lease = lease::api(self.cluster, &storage.namespace)
            .find(&storage.name)
            .await
            .map_err(JournalError::Cluster)?;
        let mut labels = lease
            .and_then(|lease| lease.metadata.labels.clone())
            .unwrap_or_default();
        labels.remove(SUCCESSOR_UID_LABEL);
        labels.insert(MANAGED_BY.to_owned(), MANAGER.to_owned());
        Ok(labels)
    }

    /// Adds those that only a new journal has.
    fn journal_labels(&self, mut labels: Labels) -> Labels {
        labels.insert(
            STATEFULSET_UID_LABEL.to_owned(),
            self.workload.uid.0.clone(),
        );
        labels.extend(Cover::of_new_run().labels());
        labels
    }

    async fn acquire(&self, set: &WorkloadRef) -> Result<Option<Lease>, JournalError> {
        if self.location == JournalLocation::Local {
            return Ok(None);
        }
        let take_over = if self.take_over {
            TakeOver::Yes
        } else {
            TakeOver::No
        };
        let storage = Storage::of(set, self.namespace.as_ref());
        let labels = Box::pin(self.labels(set)).await?;
        Lease::acquire(
            self.cluster,
            &storage,
            &labels,
            &self.author,
            (self.now)(),
            take_over,
        )
        .await
        .map(Some)
        .map_err(|error| error.or_denied(set))
    }

    /// Locks the StatefulSet, reads the journals again under the lock, and opens the journal of
    /// `run`.
    async fn lock(
        &self,
        run: &Run,
        expected: Option<&Run>,
        configmap: impl Future<Output = Result<Stored<ConfigMap>, JournalError>>,
    ) -> Result<RunJournal<'_>, JournalError> {
        let waiting = Stopwatch::start();
        let retry = Retry::opening(run);
        let check_unchanged = async || self.check_unchanged(&run.plan, expected).await;
        // A process that has written its journal meanwhile is alive. Without its lock it would
        // stop, and this process would not continue in its place.
        if self.take_over {
            retry.send(self.cluster, &check_unchanged).await?;
        }
        let acquire = async || self.acquire(&self.workload).await;
        let lease = retry.send(self.cluster, acquire).await?;

        let mut other_leases = Vec::new();
        let opened = async {
            // The other StatefulSets are locked only until the journal exists. From then on, the
            // unfinished run blocks changes to them.
            for set in self.others_with(trusted_others(&run.plan)) {
                let acquire = async || self.acquire(&set).await;
                other_leases.extend(retry.send(self.cluster, acquire).await?);
            }
            // The file lock is always taken, so that runs with local and cluster journals exclude
            // each other on this machine.
            let file_lock = match disk::lock(&self.workload) {
                // A suspended process keeps its file lock, but has lost the Lease.
                Err(JournalError::Locked { .. }) if self.take_over && lease.is_some() => None,
                locked => Some(locked?),
            };

            let undone = retry.send(self.cluster, &check_unchanged).await?;
            if waiting.was_suspended() {
                return Err(JournalError::Suspended);
            }

            let file = disk::open(run, self.location)?;
            let configmap = if lease.is_some() {
                configmap.await?
            } else {
                Stored::default()
            };
            Ok((file_lock, file, configmap, undone))
        };
        let opened = opened.await;
        for other in other_leases {
            other.release(self.cluster).await;
        }

        match opened {
            Ok((file_lock, file, configmap, undone)) => {
                let remote = lease.map(|lease| self.remote(lease, run, &configmap));
                Ok(RunJournal::new(
                    run.clone(),
                    undone,
                    file,
                    file_lock,
                    remote,
                    self.author.clone(),
                    self.now,
                ))
            }
            Err(error) => {
                if let Some(lease) = lease {
                    lease.release(self.cluster).await;
                }
                Err(error)
            }
        }
    }

    fn remote(&self, lease: Lease, run: &Run, configmap: &Stored<ConfigMap>) -> Remote<'_> {
        let name = self.configmap_name(&run.plan.id.0);
        let version = configmap.version().to_owned();
        Remote {
            cluster: self.cluster,
            configmaps: self.configmaps(),
            storage: self.storage(),
            name,
            version,
            lease,
        }
    }

    /// Passes the journals and the Lease on to the StatefulSet that has replaced this one. Its
    /// deletion has orphaned them.
    ///
    /// # Errors
    /// If they cannot be changed.
    pub async fn pass_on(&self, successor: &WorkloadRef) -> Result<(), JournalError> {
        let storage = Storage::of(successor, self.namespace.as_ref());
        let patch = json!({
            "metadata": {
                "labels": {SUCCESSOR_UID_LABEL: successor.uid},
                "ownerReferences": storage.owners,
            },
        });

        // The newest first: without the journal of its undo, a run would be unfinished again.
        let own = self
            .runs()
            .await?
            .runs
            .into_iter()
            .rev()
            .filter(|stored| stored.workload.name == successor.name && stored.uid.is_some());
        for stored in own {
            self.configmaps()
                .patch(&self.configmap_name(&stored.id), &patch)
                .await
                .map_err(JournalError::Cluster)?;
        }

        lease::api(self.cluster, &storage.namespace)
            .patch(&storage.name, &patch)
            .await
            .map_err(JournalError::Cluster)?;
        Ok(())
    }

    /// Deletes the oldest finished runs. It stops at an error: without the journal of its undo, a
    /// run would be unfinished again.
    async fn prune(&self) {
        let Ok(mut found) = self.runs().await else {
            return;
        };
        // A repair needs the journal of an abandoned promotion.
        let needed = found.abandoned_promotion().map(|run| run.plan.id.0.clone());
        found.runs.retain(|stored| {
            stored.workload.name == self.workload.name
                && stored.run.as_ref().is_ok_and(|run| !run.is_unfinished())
        });

        let is_restart = |stored: &&StoredRun| {
            let original = stored.run.as_ref().ok().map(|run| run.plan.original_run());
            let mut goals = found
                .readable()
                .filter(|run| Some(&run.plan.id) == original)
                .map(|run| &run.plan.goal);
            goals.any(|goal| matches!(goal, Goal::Restart { .. } | Goal::Rollout { .. }))
        };
        let (restarts, others): (Vec<_>, Vec<_>) = found.runs.iter().partition(is_restart);
        let oldest = [&restarts, &others].into_iter().flat_map(|runs| {
            runs.iter()
                .take(runs.len().saturating_sub(HISTORY_LIMIT))
                .take_while(|old| Some(&old.id) != needed.as_ref())
        });

        for old in oldest {
            if let Some(uid) = &old.uid
                && self
                    .configmaps()
                    .delete(&self.configmap_name(&old.id), uid)
                    .await
                    .is_err()
            {
                return;
            }
            if disk::remove(&old.workload, &old.id, old.location).is_err() {
                return;
            }
        }
    }
}

/// The other StatefulSets that a plan may lock. A foreign one could name those of another database.
fn trusted_others(plan: &Plan) -> &[WorkloadRef] {
    if plan.is_foreign() {
        return &[];
    }
    &plan.others
}

/// Entries as they are stored: one per line.
pub(super) fn serialize_entries(entries: &[JournalEntry]) -> String {
    entries.iter().map(to_json_line).collect()
}
