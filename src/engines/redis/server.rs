//! The state of one server.

use std::collections::BTreeMap;

use super::info::{Info, parts};
use super::last_snapshot::LastSnapshot;
use super::modules::BundledModules;
use super::nodes::Nodes;
use super::probe;
use crate::engine_api::answer::{self, quoted};
use crate::model::{Connections, Known, OlderDirectory, Pod, ProbeOutput};

/// The state of one server. Role and replication are always present; every other value may be
/// unknown.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Server {
    /// The product and its version.
    pub(super) version: Version,
    /// Whether it is a node of a Redis Cluster.
    pub(super) in_cluster: bool,
    /// Whether the scripts in its container log in with a password.
    pub(super) has_password: bool,
    /// The port that it listens on.
    pub(super) port: Option<String>,
    /// `replica-announce-ip`: the address under which its master lists it. Empty if it is not set.
    pub(super) announced_host: Known<String>,
    /// The ID of its process, which changes with every restart.
    pub(super) run_id: Option<String>,
    /// Its master; `None` for a master.
    pub(super) upstream: Option<Upstream>,
    /// Its replication ID: offsets can be compared only with the same one.
    pub(super) replication_id: String,
    /// `master_replid2` and `second_repl_offset`: its replication ID before the last promotion, and
    /// where that history ends.
    pub(super) previous_history: Option<(String, u64)>,
    /// Its replication offset, in bytes.
    pub(super) offset: u64,
    /// `master_failover_state`; `None` if the server does not report it.
    pub(super) failover: Option<String>,
    /// Its `replica-priority`: sentinels prefer the lowest one, 0 means never. Reported by replicas
    /// only.
    pub(super) priority: Option<u32>,
    /// Its configuration file, if it has one. It can save its role there.
    pub(super) file: Option<String>,
    /// Its replicas.
    pub(super) followers: Vec<ConnectedReplica>,
    /// Number of replicas that count for `min-replicas-to-write`; reported only if that is set.
    pub(super) good_replicas: Option<u32>,
    /// `min-replicas-to-write`; 0 if it is not set.
    pub(super) min_replicas: Known<u32>,
    /// Whether it persists its data to disk.
    pub(super) persists: Known<bool>,
    /// Whether it is known to append every write to a file (`appendonly`).
    pub(super) has_aof: bool,
    /// Whether it is known to have save points, with which it also saves a snapshot when it stops.
    pub(super) has_save_points: bool,
    /// `maxmemory` in bytes, if it has a limit. A replica ignores it.
    pub(super) memory_limit: Option<u64>,
    /// The bytes that count towards that limit.
    pub(super) memory_used: Option<u64>,
    /// The last failed operation of persistence.
    pub(super) failed_to_write: Option<&'static str>,
    /// Number of client connections.
    pub(super) clients: Known<u32>,
    pub(super) connections: Option<Connections>,
    /// The lines of its configuration file that may name a master. Reported by replicas only.
    pub(super) replicaof_lines: Known<u32>,
    /// Whether it is a replica, and has run `REPLICAOF` since its start.
    pub(super) was_attached: bool,
    /// The writes that it has refused as a replica since its start.
    pub(super) refused_writes: u64,
    /// The number of sentinels that are connected to it.
    pub(super) sentinels: Known<u32>,
    /// The path of its snapshot. The append-only file is beside it.
    pub(super) snapshot: Known<String>,
    pub(super) older_directory: Option<OlderDirectory>,
    pub(super) next_start: NextStart,
    pub(super) bundled_modules: BundledModules,
    /// Whether the scripts can use the command `CONFIG`, perhaps under another name.
    pub(super) has_config: bool,
    /// Whether a run has paused its writes with `CLIENT PAUSE`.
    pub(super) is_paused: bool,
    /// Set while a run has stopped its writes, so that it can save them before its pod ends.
    pub(super) last_snapshot: Option<LastSnapshot>,
    /// The changes that its snapshot lacks.
    pub(super) unsaved_changes: Option<u64>,
    /// Whether a run has stopped its writes, because it has started without its last ones.
    pub(super) is_outdated: bool,
    /// Number of keys in all databases.
    pub(super) keys: Known<u64>,
    /// Number of keys without an expiry that a run has recorded on its volume before a stop.
    pub(super) recorded_keys: Known<u64>,
    /// Whether it is known to have found no data at its start, whatever it has by now.
    pub(super) has_started_empty: bool,
    /// The cluster state that it reports.
    pub(super) state: Known<State>,
    /// The cluster nodes that it lists.
    pub(super) nodes: Known<Nodes>,
}

/// The data that a server loads at its next start, whose settings may differ from the present ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextStart {
    /// The files that it writes now, as far as its container shows.
    Same,
    /// Its snapshot or its append-only file.
    Either,
    /// Perhaps files at another path.
    Unknown,
}

impl NextStart {
    fn of(parts: &BTreeMap<&str, &str>) -> Self {
        match parts.get("next-start").copied() {
            Some("same") => Self::Same,
            Some("either") => Self::Either,
            Some(_) | None => Self::Unknown,
        }
    }
}

/// The product and its version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Version {
    /// "Redis" or "Valkey".
    pub(super) title: &'static str,
    /// As "7.0.15".
    pub(super) number: String,
}

/// The master of a replica, as the replica reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Upstream {
    /// The configured host.
    pub(super) host: String,
    pub(super) port: String,
    /// Whether the replication link is up.
    pub(super) is_up: bool,
    /// For how many seconds the link has been down; reported only then.
    pub(super) down_seconds: Option<u64>,
    /// Whether a full or partial sync is running.
    pub(super) is_syncing: bool,
    /// Whether the replica is read-only.
    pub(super) read_only: bool,
}

/// A replica, as its master lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ConnectedReplica {
    /// The address that it connects from or announces.
    pub(super) host: String,
    pub(super) port: String,
    /// `wait_bgsave`, `send_bulk` or `online`.
    pub(super) state: String,
    /// The replication offset that it acknowledged.
    pub(super) offset: Option<u64>,
    /// Seconds since the last acknowledgement.
    pub(super) last_ack_seconds: Option<u64>,
}

/// The cluster state that one node reports in `CLUSTER INFO`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct State {
    /// Whether the cluster is up: `cluster_state:ok`.
    pub(super) is_ok: bool,
    /// Number of slots with a working master.
    pub(super) slots_served: u32,
}

impl Server {
    /// Parses the answer of one pod.
    pub(super) fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let text = answer::stdout_of(outputs, pod, probe::ID)?;
        let parts = parts(text)?;
        Self::of(&parts).map_err(|what| format!("unexpected output: {what}"))
    }

    fn of(parts: &BTreeMap<&str, &str>) -> Result<Self, String> {
        let info = |name: &str| Info::read(parts.get(name).copied().unwrap_or_default());
        let (server, replication, persistence) =
            (info("server"), info("replication"), info("persistence"));
        let memory = info("memory");
        let mode = server
            .text("redis_mode")
            .or_else(|| server.text("server_mode"));
        let in_cluster = match mode {
            Some("standalone") => false,
            Some("cluster") => true,
            Some("sentinel") => return Err("it is a sentinel".to_owned()),
            Some(other) => return Err(format!("mode {}", quoted(other))),
            None => {
                return Err(error_reply(parts, "server").unwrap_or_else(|| "no mode".to_owned()));
            }
        };
        let upstream = match replication.text("role") {
            Some("master") => None,
            Some("slave" | "replica") => {
                Some(Upstream::of(&replication).ok_or("no link to a master")?)
            }
            Some(other) => return Err(format!("role {}", quoted(other))),
            None => {
                return Err(
                    error_reply(parts, "replication").unwrap_or_else(|| "no role".to_owned())
                );
            }
        };
        // A replica's own offset is the one it received; before its first sync it has none.
        let offset = replication
            .number("slave_repl_offset")
            .filter(|_| upstream.is_some());
        let cluster = |name: &str| {
            if in_cluster {
                section(parts, name)
            } else {
                Known::unknown("not in a cluster")
            }
        };
        Ok(Self {
            version: Version::of(&server).ok_or("no version")?,
            in_cluster,
            port: server.text("tcp_port").map(str::to_owned),
            has_password: parts.contains_key("login"),
            announced_host: setting(parts, "announced", |value| Some(value.to_owned())),
            run_id: server.text("run_id").map(str::to_owned),
            replication_id: replication
                .text("master_replid")
                .ok_or("no master_replid")?
                .to_owned(),
            previous_history: replication
                .text("master_replid2")
                .map(str::to_owned)
                .zip(replication.number("second_repl_offset")),
            offset: offset
                .or_else(|| replication.number("master_repl_offset"))
                .ok_or("no master_repl_offset")?,
            failover: replication.text("master_failover_state").map(str::to_owned),
            priority: replication.number("slave_priority"),
            file: server
                .text("config_file")
                .filter(|file| !file.is_empty())
                .map(str::to_owned),
            followers: replication
                .numbered_fields("slave")
                .filter_map(ConnectedReplica::of)
                .collect(),
            good_replicas: replication.number("min_slaves_good_slaves"),
            min_replicas: setting(parts, "min-replicas", |value| value.parse().ok()),
            persists: persists(parts),
            has_aof: setting(parts, "appendonly", |value| Some(value == "yes"))
                == Known::Value(true),
            has_save_points: setting(parts, "save", |value| Some(!value.is_empty()))
                == Known::Value(true),
            memory_limit: memory.number("maxmemory").filter(|limit| *limit > 0),
            memory_used: memory.number::<u64>("used_memory").map(|used| {
                used.saturating_sub(
                    memory
                        .number("mem_not_counted_for_evict")
                        .unwrap_or_default(),
                )
            }),
            failed_to_write: failed_to_write(&persistence),
            clients: number(parts, "clients"),
            connections: connections(&info("connections"), &replication),
            sentinels: number(parts, "sentinels"),
            replicaof_lines: number(parts, "replicaof"),
            was_attached: parts.contains_key("attached"),
            refused_writes: number(parts, "refused-writes")
                .value()
                .map_or(0, |all| *all),
            keys: all_keys(parts),
            recorded_keys: number(parts, "recorded-keys"),
            has_started_empty: parts.contains_key("started-empty"),
            next_start: NextStart::of(parts),
            bundled_modules: BundledModules::of(parts),
            has_config: !parts.contains_key("without-config"),
            is_paused: parts.contains_key("paused"),
            last_snapshot: LastSnapshot::of(parts),
            unsaved_changes: persistence.number("rdb_changes_since_last_save"),
            is_outdated: parts.contains_key("outdated"),
            snapshot: snapshot_path(parts),
            older_directory: parts
                .get("older-directory")
                .and_then(|text| OlderDirectory::parse(text.trim())),
            state: parse_section(cluster("cluster"), State::of),
            nodes: parse_section(cluster("nodes"), Nodes::read),
            upstream,
        })
    }

    /// Whether this replica has more data than another one; `None` if that is unknown. A restart
    /// keeps the data in an append-only file but not its offset, and many liveness probes restart a
    /// replica without a master: then only the keys can be counted.
    pub(super) fn is_ahead_of(&self, other: &Self) -> Option<bool> {
        if let Some(offset) = self.comparable_offset(other) {
            return Some(offset > other.offset);
        }
        if self.has_restarted_empty() {
            return Some(false);
        }
        let has_restarted =
            [self, other].iter().any(|one| one.offset <= 1) && self.has_aof && other.has_aof;
        has_restarted.then_some(self.keys.value()? > other.keys.value()?)
    }

    /// Whether it has no data, and has received none since its start.
    pub(super) fn has_restarted_empty(&self) -> bool {
        self.offset <= 1 && self.keys == Known::Value(0)
    }

    /// Returns its replication offset, if it can be compared with the other server's.
    pub(super) fn comparable_offset(&self, other: &Self) -> Option<u64> {
        (self.replication_id == other.replication_id).then_some(self.offset)
    }
}

impl Version {
    fn of(server: &Info<'_>) -> Option<Self> {
        let of = |title, field| {
            server.text(field).map(|number| Self {
                title,
                number: number.to_owned(),
            })
        };
        of("Valkey", "valkey_version").or_else(|| of("Redis", "redis_version"))
    }

    /// Returns major, minor and patch version.
    pub(super) fn release(&self) -> Option<(u32, u32, u32)> {
        let mut numbers = self.number.split('.').map(|number| number.parse().ok());
        Some((numbers.next()??, numbers.next()??, numbers.next()??))
    }
}

impl Upstream {
    fn of(replication: &Info<'_>) -> Option<Self> {
        Some(Self {
            host: replication.text("master_host")?.to_owned(),
            port: replication.text("master_port")?.to_owned(),
            is_up: replication.text("master_link_status")? == "up",
            down_seconds: replication.number("master_link_down_since_seconds"),
            is_syncing: replication.text("master_sync_in_progress") == Some("1"),
            read_only: replication.text("slave_read_only") != Some("0"),
        })
    }
}

impl ConnectedReplica {
    /// Parses `ip=10.0.0.7,port=6379,state=online,offset=42,lag=0`.
    fn of(line: &str) -> Option<Self> {
        let fields: BTreeMap<&str, &str> = line
            .split(',')
            .filter_map(|field| field.split_once('='))
            .collect();
        let text = |name: &str| fields.get(name).map(|value| (*value).to_owned());
        Some(Self {
            host: text("ip")?,
            port: text("port")?,
            state: text("state")?,
            offset: text("offset").and_then(|offset| offset.parse().ok()),
            last_ack_seconds: text("lag").and_then(|lag| lag.parse().ok()),
        })
    }
}

impl State {
    fn of(text: &str) -> Result<Self, String> {
        let info = Info::read(text);
        let state = info
            .text("cluster_state")
            .zip(info.number("cluster_slots_ok"));
        let (state, slots_served) = state.ok_or_else(|| quoted(text))?;
        Ok(Self {
            is_ok: state == "ok",
            slots_served,
        })
    }
}

/// Returns a part of the answer, which may be an error message.
fn section<'a>(parts: &BTreeMap<&str, &'a str>, name: &str) -> Known<&'a str> {
    Known::or_unknown(
        parts.get(name).copied().filter(|text| !text.is_empty()),
        "not reported",
    )
}

/// Parses a part, or keeps the reason why it is missing.
fn parse_section<T>(part: Known<&str>, read: impl Fn(&str) -> Result<T, String>) -> Known<T> {
    match part {
        Known::Value(text) => read(text).map_or_else(Known::Unknown, Known::Value),
        Known::Unknown(why) => Known::Unknown(why),
    }
}

/// Returns the error message in place of a part.
fn error_reply(parts: &BTreeMap<&str, &str>, name: &str) -> Option<String> {
    parts
        .get(name)
        .filter(|text| !text.is_empty())
        .map(|text| quoted(text))
}

/// Parses a part that is a number.
fn number<T: std::str::FromStr>(parts: &BTreeMap<&str, &str>, name: &str) -> Known<T> {
    parse_section(section(parts, name), |text| {
        text.trim().parse().map_err(|_| quoted(text))
    })
}

/// Parses a part with the name of a setting and, on the next line, its value.
fn setting<T>(
    parts: &BTreeMap<&str, &str>,
    name: &str,
    read: impl Fn(&str) -> Option<T>,
) -> Known<T> {
    if parts.contains_key("without-config") && !parts.contains_key(name) {
        return Known::unknown("CONFIG is disabled: add this setting to the configuration file");
    }
    parse_section(section(parts, name), |text| {
        // An empty value leaves only the name of the setting; an error message contains blanks.
        let (key, value) = text.split_once('\n').unwrap_or((text, ""));
        let value = if key.trim().contains(' ') {
            None
        } else {
            read(value.trim())
        };
        value.ok_or_else(|| quoted(text))
    })
}

/// Replicas and the cluster bus count towards `maxclients` too, but not as clients.
fn connections(clients: &Info<'_>, replication: &Info<'_>) -> Option<Connections> {
    let with_probe: u32 = clients.number("connected_clients")?;
    let replicas: u32 = replication.number("connected_slaves").unwrap_or_default();
    let bus: u32 = clients.number("cluster_connections").unwrap_or_default();
    Some(Connections {
        used: with_probe
            .saturating_sub(1)
            .saturating_add(replicas)
            .saturating_add(bus),
        limit: clients.number("maxclients")?,
        setting: "maxclients",
    })
}

/// `DBSIZE` counts only database 0, but unlike `INFO` it fails while the server loads its data.
fn all_keys(parts: &BTreeMap<&str, &str>) -> Known<u64> {
    match number::<u64>(parts, "keys") {
        Known::Value(first) => Known::Value(first.max(in_keyspace(parts))),
        Known::Unknown(why) => Known::Unknown(why),
    }
}

/// Sums the keys of the lines `db0:keys=3,expires=1,avg_ttl=0`.
fn in_keyspace(parts: &BTreeMap<&str, &str>) -> u64 {
    let text = parts.get("keyspace").copied().unwrap_or_default();
    text.split([':', ','])
        .filter_map(|field| field.strip_prefix("keys=")?.parse::<u64>().ok())
        .fold(0, u64::saturating_add)
}

fn snapshot_path(parts: &BTreeMap<&str, &str>) -> Known<String> {
    match ["dir", "dbfilename"].map(|name| setting(parts, name, |value| Some(value.to_owned()))) {
        [Known::Value(directory), Known::Value(name)] => {
            Known::Value(format!("{directory}/{name}"))
        }
        [Known::Unknown(why), _] | [_, Known::Unknown(why)] => Known::Unknown(why),
    }
}

/// Whether the server persists its data: in an append-only file or in snapshots.
fn persists(parts: &BTreeMap<&str, &str>) -> Known<bool> {
    let aof = setting(parts, "appendonly", |value| match value {
        "yes" => Some(true),
        "no" => Some(false),
        _ => None,
    });
    let rdb = setting(parts, "save", |value| Some(!value.is_empty()));
    match (aof, rdb) {
        (Known::Value(true), _) | (_, Known::Value(true)) => Known::Value(true),
        (Known::Value(false), Known::Value(false)) => Known::Value(false),
        (Known::Unknown(why), _) | (_, Known::Unknown(why)) => Known::Unknown(why),
    }
}

/// Returns the last failed operation of persistence.
fn failed_to_write(persistence: &Info<'_>) -> Option<&'static str> {
    let writes = [
        ("rdb_last_bgsave_status", "BGSAVE"),
        ("aof_last_write_status", "writing the append-only file"),
        ("aof_last_bgrewrite_status", "BGREWRITEAOF"),
    ];
    let failed = writes
        .into_iter()
        .find(|(field, _)| persistence.text(field).is_some_and(|status| status != "ok"));
    failed.map(|(_, what)| what)
}

impl Server {
    /// Describes the writes that another master lacks. A master that has restarted has a new
    /// history, so only its keys can be counted.
    pub(super) fn unshared(&self, other: &Self) -> Option<String> {
        let fork = |promoted: &Self, old: &Self| {
            promoted
                .previous_history
                .as_ref()
                .filter(|(id, _)| *id == old.replication_id)
                .map(|(_, next)| *next)
        };
        match fork(self, other).or_else(|| fork(other, self)) {
            Some(next) => Some(format!(
                "{} of writes",
                crate::phrase::bytes(self.offset.saturating_add(1).saturating_sub(next))
            )),
            None => self
                .keys
                .value()
                .map(|keys| format!("up to {}", crate::phrase::count(*keys, "key"))),
        }
    }
}
