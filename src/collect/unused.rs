//! The other users of the PVCs that seem to be unused.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;

use super::{Keep, POD_LABEL, read};
use crate::analyze::facts::unused::candidates;
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{ClaimName, Known, Namespace, Snapshot};
use crate::wire;

/// With candidates in more namespaces, one list of each kind covers the whole cluster.
const MAX_NAMESPACES: usize = 8;

/// Fills [`Snapshot::claims_in_use`]. It sends no request if StatefulSets and Deployments use all
/// PVCs, and an error only makes the result unknown.
pub async fn read_claims_in_use(cluster: &Cluster, snapshot: &mut Snapshot) {
    let claims = candidates(snapshot).into_iter();
    let namespaces: BTreeSet<&Namespace> = claims.map(|claim| &claim.meta.namespace).collect();
    let scopes = if namespaces.len() > MAX_NAMESPACES {
        vec![Scope::All]
    } else {
        namespaces.into_iter().cloned().map(Scope::One).collect()
    };
    let found = try_join_all(scopes.iter().map(|scope| claims_in(cluster, scope))).await;
    snapshot.claims_in_use = Some(match found {
        Ok(found) => Known::Value(found.into_iter().flatten().collect()),
        Err(error) => Known::unknown(error.to_string()),
    });
}

async fn claims_in(
    cluster: &Cluster,
    scope: &Scope,
) -> Result<Vec<(Namespace, ClaimName)>, ClusterError> {
    let without_set = format!("!{POD_LABEL}");
    let other_pods = Filter {
        labels: Some(&without_set),
        fields: None,
    };
    let all = Filter::default();
    let lists = tokio::try_join!(
        Box::pin(read::<wire::OtherPod>(
            cluster,
            scope,
            other_pods,
            Keep::Nothing
        )),
        Box::pin(read::<wire::Job>(cluster, scope, all, Keep::Nothing)),
        Box::pin(read::<wire::CronJob>(cluster, scope, all, Keep::Nothing)),
    )?;

    let mut claims = Vec::new();
    for list in [lists.0, lists.1, lists.2] {
        if let Some(gap) = list.snapshot.gaps.first() {
            return Err(ClusterError::Malformed(gap.to_string()));
        }
        for pod in list.snapshot.pods {
            let names = pod.claims.into_iter();
            claims.extend(names.map(|(_, claim)| (pod.meta.namespace.clone(), claim)));
        }
    }
    Ok(claims)
}
