//! Turns reports and plans into text. No I/O: the result depends only on the values and the
//! [`Screen`].
//!
//! ```text
//! Report -> status  one StatefulSet: headline, head lines, table, notes, findings
//!        -> list    many StatefulSets, a line each
//!        -> json    everything, for scripts
//! ```
//!
//! Strings from a cluster must pass [`text::clean`] before they reach a terminal. Cells and
//! paragraphs call it themselves.

pub mod candidates;
pub mod diff;
mod difference;
pub mod drain;
pub mod event;
pub mod foreign;
pub mod history;
pub mod json;
pub mod list;
mod names;
mod paragraph;
mod phases;
pub mod plan;
pub mod prometheus;
pub mod record;
pub mod refusal;
pub mod restart;
pub mod run_list;
pub mod status;
pub(crate) mod style;
mod table;
pub mod text;
pub mod unused;

use crate::phrase::Flags;

/// The output that a text is made for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Screen {
    /// Columns of the terminal; `None` without a terminal: then nothing is cut or wrapped.
    pub width: Option<usize>,
    /// Its rows; `None` without a terminal: a log gets everything.
    pub height: Option<usize>,
    /// Whether to use colours.
    pub colour: bool,
    /// Whether to use characters beyond ASCII.
    pub unicode: bool,
    /// The flags that suggested commands are shown with.
    pub flags: Flags,
    /// The beginning of long names, which paragraphs omit outside of commands.
    pub elided: Option<String>,
}

impl Screen {
    /// For a pipe: no width, no colours.
    pub const PLAIN: Self = Self {
        width: None,
        height: None,
        colour: false,
        unicode: true,
        flags: Flags::NONE,
        elided: None,
    };

    /// The screen on which the names of these StatefulSets, and so those of their pods and PVCs,
    /// keep only their last words. A headline must have them in full.
    fn eliding<'n>(&self, names: impl IntoIterator<Item = &'n str>) -> Self {
        Self {
            elided: names::common_beginning(names),
            ..self.clone()
        }
    }

    /// A text as its paragraph shows it.
    fn shorten(&self, text: &str) -> String {
        let dots = if self.unicode { "…" } else { "..." };
        match &self.elided {
            Some(beginning) => names::replace_in_prose(text, beginning, dots),
            None => text.to_owned(),
        }
    }
}

/// How much a table shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Width {
    /// The most important columns that fit.
    #[default]
    Default,
    /// All columns (`-o wide`).
    Wide,
}

/// The layout that the user requested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// How much a table shows.
    pub width: Width,
    /// Only the rows of the table, always with the same columns: for scripts (`--no-headers`).
    pub no_headers: bool,
}

impl Layout {
    /// The maximum width of a table, if there is one.
    fn available_width(self, screen: &Screen) -> Option<usize> {
        screen.width.filter(|_| self.width == Width::Default)
    }
}
