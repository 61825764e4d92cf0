//! Nodes, PDBs, autoscalers, Services and events.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::meta::{Condition, LabelSelector, ObjectMeta, ObjectReference};
use super::scalar::{IntOrString, Quantity, Time, amounts};
use super::{Object, non_empty};
use crate::model::{self, AddressList, AddressListKind, Resource, Snapshot};
use crate::phrase::name_or_quote;

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Node {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<NodeSpec>,
    #[prost(message, optional, tag = "3")]
    status: Option<NodeStatus>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeSpec {
    #[prost(bool, tag = "4")]
    unschedulable: bool,
    #[prost(message, repeated, tag = "5")]
    taints: Vec<Taint>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Taint {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
    #[prost(string, tag = "3")]
    effect: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeStatus {
    #[prost(btree_map = "string, message", tag = "2")]
    allocatable: BTreeMap<String, Quantity>,
    #[prost(message, repeated, tag = "4")]
    conditions: Vec<Condition>,
}

impl Object for Node {
    type Api = k8s_openapi::api::core::v1::Node;
    const RESOURCE: Resource = Resource::Nodes;

    fn store(self, snapshot: &mut Snapshot) {
        let spec = self.spec.unwrap_or_default();
        snapshot.nodes.push(model::Node {
            meta: self.metadata.unwrap_or_default().into(),
            allocatable: self
                .status
                .as_ref()
                .map_or_default(|status| amounts(&status.allocatable)),
            unschedulable: spec.unschedulable,
            taints: spec
                .taints
                .into_iter()
                .map(|taint| model::Taint {
                    key: taint.key,
                    value: taint.value,
                    effect: taint.effect,
                })
                .collect(),
            conditions: self
                .status
                .unwrap_or_default()
                .conditions
                .into_iter()
                .map(Into::into)
                .collect(),
        });
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Pdb {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<PdbSpec>,
    #[prost(message, optional, tag = "3")]
    status: Option<PdbStatus>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct PdbSpec {
    #[prost(message, optional, tag = "1")]
    min_available: Option<IntOrString>,
    #[prost(message, optional, tag = "2")]
    selector: Option<LabelSelector>,
    #[prost(message, optional, tag = "3")]
    max_unavailable: Option<IntOrString>,
    #[prost(string, optional, tag = "4")]
    unhealthy_pod_eviction_policy: Option<String>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct PdbStatus {
    #[prost(int64, tag = "1")]
    observed_generation: i64,
    #[prost(int32, tag = "3")]
    disruptions_allowed: i32,
    #[prost(int32, tag = "4")]
    current_healthy: i32,
    #[prost(int32, tag = "5")]
    desired_healthy: i32,
    #[prost(int32, tag = "6")]
    expected_pods: i32,
}

impl Object for Pdb {
    type Api = k8s_openapi::api::policy::v1::PodDisruptionBudget;
    const RESOURCE: Resource = Resource::Pdbs;

    fn store(self, snapshot: &mut Snapshot) {
        let metadata = self.metadata.unwrap_or_default();
        let spec = self.spec.unwrap_or_default();
        let status = self.status.unwrap_or_default();
        snapshot.pdbs.push(model::Pdb {
            observed: status.observed_generation >= metadata.generation,
            meta: metadata.into_annotated(),
            has_selector: spec.selector.is_some(),
            selector: spec.selector.map_or_default(Into::into),
            min_available: spec.min_available.map(|value| value.to_text()),
            max_unavailable: spec.max_unavailable.map(|value| value.to_text()),
            always_evicts_unready: spec.unhealthy_pod_eviction_policy.as_deref()
                == Some("AlwaysAllow"),
            disruptions_allowed: status.disruptions_allowed,
            current_healthy: status.current_healthy,
            desired_healthy: status.desired_healthy,
            expected_pods: status.expected_pods.max(0).unsigned_abs(),
        });
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Autoscaler {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<AutoscalerSpec>,
    #[prost(message, optional, tag = "3")]
    status: Option<AutoscalerStatus>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct AutoscalerStatus {
    #[prost(int32, tag = "4")]
    desired_replicas: i32,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct AutoscalerSpec {
    #[prost(message, optional, tag = "1")]
    scale_target_ref: Option<ScaleTarget>,
    #[prost(int32, optional, tag = "2")]
    min_replicas: Option<i32>,
    #[prost(int32, tag = "3")]
    max_replicas: i32,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ScaleTarget {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    name: String,
}

impl Object for Autoscaler {
    type Api = k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
    const RESOURCE: Resource = Resource::Autoscalers;

    fn store(self, snapshot: &mut Snapshot) {
        let spec = self.spec.unwrap_or_default();
        let target = spec.scale_target_ref.unwrap_or_default();
        snapshot.autoscalers.push(model::Autoscaler {
            meta: self.metadata.unwrap_or_default().into(),
            target_kind: target.kind,
            target_name: target.name,
            min_replicas: spec.min_replicas,
            max_replicas: spec.max_replicas,
            desired_replicas: u32::try_from(self.status.unwrap_or_default().desired_replicas)
                .unwrap_or_default(),
        });
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Service {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<ServiceSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ServiceSpec {
    #[prost(message, repeated, tag = "1")]
    ports: Vec<ServicePort>,
    #[prost(btree_map = "string, string", tag = "2")]
    selector: BTreeMap<String, String>,
    #[prost(string, tag = "3")]
    #[serde(rename = "clusterIP")]
    cluster_ip: String,
    #[prost(string, tag = "4")]
    #[serde(rename = "type")]
    kind: String,
    #[prost(bool, tag = "13")]
    publish_not_ready_addresses: bool,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ServicePort {
    #[prost(string, tag = "2")]
    protocol: String,
    #[prost(int32, tag = "3")]
    port: i32,
    #[prost(message, optional, tag = "4")]
    target_port: Option<IntOrString>,
}

impl ServicePort {
    fn to_tcp(&self) -> Option<model::ServicePort> {
        if !matches!(self.protocol.as_str(), "" | "TCP") {
            return None;
        }
        Some(model::ServicePort {
            port: u16::try_from(self.port).ok()?,
            target: match &self.target_port {
                Some(target) => name_or_quote(target.to_text()),
                None => self.port.to_string(),
            },
        })
    }
}

impl Object for Service {
    type Api = k8s_openapi::api::core::v1::Service;
    const RESOURCE: Resource = Resource::Services;

    fn store(self, snapshot: &mut Snapshot) {
        let mut spec = self.spec.unwrap_or_default();
        // Kubernetes accepts a selector for this type, and ignores it.
        if spec.kind == "ExternalName" {
            spec.selector.clear();
        }
        snapshot.services.push(model::Service {
            // Some GitOps tools mark their objects only with an annotation.
            meta: self.metadata.unwrap_or_default().into_annotated(),
            kind: spec.kind,
            cluster_ip: spec.cluster_ip,
            selector: spec.selector,
            publish_not_ready: spec.publish_not_ready_addresses,
            ports: spec.ports.iter().filter_map(ServicePort::to_tcp).collect(),
        });
    }
}

/// The label of an EndpointSlice with the name of its Service.
const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// The label of an EndpointSlice with the name of its controller.
const MANAGER_LABEL: &str = "endpointslice.kubernetes.io/managed-by";

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct EndpointSlice {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, repeated, tag = "2")]
    endpoints: Vec<Endpoint>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Endpoint {
    #[prost(string, repeated, tag = "1")]
    addresses: Vec<String>,
    #[prost(message, optional, tag = "2")]
    conditions: Option<EndpointConditions>,
    #[prost(string, optional, tag = "3")]
    hostname: Option<String>,
    #[prost(message, optional, tag = "4")]
    target_ref: Option<ObjectReference>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct EndpointConditions {
    #[prost(bool, optional, tag = "1")]
    ready: Option<bool>,
}

impl Object for EndpointSlice {
    type Api = k8s_openapi::api::discovery::v1::EndpointSlice;
    const RESOURCE: Resource = Resource::Endpoints;

    fn store(self, snapshot: &mut Snapshot) {
        let metadata = self.metadata.unwrap_or_default();
        let Some(service) = metadata.labels.get(SERVICE_LABEL) else {
            return;
        };
        let written = manual_address_list(&metadata);
        snapshot
            .endpoints
            .extend(self.endpoints.into_iter().map(|endpoint| {
                model::Endpoint {
                    namespace: metadata.namespace.as_str().into(),
                    service: service.clone(),
                    hostname: endpoint.hostname,
                    pod: endpoint
                        .target_ref
                        .filter(|target| target.kind == "Pod")
                        .map(|target| target.name.into()),
                    addresses: super::convert_all(endpoint.addresses),
                    // In the API, a missing condition means ready.
                    ready: endpoint
                        .conditions
                        .and_then(|conditions| conditions.ready)
                        .unwrap_or(true),
                    written: written.clone(),
                }
            }));
    }
}

/// The manually maintained object with the addresses of a slice; `None` if they come from a
/// selector.
fn manual_address_list(slice: &ObjectMeta) -> Option<AddressList> {
    match slice.labels.get(MANAGER_LABEL).map(String::as_str) {
        Some("endpointslice-controller.k8s.io") => None,
        Some("endpointslicemirroring-controller.k8s.io") => {
            let owner = slice
                .owner_references
                .iter()
                .find(|owner| owner.kind == "Endpoints")?;
            let (name, uid) = (owner.name.clone(), owner.uid.as_str().into());
            Some(AddressList {
                kind: AddressListKind::Endpoints,
                name,
                uid,
            })
        }
        Some(_) | None => {
            let (name, uid) = (slice.name.clone(), slice.uid.as_str().into());
            Some(AddressList {
                kind: AddressListKind::EndpointSlice,
                name,
                uid,
            })
        }
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
#[expect(clippy::struct_field_names, reason = "names of the Kubernetes API")]
pub(crate) struct Event {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    #[serde(alias = "regarding")]
    involved_object: Option<ObjectReference>,
    #[prost(string, tag = "3")]
    reason: String,
    #[prost(string, tag = "4")]
    #[serde(alias = "note")]
    message: String,
    #[prost(message, optional, tag = "7")]
    #[serde(alias = "deprecatedLastTimestamp")]
    last_timestamp: Option<Time>,
    #[prost(int32, tag = "8")]
    #[serde(alias = "deprecatedCount")]
    count: i32,
    #[prost(string, tag = "9")]
    #[serde(rename = "type")]
    kind: String,
    #[prost(message, optional, tag = "10")]
    event_time: Option<Time>,
    #[prost(message, optional, tag = "11")]
    series: Option<EventSeries>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct EventSeries {
    #[prost(message, optional, tag = "2")]
    last_observed_time: Option<Time>,
}

impl Object for Event {
    type Api = k8s_openapi::api::core::v1::Event;
    const RESOURCE: Resource = Resource::Events;

    fn store(self, snapshot: &mut Snapshot) {
        let object = self.involved_object.unwrap_or_default();
        let last_seen = [
            self.series.and_then(|series| series.last_observed_time),
            self.last_timestamp,
            self.event_time,
        ]
        .into_iter()
        .flatten()
        .find_map(Time::timestamp);
        // An Event may name an object of any namespace, but its author had rights only in its own.
        let own = self.metadata.unwrap_or_default().namespace;
        let namespace = non_empty(own).unwrap_or(object.namespace);
        snapshot.events.push(model::Event {
            namespace: namespace.into(),
            kind: object.kind,
            name: object.name,
            uid: object.uid.into(),
            severity: self.kind,
            reason: name_or_quote(self.reason),
            message: self.message.into(),
            last_seen,
            count: u32::try_from(self.count).unwrap_or_default(),
        });
    }
}
