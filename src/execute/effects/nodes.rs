//! Keeps pods off a node: cordons and taints.

use k8s_openapi::api::core::v1::{Node, Taint};
use serde_json::{Value, json};

use super::elements;
use crate::cluster::{Cluster, ClusterError, RequestMode, Stored};
use crate::model::{Namespace, OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT, PodName};
use crate::plan::ObjectRef;

/// The value that the Kubernetes documentation uses for the out-of-service taint.
/// <https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#non-graceful-node-shutdown>
const OUT_OF_SERVICE_VALUE: &str = "nodeshutdown";

/// Cordons or uncordons a node.
///
/// # Errors
/// [`ClusterError::Conflict`] if it is cordoned already: this run would later uncordon a node that
/// another user has cordoned.
pub(in crate::execute) async fn cordon(
    cluster: &Cluster,
    node: &ObjectRef,
    cordoned: bool,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let nodes = cluster.cluster_scoped::<Node>().with_mode(mode);
    let found = nodes.get_same(&node.name, &node.uid).await?;
    match (found.is_cordoned(), cordoned) {
        (true, true) => Err(ClusterError::Conflict(format!(
            "another user or controller has already cordoned node/{}",
            node.name
        ))),
        (false, false) => Ok(()),
        (true, false) | (false, true) => nodes
            .patch_unchanged(
                &found,
                json!({"spec": {"unschedulable": cordoned.then_some(true)}}),
            )
            .await
            .map(drop),
    }
}

/// Adds or removes a `NoSchedule` taint.
pub(in crate::execute) async fn set_taint(
    cluster: &Cluster,
    node: &ObjectRef,
    key: &str,
    value: &str,
    add: bool,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let nodes = cluster.cluster_scoped::<Node>().with_mode(mode);
    let found = match nodes.get_same(&node.name, &node.uid).await {
        // The taint was deleted with its node.
        Err(ClusterError::NotFound(_)) if !add => return Ok(()),
        found => found?,
    };

    // With another value, the taint belongs to another StatefulSet.
    let is_own = |taint: &Taint| taint.key == key && taint.value.as_deref() == Some(value);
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
    nodes
        .patch_unchanged(&found, json!({"spec": {"taints": taints}}))
        .await
        .map(drop)
}

/// Adds the out-of-service taint to a node for a member, or removes it. Labels on the node record
/// the member.
///
/// # Errors
/// [`ClusterError::Conflict`] if the node is ready, or another user or controller added the taint.
pub(in crate::execute) async fn set_out_of_service(
    cluster: &Cluster,
    node: &ObjectRef,
    add: bool,
    namespace: &Namespace,
    member: &PodName,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let nodes = cluster.cluster_scoped::<Node>().with_mode(mode);
    let found = nodes.get_same(&node.name, &node.uid).await?;
    let is_out_of_service =
        |taint: &Taint| taint.key == OUT_OF_SERVICE_TAINT && taint.effect == "NoExecute";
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
        json!({namespace_label: namespace, pod_label: member})
    } else {
        json!({namespace_label: null, pod_label: null})
    };
    nodes
        .patch_unchanged(
            &found,
            json!({"metadata": {"labels": labels}, "spec": {"taints": taints}}),
        )
        .await
        .map(drop)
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
