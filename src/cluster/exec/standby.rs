//! Shells that are started before a downtime, and wait for one script each. A new exec takes
//! several round trips and a process of the container runtime; a script for such a shell takes one.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::FutureExt;

use super::{ExecRequest, RunningCommand};
use crate::cluster::{Cluster, Stopwatch};
use crate::model::{ContainerName, Namespace, PodName, Script};

/// How long a shell is used. It ends by itself a little later, because this machine may vanish.
const MAX_AGE: Duration = Duration::from_secs(20);

/// The time that a script may need to reach its shell.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// A running [`Script::waiting_command`].
pub(crate) struct StandbyShell {
    started: Stopwatch,
    running: RunningCommand,
}

impl StandbyShell {
    /// A shell ends with its container. After a suspend, this machine may be in another network.
    fn is_usable(&mut self) -> bool {
        self.started.elapsed() < MAX_AGE
            && !self.started.was_suspended()
            && self.running.exit_code.as_mut().now_or_never().is_none()
    }
}

/// The shells of one run, each with its pod and container.
#[derive(Default)]
pub(crate) struct StandbyShells(RefCell<Vec<(PodName, ContainerName, StandbyShell)>>);

impl StandbyShells {
    pub(crate) fn keep(&self, pod: PodName, container: ContainerName, shell: StandbyShell) {
        self.0.borrow_mut().push((pod, container, shell));
    }

    /// Whether a shell still runs in this container.
    pub(crate) fn has(&self, pod: &str, container: &ContainerName) -> bool {
        self.position(pod, container).is_some()
    }

    /// Takes such a shell.
    pub(crate) fn take(&self, pod: &str, container: &ContainerName) -> Option<StandbyShell> {
        let index = self.position(pod, container)?;
        Some(self.0.borrow_mut().swap_remove(index).2)
    }

    fn position(&self, pod: &str, container: &ContainerName) -> Option<usize> {
        let mut shells = self.0.borrow_mut();
        shells.retain_mut(|(.., shell)| shell.is_usable());
        shells
            .iter()
            .position(|(own, inside, _)| own.as_str() == pod && inside == container)
    }
}

impl Cluster {
    /// Starts a shell in a container; `None` if that fails.
    pub(crate) async fn start_standby_shell(
        &self,
        namespace: &Namespace,
        pod: &PodName,
        container: &ContainerName,
    ) -> Option<StandbyShell> {
        let started = Stopwatch::start();
        let command = ExecRequest {
            namespace,
            pod: pod.clone(),
            container,
            name: "standby",
            argv: Script::waiting_command((MAX_AGE + MAX_DELAY).as_secs()),
        };
        let process = self.attach(&command, &command.argv, true).await.ok()?;
        Some(StandbyShell {
            started,
            running: RunningCommand::new(process, None),
        })
    }

    /// Like [`Self::start`], in a shell that runs already. `None` if the command is no script.
    pub(super) fn start_in(
        &self,
        mut shell: StandbyShell,
        command: &ExecRequest<'_>,
        reads_stdin: bool,
    ) -> Option<RunningCommand> {
        let argv = self
            .passwords
            .add_to(&command.argv, command.namespace, &command.pod);
        let script = Script::of(&argv)?.input(reads_stdin);
        shell.running.script = Some(format!("\n{script}"));
        Some(shell.running)
    }
}
