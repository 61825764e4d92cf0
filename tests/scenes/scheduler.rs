//! The scheduler and the kubelets, for scenes that set [`Cluster::has_scheduler`]. These also get
//! the controllers of `binding.rs`.
//!
//! - The scheduler observes readiness, cordons, taints, the nodes of volumes and terminating PVCs.
//!   A node fits one pod that requests CPU.
//! - A PVC without a PV gets an available static one, else an empty one on the node of its pod.
//! - Pods start at once, unless their node is off, a PVC is terminating or not bound, or the scene
//!   has made a container wait.

use serde_json::{Value, json};

use super::admission::is_too_large;
use super::binding::PROVISIONED_BY;
use super::cluster::{Cluster, is_terminating};
use super::controllers::{START, has_ended, name_of, pvcs_of};

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The node of a local PV.
fn node_of(volume: &Value) -> &Value {
    let terms = &volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"];
    &terms[0]["matchExpressions"][0]["values"][0]
}

/// A local PV on a node.
pub(crate) fn local_volume(name: &str, node: &str, policy: &str) -> Value {
    let is_node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
    json!({
        "metadata": {"name": name},
        "spec": {
            "capacity": {"storage": "10Gi"},
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "local-path",
            "persistentVolumeReclaimPolicy": policy,
            "local": {"path": format!("/var/lib/volumes/{name}")},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [is_node]}]}},
        },
        "status": {"phase": "Available"},
    })
}

impl Cluster {
    /// Runs the scheduler and the kubelets once.
    pub(crate) fn schedule(&mut self) {
        let mut pods = self.cloned("pods");
        pods.sort_by_key(|pod| {
            pod["metadata"]["uid"]
                .as_str()
                .and_then(|uid| uid[4..].parse::<u64>().ok())
        });
        for pod in pods.iter().filter(|pod| !is_terminating(pod)) {
            match pod["spec"]["nodeName"].as_str() {
                None => self.assign_node(pod),
                Some(node) => self.start(pod, node),
            }
        }
    }

    fn fits(&self, pod: &Value, node: &Value) -> bool {
        let name = name_of(node);
        let is_tolerated = |taint: &Value| {
            elements(&pod["spec"]["tolerations"]).any(|one| one["key"] == taint["key"])
        };
        let passes_cordon = node["spec"]["unschedulable"] != true
            || is_tolerated(&json!({"key": "node.kubernetes.io/unschedulable"}));
        let required = "requiredDuringSchedulingIgnoredDuringExecution";
        let terms = &pod["spec"]["affinity"]["nodeAffinity"][required]["nodeSelectorTerms"];
        let pinned = &terms[0]["matchFields"][0]["values"][0];
        let needs_cpu = |pod: &Value| {
            elements(&pod["spec"]["containers"])
                .any(|one| one["resources"]["requests"]["cpu"] == "1")
        };
        let is_full = self.all("pods").into_iter().any(|other| {
            other["spec"]["nodeName"] == name && needs_cpu(other) && !has_ended(other)
        });
        let can_mount = |claim: &str| match self.claim(claim).filter(|claim| !is_terminating(claim))
        {
            Some(found) if found["spec"]["volumeName"].is_null() => true,
            Some(found) => {
                found["status"]["phase"] == "Bound"
                    && self
                        .volume_of(claim)
                        .is_some_and(|volume| node_of(volume).is_null() || node_of(volume) == name)
            }
            None => false,
        };
        node["status"]["conditions"][0]["status"] == "True"
            && passes_cordon
            && elements(&node["spec"]["taints"]).all(is_tolerated)
            && (pinned.is_null() || pinned == name)
            && !(needs_cpu(pod) && is_full)
            && !is_too_large(pod)
            && !self
                .unschedulable_pods
                .iter()
                .any(|one| one == name_of(pod))
            && pvcs_of(pod).all(can_mount)
    }

    /// Creates an empty PV for a PVC, and returns its name.
    fn provision(&mut self, claim: &Value, node: &str) -> String {
        let name = format!("pvc-{}", claim["metadata"]["uid"].as_str().unwrap());
        let mut volume = local_volume(&name, node, "Delete");
        volume["metadata"]["annotations"] = json!({PROVISIONED_BY: "rancher.io/local-path"});
        if let Some(class) = claim["spec"].get("storageClassName") {
            volume["spec"]["storageClassName"] = class.clone();
        }
        if let Some(size) = claim["spec"]["resources"].get("requests") {
            volume["spec"]["capacity"] = size.clone();
        }
        if let Some(modes) = claim["spec"].get("accessModes") {
            volume["spec"]["accessModes"] = modes.clone();
        }
        self.make("persistentvolumes", volume);
        name
    }

    fn assign_node(&mut self, pod: &Value) {
        let load = |node: &&Value| {
            self.names("pods", |pod| pod["spec"]["nodeName"] == name_of(node))
                .len()
        };
        let Some(node) = self
            .all("nodes")
            .into_iter()
            .filter(|node| self.fits(pod, node))
            .min_by_key(load)
        else {
            return;
        };
        let node = name_of(node).to_owned();
        let unbound = pvcs_of(pod)
            .filter_map(|claim| self.claim(claim))
            .filter(|claim| claim["spec"]["volumeName"].is_null());
        for claim in unbound.cloned().collect::<Vec<_>>() {
            let is_free =
                |volume: &Value| volume["spec"]["claimRef"].is_null() && *node_of(volume) == node;
            let volume = self
                .names("persistentvolumes", is_free)
                .pop()
                .unwrap_or_else(|| self.provision(&claim, &node));
            self.bind(&claim, &volume);
        }
        self.change(
            &format!("pods/{}", name_of(pod)),
            json!({"spec": {"nodeName": node}, "status": {"phase": "Pending"}}),
        );
    }

    fn start(&mut self, pod: &Value, node: &str) {
        let can_mount = pvcs_of(pod).all(|claim| {
            self.claim(claim)
                .is_some_and(|claim| !is_terminating(claim) && claim["status"]["phase"] == "Bound")
        });
        if pod["status"]["phase"]
            .as_str()
            .is_some_and(|phase| phase != "Pending")
            || self.is_off(node)
            || !can_mount
            || pod["status"]["containerStatuses"][0]["state"]["waiting"].is_object()
        {
            return;
        }
        let running = |one: &Value| {
            json!({
                "name": one["name"],
                "ready": true,
                "state": {"running": {"startedAt": START}},
            })
        };
        let mut status = json!({
            "phase": "Running",
            "podIP": "10.0.0.9",
            "containerStatuses":
                elements(&pod["spec"]["containers"]).map(running).collect::<Vec<_>>(),
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": START}],
        });
        if self.crashing_pod == Some(name_of(pod)) {
            status["conditions"][0]["status"] = json!("False");
            let server = &mut status["containerStatuses"][0];
            server["ready"] = json!(false);
            server["restartCount"] = json!(2);
            server["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
            server["lastState"] = json!({"terminated": {"exitCode": 7}});
        }
        if self.unprobed_pod == Some(name_of(pod)) {
            status["conditions"][0]["status"] = json!("False");
            let server = &mut status["containerStatuses"][0];
            server["ready"] = json!(false);
            // So that the probe is never overdue, however slow a test is.
            server["state"]["running"]["startedAt"] = json!("2999-01-01T00:00:00Z");
        }
        self.change(&format!("pods/{}", name_of(pod)), json!({"status": status}));
    }

    /// Creates the missing PVCs of a pod, as the StatefulSet controller does. Returns false if one
    /// is terminating: it then creates no pod.
    pub(crate) fn ensure_pending_pvcs(&mut self, set: &Value, pod: &str) -> bool {
        let mut are_usable = true;
        for template in elements(&set["spec"]["volumeClaimTemplates"]) {
            let name = format!("{}-{pod}", name_of(template));
            if let Some(claim) = self.claim(&name) {
                are_usable &= !is_terminating(claim);
                continue;
            }
            if self.find(&format!("pods/{pod}")).is_some() {
                let Some(remaining) = self.pvc_races.checked_sub(1) else {
                    continue;
                };
                self.pvc_races = remaining;
            }
            let metadata = json!({"name": name, "labels": set["spec"]["selector"]["matchLabels"]});
            self.make(
                "persistentvolumeclaims",
                json!({
                    "metadata": metadata,
                    "spec": template["spec"],
                    "status": {"phase": "Pending"},
                }),
            );
        }
        are_usable
    }
}
