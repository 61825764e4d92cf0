//! Metadata that all Kubernetes objects have.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Namespace, Uid};
use crate::phrase::Quote;

/// The metadata of an object, without managedFields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    /// The namespace; empty for cluster-scoped objects.
    pub namespace: Namespace,
    pub name: String,
    /// The uid; empty only in hand-written dumps.
    pub uid: Uid,
    /// When it was created.
    pub created: Option<Timestamp>,
    /// `metadata.deletionTimestamp`: the end of the grace period, once its deletion was requested.
    pub deleting: Option<Timestamp>,
    /// Labels.
    pub labels: BTreeMap<String, String>,
    /// Annotations of StatefulSets, Services and StorageClasses, without
    /// `kubectl.kubernetes.io/last-applied-configuration`. Those of other objects are not kept.
    pub annotations: BTreeMap<String, String>,
    /// Its owners, including the controller.
    pub owners: Vec<OwnerReference>,
    /// Finalizers, which delay its deletion.
    pub finalizers: Vec<String>,
}

impl Meta {
    /// The owner that is its controller.
    pub fn controller(&self) -> Option<&OwnerReference> {
        self.owners.iter().find(|owner| owner.controller)
    }
}

/// A reference to an owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnerReference {
    /// The group and version: `apps/v1`.
    pub api_version: String,
    /// The kind: `StatefulSet`.
    pub kind: String,
    pub name: String,
    pub uid: Uid,
    /// Whether this owner is the controller.
    pub controller: bool,
}

/// A condition in an object's status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The type: `Ready`, `PodScheduled`, `FileSystemResizePending`, ...
    pub kind: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The reason, one word.
    pub reason: String,
    pub message: Quote,
    /// When the status last changed.
    pub since: Option<Timestamp>,
}

/// A label selector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Selector {
    /// `matchLabels`.
    #[serde(rename = "matchLabels", skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// `matchExpressions`.
    #[serde(rename = "matchExpressions", skip_serializing_if = "Vec::is_empty")]
    pub expressions: Vec<Requirement>,
}

/// A requirement of a label selector or a node affinity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Requirement {
    /// The key of the label.
    pub key: String,
    /// `In`, `NotIn`, `Exists`, `DoesNotExist`, `Gt`, `Lt`.
    pub operator: String,
    /// The values to compare with.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
}

impl Selector {
    /// The keys of the labels that it tests.
    pub fn keys(&self) -> impl Iterator<Item = &String> {
        let tested = self.expressions.iter().map(|requirement| &requirement.key);
        self.labels.keys().chain(tested)
    }

    /// Whether the selector is empty, which matches all objects.
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.expressions.is_empty()
    }

    /// Whether the selector matches `labels`.
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        self.labels
            .iter()
            .all(|(key, value)| labels.get(key) == Some(value))
            && self
                .expressions
                .iter()
                .all(|requirement| requirement.matches(labels))
    }
}

impl Requirement {
    /// Whether `labels` meet the requirement. An unknown operator never matches.
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let value = labels.get(&self.key);
        let compared = || {
            Some((
                value?.parse::<i64>().ok()?,
                self.values.first()?.parse::<i64>().ok()?,
            ))
        };
        match self.operator.as_str() {
            "In" => value.is_some_and(|value| self.values.contains(value)),
            "NotIn" => value.is_none_or(|value| !self.values.contains(value)),
            "Exists" => value.is_some(),
            "DoesNotExist" => value.is_none(),
            "Gt" => compared().is_some_and(|(have, limit)| have > limit),
            "Lt" => compared().is_some_and(|(have, limit)| have < limit),
            _ => false,
        }
    }
}
