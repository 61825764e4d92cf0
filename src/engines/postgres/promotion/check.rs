//! The checks of a switchover.

use super::server_state;
use crate::engine::ProbeAnswers;
use crate::engines::postgres::server::Server;
use crate::model::Verdict;
use crate::plan::{Check, EngineCheck};

/// Builds a check of this engine.
pub(super) fn check(code: &str, params: &[(&str, &str)], description: String) -> Check {
    Check::Engine(EngineCheck::new(code, params, description))
}

/// Builds a check for slots.
pub(super) fn slots(code: &str, pod: &str, names: &[String]) -> Check {
    let state = match (code == "slots-exist", names.len()) {
        (true, 1) => "exists",
        (true, _) => "exist",
        (false, 1) => "is dropped",
        (false, _) => "are dropped",
    };
    let description = format!("{} {state} on {pod}", slot_names(names));
    check(code, &[("pod", pod), ("slots", &names.join(", "))], description)
}

/// Formats `slot a` or `slots a, b`.
pub(super) fn slot_names(names: &[String]) -> String {
    format!("{} {}", if names.len() == 1 { "slot" } else { "slots" }, names.join(", "))
}

/// Judges a check of a switchover; `None` for any other check.
pub(in crate::engines::postgres) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Option<Verdict> {
    let judge: fn(&EngineCheck, &Server, &ProbeAnswers<'_>) -> Verdict = match check.code.as_str() {
        "slots-exist" => |check, server, _| check_slots(check, server, true),
        "slots-dropped" => |check, server, _| check_slots(check, server, false),
        "primary" => |check, server, _| check_recovery_state(check, server, false),
        "in-recovery" => |check, server, _| check_recovery_state(check, server, true),
        "restarted-as-standby" => restarted_as_standby,
        "ready-to-stop" => ready_to_stop,
        "ready-to-promote" => super::failover::ready_to_promote,
        "most-wal" => super::repair::has_most_wal,
        "streams-from" => streams_from,
        "all-streaming" => return Some(all_stream_from(check, answers)),
        _ => return None,
    };
    Some(with_server(answers, check.param("pod"), |server| judge(check, server, answers)))
}

/// Judges a check on one server; returns `Unknown` if the server does not respond.
fn with_server(answers: &ProbeAnswers<'_>, pod: &str, judge: impl FnOnce(&Server) -> Verdict) -> Verdict {
    match server_state(answers, pod) {
        Ok(server) => judge(&server),
        Err(why) => Verdict::unknown(format!("{pod} does not respond ({why})")),
    }
}

fn check_slots(check: &EngineCheck, server: &Server, should_exist: bool) -> Verdict {
    let pod = check.param("pod");
    let exists = |name: &str| server.slots.iter().any(|slot| slot.slot_name == name);
    match check.param("slots").split(", ").find(|name| exists(name) != should_exist) {
        None => Verdict::Holds,
        Some(name) if should_exist => Verdict::not_yet(format!("slot {name} does not exist on {pod}")),
        Some(name) => Verdict::not_yet(format!("slot {name} still exists on {pod}")),
    }
}

fn check_recovery_state(check: &EngineCheck, server: &Server, recovery: bool) -> Verdict {
    let pod = check.param("pod");
    match server.in_recovery {
        found if found == recovery => Verdict::Holds,
        true => Verdict::not_yet(format!("{pod} is a standby")),
        false => Verdict::not_yet(format!("{pod} is the primary")),
    }
}

/// Holds when the old primary is a standby and the candidate has all of its WAL.
fn restarted_as_standby(check: &EngineCheck, old: &Server, answers: &ProbeAnswers<'_>) -> Verdict {
    let (pod, candidate) = (check.param("pod"), check.param("candidate"));
    if !old.in_recovery {
        let same = old.started.map(|started| started.to_string()).as_deref() == Some(check.param("started"));
        return if same {
            Verdict::not_yet(format!("{pod} is stopping"))
        } else {
            Verdict::broken(format!(
                "{pod} restarted as the primary and accepts writes again: the container removes standby.signal at startup"
            ))
        };
    }
    with_server(answers, candidate, |new| {
        let lsns = (old.checkpoint.as_ref().and_then(|checkpoint| checkpoint.lsn), old.wal_end(), new.wal_end());
        match lsns {
            (Some(end), Some(old_wal_end), Some(new_wal_end)) if new_wal_end > end && new_wal_end >= old_wal_end => {
                Verdict::Holds
            }
            (Some(_), Some(old_wal_end), Some(new_wal_end)) => Verdict::not_yet(format!(
                "{candidate} is catching up: it has WAL up to {new_wal_end}, {pod} up to {old_wal_end}"
            )),
            _ => Verdict::unknown("no WAL position reported"),
        }
    })
}

/// Right before the shutdown: the old primary is still the primary, and the candidate streams from it.
fn ready_to_stop(check: &EngineCheck, old: &Server, answers: &ProbeAnswers<'_>) -> Verdict {
    let (pod, candidate) = (check.param("pod"), check.param("candidate"));
    with_server(answers, candidate, |new| {
        if old.in_recovery && new.in_recovery {
            return Verdict::broken(format!(
                "{pod} is already a standby: run `undo` to make it the primary again, then promote {candidate} again"
            ));
        }
        let is_streaming =
            new.wal_receiver.as_ref().and_then(|receiver| receiver.status.as_deref()) == Some("streaming");
        if !new.in_recovery {
            Verdict::broken(format!("{candidate} already accepts writes"))
        } else if is_streaming && new.timeline() == old.timeline() {
            Verdict::Holds
        } else {
            Verdict::not_yet(format!("{candidate} is not streaming from {pod}"))
        }
    })
}

/// Holds when a standby streams from the new primary, on its timeline.
fn streams_from(check: &EngineCheck, standby: &Server, answers: &ProbeAnswers<'_>) -> Verdict {
    let (pod, primary) = (check.param("pod"), check.param("primary"));
    if !standby.in_recovery {
        return Verdict::broken(format!("{pod} accepts writes: there are two primaries"));
    }
    with_server(answers, primary, |primary_server| {
        if is_streaming_from(pod, standby, primary_server, answers) {
            Verdict::Holds
        } else {
            Verdict::not_yet(format!("{pod} is not streaming from {primary} yet"))
        }
    })
}

/// Whether a standby streams directly from a server, on its timeline.
pub(super) fn is_streaming_from(pod: &str, standby: &Server, upstream: &Server, answers: &ProbeAnswers<'_>) -> bool {
    let is_listed = upstream
        .standbys
        .iter()
        .any(|row| row.state.as_deref() == Some("streaming") && belongs_to_pod(row, pod, answers));
    let is_streaming =
        standby.wal_receiver.as_ref().and_then(|receiver| receiver.status.as_deref()) == Some("streaming");
    is_streaming && is_listed && standby.timeline() == upstream.timeline()
}

/// Whether a row of `pg_stat_replication` belongs to a pod.
fn belongs_to_pod(row: &super::super::server::Standby, pod: &str, answers: &ProbeAnswers<'_>) -> bool {
    let address = answers.pods.iter().find(|one| one.meta.name == pod).and_then(|pod| pod.ip.as_deref());
    let name = row.application_name.as_deref().unwrap_or_default();
    name == pod || name == pod.replace('-', "_") || (row.client_addr.is_some() && row.client_addr.as_deref() == address)
}

/// Holds when there is one primary and all other members stream from it.
fn all_stream_from(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let primary = check.param("primary");
    let verdicts = answers.pods.iter().filter(|pod| pod.meta.name != primary).map(|pod| {
        let check = EngineCheck::new("streams-from", &[("pod", &pod.meta.name), ("primary", primary)], "");
        with_server(answers, &pod.meta.name, |standby| streams_from(&check, standby, answers))
    });
    let is_primary = with_server(answers, primary, |primary_server| {
        if primary_server.in_recovery { Verdict::broken(format!("{primary} is a standby")) } else { Verdict::Holds }
    });
    verdicts.fold(is_primary, Verdict::and)
}
