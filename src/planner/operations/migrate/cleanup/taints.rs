//! Removes the out-of-service taints of migrations, once their nodes are back.

use super::Leftover;
use crate::model::{Node, Objection, ObjectionKind, PodName, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::{AppliedWhen, Check, Effect, NodeIs, ObjectRef, Step, Timeout, Undo, When};
use crate::planner::Situation;

/// How long a node must be ready before its taint is removed, in seconds. Its kubelet needs this
/// time to stop its old pods.
const MIN_NODE_READY_SECONDS: i64 = 60;

pub(super) fn leftover(situation: &Situation<'_>, member: &PodName, node: &Node) -> Leftover {
    let name = &node.meta.name;
    let mut leftover = Leftover::new(
        format!("the taint of node/{name}"),
        member,
        remove_taint_step(node, member),
    );
    // The step waits for a node that has only just returned.
    let has_returned =
        node.is_ready() && node.readiness().is_some_and(|ready| ready.since.is_some());
    if !has_returned {
        leftover
            .objections
            .extend(check_node_stable(situation, &node.meta.uid));
    }
    leftover.wait = Some(text!(
        "the run waits until {name} has been Ready for a minute"
    ));
    leftover
}

/// The nodes that have the out-of-service taint because of this member.
pub(super) fn tainted_nodes<'s>(situation: &'s Situation<'_>, member: &PodName) -> Vec<&'s Node> {
    let member_key = (situation.workload.meta.namespace.as_str(), member.as_str());
    situation
        .snapshot
        .nodes
        .iter()
        .filter(|node| node.out_of_service_for() == Some(member_key))
        .collect()
}

/// Refuses to remove the taint of a node that has not been ready for long enough.
pub(in crate::planner) fn check_node_stable(
    situation: &Situation<'_>,
    uid: &crate::model::Uid,
) -> Option<Objection> {
    let Some(node) = situation
        .snapshot
        .nodes
        .iter()
        .find(|node| node.meta.uid == *uid)
    else {
        return Some(
            Rule::Node
                .permanent("the node was deleted")
                .requirement("it must be Ready"),
        );
    };

    let name = &node.meta.name;
    let rule = format!(
        "the node must be Ready for {MIN_NODE_READY_SECONDS} s, so that its kubelet can stop its \
         old pods"
    );
    let objection = |kind, reason: String| {
        Rule::Node
            .objection(kind, reason)
            .requirement(rule.as_str())
    };
    if !node.is_ready() {
        return Some(
            objection(ObjectionKind::Transient, format!("node/{name} is NotReady")).fix(text!(
                "wait for it; only if its machine never returns, {}",
                kubectl("delete node {}", &[name])
            )),
        );
    }

    let Some(since) = node.readiness().and_then(|ready| ready.since) else {
        return Some(objection(
            ObjectionKind::Unknown,
            format!("it is unknown how long node/{name} has been ready"),
        ));
    };

    let seconds = situation.snapshot.taken_at.duration_since(since).as_secs();
    let reason = format!("node/{name} has been ready for {seconds} of {MIN_NODE_READY_SECONDS} s");
    (seconds < MIN_NODE_READY_SECONDS).then(|| objection(ObjectionKind::Transient, reason))
}

/// Removes the taint of a node that is back, after waiting until it is stable.
fn remove_taint_step(node: &Node, member: &PodName) -> Step {
    let node = ObjectRef::of(&node.meta);
    let untainted = Check::Node(node.clone(), NodeIs::OutOfService(false));
    Step {
        when: When::Always,
        requires: vec![Check::Node(node.clone(), NodeIs::Stable)],
        effect: Effect::OutOfService {
            node: node.clone(),
            tainted: false,
            member: member.clone(),
        },
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![untainted],
        undo: Undo::NotNeeded {
            why: format!("node/{} is back", node.name),
        },
        timeout: Timeout::seconds(3 * 60),
    }
}
