//! Parses the namespace flags and the names of StatefulSets.

use std::sync::OnceLock;

use clap::Args;

use crate::cluster::{Cluster, Scope};
use crate::failure::{Failure, FailureKind};
use crate::model::{Namespace, WorkloadName};
use crate::phrase::{kubectl, text};

/// The selected namespaces.
#[derive(Clone, Debug, Default, Args)]
pub struct NamespaceArgs {
    /// Namespace of the StatefulSets [default: the namespace of the current context]
    #[arg(
        long,
        short,
        global = true,
        value_name = "NAME",
        conflicts_with = "all_namespaces",
        value_parser = parse_namespace
    )]
    pub namespace: Option<String>,
    /// Select all namespaces (`status`, `report` and `drain` only)
    #[arg(long, short = 'A', global = true)]
    pub all_namespaces: bool,
    /// Keep journals and locks in this namespace, which the owners of the StatefulSets cannot
    /// write; all users must pass the same one
    #[arg(
        long,
        global = true,
        value_name = "NAME",
        env = "KUBECTL_STATEFUL_JOURNAL_NAMESPACE",
        hide_env_values = true,
        value_parser = parse_namespace
    )]
    journal_namespace: Option<String>,
    /// The namespace that the manifests of `-f` name. It counts like `-n`.
    #[arg(skip)]
    pub(super) of_manifests: OnceLock<String>,
}

impl NamespaceArgs {
    /// Refuses names together with `-A`: a name is unique only in its namespace.
    ///
    /// # Errors
    /// If both are given.
    pub fn check(&self, names: &[WorkloadName]) -> Result<(), Failure> {
        if names.is_empty() || !self.all_namespaces {
            return Ok(());
        }
        Err(Failure::new(
            FailureKind::Usage,
            "a StatefulSet cannot be selected by name across all namespaces",
        )
        .hint("pass its namespace with -n, or omit the name"))
    }

    /// The namespace given with `-n`. Like kubectl, ignores an empty one, as from an unset
    /// variable.
    pub(super) fn explicit_namespace(&self) -> Option<&str> {
        let given = self.namespace.as_deref().filter(|name| !name.is_empty());
        given.or(self.of_manifests.get().map(String::as_str))
    }

    /// The namespace for journals, if one was given.
    pub fn journal_namespace(&self) -> Option<Namespace> {
        self.journal_namespace
            .as_deref()
            .filter(|name| !name.is_empty())
            .map(Namespace::from)
    }

    /// The namespaces to read: from the flags, or from the kubeconfig context.
    pub fn scope(&self, cluster: &Cluster) -> Scope {
        if self.all_namespaces {
            return Scope::All;
        }
        Scope::One(
            self.explicit_namespace()
                .unwrap_or_else(|| cluster.default_namespace())
                .into(),
        )
    }

    /// The namespaces to read from a file, or on a node: all of them, unless one is given.
    pub fn widest_scope(&self) -> Scope {
        self.explicit_namespace()
            .map_or(Scope::All, |name| Scope::One(Namespace::from(name)))
    }
}

/// Validates a namespace: it becomes part of a URL path.
fn parse_namespace(text: &str) -> Result<String, String> {
    let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if text.len() > 63 || !text.bytes().all(is_valid) {
        return Err("a namespace has only lower-case letters, digits and dashes".to_owned());
    }
    Ok(text.to_owned())
}

/// The resource names that kubectl accepts before the slash of `statefulset/db`.
pub(super) const KINDS: [&str; 4] = ["sts", "statefulset", "statefulsets", "statefulset.apps"];

/// Parses `NAME`, `sts/NAME`, `statefulset/NAME`, or a kind followed by names, as kubectl does.
///
/// # Errors
/// If another kind is given, or a name is not valid.
pub fn parse_names(args: &[String]) -> Result<Vec<WorkloadName>, Failure> {
    // `status sts db`, as in `kubectl get sts db`. A StatefulSet with the name `sts` is selected as
    // sts/sts.
    let args = match args {
        [kind, names @ ..] if KINDS.contains(&kind.as_str()) => names,
        all => all,
    };
    args.iter().map(|word| parse_name(word)).collect()
}

/// Parses the name of one StatefulSet.
///
/// # Errors
/// Like [`parse_names`], and if there are several.
pub(super) fn parse_single_name(args: &[String]) -> Result<WorkloadName, Failure> {
    match <[WorkloadName; 1]>::try_from(parse_names(args)?) {
        Ok([name]) => Ok(name),
        Err(_) => Err(Failure::new(FailureKind::Usage, "specify one StatefulSet")),
    }
}

fn parse_name(word: &str) -> Result<WorkloadName, Failure> {
    let name = match word.split_once('/') {
        None => word,
        Some((kind, name))
            if ["database", "pod"].contains(&kind)
                || KINDS.contains(&kind.to_lowercase().as_str()) =>
        {
            name
        }
        Some((kind, name)) => {
            return Err(Failure::new(
                FailureKind::Usage,
                format!("{kind}/{name} is not a StatefulSet"),
            )
            .unknown_name(word)
            .hint("pass a StatefulSet: NAME, sts/NAME or statefulset/NAME"));
        }
    };
    let is_valid = |byte: u8| {
        byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'.'
    };
    if name.is_empty() || name.len() > 253 || !name.bytes().all(is_valid) {
        return Err(Failure::new(
            FailureKind::Usage,
            format!("`{word}` is not a valid name of a StatefulSet"),
        )
        .hint(text!(
            "valid names have only lower-case letters, digits, dashes and dots; {} lists them",
            kubectl("stateful status", &[])
        )));
    }
    Ok(name.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(args: &[&str]) -> Result<Vec<String>, String> {
        let args: Vec<String> = args.iter().map(|word| (*word).to_owned()).collect();
        parse_names(&args)
            .map(|names| names.into_iter().map(|name| name.0).collect())
            .map_err(|failure| failure.message.without_flags())
    }

    #[test]
    fn names_are_parsed_like_in_kubectl() {
        for args in [
            &["db"][..],
            &["sts/db"],
            &["statefulset/db"],
            &["statefulset.apps/db"],
            &["sts", "db"],
        ] {
            assert_eq!(names(args), Ok(vec!["db".to_owned()]), "{args:?}");
        }
        assert_eq!(
            names(&["db", "sts/es"]),
            Ok(vec!["db".to_owned(), "es".to_owned()])
        );
        assert_eq!(names(&["sts"]), Ok(vec![]));
    }

    #[test]
    fn other_kinds_and_invalid_names_are_refused() {
        assert_eq!(
            names(&["deploy/web"]),
            Err("deploy/web is not a StatefulSet".to_owned())
        );
        for bad in ["", "sts/", "DB", "a b", "db\u{1b}[31m", "../x"] {
            assert!(names(&[bad]).is_err(), "{bad:?}");
        }
    }
}
