//! The program on a real cluster: real controllers, scheduler, kubelets and databases.
//!
//! `tests/live/run` starts clusters and runs the tests. To run one manually, as root:
//! `tests/cluster/cluster up --network-storage`, then `eval "$(tests/cluster/cluster env)" && cargo
//! test --test live MODULE::TEST`. A test has its cluster to itself: most of them cordon or stop
//! nodes. `LIVE_SCREENS=1` with `--nocapture` prints the screens of broken things, to be looked at.
//! `LIVE_SNAPSHOTS=DIRECTORY` saves a snapshot of each trouble, from which `tests/cases` are made.
#![expect(clippy::print_stdout, reason = "a test prints what it proves")]

mod support;

mod adopt;
mod after_start;
mod any_workload;
mod citus;
mod company;
mod current;
mod databases;
mod debug;
mod drain;
mod draining;
mod early_configuration;
mod early_route;
mod elasticsearch;
mod etcd;
mod exchange;
mod failover;
mod failover_faults;
mod galera;
mod generated_files;
mod kafka;
mod kept_volumes;
mod last_writes;
mod layouts;
mod life;
mod life_of_files;
mod lost_node;
mod lost_primary;
mod mariadb_defaults;
mod member_states;
mod migrate;
mod migrate_after;
mod migrate_faults;
mod migrate_interference;
mod migrate_placement;
mod migrate_plain;
mod minio;
mod mongodb;
mod mysql;
mod mysql_failover;
mod mysql_group;
mod mysql_kills;
mod mysql_semi_sync;
mod namespace_owner;
mod nats;
mod neighbour;
mod open_runs;
mod oracle;
mod out_of_service;
mod patroni;
mod patroni_failover;
mod permissions;
mod places;
mod plain_primary;
mod pooler;
mod postgres;
mod predictions;
mod production_mysql;
mod production_postgres;
mod production_redis;
mod promote;
mod promote_faults;
mod promote_request;
mod proxy;
mod published_tools;
mod rabbitmq;
mod reattach;
mod rebuild;
mod recovery;
mod redis;
mod redis_cluster;
mod redis_failover;
mod redis_sentinel;
mod resize;
mod restart;
mod restarting_replicas;
mod rethinkdb;
mod rollout;
mod scale_down;
mod sequences;
mod shared_files;
mod soak;
mod soak_data;
mod stopped_volumes;
mod storage;
mod thought;
mod troubles;
mod troubles_clients;
mod troubles_clusters;
mod troubles_data;
mod troubles_replicas;
mod troubles_servers;
mod tutorial;
mod upgrades;
mod vault;
mod yugabytedb;
mod zones;
mod zookeeper;
