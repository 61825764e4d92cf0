//! Members of MySQL that differ in their rows, although replication reports no lag.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::candidates::renamed_to_db;
use crate::exec::{Call, prints};
use crate::mariadb_accounts::{FAILOVER, after_crash};
use crate::recorded;
use crate::scene::Scene;

const PROMOTE: [&str; 5] = ["promote", "db", "--to", "1", "--dry-run"];
const REMOVE: [&str; 6] = [
    "scale-down",
    "db",
    "--by=1",
    "--dry-run",
    "--delete-pvcs",
    "-o=wide",
];

/// `shop.orders`, as the script writes it.
const TABLE: &str = "73686F70.6F7264657273";

fn healthy(call: &Call) -> String {
    recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod))
}

/// A scene with one table. `rows` returns its estimated and its real rows at each query, and each
/// answer has the first text of `edit` replaced by the second.
fn edited(
    edit: (&'static str, &'static str),
    mut rows: impl FnMut(usize) -> (u64, u64) + Send + 'static,
) -> Scene {
    let scene = renamed_to_db(include_str!("../cluster/workloads/mysql.yaml"), "my");
    scene.cluster(|cluster| cluster.has_tables = true);
    scene.exec(move |_, call| {
        if !call.counts_rows() {
            return prints(healthy(call).replace(edit.0, edit.1));
        }
        let (estimate, real) = rows(call.ordinal());
        let limit = call.args().last().unwrap().rsplit(':').next().unwrap();
        let count = real.min(limit.parse().unwrap());
        let answer = format!("rows {TABLE} {count} {estimate}\nposition log.000001 4\nend\n");
        prints(answer.replace(edit.0, edit.1))
    });
    scene
}

fn with_rows(rows: impl FnMut(usize) -> (u64, u64) + Send + 'static) -> Scene {
    edited(("", ""), rows)
}

fn exactly(rows: [u64; 3]) -> impl FnMut(usize) -> (u64, u64) {
    move |ordinal| (rows[ordinal], rows[ordinal])
}

#[test]
fn no_command_promotes_a_replica_that_lacks_rows() {
    let scene = with_rows(exactly([100_000, 0, 0]));
    let evidence = "shop.orders has 0 rows on db-1, but at least 10000 on db-0";
    let refused = scene.run(&PROMOTE).expect_exit(4);
    assert!(refused.contains(evidence), "{refused:?}");
    assert!(refused.contains("rebuild db-1"), "{refused:?}");
    for command in [
        &["promote", "db"][..],
        &["restart", "db"],
        &["restart", "db-0"],
    ] {
        let refused = scene.run(&[command, &["--dry-run"]].concat());
        assert!(refused.expect_exit(4).contains(evidence), "{command:?}");
    }

    let shown = scene.run(&[&PROMOTE[..], &["--allow", "data-loss"]].concat());
    assert!(
        shown.contains("LOSE the tables or rows") && !shown.contains("no data loss"),
        "{shown:?}"
    );

    // The replicas are writable, so the method is an exchange.
    let scene = edited(
        ("read_only\tON", "read_only\tOFF"),
        exactly([100_000, 0, 0]),
    );
    assert!(scene.run(&PROMOTE).expect_exit(4).contains(evidence));
}

#[test]
fn the_replica_that_has_the_rows_is_chosen() {
    let scene = with_rows(exactly([100_000, 0, 100_000]));
    let shown = scene.run(&["restart", "db", "--dry-run"]).expect_exit(0);
    assert!(shown.contains("from db-0 to db-2"), "{shown:?}");
}

#[test]
fn only_a_count_refuses() {
    let large = 50_000_000;
    for (of_primary, of_replica, code, text) in [
        ((100_000, 100_000), (300, 100_000), 0, "no data loss"),
        ((100_000, 0), (0, 0), 0, "no data loss"),
        ((0, 100_000), (0, 0), 4, "has 0 rows"),
        ((100_000, 100_000), (100_000, 3), 4, "has 3 rows"),
        ((90_000, 90_000), (300, 30_000), 4, "but 90000 on db-0"),
        ((99, 99), (0, 0), 0, "no data loss"),
        ((large, large), (400_000, 400_000), 4, "at least 1000000"),
        ((large, large), (2_000_000, large), 0, "too many to count"),
    ] {
        let scene = with_rows(move |ordinal| if ordinal == 0 { of_primary } else { of_replica });
        let output = scene.run(&PROMOTE).expect_exit(code);
        assert!(output.contains(text), "{of_replica:?}: {output:?}");
    }
}

#[test]
fn a_queue_that_fills_and_empties_is_no_difference() {
    let mut queries = 0;
    let scene = with_rows(move |ordinal| {
        queries += u64::from(ordinal == 0);
        let is_full = ordinal == 0 && !queries.is_multiple_of(3);
        if is_full { (5000, 5000) } else { (0, 0) }
    });
    scene.run(&PROMOTE).expect_exit(0);
}

#[test]
fn lag_and_a_failed_query_are_not_reported_as_a_loss() {
    let scene = edited(
        ("position log", "behind\nposition log"),
        exactly([100_000, 0, 0]),
    );
    let refused = scene.run(&PROMOTE).expect_exit(4);
    assert!(refused.contains("still catching up"), "{refused:?}");

    let scene = edited(("000001 4\nend\n", ""), exactly([100; 3]));
    let refused = scene.run(&PROMOTE).expect_exit(4);
    assert!(
        refused.contains("tables of db-0 could not be read") && !refused.contains("data-loss"),
        "{refused:?}"
    );
}

#[test]
fn the_volume_of_a_replica_with_more_rows_than_the_primary_is_protected() {
    let evidence = "shop.orders has 0 rows on db-0, but at least 10000 on db-2";
    for (rows, is_fuller) in [([0, 0, 100_000], true), ([100_000, 100_000, 0], false)] {
        let scene = with_rows(exactly(rows));
        let removal = scene
            .run(&REMOVE)
            .expect_exit(if is_fuller { 4 } else { 0 });
        assert_eq!(removal.contains(evidence), is_fuller, "{removal:?}");
        scene.run(&REMOVE[..4]).expect_exit(0);

        let rebuild = scene.plan(&["rebuild", "db-2", "--allow", "split-brain"]);
        let rebuild = rebuild.to_string();
        assert_eq!(rebuild.contains(evidence), is_fuller, "{rebuild}");
        assert_eq!(rebuild.contains(r#""mayHaveDiverged":true"#), is_fuller);
    }
}

#[test]
fn a_failover_counts_no_rows() {
    let scene = renamed_to_db(include_str!("../cluster/workloads/mariadb.yaml"), "maria");
    scene.cluster(|cluster| cluster.has_tables = true);
    let counts = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&counts);
    scene.exec(move |_, call| {
        seen.fetch_add(usize::from(call.counts_rows()), Ordering::Relaxed);
        after_crash(call, "")
    });
    scene.run(&FAILOVER).expect_exit(0);
    assert_eq!(counts.load(Ordering::Relaxed), 0);
}
