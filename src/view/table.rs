//! A table that leaves out less important columns if it does not fit.

use std::collections::HashSet;

use anstyle::Style;
use comfy_table::{ContentArrangement, Table as Layouter, presets};
use itertools::Itertools;

use super::style::{DIM, PLAIN, paint};
use super::{Screen, text};

/// Blanks between columns, as in kubectl.
const GAP: usize = 3;
/// Blanks between columns if one would have to be left out otherwise.
const NARROW_GAP: usize = 2;

/// Columns from this rank on are optional.
pub(super) const OPTIONAL_RANK: u8 = 9;

/// The longest text of a cell, in characters. Every other row is padded to the same width.
const MAX_CELL_CHARS: usize = 1000;

/// How many ways to cut the names of a column are tried: all ways for names of 63 characters.
const MAX_CUTS: usize = 2000;

/// A cell with cleaned text.
pub(super) struct Cell {
    text: String,
    style: Style,
    has_value: bool,
}

impl Cell {
    /// A cell; the text may come from a cluster.
    pub(super) fn new(content: impl AsRef<str>) -> Self {
        Self::styled(content, PLAIN)
    }

    pub(super) fn styled(content: impl AsRef<str>, style: Style) -> Self {
        let cleaned = text::clean(content.as_ref());
        Self {
            text: text::cut_after(&cleaned, MAX_CELL_CHARS, MAX_CELL_CHARS, false),
            style,
            has_value: true,
        }
    }

    /// A value that does not apply.
    pub(super) fn none() -> Self {
        Self::placeholder("-")
    }

    /// An unknown value. A column of only these is left out: the head lines have the reason.
    pub(super) fn unknown() -> Self {
        Self::placeholder("unknown")
    }

    /// An empty cell on a continuation line.
    pub(super) fn blank() -> Self {
        Self::placeholder("")
    }

    fn placeholder(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            style: DIM,
            has_value: false,
        }
    }
}

pub(super) struct Column {
    /// The header.
    pub(super) title: &'static str,
    /// Columns with the highest rank are left out first, those with rank 0 never.
    pub(super) rank: u8,
    /// The cells, from top to bottom.
    pub(super) cells: Vec<Cell>,
}

impl Column {
    /// Whether any cell has a known value.
    pub(super) fn is_filled(&self) -> bool {
        self.cells.iter().any(|cell| cell.has_value)
    }

    /// Cuts the beginning of names that are longer than `limit`, unless they could then be
    /// confused.
    pub(super) fn abbreviate(&mut self, limit: usize, screen: &Screen) {
        let dots = if screen.unicode { "…" } else { "..." };
        let short = |cell: &Cell| {
            let excess = cell.text.chars().count().saturating_sub(limit);
            let end = cell.text.chars().skip(excess + text::width(dots));
            if excess == 0 {
                cell.text.clone()
            } else {
                dots.chars().chain(end).collect()
            }
        };
        let names: Vec<String> = self.cells.iter().map(short).collect();
        if names.iter().collect::<HashSet<_>>().len() == names.len() {
            self.cells
                .iter_mut()
                .zip(names)
                .for_each(|(cell, name)| cell.text = name);
        }
    }

    /// Cuts the middle of names that are longer than `limit`. If different names would look equal,
    /// it cuts elsewhere, or less.
    pub(super) fn cut_middle(&mut self, limit: usize, screen: &Screen) {
        let count_different = |names: &[String]| names.iter().collect::<HashSet<_>>().len();
        let full: Vec<String> = self.cells.iter().map(|cell| cell.text.clone()).collect();
        let different = count_different(&full);
        let cuts = (limit..self.width()).flat_map(|limit| {
            let mut starts: Vec<usize> = (0..limit).collect();
            starts.sort_by_key(|start| start.abs_diff(limit / 2));
            starts.into_iter().map(move |start| (limit, start))
        });
        let mut candidates = cuts.take(MAX_CUTS).map(|(limit, start)| {
            full.iter()
                .map(|name| text::cut_after(name, start, limit, screen.unicode))
                .collect::<Vec<_>>()
        });
        if let Some(names) = candidates.find(|names| count_different(names) == different) {
            self.cells
                .iter_mut()
                .zip(names)
                .for_each(|(cell, name)| cell.text = name);
        }
    }

    pub(super) fn width(&self) -> usize {
        let cells = self
            .cells
            .iter()
            .flat_map(|cell| cell.text.lines())
            .map(text::width)
            .max()
            .unwrap_or(0);
        cells.max(text::width(self.title))
    }
}

/// Leaves out the least important columns until the table fits into `width`.
///
/// Optional columns are left out first. The gaps become narrower before other columns are left out.
pub(super) fn fit(columns: &mut Vec<Column>, width: Option<usize>) {
    let Some(width) = width else { return };
    for (gap, min_rank) in [(GAP, OPTIONAL_RANK), (NARROW_GAP, 1)] {
        while required_width(columns, gap) > width {
            let ranks = (0..columns.len()).filter(|at| columns[*at].rank >= min_rank);
            let Some(least) = ranks.max_by_key(|at| columns[*at].rank) else {
                break;
            };
            columns.remove(least);
        }
    }
}

/// Like [`fit`], and then breaks the sentences in the column `title` into lines, if the table is
/// still too wide.
pub(super) fn fit_by_wrapping(columns: &mut Vec<Column>, title: &str, width: Option<usize>) {
    fit(columns, width);
    let excess = width.map_or(0, |width| excess(columns, width));
    for column in columns
        .iter_mut()
        .filter(|column| column.title == title && excess > 0)
    {
        let words = column.cells.iter().flat_map(|cell| cell.text.split(' '));
        let limit = words
            .map(text::width)
            .fold(column.width().saturating_sub(excess), usize::max);
        for cell in &mut column.cells {
            cell.text = text::wrap(&cell.text, limit, limit).join("\n");
        }
    }
}

/// By how many columns the table is wider than `width`, with narrow gaps.
pub(super) fn excess(columns: &[Column], width: usize) -> usize {
    required_width(columns, NARROW_GAP).saturating_sub(width)
}

/// Writes the table. `width` is that of the screen, if the table has to fit.
pub(super) fn write(
    out: &mut String,
    columns: &[Column],
    headers: bool,
    width: Option<usize>,
    screen: &Screen,
) {
    let mut table = Layouter::new();
    table
        .load_style(presets::NOTHING)
        .set_content_arrangement(ContentArrangement::Disabled)
        .force_no_tty();
    if headers {
        table.set_header(
            columns
                .iter()
                .map(|column| paint(DIM, column.title, screen.colour)),
        );
    }
    for at in 0..columns
        .iter()
        .map(|column| column.cells.len())
        .max()
        .unwrap_or(0)
    {
        table.add_row(columns.iter().map(|column| {
            column.cells.get(at).map_or_else(String::new, |cell| {
                cell.text
                    .lines()
                    .map(|line| paint(cell.style, line, screen.colour))
                    .join("\n")
            })
        }));
    }
    let gap = u16::try_from(gap(columns, width)).unwrap_or(u16::MAX);
    for column in table.column_iter_mut() {
        column.set_padding((0, gap));
    }
    for line in table.lines() {
        out.push_str(line.trim_end());
        out.push('\n');
    }
}

fn gap(columns: &[Column], width: Option<usize>) -> usize {
    if width.is_some_and(|width| required_width(columns, GAP) > width) {
        NARROW_GAP
    } else {
        GAP
    }
}

fn required_width(columns: &[Column], gap: usize) -> usize {
    columns
        .iter()
        .map(|column| column.width() + gap)
        .sum::<usize>()
        .saturating_sub(gap)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_that_does_not_fit_continues_in_its_column() {
        let column = |title, text| Column {
            title,
            rank: 0,
            cells: vec![Cell::new(text)],
        };
        let mut columns = vec![
            column("ACTION", "switch over to orders-1, stop"),
            column("CLIENTS", "reconnect"),
        ];
        fit_by_wrapping(&mut columns, "ACTION", Some(26));
        let mut out = String::new();
        write(&mut out, &columns, false, Some(26), &Screen::PLAIN);
        assert_eq!(out, "switch over to   reconnect\norders-1, stop\n");
    }
}
