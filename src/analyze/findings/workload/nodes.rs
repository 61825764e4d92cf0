//! Findings about the nodes that have pods or volumes of a StatefulSet.

use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::analyze::names;
use crate::model::{Change, Code, Finding, Node, Request, Resource, Severity};
use crate::phrase;

/// The conditions under which the kubelet evicts pods, and those of the node problem detector.
const PRESSURES: [&str; 5] = [
    "DiskPressure",
    "MemoryPressure",
    "PIDPressure",
    "ReadonlyFilesystem",
    "KernelDeadlock",
];

pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    if !context.index.has_read(Resource::Nodes) {
        return;
    }
    // The finding about a fenced member names its node: the remedies for a node would contradict
    // its own.
    for node in context
        .ordinals
        .iter()
        .filter(|one| !one.is_fenced())
        .filter_map(|ordinal| context.node_of(ordinal))
    {
        findings.extend(if node.is_ready() {
            check_pressure(node)
        } else {
            Some(not_ready(context, node))
        });
    }
    for node in context.index.leftover_out_of_service_nodes() {
        findings.extend(leftover_taint(context, node));
    }
}

/// `has been NotReady for 42m`, for the node that failed last.
pub(crate) fn down_since(context: &SetContext<'_>, nodes: &[&Node]) -> String {
    let since = nodes
        .iter()
        .filter_map(|node| context.index.seconds_since(node.readiness()?.since))
        .min();
    since.map_or_else(
        || "is NotReady".to_owned(),
        |seconds| format!("has been NotReady for {}", phrase::duration(seconds)),
    )
}

/// "4 of 4" if so many nodes of the cluster are not ready that separate failures are unlikely.
pub(crate) fn most_down(context: &SetContext<'_>) -> Option<String> {
    let (down, all) = (
        context
            .index
            .nodes()
            .filter(|node| !node.is_ready())
            .count(),
        context.index.nodes().count(),
    );
    (down >= 3 && 4 * down >= 3 * all).then(|| format!("{down} of {all}"))
}

fn not_ready(context: &SetContext<'_>, node: &Node) -> Finding {
    let is_there = |ordinal: &&OrdinalContext<'_>| {
        context
            .node_of(ordinal)
            .is_some_and(|one| one.meta.name == node.meta.name)
    };
    let ordinals: Vec<&OrdinalContext<'_>> = context.ordinals.iter().filter(is_there).collect();
    let members = names::list(
        &ordinals
            .iter()
            .map(|ordinal| ordinal.name.to_string())
            .collect::<Vec<_>>(),
    );
    let why = if ordinals.iter().any(|ordinal| ordinal.pinned_to().is_some()) {
        format!("the data of {members} is on a local volume of this node")
    } else if ordinals.iter().any(|one| one.has_unpinned_directory()) {
        format!("the data of {members} is in a hostPath directory, which no other node has")
    } else {
        format!(
            "Kubernetes does not move {members} to another node until this one is Ready or marked \
             out of service"
        )
    };
    let reported = node
        .readiness()
        .filter(|ready| !ready.message.is_empty())
        .map(|ready| ready.message.to_string());
    Finding::new(
        Severity::Warning,
        Code::NodeNotReady,
        node,
        down_since(context, &[node]),
    )
    .optional_evidence(reported)
    .why(why)
}

fn check_pressure(node: &Node) -> Option<Finding> {
    let pressure = node
        .conditions
        .iter()
        .find(|one| one.status == "True" && PRESSURES.contains(&one.kind.as_str()))?;
    let predicate = format!("has {}", pressure.kind);
    let finding = Finding::new(Severity::Warning, Code::NodePressure, node, predicate);
    Some(finding.why(if pressure.kind.ends_with("Pressure") {
        "the kubelet evicts pods there, and admits no new ones"
    } else {
        ""
    }))
}

/// Reports a Ready node with the out-of-service taint, if `migrate` added it for this StatefulSet,
/// or if a volume is pinned to the node.
fn leftover_taint(context: &SetContext<'_>, node: &Node) -> Option<Finding> {
    let name = node.meta.name.as_str();
    let (since_note, next) = match node.out_of_service_for() {
        Some((namespace, pod))
            if namespace == context.namespace() && context.workload.ordinal_of(pod).is_some() =>
        {
            (
                format!(" since {pod} was migrated off it"),
                context.plugin(Request::Cleanup(context.workload.name())),
            )
        }
        Some(_) | None
            if context
                .ordinals
                .iter()
                .any(|ordinal| ordinal.pinned_to() == Some(name)) =>
        {
            (
                String::new(),
                context.change(Change::ReturnToService(node.name())),
            )
        }
        Some(_) | None => return None,
    };
    Some(
        Finding::new(
            Severity::Warning,
            Code::NodeOutOfService,
            node,
            format!("is Ready but still marked out of service{since_note}"),
        )
        .why("no pods run there until the taint is removed")
        .next(next),
    )
}
