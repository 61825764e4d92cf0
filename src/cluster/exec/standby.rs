//! Shells that are started before a downtime, one in each container, with the scripts that it will
//! run there. A new exec takes several round trips and a process of the container runtime, and a
//! shell reads its script byte by byte. A script that such a shell has takes one round trip.

use std::cell::RefCell;
use std::time::Duration;

use super::shell::{Shell, new_delimiter};
use super::{ExecError, ExecRequest, Received};
use crate::cluster::{Cluster, Stopwatch};
use crate::model::{Answer, ContainerName, Outcome, PodName, Script};

/// How long a shell may have been idle. It ends by itself a little later, because this machine may
/// vanish.
const MAX_IDLE: Duration = Duration::from_secs(20);

/// The time that a request may need to reach its shell.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// A running [`Script::waiting_command`].
struct StandbyShell {
    pod: PodName,
    container: ContainerName,
    /// The commands whose scripts it has, in their order.
    commands: Vec<Vec<String>>,
    idle: Stopwatch,
    shell: Shell,
}

impl StandbyShell {
    /// A shell ends with its container. After a suspend, this machine may be in another network.
    fn is_usable(&mut self) -> bool {
        self.idle.elapsed() < MAX_IDLE && !self.idle.was_suspended() && self.shell.is_running()
    }
}

/// The shells of one run.
#[derive(Default)]
pub(crate) struct StandbyShells(RefCell<Vec<StandbyShell>>);

/// A shell that was taken for one of its commands.
pub(crate) struct Standby<'a> {
    owner: &'a StandbyShells,
    shell: StandbyShell,
    /// The position of that command.
    index: usize,
}

impl StandbyShells {
    /// Starts a shell for `commands`, which have the same container, each with whether it reads a
    /// line. The shell runs `opening` now, and is kept if that works and `is_wanted` afterwards.
    pub(crate) async fn start(
        &self,
        cluster: &Cluster,
        opening: &[String],
        commands: &[(ExecRequest<'_>, bool)],
        is_wanted: impl Future<Output = bool>,
    ) -> Option<()> {
        let (first, _) = commands.first()?;
        let input_of = |argv: &[String], reads_line: bool| {
            let argv = cluster.passwords.add_to(argv, first.namespace, &first.pod);
            Some(Script::of(&argv)?.input(reads_line))
        };
        let mut input = input_of(opening, true)?;
        for (command, reads_line) in commands {
            input.push_str(&input_of(&command.argv, *reads_line)?);
        }

        let delimiter = new_delimiter("standby");
        let idle_seconds = (MAX_IDLE + MAX_DELAY).as_secs();
        let argv = Script::waiting_command(&delimiter, commands.len(), idle_seconds);
        let shell = cluster.start_shell(first, &argv, delimiter).await.ok()?;
        let (_, shell) = shell.request(&input, &mut Received::default()).await.ok()?;
        let shell = StandbyShell {
            pod: first.pod.clone(),
            container: first.container.clone(),
            commands: commands.iter().map(|(one, _)| one.argv.clone()).collect(),
            idle: Stopwatch::start(),
            shell: shell?,
        };
        is_wanted.await.then(|| self.0.borrow_mut().push(shell))
    }

    /// Whether a shell still runs in this container.
    pub(crate) fn has(&self, pod: &str, container: &ContainerName) -> bool {
        self.position(pod, container).is_some()
    }

    /// Takes the shell that has a command.
    pub(crate) fn take(&self, command: &ExecRequest<'_>) -> Option<Standby<'_>> {
        let position = self.position(command.pod.as_str(), command.container)?;
        let mut shells = self.0.borrow_mut();
        let mut commands = shells[position].commands.iter();
        Some(Standby {
            owner: self,
            index: commands.position(|argv| *argv == command.argv)?,
            shell: shells.swap_remove(position),
        })
    }

    fn position(&self, pod: &str, container: &ContainerName) -> Option<usize> {
        let mut shells = self.0.borrow_mut();
        shells.retain_mut(StandbyShell::is_usable);
        shells
            .iter()
            .position(|shell| shell.pod.as_str() == pod && shell.container == *container)
    }
}

impl Standby<'_> {
    /// Runs the command with `input`, and returns the shell to its owner.
    pub(super) async fn run(self, input: &str) -> Result<Answer, ExecError> {
        let Self {
            owner,
            shell: standby,
            index,
        } = self;
        let request = format!("{}\n{input}", index + 1);
        let received = &mut Received::default();
        let (answer, shell) = standby.shell.request(&request, received).await?;

        // After a failure, the input may be unread.
        let outcome = Outcome::of(&standby.commands[index], answer.clone());
        if let Some(shell) = shell
            && (input.is_empty() || matches!(outcome, Outcome::Done(_)))
        {
            owner.0.borrow_mut().push(StandbyShell {
                idle: Stopwatch::start(),
                shell,
                ..standby
            });
        }
        Ok(answer)
    }
}
