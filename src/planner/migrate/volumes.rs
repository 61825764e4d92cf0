//! A member with its PVCs, its PVs and its node.

use crate::analyze::pinned_node;
use crate::analyze::report::Row;
use crate::model::{Attachment, Claim, Gap, Node, NodeName, PodName, Resource, Snapshot, Volume};
use crate::plan::{Check, ObjectRef, Objection, ObjectionKind};
use crate::planner::Situation;

/// The resources that every migration must be able to read.
const REQUIRED_RESOURCES: [Resource; 5] =
    [Resource::Pods, Resource::Claims, Resource::Volumes, Resource::Classes, Resource::Nodes];

/// The resources that are also needed to reattach volumes.
const REQUIRED_TO_REATTACH: [Resource; 2] = [Resource::Attachments, Resource::CsiNodes];

/// A member with its volumes and its node.
pub(super) struct MemberVolumes<'a> {
    pub(super) row: &'a Row,
    pub(super) pod: ObjectRef,
    pub(super) node: &'a Node,
    pub(super) volumes: Vec<MemberVolume<'a>>,
}

/// A PVC with its PV.
pub(super) struct MemberVolume<'a> {
    pub(super) template: &'a str,
    pub(super) claim: &'a Claim,
    pub(super) volume: &'a Volume,
    /// The node to which the PV is pinned; `None` if other nodes can use it.
    pub(super) pinned_to: Option<String>,
}

impl<'a> MemberVolumes<'a> {
    /// Finds a member with its volumes and its node.
    pub(super) fn of(situation: &'a Situation<'a>, member: &PodName) -> Result<Self, Objection> {
        let snapshot = situation.snapshot;
        require_resources(snapshot, &REQUIRED_RESOURCES)?;
        let row = situation.report.rows.iter().find(|row| row.pod == *member && row.wanted);
        let pod = situation.pod(member);
        let current_node = pod.and_then(|pod| {
            let node = pod.node.as_ref()?;
            snapshot.nodes.iter().find(|one| one.meta.name == node.0)
        });
        let (Some(row), Some(pod), Some(node)) = (row, pod, current_node) else {
            let measured = format!("{member} is not scheduled on a node");
            return Err(Objection::new(
                "notRunning",
                ObjectionKind::Transient,
                measured,
                "only running members can be migrated",
            ));
        };
        let set = situation.workload;
        let mut volumes = Vec::new();
        for template in &set.claim_templates {
            let name = format!("{}-{member}", template.name);
            let bound = snapshot
                .claims
                .iter()
                .find(|claim| claim.meta.namespace == set.meta.namespace && claim.meta.name == name)
                .and_then(|claim| {
                    let volume = snapshot.volumes.iter().find(|volume| Some(volume.name()) == claim.volume)?;
                    let reference = volume.claim.as_ref()?;
                    (reference.uid == claim.meta.uid).then_some((claim, volume))
                });
            let Some((claim, volume)) = bound else {
                let measured = format!("pvc/{name} is not bound to a PV that refers to it");
                return Err(Objection::new(
                    "claim",
                    ObjectionKind::Permanent,
                    measured,
                    "PVC and PV must refer to each other",
                ));
            };
            let pinned_to = pinned_node(snapshot, volume);
            volumes.push(MemberVolume { template: &template.name, claim, volume, pinned_to });
        }
        let member_volumes = Self { row, pod: ObjectRef::of(&pod.meta), node, volumes };
        if member_volumes.reattached().next().is_some() {
            require_resources(snapshot, &REQUIRED_TO_REATTACH)?;
        }
        Ok(member_volumes)
    }

    /// The volumes that are copied.
    pub(super) fn copied(&self) -> impl Iterator<Item = &MemberVolume<'a>> {
        self.volumes.iter().filter(|volume| volume.pinned_to.is_some())
    }

    /// The volumes that are reattached.
    pub(super) fn reattached(&self) -> impl Iterator<Item = &MemberVolume<'a>> {
        self.volumes.iter().filter(|volume| volume.pinned_to.is_none())
    }

    /// Whether all volumes are reattached, so that nothing is copied.
    pub(super) fn reattaches_all(&self) -> bool {
        !self.volumes.is_empty() && self.copied().next().is_none()
    }

    /// The attachment of a volume to the member's node. Some kinds of volumes are mounted without being attached.
    pub(super) fn attachment<'s>(
        &self,
        situation: &'s Situation<'_>,
        volume: &MemberVolume<'_>,
    ) -> Option<&'s Attachment> {
        let is_match =
            |one: &&Attachment| one.volume.as_ref() == Some(&volume.volume.name()) && one.node == self.node.name();
        situation.snapshot.attachments.iter().find(is_match)
    }

    /// The check that the member's volumes are detached from its old node, and attached to the new one.
    pub(super) fn reattached_check(&self, situation: &Situation<'_>, to: Option<NodeName>) -> Check {
        let attached = self.reattached().filter(|volume| self.attachment(situation, volume).is_some());
        Check::Reattached {
            pod: self.pod.clone(),
            from: ObjectRef::of(&self.node.meta),
            to,
            volumes: attached.map(|member_volume| ObjectRef::of(&member_volume.volume.meta)).collect(),
        }
    }
}

/// Refuses if one of these resources could not be read.
fn require_resources(snapshot: &Snapshot, needed: &[Resource]) -> Result<(), Objection> {
    let unread =
        |gap: &Gap| Objection::new("notRead", ObjectionKind::Unknown, gap.to_string(), "unknown counts as unsafe");
    needed.iter().find_map(|resource| snapshot.gap(*resource)).map_or(Ok(()), |gap| Err(unread(gap)))
}
