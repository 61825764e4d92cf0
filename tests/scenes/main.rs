//! The program against a fake API server.
//!
//! A scene proves how the program reacts to the responses of Kubernetes and of an engine: its
//! output, refusals, requests, waits and journal. It does not prove that these responses are
//! realistic: `tests/live` does. `controllers.rs` lists the supported behaviour of Kubernetes; a
//! request that is not supported fails the test.
//!
//! ```text
//! let scene = Scene::new("mq", "rabbitmq:4.1.3", 4);                  // with 4 ready pods
//! scene.exec(|_cluster, call| match call.args()[..] {                // commands in its containers
//!     ["rabbitmq"] => prints(sections([("status", STATUS), ("node", "rabbit@mq-0.mq")])),
//!     _ => None,                                                      // fails the test
//! });
//! scene.patch("statefulsets/mq", json!({"spec": {"replicas": 5}}));   // as `kubectl patch`
//! let output = scene.run(&["scale-down", "mq", "--by", "1", "--yes"]).expect_exit(0);
//! assert!(output.contains("done") && scene.names("pods").len() == 4);
//! ```
//!
//! - Use the recorded output of real servers where it exists:
//!   `recorded("rabbitmq/4.0.5/queues-healthy.txt")`.
//! - `scene.shell("kubectl ...")` runs the real kubectl; `scene.run_suggestion(finding)` runs the
//!   command that a finding suggests.
//! - If `scene.run(...)` is refused, `fixes` follows the printed fixes on copies of the cluster.
//! - The closure of `exec` can keep state between commands, and can change the cluster.
//! - `scene.start(...)` returns while the program runs. It can then be interrupted, the cluster be
//!   changed, or the API server stop.
//! - Time is simulated (`clock.rs`). It passes only while the test waits for a program, or with
//!   `running.let_pass(...)`. Read it with `scene.now()`, and never sleep.
//! - `scene.run_with_fault(...)` injects a fault at a change; `scene.run(&["resume", ...])`
//!   continues the run.

mod admission;
mod after_start;
mod binding;
mod clock;
#[path = "../programs/protocol.rs"]
mod clock_protocol;
mod cluster;
mod controllers;
mod discovery;
mod disks;
mod distance;
mod exec;
mod fault;
mod fixes;
mod forgery;
mod hazards;
mod hints;
mod nodes;
mod poolers;
mod postgres;
#[expect(dead_code, reason = "the tests of `it` need more of it")]
#[path = "../it/support/program.rs"]
mod program;
#[expect(dead_code, reason = "the tests of the mover need more of it")]
#[path = "../mover/support/random.rs"]
mod random;
#[path = "../live/support/read_set.rs"]
mod read_set;
mod replication;
#[path = "../live/support/report.rs"]
mod report;
mod request;
mod running;
mod scene;
mod scheduler;
mod server;
mod volumes;

mod absent_nodes;
mod account;
mod adopt;
mod book;
mod candidates;
mod cassandra;
mod changed;
mod check;
mod cleanup;
mod clickhouse;
mod cockroachdb;
mod completion;
mod configuration;
mod consequences;
mod console;
mod copies;
mod credentials;
mod cures;
mod databases;
mod dead_ends;
mod dead_nodes;
mod debug;
mod debug_log;
mod deletion;
mod directories;
mod downtime;
mod drain;
mod early_route;
mod elasticsearch;
mod etcd;
mod exchange_sweep;
mod failovers;
mod holds;
mod installations;
mod interruptions;
mod kafka;
mod kept_volumes;
mod labels;
mod manifest_files;
mod mariadb_accounts;
mod member_states;
mod migrate;
mod migrate_interference;
mod migrate_other_users;
mod mongodb;
mod mysql;
mod mysql_configuration;
mod mysql_preconditions;
mod mysql_rows;
mod namespace_owner;
mod nats;
mod new_volumes;
mod next_pod;
mod no_master;
mod offline;
mod open_runs;
mod other_data;
mod other_owners;
mod pause;
mod pause_length;
mod permissions;
mod placement;
mod pods;
mod preconditions;
mod preflight;
mod primary_volumes;
mod promotions;
mod questions;
mod rabbitmq;
mod redis_configuration;
mod redis_save;
mod refusals;
mod related_objects;
mod resize;
mod restart;
mod restarting_replicas;
mod rollout;
mod routes;
mod runs;
mod same_answers;
#[path = "../it/support/sample.rs"]
mod sample;
mod scale_down;
mod scale_up;
mod scripting;
mod second_person;
mod security;
mod sentinel;
mod sequences;
mod shared_files;
mod slow_members;
#[path = "../live/support/states.rs"]
mod states;
mod status;
mod stops;
mod storage;
mod stored;
mod suggestions;
mod survey;
mod sweep;
mod template_cures;
mod tenant_bounds;
mod tenant_journal;
mod tenant_owner;
mod tenant_quote;
mod tenant_secrets;
#[path = "../it/support/tls.rs"]
mod tls;
mod traffic;
mod unused;
mod upgrades;
mod vault;
mod wal_archive;
mod watch;
mod ways_out;
mod whole_database;
mod wire;
mod yugabytedb;
mod zones;

/// Reads recorded output: `rabbitmq/4.0.5/queues-healthy.txt`.
#[track_caller]
fn recorded(path: &str) -> String {
    let path = format!("{}/tests/data/{path}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}
