//! The pods to which a script may send a password.

use super::{Keep, read};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::model::{Namespace, Pod, RecipientKind, RecipientTable, Resource, Uid};
use crate::{engines, wire};

/// Reads the current addresses of the sentinels of a namespace, or of the members of `sets`.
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

    let is_own = |pod: &Pod| match kind {
        RecipientKind::Members => pod
            .meta
            .controller()
            .is_some_and(|owner| sets.contains(&owner.uid)),
        RecipientKind::Sentinels => engines::runs_sentinel(pod),
    };
    Ok(RecipientTable::new(kind, &collected.snapshot, is_own))
}
