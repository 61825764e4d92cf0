//! A promotion by exchange of volumes. It needs no GTIDs: all replicas stop at one position, and
//! continue with the first file of the binary log that the primary writes on its new volume.
//!
//! ```text
//! before   save the replication credentials of the candidate in its data, for the member that gets
//!          the other volumes
//! fence    make the primary read-only; wait for the replicas; park those that go by position
//! promote  the data of the candidate forgets its source
//! after    the parked replicas get the new position; those with GTIDs follow by themselves
//! ```

use super::delayed::{awaited_if_current, not_most_advanced};
use super::steps::{self, COMMAND_TIMEOUT, REPLICATION_TIMEOUT};
use super::{Failover, PromotionCheck, Switchover, eligibility, semi_sync_settings};
use crate::engine_api::condition::Condition;
use crate::engine_api::replication::Responding;
use crate::engine_api::{
    ExchangeDetails, FailoverByExchangeDetails, MemberServer, ProbeAnswers, Promotion,
    PromotionRequest, Takeover,
};
use crate::engines::mysql::channel::Channel;
use crate::engines::mysql::operations;
use crate::engines::mysql::server::Server;
use crate::model::{Objection, PodName, Rule, Workload};
use crate::phrase::{Text, few, kubectl, text};
use crate::plan::{AppliedWhen, Check, Effect, Reversal, Step, Summary, Undo};

/// Returns why no replica can be promoted in its own pod, with its current configuration.
pub(in crate::engines::mysql) fn why_primary_stays(
    answers: &ProbeAnswers<'_>,
    _: &Workload,
    primary: &PodName,
) -> Option<Objection> {
    let probed_pods = answers.parse(Server::read);
    let has_failed = probed_pods.answer_of(primary.as_str()).is_err();
    let reason = |server: &Server| {
        let is_too_old = !server.is_mariadb() && server.release()?[..] < [8, 0, 23][..];
        if !has_gtids(server) {
            Some("replicates by binary log position")
        } else if !server.logs_updates() {
            Some("has no binary log of replicated transactions")
        } else if server.is_writable {
            Some("is a writable replica")
        } else if is_too_old {
            Some("runs a MySQL before 8.0.23")
        } else if server.ignores_persisted_variables()
            || (has_failed && !server.can_persist_read_only())
        {
            Some("cannot keep read_only on its volume")
        } else {
            None
        }
    };
    let mut replicas = probed_pods
        .responding()
        .filter(|(_, server)| !server.channels.is_empty());
    replicas.find_map(|(probed, server)| {
        Some(Rule::Settings.permanent(format!("{} {}", probed.name(), reason(server)?)))
    })
}

pub(super) fn switchover(switchover: &Switchover<'_>) -> Promotion<ExchangeDetails> {
    let request = switchover.request;
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let primary = &from.pod.name;
    let candidate = switchover.candidate;
    let must_wait = |(member, server): &Responding<'_, Server>| {
        member.pod == to.pod || !has_gtids(server) || !candidate.passes_log_to(switchover.primary)
    };
    let catch_up = switchover
        .replicas()
        .filter(must_wait)
        .map(|(member, server)| wait_for_end(from, member, server));
    let parked: Vec<_> = switchover
        .siblings
        .iter()
        .filter(|(_, server)| !has_gtids(server))
        .map(|(member, _)| *member)
        .collect();
    let at_end = PromotionCheck::AtEndOf {
        primary: primary.clone(),
    };

    Promotion::unless_refused(objections(switchover), || Promotion {
        summary: summary(primary, candidate),
        notes: Vec::from_iter(retired_log_note(
            to,
            candidate,
            candidate.passes_log_to(switchover.primary),
        )),
        before: [steps::save_credentials(to, to, "its next volumes")]
            .into_iter()
            .chain(copy_markers((to, candidate), (from, switchover.primary)))
            .chain(copy_markers((from, switchover.primary), (to, candidate)))
            .collect(),
        fence: [stop_writes(from, candidate)]
            .into_iter()
            .chain(catch_up)
            .chain(parked.iter().copied().map(park))
            .collect(),
        promote: vec![hand_over(to, candidate, Vec::new())],
        details: ExchangeDetails {
            may_stop: vec![
                PromotionCheck::FencedForAll
                    .of(primary, format!("{primary} is read-only for all users")),
                at_end.of(
                    &to.pod.name,
                    format!("{} has all transactions", to.pod.name),
                ),
            ],
            demote: demote(switchover),
            takeover: takeover(request),
            ..ExchangeDetails::default()
        },
        after: switchover
            .siblings
            .iter()
            .map(|(member, server)| awaited_if_current(follow(request, member), server))
            .collect(),
        ..Promotion::default()
    })
}

/// See `retire_log` in `carry-gtids.sh`.
fn retired_log_note(to: &MemberServer, candidate: &Server, passes_log: bool) -> Option<Text> {
    (candidate.is_mariadb() && !passes_log).then(|| {
        text!(
            "any earlier binary log on the volume of {} has a gap: its files are no longer sent, \
             and do not expire",
            to.pod.name
        )
    })
}

/// Each member's start script must find its markers on the volumes of the other.
fn copy_markers(
    (owner, of_owner): Responding<'_, Server>,
    (other, of_other): Responding<'_, Server>,
) -> Option<Step> {
    let markers = of_owner.markers.iter();
    let missing: Vec<&str> = markers
        .filter(|name| !of_other.markers.contains(name))
        .map(String::as_str)
        .collect();
    if missing.is_empty() {
        return None;
    }
    let description = format!(
        "create the empty files of {} in the data of {}: {}",
        owner.pod.name,
        other.pod.name,
        few(&missing)
    );
    let effect = other.command(description, operations::MARK.with(&missing));
    let undo = Undo::not_needed("the server does not read them");
    Some(Step::idempotent(effect, undo, COMMAND_TIMEOUT))
}

/// A direct write to a replica is noticed only by its GTID, which needs a binary log.
fn summary(primary: &str, candidate: &Server) -> Summary {
    let clients = format!("writes pause until {primary} has restarted and is ready");
    let lack = if candidate.executed_gtids().is_none() {
        "GTIDs"
    } else if candidate.is_on("log_bin") {
        return Summary::lossless(clients);
    } else {
        "binary log"
    };
    Summary {
        clients,
        ..Summary::of_data(format!(
            "keeps all writes of the primary; with no {lack}, writes that went directly to the \
             replica cannot be detected"
        ))
    }
}

fn objections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let to = &switchover.request.candidate;
    let primary = switchover.primary;
    let candidate = switchover.candidate;
    let mut objections = eligibility::check_replication(switchover);
    let errant = eligibility::check_no_errant_transactions(
        switchover.request.workload,
        to,
        candidate,
        primary,
    );
    objections.extend(errant.map(|objection| {
        if switchover.siblings.is_empty() || candidate.passes_log_to(primary) {
            return objection;
        }
        objection
            .requirement("the other replicas could not get them: a new binary log begins")
            .under(Rule::History)
    }));
    objections.extend(
        [(switchover.from, primary), (to, candidate)]
            .into_iter()
            .filter_map(|(member, server)| eligibility::check_filters(member, server)),
    );

    let differs = ["version", "datadir"].into_iter().find(|name| {
        let value = |server: &'_ Server| {
            server
                .variable(name)
                .and_then(|value| value.split('-').next())
                .map(str::to_owned)
        };
        value(primary) != value(candidate)
    });
    if let Some(name) = differs {
        let reason = format!(
            "{} has another {name} than {}",
            to.pod.name, switchover.from.pod.name
        );
        objections.push(
            Rule::Settings
                .permanent(reason)
                .requirement("each must start with the data of the other"),
        );
    }
    objections
}

pub(super) fn failover(failover: &Failover<'_>) -> Promotion<FailoverByExchangeDetails> {
    let request = failover.request;
    let to = &failover.request.candidate;
    let candidate = failover.candidate;
    let by_gtid = failover.members().all(|(_, server)| has_gtids(server));
    let mut objections = failover.check_replication();
    objections.extend(eligibility::check_filters(to, candidate));
    if objections.iter().all(Objection::can_be_overridden) {
        objections.extend(if by_gtid {
            failover.check_most_advanced()
        } else {
            check_furthest(failover)
        });
    }

    // A sibling can get missing transactions only from the binary log of the candidate.
    let can_follow = |server: &Server| match (by_gtid, candidate.received_and_executed_gtids()) {
        (true, Some(all)) => {
            candidate.passes_log_to_source()
                || server
                    .received_and_executed_gtids()
                    .and_then(|own| all.difference(&own))
                    .is_some_and(|missing| missing.is_empty())
        }
        _ => position_of(server) == position_of(candidate),
    };
    let (following, behind): (Vec<_>, Vec<_>) = failover
        .siblings
        .iter()
        .copied()
        .partition(|(_, server)| can_follow(server));

    // MySQL itself notices a gap in GTIDs.
    let parked = following.iter().filter(|(_, server)| !has_gtids(server));
    let parked = parked.chain(
        behind
            .iter()
            .filter(|(_, server)| server.is_mariadb() || !has_gtids(server)),
    );
    let ready = if by_gtid {
        steps::promote_without_primary(to, candidate, failover.failed_primary.pod.as_str()).requires
    } else {
        vec![stopped_at(to, candidate)]
    };
    let rebuild = |(member, _): &Responding<'_, Server>| {
        let command = kubectl(
            "stateful rebuild {} -n {}",
            &[&member.pod.name, &request.workload.meta.namespace],
        );
        text!(
            "{} lacks transactions that are in no binary log, and stays behind until {}",
            member.pod.name,
            command
        )
    };

    Promotion::unless_refused(objections, || {
        let plain = failover.promotion();
        let primary = request.new_primary();
        let account = (!following.is_empty())
            .then(|| steps::create_account(steps::saved_credentials(primary), primary));
        let attach = following
            .iter()
            .map(|(member, server)| awaited_if_current(follow(request, member), server));
        let semi_sync = semi_sync_settings::failover_by_exchange_note(
            failover.failed_primary.pod.as_str(),
            candidate,
        );
        let unchanged = |(member, server): &Responding<'_, Server>| {
            if by_gtid {
                Vec::new()
            } else {
                vec![stopped_at(member, server)]
            }
        };
        Promotion {
            summary: plain.summary,
            notes: (behind.iter().map(rebuild).chain(semi_sync))
                .chain(retired_log_note(
                    to,
                    candidate,
                    candidate.passes_log_to_source(),
                ))
                .collect(),
            before: vec![steps::save_credentials(to, to, "its next volumes")],
            fence: parked
                .map(|sibling| Step {
                    requires: unchanged(sibling),
                    ..park(sibling.0)
                })
                .collect(),
            promote: vec![hand_over(to, candidate, ready)],
            after: account.into_iter().chain(attach).collect(),
            starts_new_log: !(by_gtid && candidate.passes_log_to_source()),
            details: FailoverByExchangeDetails {
                unreplicated: plain.details.unreplicated,
                takeover: takeover(request),
                verify: None,
            },
            ..Promotion::default()
        }
    })
}

pub(super) fn has_gtids(server: &Server) -> bool {
    server.executed_gtids().is_some() && server.channels.iter().all(|channel| channel.by_gtid)
}

/// Where a replica that has lost its source has stopped; `None` while it may continue. The offset
/// is padded, so that positions can be compared as strings.
pub(super) fn final_position(channel: &Channel) -> Option<String> {
    if channel.is_receiving() {
        return None;
    }
    let (file, offset) = if channel.has_delayed_transactions() {
        // It keeps its relay log.
        channel.received_position.as_ref()?
    } else if channel.is_idle || channel.has_failed_applier() {
        channel.applied.as_ref()?
    } else {
        return None;
    };
    Some(format!("{file}:{offset:010}"))
}

fn position_of(server: &Server) -> Option<String> {
    server.channels.first().and_then(final_position)
}

fn check_furthest(failover: &Failover<'_>) -> Vec<Objection> {
    let check = |(member, server): Responding<'_, Server>| {
        let name = &member.pod.name;
        let candidate = failover.candidate_name();
        match (position_of(server), position_of(failover.candidate)) {
            (None, _) => Some(
                Rule::Lag
                    .transient(format!("{name} still applies transactions"))
                    .requirement("positions are compared at rest"),
            ),
            (Some(own), Some(other)) if own > other => Some(not_most_advanced(
                name,
                server,
                format!("{name} is at {own}, {candidate} at {other}"),
            )),
            (Some(_), _) => None,
        }
    };
    failover.members().filter_map(check).collect()
}

fn stopped_at(member: &MemberServer, server: &Server) -> Check {
    let name = &member.pod.name;
    let position = position_of(server).unwrap_or_default();
    PromotionCheck::StoppedAt { position }
        .of(name, format!("{name} has stopped at its planned position"))
}

/// Whether the scripts persist the read-only setting. The primary's data will start in the
/// candidate's pod, so the setting is persisted if the candidate has `super_read_only` now.
fn persistence(candidate: &Server) -> &'static str {
    if candidate.is_on("super_read_only") {
        "persist"
    } else {
        "running"
    }
}

fn stop_writes(primary: &MemberServer, candidate: &Server) -> Step {
    let name = &primary.pod.name;
    let effect = primary.command(
        format!("make {name} read-only and disconnect its clients"),
        operations::STOP_WRITES.with(&[persistence(candidate)]),
    );
    let revert = primary.poll(
        format!("make {name} writable again"),
        operations::UNFENCE.with(&[]),
    );
    Step::idempotent(
        effect,
        Undo::by(
            revert,
            AppliedWhen::Idempotent,
            vec![steps::is_primary(primary)],
        ),
        COMMAND_TIMEOUT,
    )
}

fn wait_for_end(primary: &MemberServer, replica: &MemberServer, server: &Server) -> Step {
    let operation = if server.is_delayed() {
        operations::WAIT_FOR_RECEIPT
    } else {
        operations::WAIT_FOR_POSITION
    };
    let verb = if server.is_delayed() {
        "receive"
    } else {
        "apply"
    };
    let effect = Effect::Pipe {
        from: primary.process(operations::END_POSITION.with(&[])),
        into: replica.process(operation.with(&[])),
        description: format!(
            "wait for {} to {verb} all transactions of {}",
            replica.pod.name, primary.pod.name
        ),
    };
    Step::idempotent(
        effect,
        Undo::not_needed("waiting changes nothing"),
        COMMAND_TIMEOUT,
    )
}

fn park(replica: &MemberServer) -> Step {
    let command = |verb: &str, word| {
        replica.command(
            format!("{verb} replication on {}", replica.pod.name),
            operations::PARK.with(&[word]),
        )
    };
    Step::idempotent(
        command("stop", "park"),
        Undo::by(
            command("restart", "resume"),
            AppliedWhen::Idempotent,
            Vec::new(),
        ),
        COMMAND_TIMEOUT,
    )
}

/// Removes the replication source from the candidate's data. The checks `ready` no longer pass
/// afterwards, so a repeated step skips them.
fn hand_over(to: &MemberServer, candidate: &Server, ready: Vec<Check>) -> Step {
    let name = &to.pod.name;
    let revert = to.command(
        format!("keep {name} as a replica"),
        operations::KEEP_SOURCE.with(&[persistence(candidate)]),
    );
    let by = Box::new(Reversal {
        effect: revert,
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
    });
    let undo = Undo::PointOfNoReturn {
        by,
        why: text!("the volumes of {name} go to the primary"),
    };
    let effect = to.command(
        format!("make the data of {name} that of the primary"),
        operations::HAND_OVER.with(&[]),
    );
    let is_done = PromotionCheck::HasNoSource.of(name, format!("{name} has no source"));
    Step {
        requires: ready,
        applied_when: AppliedWhen::Observed(is_done),
        ..Step::idempotent(effect, undo, REPLICATION_TIMEOUT)
    }
}

fn takeover(request: &PromotionRequest<'_>) -> Takeover {
    let primary = request.new_primary();
    let candidate = &request.candidate.pod.name;
    let effect = primary.poll(
        format!("make sure that {} accepts writes", primary.pod.name),
        operations::TAKE_OVER.with(&[]),
    );
    let undo = Undo::not_needed("it is the primary");
    Takeover {
        is_unpromoted: Some(
            PromotionCheck::HasSource.of(candidate, format!("{candidate} is a replica")),
        ),
        enable_writes: vec![Step {
            ensures: vec![steps::is_primary(primary)],
            ..Step::idempotent(effect, undo, REPLICATION_TIMEOUT)
        }],
        ..Takeover::default()
    }
}

fn follows(member: &MemberServer, primary: &MemberServer) -> Check {
    let name = &member.pod.name;
    let primary = &primary.pod.name;
    PromotionCheck::Follows {
        primary: primary.clone(),
    }
    .of(name, format!("{name} replicates from {primary}"))
}

fn attaching(effect: Effect, member: &MemberServer, primary: &MemberServer) -> Step {
    let undo = Undo::not_needed("replicas always replicate from the current primary");
    Step {
        ensures: vec![follows(member, primary)],
        ..Step::idempotent(effect, undo, REPLICATION_TIMEOUT)
    }
}

/// Restarts replication, also on a replica with GTIDs: by default it reconnects only after 60 s
/// (`SOURCE_CONNECT_RETRY`).
/// <https://dev.mysql.com/doc/refman/8.0/en/change-replication-source-to.html>
fn follow(request: &PromotionRequest<'_>, member: &MemberServer) -> Step {
    let primary = request.new_primary();
    let description = format!(
        "make {} continue with the new binary log of {}",
        member.pod.name, primary.pod.name
    );
    let from = primary.process(operations::START_POSITION.with(&[]));
    let into = member.process(operations::FOLLOW.with(&[]));
    attaching(
        Effect::Pipe {
            from,
            into,
            description,
        },
        member,
        primary,
    )
}

/// The candidate replicates as before, with the data of the old primary.
fn demote(switchover: &Switchover<'_>) -> Vec<Step> {
    let primary = switchover.from;
    let member = &switchover.request.candidate;
    let candidate = switchover.candidate;
    let host = candidate
        .channels
        .first()
        .map_or_default(|channel| channel.host.as_str());
    let port = switchover.primary.variable("port").unwrap_or("3306");
    let flags = semi_sync_settings::old_primary_flags(switchover);
    let source = if has_gtids(candidate) {
        operations::READ_SAVED_CREDENTIALS
    } else {
        operations::SOURCE_OPTIONS
    };
    let effect = Effect::Pipe {
        from: primary.process(source.with(&[])),
        into: member.process(operations::DEMOTE.with(&steps::demote_args(host, port, &flags))),
        description: format!(
            "make {} replicate from {}",
            member.pod.name, primary.pod.name
        ),
    };
    let responds =
        PromotionCheck::Responds.of(&member.pod.name, format!("{} responds", member.pod.name));
    let semi_sync = steps::enable_semi_sync(switchover, primary);
    let attach = Step {
        requires: vec![responds],
        ..attaching(effect, member, primary)
    };
    [attach]
        .into_iter()
        .chain(semi_sync)
        .chain([steps::delete_saved_credentials(primary)])
        .collect()
}
