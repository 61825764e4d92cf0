//! Addition of a member: the types that engines share, and how the members of each engine join their cluster.

use super::voting_group::non_member_finding;
use super::{Engine, MemberServer, ProbeAnswers, etcd, mysql, postgres};
use crate::model::{
    Change, ClaimPolicy, Code, Command, Finding, Objection, Pod, PodName, Rule, Severity, Variant, Workload,
};
use crate::plan::Step;

/// The addition of a member.
pub struct AdditionRequest<'a> {
    pub workload: &'a Workload,
    /// The pod to be added.
    pub name: PodName,
    /// The number of members that the plan adds before this one.
    pub added_before: u32,
    /// Whether the member starts on orphaned PVCs.
    pub reuses_volume: bool,
    /// The current members.
    pub servers: &'a [MemberServer],
    /// The commands, arguments and variables (`NAME=VALUE`) of the server and the init containers, if [`needs_launch_settings`]. They may contain secrets.
    pub launch_settings: &'a [String],
}

/// Whether a member can start on its orphaned PVCs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OldVolume {
    /// It catches up with the other members.
    CatchesUp,
    /// It must start empty, for this reason.
    Stale(String),
    /// Unknown, for this reason.
    Unknown(String),
}

/// An engine's part of the plan that adds a member.
#[derive(Clone, Debug)]
pub struct Addition {
    /// Reasons not to add it.
    pub objections: Vec<Objection>,
    /// Whether it can start on orphaned PVCs.
    pub old_volume: OldVolume,
    /// Steps before its pod is created.
    pub before: Vec<Step>,
    /// Steps after its pod is created.
    pub after: Vec<Step>,
    /// The engine's own command, if a person may have to add the member.
    pub manual_command: Option<&'static str>,
}

impl Addition {
    /// Creates an addition without steps.
    pub(super) fn new(old_volume: OldVolume) -> Self {
        Self { objections: Vec::new(), old_volume, before: Vec::new(), after: Vec::new(), manual_command: None }
    }

    /// Adds a reason not to add the member.
    pub(super) fn refuse(mut self, objection: Objection) -> Self {
        self.objections.push(objection);
        self
    }
}

/// The engines whose removed members never start again on their volumes.
const STALE_AFTER_REMOVAL: &[&str] = &["cassandra", "cockroachdb", "vault"];

/// The commands that add a member, or revert a removal, if the pod template does not.
const MANUAL_COMMANDS: &[(&str, &str)] = &[
    ("citus", "SELECT citus_add_node(HOST, PORT)"),
    ("clickhouse-keeper", "reconfig add"),
    ("consul", "consul join"),
    ("kafka", "kafka-metadata-quorum.sh add-controller"),
    ("mongodb", "rs.add(HOST)"),
    ("rabbitmq", "rabbitmqctl join_cluster"),
    ("vault", "vault operator raft join"),
    ("zookeeper", "reconfig -add"),
];

/// Plans the addition of a member, and returns the reasons against it.
pub fn addition(engine: &Engine, answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let (name, title) = (engine.name, engine.title);
    let unknown = Addition::new(OldVolume::Unknown(format!("it is unknown whether {title} can use old data")));
    let lists_only_pods = answers.topology.members_without_pod.value().is_some_and(Vec::is_empty);
    let addition = match name {
        "postgres" => postgres::addition(answers, request),
        "etcd" => etcd::addition(answers, request),
        "mysql" | "mariadb" if !request.reuses_volume && !answers.topology.is_peer_cluster() => {
            mysql::check_own_writes(answers, &request.name).into_iter().fold(unknown, Addition::refuse)
        }
        "minio" => {
            let measured = "a server pool of MinIO cannot grow";
            let objection = Rule::Unsupported.permanent(measured).limit("its size is fixed");
            unknown.refuse(objection.hint("add another server pool instead"))
        }
        _ if lists_only_pods && STALE_AFTER_REMOVAL.contains(&name) => {
            Addition::new(OldVolume::Stale(format!("a removed member of {title} can rejoin only with an empty volume")))
        }
        _ => unknown,
    };
    Addition { manual_command: manual_command(name), ..addition }
}

fn manual_command(engine: &str) -> Option<&'static str> {
    MANUAL_COMMANDS.iter().find(|(name, _)| *name == engine).map(|(_, command)| *command)
}

/// The finding for a pod that runs outside its cluster, as after a removal and `kubectl scale`.
pub(super) fn unlisted_member(engine: &str, pod: &PodName) -> Finding {
    let command = manual_command(engine).map(|command| format!("; `{command}` adds it")).unwrap_or_default();
    non_member_finding(pod, "is running but is not in the cluster", &format!("it is no copy of the data{command}"))
}

/// The finding for a member that has not found the others, usually after it has started on an empty volume.
pub(super) fn separate_cluster(engine: &str, pod: &PodName, evidence: &str) -> Finding {
    let command = manual_command(engine).map(|command| format!(" (`{command}`)")).unwrap_or_default();
    Finding::new(Severity::Critical, Code::SeparateCluster, pod, "is a cluster of its own").evidence(evidence)
    .variant(Variant::Founder).why("its clients do not see the data of the other members, and their writes exist only there")
    .option(
        format!(
            "if the other members have the data, save the writes of this one, then empty it and add it to them{command}"
        ),
        None,
    )
}

/// The findings for pods outside the cluster that keep restarting, if a removed member does not start on its volume.
pub(super) fn restarting_non_members<'a>(workload: &Workload, outside: impl Iterator<Item = &'a Pod>) -> Vec<Finding> {
    let pods: Vec<PodName> = outside.filter(|pod| pod.restarts() > 0).map(Pod::name).collect();
    let next = scale_back_command(workload, &pods);
    let why = "a decommissioned node does not start on its old volume; `kubectl stateful scale-up --delete-pvcs` adds it as a new one";
    let finding = |pod| non_member_finding(pod, "restarts and is not in the cluster", why).next(next.clone());
    pods.iter().map(finding).collect()
}

/// Whether the addition of a member was tested on a real cluster, or needs nothing but Kubernetes.
pub fn is_addition_verified(engine: &Engine) -> bool {
    ["postgres", "etcd", "generic"].contains(&engine.name)
}

/// Returns what a new member does unless its pod template, which is not inspected, makes it join.
pub fn join_risk(engine: &Engine) -> Option<&'static str> {
    match engine.name {
        // Patroni finds its cluster by itself, and a server pool of MinIO cannot grow.
        name if is_addition_verified(engine) || ["patroni", "minio"].contains(&name) => None,
        "mariadb" | "mysql" | "redis" => Some("may start a second primary"),
        "cassandra" => Some("may start a cluster of its own, or a seed, which joins without data"),
        _ => Some("may start a cluster of its own"),
    }
}

/// What to prepare before a removal, so that the member can be added again without an outage.
pub fn addition_note(engine: &Engine) -> Option<&'static str> {
    (engine.name == "etcd").then_some(
        "scale-up needs initial-cluster-state=existing in the pod template: if that is missing, set it first, \
         while a member can restart without a loss of quorum",
    )
}

/// Whether a sole primary has all data. The other nodes of Citus, with their shards, may have no pods.
pub fn has_full_copies(engine: &Engine) -> bool {
    engine.name != "citus"
}

/// Whether an addition needs [`AdditionRequest::launch_settings`].
pub fn needs_launch_settings(engine: &Engine) -> bool {
    ["etcd", "postgres"].contains(&engine.name)
}

/// The command that stops pods which are no members. `None` if it would also stop a member, or delete PVCs.
pub(super) fn scale_back_command(workload: &Workload, non_members: &[PodName]) -> Option<Command> {
    let is_member = |ordinal: &u32| !non_members.contains(&workload.pod_name(*ordinal));
    let replicas = workload.ordinals().take_while(is_member).count();
    let is_safe = replicas > 0
        && replicas == workload.ordinals().filter(is_member).count()
        && workload.when_scaled == ClaimPolicy::Retain;
    let scale = Change::Scale { set: workload.name(), replicas: replicas.try_into().ok()? };
    is_safe.then(|| Command::change(&workload.meta.namespace, scale))
}
