//! Runs commands in containers, with limits for time and output. Scripts are sent on the standard
//! input (`model/script.rs`).

mod passwords;
mod process;
mod shell;
mod standby;
mod timeouts;

use std::cell::Cell;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::api::AttachParams;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

pub(super) use passwords::SharedPasswords;
use process::Process;
pub(super) use shell::IdleShells;
pub(crate) use standby::{Standby, StandbyShells};
pub(crate) use timeouts::RecentTimeouts;

use super::{Cluster, ClusterError, Stopwatch, Traffic};
use crate::model::{
    Answer, ContainerName, ExecVerb, Namespace, Obstacle, Outcome, PodName, Probe, Script,
};
use crate::phrase::Quote;

/// The maximum output of a command. Longer output is an error, because truncated output would be
/// misread.
const MAX_OUTPUT_BYTES: u64 = 4 * 1024 * 1024;

/// The maximum length of a line of a streaming command.
const MAX_LINE_BYTES: u64 = 1024 * 1024;

/// Maximum time between two lines of a streaming command. After that, the connection counts as
/// dropped.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// With this line, two coordinated commands report that they are ready (`engine_api/result.sh`).
const READY: &str = "ready";

/// How long ago the waiting command may have been ready when the other one acts: it waits for 20 s.
const MAX_READY_AGE: Duration = Duration::from_secs(10);

/// The messages with which the kubelet and containerd reject a command while its container
/// restarts.
const CONTAINER_STOPPED: [&str; 4] = [
    "unable to upgrade connection: container not found",
    "cannot exec in a stopped state",
    "container is in CONTAINER_EXITED state",
    "failed to load task: no running task found",
];

/// Why a command has no exit code.
#[derive(Debug, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
enum ExecError {
    #[error("{0}")]
    Forbidden(Obstacle),
    /// It was not started, and would be refused again.
    #[error("{0}")]
    Refused(String),
    /// It was not started.
    #[error("{0}")]
    NotStarted(String),
    /// It is unknown whether it was started, and what it has done.
    #[error("{0}")]
    Lost(String),
}

/// The standard output that a probe has printed so far.
#[derive(Default)]
struct Received(String);

impl Received {
    fn push(&mut self, line: &str) {
        self.0.push_str(line);
        self.0.push('\n');
    }

    /// The answer of a probe that has no exit code. A slow query of the configuration must not make
    /// the role of a member unknown.
    fn into_answer(self, error: ExecError) -> Result<Answer, Obstacle> {
        if let Some(answer) = Script::cut_off(&self.0) {
            return Ok(answer);
        }
        match error {
            ExecError::Forbidden(obstacle) => Err(obstacle),
            ExecError::Refused(why) | ExecError::NotStarted(why) | ExecError::Lost(why) => {
                Ok(Answer::Failed(why))
            }
        }
    }
}

/// A command, and where it runs.
pub(crate) struct ExecRequest<'a> {
    pub(crate) namespace: &'a Namespace,
    pub(crate) pod: PodName,
    pub(crate) container: &'a ContainerName,
    /// The name of its probe or operation, for the log.
    pub(crate) name: &'a str,
    pub(crate) argv: Vec<String>,
}

impl<'a> ExecRequest<'a> {
    pub(crate) fn probe(namespace: &'a Namespace, pod: &PodName, probe: &'a Probe) -> Self {
        Self {
            namespace,
            pod: pod.clone(),
            container: &probe.container,
            name: probe.id,
            argv: probe.argv.clone(),
        }
    }

    /// Waits until the command has ended, at most for `timeout`.
    async fn within(
        &self,
        timeout: Duration,
        run: impl Future<Output = Result<Answer, ExecError>>,
    ) -> Result<Answer, ExecError> {
        let started = Instant::now();
        let timed_out = |_| Err(ExecError::Lost(format!("no response within {timeout:?}")));
        let result = tokio::time::timeout(timeout, run)
            .await
            .unwrap_or_else(timed_out);
        let exit_code = result
            .as_ref()
            .map_err(<&str>::from)
            .and_then(|answer| match answer {
                Answer::Ended { exit_code, .. } => Ok(*exit_code),
                Answer::Failed(_) => Err("lost"),
            });
        self.log(started, exit_code);
        result
    }

    /// Arguments, input and output may have secrets, and error messages may quote them, so none of
    /// them is logged.
    fn log(&self, started: Instant, exit_code: Result<i32, &'static str>) {
        let Self {
            namespace,
            pod,
            container,
            name,
            argv: _,
        } = self;
        let exit = exit_code.map_or_else(str::to_owned, |code| code.to_string());
        let ms = started.elapsed().as_millis();
        tracing::debug!(%container, %exit, ms, "exec {name} in {namespace}/{pod}");
    }
}

/// The standard input of a command, sent after its script.
enum Input<'a> {
    /// Stdin stays open after the text: older API servers can only close it together with the
    /// connection.
    KeepOpen(&'a [u8]),
    /// Stdin is closed, to make the command give up. Before Kubernetes 1.30, its result is lost
    /// with the connection.
    Close,
}

impl Cluster {
    /// Runs a probe in a pod and returns its output, or a failure after `timeout`. The probe ends
    /// soon after that: nothing else would end it, and every probe of a server that hangs would
    /// leave one more process.
    pub(crate) async fn exec(
        &self,
        namespace: &Namespace,
        pod: &PodName,
        probe: &Probe,
        timeout: Duration,
    ) -> Answer {
        self.probe(namespace, pod, probe, timeout)
            .await
            .unwrap_or_else(Answer::from)
    }

    /// Like [`Self::exec`], but a missing permission is an obstacle, and no failure of the probe.
    pub(crate) async fn probe(
        &self,
        namespace: &Namespace,
        pod: &PodName,
        probe: &Probe,
        timeout: Duration,
    ) -> Result<Answer, Obstacle> {
        let _pending = self.pending.register(pod.to_string());
        let command = ExecRequest::probe(namespace, pod, probe);
        let mut received = Received::default();
        let run = async {
            let running = self.start(&command, Some(timeout), false).await?;
            running
                .wait_with_output(async { Input::KeepOpen(b"") }, |line| received.push(line))
                .await
        };
        let result = command.within(timeout, run).await;
        result.or_else(|error| received.into_answer(error))
    }

    /// Runs a command with `text` on its standard input, which stays open, and returns its output,
    /// or a failure after `timeout`.
    pub(crate) async fn exec_with_input(
        &self,
        command: &ExecRequest<'_>,
        text: &[u8],
        timeout: Duration,
    ) -> Answer {
        let run = async {
            self.start(command, None, true)
                .await?
                .wait_with_output(async { Input::KeepOpen(text) }, |_| ())
                .await
        };
        command
            .within(timeout, run)
            .await
            .unwrap_or_else(|error| Answer::Failed(error.to_string()))
    }

    /// Runs a command that changes something, and returns its result. `line` is what it reads from
    /// its standard input, if anything. `shell` must have been taken just now.
    pub(crate) async fn exec_change(
        &self,
        command: &ExecRequest<'_>,
        line: Option<&str>,
        shell: Option<Standby<'_>>,
        timeout: Duration,
    ) -> Outcome {
        let text = line.map_or_default(|line| format!("{}\n", line.trim_end_matches('\n')));
        let run = async {
            if let Some(shell) = shell {
                return shell.run(&text).await;
            }
            self.start(command, None, line.is_some())
                .await?
                .wait_with_output(async { Input::KeepOpen(text.as_bytes()) }, |_| ())
                .await
        };
        outcome(&command.argv, command.within(timeout, run).await)
    }

    /// Runs a command with `text` on its standard input, which stays open, passes each line of its
    /// output to `on_line`, and returns its exit code. There is no time limit: drop the future to
    /// cancel it. It must print a line more often than every [`IDLE_TIMEOUT`].
    ///
    /// # Errors
    /// If the command cannot be started, or its result is unknown.
    pub(crate) async fn exec_streaming(
        &self,
        command: &ExecRequest<'_>,
        text: &[u8],
        on_line: impl FnMut(&str),
    ) -> Result<i32, String> {
        let started = Instant::now();
        let result = async {
            self.start(command, None, true)
                .await?
                .lines(text, on_line)
                .await
        }
        .await;
        command.log(started, result.as_ref().copied().map_err(<&str>::from));
        result.map_err(|error| error.to_string())
    }

    /// Runs two commands at the same time. Once both have printed `ready`, `first` runs; if it
    /// succeeds and the waiting command still runs, the acting one gets a line on its standard
    /// input. Returns the results of both.
    pub(crate) async fn exec_coordinated(
        &self,
        waiting: &ExecRequest<'_>,
        acting: &ExecRequest<'_>,
        first: impl Future<Output = bool>,
        timeout: Duration,
    ) -> (Outcome, Outcome) {
        let still_waits = Cell::new(true);
        let (waiting_reports, waiting_ready) = ready_signal();
        let (acting_reports, acting_ready) = ready_signal();
        let wait = async {
            let run = async {
                let running = self.start(waiting, None, false).await?;
                running
                    .wait_with_output(async { Input::KeepOpen(b"") }, waiting_reports)
                    .await
            };
            let result = waiting.within(timeout, run).await;
            still_waits.set(false);
            result
        };
        let request = async {
            let (Ok(_), Ok(since)) = (acting_ready.await, waiting_ready.await) else {
                return Input::Close;
            };
            if first.await && still_waits.get() && since.elapsed() < MAX_READY_AGE {
                Input::KeepOpen(b"act\n")
            } else {
                Input::Close
            }
        };
        let act = async {
            self.start(acting, None, true)
                .await?
                .wait_with_output(request, acting_reports)
                .await
        };
        let (waited, acted) = tokio::join!(wait, acting.within(timeout, act));
        (outcome(&waiting.argv, waited), outcome(&acting.argv, acted))
    }

    /// Starts a command. `timeout` ends it in its container, and `reads_stdin` means that it reads
    /// more than its own script.
    async fn start(
        &self,
        command: &ExecRequest<'_>,
        timeout: Option<Duration>,
        reads_stdin: bool,
    ) -> Result<RunningCommand, ExecError> {
        let mut argv = self
            .passwords
            .add_to(&command.argv, command.namespace, &command.pod);
        let script = Script::of(&argv).map(|script| script.input(reads_stdin));
        if script.is_some() {
            argv = Script::command();
        }
        if let Some(timeout) =
            timeout.filter(|_| argv.first().is_some_and(|program| program == "sh"))
        {
            argv.splice(0..0, Script::timeout_prefix(seconds_in_container(timeout)));
        }
        let process = self
            .attach(command, &argv, reads_stdin || script.is_some())
            .await?;
        Ok(RunningCommand::new(process, script))
    }

    /// Starts `argv` in the container of a command.
    async fn attach(
        &self,
        ExecRequest {
            namespace,
            pod,
            container,
            ..
        }: &ExecRequest<'_>,
        argv: &[String],
        has_input: bool,
    ) -> Result<Process, ExecError> {
        let before = self.traffic.get();
        self.traffic.set(Traffic {
            requests: before.requests + 1,
            ..before
        });
        let params = AttachParams::default()
            .container(container.as_str())
            .stdin(has_input);
        let request = kube::core::Request::new(format!("/api/v1/namespaces/{namespace}/pods"))
            .exec(pod.as_str(), argv, &params)
            .map_err(|error| ExecError::Refused(error.to_string()))?;
        let attached = match self.client().await.connect(request).await {
            Ok(connection) => Ok(Process::new(connection, has_input)),
            Err(error) => Err(to_exec_error(&error, &self.server)),
        };

        // Other errors may come from the kubelet. If the API server is away, the next read shows
        // it.
        if !matches!(attached, Err(ExecError::Forbidden(_))) {
            self.errors.note(None);
            return attached;
        }
        let obstacle = Box::pin(self.missing_verbs(namespace, pod)).await;
        let action = obstacle.permission().unwrap_or_default().to_owned();
        self.errors.note(Some(&ClusterError::Forbidden { action }));
        Err(ExecError::Forbidden(obstacle))
    }

    /// Asks for each verb, because a denial names only the first one that is missing.
    async fn missing_verbs(&self, namespace: &Namespace, pod: &PodName) -> Obstacle {
        let may = |verb: &str| {
            self.may(json!({
                "namespace": namespace, "verb": verb, "resource": "pods", "subresource": "exec",
                "name": pod,
            }))
        };
        match tokio::join!(may("get"), may("create")) {
            (Ok(false), Ok(true)) => Obstacle::NoVerb(ExecVerb::Get),
            (Ok(true), Ok(false)) => Obstacle::NoVerb(ExecVerb::Create),
            _ => Obstacle::Forbidden,
        }
    }
}

/// The seconds after which a probe is ended in its container. The timeout on this machine comes
/// first, because it has the better message.
fn seconds_in_container(timeout: Duration) -> u64 {
    timeout.as_secs() + 1
}

/// A running command, and the script that it reads first.
struct RunningCommand {
    process: Process,
    exit_code: LocalBoxFuture<'static, Result<i32, ExecError>>,
    script: Option<String>,
}

impl RunningCommand {
    fn new(mut process: Process, script: Option<String>) -> Self {
        Self {
            exit_code: exit_code(process.status.take()).boxed_local(),
            process,
            script,
        }
    }

    /// Sends the input, passes each line of the standard output to `on_line`, and waits for the end
    /// of the command.
    async fn wait_with_output(
        self,
        input: impl Future<Output = Input<'_>>,
        on_line: impl FnMut(&str),
    ) -> Result<Answer, ExecError> {
        let Self {
            mut process,
            exit_code,
            script,
        } = self;
        let stdin = process.stdin.take();
        let (running, mut ended) = watch::channel(());
        let write = async {
            let mut stdin = stdin?;
            write_until(
                &mut ended,
                stdin.write_all(script.unwrap_or_default().as_bytes()),
            )
            .await;
            match input.await {
                Input::KeepOpen(text) => write_until(&mut ended, stdin.write_all(text)).await,
                Input::Close => write_until(&mut ended, stdin.shutdown()).await,
            }
            Some(stdin)
        };
        let (stdout, stderr) = (
            read(process.stdout.take(), on_line),
            read(process.stderr.take(), |_| ()),
        );
        let finish = async {
            let _running = running;
            // At the same time: a full buffer blocks the others.
            tokio::try_join!(exit_code, stdout, stderr)
        };
        let (_open, result) = tokio::join!(write, finish);
        result.map(|(exit_code, stdout, stderr)| Answer::Ended {
            exit_code,
            stdout,
            stderr,
        })
    }

    /// Passes each line of the output to `on_line` and returns the exit code.
    async fn lines(self, text: &[u8], mut on_line: impl FnMut(&str)) -> Result<i32, ExecError> {
        let Self {
            mut process,
            exit_code,
            script: _,
        } = self;
        let stdin = process.stdin.take();
        let (running, mut ended) = watch::channel(());
        let write = async {
            let mut stdin = stdin?;
            write_until(&mut ended, stdin.write_all(text)).await;
            Some(stdin)
        };
        let (stdout, stderr) = (process.stdout.take(), process.stderr.take());
        let read_stdout = async {
            let Some(stdout) = stdout else { return Ok(()) };
            let mut stdout = BufReader::new(stdout);
            loop {
                let (mut line, mut limited) = (String::new(), (&mut stdout).take(MAX_LINE_BYTES));
                let next = tokio::time::timeout(IDLE_TIMEOUT, limited.read_line(&mut line)).await;
                match next
                    .map_err(|_| ExecError::Lost(format!("no output for {IDLE_TIMEOUT:?}")))?
                {
                    Ok(0) => return Ok(()),
                    Ok(_) if limited.limit() == 0 => {
                        return Err(ExecError::Lost(format!(
                            "a line is longer than {} MiB",
                            MAX_LINE_BYTES >> 20
                        )));
                    }
                    Ok(_) => on_line(line.trim_end_matches('\n')),
                    Err(error) => return Err(incomplete(&error)),
                }
            }
        };
        let finish = async {
            let _running = running;
            tokio::try_join!(exit_code, read_stdout, read(stderr, |_| ()))
        };
        tokio::join!(write, finish)
            .1
            .map(|(exit_code, ..)| exit_code)
    }
}

/// Writes to a command until the sender of `ended` is dropped. Errors are ignored, because the
/// status of the command has the reason.
async fn write_until(
    ended: &mut watch::Receiver<()>,
    write: impl Future<Output = std::io::Result<()>>,
) {
    tokio::select! {
        _ = write => {}
        _ = ended.changed() => {}
    }
}

/// Returns a function that waits for the line `ready`, and the time at which it came. The receiver
/// fails if the command ends before.
fn ready_signal() -> (impl FnMut(&str), oneshot::Receiver<Stopwatch>) {
    let (report, ready) = oneshot::channel();
    let mut report = Some(report);
    let on_line = move |line: &str| {
        if line == READY
            && let Some(report) = report.take()
        {
            // The receiver is gone if the other command has ended.
            let _ = report.send(Stopwatch::start());
        }
    };
    (on_line, ready)
}

fn outcome(argv: &[String], result: Result<Answer, ExecError>) -> Outcome {
    match result {
        Ok(answer) => Outcome::of(argv, answer),
        Err(error @ (ExecError::Forbidden(_) | ExecError::Refused(_))) => {
            Outcome::Failed(error.to_string())
        }
        Err(ExecError::NotStarted(why)) => Outcome::Again(why),
        Err(ExecError::Lost(why)) => Outcome::Unknown(why),
    }
}

fn incomplete(error: &std::io::Error) -> ExecError {
    ExecError::Lost(format!("incomplete output: {error}"))
}

/// Reads a stream to its end, and passes each line to `on_line`.
async fn read(
    stream: Option<impl AsyncRead + Unpin>,
    mut on_line: impl FnMut(&str),
) -> Result<String, ExecError> {
    let Some(stream) = stream else {
        return Ok(String::new());
    };
    read_lines(stream, |line| {
        on_line(line);
        false
    })
    .await
}

/// Reads a stream to its end, or up to and including the line that `is_last` accepts.
async fn read_lines(
    stream: impl AsyncRead + Unpin,
    mut is_last: impl FnMut(&str) -> bool,
) -> Result<String, ExecError> {
    let mut stream = BufReader::new(stream.take(MAX_OUTPUT_BYTES + 1));
    let (mut text, mut line) = (String::new(), Vec::new());
    while stream
        .read_until(b'\n', &mut line)
        .await
        .map_err(|error| incomplete(&error))?
        > 0
    {
        let decoded = String::from_utf8_lossy(&line);
        text.push_str(&decoded);
        if is_last(decoded.trim_end_matches('\n')) {
            break;
        }
        line.clear();
    }
    if text.len() as u64 > MAX_OUTPUT_BYTES {
        return Err(ExecError::Lost(format!(
            "the output is larger than {} MiB",
            MAX_OUTPUT_BYTES >> 20
        )));
    }
    Ok(text)
}

/// The exit code. Without a status the connection was lost, and the result of the command is
/// unknown.
async fn exit_code(status: Option<oneshot::Receiver<Status>>) -> Result<i32, ExecError> {
    let status = match status {
        Some(status) => status.await.ok(),
        None => None,
    };
    let lost = || ExecError::Lost("the connection dropped before the command ended".to_owned());
    let status = status.ok_or_else(lost)?;
    if status.status.as_deref() == Some("Success") {
        return Ok(0);
    }
    let causes = status
        .details
        .iter()
        .flat_map(|details| details.causes.iter().flatten());
    let code = causes
        .filter(|cause| cause.reason.as_deref() == Some("ExitCode"))
        .find_map(|cause| cause.message.as_deref()?.parse().ok());
    code.ok_or_else(|| match &status.message {
        // The message of the container runtimes for a missing program.
        Some(why) if why.contains("not found in $PATH") => {
            ExecError::Refused(Quote::new(why).unmarked().to_owned())
        }
        Some(why)
            if CONTAINER_STOPPED
                .iter()
                .any(|message| why.contains(message)) =>
        {
            ExecError::NotStarted("its container does not run".to_owned())
        }
        Some(why) => ExecError::Lost(without_url(Quote::new(why).unmarked())),
        None => ExecError::Lost("the command could not be started".to_owned()),
    })
}

/// The API server quotes its whole request to the kubelet before the reason:
/// `... Post "https://...": connection refused`.
fn without_url(message: &str) -> String {
    let reason = message
        .split_once("Post \"")
        .and_then(|(_, rest)| rest.split_once("\": "));
    reason.map_or_else(
        || message.to_owned(),
        |(_, why)| format!("the API server cannot reach the kubelet: {why}"),
    )
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the client has many errors, and new versions add more"
)]
fn to_exec_error(error: &kube::Error, server: &str) -> ExecError {
    use http::StatusCode;
    use kube::client::UpgradeConnectionError;
    let classify = |code: StatusCode, why: String| match code {
        StatusCode::FORBIDDEN => ExecError::Forbidden(Obstacle::Forbidden),
        // The containers of a pod never change.
        StatusCode::BAD_REQUEST if why.contains("is not valid for pod") => ExecError::Refused(why),
        code if code.is_client_error() => ExecError::NotStarted(why),
        _ => ExecError::Lost(why),
    };
    match error {
        kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(code)) => classify(
            *code,
            format!("the server returned {} for exec", code.as_u16()),
        ),
        kube::Error::Api(status) => {
            let code = StatusCode::from_u16(status.code).unwrap_or_default();
            let refused = || {
                classify(
                    code,
                    format!(
                        "the server returned {}: {}",
                        status.code,
                        Quote::new(&status.message).unmarked()
                    ),
                )
            };
            ClusterError::kubelet_unreachable(&status.message, "its node")
                .map_or_else(refused, |error| ExecError::NotStarted(error.to_string()))
        }
        other => ExecError::Lost(ClusterError::from_client(other, server).to_string()),
    }
}

#[cfg(test)]
mod tests;
