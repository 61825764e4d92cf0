//! Lets Kubernetes remove the protection of a deleted PVC, where a policy forbids users to change
//! terminating objects. No dry run can find such a policy, and a finalizer that is removed before
//! the deletion is added again at once.
//!
//! The protection lasts while a scheduled pod names the PVC, so the held pod is released early. By
//! then the old volumes are taken away and the new ones are reserved: the member can start only
//! with those.
//! <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#storage-object-in-use-protection>

use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde_json::{Value, json};

use super::hold::is_held_down;
use super::replacement::{Replacement, blocks_replacement};
use super::{StageProgress, elements, poll};
use crate::cluster::{ClusterError, Pv, Pvc};
use crate::model::{Uid, parse_quantity, split_ordinal};
use crate::phrase::{kubectl, text};

/// How long the controller usually needs to remove the protection of an unused PVC.
const CONTROLLER_TIME: Duration = Duration::from_secs(2);

impl Replacement<'_> {
    /// Done when the terminating `claim` is gone. `volume` is reserved for its name.
    ///
    /// # Errors
    /// The `denial` of the policy, if the member must stay held.
    pub(super) async fn await_end_of_protection(
        &self,
        claim: &Pvc,
        volume: &Pv,
        denial: ClusterError,
    ) -> Result<StageProgress, ClusterError> {
        let name = claim.name();
        let namespace = &self.hold.plan.workload.namespace;
        let mut users = self.hold.pods().list().await?;
        users.retain(|pod| pod.node().is_some() && pod.uses_claim(name));

        let member = self.hold.member.as_str();
        for other in users.iter().filter(|pod| pod.name() != member) {
            // The reader of a migration is idle, and would be deleted right after the replacement.
            if other.may_run() && !blocks_replacement(other, name, self.hold.plan) {
                let at_once = json!({"gracePeriodSeconds": 0});
                self.hold
                    .pods()
                    .delete_with(other.name(), other.uid(), at_once)
                    .await?;
            } else {
                return Ok(StageProgress::Waiting(text!(
                    "a policy keeps pvc/{name} while pod/{} exists; run {}",
                    other.name(),
                    kubectl("delete pod {} -n {}", &[&other.name(), namespace])
                )));
            }
        }
        if users.iter().any(is_held_down) {
            if self.fences || self.could_start_empty(name, volume).await? {
                return Err(denial);
            }
            self.hold.release().await?;
        }

        let claims = self
            .hold
            .cluster
            .namespaced::<PersistentVolumeClaim>(namespace);
        let uid = Uid::from(claim.uid());
        let gone = poll(CONTROLLER_TIME, async || {
            if claims.find_same(name, &uid).await?.is_some() {
                return Ok(None);
            }
            Ok(Some(()))
        });
        if gone.await?.is_some() {
            return Ok(StageProgress::Done);
        }
        Ok(StageProgress::Waiting(text!(
            "pvc/{name} is still terminating: {}",
            denial.message()
        )))
    }

    /// Whether a PVC that the StatefulSet controller creates first would not bind the volume.
    async fn could_start_empty(&self, claim: &str, volume: &Pv) -> Result<bool, ClusterError> {
        let member = self.hold.member.as_str();
        let Some((set_name, _)) = split_ordinal(member) else {
            return Ok(true);
        };
        let namespace = &self.hold.plan.workload.namespace;
        let sets = self.hold.cluster.namespaced::<StatefulSet>(namespace);
        let set = sets.get(set_name).await?;
        for template in elements(&set.json()["spec"]["volumeClaimTemplates"]) {
            let prefix = template["metadata"]["name"].as_str().unwrap_or_default();
            if claim == format!("{prefix}-{member}") {
                return Ok(!binds_reserved(&template["spec"], &volume.json()["spec"]));
            }
        }
        Ok(false)
    }
}

/// Compares the specs of a PVC and of a PV that is reserved for it. A reservation overrides the
/// StorageClass and the selector.
fn binds_reserved(claim: &Value, volume: &Value) -> bool {
    let size = |amounts: &Value| amounts["storage"].as_str().and_then(parse_quantity);
    let has_mode = |mode: &Value| elements(&volume["accessModes"]).any(|other| other == mode);
    size(&claim["resources"]["requests"]) <= size(&volume["capacity"])
        && elements(&claim["accessModes"]).all(has_mode)
        && claim["volumeAttributesClassName"] == volume["volumeAttributesClassName"]
}
