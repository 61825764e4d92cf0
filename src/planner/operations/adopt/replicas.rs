//! The replicas of a member that adopts a volume. None of them may run with other data than its
//! primary, neither after the adoption nor after its undo.

use super::steps::BIND_TIMEOUT;
use crate::engine_api::data_directory::DataFormat;
use crate::model::{ClaimName, PodName};
use crate::plan::{
    Adoption, AdoptionStage, BoundVolume, Check, DownMember, Effect, MemberIs, ObjectRef, Plan,
    PodIs, Step, Timeout, Undo,
};
use crate::planner::Situation;
use crate::planner::parts::fence::set_fence;
use crate::planner::parts::hold;

/// The members that would serve the replaced data, or apply new changes to it.
pub(super) fn to_rebuild<'s>(situation: &'s Situation<'_>, member: &PodName) -> Vec<&'s PodName> {
    let engine = situation.engine;
    if engine.copies.resync_empty_replica
        || matches!(engine.data_format, None | Some(DataFormat::Files))
    {
        return Vec::new();
    }
    let rows = situation.rows();
    rows.filter(|row| row.wanted && row.pod != *member)
        .map(|row| &row.pod)
        .filter(|other| !situation.bound_volumes(other).is_empty())
        .collect()
}

/// Whether a replica that an adoption has fenced is not rebuilt yet.
pub fn awaits_rebuild(situation: &Situation<'_>, replica: &PodName) -> bool {
    situation.row_of(replica).is_some_and(|row| row.wanted) && situation.is_fenced(replica)
}

pub(super) fn left_down(replica: &PodName) -> DownMember {
    DownMember {
        pod: replica.clone(),
        node: None,
        is_cordoned: false,
        is_fenced: true,
    }
}

/// The steps that keep a replica down until it is rebuilt.
pub(super) fn fence_and_stop(situation: &Situation<'_>, replica: &PodName) -> Vec<Step> {
    if situation.is_fenced(replica) {
        return Vec::new();
    }
    let mut steps = vec![set_fence(replica, &situation.bound_volumes(replica), true)];
    if let Some(pod) = situation.pod(replica) {
        let pod = ObjectRef::of(&pod.meta);
        let terminating = Some(pod.clone());
        let ensures = vec![
            Check::Pod(pod.clone(), PodIs::Deleted),
            Check::Member(replica.clone(), MemberIs::NotScheduled { terminating }),
        ];
        let grace_seconds = situation.set_of(replica.as_str()).grace_seconds().max(1);
        let delete = Effect::DeletePod { pod, grace_seconds };
        let undo = Undo::not_needed("the StatefulSet recreates the pod");
        let timeout = Timeout::seconds(situation.pod_stop_seconds());
        steps.push(Step {
            ensures,
            ..Step::idempotent(delete, undo, timeout)
        });
    }
    steps
}

/// What the undo of an adoption does with the replicas. One that has got the adopted data since
/// stops before the member, and returns to its own old volumes. Without those, it stays fenced.
#[derive(Default)]
pub(in crate::planner) struct ReplicaUndo<'s> {
    pub(in crate::planner) stopped: Vec<&'s PodName>,
    /// The steps before the member stops.
    pub(in crate::planner) stop: Vec<Step>,
    /// The steps once it has its old volume.
    pub(in crate::planner) release: Vec<Step>,
    pub(in crate::planner) left_down: Vec<DownMember>,
}

impl<'s> ReplicaUndo<'s> {
    pub(in crate::planner) fn of(
        situation: &'s Situation<'_>,
        adoption: &Plan,
        member: &PodName,
    ) -> Self {
        let mut undo = Self::default();
        for replica in to_rebuild(situation, member) {
            let old = fenced_volumes(adoption, replica);
            if old == Some(&situation.bound_volumes(replica)) {
                continue;
            }
            undo.stopped.push(replica);
            if let Some(steps) = old.and_then(|old| return_to(situation, replica, old)) {
                undo.stop.extend(steps);
                undo.release.push(hold::release(replica));
            } else {
                undo.stop.extend(fence_and_stop(situation, replica));
                undo.left_down.push(left_down(replica));
            }
        }
        undo
    }

    /// Whether these steps take the place of the plain undo of an effect.
    pub(in crate::planner) fn replaces_undo_of(&self, effect: &Effect) -> bool {
        matches!(effect, Effect::Fence { member, .. } if self.stopped.contains(&member))
    }
}

/// The volumes that a replica had when an adoption fenced it.
fn fenced_volumes<'p>(adoption: &'p Plan, replica: &PodName) -> Option<&'p [BoundVolume]> {
    for step in adoption.steps() {
        if let Effect::Fence {
            member, volumes, ..
        } = &step.effect
            && member == replica
        {
            return Some(volumes);
        }
    }
    None
}

/// The steps that leave a replica held with its old volumes; `None` unless it can be held, and all
/// of them are retained.
fn return_to(
    situation: &Situation<'_>,
    replica: &PodName,
    old: &[BoundVolume],
) -> Option<Vec<Step>> {
    if situation.pod(replica).is_none() || situation.is_fenced(replica) {
        return None;
    }
    let step = |claim: &ObjectRef, stage: AdoptionStage, timeout: Timeout| {
        let effect = Effect::Adopt(Box::new(Adoption {
            member: replica.clone(),
            claim: ClaimName(claim.name.clone()),
            stage,
        }));
        Step::idempotent(effect, Undo::not_needed("it is part of an undo"), timeout)
    };

    let current = situation.bound_volumes(replica);
    let retained = situation.retained_volumes(replica);
    let stop_timeout = Timeout::seconds(situation.pod_stop_seconds());
    let mut steps = vec![step(&old.first()?.claim, AdoptionStage::Stop, stop_timeout)];
    for BoundVolume { claim, volume } in old {
        let kept = retained.iter().find(|kept| kept.meta.uid == volume.uid)?;
        if kept.meta.deleting.is_some() || !super::can_be_mounted(situation, kept) {
            return None;
        }
        let new = current
            .iter()
            .find(|bound| bound.claim.name == claim.name)?;
        let swap = AdoptionStage::Swap {
            from: Some(new.volume.clone()),
            to: Some(volume.clone()),
            bytes: None,
            is_empty: false,
        };
        steps.push(step(claim, swap, BIND_TIMEOUT));
    }
    Some(steps)
}
