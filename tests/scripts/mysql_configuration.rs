//! MySQL and MariaDB: variables, accounts, plugins and the status of events, which do not
//! replicate.

use kubectl_stateful::engine_api::SwitchoverPath;
use kubectl_stateful::model::{Applies, EntryKey, Place, entry_names};
use kubectl_stateful::phrase::Flags;

use super::mysql::{MARIADB, MYSQL, sql, start_with_data, switchover_in_stages};
use super::program::stdout_of;
use super::set::StatefulSet;

fn differences(set: &StatefulSet) -> Vec<String> {
    let found = set.configuration(0).differences(&set.configuration(1));
    entry_names(found.iter().map(|difference| &difference.key))
}

/// Runs `operation` on the second member with all entries of the first that can be carried.
fn carry(set: &StatefulSet, operation: &str) -> String {
    let mut found = set.configuration(0).differences(&set.configuration(1));
    found.retain(|difference| difference.applies != Applies::Never);
    let keys: Vec<String> = found
        .iter()
        .map(|difference| difference.key.word())
        .collect();
    let values = set
        .run_operation(0, "mysql.export-configuration", &keys, "")
        .unwrap();
    set.run_operation(1, operation, &keys, &values).unwrap()
}

#[test]
fn variables_are_carried_and_reverted_and_local_accounts_are_named() {
    for (fixture, scope) in [(&MYSQL, "PERSIST"), (&MARIADB, "GLOBAL")] {
        let mut set = start_with_data(fixture);
        set.use_busybox();
        assert_eq!(differences(&set), [""; 0]);
        sql(
            &set,
            0,
            &format!(
                "SET {scope} time_zone = '+09:00';
                SET GLOBAL init_connect = CONCAT('DO ''', REPEAT('a', 3000), '''');
                SET sql_log_bin = 0; GRANT SELECT ON shop.written TO replicator"
            ),
        );
        sql(&set, 1, &format!("SET {scope} sync_binlog = 7"));
        let before = differences(&set);
        assert_eq!(
            before,
            [
                "user replicator",
                "init_connect",
                "sync_binlog",
                "time_zone"
            ]
        );

        carry(&set, "mysql.import-configuration");
        set.run_operation(1, "mysql.revert-configuration", &[], "")
            .unwrap();
        assert_eq!(differences(&set), before);

        carry(&set, "mysql.import-configuration");
        set.run_switchover(0, 1, SwitchoverPath::Auto);
        assert_eq!(differences(&set), ["user replicator"]);
        assert_eq!(
            sql(&set, 1, "SELECT @@time_zone, LENGTH(@@init_connect)"),
            "+09:00\t3005"
        );
    }
}

#[test]
fn a_copy_gets_a_read_only_variable_for_its_next_start_and_a_plugin_is_named() {
    let mut set = start_with_data(&MYSQL);
    sql(&set, 0, "SET PERSIST_ONLY back_log = 77");
    set.restart(0);
    set.wait_until_all_replicate_from(0);
    assert_eq!(
        carry(&set, "mysql.adopt-configuration"),
        "warning: not in effect until its next restart: back_log"
    );
    assert_eq!(differences(&set), [""; 0]);
    let pending = set.configuration(1).keys_with(|entry| entry.is_pending);
    assert_eq!(entry_names(&pending), ["back_log"]);

    sql(
        &set,
        0,
        "INSTALL PLUGIN mysql_no_login SONAME 'mysql_no_login.so'",
    );
    assert_eq!(differences(&set), ["plugin mysql_no_login"]);
}

#[test]
fn set_global_survives_a_restart_unless_the_template_changes_the_variable() {
    for fixture in [&MYSQL, &MARIADB] {
        let set = start_with_data(fixture);
        sql(
            &set,
            0,
            "SET GLOBAL wait_timeout = 777, GLOBAL max_connections = 300;
            SET SESSION sort_buffer_size = 99999; CREATE TABLE shop.carts (n int) ENGINE=MEMORY",
        );
        let in_memory = set
            .configuration(0)
            .keys_with(|entry| entry.place == Place::Memory);
        assert_eq!(
            entry_names(&in_memory),
            ["the rows of shop.carts", "max_connections", "wait_timeout"]
        );

        let keys: Vec<String> = in_memory.iter().skip(1).map(EntryKey::word).collect();
        set.run_operation(0, "mysql.save-configuration", &keys, "")
            .unwrap();
        set.pods[0].stop_server(fixture.stop);
        set.pods[0].sh(r"printf '[mysqld]\nmax-connections = 400\n' >>/etc/my.cnf; rm /held");
        let warning = set
            .run_operation(0, "mysql.restore-configuration", &[], "")
            .unwrap();
        assert!(warning.ends_with("of max_connections"), "{warning}");
        assert_eq!(
            sql(&set, 0, "SELECT @@GLOBAL.wait_timeout, @@max_connections"),
            "777\t400"
        );
    }
}

#[test]
fn variables_of_a_member_key_caches_and_foreign_servers_are_named() {
    let set = start_with_data(&MARIADB);
    sql(
        &set,
        0,
        "CREATE SERVER remote FOREIGN DATA WRAPPER mysql OPTIONS (HOST 'x');
        SET GLOBAL auto_increment_increment = 10, GLOBAL hot.key_buffer_size = 1048576;
        SET GLOBAL rpl_semi_sync_master_enabled = ON, GLOBAL read_only = OFF",
    );
    assert_eq!(differences(&set), ["server remote"]);
    let lost = set
        .configuration(0)
        .keys_with(|entry| entry.place == Place::Memory && entry.applies == Applies::Never);
    assert_eq!(
        entry_names(&lost),
        [
            "auto_increment_increment",
            "key_cache_hot",
            "rpl_semi_sync_master_enabled"
        ]
    );
}

#[test]
fn a_named_key_cache_of_mysql_is_named() {
    let set = start_with_data(&MYSQL);
    let lost = || {
        let keys = set
            .configuration(0)
            .keys_with(|entry| entry.place == Place::Memory && entry.applies == Applies::Never);
        entry_names(&keys)
    };
    let name = "named_key_caches".to_owned();
    sql(&set, 0, "SET @@GLOBAL.key_buffer_size = 1048576");
    assert!(!lost().contains(&name));
    sql(&set, 0, "SET GLOBAL hot.key_buffer_size = 1048576");
    assert!(lost().contains(&name));
}

#[test]
fn events_move_unchanged_and_without_transactions_and_a_failover_prints_their_command() {
    let enabled = "SELECT EVENT_NAME, DEFINER, CHARACTER_SET_CLIENT, SQL_MODE
        FROM information_schema.events WHERE STATUS = 'ENABLED' AND @@event_scheduler = 'ON'";
    for (fixture, gtids) in [
        (&MYSQL, "SELECT @@GLOBAL.gtid_executed"),
        (&MARIADB, "SELECT @@gtid_binlog_state"),
    ] {
        let mut set = start_with_data(fixture);
        sql(
            &set,
            0,
            "SET GLOBAL event_scheduler = ON; SET NAMES latin1;
            CREATE DEFINER = replicator EVENT shop.`it's ``; late` ON SCHEDULE EVERY 1 DAY
              STARTS NOW() + INTERVAL 1 DAY DO DO 1;
            CREATE DEFINER = replicator EVENT shop.retired ON SCHEDULE EVERY 1 DAY
              STARTS NOW() + INTERVAL 1 DAY DISABLE DO DO 1",
        );
        let events = sql(&set, 0, enabled);
        let history = sql(&set, 0, gtids);

        let promotion = switchover_in_stages(&set);
        let preparation = || promotion.before.iter().chain(&promotion.fence);
        set.run_steps(preparation());
        set.undo(preparation());
        assert_eq!(sql(&set, 0, enabled), events);

        set.run_switchover(0, 1, SwitchoverPath::Auto);
        assert_eq!(sql(&set, 0, enabled), "");
        assert_eq!(sql(&set, 1, enabled), events);
        for ordinal in [0, 1] {
            assert_eq!(sql(&set, ordinal, gtids), history);
        }

        set.pods[1].stop_server(fixture.stop);
        let failover = set.plan_failover(1, 2);
        set.run_failover(1, &failover);
        let notes: String = failover
            .notes
            .iter()
            .map(|note| note.render(&Flags::NONE))
            .collect();
        let (_, command) = notes.split_once(" -- ").unwrap();
        let (command, legend) = command.split_once('`').unwrap();
        assert!(legend.contains("; late"), "{notes}");
        let mut words: Vec<String> = command.split(' ').map(str::to_owned).collect();
        assert_eq!(words.pop().as_deref(), Some("shop.retired"));
        let repair = set.engine.repair(&words).unwrap().unwrap();
        stdout_of(set.pods[2].run(&repair.argv(), "")).unwrap();
        assert_eq!(sql(&set, 2, enabled), events);
    }
}

#[test]
fn the_clone_plugin_activates_no_persisted_variable() {
    let set = start_with_data(&MYSQL);
    sql(
        &set,
        0,
        "SET PERSIST innodb_io_capacity = 333; SET GLOBAL innodb_io_capacity = 555",
    );
    set.run_operation(0, "mysql.clone-plugin", &["install".to_owned()], "")
        .unwrap();
    assert_eq!(sql(&set, 0, "SELECT @@innodb_io_capacity"), "555");
}
