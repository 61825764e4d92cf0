//! The PVCs of renamed and added claim templates.
//!
//! The new PVC of a renamed template names the PV of the old one from its creation on, so no member
//! can start on an empty volume. A running pod keeps its mount when that PV is bound to it.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde_json::{Value, json};

use super::{RECREATED_BY, Recreator};
use crate::cluster::{Api, ClusterError, Pv, Pvc, elements};
use crate::execute::effects::binding::{Bindings, temporary_reservation};
use crate::execute::effects::replacement::next_claim;
use crate::execute::effects::{StageProgress, pick};
use crate::model::{CLAIM_TEMPLATES, DATA_SINCE_ANNOTATION, RENAMED_FROM_ANNOTATION};
use crate::plan::{Origin, Plan};

impl Recreator<'_> {
    fn claims(&self) -> Api<'_, PersistentVolumeClaim> {
        self.cluster.namespaced(&self.set.namespace)
    }

    /// The plan for the changes of PVs. The proof of a foreign journal needs the StatefulSet that
    /// it has deleted; here each PV is found through a PVC with the name of a member instead.
    fn trusted_plan(&self) -> Plan {
        Plan {
            origin: Origin::Own,
            ..self.plan.clone()
        }
    }

    pub(super) async fn create_claims(&self) -> Result<(), ClusterError> {
        let plan = &self.trusted_plan();
        let bindings = Bindings {
            cluster: self.cluster,
            plan,
        };
        let ownership = bindings.ownership().with_mode(self.mode);
        for (from, to) in self.planned.renamed_claims(self.set) {
            let old = self.claims().get(&from).await?;
            let volume = bindings.volumes().get(old.volume_name()).await?;
            if volume.claim_uid() != old.uid() {
                return Err(ClusterError::Conflict(format!("pvc/{from} is not bound")));
            }
            match self.claims().find(&to).await? {
                Some(found) if found.volume_name() == volume.name() => {}
                Some(_) => return Err(ClusterError::Conflict(format!("pvc/{to} exists already"))),
                None => {
                    let manifest = self.renamed_claim(&old, &volume, &to);
                    ownership
                        .volume(&volume)
                        .await?
                        .create_claim(manifest)
                        .await?;
                }
            }
        }

        for (name, template) in self.planned.added_claims(self.set) {
            if self.claims().find(&name).await?.is_none() {
                ownership
                    .create_claim(&self.added_claim(template, &name))
                    .await?;
            }
        }
        Ok(())
    }

    fn renamed_claim(&self, old: &Pvc, volume: &Pv, name: &str) -> Value {
        let created = &old.json()["metadata"]["creationTimestamp"];
        let mut claim = next_claim(old, volume);
        claim["metadata"]["name"] = json!(name);
        let annotations = &mut claim["metadata"]["annotations"];
        annotations[RECREATED_BY] = json!(self.run);
        annotations[RENAMED_FROM_ANNOTATION] = json!(old.name());
        annotations[DATA_SINCE_ANNOTATION] =
            json!(old.annotation(DATA_SINCE_ANNOTATION).or(created.as_str()));
        claim
    }

    /// The PVC that the controller would create, if it got as far.
    fn added_claim(&self, template: &Value, name: &str) -> Value {
        let mut metadata = Value::from(pick(&template["metadata"], &["labels", "annotations"]));
        metadata["name"] = json!(name);
        metadata["annotations"][RECREATED_BY] = json!(self.run);
        let selector = self.change.fields.get("selector");
        let selector = selector.unwrap_or(&self.planned.manifest["spec"]["selector"]);
        for (key, value) in selector["matchLabels"].as_object().into_iter().flatten() {
            metadata["labels"][key] = value.clone();
        }
        json!({
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": metadata,
            "spec": template["spec"],
        })
    }

    /// Deletes the PVCs of this run that have never had data.
    pub(super) async fn delete_claims(&self) -> Result<(), ClusterError> {
        let pods = self.pods().list().await?;
        let renamed = self
            .planned
            .renamed_claims(self.set)
            .into_iter()
            .map(|(_, to)| (to, true));
        let added = self
            .planned
            .added_claims(self.set)
            .into_iter()
            .map(|(name, _)| (name, false));
        for (name, is_renamed) in renamed.chain(added) {
            if let Some(claim) = self.claims().find(&name).await?
                && claim.annotation(RECREATED_BY) == Some(&self.run.0)
                && !(is_renamed && claim.phase() == "Bound")
                && !pods.iter().any(|pod| pod.uses_claim(&name))
            {
                self.claims().delete(&name, claim.uid()).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn move_volumes(&self) -> Result<StageProgress, ClusterError> {
        let plan = &self.trusted_plan();
        let bindings = Bindings {
            cluster: self.cluster,
            plan,
        };
        if self.is_dry_run() {
            self.try_reservation(bindings).await?;
            return Ok(StageProgress::Done);
        }

        let set = self.current().await?;
        let has_template = |name: &String| {
            let mut templates = elements(&set.json()["spec"][CLAIM_TEMPLATES]);
            templates.any(|template| template["metadata"]["name"] == *name)
        };
        let mut renamed = self.change.renamed.iter();
        if !renamed.all(|(from, to)| has_template(to) && !has_template(from)) {
            self.delete_claims().await?;
            return Ok(StageProgress::Done);
        }

        for (from, to) in self.planned.renamed_claims(self.set) {
            let new = self.claims().get(&to).await?;
            let mut volume = bindings.volumes().get(new.volume_name()).await?;
            if bindings.refers_to(&volume, &from) {
                let reservation = temporary_reservation(&volume, &to);
                volume = bindings.patch_volume(&volume, reservation).await?;
                bindings.wake_controller(&new).await?;
            } else if !bindings.refers_to(&volume, &to) {
                let why = format!("pv/{} belongs to another PVC", volume.name());
                return Err(ClusterError::Conflict(why));
            }
            complete!(bindings.bind(&volume, &self.claims().get(&to).await?));

            // Kubernetes keeps the old PVC until its pod is replaced.
            if let Some(old) = self.claims().find(&from).await?
                && old.volume_name() == volume.name()
                && !old.is_terminating()
            {
                self.claims().delete(&from, old.uid()).await?;
            }
            bindings.settle(&to, volume.name()).await?;
        }
        Ok(StageProgress::Done)
    }

    async fn try_reservation(&self, bindings: Bindings<'_>) -> Result<(), ClusterError> {
        for (from, to) in self.planned.renamed_claims(self.set) {
            let old = self.claims().get(&from).await?;
            let volume = bindings.volumes().get(old.volume_name()).await?;
            let ownership = bindings.ownership().with_mode(self.mode);
            let reservation = temporary_reservation(&volume, &to);
            ownership.volume(&volume).await?.patch(reservation).await?;
        }
        Ok(())
    }
}
