//! Findings about PVs that share their directory or disk, or would share it with a new PVC.

use crate::analyze::facts::context::{ClaimContext, DatabaseContext, SetContext};
use crate::analyze::facts::shared_files::{Overlap, Sharing};
use crate::model::{Code, Finding, Severity, Volume};

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    sharings: &[Sharing<'_>],
    findings: &mut Vec<Finding>,
) {
    for ordinal in &context.ordinals {
        for (_, name) in context.workload.claims_of(&ordinal.name) {
            if let Some(pvc) = ordinal.claims.iter().find(|pvc| pvc.name.0 == name) {
                findings.extend(
                    check_shared(context, pvc, sharings).or_else(|| check_name(database, pvc)),
                );
            }
        }
    }
}

fn check_shared(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    sharings: &[Sharing<'_>],
) -> Option<Finding> {
    let volume = pvc.volume?;
    // A reinstallation that finds its directory again leaves such a PV behind.
    let is_inert = |other: &Volume| other.phase == "Released" && other.reclaim_policy == "Retain";
    let others = context.index.volumes_at(&volume.location);
    let other = others
        .iter()
        .find(|other| volume.shares_location_with(other) && !is_inert(other))?;

    let is_of_both =
        |one: &&Sharing<'_>| one.own.volume == Some(volume) && one.other.volume == Some(other);
    let mut overlaps = sharings.iter().filter(is_of_both).peekable();
    let are_apart = overlaps.peek().is_some() && overlaps.all(|one| one.overlap == Overlap::Apart);
    let why = if are_apart {
        "their pods write different files, but deleting either PVC may erase both"
    } else {
        "two servers corrupt each other's files, and deleting either PVC may erase both"
    };
    // A hand-written PV may be meant for that, for example to read backups.
    let severity = if volume.is_static || other.is_static || are_apart {
        Severity::Warning
    } else {
        Severity::Critical
    };
    let predicate = format!("has the same location as pv/{}", other.meta.name);
    Some(
        Finding::new(severity, Code::VolumeLocationShared, volume, predicate)
            .qualifier(&pvc.name)
            .evidence(&volume.location)
            .why(why),
    )
}

fn check_name(database: &DatabaseContext<'_>, pvc: &ClaimContext<'_>) -> Option<Finding> {
    if !pvc.claim?.is_exchanged {
        return None;
    }

    let volume = pvc.volume?;
    let mut claims = database.ordinals().flat_map(|ordinal| &ordinal.claims);
    let other = claims
        .find(|other| other.name != pvc.name && volume.is_named_after(other.name.as_str()))?;
    let predicate = format!("has the directory of pvc/{}", other.name);
    Some(
        Finding::new(
            Severity::Warning,
            Code::VolumeDirectoryExchanged,
            volume,
            predicate,
        )
        .qualifier(&pvc.name)
        .why("do not delete that PVC: a new one of its name would get this directory too"),
    )
}
