//! The replicas for which a failover waits.
//!
//! In many charts, the liveness probe of a replica also asks the primary. Without that primary, the
//! kubelet restarts the replica again and again, and it responds only in between.

use super::{Candidate, Promote, candidates, failed_primary};
use crate::model::{Objection, ObjectionKind, PodName, Rule};
use crate::planner::Situation;

/// The replicas that keep a failover from starting now, if the kubelet will start all of them
/// again. Empty if waiting cannot help, or is not needed.
pub fn restarting_replicas(situation: &Situation<'_>, request: &Promote) -> Vec<PodName> {
    if request.failover.is_none() || situation.is_sharded() {
        return Vec::new();
    }
    // Without an answer of any replica, the failed primary is only one of the silent members.
    let (silent, unknown_primaries) = match failed_primary::find(situation, request) {
        Ok(failed) => (failed_primary::missed_replicas(situation, &failed.pod), 0),
        Err(objection) if objection.rule == Rule::Unresponsive => (situation.unresponsive(), 1),
        Err(_) => return Vec::new(),
    };
    let (restarting, others): (Vec<PodName>, Vec<PodName>) =
        silent.into_iter().partition(|member| {
            let pod = situation.pod(member);
            pod.is_some_and(|pod| pod.is_restarted_by_probe(situation.snapshot.taken_at))
        });

    let helps = if request.overrides.allows(Rule::Unreachable) {
        situation.rows().all(|row| row.role.value().is_none())
    } else {
        others.len() <= unknown_primaries
    };
    if helps { restarting } else { Vec::new() }
}

/// Whether a failover must wait, once every replica has answered.
pub enum Comparison {
    /// A replica that can be promoted responds now.
    Ready,
    /// It must wait, for this reason.
    Wait(String),
    /// The failover is refused, and would be even if all replicas responded.
    Refused,
}

/// Compares the replicas. The situation has the latest answers of those that are `silent` now.
pub fn compare_replicas(
    situation: &Situation<'_>,
    request: &Promote,
    requested: Option<&PodName>,
    silent: &[PodName],
) -> Comparison {
    let Ok(mut found) = candidates(situation, request) else {
        return Comparison::Refused;
    };
    found.retain(|one| requested.is_none_or(|to| one.row.pod == *to));
    let responds = |one: &Candidate| !silent.contains(&one.row.pod);
    if found.iter().any(|one| one.is_eligible() && responds(one)) {
        return Comparison::Ready;
    }

    // An answer may date from before the replica was ready, or had lost its connection.
    let is_transient = |objection: &Objection| objection.kind == ObjectionKind::Transient;
    let may_pass = |one: &&Candidate| !silent.is_empty() && one.objections.iter().all(is_transient);
    let Some(best) = found.iter().find(may_pass) else {
        return Comparison::Refused;
    };
    Comparison::Wait(match best.objections.first() {
        Some(objection) if responds(best) => objection.reason.clone(),
        Some(_) | None => format!(
            "all replicas have answered; {} is the one to promote, and must start again",
            best.row.pod
        ),
    })
}
