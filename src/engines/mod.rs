//! The database engines, and everything that needs the list of them.
//!
//! Everything about an engine is in its module, which fills in an [`Engine`]. A new one also needs
//! an entry in [`ENGINES`].

mod cassandra;
mod citus;
mod clickhouse;
mod cockroachdb;
mod consul;
mod elasticsearch;
mod etcd;
mod generic;
mod kafka;
mod minio;
mod mongodb;
mod mysql;
mod nats;
mod patroni;
mod postgres;
mod rabbitmq;
mod redact;
mod redis;
mod rethinkdb;
mod upgrades;
mod vault;
mod yugabytedb;
mod zookeeper;

use crate::engine_api::operation::Definition;
use crate::engine_api::removal::with_other_server;
use crate::engine_api::script::probe_argv;
use crate::engine_api::{Engine, Evidence, Lookup, Operations, data_directory};
use crate::model::{
    ContainerName, ContainerSpec, Pod, ProbeOutput, Recognised, Topology, Workload,
};
use crate::plan::Operation;

pub(crate) use cassandra::nodetool::{REMOVE_NODE, REPAIR_NODE};
pub(crate) use citus::citus_group;
pub use generic::hooks::{hook_argv, is_hook, remove_probe_hooks};
pub use generic::{has_independent_members, shows_role};
pub use postgres::{pgbouncer, pgpool};
pub use redact::redact;
pub(crate) use redis::clients::{ACCEPT_PASSWORD, DUMP_WITHOUT_DISK};
pub(crate) use redis::{has_withheld_password, only_sentinel, password_probe, runs_sentinel};

/// All engines, in the order of recognition. `generic` accepts every workload and is last.
pub const ENGINES: &[&Engine] = &[
    &patroni::ENGINE,
    &citus::ENGINE,
    &postgres::ENGINE,
    &mysql::MARIADB,
    &mysql::MYSQL,
    &yugabytedb::ENGINE,
    &cassandra::ENGINE,
    &elasticsearch::ENGINE,
    &redis::ENGINE,
    &etcd::ENGINE,
    &zookeeper::ENGINE,
    &zookeeper::KEEPER,
    &consul::ENGINE,
    &vault::ENGINE,
    &rethinkdb::ENGINE,
    &mongodb::ENGINE,
    &cockroachdb::ENGINE,
    &kafka::ENGINE,
    &rabbitmq::ENGINE,
    &nats::ENGINE,
    &minio::ENGINE,
    &clickhouse::ENGINE,
    &generic::ENGINE,
];

/// The annotation of a StatefulSet with its engine.
pub const ENGINE_ANNOTATION: &str = "kubectl-stateful.io/engine";

/// The annotation of a StatefulSet with the container in which probes run.
pub const CONTAINER_ANNOTATION: &str = "kubectl-stateful.io/container";

/// Returns an engine by name.
pub fn by_name(name: &str) -> Option<&'static Engine> {
    ENGINES.iter().copied().find(|engine| engine.name == name)
}

/// Determines the engine of a workload: the one that the user names, then the annotation, then the
/// first that recognises it.
///
/// # Panics
/// Never: `generic` accepts every workload.
pub fn recognise(workload: &Workload, requested: Option<&str>) -> (&'static Engine, Recognised) {
    let annotated = workload
        .meta
        .annotations
        .get(ENGINE_ANNOTATION)
        .map(String::as_str);
    let named = [
        (requested, "--engine"),
        (annotated, "annotation kubectl-stateful.io/engine"),
    ];
    let explicit = named
        .into_iter()
        .find_map(|(name, by)| Some((by_name(name?)?, Evidence::Other(by))));
    let (engine, by) = explicit
        .or_else(|| {
            ENGINES
                .iter()
                .find_map(|engine| Some((*engine, engine.recognise(workload)?)))
        })
        .expect("generic accepts every workload");
    let (name, title) = (engine.name.to_owned(), engine.title.to_owned());
    (
        engine,
        Recognised {
            engine: name,
            title,
            by: by.to_string(),
            is_by_ports: matches!(by, Evidence::Ports(_)),
        },
    )
}

/// Whether the members can be queried. Otherwise only labels are read.
pub fn needs_probes(workload: &Workload, recognised: &Recognised) -> bool {
    !is_generic(&recognised.engine) || generic::hooks::declares_probes(workload)
}

/// Determines the container for probes: the one that the user names, then the annotation, then the
/// engine's choice.
pub fn container(
    engine: &Engine,
    workload: &Workload,
    pod: &Pod,
    requested: Option<&str>,
) -> Option<ContainerName> {
    let annotated = workload
        .meta
        .annotations
        .get(CONTAINER_ANNOTATION)
        .map(String::as_str);
    requested
        .or(annotated)
        .map(ContainerName::from)
        .or_else(|| engine.container(pod))
}

/// The container of a pod that runs the server.
pub fn server<'p>(engine: &Engine, workload: &Workload, pod: &'p Pod) -> Option<&'p ContainerSpec> {
    let name = container(engine, workload, pod, None)?;
    pod.containers
        .iter()
        .find(|container| container.name == name)
}

/// The container of a pod template that runs the server.
pub fn template_server<'w>(engine: &Engine, workload: &'w Workload) -> Option<&'w ContainerSpec> {
    let containers = &workload.template.containers;
    let pod = Pod {
        containers: containers.clone(),
        ..Pod::default()
    };
    let name = container(engine, workload, &pod, None)?;
    containers.iter().find(|container| container.name == name)
}

/// See [`Engine::is_generic`].
pub fn is_generic(name: &str) -> bool {
    by_name(name).is_some_and(Engine::is_generic)
}

/// Like [`Engine::read`], with objections if the pods also run the voters of another engine.
pub fn read(
    engine: &Engine,
    workload: &Workload,
    pods: &[&Pod],
    outputs: &[&ProbeOutput],
) -> Topology {
    let is_other = |other: &&&Engine| {
        !other.quorum_ports.is_empty() && other.name != engine.name && !engine.is_generic()
    };
    ENGINES
        .iter()
        .filter(is_other)
        .fold(engine.read(workload, pods, outputs), |topology, other| {
            let why = format!(
                "the pod also runs {}, whose quorum is checked with that value of --engine",
                other.name
            );
            with_other_server(topology, workload, other.quorum_ports, &why)
        })
}

/// An operation is found by its name alone: some engines use those of another one.
pub(crate) fn operations() -> impl Iterator<Item = &'static Operations> {
    let shared: &'static Operations = &data_directory::OPERATIONS;
    ENGINES
        .iter()
        .map(|engine| &engine.operations)
        .chain([shared])
}

fn definition(operation: &Operation) -> Option<&'static Definition> {
    operations()
        .flat_map(|all| all.definitions)
        .find(|definition| definition.name == operation.name)
}

/// Builds the command of an operation. That of a hook is empty: see [`hook_argv`].
///
/// # Errors
/// If the operation does not exist, or an argument does not have the type of its parameter.
pub fn argv(operation: &Operation) -> Result<Vec<String>, String> {
    let definition = definition(operation)
        .ok_or_else(|| format!("there is no operation {:?}", operation.name))?;
    definition.argv(&operation.arguments)
}

/// The addresses to which an operation makes a member connect.
pub fn hosts(operation: &Operation) -> impl Iterator<Item = &str> {
    definition(operation)
        .into_iter()
        .flat_map(|definition| definition.hosts(&operation.arguments))
}

/// Whether an operation may read the output of another one.
pub fn is_pipe(from: &Operation, into: &Operation) -> bool {
    operations()
        .flat_map(|all| all.pipes)
        .any(|(sender, receiver)| sender.name == from.name && receiver.name == into.name)
}

/// The text in its log with which the helper pod of an operation is done, if that does not end by
/// itself.
pub fn awaited_log(operation: &Operation) -> Option<&'static str> {
    operations()
        .flat_map(|all| all.servers)
        .find(|(server, _)| server.name == operation.name)
        .map(|(_, text)| *text)
}

/// See [`Operations::needs_member_name`].
pub(crate) fn needs_member_name(operation: &Operation) -> bool {
    operations().any(|all| (all.needs_member_name)(operation))
}

/// Whether an operation only reverts a preparation of a promotion, and changes neither roles nor
/// data.
pub fn is_cleanup(operation: &Operation) -> bool {
    operations()
        .flat_map(|all| all.cleanups)
        .any(|cleanup| cleanup.name == operation.name)
}

/// Whether the operation with this name may take minutes.
pub fn is_slow(name: &str) -> bool {
    operations()
        .flat_map(|all| all.slow)
        .any(|slow| slow.name == name)
}

/// Whether an operation may run before the downtime in which its output is needed.
pub fn is_constant(operation: &Operation) -> bool {
    operations()
        .flat_map(|all| all.constants)
        .any(|constant| constant.name == operation.name)
}

/// The command that prepares a shell for the operations with these names.
pub fn opening<'a>(mut names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let defines =
        |all: &&Operations, name: &str| all.definitions.iter().any(|one| one.name == name);
    let found = names.find_map(|name| operations().find(|all| defines(all, name)));
    probe_argv(found.map_or("", |all| all.opening), &[])
}

/// Returns the lookup that must precede an operation, if any.
pub fn lookup(operation: &Operation) -> Option<Lookup> {
    operations().find_map(|all| (all.lookup)(operation))
}

#[cfg(test)]
pub(crate) mod tests;
