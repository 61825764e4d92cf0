//! The Deployments that mount PVCs.

use super::{Collected, Keep, read};
use crate::analyze::facts::outside::DeployedDatabase;
use crate::analyze::{claims_outside_sets, deployed_databases};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{NodeName, Resource, Snapshot};
use crate::phrase::Text;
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

/// Adds the Deployments to a snapshot that has the PVCs, and describes the databases among them
/// that run on a node.
///
/// # Errors
/// If the API server fails.
pub async fn read_deployed_on(
    cluster: &Cluster,
    scope: &Scope,
    snapshot: &mut Snapshot,
    node: &NodeName,
) -> Result<Vec<Text>, ClusterError> {
    let mut collected = Collected {
        snapshot: std::mem::take(snapshot),
        ..Collected::default()
    };
    read_deployments(cluster, scope, Keep::Nothing, &mut collected).await?;
    *snapshot = collected.snapshot;
    let databases = deployed_databases(snapshot);
    if databases.is_empty() {
        return Ok(Vec::new());
    }

    let on_node = format!("spec.nodeName={node}");
    let filter = Filter {
        labels: None,
        fields: Some(&on_node),
    };
    let pods = Box::pin(read::<wire::Pod>(cluster, scope, filter, Keep::Nothing)).await?;
    let is_on_node = |database: &&DeployedDatabase<'_>| {
        pods.snapshot.pods.iter().any(|pod| {
            pod.meta.namespace == database.deployment.meta.namespace
                && pod.claims.iter().any(|(_, claim)| claim == database.claim)
        })
    };
    let found = databases.iter().filter(is_on_node);
    Ok(found.map(DeployedDatabase::describe).collect())
}
