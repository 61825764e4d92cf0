//! Expands PVCs, and resizes containers in place.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    Container, ContainerStatus, PersistentVolumeClaim, Pod, PodCondition, PodSpec,
    ResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Value, json};

use super::rollout::{self, require_observed};
use super::{StageProgress, recreate, statefulset};
use crate::cluster::{Api, Cluster, ClusterError, RequestMode, Stored};
use crate::model::{ContainerName, PodName, REVISION_LABEL, is_same_quantity};
use crate::phrase::{Quote, quantity, text};
use crate::plan::{Plan, ResizeEffect, Resources, WorkloadRef};
use crate::planner::ContainerSizes;

/// Does the next part of an effect.
pub(in crate::execute) async fn advance(
    cluster: &Cluster,
    plan: &Plan,
    effect: &ResizeEffect,
    mode: RequestMode,
) -> Result<StageProgress, ClusterError> {
    let set = &plan.workload;
    match effect {
        ResizeEffect::Claims { claims, bytes } => {
            let api = cluster
                .namespaced::<PersistentVolumeClaim>(&set.namespace)
                .with_mode(mode);
            for claim in claims {
                let found = api.get_same(&claim.name, &claim.uid).await?;
                if found.requested_bytes() != Some(*bytes) {
                    let spec = json!({"resources": {"requests": {"storage": quantity(*bytes)}}});
                    api.patch(
                        &claim.name,
                        &json!({"metadata": {"uid": claim.uid}, "spec": spec}),
                    )
                    .await?;
                }
            }
            Ok(StageProgress::Done)
        }
        ResizeEffect::Recreate(stage, planned) => {
            Box::pin(recreate::advance(cluster, plan, *stage, planned, mode)).await
        }
        ResizeEffect::Pod {
            member,
            container,
            to,
        } => {
            let pod = pods(cluster, set).find(member.as_str()).await?;
            // The step for the template resizes a pod that is created later.
            let Some(pod) = pod.filter(|pod| is_member(set, pod)) else {
                return Ok(StageProgress::Done);
            };
            resize_pod(cluster, set, &pod, container, to, mode).await
        }
        ResizeEffect::PodTemplate {
            container,
            from,
            to,
        } => resize_template(cluster, set, container, from, to, mode).await,
    }
}

/// Reads the requests and limits of a container in the template and in each pod.
pub(crate) async fn container_sizes(
    cluster: &Cluster,
    set: &WorkloadRef,
    name: &ContainerName,
) -> Result<ContainerSizes, ClusterError> {
    let found = statefulset::read(cluster, set).await?;
    let mut pods = BTreeMap::new();
    let mut restarts_for = Vec::new();
    for pod in member_pods(cluster, set).await? {
        let container = container(pod.spec.as_ref(), name)?;
        pods.insert(
            PodName::from(pod.name()),
            resources(container.resources.as_ref()),
        );
        let policies = container
            .resize_policy
            .iter()
            .flatten()
            .filter(|policy| policy.restart_policy != "NotRequired");
        restarts_for.extend(policies.map(|policy| policy.resource_name.clone()));
    }
    Ok(ContainerSizes {
        template: template_resources(&found, name)?,
        pods,
        restarts_for,
    })
}

/// Resizes a container in place. Done when the kubelet reports the new values.
/// <https://kubernetes.io/docs/tasks/configure-pod-container/resize-container-resources/>
async fn resize_pod(
    cluster: &Cluster,
    set: &WorkloadRef,
    pod: &Stored<Pod>,
    name: &ContainerName,
    to: &Resources,
    mode: RequestMode,
) -> Result<StageProgress, ClusterError> {
    let member = pod.name();
    let waiting = |why: &str| {
        Ok(StageProgress::Waiting(text!(
            "{member} is not resized yet: {why}"
        )))
    };

    let requested = resources(container(pod.spec.as_ref(), name)?.resources.as_ref());
    if !has(&requested, to) {
        let patch = resources_patch(pod.json(), "", name, to);
        pods(cluster, set)
            .with_mode(mode)
            .patch_json(&format!("{member}/resize"), &patch)
            .await?;
        return if mode == RequestMode::Apply {
            waiting("requested")
        } else {
            Ok(StageProgress::Done)
        };
    }

    let mut statuses = pod
        .status
        .iter()
        .flat_map(|status| status.container_statuses.iter().flatten());
    let status = statuses.find(|status| status.name == name.as_str());
    // A container that does not run gets the new values when it starts.
    let is_resized = |status: &ContainerStatus| {
        status
            .state
            .as_ref()
            .is_none_or(|state| state.running.is_none())
            || has(&resources(status.resources.as_ref()), to)
    };

    let condition = pod
        .conditions()
        .iter()
        .find(|condition| condition.type_.starts_with("PodResize"));
    let message = condition
        .and_then(|condition| condition.message.as_deref())
        .map(Quote::new);
    // The condition of an earlier request stays until the kubelet has seen this one.
    let is_current =
        |condition: &PodCondition| condition.observed_generation == pod.metadata.generation;
    match condition {
        None if status.is_none_or(is_resized) => Ok(StageProgress::Done),
        Some(condition)
            if condition.reason.as_deref() == Some("Infeasible") && is_current(condition) =>
        {
            Err(ClusterError::Conflict(format!(
                "{member} cannot be resized: {}",
                message.unwrap_or_default()
            )))
        }
        _ => match message {
            Some(message) => waiting(&message.to_string()),
            None => waiting("its kubelet has not reported the new values"),
        },
    }
}

async fn resize_template(
    cluster: &Cluster,
    set: &WorkloadRef,
    name: &ContainerName,
    from: &Resources,
    to: &Resources,
    mode: RequestMode,
) -> Result<StageProgress, ClusterError> {
    let sets = statefulset::api(cluster, set).with_mode(mode);
    let found = statefulset::read(cluster, set).await?;
    let changed = || {
        ClusterError::Conflict(format!(
            "another user or controller changed statefulset/{}",
            set.name
        ))
    };

    let current = template_resources(&found, name)?;
    if !has(&current, to) {
        let would_restart_pods = mode == RequestMode::Apply && !found.is_on_delete();
        if !has(&current, from) || would_restart_pods {
            return Err(changed());
        }
        sets.patch_json(
            found.name(),
            &resources_patch(found.json(), "/spec/template", name, to),
        )
        .await?;
    }
    if mode == RequestMode::DryRun {
        return Ok(StageProgress::Done);
    }

    let found = statefulset::read(cluster, set).await?;
    require_observed(&found)?;
    if !has(&template_resources(&found, name)?, to) {
        return Err(changed());
    }

    statefulset::disown(cluster, set, "template", mode).await;

    let revision = found.update_revision();
    let revisions = rollout::revisions(cluster, set).await?;
    let resized = |revision: &str| {
        let mut template = revisions
            .iter()
            .find(|stored| stored.name == revision)?
            .template
            .clone();
        set_resources(&mut template["spec"]["containers"], name, to);
        Some(template)
    };
    for pod in &member_pods(cluster, set).await? {
        if pod.label(REVISION_LABEL) == Some(revision) {
            continue;
        }

        // The controller compares only the revision label, so a new label must not hide any other
        // change.
        let template = pod.label(REVISION_LABEL).and_then(resized);
        if template.is_none() || template != resized(revision) {
            return Err(changed());
        }

        complete!(resize_pod(cluster, set, pod, name, to, mode));
        let patch = json!({"metadata": {"uid": pod.uid(), "labels": {REVISION_LABEL: revision}}});
        pods(cluster, set).patch(pod.name(), &patch).await?;
    }
    Ok(StageProgress::Done)
}

fn pods<'c>(cluster: &'c Cluster, set: &WorkloadRef) -> Api<'c, Pod> {
    cluster.namespaced(&set.namespace)
}

async fn member_pods(
    cluster: &Cluster,
    set: &WorkloadRef,
) -> Result<Vec<Stored<Pod>>, ClusterError> {
    Ok(pods(cluster, set)
        .list()
        .await?
        .into_iter()
        .filter(|pod| is_member(set, pod))
        .collect())
}

fn is_member(set: &WorkloadRef, pod: &Stored<Pod>) -> bool {
    !pod.is_terminating()
        && pod
            .owners()
            .iter()
            .any(|owner| owner.uid == set.uid.as_str() && owner.controller == Some(true))
}

fn container<'p>(
    spec: Option<&'p PodSpec>,
    name: &ContainerName,
) -> Result<&'p Container, ClusterError> {
    let found = spec.and_then(|spec| {
        spec.containers
            .iter()
            .find(|container| container.name == name.as_str())
    });
    found.ok_or_else(|| ClusterError::Conflict(format!("the pod template has no container {name}")))
}

fn template_resources(set: &StatefulSet, name: &ContainerName) -> Result<Resources, ClusterError> {
    let template = set
        .spec
        .as_ref()
        .and_then(|spec| spec.template.spec.as_ref());
    Ok(resources(container(template, name)?.resources.as_ref()))
}

/// The values of a container or its status. A request defaults to the limit.
fn resources(found: Option<&ResourceRequirements>) -> Resources {
    let ResourceRequirements {
        requests, limits, ..
    } = found.cloned().unwrap_or_default();
    let [requests, limits] = [requests, limits].map(|values| {
        values
            .into_iter()
            .flatten()
            .map(|(name, Quantity(value))| (name, value))
    });
    let limits: BTreeMap<_, _> = limits.collect();
    Resources {
        requests: limits.clone().into_iter().chain(requests).collect(),
        limits,
    }
}

fn has(found: &Resources, expected: &Resources) -> bool {
    has_quantities(&found.requests, &expected.requests)
        && has_quantities(&found.limits, &expected.limits)
}

fn has_quantities(found: &BTreeMap<String, String>, expected: &BTreeMap<String, String>) -> bool {
    expected.iter().all(|(name, value)| {
        found
            .get(name)
            .is_some_and(|found| is_same_quantity(found, value))
    })
}

fn set_resources(containers: &mut Value, name: &ContainerName, to: &Resources) {
    for container in containers
        .as_array_mut()
        .into_iter()
        .flatten()
        .filter(|container| container["name"] == name.as_str())
    {
        for (field, resource, value) in to.entries() {
            container["resources"][field][resource] = json!(value);
        }
    }
}

/// The JSON patch for this version of an object, which has a pod or its template at `root`. It
/// replaces all containers, so they are copied as JSON.
fn resources_patch(object: &Value, root: &str, name: &ContainerName, to: &Resources) -> Value {
    let path = format!("{root}/spec/containers");
    let mut containers = object.pointer(&path).cloned().unwrap_or_default();
    set_resources(&mut containers, name, to);
    json!([
        {
            "op": "replace",
            "path": "/metadata/resourceVersion",
            "value": object["metadata"]["resourceVersion"],
        },
        {"op": "replace", "path": path, "value": containers},
    ])
}
