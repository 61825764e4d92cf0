//! Nodes.

use itertools::Itertools;
use ring::digest::{SHA256, digest};

use super::{Condition, Meta, NodeName};

/// The label with a node's zone.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// The label that local volumes select their node by.
pub const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

/// The prefix of the taint that reserves the target node of a migration for its member. The run ID
/// is appended, because a node has each key only once, and several members may be migrated to it at
/// the same time.
pub const RELOCATION_TAINT: &str = "kubectl-stateful.io/migrating-";

/// The value of the taints of migrations, which identifies their StatefulSet even after it was
/// recreated. The hash is cryptographic, because a tenant chooses the name.
pub fn relocation_taint_value(namespace: &super::Namespace, workload: &str) -> String {
    let hash = digest(&SHA256, format!("{namespace}.{workload}").as_bytes());
    format!("{:02x}", hash.as_ref().iter().take(16).format(""))
}

/// The taint of a node that was shut down. Kubernetes then force-deletes its pods and detaches
/// their volumes.
pub const OUT_OF_SERVICE_TAINT: &str = "node.kubernetes.io/out-of-service";

/// The value of that taint if this program has added it; Kubernetes needs only the key. The labels
/// stay if a user removes the taint, so they count only together with this value.
pub const OUT_OF_SERVICE_VALUE: &str = "kubectl-stateful";

/// The labels that `migrate` adds with this taint: the namespace and the pod of the member that is
/// migrated.
pub const OUT_OF_SERVICE_LABELS: [&str; 2] = [
    "kubectl-stateful.io/out-of-service-in",
    "kubectl-stateful.io/out-of-service-for",
];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Identity and labels.
    pub meta: Meta,
    /// Whether it is cordoned.
    pub unschedulable: bool,
    pub taints: Vec<Taint>,
    /// The resources for all its pods together.
    pub allocatable: super::Amounts,
    /// The conditions of its status.
    pub conditions: Vec<Condition>,
}

impl NodeName {
    /// Takes `node/NAME` too, as `kubectl get nodes -o name` prints it.
    pub fn typed(word: &str) -> Self {
        word.strip_prefix("node/").unwrap_or(word).into()
    }
}

impl Node {
    pub fn name(&self) -> NodeName {
        NodeName(self.meta.name.clone())
    }

    pub fn zone(&self) -> Option<&str> {
        self.meta.labels.get(ZONE_LABEL).map(String::as_str)
    }

    /// Its `Ready` condition.
    pub fn readiness(&self) -> Option<&Condition> {
        self.conditions
            .iter()
            .find(|condition| condition.kind == "Ready")
    }

    /// Whether it has the out-of-service taint.
    pub fn is_out_of_service(&self) -> bool {
        self.taints
            .iter()
            .any(|taint| taint.key == OUT_OF_SERVICE_TAINT && taint.effect == "NoExecute")
    }

    /// The namespace and the pod for which `migrate` added the out-of-service taint.
    pub fn out_of_service_for(&self) -> Option<(&str, &str)> {
        let is_own = |taint: &Taint| {
            taint.key == OUT_OF_SERVICE_TAINT && taint.value == OUT_OF_SERVICE_VALUE
        };
        if !self.taints.iter().any(is_own) {
            return None;
        }
        let [namespace, pod] =
            OUT_OF_SERVICE_LABELS.map(|label| self.meta.labels.get(label).map(String::as_str));
        namespace.zip(pod)
    }

    /// Whether it is `Ready`. A node whose kubelet does not respond is not.
    pub fn is_ready(&self) -> bool {
        self.readiness().is_some_and(|ready| ready.status == "True")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Taint {
    pub key: String,
    pub value: String,
    /// `NoSchedule`, `PreferNoSchedule` or `NoExecute`.
    pub effect: String,
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_value_of_a_taint_is_half_of_a_sha_256() {
        assert_eq!(
            super::relocation_taint_value(&"shop".into(), "db"),
            "e39f88e649d574d946436a6712cbd5c8"
        );
    }
}
