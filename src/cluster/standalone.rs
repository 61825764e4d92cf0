//! The StatefulSet that stands for a PVC without one: see [`crate::model::standalone_claim`].

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde_json::{Value, json};

use super::{Cluster, ClusterError, Stored, elements};
use crate::model::{
    DEFAULT_HELPER_IMAGE, LABELS_ANNOTATION, Namespace, standalone_claim, standalone_uid,
};

/// The names of the volume and of the container, which a run must find even if the Deployment
/// changes.
const VOLUME: &str = "data";
const CONTAINER: &str = "main";

impl Cluster {
    /// The StatefulSet of this name if it stands for a PVC, or else `None`. Its template is that of
    /// the Deployment that names the PVC, which tells the user, the image and the possible nodes.
    pub(crate) async fn standalone_set(
        &self,
        namespace: &Namespace,
        name: &str,
    ) -> Result<Option<Stored<StatefulSet>>, ClusterError> {
        let Some(claim) = standalone_claim(name) else {
            return Ok(None);
        };
        let deployments = match self.namespaced::<Deployment>(namespace).list().await {
            Err(ClusterError::Forbidden { .. }) => Vec::new(),
            listed => listed?,
        };
        let mut templates = deployments
            .iter()
            .map(|one| &one.json()["spec"]["template"]);
        let found = templates.find_map(|template| with_only(template, claim));
        let mut template = found.unwrap_or_else(|| {
            let container = json!({"name": CONTAINER, "image": DEFAULT_HELPER_IMAGE});
            json!({"spec": {"containers": [container]}})
        });
        template["spec"]["volumes"] =
            json!([{"name": VOLUME, "persistentVolumeClaim": {"claimName": claim}}]);

        // A policy that requires labels has admitted those of the PVC.
        let claims = self.namespaced::<PersistentVolumeClaim>(namespace);
        let stored = claims.find(claim).await?;
        let meta = stored.map_or_default(|stored| stored.json()["metadata"].clone());
        let labels = meta["labels"].as_object().cloned().unwrap_or_default();
        if template["metadata"].is_null() {
            template["metadata"] = json!({"labels": labels});
        }
        let configured = meta["annotations"][LABELS_ANNOTATION].as_str();

        let uid = standalone_uid(namespace, claim);
        let set = json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": {
                "namespace": namespace,
                "name": name,
                "uid": uid,
                "labels": labels,
                "annotations": {
                    "kubectl-stateful.io/engine": "generic",
                    LABELS_ANNOTATION: configured.unwrap_or_default(),
                },
            },
            "spec": {
                "replicas": 0,
                "selector": {"matchLabels": {"kubectl-stateful.io/no-pod": uid}},
                "template": template,
            },
        });
        let malformed = || ClusterError::Malformed(format!("the Deployment of pvc/{claim}"));
        Stored::decode(set).map(Some).ok_or_else(malformed)
    }

    /// The StatefulSets of a namespace, or the one that has this name and stands for a PVC.
    pub(crate) async fn sets_beside(
        &self,
        namespace: &Namespace,
        name: &str,
    ) -> Result<Vec<Stored<StatefulSet>>, ClusterError> {
        match self.standalone_set(namespace, name).await? {
            Some(set) => Ok(vec![set]),
            None => self.namespaced::<StatefulSet>(namespace).list().await,
        }
    }
}

/// A pod template without the mounts of other volumes, and with a container that mounts the PVC as
/// its first; `None` if it does not name that PVC.
fn with_only(template: &Value, claim: &str) -> Option<Value> {
    let mut volumes = elements(&template["spec"]["volumes"]);
    let volume = &volumes.find(|one| one["persistentVolumeClaim"]["claimName"] == claim)?["name"];

    let mut template = template.clone();
    for list in ["initContainers", "containers"] {
        let containers = template["spec"].get_mut(list).and_then(Value::as_array_mut);
        for (index, container) in containers.into_iter().flatten().enumerate() {
            let mut mounts: Vec<Value> = elements(&container["volumeMounts"]).cloned().collect();
            mounts.retain(|mount| mount["name"] == *volume);
            for mount in &mut mounts {
                mount["name"] = json!(VOLUME);
            }
            container["volumeMounts"] = json!(mounts);
            container["name"] = json!(format!("{}-{index}", list.to_lowercase()));
        }
    }
    let containers = template["spec"]["containers"].as_array_mut()?;
    containers.sort_by_key(|container| container["volumeMounts"] == json!([]));
    containers.first_mut()?["name"] = json!(CONTAINER);
    Some(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_container_that_mounts_the_pvc_comes_first() {
        let mount = |name| json!([{"name": name, "mountPath": "/x"}]);
        let template = json!({"spec": {
            "volumes": [{"name": "storage", "persistentVolumeClaim": {"claimName": "grafana"}}],
            "containers": [
                {"name": "main", "image": "sidecar", "volumeMounts": mount("data")},
                {"name": "server", "image": "grafana", "volumeMounts": mount("storage")},
            ],
        }});
        assert_eq!(with_only(&template, "other"), None);
        assert_eq!(
            with_only(&template, "grafana").unwrap()["spec"]["containers"],
            json!([
                {"name": "main", "image": "grafana", "volumeMounts": mount("data")},
                {"name": "containers-0", "image": "sidecar", "volumeMounts": []},
            ])
        );
    }
}
