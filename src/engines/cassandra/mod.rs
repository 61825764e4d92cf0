//! Cassandra, and products with its nodetool.
//!
//! Each probe is one run of nodetool, and starts a JVM (`probe.sh`): `status` and `info` identify
//! the members; then `netstats`, `compactionstats`, and on one node `describecluster`.
//! A decommissioned node still responds and still lists the others, so only the
//! view of nodes in the ring counts. The recordings in `tests/data/cassandra` are from Cassandra
//! 5.0.6.

mod addition;
mod compactions;
mod description;
mod findings;
mod info;
mod netstats;
pub(super) mod nodetool;
mod objections;
mod removal;
mod replacement;
mod ring;
mod topology;

#[cfg(test)]
mod tests;

use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::{
    AdditionMethod, Engine, FixedSettings, Maintenance, Operations, RemovalMethod, Restart, Resync,
};

/// How a workload is recognised as Cassandra. Port 9042 alone could also be YugabyteDB or Scylla.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("cassandra.datastax.com/cluster", None),
        ("app.kubernetes.io/name", Some("cassandra")),
    ],
    images: &["cassandra", "cass", "dse"],
    sidecars: &[
        "yugabyte",
        "yugabytedb",
        "scylla",
        "exporter",
        "metrics",
        "operator",
        "reaper",
        "medusa",
        "stress",
        "web",
        "ui",
        "backup",
        "init",
        "config",
        "logger",
        "client",
        "proxy",
        "stargate",
    ],
    ports: &[&[9042, 7000], &[9042, 7001], &[9042, 7199]],
    variables: &[
        "CASSANDRA_SEEDS",
        "CASSANDRA_ENDPOINT_SNITCH",
        "CASSANDRA_DC",
        "CASSANDRA_RACK",
    ],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "cassandra",
    title: "Cassandra",
    directories: r#"configured "data_file_directories commitlog_directory hints_directory \
        cdc_raw_directory" /etc/cassandra/cassandra.yaml \
        /opt/bitnami/cassandra/conf/cassandra.yaml
        at /var/lib/cassandra"#,

    is_verified: true,
    recognition: &FINGERPRINT,
    probes: |_, _, container| nodetool::probes(container),
    cluster_probes: &[topology::DESCRIPTION],
    client_start_seconds: 15,
    read: topology::topology,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<WithId<removal::NodeState>>],
    resync: Resync::Verified(replacement::rebuild),
    clients: nodetool::CLIENTS,
    role_probes: &[nodetool::Query::Status.id()],
    operations: Operations {
        pipes: &[(nodetool::FIND_NEW_NODE, nodetool::REPAIR_NEW_NODE)],
        ..nodetool::OPERATIONS
    },
    fixed_settings: FixedSettings::JVM,
    restart: Restart {
        maintenance: |answers, request| Maintenance::draining(nodetool::drain(answers, request)),
        ..Restart::PLAIN
    },
    addition: AdditionMethod {
        risk: Some("may start a cluster of its own, or a seed, which joins without data"),
        ..AdditionMethod::planned(addition::addition)
    },
    peer_ports: &[7000],
    log_files: Some("/var/log/cassandra/system.log"),
    upgrades: super::upgrades::CASSANDRA,
    ..Engine::UNKNOWN
};
