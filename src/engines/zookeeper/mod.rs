//! ZooKeeper.
//!
//! One probe per pod (`probe.sh`): the response to `srvr`, which every ZooKeeper allows by default,
//! and the server list in its configuration. With dynamic reconfiguration, the server writes the
//! last committed list there. A removed server keeps following the leader without a vote, so its
//! own response does not show whether it is a member. `ruok` is no help either: it succeeds without
//! a quorum. The recordings in `tests/data/zookeeper` are from ZooKeeper 3.9.3.

mod keeper;
mod removal;
mod server;
mod topology;

#[cfg(test)]
mod tests;

pub(super) use keeper::KEEPER;

use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::rebuild::still_works;
use crate::engine_api::{
    AdditionMethod, Engine, FixedSettings, LeaderTransfer, ProbeAnswers, Rebuild, RebuildRequest,
    RemovalMethod, Resync,
};

/// How a workload is recognised as ZooKeeper. Port 2181 alone could also be ClickHouse Keeper.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[("app.kubernetes.io/name", Some("zookeeper"))],
    images: &["zookeeper"],
    sidecars: &[
        "exporter",
        "metrics",
        "operator",
        "ui",
        "web",
        "navigator",
        "backup",
        "init",
        "client",
        "exhibitor",
        "shell",
    ],
    ports: &[&[2181, 3888], &[2181, 2888]],
    variables: &[
        "ZOO_SERVERS",
        "ZOO_MY_ID",
        "ZOO_SERVER_ID",
        "ZOOKEEPER_SERVER_ID",
    ],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "zookeeper",
    title: "ZooKeeper",
    directories: r#"configured "dataDir dataLogDir" /conf/zoo.cfg"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| vec![server::probe(container)],
    read: topology::read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<WithId<removal::ServerState>>],
    leader_transfer: LeaderTransfer::Manual(
        "none is needed before a restart: the others elect a new leader when it stops",
    ),
    resync: Resync::Verified(rebuild),
    is_verified: true,
    role_probes: &[server::ID],
    quorum_ports: &[3888],
    operations: removal::OPERATIONS,
    fixed_settings: FixedSettings::JVM,
    addition: AdditionMethod::by_template_or("reconfig -add"),
    peer_ports: &[2888, 3888],
    ..Engine::UNKNOWN
};

/// A server that is down returns empty, and gets a snapshot from the leader. One that works may be
/// the only follower with the latest transactions, and could then elect a leader that lacks them.
/// <https://zookeeper.apache.org/doc/current/zookeeperAdmin.html#sc_troubleshooting>
fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let mut serving = answers.topology.serving();
    if serving.any(|server| server.pod == *request.name) {
        return Rebuild::refused(still_works(request.name, &request.workload.meta.namespace));
    }
    Rebuild::default()
}
