//! MariaDB Galera: all members accept writes, so none is promoted. Members are removed, added again
//! and lost.

use serde_json::Value;

use crate::failover::{freeze, thaw};
use crate::mysql::GALERA;
use crate::support::{Namespace, codes, eventually, finding, proves, row, rows, short, workload};

const SIZE: &str = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE \
                    VARIABLE_NAME = 'wsrep_cluster_size'";

fn is_healthy(report: &Value) -> bool {
    report["head"]["ready"] == 3
        && report["head"]["cluster"] == "cluster of 3, Primary"
        && rows(report)
            .iter()
            .all(|row| row["role"]["value"] == "peer" && row["safe"]["answer"] == "yes")
}

/// Starts three members and writes a row on each of them.
fn start() -> Namespace {
    let namespace = Namespace::new("ga");
    namespace.start(&workload(GALERA.manifest), "ga", 3);
    let report = namespace.until("ga", "three members that accept queries", is_healthy);
    assert_eq!(
        report["head"]["engine"]["title"],
        "MariaDB Galera",
        "{}",
        short(&report)
    );
    assert_eq!(codes(&report), [] as [&str; 0], "{}", short(&report));
    GALERA.sql(
        &namespace,
        "ga-1",
        "CREATE DATABASE shop; CREATE TABLE shop.kept (n INT PRIMARY KEY)",
    );
    for (number, pod) in (0..).zip(["ga-0", "ga-1", "ga-2"]) {
        GALERA.sql(
            &namespace,
            pod,
            &format!("INSERT INTO shop.kept VALUES ({number})"),
        );
    }
    namespace
}

/// Waits until every member has this number of rows.
#[track_caller]
fn until_kept(namespace: &Namespace, rows: u32) {
    for pod in ["ga-0", "ga-1", "ga-2"] {
        eventually("every row", || {
            let count = GALERA.try_sql(namespace, pod, "SELECT COUNT(*) FROM shop.kept");
            if count.stdout.trim() == rows.to_string() {
                Ok(())
            } else {
                Err(format!("{pod}: {count:?}"))
            }
        });
    }
}

#[test]
fn galera_members_are_removed_and_added_again_and_none_is_promoted() {
    let namespace = start();
    a_member_is_removed_and_added_again(&namespace);
    the_majority_is_lost(&namespace);
}

fn a_member_is_removed_and_added_again(namespace: &Namespace) {
    let screen = namespace.screen("ga");
    assert!(!screen.contains("not-a-secret"), "{screen}");
    for promote in [
        &["promote", "ga", "--to", "1"][..],
        &["promote", "ga", "--failover", "--to", "1"],
    ] {
        namespace.refuses(
            promote,
            &[
                "MariaDB Galera has no primary",
                "change the Service or proxy",
            ],
        );
    }
    proves("a member is not promoted, because all members accept writes");

    let down = ["scale-down", "ga", "--replicas", "2"];
    let quorum = [
        "2 members would remain",
        "at least 3 members must remain to survive the loss of one",
    ];
    namespace.refuses(&down, &quorum);
    namespace.changes(&[&down[..], &["--allow", "redundancy", "--yes"]].concat());
    for pod in ["ga-0", "ga-1"] {
        assert_eq!(GALERA.sql(namespace, pod, SIZE), "2");
    }
    GALERA.sql(namespace, "ga-0", "INSERT INTO shop.kept VALUES (3)");
    namespace.changes(&["undo", "ga", "--yes"]);
    namespace.until("ga", "three members that accept queries", is_healthy);
    assert_eq!(GALERA.sql(namespace, "ga-0", SIZE), "3");
    until_kept(namespace, 4);
    proves(
        "3 -> 2: refused because of the quorum; with --allow, ga-2 is removed; undo adds it again, \
         and it gets the new rows",
    );
}

fn the_majority_is_lost(namespace: &Namespace) {
    let is_server = |name: &str, _: &str| name == GALERA.server;
    let allowed = [
        "scale-down",
        "ga",
        "--replicas",
        "2",
        "--allow",
        "redundancy",
    ];
    let mut frozen = freeze(namespace, "ga-1", is_server);
    let report = namespace.until("ga", "two members in the Primary Component", |report| {
        report["head"]["cluster"] == "cluster of 2, Primary"
            && row(report, "ga-1")["role"]["unknown"].is_string()
    });
    assert!(
        codes(&report).contains(&"probe-failed"),
        "{}",
        short(&report)
    );
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["safe"]["answer"] != "yes"),
        "{}",
        short(&report)
    );
    namespace.refuses(&allowed, &["role of ga-1 unknown", "ga-1 does not respond"]);
    GALERA.sql(namespace, "ga-0", "INSERT INTO shop.kept VALUES (4)");
    proves(
        "an unresponsive member is unknown; the other two accept writes, and neither is safe to \
         stop",
    );

    frozen.extend(freeze(namespace, "ga-2", is_server));
    let report = namespace.until_found("ga", "member-not-serving");
    let lost = finding(&report, "member-not-serving");
    assert_eq!(lost["severity"], "critical");
    assert_eq!(
        lost["message"],
        "no member of statefulset/ga that responds is in the Primary Component"
    );
    namespace.screen("ga");
    let refused = GALERA.try_sql(namespace, "ga-0", "INSERT INTO shop.kept VALUES (5)");
    assert!(
        refused.code != 0 && refused.stderr.contains("ERROR 1047"),
        "{refused:?}"
    );
    namespace.refuses(
        &allowed,
        &["ga-0 does not accept queries", "ga-1 does not respond"],
    );
    proves(
        "without a majority the last member accepts no writes; this is reported, and no pod is \
         safe to stop",
    );

    thaw(&frozen);
    namespace.until("ga", "three members that accept queries", is_healthy);
    GALERA.sql(namespace, "ga-2", "INSERT INTO shop.kept VALUES (6)");
    until_kept(namespace, 6);
    proves("the members find each other again, with every row");
}
