//! Decides which volumes are deleted and which are retained after a migration or its undo.
//!
//! A volume that the member uses, or has used, is deleted only by `migrate --finish`.

use serde_json::{Value, json};

use super::pods::Side;
use super::volumes::{
    BOUND_BY_CONTROLLER, CLAIM_ANNOTATION, COPIED_ANNOTATION, SELECTED_NODE, STATIC_ANNOTATION, deleted_error,
    has_provisioner, is_reserved, replacement_claim, volume_address,
};
use super::{RelocationContext, StageProgress, annotation, label, text};
use crate::cluster::{Address, Cluster, ClusterError, RequestMode};
use crate::model::{
    HELPER_LABEL, RETAINED_DATA_LABEL, RETAINED_LABEL, RetainedData, SUCCESSOR_LABEL, SWAPPED_LABEL, retained_for,
};
use crate::plan::{ObjectRef, RelocatedClaim};

/// The patch that removes all marks of this program from a PV, and sets its reclaim policy.
fn without_marks(policy: &str) -> Value {
    json!({
        "metadata": {
            "labels": {HELPER_LABEL: null, SWAPPED_LABEL: null, RETAINED_LABEL: null, RETAINED_DATA_LABEL: null, SUCCESSOR_LABEL: null},
            "annotations": {CLAIM_ANNOTATION: null, COPIED_ANNOTATION: null, STATIC_ANNOTATION: null},
        },
        "spec": {"persistentVolumeReclaimPolicy": policy},
    })
}

impl Cluster {
    /// Sets the reclaim policy of a PV, if it has not changed since it was read.
    pub(super) async fn patch_reclaim_policy(&self, volume: &Value, policy: &str) -> Result<(), ClusterError> {
        if volume["spec"]["persistentVolumeReclaimPolicy"] == policy {
            return Ok(());
        }
        self.patch_volume(volume, json!({"spec": {"persistentVolumeReclaimPolicy": policy}})).await.map(|_| ())
    }

    /// Protects the old volumes from deletion, and records their PVCs on them, so that an undo can create these again.
    pub(super) async fn protect(&self, context: &RelocationContext<'_>) -> Result<(), ClusterError> {
        for relocated in &context.relocation.claims {
            let name = &relocated.volume.name;
            let volume = self.old_volume(relocated).await?.ok_or_else(|| deleted_error(&format!("pv/{name}")))?;
            let manifest = replacement_claim(&self.old_claim(context, relocated).await?, Some(name)).to_string();
            // The volume may have the marks of an earlier rebuild, or have been bound again after it was retained.
            let mut patch = without_marks("Retain");
            patch["metadata"]["annotations"][CLAIM_ANNOTATION] = json!(manifest);
            self.patch_volume(&volume, patch).await?;
        }
        Ok(())
    }

    /// Restores the reclaim policy of the old volumes that the member uses. The others are retained: no PVC protects their data.
    pub(super) async fn unprotect(&self, context: &RelocationContext<'_>) -> Result<(), ClusterError> {
        for relocated in &context.relocation.claims {
            let Some(volume) = self.old_volume(relocated).await? else { continue };
            if self.is_in_use(context, relocated, &volume).await? {
                self.patch_volume(&volume, without_marks(&relocated.policy)).await?;
            } else if is_reserved(&volume) {
                // The member runs with a terminating PVC, and its next one gets this volume.
                self.patch_volume(&volume, without_marks("Retain")).await?;
            } else {
                self.retain(context, &volume, RetainedData::Unique).await?;
            }
        }
        Ok(())
    }

    /// Keeps a PV that the member no longer uses, until `migrate --finish`. It no longer belongs to this run.
    pub(super) async fn retain(
        &self,
        context: &RelocationContext<'_>,
        volume: &Value,
        data: RetainedData,
    ) -> Result<(), ClusterError> {
        let mut patch = retained_labels(context, data);
        patch["metadata"]["labels"][HELPER_LABEL] = Value::Null;
        patch["metadata"]["labels"][SWAPPED_LABEL] = Value::Null;
        patch["spec"] = json!({"persistentVolumeReclaimPolicy": "Retain"});
        if is_reserved(volume) {
            patch["spec"]["claimRef"] = json!({"uid": "released"});
        }
        self.patch_volume(volume, patch).await.map(|_| ())
    }

    /// Labels a new volume so that an undo does not delete the files that it had before the run.
    pub(super) async fn retain_foreign_data(
        &self,
        context: &RelocationContext<'_>,
        volume: &Value,
    ) -> Result<(), ClusterError> {
        self.patch_volume(volume, retained_labels(context, RetainedData::Unique)).await.map(|_| ())
    }

    /// Labels the new volumes so that an undo retains them, because an old one cannot be read completely. Returns their names.
    pub(super) async fn retain_copies(&self, context: &RelocationContext<'_>) -> Result<Vec<String>, ClusterError> {
        let mut names = Vec::new();
        for volume in self.new_volumes(context).await? {
            self.patch_volume(&volume, retained_labels(context, RetainedData::Rescued)).await?;
            names.push(format!("pv/{}", text(&volume, "/metadata/name")));
        }
        Ok(names)
    }

    /// Labels the old volumes as retained.
    pub(super) async fn retain_old_volumes(
        &self,
        context: &RelocationContext<'_>,
        data: RetainedData,
    ) -> Result<(), ClusterError> {
        for relocated in &context.relocation.claims {
            if let Some(old) = self.old_volume(relocated).await? {
                self.retain(context, &old, data).await?;
            }
        }
        Ok(())
    }

    /// Gives the new volumes the reclaim policy of the old ones.
    pub(super) async fn finalize(&self, context: &RelocationContext<'_>) -> Result<(), ClusterError> {
        for relocated in &context.relocation.claims {
            let Some(volume) = self.new_volume(context, relocated).await? else { continue };
            if let Some(old) = self.old_volume(relocated).await? {
                self.patch_volume(&old, json!({"metadata": {"labels": {SUCCESSOR_LABEL: volume["metadata"]["uid"]}}}))
                    .await?;
            }
            let mut policy = "Retain";
            if self.is_in_use(context, relocated, &volume).await? {
                // Data that was retained stays retained, whatever policy a static PV had before.
                let of_static = annotation(&volume, STATIC_ANNOTATION).filter(|_| relocated.new_policy() != "Retain");
                policy = of_static.unwrap_or(relocated.new_policy());
                let patch = json!({"metadata": {
                    "uid": volume["spec"]["claimRef"]["uid"], "annotations": {SELECTED_NODE: context.relocation.target.node.name},
                }});
                self.patch_object(&context.claim_address(Some(&relocated.claim.name)), &patch).await?;
            }
            // After a rebuild, `undo` can still return to the old volume while that is kept, and needs the marks to find the new one.
            if context.relocation.empty {
                self.patch_reclaim_policy(&volume, policy).await?;
            } else {
                self.patch_volume(&volume, without_marks(policy)).await?;
            }
        }
        Ok(())
    }

    /// Deletes the copy pods and the temporary PVCs, and disposes of the new volumes.
    pub(super) async fn discard(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let target = &context.relocation.target;
        self.set_relocation_taint(context, target, false, RequestMode::Apply).await?;
        self.force_delete_copy_pod(context, Side::Reader).await?;
        // Nothing can be deleted on a node that is down, and the undo must not wait for it.
        let is_target_ready = self.is_node_ready(&target.node.name).await?;
        for relocated in &context.relocation.claims {
            let Some(volume) = self.adopt_new_volume(context, relocated).await? else { continue };
            let is_static_copy =
                [STATIC_ANNOTATION, COPIED_ANNOTATION].iter().all(|key| annotation(&volume, key).is_some());
            if is_static_copy && is_target_ready && self.reason_to_retain(context, relocated, &volume).await?.is_none()
            {
                complete!(self.erase_copy(context, relocated, &volume));
            }
        }
        if !is_target_ready {
            self.force_delete_copy_pod(context, Side::Writer).await?;
        }
        complete!(self.delete_writer(context));
        for relocated in &context.relocation.claims {
            let Some(volume) = self.new_volume(context, relocated).await? else { continue };
            let has_copy = annotation(&volume, COPIED_ANNOTATION).is_some();
            match (annotation(&volume, STATIC_ANNOTATION), self.reason_to_retain(context, relocated, &volume).await?) {
                (Some(policy), _) if !has_copy => self.return_static_volume(&volume, policy).await?,
                (_, Some(data)) => self.retain(context, &volume, data).await?,
                (None, None) if is_target_ready && volume["status"]["phase"] != "Failed" => {
                    return self.delete_copy(&volume).await;
                }
                (_, None) => self.retain(context, &volume, RetainedData::Copy).await?,
            }
        }
        Ok(StageProgress::Done)
    }

    /// Finds the new volume, even if the run stopped before it was labelled: a static PV must not be reclaimed with the temporary PVC.
    async fn adopt_new_volume(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<Option<Value>, ClusterError> {
        if let Some(volume) = self.new_volume(context, relocated).await? {
            return Ok(Some(volume));
        }
        if self.copy_claim(context, relocated).await?.is_none_or(|claim| claim["status"]["phase"] != "Bound") {
            return Ok(None);
        }
        self.protect_new_volume(context, relocated, &json!({"metadata": {"name": relocated.claim.name}}))
            .await
            .map(Some)
    }

    /// Returns what a new volume may have that the volume of the member lacks.
    async fn reason_to_retain(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        volume: &Value,
    ) -> Result<Option<RetainedData>, ClusterError> {
        if label(volume, SWAPPED_LABEL).is_some()
            || label(volume, RETAINED_DATA_LABEL) == Some(RetainedData::Unique.word())
        {
            return Ok(Some(RetainedData::Unique));
        }
        // Some provisioners name the directory after the PVC, so it may be that of a PV that an earlier run has retained.
        if self.volume_with_same_data(volume).await?.is_some() {
            return Ok(Some(RetainedData::Unique));
        }
        // A PV stays `Bound` when its node fails.
        if label(volume, RETAINED_LABEL).is_some() || !self.is_node_ready(&context.relocation.source.node.name).await? {
            return Ok(Some(RetainedData::Rescued));
        }
        let is_old_in_use = match self.old_volume(relocated).await? {
            Some(old) => self.is_in_use(context, relocated, &old).await?,
            None => false,
        };
        Ok((!is_old_in_use).then_some(RetainedData::Unique))
    }

    /// Makes a PV that existed before the run available again, as it was.
    async fn return_static_volume(&self, volume: &Value, policy: &str) -> Result<(), ClusterError> {
        // One patch: with the policy `Delete`, a PV that still refers to its deleted PVC would be erased.
        let mut patch = without_marks(policy);
        patch["metadata"]["annotations"][BOUND_BY_CONTROLLER] = Value::Null;
        patch["spec"]["claimRef"] = Value::Null;
        self.patch_volume(volume, patch).await.map(|_| ())
    }

    /// Lets the provisioner delete a copy that has no PVC.
    async fn delete_copy(&self, volume: &Value) -> Result<StageProgress, ClusterError> {
        if is_reserved(volume) {
            self.release(volume).await?;
        } else {
            self.patch_reclaim_policy(volume, "Delete").await?;
        }
        Ok(StageProgress::Waiting(format!("pv/{} is being deleted", text(volume, "/metadata/name"))))
    }

    /// Names another PV that refers to the data of this one.
    async fn volume_with_same_data(&self, volume: &Value) -> Result<Option<String>, ClusterError> {
        let all = self.list_all(&Address::cluster_scoped("persistentvolumes", None)).await?;
        let data = storage_identity(volume);
        let other =
            all.iter().find(|pv| pv["metadata"]["uid"] != volume["metadata"]["uid"] && storage_identity(pv) == data);
        Ok(other.map(|other| text(other, "/metadata/name").to_owned()))
    }

    /// Deletes an unused volume and its data, through its provisioner. If it has none, or its node no longer exists (`orphaned`), only the PV
    /// object can be deleted.
    ///
    /// # Errors
    /// If the volume is in use, or another PV refers to the same data.
    pub(crate) async fn delete_volume(&self, volume_ref: &ObjectRef, orphaned: bool) -> Result<(), ClusterError> {
        let Some(volume) =
            self.read_volume(&volume_ref.name).await?.filter(|pv| text(pv, "/metadata/uid") == volume_ref.uid.as_str())
        else {
            return Ok(());
        };
        if text(&volume, "/status/phase") != "Released" {
            return Err(ClusterError::Conflict(format!("pv/{} is no longer Released", volume_ref.name)));
        }
        if let Some(name) = self.volume_with_same_data(&volume).await? {
            return Err(ClusterError::Conflict(format!("pv/{} is kept: pv/{name} has the same data", volume_ref.name)));
        }
        if has_provisioner(&volume) {
            self.patch_reclaim_policy(&volume, "Delete").await?;
        }
        if orphaned || !has_provisioner(&volume) {
            self.delete_object(&volume_address(&volume_ref.name), volume_ref.uid.as_str()).await
        } else {
            Ok(())
        }
    }
}

/// The patch that labels a PV as retained for the member.
fn retained_labels(context: &RelocationContext<'_>, data: RetainedData) -> Value {
    let member = retained_for(&context.workload.namespace, &context.relocation.member);
    json!({"metadata": {"labels": {RETAINED_LABEL: member, RETAINED_DATA_LABEL: data.word()}}})
}

/// Identifies the data of a volume: PVs with the same value share it.
fn storage_identity(volume: &Value) -> Value {
    let pointers = ["/spec/local/path", "/spec/hostPath/path", "/spec/csi/volumeHandle"];
    let location = pointers.iter().find_map(|path| volume.pointer(path)).cloned();
    json!([location.unwrap_or_else(|| volume["metadata"]["uid"].clone()), volume.pointer("/spec/nodeAffinity")])
}
