//! The oracle finds exactly the differences that are planted in a database.

use crate::mysql::mariadb_with_remote_root;
use crate::support::{
    Dialect, Job, Namespace, Oracle, TWO_MEMBERS, Topic, edited, proves, with_archive, workload,
};

fn start(set: &str, manifest: &str) -> Namespace {
    let namespace = Namespace::new(&format!("{set}-planted"));
    namespace.start(&edited(manifest, &[TWO_MEMBERS]), set, 2);
    namespace
}

#[track_caller]
fn assert_finds(oracle: &Oracle<'_>, planted: &[(Topic, &str)]) {
    let differences = oracle.judge(Job::Planned).unannounced;
    let found: Vec<(Topic, &str)> = differences
        .iter()
        .map(|difference| (difference.topic, difference.name.as_str()))
        .collect();
    assert_eq!(found, planted, "{differences:#?}");
    proves(format!("the oracle finds {found:?}"));
}

#[test]
fn differences_of_postgresql_and_of_objects_are_found() {
    let namespace = start("db", &with_archive(&workload("postgres")));
    let oracle = Oracle::begin(&namespace, Dialect::POSTGRES, "db-rw");

    // The restore opens, without the WAL after the gap.
    oracle.sh(
        "file=archive/$(query db-rw <<<'SELECT pg_walfile_name(pg_switch_wal())'); wait_until test \
         -e $file; rm $file",
    );
    namespace
        .exec("db-0", &["sh", "-c", "sed -i 1,2d $PGDATA/pg_hba.conf"])
        .ok();
    oracle.query(
        "db-0",
        "DELETE FROM store.written; UPDATE store.places SET latitude = 1234570 WHERE id = 3; ALTER \
         SYSTEM RESET work_mem; SELECT pg_reload_conf()",
    );
    oracle.sh(
        "drop() { query db-rw <<<\"SELECT pg_terminate_backend(active_pid, 5000), \
         pg_drop_replication_slot(slot_name) FROM $OUTSIDE_SLOTS\"; }; wait_until drop",
    );
    oracle.query(
        "db-1",
        "SELECT pg_create_physical_replication_slot('forgotten')",
    );
    namespace.patch(
        "service/db-rw",
        r#"{"spec": {"publishNotReadyAddresses": true}}"#,
    );
    namespace.kubectl(&["label", "pvc/data-db-1", "team-"]).ok();
    namespace.record("password=not-a-secret");

    // `sleep` never collects the child that it inherits from its shell.
    let zombie = "(sleep 0.5 & exec sleep 3600) >/dev/null 2>&1 &";
    namespace.exec("db-1", &["sh", "-c", zombie]).ok();
    namespace.exec_beside_traffic(&["tail", "/dev/zero"]);
    namespace
        .exec("db-1", &["sh", "-c", "touch $PGDATA/kubectl-stateful.left"])
        .ok();

    assert_finds(
        &oracle,
        &[
            (Topic::Writes, "missing"),
            (Topic::Data, "places"),
            (Topic::Replica, "forgotten on db-1"),
            (Topic::Setting, "work_mem"),
            (Topic::Login, "auditor"),
            (Topic::Login, "contractor"),
            (Topic::Login, "pg_hba.conf"),
            (Topic::Consumer, "barman"),
            (Topic::Archive, "restore"),
            (Topic::Object, "pvc/data-db-1"),
            (Topic::Object, "service/db-rw"),
            (Topic::Zombie, "sleep in db-1"),
            (Topic::OomKill, "dmesg"),
            (Topic::File, "kubectl-stateful.left"),
            (Topic::Secret, "screen"),
        ],
    );
}

#[test]
fn a_rounded_float_and_an_event_on_the_wrong_member_are_found() {
    let namespace = start("maria", &mariadb_with_remote_root());
    let oracle = Oracle::begin(&namespace, Dialect::MYSQL, "maria-rw");
    oracle.query(
        "maria-0",
        "SET GLOBAL event_scheduler = OFF; ALTER USER contractor_1 ACCOUNT UNLOCK",
    );
    oracle.query(
        "maria-1",
        "SET sql_log_bin = 0; UPDATE store.places SET latitude = 1234570 WHERE id = 3; SET GLOBAL \
         event_scheduler = ON; ALTER EVENT store.nightly ENABLE",
    );
    assert_finds(
        &oracle,
        &[
            (Topic::Replica, "maria-1"),
            (Topic::Replica, "nightly on maria-1"),
            (Topic::Setting, "event_scheduler"),
            (Topic::Login, "contractor"),
            (Topic::Event, "nightly"),
        ],
    );
}

#[test]
fn differences_of_redis_and_an_understated_pause_are_found() {
    let namespace = start("redis", &workload("redis"));
    let oracle = Oracle::begin(&namespace, Dialect::REDIS, "redis-rw");
    for command in [
        "PERSIST store:session",
        "CONFIG SET maxmemory-policy noeviction",
        "ACL DELUSER auditor_1",
        "CLIENT PAUSE 12000 WRITE",
    ] {
        oracle.query("redis-0", command);
    }
    namespace.record("done; writes paused for at most 0.5 s");
    assert_finds(
        &oracle,
        &[
            (Topic::Data, "store:session"),
            (Topic::Setting, "maxmemory-policy"),
            (Topic::Login, "auditor"),
            (Topic::Login, "auditor_1"),
            (Topic::Pause, "writes"),
        ],
    );
}
