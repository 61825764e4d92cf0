//! Decides when the PVCs of a migrated member get the new volumes, or the old ones again.
//!
//! The order of the first requests makes a final pass, which is true only for its moment, a lasting
//! fact:
//!
//! 1. The old volumes are taken away, so that no pod can start with them any more.
//! 2. The member must still be held.
//! 3. The new PVs get [`SWAPPED_LABEL`]. Without it, another process repeats the final pass.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use super::Migration;
use super::pods::Side;
use super::volumes::{CLAIM_ANNOTATION, deleted_error, saved_claim};
use crate::cluster::{ClusterError, Pvc, RequestMode, Stopwatch, Stored};
use crate::execute::effects::StageProgress;
use crate::execute::effects::binding::{is_kept, reservation};
use crate::execute::effects::hold::is_held_down;
use crate::execute::effects::replacement::{Assignment, IfNotHeld, Replacement};
use crate::model::{RetainedData, SWAPPED_LABEL, keeper_name};
use crate::phrase::text;
use crate::plan::{RelocatedClaim, VolumeChoice};

/// A final pass that has succeeded.
#[derive(Clone, Debug)]
pub(in crate::execute) struct FinalCopy {
    pub(super) started: Stopwatch,
    /// The size of the files on each old PV, by its name.
    pub(super) bytes: BTreeMap<String, u64>,
}

/// The volumes to which the PVCs are bound.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    ToNew,
    ToOld,
}

impl Direction {
    /// The value of `--volume` that accepts the loss of the data on all other volumes.
    fn choice(self) -> VolumeChoice {
        match self {
            Self::ToNew => VolumeChoice::New,
            Self::ToOld => VolumeChoice::Old,
        }
    }
}

impl Migration<'_> {
    /// Done if the member cannot have written anything since the final pass.
    async fn require_current_copy(&self) -> Result<StageProgress, ClusterError> {
        let member = &self.relocation.member;
        let pod = self.member_pod().await?;
        if !self.relocation.is_absent && !pod.as_ref().is_some_and(is_held_down) {
            return Err(ClusterError::Conflict(format!(
                "pod/{member} is no longer held, and may have written data to its old volumes"
            )));
        }
        if self.relocation.empty {
            return Ok(StageProgress::Done);
        }
        complete!(self.require_out_of_use());
        if self
            .final_copy
            .is_none_or(|copy| copy.started.was_suspended())
        {
            return Ok(StageProgress::CopyOutdated(text!(
                "the run was interrupted, and the volumes of {member} may have changed since the \
                 last changes were copied"
            )));
        }
        Ok(StageProgress::Done)
    }

    /// Reserves the target node for the member, and frees the new volumes.
    pub(super) async fn reserve(&self) -> Result<StageProgress, ClusterError> {
        complete!(self.require_current_copy());
        if self.relocation.taints() {
            self.set_relocation_taint(&self.relocation.target, true, RequestMode::Apply)
                .await?;
        }

        // It is idle, and its data is on the disk: waiting for its kubelet would only add to the
        // downtime.
        self.force_delete_copy_pod(Side::Writer).await?;
        for (relocated, volume) in self.relocation.claims.iter().zip(self.new_volumes().await?) {
            if !is_kept(&volume) {
                let keeper = keeper_name(&relocated.claim.name, volume.name());
                self.patch_volume(&volume, reservation(&keeper)).await?;
            }
        }
        self.delete_writer().await
    }

    /// Before a repeated final pass, deletes the temporary PVCs that have lost their volumes to
    /// [`Self::reserve`].
    pub(super) async fn delete_lost_copy_claims(&self) -> Result<StageProgress, ClusterError> {
        for relocated in &self.relocation.claims {
            if let Some(claim) = self.copy_claim(relocated).await?
                && self
                    .new_volume(relocated)
                    .await?
                    .as_ref()
                    .is_some_and(is_kept)
            {
                self.claims().delete(claim.name(), claim.uid()).await?;
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{} is terminating",
                    claim.name()
                )));
            }
        }
        Ok(StageProgress::Done)
    }

    /// Makes the new volumes those of the member, in the order that the module describes.
    pub(super) async fn commit_copy(&self) -> Result<StageProgress, ClusterError> {
        let volumes = self.new_volumes().await?;
        if volumes
            .iter()
            .all(|volume| volume.label(SWAPPED_LABEL).is_some())
        {
            return Ok(StageProgress::Done);
        }

        // A repeated final pass has created the writer again.
        complete!(self.reserve());
        for relocated in &self.relocation.claims {
            let name = &relocated.claim.name;
            match self.old_volume(relocated).await? {
                Some(old) if self.bindings().refers_to(&old, name) => {
                    self.bindings().take_away(&old, name).await?;
                }
                None if !self.relocation.empty => {
                    return Err(deleted_error(&format!("pv/{}", relocated.volume.name)));
                }
                Some(_) | None => {}
            }
        }
        complete!(self.require_current_copy());
        self.mark_as_swapped(self.member_pod().await?.as_ref())
            .await?;
        Ok(StageProgress::Done)
    }

    /// `pod` has not run on the new volumes, and no pod before it.
    async fn mark_as_swapped(&self, pod: Option<&Stored<Pod>>) -> Result<(), ClusterError> {
        let uid = pod.map_or_default(Stored::uid);
        let patch = json!({"metadata": {"labels": {SWAPPED_LABEL: uid}}});
        for volume in self.new_volumes().await? {
            match self.patch_volume(&volume, patch.clone()).await {
                // Another attempt of the step would no longer find the pod that was released.
                Err(ClusterError::Outdated(_)) => {
                    let current = self
                        .volumes()
                        .get_same(volume.name(), &volume.uid().into())
                        .await?;
                    self.patch_volume(&current, patch.clone()).await?;
                }
                patched => patched?,
            }
        }
        Ok(())
    }

    /// Releases the member. As long as its next pod is pending, an undo still loses nothing.
    pub(super) async fn start_member(&self) -> Result<(), ClusterError> {
        let Some(held) = self.hold().release().await? else {
            return Ok(());
        };
        let volumes = self.new_volumes().await?;
        if volumes
            .iter()
            .all(|volume| volume.label(SWAPPED_LABEL) == Some(held.uid()))
            && let Some(next) = self.hold().successor_of(&held).await?
        {
            self.mark_as_swapped(Some(&next)).await?;
        }
        Ok(())
    }

    /// Gives a member that was released its volumes again, if another user has deleted a PVC.
    pub(super) async fn restore_claims(
        &self,
        direction: Direction,
    ) -> Result<StageProgress, ClusterError> {
        complete!(self.rebind_claims(direction));
        self.hold().release().await?;
        Ok(StageProgress::Done)
    }

    /// Binds all PVCs to the new volumes, or to the old ones. The member may be held afterwards.
    pub(super) async fn rebind_claims(
        &self,
        direction: Direction,
    ) -> Result<StageProgress, ClusterError> {
        // Only the step that has fenced its old volumes may return them.
        if direction == Direction::ToOld && self.relocation.is_absent {
            return Ok(StageProgress::Done);
        }

        let pod = self.member_pod().await?;
        let mut assignments = Vec::new();
        for relocated in &self.relocation.claims {
            assignments.extend(
                self.read_assignment(relocated, direction, pod.as_ref())
                    .await?,
            );
        }
        for assignment in &assignments {
            self.retain_third_volume(assignment).await?;
        }

        // All data of a rebuilt member comes from the other members. For a pending pod, the step
        // has checked that no earlier one has run on the new volumes.
        let is_pending = pod.as_ref().and_then(Stored::node).is_none();
        let loses_nothing = direction == Direction::ToOld && (self.relocation.empty || is_pending);
        let may_stop = loses_nothing || self.plan.volume == Some(direction.choice());
        let replacement = Replacement {
            hold: self.hold(),
            if_not_held: if may_stop {
                IfNotHeld::Evict
            } else {
                IfNotHeld::Refuse
            },
            fences: false,
        };
        replacement.advance(pod.as_ref(), assignments).await
    }

    /// Reads a PVC with its volumes; `None` if it stays as it is. Refuses to replace a PVC that
    /// another user has made.
    async fn read_assignment(
        &self,
        relocated: &RelocatedClaim,
        direction: Direction,
        pod: Option<&Stored<Pod>>,
    ) -> Result<Option<Assignment>, ClusterError> {
        let old = self.old_volume(relocated).await?;
        let new = self.new_volume(relocated).await?;
        let claim = self.claims().find(&relocated.claim.name).await?;

        let current = claim.as_ref().map_or_default(Pvc::volume_name);
        let has_old = current == relocated.volume.name;
        let has_new = new.as_ref().is_some_and(|new| new.name() == current);
        let is_planned = claim
            .as_ref()
            .is_some_and(|claim| claim.uid() == relocated.claim.uid.as_str());
        // A template that does not fit may get an empty volume, which a held member has not used.
        let swapped_under = new.as_ref().and_then(|new| new.label(SWAPPED_LABEL));
        let is_unused =
            pod.is_some_and(|pod| is_held_down(pod) && swapped_under == Some(pod.uid()));
        let is_expected = if has_old {
            is_planned || direction == Direction::ToOld
        } else {
            has_new || current.is_empty() || is_unused
        };
        if !is_expected && self.is_undo() && self.plan.volume == Some(VolumeChoice::Current) {
            return Ok(None);
        }

        let is_protected = old
            .as_ref()
            .is_some_and(|old| old.annotation(CLAIM_ANNOTATION).is_some());
        let (volume, previous) = match (direction, old, new) {
            // The migration of this PVC is complete.
            (Direction::ToNew, _, None) => return Ok(None),
            // The run has not changed this volume, or its undo is complete.
            (Direction::ToOld, ..) if !is_protected && !has_new => return Ok(None),
            (Direction::ToOld, None, _) => {
                return Err(deleted_error(&format!("pv/{}", relocated.volume.name)));
            }
            (Direction::ToNew, previous, Some(volume))
            | (Direction::ToOld, Some(volume), previous) => (volume, previous),
        };

        let member = &self.relocation.member;
        let choice = direction.choice();
        if !is_expected && has_old {
            return Err(ClusterError::Conflict(format!(
                "{member} is back on its old volume, and may have written data there"
            )));
        }
        if !is_expected && self.plan.volume != Some(choice) {
            return Err(ClusterError::Conflict(format!(
                "another user has replaced pvc/{}: it has pv/{current} now, and the data of \
                 {member} is on pv/{}",
                relocated.claim.name,
                volume.name()
            )));
        }

        let manifest = saved_claim(&volume);
        if manifest.name() != relocated.claim.name {
            return Err(deleted_error(&format!(
                "the annotation {CLAIM_ANNOTATION} of pv/{}",
                volume.name()
            )));
        }
        Ok(Some(Assignment {
            claim,
            manifest,
            volume,
            previous,
            keeps_retain: false,
        }))
    }

    /// Retains a volume that is neither the old nor the new one. Later stages label those two.
    async fn retain_third_volume(&self, assignment: &Assignment) -> Result<(), ClusterError> {
        let claim = assignment.manifest.name();
        if let Some(name) = assignment.wrong_volume()
            && assignment
                .previous
                .as_ref()
                .is_none_or(|previous| previous.name() != name)
            && let Some(volume) = self.volumes().find(name).await?
            && self.bindings().refers_to(&volume, claim)
        {
            self.retain(&volume, claim, RetainedData::Unique).await?;
        }
        Ok(())
    }
}
