//! Checks of PVCs and PVs.

use super::judge_deleted;
use crate::model::{Claim, Known, Snapshot, Verdict};
use crate::plan::{ClaimIs, ObjectRef, Plan, RequiredReads, VolumeIs};
use crate::planner::Situation;
use crate::planner::operations::restart::storage::{has_grown, is_expanded};

pub(super) fn describe_claim(ObjectRef { name, .. }: &ObjectRef, is: &ClaimIs) -> String {
    match is {
        ClaimIs::Deleted => format!("pvc/{name} is deleted"),
        ClaimIs::Expanded => format!("pvc/{name} is expanded"),
        ClaimIs::GrownBeyond(_) => format!("the file system of pvc/{name} has grown"),
    }
}

pub(super) fn claim_reads(is: &ClaimIs) -> RequiredReads {
    let claims = RequiredReads {
        claims: true,
        ..RequiredReads::default()
    };
    match is {
        ClaimIs::Deleted => claims,
        ClaimIs::Expanded => RequiredReads {
            pods: true,
            ..claims
        },
        ClaimIs::GrownBeyond(_) => RequiredReads {
            everything: true,
            usage: true,
            ..claims
        },
    }
}

pub(super) fn judge_claim(
    situation: &Situation<'_>,
    plan: &Plan,
    claim: &ObjectRef,
    is: &ClaimIs,
) -> Verdict {
    let snapshot = situation.snapshot;
    match (
        is,
        plan.rolling().and_then(|rolling| rolling.storage.as_ref()),
    ) {
        (ClaimIs::Deleted, _) => is_claim_deleted(snapshot, claim),
        (ClaimIs::Expanded, Some(storage)) => judge_existing(situation, claim, |found| {
            is_expanded(situation, storage, found)
        }),
        (ClaimIs::Expanded, None) => Verdict::broken("the plan is not part of a resize"),
        (ClaimIs::GrownBeyond(bytes), _) => judge_existing(situation, claim, |found| {
            has_grown(situation, found, *bytes)
        }),
    }
}

pub(super) fn describe_volume(ObjectRef { name, .. }: &ObjectRef, is: &VolumeIs) -> String {
    match is {
        VolumeIs::Deleted => format!("pv/{name} is deleted"),
        VolumeIs::Kept => format!("pv/{name} still exists"),
        VolumeIs::Reachable => format!("a ready node can mount pv/{name}"),
    }
}

pub(super) fn volume_reads(is: &VolumeIs) -> RequiredReads {
    RequiredReads {
        volumes: true,
        every_node: *is == VolumeIs::Reachable,
        ..RequiredReads::default()
    }
}

pub(super) fn judge_volume(snapshot: &Snapshot, volume: &ObjectRef, is: &VolumeIs) -> Verdict {
    match is {
        VolumeIs::Deleted => is_volume_deleted(snapshot, volume),
        VolumeIs::Kept => is_volume_kept(snapshot, volume),
        VolumeIs::Reachable => is_volume_reachable(snapshot, volume),
    }
}

fn judge_existing(
    situation: &Situation<'_>,
    claim: &ObjectRef,
    judge: impl Fn(&Claim) -> Verdict,
) -> Verdict {
    match situation.snapshot.claim(&claim.uid) {
        Known::Value(Some(found)) => judge(found),
        Known::Value(None) => Verdict::broken(format!("pvc/{} was deleted", claim.name)),
        Known::Unknown(why) => Verdict::unknown(why),
    }
}

fn is_claim_deleted(snapshot: &Snapshot, claim_ref: &ObjectRef) -> Verdict {
    judge_deleted(snapshot.claim(&claim_ref.uid), |claim| {
        let state = if claim.meta.deleting.is_some() {
            "is terminating"
        } else {
            "still exists"
        };
        let finalizers = claim.meta.finalizers.join(", ");
        let finalizer_note = if finalizers.is_empty() {
            String::new()
        } else {
            format!(" (finalizer {finalizers})")
        };
        Verdict::not_yet(format!("pvc/{} {state}{finalizer_note}", claim_ref.name))
    })
}

/// After a member has lost its volume, one that is removed or resynced next may have the last copy
/// of the data.
pub(in crate::planner) fn are_claims_kept(snapshot: &Snapshot, claims: &[ObjectRef]) -> Verdict {
    let is_kept = |planned: &ObjectRef| match snapshot.claim(&planned.uid) {
        Known::Value(Some(claim)) if claim.meta.deleting.is_none() => Verdict::Passes,
        Known::Value(_) => Verdict::broken(format!(
            "pvc/{} was deleted since the run started: another volume may have the only copy now; \
             back it up before its member starts",
            planned.name
        )),
        Known::Unknown(why) => Verdict::unknown(why),
    };
    claims
        .iter()
        .map(is_kept)
        .fold(Verdict::Passes, Verdict::and)
}

fn is_volume_deleted(snapshot: &Snapshot, volume_ref: &ObjectRef) -> Verdict {
    judge_deleted(snapshot.volume(&volume_ref.uid), |volume| {
        match volume.phase.as_str() {
            "Failed" => Verdict::broken(format!(
                "pv/{} cannot be deleted: {}",
                volume_ref.name, volume.message
            )),
            _ => Verdict::not_yet(format!("pv/{} is being deleted", volume_ref.name)),
        }
    })
}

fn is_volume_kept(snapshot: &Snapshot, volume_ref: &ObjectRef) -> Verdict {
    match snapshot.volume(&volume_ref.uid) {
        Known::Unknown(why) => Verdict::unknown(why),
        Known::Value(Some(volume)) if volume.meta.deleting.is_none() => Verdict::Passes,
        Known::Value(_) => {
            Verdict::broken(format!("pv/{} was deleted, with its data", volume_ref.name))
        }
    }
}

fn is_volume_reachable(snapshot: &Snapshot, volume: &ObjectRef) -> Verdict {
    let Known::Value(Some(found)) = snapshot.volume(&volume.uid) else {
        return is_volume_kept(snapshot, volume);
    };
    let mut ready = snapshot.nodes.iter().filter(|node| node.is_ready());
    if found.node_terms.is_empty()
        || ready.any(|node| found.node_terms.iter().any(|term| term.matches(node)))
    {
        return Verdict::Passes;
    }
    Verdict::broken(format!(
        "no node of pv/{} is known to be ready: the member could not start",
        volume.name
    ))
}
