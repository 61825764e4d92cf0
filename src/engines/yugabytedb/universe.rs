//! The universe as the masters report it to `yb-admin`.

use serde::Deserialize;

use super::ID;
use crate::engine_api::answer::{self, identifier};
use crate::engine_api::sections::Sections;
use crate::model::{Known, Pod, ProbeOutput};

/// Output of one pod. A missing part is unknown, with the reason.
pub(super) struct Universe<'a> {
    pub(super) masters: Vec<ListedServer<'a>>,
    /// The tablet servers.
    pub(super) servers: Result<Vec<ListedServer<'a>>, String>,
    /// Replication factor.
    pub(super) replication_factor: Result<usize, String>,
    /// The blacklisted servers, as `host:port`.
    pub(super) blacklist: Result<Vec<String>, String>,
    /// Number of tablets on the pod's own server.
    pub(super) tablets: Result<usize, String>,
    /// Number of under-replicated tablets.
    pub(super) under_replicated: Result<usize, String>,
    /// Whether the masters say that tablets would lose their quorum without this server. Unlike the
    /// health check, they count replicas that lag. Versions before 2024.2.8 cannot be asked.
    pub(super) is_needed: Result<bool, String>,
    pub(super) version: Known<String>,
}

/// An entry of the server lists.
pub(super) struct ListedServer<'a> {
    pub(super) uuid: &'a str,
    /// `host:port`, as registered.
    pub(super) address: &'a str,
    /// `ALIVE`, or another state.
    pub(super) state: &'a str,
    /// Role of a master.
    pub(super) role: Option<&'a str>,
    /// Size of the data on a tablet server.
    pub(super) bytes: Option<u64>,
}

impl<'a> ListedServer<'a> {
    pub(super) fn is_alive(&self) -> bool {
        self.state == "ALIVE"
    }

    /// Parses `UUID HOST:PORT STATE ROLE ...`.
    fn master(line: &'a str) -> Option<Self> {
        let mut fields = line.split_whitespace();
        let (uuid, address, state, role) = (
            fields.next()?,
            fields.next()?,
            fields.next()?,
            fields.next()?,
        );
        Some(Self {
            uuid,
            address,
            state,
            role: Some(role),
            bytes: None,
        })
    }

    /// Parses `UUID HOST:PORT DELAY STATUS READS WRITES UPTIME SIZE UNIT ...`; the columns are not
    /// aligned.
    fn server(line: &'a str) -> Option<Self> {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [uuid, address, _, state, ..] = fields.as_slice() else {
            return None;
        };
        let bytes = fields
            .get(7)
            .zip(fields.get(8))
            .and_then(|(number, unit)| bytes(number, unit));
        Some(Self {
            uuid,
            address,
            state,
            role: None,
            bytes,
        })
    }
}

/// Parses a size such as `2.17 GB`, with 1024 MB per GB.
fn bytes(number: &str, unit: &str) -> Option<u64> {
    let power = ["B", "KB", "MB", "GB", "TB", "PB"]
        .iter()
        .position(|one| *one == unit)?;
    let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
    let hundredths = whole
        .parse::<u64>()
        .ok()?
        .checked_mul(100)?
        .checked_add(format!("{part:0<2}").parse().ok()?)?;
    let size = 1024_u64.checked_pow(u32::try_from(power).ok()?)?;
    Some(hundredths.checked_mul(size)? / 100)
}

/// Parses a table with a header; a single unexpected line is an error for the whole.
fn rows<'a>(
    text: &'a str,
    row: impl Fn(&'a str) -> Option<ListedServer<'a>>,
) -> Result<Vec<ListedServer<'a>>, String> {
    let lines = text.lines().skip(1).filter(|line| !line.trim().is_empty());
    lines
        .map(|line| row(line).ok_or_else(|| answer::unexpected(line)))
        .collect()
}

/// The universe's configuration.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Configuration {
    replication_info: Option<Replication>,
    server_blacklist: Option<Blacklist>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Replication {
    live_replicas: Option<Live>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Live {
    num_replicas: Option<usize>,
}

#[derive(Deserialize)]
struct Blacklist {
    #[serde(default)]
    hosts: Vec<Host>,
}

#[derive(Deserialize)]
struct Host {
    host: String,
    port: u16,
}

/// Response of the leading master's health check.
#[derive(Deserialize)]
struct Health {
    under_replicated_tablets: Vec<String>,
}

#[derive(Deserialize)]
struct Build {
    version_number: String,
}

impl<'a> Universe<'a> {
    pub(super) fn read(outputs: &[&'a ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let sections = Sections::read(outputs, pod, ID)?;
        let masters = rows(sections.text("masters")?, ListedServer::master)?;
        if masters.is_empty() {
            return Err("unexpected output: no masters".to_owned());
        }
        let configuration = sections.json::<Configuration>("universe");
        let configured_factor = |found: &Configuration| {
            found
                .replication_info
                .as_ref()?
                .live_replicas
                .as_ref()?
                .num_replicas
        };
        // By default, the replication factor is the number of masters.
        let replication_factor = configuration
            .as_ref()
            .map(|found| configured_factor(found).unwrap_or(masters.len()));
        let blacklist = configuration.as_ref().map(|found| {
            let hosts = found.server_blacklist.iter().flat_map(|list| &list.hosts);
            hosts
                .map(|Host { host, port }| format!("{host}:{port}"))
                .collect()
        });
        let version = sections
            .json::<Build>("build")
            .map(|build| identifier(&build.version_number));
        Ok(Self {
            replication_factor: replication_factor.map_err(Clone::clone),
            blacklist: blacklist.map_err(Clone::clone),
            servers: sections
                .text("servers")
                .and_then(|text| rows(text, ListedServer::server)),
            tablets: sections.text("tablets").and_then(tablets),
            is_needed: sections.text("takedown").and_then(is_needed),
            under_replicated: sections
                .json::<Health>("health")
                .map(|health| health.under_replicated_tablets.len()),
            version: version.map_or_else(Known::Unknown, Known::Value),
            masters,
        })
    }

    /// Whether a server is blacklisted.
    pub(super) fn is_blacklisted(&self, row: &ListedServer<'_>) -> bool {
        self.blacklist
            .iter()
            .flatten()
            .any(|address| address == row.address)
    }
}

/// Only the success of the command means that a server may stop. It fails with a timeout while
/// another server hangs.
fn is_needed(text: &str) -> Result<bool, String> {
    if text.contains("would be under-replicated") {
        return Ok(true);
    }
    if text.lines().last() == Some("safe") {
        return Ok(false);
    }
    Err(answer::quoted(text))
}

/// Counts the lines with a tablet ID; table names can contain spaces. A tablet that has moved away
/// stays as a tombstone: that is shut down, or, after a restart, never started. The tablets of a
/// server that is just starting all look like that, so their number is unknown then.
fn tablets(text: &str) -> Result<usize, String> {
    let is_id =
        |field: &&str| field.len() == 32 && field.bytes().all(|letter| letter.is_ascii_hexdigit());
    let states: Vec<&str> = text
        .lines()
        .filter_map(|line| {
            line.split_whitespace()
                .skip_while(|field| !is_id(field))
                .nth(2)
        })
        .collect();
    if !states.is_empty() && states.iter().all(|state| *state == "NOT_STARTED") {
        return Err("none of its tablets has started".to_owned());
    }
    Ok(states
        .iter()
        .filter(|state| !["SHUTDOWN", "NOT_STARTED"].contains(state))
        .count())
}
