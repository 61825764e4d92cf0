//! The update strategy, the template and the revisions of a StatefulSet.

use serde_json::{Value, json};

use super::write::MANAGER;
use super::{Address, Cluster, ClusterError, RequestMode};
use crate::model::{Revision, STRATEGY_ANNOTATION};
use crate::plan::WorkloadRef;

pub(super) fn is_on_delete(set: &Value) -> bool {
    set["spec"]["updateStrategy"]["type"] == "OnDelete"
}

/// The hold makes this program the only manager of the field.
fn is_strategy_set_by_others(set: &Value) -> bool {
    let mut entries = set["metadata"]["managedFields"].as_array().into_iter().flatten();
    entries.any(|entry| {
        entry["manager"] != MANAGER && entry["fieldsV1"]["f:spec"]["f:updateStrategy"]["f:type"].is_object()
    })
}

/// Fails with a retryable error while the status of a StatefulSet refers to an earlier spec.
pub(super) fn require_observed(set: &Value) -> Result<(), ClusterError> {
    if set["status"]["observedGeneration"] == set["metadata"]["generation"] {
        return Ok(());
    }
    Err(ClusterError::Outdated("the controller has not observed the latest change".to_owned()))
}

impl Cluster {
    /// Sets `OnDelete` and saves the previous update strategy in an annotation, or restores that. Each is one write, so the strategy
    /// cannot be lost.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if the restored strategy would restart pods.
    pub(crate) async fn hold_rollout(
        &self,
        set: &WorkloadRef,
        held: bool,
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let found = self.read_statefulset(set).await?;
        let saved = found["metadata"]["annotations"][STRATEGY_ANNOTATION].as_str();
        let own = &found["spec"]["updateStrategy"];
        let (strategy, annotation) = match (held, is_on_delete(&found), saved) {
            (true, true, _) | (false, _, None) => return Ok(()),
            (true, false, _) => (json!({"type": "OnDelete", "rollingUpdate": null}), json!(own.to_string())),
            // Another user or controller has set a strategy since.
            (false, on_delete, Some(_)) if !on_delete || is_strategy_set_by_others(&found) => {
                (own.clone(), Value::Null)
            }
            (false, _, Some(saved)) => (restored_strategy(&found, saved)?, Value::Null),
        };
        let version = &found["metadata"]["resourceVersion"];
        let metadata = json!({"resourceVersion": version, "annotations": {STRATEGY_ANNOTATION: annotation}});
        let patch = json!({"metadata": metadata, "spec": {"updateStrategy": strategy}});
        self.patch_with_mode(&Address::statefulset(set), &patch, mode).await.map(|_| ())
    }

    /// Replaces the template of a StatefulSet with that of its revision `to`.
    ///
    /// # Errors
    /// [`ClusterError::Conflict`] if the template does not have revision `from`, or if the controller would replace pods.
    pub(crate) async fn set_template(
        &self,
        set: &WorkloadRef,
        (from, to): (&str, &str),
        mode: RequestMode,
    ) -> Result<(), ClusterError> {
        let revisions = self.revisions(set).await?;
        let revision = revisions.iter().find(|one| one.name == to);
        let revision = revision.ok_or_else(|| ClusterError::NotFound(format!("revision {to} not found")))?;
        let found = self.read_statefulset(set).await?;
        require_observed(&found)?;
        if found["status"]["updateRevision"] != from || mode == RequestMode::Apply && !is_on_delete(&found) {
            return Err(ClusterError::Conflict(format!("another user or controller changed statefulset/{}", set.name)));
        }
        let patch = json!([
            {"op": "replace", "path": "/metadata/resourceVersion", "value": found["metadata"]["resourceVersion"]},
            {"op": "replace", "path": "/spec/template", "value": revision.template},
        ]);
        self.patch_json(&Address::statefulset(set), &patch, mode).await.map(|_| ())
    }

    /// Lists the revisions of a StatefulSet.
    pub(crate) async fn revisions(&self, set: &WorkloadRef) -> Result<Vec<Revision>, ClusterError> {
        let all = self.list_all(&Address::new("/apis/apps/v1", &set.namespace, "controllerrevisions", None)).await?;
        let read = |object: &Value| {
            let mut owners = object["metadata"]["ownerReferences"].as_array()?.iter();
            owners.find(|owner| owner["uid"] == set.uid.as_str())?;
            let name = object["metadata"]["name"].as_str()?.to_owned();
            Some(Revision { name, number: object["revision"].as_u64()?, template: template_of(object)? })
        };
        Ok(all.iter().filter_map(read).collect())
    }
}

/// The pod template in a `ControllerRevision`.
pub(super) fn template_of(revision: &Value) -> Option<Value> {
    let mut template = revision["data"]["spec"]["template"].as_object()?.clone();
    template.remove("$patch");
    Some(template.into())
}

/// The saved strategy of a StatefulSet, if all its pods are updated. Otherwise the controller would replace the others at once.
fn restored_strategy(set: &Value, saved: &str) -> Result<Value, ClusterError> {
    require_observed(set)?;
    let count = |field: &str| set["status"][field].as_u64().unwrap_or_default();
    if count("updatedReplicas") != count("replicas") {
        return Err(ClusterError::Outdated("some pods have an old revision".to_owned()));
    }
    let strategy = serde_json::from_str(saved).ok().filter(|strategy: &Value| strategy["type"].is_string());
    strategy
        .ok_or_else(|| ClusterError::Conflict(format!("annotation {STRATEGY_ANNOTATION} is not an update strategy")))
}
