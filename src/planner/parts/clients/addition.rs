//! Keeps the clients with their primary when a replica is added. The Service of a chart for one
//! server selects all its pods, and would send every other write to the new one.

use super::{ClientRouting, REQUEST_TIMEOUT, governing};
use crate::analyze::POD_NAME_LABEL;
use crate::analyze::facts::route::{future_pod, is_without_writers};
use crate::model::{Change, Command, Known, PodName, Rule, Service, WRITES_ANNOTATION};
use crate::phrase::{Text, text};
use crate::plan::{Effect, ObjectRef, Step, Undo};
use crate::planner::Situation;
use crate::planner::parts::gitops;

const KEEPS_PRIMARY: &str = "a Service that reaches only the primary must not reach a replica too";

/// Plans the changes of the Services that reach only the primary, and would also select `added`.
pub(crate) fn keep_with_primary(situation: &Situation<'_>, added: &PodName) -> ClientRouting {
    let mut clients = ClientRouting::default();
    // With a failover manager, clients find the primary through that, or by a label.
    let topology = &situation.topology;
    if !topology.has_manual_roles() || situation.is_sharded() {
        return clients;
    }
    let mut primaries = topology.primaries();
    let Some(primary) = primaries.find_map(|member| situation.pod(&member.pod)) else {
        return clients;
    };
    let name = primary.name();
    let route = match situation.routes.to(&name) {
        Known::Value(route) => route,
        Known::Unknown(why) => {
            let objection = Rule::Clients.unknown(format!("Services are unknown ({why})"));
            clients
                .objections
                .push(objection.requirement(KEEPS_PRIMARY));
            return clients;
        }
    };

    let labels = future_pod(situation.workload, added).meta.labels;
    let would_split =
        |service: &&Service| service.selects_labels(&labels) && !is_without_writers(service);
    for service in route.exclusive.iter().copied().filter(would_split) {
        let service_name = &service.meta.name;
        // Clients of an only member have had no reason to use the name of its pod. Its replica
        // needs no name of its own, because a switchover is then an exchange of volumes.
        let is_only_address =
            service.is_headless() && route.exclusive.len() == 1 && topology.members.len() == 1;
        if is_only_address || !governing::keeps_selector(situation, service, &name) {
            clients.steps.push(select_only(service, &name));
            clients.notes.push(manifest_note(service, &name));
            clients
                .objections
                .extend(gitops::check_service_owner(service));
        } else if !service.is_headless() {
            let reason = format!("service/{service_name} would send writes to {added} too");
            let fix = governing::move_writers_hint(situation, route, service, primary, None);
            let objection = Rule::Clients.permanent(reason).requirement(KEEPS_PRIMARY);
            clients.objections.push(objection.fix(fix));
        } else if route.exclusive.len() == 1 {
            // Nothing shows which of its names the clients use.
            clients.notes.push(
                text!(
                    "the name {service_name} will lead to {added} too: writers must use \
                 {name}.{service_name}"
                )
                .essential(),
            );
        }
    }
    clients
}

fn select_only(service: &Service, primary: &PodName) -> Step {
    let effect = Effect::SetServiceSelector {
        service: ObjectRef::of(&service.meta),
        key: POD_NAME_LABEL.to_owned(),
        from: primary.to_string(),
        to: primary.to_string(),
    };
    let undo = Undo::not_needed("it selects the same pod as before");
    Step::idempotent(effect, undo, REQUEST_TIMEOUT)
}

fn manifest_note(service: &Service, primary: &PodName) -> Text {
    let name = &service.meta.name;
    let risk = if gitops::helm_release(service).is_some() {
        format!("unless the chart does the same, {}", gitops::HELM_UPGRADE)
    } else {
        format!("if it has a manifest, add {POD_NAME_LABEL}={primary} to the selector there")
    };
    text!(
        "service/{name} will select {primary} by its name, so that no write reaches a \
         replica; {risk}"
    )
}

/// The notes on the Services of a chart in which this program has selected the only remaining
/// member by its name. With one pod that is needless, and it fails the next upgrade.
pub(crate) fn release_notes(situation: &Situation<'_>, only: &PodName) -> Vec<Text> {
    let is_pinned = |service: &&Service| {
        gitops::helm_release(service).is_some()
            && service.meta.namespace == *situation.namespace()
            && service.meta.annotations.contains_key(WRITES_ANNOTATION)
            && service.selector.get(POD_NAME_LABEL) == Some(&only.0)
            && service.selector.len() > 1
    };
    let note = |service: &Service| {
        let name = service.meta.name.clone();
        let release = Change::Select {
            service: name.clone(),
            labels: [(POD_NAME_LABEL.to_owned(), None)].into(),
        };
        text!(
            "service/{name} selects {only} by its name; unless its chart does too, remove that \
             afterwards, or the next `helm upgrade` may fail: {}",
            Command::change(situation.namespace(), release).line()
        )
    };
    let services = situation.snapshot.services.iter();
    services.filter(is_pinned).map(note).collect()
}
