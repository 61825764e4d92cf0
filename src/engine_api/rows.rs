//! How an engine counts the rows of its tables, so that a replica can be compared with its primary.
//!
//! The script of an engine has two forms:
//!
//! ```text
//! estimate LIMIT                     finds the tables, and counts up to LIMIT rows of each
//! count POSITION TABLE:LIMIT...      waits briefly for POSITION, unless that is empty, and counts
//! ```
//!
//! A `TABLE` is the hexadecimal names of the database and the table, with a dot between
//! them, so that no name is ever part of a command. The script prints these lines:
//!
//! ```text
//! tables NUMBER all|largest          how many it has found (only `estimate`)
//! behind                             it has not reached POSITION
//! rows TABLE COUNT [ESTIMATE]        missing for a table that could not be counted
//! absent TABLE
//! position POSITION                  where the log ends after the counts
//! end
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::answer::{identifier, stdout_of};
use super::script::probe_argv;
use crate::model::{Answer, ContainerName, Pod, Probe, ProbeOutput, RowComparison};

const PROBE: &str = "rows";

/// The ID under which a snapshot has the [`RowComparison`] of a replica.
const COMPARISON: &str = "row-comparison";

/// A name has at most 64 characters of three bytes.
const MAX_NAME_DIGITS: usize = 64 * 3 * 2;

/// An engine's script.
#[derive(Clone, Copy)]
pub struct RowCounter(pub(crate) &'static str);

impl RowCounter {
    pub(crate) fn estimate(self, container: &ContainerName, limit: u64) -> Probe {
        self.probe(container, &["estimate", &limit.to_string()])
    }

    pub(crate) fn count<'t>(
        self,
        container: &ContainerName,
        position: &str,
        limits: impl Iterator<Item = (&'t Table, u64)>,
    ) -> Probe {
        let words: Vec<String> = limits
            .map(|(table, limit)| format!("{}:{limit}", table.0))
            .collect();
        let mut arguments = vec!["count", position];
        arguments.extend(words.iter().map(String::as_str));
        self.probe(container, &arguments)
    }

    fn probe(self, container: &ContainerName, arguments: &[&str]) -> Probe {
        Probe {
            id: PROBE,
            container: container.clone(),
            argv: probe_argv(self.0, arguments),
        }
    }
}

/// A table, as the script writes it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Table(String);

impl Table {
    fn parse(word: &str) -> Option<Self> {
        let (database, table) = word.split_once('.')?;
        decode(database).and(decode(table))?;
        Some(Self(word.to_owned()))
    }

    /// Its name for a sentence.
    pub(crate) fn name(&self) -> String {
        let names: Vec<String> = self.0.split('.').filter_map(decode).collect();
        identifier(&names.join("."))
    }
}

fn decode(digits: &str) -> Option<String> {
    if digits.len() > MAX_NAME_DIGITS || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    let byte_at = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..digits.len()).step_by(2).map(byte_at).collect();
    Some(String::from_utf8_lossy(&bytes?).into_owned())
}

/// The output of the script on one member.
#[derive(Debug, Default)]
pub(crate) struct Counted {
    pub(crate) rows: BTreeMap<Table, u64>,
    pub(crate) estimates: BTreeMap<Table, u64>,
    pub(crate) absent: BTreeSet<Table>,
    pub(crate) is_behind: bool,
    /// Whether the server has tables that the output leaves out.
    pub(crate) is_partial: bool,
    pub(crate) position: String,
}

impl Counted {
    pub(crate) fn read(outputs: &[ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
        Self::parse(stdout_of(&outputs, pod, PROBE)?).ok_or_else(|| "incomplete output".to_owned())
    }

    fn parse(text: &str) -> Option<Self> {
        let mut counted = Self::default();
        let mut listed = 0;
        for line in text.lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["tables", number, which] => {
                    listed = number.parse().ok()?;
                    counted.is_partial = which != "all";
                }
                ["behind"] => counted.is_behind = true,
                ["rows", table, count, ref estimate @ ..] => {
                    let table = Table::parse(table)?;
                    if let Some(Ok(estimate)) = estimate.first().map(|word| word.parse()) {
                        counted.estimates.insert(table.clone(), estimate);
                    }
                    counted.rows.insert(table, count.parse().ok()?);
                }
                ["absent", table] => {
                    counted.absent.insert(Table::parse(table)?);
                }
                ["position", ref words @ ..] => counted.position = words.join(" "),
                ["end"] => {
                    counted.is_partial |= counted.rows.len() + counted.absent.len() < listed;
                    return Some(counted);
                }
                // Some clients print a statement that has failed.
                _ => {}
            }
        }
        None
    }
}

/// Turns the result for a replica into a part of a snapshot.
pub(crate) fn to_output(replica: &Pod, comparison: &RowComparison) -> ProbeOutput {
    ProbeOutput {
        namespace: replica.meta.namespace.clone(),
        pod: replica.name(),
        pod_uid: replica.meta.uid.clone(),
        id: COMPARISON.to_owned(),
        answer: Answer::Ended {
            exit_code: 0,
            stdout: serde_json::json!(comparison).to_string(),
            stderr: String::new(),
        },
        obstacle: None,
    }
}

/// The result for a replica; `None` if it was not compared.
pub(super) fn read(outputs: &[&ProbeOutput], replica: &Pod) -> Option<RowComparison> {
    serde_json::from_str(stdout_of(outputs, replica, COMPARISON).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_output_with_hexadecimal_names_is_read() {
        let counted = Counted::parse("tables 2 all\nrows\t61.6220603B\t7\tNULL\nend\n").unwrap();
        let names: Vec<String> = counted.rows.keys().map(Table::name).collect();
        assert_eq!(names, [identifier("a.b `;")]);
        assert!(counted.is_partial && counted.estimates.is_empty());

        for text in [
            "rows 61.62 7\n",
            "rows 61.6 7\nend\n",
            "rows 61.62.63 7\nend\n",
            "rows 61.62' 7\nend\n",
            "rows 61.+2 7\nend\n",
            "rows 61.62 -1\nend\n",
        ] {
            assert!(Counted::parse(text).is_none(), "{text}");
        }
    }
}
