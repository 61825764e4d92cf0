//! Objections to promoting a standby, and notes for the plan.

use super::{Switchover, names};
use crate::engine_api::replication::check_dns_name;
use crate::engines::postgres::clients::resume_replay_hint;
use crate::engines::postgres::server::Server;
use crate::model::{Known, Namespace, Objection, Rule};
use crate::phrase::{Text, bytes, text};

/// Reads one setting of a server.
pub(super) type Setting = fn(&Server) -> Option<&str>;

/// Settings that must be at least as high on a standby as on its primary.
/// <https://www.postgresql.org/docs/current/hot-standby.html#HOT-STANDBY-ADMIN>
pub(super) const STANDBY_MINIMUM_SETTINGS: &[(&str, Setting)] = &[
    ("max_connections", |server| {
        server.settings.max_connections.as_deref()
    }),
    ("max_locks_per_transaction", |server| {
        server.settings.max_locks_per_transaction.as_deref()
    }),
    ("max_prepared_transactions", |server| {
        server.settings.max_prepared_transactions.as_deref()
    }),
    ("max_wal_senders", |server| {
        server.settings.max_wal_senders.as_deref()
    }),
    ("max_worker_processes", |server| {
        server.settings.max_worker_processes.as_deref()
    }),
];

/// Lists all objections to the candidate.
pub(super) fn objections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let checks: [fn(&Switchover<'_>) -> Vec<Objection>; 7] = [
        check_version,
        check_sibling_lag,
        check_system_id_and_timeline,
        check_streaming,
        check_settings,
        check_connections,
        check_sync_standbys,
    ];
    checks.iter().flat_map(|check| check(switchover)).collect()
}

/// The objections if a failover manager configures the standbys.
pub(super) fn manager_objections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let checks = [
        check_sibling_lag,
        check_system_id_and_timeline,
        check_streaming,
    ];
    checks.iter().flat_map(|check| check(switchover)).collect()
}

/// The objections in an exchange of volumes. Names and templates stay where they are, and only the
/// settings on a volume move.
pub(super) fn exchange_objections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let mut objections = manager_objections(switchover);
    // No other standby has to change its primary.
    objections.extend(check_major_version(switchover.primary, 0));
    if switchover.candidate.has_on_volume("max_connections") {
        objections.extend(check_settings(switchover));
    }
    if switchover.primary.settings.data_directory != switchover.candidate.settings.data_directory {
        let reason = format!(
            "{} has another data directory than the primary",
            switchover.request.candidate.pod.name
        );
        objections.push(
            Rule::Settings
                .permanent(reason)
                .requirement("each must find its data on the volume of the other"),
        );
    }
    objections
}

fn check_version(switchover: &Switchover<'_>) -> Vec<Objection> {
    check_major_version(switchover.primary, switchover.siblings.len())
        .into_iter()
        .collect()
}

/// Refuses versions without `pg_promote()`, and those on which the other standbys cannot change
/// their primary without a restart.
pub(super) fn check_major_version(server: &Server, other_standbys: usize) -> Option<Objection> {
    let minimum = if other_standbys == 0 { 12 } else { 13 };
    let major = server.major().filter(|major| *major < minimum)?;
    Some(
        Rule::Settings
            .permanent(format!("PostgreSQL {major}"))
            .requirement("12 or later; 13 or later with several standbys"),
    )
}

/// The new primary does not keep old WAL for the other standbys.
fn check_sibling_lag(switchover: &Switchover<'_>) -> Vec<Objection> {
    let limit = switchover.request.max_lag_bytes;
    let too_far = switchover.siblings.iter().filter_map(|(member, server)| {
        let lag = switchover
            .primary
            .wal_end()?
            .0
            .checked_sub(server.wal_end()?.0)
            .filter(|lag| *lag > limit)?;
        let reason = format!("{} has not received {} of WAL", member.pod.name, bytes(lag));
        let rule = format!(
            "at most {} (--max-lag): the new primary may not have older WAL",
            bytes(limit)
        );
        Some(
            Rule::Lag
                .transient(reason)
                .requirement(rule)
                .fix("wait, or raise --max-lag"),
        )
    });
    too_far.collect()
}

/// The candidate has the primary's data and timeline.
fn check_system_id_and_timeline(switchover: &Switchover<'_>) -> Vec<Objection> {
    let name = &switchover.request.candidate.pod.name;
    let mut objections = Vec::new();
    let ids = (
        &switchover.candidate.system_identifier,
        &switchover.primary.system_identifier,
    );
    match ids {
        (Some(candidate_value), Some(other)) if candidate_value == other => {}
        (Some(_), Some(_)) => {
            let reason = format!("system identifier of {name} differs from the primary's");
            objections.push(
                Rule::Clusters
                    .permanent(reason)
                    .requirement("the candidate must be a copy of the primary"),
            );
        }
        (_, _) => objections.push(
            Rule::Clusters
                .unknown(format!(
                    "system identifier of {name} or of the primary is unknown \
                     (`pg_control_system()`)"
                ))
                .requirement("unknown counts as unsafe"),
        ),
    }

    let candidate_timeline = switchover.candidate.timeline();
    let primary_timeline = switchover.primary.timeline();
    if candidate_timeline != primary_timeline || candidate_timeline.is_none() {
        let describe = |timeline: Option<u32>| match timeline {
            Some(timeline) => format!("timeline {timeline}"),
            None => "an unknown timeline".to_owned(),
        };
        objections.push(
            Rule::History
                .permanent(format!(
                    "{name} is on {}, the primary on {}",
                    describe(candidate_timeline),
                    describe(primary_timeline)
                ))
                .requirement("the candidate must be on the primary's timeline"),
        );
    }
    objections
}

/// The candidate streams, and replays what it receives.
fn check_streaming(switchover: &Switchover<'_>) -> Vec<Objection> {
    let name = &switchover.request.candidate.pod.name;
    let namespace = &switchover.request.workload.meta.namespace;
    let mut objections = check_replay_active(name, namespace, switchover.candidate);
    let status = switchover
        .candidate
        .wal_receiver
        .as_ref()
        .and_then(|receiver| receiver.status.as_deref());
    if status != Some("streaming") {
        let state = status.unwrap_or("no WAL receiver");
        objections.push(
            Rule::Replicating
                .transient(format!("{name} is not streaming ({state})"))
                .requirement(
                    "only a streaming standby receives all WAL when the primary shuts down",
                ),
        );
    }

    let upstream = switchover
        .candidate
        .wal_receiver
        .as_ref()
        .and_then(|receiver| receiver.sender_host.as_deref()?.split('.').next());
    if let Some((standby, _)) = switchover
        .siblings
        .iter()
        .find(|(member, _)| Some(member.pod.name.as_str()) == upstream)
    {
        let reason = format!(
            "{name} streams from {}, which is a standby",
            standby.pod.name
        );
        let objection = Rule::Replicating
            .permanent(reason)
            .requirement("the candidate must stream from the primary");
        objections.push(objection.fix(switchover.from.repair_hint()));
    }
    objections
}

/// The candidate replays WAL without pause or delay.
pub(super) fn check_replay_active(
    name: &str,
    namespace: &Namespace,
    candidate: &Server,
) -> Vec<Objection> {
    let mut objections = Vec::new();
    if candidate.replay_paused != Some(false) {
        objections.push(
            Rule::Replicating
                .permanent(format!("WAL replay is paused on {name}"))
                .requirement("the candidate must replay all WAL first")
                .fix(resume_replay_hint(name, namespace)),
        );
    }

    let delay = candidate
        .settings
        .recovery_min_apply_delay
        .as_deref()
        .and_then(|delay| delay.parse::<i64>().ok());
    match delay {
        Some(0) => {}
        Some(delay) => objections.push(
            Rule::Replicating
                .permanent(format!(
                    "{name} delays WAL replay by {delay} ms (recovery_min_apply_delay)"
                ))
                .requirement("the candidate must replay WAL without delay"),
        ),
        None => objections.push(
            Rule::Replicating
                .unknown(format!("recovery_min_apply_delay of {name} is unknown"))
                .requirement("unknown counts as unsafe"),
        ),
    }
    objections
}

/// Checks `max_connections` and similar settings: future standbys >= candidate >= old primary.
fn check_settings(switchover: &Switchover<'_>) -> Vec<Objection> {
    let name = &switchover.request.candidate.pod.name;
    let mut objections = Vec::new();
    let number =
        |server: &Server, read: Setting| read(server).and_then(|value| value.parse::<i64>().ok());
    let others = switchover
        .siblings
        .iter()
        .map(|(member, server)| (&member.pod.name, *server));
    let all: Vec<_> = std::iter::once((&switchover.from.pod.name, switchover.primary))
        .chain(others)
        .collect();
    for (setting, read) in STANDBY_MINIMUM_SETTINGS {
        let Some(candidate_value) = number(switchover.candidate, *read) else {
            objections.push(
                Rule::Settings
                    .unknown(format!("{setting} of {name} is unknown"))
                    .requirement("a standby does not start with a lower value than its primary"),
            );
            continue;
        };

        for (other, server) in &all {
            let Some(value) = number(server, *read) else {
                continue;
            };

            if **other == switchover.from.pod.name && candidate_value < value {
                objections.push(
                    Rule::Settings
                        .permanent(format!(
                            "{setting} is {candidate_value} on {name} and {value} on {other}"
                        ))
                        .requirement("a lower value than on the old primary would reject clients")
                        .fix(format!("raise {setting} on {name} and restart it")),
                );
            } else if value < candidate_value {
                objections.push(
                    Rule::Settings
                        .permanent(format!(
                            "{setting} is {value} on {other} and {candidate_value} on {name}"
                        ))
                        .requirement("a standby does not start with a lower value than its primary")
                        .fix(format!("raise {setting} on {other} and restart it")),
                );
            }
        }
    }

    let settings = &switchover.candidate.settings;
    if settings.wal_level.as_deref() == Some("minimal") {
        objections.push(
            Rule::Settings
                .permanent(format!("wal_level is minimal on {name}"))
                .requirement("replication requires wal_level = replica or logical"),
        );
    }

    if settings.default_transaction_read_only.as_deref() != Some("off") {
        objections.push(
            Rule::Settings
                .permanent(format!(
                    "default_transaction_read_only is not off on {name}"
                ))
                .requirement("writes there would fail")
                .fix(format!(
                    "run `ALTER SYSTEM RESET default_transaction_read_only` on {name}, then reload"
                )),
        );
    }
    objections
}

/// The candidate has enough WAL senders and replication slots, and a stable name.
fn check_connections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let name = &switchover.request.candidate.pod.name;
    let mut objections = Vec::new();
    let future_standbys = switchover.siblings.len() + 1;
    let senders = switchover
        .candidate
        .settings
        .max_wal_senders
        .as_deref()
        .and_then(|value| value.parse::<usize>().ok());
    let used_senders = switchover.candidate.standbys.len();
    if let Some(senders) = senders
        && senders < used_senders + future_standbys
    {
        objections.push(
            Rule::Settings
                .permanent(format!(
                    "{name} allows {senders} WAL senders, {used_senders} are in use"
                ))
                .requirement(format!("the new primary needs {future_standbys} more"))
                .fix(format!("raise max_wal_senders on {name} and restart it")),
        );
    }

    let slots = switchover
        .candidate
        .settings
        .max_replication_slots
        .as_deref()
        .and_then(|value| value.parse::<usize>().ok());
    let required = switchover.missing_slots().len();
    let used = switchover.candidate.slots.len();
    if let Some(slots) = slots
        && slots < used + required
    {
        objections.push(
            Rule::Settings
                .permanent(format!(
                    "{name} allows {slots} replication slots, {used} are in use"
                ))
                .requirement(format!("the new primary needs {required} more"))
                .fix(format!(
                    "raise max_replication_slots on {name} and restart it"
                )),
        );
    }

    if switchover.host().is_none() {
        objections.extend(check_dns_name(&switchover.request.candidate));
    }

    objections
}

/// Enough future standbys are named in `synchronous_standby_names`: otherwise all commits hang.
/// <https://www.postgresql.org/docs/current/warm-standby.html#SYNCHRONOUS-REPLICATION-HA>
fn check_sync_standbys(switchover: &Switchover<'_>) -> Vec<Objection> {
    let names::SyncStandbys {
        setting,
        required,
        siblings,
        old_primary,
    } = switchover.future_sync_standbys();
    let matching = siblings + old_primary;
    if matching >= required {
        return Vec::new();
    }

    vec![
        Rule::MinReplicas
            .permanent(format!(
                "synchronous_standby_names = '{setting}' matches {matching} of the future standbys"
            ))
            .requirement(format!(
                "commits would hang (synchronous standbys required: {required})"
            ))
            .fix("change synchronous_standby_names first"),
    ]
}

/// Returns the notes on the new primary.
pub(super) fn notes(switchover: &Switchover<'_>) -> Vec<Text> {
    let mut notes = Vec::new();
    if let Some(setting) = switchover.new_synchronous_standby_names() {
        let to = &switchover.request.candidate.pod.name;
        notes.push(text!(
            "commits on {to} will use synchronous_standby_names = '{setting}'"
        ));
    }
    notes
}

/// Returns the notes on the switchover itself.
pub(super) fn interim_notes(switchover: &Switchover<'_>, fast: bool) -> Vec<Text> {
    let mut notes = Vec::new();
    let from = &switchover.from.pod.name;
    if switchover
        .candidate
        .count_sessions()
        .value()
        .is_some_and(|sessions| sessions.total() > 0)
    {
        notes.push(text!(
            "transactions on {} are ended if they block the replay of WAL",
            switchover.request.candidate.pod.name
        ));
    }

    // On the fast path, writes resume with one standby fewer until the old primary rejoins.
    match &switchover.request.restart_backoff {
        Known::Value(seconds @ 1..) if fast && switchover.request.replace_pod.is_none() => notes
            .push(text!(
                "{from} will rejoin as a standby in about {seconds} s: it restarted recently, so \
                 its kubelet delays the restart"
            )),
        Known::Unknown(why) if fast => notes.push(text!(
            "cannot estimate when {from} will rejoin as a standby: {why}"
        )),
        Known::Value(_) | Known::Unknown(_) => {}
    }
    notes
}
