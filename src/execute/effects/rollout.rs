//! The update strategy, the template and the revisions of a StatefulSet.

use k8s_openapi::api::apps::v1::StatefulSet;
use serde_json::{Value, json};

use super::statefulset;
use crate::cluster::{Cluster, ClusterError, MANAGER, RequestMode, Stored};
use crate::model::{Revision, STRATEGY_ANNOTATION};
use crate::phrase::text;
use crate::plan::WorkloadRef;

/// Whether another user or controller has set the update strategy since the freeze, which made this
/// program its only field manager.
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
    let observed = set
        .status
        .as_ref()
        .and_then(|status| status.observed_generation);
    if observed == set.metadata.generation {
        return Ok(());
    }
    Err(ClusterError::Outdated(
        "the controller has not observed the latest change".to_owned(),
    ))
}

/// Sets `OnDelete` and saves the previous update strategy in an annotation, or restores the saved
/// strategy. Each is one write, so the strategy cannot be lost.
/// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#update-strategies>
///
/// # Errors
/// [`ClusterError::Conflict`] if the restored strategy would restart pods.
pub(in crate::execute) async fn freeze(
    cluster: &Cluster,
    set: &WorkloadRef,
    frozen: bool,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let found = statefulset::read(cluster, set).await?;
    let saved = found.annotation(STRATEGY_ANNOTATION);
    let own = &found.json()["spec"]["updateStrategy"];

    let (strategy, annotation) = if frozen {
        if found.is_on_delete() {
            return Ok(());
        }
        let on_delete = json!({"type": "OnDelete", "rollingUpdate": null});
        (on_delete, json!(own.to_string()))
    } else {
        let Some(saved) = saved else {
            return Ok(());
        };
        if !found.is_on_delete() || is_strategy_set_by_others(&found) {
            // Another user or controller has set a strategy since the freeze.
            (own.clone(), Value::Null)
        } else {
            (restored_strategy(&found, saved)?, Value::Null)
        }
    };

    let patch = json!({
        "metadata": {"annotations": {STRATEGY_ANNOTATION: annotation}},
        "spec": {"updateStrategy": strategy},
    });
    statefulset::api(cluster, set)
        .with_mode(mode)
        .patch_unchanged(&found, patch)
        .await?;
    if !frozen {
        statefulset::disown(cluster, set, "updateStrategy", mode).await;
    }
    Ok(())
}

/// Replaces the template of a StatefulSet with that of its revision `to`.
///
/// # Errors
/// [`ClusterError::Conflict`] if the template does not have revision `from`, or if the controller
/// would replace pods.
pub(in crate::execute) async fn set_template(
    cluster: &Cluster,
    set: &WorkloadRef,
    from: &str,
    to: &str,
    mode: RequestMode,
) -> Result<(), ClusterError> {
    let revisions = revisions(cluster, set).await?;
    let revision = revisions.iter().find(|revision| revision.name == to);
    let revision =
        revision.ok_or_else(|| ClusterError::NotFound(text!("revision {to} not found")))?;

    let found = statefulset::read(cluster, set).await?;
    require_observed(&found)?;
    let would_restart_pods = mode == RequestMode::Apply && !found.is_on_delete();
    if found.update_revision() != from || would_restart_pods {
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
        .await?;
    statefulset::disown(cluster, set, "template", mode).await;
    Ok(())
}

pub(crate) async fn revisions(
    cluster: &Cluster,
    set: &WorkloadRef,
) -> Result<Vec<Revision>, ClusterError> {
    cluster.revisions(&set.namespace, &set.uid).await
}

/// The saved strategy of a StatefulSet, if all its pods are updated. Otherwise the controller would
/// replace the others at once.
fn restored_strategy(set: &Stored<StatefulSet>, saved: &str) -> Result<Value, ClusterError> {
    require_observed(set)?;
    let updated = set
        .status
        .as_ref()
        .and_then(|status| status.updated_replicas);
    if updated.unwrap_or(0) != set.pods() {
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
