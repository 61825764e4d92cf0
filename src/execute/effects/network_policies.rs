//! Finds `NetworkPolicies` that block the pods of this program: the rules for the members do not
//! select them, and a dropped packet reports no reason.

use itertools::Itertools;

use super::labels::PodLabeller;
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{Labels, Namespace, NetworkPolicy, Snapshot, blocking_connection};
use crate::plan::{RunId, WorkloadRef};
use crate::wire;

/// Names the policies that allow no connection from the helper pod of a run to a port of a member
/// with these labels.
pub(crate) async fn blocking_helper_pod(
    cluster: &Cluster,
    workload: &WorkloadRef,
    run: &RunId,
    member: &Labels,
    port: u16,
) -> Result<Vec<String>, ClusterError> {
    let policies = list(cluster, &workload.namespace).await?;
    let helper = PodLabeller::read(cluster, workload, run).await?.plain();
    Ok(blocking_connection(&policies, &helper, member, port)
        .into_iter()
        .map(str::to_owned)
        .collect())
}

/// Names the policies that apply to the copy pods, as the end of an error message. Empty if there
/// are none.
pub(super) async fn hint_for_copy_pods(
    cluster: &Cluster,
    workload: &WorkloadRef,
    run: &RunId,
) -> String {
    let names = match isolating_copy_pods(cluster, workload, run).await {
        Ok(names) => names,
        Err(error) => {
            return format!(
                "; it is unknown whether a NetworkPolicy blocks the pods that copy ({error})"
            );
        }
    };
    if names.is_empty() {
        return names;
    }
    format!(
        "; NetworkPolicy {names} applies to the pods that copy: allow traffic between pods with \
         the label app.kubernetes.io/managed-by=kubectl-stateful"
    )
}

async fn isolating_copy_pods(
    cluster: &Cluster,
    workload: &WorkloadRef,
    run: &RunId,
) -> Result<String, ClusterError> {
    let policies = list(cluster, &workload.namespace).await?;
    let pod = PodLabeller::read(cluster, workload, run).await?.plain();
    Ok(policies
        .iter()
        .filter(|policy| policy.pods.matches(&pod))
        .map(|policy| &policy.meta.name)
        .join(", "))
}

async fn list(
    cluster: &Cluster,
    namespace: &Namespace,
) -> Result<Vec<NetworkPolicy>, ClusterError> {
    let mut snapshot = Snapshot::default();
    cluster
        .list::<wire::NetworkPolicy>(
            &Scope::One(namespace.clone()),
            Filter::default(),
            &mut snapshot,
        )
        .await?;
    Ok(snapshot.network_policies)
}
