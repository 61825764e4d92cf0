//! MySQL and MariaDB: switchover, failover, rejoin of a failed primary.

use kubectl_stateful::engine_api::{Promotion, SwitchoverDetails, SwitchoverPath};
use kubectl_stateful::model::{Code, Known, Outcome};
use kubectl_stateful::plan::{Effect, Undo};

use super::node::COMMAND_TIMEOUT_SECONDS;
use super::program::{argv, result, stdout_of};
use super::set::{Fixture, StatefulSet, eventually};

pub(crate) const MYSQL: Fixture = Fixture {
    engine: "mysql",
    name: "my",
    image: "mysql:9",
    environment: &[PATH, "LANG=C.UTF-8", "MYSQL_ROOT_PASSWORD=root's password"],
    path: "/var/lib/mysql",
    command: r#"
        exec docker-entrypoint.sh mysqld --server-id=$((100 + ${HOSTNAME#*-})) \
          --report-host="$HOSTNAME.my" --gtid-mode=ON \
          --enforce-gtid-consistency=ON --mysqlx=0 --replica-net-timeout=4 \
          --innodb-buffer-pool-size=32M --innodb-redo-log-capacity=16M --relay-log=relay"#,
    initialise: r#"
        export MYSQL_PWD=$MYSQL_ROOT_PASSWORD
        until mysql -u root -h 127.0.0.1 -e 'SELECT 1'; do sleep 0.1; done
        if [ "$HOSTNAME" = my-0 ]; then
          mysql -u root -e "CREATE USER replicator@'%' IDENTIFIED BY 'it''s a password'; \
            GRANT REPLICATION SLAVE ON *.* TO replicator@'%'"
        else
          mysql -u root -e "SET PERSIST super_read_only = ON; CHANGE REPLICATION SOURCE TO \
            SOURCE_HOST = 'my-0.my', SOURCE_USER = 'replicator',
            SOURCE_PASSWORD = 'it''s a password', SOURCE_AUTO_POSITION = 1,
            GET_SOURCE_PUBLIC_KEY = 1, SOURCE_CONNECT_RETRY = 1,
            SOURCE_RETRY_COUNT = 1000000, SOURCE_HEARTBEAT_PERIOD = 2; START REPLICA"
        fi"#,
    programs: "mysql",
    stop: "TERM",
};

pub(crate) const MARIADB: Fixture = Fixture {
    engine: "mariadb",
    name: "maria",
    image: "mariadb:10.11",
    environment: &[
        PATH,
        "LANG=C.UTF-8",
        "MARIADB_ROOT_PASSWORD=root's password",
    ],
    path: "/var/lib/mysql",
    // A replica starts read-only: RESET SLAVE ALL deletes the file.
    command: r#"
        if [ -s /var/lib/mysql/master.info ]; then set -- --read-only; fi
        exec docker-entrypoint.sh mariadbd --server-id=$((100 + ${HOSTNAME#*-})) \
          --report-host="$HOSTNAME.maria" --log-bin=binlog \
          --binlog-format=ROW --log-slave-updates --gtid-strict-mode=ON --relay-log=relay \
          --slave-net-timeout=4 --innodb-buffer-pool-size=32M "$@""#,
    initialise: r#"
        export MYSQL_PWD=$MARIADB_ROOT_PASSWORD
        until mariadb -u root -h 127.0.0.1 -e 'SELECT 1'; do sleep 0.1; done
        if [ "$HOSTNAME" = maria-0 ]; then
          mariadb -u root -e "CREATE USER replicator@'%' IDENTIFIED BY 'it''s a password'; \
            GRANT REPLICATION SLAVE ON *.* TO replicator@'%'"
        else
          mariadb -u root -e "SET GLOBAL read_only = ON; CHANGE MASTER TO MASTER_HOST = \
            'maria-0.maria', MASTER_USER = 'replicator',
            MASTER_PASSWORD = 'it''s a password', MASTER_USE_GTID = slave_pos, \
              MASTER_CONNECT_RETRY = 1, MASTER_HEARTBEAT_PERIOD = 2;
            START SLAVE"
        fi"#,
    programs: "mariadb mariadb-binlog",
    stop: "TERM",
};

const PATH: &str = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Runs statements as root.
pub(crate) fn try_sql(
    set: &StatefulSet,
    ordinal: usize,
    statements: &str,
) -> Result<String, String> {
    let script = "MYSQL_PWD=${MYSQL_ROOT_PASSWORD-$MARIADB_ROOT_PASSWORD} exec $(command -v \
                  mariadb || command -v mysql) -u root -BN";
    let output =
        stdout_of(set.pods[ordinal].run(&["sh", "-c", script].map(str::to_owned), statements))?;
    Ok(output.trim_end().to_owned())
}

#[track_caller]
pub(crate) fn sql(set: &StatefulSet, ordinal: usize, statements: &str) -> String {
    try_sql(set, ordinal, statements).unwrap_or_else(|why| panic!("{statements}: {why}"))
}

/// Starts a StatefulSet with a table of three rows.
pub(crate) fn start_with_data(fixture: &'static Fixture) -> StatefulSet {
    let set = StatefulSet::start(fixture);
    sql(
        &set,
        0,
        "CREATE DATABASE shop; CREATE TABLE shop.written (number int PRIMARY KEY); INSERT INTO \
         shop.written VALUES (1), (2), (3)",
    );
    set
}

fn rows(set: &StatefulSet, ordinal: usize) -> String {
    sql(set, ordinal, "SELECT count(*) FROM shop.written")
}

/// The switchover from member 0 to 1. A run sends its pause as one phase; here, the steps before
/// the promotion itself are in `fence`, so that a test can act between the two.
pub(crate) fn switchover_in_stages(set: &StatefulSet) -> Promotion<SwitchoverDetails> {
    let mut promotion = set.plan_switchover(0, 1, SwitchoverPath::Safe);
    let first_final = promotion
        .promote
        .iter()
        .position(|step| step.undo.is_final());
    let reversible = promotion.promote.drain(..first_final.expect("a promotion"));
    promotion.fence.extend(reversible);
    promotion
}

fn switchover(fixture: &'static Fixture) {
    let set = start_with_data(fixture);
    let promotion = switchover_in_stages(&set);
    let preparation = || promotion.before.iter().chain(&promotion.fence);
    set.run_steps(preparation());
    set.undo(preparation());
    set.wait_until_all_replicate_from(0);
    sql(&set, 0, "INSERT INTO shop.written VALUES (4)");
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    assert_eq!(rows(&set, 1), "4");
}

#[test]
fn switchover_of_mysql_loses_no_data_and_can_be_undone() {
    switchover(&MYSQL);
}

#[test]
fn switchover_of_mariadb_loses_no_data_and_can_be_undone() {
    switchover(&MARIADB);
}

/// The candidate sends the old primary text that would end a literal and run a shell command.
#[test]
fn a_compromised_candidate_runs_no_command_on_the_primary() {
    for fixture in [&MYSQL, &MARIADB] {
        let set = start_with_data(fixture);
        let promotion = switchover_in_stages(&set);
        let steps = promotion
            .before
            .iter()
            .chain(&promotion.fence)
            .chain(&promotion.promote);
        let receivers: Vec<_> = steps
            .filter_map(|step| {
                if let Effect::Pipe { into, .. } = &step.effect {
                    Some(into)
                } else {
                    None
                }
            })
            .collect();
        assert_eq!(receivers.len(), 3);
        for argv in receivers.iter().map(|into| argv(&into.operation)) {
            for text in [
                "41 42'); \\! touch /tmp/owned",
                "USER=41 SSL=1,MASTER_DELAY=9",
                "USER=41 MASTER_DELAY=9",
            ] {
                let outcome = result(&argv, set.pods[0].run(&argv, &format!("{text}\n")));
                assert!(
                    matches!(outcome, Err(Outcome::Failed(_))),
                    "{text}: {outcome:?}"
                );
            }
        }
        assert_eq!(set.pods[0].sh("ls /tmp/owned 2>/dev/null || true"), "");
        set.wait_until_all_replicate_from(0);
    }
}

fn switchover_with_busybox(fixture: &'static Fixture) {
    let mut set = start_with_data(fixture);
    set.use_busybox();
    set.remount_read_only("/");
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    assert_eq!(rows(&set, 1), "3");
}

#[test]
fn switchover_of_mysql_works_with_busybox_and_a_read_only_root_file_system() {
    switchover_with_busybox(&MYSQL);
}

#[test]
fn switchover_of_mariadb_works_with_busybox_and_a_read_only_root_file_system() {
    switchover_with_busybox(&MARIADB);
}

#[test]
fn switchover_ignores_client_warnings() {
    for fixture in [&MYSQL, &MARIADB] {
        let set = start_with_data(fixture);
        set.inject_client_warnings();
        set.run_switchover(0, 1, SwitchoverPath::Auto);
    }
}

/// The fence waits 3 s for the table lock of another session.
#[test]
fn failed_fence_leaves_the_primary_writable() {
    let set = start_with_data(&MYSQL);
    let promotion = switchover_in_stages(&set);
    let hold = "MYSQL_PWD=$MYSQL_ROOT_PASSWORD exec mysql -u root -e 'LOCK TABLES shop.written \
                WRITE; SELECT SLEEP(30)'";
    let _lock_holder = set.pods[0].spawn(
        &["sh", "-c", hold].map(str::to_owned),
        COMMAND_TIMEOUT_SECONDS,
    );
    eventually("the lock", || {
        match sql(&set, 0, "SHOW OPEN TABLES WHERE In_use > 0").as_str() {
            "" => Err("none".to_owned()),
            _ => Ok(()),
        }
    });
    let refused = set.apply(&promotion.fence[0].effect).unwrap_err();
    assert!(format!("{refused:?}").contains(" of root "), "{refused:?}");
    assert_eq!(
        sql(&set, 0, "SELECT @@read_only, @@super_read_only"),
        "0\t0"
    );
}

/// Starts a client of root that keeps its session, as in a connection pool.
fn open_session(set: &StatefulSet, ordinal: usize) -> impl Sized {
    let client = "MYSQL_PWD=${MYSQL_ROOT_PASSWORD-$MARIADB_ROOT_PASSWORD} exec mysql -u root -h \
                  127.0.0.1 -e 'SELECT SLEEP(50)'";
    let session = set.pods[ordinal].spawn(
        &["sh", "-c", client].map(str::to_owned),
        COMMAND_TIMEOUT_SECONDS,
    );
    eventually("a session", || {
        if has_session(set, ordinal) {
            Ok(())
        } else {
            Err("none".to_owned())
        }
    });
    session
}

fn has_session(set: &StatefulSet, ordinal: usize) -> bool {
    sql(
        set,
        ordinal,
        "SELECT count(*) FROM information_schema.processlist WHERE INFO = 'SELECT SLEEP(50)'",
    ) != "0"
}

/// `read_only` of MariaDB does not apply to root.
#[test]
fn clients_that_reconnect_to_the_old_primary_cannot_write_and_are_disconnected() {
    for fixture in [&MYSQL, &MARIADB] {
        let set = start_with_data(fixture);
        let promotion = switchover_in_stages(&set);
        let write = |ordinal| try_sql(&set, ordinal, "INSERT INTO shop.written VALUES (4)");
        set.run_steps(promotion.before.iter().chain(&promotion.fence));
        write(0).unwrap_err();
        let _pool = open_session(&set, 0);
        set.run_steps(&promotion.promote);
        write(0).unwrap_err();
        write(1).unwrap();
        set.run_steps(&promotion.after);
        assert!(!has_session(&set, 0));
        eventually("the row on the old primary", || {
            if rows(&set, 0) == "4" {
                Ok(())
            } else {
                Err(rows(&set, 0))
            }
        });
        assert_eq!(
            sql(
                &set,
                0,
                "SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 't%_read_only' AND Value = 'ON'"
            ),
            ""
        );
    }
}

/// The Service has not changed on the node of this client, which disconnects after each error.
#[test]
fn mariadb_stays_read_only_for_root_while_short_sessions_keep_coming() {
    let set = start_with_data(&MARIADB);
    let promotion = switchover_in_stages(&set);
    set.run_steps(
        promotion
            .before
            .iter()
            .chain(&promotion.fence)
            .chain(&promotion.promote),
    );
    let client = "export MYSQL_PWD=$MARIADB_ROOT_PASSWORD; while [ $SECONDS -lt 7 ]; do
        mysql -u root -h maria-0 -e 'INSERT INTO shop.written VALUES (4)' || sleep 0.3; done";
    let client = set.pods[2].spawn(
        &["bash", "-c", client].map(str::to_owned),
        COMMAND_TIMEOUT_SECONDS,
    );
    set.run_steps(&promotion.after);
    let refusals = format!("{:?}", client.finish(""));
    assert!(
        refusals.contains("READ ONLY transaction") && rows(&set, 0) == "3",
        "{refusals}"
    );
}

/// It has got the writable default already, and would keep it.
#[test]
fn the_fence_of_mariadb_ends_a_session_that_is_still_logging_in() {
    let set = start_with_data(&MARIADB);
    let promotion = switchover_in_stages(&set);
    let client = [
        "bash",
        "-c",
        "exec 5<>/dev/tcp/maria-0/3306; echo ready; sleep 50",
    ]
    .map(str::to_owned);
    sql(&set, 0, "SET GLOBAL connect_timeout = 50");
    let mut client = set.pods[2].spawn(&client, COMMAND_TIMEOUT_SECONDS);
    assert!(client.wait_until_ready());
    let logins = || {
        sql(
            &set,
            0,
            "SELECT count(*) FROM information_schema.processlist WHERE USER = 'unauthenticated \
             user'",
        )
    };
    eventually("a login", || {
        if logins() == "1" {
            Ok(())
        } else {
            Err(logins())
        }
    });
    set.run_steps(&promotion.fence[..1]);
    assert_eq!(logins(), "0");
}

#[test]
fn a_promotion_that_hangs_does_not_continue_after_its_undo() {
    let set = start_with_data(&MARIADB);
    let promotion = switchover_in_stages(&set);
    let steps = || promotion.before.iter().chain(&promotion.fence);
    set.run_steps(steps());
    let Effect::Command { operation, .. } = &promotion.promote[0].effect else {
        panic!("{:?}", promotion.promote)
    };
    let mut hanging = argv(operation);
    hanging[2] = hanging[2].replace(
        "\nmake_writable\n",
        "\nready\nuntil [ -e /tmp/continue ]; do sleep 0.1; done\nmake_writable\n",
    );
    let mut hanging = set.pods[1].spawn(&hanging, COMMAND_TIMEOUT_SECONDS);
    assert!(hanging.wait_until_ready());
    set.undo(steps().chain(&promotion.promote));
    set.pods[1].sh("touch /tmp/continue");
    hanging.finish("");
    assert_eq!(sql(&set, 1, "SELECT @@read_only"), "1");
}

#[test]
fn a_write_that_overrides_the_fence_of_mariadb_is_reported() {
    let set = start_with_data(&MARIADB);
    let _pool = open_session(&set, 0);
    let promotion = switchover_in_stages(&set);
    assert!(
        promotion.notes[0]
            .without_flags()
            .contains("connected now: root"),
        "{:?}",
        promotion.notes
    );
    set.run_steps(
        promotion
            .before
            .iter()
            .chain(&promotion.fence)
            .chain(&promotion.promote),
    );
    sql(
        &set,
        0,
        "SET SESSION TRANSACTION READ WRITE; INSERT INTO shop.written VALUES (4)",
    );
    assert!(
        set.unmet(&promotion.promote[0].requires)
            .contains("maria-0 has transactions that maria-1 does not have")
    );
    assert!(
        set.unmet(&promotion.after[0].ensures)
            .contains("maria-0 has ACCEPTED WRITES")
    );
}

#[test]
fn a_restart_of_the_fenced_mariadb_primary_stops_the_switchover() {
    let mut set = start_with_data(&MARIADB);
    let promotion = switchover_in_stages(&set);
    set.run_steps(promotion.before.iter().chain(&promotion.fence));
    set.restart(0);
    eventually("the restart", || try_sql(&set, 0, "SELECT 1"));
    assert!(
        set.unmet(&promotion.promote[0].requires)
            .contains("accepts writes of privileged users again")
    );
}

/// The state of an old binary log can have the server ID of a replicated GTID, with a lower number.
#[test]
fn a_new_log_of_mariadb_that_ends_before_the_replicated_gtids_is_reported() {
    let set = start_with_data(&MARIADB);
    set.pods[0].sh("echo binlog.000001 >/var/lib/mysql/.kubectl-stateful-start");
    let take_over_with = |logged: u32| {
        sql(
            &set,
            0,
            &format!(
                "SET SESSION gtid_domain_id = 5, server_id = 7, gtid_seq_no = {logged}; FLUSH \
                 HOSTS; SET GLOBAL gtid_strict_mode = OFF; SET GLOBAL gtid_slave_pos = '5-7-100'"
            ),
        );
        set.run_operation(0, "mysql.take-over", &[], "").unwrap()
    };
    assert!(take_over_with(99).contains("lacks GTID 5-7-100"));
    assert_eq!(take_over_with(100), "");
}

#[test]
fn filters_are_refused() {
    let mysql =
        "STOP REPLICA; CHANGE REPLICATION FILTER REPLICATE_IGNORE_DB = (bills); START REPLICA";
    let mariadb = "STOP SLAVE; SET GLOBAL replicate_ignore_db = 'bills'; START SLAVE";
    for (fixture, filter) in [(&MYSQL, mysql), (&MARIADB, mariadb)] {
        let set = start_with_data(fixture);
        sql(&set, 1, filter);
        assert!(
            set.refusal("filters")
                .ends_with("filters replication: Replicate_Ignore_DB=bills")
        );
    }
}

/// The position of MariaDB has only the last transaction.
#[test]
fn errant_transactions_are_found_after_the_primary_has_written_more() {
    let set = start_with_data(&MARIADB);
    eventually("the rows", || {
        try_sql(&set, 1, "SELECT count(*) FROM shop.written")
            .and_then(|rows| if rows == "3" { Ok(()) } else { Err(rows) })
    });
    sql(
        &set,
        1,
        "SET GLOBAL gtid_strict_mode = OFF; DELETE FROM shop.written WHERE number = 1",
    );
    sql(
        &set,
        0,
        "INSERT INTO shop.written VALUES (4); INSERT INTO shop.written VALUES (5)",
    );
    eventually("the new rows", || {
        if rows(&set, 1) == "4" {
            Ok(())
        } else {
            Err(rows(&set, 1))
        }
    });
    assert!(
        set.refusal("errant")
            .starts_with("maria-1 has errant transactions")
    );
}

/// `SET PERSIST` fails, as it does on a full volume.
#[test]
fn failed_promotion_can_be_undone() {
    let set = start_with_data(&MYSQL);
    let promotion = switchover_in_stages(&set);
    set.run_steps(promotion.before.iter().chain(&promotion.fence));
    set.pods[1].sh("cd /var/lib/mysql; /busybox/bin/mount --bind mysqld-auto.cnf mysqld-auto.cnf");
    set.apply(&promotion.promote[0].effect).unwrap_err();
    set.pods[1].sh("/busybox/bin/umount /var/lib/mysql/mysqld-auto.cnf");
    let Undo::PointOfNoReturn { by, .. } = &promotion.promote[0].undo else {
        panic!("{:?}", promotion.promote)
    };
    set.apply(&by.effect).unwrap();
}

#[test]
fn replication_password_may_contain_a_backslash() {
    let set = start_with_data(&MARIADB);
    sql(
        &set,
        0,
        r"ALTER USER replicator@'%' IDENTIFIED BY 'back\\slash'",
    );
    for replica in [1, 2] {
        sql(
            &set,
            replica,
            r"STOP SLAVE; CHANGE MASTER TO MASTER_PASSWORD = 'back\\slash'; START SLAVE",
        );
    }
    set.wait_until_all_replicate_from(0);
    set.run_switchover(0, 1, SwitchoverPath::Auto);
}

/// Disconnects the primary, commits some transactions on it, and stops its process: it no longer
/// responds.
fn fail_primary(set: &StatefulSet, rows: usize) {
    // Otherwise a replica that is delayed by a busy machine adds to the data loss.
    let tables = "SELECT count(*) FROM information_schema.tables WHERE table_schema = 'shop'";
    for ordinal in 1..set.pods.len() {
        let has_data = || sql(set, ordinal, tables) == "1" && self::rows(set, ordinal) == "3";
        eventually("a replica with all rows", || {
            has_data()
                .then_some(())
                .ok_or_else(|| "it is behind".to_owned())
        });
    }
    set.disconnect(0);
    for number in 0..rows {
        sql(
            set,
            0,
            &format!("INSERT INTO shop.written VALUES ({})", 100 + number),
        );
    }
    set.pods[0].sh("kill -STOP $(cat /server)");
}

fn failover(fixture: &'static Fixture) {
    let mut set = start_with_data(fixture);
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    assert_eq!(
        promotion
            .details
            .unreplicated
            .loss
            .as_ref()
            .unwrap()
            .transactions,
        Known::Value(0)
    );
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.rejoin(0, &rejoin).unwrap();
    set.wait_for_checks(&rejoin.rejoined_when);
    set.run_steps(&rejoin.after);
    set.wait_until_all_replicate_from(1);
}

#[test]
fn failed_primary_of_mysql_becomes_a_replica() {
    failover(&MYSQL);
}

#[test]
fn failed_primary_of_mariadb_becomes_a_replica() {
    failover(&MARIADB);
}

/// The new primary keeps the replication credentials: no other replica has them.
fn failover_of_two_members(fixture: &'static Fixture) {
    let mut set = start_with_data(fixture);
    set.delete_last_pod();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.rejoin(0, &rejoin).unwrap();
    set.wait_for_checks(&rejoin.rejoined_when);
    set.run_steps(&rejoin.after);
    set.wait_until_all_replicate_from(1);
    assert_eq!(
        set.pods[1].sh("find /var/lib/mysql -name '.kubectl-stateful*'"),
        ""
    );
}

#[test]
fn failed_primary_of_mysql_becomes_the_only_replica() {
    failover_of_two_members(&MYSQL);
}

#[test]
fn failed_primary_of_mariadb_becomes_the_only_replica() {
    failover_of_two_members(&MARIADB);
}

#[test]
fn semi_synchronous_replication_continues_after_a_switchover() {
    let set = start_with_data(&MARIADB);
    sql(&set, 0, "SET GLOBAL rpl_semi_sync_master_enabled = ON");
    for replica in [1, 2] {
        sql(
            &set,
            replica,
            "SET GLOBAL rpl_semi_sync_slave_enabled = ON; STOP SLAVE; START SLAVE",
        );
    }
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    assert_eq!(sql(&set, 1, "SELECT @@rpl_semi_sync_master_enabled"), "1");
    assert_eq!(
        sql(
            &set,
            0,
            "SELECT @@rpl_semi_sync_master_enabled, @@rpl_semi_sync_slave_enabled"
        ),
        "0\t1"
    );
}

fn failover_with_data_loss(fixture: &'static Fixture) {
    let mut set = start_with_data(fixture);
    fail_primary(&set, 2);
    let promotion = set.plan_failover(0, 1);
    assert_eq!(
        promotion
            .details
            .unreplicated
            .loss
            .as_ref()
            .unwrap()
            .transactions,
        Known::Value(2)
    );
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.rejoin(0, &rejoin).unwrap();
    set.wait_for_checks(&rejoin.rejoined_when);
    let findings = set.with_answers(|answers| answers.topology.findings.clone());
    assert!(
        findings
            .iter()
            .any(|finding| finding.code == Code::ErrantTransactions),
        "{findings:?}"
    );
    let read_only = if fixture.engine == "mysql" {
        "SELECT @@super_read_only"
    } else {
        "SELECT @@read_only"
    };
    assert_eq!(sql(&set, 0, read_only), "1");
    set.restart(0);
    assert_eq!(
        eventually("the restart", || try_sql(&set, 0, read_only)),
        "1"
    );
    assert_eq!(
        [0, 1, 2].map(|ordinal| rows(&set, ordinal)),
        ["5", "3", "3"]
    );
}

#[test]
fn unreplicated_transactions_of_mysql_are_counted_and_kept() {
    failover_with_data_loss(&MYSQL);
}

#[test]
fn the_loss_of_mysql_is_measured_across_files_and_limited_in_a_helper_pod() {
    let mut set = start_with_data(&MYSQL);
    fail_primary(&set, 0);
    set.pods[0].sh("kill -CONT $(cat /server)");
    let small_transactions = "UPDATE shop.large SET data = REVERSE(data);".repeat(40);
    let size_of_log = |set: &StatefulSet| -> u64 {
        let sizes = set.pods[0].sh("cat /var/lib/mysql/binlog.0* | wc -c");
        sizes.parse().unwrap()
    };
    let before = size_of_log(&set);
    sql(
        &set,
        0,
        &format!(
            "CREATE TABLE shop.large (data LONGTEXT); INSERT INTO shop.large VALUES ('ab');
             {small_transactions} FLUSH BINARY LOGS;
             INSERT INTO shop.large VALUES (REPEAT('x', 100000));
             SET gtid_next = 'AUTOMATIC:tagged'; INSERT INTO shop.large VALUES ('y')"
        ),
    );
    let written = size_of_log(&set) - before;
    set.pods[0].sh("kill -STOP $(cat /server)");
    set.use_busybox();

    let promotion = set.plan_failover(0, 1);
    let loss = promotion.details.unreplicated.loss.unwrap();
    assert_eq!(loss.transactions, Known::Value(44));
    // The rest are the events at the end and at the beginning of a file.
    let bytes = *loss.bytes.value().unwrap();
    assert!(
        (written - 400..written).contains(&bytes),
        "{bytes} of {written}"
    );

    let mut limit = promotion.details.unreplicated.limit_loss.unwrap();
    let refusal = set.run_helper(0, &limit).unwrap_err();
    assert!(refusal.contains("more than --accept-loss"), "{refusal}");
    *limit.operation.arguments.last_mut().unwrap() = bytes.to_string();
    assert_eq!(
        set.run_helper(0, &limit).unwrap(),
        format!("lost committed transactions: 44, bytes of binary log: {bytes}")
    );

    // A position that is not one of this binary log proves nothing.
    for (index, wrong, expected) in [
        (0, "0000-0000", "another server"),
        (1, "binlog.000999", "no longer has"),
        (2, "5", "no event at offset 5"),
        (2, "99999999", "ends before"),
    ] {
        let mut task = limit.clone();
        wrong.clone_into(&mut task.operation.arguments[index]);
        let refusal = set.run_helper(0, &task).unwrap_err();
        assert!(refusal.contains(expected), "{refusal}");
    }
}

#[test]
fn unreplicated_transactions_of_mariadb_are_counted_and_kept() {
    failover_with_data_loss(&MARIADB);
}

#[test]
fn the_fast_path_of_mysql_can_be_undone_and_survives_a_restart_of_the_old_primary() {
    let mut set = start_with_data(&MYSQL);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    assert!(promotion.fence.is_empty());
    let until_fenced = || promotion.before.iter().chain(&promotion.promote[..2]);
    set.run_steps(until_fenced());
    set.undo(promotion.before.iter().chain(&promotion.promote));
    sql(&set, 0, "INSERT INTO shop.written VALUES (4)");
    set.run_steps(until_fenced().chain(&promotion.promote[2..]));
    sql(&set, 1, "INSERT INTO shop.written VALUES (5)");
    set.restart(0);
    eventually("the restart", || try_sql(&set, 0, "SELECT 1"));
    set.wait_for_checks(&promotion.promote[0].ensures);
    try_sql(&set, 0, "INSERT INTO shop.written VALUES (6)").unwrap_err();
    set.run_steps(&promotion.after);
    eventually("all rows", || {
        if rows(&set, 0) == "5" {
            Ok(())
        } else {
            Err(rows(&set, 0))
        }
    });
}

#[test]
fn switchover_works_without_root_without_a_password_and_with_tls_required() {
    let mut set = start_with_data(&MYSQL);
    sql(&set, 0, "ALTER USER root@localhost IDENTIFIED BY ''");
    for ordinal in 0..3 {
        set.pods[ordinal].set_env("MYSQL_ROOT_PASSWORD", "");
        eventually("no password", || {
            try_sql(&set, ordinal, "SET GLOBAL require_secure_transport = ON")
        });
    }
    for replica in [1, 2] {
        sql(
            &set,
            replica,
            "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_SSL = 1; START REPLICA",
        );
    }
    set.run_as("mysql");
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    set.wait_until_all_replicate_from(1);
}

#[test]
fn a_broken_sibling_blocks_no_failover_and_a_stopped_one_has_a_fix() {
    let mut set = start_with_data(&MARIADB);
    eventually("the table", || {
        try_sql(&set, 2, "SELECT * FROM shop.written")
    });
    sql(
        &set,
        2,
        "STOP SLAVE SQL_THREAD; SET sql_log_bin = 0; INSERT INTO shop.written VALUES (9)",
    );
    sql(
        &set,
        0,
        "INSERT INTO shop.written VALUES (9); CREATE TABLE shop.later (n int)",
    );
    eventually("the last transaction", || {
        try_sql(&set, 1, "SELECT * FROM shop.later")
    });
    set.pods[0].stop_server(MARIADB.stop);

    let fix = "START SLAVE SQL_THREAD";
    let objections = format!("{:?}", set.failover(0, 1).objections);
    assert!(objections.contains(fix), "{objections}");
    sql(&set, 2, fix);
    let failover = eventually("a broken sibling", || {
        let failover = set.plan_failover(0, 1);
        let notes = format!("{:?}", failover.notes);
        if notes.contains("is not awaited") {
            Ok(failover)
        } else {
            Err(notes)
        }
    });
    set.run_failover(0, &failover);
    assert_eq!(sql(&set, 1, "SELECT @@read_only"), "0");
}

#[test]
fn the_fix_for_a_stopped_replica_of_mariadb_keeps_its_relay_log() {
    let mut set = start_with_data(&MARIADB);
    set.delete_last_pod();
    eventually("the table", || {
        try_sql(&set, 1, "SELECT * FROM shop.written")
    });
    sql(&set, 1, "STOP SLAVE SQL_THREAD");
    sql(&set, 0, "INSERT INTO shop.written VALUES (91), (92), (93)");
    let last = sql(&set, 0, "SELECT @@gtid_binlog_pos");
    eventually("the relay log", || {
        let status = sql(&set, 1, "SHOW SLAVE STATUS");
        if status.contains(&last) {
            Ok(())
        } else {
            Err(status)
        }
    });
    sql(&set, 1, "STOP SLAVE");
    let count = "SELECT COUNT(*) FROM shop.written";
    let committed = sql(&set, 0, count);
    set.pods[0].stop_server(MARIADB.stop);

    let objections = set.failover(0, 1).objections;
    let fixes = objections.iter().filter_map(|one| one.fix.as_ref());
    let fix: String = fixes.map(|fix| fix.without_flags() + " ").collect();
    sql(&set, 1, fix.split('`').nth(1).expect("a statement"));
    eventually("the received rows", || match sql(&set, 1, count) {
        rows if rows == committed => Ok(()),
        rows => Err(rows),
    });
    sql(&set, 1, fix.split('`').nth(3).expect("a second statement"));
    assert_eq!(sql(&set, 1, "SELECT @@relay_log_purge"), "1");

    let failover = set.plan_failover(0, 1);
    set.run_failover(0, &failover);
    assert_eq!(sql(&set, 1, "SELECT @@read_only"), "0");
    assert_eq!(sql(&set, 1, count), committed);
}
