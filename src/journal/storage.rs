//! The namespace and the names of the `ConfigMaps` and the Lease of a StatefulSet.

use serde_json::{Value, json};

use crate::model::Namespace;
use crate::plan::WorkloadRef;

/// Where the journals and the lock of one StatefulSet are stored in the cluster.
pub(super) struct Storage {
    pub(super) namespace: Namespace,
    /// The name of the Lease, and the start of the names of the journals.
    pub(super) name: String,
    /// The owner references, with which the objects are deleted together with the StatefulSet.
    pub(super) owners: Value,
}

impl Storage {
    /// Stores them beside the StatefulSet, or in another namespace.
    pub(super) fn of(workload: &WorkloadRef, other: Option<&Namespace>) -> Self {
        let WorkloadRef {
            namespace,
            name,
            uid,
        } = workload;
        let owners = if name.is_standalone() {
            json!([])
        } else {
            json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name, "uid": uid}])
        };
        let name = name.as_str();
        match other.filter(|other| *other != namespace) {
            // Kubernetes deletes an object whose owner is in another namespace.
            // <https://kubernetes.io/docs/concepts/overview/working-with-objects/owners-dependents/>
            Some(other) => Self {
                namespace: other.clone(),
                name: format!("kubectl-stateful.{namespace}.{name}"),
                owners: json!([]),
            },
            None => Self {
                namespace: namespace.clone(),
                name: format!("kubectl-stateful.{name}"),
                owners,
            },
        }
    }

    /// The name of the `ConfigMap` of a run.
    pub(super) fn configmap_name(&self, id: &str) -> String {
        format!("{}.{id}", self.name)
    }
}
