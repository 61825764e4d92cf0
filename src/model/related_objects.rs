//! Resources around a StatefulSet: PodDisruptionBudgets, autoscalers, Services, events.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Meta, Namespace, PodName, Selector, Uid};
use crate::phrase::Quote;

/// A PodDisruptionBudget.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pdb {
    pub meta: Meta,
    /// The protected pods. An empty selector protects every pod of the namespace.
    pub selector: Selector,
    /// Whether it has a selector; without one it protects no pod.
    pub has_selector: bool,
    /// `spec.minAvailable`: a number or a percentage, as written.
    pub min_available: Option<String>,
    /// `spec.maxUnavailable`: a number or a percentage, as written.
    pub max_unavailable: Option<String>,
    /// Whether a pod that is not ready may be evicted even while too few pods are healthy.
    pub always_evicts_unready: bool,
    /// The number of pods that may be evicted now.
    pub disruptions_allowed: i32,
    /// The number of healthy pods.
    pub current_healthy: i32,
    /// The minimum number of healthy pods.
    pub desired_healthy: i32,
    /// The number of pods that it counts, in all workloads; 0 if the controller has not reported
    /// it.
    pub expected_pods: u32,
    /// Whether the controller has observed the latest generation.
    pub observed: bool,
}

/// A HorizontalPodAutoscaler. KEDA creates them as well.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Autoscaler {
    /// Identity, labels, owners.
    pub meta: Meta,
    /// The kind of its target.
    pub target_kind: String,
    /// The name of its target.
    pub target_name: String,
    /// The minimum number of replicas.
    pub min_replicas: Option<i32>,
    /// The maximum number of replicas.
    pub max_replicas: i32,
    /// The number of replicas that it has last set; 0 if it has not reported one.
    pub desired_replicas: u32,
}

/// The annotation of a Service whose selector must follow the primary. A promotion sets it, so that
/// a reverted selector is found. With `false`, a user declares that no writer uses the Service.
pub const WRITES_ANNOTATION: &str = "kubectl-stateful.io/selects-primary";

/// The annotation of a Service on which a run has set `publishNotReadyAddresses`, with the member.
pub const EARLY_ROUTE_ANNOTATION: &str = "kubectl-stateful.io/publishes";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Service {
    /// Identity and labels.
    pub meta: Meta,
    /// `ClusterIP`, `NodePort`, `LoadBalancer`, `ExternalName`.
    pub kind: String,
    /// `None` for a headless Service.
    pub cluster_ip: String,
    /// The labels of its pods; empty if its endpoints are managed by something other than
    /// Kubernetes.
    pub selector: BTreeMap<String, String>,
    /// Whether pods get DNS names before they are ready.
    pub publish_not_ready: bool,
    /// Its TCP ports.
    pub ports: Vec<ServicePort>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServicePort {
    pub port: u16,
    /// The number or the name of a port of its pods.
    pub target: String,
}

impl ServicePort {
    /// The number of its target in a pod with these containers; `None` if none has that name.
    pub fn target_in(&self, containers: &[super::ContainerSpec]) -> Option<u16> {
        let named = containers
            .iter()
            .find_map(|container| container.port_names.get(&self.target));
        named.copied().or_else(|| self.target.parse().ok())
    }
}

impl Service {
    /// Whether `host` is its name, alone or with its namespace.
    pub fn is_host(&self, host: &str) -> bool {
        let mut labels = host.split('.');
        labels.next() == Some(&self.meta.name)
            && labels
                .next()
                .is_none_or(|label| label == self.meta.namespace.as_str())
    }

    /// Whether its selector matches a pod.
    pub fn selects(&self, pod: &super::Pod) -> bool {
        self.meta.namespace == pod.meta.namespace && self.selects_labels(&pod.meta.labels)
    }

    /// Whether it selects the pods of its namespace that have these labels.
    pub fn selects_labels(&self, labels: &BTreeMap<String, String>) -> bool {
        !self.selector.is_empty()
            && self
                .selector
                .iter()
                .all(|(key, value)| labels.get(key) == Some(value))
    }

    /// The member that a run has made it publish before that is ready.
    pub fn early_member(&self) -> Option<&str> {
        self.meta
            .annotations
            .get(EARLY_ROUTE_ANNOTATION)
            .map(String::as_str)
    }

    /// Whether it is headless: pods get DNS names, the Service has no IP address.
    pub fn is_headless(&self) -> bool {
        self.cluster_ip == "None"
    }
}

/// One endpoint of a Service, from its EndpointSlices.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoint {
    /// The namespace of the Service and the pod.
    pub namespace: Namespace,
    pub service: String,
    /// The host name of the pod's DNS name.
    pub hostname: Option<String>,
    pub pod: Option<PodName>,
    /// Its IP addresses.
    pub addresses: Vec<String>,
    /// Whether it receives traffic.
    pub ready: bool,
    /// The object that lists it, if the Service has no selector.
    pub written: Option<AddressList>,
}

/// An object that lists the addresses of a Service without selector.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AddressList {
    pub kind: AddressListKind,
    pub name: String,
    pub uid: Uid,
}

/// The kind of an address list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum AddressListKind {
    /// The older kind. A controller mirrors it into EndpointSlices.
    Endpoints,
    /// The newer kind.
    EndpointSlice,
}

impl std::fmt::Display for AddressList {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kind = match self.kind {
            AddressListKind::Endpoints => "endpoints",
            AddressListKind::EndpointSlice => "endpointslice",
        };
        write!(f, "{kind}/{}", self.name)
    }
}

/// An event. The API server deletes it after an hour by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Event {
    /// The namespace of the object.
    pub namespace: Namespace,
    /// The kind of the object.
    pub kind: String,
    /// The name of the object.
    pub name: String,
    /// The uid of the object.
    pub uid: Uid,
    /// `Normal` or `Warning`.
    pub severity: String,
    /// The reason, one word.
    pub reason: String,
    pub message: Quote,
    /// When it last occurred.
    pub last_seen: Option<Timestamp>,
    /// How often it has happened; 0 if that was not recorded.
    pub count: u32,
}

impl Event {
    /// Whether a quota has refused a creation.
    pub fn is_about_quota(&self) -> bool {
        self.message.unmarked().contains("exceeded quota")
    }

    /// Whether its PVC waits only for its pod: first for its creation, then for its node.
    pub fn is_waiting_for_pod(&self) -> bool {
        matches!(
            self.reason.as_str(),
            "WaitForFirstConsumer" | "WaitForPodScheduled"
        )
    }
}
