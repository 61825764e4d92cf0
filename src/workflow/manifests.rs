//! The manifests of `-f`, and the namespace that they are for.

use itertools::Itertools;

use crate::archive::{self, ArchiveError, Documents};
use crate::failure::{Failure, FailureKind};
use crate::model::{Manifests, Namespace, is_name};
use crate::phrase::{list, name_or_quote, quote};
use crate::terminal::Ui;
use crate::workflow::context::Context;

/// The manifests that a command reads.
#[derive(Clone, Debug)]
pub(crate) struct ManifestFiles {
    /// Files and directories; `-` is standard input.
    pub(crate) paths: Vec<String>,
    pub(crate) is_recursive: bool,
}

impl ManifestFiles {
    pub(crate) fn uses_stdin(&self) -> bool {
        self.paths.iter().any(|path| path == "-")
    }

    /// The flags by which another command reads the same files.
    pub(crate) fn flags(&self) -> String {
        let paths = self.paths.iter().map(|path| format!("-f {}", quote(path)));
        paths
            .chain(self.is_recursive.then(|| "-R".to_owned()))
            .join(" ")
    }

    pub(crate) fn read(&self, ui: &Ui) -> Result<Documents, Failure> {
        // A command that `diff` has printed was pasted without its pipe, and would wait silently.
        if self.uses_stdin() && ui.is_input_terminal() {
            let message = "-f - reads a pipe, but the standard input is a terminal";
            return Err(Failure::new(FailureKind::Usage, message)
                .hint("put `helm template ... |` before the command, or pass a file"));
        }
        let stdin = std::io::stdin().lock();
        archive::read_manifests(&self.paths, self.is_recursive, stdin)
            .map_err(|error| invalid(&error))
    }
}

fn invalid(error: &ArchiveError) -> Failure {
    Failure::new(FailureKind::Usage, error.to_string())
        .hint("pass rendered manifests, as `helm template` or `kustomize build` prints them")
}

/// Decodes the manifests for the namespace of `-n`, else for the one that they name, else for
/// `default`.
pub(crate) fn decode_manifests(
    context: &Context,
    documents: Documents,
    default: &str,
) -> Result<(Namespace, Manifests), Failure> {
    let usage = |message: String| Failure::new(FailureKind::Usage, message);
    if context.namespaces.is_all {
        return Err(usage(
            "this command works in one namespace: -A is not supported".into(),
        ));
    }
    let named: Vec<String> = documents
        .namespaces()
        .flatten()
        .unique()
        .map(name_or_quote)
        .collect();
    let has_unnamed = documents.namespaces().any(|namespace| namespace.is_none());

    let namespace = match (context.namespaces.explicit_namespace(), &named[..]) {
        (Some(given), [_, ..]) if !has_unnamed && !named.iter().any(|one| one == given) => {
            let message = format!(
                "the manifests are for namespace {}, not {given}",
                list(&named)
            );
            return Err(usage(message).hint("pass the same -n to `helm template`"));
        }
        (Some(given), _) => given,
        (None, []) => default,
        (None, [only]) if is_name(only) && (!has_unnamed || only == default) => only,
        (None, _) => {
            let message = "the manifests have StatefulSets in several namespaces".to_owned();
            return Err(usage(message).hint("choose one with -n"));
        }
    };
    context
        .namespaces
        .of_manifests
        .get_or_init(|| namespace.to_owned());
    let manifests = documents
        .decode(namespace)
        .map_err(|error| invalid(&error))?;
    Ok((namespace.into(), manifests))
}
