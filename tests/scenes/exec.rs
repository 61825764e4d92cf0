//! Commands that the program runs in containers through `pods/exec`, and their output in a scene.

use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

/// The first version of the protocol that can close the standard input.
pub(crate) const PROTOCOL: &str = "v5.channel.k8s.io";

type Socket = WebSocketStream<TokioIo<Upgraded>>;

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const CLOSE: u8 = 255;

/// A command that the program runs in a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) pod: String,
    pub(crate) container: String,
    pub(crate) argv: Vec<String>,
    /// Its standard input.
    pub(crate) stdin: String,
}

impl Call {
    /// Returns the arguments of a script of the program, or the whole argv of another command.
    pub(crate) fn args(&self) -> Vec<&str> {
        let script = self.argv.iter().rposition(|arg| arg == "kubectl-stateful");
        self.argv
            .iter()
            .skip(script.map_or(0, |at| at + 1))
            .map(String::as_str)
            .collect()
    }

    /// Whether it makes the server of an evicted pod stop cleanly.
    pub(crate) fn is_shutdown(&self) -> bool {
        self.argv.get(2).is_some_and(|script| {
            script.contains("stopping*) kill -INT") || script.contains("\npass_stop_signal TERM")
        })
    }

    /// Whether it tests the preconditions of a plan.
    pub(crate) fn tests_preconditions(&self) -> bool {
        self.argv.get(2).is_some_and(|script| {
            script.contains("test_standby_login") || script.contains("test_replica_login")
        })
    }

    /// Whether it counts the rows of tables.
    pub(crate) fn counts_rows(&self) -> bool {
        self.argv
            .get(2)
            .is_some_and(|script| script.contains("count_statements"))
    }

    /// Whether it tests what a client finds.
    pub(crate) fn tests_clients(&self) -> bool {
        self.argv
            .get(2)
            .is_some_and(|script| script.contains("test_login_once"))
    }

    /// Whether it lists the ports on which the pod listens.
    pub(crate) fn lists_ports(&self) -> bool {
        self.argv
            .get(2)
            .is_some_and(|script| script.contains("socket_kind"))
    }

    /// Whether it prints the log file of a server.
    pub(crate) fn reads_log_file(&self) -> bool {
        self.argv
            .get(2)
            .is_some_and(|script| script.contains("${newest:-/etc/hostname}"))
    }

    /// Whether it looks at the files of its container.
    pub(crate) fn is_survey(&self) -> bool {
        self.argv
            .get(2)
            .is_some_and(|script| script.contains("//started"))
    }

    /// Returns the ordinal of the pod.
    pub(crate) fn ordinal(&self) -> usize {
        self.pod
            .rsplit('-')
            .next()
            .and_then(|ordinal| ordinal.parse().ok())
            .expect("a pod of a StatefulSet")
    }
}

/// The result of a command.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    /// The `Status` that the API server sends at the end.
    status: Value,
    pub(crate) stdout: String,
    stderr: String,
}

impl Answer {
    fn is_success(&self) -> bool {
        self.status["status"] == "Success"
    }
}

/// Succeeds with this output.
#[expect(
    clippy::unnecessary_wraps,
    reason = "`None` stands for an unexpected command"
)]
pub(crate) fn prints(stdout: impl Into<String>) -> Option<Answer> {
    Some(Answer {
        status: json!({"status": "Success"}),
        stdout: stdout.into(),
        stderr: String::new(),
    })
}

/// Fails with exit code 1 and this output on stderr.
pub(crate) fn fails(stderr: &str) -> Option<Answer> {
    exits(1, stderr)
}

/// Ends with this exit code and this output on stderr.
pub(crate) fn exits(code: u8, stderr: &str) -> Option<Answer> {
    if code == 0 {
        return Some(Answer {
            stderr: stderr.to_owned(),
            ..prints("")?
        });
    }
    let status = json!({
        "status": "Failure",
        "reason": "NonZeroExitCode",
        "message": format!("command terminated with exit code {code}"),
        "details": {"causes": [{"reason": "ExitCode", "message": code.to_string()}]},
    });
    Some(Answer {
        status,
        stdout: String::new(),
        stderr: stderr.to_owned(),
    })
}

/// A script that changes something reports that it has failed.
pub(crate) fn refuses(why: &str) -> Option<Answer> {
    Some(Answer {
        stdout: format!("failed {why}\n"),
        ..fails("")?
    })
}

/// The command is not started, because the API server cannot connect to the kubelet.
pub(crate) fn unreachable(why: &str) -> Answer {
    let message = format!(
        "Internal error occurred: error sending request: Post \"https://10.1.0.3:10250/exec\": \
         {why}"
    );
    let status =
        json!({"status": "Failure", "reason": "InternalError", "message": message, "code": 500});
    Answer {
        status,
        stdout: String::new(),
        stderr: String::new(),
    }
}

/// Builds the output of an engine's script from its sections.
pub(crate) fn sections<'a>(parts: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let part =
        |(name, content): (&str, &str)| format!("# {name}\n{}\n", content.trim_end_matches('\n'));
    parts.into_iter().map(part).collect::<String>() + "# end\n"
}

/// Restores a command whose script came on the standard input (`src/model/script.rs`). Returns it
/// with the rest of the input.
pub(crate) fn restore_command(argv: Vec<String>, stdin: String) -> (Vec<String>, String) {
    let Some((script, rest)) = stdin.split_once("\nkubectl-stateful\n") else {
        return (argv, stdin);
    };
    let mut script = script
        .trim_start()
        .strip_prefix("set --")
        .expect("the arguments of a script");
    let mut restored = ["sh", "-c", "", "kubectl-stateful"]
        .map(str::to_owned)
        .to_vec();
    while let Some(quoted) = script.strip_prefix(" '") {
        let escaped = quoted.replace(r"'\''", "\0\0\0\0");
        let end = escaped.find('\'').expect("the end of an argument");
        restored.push(escaped[..end].replace("\0\0\0\0", "'"));
        script = &quoted[end + 1..];
    }
    script.trim_start().clone_into(&mut restored[2]);
    (restored, rest.to_owned())
}

/// Whether a script and the line that it reads, if any, or the request of a mover have arrived. The
/// program keeps the standard input open.
fn is_complete(stdin: &[u8]) -> bool {
    let stdin = String::from_utf8_lossy(stdin);
    let Some((script, rest)) = stdin.split_once("\nkubectl-stateful\n") else {
        return stdin.starts_with('{') && stdin.ends_with("}\n");
    };
    script.contains("\nexec </dev/null\n") || rest.contains('\n')
}

/// Adds the result that a script reports if its programs succeed (`src/engine_api/result.sh`).
fn append_result(script: &str, answer: Answer) -> Answer {
    if !answer.is_success() || !script.contains("\nresult() {\n") {
        return answer;
    }
    let value = answer.stdout.trim_end().replace('\n', " ");
    Answer {
        stdout: format!("ok {value}\n"),
        ..answer
    }
}

/// Reads until the standard input is complete or closed; `None` if the connection ends before.
async fn read_stdin(socket: &mut Socket) -> Option<Vec<u8>> {
    let mut stdin = Vec::new();
    loop {
        match socket.next().await {
            Some(Ok(Message::Binary(bytes))) if bytes[..] == [CLOSE, STDIN] => return Some(stdin),
            Some(Ok(Message::Binary(bytes))) if bytes.first() == Some(&STDIN) => {
                stdin.extend_from_slice(&bytes[1..]);
                if is_complete(&stdin) {
                    return Some(stdin);
                }
            }
            Some(Ok(_)) => {}
            Some(Err(_)) | None => return None,
        }
    }
}

async fn next_input(socket: &mut Socket) -> Option<String> {
    while let Some(Ok(message)) = socket.next().await {
        if let Message::Binary(bytes) = message {
            let text = bytes.strip_prefix(&[STDIN])?;
            return Some(String::from_utf8_lossy(text).into_owned());
        }
    }
    None
}

/// Plays a shell that gets an opening script and `count` more, and runs each when its number comes.
pub(crate) async fn stand_by<F: Future<Output = Option<Answer>>>(
    upgrade: OnUpgrade,
    delimiter: String,
    count: usize,
    run: impl Fn(String) -> F,
) -> Option<()> {
    const END: &str = "\nkubectl-stateful\n";
    let connection = TokioIo::new(upgrade.await.ok()?);
    let mut socket = WebSocketStream::from_raw_socket(connection, Role::Server, None).await;
    let mut loaded = String::new();
    while loaded.matches(END).count() <= count {
        loaded.push_str(&next_input(&mut socket).await?);
    }
    let scripts: Vec<&str> = loaded.split_inclusive(END).collect();

    let mut answer = prints("")?;
    // Any other failure is one of the container.
    while answer.is_success() || answer.status["reason"] == "NonZeroExitCode" {
        send_delimited(&mut socket, &answer, &delimiter).await;
        let request = next_input(&mut socket).await?;
        let (number, input) = request.split_once('\n').expect("a line");
        let script = scripts[number.parse::<usize>().expect("the number of a script")];
        answer = append_result(script, run(format!("{script}{input}")).await?);
    }
    finish(socket, answer).await;
    Some(())
}

async fn send_delimited(socket: &mut Socket, answer: &Answer, delimiter: &str) {
    let code = u8::from(!answer.is_success());
    for (channel, text) in [
        (STDOUT, format!("{}{delimiter}{code}\n", answer.stdout)),
        (STDERR, format!("{}{delimiter}\n", answer.stderr)),
    ] {
        // The next read notices a closed connection.
        let message = [&[channel], text.as_bytes()].concat();
        let _ = socket.send(Message::binary(message)).await;
    }
}

/// Reads the standard input of a command, calls `run` with it, and sends the result. With a
/// `delimiter`, the command is a shell that repeats its script for each further line.
pub(crate) async fn respond<F: Future<Output = Option<Answer>>>(
    upgrade: OnUpgrade,
    has_stdin: bool,
    delimiter: Option<String>,
    run: impl Fn(String) -> F,
) {
    // The program may have been killed.
    let Ok(connection) = upgrade.await else {
        return;
    };
    let mut socket =
        WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Server, None).await;
    let stdin = if has_stdin {
        read_stdin(&mut socket).await
    } else {
        Some(Vec::new())
    };
    // A command whose input was closed at once runs nothing.
    let Some(stdin) = stdin.filter(|stdin| !has_stdin || !stdin.is_empty()) else {
        return;
    };
    let stdin = String::from_utf8_lossy(&stdin);
    let answer = loop {
        let Some(answer) = run(stdin.clone().into_owned()).await else {
            return;
        };
        let answer = append_result(&stdin, answer);
        let Some(delimiter) = delimiter.as_ref().filter(|_| answer.is_success()) else {
            break answer;
        };
        send_delimited(&mut socket, &answer, delimiter).await;
        if next_input(&mut socket).await.is_none() {
            return;
        }
    };
    finish(socket, answer).await;
}

async fn finish(mut socket: Socket, answer: Answer) {
    for (channel, text) in [
        (STDOUT, answer.stdout),
        (STDERR, answer.stderr),
        (STATUS, answer.status.to_string()),
    ] {
        let message = [&[channel], text.as_bytes()].concat();
        if socket.send(Message::binary(message)).await.is_err() {
            return;
        }
    }
    // Closing a socket with unread input resets the connection, and the client could lose output.
    let _ = socket.close(None).await;
    while let Some(Ok(_)) = socket.next().await {}
}
