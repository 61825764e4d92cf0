//! Cells of the status table.

use crate::analyze::facts::{PodState, Row, RowClaim, Safe};
use crate::model::{Known, Lag, Role, Sessions, SyncState};
use crate::phrase;
use crate::view::style::{BAD, GOOD, PLAIN, WARNING};
use crate::view::table::Cell;

/// Whether the pod is ready, else its state.
pub(super) fn ready(row: &Row, marker: &str) -> Cell {
    let (word, style) = match &row.state {
        PodState::Ready => ("yes", PLAIN),
        PodState::NotReady(_) => ("no", BAD),
        PodState::Pending(_) => ("pending", BAD),
        PodState::Terminating => ("terminating", BAD),
        PodState::Failed(_) => ("failed", BAD),
        PodState::Missing => ("missing", BAD),
        PodState::Unknown(_) => ("unknown", WARNING),
    };
    let range = if row.wanted { "" } else { ", out of range" };
    Cell::styled(format!("{word}{range}{marker}"), style)
}

/// Whether the pod is safe to stop.
pub(super) fn safe(row: &Row, marker: &str) -> Cell {
    match &row.safe {
        Safe::Yes => Cell::styled("yes", GOOD),
        Safe::No(_) => Cell::styled(format!("no{marker}"), WARNING),
        Safe::Unknown(_) => Cell::styled(format!("unknown{marker}"), WARNING),
    }
}

/// The role; synchronous replicas are marked.
pub(super) fn role(row: &Row, engine_known: bool) -> Cell {
    if let Some(shown_as) = &row.shown_as {
        return Cell::new(shown_as);
    }
    match (&row.role, row.sync) {
        (Known::Value(Role::Replica), Some(SyncState::Sync)) => Cell::new("sync replica"),
        (Known::Value(Role::Replica), Some(SyncState::Quorum)) => Cell::new("quorum replica"),
        (Known::Value(role), _) => Cell::new(role.word()),
        (Known::Unknown(_), _) if engine_known => Cell::styled("unknown", WARNING),
        (Known::Unknown(_), _) => Cell::none(),
    }
}

/// The lag. An unknown lag is never shown as 0.
pub(super) fn lag(row: &Row, engine_known: bool) -> Cell {
    match (&row.lag, &row.role) {
        (Some(lag), _) => measured_lag(lag),
        (None, Known::Value(Role::Primary | Role::StandbyLeader | Role::Peer | Role::Detached)) => {
            Cell::none()
        }
        (None, _) if engine_known => Cell::unknown(),
        (None, _) => Cell::none(),
    }
}

fn measured_lag(lag: &Lag) -> Cell {
    match (lag.bytes.value(), lag.delay_ms.value()) {
        (None, None) => Cell::unknown(),
        (Some(bytes), None) => Cell::new(phrase::bytes(*bytes)),
        (None, Some(delay)) => Cell::new(phrase::delay(*delay)),
        (Some(bytes), Some(delay)) => Cell::new(format!(
            "{} {}",
            phrase::bytes(*bytes),
            phrase::delay(*delay)
        )),
    }
}

/// All sessions, with the active ones in parentheses if the state of each is known.
pub(super) fn sessions(sessions: Sessions) -> String {
    if sessions.unclassified > 0 {
        return sessions.total().to_string();
    }
    format!("{} ({})", sessions.total(), sessions.active)
}

/// Like [`sessions`], with those that are idle in a transaction and may hold locks.
pub(super) fn sessions_wide(all: Sessions) -> String {
    let (total, idle) = (all.total(), all.idle_in_transaction);
    if idle == 0 {
        sessions(all)
    } else if all.unclassified > 0 {
        format!("{total} ({idle} idle in tx)")
    } else {
        format!("{total} ({}, {idle} idle in tx)", all.active)
    }
}

pub(super) fn describe_sessions(sessions: Sessions) -> String {
    let idle = match sessions.idle_in_transaction {
        0 => String::new(),
        some => format!(", {some} idle in transaction"),
    };
    let active = if sessions.unclassified == 0 {
        format!(", {} active", sessions.active)
    } else {
        String::new()
    };
    format!("{} open{active}{idle}", sessions.total())
}

/// The PVC's name, its phase if it is not bound, and the number of further PVCs.
pub(super) fn claim(claim: &RowClaim, more: usize) -> Cell {
    let more = if more == 0 {
        String::new()
    } else {
        format!(" +{more}")
    };
    if claim.phase == "Bound" {
        Cell::new(format!("{}{more}", claim.name))
    } else if claim.phase == "Fenced" {
        Cell::new(format!("{} (kept){more}", claim.name))
    } else {
        Cell::styled(format!("{} ({}){more}", claim.name, claim.phase), BAD)
    }
}

pub(super) fn used(claim: &RowClaim) -> Cell {
    let capacity = claim.file_system_bytes.or(claim.size_bytes);
    let share = claim
        .used_bytes
        .value()
        .zip(capacity)
        .and_then(|(used, capacity)| phrase::percent(*used, capacity));
    share.map_or_else(Cell::unknown, Cell::new)
}

pub(super) fn used_in_bytes(claim: &RowClaim) -> Cell {
    let Some(used) = claim.used_bytes.value() else {
        return used(claim);
    };
    let capacity = claim.file_system_bytes.or(claim.size_bytes);
    let share = capacity
        .and_then(|capacity| phrase::percent(*used, capacity))
        .map_or_else(String::new, |share| format!(" ({share})"));
    Cell::new(format!("{}{share}", phrase::bytes(*used)))
}

pub(super) fn size(claim: &RowClaim) -> Cell {
    or_none(claim.size_bytes.map(phrase::bytes).as_deref())
}

pub(super) fn or_none(text: Option<&str>) -> Cell {
    text.filter(|text| !text.is_empty())
        .map_or_else(Cell::none, Cell::new)
}
