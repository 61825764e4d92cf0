//! The commands: the query for the state of a server, and scripts that change something.

use crate::engine::script::{change_argv, probe_argv};
use crate::model::{ContainerName, Probe};

/// Identifies the output of the query.
pub(in crate::engine) const ID: &str = "postgres";

/// Finds the server, user and password inside the container, and runs `psql`.
const SCRIPT: &str = concat!(include_str!("../env_or_file.sh"), include_str!("server.sh"), include_str!("probe.sh"));

/// Returns one JSON document on one line.
const STATEMENT: &str = include_str!("probe.sql");

/// Builds the query: one process in the container, one connection, one statement.
pub(in crate::engine) fn probe(container: &ContainerName) -> Probe {
    Probe { id: ID, container: container.clone(), argv: probe_argv(SCRIPT, &[STATEMENT]) }
}

/// Builds the command of a script that changes something, or whose output another command reads.
pub(super) fn script_argv(script: &str, args: &[&str]) -> Vec<String> {
    let client = concat!(include_str!("../env_or_file.sh"), include_str!("server.sh"), include_str!("settings.sh"));
    change_argv(&[client, script].concat(), args)
}

/// Builds the command for statements that change something.
pub(super) fn sql_argv(statements: &str) -> Vec<String> {
    script_argv(include_str!("run.sh"), &[statements])
}
