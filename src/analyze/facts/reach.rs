//! Where a volume can be used: its node affinity compared with the nodes.

use std::collections::HashMap;

use itertools::Itertools;

use crate::model::{CsiNode, Node, NodeTerm, RELOCATION_TAINT, SchedulingRules, Snapshot, Volume};

/// Where a volume can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach<'a> {
    /// On one node only. If that no longer exists, this is its name in the node affinity.
    Node(&'a str),
    /// On the nodes of one zone.
    Zone(&'a str),
    /// On another selection of nodes.
    SomeNodes,
    Anywhere,
    /// Several nodes can mount it, but each as a directory of its own: a hostPath that nothing pins
    /// to the node with its data.
    Unpinned,
    /// There is no PV, or it was not read.
    Unknown,
}

impl<'a> Reach<'a> {
    /// The node that the volume is pinned to, if only one can use it.
    pub fn node(self) -> Option<&'a str> {
        if let Self::Node(name) = self {
            Some(name)
        } else {
            None
        }
    }
}

/// The state of the nodes that can use a volume.
pub(crate) enum NodeAccess<'a> {
    /// At least one of them can run the pod, or the volume can be used anywhere.
    Available,
    /// No such node exists.
    Gone,
    /// None of them is ready.
    NotReady(Vec<&'a Node>),
    /// All Ready ones are cordoned.
    Cordoned(Vec<&'a Node>),
}

/// The nodes by their names and labels: comparing every node with every volume would be too slow
/// with 1,000 nodes and 10,000 volumes.
pub struct NodeIndex<'a> {
    all: &'a [Node],
    by_name: HashMap<&'a str, &'a Node>,
    /// By key, then by value: two maps, so that labels with any lifetime can be looked up.
    by_label: HashMap<&'a str, HashMap<&'a str, Vec<&'a Node>>>,
    /// Empty if the CSINodes were not read.
    csi_nodes: HashMap<&'a str, &'a CsiNode>,
}

impl<'a> NodeIndex<'a> {
    pub fn new(snapshot: &'a Snapshot) -> Self {
        let all = &snapshot.nodes;
        let csi_nodes = snapshot.csi_nodes.iter();
        let mut by_label: HashMap<_, HashMap<_, Vec<_>>> = HashMap::new();
        for node in all {
            for (key, value) in &node.meta.labels {
                by_label
                    .entry(key.as_str())
                    .or_default()
                    .entry(value.as_str())
                    .or_default()
                    .push(node);
            }
        }
        Self {
            all,
            by_name: all
                .iter()
                .map(|node| (node.meta.name.as_str(), node))
                .collect(),
            by_label,
            csi_nodes: csi_nodes.map(|one| (one.meta.name.as_str(), one)).collect(),
        }
    }

    /// Each driver has its own label for a node (`openebs.io/nodename`,
    /// `topology.topolvm.io/node`), so the nodes decide.
    pub fn reach(&self, volume: &'a Volume) -> Reach<'a> {
        let terms = volume.node_terms.iter();
        let reach = terms
            .map(|term| self.reach_of_term(volume, term))
            .all_equal_value()
            .unwrap_or_else(|differing| differing.0.map_or(Reach::Anywhere, |_| Reach::SomeNodes));
        if volume.source == "hostPath" && reach.node().is_none() {
            return Reach::Unpinned;
        }
        reach
    }

    fn reach_of_term(&self, volume: &Volume, term: &'a NodeTerm) -> Reach<'a> {
        let single = || {
            let requirements = term
                .labels
                .iter()
                .chain(&term.fields)
                .filter(|one| one.operator == "In");
            requirements.filter_map(|one| {
                Some((
                    one.key.as_str(),
                    one.values.iter().exactly_one().ok()?.as_str(),
                ))
            })
        };
        let names_node = |(key, value): &(&str, &str)| self.names_one_node(volume, key, value);
        if let Some((_, name)) = single().find(names_node) {
            return Reach::Node(
                self.matching(term)
                    .next()
                    .map_or(name, |node| &node.meta.name),
            );
        }
        if let Some((_, zone)) = single().find(|(key, _)| key.ends_with("/zone")) {
            return Reach::Zone(zone);
        }
        match self.matching(term).map(Node::zone).all_equal_value() {
            Ok(Some(zone)) if volume.driver().is_some() => Reach::Zone(zone),
            Ok(_) | Err(_) => Reach::SomeNodes,
        }
    }

    /// Whether a label of a volume's affinity selects a single node, which may be gone.
    fn names_one_node(&self, volume: &Volume, key: &str, value: &str) -> bool {
        match self.with_label(key, value) {
            [_, _, ..] => false,
            _ if is_node_key(key) => true,
            // A zone with one node can get another one at any time.
            _ if ["zone", "region", "zone-id"]
                .iter()
                .any(|end| key.ends_with(end)) =>
            {
                false
            }
            [node] => self.is_identity_of(node, volume, key, value),
            [] => self
                .all
                .iter()
                .any(|node| node.meta.labels.get(key) == Some(&node.meta.name)),
        }
    }

    /// Whether a label that only one node has is the identity of that node. Otherwise it names a
    /// group that has one node for now, whatever a driver calls that.
    fn is_identity_of(&self, node: &Node, volume: &Volume, key: &str, value: &str) -> bool {
        let Some(driver) = volume.driver() else {
            return true;
        };
        let has = |label: &str| node.meta.labels.get(label).is_some_and(|own| own == value);
        if node.meta.name == value || has("kubernetes.io/hostname") {
            return true;
        }
        let csi_node = self.csi_nodes.get(node.meta.name.as_str());
        let mut drivers = csi_node.into_iter().flat_map(|one| &one.drivers);
        if let Some(installed) = drivers.find(|one| one.name == driver)
            && !installed.node_id.is_empty()
        {
            return installed.node_id == value;
        }
        // Without the CSINode, the label counts as an identity unless the nodes show otherwise.
        let is_location = node.zone() == Some(value) || has("topology.kubernetes.io/region");
        !is_location && self.by_label[key].values().all(|nodes| nodes.len() == 1)
    }

    /// Whether a volume is on no node: any node can mount it, or any node of a zone, also a future
    /// one.
    pub(crate) fn is_on_network(&self, volume: &Volume) -> bool {
        let is_of_group = |term: &NodeTerm| {
            let names_nodes = term.labels.iter().any(|label| {
                let mut values = label.values.iter();
                is_node_key(&label.key)
                    || values.any(|value| self.names_one_node(volume, &label.key, value))
            });
            term.fields.is_empty() && !names_nodes
        };
        (volume.driver().is_some() || volume.source == "nfs")
            && volume.node_terms.iter().all(is_of_group)
    }

    /// Whether a pod with this volume can start only on that node: the volume is pinned to it, or
    /// no other node that can attach it accepts pods.
    pub(crate) fn depends_on(&self, volume: &Volume, name: &str) -> bool {
        let is_own = |node: &Node| node.meta.name == name;
        let is_closed = |node: &Node| !node.is_ready() || node.unschedulable;
        self.candidates(volume).any(is_own)
            && self
                .candidates(volume)
                .all(|node| is_own(node) || is_closed(node))
    }

    /// Those of a pod's volumes that its next pod may find empty, because that can get another
    /// node.
    pub(crate) fn left_behind(
        &self,
        rules: &SchedulingRules,
        volumes: &[&'a Volume],
    ) -> Vec<&'a Volume> {
        let mut unpinned = volumes.to_vec();
        unpinned.retain(|volume| self.reach(volume) == Reach::Unpinned);
        if unpinned.is_empty() {
            return unpinned;
        }
        let is_pinned = volumes.iter().any(|one| self.reach(one).node().is_some());
        let mut selected = self.all.iter().filter(|node| rules.selects(node));
        if is_pinned || selected.nth(1).is_none() {
            return Vec::new();
        }
        unpinned
    }

    pub(crate) fn get(&self, name: &str) -> Option<&'a Node> {
        self.by_name.get(name).copied()
    }

    /// The nodes that a PV is pinned to; none for a PV without node affinity.
    pub(crate) fn candidates<'s>(
        &'s self,
        volume: &'s Volume,
    ) -> impl Iterator<Item = &'a Node> + 's {
        volume
            .node_terms
            .iter()
            .flat_map(|term| self.matching(term))
    }

    pub(crate) fn access(&self, volume: &Volume) -> NodeAccess<'a> {
        if volume.node_terms.is_empty()
            || self
                .candidates(volume)
                .any(|node| node.is_ready() && !node.unschedulable)
        {
            return NodeAccess::Available;
        }
        let found = self
            .candidates(volume)
            .unique_by(|node| &node.meta.name)
            .sorted_by_key(|node| &node.meta.name);
        let (ready, down): (Vec<&Node>, Vec<&Node>) = found.partition(|node| node.is_ready());
        match (ready.is_empty(), down.is_empty()) {
            (true, true) => NodeAccess::Gone,
            (true, false) => NodeAccess::NotReady(down),
            (false, _) => NodeAccess::Cordoned(ready),
        }
    }

    fn with_label(&self, key: &str, value: &str) -> &[&'a Node] {
        self.by_label
            .get(key)
            .and_then(|values| values.get(value))
            .map_or(&[], Vec::as_slice)
    }

    fn matching<'s>(&'s self, term: &'s NodeTerm) -> Box<dyn Iterator<Item = &'a Node> + 's> {
        let by_name = term
            .fields
            .iter()
            .find(|field| field.operator == "In" && field.key == "metadata.name");
        let by_label = term.labels.iter().find(|label| label.operator == "In");
        let matches_term = move |node: &&Node| term.matches(node);
        match (by_name, by_label) {
            (Some(field), _) => Box::new(
                field
                    .values
                    .iter()
                    .filter_map(|name| self.get(name))
                    .filter(matches_term),
            ),
            (None, Some(label)) => Box::new(
                label
                    .values
                    .iter()
                    .flat_map(|value| self.with_label(&label.key, value))
                    .copied()
                    .filter(matches_term),
            ),
            (None, None) => Box::new(self.all.iter().filter(matches_term)),
        }
    }
}

/// Names the migration that blocks a node with a taint.
pub(crate) fn blocking_run(node: &Node) -> Option<String> {
    node.taints.iter().find_map(|taint| {
        Some(format!(
            "migrate run {}",
            taint.key.strip_prefix(RELOCATION_TAINT)?
        ))
    })
}

/// Whether the key of a label or field is one by which known drivers name a node.
pub(crate) fn is_node_key(key: &str) -> bool {
    matches!(
        key.rsplit('/').next(),
        Some("metadata.name" | "hostname" | "node" | "nodename" | "nodeid")
    )
}

/// The node affinity in words: "node/node-1", or "nodes with zone In c".
pub(crate) fn describe_affinity(volume: &Volume) -> String {
    let requirements = volume
        .node_terms
        .iter()
        .flat_map(|term| term.labels.iter().chain(&term.fields));
    let mut parts: Vec<String> = requirements
        .map(|requirement| {
            let values = requirement.values.join(" or ");
            if is_node_key(&requirement.key) {
                format!("node/{values}")
            } else {
                format!(
                    "nodes with {} {} {values}",
                    requirement.key, requirement.operator
                )
            }
        })
        .collect();
    parts.dedup();
    parts.join(", ")
}

/// The nodes that a volume is pinned to, "node node-1", if `node` is not among them.
pub(crate) fn volume_nodes_hint(volume: &Volume, node: &Node) -> Option<String> {
    let is_accessible = volume.is_accessible_from(node);
    (!is_accessible).then(|| describe_affinity(volume))
}
