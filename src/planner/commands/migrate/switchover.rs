//! The switchover that precedes the migration of a primary, or of the primary of a shard.

use super::Migrate;
use crate::analyze::facts::Row;
use crate::model::{Overrides, PodName, Rule};
use crate::phrase::{Text, kubectl, text};
use crate::planner::Situation;
use crate::planner::commands::promote::{Promote, candidates};
use crate::planner::parts::fixed_primary::why_primary_stays;
use crate::planner::parts::members::replicas_of;
use crate::planner::parts::stop::{Disruption, may_stop};

/// The best candidate of `switchover`, which expects `member` as the primary.
/// `None` if that member is no primary, or if it can only be migrated as the primary.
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
    // An elected leader has no replicas of its own, and moves without a switchover.
    replicas_of(situation, primary).next()?;

    let mut found = candidates(situation, switchover).ok()?;
    found.retain(|candidate| {
        candidate.is_eligible() && is_dispensable(situation, &candidate.row, &request.overrides)
    });
    // The node is about to be cordoned, so a primary on it is the last choice.
    found.sort_by_key(|candidate| candidate.row.node.as_ref() == Some(node));
    Some(found.into_iter().next()?.row.pod)
}

/// Whether the primary can do without `replica`. The migrated member takes its place, so a
/// switchover is in vain otherwise.
fn is_dispensable(situation: &Situation<'_>, replica: &Row, overrides: &Overrides) -> bool {
    let objections = overrides.remaining(may_stop(situation, replica, Disruption::Move, false));
    !objections.iter().any(|objection| {
        matches!(
            objection.rule,
            Rule::LastReplica | Rule::SyncStandby | Rule::InSync
        )
    })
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
