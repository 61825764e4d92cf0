//! Every rule that can refuse a change, and what `--allow` gives up to override it.
//!
//! Refusals, the help of `--allow` and the book are made from this table. A rule is independent of
//! engines: the code that applies it adds what it has measured, and may state the rule more exactly
//! for its case.

use serde::{Deserialize, Serialize};

/// What a user gives up to override a rule. Each comment is its help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display, clap::ValueEnum)]
#[strum(serialize_all = "kebab-case")]
pub enum Allow {
    /// Clients may have to wait, or fail
    Downtime,
    /// Fewer copies or votes remain: the next failure may stop the database
    Redundancy,
    /// Data that the refusal names may be lost
    DataLoss,
    /// Members may end up with different data
    Consistency,
    /// A member may start as a second primary, or as a cluster of its own
    SplitBrain,
    /// A member whose role is unknown counts as a replica
    UnknownRole,
    /// A node without heartbeats counts as powered off
    NodeOff,
    /// A member may crash, or fail to start
    Crash,
    /// GitOps, Helm, an operator or an autoscaler may revert the change
    Revert,
    /// The member may get another node than the one given with --to
    Placement,
    /// A journal that may be forged can change other objects, or send credentials to another host
    ForeignJournal,
}

macro_rules! rules {
    ($($name:ident $(allow $allow:ident)?: $text:literal;)*) => {
        /// A reason for which a change can be refused. Its name is stable, for scripts.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize, strum::Display, strum::IntoStaticStr, strum::VariantArray)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(rename_all = "camelCase")]
        #[strum(serialize_all = "camelCase")]
        pub enum Rule {
            $($name,)*
        }

        impl Rule {
            /// Its name in JSON.
            pub fn code(self) -> &'static str {
                self.into()
            }

            /// What it demands, as a lower-case fragment.
            pub fn text(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }

            /// The word that overrides it; `None` if there is none.
            pub fn allow(self) -> Option<Allow> {
                match self {
                    $($(Self::$name => Some(Allow::$allow),)?)*
                    _ => None,
                }
            }
        }
    };
}

rules! {
    // What is known
    NotRead: "unknown counts as unsafe";
    NotObserved: "the revision of new pods must be known";
    NotQueried: "it may be a working primary";
    Unresponsive: "every member must respond";
    Changed: "the cluster must be as the plan has found it";
    Condition: "the conditions of a step must hold";

    // The request
    Unsupported: "the engine and the volumes must support the operation";
    Unverified: "untested operations need --unverified";
    OtherPod: "Kubernetes removes only the pods with the highest ordinals";
    ToZero: "scaling to zero must be requested explicitly";
    ExpectedPrimary: "the primary must be the expected one (--expected-primary)";

    // Other controllers
    Deleting: "it can no longer be changed";
    Owner: "the owner of the StatefulSet must not revert the change";
    Operator allow Revert: "an operator may react while a member is down";
    Gitops allow Revert: "GitOps or Helm must not revert the change";
    Autoscaler allow Revert: "an autoscaler would scale the StatefulSet again";
    Pdb: "the pod must be evicted";
    PdbKept allow Redundancy: "every PDB must still be satisfied";

    // Templates
    Rollout: "all pods must have the same revision";
    Canary allow Crash: "the new revision must not harm other members";
    OldNames allow Downtime: "the members must find each other; with an override, no pod restarts \
        now, and replication stops during the upgrade";
    Resources: "CPU and memory must be resizable in place";
    LessMemory allow Crash: "the server does not release its buffers or its heap";

    // The health of the members
    NotReady: "all remaining members must be ready";
    MovedUnready allow Downtime: "only a ready member can be migrated";
    AlreadyDown: "a member that is down cannot be stopped";
    LowerOrdinals: "the member must get a new pod";
    MemberDown: "all members must be ready and in sync first";
    MembersChanging: "members change one at a time";
    DataMoving: "no data may be on its way to another member";
    Health: "the cluster must be healthy";
    Allocation: "the cluster must be allowed to move data";
    Backup: "a restart would abort it";
    Clusters: "only members of one cluster are copies of each other";
    OtherServer: "every server in a pod must be removed from its cluster";
    Settings: "the settings of the servers must allow the operation";
    Seeds allow Crash: "a member must find the others when it starts";

    // Roles
    Primary allow Downtime: "without a switchover, there are no writes while the primary is down";
    PrimaryKept: "the primary cannot be removed: writes would stop, and the latest ones could be \
                  lost";
    NoPrimary: "a switchover needs a primary that responds";
    PrimaryUnready allow Downtime: "the primary must be ready while another member is down";
    TwoPrimaries: "only one member may be the primary: each may have writes that the others do not \
                   have";
    NotReplicated: "the pods must be one replicated database";
    NoReplica: "only a replica can be promoted";
    RoleUnknown: "a member with an unknown role may have the newest data";
    RoleUnconfirmed allow UnknownRole: "a member with an unknown role may accept writes";
    Upstream: "no server outside the database may be the primary";
    UpstreamUnknown allow UnknownRole: "the server that members replicate from must be known";
    Manager: "the failover manager must be able to promote the candidate";
    OtherManager: "no failover manager that cannot be asked may decide the roles";
    Replaced allow DataLoss: "they may promote another member while the primary is down, and then \
        discard what it accepts after its start";
    RoleKept: "a new pod must keep the role of its member: otherwise the old roles return, and \
               writes are lost";
    RoleUndeclared: "a new pod must keep the role of its member: otherwise the old roles return, \
                     and writes are lost";
    OwnPod: "without an exchange of volumes, roles and clients must follow a promotion";
    RoleReset allow SplitBrain: "its new pod must start with its data and its role";
    FormerPrimary allow SplitBrain: "there must be only one primary";
    Clients: "clients must reach the new primary";

    // Failover
    PrimaryResponds: "failover can lose data: it is only for a primary that does not respond";
    PrimaryRunning allow DataLoss: "a primary that still runs accepts writes after the data loss \
        was measured";
    Loss: "no more than --accept-loss may be lost";
    Unreachable allow DataLoss: "an unreachable replica may have newer data than the candidate; \
        this run does not fence it";
    Fence: "the member must not start again with its old volumes";
    NodeOff allow NodeOff: "a node that sends no heartbeats must be off";

    // Replication
    Replicating: "every replica must replicate from the primary";
    Login allow Downtime: "the replicas must be able to reconnect to a primary that restarts";
    LongStatement allow Downtime: "no statement may prolong the pause of writes";
    Cascade: "no member may replicate from a member that is removed";
    Lag: "the new primary must have caught up";
    ReplicaLag allow Redundancy: "a remaining replica must be up to date";
    Incomplete: "the new primary must have all data";
    History: "all members must have the history of the primary";
    ConfigurationUnread allow Consistency: "the new primary must get the settings of the old one";
    ConfigurationInactive allow Consistency: "the settings of the old primary must stay in effect";
    Diverged allow DataLoss: "a member that may have unreplicated transactions cannot be removed";
    Errant allow Consistency: "no replica may have transactions that the primary does not have";
    Filters allow Consistency: "the new primary and its replicas must have all data";
    Subscribers allow DataLoss: "the consumers of a log must keep their position";
    MissingTables allow DataLoss: "the new primary must have all databases, tables and rows";
    Unlogged allow DataLoss: "all tables must be replicated";
    Durability allow DataLoss: "the new primary must keep data as well as the old one";
    ArchiveKept allow DataLoss: "the new primary must continue the archive of the old one";
    Archive allow Downtime: "the primary must be able to shut down without waiting for its archive";

    // Copies and votes, while a member is down
    LastCopy allow Downtime: "all data must stay available";
    LastReplica allow Redundancy: "the primary must keep at least one replica";
    Quorum allow Downtime: "the voters must keep their quorum";
    InSync allow Downtime: "enough copies must stay in sync for writes";
    SyncStandby allow Downtime: "commits may hang while it is down";

    // Copies and votes, after a member is removed
    CopyKept: "another member must have a complete copy of the data";
    QuorumKept: "a majority of the remaining voters must be up";
    Tolerance allow Redundancy: "the remaining voters must survive the loss of one more";
    MinReplicas: "enough replicas must remain for writes";
    StillMember: "a member must be removed from its cluster before its pod is deleted";
    NoDrain allow DataLoss: "a member must be drained before it is removed";
    FreeSpace allow Crash: "the remaining members must have space for the data";

    // New and empty members
    Resync: "a member can start with empty volumes only if the other members have all its data and \
             resync it";
    NewCluster: "a new member must not start a cluster of its own";
    SelfJoin allow SplitBrain: "a new member must join the others";
    StaleVolume: "a member must be able to catch up from its old data";
    EmptyPrimary allow DataLoss: "it must start with all data; replicas would discard theirs";
    AllData allow DataLoss: "at least one member must keep the data";
    LostDisk allow DataLoss: "a member must start with its data";
    Ephemeral allow DataLoss: "only the data on PVCs outlasts a pod";
    DataPlace allow DataLoss: "a new pod must find the data of the old one";

    // Volumes and nodes
    Claim: "the PVC must be Bound";
    ClaimsDeleted: "PVCs are kept unless --delete-pvcs is set";
    Finalizer: "a PVC can be replaced only while it has no finalizer of another controller";
    Volume: "the PV must be Bound";
    SharedLocation: "each volume must have a directory or disk of its own";
    NamedDirectory allow DataLoss: "a directory that is named after its PVC must stay with it: a \
        new PVC of that name would share it with a running server";
    Class: "the StorageClass is needed to provision the new volume";
    Resize: "the PVC must not be resizing";
    Fit: "the data must fit into its volumes";
    Node: "the node of the member must be Ready";
    Target: "the node must be able to run the pod and use its volumes";
    Together allow Redundancy: "the database must survive the failure of any one node";
    OtherNode allow Placement: "the scheduler must have no other choice than --to";

    // Adoption
    InUse: "no other pod or member may use the volume";
    OtherNamespace: "a volume of another namespace must be named with that namespace";
    HostNames: "the data must work under the name of another member";
    Overwritten: "the member must start as the only primary: a resync would overwrite its data";
    ReplicaData allow Downtime: "the member must accept writes with the adopted data";
    OtherVolumes allow DataLoss: "no other volume may have a part of the replaced data";
    NoData: "the server must find one database that it can read";
    DataFiles allow Crash: "the server must be able to start with the files";

    // The preflight
    Admission: "the API server must accept every request of the plan and of its way back";
    Quota: "every ResourceQuota must have room for the objects of the plan";
    NextPod allow Crash: "the StatefulSet controller must be able to create the member's next pod";
    Room allow Crash: "a node that reaches the volumes of a member must have room for its pod";

    // Earlier runs
    Held: "a pod with the finalizer of an earlier run stays terminating when it is deleted";
    Irreversible: "a run cannot be undone after its point of no return";
    Journal allow ForeignJournal: "a journal from another machine may refer only to its own \
        StatefulSet";
    JournalNode: "a journal from another machine may use only the nodes of its database";
    NotPromoted allow UnknownRole: "no other member may have been promoted meanwhile";
    Restored allow DataLoss: "a copy must not replace data that the member has written since";
    HalfRestored allow DataLoss: "a member must not start on a mixture of old and new files";
    OldRole allow SplitBrain: "a member must not return to the volume of a primary";
    StaleData allow DataLoss: "the old primary must not restart with older data than its replicas";
}
