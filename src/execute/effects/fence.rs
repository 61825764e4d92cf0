//! The fence keeps a member down after its run has ended.
//!
//! Each of its PVs is bound to a keeper, so its own PVCs are `Lost`: see [`FENCE_LABEL`]. For a
//! user without rights on PVs, the fence is a hold that stays.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::StageProgress;
use super::binding::{Bindings, RETRY_ANNOTATION, is_kept};
use super::hold::Hold;
use super::replacement::next_claim;
use crate::cluster::{ClusterError, Pv, Pvc};
use crate::conversion::marks::is_fence_uid;
use crate::model::{
    FENCE_FINALIZER, FENCE_LABEL, HOLD_FINALIZER, KEEPER_LABEL, POSITION_ANNOTATION, keeper_name,
};
use crate::phrase::text;
use crate::plan::BoundVolume;

/// For people who look at the PVC. It is the value of an annotation with the key [`FENCE_LABEL`].
const EXPLANATION: &str = "Lost on purpose, so that no pod can start with its volume. Do not \
    delete it; see kubectl stateful status and history.";

/// Whether the member of a PV cannot start with it.
pub(super) fn is_fenced(volume: &Pv) -> bool {
    volume.label(FENCE_LABEL).is_some() && (is_kept(volume) || is_fence_uid(volume.claim_uid()))
}

/// The manifest of the PVC that keeps a volume which was taken from `claim`.
pub(in crate::execute) fn keeper_claim(claim: &Pvc, volume: &Pv) -> Value {
    let mut keeper = next_claim(claim, volume);
    keeper["metadata"]["name"] = json!(keeper_name(claim.name(), volume.name()));
    keeper["metadata"]["labels"][KEEPER_LABEL] = json!(volume.uid());
    keeper
}

/// The volumes of one member.
pub(in crate::execute) struct Fence<'a> {
    pub(in crate::execute) bindings: Bindings<'a>,
    pub(in crate::execute) volumes: &'a [BoundVolume],
}

impl Fence<'_> {
    /// Done when no PVC of the member is bound any more.
    pub(in crate::execute) async fn raise(&self) -> Result<StageProgress, ClusterError> {
        let bindings = self.bindings;
        let mut taken = Vec::new();
        for planned in self.volumes {
            let (claim, volume) = self.read(planned).await?;
            let volume = if volume.is_terminating() && !is_kept(&volume) {
                bindings.hand_to_keeper(&volume, &claim).await?
            } else {
                bindings.take_away(&volume, claim.name()).await?
            };
            taken.push((claim, volume));
        }

        for (claim, volume) in &taken {
            if claim.phase() != "Lost" {
                let marks = json!({
                    FENCE_LABEL: EXPLANATION,
                    POSITION_ANNOTATION: null,
                    RETRY_ANNOTATION: claim.version(),
                });
                bindings.claims().annotate(claim, marks).await?;
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{} is still bound to pv/{}",
                    claim.name(),
                    volume.name()
                )));
            }
            let marks = json!({FENCE_LABEL: EXPLANATION, RETRY_ANNOTATION: null});
            bindings.claims().annotate(claim, marks).await?;

            // A volume that comes from another member has a keeper under that name.
            bindings
                .delete_keepers(volume, Some(volume.claim_name()))
                .await?;
            complete!(bindings.keep(volume, claim));
        }
        Ok(StageProgress::Done)
    }

    /// Done when all PVCs are bound again, and the PVs have their own reclaim policy.
    pub(in crate::execute) async fn lift(&self) -> Result<StageProgress, ClusterError> {
        for planned in self.volumes {
            let (claim, volume) = self.read(planned).await?;
            if claim.is_terminating() {
                return Err(ClusterError::Conflict(format!(
                    "pvc/{} is terminating",
                    claim.name()
                )));
            }
            if is_kept(&volume) {
                self.require_unused(volume.claim_name()).await?;
            }
            complete!(self.bindings.bind(&volume, &claim));
            self.bindings.settle(claim.name(), volume.name()).await?;
        }
        Ok(StageProgress::Done)
    }

    /// People may look at a fenced volume through its keeper.
    pub(super) async fn require_unused(&self, keeper: &str) -> Result<(), ClusterError> {
        let Bindings { cluster, plan } = self.bindings;
        let pods = cluster
            .namespaced::<Pod>(&plan.workload.namespace)
            .list()
            .await?;
        match pods.iter().find(|pod| pod.may_mount(keeper)) {
            Some(pod) => Err(ClusterError::Conflict(format!(
                "pod/{} uses pvc/{keeper}",
                pod.name()
            ))),
            None => Ok(()),
        }
    }

    /// Done when a helper pod can mount the volumes through their keepers.
    pub(super) async fn require_keepers(&self) -> Result<StageProgress, ClusterError> {
        for planned in self.volumes {
            let (claim, volume) = self.read(planned).await?;
            if !is_fenced(&volume) {
                return Err(ClusterError::Conflict(format!(
                    "pv/{} is no longer fenced",
                    volume.name()
                )));
            }
            let volume = if is_kept(&volume) {
                volume
            } else {
                self.bindings.take_away(&volume, claim.name()).await?
            };
            complete!(self.bindings.bind_to_keeper(&volume, &claim));
        }
        Ok(StageProgress::Done)
    }

    /// Records what a helper pod has read on the volumes.
    pub(in crate::execute) async fn record_position(
        &self,
        report: &str,
    ) -> Result<(), ClusterError> {
        let Some(first) = self.volumes.first() else {
            return Ok(());
        };
        let (claim, _) = self.read(first).await?;
        self.bindings
            .claims()
            .annotate(&claim, json!({POSITION_ANNOTATION: report}))
            .await
    }

    /// Reads a PVC and its PV, which must not belong to another PVC by now.
    pub(super) async fn read(&self, planned: &BoundVolume) -> Result<(Pvc, Pv), ClusterError> {
        let BoundVolume { claim, volume } = planned;
        let volume = self
            .bindings
            .volumes()
            .get_same(&volume.name, &volume.uid)
            .await?;
        let claim = self
            .bindings
            .claims()
            .get_same(&claim.name, &claim.uid)
            .await?;

        let is_own = is_kept(&volume) || volume.claim_name() == claim.name();
        if claim.volume_name() != volume.name()
            || !self.bindings.is_in_namespace(&volume)
            || !is_own
        {
            return Err(ClusterError::Conflict(format!(
                "pv/{} is not the volume of pvc/{}",
                volume.name(),
                claim.name()
            )));
        }
        Ok((claim, volume))
    }
}

/// Fences a member by its pod. A later step deletes a pod that runs.
///
/// A terminating pod takes no new finalizer, so its successor is held. That cannot start while the
/// volumes are on a node that is down, and the promotion checks that it has never run.
pub(in crate::execute) async fn raise_on_pod(
    hold: Hold<'_>,
    now: Timestamp,
) -> Result<StageProgress, ClusterError> {
    let member = hold.member;
    let mut found = hold.pod().await?;
    if let Some(pod) = &found
        && let Some(end_of_grace) = &pod.metadata.deletion_timestamp
    {
        if pod.has_finalizer(FENCE_FINALIZER) {
            return Ok(StageProgress::Done);
        }
        // The hold of an abandoned run becomes the fence, which `cleanup` does not end.
        if pod.has_finalizer(HOLD_FINALIZER) {
            // The label names the first run that has fenced the pod: only its undo removes it.
            let run = pod
                .label(FENCE_LABEL)
                .unwrap_or(hold.plan.original_run().0.as_str());
            let patch = json!({"metadata": {"labels": {FENCE_LABEL: run}}});
            hold.pods().patch_unchanged(pod, patch).await?;
            return Ok(StageProgress::Done);
        }
        if end_of_grace.0 < now {
            hold.pods()
                .delete_with(pod.name(), pod.uid(), json!({"gracePeriodSeconds": 0}))
                .await?;
        }
        found = hold.successor_of(pod).await?;
    }

    let Some(pod) = found else {
        return Ok(StageProgress::Waiting(text!("{member} has no new pod yet")));
    };
    hold.add(&pod, FENCE_FINALIZER).await?;
    if pod.phase() == "Pending" {
        hold.pods()
            .delete_with(pod.name(), pod.uid(), json!({"gracePeriodSeconds": 1}))
            .await?;
    }
    Ok(StageProgress::Done)
}
