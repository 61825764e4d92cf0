//! The tools that apply the manifest of a PV or a PVC again, and whether it has the binding.
//! <https://kubernetes.io/docs/reference/using-api/server-side-apply/#field-management>

use serde_json::Value;

use super::elements;
use crate::cluster::{Pv, Pvc};
use crate::phrase::name_or_quote;

pub(super) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

const POLICY: &str = "persistentVolumeReclaimPolicy";

/// The field managers that apply their manifests again with the operation `Update`, and leave no
/// [`LAST_APPLIED`]. Provisioners use that operation too, but only once.
const UPDATING_MANAGERS: [&str; 3] = ["helm", "helm-controller", "Terraform"];

/// The entries in the `managedFields` of an object whose tools apply their manifest again.
pub(super) fn applying_managers(object: &Value) -> impl Iterator<Item = &Value> {
    elements(&object["metadata"]["managedFields"]).filter(|entry| {
        entry["operation"] == "Apply"
            || UPDATING_MANAGERS
                .iter()
                .any(|name| entry["manager"] == *name)
    })
}

/// The manifest of an object.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::execute) struct Manifest {
    /// The tool that applies it: `kustomize-controller`.
    pub(in crate::execute) manager: String,
    /// Whether it also sets the reclaim policy `Delete`, which no run can then keep at `Retain`.
    pub(in crate::execute) deletes_volume: bool,
}

impl Manifest {
    /// The manifest that has the `claimRef` of a PV.
    pub(in crate::execute) fn of_binding(volume: &Pv) -> Option<Self> {
        Self::with_field(volume.json(), "claimRef")
    }

    /// The manifest that has the `volumeName` of a PVC.
    pub(in crate::execute) fn of_volume_name(claim: &Pvc) -> Option<Self> {
        Self::with_field(claim.json(), "volumeName")
    }

    fn with_field(object: &Value, field: &str) -> Option<Self> {
        let metadata = &object["metadata"];
        let owns = |entry: &Value, field: &str| {
            entry["fieldsV1"]["f:spec"][format!("f:{field}")].is_object()
        };
        if let Some(entry) = applying_managers(object).find(|entry| owns(entry, field)) {
            return Some(Self {
                manager: name_or_quote(entry["manager"].as_str().unwrap_or_default()),
                deletes_volume: owns(entry, POLICY) && object["spec"][POLICY] == "Delete",
            });
        }

        let applied = metadata["annotations"][LAST_APPLIED].as_str()?;
        let applied: Value = serde_json::from_str(applied).ok()?;
        (!applied["spec"][field].is_null()).then(|| Self {
            manager: "kubectl apply".to_owned(),
            deletes_volume: applied["spec"][POLICY] == "Delete",
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn managed_by(manager: &str, operation: &str, fields: &Value) -> Option<Manifest> {
        let entry =
            json!({"manager": manager, "operation": operation, "fieldsV1": {"f:spec": fields}});
        let volume = json!({"metadata": {"managedFields": [entry]}, "spec": {POLICY: "Delete"}});
        Manifest::with_field(&volume, "claimRef")
    }

    #[test]
    fn only_a_tool_that_applies_again_owns_a_binding() {
        let binding = json!({"f:claimRef": {"f:name": {}}});
        assert_eq!(managed_by("csi-provisioner", "Update", &binding), None);
        assert_eq!(
            managed_by("flux", "Apply", &json!({"f:capacity": {}})),
            None
        );
        for (manager, operation) in [("flux", "Apply"), ("helm", "Update")] {
            let manifest = managed_by(manager, operation, &binding).unwrap();
            assert!(manifest.manager == manager && !manifest.deletes_volume);
        }

        let exported = json!({"f:claimRef": {}, "f:persistentVolumeReclaimPolicy": {}});
        assert!(
            managed_by("flux", "Apply", &exported)
                .unwrap()
                .deletes_volume
        );
    }

    #[test]
    fn the_last_applied_configuration_counts_too() {
        let applied = |spec: Value| {
            let annotations = json!({LAST_APPLIED: json!({"spec": spec}).to_string()});
            Manifest::with_field(
                &json!({"metadata": {"annotations": annotations}}),
                "claimRef",
            )
        };
        assert_eq!(applied(json!({POLICY: "Delete"})), None);
        let manifest = applied(json!({"claimRef": {"name": "data-db-0"}, POLICY: "Delete"}));
        assert!(manifest.unwrap().deletes_volume);
    }
}
