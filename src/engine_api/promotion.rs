//! The request for a switchover or failover. `promotion_methods` has the answers of an engine.

use super::answer::identifier;
use super::{ProbeAnswers, Promotion, PromotionMethods, RepairDetails};
use crate::model::{
    ContainerName, Known, NodeName, Objection, Pod, PodName, Probe, Recipient, Rule, Workload,
};
use crate::phrase::{command, kubectl, text};
use crate::plan::{
    AppliedWhen, BoundVolume, Check, Effect, ObjectRef, Operation, Process, Step, Timeout, Undo,
};

/// An engine's functions for switchover and failover.
pub struct Promoter {
    /// The port for clients, if a container declares none.
    pub default_port: u16,
    pub(crate) methods: PromotionMethods,
    /// Returns the probe for data that exists only on the old primary: a read-only command in its
    /// container. `None` if no command can run there, or if there cannot be such data.
    pub measure_data_loss:
        fn(&ProbeAnswers<'_>, &OldPrimary, candidate: &MemberServer) -> Option<Probe>,
    /// Returns the steps (`promote`, `after`) that are missing until a member is the primary and
    /// all others replicate from it. `None` if the engine cannot do that.
    pub repair: fn(&ProbeAnswers<'_>, &RepairRequest<'_>) -> Option<Promotion<RepairDetails>>,
    /// The operation that ends all client sessions of a member, if clients are redirected to a
    /// candidate before it is promoted.
    pub disconnect_clients: fn() -> Option<Operation>,
    /// Returns the primary that a candidate would replace, if there are several primaries, each for
    /// a part of the data.
    pub shard_primary_of: fn(&ProbeAnswers<'_>, &PodName) -> Option<PodName>,
    /// How many replicas a member's settings require for a write, once it is the primary.
    pub required_replicas: fn(&ProbeAnswers<'_>, &PodName) -> Option<u32>,
    pub manager: FailoverManager,
    /// Returns why the server in a container may lose its role when its pod is recreated.
    pub unsaved_role: fn(&ProbeAnswers<'_>, &Workload, &PodName, &ContainerName) -> Option<String>,
    /// Returns why the servers of an installation cannot take other roles, so that a promotion must
    /// exchange volumes.
    pub why_primary_stays: fn(&ProbeAnswers<'_>, &Workload, &PodName) -> Option<Objection>,
    /// Returns the accounts of a running primary with which other pods could write to a read-only
    /// replica too.
    pub privileged_accounts: fn(&ProbeAnswers<'_>, &PodName) -> Option<PrivilegedAccounts>,
    /// Returns the evidence that the application uses such an account.
    pub privileged_clients: fn(&ProbeAnswers<'_>, &PodName) -> Option<String>,
    /// Whether volumes that an exchange has left fenced can rejoin. Otherwise their member is
    /// rebuilt.
    pub rejoins_after_exchange: bool,
    /// The evidence that the volume of a replica has the configuration of a primary, as after a
    /// manual switchover.
    pub saved_as_primary:
        fn(&ProbeAnswers<'_>, &Workload, &PodName, &ContainerName) -> Option<String>,
}

/// Accounts whose writes a replica accepts.
pub struct PrivilegedAccounts {
    /// A list for a sentence.
    pub names: String,
    /// The privileges that allow those writes.
    pub privileges: &'static str,
}

/// The part of an engine that can decide by itself who accepts writes: Patroni, Sentinel, Group
/// Replication.
pub struct FailoverManager {
    /// Whether it decides in this database. A failed primary that restarts then need not be fenced.
    pub is_active: fn(&ProbeAnswers<'_>) -> bool,
    /// Whether it also decides if an operator has created the StatefulSet.
    pub overrules_operator: fn(&Workload) -> bool,
    /// Refuses a promotion because a failover manager that cannot be asked decides the roles.
    pub check_no_other: fn(&ProbeAnswers<'_>) -> Option<Objection>,
    /// Returns the checks that it is not about to replace a primary. Only then may the fence of an
    /// abandoned run end.
    pub stays_primary: fn(&MemberServer) -> Vec<Check>,
    /// Whether a repair may promote a member if all of them are replicas.
    pub accepts_repair: fn(&ProbeAnswers<'_>) -> bool,
    /// Returns the steps that make it forget pods that no longer exist.
    pub forget_former_pods: fn(&ProbeAnswers<'_>) -> Vec<Step>,
    /// The hint for a failover that is refused because too few members are up.
    pub quorum_loss_hint: fn(&ProbeAnswers<'_>) -> Option<&'static str>,
}

impl FailoverManager {
    pub(crate) const NONE: Self = Self {
        is_active: |_| false,
        overrules_operator: |_| false,
        check_no_other: |_| None,
        stays_primary: |_| Vec::new(),
        accepts_repair: |_| false,
        forget_former_pods: |_| Vec::new(),
        quorum_loss_hint: |_| None,
    };
}

impl Promoter {
    /// Creates the functions of an engine with one primary and no failover manager.
    pub(crate) const fn new(methods: PromotionMethods, default_port: u16) -> Self {
        Self {
            methods,
            default_port,
            measure_data_loss: |_, _, _| None,
            repair: |_, _| None,
            disconnect_clients: || None,
            shard_primary_of: |_, _| None,
            required_replicas: |_, _| None,
            manager: FailoverManager::NONE,
            unsaved_role: |_, _, _, _| None,
            why_primary_stays: |_, _, _| None,
            privileged_accounts: |_, _| None,
            privileged_clients: |_, _| None,
            rejoins_after_exchange: true,
            saved_as_primary: |_, _, _, _| None,
        }
    }
}

/// A member's server and its address.
#[derive(Clone, Debug)]
pub struct MemberServer {
    pub pod: ObjectRef,
    /// The container in which to run commands.
    pub container: ContainerName,
    /// The host name for other members; `None` if it has none now.
    pub host: Option<String>,
}

impl MemberServer {
    /// A container in which commands run, and to which no member has to connect.
    pub(crate) fn in_container(pod: &Pod, container: ContainerName) -> Self {
        Self {
            pod: ObjectRef::of(&pod.meta),
            container,
            host: None,
        }
    }

    /// The hint for replicas that do not replicate from this primary.
    pub(crate) fn repair_hint(&self) -> String {
        format!(
            "`{}` makes all members replicate from it",
            command("promote {}", &[&self.pod.name])
        )
    }

    /// Ends the sessions of a member that is not the primary: a Service that changes does not close
    /// connections, and pools keep them.
    pub fn disconnect_clients(&self, operation: Operation) -> Step {
        let effect = self.command(
            format!("disconnect the remaining clients of {}", self.pod.name),
            operation,
        );
        Step::idempotent(
            effect,
            Undo::not_needed("clients reconnect"),
            Timeout::seconds(60),
        )
    }

    /// A step that takes the member out of service before its restart, and can be repeated.
    pub(crate) fn drain(&self, description: String, operation: Operation, undo: Undo) -> Step {
        Step::idempotent(
            self.command(description, operation),
            undo,
            Timeout::seconds(300),
        )
    }

    /// The name of the pod.
    pub fn name(&self) -> PodName {
        PodName(self.pod.name.clone())
    }

    /// A command in this container.
    pub fn process(&self, operation: Operation) -> Process {
        Process {
            pod: self.pod.clone(),
            container: self.container.clone(),
            operation,
        }
    }

    /// The effect of a command in this container that runs once.
    pub fn command(&self, description: impl Into<String>, operation: Operation) -> Effect {
        Effect::Command {
            pod: self.pod.clone(),
            container: self.container.clone(),
            description: description.into(),
            operation,
        }
    }

    /// The effect of a command in this container that is repeated until it succeeds.
    pub fn poll(&self, description: impl Into<String>, operation: Operation) -> Effect {
        Effect::Poll {
            pod: self.pod.clone(),
            container: self.container.clone(),
            description: description.into(),
            operation,
        }
    }
}

/// The order of the steps in a switchover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SwitchoverPath {
    /// `Fast` if it is known to be safe, else `Safe`.
    #[default]
    Auto,
    /// No member accepts writes until the old primary has become a replica.
    Safe,
    /// The new primary accepts writes as soon as it has all changes.
    Fast,
}

/// When clients are redirected to the candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Redirect {
    /// Right before the promotion, so that kube-proxy applies the change meanwhile.
    #[default]
    BeforePromotion,
    /// Right after it. An undo then finds no clients on the candidate, where privileged users could
    /// write.
    AfterPromotion,
    /// The failover manager redirects them, with its own labels.
    ByFailoverManager,
}

/// The state of the old primary.
#[derive(Clone, Debug)]
pub enum OldPrimary {
    /// It responds: switchover.
    Healthy(MemberServer),
    /// It does not respond: failover.
    Failed(FailedPrimary),
}

impl OldPrimary {
    /// The name of its pod.
    pub fn name(&self) -> PodName {
        match self {
            Self::Healthy(server) => server.name(),
            Self::Failed(failed) => failed.pod.clone(),
        }
    }
}

/// A primary that does not respond.
#[derive(Clone, Debug)]
pub struct FailedPrimary {
    /// The name of its pod.
    pub pod: PodName,
    /// Its container, if commands can still run in it.
    pub server: Option<MemberServer>,
    /// The name of its server's container.
    pub container: ContainerName,
    pub volumes: Vec<BoundVolume>,
    /// The node of its pod, or else of its volumes. It may have been deleted.
    pub node: Option<NodeName>,
    /// False if that node cannot confirm that the pod has stopped, or mount a volume.
    pub node_ready: bool,
    /// A failed or deleted node that still has one of its volumes attached, although its pod was
    /// replaced by one on a working node.
    pub former_node: Option<NodeName>,
}

impl FailedPrimary {
    /// Why no command can run in its pod.
    pub(crate) fn why_unmeasurable(&self) -> String {
        match self.lost_node() {
            Some(node) => format!("node/{node} is down"),
            None => format!("no container is running in {}", self.pod),
        }
    }

    /// The node on which it has run, if that is not ready, or deleted.
    pub fn lost_node(&self) -> Option<&NodeName> {
        if !self.node_ready && self.node.is_some() {
            return self.node.as_ref();
        }
        self.former_node.as_ref()
    }

    /// Refuses a failover with a member that cannot replicate from the candidate. The override
    /// leaves it out.
    pub(crate) fn diverged_replica(name: &str, evidence: &str) -> Objection {
        let rule =
            "it may have data that the candidate does not have, and cannot replicate from it";
        Rule::Diverged
            .permanent(format!("{name} {evidence}"))
            .requirement(rule)
            .about(name.into())
            .fix(format!("leave {name} out, and rebuild it afterwards"))
    }

    /// Refuses a failover while a replica is connected to the failed primary. `timeout` names the
    /// setting after which a dead connection ends.
    pub(crate) fn still_connected(&self, replica: &str, timeout: &str) -> Objection {
        let pod = &self.pod;
        let objection = |rule: String| {
            Rule::PrimaryResponds
                .transient(format!("{replica} still reports a connection to {pod}"))
                .requirement(rule)
                .fix(format!(
                    "wait for {timeout} (60 s by default); if the connection persists, {pod} is \
                     still running"
                ))
        };
        if self.node_ready && self.node.is_some() {
            objection(
                "a primary that still runs accepts writes after the data loss was measured"
                    .to_owned(),
            )
            .under(Rule::PrimaryRunning)
        } else {
            objection(format!(
                "Kubernetes cannot confirm that {pod} has stopped, so no replica may be connected"
            ))
        }
    }
}

/// The data loss of a failover, as far as it can be measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataLoss {
    /// WAL or binary log that exists only on the failed primary, in bytes.
    pub bytes: Known<u64>,
    /// Committed transactions that exist only on the failed primary.
    pub transactions: Known<u64>,
    /// An indirect measure for the plan's summary, such as the age of the candidate's last
    /// transaction.
    pub estimate: Option<String>,
}

impl DataLoss {
    pub(crate) fn unknown(why: String) -> Self {
        Self {
            bytes: Known::unknown(&why),
            transactions: Known::Unknown(why),
            estimate: None,
        }
    }
}

/// The work of a helper pod on the volumes of a member that is down.
#[derive(Clone, Debug)]
pub struct HelperTask {
    /// The description of the step in the plan.
    pub description: String,
    /// The command of the helper pod.
    pub operation: Operation,
    /// The command whose output the helper pod reads.
    pub input: Option<Process>,
    /// The port of that command's pod to which the helper pod connects, if any.
    pub port: Option<u16>,
    pub timeout: Timeout,
    /// Why it cannot be undone.
    pub why: String,
    /// The checks that must pass once the member's pod is running again.
    pub rejoined_when: Vec<Check>,
    /// Further steps, if the prepared volumes are not enough to start replication.
    pub after: Vec<Step>,
}

impl HelperTask {
    /// A helper pod that needs no other member.
    pub(crate) fn alone(description: String, operation: Operation) -> Self {
        Self {
            description,
            operation,
            input: None,
            port: None,
            timeout: Timeout::seconds(1800),
            why: "it changes the data".to_owned(),
            rejoined_when: Vec::new(),
            after: Vec::new(),
        }
    }

    /// A helper pod that reports the position of a member.
    pub(crate) fn reading(member: &PodName, operation: Operation) -> Self {
        Self::alone(
            format!("read the position of {member} from its volumes, in a helper pod"),
            operation,
        )
    }

    /// A helper pod that only reads the volumes of the failed primary `from`.
    pub(crate) fn measuring(from: &str, operation: Operation, input: Process) -> Self {
        Self {
            description: format!(
                "measure the data loss on the volumes of {from}, in a helper pod on another node"
            ),
            operation,
            input: Some(input),
            port: None,
            // Without the Node object, Kubernetes detaches a volume only after six minutes.
            timeout: Timeout::seconds(600),
            why: String::new(),
            rejoined_when: Vec::new(),
            after: Vec::new(),
        }
    }
}

/// How much unreplicated data of the failed primary may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcceptedLoss {
    /// Confirmed at the prompt, once it is measured.
    Confirm,
    /// At most this many bytes. An unknown amount is refused.
    Bytes(u64),
    /// Any amount.
    Any,
}

/// A promotion: the candidate and all other members.
pub struct PromotionRequest<'a> {
    pub workload: &'a Workload,
    /// The new primary.
    pub candidate: MemberServer,
    /// In an exchange of volumes: the old primary, in whose pod the data of the candidate starts
    /// again.
    pub exchange: Option<MemberServer>,
    /// The other replicas.
    pub siblings: Vec<MemberServer>,
    /// The replicas that a failover leaves out, because they do not respond or have diverged.
    pub unreachable: Vec<PodName>,
    /// In a failover: how much data may be lost.
    pub accepted_loss: Option<AcceptedLoss>,
    /// The maximum lag of the candidate, in bytes.
    pub max_lag_bytes: u64,
    /// The requested order of the steps.
    pub path: SwitchoverPath,
    /// Whether pods of this revision have restarted as replicas before.
    pub restart_is_safe: bool,
    /// The Service of a proxy that was installed with the database, and finds the primary by
    /// itself.
    pub proxy: Option<Recipient>,
    /// The current restart back-off of the old primary's container, in seconds.
    pub restart_backoff: Known<u64>,
    /// The step that deletes the pod of the old primary once its server has stopped, if a new pod
    /// starts before the back-off ends.
    pub replace_pod: Option<Step>,
}

/// A repair of replication. All members that run respond, and no other member than `primary`
/// accepts writes.
pub struct RepairRequest<'a> {
    pub workload: &'a Workload,
    /// The member that is or becomes the primary.
    pub primary: MemberServer,
    /// All other members that run.
    pub replicas: Vec<MemberServer>,
    /// A failed primary that is still fenced, and must rejoin. Only set if `primary` has that role
    /// already.
    pub fenced: Option<&'a FailedPrimary>,
    /// Whether an abandoned run may have left settings that probes do not show.
    pub has_leftovers: bool,
}

impl RepairRequest<'_> {
    /// Refuses a promotion while a member is configured to replicate from a server outside the
    /// StatefulSet, or from a member that was scaled away: that server may be the primary.
    pub(crate) fn check_upstream(
        &self,
        answers: &ProbeAnswers<'_>,
        member: &MemberServer,
        host: Option<&str>,
    ) -> Option<Objection> {
        let is_upstream = |pod: &&Pod| host.is_some_and(|host| pod.is_host(host));
        if answers.pods.iter().any(is_upstream) {
            return None;
        }
        let host = host.map_or_else(|| "an unknown server".to_owned(), identifier);
        let reason = format!(
            "{} replicates from {host}, which is not a member",
            member.pod.name
        );
        let objection = Rule::Upstream
            .permanent(reason)
            .requirement("that server may be the primary, with newer data");
        let meta = &self.workload.meta;
        Some(
            match host
                .split('.')
                .next()
                .and_then(|pod| self.workload.ordinal_of(pod))
            {
                Some(ordinal) => {
                    let replicas = ordinal
                        .saturating_sub(self.workload.first_ordinal)
                        .saturating_add(1);
                    objection.fix(text!(
                        "bring it back: {}",
                        kubectl(
                            "scale statefulset {} --replicas {} -n {}",
                            &[&meta.name, &replicas, &meta.namespace]
                        )
                    ))
                }
                None => objection
                    .fix("an address may be that of a member's former pod")
                    .under(Rule::UpstreamUnknown),
            },
        )
    }
}

impl PromotionRequest<'_> {
    /// The member that is the primary afterwards.
    pub(crate) fn new_primary(&self) -> &MemberServer {
        self.exchange.as_ref().unwrap_or(&self.candidate)
    }
}

/// A step that only waits until a check passes.
pub(crate) fn wait_until(check: Check, timeout: Timeout) -> Step {
    let effect = Effect::Wait {
        description: format!("wait until {check}"),
    };
    let undo = Undo::not_needed("waiting changes nothing");
    Step {
        ensures: vec![check],
        ..Step::idempotent(effect, undo, timeout)
    }
}

/// A step without preconditions.
pub(crate) fn step(
    effect: Effect,
    applied_when: AppliedWhen,
    ensures: Vec<Check>,
    undo: Undo,
    timeout: Timeout,
) -> Step {
    Step {
        applied_when,
        ensures,
        ..Step::idempotent(effect, undo, timeout)
    }
}
