//! The steps of a switchover.

use super::Switchover;
use super::check::check;
use super::failover::PatroniFailover;
use crate::engine::MemberServer;
use crate::engine::script::change_argv;
use crate::phrase::few;
use crate::plan::{AppliedWhen, Check, Effect, Limit, Reversal, Step, Undo, When};

/// Timeout of the test request.
const TRY_LIMIT: Limit = Limit::seconds(60);

/// Timeout of a switchover or failover: PostgreSQL shuts down only after it has archived all WAL.
const SWITCH_LIMIT: Limit = Limit::seconds(300);

/// Timeout until all members stream: Patroni may have to rewind or re-clone one.
const FOLLOW_LIMIT: Limit = Limit::seconds(180);

/// Concatenates the scripts of a command.
macro_rules! script {
    ($($name:literal),+) => {
        concat!(include_str!("../../env_or_file.sh"), include_str!("../client.sh"), $(include_str!($name)),+)
    };
}

fn name(place: &MemberServer) -> &str {
    &place.pod.name
}

fn leads(place: &MemberServer) -> Check {
    check("leads", &[("pod", name(place))], format!("{} is the leader", name(place)))
}

fn streams(pod: &str, leader: &MemberServer) -> Check {
    let about = [("pod", pod), ("leader", name(leader))];
    check("streams-from", &about, format!("{pod} streams from {}", name(leader)))
}

/// Tests whether Patroni accepts requests, before anything depends on it.
pub(super) fn rehearse(place: &MemberServer) -> Step {
    let words = format!("check that Patroni on {} accepts API requests from its own container", name(place));
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: place.command(words, change_argv(script!("post.sh", "test-api-access.sh"), &[])),
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
        undo: Undo::NotNeeded { why: "a check changes nothing".to_owned() },
        limit: TRY_LIMIT,
    }
}

/// Requests the switchover.
pub(super) fn switch(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.promoting.candidate);
    let names = [switchover.leader.as_str(), switchover.candidate.as_str()];
    let order = serde_json::json!({ "leader": switchover.leader, "candidate": switchover.candidate }).to_string();
    let argv_of = change_argv(script!("post.sh", "leader.sh", "switchover.sh"), &[names[0], names[1], &order]);
    let settled = Effect::Poll {
        pod: from.pod.clone(),
        container: from.container.clone(),
        words: format!("check that {} remains the leader and no switchover is pending", name(from)),
        argv: change_argv(script!("leader.sh", "wait-for-switchover-expiry.sh"), &names),
    };
    let by = Reversal { effect: settled, applied_when: AppliedWhen::Idempotent, ensures: vec![leads(from)] };
    let why = format!("switch back with `kubectl stateful promote --to {}`", name(from));
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: from.command(format!("run a Patroni switchover from {} to {}", name(from), name(to)), argv_of),
        applied_when: AppliedWhen::Observed(leads(to)),
        ensures: vec![leads(to)],
        undo: Undo::PointOfNoReturn { by: Box::new(by), why },
        limit: SWITCH_LIMIT,
    }
}

/// Waits until all other members stream from the new leader.
pub(super) fn follow(switchover: &Switchover<'_>) -> Step {
    let to = &switchover.promoting.candidate;
    let others = || std::iter::once(switchover.from).chain(&switchover.promoting.siblings);
    let words = format!("wait for all other members to stream from {}", name(to));
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.poll(words, change_argv(script!("wait-for-replicas.sh"), &[&switchover.candidate])),
        applied_when: AppliedWhen::Idempotent,
        ensures: others().map(|place| streams(name(place), to)).collect(),
        undo: Undo::NotNeeded { why: "replicas must replicate from the current leader".to_owned() },
        limit: FOLLOW_LIMIT,
    }
}

/// Requests the failover.
pub(super) fn take_over(left: &PatroniFailover<'_>) -> Step {
    let (from, to) = (left.lost.pod.as_str(), &left.promoting.candidate);
    let order = serde_json::json!({ "candidate": left.candidate }).to_string();
    let argv = change_argv(script!("post.sh", "leader.sh", "failover.sh"), &[&left.candidate, &order]);
    let lapsed = Effect::Poll {
        pod: to.pod.clone(),
        container: to.container.clone(),
        words: format!("check that {} remains a replica and no failover is pending", name(to)),
        argv: change_argv(script!("leader.sh", "wait-for-failover-expiry.sh"), &[&left.candidate]),
    };
    let by = Reversal { effect: lapsed, applied_when: AppliedWhen::Idempotent, ensures: Vec::new() };
    let why = format!("data that exists only on {from} is discarded, and {from} is no longer the leader");
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.command(format!("run a Patroni failover to {}", name(to)), argv),
        applied_when: AppliedWhen::Observed(leads(to)),
        ensures: vec![leads(to)],
        undo: Undo::PointOfNoReturn { by: Box::new(by), why },
        limit: SWITCH_LIMIT,
    }
}

/// Waits until all available members stream from the new leader.
pub(super) fn follow_without(left: &PatroniFailover<'_>) -> Step {
    let to = &left.promoting.candidate;
    let lost = if left.rejoins() { "" } else { left.lost.pod.as_str() };
    let followers = left.followers();
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.poll(
            format!("wait for {} to stream from {}", few(&followers), name(to)),
            change_argv(script!("wait-for-replicas.sh"), &[&left.candidate, lost]),
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: followers.iter().map(|pod| streams(pod, to)).collect(),
        undo: Undo::NotNeeded { why: "replicas must replicate from the current leader".to_owned() },
        limit: FOLLOW_LIMIT,
    }
}
