//! PVCs and PVs of a scene, as a provisioner creates and deletes them:
//!
//! - Each PVC has its own PV. PVs of the StorageClass `local-path` are pinned to the node of their
//!   pod.
//! - A PV is deleted together with its PVC. With the policy `Retain` it is Released.
//! - A PVC of a class with the parameter `expansion` grows `online`, only at its next `mount`, or
//!   `never`.
//! - PVCs that the program creates stay pending: their provisioner does not respond. Those for a
//!   fenced PV are bound (`binding.rs`).

use serde_json::{Value, json};

use super::binding::BIND_COMPLETED;
use super::cluster::Cluster;
use super::controllers::{START, name_of, pvcs_of};

/// The driver of network volumes.
pub(crate) const DRIVER: &str = "disks.example.com";

impl Cluster {
    /// Creates a PVC of a StatefulSet with its PV, if the PVC does not exist.
    pub(crate) fn make_pvc(&mut self, set: &Value, template: &Value, name: &str, node: &str) {
        let path = format!("persistentvolumeclaims/{name}");
        if self.find(&path).is_some() {
            return;
        }
        let requested = &template["spec"];
        let size = &requested["resources"]["requests"];
        let metadata = json!({
            "name": name,
            "labels": set["spec"]["selector"]["matchLabels"],
            "annotations": {BIND_COMPLETED: "yes"},
        });
        let status = json!({"phase": "Bound", "capacity": size});
        let pvc = self.make(
            "persistentvolumeclaims",
            json!({"metadata": metadata, "spec": requested, "status": status}),
        );
        let uid = pvc["metadata"]["uid"].as_str().unwrap_or_default();
        let volume = format!("pvc-{uid}");
        let mut spec = json!({
            "capacity": size,
            "accessModes": requested["accessModes"],
            "storageClassName": requested["storageClassName"],
            "persistentVolumeReclaimPolicy": "Delete",
            "claimRef": {
                "kind": "PersistentVolumeClaim",
                "name": name,
                "namespace": self.namespace,
                "uid": uid,
            },
        });
        let metadata =
            json!({"name": volume, "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}});
        if requested["storageClassName"] == "local-path" {
            let is_node =
                json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
            spec["nodeAffinity"] =
                json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [is_node]}]}});
            spec["local"] = json!({"path": format!("/var/lib/volumes/{volume}")});
        } else {
            spec["csi"] = json!({"driver": DRIVER, "volumeHandle": volume});
        }
        self.make(
            "persistentvolumes",
            json!({"metadata": metadata, "spec": spec, "status": {"phase": "Bound"}}),
        );
        self.change(&path, json!({"spec": {"volumeName": volume}}));
    }

    /// Expands the PVCs that request more than they have.
    pub(crate) fn expand_volumes(&mut self) {
        let grows =
            |pvc: &&Value| pvc["spec"]["resources"]["requests"] != pvc["status"]["capacity"];
        for pvc in self
            .all("persistentvolumeclaims")
            .into_iter()
            .filter(grows)
            .cloned()
            .collect::<Vec<_>>()
        {
            let class = self.find(&format!(
                "storageclasses/{}",
                pvc["spec"]["storageClassName"].as_str().unwrap_or_default()
            ));
            let Some(mode) = class.and_then(|class| class["parameters"]["expansion"].as_str())
            else {
                continue;
            };
            let pod = self
                .all("pods")
                .into_iter()
                .find(|pod| pvcs_of(pod).any(|name| name == name_of(&pvc)));
            let (pod, earlier) = (
                pod.map(|pod| pod["metadata"]["uid"].clone()),
                &pvc["status"]["conditions"][0]["message"],
            );
            let condition = |kind, message| {
                json!([{
                    "type": kind,
                    "status": "True",
                    "message": message,
                    "lastTransitionTime": START,
                }])
            };
            let status = match (mode, pod) {
                ("never", _) => {
                    json!({
                        "allocatedResourceStatuses": {"storage": "ControllerResizeInfeasible"},
                        "conditions": condition("ControllerResizeError", json!("out of range")),
                    })
                }
                (_, Some(pod)) if mode == "online" || earlier.is_string() && *earlier != pod => {
                    let volume = format!(
                        "persistentvolumes/{}",
                        pvc["spec"]["volumeName"].as_str().unwrap()
                    );
                    self.change(
                        &volume,
                        json!({"spec": {"capacity": pvc["spec"]["resources"]["requests"]}}),
                    );
                    json!({"capacity": pvc["spec"]["resources"]["requests"], "conditions": null})
                }
                (_, pod) => {
                    json!({
                        "conditions":
                            condition("FileSystemResizePending", pod.unwrap_or(json!(""))),
                    })
                }
            };
            self.change(
                &format!("persistentvolumeclaims/{}", name_of(&pvc)),
                json!({"status": status}),
            );
        }
    }

    /// Deletes or releases the PVs whose PVC was deleted.
    pub(crate) fn reclaim_volumes(&mut self) {
        let is_unclaimed = |volume: &&Value| {
            let claim = &volume["spec"]["claimRef"];
            let pvc = claim["name"]
                .as_str()
                .and_then(|name| self.find(&format!("persistentvolumeclaims/{name}")));
            let is_bound = volume["status"]["phase"] == "Bound" && !claim["uid"].is_null();
            is_bound && pvc.is_none_or(|pvc| pvc["metadata"]["uid"] != claim["uid"])
        };
        let unclaimed: Vec<Value> = self
            .all("persistentvolumes")
            .into_iter()
            .filter(is_unclaimed)
            .cloned()
            .collect();
        for volume in &unclaimed {
            let path = format!("persistentvolumes/{}", name_of(volume));
            if volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain" {
                self.change(&path, json!({"status": {"phase": "Released"}}));
            } else {
                self.remove(&path);
            }
        }
    }

    /// The scheduler selects a node for the PVCs of a new pod that can only run there.
    pub(crate) fn select_node(&mut self, pod: &str) {
        let pod = self
            .find(&format!("pods/{pod}"))
            .cloned()
            .unwrap_or_default();
        let rules = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/\
                     nodeSelectorTerms";
        let Some(node) = pod.pointer(&format!("{rules}/0/matchFields/0/values/0")) else {
            return;
        };
        for pvc in pvcs_of(&pod) {
            let pvc = format!("persistentvolumeclaims/{pvc}");
            let class = self
                .find(&pvc)
                .and_then(|pvc| pvc["spec"]["storageClassName"].as_str())
                .unwrap_or_default();
            let provisioner = self
                .find(&format!("storageclasses/{class}"))
                .map(|class| &class["provisioner"]);
            let annotations = json!({
                "volume.kubernetes.io/selected-node": node,
                "volume.kubernetes.io/storage-provisioner": provisioner,
            });
            self.change(
                &pvc,
                json!({"metadata": {"annotations": annotations}, "status": {"phase": "Pending"}}),
            );
        }
    }

    /// Whether a pod mounts a PVC, which delays the deletion of the PVC.
    pub(crate) fn is_mounted(&self, pvc: &str) -> bool {
        let scheduled = self
            .all("pods")
            .into_iter()
            .filter(|pod| !pod["spec"]["nodeName"].is_null());
        scheduled.flat_map(pvcs_of).any(|mounted| mounted == pvc)
    }
}
