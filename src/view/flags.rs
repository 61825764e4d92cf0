//! The flags of this invocation that a suggested command needs as well. Without `--context`, it
//! would change another cluster.

use crate::analyze::facts::Safe;
use crate::analyze::report::Report;
use crate::model::{Command, Flags, Namespace};

/// Adds the flags to commands.
#[derive(Clone, Debug, Default)]
pub struct CommandFlags(Flags);

impl CommandFlags {
    /// Takes the connection flags that were given, with their values.
    pub fn new<'a>(
        connection: impl Iterator<Item = (&'a str, &'a str)>,
        journal_namespace: Option<&Namespace>,
    ) -> Self {
        let words = connection.flat_map(|(flag, value)| [format!(" {flag} "), quote(value)]);
        let plugin = journal_namespace
            .map(|name| format!(" --journal-namespace {name}"))
            .unwrap_or_default();
        Self(Flags {
            connection: words.collect(),
            plugin,
        })
    }

    /// Adds them to a command of kubectl, or to each of several. Other text is returned unchanged,
    /// and so is the mere name of a subcommand: `kubectl apply`.
    pub fn add_to_command(&self, command: &str) -> String {
        for operator in ["&&", "|"] {
            if let Some((first, rest)) = command.split_once(&format!(" {operator} kubectl ")) {
                return format!(
                    "{} {operator} {}",
                    self.add_to_command(first),
                    self.add_to_command(&format!("kubectl {rest}"))
                );
            }
        }
        let Some((verb, _)) = command
            .strip_prefix("kubectl ")
            .and_then(|rest| rest.split_once(' '))
        else {
            return command.to_owned();
        };
        let plugin = if verb == "stateful" {
            &self.0.plugin
        } else {
            ""
        };
        let (own, remote) = command.split_at(
            command
                .find(" -- ")
                .or_else(|| command.find(" > "))
                .unwrap_or(command.len()),
        );
        if verb == "config" {
            command.to_owned()
        } else {
            format!("{own}{}{plugin}{remote}", self.0.connection)
        }
    }

    /// Adds them to all commands in a report.
    pub fn add_to_report(&self, report: &mut Report) {
        let add = |command: &mut Option<Command>| {
            if let Some(command) = command {
                command.flags = self.0.clone();
            }
        };
        for finding in &mut report.findings {
            finding.why = self.add_to_text(&finding.why);
            add(&mut finding.next);
            for option in &mut finding.options {
                option.action = self.add_to_text(&option.action);
                add(&mut option.command);
            }
        }
        for row in &mut report.rows {
            if let Safe::No(blockers) = &mut row.safe {
                for blocker in blockers {
                    blocker.next = blocker
                        .next
                        .as_deref()
                        .map(|command| self.add_to_command(command));
                }
            }
        }
    }

    /// Adds them to the commands in backticks.
    pub fn add_to_text(&self, text: &str) -> String {
        let parts: Vec<String> = text
            .split('`')
            .enumerate()
            .map(|(at, part)| {
                if at == 0 {
                    part.to_owned()
                } else {
                    self.add_to_command(part)
                }
            })
            .collect();
        parts.join("`")
    }
}

fn quote(value: &str) -> String {
    if !value.is_empty()
        && value
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._:/@".contains(c))
    {
        value.to_owned()
    } else {
        format!("'{}'", value.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_quoted_and_added_before_the_command_of_a_container() {
        let flags = CommandFlags::new(
            [("--context", "it's prod")].into_iter(),
            Some(&"ops".into()),
        );
        assert_eq!(
            flags.add_to_text(
                "run `kubectl exec db-0 -- ls`, not `kubectl apply`; then `kubectl stateful resume \
                 db`"
            ),
            r"run `kubectl exec db-0 --context 'it'\''s prod' -- ls`, not `kubectl apply`; then `kubectl stateful resume db --context 'it'\''s prod' --journal-namespace ops`"
        );
    }

    #[test]
    fn each_of_several_commands_gets_the_context() {
        let flags = CommandFlags::new([("--context", "prod")].into_iter(), None);
        assert_eq!(
            flags.add_to_command("kubectl taint nodes a k- && kubectl taint nodes b k-"),
            "kubectl taint nodes a k- --context prod && kubectl taint nodes b k- --context prod"
        );
    }
}
