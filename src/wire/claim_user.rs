//! Jobs, CronJobs, and the pods of no StatefulSet. Only their PVCs matter, so each that has any is
//! stored as a pod with nothing else. A cluster has many of them.

use serde::{Deserialize, Serialize};

use super::Object;
use super::pod::{Volume, claim_of};
use crate::model::{self, Resource, Snapshot};

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Job {
    #[prost(message, optional, tag = "1")]
    metadata: Option<Place>,
    #[prost(message, optional, tag = "2")]
    spec: Option<JobSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct JobSpec {
    #[prost(message, optional, tag = "6")]
    template: Option<OtherPod>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct OtherPod {
    #[prost(message, optional, tag = "1")]
    metadata: Option<Place>,
    #[prost(message, optional, tag = "2")]
    spec: Option<Volumes>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct Place {
    #[prost(string, tag = "3")]
    namespace: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct Volumes {
    #[prost(message, repeated, tag = "1")]
    volumes: Vec<Volume>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct CronJob {
    #[prost(message, optional, tag = "1")]
    metadata: Option<Place>,
    #[prost(message, optional, tag = "2")]
    spec: Option<CronJobSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct CronJobSpec {
    #[prost(message, optional, tag = "5")]
    job_template: Option<Job>,
}

impl Object for OtherPod {
    type Api = k8s_openapi::api::core::v1::Pod;
    const RESOURCE: Resource = Resource::Pods;

    fn store(self, snapshot: &mut Snapshot) {
        let volumes = self.spec.unwrap_or_default().volumes;
        let claims: Vec<_> = volumes.into_iter().filter_map(claim_of).collect();
        if claims.is_empty() {
            return;
        }
        snapshot.pods.push(model::Pod {
            meta: model::Meta {
                namespace: self.metadata.unwrap_or_default().namespace.as_str().into(),
                ..model::Meta::default()
            },
            claims,
            ..model::Pod::default()
        });
    }
}

impl Object for Job {
    type Api = k8s_openapi::api::batch::v1::Job;
    const RESOURCE: Resource = Resource::Pods;

    fn store(self, snapshot: &mut Snapshot) {
        let pod = OtherPod {
            metadata: self.metadata,
            spec: self.spec.and_then(|spec| spec.template?.spec),
        };
        pod.store(snapshot);
    }
}

impl Object for CronJob {
    type Api = k8s_openapi::api::batch::v1::CronJob;
    const RESOURCE: Resource = Resource::Pods;

    fn store(self, snapshot: &mut Snapshot) {
        let job = Job {
            metadata: self.metadata,
            spec: self.spec.and_then(|spec| spec.job_template?.spec),
        };
        job.store(snapshot);
    }
}
