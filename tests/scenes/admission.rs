//! The admission plugins that change or refuse a new pod.

use serde_json::{Value, json};

use super::cluster::{ApiError, Cluster};

/// The only priority class that does not exist.
pub(crate) const DELETED_CLASS: &str = "deleted";

impl Cluster {
    /// Checks the priority class, and applies the default requests of the `LimitRanges`.
    pub(crate) fn admit_pod(&self, pod: &mut Value) -> Result<(), ApiError> {
        let name = &pod["metadata"]["name"];
        if self.refused_pods.iter().any(|refused| name == refused) {
            let message = format!("pods {name} is forbidden: denied by a policy");
            return Err(ApiError::new(403, "Forbidden", message));
        }
        if pod["spec"]["priorityClassName"] == DELETED_CLASS {
            let message = format!(
                "pods {} is forbidden: no PriorityClass with name {DELETED_CLASS} was found",
                pod["metadata"]["name"]
            );
            return Err(ApiError::new(403, "Forbidden", message));
        }

        for range in self.all("limitranges") {
            pod["metadata"]["annotations"]["kubernetes.io/limit-ranger"] = json!("set");
            for list in ["/spec/initContainers", "/spec/containers"] {
                let containers = pod.pointer_mut(list).and_then(Value::as_array_mut);
                for container in containers.into_iter().flatten() {
                    let requests = &mut container["resources"]["requests"];
                    if requests.is_null() {
                        requests.clone_from(&range["spec"]["limits"][0]["defaultRequest"]);
                    }
                }
            }
        }
        Ok(())
    }
}

/// Whether a container of a pod requests more CPU than any node of a scene has.
pub(crate) fn is_too_large(pod: &Value) -> bool {
    ["initContainers", "containers"]
        .into_iter()
        .filter_map(|list| pod["spec"][list].as_array())
        .flatten()
        .any(|container| container["resources"]["requests"]["cpu"] == "900")
}

/// Adds a `LimitRange` with which a container without requests [`is_too_large`].
pub(crate) fn add_huge_default(cluster: &mut Cluster) {
    let entry = json!({"type": "Container", "defaultRequest": {"cpu": "900"}});
    cluster.make(
        "limitranges",
        json!({"metadata": {"name": "huge"}, "spec": {"limits": [entry]}}),
    );
}
