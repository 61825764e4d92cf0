//! Jobs as a user types them, with the fixes that the screens print.

use std::collections::BTreeSet;

use super::{CommandResult, Namespace, READY, run};
use crate::postgres::processes_of;

/// For [`edited`]: one replica is enough for most tests.
pub(crate) const TWO_MEMBERS: (&str, &str) = ("replicas: 3", "replicas: 2");

/// For [`edited`]: lets [`Namespace::crash`] work with MySQL, MariaDB and Redis.
pub(crate) const MAY_CRASH: (&str, &str) = (
    "exec docker-entrypoint.sh",
    "test ! -e /dev/shm/broken && exec docker-entrypoint.sh",
);

/// Replaces texts, each of which the manifest must have.
#[track_caller]
pub(crate) fn edited(manifest: &str, changes: &[(&str, &str)]) -> String {
    let mut manifest = manifest.to_owned();
    for (from, to) in changes {
        assert!(manifest.contains(from), "the manifest has no {from}");
        manifest = manifest.replace(from, to);
    }
    manifest
}

/// The two ways of a switchover.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Method {
    Exchange,
    Service,
}

impl Namespace {
    /// Runs a change that must succeed.
    #[track_caller]
    pub(crate) fn job(&self, line: &str) -> CommandResult {
        println!("$ {line}");
        self.changes(&line.split(' ').chain(["--yes"]).collect::<Vec<_>>())
    }

    /// Runs a change once.
    pub(crate) fn try_job(&self, line: &str) -> CommandResult {
        println!("$ {line}");
        self.stateful(&line.split(' ').chain(["--yes"]).collect::<Vec<_>>())
    }

    /// Runs a change, and types the first command of each refusal until a change succeeds. Fails on
    /// a circle or a dead end.
    #[track_caller]
    pub(crate) fn job_with_fixes(&self, first: &str) {
        let mut line = first.to_owned();
        let mut typed = BTreeSet::new();
        loop {
            let result = self.try_job(&line);
            if result.code == 0 {
                return;
            }
            assert_eq!(result.code, 4, "{result:?}");
            let Some(fix) = result
                .stderr
                .split('`')
                .find(|part| part.starts_with("kubectl "))
            else {
                panic!("a dead end: {}", result.stderr);
            };
            assert!(typed.insert(fix.to_owned()), "a circle: {typed:#?}");
            if let Some(arguments) = self.printed(fix, "") {
                line = arguments;
            } else {
                run("sh", &["-c", fix]).ok();
            }
        }
    }

    /// The arguments of the last command on a screen that has this text, without the namespace.
    pub(crate) fn printed(&self, screen: &str, text: &str) -> Option<String> {
        let end = format!(" -n {}", self.name);
        let commands = screen
            .split("kubectl stateful ")
            .skip(1)
            .filter_map(|rest| Some(rest.lines().next()?.split_once(&end)?.0));
        commands
            .filter(|command| command.contains(text))
            .last()
            .map(str::to_owned)
    }

    /// Types the `rebuild` of the old primary and its `cleanup`, if a failover has printed one.
    #[track_caller]
    pub(crate) fn rebuild_if_printed(&self, failover: &CommandResult) {
        if let Some(rebuild) = self.printed(&failover.combined(), "rebuild") {
            let screen = self.job(&rebuild).combined();
            self.job(&self.printed(&screen, "cleanup").expect("a cleanup"));
        }
    }

    /// Without the declaration that roles last, a switchover exchanges volumes.
    pub(crate) fn use_method(&self, set: &str, method: Method) {
        let annotation = match method {
            Method::Exchange => "kubectl-stateful.io/keeps-role-",
            Method::Service => "kubectl-stateful.io/keeps-role=true",
        };
        self.kubectl(&["annotate", "--overwrite", "statefulset", set, annotation])
            .ok();
    }

    /// Switches over from the first member to the second, and proves that it was by this method.
    #[track_caller]
    pub(crate) fn switch_over(&self, set: &str, method: Method) -> CommandResult {
        self.use_method(set, method);
        let promoted = self.volume_of(&format!("data-{set}-1"));
        let result = self.job(&format!("promote {set} --to 1"));

        let primary = match method {
            Method::Exchange => format!("{set}-0"),
            Method::Service => format!("{set}-1"),
        };
        assert_eq!(self.write_target(set), primary);
        assert_eq!(self.volume_of(&format!("data-{primary}")), promoted);
        result
    }

    /// Names the pod that the Service `SET-rw` selects.
    pub(crate) fn write_target(&self, set: &str) -> String {
        let selector = "{.spec.selector['statefulset.kubernetes.io/pod-name']}";
        self.field(&format!("service/{set}-rw"), selector)
    }

    /// Kills a server, which then fails at each start until its pod is replaced. Its volume stays
    /// intact. The server or its template must fail if `/dev/shm/broken` exists.
    #[track_caller]
    pub(crate) fn crash(&self, pod: &str, server: &str) {
        self.exec(pod, &["sh", "-c", "echo broken >/dev/shm/broken"])
            .ok();
        for process in processes_of(self, pod, |name, _| name == server) {
            run("kill", &["-KILL", &process]);
        }
        self.until_field(&format!("pod/{pod}"), READY, "False");
    }

    /// Keeps the output of a run for the oracle.
    pub(crate) fn record(&self, output: &str) {
        self.transcript
            .lock()
            .expect("a transcript")
            .push(output.to_owned());
    }

    /// Returns the output of the runs since the previous call.
    pub(super) fn take_transcript(&self) -> String {
        std::mem::take(&mut *self.transcript.lock().expect("a transcript")).join("\n")
    }
}
