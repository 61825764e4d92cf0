//! The scheduling constraints of a pod.

use std::collections::BTreeMap;

use super::{Node, NodeTerm, Selector, Taint};

/// The taint of a cordoned node.
const UNSCHEDULABLE_TAINT: &str = "node.kubernetes.io/unschedulable";

/// The scheduling constraints of a pod, as far as they depend on labels and taints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchedulingRules {
    /// The taints that it tolerates.
    pub tolerations: Vec<Toleration>,
    /// `nodeSelector`: the labels that the node must have.
    pub labels: BTreeMap<String, String>,
    /// Required node affinity: at least one term must match, if there are any.
    pub terms: Vec<NodeTerm>,
    /// Required pod anti-affinity in its own namespace.
    pub anti_affinity: Vec<AntiAffinityTerm>,
    /// The topology spread constraints with `DoNotSchedule`.
    pub spread: Vec<Spread>,
    /// `nodeName`, which bypasses the scheduler.
    pub node_name: Option<String>,
}

/// CPU and memory, each if it is set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amounts {
    pub millicores: Option<u64>,
    pub memory_bytes: Option<u64>,
}

/// How long a container needs its resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// Until the next container starts.
    Init,
    /// As long as the pod runs: an app container or a sidecar.
    Pod,
}

impl Lifetime {
    pub fn of_init_container(restart_policy: &str) -> Self {
        if restart_policy == "Always" {
            Self::Pod
        } else {
            Self::Init
        }
    }
}

/// The most of one resource that the containers of a pod need at one time; `None` without any
/// amounts. They must be in the order in which the containers start.
/// <https://kubernetes.io/docs/concepts/workloads/pods/sidecar-containers/#resource-sharing-within-containers>
pub fn peak_amount(amounts: impl Iterator<Item = (Lifetime, u64)>) -> Option<u64> {
    let mut running = 0;
    let mut peak = None;
    for (lifetime, amount) in amounts {
        let total = amount.saturating_add(running);
        peak = peak.max(Some(total));
        if lifetime == Lifetime::Pod {
            running = total;
        }
    }
    peak
}

/// A pod anti-affinity term.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AntiAffinityTerm {
    /// Selects the pods that it must not share a node or zone with.
    pub from: Selector,
    /// The topology key: the label of a host name or a zone.
    pub topology: String,
}

/// <https://kubernetes.io/docs/concepts/scheduling-eviction/topology-spread-constraints/>
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spread {
    /// The label of nodes whose values are the domains, such as zones.
    pub topology: String,
    /// By how many pods a domain may exceed the emptiest one.
    pub max_skew: usize,
    /// With fewer domains, the emptiest one counts as having no pod.
    pub min_domains: usize,
    /// Selects the pods that count.
    pub selector: Selector,
    /// The labels in which they must also equal the new pod.
    pub same_labels: Vec<String>,
    /// Whether nodes count although the pod's node selector or affinity excludes them.
    pub ignores_affinity: bool,
    /// Whether nodes count although the pod does not tolerate their taints.
    pub ignores_taints: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Toleration {
    /// The taint's key; empty matches every key.
    pub key: String,
    /// `Exists`, or `Equal`, which compares the value; empty means `Equal`.
    pub operator: String,
    /// The taint's value.
    pub value: String,
    /// The taint's effect; empty matches every effect.
    pub effect: String,
}

impl SchedulingRules {
    /// Whether the pod can be scheduled on a node with this taint. `PreferNoSchedule` never
    /// prevents it.
    pub fn tolerates(&self, taint: &Taint) -> bool {
        !matches!(taint.effect.as_str(), "NoSchedule" | "NoExecute")
            || self
                .tolerations
                .iter()
                .any(|toleration| toleration.covers(taint))
    }

    /// Whether the pod can be scheduled on a cordoned node.
    pub fn tolerates_cordon(&self) -> bool {
        let (key, effect) = (UNSCHEDULABLE_TAINT.to_owned(), "NoSchedule".to_owned());
        self.tolerates(&Taint {
            key,
            value: String::new(),
            effect,
        })
    }

    /// Whether a node matches `nodeName`, the node selector and the node affinity.
    pub fn selects(&self, node: &Node) -> bool {
        let labels = &node.meta.labels;
        self.labels
            .iter()
            .all(|(key, value)| labels.get(key) == Some(value))
            && self
                .node_name
                .as_ref()
                .is_none_or(|name| *name == node.meta.name)
            && (self.terms.is_empty() || self.terms.iter().any(|term| term.matches(node)))
    }
}

impl Toleration {
    pub(super) fn covers(&self, taint: &Taint) -> bool {
        let same = |pattern: &str, actual: &str| pattern.is_empty() || pattern == actual;
        let value = match self.operator.as_str() {
            "Exists" => true,
            "" | "Equal" => self.value == taint.value,
            _ => false,
        };
        value && same(&self.effect, &taint.effect) && same(&self.key, &taint.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taint(key: &str, value: &str, effect: &str) -> Taint {
        Taint {
            key: key.to_owned(),
            value: value.to_owned(),
            effect: effect.to_owned(),
        }
    }

    fn rules_with_toleration(
        key: &str,
        operator: &str,
        value: &str,
        effect: &str,
    ) -> SchedulingRules {
        let [key, operator, value, effect] = [key, operator, value, effect].map(str::to_owned);
        SchedulingRules {
            tolerations: vec![Toleration {
                key,
                operator,
                value,
                effect,
            }],
            ..SchedulingRules::default()
        }
    }

    #[test]
    fn a_taint_is_tolerated_only_by_a_matching_toleration() {
        let dedicated = taint("dedicated", "db", "NoSchedule");
        let cases = [
            (SchedulingRules::default(), false),
            (
                rules_with_toleration("dedicated", "Equal", "db", "NoSchedule"),
                true,
            ),
            (rules_with_toleration("dedicated", "", "db", ""), true),
            (
                rules_with_toleration("dedicated", "Equal", "web", ""),
                false,
            ),
            (
                rules_with_toleration("dedicated", "Exists", "", "NoExecute"),
                false,
            ),
            (rules_with_toleration("other", "Exists", "", ""), false),
            (rules_with_toleration("", "Exists", "", ""), true),
            (rules_with_toleration("dedicated", "Lt", "db", ""), false),
        ];
        for (rules, tolerated) in cases {
            assert_eq!(rules.tolerates(&dedicated), tolerated, "{rules:?}");
        }
        assert!(SchedulingRules::default().tolerates(&taint("slow", "", "PreferNoSchedule")));
    }

    #[test]
    fn a_cordon_is_tolerated_like_a_taint() {
        assert!(!SchedulingRules::default().tolerates_cordon());
        assert!(rules_with_toleration(UNSCHEDULABLE_TAINT, "Exists", "", "").tolerates_cordon());
        let all = rules_with_toleration("", "Exists", "", "NoSchedule");
        assert!(all.tolerates_cordon());
        assert!(!rules_with_toleration("", "Exists", "", "NoExecute").tolerates_cordon());
    }
}
