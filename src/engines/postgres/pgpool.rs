//! Pgpool-II in front of PostgreSQL. It keeps its own state of the members, so only a connection
//! through it shows where writes go.

use crate::engine_api::answer::quoted;
use crate::engine_api::script::probe_argv;
use crate::model::{Answer, ContainerName, Probe, ProbeOutput, Recipient};

/// Identifies the output of the probe.
const ID: &str = "pgpool";

const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("server.sh"),
    include_str!("pgpool.sh")
);

/// The probe with which a member connects through a Service of Pgpool-II.
pub fn probe(container: &ContainerName, service: &Recipient) -> Probe {
    Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(SCRIPT, &[service.host()]),
    }
}

/// Why writes do not pass, if this is the output of [`probe`] and shows that. A refused login shows
/// nothing: clients are other users.
pub fn failure(output: &ProbeOutput) -> Option<String> {
    let Answer::Ended {
        exit_code,
        stdout,
        stderr,
    } = (output.id == ID).then_some(&output.answer)?
    else {
        return None;
    };
    let is_login = ["authentication", "password", "pg_hba", "pool_hba"]
        .iter()
        .any(|word| stderr.contains(word));
    match (exit_code, stdout.trim()) {
        (0, "t") => Some("it sends them to a standby".to_owned()),
        (1 | 2, _) if !is_login => Answer::error_message(stderr).map(quoted),
        _ => None,
    }
}
