//! Volumes that a scheduled pod cannot use on its node.

use crate::analyze::facts::context::{ClaimContext, OrdinalContext, SetContext};
use crate::analyze::facts::reach::volume_nodes_hint;
use crate::analyze::findings::evidence;
use crate::model::{
    Change, Code, Command, Finding, Node, NodeName, Pod, Remedy, Resource, Severity, Variant, Verb,
};

/// After every move of a pod, detaching and attaching may take this long.
const DETACH_SECONDS: i64 = 120;

pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    for ordinal in context.ordinals.iter().filter(|one| one.is_being_created()) {
        let Some((pod, node)) = ordinal.pod.and_then(|pod| Some((pod, pod.node.as_ref()?))) else {
            continue;
        };
        let is_overdue = context
            .index
            .seconds_since(pod.meta.created)
            .is_none_or(|age| age >= DETACH_SECONDS);
        for pvc in ordinal.claims.iter().filter(|_| is_overdue) {
            findings.extend(
                check_affinity(context, ordinal, pvc)
                    .or_else(|| check_attachments(context, pod, node, pvc)),
            );
        }
    }
}

fn check_affinity(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
) -> Option<Finding> {
    let node = ordinal.node?;
    let pinned_to = volume_nodes_hint(pvc.volume?, node)?;
    let predicate = format!(
        "is pinned to {pinned_to}, but {} is on node/{}",
        ordinal.name, node.meta.name
    );
    Some(
        Finding::new(
            Severity::Warning,
            Code::VolumeOnOtherNode,
            &pvc.name,
            predicate,
        )
        .why("the pod cannot mount it there, and is never moved")
        .option(
            "delete the pod, which has not started: the new one is scheduled on the node of its \
             volume",
            context.change(Change::DeletePod(ordinal.name.clone())),
        ),
    )
}

fn check_attachments<'a>(
    context: &SetContext<'a>,
    pod: &'a Pod,
    node: &NodeName,
    pvc: &ClaimContext<'_>,
) -> Option<Finding> {
    let attachments = context.index.attachments(&pvc.volume?.meta.name);
    let finding = |predicate| {
        Finding::new(
            Severity::Warning,
            Code::VolumeNotAttached,
            &pvc.name,
            predicate,
        )
    };
    let own = attachments.iter().find(|one| one.node == *node);
    if own.is_some_and(|own| own.attached) {
        return None;
    }
    let is_shared = pvc
        .claim?
        .access_modes
        .iter()
        .any(|mode| mode.ends_with("Many"));
    let Some(other) = attachments
        .iter()
        .find(|one| one.node != *node && one.attached && !is_shared)
    else {
        let (own, problem) = own.and_then(|own| Some((own, own.problem.as_ref()?)))?;
        let predicate = format!("cannot be attached to node/{node}");
        return Some(finding(predicate).evidence(problem).next(Command::read(
            Verb::Describe,
            "volumeattachment {}",
            &[&own.meta.name],
        )));
    };
    let old = &other.node;
    let finding = finding(format!("is still attached to node/{old}"))
        .optional_evidence(other.problem.as_ref())
        .variant(Variant::AttachedElsewhere)
        .why(format!(
            "only one node can use it, so its pod cannot start on {node} (Multi-Attach)"
        ));
    let host = context.index.node(old.as_str());
    Some(
        if host.is_none() && context.index.has_read(Resource::Nodes) {
            finding.option(
                format!(
                    "{old} no longer exists: if its machine is off, detach the disk at the \
                     provider, then remove the finalizer of the attachment"
                ),
                Command::read(Verb::Describe, "volumeattachment {}", &[&other.meta.name]),
            )
        } else if host.is_none_or(Node::is_ready) && other.meta.deleting.is_some() {
            finding.option(
                "it is being detached: wait, or correct the error of the driver",
                Command::read(Verb::Describe, "volumeattachment {}", &[&other.meta.name]),
            )
        } else if let Some(user) =
            other_user(context, pod, pvc, old).filter(|_| host.is_none_or(Node::is_ready))
        {
            finding.option(
                format!("{user} uses it there: wait until that pod has ended, or stop it"),
                context.read(Verb::Describe, "pod {}", &[&user]),
            )
        } else if host.is_none_or(Node::is_ready) {
            finding
                .option(
                    format!("find a pod on {old} that still uses it"),
                    Command::read(
                        Verb::Get,
                        "pods -A --field-selector spec.nodeName={}",
                        &[old],
                    ),
                )
                .remedy(
                    Remedy::new(
                        format!("only if {old} no longer has it mounted, detach it"),
                        context.change(Change::DeleteAttachment(other.meta.name.clone())),
                    )
                    .remark("otherwise its file system is damaged"),
                )
        } else if host.is_some_and(Node::is_out_of_service) {
            finding.option(
                format!("{old} is marked out of service: wait until it is detached"),
                Command::read(Verb::Describe, "volumeattachment {}", &[&other.meta.name]),
            )
        } else {
            finding
                .option(
                    format!("bring {old} back: it is NotReady"),
                    Command::read(Verb::Describe, "node {}", &[old]),
                )
                .option(
                    "only if that machine is certainly powered off, mark it out of service, which \
                     detaches its volumes",
                    context.change(Change::MarkOutOfService(old.clone())),
                )
        },
    )
}

/// The name of another pod that uses a PVC on a node. Only the pods of StatefulSets are read, but
/// an event names the others.
fn other_user<'a>(
    context: &SetContext<'a>,
    pod: &'a Pod,
    pvc: &ClaimContext<'_>,
    node: &NodeName,
) -> Option<String> {
    let users = context.index.users(context.namespace(), pvc.name.as_str());
    let user = users
        .iter()
        .find(|user| user.node.as_ref() == Some(node) && user.phase == "Running");
    user.map(|user| user.meta.name.clone()).or_else(|| {
        let event = evidence::start_failure(context.index, pod)?;
        Some(
            event
                .split_once("already used by pod(s) ")?
                .1
                .split([',', ' '])
                .next()?
                .to_owned(),
        )
    })
}
