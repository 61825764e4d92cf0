//! Findings that are specific to PostgreSQL.

use super::server::{Lsn, Server};
use super::topology::ProbedPods;
use crate::engine_api::answer::identifier;
use crate::model::{
    Code, Command, Finding, Known, Member, Pod, PodName, Remedy, Request, Severity, Subject,
    Topology, Workload,
};
use crate::phrase;

/// A prepared transaction at least this old counts as orphaned: a running transaction manager
/// finishes within seconds.
const ORPHANED_AFTER_MS: i64 = 60 * 60 * 1000;

/// More WAL than this is unlikely to be lost in a failover.
const FAILOVER_LOSS_BYTES: u64 = 1 << 30;

/// Lists the findings of one server.
pub(super) fn server_findings(pod: &Pod, server: &Server) -> Vec<Finding> {
    if server.in_recovery {
        replay_delayed(pod, server).into_iter().collect()
    } else {
        [read_only, archiving_fails, orphaned_prepared_transactions]
            .iter()
            .filter_map(|rule| rule(pod, server))
            .collect()
    }
}

/// Standbys that cannot stream, because the primary lacks their slot: a removal drops it.
pub(super) fn missing_slots(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Vec<Finding> {
    let servers = probed_pods
        .iter()
        .filter_map(|probed| Some((&probed.pod.meta.name, probed.server()?)));
    let (standbys, primaries): (Vec<_>, Vec<_>) =
        servers.partition(|(_, server)| server.in_recovery);
    let [(primary, upstream)] = primaries[..] else {
        return Vec::new();
    };
    let finding = |(name, server): (&String, &Server)| {
        let slot = server
            .settings
            .primary_slot_name
            .as_deref()
            .filter(|slot| !slot.is_empty())?;
        let is_streaming = server.wal_receiver.as_ref().is_some_and(|one| {
            one.status
                .as_deref()
                .is_none_or(|status| status == "streaming")
        });
        let is_missing = !is_streaming
            && server.system_identifier == upstream.system_identifier
            && upstream.slots.iter().all(|one| one.slot_name != slot);
        let repair = Request::Promote {
            database: workload.name(),
            to: Some(primary.as_str().into()),
        };
        let predicate = format!(
            "needs replication slot {}, which does not exist on {primary}",
            identifier(slot)
        );
        let why = "it cannot stream without the slot, and must be re-cloned once the primary has \
                   removed the WAL that it needs";
        let mut finding = Finding::new(
            Severity::Warning,
            Code::SlotMissing,
            Subject::Pod(name.as_str().into()),
            predicate,
        )
        .why(why);
        // A repair creates only slots that are named after members.
        if slot == name.replace('-', "_") {
            let remedy = Remedy::new(
                "create the slot with a repair of replication",
                Command::plugin(&workload.meta.namespace, repair),
            );
            finding = finding.remedy(remedy.remark("the primary stays the same"));
        }
        is_missing.then_some(finding)
    };
    standbys.into_iter().filter_map(finding).collect()
}

/// The primary, and the bytes of WAL that a standby has beyond it. A primary that has lost WAL, or
/// was restored, stays on its timeline. A standby that streams can seem ahead because it was probed
/// later.
pub(super) fn wal_ahead<'t>(
    topology: &'t Topology,
    standby: &Member,
) -> Option<(&'t PodName, u64)> {
    let position = |member: &Member| Some(Lsn::try_from(member.position.clone()?).ok()?.0);
    let is_comparable = |primary: &&Member| {
        primary.system_id == standby.system_id && standby.receiving == Some(Known::Value(false))
    };
    let primary = topology.primaries().next().filter(is_comparable)?;
    Some((
        &primary.pod,
        position(standby)?
            .checked_sub(position(primary)?)
            .filter(|bytes| *bytes > 0)?,
    ))
}

/// A primary with less WAL than a standby. After a failover, the old primary is often a little
/// ahead on the old timeline.
pub(super) fn primary_behind(topology: &Topology) -> Option<Finding> {
    let timeline = topology
        .primaries()
        .next()
        .filter(|_| topology.primaries().count() == 1)?
        .timeline;
    let ahead = topology.members.iter().filter_map(|standby| {
        let is_significant =
            |(_, bytes): &(_, u64)| standby.timeline >= timeline || *bytes > FAILOVER_LOSS_BYTES;
        Some((
            &standby.pod,
            wal_ahead(topology, standby).filter(is_significant)?,
        ))
    });
    let (standby, (primary, bytes)) = ahead.max_by_key(|(_, (_, bytes))| *bytes)?;
    let predicate = "is the primary with older data than its standby";
    let evidence = format!("{standby} has {} more WAL", phrase::bytes(bytes));
    Some(
        Finding::new(Severity::Critical, Code::PrimaryBehind, primary, predicate)
            .evidence(evidence),
    )
}

/// A member that does not respond, but still sends WAL of a timeline that `primary` has left.
pub(super) fn hidden_primary(primary: &Server, probed_pods: &ProbedPods<'_>) -> Option<Finding> {
    probed_pods.iter().find_map(|standby| {
        let server = standby.server.as_ref().ok()?;
        let host = server
            .streaming_from()
            .filter(|_| server.system_identifier == primary.system_identifier)?;
        let (own, newest) = server
            .timeline()
            .zip(primary.timeline())
            .filter(|(own, newest)| own < newest)?;
        let source = probed_pods
            .iter()
            .find(|probed| probed.server.is_err() && probed.pod.is_host(host))?
            .pod
            .name();
        let predicate = "seems to be a second primary";
        let evidence = format!(
            "{} still streams timeline {own} from it, and the primary is on {newest}",
            standby.pod.meta.name
        );
        Some(
            Finding::new(Severity::Critical, Code::StalePrimary, &source, predicate)
                .evidence(evidence)
                .why("each accepts writes that the other does not have")
                .option(
                    "disconnect its clients or stop it, save what was written to it, then rewind \
                     or re-clone it",
                    None,
                ),
        )
    })
}

/// A replica with a configured replay delay.
fn replay_delayed(pod: &Pod, server: &Server) -> Option<Finding> {
    let delay_ms = server
        .settings
        .recovery_min_apply_delay
        .as_deref()?
        .parse()
        .ok()
        .filter(|delay| *delay > 0)?;
    Some(
        Finding::new(
            Severity::Note,
            Code::ReplayDelayed,
            pod,
            format!(
                "replays WAL {} late (recovery_min_apply_delay)",
                phrase::delay(delay_ms)
            ),
        )
        .why("the delay is configured; the replica must catch up before it can be promoted"),
    )
}

fn read_only(pod: &Pod, server: &Server) -> Option<Finding> {
    (server.settings.default_transaction_read_only.as_deref() == Some("on")).then(|| {
        Finding::new(
            Severity::Warning,
            Code::PrimaryReadOnly,
            pod,
            "is a read-only primary",
        )
        .evidence("default_transaction_read_only is on")
        .why("clients cannot write")
    })
}

/// A primary that fails to archive its WAL.
fn archiving_fails(pod: &Pod, server: &Server) -> Option<Finding> {
    let archiver = server
        .archiver
        .as_ref()
        .filter(|archiver| archiver.fails == Some(true))?;
    let file = archiver
        .last_failed_wal
        .as_deref()
        .map_or_default(identifier);
    let failures = archiver
        .failed_count
        .map_or_default(|count| format!(" ({count} failed attempts)"));
    Some(
        Finding::new(
            Severity::Warning,
            Code::ArchivingFails,
            pod,
            format!("cannot archive WAL file {file}{failures}"),
        )
        .why(
            "WAL accumulates on the volume until archiving works, and a clean shutdown waits for \
             it",
        ),
    )
}

/// A primary with orphaned prepared transactions.
fn orphaned_prepared_transactions(pod: &Pod, server: &Server) -> Option<Finding> {
    let prepared = server.prepared.as_ref()?;
    let oldest_ms = prepared.oldest_ms.filter(|age| *age >= ORPHANED_AFTER_MS)?;
    Some(
        Finding::new(
            Severity::Warning,
            Code::PreparedTransactions,
            pod,
            format!(
                "has {}, the oldest is {} old",
                phrase::count(prepared.count, "prepared transaction"),
                phrase::duration(oldest_ms / 1000)
            ),
        )
        .why("they hold locks and block VACUUM, even after a restart or a promotion"),
    )
}
