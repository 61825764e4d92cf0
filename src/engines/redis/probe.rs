//! The probes of the server and of the sentinel in the same pod.

use super::info::parts;
use super::{CLIENT, recognise};
use crate::engine_api::script::probe_argv;
use crate::model::{Answer, ContainerName, Pod, Probe, ProbeOutput};

/// Identifies the server's answer.
pub(super) const ID: &str = "redis";

/// Identifies the sentinel's answer.
pub(super) const SENTINEL_ID: &str = "redis-sentinel";

/// Queries the server.
const SERVER_SCRIPT: &str = concat!(
    include_str!("../recipients.sh"),
    include_str!("sentinels.sh"),
    include_str!("settings.sh"),
    include_str!("next-start.sh"),
    include_str!("modules.sh"),
    include_str!("started-empty.sh"),
    include_str!("../older_directory.sh"),
    include_str!("probe.sh")
);

/// Queries the sentinel.
const SENTINEL_SCRIPT: &str = concat!(
    include_str!("../recipients.sh"),
    include_str!("sentinels.sh"),
    include_str!("probe-sentinel.sh")
);

/// Builds the probes of a pod: one for its server, and one for its sentinel, if it has them.
pub(super) fn probes(pod: &Pod, container: &ContainerName) -> Vec<Probe> {
    let arguments = if recognise::sentinel(pod).is_some() {
        &["server"][..]
    } else {
        &["server", "with-sentinels"]
    };
    let server = Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(&[CLIENT, SERVER_SCRIPT].concat(), arguments),
    };
    let sentinel = recognise::sentinel(pod).map(|container| Probe {
        id: SENTINEL_ID,
        container,
        argv: probe_argv(&[CLIENT, SENTINEL_SCRIPT].concat(), &["sentinel"]),
    });
    let has_server = recognise::only_sentinel(&pod.containers).is_none();
    let server = has_server.then_some(server);
    server.into_iter().chain(sentinel).collect()
}

/// Whether a sentinel has asked the probe for the password in vain; see `use_sentinel`.
pub(crate) fn has_withheld_password(output: &ProbeOutput) -> bool {
    match &output.answer {
        Answer::Ended { stdout, .. } => {
            parts(stdout).is_ok_and(|parts| parts.keys().any(|name| name.starts_with("withheld@")))
        }
        Answer::Failed(_) => false,
    }
}

/// The probe that prints the password of a replica, if its answer shows that its master may lack
/// that; see `find_login`.
pub(crate) fn password_probe(output: &ProbeOutput, container: &ContainerName) -> Option<Probe> {
    let Answer::Ended { stderr, .. } = &output.answer else {
        return None;
    };
    if output.id != ID || !stderr.contains("only replicas have the password") {
        return None;
    }
    Some(Probe {
        id: "redis-password",
        container: container.clone(),
        argv: probe_argv(&[CLIENT, r#"printf %s "$password""#].concat(), &["server"]),
    })
}
