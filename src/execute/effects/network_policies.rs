//! Finds `NetworkPolicies` that block the pods of this program: these have none of the
//! StatefulSet's labels, and a dropped packet reports no reason.

use std::collections::BTreeMap;

use itertools::Itertools;

use super::helper;
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{Namespace, NetworkPolicy, Snapshot, blocking_connection};
use crate::plan::RunId;
use crate::wire;

type Labels = BTreeMap<String, String>;

/// Names the policies that allow no connection from the helper pod of a run to a port of a member
/// with these labels.
pub(crate) async fn blocking_helper_pod(
    cluster: &Cluster,
    namespace: &Namespace,
    run: &RunId,
    member: &Labels,
    port: u16,
) -> Result<Vec<String>, ClusterError> {
    let policies = list(cluster, namespace).await?;
    Ok(
        blocking_connection(&policies, &helper::labels(run), member, port)
            .into_iter()
            .map(str::to_owned)
            .collect(),
    )
}

/// Names the policies that apply to the copy pods, as the end of an error message. Empty if there
/// are none.
pub(super) async fn hint_for_copy_pods(cluster: &Cluster, namespace: &Namespace) -> String {
    let policies = match list(cluster, namespace).await {
        Ok(policies) => policies,
        Err(error) => {
            return format!(
                "; it is unknown whether a NetworkPolicy blocks the pods that copy ({error})"
            );
        }
    };
    let names = policies
        .iter()
        .filter(|policy| policy.pods.matches(&Labels::new()))
        .map(|policy| &policy.meta.name)
        .join(", ");
    if names.is_empty() {
        return names;
    }
    format!(
        "; NetworkPolicy {names} applies to the pods that copy: allow traffic between pods with \
         the label app.kubernetes.io/managed-by=kubectl-stateful"
    )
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
