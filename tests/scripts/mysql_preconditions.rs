//! MySQL and MariaDB: logins, long statements, delayed replicas and hardened servers.

use kubectl_stateful::engine_api::SwitchoverPath;

use super::mysql::{MARIADB, MYSQL, sql, start_with_data, try_sql};
use super::node::COMMAND_TIMEOUT_SECONDS;
use super::set::{Fixture, StatefulSet, eventually};

fn wait_for_rows(set: &StatefulSet, ordinal: usize, expected: &str) {
    eventually("the rows", || {
        let rows = try_sql(set, ordinal, "SELECT count(*) FROM shop.written")?;
        if rows == expected { Ok(()) } else { Err(rows) }
    });
}

fn start(fixture: &'static Fixture) -> StatefulSet {
    let set = start_with_data(fixture);
    wait_for_rows(&set, 1, "3");
    wait_for_rows(&set, 2, "3");
    set
}

/// Sets replication options, which are written as for MySQL.
fn change_source(set: &StatefulSet, ordinal: usize, options: &str) {
    let mut change = format!("CHANGE REPLICATION SOURCE TO {options}");
    if set.fixture.engine == "mariadb" {
        change = change
            .replace("REPLICATION ", "")
            .replace("SOURCE", "MASTER")
            .replace("AUTO_POSITION = 0", "USE_GTID = no");
    }
    sql(
        set,
        ordinal,
        &format!("STOP REPLICA; {change}; START REPLICA"),
    );
    set.wait_until_all_replicate_from(0);
}

#[test]
fn a_stale_login_and_a_long_write_are_found_until_they_are_fixed() {
    for fixture in [&MYSQL, &MARIADB] {
        let set = start(fixture);
        sql(&set, 0, "ALTER USER replicator IDENTIFIED BY 'new'");
        assert!(
            set.preconditions(1)
                .unwrap()
                .starts_with("rejected ERROR 1045")
        );
        change_source(&set, 1, "SOURCE_PASSWORD = 'new'");
        assert_eq!(set.preconditions(1).unwrap().trim(), "accepted");

        let client = "MYSQL_PWD=${MYSQL_ROOT_PASSWORD-$MARIADB_ROOT_PASSWORD} exec mysql -u root \
                      -e 'DELETE FROM shop.written WHERE SLEEP(50) = 2'";
        let _session = set.pods[0].spawn(
            &["sh", "-c", client].map(str::to_owned),
            COMMAND_TIMEOUT_SECONDS,
        );
        let reason = set.refusal("longStatement");
        sql(
            &set,
            0,
            &format!("KILL {}", reason.split(' ').nth(1).unwrap()),
        );
        set.plan_switchover(0, 1, SwitchoverPath::Auto);
    }
}

#[test]
fn a_delayed_replica_follows_a_switchover_and_is_a_candidate_after_the_printed_fix() {
    for fixture in [&MYSQL, &MARIADB] {
        let set = start(fixture);
        change_source(&set, 2, "SOURCE_DELAY = 3600");
        sql(&set, 0, "INSERT INTO shop.written VALUES (4)");
        set.run_switchover(0, 1, SwitchoverPath::Auto);
        set.wait_until_all_replicate_from(1);
        wait_for_rows(&set, 2, "3");

        let refused = set.switchover(1, 2, SwitchoverPath::Auto);
        let fix = refused.objections[0].fix.as_ref().unwrap().without_flags();
        sql(&set, 2, fix.split('`').nth(1).unwrap());
        wait_for_rows(&set, 2, "4");
        set.plan_switchover(1, 2, SwitchoverPath::Auto);
    }
}

#[test]
fn a_delayed_replica_keeps_its_relay_log_when_it_gets_another_position() {
    for fixture in [&MYSQL, &MARIADB] {
        let set = start(fixture);
        let end = || set.run_operation(0, "mysql.end-position", &[], "").unwrap();
        change_source(&set, 2, "SOURCE_AUTO_POSITION = 0, SOURCE_DELAY = 10");
        sql(&set, 0, "INSERT INTO shop.written VALUES (4)");
        set.run_operation(2, "mysql.wait-for-receipt", &[], &end())
            .unwrap();
        set.run_operation(2, "mysql.park", &["park".to_owned()], "")
            .unwrap();
        sql(
            &set,
            0,
            "FLUSH LOCAL BINARY LOGS; INSERT INTO shop.written VALUES (5)",
        );
        set.run_operation(2, "mysql.follow", &[], end().split(' ').next().unwrap())
            .unwrap();
        wait_for_rows(&set, 2, "5");
    }
}

#[test]
fn a_flushed_primary_restarts_on_another_socket_and_its_replica_reconnects_at_once() {
    for fixture in [&MYSQL, &MARIADB] {
        let set = start(fixture);
        change_source(&set, 2, "SOURCE_CONNECT_RETRY = 3600");
        let limits = "SELECT @@innodb_max_dirty_pages_pct, @@innodb_max_dirty_pages_pct_lwm";
        let before = sql(&set, 0, limits);
        sql(
            &set,
            0,
            "SET sql_log_bin = 0; CREATE TABLE shop.large (content longblob); INSERT INTO \
             shop.large VALUES (REPEAT('x', 12000000))",
        );
        set.run_operation(0, "mysql.flush", &[], "").unwrap();
        assert_eq!(sql(&set, 0, limits), before);

        set.pods[0].stop_server("TERM");
        set.wait_until_disconnected(2);
        // Without the socket, the client would try the wrong port.
        set.pods[0].sh(concat!(
            r"mkdir -p /etc/mysql; printf '[mysqld]\nsocket=/tmp/other.sock\n",
            r"[client]\nport=1\n' >>/etc/mysql/my.cnf; rm /held"
        ));
        set.run_operation(2, "mysql.reconnect", &[], "").unwrap();
        set.wait_until_all_replicate_from(0);
    }
}
