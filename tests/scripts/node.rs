//! Pods without Kubernetes: namespaces, a network between them, and volumes in memory. All
//! processes exit with the test, even if it is killed, and the kernel then deletes the namespaces
//! and their content.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;

use kubectl_stateful::model::{Answer, Script};

use super::image;

/// Timeout of a command, in seconds.
pub(crate) const COMMAND_TIMEOUT_SECONDS: u32 = 60;

/// Timeout of a script that prepares a test, in seconds: on a busy machine MySQL takes minutes to
/// create its first volume.
const SCRIPT_TIMEOUT_SECONDS: u32 = 600;

/// A network and volumes for pods.
pub(crate) struct Node(Child);

/// The only container of a pod.
pub(crate) struct Container<'a> {
    pub(crate) image: &'a Path,
    /// Variables as `NAME=value`.
    pub(crate) environment: &'a [String],
    /// The name and the mount path of the volume.
    pub(crate) volume: (&'a str, &'a str),
    pub(crate) command: &'a [String],
}

/// A pod whose container restarts when it exits.
pub(crate) struct Pod {
    process: Child,
    environment: Vec<String>,
    /// A command that runs all others.
    pub(crate) wrapper: Vec<String>,
}

/// Starts a process that exits at the end of its standard input, and waits until it prints `ready`.
fn start(command: &mut Command) -> Child {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    assert_eq!(line, "ready\n", "{command:?}");
    child
}

impl Node {
    /// Creates a node; `hosts` are lines of /etc/hosts for its pods.
    pub(crate) fn new(hosts: &[String]) -> Self {
        let script = ["bash", "-c", include_str!("node.sh"), "node"];
        Self(start(
            Command::new("unshare")
                .args(["--mount", "--net"])
                .args(script)
                .args(hosts),
        ))
    }

    /// Starts a pod.
    pub(crate) fn pod(&self, name: &str, address: &str, container: &Container<'_>) -> Pod {
        let mut pod = self.enter();
        pod.args(["unshare", "--mount", "--net", "--uts", "--ipc"]);
        pod.args(["env", "-i"]).args(container.environment).args([
            "bash",
            "-c",
            include_str!("pod.sh"),
            "pod",
        ]);
        pod.args([name, address])
            .arg(container.image)
            .arg(image::root("busybox:1"));
        pod.args([
            container.volume.0,
            container.volume.1,
            &self.0.id().to_string(),
        ])
        .args(container.command);
        Pod {
            process: start(&mut pod),
            environment: container.environment.to_vec(),
            wrapper: Vec::new(),
        }
    }

    /// Runs a script outside the pods, with their volumes in `/mnt/volumes`, and returns its
    /// output.
    #[track_caller]
    pub(crate) fn run(&self, script: &str, arguments: &[&str]) -> String {
        let output = self
            .enter()
            .args(["bash", "-euc", script, "node"])
            .args(arguments)
            .output()
            .unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn enter(&self) -> Command {
        let mut command = Command::new("nsenter");
        let id = self.0.id();
        command.args([
            format!("--mount=/proc/{id}/ns/mnt"),
            format!("--net=/proc/{id}/ns/net"),
            "--".to_owned(),
        ]);
        command
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Pod {
    /// Kills all processes of the pod.
    pub(crate) fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// Starts a command in the container, with a timeout in seconds. Scripts are sent on the
    /// standard input, as the program does.
    pub(crate) fn spawn(&self, argv: &[String], seconds: u32) -> Running {
        let id = self.process.id();
        let mut command = Command::new("timeout");
        command.args(["--kill-after=1", &seconds.to_string(), "nsenter"]);
        command.args(["mnt", "net", "uts", "ipc"].map(|kind| {
            let flag = if kind == "mnt" { "mount" } else { kind };
            format!("--{flag}=/proc/{id}/ns/{kind}")
        }));
        command
            .arg(format!("--pid=/proc/{id}/ns/pid_for_children"))
            .args(["--", "env", "-i"]);
        let script = Script::of(argv);
        let argv = if script.is_some() {
            Script::command()
        } else {
            argv.to_vec()
        };
        command
            .args(&self.environment)
            .args(&self.wrapper)
            .args(argv);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut process = command.spawn().unwrap();
        if let (Some(script), Some(stdin)) = (script, &mut process.stdin) {
            // In a pod that was killed, the command may have exited already: its exit code reports
            // that.
            _ = stdin.write_all(script.input(true).as_bytes());
        }
        Running(process)
    }

    /// Runs a command in the container with this standard input.
    pub(crate) fn run(&self, argv: &[String], input: &str) -> Answer {
        self.spawn(argv, COMMAND_TIMEOUT_SECONDS).finish(input)
    }

    /// Runs a script that must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn sh(&self, script: &str) -> String {
        match self
            .spawn(
                &["bash", "-euc", script].map(str::to_owned),
                SCRIPT_TIMEOUT_SECONDS,
            )
            .finish("")
        {
            Answer::Ended {
                exit_code: 0,
                stdout,
                ..
            } => stdout.trim_end().to_owned(),
            answer @ (Answer::Ended { .. } | Answer::Failed(_)) => panic!("{script}: {answer:?}"),
        }
    }

    /// Stops the server by a signal, and keeps it stopped.
    pub(crate) fn stop_server(&self, signal: &str) {
        self.sh(&format!(
            "touch /held; server=$(cat /server); kill -{signal} $server; while [ -e /proc/$server \
             ]; do sleep 0.05; done"
        ));
    }

    /// Changes a variable for later commands.
    pub(crate) fn set_env(&mut self, name: &str, value: &str) {
        self.environment
            .retain(|one| !one.starts_with(&format!("{name}=")));
        self.environment.push(format!("{name}={value}"));
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A running command.
pub(crate) struct Running(Child);

impl Running {
    /// Waits until the command prints the line `ready`, or exits. Returns whether it is ready.
    #[expect(
        clippy::unbuffered_bytes,
        reason = "a buffer would swallow the output after that line"
    )]
    pub(crate) fn wait_until_ready(&mut self) -> bool {
        let mut bytes = self.0.stdout.as_mut().unwrap().bytes().map(Result::unwrap);
        loop {
            let line: Vec<u8> = bytes.by_ref().take_while(|byte| *byte != b'\n').collect();
            if line.is_empty() || line == b"ready" {
                return !line.is_empty();
            }
        }
    }

    /// Writes the standard input, and waits until the command exits.
    pub(crate) fn finish(mut self, input: &str) -> Answer {
        let mut stdin = self.0.stdin.take().unwrap();
        let input = input.to_owned();
        // A command that does not read its input may have exited.
        let write = thread::spawn(move || _ = stdin.write_all(input.as_bytes()));
        let output = self.0.wait_with_output().unwrap();
        write.join().unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        match output.status.code() {
            Some(124 | 137) | None => Answer::Failed("no response in time".to_owned()),
            Some(exit_code) => Answer::Ended {
                exit_code,
                stdout: text(output.stdout),
                stderr: text(output.stderr),
            },
        }
    }
}
