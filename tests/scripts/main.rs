//! Runs the scripts of engines on real servers without Kubernetes. The engine's own code plans
//! every command; the commands run in the images of the test cluster.
#![cfg(target_os = "linux")]

mod adopt;
mod clients;
mod cures;
mod image;
mod kept_volumes;
mod mariadb_accounts;
mod mongodb;
mod mysql;
mod mysql_configuration;
mod mysql_preconditions;
mod mysql_rows;
mod node;
mod older_directory;
mod postgres;
mod postgres_candidates;
mod postgres_configuration;
mod postgres_preconditions;
mod postgres_wal_readers;
mod program;
mod rebuild;
mod redis;
mod redis_cluster;
mod redis_configuration;
mod redis_save;
mod repairs;
mod set;
