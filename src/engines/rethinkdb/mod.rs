//! RethinkDB: the shards of every table have replicas on several servers; one of them is the
//! primary.
//!
//! One probe per pod: a single query for four system tables (`probe.sh`). The recordings in
//! `tests/data/rethinkdb` are from RethinkDB 2.4.4.

mod removal;
#[cfg(test)]
mod tests;
mod transfer;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::engine_api::answer::{self, identifier};
use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::peers::{self, Peer};
use crate::engine_api::probed::{self, ProbedPods};
use crate::engine_api::script::single_probe;
use crate::engine_api::sections::Sections;
use crate::engine_api::unserved::data_without_writes;
use crate::engine_api::{Engine, LeaderTransfer, RemovalMethod, Resync};
use crate::model::{
    Known, Needs, Objection, Part, PartCopy, Pod, ProbeOutput, Rule, Topology, Workload,
};
use crate::phrase::{count, few};

/// How a workload is recognised as RethinkDB.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[("app.kubernetes.io/name", Some("rethinkdb"))],
    images: &["rethinkdb"],
    sidecars: &[
        "exporter", "metrics", "operator", "backup", "proxy", "probe", "init",
    ],
    ports: &[&[28015, 29015]],
    variables: &["RETHINKDB_PASSWORD"],
};

/// Name of the engine and ID of the probe.
const ID: &str = "rethinkdb";

/// Reads the system tables, or sends another query.
const SCRIPT: &str = concat!(include_str!("../env_or_file.sh"), include_str!("probe.sh"));

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: ID,
    title: "RethinkDB",
    directories: r#"configured "directory d"; at rethinkdb_data"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| single_probe(ID, container, SCRIPT),
    read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<WithId<removal::ServerState>>],
    leader_transfer: LeaderTransfer::OfShards(transfer::lead_shards),
    is_verified: true,
    resync: Resync::Manual {
        why: "a server with an empty volume joins as a new server without replicas",
        steps: "delete its PVC and its pod, and `reconfigure()` each table that it had",
    },
    role_probes: &[ID],
    operations: removal::OPERATIONS,
    peer_ports: &[29015],
    ..Engine::UNKNOWN
};

/// The four system tables.
#[derive(Deserialize)]
struct Tables {
    config: Vec<Config>,
    status: Vec<Status>,
    servers: Vec<ListedServer>,
    stats: Vec<Stats>,
}

/// Name of a table as queries use it.
fn label(db: &str, table: &str) -> String {
    identifier(&format!("{db}.{table}"))
}

/// Configured replicas of a table (`table_config`); without shards when no replica is available.
#[derive(Deserialize)]
struct Config {
    id: String,
    db: String,
    name: String,
    #[serde(default)]
    shards: Vec<ShardConfig>,
}

#[derive(Clone, Deserialize)]
struct ShardConfig {
    primary_replica: Option<String>,
    replicas: Vec<String>,
    #[serde(default)]
    nonvoting_replicas: Vec<String>,
}

impl ShardConfig {
    /// Whether the replica on a server votes: `replicas` includes the non-voting ones.
    fn has_vote(&self, server: &str) -> bool {
        !self.nonvoting_replicas.iter().any(|name| name == server)
    }

    fn voters(&self) -> impl Iterator<Item = &String> {
        self.replicas.iter().filter(|name| self.has_vote(name))
    }

    fn is_on(&self, server: &str) -> bool {
        self.replicas
            .iter()
            .chain(&self.nonvoting_replicas)
            .any(|name| name == server)
    }
}

/// Actual replicas of a table (`table_status`); without shards when no replica is available.
#[derive(Deserialize)]
struct Status {
    db: String,
    name: String,
    shards: Option<Vec<Shard>>,
    #[serde(rename = "status")]
    availability: Availability,
}

#[derive(Deserialize)]
struct Availability {
    ready_for_writes: bool,
}

impl Status {
    fn label(&self) -> String {
        label(&self.db, &self.name)
    }

    fn shards(&self) -> impl Iterator<Item = &Shard> {
        self.shards.iter().flatten()
    }

    /// Whether every replica is ready.
    fn is_ready(&self) -> bool {
        self.shards.is_some()
            && self
                .shards()
                .flat_map(|shard| &shard.replicas)
                .all(|replica| replica.state == "ready")
    }
}

#[derive(Deserialize)]
struct Shard {
    primary_replicas: Vec<String>,
    replicas: Vec<Replica>,
}

#[derive(Deserialize)]
struct Replica {
    server: String,
    state: String,
}

#[derive(Deserialize)]
struct ListedServer {
    name: String,
    network: Network,
    process: Process,
}

#[derive(Deserialize)]
struct Network {
    hostname: String,
}

#[derive(Deserialize)]
struct Process {
    version: String,
}

/// A row of `stats`. The rows of servers have `server` and count its clients.
#[derive(Deserialize)]
struct Stats {
    server: Option<String>,
    #[serde(default)]
    query_engine: BTreeMap<String, Value>,
}

impl Tables {
    fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let mut answer: Value = Sections::read(outputs, pod, ID)?.json("answer")?;
        let first = answer
            .get_mut("r")
            .and_then(|all| all.get_mut(0))
            .map_or_default(Value::take);
        // Type 1 is SUCCESS_ATOM; every other type here is an error with a message.
        if answer.get("t") != Some(&Value::from(1)) {
            return Err(match first.as_str() {
                Some(error) => answer::quoted(error),
                None => "unexpected output: neither tables nor an error".to_owned(),
            });
        }
        serde_json::from_value(first).map_err(answer::unexpected)
    }

    /// Finds the server of a pod: by its name, which is usually the pod's, otherwise by its host
    /// name.
    fn server(&self, pod: &str) -> Option<&ListedServer> {
        let named = self.servers.iter().find(|server| server.name == pod);
        named.or_else(|| {
            self.servers
                .iter()
                .find(|server| server.network.hostname == pod)
        })
    }

    /// Tables with a configured or actual replica on a server.
    fn tables_on(&self, server: &str) -> Vec<String> {
        let is_configured = |table: &&Config| table.shards.iter().any(|shard| shard.is_on(server));
        let has_replica = |table: &&Status| {
            table
                .shards()
                .flat_map(|shard| &shard.replicas)
                .any(|replica| replica.server == server)
        };
        let configured = self
            .config
            .iter()
            .filter(is_configured)
            .map(|one| (&one.db, &one.name));
        let actual = self
            .status
            .iter()
            .filter(has_replica)
            .map(|one| (&one.db, &one.name));
        let mut names: Vec<String> = configured
            .chain(actual)
            .map(|(db, name)| label(db, name))
            .collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Client connections of the queried server, without the one of the probe.
    fn clients(&self, server: &str) -> Known<u32> {
        let own = self
            .stats
            .iter()
            .find(|row| row.server.as_deref() == Some(server));
        let number = own.and_then(|row| {
            row.query_engine
                .get("client_connections")?
                .as_u64()?
                .checked_sub(1)
        });
        Known::or_unknown(
            number.and_then(|number| u32::try_from(number).ok()),
            "not counted",
        )
    }

    /// The shards with a replica on a server: each needs a ready replica, and a quorum of those
    /// that vote. Other servers notice an unresponsive one only after a while, so replicas on
    /// servers without a response do not count.
    fn parts(&self, server: &str, probed_pods: &ProbedPods<'_, Self>) -> Vec<Part> {
        let copy = |replica: &Replica| {
            let pod = probed_pods.iter().find(|probed| {
                self.server(probed.name())
                    .is_some_and(|one| one.name == replica.server)
            });
            let is_ready =
                replica.state == "ready" && pod.is_none_or(|probed| probed.server.is_ok());
            PartCopy::new(pod.map(|probed| probed.pod.name()), is_ready)
        };
        let mut parts = Vec::new();
        for table in &self.status {
            let config = self
                .config
                .iter()
                .find(|one| (&one.db, &one.name) == (&table.db, &table.name));
            for (at, shard) in table.shards().enumerate() {
                let config = config.and_then(|config| config.shards.get(at));
                let votes = |replica: &&Replica| {
                    config.is_none_or(|config| config.has_vote(&replica.server))
                };
                if shard
                    .replicas
                    .iter()
                    .any(|replica| replica.server == server)
                {
                    let voting = shard.replicas.iter().filter(votes).map(copy);
                    parts.push(Part::data(
                        "table",
                        table.label(),
                        Needs::Copy,
                        shard.replicas.iter().map(copy),
                    ));
                    parts.push(Part::data("table", table.label(), Needs::Quorum, voting));
                }
            }
        }
        parts
    }

    /// Objects if there are tables whose replicas are unknown.
    fn check_available(&self) -> Option<Objection> {
        let names: Vec<String> = self
            .status
            .iter()
            .filter(|table| table.shards.is_none())
            .map(Status::label)
            .collect();
        let why = || {
            Known::Value(format!(
                "{} not available: no replica responds",
                few(&names)
            ))
        };
        (!names.is_empty()).then(|| Rule::Health.for_now(why()))
    }
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = probed::parse(pods, outputs, Tables::read);
    let mut topology = peers::topology(&probed_pods, |probed| {
        let tables = probed.answer()?;
        let server = tables
            .server(probed.name())
            .ok_or("its server name is unknown")?;
        let version = server.process.version.split(' ').nth(1).map(identifier);
        let shards = || tables.status.iter().flat_map(Status::shards);
        let primaries = shards()
            .filter(|shard| shard.primary_replicas.contains(&server.name))
            .count();
        let copies = shards()
            .flat_map(|shard| &shard.replicas)
            .filter(|replica| replica.server == server.name)
            .count();
        Ok(Peer {
            share: Some(format!(
                "{}, {primaries} as primary",
                count(copies, "shard")
            )),
            connections: tables.clients(&server.name),
            version: Known::or_unknown(version, "no version reported"),
            parts: tables.parts(&server.name, &probed_pods),
            objections: tables.check_available().into_iter().collect(),
            ..Peer::named(identifier(&server.name))
        })
    });
    topology.cluster = probed_pods.servers().next().map(|reported| {
        format!(
            "{}, {}",
            count(reported.servers.len(), "server"),
            count(reported.status.len(), "table")
        )
    });
    let tables = probed_pods.servers().flat_map(|reported| &reported.status);
    topology.findings.extend(data_without_writes(
        workload,
        tables.map(|table| (table.label(), table.availability.ready_for_writes)),
    ));
    topology
}
