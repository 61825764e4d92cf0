//! The shell or command of `debug`. As for `exec`, kubectl provides the terminal.

use std::cell::{Cell, RefCell};
use std::io;
use std::process::Child;
use std::time::Duration;

use super::{Debugger, PodStart, manifest};
use crate::cluster::ConnectArgs;
use crate::execute::effects::migrate::WORK_DIR;
use crate::execute::effects::statefulset;
use crate::execute::{SendError, kubectl_exec};
use crate::phrase::{kubectl, list, text};
use crate::plan::DebugStage;
use crate::terminal::Ui;

/// Runs a command or a shell, and records its exit code in the file $2 of the directory $1. The
/// exit code of kubectl alone does not distinguish a failed command from a lost connection.
/// The history goes there too, because the home directory is often on the data volume.
const WRAPPER: &str = r#"stateful_pid=$1/pid stateful_code=$1/$2
export HISTFILE="$1/history"
shift 2
[ $# -gt 0 ] || set -- "$(command -v bash || echo sh)"
trap : HUP INT QUIT
echo $$ >"$stateful_pid"
(exec "$@")
set -- $?
: >"$stateful_pid"
echo "$1" >"$stateful_code"
exit "$1""#;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The shell of this process. It exists only in memory.
#[derive(Default)]
pub(crate) struct Shell {
    /// The words after `--`; `None` in a run that is resumed.
    pub(crate) command: RefCell<Option<Vec<String>>>,
    pub(crate) exit_code: Cell<Option<u8>>,
    pub(crate) has_started: Cell<bool>,
}

/// The connection of a shell to the user.
pub(crate) struct Terminal<'a> {
    pub(crate) ui: &'a Ui,
    pub(crate) connect: &'a ConnectArgs,
    pub(crate) shell: &'a Shell,
}

impl Debugger<'_> {
    /// Runs [`DebugStage::Shell`].
    pub(in crate::execute) async fn open_shell(
        &self,
        terminal: &Terminal<'_>,
        start: &PodStart,
    ) -> Result<(), SendError> {
        let Terminal { ui, shell, .. } = *terminal;
        let member = &self.target.member;
        let lost = || SendError::Refused("the connection to the helper pod was lost".into());
        // The executor repeats a step after a suspend, but a repair must not run twice.
        if shell.has_started.get() {
            return Err(lost());
        }

        let command = shell.command.borrow().clone();
        if command.is_none() {
            self.check_earlier_shell(ui).await?;
            if !ui.is_interactive() {
                ui.warn(
                    "no terminal for a shell, and a command of `debug` is never stored or repeated",
                );
                return Ok(());
            }
        }
        let command = command.unwrap_or_default();
        self.start_pod(DebugStage::Shell, start).await?;
        self.warn_of_omissions(ui).await?;
        if command.is_empty() {
            ui.status(&format!(
                "{member} is stopped, and starts when you exit this shell"
            ));
        }

        shell.has_started.set(true);
        let file = format!("exit-{}", std::process::id());
        let code = self
            .run_kubectl(terminal, &file, &command)
            .await
            .map_err(|error| SendError::Refused(text!("cannot run kubectl: {error}")))?;
        let script = format!("read -r code <{WORK_DIR}/{file} && echo $code");
        let recorded = self
            .query(&script)
            .await
            .ok()
            .and_then(|text| text.parse::<u8>().ok());
        if recorded.is_none() || recorded.map(i32::from) != code {
            return Err(lost());
        }
        shell.exit_code.set(recorded);
        Ok(())
    }

    /// A repair may outlive its connection, and the next step would kill it.
    async fn check_earlier_shell(&self, ui: &Ui) -> Result<(), SendError> {
        if self.pod().await?.is_none_or(|pod| !pod.is_running()) {
            return Ok(());
        }
        let script = format!("if read -r pid <{WORK_DIR}/pid && kill -0 $pid; then echo runs; fi");
        if self.query(&script).await?.is_empty() {
            return Ok(());
        }

        let problem = "the earlier shell or command still runs";
        if ui.is_interactive() {
            ui.warn(&format!("{problem}, and is killed when this shell ends"));
            return Ok(());
        }
        let delete = kubectl(
            "delete pod {} -n {}",
            &[&self.pod_name(), &self.plan.workload.namespace],
        );
        Err(SendError::Refused(text!(
            "{problem}: wait for its end, or kill it with {}",
            delete
        )))
    }

    async fn warn_of_omissions(&self, ui: &Ui) -> Result<(), SendError> {
        let set = statefulset::read(self.cluster, &self.plan.workload).await?;
        let Some(pod) = self.pod().await? else {
            return Ok(());
        };
        let template = &set.json()["spec"]["template"]["spec"];
        let omitted = manifest::omissions(
            template,
            &pod.json()["spec"],
            self.target.container.as_str(),
        );
        if !omitted.is_empty() {
            ui.warn(&format!("the helper pod lacks {}", list(&omitted)));
        }
        Ok(())
    }

    /// Returns the exit code of kubectl; `None` if a signal has ended it.
    async fn run_kubectl(
        &self,
        terminal: &Terminal<'_>,
        file: &str,
        words: &[String],
    ) -> io::Result<Option<i32>> {
        let mut command = kubectl_exec(
            terminal.ui.is_interactive(),
            terminal.connect,
            &self.plan.workload.namespace,
            &self.pod_name(),
            &self.target.container,
        );
        command
            .args(["sh", "-c", WRAPPER, "sh", WORK_DIR, file])
            .args(words);

        // The executor renews the lock meanwhile, on the same thread.
        let mut child = Kubectl(command.spawn()?);
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Some(status) = child.0.try_wait()? {
                return Ok(status.code());
            }
        }
    }
}

/// A child process that ends with its step.
struct Kubectl(Child);

impl Drop for Kubectl {
    fn drop(&mut self) {
        // After SIGTERM, kubectl restores the mode of the terminal.
        #[cfg(unix)]
        if matches!(self.0.try_wait(), Ok(None)) {
            use rustix::process::{Pid, Signal, kill_process};
            let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
            std::thread::sleep(10 * POLL_INTERVAL);
        }
        // It has usually ended already.
        let _ = self.0.kill();
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_wrapper_passes_words_unchanged_and_records_the_exit_code() {
        let directory = tempfile::tempdir().unwrap();
        let output = std::process::Command::new("sh")
            .args(["-c", WRAPPER, "sh", ".", "code"])
            .args(["sh", "-c", r#"test -s pid && echo "$0"; exit 3"#, "a  $b"])
            .current_dir(&directory)
            .output()
            .unwrap();
        let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap();
        assert_eq!(output.status.code(), Some(3));
        assert_eq!(output.stdout, b"a  $b\n");
        assert_eq!([read("code"), read("pid")], ["3\n", ""]);
    }
}
