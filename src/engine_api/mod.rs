//! What a database engine must provide, and the building blocks that engines share. The engines
//! themselves are in [`crate::engines`].
//!
//! An engine does no I/O. It returns the commands to run in a container ([`Engine::probes`]) and
//! parses their output ([`Engine::read`]).
//!
//! A script is several files in a row, which share their variables. It must run in dash, bash and
//! `busybox sh`, with a read-only root file system. Process 1 of a server reaps no orphans, so a
//! script limits a command with `with_timeout`, never with the program `timeout`. It shares the
//! server's memory limit, so it starts a VM only through `with_room`.
//!
//! A script that changes something prints its result last: `ok`, `again`, `failed` or `unknown`
//! (`result.sh`). Only `again` is repeated; without a result, the executor reads the state first.

pub(crate) mod addition;
pub(crate) mod answer;
pub(crate) mod clients;
pub(crate) mod condition;
pub(crate) mod configuration;
pub(crate) mod data_directory;
pub(crate) mod fingerprint;
mod first_login;
pub(crate) mod inner_mounts;
mod masking;
pub(crate) mod operation;
pub(crate) mod peers;
pub(crate) mod probed;
pub(crate) mod promotion;
mod promotion_methods;
pub(crate) mod rebuild;
pub(crate) mod recovery;
pub(crate) mod removal;
pub(crate) mod repair;
pub(crate) mod replication;
mod restart;
pub(crate) mod rows;
pub(crate) mod script;
pub(crate) mod sections;
pub(crate) mod server_files;
pub(crate) mod shortage;
pub(crate) mod survey;
mod transfer;
pub(crate) mod unserved;
pub(crate) mod upgrade;
pub(crate) mod voting_group;

use crate::model::{
    Answer, ContainerName, DumpMethod, Obstacle, Pod, PodName, Probe, ProbeOutput, Role, Topology,
    Verdict, Workload,
};
use crate::plan::EngineCheck;
pub(crate) use addition::Joining;
pub use addition::{Addition, AdditionMethod, AdditionRequest, OldVolume};
pub use clients::Trouble;
pub use configuration::{
    Places, remove_changing_entries, replicated_entries_differ, separate_configurations,
};
pub use fingerprint::Evidence;
use fingerprint::Recognition;
pub use first_login::FirstLogin;
pub use operation::Lookup;
pub(crate) use operation::Operations;
pub use promotion::{
    AcceptedLoss, DataLoss, FailedPrimary, FailoverManager, HelperTask, MemberServer, OldPrimary,
    PrivilegedAccounts, Promoter, PromotionRequest, Redirect, RepairRequest, SwitchoverPath,
};
pub use promotion_methods::{
    ElectionDetails, ExchangeDetails, FailoverByExchangeDetails, FailoverDetails, PlanPromotion,
    Promotion, PromotionMethods, Rejoin, RepairDetails, SwitchoverDetails, Takeover, TestWrite,
    Unreplicated,
};
pub(crate) use rebuild::Resync;
pub use rebuild::{Rebuild, RebuildRequest};
pub use recovery::{DataPlace, EMPTY, Recovering, Recovery, Start, Survivor};
pub(crate) use removal::RemovalMethod;
pub use removal::{ProbeAnswers, Removal, RemovalRequest};
pub use repair::RepairCall;
pub use restart::{LastSave, Maintenance, Restart, StopRequest};
pub use rows::RowCounter;
pub use shortage::blockers;
pub use transfer::{LeaderTransfer, Leadership, Transfer, TransferRequest};
pub use upgrade::Compatibility;

/// A database engine: its characteristics, and functions of its module.
pub struct Engine {
    /// The value of `--engine`.
    pub name: &'static str,
    /// The display name. Screens print the version after it.
    pub title: &'static str,
    /// Whether removal, migration and rejoin of a member were tested on a real cluster. Otherwise
    /// these operations need `--unverified`.
    pub is_verified: bool,
    /// The time that its client may need to start. Each probe gets it in addition to
    /// `--probe-timeout`.
    pub client_start_seconds: u64,
    /// Whether the members of one cluster can run in several StatefulSets. Otherwise each
    /// StatefulSet is a database.
    pub spans_statefulsets: bool,
    /// Whether its clients may connect through PgBouncer or Pgpool-II.
    pub has_postgres_poolers: bool,
    pub copies: Copies,
    pub fixed_settings: FixedSettings,

    pub(crate) recognition: &'static dyn Recognition,
    /// The usual ports on which its servers reach each other, if they may run in the pods of
    /// another database.
    pub(crate) quorum_ports: &'static [u16],
    /// The usual ports to which its members connect on each other.
    pub(crate) peer_ports: &'static [u16],
    /// Patterns of the shell for the files to which its servers may log.
    pub(crate) log_files: Option<&'static str>,
    /// Calls of the functions in `survey/directories.sh` that find where its server keeps data,
    /// transaction logs and archives.
    pub(crate) directories: &'static str,
    /// The probes of a pod. Those of one container run one after the other, in this order.
    pub(crate) probes: fn(&Workload, &Pod, &ContainerName) -> Vec<Probe>,
    /// Those of the probes that only one member of a cluster runs.
    pub(crate) cluster_probes: &'static [ClusterProbe],
    /// The IDs of the probes from which the role of a member is read, in that order. Its other
    /// probes may fail without harm.
    pub(crate) role_probes: &'static [&'static str],
    pub(crate) read: fn(&Workload, &[&Pod], &[&ProbeOutput]) -> Topology,
    /// Returns the output of the probe with this ID without the free text that `status` would show;
    /// `None` if it has none.
    pub(crate) without_free_text: fn(&str, &str) -> Option<String>,
    /// The command of `exec`; see [`Console`].
    pub(crate) console: Console,
    pub(crate) clients: clients::Clients,
    /// Set if its servers replicate only when they are configured to. Such pods may be no database
    /// together, and a dump is the way out.
    pub(crate) dump: Option<DumpMethod>,

    /// The commands that its steps run.
    pub(crate) operations: Operations,
    /// One judge for each type of checks in its steps.
    pub(crate) conditions: &'static [condition::Judge],
    /// The probe that only plans need, because it is too costly for `status`. It tests the logins
    /// for replication by new connections, so the preflight does not list those as unchecked.
    pub(crate) precondition_probe: Option<fn(&ContainerName) -> Probe>,
    /// `None` if the state that does not replicate is not compared.
    pub(crate) configurator: Option<configuration::Configurator>,
    /// Set if a write can skip replication, so that members at one position may differ in rows.
    pub row_counter: Option<RowCounter>,
    pub restart: Restart,
    pub addition: AdditionMethod,
    pub(crate) removal: RemovalMethod,
    pub(crate) resync: Resync,
    /// `None` if even a single server may have its name in its data: it adopts only its own.
    pub(crate) data_format: Option<data_directory::DataFormat>,
    pub(crate) upgrades: upgrade::Upgrades,
    /// Switchover and failover; `None` if `promote` does not support them.
    pub promoter: Option<Promoter>,
    pub leader_transfer: LeaderTransfer,
    /// How this cluster starts again without its majority; `None` if it needs none, or the plugin
    /// cannot do that.
    pub recovery: fn(&Workload, &ProbeAnswers<'_>) -> Option<&'static dyn Recovery>,
}

/// Builds a command that logs in like the probes, and runs the user's words: a program, or else
/// arguments of the engine's client. `None` if there is no login to apply.
pub(crate) type Console = fn(&Workload, &ContainerName, &[&str]) -> Option<Vec<String>>;

/// A probe that asks about the whole cluster. The answer of one member counts for all of them.
pub(crate) struct ClusterProbe {
    pub(crate) id: &'static str,
    /// Identifies the cluster of a member, from the outputs of its earlier probes: the pods of one
    /// database may have formed several. `None` if this member cannot answer.
    pub(crate) cluster_of: fn(&[&ProbeOutput], &Pod) -> Option<String>,
}

/// How far the members are copies of each other.
pub struct Copies {
    /// Whether a sole primary has all data. Otherwise other shards may be on servers without pods.
    pub are_full: bool,
    /// Whether privileged users can write to a replica.
    pub accept_privileged_writes: bool,
    /// Whether a replica that starts empty gets all data from its primary by itself.
    pub resync_empty_replica: bool,
    pub follow_empty: FollowEmpty,
    /// Whether the other members can refill one that starts empty, by the engine's own count of
    /// shards, streams or queues. With `None` the roles decide, and all other members must respond.
    pub(crate) can_refill: fn(&ProbeAnswers<'_>, &PodName) -> Option<Verdict>,
}

/// Which member makes the others delete their data if it starts empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowEmpty {
    /// None: they refuse to follow it.
    Never,
    Primary,
    /// A peer that has started a cluster alone.
    FirstPeer,
}

impl Copies {
    pub(crate) const USUAL: Self = Self {
        are_full: true,
        accept_privileged_writes: false,
        resync_empty_replica: false,
        follow_empty: FollowEmpty::Never,
        can_refill: |_, _| None,
    };
}

/// The settings of a server that do not follow the size of its container.
pub struct FixedSettings {
    pub memory: &'static str,
    pub cpu: &'static str,
}

impl FixedSettings {
    pub(crate) const JVM: Self = Self {
        memory: "the heap of the JVM",
        cpu: "its thread pools",
    };
}

impl Engine {
    /// The defaults: nothing is read, and every change that depends on the engine is refused.
    pub(crate) const UNKNOWN: Self = Self {
        name: "generic",
        title: "generic",
        is_verified: false,
        client_start_seconds: 0,
        spans_statefulsets: true,
        has_postgres_poolers: false,
        copies: Copies::USUAL,
        fixed_settings: FixedSettings {
            memory: "its caches",
            cpu: "its threads",
        },
        recognition: &fingerprint::Fingerprint::NONE,
        quorum_ports: &[],
        peer_ports: &[],
        log_files: None,
        directories: "",
        probes: |_, _, _| Vec::new(),
        cluster_probes: &[],
        role_probes: &[],
        read: |_, pods, _| {
            Topology::unknown(pods.iter().map(|pod| pod.name()), "no engine to query")
        },
        without_free_text: |_, _| None,
        console: |_, _, _| None,
        clients: clients::Clients::PORTS_ONLY,
        dump: None,
        operations: Operations::NONE,
        conditions: &[],
        precondition_probe: None,
        configurator: None,
        row_counter: None,
        restart: Restart::PLAIN,
        addition: AdditionMethod::BY_TEMPLATE,
        removal: RemovalMethod::Manual("remove it with the engine's own commands first"),
        resync: Resync::Unknown,
        data_format: None,
        upgrades: upgrade::Upgrades::UNKNOWN,
        promoter: None,
        leader_transfer: LeaderTransfer::Unknown,
        recovery: |_, _| None,
    };

    /// Whether it stands for a system that is not known, and so has no way to query roles.
    pub fn is_generic(&self) -> bool {
        self.name == Self::UNKNOWN.name
    }

    /// Whether `promote --to` can move the primary.
    pub fn can_switch_over(&self) -> bool {
        self.promoter.is_some() || matches!(self.leader_transfer, LeaderTransfer::ToCandidate(_))
    }

    /// Returns the evidence that the workload runs this engine.
    pub fn recognise(&self, workload: &Workload) -> Option<Evidence> {
        self.recognition.recognise(workload)
    }

    /// Returns the container of a pod that runs the engine.
    pub fn container(&self, pod: &Pod) -> Option<ContainerName> {
        self.recognition.container(pod)
    }

    /// The command that makes the server of a terminating pod stop cleanly; `None` if the stop
    /// signal is enough.
    pub fn shutdown_command(&self) -> Option<Vec<String>> {
        self.restart
            .shutdown
            .map(|script| script::probe_argv(script, &[]))
    }

    /// Returns the probes for a pod, to be run in `container`.
    pub fn probes(&self, workload: &Workload, pod: &Pod, container: &ContainerName) -> Vec<Probe> {
        (self.probes)(workload, pod, container)
    }

    /// Like [`Self::probes`], for outputs that [`separate_configurations`] must then process.
    pub fn probes_with_configuration(
        &self,
        workload: &Workload,
        pod: &Pod,
        container: &ContainerName,
        places: Places,
    ) -> Vec<Probe> {
        let mut probes = self.probes(workload, pod, container);
        if let Some(configurator) = &self.configurator {
            for probe in &mut probes {
                configurator.extend(workload, pod, places, probe);
            }
        }
        probes
    }

    /// The additional probe of a member before a plan is made.
    pub fn precondition_probe(&self, container: &ContainerName) -> Option<Probe> {
        self.precondition_probe.map(|probe| probe(container))
    }

    /// The probe that prints the end of a server's log file, if it may have one.
    pub fn log_probe(&self, container: &ContainerName) -> Option<Probe> {
        let script = format!(
            "set -- {}\n{}",
            self.log_files?,
            include_str!("log-file.sh")
        );
        script::single_probe("log", container, &script).pop()
    }

    /// Parses the output of the probes.
    ///
    /// Never fails: incomplete, mixed-up or missing output becomes an unknown value with its
    /// reason. `pods` are those of the database, in the order of StatefulSets and ordinals;
    /// `workload` is the first StatefulSet, and `outputs` has only the output of these pods.
    pub fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
        let mut topology = (self.read)(workload, pods, outputs);
        masking::mask_texts(&mut topology);
        let is_replica = |pod: &&&Pod| {
            let member = topology.member(&pod.name());
            member.is_some_and(|member| member.role.value() == Some(&Role::Replica))
        };
        let replicas: Vec<&Pod> = pods.iter().filter(is_replica).copied().collect();
        for member in &mut topology.members {
            let source = member.source.as_deref();
            member.is_cascading =
                source.is_some_and(|host| replicas.iter().any(|pod| pod.is_host(host)));
            if let Some(pod) = pods.iter().find(|pod| pod.meta.name == member.pod.0) {
                member.configuration = configuration::read(outputs, pod);
                member.rows = rows::read(outputs, pod);
            }
        }
        for member in topology
            .members
            .iter_mut()
            .filter(|member| member.role.value().is_none())
        {
            member.obstacle = self.obstacle(&member.pod, outputs);
            member.rejects_login = outputs.iter().any(|output| {
                output.pod == member.pod
                    && self.role_probes.contains(&output.id.as_str())
                    && answer::is_rejected_login(&output.answer)
            });
        }
        let answers = ProbeAnswers {
            pods,
            outputs,
            topology: &topology,
        };
        topology.has_lost_majority = topology.serving().next().is_none()
            && pods.len().max(workload.replicas as usize) > 1
            && (self.recovery)(workload, &answers)
                .is_some_and(|recovery| !recovery.can_elect(&answers));
        topology
    }

    /// The obstacle of the probe that has failed to report the role.
    fn obstacle(&self, pod: &PodName, outputs: &[&ProbeOutput]) -> Option<Obstacle> {
        let output = |id: &&str| {
            outputs
                .iter()
                .find(|output| output.pod == *pod && output.id == *id)
        };
        let mut of_role = self.role_probes.iter().filter_map(output);
        of_role
            .find(|output| !matches!(output.answer, Answer::Ended { exit_code: 0, .. }))?
            .obstacle
            .clone()
    }

    /// Plans the removal of a member, and returns the reasons against it.
    ///
    /// Checks that are the same for all engines (readiness, roles, replicas of a primary, PDBs) are
    /// not done here.
    pub fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        let mut planned = match &self.removal {
            RemovalMethod::Manual(hint) => removal::require_removed(answers, request, hint),
            RemovalMethod::Voter(voter) => voter.plan(answers, request),
            RemovalMethod::Steps(plan) => plan(answers, request),
        };
        for objection in removal::check_other_server(answers, request) {
            if planned
                .objections
                .iter()
                .all(|own| own.rule != objection.rule)
            {
                planned.objections.push(objection);
            }
        }
        planned
    }

    /// Evaluates one of the engine's own checks.
    pub fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        let verdict = match &self.removal {
            RemovalMethod::Voter(voter) => voter.judge(check, answers),
            RemovalMethod::Manual(_) | RemovalMethod::Steps(_) => None,
        };
        let verdict = verdict.or_else(|| {
            self.conditions
                .iter()
                .find_map(|judge| judge(check, answers))
        });
        let verdict = verdict.or_else(|| condition::judge::<Leadership>(check, answers));
        let verdict = verdict.or_else(|| condition::judge::<Recovering>(check, answers));
        verdict.unwrap_or_else(|| {
            Verdict::broken(format!("{} has no check named {}", self.title, check.code))
        })
    }

    /// The methods by which a replica can replace a primary.
    pub fn promotion_methods(&self) -> PromotionMethods {
        match &self.promoter {
            Some(promoter) => promoter.methods,
            None => PromotionMethods::NONE,
        }
    }

    /// The refusal of a method of promotion that the engine lacks.
    pub(crate) fn unsupported_promotion<Details: Default>(&self) -> Promotion<Details> {
        let fix = self.leader_transfer.hint();
        let reason = match fix {
            Some(_) => format!("{} has its own commands to move leaders", self.title),
            None => format!("it is unknown how to promote a member of {}", self.title),
        };
        Promotion::none(reason, "a promotion must rule out data loss", fix)
    }

    /// Plans how a member with empty volumes gets its data. Whether the others have all of it is
    /// not checked here.
    pub fn rebuild(&self, answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
        match self.resync {
            Resync::Unknown => Rebuild::refused(removal::no_resync(
                "it is unknown whether an empty member resyncs from the others",
            )),
            Resync::Manual { why, steps } => rebuild::by_hand(why, steps),
            Resync::Verified(plan) => plan(answers, request),
        }
    }

    /// Whether a rebuild was tested on a real cluster.
    pub fn is_rebuild_verified(&self) -> bool {
        matches!(self.resync, Resync::Verified(_))
    }

    /// Plans the addition of a member, and returns the reasons against it.
    pub fn addition(&self, answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
        Addition {
            manual_command: self.addition.manual_command,
            ..self.addition.plan(self.title, answers, request)
        }
    }
}
