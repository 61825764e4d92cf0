//! The kinds of findings.

use serde::{Deserialize, Serialize};

/// The kinds of findings; docs/findings.md explains each.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    strum::Display,
    strum::VariantArray,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Code {
    /// A node that has a pod or a volume of the StatefulSet is not ready.
    NodeNotReady,
    /// A node that has a pod of the StatefulSet is short of disk space, memory or process IDs.
    NodePressure,
    /// The PVC of an ordinal does not exist, or its pod still has the data on a former one.
    #[serde(rename = "pvc-missing")]
    #[strum(serialize = "pvc-missing")]
    ClaimMissing,
    /// A PVC is not bound yet.
    #[serde(rename = "pvc-pending")]
    #[strum(serialize = "pvc-pending")]
    ClaimPending,
    /// The PV of a PVC no longer exists.
    #[serde(rename = "pvc-lost")]
    #[strum(serialize = "pvc-lost")]
    ClaimLost,
    /// A PVC is terminating.
    #[serde(rename = "pvc-terminating")]
    #[strum(serialize = "pvc-terminating")]
    ClaimTerminating,
    /// A PVC differs from its template.
    #[serde(rename = "pvc-differs")]
    #[strum(serialize = "pvc-differs")]
    ClaimDiffers,
    /// A `volumeClaimTemplate` is smaller than its PVCs.
    TemplateSmaller,
    /// Orphaned PVCs: their ordinals are no longer in range.
    #[serde(rename = "pvc-orphaned")]
    #[strum(serialize = "pvc-orphaned")]
    ClaimsOrphaned,
    /// The expansion of a PVC has not finished.
    ResizePending,
    /// A PVC refers to a PV that does not exist.
    VolumeMissing,
    /// A PV is released: its PVC was deleted.
    VolumeReleased,
    /// An old PV was kept when its member was migrated.
    VolumeRetained,
    /// The primary has got a new PVC since an old PV was retained.
    VolumeLastCopy,
    /// A PV has failed.
    VolumeFailed,
    /// A PV in use was deleted.
    VolumeTerminating,
    /// A PV belongs to a deleted PVC of the same name.
    #[serde(rename = "volume-of-another-pvc")]
    #[strum(serialize = "volume-of-another-pvc")]
    VolumeOfAnotherClaim,
    /// Two PVs refer to the same directory or disk.
    VolumeLocationShared,
    /// The directory of a PV is named after the PVC of another member.
    VolumeDirectoryExchanged,
    /// A hostPath PV has no node affinity, and its pod can get another node.
    VolumeUnpinned,
    /// A volume cannot be attached to the node of its pod.
    VolumeNotAttached,
    /// A pod is on a node that its volume does not allow.
    VolumeOnOtherNode,
    /// A volume selects its node by a label that has another value there.
    VolumeLabelDiffers,
    /// A volume is almost full.
    VolumeFull,
    /// A volume is pinned to a node that does not exist.
    VolumeNodeGone,
    /// A volume is pinned to a node that is not ready.
    VolumeNodeNotReady,
    /// A volume is pinned to a cordoned node.
    VolumeNodeCordoned,
    /// A volume is pinned to a node that a migration has tainted.
    VolumeNodeTainted,
    /// A node is ready again, but still has the out-of-service taint.
    NodeOutOfService,
    /// The retention policy deletes PVCs on scale-down or deletion.
    PolicyDeletesData,
    /// A known database does not store its data on a PVC.
    #[serde(rename = "data-without-pvc")]
    #[strum(serialize = "data-without-pvc")]
    DataWithoutClaim,
    /// A server has started empty on a volume that was in use before.
    DataReplaced,
    /// A database has started on a new volume, and an older PVC of it is unused.
    #[serde(rename = "pvc-unused")]
    #[strum(serialize = "pvc-unused")]
    ClaimUnused,
    /// All volumes are in one zone.
    VolumesInOneZone,
    /// A pod is not scheduled, or has not started.
    PodPending,
    /// A pod is stuck terminating.
    PodStuckTerminating,
    /// The containers of a pod restart again and again.
    PodRestarting,
    /// A pod is running but not ready.
    PodNotReady,
    /// A pod with an ordinal's name does not belong to the StatefulSet.
    PodNotOwned,
    /// An ordinal has no pod.
    PodMissing,
    /// A pod still exists although its ordinal is out of range.
    PodOutOfRange,
    /// A rollout is stuck.
    RolloutStuck,
    /// The server of the pod template cannot open the data of the running ones.
    TemplateIncompatible,
    /// The next rollout begins with the primary.
    RolloutOrder,
    /// The partition of a rollout is still set.
    PartitionLeft,
    /// With `OnDelete`, pods must be deleted to get the new revision.
    OnDeletePending,
    /// The StatefulSet is terminating.
    SetDeleting,
    /// The controller has not observed the latest generation.
    ControllerBehind,
    /// The governing Service does not exist.
    ServiceMissing,
    /// The governing Service is not headless.
    ServiceNotHeadless,
    /// The governing Service selects no pod of the StatefulSet.
    ServiceSelectsNothing,
    /// A pod has no DNS name.
    NameMissing,
    /// A NetworkPolicy keeps the members from DNS or from each other.
    NetworkBlocked,
    /// Members do not reach each other, and a service mesh has put its proxy between them.
    SidecarInPath,
    /// No PDB protects the pods.
    PdbMissing,
    /// The PDB allows no disruption at the moment.
    PdbBlocks,
    /// A pod matches two PDBs, so it cannot be evicted.
    PdbsOverlap,
    /// An autoscaler changes `spec.replicas`.
    AutoscalerPresent,
    /// An autoscaler and another controller set different values of `spec.replicas`.
    AutoscalerConflict,
    /// An operator, or another controller, manages the StatefulSet.
    OwnedByOperator,
    /// Several members run on the same node.
    NodeShared,
    /// Several members run in the same zone.
    ZoneShared,
    /// Several servers use one data directory.
    DataDirectoryShared,
    /// The pods are servers with their own data, none of which replicates.
    IndependentServers,
    /// A member is a cluster of its own.
    SeparateCluster,
    /// A member accepts writes although another one was elected.
    StalePrimary,
    /// Writes are sent to a member that is down, and another one is the primary.
    FormerPrimary,
    /// The primary has older data than a replica.
    PrimaryBehind,
    /// Running members cannot reach each other.
    NetworkPartition,
    /// Members contact each other at addresses that they no longer have.
    AddressesChanged,
    /// More than one member accepts writes.
    TwoPrimaries,
    /// No member accepts writes.
    NoPrimary,
    /// A replica is not connected to its primary.
    ReplicaDisconnected,
    /// A member is on another timeline, or its data has diverged.
    TimelineDiverged,
    /// The lag of a replica exceeds the limit.
    LagHigh,
    /// Replay is paused on a replica.
    ReplayPaused,
    /// A replica is configured to apply changes with a delay.
    ReplayDelayed,
    /// A server has few or no connections left for clients.
    ConnectionsExhausted,
    /// Sessions have been waiting for a lock for a long time.
    SessionsBlocked,
    /// A server that works keeps logging or counting an error.
    ErrorsRepeat,
    /// A server rejects a password of its pod over the network.
    PasswordRejected,
    /// A server has little or no memory left for writes.
    MemoryExhausted,
    /// A server has few or no transaction IDs left.
    WraparoundNear,
    /// Indexes were built with another version of a collation than the image has.
    CollationChanged,
    /// Commits wait for synchronous standbys that are not connected.
    SyncStandbyMissing,
    /// Replication has stopped with an error.
    ReplicationBroken,
    /// A replica has skipped transactions, and will never get them.
    ReplicaIncomplete,
    /// A replica has transactions that the primary does not have.
    ErrantTransactions,
    /// A replica accepts writes from clients.
    ReplicaWritable,
    /// Semi-synchronous replication has fallen back to asynchronous.
    SemiSyncOff,
    /// Several servers have the same server ID.
    ServerIdShared,
    /// A replica has other settings, access rules, users or jobs than the primary.
    ConfigurationDiffers,
    /// A member has configuration changes that are not in effect.
    ConfigurationPending,
    /// An inactive replication slot retains WAL.
    SlotInactive,
    /// The primary lacks the replication slot of a replica.
    SlotMissing,
    /// The cluster has a member without a pod.
    MemberWithoutPod,
    /// A pod is running but is not a member of the cluster.
    PodWithoutMember,
    /// Other members report a member as down.
    MemberDown,
    /// Members are joining, leaving or moving, and data is being moved.
    MembersChanging,
    /// A member is running but accepts no requests.
    MemberNotServing,
    /// A member has raised an alarm.
    AlarmRaised,
    /// Members disagree about the schema.
    SchemaDisagreement,
    /// A member is deleting data that it no longer owns.
    CleanupRunning,
    /// Data is unavailable.
    DataUnserved,
    /// Shards are unassigned.
    ShardsUnassigned,
    /// Partitions have replicas that are not in sync.
    UnderReplicated,
    /// Replication is still throttled after a reassignment.
    ThrottleLeft,
    /// Data has only one copy.
    SingleCopy,
    /// Members are still excluded from data or votes.
    ExclusionLeft,
    /// The primary does not persist its data.
    PersistenceOff,
    /// A server failed to write to disk.
    PersistenceFails,
    /// Writes are refused because too few replicas are connected.
    MinReplicasUnmet,
    /// Too few sentinels can agree on a failover.
    SentinelQuorum,
    /// Sentinels list replicas or sentinels whose pods no longer exist.
    SentinelStale,
    /// A sentinel monitors another primary.
    SentinelWrongMaster,
    /// A sentinel cannot reach a primary that responds.
    SentinelDisconnected,
    /// Hash slots of the cluster are not served.
    SlotsUnserved,
    /// A Service or label routes writes to a replica.
    WritesToReplica,
    /// A Service for writes selects no ready pod, although there is a primary.
    WritesUnrouted,
    /// A connection pooler has paused its clients.
    PoolerPaused,
    /// A connection pooler or proxy does not lead to the primary.
    PoolerMisrouted,
    /// A lower `replicas` has removed the primary, or voters that the quorum needs.
    ScaledAway,
    /// A failed primary would start empty, and its replicas would resync from it.
    PrimaryRestartsEmpty,
    /// Automatic failover is paused.
    FailoverPaused,
    /// A switchover is scheduled.
    SwitchoverScheduled,
    /// WAL archiving fails, and WAL accumulates.
    ArchivingFails,
    /// WAL files on a member wait for the archive.
    ArchiveBacklog,
    /// The WAL archive may lack the last files of a former primary.
    ArchiveGap,
    /// The transactions on a primary are read-only by default.
    PrimaryReadOnly,
    /// Prepared transactions were neither committed nor rolled back.
    PreparedTransactions,
    /// An unfinished run has paused writes.
    WritesDown,
    /// A run of this program did not end.
    UnfinishedRun,
    /// An abandoned run has left a temporary change.
    RunLeftover,
    /// A former primary cannot start, until it rejoins as a replica or is rebuilt.
    MemberFenced,
    /// An engine did not respond.
    ProbeFailed,
    /// A server requires a login, and its container has no credentials.
    CredentialsMissing,
    /// A server runs, but cannot be queried without a setting.
    SettingMissing,
    /// Only the members report that several StatefulSets are one database.
    DatabaseUnconfirmed,
    /// The user lacks the permissions that a failover would need.
    FailoverForbidden,
    /// No member can be restarted, for a reason that no other finding shows.
    ChangesRefused,
    /// A resource could not be read.
    NotRead,
}

impl Code {
    /// Whether it warns of a future failure. Such findings follow those about a present one of the
    /// same severity.
    pub fn is_precaution(self) -> bool {
        matches!(
            self,
            Self::ClaimDiffers
                | Self::TemplateSmaller
                | Self::ClaimsOrphaned
                | Self::VolumeRetained
                | Self::VolumeDirectoryExchanged
                | Self::VolumeUnpinned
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
                | Self::ConfigurationDiffers
                | Self::ConfigurationPending
                | Self::ArchiveGap
                | Self::PersistenceOff
                | Self::FailoverForbidden
                | Self::ChangesRefused
                | Self::NotRead
        )
    }

    /// Whether it can end without a person: when a pod has started, a member has caught up, or a
    /// run has finished.
    pub fn may_pass(self) -> bool {
        matches!(
            self,
            Self::NodeNotReady
                | Self::ClaimPending
                | Self::ResizePending
                | Self::VolumeNotAttached
                | Self::PodPending
                | Self::PodStuckTerminating
                | Self::PodRestarting
                | Self::PodNotReady
                | Self::PodMissing
                | Self::PodOutOfRange
                | Self::ControllerBehind
                | Self::NetworkPartition
                | Self::TwoPrimaries
                | Self::NoPrimary
                | Self::ReplicaDisconnected
                | Self::LagHigh
                | Self::SyncStandbyMissing
                | Self::MemberDown
                | Self::MembersChanging
                | Self::MemberNotServing
                | Self::SchemaDisagreement
                | Self::DataUnserved
                | Self::ShardsUnassigned
                | Self::UnderReplicated
                | Self::MinReplicasUnmet
                | Self::SentinelQuorum
                | Self::SentinelWrongMaster
                | Self::SentinelDisconnected
                | Self::SlotsUnserved
                | Self::WritesUnrouted
                | Self::WritesDown
                | Self::UnfinishedRun
                | Self::ProbeFailed
                | Self::NotRead
        )
    }
}

/// Distinguishes findings of one code that have other causes or remedies. Unlike the code, it is
/// not shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Variant {
    /// A pending PVC names no StorageClass, and there is no default one.
    NoDefaultClass,
    /// A pending PVC names a StorageClass that does not exist.
    UnknownClass,
    /// A volume is still attached to another node than that of its pod.
    AttachedElsewhere,
    /// A full volume is a directory on the disk of its node.
    NodeDisk,
    /// A volume is full of binary logs.
    BinaryLogs,
    /// A volume is full of relay logs.
    RelayLogs,
    /// A volume is full of WAL.
    Wal,
    /// A volume is full of the append-only files of Redis, or a write to them has failed.
    AppendOnly,
    /// Only an event shows that the node of a pod is down, because nodes were not read.
    NodeReportedDown,
    /// Objects were not read because the user has permissions only in the namespace.
    OutsideNamespace,
    /// The only data node cannot hold the replicas of its shards.
    OnlyNode,
    /// The only copy of some data has a replica, which is down.
    ReplicaDown,
    /// A member has founded a cluster instead of joining the others.
    Founder,
    /// A member has done so with an empty volume, and the others still list its former self.
    StartedEmpty,
    /// The primaries are not known to have been one cluster: they may be independent servers.
    Independent,
    /// All members replicate from a server outside the database.
    ExternalSource,
    /// A member has the cluster ID of the primary, but another timeline.
    OtherTimeline,
    /// A member does not serve because it is not connected to a majority.
    NoMajority,
    /// The kubelet stops a container because of its liveness or startup probe.
    KilledByProbe,
    /// The volume of a pod is on the node of another member, which its anti-affinity excludes.
    SharedVolumeNode,
}
