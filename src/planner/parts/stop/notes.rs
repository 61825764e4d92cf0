//! What a plan says about the time in which a member is down.

use super::{has_one_replica, replicas_of_shard};
use crate::model::{Overrides, PodName, Role};
use crate::phrase::{Text, text};
use crate::planner::Situation;
use crate::planner::parts::downtime::estimate::{self, WhileDown};
use crate::planner::parts::fixed_primary::why_primary_stays;

/// What clients notice while a member is down, if no other one can serve them.
pub fn outage_note(situation: &Situation<'_>, member: &PodName) -> Option<String> {
    outage_with(situation, member, WhileDown::Nothing)
}

/// Like [`outage_note`], for a member that is down for more than its restart.
pub(crate) fn outage_with(
    situation: &Situation<'_>,
    member: &PodName,
    work: WhileDown,
) -> Option<String> {
    let estimate = estimate::describe(situation, member, work);
    if situation.is_alone() {
        let noun = if situation.engine.is_generic() {
            "workload"
        } else {
            "database"
        };
        return Some(format!(
            "{member} is the only member: the {noun} is DOWN until its new pod is ready{estimate}"
        ));
    }
    if situation.topology.has_independent_servers() {
        return Some(
            "the servers are independent: each one that stops is DOWN until its new pod is ready"
                .to_owned(),
        );
    }
    if !situation.is_sole_primary(member) {
        return None;
    }
    let why = why_primary_stays(situation, member, &Overrides::default())?;
    Some(format!(
        "writes pause until the new pod of {member} is ready{estimate}; {member} stays the \
         primary: {why}"
    ))
}

/// What the primary lacks while its only replica is down. A `member` that is switched over first
/// takes the place of its `successor` as that replica.
pub fn redundancy_note(
    situation: &Situation<'_>,
    member: &PodName,
    successor: Option<&PodName>,
) -> Option<Text> {
    let replica = successor.unwrap_or(member);
    let is_replica = situation.topology.member(replica)?.role.value() == Some(&Role::Replica);
    if !is_replica || !has_one_replica(situation, replica) {
        return None;
    }
    if replicas_of_shard(situation, replica).is_some() {
        return Some(
            text!("a shard with one replica has none while a member of it is down").essential(),
        );
    }
    Some(text!("the primary has no replica while {member} is down").essential())
}
