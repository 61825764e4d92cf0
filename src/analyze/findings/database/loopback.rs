//! A server that listens only on the loopback interface: its probes pass, and clients are refused.

use std::collections::BTreeSet;

use serde_json::json;

use super::dead_routes::{target_in, unrouted};
use crate::analyze::facts::context::SetContext;
use crate::analyze::findings::network::PROXIES;
use crate::engine::clients::Observation;
use crate::engines;
use crate::model::{Call, Command, ContainerSpec, Finding, Pod, Remedy, Service};
use crate::phrase::{CommandLine, command, kubectl, stateful_exec};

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
        .any(|container| PROXIES.contains(&container.name.as_str()));
    // Images initialise a database with a server that only they can reach.
    if local.is_empty() || is_in_mesh || !pod.is_ready() {
        return None;
    }

    let name = engines::container(engines::by_name(engine)?, context.workload, pod, None)?;
    let server = pod
        .containers
        .iter()
        .find(|container| container.name == name)?;
    let (default_port, remedy) = match engine {
        "postgres" => (5432, open_postgres(pod)),
        "mysql" | "mariadb" => (3306, open_mysql(context, pod, server)),
        "redis" => (6379, open_redis(pod)),
        _ => return None,
    };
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
            let Some(target) = target_in(pod, route) else {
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
    Some(
        unrouted(service, "leads to a server that listens only on loopback")
            .evidence(format!("port {port} of {}", pod.meta.name))
            .remedy(remedy),
    )
}

fn open_postgres(pod: &Pod) -> Remedy {
    let program = r#"psql -c "ALTER SYSTEM SET listen_addresses = '*'""#;
    let set = stateful_exec(&pod.meta.name, &pod.meta.namespace, program);
    // The clients have their downtime already.
    let restart = kubectl(
        "stateful restart {} --allow downtime -n {}",
        &[&pod.meta.name, &pod.meta.namespace],
    );
    Remedy::new(
        "set listen_addresses, and restart; if the arguments of the container set it, change those \
         instead",
        Command::from(Call::Line(set.and(restart))),
    )
}

fn open_redis(pod: &Pod) -> Remedy {
    let program = "redis-cli CONFIG SET bind '* -::*'";
    let set = stateful_exec(&pod.meta.name, &pod.meta.namespace, program);
    Remedy::new(
        "listen on all addresses (Redis 7 or later); correct `bind` in its configuration, too",
        Command::from(Call::Line(set)),
    )
}

fn open_mysql(context: &SetContext<'_>, pod: &Pod, server: &ContainerSpec) -> Remedy {
    Remedy::new(
        "set bind-address=0.0.0.0 in its arguments or its option file, also in the manifest; that \
         needs a restart",
        add_bind_address(context, pod, server),
    )
}

/// No statement changes that setting. The official images pass their arguments to the server.
fn add_bind_address(
    context: &SetContext<'_>,
    pod: &Pod,
    server: &ContainerSpec,
) -> Option<Command> {
    let set = context.workload;
    let (volume, _) = server
        .mounts
        .iter()
        .find(|(_, path)| path == "/var/lib/mysql")?;
    let keeps_data = pod.claims.iter().any(|(name, _)| name == volume);
    let is_official =
        matches!(server.image_base(), "mysql" | "mariadb") && !server.image.contains("bitnami");
    if !keeps_data || !is_official || !server.uses_image_entrypoint || set.replicas != 1 {
        return None;
    }

    let index = set
        .template
        .containers
        .iter()
        .position(|container| container.name == server.name)?;
    let list = format!("/spec/template/spec/containers/{index}/args");
    let flag = "--bind-address=0.0.0.0";
    // A snapshot has no arguments, and a JSON patch cannot append to a missing list.
    let append = json!([{"op": "add", "path": format!("{list}/-"), "value": flag}]);
    let create = json!([
        {"op": "test", "path": list, "value": null},
        {"op": "add", "path": list, "value": [flag]},
    ]);
    let patch = command(
        "patch statefulset {} -n {} --type json",
        &[&set.meta.name, &set.meta.namespace],
    );
    let line = CommandLine::new(format!("{patch} -p '{append}'"))
        .or(CommandLine::new(format!("{patch} -p '{create}'")));
    Some(Call::Line(line).into())
}
