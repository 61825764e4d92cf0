//! Makes strings from a cluster safe for terminals; measures, cuts and wraps them.

use std::borrow::Cow;
use std::fmt::Write as _;

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Makes a string from a cluster safe for a terminal.
///
/// Line breaks and tabs become one space. Control characters, bidirectional overrides and
/// zero-width characters are escaped: `\u{1b}`.
pub fn clean(text: &str) -> Cow<'_, str> {
    if !text.chars().any(|c| is_break(c) || is_unsafe_char(c)) {
        return Cow::Borrowed(text);
    }
    let mut cleaned = String::with_capacity(text.len() + 16);
    for c in text.trim_end_matches(is_break).chars() {
        if is_break(c) {
            if !cleaned.ends_with(' ') {
                cleaned.push(' ');
            }
        } else if is_unsafe_char(c) {
            // Writing to a String cannot fail.
            let _ = write!(cleaned, "{}", c.escape_unicode());
        } else {
            cleaned.push(c);
        }
    }
    Cow::Owned(cleaned)
}

fn is_break(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r')
}

/// Whether a character could control a terminal, reorder text or hide in it.
pub(super) fn is_unsafe_char(c: char) -> bool {
    c.is_control()
        || matches!(c,
            '\u{00ad}' | '\u{034f}' | '\u{061c}' | '\u{115f}' | '\u{1160}' | '\u{180e}'
            | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
            | '\u{3164}' | '\u{feff}' | '\u{ffa0}' | '\u{fff9}'..='\u{fffb}'
            | '\u{e0000}'..='\u{e007f}')
}

/// The number of columns of a cleaned string.
pub fn width(text: &str) -> usize {
    text.width()
}

/// Cuts a name to `columns`: keeps up to `start` characters, then an ellipsis, then as much of its
/// end as fits.
pub(super) fn cut_after(name: &str, start: usize, columns: usize, unicode: bool) -> String {
    let length = name.chars().count();
    if length <= columns {
        return name.to_owned();
    }
    let dots = if unicode { "…" } else { "..." };
    let kept = columns.saturating_sub(width(dots));
    let start = start.min(kept);
    name.chars()
        .take(start)
        .chain(dots.chars())
        .chain(name.chars().skip(length - (kept - start)))
        .collect()
}

/// Wraps a cleaned string at spaces: the first line has `first` columns, the others `rest`.
///
/// Words and commands in backticks are never broken, even if they are longer than a line, so that
/// they can be copied. Languages without spaces are broken between wide characters.
pub fn wrap(text: &str, first: usize, rest: usize) -> Vec<String> {
    let (mut lines, mut line, mut used) = (Vec::new(), String::new(), 0);
    for word in words(text) {
        for (index, piece) in pieces(word, rest).into_iter().enumerate() {
            let max_width = if lines.is_empty() { first } else { rest };
            let gap = usize::from(used > 0 && index == 0);
            if used > 0 && used + gap + width(piece) > max_width {
                lines.push(std::mem::take(&mut line));
                used = 0;
            } else if gap == 1 {
                line.push(' ');
                used += 1;
            }
            line.push_str(piece);
            used += width(piece);
        }
    }
    lines.push(line);
    lines
}

/// Splits a text at spaces, except between a pair of backticks.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut paired_backticks = text.matches('`').count() / 2 * 2;
    let is_gap = move |c: char| {
        if c == '`' {
            paired_backticks = paired_backticks.saturating_sub(1);
        }
        c == ' ' && paired_backticks.is_multiple_of(2)
    };
    text.split(is_gap).filter(|word| !word.is_empty())
}

/// The pieces into which a word may be broken: one if it fits into a line.
fn pieces(word: &str, max_width: usize) -> Vec<&str> {
    if width(word) <= max_width {
        return vec![word];
    }
    word.split_inclusive(|c: char| c.width() == Some(2))
        .collect()
}

/// The rows that a line takes on a terminal with so many columns.
pub fn rows(line: &str, columns: usize) -> usize {
    width(line).div_ceil(columns.max(1)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(clean("plain"), "plain");
        assert_eq!(clean("a\u{1b}[31mb\u{7}"), "a\\u{1b}[31mb\\u{7}");
        assert_eq!(clean("two\r\nlines\tand\n"), "two lines and");
        assert_eq!(
            clean("\u{202e}evil\u{200b}\u{9b}2J"),
            "\\u{202e}evil\\u{200b}\\u{9b}2J"
        );
    }

    #[test]
    fn other_scripts_are_not_changed() {
        assert_eq!(clean("数据库 déjà 🐘"), "数据库 déjà 🐘");
        assert_eq!(width("数据库"), 6);
    }

    #[test]
    fn lines_break_at_spaces_but_not_in_long_words() {
        assert_eq!(wrap("one two three", 7, 5), ["one two", "three"]);
        assert_eq!(
            wrap("a supercalifragilistic b", 5, 5),
            ["a", "supercalifragilistic", "b"]
        );
        assert_eq!(wrap("", 5, 5), [""]);
        assert_eq!(
            wrap("数据库已经停止了", 6, 4),
            ["数据库", "已经", "停止", "了"]
        );
    }

    #[test]
    fn a_command_in_backticks_stays_on_one_line() {
        assert_eq!(
            wrap("run `kubectl get pods`, then wait", 12, 12),
            ["run", "`kubectl get pods`,", "then wait"]
        );
        assert_eq!(wrap("`a b` or `c d", 5, 5), ["`a b`", "or `c", "d"]);
    }
}
