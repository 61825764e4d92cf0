//! The lease and the pods of a node that is not ready.

use serde::{Deserialize, Serialize};

use super::meta::ObjectMeta;
use super::scalar::Time;
use super::scheduling::Toleration;
use super::{Object, convert_all};
use crate::model::{self, Resource, Snapshot};

/// The lease that a kubelet renews for its node, with the name of the node.
#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NodeLease {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<LeaseSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct LeaseSpec {
    #[prost(message, optional, tag = "4")]
    renew_time: Option<Time>,
}

impl Object for NodeLease {
    type Api = k8s_openapi::api::coordination::v1::Lease;
    const RESOURCE: Resource = Resource::Heartbeats;

    fn store(self, snapshot: &mut Snapshot) {
        snapshot.heartbeats.push(model::Heartbeat {
            node: self.metadata.unwrap_or_default().name.into(),
            renewed: self
                .spec
                .and_then(|spec| spec.renew_time)
                .and_then(Time::timestamp),
        });
    }
}

/// A pod on the same node as a member, with the fields that tell how a taint would affect it.
#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StrandedPod {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<StrandedPodSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct StrandedPodSpec {
    #[prost(string, tag = "10")]
    node_name: String,
    #[prost(message, repeated, tag = "22")]
    tolerations: Vec<Toleration>,
}

impl Object for StrandedPod {
    type Api = k8s_openapi::api::core::v1::Pod;
    const RESOURCE: Resource = Resource::StrandedPods;

    fn store(self, snapshot: &mut Snapshot) {
        let spec = self.spec.unwrap_or_default();
        snapshot.stranded_pods.push(model::StrandedPod {
            meta: self.metadata.unwrap_or_default().into(),
            node: spec.node_name.into(),
            tolerations: convert_all(spec.tolerations),
        });
    }
}
