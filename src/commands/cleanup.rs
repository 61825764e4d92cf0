//! `cleanup`: deletes the old volumes of a StatefulSet, and removes the holds and taints that
//! runs have left for its members.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Node, PersistentVolume, PersistentVolumeClaim, Pod};
use serde_json::json;

use super::Context;
use super::change::{ChangeArgs, accept, run_id};
use super::engine_args::EngineArgs;
use super::journal_args::journal_failure;
use super::migrate::find_target;
use super::namespace_args::parse_single_name;
use super::plan_input::{PlanInput, find_database};
use crate::analyze::DEFAULT_MAX_LAG_BYTES;
use crate::cluster::{Cluster, ClusterError, RequestMode, Scope};
use crate::failure::{Failure, FailureKind};
use crate::model::{
    FENCE_FINALIZER, FENCE_LABEL, HELPER_LABEL, HOLD_FINALIZER, KEEPER_LABEL, Namespace,
    OUT_OF_SERVICE_TAINT, PodName, RELOCATION_TAINT, RETAINED_LABEL, Rule, Snapshot, Workload,
    WorkloadName, kept_claim, relocation_taint_value, split_ordinal,
};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{Run, WorkloadRef};
use crate::planner::{self, Cleanup};

/// Arguments of `cleanup`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # List the old volumes of db with their contents, ask once, and delete them
  kubectl stateful cleanup db -n shop

  # Only list them
  kubectl stateful cleanup db --dry-run

  # Delete only those of db-1
  kubectl stateful cleanup db-1")]
pub struct Args {
    /// The database, a StatefulSet, or one of its pods
    #[arg(value_name = "NAME|POD", required = true, num_args = 1..=2)]
    names: Vec<String>,
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    engine: EngineArgs,
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

/// Cleans up after earlier runs.
///
/// # Errors
/// If the cleanup is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let cluster = &Cluster::connect(&context.connect).await?;
    let word = if let [word] = args.names.as_slice() {
        word.clone()
    } else {
        format!("sts/{}", parse_single_name(&args.names)?)
    };
    let (name, member) = find_target(&word, true, context, cluster).await?;
    let sets = match find_database(&name, context, cluster).await {
        Err(missing) if missing.kind == FailureKind::Usage => {
            return Err(with_leftovers(missing, &name, context, cluster).await?);
        }
        found => found?,
    };
    // Otherwise it is the name of a database.
    let is_one_set = sets[0].name() == name;
    let sets = if is_one_set { &sets[..1] } else { &sets[..] };
    let mut outcomes = Vec::new();
    for set in sets {
        outcomes.push(clean(&args, set, member.clone(), !is_one_set, context, cluster).await?);
    }

    if !outcomes.contains(&Outcome::Planned) {
        let has_kept = outcomes.contains(&Outcome::Kept);
        let other = if has_kept { "other " } else { "" };
        context.nothing_to_do(&format!(
            "{word} has no {other}old volume, and no run has left anything: nothing to do"
        ));
    }
    Ok(())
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
async fn clean(
    args: &Args,
    set: &Workload,
    member: Option<PodName>,
    is_for_each_set: bool,
    context: &Context,
    cluster: &Cluster,
) -> Result<Outcome, Failure> {
    let (name, workload) = (set.name(), WorkloadRef::of(set));
    if is_terminating(cluster, &workload.namespace).await {
        let nothing_left = Failure::refused("the namespace is being deleted");
        return Err(with_leftovers(nothing_left, &name, context, cluster).await?);
    }
    let probe_timeout = args.engine.probe_timeout();
    let change = args.change.begin(context, cluster, probe_timeout);
    let input = PlanInput {
        attachments: true,
        surveys: false,
        ..args.engine.plan_input(&name)
    };
    let criteria = args.engine.criteria(DEFAULT_MAX_LAG_BYTES);

    let journals = context
        .journals(cluster, workload.clone(), &args.change.journal_args)
        .await;
    let found = change.ensure_no_unfinished_run(&journals, None).await?;
    let request = Cleanup {
        member,
        is_for_each_set,
        overrides: args.allow.overrides(),
        is_unattended: args.change.skips_confirmation(),
        debugged: found
            .readable()
            .filter_map(|run| Some(run.plan.debug_target()?.member.clone()))
            .collect(),
        stopped_primaries: found
            .readable()
            .flat_map(Run::abandoned_primaries)
            .cloned()
            .collect(),
    };
    let build_plan = async || {
        let snapshot = input.read(context, cluster, &criteria).await?;
        let now = (context.now)();
        let situation = input.situation(&snapshot, &criteria)?;
        require_no_stale_hold(&snapshot, &journals.workload)?;

        // If a PVC from which a member has resynced is gone, all members may be in sync, and empty.
        let sets: Vec<_> = situation.statefulsets().map(WorkloadRef::of).collect();
        let found = journals
            .runs_with(&sets)
            .await
            .map_err(|error| journal_failure(&error))?;
        let runs: Vec<_> = found.readable().collect();
        let lost_sources = planner::members_with_leftovers(&situation, &request)
            .into_iter()
            .filter_map(|pod| {
                let why = planner::lost_source(&runs, &pod, &snapshot)?;
                Some(
                    Rule::Diverged
                        .permanent(format!("{pod} has resynced, and {why}"))
                        .fix("only if the running members have all data"),
                )
            });

        let accepted = accept(&request.overrides, lost_sources)?;
        let mut plan = planner::cleanup(&situation, &request, run_id(now), now)
            .map_err(|refusal| change.refusal_failure(&refusal))?;
        plan.accepted.extend(accepted);
        Ok(plan)
    };

    let plan = Box::pin(build_plan()).await?;
    if plan.phases.is_empty() {
        for note in &plan.notes {
            context.ui.status(note);
        }
        return Ok(if plan.notes.is_empty() {
            Outcome::Nothing
        } else {
            Outcome::Kept
        });
    }
    Box::pin(change.plan_and_run(workload, &args.allow.overrides(), build_plan)).await?;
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

/// Whether a namespace is being deleted. It keeps its StatefulSets as long as a pod is held. A dry
/// run needs no permission to read namespaces.
async fn is_terminating(cluster: &Cluster, namespace: &Namespace) -> bool {
    let configmaps = cluster
        .namespaced::<ConfigMap>(namespace)
        .with_mode(RequestMode::DryRun);
    let manifest =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubectl-stateful"}});
    configmaps
        .create(&manifest)
        .await
        .is_err_and(|error| error.is_namespace_terminating())
}

/// Replaces the failure for a `missing` StatefulSet if its runs have left objects. No plan can
/// remove them, because a journal needs its StatefulSet.
async fn with_leftovers(
    missing: Failure,
    name: &WorkloadName,
    context: &Context,
    cluster: &Cluster,
) -> Result<Failure, Failure> {
    let Scope::One(namespace) = context.one_namespace(cluster)? else {
        return Ok(missing);
    };
    let mut hints = held_pods(cluster, &namespace, name).await?;
    match leftovers(cluster, &namespace, name).await {
        Err(ClusterError::Forbidden { .. }) => {}
        found => hints.extend(found?),
    }
    if hints.is_empty() {
        return Ok(missing);
    }
    Ok(hints.into_iter().fold(
        Failure::refused(format!(
            "statefulset/{name} was deleted, and its runs have left objects"
        )),
        Failure::hint,
    ))
}

/// The commands that release the held pods of a deleted StatefulSet. They keep its namespace from
/// being deleted.
async fn held_pods(
    cluster: &Cluster,
    namespace: &Namespace,
    set: &WorkloadName,
) -> Result<Vec<Text>, ClusterError> {
    let mut found = Vec::new();
    for pod in cluster.namespaced::<Pod>(namespace).list().await? {
        let is_member = split_ordinal(pod.name()).is_some_and(|(stem, _)| stem == set.as_str());
        for finalizer in [HOLD_FINALIZER, FENCE_FINALIZER] {
            if is_member && pod.has_finalizer(finalizer) {
                found.push(release_hint(pod.name(), namespace, finalizer));
            }
        }
    }
    Ok(found)
}

/// How to remove one finalizer from a pod whose StatefulSet is deleted.
pub(super) fn release_hint(pod: &str, namespace: &Namespace, finalizer: &str) -> Text {
    let patch = kubectl(
        r#"patch pod {} -n {} -p '{"metadata":{"$deleteFromPrimitiveList/finalizers":["{}"]}}'"#,
        &[&pod, namespace, &finalizer],
    );
    text!("let pod/{pod} disappear: {}", patch)
}

/// Each leftover of a StatefulSet on nodes and volumes, with the command that removes it.
async fn leftovers(
    cluster: &Cluster,
    namespace: &Namespace,
    set: &WorkloadName,
) -> Result<Vec<Text>, ClusterError> {
    // The name of a pod, or of one of its PVCs.
    let belongs_to = |name: &str, set: &str| {
        split_ordinal(name)
            .is_some_and(|(stem, _)| stem == set || stem.ends_with(&format!("-{set}")))
    };
    // The PVCs of `orders-db` end like those of `db`.
    let existing = cluster.namespaced::<StatefulSet>(namespace).list().await?;
    let is_of_member = |name: &str| {
        belongs_to(name, set.as_str())
            && !existing
                .iter()
                .any(|other| other.name() != set.as_str() && belongs_to(name, other.name()))
    };

    let mut found = Vec::new();
    let taint_value = relocation_taint_value(namespace, set.as_str());
    for node in cluster.cluster_scoped::<Node>().list().await? {
        let own = node.taints().iter().filter(|taint| {
            taint.key.starts_with(RELOCATION_TAINT) && taint.value.as_ref() == Some(&taint_value)
        });
        let is_out_of_service = node
            .out_of_service_for()
            .is_some_and(|(of_namespace, pod)| {
                of_namespace == namespace.as_str() && is_of_member(pod)
            });
        let name = node.name();
        let mut keys: Vec<&str> = own.map(|taint| taint.key.as_str()).collect();
        if is_out_of_service {
            keys.push(OUT_OF_SERVICE_TAINT);
        }
        for key in keys {
            let mut free = kubectl("taint nodes {} {}-", &[&name, &key]);
            if node.is_cordoned() {
                free = free.and(kubectl("uncordon {}", &[&name]));
            }
            found.push(text!("let pods start on node/{name} again: {}", free));
        }
    }

    let claims = cluster
        .namespaced::<PersistentVolumeClaim>(namespace)
        .list()
        .await?;
    for claim in claims
        .iter()
        .filter(|claim| claim.label(HELPER_LABEL).is_some() && is_of_member(claim.name()))
    {
        found.push(text!(
            "delete a temporary PVC; its PV is kept: {}",
            kubectl("delete pvc {} -n {}", &[&claim.name(), namespace])
        ));
    }

    for volume in cluster.cluster_scoped::<PersistentVolume>().list().await? {
        let is_kept = [RETAINED_LABEL, FENCE_LABEL, HELPER_LABEL]
            .iter()
            .any(|key| volume.label(key).is_some());
        if let Some(reference) = volume.claim_ref()
            && reference.namespace.as_deref() == Some(namespace.as_str())
            && let Some(claim) = reference.name.as_deref()
            && is_of_member(claim)
            && is_kept
            && (volume.phase() == "Released" || volume.is_reserved() || kept_claim(claim).is_some())
        {
            // A provisioner erases a PV that refers to no existing PVC.
            let mut patch = kubectl(
                concat!(
                    "patch pv {} --type merge -p ",
                    r#"'{"spec":{"claimRef":{"uid":"released"},"#,
                    r#""persistentVolumeReclaimPolicy":"Delete"}}'"#
                ),
                &[&volume.name()],
            );
            if claims
                .iter()
                .any(|keeper| keeper.label(KEEPER_LABEL) == Some(volume.uid()))
            {
                patch = kubectl("delete pvc {} -n {}", &[&claim, namespace]).and(patch);
            }
            let claim = kept_claim(claim).unwrap_or(claim);
            found.push(text!(
                "if you no longer need this data of pvc/{claim}, erase it: {}",
                patch
            ));
        }
    }
    Ok(found)
}
