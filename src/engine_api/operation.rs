//! The operations that plans can contain, and the types of their arguments.
//!
//! Arguments come from members and from journals, and neither is trusted. [`Definition::argv`] is
//! the only way from an operation to a command, so no text reaches a script or a statement unless
//! it has the type of its parameter.

use super::answer::one_line;
use crate::plan::Operation;

/// The operations of an engine, and how they may be combined.
pub(crate) struct Operations {
    pub(crate) definitions: &'static [Definition],
    /// Those whose output another one reads, with that one. Any other receiver could print a
    /// password in its error.
    pub(crate) pipes: &'static [(Definition, Definition)],
    /// Those that only revert a preparation of a promotion, and change neither roles nor data.
    pub(crate) cleanups: &'static [Definition],
    /// Those whose command may take minutes, and limits its time itself.
    pub(crate) slow: &'static [Definition],
    /// Those that change nothing, and whose output no step of a downtime changes. They may run
    /// before it.
    pub(crate) constants: &'static [Definition],
    /// A script that runs before a downtime, in the shell that then runs these operations. It
    /// changes nothing in the database, and no operation may depend on it.
    pub(crate) opening: &'static str,
    /// Those that run the server itself in a helper pod, each with the text that it logs when the
    /// work is done. Their commands may begin with assignments of variables.
    pub(crate) servers: &'static [(Definition, &'static str)],
    /// Whether the other members accept the helper pod of an operation only under the DNS name of
    /// its member.
    pub(crate) needs_member_name: fn(&Operation) -> bool,
    /// Returns the lookup that must precede an operation, if any.
    pub(crate) lookup: fn(&Operation) -> Option<Lookup>,
}

impl Operations {
    pub(crate) const NONE: Self = Self {
        definitions: &[],
        pipes: &[],
        cleanups: &[],
        slow: &[],
        constants: &[],
        opening: "",
        servers: &[],
        needs_member_name: |_| false,
        lookup: |_| None,
    };
}

/// How an operation gets what is not known when the plan is made: the ID of a new member, or the
/// partitions that a broker has by then.
pub struct Lookup {
    /// It runs in the same container, right before the operation.
    pub query: Operation,
    /// Completes the operation with the output of the query, or returns why it must wait.
    pub complete: fn(&Operation, &str) -> Result<Operation, String>,
}

/// The type of an argument. No value starts with a dash, which a program would read as an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Parameter {
    /// A decimal integer of 64 bits.
    Number,
    /// Letters, digits and `_.:@,[]-`. It needs no escaping in a string of SQL or JSON, and adds no
    /// parameter to a URL.
    Word,
    /// Letters, digits and `_.-`: the name of a pod, a user or a database. No client reads it as a
    /// host or a connection string.
    Name,
    /// `#` and a SHA-256 in hexadecimal: the only rule for `ACL SETUSER` that just adds a password.
    PasswordHash,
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
    pub(crate) fn accepts(self, value: &str) -> bool {
        let consists_of = |others: &str| {
            value
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || others.contains(c))
        };
        match self {
            Self::Optional(parameter) => value.is_empty() || parameter.accepts(value),
            _ if value.is_empty() || value.starts_with('-') || value.contains(char::is_control) => {
                false
            }
            Self::Number => {
                value.bytes().all(|byte| byte.is_ascii_digit()) && value.parse::<i64>().is_ok()
            }
            Self::Word => consists_of("_.:@,[]-"),
            Self::Name => consists_of("_.-"),
            Self::PasswordHash => value.strip_prefix('#').is_some_and(|digits| {
                digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
            }),
            Self::Host => consists_of(".:[]-"),
            Self::NodeName => value
                .split_once('@')
                .is_some_and(|(name, host)| Self::Word.accepts(name) && Self::Host.accepts(host)),
            Self::Path => value.starts_with('/') && !value.contains("..") && consists_of("/_.@+ -"),
            Self::Text => true,
            Self::Json => serde_json::from_str::<serde::de::IgnoredAny>(value).is_ok(),
            Self::OneOf(words) => words.contains(&value),
        }
    }

    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Number => "number",
            Self::Word | Self::Name | Self::NodeName | Self::Text => "name",
            Self::PasswordHash => "hash of a password",
            Self::Host => "host",
            Self::Path => "path",
            Self::Json | Self::OneOf(_) => "value",
            Self::Optional(parameter) => parameter.noun(),
        }
    }
}

/// An operation of an engine; see [`operations`].
pub(crate) struct Definition {
    pub(crate) name: &'static str,
    pub(crate) parameters: &'static [Parameter],
    /// The parameters that follow any number of times.
    pub(crate) repeated: &'static [Parameter],
    /// Builds the command from valid arguments.
    pub(crate) build: fn(&[&str]) -> Vec<String>,
}

impl Definition {
    /// Creates the operation. Its arguments are checked with the whole plan.
    pub(crate) fn with(&self, arguments: &[&str]) -> Operation {
        Operation {
            name: self.name.to_owned(),
            arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
        }
    }

    /// Builds the command. Fails if an argument does not have the type of its parameter.
    pub(crate) fn argv(&self, arguments: &[String]) -> Result<Vec<String>, String> {
        check_arguments(self.name, self.parameters, self.repeated, arguments)?;
        Ok((self.build)(
            &arguments.iter().map(String::as_str).collect::<Vec<_>>(),
        ))
    }

    /// The arguments that are addresses to which a member connects.
    pub(crate) fn hosts<'a>(&self, arguments: &'a [String]) -> impl Iterator<Item = &'a str> {
        let addresses = arguments.iter().zip(types(self.parameters, self.repeated));
        let addresses =
            addresses.filter(|(_, kind)| matches!(kind, Parameter::Host | Parameter::NodeName));
        addresses.map(|(address, _)| {
            address
                .split_once('@')
                .map_or(address.as_str(), |(_, host)| host)
        })
    }
}

fn types(
    parameters: &'static [Parameter],
    repeated: &'static [Parameter],
) -> impl Iterator<Item = Parameter> {
    parameters.iter().chain(repeated.iter().cycle()).copied()
}

/// Fails unless each argument of the operation or repair `name` has the type of its parameter.
pub(super) fn check_arguments(
    name: &str,
    parameters: &'static [Parameter],
    repeated: &'static [Parameter],
    arguments: &[String],
) -> Result<(), String> {
    let extra = arguments.len().checked_sub(parameters.len());
    if !extra.is_some_and(|extra| extra.is_multiple_of(repeated.len())) {
        return Err(format!(
            "{name} does not take {} arguments",
            arguments.len()
        ));
    }
    for (value, parameter) in arguments.iter().zip(types(parameters, repeated)) {
        if !parameter.accepts(value) {
            return Err(format!(
                "{:?} is not a valid {} for {name}",
                one_line(value),
                parameter.noun()
            ));
        }
    }
    Ok(())
}

/// Defines a constant for each operation of an engine, and `OPERATIONS` with all of them:
/// `CONSTANT = "name" (parameters) [repeated parameters] => function that builds the command;`.
macro_rules! operations {
    ($(
        $(#[$doc:meta])*
        $constant:ident = $name:literal ($($parameter:expr),*) $([$($repeated:expr),+])?
            => $argv:expr;
    )+) => {
        $(
            $(#[$doc])*
            pub(super) const $constant: $crate::engine_api::operation::Definition =
                $crate::engine_api::operation::Definition {
                    name: $name,
                    parameters: &[$($parameter),*],
                    repeated: &[$($($repeated),+)?],
                    build: $argv,
                };
        )+
        /// All operations of this engine.
        pub(super) const OPERATIONS: $crate::engine_api::Operations =
            $crate::engine_api::Operations {
            definitions: &[$($constant),+],
            ..$crate::engine_api::Operations::NONE
        };
    };
}
pub(crate) use operations;
