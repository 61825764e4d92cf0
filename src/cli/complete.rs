//! Shell completion: flags and their values from the parser, names from the cluster.
//!
//! It prints no errors and takes less than a second, because a person is waiting after pressing
//! Tab.

use std::ffi::{OsStr, OsString};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use clap::{Arg, ArgMatches, Command, FromArgMatches, ValueHint};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate, complete};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Namespace, Node};
use k8s_openapi::api::storage::v1::StorageClass;

use super::flags::NamespaceFlags;
use crate::archive;
use crate::cluster::{Cluster, ConnectArgs, KubeconfigEntry, Prompts, Scope};
use crate::collect::read_statefulsets;
use crate::journal::{JournalLocation, list_runs};
use crate::model::Workload;
use crate::plan::WorkloadRef;
use crate::workflow::context::Namespaces;
use crate::workflow::target::{KINDS, Name, Wanted};

/// Timeout for reading names. The rest of the second is for starting the program and for the shell.
const READ_TIMEOUT: Duration = Duration::from_millis(850);

/// kubectl's directive after the candidates: no file names.
const NO_FILES: &str = ":4";

/// kubectl's directive after the candidates: the shell adds file names.
const FILES: &str = ":0";

/// The output that kubectl expects from the completion of a plugin, for the words typed after
/// `kubectl stateful`.
pub(super) fn render_completions(parser: Command, mut words: Vec<OsString>) -> String {
    let current = words.pop().unwrap_or_default();
    let wants_files = Arc::new(AtomicBool::new(false));
    let mut command = leave_files_to_the_shell(add_name_completers(parser, &words), &wants_files);
    let index = words.len() + 1;
    let line = std::iter::once(OsString::from("kubectl-stateful"))
        .chain(words)
        .chain([current.clone()])
        .collect();
    let candidates = complete(&mut command, line, index, None).unwrap_or_default();

    let mut lines = String::new();
    for candidate in candidates
        .iter()
        .filter(|candidate| !candidate.is_hide_set())
    {
        let value = candidate.get_value().to_string_lossy();
        // Like kubectl, offer flags only after a dash was typed: otherwise they hide the names.
        if value.chars().any(char::is_control) || (current.is_empty() && value.starts_with('-')) {
            continue;
        }
        lines.push_str(&value);
        if let Some(help) = candidate.get_help() {
            let help = help.to_string();
            lines.push('\t');
            lines.push_str(help.lines().next().unwrap_or_default());
        }
        lines.push('\n');
    }

    let directive = if wants_files.load(Ordering::Relaxed) && lines.is_empty() {
        FILES
    } else {
        NO_FILES
    };
    lines + directive + "\n"
}

/// Adds completers that read names from where the words typed so far point: namespace, context,
/// file.
pub(super) fn add_name_completers(parser: Command, words: &[OsString]) -> Command {
    let typed = Arc::new(TypedWords::read(parser.clone(), words));
    let add = |arg: Arg| {
        let Some(name_kind) = NameKind::of(&arg) else {
            return arg;
        };
        let typed = Arc::clone(&typed);
        arg.add(ArgValueCompleter::new(move |current: &OsStr| {
            typed.complete_names(name_kind, current)
        }))
    };
    parser
        .mut_args(add)
        .mut_subcommands(|subcommand| subcommand.mut_args(add))
}

/// Records that a file name is expected, instead of listing files: the shell handles `~` and spaces
/// better.
fn leave_files_to_the_shell(command: Command, wants_files: &Arc<AtomicBool>) -> Command {
    let note = |arg: Arg| {
        if !matches!(
            arg.get_value_hint(),
            ValueHint::AnyPath | ValueHint::FilePath | ValueHint::DirPath
        ) {
            return arg;
        }
        let wants_files = Arc::clone(wants_files);
        arg.add(ArgValueCompleter::new(move |_: &OsStr| {
            wants_files.store(true, Ordering::Relaxed);
            Vec::new()
        }))
    };
    command
        .mut_args(note)
        .mut_subcommands(|subcommand| subcommand.mut_args(note))
}

/// The kind of names to complete.
#[derive(Clone, Copy)]
enum NameKind {
    StatefulSets,
    Members,
    Runs,
    Namespaces,
    Nodes,
    Classes,
    Entry(KubeconfigEntry),
}

impl NameKind {
    /// Decides by the ID or the placeholder of an argument, so a new command needs no entry here.
    fn of(arg: &Arg) -> Option<Self> {
        let placeholder = arg.get_value_names()?.first()?.as_str();
        Some(match (arg.get_id().as_str(), placeholder) {
            ("names", _) => Self::StatefulSets,
            ("run", _) => Self::Runs,
            ("namespace" | "journal_namespace" | "from_namespace", _) => Self::Namespaces,
            ("context", _) => Self::Entry(KubeconfigEntry::Contexts),
            ("cluster", _) => Self::Entry(KubeconfigEntry::Clusters),
            ("user", _) => Self::Entry(KubeconfigEntry::Users),
            (_, "NODE") => Self::Nodes,
            (_, "CLASS") => Self::Classes,
            _ if placeholder.contains("POD") => Self::Members,
            _ => return None,
        })
    }
}

/// The words typed so far that decide where names are read.
#[derive(Clone, Debug, Default)]
struct TypedWords {
    connect: ConnectArgs,
    namespaces: Namespaces,
    from: Option<String>,
    names: Vec<String>,
}

impl TypedWords {
    /// Parses as much as possible: the command line is unfinished and may be wrong.
    fn read(parser: Command, words: &[OsString]) -> Self {
        let line = std::iter::once(OsString::from("kubectl-stateful")).chain(join_values(words));
        let parsed = parser
            .ignore_errors(true)
            .args_override_self(true)
            .try_get_matches_from(line);
        let Ok(matches) = parsed else {
            return Self::default();
        };
        let inner = matches.subcommand().map_or(&matches, |(_, inner)| inner);
        let mut connect = ConnectArgs::from_arg_matches(inner).unwrap_or_default();
        connect.prompts = Prompts::Never;
        let strings = |id: &str| -> Vec<String> {
            match inner.try_get_many::<String>(id) {
                Ok(Some(values)) => values.cloned().collect(),
                Ok(None) | Err(_) => Vec::new(),
            }
        };
        Self {
            connect,
            namespaces: parse_namespace_args(inner),
            from: strings("from").pop(),
            names: strings("names"),
        }
    }

    fn complete_names(&self, name_kind: NameKind, current: &OsStr) -> Vec<CompletionCandidate> {
        let current = current.to_string_lossy().into_owned();
        // The parser also calls completers while a flag is being typed.
        if current.starts_with('-') {
            return Vec::new();
        }
        let prefix = match (name_kind, current.split_once('/')) {
            (NameKind::StatefulSets, Some((kind, _)))
                if KINDS.contains(&kind.to_lowercase().as_str()) =>
            {
                format!("{kind}/")
            }
            _ => String::new(),
        };

        let typed = self.clone();
        let word = current.clone();
        let names = run_with_timeout(READ_TIMEOUT, move || typed.names(name_kind, &word))
            .unwrap_or_default();
        let offered = names
            .into_iter()
            .map(|name| prefix.clone() + &name)
            .filter(|name| name.starts_with(&current));
        let new = offered.filter(|name| {
            !matches!(name_kind, NameKind::StatefulSets) || !self.names.contains(name)
        });
        new.map(CompletionCandidate::new).collect()
    }

    fn names(&self, name_kind: NameKind, current: &str) -> Vec<String> {
        match (name_kind, &self.from) {
            (NameKind::Entry(entry), _) => self.connect.kubeconfig_names(entry),
            (_, Some(path)) => self.names_from_file(path, name_kind),
            // A StatefulSet cannot be selected by name across all namespaces.
            (NameKind::StatefulSets, None) if self.namespaces.is_all => Vec::new(),
            (_, None) => {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build();
                let Ok(runtime) = runtime else {
                    return Vec::new();
                };
                runtime
                    .block_on(self.names_from_cluster(name_kind, current))
                    .unwrap_or_default()
            }
        }
    }

    async fn names_from_cluster(&self, name_kind: NameKind, current: &str) -> Option<Vec<String>> {
        let cluster = &Cluster::connect(&self.connect).await.ok()?;
        match name_kind {
            NameKind::Namespaces => cluster.names::<Namespace>(&Scope::All).await.ok(),
            NameKind::Nodes => cluster.names::<Node>(&Scope::All).await.ok(),
            NameKind::Classes => cluster.names::<StorageClass>(&Scope::All).await.ok(),
            NameKind::Members => self.members(cluster).await,
            NameKind::Runs => {
                let sets: Vec<_> = self
                    .statefulsets(cluster)
                    .await?
                    .iter()
                    .map(WorkloadRef::of)
                    .collect();
                let namespace = self.namespaces.of_journals.clone();
                let found = list_runs(cluster, &sets, namespace.as_ref(), JournalLocation::Local)
                    .await
                    .ok()?;
                Some(
                    found
                        .into_iter()
                        .flat_map(|found| found.runs)
                        .map(|run| run.id)
                        .collect(),
                )
            }
            NameKind::StatefulSets => {
                let mut names = cluster
                    .names::<StatefulSet>(&self.namespaces.scope(cluster))
                    .await
                    .ok()?;
                // Pods are offered only after `db-`, so that `d` completes to `db`.
                if names
                    .iter()
                    .any(|name| current.starts_with(&format!("{name}-")))
                {
                    names.extend(self.members(cluster).await.unwrap_or_default());
                }
                Some(names)
            }
            NameKind::Entry(_) => None,
        }
    }

    /// The StatefulSets of the database that was typed, or else all of the namespace.
    async fn statefulsets(&self, cluster: &Cluster) -> Option<Vec<Workload>> {
        let mut snapshot = read_statefulsets(cluster, &self.namespaces.scope(cluster))
            .await
            .ok()?;
        let mut typed = Vec::new();
        for name in Name::all(&self.names).unwrap_or_default() {
            typed.extend(
                name.meaning(&snapshot.workloads, Wanted::Member)
                    .unwrap_or_default()
                    .0,
            );
        }
        if !typed.is_empty() {
            snapshot.select(|set| typed.iter().any(|name| set.is_called(name)));
        }
        Some(snapshot.workloads)
    }

    /// The names of the members. Members without a pod are included, because `rebuild` is often
    /// used for them.
    async fn members(&self, cluster: &Cluster) -> Option<Vec<String>> {
        let sets = self.statefulsets(cluster).await?;
        Some(
            sets.iter()
                .flat_map(|set| set.ordinals().map(|ordinal| set.pod_name(ordinal).0))
                .take(crate::model::MAX_MEMBERS)
                .collect(),
        )
    }

    /// Names from the file of `--from`. Standard input cannot be read during completion.
    fn names_from_file(&self, path: &str, name_kind: NameKind) -> Vec<String> {
        if path == "-" {
            return Vec::new();
        }
        let Ok(contents) = archive::read(path, std::io::empty(), jiff::Timestamp::UNIX_EPOCH)
        else {
            return Vec::new();
        };

        let scope = self.namespaces.widest_scope();
        let sets = contents.snapshot.workloads.into_iter();
        let mut names: Vec<String> = match name_kind {
            NameKind::Namespaces => sets.map(|workload| workload.meta.namespace.0).collect(),
            NameKind::Nodes => contents
                .snapshot
                .nodes
                .into_iter()
                .map(|node| node.meta.name)
                .collect(),
            NameKind::Members | NameKind::Runs | NameKind::Classes | NameKind::Entry(_) => {
                Vec::new()
            }
            NameKind::StatefulSets => sets
                .filter(|workload| scope.covers(&workload.meta.namespace))
                .map(|workload| workload.meta.name)
                .collect(),
        };
        names.sort();
        names.dedup();
        names
    }
}

fn parse_namespace_args(matches: &ArgMatches) -> Namespaces {
    NamespaceFlags::from_arg_matches(matches)
        .unwrap_or_default()
        .resolve()
}

/// Joins `--namespace`, `=`, `shop` to one word: bash splits words at `=`.
fn join_values(words: &[OsString]) -> Vec<OsString> {
    let mut joined: Vec<OsString> = Vec::new();
    let mut rest = words.iter().filter(|word| *word != "--");
    while let Some(word) = rest.next() {
        match joined.last_mut() {
            Some(flag) if word == "=" && flag.to_string_lossy().starts_with("--") => {
                flag.push("=");
                flag.push(
                    rest.next()
                        .map_or(OsStr::new(""), |value| value.as_os_str()),
                );
            }
            _ => joined.push(word.clone()),
        }
    }
    joined
}

/// Runs `work` on a thread, which ends with the program if it takes longer than `timeout`.
fn run_with_timeout<T: Send + 'static>(
    timeout: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = mpsc::channel();
    let worker = move || {
        // The receiver is gone after the timeout.
        let _ = sender.send(work());
    };
    std::thread::Builder::new()
        .name("names".to_owned())
        .spawn(worker)
        .ok()?;
    receiver.recv_timeout(timeout).ok()
}
