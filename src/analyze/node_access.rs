//! The nodes that a PV's node affinity allows, and their state.

use super::index::Index;
use crate::model::{FENCE_TAINT, Node, NodeTerm, RELOCATION_TAINT, Resource, Volume};

/// The label that local volumes select their node by.
pub(super) const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

/// State of the nodes that a PV is pinned to.
pub(super) enum NodeAccess<'a> {
    /// At least one node can run the pod, the PV is not pinned, or nodes are unknown.
    Available,
    /// No such node exists. Contains what the node affinity asks for.
    Gone(String),
    /// None of them is ready.
    NotReady(Vec<&'a Node>),
    /// All Ready ones are cordoned.
    Cordoned(Vec<&'a Node>),
}

pub(super) fn of<'a>(index: &Index<'a>, volume: &Volume) -> NodeAccess<'a> {
    if volume.node_terms.is_empty() || !index.has_read(Resource::Nodes) {
        return NodeAccess::Available;
    }
    let mut found = Vec::new();
    for node in volume.node_terms.iter().flat_map(|term| matching_nodes(index, term)) {
        if node.is_ready() && !node.unschedulable {
            return NodeAccess::Available;
        }
        found.push(node);
    }
    if found.is_empty() {
        return NodeAccess::Gone(describe_affinity(volume));
    }
    found.sort_by_key(|node| &node.meta.name);
    found.dedup_by_key(|node| &node.meta.name);
    let (ready, down): (Vec<&Node>, Vec<&Node>) = found.into_iter().partition(|node| node.is_ready());
    if ready.is_empty() { NodeAccess::NotReady(down) } else { NodeAccess::Cordoned(ready) }
}

/// The nodes that a PV is pinned to; none for a PV without node affinity.
pub(super) fn candidates<'a, 'b>(index: &'b Index<'a>, volume: &'b Volume) -> impl Iterator<Item = &'a Node> + 'b {
    volume.node_terms.iter().flat_map(|term| matching_nodes(index, term))
}

/// Names the migration or failover that blocks a node with a taint.
pub(super) fn blocking_run(node: &Node) -> Option<String> {
    node.taints.iter().find_map(|taint| match taint.key.strip_prefix(RELOCATION_TAINT) {
        Some(run) => Some(format!("migrate run {run}")),
        None => taint.key.starts_with(FENCE_TAINT).then(|| format!("the failover from {}", taint.value)),
    })
}

/// The node that a PV is pinned to, if only one can use it: its name if the node exists, else the value in the node affinity.
///
/// Each driver has its own label for that (`openebs.io/nodename`, `topology.topolvm.io/node`), so the nodes decide.
pub(super) fn pinned_node(index: &Index<'_>, volume: &Volume) -> Option<String> {
    let pinned_by = |term: &NodeTerm| {
        let mut single =
            term.labels.iter().chain(&term.fields).filter(|one| one.operator == "In" && one.values.len() == 1);
        let requirement = single.find(|one| names_one_node(index, &one.key, &one.values[0]))?;
        let existing = matching_nodes(index, term).next();
        Some(existing.map_or(&requirement.values[0], |node| &node.meta.name).clone())
    };
    let (first, others) = volume.node_terms.split_first()?;
    pinned_by(first).filter(|node| others.iter().all(|term| pinned_by(term).as_ref() == Some(node)))
}

/// Whether a label selects a single node, which may be gone.
fn names_one_node(index: &Index<'_>, key: &str, value: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or_default();
    match index.nodes_with_label(key, value) {
        [_, _, ..] => false,
        _ if is_node_key(key) => true,
        // A zone with one node can get another one at any time.
        _ if name.ends_with("zone") || name.ends_with("region") || name.ends_with("zone-id") => false,
        [_] => true,
        [] => index.nodes().any(|node| node.meta.labels.get(key) == Some(&node.meta.name)),
    }
}

/// Whether the key of a label or field is one by which known drivers name a node.
fn is_node_key(key: &str) -> bool {
    matches!(key.rsplit('/').next(), Some("metadata.name" | "hostname" | "node" | "nodename" | "nodeid"))
}

/// The nodes that match a term, found by index: comparing every node with every volume would be too slow with 1,000
/// nodes and 10,000 volumes.
fn matching_nodes<'a, 'b>(index: &'b Index<'a>, term: &'b NodeTerm) -> Box<dyn Iterator<Item = &'a Node> + 'b> {
    let by_name = term.fields.iter().find(|field| field.operator == "In" && field.key == "metadata.name");
    let by_label = term.labels.iter().find(|label| label.operator == "In");
    let holds = move |node: &&Node| term.matches(node);
    match (by_name, by_label) {
        (Some(field), _) => Box::new(field.values.iter().filter_map(|name| index.node(name)).filter(holds)),
        (None, Some(label)) => {
            let nodes = label.values.iter().flat_map(|value| index.nodes_with_label(&label.key, value)).copied();
            Box::new(nodes.filter(holds))
        }
        (None, None) => Box::new(index.nodes().filter(holds)),
    }
}

/// The node affinity in words: "node/node-1", or "nodes with zone In c".
pub(super) fn describe_affinity(volume: &Volume) -> String {
    let requirements = volume.node_terms.iter().flat_map(|term| term.labels.iter().chain(&term.fields));
    let mut parts: Vec<String> = requirements
        .map(|requirement| {
            let values = requirement.values.join(" or ");
            if is_node_key(&requirement.key) {
                format!("node/{values}")
            } else {
                format!("nodes with {} {} {values}", requirement.key, requirement.operator)
            }
        })
        .collect();
    parts.dedup();
    parts.join(", ")
}
