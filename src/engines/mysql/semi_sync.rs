//! Semi-synchronous replication. MariaDB and older MySQL versions use other variable names than
//! current MySQL; without the plugin a server has none of them.

use super::server::Server;

/// Makes commits wait for acknowledgements of replicas.
const SOURCE_ENABLED: [&str; 2] = [
    "rpl_semi_sync_source_enabled",
    "rpl_semi_sync_master_enabled",
];

/// Makes a replica acknowledge received transactions.
const REPLICA_ENABLED: [&str; 2] = [
    "rpl_semi_sync_replica_enabled",
    "rpl_semi_sync_slave_enabled",
];

/// How many replicas must acknowledge a commit; MariaDB has no such variable.
const REQUIRED_ACKS: [&str; 2] = [
    "rpl_semi_sync_source_wait_for_replica_count",
    "rpl_semi_sync_master_wait_for_slave_count",
];

/// How long a commit waits before the server falls back to asynchronous replication, in
/// milliseconds.
const TIMEOUT: [&str; 2] = [
    "rpl_semi_sync_source_timeout",
    "rpl_semi_sync_master_timeout",
];

/// A boolean variable of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Flag {
    /// Its name on this server.
    pub(super) name: &'static str,
    /// Its value.
    pub(super) is_on: bool,
}

impl Flag {
    fn of(server: &Server, names: [&'static str; 2]) -> Option<Self> {
        let name = names
            .into_iter()
            .find(|name| server.variable(name).is_some())?;
        Some(Self {
            name,
            is_on: server.is_on(name),
        })
    }
}

/// Returns the variable that makes commits wait for replicas.
pub(super) fn source_flag(server: &Server) -> Option<Flag> {
    Flag::of(server, SOURCE_ENABLED)
}

/// Returns the variable that makes a replica acknowledge transactions.
pub(super) fn replica_flag(server: &Server) -> Option<Flag> {
    Flag::of(server, REPLICA_ENABLED)
}

/// Whether the variable exists and is on.
pub(super) fn is_on(flag: Option<Flag>) -> bool {
    flag.is_some_and(|flag| flag.is_on)
}

/// Returns how many replicas must acknowledge a commit.
pub(super) fn required_acks(server: &Server) -> u32 {
    parse_variable(server, REQUIRED_ACKS).unwrap_or(1)
}

/// Returns how long a commit waits for acknowledgements, in milliseconds.
pub(super) fn timeout_ms(server: &Server) -> Option<u64> {
    parse_variable(server, TIMEOUT)
}

fn parse_variable<T: std::str::FromStr>(server: &Server, names: [&str; 2]) -> Option<T> {
    names
        .into_iter()
        .find_map(|name| server.variable(name))?
        .parse()
        .ok()
}

/// Whether commits wait now; false after a fallback to asynchronous replication, `None` if the
/// server does not report it.
pub(super) fn is_source_active(server: &Server) -> Option<bool> {
    let status = server
        .status("Rpl_semi_sync_source_status")
        .or(server.status("Rpl_semi_sync_master_status"))?;
    Some(status == "ON")
}

/// Returns how many replicas acknowledge transactions to a server now.
pub(super) fn client_count(server: &Server) -> Option<u32> {
    let clients = server
        .status("Rpl_semi_sync_source_clients")
        .or(server.status("Rpl_semi_sync_master_clients"));
    clients?.parse().ok()
}

/// Whether a replica acknowledges transactions now.
pub(super) fn is_replica_active(server: &Server) -> bool {
    let status = server
        .status("Rpl_semi_sync_replica_status")
        .or(server.status("Rpl_semi_sync_slave_status"));
    status == Some("ON")
}
