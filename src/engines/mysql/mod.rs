//! MySQL and MariaDB: GTID replication, Group Replication and Galera Cluster.
//!
//! One probe per pod: the server's own client prints a few tables (`client.sh`, `probe.sh`). Both
//! engines use it; the answer decides the product, and whether the server belongs to a group or to
//! a Galera cluster. Otherwise a server with a replication channel is a replica, whatever its
//! `read_only`, and a writable one without a channel is a primary. `tests/data/mysql` and
//! `tests/data/mariadb` were recorded from MySQL 9.7.4 and MariaDB 10.11.18.

mod channel;
mod clients;
mod completeness;
mod configuration;
mod consumers;
mod findings;
mod galera;
mod group;
mod history;
mod operations;
mod preconditions;
mod probed_pod;
mod promotion;
mod rebuild;
mod recognise;
mod recovery;
mod removal;
mod restart;
mod result_tables;
mod semi_sync;
mod server;
mod topology;

#[cfg(test)]
mod tests;

use crate::engine_api::condition::judge;
use crate::engine_api::data_directory::DataFormat;
use crate::engine_api::peers::unresponsive_peers;
use crate::engine_api::script::console_argv;
use crate::engine_api::{
    AdditionMethod, Copies, Engine, FailoverManager, FixedSettings, FollowEmpty, Joining,
    Operations, Promoter, RemovalMethod, Restart, Resync, RowCounter,
};
use crate::model::{DumpMethod, Pod, ProbeOutput, Topology, Workload};
use probed_pod::read_pods;
use server::Server;

/// The script of `exec`.
const CONSOLE: &[&str] = &[
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    include_str!("console.sh"),
];

const COUNT_ROWS: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    include_str!("rows.sh")
);

/// MySQL and Percona Server.
pub(super) const MYSQL: Engine = Engine {
    name: "mysql",
    title: "MySQL",
    directories: r#"configured "datadir log-bin log_bin innodb-data-home-dir innodb_data_home_dir \
        innodb-log-group-home-dir innodb_log_group_home_dir innodb-undo-directory \
        innodb_undo_directory aria-log-dir-path aria_log_dir_path" \
        /etc/my.cnf /etc/my.cnf.d/* /etc/mysql/*.cnf /etc/mysql/*.d/*"#,
    data_format: Some(DataFormat::Mysql),
    is_verified: true,
    recognition: &recognise::MYSQL,
    probes: |_, _, container| vec![server::probe(container)],
    read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[
        judge::<removal::RemovalCheck>,
        judge::<promotion::PromotionCheck>,
    ],
    configurator: Some(configuration::CONFIGURATOR),
    row_counter: Some(RowCounter(COUNT_ROWS)),
    resync: Resync::Verified(rebuild::rebuild),
    precondition_probe: Some(preconditions::login_probe),
    restart: Restart {
        maintenance: restart::maintenance,
        member_notes: restart::notes,
        note: Some("a restart reverts SET GLOBAL of read_only and of replication variables"),
        ..Restart::PLAIN
    },
    promoter: Some(Promoter {
        required_replicas: promotion::required_replicas,
        measure_data_loss: promotion::measure_data_loss,
        repair: promotion::repair,
        why_primary_stays: promotion::why_primary_stays,
        privileged_accounts: promotion::privileged_accounts,
        privileged_clients: promotion::privileged_clients,
        // A position belongs to one binary log, and MariaDB uses the GTIDs of lost transactions
        // again: the `server_id` stays with the pod.
        rejoins_after_exchange: false,
        disconnect_clients: || Some(operations::DISCONNECT_CLIENTS.with(&[])),
        manager: FailoverManager {
            is_active: promotion::is_group,
            ..FailoverManager::NONE
        },
        ..Promoter::new(promotion::METHODS, 3306)
    }),
    recovery: recovery::recovery,
    role_probes: &[server::ID],
    clients: clients::CLIENTS,
    dump: Some(DumpMethod {
        program: "mysqldump -A --single-transaction --routines --events",
        extension: "sql",
    }),
    console: |_, _, words| Some(console_argv(CONSOLE, words)),
    without_free_text: |id, text| {
        (id == server::ID).then(|| result_tables::without_error_texts(text))
    },
    operations: Operations {
        pipes: operations::PIPES,
        cleanups: operations::CLEANUPS,
        constants: &[operations::CREDENTIALS],
        opening: operations::OPENING,
        ..operations::OPERATIONS
    },
    copies: Copies {
        follow_empty: FollowEmpty::FirstPeer,
        ..Copies::USUAL
    },
    fixed_settings: FixedSettings {
        memory: "innodb_buffer_pool_size",
        cpu: "its I/O and replication threads",
    },
    addition: AdditionMethod {
        joining: Joining::Steps(rebuild::addition),
        risk: Some("may start a second primary"),
        is_verified: true,
        ..AdditionMethod::BY_TEMPLATE
    },
    peer_ports: &[3306, 4444, 4567, 4568, 33061],
    log_files: Some(
        "/var/log/mysql/error.log /var/log/mysqld.log /var/lib/mysql/*.err \
         /var/lib/mysql/*error.log",
    ),
    upgrades: super::upgrades::MYSQL,
    ..Engine::UNKNOWN
};

/// MariaDB.
pub(super) const MARIADB: Engine = Engine {
    name: "mariadb",
    title: "MariaDB",
    data_format: Some(DataFormat::Mariadb),
    recognition: &recognise::MARIADB,
    dump: Some(DumpMethod {
        program: "mariadb-dump -A --single-transaction --routines --events",
        extension: "sql",
    }),
    copies: Copies {
        accept_privileged_writes: true,
        ..MYSQL.copies
    },
    // It uses those of MySQL.
    operations: Operations::NONE,
    upgrades: super::upgrades::MARIADB,
    ..MYSQL
};

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = read_pods(pods, outputs);
    let mut topology = if probed_pods.servers().any(Server::is_galera) {
        galera::topology(workload, &probed_pods)
    } else if probed_pods.servers().any(Server::is_group_member) {
        let mut topology = group::topology(workload, &probed_pods);
        topology
            .objections
            .extend(unresponsive_peers(&topology.members, outputs));
        topology
    } else {
        probed_pods.compare_primaries(topology::topology(&probed_pods), Server::unshared)
    };
    for member in &mut topology.members {
        if let Ok(server) = probed_pods.answer_of(member.pod.as_str()) {
            member.connections = server.connections();
            member.consumers = consumers::of(&probed_pods, member.pod.as_str(), server);
        }
    }
    let product = |server: &Server| {
        if server.is_mariadb() {
            MARIADB.title
        } else {
            MYSQL.title
        }
        .to_owned()
    };
    topology.title = topology
        .title
        .or_else(|| probed_pods.servers().next().map(product));
    topology
}
