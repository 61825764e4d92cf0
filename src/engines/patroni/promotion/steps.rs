//! The steps of a switchover or failover, and their checks.

use serde::{Deserialize, Serialize};

use super::{Failover, Switchover};
use crate::engine_api::condition::Condition;
use crate::engine_api::{MemberServer, ProbeAnswers};
use crate::engines::patroni::operations;
use crate::model::{Known, Member, Role, Topology, Verdict};
use crate::phrase::few;
use crate::plan::{AppliedWhen, Check, Effect, MemberIs, Reversal, Step, Timeout, Undo, When};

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
    PromotionCheck::IsLeader.of(name(member), format!("{} is the leader", name(member)))
}

fn streams_from(pod: &str, leader: &MemberServer) -> Check {
    PromotionCheck::StreamsFrom {
        leader: leader.pod.name.clone(),
    }
    .of(pod, format!("{pod} streams from {}", name(leader)))
}

/// Tests whether Patroni accepts requests, before anything depends on it.
pub(super) fn test_api_access(member: &MemberServer) -> Step {
    let description = format!(
        "check that Patroni on {} accepts API requests from its own container",
        name(member)
    );
    Step::idempotent(
        member.command(description, operations::TEST_API_ACCESS.with(&[])),
        Undo::not_needed("a check changes nothing"),
        TEST_REQUEST_TIMEOUT,
    )
}

/// Requests the switchover.
pub(super) fn request_switchover(switchover: &Switchover<'_>) -> Step {
    let (from, to) = (switchover.from, &switchover.request.candidate);
    let names = [switchover.listed_leader(), switchover.listed_candidate()];
    let operation = operations::SWITCHOVER.with(&names);
    let wait_for_expiry = Effect::Poll {
        pod: from.pod.clone(),
        container: from.container.clone(),
        description: format!(
            "check that {} remains the leader and no switchover is pending",
            name(from)
        ),
        operation: operations::WAIT_FOR_SWITCHOVER_EXPIRY.with(&names),
    };
    let reversal = Reversal {
        effect: wait_for_expiry,
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![is_leader(from)],
    };
    let why = format!("promote {} to switch back", name(from));
    Step {
        when: When::Always,
        // Patroni also promotes a candidate that is disconnected, if it lacks less than
        // `maximum_lag_on_failover`.
        requires: vec![streams_from(name(to), from)],
        effect: from.command(
            format!(
                "run a Patroni switchover from {} to {}",
                name(from),
                name(to)
            ),
            operation,
        ),
        applied_when: AppliedWhen::Observed(is_leader(to)),
        ensures: vec![is_leader(to)],
        undo: Undo::PointOfNoReturn {
            by: Box::new(reversal),
            why: why.into(),
        },
        timeout: PROMOTION_TIMEOUT,
    }
}

/// Waits until the new leader has the synchronous standbys that Patroni has configured for it.
pub(super) fn wait_for_commits(leader: &MemberServer) -> Step {
    let description = format!("wait until {} can commit", name(leader));
    let undo = Undo::not_needed("it changes nothing");
    Step {
        ensures: vec![Check::Member(leader.name(), MemberIs::Committing)],
        ..Step::idempotent(Effect::Wait { description }, undo, REPLICATION_TIMEOUT)
    }
}

/// Waits until all other members stream from the new leader.
pub(super) fn wait_for_replicas(switchover: &Switchover<'_>) -> Step {
    let to = &switchover.request.candidate;
    let ignored = super::delayed_members(switchover.answers.topology).join(",");
    let description = format!("wait for all other members to stream from {}", name(to));
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.poll(
            description,
            operations::WAIT_FOR_REPLICAS.with(&[switchover.listed_candidate(), &ignored]),
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: switchover
            .future_replicas()
            .map(|member| streams_from(name(member), to))
            .collect(),
        undo: Undo::not_needed("replicas must replicate from the current leader"),
        timeout: REPLICATION_TIMEOUT,
    }
}

/// Requests the failover.
pub(super) fn request_failover(failover: &Failover<'_>) -> Step {
    let (from, to) = (
        failover.failed_primary.pod.as_str(),
        &failover.request.candidate,
    );
    let operation = operations::FAILOVER.with(&[failover.listed_candidate()]);
    let wait_for_expiry = to.poll(
        format!(
            "check that {} remains a replica and no failover is pending",
            name(to)
        ),
        operations::WAIT_FOR_FAILOVER_EXPIRY.with(&[failover.listed_candidate()]),
    );
    let reversal = Reversal {
        effect: wait_for_expiry,
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
    };
    let why =
        format!("data that exists only on {from} is discarded, and {from} is no longer the leader");
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.command(format!("run a Patroni failover to {}", name(to)), operation),
        applied_when: AppliedWhen::Observed(is_leader(to)),
        ensures: vec![is_leader(to)],
        undo: Undo::PointOfNoReturn {
            by: Box::new(reversal),
            why: why.into(),
        },
        timeout: PROMOTION_TIMEOUT,
    }
}

/// Waits until all available members stream from the new leader.
pub(super) fn wait_for_remaining_replicas(failover: &Failover<'_>) -> Step {
    let to = &failover.request.candidate;
    let mut ignored = super::delayed_members(failover.answers.topology);
    if !failover.rejoins() {
        ignored.push(failover.failed_primary.pod.as_str());
    }
    let future_replicas = failover.future_replicas();
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.poll(
            format!(
                "wait for {} to stream from {}",
                few(&future_replicas),
                name(to)
            ),
            operations::WAIT_FOR_REPLICAS.with(&[failover.listed_candidate(), &ignored.join(",")]),
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: future_replicas
            .iter()
            .map(|pod| streams_from(pod, to))
            .collect(),
        undo: Undo::not_needed("replicas must replicate from the current leader"),
        timeout: REPLICATION_TIMEOUT,
    }
}

/// The checks of a switchover or failover. They are judged by the state of the servers.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(in crate::engines::patroni) enum PromotionCheck {
    IsLeader,
    StreamsFrom { leader: String },
}

impl Condition for PromotionCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let topology = answers.topology;
        let Some(member) = topology.member(&pod.into()) else {
            return Verdict::unknown(format!("pod {pod} not found"));
        };
        match (self, member.role.why()) {
            (_, Some(why)) => Verdict::unknown(format!("role of {pod} is unknown ({why})")),
            (Self::IsLeader, None) => judge_is_leader(member, topology),
            (Self::StreamsFrom { leader }, None) => judge_streams_from(member, leader, topology),
        }
    }
}

/// Holds when the member is the only one that accepts writes.
fn judge_is_leader(member: &Member, topology: &Topology) -> Verdict {
    let pod = &member.pod;
    let other = topology
        .primaries()
        .find(|primary| primary.pod != member.pod)
        .map(|primary| &primary.pod);
    match (&member.role, other) {
        (Known::Value(Role::Primary), Some(other)) => {
            Verdict::broken(format!("{pod} and {other} both accept writes"))
        }
        (Known::Value(Role::Primary), None) => Verdict::Passes,
        (_, Some(other)) => Verdict::not_yet(format!("{other} is the leader, not {pod}")),
        (_, None) => Verdict::not_yet(format!("{pod} is not the leader yet")),
    }
}

/// Holds when the member streams from the leader, on the same timeline.
fn judge_streams_from(member: &Member, leader: &str, topology: &Topology) -> Verdict {
    let pod = &member.pod;
    let Some(primary) = topology
        .primaries()
        .find(|primary| primary.pod.as_str() == leader)
    else {
        return Verdict::not_yet(format!("{leader} is not the leader"));
    };
    if member.role == Known::Value(Role::Primary) {
        return Verdict::broken(format!("{pod} and {leader} both accept writes"));
    }
    if topology.is_delayed(pod) {
        return Verdict::Passes;
    }
    let is_receiving = member.receiving == Some(Known::Value(true));
    match (member.timeline, primary.timeline) {
        (Some(timeline), Some(leader_timeline)) if timeline == leader_timeline && is_receiving => {
            Verdict::Passes
        }
        (Some(timeline), Some(leader_timeline)) if timeline != leader_timeline => Verdict::not_yet(
            format!("{pod} is on timeline {timeline}, not {leader_timeline}"),
        ),
        _ => Verdict::not_yet(format!("{pod} does not stream from {leader} yet")),
    }
}
