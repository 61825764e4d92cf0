//! The state that an engine reports of its members: roles, lag, sessions.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Code, Configuration, Finding, Known, Objection, Obstacle, Part, PodName, Workload};

/// The detected engine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Recognised {
    /// The engine's identifier, as in `--engine`.
    pub engine: String,
    /// The engine's display name.
    pub title: String,
    /// How it was detected, as a fragment: "image postgres:15", "--engine", "annotation
    /// kubectl-stateful.io/engine".
    pub by: String,
    /// Whether ports are the only evidence.
    #[serde(skip)]
    pub is_by_ports: bool,
}

/// The state that an engine reports of its members at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Topology {
    /// The server's version.
    pub version: Known<String>,
    /// Whether no member accepts writes, none will by itself, and the engine can start the cluster
    /// from one member.
    #[serde(skip)]
    pub has_lost_majority: bool,
    /// Set if the pods are not one database. The analysis sets it, because it also depends on their
    /// volumes and Services.
    #[serde(skip)]
    pub separation: Option<Separation>,
    /// One member for every pod of the database, in the order of ordinals.
    pub members: Vec<Member>,
    /// Who decides the roles. The analysis sets it, because it also depends on the pod templates.
    #[serde(skip)]
    pub authority: Authority,
    /// The rule for synchronous replication, if the engine has one.
    pub sync: Option<SyncRule>,
    /// Replication slots, where the engine has them.
    pub slots: Vec<Slot>,
    /// Members without a pod in this database, by the engine's name.
    pub members_without_pod: Known<Vec<String>>,
    /// The IDs by which the engine's own commands remove members, by the engine's names of these
    /// members.
    pub member_ids: BTreeMap<String, String>,
    /// The names or addresses in the engine's own list of members, if [`Self::members_without_pod`]
    /// omits those that are up.
    pub listed_hosts: Vec<String>,
    /// The primary outside this database that all members replicate from, by the engine's name.
    pub upstream: Option<String>,
    /// The name of the product, if several products share one engine.
    pub title: Option<String>,
    /// A summary of the cluster in the engine's terms: "cluster logs green, elected master es-1".
    pub cluster: Option<String>,
    /// Set while a failover manager is about to replace a primary that does not respond: a sentence
    /// that says when.
    #[serde(skip)]
    pub automatic_failover: Option<String>,
    /// The data and the votes that members share. The same part may be listed as each of its
    /// members reports it.
    #[serde(skip)]
    pub parts: Vec<Part>,
    /// Reasons not to take a member down that do not follow from the copies of a part. Each is
    /// `about` its member.
    pub objections: Vec<Objection>,
    /// Engine-specific findings.
    pub findings: Vec<Finding>,
}

/// Why the pods of a StatefulSet are not one replicated database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Separation {
    /// Each server has its own data, and shows no trace of replication.
    Independent,
    /// The servers write the same files on this PVC.
    SharedDirectory(super::ClaimName),
}

/// An unused data directory on the volume of a server, from before the server's own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OlderDirectory {
    pub path: String,
    /// When the directory of the server was created.
    pub replaced: jiff::Timestamp,
}

impl OlderDirectory {
    /// Reads the result of `older_directory.sh`.
    pub fn parse(text: &str) -> Option<Self> {
        let (seconds, path) = text.split_once(':')?;
        Some(Self {
            path: crate::phrase::name_or_quote(path),
            replaced: jiff::Timestamp::from_second(seconds.parse().ok()?).ok()?,
        })
    }
}

/// Who decides the roles of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authority {
    /// A pod template sets them at every start.
    Template(RoleVariable),
    /// Each member keeps its role on its volume, as far as is known.
    DataDirectory,
    /// A failover manager: Patroni, Sentinel, Redis Cluster, Group Replication. A template may
    /// still set the role with which a pod starts.
    Manager(Option<RoleVariable>),
    /// The members elect their primary or leader.
    Election,
    /// All members are equal.
    Nobody,
    /// The engine is unknown, or no member has responded.
    Unknown,
}

/// A variable by which an image sets the role of its member, as those of Bitnami do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleVariable {
    pub set: super::WorkloadName,
    pub name: String,
}

impl Topology {
    /// Creates a topology in which everything is unknown for the same reason.
    pub fn unknown(pods: impl IntoIterator<Item = PodName>, why: &str) -> Self {
        Self {
            version: Known::unknown(why),
            members: pods
                .into_iter()
                .map(|pod| Member::unknown(pod, why))
                .collect(),
            authority: Authority::Unknown,
            has_lost_majority: false,
            separation: None,
            sync: None,
            slots: Vec::new(),
            members_without_pod: Known::unknown(why),
            member_ids: BTreeMap::new(),
            listed_hosts: Vec::new(),
            upstream: None,
            title: None,
            cluster: None,
            automatic_failover: None,
            parts: Vec::new(),
            objections: Vec::new(),
            findings: Vec::new(),
        }
    }

    /// Returns the member of a pod.
    pub fn member(&self, pod: &PodName) -> Option<&Member> {
        // Within one StatefulSet, this is the order of the ordinals.
        fn order(pod: &PodName) -> (usize, &str) {
            (pod.as_str().len(), pod.as_str())
        }
        let members = &self.members;
        match members.binary_search_by_key(&order(pod), |member| order(&member.pod)) {
            Ok(position) => members.get(position),
            Err(_) => members.iter().find(|member| member.pod == *pod),
        }
    }

    /// The role of a member in the word of its engine; `None` if it is unknown.
    pub fn role_word(&self, pod: &PodName) -> Option<&str> {
        let member = self.member(pod)?;
        Some(match (member.role.value()?, &member.shown_as) {
            (Role::Peer, Some(word)) => word,
            (Role::Peer, None) if member.is_leader => "leader",
            (role, _) => role.word(),
        })
    }

    /// The configuration of a member, if it is known.
    pub fn configuration_of(&self, pod: &PodName) -> Option<&Configuration> {
        self.member(pod)?.configuration.as_ref()?.value()
    }

    /// The engine's finding of a kind about the member of a pod.
    pub fn finding_about(&self, pod: &PodName, code: Code) -> Option<&Finding> {
        self.findings
            .iter()
            .find(|one| one.code == code && one.subject.is_pod(pod))
    }

    /// Whether a member is configured to apply changes with a delay. No plan waits for it.
    pub fn is_delayed(&self, pod: &PodName) -> bool {
        self.finding_about(pod, Code::ReplayDelayed).is_some()
    }

    /// Whether an unknown primary seems to be down, and a replica could replace it. A server that
    /// cannot be queried may be well, and one that still sends changes is running.
    pub fn suggests_failover(&self) -> bool {
        let is_doubtful = |member: &Member| {
            member.obstacle.is_some() || member.rejects_login || member.receives_from_primary()
        };
        let is_replica = |member: &Member| member.role == Known::Value(Role::Replica);
        self.members.iter().any(is_replica) && !self.members.iter().any(is_doubtful)
    }

    /// Whether the role of a pod's member is known.
    pub fn has_role(&self, pod: &PodName) -> bool {
        self.member(pod)
            .is_some_and(|member| member.role.value().is_some())
    }

    /// Whether there is one primary, which nothing replaces or demotes by itself.
    pub fn has_manual_roles(&self) -> bool {
        matches!(
            self.authority,
            Authority::Template(_) | Authority::DataDirectory
        )
    }

    /// Whether a failover manager decides who accepts writes, so that an old primary may start
    /// again at any time.
    pub fn has_failover_manager(&self) -> bool {
        matches!(self.authority, Authority::Manager(_))
    }

    /// Whether all members are equal: such a cluster has no primary and needs none.
    pub fn is_peer_cluster(&self) -> bool {
        Role::are_peers(
            self.members
                .iter()
                .filter_map(|member| member.role.value().copied()),
        )
    }

    /// Whether the members have the data of different clusters.
    pub fn has_several_clusters(&self) -> bool {
        let mut ids = self
            .members
            .iter()
            .filter_map(|member| member.system_id.as_ref());
        ids.next()
            .is_some_and(|first| ids.any(|other| other != first))
    }

    /// Whether different clusters make it unknown which members are copies of each other. In one
    /// StatefulSet with a primary, that decides.
    pub fn has_unrelated_members(&self, workload: &Workload) -> bool {
        (workload.database.is_some() || self.is_peer_cluster()) && self.has_several_clusters()
    }

    /// Whether each server is a database of its own.
    pub fn has_independent_servers(&self) -> bool {
        self.separation == Some(Separation::Independent)
    }

    /// The members that are the primary, or the leader of their peers.
    pub fn leaders(&self) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(|member| member.is_leader || member.role == Known::Value(Role::Primary))
    }

    /// The members that accept writes.
    pub fn serving(&self) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(|member| matches!(member.role, Known::Value(Role::Primary | Role::Peer)))
    }

    /// The members that report the primary role.
    pub fn primaries(&self) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(|member| member.role == Known::Value(Role::Primary))
    }
}

/// The state of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Member {
    pub pod: PodName,
    /// The engine's name of the member, if it differs from the pod's.
    pub name: Option<String>,
    pub role: Known<Role>,
    /// Why its server could not be queried, if that is why its role is unknown. The server may be
    /// well.
    #[serde(skip)]
    pub obstacle: Option<Obstacle>,
    /// Whether its role is unknown because its server has rejected the login, and so is running.
    #[serde(skip)]
    pub rejects_login: bool,
    /// Whether it is the elected leader of peers. Stopping it causes an election.
    pub is_leader: bool,
    /// Its state in the engine's own tools, in one word: `UN` in a ring, `dimr` for the roles of a
    /// node.
    pub shown_as: Option<String>,
    /// Its part of the data, if members have different parts: "4 shards".
    pub share: Option<String>,
    /// Its replication lag; `None` if it has none by definition, like a primary.
    pub lag: Option<Lag>,
    /// Whether it receives changes now; `None` if it does not replicate from another member.
    pub receiving: Option<Known<bool>>,
    /// The host from which it is configured to replicate, also while it is disconnected; `None` if
    /// the engine does not report one.
    pub source: Option<String>,
    /// Whether its source is another replica, so that its connection shows nothing about a primary.
    #[serde(skip)]
    pub is_cascading: bool,
    /// Whether a server responds at its source that has another history than the primary.
    pub has_foreign_source: bool,
    /// The engine's name of its replication state: "streaming", "in archive recovery".
    pub replication: Option<String>,
    /// Whether `replication` also quotes an error of the server.
    #[serde(skip)]
    pub has_replication_error: bool,
    /// Whether replay is paused.
    pub replay_paused: bool,
    /// Whether it is a delayed replica that connects to the primary, and follows its timeline, only
    /// once it has applied the changes that it has.
    #[serde(skip)]
    pub awaits_delay: bool,
    /// Why it lacks changes whatever its lag is, as a predicate: "has replication filters".
    pub incomplete: Option<String>,
    /// Its timeline or term.
    pub timeline: Option<u32>,
    /// Its replication position, as the engine writes it.
    pub position: Option<String>,
    /// The ID of the history in which `position` counts, if that is not `system_id`.
    #[serde(skip)]
    pub history_id: Option<String>,
    /// The number of its keys, if the engine counts them.
    #[serde(skip)]
    pub keys: Option<u64>,
    /// For one of several primaries: the data that the others lack, as the object of a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unshared: Option<String>,
    /// Whether commits wait for it; `None` for a primary, or if the engine has no synchronous
    /// replication.
    pub sync: Option<SyncState>,
    /// Its state that does not replicate; `None` if that was not queried.
    #[serde(skip)]
    pub configuration: Option<Known<Configuration>>,
    /// How its rows compare with the primary's rows; `None` if they were not compared.
    #[serde(skip)]
    pub rows: Option<super::RowComparison>,
    /// Its client sessions.
    pub sessions: Known<Sessions>,
    /// `None` if the engine reports no limit.
    #[serde(skip)]
    pub connections: Option<Connections>,
    /// The writes that it has refused as a replica since its start; 0 if it does not count them.
    #[serde(skip)]
    pub refused_writes: u64,
    /// The identifier of its data: members of one cluster have the same.
    pub system_id: Option<String>,
    /// The directory of its data, if the server reports that.
    #[serde(skip)]
    pub data_directory: Option<String>,
    /// The directories elsewhere that have a part of its data, such as its WAL or a tablespace.
    #[serde(skip)]
    pub linked_directories: Vec<String>,
    /// The file to which it saves its data, if it serves that from memory.
    #[serde(skip)]
    pub snapshot_file: Option<String>,
    #[serde(skip)]
    pub older_directory: Option<OlderDirectory>,
    /// Whether it shows no trace of replication, as a source or as a replica.
    #[serde(skip)]
    pub is_standalone: bool,
    /// When its data was initialised, if the identifier of that has a time.
    #[serde(skip)]
    pub initialised: Option<jiff::Timestamp>,
    /// The replication slot that it uses on the primary.
    pub slot: Option<String>,
    /// The members that replicate from it, by the engine's names; `None` if unknown.
    pub followers: Option<Vec<String>>,
    /// The name of each follower with the address of its connection, if the server reports one
    /// that is not of a sidecar. A follower chooses its name, but not that address.
    #[serde(skip)]
    pub follower_addresses: Vec<(String, String)>,
    /// The connected readers of its binary log that are no members.
    #[serde(skip)]
    pub consumers: Vec<Consumer>,
    /// Whether it stores data; arbiters and coordinating nodes do not.
    pub stores_data: Known<bool>,
    /// Whether it is known to have no data at present.
    #[serde(skip)]
    pub is_empty: bool,
    /// Whether it has neither data nor a vote any more. Engines whose members are removed manually
    /// report this.
    pub is_removed: Known<bool>,
}

impl Member {
    /// Whether it receives changes from a server that is not known to be a replica.
    pub fn receives_from_primary(&self) -> bool {
        self.receiving == Some(Known::Value(true)) && !self.is_cascading
    }

    /// The directory in which its server keeps its data.
    pub fn directory(&self) -> Option<&str> {
        match &self.snapshot_file {
            Some(file) => std::path::Path::new(file).parent()?.to_str(),
            None => self.data_directory.as_deref(),
        }
    }

    /// Creates a member whose state is unknown.
    pub fn unknown(pod: PodName, why: &str) -> Self {
        Self {
            pod,
            name: None,
            role: Known::unknown(why),
            obstacle: None,
            rejects_login: false,
            is_leader: false,
            shown_as: None,
            share: None,
            lag: None,
            receiving: None,
            source: None,
            is_cascading: false,
            has_foreign_source: false,
            replication: None,
            has_replication_error: false,
            replay_paused: false,
            awaits_delay: false,
            incomplete: None,
            timeline: None,
            position: None,
            history_id: None,
            keys: None,
            unshared: None,
            sync: None,
            configuration: None,
            rows: None,
            sessions: Known::unknown(why),
            connections: None,
            refused_writes: 0,
            system_id: None,
            data_directory: None,
            linked_directories: Vec::new(),
            snapshot_file: None,
            older_directory: None,
            is_standalone: false,
            initialised: None,
            slot: None,
            followers: None,
            follower_addresses: Vec::new(),
            consumers: Vec::new(),
            stores_data: Known::Value(true),
            is_empty: false,
            is_removed: Known::unknown(why),
        }
    }
}

/// The role of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::IntoStaticStr)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "kebab-case")]
pub enum Role {
    /// Accepts writes.
    Primary,
    /// Replicates from another member.
    Replica,
    /// The primary of a standby cluster: it replicates from another cluster and is read-only.
    StandbyLeader,
    /// One of several equal members. Each accepts writes for all data, or for its own part.
    Peer,
    /// Is running but takes no part in the cluster (decommissioned, drained, without a master).
    /// Accepts no writes.
    Detached,
}

impl Role {
    /// Whether the known roles are those of a cluster of equal members. Detached members occur in
    /// every kind of cluster, so they only count if there is no other role.
    pub fn are_peers(roles: impl Iterator<Item = Self>) -> bool {
        let roles: Vec<Self> = roles.collect();
        let has = |expected: &[Self]| roles.iter().any(|role| expected.contains(role));
        has(&[Self::Peer])
            || has(&[Self::Detached]) && !has(&[Self::Primary, Self::Replica, Self::StandbyLeader])
    }

    /// The name of the role on screens.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// The replication lag of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Lag {
    /// The amount of changes that it has not applied yet, in bytes.
    pub bytes: Known<u64>,
    /// The age of the latest change that it has applied, in milliseconds; zero if it has applied
    /// everything.
    pub delay_ms: Known<u64>,
    /// Whether replication positions are timestamps, so that the delay covers all missing changes.
    #[serde(skip)]
    is_by_timestamps: bool,
}

impl Lag {
    /// The lag of a replica that has applied everything.
    pub const NONE: Self = Self::new(Known::Value(0), Known::Value(0));

    /// The delay up to which such a replica counts as up to date: the default of MongoDB's flow
    /// control.
    const MAX_DELAY_MS: u64 = 10_000;

    pub const fn new(bytes: Known<u64>, delay_ms: Known<u64>) -> Self {
        Self {
            bytes,
            delay_ms,
            is_by_timestamps: false,
        }
    }

    pub fn unknown(why: impl Into<String>) -> Self {
        let unknown = Known::unknown(why);
        Self::new(unknown.clone(), unknown)
    }

    /// Creates a lag from the difference between the timestamps of the primary and the replica.
    pub fn of_timestamps(delay_ms: u64) -> Self {
        let bytes = Known::unknown("the engine reports lag only as time");
        Self {
            bytes,
            delay_ms: Known::Value(delay_ms),
            is_by_timestamps: true,
        }
    }

    /// Whether it was measured by timestamps, and is short. Other delays prove nothing: they omit
    /// changes that were not received yet.
    pub fn is_short_delay(&self) -> bool {
        self.is_by_timestamps
            && self
                .delay_ms
                .value()
                .is_some_and(|ms| *ms <= Self::MAX_DELAY_MS)
    }
}

/// Whether commits wait for a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum SyncState {
    /// Commits do not wait for it.
    Async,
    /// It would become synchronous if another standby failed.
    Potential,
    /// Every commit waits for it.
    Sync,
    /// Commits wait for a number of standbys, and it is one of them.
    Quorum,
}

/// The rule for synchronous replication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SyncRule {
    /// The setting as it is written in the engine's configuration.
    pub setting: String,
    /// The number of standbys that must confirm a commit.
    pub wanted: u32,
    /// The number of standbys that confirm commits now.
    pub confirming: Known<u32>,
}

impl SyncRule {
    /// The number of confirming replicas, if it is known to be too low for a commit.
    pub fn too_few(&self) -> Option<u32> {
        self.confirming
            .value()
            .copied()
            .filter(|confirming| *confirming < self.wanted)
    }
}

/// The number of client sessions by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Sessions {
    /// Executing a query.
    pub active: u32,
    /// Idle, outside a transaction.
    pub idle: u32,
    /// Idle in a transaction: they hold locks and delay a switchover.
    pub idle_in_transaction: u32,
    /// In an unknown state: some engines only report the number of connections.
    pub unclassified: u32,
}

impl Sessions {
    /// The total number.
    pub fn total(self) -> u32 {
        self.active + self.idle + self.idle_in_transaction + self.unclassified
    }
}

/// The connections of a server, and their limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Connections {
    /// Those that count towards the limit, without the ones of this program.
    pub used: u32,
    /// The limit for ordinary users.
    pub limit: u32,
    /// The setting that raises the limit.
    pub setting: &'static str,
}

/// A reader of a binary log. Unlike the consumer of a [`Slot`], it keeps its position itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Consumer {
    /// Its user and host.
    pub name: String,
    pub positioning: Positioning,
}

/// How a [`Consumer`] requests its next transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Positioning {
    /// By file and offset, which are valid only for the data of one server.
    File,
    Unknown,
    Gtid,
}

/// A replication slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Slot {
    /// The member that has the slot.
    pub pod: PodName,
    pub name: String,
    /// The pod of the member that uses it, if known.
    pub reader: Option<PodName>,
    /// Whether it is a logical slot, which a promotion does not preserve by itself.
    pub logical: bool,
    /// Whether it is in use.
    pub active: bool,
    /// Whether only a rebuild needs it, which drops it at its end.
    #[serde(skip)]
    pub is_of_rebuild: bool,
    /// The WAL that it retains, in bytes.
    pub retained_bytes: Option<u64>,
    /// The amount of WAL after which the slot is invalidated, in bytes; `None` if it never is.
    pub spare_bytes: Option<u64>,
    /// The engine's name of its state: "reserved", "extended", "lost".
    pub state: Option<String>,
}
