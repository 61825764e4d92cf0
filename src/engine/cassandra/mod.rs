//! Cassandra, and products with its nodetool.
//!
//! Five probes per pod, each one run of nodetool with its own timeout, because each starts a JVM (`probe.sh`): `status` and `info`
//! identify the members; then `netstats`, `describecluster` and `compactionstats`. A decommissioned node still responds and still
//! lists the others, so only the view of nodes in the ring counts. The recordings in `tests/data/cassandra` are from Cassandra 5.0.6.

mod compactions;
mod description;
mod findings;
mod info;
mod netstats;
mod nodetool;
mod objections;
mod removal;
mod ring;
mod seeds;
mod topology;

#[cfg(test)]
mod tests;

pub(super) use nodetool::OPERATIONS;

use super::fingerprint::Fingerprint;
use super::removal::no_resync;
use super::{Engine, ProbeAnswers, Removal, RemovalRequest};
use crate::model::{ContainerName, Pod, PodName, Probe, ProbeOutput, Topology, Workload};
use crate::plan::{Check, EngineCheck, Objection, Verdict};

/// How a workload is recognised as Cassandra. Port 9042 alone could also be YugabyteDB or Scylla.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[("cassandra.datastax.com/cluster", None), ("app.kubernetes.io/name", Some("cassandra"))],
    images: &["cassandra", "cass", "dse"],
    sidecars: &[
        "yugabyte",
        "yugabytedb",
        "scylla",
        "exporter",
        "metrics",
        "operator",
        "reaper",
        "medusa",
        "stress",
        "web",
        "ui",
        "backup",
        "init",
        "config",
        "logger",
        "client",
        "proxy",
        "stargate",
    ],
    ports: &[[9042, 7000], [9042, 7001], [9042, 7199]],
    variables: &["CASSANDRA_SEEDS", "CASSANDRA_ENDPOINT_SNITCH", "CASSANDRA_DC", "CASSANDRA_RACK"],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Cassandra = Cassandra;

/// Cassandra.
pub(super) struct Cassandra;

impl Engine for Cassandra {
    fn name(&self) -> &'static str {
        "cassandra"
    }

    fn title(&self) -> &'static str {
        "Cassandra"
    }

    fn recognise(&self, workload: &Workload) -> Option<String> {
        FINGERPRINT.recognise(workload)
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        FINGERPRINT.container(pod)
    }

    fn probes(&self, _workload: &Workload, _pod: &Pod, container: &ContainerName) -> Vec<Probe> {
        nodetool::probes(container)
    }

    fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
        topology::topology(workload, pods, outputs)
    }

    fn resynced_when(&self, _answers: &ProbeAnswers<'_>, _member: &PodName) -> Result<Check, Objection> {
        Err(no_resync("a Cassandra node with an empty volume joins as a new node, unless replace_address is set"))
    }

    fn is_verified(&self) -> bool {
        true
    }

    fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        removal::removal(answers, request)
    }

    fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        removal::judge(check, answers)
    }
}
