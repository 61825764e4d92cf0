//! The objects of the namespace, the next pod of a member, and the obstacles that they show without
//! a further request.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use serde_json::{Value, json};

use super::remaining::Upcoming;
use crate::analyze::POD_NAME_LABEL;
use crate::cluster::{Cluster, ClusterError, Pvc, Stored};
use crate::execute::effects::replacement::blocks_replacement;
use crate::execute::effects::{elements, rollout};
use crate::model::{
    FENCE_FINALIZER, FENCE_LABEL, HELPER_LABEL, HOLD_FINALIZER, Namespace, Objection,
    PVC_PROTECTION, REVISION_LABEL, Rule, is_terminal_phase, split_ordinal,
};
use crate::phrase::{kubectl, list, text};
use crate::plan::{Effect, Plan};

/// The start of the finalizers of this program.
const OWN_FINALIZERS: &str = "kubectl-stateful.io/";

/// The label in which the StatefulSet controller puts the ordinal.
const POD_INDEX_LABEL: &str = "apps.kubernetes.io/pod-index";

/// The objects as they are before the plan.
pub(super) struct Objects {
    pub(super) namespace: Namespace,
    /// Only those of the database.
    sets: Vec<Set>,
    pub(super) pods: Vec<Stored<Pod>>,
    pub(super) claims: Vec<Pvc>,
}

/// A StatefulSet, with the template and the revision that its next pods get.
pub(in crate::execute) struct Set {
    pub(super) stored: Stored<StatefulSet>,
    template: Value,
    revision: String,
}

impl Objects {
    pub(super) async fn read(
        cluster: &Cluster,
        plan: &Plan,
        effects: &[Upcoming<'_>],
    ) -> Result<Self, ClusterError> {
        let namespace = &plan.workload.namespace;
        let all_sets = Box::pin(cluster.sets_beside(namespace, plan.workload.name.as_str()));
        let pod_api = cluster.namespaced::<Pod>(namespace);
        let claim_api = cluster.namespaced::<PersistentVolumeClaim>(namespace);
        let (all_sets, pods, claims) =
            tokio::try_join!(all_sets, pod_api.list(), claim_api.list())?;

        let mut sets = Vec::new();
        for stored in all_sets {
            if plan
                .statefulsets()
                .any(|set| set.uid.as_str() == stored.uid())
            {
                sets.push(Set::read(cluster, stored, effects).await?);
            }
        }
        Ok(Self {
            namespace: namespace.clone(),
            sets,
            pods,
            claims,
        })
    }

    pub(super) fn pod(&self, name: &str) -> Option<&Stored<Pod>> {
        self.pods.iter().find(|pod| pod.name() == name)
    }

    pub(super) fn claim(&self, name: &str) -> Option<&Pvc> {
        self.claims.iter().find(|claim| claim.name() == name)
    }

    pub(super) fn set(&self, name: &str) -> Option<&Set> {
        self.sets.iter().find(|set| set.stored.name() == name)
    }

    pub(super) fn set_of(&self, member: &str) -> Option<&Set> {
        let (name, _) = split_ordinal(member)?;
        self.set(name)
    }

    /// The next pod of a member as far as its resources go, if no dry run returns it. Admission
    /// adds sidecars and the priority, so a pod of the same revision is a better guide than the
    /// manifest.
    pub(super) fn estimated_pod(&self, manifest: &Value) -> Value {
        let mut next = manifest.clone();
        let Some(current) = self.pod(name_of(manifest)) else {
            return next;
        };
        let spec = &current.json()["spec"];
        if current.label(REVISION_LABEL) == manifest["metadata"]["labels"][REVISION_LABEL].as_str()
        {
            next["spec"] = spec.clone();
        } else if spec["priorityClassName"] == next["spec"]["priorityClassName"] {
            for field in ["priority", "preemptionPolicy"] {
                next["spec"][field] = spec[field].clone();
            }
        }
        next
    }

    pub(super) fn has_several_members(&self) -> bool {
        self.sets
            .iter()
            .map(|set| i64::from(set.stored.replicas()))
            .sum::<i64>()
            > 1
    }

    /// Objects to the finalizers of other controllers, which delay the next pod of a member.
    pub(super) fn check_pod_finalizers(&self, member: &str) -> Option<Objection> {
        let finalizers = self.pod(member)?.finalizers().iter();
        let foreign: Vec<&String> = finalizers
            .filter(|finalizer| !finalizer.starts_with(OWN_FINALIZERS))
            .collect();
        if foreign.is_empty() {
            return None;
        }
        let reason = format!("pod/{member} has the finalizer {}", list(&foreign));
        Some(
            Rule::NextPod
                .permanent(reason)
                .about(member.into())
                .requirement("a member is down until the finalizers of its pod are removed"),
        )
    }

    /// Objects to a hold or a fence on the pod of a member.
    pub(super) fn check_not_held(&self, member: &str) -> Option<Objection> {
        let pod = self.pod(member)?;
        let set = self.set_of(member)?.stored.name();
        let is_held = pod.has_finalizer(HOLD_FINALIZER);
        // The label turns a hold into a fence, which `cleanup` does not end.
        if pod.has_finalizer(FENCE_FINALIZER) || (is_held && pod.label(FENCE_LABEL).is_some()) {
            let status = kubectl("stateful status {} -n {}", &[&set, &self.namespace]);
            let objection = Rule::Held.permanent(format!("pod/{member} is fenced"));
            return Some(objection.fix(text!("{} shows how to end the fence", status)));
        }
        if is_held {
            let cleanup = kubectl("stateful cleanup {} -n {}", &[&set, &self.namespace]);
            let objection =
                Rule::Held.permanent(format!("pod/{member} is held by an abandoned run"));
            return Some(objection.fix(text!("release it with {}", cleanup)));
        }
        None
    }

    /// The pods that would keep a PVC in use after its member has stopped.
    pub(super) fn other_users(&self, claim: &str, member: &str, plan: &Plan) -> Vec<&Stored<Pod>> {
        let mut stopped = vec![member];
        for step in plan.steps() {
            if let Effect::DeleteHelperPod { helper, .. } = &step.effect {
                stopped.push(helper.as_str());
            }
        }
        self.pods
            .iter()
            .filter(|pod| !stopped.contains(&pod.name()) && blocks_replacement(pod, claim, plan))
            .collect()
    }

    pub(super) fn objection_to_user(&self, pod: &Stored<Pod>, claim: &str) -> Objection {
        let name = pod.name();
        let delete = kubectl("delete pod {} -n {}", &[&name, &self.namespace]);
        let fix = if let Some(owner) = pod.owners().first()
            && pod.label(HELPER_LABEL).is_none()
        {
            // Its controller would replace a deleted pod.
            text!(
                "wait until that pod has ended, or stop its {} {}",
                owner.kind,
                owner.name
            )
        } else {
            text!("wait until that pod has ended, or run {}", delete)
        };
        Rule::InUse
            .transient(format!("pod/{name} also uses pvc/{claim}"))
            .requirement("a PVC can be replaced only while no other pod uses it")
            .fix(fix)
    }
}

impl Set {
    pub(in crate::execute) fn current(stored: Stored<StatefulSet>) -> Self {
        Self {
            template: stored.json()["spec"]["template"].clone(),
            revision: stored.update_revision().to_owned(),
            stored,
        }
    }

    async fn read(
        cluster: &Cluster,
        stored: Stored<StatefulSet>,
        effects: &[Upcoming<'_>],
    ) -> Result<Self, ClusterError> {
        let mut next = Self::current(stored);

        // A rollout may restore an earlier template because the current one is not admitted.
        for upcoming in effects {
            if let Effect::SetTemplate { set, to, .. } = upcoming.effect
                && set.uid.as_str() == next.stored.uid()
                && !upcoming.is_way_back
            {
                let revisions = rollout::revisions(cluster, set).await?;
                if let Some(earlier) = revisions.into_iter().find(|found| found.name == *to) {
                    next.template = earlier.template;
                    next.revision = earlier.name;
                }
            }
        }
        Ok(next)
    }

    /// The name of a member, counted from the first ordinal.
    pub(super) fn member(&self, index: i64) -> String {
        let ordinal = i64::from(self.stored.first_ordinal()) + index;
        format!("{}-{ordinal}", self.stored.name())
    }

    /// Each `volumeClaimTemplate`, with the name of its PVC for a member.
    pub(super) fn claim_templates(&self, member: &str) -> Vec<(String, &Value)> {
        let mut templates = Vec::new();
        for template in elements(&self.stored.json()["spec"]["volumeClaimTemplates"]) {
            templates.push((format!("{}-{member}", name_of(template)), template));
        }
        templates
    }

    /// The pod that the StatefulSet controller sends to the API server for a member.
    /// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#pod-identity>
    pub(in crate::execute) fn next_pod(&self, member: &str) -> Value {
        let mut spec = self.template["spec"].clone();
        let mut volumes = Vec::new();
        for (claim, template) in self.claim_templates(member) {
            volumes.push(json!({
                "name": name_of(template),
                "persistentVolumeClaim": {"claimName": claim},
            }));
        }
        for volume in elements(&spec["volumes"]) {
            if volumes.iter().all(|other| other["name"] != volume["name"]) {
                volumes.push(volume.clone());
            }
        }
        spec["volumes"] = json!(volumes);
        spec["hostname"] = json!(member);
        spec["subdomain"] = self.stored.json()["spec"]["serviceName"].clone();

        let mut labels = self.template["metadata"]["labels"].clone();
        labels[POD_NAME_LABEL] = json!(member);
        labels[POD_INDEX_LABEL] =
            json!(split_ordinal(member).map(|(_, ordinal)| ordinal.to_string()));
        labels[REVISION_LABEL] = json!(self.revision);

        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": member,
                "labels": labels,
                "annotations": self.template["metadata"]["annotations"],
                "ownerReferences": [{
                    "apiVersion": "apps/v1",
                    "kind": "StatefulSet",
                    "controller": true,
                    "name": self.stored.name(),
                    "uid": self.stored.uid(),
                }],
            },
            "spec": spec,
        })
    }
}

/// Objects to the finalizers that would keep a deleted PVC. The objection is transient: the
/// snapshot controller sets one only while it takes a snapshot.
pub(super) fn check_finalizers(claim: &Pvc) -> Option<Objection> {
    let foreign = foreign_finalizers(claim);
    if foreign.is_empty() {
        return None;
    }
    let reason = format!("pvc/{} has the finalizer {}", claim.name(), list(&foreign));
    Some(Rule::Finalizer.transient(reason))
}

/// The finalizers that the replacement of a PVC does not remove.
pub(super) fn foreign_finalizers(claim: &Pvc) -> Vec<&String> {
    claim
        .finalizers()
        .iter()
        .filter(|finalizer| *finalizer != PVC_PROTECTION)
        .collect()
}

pub(super) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

pub(super) fn has_ended(pod: &Value) -> bool {
    pod["status"]["phase"]
        .as_str()
        .is_some_and(is_terminal_phase)
}

/// The PVCs of a pod.
pub(super) fn claim_names(pod: &Value) -> Vec<&str> {
    elements(&pod["spec"]["volumes"])
        .filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
        .collect()
}
