//! Finds the stored runs of a database, or of a namespace.

use std::collections::BTreeMap;

use itertools::Itertools;

use crate::cluster::{Cluster, Scope};
use crate::collect::read_statefulsets;
use crate::failure::{Failure, FailureKind};
use crate::journal::{JournalLocation, Journals, Listing, StoredRuns};
use crate::model::Namespace;
use crate::phrase::{self, kubectl, text};
use crate::plan::{Run, RunStatus, WorkloadRef};
use crate::terminal::Ui;
use crate::workflow::context::Context;
use crate::workflow::hints::{warn_unreadable_journals, with_unreadable_hint};
use crate::workflow::target::{Name, Target, Wanted, deleted_by_runs};

/// Opens the journals of a StatefulSet.
pub(crate) async fn open_journals<'c>(
    workload: WorkloadRef,
    location: JournalLocation,
    context: &Context,
    cluster: &'c Cluster,
) -> Journals<'c> {
    Journals {
        cluster,
        workload,
        others: Vec::new(),
        location,
        namespace: context.namespaces.of_journals.clone(),
        author: current_author(cluster).await,
        now: context.now,
        take_over: false,
        debugged: None,
    }
}

/// The user and process that run this command: `alice@laptop pid 4242`.
async fn current_author(cluster: &Cluster) -> String {
    // API servers before 1.28 do not return the name of the user.
    // <https://kubernetes.io/docs/reference/access-authn-authz/authentication/#self-subject-review>
    let local = || {
        ["USER", "USERNAME"]
            .iter()
            .find_map(|name| std::env::var(name).ok())
            .unwrap_or_default()
    };
    let user = cluster.user().await.unwrap_or_else(|_| local());
    format!("{user}@{} pid {}", hostname(), std::process::id())
}

/// The host name of this machine.
fn hostname() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname")
        .ok()
        .map(|name| name.trim().to_owned());
    name.or_else(|| std::env::var("COMPUTERNAME").ok())
        .unwrap_or_else(|| "this machine".to_owned())
}

/// Opens the journals of the database with this name, or else of the one with an unfinished run.
pub(crate) async fn find_journals<'c>(
    names: &[String],
    location: JournalLocation,
    context: &Context,
    cluster: &'c Cluster,
) -> Result<Journals<'c>, Failure> {
    let scope = Scope::One(context.namespaces.one(cluster)?);
    let sets = if Name::all(names)?.is_empty() {
        vec![single_unfinished_workload(
            all_runs(&scope, location, context, cluster).await?,
        )?]
    } else {
        let name = Name::one(names)?.or_claim();
        match Box::pin(Target::find(&name, Wanted::Database, context, cluster)).await {
            Ok(target) => target.sets.iter().map(WorkloadRef::of).collect(),
            // Its run has deleted it.
            Err(failure) if failure.kind == FailureKind::Locked => {
                let mut deleted = deleted_by_runs(context, cluster, &scope).await.into_iter();
                let is_named = |set: &WorkloadRef| set.name == name.name || set.name == name.stem();
                vec![deleted.find(is_named).ok_or(failure)?]
            }
            Err(failure) => return Err(failure),
        }
    };
    let mut journals = open_journals(sets[0].clone(), location, context, cluster).await;
    journals.include(sets);
    Ok(journals)
}

/// Finds the one StatefulSet with an unfinished run.
fn single_unfinished_workload(
    workloads: Vec<(WorkloadRef, StoredRuns)>,
) -> Result<WorkloadRef, Failure> {
    let mut open: Vec<WorkloadRef> = workloads
        .into_iter()
        .filter(|(_, found)| found.unfinished().is_some())
        .map(|(workload, _)| workload)
        .collect();
    let names: Vec<String> = open
        .iter()
        .map(|workload| workload.name.to_string())
        .collect();
    match (open.pop(), names.as_slice()) {
        (Some(only), [_]) => Ok(only),
        (None, _) => Err(Failure::new(
            FailureKind::Usage,
            "no run of this namespace is unfinished",
        )
        .hint(text!(
            "pass -n for another namespace, or a StatefulSet; {} lists all runs",
            kubectl("stateful history", &[])
        ))),
        (Some(_), several) => Err(Failure::new(
            FailureKind::Usage,
            format!(
                "several StatefulSets have an unfinished run: {}",
                phrase::list(several)
            ),
        )
        .hint("specify one of them")),
    }
}

/// The runs in one namespace, or in each one that has a StatefulSet.
pub(crate) async fn all_runs(
    scope: &Scope,
    location: JournalLocation,
    context: &Context,
    cluster: &Cluster,
) -> Result<Vec<(WorkloadRef, StoredRuns)>, Failure> {
    let sets: Vec<_> = read_statefulsets(cluster, scope)
        .await?
        .workloads
        .iter()
        .map(WorkloadRef::of)
        .collect();
    if let Scope::One(namespace) = scope {
        return runs_in_namespace(namespace, sets, location, context, cluster).await;
    }

    let by_namespace = sets
        .into_iter()
        .into_group_map_by(|set| set.namespace.clone());
    let mut found = Vec::new();
    let mut failures = Vec::new();
    let namespaces = by_namespace.len();
    for (namespace, sets) in BTreeMap::from_iter(by_namespace) {
        match runs_in_namespace(&namespace, sets, location, context, cluster).await {
            Ok(runs) => found.extend(runs),
            Err(failure) if failures.len() + 1 == namespaces => return Err(failure),
            Err(failure) => failures.push((namespace, failure)),
        }
    }
    for (namespace, failure) in failures {
        context.ui.warn(&text!(
            "the runs in {namespace} are unknown: {}",
            failure.message
        ));
    }
    Ok(found)
}

/// The runs of the StatefulSets of one namespace. The number of requests does not depend on their
/// number.
async fn runs_in_namespace(
    namespace: &Namespace,
    mut workloads: Vec<WorkloadRef>,
    location: JournalLocation,
    context: &Context,
    cluster: &Cluster,
) -> Result<Vec<(WorkloadRef, StoredRuns)>, Failure> {
    let mut deleted = deleted_by_runs(context, cluster, &Scope::One(namespace.clone())).await;
    deleted.retain(|set| workloads.iter().all(|existing| existing.name != set.name));
    workloads.extend(deleted);

    let of_journals = context.namespaces.of_journals.as_ref();
    let listing = Listing::read(cluster, namespace, of_journals, location).await?;
    workloads.extend(listing.standalone_sets());
    let found = listing.runs(&workloads)?;
    warn_unreadable_journals(
        &context.ui,
        found
            .first()
            .and_then(|found| found.cluster_unreadable.as_deref()),
    );

    let mut found: Vec<_> = workloads
        .into_iter()
        .zip(found)
        .filter(|(_, found)| !found.runs.is_empty())
        .collect();
    found.sort_by(|(left, _), (right, _)| left.name.cmp(&right.name));
    Ok(found)
}

/// What a run is selected for, as a message says it.
#[derive(Clone, Copy, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Action {
    Continued,
    Abandoned,
    Undone,
    Shown,
}

/// Finds the run with this ID, or else the newest eligible one. Points `journals` to the
/// StatefulSet and the location of its journal.
pub(crate) async fn select_run(
    ui: &Ui,
    journals: &mut Journals<'_>,
    id: Option<&str>,
    action: Action,
    is_eligible: impl Fn(&Run) -> bool,
) -> Result<Run, Failure> {
    let found = journals.runs().await?;
    warn_unreadable_journals(ui, found.cluster_unreadable.as_deref());
    let workload = &journals.workload.clone();
    let hint = text!(
        "{} lists the runs",
        kubectl(
            "stateful history {} -n {}",
            &[&workload.name, &workload.namespace]
        )
    );
    let none = |message: String| Failure::new(FailureKind::Usage, message).hint(hint.clone());

    let chosen = match id {
        Some(id) => found.runs.iter().find(|stored| stored.id == id),
        // A `debug` may have followed the unfinished run.
        None => found
            .unfinished()
            .into_iter()
            .chain(found.runs.iter().rev())
            .find(|stored| match &stored.run {
                Ok(run) => is_eligible(run),
                // An undo must not pass over the latest change only because it cannot read that.
                Err(_) => stored.is_unfinished() || action == Action::Undone,
            }),
    };
    let chosen = chosen.ok_or_else(|| {
        none(format!(
            "{} has no run that can be {action}",
            workload.name.with_kind()
        ))
    })?;

    journals.focus(chosen.workload.clone());
    let run = chosen.run.clone().map_err(|error| {
        let failure = Failure::refused(format!("run {}: {error}", chosen.id));
        with_unreadable_hint(failure, chosen, journals)
    })?;
    if !is_eligible(&run) {
        let why = match run.status() {
            RunStatus::Undone { .. } => ": it is already undone",
            RunStatus::Abandoned => ": it was abandoned",
            RunStatus::Open | RunStatus::Stopped { .. } | RunStatus::Finished => "",
        };
        return Err(none(format!("run {} cannot be {action}{why}", chosen.id)));
    }
    journals.location = chosen.location;
    journals.debugged = run.plan.debug_target().map(|target| target.member.clone());
    Ok(run)
}
