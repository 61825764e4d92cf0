//! Labels the manifests of created objects. [`created_labels`] decides; this file reads its input.

use k8s_openapi::api::apps::v1::{DaemonSet, ReplicaSet, StatefulSet};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::{NamespaceResourceScope, Resource};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{remove, to_selector};
use crate::cluster::{Cluster, ClusterError};
use crate::collect::find_statefulset;
use crate::model::{
    CreatedObject, HELPER_LABEL, Labels, Namespace, Selector, Workload, created_labels,
};
use crate::plan::{RunId, WorkloadRef};

/// Annotations of a PVC with which a deployment tool would take its copy for its own.
const TRACKING_ANNOTATIONS: &[&str] = &[
    "argocd.argoproj.io/tracking-id",
    "meta.helm.sh/release-name",
    "meta.helm.sh/release-namespace",
];

/// Labels a PVC that is not a member's, or a snapshot. The manifest has the labels of the member's
/// PVC, and those by which this program finds the object.
pub(in crate::execute) async fn label_claim(
    cluster: &Cluster,
    workload: &WorkloadRef,
    manifest: &mut Value,
) -> Result<(), ClusterError> {
    let set = find_statefulset(cluster, workload)
        .await?
        .unwrap_or_default();
    let given = Labels::deserialize(&manifest["metadata"]["labels"]).unwrap_or_default();
    manifest["metadata"]["labels"] = json!(created_labels(&set, CreatedObject::Other, &given));

    for annotation in TRACKING_ANNOTATIONS {
        remove(manifest, "/metadata/annotations", annotation);
    }
    // Argo CD can be configured to track by any label, and these objects have data.
    // <https://argo-cd.readthedocs.io/en/stable/user-guide/sync-options/#no-prune-resources>
    manifest["metadata"]["annotations"]["argocd.argoproj.io/sync-options"] = json!("Prune=false");
    Ok(())
}

/// The labels of the helper and copy pods of a run. `given` has those for a service mesh.
pub(super) async fn of_pods(
    cluster: &Cluster,
    workload: &WorkloadRef,
    run: &RunId,
    mut given: Labels,
) -> Result<Labels, ClusterError> {
    let set = find_statefulset(cluster, workload)
        .await?
        .unwrap_or_default();
    let selectors = Box::pin(pod_selectors(cluster, &workload.namespace, &set)).await?;
    given.insert(HELPER_LABEL.to_owned(), run.0.clone());
    Ok(created_labels(&set, CreatedObject::Pod(&selectors), &given))
}

/// The selectors that would send clients to a pod, count it, adopt it, or schedule other pods by
/// it.
async fn pod_selectors(
    cluster: &Cluster,
    namespace: &Namespace,
    set: &Workload,
) -> Result<Vec<Selector>, ClusterError> {
    let (services, pdbs, stateful_sets, daemon_sets, replica_sets) = tokio::try_join!(
        list_specs::<Service>(cluster, namespace),
        list_specs::<PodDisruptionBudget>(cluster, namespace),
        list_specs::<StatefulSet>(cluster, namespace),
        list_specs::<DaemonSet>(cluster, namespace),
        list_specs::<ReplicaSet>(cluster, namespace),
    )?;
    let by_labels = |labels: Labels| Selector {
        labels,
        expressions: Vec::new(),
    };

    let mut selectors = Vec::new();
    // An unknown Service or PDB may select any label of the members. An unknown controller is
    // unlikely to: its selector would overlap with that of the StatefulSet.
    if services.is_none() || pdbs.is_none() {
        for label in set.template.labels.clone() {
            selectors.push(by_labels(Labels::from([label])));
        }
    }
    for spec in services.unwrap_or_default() {
        if let Ok(labels) = Labels::deserialize(&spec["selector"]) {
            selectors.push(by_labels(labels));
        }
    }
    for specs in [pdbs, stateful_sets, daemon_sets, replica_sets] {
        for spec in specs.unwrap_or_default() {
            selectors.extend(parse_selector(&spec["selector"]));
            for rules in ["affinity", "topologySpreadConstraints"] {
                selectors.extend(selectors_in(&spec["template"]["spec"][rules]));
            }
        }
    }
    Ok(selectors)
}

/// The `spec` of each object of a kind; `None` if the user may not list them.
async fn list_specs<K: Resource<Scope = NamespaceResourceScope> + DeserializeOwned>(
    cluster: &Cluster,
    namespace: &Namespace,
) -> Result<Option<Vec<Value>>, ClusterError> {
    let objects = match cluster.namespaced::<K>(namespace).list().await {
        Err(ClusterError::Forbidden { .. }) => return Ok(None),
        listed => listed?,
    };
    Ok(Some(
        objects
            .iter()
            .map(|object| object.json()["spec"].clone())
            .collect(),
    ))
}

/// Every `labelSelector` in scheduling rules, at any depth.
fn selectors_in(rules: &Value) -> Vec<Selector> {
    if let Some(selector) = parse_selector(&rules["labelSelector"]) {
        return vec![selector];
    }
    match rules {
        Value::Object(fields) => fields.values().flat_map(selectors_in).collect(),
        Value::Array(items) => items.iter().flat_map(selectors_in).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

fn parse_selector(selector: &Value) -> Option<Selector> {
    LabelSelector::deserialize(selector).ok().map(to_selector)
}
