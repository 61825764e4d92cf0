//! The result of the analysis of one StatefulSet, ready to be shown or serialised.

use std::borrow::Cow;

use serde::Serialize;

use crate::engines;
use crate::model::{
    ClaimName, Code, Database, Finding, Known, Lag, Namespace, NodeName, Objection, PodName, Recognised, Role,
    Sessions, Severity, SyncRule, SyncState, Uid, VolumeName, WorkloadName,
};

/// Everything that `status` shows about one StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The StatefulSet as a whole.
    pub head: Head,
    /// One row per ordinal that is in range or has a pod, sorted by ordinal.
    pub rows: Vec<Row>,
    /// Orphaned PVCs: those of ordinals outside the range.
    pub orphaned_claims: Vec<OrphanedClaim>,
    /// The findings: the causes, the most severe first, and then their consequences.
    pub findings: Vec<Finding>,
}

impl Report {
    /// The findings that no other finding explains.
    pub fn causes(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.is_cause())
    }

    /// The most important cause, unless it is only a note.
    pub fn first_problem(&self) -> Option<&Finding> {
        self.causes().next().filter(|finding| finding.severity != Severity::Note)
    }

    /// Whether every member is ready and was measured, and there is no warning. Unknown is not healthy.
    pub fn is_healthy(&self) -> bool {
        self.head.replicas > 0 && self.doubt().is_none() && self.rows.iter().all(Row::is_measured)
    }

    /// The first reason why it fails `--check`. Without a known engine there is nothing to measure, so ready pods are enough.
    pub fn doubt(&self) -> Option<String> {
        let Head { ready, replicas, alarm, engine, .. } = &self.head;
        let is_doubt = |finding: &&Finding| {
            finding.severity != Severity::Note
                || matches!(finding.code, Code::NotRead | Code::ProbeFailed | Code::CredentialsMissing)
        };
        if let Some(finding) = self.first_problem() {
            return Some(finding.summary().to_owned());
        }
        // What a probe could not measure matters more than a kind of object that was not read.
        if let Some(finding) = self.findings.iter().filter(is_doubt).min_by_key(|finding| finding.code == Code::NotRead)
        {
            return Some(finding.message.clone());
        }
        if ready != replicas || !alarm.is_empty() {
            return Some(format!("{alarm}{ready}/{replicas} ready"));
        }
        let unmeasured =
            self.rows.iter().find(|row| !engines::is_generic(&engine.engine) && row.role.value().is_none())?;
        Some(format!("the role of {} is unknown", unmeasured.pod))
    }

    /// Combines the reports of the StatefulSets of one database. The head has the name and the counts of the database; its other
    /// fields about a StatefulSet are those of the first one.
    ///
    /// # Panics
    /// If there is no report.
    pub fn of_database(reports: &[Self]) -> Cow<'_, Self> {
        let [first, _, ..] = reports else { return Cow::Borrowed(&reports[0]) };
        let findings = super::findings::of_database(reports.iter().flat_map(|report| &report.findings));
        let sum =
            |count: fn(&Head) -> u32| reports.iter().map(|report| count(&report.head)).fold(0, u32::saturating_add);
        let head = Head {
            name: first
                .head
                .database
                .as_ref()
                .map_or_else(|| first.head.name.clone(), |one| WorkloadName(one.name.clone())),
            replicas: sum(|head| head.replicas),
            ready: sum(|head| head.ready),
            ..first.head.clone()
        };
        let rows = reports.iter().flat_map(|report| report.rows.clone()).collect();
        let orphaned_claims = reports.iter().flat_map(|report| report.orphaned_claims.clone()).collect();
        Cow::Owned(Self { head, rows, orphaned_claims, findings })
    }
}

impl Head {
    /// The database in a sentence: `database/orders`, or `statefulset/db` if there is no other StatefulSet.
    pub fn database_display(&self) -> String {
        self.database
            .as_ref()
            .map_or_else(|| format!("statefulset/{}", self.name), |one| format!("database/{}", one.name))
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
    /// The database that it shares with other StatefulSets. Then roles, sessions and the verdict are those of the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<Database>,
    /// `spec.replicas`.
    pub replicas: u32,
    /// Ready pods, without those that are being removed.
    pub ready: u32,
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
    /// The timeline of the primary.
    pub timeline: Option<u32>,
    /// The rule for synchronous replication.
    pub sync: Option<SyncRule>,
    /// Sessions of all members together.
    pub sessions: Known<Sessions>,
    /// The governing Service.
    pub service: ServiceSummary,
    /// The StorageClasses of its volumes.
    pub classes: Vec<String>,
    /// Whether volumes are pinned to a node.
    pub pinned_to_nodes: Known<bool>,
    /// The PDBs that cover its pods.
    pub pdbs: Known<Vec<PdbSummary>>,
    /// Which pods are safe to stop now: "safe to stop: db-1 or db-2, one at a time".
    pub verdict: String,
    /// The start of the verdict if the database as a whole is in trouble: "NO PRIMARY; ".
    #[serde(skip)]
    pub alarm: String,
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
    pub switch: Option<String>,
    /// How to make an operator restart the members, if that is known.
    #[serde(skip)]
    pub restart: Option<String>,
    /// The field of an operator for the volumes, or the usual prefix of their Helm values.
    #[serde(skip)]
    pub volumes: Option<String>,
    /// Whether it reverts changes to the StatefulSet by itself.
    pub reverts: bool,
    /// Whether it is a deployment tool (Argo CD, Flux, Helm) and not an operator: its refusal can be overridden.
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
    /// Restarts of its containers.
    pub restarts: u32,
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
}

impl Row {
    /// Whether its role, its lag and all facts for `safe` are known. Some engines measure the lag only in bytes or only in time.
    fn is_measured(&self) -> bool {
        self.role.value().is_some()
            && self.lag.as_ref().is_none_or(|lag| lag.bytes.value().is_some() || lag.delay_ms.value().is_some())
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
    /// `Bound`, `Pending`, `Lost`, `Terminating`, or `Missing` if it does not exist.
    pub phase: String,
    /// Its PV.
    pub volume: Option<VolumeName>,
    /// Capacity in bytes; the requested size while it is not bound.
    pub size_bytes: Option<u64>,
    /// Used bytes.
    pub used_bytes: Known<u64>,
    /// Size of the file system in bytes, without reserved blocks. Differs from the PVC's size for directories on a node's disk.
    pub file_system_bytes: Option<u64>,
    /// Its StorageClass.
    pub class: Option<String>,
    /// Its access modes, abbreviated: `RWO`.
    pub access_modes: String,
    /// The reclaim policy of its PV.
    pub reclaim_policy: Option<String>,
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
