//! Gives the PVCs of a member other volumes. The volume of a PVC cannot change, so the PVC is
//! replaced.
//!
//! ```text
//! 1  fence the old PV                 it is kept without its PVC
//! 2  reserve the new PV for the name  a PVC that the StatefulSet controller creates first
//!                                     gets it too, and never an empty volume
//! 3  replace the PVC
//! 4  lift the fence of the new PV
//! ```

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::StageProgress;
use super::fence::{EXPLANATION, Fence, is_fenced};
use super::migrate::{BIND_COMPLETED, RETRY_ANNOTATION, replacement_claim};
use crate::cluster::{ClusterError, Pv, Pvc, RequestMode};
use crate::model::{DATA_SINCE_ANNOTATION, FENCE_LABEL, FENCED_UID, Uid, parse_quantity};
use crate::phrase::text;
use crate::plan::{BoundVolume, ObjectRef, Rebinding, ReboundClaim};

/// The annotation of a PV with the manifest of its next PVC, for a run that ends between the two.
const NEXT_CLAIM: &str = "kubectl-stateful.io/next-claim";

/// The PVC protection controller needs some milliseconds to let a PVC go.
const DELETION_POLLS: u32 = 50;
const DELETION_PAUSE: std::time::Duration = std::time::Duration::from_millis(10);

/// The time in which the scheduler finishes the placement of a pod that it has begun.
const SCHEDULING_TIME: std::time::Duration = std::time::Duration::from_secs(1);

impl Fence<'_> {
    /// Done when all PVCs have their new volumes, and are bound unless the member stays fenced.
    pub(in crate::execute) async fn rebind(
        &self,
        rebinding: &Rebinding,
    ) -> Result<StageProgress, ClusterError> {
        let mut volumes = Vec::new();
        for planned in &rebinding.claims {
            let Some(claim) = self.replace_claim(planned, rebinding).await? else {
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{} is being replaced",
                    planned.name
                )));
            };
            let claim = ObjectRef {
                name: planned.name.clone(),
                uid: Uid(claim.uid().to_owned()),
            };
            volumes.push(BoundVolume {
                claim,
                volume: planned.to.clone(),
            });
        }
        let fence = Fence {
            volumes: &volumes,
            ..*self
        };
        if rebinding.fenced {
            fence.keep_unscheduled(rebinding).await
        } else {
            fence.lift().await
        }
    }

    /// Done when the new PVCs are `Lost`, and the member has no node. The scheduler takes them for
    /// bound until then; no kubelet mounts them.
    async fn keep_unscheduled(&self, rebinding: &Rebinding) -> Result<StageProgress, ClusterError> {
        for BoundVolume { claim, .. } in self.volumes {
            if self
                .claims()
                .get_same(&claim.name, &claim.uid)
                .await?
                .phase()
                != "Lost"
            {
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{} is not fenced yet",
                    claim.name
                )));
            }
        }
        tokio::time::sleep(SCHEDULING_TIME).await;
        self.delete_if_scheduled(rebinding)
            .await
            .map(|()| StageProgress::Done)
    }

    /// Returns the PVC once it has the new volume.
    async fn replace_claim(
        &self,
        planned: &ReboundClaim,
        rebinding: &Rebinding,
    ) -> Result<Option<Pvc>, ClusterError> {
        let (claims, volumes, name) = (self.claims(), self.persistent_volumes(), &planned.name);
        let (old, mut volume) = tokio::try_join!(
            claims.find(name),
            volumes.get_same(&planned.to.name, &planned.to.uid)
        )?;
        self.release(planned, old.as_ref()).await?;
        match old {
            Some(claim) if claim.volume_name() == volume.name() && !claim.is_terminating() => {
                self.adopt(&volume, &claim).await?;
                return Ok(Some(claim));
            }
            // The StatefulSet controller has created it, and the reservation binds it.
            Some(claim) if claim.volume_name().is_empty() && is_reserved(&volume, name) => {
                return Ok(None);
            }
            Some(claim)
                if ["", &planned.from.name, &planned.to.name].contains(&claim.volume_name()) =>
            {
                volume = self
                    .reserve(
                        &volume,
                        &next_claim(&claim, &volume, planned, rebinding.fenced),
                        rebinding.fenced,
                    )
                    .await?;
                claims.delete(name, claim.uid()).await?;
                // A PVC goes only with its pod. On the way back, that pod has been scheduled
                // already.
                if claim.phase() != "Lost" || claim.is_terminating() {
                    self.delete_if_scheduled(rebinding).await?;
                }
            }
            Some(claim) => {
                return Err(ClusterError::Conflict(format!(
                    "pvc/{name} has got another volume, pv/{}",
                    claim.volume_name()
                )));
            }
            None => {}
        }
        let saved = volume
            .annotation(NEXT_CLAIM)
            .and_then(|text| serde_json::from_str::<Value>(text).ok());
        let manifest = saved.filter(|saved| saved["metadata"]["name"] == **name);
        let manifest = manifest.ok_or_else(|| {
            ClusterError::Conflict(format!("another user has deleted pvc/{name}"))
        })?;
        for _ in 0..DELETION_POLLS {
            if claims.find(name).await?.is_none() {
                // The next attempt finds a PVC that the controller has created a moment earlier.
                return match claims.create(&manifest).await {
                    Ok(_) | Err(ClusterError::Conflict(_) | ClusterError::Outdated(_)) => Ok(None),
                    Err(error) => Err(error),
                };
            }
            tokio::time::sleep(DELETION_PAUSE).await;
        }
        Ok(None)
    }

    /// Fences the old volume again, if the way back finds it reserved or bound.
    async fn release(
        &self,
        planned: &ReboundClaim,
        claim: Option<&Pvc>,
    ) -> Result<(), ClusterError> {
        let found = self
            .persistent_volumes()
            .find_same(&planned.from.name, &planned.from.uid)
            .await?;
        let is_own = |volume: &Pv| {
            is_reserved(volume, &planned.name)
                || claim.is_some_and(|claim| claim.uid() == volume.claim_uid())
        };
        match found.filter(is_own) {
            Some(volume) => self.unbind(&volume, RequestMode::Apply).await.map(drop),
            None => Ok(()),
        }
    }

    async fn reserve(
        &self,
        volume: &Pv,
        claim: &Value,
        stays_fenced: bool,
    ) -> Result<Pv, ClusterError> {
        let name = claim["metadata"]["name"].as_str().unwrap_or_default();
        let is_near = volume.claim_ref().and_then(|to| to.namespace.as_deref())
            == Some(self.namespace.as_str());
        if !is_near || !is_fenced(volume) && !is_reserved(volume, name) {
            return Err(ClusterError::Conflict(format!(
                "pv/{} is no longer fenced",
                volume.name()
            )));
        }
        let patch = json!({"metadata": {"annotations": {NEXT_CLAIM: claim.to_string()}}});
        let volume = self
            .persistent_volumes()
            .patch_unchanged(volume, patch)
            .await?;
        self.refer(&volume, name, stays_fenced.then_some(FENCED_UID))
            .await
    }

    async fn adopt(&self, volume: &Pv, claim: &Pvc) -> Result<(), ClusterError> {
        if volume.annotation(NEXT_CLAIM).is_some() {
            let patch =
                json!({"metadata": {"uid": volume.uid(), "annotations": {NEXT_CLAIM: null}}});
            self.persistent_volumes()
                .patch(claim.volume_name(), &patch)
                .await?;
        }
        Ok(())
    }

    async fn delete_if_scheduled(&self, rebinding: &Rebinding) -> Result<(), ClusterError> {
        let pods = self.cluster.namespaced::<Pod>(self.namespace);
        match pods.find(rebinding.member.as_str()).await? {
            Some(pod) if pod.node().is_some() && !pod.is_terminating() => {
                pods.delete(pod.name(), pod.uid()).await
            }
            Some(_) | None => Ok(()),
        }
    }
}

fn is_reserved(volume: &Pv, claim: &str) -> bool {
    volume.label(FENCE_LABEL).is_some()
        && volume.claim_uid().is_empty()
        && volume
            .claim_ref()
            .is_some_and(|to| to.name.as_deref() == Some(claim))
}

/// The manifest of the PVC that replaces `old`. It asks for no other class and no more space than
/// `volume` has.
fn next_claim(old: &Pvc, volume: &Pv, planned: &ReboundClaim, is_fenced: bool) -> Value {
    let (mut claim, spec) = (
        replacement_claim(old, Some(volume.name())),
        &volume.json()["spec"],
    );
    claim["spec"]["storageClassName"] =
        json!(spec["storageClassName"].as_str().unwrap_or_default());
    claim["spec"]["volumeAttributesClassName"] = spec["volumeAttributesClassName"].clone();
    let size = |quantity: &Value| quantity.as_str().and_then(parse_quantity);
    let request = &mut claim["spec"]["resources"]["requests"]["storage"];
    if size(request) > size(&spec["capacity"]["storage"]) {
        *request = spec["capacity"]["storage"].clone();
    }
    let annotations = &mut claim["metadata"]["annotations"];
    if let Some(since) = planned.data_since {
        annotations[DATA_SINCE_ANNOTATION] = json!(since);
    }
    if is_fenced {
        // The controller takes it for a PVC that has lost its volume.
        (annotations[BIND_COMPLETED], annotations[FENCE_LABEL]) =
            (json!("yes"), json!(EXPLANATION));
    } else {
        // Its removal from the bound PVC wakes a scheduler that has missed the binding.
        annotations[RETRY_ANNOTATION] = json!("true");
    }
    claim
}
