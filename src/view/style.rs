//! Meaning of the colours. They add no information to the text.
//!
//! The basic yellow, cyan and green of common terminals are unreadable on white. These shades of
//! the 256 colours have a contrast of at least 3:1 on both white and black.

use anstyle::{Ansi256Color, AnsiColor, Style};

/// Normal text.
pub(super) const PLAIN: Style = Style::new();
pub(super) const HEADLINE: Style = Style::new().bold();
/// Commands and hints: blue.
pub(crate) const COMMAND: Style = Ansi256Color(32).on_default();
/// Labels, and values that are as expected.
pub(super) const DIM: Style = Style::new().dimmed();
/// Errors.
pub(super) const BAD: Style = AnsiColor::Red.on_default();
/// Critical findings.
pub(super) const CRITICAL: Style = AnsiColor::Red.on_default().bold();
/// Warnings: dark yellow.
pub(crate) const WARNING: Style = Ansi256Color(136).on_default();
/// Success: green.
pub(super) const GOOD: Style = Ansi256Color(28).on_default();

/// Styles a text if colours are enabled.
pub(super) fn paint(style: Style, text: &str, colour: bool) -> String {
    if colour && !style.is_plain() && !text.is_empty() {
        format!("{style}{text}{style:#}")
    } else {
        text.to_owned()
    }
}
