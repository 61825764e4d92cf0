//! The switchover that precedes the migration of a primary, or of the primary of a shard.

use super::Migrate;
use crate::analyze::facts::Row;
use crate::model::{Overrides, PodName, Rule};
use crate::phrase::{Text, kubectl, text};
use crate::planner::promote::why_primary_stays;
use crate::planner::restart::replicas_of;
use crate::planner::{Candidate, Promote, Situation, candidates};

/// The best candidate of `switchover` on another node than `member`. `None` if that member is no
/// primary, or if it is migrated as the primary.
pub fn successor(
    situation: &Situation<'_>,
    member: &PodName,
    request: &Migrate,
    switchover: &Promote,
) -> Option<PodName> {
    if request.overrides.allows(Rule::Primary) {
        return None;
    }
    let rows = &situation.database.rows;
    let primary = rows.iter().find(|row| row.pod == *member)?;
    let node = primary.node.as_ref()?;

    let mut found = candidates(situation, switchover).ok()?;
    found.retain(|candidate| {
        replicas_of(situation, primary).any(|replica| replica.pod == candidate.row.pod)
    });
    // After the switchover, the member would be the last replica, which is not safe to stop.
    if found.len() < 2 && !request.overrides.allows(Rule::LastReplica) {
        return None;
    }

    let is_elsewhere =
        |candidate: &Candidate| candidate.row.node.as_ref().is_some_and(|own| own != node);
    let best = found
        .into_iter()
        .find(|candidate| candidate.is_eligible() && is_elsewhere(candidate))?;
    Some(best.row.pod)
}

/// The fix for a primary that has no [`successor`].
pub(super) fn hint(situation: &Situation<'_>, primary: &Row) -> Text {
    if let Some(why) = why_primary_stays(situation, &primary.pod, &Overrides::default()) {
        return text!("a switchover is not possible: {why}");
    }
    // Only the candidate tells `promote` which shard is meant.
    let command = match replicas_of(situation, primary).next() {
        Some(replica) if situation.is_sharded() => kubectl(
            "stateful promote {} --dry-run -n {}",
            &[&replica.pod, situation.namespace()],
        ),
        Some(_) | None => situation.command("promote", " --dry-run"),
    };
    text!("{} shows whether a switchover is possible", command)
}
