//! RabbitMQ: quorum queues and streams have replicas on several nodes, classic queues exist on one
//! node.
//!
//! Each probe (`probe.sh`) starts an Erlang VM: every node reports the cluster status, and one the
//! queues. Changes are sent through a remaining node (`change.sh`), which can control all
//! others. The recordings in `tests/data/rabbitmq` are from RabbitMQ 3.10.8 and 4.0.5.
//!
//! A short downtime of a node needs no preparation: on shutdown it transfers its queue leaders
//! itself, and queues accept messages again after 0.2 s. With maintenance mode before the shutdown
//! it was 0.4 s.

mod addition;
mod answers;
mod removal;
mod repairs;
mod replacement;
#[cfg(test)]
mod tests;
mod topology;

use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::{
    AdditionMethod, Copies, Engine, FixedSettings, LeaderTransfer, Maintenance, RemovalMethod,
    Restart, Resync,
};

/// How a workload is recognised as RabbitMQ.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("rabbitmq")),
        ("app.kubernetes.io/part-of", Some("rabbitmq")),
    ],
    images: &["rabbitmq"],
    sidecars: &[
        "exporter",
        "operator",
        "init",
        "setup",
        "metrics",
        "messaging",
        "topology",
    ],
    ports: &[&[5672, 15672], &[5672, 25672], &[5672, 4369]],
    variables: &[
        "RABBITMQ_ERLANG_COOKIE",
        "RABBITMQ_NODENAME",
        "RABBITMQ_NODE_NAME",
    ],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "rabbitmq",
    title: "RabbitMQ",
    directories: r#"configured "RABBITMQ_MNESIA_BASE RABBITMQ_MNESIA_DIR RABBITMQ_QUORUM_DIR \
        RABBITMQ_STREAM_DIR MNESIA_BASE MNESIA_DIR" /etc/rabbitmq/rabbitmq-env.conf
        at /var/lib/rabbitmq/mnesia"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| answers::probes(container),
    cluster_probes: &[answers::QUEUES],
    client_start_seconds: 15,
    read: topology::topology,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<WithId<removal::NodeState>>],
    leader_transfer: LeaderTransfer::Manual(
        "none is needed before a restart: a node that stops hands over its queues as fast by \
         itself",
    ),
    resync: Resync::Verified(replacement::rebuild),
    copies: Copies {
        can_refill: replacement::can_refill,
        ..Copies::USUAL
    },
    restart: Restart {
        maintenance: |answers, request| Maintenance::draining(removal::drain(answers, request)),
        ..Restart::PLAIN
    },
    is_verified: true,
    role_probes: &[answers::STATUS],
    clients: repairs::CLIENTS,
    operations: removal::OPERATIONS,
    fixed_settings: FixedSettings {
        memory: "vm_memory_high_watermark",
        cpu: "the Erlang schedulers",
    },
    addition: AdditionMethod {
        manual_command: Some("rabbitmqctl join_cluster"),
        ..AdditionMethod::planned(addition::addition)
    },
    peer_ports: &[4369, 25672],
    log_files: Some("/var/log/rabbitmq/rabbit@*.log"),
    upgrades: super::upgrades::RABBITMQ,
    ..Engine::UNKNOWN
};
