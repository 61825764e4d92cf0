//! The `ConfigMaps` without which the kubelet does not start a pod. Admission does not check them,
//! unlike the service account and the priority class.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::Value;

use super::Problem;
use crate::cluster::{Cluster, ClusterError, Stored};
use crate::execute::effects::elements;
use crate::model::Rule;
use crate::phrase::{list, name_or_quote};
use crate::plan::Plan;

/// Reports the `ConfigMaps` and keys that a pod requires, and that do not exist.
pub(super) async fn check(cluster: &Cluster, plan: &Plan, pod: &Value) -> Option<Problem> {
    let mut missing = Vec::new();
    for (name, keys) in required(&pod["spec"]) {
        let shown = format!("configmap/{}", name_or_quote(name));
        match find(cluster, plan, name).await {
            Ok(Some(found)) => {
                let found = found.json();
                for key in keys {
                    if found["data"][key].is_null() && found["binaryData"][key].is_null() {
                        missing.push(format!("key {} of {shown}", name_or_quote(key)));
                    }
                }
            }
            Ok(None) => missing.push(shown),
            Err(error) => return Some(Problem::unread(plan, "the ConfigMaps of new pods", &error)),
        }
    }
    if missing.is_empty() {
        return None;
    }

    let objection = Rule::NextPod
        .permanent(format!("a new pod cannot start without {}", list(&missing)))
        .requirement("the ConfigMaps and keys that the pod template requires must exist")
        .fix("create them, or remove them from the template");
    Some(objection.into())
}

async fn find(
    cluster: &Cluster,
    plan: &Plan,
    name: &str,
) -> Result<Option<Stored<ConfigMap>>, ClusterError> {
    // The API server accepts any text as the name in a volume, and it becomes part of a URL.
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '.');
    if name.starts_with('.') || !name.chars().all(is_allowed) {
        return Ok(None);
    }
    let api = cluster.namespaced::<ConfigMap>(&plan.workload.namespace);
    api.find(name).await
}

/// The names of the required `ConfigMaps`, each with its required keys.
fn required(spec: &Value) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut references = Vec::new();
    let mut mounted = Vec::new();
    for container in elements(&spec["initContainers"]).chain(elements(&spec["containers"])) {
        for source in elements(&container["envFrom"]) {
            references.push(&source["configMapRef"]);
        }
        for variable in elements(&container["env"]) {
            references.push(&variable["valueFrom"]["configMapKeyRef"]);
        }
        mounted.extend(elements(&container["volumeMounts"]).map(|mount| &mount["name"]));
    }
    // The kubelet ignores a volume that no container mounts.
    for volume in elements(&spec["volumes"]).filter(|volume| mounted.contains(&&volume["name"])) {
        references.push(&volume["configMap"]);
        for source in elements(&volume["projected"]["sources"]) {
            references.push(&source["configMap"]);
        }
    }

    let mut names: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for reference in references {
        let name = reference["name"].as_str().unwrap_or_default();
        if name.is_empty() || reference["optional"] == true {
            continue;
        }
        let keys = names.entry(name).or_default();
        keys.extend(reference["key"].as_str());
        keys.extend(elements(&reference["items"]).filter_map(|item| item["key"].as_str()));
    }
    names
}
