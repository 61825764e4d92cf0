//! The lease and the pods of a node that is not ready.

use serde::{Deserialize, Serialize};

use super::Object;
use super::meta::ObjectMeta;
use super::pod::{PodSpec, template};
use super::scalar::Time;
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
    spec: Option<PodSpec>,
}

impl Object for StrandedPod {
    type Api = k8s_openapi::api::core::v1::Pod;
    const RESOURCE: Resource = Resource::StrandedPods;

    fn store(self, snapshot: &mut Snapshot) {
        let spec = self.spec.unwrap_or_default();
        let claims = spec.claims().into_iter().map(|(_, name)| name).collect();
        let mut scheduling = template(None, Some(spec)).scheduling;
        // In a pod, that name is the choice of the scheduler, and no rule for the next one.
        let node = scheduling.node_name.take().unwrap_or_default();
        snapshot.stranded_pods.push(model::StrandedPod {
            meta: self.metadata.unwrap_or_default().into(),
            node: node.into(),
            scheduling,
            claims,
        });
    }
}
