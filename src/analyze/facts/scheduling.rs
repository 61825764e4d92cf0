//! Approximates the scheduler: why a node cannot run a pod of a StatefulSet, apart from its volumes
//! and the requests of other pods.

use std::fmt;

use super::index::in_namespace;
use crate::model::{Amounts, Node, NodeName, Pod, PodName, Snapshot, Taint, Workload};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Conflict<'a> {
    NotReady,
    Cordoned,
    Deleting,
    Taint(&'a Taint),
    NotSelected,
    /// With this pod, in the nodes with the same value of this label.
    AntiAffinity {
        pod: &'a str,
        topology: &'a str,
    },
    /// Even the empty node would have too little of this resource.
    TooSmall(&'static str),
}

impl fmt::Display for Conflict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotReady => f.write_str("NotReady"),
            Self::Cordoned => f.write_str("cordoned"),
            Self::Deleting => f.write_str("being deleted"),
            Self::Taint(taint) => write!(f, "taint {} ({})", taint.key, taint.effect),
            Self::NotSelected => f.write_str("does not match the pod's node selector or affinity"),
            Self::AntiAffinity { pod, topology } => {
                write!(
                    f,
                    "{pod} runs there, which violates the pod's anti-affinity ({topology})"
                )
            }
            Self::TooSmall(resource) => {
                write!(f, "less allocatable {resource} than the pod requests")
            }
        }
    }
}

/// The conflicts with a node once the `leaving` members have stopped.
pub fn conflicts<'a>(
    snapshot: &'a Snapshot,
    set: &'a Workload,
    node: &'a Node,
    leaving: &[&PodName],
) -> Vec<Conflict<'a>> {
    let rules = &set.template.scheduling;
    let mut found = Vec::new();
    found.extend((!node.is_ready()).then_some(Conflict::NotReady));
    found.extend(node.unschedulable.then_some(Conflict::Cordoned));
    found.extend(node.meta.deleting.map(|_| Conflict::Deleting));
    // Kubernetes adds these taints to nodes that are NotReady or cordoned.
    let is_implied = |key: &str| {
        key.starts_with("node.kubernetes.io/") && (node.unschedulable || !node.is_ready())
    };
    found.extend(
        node.taints
            .iter()
            .filter(|one| !rules.tolerates(one) && !is_implied(&one.key))
            .map(Conflict::Taint),
    );
    found.extend((!rules.selects(node)).then_some(Conflict::NotSelected));
    found.extend(anti_affinity(snapshot, set, node, leaving));
    let exceeds = |of: fn(Amounts) -> Option<u64>| {
        of(node.allocatable).is_some_and(|all| of(set.template.requests) > Some(all))
    };
    found.extend(exceeds(|amounts| amounts.millicores).then_some(Conflict::TooSmall("CPU")));
    found.extend(exceeds(|amounts| amounts.memory_bytes).then_some(Conflict::TooSmall("memory")));
    found
}

fn anti_affinity<'a>(
    snapshot: &'a Snapshot,
    set: &'a Workload,
    node: &Node,
    leaving: &[&PodName],
) -> Option<Conflict<'a>> {
    let neighbours = in_namespace(&snapshot.pods, set.meta.namespace.as_str(), |pod| &pod.meta);
    set.template
        .scheduling
        .anti_affinity
        .iter()
        .find_map(|term| {
            let value = node.meta.labels.get(&term.topology)?;
            let in_same_domain = |name: &NodeName| {
                snapshot.nodes.iter().any(|one| {
                    one.meta.name == name.0 && one.meta.labels.get(&term.topology) == Some(value)
                })
            };
            let is_other = |pod: &&Pod| {
                term.from.matches(&pod.meta.labels)
                    && !leaving.contains(&&pod.name())
                    && !pod.has_ended()
            };
            let other = neighbours
                .iter()
                .filter(is_other)
                .find(|pod| pod.node.as_ref().is_some_and(in_same_domain))?;
            Some(Conflict::AntiAffinity {
                pod: &other.meta.name,
                topology: &term.topology,
            })
        })
}
