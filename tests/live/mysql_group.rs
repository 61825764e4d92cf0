//! MySQL Group Replication: switchover, scale-down, and a failover by the group itself.

use crate::failover::{freeze, thaw};
use crate::mysql::{GROUP, has_primary, switches_over};
use crate::support::{Namespace, Running, codes, eventually, proves, row, short};

/// Returns the number of online members, as one of them reports it.
fn online(namespace: &Namespace, pod: &str) -> String {
    GROUP.sql(
        namespace,
        pod,
        "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE MEMBER_STATE = \
         'ONLINE'",
    )
}

#[test]
fn group_replication_keeps_every_write_and_replaces_a_failed_primary() {
    let namespace = GROUP.start("all");
    switches_over(GROUP, &namespace);
    an_undo_waits_for_a_running_election(&namespace);
    a_member_with_a_queued_transaction_is_a_candidate(&namespace);
    a_member_is_removed_and_added_again(&namespace);
    the_group_replaces_its_primary(&namespace);
}

/// An open transaction delays the election, which continues without the client that has requested
/// it.
fn an_undo_waits_for_a_running_election(namespace: &Namespace) {
    let running = |statement: &str, pod: &str| {
        GROUP.sql(
            namespace,
            pod,
            &format!(
                "SELECT count(*) FROM information_schema.processlist WHERE INFO LIKE '{statement}%'"
            ),
        )
    };
    let wait_for = |count: &str, statement: &str, pod: &str| {
        eventually(statement, || {
            Some(running(statement, pod))
                .filter(|found| found != count)
                .map_or(Ok(()), Err)
        });
    };
    GROUP.sql(
        namespace,
        "gr-1",
        "CREATE DATABASE slow; CREATE TABLE slow.t (n INT PRIMARY KEY)",
    );
    std::thread::scope(|scope| {
        scope.spawn(|| {
            GROUP.try_sql(
                namespace,
                "gr-1",
                "BEGIN; INSERT INTO slow.t VALUES (1); DO SLEEP(15); COMMIT",
            )
        });
        wait_for("1", "DO SLEEP", "gr-1");
        let promote = Running::begin_until(
            namespace,
            &["promote", "gr", "--to", "0", "--yes"],
            "primary of the group",
        );
        wait_for("1", "SELECT group_replication_set", "gr-0");
        promote.signal("-KILL");
        promote.end();
        namespace.changes(&["undo", "gr", "--yes", "--take-over"]);
    });
    wait_for("0", "SELECT group_replication_set", "gr-0");
    assert_eq!(GROUP.sql(namespace, "gr-1", "SELECT @@read_only"), "0");
    proves(
        "after the undo of a switchover that was killed during the election, the old primary \
         accepts writes",
    );
}

/// While clients write, a member nearly always lacks the newest transaction.
fn a_member_with_a_queued_transaction_is_a_candidate(namespace: &Namespace) {
    let insert = "INSERT INTO slow.t SELECT COALESCE(MAX(n), 0) + 1 FROM slow.t";
    let lock = "DO SLEEP(1); LOCK TABLES slow.t READ; DO SLEEP(8)";
    // On a busy machine, the lock may end before the members are queried.
    let (delay_ms, plan) = eventually("a queued transaction", || {
        std::thread::scope(|scope| {
            scope.spawn(|| GROUP.sql(namespace, "gr-2", lock));
            GROUP.sql(
                namespace,
                "gr-1",
                &format!("{insert}; DO SLEEP(2); {insert}"),
            );
            let plan = namespace.try_job("promote gr --to 2 --dry-run");
            let report = namespace.report("gr", &[]);
            let lag = &row(&report, "gr-2")["lag"];
            match lag["delayMs"]["value"].as_u64() {
                Some(delay_ms) if lag["bytes"]["value"].is_null() => Ok((delay_ms, plan)),
                Some(_) | None => Err(lag.to_string()),
            }
        })
    });
    assert!(delay_ms >= 2000, "{delay_ms}");
    assert_eq!(plan.code, 0, "{plan:?}");
    proves(format!(
        "a member that is {delay_ms} ms behind can be promoted"
    ));
}

fn a_member_is_removed_and_added_again(namespace: &Namespace) {
    let report = namespace.until("gr", "a group", |report| {
        report["head"]["cluster"] == "group of 3 members"
    });
    assert_eq!(
        report["head"]["engine"]["title"],
        "MySQL, Group Replication",
        "{}",
        short(&report)
    );
    assert_eq!(
        report["head"]["primaries"]["value"],
        serde_json::json!(["gr-1"])
    );
    namespace.screen("gr");

    let down = ["scale-down", "gr", "--replicas", "2"];
    let quorum = [
        "2 members would remain",
        "at least 3 members must remain to survive the loss of one",
    ];
    namespace.refuses(&down, &quorum);
    namespace.changes(&[&down[..], &["--allow", "redundancy", "--yes"]].concat());
    assert_eq!(online(namespace, "gr-0"), "2");
    namespace.changes(&["undo", "gr", "--yes"]);
    namespace.until("gr", "three members that replicate", |report| {
        has_primary(report, "gr-1")
    });
    assert_eq!(online(namespace, "gr-0"), "3");
    proves(
        "3 -> 2: refused because of the quorum; with --allow, gr-2 leaves the group; undo adds it \
         again",
    );
}

fn the_group_replaces_its_primary(namespace: &Namespace) {
    let frozen = freeze(namespace, "gr-1", |name, _| name == GROUP.server);
    eventually("a refused failover", || {
        let result = namespace.stateful(&[
            "promote",
            "gr",
            "--failover",
            "--to",
            "0",
            "--yes",
            "--accept-loss",
            "any",
        ]);
        let expected = result.stderr.replace('\n', " ");
        // Before and after the group has elected a new primary.
        let words = [
            "elects a new primary by itself",
            "is the primary, and responds",
        ];
        if result.code == 4 && words.iter().any(|word| expected.contains(word)) {
            Ok(())
        } else {
            Err(result.combined())
        }
    });
    namespace.until("gr", "another primary", |report| {
        let primaries = report["head"]["primaries"]["value"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        primaries.len() == 1 && primaries[0] != "gr-1" && !codes(report).contains(&"two-primaries")
    });
    proves(
        "the group itself replaces an unresponsive primary, and `promote --failover` is refused",
    );
    thaw(&frozen);
    namespace.kubectl(&["delete", "pod", "gr-1"]).ok();
    let report = namespace.until("gr", "gr-1 back in the group", |report| {
        report["head"]["cluster"] == "group of 3 members"
            && row(report, "gr-1")["role"]["value"] == "replica"
    });
    assert_eq!(
        report["head"]["primaries"]["value"]
            .as_array()
            .map(Vec::len),
        Some(1),
        "{}",
        short(&report)
    );
    proves("the old primary rejoins as a replica");
}
