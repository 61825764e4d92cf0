//! MySQL and MariaDB: GTID replication, Group Replication and Galera Cluster.
//!
//! One probe per pod: the server's own client prints a few tables (`client.sh`, `probe.sh`). Both engines use it; the answer
//! decides the product, and whether the server belongs to a group or to a Galera cluster. Otherwise a server with a
//! replication channel is a replica, whatever its `read_only`, and a writable one without a channel is a primary.
//! `tests/data/mysql` and `tests/data/mariadb` were recorded from MySQL 9.7.4 and MariaDB 10.11.18.

mod channel;
mod findings;
mod galera;
mod group;
mod history;
mod operations;
mod probe;
mod probed_pod;
mod promotion;
mod recognise;
mod removal;
mod result_tables;
mod semi_sync;
mod server;
mod topology;

#[cfg(test)]
mod tests;

pub(super) use operations::OPERATIONS;
pub(super) use probe::ID as PROBE_ID;
pub(super) use result_tables::without_error_texts;

use super::fingerprint::Fingerprint;
use super::peers::unresponsive_peers;
use super::removal::no_resync;
use super::{Engine, ProbeAnswers, Promotion, PromotionRequest, Removal, RemovalRequest, RepairRequest};
use crate::model::{ContainerName, Pod, PodName, Probe, ProbeOutput, Topology, Workload};
use crate::plan::{Check, EngineCheck, Objection, Verdict};
use probed_pod::ProbedPod;
use server::Server;

/// MySQL and Percona Server.
pub(super) const MYSQL: Family = Family { name: "mysql", title: "MySQL", fingerprint: &recognise::MYSQL };

/// MariaDB.
pub(super) const MARIADB: Family = Family { name: "mariadb", title: "MariaDB", fingerprint: &recognise::MARIADB };

/// One of the two products. They differ in how they are recognised and in their SQL.
pub(super) struct Family {
    name: &'static str,
    title: &'static str,
    fingerprint: &'static Fingerprint,
}

impl Engine for Family {
    fn name(&self) -> &'static str {
        self.name
    }

    fn title(&self) -> &'static str {
        self.title
    }

    fn recognise(&self, workload: &Workload) -> Option<String> {
        self.fingerprint.recognise(workload)
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        self.fingerprint.container(pod)
    }

    fn probes(&self, _workload: &Workload, _pod: &Pod, container: &ContainerName) -> Vec<Probe> {
        vec![probe::probe(container)]
    }

    fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
        let probed_pods = read_pods(pods, outputs);
        let servers = || probed_pods.iter().filter_map(|probed| probed.server.as_ref().ok());
        let mut topology = if servers().any(Server::is_galera) {
            galera::topology(workload, &probed_pods)
        } else if servers().any(Server::is_group_member) {
            let mut topology = group::topology(workload, &probed_pods);
            topology.objections.extend(unresponsive_peers(&topology.members, outputs));
            topology
        } else {
            topology::topology(&probed_pods)
        };
        topology.title = topology.title.or_else(|| {
            let maria = servers().next()?.is_mariadb();
            let found = if maria { MARIADB.title } else { MYSQL.title };
            (found != self.title).then(|| found.to_owned())
        });
        topology
    }

    fn resynced_when(&self, _answers: &ProbeAnswers<'_>, _member: &PodName) -> Result<Check, Objection> {
        Err(no_resync(format!(
            "{} initializes a new, empty server on an empty volume, unless its image clones one",
            self.title()
        )))
    }

    fn is_verified(&self) -> bool {
        true
    }

    fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        removal::removal(answers, request)
    }

    fn promotion(&self, answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Promotion {
        promotion::promotion(answers, request)
    }

    fn repair(&self, answers: &ProbeAnswers<'_>, request: &RepairRequest<'_>) -> Option<Promotion> {
        promotion::repair(answers, request)
    }

    fn has_failover_manager(&self, answers: &ProbeAnswers<'_>) -> bool {
        promotion::is_group(answers)
    }

    fn disconnect_clients(&self) -> Option<crate::plan::Operation> {
        Some(operations::DISCONNECT_CLIENTS.with(&[]))
    }

    fn supports_failover(&self) -> bool {
        true
    }

    fn measure_data_loss(&self, answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Option<Probe> {
        promotion::measure_data_loss(answers, request)
    }

    fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        promotion::judge(check, answers).unwrap_or_else(|| removal::judge(check, answers))
    }
}

/// Parses the answer of every pod.
fn read_pods<'a>(pods: &[&'a Pod], outputs: &[&ProbeOutput]) -> Vec<ProbedPod<'a>> {
    pods.iter().map(|pod| ProbedPod { pod, server: Server::read(outputs, pod) }).collect()
}
