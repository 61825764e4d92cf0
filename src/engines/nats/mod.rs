//! NATS with JetStream: streams have one or several replicas, and the meta group of all servers
//! places them.
//!
//! One probe per pod (`probe.sh`), over the monitoring port. Only the meta leader lists the
//! servers. Changes of the meta group are sent by a client in `client.sh`, because server images
//! contain none, as a user of the system account from the server's configuration. The recordings in
//! `tests/data/nats` are from NATS 2.9.10 and 2.10.27.

mod addition;
mod removal;
mod replacement;
mod server;
mod topology;

#[cfg(test)]
mod tests;

use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::data_directory::DataFormat;
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::{AdditionMethod, Copies, Engine, LeaderTransfer, RemovalMethod, Resync};

/// How a workload is recognised as NATS.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[("app.kubernetes.io/name", Some("nats"))],
    images: &["nats"],
    sidecars: &[
        "box",
        "exporter",
        "reloader",
        "config",
        "surveyor",
        "operator",
        "metrics",
        "streaming",
        "account",
    ],
    ports: &[&[4222, 8222], &[4222, 6222]],
    variables: &[],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "nats",
    title: "NATS",
    directories: r#"configured "store_dir store sd"; at /tmp/nats/jetstream"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| vec![server::probe(container)],
    read: topology::topology,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[
        judge::<WithId<removal::ServerState>>,
        judge::<replacement::Streams>,
    ],
    leader_transfer: LeaderTransfer::Manual(
        "none is needed before a restart: a server that stops hands over its streams as fast by \
         itself",
    ),
    resync: Resync::Verified(replacement::rebuild),
    copies: Copies {
        can_refill: replacement::can_refill,
        ..Copies::USUAL
    },
    addition: AdditionMethod::planned(addition::addition),
    is_verified: true,
    role_probes: &[server::ID],
    operations: removal::OPERATIONS,
    peer_ports: &[6222],
    data_format: Some(DataFormat::Files),
    ..Engine::UNKNOWN
};
