//! Volumes that a scheduled pod cannot use on its node.

use super::context::{ClaimContext, OrdinalContext, SetContext};
use super::evidence;
use super::findings::{Findings, Kind, RawFinding};
use super::report::PodState;
use super::state::CREATING;
use super::volume_nodes_hint;
use crate::model::{Code, Node, NodeName, Pod, Resource, Severity};
use crate::phrase::{self, kubectl};

/// After every move of a pod, detaching and attaching may take this long.
const DETACH_SECONDS: i64 = 120;

pub(super) fn find(context: &SetContext<'_>, findings: &mut Findings) {
    for ordinal in context.ordinals.iter().filter(|one| matches!(&one.state, PodState::Pending(why) if why == CREATING))
    {
        let Some((pod, node)) = ordinal.pod.and_then(|pod| Some((pod, pod.node.as_ref()?))) else { continue };
        let is_overdue = context.index.seconds_since(pod.meta.created).is_none_or(|age| age >= DETACH_SECONDS);
        for pvc in ordinal.claims.iter().filter(|_| is_overdue) {
            findings.add_optional(
                check_affinity(context, ordinal, pvc).or_else(|| check_attachments(context, pod, node, pvc)),
            );
        }
    }
}

fn check_affinity(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
) -> Option<RawFinding> {
    let node = ordinal.node?;
    let pinned_to = volume_nodes_hint(pvc.volume?, node)?;
    let predicate = format!("is pinned to {pinned_to}, but {} is on node/{}", ordinal.name, node.meta.name);
    Some(
        RawFinding::new(Severity::Warning, Code::VolumeOnOtherNode, Kind::Claim, pvc.name.as_str(), predicate)
            .why("the pod cannot mount it there, and is never moved")
            .option(
                "delete the pod, which has not started: the new one is scheduled on the node of its volume",
                context.command("delete pod {}", &[&ordinal.name]),
            ),
    )
}

fn check_attachments<'a>(
    context: &SetContext<'a>,
    pod: &'a Pod,
    node: &NodeName,
    pvc: &ClaimContext<'_>,
) -> Option<RawFinding> {
    let attachments = context.index.attachments(&pvc.volume?.meta.name);
    let finding = |predicate| {
        RawFinding::new(Severity::Warning, Code::VolumeNotAttached, Kind::Claim, pvc.name.as_str(), predicate)
    };
    let own = attachments.iter().find(|one| one.node == *node);
    if own.is_some_and(|own| own.attached) {
        return None;
    }
    let is_shared = pvc.claim?.access_modes.iter().any(|mode| mode.ends_with("Many"));
    let Some(other) = attachments.iter().find(|one| one.node != *node && one.attached && !is_shared) else {
        let (own, problem) = own.and_then(|own| Some((own, own.problem.as_ref()?)))?;
        let predicate = format!("cannot be attached to node/{node}: {}", phrase::clause(problem));
        return Some(finding(predicate).next(kubectl("describe volumeattachment {}", &[&own.meta.name])));
    };
    let old = &other.node;
    let problem = other.problem.as_ref().map(|problem| format!(": {}", phrase::clause(problem))).unwrap_or_default();
    let finding = finding(format!("is still attached to node/{old}{problem}"))
        .why(format!("only one node can use it, so its pod cannot start on {node} (Multi-Attach)"));
    let host = context.index.node(old.as_str());
    Some(if host.is_none() && context.index.has_read(Resource::Nodes) {
        finding.option(
            format!("{old} no longer exists: if its machine is off, detach the disk at the provider, then remove the finalizer of the attachment"),
            kubectl("describe volumeattachment {}", &[&other.meta.name]),
        )
    } else if host.is_none_or(Node::is_ready) && other.meta.deleting.is_some() {
        finding.option(
            "it is being detached: wait, or correct the error of the driver",
            kubectl("describe volumeattachment {}", &[&other.meta.name]),
        )
    } else if let Some(user) = other_user(context, pod, pvc, old).filter(|_| host.is_none_or(Node::is_ready)) {
        finding.option(
            format!("{user} uses it there: wait until that pod has ended, or stop it"),
            context.command("describe pod {}", &[&user]),
        )
    } else if host.is_none_or(Node::is_ready) {
        finding
            .option(
                format!("find a pod on {old} that still uses it"),
                kubectl("get pods -A --field-selector spec.nodeName={}", &[old]),
            )
            .option(
                format!("only if {old} no longer has it mounted, detach it; otherwise its file system is damaged"),
                kubectl("delete volumeattachment {}", &[&other.meta.name]),
            )
    } else {
        finding.option(format!("bring {old} back: it is NotReady"), kubectl("describe node {}", &[old])).option(
            "only if that machine is certainly powered off, mark it out of service, which detaches its volumes",
            kubectl("taint nodes {} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute", &[old]),
        )
    })
}

/// The name of another pod that uses a PVC on a node. Only the pods of StatefulSets are read, but an event names the others.
fn other_user<'a>(context: &SetContext<'a>, pod: &'a Pod, pvc: &ClaimContext<'_>, node: &NodeName) -> Option<String> {
    let users = context.index.users(context.namespace(), pvc.name.as_str());
    let user = users.iter().find(|user| user.node.as_ref() == Some(node) && user.phase == "Running");
    user.map(|user| user.meta.name.clone()).or_else(|| {
        let event = evidence::start_failure(context.index, pod)?;
        Some(event.split_once("already used by pod(s) ")?.1.split([',', ' ']).next()?.to_owned())
    })
}
