//! Releases the members that abandoned runs have left held.

use itertools::Itertools;

use super::Cleanup;
use crate::model::{Objection, Pod, PodName, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::{Check, Phase, Plan, RolesHave};
use crate::planner::operations::debug;
use crate::planner::parts::{helper, hold};
use crate::planner::{Refusal, Situation};

/// The pods that abandoned runs have left held.
pub(super) fn held_members<'a>(situation: &Situation<'a>, request: &Cleanup) -> Vec<&'a Pod> {
    let mut pods = situation.snapshot.pods_of(&[situation.workload]);
    pods.retain(|pod| pod.is_held() && !pod.is_fenced());
    pods.retain(|pod| {
        request
            .member
            .as_ref()
            .is_none_or(|only| *only == pod.name())
    });
    pods
}

/// Plans the end of these holds, unless a member would start as a second primary.
pub(super) fn release(
    situation: &Situation<'_>,
    request: &Cleanup,
    held: &[&Pod],
    mut plan: Plan,
) -> Result<Plan, Refusal> {
    let mut steps = Vec::new();
    let mut objections = Vec::new();
    let mut starts_primary = false;
    let position = |pod: &&&Pod| {
        request
            .stopped_primaries
            .iter()
            .position(|member| *member == pod.name())
    };
    for pod in held.iter().sorted_by_key(position) {
        let member = pod.name();
        let mut step = hold::release(&member);
        let may_be_primary = pod.blocks_successor()
            && !situation.topology.has_failover_manager()
            && request.stopped_primaries.contains(&member)
            && !situation.is_fenced(&member);
        // The primary of an exchange comes before its candidate.
        if may_be_primary && starts_primary {
            plan.notes.push(text!(
                "{member} stays held: its data may have been promoted; afterwards see {}",
                situation.command("status", "")
            ));
            continue;
        }
        if may_be_primary {
            starts_primary = true;
            step.requires
                .push(Check::Roles(RolesHave::NoSuccessorOf(member.clone())));
            objections.extend(check_only_primary(situation, request, &member));
        }
        objections.extend(debug::check_half_restored(situation, &member));
        if request.debugged.contains(&member) {
            steps.push(helper::delete_step(&member));
        }
        steps.push(step);
    }

    let refused =
        |objections| Refusal::new(format!("{}, cleanup", situation.display()), objections);
    plan.accepted = request.overrides.accept(objections).map_err(refused)?;
    Ok(plan.with_phases([Phase::of(steps)]))
}

/// Refuses to start a possible primary while another member is the primary, or may start as one.
fn check_only_primary(
    situation: &Situation<'_>,
    request: &Cleanup,
    member: &PodName,
) -> Option<Objection> {
    let topology = &situation.topology;
    if let Some(other) = topology.primaries().find(|other| other.pod != *member) {
        let rebuild = kubectl(
            "stateful rebuild {} -n {}",
            &[member, situation.namespace()],
        );
        let reason = format!(
            "{} is the primary, and {member} may start as a second one",
            other.pod
        );
        return Some(
            Rule::Fence
                .permanent(reason)
                .fix(text!("keep its volume, and give it a new one: {}", rebuild)),
        );
    }

    // An earlier cleanup may have released another possible primary, which does not respond yet.
    let may_be_starting = |other: &&PodName| {
        situation.row_of(other).is_some_and(|row| row.wanted)
            && !topology.has_role(other)
            && !situation.is_kept_down_by_pod(other)
            && !situation.is_fenced(other)
    };
    let other = request.stopped_primaries.iter().find(may_be_starting)?;
    let reason =
        format!("{other} does not respond, and may start as a primary in addition to {member}");
    Some(Rule::NotPromoted.unknown(reason).fix(format!(
        "wait for {other}, or make sure that it is a replica"
    )))
}
