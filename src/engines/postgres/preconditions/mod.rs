//! What is checked, announced and prepared before a server stops, whatever the method is:
//! switchover, exchange, election, Patroni, or a restart or migration in place.
//!
//! ```text
//! logins       every standby can log in again
//! commits      no commit depends on a delayed standby, which reconnects only after its delay
//! replay       queries that block it are ended before the pause
//! statements   long and prepared transactions are announced
//! unlogged     a promotion empties these tables, and so does a stop that is not clean
//! checkpoint   a step, unless the method has its own: `next-start.sh`, and Patroni
//! ```

mod probe;
mod unlogged;

use std::cmp::Reverse;

use self::probe::Login;
pub(super) use self::probe::probe;
use super::promotion::{Failover, Switchover, check_unlogged_tables};
use super::server::Server;
use super::topology::{ProbedPods, read_pods};
use super::{archive_before_stop, operations};
use crate::engine_api::replication::{Responding, describe_untested_logins};
use crate::engine_api::{Maintenance, MemberServer, ProbeAnswers, Promotion, StopRequest};
use crate::model::{Objection, PodName, Rule, SyncState, Topology};
use crate::phrase::{Text, text};
use crate::plan::{Returns, Step, Timeout, Undo};

/// Open transactions of at least this age are announced.
const LONG_TRANSACTION_MS: i64 = 30_000;

/// The default of `max_standby_streaming_delay`.
const USUAL_CONFLICT_DELAY_MS: i64 = 30_000;

/// Longer than the limits in `checkpoint.sh`.
const PREPARATION_TIMEOUT: Timeout = Timeout::seconds(300);

/// Adds the preconditions to any method that replaces a running primary.
pub(super) fn add_to_switchover<Details>(
    switchover: &Switchover<'_>,
    promotion: &mut Promotion<Details>,
) {
    let answers = switchover.answers;
    let from = &switchover.from.pod.name;

    let objections = &mut promotion.objections;
    for (member, _) in switchover.members() {
        objections.extend(check_login(answers, &member.pod.name, Rule::Replicating));
    }
    objections.extend(check_commits(answers.topology));
    objections.extend(check_blocked_replay(switchover));
    objections.extend(check_unlogged_tables(answers));
    if switchover.primary.is_backed_up() {
        let reason = format!("a base backup of {from} is running");
        objections.push(
            Rule::Backup
                .transient(reason)
                .requirement("the switchover would abort it"),
        );
    }

    if let Some(prepared) = &switchover.primary.prepared
        && prepared.count > 0
    {
        promotion.notes.push(text!(
            "prepared transactions that keep their locks on the new primary: {}",
            prepared.count
        ));
    }
    promotion.notes.extend(delay_notes(&switchover.siblings));
    promotion
        .interim_notes
        .extend(transaction_note(from, switchover.primary));
    promotion
        .interim_notes
        .extend(untested_logins_note(answers, switchover.probed_pods));

    // A query may begin to block the candidate at any time, and clients would wait for its replay.
    let candidate = &switchover.request.candidate;
    promotion
        .before
        .extend(catch_up(candidate, switchover.candidate, 0));
    for (member, server) in &switchover.siblings {
        promotion
            .before
            .extend(catch_up(member, server, USUAL_CONFLICT_DELAY_MS));
    }
}

/// Adds the part that applies without a primary. None of it refuses a failover.
pub(in crate::engines) fn in_failover<Details>(
    failover: &Failover<'_>,
    mut promotion: Promotion<Details>,
) -> Promotion<Details> {
    let candidate = &failover.request.candidate;
    let step = catch_up(candidate, failover.candidate, USUAL_CONFLICT_DELAY_MS);
    promotion.before.extend(step);
    promotion.notes.extend(delay_notes(&failover.siblings));
    promotion
}

/// The steps without which the other standbys may never reach the timeline of a failover. Commits
/// may wait for the first of them, so the one with the least WAL to replay begins.
pub(in crate::engines) fn catch_up_siblings(failover: &Failover<'_>) -> Vec<Step> {
    let mut siblings = failover.siblings.clone();
    siblings.sort_by_key(|(_, server)| Reverse(server.replay_lsn));
    siblings
        .into_iter()
        .filter_map(|(member, server)| catch_up(member, server, USUAL_CONFLICT_DELAY_MS))
        .collect()
}

/// The objections and steps before a member stops.
pub(in crate::engines) fn maintenance(
    answers: &ProbeAnswers<'_>,
    stop: &StopRequest<'_>,
) -> Maintenance {
    let request = &stop.member;
    let mut planned = Maintenance::default();
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let Some(probed) = probed_pods.named(request.name.as_str()) else {
        return planned;
    };
    let Some(server) = probed.server() else {
        return planned;
    };

    // A standby is never refused: its restart may give it the current password.
    if !server.in_recovery {
        for standby in probed_pods.except(probed.name()) {
            planned
                .objections
                .extend(check_login(answers, standby.name(), Rule::Login));
        }
        planned.objections.extend(check_commits(answers.topology));
    }

    // The candidate of an exchange archives its WAL as the primary, and a rebuild has its own step.
    let is_archived_otherwise = matches!(stop.returns, Returns::Exchanged | Returns::Rebuilt);
    if !(server.in_recovery && is_archived_otherwise) {
        planned.before.extend(archive_before_stop(answers, request));
    }
    if let Some(member) = request.own_server(probed.pod)
        && !stop.is_failover
    {
        planned.flush = checkpoint(&member, server);
        planned.before.extend(planned.flush.clone());
        // An exchange has the objections of a switchover.
        if !server.in_recovery && stop.returns != Returns::Exchanged {
            unlogged::keep_tables(answers, probed.pod, &member, stop.returns, &mut planned);
        }
    }
    let slot = server.settings.primary_slot_name.as_deref();
    planned.may_fall_behind = server.in_recovery
        && slot.is_none_or(str::is_empty)
        && server.has_restore_command != Some(true);
    planned
}

/// The notes on a restart or a migration in place.
pub(in crate::engines) fn stop_notes(answers: &ProbeAnswers<'_>, pod: &PodName) -> Vec<Text> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let Ok(server) = probed_pods.answer_of(pod.as_str()) else {
        return Vec::new();
    };

    let mut notes = Vec::from_iter(transaction_note(pod.as_str(), server));
    if server.is_delayed() {
        notes.push(delay_note(pod.as_str()));
    }
    if server.in_recovery {
        if let Some(Login::Rejected(error)) = probe::login(answers, pod.as_str()) {
            notes.push(text!(
                "{pod} replicates again only if it starts with another login: {error}"
            ));
        }
        return notes;
    }

    notes.extend(untested_logins_note(answers, &probed_pods));
    let probed = probed_pods.named(pod.as_str());
    notes.extend(probed.and_then(|probed| unlogged::note(answers, probed.pod)));
    notes
}

/// The step that shortens the shutdown of a server; `None` if the user may not run it.
pub(super) fn checkpoint(member: &MemberServer, server: &Server) -> Option<Step> {
    if server.is_superuser != Some(true) {
        return None;
    }
    let description = format!("run a checkpoint on {}", member.pod.name);
    let effect = member.command(description, operations::CHECKPOINT.with(&[]));
    let undo = Undo::not_needed("a checkpoint changes no data");
    Some(Step::idempotent(effect, undo, PREPARATION_TIMEOUT))
}

/// The step for a standby whose settings let queries block its replay for longer than
/// `tolerated_ms`. The step itself looks for such queries, because they come and go.
fn catch_up(member: &MemberServer, server: &Server, tolerated_ms: i64) -> Option<Step> {
    if server.is_delayed() || server.replay_paused == Some(true) {
        return None;
    }
    let setting = server.settings.max_standby_streaming_delay.as_deref()?;
    // The value -1 means forever.
    if (0..=tolerated_ms).contains(&setting.parse::<i64>().ok()?) {
        return None;
    }

    let description = format!(
        "end the transactions on {} if they block WAL replay",
        member.pod.name
    );
    let effect = member.poll(description, operations::CATCH_UP.with(&[]));
    let undo = Undo::not_needed("transactions on a standby change no data");
    Some(Step::idempotent(effect, undo, PREPARATION_TIMEOUT))
}

fn check_login(answers: &ProbeAnswers<'_>, pod: &str, rule: Rule) -> Option<Objection> {
    let Login::Rejected(error) = probe::login(answers, pod)? else {
        return None;
    };
    let objection = rule
        .permanent(format!("a new replication login of {pod} fails: {error}"))
        .requirement("all standbys must reconnect after the primary has stopped");
    Some(objection.fix(format!(
        "make the role, pg_hba.conf and the login of {pod} (primary_conninfo) agree"
    )))
}

fn check_commits(topology: &Topology) -> Option<Objection> {
    let required = topology.sync.as_ref()?.wanted as usize;
    let synchronous = topology
        .members
        .iter()
        .filter(|member| member.sync.is_some_and(|state| state != SyncState::Async));
    let (delayed, others): (Vec<_>, Vec<_>) =
        synchronous.partition(|member| topology.is_delayed(&member.pod));
    if others.len() >= required {
        return None;
    }
    let reason = format!(
        "commits wait for the delayed standby {}",
        delayed.first()?.pod
    );
    Some(
        Rule::SyncStandby
            .permanent(reason)
            .requirement("it reconnects only after its delay, and commits would hang until then"),
    )
}

/// Names the cause of a lag that the planner refuses. With less lag, [`catch_up`] is enough.
fn check_blocked_replay(switchover: &Switchover<'_>) -> Option<Objection> {
    let oldest = switchover.candidate.replay_blockers.as_ref()?.first()?;
    let replayed = switchover.candidate.replay_lsn?;
    let lag = switchover.primary.wal_end()?.0.saturating_sub(replayed.0);
    if lag <= switchover.request.max_lag_bytes {
        return None;
    }
    let name = &switchover.request.candidate.pod.name;
    let reason = format!("a transaction blocks WAL replay on {name}; the oldest has PID {oldest}");
    Some(
        Rule::Lag
            .transient(reason)
            .fix("raise --max-lag: the plan then ends it before writes pause"),
    )
}

fn transaction_note(pod: &str, server: &Server) -> Option<Text> {
    let age = server
        .oldest_transaction_ms
        .filter(|age| *age >= LONG_TRANSACTION_MS)?;
    Some(text!(
        "a transaction on {pod} is {}s old and will be rolled back",
        age / 1000
    ))
}

fn untested_logins_note(answers: &ProbeAnswers<'_>, probed_pods: &ProbedPods<'_>) -> Option<Text> {
    let mut untested = Vec::new();
    for (probed, _) in probed_pods.responding() {
        if probe::login(answers, probed.name()) == Some(Login::Untested) {
            untested.push(probed.name());
        }
    }
    describe_untested_logins(&untested)
}

fn delay_notes(standbys: &[Responding<'_, Server>]) -> Vec<Text> {
    let delayed = standbys.iter().filter(|(_, server)| server.is_delayed());
    delayed
        .map(|(member, _)| delay_note(&member.pod.name))
        .collect()
}

fn delay_note(pod: &str) -> Text {
    text!(
        "{pod} is not awaited: it reconnects after its delay, and needs a rebuild if the primary \
         lacks its WAL by then"
    )
}
