//! etcd.
//!
//! Two probes per pod, each one run of etcdctl: the member's status and the member list. The
//! official images have no shell, so etcdctl runs directly, with the `ETCDCTL_*` variables of its
//! container. `client.sh` is used only when the container has variables that etcdctl does not
//! understand. A learner returns no member list. The recordings in `tests/data/etcd` are from etcd
//! 3.4.23 and 3.6.8.

mod addition;
mod client;
mod findings;
mod recovery;
mod removal;
mod status;
mod topology;

#[cfg(test)]
mod tests;

use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::{
    AdditionMethod, Engine, Joining, LeaderTransfer, Operations, RemovalMethod, Resync,
};

/// How a workload is recognised as etcd.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("etcd")),
        ("etcd_cluster", None),
    ],
    images: &["etcd"],
    sidecars: &[
        "exporter", "metrics", "operator", "backup", "restore", "defrag", "snapshot", "browser",
        "keeper", "proxy", "gateway", "init", "druid", "ui", "client",
    ],
    ports: &[&[2379, 2380]],
    variables: &[
        "ETCD_INITIAL_CLUSTER",
        "ETCD_INITIAL_CLUSTER_TOKEN",
        "ETCD_INITIAL_ADVERTISE_PEER_URLS",
    ],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "etcd",
    title: "etcd",
    directories: r#"configured "data-dir wal-dir ETCD_DATA_DIR ETCD_WAL_DIR"; at ./*.etcd"#,
    recognition: &FINGERPRINT,
    probes: |workload, _, container| client::probes(workload, container),
    read: topology::topology,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[
        judge::<WithId<removal::RemovalCheck>>,
        judge::<addition::AdditionCheck>,
    ],
    leader_transfer: LeaderTransfer::ToCandidate(removal::transfer),
    resync: Resync::Verified(addition::rebuild),
    recovery: |_, _| Some(&recovery::Etcd),
    is_verified: true,
    role_probes: &[client::Query::Status.id()],
    console: client::console,
    quorum_ports: &[2380],
    operations: Operations {
        lookup: client::lookup,
        servers: client::SERVERS,
        needs_member_name: client::needs_member_name,
        ..client::OPERATIONS
    },
    addition: AdditionMethod {
        joining: Joining::Steps(addition::addition),
        ..AdditionMethod::VERIFIED
    },
    peer_ports: &[2380],
    upgrades: super::upgrades::ETCD,
    ..Engine::UNKNOWN
};
