//! The controllers that bind and protect PVCs:
//!
//! - A PV that refers to a PVC without a uid is reserved for that name, and `Available`.
//! - A new PVC gets the PV that it names, if that is free or reserved for it. If it names none, it
//!   gets a reserved PV that is large enough, or waits for the scheduler to give it an empty one.
//! - A PVC that was bound once is `Lost` while its PV does not have its uid.
//! - A PV with the uid of no PVC is `Released`, and is erased unless its policy is `Retain`.
//! - A deleted PVC keeps its finalizer while a scheduled pod names it, even one that has ended.
//!
//! <https://github.com/kubernetes/kubernetes/blob/v1.34.0/pkg/controller/volume/persistentvolume/pv_controller.go>

use kubectl_stateful::model::FENCE_LABEL;
use serde_json::{Value, json};

use super::cluster::{Cluster, finalizers_of, is_terminating};
use super::controllers::name_of;

pub(crate) const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";

pub(crate) const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

const PROTECTION: &str = "kubernetes.io/pvc-protection";

/// Whether a PV has the name and the uid of a PVC.
fn refers_to(volume: &Value, claim: &Value) -> bool {
    let reference = &volume["spec"]["claimRef"];
    reference["name"] == name_of(claim) && reference["uid"] == claim["metadata"]["uid"]
}

fn was_bound(claim: &Value) -> bool {
    claim["metadata"]["annotations"][BIND_COMPLETED].is_string()
}

fn is_large_enough(volume: &Value, claim: &Value) -> bool {
    let gibibytes = |size: &Value| {
        size["storage"]
            .as_str()?
            .strip_suffix("Gi")?
            .parse::<u64>()
            .ok()
    };
    gibibytes(&volume["spec"]["capacity"]) >= gibibytes(&claim["spec"]["resources"]["requests"])
}

impl Cluster {
    pub(crate) fn claim(&self, name: &str) -> Option<&Value> {
        self.find(&format!("persistentvolumeclaims/{name}"))
    }

    /// The PV that a PVC names.
    pub(crate) fn volume_of(&self, claim: &str) -> Option<&Value> {
        let name = self.claim(claim)?["spec"]["volumeName"].as_str()?;
        self.find(&format!("persistentvolumes/{name}"))
    }

    /// The PVC whose uid a PV has.
    pub(crate) fn claim_of(&self, volume: &Value) -> Option<&Value> {
        let claim = self.claim(volume["spec"]["claimRef"]["name"].as_str()?)?;
        refers_to(volume, claim).then_some(claim)
    }

    pub(crate) fn is_reserved_for(&self, volume: &Value, claim: &str) -> bool {
        let reference = &volume["spec"]["claimRef"];
        reference["namespace"] == self.namespace
            && reference["name"] == claim
            && reference["uid"].is_null()
    }

    /// The PV to which a PVC is bound once the controller has looked at it.
    pub(crate) fn matching_volume(&self, claim: &Value) -> Option<&Value> {
        let name = name_of(claim);
        if claim["spec"]["volumeName"].is_null() {
            return self.all("persistentvolumes").into_iter().find(|volume| {
                let is_meant = refers_to(volume, claim) || self.is_reserved_for(volume, name);
                is_meant && is_large_enough(volume, claim)
            });
        }
        let volume = self.volume_of(name)?;
        let is_free = volume["spec"]["claimRef"].is_null();
        let is_offered = !was_bound(claim) && self.is_reserved_for(volume, name);
        (refers_to(volume, claim) || is_free || is_offered).then_some(volume)
    }

    /// Runs the controllers once.
    pub(crate) fn bind_volumes(&mut self) {
        for claim in self.cloned("persistentvolumeclaims") {
            self.protect(&claim);
        }
        for claim in self.cloned("persistentvolumeclaims") {
            self.sync_claim(&claim);
        }
        for volume in self.cloned("persistentvolumes") {
            self.sync_volume(&volume);
        }
    }

    /// Runs the controllers only for fences, so that a scene can give other PVCs and PVs any state.
    pub(crate) fn bind_fenced_volumes(&mut self) {
        let is_fenced = |volume: &Value| volume["metadata"]["labels"][FENCE_LABEL].is_string();
        for claim in self.cloned("persistentvolumeclaims") {
            let is_lost = claim["status"]["phase"] == "Lost";
            if is_lost || self.volume_of(name_of(&claim)).is_some_and(is_fenced) {
                self.sync_claim(&claim);
            }
        }
        for volume in self.cloned("persistentvolumes") {
            if is_fenced(&volume) {
                self.sync_volume(&volume);
            }
        }
    }

    fn protect(&mut self, claim: &Value) {
        let name = name_of(claim);
        let mut finalizers = finalizers_of(claim);
        if is_terminating(claim) && !self.is_mounted(name) {
            finalizers.retain(|finalizer| *finalizer != PROTECTION);
        } else if !is_terminating(claim) && !finalizers.contains(&PROTECTION) {
            finalizers.push(PROTECTION);
        } else {
            return;
        }
        self.change(
            &format!("persistentvolumeclaims/{name}"),
            json!({"metadata": {"finalizers": finalizers}}),
        );
    }

    fn sync_claim(&mut self, claim: &Value) {
        let Some(volume) = self.matching_volume(claim) else {
            let phase = if was_bound(claim) { "Lost" } else { "Pending" };
            let path = format!("persistentvolumeclaims/{}", name_of(claim));
            self.change(&path, json!({"status": {"phase": phase}}));
            return;
        };
        let is_complete = refers_to(volume, claim)
            && claim["status"]["phase"] == "Bound"
            && volume["status"]["phase"] == "Bound";
        if !is_complete {
            let volume = name_of(volume).to_owned();
            self.bind(claim, &volume);
        }
    }

    pub(crate) fn bind(&mut self, claim: &Value, volume: &str) {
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
            "metadata": {"annotations": {BIND_COMPLETED: "yes"}},
            "spec": {"volumeName": volume},
            "status": {"phase": "Bound", "capacity": claim["spec"]["resources"]["requests"]},
        });
        self.change(&format!("persistentvolumeclaims/{}", name_of(claim)), bound);
    }

    fn sync_volume(&mut self, volume: &Value) {
        let path = format!("persistentvolumes/{}", name_of(volume));
        let phase = if volume["spec"]["claimRef"]["uid"].is_null() {
            "Available"
        } else if self.claim_of(volume).is_some() {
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
}
