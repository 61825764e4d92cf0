//! The selectors of Services, PDBs and NetworkPolicies.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::{NamespaceResourceScope, Resource};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Recreator;
use super::pods::labels_of;
use crate::cluster::{Cluster, ClusterError, MANAGER, Stored, elements};
use crate::model::{Namespace, Selector, is_terminal_phase};
use crate::plan::{BRIDGE_LABEL, ObjectRef, Reselection, SelectorKind, SelectorPlace};
use crate::planner::recreate::Selections;

/// Controllers and network plugins watch pods and selectors apart, and report neither. They must
/// have seen a change of one before the other relies on it.
const WATCH_DELAY: Duration = Duration::from_secs(1);

/// Reads the labels of all pods of a namespace, and all selectors that apply to them.
pub(crate) async fn read_selections(
    cluster: &Cluster,
    namespace: &Namespace,
) -> Result<Selections, ClusterError> {
    let (pods, services, pdbs, policies) = tokio::try_join!(
        list::<Pod>(cluster, namespace),
        list::<Service>(cluster, namespace),
        list::<PodDisruptionBudget>(cluster, namespace),
        list::<NetworkPolicy>(cluster, namespace),
    )?;
    let name = |object: &Value| {
        object["metadata"]["name"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };

    let mut selectors = Vec::new();
    for (kind, objects) in [
        (SelectorKind::Service, services),
        (SelectorKind::Pdb, pdbs),
        (SelectorKind::NetworkPolicy, policies),
    ] {
        for object in &objects {
            for pointer in pointers(kind, object) {
                let place = SelectorPlace {
                    kind,
                    object: ObjectRef {
                        name: name(object),
                        uid: object["metadata"]["uid"]
                            .as_str()
                            .unwrap_or_default()
                            .into(),
                    },
                    pointer,
                };
                selectors.extend(selector_at(object, &place).map(|selector| (place, selector)));
            }
        }
    }
    // The pods of finished Jobs often have the labels of their chart.
    let pods = pods
        .iter()
        .filter(|pod| !is_terminal_phase(pod["status"]["phase"].as_str().unwrap_or_default()));
    Ok(Selections {
        pods: pods.map(|pod| (name(pod), labels_of(pod))).collect(),
        selectors,
    })
}

async fn list<K: Resource<Scope = NamespaceResourceScope> + DeserializeOwned>(
    cluster: &Cluster,
    namespace: &Namespace,
) -> Result<Vec<Value>, ClusterError> {
    let objects = cluster.namespaced::<K>(namespace).list().await?;
    Ok(objects.iter().map(|one| one.json().clone()).collect())
}

/// Where an object selects pods of its own namespace.
fn pointers(kind: SelectorKind, object: &Value) -> Vec<String> {
    if kind != SelectorKind::NetworkPolicy {
        return vec!["/spec/selector".to_owned()];
    }
    let mut pointers = vec!["/spec/podSelector".to_owned()];
    for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
        for (rule_index, rule) in elements(&object["spec"][direction]).enumerate() {
            for (index, peer) in elements(&rule[peers]).enumerate() {
                let named =
                    &peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"];
                if peer["namespaceSelector"].is_null() || *named == object["metadata"]["namespace"]
                {
                    pointers.push(format!(
                        "/spec/{direction}/{rule_index}/{peers}/{index}/podSelector"
                    ));
                }
            }
        }
    }
    pointers
}

fn selector_at(object: &Value, place: &SelectorPlace) -> Option<Selector> {
    let selector = object.pointer(&place.pointer)?.clone();
    let selector = match place.kind {
        SelectorKind::Service => json!({"matchLabels": selector}),
        SelectorKind::Pdb | SelectorKind::NetworkPolicy => selector,
    };
    serde_json::from_value(selector).ok()
}

impl Recreator<'_> {
    pub(super) async fn bridge(&self) -> Result<(), ClusterError> {
        if self.change.needs_bridge_label() {
            self.set_bridge_label(Some(self.set.uid.as_str())).await?;
            self.let_watchers_follow().await;
        }
        for reselection in &self.change.selectors {
            self.select(reselection, &reselection.during).await?;
        }
        self.let_watchers_follow().await;
        Ok(())
    }

    /// Ends the bridge on the side where the pods are.
    pub(super) async fn reselect(&self) -> Result<(), ClusterError> {
        if self.is_dry_run() || self.has_new_labels(&self.current().await?) {
            self.let_watchers_follow().await;
            self.end_bridge(|one| &one.after).await
        } else {
            self.end_bridge(|one| &one.before).await
        }
    }

    pub(super) async fn end_bridge(
        &self,
        side: fn(&Reselection) -> &Selector,
    ) -> Result<(), ClusterError> {
        for reselection in &self.change.selectors {
            self.select(reselection, side(reselection)).await?;
        }
        if self.change.needs_bridge_label() {
            self.let_watchers_follow().await;
            self.set_bridge_label(None).await?;
        }
        Ok(())
    }

    async fn let_watchers_follow(&self) {
        if !self.is_dry_run() {
            tokio::time::sleep(WATCH_DELAY).await;
        }
    }

    async fn set_bridge_label(&self, value: Option<&str>) -> Result<(), ClusterError> {
        for pod in self.members().await? {
            let mut labels = labels_of(pod.json());
            labels.remove(BRIDGE_LABEL);
            labels.extend(value.map(|value| (BRIDGE_LABEL.to_owned(), value.to_owned())));
            self.set_labels(&pod, &labels).await?;
        }
        Ok(())
    }

    async fn select(&self, planned: &Reselection, to: &Selector) -> Result<(), ClusterError> {
        match planned.place.kind {
            SelectorKind::Service => self.select_in::<Service>(planned, to).await,
            SelectorKind::Pdb => self.select_in::<PodDisruptionBudget>(planned, to).await,
            SelectorKind::NetworkPolicy => self.select_in::<NetworkPolicy>(planned, to).await,
        }
    }

    /// Sets one of the planned selectors, unless another user has set a different one.
    async fn select_in<K: Resource<Scope = NamespaceResourceScope> + DeserializeOwned>(
        &self,
        planned: &Reselection,
        to: &Selector,
    ) -> Result<(), ClusterError> {
        let place = &planned.place;
        let api = self
            .cluster
            .namespaced::<K>(&self.set.namespace)
            .with_mode(self.mode);
        let found = api.find(&place.object.name).await?;
        let Some(mut found) =
            found.filter(|one| one.json()["metadata"]["uid"] == place.object.uid.as_str())
        else {
            return Ok(());
        };
        let replace = async |object: &Stored<K>, path: &str, value: Value| {
            let version = &object.json()["metadata"]["resourceVersion"];
            let operations = json!([
                {"op": "replace", "path": "/metadata/resourceVersion", "value": version},
                {"op": "replace", "path": path, "value": value},
            ]);
            api.patch_json(&place.object.name, &operations).await
        };

        let current = selector_at(found.json(), place).unwrap_or_default();
        if ![&planned.before, &planned.during, &planned.after].contains(&&current) {
            let warning = format!("{place} keeps the selector that another user has set meanwhile");
            self.cluster.warn(warning);
            return Ok(());
        }
        if current != *to {
            self.require_same_pods(planned, &current, to).await?;
            let value = match place.kind {
                SelectorKind::Service => json!(to.labels),
                SelectorKind::Pdb | SelectorKind::NetworkPolicy => json!(to),
            };
            found = replace(&found, &place.pointer, value).await?;
        }

        // A server-side apply of another selector would conflict with this program.
        let managers = || elements(&found.json()["metadata"]["managedFields"]);
        let others: Vec<_> = managers().filter(|one| one["manager"] != MANAGER).collect();
        if !self.is_dry_run() && !others.is_empty() && others.len() < managers().count() {
            replace(&found, "/metadata/managedFields", json!(others)).await?;
        }
        Ok(())
    }

    /// The pods may have changed since the plan was made, and its journal may be forged.
    async fn require_same_pods(
        &self,
        planned: &Reselection,
        from: &Selector,
        to: &Selector,
    ) -> Result<(), ClusterError> {
        // The pods do not have their next labels yet.
        if self.is_dry_run() {
            return Ok(());
        }
        for pod in self.pods().list().await? {
            let labels = labels_of(pod.json());
            let verb = match (
                from.matches(&labels),
                to.matches(&labels),
                self.is_member(&pod),
            ) {
                _ if pod.is_terminating() || is_terminal_phase(pod.phase()) => continue,
                (true, false, is_member) if is_member || *from == planned.before => "lose",
                (false, true, false) => "gain",
                _ => continue,
            };
            return Err(ClusterError::Conflict(format!(
                "{} would {verb} pod/{}",
                planned.place,
                pod.name()
            )));
        }
        Ok(())
    }
}
