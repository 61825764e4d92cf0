//! Sessions in a container. kubectl runs them, because it handles the terminal.

use std::process::Command;

use crate::cluster::ConnectArgs;
use crate::model::{ContainerName, Namespace, PodName};

/// Builds `kubectl exec` up to its `--`. The caller appends the program.
pub(crate) fn kubectl_exec(
    with_terminal: bool,
    connect: &ConnectArgs,
    namespace: &Namespace,
    pod: &PodName,
    container: &ContainerName,
) -> Command {
    let mut command = Command::new("kubectl");
    command.args(["exec", "--stdin"]);
    if with_terminal {
        command.arg("--tty");
    }
    command.args(connect.kubectl_flags());
    command.args([
        format!("--namespace={namespace}"),
        format!("--container={container}"),
        format!("pod/{pod}"),
    ]);
    command.arg("--");
    command
}
