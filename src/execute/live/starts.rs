//! Keeps a member down, and lets it start again. In an exchange, a start that fails leads back.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1 as core;
use serde_json::json;
use tokio::time::Instant;

use super::{LiveCluster, require_done};
use crate::cluster::{ClusterError, Scope};
use crate::collect;
use crate::execute::effects::binding::Bindings;
use crate::execute::effects::fence::{self, Fence};
use crate::execute::effects::hold::Hold;
use crate::execute::late_start::{LateStart, USUAL_START};
use crate::execute::preflight;
use crate::execute::target::{ExecutionTarget, SendError};
use crate::model::{HOLD_FINALIZER, PodName, Snapshot};
use crate::phrase::{Text, text};
use crate::plan::{BoundVolume, DowntimeStage, RequiredReads};
use crate::planner;
use crate::planner::{Awaited, EVENTS_AFTER};

/// How long writes wait for the scheduler, if the primary has other volumes to return to.
pub(super) const MAX_UNSCHEDULED: Duration = Duration::from_secs(10);

impl LiveCluster<'_> {
    pub(super) fn hold<'h>(&'h self, member: &'h PodName) -> Hold<'h> {
        Hold {
            cluster: self.cluster,
            plan: self.plan,
            member,
        }
    }

    pub(super) fn bindings(&self) -> Bindings<'_> {
        Bindings {
            cluster: self.cluster,
            plan: self.plan,
        }
    }

    pub(super) async fn set_fence(
        &self,
        member: &PodName,
        volumes: &[BoundVolume],
        fenced: bool,
    ) -> Result<(), SendError> {
        let fence = Fence {
            bindings: self.bindings(),
            volumes,
        };
        if !fenced {
            require_done(fence.lift().await?)?;
            self.hold(member).release().await?;
            return Ok(());
        }
        if volumes.is_empty() {
            return require_done(fence::raise_on_pod(self.hold(member), (self.now)()).await?);
        }
        require_done(fence.raise().await?)
    }

    pub(super) async fn release(
        &self,
        member: &PodName,
        awaits_node: bool,
    ) -> Result<(), SendError> {
        let hold = self.hold(member);
        if !awaits_node {
            hold.release().await?;
            return Ok(());
        }

        let mut found = hold.pod().await?;
        if let Some(pod) = &found
            && hold.remove_from(pod).await?
        {
            self.has_released.set(true);
            found = hold.pod().await?;
        }
        let Some(pod) = found.filter(|pod| !pod.is_terminating()) else {
            return Err(self
                .not_created(member, text!("{member} is not created yet"))
                .await);
        };
        if self.has_released.take() {
            self.first_pod.replace(Some(pod.uid().to_owned()));
        }
        let Some(node) = pod.node() else {
            let why = pod
                .scheduling_failure()
                .map_or_default(|why| format!(" ({why})"));
            return Err(self
                .not_scheduled(member, text!("{member} is not scheduled yet{why}"))
                .await);
        };
        if pod.is_ready() {
            return Ok(());
        }

        let reads = RequiredReads {
            pods: true,
            claims: true,
            ..RequiredReads::default()
        };
        let mut snapshot = Box::pin(self.observe(reads)).await?;
        collect::read_placement_of(self.cluster, &mut snapshot, member).await?;
        let Some(why) = planner::why_pod_must_be_replaced(&snapshot, member, node) else {
            return Ok(());
        };
        let pods = self
            .cluster
            .namespaced::<core::Pod>(&self.plan.workload.namespace);
        pods.delete(pod.name(), pod.uid()).await?;
        Err(SendError::RetryLater(text!(
            "{member} gets another pod: {why}"
        )))
    }

    async fn read_placement(&self) -> Result<Snapshot, ClusterError> {
        let reads = RequiredReads {
            pods: true,
            claims: true,
            volumes: true,
            every_node: true,
            ..RequiredReads::default()
        };
        Box::pin(self.observe(reads)).await
    }

    /// Reads what [`Watch::judge`] needs. A wait may take hours, so the lists of the whole cluster
    /// are read only for a pod without a node.
    pub(super) async fn read_awaited(
        &self,
        awaited: &[Awaited],
        waited: Duration,
    ) -> Result<Snapshot, ClusterError> {
        let pods = RequiredReads {
            pods: true,
            helper_pods: true,
            ..RequiredReads::default()
        };
        let mut snapshot = Box::pin(self.read(pods)).await?;

        let mut nodes = BTreeSet::new();
        let mut is_unscheduled = false;
        let mut is_late = false;
        for need in awaited {
            if let Awaited::Node(node) = need {
                nodes.insert(node.clone());
            } else if let Some(pod) = need.delayed_pod(&snapshot) {
                nodes.extend(pod.node.clone());
                is_unscheduled |= pod.node.is_none();
                is_late = true;
            }
            is_late |= need.lacks_pod(&snapshot);
        }

        if is_unscheduled {
            let claims = RequiredReads {
                claims: true,
                ..pods
            };
            let placement = RequiredReads {
                volumes: true,
                every_node: true,
                ..claims
            };
            snapshot = match Box::pin(self.read(placement)).await {
                Err(ClusterError::Forbidden { .. }) => Box::pin(self.read(claims)).await?,
                read => read?,
            };
        } else {
            Box::pin(collect::read_nodes(self.cluster, &mut snapshot, nodes)).await?;
        }
        if is_late && waited >= EVENTS_AFTER {
            let scope = Scope::One(self.plan.workload.namespace.clone());
            Box::pin(collect::read_warnings(self.cluster, &scope, &mut snapshot)).await?;
        }
        Ok(snapshot)
    }

    /// True once in each [`USUAL_START`] of a wait.
    fn is_start_overdue(&self) -> bool {
        let since = self.start_checked.get().unwrap_or_else(Instant::now);
        let is_overdue = since.elapsed() >= USUAL_START;
        self.start_checked
            .set(if is_overdue { None } else { Some(since) });
        is_overdue
    }

    /// Replaces the pod of a released member that gets no node, if that helps.
    async fn not_scheduled(&self, member: &PodName, why: Text) -> SendError {
        if self.is_start_overdue() && Box::pin(self.replace_oversized_pod(member)).await == Ok(true)
        {
            return SendError::RetryLater(text!("{member} gets another pod, which requests less"));
        }
        SendError::RetryLater(why)
    }

    /// Holds the primary of a switchover by exchange again, if this step waits for its node, it has
    /// never run with its new volumes, and its own ones are on another node. The hold is the proof
    /// by which the run, or a later `undo`, returns it to those. Returns the scheduler's reason.
    pub(super) async fn hold_for_return(&self, step: usize) -> Result<Option<Text>, ClusterError> {
        let plan = self.plan;
        let (Some(primary), Some((_, rebinding))) =
            (plan.exchanged_primary(), plan.rebindings().next())
        else {
            return Ok(None);
        };
        if plan.ends_outage() || plan.first_step_of(DowntimeStage::Start) != Some(step) {
            return Ok(None);
        }
        let found = self.hold(primary).pod().await?;
        let Some(pod) = &found.filter(|pod| pod.node().is_none() && !pod.is_terminating()) else {
            return Ok(None);
        };

        let mut is_first = self.first_pod.borrow().as_deref() == Some(pod.uid());
        let claims = self
            .cluster
            .namespaced::<core::PersistentVolumeClaim>(&plan.workload.namespace);
        for planned in &rebinding.claims {
            let claim = claims.get(&planned.name).await?;
            // The controller creates a deleted PVC again, together with the pod.
            if claim.volume_name() != planned.to.name {
                return Ok(None);
            }
            is_first |= pod.metadata.creation_timestamp <= claim.metadata.creation_timestamp;
        }
        if !is_first || !planner::has_node_of_its_own(&self.read_placement().await?, rebinding) {
            return Ok(None);
        }
        self.hold(primary).add(pod, HOLD_FINALIZER).await?;
        Ok(Some(text!(
            "{primary} is not scheduled with the volumes of {} ({})",
            rebinding.source,
            pod.pending_reason()
        )))
    }

    /// Ends the wait for a released member if a policy or a quota has appeared since the preflight.
    async fn not_created(&self, member: &PodName, why: Text) -> SendError {
        if !self.is_start_overdue() {
            return SendError::RetryLater(why);
        }

        match Box::pin(self.late_start(member).why_not_created()).await {
            Ok(Some(cause)) => SendError::Refused(text!("{}: {}", why, cause)),
            Ok(None) => SendError::RetryLater(why),
            Err(error) => SendError::RetryLater(text!("{}; {}", why, error.message())),
        }
    }

    pub(super) fn late_start<'s>(&'s self, member: &'s PodName) -> LateStart<'s> {
        LateStart {
            cluster: self.cluster,
            plan: self.plan,
            member,
            now: self.now,
        }
    }

    /// Deletes an unscheduled pod that requests more than its successor would, and returns whether
    /// it has. Only once: a webhook may treat the controller differently from this user.
    async fn replace_oversized_pod(&self, member: &PodName) -> Result<bool, ClusterError> {
        if self.downsized.borrow().contains(member) {
            return Ok(false);
        }
        let Some(pod) = self.hold(member).pod().await? else {
            return Ok(false);
        };
        if pod.node().is_some() || !preflight::is_oversized(self.cluster, self.plan, &pod).await? {
            return Ok(false);
        }

        let unchanged = json!({"preconditions": {"resourceVersion": pod.version()}});
        let pods = self
            .cluster
            .namespaced::<core::Pod>(&self.plan.workload.namespace);
        pods.delete_with(pod.name(), pod.uid(), unchanged).await?;
        self.downsized.borrow_mut().push(member.clone());
        Ok(true)
    }
}
