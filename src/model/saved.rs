//! The PVCs with the copies that `debug` has made.

use super::{Claim, PodName, SAVED_LABEL, SavedState, Snapshot, Workload, saved_claim_name};

/// The copy of one PVC of a member.
pub(crate) struct SavedCopy<'a> {
    pub(crate) member: PodName,
    pub(crate) claim: &'a Claim,
    /// The run that has made it.
    pub(crate) run: &'a str,
    pub(crate) state: SavedState,
}

impl<'a> SavedCopy<'a> {
    /// The copies of a StatefulSet that `cleanup` may delete.
    pub(crate) fn all(snapshot: &'a Snapshot, set: &Workload) -> Vec<Self> {
        let claims = snapshot.claims.iter();
        claims.filter_map(|claim| Self::of(claim, set)).collect()
    }

    /// A copy that has overwritten only a part of the files of a member.
    pub(crate) fn half_restored(
        snapshot: &'a Snapshot,
        set: &Workload,
        member: &PodName,
    ) -> Option<Self> {
        Self::all(snapshot, set)
            .into_iter()
            .find(|copy| copy.member == *member && copy.state == SavedState::Restoring)
    }

    pub(crate) fn of(claim: &'a Claim, set: &Workload) -> Option<Self> {
        let state: SavedState = claim.meta.labels.get(SAVED_LABEL)?.parse().ok()?;
        if claim.meta.namespace != set.meta.namespace || state == SavedState::Unchecked {
            return None;
        }
        let (stem, run) = claim.meta.name.rsplit_once("-saved-")?;
        // The name of a plain PVC has no ordinal.
        let ordinals = set
            .ordinal_of_claim(stem)
            .into_iter()
            .chain([set.first_ordinal]);
        let member = ordinals
            .map(|ordinal| set.pod_name(ordinal))
            .find(|member| {
                set.claims_of(member)
                    .iter()
                    .any(|(_, name)| saved_claim_name(name, run) == claim.meta.name)
            })?;
        Some(Self {
            member,
            claim,
            run,
            state,
        })
    }
}
