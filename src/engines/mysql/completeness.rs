//! Replicas whose position is ahead of their content.
//!
//! A replica skips the events with its own `server_id`. So a former primary that starts empty and
//! replays the binary log lacks its own writes, although it reports no lag.

use super::history::Gtids;
use super::probed_pod::{ProbedPods, source};
use super::server::Server;
use super::topology::{lag_bytes, main_channel};
use crate::model::Known;

/// Returns the transactions that a replica has skipped.
pub(super) fn skipped(probed_pods: &ProbedPods<'_>, replica: &Server) -> Option<Gtids> {
    let channel = main_channel(probed_pods, replica)?;
    if replica.is_mariadb() {
        // Only the binary log shows a gap: it has the last transaction of each `server_id`.
        let logged = replica
            .variable("gtid_binlog_state")
            .filter(|_| replica.variable("log_bin") == Some("ON"))?;
        return probed_pods.responding().find_map(|(_, other)| {
            let passed = replica
                .executed_gtids()?
                .passed_of(replica.id, other.variable("gtid_binlog_state")?)?;
            passed
                .missing_from_binlog(logged)
                .filter(|missing| !missing.is_empty())
        });
    }
    let source = source(probed_pods, channel)?
        .server
        .as_ref()
        .ok()
        .filter(|source| source.channels.is_empty())?;
    missing_history(source, replica).filter(|_| lag_bytes(source, channel) == Known::Value(0))
}

/// Returns the transactions of earlier primaries that a MySQL replica lacks. It may still be
/// catching up.
pub(super) fn missing_history(primary: &Server, replica: &Server) -> Option<Gtids> {
    let missing = primary
        .executed_gtids()?
        .difference(&replica.kept_gtids()?)?;
    Some(missing.without_origin(primary.uuid(), primary.id))
        .filter(|missing| !missing.is_empty() && !primary.is_mariadb())
}
