//! The physical copy of a primary onto the empty volume of the last member.

use kubectl_stateful::engine_api::{Rebuild, RebuildRequest};

use super::mysql::{self, MARIADB, MYSQL};
use super::node::COMMAND_TIMEOUT_SECONDS;
use super::postgres;
use super::postgres_candidates::configure;
use super::set::{StatefulSet, eventually};

const LAST: usize = 2;

/// A dump rounds these numbers, and a client may split the name of this event.
const CONTENT: &str = r"
    CREATE TABLE shop.places (latitude float);
    INSERT INTO shop.places VALUES (1234567), (151.20929);
    CREATE TABLE shop.legacy (latitude float) ENGINE=MyISAM;
    INSERT INTO shop.legacy SELECT * FROM shop.places;
    CREATE USER 'own@er'@'%';
    SET sql_mode = 'NO_BACKSLASH_ESCAPES';
    CREATE DEFINER = 'own@er'@'%' EVENT shop.`a\``; DROP TABLE shop.places; -- '`
      ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO DO 1;";

fn plan(set: &StatefulSet) -> Rebuild {
    let servers: Vec<_> = (0..=LAST).map(|ordinal| set.server(ordinal)).collect();
    let name = servers[LAST].name();
    let request = RebuildRequest {
        workload: &set.workload,
        name: &name,
        container: &servers[LAST].container,
        is_absent: false,
        servers: &servers,
    };
    eventually("a primary that responds", || {
        set.with_answers(|answers| match answers.topology.primaries().next() {
            Some(_) => Ok(set.engine.rebuild(answers, &request)),
            None => Err("no primary".to_owned()),
        })
    })
}

/// Stops the last member, and empties its volume.
fn empty(set: &mut StatefulSet) {
    set.pods[LAST].kill();
    set.node.run(
        "find /mnt/volumes/$1 -mindepth 1 -delete",
        &[&set.fixture.member(LAST)],
    );
}

fn rebuild(set: &mut StatefulSet) {
    empty(set);
    let rebuild = plan(set);
    set.run_steps(&rebuild.before);
    set.rejoin(LAST, rebuild.clone.as_ref().unwrap()).unwrap();
    set.run_steps(&rebuild.after);
    set.wait_until_all_replicate_from(0);
}

/// Starts a statement on the primary that sleeps, and waits until it runs.
fn start_long_statement(set: &StatefulSet, statement: &str) -> impl Sized + use<> {
    let script = "MYSQL_PWD=${MYSQL_ROOT_PASSWORD-$MARIADB_ROOT_PASSWORD} mysql -u root -e \"$0\"";
    let argv = ["bash", "-c", script, statement].map(str::to_owned);
    let running = set.pods[0].spawn(&argv, 5 * COMMAND_TIMEOUT_SECONDS);
    let sleeping = "SELECT 1 FROM information_schema.processlist WHERE STATE = 'User sleep'";
    eventually("a long statement", || {
        if mysql::sql(set, 0, sleeping).is_empty() {
            Err("none runs".to_owned())
        } else {
            Ok(())
        }
    });
    running
}

fn assert_exact_copy(set: &StatefulSet) {
    mysql::sql(set, 0, "INSERT INTO shop.written VALUES (4)");
    let content = "CHECKSUM TABLE shop.places, shop.legacy, shop.written;
        SELECT EVENT_NAME, DEFINER, SQL_MODE FROM information_schema.events;
        SHOW GLOBAL VARIABLES WHERE Variable_name IN ('gtid_executed', 'gtid_binlog_state')";
    let expected = mysql::sql(set, 0, content);
    eventually("the content of the primary", || {
        let found = mysql::sql(set, LAST, content);
        if found == expected {
            Ok(())
        } else {
            Err(format!("{found} instead of {expected}"))
        }
    });
    let status = mysql::sql(set, LAST, "SELECT STATUS FROM information_schema.events");
    assert!(status.ends_with("SIDE_DISABLED"), "{status}");
}

#[test]
fn myisam_is_refused_and_cloned_exactly_after_the_suggested_statement() {
    let mut set = mysql::start_with_data(&MYSQL);
    mysql::sql(&set, 0, CONTENT);
    set.run_as("mysql");

    let refusal = plan(&set).objection.unwrap();
    assert!(refusal.reason.contains("shop.legacy"), "{refusal:?}");
    let fix = refusal.fix.unwrap().without_flags();
    let statement = fix.split('`').nth(1).unwrap();
    mysql::sql(&set, 0, &statement.replace("<table>", "shop.legacy"));

    rebuild(&mut set);
    assert_exact_copy(&set);
}

#[test]
fn mysql_is_cloned_exactly_beside_a_long_query() {
    let mut set = mysql::start_with_data(&MYSQL);
    mysql::sql(&set, 0, CONTENT);
    mysql::sql(&set, 0, "ALTER TABLE shop.legacy ENGINE=InnoDB");

    let _query = start_long_statement(&set, "SELECT SLEEP(300) FROM shop.written");
    rebuild(&mut set);
    assert_exact_copy(&set);
    for ordinal in [0, LAST] {
        assert_eq!(
            mysql::sql(&set, ordinal, "SHOW VARIABLES LIKE 'clone%'"),
            ""
        );
    }
}

#[test]
fn mariadb_is_copied_exactly_beside_a_long_query() {
    let mut set = mysql::start_with_data(&MARIADB);
    mysql::sql(&set, 0, CONTENT);
    set.pods[0].sh(
        "cd /var/lib/mysql; echo login >.my-healthcheck.cnf; install -d -o mysql .cache; mkdir -m \
         700 lost+found",
    );
    set.run_as("mysql");

    let _query = start_long_statement(&set, "SELECT SLEEP(300) FROM shop.written");
    rebuild(&mut set);
    assert_exact_copy(&set);
    assert_eq!(
        set.pods[LAST].sh("cat /var/lib/mysql/.my-healthcheck.cnf"),
        "login"
    );
    assert_eq!(
        set.pods[0].sh("find /dev/shm /var/lib/mysql/.cache -mindepth 1"),
        ""
    );
}

#[test]
fn a_backup_of_mariadb_that_blocks_writes_is_cancelled() {
    let mut set = mysql::start_with_data(&MARIADB);
    mysql::sql(
        &set,
        0,
        "CREATE TABLE shop.slow (n int) ENGINE=MyISAM; CREATE TABLE shop.quick LIKE shop.slow",
    );
    // The backup lock waits for the first statement, and the inserts of the second wait for the
    // lock.
    let _slow = start_long_statement(&set, "INSERT INTO shop.slow SELECT SLEEP(300)");
    let _quick = start_long_statement(
        &set,
        &"INSERT INTO shop.quick VALUES (1); DO SLEEP(1);".repeat(200),
    );
    empty(&mut set);
    let clone = plan(&set).clone.unwrap();
    let error = set.rejoin(LAST, &clone).unwrap_err();
    assert!(error.contains("has blocked other sessions"), "{error}");
    mysql::sql(&set, 0, "INSERT INTO shop.quick VALUES (2)");
}

#[test]
fn postgres_is_cloned_with_the_login_in_the_password_file_of_a_standby() {
    let mut set = postgres::start_with_data();
    postgres::sql(&set, 0, r"ALTER ROLE replicator PASSWORD 'a:b\c d'");
    set.pods[1].sh(r"echo 'other:*:*:*:wrong' >/tmp/pass
          printf '%s\n' 'db-0.db:5432:replication:replicator:a\:b\\c d' >>/tmp/pass
          chown postgres /tmp/pass && chmod 600 /tmp/pass");
    let conninfo = "host=db-0.db user=replicator application_name=db-1 passfile=/tmp/pass";
    configure(&set, 1, &format!("primary_conninfo = '{conninfo}'"));
    set.wait_until_all_replicate_from(0);
    rebuild(&mut set);
    assert_eq!(postgres::rows(&set, LAST), "100");
}

#[test]
fn postgres_is_cloned_and_recloned_with_its_tablespaces_and_its_wal_directory() {
    let mut set = postgres::start_with_data();
    for pod in &set.pods {
        pod.stop_server("INT");
        pod.sh(
            "cd $PGDATA/..; install -d -o postgres 'a space'; mv pgdata/pg_wal wal; ln -s $PWD/wal \
             pgdata/pg_wal; rm /held",
        );
    }
    set.wait_until_all_replicate_from(0);
    postgres::sql(
        &set,
        0,
        "CREATE TABLESPACE fast LOCATION '/var/lib/postgresql/data/a space'; ALTER TABLE written \
         SET TABLESPACE fast",
    );
    let assert_complete = |set: &StatefulSet, ordinal: usize| {
        assert_eq!(postgres::rows(set, ordinal), "100");
        let layout = "cd $PGDATA; readlink pg_wal pg_tblspc/*; find .. -name 'kubectl-stateful.*'";
        assert_eq!(
            set.pods[ordinal].sh(layout),
            "/var/lib/postgresql/data/wal\n/var/lib/postgresql/data/a space"
        );
    };

    rebuild(&mut set);
    assert_complete(&set, LAST);

    postgres::fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.node
        .run("rm /mnt/volumes/db-0/pgdata/global/pg_control", &[]);
    let method = set.rejoin(0, &rejoin).unwrap();
    assert!(method.starts_with("re-cloned, because"), "{method}");
    set.wait_until_all_replicate_from(1);
    assert_complete(&set, 0);
}
