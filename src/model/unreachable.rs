//! Nodes that are down, and the pods on them.

use jiff::Timestamp;

use super::{Meta, NodeName, Taint, Toleration};

/// The last heartbeat of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    pub node: NodeName,
    /// When its kubelet last renewed its lease, by the clock of the node.
    pub renewed: Option<Timestamp>,
}

/// A pod on a node that is down, in any namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StrandedPod {
    /// Identity, labels, owners.
    pub meta: Meta,
    pub node: NodeName,
    /// The taints that it tolerates.
    pub tolerations: Vec<Toleration>,
}

impl StrandedPod {
    /// Whether it tolerates a taint.
    pub fn survives_eviction(&self, taint: &Taint) -> bool {
        self.tolerations
            .iter()
            .any(|toleration| toleration.covers(taint))
    }
}
