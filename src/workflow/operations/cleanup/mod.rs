//! `cleanup`: deletes the old volumes of a StatefulSet, and removes the holds and taints that
//! runs have left for its members.

mod all;
mod deleted;

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;

pub(crate) use self::all::run_for_all;
use self::deleted::with_leftovers;
use crate::cluster::{Cluster, ClusterError, RequestMode};
use crate::collect::survey_members;
use crate::failure::{Failure, FailureKind};
use crate::journal::JournalLocation;
use crate::model::{Namespace, Pod, Snapshot, Workload};
use crate::phrase::{kubectl, text};
use crate::plan::{Run, WorkloadRef};
use crate::planner::{self, Cleanup};
use crate::workflow::runner::Runner;
use crate::workflow::target::{Name, Wanted};

pub(crate) async fn run(runner: Runner<'_>, name: &Name) -> Result<(), Failure> {
    let target = match runner.find(&name.clone().or_claim(), Wanted::Either).await {
        Err(missing) if missing.kind == FailureKind::Usage => {
            return Err(with_leftovers(missing, &name.stem(), runner).await?);
        }
        found => found?,
    };
    // Otherwise it is the name of a database.
    let is_one_set = target.sets[0].name() == target.name;
    let sets = if is_one_set {
        &target.sets[..1]
    } else {
        &target.sets[..]
    };
    let mut outcomes = Vec::new();
    let mut refusals = Vec::new();
    for set in sets {
        let selection = Cleanup {
            member: target.member.clone(),
            is_for_each_set: !is_one_set,
            ..Cleanup::default()
        };
        match clean(runner, set, selection).await {
            Ok(outcome) => outcomes.push(outcome),
            Err(failure) if !failure.objections.is_empty() => refusals.push(failure),
            Err(failure) => return Err(failure),
        }
    }

    // The volumes that one StatefulSet must keep do not block the other StatefulSets.
    let last = refusals.pop_if(|_| !outcomes.contains(&Outcome::Planned));
    for refusal in &refusals {
        print_refusal(runner, refusal);
    }
    if let Some(refusal) = last {
        return Err(refusal);
    }

    if !outcomes.contains(&Outcome::Planned) {
        let other = if outcomes.contains(&Outcome::Kept) {
            "other "
        } else {
            ""
        };
        runner.context.nothing_to_do(&format!(
            "{} has no {other}old volume, and no run has left anything: nothing to do",
            name.word
        ));
    }
    Ok(())
}

/// For a refusal that does not end the command.
fn print_refusal(runner: Runner<'_>, refusal: &Failure) {
    let ui = &runner.context.ui;
    ui.warn(&refusal.message);
    ui.print_stderr(&refusal.details);
    for hint in &refusal.hints {
        ui.hint(hint);
    }
}

/// What the cleanup of a StatefulSet has found.
#[derive(PartialEq, Eq)]
enum Outcome {
    Nothing,
    /// Only things that stay, as its notes have said.
    Kept,
    Planned,
}

/// Cleans up for one StatefulSet, or for one member.
async fn clean(runner: Runner<'_>, set: &Workload, selection: Cleanup) -> Result<Outcome, Failure> {
    let (name, workload) = (set.name(), WorkloadRef::of(set));
    let mut settings = runner.settings.clone();
    if is_closed(runner.cluster, &workload.namespace).await {
        if !set.is_standalone() {
            let nothing_left = Failure::refused("the namespace is being deleted");
            return Err(with_leftovers(nothing_left, &name, runner).await?);
        }
        // A PV outlasts its namespace, which takes no journal any more.
        settings.journal = JournalLocation::Local;
    }
    let runner = runner.with(&settings);
    let reader = runner
        .reader(&workload)
        .with_attachments(true)
        .with_surveys(false);
    let journals = runner.journals(workload).await;
    let found = runner.ensure_no_unfinished_run(&journals, None).await?;
    let request = Cleanup {
        overrides: runner.settings.overrides(),
        is_unattended: runner.settings.skips_confirmation(),
        debugged: found
            .readable()
            .filter_map(|run| Some(run.plan.debug_target()?.member.clone()))
            .collect(),
        stopped_primaries: found
            .readable()
            .flat_map(Run::abandoned_primaries)
            .cloned()
            .collect(),
        ..selection
    };
    let build_plan = async || {
        let mut snapshot = reader.read().await?;
        require_no_stale_hold(&snapshot, &journals.workload)?;
        let compared = planner::members_to_measure(&reader.situation(&snapshot)?, &request);
        let is_compared = |pod: &Pod| compared.contains(&pod.name());
        let (cluster, read) = (runner.cluster, reader.request());
        Box::pin(survey_members(cluster, &read, &mut snapshot, is_compared)).await;

        let (id, now) = runner.stamp();
        let situation = reader.situation(&snapshot)?;
        let sets: Vec<_> = situation.statefulsets().map(WorkloadRef::of).collect();
        let found = journals.runs_with(&sets).await?;
        let runs: Vec<_> = found.readable().collect();
        let mut request = request.clone();
        for member in planner::members_with_leftovers(&situation, &request) {
            if let Some(why) = planner::lost_source(&runs, &member, &snapshot) {
                request.lost_sources.insert(member, why);
            }
        }
        planner::cleanup(&situation, &request, id, now)
            .map_err(|refusal| runner.refused(refusal, &situation))
    };

    let plan = Box::pin(build_plan()).await?;
    if plan.phases.is_empty() {
        for note in &plan.notes {
            runner.context.ui.status(note);
        }
        return Ok(if plan.notes.is_empty() {
            Outcome::Nothing
        } else {
            Outcome::Kept
        });
    }
    Box::pin(runner.plan_and_run(journals.clone(), build_plan)).await?;
    Ok(Outcome::Planned)
}

/// No plan may change the pod of another StatefulSet, even an earlier one of the same name.
fn require_no_stale_hold(snapshot: &Snapshot, workload: &WorkloadRef) -> Result<(), Failure> {
    let Some(set) = snapshot
        .workloads
        .iter()
        .find(|set| set.meta.uid == workload.uid)
    else {
        return Ok(());
    };
    let mut pods = snapshot.pods.iter();
    let Some(pod) = pods.find(|pod| pod.has_stale_hold(set)) else {
        return Ok(());
    };
    let message = format!(
        "pod/{} is held by a run of a deleted StatefulSet",
        pod.meta.name
    );
    let status = kubectl(
        "stateful status {} -n {}",
        &[&set.meta.name, &set.meta.namespace],
    );
    Err(Failure::refused(message).hint(text!("{} prints the command that releases it", status)))
}

/// Whether a namespace is deleted, or about to be. It keeps its StatefulSets as long as a pod is
/// held. A dry run needs no permission to read namespaces.
async fn is_closed(cluster: &Cluster, namespace: &Namespace) -> bool {
    let configmaps = cluster
        .namespaced::<ConfigMap>(namespace)
        .with_mode(RequestMode::DryRun);
    let manifest =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubectl-stateful"}});
    configmaps.create(&manifest).await.is_err_and(|error| {
        error.is_namespace_terminating() || matches!(error, ClusterError::NotFound(_))
    })
}
