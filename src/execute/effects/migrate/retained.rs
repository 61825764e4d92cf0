//! Decides which volumes are deleted and which are retained after a migration or its undo.
//!
//! A volume that the member uses, or has used, is deleted only by `cleanup`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{PersistentVolume, VolumeNodeAffinity};
use serde_json::{Value, json};

use super::Migration;
use super::pods::Side;
use super::volumes::{
    CLAIM_ANNOTATION, COPIED_ANNOTATION, POLICY_ANNOTATION, STATIC_ANNOTATION, deleted_error,
    has_provisioner,
};
use crate::cluster::{Cluster, ClusterError, Pv, Pvc, RequestMode, USED_ON_ANNOTATION};
use crate::execute::effects::binding::{
    BOUND_BY_CONTROLLER, Bindings, is_kept, member_claim, reservation,
};
use crate::execute::effects::replacement::{SELECTED_NODE, replacement_claim};
use crate::execute::effects::{StageProgress, fence};
use crate::model::{
    AMOUNT_ANNOTATION, Amount, ClaimName, FENCE_LABEL, HELPER_LABEL, RETAINED_DATA_LABEL,
    RETAINED_LABEL, RetainedData, SUCCESSOR_LABEL, SWAPPED_LABEL, keeper_name, retained_for,
};
use crate::phrase::text;
use crate::plan::{ObjectRef, RelocatedClaim};

/// The patch that removes all marks of this program from a PV, and sets its reclaim policy.
fn without_marks(policy: &str) -> Value {
    json!({
        "metadata": {
            "labels": {
                HELPER_LABEL: null,
                SWAPPED_LABEL: null,
                RETAINED_LABEL: null,
                RETAINED_DATA_LABEL: null,
                SUCCESSOR_LABEL: null,
            },
            "annotations": {
                AMOUNT_ANNOTATION: null,
                CLAIM_ANNOTATION: null,
                COPIED_ANNOTATION: null,
                STATIC_ANNOTATION: null,
                POLICY_ANNOTATION: null,
                USED_ON_ANNOTATION: null,
            },
        },
        "spec": {"persistentVolumeReclaimPolicy": policy},
    })
}

/// Whether a PV has a reclaim policy, or records that this program has replaced it.
fn has_own_policy(volume: &Pv, policy: &str) -> bool {
    [
        volume.reclaim_policy(),
        volume.label(FENCE_LABEL),
        volume.annotation(POLICY_ANNOTATION),
    ]
    .contains(&Some(policy))
}

impl Migration<'_> {
    /// The reclaim policy with which a PV leaves the run. A foreign journal could name one that
    /// erases a volume which an administrator retains.
    fn final_policy<'v>(&self, volume: &'v Pv, planned: &'v str) -> &'v str {
        if !self.plan.is_foreign() || has_own_policy(volume, planned) {
            return planned;
        }
        volume.reclaim_policy().unwrap_or("Retain")
    }

    /// Protects the old volumes from deletion, and records their PVCs on them, so that an undo can
    /// create these again. `cleanup` shows and compares the `amounts`.
    pub(super) async fn protect(
        &self,
        amounts: &BTreeMap<ClaimName, Amount>,
    ) -> Result<(), ClusterError> {
        let source = &self.relocation.source.node.name;
        let uses_source = self.ownership().may_run_on(source).await?;
        for relocated in &self.relocation.claims {
            if !relocated.has_volume() {
                continue;
            }
            let name = &relocated.volume.name;
            let volume = self
                .old_volume(relocated)
                .await?
                .ok_or_else(|| deleted_error(&format!("pv/{name}")))?;
            let manifest =
                replacement_claim(&self.old_claim(relocated).await?, Some(name)).to_string();
            // The volume may have the marks of an earlier rebuild, or have been bound again after
            // it was retained.
            let mut patch = without_marks("Retain");
            let annotations = &mut patch["metadata"]["annotations"];
            annotations[CLAIM_ANNOTATION] = json!(manifest);
            if has_own_policy(&volume, &relocated.policy) {
                annotations[POLICY_ANNOTATION] = json!(relocated.policy);
            }
            if let Some(amount) = amounts.get(&relocated.claim.name.as_str().into()) {
                annotations[AMOUNT_ANNOTATION] = json!(json!(amount).to_string());
            }
            if uses_source {
                annotations[USED_ON_ANNOTATION] = json!(source);
            }
            self.patch_volume(&volume, patch).await?;
        }
        Ok(())
    }

    /// Restores the reclaim policy of the old volumes that the member uses. The others are
    /// retained: no PVC protects their data.
    pub(super) async fn unprotect(&self) -> Result<(), ClusterError> {
        for relocated in &self.relocation.claims {
            let Some(volume) = self.own_old_volume(relocated).await? else {
                continue;
            };
            if self.is_in_use(relocated, &volume).await? {
                let policy = self.final_policy(&volume, &relocated.policy);
                self.patch_volume(&volume, without_marks(policy)).await?;
            } else if self.still_belongs_to_member(relocated, &volume) {
                self.patch_volume(&volume, without_marks("Retain")).await?;
            } else {
                self.retain(&volume, &relocated.claim.name, RetainedData::Unique)
                    .await?;
            }
        }
        Ok(())
    }

    /// Whether the member gets an old volume again once its PVC is recreated, or its fence is
    /// lifted.
    fn still_belongs_to_member(&self, relocated: &RelocatedClaim, volume: &Pv) -> bool {
        if fence::is_fenced(volume) {
            return self.relocation.is_absent;
        }
        volume.is_reserved() && volume.claim_name() == relocated.claim.name
    }

    /// Keeps a PV that the member no longer uses, until `cleanup`. It no longer belongs to this
    /// run.
    pub(super) async fn retain(
        &self,
        volume: &Pv,
        claim: &str,
        data: RetainedData,
    ) -> Result<(), ClusterError> {
        let mut patch = if is_kept(volume) {
            json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
        } else {
            reservation(&keeper_name(claim, volume.name()))
        };
        patch["metadata"]["labels"] = self.retained_labels(data)["metadata"]["labels"].take();
        for label in [HELPER_LABEL, SWAPPED_LABEL, FENCE_LABEL] {
            patch["metadata"]["labels"][label] = Value::Null;
        }
        if let Some(amount) = self.copied_amount(volume) {
            patch["metadata"]["annotations"][AMOUNT_ANNOTATION] = json!(json!(amount).to_string());
        }
        self.patch_volume(volume, patch).await
    }

    /// How much the final pass has found on an old volume. Unlike the measurement in the member's
    /// pod, it has seen all files, and needs no running member.
    fn copied_amount(&self, volume: &Pv) -> Option<Amount> {
        let bytes = *self.final_copy?.bytes.get(volume.name())?;
        let earlier = volume.annotation(AMOUNT_ANNOTATION).and_then(Amount::parse);
        Some(Amount {
            bytes,
            data_bytes: earlier.map_or(0, |amount| amount.data_bytes.min(bytes)),
            is_partial: false,
        })
    }

    /// Binds the retained and the fenced volumes of the member to their keepers.
    pub(super) async fn keep_retained(&self) -> Result<StageProgress, ClusterError> {
        let member = retained_for(&self.workload.namespace, &self.relocation.member);
        let mut volumes = self
            .volumes()
            .list_labelled(RETAINED_LABEL, &member)
            .await?;
        if self.relocation.was_fenced {
            for relocated in &self.relocation.claims {
                volumes.extend(self.old_volume(relocated).await?.filter(fence::is_fenced));
            }
        }
        for volume in volumes {
            if is_kept(&volume)
                && volume.is_reserved()
                && self.bindings().is_in_namespace(&volume)
                && let Some(claim) = self.claims().find(member_claim(&volume)).await?
            {
                complete!(self.bindings().keep(&volume, &claim));
            }
        }
        Ok(StageProgress::Done)
    }

    /// Labels a new volume so that an undo does not delete the files that it had before the run.
    pub(super) async fn retain_foreign_data(&self, volume: &Pv) -> Result<(), ClusterError> {
        self.patch_volume(volume, self.retained_labels(RetainedData::Unique))
            .await
    }

    /// Labels the new volumes so that an undo retains them, because an old one cannot be read
    /// completely. Returns their names.
    pub(super) async fn retain_copies(&self) -> Result<Vec<String>, ClusterError> {
        let mut names = Vec::new();
        for volume in self.new_volumes().await? {
            self.patch_volume(&volume, self.retained_labels(RetainedData::Rescued))
                .await?;
            names.push(format!("pv/{}", volume.name()));
        }
        Ok(names)
    }

    /// Labels the old volumes as retained.
    pub(super) async fn retain_old_volumes(&self, data: RetainedData) -> Result<(), ClusterError> {
        for relocated in &self.relocation.claims {
            if let Some(old) = self.own_old_volume(relocated).await? {
                self.retain(&old, &relocated.claim.name, data).await?;
            }
        }
        Ok(())
    }

    /// Gives the new volumes the reclaim policy of the old ones.
    pub(super) async fn finalize(&self) -> Result<(), ClusterError> {
        for relocated in &self.relocation.claims {
            let Some(volume) = self.new_volume(relocated).await? else {
                continue;
            };
            if let Some(old) = self.own_old_volume(relocated).await? {
                self.patch_volume(
                    &old,
                    json!({"metadata": {"labels": {SUCCESSOR_LABEL: volume.uid()}}}),
                )
                .await?;
            }

            let mut policy = "Retain";
            if self.is_in_use(relocated, &volume).await? {
                // Data that was retained stays retained, whatever policy a static PV had before.
                let planned = match volume.annotation(STATIC_ANNOTATION) {
                    Some(original) if relocated.new_policy() != "Retain" => original,
                    Some(_) | None => relocated.new_policy(),
                };
                policy = self.final_policy(&volume, planned);
                let patch = json!({
                    "metadata": {
                        "uid": volume.claim_uid(),
                        "annotations": {SELECTED_NODE: self.relocation.target.node.name},
                    },
                });
                self.claims().patch(&relocated.claim.name, &patch).await?;
            }

            // After a rebuild, `undo` can still return to the old volume while that is kept, and
            // needs the marks to find the new one.
            if self.relocation.empty {
                let patch = json!({
                    "metadata": {"annotations": {POLICY_ANNOTATION: null}},
                    "spec": {"persistentVolumeReclaimPolicy": policy},
                });
                self.patch_volume(&volume, patch).await?;
            } else {
                self.patch_volume(&volume, without_marks(policy)).await?;
            }
        }
        Ok(())
    }

    /// Deletes the copy pods and the temporary PVCs, and disposes of the new volumes.
    pub(super) async fn discard(&self) -> Result<StageProgress, ClusterError> {
        let target = &self.relocation.target;
        self.set_relocation_taint(target, false, RequestMode::Apply)
            .await?;
        self.force_delete_copy_pod(Side::Reader).await?;

        // Nothing can be deleted on a node that is down, and the undo must not wait for it.
        let is_target_ready = self.is_node_ready(&target.node.name).await?;
        for relocated in &self.relocation.claims {
            let Some(volume) = self.adopt_new_volume(relocated).await? else {
                continue;
            };
            let is_static_copy = [STATIC_ANNOTATION, COPIED_ANNOTATION]
                .iter()
                .all(|key| volume.annotation(key).is_some());
            if is_static_copy
                && !self.plan.is_foreign()
                && is_target_ready
                && self.reason_to_retain(relocated, &volume).await?.is_none()
            {
                complete!(self.erase_copy(relocated, &volume));
            }
        }

        if !is_target_ready {
            self.force_delete_copy_pod(Side::Writer).await?;
        }
        complete!(self.delete_writer());

        for relocated in &self.relocation.claims {
            let Some(volume) = self.new_volume(relocated).await? else {
                continue;
            };
            let has_copy = volume.annotation(COPIED_ANNOTATION).is_some();
            let static_policy = volume.annotation(STATIC_ANNOTATION);
            let reason_to_retain = self.reason_to_retain(relocated, &volume).await?;
            match (static_policy, reason_to_retain) {
                (Some(_), _) if self.plan.is_foreign() => {
                    let content = if has_copy {
                        RetainedData::Copy
                    } else {
                        RetainedData::Unique
                    };
                    self.retain(
                        &volume,
                        &relocated.claim.name,
                        reason_to_retain.unwrap_or(content),
                    )
                    .await?;
                    self.cluster.warn(format!(
                        "pv/{} is retained, because the run was not recorded on this machine: \
                         check its files before you make it available again",
                        volume.name()
                    ));
                }
                (Some(policy), _) if !has_copy => {
                    self.return_static_volume(&volume, policy).await?;
                }
                (_, Some(data)) => self.retain(&volume, &relocated.claim.name, data).await?,
                (None, None) if is_target_ready && volume.phase() != "Failed" => {
                    return self.delete_copy(&volume).await;
                }
                (_, None) => {
                    self.retain(&volume, &relocated.claim.name, RetainedData::Copy)
                        .await?;
                }
            }
        }
        Ok(StageProgress::Done)
    }

    /// Finds the new volume, even if the run stopped before it was labelled: a static PV must not
    /// be reclaimed with the temporary PVC.
    async fn adopt_new_volume(
        &self,
        relocated: &RelocatedClaim,
    ) -> Result<Option<Pv>, ClusterError> {
        if let Some(volume) = self.new_volume(relocated).await? {
            return Ok(Some(volume));
        }
        if self
            .copy_claim(relocated)
            .await?
            .is_none_or(|claim| claim.phase() != "Bound")
        {
            return Ok(None);
        }

        // The old PVC may be gone, and only its name is needed to find the volume again.
        let old =
            Pvc::decode(json!({"metadata": {"name": relocated.claim.name}})).unwrap_or_default();
        self.protect_new_volume(relocated, &old).await
    }

    /// Returns what a new volume may have that the volume of the member lacks.
    async fn reason_to_retain(
        &self,
        relocated: &RelocatedClaim,
        volume: &Pv,
    ) -> Result<Option<RetainedData>, ClusterError> {
        if volume.label(SWAPPED_LABEL).is_some()
            || volume.label(RETAINED_DATA_LABEL) == Some(RetainedData::Unique.word())
        {
            return Ok(Some(RetainedData::Unique));
        }

        // Some provisioners name the directory after the PVC, so it may be that of a PV that an
        // earlier run has retained.
        if volume_with_same_data(self.cluster, volume).await?.is_some() {
            return Ok(Some(RetainedData::Unique));
        }

        // A PV stays `Bound` when its node fails.
        if volume.label(RETAINED_LABEL).is_some()
            || !self
                .is_node_ready(&self.relocation.source.node.name)
                .await?
        {
            return Ok(Some(RetainedData::Rescued));
        }

        let is_old_in_use = match self.old_volume(relocated).await? {
            Some(old) => fence::is_fenced(&old) || self.is_in_use(relocated, &old).await?,
            None => false,
        };
        if is_old_in_use {
            Ok(None)
        } else {
            Ok(Some(RetainedData::Unique))
        }
    }

    /// Makes a PV that existed before the run available again, as it was.
    async fn return_static_volume(&self, volume: &Pv, policy: &str) -> Result<(), ClusterError> {
        // One patch: with the policy `Delete`, a PV that still refers to its deleted PVC would be
        // erased.
        // <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#reclaiming>
        let mut patch = without_marks(policy);
        patch["metadata"]["annotations"][BOUND_BY_CONTROLLER] = Value::Null;
        patch["spec"]["claimRef"] = Value::Null;
        self.patch_volume(volume, patch).await
    }

    /// Lets the provisioner delete a copy that has no PVC.
    async fn delete_copy(&self, volume: &Pv) -> Result<StageProgress, ClusterError> {
        if volume.is_reserved() {
            self.release(volume).await?;
        } else {
            set_reclaim_policy(self.bindings(), volume, "Delete").await?;
        }
        Ok(StageProgress::Waiting(text!(
            "pv/{} is being deleted",
            volume.name()
        )))
    }

    /// The patch that labels a PV as retained for the member.
    fn retained_labels(&self, data: RetainedData) -> Value {
        let member = retained_for(&self.workload.namespace, &self.relocation.member);
        json!({"metadata": {"labels": {RETAINED_LABEL: member, RETAINED_DATA_LABEL: data.word()}}})
    }
}

/// Sets the reclaim policy of a PV, if it has not changed since it was read.
async fn set_reclaim_policy(
    bindings: Bindings<'_>,
    volume: &Pv,
    policy: &str,
) -> Result<Pv, ClusterError> {
    if volume.reclaim_policy() == Some(policy) {
        return Ok(volume.clone());
    }

    let patch = json!({"spec": {"persistentVolumeReclaimPolicy": policy}});
    bindings.patch_volume(volume, patch).await
}

/// Deletes an unused volume and its data, through its provisioner. If it has none, or its node no
/// longer exists (`orphaned`), only the PV object can be deleted.
///
/// # Errors
/// If the volume is in use, or another PV refers to the same data.
pub(in crate::execute) async fn delete_volume(
    bindings: Bindings<'_>,
    ObjectRef { name, uid }: &ObjectRef,
    orphaned: bool,
) -> Result<(), ClusterError> {
    let cluster = bindings.cluster;
    let volumes = bindings.volumes();
    let Some(mut volume) = volumes.find_same(name, uid).await? else {
        return Ok(());
    };

    // The deletion of its keeper alone may erase a volume, so the proof comes first.
    let ownership = bindings.ownership();
    ownership.volume(&volume).await?;
    if !is_kept(&volume) && volume.phase() != "Released" {
        return Err(ClusterError::Conflict(format!("pv/{name} is in use again")));
    }
    if let Some(other) = volume_with_same_data(cluster, &volume).await? {
        return Err(ClusterError::Conflict(format!(
            "pv/{name} is kept: pv/{} has the same data",
            other.name()
        )));
    }

    pass_on_predecessors(bindings, &volume).await?;

    // A provisioner erases only a PV that is `Released`, which one without a keeper never becomes.
    if volume.is_reserved() {
        let patch = json!({"spec": {"claimRef": {"uid": "released"}}});
        volume = bindings.patch_volume(&volume, patch).await?;
    }
    // Without its node, a provisioner fails for ever, and its finalizer would keep the PV.
    if has_provisioner(&volume) && !orphaned {
        volume = set_reclaim_policy(bindings, &volume, "Delete").await?;
    }
    bindings.delete_keepers(&volume, None).await?;
    if orphaned || !has_provisioner(&volume) {
        ownership.volume(&volume).await?.delete().await
    } else {
        Ok(())
    }
}

/// Gives the successor of a PV to the PVs that it has replaced. After its deletion, nothing else
/// would show that the database has their data.
async fn pass_on_predecessors(bindings: Bindings<'_>, volume: &Pv) -> Result<(), ClusterError> {
    let data = RetainedData::from_label(volume.label(RETAINED_DATA_LABEL));
    if !data.passes_data_on() {
        return Ok(());
    }
    let Some(successor) = volume.label(SUCCESSOR_LABEL) else {
        return Ok(());
    };
    let volumes = bindings.volumes();
    for earlier in volumes.list_labelled(SUCCESSOR_LABEL, volume.uid()).await? {
        if bindings.is_in_namespace(&earlier) {
            let patch = json!({"metadata": {"labels": {SUCCESSOR_LABEL: successor}}});
            match bindings.patch_volume(&earlier, patch).await {
                // An earlier step has passed it to its provisioner.
                Ok(_) | Err(ClusterError::NotFound(_)) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

/// Finds another PV that refers to the data of this one.
async fn volume_with_same_data(cluster: &Cluster, volume: &Pv) -> Result<Option<Pv>, ClusterError> {
    let all = cluster.cluster_scoped::<PersistentVolume>().list().await?;
    Ok(all.into_iter().find(|other| {
        other.uid() != volume.uid() && storage_identity(other) == storage_identity(volume)
    }))
}

/// Identifies the data of a volume: PVs with the same value share it.
fn storage_identity(volume: &Pv) -> (&str, Option<&VolumeNodeAffinity>) {
    let Some(spec) = &volume.spec else {
        return (volume.uid(), None);
    };
    let locations = [
        spec.local.as_ref().map(|local| &local.path),
        spec.host_path.as_ref().map(|host| &host.path),
        spec.nfs.as_ref().map(|nfs| &nfs.path),
        spec.csi.as_ref().map(|csi| &csi.volume_handle),
    ];
    let location = locations
        .into_iter()
        .flatten()
        .find(|location| !location.is_empty());
    (
        location.map_or(volume.uid(), String::as_str),
        spec.node_affinity.as_ref(),
    )
}
