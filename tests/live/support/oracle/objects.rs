//! The Kubernetes objects of a database, and their differences.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Difference, Topic};
use crate::support::{Namespace, eventually};

const KINDS: [&str; 8] = [
    "statefulset",
    "service",
    "pdb",
    "configmap",
    "pod",
    "pvc",
    "pv",
    "node",
];

#[derive(Default)]
pub(super) struct Objects {
    /// The compared fields of each object, by its name with its kind: `pod/db-0`.
    fields: BTreeMap<String, Value>,
    pub(super) journals: String,
}

impl Objects {
    pub(super) fn read(namespace: &Namespace) -> Self {
        let mut objects = Self::default();
        for kind in KINDS {
            for object in list(namespace, kind) {
                let manager = &object["metadata"]["labels"]["app.kubernetes.io/managed-by"];
                if kind == "configmap" && manager == "kubectl-stateful" {
                    objects.journals.push_str(&object.to_string());
                } else if is_compared(kind, &object, &namespace.name) {
                    let name = format!("{kind}/{}", name_of(&object));
                    objects.fields.insert(name, compared_fields(kind, &object));
                }
            }
        }
        objects
    }

    pub(super) fn differences_from(&self, earlier: &Self) -> Vec<Difference> {
        let names: BTreeSet<_> = earlier.fields.keys().chain(self.fields.keys()).collect();
        let mut differences = Vec::new();
        for name in names {
            match (earlier.fields.get(name), self.fields.get(name)) {
                (Some(before), Some(after)) => {
                    for (field, old) in before.as_object().expect("fields") {
                        let new = &after[field];
                        if old != new {
                            differences.push(difference(name, field, &format!("{old} -> {new}")));
                        }
                    }
                }
                (Some(_), None) => differences.push(difference(name, "uid", "deleted")),
                (None, _) => differences.push(difference(name, "uid", "created")),
            }
        }
        differences
    }
}

/// Returns the address of each pod of a StatefulSet.
#[track_caller]
pub(super) fn member_addresses(namespace: &Namespace) -> BTreeMap<String, String> {
    eventually("an address for each member", || {
        let mut addresses = BTreeMap::new();
        for pod in member_pods(namespace) {
            let name = name_of(&pod).to_owned();
            let Some(address) = pod["status"]["podIP"].as_str() else {
                return Err(name);
            };
            addresses.insert(name, address.to_owned());
        }
        Ok(addresses)
    })
}

pub(super) fn member_pods(namespace: &Namespace) -> Vec<Value> {
    let mut pods = list(namespace, "pod");
    pods.retain(|pod| owner_kind(pod) == "StatefulSet");
    pods
}

fn list(namespace: &Namespace, kind: &str) -> Vec<Value> {
    serde_json::from_str(&namespace.field(kind, "{.items}")).expect("a list")
}

pub(super) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().expect("a name")
}

fn owner_kind(object: &Value) -> &Value {
    &object["metadata"]["ownerReferences"][0]["kind"]
}

/// Leaves out the objects of others, and those that Kubernetes is about to remove.
fn is_compared(kind: &str, object: &Value, namespace: &str) -> bool {
    let metadata = &object["metadata"];
    let is_held = metadata["finalizers"]
        .to_string()
        .contains("kubectl-stateful");
    if metadata["deletionTimestamp"].is_string() && !is_held {
        return false;
    }
    match kind {
        "pod" => owner_kind(object) != "Job",
        "pv" => {
            let is_garbage = object["status"]["phase"] != "Bound"
                && object["spec"]["persistentVolumeReclaimPolicy"] == "Delete";
            object["spec"]["claimRef"]["namespace"] == namespace && !is_garbage
        }
        _ => true,
    }
}

fn compared_fields(kind: &str, object: &Value) -> Value {
    let metadata = &object["metadata"];
    let spec = &object["spec"];
    let mut fields = match kind {
        "statefulset" => json!({
            "replicas": spec["replicas"],
            "template": spec["template"],
            "volumeClaimTemplates": spec["volumeClaimTemplates"],
            "updateStrategy": spec["updateStrategy"],
            "retention": spec["persistentVolumeClaimRetentionPolicy"],
        }),
        "service" => json!({
            "selector": spec["selector"],
            "ports": spec["ports"],
            "publishNotReadyAddresses": spec["publishNotReadyAddresses"],
        }),
        "configmap" => json!({"data": object["data"]}),
        "pod" => json!({"finalizers": metadata["finalizers"]}),
        "pvc" => json!({
            "storage": [spec["storageClassName"], spec["resources"]],
            "accessModes": spec["accessModes"],
            "phase": object["status"]["phase"],
        }),
        "pv" => json!({
            "policy": spec["persistentVolumeReclaimPolicy"],
            "phase": object["status"]["phase"],
        }),
        "node" => {
            // Kubernetes derives these taints from the state of the node.
            let mut taints = spec["taints"].as_array().cloned().unwrap_or_default();
            taints.retain(|taint| {
                let key = taint["key"].as_str().unwrap_or_default();
                !matches!(
                    key.strip_prefix("node.kubernetes.io/"),
                    Some("unschedulable" | "unreachable" | "not-ready")
                )
            });
            json!({"unschedulable": spec["unschedulable"], "taints": taints})
        }
        _ => json!({"spec": spec}),
    };
    fields["uid"] = metadata["uid"].clone();

    // The labels of a pod follow its role and its revision. The plugin's own serve a later undo.
    if kind != "pod" && kind != "pv" {
        let mut labels = metadata["labels"].as_object().cloned().unwrap_or_default();
        labels.retain(|key, _| !key.starts_with("kubectl-stateful.io/"));
        fields["labels"] = Value::Object(labels);
    }
    fields
}

fn difference(object: &str, field: &str, change: &str) -> Difference {
    let (kind, name) = object.split_once('/').expect("a kind");
    let terms = match (kind, field) {
        ("statefulset", "replicas") => vec!["scale"],
        ("statefulset", "template") => vec!["template"],
        ("statefulset", "uid" | "volumeClaimTemplates") => vec!["volumeClaimTemplate"],
        ("service", "selector") => vec![object, "switch over"],
        ("pvc", "storage") => vec![object],
        ("pod", "uid") => vec![name],
        // A retained volume has a PVC of its own until `cleanup`.
        ("pvc", "uid") if name.contains("kubectl-stateful") => vec!["cleanup", "migrate"],
        ("pvc", "uid") => match name.split_once('-') {
            Some((_, member)) => vec![name, member],
            None => vec![name],
        },
        ("pv", "uid") => vec![name, "cleanup", "migrate", "delete pvc"],
        ("pv", "policy") => vec![name, "cleanup", "migrate"],
        ("node", "unschedulable") => vec!["cordon", "uncordon"],
        ("node", "taints") if !change.contains("kubectl-stateful") => vec!["out-of-service"],
        _ => Vec::new(),
    };
    Difference::defect(Topic::Object, object, &format!("{field}: {change}"))
        .unless_announced_by(&terms)
}
