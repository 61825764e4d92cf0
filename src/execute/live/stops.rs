//! Ends the pod of a member.

use std::time::Duration;

use k8s_openapi::api::core::v1 as core;
use serde_json::json;

use super::LiveCluster;
use crate::cluster::{ClusterError, RequestMode};
use crate::collect;
use crate::engines;
use crate::execute::effects::statefulset;
use crate::execute::evictions::Eviction;
use crate::execute::target::{ExecutionTarget, SendError};
use crate::model::{ContainerName, Pod, PodName, Probe, Snapshot, Workload};
use crate::plan::{Effect, ObjectRef, RequiredReads, Step};

/// Short, because the command is repeated, and the node may have failed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

impl LiveCluster<'_> {
    /// Deletes the pod of a member. A forced deletion does not wait until the containers have
    /// stopped, so it is used only while the kubelet cannot confirm their end.
    /// <https://kubernetes.io/docs/tasks/run-application/force-delete-stateful-set-pod/>
    pub(super) async fn delete_pod(
        &self,
        pod: &ObjectRef,
        mut grace_seconds: u32,
    ) -> Result<(), SendError> {
        statefulset::member_pod(self.cluster, self.plan, &pod.name).await?;
        let pods = self
            .cluster
            .namespaced::<core::Pod>(&self.plan.workload.namespace);

        if grace_seconds == 0 {
            // The out-of-service taint may have removed the pod.
            let Some(found) = pods.find_same(&pod.name, &pod.uid).await? else {
                return Ok(());
            };
            let nodes = self.cluster.cluster_scoped::<core::Node>();
            if let Some(name) = found.node()
                && let Some(node) = nodes.find(name).await?
                && node.is_ready()
            {
                grace_seconds = 1;
            } else {
                // A finalizer of an earlier run would keep the pod. The volumes are fenced instead.
                self.hold(&pod.name.as_str().into()).release().await?;
            }
        }

        pods.delete_with(
            &pod.name,
            pod.uid.as_str(),
            json!({"gracePeriodSeconds": grace_seconds}),
        )
        .await?;

        if grace_seconds > 1 {
            self.evictions.borrow_mut().push(Eviction::begin(
                pod.clone(),
                Duration::from_secs(grace_seconds.into()),
            ));
        }
        Ok(())
    }

    pub(super) async fn evict(&self, pod: &ObjectRef) -> Result<(), SendError> {
        let pod = match self.recreated_pod(pod).await? {
            Some(new) => ObjectRef::of(&new.meta),
            None => pod.clone(),
        };

        // Only a shutdown command needs the pods.
        let pods = engines::by_name(&self.plan.engine)
            .is_some_and(|engine| engine.shutdown_command().is_some());
        let snapshot = Box::pin(self.observe(RequiredReads {
            pods,
            ..RequiredReads::default()
        }))
        .await?;

        self.request_eviction(&pod, RequestMode::Apply).await?;

        if let Some(set) = snapshot
            .workloads
            .iter()
            .find(|set| set.ordinal_of(&pod.name).is_some())
        {
            let seconds = self.longer_grace(&pod).unwrap_or(set.grace_seconds());
            let grace = Duration::from_secs(seconds.into());
            self.evictions
                .borrow_mut()
                .push(Eviction::begin(pod, grace));
            self.shut_down_evicted(&snapshot).await;
        }
        Ok(())
    }

    pub(super) async fn request_eviction(
        &self,
        pod: &ObjectRef,
        mode: RequestMode,
    ) -> Result<(), SendError> {
        let namespace = &self.plan.workload.namespace;
        let (uid, grace) = (pod.uid.as_str(), self.longer_grace(pod));
        if self
            .cluster
            .evict(namespace, &pod.name, uid, grace, mode)
            .await?
        {
            return Ok(());
        }
        Err(SendError::RetryLater(
            "a PDB does not allow the eviction now".into(),
        ))
    }

    /// The value comes from a journal, and 0 would delete the pod without waiting for its server.
    fn longer_grace(&self, pod: &ObjectRef) -> Option<u32> {
        let stopped = self.plan.stopped.as_ref()?;
        let seconds = stopped.grace_seconds.filter(|seconds| *seconds > 1)?;
        (stopped.name.as_str() == pod.name).then_some(seconds)
    }

    /// Finds a pod that an earlier process of this run has evicted. Its server may still wait for
    /// the command that makes it stop cleanly.
    pub(super) fn note_earlier_evictions(&self, snapshot: &Snapshot) {
        for (_, pod) in collect::members(snapshot) {
            let planned = ObjectRef::of(&pod.meta);
            let is_own =
                |step: &Step| matches!(&step.effect, Effect::Evict { pod } if *pod == planned);
            let mut evictions = self.evictions.borrow_mut();
            if let Some(seconds) = pod.deletion_grace_seconds
                && !pod.is_held_down()
                && self.plan.steps().any(is_own)
                && !evictions.iter().any(|known| known.is_of(pod))
            {
                let grace = Duration::from_secs(seconds.unsigned_abs());
                evictions.push(Eviction::begin(planned, grace));
            }
        }
    }

    /// Treats the terminating pod of a member like one that this run has evicted.
    pub(super) async fn shut_down(&self, member: &PodName) -> Result<(), ClusterError> {
        let reads = RequiredReads {
            pods: true,
            ..RequiredReads::default()
        };
        let snapshot = Box::pin(self.observe(reads)).await?;
        for (set, pod) in collect::members(&snapshot) {
            let mut evictions = self.evictions.borrow_mut();
            let is_stopping = pod.meta.deleting.is_some() && !pod.is_held_down();
            if pod.name() == *member
                && is_stopping
                && !evictions.iter().any(|known| known.is_of(pod))
            {
                let grace = Duration::from_secs(set.grace_seconds().into());
                evictions.push(Eviction::begin(ObjectRef::of(&pod.meta), grace));
            }
        }
        self.shut_down_evicted(&snapshot).await;
        Ok(())
    }

    /// Makes the servers of evicted pods stop cleanly. The command is repeated while they run,
    /// because a preStop hook may delay their stop signal. It ends with its container, so its
    /// result is ignored: [`Self::warnings`] reports the servers that were killed.
    /// <https://kubernetes.io/docs/concepts/containers/container-lifecycle-hooks/>
    pub(super) async fn shut_down_evicted(&self, snapshot: &Snapshot) {
        let Some(engine) = engines::by_name(&self.plan.engine) else {
            return;
        };
        let is_stopping = |pod: &Pod| {
            self.evictions
                .borrow()
                .iter()
                .any(|eviction| eviction.is_stopping(pod))
        };
        for (set, pod) in collect::members(snapshot).filter(|(_, pod)| is_stopping(pod)) {
            if let Some(container) = self.server_container(set, pod)
                && let Some(argv) = engine.shutdown_command()
            {
                let shutdown = Probe {
                    id: "shutdown",
                    container,
                    argv,
                };
                self.cluster
                    .exec(
                        &pod.meta.namespace,
                        &pod.name(),
                        &shutdown,
                        SHUTDOWN_TIMEOUT,
                    )
                    .await;
            }
        }
    }

    pub(super) fn server_container(&self, set: &Workload, pod: &Pod) -> Option<ContainerName> {
        let engine = engines::by_name(&self.plan.engine)?;
        engines::container(engine, set, pod, self.plan.container.as_deref())
    }
}
