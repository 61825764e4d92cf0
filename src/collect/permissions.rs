//! The permission that decides how a failed primary is fenced.

use k8s_openapi::api::authorization::v1::SelfSubjectAccessReview;
use serde_json::json;

use crate::cluster::Cluster;
use crate::model::Snapshot;

/// Sets [`Snapshot::are_volumes_read_only`]. A review that fails must not block a failover, and the
/// permissions of a plan are checked again before it runs.
pub async fn review_volume_access(cluster: &Cluster, snapshot: &mut Snapshot) {
    if snapshot.volumes.is_empty() {
        return;
    }

    // With a namespace, the review would count a RoleBinding, which grants nothing on PVs.
    let attributes = json!({"verb": "patch", "resource": "persistentvolumes"});
    let request = json!({"spec": {"resourceAttributes": attributes}});
    if let Ok(review) = cluster.review::<SelfSubjectAccessReview>(request).await
        && let Some(status) = &review.status
    {
        snapshot.are_volumes_read_only = !status.allowed;
    }
}
