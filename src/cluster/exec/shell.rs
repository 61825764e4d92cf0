//! Shells that repeat a probe on request. A run probes its members again and again, and a new exec
//! takes longer than most probes: it needs new connections to the API server and to the kubelet,
//! and a process of the container runtime.

use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, try_join};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use super::{
    ExecError, ExecRequest, Process, Received, exit_code, read_lines, seconds_in_container,
};
use crate::cluster::{Cluster, Stopwatch};
use crate::model::{Answer, Obstacle, Pod, Probe, Script, Uid};

/// How long a shell waits for the next request. It must end by itself, because this machine may
/// vanish without closing the connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// How many shells are kept. Each holds a connection of the API server and of a kubelet.
const MAX_IDLE_SHELLS: usize = 32;

/// The shells that have answered their last request completely.
#[derive(Default)]
pub(in crate::cluster) struct IdleShells(RefCell<Vec<IdleShell>>);

/// A running [`Script::repeating_command`].
struct IdleShell {
    pod: Uid,
    probe: Probe,
    idle: Stopwatch,
    shell: Shell,
}

impl IdleShells {
    fn take(&self, pod: &Uid, probe: &Probe) -> Option<Shell> {
        let mut shells = self.0.borrow_mut();
        // After a suspend, this machine may be in another network.
        shells.retain(|one| one.idle.elapsed() < IDLE_TIMEOUT && !one.idle.was_suspended());
        let index = shells
            .iter()
            .position(|one| one.pod == *pod && one.probe == *probe)?;
        Some(shells.swap_remove(index).shell)
    }

    fn keep(&self, pod: &Uid, probe: &Probe, shell: Shell) {
        let mut shells = self.0.borrow_mut();
        if shells.len() < MAX_IDLE_SHELLS {
            shells.push(IdleShell {
                pod: pod.clone(),
                probe: probe.clone(),
                idle: Stopwatch::start(),
                shell,
            });
        }
    }
}

/// A text that ends each answer of a shell. It is random, so that no name in a database can contain
/// it.
pub(super) fn new_delimiter(prefix: &str) -> String {
    format!("{prefix}-{:016x}:", RandomState::new().hash_one(()))
}

/// A shell that answers several requests.
pub(super) struct Shell {
    delimiter: String,
    stdin: Box<dyn AsyncWrite + Unpin>,
    stdout: Box<dyn AsyncRead + Unpin>,
    stderr: Box<dyn AsyncRead + Unpin>,
    exit_code: LocalBoxFuture<'static, Result<i32, ExecError>>,
    /// Closes the connection when it is dropped.
    _process: Process,
}

impl Shell {
    /// Once this is `false`, the shell must be dropped.
    pub(super) fn is_running(&mut self) -> bool {
        self.exit_code.as_mut().now_or_never().is_none()
    }

    /// Sends a request. Returns the answer of the script and this shell, or only the shell's own
    /// answer if it has ended.
    pub(super) async fn request(
        mut self,
        request: &str,
        received: &mut Received,
    ) -> Result<(Answer, Option<Self>), ExecError> {
        let is_last = |line: &str| line.contains(&self.delimiter);
        let receive = |line: &str| {
            received.push(line);
            is_last(line)
        };
        let (mut exited, mut is_sent) = (None, false);
        let (stdout, stderr) = {
            let mut write = pin!(self.stdin.write_all(request.as_bytes()));
            let mut output = pin!(try_join(
                read_lines(&mut self.stdout, receive),
                read_lines(&mut self.stderr, is_last)
            ));
            // If the connection is lost, only the exit code has the reason.
            loop {
                tokio::select! {
                    _ = &mut write, if !is_sent => is_sent = true,
                    code = &mut self.exit_code, if exited.is_none() => exited = Some(code?),
                    output = &mut output => break output?,
                }
            }
        };
        if let Some(answer) = delimited_answer(&stdout, &stderr, &self.delimiter) {
            return Ok((answer, exited.is_none().then_some(self)));
        }
        let exit_code = match exited {
            Some(code) => code,
            None => self.exit_code.await?,
        };
        Ok((
            Answer::Ended {
                exit_code,
                stdout,
                stderr,
            },
            None,
        ))
    }
}

fn delimited_answer(stdout: &str, stderr: &str, delimiter: &str) -> Option<Answer> {
    let ((stdout, exit_code), (stderr, _)) =
        (stdout.split_once(delimiter)?, stderr.split_once(delimiter)?);
    Some(Answer::Ended {
        exit_code: exit_code.trim_end().parse().ok()?,
        stdout: stdout.to_owned(),
        stderr: stderr.to_owned(),
    })
}

impl Cluster {
    /// Like [`Self::probe`], for a probe that will be repeated soon: its shell keeps running in the
    /// container. Every call runs the probe again.
    pub(crate) async fn exec_repeatedly(
        &self,
        pod: &Pod,
        probe: &Probe,
        timeout: Duration,
    ) -> Result<Answer, Obstacle> {
        let probe = &Probe {
            id: probe.id,
            container: probe.container.clone(),
            argv: self
                .passwords
                .add_to(&probe.argv, &pod.meta.namespace, &pod.name()),
        };
        let Some(script) = Script::of(&probe.argv) else {
            return self
                .probe(&pod.meta.namespace, &pod.name(), probe, timeout)
                .await;
        };
        let _pending = self.pending.register(pod.meta.name.clone());
        let command = ExecRequest::probe(&pod.meta.namespace, &pod.name(), probe);
        let mut received = Received::default();
        let run = async {
            // A shell ends with its container, which may run again by now.
            if let Some(shell) = self.idle_shells.take(&pod.meta.uid, probe)
                && let Ok((answer, Some(shell))) = shell
                    .request(
                        &format!("{}\n", seconds_in_container(timeout)),
                        &mut received,
                    )
                    .await
            {
                self.idle_shells.keep(&pod.meta.uid, probe, shell);
                return Ok(answer);
            }
            received = Received::default();
            let delimiter = new_delimiter("end");
            let argv = Script::repeating_command(
                &delimiter,
                seconds_in_container(timeout),
                IDLE_TIMEOUT.as_secs(),
            );
            let (answer, shell) = self
                .start_shell(&command, &argv, delimiter)
                .await?
                .request(&script.input(false), &mut received)
                .await?;
            if let Some(shell) = shell {
                self.idle_shells.keep(&pod.meta.uid, probe, shell);
            }
            Ok(answer)
        };
        let result = command.within(timeout, run).await;
        result.or_else(|error| received.into_answer(error))
    }

    /// Starts `argv` in the container of a command.
    pub(super) async fn start_shell(
        &self,
        command: &ExecRequest<'_>,
        argv: &[String],
        delimiter: String,
    ) -> Result<Shell, ExecError> {
        let mut process = self.attach(command, argv, true).await?;
        let (Some(stdin), Some(stdout), Some(stderr)) = (
            process.stdin.take(),
            process.stdout.take(),
            process.stderr.take(),
        ) else {
            return Err(ExecError::Lost(
                "the command has no standard streams".to_owned(),
            ));
        };
        Ok(Shell {
            delimiter,
            stdin: Box::new(stdin),
            stdout: Box::new(stdout),
            stderr: Box::new(stderr),
            exit_code: exit_code(process.status.take()).boxed_local(),
            _process: process,
        })
    }
}
