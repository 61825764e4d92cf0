//! The checks of a switchover.

use crate::model::{Known, Member, Role, Topology, Verdict};
use crate::plan::{Check, EngineCheck};

/// Builds a check of this engine.
pub(super) fn check(code: &str, params: &[(&str, &str)], description: String) -> Check {
    Check::Engine(EngineCheck::new(code, params, description))
}

/// Judges a check of a switchover by the state of the servers; `None` for any other check.
pub(in crate::engines::patroni) fn judge(check: &EngineCheck, topology: &Topology) -> Option<Verdict> {
    let judge: fn(&Member, &EngineCheck, &Topology) -> Verdict = match check.code.as_str() {
        "is-leader" => is_leader,
        "streams-from" => streams_from,
        _ => return None,
    };
    let pod = check.param("pod");
    let member = topology.members.iter().find(|member| member.pod.as_str() == pod);
    Some(member.map_or_else(
        || Verdict::unknown(format!("pod {pod} not found")),
        |member| match &member.role {
            Known::Unknown(why) => Verdict::unknown(format!("role of {pod} is unknown ({why})")),
            Known::Value(_) => judge(member, check, topology),
        },
    ))
}

/// Holds when the member is the only one that accepts writes.
fn is_leader(member: &Member, check: &EngineCheck, topology: &Topology) -> Verdict {
    let pod = check.param("pod");
    let other = topology.primaries().find(|primary| primary.pod != member.pod).map(|primary| &primary.pod);
    match (&member.role, other) {
        (Known::Value(Role::Primary), Some(other)) => Verdict::broken(format!("{pod} and {other} both accept writes")),
        (Known::Value(Role::Primary), None) => Verdict::Holds,
        (_, Some(other)) => Verdict::not_yet(format!("{other} is the leader, not {pod}")),
        (_, None) => Verdict::not_yet(format!("{pod} is not the leader yet")),
    }
}

/// Holds when the member streams from the leader, on the same timeline.
fn streams_from(member: &Member, check: &EngineCheck, topology: &Topology) -> Verdict {
    let (pod, leader) = (check.param("pod"), check.param("leader"));
    let Some(primary) = topology.primaries().find(|primary| primary.pod.as_str() == leader) else {
        return Verdict::not_yet(format!("{leader} is not the leader"));
    };
    if member.role == Known::Value(Role::Primary) {
        return Verdict::broken(format!("{pod} and {leader} both accept writes"));
    }
    let is_receiving = member.receiving == Some(Known::Value(true));
    match (member.timeline, primary.timeline) {
        (Some(timeline), Some(leader_timeline)) if timeline == leader_timeline && is_receiving => Verdict::Holds,
        (Some(timeline), Some(leader_timeline)) if timeline != leader_timeline => {
            Verdict::not_yet(format!("{pod} is on timeline {timeline}, not {leader_timeline}"))
        }
        _ => Verdict::not_yet(format!("{pod} does not stream from {leader} yet")),
    }
}
