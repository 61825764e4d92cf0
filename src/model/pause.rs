//! Writes that an unfinished run has paused.

use serde::{Deserialize, Serialize};

use super::{NodeName, PodName, WorkloadName, deserialize_name};

/// A pause of writes that a journal shows. The members show whether it still lasts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WritePause {
    /// The StatefulSet that has the journal.
    pub set: WorkloadName,
    /// The ID of the run.
    #[serde(deserialize_with = "deserialize_name")]
    pub run: String,
    /// Whether the journal exists only on this machine.
    pub is_local: bool,
    /// The only member to which clients send writes, if the run does not redirect them.
    pub primary: Option<PodName>,
    pub way_out: WayOut,
    /// The failed node with the new volumes of the primary. The way out then leads to the old ones.
    pub lost_node: Option<NodeName>,
}

/// The direction in which a run leaves its pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum WayOut {
    Resume,
    Undo,
}

impl WayOut {
    pub fn subcommand(self) -> &'static str {
        match self {
            Self::Resume => "resume",
            Self::Undo => "undo",
        }
    }
}

/// Whether clients can write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writes {
    Work,
    Down,
    Unknown,
}

impl Writes {
    /// The statement with which errors and `status` begin; `None` if writes work.
    pub fn alarm(self) -> Option<&'static str> {
        match self {
            Self::Work => None,
            Self::Down => Some("writes are down"),
            Self::Unknown => Some("writes may be down"),
        }
    }
}
