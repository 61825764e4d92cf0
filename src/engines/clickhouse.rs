//! ClickHouse: each server has its own tables; only replicated tables have copies on other servers.
//!
//! One probe per pod with `clickhouse-client`. It was never tested on a real server: the outputs in
//! `tests/data/clickhouse/documented` were written from its documentation and source. Only the
//! statements were run, on the embedded ClickHouse (chDB).

use serde::Deserialize;
use serde_json::Value;

use crate::engine_api::answer::{self, identifier};
use crate::engine_api::data_directory::DataFormat;
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::peers::{self, Peer};
use crate::engine_api::script::single_probe;
use crate::engine_api::sections::Sections;
use crate::engine_api::{Engine, LeaderTransfer, RemovalMethod, Resync, probed};
use crate::model::{Known, Needs, Objection, Part, PartCopy, Pod, ProbeOutput, Rule, Topology};
use crate::phrase::{count, few};

/// How a workload is recognised as ClickHouse.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("clickhouse")),
        ("clickhouse.altinity.com/chi", None),
    ],
    images: &["clickhouse"],
    sidecars: &[
        "keeper", "operator", "exporter", "backup", "metrics", "client", "init", "log",
    ],
    ports: &[&[8123, 9000], &[8123, 9009]],
    variables: &["CLICKHOUSE_DB", "CLICKHOUSE_USER", "CLICKHOUSE_ADMIN_USER"],
};

/// Name of the engine and ID of the probe.
const ID: &str = "clickhouse";

const SCRIPT: &str = concat!(
    include_str!("env_or_file.sh"),
    include_str!("sections.sh"),
    r#"
# The client reads the password from its environment.
user=$(env_or_file CLICKHOUSE_ADMIN_USER CLICKHOUSE_USER)
password=$(env_or_file CLICKHOUSE_ADMIN_PASSWORD CLICKHOUSE_PASSWORD)
export CLICKHOUSE_USER="${user:-default}" CLICKHOUSE_PASSWORD="$password"
# Without --host, it would query the server in CLICKHOUSE_HOST.
query() { clickhouse-client --host localhost --connect_timeout "${probe_seconds:-2}" --query "$1"; }
print_section version query 'SELECT version()' || {
  code=$?
  case $(query 'SELECT 1' 2>&1 </dev/null) in *AUTHENTICATION_FAILED* | *REQUIRED_PASSWORD*)
    if [ -z "$password" ]; then no_credentials "the container has no CLICKHOUSE_PASSWORD"; fi
    login_rejected "the password was rejected" ;;
  esac
  exit "$code"
}
print_section replicas query 'SELECT * FROM system.replicas FORMAT JSONEachRow'
# A Distributed table has data only until it has sent them to other servers.
print_section local query "SELECT (SELECT count() FROM system.tables
  WHERE (notEmpty(data_paths) OR total_rows > 0)
    AND database NOT IN ('system', 'INFORMATION_SCHEMA', 'information_schema')
    AND engine NOT LIKE 'Replicated%' AND engine NOT LIKE 'Shared%' AND engine NOT LIKE '%View'
    AND engine NOT IN ('Distributed', 'Merge', 'Alias', 'Dictionary'))
  + (SELECT count() FROM system.distribution_queue WHERE data_files > 0)"
print_section connections query "SELECT toUInt32(sum(value)) FROM system.metrics
  WHERE metric IN ('TCPConnection', 'HTTPConnection')"
echo '# end'
"#
);

/// How to remove a server manually.
const MANUAL_REMOVAL_HINT: &str = "stop writing to it; run `SYSTEM SYNC REPLICA TABLE` on the \
    other servers, so that they fetch its data; drop its tables; once its pod is deleted, run \
    `SYSTEM DROP REPLICA 'NAME'` on a remaining server";

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: ID,
    title: "ClickHouse",
    directories: r"configured path /etc/clickhouse-server/config.xml \
        /etc/clickhouse-server/config.d/*
        at /var/lib/clickhouse",
    recognition: &FINGERPRINT,
    probes: |_, _, container| single_probe(ID, container, SCRIPT),
    read: |_, pods, outputs| read(pods, outputs),
    removal: RemovalMethod::Manual(MANUAL_REMOVAL_HINT),
    leader_transfer: LeaderTransfer::Manual(
        "every replica accepts writes: redirect clients in the proxy or load balancer in front of \
         it",
    ),
    resync: Resync::Manual {
        why: "a replica with an empty volume has no tables, and no plan creates them",
        steps: "run `SYSTEM DROP REPLICA` for it on another replica, delete its PVC and its pod, \
                and create its tables again",
    },
    role_probes: &[ID],
    peer_ports: &[9009],
    log_files: Some("/var/log/clickhouse-server/*.err.log"),
    data_format: Some(DataFormat::Files),
    ..Engine::UNKNOWN
};

/// A replicated table, as a server reports it. Older versions write some numbers as strings.
#[derive(Deserialize)]
struct Table {
    database: String,
    #[serde(rename = "table")]
    name: String,
    is_readonly: Value,
    active_replicas: Value,
    /// Its path in Keeper, the same for all replicas.
    #[serde(default)]
    zookeeper_path: String,
    /// How far the replica is behind, in seconds.
    #[serde(default)]
    absolute_delay: Value,
}

/// ClickHouse itself sends no queries to a replica that is behind by more seconds
/// (`max_replica_delay_for_distributed_queries`).
const MAX_DELAY: u64 = 300;

impl Table {
    fn path(&self) -> String {
        identifier(&format!("{}.{}", self.database, self.name))
    }

    /// Whether the replica is connected to Keeper, and thus knows the others.
    fn is_writable(&self) -> bool {
        number(&self.is_readonly) == Some(0)
    }

    /// The table with its active replicas; `lagging` are the incomplete ones of all servers.
    fn part(&self, pod: &Pod, lagging: &[&Self]) -> Part {
        let active = number(&self.active_replicas)
            .and_then(|active| usize::try_from(active).ok())
            .unwrap_or(0);
        let incomplete = lagging
            .iter()
            .filter(|other| other.zookeeper_path == self.zookeeper_path)
            .count();
        let others = active.saturating_sub(incomplete + usize::from(!self.is_lagging()));
        Part::data(
            "table",
            self.path(),
            Needs::Copy,
            PartCopy::counted(pod.name(), others, active),
        )
    }

    /// Whether the replica still fetches the data from others.
    fn is_lagging(&self) -> bool {
        number(&self.absolute_delay).is_some_and(|delay| delay > MAX_DELAY)
    }
}

fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

fn parse_tables(sections: &Sections<'_>) -> Result<Vec<Table>, String> {
    let lines = sections
        .text("replicas")?
        .lines()
        .filter(|line| !line.trim().is_empty());
    let table = |line| serde_json::from_str(line).map_err(answer::unexpected);
    lines.map(table).collect()
}

fn count_local_tables(sections: &Sections<'_>) -> Result<usize, String> {
    sections
        .text("local")?
        .trim()
        .parse()
        .map_err(|_| "unexpected output".to_owned())
}

/// The state of one server.
struct Server {
    version: String,
    tables: Result<Vec<Table>, String>,
    local_tables: Result<usize, String>,
    connections: Option<u32>,
}

impl Server {
    fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let sections = Sections::read(outputs, pod, ID)?;
        let version = sections.text("version")?.trim();
        if !version.starts_with(|letter: char| letter.is_ascii_digit()) {
            return Err("unexpected output: no version".to_owned());
        }
        Ok(Self {
            version: identifier(version),
            tables: parse_tables(&sections),
            local_tables: count_local_tables(&sections),
            connections: sections
                .text("connections")
                .ok()
                .and_then(|text| text.trim().parse().ok()),
        })
    }
}

fn read(pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = probed::parse(pods, outputs, Server::read);
    let all_tables = probed_pods
        .servers()
        .flat_map(|server| server.tables.iter().flatten());
    let lagging: Vec<&Table> = all_tables.filter(|table| table.is_lagging()).collect();
    peers::topology(&probed_pods, |probed| {
        let Server {
            version,
            tables,
            local_tables,
            connections,
        } = probed.answer()?;
        let is_empty = tables
            .as_ref()
            .and_then(|tables| Ok(local_tables.as_ref()? + tables.len() == 0));
        let writable = tables.iter().flatten().filter(|table| table.is_writable());
        Ok(Peer {
            share: tables
                .as_ref()
                .ok()
                .map(|tables| count(tables.len(), "replicated table")),
            // The connection of the probe is not counted.
            connections: Known::or_unknown(
                connections.map(|all| all.saturating_sub(1)),
                "not counted",
            ),
            version: Known::Value(version.clone()),
            parts: writable
                .map(|table| table.part(probed.pod, &lagging))
                .collect(),
            is_removed: is_empty.map_or_else(Known::unknown, Known::Value),
            objections: objections(tables, local_tables),
            ..Peer::named(probed.name().to_owned())
        })
    })
}

/// Objects to tables that are not replicated, or whose other replicas are unknown.
fn objections(
    tables: &Result<Vec<Table>, String>,
    local: &Result<usize, String>,
) -> Vec<Objection> {
    let mut found = Vec::new();
    match tables {
        Ok(tables) => {
            let names: Vec<String> = tables
                .iter()
                .filter(|table| !table.is_writable())
                .map(Table::path)
                .collect();
            let why = || {
                format!(
                    "{} read-only on this server: other replicas are unknown",
                    few(&names)
                )
            };
            found.extend((!names.is_empty()).then(|| Rule::Health.transient(why())));
        }
        Err(why) => found.push(Rule::LastCopy.unknown(format!("replicas are unknown ({why})"))),
    }
    match local {
        Ok(0) => {}
        &Ok(number_local) => {
            found.push(Rule::LastCopy.transient(format!(
                "{} on this server",
                count(number_local, "unreplicated table")
            )));
        }
        Err(why) => {
            let why = format!("it is unknown which tables exist only here ({why})");
            found.push(Rule::LastCopy.unknown(why));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines::tests::{
        blockers_of, pod, probe_stdout, removal_refusals, role_names, scene,
    };

    fn answer(replicas: &str, local: &str) -> [ProbeOutput; 1] {
        let replicas = scene("clickhouse", &[("replicas", replicas)]);
        let text = format!("# version\n24.8.4.13\n# local\n{local}\n# connections\n4\n{replicas}");
        [probe_stdout("chi-0", "clickhouse", &text)]
    }

    fn blockers_for(replicas: &str, local: &str) -> Vec<String> {
        blockers_of(
            &crate::engines::tests::read(&ENGINE, &[pod("chi-0")], &answer(replicas, local)),
            "chi-0",
        )
    }

    #[test]
    fn a_server_is_safe_to_stop_if_its_tables_have_other_replicas() {
        let topology = crate::engines::tests::read(
            &ENGINE,
            &[pod("chi-0")],
            &answer("documented/system-replicas-healthy", "0"),
        );
        assert_eq!(
            (role_names(&topology), topology.version),
            (vec!["peer"], Known::Value("24.8.4.13".to_owned()))
        );
        assert_eq!(
            topology.members[0]
                .sessions
                .value()
                .map(|sessions| sessions.total()),
            Some(3)
        );
        assert_eq!(topology.objections, []);
        assert_eq!(
            blockers_for("documented/system-replicas-healthy-quoted", "0"),
            [] as [&str; 0]
        );
        assert_eq!(
            blockers_for("documented/system-replicas-one-down", "0"),
            [] as [&str; 0]
        );
    }

    #[test]
    fn tables_without_another_replica_are_an_objection() {
        assert_eq!(
            blockers_for("documented/system-replicas-healthy", "2"),
            ["lastCopy: 2 unreplicated tables on this server"]
        );
        let readonly =
            "health: metrics.events read-only on this server: other replicas are unknown";
        assert_eq!(
            blockers_for("chdb-26.11.1/system-replicas-readonly", "0"),
            [readonly]
        );
        assert_eq!(
            blockers_for("documented/system-replicas-healthy", "?"),
            ["lastCopy? it is unknown which tables exist only here (unexpected output)"]
        );
    }

    #[test]
    fn a_server_with_tables_is_not_removed() {
        let refusals = |local| {
            removal_refusals(
                &ENGINE,
                &[pod("chi-0")],
                &answer("documented/system-replicas-healthy", local),
                "chi-0",
            )
        };
        assert_eq!(
            refusals("1"),
            ["stillMember: chi-0 still has data or a vote"]
        );
    }
}
