//! Tolerations, affinities and spread constraints of pods.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::meta::LabelSelector;
use super::storage::NodeSelector;
use super::{Ignored, convert_all, exact};
use crate::model;
use crate::phrase::name_or_quote;

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Toleration {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    operator: String,
    #[prost(string, tag = "3")]
    value: String,
    #[prost(string, tag = "4")]
    effect: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Affinity {
    #[prost(message, optional, tag = "1")]
    node_affinity: Option<NodeAffinity>,
    #[prost(message, optional, tag = "3")]
    pod_anti_affinity: Option<AntiAffinity>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct NodeAffinity {
    #[prost(message, optional, tag = "1")]
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    required: Option<NodeSelector>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct AntiAffinity {
    #[prost(message, repeated, tag = "1")]
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    required: Vec<AffinityTerm>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct AffinityTerm {
    #[prost(message, optional, tag = "1")]
    label_selector: Option<LabelSelector>,
    #[prost(string, repeated, tag = "2")]
    namespaces: Vec<String>,
    #[prost(string, tag = "3")]
    topology_key: String,
    #[prost(message, optional, tag = "4")]
    namespace_selector: Option<Ignored>,
    #[prost(string, repeated, tag = "5")]
    match_label_keys: Vec<String>,
    #[prost(string, repeated, tag = "6")]
    mismatch_label_keys: Vec<String>,
}

impl AffinityTerm {
    /// Converts a term about the pod's own namespace; `None` if it is about other namespaces, or
    /// uses more than a label selector.
    fn into_same_namespace_term(self) -> Option<model::AntiAffinityTerm> {
        let elsewhere = !self.namespaces.is_empty() || self.namespace_selector.is_some();
        let uses_label_keys =
            !self.match_label_keys.is_empty() || !self.mismatch_label_keys.is_empty();
        let selector = self
            .label_selector
            .filter(|_| !elsewhere && !uses_label_keys)?;
        Some(model::AntiAffinityTerm {
            from: selector.into(),
            topology: self.topology_key,
        })
    }
}

impl Affinity {
    pub(super) fn into_anti_affinity(self) -> Vec<model::AntiAffinityTerm> {
        let terms = self.pod_anti_affinity.unwrap_or_default().required;
        exact(
            terms
                .into_iter()
                .filter_map(AffinityTerm::into_same_namespace_term),
        )
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spread {
    #[prost(int32, tag = "1")]
    max_skew: i32,
    #[prost(string, tag = "2")]
    topology_key: String,
    #[prost(string, tag = "3")]
    when_unsatisfiable: String,
    #[prost(message, optional, tag = "4")]
    label_selector: Option<LabelSelector>,
    #[prost(int32, tag = "5")]
    min_domains: i32,
    #[prost(string, tag = "6")]
    node_affinity_policy: String,
    #[prost(string, tag = "7")]
    node_taints_policy: String,
    #[prost(string, repeated, tag = "8")]
    match_label_keys: Vec<String>,
}

impl Spread {
    /// `None` if it is only a preference.
    fn into_required(self) -> Option<model::Spread> {
        (self.when_unsatisfiable == "DoNotSchedule").then(|| model::Spread {
            topology: name_or_quote(self.topology_key),
            max_skew: usize::try_from(self.max_skew).unwrap_or_default(),
            min_domains: usize::try_from(self.min_domains).unwrap_or_default(),
            // Without a selector, no pod counts.
            same_labels: self
                .label_selector
                .as_ref()
                .map_or_default(|_| self.match_label_keys),
            selector: self.label_selector.map_or_default(Into::into),
            ignores_affinity: self.node_affinity_policy == "Ignore",
            ignores_taints: self.node_taints_policy != "Honor",
        })
    }
}

/// Collects what a pod template requires of nodes.
pub(super) fn scheduling_rules(
    tolerations: Vec<Toleration>,
    labels: BTreeMap<String, String>,
    affinity: Option<Affinity>,
    spread: Vec<Spread>,
    node_name: String,
) -> model::SchedulingRules {
    let mut affinity = affinity.unwrap_or_default();
    let required = affinity
        .node_affinity
        .take()
        .and_then(|affinity| affinity.required);
    model::SchedulingRules {
        tolerations: convert_all(tolerations),
        labels,
        node_name: super::non_empty(node_name),
        terms: required.unwrap_or_default().terms(),
        anti_affinity: affinity.into_anti_affinity(),
        spread: spread
            .into_iter()
            .filter_map(Spread::into_required)
            .collect(),
    }
}

impl From<Toleration> for model::Toleration {
    fn from(raw: Toleration) -> Self {
        Self {
            key: raw.key,
            operator: raw.operator,
            value: raw.value,
            effect: raw.effect,
        }
    }
}
