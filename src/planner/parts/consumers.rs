//! The effect of a plan on the outside consumers of a binary log.

use std::collections::BTreeMap;

use crate::model::{Objection, PodName, Positioning, Rule};
use crate::phrase::few;
use crate::planner::Situation;

/// The binary log that a consumer finds when it reconnects.
#[derive(Clone, Copy)]
pub(crate) enum NextLog {
    Same,
    /// That of other data, whose files may have the same names.
    Other,
}

/// Refuses to give another log to the consumers of a member that read by file and position.
pub(crate) fn check_position_kept(
    situation: &Situation<'_>,
    member: &PodName,
) -> Option<Objection> {
    let consumers = situation.topology.member(member)?.consumers.iter();
    let names: Vec<&str> = consumers
        .filter(|consumer| consumer.positioning == Positioning::File)
        .map(|consumer| consumer.name.as_str())
        .collect();
    if names.is_empty() {
        return None;
    }
    let reason = format!(
        "the binary log of {member} is read by file and position: {}",
        few(&names)
    );
    let fix = "let each consumer use GTIDs, or stop it, and set it up again afterwards";
    Some(Rule::Subscribers.permanent(reason).fix(fix))
}

/// Names the consumers that are connected to a member, the worst consequence first.
pub(crate) fn caveats(situation: &Situation<'_>, member: &PodName, next: NextLog) -> Vec<String> {
    let Some(found) = situation.topology.member(member) else {
        return Vec::new();
    };
    let mut groups: BTreeMap<Positioning, Vec<&str>> = BTreeMap::new();
    for consumer in &found.consumers {
        groups
            .entry(consumer.positioning)
            .or_default()
            .push(&consumer.name);
    }

    let mut caveats = Vec::new();
    for (positioning, names) in groups {
        let consequence = match (next, positioning) {
            (NextLog::Same, _) | (NextLog::Other, Positioning::Gtid) => "must reconnect",
            (NextLog::Other, Positioning::File) => "LOSE their position",
            (NextLog::Other, Positioning::Unknown) => "LOSE their position unless they use GTIDs",
        };
        caveats.push(format!(
            "binary log consumers {consequence}: {}",
            few(&names)
        ));
    }
    caveats
}
