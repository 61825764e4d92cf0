//! The verdict of the headline: which pods are safe to stop now.

use super::context::DatabaseContext;
use super::leadership::{Leadership, ReplicationState};
use super::{Assessment, Facts, PodState, Row, Safe};
use crate::analyze::names;
use crate::model::{Code, Resource, Rule, Severity, Topology};

/// The verdict if no pod is safe to stop.
const NONE_SAFE: &str = "no pod is safe to stop";

/// Finds the trouble of the database as a whole, and the pods that are safe to stop.
///
/// Each row is judged with all other members up, so several safe pods mean: one at a time.
pub(crate) fn describe(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    replication: &ReplicationState<'_>,
    sets: &[Facts],
) -> Assessment {
    let rows: &Vec<&Row> = &sets.iter().flat_map(|set| &set.rows).collect();
    if let Some(gap) = database.first().index.gap(Resource::Pods) {
        return Assessment {
            alarm: None,
            safe_to_stop: format!("pods unknown ({})", gap.why),
        };
    }
    if rows.is_empty() {
        let safe_to_stop = if database.replicas() == 0 {
            "scaled to 0"
        } else {
            NONE_SAFE
        }
        .to_owned();
        return Assessment {
            alarm: None,
            safe_to_stop,
        };
    }
    if database
        .sets
        .iter()
        .all(|set| set.workload.meta.deleting.is_some())
    {
        return Assessment {
            alarm: Some("being deleted".to_owned()),
            safe_to_stop: NONE_SAFE.to_owned(),
        };
    }
    let mut findings = sets.iter().flat_map(|set| &set.findings);
    if let Some(outage) = findings.find(|finding| finding.code == Code::WritesDown) {
        return Assessment {
            alarm: Some(outage.predicate.to_uppercase()),
            safe_to_stop: safe_pods(rows),
        };
    }
    let alarm = match &replication.leadership {
        _ if topology.separation.is_some() => None,
        Leadership::Several(primaries) if primaries.len() == 2 => Some("TWO PRIMARIES".to_owned()),
        Leadership::Several(primaries) => Some(format!("{} PRIMARIES", primaries.len())),
        Leadership::None => Some("NO PRIMARY".to_owned()),
        Leadership::NoneKnown(_) if replication.is_primary_unqueried => None,
        Leadership::NoneKnown(_) => Some("NO KNOWN PRIMARY".to_owned()),
        _ if topology
            .findings
            .iter()
            .any(|finding| finding.code == Code::NoPrimary) =>
        {
            Some("NO LEADER".to_owned())
        }
        _ if reports_unserved_data(topology) => Some("DATA UNAVAILABLE".to_owned()),
        _ if reports_blocked_writes(topology) => Some("WRITES BLOCKED".to_owned()),
        Leadership::Unknown | Leadership::One(_) | Leadership::Peers | Leadership::External => None,
    };
    Assessment {
        alarm,
        safe_to_stop: safe_pods(rows),
    }
}

/// Whether a part of a sharded database has no member that serves it.
fn reports_unserved_data(topology: &Topology) -> bool {
    topology.findings.iter().any(|finding| {
        matches!(finding.code, Code::SlotsUnserved | Code::ShardsUnassigned)
            && finding.severity == Severity::Critical
    })
}

/// Whether the primary lacks the replicas that it requires for a write.
fn reports_blocked_writes(topology: &Topology) -> bool {
    topology
        .sync
        .as_ref()
        .is_some_and(|rule| rule.too_few().is_some())
        || topology
            .findings
            .iter()
            .any(|finding| finding.code == Code::MinReplicasUnmet)
}

fn safe_pods(rows: &[&Row]) -> String {
    let safe: Vec<String> = rows
        .iter()
        .filter(|row| row.safe == Safe::Yes)
        .map(|row| row.pod.to_string())
        .collect();
    match safe.as_slice() {
        [] => why_none(rows),
        [one] => format!("safe to stop: {one}"),
        several => format!(
            "safe to stop: {}, one at a time",
            names::alternatives(several)
        ),
    }
}

/// Why no pod is safe to stop. Rows with unknown facts count only where no row has a known reason.
fn why_none(rows: &[&Row]) -> String {
    let costs_only_redundancy = |row: &&Row| match &row.safe {
        Safe::No(blockers) => blockers.iter().all(|one| one.rule == Rule::LastReplica),
        Safe::Yes | Safe::Unknown(_) => false,
    };
    if rows.iter().all(|row| row.state == PodState::Ready) && rows.iter().any(costs_only_redundancy)
    {
        return "a replica can stop, but its primary has no other one".to_owned();
    }

    let unknown = rows.iter().find_map(|row| match &row.safe {
        Safe::Unknown(blockers) => blockers.first(),
        Safe::Yes | Safe::No(_) => None,
    });
    unknown.map_or_else(
        || NONE_SAFE.to_owned(),
        |blocker| format!("unknown which pods are safe to stop: {}", blocker.reason),
    )
}
