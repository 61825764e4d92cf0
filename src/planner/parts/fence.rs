//! The steps that keep a member down beyond the end of a run.

use super::access;
use crate::model::{Objection, PodName, Resource, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::{AppliedWhen, BoundVolume, Effect, Step, Timeout, Undo};
use crate::planner::Situation;

/// Timeout of one request.
pub(crate) const REQUEST_TIMEOUT: Timeout = Timeout::seconds(30);

/// The volumes by which a member is fenced, or would be. Empty if its pod is the fence.
pub(crate) fn volumes_to_fence(situation: &Situation<'_>, member: &PodName) -> Vec<BoundVolume> {
    if situation.has_fenced_volumes(member) {
        return situation.bound_volumes(member);
    }
    if situation.has_fenced_pod(member) || access::check_volumes(situation).is_some() {
        return Vec::new();
    }
    situation.bound_volumes(member)
}

/// The step that takes its volumes from a member, or returns them.
pub(crate) fn set_fence(member: &PodName, volumes: &[BoundVolume], fenced: bool) -> Step {
    let effect = |fenced| Effect::Fence {
        member: member.clone(),
        volumes: volumes.to_vec(),
        fenced,
    };
    Step::idempotent(
        effect(fenced),
        Undo::by(effect(!fenced), AppliedWhen::Idempotent, Vec::new()),
        REQUEST_TIMEOUT,
    )
}

/// The step that keeps a member from starting again with its volumes.
pub(crate) fn fence_step(situation: &Situation<'_>, member: &PodName) -> Step {
    set_fence(member, &volumes_to_fence(situation, member), true)
}

/// Refuses if the PV of a fenced member was deleted.
pub(crate) fn check_volume_exists(
    situation: &Situation<'_>,
    member: &PodName,
) -> Option<Objection> {
    if !situation.snapshot.has_read(Resource::Volumes) {
        return None;
    }
    let claim = situation.fenced_claim_without_volume(member)?;
    let objection = Rule::Claim
        .permanent(format!(
            "the PV of pvc/{} was deleted, or belongs to another PVC",
            claim.meta.name
        ))
        .requirement(format!("{member} needs a volume"));

    let rebuild = kubectl(
        "stateful rebuild {} -n {}",
        &[member, situation.namespace()],
    );
    Some(objection.fix(text!("give it a new one with {}", rebuild)))
}

/// The steps that move a fence from the pod to the volumes, which lets the member get a new pod.
pub(crate) fn move_to_volumes(situation: &Situation<'_>, member: &PodName) -> [Step; 2] {
    let steps = [
        set_fence(member, &situation.bound_volumes(member), true),
        set_fence(member, &[], false),
    ];
    steps.map(|step| Step {
        undo: Undo::NotNeeded {
            why: format!("{member} stays fenced"),
        },
        ..step
    })
}
