//! The hold: a finalizer on the pod of a member.
//!
//! When that pod is deleted, the kubelet stops it and unmounts its volumes. But the object keeps
//! the name, so the StatefulSet controller creates no new pod until the finalizer is removed.
//! <https://kubernetes.io/docs/concepts/overview/working-with-objects/finalizers/>

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::{Value, json};

use super::{StageProgress, poll};
use crate::cluster::{Api, Cluster, ClusterError, RequestMode, Stored};
use crate::model::{FENCE_FINALIZER, FENCE_LABEL, HOLD_FINALIZER, PodName, split_ordinal};
use crate::phrase::{kubectl, text};
use crate::plan::{Effect, Plan, RunId, WorkloadRef};

/// How long the StatefulSet controller usually needs to replace a pod that has ended.
const SUCCESSOR_TIME: Duration = Duration::from_secs(5);

/// The patch that holds a pod, if it has not changed since it was read.
pub(in crate::execute) fn patch(pod: &Stored<Pod>, plan: &Plan) -> Value {
    with_finalizer(pod, plan, HOLD_FINALIZER)
}

/// The finalizer comes with an annotation of the same name, for people who find the pod stuck.
fn with_finalizer(pod: &Stored<Pod>, plan: &Plan, finalizer: &str) -> Value {
    let mut finalizers = pod.finalizers().to_vec();
    if !pod.has_finalizer(finalizer) {
        finalizers.push(finalizer.to_owned());
    }
    let set = &plan.workload;
    let explanation = text!(
        "Run {} keeps this member from starting again. Do not remove the finalizer: {} shows what \
         ends it.",
        plan.original_run(),
        kubectl("stateful status {} -n {}", &[&set.name, &set.namespace])
    );
    json!({
        "metadata": {
            "resourceVersion": pod.version(),
            "finalizers": finalizers,
            "annotations": {finalizer: explanation.without_flags()},
        },
    })
}

/// Whether a pod has the finalizer of a hold or of a fence.
pub(in crate::execute) fn is_held_or_fenced(pod: &Stored<Pod>) -> bool {
    pod.has_finalizer(HOLD_FINALIZER) || pod.has_finalizer(FENCE_FINALIZER)
}

/// Whether a pod runs nothing any more, and keeps its member from starting.
pub(super) fn is_held_down(pod: &Stored<Pod>) -> bool {
    is_held_or_fenced(pod) && pod.is_terminating() && !pod.may_run()
}

/// Gives the pods that a run keeps down to the StatefulSet that has replaced theirs, and returns
/// their names. Its controller adopts no pod that is terminating.
/// <https://github.com/kubernetes/design-proposals-archive/blob/main/api-machinery/controller-ref.md>
///
/// # Errors
/// If one cannot be read or changed.
pub(crate) async fn adopt_held_pods(
    cluster: &Cluster,
    plan: &Plan,
) -> Result<Vec<PodName>, ClusterError> {
    let mut members = BTreeSet::new();
    for step in plan.steps() {
        if let Effect::Hold { member }
        | Effect::Release { member, .. }
        | Effect::Fence { member, .. } = &step.effect
        {
            members.insert(member);
        }
    }

    let pods = cluster.namespaced::<Pod>(&plan.workload.namespace);
    let mut adopted = Vec::new();
    for member in members {
        let set_name = split_ordinal(member.as_str()).map(|(name, _)| name);
        let mut sets = plan.statefulsets();
        if let Some(set) = sets.find(|set| Some(set.name.as_str()) == set_name)
            && let Some(pod) = pods.find(member.as_str()).await?
            && is_left_by_predecessor(&pod, set, plan.original_run())
        {
            let owner = json!({
                "apiVersion": "apps/v1",
                "kind": "StatefulSet",
                "name": set.name,
                "uid": set.uid,
                "controller": true,
            });
            let patch = json!({"metadata": {"ownerReferences": [owner]}});
            pods.patch_unchanged(&pod, patch).await?;
            adopted.push(member.clone());
        }
    }
    Ok(adopted)
}

/// Whether `run` keeps a pod down that has no owner, or an earlier StatefulSet with the name of
/// `set`.
fn is_left_by_predecessor(pod: &Stored<Pod>, set: &WorkloadRef, run: &RunId) -> bool {
    let is_of_run = [HOLD_FINALIZER, FENCE_FINALIZER].iter().any(|finalizer| {
        pod.annotation(finalizer)
            .is_some_and(|text| text.contains(&run.0))
    });
    let is_predecessor = |owner: &OwnerReference| {
        owner.kind == "StatefulSet"
            && owner.name == set.name.as_str()
            && owner.uid != set.uid.as_str()
    };
    is_of_run && pod.is_terminating() && pod.owners().iter().all(is_predecessor)
}

/// The hold of one member.
#[derive(Clone, Copy)]
pub(in crate::execute) struct Hold<'a> {
    pub(in crate::execute) cluster: &'a Cluster,
    pub(in crate::execute) plan: &'a Plan,
    pub(in crate::execute) member: &'a PodName,
}

impl Hold<'_> {
    /// Holds the current pod of the member, which keeps running.
    pub(in crate::execute) async fn begin(&self) -> Result<StageProgress, ClusterError> {
        let member = self.member;
        let Some(pod) = self.pod().await? else {
            return Ok(StageProgress::Waiting(text!("{member} has no pod yet")));
        };
        // A terminating pod takes no new finalizer, so its successor is held.
        if pod.is_terminating() && !pod.has_finalizer(HOLD_FINALIZER) {
            return Ok(StageProgress::Waiting(text!("pod/{member} is terminating")));
        }
        self.add(&pod, HOLD_FINALIZER).await?;

        // The preflight cannot try the release, because there is no finalizer to remove then.
        let mut others = pod.finalizers().to_vec();
        others.retain(|finalizer| finalizer != HOLD_FINALIZER);
        let release = json!({"metadata": {"uid": pod.uid(), "finalizers": others}});
        self.pods()
            .with_mode(RequestMode::DryRun)
            .patch(pod.name(), &release)
            .await?;

        // The member has stopped already, so its eviction is skipped.
        if pod.node().is_none() {
            self.pods().delete(pod.name(), pod.uid()).await?;
        }
        Ok(StageProgress::Done)
    }

    pub(in crate::execute) async fn add(
        &self,
        pod: &Stored<Pod>,
        finalizer: &str,
    ) -> Result<(), ClusterError> {
        let patch = with_finalizer(pod, self.plan, finalizer);
        self.pods().patch(pod.name(), &patch).await.map(drop)
    }

    /// Lets the member start. Returns the pod that was held, if there was one.
    pub(in crate::execute) async fn release(&self) -> Result<Option<Stored<Pod>>, ClusterError> {
        let Some(pod) = self.pod().await? else {
            return Ok(None);
        };
        let was_held = self.remove_from(&pod).await?;
        Ok(was_held.then_some(pod))
    }

    /// Removes the hold or the fence from the pod of the member, and returns whether it had one.
    ///
    /// An undo removes only what its own run has set: a finalizer of an earlier run may keep a
    /// former primary down.
    pub(in crate::execute) async fn remove_from(
        &self,
        pod: &Stored<Pod>,
    ) -> Result<bool, ClusterError> {
        let run = self.plan.original_run();
        let is_undo = *run != self.plan.id;

        let mut finalizers = pod.finalizers().to_vec();
        let mut annotations = json!({});
        for finalizer in [HOLD_FINALIZER, FENCE_FINALIZER] {
            let is_of_other_run = pod
                .annotation(finalizer)
                .is_some_and(|text| !text.contains(&run.0));
            if is_undo && is_of_other_run {
                continue;
            }
            finalizers.retain(|found| found != finalizer);
            annotations[finalizer] = Value::Null;
        }
        let has_own_label = pod.label(FENCE_LABEL) == Some(run.0.as_str());
        if finalizers == pod.finalizers() && !has_own_label {
            return Ok(false);
        }

        let mut patch = json!({"metadata": {"finalizers": finalizers, "annotations": annotations}});
        if has_own_label {
            // This run has made a fence of an earlier hold, which becomes a plain hold again.
            patch["metadata"]["labels"] = json!({FENCE_LABEL: null});
        }
        self.pods().patch_unchanged(pod, patch).await?;
        Ok(true)
    }

    /// Watches for the pod that directly follows one that is about to disappear; `None` if it does
    /// not come within seconds.
    pub(super) async fn successor_of(
        &self,
        old: &Stored<Pod>,
    ) -> Result<Option<Stored<Pod>>, ClusterError> {
        poll(SUCCESSOR_TIME, async || {
            Ok(self.pod().await?.filter(|pod| pod.uid() != old.uid()))
        })
        .await
    }

    /// Whether the controller is certain to replace this pod. It may wait for any lower ordinal.
    pub(super) async fn would_be_recreated(&self, pod: &Stored<Pod>) -> Result<bool, ClusterError> {
        let Some((name, ordinal)) = split_ordinal(pod.name()) else {
            return Ok(false);
        };
        let sets = self
            .cluster
            .namespaced::<StatefulSet>(&self.plan.workload.namespace);
        Ok(ordinal == sets.get(name).await?.first_ordinal().unsigned_abs())
    }

    /// Reads the pod of the member.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if it belongs to no StatefulSet of the plan.
    pub(in crate::execute) async fn pod(&self) -> Result<Option<Stored<Pod>>, ClusterError> {
        super::statefulset::member_pod(self.cluster, self.plan, self.member.as_str()).await
    }

    pub(super) fn pods(&self) -> Api<'_, Pod> {
        self.cluster.namespaced(&self.plan.workload.namespace)
    }
}
