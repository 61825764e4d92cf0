//! Ends the pause of a restarted primary when its server works, instead of when its readiness probe
//! begins.
//!
//! ```text
//! await the ports -> commands in the primary -> open -> close -> ready
//! ```
//!
//! The outage ends with `open`. `close` has no precondition, and Ctrl-C waits for it, so that no
//! Service keeps publishing pods that are not ready.

use std::collections::BTreeSet;

use super::{commits, pooler};
use crate::analyze::facts::route::future_pod;
use crate::model::{PodName, Resource};
use crate::plan::{
    AppliedWhen, Check, EarlyRoute, MemberIs, ObjectRef, Omission, RolesHave, RouteIs, RouteStage,
    Step, Timeout, Undo, When,
};
use crate::planner::{START_SECONDS, Situation};

/// With a shorter delay of the probe, the further steps would cost as much time as they save.
const MIN_DELAY_SECONDS: u32 = 5;

/// Continues a sentence about the length of a pause, if some clients get an early route.
pub(crate) fn saving(situation: &Situation<'_>, member: &PodName) -> Option<String> {
    if !situation.is_primary(member) {
        return None;
    }
    let route = find(situation, member).ok()?;
    let replicas = if situation.is_alone() {
        ""
    } else {
        " (replicas follow later)"
    };
    Some(format!(
        "; clients of {} can write up to {} s sooner{replicas}",
        route.service_names(),
        delay_seconds(situation, member)
    ))
}

fn delay_seconds(situation: &Situation<'_>, member: &PodName) -> u32 {
    let server = situation.server_template(member);
    server.map_or(0, |server| server.readiness_delay_seconds)
}

/// Fails if the clients of this primary would gain nothing, or could reach another server.
pub(crate) fn find(situation: &Situation<'_>, member: &PodName) -> Result<EarlyRoute, Omission> {
    if delay_seconds(situation, member) < MIN_DELAY_SECONDS {
        return Err(Omission::PromptProbe);
    }
    if !situation.topology.has_manual_roles() || situation.engine.promoter.is_none() {
        return Err(Omission::ManagedRoles);
    }
    if commits::required_replicas(situation, member) > 0
        || pooler::can_pause_clients(situation, member)
    {
        return Err(Omission::WritesWait);
    }
    // Only the endpoints show when the pause has ended.
    if situation.snapshot.gap(Resource::Endpoints).is_some() {
        return Err(Omission::NoService);
    }

    let set = situation.set_of(member.as_str());
    let routes = situation.routes.to(member);
    let mut services = Vec::new();
    let mut ports = BTreeSet::new();
    for service in &routes.value().ok_or(Omission::NoService)?.exclusive {
        if !service.publish_not_ready && !service.selector.is_empty() {
            services.push(ObjectRef::of(&service.meta));
            for port in &service.ports {
                ports.extend(port.target_in(&set.template.containers));
            }
        }
    }
    if ports.is_empty() {
        return Err(Omission::NoService);
    }

    let pod = future_pod(set, member);
    let has_late_clients = situation.snapshot.services.iter().any(|service| {
        service.selects(&pod)
            && !service.publish_not_ready
            && !services.contains(&ObjectRef::of(&service.meta))
    });
    Ok(EarlyRoute {
        member: member.clone(),
        container: situation.container_of(member),
        services,
        ports: ports.into_iter().collect(),
        has_late_clients,
    })
}

pub(crate) fn await_ports(situation: &Situation<'_>, route: &EarlyRoute) -> Step {
    let undo = Undo::not_needed("it changes nothing");
    Step {
        requires: vec![Check::Member(route.member.clone(), MemberIs::NotFailing)],
        ..step(situation, route, RouteStage::Await, undo)
    }
}

/// If the Services cannot be changed, this step ends when the pod is ready.
pub(crate) fn open(situation: &Situation<'_>, route: &EarlyRoute) -> Step {
    let cancel = route.effect(RouteStage::Cancel);
    let undo = Undo::by(cancel, AppliedWhen::Idempotent, Vec::new());
    let mut ensures = vec![Check::Member(route.member.clone(), MemberIs::NotFailing)];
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
        ..step(situation, route, RouteStage::Open, undo)
    }
}

pub(crate) fn close(situation: &Situation<'_>, route: &EarlyRoute) -> Step {
    let undo = Undo::not_needed("the Services are as before the run");
    step(situation, route, RouteStage::Close, undo)
}

pub(crate) fn cancel(situation: &Situation<'_>, route: &EarlyRoute) -> Step {
    Step {
        effect: route.effect(RouteStage::Cancel),
        ..close(situation, route)
    }
}

fn step(situation: &Situation<'_>, route: &EarlyRoute, stage: RouteStage, undo: Undo) -> Step {
    let seconds = START_SECONDS + u64::from(delay_seconds(situation, &route.member));
    Step::idempotent(route.effect(stage), undo, Timeout::seconds(seconds))
}
