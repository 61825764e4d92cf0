//! Metadata, selectors and conditions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::scalar::Time;
use super::{convert_all, exact};
use crate::model;
use crate::phrase::name_or_quote;

/// The annotation with a complete copy of the object, possibly with secrets: never kept.
pub(super) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The annotations whose values are shown as names. The API server does not validate them.
const WITH_NAMES: [&str; 4] = [
    model::DATABASE_ANNOTATION,
    "kubectl-stateful.io/container",
    "kubectl-stateful.io/engine",
    model::RELEASE_ANNOTATION,
];

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ObjectMeta {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "3")]
    pub(super) namespace: String,
    #[prost(string, tag = "5")]
    pub(super) uid: String,
    #[prost(int64, tag = "7")]
    pub(super) generation: i64,
    #[prost(message, optional, tag = "8")]
    pub(super) creation_timestamp: Option<Time>,
    #[prost(message, optional, tag = "9")]
    pub(super) deletion_timestamp: Option<Time>,
    #[prost(int64, optional, tag = "10")]
    pub(super) deletion_grace_period_seconds: Option<i64>,
    #[prost(btree_map = "string, string", tag = "11")]
    pub(super) labels: BTreeMap<String, String>,
    #[prost(btree_map = "string, string", tag = "12")]
    pub(super) annotations: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "13")]
    pub(super) owner_references: Vec<OwnerReference>,
    #[prost(string, repeated, tag = "14")]
    pub(super) finalizers: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct OwnerReference {
    #[prost(string, tag = "1")]
    pub(super) kind: String,
    #[prost(string, tag = "3")]
    pub(super) name: String,
    #[prost(string, tag = "4")]
    pub(super) uid: String,
    #[prost(string, tag = "5")]
    api_version: String,
    #[prost(bool, tag = "6")]
    controller: bool,
}

impl ObjectMeta {
    /// Keeps the annotations as well, for the few kinds that need them.
    pub(super) fn into_annotated(mut self) -> model::Meta {
        let mut annotations = std::mem::take(&mut self.annotations);
        annotations.remove(LAST_APPLIED);
        for key in WITH_NAMES {
            if let Some(value) = annotations.get_mut(key) {
                *value = name_or_quote(value.as_str());
            }
        }
        model::Meta {
            annotations,
            ..self.into()
        }
    }
}

impl From<ObjectMeta> for model::Meta {
    fn from(raw: ObjectMeta) -> Self {
        Self {
            namespace: raw.namespace.into(),
            name: name_or_quote(raw.name),
            uid: raw.uid.into(),
            created: raw.creation_timestamp.and_then(Time::timestamp),
            deleting: raw.deletion_timestamp.and_then(Time::timestamp),
            labels: raw.labels,
            annotations: BTreeMap::new(),
            owners: convert_all(raw.owner_references),
            finalizers: convert_all(raw.finalizers),
        }
    }
}

impl From<OwnerReference> for model::OwnerReference {
    fn from(raw: OwnerReference) -> Self {
        Self {
            api_version: name_or_quote(raw.api_version),
            kind: name_or_quote(raw.kind),
            name: name_or_quote(raw.name),
            uid: raw.uid.into(),
            controller: raw.controller,
        }
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LabelSelector {
    #[prost(btree_map = "string, string", tag = "1")]
    match_labels: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "2")]
    match_expressions: Vec<Requirement>,
}

/// A requirement of a label selector or a node selector, which have the same fields.
#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Requirement {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    operator: String,
    #[prost(string, repeated, tag = "3")]
    values: Vec<String>,
}

impl Requirement {
    pub(super) fn one_of(key: String, values: Vec<String>) -> Self {
        Self {
            key,
            operator: "In".to_owned(),
            values,
        }
    }
}

impl From<LabelSelector> for model::Selector {
    fn from(raw: LabelSelector) -> Self {
        Self {
            labels: raw.match_labels,
            expressions: convert_all(raw.match_expressions),
        }
    }
}

impl From<Requirement> for model::Requirement {
    fn from(raw: Requirement) -> Self {
        Self {
            key: name_or_quote(raw.key),
            operator: raw.operator,
            values: exact(raw.values.into_iter().map(name_or_quote)),
        }
    }
}

/// A condition of a pod, a PVC or a node, which have the same field numbers.
#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Condition {
    #[prost(string, tag = "1")]
    #[serde(rename = "type")]
    kind: String,
    #[prost(string, tag = "2")]
    status: String,
    #[prost(message, optional, tag = "4")]
    last_transition_time: Option<Time>,
    #[prost(string, tag = "5")]
    reason: String,
    #[prost(string, tag = "6")]
    message: String,
}

impl Condition {
    /// Whether the condition has information beyond `True`.
    pub(super) fn is_informative(&self) -> bool {
        self.kind == "Ready"
            || self.status != "True"
            || !self.reason.is_empty()
            || !self.message.is_empty()
    }
}

impl From<Condition> for model::Condition {
    fn from(raw: Condition) -> Self {
        Self {
            kind: name_or_quote(raw.kind),
            status: name_or_quote(raw.status),
            reason: name_or_quote(raw.reason),
            message: raw.message.into(),
            since: raw.last_transition_time.and_then(Time::timestamp),
        }
    }
}

/// A reference to any object.
#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ObjectReference {
    #[prost(string, tag = "1")]
    pub(super) kind: String,
    #[prost(string, tag = "2")]
    pub(super) namespace: String,
    #[prost(string, tag = "3")]
    pub(super) name: String,
    #[prost(string, tag = "4")]
    pub(super) uid: String,
}
