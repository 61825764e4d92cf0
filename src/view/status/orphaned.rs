//! The table of orphaned PVCs.

use super::cells;
use crate::analyze::facts::OrphanedClaim;
use crate::analyze::report::Report;
use crate::model::{NodeName, PodName, VolumeName};
use crate::view::table::{self, Cell, Column};
use crate::view::{Layout, Screen, Width};

pub(super) fn write(out: &mut String, report: &Report, layout: Layout, screen: &Screen) {
    if report.orphaned_claims.is_empty() {
        return;
    }
    let column = |title, rank, cell: fn(&OrphanedClaim) -> Cell| Column {
        title,
        rank,
        cells: report.orphaned_claims.iter().map(cell).collect(),
    };
    let mut columns = vec![
        column("ORPHANED PVC", 0, |orphan| cells::claim(&orphan.claim, 0)),
        column("USED", 3, |orphan| cells::used(&orphan.claim)),
        column("SIZE", 2, |orphan| cells::size(&orphan.claim)),
        column("NODE", 1, |orphan| {
            cells::or_none(orphan.node.as_ref().map(NodeName::as_str))
        }),
    ];
    if layout.width == Width::Wide {
        columns.extend([
            column("CLASS", 0, |orphan| {
                cells::or_none(orphan.claim.class.as_deref())
            }),
            column("ACCESS", 0, |orphan| {
                cells::or_none(Some(orphan.claim.access_modes.as_str()))
            }),
            column("RECLAIM", 0, |orphan| {
                cells::or_none(orphan.claim.reclaim_policy.as_deref())
            }),
        ]);
    }
    columns.extend([
        column("PV", 4, |orphan| {
            cells::or_none(orphan.claim.volume.as_ref().map(VolumeName::as_str))
        }),
        column("USED BY", 1, |orphan| {
            cells::or_none(orphan.used_by.as_ref().map(PodName::as_str))
        }),
    ]);
    columns.retain(Column::is_filled);
    if layout == Layout::default() && screen.width.is_none() {
        columns.retain(|column| column.title != "PV");
    }
    table::fit(&mut columns, layout.available_width(screen));
    out.push('\n');
    table::write(out, &columns, true, layout.available_width(screen), screen);
}
