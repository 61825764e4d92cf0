//! The objects that the runs of a deleted StatefulSet have left.

use itertools::Itertools;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};

use crate::cluster::{Cluster, ClusterError};
use crate::failure::Failure;
use crate::model::{
    FENCE_FINALIZER, FENCE_LABEL, HELPER_LABEL, HOLD_FINALIZER, KEEPER_LABEL, Namespace,
    OUT_OF_SERVICE_TAINT, RELOCATION_TAINT, RETAINED_LABEL, WorkloadName, kept_claim,
    original_claim, relocation_taint_value, split_ordinal,
};
use crate::phrase::{Text, kubectl, text};
use crate::workflow::hints::release_hint;
use crate::workflow::runner::Runner;

/// Replaces the failure for a `missing` StatefulSet if its runs have left objects. No plan can
/// remove them, because a journal needs its StatefulSet.
pub(super) async fn with_leftovers(
    missing: Failure,
    name: &WorkloadName,
    runner: Runner<'_>,
) -> Result<Failure, Failure> {
    let cluster = runner.cluster;
    let namespace = runner.context.namespaces.one(cluster)?;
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
            if volume.label(RETAINED_LABEL).is_some() {
                let claim = original_claim(claim);
                let cleanup = "stateful cleanup pvc/{} --allow data-loss -n {}";
                found.push(text!(
                    "if you no longer need the old data of pvc/{claim}, erase it: {}",
                    kubectl(cleanup, &[&claim, namespace])
                ));
                continue;
            }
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
    Ok(found.into_iter().unique().collect())
}
