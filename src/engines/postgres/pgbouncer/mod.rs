//! PgBouncer in front of PostgreSQL: where its pools connect, and the commands that pause their
//! clients during a switchover.
//!
//! Everything runs in the container of PgBouncer, with a login that is found there (`console.sh`).
//! Tested with PgBouncer 1.24.

use super::operations::{DISCONNECT_POOLS, PAUSE_POOLS, RESUME_POOLS, VERIFY_POOLS};
use crate::engine_api::answer::{self, identifier, stdout_of};
use crate::engine_api::operation::{Definition, Parameter};
use crate::engine_api::script::{change_argv, probe_argv};
use crate::model::{ContainerName, ContainerSpec, POOLER_PROBE, Pod, Probe, ProbeOutput};
use crate::plan::Operation;

/// The name of the program, and of the database of its admin console.
const NAME: &str = "pgbouncer";

/// The name of the pool for all databases that have none of their own.
const FALLBACK: &str = "*";

/// Seconds that a pause waits for open transactions, while all other clients wait already.
pub const PATIENCE_SECONDS: u64 = 5;

/// Seconds that a resume waits for the route to the primary. The default of `dns_max_ttl` is 15.
const ROUTE_SECONDS: u64 = 20;

const CONSOLE: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("console.sh")
);

/// What one PgBouncer reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Console {
    /// If the admin console can be used, a fallback is the first one.
    pub pools: Vec<Pool>,
    /// Why its admin console cannot be used. The pools are then those of its configuration file.
    pub refusal: Option<String>,
}

/// A database of PgBouncer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pool {
    pub name: String,
    /// Empty or a path for a Unix socket.
    pub host: String,
    pub port: String,
    /// The name of the database on the server.
    pub database: String,
    /// Whether clients keep their server until they disconnect, so that a pause never completes.
    pub is_by_session: bool,
    pub is_paused: bool,
}

impl Pool {
    /// Whether it takes the clients of all other databases. It can be paused only together with all
    /// pools.
    pub fn is_fallback(&self) -> bool {
        self.name == FALLBACK
    }

    /// The scripts take an empty name for all databases.
    fn argument(&self) -> &str {
        if self.is_fallback() { "" } else { &self.name }
    }
}

/// The container of a pod that runs PgBouncer.
pub fn container(pod: &Pod) -> Option<&ContainerName> {
    let is_pooler = |one: &&ContainerSpec| {
        let names = [one.image_base(), one.name.as_str()];
        names.iter().any(|name| name.contains(NAME))
            && !names.iter().any(|name| name.contains("exporter"))
    };
    pod.containers.iter().find(is_pooler).map(|one| &one.name)
}

pub fn probe(container: &ContainerName) -> Probe {
    Probe {
        id: POOLER_PROBE,
        container: container.clone(),
        argv: probe_argv(&[CONSOLE, include_str!("probe.sh")].concat(), &[]),
    }
}

/// Parses the output of [`probe`].
///
/// # Errors
/// Why there is none.
pub fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Console, String> {
    let text = format!("\n{}", stdout_of(outputs, pod, POOLER_PROBE)?);
    let section = |name: &str| {
        text.split("\n== ")
            .find_map(|part| part.strip_prefix(name)?.strip_prefix('\n'))
    };
    let default_mode = section("pool_mode")
        .and_then(|line| line.split('\t').next())
        .unwrap_or_default();
    let are_all_paused =
        section("state").is_some_and(|state| state.lines().any(|line| line == "paused\tyes"));
    let pool = |header: &[&str], line: &str| {
        let row: Vec<&str> = line.split('\t').collect();
        // A client has put tabs into the name of its database, and so would choose the host.
        if row.len() > header.len() {
            return None;
        }
        let cell = |title: &str| {
            row.get(header.iter().position(|one| *one == title)?)
                .copied()
                .filter(|cell| !cell.is_empty())
        };
        let name = cell("name").filter(|name| *name != NAME)?;
        Some(Pool {
            name: identifier(name),
            host: identifier(cell("host").unwrap_or_default()),
            port: identifier(cell("port").unwrap_or("5432")),
            database: identifier(cell("database").unwrap_or(if name == FALLBACK {
                "postgres"
            } else {
                name
            })),
            is_by_session: cell("pool_mode").unwrap_or(default_mode) == "session",
            is_paused: are_all_paused || cell("paused") == Some("1"),
        })
    };
    let table = |text: &str| {
        let header: Vec<&str> = text
            .lines()
            .take(1)
            .flat_map(|line| line.split('\t'))
            .collect();
        text.lines()
            .skip(1)
            .filter_map(|line| pool(&header, line))
            .collect::<Vec<_>>()
    };
    let databases = section("databases").ok_or("unexpected output")?;
    let mut pools = table(section("fallback").unwrap_or_default());
    let fallback_host = pools.first().map(|fallback| fallback.host.clone());
    for listed in table(databases) {
        // A name that no plan can have must not let a client block a promotion.
        let is_of_fallback = fallback_host.as_ref() == Some(&listed.host);
        if !is_of_fallback || Parameter::Word.accepts(&listed.name) {
            pools.push(listed);
        }
    }
    Ok(Console {
        pools,
        refusal: section("refusal").map(answer::quoted),
    })
}

/// Checks that the pools can be paused, and waits until they lead to a primary.
pub fn verify(pools: &[&Pool]) -> Operation {
    with_pools(&VERIFY_POOLS, &[], pools)
}

/// Pauses the clients of the pools, for at most this many seconds.
pub fn pause(pools: &[&Pool], seconds: u64) -> Operation {
    with_pools(
        &PAUSE_POOLS,
        &[&seconds.to_string(), &PATIENCE_SECONDS.to_string()],
        pools,
    )
}

/// Ends a pause. `has_new_address` means that the host names of the pools resolve to another
/// address than before.
pub fn resume(pools: &[&Pool], has_new_address: bool) -> Operation {
    let address = if has_new_address {
        "new-address"
    } else {
        "same-address"
    };
    with_pools(&RESUME_POOLS, &[&ROUTE_SECONDS.to_string(), address], pools)
}

/// Ends the sessions of the clients of the pools.
pub fn disconnect(pools: &[&Pool]) -> Operation {
    DISCONNECT_POOLS.with(&pools.iter().map(|pool| pool.argument()).collect::<Vec<_>>())
}

/// Whether an operation is one of the above.
pub fn is_operation(operation: &Operation) -> bool {
    [VERIFY_POOLS, PAUSE_POOLS, RESUME_POOLS, DISCONNECT_POOLS]
        .iter()
        .any(|one| one.name == operation.name)
}

fn with_pools(definition: &Definition, first: &[&str], pools: &[&Pool]) -> Operation {
    let pools = pools
        .iter()
        .flat_map(|pool| [pool.argument(), &pool.host, &pool.port, &pool.database]);
    definition.with(&first.iter().copied().chain(pools).collect::<Vec<_>>())
}

/// The command of an operation.
pub(super) fn script(text: &str, args: &[&str]) -> Vec<String> {
    change_argv(&[CONSOLE, include_str!("pools.sh"), text].concat(), args)
}
