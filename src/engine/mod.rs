//! Database engines: how each is recognised, queried and changed.
//!
//! An engine does no I/O. It returns the commands to run in a container ([`Engine::probes`]) and parses their output ([`Engine::read`]).
//! A new engine needs one module here and one entry in the list below.

use crate::model::{ContainerName, Pod, PodName, Probe, ProbeOutput, Recognised, Topology, Workload};
use crate::plan::{Check, EngineCheck, Objection, Operation, Verdict};

mod addition;
mod answer;
mod cassandra;
mod citus;
mod clickhouse;
mod cockroachdb;
mod consul;
mod elasticsearch;
mod etcd;
mod fingerprint;
mod generic;
mod hooks;
mod kafka;
mod minio;
mod mongodb;
mod mysql;
mod nats;
mod operation;
mod patroni;
mod peers;
mod postgres;
mod promotion;
mod rabbitmq;
mod redact;
mod redis;
mod removal;
mod rethinkdb;
mod script;
mod sections;
mod system;
mod unserved;
mod vault;
mod voting_group;
mod yugabytedb;
mod zookeeper;

pub use addition::{
    Addition, AdditionRequest, OldVolume, SELF_JOIN, addition, is_addition_verified, needs_launch_settings,
};
pub use etcd::{member_id_query, with_member_id};
pub use hooks::{hook_argv, is_hook, remove_probe_hooks};
pub use operation::{argv, hosts, is_cleanup, is_pipe};
pub use promotion::{
    DataLoss, FailedPrimary, MemberServer, OldPrimary, Promotion, PromotionRequest, Redirect, Rejoin, RepairRequest,
    SwitchoverPath,
};
pub use redact::redact;
pub use removal::{Maintenance, ProbeAnswers, Removal, RemovalRequest};

/// All engines, in the order of recognition. `generic` accepts every workload and is last.
pub const ENGINES: &[&dyn Engine] = &[
    &patroni::ENGINE,
    &citus::ENGINE,
    &postgres::ENGINE,
    &mysql::MARIADB,
    &mysql::MYSQL,
    &yugabytedb::ENGINE,
    &cassandra::ENGINE,
    &elasticsearch::ENGINE,
    &redis::ENGINE,
    &etcd::ENGINE,
    &zookeeper::ENGINE,
    &zookeeper::KEEPER,
    &consul::ENGINE,
    &vault::ENGINE,
    &rethinkdb::ENGINE,
    &mongodb::ENGINE,
    &cockroachdb::ENGINE,
    &kafka::ENGINE,
    &rabbitmq::ENGINE,
    &nats::ENGINE,
    &minio::ENGINE,
    &clickhouse::ENGINE,
    &generic::ENGINE,
];

/// A database engine.
pub trait Engine: Sync {
    /// The value of `--engine`.
    fn name(&self) -> &'static str;

    /// The display name.
    fn title(&self) -> &'static str;

    /// Returns the evidence that the workload runs this engine, such as "image postgres:15".
    fn recognise(&self, workload: &Workload) -> Option<String>;

    /// Returns the container of a pod that runs the engine.
    fn container(&self, pod: &Pod) -> Option<ContainerName>;

    /// Returns the probes for a pod, to be run in `container`.
    fn probes(&self, workload: &Workload, pod: &Pod, container: &ContainerName) -> Vec<Probe>;

    /// Parses the output of the probes.
    ///
    /// Never fails: incomplete, mixed-up or missing output becomes an unknown value with its reason. `pods` are those of the database,
    /// in the order of StatefulSets and ordinals; `workload` is the first StatefulSet, and `outputs` has only the output of these pods.
    fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology;

    /// Whether the members of one cluster can run in several StatefulSets. Otherwise each StatefulSet is a database.
    fn spans_statefulsets(&self) -> bool {
        true
    }

    /// Plans the removal of a member, and returns the reasons against it.
    ///
    /// Checks that are the same for all engines (readiness, roles, synchronous replication, PDBs) are not done here. By default members
    /// cannot be removed.
    fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        let _ = (answers, request);
        Removal::unknown(self.title())
    }

    /// Whether removal, migration and rejoin of a member were tested on a real cluster. Otherwise these operations need `--unverified`.
    fn is_verified(&self) -> bool {
        false
    }

    /// Plans the steps around a short downtime, after which the member restarts on another node with its volumes.
    ///
    /// Excludes the member's own shutdown handling, and does not check that it is safe to stop.
    fn prepare_maintenance(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Maintenance {
        let _ = (answers, request);
        Maintenance::default()
    }

    /// Whether `promote` supports a switchover.
    fn supports_switchover(&self) -> bool {
        false
    }

    /// Plans the promotion of a member, and returns the reasons against this candidate.
    ///
    /// Checks that are the same for all engines (managers, readiness, two primaries) are not done here. By default members cannot be
    /// promoted.
    fn promotion(&self, answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Promotion {
        let _ = (answers, request);
        Promotion::none(
            format!("it is unknown how to promote a member of {}", self.title()),
            "a promotion must rule out data loss",
            None,
        )
    }

    /// Returns the steps (`promote`, `after`) that are missing until a member is the primary and all others replicate from it. `None`
    /// if the engine cannot do that.
    fn repair(&self, _answers: &ProbeAnswers<'_>, _request: &RepairRequest<'_>) -> Option<Promotion> {
        None
    }

    /// The operation that ends all client sessions of a member, if clients are redirected to a candidate before it is promoted.
    fn disconnect_clients(&self) -> Option<Operation> {
        None
    }

    /// Returns the primary that a candidate would replace, if the StatefulSet has several primaries, each for a part of the data.
    fn shard_primary_of(&self, answers: &ProbeAnswers<'_>, candidate: &PodName) -> Option<PodName> {
        let _ = (answers, candidate);
        None
    }

    /// How to move leaders manually, as a sentence, for engines without a primary.
    fn leader_transfer_hint(&self) -> Option<&'static str> {
        None
    }

    /// Whether `promote` supports a failover.
    fn supports_failover(&self) -> bool {
        false
    }

    /// Whether a failover manager (Patroni, Sentinel) decides who accepts writes. A failed primary that restarts then need not be fenced.
    fn has_failover_manager(&self, answers: &ProbeAnswers<'_>) -> bool {
        let _ = answers;
        false
    }

    /// Returns the checks that the failover manager is not about to replace a primary. Only then may the fence of an abandoned run end.
    fn stays_primary(&self, _primary: &MemberServer) -> Vec<Check> {
        Vec::new()
    }

    /// Returns the check that a member which started with empty volumes has resynced all its data from the others, or the reason against
    /// starting it that way.
    ///
    /// # Errors
    /// If the others do not have all its data, or do not resync it automatically.
    fn resynced_when(&self, answers: &ProbeAnswers<'_>, member: &PodName) -> Result<Check, Objection> {
        let _ = (answers, member);
        let why = format!("it is unknown whether an empty member of {} resyncs from the others", self.title());
        Err(removal::no_resync(why))
    }

    /// Why the other members may lose data if a member whose node is down starts again with its volumes.
    fn restart_risk(&self, answers: &ProbeAnswers<'_>, member: &PodName) -> Option<String> {
        let _ = (answers, member);
        None
    }

    /// The hint for a failover that is refused because too few members are up.
    fn quorum_loss_hint(&self, answers: &ProbeAnswers<'_>) -> Option<&'static str> {
        let _ = answers;
        None
    }

    /// Returns the probe for data that exists only on the old primary: a read-only command in its container. `None` if no command can run
    /// there, or if there cannot be such data.
    fn measure_data_loss(&self, answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Option<Probe> {
        let _ = (answers, request);
        None
    }

    /// Evaluates one of the engine's own checks.
    fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        let _ = answers;
        Verdict::broken(format!("{} has no check named {}", self.title(), check.code))
    }
}

/// The annotation of a StatefulSet with its engine.
pub const ENGINE_ANNOTATION: &str = "kubectl-stateful.io/engine";

/// The annotation of a StatefulSet with the container in which probes run.
pub const CONTAINER_ANNOTATION: &str = "kubectl-stateful.io/container";

/// Returns an engine by name.
#[must_use]
pub fn by_name(name: &str) -> Option<&'static dyn Engine> {
    ENGINES.iter().copied().find(|engine| engine.name() == name)
}

/// Determines the engine of a workload: the one that the user names, then the annotation, then the first that recognises it.
///
/// # Panics
/// Never: `generic` accepts every workload.
#[must_use]
pub fn recognise(workload: &Workload, requested: Option<&str>) -> (&'static dyn Engine, Recognised) {
    let annotated = workload.meta.annotations.get(ENGINE_ANNOTATION).map(String::as_str);
    let named = [(requested, "--engine"), (annotated, "annotation kubectl-stateful.io/engine")];
    let explicit = named.into_iter().find_map(|(name, by)| Some((by_name(name?)?, by.to_owned())));
    let (engine, by) = explicit
        .or_else(|| ENGINES.iter().find_map(|engine| Some((*engine, engine.recognise(workload)?))))
        .expect("generic accepts every workload");
    (engine, Recognised { engine: engine.name().to_owned(), title: engine.title().to_owned(), by })
}

/// Whether the members can be queried. Otherwise only labels are read.
#[must_use]
pub fn needs_probes(workload: &Workload, recognised: &Recognised) -> bool {
    recognised.engine != generic::ENGINE.name() || hooks::declares_probes(workload)
}

/// Determines the container for probes: the one that the user names, then the annotation, then the engine's choice.
#[must_use]
pub fn container(
    engine: &dyn Engine,
    workload: &Workload,
    pod: &Pod,
    requested: Option<&str>,
) -> Option<ContainerName> {
    let annotated = workload.meta.annotations.get(CONTAINER_ANNOTATION).map(String::as_str);
    requested.or(annotated).map(ContainerName::from).or_else(|| engine.container(pod))
}

#[cfg(test)]
mod tests;
