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

    remove(manifest, "/metadata", "ownerReferences");
    for annotation in TRACKING_ANNOTATIONS {
        remove(manifest, "/metadata/annotations", annotation);
    }
    // Argo CD can be configured to track by any label, and these objects have data.
    // <https://argo-cd.readthedocs.io/en/stable/user-guide/sync-options/#no-prune-resources>
    manifest["metadata"]["annotations"]["argocd.argoproj.io/sync-options"] = json!("Prune=false");
    Ok(())
}

/// Everything that decides the labels of the helper and copy pods of a run.
#[derive(Default)]
pub(super) struct PodLabeller {
    set: Workload,
    run: String,
    /// The selectors that would send clients to a pod, count it, adopt it, or schedule other pods
    /// by it.
    avoided: Vec<Selector>,
    /// The selector of the governing Service.
    governing: Labels,
}

impl PodLabeller {
    pub(super) async fn read(
        cluster: &Cluster,
        workload: &WorkloadRef,
        run: &RunId,
    ) -> Result<Self, ClusterError> {
        let set = find_statefulset(cluster, workload)
            .await?
            .unwrap_or_default();
        let namespace = &workload.namespace;
        let (services, pdbs, stateful_sets, daemon_sets, replica_sets) = Box::pin(async {
            tokio::try_join!(
                list::<Service>(cluster, namespace),
                list::<PodDisruptionBudget>(cluster, namespace),
                list::<StatefulSet>(cluster, namespace),
                list::<DaemonSet>(cluster, namespace),
                list::<ReplicaSet>(cluster, namespace),
            )
        })
        .await?;
        let controllers = [stateful_sets, daemon_sets, replica_sets];
        let controllers: Vec<Value> = controllers.into_iter().flatten().flatten().collect();
        let avoided = pod_selectors(&set, services.as_deref(), pdbs.as_deref(), &controllers);

        let mut named = services.iter().flatten();
        let governing = named
            .find(|service| service["metadata"]["name"] == set.service.as_str())
            .and_then(|service| Labels::deserialize(&service["spec"]["selector"]).ok())
            .unwrap_or_else(|| set.selector.labels.clone());
        Ok(Self {
            set,
            run: run.0.clone(),
            avoided,
            governing,
        })
    }

    /// The labels of a pod that is in no mesh, and that no Service selects.
    pub(super) fn plain(&self) -> Labels {
        self.labels(Labels::new(), false)
    }

    /// `given` has the switches of a mesh. The DNS name of a member leads to a pod only if the
    /// governing Service selects that.
    pub(super) fn labels(&self, mut given: Labels, has_member_name: bool) -> Labels {
        given.insert(HELPER_LABEL.to_owned(), self.run.clone());
        let none = Labels::new();
        let pod = CreatedObject::Pod {
            avoided: &self.avoided,
            selected_by: if has_member_name {
                &self.governing
            } else {
                &none
            },
        };
        created_labels(&self.set, pod, &given)
    }
}

/// A list is `None` if it is unknown.
fn pod_selectors(
    set: &Workload,
    services: Option<&[Value]>,
    pdbs: Option<&[Value]>,
    controllers: &[Value],
) -> Vec<Selector> {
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
    for service in services.unwrap_or_default() {
        if let Ok(labels) = Labels::deserialize(&service["spec"]["selector"]) {
            selectors.push(by_labels(labels));
        }
    }
    for object in pdbs.unwrap_or_default().iter().chain(controllers) {
        let spec = &object["spec"];
        selectors.extend(parse_selector(&spec["selector"]));
        for rules in ["affinity", "topologySpreadConstraints"] {
            selectors.extend(selectors_in(&spec["template"]["spec"][rules]));
        }
    }
    selectors
}

/// The objects of a kind; `None` if the user may not list them.
async fn list<K: Resource<Scope = NamespaceResourceScope> + DeserializeOwned>(
    cluster: &Cluster,
    namespace: &Namespace,
) -> Result<Option<Vec<Value>>, ClusterError> {
    let objects = match cluster.namespaced::<K>(namespace).list().await {
        Err(ClusterError::Forbidden { .. }) => return Ok(None),
        listed => listed?,
    };
    Ok(Some(
        objects.iter().map(|object| object.json().clone()).collect(),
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
