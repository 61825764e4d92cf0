//! The other workloads of the namespace that lack pods. If a quota is the cause, they take the
//! share of a member as soon as its pod has ended.

use k8s_openapi::api::apps::v1::{DaemonSet, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::{NamespaceResourceScope, Resource};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::admitted::Defaults;
use super::objects::name_of;
use crate::cluster::{Cluster, ClusterError};
use crate::execute::effects::elements;
use crate::plan::Plan;

/// The most missing pods of one workload that count. Each may cost a pass of the ledger.
const MAX_PODS: u64 = 1000;

/// A workload whose controller keeps trying to create pods.
pub(super) struct Waiting {
    /// As kubectl writes it: `job/backup`.
    pub(super) name: String,
    pub(super) pod: Value,
    pub(super) count: u64,
}

/// Reads the state of the workloads. Their events would outlast the wait.
pub(super) async fn read(cluster: &Cluster, plan: &Plan) -> Result<Vec<Waiting>, ClusterError> {
    let (mut all, jobs, sets, daemons) = tokio::try_join!(
        of_kind::<ReplicaSet>(cluster, plan, missing_replicas),
        of_kind::<Job>(cluster, plan, missing_workers),
        of_kind::<StatefulSet>(cluster, plan, missing_members),
        of_kind::<DaemonSet>(cluster, plan, missing_daemons),
    )?;
    all.extend(jobs);
    all.extend(sets);
    all.extend(daemons);

    if !all.is_empty() {
        let defaults = Defaults::read(cluster, &plan.workload.namespace).await?;
        for waiting in &mut all {
            defaults.apply(&mut waiting.pod);
        }
    }
    Ok(all)
}

async fn of_kind<K: Resource<Scope = NamespaceResourceScope> + DeserializeOwned>(
    cluster: &Cluster,
    plan: &Plan,
    missing_pods: fn(&Value) -> u64,
) -> Result<Vec<Waiting>, ClusterError> {
    let api = cluster.namespaced::<K>(&plan.workload.namespace);
    let mut found = Vec::new();
    for stored in api.list().await? {
        let workload = stored.json();
        let metadata = &workload["metadata"];
        let is_own = plan
            .statefulsets()
            .any(|set| metadata["uid"] == set.uid.as_str());
        let count = missing_pods(workload).min(MAX_PODS);
        if count > 0 && !is_own && metadata["deletionTimestamp"].is_null() {
            found.push(Waiting {
                name: format!("{}/{}", K::KIND.to_lowercase(), name_of(workload)),
                pod: workload["spec"]["template"].clone(),
                count,
            });
        }
    }
    Ok(found)
}

fn counter(workload: &Value, field: &str) -> u64 {
    workload["status"][field].as_u64().unwrap_or(0)
}

fn missing_replicas(set: &Value) -> u64 {
    let desired = set["spec"]["replicas"].as_u64().unwrap_or(1);
    desired.saturating_sub(counter(set, "replicas"))
}

fn missing_members(set: &Value) -> u64 {
    let is_ordered = set["spec"]["podManagementPolicy"] != "Parallel";
    if is_ordered && counter(set, "readyReplicas") < counter(set, "replicas") {
        return 0;
    }
    missing_replicas(set)
}

fn missing_daemons(set: &Value) -> u64 {
    counter(set, "desiredNumberScheduled").saturating_sub(counter(set, "currentNumberScheduled"))
}

/// <https://kubernetes.io/docs/concepts/workloads/controllers/job/#controlling-parallelism>
fn missing_workers(job: &Value) -> u64 {
    // Every condition of a Job means that it has ended, is ending, or is suspended.
    let spec = &job["spec"];
    let mut conditions = elements(&job["status"]["conditions"]);
    if spec["suspend"] == true || conditions.any(|condition| condition["status"] == "True") {
        return 0;
    }

    let parallelism = spec["parallelism"].as_u64().unwrap_or(1);
    let succeeded = counter(job, "succeeded");
    let desired = match spec["completions"].as_u64() {
        Some(completions) => parallelism.min(completions.saturating_sub(succeeded)),
        None if succeeded > 0 => 0,
        None => parallelism,
    };
    desired.saturating_sub(counter(job, "active"))
}
