//! The effects with which a member gets an existing volume.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::effect::{pod_permissions, storage_permissions};
use super::{ObjectRef, Permission, Touch};
use crate::model::{ClaimName, Namespace, PodName, Uid};

/// The start of the name of a PVC that is restored from a snapshot.
pub const RESTORED_PREFIX: &str = "kubectl-stateful-restored-";

/// The name of the PVC that is restored from a snapshot.
pub fn restored_claim(snapshot: &ObjectRef) -> ClaimName {
    ClaimName(format!("{RESTORED_PREFIX}{}", snapshot.uid))
}

/// One change of an adoption.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Adoption {
    pub member: PodName,
    /// The PVC of the member.
    pub claim: ClaimName,
    pub stage: AdoptionStage,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum AdoptionStage {
    /// Creates the [`restored_claim`] of a `VolumeSnapshot`.
    Restore { snapshot: ObjectRef },
    /// Deletes that PVC.
    Discard { snapshot: ObjectRef },
    /// Binds a PV to a keeper of the member, and records its `claimRef` on the PV.
    Take {
        volume: ObjectRef,
        /// The namespace and the uid in its `claimRef` when the plan was made.
        namespace: Namespace,
        holder: Uid,
        /// Whether the pod that uses its PVC is deleted. Its next one waits for that PVC.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        stops_user: bool,
    },
    /// Restores the `claimRef` that this run has recorded, unless the member has the PV.
    Return { volume: ObjectRef },
    /// Holds and deletes whichever pod the member has. Done when that has ended.
    Stop,
    /// Replaces the PVC, and retains the PV `from`. A PVC that is not bound has no PV.
    Swap {
        from: Option<ObjectRef>,
        to: Option<ObjectRef>,
        /// The request of the new PVC.
        bytes: Option<u64>,
        /// Whether a step has found that `from` has only an empty database.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_empty: bool,
    },
}

/// The way in which a helper pod mounts a whole volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WholeVolume {
    pub claim: ClaimName,
    pub is_read_only: bool,
    /// Whether the pod runs as root instead of the `runAsUser` of the template (`--chown`).
    pub as_root: bool,
    /// `None` for the image of the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The images that follow if that one has no shell, in this order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spare_images: Vec<String>,
}

impl fmt::Display for Adoption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let member = &self.member;
        match &self.stage {
            AdoptionStage::Restore { snapshot } => {
                write!(f, "restore volumesnapshot/{} to a new PVC", snapshot.name)
            }
            AdoptionStage::Discard { snapshot } => {
                write!(f, "delete pvc/{}", restored_claim(snapshot))
            }
            AdoptionStage::Take {
                volume,
                stops_user: true,
                ..
            } => {
                write!(
                    f,
                    "bind pv/{} to a temporary PVC, and stop its user",
                    volume.name
                )
            }
            AdoptionStage::Take { volume, .. } => {
                write!(f, "bind pv/{} to a temporary PVC", volume.name)
            }
            AdoptionStage::Return { volume } => {
                write!(f, "restore the claimRef of pv/{}", volume.name)
            }
            AdoptionStage::Stop => write!(f, "stop {member}"),
            AdoptionStage::Swap { to: Some(to), .. } => {
                write!(f, "bind pvc/{} to pv/{}", self.claim, to.name)
            }
            AdoptionStage::Swap { to: None, .. } => write!(f, "unbind pvc/{}", self.claim),
        }
    }
}

impl Adoption {
    pub(super) fn touches(&self) -> Vec<Touch<'_>> {
        let volumes: Vec<&ObjectRef> = match &self.stage {
            AdoptionStage::Take { volume, .. } | AdoptionStage::Return { volume } => vec![volume],
            AdoptionStage::Swap { from, to, .. } => from.iter().chain(to).collect(),
            AdoptionStage::Restore { .. } | AdoptionStage::Discard { .. } | AdoptionStage::Stop => {
                Vec::new()
            }
        };
        let mut found = vec![Touch::Claim(self.claim.as_str())];
        for volume in volumes {
            found.push(Touch::Volume {
                name: &volume.name,
                claim: None,
            });
        }
        found
    }

    pub(super) fn permissions(&self) -> Vec<Permission> {
        let mut needed = pod_permissions(&["get", "list", "patch", "delete"]);
        needed.push(Permission::new("get", "apps", "statefulsets"));
        if self.stage != AdoptionStage::Stop {
            needed.extend(storage_permissions(&[
                "get", "list", "patch", "create", "delete",
            ]));
        }
        needed
    }
}
