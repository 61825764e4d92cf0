//! The screen of one database: verdict, details, table, notes, and last the causes with what to
//! type.

mod cells;
mod findings;
mod head;
mod notes;
mod orphaned;
mod rows;

use super::paragraph::Paragraph;
use super::style::DIM;
use super::{Layout, Screen, Width, text};
use crate::analyze::report::Report;
use crate::engines;
use notes::Notes;

/// What a screen leaves out in order to fit its terminal. Each includes the earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Omit {
    Nothing,
    /// The lines about storage, network and rollout; with a problem, also why a pod is not safe to
    /// stop.
    Details,
    /// The evidence and the commands of notes, and the table of orphaned PVCs.
    Explanations,
    /// All but the verdict, the table, a running change and the causes.
    Notes,
    /// What follows from a cause.
    Consequences,
    /// Warnings of risks, while something is broken.
    Risks,
    /// All but the first line of warnings, while something is critical.
    Warnings,
    /// The commands of later options that take several lines.
    LongCommands,
    /// All but the first line of later problems, unless they have a cure of their own.
    LaterProblems,
}

/// Writes the screen of one database, from the reports of its StatefulSets.
pub fn render(sets: &[Report], layout: Layout, screen: &Screen) -> String {
    let report = &*Report::of_database(sets);
    if layout.no_headers {
        let mut out = String::new();
        rows::write(&mut out, report, &Notes::default(), layout, screen);
        return out;
    }
    // If the table does not fit, the user scrolls anyway.
    let size = screen
        .width
        .zip(screen.height)
        .filter(|(_, rows)| layout.width == Width::Default && report.rows.len() < *rows);
    let fits = |omit: &Omit| {
        size.is_none_or(|(columns, rows)| {
            let plain = draw(
                report,
                sets,
                *omit,
                layout,
                &Screen {
                    colour: false,
                    ..screen.clone()
                },
            );
            // The prompt takes a row.
            plain
                .lines()
                .map(|line| text::rows(line, columns))
                .sum::<usize>()
                < rows
        })
    };
    let omit = [
        Omit::Nothing,
        Omit::Details,
        Omit::Explanations,
        Omit::Notes,
        Omit::Consequences,
        Omit::Risks,
        Omit::Warnings,
        Omit::LongCommands,
    ]
    .into_iter()
    .find(fits);
    draw(
        report,
        sets,
        omit.unwrap_or(Omit::LaterProblems),
        layout,
        screen,
    )
}

/// Writes only the verdict and the table, for the end of a change.
pub fn render_state(sets: &[Report], screen: &Screen) -> String {
    let (report, mut out) = (&*Report::of_database(sets), "\n".to_owned());
    head::write_headline(&mut out, report, Omit::Nothing, Layout::default(), screen);
    rows::write(
        &mut out,
        report,
        &Notes::default(),
        Layout::default(),
        screen,
    );
    out
}

fn draw(report: &Report, sets: &[Report], omit: Omit, layout: Layout, screen: &Screen) -> String {
    let mut out = String::new();
    // During an outage or a change, nobody asks which pod is safe to stop.
    let is_calm = report.first_problem().is_none() && findings::running_change(report).is_none();
    let has_footnotes =
        omit < if is_calm { Omit::Notes } else { Omit::Details } && !is_only_member(report, layout);
    let notes = if has_footnotes {
        Notes::of(report)
    } else {
        Notes::default()
    };
    head::write_headline(&mut out, report, omit, layout, screen);
    head::write_details(&mut out, report, sets, omit, layout, screen);
    if omit > Omit::Nothing {
        let body = "shortened to fit; -o wide shows everything";
        Paragraph::new(body, 2)
            .after("  ", DIM)
            .styled(DIM)
            .write(&mut out, screen);
    }
    if !report.rows.is_empty() {
        out.push('\n');
        rows::write(&mut out, report, &notes, layout, screen);
    }
    notes.write(&mut out, layout, screen);
    if omit < Omit::Explanations {
        orphaned::write(&mut out, report, layout, screen);
    }
    findings::write(&mut out, report, omit, layout, screen);
    out
}

/// Whether roles, lag and sessions can be read.
fn knows_engine(report: &Report) -> bool {
    !engines::is_generic(&report.head.engine.engine)
}

/// Whether the screen leaves out all that compares members. Everybody knows that the only one
/// cannot stop without downtime.
fn is_only_member(report: &Report, layout: Layout) -> bool {
    report.head.replicas == 1
        && report.rows.len() == 1
        && layout.width == Width::Default
        && !layout.no_headers
}
