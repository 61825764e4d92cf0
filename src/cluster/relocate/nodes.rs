//! Keeps the member off its old node, and other pods off its new one.
//!
//! The writer pod holds the member's capacity on the target node, but it must end before the member starts. A pod that waits for capacity would
//! be scheduled in between, so the target node is tainted until the member's pod, the only one with a toleration, is scheduled there.

use serde_json::{Value, json};

use super::{RelocationContext, StageProgress, annotation, is_terminating, node_of, scheduling_failure};
use crate::cluster::pod_template::elements;
use crate::cluster::taints::is_ready;
use crate::cluster::{Address, Cluster, ClusterError, RequestMode};
use crate::model::{RELOCATION_TAINT, relocation_taint_value};
use crate::plan::RelocationNode;

/// The annotation of a node that a run has cordoned, with that run.
const CORDONED_BY: &str = "kubectl-stateful.io/cordoned-by";

/// The annotation of a node that another user has cordoned, while a run has uncordoned it for the return of its member.
const UNCORDONED_BY: &str = "kubectl-stateful.io/uncordoned-by";

/// The toleration of a migration's taint.
pub(super) fn toleration(key: &str) -> Value {
    json!({"key": key, "operator": "Exists", "effect": "NoSchedule"})
}

fn node_address(node: &RelocationNode) -> Address {
    Address::cluster_scoped("nodes", Some(&node.node.name))
}

impl Cluster {
    /// Reads a node; `None` if it was deleted, or replaced by one with the same name.
    async fn read_node(&self, node: &RelocationNode) -> Result<Option<Value>, ClusterError> {
        let found = self.read_optional(&node_address(node)).await?;
        Ok(found.filter(|found| found["metadata"]["uid"] == node.node.uid.as_str()))
    }

    /// Whether a node of this name is `Ready`.
    pub(super) async fn is_node_ready(&self, name: &str) -> Result<bool, ClusterError> {
        Ok(self.read_optional(&Address::cluster_scoped("nodes", Some(name))).await?.as_ref().is_some_and(is_ready))
    }

    /// Adds or removes the taint of this run.
    pub(super) async fn set_relocation_taint(
        &self,
        context: &RelocationContext<'_>,
        node: &RelocationNode,
        add: bool,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let value = relocation_taint_value(&context.workload.namespace, context.workload.name.as_str());
        self.set_taint(&node.node, (&context.run.relocation_taint(), &value), add, mode).await
    }

    /// Changes the cordon of the source node together with the annotations that record who changed it.
    async fn patch_cordon(
        &self,
        context: &RelocationContext<'_>,
        node: &Value,
        cordoned: bool,
        annotations: Value,
    ) -> Result<(), ClusterError> {
        let patch = json!({
            "metadata": {"resourceVersion": node["metadata"]["resourceVersion"], "annotations": annotations},
            "spec": {"unschedulable": cordoned.then_some(true)},
        });
        self.patch_object(&node_address(&context.relocation.source), &patch).await.map(|_| ())
    }

    /// Cordons the source node, unless another user has done so.
    pub(super) async fn cordon_source(&self, context: &RelocationContext<'_>) -> Result<(), ClusterError> {
        let source = &context.relocation.source;
        let node = self.read_same_object(&node_address(source), &source.node).await?;
        if is_cordoned(&node) {
            return Ok(());
        }
        self.patch_cordon(context, &node, true, json!({CORDONED_BY: context.run})).await
    }

    /// Leaves the cordon to the user.
    pub(super) async fn keep_cordon(&self, context: &RelocationContext<'_>) -> Result<(), ClusterError> {
        match self.read_node(&context.relocation.source).await? {
            Some(node) if annotation(&node, CORDONED_BY) == Some(&context.run.0) => {
                self.patch_cordon(context, &node, is_cordoned(&node), json!({CORDONED_BY: null})).await
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Uncordons the source node. If another user has cordoned it, it is uncordoned only until the member is scheduled.
    pub(super) async fn allow_return(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let (member, source) = (&context.relocation.member, &context.relocation.source);
        let Some(node) = self.read_node(source).await? else { return Ok(StageProgress::Done) };
        let is_by_this_run = |key| annotation(&node, key) == Some(&context.run.0);
        if is_by_this_run(CORDONED_BY) {
            self.patch_cordon(context, &node, false, json!({CORDONED_BY: null})).await?;
            return Ok(StageProgress::Done);
        }
        if !is_cordoned(&node) && !is_by_this_run(UNCORDONED_BY) {
            return Ok(StageProgress::Done);
        }
        if !self.needs_scheduling(context).await? {
            if is_by_this_run(UNCORDONED_BY) {
                self.patch_cordon(context, &node, true, json!({UNCORDONED_BY: null})).await?;
            }
            return Ok(StageProgress::Done);
        }
        if is_cordoned(&node) {
            self.patch_cordon(context, &node, false, json!({UNCORDONED_BY: context.run})).await?;
        }
        Ok(StageProgress::Waiting(format!("{member} is not scheduled on {} yet", source.node.name)))
    }

    /// Whether a pod of the member still has to be scheduled. A member that was scaled away never is.
    async fn needs_scheduling(&self, context: &RelocationContext<'_>) -> Result<bool, ClusterError> {
        let pod = self.member_pod(context).await?;
        let spec = &self.read_statefulset(context.workload).await?["spec"];
        let end = spec["ordinals"]["start"].as_u64().unwrap_or(0) + spec["replicas"].as_u64().unwrap_or(1);
        let ordinal = context.relocation.member.as_str().rsplit('-').next().and_then(|number| number.parse().ok());
        Ok(ordinal < Some(end) && pod.is_none_or(|pod| is_terminating(&pod) || node_of(&pod).is_none()))
    }

    /// Lets the member's pod be scheduled on the target node, and then removes the taint there.
    pub(super) async fn admit_member(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let (member, target) = (&context.relocation.member, &context.relocation.target);
        let Some(pod) = self.member_pod(context).await? else {
            return Ok(StageProgress::Waiting(format!("{member} is not created yet")));
        };
        if node_of(&pod).is_some() {
            self.set_relocation_taint(context, target, false, RequestMode::Apply).await?;
            return Ok(StageProgress::Done);
        }
        // The taints of other migrations as well: otherwise two migrations to one node would wait for each other.
        let node = self.read_same_object(&node_address(target), &target.node).await?;
        let keys = elements(&node["spec"]["taints"]).filter_map(|taint| taint["key"].as_str());
        let keys: Vec<&str> = keys.filter(|key| key.starts_with(RELOCATION_TAINT)).collect();
        let was_added = self.add_tolerations(context, &pod, &keys, RequestMode::Apply).await?;
        let why = scheduling_failure(&pod).filter(|_| !was_added).map(|why| format!(" ({why})")).unwrap_or_default();
        Ok(StageProgress::Waiting(format!("{member} is not scheduled on {} yet{why}", target.node.name)))
    }

    /// Adds tolerations to the member's pod, and returns whether any was missing.
    pub(super) async fn add_tolerations(
        &self,
        context: &RelocationContext<'_>,
        pod: &Value,
        keys: &[&str],
        mode: RequestMode,
    ) -> Result<bool, ClusterError> {
        let current: Vec<Value> = elements(&pod["spec"]["tolerations"]).cloned().collect();
        let missing: Vec<Value> = keys.iter().map(|key| toleration(key)).filter(|one| !current.contains(one)).collect();
        if missing.is_empty() {
            return Ok(false);
        }
        // No resource version: the scheduler updates the status at any time, and the API server refuses to remove a toleration.
        let tolerations = [current, missing].concat();
        let patch = json!({"metadata": {"uid": pod["metadata"]["uid"]}, "spec": {"tolerations": tolerations}});
        self.patch_with_mode(&context.pod_address(Some(context.relocation.member.as_str())), &patch, mode)
            .await
            .map(|_| true)
    }
}

fn is_cordoned(node: &Value) -> bool {
    node["spec"]["unschedulable"] == true
}
