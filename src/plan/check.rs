//! Conditions as data.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{ObjectRef, Relocation, ResizeCheck, RestartCheck};
use crate::model::{AddressList, NodeName, PodName};

/// A condition that a step requires or waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Check {
    /// `spec.replicas` has this value; another one means that another user or controller scaled the StatefulSet.
    Replicas {
        /// The number of replicas.
        are: u32,
    },
    /// `spec.replicas` has at least this value.
    MinReplicas {
        /// The number of replicas.
        are: u32,
    },
    /// This member is the primary. Always holds if a failover manager assigns the roles.
    Primary { pod: PodName },
    /// No other member reports that it is the primary. Always holds if there are shards.
    NoPrimaryExcept {
        /// The members that may be the primary.
        pods: Vec<PodName>,
        /// Whether it also holds if a failover manager assigns the roles.
        unless_managed: bool,
    },
    /// A member is terminating or no longer on a node, whichever pod it has by now.
    Evicted {
        pod: PodName,
        node: NodeName,
        /// Whether its termination must have ended.
        stopped: bool,
    },
    /// A migrated member cannot have started on other volumes than its old ones.
    NewVolumesUnused(Box<Relocation>),
    /// A primary that was stopped can start again: no other member has become the primary. Also holds once it responds.
    NotReplaced {
        /// The stopped primary.
        pod: PodName,
    },
    /// One of these members is the primary, or all others are known not to accept writes.
    OtherRolesKnown {
        /// The old primary and its candidate.
        pods: Vec<PodName>,
    },
    /// The failed primary has no more unreplicated transactions than the plan announced.
    DataLossAtMost {
        /// Its pod. Once that is deleted, nothing can be measured.
        pod: ObjectRef,
        /// The announced number.
        transactions: u64,
    },
    /// A check that waits for members. It no longer applies once the StatefulSet was scaled down.
    UnlessScaledDown {
        /// The number of replicas for which the check was planned.
        from: u32,
        check: Box<Self>,
    },
    /// The pods of the first ordinals are ready.
    Ready {
        /// How many ordinals.
        ordinals: u32,
    },
    /// These members have pods.
    Exist { pods: Vec<PodName> },
    /// The pod with this uid no longer exists; a new one may have its name.
    PodGone { pod: ObjectRef },
    /// Like `PodGone`, for a plan that needs the confirmation of the kubelet: it fails once the node is not ready.
    PodStopped { pod: ObjectRef },
    /// It is safe to remove the pod of the highest ordinal. Evaluates all safety checks again.
    SafeToRemove {
        /// The pod to be removed.
        pod: PodName,
    },
    /// It is safe to add the pod of the next ordinal. Evaluates the safety checks of the cluster again.
    SafeToAdd {
        /// The pod to be added.
        pod: PodName,
        /// The revision of the pod template for which the plan was made.
        revision: String,
        /// Whether its orphaned PVCs are about to be deleted.
        deletes_pvcs: bool,
    },
    /// A member is in the cluster of the others, and has caught up.
    InSync { pod: PodName },
    /// A PVC is deleted.
    ClaimGone { claim: ObjectRef },
    /// These PVCs still exist, and are not terminating.
    ClaimsKept { claims: Vec<ObjectRef> },
    /// No Service sends writes to a member.
    NoWritesRouted { pod: PodName },
    /// A PV is deleted.
    VolumeGone { volume: ObjectRef },
    /// A ready node can mount a PV.
    VolumeReachable { volume: ObjectRef },
    /// A PV still exists.
    VolumeKept { volume: ObjectRef },
    /// A member has no client sessions, or does not respond.
    NoClients { pod: PodName },
    /// A member other than this one is the primary, so this one only has replicated data.
    OtherPrimary { pod: PodName },
    /// Other peers have a complete copy of all data of this one.
    OtherCopies { pod: PodName },
    /// Another check, until an undo has reserved an old volume for its PVC again.
    WhileReleased {
        /// The old PV.
        volume: ObjectRef,
        check: Box<Self>,
    },
    /// Another check, as long as a member is on a node and not terminating. It guards a step that stops the member itself.
    WhileOnNode { pod: PodName, node: NodeName, check: Box<Self> },
    /// A Service selects pods by this label.
    Selects {
        service: ObjectRef,
        /// The label in its selector.
        key: String,
        value: String,
    },
    /// A Service without selector points to one address and no longer to another one.
    Addressed {
        service: String,
        /// The object that lists its addresses.
        list: AddressList,
        /// The member whose current address must be listed.
        to: PodName,
        /// The address that must not be listed.
        not: String,
    },
    /// A pod has a label with this value, or does not have the label.
    Labelled {
        pod: ObjectRef,
        /// The label.
        key: String,
        /// The value; `None` if the label must not exist.
        value: Option<String>,
    },
    /// The StatefulSet has an annotation with this value.
    Annotated {
        /// The annotation.
        key: String,
        value: String,
    },
    /// It is safe to promote this member. Evaluates all safety checks again.
    SafeToPromote { pod: PodName },
    /// A switchover that has started needs no more overrides than its plan has.
    NoNewRisks {
        /// The candidate.
        pod: PodName,
    },
    /// It is safe to migrate this member to another node. Evaluates all safety checks again.
    SafeToMove {
        pod: PodName,
        /// The target node; `None` if the scheduler chooses it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<NodeName>,
    },
    /// A member is ready on another node, with its volumes attached there.
    Reattached {
        /// Its pod before the migration.
        pod: ObjectRef,
        /// The source node.
        from: ObjectRef,
        /// The target node; `None` if any other node will do.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<NodeName>,
        /// The PVs that a CSI driver had attached to the source node.
        volumes: Vec<ObjectRef>,
    },
    /// A member is scheduled on a node with new volumes: from now on it may write to them.
    ScheduledOn {
        pod: PodName,
        /// The node; `None` if the scheduler chooses it.
        to: Option<NodeName>,
        /// Its PVCs before the migration.
        claims: Vec<ObjectRef>,
    },
    /// A member is ready on a node with new volumes.
    RunsOn {
        pod: PodName,
        /// The node; `None` if the scheduler chooses it.
        to: Option<NodeName>,
        /// Its PVCs before the migration.
        claims: Vec<ObjectRef>,
    },
    /// A node is cordoned, or is not.
    Cordoned {
        node: ObjectRef,
        /// Whether it must be cordoned.
        cordoned: bool,
    },
    /// A node is `Ready`.
    NodeReady { node: ObjectRef },
    /// A node has been `Ready` for long enough that its kubelet has stopped its old pods.
    NodeStable { node: ObjectRef },
    /// A node has sent no heartbeat since then: its kubelet has not renewed its lease.
    NodeUnreachable {
        node: ObjectRef,
        /// The time of the last heartbeat.
        since: Timestamp,
    },
    /// A node has the out-of-service taint, or does not.
    OutOfService {
        node: ObjectRef,
        /// Whether it must have the taint.
        tainted: bool,
    },
    /// No pod of a member is scheduled, except the one that is terminating.
    NotScheduled {
        member: PodName,
        /// The terminating pod; `None` if there was none.
        terminating: Option<ObjectRef>,
    },
    /// The helper pod of this run succeeded.
    HelperPodSucceeded {
        /// Its name.
        helper: String,
    },
    /// The helper pod is deleted.
    HelperPodGone {
        /// Its name.
        helper: String,
    },
    /// A condition of a rolling restart.
    Restart(RestartCheck),
    /// A condition of a resize.
    Resize(ResizeCheck),
    /// A condition that only the engine can evaluate.
    Engine(EngineCheck),
    /// A member has received no data since it was drained. Remaining data fails the check immediately, because the drain has ended.
    StillEmpty(Box<Self>),
}

/// A condition that only an engine can evaluate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EngineCheck {
    /// The engine's name for the condition.
    pub code: String,
    /// Its parameters: names that the engine needs, never secrets.
    pub params: BTreeMap<String, String>,
    /// The condition as a clause for people: "db-2 streams from db-1".
    pub description: String,
}

impl EngineCheck {
    /// The parameter with a replication position that a member had when the plan was made. Equivalent plans may differ in it.
    pub const MINIMUM: &str = "minimum";

    /// The code of the check that the candidate of a promotion still has its data. It must hold until the end of the run.
    pub const HAS_DATA: &str = "has-data";

    /// The code of the check that a failover manager reports the primary, and is not replacing it. An undo requires it as well.
    pub const REPORTED_AS_PRIMARY: &str = "reported-as-master";

    /// Creates a check with its parameters.
    pub fn new(code: &str, params: &[(&str, &str)], description: impl Into<String>) -> Self {
        let params = params.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        Self { code: code.to_owned(), params, description: description.into() }
    }

    /// Returns a parameter; empty if there is none of that name.
    pub fn param(&self, key: &str) -> &str {
        self.params.get(key).map(String::as_str).unwrap_or_default()
    }
}

fn node_or_any(node: Option<&NodeName>) -> &str {
    node.map_or("a node", NodeName::as_str)
}

impl std::fmt::Display for Check {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Replicas { are } => write!(f, "spec.replicas is {are}"),
            Self::MinReplicas { are } => write!(f, "spec.replicas is at least {are}"),
            Self::Primary { pod } => write!(f, "{pod} is the primary"),
            Self::NoPrimaryExcept { .. } => write!(f, "no other member is the primary"),
            Self::Evicted { pod, node, stopped: true } => write!(f, "{pod} has stopped on {node}"),
            Self::Evicted { pod, node, stopped: false } => write!(f, "{pod} is evicted from {node}"),
            Self::NewVolumesUnused(relocation) => write!(f, "{} has not started on another volume", relocation.member),
            Self::NotReplaced { pod } => write!(f, "no other member was promoted while {pod} was down"),
            Self::OtherRolesKnown { .. } => write!(f, "the roles of the other members are known"),
            Self::DataLossAtMost { .. } => write!(f, "the data loss has not grown"),
            Self::Ready { ordinals: 1 } => write!(f, "the remaining pod is ready"),
            Self::Ready { ordinals } => write!(f, "{ordinals} pods are ready"),
            Self::Exist { pods } => {
                let names: Vec<&str> = pods.iter().map(PodName::as_str).collect();
                write!(f, "{} {}", names.join(", "), if names.len() == 1 { "has a pod" } else { "have pods" })
            }
            Self::PodGone { pod } | Self::PodStopped { pod } => write!(f, "pod/{} is deleted", pod.name),
            Self::SafeToRemove { pod } => write!(f, "{pod} is safe to remove"),
            Self::SafeToAdd { pod, .. } => write!(f, "{pod} is safe to add"),
            Self::InSync { pod } => write!(f, "{pod} is in sync"),
            Self::ClaimGone { claim } => write!(f, "pvc/{} is deleted", claim.name),
            Self::ClaimsKept { .. } => write!(f, "the members with the data still have their PVCs"),
            Self::NodeStable { node } => write!(f, "node/{} has been Ready for a minute", node.name),
            Self::VolumeGone { volume } => write!(f, "pv/{} is deleted", volume.name),
            Self::OtherPrimary { pod } => write!(f, "a member other than {pod} is the primary"),
            Self::VolumeReachable { volume } => write!(f, "a ready node can mount pv/{}", volume.name),
            Self::VolumeKept { volume } => write!(f, "pv/{} still exists", volume.name),
            Self::NoClients { pod } => write!(f, "{pod} has no clients, or does not respond"),
            Self::NoWritesRouted { pod } => write!(f, "no Service sends writes to {pod}"),
            Self::Selects { service, value, .. } => write!(f, "service/{} selects {value}", service.name),
            Self::Addressed { service, to, .. } => write!(f, "service/{service} points to {to}"),
            Self::Labelled { pod, key, value: Some(value) } => write!(f, "{} has label {key}={value}", pod.name),
            Self::Labelled { pod, key, value: None } => write!(f, "{} has no label {key}", pod.name),
            Self::Annotated { key, .. } => write!(f, "the StatefulSet has annotation {key}"),
            Self::SafeToPromote { pod } | Self::NoNewRisks { pod } => write!(f, "{pod} is safe to promote"),
            Self::SafeToMove { pod, to: Some(to) } => write!(f, "{pod} is safe to migrate to {to}"),
            Self::SafeToMove { pod, to: None } => write!(f, "{pod} is safe to migrate to another node"),
            Self::Reattached { pod, from, to, volumes } => {
                match to {
                    Some(to) => write!(f, "{} is ready on {to}", pod.name)?,
                    None => write!(f, "{} is ready on a node other than {}", pod.name, from.name)?,
                }
                let names: Vec<&str> = volumes.iter().map(|volume| volume.name.as_str()).collect();
                if names.is_empty() { Ok(()) } else { write!(f, ", with {} attached there", names.join(", ")) }
            }
            Self::ScheduledOn { pod, to, .. } => write!(f, "{pod} is scheduled on {}", node_or_any(to.as_ref())),
            Self::RunsOn { pod, to, .. } => write!(f, "{pod} is ready on {}", node_or_any(to.as_ref())),
            Self::OtherCopies { pod } => write!(f, "other members have all data of {pod}"),
            Self::Resize(check) => check.fmt(f),
            Self::Cordoned { node, cordoned: true } => write!(f, "node/{} is cordoned", node.name),
            Self::Cordoned { node, cordoned: false } => write!(f, "node/{} is not cordoned", node.name),
            Self::NodeReady { node } => write!(f, "node/{} is Ready", node.name),
            Self::NodeUnreachable { node, .. } => write!(f, "node/{} sends no heartbeats", node.name),
            Self::OutOfService { node, tainted: true } => write!(f, "node/{} has the out-of-service taint", node.name),
            Self::OutOfService { node, tainted: false } => write!(f, "node/{} has no out-of-service taint", node.name),
            Self::NotScheduled { member, .. } => write!(f, "no new pod of {member} is scheduled"),
            Self::HelperPodSucceeded { helper } => write!(f, "helper pod {helper} succeeded"),
            Self::HelperPodGone { helper } => write!(f, "helper pod {helper} is deleted"),
            Self::Restart(check) => check.fmt(f),
            Self::Engine(check) => f.write_str(&check.description),
            Self::StillEmpty(check)
            | Self::WhileReleased { check, .. }
            | Self::WhileOnNode { check, .. }
            | Self::UnlessScaledDown { check, .. } => check.fmt(f),
        }
    }
}
