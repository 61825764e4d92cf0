//! Moves PVCs from their old volumes (PVs) to new ones, and back.
//!
//! A bound PVC cannot be bound to another PV: it is deleted and recreated with the name of the new PV. The PV refers to the PVC
//! beforehand, so the binding is right even if the StatefulSet controller creates the PVC first.

use serde_json::{Map, Value, json};

use super::{RelocationContext, StageProgress};
use crate::cluster::{Address, Cluster, ClusterError};
use crate::model::{HELPER_LABEL, RETAINED_LABEL};
use crate::plan::RelocatedClaim;

/// The annotation of a new PV with the manifest of the PVC that it is for.
pub(super) const CLAIM_ANNOTATION: &str = "kubectl-stateful.io/claim";

/// The annotation of a new PV to which this program has begun to copy.
pub(super) const COPIED_ANNOTATION: &str = "kubectl-stateful.io/copied";

/// The annotation of a PV that lets its controller clear the reference to the PVC.
const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";

/// The annotation of a PVC with the node that was selected for its volume.
pub(super) const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// The annotation of a PVC with its provisioner.
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";

/// Annotations of a PVC about its binding. With the first one, a new PVC would have the phase `Lost` immediately.
const BINDING_ANNOTATIONS: &[&str] = &[
    "pv.kubernetes.io/bind-completed",
    BOUND_BY_CONTROLLER,
    SELECTED_NODE,
    PROVISIONER,
    "volume.beta.kubernetes.io/storage-provisioner",
];

pub(super) fn text<'v>(object: &'v Value, path: &str) -> &'v str {
    object.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

pub(super) fn volume_address(name: &str) -> Address {
    Address::cluster_scoped("persistentvolumes", Some(name))
}

impl Cluster {
    pub(super) fn claim_address(context: &RelocationContext<'_>, name: Option<&str>) -> Address {
        Address::new("/api/v1", &context.workload.namespace, "persistentvolumeclaims", name)
    }

    pub(super) async fn read_claim(
        &self,
        context: &RelocationContext<'_>,
        name: &str,
    ) -> Result<Option<Value>, ClusterError> {
        self.read_optional(&Self::claim_address(context, Some(name))).await
    }

    pub(super) async fn read_volume(&self, name: &str) -> Result<Option<Value>, ClusterError> {
        self.read_optional(&volume_address(name)).await
    }

    /// Whether this program has begun to copy to the new volume.
    pub(super) async fn has_copy_started(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<bool, ClusterError> {
        let volume = self.new_volume(context, relocated).await?;
        Ok(volume.is_some_and(|volume| volume["metadata"]["annotations"].get(COPIED_ANNOTATION).is_some()))
    }

    /// Records that this program copies to the new volume from now on.
    pub(super) async fn mark_copy_started(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<(), ClusterError> {
        self.patch_new_volume(context, relocated, json!({"annotations": {COPIED_ANNOTATION: "true"}})).await
    }

    /// Changes the labels or annotations of a new volume.
    pub(super) async fn patch_new_volume(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        mut metadata: Value,
    ) -> Result<(), ClusterError> {
        let missing = || deleted_error(&format!("the new volume of {}", relocated.claim.name));
        let volume = self.new_volume(context, relocated).await?.ok_or_else(missing)?;
        metadata["uid"] = volume["metadata"]["uid"].clone();
        let address = volume_address(text(&volume, "/metadata/name"));
        self.patch_object(&address, &json!({"metadata": metadata})).await.map(|_| ())
    }

    /// Whether all PVCs of the member are still bound to the old volumes.
    pub(crate) async fn has_old_claims(&self, context: &RelocationContext<'_>) -> Result<bool, ClusterError> {
        for relocated in &context.relocation.claims {
            let claim = self.read_claim(context, &relocated.claim.name).await?;
            if claim.is_none_or(|claim| text(&claim, "/metadata/uid") != relocated.claim.uid.as_str()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Creates the PVC for the new volume, unless it exists. If that PVC was deleted, the volume gets another one: nothing is copied
    /// twice, and there is never a second new volume. Returns what a pending volume waits for, since its pod does not report that yet.
    pub(super) async fn ensure_copy_claim(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<Option<String>, ClusterError> {
        let old =
            self.read_same_object(&Self::claim_address(context, Some(&relocated.claim.name)), &relocated.claim).await?;
        if let Some(found) = self.read_claim(context, &relocated.copy_claim_name()).await? {
            context.require_owned(&found, &relocated.copy_claim_name())?;
            return Ok(provisioning_status(&found));
        }
        let mut spec = Map::new();
        for field in ["accessModes", "selector", "storageClassName", "volumeMode", "volumeAttributesClassName"] {
            spec.extend(old["spec"].get(field).map(|value| (field.to_owned(), value.clone())));
        }
        spec.insert("resources".to_owned(), json!({"requests": {"storage": quantity(relocated.bytes)}}));
        if let Some(volume) = self.new_volume(context, relocated).await? {
            self.bind_to_claim(context, &volume, &relocated.copy_claim_name()).await?;
            spec.insert("volumeName".to_owned(), volume["metadata"]["name"].clone());
        }
        let claim = json!({
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {
                "name": relocated.copy_claim_name(),
                "labels": {HELPER_LABEL: context.run.0, "app.kubernetes.io/managed-by": "kubectl-stateful"},
            },
            "spec": spec,
        });
        self.create_object(&Self::claim_address(context, None), &claim).await.map(|_| None)
    }

    /// Protects the new volume from deletion, and records on it which PVC it is for.
    pub(super) async fn protect_new_volume(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<(), ClusterError> {
        let copy = self
            .read_claim(context, &relocated.copy_claim_name())
            .await?
            .ok_or_else(|| deleted_error(&relocated.copy_claim_name()))?;
        let name = text(&copy, "/spec/volumeName").to_owned();
        let volume = self.read_volume(&name).await?.ok_or_else(|| deleted_error(&name))?;
        if text(&volume, "/spec/claimRef/uid") != text(&copy, "/metadata/uid") {
            return Err(ClusterError::Conflict(format!(
                "pv/{name} is not bound to pvc/{}",
                relocated.copy_claim_name()
            )));
        }
        let old =
            self.read_same_object(&Self::claim_address(context, Some(&relocated.claim.name)), &relocated.claim).await?;
        let patch = json!({
            "metadata": {
                "resourceVersion": volume.pointer("/metadata/resourceVersion"),
                "labels": {HELPER_LABEL: context.run.0},
                "annotations": {CLAIM_ANNOTATION: replacement_claim(&old, &name).to_string()},
            },
            "spec": {"persistentVolumeReclaimPolicy": "Retain"},
        });
        self.patch_object(&volume_address(&name), &patch).await.map(|_| ())
    }

    /// Finds the new volume for a PVC; `None` if it does not exist yet.
    pub(super) async fn new_volume(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<Option<Value>, ClusterError> {
        let list = Address::cluster_scoped("persistentvolumes", None);
        let found = self.list_labelled(&list, HELPER_LABEL, &context.run.0).await?;
        // Runs in other namespaces can have the same name.
        let is_own = |volume: &Value| {
            text(&saved_claim_manifest(volume), "/metadata/name") == relocated.claim.name
                && text(volume, "/spec/claimRef/namespace") == context.workload.namespace.as_str()
        };
        let mut own = found.into_iter().filter(is_own);
        let (first, second) = (own.next(), own.next());
        if let (Some(first), Some(second)) = (&first, &second) {
            let [first, second] = [first, second].map(|volume| text(volume, "/metadata/name"));
            let message = format!(
                "pv/{first} and pv/{second} are both marked as the new volume of {}: neither is changed",
                relocated.claim.name
            );
            return Err(ClusterError::Conflict(message));
        }
        Ok(first)
    }

    /// Deletes the PVC with which the new volume was created, and reserves the volume for the PVC of the member.
    pub(super) async fn reserve(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<StageProgress, ClusterError> {
        let volume = self
            .new_volume(context, relocated)
            .await?
            .ok_or_else(|| deleted_error(&format!("the new volume of {}", relocated.claim.name)))?;
        if text(&volume, "/spec/persistentVolumeReclaimPolicy") != "Retain" {
            let name = text(&volume, "/metadata/name");
            return Err(ClusterError::Conflict(format!(
                "pv/{name} would be deleted with its PVC: its reclaim policy is not Retain"
            )));
        }
        if let Some(copy) = self.read_claim(context, &relocated.copy_claim_name()).await? {
            context.require_owned(&copy, &relocated.copy_claim_name())?;
            self.delete_object(
                &Self::claim_address(context, Some(&relocated.copy_claim_name())),
                text(&copy, "/metadata/uid"),
            )
            .await?;
            return Ok(StageProgress::Waiting(format!("pvc/{} is terminating", relocated.copy_claim_name())));
        }
        self.bind_to_claim(context, &volume, &relocated.claim.name).await?;
        Ok(StageProgress::Done)
    }

    /// Pre-binds a PV to a PVC that will be created, in one patch: the PV is never available to other PVCs.
    pub(super) async fn bind_to_claim(
        &self,
        context: &RelocationContext<'_>,
        volume: &Value,
        claim: &str,
    ) -> Result<(), ClusterError> {
        let reference = &volume["spec"]["claimRef"];
        if reference["name"] == claim && reference.get("uid").is_none() {
            return Ok(());
        }
        let patch = json!({
            "metadata": {
                "resourceVersion": volume.pointer("/metadata/resourceVersion"),
                "annotations": {BOUND_BY_CONTROLLER: null},
            },
            "spec": {"claimRef": {
                "apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": context.workload.namespace, "name": claim,
                "uid": null, "resourceVersion": null,
            }},
        });
        self.patch_object(&volume_address(text(volume, "/metadata/name")), &patch).await.map(|_| ())
    }

    /// Binds a PVC to its new volume.
    pub(super) async fn swap(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<StageProgress, ClusterError> {
        let volume = self
            .new_volume(context, relocated)
            .await?
            .ok_or_else(|| deleted_error(&format!("the new volume of {}", relocated.claim.name)))?;
        let desired = saved_claim_manifest(&volume);
        let is_old = |claim: &Value| text(claim, "/metadata/uid") == relocated.claim.uid.as_str();
        self.rebind_claim(context, &relocated.claim.name, &volume, desired, is_old).await
    }

    /// Binds a PVC to its old volume again.
    pub(super) async fn swap_back(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<StageProgress, ClusterError> {
        let old = self.read_same_object(&volume_address(&relocated.volume.name), &relocated.volume).await?;
        let new = self
            .new_volume(context, relocated)
            .await?
            .ok_or_else(|| deleted_error(&format!("the new volume of {}", relocated.claim.name)))?;
        let mut desired = saved_claim_manifest(&new);
        desired["spec"]["volumeName"] = json!(relocated.volume.name);
        if let Some(claim) = self.read_claim(context, &relocated.claim.name).await?
            && text(&claim, "/metadata/uid") == relocated.claim.uid.as_str()
            && claim.pointer("/metadata/deletionTimestamp").is_none()
        {
            return Ok(StageProgress::Done);
        }
        let is_new = |claim: &Value| claim["spec"]["volumeName"] == new["metadata"]["name"];
        let done = self.rebind_claim(context, &relocated.claim.name, &old, desired, is_new).await?;
        if done == StageProgress::Done && old["metadata"]["labels"].get(RETAINED_LABEL).is_some() {
            let patch = json!({"metadata": {"uid": relocated.volume.uid, "labels": {RETAINED_LABEL: null}}});
            self.patch_object(&volume_address(&relocated.volume.name), &patch).await?;
        }
        Ok(done)
    }

    /// Replaces the PVC of this name by one that is bound to this volume. An existing PVC is deleted only if `may_delete` allows it: a PVC
    /// created by another user may have the only copy of its data.
    async fn rebind_claim(
        &self,
        context: &RelocationContext<'_>,
        name: &str,
        volume: &Value,
        desired: Value,
        may_delete: impl Fn(&Value) -> bool,
    ) -> Result<StageProgress, ClusterError> {
        let own = text(volume, "/metadata/name");
        let address = Self::claim_address(context, Some(name));
        let Some(claim) = self.read_claim(context, name).await? else {
            self.bind_to_claim(context, volume, name).await?;
            return match self.create_object(&Self::claim_address(context, None), &desired).await {
                // The StatefulSet controller creates the PVCs of pending pods and may be faster.
                Ok(_) | Err(ClusterError::Conflict(_)) => {
                    Ok(StageProgress::Waiting(format!("pvc/{name} is not bound yet")))
                }
                Err(error) => Err(error),
            };
        };
        if claim.pointer("/metadata/deletionTimestamp").is_some() {
            return Ok(StageProgress::Waiting(format!("the old pvc/{name} is terminating")));
        }
        let (bound_volume, uid) = (text(&claim, "/spec/volumeName"), text(&claim, "/metadata/uid"));
        if bound_volume.is_empty() {
            let patch = json!({
                "metadata": {"resourceVersion": claim.pointer("/metadata/resourceVersion")},
                "spec": {"volumeName": own},
            });
            self.patch_object(&address, &patch).await?;
            return Ok(StageProgress::Waiting(format!("pvc/{name} is not bound yet")));
        }
        if bound_volume != own {
            if !may_delete(&claim) {
                let message =
                    format!("pvc/{name} is not the planned one and uses pv/{bound_volume}: it is not changed");
                return Err(ClusterError::Conflict(message));
            }
            // With another reclaim policy, the volume would be deleted with its PVC.
            if let Some(bound) = self.read_volume(bound_volume).await? {
                self.patch_reclaim_policy(&bound, "Retain").await?;
            }
            self.bind_to_claim(context, volume, name).await?;
            let version = text(&claim, "/metadata/resourceVersion").to_owned();
            self.delete_version(&address, uid, &version).await?;
            return Ok(StageProgress::Waiting(format!("the old pvc/{name} is terminating")));
        }
        if text(&claim, "/status/phase") != "Bound" {
            return Ok(StageProgress::Waiting(format!("pvc/{name} is not bound yet")));
        }
        self.copy_claim_metadata(&address, &claim, &desired).await?;
        Ok(StageProgress::Done)
    }

    /// Copies labels and annotations of the old PVC to one that the StatefulSet controller created.
    async fn copy_claim_metadata(&self, address: &Address, claim: &Value, desired: &Value) -> Result<(), ClusterError> {
        let lacks = |map: &str| {
            let (current, desired) = (&claim["metadata"][map], desired["metadata"][map].as_object());
            desired.is_some_and(|desired| desired.iter().any(|(key, value)| current.get(key) != Some(value)))
        };
        if !lacks("labels") && !lacks("annotations") {
            return Ok(());
        }
        let patch = json!({"metadata": {
            "resourceVersion": claim.pointer("/metadata/resourceVersion"),
            "labels": desired["metadata"]["labels"],
            "annotations": desired["metadata"]["annotations"],
        }});
        self.patch_object(address, &patch).await.map(|_| ())
    }
}

/// Names the provisioner and the node of a pending volume.
fn provisioning_status(claim: &Value) -> Option<String> {
    let annotation = |key: &str| claim["metadata"]["annotations"].get(key).and_then(Value::as_str);
    let (node, provisioner) = (annotation(SELECTED_NODE)?, annotation(PROVISIONER)?);
    let is_pending = text(claim, "/status/phase") == "Pending";
    is_pending
        .then(|| format!("{provisioner} is provisioning the volume of pvc/{} on {node}", text(claim, "/metadata/name")))
}

/// Formats a size with the largest unit that is exact: `1Gi`.
fn quantity(bytes: u64) -> String {
    let units = [("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)];
    let unit = units.into_iter().find(|(_, size)| bytes.is_multiple_of(*size));
    unit.map_or_else(|| bytes.to_string(), |(suffix, size)| format!("{}{suffix}", bytes / size))
}

pub(super) fn deleted_error(what: &str) -> ClusterError {
    ClusterError::NotFound(format!("{what} was deleted by another user or controller"))
}

/// The manifest of the PVC that a new volume is for.
pub(super) fn saved_claim_manifest(volume: &Value) -> Value {
    let note = volume.pointer("/metadata/annotations").and_then(|notes| notes.get(CLAIM_ANNOTATION)?.as_str());
    note.and_then(|note| serde_json::from_str(note).ok()).unwrap_or_default()
}

/// The manifest of the new PVC: that of the old one, without its binding. The StatefulSet controller adds the owner references.
fn replacement_claim(old: &Value, volume: &str) -> Value {
    let mut annotations = old.pointer("/metadata/annotations").and_then(Value::as_object).cloned().unwrap_or_default();
    annotations.retain(|key, _| {
        !BINDING_ANNOTATIONS.contains(&key.as_str()) && key != "kubectl.kubernetes.io/last-applied-configuration"
    });
    let mut spec = Map::new();
    for field in ["accessModes", "resources", "storageClassName", "volumeMode", "volumeAttributesClassName"] {
        spec.extend(old["spec"].get(field).map(|value| (field.to_owned(), value.clone())));
    }
    spec.insert("volumeName".to_owned(), json!(volume));
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": old.pointer("/metadata/name"),
            "labels": old.pointer("/metadata/labels").cloned().unwrap_or_else(|| json!({})),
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
        for (bytes, message) in
            [(1 << 30, "1Gi"), (1536 << 20, "1536Mi"), (5_000_000_000, "5000000000"), (1025, "1025")]
        {
            assert_eq!(quantity(bytes), message);
        }
    }

    #[test]
    fn the_new_pvc_has_everything_but_the_binding() {
        let old = json!({
            "metadata": {
                "name": "data-db-2", "uid": "u", "labels": {"app": "db"}, "finalizers": ["kubernetes.io/pvc-protection"],
                "ownerReferences": [{"kind": "StatefulSet"}],
                "annotations": {
                    "pv.kubernetes.io/bind-completed": "yes", "pv.kubernetes.io/bound-by-controller": "yes",
                    "volume.kubernetes.io/selected-node": "n1", "volume.kubernetes.io/storage-provisioner": "p",
                    "team": "payments",
                },
            },
            "spec": {
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
                "storageClassName": "local-path", "volumeMode": "Filesystem", "volumeName": "pv-1",
            },
        });
        assert_eq!(
            replacement_claim(&old, "pv-2"),
            json!({
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "metadata": {"name": "data-db-2", "labels": {"app": "db"}, "annotations": {"team": "payments"}},
                "spec": {
                    "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
                    "storageClassName": "local-path", "volumeMode": "Filesystem", "volumeName": "pv-2",
                },
            })
        );
    }
}
