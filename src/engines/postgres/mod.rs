//! PostgreSQL with plain streaming replication.
//!
//! One `psql` call per pod runs one statement over the local socket and returns one JSON document
//! (`probe.sql`). `pg_is_in_recovery()` decides the role. `tests/data/postgres` was recorded from
//! PostgreSQL 15.18 and 17.11.

mod addition;
mod archive;
pub(super) mod clients;
mod configuration;
mod findings;
mod operations;
pub mod pgbouncer;
pub mod pgpool;
pub(super) mod preconditions;
mod promotion;
mod recognise;
mod removal;
mod server;
mod slots;
mod sync;
mod topology;

#[cfg(test)]
mod tests;

use crate::engine_api::condition::judge;
use crate::engine_api::data_directory::DataFormat;
use crate::engine_api::script::console_argv;
use crate::engine_api::{
    AdditionMethod, Engine, FixedSettings, Joining, Operations, ProbeAnswers, Promoter,
    RemovalMethod, Restart, Resync,
};
use crate::model::{ContainerName, DumpMethod, Pod, PodName, ProbeOutput, Topology, Workload};
pub(super) use archive::{archive_before_rebuild, archive_before_stop, archive_findings};
#[cfg(test)]
pub(super) use promotion::PROMOTION_PROBES;
pub(super) use promotion::{
    Failover, METHODS, PromotionCheck, complete_patroni_switchover, describe_data_loss,
    measure_data_loss, plan_election, plan_failover, plan_switchover, wal_readers,
};
pub(super) use recognise::FINGERPRINT;
pub(super) use removal::{RemovalCheck, objections, streaming_check};
pub(super) use server::{ID as PROBE_ID, Server, probe};
pub(super) use topology::{ProbedPod, ProbedPods, read_pods, topology};

/// The script of `exec`.
const CONSOLE: &[&str] = &[
    include_str!("../env_or_file.sh"),
    include_str!("server.sh"),
    include_str!("console.sh"),
];

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: "postgres",
    title: "PostgreSQL",
    directories: r#"data=${PGDATA:-/var/lib/postgresql/data}
        configured "D data_directory data_dir" "$data"/postgresql*.conf "$data"/conf.d/* \
        /opt/bitnami/postgresql/conf/conf.d/*
        at "$data" "$data/pg_wal" "$data"/pg_tblspc/*"#,
    data_format: Some(DataFormat::Postgres),
    is_verified: true,
    has_postgres_poolers: true,
    recognition: &FINGERPRINT,
    probes: |_, _, container| vec![probe(container)],
    read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<RemovalCheck>, judge::<PromotionCheck>],
    resync: Resync::Verified(addition::rebuild),
    promoter: Some(Promoter {
        required_replicas: promotion::required_replicas,
        measure_data_loss,
        repair: promotion::repair,
        manager: promotion::repmgr::MANAGER,
        saved_as_primary,
        disconnect_clients: || Some(operations::DISCONNECT_CLIENTS.with(&[])),
        ..Promoter::new(METHODS, 5432)
    }),
    precondition_probe: Some(preconditions::probe),
    role_probes: &[PROBE_ID],
    clients: clients::CLIENTS,
    dump: Some(DumpMethod {
        program: "pg_dumpall",
        extension: "sql",
    }),
    console: |_, _, words| Some(console_argv(CONSOLE, words)),
    operations: Operations {
        pipes: operations::PIPES,
        cleanups: operations::CLEANUPS,
        slow: &[operations::CHECKPOINT],
        ..operations::OPERATIONS
    },
    fixed_settings: FixedSettings {
        memory: "shared_buffers, work_mem, effective_cache_size",
        cpu: "max_parallel_workers",
    },
    configurator: Some(configuration::CONFIGURATOR),
    restart: Restart {
        note: Some("an evicted member gets a fast shutdown, which ends its sessions"),
        shutdown: Some(concat!(
            include_str!("../pass-stop-signal.sh"),
            include_str!("fast-shutdown.sh")
        )),
        maintenance: preconditions::maintenance,
        member_notes: preconditions::stop_notes,
        ..Restart::PLAIN
    },
    addition: AdditionMethod {
        joining: Joining::Steps(addition::addition),
        ..AdditionMethod::VERIFIED
    },
    peer_ports: &[5432],
    log_files: Some(
        r#""$PGDATA"/log/* "$PGDATA"/pg_log/* "$PGDATA"/../pg_log/* /var/log/postgresql/*.log"#,
    ),
    upgrades: super::upgrades::POSTGRES,
    ..Engine::UNKNOWN
};

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let mut topology = topology(&probed_pods);
    topology
        .findings
        .extend(findings::missing_slots(workload, &probed_pods));
    topology
        .findings
        .extend(archive_findings(workload, &probed_pods));
    probed_pods.compare_primaries(topology, Server::unshared)
}

/// Finds a standby whose files would end its recovery after a restart.
fn saved_as_primary(
    answers: &ProbeAnswers<'_>,
    _: &Workload,
    pod: &PodName,
    _: &ContainerName,
) -> Option<String> {
    let server = Server::read(
        answers.outputs,
        answers.pods.iter().find(|one| one.name() == *pod)?,
    )
    .ok()?;
    if server.has_standby_signal == Some(false) {
        return Some("its data directory has no standby.signal; create that file".to_owned());
    }
    server
        .has_recovery_target?
        .then(|| "its configuration has a recovery_target; remove that setting".to_owned())
}
