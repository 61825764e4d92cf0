//! Whether an interrupted copy can still be undone or resumed.

use crate::model::{
    Claim, HELPER_LABEL, MigratedVolume, Node, Pod, Resource, Rule, RunState, SWAPPED_LABEL,
    Snapshot, Verdict, Volume, WayOut,
};
use crate::plan::{
    Effect, JournalEvent, ObjectRef, Plan, Progress, RelocatedClaim, Relocation, Run, Stage,
    VolumeChoice,
};

/// The fix for an undo that would lose the writes to the new volumes.
pub(in crate::planner) const RETURN_TO_OLD: &str =
    "to start it with its older data on its old node, pass --volume old";

/// The volumes on which a migrated member may have its newest data.
enum NewestData<'a> {
    Old,
    New,
    /// Another user has replaced this PVC.
    Replaced(&'a Claim),
}

/// The objects of a migration.
struct Objects<'a> {
    snapshot: &'a Snapshot,
    plan: &'a Plan,
    relocation: &'a Relocation,
}

impl<'a> Objects<'a> {
    fn claim(&self, relocated: &RelocatedClaim) -> Option<&'a Claim> {
        let namespace = &self.plan.workload.namespace;
        self.snapshot.claims.iter().find(|claim| {
            claim.meta.namespace == *namespace && claim.meta.name == relocated.claim.name
        })
    }

    /// The new volumes on which the member was allowed to start.
    fn swapped_volumes(&self) -> impl Iterator<Item = &'a Volume> {
        let run = self.plan.original_run();
        self.snapshot.volumes.iter().filter(move |volume| {
            let is_for_member = volume.claim.as_ref().is_some_and(|claim| {
                claim.namespace == self.plan.workload.namespace
                    && self
                        .relocation
                        .claims
                        .iter()
                        .any(|relocated| relocated.claim.name == claim.name.0)
            });
            is_for_member
                && volume.meta.labels.get(HELPER_LABEL) == Some(&run.0)
                && volume.meta.labels.contains_key(SWAPPED_LABEL)
        })
    }

    fn pod(&self) -> Option<&'a Pod> {
        let namespace = &self.plan.workload.namespace;
        self.snapshot
            .pods
            .iter()
            .find(|pod| pod.meta.namespace == *namespace && pod.name() == self.relocation.member)
    }

    /// Whether the pod from before the swap is still held, so that the member has not used a volume
    /// from the template either.
    fn is_still_held(&self) -> bool {
        self.pod().is_some_and(|pod| {
            pod.is_held_down()
                && self
                    .swapped_volumes()
                    .any(|new| new.meta.labels[SWAPPED_LABEL] == pod.meta.uid.0)
        })
    }

    fn ready_node(&self, node: &ObjectRef) -> Option<&'a Node> {
        self.snapshot
            .nodes
            .iter()
            .find(|found| found.meta.uid == node.uid && found.is_ready())
    }

    fn has_old_volume(&self) -> bool {
        self.relocation.claims.iter().any(|relocated| {
            let volume = self
                .claim(relocated)
                .and_then(|claim| claim.volume.as_ref());
            volume.is_some_and(|volume| volume.as_str() == relocated.volume.name)
        })
    }

    /// A missing or a pending pod alone proves nothing: the member may have run, and been deleted
    /// or scaled away since.
    fn newest_data(&self) -> NewestData<'a> {
        for relocated in &self.relocation.claims {
            let Some((claim, volume)) = self
                .claim(relocated)
                .and_then(|claim| Some((claim, claim.volume.as_ref()?)))
            else {
                continue;
            };
            if volume.as_str() != relocated.volume.name
                && self.swapped_volumes().all(|new| new.name() != *volume)
                && !self.is_still_held()
            {
                return NewestData::Replaced(claim);
            }
        }

        let target = self.relocation.required_node();
        let is_off_target = |pod: &&Pod| {
            pod.node.is_none() || pod.is_held_down() || (target.is_some() && pod.node != target)
        };
        let waiting_pod = self
            .pod()
            .filter(is_off_target)
            .map(|pod| pod.meta.uid.as_str());
        let is_unused = |volume: &Volume| {
            volume.meta.labels.get(SWAPPED_LABEL).map(String::as_str) == waiting_pod
        };

        // All old volumes are taken away before the first PVC is replaced, so no pod has started
        // with some of each.
        if self.has_old_volume() || self.swapped_volumes().all(is_unused) {
            NewestData::Old
        } else {
            NewestData::New
        }
    }
}

/// Whether the old volumes of a migrated member still have its newest data, or the undo overrides
/// that.
pub(in crate::planner) fn are_new_volumes_unused(
    snapshot: &Snapshot,
    plan: &Plan,
    relocation: &Relocation,
) -> Verdict {
    if let Some(gap) = [Resource::Pods, Resource::Claims, Resource::Volumes]
        .into_iter()
        .find_map(|resource| snapshot.gap(resource))
    {
        return Verdict::unknown(gap.to_string());
    }

    let member = &relocation.member;
    match (Objects {
        snapshot,
        plan,
        relocation,
    })
    .newest_data()
    {
        _ if plan.volume == Some(VolumeChoice::Old) => Verdict::Passes,
        NewestData::Old => Verdict::Passes,
        NewestData::Replaced(_) if plan.volume == Some(VolumeChoice::Current) => Verdict::Passes,
        NewestData::New => {
            let reason = format!(
                "{member} may have written data on {} that its old volumes lack",
                relocation.target.node.name
            );
            Verdict::Fails(Rule::Condition.permanent(reason).fix(RETURN_TO_OLD))
        }
        NewestData::Replaced(claim) => Verdict::broken(format!(
            "another user has replaced pvc/{}, and {member} may have started without its data",
            claim.meta.name
        )),
    }
}

/// Decides how an interrupted copy leads to a running member with its newest data; `None` for other
/// runs.
pub(in crate::planner) fn migration_state(run: &Run, snapshot: &Snapshot) -> Option<RunState> {
    if let Some((_, relocation)) = run.plan.stage(Stage::SwapBack) {
        let is_replaced = matches!(
            Objects {
                snapshot,
                plan: &run.plan,
                relocation
            }
            .newest_data(),
            NewestData::Replaced(_)
        );
        let is_decided = run.plan.volume == Some(VolumeChoice::Old)
            || run.plan.volume == Some(VolumeChoice::Current);
        if !is_replaced || is_decided {
            return None;
        }
        return Some(RunState::NeedsOverride {
            way_out: WayOut::Resume,
            volume: MigratedVolume::Old,
        });
    }

    let (swap, relocation) = run.plan.stage(Stage::Swap)?;
    let objects = Objects {
        snapshot,
        plan: &run.plan,
        relocation,
    };
    // A member that is rebuilt has no data that only one of its volumes may have.
    let is_replaced = matches!(objects.newest_data(), NewestData::Replaced(_));
    if relocation.empty
        && (!is_replaced || relocation.is_absent || run.progress(swap) == Progress::Done)
    {
        return None;
    }
    let is_swapped = objects.swapped_volumes().next().is_some();
    let is_finalizing = run
        .plan
        .stage(Stage::Finalize)
        .is_some_and(|(step, _)| run.progress(step) != Progress::Waiting);

    Some(match objects.newest_data() {
        // The last stage removes the labels by which the new volumes are known.
        NewestData::Replaced(claim)
            if is_finalizing
                && !objects.swapped_volumes().any(|new| {
                    new.claim
                        .as_ref()
                        .is_some_and(|reference| reference.name == claim.name())
                }) =>
        {
            RunState::NeedsResume
        }
        NewestData::Replaced(_) if is_swapped => RunState::NeedsOverride {
            way_out: WayOut::Resume,
            volume: MigratedVolume::New,
        },
        NewestData::Replaced(_) => RunState::NeedsOverride {
            way_out: WayOut::Undo,
            volume: MigratedVolume::Old,
        },
        NewestData::Old if run.progress(swap) != Progress::Done && !can_continue(run, &objects) => {
            RunState::NeedsUndo
        }
        NewestData::Old
            if run.progress(swap) == Progress::Done && is_swapped && objects.has_old_volume() =>
        {
            RunState::BackOnOldVolumes
        }
        NewestData::Old | NewestData::New => RunState::NeedsResume,
    })
}

/// Whether nothing is known to prevent the rest of a copy.
fn can_continue(run: &Run, objects: &Objects<'_>) -> bool {
    let relocation = objects.relocation;
    let has_claims = relocation.claims.iter().all(|relocated| {
        objects.claim(relocated).is_some_and(|claim| {
            claim.meta.uid == relocated.claim.uid && claim.meta.deleting.is_none()
        })
    });
    let has_failed = run
        .entries
        .last()
        .is_some_and(|entry| matches!(entry.event, JournalEvent::Failed { .. }));
    let is_target_usable = objects
        .ready_node(&relocation.target.node)
        .is_some_and(|node| !node.unschedulable);
    let hold_step = run
        .plan
        .steps()
        .position(|step| matches!(step.effect, Effect::Hold { .. }));
    let was_held = hold_step.is_some_and(|step| run.progress(step) == Progress::Done);
    let has_lost_hold = was_held && !objects.pod().is_some_and(Pod::is_held);
    let can_copy =
        has_claims && objects.ready_node(&relocation.source.node).is_some() && !has_lost_hold;
    // The volumes are marked one by one, and the copy is final only after the last.
    let is_final = objects.swapped_volumes().count() == relocation.claims.len();
    !has_failed && is_target_usable && (is_final || can_copy)
}
