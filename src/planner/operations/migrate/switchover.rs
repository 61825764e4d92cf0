//! The switchover that precedes the migration of a primary, or of the primary of a shard.

use super::Migrate;
use crate::analyze::facts::Row;
use crate::model::{Overrides, PodName, Rule};
use crate::phrase::{Text, kubectl, text};
use crate::planner::Situation;
use crate::planner::operations::promote::{Promote, successors};
use crate::planner::parts::fixed_primary::why_primary_stays;
use crate::planner::parts::members::replicas_of;
use crate::planner::parts::stop::{Moment, Stop, may_stop};

impl Migrate {
    /// The request for the switchover from a member.
    pub fn switchover(&self, from: &PodName) -> Promote {
        Promote {
            expected: Some(from.clone()),
            overrides: self.overrides.clone(),
            ..Promote::default()
        }
    }
}

/// The member that is promoted before the migration of `member`. `None` if that is no primary, or
/// if it can only be migrated as the primary.
pub fn successor(
    situation: &Situation<'_>,
    member: &PodName,
    request: &Migrate,
) -> Option<PodName> {
    if request.overrides.allows(Rule::Primary) {
        return None;
    }
    let rows = &situation.database.rows;
    let primary = rows.iter().find(|row| row.pod == *member)?;
    let node = primary.node.as_ref()?;
    // An elected leader has no replicas of its own, and moves without a switchover.
    replicas_of(situation, primary).next()?;

    let switchover = request.switchover(member);
    let found = successors(situation, primary, &switchover, Some(node), None).ok()?;
    let best = found.into_iter().find(|candidate| {
        candidate.is_eligible() && is_dispensable(situation, &candidate.row, &request.overrides)
    });
    Some(best?.row.pod)
}

/// Whether the primary can do without `replica`. The migrated member takes its place, so a
/// switchover is in vain otherwise.
fn is_dispensable(situation: &Situation<'_>, replica: &Row, overrides: &Overrides) -> bool {
    let objections = may_stop(situation, replica, Stop::Move, Moment::Successor);
    overrides.remaining(objections).is_empty()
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
