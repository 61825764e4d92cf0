//! `promote --failover` on real databases: exactly the announced data is lost.

use std::collections::BTreeSet;

use crate::postgres::{Session, processes_of, start, start_from};
use crate::promote::{Writer, service_target, wait_for_primary};
use crate::support::{
    Dialect, Job, Namespace, Node, Oracle, Running, VolumeWatch, eventually, print_screen, proves,
    row, run, volume_state, with_archive, workload,
};

/// Stops processes of a pod with SIGSTOP: their connections stay open, but they do not respond.
/// `is_one` gets the name and the command line of each.
pub(crate) fn freeze(
    namespace: &Namespace,
    pod: &str,
    is_one: impl Fn(&str, &str) -> bool,
) -> Vec<String> {
    let frozen = processes_of(namespace, pod, is_one);
    assert!(!frozen.is_empty(), "no such process of {pod} found");
    for process in &frozen {
        run("kill", &["-STOP", process]).ok();
    }
    frozen
}

/// Continues stopped processes. Some may have ended with their pod.
pub(crate) fn thaw(frozen: &[String]) {
    for process in frozen {
        run("kill", &["-CONT", process]);
    }
}

/// Disconnects a standby from its primary.
fn cut_off(namespace: &Namespace, pod: &str) {
    let conninfo = namespace.sql(pod, "SHOW primary_conninfo");
    let elsewhere = format!("{} port=1", conninfo.trim()).replace('\'', "''");
    namespace.sql(
        pod,
        &format!("ALTER SYSTEM SET primary_conninfo = '{elsewhere}'"),
    );
    namespace.sql(pod, "SELECT pg_reload_conf()");
    eventually("a disconnected standby", || {
        let receivers = namespace.sql(
            pod,
            "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'",
        );
        if receivers.trim() == "0" {
            Ok(())
        } else {
            Err(receivers)
        }
    });
}

/// Leaves db-1 with only the beginning of a WAL record, like a crash during a bulk load: without a
/// commit, only full pages are sent.
fn send_incomplete_record(namespace: &Namespace) -> Session {
    freeze(namespace, "db-0", |_, line| {
        line.contains("background writer")
    });
    let load = "BEGIN; SELECT pg_logical_emit_message(true, 'load', repeat('x', 100000));";
    let session = Session::open(namespace, "db-0", load);
    eventually("an incomplete record", || {
        let is_incomplete = namespace.sql(
            "db-1",
            "SELECT pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn() > 50000",
        );
        if is_incomplete.trim() == "t" {
            Ok(())
        } else {
            Err(is_incomplete)
        }
    });
    session
}

/// The primary responds for a moment and commits a seventh transaction, while the client is
/// suspended.
fn a_grown_data_loss_stops_the_failover(namespace: &Namespace) {
    let hang = || freeze(namespace, "db-0", |name, _| name == "postgres");
    let frozen = hang();
    let failover = [
        "promote",
        "db",
        "--failover",
        "--to",
        "1",
        "--yes",
        "--accept-loss",
        "1MiB",
    ];
    let running = Running::begin_until(namespace, &failover, "#/# create replication slots");
    running.signal("-STOP");
    // A probe that is under way must time out first.
    std::thread::sleep(std::time::Duration::from_secs(12));
    thaw(&frozen);
    namespace.sql("db-0", "INSERT INTO written VALUES (107)");
    hang();
    running.signal("-CONT");
    let output = running.end().combined();
    assert!(
        output.contains("has grown from 6 to 7 transactions; all steps were undone"),
        "{output}"
    );
    proves("a failover does not lose more than it announced");
}

/// Proves that a failover with `--yes` is refused with these words. A busy machine may cause other
/// refusals at first.
#[track_caller]
fn refused(namespace: &Namespace, arguments: &[&str], expected: &[&str]) {
    let runs = namespace.journaled_plans().len();
    eventually(&expected.join(", "), || {
        let result =
            namespace.stateful(&[&["promote", "db", "--failover", "--yes"], arguments].concat());
        let output = result.stderr.replace('\n', " ");
        if result.code == 4 && expected.iter().all(|word| output.contains(word)) {
            Ok(())
        } else {
            Err(result.combined())
        }
    });
    assert_eq!(
        namespace.journaled_plans().len(),
        runs,
        "no run was started"
    );
}

pub(crate) fn numbers(namespace: &Namespace, pod: &str) -> BTreeSet<u64> {
    namespace
        .sql(pod, "SELECT n FROM written")
        .lines()
        .filter_map(|line| line.trim().parse().ok())
        .collect()
}

#[test]
fn a_failover_from_an_unresponsive_primary_loses_exactly_the_announced_transactions() {
    let namespace = Namespace::new("failover");
    let report = start(&namespace);
    let node = Node::new(row(&report, "db-0")["node"].as_str().expect("node"));
    namespace.refuses(
        &["promote", "db", "--failover"],
        &["db-0 is the primary, and responds", "without --failover"],
    );
    proves("no failover from a primary that responds");

    // Only the transactions of the test are counted.
    namespace.sql("db-0", "ALTER SYSTEM SET autovacuum = off");
    namespace.sql("db-0", "SELECT pg_reload_conf()");
    namespace.sql("db-0", "CREATE TABLE written (n bigint PRIMARY KEY)");
    namespace.sql("db-0", "INSERT INTO written SELECT generate_series(1, 100)");
    wait_for_primary(&namespace, "db-0");
    // The last one also has the WAL that the server writes itself in the meantime, so it has the
    // most.
    cut_off(&namespace, "db-2");
    let _load = send_incomplete_record(&namespace);
    cut_off(&namespace, "db-1");
    for number in 101..=106 {
        namespace.sql("db-0", &format!("INSERT INTO written VALUES ({number})"));
    }
    a_grown_data_loss_stops_the_failover(&namespace);
    namespace.refuses(
        &["promote", "db", "--to", "1"],
        &[
            "no member is known to be the primary",
            "--failover",
            "first measures how much data would be lost",
        ],
    );
    let dry = namespace.changes(&["promote", "db", "--failover", "--dry-run"]);
    assert!(dry.stdout.contains("7 committed transactions"), "{dry:?}");
    refused(&namespace, &[], &["unreplicated data (7 transactions)"]);
    let mut asked = Running::at_terminal(&namespace, &["promote", "db", "--failover", "--to", "1"]);
    asked.wait_for_output("type db-0 to confirm");
    asked.answer("no");
    let output = asked.end();
    assert!(
        output
            .combined()
            .contains("nothing was changed: the input does not match db-0"),
        "{output:?}"
    );
    proves(
        "seven unreplicated transactions are counted before the confirmation, and the failover is \
         refused unless their loss is accepted",
    );

    let done = namespace.changes(&[
        "promote",
        "db",
        "--failover",
        "--to",
        "1",
        "--yes",
        "--accept-loss",
        "1MiB",
    ]);
    assert!(
        done.combined().contains("failover db-0 -> db-1 done"),
        "{done:?}"
    );
    assert!(
        done.stderr.contains(r#"volumes of db-0: "rewound""#),
        "{done:?}"
    );
    wait_for_primary(&namespace, "db-1");
    assert_eq!(service_target(&namespace), "db-1");
    namespace.sql("db-1", "INSERT INTO written VALUES (200)");
    let expected: BTreeSet<u64> = (1..=100).chain([200]).collect();
    assert_eq!(numbers(&namespace, "db-1"), expected);
    eventually("the same on the old primary", || {
        let there = numbers(&namespace, "db-0");
        if there == expected {
            Ok(())
        } else {
            Err(format!("{} rows", there.len()))
        }
    });
    let pods = namespace.kubectl(&["get", "pods", "-o", "name"]).ok();
    assert_eq!(pods.lines().count(), 3, "no helper pod remains: {pods}");
    node.assert_schedulable();
    proves("exactly these seven transactions are lost; the old primary was rewound and streams");
}

#[test]
fn a_primary_whose_node_fails_rejoins_as_a_standby() {
    let namespace = Namespace::new("failover-node");
    let _roles = namespace.restrict_to(&["promote", "failover", "failover-cluster"]);
    let report = start_from(&namespace, &with_archive(&workload("postgres")));
    let oracle = Oracle::begin(&namespace, Dialect::POSTGRES, "db-rw");
    let node = Node::new(row(&report, "db-0")["node"].as_str().expect("node"));
    let writer = Writer::begin(&namespace, "db-2");
    let volume_watch = VolumeWatch::begin(&namespace);
    let failed = namespace.volume_of("data-db-0");
    let dead = node.kill();
    node.until_down();
    namespace.until_found("db", "volume-node-not-ready");
    refused(
        &namespace,
        &["--accept-loss", "any"],
        &[
            "it is unknown whether db-0 still runs there",
            "--allow node-off",
        ],
    );
    let done = eventually("a failover", || {
        let result = namespace.stateful(&[
            "promote",
            "db",
            "--failover",
            "--to",
            "1",
            "--yes",
            "--accept-loss",
            "any",
            "--allow",
            "node-off",
        ]);
        if result.code == 0 {
            Ok(result)
        } else {
            Err(result.combined())
        }
    });
    print_screen(&done.combined());
    let rejoin = ["rebuild", "db-0", "--in-place", "--yes"];
    assert!(
        done.stderr.contains("rebuild db-0 --in-place") && done.stderr.contains("rebuild db-0 -n"),
        "{done:?}"
    );
    assert_eq!(service_target(&namespace), "db-1");
    writer.until_more();
    namespace.until_found("db", "member-fenced");
    assert_eq!(volume_state(&failed), "Bound Retain");
    assert!(
        namespace
            .screen("db")
            .contains("2/3 ready; pod/db-0 is fenced"),
        "the cause comes first"
    );
    proves("the node of the primary fails: writes resume on db-1, and db-0 stays fenced");

    namespace.patch(
        "service/db-rw",
        r#"{"spec": {"selector": {"statefulset.kubernetes.io/pod-name": "db-0"}}}"#,
    );
    namespace.until_found("db", "writes-unrouted");
    namespace.changes(&["promote", "db", "--to", "db-1", "--yes"]);
    assert_eq!(service_target(&namespace), "db-1");
    proves("a selector that is reverted meanwhile is reported, and corrected");

    drop(dead);
    namespace.until_unscheduled("db-0");
    writer.until_more();
    let rejoined = namespace.changes(&rejoin);
    assert!(
        rejoined.stderr.contains(r#"volumes of db-0: "rewound""#),
        "{rejoined:?}"
    );
    wait_for_primary(&namespace, "db-1");
    writer.until_more();
    let acknowledged = writer.end();
    let there = numbers(&namespace, "db-1");
    let lost = acknowledged.difference(&there).count();
    proves(format!(
        "the node is back: db-0 was fenced, rewound and streams; {lost} of {} acknowledged writes \
         are lost, from before the failover",
        acknowledged.len()
    ));
    assert!(lost <= 3, "standbys were streaming: {lost} writes are lost");
    assert_eq!(volume_state(&failed), "Bound Delete");
    assert_eq!(namespace.claims().len(), 3);
    assert!(!namespace.has_held_pods());
    oracle.assert_announced(Job::Failover, "a failover and a rejoin");
    volume_watch.assert_never_at_risk();
}
