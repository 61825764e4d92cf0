//! The effects of `debug`. The command of the user is not part of them: it may contain a secret,
//! and no other process may run it.

use serde::{Deserialize, Serialize};

use super::{Effect, ObjectRef, Permission, Plan, Progress, Run, Touch, Undo};
use crate::model::{ContainerName, PodName};

/// A member that is held, and the pod that takes its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DebugTarget {
    pub member: PodName,
    /// The container of the pod template whose user, variables and mounts the shell gets.
    pub container: ContainerName,
    /// `None` for the image of that container.
    pub image: Option<String>,
    /// The PVCs of the member.
    pub claims: Vec<ObjectRef>,
    /// Whether the copies of those PVCs are `VolumeSnapshots`.
    pub has_snapshots: bool,
    /// Whether the copies get the default StorageClass, because that of a PVC has no provisioner.
    pub uses_default_class: bool,
}

/// One effect of `debug`. Each can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum DebugStage {
    /// Copies the volumes to new PVCs.
    Save,
    /// Deletes those PVCs, if no shell was opened.
    Discard,
    /// Starts the helper pod for the shell.
    Open,
    /// Lasts until the shell or the command has ended.
    Shell,
    /// Overwrites the volumes with their copies. Unlike a replacement of the PVCs, that needs no
    /// rights on PVs.
    Restore,
}

impl DebugStage {
    pub(super) fn description(self, target: &DebugTarget) -> String {
        let claims = super::resize::claim_names(&target.claims);
        let member = &target.member;
        let image = match &target.image {
            Some(image) => format!(", with the image {image}"),
            None => String::new(),
        };
        match self {
            Self::Save if target.uses_default_class => {
                format!("copy {claims} to the default storage class{image}")
            }
            Self::Save => format!("copy {claims}{image}"),
            Self::Discard => format!("delete the copy of {claims}"),
            Self::Open => format!("start a helper pod like {member}, without the server{image}"),
            Self::Shell => "run your shell or command in the helper pod".to_owned(),
            Self::Restore => format!("restore {claims} from the copy{image}"),
        }
    }

    pub(super) fn permissions(self) -> Vec<Permission> {
        let mut needed = vec![
            Permission::new("get", "apps", "statefulsets"),
            Permission::new("create", "", "pods/exec"),
        ];
        needed.extend(["get", "create", "delete"].map(|verb| Permission::new(verb, "", "pods")));
        let verbs: &[&'static str] = match self {
            Self::Save | Self::Restore => &["get", "create", "patch"],
            Self::Discard => &["get", "delete"],
            Self::Open | Self::Shell => &["get"],
        };
        for verb in verbs {
            needed.push(Permission::new(verb, "", "persistentvolumeclaims"));
        }
        needed
    }
}

impl DebugTarget {
    pub fn effect(&self, stage: DebugStage) -> Effect {
        Effect::Debug {
            stage,
            target: Box::new(self.clone()),
        }
    }

    pub(super) fn touches(&self) -> Vec<Touch<'_>> {
        let claims = self.claims.iter().map(|claim| Touch::Claim(&claim.name));
        claims
            .chain(self.image.as_deref().map(Touch::Image))
            .collect()
    }
}

impl Effect {
    /// Whether the terminal belongs to the user while it runs.
    pub fn is_shell(&self) -> bool {
        matches!(
            self,
            Self::Debug {
                stage: DebugStage::Shell,
                ..
            }
        )
    }
}

impl Plan {
    /// Set for `debug`, and for an undo that restores or deletes its copy.
    pub fn debug_target(&self) -> Option<&DebugTarget> {
        for step in self.steps() {
            if let Effect::Debug { target, .. } = &step.effect {
                return Some(target);
            }
        }
        None
    }
}

impl Run {
    /// Set if a shell may have changed volumes that have a copy.
    pub fn restorable(&self) -> Option<&DebugTarget> {
        let index = self.plan.steps().position(|step| step.effect.is_shell())?;
        if self.progress(index) != Progress::Waiting
            && let Undo::Reverse(reversal) = &self.plan.step(index)?.undo
            && let Effect::Debug { target, .. } = &reversal.effect
        {
            return Some(target);
        }
        None
    }
}
