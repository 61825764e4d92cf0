//! Reads the stored runs of StatefulSets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use k8s_openapi::api::core::v1::ConfigMap;

use super::cover::Cover;
use super::disk::LoadedRun;
use super::journals::serialize_entries;
use super::storage::Storage;
use super::{
    JournalError, JournalLocation, MANAGED_BY, MANAGER, STATEFULSET_UID_LABEL, SUCCESSOR_UID_LABEL,
    disk, read_run, to_json_line,
};
use crate::cluster::{Cluster, ClusterError, Stored};
use crate::model::{Namespace, PodName, Uid, is_name, standalone_claim};
use crate::plan::{
    Goal, JournalEntry, JournalEvent, NewerFormat, Outcome, Progress, Run, RunId, RunStatus,
    Unreadable, WorkloadRef,
};

/// The most steps or phases of a foreign run. The work to analyse a run grows with their square.
const MAX_STEPS: usize = 2000;

#[derive(Clone, Debug)]
pub struct StoredRun {
    pub id: String,
    /// The run, or why it cannot be read.
    pub run: Result<Run, Unreadable>,
    /// Where it is stored.
    pub location: JournalLocation,
    /// The StatefulSet whose journal it is.
    pub workload: WorkloadRef,
    /// The `ConfigMap`'s uid.
    pub(super) uid: Option<String>,
    /// When it was created, in seconds of Unix time: by the clock of the API server, since those of
    /// laptops differ.
    created: Option<i64>,
    /// What its cover says.
    outcome: Outcome,
}

impl StoredRun {
    /// Whether it blocks other changes. A journal that is damaged or forged does.
    pub fn is_unfinished(&self) -> bool {
        match &self.run {
            Ok(run) => run.is_unfinished(),
            Err(Unreadable::Newer(newer)) => newer.outcome == Outcome::Open,
            Err(Unreadable::Broken(_) | Unreadable::Invalid(_)) => true,
        }
    }

    /// The file that it has if it is local.
    pub fn local_file(&self) -> Option<PathBuf> {
        disk::local_file(&self.workload, &self.id).ok()
    }

    /// Set if a later version has written it.
    pub fn newer_format(&self) -> Option<&NewerFormat> {
        if let Err(Unreadable::Newer(newer)) = &self.run {
            Some(newer)
        } else {
            None
        }
    }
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
    /// The newest run that blocks other changes.
    pub fn unfinished(&self) -> Option<&StoredRun> {
        self.runs.iter().rfind(|stored| stored.is_unfinished())
    }

    /// The last run of a later version that has followed the run `id`, and was not undone. Nothing
    /// tells what it has changed.
    pub fn unknown_run_after(&self, id: &RunId) -> Option<&StoredRun> {
        let mut later = self.runs.iter().rev().take_while(|one| one.id != id.0);
        later.find(|one| one.newer_format().is_some() && one.outcome != Outcome::Undone)
    }

    /// The newest promotion that was not undone.
    pub fn last_promotion(&self) -> Option<&Run> {
        self.promotions().next_back()
    }

    /// The member that the newest promotion may have made the primary.
    pub fn last_promoted(&self) -> Option<&PodName> {
        let run = self
            .promotions()
            .rfind(|run| run.has_started_point_of_no_return())?;
        if self.unknown_run_after(&run.plan.id).is_some() {
            return None;
        }
        run.plan.new_primary()
    }

    /// For each member, the newest promotion that has fenced it. Only the cluster shows whether
    /// the fence still exists: even an undo may leave it.
    pub fn last_fencing(&self) -> BTreeMap<PodName, Run> {
        let mut newest = BTreeMap::new();
        for run in self.readable() {
            for member in run.fenced_by_promotion() {
                newest.insert(member.clone(), run.clone());
            }
        }
        newest
    }

    /// The members that were last fenced only to read their positions. Any other fence may keep a
    /// second cluster from starting.
    pub fn fenced_for_reading(&self) -> BTreeSet<PodName> {
        let mut members = BTreeSet::new();
        for run in self.readable() {
            for (step, member) in run.plan.fences() {
                if run.progress(step) == Progress::Waiting {
                    continue;
                }
                if run.plan.goal == Goal::ReadPositions {
                    members.insert(member.clone());
                } else {
                    members.remove(member);
                }
            }
        }
        members
    }

    fn promotions(&self) -> impl DoubleEndedIterator<Item = &Run> {
        let counts = |run: &&Run| {
            run.plan.new_primary().is_some() && !matches!(run.status(), RunStatus::Undone { .. })
        };
        self.readable().filter(counts)
    }

    /// The newest promotion, if it was abandoned after it had changed something. A repair that is
    /// abandoned has not removed the leftovers of the run before it, so that run is returned if
    /// there is one.
    pub fn abandoned_promotion(&self) -> Option<&Run> {
        let is_repair = |run: &&Run| matches!(run.plan.goal, Goal::Promote { from: None, .. });
        let abandoned = || {
            self.promotions()
                .rev()
                .take_while(|run| run.status() == RunStatus::Abandoned)
        };
        if let Some(run) = abandoned().find(|run| !is_repair(run))
            && run.changes().next().is_some()
        {
            return Some(run);
        }
        abandoned().next().filter(is_repair)
    }

    /// The runs that can be read, oldest first.
    pub fn readable(&self) -> impl DoubleEndedIterator<Item = &Run> {
        self.runs.iter().flat_map(|stored| &stored.run)
    }

    /// Marks the runs as foreign that are unfinished because the journal of their undo is deleted
    /// or replaced.
    fn distrust_revived(&mut self) -> Result<(), JournalError> {
        let own: BTreeSet<_> = self
            .readable()
            .filter(|run| !run.is_foreign())
            .map(|run| run.plan.id.clone())
            .collect();
        for run in self.runs.iter_mut().flat_map(|stored| &mut stored.run) {
            if run.is_foreign() || !run.is_unfinished() {
                continue;
            }
            let undos = disk::started_undos(run)?;
            if undos.iter().any(|undo| !own.contains(&undo.plan.id)) {
                run.plan.distrust();
            }
        }
        Ok(())
    }

    /// Combines the runs of the StatefulSets of one database.
    pub(super) fn merged(parts: Vec<Self>) -> Self {
        let cluster_unreadable = parts
            .first()
            .and_then(|part| part.cluster_unreadable.clone());
        let mut runs: Vec<StoredRun> = parts.into_iter().flat_map(|part| part.runs).collect();
        sort_oldest_first(&mut runs);
        Self {
            runs,
            cluster_unreadable,
        }
    }

    fn of(
        configmaps: Vec<StoredRun>,
        files: Vec<StoredRun>,
        cluster_unreadable: Option<String>,
    ) -> Self {
        let mut runs: Vec<StoredRun> = configmaps.into_iter().chain(files).collect();
        sort_oldest_first(&mut runs);

        let is_undo = |run: &&Run| run.plan.is_undo();
        let undos: Vec<Run> = runs
            .iter()
            .flat_map(|stored| &stored.run)
            .filter(is_undo)
            .cloned()
            .collect();
        for run in runs.iter_mut().flat_map(|stored| &mut stored.run) {
            for undo in &undos {
                run.apply_undo(undo);
            }
        }
        apply_newer_undos(&mut runs);
        Self {
            runs,
            cluster_unreadable,
        }
    }
}

/// Ends the runs that a later version has undone. The journal of that undo cannot be read, but it
/// has left the outcome on the cover of its run.
fn apply_newer_undos(runs: &mut [StoredRun]) {
    let mut next_newer: Option<RunId> = None;
    for stored in runs.iter_mut().rev() {
        if stored.newer_format().is_some() && is_name(&stored.id) {
            next_newer = Some(RunId(stored.id.clone()));
        }
        let (Ok(run), Some(by)) = (&mut stored.run, &next_newer) else {
            continue;
        };
        let event = match stored.outcome {
            Outcome::Undone => JournalEvent::Undone { by: by.clone() },
            Outcome::Abandoned => JournalEvent::Abandoned,
            Outcome::Open | Outcome::Done => continue,
        };
        if run.outcome() != stored.outcome
            && let Some(last) = run.entries.last().cloned()
        {
            run.entries.push(JournalEntry { event, ..last });
        }
    }
}

/// Adds what its cover says to a journal of a later version.
fn with_cover(run: Result<Run, Unreadable>, cover: &Cover) -> Result<Run, Unreadable> {
    let Err(Unreadable::Newer(newer)) = run else {
        return run;
    };
    Err(Unreadable::Newer(NewerFormat {
        version: cover.version.clone(),
        outcome: cover.outcome,
        ..newer
    }))
}

fn sort_oldest_first(runs: &mut [StoredRun]) {
    runs.sort_by(|left, right| (left.created, &left.id).cmp(&(right.created, &right.id)));
}

/// Reads the runs of StatefulSets of one namespace, in the cluster and on this machine, with one
/// request. `other` is the namespace for journals, if there is one.
///
/// # Errors
/// If they cannot be listed. Runs that cannot be read are returned with the reason.
pub async fn list_runs(
    cluster: &Cluster,
    workloads: &[WorkloadRef],
    other: Option<&Namespace>,
    location: JournalLocation,
) -> Result<Vec<StoredRuns>, JournalError> {
    let Some(first) = workloads.first() else {
        return Ok(Vec::new());
    };
    let listing = Listing::read(cluster, &first.namespace, other, location).await?;
    listing.runs(workloads)
}

/// The journals in the cluster for one namespace.
pub struct Listing<'a> {
    namespace: &'a Namespace,
    /// The namespace for journals, if there is one.
    other: Option<&'a Namespace>,
    configmaps: Vec<Stored<ConfigMap>>,
    /// Why they could not be listed, if the journals on this machine suffice.
    unreadable: Option<String>,
}

impl<'a> Listing<'a> {
    /// Sends one request.
    ///
    /// # Errors
    /// If the journals cannot be listed.
    pub async fn read(
        cluster: &Cluster,
        namespace: &'a Namespace,
        other: Option<&'a Namespace>,
        location: JournalLocation,
    ) -> Result<Self, JournalError> {
        let api = cluster.namespaced::<ConfigMap>(other.unwrap_or(namespace));
        let (configmaps, unreadable) = match api.list_labelled(MANAGED_BY, MANAGER).await {
            Ok(configmaps) => (configmaps, None),
            Err(error @ ClusterError::Forbidden { .. }) if location == JournalLocation::Local => {
                (Vec::new(), Some(error.to_string()))
            }
            Err(error) => return Err(JournalError::Cluster(error)),
        };
        Ok(Self {
            namespace,
            other,
            configmaps,
            unreadable,
        })
    }

    /// The runs of each StatefulSet, with those on this machine.
    ///
    /// # Errors
    /// If the journals on this machine cannot be listed.
    pub fn runs(&self, workloads: &[WorkloadRef]) -> Result<Vec<StoredRuns>, JournalError> {
        let configmaps = &self.configmaps;
        let runs_of = |workload: &WorkloadRef| -> Result<StoredRuns, JournalError> {
            let storage = Storage::of(workload, self.other);
            let own = configmaps.iter().filter(|configmap| {
                configmap.label(STATEFULSET_UID_LABEL) == Some(workload.uid.as_str())
            });
            let own = own.filter_map(|configmap| parse_configmap(configmap, workload, &storage));
            let in_cluster = own
                .chain(runs_of_predecessors(configmaps, workload, &storage))
                .chain(inherited_runs(configmaps, workload, workloads, &storage))
                .collect();
            let on_disk = disk::runs(workload)?
                .into_iter()
                .map(|loaded| local_run(workload, loaded))
                .collect();
            let mut found = StoredRuns::of(in_cluster, on_disk, self.unreadable.clone());
            found.distrust_revived()?;
            Ok(found)
        };
        workloads.iter().map(runs_of).collect()
    }

    /// The PVCs that have runs of their own.
    pub fn standalone_sets(&self) -> Vec<WorkloadRef> {
        let mut found = Vec::new();
        for configmap in &self.configmaps {
            if configmap.name().contains(".pvc.")
                && let Ok(run) = Run::read(configmap.value("plan"), "")
                && let Some(claim) = standalone_claim(run.plan.workload.name.as_str())
            {
                let set = WorkloadRef::of_claim(self.namespace, claim);
                if !found.contains(&set) {
                    found.push(set);
                }
            }
        }
        found
    }
}

/// Reads the journal of an earlier StatefulSet with the name of `workload`.
pub(super) fn parse_of_predecessor(
    configmap: &Stored<ConfigMap>,
    workload: &WorkloadRef,
    storage: &Storage,
) -> Option<StoredRun> {
    let uid = configmap.label(STATEFULSET_UID_LABEL)?;
    if uid == workload.uid.as_str() || !is_name(uid) {
        return None;
    }
    let predecessor = WorkloadRef {
        uid: uid.into(),
        ..workload.clone()
    };
    parse_configmap(configmap, &predecessor, storage)
        .filter(|stored| stored.run.is_ok() || stored.newer_format().is_some())
}

/// The runs of earlier StatefulSets of the same name that count for this one: the history that a
/// recreation has passed on, and a recreation that was interrupted before that.
fn runs_of_predecessors(
    configmaps: &[Stored<ConfigMap>],
    workload: &WorkloadRef,
    storage: &Storage,
) -> Vec<StoredRun> {
    let mut passed_on = Vec::new();
    let mut others = Vec::new();
    for configmap in configmaps {
        let Some(stored) = parse_of_predecessor(configmap, workload, storage) else {
            continue;
        };
        if configmap.label(SUCCESSOR_UID_LABEL) == Some(workload.uid.as_str()) {
            passed_on.push(stored);
        } else {
            others.push(stored);
        }
    }

    let mut runs = StoredRuns::of(others, Vec::new(), None).runs;
    runs.retain(|stored| stored.run.as_ref().is_ok_and(Run::has_replaced_statefulset));
    runs.extend(passed_on);
    runs
}

/// The runs that were unfinished when somebody else deleted their StatefulSet. Their holds and
/// half-replaced PVCs have outlasted it, so they become runs of `workload`, which has its name.
/// `current` are the StatefulSets that exist now.
fn inherited_runs(
    configmaps: &[Stored<ConfigMap>],
    workload: &WorkloadRef,
    current: &[WorkloadRef],
    storage: &Storage,
) -> Vec<StoredRun> {
    let left: Vec<StoredRun> = configmaps
        .iter()
        .filter(|configmap| configmap.label(SUCCESSOR_UID_LABEL).is_none())
        .filter_map(|configmap| parse_of_predecessor(configmap, workload, storage))
        .collect();
    // An unfinished undo needs the run that it reverts.
    let unfinished: BTreeSet<_> = StoredRuns::of(left.clone(), Vec::new(), None)
        .readable()
        .filter(|run| run.is_unfinished())
        .map(|run| run.plan.original_run().clone())
        .collect();

    let inherit = |stored: StoredRun| {
        if stored.newer_format().is_some() {
            return stored.is_unfinished().then_some(stored);
        }
        let run = stored.run.as_ref().ok()?;
        if run.plan.is_recreation() || !unfinished.contains(run.plan.original_run()) {
            return None;
        }
        Some(StoredRun {
            run: as_run_of(run, workload, current),
            workload: workload.clone(),
            ..stored
        })
    };
    left.into_iter().filter_map(inherit).collect()
}

/// Gives the StatefulSets of a run the uids of the `current` ones with their names. Its pods, PVCs
/// and PVs keep theirs.
fn as_run_of(
    run: &Run,
    workload: &WorkloadRef,
    current: &[WorkloadRef],
) -> Result<Run, Unreadable> {
    let mut plan = to_json_line(&run.plan);
    for planned in run.plan.statefulsets() {
        if let Some(successor) = current.iter().find(|set| set.name == planned.name) {
            plan = plan.replace(
                to_json_line(planned).trim_end(),
                to_json_line(successor).trim_end(),
            );
        }
    }
    let entries = serialize_entries(&run.entries);
    read_run(workload, &run.plan.id.0, &plan, &entries)
}

/// Finds the StatefulSets of a namespace that an unfinished run may have deleted.
///
/// # Errors
/// If the journals cannot be listed.
pub async fn unfinished_recreations(
    cluster: &Cluster,
    namespace: &Namespace,
    other: Option<&Namespace>,
) -> Result<Vec<WorkloadRef>, ClusterError> {
    let api = cluster.namespaced::<ConfigMap>(other.unwrap_or(namespace));
    let configmaps = api.list_labelled(MANAGED_BY, MANAGER).await?;
    let plans = configmaps
        .iter()
        .filter_map(|configmap| Run::read(configmap.value("plan"), "").ok());
    let names: BTreeSet<_> = plans
        .filter(|run| run.plan.is_recreation())
        .map(|run| run.plan.workload.name)
        .collect();

    let deleted = names.into_iter().filter_map(|name| {
        let absent = WorkloadRef {
            namespace: namespace.clone(),
            name,
            uid: Uid::default(),
        };
        runs_of_predecessors(&configmaps, &absent, &Storage::of(&absent, other)).pop()
    });
    Ok(deleted.map(|stored| stored.workload).collect())
}

/// Reads the `ConfigMap` of a run; `None` if it has another name.
pub(super) fn parse_configmap(
    configmap: &Stored<ConfigMap>,
    workload: &WorkloadRef,
    storage: &Storage,
) -> Option<StoredRun> {
    let id = configmap
        .name()
        .strip_prefix(&storage.name)?
        .strip_prefix('.')?;
    let cover = Cover::read(configmap.metadata.labels.as_ref()?);
    let (plan, entries) = (configmap.value("plan"), configmap.value("entries"));
    let run = read_run(workload, id, plan, entries).and_then(with_origin);
    Some(StoredRun {
        id: id.to_owned(),
        run: with_cover(run, &cover),
        outcome: cover.outcome,
        location: JournalLocation::Cluster,
        workload: workload.clone(),
        uid: Some(configmap.uid().to_owned()),
        created: configmap
            .metadata
            .creation_timestamp
            .as_ref()
            .map(|time| time.0.as_second()),
    })
}

/// Decides the origin of a run in the cluster. Every such run passes here before it is used.
fn with_origin(mut run: Run) -> Result<Run, Unreadable> {
    if disk::has_recorded(&run)? && !run.is_foreign() {
        return Ok(run);
    }
    if run.plan.step_count().max(run.plan.phases.len()) > MAX_STEPS {
        return Err(Unreadable::Invalid(format!(
            "it has more than {MAX_STEPS} steps"
        )));
    }
    run.plan.distrust();
    match run.plan.misplaced_text() {
        Some(text) => Err(Unreadable::Invalid(format!("{text} is not a valid name"))),
        None => Ok(run),
    }
}

fn local_run(workload: &WorkloadRef, loaded: LoadedRun) -> StoredRun {
    let opened = loaded.run.as_ref().ok().and_then(Run::opened);
    let created = opened.map(|entry| entry.at.as_second());
    StoredRun {
        id: loaded.id,
        run: with_cover(loaded.run, &loaded.cover),
        outcome: loaded.cover.outcome,
        location: JournalLocation::Local,
        workload: workload.clone(),
        uid: None,
        created: created.or(loaded.modified),
    }
}
