//! Runs the program as a user does, in an environment without the developer's settings.

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use tempfile::TempDir;

/// The program under test.
pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_kubectl-stateful");

/// A temporary home directory in which the program runs.
pub(crate) struct Home {
    directory: TempDir,
    environment: Vec<(String, String)>,
    hidden: Vec<(String, String)>,
}

impl Home {
    pub(crate) fn new() -> Self {
        Self {
            directory: TempDir::new().unwrap(),
            environment: Vec::new(),
            hidden: Vec::new(),
        }
    }

    /// A home directory with a kubeconfig for this server.
    pub(crate) fn at(server: &str) -> Self {
        let mut home = Self::new();
        home.kubeconfig(&kubeconfig(server, "{}"));
        // Reading all certificates of the system would take a third of a short run.
        home.set(
            "SSL_CERT_FILE",
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/support/ca.pem"),
        );
        home.hide(server, "SERVER");
        home
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).unwrap();
        path
    }

    /// Creates an executable file in `bin`, which is on the program's PATH.
    pub(crate) fn executable(&self, name: &str, content: &str) -> PathBuf {
        use std::os::unix::fs::PermissionsExt;
        let path = self.file(&format!("bin/{name}"), content);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    pub(crate) fn kubeconfig(&mut self, content: &str) -> PathBuf {
        self.file(".kube/config", content)
    }

    pub(crate) fn set(&mut self, name: &str, value: impl Into<String>) {
        self.environment.push((name.to_owned(), value.into()));
    }

    /// Replaces a text that differs between runs in the output.
    pub(crate) fn hide(&mut self, what: &str, by: &str) {
        self.hidden.push((what.to_owned(), by.to_owned()));
    }

    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("HOME", self.directory.path())
            .current_dir(self.directory.path())
            .stdin(Stdio::null());
        command.env(
            "PATH",
            format!(
                "{}:/usr/local/bin:/usr/bin:/bin",
                self.path("bin").display()
            ),
        );
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }

    pub(crate) fn run(&self, args: &[&str]) -> Outcome {
        self.finish(self.command(PROGRAM).args(args))
    }

    pub(crate) fn finish(&self, command: &mut Command) -> Outcome {
        let output = command.output().unwrap();
        Outcome {
            output,
            hidden: self.replacements(),
        }
    }

    fn replacements(&self) -> Vec<(String, String)> {
        let home = (
            self.directory.path().display().to_string(),
            "HOME".to_owned(),
        );
        self.hidden.iter().cloned().chain([home]).collect()
    }
}

/// The result of a run of the program.
pub(crate) struct Outcome {
    output: Output,
    hidden: Vec<(String, String)>,
}

impl Outcome {
    pub(crate) fn code(&self) -> Option<i32> {
        self.output.status.code()
    }

    pub(crate) fn stdout(&self) -> String {
        self.shown(&self.output.stdout)
    }

    pub(crate) fn stderr(&self) -> String {
        self.shown(&self.output.stderr)
    }

    fn shown(&self, bytes: &[u8]) -> String {
        let text = String::from_utf8_lossy(bytes).into_owned();
        self.hidden
            .iter()
            .fold(text, |text, (what, by)| text.replace(what, by))
    }

    /// Exit code and output, for a snapshot.
    pub(crate) fn screen(&self) -> String {
        let mut screen = format!("exit code {:?}\n", self.code().unwrap_or(-1));
        for (name, text) in [("stdout", self.stdout()), ("stderr", self.stderr())] {
            if !text.is_empty() {
                write!(screen, "--- {name}\n{text}").unwrap();
            }
        }
        screen
    }
}

/// A kubeconfig with one context, `here`, in namespace shop; `user` is YAML in flow style.
pub(crate) fn kubeconfig(server: &str, user: &str) -> String {
    format!(
        "apiVersion: v1
kind: Config
current-context: here
contexts:
- name: here
  context: {{cluster: main, user: me, namespace: shop}}
clusters:
- name: main
  cluster: {{server: '{server}'}}
users:
- name: me
  user: {user}
"
    )
}

/// Finds a program that a test requires.
pub(crate) fn require_program(name: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path)
        .map(|directory| directory.join(name))
        .find(|file| file.is_file());
    found.unwrap_or_else(|| {
        panic!("{name} is not installed; a test that uses it has `#[ignore = \"needs {name}\"]`")
    })
}
