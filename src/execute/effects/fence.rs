//! Takes the volumes from a member, lends them to a helper pod, and returns them. [`FENCE_LABEL`]
//! explains why that keeps it from starting.
//!
//! ```text
//!             PV refers to          PVC of the member
//! in use      that PVC              Bound
//! fenced      no existing PVC       Lost
//! lent        a temporary PVC       Lost
//! ```

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use serde_json::json;

use super::StageProgress;
use super::migrate::{BOUND_BY_CONTROLLER, RETRY_ANNOTATION, replacement_claim};
use crate::cluster::{Api, Cluster, ClusterError, Pv, Pvc, RequestMode};
use crate::model::{
    FENCE_LABEL, FENCED_UID, HELPER_LABEL, Namespace, POSITION_ANNOTATION, is_fence_reference,
    lent_claim_name,
};
use crate::phrase::text;
use crate::plan::{BoundVolume, RunId};

/// For people who look at the PVC. It is the value of an annotation with the key [`FENCE_LABEL`].
pub(super) const EXPLANATION: &str = "Lost on purpose, so that a former primary cannot start. Do \
    not delete it; see kubectl stateful status.";

/// Whether the member of a PV cannot start with it.
pub(super) fn is_fenced(volume: &Pv) -> bool {
    let name = volume
        .claim_ref()
        .and_then(|claim| claim.name.as_deref())
        .unwrap_or_default();
    volume.label(FENCE_LABEL).is_some() && is_fence_reference(name, volume.claim_uid())
}

/// The volumes of one member.
pub(in crate::execute) struct Fence<'a> {
    pub(in crate::execute) cluster: &'a Cluster,
    pub(in crate::execute) namespace: &'a Namespace,
    pub(in crate::execute) volumes: &'a [BoundVolume],
}

impl Fence<'_> {
    /// Done when no PVC is bound any more.
    pub(in crate::execute) async fn raise(
        &self,
        mode: RequestMode,
    ) -> Result<StageProgress, ClusterError> {
        for planned in self.volumes {
            let (claim, mut volume) = self.read(planned).await?;
            if !is_fenced(&volume) {
                if volume.claim_uid() != claim.uid() {
                    return Err(ClusterError::Conflict(format!(
                        "pv/{} is not bound to pvc/{}",
                        volume.name(),
                        claim.name()
                    )));
                }
                volume = self.unbind(&volume, mode).await?;
            }
            if mode == RequestMode::DryRun {
                continue;
            }
            if claim.phase() == "Bound" {
                self.claims()
                    .annotate(
                        &claim,
                        json!({
                            FENCE_LABEL: EXPLANATION,
                            POSITION_ANNOTATION: null,
                            RETRY_ANNOTATION: claim.version(),
                        }),
                    )
                    .await?;
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{} is still bound to pv/{}",
                    claim.name(),
                    volume.name()
                )));
            }
            self.claims()
                .annotate(
                    &claim,
                    json!({FENCE_LABEL: EXPLANATION, RETRY_ANNOTATION: null}),
                )
                .await?;
        }
        Ok(StageProgress::Done)
    }

    /// Done when all PVCs are bound again, and the PVs have their own reclaim policy.
    pub(in crate::execute) async fn lift(&self) -> Result<StageProgress, ClusterError> {
        for planned in self.volumes {
            let (claim, volume) = self.read(planned).await?;
            if is_fenced(&volume) {
                self.refer(&volume, claim.name(), Some(claim.uid())).await?;
            }
            // A provisioner erases a PV with the policy `Delete` while its phase is still
            // `Released`.
            if is_fenced(&volume) || claim.phase() != "Bound" || volume.phase() != "Bound" {
                self.claims()
                    .annotate(&claim, json!({RETRY_ANNOTATION: claim.version()}))
                    .await?;
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{} is not bound yet",
                    claim.name()
                )));
            }
            if let Some(policy) = volume.label(FENCE_LABEL) {
                let patch = json!({
                    "metadata": {"labels": {FENCE_LABEL: null}},
                    "spec": {"persistentVolumeReclaimPolicy": policy},
                });
                self.persistent_volumes()
                    .patch_unchanged(&volume, patch)
                    .await?;
            }
            self.claims()
                .annotate(
                    &claim,
                    json!({FENCE_LABEL: null, POSITION_ANNOTATION: null, RETRY_ANNOTATION: null}),
                )
                .await?;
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
        self.claims()
            .annotate(
                &self.read(first).await?.0,
                json!({POSITION_ANNOTATION: report}),
            )
            .await
    }

    /// Binds each fenced PV to a temporary PVC.
    pub(super) async fn lend(&self, run: &RunId) -> Result<StageProgress, ClusterError> {
        for planned in self.volumes {
            let ((claim, volume), name) = (
                self.read(planned).await?,
                lent_claim_name(&planned.claim.name),
            );
            if !is_fenced(&volume) {
                return Err(ClusterError::Conflict(format!(
                    "pv/{} is no longer fenced",
                    volume.name()
                )));
            }
            match self.claims().find(&name).await? {
                Some(lent) if lent.is_terminating() => {}
                Some(lent) if lent.phase() == "Bound" && volume.claim_uid() == lent.uid() => {
                    continue;
                }
                Some(lent) => {
                    self.refer(&volume, &name, Some(lent.uid())).await?;
                    self.claims()
                        .annotate(&lent, json!({RETRY_ANNOTATION: lent.version()}))
                        .await?;
                }
                None => {
                    self.refer(&volume, &name, None).await?;
                    let mut manifest = replacement_claim(&claim, Some(volume.name()));
                    manifest["metadata"] = json!({"name": name, "labels": {HELPER_LABEL: run}});
                    self.claims().create(&manifest).await?;
                }
            }
            return Ok(StageProgress::Waiting(text!("pvc/{name} is not bound yet")));
        }
        Ok(StageProgress::Done)
    }

    /// Deletes the temporary PVCs. The volumes stay fenced.
    pub(super) async fn take_back(&self) -> Result<(), ClusterError> {
        for BoundVolume { claim, volume } in self.volumes {
            let name = lent_claim_name(&claim.name);
            let is_lent = |volume: &Pv| {
                volume.claim_ref().is_some_and(|to| {
                    to.name.as_ref() == Some(&name)
                        && to.namespace.as_deref() == Some(self.namespace.as_str())
                })
            };
            if let Some(volume) = self
                .persistent_volumes()
                .find_same(&volume.name, &volume.uid)
                .await?
                .filter(is_lent)
            {
                self.refer(&volume, &claim.name, Some(FENCED_UID)).await?;
            }
            if let Some(lent) = self
                .claims()
                .find(&name)
                .await?
                .filter(|lent| lent.label(HELPER_LABEL).is_some())
            {
                self.claims().delete(&name, lent.uid()).await?;
            }
        }
        Ok(())
    }

    async fn read(
        &self,
        BoundVolume { claim, volume }: &BoundVolume,
    ) -> Result<(Pvc, Pv), ClusterError> {
        let (claims, volumes) = (self.claims(), self.persistent_volumes());
        let (claim, volume) = tokio::try_join!(
            claims.get_same(&claim.name, &claim.uid),
            volumes.get_same(&volume.name, &volume.uid)
        )?;
        let namespace = volume.claim_ref().and_then(|to| to.namespace.as_deref());
        if claim.volume_name() != volume.name() || namespace != Some(self.namespace.as_str()) {
            return Err(ClusterError::Conflict(format!(
                "pv/{} is not the volume of pvc/{}",
                volume.name(),
                claim.name()
            )));
        }
        Ok((claim, volume))
    }

    /// One patch: with the policy `Delete`, a PV without its PVC would be erased.
    pub(super) async fn unbind(&self, volume: &Pv, mode: RequestMode) -> Result<Pv, ClusterError> {
        let patch = json!({
            "metadata": {
                "labels": {FENCE_LABEL: volume.label(FENCE_LABEL).or(volume.reclaim_policy())},
            },
            "spec": {"persistentVolumeReclaimPolicy": "Retain", "claimRef": {"uid": FENCED_UID}},
        });
        self.persistent_volumes()
            .with_mode(mode)
            .patch_unchanged(volume, patch)
            .await
    }

    /// Without a uid, the PV is reserved for the next PVC of that name. The controller may clear a
    /// reference that it has set itself.
    pub(super) async fn refer(
        &self,
        volume: &Pv,
        name: &str,
        uid: Option<&str>,
    ) -> Result<Pv, ClusterError> {
        let patch = json!({
            "metadata": {"annotations": {BOUND_BY_CONTROLLER: null}},
            "spec": {"claimRef": {"name": name, "uid": uid, "resourceVersion": null}},
        });
        self.persistent_volumes()
            .patch_unchanged(volume, patch)
            .await
    }

    pub(super) fn claims(&self) -> Api<'_, PersistentVolumeClaim> {
        self.cluster.namespaced(self.namespace)
    }

    pub(super) fn persistent_volumes(&self) -> Api<'_, PersistentVolume> {
        self.cluster.cluster_scoped()
    }
}
