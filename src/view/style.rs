//! Meaning of the colours. They add no information to the text.

use anstyle::{AnsiColor, Style};

/// Normal text.
pub(super) const PLAIN: Style = Style::new();
/// The headline.
pub(super) const HEADLINE: Style = Style::new().bold();
/// Labels, and what is as expected.
pub(super) const COMMAND: Style = AnsiColor::Cyan.on_default();
pub(super) const DIM: Style = Style::new().dimmed();
/// Errors.
pub(super) const BAD: Style = AnsiColor::Red.on_default();
/// Critical findings.
pub(super) const CRITICAL: Style = AnsiColor::Red.on_default().bold();
/// Warnings.
pub(super) const WARNING: Style = AnsiColor::Yellow.on_default();
/// Success.
pub(super) const GOOD: Style = AnsiColor::Green.on_default();

/// Styles a text if colours are enabled.
pub(super) fn paint(style: Style, text: &str, colour: bool) -> String {
    if colour && !style.is_plain() && !text.is_empty() { format!("{style}{text}{style:#}") } else { text.to_owned() }
}
