//! The query for the state of a server.

use crate::engine::script::probe_argv;
use crate::model::{ContainerName, Probe};

/// Identifies the answer of this probe.
pub(in crate::engines) const ID: &str = "mysql";

/// Finds the client, user and password inside the container, then queries the tables.
const SCRIPT: &str = concat!(include_str!("../env_or_file.sh"), include_str!("client.sh"), include_str!("probe.sh"));

/// Builds the probe. It opens two connections with the server's own client.
pub(super) fn probe(container: &ContainerName) -> Probe {
    Probe { id: ID, container: container.clone(), argv: probe_argv(SCRIPT, &[]) }
}
