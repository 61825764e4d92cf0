//! Decides which volumes are deleted and which are retained after a migration or its undo.
//!
//! A volume that the member uses, or has used, is deleted only by `migrate --finish`.

use serde_json::{Value, json};

use super::volumes::{CLAIM_ANNOTATION, COPIED_ANNOTATION, SELECTED_NODE, saved_claim_manifest, text, volume_address};
use super::{RelocationContext, StageProgress};
use crate::cluster::{Address, Cluster, ClusterError};
use crate::model::{HELPER_LABEL, RETAINED_LABEL, retained_for};
use crate::plan::{ObjectRef, RelocatedClaim};

impl Cluster {
    /// Sets the reclaim policy of a PV, if it has the planned uid.
    pub(super) async fn set_reclaim_policy(&self, volume: &ObjectRef, policy: &str) -> Result<(), ClusterError> {
        let found = self.read_same_object(&volume_address(&volume.name), volume).await?;
        self.patch_reclaim_policy(&found, policy).await
    }

    /// Sets the reclaim policy of a PV, if it has not changed since it was read.
    pub(super) async fn patch_reclaim_policy(&self, volume: &Value, policy: &str) -> Result<(), ClusterError> {
        if text(volume, "/spec/persistentVolumeReclaimPolicy") == policy {
            return Ok(());
        }
        let patch = json!({
            "metadata": {"resourceVersion": volume.pointer("/metadata/resourceVersion")},
            "spec": {"persistentVolumeReclaimPolicy": policy},
        });
        self.patch_object(&volume_address(text(volume, "/metadata/name")), &patch).await.map(|_| ())
    }

    /// Restores the reclaim policy of the old PV, if the member uses it. Otherwise it is retained: no PVC protects its data.
    pub(super) async fn unprotect(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<(), ClusterError> {
        let volume = self.read_same_object(&volume_address(&relocated.volume.name), &relocated.volume).await?;
        if self.is_in_use(context, relocated, &volume).await? {
            return self.patch_reclaim_policy(&volume, &relocated.policy).await;
        }
        self.retain(context, &volume).await
    }

    /// Whether a PV is bound to the member's current PVC.
    async fn is_in_use(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        volume: &Value,
    ) -> Result<bool, ClusterError> {
        let Some(claim) = self.read_claim(context, &relocated.claim.name).await? else { return Ok(false) };
        let not_terminating = claim.pointer("/metadata/deletionTimestamp").is_none();
        let refers_to_claim = text(volume, "/spec/claimRef/uid") == text(&claim, "/metadata/uid");
        Ok(not_terminating && refers_to_claim && text(volume, "/status/phase") == "Bound")
    }

    /// Keeps a PV that the member no longer uses, until `migrate --finish`. It no longer belongs to this run.
    async fn retain(&self, context: &RelocationContext<'_>, volume: &Value) -> Result<(), ClusterError> {
        let patch = json!({
            "metadata": {
                "resourceVersion": volume.pointer("/metadata/resourceVersion"),
                "labels": {RETAINED_LABEL: retained_label(context), HELPER_LABEL: null},
                "annotations": {CLAIM_ANNOTATION: null, COPIED_ANNOTATION: null},
            },
            "spec": {"persistentVolumeReclaimPolicy": "Retain"},
        });
        self.patch_object(&volume_address(text(volume, "/metadata/name")), &patch).await.map(|_| ())
    }

    /// Labels the new volumes so that an undo retains them, because the old ones cannot be read completely.
    pub(super) async fn retain_copies(&self, context: &RelocationContext<'_>) -> Result<(), ClusterError> {
        for relocated in &context.relocation.claims {
            self.patch_new_volume(context, relocated, json!({"labels": {RETAINED_LABEL: retained_label(context)}}))
                .await?;
        }
        Ok(())
    }

    /// Gives the new volume the reclaim policy of the old one, and labels the old one as retained.
    pub(super) async fn finalize(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<(), ClusterError> {
        let address = Self::claim_address(context, Some(&relocated.claim.name));
        let claim = self.read_object(&address).await?;
        let target = &context.relocation.target.node.name;
        let patch = json!({"metadata": {
            "uid": claim.pointer("/metadata/uid"), "annotations": {SELECTED_NODE: target},
        }});
        self.patch_object(&address, &patch).await?;
        let old = volume_address(&relocated.volume.name);
        let patch =
            json!({"metadata": {"uid": relocated.volume.uid, "labels": {RETAINED_LABEL: retained_label(context)}}});
        self.patch_object(&old, &patch).await?;
        let Some(volume) = self.new_volume(context, relocated).await? else { return Ok(()) };
        if !self.is_in_use(context, relocated, &volume).await? {
            return Err(ClusterError::Conflict(format!(
                "pvc/{} is no longer bound to its new volume",
                relocated.claim.name
            )));
        }
        let mut patch = json!({
            "metadata": {
                "resourceVersion": volume.pointer("/metadata/resourceVersion"), "labels": {RETAINED_LABEL: null},
            },
            "spec": {"persistentVolumeReclaimPolicy": relocated.policy},
        });
        // After a rebuild, `undo` can still return to the old volume while that is kept, and needs these to find the new one.
        if !context.relocation.empty {
            patch["metadata"]["labels"][HELPER_LABEL] = Value::Null;
            patch["metadata"]["annotations"] = json!({CLAIM_ANNOTATION: null, COPIED_ANNOTATION: null});
        }
        self.patch_object(&volume_address(text(&volume, "/metadata/name")), &patch).await.map(|_| ())
    }

    /// Deletes the PVC with which the new volume was created, and the volume with it. The volume is retained if the member has used it, or if it
    /// does not use its old one now: the new one may then have the only copy of its data.
    pub(super) async fn discard(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<StageProgress, ClusterError> {
        let copy = self.read_claim(context, &relocated.copy_claim_name()).await?;
        if let Some(copy) = &copy {
            context.require_owned(copy, &relocated.copy_claim_name())?;
        }
        let Some(volume) = self.new_volume(context, relocated).await? else {
            let Some(copy) = copy else { return Ok(StageProgress::Done) };
            self.delete_object(
                &Self::claim_address(context, Some(&relocated.copy_claim_name())),
                text(&copy, "/metadata/uid"),
            )
            .await?;
            return Ok(StageProgress::Waiting(format!("pvc/{} is terminating", relocated.copy_claim_name())));
        };
        let name = text(&volume, "/metadata/name");
        let reference = &volume["spec"]["claimRef"];
        let was_used = reference["name"] == relocated.claim.name && reference.get("uid").is_some();
        let old = self
            .read_volume(&relocated.volume.name)
            .await?
            .filter(|old| text(old, "/metadata/uid") == relocated.volume.uid.as_str());
        let old_in_use = if let Some(old) = &old { self.is_in_use(context, relocated, old).await? } else { false };
        let marked_retained = volume["metadata"]["labels"].get(RETAINED_LABEL).is_some();
        if was_used || !old_in_use || marked_retained {
            self.retain(context, &volume).await?;
            return Ok(StageProgress::Waiting(format!("pv/{name} is retained")));
        }
        let deletes = text(&volume, "/spec/persistentVolumeReclaimPolicy") == "Delete";
        let terminating = volume.pointer("/metadata/deletionTimestamp").is_some()
            || (deletes && text(&volume, "/status/phase") == "Released");
        let Some(copy) = copy else {
            if terminating {
                return Ok(StageProgress::Waiting(format!("pv/{name} is terminating")));
            }
            // The provisioner deletes the data only after the PVC of the volume was deleted: create one for that.
            self.bind_to_claim(context, &volume, &relocated.copy_claim_name()).await?;
            let mut claim = saved_claim_manifest(&volume);
            claim["metadata"] = json!({
                "name": relocated.copy_claim_name(),
                "labels": {HELPER_LABEL: context.run.0, "app.kubernetes.io/managed-by": "kubectl-stateful"},
            });
            self.create_object(&Self::claim_address(context, None), &claim).await?;
            return Ok(StageProgress::Waiting(format!(
                "pv/{name} is not bound to pvc/{} yet",
                relocated.copy_claim_name()
            )));
        };
        if volume["spec"]["claimRef"]["uid"] != copy["metadata"]["uid"] || text(&volume, "/status/phase") != "Bound" {
            return Ok(StageProgress::Waiting(format!(
                "pv/{name} is not bound to pvc/{} yet",
                relocated.copy_claim_name()
            )));
        }
        if !deletes {
            let uid = text(&volume, "/metadata/uid").to_owned().into();
            self.set_reclaim_policy(&ObjectRef { name: name.to_owned(), uid }, "Delete").await?;
        }
        self.delete_object(
            &Self::claim_address(context, Some(&relocated.copy_claim_name())),
            text(&copy, "/metadata/uid"),
        )
        .await?;
        Ok(StageProgress::Waiting(format!("pv/{name} is terminating")))
    }

    /// Deletes an unused volume and its data, through its provisioner. If the node of the volume no longer exists, the provisioner may
    /// never finish, so the PV object is deleted as well.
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
        let others = self.list_all(&Address::cluster_scoped("persistentvolumes", None)).await?;
        let data = storage_identity(&volume);
        let duplicate = others
            .iter()
            .find(|pv| text(pv, "/metadata/uid") != volume_ref.uid.as_str() && storage_identity(pv) == data);
        if let Some(duplicate) = duplicate {
            let name = text(duplicate, "/metadata/name");
            return Err(ClusterError::Conflict(format!("pv/{} is kept: pv/{name} has the same data", volume_ref.name)));
        }
        self.set_reclaim_policy(volume_ref, "Delete").await?;
        if orphaned {
            self.delete_object(&volume_address(&volume_ref.name), volume_ref.uid.as_str()).await
        } else {
            Ok(())
        }
    }
}

/// The label value of the volumes that are retained for the member.
fn retained_label(context: &RelocationContext<'_>) -> String {
    retained_for(&context.workload.namespace, &context.relocation.member)
}

/// Identifies the data of a volume: PVs with the same value share it.
fn storage_identity(volume: &Value) -> Value {
    let pointers = ["/spec/local/path", "/spec/hostPath/path", "/spec/csi/volumeHandle"];
    let location = pointers.iter().find_map(|path| volume.pointer(path)).cloned();
    json!([location.unwrap_or_else(|| volume["metadata"]["uid"].clone()), volume.pointer("/spec/nodeAffinity")])
}
