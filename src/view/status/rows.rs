//! The status table: one row per ordinal.

use super::notes::Notes;
use super::{cells, is_only_member, knows_engine};
use crate::analyze::facts::{Row, RowClaim};
use crate::analyze::report::Report;
use crate::model::{Known, NodeName, Sessions, VolumeName};
use crate::view::table::{self, Cell, Column, OPTIONAL_RANK};
use crate::view::{Layout, Screen, Width};

/// Names of pods are never cut to less than this.
const MIN_NAME_WIDTH: usize = 16;

/// A line of the table: an ordinal, or a further PVC of the ordinal above.
struct Line<'a> {
    row: &'a Row,
    claim: Option<&'a RowClaim>,
    /// Number of further PVCs that are not shown.
    more: usize,
    is_continuation: bool,
}

pub(super) fn write(
    out: &mut String,
    report: &Report,
    notes: &Notes,
    layout: Layout,
    screen: &Screen,
) {
    let lines = lines(&report.rows, layout.width);
    let builder = ColumnBuilder {
        report,
        notes,
        lines: &lines,
    };
    let mut columns = match layout.width {
        Width::Default => builder.default_columns(),
        Width::Wide => builder.wide_columns(),
    };
    // Scripts count columns: without headers, the columns must always be the same.
    let max_width = layout
        .available_width(screen)
        .filter(|_| !layout.no_headers);
    if !layout.no_headers {
        columns.retain(|column| column.rank == 0 || column.is_filled());
    }
    if is_only_member(report, layout) {
        columns.retain(|column| column.title != "SAFE");
    }
    if layout.width == Width::Default && max_width.is_none() {
        columns.retain(|column| column.title != "PV");
    }
    // The role is more important than the beginning of a long name, which the headline has.
    if let Some(width) = max_width {
        columns[0].abbreviate((width * 2 / 5).max(MIN_NAME_WIDTH), screen);
        // Such a name of a PVC would push out its usage and its size, and then go itself.
        for column in &mut columns {
            if column.title == "PVC" && column.width() > width * 3 / 5 {
                column.rank = u8::MAX;
            }
        }
    }
    table::fit(&mut columns, max_width);
    table::write(out, &columns, !layout.no_headers, max_width, screen);
}

fn lines(rows: &[Row], width: Width) -> Vec<Line<'_>> {
    let mut lines = Vec::with_capacity(rows.len());
    for row in rows {
        let further = row.claims.iter().skip(1);
        let more = if width == Width::Default {
            further.len()
        } else {
            0
        };
        lines.push(Line {
            row,
            claim: shown_claim(row, width),
            more,
            is_continuation: false,
        });
        if width == Width::Wide {
            lines.extend(further.map(|claim| Line {
                row,
                claim: Some(claim),
                more: 0,
                is_continuation: true,
            }));
        }
    }
    lines
}

/// The PVC to show for an ordinal: the first that is not bound, else the first.
fn shown_claim(row: &Row, width: Width) -> Option<&RowClaim> {
    let unbound = row
        .claims
        .iter()
        .find(|claim| claim.phase != "Bound" && width == Width::Default);
    unbound.or(row.claims.first())
}

struct ColumnBuilder<'a> {
    report: &'a Report,
    notes: &'a Notes<'a>,
    lines: &'a [Line<'a>],
}

impl<'a> ColumnBuilder<'a> {
    /// A column with values of the ordinal.
    fn row_column(&self, title: &'static str, rank: u8, cell: impl Fn(&'a Row) -> Cell) -> Column {
        let cells = self.lines.iter().map(|line| {
            if line.is_continuation {
                Cell::blank()
            } else {
                cell(line.row)
            }
        });
        Column {
            title,
            rank,
            cells: cells.collect(),
        }
    }

    /// A column with values of a PVC.
    fn claim_column(
        &self,
        title: &'static str,
        rank: u8,
        cell: impl Fn(&RowClaim) -> Cell,
    ) -> Column {
        let cells = self
            .lines
            .iter()
            .map(|line| line.claim.map_or_else(Cell::none, &cell));
        Column {
            title,
            rank,
            cells: cells.collect(),
        }
    }

    fn default_columns(&self) -> Vec<Column> {
        let mut columns = self.pod_columns();
        columns.extend([
            self.role(),
            self.share(),
            self.lag(),
            self.sessions(cells::sessions),
            self.claim(),
            self.claim_column(self.usage_title(), 8, cells::used),
            self.claim_column("SIZE", OPTIONAL_RANK, cells::size),
            self.node(),
            self.zone(),
            self.volume(),
            self.safe(),
        ]);
        columns
    }

    fn wide_columns(&self) -> Vec<Column> {
        let mut columns = self.pod_columns();
        columns.extend([
            self.role(),
            self.share(),
            self.lag(),
            self.row_column("POSITION", 1, |row| cells::or_none(row.position.as_deref())),
            self.row_column("TIMELINE", 1, |row| {
                cells::or_none(row.timeline.map(|timeline| timeline.to_string()).as_deref())
            }),
            self.sessions(cells::sessions_wide),
            self.claim(),
            self.claim_column("CLASS", 1, |claim| cells::or_none(claim.class.as_deref())),
            self.claim_column("ACCESS", 1, |claim| {
                cells::or_none(Some(&claim.access_modes))
            }),
            self.claim_column("RECLAIM", 1, |claim| {
                cells::or_none(claim.reclaim_policy.as_deref())
            }),
            self.claim_column(self.usage_title(), 8, cells::used_in_bytes),
            self.claim_column("SIZE", OPTIONAL_RANK, cells::size),
            self.volume(),
            self.node(),
            self.zone(),
            self.row_column("IP", 1, |row| cells::or_none(row.ip.as_deref())),
            self.row_column("DNS", 1, |row| cells::or_none(row.dns.as_deref())),
            self.row_column("REVISION", 1, |row| cells::or_none(row.revision.as_deref())),
            self.row_column("RESTARTS", 1, |row| {
                row.restarts
                    .map_or_else(Cell::none, |count| Cell::new(count.to_string()))
            }),
            self.safe(),
        ]);
        columns
    }

    fn pod_columns(&self) -> Vec<Column> {
        vec![
            self.row_column("POD", 0, |row| Cell::new(row.pod.as_str())),
            self.row_column("READY", 0, |row| {
                cells::ready(row, &self.notes.state_marker(row))
            }),
        ]
    }

    /// A file system is slightly smaller than its PVC. A larger one is the disk of the node.
    fn usage_title(&self) -> &'static str {
        let mut claims = self.report.rows.iter().flat_map(|row| &row.claims);
        let is_shared = claims.any(|claim| {
            let sizes = claim.file_system_bytes.zip(claim.size_bytes);
            sizes.is_some_and(|(file_system, size)| file_system > size.saturating_add(size / 10))
        });
        if is_shared { "DISK" } else { "USED" }
    }

    fn safe(&self) -> Column {
        self.row_column("SAFE", 0, |row| {
            cells::safe(row, &self.notes.safe_marker(row))
        })
    }

    fn role(&self) -> Column {
        self.row_column("ROLE", 2, |row| cells::role(row, knows_engine(self.report)))
    }

    fn share(&self) -> Column {
        self.row_column("SHARE", 4, |row| cells::or_none(row.share.as_deref()))
    }

    fn lag(&self) -> Column {
        self.row_column("LAG", 3, |row| cells::lag(row, knows_engine(self.report)))
    }

    fn sessions(&self, write: fn(Sessions) -> String) -> Column {
        self.row_column("SESSIONS", 7, |row| match &row.sessions {
            Known::Value(sessions) => Cell::new(write(*sessions)),
            Known::Unknown(_) if knows_engine(self.report) => Cell::unknown(),
            Known::Unknown(_) => Cell::none(),
        })
    }

    /// A PVC's name follows from the pod's name. Its column is more important only if a PVC is not
    /// bound.
    fn claim(&self) -> Column {
        let unbound = self
            .report
            .rows
            .iter()
            .flat_map(|row| &row.claims)
            .any(|claim| claim.phase != "Bound");
        let cells = self.lines.iter().map(|line| {
            line.claim
                .map_or_else(Cell::none, |claim| cells::claim(claim, line.more))
        });
        Column {
            title: "PVC",
            rank: if unbound { 3 } else { 6 },
            cells: cells.collect(),
        }
    }

    fn node(&self) -> Column {
        self.row_column("NODE", 5, |row| {
            cells::or_none(row.node.as_ref().map(NodeName::as_str))
        })
    }

    fn zone(&self) -> Column {
        self.row_column("ZONE", OPTIONAL_RANK + 1, |row| {
            cells::or_none(row.zone.as_deref())
        })
    }

    fn volume(&self) -> Column {
        self.claim_column("PV", OPTIONAL_RANK + 2, |claim| {
            cells::or_none(claim.volume.as_ref().map(VolumeName::as_str))
        })
    }
}
