//! Adds the archive and the outside consumers to the plan of each method of promotion. A database
//! that has neither gets no step.

use super::consumers::{self, SlotManager};
use super::{Failover, Switchover, activation};
use crate::engine_api::{ElectionDetails, ExchangeDetails, Promotion, SwitchoverDetails};
use crate::engines::postgres::archive::{self, RemainingWal};
use crate::model::in_same_statefulset;
use crate::phrase::text;
use crate::plan::Step;

pub(super) fn in_switchover(
    switchover: &Switchover<'_>,
    mut promotion: Promotion<SwitchoverDetails>,
) -> Promotion<SwitchoverDetails> {
    prepare(switchover, SlotManager::Plan, &mut promotion);
    promotion
        .after
        .extend(consumers::update_awaited_slots(switchover));
    promotion
        .after
        .extend(finish(switchover, SlotManager::Plan));
    promotion
}

pub(super) fn in_exchange(
    switchover: &Switchover<'_>,
    mut promotion: Promotion<ExchangeDetails>,
) -> Promotion<ExchangeDetails> {
    prepare(switchover, SlotManager::Plan, &mut promotion);
    if switchover.primary.archives() && switchover.candidate.is_archive_mode_off() {
        promotion
            .after
            .insert(0, archive::begin_timeline(switchover.from));
    }
    if switchover.primary.archives()
        && let Some(timeline) = switchover.primary.timeline()
    {
        promotion.details.way_back_note = Some(format!(
            "if the WAL archive has {:08X}.history, remove the files of that discarded timeline; \
             until then, a restore needs recovery_target_timeline = {timeline}",
            timeline + 1
        ));
    }
    promotion
        .after
        .extend(consumers::update_awaited_slots(switchover));
    promotion
        .details
        .demote
        .extend(finish(switchover, SlotManager::Plan));
    promotion
}

pub(super) fn in_election(
    switchover: &Switchover<'_>,
    mut promotion: Promotion<ElectionDetails>,
) -> Promotion<ElectionDetails> {
    prepare(switchover, SlotManager::Plan, &mut promotion);
    promotion
        .notes
        .extend(consumers::awaited_slots_note(switchover.primary));
    promotion
        .details
        .await_rejoin
        .extend(finish(switchover, SlotManager::Plan));

    // The start script may re-clone the old primary before any step can read its WAL.
    let from = &switchover.from.pod.name;
    let primary = switchover.primary;
    if !primary.archives() {
        return promotion;
    }
    if archive::check_archiver(from, primary).is_none() {
        promotion.interim_notes.push(text!(
            "{from} archives its last WAL as it stops: if it is killed, take a new base backup"
        ));
    } else if let Some(timeline) = primary.timeline() {
        let to = &switchover.request.candidate;
        promotion
            .after
            .push(archive::mark_gap(to, timeline, RemainingWal::LaterOrNever));
    }
    promotion
}

pub(super) fn in_patroni_switchover(
    switchover: &Switchover<'_>,
    mut promotion: Promotion<SwitchoverDetails>,
) -> Promotion<SwitchoverDetails> {
    prepare(switchover, SlotManager::Patroni, &mut promotion);
    promotion
        .after
        .extend(finish(switchover, SlotManager::Patroni));
    promotion
}

/// Adds the objections, the notes, and the steps before the pause.
fn prepare<Details>(
    switchover: &Switchover<'_>,
    manager: SlotManager,
    promotion: &mut Promotion<Details>,
) {
    let from = switchover.from;
    promotion
        .objections
        .extend(activation::objections(switchover));
    if switchover.primary.archives()
        && let Some(objection) = archive::check_archiver(&from.pod.name, switchover.primary)
    {
        promotion.objections.push(objection);
        promotion.interim_notes.push(text!(
            "if the WAL of {} cannot be archived afterwards either, a new base backup is needed",
            from.pod.name
        ));
    }
    // An exchange has this step from the engine's maintenance.
    if switchover.request.exchange.is_none() {
        promotion
            .before
            .splice(..0, archive::wait_for_archiver(from, switchover.primary));
    }
    consumers::prepare(switchover, manager, promotion);
}

/// The steps once the data of the old primary runs as a standby.
fn finish(switchover: &Switchover<'_>, manager: SlotManager) -> Vec<Step> {
    let request = switchover.request;
    let standby = if request.exchange.is_some() {
        &request.candidate
    } else {
        switchover.from
    };

    let mut steps = Vec::new();
    if switchover.primary.archives() {
        steps.push(archive::transfer(standby, request.new_primary()));
        steps.push(archive::verify_archiver(request.new_primary()));
    }
    if manager == SlotManager::Plan {
        steps.extend(consumers::drop_leftovers(switchover, standby));
    }
    steps
}

/// For a failover that rejoins the failed primary if its node is ready.
pub(super) fn in_failover<Details>(
    failover: &Failover<'_>,
    promotion: Promotion<Details>,
) -> Promotion<Details> {
    if failover.failed_primary.node_ready {
        add_to_failover(failover, RemainingWal::InThisRun, promotion)
    } else {
        in_failover_without_rejoin(failover, promotion)
    }
}

pub(in crate::engines) fn in_failover_without_rejoin<Details>(
    failover: &Failover<'_>,
    promotion: Promotion<Details>,
) -> Promotion<Details> {
    add_to_failover(failover, RemainingWal::LaterOrNever, promotion)
}

fn add_to_failover<Details>(
    failover: &Failover<'_>,
    remaining: RemainingWal,
    mut promotion: Promotion<Details>,
) -> Promotion<Details> {
    promotion.notes.extend(consumers::failover_notes(failover));

    let from = failover.failed_primary.pod.as_str();
    let candidate = failover.candidate;
    if candidate.archives_as_standby() {
        return promotion;
    }
    // In an exchange, the template of the primary may have the command.
    if candidate.may_archive() && !candidate.archives() && failover.request.exchange.is_none() {
        promotion.interim_notes.push(text!(
            "{} has no archive_command: set it afterwards, and take a new base backup",
            failover.candidate_name()
        ));
    } else if candidate.may_archive() {
        promotion.interim_notes.push(match remaining {
            RemainingWal::InThisRun => text!(
                "the rejoin archives the last WAL of {from}; without it, take a new base backup"
            ),
            RemainingWal::LaterOrNever => text!(
                "the archive may lack the last WAL of {from}: take a new base backup afterwards"
            ),
        });
    }

    // Only the StatefulSet of the primary may have an archive. The step itself finds that out.
    let new_primary = failover.request.new_primary();
    let changes_template = !in_same_statefulset(&new_primary.pod.name, failover.candidate_name());
    let is_undecided = changes_template && candidate.archive.is_some();
    if (candidate.may_archive() || is_undecided)
        && let Some(timeline) = candidate.timeline()
    {
        promotion
            .after
            .insert(0, archive::mark_gap(new_primary, timeline, remaining));
    }
    promotion
}
