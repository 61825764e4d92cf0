//! Problems that the analysis finds.

use serde::{Deserialize, Serialize};

/// A problem, its object, and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Its severity, or that of its most severe consequence.
    pub severity: Severity,
    /// The kind of problem; stable, for scripts.
    pub code: Code,
    /// The object, as `pod/db-2` or `persistentvolumeclaim/data-db-2`.
    pub subject: String,
    /// The object and what is wrong with it, then after a colon the evidence; without a full stop.
    pub message: String,
    /// The consequence, as a fragment; empty if the message is enough.
    pub why: String,
    /// The command to run, if there is one.
    pub next: Option<String>,
    /// What a person can do, if that needs a decision or manual work.
    pub options: Vec<Remedy>,
    /// The findings that explain this one; empty if it is a cause itself.
    pub caused_by: Vec<FindingRef>,
}

impl Finding {
    /// Creates a finding without consequence and remedy.
    pub fn new(severity: Severity, code: Code, subject: &str, message: String) -> Self {
        let (subject, why) = (subject.to_owned(), String::new());
        Self { severity, code, subject, message, why, next: None, options: Vec::new(), caused_by: Vec::new() }
    }

    /// Sets the consequence.
    pub fn why(self, why: impl Into<String>) -> Self {
        Self { why: why.into(), ..self }
    }

    /// Sets the command to run.
    pub fn next(self, command: impl Into<Option<String>>) -> Self {
        Self { next: command.into(), ..self }
    }

    /// Adds an option.
    pub fn option(mut self, action: impl Into<String>, command: impl Into<Option<String>>) -> Self {
        self.options.push(Remedy { action: action.into(), command: command.into() });
        self
    }

    /// The message without its evidence.
    pub fn summary(&self) -> &str {
        self.message.split_once(": ").map_or(&self.message, |(summary, _)| summary)
    }

    /// Whether no other finding explains it.
    pub fn is_cause(&self) -> bool {
        self.caused_by.is_empty()
    }

    /// The reference by which its consequences name it.
    pub fn reference(&self) -> FindingRef {
        FindingRef { code: self.code, subject: self.subject.clone() }
    }
}

/// Another finding of the same database.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FindingRef {
    /// Its code.
    pub code: Code,
    /// Its subject.
    pub subject: String,
}

/// One thing that a person can do about a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Remedy {
    /// The action with its condition and its price, in the imperative.
    pub action: String,
    /// The command for it, if there is one.
    pub command: Option<String>,
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// Data or availability is lost, or will be with the next failure.
    Critical,
    /// It will cause damage if nothing is done.
    Warning,
    /// Useful to know before any change.
    Note,
}

impl Severity {
    /// The label at the beginning of the line.
    pub fn word(self) -> &'static str {
        match self {
            Self::Critical => "CRITICAL",
            Self::Warning => "WARNING",
            Self::Note => "NOTE",
        }
    }
}

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $word:literal;)*) => {
        /// The kinds of findings; docs/findings.md explains each.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
        pub enum Code {
            $($(#[$doc])* #[serde(rename = $word)] $name,)*
        }

        impl Code {
            /// All codes.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The stable name.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)*
                }
            }
        }
    };
}

codes! {
    /// A node that has a pod or a volume of the StatefulSet is not ready.
    NodeNotReady = "node-not-ready";
    /// A node that has a pod of the StatefulSet is short of disk space, memory or process IDs.
    NodePressure = "node-pressure";
    /// The PVC of an ordinal does not exist.
    ClaimMissing = "pvc-missing";
    /// A PVC is not bound yet.
    ClaimPending = "pvc-pending";
    /// The PV of a PVC no longer exists.
    ClaimLost = "pvc-lost";
    /// A PVC is terminating.
    ClaimTerminating = "pvc-terminating";
    /// A PVC differs from its template.
    ClaimDiffers = "pvc-differs";
    /// A `volumeClaimTemplate` is smaller than its PVCs.
    TemplateSmaller = "template-smaller";
    /// Orphaned PVCs: their ordinals are no longer in range.
    ClaimsOrphaned = "pvc-orphaned";
    /// The expansion of a PVC has not finished.
    ResizePending = "resize-pending";
    /// A PVC refers to a PV that does not exist.
    VolumeMissing = "volume-missing";
    /// A PV is released: its PVC was deleted.
    VolumeReleased = "volume-released";
    /// An old PV was kept when its member was migrated.
    VolumeRetained = "volume-retained";
    /// The primary has got a new PVC since an old PV was retained.
    VolumeLastCopy = "volume-last-copy";
    /// A PV has failed.
    VolumeFailed = "volume-failed";
    /// A PV belongs to a deleted PVC of the same name.
    VolumeOfAnotherClaim = "volume-of-another-pvc";
    /// A volume cannot be attached to the node of its pod.
    VolumeNotAttached = "volume-not-attached";
    /// A pod is on a node that its volume does not allow.
    VolumeOnOtherNode = "volume-on-other-node";
    /// A volume selects its node by a label that has another value there.
    VolumeLabelDiffers = "volume-label-differs";
    /// A volume is almost full.
    VolumeFull = "volume-full";
    /// A volume is pinned to a node that does not exist.
    VolumeNodeGone = "volume-node-gone";
    /// A volume is pinned to a node that is not ready.
    VolumeNodeNotReady = "volume-node-not-ready";
    /// A volume is pinned to a cordoned node.
    VolumeNodeCordoned = "volume-node-cordoned";
    /// A volume is pinned to a node that a migration has tainted.
    VolumeNodeTainted = "volume-node-tainted";
    /// A node is ready again, but still has the out-of-service taint.
    NodeOutOfService = "node-out-of-service";
    /// The retention policy deletes PVCs on scale-down or deletion.
    PolicyDeletesData = "policy-deletes-data";
    /// A known database does not store its data on a PVC.
    DataWithoutClaim = "data-without-pvc";
    /// All volumes are in one zone.
    VolumesInOneZone = "volumes-in-one-zone";
    /// A pod is not scheduled, or has not started.
    PodPending = "pod-pending";
    /// A pod is stuck terminating.
    PodStuckTerminating = "pod-stuck-terminating";
    /// The containers of a pod restart again and again.
    PodRestarting = "pod-restarting";
    /// A pod is running but not ready.
    PodNotReady = "pod-not-ready";
    /// A pod with an ordinal's name does not belong to the StatefulSet.
    PodNotOwned = "pod-not-owned";
    /// An ordinal has no pod.
    PodMissing = "pod-missing";
    /// A rollout is stuck.
    RolloutStuck = "rollout-stuck";
    /// The next rollout begins with the primary.
    RolloutOrder = "rollout-order";
    /// The partition of a rollout is still set.
    PartitionLeft = "partition-left";
    /// With `OnDelete`, pods must be deleted to get the new revision.
    OnDeletePending = "on-delete-pending";
    /// The StatefulSet is terminating.
    SetDeleting = "set-deleting";
    /// The controller has not observed the latest generation.
    ControllerBehind = "controller-behind";
    /// The governing Service does not exist.
    ServiceMissing = "service-missing";
    /// The governing Service is not headless.
    ServiceNotHeadless = "service-not-headless";
    /// The governing Service selects no pod of the StatefulSet.
    ServiceSelectsNothing = "service-selects-nothing";
    /// A pod has no DNS name.
    NameMissing = "name-missing";
    /// No PDB protects the pods.
    PdbMissing = "pdb-missing";
    /// The PDB allows no disruption at the moment.
    PdbBlocks = "pdb-blocks";
    /// A pod matches two PDBs, so it cannot be evicted.
    PdbsOverlap = "pdbs-overlap";
    /// An autoscaler changes `spec.replicas`.
    AutoscalerPresent = "autoscaler-present";
    /// An autoscaler and another controller set different values of `spec.replicas`.
    AutoscalerConflict = "autoscaler-conflict";
    /// An operator, or another controller, manages the StatefulSet.
    OwnedByOperator = "owned-by-operator";
    /// Several members run on the same node.
    NodeShared = "node-shared";
    /// Several members run in the same zone.
    ZoneShared = "zone-shared";
    /// A member is a cluster of its own.
    SeparateCluster = "separate-cluster";
    /// A member accepts writes although another one was elected.
    StalePrimary = "stale-primary";
    /// Writes are sent to a member that is down, and another one is the primary.
    FormerPrimary = "former-primary";
    /// The primary has older data than a replica.
    PrimaryBehind = "primary-behind";
    /// Running members cannot reach each other.
    NetworkPartition = "network-partition";
    /// Members contact each other at addresses that they no longer have.
    AddressesChanged = "addresses-changed";
    /// More than one member accepts writes.
    TwoPrimaries = "two-primaries";
    /// No member accepts writes.
    NoPrimary = "no-primary";
    /// A replica is not connected to its primary.
    ReplicaDisconnected = "replica-disconnected";
    /// A member is on another timeline, or its data has diverged.
    TimelineDiverged = "timeline-diverged";
    /// The lag of a replica exceeds the limit.
    LagHigh = "lag-high";
    /// Replay is paused on a replica.
    ReplayPaused = "replay-paused";
    /// A replica is configured to apply changes with a delay.
    ReplayDelayed = "replay-delayed";
    /// Commits wait for synchronous standbys that are not connected.
    SyncStandbyMissing = "sync-standby-missing";
    /// Replication has stopped with an error.
    ReplicationBroken = "replication-broken";
    /// A replica has skipped transactions, and will never get them.
    ReplicaIncomplete = "replica-incomplete";
    /// A replica has transactions that the primary does not have.
    ErrantTransactions = "errant-transactions";
    /// A replica accepts writes from clients.
    ReplicaWritable = "replica-writable";
    /// Semi-synchronous replication has fallen back to asynchronous.
    SemiSyncOff = "semi-sync-off";
    /// Several servers have the same server ID.
    ServerIdShared = "server-id-shared";
    /// An inactive replication slot retains WAL.
    SlotInactive = "slot-inactive";
    /// The primary lacks the replication slot of a replica.
    SlotMissing = "slot-missing";
    /// The cluster has a member without a pod.
    MemberWithoutPod = "member-without-pod";
    /// A pod is running but is not a member of the cluster.
    PodWithoutMember = "pod-without-member";
    /// Other members report a member as down.
    MemberDown = "member-down";
    /// Members are joining, leaving or moving, and data is being moved.
    MembersChanging = "members-changing";
    /// A member is running but accepts no requests.
    MemberNotServing = "member-not-serving";
    /// A member has raised an alarm.
    AlarmRaised = "alarm-raised";
    /// Members disagree about the schema.
    SchemaDisagreement = "schema-disagreement";
    /// A member is deleting data that it no longer owns.
    CleanupRunning = "cleanup-running";
    /// Data is unavailable.
    DataUnserved = "data-unserved";
    /// Shards are unassigned.
    ShardsUnassigned = "shards-unassigned";
    /// Partitions have replicas that are not in sync.
    UnderReplicated = "under-replicated";
    /// Replication is still throttled after a reassignment.
    ThrottleLeft = "throttle-left";
    /// Data has only one copy.
    SingleCopy = "single-copy";
    /// Members are still excluded from data or votes.
    ExclusionLeft = "exclusion-left";
    /// The primary does not persist its data.
    PersistenceOff = "persistence-off";
    /// A server failed to write to disk.
    PersistenceFails = "persistence-fails";
    /// Writes are refused because too few replicas are connected.
    MinReplicasUnmet = "min-replicas-unmet";
    /// Too few sentinels can agree on a failover.
    SentinelQuorum = "sentinel-quorum";
    /// A sentinel monitors another primary.
    SentinelWrongMaster = "sentinel-wrong-master";
    /// A sentinel cannot reach a primary that responds.
    SentinelDisconnected = "sentinel-disconnected";
    /// Hash slots of the cluster are not served.
    SlotsUnserved = "slots-unserved";
    /// A Service or label routes writes to a replica.
    WritesToReplica = "writes-to-replica";
    /// A Service for writes selects no ready pod, although there is a primary.
    WritesUnrouted = "writes-unrouted";
    /// A lower `replicas` has removed the primary, or voters that the quorum needs.
    ScaledAway = "scaled-away";
    /// A failed primary would start empty, and its replicas would resync from it.
    PrimaryRestartsEmpty = "primary-restarts-empty";
    /// Automatic failover is paused.
    FailoverPaused = "failover-paused";
    /// A switchover is scheduled.
    SwitchoverScheduled = "switchover-scheduled";
    /// WAL archiving fails, and WAL accumulates.
    ArchivingFails = "archiving-fails";
    /// Prepared transactions were neither committed nor rolled back.
    PreparedTransactions = "prepared-transactions";
    /// A run of this program did not end.
    UnfinishedRun = "unfinished-run";
    /// An abandoned run has left a temporary change.
    RunLeftover = "run-leftover";
    /// An engine did not respond.
    ProbeFailed = "probe-failed";
    /// A server requires a login, and its container has no credentials.
    CredentialsMissing = "credentials-missing";
    /// A resource could not be read.
    NotRead = "not-read";
}

impl Code {
    /// Whether it warns of a future failure. Such findings follow those about a present one of the same severity.
    pub fn is_precaution(self) -> bool {
        matches!(
            self,
            Self::ClaimDiffers
                | Self::TemplateSmaller
                | Self::ClaimsOrphaned
                | Self::VolumeRetained
                | Self::PolicyDeletesData
                | Self::DataWithoutClaim
                | Self::VolumesInOneZone
                | Self::RolloutOrder
                | Self::PartitionLeft
                | Self::OnDeletePending
                | Self::PdbMissing
                | Self::PdbBlocks
                | Self::PdbsOverlap
                | Self::AutoscalerPresent
                | Self::OwnedByOperator
                | Self::NodeShared
                | Self::ZoneShared
                | Self::SingleCopy
                | Self::PersistenceOff
                | Self::NotRead
        )
    }
}
