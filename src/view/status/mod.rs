//! The screen of one database: headline, table, findings.

mod cells;
mod findings;
mod head;
mod notes;
mod orphaned;
mod rows;

use super::{Layout, Screen};
use crate::analyze::report::Report;
use notes::Notes;

/// Writes the screen of one database, from the reports of its StatefulSets.
#[must_use]
pub fn render(sets: &[Report], layout: Layout, screen: &Screen) -> String {
    let report = &*Report::of_database(sets);
    let mut out = String::new();
    let notes = Notes::of(report);
    if layout.no_headers {
        rows::write(&mut out, report, &notes, layout, screen);
        return out;
    }
    head::write(&mut out, report, sets, screen);
    if !report.rows.is_empty() {
        out.push('\n');
        rows::write(&mut out, report, &notes, layout, screen);
    }
    notes.write(&mut out, screen);
    orphaned::write(&mut out, report, layout, screen);
    findings::write(&mut out, report, layout, screen);
    out
}

/// Name of the engine for unrecognised databases.
const NO_ENGINE: &str = "generic";

/// Whether roles, lag and sessions can be read.
fn knows_engine(report: &Report) -> bool {
    report.head.engine.engine != NO_ENGINE
}
