//! VolumeAttachments and CSINodes.

use serde::{Deserialize, Serialize};

use super::meta::ObjectMeta;
use super::{Object, convert_all, non_empty};
use crate::model::{self, Resource, Snapshot};

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct VolumeAttachment {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<AttachmentSpec>,
    #[prost(message, optional, tag = "3")]
    status: Option<AttachmentStatus>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct AttachmentSpec {
    #[prost(string, tag = "1")]
    attacher: String,
    #[prost(message, optional, tag = "2")]
    source: Option<AttachmentSource>,
    #[prost(string, tag = "3")]
    node_name: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct AttachmentSource {
    #[prost(string, tag = "1")]
    persistent_volume_name: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct AttachmentStatus {
    #[prost(bool, tag = "1")]
    attached: bool,
    #[prost(message, optional, tag = "3")]
    attach_error: Option<Problem>,
    #[prost(message, optional, tag = "4")]
    detach_error: Option<Problem>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Problem {
    #[prost(string, tag = "2")]
    message: String,
}

impl Object for VolumeAttachment {
    type Api = k8s_openapi::api::storage::v1::VolumeAttachment;
    const RESOURCE: Resource = Resource::Attachments;

    fn store(self, snapshot: &mut Snapshot) {
        let spec = self.spec.unwrap_or_default();
        let status = self.status.unwrap_or_default();
        snapshot.attachments.push(model::Attachment {
            meta: self.metadata.unwrap_or_default().into(),
            driver: spec.attacher,
            node: spec.node_name.into(),
            volume: non_empty(spec.source.unwrap_or_default().persistent_volume_name)
                .map(Into::into),
            attached: status.attached,
            // A detach error is newer than an attach error: the volume was attached before.
            problem: status
                .detach_error
                .or(status.attach_error)
                .map(|problem| problem.message.into()),
        });
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct CsiNode {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<CsiNodeSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct CsiNodeSpec {
    #[prost(message, repeated, tag = "1")]
    drivers: Vec<CsiDriver>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct CsiDriver {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    #[serde(rename = "nodeID")]
    node_id: String,
    #[prost(message, optional, tag = "4")]
    allocatable: Option<Allocatable>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Allocatable {
    #[prost(int32, optional, tag = "1")]
    count: Option<i32>,
}

impl Object for CsiNode {
    type Api = k8s_openapi::api::storage::v1::CSINode;
    const RESOURCE: Resource = Resource::CsiNodes;

    fn store(self, snapshot: &mut Snapshot) {
        snapshot.csi_nodes.push(model::CsiNode {
            meta: self.metadata.unwrap_or_default().into(),
            drivers: convert_all(self.spec.unwrap_or_default().drivers),
        });
    }
}

impl From<CsiDriver> for model::CsiDriver {
    fn from(raw: CsiDriver) -> Self {
        let count = raw.allocatable.and_then(|allocatable| allocatable.count);
        Self {
            name: raw.name,
            node_id: raw.node_id,
            limit: count.and_then(|count| u32::try_from(count).ok()),
        }
    }
}
