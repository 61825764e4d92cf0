//! The probe of a server, and the state that it reports.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;

use super::archive::Archive;
use crate::engine_api::answer;
use crate::engine_api::script::probe_argv;
use crate::model::{Connections, ContainerName, Known, Pod, Probe, ProbeOutput, Sessions};

/// Identifies the output of the query.
pub(in crate::engines) const ID: &str = "postgres";

/// Finds the server, user and password inside the container, and runs `psql`.
const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("server.sh"),
    include_str!("require-login.sh"),
    include_str!("../older_directory.sh"),
    include_str!("older-directory.sh"),
    include_str!("probe.sh")
);

/// Returns one JSON document on one line.
const STATEMENT: &str = include_str!("probe.sql");

/// Builds the query: one process in the container, one connection, one request.
pub(in crate::engines) fn probe(container: &ContainerName) -> Probe {
    Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(SCRIPT, &[STATEMENT]),
    }
}

/// The document that `probe.sql` returns. A missing field means that it could not be read, never
/// zero.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(in crate::engines) struct Server {
    /// `server_version`, such as "15.18 (Debian 15.18-0+deb12u1)".
    pub(super) version: String,
    /// Start time, in seconds since 1970.
    pub(super) started: Option<i64>,
    /// The result of `older_directory.sh`.
    pub(super) older_directory: Option<String>,
    /// The directories to which its data directory links, each after a colon.
    pub(super) linked: Option<String>,
    /// The user of the query.
    pub(super) user: String,
    /// Whether that user can read all statistics, including other users' sessions.
    pub(super) sees_all: bool,
    pub(super) is_superuser: Option<bool>,
    /// `pg_is_in_recovery()`: true on a standby.
    pub(super) in_recovery: bool,
    /// `system_identifier` from `pg_control_system()`.
    pub(super) system_identifier: Option<String>,
    /// Timeline of the last checkpoint: outdated after a promotion until the next checkpoint.
    checkpoint_timeline: Option<u32>,
    /// `min_recovery_end_timeline`; zero on a primary.
    recovery_timeline: Option<u32>,
    /// Current WAL file of a primary; its first eight digits are the timeline.
    wal_file: Option<String>,
    /// The earlier timelines of a primary, each with its end: `1 0/3000060,2 0/5000000`.
    history: Option<String>,
    /// `pg_current_wal_lsn()` of a primary.
    pub(super) current_lsn: Option<Lsn>,
    /// `pg_current_wal_flush_lsn()` of a primary.
    pub(super) flush_lsn: Option<Lsn>,
    /// `pg_last_wal_receive_lsn()` of a standby; after a restart, the start of a segment.
    receive_lsn: Option<Lsn>,
    /// `pg_last_wal_replay_lsn()` of a standby.
    pub(super) replay_lsn: Option<Lsn>,
    /// Whether replay is paused.
    pub(super) replay_paused: Option<bool>,
    /// Whether replay waits for more WAL.
    pub(super) replay_idle: Option<bool>,
    /// While replay waits for a query: the processes with a transaction, the oldest first.
    pub(super) replay_blockers: Option<Vec<u32>>,
    /// The host in `primary_conninfo`.
    pub(super) primary_host: Option<String>,
    /// Whether `restore_command` is set. The command itself may contain a password.
    pub(super) has_restore_command: Option<bool>,
    /// Whether a standby still has the file that makes it start as one. Only superusers can see
    /// that.
    pub(super) has_standby_signal: Option<bool>,
    /// Whether the configuration files of a standby end its recovery at a target. Only superusers
    /// can see that.
    pub(super) has_recovery_target: Option<bool>,
    /// Age of the last replayed transaction, in milliseconds by the standby's clock.
    pub(super) replay_age_ms: Option<i64>,
    /// The WAL receiver; `None` if there is none.
    pub(super) wal_receiver: Option<Receiver>,
    /// Connected standbys and other WAL readers.
    #[serde(default)]
    pub(super) standbys: Vec<Standby>,
    /// On a primary whose `pg_hba.conf` lets no standby in: the method for the rule that it lacks.
    pub(super) missing_standby_method: Option<String>,
    /// Replication slots.
    #[serde(default)]
    pub(super) slots: Vec<SlotRow>,
    /// Client sessions by state, without this tool's own.
    sessions: Option<BTreeMap<String, u32>>,
    /// Client connections, including those of Patroni.
    connections: Option<u32>,
    /// `max_connections` without the reserved ones.
    connection_limit: Option<u32>,
    /// Selected settings.
    pub(super) settings: Settings,
    /// Some of the settings that come from a file in the data directory, and therefore move with
    /// its volume.
    volume_settings: Option<Vec<String>>,
    /// The locations of the tablespaces of a primary, without the built-in ones.
    pub(super) tablespaces: Option<Vec<String>>,
    /// Prepared transactions.
    pub(super) prepared: Option<Prepared>,
    pub(super) archiver: Option<Archiver>,
    /// `None` for a user without `pg_monitor`.
    pub(super) archive: Option<Archive>,
    /// Whether a run has recorded that the WAL archive may be incomplete.
    pub(super) has_archive_gap: Option<bool>,
    /// The last checkpoint; on a standby, the last restartpoint.
    pub(super) checkpoint: Option<Checkpoint>,
    /// Age of the oldest client transaction, in milliseconds.
    pub(super) oldest_transaction_ms: Option<i64>,
}

/// The last checkpoint, from `pg_control_checkpoint()`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Checkpoint {
    /// LSN of its record.
    pub(super) lsn: Option<Lsn>,
    /// The LSN from which a new slot retains WAL. It is empty in a saved report.
    pub(super) redo: Option<String>,
}

/// A row of `pg_stat_wal_receiver`; users without `pg_monitor` see only its `pid`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Receiver {
    /// `streaming`, `waiting`, `starting`, ...
    pub(super) status: Option<String>,
    /// The timeline of the last received WAL.
    received_tli: Option<u32>,
    /// The slot on its upstream that it uses.
    pub(super) slot_name: Option<String>,
    /// The upstream's host name or address, as in `primary_conninfo`.
    pub(super) sender_host: Option<String>,
    /// Whether its login may need that form of the name: for a certificate, or a password file.
    pub(super) depends_on_host_name: Option<bool>,
}

/// A row of `pg_stat_replication`; users without `pg_monitor` see only its `pid`, user and
/// `application_name`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Standby {
    /// The walsender's process id.
    pub(super) pid: Option<i64>,
    /// The name that the standby connects with.
    pub(super) application_name: Option<String>,
    /// The standby's IP address.
    pub(super) client_addr: Option<String>,
    /// `startup`, `catchup`, `streaming`, `backup` or `stopping`.
    pub(super) state: Option<String>,
    /// `async`, `potential`, `sync` or `quorum`.
    pub(super) sync_state: Option<String>,
    /// The end of the WAL that was sent to the standby.
    pub(super) sent_lsn: Option<Lsn>,
    /// The last replayed LSN that the standby has reported.
    pub(super) replay_lsn: Option<Lsn>,
}

/// A row of `pg_replication_slots`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct SlotRow {
    /// The slot's name.
    pub(super) slot_name: String,
    /// `physical` or `logical`.
    pub(super) slot_type: String,
    /// Whether it ends with its session.
    #[serde(default)]
    pub(super) temporary: bool,
    /// Whether it was copied from a primary; since PostgreSQL 17.
    pub(super) synced: Option<bool>,
    /// Why it can no longer be used; since PostgreSQL 17.
    pub(super) invalidation_reason: Option<String>,
    /// The LSN from which it retains WAL, if any. It is empty in a saved report.
    pub(super) restart_lsn: Option<String>,
    /// Whether it is in use.
    pub(super) active: bool,
    /// The process id of the walsender that uses it.
    pub(super) active_pid: Option<i64>,
    /// `reserved`, `extended`, `unreserved` or `lost`; since PostgreSQL 13.
    pub(super) wal_status: Option<String>,
    /// WAL in bytes until `max_slot_wal_keep_size` invalidates the slot; since PostgreSQL 13,
    /// `None` without that limit.
    pub(super) safe_wal_size: Option<i64>,
    /// WAL in bytes that the slot retains; can be negative, because its position and the end of WAL
    /// are read separately.
    pub(super) retained_bytes: Option<i64>,
}

/// Selected settings, as `pg_settings` reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct Settings {
    /// `on`, `always` or `off`.
    pub(super) archive_mode: Option<String>,
    /// A standby's default `application_name`.
    pub(super) cluster_name: Option<String>,
    pub(super) data_directory: Option<String>,
    /// `on` makes new transactions read-only by default.
    pub(super) default_transaction_read_only: Option<String>,
    /// A standby needs at least its primary's value.
    pub(super) max_connections: Option<String>,
    /// See `max_connections`.
    pub(super) max_locks_per_transaction: Option<String>,
    /// See `max_connections`.
    pub(super) max_prepared_transactions: Option<String>,
    /// The limit on replication slots.
    pub(super) max_replication_slots: Option<String>,
    /// How long replay waits for a query, in milliseconds; -1 means without limit.
    pub(super) max_standby_streaming_delay: Option<String>,
    /// See `max_connections`.
    pub(super) max_wal_senders: Option<String>,
    /// See `max_connections`.
    pub(super) max_worker_processes: Option<String>,
    /// The slot on its upstream that a standby is configured to use.
    pub(super) primary_slot_name: Option<String>,
    /// The TCP port.
    pub(super) port: Option<String>,
    /// In milliseconds.
    pub(super) recovery_min_apply_delay: Option<String>,
    /// The physical slots that logical consumers wait for; since PostgreSQL 17.
    pub(super) synchronized_standby_slots: Option<String>,
    /// In bytes.
    pub(super) wal_segment_size: Option<String>,
    /// `on`, `remote_apply`, `remote_write`, `local` or `off`.
    pub(super) synchronous_commit: Option<String>,
    /// The version as a number, such as 150018.
    pub(super) server_version_num: Option<String>,
    /// The standbys that commits wait for.
    pub(super) synchronous_standby_names: Option<String>,
    /// `replica`, `logical` or `minimal`; `minimal` does not allow standbys.
    pub(super) wal_level: Option<String>,
}

/// Prepared transactions.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Prepared {
    /// Their number.
    pub(super) count: u32,
    /// Age of the oldest, in milliseconds.
    pub(super) oldest_ms: Option<i64>,
}

/// A row of `pg_stat_archiver`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Archiver {
    /// Whether the last attempt failed; `None` if none ever failed.
    pub(super) fails: Option<bool>,
    /// Failed attempts since the statistics were reset.
    pub(super) failed_count: Option<u64>,
    /// The last WAL file that was archived.
    pub(super) last_archived_wal: Option<String>,
    /// The last WAL file that could not be archived.
    pub(super) last_failed_wal: Option<String>,
}

impl Server {
    pub(super) fn has_on_volume(&self, setting: &str) -> bool {
        self.volume_settings
            .iter()
            .flatten()
            .any(|name| name == setting)
    }

    /// Whether it sends a base backup now.
    pub(super) fn is_backed_up(&self) -> bool {
        self.standbys
            .iter()
            .any(|row| row.state.as_deref() == Some("backup"))
    }

    /// The host from which a standby is streaming.
    pub(super) fn streaming_from(&self) -> Option<&str> {
        let receiver = self
            .wal_receiver
            .as_ref()
            .filter(|one| one.status.as_deref() == Some("streaming"))?;
        receiver
            .sender_host
            .as_deref()
            .or(self.primary_host.as_deref())
    }

    /// Reads the output of one pod; incomplete output is an error.
    pub(in crate::engines) fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let text = answer::stdout_of(outputs, pod, ID)?.trim();
        if text.is_empty() {
            return Err("empty output".to_owned());
        }
        serde_json::from_str(text).map_err(answer::unexpected)
    }

    /// Returns the end of the server's WAL. On a standby that includes received WAL: it is replayed
    /// before a promotion.
    pub(super) fn wal_end(&self) -> Option<Lsn> {
        match (self.in_recovery, self.receive_lsn) {
            (false, _) => self.current_lsn,
            // After a restart, a standby reports only the WAL that it has replayed so far.
            (true, None) if self.replay_idle == Some(false) => None,
            (true, received) => received.max(self.replay_lsn),
        }
    }

    /// Whether it is a standby with `recovery_min_apply_delay`.
    pub(super) fn is_delayed(&self) -> bool {
        let delay = self.settings.recovery_min_apply_delay.as_deref();
        self.in_recovery && delay.is_some_and(|delay| !matches!(delay, "" | "0"))
    }

    /// Whether it is a delayed standby with WAL left to replay. Only the replay starts a WAL
    /// receiver or changes its timeline, once it needs more WAL.
    pub(super) fn awaits_delay(&self) -> bool {
        self.is_delayed() && self.replay_idle != Some(true)
    }

    pub(super) fn connections(&self) -> Option<Connections> {
        Some(Connections {
            used: self.connections?,
            limit: self.connection_limit?,
            setting: "max_connections",
        })
    }

    /// Returns the slot that its WAL receiver uses, or will use after its delay.
    pub(super) fn slot(&self) -> Option<&str> {
        if self.wal_receiver.is_none() && self.is_delayed() {
            let setting = self.settings.primary_slot_name.as_deref();
            return setting.filter(|name| !name.is_empty());
        }
        self.wal_receiver
            .as_ref()?
            .slot_name
            .as_deref()
            .filter(|name| !name.is_empty())
    }

    /// Returns the major version.
    pub(super) fn major(&self) -> Option<u32> {
        self.settings
            .server_version_num
            .as_deref()?
            .parse::<u32>()
            .ok()
            .map(|number| number / 10_000)
    }

    /// Counts the WAL files since the last archived one, for a user who cannot list those that
    /// wait.
    pub(super) fn estimate_unarchived_files(&self) -> Option<u64> {
        let archived = segment(self.archiver.as_ref()?.last_archived_wal.as_deref()?)?;
        let current = segment(self.wal_file.as_deref()?)?;
        Some(current.saturating_sub(archived).saturating_sub(1))
    }

    /// Returns the version without the package's suffix.
    pub(super) fn short_version(&self) -> &str {
        self.version
            .split_whitespace()
            .next()
            .unwrap_or(&self.version)
    }

    /// Returns the current timeline.
    ///
    /// On a primary, that of its WAL file. On a standby, the highest of four sources: each can be
    /// outdated, none is ever ahead.
    pub(super) fn timeline(&self) -> Option<u32> {
        let of_file = self
            .wal_file
            .as_deref()
            .and_then(|file| u32::from_str_radix(file.get(..8)?, 16).ok());
        if !self.in_recovery {
            return of_file;
        }
        let received = self
            .wal_receiver
            .as_ref()
            .and_then(|receiver| receiver.received_tli);
        [
            received,
            of_file,
            self.recovery_timeline,
            self.checkpoint_timeline,
        ]
        .into_iter()
        .flatten()
        .max()
        .filter(|timeline| *timeline > 0)
    }

    /// Counts client sessions; unknown if the user may not see them or `track_activities` is off.
    pub(super) fn count_sessions(&self) -> Known<Sessions> {
        let Some(states) = self.sessions.as_ref() else {
            return Known::unknown("sessions not reported");
        };
        if !self.sees_all {
            return Known::unknown(self.permission_error("pg_stat_activity"));
        }
        if states.contains_key("disabled") {
            return Known::unknown("`track_activities` is off");
        }
        let mut sessions = Sessions::default();
        for (state, number) in states {
            match state.as_str() {
                "idle" => sessions.idle += number,
                "idle in transaction" | "idle in transaction (aborted)" => {
                    sessions.idle_in_transaction += number;
                }
                _ => sessions.active += number,
            }
        }
        Known::Value(sessions)
    }

    /// Explains that the user cannot read all of a view.
    pub(super) fn permission_error(&self, view: &str) -> String {
        format!(
            "user {} cannot read {view}: it lacks role `pg_monitor`",
            answer::identifier(&self.user)
        )
    }

    /// Whether a walsender serves a logical slot.
    pub(super) fn is_logical_walsender(&self, pid: Option<i64>) -> bool {
        pid.is_some()
            && self
                .slots
                .iter()
                .any(|slot| slot.slot_type == "logical" && slot.active_pid == pid)
    }
}

/// Returns the number of a WAL file, counted in segments of the default size, 16 MiB.
fn segment(file: &str) -> Option<u64> {
    let part = |range| u64::from_str_radix(file.get(range)?, 16).ok();
    Some(part(8..16)? * 256 + part(16..24)?)
}

/// A log sequence number: a byte position in the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Lsn(pub(super) u64);

impl TryFrom<String> for Lsn {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let part = |digits: &str| u32::from_str_radix(digits, 16).ok().map(u64::from);
        let read = || {
            let (high, low) = text.split_once('/')?;
            Some(Self(part(high)? << 32 | part(low)?))
        };
        read().ok_or_else(|| format!("`{text}` is not an LSN"))
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 & 0xFFFF_FFFF)
    }
}

impl Server {
    /// The position at which this primary has left the timeline of another server.
    pub(super) fn fork_from(&self, older: &Self) -> Option<Lsn> {
        let start = format!("{} ", older.timeline()?);
        let end = self
            .history
            .as_ref()?
            .split(',')
            .find_map(|entry| entry.strip_prefix(&start))?;
        end.to_owned().try_into().ok()
    }

    /// Describes the WAL that a primary on another timeline of the same database lacks.
    pub(super) fn unshared(&self, other: &Self) -> Option<String> {
        let (newer, older) = if self.timeline()? > other.timeline()? {
            (self, other)
        } else {
            (other, self)
        };
        let fork = newer.fork_from(older)?;
        let bytes = self.current_lsn?.0.saturating_sub(fork.0);
        (self.system_identifier == other.system_identifier)
            .then(|| format!("{} of WAL", crate::phrase::bytes(bytes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lsns_are_parsed_and_formatted_as_postgresql_does() {
        let lsn = Lsn::try_from("16/B374D848".to_owned()).unwrap();
        assert_eq!(lsn, Lsn(0x16_B374_D848));
        assert_eq!(lsn.to_string(), "16/B374D848");
        for text in ["", "16", "16/", "/1", "x/1", "100000000/0"] {
            assert!(Lsn::try_from(text.to_owned()).is_err(), "{text}");
        }
    }
}
