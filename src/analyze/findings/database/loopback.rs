//! A server that listens only on the loopback interface: its probes pass, and clients are refused.

use std::collections::BTreeSet;

use super::dead_routes::unrouted;
use crate::analyze::facts::context::SetContext;
use crate::engine_api::clients::{Observation, Opening};
use crate::engines;
use crate::model::{
    Call, Change, Command, ContainerSpec, Finding, Pod, Remedy, Service, TemplateEdit,
    is_mesh_proxy,
};
use crate::phrase::kubectl;

/// The default ports of the common poolers for PostgreSQL and MySQL.
const POOLER_PORTS: [u16; 4] = [6033, 6432, 6446, 9999];

pub(crate) fn find(context: &SetContext<'_>, engine: &str, findings: &mut Vec<Finding>) {
    // A run may take the clients away on purpose.
    if !context.has_run() {
        findings.extend(context.pods().find_map(|pod| judge(context, engine, pod)));
    }
}

fn judge<'a>(context: &SetContext<'a>, engine: &str, pod: &'a Pod) -> Option<Finding> {
    let mut open = BTreeSet::new();
    let mut local = BTreeSet::new();
    for observation in Observation::all(context.index.outputs(pod)) {
        if let Observation::Listens(port) = observation {
            open.insert(port);
        } else if let Observation::Loopback(port) = observation {
            local.insert(port);
        }
    }
    let is_in_mesh = pod
        .container_states
        .iter()
        .any(|container| is_mesh_proxy(container.name.as_str()));
    // Images initialise a database with a server that only they can reach.
    if local.is_empty() || is_in_mesh || !pod.is_ready() {
        return None;
    }

    let engine = engines::by_name(engine)?;
    let server = engines::server(engine, context.workload, pod)?;
    let listener = engine.clients.listener.as_ref()?;
    let default_port = listener.default_port;
    let port = if open.contains(&default_port) || local.contains(&default_port) {
        default_port
    } else {
        *server.ports.first()?
    };
    if open.contains(&port) || !local.contains(&port) {
        return None;
    }

    let services = context
        .index
        .services_selecting(context.namespace(), &pod.meta.labels);
    let mut refused: Vec<&Service> = Vec::new();
    for service in services {
        for route in &service.ports {
            let Some(target) = route.target_in(&pod.containers) else {
                continue;
            };
            // A sidecar serves the clients.
            if open.contains(&target) && (route.port == port || POOLER_PORTS.contains(&target)) {
                return None;
            }
            if target == port {
                refused.push(service);
            }
        }
    }
    let service = refused
        .into_iter()
        .min_by_key(|service| service.is_headless())?;
    let cure = open_to_clients(context, pod, server, &listener.opening);
    Some(
        unrouted(service, "leads to a server that listens only on loopback")
            .evidence(format!("port {port} of {}", pod.meta.name))
            .remedy(Remedy::new(listener.action, cure)),
    )
}

fn open_to_clients(
    context: &SetContext<'_>,
    pod: &Pod,
    server: &ContainerSpec,
    opening: &Opening,
) -> Option<Command> {
    let name = &pod.meta.name;
    let namespace = &pod.meta.namespace;
    match opening {
        Opening::AtOnce(repair) => {
            Some(Call::Line(repair.without_arguments().line(name, namespace)).into())
        }
        Opening::AtRestart(repair) => {
            // The clients have their downtime already.
            let restart = kubectl(
                "stateful restart {} --allow downtime -n {}",
                &[name, namespace],
            );
            let open = repair.without_arguments().line(name, namespace);
            Some(Call::Line(open.and(restart)).into())
        }
        Opening::ByArgument { argument, images } => {
            let is_official =
                images.contains(&server.image_base()) && !server.image.contains("bitnami");
            if !is_official || !server.uses_image_entrypoint {
                return None;
            }
            add_argument(context, pod, server, argument)
        }
    }
}

/// The controller then restarts the members without regard to their roles or their data.
fn add_argument(
    context: &SetContext<'_>,
    pod: &Pod,
    server: &ContainerSpec,
    argument: &'static str,
) -> Option<Command> {
    let set = context.workload;
    let has_pvc = server
        .mounts
        .iter()
        .any(|(volume, _)| pod.claims.iter().any(|(name, _)| name == volume));
    if !has_pvc || set.replicas != 1 {
        return None;
    }

    let (container_index, container) = set
        .template
        .containers
        .iter()
        .enumerate()
        .find(|(_, container)| container.name == server.name)?;
    let edit = TemplateEdit::LastArgument {
        container_index,
        position: container.argument_count,
        argument,
    };
    Some(context.change(Change::EditTemplate(set.name(), edit)))
}
