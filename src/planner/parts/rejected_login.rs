//! Members whose servers reject the login of the probe. The variables of a pod keep the password
//! that its Secret had at the start, so only a restart may make its role known again.

use crate::engine_api::FollowEmpty;
use crate::model::{Known, Objection, PodName, Role, Rule};
use crate::planner::Situation;

pub(crate) fn is_rejected(situation: &Situation<'_>, pod: &PodName) -> bool {
    situation
        .topology
        .member(pod)
        .is_some_and(|member| member.rejects_login)
}

/// Lets the user override the unknown roles for the restart of such a member, and adds the risks of
/// restarting a primary unless another member is known to accept writes.
pub(crate) fn permit_restart(
    situation: &Situation<'_>,
    pod: &PodName,
    objections: &mut Vec<Objection>,
) {
    for objection in objections.iter_mut() {
        if objection.rule == Rule::RoleUnknown {
            objection.rule = Rule::RoleUnconfirmed;
        }
    }

    if situation.topology.serving().next().is_some() {
        return;
    }
    if !situation.is_alone() {
        objections.push(Rule::Primary.permanent(format!(
            "{pod} may be the primary: writes fail while it restarts"
        )));
    }
    let is_named = objections
        .iter()
        .any(|objection| objection.rule == Rule::EmptyPrimary);
    if situation.engine.copies.follow_empty == FollowEmpty::Primary && !is_named {
        objections.push(
            Rule::EmptyPrimary.permanent(format!("it is unknown whether {pod} saves its data")),
        );
    }
}

/// Whether a replica works, and its lag cannot be measured before its primary has restarted too.
pub(crate) fn follows_rejecting_primary(situation: &Situation<'_>, pod: &PodName) -> bool {
    let topology = &situation.topology;
    let Some(replica) = topology.member(pod) else {
        return false;
    };
    replica.role == Known::Value(Role::Replica)
        && replica.receiving == Some(Known::Value(true))
        && replica.incomplete.is_none()
        && !replica.replay_paused
        && topology.primaries().next().is_none()
        && topology.members.iter().any(|member| member.rejects_login)
}
