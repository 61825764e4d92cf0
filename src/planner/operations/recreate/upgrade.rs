//! The notes on the upgrade that follows a recreation.

use crate::analyze::diff::{self, Kind, Prediction, SetDiff};
use crate::model::{Severity, Snapshot, Workload};
use crate::phrase::{Text, few, text};

/// A rollback applies the old manifests, of which the API server then accepts all but the
/// StatefulSet.
pub const NO_ROLLBACK: &str =
    "upgrade without an automatic rollback (--atomic, --rollback-on-failure)";

/// Says what a rollback to the old manifests would do after the recreation.
pub(super) fn rollback_note(snapshot: &Snapshot, old: &Workload, new: &Workload) -> Text {
    let lost = diff::lost_by_rollback(snapshot, old, new);
    if lost.is_empty() {
        return text!("afterwards, {NO_ROLLBACK}: it would fail on this StatefulSet");
    }
    text!(
        "afterwards, {NO_ROLLBACK}: it would cut the clients of service/{} off",
        few(&lost)
    )
}

/// What the rejected update has kept from happening so far.
pub(super) fn remaining_dangers(diffs: &[SetDiff], set: &Workload, is_renaming: bool) -> Vec<Text> {
    let remains = |finding: &&Prediction| {
        let kinds = [Kind::CannotOpenData, Kind::MembersRemoved, Kind::PvcDeleted];
        finding.severity == Severity::Critical
            && (kinds.into_iter().any(|kind| finding.is(kind))
                || finding.is(Kind::StartsEmpty) && !is_renaming)
    };
    let own = diffs.iter().filter(|diff| diff.name == set.name());
    own.flat_map(|diff| &diff.findings)
        .filter(remains)
        .map(|finding| {
            text!(
                "DO NOT upgrade yet: {}; `diff` has the details",
                finding.message
            )
        })
        .collect()
}
