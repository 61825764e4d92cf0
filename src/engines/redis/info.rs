//! Parser for `INFO` and `CLUSTER INFO`: one `name:value` per line.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::engine_api::answer::unique_by_name;

/// The fields of one section.
pub(super) struct Info<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Info<'a> {
    /// Parses a section; other lines are ignored.
    pub(super) fn read(text: &'a str) -> Self {
        Self(
            text.lines()
                .filter_map(|line| line.trim_end().split_once(':'))
                .collect(),
        )
    }

    /// Returns a field.
    pub(super) fn text(&self, name: &str) -> Option<&'a str> {
        self.0.get(name).copied()
    }

    /// Returns a field as a number.
    pub(super) fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.text(name)?.parse().ok()
    }

    /// Returns the fields whose names are a word and a number: `slave0`, `slave1`, ...
    pub(super) fn numbered_fields(&self, word: &str) -> impl Iterator<Item = &'a str> {
        let is_numbered = move |name: &str| {
            name.strip_prefix(word).is_some_and(|rest| {
                !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit())
            })
        };
        self.0
            .iter()
            .filter(move |(name, _)| is_numbered(name))
            .map(|(_, value)| *value)
    }
}

/// Splits the output of a probe into its parts, each after `== NAME`.
///
/// # Errors
/// If the last line is missing, because the output is incomplete, or if a part appears twice.
pub(super) fn parts<'a>(answer: &'a str) -> Result<BTreeMap<&'a str, &'a str>, String> {
    let whole = answer
        .trim_end()
        .strip_suffix("\n== end")
        .and_then(|rest| rest.strip_prefix("== "));
    let rest = whole.ok_or_else(|| match answer.trim() {
        "" => "empty output".to_owned(),
        _ => "incomplete output".to_owned(),
    })?;
    let cut = |text: &'a str| {
        let (name, text) = text.split_once('\n').unwrap_or((text, ""));
        (name.trim_end(), text.trim_end())
    };
    unique_by_name(rest.split("\n== ").map(cut))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_parsed_by_name() {
        let info = Info::read(
            "# Replication\r\nrole:master\r\n\
             slave0:ip=::1,port=6379\r\n\
             slave10:x\r\nslave_priority:100\r\n",
        );
        assert_eq!(info.text("role"), Some("master"));
        assert_eq!(info.number::<u32>("slave_priority"), Some(100));
        assert_eq!(info.number::<u32>("role"), None);
        assert_eq!(
            info.numbered_fields("slave").collect::<Vec<_>>(),
            ["ip=::1,port=6379", "x"]
        );
    }

    #[test]
    fn incomplete_output_is_an_error() {
        let text = "== keys\n3\n== nodes\na b\nc d\n\n== end\n";
        assert_eq!(
            parts(text).unwrap(),
            BTreeMap::from([("keys", "3"), ("nodes", "a b\nc d")])
        );
        for end in 0..text.len() - 1 {
            assert!(parts(&text[..end]).is_err(), "{end}");
        }
    }
}
