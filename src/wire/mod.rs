//! Decodes Kubernetes objects, but only the fields that this program uses.
//!
//! Each struct decodes from protobuf (the fastest format of the API server), JSON and YAML, and is
//! converted to the model immediately. Skipping all other fields, and holding only one page, keeps
//! thousands of objects cheap. The field numbers are those of the `generated.proto` files of
//! k8s.io/api and k8s.io/apimachinery; they never change within an API version.

mod attachment;
mod claim_user;
mod json;
mod meta;
mod network_policy;
mod pod;
mod redis_arguments;
mod related_objects;
mod scalar;
mod scheduling;
mod scrub;
mod start_script;
mod storage;
mod unreachable;
mod workload;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::model::{Gap, Resource, Snapshot};
use crate::phrase::Quote;

pub(crate) use attachment::{CsiNode, VolumeAttachment};
pub(crate) use claim_user::{CronJob, Job, OtherPod};
pub(crate) use json::{JsonPosition, without_deep_values};
pub(crate) use network_policy::NetworkPolicy;
pub(crate) use pod::Pod;
pub(crate) use related_objects::{Autoscaler, EndpointSlice, Event, Node, Pdb, Service};
pub(crate) use scrub::scrub;
pub(crate) use storage::{Claim, StorageClass, Volume};
pub(crate) use unreachable::{NodeLease, StrandedPod};
pub(crate) use workload::{Deployment, StatefulSet};

/// An object that can be decoded and added to a snapshot.
pub(crate) trait Object: Message + Default + Serialize + for<'de> Deserialize<'de> {
    /// The type with the group, version, kind and path of the object.
    type Api: k8s_openapi::Resource;
    /// The list that it belongs to.
    const RESOURCE: Resource;

    /// Converts the object and adds it to the snapshot.
    fn store(self, snapshot: &mut Snapshot);
}

/// A message whose fields do not matter, only its presence.
#[derive(Clone, PartialEq, Eq, Message, Deserialize, Serialize)]
struct Ignored {}

/// Converts the empty string to `None`: protobuf does not distinguish them.
fn non_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// Collects elements without spare capacity, which in ten thousand objects would take a third of
/// all memory. A vector that is shrunk instead leaves a hole that the allocator rarely fills.
fn exact<T>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    if items.len() == items.capacity() {
        return items;
    }
    let mut exact = Vec::with_capacity(items.len());
    exact.append(&mut items);
    exact
}

/// Converts decoded elements, without spare capacity.
fn convert_all<Raw, Converted: From<Raw>>(raw: Vec<Raw>) -> Vec<Converted> {
    exact(raw.into_iter().map(Into::into))
}

/// Why a list or an object could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Malformed {
    /// The response has no protobuf envelope.
    #[error("the response is not from a Kubernetes API server (no protobuf envelope)")]
    Envelope,
    /// The data is incomplete or damaged.
    #[error("the response is incomplete or damaged: {0}")]
    Protobuf(#[from] prost::DecodeError),
    /// A field has a different type than in the Kubernetes API.
    #[error("{}", .0.unmarked())]
    Field(Quote),
}

/// The first bytes of every protobuf response of an API server.
const MAGIC: &[u8] = b"k8s\0";

/// The envelope of every protobuf response.
#[derive(Clone, PartialEq, Message)]
struct Envelope {
    #[prost(bytes = "bytes", tag = "2")]
    raw: Bytes,
}

/// A list of any kind: the field numbers are the same. Items are decoded later, so that a damaged
/// one does not affect the others.
#[derive(Clone, PartialEq, Message)]
struct List {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ListMeta>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    items: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ListMeta {
    #[prost(string, tag = "3")]
    #[serde(rename = "continue")]
    continue_token: String,
}

/// An error as the API server reports it.
#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    #[prost(string, tag = "3")]
    pub(crate) message: String,
    #[prost(string, tag = "4")]
    pub(crate) reason: String,
    #[prost(message, optional, tag = "5")]
    pub(crate) details: Option<StatusDetails>,
    #[prost(int32, tag = "6")]
    pub(crate) code: i32,
}

#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StatusDetails {
    #[prost(message, repeated, tag = "4")]
    causes: Vec<StatusCause>,
}

#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StatusCause {
    #[prost(string, tag = "1")]
    reason: String,
}

impl Status {
    pub(crate) fn has_cause(&self, reason: &str) -> bool {
        self.details
            .iter()
            .flat_map(|details| &details.causes)
            .any(|cause| cause.reason == reason)
    }
}

fn unwrap_envelope(mut body: Bytes) -> Result<Bytes, Malformed> {
    if !body.starts_with(MAGIC) {
        return Err(Malformed::Envelope);
    }
    Ok(Envelope::decode(body.split_off(MAGIC.len()))?.raw)
}

/// Splits a page of a list into its items and the token for the next page, if there is one.
///
/// # Errors
/// If the page cannot be decoded.
pub(crate) fn open_protobuf_page(body: Bytes) -> Result<(Vec<Bytes>, Option<String>), Malformed> {
    let list = List::decode(unwrap_envelope(body)?)?;
    Ok((
        list.items,
        list.metadata
            .and_then(|metadata| non_empty(metadata.continue_token)),
    ))
}

/// Decodes one item of a page into the snapshot.
///
/// # Errors
/// If the item cannot be decoded. Its list is then incomplete, which is a gap in the snapshot.
pub(crate) fn read_protobuf<T: Object>(
    item: Bytes,
    snapshot: &mut Snapshot,
) -> Result<(), Malformed> {
    store(T::decode(item).map_err(Malformed::Protobuf), snapshot)
}

fn store<T: Object>(
    object: Result<T, Malformed>,
    snapshot: &mut Snapshot,
) -> Result<(), Malformed> {
    let missing = |error: &Malformed| {
        let why = format!("the list has an invalid object: {error}");
        snapshot.record_gap(Gap::failed(T::RESOURCE, &why));
    };
    object
        .inspect_err(missing)
        .map(|object| object.store(snapshot))
}

/// Decodes an error of the API server, from protobuf or JSON.
pub(crate) fn read_status(body: &Bytes) -> Option<Status> {
    match unwrap_envelope(body.clone()) {
        Ok(raw) => Status::decode(raw).ok(),
        Err(_) => serde_json::from_slice(body).ok(),
    }
}

/// Decodes one JSON object into the snapshot.
///
/// # Errors
/// If a field has a different type than in the Kubernetes API. Its list is then incomplete, which
/// is a gap in the snapshot.
pub(crate) fn read_json<T: Object>(
    mut object: Value,
    snapshot: &mut Snapshot,
) -> Result<(), Malformed> {
    drop_nulls(&mut object);
    store(
        T::deserialize(object).map_err(|error| Malformed::Field(error.to_string().into())),
        snapshot,
    )
}

/// Removes `null` fields: in the API they mean the same as missing ones.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Decodes a JSON object of any kind into the snapshot; `None` if the kind is not part of a
/// snapshot.
///
/// # Errors
/// If a field has a different type than in the Kubernetes API.
pub(crate) fn read_any(object: Value, snapshot: &mut Snapshot) -> Option<Result<(), Malformed>> {
    let text = |field: &str| {
        object
            .get(field)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    let api_version = text("apiVersion");
    let group = api_version.split_once('/').map_or("", |(group, _)| group);
    Some(match (group, text("kind").as_str()) {
        ("apps", "StatefulSet") => read_json::<StatefulSet>(object, snapshot),
        ("apps", "Deployment") => read_json::<Deployment>(object, snapshot),
        ("", "Pod") => read_json::<Pod>(object, snapshot),
        ("", "PersistentVolumeClaim") => read_json::<Claim>(object, snapshot),
        ("", "PersistentVolume") => read_json::<Volume>(object, snapshot),
        ("storage.k8s.io", "StorageClass") => read_json::<StorageClass>(object, snapshot),
        ("", "Node") => read_json::<Node>(object, snapshot),
        ("storage.k8s.io", "VolumeAttachment") => read_json::<VolumeAttachment>(object, snapshot),
        ("storage.k8s.io", "CSINode") => read_json::<CsiNode>(object, snapshot),
        ("policy", "PodDisruptionBudget") => read_json::<Pdb>(object, snapshot),
        ("autoscaling", "HorizontalPodAutoscaler") => read_json::<Autoscaler>(object, snapshot),
        ("", "Service") => read_json::<Service>(object, snapshot),
        ("discovery.k8s.io", "EndpointSlice") => read_json::<EndpointSlice>(object, snapshot),
        ("networking.k8s.io", "NetworkPolicy") => read_json::<NetworkPolicy>(object, snapshot),
        ("" | "events.k8s.io", "Event") => read_json::<Event>(object, snapshot),
        _ => return None,
    })
}

/// The path of the first field of a manifest that has a wrong type, and what it must be.
pub(crate) fn mistyped_field(object: &Value) -> Option<(Vec<String>, String)> {
    use serde_path_to_error::{Segment, deserialize};
    let mut object = object.clone();
    drop_nulls(&mut object);
    let error = match object["kind"].as_str()? {
        "StatefulSet" => deserialize::<_, StatefulSet>(&object).err(),
        "Deployment" => deserialize::<_, Deployment>(&object).err(),
        "Service" => deserialize::<_, Service>(&object).err(),
        "PersistentVolumeClaim" => deserialize::<_, Claim>(&object).err(),
        "PodDisruptionBudget" => deserialize::<_, Pdb>(&object).err(),
        _ => deserialize::<_, NetworkPolicy>(&object).err(),
    }?;
    let key = |segment: &Segment| match segment {
        Segment::Seq { index } => Some(index.to_string()),
        Segment::Map { key } => Some(key.clone()),
        Segment::Enum { .. } | Segment::Unknown => None,
    };
    // The message quotes the value, and names a type of Rust.
    let message = error.inner().to_string();
    let predicate = match message.rsplit("expected ").next()? {
        "i32" | "i64" | "u16" | "u32" | "u64" => "must be a whole number",
        "a string" => "must be text",
        "a boolean" => "must be true or false",
        "a sequence" => "must be a list",
        _ => "has a wrong type",
    };
    let path = error.path().iter().filter_map(key).collect();
    Some((path, predicate.to_owned()))
}

/// Reduces a workload, a Service or a PVC as [`scrub`] does.
pub(crate) fn scrub_any(object: Value) -> Value {
    match object["kind"].as_str() {
        Some("StatefulSet") => scrub::<StatefulSet>(object),
        Some("Deployment") => scrub::<Deployment>(object),
        Some("Service") => scrub::<Service>(object),
        _ => scrub::<Claim>(object),
    }
}

#[cfg(test)]
mod tests;
