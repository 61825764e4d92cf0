//! The program, connected through a proxy that injects faults.

use std::path::{Path, PathBuf};

use super::{CommandResult, Fault, KubectlProxy, Namespace, Proxy, command};

/// The program, connected through a proxy that injects faults.
pub(crate) struct FaultyClient<'n> {
    pub(crate) namespace: &'n Namespace,
    pub(crate) proxy: Proxy,
    directory: PathBuf,
}

impl<'n> FaultyClient<'n> {
    pub(crate) fn new(namespace: &'n Namespace, upstream: &KubectlProxy) -> Self {
        let proxy = Proxy::open(upstream);
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(&namespace.name);
        std::fs::create_dir_all(&directory).expect("a directory");
        std::fs::write(directory.join("kubeconfig"), proxy.kubeconfig()).expect("a kubeconfig");
        Self {
            namespace,
            proxy,
            directory,
        }
    }

    /// Runs the program with a fault.
    pub(crate) fn call(&self, words: &[&str], fault: Option<(u32, Fault)>) -> CommandResult {
        self.proxy.set_fault(fault);
        let mut program = command(env!("CARGO_BIN_EXE_kubectl-stateful"));
        program.args(words).args(["-n", &self.namespace.name]);
        program
            .env("KUBECONFIG", self.directory.join("kubeconfig"))
            .env("XDG_STATE_HOME", &self.directory);
        CommandResult::of(&mut program, |child| self.proxy.set_client(child.id()))
    }

    /// Resumes or undoes an interrupted run. If one of them is not possible, tries the other.
    #[track_caller]
    pub(crate) fn resume_or_undo(&self, first: &CommandResult, back: bool, case: &str) {
        let commands: [&[&str]; 2] = [
            &["resume", "db", "--yes", "--take-over"],
            &["undo", "db", "--yes", "--take-over"],
        ];
        let order = if back {
            [commands[1], commands[0]]
        } else {
            commands
        };
        let mut ended = self.call(order[0], None);
        // After the point of no return only `resume` is possible, and after a partial switchover
        // only `undo`.
        if ended.code != 0 && ended.code != 2 {
            let before = ended;
            ended = self.call(order[1], None);
            let tail = |result: &CommandResult| {
                let lines: Vec<&str> = result.stderr.lines().collect();
                format!(
                    "{}: {}",
                    result.code,
                    lines[lines.len().saturating_sub(6)..].join(" / ")
                )
            };
            let expected = [first, &before, &ended].map(tail).join("; then ");
            // 2: no run was started, or it was complete.
            assert!(
                matches!(ended.code, 0 | 2),
                "{case}: neither resumed nor undone: {expected}"
            );
        }
    }
}
