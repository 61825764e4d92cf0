//! The effect of a plan on the outside consumers of a binary log.

use std::collections::BTreeMap;

use crate::model::{PodName, Positioning};
use crate::phrase::few;
use crate::planner::Situation;

/// The binary log that a consumer finds when it reconnects.
#[derive(Clone, Copy)]
pub(crate) enum NextLog {
    Same,
    /// That of other data, whose files may have the same names.
    Other,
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
