//! Switchover with the `FAILOVER` command of the master.

use super::check::{follows, leads};
use super::{Switchover, eligibility};
use crate::engine::redis::probe::change;
use crate::engine::{MemberServer, Promotion};
use crate::plan::{AppliedWhen, Check, Effect, Limit, Reversal, Step, Undo, When};

/// Limit of a command.
pub(super) const COMMAND_LIMIT: Limit = Limit::seconds(60);

/// Limit for a member to replicate from the new master, including a full sync.
pub(super) const FOLLOW_LIMIT: Limit = Limit::seconds(180);

/// How long writes may be paused for the candidate, in milliseconds, before the master cancels the failover.
const HAND_OVER_MS: &str = "20000";

fn name(place: &MemberServer) -> &str {
    &place.pod.name
}

pub(super) fn step(effect: Effect, applied_when: AppliedWhen, ensures: Vec<Check>, undo: Undo, limit: Limit) -> Step {
    Step { when: When::Always, requires: Vec::new(), effect, applied_when, ensures, undo, limit }
}

/// Returns the objections and steps.
pub(super) fn promotion(switchover: &Switchover<'_>) -> Promotion {
    let mut objections = eligibility::objections(switchover);
    let way = eligibility::row(switchover).map(|row| (row.host.clone(), row.port.clone()));
    let host = switchover.promoting.candidate.host.clone();
    let (Some(way), Some(host)) = (way, host) else {
        if objections.is_empty() {
            let measured =
                format!("{} has no DNS name in the governing Service", name(&switchover.promoting.candidate));
            objections.push(eligibility::no(
                "noName",
                measured,
                "the other members need a name that survives a restart",
            ));
        }
        return Promotion { objections, ..Promotion::default() };
    };
    if !objections.is_empty() {
        return Promotion { objections, ..Promotion::default() };
    }
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let port = way.1.clone();
    Promotion {
        summary: format!(
            "no data loss; writes pause until {} has caught up, usually for milliseconds, at most for 20 s",
            name(to)
        ),
        notes: eligibility::notes(switchover),
        before: vec![rehearse(from, to, &host, &port), rewrite(to)],
        promote: vec![hand_over(from, to, &way)],
        after: after(switchover, &host, &port),
        ..Promotion::default()
    }
}

/// The old master tests its replication credentials on the candidate before anything is changed.
pub(super) fn rehearse(from: &MemberServer, to: &MemberServer, host: &str, port: &str) -> Step {
    let words = format!("check that {} can connect to {} as its replica", name(from), name(to));
    let effect = from.command(words, change(include_str!("test-connection.sh"), &["server", host, port]));
    step(
        effect,
        AppliedWhen::Idempotent,
        Vec::new(),
        Undo::NotNeeded { why: "it only tests the connection".to_owned() },
        COMMAND_LIMIT,
    )
}

/// A member saves its configuration, including its role.
pub(super) fn rewrite(place: &MemberServer) -> Step {
    let words = format!("check that {} can save its configuration (CONFIG REWRITE)", name(place));
    let effect = place.command(words, change(include_str!("rewrite-config.sh"), &["server"]));
    step(
        effect,
        AppliedWhen::Idempotent,
        Vec::new(),
        Undo::NotNeeded { why: "it only saves the current configuration".to_owned() },
        COMMAND_LIMIT,
    )
}

/// The master switches roles with the candidate.
fn hand_over(from: &MemberServer, to: &MemberServer, (host, port): &(String, String)) -> Step {
    let words = format!("switch the master from {} to {} (FAILOVER)", name(from), name(to));
    let effect = from.command(words, change(include_str!("switchover.sh"), &["server", host, port, HAND_OVER_MS]));
    let stay = Reversal {
        effect: from.poll(format!("keep {} as the master", name(from)), change(include_str!("cancel-switchover.sh"), &["server"])),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![leads(from)],
    };
    let why = format!("switch back with `kubectl stateful promote --to {}`", name(from));
    let undo = Undo::PointOfNoReturn { by: Box::new(stay), why };
    step(effect, AppliedWhen::Observed(leads(to)), vec![leads(to)], undo, COMMAND_LIMIT)
}

/// The new master saves its role, and all others replicate from it.
fn after(switchover: &Switchover<'_>, host: &str, port: &str) -> Vec<Step> {
    let to = &switchover.promoting.candidate;
    let words = format!("save the new role of {} (CONFIG REWRITE)", name(to));
    let written = step(
        to.command(words, change(include_str!("rewrite-config.sh"), &["server"])),
        AppliedWhen::Idempotent,
        Vec::new(),
        Undo::NotNeeded { why: "it only saves the current configuration".to_owned() },
        COMMAND_LIMIT,
    );
    let others = std::iter::once(switchover.from).chain(switchover.siblings.iter().map(|(place, _)| *place));
    std::iter::once(written).chain(others.map(|place| follow(place, to, host, port))).collect()
}

/// A member replicates from the new master, and saves that.
pub(super) fn follow(place: &MemberServer, to: &MemberServer, host: &str, port: &str) -> Step {
    let words = format!("make {} replicate from {}", name(place), name(to));
    step(
        place.command(words, change(include_str!("change-master.sh"), &["server", host, port])),
        AppliedWhen::Idempotent,
        vec![follows(place, to)],
        Undo::NotNeeded { why: "replicas always replicate from the current master".to_owned() },
        FOLLOW_LIMIT,
    )
}
