//! The steps of a switchover.

use super::Switchover;
use super::check::check;
use super::failover::PatroniFailover;
use crate::engine::MemberServer;
use crate::engines::patroni::operations;
use crate::phrase::few;
use crate::plan::{AppliedWhen, Check, Effect, Reversal, Step, Timeout, Undo, When};

/// Timeout of the test request.
const TEST_REQUEST_TIMEOUT: Timeout = Timeout::seconds(60);

/// Timeout of a switchover or failover: PostgreSQL shuts down only after it has archived all WAL.
const PROMOTION_TIMEOUT: Timeout = Timeout::seconds(300);

/// Timeout until all members stream: Patroni may have to rewind or re-clone one.
const REPLICATION_TIMEOUT: Timeout = Timeout::seconds(180);

fn name(member: &MemberServer) -> &str {
    &member.pod.name
}

fn is_leader(member: &MemberServer) -> Check {
    check("is-leader", &[("pod", name(member))], format!("{} is the leader", name(member)))
}

fn streams_from(pod: &str, leader: &MemberServer) -> Check {
    let params = [("pod", pod), ("leader", name(leader))];
    check("streams-from", &params, format!("{pod} streams from {}", name(leader)))
}

/// Tests whether Patroni accepts requests, before anything depends on it.
pub(super) fn test_api_access(member: &MemberServer) -> Step {
    let description = format!("check that Patroni on {} accepts API requests from its own container", name(member));
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: member.command(description, operations::TEST_API_ACCESS.with(&[])),
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
        undo: Undo::NotNeeded { why: "a check changes nothing".to_owned() },
        timeout: TEST_REQUEST_TIMEOUT,
    }
}

/// Requests the switchover.
pub(super) fn request_switchover(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.request.candidate);
    let names = [switchover.leader.as_str(), switchover.candidate.as_str()];
    let operation = operations::SWITCHOVER.with(&names);
    let wait_for_expiry = Effect::Poll {
        pod: from.pod.clone(),
        container: from.container.clone(),
        description: format!("check that {} remains the leader and no switchover is pending", name(from)),
        operation: operations::WAIT_FOR_SWITCHOVER_EXPIRY.with(&names),
    };
    let reversal =
        Reversal { effect: wait_for_expiry, applied_when: AppliedWhen::Idempotent, ensures: vec![is_leader(from)] };
    let why = format!("promote {} to switch back", name(from));
    Step {
        when: When::Always,
        // Patroni also promotes a candidate that is disconnected, if it lacks less than `maximum_lag_on_failover`.
        requires: vec![streams_from(name(to), from)],
        effect: from.command(format!("run a Patroni switchover from {} to {}", name(from), name(to)), operation),
        applied_when: AppliedWhen::Observed(is_leader(to)),
        ensures: vec![is_leader(to)],
        undo: Undo::PointOfNoReturn { by: Box::new(reversal), why },
        timeout: PROMOTION_TIMEOUT,
    }
}

/// Waits until all other members stream from the new leader.
pub(super) fn wait_for_replicas(switchover: &Switchover<'_>) -> Step {
    let to = &switchover.request.candidate;
    let others = || std::iter::once(switchover.from).chain(&switchover.request.siblings);
    let description = format!("wait for all other members to stream from {}", name(to));
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.poll(description, operations::WAIT_FOR_REPLICAS.with(&[&switchover.candidate, ""])),
        applied_when: AppliedWhen::Idempotent,
        ensures: others().map(|member| streams_from(name(member), to)).collect(),
        undo: Undo::NotNeeded { why: "replicas must replicate from the current leader".to_owned() },
        timeout: REPLICATION_TIMEOUT,
    }
}

/// Requests the failover.
pub(super) fn request_failover(failover: &PatroniFailover<'_>) -> Step {
    let (from, to) = (failover.failed_primary.pod.as_str(), &failover.request.candidate);
    let operation = operations::FAILOVER.with(&[&failover.candidate]);
    let wait_for_expiry = to.poll(
        format!("check that {} remains a replica and no failover is pending", name(to)),
        operations::WAIT_FOR_FAILOVER_EXPIRY.with(&[&failover.candidate]),
    );
    let reversal = Reversal { effect: wait_for_expiry, applied_when: AppliedWhen::Idempotent, ensures: Vec::new() };
    let why = format!("data that exists only on {from} is discarded, and {from} is no longer the leader");
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.command(format!("run a Patroni failover to {}", name(to)), operation),
        applied_when: AppliedWhen::Observed(is_leader(to)),
        ensures: vec![is_leader(to)],
        undo: Undo::PointOfNoReturn { by: Box::new(reversal), why },
        timeout: PROMOTION_TIMEOUT,
    }
}

/// Waits until all available members stream from the new leader.
pub(super) fn wait_for_remaining_replicas(failover: &PatroniFailover<'_>) -> Step {
    let to = &failover.request.candidate;
    let failed_primary = if failover.rejoins() { "" } else { failover.failed_primary.pod.as_str() };
    let future_replicas = failover.future_replicas();
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.poll(
            format!("wait for {} to stream from {}", few(&future_replicas), name(to)),
            operations::WAIT_FOR_REPLICAS.with(&[&failover.candidate, failed_primary]),
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: future_replicas.iter().map(|pod| streams_from(pod, to)).collect(),
        undo: Undo::NotNeeded { why: "replicas must replicate from the current leader".to_owned() },
        timeout: REPLICATION_TIMEOUT,
    }
}
