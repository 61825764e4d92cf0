//! Elasticsearch and OpenSearch. Their APIs are nearly the same; `GET /` returns which one it is.
//!
//! `probe.sh` queries the local node of every pod with `curl`: its local state and, when it has an
//! elected master, the state of the cluster. All nodes are queried because an isolated node reports
//! another state. The recordings in `tests/data/elasticsearch` are from OpenSearch 2.19.1;
//! Elasticsearch itself has not been tested.

mod findings;
mod maintenance;
mod node;
mod objections;
mod operations;
mod removal;
mod replacement;
mod shards;
mod topology;
mod watermark;

#[cfg(test)]
mod tests;

use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::{
    Addition, AdditionMethod, Engine, FixedSettings, OldVolume, RemovalMethod, Restart, Resync,
};

/// How a workload is recognised as Elasticsearch or OpenSearch.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("elasticsearch.k8s.elastic.co/cluster-name", None),
        ("opster.io/opensearch-cluster", None),
        ("app.kubernetes.io/name", Some("elasticsearch")),
        ("app.kubernetes.io/name", Some("opensearch")),
    ],
    images: &["elasticsearch", "opensearch"],
    sidecars: &[
        "exporter",
        "metrics",
        "kibana",
        "dashboards",
        "operator",
        "curator",
        "cerebro",
        "init",
        "setup",
        "proxy",
        "snapshot",
        "metricbeat",
        "filebeat",
    ],
    ports: &[&[9200, 9300]],
    variables: &[
        "discovery.seed_hosts",
        "cluster.initial_master_nodes",
        "cluster.initial_cluster_manager_nodes",
        "ES_JAVA_OPTS",
        "OPENSEARCH_JAVA_OPTS",
    ],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "elasticsearch",
    title: "Elasticsearch",
    directories: r#"configured "path.data Epath.data data path.repo Epath.repo repo" \
        config/*search.yml
        at data /usr/share/*search/data"#,
    is_verified: true,
    recognition: &FINGERPRINT,
    probes: |_, _, container| node::probes(container),
    cluster_probes: &[node::CLUSTER],
    read: topology::topology,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[
        judge::<WithId<removal::NodeState>>,
        judge::<maintenance::MaintenanceCheck>,
    ],
    restart: Restart {
        maintenance: maintenance::prepare_maintenance,
        ..Restart::PLAIN
    },
    resync: Resync::Verified(replacement::rebuild),
    // The master decides which shards of an old volume are still of use.
    addition: AdditionMethod::planned(|answers, _| {
        Addition::by_discovery(answers, OldVolume::CatchesUp)
    }),
    precondition_probe: Some(node::movability_probe),
    role_probes: &[node::ID],
    clients: operations::CLIENTS,
    operations: operations::OPERATIONS,
    fixed_settings: FixedSettings::JVM,
    peer_ports: &[9300],
    upgrades: super::upgrades::ELASTICSEARCH,
    ..Engine::UNKNOWN
};
