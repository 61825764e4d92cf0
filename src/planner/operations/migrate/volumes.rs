//! A member with its PVCs, its PVs and its node.

use std::borrow::Cow;

use super::{Migrate, Strategy, fit, zone};
use crate::analyze::facts::Row;
use crate::analyze::is_crashing;
use crate::model::{
    Attachment, Claim, Code, Meta, Node, NodeName, Objection, Pod, PodName, Resource, Rule,
    Snapshot, Uid, Volume,
};
use crate::plan::{Check, ObjectRef, PodIs, Relocation};
use crate::planner::Situation;
use crate::planner::parts::crash_loop::is_server_down;
use crate::planner::parts::fence::check_volume_exists;
use crate::planner::parts::{access, helper, placement};

/// The resources that every migration must be able to read.
const REQUIRED_RESOURCES: [Resource; 5] = [
    Resource::Pods,
    Resource::Claims,
    Resource::Volumes,
    Resource::Classes,
    Resource::Nodes,
];

/// The resources that are also needed to reattach volumes.
const REQUIRED_TO_REATTACH: [Resource; 2] = [Resource::Attachments, Resource::CsiNodes];

/// A member with its volumes and its node.
pub(super) struct MemberVolumes<'a> {
    pub(super) row: &'a Row,
    pub(super) pod: ObjectRef,
    pub(super) node: &'a Node,
    pub(super) volumes: Vec<MemberVolume<'a>>,
    /// Whether its new volumes are created on the same node.
    pub(super) stays: bool,
    /// Whether it is rebuilt without its node: it is fenced, has lost a PV, or that node is down.
    /// `node` is then its target.
    pub(super) is_absent: bool,
}

/// A PVC with its PV.
pub(super) struct MemberVolume<'a> {
    pub(super) template: &'a str,
    pub(super) claim: &'a Claim,
    /// A [`stand_in`] if the PV was deleted.
    pub(super) volume: Cow<'a, Volume>,
    /// The node to which the PV is pinned; `None` if other nodes can use it.
    pub(super) pinned_to: Option<String>,
    /// Whether the member gets a new volume for it.
    pub(super) is_replaced: bool,
    /// The StorageClass of the new volume.
    pub(super) class: Option<String>,
}

impl<'a> MemberVolume<'a> {
    /// The volumes of a member. Those that are pinned to a node are replaced.
    pub(super) fn all(situation: &Situation<'a>, member: &PodName) -> Result<Vec<Self>, Objection> {
        let snapshot = situation.snapshot;
        require_resources(snapshot, &REQUIRED_RESOURCES)?;
        let set = situation.workload;
        let mut volumes = Vec::new();
        for (template, name) in snapshot.own_claims(set, member) {
            let bound = snapshot.claim_named(set, &name).and_then(|claim| {
                if let Some(deleted) = stand_in(snapshot, claim) {
                    return Some((claim, Cow::Owned(deleted)));
                }
                let volume = snapshot
                    .volumes
                    .iter()
                    .find(|volume| volume.belongs_to(claim))?;
                let reference = volume.claim.as_ref()?;
                if reference.uid != claim.meta.uid && !volume.is_fenced() {
                    return None;
                }
                Some((claim, Cow::Borrowed(volume)))
            });
            let Some((claim, volume)) = bound else {
                let reason = format!("pvc/{name} is not bound to a PV that refers to it");
                return Err(Rule::Claim
                    .permanent(reason)
                    .requirement("PVC and PV must refer to each other"));
            };

            let pinned_to = situation.pinned_node(&volume);
            let is_replaced = pinned_to.is_some();
            let class = claim.class.clone();
            volumes.push(Self {
                template,
                claim,
                volume,
                pinned_to,
                is_replaced,
                class,
            });
        }

        Ok(volumes)
    }

    /// Replaces it if a request changes it, and chooses the class of its new volume.
    pub(super) fn apply_request(&mut self, situation: &Situation<'_>, request: &Migrate) {
        let change = request.change_of(self.template);
        self.is_replaced |= change.is_some();
        // A copy keeps its class. An empty volume is like that of a new member.
        let is_provisionable = has_class(situation.snapshot, self.class.as_ref());
        let of_template = template_class(situation, self.template)
            .filter(|_| request.strategy == Strategy::Rebuild || !is_provisionable);
        self.class = change
            .and_then(|change| change.class.clone())
            .or(of_template.filter(|_| self.is_replaced))
            .or(self.class.take());
    }

    /// Whether other nodes than the target may be able to use its new volume.
    pub(super) fn becomes_unpinned(&self) -> bool {
        self.pinned_to.is_none() || self.class != self.claim.class
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.volume.meta.uid.is_empty()
    }
}

impl<'a> MemberVolumes<'a> {
    /// Finds a member, and decides which of its volumes a request replaces, and where.
    pub(super) fn for_request(
        situation: &'a Situation<'a>,
        name: &PodName,
        request: &Migrate,
    ) -> Result<Self, Objection> {
        // Without the Nodes, the member would seem to have lost its own, and to fit on no other.
        require_resources(situation.snapshot, &REQUIRED_RESOURCES)?;
        if request.strategy != Strategy::Rebuild
            && let Some(objection) = check_volume_exists(situation, name)
        {
            return Err(objection);
        }

        let is_lost = |node| !situation.node(node).is_some_and(Node::is_ready);
        let is_absent = request.strategy == Strategy::Rebuild
            && (situation.is_fenced(name)
                || situation.is_kept_down_by_pod(name)
                || is_down_without_volume(situation, name)
                || waits_for_deleted_node(situation, name)
                || situation.node_of(name).is_some_and(is_lost));
        let is_rebuild = (request.may_stay && request.strategy == Strategy::Rebuild) || is_absent;
        let adjusted = |mut member: Self| {
            let node = member.node;
            let can_stay = situation.can_run(name, &[], node);
            member.is_absent = is_absent;
            let is_target = match &request.to {
                Some(to) => *to == node.name(),
                None => can_stay,
            };
            member.stays = is_absent || (request.may_stay && is_target);
            for volume in &mut member.volumes {
                volume.is_replaced =
                    (is_rebuild && node.is_ready()) || (volume.is_replaced && !member.stays);
            }
            zone::replace_unreachable(situation, &mut member, request);
            for volume in &mut member.volumes {
                volume.apply_request(situation, request);
            }
            member
        };
        if !is_rebuild || (situation.node_of(name).is_some() && !is_absent) {
            let member = adjusted(Self::of(situation, name)?);
            return member.check_scheduled().map_or(Ok(member), Err);
        }

        // The member has no node to leave, so it is planned as if it stayed on its target.
        let mut nodes: Vec<&Node> = situation
            .snapshot
            .nodes
            .iter()
            .filter(|node| request.to.as_ref().is_none_or(|to| *to == node.name()))
            .collect();
        let present = request.placement(situation);
        let other_copy = helper::plan_fill(situation, name, is_absent).apart_from;
        let avoided = other_copy.and_then(|other| situation.node_of(&other).cloned());
        nodes.sort_by_cached_key(|node| {
            let rank = placement::rank(situation, &present, name, node);
            (avoided == Some(node.name()), rank)
        });
        for node in nodes {
            let member = adjusted(Self::on_node(situation, name, Some(&node.name()))?);
            if fit::rejection_reasons(situation, &member, node).is_empty() {
                return Ok(member);
            }
        }

        Err(fit::unsuitable_nodes(
            request.to.as_ref().map_or("all nodes", NodeName::as_str),
            &format!("cannot run {name}"),
        ))
    }

    /// Applies the decisions of a plan.
    pub(super) fn apply(&mut self, relocation: &Relocation) {
        self.stays = relocation.is_in_place();
        for volume in &mut self.volumes {
            let planned = relocation
                .claims
                .iter()
                .find(|planned| planned.template == volume.template);
            volume.is_replaced = planned.is_some();
            volume.class = planned
                .and_then(|planned| Some(planned.new.as_ref()?.class.clone()))
                .or(volume.class.take());
        }
    }

    /// See [`Relocation::is_unpinned`].
    pub(super) fn is_unpinned(&self) -> bool {
        self.stays || self.copied().any(MemberVolume::becomes_unpinned)
    }

    /// Whether none of its volumes is on a node, and the new ones are of the same classes.
    pub(super) fn stays_on_network(&self, situation: &Situation<'_>) -> bool {
        let mut volumes = self.volumes.iter();
        volumes
            .all(|own| situation.nodes.is_on_network(&own.volume) && own.class == own.claim.class)
    }

    /// Finds a member with its node. The volumes that are pinned to that node are replaced.
    pub(super) fn of(situation: &'a Situation<'a>, member: &PodName) -> Result<Self, Objection> {
        let of_volumes = situation.pinned_node_of(member);
        let of_volumes =
            of_volumes.or_else(|| zone::node_in_reach(situation, member).map(Node::name));
        let node = situation.node_of(member).or(of_volumes.as_ref());
        Self::on_node(situation, member, node)
    }

    /// Refuses a pending member of which nothing is copied: only the scheduler could move it.
    pub(super) fn check_scheduled(&self) -> Option<Objection> {
        (self.is_pending() && self.reattaches_all()).then(|| not_scheduled(&self.row.pod))
    }

    /// Whether its pod is not scheduled, as after `kubectl drain`. `node` is then that of its
    /// volumes, or its target.
    pub(super) fn is_pending(&self) -> bool {
        self.row.node.is_none() && !self.is_absent
    }

    /// Whether its server ends again and again, so that no run can wait until it is ready.
    pub(super) fn is_crashing(&self, situation: &Situation<'_>) -> bool {
        let member = &self.row.pod;
        let server = situation.container_of(member);
        let pod = situation.pod(member);
        pod.is_some_and(|pod| is_crashing(situation.snapshot, pod, &server))
            && is_server_down(situation, member)
    }

    fn on_node(
        situation: &'a Situation<'a>,
        member: &PodName,
        node: Option<&NodeName>,
    ) -> Result<Self, Objection> {
        let snapshot = situation.snapshot;
        require_resources(snapshot, &REQUIRED_RESOURCES)?;
        let row = situation
            .rows()
            .find(|row| row.pod == *member && row.wanted);

        // A fenced member may have no pod: with `OrderedReady`, none is created while a lower
        // ordinal is down.
        let cannot_start = situation.is_fenced(member) || is_down_without_volume(situation, member);
        let future = cannot_start.then(|| ObjectRef {
            name: member.to_string(),
            uid: Uid::default(),
        });
        let pod = situation
            .pod(member)
            .map(|pod| ObjectRef::of(&pod.meta))
            .or(future);
        let current_node = node.and_then(|node| {
            snapshot
                .nodes
                .iter()
                .find(|found| found.meta.name == node.0)
        });
        let Some(row) = row else {
            return Err(not_running(format!(
                "{member} is not in the range of the StatefulSet"
            )));
        };
        let Some(pod) = pod else {
            return Err(not_running(format!("{member} has no pod")));
        };
        let Some(node) = current_node else {
            return Err(not_scheduled(member));
        };

        let volumes = MemberVolume::all(situation, member)?;
        Ok(Self {
            row,
            pod,
            node,
            volumes,
            stays: false,
            is_absent: false,
        })
    }

    /// Refuses if a volume is reattached, and the attachments are unknown.
    pub(super) fn require_attachments(&self, situation: &Situation<'_>) -> Result<(), Objection> {
        if self.reattached().next().is_none() {
            return Ok(());
        }
        require_resources(situation.snapshot, &REQUIRED_TO_REATTACH)
    }

    /// The volumes that are copied.
    pub(super) fn copied(&self) -> impl Iterator<Item = &MemberVolume<'a>> {
        self.volumes.iter().filter(|volume| volume.is_replaced)
    }

    /// The volumes that are reattached.
    pub(super) fn reattached(&self) -> impl Iterator<Item = &MemberVolume<'a>> {
        self.volumes
            .iter()
            .filter(|volume| !volume.is_replaced && !self.stays)
    }

    /// Whether all volumes are reattached, so that nothing is copied.
    pub(super) fn reattaches_all(&self) -> bool {
        !self.volumes.is_empty() && self.copied().next().is_none()
    }

    /// The attachment of a volume to the member's node. Some kinds of volumes are mounted without
    /// being attached.
    pub(super) fn attachment<'s>(
        &self,
        situation: &'s Situation<'_>,
        volume: &MemberVolume<'_>,
    ) -> Option<&'s Attachment> {
        let is_match = |attachment: &&Attachment| {
            attachment.volume.as_ref() == Some(&volume.volume.name())
                && attachment.node == self.node.name()
        };
        situation.snapshot.attachments.iter().find(is_match)
    }

    /// The check that the member's volumes are detached from its old node, and attached to the new
    /// one.
    pub(super) fn reattached_check(
        &self,
        situation: &Situation<'_>,
        to: Option<NodeName>,
    ) -> Check {
        let attached = self
            .reattached()
            .filter(|volume| self.attachment(situation, volume).is_some());
        Check::Pod(
            self.pod.clone(),
            PodIs::Reattached {
                from: ObjectRef::of(&self.node.meta),
                to,
                volumes: attached
                    .map(|member_volume| ObjectRef::of(&member_volume.volume.meta))
                    .collect(),
            },
        )
    }
}

fn not_running(reason: String) -> Objection {
    let objection = Rule::NotReady.transient(reason);
    objection.requirement("a member needs a pod, and a node that can read its volumes")
}

fn not_scheduled(member: &PodName) -> Objection {
    not_running(format!("{member} is not scheduled on a node"))
}

fn has_class(snapshot: &Snapshot, name: Option<&String>) -> bool {
    let mut classes = snapshot.classes.iter();
    classes.any(|class| Some(&class.meta.name) == name)
}

/// The StorageClass that a PVC from a volumeClaimTemplate gets, if that exists.
fn template_class(situation: &Situation<'_>, template: &str) -> Option<String> {
    let mut templates = situation.workload.claim_templates.iter();
    let named = &templates.find(|one| one.name == template)?.class;
    let class = situation
        .snapshot
        .classes
        .iter()
        .find(|class| match named {
            Some(name) => class.meta.name == *name,
            None => class.is_default(),
        })?;
    Some(class.meta.name.clone())
}

/// Describes the PV of a `Lost` PVC that was deleted, or that an exchange has given to another
/// member; `None` for any other PVC. It has no uid, so no step takes a PV of that name for it.
fn stand_in(snapshot: &Snapshot, claim: &Claim) -> Option<Volume> {
    let name = claim.volume.as_ref()?;
    let is_own = |volume: &Volume| volume.name() == *name && !snapshot.is_given_away(claim);
    if claim.phase != "Lost" || snapshot.volumes.iter().any(is_own) {
        return None;
    }
    let class = snapshot
        .classes
        .iter()
        .find(|class| Some(&class.meta.name) == claim.class.as_ref());
    let policy = class.map_or("Retain", |class| class.reclaim_policy.as_str());
    Some(Volume {
        meta: Meta {
            name: name.to_string(),
            ..Meta::default()
        },
        reclaim_policy: policy.to_owned(),
        ..Volume::default()
    })
}

/// Whether a member cannot be scheduled, because the node of its local volume no longer exists.
fn waits_for_deleted_node(situation: &Situation<'_>, member: &PodName) -> bool {
    let mut volumes = situation.snapshot.volumes_of(situation.workload, member);
    situation.node_of(member).is_none()
        && volumes.any(|(_, volume)| {
            situation.database.findings.iter().any(|finding| {
                finding.code == Code::VolumeNodeGone && finding.subject.name() == volume.meta.name
            })
        })
}

/// Whether a member serves no clients, and no new pod of it can start because a PV was deleted.
fn is_down_without_volume(situation: &Situation<'_>, member: &PodName) -> bool {
    if situation.pod(member).is_some_and(Pod::is_ready) {
        return false;
    }
    let snapshot = situation.snapshot;
    for (_, name) in snapshot.own_claims(situation.workload, member) {
        let claim = snapshot.claims.iter().find(|claim| {
            claim.meta.namespace == *situation.namespace() && claim.meta.name == name
        });
        if claim.is_some_and(|claim| stand_in(snapshot, claim).is_some()) {
            return true;
        }
    }
    false
}

/// Refuses if one of these resources could not be read.
fn require_resources(snapshot: &Snapshot, needed: &[Resource]) -> Result<(), Objection> {
    for resource in needed {
        if let Some(gap) = snapshot.gap(*resource) {
            return Err(access::not_read(gap));
        }
    }
    Ok(())
}
