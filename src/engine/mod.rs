//! Database engines: how each is recognised, queried and changed.
//!
//! An engine does no I/O. It returns the commands to run in a container ([`Engine::probes`]) and parses their output ([`Engine::read`]).
//! A new engine needs one module here and one entry in the list below.

use crate::model::{ContainerName, Pod, PodName, Probe, ProbeOutput, Recognised, Topology, Verdict, Workload};
use crate::plan::{EngineCheck, Step};
use fingerprint::Recognition;
use removal::RemovalMethod;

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
mod rebuild;
mod redact;
mod redis;
mod removal;
mod rethinkdb;
mod script;
mod sections;
mod shortage;
mod unserved;
mod vault;
mod voting_group;
mod yugabytedb;
mod zookeeper;

pub use addition::{
    Addition, AdditionRequest, OldVolume, addition, addition_note, has_full_copies, is_addition_verified, join_risk,
    needs_launch_settings,
};
pub use etcd::{member_id_query, with_member_id};
pub use hooks::{hook_argv, is_hook, remove_probe_hooks};
pub use operation::{argv, hosts, is_cleanup, is_pipe};
pub use promotion::{
    DataLoss, FailedPrimary, MemberServer, OldPrimary, Promoter, Promotion, PromotionRequest, Redirect, Rejoin,
    RepairRequest, SwitchoverPath,
};
pub use rebuild::{Rebuild, RebuildRequest, is_rebuild_verified};
pub use redact::redact;
pub use removal::{Maintenance, ProbeAnswers, Removal, RemovalRequest};
pub use shortage::blockers;

/// All engines, in the order of recognition. `generic` accepts every workload and is last.
pub const ENGINES: &[&Engine] = &[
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

/// A database engine: its characteristics, and functions of its module.
pub struct Engine {
    /// The value of `--engine`.
    pub name: &'static str,
    /// The display name. Screens print the version after it.
    pub title: &'static str,
    /// Whether removal, migration and rejoin of a member were tested on a real cluster. Otherwise these operations need `--unverified`.
    pub is_verified: bool,
    /// Whether the members of one cluster can run in several StatefulSets. Otherwise each StatefulSet is a database.
    pub spans_statefulsets: bool,
    /// How to move leaders manually, as a sentence.
    pub leader_transfer_hint: Option<&'static str>,
    /// Switchover and failover; `None` if `promote` does not support them.
    pub promoter: Option<Promoter>,
    /// Plans the steps around a short downtime, after which the member restarts on another node with its volumes. Excludes the member's
    /// own shutdown handling, and does not check that it is safe to stop.
    pub maintenance: fn(&ProbeAnswers<'_>, &RemovalRequest<'_>) -> Maintenance,
    /// Plans the step that takes a member out of service before a restart, if its shutdown does not do that. A new pod serves again.
    pub drain: fn(&ProbeAnswers<'_>, &MemberServer) -> Option<Step>,
    /// Why the other members may lose data if a member whose node is down starts again with its volumes.
    pub restart_risk: fn(&ProbeAnswers<'_>, &PodName) -> Option<String>,
    /// The state that every restart of a server loses, if it is not measured.
    pub restart_note: Option<&'static str>,
    /// The script that makes the server of an evicted pod stop cleanly, if SIGTERM does not. `restart_note` announces it.
    shutdown: Option<&'static str>,
    recognition: &'static dyn Recognition,
    probes: fn(&Workload, &Pod, &ContainerName) -> Vec<Probe>,
    read: fn(&Workload, &[&Pod], &[&ProbeOutput]) -> Topology,
    removal: RemovalMethod,
    resync: Resync,
}

/// Whether a member that starts with empty volumes gets its data from the others.
enum Resync {
    /// It does not, for this reason.
    Never(&'static str),
    /// See [`Engine::rebuild`].
    Planned(fn(&ProbeAnswers<'_>, &RebuildRequest<'_>) -> Rebuild),
}

/// Systems that may run in the pods of another database, with the usual ports on which their servers reach each other.
const QUORUM_PORTS: [(&str, &[u16]); 3] =
    [("etcd", &[2380]), ("zookeeper", &[3888]), ("clickhouse-keeper", &[9234, 9444])];

impl Engine {
    /// The defaults: nothing is read, and every change that depends on the engine is refused.
    const UNKNOWN: Self = Self {
        name: "generic",
        title: "generic",
        is_verified: false,
        spans_statefulsets: true,
        leader_transfer_hint: None,
        promoter: None,
        maintenance: |_, _| Maintenance::default(),
        drain: |_, _| None,
        restart_risk: |_, _| None,
        restart_note: None,
        shutdown: None,
        recognition: &generic::AnyWorkload,
        probes: |_, _, _| Vec::new(),
        read: |_, pods, _| Topology::unknown(pods.iter().map(|pod| pod.name()), "no engine to query"),
        removal: RemovalMethod::Manual("remove it with the engine's own commands first"),
        resync: Resync::Never("it is unknown whether an empty member resyncs from the others"),
    };

    /// Whether it stands for a system that is not known, and so has no way to query roles.
    pub fn is_generic(&self) -> bool {
        self.name == Self::UNKNOWN.name
    }

    /// Returns the evidence that the workload runs this engine, such as "image postgres:15".
    pub fn recognise(&self, workload: &Workload) -> Option<String> {
        self.recognition.recognise(workload)
    }

    /// Returns the container of a pod that runs the engine.
    pub fn container(&self, pod: &Pod) -> Option<ContainerName> {
        self.recognition.container(pod)
    }

    /// The command that makes the server of a terminating pod stop cleanly; `None` if the stop signal is enough.
    pub fn shutdown_command(&self) -> Option<Vec<String>> {
        self.shutdown.map(|script| script::probe_argv(script, &[]))
    }

    /// Returns the probes for a pod, to be run in `container`.
    pub fn probes(&self, workload: &Workload, pod: &Pod, container: &ContainerName) -> Vec<Probe> {
        (self.probes)(workload, pod, container)
    }

    /// Parses the output of the probes.
    ///
    /// Never fails: incomplete, mixed-up or missing output becomes an unknown value with its reason. `pods` are those of the database,
    /// in the order of StatefulSets and ordinals; `workload` is the first StatefulSet, and `outputs` has only the output of these pods.
    pub fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
        let others = QUORUM_PORTS.iter().filter(|(engine, ..)| self.name != *engine && self.name != "generic");
        others.fold((self.read)(workload, pods, outputs), |topology, (engine, ports)| {
            let why = format!("the pod also runs {engine}, whose quorum is checked with that value of --engine");
            removal::with_other_server(topology, workload, ports, &why)
        })
    }

    /// Plans the removal of a member, and returns the reasons against it.
    ///
    /// Checks that are the same for all engines (readiness, roles, replicas of a primary, PDBs) are not done here.
    pub fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        let mut planned = match &self.removal {
            RemovalMethod::Manual(hint) => removal::require_removed(answers, request, hint),
            RemovalMethod::Voter(voter) => voter.plan(answers, request),
            RemovalMethod::Steps(plan, _) => plan(answers, request),
        };
        for objection in removal::check_other_server(answers, request) {
            if planned.objections.iter().all(|own| own.rule != objection.rule) {
                planned.objections.push(objection);
            }
        }
        planned
    }

    /// Evaluates one of the engine's own checks.
    pub fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        let of_promotion = self.promoter.as_ref().and_then(|promoter| (promoter.judge)(check, answers));
        of_promotion.unwrap_or_else(|| match &self.removal {
            RemovalMethod::Manual(_) => removal::no_checks(check, answers),
            RemovalMethod::Voter(voter) => voter.judge(check, answers),
            RemovalMethod::Steps(_, judge) => judge(check, answers),
        })
    }

    /// Plans the promotion of a member, and returns the reasons against this candidate.
    ///
    /// Checks that are the same for all engines (managers, readiness, two primaries) are not done here.
    pub fn promotion(&self, answers: &ProbeAnswers<'_>, request: &PromotionRequest<'_>) -> Promotion {
        let why = match (&self.promoter, self.leader_transfer_hint) {
            (Some(promoter), _) => return (promoter.plan)(answers, request),
            (None, Some(_)) => format!("{} has its own commands to move leaders", self.title),
            (None, None) => format!("it is unknown how to promote a member of {}", self.title),
        };
        Promotion::none(why, "a promotion must rule out data loss", self.leader_transfer_hint)
    }

    /// Plans how a member with empty volumes gets its data. Whether the others have all of it is not checked here.
    pub fn rebuild(&self, answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
        match self.resync {
            Resync::Never(why) => Rebuild::refused(removal::no_resync(why)),
            Resync::Planned(plan) => plan(answers, request),
        }
    }
}

/// The annotation of a StatefulSet with its engine.
pub const ENGINE_ANNOTATION: &str = "kubectl-stateful.io/engine";

/// The annotation of a StatefulSet with the container in which probes run.
pub const CONTAINER_ANNOTATION: &str = "kubectl-stateful.io/container";

/// Returns an engine by name.
pub fn by_name(name: &str) -> Option<&'static Engine> {
    ENGINES.iter().copied().find(|engine| engine.name == name)
}

/// Determines the engine of a workload: the one that the user names, then the annotation, then the first that recognises it.
///
/// # Panics
/// Never: `generic` accepts every workload.
pub fn recognise(workload: &Workload, requested: Option<&str>) -> (&'static Engine, Recognised) {
    let annotated = workload.meta.annotations.get(ENGINE_ANNOTATION).map(String::as_str);
    let named = [(requested, "--engine"), (annotated, "annotation kubectl-stateful.io/engine")];
    let explicit = named.into_iter().find_map(|(name, by)| Some((by_name(name?)?, by.to_owned())));
    let (engine, by) = explicit
        .or_else(|| ENGINES.iter().find_map(|engine| Some((*engine, engine.recognise(workload)?))))
        .expect("generic accepts every workload");
    (engine, Recognised { engine: engine.name.to_owned(), title: engine.title.to_owned(), by })
}

/// Whether the members can be queried. Otherwise only labels are read.
pub fn needs_probes(workload: &Workload, recognised: &Recognised) -> bool {
    recognised.engine != generic::ENGINE.name || hooks::declares_probes(workload)
}

/// Determines the container for probes: the one that the user names, then the annotation, then the engine's choice.
pub fn container(engine: &Engine, workload: &Workload, pod: &Pod, requested: Option<&str>) -> Option<ContainerName> {
    let annotated = workload.meta.annotations.get(CONTAINER_ANNOTATION).map(String::as_str);
    requested.or(annotated).map(ContainerName::from).or_else(|| engine.container(pod))
}

#[cfg(test)]
mod tests;
