//! Distributes the partitions of a removed broker over the remaining ones.

use std::collections::BTreeMap;

use serde_json::json;

use super::answers::Partition;

/// Assigns each partition of a broker to the remaining broker with the fewest partitions. Returns the partitions that cannot move
/// because every remaining broker has a replica already.
pub(super) fn drain_broker<'a>(
    id: u32,
    remaining: &[u32],
    partitions: &'a [Partition<'a>],
) -> Result<Vec<(&'a Partition<'a>, Vec<u32>)>, Vec<String>> {
    let number = |id: u32| partitions.iter().filter(|partition| partition.is_on(id)).count();
    let mut load: BTreeMap<u32, usize> = remaining.iter().map(|id| (*id, number(*id))).collect();
    let (mut moved, mut unmovable) = (Vec::new(), Vec::new());
    for partition in partitions.iter().filter(|partition| partition.is_on(id)) {
        let candidates = load.iter_mut().filter(|(one, _)| !partition.is_on(**one));
        let Some((target, assigned)) = candidates.min_by_key(|(_, assigned)| **assigned) else {
            unmovable.push(partition.name());
            continue;
        };
        *assigned += 1;
        let replicas = partition.replicas.iter().map(|one| if *one == id { *target } else { *one });
        moved.push((partition, replicas.collect()));
    }
    if unmovable.is_empty() { Ok(moved) } else { Err(unmovable) }
}

/// Formats an assignment for `kafka-reassign-partitions`.
pub(super) fn json<'a>(assignment: impl Iterator<Item = (&'a Partition<'a>, &'a [u32])>) -> String {
    let one = |(partition, replicas): (&Partition<'_>, &[u32])| json!({"topic": partition.topic, "partition": partition.number, "replicas": replicas});
    json!({"version": 1, "partitions": assignment.map(one).collect::<Vec<_>>()}).to_string()
}
