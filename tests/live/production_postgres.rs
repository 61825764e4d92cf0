//! PostgreSQL as it is configured and used in production: after every job it is the same database.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use crate::failover::{freeze, thaw};
use crate::migrate::migrate_member;
use crate::resize::helm_upgrade;
use crate::support::{
    CommandResult, Dialect, Job, Method, Namespace, Node, Oracle, TWO_MEMBERS, Topic, edited,
    eventually, proves, run, with_archive, workload,
};

/// Shorter than the delays that the tests cause.
const SHORT_GRACE: (&str, &str) = ("GracePeriodSeconds: 60", "GracePeriodSeconds: 15");

const LOGICAL: (&str, &str) = ("args: [", "args: [-c, wal_level=logical, ");

/// <https://www.postgresql.org/docs/17/logical-replication-failover.html>
const SYNCHRONIZED_SLOTS: [(&str, &str); 2] = [
    (
        "args: [",
        "args: [-c, sync_replication_slots=on, -c, hot_standby_feedback=on, ",
    ),
    ("application_name=", "dbname=postgres application_name="),
];

/// Another port and superuser, TLS with `verify-full`, and no login without a password.
const HARDENED: [(&str, &str); 9] = [
    ("5432", "5433"),
    ("-U postgres", "-U dba"),
    ("-U, postgres", "-U, dba, --port=5433"),
    (
        "env: &env",
        "env: &env\n        - {name: POSTGRES_USER, value: dba}",
    ),
    (
        "args: [",
        "args: [-c, port=5433, -c, ssl=on, -c, ssl_cert_file=/tls/tls.crt, -c, \
         ssl_key_file=/tls/tls.key, ",
    ),
    (
        "export PGUSER",
        "export PGPORT=5433 PGSSLMODE=verify-full PGSSLROOTCERT=/tls/tls.crt PGUSER",
    ),
    (
        "echo \"host replication replicator all scram-sha-256\" >>",
        "printf '%s all all scram-sha-256\\n' local 'hostssl all' 'hostssl replication' >",
    ),
    (
        "volumeMounts:",
        "volumeMounts:\n        - {name: tls, mountPath: /tls}",
    ),
    (
        "volumes:",
        "volumes:\n      - {name: tls, secret: {secretName: tls, defaultMode: 416}}",
    ),
];

/// Without `wal_log_hints`, a failed primary cannot be rewound, and is re-cloned.
const SECOND_VOLUME: [(&str, &str); 3] = [
    ("wal_log_hints=on", "wal_log_hints=off"),
    (
        "volumeMounts:",
        "volumeMounts:\n        - {name: fast, mountPath: /fast}",
    ),
    (
        "volumeClaimTemplates:",
        "volumeClaimTemplates:\n  - {metadata: {name: fast}, spec: {accessModes: [ReadWriteOnce], \
         resources: {requests: {storage: 1Gi}}}}",
    ),
];

fn manifest(changes: &[(&str, &str)]) -> String {
    edited(&with_archive(&workload("postgres")), changes)
}

/// Starts a primary and one standby.
fn start<'n>(namespace: &'n Namespace, manifest: &str) -> Oracle<'n> {
    namespace.start(&edited(manifest, &[TWO_MEMBERS]), "db", 2);
    Oracle::begin(namespace, Dialect::POSTGRES, "db-rw")
}

fn alter_system(oracle: &Oracle<'_>, pod: &str, assignment: &str) {
    oracle.query(
        pod,
        &format!("ALTER SYSTEM SET {assignment}; SELECT pg_reload_conf()"),
    );
}

/// Stops the checkpointer of db-0 for twice as long as [`SHORT_GRACE`].
fn delay_checkpoints(namespace: &Namespace) {
    let checkpointer = freeze(namespace, "db-0", |_, line| line.contains("checkpointer"));
    thread::spawn(move || {
        thread::sleep(Duration::from_secs(30));
        thaw(&checkpointer);
    });
}

fn crash_and_fail_over(namespace: &Namespace, primary: &str) -> CommandResult {
    let include = r#"echo "include_if_exists '/dev/shm/broken'" >>$PGDATA/postgresql.conf"#;
    namespace.exec(primary, &["sh", "-c", include]).ok();
    namespace.crash(primary, "postgres");
    namespace.job("promote db --failover --accept-loss any")
}

#[test]
fn settings_access_rules_and_a_physical_slot_follow_the_primary() {
    let namespace = Namespace::new("db-configured");
    let oracle = start(&namespace, &manifest(&[]));
    let screen = namespace.stateful(&["status", "db", "-o", "wide"]).ok();
    for name in ["archive_command", "work_mem", "pg_hba"] {
        assert!(screen.contains(name), "{name}: {screen}");
    }
    assert!(!screen.contains("not-a-secret"), "{screen}");

    for method in [Method::Exchange, Method::Service] {
        let done = namespace.switch_over("db", method);
        assert!(done.combined().contains("barman"), "{done:?}");
        oracle.assert_same(&format!("{method:?}"));
        oracle.configure_primary();
    }
    namespace.job("restart db");
    oracle.assert_same("a restart");
}

#[test]
fn an_archive_that_lags_gets_no_gap_from_an_exchange_or_a_crash() {
    let namespace = Namespace::new("db-lagging");
    let oracle = start(&namespace, &manifest(&[SHORT_GRACE, LOGICAL]));
    oracle.sh("archive_on db-1.db; delay_archive 8 4");
    namespace.switch_over("db", Method::Exchange);
    oracle.assert_same("an exchange");

    namespace.use_method("db", Method::Service);
    oracle.query(
        "db-0",
        "SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')",
    );
    oracle.accept_changes();
    oracle.sh("delay_archive 5 4");
    crash_and_fail_over(&namespace, "db-0");
    let lost = oracle.assert_announced(Job::Failover, "a failover");
    assert!(
        lost.iter()
            .all(|difference| difference.topic != Topic::Archive),
        "{lost:#?}"
    );
}

#[test]
fn unarchived_wal_on_a_dead_node_calls_for_a_new_base_backup() {
    let namespace = Namespace::new("db-gap");
    let oracle = start(&namespace, &manifest(&[]));
    oracle.sh("archive_on db-1.db; delay_archive 3 600");
    let node = Node::new(&namespace.field("pod/db-0", "{.spec.nodeName}"));
    let dead = node.kill();
    node.until_down();
    oracle.sh("echo 0 >archive-delay");

    let failover = namespace.job("promote db --failover --accept-loss any --allow node-off");
    let screen = namespace.screen("db");
    namespace.rebuild_if_printed(&failover);
    drop(dead);

    // The run may also close the gap with the files that the standby has received.
    let lost = oracle.assert_announced(Job::Failover, "a failover");
    if lost
        .iter()
        .any(|difference| difference.topic == Topic::Archive)
    {
        assert!(failover.combined().contains("base backup"), "{failover:?}");
        assert!(screen.contains("base backup"), "{screen}");
    }
    oracle.configure_primary();
    proves("a new base backup can be restored");
}

#[test]
fn the_consumer_of_a_synchronized_slot_gets_every_row() {
    let namespace = Namespace::new("db-logical");
    let oracle = start(
        &namespace,
        &edited(&manifest(&SYNCHRONIZED_SLOTS), &[LOGICAL]),
    );
    oracle.query(
        "db-0",
        "SELECT pg_create_logical_replication_slot('unsynced', 'pgoutput')",
    );
    let shown = namespace.try_job("promote db --to 1 --dry-run");
    assert!(shown.combined().contains("unsynced"), "{shown:?}");

    oracle.query(
        "db-0",
        "SELECT pg_drop_replication_slot('unsynced'); SELECT \
         pg_create_logical_replication_slot('debezium', 'test_decoding', failover => true)",
    );
    let earlier = oracle.query("db-0", "SELECT max(n) FROM store.written");
    oracle.sh(
        "consume() { while sleep 1; do pg_recvlogical -n -h db-rw -d postgres -S debezium --start \
         -F 1 -s 1 -f changes || true; done; }; background consume",
    );
    oracle.accept_changes();

    for method in [Method::Exchange, Method::Service] {
        // A slot is synchronized once its consumer has passed a record of running transactions.
        oracle.sh(
            "is_synced() { query db-rw <<<'SELECT pg_log_standby_snapshot()'; query db-1.db \
             <<<'SELECT slot_name FROM pg_replication_slots WHERE synced AND NOT temporary' | grep \
             debezium; }; wait_until is_synced",
        );
        let done = namespace.switch_over("db", method);
        assert!(done.combined().contains("debezium"), "{done:?}");
        oracle.assert_same(&format!("{method:?}"));
    }

    let rows = oracle.query(
        "db-1",
        &format!("SELECT n FROM store.written WHERE n > {earlier}"),
    );
    eventually("every row at the consumer", || {
        let changes = oracle.sh("sed -n 's/^table store.written: INSERT.*://p' changes");
        let consumed: BTreeSet<&str> = changes.lines().collect();
        match rows.lines().find(|row| !consumed.contains(row)) {
            Some(row) => Err(format!("{row} is missing")),
            None => Ok(()),
        }
    });
}

#[test]
fn a_subscription_and_a_prepared_transaction_survive_a_switchover() {
    let namespace = Namespace::new("db-subscribed");
    let two_phases = ("args: [", "args: [-c, max_prepared_transactions=5, ");
    let oracle = start(&namespace, &manifest(&[two_phases]));
    oracle.sh(
        "initdb -U postgres -A trust -N publisher; echo 'host all all all trust' \
         >>publisher/pg_hba.conf; pg_ctl -D publisher -l publisher.log -o '-c wal_level=logical \
         -k /tmp' start; table='CREATE TABLE feed (n serial PRIMARY KEY);'; query /tmp \
         <<<\"$table CREATE PUBLICATION feed FOR TABLE feed\"; query db-rw <<<\"$table CREATE \
         SUBSCRIPTION feed CONNECTION 'host=$ADDRESS' PUBLICATION feed\"; publish() { query /tmp \
         <<<'INSERT INTO feed DEFAULT VALUES \\watch 0.2'; }; background publish",
    );
    oracle.query("db-0", "CREATE TABLE payments (n int)");

    for (method, primary) in [(Method::Exchange, "db-0"), (Method::Service, "db-1")] {
        oracle.query(
            "db-0",
            "BEGIN; INSERT INTO payments VALUES (1); PREPARE TRANSACTION 'payment'",
        );
        let done = namespace.switch_over("db", method);
        assert!(done.combined().contains("prepared transaction"), "{done:?}");
        oracle.query(primary, "COMMIT PREPARED 'payment'");

        let last = oracle.sh("query /tmp <<<'SELECT max(n) FROM feed'");
        let received = format!("SELECT count(*) FROM feed WHERE n <= {last}");
        oracle.until(primary, &received, &last);
        oracle.assert_same(&format!("{method:?}"));
    }
    assert_eq!(oracle.query("db-1", "SELECT count(*) FROM payments"), "2");
}

#[test]
fn an_exchange_waits_for_a_slow_checkpoint_of_many_dirty_pages() {
    let namespace = Namespace::new("db-dirty");
    let oracle = start(&namespace, &manifest(&[SHORT_GRACE]));
    alter_system(&oracle, "db-0", "bgwriter_lru_maxpages = 0");
    oracle.accept_changes();

    // One row fills a page, which saves CPU time and WAL.
    oracle.query(
        "db-0",
        "CREATE TABLE bulk (n int, filler char(500)) WITH (fillfactor = 10); INSERT INTO bulk \
         SELECT n, '' FROM generate_series(1, 20000) n",
    );
    delay_checkpoints(&namespace);
    let done = namespace.switch_over("db", Method::Exchange);
    assert!(!done.combined().contains("crash recovery"), "{done:?}");
    assert_eq!(oracle.query("db-0", "SELECT count(*) FROM bulk"), "20000");
    oracle.assert_same("an exchange");
}

fn a_query_that_blocks_replay_is_ended_before_the_pause(oracle: &Oracle<'_>) {
    oracle.sh(
        "PGPASSWORD=$USER_PASSWORD background query db-1.db -U store -c 'SELECT pg_sleep(900) FROM \
         store.totals'",
    );
    let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event =";
    oracle.until("db-1", &format!("{waiting} 'PgSleep'"), "1");
    oracle.query("db-0", "REFRESH MATERIALIZED VIEW store.totals");
    oracle.until("db-1", &format!("{waiting} 'relation'"), "1");

    // Ending the query, and refusing with its process ID, are both right.
    let reader = oracle.query(
        "db-1",
        "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
    );
    let result = oracle.namespace.try_job("promote db --to 1");
    if result.code != 0 {
        assert!(
            result.code == 4 && result.stderr.contains(&reader),
            "{result:?}"
        );
        oracle.query("db-1", &format!("SELECT pg_terminate_backend({reader})"));
    }
    oracle.assert_same("a query that blocks replay");
}

/// The standby stays connected with the old password.
fn a_stale_replication_password_stops_no_member(oracle: &Oracle<'_>) {
    let namespace = oracle.namespace;
    namespace.job("promote db --to 1 --dry-run");
    let hash = oracle.query(
        "db-0",
        "SELECT rolpassword FROM pg_authid WHERE rolname = 'replicator'",
    );
    let pods = || namespace.field("pod", "{.items[*].metadata.uid}");
    let before = pods();
    oracle.query("db-0", "ALTER ROLE replicator PASSWORD 'rotated'");

    let stopped = namespace.try_job("promote db --to 1");
    assert!(
        matches!(stopped.code, 4 | 5) && stopped.stderr.contains("replicator"),
        "{stopped:?}"
    );
    assert_eq!(pods(), before);
    oracle.query("db-0", &format!("ALTER ROLE replicator PASSWORD '{hash}'"));
    oracle.assert_same("a stale replication password");
}

#[test]
fn an_exchange_checks_queries_and_logins_and_counts_the_wait_for_a_synchronous_standby() {
    let namespace = Namespace::new("db-preconditions");
    let patient = ("args: [", "args: [-c, max_standby_streaming_delay=-1, ");
    let oracle = start(&namespace, &manifest(&[patient]));
    namespace.use_method("db", Method::Exchange);
    a_query_that_blocks_replay_is_ended_before_the_pause(&oracle);

    // With `*`, pg_receivewal would confirm commits too.
    alter_system(&oracle, "db-0", r#"synchronous_standby_names = '"db-1"'"#);
    oracle.accept_changes();
    namespace.switch_over("db", Method::Exchange);
    oracle.assert_same("an exchange with a synchronous standby");

    a_stale_replication_password_stops_no_member(&oracle);
}

#[test]
fn a_delayed_standby_is_repointed_and_not_awaited() {
    let namespace = Namespace::new("db-delayed");
    namespace.start(&manifest(&[]), "db", 3);
    let oracle = Oracle::begin(&namespace, Dialect::POSTGRES, "db-rw");
    for (method, primary) in [(Method::Exchange, "db-0"), (Method::Service, "db-1")] {
        alter_system(&oracle, "db-2", "recovery_min_apply_delay = '1h'");
        oracle.sh("delay_archive 3 0");
        namespace.switch_over("db", method);
        assert_eq!(oracle.query("db-2", "SHOW recovery_min_apply_delay"), "1h");
        let source = oracle.query("db-2", "SHOW primary_conninfo");
        assert!(source.contains(primary), "{source}");
        for pod in ["db-0", "db-1"] {
            assert_eq!(
                oracle.query(pod, "SHOW default_transaction_read_only"),
                "off"
            );
        }

        alter_system(&oracle, "db-2", "recovery_min_apply_delay = 0");
        oracle.assert_same(&format!("{method:?} with a delayed standby"));
    }
}

/// As process 1, a server restarts if it inherits a program that a signal has ended.
#[test]
fn a_query_that_times_out_crashes_no_server() {
    let namespace = Namespace::new("db-timeout");
    namespace.start(&manifest(&[TWO_MEMBERS]), "db", 2);
    let hung = freeze(&namespace, "db-0", |name, _| name == "postgres");
    for timeout in ["900ms", "5s"] {
        namespace.try_job(&format!(
            "promote db --failover --dry-run --probe-timeout {timeout}"
        ));
    }
    eventually("no query is left in the standby", || {
        let names = namespace
            .exec("db-1", &["sh", "-c", "cat /proc/[0-9]*/comm"])
            .stdout;
        if names.starts_with("postgres") && !names.contains("psql") {
            Ok(())
        } else {
            Err(names)
        }
    });
    thaw(&hung);

    for pod in ["db-0", "db-1"] {
        assert_eq!(namespace.sql(pod, "SELECT 1").trim(), "1");
        let log = run("kubectl", &["logs", pod, "-n", &namespace.name]).ok();
        assert!(!log.contains("terminating any other active"), "{log}");
    }
}

fn exhausted_connections_are_not_healthy(oracle: &Oracle<'_>) {
    oracle.sh(
        "for _ in {1..15}; do PGPASSWORD=$USER_PASSWORD background query db-rw -U store -c 'SELECT \
         pg_sleep(900)'; done; wait_until grep -q 'connection slots' query.log",
    );
    eventually("a failed check that names max_connections", || {
        let check = oracle.namespace.stateful(&["status", "db", "--check"]);
        if check.code == 8 && check.combined().contains("max_connections") {
            Ok(())
        } else {
            Err(check.combined())
        }
    });
    oracle.query(
        "db-0",
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
    );
}

fn a_candidate_with_a_full_volume_is_refused(namespace: &Namespace) {
    let fill =
        "cd $PGDATA/..; fallocate -l $(($(df -k --output=avail . | tail -n 1) - 3000))K dump";
    namespace.exec("db-1", &["sh", "-c", fill]).ok();
    for method in [Method::Service, Method::Exchange] {
        namespace.use_method("db", method);
        namespace.refuses(&["promote", "db", "--to", "1", "--dry-run"], &["db-1"]);
    }
    namespace
        .exec("db-1", &["sh", "-c", "rm $PGDATA/../dump"])
        .ok();
    namespace.job("promote db --to 1 --dry-run");
}

/// A server that is killed at the end of its grace period empties its unlogged tables.
fn a_slow_checkpoint_precedes_a_restart_in_place(oracle: &Oracle<'_>) {
    let namespace = oracle.namespace;
    namespace.use_method("db", Method::Exchange);
    oracle.query("db-0", "CREATE UNLOGGED TABLE cache AS SELECT 1 AS n");
    delay_checkpoints(namespace);
    namespace.job("restart db-0");
    assert_eq!(oracle.query("db-0", "SELECT n FROM cache"), "1");
    oracle.assert_same("a restart in place");
}

#[test]
fn limits_of_connections_volumes_and_the_grace_period_are_respected() {
    let namespace = Namespace::new("db-limits");
    let changes = [
        SHORT_GRACE,
        ("args: [", "args: [-c, max_connections=15, "),
        ("local-path", "network-sized"),
        ("1Gi", "400Mi"),
    ];
    let oracle = start(&namespace, &manifest(&changes));
    exhausted_connections_are_not_healthy(&oracle);
    a_candidate_with_a_full_volume_is_refused(&namespace);
    a_slow_checkpoint_precedes_a_restart_in_place(&oracle);
}

#[test]
fn a_hardened_server_needs_no_hints() {
    let namespace = Namespace::new("db-hardened");
    let directory = tempfile::tempdir().expect("a directory");
    let script = "cd \"$0\"; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db -keyout key \
                  -out crt -addext subjectAltName=DNS:db-0.db,DNS:db-1.db,DNS:db-rw; kubectl \
                  create secret tls tls --cert crt --key key -n \"$1\"";
    let path = directory.path().to_str().expect("a path");
    run("sh", &["-ec", script, path, &namespace.name]).ok();
    namespace.start(&edited(&manifest(&HARDENED), &[TWO_MEMBERS]), "db", 2);

    let dialect = Dialect::POSTGRES.with_variables("PGUSER=dba PGPORT=5433");
    let oracle = Oracle::begin(&namespace, dialect, "db-rw");
    for method in [Method::Exchange, Method::Service] {
        namespace.switch_over("db", method);
        oracle.assert_same(&format!("{method:?}"));
    }
}

#[test]
fn a_tablespace_on_a_second_volume_is_cloned_in_a_rejoin_and_a_rebuild() {
    let namespace = Namespace::new("db-tablespace");
    let oracle = start(&namespace, &manifest(&SECOND_VOLUME));
    for pod in ["db-0", "db-1"] {
        namespace.exec(pod, &["mkdir", "/fast/space"]).ok();
    }
    oracle.query(
        "db-0",
        "CREATE TABLESPACE fast LOCATION '/fast/space'; ALTER TABLE store.orders_home SET \
         TABLESPACE fast",
    );
    oracle.configure_primary();

    namespace.switch_over("db", Method::Exchange);
    proves(migrate_member(&namespace, "db-1", &[]));
    namespace.job("cleanup db");
    oracle.assert_same("an exchange and a migration");

    namespace.use_method("db", Method::Service);
    crash_and_fail_over(&namespace, "db-0");
    oracle.assert_announced(Job::Failover, "a failover");
    namespace.job("rebuild db-0");
    oracle.assert_same("a rebuild");
    namespace
        .exec("db-0", &["sh", "-c", "ls /fast/space/PG_*/*/*"])
        .ok();
    namespace.job("cleanup db --allow data-loss");
}

#[test]
fn two_statefulsets_need_no_override_and_name_the_superuser_only_once() {
    let namespace = Namespace::new("db-pair");
    namespace.start(&workload("postgres-pair"), "copy", 1);
    let dialect = Dialect::POSTGRES.with_variables("PGUSER=shop");
    let oracle = Oracle::begin(&namespace, dialect, "main");
    namespace.job("restart main");
    oracle.assert_same("a restart");

    let promoted = namespace.volume_of("data-copy-0");
    namespace.job("promote main");
    assert_eq!(namespace.volume_of("data-main-0"), promoted);
    oracle.assert_same("an exchange");
}

/// Helm 4 uses server-side apply, and fails on a field that another manager has changed.
#[test]
fn the_next_helm_upgrade_after_a_scale_down_ends_as_announced() {
    let namespace = Namespace::new("db-upgraded");
    let values = "persistence.size=1Gi";
    helm_upgrade(&namespace, values).ok();
    namespace.wait_for_ready_pods("db", 3);
    let screen = namespace.job("scale-down db --by 1").combined();
    assert!(screen.contains("Helm reverts this"), "{screen}");

    helm_upgrade(&namespace, values).ok();
    assert_eq!(namespace.replicas("db"), 3);
}
