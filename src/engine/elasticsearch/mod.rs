//! Elasticsearch and OpenSearch. Their APIs are nearly the same; `GET /` returns which one it is.
//!
//! `probe.sh` queries the local node of every pod with `curl`: its local state and, when it has an elected master, the state
//! of the cluster. All nodes are queried because an isolated node reports another state. The recordings in
//! `tests/data/elasticsearch` are from OpenSearch 2.19.1; Elasticsearch itself has not been tested.

mod findings;
mod maintenance;
mod node;
mod objections;
mod operations;
mod removal;
mod shards;
mod topology;
mod watermark;

#[cfg(test)]
mod tests;

pub(super) use operations::OPERATIONS;

use super::fingerprint::Fingerprint;
use super::removal::no_resync;
use super::{Engine, Maintenance, ProbeAnswers, Removal, RemovalRequest};
use crate::model::{ContainerName, Pod, PodName, Probe, ProbeOutput, Topology, Workload};
use crate::plan::{Check, EngineCheck, Objection, Verdict};

/// How a workload is recognised as Elasticsearch or OpenSearch.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("elasticsearch.k8s.elastic.co/cluster-name", None),
        ("opster.io/opensearch-cluster", None),
        ("app.kubernetes.io/name", Some("elasticsearch")),
        ("app.kubernetes.io/name", Some("opensearch")),
    ],
    images: &["elasticsearch", "opensearch"],
    sidecars: &[
        "exporter",
        "metrics",
        "kibana",
        "dashboards",
        "operator",
        "curator",
        "cerebro",
        "init",
        "setup",
        "proxy",
        "snapshot",
        "metricbeat",
        "filebeat",
    ],
    ports: &[[9200, 9300]],
    variables: &[
        "discovery.seed_hosts",
        "cluster.initial_master_nodes",
        "cluster.initial_cluster_manager_nodes",
        "ES_JAVA_OPTS",
        "OPENSEARCH_JAVA_OPTS",
    ],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Elasticsearch = Elasticsearch;

/// Elasticsearch and OpenSearch.
pub(super) struct Elasticsearch;

impl Engine for Elasticsearch {
    fn name(&self) -> &'static str {
        "elasticsearch"
    }

    fn title(&self) -> &'static str {
        "Elasticsearch"
    }

    fn recognise(&self, workload: &Workload) -> Option<String> {
        FINGERPRINT.recognise(workload)
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        FINGERPRINT.container(pod)
    }

    fn probes(&self, _workload: &Workload, _pod: &Pod, container: &ContainerName) -> Vec<Probe> {
        vec![node::probe(container)]
    }

    fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
        topology::topology(workload, pods, outputs)
    }

    fn resynced_when(&self, _answers: &ProbeAnswers<'_>, _member: &PodName) -> Result<Check, Objection> {
        Err(no_resync("shards without a copy on another node would be lost with its volume"))
    }

    fn is_verified(&self) -> bool {
        true
    }

    fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        removal::removal(answers, request)
    }

    fn prepare_maintenance(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Maintenance {
        maintenance::prepare_maintenance(answers, request)
    }

    fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        removal::judge(check, answers)
    }
}
