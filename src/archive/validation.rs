//! The faults for which the API server would reject a manifest whatever the cluster has. Each error
//! names the line and the field, and never the value.

use std::fmt;

use itertools::Itertools;
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_saphyr::Spanned;

use super::ArchiveError;
use super::manifests::Document;
use crate::model::{Snapshot, Workload, is_name, parse_quantity};
use crate::phrase::name_or_quote;
use crate::wire;

/// All kinds of the API versions that no extension can add to.
const BUILT_IN: [(&str, &[&str]); 4] = [
    (
        "v1",
        &[
            "Binding",
            "ComponentStatus",
            "ConfigMap",
            "Endpoints",
            "Event",
            "LimitRange",
            "List",
            "Namespace",
            "Node",
            "PersistentVolume",
            "PersistentVolumeClaim",
            "Pod",
            "PodTemplate",
            "ReplicationController",
            "ResourceQuota",
            "Secret",
            "Service",
            "ServiceAccount",
        ],
    ),
    (
        "apps/v1",
        &[
            "ControllerRevision",
            "DaemonSet",
            "Deployment",
            "ReplicaSet",
            "StatefulSet",
        ],
    ),
    ("policy/v1", &["Eviction", "PodDisruptionBudget"]),
    ("batch/v1", &["CronJob", "Job"]),
];

/// The API versions that no supported Kubernetes serves.
const REMOVED: [&str; 4] = [
    "apps/v1beta1",
    "apps/v1beta2",
    "extensions/v1beta1",
    "policy/v1beta1",
];

/// The API version and the kind of an object. `place` is the path to it in its document.
pub(super) fn type_of<'o>(
    object: &'o Value,
    document: &Document<'_>,
    place: &[String],
) -> Result<(&'o str, &'o str), ArchiveError> {
    let fault = |what: &str, field: &str| {
        let path = [place, &[field.to_owned()]].concat();
        document.fault(what, line_of(document.text, &path))
    };
    if !object.is_object() {
        return Err(fault("text that is no Kubernetes object", ""));
    }
    let text = |field: &str| {
        let text = object[field].as_str().filter(|text| !text.is_empty());
        text.ok_or_else(|| fault(&format!("an object without the field {field}"), field))
    };
    let (kind, api_version) = (text("kind")?, text("apiVersion")?);

    if REMOVED.contains(&api_version) {
        let what = format!("the apiVersion {api_version}, which Kubernetes no longer serves,");
        return Err(fault(&what, "apiVersion"));
    }
    let mut versions = BUILT_IN.iter();
    if versions.any(|(version, kinds)| *version == api_version && !kinds.contains(&kind)) {
        let kind = name_or_quote(kind);
        let what = format!("the kind {kind}, which {api_version} does not have,");
        return Err(fault(&what, "kind"));
    }
    Ok((api_version, kind))
}

/// Checks an object of a kind that is compared.
pub(super) fn check(
    object: &Value,
    document: &Document<'_>,
    place: &[String],
) -> Result<(), ArchiveError> {
    let kind = object["kind"].as_str().unwrap_or_default().to_lowercase();
    let line = |path: &[String]| line_of(document.text, &[place, path].concat());
    let owned = |path: &[&str]| path.iter().map(ToString::to_string).collect_vec();
    let name = object["metadata"]["name"].as_str();
    let Some(name) = name.filter(|name| is_name(name)) else {
        let what = format!("a {kind} without a valid metadata.name");
        return Err(document.fault(&what, line(&owned(&["metadata", "name"]))));
    };

    let mut snapshot = Snapshot::default();
    let invalid = match wire::read_any(object.clone(), &mut snapshot) {
        Some(Err(_)) => wire::mistyped_field(object),
        Some(Ok(())) | None => invalid_quantity(object, &mut Vec::new()).or_else(|| {
            let (path, predicate) = incomplete(snapshot.workloads.first()?)?;
            Some((owned(path), predicate.to_owned()))
        }),
    };
    let Some((path, predicate)) = invalid else {
        return Ok(());
    };
    let field = path.iter().map(|key| name_or_quote(key.as_str())).join(".");
    let what = format!("{kind}/{name}, whose {field} {predicate},");
    Err(document.fault(&what, line(&path)))
}

/// Finds an amount of a resource that is none. `path` leads to the value.
fn invalid_quantity(value: &Value, path: &mut Vec<String>) -> Option<(Vec<String>, String)> {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(fields) => fields.iter().map(|(key, one)| (key.clone(), one)).collect(),
        Value::Array(items) => (0..).map(|at: u32| at.to_string()).zip(items).collect(),
        Value::String(text) => {
            let is_quantity = match &path[..] {
                [.., resources, bound, _] if resources == "resources" => {
                    bound == "requests" || bound == "limits"
                }
                [.., last] => last == "sizeLimit",
                [] => false,
            };
            let predicate = "is no quantity such as 500m or 1Gi";
            return (is_quantity && parse_quantity(text).is_none())
                .then(|| (path.clone(), predicate.to_owned()));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => return None,
    };
    children.into_iter().find_map(|(key, child)| {
        path.push(key);
        let found = invalid_quantity(child, path);
        path.pop();
        found
    })
}

/// What makes a StatefulSet incomplete, as a patch or a truncated file is.
fn incomplete(set: &Workload) -> Option<(&'static [&'static str], &'static str)> {
    if set.template.containers.is_empty() {
        Some((&["spec", "template"], "has no containers"))
    } else if set.selector.is_empty() {
        Some((&["spec", "selector"], "is missing"))
    } else if !set.selector.matches(&set.template.labels) {
        let predicate = "does not match the labels of its template";
        Some((&["spec", "selector"], predicate))
    } else {
        None
    }
}

/// The line of a field, or else of the last of its parents that exists.
fn line_of(text: &str, path: &[String]) -> usize {
    let Ok(root) = serde_saphyr::from_str::<Spanned<Children>>(text) else {
        return 1;
    };
    let mut node = &root;
    for key in path {
        match node.value.0.iter().rfind(|(own, _)| own == key) {
            Some((_, child)) => node = child,
            None => break,
        }
    }
    usize::try_from(node.referenced.line()).unwrap_or(1)
}

/// The fields or the numbered items of a value, each with its place.
#[derive(Default)]
struct Children(Vec<(String, Spanned<Self>)>);

impl<'de> Deserialize<'de> for Children {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::default())
    }
}

impl<'de> Visitor<'de> for Children {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element()? {
            self.0.push((self.0.len().to_string(), item));
        }
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }
}
