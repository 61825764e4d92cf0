//! Ends the pause of a restarted primary when its server works, instead of when its readiness probe
//! begins. The steps are added to a finished plan, so no method and no engine knows of them.
//!
//! ```text
//! before   start, ready -> commands in the primary -> the rest
//! after    start -> await -> commands in the primary -> open -> close -> ready -> the rest
//! ```

use std::collections::BTreeSet;
use std::mem;

use super::{START_SECONDS, Situation, commits, pooler};
use crate::analyze::facts::route::future_pod;
use crate::model::{PodName, Resource};
use crate::plan::{
    AppliedWhen, Check, EarlyRoute, Effect, Goal, MemberIs, ObjectRef, Outage, Phase, Plan, PodIs,
    RolesHave, RouteIs, RouteStage, SetHas, Step, Timeout, Undo, UndoRules, When,
};

/// With a shorter delay of the probe, the further steps would cost as much time as they save.
const MIN_DELAY_SECONDS: u32 = 5;

/// A pod that took longer has probably been ready before, or has waited for something else.
const MAX_START_SECONDS: i64 = 600;

/// Continues a sentence about a pause that lasts until the new pod of a member is ready. Empty if
/// nothing is known about its length.
pub(super) fn estimate(situation: &Situation<'_>, member: &PodName) -> String {
    let last_start = match last_start_seconds(situation, member) {
        Some(seconds) => format!(" ({seconds} s at its last start)"),
        None => String::new(),
    };
    if situation.is_primary(member)
        && let Some(route) = find(situation, member)
    {
        let replicas = if situation.is_alone() {
            ""
        } else {
            " (replicas follow later)"
        };
        return format!(
            "{last_start}; up to {} s less via {}{replicas}",
            delay_seconds(situation, member),
            route.service_names()
        );
    }
    last_start
}

/// The time from the creation of the present pod until it was ready.
fn last_start_seconds(situation: &Situation<'_>, member: &PodName) -> Option<i64> {
    let pod = situation.pod(member)?;
    if !pod.is_ready() || pod.container_states.iter().any(|state| state.restarts > 0) {
        return None;
    }
    let ready = pod.conditions.iter().find(|found| found.kind == "Ready")?;
    let seconds = ready.since?.duration_since(pod.meta.created?).as_secs();
    (1..=MAX_START_SECONDS)
        .contains(&seconds)
        .then_some(seconds)
}

fn delay_seconds(situation: &Situation<'_>, member: &PodName) -> u32 {
    let server = situation.server_template(member);
    server.map_or(0, |server| server.readiness_delay_seconds)
}

/// `None` if the clients of this primary would gain nothing, or could reach another server.
fn find(situation: &Situation<'_>, member: &PodName) -> Option<EarlyRoute> {
    if delay_seconds(situation, member) < MIN_DELAY_SECONDS {
        return None;
    }
    // A failover manager may give the member another role, which only its probe would notice.
    if !situation.topology.has_manual_roles() || situation.engine.promoter.is_none() {
        return None;
    }
    // Writes would still wait: for replicas, or until the plan resumes a pooler.
    if commits::required_replicas(situation, member) > 0 || !pooler::find(situation).is_empty() {
        return None;
    }
    // Only the endpoints show when the pause has ended.
    if situation.snapshot.gap(Resource::Endpoints).is_some() {
        return None;
    }

    let set = situation.set_of(member.as_str());
    let routes = situation.routes.to(member);
    let mut services = Vec::new();
    let mut ports = BTreeSet::new();
    for service in &routes.value()?.exclusive {
        if !service.publish_not_ready && !service.selector.is_empty() {
            services.push(ObjectRef::of(&service.meta));
            for port in &service.ports {
                ports.extend(port.target_in(&set.template.containers));
            }
        }
    }
    if ports.is_empty() {
        return None;
    }

    let pod = future_pod(set, member);
    let has_late_clients = situation.snapshot.services.iter().any(|service| {
        service.selects(&pod)
            && !service.publish_not_ready
            && !services.contains(&ObjectRef::of(&service.meta))
    });
    Some(EarlyRoute {
        member: member.clone(),
        container: situation.container_of(member),
        services,
        ports: ports.into_iter().collect(),
        has_late_clients,
    })
}

/// Completes a plan in which `primary` starts again with that role.
pub(super) fn around_start(situation: &Situation<'_>, primary: &PodName, mut plan: Plan) -> Plan {
    let waits_for_replicas = |phase: &Phase| phase.outage == Some(Outage::CommitsWait);
    if plan.phases.iter().any(waits_for_replicas) {
        return plan;
    }
    let Some(route) = find(situation, primary) else {
        return plan;
    };
    let Some((number, start)) = wait_for_readiness(&plan, primary) else {
        return plan;
    };
    let timeout = Timeout::seconds(START_SECONDS + u64::from(delay_seconds(situation, primary)));
    let unchanging =
        |effect| Step::idempotent(effect, Undo::not_needed("it changes nothing"), timeout);
    let can_start = Check::Member(primary.clone(), MemberIs::NotFailing);

    // The commands that follow the start make the primary writable, or check its data.
    let phase = &mut plan.phases[number];
    let mut commands = phase.steps.split_off(start + 1);
    let count = commands
        .iter()
        .take_while(|step| prepares(step, primary))
        .count();
    let rest = commands.split_off(count);

    // None of these steps may wait for the probe, or for replicas that need a ready pod.
    let mut ready = unchanging(Effect::Wait {
        description: format!("wait for {primary} to be ready"),
    });
    ready.ensures.push(can_start.clone());
    let of_server = relax_start(&plan.goal, primary, &mut phase.steps[start], &mut ready);
    for command in &mut commands {
        let (early, late): (Vec<_>, Vec<_>) = mem::take(&mut command.ensures)
            .into_iter()
            .partition(|check| is_of_server(&plan.goal, check));
        command.ensures = early;
        ready.ensures.extend(late);
    }

    // A start script may first run a temporary server, which listens only locally. So the role and
    // the data are checked after this step.
    phase.steps.push(Step {
        requires: vec![can_start.clone()],
        ..unchanging(route.effect(RouteStage::Await))
    });
    commands.push(open(&route, can_start, timeout));
    commands[0].requires.extend(of_server);
    phase.steps.extend(commands);
    if !phase.undo.way_back.is_empty() {
        let cancel = restore(&route, RouteStage::Cancel, timeout);
        phase.undo.way_back.insert(1, cancel);
    }

    let mut serving = Phase {
        outage: None,
        undo: UndoRules::default(),
        // No check may keep the run from restoring the Services.
        holds: Vec::new(),
        ..phase.with([restore(&route, RouteStage::Close, timeout), ready])
    };
    serving.steps.extend(rest);
    plan.phases.insert(number + 1, serving);
    plan
}

/// If the Services cannot be changed, this step ends when the pod is ready.
fn open(route: &EarlyRoute, can_start: Check, timeout: Timeout) -> Step {
    let cancel = route.effect(RouteStage::Cancel);
    let undo = Undo::by(cancel, AppliedWhen::Idempotent, Vec::new());
    let mut ensures = vec![can_start];
    for service in &route.services {
        ensures.push(Check::Route(RouteIs::Reaching {
            service: service.name.clone(),
            member: route.member.clone(),
        }));
    }
    Step {
        when: When::IfPossible,
        requires: vec![Check::Roles(RolesHave::Primary(route.member.clone()))],
        ensures,
        ..Step::idempotent(route.effect(RouteStage::Open), undo, timeout)
    }
}

fn restore(route: &EarlyRoute, stage: RouteStage, timeout: Timeout) -> Step {
    let undo = Undo::not_needed("the Services are as before the run");
    Step::idempotent(route.effect(stage), undo, timeout)
}

/// The phase and the index of the first step that waits until the new pod of a member is ready.
fn wait_for_readiness(plan: &Plan, member: &PodName) -> Option<(usize, usize)> {
    let is_readiness = |check: &Check| {
        if let Check::Pod(old, PodIs::Replaced | PodIs::Reattached { .. }) = check {
            return old.name == member.0;
        }
        matches!(check, Check::Member(name, MemberIs::Ready | MemberIs::RunningOn { .. })
            if name == member)
    };
    let waits = |step: &Step| step.ensures.iter().any(is_readiness);
    let mut phases = plan.phases.iter().enumerate();
    phases.find_map(|(number, phase)| Some((number, phase.steps.iter().position(waits)?)))
}

fn prepares(step: &Step, primary: &PodName) -> bool {
    let is_command = matches!(
        step.effect,
        Effect::Command { .. } | Effect::Poll { .. } | Effect::Label { .. }
    );
    is_command && step.effect.members() == [primary.as_str()]
}

/// Whether a check is about the role or the data of the primary. In a migration, those of the
/// engine are about the whole database.
fn is_of_server(goal: &Goal, check: &Check) -> bool {
    if matches!(check, Check::Engine(_)) {
        return !matches!(goal, Goal::Migrate { .. });
    }
    matches!(check, Check::Roles(_))
}

/// Lets `start` wait only until a server responds in the new pod, and `ready` for the rest. Returns
/// the checks of that server.
fn relax_start(goal: &Goal, primary: &PodName, start: &mut Step, ready: &mut Step) -> Vec<Check> {
    let mut of_server = Vec::new();
    for check in mem::take(&mut start.ensures) {
        if let Check::Pod(old, PodIs::Replaced | PodIs::Reattached { .. }) = &check {
            start.ensures.push(Check::Pod(old.clone(), PodIs::Deleted));
        }
        if let Check::Member(member, MemberIs::RunningOn { to, claims }) = check.clone() {
            let is_scheduled = MemberIs::ScheduledOn { to, claims };
            start.ensures.push(Check::Member(member, is_scheduled));
        }

        if is_of_server(goal, &check) {
            of_server.push(check);
        } else if matches!(check, Check::Set(SetHas::Pods(_) | SetHas::Replicas(_))) {
            start.ensures.push(check);
        } else if !ready.ensures.contains(&check) {
            ready.ensures.push(check);
        }
    }
    // A command in the new pod has found the server already.
    if start.effect.operations().is_empty() {
        for is in [MemberIs::NotFailing, MemberIs::Started] {
            start.ensures.push(Check::Member(primary.clone(), is));
        }
    }
    if let Effect::Wait { description } = &mut start.effect {
        *description = format!("wait for {primary} to start");
    }
    of_server
}
