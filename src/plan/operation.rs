//! A command of an engine, as a plan stores it.

use itertools::Itertools;
use serde::{Deserialize, Serialize};

use super::origin::quote_unless_word;

/// The name and the arguments of a command in a container.
///
/// Plans contain no scripts or statements, because other users may be able to write journals.
/// `engines::argv` checks the arguments and builds the command when its step runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Operation {
    /// The engine and the action: `postgres.drop-slots`.
    pub name: String,
    /// Its arguments, never secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
}

impl Operation {
    /// Describes it without a stored text: "drop slots in db-0 (postgres: `db_2`)".
    pub(super) fn describe(&self, place: &str) -> String {
        let (engine, action) = self
            .name
            .split_once('.')
            .unwrap_or(("annotation", self.name.as_str()));
        let action = action_in_words(action);
        let arguments = self
            .arguments
            .iter()
            .filter(|argument| !argument.is_empty())
            .map(|argument| quote_unless_word(argument))
            .join(", ");
        if arguments.is_empty() {
            format!("{action} in {place} ({engine})")
        } else {
            format!("{action} in {place} ({engine}: {arguments})")
        }
    }
}

/// Most actions are named with a verb and its object, and need no entry here.
fn action_in_words(action: &str) -> String {
    let words = match action {
        "stop" | "stop-on-request" => "stop the server",
        "promote" => "promote the server",
        "promote-at-wal-end" | "promote-after-shutdown" => "replay the remaining WAL and promote",
        "demote" => "make the server a replica",
        "fence" => "block writes",
        "unfence" => "allow writes",
        "rejoin" => "turn the data into that of a replica",
        "clone" | "clone-writable" => "clone another member",
        "change-primary" | "change-master" | "change-source" => "change the replication source",
        "conninfo" | "show-conninfo" | "credentials" => "read the replication login",
        "wal-end" | "executed-gtids" | "end-position" | "start-position" => "read the position",
        "force" => "force a new list of voters",
        "hook" => "run a hook",
        other => return other.replace('-', " "),
    };
    words.to_owned()
}

impl std::fmt::Display for Operation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let arguments = self
            .arguments
            .iter()
            .map(|argument| quote_unless_word(argument))
            .join(", ");
        write!(f, "{}({arguments})", self.name)
    }
}
