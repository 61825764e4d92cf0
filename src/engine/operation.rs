//! The operations that plans can contain, and the types of their arguments.
//!
//! Arguments come from members and from journals, and neither is trusted. [`argv`] is the only way from an operation to a command, so no
//! text reaches a script or a statement unless it has the type of its parameter.

use super::{
    cassandra, citus, cockroachdb, consul, elasticsearch, etcd, hooks, kafka, mongodb, mysql, nats, patroni, postgres,
    rabbitmq, redis, rethinkdb, vault, yugabytedb, zookeeper,
};
use crate::plan::Operation;

/// The operations of all engines.
pub(super) const DEFINITIONS: &[&[Definition]] = &[
    cassandra::OPERATIONS,
    citus::OPERATIONS,
    cockroachdb::OPERATIONS,
    consul::OPERATIONS,
    elasticsearch::OPERATIONS,
    etcd::OPERATIONS,
    hooks::OPERATIONS,
    kafka::OPERATIONS,
    mongodb::OPERATIONS,
    mysql::OPERATIONS,
    nats::OPERATIONS,
    patroni::OPERATIONS,
    postgres::OPERATIONS,
    rabbitmq::OPERATIONS,
    redis::OPERATIONS,
    rethinkdb::OPERATIONS,
    vault::OPERATIONS,
    yugabytedb::OPERATIONS,
    zookeeper::OPERATIONS,
];

/// The type of an argument. No value starts with a dash, which a program would read as an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Parameter {
    /// A decimal integer of 64 bits.
    Number,
    /// Letters, digits and `_.:@,[]-`. It needs no escaping in a string of SQL or JSON, and adds no parameter to a URL.
    Word,
    /// The address of a member or Service, perhaps with a port. Credentials or data are sent there.
    Host,
    /// `name@host`: an Erlang node, to which the cookie is proved.
    NodeName,
    /// An absolute path.
    Path,
    /// One line. The script must pass it on as data, never as part of a statement.
    Text,
    /// Like `Text`, and valid JSON.
    Json,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// Empty, or of this type.
    Optional(&'static Self),
}

impl Parameter {
    fn accepts(self, value: &str) -> bool {
        let consists_of = |others: &str| value.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c));
        match self {
            Self::Optional(parameter) => value.is_empty() || parameter.accepts(value),
            _ if value.is_empty() || value.starts_with('-') || value.contains(char::is_control) => false,
            Self::Number => value.bytes().all(|byte| byte.is_ascii_digit()) && value.parse::<i64>().is_ok(),
            Self::Word => consists_of("_.:@,[]-"),
            Self::Host => consists_of(".:[]-"),
            Self::NodeName => {
                value.split_once('@').is_some_and(|(name, host)| Self::Word.accepts(name) && Self::Host.accepts(host))
            }
            Self::Path => value.starts_with('/') && !value.contains("..") && consists_of("/_.@+ -"),
            Self::Text => true,
            Self::Json => serde_json::from_str::<serde::de::IgnoredAny>(value).is_ok(),
            Self::OneOf(words) => words.contains(&value),
        }
    }

    fn noun(self) -> &'static str {
        match self {
            Self::Number => "number",
            Self::Word | Self::NodeName | Self::Text => "name",
            Self::Host => "host",
            Self::Path => "path",
            Self::Json | Self::OneOf(_) => "value",
            Self::Optional(parameter) => parameter.noun(),
        }
    }
}

/// An operation of an engine; see [`operations`].
pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) parameters: &'static [Parameter],
    /// The parameters that follow any number of times.
    pub(super) repeated: &'static [Parameter],
    /// Builds the command from valid arguments.
    pub(super) argv: fn(&[&str]) -> Vec<String>,
}

impl Definition {
    /// Creates the operation. Its arguments are checked with the whole plan.
    pub(super) fn with(&self, arguments: &[&str]) -> Operation {
        Operation { name: self.name.to_owned(), arguments: arguments.iter().map(|&word| word.to_owned()).collect() }
    }

    fn types(&self) -> impl Iterator<Item = Parameter> {
        self.parameters.iter().chain(self.repeated.iter().cycle()).copied()
    }
}

/// Defines a constant for each operation of an engine, and `OPERATIONS` with all of them:
/// `CONSTANT = "name" (parameters) [repeated parameters] => function that builds the command;`.
macro_rules! operations {
    ($($(#[$doc:meta])* $constant:ident = $name:literal ($($parameter:expr),*) $([$($repeated:expr),+])? => $argv:expr;)+) => {
        $($(#[$doc])* pub(super) const $constant: $crate::engine::operation::Definition = $crate::engine::operation::Definition {
            name: $name,
            parameters: &[$($parameter),*],
            repeated: &[$($($repeated),+)?],
            argv: $argv,
        };)+
        /// All operations of this engine.
        pub(in crate::engine) const OPERATIONS: &[$crate::engine::operation::Definition] = &[$($constant),+];
    };
}
pub(super) use operations;

fn definition(operation: &Operation) -> Option<&'static Definition> {
    DEFINITIONS.iter().copied().flatten().find(|definition| definition.name == operation.name)
}

/// Builds the command of an operation. That of a hook is empty: see [`hooks::hook_argv`].
///
/// # Errors
/// If the operation does not exist, or an argument does not have the type of its parameter.
pub fn argv(operation: &Operation) -> Result<Vec<String>, String> {
    let Operation { name, arguments } = operation;
    let definition = definition(operation).ok_or_else(|| format!("there is no operation {name:?}"))?;
    let extra = arguments.len().checked_sub(definition.parameters.len());
    if !extra.is_some_and(|extra| extra.is_multiple_of(definition.repeated.len())) {
        return Err(format!("{name} does not take {} arguments", arguments.len()));
    }
    if let Some((value, parameter)) =
        arguments.iter().zip(definition.types()).find(|(value, kind)| !kind.accepts(value))
    {
        return Err(format!("{:?} is not a valid {} for {name}", super::answer::one_line(value), parameter.noun()));
    }
    Ok((definition.argv)(&arguments.iter().map(String::as_str).collect::<Vec<_>>()))
}

/// The operations whose output another one reads, with that one. Any other receiver could print a password in its error.
const PIPES: &[(&str, &str)] = &[
    ("kafka.no-input", "kafka.add-controller"),
    ("mysql.account", "mysql.test-connection"),
    ("mysql.credentials", "mysql.demote"),
    ("mysql.credentials", "mysql.save-credentials"),
    ("mysql.describe", "mariadb.start-read-only"),
    ("mysql.describe", "mysql.start-read-only"),
    ("mysql.executed-gtids", "mysql.catch-up"),
    ("mysql.fence", "mysql.catch-up"),
    ("mysql.read-saved-credentials", "mysql.demote"),
    ("postgres.conninfo", "postgres.clone"),
    ("postgres.conninfo", "postgres.rejoin"),
    ("postgres.show-conninfo", "postgres.configure-standby"),
    ("redis.role", "redis.configure-replica"),
];

/// Whether an operation may read the output of another one.
pub fn is_pipe(from: &Operation, into: &Operation) -> bool {
    PIPES.contains(&(from.name.as_str(), into.name.as_str()))
}

/// Whether an operation only reverts a preparation of a promotion, and changes neither roles nor data.
pub fn is_cleanup(operation: &Operation) -> bool {
    [
        "postgres.drop-slots",
        "postgres.restore-sync-standbys",
        "mysql.set-variables",
        "redis.set-priority",
        "redis.unfence",
    ]
    .contains(&operation.name.as_str())
}

/// The addresses to which an operation makes a member connect.
pub fn hosts(operation: &Operation) -> impl Iterator<Item = &str> {
    let types = definition(operation).into_iter().flat_map(Definition::types);
    let addresses = operation.arguments.iter().zip(types);
    let addresses = addresses.filter(|(_, kind)| matches!(kind, Parameter::Host | Parameter::NodeName));
    addresses.map(|(address, _)| address.split_once('@').map_or(address.as_str(), |(_, host)| host))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn valid(parameter: Parameter) -> &'static str {
        match parameter {
            Parameter::Number | Parameter::Json => "1",
            Parameter::Word | Parameter::Host | Parameter::Text => "a",
            Parameter::NodeName => "a@a",
            Parameter::Path => "/a",
            Parameter::OneOf(words) => words[0],
            Parameter::Optional(parameter) => valid(*parameter),
        }
    }

    /// Each operation with valid arguments, and their types.
    fn examples() -> impl Iterator<Item = (Operation, Vec<Parameter>)> {
        DEFINITIONS.iter().copied().flatten().map(|definition| {
            let types = [definition.parameters, definition.repeated].concat();
            (definition.with(&types.iter().copied().map(valid).collect::<Vec<_>>()), types)
        })
    }

    #[test]
    fn every_operation_has_its_own_name_and_builds_a_command() {
        let mut names = BTreeSet::new();
        for (operation, _) in examples() {
            assert_eq!(argv(&operation).err(), None);
            assert!(names.insert(operation.name.clone()), "{operation}");
        }
        assert!(PIPES.iter().all(|(from, into)| names.contains(*from) && names.contains(*into)));
    }

    #[test]
    fn quotes_and_shell_syntax_are_refused_unless_the_argument_is_only_data() {
        for (operation, types) in examples() {
            for (at, parameter) in types.into_iter().enumerate() {
                let is_data = matches!(parameter, Parameter::Text | Parameter::Optional(Parameter::Text));
                for hostile in ["a'", "a\"", "a;", "$(id)", "a\\", "a&b", "`id`", "--help", "a\nb"] {
                    let mut operation = operation.clone();
                    hostile.clone_into(&mut operation.arguments[at]);
                    let is_one_value = !hostile.starts_with('-') && !hostile.contains('\n');
                    assert_eq!(argv(&operation).is_ok(), is_data && is_one_value, "{operation}");
                }
            }
        }
    }

    #[test]
    fn unknown_operations_and_wrong_numbers_of_arguments_are_refused() {
        let build = |name: &str, arguments: &[&str]| {
            argv(&Operation { name: name.to_owned(), arguments: arguments.iter().map(|&word| word.into()).collect() })
        };
        assert_eq!(build("sh", &["-c", "id"]), Err("there is no operation \"sh\"".to_owned()));
        assert_eq!(build("redis.promote", &["a"]), Err("redis.promote does not take 1 arguments".to_owned()));
        assert!(build("redis.change-master", &["a"]).is_err() && build("mysql.set-variables", &["a"]).is_err());
    }
}
