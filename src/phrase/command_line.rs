//! Commands for the user to copy.

use std::cell::RefCell;
use std::fmt::Display;

use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// The flags of this invocation that a suggested command needs as well. Without `--context`, it
/// would change another cluster.
///
/// They are stored as they are written in a shell, each with a leading space.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// For every call of kubectl.
    connection: String,
    /// For the calls of this plugin only.
    plugin: String,
}

thread_local! {
    /// Set only during [`Flags::apply_to_document`].
    static DOCUMENT_FLAGS: RefCell<Option<Flags>> = const { RefCell::new(None) };
}

impl Flags {
    pub const NONE: Self = Self {
        connection: String::new(),
        plugin: String::new(),
    };

    /// Takes the connection flags that were given, with their values.
    pub fn new<'a>(
        connection: impl IntoIterator<Item = (&'a str, &'a str)>,
        journal_namespace: Option<&str>,
    ) -> Self {
        let connection = connection
            .into_iter()
            .map(|(flag, value)| format!(" {flag} {}", quote(value)))
            .join("");
        let plugin = match journal_namespace {
            Some(namespace) => format!(" --journal-namespace {}", quote(namespace)),
            None => String::new(),
        };
        Self { connection, plugin }
    }

    /// Runs `serialize`, during which suggested commands are serialized with these flags.
    ///
    /// `Serialize` takes no argument for them. They cannot be added to the finished document
    /// either: there, a part of somebody's manifest could look like a command of ours.
    pub(crate) fn apply_to_document<T>(&self, serialize: impl FnOnce() -> T) -> T {
        let outer = DOCUMENT_FLAGS.replace(Some(self.clone()));
        let document = serialize();
        DOCUMENT_FLAGS.set(outer);
        document
    }

    /// The flags of the document that is being serialized for the user; `None` for a journal.
    pub(crate) fn of_document() -> Option<Self> {
        DOCUMENT_FLAGS.with_borrow(Clone::clone)
    }
}

pub(crate) fn quote(value: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._:/@".contains(c);
    if !value.is_empty() && value.chars().all(is_plain) {
        value.to_owned()
    } else {
        format!("'{}'", value.replace('\'', r"'\''"))
    }
}

/// One line for a shell, with one or more calls of kubectl.
///
/// It does not implement `Display`, so that it cannot be printed without the [`Flags`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CommandLine {
    calls: Vec<KubectlCall>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct KubectlCall {
    /// What stands between `kubectl` and the flags.
    arguments: String,
    /// What follows the flags, up to the next call.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    rest: String,
}

/// Builds one call of kubectl. `template` has a `{}` for each name, as in [`super::command`].
pub(crate) fn kubectl(template: &str, names: &[&dyn Display]) -> CommandLine {
    CommandLine::new(super::command(template, names))
}

/// Builds the call of `stateful exec` for a fixed program, which is written as in a shell. One with
/// a value or a statement must be a repair of its engine.
pub(crate) fn stateful_exec(
    pod: &dyn Display,
    namespace: &dyn Display,
    program: &'static str,
) -> CommandLine {
    kubectl("stateful exec {} -n {}", &[pod, namespace])
        .followed_by("--")
        .followed_by(program)
}

impl CommandLine {
    /// One call of kubectl, with arguments whose names have passed [`super::command`].
    pub(crate) fn new(arguments: String) -> Self {
        Self {
            calls: vec![KubectlCall {
                arguments,
                rest: String::new(),
            }],
        }
    }

    /// Appends words that must come after the flags: `-- psql`, `> dump.json`.
    pub(crate) fn followed_by(mut self, words: &str) -> Self {
        if let Some(last) = self.calls.last_mut() {
            last.rest.push(' ');
            last.rest.push_str(words);
        }
        self
    }

    /// Appends `--` and the quoted words of a program, if there are any.
    pub(crate) fn running(self, program: &[String]) -> Self {
        if program.is_empty() {
            return self;
        }
        let words = program.iter().map(|word| quote(word)).join(" ");
        self.followed_by("--").followed_by(&words)
    }

    /// Runs `next` if this command succeeds.
    pub(crate) fn and(self, next: Self) -> Self {
        self.chain("&&", next)
    }

    /// Runs `next` whatever the result of this command is.
    pub(crate) fn then(self, next: Self) -> Self {
        self.chain(";", next)
    }

    /// Passes the output of this command to `next`.
    pub(crate) fn pipe(self, next: Self) -> Self {
        self.chain("|", next)
    }

    fn chain(self, operator: &str, next: Self) -> Self {
        let mut line = self.followed_by(operator);
        line.calls.extend(next.calls);
        line
    }

    pub(super) fn replace(&mut self, from: &str, to: &str) {
        for call in &mut self.calls {
            call.arguments = call.arguments.replace(from, to);
            call.rest = call.rest.replace(from, to);
        }
    }

    /// Whether one of its calls neither runs this plugin, nor only reads.
    pub(super) fn is_manual_change(&self) -> bool {
        self.calls.iter().any(|call| {
            let verb = call.arguments.split(' ').next();
            !matches!(verb, Some("stateful" | "get" | "describe" | "logs"))
        })
    }

    pub(super) fn is_status(&self) -> bool {
        matches!(&self.calls[..], [call] if call.arguments.starts_with("stateful status "))
    }

    /// The words after `kubectl stateful`, if the line is only that call.
    pub(crate) fn plugin_words(&self) -> Option<Vec<&str>> {
        let [call] = &self.calls[..] else {
            return None;
        };
        let words = call.arguments.strip_prefix("stateful ")?.split(' ');
        call.rest.is_empty().then(|| words.collect())
    }

    /// The line as the user types it.
    pub fn render(&self, flags: &Flags) -> String {
        self.calls.iter().map(|call| call.render(flags)).join(" ")
    }
}

/// Runs several commands in turn, until one fails.
impl FromIterator<Self> for CommandLine {
    fn from_iter<I: IntoIterator<Item = Self>>(lines: I) -> Self {
        lines
            .into_iter()
            .fold(Self { calls: Vec::new() }, Self::and)
    }
}

impl KubectlCall {
    fn render(&self, flags: &Flags) -> String {
        let Self { arguments, rest } = self;
        let Flags { connection, plugin } = flags;
        if arguments.starts_with("stateful ") {
            format!("kubectl {arguments}{connection}{plugin}{rest}")
        } else {
            format!("kubectl {arguments}{connection}{rest}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_quoted_and_added_before_the_command_of_a_container() {
        let flags = Flags::new([("--context", "it's prod")], None);
        assert_eq!(
            kubectl("exec db-0", &[])
                .followed_by("-- ls")
                .render(&flags),
            r"kubectl exec db-0 --context 'it'\''s prod' -- ls"
        );
    }

    #[test]
    fn each_call_gets_the_flags_that_it_knows() {
        let flags = Flags::new([("--context", "prod")], Some("ops"));
        let line = kubectl("uncordon a", &[]).and(kubectl("stateful resume db", &[]));
        assert_eq!(
            line.render(&flags),
            "kubectl uncordon a --context prod && kubectl stateful resume db --context prod \
             --journal-namespace ops"
        );
    }
}
