//! Findings that are specific to PostgreSQL.

use super::server::Server;
use crate::engine::answer::one_line;
use crate::model::{Code, Finding, Pod, Severity};
use crate::phrase;

/// A prepared transaction at least this old counts as orphaned: a running transaction manager finishes within seconds.
const ORPHANED_AFTER_MS: i64 = 60 * 60 * 1000;

/// Lists the findings of one server.
pub(super) fn server_findings(pod: &Pod, server: &Server) -> Vec<Finding> {
    let subject = format!("pod/{}", pod.meta.name);
    if server.in_recovery {
        replay_delayed(&subject, server).into_iter().collect()
    } else {
        archiving_fails(&subject, server).into_iter().chain(orphaned_prepared_transactions(&subject, server)).collect()
    }
}

/// A replica with a configured replay delay.
fn replay_delayed(subject: &str, server: &Server) -> Option<Finding> {
    let delay_ms = server.settings.recovery_min_apply_delay.as_deref()?.parse().ok().filter(|delay| *delay > 0)?;
    Some(Finding {
        severity: Severity::Note,
        code: Code::ReplayDelayed,
        subject: subject.to_owned(),
        message: format!("{subject} replays WAL {} late (`recovery_min_apply_delay`)", phrase::delay(delay_ms)),
        why: "the delay is configured; the replica must catch up before it can be promoted".to_owned(),
        next: None,
    })
}

/// A primary that fails to archive its WAL.
fn archiving_fails(subject: &str, server: &Server) -> Option<Finding> {
    let archiver = server.archiver.as_ref().filter(|archiver| archiver.fails == Some(true))?;
    let file = archiver.last_failed_wal.as_deref().map(one_line).unwrap_or_default();
    let failures = archiver.failed_count.map(|count| format!(" ({count} failed attempts)")).unwrap_or_default();
    Some(Finding {
        severity: Severity::Warning,
        code: Code::ArchivingFails,
        subject: subject.to_owned(),
        message: format!("{subject} cannot archive WAL file {file}{failures}"),
        why: "WAL accumulates on the volume until archiving works, and a clean shutdown waits for it".to_owned(),
        next: None,
    })
}

/// A primary with orphaned prepared transactions.
fn orphaned_prepared_transactions(subject: &str, server: &Server) -> Option<Finding> {
    let prepared = server.prepared.as_ref()?;
    let oldest_ms = prepared.oldest_ms.filter(|age| *age >= ORPHANED_AFTER_MS)?;
    Some(Finding {
        severity: Severity::Warning,
        code: Code::PreparedTransactions,
        subject: subject.to_owned(),
        message: format!(
            "{subject} has {} prepared transactions, the oldest is {} old",
            prepared.count,
            phrase::duration(oldest_ms / 1000)
        ),
        why: "they hold locks and block VACUUM, even after a restart or a promotion".to_owned(),
        next: None,
    })
}
