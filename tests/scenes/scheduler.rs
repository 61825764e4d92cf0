//! The controllers that a migration depends on, for scenes that set [`Cluster::has_scheduler`]:
//!
//! - The scheduler observes readiness, cordons, taints, the nodes of volumes and terminating PVCs.
//!   A node fits one pod that requests CPU.
//! - The anti-affinity of a pod against the name of another one keeps that off all nodes.
//! - PVCs are bound to the PVs that are reserved for them, else to available static ones, else to
//!   new ones on the node of their pod.
//! - A PVC stays terminating while a scheduled pod uses it. Its PV is then released, and deleted if
//!   its policy says so.
//! - Pods start at once, unless their node is off or their PVC is terminating.

use serde_json::{Value, json};

use super::cluster::{Cluster, is_terminating};
use super::controllers::{START, name_of, pvcs_of};

const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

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
    fn cloned(&self, resource: &str) -> Vec<Value> {
        self.all(resource).into_iter().cloned().collect()
    }

    fn claim(&self, name: &str) -> Option<&Value> {
        self.find(&format!("persistentvolumeclaims/{name}"))
    }

    /// The PV of a PVC.
    pub(crate) fn volume_of(&self, claim: &str) -> Option<&Value> {
        self.find(&format!(
            "persistentvolumes/{}",
            self.claim(claim)?["spec"]["volumeName"].as_str()?
        ))
    }

    /// Runs the volume controllers, the scheduler and the kubelets once.
    pub(crate) fn schedule(&mut self) {
        for claim in self.names("persistentvolumeclaims", is_terminating) {
            self.remove(&format!("persistentvolumeclaims/{claim}"));
        }
        self.cloned("persistentvolumeclaims")
            .iter()
            .for_each(|claim| self.sync_claim(claim));
        self.cloned("persistentvolumes")
            .iter()
            .for_each(|volume| self.sync_volume(volume));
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

    fn sync_claim(&mut self, claim: &Value) {
        let (name, uid) = (name_of(claim), &claim["metadata"]["uid"]);
        let path = format!("persistentvolumeclaims/{name}");
        if claim["status"]["phase"] == "Bound" {
            if self
                .volume_of(name)
                .is_none_or(|volume| volume["spec"]["claimRef"]["uid"] != *uid)
            {
                self.change(&path, json!({"status": {"phase": "Lost"}}));
            }
            return;
        }
        if let Some(own) = self
            .volume_of(name)
            .filter(|volume| volume["spec"]["claimRef"]["uid"] == *uid)
        {
            let own = name_of(own).to_owned();
            return self.bind(claim, &own);
        }
        let is_reserved = |volume: &&Value| {
            let (reference, wanted) = (&volume["spec"]["claimRef"], &claim["spec"]["volumeName"]);
            reference["name"] == name
                && reference["uid"].is_null()
                && (wanted.is_null() || wanted == name_of(volume))
        };
        let reserved = self
            .all("persistentvolumes")
            .into_iter()
            .find(is_reserved)
            .filter(|_| claim["status"]["phase"] != "Lost");
        if let Some(volume) = reserved.map(|volume| name_of(volume).to_owned()) {
            self.bind(claim, &volume);
        }
    }

    fn bind(&mut self, claim: &Value, volume: &str) {
        let reference = json!({
            "name": name_of(claim),
            "namespace": self.namespace,
            "uid": claim["metadata"]["uid"],
        });
        self.change(
            &format!("persistentvolumes/{volume}"),
            json!({"spec": {"claimRef": reference}, "status": {"phase": "Bound"}}),
        );
        let bound = json!({
            "spec": {"volumeName": volume},
            "status": {"phase": "Bound", "capacity": claim["spec"]["resources"]["requests"]},
        });
        self.change(&format!("persistentvolumeclaims/{}", name_of(claim)), bound);
    }

    fn sync_volume(&mut self, volume: &Value) {
        let (path, reference) = (
            format!("persistentvolumes/{}", name_of(volume)),
            &volume["spec"]["claimRef"],
        );
        let claim = reference["name"].as_str().and_then(|name| self.claim(name));
        let phase = if reference["uid"].is_null() {
            "Available"
        } else if claim.is_some_and(|claim| claim["metadata"]["uid"] == reference["uid"]) {
            return;
        } else if volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain" {
            "Released"
        } else if volume["metadata"]["annotations"][PROVISIONED_BY].is_null() {
            "Failed"
        } else {
            return self.remove(&path);
        };
        self.change(&path, json!({"status": {"phase": phase}}));
    }

    fn fits(&self, pod: &Value, node: &Value) -> bool {
        let name = name_of(node);
        let is_tolerated = |taint: &Value| {
            elements(&pod["spec"]["tolerations"]).any(|one| one["key"] == taint["key"])
        };
        let required = "requiredDuringSchedulingIgnoredDuringExecution";
        let terms = &pod["spec"]["affinity"]["nodeAffinity"][required]["nodeSelectorTerms"];
        let pinned = &terms[0]["matchFields"][0]["values"][0];
        let needs_cpu = |pod: &Value| {
            elements(&pod["spec"]["containers"])
                .any(|one| one["resources"]["requests"]["cpu"] == "1")
        };
        let is_full = self
            .all("pods")
            .into_iter()
            .any(|other| other["spec"]["nodeName"] == name && needs_cpu(other));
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
        let repels_pod = |other: &Value| {
            let selector =
                &other["spec"]["affinity"]["podAntiAffinity"][required][0]["labelSelector"];
            selector["matchLabels"]["statefulset.kubernetes.io/pod-name"] == name_of(pod)
        };
        node["status"]["conditions"][0]["status"] == "True"
            && node["spec"]["unschedulable"] != true
            && elements(&node["spec"]["taints"]).all(is_tolerated)
            && !self.all("pods").into_iter().any(repels_pod)
            && (pinned.is_null() || pinned == name)
            && !(needs_cpu(pod) && is_full)
            && pvcs_of(pod).all(can_mount)
    }

    fn misses_binding(&mut self, pod: &Value) -> bool {
        let missed = self
            .missed_binding
            .clone()
            .filter(|(name, _)| pvcs_of(pod).any(|claim| claim == *name));
        let Some((name, seen)) = missed else {
            return false;
        };
        let version = self
            .claim(name)
            .map(|claim| claim["metadata"]["resourceVersion"].clone());
        self.missed_binding = (seen.is_none() || seen == version).then_some((name, version));
        self.missed_binding.is_some()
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
        if self.misses_binding(pod) {
            let message =
                "0/4 nodes are available: pod has unbound immediate PersistentVolumeClaims.";
            let refused = json!({"type": "PodScheduled", "status": "False", "message": message});
            return self.change(
                &format!("pods/{}", name_of(pod)),
                json!({"status": {"conditions": [refused]}}),
            );
        }
        let unbound = pvcs_of(pod)
            .filter_map(|claim| self.claim(claim))
            .filter(|claim| claim["spec"]["volumeName"].is_null());
        for claim in unbound.cloned().collect::<Vec<_>>() {
            let is_free =
                |volume: &Value| volume["spec"]["claimRef"].is_null() && *node_of(volume) == node;
            let volume = self
                .names("persistentvolumes", is_free)
                .pop()
                .unwrap_or_else(|| {
                    let name = format!("pvc-{}", claim["metadata"]["uid"].as_str().unwrap());
                    let mut volume = local_volume(&name, &node, "Delete");
                    volume["metadata"]["annotations"] =
                        json!({PROVISIONED_BY: "rancher.io/local-path"});
                    self.make("persistentvolumes", volume);
                    name
                });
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
                .is_some_and(|claim| !is_terminating(claim))
        });
        if pod["status"]["phase"]
            .as_str()
            .is_some_and(|phase| phase != "Pending")
            || self.is_off(node)
            || !can_mount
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
        let status = json!({
            "phase": "Running",
            "podIP": "10.0.0.9",
            "containerStatuses":
                elements(&pod["spec"]["containers"]).map(running).collect::<Vec<_>>(),
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": START}],
        });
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
