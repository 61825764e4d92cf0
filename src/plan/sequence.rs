//! Several runs for one command, each planned when the one before has finished.

use serde::{Deserialize, Serialize};

use super::{CopyOptions, RollingRestart, Strategy, VolumeChange};
use crate::model::{NodeName, PodName};

/// What remains to do after a run. Each run stores this, so `resume` needs only the latest journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Sequence {
    /// `restart`, `rollout`, and a change of all volumes.
    Rolling(RollingRestart),
    /// The migration of a member, after the switchover from it.
    Migration {
        pod: PodName,
        options: MigrateOptions,
    },
    /// The rebuild of the replicas that an adoption has fenced.
    Adoption { replicas: Vec<PodName> },
    /// `rebuild` of all fenced members.
    Rebuild { members: Vec<PodName> },
    /// `drain`. What remains follows from the state of the node.
    Drain(Drain),
}

/// The flags of `drain` that apply to each of its runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Drain {
    pub node: NodeName,
    /// Whether all namespaces are drained, or only the namespace of the run.
    pub all_namespaces: bool,
    /// Whether the data leaves the node too.
    pub for_good: bool,
    pub options: MigrateOptions,
}

/// The flags of `migrate` that apply to each of its runs. Overrides do not: each plan needs its
/// own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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
            Self::Migration { .. } => "migration",
            Self::Adoption { .. } => "adoption",
            Self::Rebuild { .. } => "rebuild",
            Self::Drain(_) => "drain",
        }
    }
}
