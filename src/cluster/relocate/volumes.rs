//! The old and the new volumes of a migration, and the temporary PVCs that provision the new ones.

use serde_json::{Value, json};

use super::{RelocationContext, annotation, is_terminating, label, text};
use crate::cluster::pod_template::pick;
use crate::cluster::recreate::set_class;
use crate::cluster::{Address, Cluster, ClusterError};
use crate::model::{HELPER_LABEL, PROVISIONED_BY};
use crate::phrase::{bytes, quantity};
use crate::plan::RelocatedClaim;
use crate::wire::parse_bytes;

/// The annotation of an old or a new PV with the manifest of the member's PVC for it.
pub(super) const CLAIM_ANNOTATION: &str = "kubectl-stateful.io/claim";

/// The annotation of a new PV that was found empty: all data on it is from this run.
pub(super) const COPIED_ANNOTATION: &str = "kubectl-stateful.io/copied";

/// The annotation of a new PV that existed before the run, with its own reclaim policy.
pub(super) const STATIC_ANNOTATION: &str = "kubectl-stateful.io/static-reclaim-policy";

/// The fields of a PVC that its replacement gets.
const CLAIM_FIELDS: &[&str] =
    &["accessModes", "resources", "selector", "storageClassName", "volumeMode", "volumeAttributesClassName"];

/// The annotation of a PV that lets its controller clear the reference to the PVC.
pub(super) const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";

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
    "volume.kubernetes.io/storage-resizer",
];

pub(super) fn volume_address(name: &str) -> Address {
    Address::cluster_scoped("persistentvolumes", Some(name))
}

impl Cluster {
    pub(super) async fn read_claim(
        &self,
        context: &RelocationContext<'_>,
        name: &str,
    ) -> Result<Option<Value>, ClusterError> {
        self.read_optional(&context.claim_address(Some(name))).await
    }

    pub(super) async fn read_volume(&self, name: &str) -> Result<Option<Value>, ClusterError> {
        self.read_optional(&volume_address(name)).await
    }

    /// Changes a PV, if it has not changed since it was read.
    pub(super) async fn patch_volume(&self, volume: &Value, mut patch: Value) -> Result<Value, ClusterError> {
        patch["metadata"]["resourceVersion"] = volume["metadata"]["resourceVersion"].clone();
        self.patch_object(&volume_address(text(volume, "/metadata/name")), &patch).await
    }

    /// Reads the PVC that the member had when the plan was made.
    pub(super) async fn old_claim(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<Value, ClusterError> {
        let found = self.read_claim(context, &relocated.claim.name).await?;
        let planned = found.filter(|claim| claim["metadata"]["uid"] == relocated.claim.uid.as_str());
        planned.ok_or_else(|| deleted_error(&format!("pvc/{}", relocated.claim.name)))
    }

    /// Reads the old volume; `None` if it was deleted.
    pub(super) async fn old_volume(&self, relocated: &RelocatedClaim) -> Result<Option<Value>, ClusterError> {
        let found = self.read_volume(&relocated.volume.name).await?;
        Ok(found.filter(|volume| volume["metadata"]["uid"] == relocated.volume.uid.as_str()))
    }

    /// Reads the PVC of a new volume.
    pub(super) async fn copy_claim(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
    ) -> Result<Option<Value>, ClusterError> {
        Ok(self.read_claim(context, &relocated.copy_claim_name()).await?.filter(|claim| context.owns(claim)))
    }

    /// Creates the PVC for the new volume, unless it exists. If that PVC was deleted, the volume gets another one: nothing is copied
    /// twice, and there is never a second new volume. Returns what a pending volume waits for, since its pod does not report that yet.
    pub(super) async fn ensure_copy_claim(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        old: &Value,
    ) -> Result<Option<String>, ClusterError> {
        let requested = parse_bytes(text(old, "/spec/resources/requests/storage"));
        if let Some(requested) = requested.filter(|requested| *requested > relocated.bytes) {
            return Err(ClusterError::Conflict(format!(
                "pvc/{} was expanded to {}, and its new volume has {}: run `undo`, then start a new migration",
                relocated.claim.name,
                bytes(requested),
                bytes(relocated.new_bytes())
            )));
        }
        if let Some(found) = self.read_claim(context, &relocated.copy_claim_name()).await? {
            context.require_owned(&found, &format!("pvc/{}", relocated.copy_claim_name()))?;
            return Ok(provisioning_status(&found));
        }
        // Provisioners and admission policies may depend on the labels and annotations.
        let mut claim = new_claim(relocated, old, None);
        claim["metadata"]["name"] = json!(relocated.copy_claim_name());
        claim["metadata"]["labels"][HELPER_LABEL] = json!(context.run);
        claim["spec"]["resources"] = json!({"requests": {"storage": quantity(relocated.new_bytes())}});
        if let Some(volume) = self.new_volume(context, relocated).await? {
            self.bind_to_claim(context, &volume, &relocated.copy_claim_name()).await?;
            claim["spec"]["volumeName"] = volume["metadata"]["name"].clone();
        }
        self.create_object(&context.claim_address(None), &claim).await.map(|_| None)
    }

    /// Protects the new volume from deletion, records on it which PVC it is for, and returns it. `old` is the member's PVC.
    pub(super) async fn protect_new_volume(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        old: &Value,
    ) -> Result<Value, ClusterError> {
        let copy =
            self.copy_claim(context, relocated).await?.ok_or_else(|| deleted_error(&relocated.copy_claim_name()))?;
        let name = text(&copy, "/spec/volumeName");
        let volume = self.read_volume(name).await?.ok_or_else(|| deleted_error(name))?;
        if volume["spec"]["claimRef"]["uid"] != copy["metadata"]["uid"] {
            return Err(ClusterError::Conflict(format!(
                "pv/{name} is not bound to pvc/{}",
                relocated.copy_claim_name()
            )));
        }
        let manifest = new_claim(relocated, old, Some(name)).to_string();
        let policy = &volume["spec"]["persistentVolumeReclaimPolicy"];
        let is_known = label(&volume, HELPER_LABEL) == Some(&context.run.0);
        if is_known && policy == "Retain" && annotation(&volume, CLAIM_ANNOTATION) == Some(&manifest) {
            return Ok(volume);
        }
        let mut patch = json!({
            "metadata": {"labels": {HELPER_LABEL: context.run}, "annotations": {CLAIM_ANNOTATION: manifest}},
            "spec": {"persistentVolumeReclaimPolicy": "Retain"},
        });
        // A provisioner creates a PV with its reference to the PVC. Kubernetes sets that reference only in a PV that existed before.
        if !is_known && (annotation(&volume, BOUND_BY_CONTROLLER).is_some() || !has_provisioner(&volume)) {
            patch["metadata"]["annotations"][STATIC_ANNOTATION] = policy.clone();
        }
        self.patch_volume(&volume, patch).await
    }

    /// Finds the new volumes of all PVCs, in their order.
    pub(super) async fn new_volumes(&self, context: &RelocationContext<'_>) -> Result<Vec<Value>, ClusterError> {
        let mut volumes = Vec::new();
        for relocated in &context.relocation.claims {
            let missing = || deleted_error(&format!("the new volume of {}", relocated.claim.name));
            volumes.push(self.new_volume(context, relocated).await?.ok_or_else(missing)?);
        }
        Ok(volumes)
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

    /// Pre-binds a PV to a PVC that will be created, in one patch: the PV is never available to other PVCs.
    pub(super) async fn bind_to_claim(
        &self,
        context: &RelocationContext<'_>,
        volume: &Value,
        claim: &str,
    ) -> Result<(), ClusterError> {
        if is_reserved(volume) && volume["spec"]["claimRef"]["name"] == claim {
            return Ok(());
        }
        self.patch_volume(volume, reservation(context, claim)).await.map(|_| ())
    }

    /// Ends the reservation of a PV, so that no new PVC gets its data. It becomes `Released`.
    pub(super) async fn release(&self, volume: &Value) -> Result<(), ClusterError> {
        self.patch_volume(volume, json!({"spec": {"claimRef": {"uid": "released"}}})).await.map(|_| ())
    }

    /// Whether a PV is bound to the member's current PVC.
    pub(super) async fn is_in_use(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        volume: &Value,
    ) -> Result<bool, ClusterError> {
        let Some(claim) = self.read_claim(context, &relocated.claim.name).await? else { return Ok(false) };
        let refers_to_claim = volume["spec"]["claimRef"]["uid"] == claim["metadata"]["uid"];
        Ok(!is_terminating(&claim) && refers_to_claim && volume["status"]["phase"] == "Bound")
    }

    /// Copies labels and annotations of the old PVC to one that the StatefulSet controller created.
    pub(super) async fn copy_claim_metadata(
        &self,
        address: &Address,
        claim: &Value,
        desired: &Value,
    ) -> Result<(), ClusterError> {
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

/// The patch that reserves a PV for the next PVC of a name.
pub(super) fn reservation(context: &RelocationContext<'_>, claim: &str) -> Value {
    json!({
        "metadata": {"annotations": {BOUND_BY_CONTROLLER: null}},
        "spec": {"claimRef": {
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": context.workload.namespace, "name": claim,
            "uid": null, "resourceVersion": null,
        }},
    })
}

/// Whether a PV waits for a PVC of a certain name.
pub(super) fn is_reserved(volume: &Value) -> bool {
    volume["spec"]["claimRef"].is_object() && text(volume, "/spec/claimRef/uid").is_empty()
}

/// Whether a provisioner deletes the data of a PV with the policy `Delete`. Otherwise the PV becomes `Failed`.
pub(super) fn has_provisioner(volume: &Value) -> bool {
    annotation(volume, PROVISIONED_BY).is_some()
}

/// Names the provisioner and the node of a pending volume.
fn provisioning_status(claim: &Value) -> Option<String> {
    let (node, provisioner) = (annotation(claim, SELECTED_NODE)?, annotation(claim, PROVISIONER)?);
    let is_pending = text(claim, "/status/phase") == "Pending";
    is_pending
        .then(|| format!("{provisioner} is provisioning the volume of pvc/{} on {node}", text(claim, "/metadata/name")))
}

/// The manifest of a PVC for the new volume.
fn new_claim(relocated: &RelocatedClaim, old: &Value, volume: Option<&str>) -> Value {
    let mut claim = replacement_claim(old, volume);
    if let Some(new) = &relocated.new {
        set_class(&mut claim, &new.class);
        claim["spec"]["resources"] = json!({"requests": {"storage": quantity(new.bytes)}});
    }
    claim
}

pub(super) fn deleted_error(what: &str) -> ClusterError {
    ClusterError::NotFound(format!("{what} was deleted by another user or controller"))
}

/// The manifest of the PVC that a volume is for.
pub(super) fn saved_claim_manifest(volume: &Value) -> Value {
    annotation(volume, CLAIM_ANNOTATION).and_then(|manifest| serde_json::from_str(manifest).ok()).unwrap_or_default()
}

/// The manifest of a new PVC: that of the old one, without its binding. The StatefulSet controller adds the owner references.
pub(in crate::cluster) fn replacement_claim(old: &Value, volume: Option<&str>) -> Value {
    let mut annotations = old.pointer("/metadata/annotations").and_then(Value::as_object).cloned().unwrap_or_default();
    annotations.retain(|key, _| {
        !BINDING_ANNOTATIONS.contains(&key.as_str()) && key != "kubectl.kubernetes.io/last-applied-configuration"
    });
    let mut spec = pick(&old["spec"], CLAIM_FIELDS);
    spec.extend(volume.map(|name| ("volumeName".to_owned(), json!(name))));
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
        for (bytes, message) in [(1 << 30, "1Gi"), (1536 << 20, "1536Mi"), (5_000_000_000, "5G"), (1025, "1025")] {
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
                "selector": {"matchLabels": {"role": "db"}},
            },
        });
        assert_eq!(
            replacement_claim(&old, Some("pv-2")),
            json!({
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "metadata": {"name": "data-db-2", "labels": {"app": "db"}, "annotations": {"team": "payments"}},
                "spec": {
                    "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
                    "storageClassName": "local-path", "volumeMode": "Filesystem", "volumeName": "pv-2",
                    "selector": {"matchLabels": {"role": "db"}},
                },
            })
        );
    }
}
