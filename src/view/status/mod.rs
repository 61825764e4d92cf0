//! The screen of one database: headline, causes, details, table, notes.

mod cells;
mod findings;
mod head;
mod notes;
mod orphaned;
mod rows;

use super::{Layout, Screen};
use crate::analyze::report::Report;
use crate::engines;
use crate::model::Severity;
use notes::Notes;

/// Writes the screen of one database, from the reports of its StatefulSets.
pub fn render(sets: &[Report], layout: Layout, screen: &Screen) -> String {
    let report = &*Report::of_database(sets);
    let mut out = String::new();
    let notes = Notes::of(report);
    if layout.no_headers {
        rows::write(&mut out, report, &notes, layout, screen);
        return out;
    }
    head::write_headline(&mut out, report, screen);
    if report.first_problem().is_some() {
        findings::write(&mut out, report, &[Severity::Critical, Severity::Warning], layout, screen);
        out.push('\n');
    }
    head::write_details(&mut out, report, sets, screen);
    if !report.rows.is_empty() {
        out.push('\n');
        rows::write(&mut out, report, &notes, layout, screen);
    }
    notes.write(&mut out, screen);
    orphaned::write(&mut out, report, layout, screen);
    findings::write(&mut out, report, &[Severity::Note], layout, screen);
    out
}

/// Whether roles, lag and sessions can be read.
fn knows_engine(report: &Report) -> bool {
    !engines::is_generic(&report.head.engine.engine)
}
