//! Asks the API server for the permissions of the user.

use serde_json::json;

use crate::cluster::{Cluster, ClusterError};
use crate::model::{Namespace, Snapshot};
use crate::plan::Permission;

/// Sets [`Snapshot::are_volumes_read_only`]. A review that fails must not block a failover, and the
/// permissions of a plan are checked again before it runs.
pub async fn review_volume_access(cluster: &Cluster, snapshot: &mut Snapshot) {
    if snapshot.volumes.is_empty() {
        return;
    }

    let patch = Permission::new("patch", "", "persistentvolumes");
    if let Ok(may_patch) = is_allowed(cluster, &Namespace::default(), &patch).await {
        snapshot.are_volumes_read_only = !may_patch;
    }
}

/// Whether the user has a permission.
pub(crate) async fn is_allowed(
    cluster: &Cluster,
    namespace: &Namespace,
    permission: &Permission,
) -> Result<bool, ClusterError> {
    // With a namespace, a RoleBinding would count for objects that are in none.
    let namespace = if permission.is_cluster_scoped() {
        ""
    } else {
        namespace.as_str()
    };
    let attributes = json!({
        "namespace": namespace, "verb": permission.verb, "group": permission.group,
        "resource": permission.resource, "subresource": permission.subresource,
    });
    cluster.may(attributes).await
}
