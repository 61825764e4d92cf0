//! The replicas for which a failover waits.
//!
//! In many charts, the liveness probe of a replica also asks the primary. Without that primary, the
//! kubelet restarts the replica again and again, and it responds only in between.

use super::{Promote, failed_primary};
use crate::model::{PodName, Rule};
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
