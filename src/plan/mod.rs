//! The data model of every change: plans, steps, checks, effects, and the journal of a run.
//!
//! ```text
//! Plan  = Phase, Phase, ...        a value: shown, compared, stored and executed as it is
//! Phase = Step, Step, ...          with their invariants, and the rules for a failure or an undo
//! Step  = requires -> effect -> ensures, with an undo and a timeout
//! Run   = Plan + Entries           the content of the journal: the progress of a plan
//! ```
//!
//! This module does no I/O. The same value is printed by a dry run, approved by a person, stored in
//! the journal and executed: there is no separate code path for dry runs.

mod account;
mod adoption;
mod amend;
mod check;
mod debug;
mod decisions;
mod downtime;
mod early_route;
mod effect;
mod event;
mod footprint;
mod losses;
mod operation;
mod origin;
mod pause;
mod permission;
mod phase;
mod pod_creation;
mod reads;
mod recreation;
mod relocation;
mod resize;
mod restart;
mod run;
mod sequence;
mod step;
mod stored;
mod summary;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::model::{
    Accepted, DataPlace, Meta, Namespace, NodeName, Overrides, PodName, Rule, Uid, Workload,
    WorkloadName, deserialize_name,
};
use crate::phrase::Text;
pub use account::Account;
pub use adoption::{Adoption, AdoptionStage, RESTORED_PREFIX, WholeVolume, restored_claim};
pub use check::{
    Check, ClaimIs, EarlierFiles, EngineCheck, HelperIs, MemberIs, NodeIs, PodIs, RolesHave,
    RouteIs, SafeTo, SetHas, VolumeIs,
};
pub use debug::{DebugStage, DebugTarget};
pub use downtime::{DowntimeStage, NextNode, Omission, Returns, StoppedMember};
pub use early_route::{EarlyRoute, RouteStage};
pub use effect::{
    AppliedWhen, BoundVolume, Effect, EndpointTarget, HELPER_INPUT, HelperPod, HelperVolumes,
    Process, Rebinding, ReboundClaim,
};
pub use event::{Amount, Event};
pub use footprint::{Footprint, NodeUse, Touch, touches};
pub use operation::Operation;
pub use origin::{Origin, is_word, quote_author};
pub use pause::{Pause, Paused};
pub use permission::{
    Permission, ask_for_cluster_role, ask_for_nodes_role, ask_for_pods_role, ask_for_volumes_role,
    role_to_ask_for,
};
pub use phase::{OnFailure, OnInterruption, Outage, Phase, UndoRules};
pub use reads::RequiredReads;
pub use recreation::{
    BRIDGE_LABEL, FieldChange, HeadlessService, RecreateStage, Recreation, Reselection,
    SelectorKind, SelectorPlace, SetChange,
};
pub use relocation::{
    NewVolume, RelocatedClaim, Relocation, RelocationNode, Stage, Strategy, VolumeChoice,
};
pub use resize::{
    AccessMode, CopyOptions, ResizeEffect, Resized, Resources, StorageChange, VolumeChange,
};
pub use restart::{RestartKind, Revert, RollingRestart};
pub use run::{JournalEntry, JournalEvent, Progress, ROLES_KNOWN_FOR, Run, RunStatus};
pub use sequence::{Drain, MigrateOptions, Sequence};
pub use step::{Reversal, Step, Timeout, Undo, When};
pub use stored::{NewerFormat, Outcome, Unreadable};
pub use summary::{Comparison, Consequences, Estimate, Summary};

/// The number of the shape in which plans and their entries are stored. `conversion` reads the
/// earlier ones.
pub const FORMAT: u32 = 8;

/// Why a failover that has not fenced the failed primary cannot continue after an interruption.
pub const OUTDATED_DATA_LOSS: &str = "the failed primary was not stopped, and may have accepted \
    writes since the data loss was measured";

/// The ID of a run: the time at which its plan was made, as `20261121-093015`, and a suffix that
/// makes it unique within a second.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct RunId(#[serde(deserialize_with = "deserialize_name")] pub String);

impl std::fmt::Display for RunId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(&self.0)
    }
}

/// A reference to one object: names can be reused, uids cannot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ObjectRef {
    /// The object's name, for people.
    #[serde(deserialize_with = "deserialize_name")]
    pub name: String,
    /// The object's uid.
    pub uid: Uid,
}

impl ObjectRef {
    /// Refers to an object.
    pub fn of(meta: &Meta) -> Self {
        Self {
            name: meta.name.clone(),
            uid: meta.uid.clone(),
        }
    }
}

/// The StatefulSet that a plan changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WorkloadRef {
    pub namespace: Namespace,
    pub name: WorkloadName,
    pub uid: Uid,
}

impl WorkloadRef {
    /// Refers to a StatefulSet.
    pub fn of(set: &Workload) -> Self {
        Self {
            namespace: set.meta.namespace.clone(),
            name: set.name(),
            uid: set.meta.uid.clone(),
        }
    }

    /// Refers to the StatefulSet that stands for a PVC without one.
    pub fn of_claim(namespace: &Namespace, claim: &str) -> Self {
        Self {
            namespace: namespace.clone(),
            name: WorkloadName::for_claim(claim),
            uid: crate::model::standalone_uid(namespace, claim),
        }
    }
}

/// The purpose of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, strum::VariantNames)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub enum Goal {
    /// Scale down.
    ScaleDown {
        /// Replicas before.
        from: u32,
        /// Replicas after.
        to: u32,
    },
    /// Scale up.
    ScaleUp {
        /// Replicas before.
        from: u32,
        /// Replicas after.
        to: u32,
    },
    /// Promote another member.
    Promote {
        /// The old primary; `None` for a repair, which replaces no primary.
        from: Option<PodName>,
        /// The new primary.
        to: PodName,
        /// Whether it is a failover, which discards the unreplicated transactions of the old
        /// primary.
        failover: bool,
    },
    /// Give the primary the volumes of a replica, and that replica the volumes of the primary.
    Exchange {
        primary: PodName,
        candidate: PodName,
        /// Whether it is a failover, which discards the unreplicated transactions on the volumes of
        /// the primary.
        failover: bool,
    },
    /// Make the leader step down, so that the others elect one.
    StepDown { pod: PodName },
    /// Make a member the leader of all its shards.
    LeadShards { pod: PodName },
    /// Read the positions of the members of a cluster without a majority whose servers do not run.
    ReadPositions,
    /// Start a cluster that has lost its quorum again, from the data of one member.
    Recover { from: PodName },
    /// Migrate a member to another node.
    Migrate {
        pod: PodName,
        /// The source node.
        from: NodeName,
        /// The target node; `None` if the scheduler chooses it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<NodeName>,
        /// Whether it starts with empty volumes and resyncs from the other members.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        empty: bool,
    },
    /// Read the volume of a member, and the one that it is to adopt.
    Inspect { pod: PodName },
    /// Start a member with the data on an existing volume.
    Adopt { pod: PodName },
    /// Delete the old volumes that migrations and rebuilds have kept.
    Cleanup,
    /// Replace the pod of a member.
    Restart { pod: PodName },
    /// Stop a member for a shell on its volumes.
    Debug { pod: PodName },
    /// Keep new pods off a node that is drained.
    Cordon { node: NodeName },
    /// Stop a member on a cordoned node.
    Evict {
        pod: PodName,
        /// Whether it starts on another node. Otherwise it is down until its own is uncordoned.
        moves: bool,
    },
    /// Keep the controller from replacing pods, or let it do so again.
    Rollout {
        /// Whether the update strategy is `OnDelete` afterwards.
        frozen: bool,
    },
    /// Change sizes without replacing a pod.
    Resize(Resized),
    /// Take snapshots of volumes before another run.
    Snapshot,
    /// Undo another run.
    Undo {
        /// The run that is undone.
        of: RunId,
    },
}

impl Goal {
    /// The members that it stops, starts or gives another role.
    pub fn members(&self, set: &Workload) -> Vec<PodName> {
        match self {
            Self::ScaleDown {
                from: more,
                to: fewer,
            }
            | Self::ScaleUp {
                from: fewer,
                to: more,
            } => {
                // A stored run may have any number.
                (*fewer..*more)
                    .take(1000)
                    .map(|index| set.pod_name(set.first_ordinal.saturating_add(index)))
                    .collect()
            }
            Self::Promote { from, to, .. } => from.iter().chain([to]).cloned().collect(),
            Self::Exchange {
                primary, candidate, ..
            } => vec![primary.clone(), candidate.clone()],
            Self::ReadPositions | Self::Recover { .. } => set
                .ordinals()
                .take(crate::model::MAX_MEMBERS)
                .map(|ordinal| set.pod_name(ordinal))
                .collect(),
            Self::StepDown { pod }
            | Self::LeadShards { pod }
            | Self::Adopt { pod }
            | Self::Migrate { pod, .. }
            | Self::Restart { pod }
            | Self::Debug { pod }
            | Self::Evict { pod, .. } => vec![pod.clone()],
            Self::Cleanup
            | Self::Inspect { .. }
            | Self::Cordon { .. }
            | Self::Rollout { .. }
            | Self::Resize(_)
            | Self::Snapshot
            | Self::Undo { .. } => Vec::new(),
        }
    }

    pub fn is_failover(&self) -> bool {
        matches!(
            self,
            Self::Promote { failover: true, .. } | Self::Exchange { failover: true, .. }
        )
    }

    /// The member that is the primary after a promotion; `None` for other goals.
    pub fn new_primary(&self) -> Option<&PodName> {
        if let Self::Promote { to: primary, .. } | Self::Exchange { primary, .. } = self {
            Some(primary)
        } else {
            None
        }
    }
}

impl std::fmt::Display for Goal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::ScaleDown { from, to } => write!(f, "scale-down {from} -> {to}"),
            Self::ScaleUp { from, to } => write!(f, "scale-up {from} -> {to}"),
            Self::Promote { from, to, failover } => {
                let word = if *failover { "failover" } else { "promote" };
                match from {
                    Some(from) => write!(f, "{word} {from} -> {to}"),
                    None => write!(f, "repair replication from {to}"),
                }
            }
            Self::Migrate {
                pod,
                from,
                to: Some(to),
                empty,
            } => {
                let word = if *empty { "rebuild" } else { "migrate" };
                if from == to {
                    write!(f, "{word} {pod} on {to}")
                } else {
                    write!(f, "{word} {pod} {from} -> {to}")
                }
            }
            Self::Migrate {
                pod,
                to: None,
                empty: true,
                ..
            } => write!(f, "rebuild {pod}"),
            Self::Migrate {
                pod,
                from,
                to: None,
                ..
            } => write!(f, "migrate {pod} off {from}"),
            Self::Exchange {
                primary,
                candidate,
                failover,
            } => {
                write!(
                    f,
                    "{} {primary} <-> {candidate}",
                    if *failover { "failover" } else { "promote" }
                )
            }
            Self::StepDown { pod } => write!(f, "step down {pod}"),
            Self::LeadShards { pod } => write!(f, "promote {pod} in its shards"),
            Self::Inspect { pod } => write!(f, "read volumes for {pod}"),
            Self::Adopt { pod } => write!(f, "adopt data for {pod}"),
            Self::ReadPositions => write!(f, "read positions"),
            Self::Recover { from } => write!(f, "recover from {from}"),
            Self::Cleanup => write!(f, "cleanup"),
            Self::Restart { pod } => write!(f, "restart {pod}"),
            Self::Debug { pod } => write!(f, "debug {pod}"),
            Self::Cordon { node } => write!(f, "cordon {node}"),
            Self::Evict { pod, moves: true } => write!(f, "move {pod}"),
            Self::Evict { pod, moves: false } => write!(f, "stop {pod}"),
            Self::Rollout { frozen: true } => write!(f, "freeze rollout"),
            Self::Rollout { frozen: false } => write!(f, "end rollout"),
            Self::Resize(Resized::Volumes) => write!(f, "expand volumes"),
            Self::Resize(Resized::Template) => write!(f, "recreate StatefulSet"),
            Self::Resize(Resized::Containers) => write!(f, "resize containers"),
            Self::Snapshot => write!(f, "snapshot volumes"),
            Self::Undo { of } => write!(f, "undo {of}"),
        }
    }
}

/// A risk that the user accepts by typing a word instead of `y`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Confirmation {
    /// The statement that the user confirms: "unreplicated transactions on db-0 are lost".
    pub statement: String,
    pub word: String,
    /// Whether the user confirms that a node is powered off. `--yes` replaces such a confirmation
    /// only together with `--allow node-off`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_about_node_off: bool,
}

/// A former primary that does not run after a promotion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DownMember {
    pub pod: PodName,
    /// The node that is down or cordoned, if that is the reason.
    pub node: Option<NodeName>,
    #[serde(default)]
    pub is_cordoned: bool,
    /// Whether the member is fenced. If not, a failover manager makes it a replica when it returns.
    pub is_fenced: bool,
}

/// A replica that accepts writes, as in charts that make none read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WritableReplica {
    pub pod: PodName,
    /// The Services that select it.
    pub services: Vec<String>,
}

/// All steps of a change, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// [`FORMAT`].
    pub format: u32,
    /// The format of a stored plan that was converted without its checks and scripts. Such a plan
    /// is never executed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub converted_from: Option<u32>,
    /// The run that the plan is for.
    pub id: RunId,
    /// Stored, so that the local copy of a plan that was made from a foreign one proves nothing. A
    /// stored `Own` counts only on this machine's disk.
    #[serde(default, skip_serializing_if = "phase::is_default")]
    pub origin: Origin,
    /// When it was made.
    pub made_at: Timestamp,
    /// Its purpose.
    pub goal: Goal,
    pub workload: WorkloadRef,
    /// The other StatefulSets of its database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<WorkloadRef>,
    /// The name of the engine that evaluates the engine's checks.
    pub engine: String,
    /// The container in which to run the engine's probes (`--container`).
    pub container: Option<String>,
    /// The timeout of a probe during a step, if the user has set one (`--probe-timeout`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe_timeout: Option<Timeout>,
    /// The maximum lag of an up-to-date replica, in bytes (`--max-lag`).
    pub max_lag_bytes: u64,
    /// The objections that `--allow` has overridden. No other objection is overridden during the
    /// run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<Accepted>,
    /// Whether its operation was never tested on a real cluster of the engine (`--unverified`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unverified: bool,
    /// The volume on which a migrated member continues, if the user has chosen one (`--volume`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeChoice>,
    /// The method and its cost; empty if the steps are enough.
    #[serde(default, skip_serializing_if = "phase::is_default")]
    pub summary: Summary,
    /// The ways in which the database behaves differently afterwards. Every screen that asks for
    /// a confirmation shows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
    /// Notes for people: which PVCs are kept, what cannot be undone.
    pub notes: Vec<Text>,
    /// The notes that matter only after the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cleanup_notes: Vec<Text>,
    /// The notes of the way back from an exchange that has promoted its candidate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub way_back_notes: Vec<Text>,
    /// Notes that apply only until the run has finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interim_notes: Vec<Text>,
    /// The risks that the user must accept, by typing the word of the last one or by passing
    /// `--yes` with the corresponding flags.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub confirmations: Vec<Confirmation>,
    /// The longest time from the end of [`Self::stop_step`] to the end of the point of no return.
    /// After it, the run is undone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_downtime: Option<Timeout>,
    /// In a failover: since when the failed primary or its node is not ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_at: Option<Timestamp>,
    /// In a failover: the replicas that did not respond, or had diverged. The checks of the engine
    /// leave them out while that lasts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable: Vec<PodName>,
    /// The replicas that accepted writes before the run. For the others, that is a sign of a
    /// promotion by hand.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub writable_replicas: Vec<WritableReplica>,
    /// The former primaries that it does not let rejoin.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "absent")] // the key in stored journals and in `-o json`
    pub left_down: Vec<DownMember>,
    /// The member that it stops, and usually starts again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<StoppedMember>,
    /// The member whose next pod the plan and its undo may create, in the steps of
    /// [`Self::pod_created_in`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_create_pod: Option<PodName>,
    /// The PVCs of the members. They identify a member whose pod was replaced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<ObjectRef>,
    /// The other places in which the members have data, or may have it. [`Account`] tells what
    /// happens to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub places: Vec<DataPlace>,
    /// What continues after this run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_of: Option<Sequence>,
    pub phases: Vec<Phase>,
}

impl Plan {
    /// Finds the step with a stage of a migration.
    pub fn stage(&self, stage: Stage) -> Option<(usize, &Relocation)> {
        for (index, step) in self.steps().enumerate() {
            if let Effect::Relocate {
                stage: found,
                relocation,
            } = &step.effect
                && *found == stage
            {
                return Some((index, relocation.as_ref()));
            }
        }
        None
    }

    /// All StatefulSets of the database, its own first.
    pub fn statefulsets(&self) -> impl Iterator<Item = &WorkloadRef> + Clone {
        std::iter::once(&self.workload).chain(&self.others)
    }

    pub fn is_undo(&self) -> bool {
        matches!(self.goal, Goal::Undo { .. })
    }

    /// Whether it moves a volume of a member without a pod, or a PVC without a StatefulSet.
    pub fn moves_unused_volume(&self) -> bool {
        self.stage(Stage::Swap)
            .is_some_and(|(_, relocation)| relocation.is_absent)
    }

    /// Whether writes are down before it starts, so that nothing minor may block it.
    pub fn ends_outage(&self) -> bool {
        self.goal.is_failover()
            || matches!(
                self.goal,
                Goal::Promote { from: None, .. } | Goal::ReadPositions | Goal::Recover { .. }
            )
    }

    /// The member that is the primary after its promotion; `None` if it has none.
    pub fn new_primary(&self) -> Option<&PodName> {
        self.goal.new_primary()
    }

    /// The run that has created the temporary objects: for an undo, the run that it reverts.
    pub fn original_run(&self) -> &RunId {
        if let Goal::Undo { of } = &self.goal {
            of
        } else {
            &self.id
        }
    }

    /// The rolling restart that it is a part of.
    pub fn rolling(&self) -> Option<&RollingRestart> {
        if let Some(Sequence::Rolling(rolling)) = &self.part_of {
            Some(rolling)
        } else {
            None
        }
    }

    /// The drain that it is a part of.
    pub fn drain(&self) -> Option<&Drain> {
        if let Some(Sequence::Drain(drain)) = &self.part_of {
            Some(drain)
        } else {
            None
        }
    }

    /// The steps that give a member other volumes.
    pub fn rebindings(&self) -> impl Iterator<Item = (usize, &Rebinding)> {
        self.steps().enumerate().filter_map(|(index, step)| {
            if let Effect::Rebind(rebinding) = &step.effect {
                Some((index, rebinding.as_ref()))
            } else {
                None
            }
        })
    }

    /// The stages of an adoption, with the numbers of their steps.
    pub fn adoption_stages(&self) -> impl Iterator<Item = (usize, &AdoptionStage)> {
        self.steps().enumerate().filter_map(|(index, step)| {
            if let Effect::Adopt(adoption) = &step.effect {
                Some((index, &adoption.stage))
            } else {
                None
            }
        })
    }

    /// Whether it deletes the pod of a member.
    pub fn deletes_pod(&self, member: &PodName) -> bool {
        self.steps().any(|step| step.effect.deletes_pod(member))
    }

    /// The members that it fences, each with the index of that step.
    pub fn fences(&self) -> impl Iterator<Item = (usize, &PodName)> {
        self.steps().enumerate().filter_map(|(index, step)| {
            let Effect::Fence { member, fenced, .. } = &step.effect else {
                return None;
            };
            fenced.then_some((index, member))
        })
    }

    /// Whether it replaces its StatefulSet with one that has another uid.
    pub fn is_recreation(&self) -> bool {
        self.recreation().is_some()
    }

    /// That replacement.
    pub fn recreation(&self) -> Option<&Recreation> {
        self.steps().find_map(|step| {
            if let Effect::Resize(ResizeEffect::Recreate(RecreateStage::Replace, planned)) =
                &step.effect
            {
                Some(planned.as_ref())
            } else {
                None
            }
        })
    }

    /// Creates an empty plan for the same database, with the same settings and origin.
    pub fn sibling(&self, id: RunId, goal: Goal) -> Self {
        Self {
            format: FORMAT,
            id,
            goal,
            phases: Vec::new(),
            accepted: Vec::new(),
            unverified: false,
            volume: None,
            summary: Summary::default(),
            notes: Vec::new(),
            confirmations: Vec::new(),
            max_downtime: None,
            failed_at: None,
            caveats: Vec::new(),
            cleanup_notes: Vec::new(),
            way_back_notes: Vec::new(),
            interim_notes: Vec::new(),
            unreachable: Vec::new(),
            left_down: Vec::new(),
            stopped: None,
            part_of: None,
            ..self.clone()
        }
    }

    /// Creates the plan of its undo, still without steps.
    pub fn empty_undo(&self, id: RunId, now: Timestamp) -> Self {
        let of = self.id.clone();
        Self {
            made_at: now,
            ..self.sibling(id, Goal::Undo { of })
        }
    }

    /// Whether it lists an objection under this rule as overridden.
    pub fn accepts(&self, rule: Rule) -> bool {
        self.overrides().allows(rule)
    }

    /// The overrides for the checks of its steps.
    pub fn overrides(&self) -> Overrides {
        Overrides::Shown(self.accepted.clone())
    }

    /// Marks the plan as approved.
    pub fn approve(self, _consent: Consent) -> Approved {
        Approved {
            plan: self,
            covers_undo: true,
        }
    }
}

/// The approval of a plan that was shown. Only a prompt, `--yes` and tests create one.
#[derive(Clone, Copy, Debug)]
pub enum Consent {
    /// Confirmed at the prompt.
    Prompt,
    /// Confirmed on the command line (`--yes`).
    Flag,
    /// Confirmed when the run was started; now it is resumed.
    Earlier,
}

/// A plan that was shown and approved. Nothing else is executed.
#[derive(Clone, Debug)]
pub struct Approved {
    plan: Plan,
    covers_undo: bool,
}

impl Approved {
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Whether a run that stops may be undone without another question.
    pub fn covers_undo(&self) -> bool {
        self.covers_undo
    }

    pub fn without_undo(self) -> Self {
        Self {
            covers_undo: false,
            ..self
        }
    }
}
