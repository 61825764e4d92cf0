//! PVCs, PVs and StorageClasses.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::meta::{Condition, ObjectMeta, ObjectReference, Requirement};
use super::scalar::{Quantity, Time};
use super::{Ignored, Object, convert_all, non_empty};
use crate::conversion::marks::is_fence_uid;
use crate::model::{self, ResizeStatus, Resource, Snapshot};
use crate::phrase::name_or_quote;

const STORAGE: &str = "storage";

/// The annotation with which Helm keeps an object that its chart no longer has.
pub(super) const RESOURCE_POLICY: &str = "helm.sh/resource-policy";

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Claim {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<ClaimSpec>,
    #[prost(message, optional, tag = "3")]
    status: Option<ClaimStatus>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ClaimSpec {
    #[prost(string, repeated, tag = "1")]
    access_modes: Vec<String>,
    #[prost(message, optional, tag = "2")]
    resources: Option<Resources>,
    #[prost(string, tag = "3")]
    volume_name: String,
    #[prost(string, optional, tag = "5")]
    storage_class_name: Option<String>,
    #[prost(string, tag = "6")]
    volume_mode: String,
    #[prost(message, optional, tag = "7")]
    data_source: Option<Ignored>,
    #[prost(message, optional, tag = "8")]
    data_source_ref: Option<Ignored>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Resources {
    #[prost(btree_map = "string, message", tag = "2")]
    requests: BTreeMap<String, Quantity>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ClaimStatus {
    #[prost(string, tag = "1")]
    phase: String,
    #[prost(btree_map = "string, message", tag = "3")]
    capacity: BTreeMap<String, Quantity>,
    #[prost(message, repeated, tag = "4")]
    conditions: Vec<Condition>,
    #[prost(btree_map = "string, message", tag = "5")]
    allocated_resources: BTreeMap<String, Quantity>,
    #[prost(btree_map = "string, string", tag = "7")]
    allocated_resource_statuses: BTreeMap<String, String>,
}

impl ClaimStatus {
    fn resize_status(&self, requested: Option<u64>) -> Option<ResizeStatus> {
        let word = self.allocated_resource_statuses.get(STORAGE)?;
        // After a new request, the status is that of the earlier one until the resizer has seen it.
        let is_current =
            storage_bytes(&self.allocated_resources).is_none_or(|bytes| Some(bytes) == requested);
        let has_failed = word.ends_with("Infeasible") || word.ends_with("Failed");
        Some(if has_failed && is_current {
            ResizeStatus::Infeasible
        } else {
            ResizeStatus::Unfinished
        })
    }
}

impl Object for Claim {
    type Api = k8s_openapi::api::core::v1::PersistentVolumeClaim;
    const RESOURCE: Resource = Resource::Claims;

    fn store(self, snapshot: &mut Snapshot) {
        snapshot.claims.push(self.into());
    }
}

fn storage_bytes(quantities: &BTreeMap<String, Quantity>) -> Option<u64> {
    quantities.get(STORAGE).and_then(Quantity::bytes)
}

impl From<Claim> for model::Claim {
    fn from(raw: Claim) -> Self {
        let spec = raw.spec.unwrap_or_default();
        let status = raw.status.unwrap_or_default();
        let requested_bytes = spec
            .resources
            .and_then(|resources| storage_bytes(&resources.requests));
        let metadata = raw.metadata.unwrap_or_default();
        // The age of a PVC stands for that of its data.
        let data_since = metadata
            .annotations
            .get(model::DATA_SINCE_ANNOTATION)
            .and_then(|time| time.parse().ok());
        let position = metadata
            .annotations
            .get(model::POSITION_ANNOTATION)
            .cloned();
        let is_fenced =
            status.phase == "Lost" && metadata.annotations.contains_key(model::FENCE_LABEL);
        let is_kept = metadata.annotations.contains_key(RESOURCE_POLICY);
        let release = if is_kept {
            None
        } else {
            metadata.annotations.get(model::RELEASE_ANNOTATION).cloned()
        };
        let renamed_from = metadata
            .annotations
            .get(model::RENAMED_FROM_ANNOTATION)
            .cloned();
        let meta: model::Meta = metadata.into();
        Self {
            renamed_from,
            release,
            position,
            is_fenced,
            meta: model::Meta {
                created: data_since.or(meta.created),
                ..meta
            },
            is_exchanged: data_since.is_some(),
            resize_status: status.resize_status(requested_bytes),
            phase: status.phase,
            class: spec.storage_class_name.map(name_or_quote),
            access_modes: convert_all(spec.access_modes),
            volume_mode: spec.volume_mode,
            volume: non_empty(name_or_quote(spec.volume_name)).map(Into::into),
            requested_bytes,
            capacity_bytes: storage_bytes(&status.capacity),
            conditions: convert_all(status.conditions),
        }
    }
}

impl From<Claim> for model::ClaimTemplate {
    fn from(raw: Claim) -> Self {
        let spec = raw.spec.unwrap_or_default();
        Self {
            name: name_or_quote(raw.metadata.unwrap_or_default().name),
            class: spec.storage_class_name.map(name_or_quote),
            size_bytes: spec
                .resources
                .and_then(|resources| storage_bytes(&resources.requests)),
            access_modes: convert_all(spec.access_modes),
            volume_mode: spec.volume_mode,
            has_source: spec.data_source.is_some() || spec.data_source_ref.is_some(),
        }
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Volume {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<VolumeSpec>,
    #[prost(message, optional, tag = "3")]
    status: Option<VolumeStatus>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct VolumeSpec {
    #[prost(btree_map = "string, message", tag = "1")]
    capacity: BTreeMap<String, Quantity>,
    #[prost(message, optional, tag = "2")]
    #[serde(flatten)]
    source: Option<Source>,
    #[prost(string, repeated, tag = "3")]
    access_modes: Vec<String>,
    #[prost(message, optional, tag = "4")]
    claim_ref: Option<ObjectReference>,
    #[prost(string, tag = "5")]
    persistent_volume_reclaim_policy: String,
    #[prost(string, tag = "6")]
    storage_class_name: String,
    #[prost(message, optional, tag = "9")]
    node_affinity: Option<NodeAffinity>,
}

/// The sources of a PV that matter: those on one node, and CSI drivers.
#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Source {
    #[prost(message, optional, tag = "3")]
    host_path: Option<Directory>,
    #[prost(message, optional, tag = "5")]
    nfs: Option<Nfs>,
    #[prost(message, optional, tag = "20")]
    local: Option<Directory>,
    #[prost(message, optional, tag = "22")]
    csi: Option<Csi>,
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    gce_persistent_disk: Option<Ignored>,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    aws_elastic_block_store: Option<Ignored>,
    #[prost(message, optional, tag = "8")]
    #[serde(skip_serializing_if = "Option::is_none")]
    cinder: Option<Ignored>,
    #[prost(message, optional, tag = "13")]
    #[serde(skip_serializing_if = "Option::is_none")]
    azure_file: Option<Ignored>,
    #[prost(message, optional, tag = "14")]
    #[serde(skip_serializing_if = "Option::is_none")]
    vsphere_volume: Option<Ignored>,
    #[prost(message, optional, tag = "16")]
    #[serde(skip_serializing_if = "Option::is_none")]
    azure_disk: Option<Ignored>,
    #[prost(message, optional, tag = "18")]
    #[serde(skip_serializing_if = "Option::is_none")]
    portworx_volume: Option<Ignored>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Csi {
    #[prost(string, tag = "1")]
    driver: String,
    #[prost(string, tag = "2")]
    volume_handle: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Directory {
    #[prost(string, tag = "1")]
    path: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Nfs {
    #[prost(string, tag = "1")]
    server: String,
    #[prost(string, tag = "2")]
    path: String,
}

/// The part of a CSI handle that locates the files. These drivers add the name of the PV, which
/// makes the handle unique, also if the directory is not.
fn directory_in(csi: &Csi) -> String {
    let fields = match csi.driver.as_str() {
        // `server#share#directory#PV#policy`
        // https://github.com/kubernetes-csi/csi-driver-nfs/blob/master/docs/driver-parameters.md
        "nfs.csi.k8s.io" => 3,
        // `server/share#directory#PV#policy`
        // https://github.com/kubernetes-csi/csi-driver-smb/blob/master/docs/driver-parameters.md
        "smb.csi.k8s.io" => 2,
        _ => return csi.volume_handle.clone(),
    };
    let fields: Vec<&str> = csi.volume_handle.split('#').take(fields).collect();
    fields.join("#")
}

impl Source {
    fn location(&self) -> String {
        if let Some(csi) = &self.csi {
            directory_in(csi)
        } else if let Some(directory) = self.local.as_ref().or(self.host_path.as_ref()) {
            directory.path.trim_end_matches('/').to_owned()
        } else if let Some(nfs) = &self.nfs
            && !nfs.path.is_empty()
        {
            format!("{}:{}", nfs.server, nfs.path.trim_end_matches('/'))
        } else {
            String::new()
        }
    }

    fn into_name(self) -> String {
        match self {
            Self { csi: Some(csi), .. } => csi.driver,
            Self { local: Some(_), .. } => "local".to_owned(),
            Self {
                host_path: Some(_), ..
            } => "hostPath".to_owned(),
            Self { nfs: Some(_), .. } => "nfs".to_owned(),
            Self { .. } => self.migrated_driver().unwrap_or("other").to_owned(),
        }
    }

    /// The CSI driver that serves a type which Kubernetes once handled itself.
    /// <https://kubernetes.io/docs/concepts/storage/volumes/#migrating-to-csi-drivers-from-in-tree-plugins>
    fn migrated_driver(&self) -> Option<&'static str> {
        let drivers = [
            (&self.gce_persistent_disk, "pd.csi.storage.gke.io"),
            (&self.aws_elastic_block_store, "ebs.csi.aws.com"),
            (&self.cinder, "cinder.csi.openstack.org"),
            (&self.azure_file, "file.csi.azure.com"),
            (&self.vsphere_volume, "csi.vsphere.vmware.com"),
            (&self.azure_disk, "disk.csi.azure.com"),
            (&self.portworx_volume, "pxd.portworx.com"),
        ];
        let found = drivers.into_iter().find(|(source, _)| source.is_some());
        found.map(|(_, driver)| driver)
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeAffinity {
    #[prost(message, optional, tag = "1")]
    required: Option<NodeSelector>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeSelector {
    #[prost(message, repeated, tag = "1")]
    node_selector_terms: Vec<NodeTerm>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeTerm {
    #[prost(message, repeated, tag = "1")]
    match_expressions: Vec<Requirement>,
    #[prost(message, repeated, tag = "2")]
    match_fields: Vec<Requirement>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct VolumeStatus {
    #[prost(string, tag = "1")]
    phase: String,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, optional, tag = "4")]
    last_phase_transition_time: Option<Time>,
}

impl Object for Volume {
    type Api = k8s_openapi::api::core::v1::PersistentVolume;
    const RESOURCE: Resource = Resource::Volumes;

    fn store(self, snapshot: &mut Snapshot) {
        snapshot.volumes.push(self.into());
    }
}

/// The PVC that `adopt` has recorded on a PV.
fn former_claim(metadata: &ObjectMeta) -> Option<model::ClaimReference> {
    let record = metadata.annotations.get(model::TAKEN_FROM_ANNOTATION)?;
    let record: serde_json::Value = serde_json::from_str(record).ok()?;
    let field = |name: &str| record["claimRef"][name].as_str();
    let name = |key: &str| field(key).filter(|value| model::is_name(value));
    Some(model::ClaimReference {
        namespace: name("namespace")?.into(),
        name: name("name")?.into(),
        uid: field("uid").unwrap_or_default().into(),
    })
}

impl From<Volume> for model::Volume {
    fn from(raw: Volume) -> Self {
        let spec = raw.spec.unwrap_or_default();
        let status = raw.status.unwrap_or_default();
        let source = spec.source.unwrap_or_default();
        let required = spec
            .node_affinity
            .and_then(|affinity| affinity.required)
            .unwrap_or_default();
        let keeper = spec.claim_ref.as_ref().and_then(|claim| {
            if is_fence_uid(&claim.uid) {
                let volume = &raw.metadata.as_ref()?.name;
                return Some(model::keeper_name(&claim.name, volume).into());
            }
            model::kept_claim(&claim.name).map(|_| claim.name.as_str().into())
        });
        Self {
            is_static: raw
                .metadata
                .as_ref()
                .is_none_or(|meta| !meta.annotations.contains_key(model::PROVISIONED_BY)),
            amount: raw.metadata.as_ref().and_then(|meta| {
                model::Amount::parse(meta.annotations.get(model::AMOUNT_ANNOTATION)?)
            }),
            taken_from: raw.metadata.as_ref().and_then(former_claim),
            meta: raw.metadata.unwrap_or_default().into(),
            phase: status.phase,
            phase_since: status.last_phase_transition_time.and_then(Time::timestamp),
            message: status.message.into(),
            keeper,
            claim: spec.claim_ref.map(|claim| model::ClaimReference {
                namespace: claim.namespace.into(),
                name: model::kept_claim(&claim.name).unwrap_or(&claim.name).into(),
                uid: claim.uid.into(),
            }),
            class: spec.storage_class_name,
            access_modes: convert_all(spec.access_modes),
            capacity_bytes: storage_bytes(&spec.capacity),
            reclaim_policy: spec.persistent_volume_reclaim_policy,
            location: source.location(),
            source: source.into_name(),
            node_terms: required.terms(),
        }
    }
}

impl NodeSelector {
    /// The terms, of which one must match.
    pub(super) fn terms(self) -> Vec<model::NodeTerm> {
        convert_all(self.node_selector_terms)
    }
}

impl From<NodeTerm> for model::NodeTerm {
    fn from(raw: NodeTerm) -> Self {
        Self {
            labels: convert_all(raw.match_expressions),
            fields: convert_all(raw.match_fields),
        }
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StorageClass {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(string, tag = "2")]
    provisioner: String,
    #[prost(btree_map = "string, string", tag = "3")]
    parameters: BTreeMap<String, String>,
    #[prost(string, tag = "4")]
    reclaim_policy: String,
    #[prost(bool, tag = "6")]
    allow_volume_expansion: bool,
    #[prost(string, tag = "7")]
    volume_binding_mode: String,
    #[prost(message, repeated, tag = "8")]
    allowed_topologies: Vec<TopologyTerm>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct TopologyTerm {
    #[prost(message, repeated, tag = "1")]
    match_label_expressions: Vec<TopologyLabel>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct TopologyLabel {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, repeated, tag = "2")]
    values: Vec<String>,
}

impl From<TopologyTerm> for model::NodeTerm {
    fn from(raw: TopologyTerm) -> Self {
        let labels = raw.match_label_expressions.into_iter();
        let labels = labels.map(|label| Requirement::one_of(label.key, label.values).into());
        Self {
            labels: labels.collect(),
            fields: Vec::new(),
        }
    }
}

impl Object for StorageClass {
    type Api = k8s_openapi::api::storage::v1::StorageClass;
    const RESOURCE: Resource = Resource::Classes;

    fn store(self, snapshot: &mut Snapshot) {
        snapshot.classes.push(model::StorageClass {
            meta: self.metadata.unwrap_or_default().into_annotated(),
            provisioner: self.provisioner,
            waits_for_consumer: self.volume_binding_mode == "WaitForFirstConsumer",
            reclaim_policy: self.reclaim_policy,
            expandable: self.allow_volume_expansion,
            allowed_nodes: convert_all(self.allowed_topologies),
            follows_first_pod: self
                .parameters
                .iter()
                .any(|(key, value)| key == "dataLocality" && value == "strict-local"),
            is_shared: self
                .parameters
                .iter()
                .any(|(key, value)| key.eq_ignore_ascii_case("shared") && value == "yes"),
        });
    }
}
