//! Converts the `SnapshotInfo` of an earlier report.

use serde_json::Value;

/// The format of a report that states none.
pub const UNNUMBERED: u64 = 1;

/// Gives it the shape of today's format.
pub fn convert(info: &mut Value, format: u64) {
    if format > UNNUMBERED {
        return;
    }
    let gaps = info.get_mut("gaps").and_then(Value::as_array_mut);
    for resource in gaps.into_iter().flatten() {
        let Some(resource) = resource.get_mut("resource") else {
            continue;
        };
        if *resource == "budgets" {
            *resource = "pdbs".into();
        } else if *resource == "neighbours" {
            *resource = "strandedPods".into();
        }
    }
}
