//! Whether a member runs on another node, with its volumes reattached there.

use crate::model::{NodeName, Phase, Pod, PodName, Resource, Snapshot};
use crate::plan::{ObjectRef, Verdict};
use crate::planner::Situation;
use crate::planner::judge::deletion_progress;

/// Whether a member runs on a node other than `from`, with these volumes attached only there.
pub(in crate::planner) fn is_reattached(
    situation: &Situation<'_>,
    old_pod: &ObjectRef,
    from: &ObjectRef,
    to: Option<&NodeName>,
    volumes: &[ObjectRef],
) -> Verdict {
    let snapshot = situation.snapshot;
    if let Some(gap) = snapshot.gap(Resource::Pods) {
        return Verdict::unknown(format!("pods are unknown ({})", gap.why));
    }
    let name = &old_pod.name;
    let Some(pod) = situation.pod(&PodName(name.clone())) else {
        return Verdict::not_yet(format!("{name} is not created yet"));
    };
    if pod.meta.uid == old_pod.uid {
        return Verdict::not_yet(format!("pod/{name} {}", deletion_progress(situation, pod)));
    }
    let Some(node) = &pod.node else {
        let scheduled = pod.condition("PodScheduled").map(|condition| condition.message.as_str());
        return Verdict::not_yet(format!("{name} is not scheduled yet{}", in_parentheses(scheduled)));
    };
    if node.0 == from.name {
        return Verdict::broken(format!("{name} is on {node} again: another user or controller made it schedulable"));
    }
    if let Some(to) = to.filter(|to| *to != node) {
        return Verdict::broken(format!(
            "{name} is on {node}, not on {to}: another user or controller made it schedulable"
        ));
    }
    if let Some(gap) = snapshot.gap(Resource::Attachments).filter(|_| !volumes.is_empty()) {
        return Verdict::unknown(format!("VolumeAttachments are unknown ({})", gap.why));
    }
    let attached = volumes.iter().map(|volume| is_attachment_moved(snapshot, volume, from, node));
    attached.fold(Verdict::Holds, Verdict::and).and(is_ready_on(pod, node))
}

/// Whether a volume is detached from one node and attached to another.
fn is_attachment_moved(snapshot: &Snapshot, volume: &ObjectRef, from: &ObjectRef, to: &NodeName) -> Verdict {
    let attachment_on = |node: &str| {
        let mut attachments =
            snapshot.attachments.iter().filter(|one| one.volume.as_ref().is_some_and(|it| it.0 == volume.name));
        attachments.find(|one| one.node.0 == node)
    };
    let name = &volume.name;
    if let Some(old) = attachment_on(&from.name) {
        let detail = in_parentheses(old.problem.as_deref());
        return Verdict::not_yet(if old.meta.deleting.is_some() {
            format!("pv/{name} is being detached from {}{detail}", from.name)
        } else {
            format!("pv/{name} is still attached to {}, and not yet to {to} (Multi-Attach){detail}", from.name)
        });
    }
    match attachment_on(to.as_str()) {
        Some(new) if new.attached => Verdict::Holds,
        Some(new) => {
            Verdict::not_yet(format!("pv/{name} is being attached to {to}{}", in_parentheses(new.problem.as_deref())))
        }
        None => Verdict::not_yet(format!("pv/{name} is not attached to {to} yet")),
    }
}

fn is_ready_on(pod: &Pod, node: &NodeName) -> Verdict {
    if pod.is_ready() {
        return Verdict::Holds;
    }
    let waiting = pod.container_states.iter().find_map(|state| match &state.now {
        Phase::Waiting { reason, .. } => Some(reason.as_str()),
        Phase::Running { .. } | Phase::Ended(_) | Phase::Unknown => None,
    });
    Verdict::not_yet(format!("{} is starting on {node}{}", pod.meta.name, in_parentheses(waiting)))
}

/// A reported reason in parentheses, if there is one.
fn in_parentheses(detail: Option<&str>) -> String {
    detail.filter(|detail| !detail.is_empty()).map(|detail| format!(" ({detail})")).unwrap_or_default()
}
