//! A promotion by exchange of volumes. The candidate is promoted in its own pod, where no writer
//! finds it, for the new timeline.
//!
//! ```text
//! before   give the candidate the slots of the primary; configure the primary's data to start as a
//!          standby
//! promote  once the candidate has replayed the shutdown checkpoint
//! after    the other standbys find the primary under its old name, and follow by themselves
//! ```

use super::check::PromotionCheck;
use super::steps::{self, REJOIN_TIMEOUT};
use super::{Failover, Switchover, eligibility};
use crate::engine_api::condition::Condition;
use crate::engine_api::promotion::wait_until;
use crate::engine_api::replication::Responding;
use crate::engine_api::{
    ExchangeDetails, FailoverByExchangeDetails, MemberServer, Promotion, PromotionRequest, Takeover,
};
use crate::engines::postgres::server::Server;
use crate::engines::postgres::slots::is_member_slot;
use crate::engines::postgres::{operations, preconditions};
use crate::plan::{Effect, Step, Summary};

pub(super) fn switchover(switchover: &Switchover<'_>) -> Promotion<ExchangeDetails> {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let request = switchover.request;
    let primary = &from.pod.name;
    let candidate = &to.pod.name;
    let physical = switchover
        .primary
        .slots
        .iter()
        .filter(|slot| is_member_slot(slot, switchover.primary, switchover.probed_pods));
    let slots: Vec<String> = physical.map(|slot| slot.slot_name.clone()).collect();
    let names = switchover
        .primary
        .settings
        .synchronous_standby_names
        .as_deref()
        .unwrap_or_default();
    let moves_names = [switchover.primary, switchover.candidate]
        .iter()
        .any(|server| server.has_on_volume("synchronous_standby_names"))
        && switchover
            .candidate
            .settings
            .synchronous_standby_names
            .as_deref()
            != Some(names);

    let mut before = Vec::from_iter(steps::test_restore_command(switchover));
    before.extend(create_missing(to, switchover.candidate, slots.clone()));
    if moves_names {
        before.push(steps::set_synchronous_standby_names(to, names));
    }

    before.push(take_place(switchover));
    let description = format!("promote the data of {candidate} once it has all WAL");
    let promote = to.command(description, operations::PROMOTE_AFTER_SHUTDOWN.with(&[]));
    let is_attached = steps::streams_from(candidate, primary);
    let objections = eligibility::exchange_objections(switchover);
    Promotion {
        objections,
        summary: Summary::lossless(format!(
            "writes pause until {primary} has restarted and is ready"
        )),
        interim_notes: eligibility::interim_notes(switchover, false),
        before,
        promote: vec![steps::promote_step(to, primary, promote, Vec::new())],
        details: ExchangeDetails {
            way_back_note: None,
            may_stop: vec![
                PromotionCheck::PastCheckpoint {
                    primary: primary.clone(),
                }
                .of(candidate, format!("{candidate} streams from {primary}")),
            ],
            stopped_when: vec![
                PromotionCheck::Disconnected
                    .of(candidate, format!("{primary} has stopped sending WAL")),
            ],
            restart_risk: None,
            takeover: takeover(from, switchover.candidate),

            demote: vec![
                wait_until(is_attached.clone(), REJOIN_TIMEOUT),
                steps::clean_up_standby(to, &slots, is_attached),
            ],
        },
        after: follow(request, &switchover.siblings),
        ..Promotion::default()
    }
}

/// Plans a failover by exchange. The other standbys keep their settings, so the slots keep
/// their names.
pub(super) fn failover(failover: &Failover<'_>) -> Promotion<FailoverByExchangeDetails> {
    let request = failover.request;
    let to = &failover.request.candidate;
    let slots = failover
        .siblings
        .iter()
        .filter_map(|(_, server)| server.settings.primary_slot_name.clone());
    // The rejoin of the candidate finds the name of its slot in the settings on this volume.
    let own_slot = match failover.candidate.configured_slot() {
        Some(name) if failover.candidate.has_on_volume("primary_slot_name") => name.to_owned(),
        Some(_) | None => failover.slot(&to.pod.name),
    };
    let slots = slots
        .chain([own_slot])
        .filter(|name| !name.is_empty())
        .collect();
    let mut before = Vec::from_iter(create_missing(to, failover.candidate, slots));
    if failover.blocks_commits() {
        before.push(steps::set_synchronous_standby_names(to, ""));
    }

    Promotion::unless_refused(failover.objections(), || {
        let plain = failover.promotion();
        let mut after = preconditions::catch_up_siblings(failover);
        after.extend(follow(request, &failover.siblings));
        Promotion {
            summary: plain.summary,
            notes: plain.notes,
            before,
            promote: plain.promote,
            after,
            details: FailoverByExchangeDetails {
                unreplicated: plain.details.unreplicated,
                takeover: takeover(request.new_primary(), failover.candidate),
                verify: plain.details.verify,
            },
            ..Promotion::default()
        }
    })
}

fn create_missing(member: &MemberServer, server: &Server, mut slots: Vec<String>) -> Option<Step> {
    slots.retain(|name| server.slots.iter().all(|slot| slot.slot_name != *name));
    steps::create_slots(member, &slots)
}

/// Configures the primary's data to start as a standby in the candidate's pod. Settings of the pod
/// template are not copied: a copy on the volume would override a later change of the template.
fn take_place(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let candidate = switchover.candidate;
    let conninfo = if candidate.has_on_volume("primary_conninfo") {
        "copy"
    } else {
        "keep"
    };
    let slot = if candidate.has_on_volume("primary_slot_name") {
        candidate.slot().unwrap_or_default()
    } else {
        ""
    };
    let effect = Effect::Pipe {
        from: to.process(operations::SHOW_CONNINFO.with(&[])),
        into: from.process(operations::TAKE_PLACE.with(&[conninfo, slot])),
        description: format!(
            "configure the data of {} to start as a standby",
            from.pod.name
        ),
    };
    Step::idempotent(effect, steps::restore_primary(from), REJOIN_TIMEOUT)
}

fn takeover(primary: &MemberServer, candidate: &Server) -> Takeover {
    let name = &primary.pod.name;
    let system = candidate.system_identifier.clone().unwrap_or_default();
    let took_over = PromotionCheck::TookOver { system }.of(name, format!("{name} is the primary"));
    Takeover {
        started_when: vec![took_over],
        ..Takeover::default()
    }
}

fn follow(request: &PromotionRequest<'_>, siblings: &[Responding<'_, Server>]) -> Vec<Step> {
    let primary = &request.new_primary().pod.name;
    // A cascading standby gets the new timeline from its upstream standby.
    // <https://www.postgresql.org/docs/current/warm-standby.html#CASCADING-REPLICATION>
    let is_direct = |server: &Server| {
        let upstream = server
            .primary_host
            .as_deref()
            .and_then(|host| host.split('.').next());
        request
            .siblings
            .iter()
            .chain([&request.candidate])
            .all(|other| Some(other.pod.name.as_str()) != upstream)
    };
    let direct = siblings
        .iter()
        .filter(|(_, server)| is_direct(server) && !server.is_delayed());

    // One that connects to the address of the former pod gets no answer, and Linux gives up only
    // after 127 s (`tcp_syn_retries`).
    direct
        .map(|(member, _)| {
            wait_until(
                steps::streams_from(&member.pod.name, primary),
                REJOIN_TIMEOUT,
            )
        })
        .collect()
}
