//! Keeps pods off a node: cordons and taints.

use k8s_openapi::api::core::v1::{Node, Taint};
use serde_json::{Value, json};

use super::{elements, ownership};
use crate::cluster::{Cluster, ClusterError, NodeChange, RequestMode, Stored};
use crate::model::{OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT, OUT_OF_SERVICE_VALUE, PodName};
use crate::plan::{NodeUse, ObjectRef, Plan, Touch};

/// Lists the uses of nodes at which a foreign run would stop, by the proofs that its writes
/// require.
pub(crate) async fn unproven<'p>(
    cluster: &Cluster,
    plan: &Plan,
    touches: &[Touch<'p>],
) -> Result<Vec<Touch<'p>>, ClusterError> {
    let mut checked = Vec::new();
    let mut found = Vec::new();
    for &touch in touches {
        let Touch::Node(name, usage) = touch else {
            continue;
        };
        // The copy pod of an earlier step is the proof by then.
        let follows_pod =
            usage == NodeUse::Reserve && checked.contains(&Touch::Node(name, NodeUse::Schedule));
        if follows_pod || checked.contains(&touch) {
            continue;
        }

        checked.push(touch);
        match is_proven(cluster, plan, name, usage).await {
            // An effect applies only to its planned uid, so a deleted node needs no proof.
            Ok(true) | Err(ClusterError::NotFound(_)) => {}
            Ok(false) | Err(ClusterError::Forbidden { .. } | ClusterError::Blocked(_)) => {
                found.push(touch);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// Whether a use of a node is permitted, or needs no write any more.
async fn is_proven(
    cluster: &Cluster,
    plan: &Plan,
    name: &str,
    usage: NodeUse<'_>,
) -> Result<bool, ClusterError> {
    let ownership = ownership(cluster, plan);
    let nodes = cluster.cluster_scoped::<Node>();
    match usage {
        NodeUse::Mention => Ok(true),
        NodeUse::ReturnToService(member) => {
            let node = nodes.get(name).await?;
            let change = NodeChange::ReturnToService(member.as_str());
            Ok(!node.taints().iter().any(is_out_of_service)
                || ownership.may_change(&node, change).await?)
        }
        NodeUse::Change | NodeUse::OutOfService | NodeUse::Schedule | NodeUse::Reserve
            if ownership.may_run_on(name).await? =>
        {
            Ok(true)
        }
        NodeUse::Change => {
            // The read fails for a deleted node, which needs no proof.
            nodes.get(name).await?;
            Ok(false)
        }
        // The taint deletes the pod that was its proof.
        NodeUse::OutOfService => Ok(nodes
            .get(name)
            .await?
            .taints()
            .iter()
            .any(is_out_of_service)),
        NodeUse::Return if ownership.may_return_to(name).await? => Ok(true),
        NodeUse::Uncordon | NodeUse::Return => {
            let node = nodes.get(name).await?;
            Ok(!node.is_cordoned() || ownership.may_change(&node, NodeChange::Uncordon).await?)
        }
        NodeUse::Schedule => ownership.require_tolerated(name).await.map(|()| true),
        NodeUse::Reserve => {
            let node = nodes.get(name).await?;
            let key = plan.original_run().relocation_taint();
            ownership
                .may_change(&node, NodeChange::RemoveTaint(&key))
                .await
        }
    }
}

fn is_out_of_service(taint: &Taint) -> bool {
    taint.key == OUT_OF_SERVICE_TAINT && taint.effect == "NoExecute"
}

/// Cordons or uncordons a node.
///
/// # Errors
/// [`ClusterError::Conflict`] if it is cordoned already: this run would later uncordon a node that
/// another user has cordoned.
pub(in crate::execute) async fn cordon(
    cluster: &Cluster,
    plan: &Plan,
    node: &ObjectRef,
    cordoned: bool,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let ownership = ownership(cluster, plan).with_mode(mode);
    let nodes = cluster.cluster_scoped::<Node>();
    let found = nodes.get_same(&node.name, &node.uid).await?;
    match (found.is_cordoned(), cordoned) {
        (true, true) => Err(ClusterError::Conflict(format!(
            "another user or controller has already cordoned node/{}",
            node.name
        ))),
        (false, false) => Ok(()),
        (true, false) => {
            let owned = ownership.node(&found, NodeChange::Uncordon).await?;
            owned.patch(json!({"spec": {"unschedulable": null}})).await
        }
        (false, true) => {
            let owned = ownership.node(&found, NodeChange::Cordon).await?;
            let patch = json!({"spec": {"unschedulable": true}});
            // The cordon of a drain belongs to none of its databases.
            if plan.stopped.is_some() {
                owned.patch_as_database(patch).await
            } else {
                owned.patch(patch).await
            }
        }
    }
}

/// Adds or removes the `NoSchedule` taint with which a migration reserves a node.
pub(in crate::execute) async fn set_taint(
    cluster: &Cluster,
    plan: &Plan,
    node: &ObjectRef,
    add: bool,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let ownership = ownership(cluster, plan).with_mode(mode);
    let nodes = cluster.cluster_scoped::<Node>();
    let found = match nodes.get_same(&node.name, &node.uid).await {
        // The taint was deleted with its node.
        Err(ClusterError::NotFound(_)) if !add => return Ok(()),
        found => found?,
    };

    let key = plan.original_run().relocation_taint();
    let value = ownership.taint_value();
    // With another value, the taint belongs to another StatefulSet.
    let is_own = |taint: &Taint| taint.key == key && taint.value.as_ref() == Some(&value);
    if found.taints().iter().any(is_own) == add {
        return Ok(());
    }
    if add && found.taints().iter().any(|taint| taint.key == key) {
        return Err(ClusterError::Conflict(format!(
            "node/{} has the taint {key} of another run",
            node.name
        )));
    }

    let mut taints = taints_without(&found, is_own);
    if add {
        taints.push(json!({"key": key, "value": value, "effect": "NoSchedule"}));
    }
    let change = if add {
        NodeChange::AddTaint
    } else {
        NodeChange::RemoveTaint(&key)
    };
    let patch = json!({"spec": {"taints": taints}});
    ownership.node(&found, change).await?.patch(patch).await
}

/// Adds the out-of-service taint to a node for a member, or removes it. Labels on the node record
/// the member.
///
/// # Errors
/// [`ClusterError::Conflict`] if the node is ready, or another user or controller added the taint.
pub(in crate::execute) async fn set_out_of_service(
    cluster: &Cluster,
    plan: &Plan,
    node: &ObjectRef,
    add: bool,
    member: &PodName,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let ownership = ownership(cluster, plan).with_mode(mode);
    let nodes = cluster.cluster_scoped::<Node>();
    let found = nodes.get_same(&node.name, &node.uid).await?;
    let has_taint = found.taints().iter().any(is_out_of_service);
    if add && has_taint {
        let message = format!(
            "another user or controller has tainted node/{} as out-of-service",
            node.name
        );
        return Err(ClusterError::Conflict(message));
    }
    if add && found.is_ready() {
        return Err(ClusterError::Conflict(format!(
            "node/{} is Ready, not shut down",
            node.name
        )));
    }
    if !add && !has_taint {
        return Ok(());
    }

    let mut taints = taints_without(&found, is_out_of_service);
    if add {
        taints.push(json!({
            "key": OUT_OF_SERVICE_TAINT,
            "value": OUT_OF_SERVICE_VALUE,
            "effect": "NoExecute",
        }));
    }

    let [namespace_label, pod_label] = OUT_OF_SERVICE_LABELS;
    let labels = if add {
        json!({namespace_label: plan.workload.namespace, pod_label: member})
    } else {
        json!({namespace_label: null, pod_label: null})
    };
    let change = if add {
        NodeChange::AddTaint
    } else {
        NodeChange::ReturnToService(member.as_str())
    };
    let patch = json!({"metadata": {"labels": labels}, "spec": {"taints": taints}});
    ownership.node(&found, change).await?.patch(patch).await
}

/// The other taints of a node, as JSON: a patch replaces the whole list.
fn taints_without(node: &Stored<Node>, is_removed: impl Fn(&Taint) -> bool) -> Vec<Value> {
    let taints = node
        .taints()
        .iter()
        .zip(elements(&node.json()["spec"]["taints"]));
    taints
        .filter(|(taint, _)| !is_removed(taint))
        .map(|(_, json)| json.clone())
        .collect()
}

/// Whether the node of a pod is not ready, or deleted. False if the user may not list nodes.
pub(in crate::execute) async fn is_down(
    cluster: &Cluster,
    node: Option<&str>,
) -> Result<bool, ClusterError> {
    let Some(node) = node else { return Ok(false) };
    match cluster.cluster_scoped::<Node>().list().await {
        Ok(all) => Ok(!all
            .iter()
            .any(|found| found.name() == node && found.is_ready())),
        Err(ClusterError::Forbidden { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}
