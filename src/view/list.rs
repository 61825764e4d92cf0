//! Many databases, a line each.

use std::fmt::Write as _;

use super::paragraph::Paragraph;
use super::style::{BAD, CRITICAL, DIM, GOOD, PLAIN, WARNING, paint};
use super::table::{self, Cell, Column};
use super::{Layout, Screen, text};
use crate::analyze::facts::{Row, Safe, is_peer_cluster};
use crate::analyze::report::Report;
use crate::model::{Known, Namespace, PodName, Role, Severity, WorkloadName};
use crate::phrase;

/// The list's line for one StatefulSet, so that its report can be dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    namespace: Namespace,
    name: WorkloadName,
    ready: String,
    is_ready: bool,
    primary: Primary,
    lag: WorstLag,
    claims: Option<(usize, usize)>,
    orphaned: usize,
    safe: Option<SafeCount>,
    findings: Findings,
}

/// Whether lines show their namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Namespaces {
    /// For several namespaces (`-A`).
    Shown,
    /// For a single namespace.
    Hidden,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Primary {
    Unknown,
    /// All members are peers.
    NotApplicable,
    Missing,
    Named(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WorstLag {
    NotApplicable,
    Bytes { bytes: u64, some_unknown: bool },
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SafeCount {
    safe: usize,
    unknown: usize,
    rows: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Findings {
    critical: usize,
    warnings: usize,
    notes: usize,
    worst: Option<String>,
}

impl Line {
    /// Makes the line of a report.
    pub fn of(report: &Report) -> Self {
        let head = &report.head;
        let claims: Vec<_> = report.rows.iter().flat_map(|row| &row.claims).collect();
        let bound = claims.iter().filter(|claim| claim.phase == "Bound").count();
        Self {
            namespace: head.namespace.clone(),
            name: head.name.clone(),
            ready: head.readiness(),
            is_ready: head.is_ready(),
            primary: primary(report),
            lag: worst_lag(&report.rows),
            claims: (!claims.is_empty() && claims.iter().all(|claim| claim.phase != "Unknown"))
                .then_some((bound, claims.len())),
            orphaned: report.orphaned_claims.len(),
            safe: safe_count(&report.rows),
            findings: findings(report),
        }
    }

    /// The severity of the worst finding.
    fn worst(&self) -> Option<Severity> {
        let Findings {
            critical,
            warnings,
            notes,
            ..
        } = self.findings;
        [
            (critical, Severity::Critical),
            (warnings, Severity::Warning),
            (notes, Severity::Note),
        ]
        .into_iter()
        .find_map(|(count, severity)| (count > 0).then_some(severity))
    }
}

fn primary(report: &Report) -> Primary {
    if is_peer_cluster(&report.rows) {
        return Primary::NotApplicable;
    }
    let Some(primaries) = report.head.primaries.value() else {
        return Primary::Unknown;
    };
    let names: Vec<&str> = primaries.iter().map(PodName::as_str).collect();
    let leader = report
        .rows
        .iter()
        .find(|row| row.role == Known::Value(Role::StandbyLeader));
    match (names.is_empty(), leader) {
        (false, _) => Primary::Named(names.join(",")),
        (true, Some(leader)) => Primary::Named(leader.pod.to_string()),
        (true, None) if report.head.replicas == 0 => Primary::Unknown,
        (true, None) => Primary::Missing,
    }
}

fn worst_lag(rows: &[Row]) -> WorstLag {
    let lags: Vec<_> = rows.iter().filter_map(|row| row.lag.as_ref()).collect();
    let some_unknown = lags.iter().any(|lag| lag.bytes.value().is_none());
    match lags.iter().filter_map(|lag| lag.bytes.value()).max() {
        Some(bytes) => WorstLag::Bytes {
            bytes: *bytes,
            some_unknown,
        },
        None if some_unknown => WorstLag::Unknown,
        None => WorstLag::NotApplicable,
    }
}

fn safe_count(rows: &[Row]) -> Option<SafeCount> {
    let in_range = || rows.iter().filter(|row| row.wanted);
    let safe = in_range().filter(|row| row.safe == Safe::Yes).count();
    let unknown = in_range()
        .filter(|row| matches!(row.safe, Safe::Unknown(_)))
        .count();
    (!rows.is_empty()).then(|| SafeCount {
        safe,
        unknown,
        rows: in_range().count(),
    })
}

fn findings(report: &Report) -> Findings {
    // The StatefulSet is named in the same line.
    let named = report.head.database_subject();
    let count = |severity| {
        report
            .causes()
            .filter(|finding| finding.severity == severity)
            .count()
    };
    Findings {
        critical: count(Severity::Critical),
        warnings: count(Severity::Warning),
        notes: count(Severity::Note),
        worst: report
            .first_problem()
            .or_else(|| report.causes().find(|note| note.is_essential()))
            .map(|finding| finding.message_after(&named).to_string())
            .map(|message| text::clean(&report.head.verdict.with_alarm(&message)).into_owned()),
    }
}

/// Writes the lines and, on a terminal, a summary. Findings that do not fit into the table follow
/// it.
pub fn render(lines: &[Line], namespaces: Namespaces, layout: Layout, screen: &Screen) -> String {
    let mut columns = columns(lines, namespaces);
    if !layout.no_headers {
        columns.retain(|column| column.rank == 0 || column.is_filled());
    }
    let max_width = layout.available_width(screen);
    columns.push(findings_column(lines, Findings::count_and_worst));
    let is_too_wide = max_width.is_some_and(|max_width| table::excess(&columns, max_width) > 0);
    if let Some(max_width) = max_width.filter(|_| is_too_wide) {
        columns.pop();
        columns.push(findings_column(lines, Findings::count));
        table::fit(&mut columns, Some(max_width));
        shorten_names(&mut columns, max_width, screen);
    }
    let mut out = String::new();
    table::write(&mut out, &columns, !layout.no_headers, max_width, screen);
    if is_too_wide && !layout.no_headers {
        write_worst_findings(&mut out, lines, namespaces, screen);
    }
    if !layout.no_headers && screen.width.is_some() && lines.len() > 1 {
        out.push('\n');
        out.push_str(&paint(DIM, &total(lines), screen.colour));
        out.push('\n');
    }
    out
}

/// The findings of at most this many databases follow the table.
const MAX_FINDINGS: usize = 6;
/// Names are not cut to fewer columns than this.
const MIN_NAME_WIDTH: usize = 12;

/// Writes the worst finding of each database, the critical ones first.
fn write_worst_findings(out: &mut String, lines: &[Line], namespaces: Namespaces, screen: &Screen) {
    let mut found: Vec<_> = lines
        .iter()
        .filter_map(|line| Some((line, line.findings.worst.as_ref()?)))
        .collect();
    found.sort_by_key(|(line, _)| (line.findings.critical == 0, line.findings.warnings == 0));
    if !found.is_empty() {
        out.push('\n');
    }
    for (line, message) in found.iter().take(MAX_FINDINGS) {
        let body = &match namespaces {
            Namespaces::Shown => format!("{} in {}: {message}", line.name, line.namespace),
            Namespaces::Hidden => format!("{}: {message}", line.name),
        };
        Paragraph::new(body, 2)
            .styled(line.findings.style())
            .write(out, screen);
    }
    if found.len() > MAX_FINDINGS {
        let more = format!(
            "and {} more; -o wide shows all\n",
            found.len() - MAX_FINDINGS
        );
        out.push_str(&more);
    }
}

/// Shortens namespaces and names if the table is still too wide.
fn shorten_names(columns: &mut [Column], max_width: usize, screen: &Screen) {
    for title in ["NAMESPACE", "NAME"] {
        let excess = table::excess(columns, max_width);
        if let Some(column) = columns.iter_mut().find(|column| column.title == title) {
            column.cut_middle(
                column.width().saturating_sub(excess).max(MIN_NAME_WIDTH),
                screen,
            );
        }
    }
}

fn findings_column(lines: &[Line], text: fn(&Findings) -> String) -> Column {
    let cell = |line: &Line| match line.worst() {
        Some(_) => Cell::styled(text(&line.findings), line.findings.style()),
        None => Cell::none(),
    };
    Column {
        title: "FINDINGS",
        rank: 0,
        cells: lines.iter().map(cell).collect(),
    }
}

fn columns(lines: &[Line], namespaces: Namespaces) -> Vec<Column> {
    let column = |title, rank, cell: fn(&Line) -> Cell| Column {
        title,
        rank,
        cells: lines.iter().map(cell).collect(),
    };
    let mut columns = Vec::new();
    if namespaces == Namespaces::Shown {
        columns.push(column("NAMESPACE", 0, |line| {
            Cell::new(line.namespace.as_str())
        }));
    }
    columns.extend([
        column("NAME", 0, |line| Cell::new(line.name.as_str())),
        column("READY", 0, |line| {
            Cell::styled(&line.ready, if line.is_ready { PLAIN } else { BAD })
        }),
        column("PRIMARY", 2, |line| match &line.primary {
            Primary::Unknown | Primary::NotApplicable => Cell::none(),
            Primary::Missing => Cell::styled("NONE", BAD),
            Primary::Named(name) => Cell::new(name),
        }),
        column("LAG", 3, |line| match line.lag {
            WorstLag::NotApplicable => Cell::none(),
            WorstLag::Bytes {
                bytes,
                some_unknown: false,
            } => Cell::new(phrase::bytes(bytes)),
            WorstLag::Bytes {
                bytes,
                some_unknown: true,
            } => Cell::new(format!("{} ?", phrase::bytes(bytes))),
            WorstLag::Unknown => Cell::unknown(),
        }),
        column("PVCS", 4, |line| match line.claims {
            None => Cell::none(),
            Some((bound, all)) => Cell::styled(
                format!("{bound}/{all}"),
                if bound < all { BAD } else { PLAIN },
            ),
        }),
        column("ORPHANED", 5, |line| match line.orphaned {
            0 => Cell::none(),
            some => Cell::styled(some.to_string(), WARNING),
        }),
        column("SAFE", 1, safe_cell),
    ]);
    columns
}

fn safe_cell(line: &Line) -> Cell {
    match line.safe {
        None => Cell::none(),
        Some(SafeCount {
            safe: 0, unknown, ..
        }) if unknown > 0 => Cell::unknown(),
        Some(SafeCount { safe: 0, .. }) => Cell::styled("none", WARNING),
        Some(SafeCount { safe, rows, .. }) if safe == rows => Cell::styled("any", GOOD),
        Some(SafeCount { safe, rows, .. }) => Cell::new(format!("{safe}/{rows}")),
    }
}

impl Findings {
    fn count(&self) -> String {
        let kinds = [
            (self.critical, "critical"),
            (self.warnings, "warning"),
            (self.notes, "note"),
        ];
        let (count, noun) = kinds
            .into_iter()
            .find(|(count, _)| *count > 0)
            .unwrap_or((0, ""));
        match noun {
            "critical" => format!("{count} critical"),
            noun => phrase::count(count, noun),
        }
    }

    fn count_and_worst(&self) -> String {
        self.worst.as_ref().map_or_else(
            || self.count(),
            |worst| format!("{}: {worst}", self.count()),
        )
    }

    fn style(&self) -> anstyle::Style {
        match (self.critical, self.warnings) {
            (0, 0) => DIM,
            (0, _) => WARNING,
            _ => CRITICAL,
        }
    }
}

fn total(lines: &[Line]) -> String {
    let with = |severity| {
        lines
            .iter()
            .filter(|line| line.worst() == Some(severity))
            .count()
    };
    let mut total = phrase::count(lines.len(), "StatefulSet");
    let (critical, warned) = (with(Severity::Critical), with(Severity::Warning));
    match (critical, warned) {
        (0, 0) => total.push_str(", no warnings"),
        (0, warned) => _ = write!(total, ", {warned} with warnings"),
        (critical, 0) => _ = write!(total, ", {critical} critical"),
        (critical, warned) => _ = write!(total, ", {critical} critical, {warned} with warnings"),
    }
    total
}
