//! Nodes that are down, and the pods on them.

use jiff::Timestamp;

use super::{ClaimName, Meta, NodeName, OUT_OF_SERVICE_TAINT, SchedulingRules, Taint, Volume};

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
    /// Where its next pod may run.
    pub scheduling: SchedulingRules,
    pub claims: Vec<ClaimName>,
}

impl StrandedPod {
    /// Whether it tolerates a taint.
    pub fn survives_eviction(&self, taint: &Taint) -> bool {
        self.scheduling.tolerates(taint)
    }

    pub fn is_of_stateful_set(&self) -> bool {
        let owner = self.meta.controller();
        owner.is_some_and(|owner| owner.kind == "StatefulSet")
    }

    /// Whether a PV is bound to one of its PVCs.
    pub fn mounts(&self, volume: &Volume) -> bool {
        volume.phase == "Bound"
            && volume.claim.as_ref().is_some_and(|claim| {
                claim.namespace == self.meta.namespace && self.claims.contains(&claim.name)
            })
    }
}

impl Taint {
    /// The taint for a node that is off.
    pub fn out_of_service() -> Self {
        Self {
            key: OUT_OF_SERVICE_TAINT.to_owned(),
            value: String::new(),
            effect: "NoExecute".to_owned(),
        }
    }
}
