//! Numbered notes below the table: one for each reason, however many rows share it.

use crate::analyze::facts::{PodState, Row, Safe};
use crate::analyze::report::Report;
use crate::model::{Command, Subject};
use crate::view::paragraph::{self, Paragraph};
use crate::view::style::DIM;
use crate::view::{Layout, Screen, Width, text};

/// The notes of one table.
#[derive(Default)]
pub(super) struct Notes<'a> {
    notes: Vec<Note<'a>>,
    /// The objects with a finding, which explains their state.
    explained: Vec<&'a Subject>,
}

#[derive(PartialEq)]
struct Note<'a> {
    why: &'a str,
    next: Option<&'a Command>,
}

impl<'a> Notes<'a> {
    /// Collects the reasons of all rows, in reading order.
    pub(super) fn of(report: &'a Report) -> Self {
        let explained = report
            .findings
            .iter()
            .flat_map(|one| one.others.iter().chain([&one.subject]))
            .collect();
        let mut gathered = Self {
            notes: Vec::new(),
            explained,
        };
        for row in &report.rows {
            for note in gathered
                .state_note(row)
                .into_iter()
                .chain(blocker_notes(row))
            {
                if !gathered.notes.contains(&note) {
                    gathered.notes.push(note);
                }
            }
        }
        gathered
    }

    /// The note numbers for a pod's state: ` (2)`, or nothing.
    pub(super) fn state_marker(&self, row: &'a Row) -> String {
        self.marker(self.state_note(row).into_iter())
    }

    /// The note numbers for the SAFE column: ` (1,2)`, or nothing.
    pub(super) fn safe_marker(&self, row: &'a Row) -> String {
        self.marker(blocker_notes(row))
    }

    fn state_note(&self, row: &'a Row) -> Option<Note<'a>> {
        let why = match &row.state {
            PodState::NotReady(why)
            | PodState::Pending(why)
            | PodState::Failed(why)
            | PodState::Unknown(why) => why.as_str(),
            PodState::Ready | PodState::Terminating | PodState::Missing => "",
        };
        let explained = why.is_empty()
            || self
                .explained
                .iter()
                .any(|subject| subject.is_pod(&row.pod));
        (!explained).then_some(Note { why, next: None })
    }

    fn marker(&self, notes: impl Iterator<Item = Note<'a>>) -> String {
        let mut numbers: Vec<usize> = notes
            .filter_map(|note| self.notes.iter().position(|known| *known == note))
            .map(|at| at + 1)
            .collect();
        numbers.sort_unstable();
        numbers.dedup();
        let numbers: Vec<String> = numbers.iter().map(usize::to_string).collect();
        if numbers.is_empty() {
            String::new()
        } else {
            format!(" ({})", numbers.join(","))
        }
    }

    pub(super) fn write(&self, out: &mut String, layout: Layout, screen: &Screen) {
        if !self.notes.is_empty() {
            out.push('\n');
        }
        for (at, note) in self.notes.iter().enumerate() {
            let prefix = format!("({}) ", at + 1);
            let indent = text::width(&prefix);
            Paragraph::new(note.why, indent)
                .after(&prefix, DIM)
                .write(out, screen);
            // Below a healthy database, a command reads as advice.
            if let Some(next) = note.next.filter(|_| layout.width == Width::Wide) {
                paragraph::command(out, indent, &next.line().render(&screen.flags), screen);
            }
        }
    }
}

fn blocker_notes(row: &Row) -> impl Iterator<Item = Note<'_>> {
    let blockers = match &row.safe {
        Safe::Yes => [].as_slice(),
        Safe::No(blockers) | Safe::Unknown(blockers) => blockers.as_slice(),
    };
    blockers.iter().map(|blocker| Note {
        why: &blocker.reason,
        next: blocker.next.as_deref(),
    })
}
