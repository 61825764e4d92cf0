//! Expands PVCs, and resizes containers in place.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use super::pod_template::{self, elements};
use super::recreate::remove;
use super::relocate::{is_terminating, label, text};
use super::rollout::{is_on_delete, require_observed};
use super::write::MANAGER;
use super::{Address, Cluster, ClusterError, RequestMode, StageProgress};
use crate::model::{ContainerName, Namespace, PodName, REVISION_LABEL, is_same_quantity};
use crate::phrase::quantity;
use crate::plan::{ObjectRef, Plan, ResizeEffect, Resources, WorkloadRef};
use crate::planner::{ContainerSizes, Quota};
use crate::wire::parse_bytes;

impl Cluster {
    /// Does the next part of an effect.
    pub(crate) async fn resize(
        &self,
        plan: &Plan,
        effect: &ResizeEffect,
        mode: RequestMode,
    ) -> Result<StageProgress, ClusterError> {
        let set = &plan.workload;
        match effect {
            ResizeEffect::Claims { claims, bytes } => {
                for claim in claims {
                    self.expand_claim(&set.namespace, claim, *bytes, mode).await?;
                }
                Ok(StageProgress::Done)
            }
            ResizeEffect::Recreate(stage, planned) => {
                self.recreate((set, plan.original_run()), *stage, planned, mode).await
            }
            ResizeEffect::Pod { member, container, to } => {
                let pod = self.read_optional(&pod_address(set, member.as_str())).await?;
                // The step for the template resizes a pod that is created later.
                let Some(pod) = pod.filter(|pod| is_member(set, pod)) else { return Ok(StageProgress::Done) };
                self.resize_pod(set, &pod, container, to, mode).await
            }
            ResizeEffect::PodTemplate { container, from, to } => {
                self.resize_template(set, container, (from, to), mode).await
            }
        }
    }

    async fn expand_claim(
        &self,
        namespace: &Namespace,
        claim: &ObjectRef,
        bytes: u64,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let address = Address::new("/api/v1", namespace, "persistentvolumeclaims", Some(&claim.name));
        let found = self.read_same_object(&address, claim).await?;
        let patch = json!({
            "metadata": {"uid": claim.uid},
            "spec": {"resources": {"requests": {"storage": quantity(bytes)}}},
        });
        if parse_bytes(text(&found, "/spec/resources/requests/storage")) != Some(bytes) {
            self.patch_with_mode(&address, &patch, mode).await?;
        }
        Ok(())
    }

    /// Reads the limits of a namespace for the sum of its PVCs.
    pub(crate) async fn storage_quotas(&self, namespace: &Namespace) -> Result<Vec<Quota>, ClusterError> {
        let mut quotas = Vec::new();
        for quota in self.list_all(&Address::new("/api/v1", namespace, "resourcequotas", None)).await? {
            let read = |(key, hard): (&String, &Value)| {
                let class = key.strip_suffix("requests.storage")?.strip_suffix(".storageclass.storage.k8s.io/");
                let used = parse_bytes(quota["status"]["used"][key].as_str()?)?;
                let (name, free_bytes) =
                    (text(&quota, "/metadata/name").to_owned(), parse_bytes(hard.as_str()?)?.saturating_sub(used));
                Some(Quota { name, class: class.map(str::to_owned), free_bytes })
            };
            quotas.extend(quota["status"]["hard"].as_object().into_iter().flatten().filter_map(read));
        }
        Ok(quotas)
    }

    async fn member_pods(&self, set: &WorkloadRef) -> Result<Vec<Value>, ClusterError> {
        let pods = self.list_all(&Address::new("/api/v1", &set.namespace, "pods", None)).await?;
        Ok(pods.into_iter().filter(|pod| is_member(set, pod)).collect())
    }

    /// Reads the requests and limits of a container in the template and in each pod.
    pub(crate) async fn container_sizes(
        &self,
        set: &WorkloadRef,
        name: &ContainerName,
    ) -> Result<ContainerSizes, ClusterError> {
        let (found, mut pods, mut restarts_for) = (self.read_statefulset(set).await?, BTreeMap::new(), Vec::new());
        for pod in self.member_pods(set).await? {
            let container = container(&pod, name)?;
            pods.insert(PodName::from(text(&pod, "/metadata/name")), resources(container));
            let policies = elements(&container["resizePolicy"]).filter(|one| one["restartPolicy"] != "NotRequired");
            restarts_for.extend(policies.map(|policy| text(policy, "/resourceName").to_owned()));
        }
        Ok(ContainerSizes { template: resources(container(&found["spec"]["template"], name)?), pods, restarts_for })
    }

    async fn resize_pod(
        &self,
        set: &WorkloadRef,
        pod: &Value,
        name: &ContainerName,
        to: &Resources,
        mode: RequestMode,
    ) -> Result<StageProgress, ClusterError> {
        let member = text(pod, "/metadata/name");
        let waiting = |why: &str| Ok(StageProgress::Waiting(format!("{member} is not resized yet: {why}")));
        if !has(container(pod, name)?, to) {
            self.patch_json(&pod_address(set, &format!("{member}/resize")), &resources_patch(pod, "", name, to), mode)
                .await?;
            return if mode == RequestMode::Apply { waiting("requested") } else { Ok(StageProgress::Done) };
        }
        let status = elements(&pod["status"]["containerStatuses"]).find(|status| status["name"] == name.as_str());
        let condition = elements(&pod["status"]["conditions"]).find(|one| text(one, "/type").starts_with("PodResize"));
        // The condition of an earlier request stays until the kubelet has seen this one.
        let is_current = |one: &Value| one["observedGeneration"] == pod["metadata"]["generation"];
        match condition {
            // A container that does not run gets the new values when it starts.
            None if status.is_none_or(|status| status["state"]["running"].is_null() || has(status, to)) => {
                Ok(StageProgress::Done)
            }
            Some(one) if one["reason"] == "Infeasible" && is_current(one) => {
                Err(ClusterError::Conflict(format!("{member} cannot be resized: {}", text(one, "/message"))))
            }
            _ => waiting(
                condition
                    .and_then(|one| one["message"].as_str())
                    .unwrap_or("its kubelet has not reported the new values"),
            ),
        }
    }

    async fn resize_template(
        &self,
        set: &WorkloadRef,
        name: &ContainerName,
        (from, to): (&Resources, &Resources),
        mode: RequestMode,
    ) -> Result<StageProgress, ClusterError> {
        let (address, found) = (Address::statefulset(set), self.read_statefulset(set).await?);
        let changed = || ClusterError::Conflict(format!("another user or controller changed statefulset/{}", set.name));
        let current = container(&found["spec"]["template"], name)?;
        if !has(current, to) {
            if !has(current, from) || mode == RequestMode::Apply && !is_on_delete(&found) {
                return Err(changed());
            }
            self.patch_json(&address, &resources_patch(&found, "/spec/template", name, to), mode).await?;
        }
        if mode == RequestMode::DryRun {
            return Ok(StageProgress::Done);
        }
        let mut found = self.read_statefulset(set).await?;
        require_observed(&found)?;
        if !has(container(&found["spec"]["template"], name)?, to) {
            return Err(changed());
        }
        // Otherwise the next server-side apply with other values would conflict with this program.
        let entries = found["metadata"]["managedFields"].as_array_mut().into_iter().flatten();
        if entries
            .filter(|entry| entry["manager"] == MANAGER)
            .any(|own| remove(own, "/fieldsV1/f:spec", "f:template").is_some())
        {
            let metadata = pod_template::pick(&found["metadata"], &["resourceVersion", "managedFields"]);
            self.patch_object(&address, &json!({"metadata": metadata})).await?;
        }
        let (revision, revisions) = (text(&found, "/status/updateRevision"), self.revisions(set).await?);
        let resized = |revision: &str| {
            let mut template = revisions.iter().find(|one| one.name == revision)?.template.clone();
            set_resources(&mut template["spec"]["containers"], name, to);
            Some(template)
        };
        for pod in self.member_pods(set).await?.iter().filter(|pod| label(pod, REVISION_LABEL) != Some(revision)) {
            // The controller compares only this label, so it must not hide any other change.
            label(pod, REVISION_LABEL)
                .and_then(resized)
                .filter(|own| Some(own) == resized(revision).as_ref())
                .ok_or_else(changed)?;
            complete!(self.resize_pod(set, pod, name, to, mode));
            let patch = json!({"metadata": {"uid": pod["metadata"]["uid"], "labels": {REVISION_LABEL: revision}}});
            self.patch_object(&pod_address(set, text(pod, "/metadata/name")), &patch).await?;
        }
        Ok(StageProgress::Done)
    }
}

fn pod_address(set: &WorkloadRef, name: &str) -> Address {
    Address::new("/api/v1", &set.namespace, "pods", Some(name))
}

fn is_member(set: &WorkloadRef, pod: &Value) -> bool {
    let mut owners = elements(&pod["metadata"]["ownerReferences"]);
    !is_terminating(pod) && owners.any(|owner| owner["uid"] == set.uid.as_str() && owner["controller"] == true)
}

fn container<'p>(pod: &'p Value, name: &ContainerName) -> Result<&'p Value, ClusterError> {
    pod_template::container(&pod["spec"], name.as_str()).map_err(ClusterError::Conflict)
}

/// The values of a container or its status. A request defaults to the limit.
fn resources(container: &Value) -> Resources {
    let Resources { requests, limits } = Resources::deserialize(&container["resources"]).unwrap_or_default();
    Resources { requests: limits.clone().into_iter().chain(requests).collect(), limits }
}

fn has(container: &Value, expected: &Resources) -> bool {
    let found = json!(resources(container));
    expected
        .entries()
        .all(|(field, name, value)| found[field][name].as_str().is_some_and(|found| is_same_quantity(found, value)))
}

fn set_resources(containers: &mut Value, name: &ContainerName, to: &Resources) {
    for container in containers.as_array_mut().into_iter().flatten().filter(|one| one["name"] == name.as_str()) {
        to.entries().for_each(|(field, name, value)| container["resources"][field][name] = json!(value));
    }
}

/// The JSON patch for this version of an object, which has a pod or its template at `root`.
fn resources_patch(object: &Value, root: &str, name: &ContainerName, to: &Resources) -> Value {
    let path = format!("{root}/spec/containers");
    let mut containers = object.pointer(&path).cloned().unwrap_or_default();
    set_resources(&mut containers, name, to);
    json!([
        {"op": "replace", "path": "/metadata/resourceVersion", "value": object["metadata"]["resourceVersion"]},
        {"op": "replace", "path": path, "value": containers},
    ])
}
