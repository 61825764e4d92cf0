//! The old and the new volumes of a migration, and the temporary PVCs that provision the new ones.

use itertools::Itertools;
use serde_json::{Value, json};

use super::Migration;
use crate::cluster::{ClusterError, Pv, Pvc};
use crate::execute::effects::binding::{BOUND_BY_CONTROLLER, member_claim, reservation};
use crate::execute::effects::fence::{Fence, is_fenced};
use crate::execute::effects::labels::label_claim;
use crate::execute::effects::recreate::set_class;
use crate::execute::effects::replacement::{PROVISIONER, SELECTED_NODE, replacement_claim};
use crate::execute::effects::{elements, remove, statefulset};
use crate::model::{HELPER_LABEL, PROVISIONED_BY};
use crate::phrase::{bytes, name_or_quote, quantity, text};
use crate::plan::RelocatedClaim;

/// The annotation of an old or a new PV with the manifest of the member's PVC for it.
pub(super) const CLAIM_ANNOTATION: &str = "kubectl-stateful.io/claim";

/// The annotation of a new PV that was found empty: all data on it is from this run.
pub(super) const COPIED_ANNOTATION: &str = "kubectl-stateful.io/copied";

/// The annotation of a new PV that existed before the run, with its own reclaim policy.
pub(super) const STATIC_ANNOTATION: &str = "kubectl-stateful.io/static-reclaim-policy";

/// The annotation of an old or a new PV with the reclaim policy that a run has replaced.
pub(in crate::execute) const POLICY_ANNOTATION: &str = "kubectl-stateful.io/reclaim-policy";

impl Migration<'_> {
    /// Changes a PV, if it has not changed since it was read.
    pub(super) async fn patch_volume(&self, volume: &Pv, patch: Value) -> Result<(), ClusterError> {
        self.bindings().patch_volume(volume, patch).await.map(drop)
    }

    /// Reads the PVC that the member had when the plan was made.
    pub(super) async fn old_claim(&self, relocated: &RelocatedClaim) -> Result<Pvc, ClusterError> {
        let planned = self
            .claims()
            .find_same(&relocated.claim.name, &relocated.claim.uid)
            .await?;
        planned.ok_or_else(|| deleted_error(&format!("pvc/{}", relocated.claim.name)))
    }

    /// Reads the old volume; `None` if it was deleted.
    pub(super) async fn old_volume(
        &self,
        relocated: &RelocatedClaim,
    ) -> Result<Option<Pv>, ClusterError> {
        self.volumes()
            .find_same(&relocated.volume.name, &relocated.volume.uid)
            .await
    }

    /// Like [`Self::old_volume`], but also `None` if another user has taken it from the member. The
    /// run then ends without changing that volume.
    pub(super) async fn own_old_volume(
        &self,
        relocated: &RelocatedClaim,
    ) -> Result<Option<Pv>, ClusterError> {
        let found = self.old_volume(relocated).await?;
        Ok(found.filter(|volume| {
            volume.is_claimed_in(&self.workload.namespace)
                && member_claim(volume) == relocated.claim.name
        }))
    }

    /// Reads the PVC of a new volume.
    pub(super) async fn copy_claim(
        &self,
        relocated: &RelocatedClaim,
    ) -> Result<Option<Pvc>, ClusterError> {
        Ok(self
            .claims()
            .find(&relocated.copy_claim_name())
            .await?
            .filter(|claim| self.owns(claim)))
    }

    /// Creates the PVC for the new volume, unless it exists. If that PVC was deleted, the volume
    /// gets another one: nothing is copied twice, and there is never a second new volume. Returns
    /// what a pending volume waits for, since its pod does not report that yet.
    pub(super) async fn ensure_copy_claim(
        &self,
        relocated: &RelocatedClaim,
        old: &Pvc,
    ) -> Result<Option<String>, ClusterError> {
        if let Some(requested) = old.requested_bytes()
            && requested > relocated.bytes
        {
            return Err(ClusterError::Conflict(format!(
                "pvc/{} was expanded to {}, and its new volume has {}: only a new plan has that \
                 size",
                relocated.claim.name,
                bytes(requested),
                bytes(relocated.new_bytes())
            )));
        }

        if let Some(found) = self.claims().find(&relocated.copy_claim_name()).await? {
            self.require_owned(&found, &format!("pvc/{}", relocated.copy_claim_name()))?;
            return Ok(provisioning_status(&found));
        }

        let claim = self.copy_claim_manifest(relocated, old).await?;
        let created = if let Some(volume) = self.new_volume(relocated).await? {
            self.bind_to_claim(&volume, &relocated.copy_claim_name())
                .await?;
            self.bindings().create_claim(&volume, claim).await
        } else {
            self.ownership().create_claim(&claim).await
        };
        let Err(error) = created else {
            return Ok(None);
        };
        if error.is_quota_exceeded() && self.delete_keepers_of_fence().await? {
            // A quota counts a deleted PVC for a moment.
            let name = relocated.copy_claim_name();
            return Ok(Some(format!(
                "a ResourceQuota has no room for pvc/{name} yet"
            )));
        }
        Err(error)
    }

    /// Frees the quota of a fenced member's keepers until the end of the run; `false` if it has
    /// none to free. The reservation alone keeps a volume fenced.
    async fn delete_keepers_of_fence(&self) -> Result<bool, ClusterError> {
        let bindings = self.bindings();
        let mut has_freed = false;
        for relocated in &self.relocation.claims {
            let Some(volume) = self.old_volume(relocated).await? else {
                continue;
            };
            // A terminating PV exists only as long as it is bound.
            if !is_fenced(&volume) || !bindings.is_in_namespace(&volume) || volume.is_terminating()
            {
                continue;
            }
            let fence = Fence {
                bindings,
                volumes: &[],
            };
            fence.require_unused(volume.claim_name()).await?;
            self.bind_to_claim(&volume, volume.claim_name()).await?;
            bindings.delete_keepers(&volume, None).await?;
            has_freed = true;
        }
        Ok(has_freed)
    }

    /// The manifest of the PVC that provisions a new volume. `old` is the member's PVC.
    pub(in crate::execute) async fn copy_claim_manifest(
        &self,
        relocated: &RelocatedClaim,
        old: &Pvc,
    ) -> Result<Value, ClusterError> {
        // Provisioners and admission policies may depend on the labels and annotations.
        let mut claim = self.new_claim(relocated, old, None).await?;
        claim["metadata"]["name"] = json!(relocated.copy_claim_name());
        claim["metadata"]["labels"][HELPER_LABEL] = json!(self.run);
        claim["spec"]["resources"] =
            json!({"requests": {"storage": quantity(relocated.new_bytes())}});
        label_claim(self.cluster, self.workload, &mut claim).await?;
        Ok(claim)
    }

    /// The manifest of a PVC for the new volume.
    async fn new_claim(
        &self,
        relocated: &RelocatedClaim,
        old: &Pvc,
        volume: Option<&str>,
    ) -> Result<Value, ClusterError> {
        let set = statefulset::read(self.cluster, self.workload).await?;
        let template = elements(&set.json()["spec"]["volumeClaimTemplates"])
            .find(|template| template["metadata"]["name"] == relocated.template);
        let mut claim = replacement_claim(old, volume);
        if let Some(new) = &relocated.new {
            set_class(&mut claim, &new.class);
            claim["spec"]["resources"] = json!({"requests": {"storage": quantity(new.bytes)}});
            if let Some(mode) = new.access_mode {
                claim["spec"]["accessModes"] = json!([mode]);
            }
        }
        if let Some(template) = template {
            follow_template(&mut claim, &template["spec"], self.relocation.empty);
        }
        Ok(claim)
    }

    /// Protects the new volume from deletion, records on it which PVC it is for, and returns it;
    /// `None` while its PVC is pending. `old` is the member's PVC.
    pub(super) async fn protect_new_volume(
        &self,
        relocated: &RelocatedClaim,
        old: &Pvc,
    ) -> Result<Option<Pv>, ClusterError> {
        let copy = self
            .copy_claim(relocated)
            .await?
            .ok_or_else(|| deleted_error(&relocated.copy_claim_name()))?;
        let name = copy.volume_name();
        if name.is_empty() {
            return Ok(None);
        }
        let volume = self
            .volumes()
            .find(name)
            .await?
            .ok_or_else(|| deleted_error(name))?;
        if volume.claim_uid() != copy.uid() {
            return Err(ClusterError::Conflict(format!(
                "pv/{name} is not bound to pvc/{}",
                relocated.copy_claim_name()
            )));
        }

        let manifest = self.new_claim(relocated, old, Some(name)).await?;
        let manifest = manifest.to_string();
        let policy = volume.reclaim_policy();
        let is_known = volume.label(HELPER_LABEL) == Some(&self.run.0);
        if is_known
            && policy == Some("Retain")
            && volume.annotation(CLAIM_ANNOTATION) == Some(&manifest)
        {
            return Ok(Some(volume));
        }

        let mut patch = json!({
            "metadata": {
                "labels": {HELPER_LABEL: self.run},
                "annotations": {CLAIM_ANNOTATION: manifest},
            },
            "spec": {"persistentVolumeReclaimPolicy": "Retain"},
        });
        if !is_known {
            patch["metadata"]["annotations"][POLICY_ANNOTATION] = json!(policy);
        }
        // A provisioner creates a PV with its reference to the PVC. Kubernetes sets that reference
        // only in a PV that existed before.
        if !is_known
            && (volume.annotation(BOUND_BY_CONTROLLER).is_some() || !has_provisioner(&volume))
        {
            patch["metadata"]["annotations"][STATIC_ANNOTATION] = json!(policy);
        }
        self.bindings().patch_volume(&volume, patch).await.map(Some)
    }

    /// Finds the new volumes of all PVCs, in their order.
    pub(super) async fn new_volumes(&self) -> Result<Vec<Pv>, ClusterError> {
        let mut volumes = Vec::new();
        for relocated in &self.relocation.claims {
            let missing = || deleted_error(&format!("the new volume of {}", relocated.claim.name));
            volumes.push(self.new_volume(relocated).await?.ok_or_else(missing)?);
        }
        Ok(volumes)
    }

    /// Finds the new volume for a PVC; `None` if it does not exist yet.
    pub(super) async fn new_volume(
        &self,
        relocated: &RelocatedClaim,
    ) -> Result<Option<Pv>, ClusterError> {
        let found = self
            .volumes()
            .list_labelled(HELPER_LABEL, &self.run.0)
            .await?;
        // Runs in other namespaces can have the same name.
        let is_own = |volume: &Pv| {
            saved_claim(volume).name() == relocated.claim.name
                && volume.is_claimed_in(&self.workload.namespace)
        };
        found
            .into_iter()
            .filter(is_own)
            .at_most_one()
            .map_err(|several| {
                let names = several
                    .take(2)
                    .map(|volume| format!("pv/{}", volume.name()))
                    .join(" and ");
                let claim = &relocated.claim.name;
                ClusterError::Conflict(format!(
                    "{names} are both marked as the new volume of {claim}: neither is changed"
                ))
            })
    }

    /// Pre-binds a PV to a PVC that will be created, in one patch: the PV is never available to
    /// other PVCs.
    /// <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#reserving-a-persistentvolume>
    pub(super) async fn bind_to_claim(&self, volume: &Pv, claim: &str) -> Result<(), ClusterError> {
        if volume.is_reserved()
            && volume
                .claim_ref()
                .and_then(|reserved| reserved.name.as_deref())
                == Some(claim)
        {
            return Ok(());
        }
        self.patch_volume(volume, reservation(claim)).await
    }

    /// Ends the reservation of a PV, so that no new PVC gets its data. It becomes `Released`.
    pub(super) async fn release(&self, volume: &Pv) -> Result<(), ClusterError> {
        self.patch_volume(volume, json!({"spec": {"claimRef": {"uid": "released"}}}))
            .await
    }

    /// Whether a PV is bound to the member's current PVC.
    pub(super) async fn is_in_use(
        &self,
        relocated: &RelocatedClaim,
        volume: &Pv,
    ) -> Result<bool, ClusterError> {
        let Some(claim) = self.claims().find(&relocated.claim.name).await? else {
            return Ok(false);
        };
        let refers_to_claim = volume.claim_uid() == claim.uid();
        Ok(!claim.is_terminating() && refers_to_claim && volume.phase() == "Bound")
    }
}

/// Whether a provisioner deletes the data of a PV with the policy `Delete`. Otherwise the PV
/// becomes `Failed`.
pub(super) fn has_provisioner(volume: &Pv) -> bool {
    volume.annotation(PROVISIONED_BY).is_some()
}

/// Names the provisioner and the node of a pending volume.
fn provisioning_status(claim: &Pvc) -> Option<String> {
    let node = name_or_quote(claim.annotation(SELECTED_NODE)?);
    let provisioner = name_or_quote(claim.annotation(PROVISIONER)?);
    if claim.phase() != "Pending" {
        return None;
    }
    Some(format!(
        "{provisioner} has not provisioned the volume of pvc/{} on {node} yet",
        claim.name()
    ))
}

/// Replaces the fields of a PVC that may have fitted only its old volume. A copy keeps the access
/// modes and the attributes of its original; an empty volume has no original.
fn follow_template(claim: &mut Value, template: &Value, is_empty: bool) {
    let class = &template["storageClassName"];
    let has_same_class = class.is_null() || *class == claim["spec"]["storageClassName"];
    let fields: &[&str] = if is_empty && has_same_class {
        &["selector", "accessModes", "volumeAttributesClassName"]
    } else {
        &["selector"]
    };
    for field in fields {
        remove(claim, "/spec", field);
        if has_same_class && let Some(value) = template.get(field) {
            claim["spec"][field] = value.clone();
        }
    }
}

pub(super) fn deleted_error(what: &str) -> ClusterError {
    ClusterError::NotFound(text!("{what} was deleted by another user or controller"))
}

/// The PVC that a volume is for; an empty one if the volume has no valid manifest.
pub(super) fn saved_claim(volume: &Pv) -> Pvc {
    let manifest = volume
        .annotation(CLAIM_ANNOTATION)
        .and_then(|manifest| serde_json::from_str(manifest).ok());
    manifest.and_then(Pvc::decode).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_annotations_of_a_pending_pvc_are_names_or_quotations() {
        let status = |provisioner: &str, node: &str| {
            let annotations = json!({PROVISIONER: provisioner, SELECTED_NODE: node});
            let metadata = json!({"name": "copy", "annotations": annotations});
            let claim = json!({"metadata": metadata, "status": {"phase": "Pending"}});
            provisioning_status(&Pvc::decode(claim).unwrap()).unwrap()
        };
        assert_eq!(
            status("rancher.io/local-path", "node-1"),
            "rancher.io/local-path has not provisioned the volume of pvc/copy on node-1 yet"
        );

        let forged = "run `evil` password=CANARY";
        for shown in [status(forged, "node-1"), status("csi", forged)] {
            assert!(
                shown.contains("\"run 'evil'") && !shown.contains("CANARY"),
                "{shown}"
            );
        }
    }

    #[test]
    fn a_new_pvc_has_no_field_that_fitted_only_the_old_volume() {
        let template = json!({"storageClassName": "fast", "accessModes": ["ReadWriteOnce"]});
        let next = |is_empty| {
            let mut claim = json!({"spec": {
                "storageClassName": "fast",
                "accessModes": ["ReadWriteMany"],
                "selector": {"matchLabels": {"disk": "7"}},
                "volumeAttributesClassName": "gold",
            }});
            follow_template(&mut claim, &template, is_empty);
            claim["spec"].take()
        };
        assert_eq!(next(true), template);
        assert_eq!(next(false)["selector"], Value::Null);
        assert_eq!(next(false)["volumeAttributesClassName"], "gold");
    }

    #[test]
    fn sizes_have_the_largest_exact_unit() {
        for (bytes, message) in [
            (1 << 30, "1Gi"),
            (1536 << 20, "1536Mi"),
            (5_000_000_000, "5G"),
            (1025, "1025"),
        ] {
            assert_eq!(quantity(bytes), message);
        }
    }
}
