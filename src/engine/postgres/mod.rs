//! PostgreSQL with plain streaming replication.
//!
//! One `psql` call per pod runs one statement over the local socket and returns one JSON document (`probe.sql`).
//! `pg_is_in_recovery()` decides the role. `tests/data/postgres` was recorded from PostgreSQL 15.18 and 17.11.

mod addition;
mod findings;
mod operations;
mod probe;
mod promotion;
mod recognise;
mod removal;
mod server;
mod sync;
mod topology;

#[cfg(test)]
mod tests;

pub(super) use operations::OPERATIONS;

use super::removal::no_resync;
use super::{Engine, ProbeAnswers, Promotion, PromotionRequest, Removal, RemovalRequest, RepairRequest};
use crate::model::{ContainerName, Pod, PodName, Probe, ProbeOutput, Topology, Workload};
use crate::plan::{Check, EngineCheck, Objection, Operation, Verdict};

pub(super) use addition::addition;
pub(super) use probe::probe;
pub(super) use promotion::{Failover, check_unlogged_tables, describe_data_loss, measure_data_loss};
pub(super) use recognise::{container, describe_image, split_name};
pub(super) use removal::{check_no_cascade, judge, streaming_check};
pub(super) use server::Server;
pub(super) use topology::{ProbedPod, topology};

/// The entry in the list of engines.
pub(super) const ENGINE: Postgres = Postgres;

/// The PostgreSQL engine.
pub(super) struct Postgres;

impl Engine for Postgres {
    fn name(&self) -> &'static str {
        "postgres"
    }

    fn title(&self) -> &'static str {
        "PostgreSQL"
    }

    fn recognise(&self, workload: &Workload) -> Option<String> {
        recognise::recognise(workload)
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        container(pod)
    }

    fn probes(&self, _workload: &Workload, _pod: &Pod, container: &ContainerName) -> Vec<Probe> {
        vec![probe(container)]
    }

    fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
        let probed_pods: Vec<_> =
            pods.iter().map(|pod| ProbedPod { pod, alias: None, server: Server::read(outputs, pod) }).collect();
        let mut topology = topology(&probed_pods);
        topology.findings.extend(findings::missing_slots(workload, &probed_pods));
        topology
    }

    fn resynced_when(&self, _answers: &ProbeAnswers<'_>, _member: &PodName) -> Result<Check, Objection> {
        Err(no_resync("PostgreSQL runs `initdb` on an empty volume, unless the image clones the primary"))
    }

    fn is_verified(&self) -> bool {
        true
    }

    fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        removal::removal(answers.topology, request)
    }

    fn supports_switchover(&self) -> bool {
        true
    }

    fn promotion(&self, answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Promotion {
        promotion::promotion(answers, request)
    }

    fn repair(&self, answers: &ProbeAnswers<'_>, request: &RepairRequest<'_>) -> Option<Promotion> {
        promotion::repair(answers, request)
    }

    fn disconnect_clients(&self) -> Option<Operation> {
        Some(operations::DISCONNECT_CLIENTS.with(&[]))
    }

    fn supports_failover(&self) -> bool {
        true
    }

    fn measure_data_loss(&self, answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Option<Probe> {
        measure_data_loss(answers, request)
    }

    fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        promotion::judge(check, answers).unwrap_or_else(|| judge(check, answers.topology))
    }
}
