//! Distributes the partitions of a removed broker over the remaining ones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::answers::Partition;

/// The racks of the brokers that have one, by broker ID.
pub(super) type Racks<'a> = BTreeMap<u32, &'a str>;

/// Counts the racks that replicas are in.
pub(super) fn count_racks(replicas: &[u32], racks: &Racks<'_>) -> usize {
    replicas
        .iter()
        .filter_map(|id| racks.get(id))
        .collect::<BTreeSet<_>>()
        .len()
}

/// Assigns each partition of a broker to a remaining broker: in as many racks as possible, then to
/// the one with the fewest partitions. Returns the partitions that cannot move because every
/// remaining broker has a replica already.
pub(super) fn drain_broker<'a>(
    id: u32,
    remaining: &[u32],
    racks: &Racks<'_>,
    partitions: &'a [Partition<'a>],
) -> Result<Vec<(&'a Partition<'a>, Vec<u32>)>, Vec<String>> {
    let number = |id: u32| {
        partitions
            .iter()
            .filter(|partition| partition.is_on(id))
            .count()
    };
    let mut load: BTreeMap<u32, usize> = remaining.iter().map(|id| (*id, number(*id))).collect();
    let (mut moved, mut unmovable) = (Vec::new(), Vec::new());
    for partition in partitions.iter().filter(|partition| partition.is_on(id)) {
        let replicas_with = |target: u32| -> Vec<u32> {
            partition
                .replicas
                .iter()
                .map(|one| if *one == id { target } else { *one })
                .collect()
        };
        let candidates = load.iter_mut().filter(|(one, _)| !partition.is_on(**one));
        let best = candidates.min_by_key(|(one, assigned)| {
            (
                Reverse(count_racks(&replicas_with(**one), racks)),
                **assigned,
            )
        });
        let Some((target, assigned)) = best else {
            unmovable.push(partition.name());
            continue;
        };
        *assigned += 1;
        moved.push((partition, replicas_with(*target)));
    }
    if unmovable.is_empty() {
        Ok(moved)
    } else {
        Err(unmovable)
    }
}

/// Formats an assignment for `kafka-reassign-partitions`. `change.sh` relies on the order of the
/// keys.
pub(super) fn json<'a>(assignment: impl Iterator<Item = (&'a Partition<'a>, &'a [u32])>) -> String {
    let one = |(partition, replicas): (&Partition<'_>, &[u32])| {
        json!({
            "topic": partition.topic,
            "partition": partition.number,
            "replicas": replicas,
        })
    };
    json!({"version": 1, "partitions": assignment.map(one).collect::<Vec<_>>()}).to_string()
}
