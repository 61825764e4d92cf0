//! MySQL and MariaDB as they are configured and used in production: after every job it is the same
//! database.

use crate::mysql::{Family, MARIADB, MYSQL};
use crate::rebuild::rebuild;
use crate::support::{
    Dialect, Job, MAY_CRASH, Method, Namespace, Oracle, TWO_MEMBERS, edited, workload,
};

/// As in the usual charts: replication by position, and writable replicas.
const WITHOUT_GTIDS: [(&str, &str); 3] = [
    ("SET PERSIST super_read_only = ON;", ""),
    ("SOURCE_AUTO_POSITION = 1, ", ""),
    (
        "--gtid-mode=ON --enforce-gtid-consistency=ON",
        "--log-bin=binlog",
    ),
];

/// Starts a primary and one replica.
fn start<'n>(namespace: &'n Namespace, family: Family, changes: &[(&str, &str)]) -> Oracle<'n> {
    let manifest = edited(&workload(family.manifest), changes);
    namespace.start(&edited(&manifest, &[TWO_MEMBERS]), family.set, 2);
    Oracle::begin(namespace, Dialect::MYSQL, &format!("{}-rw", family.set))
}

#[test]
fn settings_and_events_follow_the_primary() {
    let namespace = Namespace::new("my-configured");
    let oracle = start(&namespace, MYSQL, &[]);
    oracle.query("my-0", "SET PERSIST sql_mode = 'NO_ENGINE_SUBSTITUTION'");
    oracle.query("my-1", "SET PERSIST sync_binlog = 0");
    oracle.accept_changes();
    let screen = namespace.stateful(&["status", "my", "-o", "wide"]).ok();
    assert!(screen.contains("max_connections"), "{screen}");

    namespace.switch_over("my", Method::Exchange);
    oracle.assert_same("an exchange");
    oracle.configure_primary();
    namespace.switch_over("my", Method::Service);
    oracle.assert_same("a switchover");
}

#[test]
fn a_prepared_transaction_and_other_storage_engines_survive_a_switchover() {
    for family in [MYSQL, MARIADB] {
        let namespace = Namespace::new(&format!("{}-engines", family.set));
        let oracle = start(&namespace, family, &[]);
        oracle.query(
            &family.pod(0),
            "USE store; CREATE TABLE cache (n int) ENGINE = MEMORY; INSERT INTO cache VALUES (1); \
             CREATE TABLE legacy (n int) ENGINE = MyISAM; INSERT INTO legacy VALUES (2); CREATE \
             TABLE payments (n int PRIMARY KEY); XA START 'a'; INSERT INTO payments VALUES (3); \
             XA END 'a'; XA PREPARE 'a'",
        );
        namespace.switch_over(family.set, Method::Service);
        oracle.query(&family.pod(1), "XA COMMIT 'a'");
        for ordinal in 0..2 {
            let rows = "USE store; SELECT * FROM cache, legacy, payments";
            oracle.until(&family.pod(ordinal), rows, "1\t2\t3");
        }
        oracle.assert_same("a switchover");
    }
}

fn a_rebuild_is_exact_and_blocks_no_write(oracle: &Oracle<'_>, family: Family) {
    // FLUSH TABLES would wait for this report, and all writes to its table for FLUSH TABLES.
    oracle
        .sh("report() { session <<<'SELECT SLEEP(900) FROM written LIMIT 1'; }; background report");
    let reports = "FROM information_schema.processlist WHERE state = 'User sleep'";
    let primary = family.pod(0);
    oracle.until(&primary, &format!("SELECT COUNT(*) {reports}"), "1");

    rebuild(oracle.namespace, &family.pod(1), &[]);
    oracle.assert_same("a rebuild");
    let report = oracle.query(&primary, &format!("SELECT id {reports}"));
    assert_ne!(report, "", "the report still runs");
    oracle.query(&primary, &format!("KILL {report}"));
}

/// The pods have the old password in their variables until they restart.
fn a_restart_follows_a_new_root_password(oracle: &Oracle<'_>) {
    let namespace = oracle.namespace;
    oracle.query(
        "my-0",
        "ALTER USER root@localhost IDENTIFIED BY 'not-a-secret-2', root@'%' IDENTIFIED BY \
         'not-a-secret-2'",
    );
    namespace.patch("secret/my", r#"{"stringData": {"root": "not-a-secret-2"}}"#);
    oracle.sh("echo ADMIN_PASSWORD=not-a-secret-2 >>environment");
    oracle.accept_changes();
    let screen = namespace.screen("my");
    assert!(
        screen.contains("restart") && !screen.contains("--failover"),
        "{screen}"
    );

    namespace.job("restart my-1 --allow unknown-role,downtime");
    oracle.assert_same("a restart of the replica");
    let restarted = namespace.job("restart my-0 --allow unknown-role,downtime");
    assert!(
        restarted.stderr.contains("unsaved settings are unreadable"),
        "{}",
        restarted.stderr
    );
    assert_eq!(MYSQL.sql(namespace, "my-0", "SELECT @@read_only"), "0");
    assert_eq!(MYSQL.sql(namespace, "my-1", "SELECT @@read_only"), "1");

    // Without a login, the plugin could not read what SET GLOBAL has changed.
    let unannounced = oracle.judge(Job::Planned).unannounced;
    assert!(
        unannounced
            .iter()
            .all(|difference| difference.name == "wait_timeout"),
        "{unannounced:#?}"
    );
}

#[test]
fn mysql_is_rebuilt_exactly_and_restarted_for_a_new_password() {
    let namespace = Namespace::new("my-exact");
    let oracle = start(&namespace, MYSQL, &[]);
    a_rebuild_is_exact_and_blocks_no_write(&oracle, MYSQL);
    a_restart_follows_a_new_root_password(&oracle);
}

#[test]
fn mariadb_is_rebuilt_exactly_and_restarted_with_its_settings_in_memory() {
    let namespace = Namespace::new("maria-exact");
    let oracle = start(&namespace, MARIADB, &[]);
    a_rebuild_is_exact_and_blocks_no_write(&oracle, MARIADB);

    namespace.use_method("maria", Method::Exchange);
    namespace.job("restart maria-0");
    oracle.assert_announced(Job::Planned, "a restart in place");
}

#[test]
fn without_gtids_a_consumer_is_named_and_a_drifted_replica_is_not_called_lossless() {
    let namespace = Namespace::new("my-positions");
    let oracle = start(&namespace, MYSQL, &WITHOUT_GTIDS);
    namespace.use_method("my", Method::Exchange);
    oracle.query(
        "my-0",
        "CREATE USER debezium IDENTIFIED BY 'debezium'; GRANT REPLICATION SLAVE ON *.* TO debezium",
    );
    oracle.sh(
        "MYSQL_PWD=debezium PATH=$PATH:/opt/tests background mysqlbinlog -R -h my-rw \
         -u debezium --stop-never --connection-server-id=5400 binlog.000001",
    );
    oracle.until(
        "my-0",
        "SELECT command FROM information_schema.processlist WHERE user = 'debezium'",
        "Binlog Dump",
    );
    let address = namespace.field("pod/client", "{.status.podIP}");
    let refused = namespace.try_job("promote my --to 1 --dry-run");
    assert_eq!(refused.code, 4, "{refused:?}");
    let shown = refused.combined();
    assert!(
        shown.contains("debezium") || shown.contains(&address),
        "{shown}"
    );

    // The consumer must not be the reason for the next answer.
    let consumer = oracle.query(
        "my-0",
        "SELECT id FROM information_schema.processlist WHERE user = 'debezium'",
    );
    oracle.query("my-0", &format!("KILL {consumer}"));
    oracle.query("my-1", "DELETE FROM store.orders WHERE id <= 100");
    let drifted = namespace.try_job("promote my --to 1 --dry-run --allow consistency");
    assert!(matches!(drifted.code, 0 | 4), "{drifted:?}");
    assert!(!drifted.combined().contains("no data loss"), "{drifted:?}");

    rebuild(&namespace, "my-1", &["--allow", "data-loss"]);
    oracle.assert_same("a rebuild of the drifted replica");
}

#[test]
fn a_delayed_replica_blocks_neither_a_switchover_nor_a_failover() {
    let namespace = Namespace::new("maria-delayed");
    namespace.start(&edited(&workload("mariadb"), &[MAY_CRASH]), "maria", 3);
    let oracle = Oracle::begin(&namespace, Dialect::MYSQL, "maria-rw");
    let delay = |seconds: u32| {
        oracle.query(
            "maria-2",
            &format!("STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = {seconds}; START SLAVE"),
        );
    };
    let assert_delayed_behind = |primary: &str| {
        let status = oracle.query("maria-2", "SHOW SLAVE STATUS");
        assert!(
            status.contains(primary) && status.contains("\t3600\t"),
            "{status}"
        );
    };

    delay(3600);
    namespace.switch_over("maria", Method::Service);
    assert_delayed_behind("maria-1");
    delay(0);
    oracle.assert_same("a switchover");

    delay(3600);
    namespace.crash("maria-1", MARIADB.server);
    let failover = namespace.job("promote maria --failover --to 0 --accept-loss any");
    assert_delayed_behind("maria-0");
    delay(0);
    namespace.rebuild_if_printed(&failover);
    oracle.assert_announced(Job::Failover, "a failover");
}
