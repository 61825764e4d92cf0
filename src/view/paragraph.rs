//! Text that is wrapped with a hanging indent.

use anstyle::Style;

use super::style::{COMMAND, DIM, PLAIN, paint};
use super::{Screen, text};

/// A text with a label.
pub(super) struct Paragraph<'a> {
    /// The label on the first line, with its trailing blanks. Never a string from a cluster.
    prefix: &'a str,
    prefix_style: Style,
    /// The text; may contain strings from a cluster.
    body: &'a str,
    body_style: Style,
    /// Columns before all further lines.
    indent: usize,
}

impl<'a> Paragraph<'a> {
    pub(super) fn new(body: &'a str, indent: usize) -> Self {
        Self {
            prefix: "",
            prefix_style: PLAIN,
            body,
            body_style: PLAIN,
            indent,
        }
    }

    pub(super) fn after(self, prefix: &'a str, prefix_style: Style) -> Self {
        Self {
            prefix,
            prefix_style,
            ..self
        }
    }

    pub(super) fn styled(self, body_style: Style) -> Self {
        Self { body_style, ..self }
    }

    /// Appends the paragraph with a line break.
    pub(super) fn write(&self, out: &mut String, screen: &Screen) {
        let body = screen.shorten(&text::clean(self.body));
        let available_width = |before: usize| {
            screen
                .width
                .map_or(usize::MAX, |width| width.saturating_sub(before).max(1))
        };
        let lines = text::wrap(
            &body,
            available_width(text::width(self.prefix)),
            available_width(self.indent),
        );
        for (index, line) in lines.iter().enumerate() {
            if index == 0 {
                out.push_str(&paint(self.prefix_style, self.prefix, screen.colour));
            } else {
                out.extend(std::iter::repeat_n(' ', self.indent));
            }
            out.push_str(&paint(self.body_style, line, screen.colour));
            out.push('\n');
        }
    }
}

/// Appends a command on its own line. Never wrapped or cut, so that it can be copied.
pub(super) fn command(out: &mut String, indent: usize, command: &str, screen: &Screen) {
    out.extend(std::iter::repeat_n(' ', indent));
    out.push_str(&paint(COMMAND, &text::clean(command), screen.colour));
    out.push('\n');
}

/// Appends a command behind its label, or below it if both do not fit on a line.
pub(super) fn labelled_command(out: &mut String, label: &str, line: &str, screen: &Screen) {
    let label = format!("  {}  ", text::clean(label));
    let fits = screen
        .width
        .is_none_or(|width| text::width(&label) + text::width(line) <= width);
    out.push_str(&paint(
        DIM,
        if fits { &label } else { label.trim_end() },
        screen.colour,
    ));
    if !fits {
        out.push('\n');
    }
    command(out, if fits { 0 } else { 4 }, line, screen);
}
