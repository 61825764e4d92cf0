//! What `status` knows of a run that did not end. A report stores it.

use serde::{Deserialize, Serialize};

use super::{ClaimName, NodeName, PodName, Uid, WayOut, WritePause, deserialize_name};

/// A run of this program that did not end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UnfinishedRun {
    /// The uid of its StatefulSet.
    pub workload: Uid,
    /// Its purpose and its state, as a fragment: "promote db-0 -> db-1 stopped at step 3 of 8".
    pub summary: String,
    /// Why it has stopped, or cannot be read. It may repeat the error of a server.
    pub reason: Option<String>,
    /// The steps that were started and that an undo would revert.
    pub changes: Vec<String>,
    /// The members that it stops, starts or gives another role.
    pub members: Vec<PodName>,
    /// The member that it stops for `debug`, or for the undo of that.
    pub debugged: Option<PodName>,
    /// The member at whose start it has stopped. `debug` may repair that one.
    pub not_started: Option<PodName>,
    /// The failed node without which it cannot continue, if it may be abandoned instead.
    pub awaited_node: Option<NodeName>,
    /// Whether `resume` is an alternative to the undo that it needs.
    pub may_resume: bool,
    /// Whether it changes the primary.
    pub moves_primary: bool,
    /// Set if it has paused writes, and has not resumed them.
    pub write_pause: Option<WritePause>,
    /// Whether a failover may start, and abandons it.
    pub yields_to_failover: bool,
    /// Set if this version cannot resume it.
    pub other_version: Option<Ending>,
    /// What it needs.
    pub state: RunState,
}

impl UnfinishedRun {
    /// A run of which nothing but its state is known.
    pub fn new(workload: Uid, summary: String, state: RunState) -> Self {
        Self {
            workload,
            summary,
            reason: None,
            changes: Vec::new(),
            members: Vec::new(),
            debugged: None,
            not_started: None,
            awaited_node: None,
            may_resume: false,
            moves_primary: false,
            write_pause: None,
            yields_to_failover: false,
            other_version: None,
            state,
        }
    }

    /// Its summary with its reason.
    pub fn evidence(&self) -> String {
        match &self.reason {
            Some(reason) => format!("{}: {reason}", self.summary),
            None => self.summary.clone(),
        }
    }
}

/// What can end the run of another version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Ending {
    /// Only a later version.
    Newer {
        /// The one that has started it; empty if that is unknown.
        #[serde(deserialize_with = "deserialize_name")]
        version: String,
    },
    /// An earlier build. This one can abandon it, unless a PVC is half replaced.
    Older {
        #[serde(deserialize_with = "deserialize_name")]
        commit: String,
        awaited_claim: Option<ClaimName>,
    },
}

/// Names the program that can read what a later version has stored.
pub fn newer_program(version: Option<&str>) -> String {
    let own = env!("CARGO_PKG_VERSION");
    match version.filter(|version| !version.is_empty() && *version != own) {
        Some(version) => format!("kubectl-stateful {version} or later (this is {own})"),
        None => format!("a later kubectl-stateful than this one ({own})"),
    }
}

/// The state of an [`UnfinishedRun`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum RunState {
    /// Its process holds the lock.
    Running,
    /// It has stopped, and should be completed.
    NeedsResume,
    /// It has stopped before a promotion, or cannot be completed, and should be reverted.
    NeedsUndo,
    /// Its next step can no longer succeed, and no undo leads past that.
    NeedsAbandon,
    /// It is an exchange whose primary fails on the promoted volumes, also after a `resume`.
    NeedsOldVolumes,
    /// It is a migration past its swap, and somebody has given the member its old volumes again.
    BackOnOldVolumes,
    /// It is a migration whose member has got another volume, because another user has deleted its
    /// PVC.
    NeedsOverride {
        /// The command that returns the member to its data.
        way_out: WayOut,
        volume: MigratedVolume,
    },
    /// It is a promotion that was abandoned, and no later one has removed its temporary settings.
    Abandoned {
        /// Whether the old primary must not start unchanged: the candidate may have been promoted,
        /// or has newer data.
        needs_fence: bool,
    },
    /// It is the latest change: a migration that was abandoned after it had evicted the primary.
    PrimaryEvicted,
}

impl RunState {
    /// Whether no other change of the database can start.
    pub fn blocks_changes(self) -> bool {
        !matches!(self, Self::Abandoned { .. } | Self::PrimaryEvicted)
    }
}

/// One of the two volumes of a migration, as `--volume` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "lowercase")]
pub enum MigratedVolume {
    Old,
    New,
}
