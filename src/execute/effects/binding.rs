//! The reference of a PV to its PVC, which the fence and the replacement of a PVC change.
//!
//! ```text
//!            the PV refers to                 phase of the PV
//! in use     the PVC of a member              Bound
//! reserved   the next PVC of a member         Available
//! kept       its keeper, a PVC of its own     Bound; Available while that PVC does not exist
//! ```
//!
//! A PV goes from one state to another in one patch. It is never `Released`, which other tools take
//! for garbage.
//! <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#reserving-a-persistentvolume>

use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use serde_json::{Value, json};

use super::fence::keeper_claim;
use super::{StageProgress, labels, ownership, poll};
use crate::cluster::{Api, Cluster, ClusterError, Ownership, Pv, Pvc};
use crate::model::{FENCE_LABEL, KEEPER_LABEL, POSITION_ANNOTATION, keeper_name, kept_claim};
use crate::phrase::text;
use crate::plan::Plan;

/// The annotation of a PVC that is bound, or was bound before.
pub(super) const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";

/// The annotation of a PV that lets its controller clear the reference to the PVC.
pub(super) const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";

/// Changes a PVC, so that the volume controller looks at it again. That otherwise notices a change
/// of its PV only after 15 s.
pub(super) const RETRY_ANNOTATION: &str = "kubectl-stateful.io/retry-binding";

/// The annotation of a reserved PV with the manifest of its next PVC, for a run that ends while
/// there is no PVC.
pub(super) const NEXT_CLAIM: &str = "kubectl-stateful.io/next-claim";

/// How long the volume controller usually needs for a change that it has noticed.
const CONTROLLER_TIME: Duration = Duration::from_millis(300);

/// Whether a PV refers to its keeper, so that no member can mount it.
pub(super) fn is_kept(volume: &Pv) -> bool {
    kept_claim(volume.claim_name()).is_some()
}

/// The name of the member's PVC that a PV has, is reserved for, or was taken from.
pub(super) fn member_claim(volume: &Pv) -> &str {
    kept_claim(volume.claim_name()).unwrap_or(volume.claim_name())
}

/// The patch that reserves a PV for the next PVC of a name in the same namespace. With the policy
/// `Delete`, a PV would be erased with that PVC.
pub(in crate::execute) fn reservation(name: &str) -> Value {
    json!({
        "metadata": {"annotations": {BOUND_BY_CONTROLLER: null, NEXT_CLAIM: null}},
        "spec": {
            "persistentVolumeReclaimPolicy": "Retain",
            "claimRef": {"name": name, "uid": null, "resourceVersion": null},
        },
    })
}

/// A [`reservation`] that saves the reclaim policy for [`Bindings::settle`].
pub(in crate::execute) fn temporary_reservation(volume: &Pv, name: &str) -> Value {
    let mut patch = reservation(name);
    let policy = volume.label(FENCE_LABEL).or(volume.reclaim_policy());
    patch["metadata"]["labels"] = json!({FENCE_LABEL: policy});
    patch
}

/// The PVCs of one namespace, and their PVs.
#[derive(Clone, Copy)]
pub(in crate::execute) struct Bindings<'a> {
    pub(in crate::execute) cluster: &'a Cluster,
    pub(in crate::execute) plan: &'a Plan,
}

impl<'a> Bindings<'a> {
    /// Whether a PV refers to a PVC of this namespace.
    pub(super) fn is_in_namespace(&self, volume: &Pv) -> bool {
        volume.is_claimed_in(&self.plan.workload.namespace)
    }

    /// Whether a PV is bound to the PVC of this name, or reserved for it.
    pub(super) fn refers_to(&self, volume: &Pv, claim: &str) -> bool {
        self.is_in_namespace(volume) && volume.claim_name() == claim
    }

    /// Takes a PV from the PVC of a member. No kubelet mounts it through that PVC afterwards.
    pub(super) async fn take_away(&self, volume: &Pv, claim: &str) -> Result<Pv, ClusterError> {
        let keeper = keeper_name(claim, volume.name());
        if volume.claim_name() == keeper && volume.label(FENCE_LABEL).is_some() {
            return Ok(volume.clone());
        }
        self.patch_volume(volume, temporary_reservation(volume, &keeper))
            .await
    }

    /// Binds a kept PV to its keeper, which is made from the member's `claim`.
    pub(super) async fn bind_to_keeper(
        &self,
        volume: &Pv,
        claim: &Pvc,
    ) -> Result<StageProgress, ClusterError> {
        let name = volume.claim_name();
        let keeper = match self.claims().find(name).await? {
            Some(found) if found.label(KEEPER_LABEL) != Some(volume.uid()) => {
                let why = format!("pvc/{name} exists and was not created by this program");
                return Err(ClusterError::Conflict(why));
            }
            Some(found) if found.is_terminating() => {
                return Err(ClusterError::Conflict(format!("pvc/{name} is terminating")));
            }
            Some(found) => found,
            // The time of this change of phase tells later since when the volume is unused.
            None if volume.phase() == "Bound" => {
                return Ok(StageProgress::Waiting(text!(
                    "pv/{} is still bound",
                    volume.name()
                )));
            }
            None => self.create_keeper(volume, claim).await?,
        };
        self.bind(volume, &keeper).await
    }

    async fn create_keeper(&self, volume: &Pv, claim: &Pvc) -> Result<Pvc, ClusterError> {
        let mut manifest = keeper_claim(claim, volume);
        labels::label_claim(self.cluster, &self.plan.workload, &mut manifest).await?;
        self.create_claim(volume, manifest).await
    }

    /// Like [`Self::take_away`], for a PV that somebody has deleted. It exists only as long as it
    /// is `Bound`, so its keeper comes first.
    pub(super) async fn hand_to_keeper(
        &self,
        volume: &Pv,
        claim: &Pvc,
    ) -> Result<Pv, ClusterError> {
        let name = keeper_name(claim.name(), volume.name());
        let keeper = match self.claims().find(&name).await? {
            Some(found) => found,
            None => self.create_keeper(volume, claim).await?,
        };
        let mut patch = temporary_reservation(volume, &name);
        patch["spec"]["claimRef"]["uid"] = json!(keeper.uid());
        self.patch_volume(volume, patch).await
    }

    /// Like [`Self::bind_to_keeper`], but also done if a quota or a policy refuses the keeper, as
    /// the preflight announces. The reservation alone keeps the volume from all other PVCs.
    pub(super) async fn keep(
        &self,
        volume: &Pv,
        claim: &Pvc,
    ) -> Result<StageProgress, ClusterError> {
        match self.bind_to_keeper(volume, claim).await {
            Err(
                ClusterError::Forbidden { .. }
                | ClusterError::Conflict(_)
                | ClusterError::Server {
                    code: 400 | 403 | 422 | 500,
                    ..
                },
            ) => Ok(StageProgress::Done),
            progress => progress,
        }
    }

    /// Deletes the keepers of a PV, unless one has the name `except`.
    pub(super) async fn delete_keepers(
        &self,
        volume: &Pv,
        except: Option<&str>,
    ) -> Result<(), ClusterError> {
        for keeper in self
            .claims()
            .list_labelled(KEEPER_LABEL, volume.uid())
            .await?
        {
            if Some(keeper.name()) != except && !keeper.is_terminating() {
                self.claims().delete(keeper.name(), keeper.uid()).await?;
            }
        }
        Ok(())
    }

    /// Binds a PV to a PVC that names it. Done when both are `Bound`.
    pub(super) async fn bind(
        &self,
        volume: &Pv,
        claim: &Pvc,
    ) -> Result<StageProgress, ClusterError> {
        let are_bound = |volume: &Pv, claim: &Pvc| {
            volume.claim_uid() == claim.uid()
                && volume.phase() == "Bound"
                && claim.phase() == "Bound"
        };
        if are_bound(volume, claim) {
            return Ok(StageProgress::Done);
        }

        // The controller follows a reservation only for a PVC that was never bound.
        let is_automatic = volume.is_reserved()
            && volume.claim_name() == claim.name()
            && claim.annotation(BIND_COMPLETED).is_none();
        if !is_automatic && volume.claim_uid() != claim.uid() {
            let patch = json!({
                "spec": {
                    "claimRef": {"name": claim.name(), "uid": claim.uid(), "resourceVersion": null},
                },
            });
            self.patch_volume(volume, patch).await?;
            self.wake_controller(claim).await?;
        }

        let bound = poll(CONTROLLER_TIME, async || {
            let (claim, volume) = self.read_pair(claim.name(), volume.name()).await?;
            Ok(are_bound(&volume, &claim).then_some(claim))
        });
        if bound.await?.is_some() {
            return Ok(StageProgress::Done);
        }
        self.wake_controller(claim).await?;
        Ok(StageProgress::Waiting(text!(
            "pvc/{} is not bound yet",
            claim.name()
        )))
    }

    async fn read_pair(&self, claim: &str, volume: &str) -> Result<(Pvc, Pv), ClusterError> {
        let (claims, volumes) = (self.claims(), self.volumes());
        tokio::try_join!(claims.get(claim), volumes.get(volume))
    }

    pub(super) async fn wake_controller(&self, claim: &Pvc) -> Result<(), ClusterError> {
        self.claims()
            .annotate(claim, json!({RETRY_ANNOTATION: claim.version()}))
            .await
    }

    /// Removes all that is temporary from a bound PVC and its PV, and restores the reclaim policy.
    pub(super) async fn settle(&self, name: &str, volume: &str) -> Result<(), ClusterError> {
        let (claim, volume) = self.read_pair(name, volume).await?;
        let are_bound = claim.volume_name() == volume.name() && volume.claim_uid() == claim.uid();
        if claim.is_terminating() || !are_bound {
            return Err(ClusterError::Outdated(format!("pvc/{name} has changed")));
        }

        if let Some(policy) = volume.label(FENCE_LABEL) {
            self.delete_keepers(&volume, None).await?;
            let patch = json!({
                "metadata": {"labels": {FENCE_LABEL: null}, "annotations": {NEXT_CLAIM: null}},
                "spec": {"persistentVolumeReclaimPolicy": policy},
            });
            self.patch_volume(&volume, patch).await?;
        }

        let marks = [FENCE_LABEL, POSITION_ANNOTATION, RETRY_ANNOTATION];
        if marks.iter().any(|key| claim.annotation(key).is_some()) {
            let removed = marks.into_iter().map(|key| (key, Value::Null)).collect();
            self.claims().annotate(&claim, removed).await?;
        }
        Ok(())
    }

    /// Changes a PV of the database, if it has not changed since it was read. Only its phase may
    /// have followed a reservation, which is no reason to start the step again.
    pub(super) async fn patch_volume(&self, volume: &Pv, patch: Value) -> Result<Pv, ClusterError> {
        let apply = async |read: &Pv| {
            let ownership = self.ownership();
            ownership.volume(read).await?.patch(patch.clone()).await
        };
        let conflict = match apply(volume).await {
            Err(conflict @ ClusterError::Outdated(_)) if volume.is_reserved() => conflict,
            outcome => return outcome,
        };
        let current = self.volumes().get(volume.name()).await?;
        let decisive = [
            "/metadata/uid",
            "/metadata/deletionTimestamp",
            "/metadata/labels",
            "/metadata/annotations",
            "/spec",
        ];
        let is_same = |path: &&str| current.json().pointer(path) == volume.json().pointer(path);
        if !decisive.iter().all(is_same) {
            return Err(conflict);
        }
        apply(&current).await
    }

    /// Creates a PVC for a PV of the database.
    pub(super) async fn create_claim(
        &self,
        volume: &Pv,
        manifest: Value,
    ) -> Result<Pvc, ClusterError> {
        self.ownership()
            .volume(volume)
            .await?
            .create_claim(manifest)
            .await
    }

    pub(super) fn ownership(&self) -> Ownership<'a> {
        ownership(self.cluster, self.plan)
    }

    pub(super) fn claims(&self) -> Api<'a, PersistentVolumeClaim> {
        self.cluster.namespaced(&self.plan.workload.namespace)
    }

    pub(super) fn volumes(&self) -> Api<'a, PersistentVolume> {
        self.cluster.cluster_scoped()
    }
}
