//! The replicas, annotations and Events of a StatefulSet, and which pods belong to it.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Event, Pod};
use serde_json::{Value, json};

use super::remove;
use crate::cluster::{Api, Cluster, ClusterError, MANAGER, RequestMode, Stored};
use crate::phrase::text;
use crate::plan::{Plan, WorkloadRef};

/// The controller updates the status several times after a change, and each update outdates a read.
const DISOWN_ATTEMPTS: usize = 10;

pub(super) fn api<'c>(cluster: &'c Cluster, set: &WorkloadRef) -> Api<'c, StatefulSet> {
    cluster.namespaced(&set.namespace)
}

/// Reads a StatefulSet, if it has the planned uid.
pub(super) async fn read(
    cluster: &Cluster,
    set: &WorkloadRef,
) -> Result<Stored<StatefulSet>, ClusterError> {
    let standalone = cluster.standalone_set(&set.namespace, set.name.as_str());
    if let Some(found) = Box::pin(standalone).await? {
        return Ok(found);
    }
    api(cluster, set)
        .get_same(set.name.as_str(), &set.uid)
        .await
}

/// Sets `spec.replicas`, if it is `from`.
pub(in crate::execute) async fn scale(
    cluster: &Cluster,
    set: &WorkloadRef,
    from: u32,
    to: u32,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let sets = api(cluster, set).with_mode(mode);
    let name = set.name.as_str();
    let scale = sets.scale(name).await?;
    if scale.uid() != set.uid.as_str() {
        return Err(ClusterError::NotFound(text!(
            "statefulset/{name} was deleted and recreated"
        )));
    }

    let found = scale
        .spec
        .as_ref()
        .and_then(|spec| spec.replicas)
        .unwrap_or(0);
    if u32::try_from(found) != Ok(from) {
        let message =
            format!("replicas is {found}, not {from}: another user or controller changed it");
        return Err(ClusterError::Conflict(message));
    }

    let patch = json!({"metadata": {"resourceVersion": scale.version()}, "spec": {"replicas": to}});
    sets.patch_scale(name, &patch).await?;
    disown(cluster, set, "replicas", mode).await;
    Ok(())
}

/// Removes this program from the managers of a field of the spec. Otherwise every later server-side
/// apply of another value would fail, such as an upgrade by Helm 4.
/// <https://kubernetes.io/docs/reference/using-api/server-side-apply/#conflicts>
///
/// The field has its new value already, so a failure here is only a warning.
pub(super) async fn disown(cluster: &Cluster, set: &WorkloadRef, field: &str, mode: RequestMode) {
    if mode == RequestMode::DryRun {
        return;
    }
    let mut result = try_disown(cluster, set, field).await;
    for _ in 1..DISOWN_ATTEMPTS {
        if !matches!(result, Err(ClusterError::Outdated(_))) {
            break;
        }
        result = try_disown(cluster, set, field).await;
    }
    if let Err(error) = result {
        cluster.warn(format!(
            "{MANAGER} is still a field manager of spec.{field} of statefulset/{}, so the next \
             Helm 4 upgrade that changes it needs --force-conflicts: {error}",
            set.name
        ));
    }
}

async fn try_disown(cluster: &Cluster, set: &WorkloadRef, field: &str) -> Result<(), ClusterError> {
    let found = read(cluster, set).await?;
    if let Some(managers) = managers_without(found.json(), field) {
        let patch = json!({"metadata": {"managedFields": managers}});
        api(cluster, set).patch_unchanged(&found, patch).await?;
    }
    Ok(())
}

/// The `managedFields` without the claim of this program to a field; `None` if it has none.
fn managers_without(set: &Value, field: &str) -> Option<Vec<Value>> {
    let mut entries = set["metadata"]["managedFields"].as_array()?.clone();
    let key = format!("f:{field}");
    let mut was_manager = false;
    for entry in &mut entries {
        if entry["manager"] == MANAGER {
            was_manager |= remove(entry, "/fieldsV1/f:spec", &key).is_some();
        }
    }
    was_manager.then_some(entries)
}

pub(in crate::execute) async fn annotate(
    cluster: &Cluster,
    set: &WorkloadRef,
    key: &str,
    value: &str,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    // The server rejects the patch if the uid differs, because a uid cannot be changed.
    let patch = json!({"metadata": {"uid": set.uid, "annotations": {key: value}}});
    api(cluster, set)
        .with_mode(mode)
        .patch(set.name.as_str(), &patch)
        .await
        .map(drop)
}

/// Creates an Event. Errors are ignored: the user may lack the permission, and the change itself
/// does not depend on it.
pub(crate) async fn record_event(
    cluster: &Cluster,
    set: &WorkloadRef,
    reason: &str,
    message: &str,
    warning: bool,
    at: jiff::Timestamp,
) {
    if set.name.is_standalone() {
        return;
    }
    let at = at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let event = json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": format!("{}.", set.name)},
        "involvedObject": {
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "namespace": set.namespace,
            "name": set.name,
            "uid": set.uid,
        },
        "reason": reason,
        "message": message,
        "type": if warning { "Warning" } else { "Normal" },
        "source": {"component": MANAGER},
        "firstTimestamp": at,
        "lastTimestamp": at,
        "count": 1,
    });
    let _ = cluster
        .namespaced::<Event>(&set.namespace)
        .create(&event)
        .await;
}

/// Reads a member's pod; `None` if it does not exist.
///
/// # Errors
/// [`ClusterError::Conflict`] if a pod of this name belongs to no StatefulSet of the plan.
pub(in crate::execute) async fn member_pod(
    cluster: &Cluster,
    plan: &Plan,
    name: &str,
) -> Result<Option<Stored<Pod>>, ClusterError> {
    let workload = &plan.workload;
    let Some(pod) = cluster
        .namespaced::<Pod>(&workload.namespace)
        .find(name)
        .await?
    else {
        return Ok(None);
    };
    if !plan.statefulsets().any(|set| pod.is_owned_by(&set.uid)) {
        return Err(ClusterError::Conflict(format!(
            "pod/{name} does not belong to statefulset/{}",
            workload.name
        )));
    }
    Ok(Some(pod))
}
