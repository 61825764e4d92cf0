//! The query for the state of a server.

use crate::engine::script::probe_argv;
use crate::model::{ContainerName, Probe};

/// Identifies the output of the query.
pub(in crate::engines) const ID: &str = "postgres";

/// Finds the server, user and password inside the container, and runs `psql`.
const SCRIPT: &str = concat!(include_str!("../env_or_file.sh"), include_str!("server.sh"), include_str!("probe.sh"));

/// Returns one JSON document on one line.
const STATEMENT: &str = include_str!("probe.sql");

/// Builds the query: one process in the container, one connection, one request.
pub(in crate::engines) fn probe(container: &ContainerName) -> Probe {
    Probe { id: ID, container: container.clone(), argv: probe_argv(SCRIPT, &[STATEMENT]) }
}
