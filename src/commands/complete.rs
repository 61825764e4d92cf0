//! Shell completion: flags and their values from the parser, names from the cluster.
//!
//! It prints no errors and takes less than a second, because a person is waiting after pressing Tab.

use std::ffi::{OsStr, OsString};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use clap::{Arg, ArgMatches, Command, FromArgMatches, ValueHint};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate, complete};

use crate::archive;
use crate::cluster::{Cluster, ClusterError, ConnectArgs, KubeconfigEntry, Prompts, Scope};
use crate::commands::namespace_args::{KINDS, NamespaceArgs};

/// Timeout for reading names. The rest of the second is for starting the program and for the shell.
const READ_TIMEOUT: Duration = Duration::from_millis(850);

/// kubectl's directive after the candidates: no file names.
const NO_FILES: &str = ":4";

/// kubectl's directive after the candidates: the shell adds file names.
const FILES: &str = ":0";

/// The output that kubectl expects from the completion of a plugin, for the words typed after `kubectl stateful`.
pub fn render_completions(parser: Command, mut words: Vec<OsString>) -> String {
    let current = words.pop().unwrap_or_default();
    let wants_files = Arc::new(AtomicBool::new(false));
    let mut command = leave_files_to_the_shell(add_name_completers(parser, &words), &wants_files);
    let index = words.len() + 1;
    let line = std::iter::once(OsString::from("kubectl-stateful")).chain(words).chain([current.clone()]).collect();
    let candidates = complete(&mut command, line, index, None).unwrap_or_default();
    let mut lines = String::new();
    for candidate in candidates.iter().filter(|candidate| !candidate.is_hide_set()) {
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
    let directive = if wants_files.load(Ordering::Relaxed) && lines.is_empty() { FILES } else { NO_FILES };
    lines + directive + "\n"
}

/// Adds completers that read names from where the words typed so far point: namespace, context, file.
pub fn add_name_completers(parser: Command, words: &[OsString]) -> Command {
    let typed = Arc::new(TypedWords::read(parser.clone(), words));
    let completer = |name_kind: NameKind| {
        let typed = Arc::clone(&typed);
        ArgValueCompleter::new(move |current: &OsStr| typed.complete_names(name_kind, current))
    };
    let sets = |subcommand: Command| subcommand.mut_arg("names", |arg| arg.add(completer(NameKind::StatefulSets)));
    parser
        .mut_arg("namespace", |arg| arg.add(completer(NameKind::Namespaces)))
        .mut_arg("context", |arg| arg.add(completer(NameKind::Entry(KubeconfigEntry::Contexts))))
        .mut_arg("cluster", |arg| arg.add(completer(NameKind::Entry(KubeconfigEntry::Clusters))))
        .mut_arg("user", |arg| arg.add(completer(NameKind::Entry(KubeconfigEntry::Users))))
        .mut_subcommand("status", sets)
        .mut_subcommand("snapshot", sets)
        .mut_subcommand("scale-down", sets)
        .mut_subcommand("scale-up", sets)
        .mut_subcommand("resize", sets)
        .mut_subcommand("restart", sets)
        .mut_subcommand("rollout", sets)
        .mut_subcommand("cleanup", sets)
        .mut_subcommand("resume", sets)
        .mut_subcommand("undo", sets)
        .mut_subcommand("history", sets)
}

/// Records that a file name is expected, instead of listing files: the shell handles `~` and spaces better.
fn leave_files_to_the_shell(command: Command, wants_files: &Arc<AtomicBool>) -> Command {
    let note = |arg: Arg| {
        if !matches!(arg.get_value_hint(), ValueHint::AnyPath | ValueHint::FilePath | ValueHint::DirPath) {
            return arg;
        }
        let wants_files = Arc::clone(wants_files);
        arg.add(ArgValueCompleter::new(move |_: &OsStr| {
            wants_files.store(true, Ordering::Relaxed);
            Vec::new()
        }))
    };
    command.mut_args(note).mut_subcommands(|subcommand| subcommand.mut_args(note))
}

/// The kind of names to complete.
#[derive(Clone, Copy)]
enum NameKind {
    StatefulSets,
    Namespaces,
    Entry(KubeconfigEntry),
}

/// The words typed so far that decide where names are read.
#[derive(Clone, Debug, Default)]
struct TypedWords {
    connect: ConnectArgs,
    namespaces: NamespaceArgs,
    from: Option<String>,
    names: Vec<String>,
}

impl TypedWords {
    /// Parses as much as possible: the command line is unfinished and may be wrong.
    fn read(parser: Command, words: &[OsString]) -> Self {
        let line = std::iter::once(OsString::from("kubectl-stateful")).chain(join_values(words));
        let parsed = parser.ignore_errors(true).args_override_self(true).try_get_matches_from(line);
        let Ok(matches) = parsed else {
            return Self::default();
        };
        let inner = matches.subcommand().map_or(&matches, |(_, inner)| inner);
        let mut connect = ConnectArgs::from_arg_matches(inner).unwrap_or_default();
        connect.prompts = Prompts::Never;
        let strings = |id: &str| -> Vec<String> {
            inner.try_get_many::<String>(id).ok().flatten().into_iter().flatten().cloned().collect()
        };
        Self { connect, namespaces: parse_namespace_args(inner), from: strings("from").pop(), names: strings("names") }
    }

    fn complete_names(&self, name_kind: NameKind, current: &OsStr) -> Vec<CompletionCandidate> {
        let current = current.to_string_lossy().into_owned();
        // The parser also calls completers while a flag is being typed.
        if current.starts_with('-') {
            return Vec::new();
        }
        let prefix = match (name_kind, current.split_once('/')) {
            (NameKind::StatefulSets, Some((kind, _))) if KINDS.contains(&kind.to_lowercase().as_str()) => {
                format!("{kind}/")
            }
            _ => String::new(),
        };
        let typed = self.clone();
        let names = run_with_timeout(READ_TIMEOUT, move || typed.names(name_kind)).unwrap_or_default();
        let offered = names.into_iter().map(|name| prefix.clone() + &name).filter(|name| name.starts_with(&current));
        let new = offered.filter(|name| !matches!(name_kind, NameKind::StatefulSets) || !self.names.contains(name));
        new.map(CompletionCandidate::new).collect()
    }

    fn names(&self, name_kind: NameKind) -> Vec<String> {
        match (name_kind, &self.from) {
            (NameKind::Entry(entry), _) => self.connect.kubeconfig_names(entry),
            (NameKind::StatefulSets | NameKind::Namespaces, Some(path)) => self.names_from_file(path, name_kind),
            // A StatefulSet cannot be selected by name across all namespaces.
            (NameKind::StatefulSets, None) if self.namespaces.all_namespaces => Vec::new(),
            (NameKind::StatefulSets | NameKind::Namespaces, None) => {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                runtime
                    .ok()
                    .and_then(|runtime| runtime.block_on(self.names_from_cluster(name_kind)).ok())
                    .unwrap_or_default()
            }
        }
    }

    async fn names_from_cluster(&self, name_kind: NameKind) -> Result<Vec<String>, ClusterError> {
        let cluster = Cluster::connect(&self.connect).await?;
        if matches!(name_kind, NameKind::Namespaces) {
            return cluster.names::<k8s_openapi::api::core::v1::Namespace>(&Scope::All).await;
        }
        cluster.names::<k8s_openapi::api::apps::v1::StatefulSet>(&self.namespaces.scope(&cluster)).await
    }

    /// Names from the file of `--from`. Standard input cannot be read during completion.
    fn names_from_file(&self, path: &str, name_kind: NameKind) -> Vec<String> {
        let contents = (path != "-").then(|| archive::read(path, std::io::empty(), jiff::Timestamp::UNIX_EPOCH));
        let Some(Ok(contents)) = contents else {
            return Vec::new();
        };
        let scope = self.namespaces.widest_scope();
        let sets = contents.snapshot.workloads.into_iter();
        let mut names: Vec<String> = match name_kind {
            NameKind::Namespaces => sets.map(|workload| workload.meta.namespace.0).collect(),
            NameKind::StatefulSets | NameKind::Entry(_) => sets
                .filter(|workload| scope.covers(&workload.meta.namespace))
                .map(|workload| workload.meta.name)
                .collect(),
        };
        names.sort();
        names.dedup();
        names
    }
}

fn parse_namespace_args(matches: &ArgMatches) -> NamespaceArgs {
    NamespaceArgs::from_arg_matches(matches).unwrap_or_default()
}

/// Joins `--namespace`, `=`, `shop` to one word: bash splits words at `=`.
fn join_values(words: &[OsString]) -> Vec<OsString> {
    let mut joined: Vec<OsString> = Vec::new();
    let mut rest = words.iter().filter(|word| *word != "--");
    while let Some(word) = rest.next() {
        match joined.last_mut() {
            Some(flag) if word == "=" && flag.to_string_lossy().starts_with("--") => {
                flag.push("=");
                flag.push(rest.next().map_or(OsStr::new(""), |value| value.as_os_str()));
            }
            _ => joined.push(word.clone()),
        }
    }
    joined
}

/// Runs `work` on a thread, which ends with the program if it takes longer than `timeout`.
fn run_with_timeout<T: Send + 'static>(timeout: Duration, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (sender, receiver) = mpsc::channel();
    let worker = move || {
        // The receiver is gone after the timeout.
        let _ = sender.send(work());
    };
    std::thread::Builder::new().name("names".to_owned()).spawn(worker).ok()?;
    receiver.recv_timeout(timeout).ok()
}
