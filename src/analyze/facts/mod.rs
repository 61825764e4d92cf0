//! What is the case in a database, without any advice: the input of the findings, of the planner
//! and of `status`.

pub(super) mod context;
pub(super) mod copies;
pub(super) mod data_place;
pub(super) mod ephemeral;
pub(super) mod grouping;
pub(super) mod head;
pub(super) mod index;
pub(crate) mod kept;
pub(super) mod leadership;
pub(super) mod members;
mod neighbours;
pub mod outside;
pub(super) mod owners;
pub(crate) mod placement;
pub(crate) mod places;
pub mod poolers;
pub(super) mod reach;
pub(super) mod revisions;
pub(super) mod role_reset;
pub mod route;
pub(super) mod rows;
pub(crate) mod safety;
pub mod scheduling;
pub(super) mod separation;
pub(super) mod shared_files;
pub(super) mod state;
pub mod surroundings;
pub(super) mod unchecked;
pub(crate) mod unpinned;
pub mod unused;
pub mod upgrade;
pub(super) mod verdict;

pub use reach::{NodeIndex, Reach};

use serde::Serialize;

use crate::model::{
    ClaimName, Database, Finding, Known, Lag, Namespace, NodeName, Objection, PodName, Recognised,
    Role, Sessions, Subject, SyncRule, SyncState, Uid, VolumeName, WorkloadName,
};
use crate::phrase::Text;

/// What the analysis has found out about one StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    pub head: Head,
    /// One row per ordinal that is in range or has a pod, sorted by ordinal.
    pub rows: Vec<Row>,
    /// The PVCs of ordinals outside the range.
    pub orphaned_claims: Vec<OrphanedClaim>,
    /// One for each problem of each object, including those of the database as a whole.
    pub findings: Vec<Finding>,
}

impl Facts {
    /// The findings that no other finding explains.
    pub fn causes(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.is_cause())
    }
}

/// The StatefulSet as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Head {
    /// The namespace.
    pub namespace: Namespace,
    /// The name.
    pub name: WorkloadName,
    /// The uid.
    pub uid: Uid,
    /// The database that it shares with other StatefulSets. Then roles, sessions and the verdict
    /// are those of the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<Database>,
    /// `spec.replicas`.
    pub replicas: u32,
    /// Ready pods, without those that are being removed; `None` for a manifest, which has neither
    /// pods nor a status.
    pub ready: Option<u32>,
    /// The first ordinal.
    pub first_ordinal: u32,
    /// `OrderedReady` or `Parallel`.
    pub pod_management: String,
    /// `RollingUpdate`, `OnDelete` or the name of a newer strategy.
    pub update_strategy: String,
    /// The partition of a rolling update.
    pub partition: Option<u32>,
    /// `maxUnavailable` of a rolling update, as written.
    pub max_unavailable: Option<String>,
    /// The PVC retention policy when the StatefulSet is deleted: `Retain` or `Delete`.
    pub when_deleted: String,
    /// The PVC retention policy on scale-down: `Retain` or `Delete`.
    pub when_scaled: String,
    /// Progress of the rollout.
    pub rollout: Rollout,
    /// The revision of the current template.
    pub update_revision: String,
    /// The operator, deployment tool or chart that manages the StatefulSet.
    pub owner: Option<Owner>,
    /// The database engine, and how it was recognised.
    pub engine: Recognised,
    /// The engine's version.
    pub version: Known<String>,
    /// The members that accept writes; empty if all roles are known and there is no primary.
    pub primaries: Known<Vec<PodName>>,
    /// The state of the cluster as the engine reports it.
    pub cluster: Option<String>,
    /// When a failover manager will replace the primary, if that is about to happen.
    #[serde(skip)]
    pub automatic_failover: Option<String>,
    /// The timeline of the primary.
    pub timeline: Option<u32>,
    /// The rule for synchronous replication.
    pub sync: Option<SyncRule>,
    /// Sessions of all members together.
    pub sessions: Known<Sessions>,
    /// The governing Service.
    pub service: ServiceSummary,
    /// The ways of clients through connection poolers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(default))]
    pub poolers: Vec<String>,
    /// The StorageClasses of its volumes.
    pub classes: Vec<String>,
    /// Whether volumes are pinned to a node.
    pub pinned_to_nodes: Known<bool>,
    /// The PDBs that cover its pods.
    pub pdbs: Known<Vec<PdbSummary>>,
    /// The conditions of a healthy database that this engine or this storage does not show.
    pub unchecked: Vec<String>,
    /// Which pods are safe to stop now: "safe to stop: db-1 or db-2, one at a time".
    #[cfg_attr(test, schemars(with = "String"))]
    pub verdict: Assessment,
}

impl Head {
    /// Whether all pods in range are known to be ready.
    pub fn is_ready(&self) -> bool {
        self.ready >= Some(self.replicas)
    }

    /// "2/3", or "?/3".
    pub fn readiness(&self) -> String {
        format!(
            "{}/{}",
            self.ready
                .map_or_else(|| "?".to_owned(), |ready| ready.to_string()),
            self.replicas
        )
    }

    /// The subject of findings about the database as a whole.
    pub fn database_subject(&self) -> Subject {
        self.database.as_ref().map_or_else(
            || Subject::Set(self.name.clone()),
            |one| Subject::Database(one.name.clone()),
        )
    }
}

/// The state of a database in one line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assessment {
    /// The trouble of the database as a whole: "NO PRIMARY".
    pub alarm: Option<String>,
    /// "safe to stop: db-1 or db-2, one at a time", or why no pod is.
    pub safe_to_stop: String,
}

impl Assessment {
    /// A statement, after the alarm if there is one.
    pub fn with_alarm(&self, statement: &str) -> String {
        self.alarm.as_ref().map_or_else(
            || statement.to_owned(),
            |alarm| format!("{alarm}; {statement}"),
        )
    }
}

impl std::fmt::Display for Assessment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.with_alarm(&self.safe_to_stop))
    }
}

impl Serialize for Assessment {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Progress of a rollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", tag = "state")]
pub enum Rollout {
    /// Every pod has the update revision.
    Complete,
    /// Pods are being replaced.
    InProgress {
        /// Pods with the update revision.
        updated: u32,
    },
    /// A broken pod blocks it.
    Stuck {
        /// Pods with the update revision.
        updated: u32,
        /// The broken pod.
        pod: PodName,
    },
    /// It stops at a partition.
    Partitioned {
        /// Pods with the update revision.
        updated: u32,
        /// Ordinals below it, counted from the first ordinal, keep the old revision.
        partition: u32,
    },
    /// `OnDelete`: pods get the new revision only after they are deleted.
    WaitsForDeletion {
        /// Pods with the update revision.
        updated: u32,
    },
}

/// The operator, deployment tool or chart that manages a StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Owner {
    /// Its name: "Zalando postgres-operator", "Helm".
    pub title: String,
    /// How it was recognised: "label application=spilo".
    pub by: String,
    /// The setting to change instead of the StatefulSet: "numberOfInstances of postgresql/db".
    pub instead: Option<String>,
    /// Whether it refuses to scale down.
    pub only_grows: bool,
    /// How to switch the primary over, if it chooses the primary.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub switch: Option<Text>,
    /// How to make an operator restart the members, if that is known.
    #[serde(skip)]
    pub restart: Option<Text>,
    /// The field of an operator for the volumes, or the usual prefix of their Helm values.
    #[serde(skip)]
    pub volumes: Option<String>,
    /// Whether it reverts changes to the StatefulSet by itself.
    pub reverts: bool,
    /// Whether it is an operator that manages only the StatefulSet, and leaves its pods and PVCs
    /// alone.
    #[serde(skip)]
    pub leaves_pods: bool,
    /// Whether it is a deployment tool (Argo CD, Flux, Helm) and not an operator: its refusal can
    /// be overridden.
    pub is_gitops: bool,
}

/// The governing Service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ServiceSummary {
    /// Its name; empty if the StatefulSet has none.
    pub name: String,
    /// Number of pods in range whose DNS name resolves.
    pub resolved_names: Known<u32>,
}

/// A PDB that covers the pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PdbSummary {
    /// Its name.
    pub name: String,
    /// Number of pods that can be evicted now.
    pub disruptions_allowed: i32,
    /// `minAvailable 2` or `maxUnavailable 1`.
    pub rule: String,
}

/// One ordinal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Row {
    /// The ordinal.
    pub ordinal: u32,
    /// Whether it is in range; other pods are being removed.
    pub wanted: bool,
    /// Its pod's name.
    pub pod: PodName,
    /// The state of its pod.
    pub state: PodState,
    /// Its role in the cluster.
    pub role: Known<Role>,
    /// The state as the engine's own tools show it: `UN`, `dimr*`.
    pub shown_as: Option<String>,
    /// Its share of the data, where members have different parts of it.
    pub share: Option<String>,
    /// Whether commits wait for it.
    pub sync: Option<SyncState>,
    /// Its lag; `None` for members that do not replicate.
    pub lag: Option<Lag>,
    /// Its sessions.
    pub sessions: Known<Sessions>,
    /// Its PVCs, in the order of the templates.
    pub claims: Vec<RowClaim>,
    /// Its node.
    pub node: Option<NodeName>,
    /// The zone of that node.
    pub zone: Option<String>,
    /// The revision of its pod.
    pub revision: Option<String>,
    /// Restarts of its containers; `None` without a pod.
    pub restarts: Option<u32>,
    /// Its address.
    pub ip: Option<String>,
    /// Its DNS name; `None` if none resolves now.
    pub dns: Option<String>,
    /// Its replication position.
    pub position: Option<String>,
    /// Its timeline.
    pub timeline: Option<u32>,
    /// Whether it is safe to stop now.
    pub safe: Safe,
    /// All reasons against replacing its pod, also those that `safe` leaves out.
    #[serde(skip)]
    pub objections: Vec<Objection>,
    /// The names of the PDBs that cover it.
    #[serde(skip)]
    pub pdbs: Vec<String>,
}

impl Row {
    /// Whether its role, its lag and all facts for `safe` are known. Some engines measure the lag
    /// only in bytes or only in time.
    pub(crate) fn is_measured(&self) -> bool {
        self.role.value().is_some()
            && self
                .lag
                .as_ref()
                .is_none_or(|lag| lag.bytes.value().is_some() || lag.delay_ms.value().is_some())
            && (self.state != PodState::Ready || !self.objections.iter().any(Objection::is_unknown))
    }
}

/// Whether all members are peers, so that there is no primary.
pub fn is_peer_cluster(rows: &[Row]) -> bool {
    Role::are_peers(rows.iter().filter_map(|row| row.role.value().copied()))
}

/// The state of an ordinal's pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", tag = "state", content = "why")]
pub enum PodState {
    /// Ready.
    Ready,
    /// Running but not ready, with the reason.
    NotReady(String),
    /// Not scheduled, or its containers have not started, with the reason.
    Pending(String),
    /// Being deleted.
    Terminating,
    /// Terminated permanently, with the reason.
    Failed(String),
    /// It does not exist.
    Missing,
    /// Pods could not be read, with the reason.
    Unknown(String),
}

/// A PVC of an ordinal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RowClaim {
    /// Its name.
    pub name: ClaimName,
    /// `Bound`, `Pending`, `Lost`, `Terminating`, `Fenced` if it is `Lost` on purpose, or `Missing`
    /// if it does not exist.
    pub phase: String,
    /// Its PV.
    pub volume: Option<VolumeName>,
    /// Capacity in bytes; the requested size while it is not bound.
    pub size_bytes: Option<u64>,
    /// Used bytes.
    pub used_bytes: Known<u64>,
    /// Size of the file system in bytes, without reserved blocks. Differs from the PVC's size for
    /// directories on a node's disk.
    pub file_system_bytes: Option<u64>,
    /// Its StorageClass.
    pub class: Option<String>,
    /// Its access modes, abbreviated: `RWO`.
    pub access_modes: String,
    /// The reclaim policy of its PV.
    pub reclaim_policy: Option<String>,
}

impl RowClaim {
    /// Whether it has never had a volume, and so has no data.
    pub fn is_unbound(&self) -> bool {
        self.volume.is_none() && ["Missing", "Pending"].contains(&self.phase.as_str())
    }
}

/// An orphaned PVC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OrphanedClaim {
    /// The ordinal it belonged to.
    pub ordinal: u32,
    /// The PVC.
    pub claim: RowClaim,
    /// The node that its volume is pinned to.
    pub node: Option<NodeName>,
    /// A pod that uses it nevertheless.
    pub used_by: Option<PodName>,
}

/// Whether an ordinal is safe to stop now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", tag = "answer", content = "blockers")]
pub enum Safe {
    /// Safe.
    Yes,
    /// Not safe, with all reasons.
    No(Vec<Objection>),
    /// Required facts are unknown; counts as unsafe.
    Unknown(Vec<Objection>),
}
