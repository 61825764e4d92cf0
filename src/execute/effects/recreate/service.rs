//! The new governing Service, which gives restarted pods their DNS names before the upgrade.

use k8s_openapi::api::core::v1::Service;
use serde_json::{Value, json};

use super::Recreator;
use crate::cluster::{ClusterError, MANAGER, elements};
use crate::execute::effects::pick;
use crate::model::{MANAGED_BY, RELEASE_ANNOTATION};

impl Recreator<'_> {
    pub(super) async fn create_service(&self) -> Result<(), ClusterError> {
        let name = self
            .change
            .fields
            .get("serviceName")
            .and_then(Value::as_str);
        let Some((name, planned)) = name.zip(self.change.service.as_ref()) else {
            return Ok(());
        };
        let set = self.current().await?;
        if !self.is_dry_run() && set.json()["spec"]["serviceName"] != name {
            return Ok(());
        }

        // Helm takes over an object that has the marks of its release.
        let marks = [RELEASE_ANNOTATION, "meta.helm.sh/release-namespace"];
        let annotations = pick(&set.json()["metadata"]["annotations"], &marks);
        let mut labels = planned.labels.clone();
        if !annotations.is_empty() {
            labels.insert(MANAGED_BY.to_owned(), "Helm".to_owned());
        }
        let port = |port| pick(port, &["name", "port", "targetPort", "protocol"]);
        let manifest = json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": name, "labels": labels, "annotations": annotations},
            "spec": {
                "clusterIP": "None",
                "selector": planned.selector,
                "ports": elements(&planned.ports).map(port).collect::<Vec<_>>(),
                "publishNotReadyAddresses": planned.publishes_unready,
            },
        });
        let services = self.cluster.namespaced::<Service>(&self.set.namespace);
        let services = services.with_mode(self.mode);
        let found = match services.find(name).await? {
            Some(found) => found,
            None => services.create(&manifest).await?,
        };

        // A server-side apply conflicts with the manager of a field, and without any manager with
        // all fields. So this program keeps the one field that cannot change.
        let entries: Vec<_> = elements(&found.json()["metadata"]["managedFields"]).collect();
        if let [only] = entries[..]
            && only["manager"] == MANAGER
            && !self.is_dry_run()
        {
            let mut entry = only.clone();
            entry["fieldsV1"] = json!({"f:spec": {"f:clusterIP": {}}});
            let patch = json!({"metadata": {"managedFields": [entry]}});
            services.patch_unchanged(&found, patch).await?;
        }
        Ok(())
    }
}
