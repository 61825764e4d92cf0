//! The consumers of WAL outside the database: backup servers, subscribers, change data capture.
//!
//! A slot does not replicate. A physical one is created on the candidate, where it retains the WAL
//! since the last restartpoint. A logical one survives only if the candidate has a copy.
//! <https://www.postgresql.org/docs/current/logical-replication-failover.html>

use super::check::{PromotionCheck, slot_names};
use super::steps::{self, REPLICATION_TIMEOUT};
use super::{Failover, Switchover};
use crate::engine_api::answer::identifier;
use crate::engine_api::condition::Condition;
use crate::engine_api::promotion::wait_until;
use crate::engine_api::{MemberServer, Promotion};
use crate::engines::postgres::operations;
use crate::engines::postgres::server::{Lsn, Server, SlotRow};
use crate::engines::postgres::slots::{list_names, outside_slots};
use crate::engines::postgres::topology::{display_name, find_standby_pod, is_member};
use crate::model::{Objection, Rule, Verdict};
use crate::phrase::{Text, list, text};
use crate::plan::{Effect, Step, Undo};

const DEFAULT_SEGMENT_BYTES: u64 = 16 << 20;

/// Who creates and drops the slots of outside consumers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SlotManager {
    Plan,
    /// Patroni copies its permanent slots to the replicas, and drops all others.
    Patroni,
}

/// Adds the consumers to a switchover: notes, objections, and the steps that carry slots over.
pub(super) fn prepare<Details>(
    switchover: &Switchover<'_>,
    manager: SlotManager,
    promotion: &mut Promotion<Details>,
) {
    let new_primary = &switchover.request.new_primary().pod.name;
    let mut kept = Vec::new();
    let mut lost = Vec::new();
    for slot in outside_slots(switchover.primary, switchover.probed_pods) {
        if !slot.is_usable() {
            // The consumer of an invalidated slot has lost its position already.
            lost.push(slot);
        } else if let Some(objection) = check_position_kept(switchover, manager, slot) {
            promotion.objections.push(objection);
            lost.push(slot);
        } else {
            kept.push(slot);
        }
    }

    if !lost.is_empty() {
        promotion.notes.push(
            text!(
                "outside consumers LOSE their slots, and must be set up again: {}",
                list_names(&lost)
            )
            .essential(),
        );
    }
    if !kept.is_empty() {
        promotion.notes.push(text!(
            "outside consumers keep their slots, and must reconnect to {new_primary}: {}",
            list_names(&kept)
        ));
    }
    promotion.notes.extend(without_slot_note(switchover));
    promotion.notes.extend(moved_slots_note(switchover));

    if manager == SlotManager::Plan {
        kept.retain(|slot| !slot.is_logical());
        promotion
            .objections
            .extend(check_capacity(switchover, &kept));
        // These steps come first: each restartpoint of the candidate removes WAL.
        promotion.before.splice(..0, carry_over(switchover, &kept));
    }
}

/// Refuses if the consumer of a slot could not continue on the candidate.
fn check_position_kept(
    switchover: &Switchover<'_>,
    manager: SlotManager,
    slot: &SlotRow,
) -> Option<Objection> {
    let to = &switchover.request.candidate.pod.name;
    let name = identifier(&slot.slot_name);
    let refuse = |reason: String, fix: &str| {
        Some(
            Rule::Subscribers
                .permanent(reason)
                .fix(format!("{fix}; drop the slot if it is unused")),
        )
    };
    let copy = switchover.candidate.slot_named(&slot.slot_name);

    if manager == SlotManager::Patroni {
        if copy.is_some_and(SlotRow::is_usable) {
            return None;
        }
        let reason = format!("{to} has no copy of slot {name}");
        return refuse(reason, "add it to `slots` with `patronictl edit-config`");
    }

    if slot.is_logical() {
        if copy.is_some_and(|copy| copy.is_usable() && copy.is_synchronized()) {
            return None;
        }
        let fix = if copy.is_some_and(SlotRow::is_synchronized) {
            "let its consumer advance until the copy is valid and no longer temporary"
        } else {
            "since PostgreSQL 17, enable `failover` for it, and sync_replication_slots on the \
             candidate"
        };
        return refuse(
            format!("logical slot {name} is not synchronized to {to}"),
            fix,
        );
    }

    // A slot that was never used has no position to lose.
    slot.restart_lsn.as_ref()?;
    if copy.is_some_and(|copy| copy.restart_lsn.is_none() || !copy.is_usable()) {
        let reason = format!("{to} has a slot {name} that retains no WAL");
        return Some(
            Rule::Subscribers
                .permanent(reason)
                .fix(format!("drop that slot on {to}")),
        );
    }
    if slot.active || has_wal_for(switchover.candidate, slot) {
        return None;
    }
    let reason = format!("inactive slot {name} needs WAL that {to} does not retain");
    refuse(reason, "start its consumer")
}

/// Whether a standby retains the WAL that a slot of its primary needs, once it has that slot too.
fn has_wal_for(standby: &Server, slot: &SlotRow) -> bool {
    let setting = standby.settings.wal_segment_size.as_deref();
    let segment_bytes = setting
        .and_then(|bytes| bytes.parse::<u64>().ok())
        .unwrap_or(DEFAULT_SEGMENT_BYTES);
    let segment = |lsn: Option<&String>| {
        Lsn::try_from(lsn?.clone())
            .ok()?
            .0
            .checked_div(segment_bytes)
    };

    let retained = match standby.slot_named(&slot.slot_name) {
        Some(copy) => copy.restart_lsn.as_ref(),
        None => standby
            .checkpoint
            .as_ref()
            .and_then(|checkpoint| checkpoint.redo.as_ref()),
    };
    let oldest = segment(retained);
    oldest.is_some() && oldest <= segment(slot.restart_lsn.as_ref())
}

/// Judges [`PromotionCheck::RetainsWal`].
pub(super) fn retains_wal(standby: &Server, primary: &Server, slots: &str) -> Verdict {
    for name in slots.split(", ") {
        if primary
            .slot_named(name)
            .is_some_and(|slot| !has_wal_for(standby, slot))
        {
            return Verdict::not_yet(format!("the consumer of slot {name} is catching up"));
        }
    }
    Verdict::Passes
}

fn check_capacity(switchover: &Switchover<'_>, carried: &[&SlotRow]) -> Option<Objection> {
    let candidate = switchover.candidate;
    let limit: usize = candidate
        .settings
        .max_replication_slots
        .as_deref()?
        .parse()
        .ok()?;
    let added = carried
        .iter()
        .filter(|slot| candidate.slot_named(&slot.slot_name).is_none())
        .count();
    let required = candidate.slots.len() + switchover.missing_slots().len() + added;
    if added == 0 || required <= limit {
        return None;
    }

    let to = &switchover.request.candidate.pod.name;
    Some(
        Rule::Settings
            .permanent(format!("{to} allows {limit} replication slots"))
            .requirement(format!("members and outside consumers need {required}"))
            .fix(format!(
                "raise max_replication_slots on {to} and restart it"
            )),
    )
}

/// Creates physical slots on the candidate, and waits until their consumers need no older WAL.
fn carry_over(switchover: &Switchover<'_>, slots: &[&SlotRow]) -> Vec<Step> {
    let to = &switchover.request.candidate;
    let mut used = Vec::new();
    let mut unused = Vec::new();
    for slot in slots {
        if slot.restart_lsn.is_some() {
            used.push(slot.slot_name.clone());
        } else {
            unused.push(slot.slot_name.clone());
        }
    }
    let missing = |mut names: Vec<String>| {
        names.retain(|name| switchover.candidate.slot_named(name).is_none());
        names
    };

    let mut planned = Vec::from_iter(steps::create_slots(to, &missing(used.clone())));
    planned.extend(steps::create_unused_slots(to, &missing(unused)));
    if !used.is_empty() {
        let description = format!("{} has the WAL for {}", to.pod.name, slot_names(&used));
        let check = PromotionCheck::RetainsWal {
            primary: switchover.from.pod.name.clone(),
            slots: used.join(", "),
        };
        planned.push(wait_until(
            check.of(&to.pod.name, description),
            REPLICATION_TIMEOUT,
        ));
    }
    planned
}

/// Names the consumers for which no server retains WAL once they are disconnected.
fn without_slot_note(switchover: &Switchover<'_>) -> Option<Text> {
    let primary = switchover.primary;
    let mut names = Vec::new();
    for row in &primary.standbys {
        let is_standby = is_member(primary, row);
        let has_pod = find_standby_pod(primary, row, switchover.probed_pods).is_some();
        // The planner names outside standbys itself, unless there is a failover manager.
        if is_standby && (has_pod || switchover.answers.topology.has_manual_roles()) {
            continue;
        }
        let has_slot = primary
            .slots
            .iter()
            .any(|slot| !slot.temporary && slot.active && slot.active_pid == row.pid);
        if !has_slot {
            names.push(display_name(row));
        }
    }
    if names.is_empty() {
        return None;
    }
    Some(text!(
        "outside consumers without a slot are disconnected, and may lose their position: {}",
        list(&names)
    ))
}

/// In an exchange, the candidate's own slots move to the pod of the primary.
fn moved_slots_note(switchover: &Switchover<'_>) -> Option<Text> {
    let primary = switchover.request.exchange.as_ref()?;
    let mut slots = outside_slots(switchover.candidate, switchover.probed_pods);
    slots.retain(|slot| switchover.primary.slot_named(&slot.slot_name).is_none());
    if slots.is_empty() {
        return None;
    }
    Some(text!(
        "slots of {} move with its volume, so their consumers must connect to {}: {}",
        switchover.request.candidate.pod.name,
        primary.pod.name,
        list_names(&slots)
    ))
}

/// Drops the outside slots from the data of the old primary, which now runs in `standby`. They
/// would retain WAL there, and a logical one also holds back VACUUM on the new primary.
pub(super) fn drop_leftovers(switchover: &Switchover<'_>, standby: &MemberServer) -> Option<Step> {
    let slots = outside_slots(switchover.primary, switchover.probed_pods);
    if slots.is_empty() {
        return None;
    }

    let names: Vec<String> = slots.iter().map(|slot| slot.slot_name.clone()).collect();
    let mut description = format!(
        "drop the old {} on {}",
        slot_names(&names),
        standby.pod.name
    );
    let mut arguments = Vec::new();
    if switchover
        .candidate
        .slots
        .iter()
        .any(SlotRow::is_synchronized)
    {
        description.push_str(", and enable sync_replication_slots and hot_standby_feedback");
        arguments.push("synchronize");
    } else {
        arguments.push("drop");
    }
    arguments.extend(names.iter().map(String::as_str));
    let operation = operations::DROP_OUTSIDE_SLOTS.with(&arguments);
    Some(final_step(standby.command(description, operation)))
}

/// The physical slots for which logical consumers wait.
fn awaited_slots(server: &Server) -> Vec<&str> {
    let setting = server.settings.synchronized_standby_slots.as_deref();
    let names = setting.unwrap_or_default().split(',');
    names
        .map(|name| name.trim().trim_matches('"'))
        .filter(|name| !name.is_empty())
        .collect()
}

/// Gives the new primary the `synchronized_standby_slots` of the old one, which takes the place of
/// the candidate in it. Logical consumers would wait for ever for a slot that does not exist.
pub(super) fn update_awaited_slots(switchover: &Switchover<'_>) -> Option<Step> {
    let replacement = switchover.old_primary_slot();
    let mut slots = awaited_slots(switchover.primary);
    // In an exchange, the slots keep their names.
    if switchover.request.exchange.is_none()
        && let Some(replacement) = &replacement
    {
        for slot in &mut slots {
            if Some(*slot) == switchover.candidate.slot() {
                *slot = replacement.as_str();
            }
        }
    }
    if slots == awaited_slots(switchover.candidate) {
        return None;
    }

    let to = switchover.request.new_primary();
    let setting = slots.join(",");
    Some(final_step(to.command(
        format!(
            "set synchronized_standby_slots = '{setting}' on {}",
            to.pod.name
        ),
        operations::SET_AWAITED_SLOTS.with(&[&setting]),
    )))
}

/// The note for a plan that cannot update `synchronized_standby_slots` of `server`.
pub(super) fn awaited_slots_note(server: &Server) -> Option<Text> {
    if awaited_slots(server).is_empty() {
        return None;
    }
    Some("logical consumers wait until synchronized_standby_slots names only active slots".into())
}

fn final_step(effect: Effect) -> Step {
    let undo = Undo::not_needed("the switchover is complete");
    Step::idempotent(effect, undo, REPLICATION_TIMEOUT)
}

/// Names the slots of a failed primary, as far as its standbys have copies.
pub(super) fn failover_notes(failover: &Failover<'_>) -> Vec<Text> {
    let mut kept = outside_slots(failover.candidate, failover.probed_pods);
    kept.retain(|slot| slot.is_usable());

    let mut lost: Vec<&SlotRow> = Vec::new();
    for slot in failover.members().flat_map(|(_, server)| &server.slots) {
        let is_listed = kept
            .iter()
            .chain(&lost)
            .any(|listed| listed.slot_name == slot.slot_name);
        if slot.is_synchronized() && !is_listed {
            lost.push(slot);
        }
    }

    let mut notes = Vec::from_iter(awaited_slots_note(failover.candidate));
    if !lost.is_empty() {
        notes.push(
            text!(
                "outside consumers LOSE the slots that are not synchronized to {}: {}",
                failover.candidate_name(),
                list_names(&lost)
            )
            .essential(),
        );
    }
    if !kept.is_empty() {
        notes.push(text!(
            "outside consumers keep only these slots, on {}: {}",
            failover.request.new_primary().pod.name,
            list_names(&kept)
        ));
    }
    notes
}
