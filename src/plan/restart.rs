//! A rolling restart: several runs, each planned when the one before has finished.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ObjectRef, StorageChange, Timeout};
use crate::model::{PodName, WorkloadName};

/// The pods that a `restart` or a `rollout` replaces. Each of its runs stores this, so `resume` can
/// plan the remaining ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RollingRestart {
    /// The command.
    pub kind: RestartKind,
    /// The pods to replace. A pod is done when its uid no longer exists.
    pub pods: Vec<ObjectRef>,
    /// The revision of the template of each StatefulSet, to detect that another user or controller
    /// changes the template meanwhile.
    pub revisions: BTreeMap<WorkloadName, String>,
    /// The return to an earlier template (`--to-revision`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revert: Option<Revert>,
    /// Whether the new template has other commands or volume mounts. A declaration that pods keep
    /// their roles applies only to the old template.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changes_startup: bool,
    /// Whether the primary restarts without a switchover, because the preflight refuses that and
    /// the user allows the downtime.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_place: bool,
    /// The member that was promoted last, according to the journals. It matters only while that
    /// member is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_promoted: Option<PodName>,
    /// The change of the volumes for which pods are replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageChange>,
    /// The timeout of each step, if it is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_timeout: Option<Timeout>,
}

/// The return of a StatefulSet to an earlier template.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Revert {
    pub set: WorkloadName,
    /// The images of the containers in that template.
    pub images: Vec<String>,
    /// The later revisions with other images that no pod has any more. They may have changed the
    /// data.
    pub passed: Vec<String>,
    /// The revision of the template that is replaced first; `None` if that is done.
    pub from: Option<String>,
}

impl RollingRestart {
    /// What remains after the first run. A later `resume` must not replace the template again.
    pub fn remainder(&self) -> Self {
        Self {
            revert: self.revert.clone().map(|revert| Revert {
                from: None,
                ..revert
            }),
            ..self.clone()
        }
    }
}

/// The kinds of rolling restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum RestartKind {
    /// One member restarts with its revision. Other members may be down.
    Member,
    /// All members restart with their revisions.
    Database,
    /// The outdated members get the revision of their template.
    Rollout,
    /// Like `Rollout` for at most one member. The update strategy stays `OnDelete`.
    Canary,
    /// Volumes are expanded. Only the members restart whose file system does not grow while it is
    /// mounted.
    Expansion,
    /// The members restart on copies of their volumes, with another class or size.
    Migration,
}

impl RestartKind {
    /// Whether pods get another revision.
    pub fn is_rollout(self) -> bool {
        matches!(self, Self::Rollout | Self::Canary)
    }

    /// The name of the operation.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Member | Self::Database => "restart",
            Self::Rollout | Self::Canary => "rollout",
            Self::Expansion => "resize",
            Self::Migration => "migration",
        }
    }
}
