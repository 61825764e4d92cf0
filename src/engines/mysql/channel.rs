//! A replication channel, as `SHOW REPLICA STATUS` (`SHOW SLAVE STATUS`) reports it.

use super::result_tables::{Row, cell, filters};
use crate::engine_api::answer::{self, identifier};

/// Prefix of the channels that Group Replication uses internally.
const GROUP_CHANNEL_PREFIX: &str = "group_replication_";

/// A replication channel of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Channel {
    /// Its name; the default channel has none.
    pub(super) name: Option<String>,
    /// The host of the source.
    pub(super) host: String,
    /// The account with which it logs in there.
    pub(super) user: String,
    /// The source's `server_uuid`, known after the first connection; MySQL only.
    pub(super) source_uuid: Option<String>,
    /// The source's `server_id`, known after the first connection.
    pub(super) source_id: Option<u32>,
    /// State of the receiver (I/O) thread: `Yes`, `No`, `Connecting` or `Preparing`.
    receiver_state: String,
    /// State of the applier (SQL) thread: `Yes` or `No`.
    applier_state: String,
    /// Last error of the receiver thread, number and text.
    pub(super) receiver_error: Option<String>,
    /// Last error of the applier thread, number and text.
    pub(super) applier_error: Option<String>,
    /// Applied up to this file and position of the source's binary log.
    pub(super) applied: Option<(String, u64)>,
    /// Received up to this file and position of the source's binary log.
    pub(super) received_position: Option<(String, u64)>,
    /// Applied up to this file and position of its own relay log.
    pub(super) relay_position: Option<(String, u64)>,
    /// Whether the applier has nothing left to apply.
    pub(super) is_idle: bool,
    /// `Seconds_Behind_Source`: lag behind the received transactions, not behind the source.
    pub(super) behind_seconds: Option<u64>,
    /// The configured delay (`SOURCE_DELAY`), in seconds.
    pub(super) delay_seconds: u64,
    /// Received GTIDs: on MySQL all since the source was configured, on MariaDB the last one of
    /// each domain.
    pub(super) received: Option<String>,
    /// Whether the replica requests transactions by GTID; otherwise changing its source needs
    /// binary log positions.
    pub(super) by_gtid: bool,
    /// The replication filters that are set, such as `Replicate_Ignore_DB=bills`.
    pub(super) filters: Vec<String>,
}

impl Channel {
    /// Reads a row; `None` for an internal channel of Group Replication.
    pub(super) fn read(row: &Row) -> Option<Result<Self, String>> {
        let name = cell(row, &["Channel_Name", "Connection_name"]);
        if name.is_some_and(|name| name.starts_with(GROUP_CHANNEL_PREFIX)) {
            return None;
        }
        let required = |names: &[&str]| {
            let missing = || {
                format!(
                    "unexpected output: no {} in the replication status",
                    names[0]
                )
            };
            cell(row, names).map(str::to_owned).ok_or_else(missing)
        };
        let number = |names: &[&str]| cell(row, names).and_then(|text| text.parse::<u64>().ok());
        let error = |number: &str, text: &str| {
            let number = cell(row, &[number]).filter(|number| *number != "0")?;
            // The cause of a failed connection follows a long text about the attempts.
            let text = cell(row, &[text]).unwrap_or_default();
            Some(format!(
                "error {number}: {}",
                answer::quoted(
                    text.split_once("attempts. Message: ")
                        .map_or(text, |(_, cause)| cause)
                )
            ))
        };
        let file =
            cell(row, &["Relay_Source_Log_File", "Relay_Master_Log_File"]).map(str::to_owned);
        let read = || {
            Ok(Self {
                name: name.map(str::to_owned),
                host: cell(row, &["Source_Host", "Master_Host"])
                    .unwrap_or_default()
                    .to_owned(),
                user: cell(row, &["Source_User", "Master_User"])
                    .unwrap_or_default()
                    .to_owned(),
                source_uuid: cell(row, &["Source_UUID", "Master_UUID"]).map(str::to_owned),
                source_id: number(&["Source_Server_Id", "Master_Server_Id"])
                    .and_then(|id| u32::try_from(id).ok())
                    .filter(|id| *id != 0),
                receiver_state: required(&["Replica_IO_Running", "Slave_IO_Running"])?,
                applier_state: required(&["Replica_SQL_Running", "Slave_SQL_Running"])?,
                receiver_error: error("Last_IO_Errno", "Last_IO_Error"),
                applier_error: error("Last_SQL_Errno", "Last_SQL_Error"),
                applied: file.zip(number(&["Exec_Source_Log_Pos", "Exec_Master_Log_Pos"])),
                received_position: cell(row, &["Source_Log_File", "Master_Log_File"])
                    .map(str::to_owned)
                    .zip(number(&["Read_Source_Log_Pos", "Read_Master_Log_Pos"])),
                relay_position: cell(row, &["Relay_Log_File"])
                    .map(str::to_owned)
                    .zip(number(&["Relay_Log_Pos"])),
                is_idle: cell(
                    row,
                    &["Replica_SQL_Running_State", "Slave_SQL_Running_State"],
                )
                .is_some_and(|state| state.contains("has read all relay log")),
                behind_seconds: number(&["Seconds_Behind_Source", "Seconds_Behind_Master"]),
                delay_seconds: number(&["SQL_Delay"]).unwrap_or_default(),
                received: cell(row, &["Retrieved_Gtid_Set", "Gtid_IO_Pos"]).map(str::to_owned),
                by_gtid: cell(row, &["Auto_Position"]) == Some("1")
                    || matches!(
                        cell(row, &["Using_Gtid"]),
                        Some("Slave_Pos" | "Current_Pos")
                    ),
                filters: filters(row, "Replicate_"),
            })
        };
        Some(read())
    }

    /// Whether the receiver thread is connected to the source.
    pub(super) fn is_receiving(&self) -> bool {
        self.receiver_state == "Yes"
    }

    /// Whether the receiver thread has stopped because the source cannot send the transactions that
    /// it needs. MySQL 8 reports error 1236 of the source as 13114.
    pub(super) fn lacks_binary_log(&self) -> bool {
        let error = self.receiver_error.as_deref().unwrap_or_default();
        !self.has_receiver()
            && (error.starts_with("error 1236:") || error.starts_with("error 13114:"))
    }

    /// Whether the receiver thread is connected, or tries to connect.
    pub(super) fn has_receiver(&self) -> bool {
        self.receiver_state != "No"
    }

    /// Whether it has received transactions that wait for its configured delay.
    pub(super) fn has_delayed_transactions(&self) -> bool {
        self.delay_seconds > 0 && !self.is_idle
    }

    /// Whether the applier thread is running.
    pub(super) fn is_applying(&self) -> bool {
        self.applier_state == "Yes"
    }

    /// Whether an error has stopped the applier thread.
    pub(super) fn has_failed_applier(&self) -> bool {
        !self.is_applying() && self.applier_error.is_some()
    }

    /// Describes the state. The receiver comes first: without it the applier soon has nothing to
    /// do.
    pub(super) fn state(&self) -> String {
        let state = match (self.receiver_state.as_str(), self.is_applying()) {
            ("Yes", true) => return "receiving".to_owned(),
            ("Yes", false) => "receiving, applier stopped".to_owned(),
            ("No", _) => "receiver stopped".to_owned(),
            (other, _) => identifier(other).to_lowercase(),
        };
        match self.error() {
            Some(error) => format!("{state}: {error}"),
            None => state,
        }
    }

    /// The error of the first thread that does not run.
    pub(super) fn error(&self) -> Option<&str> {
        if !self.is_receiving() {
            self.receiver_error.as_deref()
        } else if !self.is_applying() {
            self.applier_error.as_deref()
        } else {
            None
        }
    }
}
