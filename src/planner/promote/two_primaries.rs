//! The plan that keeps one of several primaries. The others are fenced with their volumes, and then
//! rejoin or are rebuilt.
//!
//! A member that is down counts as one of them if it may start as a primary.

use itertools::Itertools;
use jiff::Timestamp;

use super::clients::{check_route, repair_routing};
use super::repair::{blocked_members, engine_steps, guard};
use super::{
    Promote, check_roles_known, common_objections, failover, role_reset, unexpected_primary,
};
use crate::analyze::facts::Row;
use crate::engine::{FailedPrimary, MemberServer};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::{list, text};
use crate::plan::{Confirmation, Effect, Goal, OnFailure, Phase, Plan, RunId, Step, Undo};
use crate::planner::{Refusal, Situation};

/// The members besides `to` that accept writes, or may do so when they start.
pub(super) fn rivals(situation: &Situation<'_>, to: &PodName) -> Vec<PodName> {
    let may_return = |row: &&Row| {
        row.objections
            .iter()
            .any(|one| one.rule == Rule::FormerPrimary)
    };
    let down = situation
        .database
        .rows
        .iter()
        .filter(may_return)
        .map(|row| &row.pod);
    situation
        .topology
        .primaries()
        .map(|member| &member.pod)
        .chain(down)
        .filter(|pod| *pod != to)
        .cloned()
        .collect()
}

/// Redirect the clients, fence the other primaries, attach their replicas.
pub(super) fn keep(
    situation: &Situation<'_>,
    primary: &MemberServer,
    request: &Promote,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let to = &primary.name();
    let refused = |objections| Refusal {
        operation: format!("{}, keep {to} as the primary", situation.display()),
        objections,
    };
    let names = rivals(situation, to);
    let fenced: Vec<FailedPrimary> = names
        .iter()
        .map(|pod| failover::locate(situation, pod))
        .try_collect()
        .map_err(|one| refused(vec![one]))?;
    let loss = names
        .iter()
        .map(|pod| describe_loss(situation, pod, to))
        .join("; ");

    let clients = repair_routing(situation, primary, None);
    let mut objections = [
        objections(situation, to, &names, request),
        clients.objections,
    ]
    .concat();
    objections.extend(request.is_unattended.then(|| {
        Rule::Diverged
            .permanent(&loss)
            .limit("only one primary can stay")
    }));
    let accepted = request.overrides.accept(objections).map_err(refused)?;

    let blocked = [blocked_members(situation, to), names.clone()].concat();
    let attach = engine_steps(situation, primary, (None, &blocked), false).unwrap_or_default();
    let notes = attach.objections.iter().map(|one| {
        text!(
            "the replicas are not changed, and may need a `rebuild`: {}",
            one.measured
        )
    });
    // Unlike a failover, this promotes nobody: it need not wait until such a node is off.
    let cut_off = fenced
        .iter()
        .filter_map(|one| failover::cut_off_note(situation, one));
    let notes = cut_off.chain(notes).chain(attach.notes).collect();
    let fence = fenced
        .iter()
        .flat_map(|one| failover::fence(situation, one, None, None))
        .map(irreversible);
    // An abandoned run may have fenced it.
    let unfence = situation
        .is_fenced(to)
        .then(|| failover::set_fence(to, &situation.bound_volumes(to), false));
    let guarded = |steps: Vec<Step>| Phase::of(steps.into_iter().map(|step| guard(step, to)));
    let phases = [
        guarded(
            unfence
                .into_iter()
                .chain(clients.steps)
                .chain(fence)
                .collect(),
        ),
        Phase {
            on_failure: OnFailure::Conclude,
            ..guarded(if attach.objections.is_empty() {
                attach.after
            } else {
                Vec::new()
            })
        },
    ];
    let statement = format!(
        "{to} stays the primary, and clients no longer see the writes to {}",
        list(&names)
    );
    Ok(Plan {
        summary: format!("{loss}; the volumes are kept"),
        notes,
        confirmations: vec![Confirmation {
            statement,
            word: to.to_string(),
        }],
        absent: fenced
            .iter()
            .map(|one| failover::absent(situation, one))
            .collect(),
        ..situation.plan(
            id,
            now,
            Goal::Promote {
                from: None,
                to: to.clone(),
                failover: false,
            },
            accepted,
        )
    }
    .with_phases(phases)
    .with_step_timeout(request.step_timeout))
}

fn objections(
    situation: &Situation<'_>,
    to: &PodName,
    others: &[PodName],
    request: &Promote,
) -> Vec<Objection> {
    let mut found = common_objections(situation);
    found.extend(check_roles_known(
        situation,
        &[&blocked_members(situation, to), others].concat(),
    ));
    found.extend(
        request
            .expected
            .iter()
            .filter(|pod| !situation.is_primary(pod))
            .map(|pod| unexpected_primary(to, pod)),
    );
    // A template or a route that favours one member favours the first.
    let set = situation.set_of(to.as_str());
    if situation.statefulsets().count() > 1 || *to != set.pod_name(set.first_ordinal) {
        found.extend(role_reset::check_fixed_roles(situation));
        found.extend(role_reset::check_roles_last(situation, [to]));
        // The clients of one that is down have lost it already.
        let running = others.iter().filter(|pod| situation.is_primary(pod));
        let routes = running.filter_map(|pod| {
            situation
                .routes
                .to(pod)
                .value()
                .copied()
                .zip(situation.pod(pod))
        });
        let has_route = situation
            .routes
            .to(to)
            .value()
            .is_some_and(|route| route.can_follow());
        let stranded = routes.filter(|(route, _)| !has_route || !route.fixed.is_empty());
        found.extend(stranded.flat_map(|(route, pod)| check_route(situation, route, pod)));
    }
    found
}

fn describe_loss(situation: &Situation<'_>, pod: &PodName, to: &PodName) -> String {
    let unshared = situation
        .topology
        .member(pod)
        .and_then(|member| member.unshared.as_ref());
    unshared.map_or_else(
        || format!("{pod} may have writes that {to} lacks"),
        |data| format!("{pod} has {data}"),
    )
}

fn irreversible(step: Step) -> Step {
    let Effect::Fence { member, .. } = &step.effect else {
        return step;
    };
    Step {
        undo: Undo::Impossible {
            why: text!("{member} would be a second primary again"),
        },
        ..step
    }
}
