//! Redis and Valkey: a master with replicas, with or without Sentinel, and Redis Cluster.
//!
//! One probe per server: `INFO`, some settings, and the nodes of a cluster
//! (`probe.sh`); another one per sentinel (`probe-sentinel.sh`). Roles come from the servers;
//! sentinels only add whether a failover is possible. `tests/data/redis` was recorded from Redis
//! 7.0.15 and Valkey 8.1.

mod automatic_failover;
pub(super) mod clients;
mod cluster;
mod cluster_addition;
mod cluster_removal;
mod cluster_replacement;
mod configuration;
mod consumers;
mod findings;
mod former_pods;
mod info;
mod last_snapshot;
mod modules;
mod nodes;
mod objections;
mod operations;
mod persistence;
mod probe;
mod promotion;
mod recognise;
mod removal;
mod resync;
mod sentinel;
mod sentinel_set;
mod server;
mod topology;

#[cfg(test)]
mod tests;

use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::data_directory::DataFormat;
use crate::engine_api::script::console_argv;
use crate::engine_api::{
    AdditionMethod, Copies, Engine, FixedSettings, FollowEmpty, Operations, Promoter,
    RemovalMethod, Restart, Resync,
};
use crate::model::DumpMethod;
pub(crate) use probe::{has_withheld_password, password_probe};
pub(crate) use recognise::{only_sentinel, runs_sentinel};

/// The beginning of every script that connects to a server or a sentinel.
const CLIENT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("files.sh"),
    include_str!("client.sh"),
    include_str!("connect.sh")
);

/// The script of `exec`.
const CONSOLE: &[&str] = &[
    include_str!("../../engine_api/lines.sh"),
    CLIENT,
    include_str!("console.sh"),
];

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "redis",
    title: "Redis",
    directories: "configured dir",
    data_format: Some(DataFormat::Redis),
    is_verified: true,
    recognition: &recognise::ServerOrSentinel,
    probes: |_, pod, container| probe::probes(pod, container),
    read: topology::topology,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[
        judge::<removal::RemovalCheck>,
        judge::<former_pods::Listing>,
        judge::<sentinel_set::Peers>,
        judge::<WithId<cluster_removal::NodeState>>,
        judge::<promotion::PromotionCheck>,
        judge::<last_snapshot::SaveCheck>,
    ],
    resync: Resync::Verified(resync::rebuild),
    configurator: Some(configuration::CONFIGURATOR),
    restart: Restart {
        maintenance: persistence::maintenance,
        risk: resync::restart_risk,
        member_notes: consumers::restart_notes,
        shutdown: Some(concat!(
            include_str!("../pass-stop-signal.sh"),
            "pass_stop_signal TERM redis-server valkey-server"
        )),
        ..Restart::PLAIN
    },
    promoter: Some(Promoter {
        required_replicas: promotion::required_replicas,
        repair: promotion::repair,
        disconnect_clients: || Some(operations::DISCONNECT_CLIENTS.with(&[])),
        shard_primary_of: promotion::shard_primary_of,
        manager: promotion::MANAGER,
        unsaved_role: promotion::unsaved_role,
        why_primary_stays: promotion::why_master_stays,
        saved_as_primary: promotion::saved_as_master,
        ..Promoter::new(promotion::METHODS, 6379)
    }),
    role_probes: &[probe::ID],
    clients: clients::CLIENTS,
    dump: Some(DumpMethod {
        program: "redis-cli --rdb -",
        extension: "rdb",
    }),
    console: |workload, _, words| {
        let kind = match only_sentinel(&workload.template.containers) {
            Some(_) => "sentinel",
            None => "server",
        };
        Some(console_argv(CONSOLE, &[&[kind], words].concat()))
    },
    operations: Operations {
        pipes: operations::PIPES,
        cleanups: operations::CLEANUPS,
        slow: &[operations::SPREAD_SLOTS, operations::TAKE_SLOTS],
        ..operations::OPERATIONS
    },
    copies: Copies {
        resync_empty_replica: true,
        follow_empty: FollowEmpty::Primary,
        can_refill: cluster_replacement::can_refill,
        ..Copies::USUAL
    },
    fixed_settings: FixedSettings {
        memory: "maxmemory",
        cpu: "io-threads",
    },
    addition: AdditionMethod {
        risk: Some("may start a second primary"),
        ..AdditionMethod::planned(resync::addition)
    },
    peer_ports: &[6379, 16379, 26379],
    log_files: Some("/var/log/redis/*.log /data/redis*.log"),
    upgrades: super::upgrades::REDIS,
    ..Engine::UNKNOWN
};
