//! Compares the rows of each replica with its primary's rows, before a plan is made.
//!
//! Estimates differ between healthy members, so they only select the tables that are counted. The
//! members are not counted at the same instant, so a difference must be the same in several rounds,
//! and in each the replica first catches up with the last count on the primary.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::ReadRequest;
use super::probes::{PendingProbe, send_probes};
use crate::cluster::Cluster;
use crate::engine_api::rows::{self, Counted, RowCounter, Table};
use crate::engines;
use crate::model::{
    ContainerName, Member, Pod, Probe, ProbeOutput, RowComparison, RowCounts, Snapshot, Workload,
};
use crate::phrase::few;

/// A smaller difference is usual for tables that a member writes for itself, such as heartbeats.
const MIN_DIFFERENCE: u64 = 100;

/// Every table is counted up to here, so that no stale estimate can hide an empty one.
const SMALL_ROWS: u64 = 2 * MIN_DIFFERENCE;

/// The least and the greatest limit of a count.
const MIN_LIMIT: u64 = 10_000;
const MAX_LIMIT: u64 = 1_000_000;

/// A count up to this limit that fails was disturbed. A longer one may always time out.
const QUICK_LIMIT: u64 = 100_000;

/// How many tables are counted for one replica.
const MAX_SUSPECTS: usize = 50;

const ROUNDS: usize = 3;

/// A member, and the container of its server.
type Server<'a> = (&'a Pod, ContainerName);

/// Adds the comparisons to a snapshot that has the answers of the members. Without a primary that
/// responds, as in a failover, it sends no query.
pub async fn compare_members(cluster: &Cluster, request: &ReadRequest, snapshot: &mut Snapshot) {
    let Some(request) = &request.probing_once() else {
        return;
    };
    let send = async |probes: Vec<(&Pod, Probe)>| {
        let pending = |(pod, probe)| PendingProbe::new(snapshot, pod, probe);
        let queries = probes.into_iter().map(pending).collect();
        Box::pin(send_probes(cluster, request, queries))
            .await
            .probes
    };

    let mut outputs = Vec::new();
    for sets in snapshot.databases() {
        let Some((counter, primary, replicas)) = comparable(snapshot, &sets, request) else {
            continue;
        };
        let comparisons = compare_rows(counter, &primary, &replicas, &send).await;
        for ((pod, _), comparison) in replicas.iter().zip(comparisons) {
            outputs.push(rows::to_output(pod, &comparison));
        }
    }
    snapshot.probes.extend(outputs);
}

/// The only primary of a database, and the replicas that should have its present rows.
fn comparable<'a>(
    snapshot: &'a Snapshot,
    sets: &[&Workload],
    request: &ReadRequest,
) -> Option<(RowCounter, Server<'a>, Vec<Server<'a>>)> {
    let (engine, _) = engines::recognise(sets.first()?, request.engine.as_deref());
    let counter = engine.row_counter?;
    let pods = snapshot.pods_of(sets);
    let is_own = |output: &&ProbeOutput| pods.iter().any(|pod| pod.meta.uid == output.pod_uid);
    let outputs: Vec<&ProbeOutput> = snapshot.probes.iter().filter(is_own).collect();
    let topology = engine.read(sets.first()?, &pods, &outputs);

    let server = |member: &Member| {
        let pod = *pods.iter().find(|pod| pod.name() == member.pod)?;
        let set = sets
            .iter()
            .find(|set| set.ordinal_of(&pod.meta.name).is_some())?;
        let container = engines::container(engine, set, pod, request.container.as_deref())?;
        Some((pod, container))
    };
    let [primary] = topology.primaries().collect::<Vec<_>>()[..] else {
        return None;
    };
    let is_current = |member: &&Member| {
        member.pod != primary.pod
            && member.receives_from_primary()
            && !member.replay_paused
            && !topology.is_delayed(&member.pod)
    };
    let current = topology.members.iter().filter(is_current);
    let replicas: Vec<Server<'_>> = current.filter_map(server).collect();
    (!replicas.is_empty()).then_some((counter, server(primary)?, replicas))
}

/// Returns one result for each of the `replicas`. `send` runs probes, each in its pod.
pub async fn compare_rows(
    counter: RowCounter,
    primary: &Server<'_>,
    replicas: &[Server<'_>],
    send: impl AsyncFn(Vec<(&Pod, Probe)>) -> Vec<ProbeOutput>,
) -> Vec<RowComparison> {
    let all = [primary].into_iter().chain(replicas);
    let probes = all.map(|(pod, container)| (*pod, counter.estimate(container, SMALL_ROWS)));
    let outputs = send(probes.collect()).await;
    let count = async |(pod, container): &Server<'_>, position: &str, suspects: &[Suspect]| {
        let limits = suspects.iter().map(|one| (&one.table, one.limit));
        let probe = counter.count(container, position, limits);
        read(&send(vec![(pod, probe)]).await, pod)
    };

    let of_primary = read(&outputs, primary.0);
    let mut comparisons = Vec::new();
    for replica in replicas {
        let compare = async {
            let of_primary = of_primary.as_ref().map_err(String::clone)?;
            let of_replica = read(&outputs, replica.0)?;
            let mut suspects = find_suspects(of_primary, &of_replica);
            let mut comparison = RowComparison {
                is_partial: of_primary.is_partial
                    || of_replica.is_partial
                    || suspects.len() > MAX_SUSPECTS,
                ..RowComparison::default()
            };
            suspects.truncate(MAX_SUSPECTS);

            let mut position = of_primary.position.clone();
            while !suspects.is_empty() {
                // The script has a deadline, which the long counts may use up.
                suspects.sort_by_key(|suspect| suspect.limit);
                let of_replica = count(replica, &position, &suspects).await?;
                let of_primary = count(primary, "", &suspects).await?;
                suspects = judge_round(suspects, &of_primary, &of_replica, &mut comparison);
                position = of_primary.position;
            }
            Ok(comparison)
        };
        comparisons.push(compare.await.unwrap_or_else(|why| RowComparison {
            failure: Some(why),
            ..RowComparison::default()
        }));
    }
    comparisons
}

fn read(outputs: &[ProbeOutput], pod: &Pod) -> Result<Counted, String> {
    Counted::read(outputs, pod)
        .map_err(|why| format!("the tables of {} could not be read ({why})", pod.meta.name))
}

/// Whether one member has at most half of the rows of another.
fn is_far_fewer(fewer: u64, more: u64) -> bool {
    fewer <= more / 2 && more - fewer >= MIN_DIFFERENCE
}

/// A table whose rows may differ.
struct Suspect {
    table: Table,
    limit: u64,
    /// The counts on the primary and on the replica, one for each round with this limit.
    of_primary: Vec<u64>,
    of_replica: Vec<u64>,
}

/// The tables whose estimates differ, the largest difference first, and then those without one.
fn find_suspects(primary: &Counted, replica: &Counted) -> Vec<Suspect> {
    let tables: BTreeSet<&Table> = primary.rows.keys().chain(replica.rows.keys()).collect();
    let mut found = Vec::new();
    for table in tables {
        let (fewer, difference) = match (estimate(primary, table), estimate(replica, table)) {
            (Some(one), Some(other)) if is_far_fewer(one.min(other), one.max(other)) => {
                (one.min(other), one.abs_diff(other))
            }
            (Some(_), Some(_)) => continue,
            (Some(known), None) | (None, Some(known)) => (known, known.max(MIN_LIMIT)),
            (None, None) => (0, 0),
        };
        let suspect = Suspect {
            table: table.clone(),
            limit: fewer.saturating_mul(4).clamp(MIN_LIMIT, MAX_LIMIT),
            of_primary: Vec::new(),
            of_replica: Vec::new(),
        };
        found.push((difference, suspect));
    }
    found.sort_by_key(|(difference, _)| Reverse(*difference));
    found.into_iter().map(|(_, suspect)| suspect).collect()
}

/// `None` if the first count has disproved the estimate of the server. A table that a member has
/// left out counts as empty, so that it is looked at.
fn estimate(member: &Counted, table: &Table) -> Option<u64> {
    let counted = member.rows.get(table).copied().unwrap_or(0);
    if counted < SMALL_ROWS {
        return Some(counted);
    }
    let estimate = *member.estimates.get(table)?;
    (!is_far_fewer(estimate, counted)).then_some(estimate.max(counted))
}

/// Adds the tables that are decided to `comparison`, and returns those that need another round.
fn judge_round(
    suspects: Vec<Suspect>,
    primary: &Counted,
    replica: &Counted,
    comparison: &mut RowComparison,
) -> Vec<Suspect> {
    let mut open = Vec::new();
    let mut failed = Vec::new();
    for mut suspect in suspects {
        let table = &suspect.table;
        // The names of the tables are compared with the configuration.
        if primary.absent.contains(table) || replica.absent.contains(table) {
            continue;
        }
        let Some((&one, &other)) = primary.rows.get(table).zip(replica.rows.get(table)) else {
            if suspect.limit <= QUICK_LIMIT {
                failed.push(table.name());
            } else {
                comparison.too_large.push(table.name());
            }
            continue;
        };

        let (fewer, more) = (one.min(other), one.max(other));
        if more >= suspect.limit && !is_far_fewer(fewer, more) {
            if suspect.limit == MAX_LIMIT {
                comparison.too_large.push(table.name());
            } else {
                suspect.limit = MAX_LIMIT;
                suspect.of_primary.clear();
                suspect.of_replica.clear();
                open.push(suspect);
            }
            continue;
        }

        suspect.of_primary.push(one);
        suspect.of_replica.push(other);
        let (counts, list) = if let Some(counts) =
            suspect.difference(&suspect.of_replica, &suspect.of_primary)
        {
            (counts, &mut comparison.lacking)
        } else if let Some(counts) = suspect.difference(&suspect.of_primary, &suspect.of_replica) {
            (counts, &mut comparison.extra)
        } else {
            continue;
        };
        // Further rounds would only wait for the replica again.
        if replica.is_behind || suspect.of_primary.len() == ROUNDS {
            list.push(counts);
            comparison.is_behind |= replica.is_behind;
        } else {
            open.push(suspect);
        }
    }
    if !failed.is_empty() {
        comparison.failure = Some(format!("the rows of {} could not be counted", few(&failed)));
    }
    open
}

impl Suspect {
    /// The difference that remains between the closest counts of two members, if it is large.
    fn difference(&self, of_emptier: &[u64], of_fuller: &[u64]) -> Option<RowCounts> {
        let (fewer, more) = (*of_emptier.iter().max()?, *of_fuller.iter().min()?);
        is_far_fewer(fewer, more).then(|| RowCounts {
            table: self.table.name(),
            fewer,
            more,
            is_cut_off: more >= self.limit,
        })
    }
}
