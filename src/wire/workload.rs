//! StatefulSets and Deployments.

use serde::{Deserialize, Serialize};

use super::meta::{LabelSelector, ObjectMeta};
use super::pod::{PodSpec, template};
use super::scalar::IntOrString;
use super::storage::Claim;
use super::{Object, non_empty};
use crate::model::{self, ClaimPolicy, PodManagement, Resource, Snapshot, UpdateStrategy};
use crate::phrase::name_or_quote;

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StatefulSet {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<Spec>,
    #[prost(message, optional, tag = "3")]
    status: Option<Status>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    #[prost(int32, optional, tag = "1")]
    replicas: Option<i32>,
    #[prost(message, optional, tag = "2")]
    selector: Option<LabelSelector>,
    #[prost(message, optional, tag = "3")]
    template: Option<Template>,
    #[prost(message, repeated, tag = "4")]
    volume_claim_templates: Vec<Claim>,
    #[prost(string, tag = "5")]
    service_name: String,
    #[prost(string, tag = "6")]
    pod_management_policy: String,
    #[prost(message, optional, tag = "7")]
    update_strategy: Option<Strategy>,
    #[prost(int32, tag = "9")]
    min_ready_seconds: i32,
    #[prost(message, optional, tag = "10")]
    persistent_volume_claim_retention_policy: Option<Retention>,
    #[prost(message, optional, tag = "11")]
    ordinals: Option<Ordinals>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Template {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<PodSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Strategy {
    #[prost(string, tag = "1")]
    #[serde(rename = "type")]
    kind: String,
    #[prost(message, optional, tag = "2")]
    rolling_update: Option<RollingUpdate>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct RollingUpdate {
    #[prost(int32, tag = "1")]
    partition: i32,
    #[prost(message, optional, tag = "2")]
    max_unavailable: Option<IntOrString>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Retention {
    #[prost(string, tag = "1")]
    when_deleted: String,
    #[prost(string, tag = "2")]
    when_scaled: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Ordinals {
    #[prost(int32, tag = "1")]
    start: i32,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    #[prost(int64, optional, tag = "1")]
    observed_generation: Option<i64>,
    #[prost(int32, tag = "2")]
    replicas: i32,
    #[prost(int32, tag = "3")]
    ready_replicas: i32,
    #[prost(int32, tag = "4")]
    current_replicas: i32,
    #[prost(int32, tag = "5")]
    updated_replicas: i32,
    #[prost(string, tag = "6")]
    current_revision: String,
    #[prost(string, tag = "7")]
    update_revision: String,
    #[prost(int32, tag = "11")]
    available_replicas: i32,
}

impl Object for StatefulSet {
    type Api = k8s_openapi::api::apps::v1::StatefulSet;
    const RESOURCE: Resource = Resource::StatefulSets;

    fn store(self, snapshot: &mut Snapshot) {
        snapshot.workloads.push(self.into());
    }
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Deployment {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<DeploymentSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct DeploymentSpec {
    #[prost(int32, optional, tag = "1")]
    replicas: Option<i32>,
    #[prost(message, optional, tag = "3")]
    template: Option<Template>,
    #[prost(message, optional, tag = "4")]
    strategy: Option<DeploymentStrategy>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct DeploymentStrategy {
    #[prost(string, tag = "1")]
    #[serde(rename = "type")]
    kind: String,
}

impl Object for Deployment {
    type Api = k8s_openapi::api::apps::v1::Deployment;
    const RESOURCE: Resource = Resource::Deployments;

    fn store(self, snapshot: &mut Snapshot) {
        let spec = self.spec.unwrap_or_default();
        let pods = spec.template.unwrap_or_default();
        let claims = pods.spec.as_ref().map_or_default(PodSpec::claims);
        if claims.is_empty() {
            return;
        }
        let template = template(pods.metadata, pods.spec);
        snapshot
            .deployments
            .get_or_insert_default()
            .push(model::Deployment {
                meta: self.metadata.unwrap_or_default().into_annotated(),
                replicas: count(spec.replicas.unwrap_or(DEFAULT_REPLICAS)),
                is_recreated: spec.strategy.unwrap_or_default().kind == "Recreate",
                labels: template.labels,
                containers: template.containers,
                claims,
            });
    }
}

/// The default of the API server for `replicas`; only objects in files lack the field.
const DEFAULT_REPLICAS: i32 = 1;

impl From<StatefulSet> for model::Workload {
    fn from(raw: StatefulSet) -> Self {
        let metadata = raw.metadata.unwrap_or_default();
        let spec = raw.spec.unwrap_or_default();
        let retention = spec
            .persistent_volume_claim_retention_policy
            .unwrap_or_default();
        let pods = spec.template.unwrap_or_default();
        let plain_claims = pods.spec.as_ref().map_or_default(PodSpec::claims);
        Self {
            generation: metadata.generation,
            meta: metadata.into_annotated(),
            database: None,
            plain_claims,
            replicas: count(spec.replicas.unwrap_or(DEFAULT_REPLICAS)),
            first_ordinal: count(spec.ordinals.unwrap_or_default().start),
            selector: spec.selector.map_or_default(Into::into),
            service: name_or_quote(spec.service_name),
            pod_management: match spec.pod_management_policy.as_str() {
                "Parallel" => PodManagement::Parallel,
                _ => PodManagement::OrderedReady,
            },
            update: update(spec.update_strategy.unwrap_or_default()),
            min_ready_seconds: count(spec.min_ready_seconds),
            when_deleted: policy(&retention.when_deleted),
            when_scaled: policy(&retention.when_scaled),
            template: template(pods.metadata, pods.spec),
            claim_templates: spec
                .volume_claim_templates
                .into_iter()
                .map(Into::into)
                .collect(),
            status: raw.status.unwrap_or_default().into(),
        }
    }
}

impl From<Status> for model::WorkloadStatus {
    fn from(raw: Status) -> Self {
        Self {
            observed_generation: raw.observed_generation,
            replicas: count(raw.replicas),
            ready: count(raw.ready_replicas),
            available: count(raw.available_replicas),
            current: count(raw.current_replicas),
            updated: count(raw.updated_replicas),
            current_revision: raw.current_revision,
            update_revision: raw.update_revision,
        }
    }
}

fn update(raw: Strategy) -> UpdateStrategy {
    match raw.kind.as_str() {
        "" | "RollingUpdate" => {
            let rolling = raw.rolling_update.unwrap_or_default();
            UpdateStrategy::RollingUpdate {
                partition: count(rolling.partition),
                max_unavailable: rolling
                    .max_unavailable
                    .and_then(|value| non_empty(value.to_text())),
            }
        }
        "OnDelete" => UpdateStrategy::OnDelete,
        _ => UpdateStrategy::Other(raw.kind),
    }
}

fn policy(word: &str) -> ClaimPolicy {
    match word {
        "Delete" => ClaimPolicy::Delete,
        _ => ClaimPolicy::Retain,
    }
}

/// Counts in the API are never negative.
fn count(number: i32) -> u32 {
    u32::try_from(number).unwrap_or_default()
}
