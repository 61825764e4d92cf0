//! Reasons against a change that needs objects outside the namespace.

use crate::model::{Gap, Objection, Resource, Rule};
use crate::phrase::Text;
use crate::plan::{ask_for_cluster_role, ask_for_volumes_role};
use crate::planner::Situation;

/// Refuses because objects could not be read.
pub(crate) fn not_read(gap: &Gap) -> Objection {
    with_role(
        Rule::NotRead.unknown(gap.to_string()),
        gap,
        ask_for_cluster_role(),
    )
}

/// Adds the request for a role as the fix, if a missing permission has caused the gap.
pub(crate) fn with_role(objection: Objection, gap: &Gap, request: Text) -> Objection {
    if gap.needs_cluster_role() {
        return objection.fix(request);
    }
    objection
}

/// Refuses unless the user can read and patch PVs.
pub(crate) fn check_volumes(situation: &Situation<'_>) -> Option<Objection> {
    if let Some(gap) = situation.snapshot.gap(Resource::Volumes) {
        let objection = Rule::NotRead.unknown(gap.to_string());
        return Some(with_role(objection, gap, ask_for_volumes_role()));
    }
    let reason = if situation.snapshot.are_volumes_read_only {
        "missing permission to patch persistentvolumes"
    } else {
        situation.snapshot.fence_denial.as_deref()?
    };
    Some(
        Rule::Volume
            .permanent(reason)
            .requirement("PVs must be bound to other PVCs")
            .fix(ask_for_volumes(situation)),
    )
}

/// The fix for a user who cannot patch PVs.
pub(crate) fn ask_for_volumes(situation: &Situation<'_>) -> Text {
    if situation.snapshot.fence_denial.is_some() {
        return "ask the owner of the admission policy to allow patches of PVs".into();
    }
    ask_for_volumes_role()
}

/// Refuses unless the user can give a member other volumes, and see which nodes can use them.
pub(crate) fn check_rebinding(situation: &Situation<'_>) -> Option<Objection> {
    if let Some(objection) = check_volumes(situation) {
        return Some(objection);
    }
    [Resource::Claims, Resource::Nodes]
        .into_iter()
        .find_map(|kind| situation.snapshot.gap(kind))
        .map(not_read)
}
