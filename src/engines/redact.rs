//! Reduces the output of probes to what a snapshot may contain.
//!
//! Servers print their command lines, settings and failed statements. Instead of a list for each
//! engine, the reader decides: a field is emptied unless its result depends on it. So a snapshot
//! has what `status` shows, and a few lines that cannot hold a secret.

use std::collections::BTreeSet;
use std::ops::Range;

use super::ENGINES;
use crate::engine_api::answer::REMOVED;
use crate::model::{Answer, ProbeOutput};
use crate::phrase::mask;

/// The parts of error messages that are kept. A row of `symptoms.yaml` matches a snapshot only if
/// its whole text is here.
const KNOWN_ERRORS: &[&str] = &[
    "access denied",
    "authentication failed",
    "can't connect",
    "connection refused",
    "deadline exceeded",
    "is shutting down",
    "is starting up",
    "loading",
    "max number of clients",
    "no route to host",
    "no space left",
    "no such file",
    "noauth",
    "not found",
    "permission denied",
    "remaining connection slots",
    "timed out",
    "too many clients",
    "too many connections",
    "wrongpass",
];

/// How often the output may be parsed. After that, the remaining fields are emptied without a test.
const MAX_ATTEMPTS: usize = 2000;

/// Removes everything from the output of a database's probes on which the result of `read` does not
/// depend.
pub fn redact<T: PartialEq>(
    mut outputs: Vec<ProbeOutput>,
    mut read: impl FnMut(Vec<ProbeOutput>) -> T,
) -> Vec<ProbeOutput> {
    outputs.iter_mut().for_each(remove_error_texts);
    let complete = read(outputs.clone());
    let keys: BTreeSet<String> = outputs
        .iter_mut()
        .filter_map(stdout)
        .flat_map(|text| fields(text))
        .map(|(key, _)| key)
        .collect();
    let keys = Vec::from_iter(keys);
    // Most fields are not read, so large groups are tried first.
    let (mut groups, mut emptied) = (vec![&keys[..]], BTreeSet::new());
    let mut attempts = 0;
    while let Some(group) = groups.pop() {
        attempts += 1;
        let candidate: BTreeSet<&String> = emptied.iter().copied().chain(group).collect();
        if attempts > MAX_ATTEMPTS || read(without(&outputs, &candidate)) == complete {
            emptied = candidate;
        } else if group.len() > 1 {
            groups.extend(<[_; 2]>::from(group.split_at(group.len() / 2)));
        }
    }
    let reduced = without(&outputs, &emptied);

    // A field that `status` shows masked need not keep its password.
    let mut masked = reduced.clone();
    for text in masked.iter_mut().filter_map(stdout) {
        *text = mask(text);
    }
    if masked != reduced && read(masked.clone()) == complete {
        masked
    } else {
        reduced
    }
}

fn stdout(output: &mut ProbeOutput) -> Option<&mut String> {
    if let Answer::Ended { stdout, .. } = &mut output.answer {
        Some(stdout)
    } else {
        None
    }
}

/// Removes the free text that `status` would show.
fn remove_error_texts(output: &mut ProbeOutput) {
    if let Answer::Failed(why) = &mut output.answer {
        *why = mask(why);
    }
    let Answer::Ended {
        exit_code,
        stdout,
        stderr,
    } = &mut output.answer
    else {
        return;
    };
    let lower = stderr.to_lowercase();
    let known: Vec<&str> = KNOWN_ERRORS
        .iter()
        .copied()
        .filter(|error| lower.contains(error))
        .collect();
    *stderr = if *exit_code == 0 {
        String::new()
    } else {
        [&known[..], &[REMOVED]].concat().join(" ")
    };
    if let Some(kept) = ENGINES
        .iter()
        .find_map(|engine| (engine.without_free_text)(&output.id, stdout))
    {
        *stdout = kept;
    }
}

fn without(outputs: &[ProbeOutput], keys: &BTreeSet<&String>) -> Vec<ProbeOutput> {
    let mut outputs = outputs.to_vec();
    for text in outputs.iter_mut().filter_map(stdout) {
        let (mut kept, mut from) = (String::new(), 0);
        for (_, value) in fields(text)
            .into_iter()
            .filter(|(key, _)| keys.contains(key))
        {
            kept.push_str(&text[from..value.start]);
            from = value.end;
        }
        *text = kept + &text[from..];
    }
    outputs
}

/// Splits an output into values, each with a key that it shares with the same field of other rows
/// and members.
pub(super) fn fields(text: &str) -> Vec<(String, Range<usize>)> {
    let (mut found, mut start, mut json_key) = (Vec::new(), 0, "");
    for line in text.split_inclusive('\n') {
        let line_start = start;
        start += line.len();
        let line = line.trim_end_matches(['\r', '\n']);
        if is_always_kept(line) {
            continue;
        }
        let mut add = |key: String, value: Range<usize>| {
            found.push((key, line_start + value.start..line_start + value.end));
        };
        if line.contains("\":") || line.trim_start().starts_with('"') {
            for string in json_strings(line) {
                if line[string.end + 1..].trim_start().starts_with(':') {
                    json_key = &line[string];
                } else {
                    add(format!("\"{json_key}\""), string);
                }
            }
        } else if line.contains('\t') {
            let (columns, mut from) = (line.split('\t').count(), 0);
            for (column, cell) in line.split('\t').enumerate() {
                add(format!("{column}/{columns}"), from..from + cell.len());
                from += cell.len() + 1;
            }
        } else if let Some(end) = line.find([':', '=', ' ']).filter(|end| *end > 0) {
            add(line[..=end].to_owned(), end + 1..line.len());
        } else if line.contains(char::is_alphabetic) {
            add(line.to_owned(), 0..line.len());
        }
    }
    found
}

/// Whether a line is a listening port or the result of a write of Redis. Another version may read a
/// port that this one does not, and an emptied result would be read as a failure.
fn is_always_kept(line: &str) -> bool {
    match line.split_once([' ', ':']) {
        Some(("listens" | "loopback", port)) => port.parse::<u16>().is_ok(),
        Some((
            "rdb_last_bgsave_status" | "aof_last_write_status" | "aof_last_bgrewrite_status",
            result,
        )) => matches!(result, "ok" | "err"),
        Some(_) | None => false,
    }
}

/// The contents of the string literals in a line of JSON.
fn json_strings(line: &str) -> Vec<Range<usize>> {
    let (mut strings, mut open, mut is_escaped) = (Vec::new(), None, false);
    for (at, byte) in line.bytes().enumerate() {
        if byte == b'"' && !is_escaped {
            match open.take() {
                Some(start) => strings.push(start..at),
                None => open = Some(at + 1),
            }
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    strings
}
