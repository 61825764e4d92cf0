//! A running program and its output.

use std::io::Write;
use std::process::{Child, Command};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

/// Timeout of a run. The fake server responds immediately, so a longer run hangs. The largest
/// scenes compute for a minute when six of them share two slow cores.
const TIMEOUT: Duration = Duration::from_mins(3);

/// The pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A running program. It is killed when this is dropped.
pub(crate) struct Running {
    child: Child,
    stdout: NamedTempFile,
    stderr: NamedTempFile,
}

impl Running {
    /// Starts a command. Its output goes to files, which have no limit that would block it.
    pub(crate) fn start(mut command: Command) -> Self {
        let (stdout, stderr) = (NamedTempFile::new().unwrap(), NamedTempFile::new().unwrap());
        command
            .stdout(stdout.reopen().unwrap())
            .stderr(stderr.reopen().unwrap());
        Self {
            child: command.spawn().unwrap(),
            stdout,
            stderr,
        }
    }

    /// Waits until the standard output so far fulfils a condition.
    #[track_caller]
    pub(crate) fn wait_until(&self, description: &str, condition: impl Fn(&str) -> bool) {
        let started = Instant::now();
        while !condition(&read(&self.stdout)) {
            assert!(
                started.elapsed() < TIMEOUT,
                "{description}: not within {TIMEOUT:?}:\n{}{}",
                read(&self.stdout),
                read(&self.stderr)
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Suspends the program for long enough that it notices.
    pub(crate) fn suspend(&self) {
        self.signal("STOP");
        std::thread::sleep(Duration::from_secs(3));
        self.signal("CONT");
    }

    /// Waits for a text in the output. Line breaks count as spaces.
    #[track_caller]
    pub(crate) fn wait_for_text(&self, text: &str) {
        self.wait_until(text, |stdout| {
            contains(stdout, text) || contains(&read(&self.stderr), text)
        });
    }

    /// Types on the terminal.
    pub(crate) fn send_keys(&self, keys: &str) {
        let mut keyboard = self.child.stdin.as_ref().expect("a program on a terminal");
        keyboard.write_all(keys.as_bytes()).unwrap();
    }

    /// Sends a signal: `TERM`.
    #[track_caller]
    pub(crate) fn signal(&self, name: &str) {
        let sent = Command::new("kill")
            .args(["-s", name, &self.child.id().to_string()])
            .status()
            .unwrap();
        assert!(
            sent.success(),
            "it has ended:\n{}{}",
            read(&self.stdout),
            read(&self.stderr)
        );
    }

    /// Sends SIGINT, like Ctrl-C, and waits for the end.
    #[track_caller]
    pub(crate) fn interrupt(self) -> Output {
        self.signal("INT");
        self.wait()
    }

    /// Waits for the end.
    #[track_caller]
    pub(crate) fn wait(self) -> Output {
        self.wait_or_kill(&mpsc::channel().1)
    }

    /// Waits for the end, and kills the program on request.
    #[track_caller]
    pub(crate) fn wait_or_kill(mut self, kill: &mpsc::Receiver<()>) -> Output {
        let started = Instant::now();
        let status = loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                break status;
            }
            assert!(
                started.elapsed() < TIMEOUT,
                "no end within {TIMEOUT:?}:\n{}{}",
                read(&self.stdout),
                read(&self.stderr)
            );
            if kill.try_recv().is_ok() {
                self.child.kill().unwrap();
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        Output {
            code: status.code(),
            stdout: read(&self.stdout),
            stderr: read(&self.stderr),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // On a terminal the program is a child of `script`, and may outlast a hangup.
        if matches!(self.child.try_wait(), Ok(None)) {
            let parent = self.child.id().to_string();
            let _ = Command::new("pkill")
                .args(["-KILL", "-P", &parent])
                .status();
        }
        // It may have ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read(file: &NamedTempFile) -> String {
    String::from_utf8_lossy(&std::fs::read(file).unwrap()).into_owned()
}

/// Whether an output contains a text. Line breaks count as spaces.
fn contains(output: &str, text: &str) -> bool {
    output
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .contains(text)
}

/// The result of a run.
#[derive(Debug)]
pub(crate) struct Output {
    /// The exit code; `None` if the program was killed.
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Output {
    /// Whether the output contains a text. Line breaks count as spaces.
    pub(crate) fn contains(&self, text: &str) -> bool {
        contains(&format!("{}\n{}", self.stdout, self.stderr), text)
    }

    /// Asserts the exit code.
    #[track_caller]
    pub(crate) fn expect_exit(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "{}\n{}", self.stdout, self.stderr);
        self
    }
}
