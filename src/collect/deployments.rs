//! The Deployments that mount PVCs.

use super::{Collected, Keep, read};
use crate::analyze::claims_outside_sets;
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::Resource;
use crate::wire;

/// Lists the Deployments, unless StatefulSets use all PVCs.
///
/// # Errors
/// If the API server fails. A missing permission becomes a gap.
pub async fn read_deployments(
    cluster: &Cluster,
    scope: &Scope,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    if claims_outside_sets(&collected.snapshot).is_empty() {
        return Ok(());
    }
    let found = Box::pin(read::<wire::Deployment>(
        cluster,
        scope,
        Filter::default(),
        keep,
    ))
    .await;
    if found.is_ok() {
        collected.snapshot.deployments = Some(Vec::new());
    }
    collected.merge_or_record_gap(Resource::Deployments, found)
}
