//! PVCs and PVs of a scene, as a provisioner creates and deletes them:
//!
//! - Each PVC has its own PV. PVs of the StorageClass `local-path` are pinned to the node of their pod.
//! - A PV is deleted together with its PVC. With the policy `Retain` it is Released.
//! - PVCs that the program creates stay pending: their provisioner does not respond.

use serde_json::{Value, json};

use super::cluster::Cluster;
use super::controllers::{name_of, pvcs_of};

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
        let metadata = json!({"name": name, "labels": set["spec"]["selector"]["matchLabels"]});
        let status = json!({"phase": "Bound", "capacity": size});
        let pvc =
            self.make("persistentvolumeclaims", json!({"metadata": metadata, "spec": requested, "status": status}));
        let uid = pvc["metadata"]["uid"].as_str().unwrap_or_default();
        let volume = format!("pvc-{uid}");
        let mut spec = json!({
            "capacity": size, "accessModes": requested["accessModes"], "storageClassName": requested["storageClassName"],
            "persistentVolumeReclaimPolicy": "Delete",
            "claimRef": {"kind": "PersistentVolumeClaim", "name": name, "namespace": self.namespace, "uid": uid},
        });
        let metadata = json!({"name": volume, "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}});
        if requested["storageClassName"] == "local-path" {
            let is_node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
            spec["nodeAffinity"] = json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [is_node]}]}});
            spec["local"] = json!({"path": format!("/var/lib/volumes/{volume}")});
        } else {
            spec["csi"] = json!({"driver": DRIVER, "volumeHandle": volume});
        }
        self.make("persistentvolumes", json!({"metadata": metadata, "spec": spec, "status": {"phase": "Bound"}}));
        self.change(&path, json!({"spec": {"volumeName": volume}}));
    }

    /// Deletes or releases the PVs whose PVC was deleted.
    pub(crate) fn reclaim_volumes(&mut self) {
        let is_unclaimed = |volume: &&Value| {
            let claim = &volume["spec"]["claimRef"];
            let pvc = claim["name"].as_str().and_then(|name| self.find(&format!("persistentvolumeclaims/{name}")));
            let is_bound = volume["status"]["phase"] == "Bound" && !claim["uid"].is_null();
            is_bound && pvc.is_none_or(|pvc| pvc["metadata"]["uid"] != claim["uid"])
        };
        let unclaimed: Vec<Value> = self.all("persistentvolumes").into_iter().filter(is_unclaimed).cloned().collect();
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
        let pod = self.find(&format!("pods/{pod}")).cloned().unwrap_or_default();
        let rules = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
        let Some(node) = pod.pointer(&format!("{rules}/0/matchFields/0/values/0")) else { return };
        for pvc in pvcs_of(&pod) {
            let pvc = format!("persistentvolumeclaims/{pvc}");
            let class = self.find(&pvc).and_then(|pvc| pvc["spec"]["storageClassName"].as_str()).unwrap_or_default();
            let provisioner = self.find(&format!("storageclasses/{class}")).map(|class| &class["provisioner"]);
            let annotations = json!({
                "volume.kubernetes.io/selected-node": node, "volume.kubernetes.io/storage-provisioner": provisioner,
            });
            self.change(&pvc, json!({"metadata": {"annotations": annotations}, "status": {"phase": "Pending"}}));
        }
    }

    /// Whether a pod mounts a PVC, which delays the deletion of the PVC.
    pub(crate) fn is_mounted(&self, pvc: &str) -> bool {
        let scheduled = self.all("pods").into_iter().filter(|pod| !pod["spec"]["nodeName"].is_null());
        scheduled.flat_map(pvcs_of).any(|mounted| mounted == pvc)
    }
}
