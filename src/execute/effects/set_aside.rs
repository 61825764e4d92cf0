//! Frees the names of orphaned PVCs for new volumes, and retains their PVs until `cleanup`.

use serde_json::json;

use super::StageProgress;
use super::binding::{Bindings, is_kept, reservation};
use super::fence::Fence;
use crate::cluster::ClusterError;
use crate::model::{
    PodName, RETAINED_DATA_LABEL, RETAINED_LABEL, RetainedData, keeper_name, retained_for,
};
use crate::plan::BoundVolume;

/// Done when each PV belongs to its keeper, and the deletion of its former PVC has begun.
pub(in crate::execute) async fn advance(
    bindings: Bindings<'_>,
    member: &PodName,
    volumes: &[BoundVolume],
) -> Result<StageProgress, ClusterError> {
    let fence = Fence { bindings, volumes };
    for planned in volumes {
        let (name, uid) = (&planned.claim.name, &planned.claim.uid);
        if bindings.claims().find_same(name, uid).await?.is_none() {
            require_kept(bindings, planned).await?;
            continue;
        }

        let (claim, mut volume) = fence.read(planned).await?;
        if !is_kept(&volume) {
            fence.require_unused(name).await?;
            let mut patch = reservation(&keeper_name(name, volume.name()));
            patch["metadata"]["labels"] = json!({
                RETAINED_LABEL: retained_for(&bindings.plan.workload.namespace, member),
                RETAINED_DATA_LABEL: RetainedData::Unique.word(),
            });
            volume = bindings.patch_volume(&volume, patch).await?;
        }
        // The keeper is made from the PVC, so that goes last.
        complete!(bindings.keep(&volume, &claim));
        bindings.claims().delete(name, uid.as_str()).await?;
    }
    Ok(StageProgress::Done)
}

/// A PVC that is gone was deleted by an earlier attempt, or else by somebody who may have deleted
/// its data too.
async fn require_kept(bindings: Bindings<'_>, planned: &BoundVolume) -> Result<(), ClusterError> {
    let BoundVolume { claim, volume } = planned;
    let volumes = bindings.volumes();
    let found = volumes.find_same(&volume.name, &volume.uid).await?;
    if found.is_some_and(|found| is_kept(&found)) {
        return Ok(());
    }
    Err(ClusterError::Conflict(format!(
        "another user has deleted pvc/{}",
        claim.name
    )))
}
