//! Redis and Valkey: a master with replicas, with or without Sentinel, and Redis Cluster.
//!
//! One probe per server over one connection: `INFO`, three settings, and the nodes of a cluster (`probe.sh`); another one per
//! sentinel (`probe-sentinel.sh`). Roles come from the servers; sentinels only add whether a failover is possible.
//! `tests/data/redis` was recorded from Redis 7.0.15 and Valkey 8.1.

mod cluster;
mod cluster_removal;
mod findings;
mod info;
mod nodes;
mod objections;
mod operations;
mod probe;
mod promotion;
mod recognise;
mod removal;
mod resync;
mod sentinel;
mod server;
mod topology;

#[cfg(test)]
mod tests;

pub(super) use operations::OPERATIONS;

use super::{Engine, ProbeAnswers, Promotion, PromotionRequest, Removal, RemovalRequest, RepairRequest};
use crate::model::{ContainerName, Pod, PodName, Probe, ProbeOutput, Topology, Workload};
use crate::plan::{Check, EngineCheck, Objection, Verdict};

/// The engine for Redis and Valkey.
pub(super) const ENGINE: Redis = Redis;

/// Implements the engine for Redis and Valkey.
pub(super) struct Redis;

impl Engine for Redis {
    fn name(&self) -> &'static str {
        "redis"
    }

    fn title(&self) -> &'static str {
        "Redis"
    }

    fn recognise(&self, workload: &Workload) -> Option<String> {
        recognise::FINGERPRINT.recognise(workload)
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        recognise::FINGERPRINT.container(pod)
    }

    fn probes(&self, _workload: &Workload, pod: &Pod, container: &ContainerName) -> Vec<Probe> {
        probe::probes(pod, container)
    }

    fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
        topology::topology(workload, pods, outputs)
    }

    fn resynced_when(&self, answers: &ProbeAnswers<'_>, member: &PodName) -> Result<Check, Objection> {
        resync::resynced_when(answers, member)
    }

    fn stays_primary(&self, primary: &super::MemberServer) -> Vec<Check> {
        promotion::stays_primary(primary)
    }

    fn restart_risk(&self, answers: &ProbeAnswers<'_>, member: &PodName) -> Option<String> {
        resync::restart_risk(answers, member)
    }

    fn is_verified(&self) -> bool {
        true
    }

    fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        removal::removal(answers, request)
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

    fn shard_primary_of(&self, answers: &ProbeAnswers<'_>, candidate: &PodName) -> Option<PodName> {
        promotion::shard_primary_of(answers, candidate)
    }

    fn disconnect_clients(&self) -> Option<crate::plan::Operation> {
        Some(operations::DISCONNECT_CLIENTS.with(&[]))
    }

    fn supports_failover(&self) -> bool {
        true
    }

    fn has_failover_manager(&self, answers: &ProbeAnswers<'_>) -> bool {
        promotion::has_failover_manager(answers)
    }

    fn quorum_loss_hint(&self, answers: &ProbeAnswers<'_>) -> Option<&'static str> {
        promotion::quorum_loss_hint(answers)
    }

    fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        promotion::judge(check, answers).unwrap_or_else(|| removal::judge(check, answers))
    }
}
