//! The fence of a user who may not patch PVs: a finalizer on the pod of the former primary. The pod
//! keeps its name after it has stopped, so the StatefulSet controller creates no new one.

use super::fence::awaited_member;
use crate::engine_api::FailedPrimary;
use crate::model::{FENCE_FINALIZER, Objection, Pod, PodName, Rule};
use crate::phrase::{Text, kubectl, text};
use crate::planner::Situation;
use crate::planner::parts::access;

/// Whether a former primary has or gets this fence.
pub(super) fn is_used(situation: &Situation<'_>, failed: &FailedPrimary) -> bool {
    failed.volumes.is_empty()
        && !situation.topology.has_failover_manager()
        && !situation.has_fenced_volumes(&failed.pod)
}

/// Whether the finalizer goes on the next pod of the member. A terminating pod accepts no new
/// finalizer, so it is force-deleted.
/// <https://kubernetes.io/docs/concepts/overview/working-with-objects/finalizers/#how-finalizers-work>
pub(super) fn needs_next_pod(situation: &Situation<'_>, failed: &FailedPrimary) -> bool {
    let pod = situation.pod(&failed.pod);
    is_used(situation, failed)
        && pod.is_none_or(|pod| pod.meta.deleting.is_some() && !pod.blocks_successor())
}

/// Refuses if the fence needs a pod that the controller will not create.
pub(super) fn check_next_pod(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
) -> Option<Objection> {
    if !needs_next_pod(situation, failed) {
        return None;
    }
    let member = &failed.pod;
    let down = situation.unresponsive();
    let awaited = awaited_member(situation, member, &down)?;
    Some(
        Rule::Fence
            .permanent(format!(
                "{member} gets no new pod while {awaited} is down (OrderedReady)"
            ))
            .requirement("without the permission to patch PVs, the fence needs a new pod")
            .fix(access::ask_for_volumes(situation)),
    )
}

/// The notes on what would end the fence, and what it blocks.
pub(super) fn notes(situation: &Situation<'_>, failed: &FailedPrimary) -> Vec<Text> {
    if !is_used(situation, failed) {
        return Vec::new();
    }
    let member = &failed.pod;
    let finalizer = situation
        .pod(member)
        .map_or(FENCE_FINALIZER, Pod::fence_finalizer);
    let mut notes = vec![text!(
        "the fence is the finalizer {finalizer} on pod/{member}: if anybody removes it, {member} \
         starts as a second primary; until it rejoins, draining its node and deleting the \
         namespace wait for that pod"
    )];
    if needs_next_pod(situation, failed) && situation.pod(member).is_some() {
        notes.push(text!(
            "pod/{member} is terminating already, so it is force-deleted after its grace period, \
             and the next pod gets the finalizer"
        ));
    }
    notes
}

/// The note on how a member that stays fenced returns. The other way, `rebuild`, needs PVs.
pub(super) fn rejoin_note(
    situation: &Situation<'_>,
    failed: &FailedPrimary,
    primary: &PodName,
) -> Option<Text> {
    if !is_used(situation, failed) {
        return None;
    }
    let rejoin = kubectl(
        "stateful promote {} --to {} -n {}",
        &[
            &situation.workload.meta.name,
            primary,
            situation.namespace(),
        ],
    );
    Some(text!(
        "once a node can mount its volume, {} rejoins with {}; for `rebuild`, {}",
        failed.pod,
        rejoin,
        access::ask_for_volumes(situation)
    ))
}
