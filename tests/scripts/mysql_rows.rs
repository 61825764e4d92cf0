//! MySQL and MariaDB: rows that are on one member only. The judge is the server's own `COUNT(*)`.

use std::collections::BTreeSet;

use kubectl_stateful::model::{RowComparison, RowCounts};

use super::mysql::{MARIADB, MYSQL, sql, start_with_data, try_sql};
use super::node::COMMAND_TIMEOUT_SECONDS;
use super::set::{Fixture, StatefulSet, eventually};

/// Starts the members with the table `shop.numbers`, which has 20,000 rows.
fn start(fixture: &'static Fixture) -> StatefulSet {
    let set = start_with_data(fixture);
    sql(
        &set,
        0,
        "USE shop; CREATE TABLE digits (n int PRIMARY KEY); INSERT INTO digits VALUES (0), (1), \
         (2), (3), (4), (5), (6), (7), (8), (9); CREATE TABLE numbers (n int PRIMARY KEY); INSERT \
         INTO numbers SELECT a.n + 10 * b.n + 100 * c.n + 1000 * d.n + 10000 * e.n FROM digits a, \
         digits b, digits c, digits d, digits e WHERE e.n < 2",
    );
    set
}

fn wait_for_replicas(set: &StatefulSet) {
    sql(set, 0, "UPDATE shop.written SET number = number + 3");
    let query = "SELECT MAX(number) FROM shop.written";
    let expected = sql(set, 0, query);
    for ordinal in [1, 2] {
        eventually("the last write", || {
            let found = try_sql(set, ordinal, query)?;
            if found == expected {
                Ok(())
            } else {
                Err(found)
            }
        });
    }
}

/// Runs statements on one member only.
fn unlogged(set: &StatefulSet, ordinal: usize, statements: &str) {
    let unlock = "SET @was = @@read_only; SET GLOBAL read_only = OFF;";
    let lock = "SET GLOBAL read_only = @was";
    let all = format!("SET sql_log_bin = 0; {unlock} {statements}; {lock}");
    sql(set, ordinal, &all);
}

/// Each name of a test has one number.
fn numbers(tables: &[RowCounts]) -> BTreeSet<usize> {
    let number = |counts: &RowCounts| {
        let digits: String = counts.table.chars().filter(char::is_ascii_digit).collect();
        digits.parse().unwrap()
    };
    tables.iter().map(number).collect()
}

fn generated_tables_are_judged_like_their_counts(fixture: &'static Fixture) {
    const NAMES: [&str; 6] = [
        "plain",
        "with space and.dot",
        "tick``; DROP DATABASE shop; --",
        "quotes'\"\\",
        "$(id) \t%",
        "Größe",
    ];
    const KINDS: [&str; 4] = [
        "",
        "STATS_AUTO_RECALC = 0",
        "ENGINE = MyISAM",
        "PARTITION BY HASH (n) PARTITIONS 2",
    ];
    /// The rows of the primary and of the first replica.
    const ROWS: [(u32, u32); 8] = [
        (20_000, 0),
        (0, 20_000),
        (150, 0),
        (5_000, 300),
        (300, 5_000),
        (5_000, 5_000),
        (5_000, 4_000),
        (40, 0),
    ];
    let set = start(fixture);
    let mut tables = Vec::new();
    let mut create = "SET NAMES utf8mb4; CREATE DATABASE `my-shop`;".to_owned();
    let mut fill = [(); 3].map(|()| "SET NAMES utf8mb4".to_owned());
    for (kind, (of_primary, of_replica)) in KINDS.iter().flat_map(|kind| ROWS.map(|n| (kind, n))) {
        let number = tables.len();
        let table = format!("`my-shop`.`{number}{}`", NAMES[number % NAMES.len()]);
        create = format!("{create} CREATE TABLE {table} (n int PRIMARY KEY) {kind};");
        for (statements, rows) in fill.iter_mut().zip([of_primary, of_replica, of_primary]) {
            let insert = format!("INSERT INTO {table} SELECT n FROM shop.numbers WHERE n < {rows}");
            *statements = format!("{statements}; {insert}");
        }
        tables.push(table);
    }
    sql(&set, 0, &create);
    wait_for_replicas(&set);
    for (ordinal, statements) in fill.iter().enumerate() {
        unlogged(&set, ordinal, statements);
    }

    let counts = |ordinal| {
        let queries = tables
            .iter()
            .map(|one| format!("SELECT COUNT(*) FROM {one};"));
        let queries = format!("SET NAMES utf8mb4; {}", queries.collect::<String>());
        let output = sql(&set, ordinal, &queries);
        Vec::from_iter(output.lines().map(|line| line.parse::<u64>().unwrap()))
    };
    let far_fewer = |own: &[u64], other: &[u64]| {
        let is_short = |at: &usize| own[*at] * 2 <= other[*at] && own[*at] + 100 <= other[*at];
        (0..tables.len()).filter(is_short).collect::<BTreeSet<_>>()
    };
    let (of_primary, of_replica) = (counts(0), counts(1));
    let assert_found = |when: &str| {
        let [first, second] = &set.compare_rows()[..] else {
            panic!("two replicas");
        };
        let expected = far_fewer(&of_replica, &of_primary);
        assert_eq!(expected.len(), 12);
        assert_eq!(numbers(&first.lacking), expected, "{when}: {first:?}");
        let expected = far_fewer(&of_primary, &of_replica);
        assert_eq!(numbers(&first.extra), expected, "{when}: {first:?}");
        assert!(!first.is_behind && !first.is_partial, "{when}: {first:?}");
        assert_eq!(*second, RowComparison::default(), "{when}");
    };
    assert_found("at once");

    // A table that is opened again has the stored statistics. These are far too low or too high.
    for ordinal in [0, 1, 2] {
        let rows = if ordinal == 2 { 10_000_000 } else { 0 };
        let distort = format!("UPDATE mysql.innodb_table_stats SET n_rows = {rows}");
        unlogged(&set, ordinal, &format!("{distort}; FLUSH LOCAL TABLES"));
    }
    assert_found("with stale statistics");
}

#[test]
fn generated_tables_of_mariadb_are_judged_like_their_counts() {
    generated_tables_are_judged_like_their_counts(&MARIADB);
}

#[test]
fn generated_tables_of_mysql_are_judged_like_their_counts() {
    generated_tables_are_judged_like_their_counts(&MYSQL);
}

#[test]
fn lag_and_locks_are_no_proof_of_missing_rows() {
    for fixture in [&MARIADB, &MYSQL] {
        let mut set = start(fixture);
        sql(&set, 0, "CREATE TABLE shop.t1 (n int PRIMARY KEY)");
        wait_for_replicas(&set);
        set.use_busybox();
        let hold = |ordinal: usize, lock: &str| {
            let client = format!(
                "MYSQL_PWD=${{MYSQL_ROOT_PASSWORD-$MARIADB_ROOT_PASSWORD}} exec $(command -v \
                 mariadb || command -v mysql) -u root -e 'LOCK TABLES shop.t1 {lock}; DO SLEEP(55)'"
            );
            let argv = ["sh", "-c", &client].map(str::to_owned);
            let session = set.pods[ordinal].spawn(&argv, COMMAND_TIMEOUT_SECONDS);
            let find = "SELECT ID FROM information_schema.processlist WHERE INFO LIKE 'DO SLEEP%'";
            let id = eventually("the lock", || {
                let id = try_sql(&set, ordinal, find)?;
                if id.is_empty() { Err(id) } else { Ok(id) }
            });
            (session, format!("KILL {id}"))
        };

        let (_session, release) = hold(1, "READ");
        sql(&set, 0, "INSERT INTO shop.t1 SELECT n FROM shop.numbers");
        let found = set.compare_rows();
        assert!(found[0].is_behind, "{found:?}");
        assert_eq!(numbers(&found[0].lacking), [1].into());
        assert_eq!(found[1], RowComparison::default());
        sql(&set, 1, &release);
        assert_eq!(set.compare_rows()[0], RowComparison::default());

        let (_session, release) = hold(0, "WRITE");
        let failure = set.compare_rows().remove(0).failure;
        assert_eq!(failure.unwrap(), "the rows of shop.t1 could not be counted");
        sql(&set, 0, &release);

        // The names of the tables have their own comparison.
        unlogged(&set, 0, "CREATE TABLE shop.t2 (n int PRIMARY KEY)");
        unlogged(&set, 0, "INSERT INTO shop.t2 SELECT n FROM shop.numbers");
        assert_eq!(set.compare_rows()[0], RowComparison::default());
    }
}

#[test]
fn the_largest_of_thousands_of_tables_are_compared() {
    let set = start(&MARIADB);
    let views = (0..2001).map(|number| format!("CREATE VIEW shop.v{number} AS SELECT 1"));
    let table = "shop.`ö-1`";
    let partitions = "PARTITION BY HASH (n) PARTITIONS 2";
    let create =
        format!("SET NAMES utf8mb4; CREATE TABLE {table} (n int PRIMARY KEY) {partitions}");
    sql(&set, 0, &create);
    unlogged(&set, 0, &views.collect::<Vec<_>>().join(";"));
    wait_for_replicas(&set);
    let import = format!("SET NAMES utf8mb4; INSERT INTO {table} SELECT n FROM shop.numbers");
    unlogged(&set, 0, &import);

    let found = set.compare_rows().remove(0);
    assert!(found.is_partial && found.failure.is_none(), "{found:?}");
    assert_eq!(numbers(&found.lacking), [1].into());
}

/// The first use of a MEMORY table after a start writes its deletion to the binary log.
#[test]
fn a_comparison_writes_no_transaction() {
    for fixture in [&MARIADB, &MYSQL] {
        let mut set = start(fixture);
        sql(&set, 0, "CREATE TABLE shop.carts (n int) ENGINE = MEMORY");
        wait_for_replicas(&set);
        set.pods[1].stop_server(fixture.stop);
        set.restart(1);
        set.wait_until_all_replicate_from(0);
        let query = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('gtid_executed', \
                     'gtid_binlog_state')";
        let before = [0, 1].map(|ordinal| sql(&set, ordinal, query));
        assert_eq!(set.compare_rows()[0], RowComparison::default());
        assert_eq!([0, 1].map(|ordinal| sql(&set, ordinal, query)), before);
    }
}
