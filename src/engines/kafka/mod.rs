//! Kafka in KRaft mode: brokers hold replicas of partitions, controllers form the metadata quorum;
//! many servers are both.
//!
//! Each tool starts a JVM, so one server is asked for the partitions and the voters, and the others
//! only for their identity (`probe.sh`). Changes are sent through
//! a remaining broker (`change.sh`). The recordings in `tests/data/kafka` are from Kafka 3.9.1.

mod answers;
mod assignment;
mod removal;
#[cfg(test)]
mod tests;
mod topology;

use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::{
    Addition, AdditionMethod, Engine, FixedSettings, LeaderTransfer, OldVolume, Operations,
    RemovalMethod, Resync,
};

/// How a workload is recognised as Kafka.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[("app.kubernetes.io/name", Some("kafka"))],
    images: &["kafka"],
    sidecars: &[
        "exporter",
        "connect",
        "ui",
        "manager",
        "bridge",
        "rest",
        "operator",
        "init",
        "metrics",
        "jmx",
        "proxy",
        "client",
        "registry",
        "mirror",
        "provisioning",
    ],
    ports: &[&[9092, 9093]],
    variables: &[
        "KAFKA_NODE_ID",
        "KAFKA_PROCESS_ROLES",
        "KAFKA_CFG_PROCESS_ROLES",
        "KAFKA_ADVERTISED_LISTENERS",
    ],
};

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "kafka",
    title: "Kafka",
    directories: r#"configured "log.dirs log.dir metadata.log.dir"
        at /var/lib/kafka/data /tmp/kafka-logs /tmp/kraft-combined-logs"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| answers::probes(container),
    cluster_probes: &[answers::TOPICS, answers::VOTERS],
    client_start_seconds: 15,
    read: topology::topology,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<WithId<removal::BrokerState>>],
    leader_transfer: LeaderTransfer::Manual(
        "none is needed before a restart: a broker that stops hands over its partitions as fast by \
         itself",
    ),
    resync: Resync::Verified(|answers, request| {
        let steps = "delete its PVC and its pod; in a dynamic quorum, run `remove-controller` of \
                     kafka-metadata-quorum.sh before that, and `add-controller` after it";
        crate::engine_api::rebuild::unless_voter(answers, request, steps)
    }),
    is_verified: true,
    role_probes: &[answers::SERVER, answers::TOPICS.id],
    operations: Operations {
        pipes: &[(removal::NO_INPUT, removal::ADD_CONTROLLER)],
        lookup: removal::lookup,
        ..removal::OPERATIONS
    },
    fixed_settings: FixedSettings::JVM,
    addition: AdditionMethod {
        manual_command: Some("kafka-metadata-quorum.sh add-controller"),
        // A broker truncates what its old volume has beyond the leaders.
        ..AdditionMethod::planned(|answers, _| Addition {
            note: Some(
                "existing partitions stay where they are; kafka-reassign-partitions.sh moves them",
            ),
            ..Addition::by_discovery(answers, OldVolume::CatchesUp)
        })
    },
    peer_ports: &[9093],
    ..Engine::UNKNOWN
};
