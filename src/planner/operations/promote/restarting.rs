//! The replicas for which a failover waits.
//!
//! In many charts, the liveness probe of a replica also asks the primary. Without that primary, the
//! kubelet restarts the replica again and again, and it responds only in between.

use super::{Promote, failed_primary};
use crate::analyze::last_end;
use crate::model::{End, PodName, Rule};
use crate::planner::Situation;

/// The replicas that keep a failover from starting now, if the kubelet will start all of them
/// again. Empty if waiting cannot help, or is not needed.
pub fn restarting_replicas(situation: &Situation<'_>, request: &Promote) -> Vec<PodName> {
    if request.failover.is_none() || situation.is_sharded() {
        return Vec::new();
    }
    let Ok(failed) = failed_primary::find(situation, request) else {
        return Vec::new();
    };

    let mut replicas = failed_primary::missed_replicas(situation, &failed.pod);
    let has_candidate = situation.rows().any(|row| row.role.value().is_some());
    let needs_all = !request.overrides.allows(Rule::Unreachable);
    let is_restarting = |replica: &PodName| is_restarted_by_probe(situation, replica);
    if needs_all && !replicas.iter().all(is_restarting) {
        return Vec::new();
    }
    if !needs_all && has_candidate {
        return Vec::new();
    }
    replicas.retain(is_restarting);
    replicas
}

/// Whether a working kubelet has stopped the server of a member, which has a liveness probe. A
/// server that crashes by itself is not expected to respond after its next start.
fn is_restarted_by_probe(situation: &Situation<'_>, member: &PodName) -> bool {
    let Some(pod) = situation.pod(member) else {
        return false;
    };
    let is_node_down = pod.is_marked_by_node_controller()
        || pod
            .node
            .as_ref()
            .is_none_or(|node| situation.is_silent(node));
    if is_node_down || pod.meta.deleting.is_some() || pod.has_ended() {
        return false;
    }

    let server = situation.container_of(member);
    let mut specs = pod.containers.iter();
    let has_probe = specs.any(|spec| spec.name == server && spec.liveness_delay_seconds.is_some());
    let mut states = pod.container_states.iter();
    let end = states.find(|state| state.name == server).and_then(last_end);
    has_probe && end.is_some_and(End::is_by_kubelet)
}
