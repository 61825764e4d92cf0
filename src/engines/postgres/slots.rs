//! Which replication slots belong to members, and which to consumers outside the database.

use super::server::{Server, SlotRow};
use super::topology::{ProbedPod, ProbedPods, slot_consumer};
use crate::engine_api::answer::identifier;
use crate::model::in_same_statefulset;
use crate::phrase::list;

/// Lists the lasting slots of a server that belong to no member.
pub(super) fn outside_slots<'s>(
    server: &'s Server,
    probed_pods: &ProbedPods<'_>,
) -> Vec<&'s SlotRow> {
    let slots = server.slots.iter();
    slots
        .filter(|slot| !slot.temporary && !is_member_slot(slot, server, probed_pods))
        .collect()
}

/// Whether a slot of `server` is that of a present or a removed member.
pub(super) fn is_member_slot(
    slot: &SlotRow,
    server: &Server,
    probed_pods: &ProbedPods<'_>,
) -> bool {
    if slot.is_logical() || slot.temporary {
        return false;
    }
    let name = slot.slot_name.as_str();
    name.starts_with("repmgr_slot_")
        || slot_consumer(slot, server, probed_pods).is_some()
        || probed_pods
            .iter()
            .any(|probed| uses(probed, name) || is_named_like(probed, name))
}

/// The slot that retains WAL for the new volume of a member during its rebuild.
pub(super) fn rebuild_slot(member: &str) -> String {
    format!("{}_rebuild", member.replace('-', "_"))
}

/// Whether a slot is that of a rebuild, and no clone reads it now.
pub(super) fn is_of_rebuild(slot: &SlotRow, probed_pods: &ProbedPods<'_>) -> bool {
    let is_named = |probed: &ProbedPod<'_>| slot.slot_name == rebuild_slot(probed.name());
    !slot.active && !slot.is_logical() && probed_pods.iter().any(is_named)
}

/// Whether a standby is configured to stream through a slot.
fn uses(probed: &ProbedPod<'_>, slot: &str) -> bool {
    probed
        .server()
        .is_some_and(|server| server.in_recovery && server.configured_slot() == Some(slot))
}

/// Whether a slot has the name of a pod, with any ordinal.
fn is_named_like(probed: &ProbedPod<'_>, slot: &str) -> bool {
    in_same_statefulset(probed.name(), &slot.replace('_', "-"))
}

/// Finds the slot that the primary has for a member which does not stream. An installation may
/// have given it any name.
pub(super) fn existing_slot(
    member: &str,
    primary: &Server,
    probed_pods: &ProbedPods<'_>,
) -> Option<String> {
    let conventional = member.replace('-', "_");
    let names = [
        probed_pods
            .answer_of(member)
            .ok()
            .and_then(Server::configured_slot),
        Some(conventional.as_str()),
        // After an exchange of volumes, the primary has the former settings of this member.
        primary.configured_slot(),
    ];
    for name in names.into_iter().flatten() {
        let is_unused = primary
            .slot_named(name)
            .is_some_and(|slot| !slot.active && !slot.is_logical());
        let is_taken = probed_pods
            .except(member)
            .any(|other| uses(other, name) || other.has_name(name));
        if is_unused && !is_taken {
            return Some(name.to_owned());
        }
    }
    None
}

/// Names the slots that may be that of a member which cannot be queried. None of them is reused: an
/// outside consumer would lose its position.
pub(super) fn unclaimed_note(
    member: &str,
    primary: &Server,
    probed_pods: &ProbedPods<'_>,
) -> Option<String> {
    if probed_pods.answer_of(member).is_ok()
        || existing_slot(member, primary, probed_pods).is_some()
    {
        return None;
    }
    let mut slots = outside_slots(primary, probed_pods);
    slots.retain(|slot| !slot.active && !slot.is_logical());
    if slots.is_empty() {
        return None;
    }
    Some(format!(
        "the former slot of {member} is unknown: if it is among the inactive ones ({}), drop it \
         afterwards, or it retains WAL",
        list_names(&slots)
    ))
}

/// Names the slots of outside consumers that a standby loses with its volume.
pub(super) fn lost_with_volume_note(member: &str, probed_pods: &ProbedPods<'_>) -> Option<String> {
    let mut slots = outside_slots(probed_pods.answer_of(member).ok()?, probed_pods);
    slots.retain(|slot| !slot.is_synchronized());
    if slots.is_empty() {
        return None;
    }
    Some(format!(
        "outside consumers lose their slots on {member}: {}",
        list_names(&slots)
    ))
}

pub(super) fn list_names(slots: &[&SlotRow]) -> String {
    let names: Vec<String> = slots
        .iter()
        .map(|slot| identifier(&slot.slot_name))
        .collect();
    list(&names)
}

impl SlotRow {
    pub(super) fn is_logical(&self) -> bool {
        self.slot_type == "logical"
    }

    /// On a standby: whether it is a copy of a failover slot of the primary.
    pub(super) fn is_synchronized(&self) -> bool {
        self.synced == Some(true)
    }

    /// Whether a consumer can continue with it. A synchronized slot is temporary until it has
    /// caught up.
    pub(super) fn is_usable(&self) -> bool {
        !self.temporary
            && self.invalidation_reason.is_none()
            && self.wal_status.as_deref() != Some("lost")
    }
}

impl Server {
    pub(super) fn slot_named(&self, name: &str) -> Option<&SlotRow> {
        self.slots.iter().find(|slot| slot.slot_name == name)
    }

    /// The slot through which it streams, or would stream as a standby.
    pub(super) fn configured_slot(&self) -> Option<&str> {
        let setting = self.settings.primary_slot_name.as_deref();
        self.slot().or(setting).filter(|name| !name.is_empty())
    }
}
