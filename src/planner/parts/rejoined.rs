//! Whether a member is ready, and in its cluster with all its data.

use super::crash_loop::is_server_down;
use super::rejected_login;
use crate::analyze::facts::{PodState, Row};
use crate::model::{
    Code, CopyState, Finding, Known, Member, Needs, ObjectionKind, PodName, Role, Severity, Verdict,
};
use crate::phrase::bytes;
use crate::planner::Situation;

pub(crate) fn is_ready(row: &Row) -> Verdict {
    let pod = &row.pod;
    match &row.state {
        PodState::Ready => Verdict::Passes,
        PodState::Terminating => Verdict::not_yet(format!("{pod} is terminating")),
        PodState::Missing => Verdict::not_yet(format!("{pod} has no pod")),
        PodState::NotReady(why)
        | PodState::Pending(why)
        | PodState::Failed(why)
        | PodState::Unknown(why) => Verdict::not_yet(format!("{pod} is not ready: {why}")),
    }
}

/// Whether a member is in its cluster with all its data, according to the engine.
pub(crate) fn has_rejoined(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    let member = situation.topology.member(pod);
    let role = member.and_then(|member| member.role.value());
    let other_primary = situation
        .topology
        .primaries()
        .find(|member| member.pod != *pod);
    match (role, other_primary) {
        (Some(Role::Primary), _) if situation.topology.has_independent_servers() => Verdict::Passes,
        (Some(Role::Primary), Some(other)) if situation.topology.has_manual_roles() => {
            Verdict::broken(format!("{pod} and {} both accept writes", other.pod))
        }
        (Some(Role::Primary | Role::StandbyLeader), None) => Verdict::Passes,
        // An arbiter only votes.
        (Some(Role::Detached), Some(_))
            if member.is_some_and(|member| member.stores_data == Known::Value(false)) =>
        {
            has_all_copies(situation, pod)
        }
        // An only member has nobody to join, and waiting does not let the probe in.
        (None, None) if situation.is_alone() && member.is_some_and(is_unseen) => Verdict::Passes,
        (Some(Role::Peer), _) => is_in_sync(situation, pod).and(has_all_copies(situation, pod)),
        (Some(Role::Replica), None) if follows_outside_server(situation, pod) => Verdict::Passes,
        _ if rejected_login::follows_rejecting_primary(situation, pod) => Verdict::Passes,
        _ => is_in_sync(situation, pod),
    }
}

/// Whether the role is unknown because of the probe, and not because of the server.
fn is_unseen(member: &Member) -> bool {
    member.rejects_login || member.obstacle.is_some()
}

/// Whether the role of a member stays unknown until a person lets the probe in.
pub fn is_locked_out(situation: &Situation<'_>) -> bool {
    let mut members = situation.topology.members.iter();
    members.any(|member| member.role.value().is_none() && is_unseen(member))
}

/// Judges [`MemberIs::InSync`].
pub(crate) fn is_in_sync(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    let topology = &situation.topology;
    let Some(member) = topology.member(pod) else {
        return Verdict::not_yet(format!("pod {pod} not found"));
    };

    let differs = |other: &&Member| {
        other
            .system_id
            .as_ref()
            .zip(member.system_id.as_ref())
            .is_some_and(|(id, own)| id != own)
    };
    // Another replica may have the data of another cluster itself, and wait for its own rebuild.
    let has_primary = topology.primaries().any(|primary| primary.pod != *pod);
    let is_reference = |other: &&Member| !has_primary || situation.is_primary(&other.pod);
    if let Some(other) = topology.members.iter().filter(is_reference).find(differs) {
        return Verdict::broken(format!(
            "{pod} has the data of another cluster than {}",
            other.pod
        ));
    }

    if let Some(finding) = topology.finding_about(pod, Code::ReplicaIncomplete) {
        let is_certain = finding.severity == Severity::Critical;
        return if is_certain {
            Verdict::broken(finding.message())
        } else {
            Verdict::not_yet(finding.message())
        };
    }

    let mut findings = topology.findings.iter();
    if let Some(finding) = findings.find(|finding| delays(situation, finding, pod)) {
        return Verdict::not_yet(finding.message());
    }

    match &member.role {
        Known::Unknown(_) if situation.engine.is_generic() => Verdict::Passes,
        Known::Unknown(why) => Verdict::unknown(format!("the role of {pod} is unknown ({why})")),
        Known::Value(Role::Detached) => {
            Verdict::not_yet(format!("{pod} is not in the cluster yet"))
        }
        Known::Value(Role::Primary) if situation.is_sharded() => Verdict::Passes,
        Known::Value(Role::Primary | Role::StandbyLeader) => {
            Verdict::not_yet(format!("{pod} runs as a primary"))
        }
        Known::Value(Role::Replica) if topology.is_delayed(pod) => follows_with_delay(member),
        Known::Value(Role::Replica) => has_caught_up(member, situation.max_lag_bytes),
        Known::Value(Role::Peer) => Verdict::Passes,
    }
}

/// Whether a finding shows that a member has not joined yet. The state of another member does not,
/// unless that member runs a cluster of its own.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "most findings are about other things"
)]
fn delays(situation: &Situation<'_>, finding: &Finding, pod: &PodName) -> bool {
    let mut members = situation.topology.members.iter();
    let other = members.find(|other| other.pod != *pod && finding.subject.is_pod(&other.pod));
    match finding.code {
        Code::ReplicationBroken => finding.subject.is_pod(pod),
        Code::MembersChanging | Code::PodWithoutMember => other.is_none(),
        Code::SeparateCluster | Code::TwoPrimaries => {
            other.is_none_or(|other| !is_server_down(situation, &other.pod))
        }
        _ => false,
    }
}

/// Whether a replica receives changes from a server outside the plan, to which no lag can be
/// measured. While a replica is down, nothing may link its StatefulSet to that of its primary.
fn follows_outside_server(situation: &Situation<'_>, pod: &PodName) -> bool {
    let Some(replica) = situation.topology.member(pod) else {
        return false;
    };
    let is_measured = replica
        .lag
        .as_ref()
        .is_some_and(|lag| lag.bytes.value().is_some() || lag.delay_ms.value().is_some());
    (situation.topology.upstream.is_some() || has_no_member_as_source(situation, replica))
        && replica.receiving == Some(Known::Value(true))
        && !replica.replay_paused
        && !is_measured
}

/// Whether no member can be the source of a replica. The engines report an upstream only while all
/// members respond, but a server that is down sends no changes either.
fn has_no_member_as_source(situation: &Situation<'_>, replica: &Member) -> bool {
    let Some(source) = &replica.source else {
        return false;
    };
    situation.rows().all(|row| {
        let is_other_host = situation
            .pod(&row.pod)
            .is_some_and(|pod| !pod.is_host(source));
        is_other_host
            && (row.role == Known::Value(Role::Replica) || is_server_down(situation, &row.pod))
    })
}

/// Whether the shards, partitions, queues and votes of a peer count again.
fn has_all_copies(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    let parts = situation
        .topology
        .parts
        .iter()
        .filter(|part| part.needs != Needs::Replica);
    let mut copies = parts.flat_map(|part| part.copies.iter().map(move |copy| (part, copy)));
    let missing =
        copies.find(|(_, copy)| copy.pod.as_ref() == Some(pod) && copy.state != CopyState::InSync);
    let Some((part, copy)) = missing else {
        return Verdict::Passes;
    };
    match (&copy.state, &part.name) {
        (CopyState::Behind(why), _) => Verdict::not_yet(why),
        (CopyState::Unknown(why), _) => Verdict::unknown(why),
        (_, Some(name)) => {
            Verdict::not_yet(format!("{} {name} is not in sync on {pod}", part.noun))
        }
        (_, None) => Verdict::not_yet(format!("{pod} does not count as a {} yet", part.noun)),
    }
}

/// A delayed replica never catches up.
fn follows_with_delay(replica: &Member) -> Verdict {
    if replica.awaits_delay || replica.receiving == Some(Known::Value(true)) {
        return Verdict::Passes;
    }
    Verdict::not_yet(format!("{} receives no changes", replica.pod))
}

fn has_caught_up(replica: &Member, max_lag_bytes: u64) -> Verdict {
    let pod = &replica.pod;
    let Some(lag) = &replica.lag else {
        return Verdict::not_yet(format!("{pod} does not replicate yet"));
    };
    if replica.receiving == Some(Known::Value(false)) {
        return Verdict::not_yet(format!("{pod} receives no changes"));
    }
    if replica.replay_paused {
        return Verdict::not_yet(format!("{pod} has replay paused"));
    }

    match (&lag.bytes, lag.delay_ms.value()) {
        (Known::Unknown(_), _) if lag.is_short_delay() => Verdict::Passes,
        (Known::Value(lag), _) if *lag > max_lag_bytes => {
            Verdict::not_yet(format!("{pod} is {} behind", bytes(*lag)))
        }
        (Known::Value(_), _) | (Known::Unknown(_), Some(0)) => Verdict::Passes,
        (Known::Unknown(why), _) => {
            Verdict::unknown(format!("the lag of {pod} is unknown ({why})"))
        }
    }
}

/// Why a member is not yet in its cluster with all its data; `None` if all are.
pub fn out_of_sync(situation: &Situation<'_>) -> Option<String> {
    let members = situation
        .rows()
        .filter(|row| row.wanted && !situation.is_primary(&row.pod));
    let mut objections = members.filter_map(|row| has_rejoined(situation, &row.pod).objection());
    objections
        .find(|objection| objection.kind == ObjectionKind::Transient)
        .map(|objection| objection.reason)
}
