//! The one place where errors become messages, hints and exit codes.

use std::process::ExitCode;

use crate::archive::ArchiveError;
use crate::cluster::ClusterError;
use crate::journal::JournalError;
use crate::model::{Objection, labels_hint};
use crate::phrase::{Text, kubectl, text};

/// The hint for users without permission to keep a journal in the cluster.
pub(crate) const LOCAL_HINT: &str = "or keep the journal only on this machine: --journal local";

/// Why a command failed. Scripts may rely on the exit code of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// A defect of this program, or a response that it cannot interpret.
    Unexpected,
    /// The command line is wrong, or names an object that does not exist.
    Usage,
    /// A safety check refused the change, or it was not confirmed; nothing was changed.
    Refused,
    /// The run stopped before its end and can be resumed.
    Stopped,
    /// Another run holds the lock of the StatefulSet, or is unfinished.
    Locked,
    /// The cluster or the file cannot be read, or a permission is missing; nothing was changed.
    Unreachable,
    /// `status --check` found warnings or critical findings.
    Findings,
    /// The shell or command of `debug` has ended with this exit code.
    Command(u8),
    /// The user or a signal interrupted it.
    Interrupted,
}

impl FailureKind {
    /// All kinds with a fixed code, for the test of the documentation.
    pub const ALL: [Self; 8] = [
        Self::Unexpected,
        Self::Usage,
        Self::Refused,
        Self::Stopped,
        Self::Locked,
        Self::Unreachable,
        Self::Findings,
        Self::Interrupted,
    ];

    /// The exit code. 3 is unused, as kubectl reserves it for "unchanged"; 130 is 128 + SIGINT, as
    /// in shells.
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Unexpected => 1,
            Self::Usage => 2,
            Self::Refused => 4,
            Self::Stopped => 5,
            Self::Locked => 6,
            Self::Unreachable => 7,
            Self::Findings => 8,
            Self::Command(code) => code,
            Self::Interrupted => 130,
        }
    }
}

/// A failed command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Decides the exit code.
    pub kind: FailureKind,
    /// If a run keeps writes down: the line before all others, with the command that ends the
    /// outage.
    pub outage: Option<Text>,
    /// What happened, as a lower-case fragment; empty if it was printed already.
    pub message: Text,
    /// Lines that a view has formatted, printed after the message. The message itself is always one
    /// paragraph.
    pub details: String,
    /// The word of the command line that names no StatefulSet or member, if that is the failure.
    pub unknown_name: Option<Box<str>>,
    /// What to run or check next.
    pub hints: Vec<Text>,
    /// The message without its claim that nothing was changed, for a command whose earlier runs
    /// have changed something.
    pub cause: Option<Text>,
    /// The reasons of a refusal, which `details` shows.
    pub objections: Vec<Objection>,
}

impl Failure {
    /// Creates a failure without a hint.
    pub fn new(kind: FailureKind, message: impl Into<Text>) -> Self {
        Self {
            kind,
            outage: None,
            message: message.into(),
            details: String::new(),
            unknown_name: None,
            hints: Vec::new(),
            cause: None,
            objections: Vec::new(),
        }
    }

    /// Creates a failure before any change.
    pub fn unchanged(kind: FailureKind, cause: impl Into<Text>) -> Self {
        let cause = cause.into();
        Self {
            cause: Some(cause.clone()),
            ..Self::new(kind, text!("nothing was changed: {}", cause))
        }
    }

    /// Creates a refusal before any change.
    pub fn refused(cause: impl Into<Text>) -> Self {
        Self::unchanged(FailureKind::Refused, cause)
    }

    /// Creates a failure that prints nothing: only its exit code matters.
    pub fn silent(kind: FailureKind) -> Self {
        Self::new(kind, "")
    }

    /// Sets [`Self::unknown_name`].
    pub fn unknown_name(self, word: &str) -> Self {
        Self {
            unknown_name: Some(word.into()),
            ..self
        }
    }

    /// Adds a hint.
    pub fn hint(mut self, hint: impl Into<Text>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// The outage and the message in one paragraph.
    pub fn summary(&self) -> Text {
        match &self.outage {
            Some(outage) => text!("{}; {}", outage, self.message),
            None => self.message.clone(),
        }
    }

    /// The exit code of its kind.
    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(self.kind.exit_code())
    }
}

impl From<ClusterError> for Failure {
    fn from(error: ClusterError) -> Self {
        let message = error.message();
        match error {
            // rustls is stricter than Go: it rejects certificates of version 1, and a certificate
            // authority as the certificate of a server.
            ClusterError::Config(why) | ClusterError::Unreachable { why, .. }
                if why.contains("invalid peer certificate") =>
            {
                Self::new(FailureKind::Unreachable, message).hint(text!(
                    "if kubectl accepts this certificate, keep {} running, and pass --server \
                     http://127.0.0.1:8001",
                    kubectl("proxy --reject-paths '^$'", &[])
                ))
            }
            ClusterError::Config(_) | ClusterError::NotFound(_) => {
                Self::new(FailureKind::Usage, message)
            }
            ClusterError::Unreadable(_) => Self::new(FailureKind::Unreachable, message).hint(
                "check the file with `kubectl config view`, or pass another one with --kubeconfig",
            ),
            ClusterError::Credentials(_) => {
                Self::new(FailureKind::Unreachable, message).hint(text!(
                    "check that {} works; `kubectl config view --minify` shows the credential \
                     settings",
                    kubectl("get pods", &[])
                ))
            }
            ClusterError::Unauthorized { .. } => {
                Self::new(FailureKind::Unreachable, message).hint(text!(
                    "the credentials may have expired: log in again, then check with {}",
                    kubectl("auth whoami", &[])
                ))
            }
            ClusterError::Forbidden { .. } => {
                Self::new(FailureKind::Unreachable, message).hint(text!(
                    "docs/rbac.md lists the permissions for this command; yours: {}",
                    kubectl("auth can-i --list", &[])
                ))
            }
            ClusterError::Unreachable { .. }
            | ClusterError::KubeletUnreachable { .. }
            | ClusterError::TimedOut(_) => {
                Self::new(FailureKind::Unreachable, message).hint(text!(
                    "check that the cluster is right: `kubectl config current-context`, {}",
                    kubectl("cluster-info", &[])
                ))
            }
            ClusterError::NotServed { .. } | ClusterError::Malformed(_) => {
                Self::new(FailureKind::Unreachable, message).hint(text!(
                    "a proxy or a login page may respond instead of the API server: check with {}",
                    kubectl("version", &[])
                ))
            }
            ClusterError::Server { .. } => {
                Self::new(FailureKind::Unreachable, message).hint(text!(
                    "the API server or its backend may be unhealthy: check {}",
                    kubectl("get --raw '/readyz?verbose'", &[])
                ))
            }
            ClusterError::Conflict(_) | ClusterError::Blocked(_) | ClusterError::Outdated(_) => {
                Self::new(FailureKind::Unreachable, message)
            }
            ClusterError::Expired => Self::new(FailureKind::Unreachable, message)
                .hint("try again, or read one namespace only with -n"),
        }
    }
}

impl From<JournalError> for Failure {
    fn from(error: JournalError) -> Self {
        match &error {
            JournalError::Locked { .. } | JournalError::TakenOver => {
                Self::new(FailureKind::Locked, error.to_string())
                    .hint("wait until it ends, or pass --take-over if its process has died")
            }
            JournalError::Cluster(error @ ClusterError::Forbidden { .. }) => {
                Self::from(error.clone()).hint(LOCAL_HINT)
            }
            JournalError::Cluster(error) => Self::from(error.clone()),
            JournalError::Denied { workload, why } if why.is_namespace_terminating() => {
                let cleanup = kubectl(
                    "stateful cleanup {} -n {}",
                    &[&workload.name, &workload.namespace],
                );
                Self::refused("the namespace is being deleted, so no run can continue").hint(text!(
                    "{} shows what is left, and how to remove it",
                    cleanup
                ))
            }
            JournalError::Denied { workload, why } => {
                let fix = if why.is_quota_exceeded() {
                    text!("raise the quota")
                } else {
                    labels_hint(&workload.namespace, &workload.name)
                };
                Self::new(FailureKind::Refused, error.to_string())
                    .hint(fix)
                    .hint(LOCAL_HINT)
            }
            JournalError::Suspended => Self::new(FailureKind::Refused, error.to_string()),
            JournalError::TooLarge(_) => Self::new(FailureKind::Refused, error.to_string())
                .hint("keep the journal only on this machine: --journal local"),
            JournalError::Disk { .. } => Self::new(FailureKind::Unreachable, error.to_string())
                .hint("set XDG_STATE_HOME to another directory"),
        }
    }
}

impl From<ArchiveError> for Failure {
    fn from(error: ArchiveError) -> Self {
        let message = error.to_string();
        match error {
            ArchiveError::Unreadable { .. }
            | ArchiveError::Newer { .. }
            | ArchiveError::TooLarge { .. }
            | ArchiveError::TooMany { .. }
            | ArchiveError::Duplicate { .. } => Self::new(FailureKind::Unreachable, message),
            ArchiveError::Malformed { .. } | ArchiveError::NoStatefulSets { .. } => {
                Self::new(FailureKind::Unreachable, message).hint(text!(
                    "create a valid file with {}, or {}",
                    kubectl("stateful report -A", &[]).followed_by("> dump.json"),
                    kubectl(
                        "get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json",
                        &[]
                    )
                    .followed_by("> dump.json")
                ))
            }
        }
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::new(
            FailureKind::Unexpected,
            format!("cannot write the output: {error}"),
        )
    }
}
