//! Free text from a cluster or a file.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use super::{clause, mask};

/// Longer quotations are cut to this many characters.
const MAX_CHARS: usize = 300;

const DOTS: &str = "...";

/// Text that others have written: a message, a log, the error of a server.
///
/// It is masked when it is created, so before anything can cut it. It has no control characters but
/// line feeds and tabs, and no backticks, which mark the commands of this program. It is displayed
/// in quotation marks that it cannot close, and with those it is no valid word of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(from = "String")]
pub struct Quote(String);

impl Quote {
    pub fn new(text: &str) -> Self {
        let harmless = |letter: char| match letter {
            '`' => '\'',
            '\n' | '\t' => letter,
            _ if letter.is_control() => ' ',
            _ => letter,
        };
        let plain: String = without_colours(text).chars().map(harmless).collect();
        Self(mask(&plain))
    }

    /// One line of limited length.
    pub(crate) fn brief(text: &str) -> Self {
        Self::new(text).both_ends()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The text without quotation marks: to search it, or to end a message after words that name
    /// its source, such as `log:`.
    pub fn unmarked(&self) -> &str {
        &self.0
    }

    /// One line with the start and the end of a long text, in which each error wraps its cause.
    pub(crate) fn both_ends(&self) -> Self {
        let line = clause(&self.0);
        let total = line.chars().count();
        if total <= MAX_CHARS {
            return Self(line);
        }
        let start = line.chars().take(MAX_CHARS / 2 - DOTS.len());
        let end = line.chars().skip(total - MAX_CHARS / 2);
        Self(start.chain(DOTS.chars()).chain(end).collect())
    }

    /// One line with the part of a long text around `focus`, which is in lower case.
    pub(crate) fn around(&self, focus: &str) -> Self {
        let offset = self.0.to_ascii_lowercase().find(focus).unwrap_or(0);
        let total = self.0.chars().count();
        let start = self.0[..offset]
            .chars()
            .count()
            .saturating_sub(MAX_CHARS / 3)
            .min(total.saturating_sub(MAX_CHARS));
        let part: String = self.0.chars().skip(start).take(MAX_CHARS).collect();
        let dots = |is_cut| if is_cut { DOTS } else { "" };
        Self(
            [
                dots(start > 0),
                &clause(&part),
                dots(start + MAX_CHARS < total),
            ]
            .concat(),
        )
    }
}

impl Display for Quote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let marks = ['"', '\u{201c}', '\u{201d}', '\u{2033}', '\u{ff02}'];
        write!(f, "\"{}\"", clause(&self.0).replace(marks, "'"))
    }
}

impl From<String> for Quote {
    fn from(text: String) -> Self {
        Self::new(&text)
    }
}

impl From<&str> for Quote {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

/// Keeps a text that has the form of an identifier: a name, an image, a path. Any other text,
/// also a URL, becomes its quotation, which names no object and does not read as a part of a
/// sentence.
pub(crate) fn name_or_quote(text: impl Into<String>) -> String {
    let text = text.into();
    let is_word = text
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && !b"`'\";|&<>".contains(&byte));
    let is_url = text.contains("://");
    let may_have_secret = text.contains(['=', '@']);
    if is_word && !is_url && (!may_have_secret || mask(&text) == text) {
        return text;
    }
    Quote::brief(&text).to_string()
}

/// Loggers put the codes of colours between a name and its value, too.
fn without_colours(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == ';');
        plain.push_str(end.strip_prefix('m').unwrap_or(part));
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::phrase::command;

    #[test]
    fn a_quotation_cannot_end_itself_or_become_a_command() {
        let quote = Quote::new("a\", so\nrun `x`\u{7} pwd\u{1b}[0m=y");
        assert_eq!(quote.to_string(), "\"a', so run 'x' pwd=***\"");
        assert_eq!(command("{}", &[&Quote::new("db-0")]), "INVALID_NAME");
    }

    #[test]
    fn no_cut_reveals_a_password() {
        for length in 100..320 {
            let padding = "x".repeat(length);
            let quote = Quote::from(format!(
                "{padding} postgres://app:CANARY-and-more@db {padding}"
            ));
            for part in [quote.both_ends(), quote.around("")] {
                assert!(!part.unmarked().contains("CAN"), "{part}");
            }
        }
    }
}
