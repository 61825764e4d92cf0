//! Volumes that are nearly full, in bytes or inodes.

use crate::analyze::facts::context::{ClaimContext, OrdinalContext, SetContext};
use crate::model::{Code, FileKind, Finding, Severity, Variant, VolumeUsage};
use crate::phrase;

/// Percentage from which a volume is reported.
const FULL_PERCENT: u64 = 85;

/// Percentage from which it is critical: the database is about to stop, and freeing space may need
/// space.
const CRITICAL_PERCENT: u64 = 95;

/// A volume that is full sooner is reported at any percentage.
const FULL_SOON_SECONDS: u64 = 3600;

pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    for ordinal in &context.ordinals {
        for pvc in &ordinal.claims {
            let Some(usage) = pvc.usage else { continue };
            if let Some(finding) = check_usage(ordinal, pvc, usage) {
                findings.push(with_contents(finding, usage));
            }
        }
    }
}

/// Whether so many bytes are used that the volume is reported.
pub(crate) fn is_nearly_full(usage: &VolumeUsage) -> bool {
    percent(usage.used_bytes, usage.usable_bytes()) >= Some(FULL_PERCENT)
}

/// Adds what fills the volume, unless it shares the disk of its node.
fn with_contents(finding: Finding, usage: &VolumeUsage) -> Finding {
    let (Some(largest), None) = (usage.largest, finding.variant) else {
        return finding;
    };
    let variant = match largest.kind {
        FileKind::BinaryLogs => Some(Variant::BinaryLogs),
        FileKind::RelayLogs => Some(Variant::RelayLogs),
        FileKind::Wal => Some(Variant::Wal),
        FileKind::AppendOnly => Some(Variant::AppendOnly),
        FileKind::Other => None,
    };
    let size = phrase::bytes(largest.bytes);
    finding
        .variant(variant)
        .evidence(format!("{size} are {}", largest.kind.noun()))
}

fn check_usage(
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
    usage: &VolumeUsage,
) -> Option<Finding> {
    let bytes = percent(usage.used_bytes, usage.usable_bytes())?;
    let inodes = usage
        .used_inodes
        .zip(usage.inodes)
        .and_then(|(used, all)| percent(used, all))
        .unwrap_or(0);
    if bytes.max(inodes) < FULL_PERCENT
        && usage
            .seconds_until_full
            .is_none_or(|time| time > FULL_SOON_SECONDS)
    {
        return None;
    }
    let severity = Severity::critical_if(bytes.max(inodes) >= CRITICAL_PERCENT);
    let measured = if bytes >= FULL_PERCENT || inodes < FULL_PERCENT {
        let until = usage
            .seconds_until_full
            .map_or_default(|time| format!(", full in {} at this rate", phrase::duration(time)));
        let (used, all) = (
            phrase::bytes(usage.used_bytes),
            phrase::bytes(usage.usable_bytes()),
        );
        format!(
            "{} full ({used} of {all}{until})",
            phrase::percent(usage.used_bytes, usage.usable_bytes())?
        )
    } else {
        format!("nearly out of inodes ({inodes}% used; {bytes}% of its bytes used)")
    };
    let node = ordinal.pod.and_then(|pod| pod.node.as_ref());
    Some(match (pvc.is_node_disk(), node) {
        (true, Some(node)) => Finding::new(
            severity,
            Code::VolumeFull,
            &pvc.name,
            format!("is a directory on a disk of {node} that is {measured}"),
        )
        .variant(Variant::NodeDisk)
        .why(
            "the size of the PVC is not enforced there: when the disk is full, everything on it \
             stops",
        ),
        _ => Finding::new(
            severity,
            Code::VolumeFull,
            &pvc.name,
            format!("is {measured}"),
        )
        .why(format!(
            "a database stops when it cannot write (reported from {FULL_PERCENT}%)"
        )),
    })
}

/// Rounds down, so that 100 means full. `None` for a size of 0.
fn percent(used: u64, all: u64) -> Option<u64> {
    let percent = (u128::from(used) * 100).checked_div(u128::from(all))?;
    u64::try_from(percent).ok()
}
