//! The pods to which a script may send a password.

use super::{Keep, read};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{Namespace, Pod, RecipientKind, RecipientTable, Resource, Uid};
use crate::{engines, wire};

/// Reads the current addresses of the sentinels of a namespace, or of the members or the workers
/// of `sets`.
pub(crate) async fn read_recipients(
    cluster: &Cluster,
    namespace: &Namespace,
    kind: RecipientKind,
    sets: &[Uid],
) -> Result<RecipientTable, ClusterError> {
    let scope = Scope::One(namespace.clone());
    let (pods, services) = tokio::join!(
        read::<wire::Pod>(cluster, &scope, Filter::default(), Keep::Nothing),
        read::<wire::Service>(cluster, &scope, Filter::default(), Keep::Nothing),
    );
    let mut collected = pods?;
    collected.merge_or_record_gap(Resource::Services, services)?;

    let is_member = |pod: &Pod| {
        let owner = pod.meta.controller();
        owner.is_some_and(|owner| sets.contains(&owner.uid))
    };
    let member = collected.snapshot.pods.iter().find(|pod| is_member(pod));
    let is_own = |pod: &Pod| match kind {
        RecipientKind::Members => is_member(pod),
        RecipientKind::Sentinels => engines::runs_sentinel(pod),
        RecipientKind::Workers => {
            member.is_some_and(|one| engines::citus_group(pod, one).is_some())
        }
    };
    Ok(RecipientTable::new(kind, &collected.snapshot, is_own))
}
