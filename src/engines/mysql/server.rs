//! The probe of a server, and the state that it reports.

use std::collections::BTreeMap;

use super::channel::Channel;
use super::consumers::DumpThread;
use super::history::Gtids;
use super::preconditions::SlowSession;
use super::result_tables::{ResultTables, Row, cell, filters};
use crate::engine_api::answer;
use crate::engine_api::operation::Parameter;
use crate::engine_api::script::probe_argv;
use crate::model::{
    Connections, ContainerName, Known, OlderDirectory, Pod, Probe, ProbeOutput, Sessions,
};

/// A start script needs few; each becomes an argument in the journal.
const MAX_MARKERS: usize = 10;

/// Identifies the answer of this probe.
pub(super) const ID: &str = "mysql";

/// Finds the client, user and password inside the container, then queries the tables.
const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    include_str!("../older_directory.sh"),
    include_str!("privileged.sh"),
    include_str!("probe.sh")
);

/// Builds the probe. It opens two connections with the server's own client.
pub(super) fn probe(container: &ContainerName) -> Probe {
    Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(SCRIPT, &[]),
    }
}

/// The tables that `probe.sh` queries. A value that the server does not have is missing, never
/// zero.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Server {
    variables: BTreeMap<String, String>,
    status: BTreeMap<String, String>,
    /// Its `server_id`.
    pub(super) id: u32,
    /// Whether clients can write: neither `read_only` nor `super_read_only` is on.
    pub(super) is_writable: bool,
    /// Its replication channels.
    pub(super) channels: Vec<Channel>,
    /// The replicas that are registered with it.
    pub(super) registered: Vec<RegisteredReplica>,
    /// The connections that read its binary log.
    pub(super) dump_threads: Vec<DumpThread>,
    /// The sessions that would prolong a pause of writes, the oldest first.
    pub(super) slow_sessions: Vec<SlowSession>,
    /// Its view of the replication group; empty without one.
    pub(super) group: Vec<GroupRow>,
    /// The transactions that it has received from its group, whether or not it has applied them.
    pub(super) received_from_group: Option<String>,
    /// Its clock, in milliseconds since 1970; unknown before MySQL 8.0.
    pub(super) now_ms: Option<u64>,
    /// When the last transaction that it has applied from its group was committed, by the clock of
    /// the primary.
    pub(super) applied_from_group_ms: Option<u64>,
    /// Its binary log files with their sizes in bytes, in order.
    pub(super) logs: Vec<(String, u64)>,
    /// The filters of its binary log, such as `Binlog_Ignore_DB=bills`.
    pub(super) binlog_filters: Vec<String>,
    /// Its scheduled events, without those that a user has disabled on this server.
    pub(super) events: Vec<Event>,
    /// The accounts to which `read_only` does not apply, and which can log in from another host;
    /// MariaDB only.
    pub(super) privileged_accounts: Option<String>,
    /// The connected users to whom `read_only` does not apply; MariaDB only.
    pub(super) privileged_users: Option<String>,
    /// Whether `read_only` applies to no account that may insert rows; MariaDB only.
    pub(super) has_only_privileged_writers: bool,
    /// The tables whose rows CLONE does not copy; MySQL only.
    pub(super) not_cloned: Option<String>,
    /// Whether its image is known to lack `mariadb-backup`; MariaDB only.
    pub(super) lacks_backup: bool,
    pub(super) older_directory: Option<OlderDirectory>,
    /// The empty files in its data directory, by which start scripts record what they have done.
    pub(super) markers: Vec<String>,
    /// Client sessions by state, without our own.
    sessions: BTreeMap<String, u32>,
    /// Home directory of the server process, if it reads option files there and no argument
    /// overrides `read_only`; MariaDB only, and only if it can be read.
    home: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RegisteredReplica {
    /// Its `server_id`.
    pub(super) id: u32,
    /// Its `report_host`, if it is set.
    pub(super) host: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Event {
    /// A hash of its name, which can be the argument of an operation.
    pub(super) id: String,
    pub(super) name: String,
    /// If not, it is disabled as on a replica.
    pub(super) is_enabled: bool,
}

/// A row of `replication_group_members`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct GroupRow {
    /// `MEMBER_ID`: the member's UUID.
    pub(super) uuid: String,
    /// `MEMBER_HOST`.
    pub(super) host: String,
    /// `MEMBER_STATE`: `ONLINE`, `RECOVERING`, `OFFLINE`, `ERROR` or `UNREACHABLE`.
    pub(super) state: String,
    /// `MEMBER_ROLE`: `PRIMARY` or `SECONDARY`.
    pub(super) role: String,
}

impl Server {
    /// Parses the answer of one pod. An incomplete answer is an error.
    pub(super) fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let mut server = Self::parse(answer::stdout_of(outputs, pod, ID)?)?;
        // A server refuses to replicate from itself. Start scripts configure that on a primary that
        // has the files of a replica.
        server
            .channels
            .retain(|channel| !pod.is_host(&channel.host));
        Ok(server)
    }

    fn parse(text: &str) -> Result<Self, String> {
        let tables = ResultTables::read(text)?;
        let variables = tables.pairs("variables")?;
        let required = |name: &str| {
            variables
                .get(name)
                .cloned()
                .ok_or_else(|| format!("unexpected output: no variable {name}"))
        };
        let off = |name: &str| {
            is_off(&required(name)?).ok_or_else(|| format!("unexpected output: invalid {name}"))
        };
        required("version")?;
        // MariaDB has no `super_read_only`; from version 12 on, its `read_only` has more values
        // than ON and OFF.
        let is_writable = off("read_only")?
            && (!variables.contains_key("super_read_only") || off("super_read_only")?);
        let channels = tables
            .rows("replication")?
            .iter()
            .filter_map(Channel::read)
            .collect::<Result<_, _>>()?;
        // Older snapshots do not have this table.
        let options = tables.pairs("options").unwrap_or_default();
        let option = |name: &str| cell(&options, &[name]).map(str::to_owned);
        let directory = tables.pairs("directory").unwrap_or_default();
        let copy = tables.pairs("copy").unwrap_or_default();
        let time = |name: &str| {
            let times = tables.rows("times").ok()?;
            cell(times.first()?, &[name])?.parse().ok()
        };
        Ok(Self {
            id: required("server_id")?
                .parse()
                .map_err(|_| "unexpected output: invalid server_id")?,
            is_writable,
            channels,
            registered: tables
                .rows("replicas")?
                .iter()
                .filter_map(registered)
                .collect(),
            dump_threads: tables
                .rows("readers")
                .unwrap_or_default()
                .iter()
                .filter_map(DumpThread::read)
                .collect(),
            slow_sessions: tables
                .rows("slow")
                .unwrap_or_default()
                .iter()
                .filter_map(SlowSession::read)
                .collect(),
            group: tables.rows("group")?.iter().filter_map(group).collect(),
            received_from_group: tables
                .rows("received")
                .ok()
                .and_then(|rows| Some(cell(rows.first()?, &["gtids"])?.to_owned())),
            now_ms: time("now_ms"),
            applied_from_group_ms: time("applied_ms"),
            logs: tables.rows("logs")?.iter().filter_map(log).collect(),
            sessions: tables
                .rows("sessions")?
                .iter()
                .map(sessions)
                .collect::<Option<_>>()
                .ok_or("unexpected output: invalid sessions")?,
            status: tables.pairs("status")?,
            binlog_filters: tables
                .rows("binlog")
                .into_iter()
                .flatten()
                .flat_map(|row| filters(row, "Binlog_"))
                .collect(),
            events: tables
                .rows("events")
                .unwrap_or_default()
                .iter()
                .filter_map(event)
                .collect(),
            privileged_accounts: option("privileged_accounts").map(|all| identifiers(&all)),
            privileged_users: option("privileged_users").map(|users| identifiers(&users)),
            has_only_privileged_writers: cell(&options, &["ordinary_writers"]) == Some("0"),
            not_cloned: cell(&copy, &["not_cloned"]).map(identifiers),
            lacks_backup: copy.contains_key("lacks_backup"),
            older_directory: cell(&directory, &["older"]).and_then(OlderDirectory::parse),
            markers: cell(&directory, &["markers"])
                .into_iter()
                .flat_map(str::split_whitespace)
                .filter(|name| Parameter::Word.accepts(name))
                .take(MAX_MARKERS)
                .map(str::to_owned)
                .collect(),
            home: option("home"),
            variables,
        })
    }

    /// Returns a variable, if it has a value.
    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        self.variables
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    /// Returns a status variable.
    pub(super) fn status(&self, name: &str) -> Option<&str> {
        self.status.get(name).map(String::as_str)
    }

    /// Whether a variable is on.
    pub(super) fn is_on(&self, name: &str) -> bool {
        matches!(self.variable(name), Some("ON" | "1"))
    }

    /// Whether the server is MariaDB.
    pub(super) fn is_mariadb(&self) -> bool {
        self.variable("version")
            .is_some_and(|version| version.contains("MariaDB"))
    }

    /// Returns the `server_uuid`; MariaDB has none.
    pub(super) fn uuid(&self) -> Option<&str> {
        self.variable("server_uuid")
    }

    /// Returns the version without the vendor's suffix.
    pub(super) fn short_version(&self) -> &str {
        let version = self.variable("version").unwrap_or_default();
        version.split('-').next().unwrap_or(version)
    }

    /// Returns the executed transactions; `None` without GTIDs.
    pub(super) fn executed_gtids(&self) -> Option<Gtids> {
        if self.is_mariadb() {
            // The current position leaves out what it has written under an earlier `server_id`.
            let logged =
                Gtids::parse_positions(self.variable("gtid_binlog_pos").unwrap_or_default())?;
            return Gtids::parse_positions(self.variables.get("gtid_current_pos")?)?.union(&logged);
        }
        let gtids_enabled = self.variable("gtid_mode")?.starts_with("ON");
        Gtids::parse_set(self.variables.get("gtid_executed")?).filter(|_| gtids_enabled)
    }

    /// Returns the executed and the received transactions; `None` if they are unknown.
    pub(super) fn received_and_executed_gtids(&self) -> Option<Gtids> {
        let mut known = self.executed_gtids()?;
        for channel in &self.channels {
            known =
                known.union(&self.parse_gtids(channel.received.as_deref().unwrap_or_default())?)?;
        }
        Some(known)
    }

    /// Returns the executed transactions that another server does not have; `None` if they are
    /// unknown.
    pub(super) fn difference(&self, other: &Self) -> Option<Gtids> {
        let own = self.executed_gtids()?;
        // The binary log of a clone is empty until it has replicated a transaction.
        if self.is_mariadb() && Some(&own) != other.executed_gtids().as_ref() {
            // What it has replicated before its promotion need not be in its binary log.
            let replicated = other.variable("gtid_slave_pos").unwrap_or_default();
            return own.missing_from_binlog(&format!(
                "{},{replicated}",
                other.variables.get("gtid_binlog_state")?
            ));
        }
        own.difference(&other.executed_gtids()?)
    }

    /// Returns the last transactions of a MariaDB server itself that the binary log of another one
    /// does not have. Its position does not show them once a later transaction was replicated.
    pub(super) fn own_missing_from(&self, other: &Self) -> Option<Gtids> {
        let server = format!("-{}-", self.id);
        let own: Vec<&str> = self
            .variable("gtid_binlog_state")?
            .split(',')
            .filter(|gtid| gtid.contains(&server))
            .collect();
        Gtids::parse_positions(&own.join(","))?
            .missing_from_binlog(other.variables.get("gtid_binlog_state")?)
    }

    /// Returns the numbers of its version.
    pub(super) fn release(&self) -> Option<Vec<u32>> {
        self.short_version()
            .split('.')
            .map(|number| number.parse().ok())
            .collect()
    }

    /// Parses GTIDs in the notation of this product.
    pub(super) fn parse_gtids(&self, text: &str) -> Option<Gtids> {
        if self.is_mariadb() {
            Gtids::parse_positions(text)
        } else {
            Gtids::parse_set(text)
        }
    }

    /// Whether a file on its volume can keep the server read-only after a start. MySQL 8.0 and
    /// later persist variables in the data directory. MariaDB reads option files in the home
    /// directory of its process, which may be the data directory.
    pub(super) fn can_persist_read_only(&self) -> bool {
        if !self.is_mariadb() {
            return !self.short_version().starts_with("5.") && !self.ignores_persisted_variables();
        }
        let path = |text: &str| text.trim_end_matches('/').to_owned();
        self.home
            .as_deref()
            .map(path)
            .is_some_and(|home| self.variable("datadir").map(path) == Some(home))
    }

    /// Whether an error has stopped its replication.
    pub(super) fn has_failed_applier(&self) -> bool {
        self.channels.iter().any(Channel::has_failed_applier)
    }

    /// Whether it is a replica with a configured delay.
    pub(super) fn is_delayed(&self) -> bool {
        self.channels
            .iter()
            .any(|channel| channel.delay_seconds > 0)
    }

    /// The transactions that it does not request from its next source. Only a delayed replica of
    /// MySQL keeps its relay log when its source changes.
    pub(super) fn kept_gtids(&self) -> Option<Gtids> {
        if self.is_delayed() && !self.is_mariadb() {
            self.received_and_executed_gtids()
        } else {
            self.executed_gtids()
        }
    }

    /// Whether its binary log has the transactions that it replicates.
    pub(super) fn logs_updates(&self) -> bool {
        self.is_on("log_bin")
            && (self.is_on("log_replica_updates") || self.is_on("log_slave_updates"))
    }

    /// Whether `other` would start with its binary log, and that has all transactions. A server
    /// ignores the files of a log with another name.
    pub(super) fn passes_log_to(&self, other: &Self) -> bool {
        self.passes_log_as(other.logs.first())
    }

    /// The same for its source, which may have failed: its channel knows the name of that log.
    pub(super) fn passes_log_to_source(&self) -> bool {
        let channel = self.channels.first();
        self.passes_log_as(channel.and_then(|channel| channel.received_position.as_ref()))
    }

    fn passes_log_as(&self, log: Option<&(String, u64)>) -> bool {
        fn name(log: Option<&(String, u64)>) -> Option<&str> {
            Some(log?.0.rsplit_once('.')?.0)
        }
        self.logs_updates() && name(self.logs.first()) == name(log)
    }

    /// Whether `SET PERSIST` has no effect on its next start.
    pub(super) fn ignores_persisted_variables(&self) -> bool {
        self.variable("persisted_globals_load") == Some("OFF")
    }

    /// Whether it belongs to a Galera cluster.
    pub(super) fn is_galera(&self) -> bool {
        self.is_on("wsrep_on")
    }

    /// Whether it belongs to, or is configured for, a replication group.
    pub(super) fn is_group_member(&self) -> bool {
        self.variable("group_replication_group_name").is_some()
    }

    /// Returns its own row in its view of the group.
    pub(super) fn own_row(&self) -> Option<&GroupRow> {
        self.group
            .iter()
            .find(|row| Some(row.uuid.as_str()) == self.uuid())
    }

    /// Its connections, without that of the probe. The one that is reserved for an administrator is
    /// additional to the limit.
    pub(super) fn connections(&self) -> Option<Connections> {
        let connected: u32 = self.status("Threads_connected")?.parse().ok()?;
        Some(Connections {
            used: connected.saturating_sub(1),
            limit: self.variable("max_connections")?.parse().ok()?,
            setting: "max_connections",
        })
    }

    /// Counts client sessions.
    pub(super) fn count_sessions(&self) -> Known<Sessions> {
        let count = |state: &str| self.sessions.get(state).copied().unwrap_or_default();
        Known::Value(Sessions {
            active: count("active"),
            idle: count("idle"),
            idle_in_transaction: count("idle in transaction"),
            unclassified: 0,
        })
    }

    /// Returns the size of its binary log after a position, in bytes; `None` if the log does not
    /// have that file.
    pub(super) fn bytes_after(&self, file: &str, position: u64) -> Option<u64> {
        let at = self.logs.iter().position(|(name, _)| name == file)?;
        let all: u64 = self.logs.get(at..)?.iter().map(|(_, size)| size).sum();
        Some(all.saturating_sub(position))
    }
}

fn is_off(value: &str) -> Option<bool> {
    match value {
        "OFF" | "0" => Some(true),
        "" => None,
        _ => Some(false),
    }
}

/// A list of names from `GROUP_CONCAT`.
fn identifiers(list: &str) -> String {
    let names: Vec<String> = answer::one_line(list)
        .split(", ")
        .map(answer::identifier)
        .collect();
    names.join(", ")
}

fn event(row: &Row) -> Option<Event> {
    Some(Event {
        id: cell(row, &["id"])?.to_owned(),
        name: answer::identifier(cell(row, &["name"])?),
        is_enabled: cell(row, &["is_enabled"])? == "1",
    })
}

fn registered(row: &Row) -> Option<RegisteredReplica> {
    let id = cell(row, &["Server_Id", "Server_id"])?.parse().ok()?;
    Some(RegisteredReplica {
        id,
        host: cell(row, &["Host"]).map(str::to_owned),
    })
}

/// A server with the plugin but without a group has a row without a member ID.
fn group(row: &Row) -> Option<GroupRow> {
    let column = |name: &str| cell(row, &[name]).unwrap_or_default().to_owned();
    let uuid = cell(row, &["MEMBER_ID"])?.to_owned();
    Some(GroupRow {
        uuid,
        host: column("MEMBER_HOST"),
        state: answer::identifier(&column("MEMBER_STATE")),
        role: column("MEMBER_ROLE"),
    })
}

fn log(row: &Row) -> Option<(String, u64)> {
    Some((
        cell(row, &["Log_name"])?.to_owned(),
        cell(row, &["File_size"])?.parse().ok()?,
    ))
}

fn sessions(row: &Row) -> Option<(String, u32)> {
    Some((
        cell(row, &["state"])?.to_owned(),
        cell(row, &["number"])?.parse().ok()?,
    ))
}

impl Server {
    /// Describes the transactions that another primary lacks.
    pub(super) fn unshared(&self, other: &Self) -> Option<String> {
        // Without a binary log, writes get no GTIDs. With one `server_id`, different writes get the
        // same in MariaDB.
        if !self.is_on("log_bin") || self.is_mariadb() && self.id == other.id {
            return None;
        }
        let gtids = self.difference(other)?;
        Some(match gtids.count() {
            _ if gtids.is_empty() => "no transaction".to_owned(),
            Some(number) => crate::phrase::count(number, "transaction"),
            None => format!("transactions up to {gtids}"),
        })
    }
}
