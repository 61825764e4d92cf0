//! Volumes that only the nodes of one zone can attach. A member that leaves the zone gets a copy.

use super::{MemberVolume, MemberVolumes, Migrate, Strategy, claims, fit};
use crate::analyze::facts::Reach;
use crate::model::{Node, Objection, PodName};
use crate::phrase::{Text, list, text};
use crate::planner::Situation;

fn is_zonal(situation: &Situation<'_>, own: &MemberVolume<'_>) -> bool {
    let reach = situation.nodes.reach(&own.volume);
    matches!(reach, Reach::Zone(_) | Reach::SomeNodes)
}

/// Marks the zonal volumes that must be copied for a request.
pub(super) fn replace_unreachable(
    situation: &Situation<'_>,
    member: &mut MemberVolumes<'_>,
    request: &Migrate,
) {
    if member.stays || request.strategy == Strategy::Reattach {
        return;
    }
    let target = request.to.as_ref().and_then(|to| situation.node(to));
    // A member that runs, and may stay, rather waits for an autoscaler to add a node in its zone.
    let pod = &member.row.pod;
    let must_leave = request.strategy != Strategy::Auto
        || request.is_cordoned_first
        || (member.is_pending() && !situation.can_run(pod, &[], member.node));
    let leaves_zone = must_leave && fit::candidates(situation, member).is_empty();

    for own in &mut member.volumes {
        let is_unreachable = match target {
            Some(node) => !own.volume.is_accessible_from(node),
            None => leaves_zone,
        };
        own.is_replaced |= is_unreachable && is_zonal(situation, own);
    }
}

/// A node on which a pod can read the zonal volumes of a member that has no node itself.
pub(super) fn node_in_reach<'a>(situation: &Situation<'a>, member: &PodName) -> Option<&'a Node> {
    let volumes = situation.mounted_volumes(member);
    if volumes.iter().all(|volume| volume.node_terms.is_empty()) {
        return None;
    }
    let nodes = situation.snapshot.nodes.iter();
    nodes
        .filter(|node| volumes.iter().all(|one| one.is_accessible_from(node)))
        .min_by_key(|node| (!node.is_ready(), node.unschedulable, &node.meta.name))
}

/// The volumes that are copied because the target cannot attach them.
fn leaving<'m, 'a>(
    member: &'m MemberVolumes<'a>,
    target: &'m Node,
) -> impl Iterator<Item = &'m MemberVolume<'a>> {
    let copied = member.copied();
    copied.filter(|own| own.pinned_to.is_none() && !own.volume.is_accessible_from(target))
}

/// Refuses a StorageClass that may create the new volume in any zone.
pub(super) fn check_classes(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    target: &Node,
) -> Vec<Objection> {
    let kept_class = leaving(member, target).filter(|own| own.class == own.claim.class);
    kept_class
        .filter_map(|own| claims::check_class(situation, own, false))
        .map(|objection| {
            objection.fix("pass --storage-class with a class that has WaitForFirstConsumer")
        })
        .collect()
}

/// The note that the data changes its zone.
pub(super) fn note(member: &MemberVolumes<'_>, target: &Node) -> Option<Text> {
    let claims: Vec<String> = leaving(member, target)
        .map(|own| format!("pvc/{}", own.claim.meta.name))
        .collect();
    if claims.is_empty() {
        return None;
    }
    let zones = match (member.node.zone(), target.zone()) {
        (Some(from), Some(to)) if from != to => format!(", from {from} to {to}"),
        _ => String::new(),
    };
    let note = text!(
        "the data changes its zone{zones}, because {} cannot attach {}; the scheduler may choose \
         another node of the new zone",
        target.meta.name,
        list(&claims)
    );
    Some(note.essential())
}
