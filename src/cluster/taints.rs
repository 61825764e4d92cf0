//! Sets and removes taints of nodes.

use serde_json::{Value, json};

use super::{Address, Cluster, ClusterError, RequestMode};
use crate::model::{FENCE_LABEL, Namespace, OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT, PodName};
use crate::plan::ObjectRef;

/// The value that the Kubernetes documentation uses for the taint.
const VALUE: &str = "nodeshutdown";

impl Cluster {
    /// Adds [`FENCE_LABEL`] to a PV, or removes it.
    pub(crate) async fn set_fence_label(
        &self,
        volume: &ObjectRef,
        fenced: bool,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let (key, value) = FENCE_LABEL;
        let patch = json!({"metadata": {"uid": volume.uid, "labels": {key: fenced.then_some(value)}}});
        self.patch_with_mode(&Address::cluster_scoped("persistentvolumes", Some(&volume.name)), &patch, mode)
            .await
            .map(drop)
    }

    /// Adds or removes a `NoSchedule` taint, if the node has the planned uid.
    pub(crate) async fn set_taint(
        &self,
        node: &ObjectRef,
        (key, value): (&str, &str),
        add: bool,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let address = Address::cluster_scoped("nodes", Some(&node.name));
        let found = match self.read_same_object(&address, node).await {
            // The taint was deleted with its node.
            Err(ClusterError::NotFound(_)) if !add => return Ok(()),
            found => found?,
        };
        let mut taints = found.pointer("/spec/taints").and_then(Value::as_array).cloned().unwrap_or_default();
        // With another value, the taint belongs to another StatefulSet.
        let is_own = |taint: &Value| taint["key"] == key && taint["value"] == value;
        if taints.iter().any(is_own) == add {
            return Ok(());
        }
        if add && taints.iter().any(|taint| taint["key"] == key) {
            return Err(ClusterError::Conflict(format!("node/{} has the taint {key} of another run", node.name)));
        }
        taints.retain(|taint| !is_own(taint));
        taints.extend(add.then(|| json!({"key": key, "value": value, "effect": "NoSchedule"})));
        let patch = json!({
            "metadata": {"resourceVersion": found.pointer("/metadata/resourceVersion")},
            "spec": {"taints": taints},
        });
        self.patch_with_mode(&address, &patch, mode).await.map(|_| ())
    }

    /// Adds the out-of-service taint to a node for a member, if the node has the planned uid and is not ready; or removes it. Labels on the node
    /// record the member.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if the node is ready, or another user or controller added the taint or changed the node.
    pub(crate) async fn set_out_of_service(
        &self,
        node: &ObjectRef,
        add: bool,
        (namespace, member): (&Namespace, &PodName),
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let address = Address::cluster_scoped("nodes", Some(&node.name));
        let found = self.read_same_object(&address, node).await?;
        let taints = found.pointer("/spec/taints").and_then(Value::as_array).cloned().unwrap_or_default();
        let is_out_of_service = |taint: &Value| taint["key"] == OUT_OF_SERVICE_TAINT && taint["effect"] == "NoExecute";
        let has_taint = taints.iter().any(is_out_of_service);
        if add && has_taint {
            let message = format!("another user or controller has tainted node/{} as out-of-service", node.name);
            return Err(ClusterError::Conflict(message));
        }
        if add && is_ready(&found) {
            return Err(ClusterError::Conflict(format!("node/{} is Ready, not shut down", node.name)));
        }
        if !add && !has_taint {
            return Ok(());
        }
        let mut desired: Vec<Value> = taints.into_iter().filter(|taint| !is_out_of_service(taint)).collect();
        if add {
            desired.push(json!({"key": OUT_OF_SERVICE_TAINT, "value": VALUE, "effect": "NoExecute"}));
        }
        let [namespace_label, pod_label] = OUT_OF_SERVICE_LABELS;
        let labels = if add {
            json!({namespace_label: namespace, pod_label: member})
        } else {
            json!({namespace_label: null, pod_label: null})
        };
        let patch = json!({
            "metadata": {"resourceVersion": found.pointer("/metadata/resourceVersion"), "labels": labels},
            "spec": {"taints": desired},
        });
        self.patch_with_mode(&address, &patch, mode).await.map(|_| ())
    }
}

pub(super) fn is_ready(node: &Value) -> bool {
    let conditions = node.pointer("/status/conditions").and_then(Value::as_array);
    conditions.into_iter().flatten().any(|one| one["type"] == "Ready" && one["status"] == "True")
}
