//! Nodes that are Ready again but still tainted as out of service.

use super::context::SetContext;
use super::findings::{Findings, Kind, ObjectFinding};
use super::node_access;
use crate::model::{Code, Node, OUT_OF_SERVICE_TAINT, Resource, Severity};
use crate::phrase::kubectl;

/// Reports such nodes if `migrate` tainted them for this StatefulSet, or if one of its volumes is pinned to them.
pub(super) fn find(context: &SetContext<'_>, findings: &mut Findings) {
    if !context.index.has_read(Resource::Nodes) {
        return;
    }
    for node in context.index.nodes().filter(|node| node.is_out_of_service() && node.is_ready()) {
        findings.add_optional(leftover_taint(context, node));
    }
}

fn leftover_taint(context: &SetContext<'_>, node: &Node) -> Option<ObjectFinding> {
    let name = node.meta.name.as_str();
    let (since_note, next) = match node.out_of_service_for() {
        Some((namespace, pod)) if namespace == context.namespace() && context.workload.ordinal_of(pod).is_some() => (
            format!(" since {pod} was migrated off it"),
            kubectl("stateful migrate {} --finish -n {}", &[&pod, &namespace]),
        ),
        Some(_) | None if pins_volume(context, name) => {
            (String::new(), kubectl("taint nodes {} {}:NoExecute-", &[&name, &OUT_OF_SERVICE_TAINT]))
        }
        Some(_) | None => return None,
    };
    Some(
        ObjectFinding::new(
            Severity::Warning,
            Code::NodeOutOfService,
            Kind::Node,
            name,
            format!("is Ready but still marked out of service{since_note}"),
        )
        .why("no pods run there until the taint is removed")
        .next(next),
    )
}

/// Whether a volume of the StatefulSet is pinned to the node.
fn pins_volume(context: &SetContext<'_>, node: &str) -> bool {
    let volumes = context.ordinals.iter().flat_map(|ordinal| &ordinal.claims).filter_map(|pvc| pvc.volume);
    volumes.filter_map(|volume| node_access::pinned_node(context.index, volume)).any(|pinned_to| pinned_to == node)
}
