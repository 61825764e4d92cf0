//! The commands: the status probe, and scripts that change something.

use crate::engine::script::{change_argv, probe_argv};
use crate::model::{ContainerName, Probe};

/// Identifies the answer of this probe.
pub(super) const ID: &str = "mysql";

/// Finds the client, user and password inside the container, then queries the tables.
const SCRIPT: &str = concat!(include_str!("../env_or_file.sh"), include_str!("client.sh"), include_str!("probe.sh"));

/// Builds the probe. It opens two connections with the server's own client.
pub(super) fn probe(container: &ContainerName) -> Probe {
    Probe { id: ID, container: container.clone(), argv: probe_argv(SCRIPT, &[]) }
}

/// Builds the command of a script that changes something, or whose output another command reads.
pub(super) fn script_argv(script: &str, args: &[&str]) -> Vec<String> {
    let client = concat!(include_str!("../env_or_file.sh"), include_str!("client.sh"), include_str!("statements.sh"));
    change_argv(&[client, script].concat(), args)
}
