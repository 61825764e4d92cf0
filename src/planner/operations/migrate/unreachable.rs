//! Whether a node that is not ready could be off: it has sent no heartbeat for a while.

use jiff::Timestamp;

use super::MemberVolumes;
use crate::analyze::facts::unpinned::check_neighbours;
use crate::model::{
    Node, OUT_OF_SERVICE_TAINT, Objection, ObjectionKind, Resource, Rule, Taint, Verdict,
};
use crate::phrase::{kubectl, text};
use crate::plan::{ObjectRef, ask_for_pods_role};
use crate::planner::Situation;
use crate::planner::parts::access;

/// Time without a heartbeat after which a node is considered powered off, in seconds. Its kubelet
/// renews its lease every 10 s; after 40 to 50 s without renewal, Kubernetes marks the node as not
/// ready.
/// <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>
const UNREACHABLE_SECONDS: i64 = 60;

/// The time of a node's last heartbeat, by its own clock.
pub(super) fn last_heartbeat(situation: &Situation<'_>, node: &Node) -> Option<Timestamp> {
    let lease = situation
        .snapshot
        .heartbeats
        .iter()
        .find(|heartbeat| heartbeat.node.0 == node.meta.name);
    lease.and_then(|heartbeat| heartbeat.renewed)
}

/// The seconds since a heartbeat.
pub(super) fn unreachable_seconds(situation: &Situation<'_>, since: Timestamp) -> i64 {
    situation.snapshot.taken_at.duration_since(since).as_secs()
}

/// Reasons not to add the out-of-service taint to the member's node.
pub(super) fn objections(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Objection> {
    let mut objections = Vec::new();
    let rules = &situation.workload.template.scheduling;
    if rules.tolerates(&Taint::out_of_service()) {
        let rule = "the taint must delete the pod";
        objections.push(
            Rule::Fence
                .permanent(format!("the pods tolerate {OUT_OF_SERVICE_TAINT}"))
                .requirement(rule),
        );
    }

    // The node already has the taint.
    if member.node.is_out_of_service() {
        return objections;
    }

    objections.extend(check_node_off(situation, member.node));
    objections.extend(check_neighbours(situation.snapshot, member.node, |pod| {
        pod.meta.uid == member.pod.uid
    }));
    if let Some(gap) = situation.snapshot.gap(Resource::StrandedPods) {
        let reason = format!(
            "the pods on {} are unknown ({})",
            member.node.meta.name, gap.why
        );
        let rule = "all pods that the taint deletes must be known";
        let objection = Rule::NotRead.unknown(reason).requirement(rule);
        objections.push(access::with_role(objection, gap, ask_for_pods_role()));
    }
    objections
}

/// Reasons why a node may still be running.
fn check_node_off(situation: &Situation<'_>, node: &Node) -> Option<Objection> {
    let name = &node.meta.name;
    let objection = |kind, reason: String, rule: &str| {
        Some(Rule::Node.objection(kind, reason).requirement(rule))
    };
    let rule = "volumes are force-detached only if the node is powered off";
    let readiness = node.readiness().filter(|ready| ready.status != "Unknown");
    if let Some(ready) = readiness {
        let reason = format!(
            "the kubelet of {name} reports that it is not ready ({})",
            ready.reason
        );
        return objection(ObjectionKind::Transient, reason, rule).map(|objection| {
            objection.fix(text!(
                "fix {name}, or power it off: {}",
                kubectl("describe node {}", &[&name])
            ))
        });
    }

    if let Some(gap) = situation.snapshot.gap(Resource::Heartbeats) {
        return objection(
            ObjectionKind::Unknown,
            format!("the last heartbeat of {name} is unknown ({})", gap.why),
            rule,
        )
        .map(|objection| access::with_role(objection, gap, ask_for_pods_role()));
    }

    let Some(since) = last_heartbeat(situation, node) else {
        return objection(
            ObjectionKind::Unknown,
            format!("the last heartbeat of {name} is unknown (it has no lease)"),
            rule,
        );
    };

    let seconds = unreachable_seconds(situation, since);
    if seconds >= UNREACHABLE_SECONDS {
        return None;
    }

    let reason = format!("the last heartbeat of {name} was {} s ago", seconds.max(0));
    let rule = format!(
        "a node is considered powered off after {UNREACHABLE_SECONDS} s without a heartbeat"
    );
    let hint = format!(
        "power it off, and try again in {} s",
        UNREACHABLE_SECONDS - seconds.max(0)
    );
    objection(ObjectionKind::Transient, reason, &rule).map(|objection| objection.fix(hint))
}

/// Whether a node has sent no heartbeat since the plan was made. The times are only compared for
/// equality, so clocks do not matter.
pub(in crate::planner) fn is_unreachable(
    situation: &Situation<'_>,
    node_ref: &ObjectRef,
    since: Timestamp,
) -> Verdict {
    let snapshot = situation.snapshot;
    let name = &node_ref.name;
    for resource in [Resource::Nodes, Resource::Heartbeats] {
        if let Some(gap) = snapshot.gap(resource) {
            return Verdict::unknown(format!(
                "the last heartbeat of {name} is unknown ({})",
                gap.why
            ));
        }
    }

    let Some(node) = snapshot
        .nodes
        .iter()
        .find(|node| node.meta.uid == node_ref.uid)
    else {
        return Verdict::broken(format!("node/{name} no longer exists"));
    };
    if node.is_ready() {
        return Verdict::broken(format!("node/{name} is ready: it is not off"));
    }

    match last_heartbeat(situation, node) {
        Some(now) if now == since => Verdict::Passes,
        Some(_) => Verdict::broken(format!("node/{name} has sent a heartbeat: it is not off")),
        None => Verdict::unknown(format!(
            "the last heartbeat of {name} is unknown (it has no lease)"
        )),
    }
}
