//! Members that a scale-up has added, and that have never run. They have no data and no vote, so
//! their removal does not depend on the state of the other members.

use super::down::own_claims;
use super::objections::{check_controllers, check_out_of_range};
use crate::analyze::facts::Row;
use crate::model::{ContainerState, Needs, Objection, Phase, Pod, PodName, Resource, Rule};
use crate::planner::Situation;

/// Whether a member provably has no volume and no server, and its database does not list it.
pub(super) fn has_never_run(situation: &Situation<'_>, row: &Row) -> bool {
    let snapshot = situation.snapshot;
    let is_read = snapshot.has_read(Resource::Pods) && snapshot.has_read(Resource::Claims);
    let claims = own_claims(situation, row);
    is_read
        && claims.iter().all(|claim| claim.is_unbound())
        && situation.retained_volumes(&row.pod).is_empty()
        && !situation.pod(&row.pod).is_some_and(may_have_started)
        && !may_be_listed(situation, &row.pod)
}

fn may_have_started(pod: &Pod) -> bool {
    let has_started = |state: &ContainerState| {
        state.latest_end().is_some() || matches!(state.now, Phase::Running { .. })
    };
    pod.phase != "Pending"
        || pod.meta.deleting.is_some()
        || pod.container_states.iter().any(has_started)
}

/// Whether the database may have a vote, a slot or any other entry for a member.
fn may_be_listed(situation: &Situation<'_>, pod: &PodName) -> bool {
    let topology = &situation.topology;
    if situation.engine.is_generic() {
        return false;
    }
    // Without an answer, nothing shows what the database lists.
    let Some(without_pod) = topology.members_without_pod.value() else {
        return true;
    };
    // A peer that has never started may be listed under its ID alone.
    if topology.is_peer_cluster() && !without_pod.is_empty() {
        return true;
    }

    let slots = topology.slots.iter().map(|slot| &slot.name);
    let mut names = (without_pod.iter())
        .chain(&topology.listed_hosts)
        .chain(topology.member_ids.keys())
        .chain(slots);
    let is_named = names.any(|name| name.replace('_', "-").contains(pod.as_str()));
    let has_entry = topology
        .member(pod)
        .is_some_and(|member| member.slot.is_some() || member.share.is_some());
    // The parts for replicas have a copy for every pod whose role is unknown.
    let has_vote_or_data = topology.parts.iter().any(|part| {
        part.is_on(pod) && !matches!(part.needs, Needs::Replica | Needs::Confirmations(_))
    });
    is_named || has_entry || has_vote_or_data
}

/// All reasons not to remove members that have never run.
pub(in crate::planner) fn objections(
    situation: &Situation<'_>,
    members: &[PodName],
) -> Vec<Objection> {
    let mut found = check_controllers(situation);
    found.extend(check_out_of_range(situation));
    for member in members {
        let row = situation.row_of(member);
        if !row.is_some_and(|row| has_never_run(situation, row)) {
            let reason = format!("{member} may have started since the plan was made");
            let rule = "the plan is for a member that has never run";
            found.push(Rule::Changed.permanent(reason).requirement(rule));
        }
    }
    found
}
