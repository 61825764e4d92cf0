//! Jobs and CronJobs. Only their PVCs matter, so each is stored as the pod that it would start.

use serde::{Deserialize, Serialize};

use super::Object;
use super::meta::ObjectMeta;
use super::pod::PodSpec;
use crate::model::{self, Resource, Snapshot};

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Job {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<JobSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct JobSpec {
    #[prost(message, optional, tag = "6")]
    template: Option<Template>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
struct Template {
    #[prost(message, optional, tag = "2")]
    spec: Option<PodSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct CronJob {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<CronJobSpec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct CronJobSpec {
    #[prost(message, optional, tag = "5")]
    job_template: Option<Job>,
}

impl Object for Job {
    type Api = k8s_openapi::api::batch::v1::Job;
    const RESOURCE: Resource = Resource::Pods;

    fn store(self, snapshot: &mut Snapshot) {
        let template = self.spec.and_then(|spec| spec.template?.spec);
        snapshot.pods.push(model::Pod {
            meta: self.metadata.unwrap_or_default().into(),
            claims: template.as_ref().map_or_default(PodSpec::claims),
            ..model::Pod::default()
        });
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
