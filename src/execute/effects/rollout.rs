//! The update strategy, the template and the revisions of a StatefulSet.

use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use serde_json::{Value, json};

use super::statefulset;
use crate::cluster::{Cluster, ClusterError, MANAGER, RequestMode, Stored};
use crate::model::{Revision, STRATEGY_ANNOTATION};
use crate::plan::WorkloadRef;

/// The hold makes this program the only manager of the field.
fn is_strategy_set_by_others(set: &StatefulSet) -> bool {
    let others = set
        .metadata
        .managed_fields
        .iter()
        .flatten()
        .filter(|entry| entry.manager.as_deref() != Some(MANAGER));
    let mut fields = others.filter_map(|entry| entry.fields_v1.as_ref());
    fields.any(|fields| fields.0["f:spec"]["f:updateStrategy"]["f:type"].is_object())
}

/// Fails with a retryable error while the status of a StatefulSet refers to an earlier spec.
pub(super) fn require_observed(set: &StatefulSet) -> Result<(), ClusterError> {
    if set
        .status
        .as_ref()
        .and_then(|status| status.observed_generation)
        == set.metadata.generation
    {
        return Ok(());
    }
    Err(ClusterError::Outdated(
        "the controller has not observed the latest change".to_owned(),
    ))
}

/// Sets `OnDelete` and saves the previous update strategy in an annotation, or restores that. Each
/// is one write, so the strategy cannot be lost.
///
/// # Errors
/// [`ClusterError::Conflict`] if the restored strategy would restart pods.
pub(in crate::execute) async fn hold(
    cluster: &Cluster,
    set: &WorkloadRef,
    held: bool,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let found = statefulset::read(cluster, set).await?;
    let saved = found.annotation(STRATEGY_ANNOTATION);
    let own = &found.json()["spec"]["updateStrategy"];
    let (strategy, annotation) = match (held, found.is_on_delete(), saved) {
        (true, true, _) | (false, _, None) => return Ok(()),
        (true, false, _) => (
            json!({"type": "OnDelete", "rollingUpdate": null}),
            json!(own.to_string()),
        ),
        // Another user or controller has set a strategy since.
        (false, on_delete, Some(_)) if !on_delete || is_strategy_set_by_others(&found) => {
            (own.clone(), Value::Null)
        }
        (false, _, Some(saved)) => (restored_strategy(&found, saved)?, Value::Null),
    };
    let patch = json!({
        "metadata": {"annotations": {STRATEGY_ANNOTATION: annotation}},
        "spec": {"updateStrategy": strategy},
    });
    statefulset::api(cluster, set)
        .with_mode(mode)
        .patch_unchanged(&found, patch)
        .await
        .map(drop)
}

/// Replaces the template of a StatefulSet with that of its revision `to`.
///
/// # Errors
/// [`ClusterError::Conflict`] if the template does not have revision `from`, or if the controller
/// would replace pods.
pub(in crate::execute) async fn set_template(
    cluster: &Cluster,
    set: &WorkloadRef,
    (from, to): (&str, &str),
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let revisions = revisions(cluster, set).await?;
    let revision = revisions.iter().find(|one| one.name == to);
    let revision =
        revision.ok_or_else(|| ClusterError::NotFound(format!("revision {to} not found")))?;
    let found = statefulset::read(cluster, set).await?;
    require_observed(&found)?;
    if found.update_revision() != from || mode == RequestMode::Apply && !found.is_on_delete() {
        return Err(ClusterError::Conflict(format!(
            "another user or controller changed statefulset/{}",
            set.name
        )));
    }
    let patch = json!([
        {"op": "replace", "path": "/metadata/resourceVersion", "value": found.version()},
        {"op": "replace", "path": "/spec/template", "value": revision.template},
    ]);
    statefulset::api(cluster, set)
        .with_mode(mode)
        .patch_json(found.name(), &patch)
        .await
        .map(drop)
}

pub(crate) async fn revisions(
    cluster: &Cluster,
    set: &WorkloadRef,
) -> Result<Vec<Revision>, ClusterError> {
    let all = cluster
        .namespaced::<ControllerRevision>(&set.namespace)
        .list()
        .await?;
    let read = |one: &Stored<ControllerRevision>| {
        Some(Revision {
            name: one.name().to_owned(),
            number: one.revision.try_into().ok()?,
            template: template_of(one)?,
        })
    };
    Ok(all
        .iter()
        .filter(|one| one.is_owned_by(&set.uid))
        .filter_map(read)
        .collect())
}

/// The pod template in a `ControllerRevision`.
pub(super) fn template_of(revision: &ControllerRevision) -> Option<Value> {
    let mut template = revision.data.as_ref()?.0["spec"]["template"]
        .as_object()?
        .clone();
    template.remove("$patch");
    Some(template.into())
}

/// The saved strategy of a StatefulSet, if all its pods are updated. Otherwise the controller would
/// replace the others at once.
fn restored_strategy(set: &Stored<StatefulSet>, saved: &str) -> Result<Value, ClusterError> {
    require_observed(set)?;
    if set
        .status
        .as_ref()
        .and_then(|status| status.updated_replicas)
        .unwrap_or(0)
        != set.pods()
    {
        return Err(ClusterError::Outdated(
            "some pods have an old revision".to_owned(),
        ));
    }
    let strategy = serde_json::from_str(saved)
        .ok()
        .filter(|strategy: &Value| strategy["type"].is_string());
    strategy.ok_or_else(|| {
        ClusterError::Conflict(format!(
            "annotation {STRATEGY_ANNOTATION} is not an update strategy"
        ))
    })
}
