//! Several runs for one command, each planned when the one before has finished.

use serde::{Deserialize, Serialize};

use super::{CopyOptions, RollingRestart, Strategy, VolumeChange};
use crate::model::{NodeName, PodName, Uid};

/// What remains to do after a run. Each run stores this, so `resume` needs only the latest journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Sequence {
    /// `restart`, `rollout`, and a change of all volumes.
    Rolling(RollingRestart),
    /// The migration of a member, after the switchover from it.
    Migration { pod: PodName, options: MigrateOptions },
    /// `migrate --off-node`.
    Evacuation(Evacuation),
}

/// The members that are still to leave a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Evacuation {
    pub node: NodeName,
    /// The member of this run. A switchover may give it another pod.
    pub current: PodName,
    /// The pods of the members after it.
    pub later: Vec<Uid>,
    pub all_namespaces: bool,
    pub options: MigrateOptions,
}

/// The flags of `migrate` that apply to each of its runs. Overrides do not: each plan needs its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MigrateOptions {
    pub to: Option<NodeName>,
    pub strategy: Strategy,
    pub volume: Option<VolumeChange>,
    pub copy: CopyOptions,
    pub engine: Option<String>,
    pub unverified: bool,
    pub snapshot: bool,
}

impl Sequence {
    /// The name of the operation.
    pub fn noun(&self) -> &'static str {
        match self {
            Self::Rolling(rolling) => rolling.kind.noun(),
            Self::Migration { .. } | Self::Evacuation(_) => "migration",
        }
    }

    /// What it names beyond the database of its run. The cluster cannot confirm that, so the journal must be trusted.
    pub fn foreign_part(&self) -> Option<&'static str> {
        let copy = match self {
            Self::Evacuation(evacuation) if !evacuation.later.is_empty() => return Some("other members of a node"),
            Self::Rolling(rolling) => &rolling.storage.as_ref()?.copy,
            Self::Migration { options, .. } | Self::Evacuation(Evacuation { options, .. }) => &options.copy,
        };
        copy.image.as_ref().map(|_| "an image for the copy pods")
    }
}
