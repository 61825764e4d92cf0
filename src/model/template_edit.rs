//! Changes of the containers in a pod template that findings suggest.

use itertools::Itertools;

use super::{ContainerName, WorkloadName};
use crate::phrase::{command, quantity};

/// A strategic merge patch, which keeps the other containers and the rest of the probe.
const PATCH_PROBE: &str = concat!(
    r#"patch statefulset {} -p '{"spec":{"template":{"spec":"#,
    r#"{"containers":[{"name":"{}","{}":{"{}":{}}}]}}}}'"#,
);

/// The spellings of PostgreSQL, MySQL and MariaDB.
const CONNECTION_OPTIONS: [&str; 4] = [
    "max_connections=",
    "-cmax_connections=",
    "--max_connections=",
    "--max-connections=",
];

/// The argument of a container that sets `max_connections`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionsArgument {
    /// Its index in `args`.
    position: usize,
    option: &'static str,
    pub limit: u32,
}

impl ConnectionsArgument {
    /// Finds the last one, which overrides the others.
    pub fn find(args: &[String]) -> Option<Self> {
        for (position, argument) in args.iter().enumerate().rev() {
            for option in CONNECTION_OPTIONS {
                if let Some(value) = argument.strip_prefix(option) {
                    let limit = value.parse().ok()?;
                    return Some(Self {
                        position,
                        option,
                        limit,
                    });
                }
            }
        }
        None
    }
}

/// A change of a pod template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TemplateEdit {
    MemoryLimit {
        container: ContainerName,
        bytes: u64,
    },
    LivenessDelay {
        container: ContainerName,
        seconds: i32,
    },
    StartupThreshold {
        container: ContainerName,
        failures: i32,
    },
    /// Containers or init containers, each with its new image.
    Images(Vec<(ContainerName, String)>),
    MaxConnections {
        container_index: usize,
        argument: ConnectionsArgument,
        limit: u32,
    },
    /// A further argument. `position` is the number of the present ones.
    LastArgument {
        container_index: usize,
        position: usize,
        argument: &'static str,
    },
}

impl TemplateEdit {
    /// The arguments of kubectl.
    pub(super) fn arguments(&self, set: &WorkloadName) -> String {
        match self {
            Self::MemoryLimit { container, bytes } => command(
                "set resources statefulset/{} -c {} --limits=memory={}",
                &[set, container, &quantity(*bytes)],
            ),
            Self::LivenessDelay { container, seconds } => command(
                PATCH_PROBE,
                &[
                    set,
                    container,
                    &"livenessProbe",
                    &"initialDelaySeconds",
                    seconds,
                ],
            ),
            Self::StartupThreshold {
                container,
                failures,
            } => command(
                PATCH_PROBE,
                &[
                    set,
                    container,
                    &"startupProbe",
                    &"failureThreshold",
                    failures,
                ],
            ),
            Self::Images(images) => {
                let pairs = images
                    .iter()
                    .map(|(container, image)| command("{}={}", &[container, image]))
                    .join(" ");
                format!("set image {} {pairs}", command("statefulset/{}", &[set]))
            }
            Self::MaxConnections {
                container_index,
                argument,
                limit,
            } => {
                // The other arguments may have a password, so the patch does not repeat them.
                let ConnectionsArgument {
                    position,
                    option,
                    limit: present,
                } = argument;
                let path =
                    format!("/spec/template/spec/containers/{container_index}/args/{position}");
                let json = serde_json::json!([
                    {"op": "test", "path": path, "value": format!("{option}{present}")},
                    {"op": "replace", "path": path, "value": format!("{option}{limit}")},
                ]);
                json_patch(set, &json)
            }
            Self::LastArgument {
                container_index,
                position,
                argument,
            } => {
                let list = format!("/spec/template/spec/containers/{container_index}/args");
                // A patch cannot append to a missing list. A snapshot in a file has no arguments,
                // so the test keeps its advice from replacing them.
                let json = if *position == 0 {
                    serde_json::json!([
                        {"op": "test", "path": list, "value": null},
                        {"op": "add", "path": list, "value": [argument]},
                    ])
                } else {
                    serde_json::json!([
                        {"op": "add", "path": format!("{list}/-"), "value": argument},
                    ])
                };
                json_patch(set, &json)
            }
        }
    }
}

fn json_patch(set: &WorkloadName, operations: &serde_json::Value) -> String {
    format!(
        "patch statefulset {} --type json -p '{operations}'",
        command("{}", &[set])
    )
}
