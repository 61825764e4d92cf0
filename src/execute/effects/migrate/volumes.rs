//! The old and the new volumes of a migration, and the temporary PVCs that provision the new ones.

use itertools::Itertools;
use serde_json::{Value, json};

use super::Migration;
use crate::cluster::{ClusterError, Pv, Pvc};
use crate::execute::effects::pick;
use crate::execute::effects::recreate::set_class;
use crate::model::{FENCE_LABEL, HELPER_LABEL, PROVISIONED_BY};
use crate::phrase::{bytes, quantity, text};
use crate::plan::RelocatedClaim;

/// The annotation of an old or a new PV with the manifest of the member's PVC for it.
pub(super) const CLAIM_ANNOTATION: &str = "kubectl-stateful.io/claim";

/// The annotation of a new PV that was found empty: all data on it is from this run.
pub(super) const COPIED_ANNOTATION: &str = "kubectl-stateful.io/copied";

/// The annotation of a new PV that existed before the run, with its own reclaim policy.
pub(super) const STATIC_ANNOTATION: &str = "kubectl-stateful.io/static-reclaim-policy";

/// The fields of a PVC that its replacement gets.
const CLAIM_FIELDS: &[&str] = &[
    "accessModes",
    "resources",
    "selector",
    "storageClassName",
    "volumeMode",
    "volumeAttributesClassName",
];

/// The annotation of a PVC that is bound, or was bound before.
pub(in crate::execute::effects) const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";

/// The annotation of a PV that lets its controller clear the reference to the PVC.
pub(in crate::execute::effects) const BOUND_BY_CONTROLLER: &str =
    "pv.kubernetes.io/bound-by-controller";

/// Changes a PVC, so that controllers look at it again. The volume controller otherwise notices a
/// change of its PV only after 15 s.
pub(in crate::execute::effects) const RETRY_ANNOTATION: &str = "kubectl-stateful.io/retry-binding";

/// The annotation of a PVC with the node that was selected for its volume.
pub(super) const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// The annotation of a PVC with its provisioner.
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";

/// Annotations of a PVC about its binding. With the first one, a new PVC would have the phase
/// `Lost` immediately.
const BINDING_ANNOTATIONS: &[&str] = &[
    BIND_COMPLETED,
    crate::model::DATA_SINCE_ANNOTATION,
    crate::model::POSITION_ANNOTATION,
    BOUND_BY_CONTROLLER,
    FENCE_LABEL,
    RETRY_ANNOTATION,
    SELECTED_NODE,
    PROVISIONER,
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/storage-resizer",
];

impl Migration<'_> {
    /// Changes a PV, if it has not changed since it was read.
    pub(super) async fn patch_volume(&self, volume: &Pv, patch: Value) -> Result<(), ClusterError> {
        self.volumes()
            .patch_unchanged(volume, patch)
            .await
            .map(drop)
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
                "pvc/{} was expanded to {}, and its new volume has {}: run `undo`, then start a \
                 new migration",
                relocated.claim.name,
                bytes(requested),
                bytes(relocated.new_bytes())
            )));
        }

        if let Some(found) = self.claims().find(&relocated.copy_claim_name()).await? {
            self.require_owned(&found, &format!("pvc/{}", relocated.copy_claim_name()))?;
            return Ok(provisioning_status(&found));
        }

        // Provisioners and admission policies may depend on the labels and annotations.
        let mut claim = new_claim(relocated, old, None);
        claim["metadata"]["name"] = json!(relocated.copy_claim_name());
        claim["metadata"]["labels"][HELPER_LABEL] = json!(self.run);
        claim["spec"]["resources"] =
            json!({"requests": {"storage": quantity(relocated.new_bytes())}});
        if let Some(volume) = self.new_volume(relocated).await? {
            self.bind_to_claim(&volume, &relocated.copy_claim_name())
                .await?;
            claim["spec"]["volumeName"] = json!(volume.name());
        }
        self.claims().create(&claim).await?;
        Ok(None)
    }

    /// Protects the new volume from deletion, records on it which PVC it is for, and returns it.
    /// `old` is the member's PVC.
    pub(super) async fn protect_new_volume(
        &self,
        relocated: &RelocatedClaim,
        old: &Pvc,
    ) -> Result<Pv, ClusterError> {
        let copy = self
            .copy_claim(relocated)
            .await?
            .ok_or_else(|| deleted_error(&relocated.copy_claim_name()))?;
        let name = copy.volume_name();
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

        let manifest = new_claim(relocated, old, Some(name)).to_string();
        let policy = volume.reclaim_policy();
        let is_known = volume.label(HELPER_LABEL) == Some(&self.run.0);
        if is_known
            && policy == Some("Retain")
            && volume.annotation(CLAIM_ANNOTATION) == Some(&manifest)
        {
            return Ok(volume);
        }

        let mut patch = json!({
            "metadata": {
                "labels": {HELPER_LABEL: self.run},
                "annotations": {CLAIM_ANNOTATION: manifest},
            },
            "spec": {"persistentVolumeReclaimPolicy": "Retain"},
        });
        // A provisioner creates a PV with its reference to the PVC. Kubernetes sets that reference
        // only in a PV that existed before.
        if !is_known
            && (volume.annotation(BOUND_BY_CONTROLLER).is_some() || !has_provisioner(&volume))
        {
            patch["metadata"]["annotations"][STATIC_ANNOTATION] = json!(policy);
        }
        self.volumes().patch_unchanged(&volume, patch).await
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
                && volume
                    .claim_ref()
                    .and_then(|claim| claim.namespace.as_deref())
                    == Some(self.workload.namespace.as_str())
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
        self.patch_volume(volume, self.reservation(claim)).await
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

    /// Copies labels and annotations of the old PVC to one that the StatefulSet controller created.
    pub(super) async fn copy_claim_metadata(
        &self,
        claim: &Pvc,
        desired: &Pvc,
    ) -> Result<(), ClusterError> {
        let labels = &desired.metadata.labels;
        let annotations = &desired.metadata.annotations;
        let has_labels = labels
            .iter()
            .flatten()
            .all(|(key, value)| claim.label(key) == Some(value));
        let has_annotations = annotations
            .iter()
            .flatten()
            .all(|(key, value)| claim.annotation(key) == Some(value));
        if has_labels && has_annotations {
            return Ok(());
        }

        let patch = json!({"metadata": {"labels": labels, "annotations": annotations}});
        self.claims().patch_unchanged(claim, patch).await.map(drop)
    }

    /// The patch that reserves a PV for the next PVC of a name.
    pub(super) fn reservation(&self, claim: &str) -> Value {
        json!({
            "metadata": {"annotations": {BOUND_BY_CONTROLLER: null}},
            "spec": {
                "claimRef": {
                    "apiVersion": "v1",
                    "kind": "PersistentVolumeClaim",
                    "namespace": self.workload.namespace,
                    "name": claim,
                    "uid": null,
                    "resourceVersion": null,
                },
            },
        })
    }
}

/// Whether a provisioner deletes the data of a PV with the policy `Delete`. Otherwise the PV
/// becomes `Failed`.
pub(super) fn has_provisioner(volume: &Pv) -> bool {
    volume.annotation(PROVISIONED_BY).is_some()
}

/// Names the provisioner and the node of a pending volume.
fn provisioning_status(claim: &Pvc) -> Option<String> {
    let node = claim.annotation(SELECTED_NODE)?;
    let provisioner = claim.annotation(PROVISIONER)?;
    if claim.phase() != "Pending" {
        return None;
    }
    Some(format!(
        "{provisioner} is provisioning the volume of pvc/{} on {node}",
        claim.name()
    ))
}

/// The manifest of a PVC for the new volume.
fn new_claim(relocated: &RelocatedClaim, old: &Pvc, volume: Option<&str>) -> Value {
    let mut claim = replacement_claim(old, volume);
    if let Some(new) = &relocated.new {
        set_class(&mut claim, &new.class);
        claim["spec"]["resources"] = json!({"requests": {"storage": quantity(new.bytes)}});
    }
    claim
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

/// The manifest of a new PVC: that of the old one, without its binding. The StatefulSet controller
/// adds the owner references.
pub(in crate::execute::effects) fn replacement_claim(old: &Pvc, volume: Option<&str>) -> Value {
    let mut annotations = old.metadata.annotations.clone().unwrap_or_default();
    annotations.retain(|key, _| {
        !BINDING_ANNOTATIONS.contains(&key.as_str())
            && key != "kubectl.kubernetes.io/last-applied-configuration"
    });

    let mut spec = pick(&old.json()["spec"], CLAIM_FIELDS);
    if let Some(name) = volume {
        spec.insert("volumeName".to_owned(), json!(name));
    }

    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": old.name(),
            "labels": old.metadata.labels.clone().unwrap_or_default(),
            "annotations": annotations,
        },
        "spec": spec,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn the_new_pvc_has_everything_but_the_binding() {
        let old = json!({
            "metadata": {
                "name": "data-db-2",
                "uid": "u",
                "labels": {"app": "db"},
                "finalizers": ["kubernetes.io/pvc-protection"],
                "ownerReferences": [{"kind": "StatefulSet"}],
                "annotations": {
                    "pv.kubernetes.io/bind-completed": "yes",
                    "pv.kubernetes.io/bound-by-controller": "yes",
                    "volume.kubernetes.io/selected-node": "n1",
                    "volume.kubernetes.io/storage-provisioner": "p",
                    "team": "payments",
                },
            },
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": "1Gi"}},
                "storageClassName": "local-path",
                "volumeMode": "Filesystem",
                "volumeName": "pv-1",
                "selector": {"matchLabels": {"role": "db"}},
            },
        });
        assert_eq!(
            replacement_claim(&Pvc::decode(old).unwrap(), Some("pv-2")),
            json!({
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "metadata": {
                    "name": "data-db-2",
                    "labels": {"app": "db"},
                    "annotations": {"team": "payments"},
                },
                "spec": {
                    "accessModes": ["ReadWriteOnce"],
                    "resources": {"requests": {"storage": "1Gi"}},
                    "storageClassName": "local-path",
                    "volumeMode": "Filesystem",
                    "volumeName": "pv-2",
                    "selector": {"matchLabels": {"role": "db"}},
                },
            })
        );
    }
}
