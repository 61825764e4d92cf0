//! The migration of a member and its volumes to another node, as data.

use serde::{Deserialize, Serialize};

use super::{BoundVolume, Effect, ObjectRef, Permission, Plan, RunId};
use crate::model::{
    ContainerName, NodeName, Objection, PodName, RELOCATION_TAINT, Rule, copy_claim_name,
    helper_pod_name, keeper_name, writer_pod_name,
};
use crate::phrase::{bytes, quantity};

/// How much of a smaller volume the data may fill. The file system needs some of it, and `status`
/// warns from 85%.
const MAX_PERCENT: u64 = 75;

/// How the volumes of a member are migrated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Strategy {
    /// Copy volumes that are pinned to a node, reattach the others
    #[default]
    Auto,
    /// Detach all volumes from the old node and attach them to the new one
    Reattach,
    /// Copy all volumes
    Copy,
    /// Copy all volumes while the member is down, for a driver that lets only one pod mount them
    Offline,
    /// Start with empty volumes and resync from the other members, if the engine supports it
    Rebuild,
}

/// The volume on which a migrated member continues, after it may have written to more than one. The
/// others are retained.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display, clap::ValueEnum,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "lowercase")]
pub enum VolumeChoice {
    /// The one from before the migration, without the data that it has written to another one
    Old,
    /// The copy, without the data that it has written since another user replaced its PVC
    New,
    /// The one that it got when another user replaced its PVC
    Current,
}

/// The migration of a member and its volumes to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent fields of stored journals"
)]
pub struct Relocation {
    pub member: PodName,
    pub source: RelocationNode,
    pub target: RelocationNode,
    /// The container in the StatefulSet's template whose settings the copy pods use.
    pub container: ContainerName,
    /// The image of the copy pods; `None` to use the container's image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The images that follow if that one has no shell, in this order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spare_images: Vec<String>,
    /// The PVCs whose volumes are copied, all of them together.
    pub claims: Vec<RelocatedClaim>,
    /// The bandwidth limit in bytes per second; `None` for no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// Whether both volumes are read completely and compared while the member is down.
    pub verify_all: bool,
    /// Whether nothing is copied: the new volumes are empty, and the member resyncs from the
    /// others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub empty: bool,
    /// Whether all is copied while the member is down, because only one pod may mount a volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_offline: bool,
    /// Whether the new volumes may be usable on other nodes than the target.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unpinned: bool,
    /// Whether the new volumes are on no node, so that no node has to be kept free for the member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_on_network: bool,
    /// The PVCs of the members whose data replaces that of this member when it starts. If one is
    /// lost, the old volumes may have the only copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<ObjectRef>,
    /// Whether the other members are not known to have all data of a member that is rebuilt.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_have_diverged: bool,
    /// Whether the member is a former primary that was fenced before its rebuild.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_fenced: bool,
    /// Whether the member is down already, so that a fence keeps it down instead of a hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_absent: bool,
}

impl Plan {
    /// Its relocation, if that [`Relocation::is_of_stopped_member`]. An undo has it too.
    pub fn stopped_member_copy(&self) -> Option<&Relocation> {
        self.steps().find_map(|step| {
            let Effect::Relocate { relocation, .. } = &step.effect else {
                return None;
            };
            relocation
                .is_of_stopped_member()
                .then_some(relocation.as_ref())
        })
    }
}

impl RunId {
    /// The key of the taint with which this run reserves a node for a member.
    pub fn relocation_taint(&self) -> String {
        format!("{RELOCATION_TAINT}{self}")
    }
}

/// A node and its architecture, which decides which binary runs there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RelocationNode {
    pub node: ObjectRef,
    /// The value of its label `kubernetes.io/arch`: `amd64`.
    pub architecture: String,
}

/// A PVC whose volume is copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RelocatedClaim {
    /// The name of the claim template, which is also the volume's name in the pod.
    pub template: String,
    /// The old PVC.
    pub claim: ObjectRef,
    /// The old PV.
    pub volume: ObjectRef,
    /// The original reclaim policy of the PV: `Delete`.
    pub policy: String,
    /// The size of the old volume or of its template, whichever is larger, in bytes.
    pub bytes: u64,
    /// The new volume, if it has another class or size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new: Option<NewVolume>,
}

/// A new volume that differs from the old one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NewVolume {
    /// Its StorageClass.
    pub class: String,
    /// Its size, in bytes.
    pub bytes: u64,
    /// Its only access mode; `None` if it has the modes of the old volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_mode: Option<super::AccessMode>,
    /// Whether that class has the reclaim policy `Retain`.
    pub is_retained: bool,
}

impl RelocatedClaim {
    /// Whether the old PV existed when the plan was made. Only a rebuild works without it.
    pub fn has_volume(&self) -> bool {
        !self.volume.uid.is_empty()
    }

    /// The size of the new volume, in bytes.
    pub fn new_bytes(&self) -> u64 {
        self.new.as_ref().map_or(self.bytes, |new| new.bytes)
    }

    /// The reclaim policy of the new volume: `Retain` if the old volume or the new class has it.
    pub fn new_policy(&self) -> &str {
        if self.new.as_ref().is_some_and(|new| new.is_retained) {
            "Retain"
        } else {
            &self.policy
        }
    }

    /// The name of the PVC that keeps the old volume.
    pub fn keeper_name(&self) -> String {
        keeper_name(&self.claim.name, &self.volume.name)
    }

    /// Refuses a new volume that is too small for this amount of data.
    pub fn check_fit(&self, used: u64) -> Option<Objection> {
        let size = self.new.as_ref()?.bytes;
        let percent = if size < self.bytes { MAX_PERCENT } else { 100 };
        let needed = (used / percent).saturating_mul(100);
        if needed <= size {
            return None;
        }
        let unit = if needed > 1 << 30 { 1 << 30 } else { 1 << 20 };
        let enough = quantity(needed.div_ceil(unit).saturating_mul(unit));
        let objection = Rule::Fit
            .permanent(format!(
                "pvc/{} has {} of data",
                self.claim.name,
                bytes(used)
            ))
            .requirement(format!("the data may fill {percent}% of {}", bytes(size)));
        Some(objection.fix(format!("pass at least --size {enough}")))
    }

    /// The name of the temporary PVC that provisions the new volume.
    pub fn copy_claim_name(&self) -> String {
        copy_claim_name(&self.claim.name, &self.claim.uid)
    }
}

impl Relocation {
    /// Whether the new volumes are created on the node of the old ones.
    pub fn is_in_place(&self) -> bool {
        self.source == self.target
    }

    /// Whether the target is tainted while the member is down.
    pub fn taints(&self) -> bool {
        !self.is_on_network && !self.is_of_stopped_member()
    }

    /// Whether it copies volumes that no pod uses, and starts none.
    pub fn is_of_stopped_member(&self) -> bool {
        self.is_absent && !self.empty
    }

    /// The old PVCs with their PVs.
    pub fn bound_volumes(&self) -> Vec<BoundVolume> {
        let bound = |relocated: &RelocatedClaim| BoundVolume {
            claim: relocated.claim.clone(),
            volume: relocated.volume.clone(),
        };
        self.claims.iter().map(bound).collect()
    }

    /// The node on which the member must start; `None` if its new volumes may be usable on others.
    pub fn required_node(&self) -> Option<NodeName> {
        if self.is_unpinned {
            return None;
        }
        Some(NodeName(self.target.node.name.clone()))
    }

    /// Whether a pod reads the old volumes in this stage.
    pub fn has_reader(&self, stage: Stage) -> bool {
        !self.empty && (!self.is_offline || stage == Stage::Finish)
    }

    /// The name of the pod that reads the old volumes.
    pub fn reader_pod(&self) -> String {
        format!("{}-source", helper_pod_name(&self.member))
    }

    /// The name of the pod that writes the new volumes.
    pub fn writer_pod(&self) -> String {
        writer_pod_name(&self.member)
    }

    fn claim_names(&self) -> String {
        let names: Vec<&str> = self
            .claims
            .iter()
            .map(|relocated| relocated.claim.name.as_str())
            .collect();
        names.join(", ")
    }
}

/// A stage of the migration.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::IntoStaticStr,
    strum::VariantNames,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// Sets the reclaim policy `Retain` on the old PVs.
    Protect,
    /// Restores their reclaim policy, if the member uses them.
    Unprotect,
    /// Creates the new volumes and the copy pods.
    Prepare,
    /// Deletes the copy pods, and the new volumes unless the member has used them.
    Discard,
    /// Copies the volumes repeatedly while the member runs, until few changes are left.
    Copy,
    /// Times a pass like the final one. Fails if the member would be down for too long.
    Measure,
    /// Cordons the source node, unless another user or controller has done so.
    Cordon,

    /// Uncordons the source node. If another user or controller has cordoned it, only until the
    /// member is scheduled there.
    AllowReturn,
    /// Copies the remaining changes and compares both sides.
    Finish,
    /// Deletes the pod that reads the old volumes, so that the member can mount them again.
    DeleteReader,
    /// Taints the target node, so that no other pod takes the place of the member, and deletes the
    /// pod and the PVCs that use the new volumes.
    Reserve,
    /// Removes that taint.
    Unreserve,
    /// Binds the PVCs to the new volumes, releases the member, and admits it to the target node.
    Swap,
    /// Binds the PVCs to the old volumes, unless they are bound to them already.
    SwapBack,
    /// Waits until the member is ready on its new volumes. Until then, all PVs keep the reclaim
    /// policy `Retain`.
    AwaitMember,
    /// Sets the original reclaim policy on the new PVs. The old PVs are bound to their keepers.
    Finalize,
}

impl Stage {
    pub fn description(self, relocation: &Relocation) -> String {
        let member = &relocation.member;
        let source = &relocation.source.node.name;
        let target = &relocation.target.node.name;
        let names = relocation.claim_names();
        let several = relocation.claims.len() > 1;
        let pluralize = |singular, plural| if several { plural } else { singular };
        let volume = pluralize("volume", "volumes");
        let old = pluralize("its old volume", "their old volumes");

        match self {
            Self::Protect => format!("set reclaim policy Retain on the {volume} of {names}"),
            Self::Unprotect => format!("restore the reclaim policy of the {volume} of {names}"),
            Self::Prepare if relocation.empty => {
                format!(
                    "create {} and a placeholder pod on {target}",
                    pluralize("an empty volume", "empty volumes")
                )
            }
            Self::Discard if relocation.empty => {
                format!(
                    "delete the placeholder pod, and the {volume} on {target} unless {member} has \
                     used {}",
                    pluralize("it", "them")
                )
            }
            Self::Prepare if relocation.is_offline => {
                format!(
                    "create {} on {target}, and the pod that writes the copy",
                    pluralize("a volume", "volumes")
                )
            }
            Self::Prepare => {
                format!(
                    "create {} on {target}, and two pods that copy the data",
                    pluralize("a volume", "volumes")
                )
            }
            Self::Discard => {
                format!("delete the copy pods, and the new PV unless {member} has used it")
            }
            Self::AwaitMember if relocation.is_unpinned => format!("wait for {member} to start"),
            Self::Finalize if relocation.is_unpinned => {
                format!("keep the old {volume}, no longer in use")
            }
            Self::Copy => format!("copy {names} to {target} while {member} runs"),
            Self::Measure => "copy the changes, and predict the downtime".to_owned(),
            Self::DeleteReader => format!("delete the pod that reads {names}"),
            Self::Finish if relocation.is_offline => {
                format!("copy {names} to {target}, and verify the copy")
            }
            Self::Reserve if !relocation.taints() => format!("unmount the new {volume}"),
            Self::Unreserve => format!("remove the taint from node/{target}"),
            Self::Cordon => format!("cordon node/{source}"),
            Self::AllowReturn => {
                format!(
                    "uncordon node/{source}, or let {member} pass another user's cordon \
                     (toleration or brief uncordon)"
                )
            }
            Self::Finish => "copy the remaining changes, and verify the copy".to_owned(),
            Self::Swap if relocation.is_of_stopped_member() => {
                format!("bind {names} to the new {volume}")
            }
            Self::SwapBack if relocation.is_of_stopped_member() => {
                format!("check that no pod has used the new {volume}")
            }
            Self::Swap if relocation.empty => {
                format!("bind {names} to the new {volume}, and start {member}")
            }
            Self::SwapBack if relocation.empty => {
                format!("evict {member}, and bind {names} to {old} again")
            }
            Self::Reserve => format!(
                "taint node/{target} to reserve it for {member}, and unmount the new {volume}"
            ),
            Self::Swap => {
                format!("bind {names} to the new {volume} on {target}, and start {member}")
            }
            Self::SwapBack => format!("bind {names} to {old} on {source}, unless already bound"),
            Self::AwaitMember => format!("wait for {member} to start on {target}"),
            Self::Finalize => format!("keep the old {volume} on {source}, no longer in use"),
        }
    }

    /// Whether it may be interrupted while it runs, and started again later: it only copies.
    pub fn is_interruptible(self) -> bool {
        matches!(self, Self::Copy | Self::Measure | Self::Finish)
    }

    /// All stages need the same permissions: each of them may lead to an undo, which must not fail
    /// for lack of one.
    pub(super) fn permissions() -> Vec<Permission> {
        let verbs: [(&'static str, &[&'static str]); 6] = [
            ("nodes", &["get", "patch"]),
            (
                "persistentvolumeclaims",
                &["get", "create", "patch", "delete"],
            ),
            ("persistentvolumes", &["get", "list", "patch"]),
            ("pods", &["get", "create", "patch", "delete"]),
            ("pods/eviction", &["create"]),
            ("pods/exec", &["create"]),
        ];
        let core = verbs.into_iter().flat_map(|(resource, verbs)| {
            verbs
                .iter()
                .map(move |verb| Permission::new(verb, "", resource))
        });
        core.chain([Permission::new("get", "apps", "statefulsets")])
            .collect()
    }
}
