//! A command of an engine, as a plan stores it.

use itertools::Itertools;
use serde::{Deserialize, Serialize};

use super::origin::quote_unless_word;

/// The name and the arguments of a command in a container.
///
/// Plans contain no scripts or statements, because other users may be able to write journals.
/// `engines::argv` checks the arguments and builds the command when its step runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The engine and the action: `postgres.drop-slots`.
    pub name: String,
    /// Its arguments, never secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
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
