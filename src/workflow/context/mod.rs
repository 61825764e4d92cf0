//! What all commands have: the terminal, the clock and the selected namespaces.

pub(crate) mod records;

use std::sync::OnceLock;

use crate::cluster::{Cluster, ConnectArgs, Scope};
use crate::execute::effects::debug::Shell;
use crate::failure::{Failure, FailureKind};
use crate::model::Namespace;
use crate::terminal::Ui;

/// The global state of a command.
pub(crate) struct Context {
    /// How to reach the cluster.
    pub(crate) connect: ConnectArgs,
    /// The selected namespaces.
    pub(crate) namespaces: Namespaces,
    /// The terminal.
    pub(crate) ui: Ui,
    /// Reads the clock. All times come from here, so tests can set them.
    pub(crate) now: fn() -> jiff::Timestamp,
    /// The result so far, for `-o json`.
    pub(crate) records: records::Records,
    /// The command of `debug`, and its result.
    pub(crate) shell: Shell,
}

pub(crate) fn print_failure(ui: &Ui, failure: &Failure) {
    if let Some(outage) = &failure.outage {
        ui.error(outage);
    }
    if !failure.message.is_empty() {
        ui.error(&failure.message);
    }
    ui.print_stderr(&failure.details);
    for hint in &failure.hints {
        ui.hint(hint);
    }
}

/// The selected namespaces.
#[derive(Clone, Debug, Default)]
pub(crate) struct Namespaces {
    /// `-n`
    pub(crate) given: Option<String>,
    /// `-A`
    pub(crate) is_all: bool,
    /// The namespace for journals, if one was given.
    pub(crate) of_journals: Option<Namespace>,
    /// The namespace that the manifests of `-f` name. It counts like `-n`.
    pub(crate) of_manifests: OnceLock<String>,
}

impl Namespaces {
    pub(crate) fn explicit_namespace(&self) -> Option<&str> {
        self.given
            .as_ref()
            .or(self.of_manifests.get())
            .map(String::as_str)
    }

    /// The namespaces to read: from the flags, or from the kubeconfig context.
    pub(crate) fn scope(&self, cluster: &Cluster) -> Scope {
        if self.is_all {
            return Scope::All;
        }
        Scope::One(
            self.explicit_namespace()
                .unwrap_or_else(|| cluster.default_namespace())
                .into(),
        )
    }

    /// The namespaces to read from a file, or on a node: all of them, unless one is given.
    pub(crate) fn widest_scope(&self) -> Scope {
        self.explicit_namespace()
            .map_or(Scope::All, |name| Scope::One(Namespace::from(name)))
    }

    /// The namespace of a command that works in one.
    pub(crate) fn one(&self, cluster: &Cluster) -> Result<Namespace, Failure> {
        match self.scope(cluster) {
            Scope::One(namespace) => Ok(namespace),
            Scope::All => Err(Failure::new(
                FailureKind::Usage,
                "this command works in one namespace: -A is not supported",
            )),
        }
    }
}
