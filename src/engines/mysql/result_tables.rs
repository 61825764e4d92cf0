//! Parser for the tables that the client prints in batch mode, each preceded by two lines with its
//! name.

use std::collections::BTreeMap;

use crate::engine_api::answer::{REMOVED, identifier, unique_by_name};

/// Column header of the line that has the name of the next table.
const TABLE_MARKER: &str = "kubectl_stateful";

/// Name of the last table: without it the output is incomplete.
const END: &str = "end";

/// One row by column name, because versions differ in number and order of columns.
pub(super) type Row = BTreeMap<String, String>;

/// The tables by name. A table without rows is present and empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ResultTables(BTreeMap<String, Vec<Row>>);

impl ResultTables {
    /// Parses the complete output, or fails.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let mut lines = text.lines();
        let mut tables = Vec::new();
        let (mut name, mut header, mut rows) = (None::<String>, None::<Vec<String>>, Vec::new());
        while let Some(line) = lines.next() {
            if line == TABLE_MARKER {
                let next = lines.next().ok_or("incomplete output")?.to_owned();
                tables.extend(
                    name.replace(next)
                        .map(|name| (name, std::mem::take(&mut rows))),
                );
                header = None;
            } else if name.is_none() {
                return Err("unexpected output: no table name".to_owned());
            } else if let Some(header) = &header {
                rows.push(parse_row(header, line)?);
            } else {
                header = Some(line.split('\t').map(unescape).collect());
            }
        }
        let ended = name.as_deref() == Some(END) && header.is_none();
        if ended {
            Ok(Self(unique_by_name(tables)?))
        } else {
            Err("incomplete output".to_owned())
        }
    }

    /// Returns the rows of a table.
    pub(super) fn rows(&self, name: &str) -> Result<&[Row], String> {
        self.0
            .get(name)
            .map(Vec::as_slice)
            .ok_or_else(|| format!("unexpected output: no table {name}"))
    }

    /// Returns a table of names and values.
    pub(super) fn pairs(&self, name: &str) -> Result<BTreeMap<String, String>, String> {
        let pair = |row: &Row| Some((row.get("Variable_name")?.clone(), row.get("Value")?.clone()));
        Ok(self.rows(name)?.iter().filter_map(pair).collect())
    }
}

/// Replaces the error messages in an output: they quote the statement that failed, with its data.
/// Their numbers are in other columns.
pub(super) fn without_error_texts(text: &str) -> String {
    let mut header: Vec<&str> = Vec::new();
    let mut kept = String::new();
    for line in text.lines() {
        let mut cells: Vec<&str> = line.split('\t').collect();
        if cells.len() == 1 || header.len() <= 1 {
            header.clone_from(&cells);
        } else {
            let errors = cells
                .iter_mut()
                .zip(&header)
                .filter(|(cell, name)| !cell.is_empty() && name.ends_with("_Error"));
            errors.for_each(|(cell, _)| *cell = REMOVED);
        }
        kept.extend([&cells.join("\t"), "\n"]);
    }
    kept
}

fn parse_row(header: &[String], line: &str) -> Result<Row, String> {
    let cells: Vec<_> = line.split('\t').map(unescape).collect();
    if cells.len() != header.len() {
        return Err(format!(
            "unexpected output: {} values for {} columns",
            cells.len(),
            header.len()
        ));
    }
    Ok(header.iter().cloned().zip(cells).collect())
}

/// Reverts the escape sequences of batch mode.
fn unescape(cell: &str) -> String {
    let mut chars = cell.chars();
    let mut text = String::with_capacity(cell.len());
    while let Some(character) = chars.next() {
        match (
            character,
            if character == '\\' {
                chars.next()
            } else {
                None
            },
        ) {
            ('\\', Some('n')) => text.push('\n'),
            ('\\', Some('t')) => text.push('\t'),
            ('\\', Some('0')) => text.push('\0'),
            ('\\', Some(other)) => text.push(other),
            (character, _) => text.push(character),
        }
    }
    text
}

/// Returns the first existing one of these columns, unless it is empty or NULL.
pub(super) fn cell<'r>(row: &'r Row, names: &[&str]) -> Option<&'r str> {
    let found = names.iter().find_map(|name| row.get(*name))?;
    (!found.is_empty() && found != "NULL").then_some(found.as_str())
}

/// Lists the columns with a prefix that have a value, as `NAME=VALUE`.
pub(super) fn filters(row: &Row, prefix: &str) -> Vec<String> {
    let names = row.keys().filter(|name| name.starts_with(prefix));
    names
        .filter_map(|name| Some(format!("{name}={}", identifier(cell(row, &[name])?))))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_read_by_name_and_column() {
        let text = "kubectl_stateful\none\na\tb\n\
                    1\tx\\ny\\\\z\\t\n2\t\nkubectl_stateful\n\
                    none\nkubectl_stateful\nend\n";
        let tables = ResultTables::read(text).unwrap();
        let rows = tables.rows("one").unwrap();
        assert_eq!(rows[0]["b"], "x\ny\\z\t");
        assert_eq!(
            (cell(&rows[1], &["b"]), cell(&rows[1], &["c", "a"])),
            (None, Some("2"))
        );
        assert_eq!(tables.rows("none").unwrap().len(), 0);
        assert!(tables.rows("two").is_err());
    }

    #[test]
    fn incomplete_and_unexpected_output_is_an_error() {
        for text in [
            "",
            "a\tb\n1\t2\nkubectl_stateful\nend\n",
            "kubectl_stateful\none\na\tb\n1\nkubectl_stateful\nend\n",
            "kubectl_stateful\none\na\n1\n",
            "kubectl_stateful\nend\nmore\n",
            "kubectl_stateful\n",
            "kubectl_stateful\none\nkubectl_stateful\none\nkubectl_stateful\nend\n",
        ] {
            assert!(ResultTables::read(text).is_err(), "{text:?}");
        }
    }
}
