//! Cordons the old node of the member, and keeps other pods off its new one.
//!
//! The writer pod holds the member's capacity on the target node, but it must end before the member
//! starts. A pod that waits for capacity would be scheduled in between, so the target node is
//! tainted until the member's pod, the only one with a toleration, is scheduled there.

use k8s_openapi::api::core::v1::{Node, Pod};
use serde_json::{Value, json};

use super::Migration;
use crate::cluster::{ClusterError, NodeChange, RequestMode, Stored};
use crate::execute::effects::nodes::set_taint;
use crate::execute::effects::{StageProgress, elements, statefulset};
use crate::model::{RELOCATION_TAINT, split_ordinal};
use crate::phrase::text;
use crate::plan::RelocationNode;

/// The annotation of a node that a run has cordoned, with that run.
const CORDONED_BY: &str = "kubectl-stateful.io/cordoned-by";

/// The annotation of a node that another user has cordoned, while a run has uncordoned it for the
/// return of its member.
const UNCORDONED_BY: &str = "kubectl-stateful.io/uncordoned-by";

/// The scheduler ignores cordons for a pod that tolerates this taint.
/// <https://kubernetes.io/docs/concepts/workloads/controllers/daemonset/#taints-and-tolerations>
const CORDON_TAINT: &str = "node.kubernetes.io/unschedulable";

/// The toleration of a `NoSchedule` taint.
pub(in crate::execute) fn toleration(key: &str) -> Value {
    json!({"key": key, "operator": "Exists", "effect": "NoSchedule"})
}

impl Migration<'_> {
    /// Reads a node; `None` if it was deleted, or replaced by one with the same name.
    async fn read_node(&self, node: &RelocationNode) -> Result<Option<Stored<Node>>, ClusterError> {
        self.nodes()
            .find_same(&node.node.name, &node.node.uid)
            .await
    }

    /// Whether a node of this name is `Ready`.
    pub(super) async fn is_node_ready(&self, name: &str) -> Result<bool, ClusterError> {
        Ok(self
            .nodes()
            .find(name)
            .await?
            .is_some_and(|node| node.is_ready()))
    }

    /// Adds or removes the taint of this run.
    pub(super) async fn set_relocation_taint(
        &self,
        node: &RelocationNode,
        add: bool,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        set_taint(self.cluster, self.plan, &node.node, add, mode).await
    }

    /// Changes the cordon of the source node together with the annotations that record who changed
    /// it.
    async fn patch_cordon(
        &self,
        node: &Stored<Node>,
        cordoned: bool,
        annotations: Value,
    ) -> Result<(), ClusterError> {
        let ownership = self.ownership();
        let change = match (node.is_cordoned(), cordoned) {
            (false, true) => NodeChange::Cordon,
            (true, false) => NodeChange::Uncordon,
            (true, true) | (false, false) => NodeChange::RemoveAnnotation,
        };
        let owned = ownership.node(node, change).await?;

        let patch = json!({
            "metadata": {"annotations": annotations},
            "spec": {"unschedulable": cordoned.then_some(true)},
        });
        if annotations[CORDONED_BY].is_string() {
            owned.patch_as_database(patch).await
        } else {
            owned.patch(patch).await
        }
    }

    /// Cordons the source node, unless another user has done so.
    pub(super) async fn cordon_source(&self) -> Result<(), ClusterError> {
        let source = &self.relocation.source;
        let node = self
            .nodes()
            .get_same(&source.node.name, &source.node.uid)
            .await?;
        if node.is_cordoned() {
            return Ok(());
        }
        self.patch_cordon(&node, true, json!({CORDONED_BY: self.run}))
            .await
    }

    /// Leaves the cordon to the user.
    pub(super) async fn keep_cordon(&self) -> Result<(), ClusterError> {
        match self.read_node(&self.relocation.source).await? {
            Some(node) if node.annotation(CORDONED_BY) == Some(&self.run.0) => {
                self.patch_cordon(&node, node.is_cordoned(), json!({CORDONED_BY: null}))
                    .await
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Uncordons the source node. If another user has cordoned it, it is uncordoned only until the
    /// member is scheduled.
    pub(super) async fn allow_return(&self) -> Result<StageProgress, ClusterError> {
        let member = &self.relocation.member;
        let source = &self.relocation.source;
        let Some(node) = self.read_node(source).await? else {
            return Ok(StageProgress::Done);
        };

        let ownership = self.ownership();
        if self.plan.is_foreign()
            && node.is_cordoned()
            && !ownership.may_change(&node, NodeChange::Uncordon).await?
        {
            return Box::pin(self.return_despite_cordon()).await;
        }

        let is_by_this_run = |key| node.annotation(key) == Some(&self.run.0);
        if is_by_this_run(CORDONED_BY) {
            self.patch_cordon(&node, false, json!({CORDONED_BY: null}))
                .await?;
            return Ok(StageProgress::Done);
        }
        if !node.is_cordoned() && !is_by_this_run(UNCORDONED_BY) {
            return Ok(StageProgress::Done);
        }

        if !self.needs_scheduling().await? {
            if is_by_this_run(UNCORDONED_BY) {
                // A foreign run needs the started pod as the proof for its cordon.
                if !ownership.may_run_on(node.name()).await? {
                    return Ok(StageProgress::Waiting(text!(
                        "{member} has not started yet"
                    )));
                }
                self.patch_cordon(&node, true, json!({UNCORDONED_BY: null}))
                    .await?;
            }
            return Ok(StageProgress::Done);
        }

        if node.is_cordoned() {
            self.patch_cordon(&node, false, json!({UNCORDONED_BY: self.run}))
                .await?;
        }
        Ok(StageProgress::Waiting(text!(
            "{member} is not scheduled on {} yet",
            source.node.name
        )))
    }

    /// Lets only the member pass the cordon of another user. A forged run could keep its member
    /// pending, and so turn a temporary uncordon into a lasting one.
    async fn return_despite_cordon(&self) -> Result<StageProgress, ClusterError> {
        if !self.needs_scheduling().await? {
            return Ok(StageProgress::Done);
        }

        let member = &self.relocation.member;
        let source = &self.relocation.source.node.name;
        if self.ownership().may_return_to(source).await?
            && let Some(pod) =
                statefulset::member_pod(self.cluster, self.plan, member.as_str()).await?
            && !pod.is_terminating()
        {
            self.add_tolerations(&pod, &[CORDON_TAINT], RequestMode::Apply)
                .await?;
        }
        Ok(StageProgress::Waiting(text!(
            "{member} is not scheduled on {source} yet, which another user has cordoned"
        )))
    }

    /// Whether a pod of the member still has to be scheduled. False for a member that a scale-down
    /// has removed.
    async fn needs_scheduling(&self) -> Result<bool, ClusterError> {
        let pod = self.member_pod().await?;
        let set = statefulset::read(self.cluster, self.workload).await?;
        let end = i64::from(set.first_ordinal()) + i64::from(set.replicas());
        let ordinal =
            split_ordinal(self.relocation.member.as_str()).map(|(_, ordinal)| i64::from(ordinal));
        Ok(ordinal < Some(end)
            && pod.is_none_or(|pod| pod.is_terminating() || pod.node().is_none()))
    }

    /// Lets the member's pod be scheduled on the target node, and then removes the taint there.
    pub(super) async fn admit_member(&self) -> Result<StageProgress, ClusterError> {
        let member = &self.relocation.member;
        let target = &self.relocation.target;
        let Some(pod) = self.member_pod().await?.filter(|pod| !pod.is_terminating()) else {
            return Ok(StageProgress::Waiting(text!("{member} is not created yet")));
        };
        if pod.node().is_some() {
            self.set_relocation_taint(target, false, RequestMode::Apply)
                .await?;
            return Ok(StageProgress::Done);
        }

        if !self.relocation.taints() {
            return Ok(StageProgress::Waiting(text!(
                "{member} is not scheduled yet ({})",
                pod.pending_reason()
            )));
        }

        // The pod also tolerates the taints of other migrations. Otherwise two migrations to one
        // node would wait for each other.
        let node = self
            .nodes()
            .get_same(&target.node.name, &target.node.uid)
            .await?;
        let keys = node.taints().iter().map(|taint| taint.key.as_str());
        let keys: Vec<&str> = keys
            .filter(|key| key.starts_with(RELOCATION_TAINT))
            .collect();
        let was_added = self
            .add_tolerations(&pod, &keys, RequestMode::Apply)
            .await?;

        // A failure from before the new tolerations is outdated.
        let failure = if was_added {
            None
        } else {
            pod.scheduling_failure()
        };

        let why = failure.map_or_default(|why| format!(" ({why})"));
        Ok(StageProgress::Waiting(text!(
            "{member} is not scheduled on {} yet{why}",
            target.node.name
        )))
    }

    /// Adds tolerations to the member's pod, and returns whether any was missing.
    pub(super) async fn add_tolerations(
        &self,
        pod: &Stored<Pod>,
        keys: &[&str],
        mode: RequestMode,
    ) -> Result<bool, ClusterError> {
        // As JSON, because the patch replaces the whole list.
        let current: Vec<Value> = elements(&pod.json()["spec"]["tolerations"])
            .cloned()
            .collect();
        let missing: Vec<Value> = keys
            .iter()
            .map(|key| toleration(key))
            .filter(|needed| !current.contains(needed))
            .collect();
        if missing.is_empty() {
            return Ok(false);
        }

        // No resource version: the scheduler updates the status at any time, and the API server
        // refuses to remove a toleration.
        let tolerations = [current, missing].concat();
        let patch = json!({"metadata": {"uid": pod.uid()}, "spec": {"tolerations": tolerations}});
        self.pods()
            .with_mode(mode)
            .patch(pod.name(), &patch)
            .await
            .map(|_| true)
    }
}
