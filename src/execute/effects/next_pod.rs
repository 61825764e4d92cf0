//! Creates the pod of a member for which the StatefulSet controller would wait forever.
//!
//! With `OrderedReady`, the controller stops at the first pod that is not ready. That may be a
//! replica whose probe needs the primary, or a fenced one. With any policy, it stops at a pod that
//! lacks the volume of a claim template. It manages any pod with its owner reference, whichever
//! user has created it.
//! <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#deployment-and-scaling-guarantees>

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::hold::is_held_down;
use super::{elements, mounts, ownership, remove, statefulset};
use crate::cluster::{Cluster, ClusterError, Stored};
use crate::execute::preflight::Set;
use crate::model::{PodName, RELOCATION_TAINT, REVISION_LABEL, split_ordinal};
use crate::plan::Plan;

/// Admission adds the token of the service account as a volume of this name with a random suffix.
const TOKEN_VOLUME: &str = "kube-api-access-";

/// A member without a pod, behind a lower ordinal at which the controller stops.
pub(in crate::execute) struct BlockedMember<'a> {
    cluster: &'a Cluster,
    plan: &'a Plan,
    member: &'a PodName,
    set: Stored<StatefulSet>,
    lower_pods: Vec<Stored<Pod>>,
    /// The name of the pod for which the controller waits.
    pub(in crate::execute) awaited: String,
}

impl<'a> BlockedMember<'a> {
    /// `None` if the member has a pod, or no lower ordinal keeps it from getting one.
    pub(in crate::execute) async fn find(
        cluster: &'a Cluster,
        plan: &'a Plan,
        member: &'a PodName,
    ) -> Result<Option<Self>, ClusterError> {
        let Some((set_name, ordinal)) = split_ordinal(member.as_str()) else {
            return Ok(None);
        };
        let Some(planned) = plan
            .statefulsets()
            .find(|set| set.name.as_str() == set_name)
        else {
            return Ok(None);
        };
        let pods = cluster.namespaced::<Pod>(&plan.workload.namespace);
        if ordinal == 0 || pods.find(member.as_str()).await?.is_some() {
            return Ok(None);
        }

        let set = statefulset::read(cluster, planned).await?;
        let first = set.first_ordinal().unsigned_abs();
        if set.is_terminating() || ordinal >= first.saturating_add(set.replicas().unsigned_abs()) {
            return Ok(None);
        }
        let mut lower_pods = pods.list().await?;
        lower_pods.retain(|pod| {
            let Some((name, other)) = split_ordinal(pod.name()) else {
                return false;
            };
            pod.is_owned_by(&planned.uid) && name == set_name && (first..ordinal).contains(&other)
        });

        // Older controllers stop at a held pod even with `Parallel`.
        let is_ordered = set.json()["spec"]["podManagementPolicy"] != "Parallel";
        let Some(awaited) = lower_pods.iter().find(|pod| {
            is_held_down(pod) || (is_ordered && !pod.is_ready()) || lacks_volume(pod, &set)
        }) else {
            return Ok(None);
        };
        let awaited = awaited.name().to_owned();
        Ok(Some(Self {
            cluster,
            plan,
            member,
            set,
            lower_pods,
            awaited,
        }))
    }

    /// Creates the pod that the controller would create.
    ///
    /// The user may be exempt from admission rules that apply to the owner of the template. So the
    /// pod must be like one that the StatefulSet has already. A lower ordinal with the same
    /// revision also proves that no partition keeps the member at an older one.
    pub(in crate::execute) async fn create_pod(&self) -> Result<(), ClusterError> {
        let pods = self
            .cluster
            .namespaced::<Pod>(&self.plan.workload.namespace);
        let manifest = Set::current(self.set.clone()).next_pod(self.member.as_str());
        let admitted = pods.dry_run_create(&manifest).await?;

        let template = &self.set.json()["spec"]["template"];
        let is_model = |existing: &Stored<Pod>| {
            if !lacks_volume(existing, &self.set) {
                return is_like(&admitted, existing, template);
            }
            let has_same_revision =
                admitted.label(REVISION_LABEL) == existing.label(REVISION_LABEL);
            let [new, existing] = [&admitted, existing].map(without_recreated_fields);
            (has_same_revision || self.set.is_on_delete())
                && new
                    .zip(existing)
                    .is_some_and(|(new, old)| is_like(&new, &old, template))
        };
        if !self.lower_pods.iter().any(is_model) {
            let why = "it would differ from the pods of the lower ordinals";
            return Err(ClusterError::Conflict(why.to_owned()));
        }
        ownership(self.cluster, self.plan)
            .create_pod(manifest)
            .await
    }
}

fn lacks_volume(pod: &Stored<Pod>, set: &Stored<StatefulSet>) -> bool {
    elements(&set.json()["spec"]["volumeClaimTemplates"]).any(|template| {
        let mut volumes = elements(&pod.json()["spec"]["volumes"]);
        volumes.all(|volume| volume["name"] != template["metadata"]["name"])
    })
}

/// A pod without what `recreate` changes: its own PVCs, the names of their mounts, its subdomain
/// and its revision.
fn without_recreated_fields(pod: &Stored<Pod>) -> Option<Stored<Pod>> {
    let mut json = pod.json().clone();
    remove(&mut json, "/metadata/labels", REVISION_LABEL);
    remove(&mut json, "/spec", "subdomain");
    let is_own = |volume: &mut Value| {
        let claim = volume["persistentVolumeClaim"]["claimName"].as_str();
        claim.is_some_and(|claim| claim.ends_with(pod.name()))
    };
    let volumes = json["spec"]["volumes"].as_array_mut()?;
    let own: Vec<Value> = volumes.extract_if(.., is_own).collect();
    for mount in mounts(&mut json["spec"]) {
        if own.iter().any(|volume| volume["name"] == mount["name"]) {
            mount["name"] = json!("");
        }
    }
    Stored::decode(json)
}

/// Whether a new pod differs from an existing one only in its identity.
fn is_like(new: &Stored<Pod>, existing: &Stored<Pod>, template: &Value) -> bool {
    // Labels and annotations select policies, networks and AppArmor profiles.
    for field in ["labels", "annotations"] {
        for (key, value) in template["metadata"][field]
            .as_object()
            .into_iter()
            .flatten()
        {
            if existing.json()["metadata"][field][key] != *value {
                return false;
            }
        }
    }
    new.label(REVISION_LABEL) == existing.label(REVISION_LABEL)
        && spec_without_identity(new) == without_later_additions(spec_without_identity(existing))
}

fn spec_without_identity(pod: &Stored<Pod>) -> Value {
    let mut spec = pod.json()["spec"].clone();
    remove(&mut spec, "", "hostname");
    remove_name_suffixes(&mut spec, pod.name());
    // The controller lists the PVCs in a random order.
    if let Some(volumes) = spec["volumes"].as_array_mut() {
        volumes.sort_by_key(|volume| volume["name"].to_string());
    }
    spec["tolerations"] = elements(&pod.json()["spec"]["tolerations"])
        .cloned()
        .collect();
    spec
}

/// Shortens the names of the PVCs and of the token volume to the part that all members share.
fn remove_name_suffixes(value: &mut Value, pod: &str) {
    for element in value.as_array_mut().into_iter().flatten() {
        remove_name_suffixes(element, pod);
    }
    for (key, field) in value.as_object_mut().into_iter().flatten() {
        let text = field.as_str().unwrap_or_default().to_owned();
        if key == "claimName" {
            *field = json!(text.strip_suffix(pod).unwrap_or(&text));
        } else if key == "name" && text.starts_with(TOKEN_VOLUME) {
            *field = json!(TOKEN_VOLUME);
        } else {
            remove_name_suffixes(field, pod);
        }
    }
}

/// Removes the fields that the scheduler, `kubectl debug` and a migration have added to a pod.
fn without_later_additions(mut spec: Value) -> Value {
    remove(&mut spec, "", "nodeName");
    remove(&mut spec, "", "ephemeralContainers");
    if let Some(tolerations) = spec["tolerations"].as_array_mut() {
        tolerations.retain(|toleration| {
            let key = toleration["key"].as_str().unwrap_or_default();
            !key.starts_with(RELOCATION_TAINT)
        });
    }
    spec
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, change: fn(&mut Value)) -> Stored<Pod> {
        let token = format!("{TOKEN_VOLUME}{name}");
        let mut spec = json!({
            "hostname": name,
            "securityContext": {"runAsNonRoot": true},
            "containers": [{"name": "main", "volumeMounts": [{"name": token, "mountPath": "/t"}]}],
            "volumes": [
                {"name": "data", "persistentVolumeClaim": {"claimName": format!("data-{name}")}},
                {"name": token, "projected": {}},
            ],
        });
        change(&mut spec);
        Stored::decode(json!({"metadata": {"name": name}, "spec": spec})).unwrap()
    }

    #[test]
    fn a_new_pod_may_differ_only_in_its_identity() {
        let existing = pod("db-0", |spec| {
            spec["nodeName"] = json!("node-1");
            spec["tolerations"] = json!([{"key": RELOCATION_TAINT}]);
            spec["volumes"].as_array_mut().unwrap().reverse();
        });
        let new = pod("db-1", |_| ());
        assert!(is_like(&new, &existing, &Value::Null));

        let annotated = json!({"metadata": {"annotations": {"networks": "admin"}}});
        assert!(!is_like(&new, &existing, &annotated));
        let changes: [fn(&mut Value); 4] = [
            |spec| spec["hostPID"] = json!(true),
            |spec| spec["nodeName"] = json!("node-1"),
            |spec| spec["securityContext"] = json!({}),
            |spec| spec["volumes"][0]["persistentVolumeClaim"]["claimName"] = json!("other"),
        ];
        for change in changes {
            assert!(!is_like(&pod("db-1", change), &existing, &Value::Null));
        }
    }
}
