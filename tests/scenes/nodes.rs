//! The nodes of a scene and their kubelets. If a node is off, its kubelet does not respond, and its
//! pods stay terminating. Elsewhere a deleted pod ends at once, and stays only for its finalizers.

use serde_json::{Value, json};

use super::cluster::{Cluster, finalizers_of};
use super::controllers::{START, has_ended, name_of, pvcs_of};
use super::volumes::DRIVER;

/// An annotation on a node that is off. Its conditions do not show it yet: the control plane
/// notices it after 40 s.
const OFF: &str = "scenes/off";

/// An annotation on a pod whose containers do not stop until it is removed.
pub(crate) const SLOW_STOP: &str = "scenes/slow-stop";

/// How the API server reports that it cannot connect to a kubelet.
const NO_ROUTE: &str = "dial tcp 10.1.0.3:10250: connect: no route to host";

/// The architecture of all nodes: that of this machine.
pub(crate) const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") {
    "arm64"
} else {
    "amd64"
};

impl Cluster {
    /// Adds a ready node in a zone of its own, with the driver of the network volumes.
    pub(crate) fn make_node(&mut self, name: &str) {
        let labels = json!({
            "kubernetes.io/hostname": name, "kubernetes.io/arch": ARCHITECTURE,
            "topology.kubernetes.io/zone": name.replace("node", "zone"),
        });
        self.make(
            "nodes",
            json!({"metadata": {"name": name, "labels": labels}, "spec": {}}),
        );
        let driver = json!({"name": DRIVER, "nodeID": name});
        self.make(
            "csinodes",
            json!({"metadata": {"name": name}, "spec": {"drivers": [driver]}}),
        );
        self.update_conditions(name);
    }

    /// Switches a node off or on.
    pub(crate) fn set_power(&mut self, node: &str, is_on: bool) {
        let mark = if is_on { Value::Null } else { json!("true") };
        self.change(
            &format!("nodes/{node}"),
            json!({"metadata": {"annotations": {OFF: mark}}}),
        );
    }

    /// Updates the conditions of a node and its pods. The control plane does that 40 s after the
    /// last heartbeat.
    pub(crate) fn update_conditions(&mut self, node: &str) {
        let is_on = !self.is_off(node);
        let ready =
            |status: &str| json!({"type": "Ready", "status": status, "lastTransitionTime": START});
        let mut condition = ready(if is_on { "True" } else { "Unknown" });
        condition["reason"] = json!(if is_on {
            "KubeletReady"
        } else {
            "NodeStatusUnknown"
        });
        self.change(
            &format!("nodes/{node}"),
            json!({"status": {"conditions": [condition]}}),
        );
        for pod in self.names("pods", |pod| {
            pod["spec"]["nodeName"] == node
                && pod["status"]["phase"] != "Pending"
                && !has_ended(pod)
        }) {
            let condition = ready(if is_on { "True" } else { "False" });
            self.change(
                &format!("pods/{pod}"),
                json!({"status": {"conditions": [condition]}}),
            );
        }
    }

    pub(crate) fn is_off(&self, node: &str) -> bool {
        self.find(&format!("nodes/{node}"))
            .is_some_and(|node| !node["metadata"]["annotations"][OFF].is_null())
    }

    /// Whether the kubelet of a deleted pod cannot report its end yet.
    pub(crate) fn delays_stop(&self, pod: &Value) -> bool {
        let node = pod["spec"]["nodeName"].as_str();
        // Scenes add such a finalizer to keep a run waiting for a pod that still runs.
        let is_kept_running = finalizers_of(pod)
            .iter()
            .any(|finalizer| finalizer.starts_with("example.com/"));
        is_kept_running
            || pod["metadata"]["annotations"][SLOW_STOP].is_string()
            || node.is_some_and(|node| self.is_off(node))
    }

    /// Ends the containers of a terminating pod, and confirms its deletion.
    pub(crate) fn stop_pod(&mut self, name: &str) {
        let path = format!("pods/{name}");
        let Some(pod) = self.find(&path) else {
            return;
        };
        if self.delays_stop(pod) {
            return;
        }
        if !has_ended(pod) {
            let status = final_status(pod);
            self.change(&path, json!({"status": status}));
        }
        // Without a finalizer, the pod may be gone already.
        let _ = self.delete(&path, &Value::Null, 0);
    }

    /// Connects to the kubelet of a node.
    pub(crate) fn dial(&self, node: &str) -> Result<(), &'static str> {
        if self.is_off(node) {
            Err(NO_ROUTE)
        } else {
            Ok(())
        }
    }

    /// The report of a node's kubelet on the volumes of its pods.
    pub(crate) fn usage(&self, node: &str) -> Value {
        let volume = |pvc: &str| {
            let size = self
                .find(&format!("persistentvolumeclaims/{pvc}"))
                .and_then(|pvc| pvc["status"]["capacity"]["storage"].as_str());
            let gibibytes = size
                .and_then(|size| size.strip_suffix("Gi")?.parse::<u64>().ok())
                .unwrap_or_default()
                .max(10);
            let pvc = json!({"name": pvc, "namespace": self.namespace});
            json!({"pvcRef": pvc, "usedBytes": self.used_bytes, "capacityBytes": gibibytes << 30})
        };
        let pod = |pod: &Value| {
            let mut volumes: Vec<Value> = pvcs_of(pod).map(volume).collect();
            for declared in pod["spec"]["volumes"].as_array().into_iter().flatten() {
                if declared["emptyDir"].is_object() {
                    let bytes = self.empty_dir_bytes;
                    volumes.push(json!({"name": declared["name"], "usedBytes": bytes}));
                }
            }
            let uid = &pod["metadata"]["uid"];
            json!({
                "podRef": {"name": name_of(pod), "namespace": self.namespace, "uid": uid},
                "volume": volumes,
            })
        };
        let own = self
            .all("pods")
            .into_iter()
            .filter(|pod| pod["spec"]["nodeName"] == node && !has_ended(pod));
        json!({"pods": own.map(pod).collect::<Vec<_>>()})
    }
}

/// The status of a pod that was deleted.
fn final_status(pod: &Value) -> Value {
    if pod["status"]["phase"] != "Running" {
        return json!({"phase": "Failed"});
    }
    let mut containers = pod["status"]["containerStatuses"].clone();
    for container in containers.as_array_mut().into_iter().flatten() {
        let end = json!({"exitCode": 0, "reason": "Completed", "finishedAt": START});
        container["state"] = json!({"terminated": end});
        container["ready"] = json!(false);
    }
    let unready = json!({
        "type": "Ready",
        "status": "False",
        "reason": "PodCompleted",
        "lastTransitionTime": START,
    });
    json!({"phase": "Succeeded", "containerStatuses": containers, "conditions": [unready]})
}
