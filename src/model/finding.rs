//! Problems that the analysis finds.

use serde::{Serialize, Serializer};

/// A problem, its object, and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Its severity.
    pub severity: Severity,
    /// The kind of problem; stable, for scripts.
    pub code: Code,
    /// The object, as `pod/db-2` or `persistentvolumeclaim/data-db-2`.
    pub subject: String,
    /// The object and what is wrong with it, with the measured value; without a full stop.
    pub message: String,
    /// The consequence, as a fragment; empty if the message is enough.
    pub why: String,
    /// The command to run, if there is one.
    pub next: Option<String>,
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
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
    #[must_use]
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
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code {
            $($(#[$doc])* $name,)*
        }

        impl Code {
            /// All codes.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The stable name.
            #[must_use]
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)*
                }
            }
        }
    };
}

codes! {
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
    /// A PV has failed.
    VolumeFailed = "volume-failed";
    /// A PV belongs to a deleted PVC of the same name.
    VolumeOfAnotherClaim = "volume-of-another-pvc";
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
    /// An operator, or another controller, manages the StatefulSet.
    OwnedByOperator = "owned-by-operator";
    /// Several members run on the same node.
    NodeShared = "node-shared";
    /// Several members run in the same zone.
    ZoneShared = "zone-shared";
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
    /// Hash slots of the cluster are not served.
    SlotsUnserved = "slots-unserved";
    /// A Service or label routes writes to a replica.
    WritesToReplica = "writes-to-replica";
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

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}
