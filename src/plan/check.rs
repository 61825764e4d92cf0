//! Conditions as data. Each family has a file in `planner/runs/checks` with its text, its reads and
//! its judgement.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{BoundVolume, ObjectRef, Relocation, WorkloadRef};
use crate::model::{AddressList, NodeName, PodName, Uid, WrittenPlaces};

/// A condition that a step requires or waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Check {
    Set(SetHas),
    /// About the pod with this uid; a new one may have its name.
    Pod(ObjectRef, PodIs),
    /// About the helper pod of this name.
    Helper(String, HelperIs),
    /// About a member, whichever pod it has by now.
    Member(PodName, MemberIs),
    Claim(ObjectRef, ClaimIs),
    /// These PVCs still exist, and are not terminating.
    ClaimsKept(Vec<ObjectRef>),
    Volume(ObjectRef, VolumeIs),
    /// A migrated member cannot have started on other volumes than its old ones.
    NewVolumesUnused(Box<Relocation>),
    Node(ObjectRef, NodeIs),
    Route(RouteIs),
    Roles(RolesHave),
    Safe(SafeTo),
    Engine(EngineCheck),
    /// A check that no longer applies once its exception passes.
    Unless {
        exception: Box<Self>,
        check: Box<Self>,
    },
    /// A member has received no data since it was drained. Remaining data fails the check
    /// immediately, because the drain has ended.
    StillEmpty(Box<Self>),
}

/// A condition of the StatefulSet of the plan, or of another one of its database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum SetHas {
    /// This `spec.replicas`; another value means that another user or controller scaled it.
    Replicas(u32),
    MinReplicas(u32),
    FewerReplicas(u32),
    /// Ready pods for this many of its first ordinals.
    ReadyPods(u32),
    /// A pod for each of these members.
    Pods(Vec<PodName>),
    Annotation {
        key: String,
        value: String,
    },
    /// No deletion timestamp.
    NoDeletion,
    /// `OnDelete` with its own update strategy saved, or that strategy back.
    Freeze {
        set: WorkloadRef,
        frozen: bool,
    },
    /// A template with the `ControllerRevision` of this name.
    Revision {
        set: WorkloadRef,
        revision: String,
    },
    /// No pod with an old revision, so that its controller replaces none.
    UpdatedPods(WorkloadRef),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum PodIs {
    /// Neither terminating nor deleted.
    Kept,
    /// Gone, or held and ended.
    Deleted,
    /// Deleted, for a plan that needs the confirmation of the kubelet: it fails once the node is
    /// not ready.
    Stopped,
    /// Terminating or deleted.
    Terminating,
    /// Deleted already, or its deletion would change its revision or lose a PVC.
    NotReplaceable,
    /// Replaced by a pod that is ready with the same PVCs.
    Replaced,
    /// Replaced by a pod that has a node.
    Rescheduled,
    /// With this value of a label; `None` if it must not have the label.
    Labelled { key: String, value: Option<String> },
    /// Replaced by a pod that is ready on another node, with its volumes attached there.
    Reattached {
        from: ObjectRef,
        /// `None` if any other node will do.
        to: Option<NodeName>,
        /// The PVs that a CSI driver had attached to the source node.
        volumes: Vec<ObjectRef>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum HelperIs {
    /// Created by this run, and succeeded.
    Successful,
    Deleted,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum MemberIs {
    /// No longer on a node, or terminating there.
    Evicted { node: NodeName },
    /// Without a scheduled pod, except the one that was terminating.
    NotScheduled { terminating: Option<ObjectRef> },
    /// With the pod that was held. No later pod has the finalizer.
    Held,
    /// Held, and its pod has ended.
    HeldDown,
    /// Unable to start: all these volumes are fenced, or without any, its pod.
    Fenced(Vec<BoundVolume>),
    /// Scheduled with new volumes: from now on it may write to them.
    ScheduledOn {
        /// `None` if the scheduler chooses the node.
        to: Option<NodeName>,
        /// Its PVCs before the migration.
        claims: Vec<ObjectRef>,
    },
    /// Like `ScheduledOn`, and ready.
    RunningOn {
        to: Option<NodeName>,
        claims: Vec<ObjectRef>,
    },
    /// Not known to be unable to start, as with a crash loop. It ends a wait that could only time
    /// out.
    NotFailing,
    /// Like [`Self::NotFailing`], but the first crash counts: it shows that a repair has failed.
    NotCrashed,
    /// Not removed by a scale-down.
    InRange,
    /// Ready, or before that with a server that responds as a primary or a replica.
    Started,
    /// With a ready pod.
    Ready,
    /// Ready with a server that responds, or with one that rejects the login. Its readiness probe
    /// may use the same password.
    Responding,
    /// A new member of the cluster of the others that has caught up.
    InSync,
    /// Back in its cluster with a role, and with all its data.
    Rejoined,
    /// A primary with the replicas that its writes need.
    Committing,
    /// With the configuration of another member, except for these entries.
    ConfiguredLike { other: PodName, except: Vec<String> },
    /// With these entries of its configuration set.
    ConfiguredWith(Vec<String>),
    /// Not known to have started with a new database: it has this identifier, if any, and has
    /// created no data directory beside an older one.
    WithItsData { system_id: Option<String> },
    /// Not known to have lost the files on its PVCs, which had this size in its earlier pod.
    WithItsFiles {
        bytes: u64,
        earlier_pod: Uid,
        /// `None` in a journal of format 7.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        details: Option<Box<EarlierFiles>>,
    },
    /// Without client sessions, or not responding.
    WithoutClients,
}

/// What [`MemberIs::WithItsFiles`] knows about the files of a member, besides their size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct EarlierFiles {
    /// See [`crate::model::Amount`].
    pub data_bytes: u64,
    pub is_partial: bool,
    /// The number of PVCs that were measured.
    pub claims: usize,
    pub written: WrittenPlaces,
}

impl Check {
    /// Whether it compares the files of a member with those before its start.
    pub fn compares_files(&self) -> bool {
        matches!(self, Self::Member(_, MemberIs::WithItsFiles { .. }))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ClaimIs {
    Deleted,
    /// Of the size of the plan, or its file system grows only at the next mount.
    Expanded,
    /// Larger than this many bytes as the kubelet measures it, or its file system grows only at the
    /// next mount.
    GrownBeyond(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum VolumeIs {
    Deleted,
    Kept,
    /// Usable on a ready node.
    Reachable,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum NodeIs {
    Cordoned(bool),
    /// Ready for long enough that its kubelet has stopped its old pods.
    Stable,
    /// Without a heartbeat since the one at this time.
    SilentSince(Timestamp),
    /// With or without the out-of-service taint.
    OutOfService(bool),
}

/// A condition of the Services that lead to the members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum RouteIs {
    /// A Service selects pods by this label.
    Selecting {
        service: ObjectRef,
        key: String,
        value: String,
    },
    /// A Service without selector lists the current address of the member `to`, and no longer the
    /// address `not`.
    Addressing {
        service: String,
        list: AddressList,
        to: PodName,
        not: String,
    },
    /// A Service has the current pod of a member as a ready endpoint, if it still selects that pod.
    Reaching { service: String, member: PodName },
    /// No Service sends writes to this member.
    Avoiding(PodName),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum RolesHave {
    /// This primary. Always passes if a failover manager assigns the roles.
    Primary(PodName),
    /// A primary other than this member, which therefore has only replicated data.
    PrimaryOtherThan(PodName),
    /// No other member that reports to be the primary. Always passes if there are shards.
    NoPrimaryExcept {
        pods: Vec<PodName>,
        /// Whether it also passes if a failover manager assigns the roles.
        unless_managed: bool,
    },
    /// No successor of a primary that was stopped, so that it can start again. Also passes once it
    /// responds.
    NoSuccessorOf(PodName),
    /// A primary among these members, or else no other member that may accept writes.
    NoUnknownExcept(Vec<PodName>),
}

/// The safety checks of a command, evaluated again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum SafeTo {
    /// Remove the pod of the highest ordinal.
    Remove(PodName),
    /// Remove these members at once: none of them has ever run.
    RemoveUnstarted(Vec<PodName>),
    /// Add the pod of the next ordinal.
    Add {
        pod: PodName,
        /// The revision of the pod template for which the plan was made.
        revision: String,
        /// Whether its orphaned PVCs are about to be deleted.
        deletes_pvcs: bool,
    },
    Promote(PodName),
    /// Continue a switchover to this candidate: it needs no more overrides than its plan has.
    ContinuePromotion(PodName),
    /// Stop a failed primary: it has no more unreplicated transactions than the plan announced.
    /// Once its pod is deleted, nothing can be measured.
    Lose {
        pod: ObjectRef,
        transactions: u64,
    },
    /// Migrate a member; `to` is `None` if the scheduler chooses the node.
    Move {
        pod: PodName,
        to: Option<NodeName>,
        /// Whether the engine has taken it out of service.
        is_drained: bool,
    },
    /// Start a peer with empty volumes: the others have a complete copy of all its data.
    Empty(PodName),
    /// Stop the pod of the plan's member.
    Stop {
        pod: ObjectRef,
        /// Whether the engine's steps before the stop are done.
        is_prepared: bool,
    },
}

/// A condition that only an engine can evaluate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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
    /// The parameter with a replication position that a member had when the plan was made.
    /// It is a lower bound, which later writes cannot violate, so plans are compared without it.
    pub const MINIMUM: &str = "minimum";

    /// The code of the check that a failover manager reports the primary, and is not replacing it.
    /// An undo requires it as well.
    pub const REPORTED_AS_PRIMARY: &str = "reported-as-master";

    /// Creates a check with its parameters.
    pub fn new(code: &str, params: &[(&str, &str)], description: impl Into<String>) -> Self {
        let params = params
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        Self {
            code: code.to_owned(),
            params,
            description: description.into(),
        }
    }

    /// Returns a parameter; empty if there is none of that name.
    pub fn param(&self, key: &str) -> &str {
        self.params.get(key).map_or_default(String::as_str)
    }
}
