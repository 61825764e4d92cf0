//! Shows one screen after another: in place on a terminal, else below each other.
//!
//! Uses neither the alternative screen nor a hidden cursor: however the program ends, the last
//! screen stays visible and nothing has to be restored.

use std::fmt::Write as _;
use std::io;

use super::{Ui, Written};
use crate::phrase;
use crate::view::text;

const HOME: &str = "\x1b[H";
const CLEAR_TO_END_OF_LINE: &str = "\x1b[K";
const CLEAR_BELOW: &str = "\x1b[J";
/// Terminals that support it update the screen atomically between the two; others ignore them.
const BEGIN_FRAME: &str = "\x1b[?2026h";
const END_FRAME: &str = "\x1b[?2026l";

/// Shows one screen after another.
pub struct Redraw<'a> {
    ui: &'a Ui,
    began: bool,
    /// The last screen, if it was cut.
    cut: Option<String>,
}

impl<'a> Redraw<'a> {
    pub(super) fn new(ui: &'a Ui) -> Self {
        Self {
            ui,
            began: false,
            cut: None,
        }
    }

    /// Shows a screen. Without a terminal, `stamp` separates it from the one before.
    pub fn draw(&mut self, screen: &str, stamp: &str) -> io::Result<Written> {
        let Some((columns, rows)) = self.ui.size.now() else {
            return self.append(screen, stamp);
        };
        let mut frame = String::with_capacity(screen.len() + 256);
        if !self.began {
            // Moves the previous contents into the terminal's history instead of overwriting them.
            frame.extend(std::iter::repeat_n('\n', rows));
        }
        self.began = true;
        frame.push_str(BEGIN_FRAME);
        frame.push_str(HOME);
        let (shown, hidden) = visible_lines(screen, columns, rows);
        for line in &shown {
            _ = writeln!(frame, "{line}{CLEAR_TO_END_OF_LINE}");
        }
        if hidden > 0 {
            _ = write!(
                frame,
                "... {} hidden: enlarge the window{CLEAR_TO_END_OF_LINE}",
                phrase::count(hidden, "line")
            );
        }
        frame.push_str(CLEAR_BELOW);
        frame.push_str(END_FRAME);
        self.cut = (hidden > 0).then(|| screen.to_owned());
        self.ui.print(&frame)
    }

    fn append(&mut self, screen: &str, stamp: &str) -> io::Result<Written> {
        let gap = if self.began { "\n" } else { "" };
        self.began = true;
        self.ui
            .print(&format!("{gap}--- {}\n{screen}", text::clean(stamp)))
    }
}

impl Drop for Redraw<'_> {
    fn drop(&mut self) {
        if let Some(screen) = self.cut.take() {
            // Shows the last screen completely: it may scroll now.
            let _ = self.ui.print(&format!("{HOME}{CLEAR_BELOW}{screen}"));
        }
    }
}

/// The lines that fit above the cursor's row, and the number of hidden lines.
fn visible_lines(screen: &str, columns: usize, rows: usize) -> (Vec<&str>, usize) {
    let lines: Vec<&str> = screen.lines().collect();
    let max_width = rows.saturating_sub(1).max(1);
    let mut used = 0;
    for (at, line) in lines.iter().enumerate() {
        used += text::rows(&anstream::adapter::strip_str(line).to_string(), columns);
        if used > max_width {
            return (lines[..at].to_vec(), lines.len() - at);
        }
    }
    (lines, 0)
}
