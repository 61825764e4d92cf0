//! A command is interrupted, somebody does something ordinary, and a command of the plugin leads
//! back to a healthy database.

use crate::failover::{freeze, thaw};
use crate::support::{Database, MARIADB, POSTGRES, REDIS, codes, finding, run, short};

const FAILOVER: &str = "promote SET --failover --accept-loss any --allow data-loss";
const UNCORDON: &str = "uncordon node-1 node-2 node-3";

#[test]
fn interrupted_switchovers_of_postgresql_have_a_way_out() {
    let db = Database::start(POSTGRES, "switch");
    let output = db.interrupt("promote db --to 1", "-INT", |step| {
        step.contains("configure db-0")
    });
    assert!(output.contains("all steps were undone"), "{output}");
    db.kubectl("delete pod db-0");
    assert_eq!(
        db.assert_healthy("Ctrl-C, then the primary's pod is deleted"),
        "db-0"
    );

    db.kill_at("promote db --to 1", "point service");
    db.kubectl("delete pod db-0");
    let frozen = freeze(&db.namespace, "db-2", |name, _| name == "postgres");
    assert!(
        db.try_run("undo db")
            .stderr
            .contains("could become a second primary: the role of db-2 is unknown")
    );
    thaw(&frozen);
    db.wait_for_members();
    assert_eq!(db.follow_suggestions(&["unfinished-run"]), 1);
    assert_eq!(
        db.assert_healthy("killed, the primary's pod is deleted, undo"),
        "db-0"
    );

    db.kill_at("promote db --to 1", "point service");
    db.run("undo db --abandon");
    db.kubectl("delete pod db-0");
    db.wait_for_members();
    db.run("promote db");
    assert_eq!(
        db.assert_healthy("abandoned, the primary restarts as a standby, promote"),
        "db-0"
    );

    manifest_is_applied_during_a_switchover(&db);
    db.kill_at("promote db --to 0", "replicate from");
    db.run("undo db --abandon");
    db.wait_for_members();
    assert_eq!(db.follow_suggestions(&["run-leftover"]), 1);
    assert_eq!(
        db.assert_healthy("abandoned after the promotion, repair"),
        "db-0"
    );
    member_returns_after_a_switchover(&db, 1);
}

#[test]
fn interrupted_failovers_and_migrations_of_postgresql_have_a_way_out() {
    let db = Database::start(POSTGRES, "fail");
    db.with_unresponsive("db-0", || {
        db.kill_at(FAILOVER, "create replication slots");
        assert!(
            db.try_run("resume db")
                .stderr
                .contains("since the data loss was measured")
        );
        db.run("undo db");
        db.kill_at(FAILOVER, "replicate from");
    });
    db.kubectl(UNCORDON);
    db.kubectl("delete pod db-1");
    assert!(short(&db.report()).contains("db-1 is not recreated while db-0 is fenced"));
    assert_eq!(db.follow_suggestions(&["run-leftover"]), 1);
    db.run("resume db");
    let primary = db.assert_healthy(
        "failover killed after the promotion, uncordon, the new primary is deleted, resume",
    );

    db.with_unresponsive(&primary, || db.kill_at(FAILOVER, "replicate from"));
    db.run("undo db --abandon");
    // That repair also lets the fenced member rejoin.
    assert_eq!(db.follow_suggestions(&["run-leftover"]), 1);
    db.assert_healthy("failover abandoned after the promotion, repair");

    db.run("promote db --to 0");
    db.kill_at("migrate db-2", "copy the remaining changes");
    db.kubectl("scale statefulset db --replicas 2");
    assert!(
        db.try_run("resume db")
            .combined()
            .contains("all steps were undone")
    );
    db.kubectl("scale statefulset db --replicas 3");
    db.assert_healthy("migration killed, its member is scaled away, resume");

    db.kill_at("migrate db-2", "data-db-2 to the new volume");
    db.kubectl("scale statefulset db --replicas 2");
    assert!(db.namespace.is_held_down("db-2"));
    db.kubectl("scale statefulset db --replicas 3");
    db.run("resume db");
    db.assert_healthy("migration killed at the swap, the member is scaled away and back, resume");
}

#[test]
fn interrupted_runs_of_redis_have_a_way_out() {
    let db = Database::start(REDIS, "switch");
    db.kill_at("promote redis --to 2", "save the new role");
    db.kubectl("delete pod redis-2");
    db.run("resume redis");
    assert_eq!(
        db.assert_healthy("killed after the promotion, the new master's pod is deleted, resume"),
        "redis-2"
    );

    db.kubectl("scale statefulset redis --replicas 2");
    db.namespace.refuses(
        &["promote", "redis"],
        &["which is not a member", "--replicas 3"],
    );
    db.kubectl("scale statefulset redis --replicas 3");
    db.assert_healthy("the master is scaled away and back");
    manifest_is_applied_during_a_switchover(&db);
    member_returns_after_a_switchover(&db, 0);

    db.kill_at("migrate redis-2", "unmount the new volume: done");
    db.run("undo redis --abandon");
    db.namespace
        .refuses(&["cleanup", "redis"], &["kubectl uncordon"]);
    // The node is uncordoned first, and then the member is released.
    db.follow_suggestions(&["run-leftover"]);
    db.follow_suggestions(&["run-leftover"]);
    assert!(!db.namespace.has_held_pods(), "{}", short(&db.report()));
    db.assert_healthy("migration abandoned before the swap, suggested commands");
    db.run("cleanup redis-2 --allow data-loss");
    assert!(
        !codes(&db.report())
            .iter()
            .any(|code| code.starts_with("volume-re")),
        "{}",
        short(&db.report())
    );

    db.kubectl(&format!("cordon {}", db.node_of(2).name));
    let report = db.namespace.until_found("redis", "volume-node-cordoned");
    let uncordon = finding(&report, "volume-node-cordoned")["options"][1]["command"].as_str();
    run("sh", &["-c", uncordon.expect("the option to uncordon")]).ok();
    let report = db.report();
    assert!(
        !codes(&report).contains(&"volume-node-cordoned"),
        "{}",
        short(&report)
    );
}

#[test]
fn interrupted_switchovers_of_mariadb_have_a_way_out() {
    let db = Database::start(MARIADB, "switch");
    db.kill_at(
        "promote maria --to 1",
        "make maria-0 replicate from maria-1",
    );
    db.kubectl("delete pod maria-0");
    db.run("undo maria");
    assert_eq!(
        db.assert_healthy("killed, the primary's pod is deleted, undo"),
        "maria-0"
    );

    db.kill_at(
        "promote maria --to 1",
        "make maria-0 replicate from maria-1: done",
    );
    db.run("undo maria --abandon");
    // The promotion follows so quickly that the kill may come after it.
    if db.report()["head"]["primaries"]["value"][0] == "maria-1" {
        db.run("promote maria --to 1");
    }
    db.run("promote maria --to 0");
    assert_eq!(
        db.assert_healthy("abandoned without a writable member, promote"),
        "maria-0"
    );
    member_returns_after_a_switchover(&db, 1);
}

fn manifest_is_applied_during_a_switchover(db: &Database) {
    db.kill_at("promote SET --to 1", "replicate from");
    db.apply();
    db.run("resume SET");
    db.assert_healthy("the manifest is applied during a switchover");
    db.apply();
    db.run("promote SET --to 1");
    db.assert_healthy("the manifest is applied after a switchover, repair");
}

fn member_returns_after_a_switchover(db: &Database, to: u32) {
    db.run("scale-down SET --replicas 2");
    db.run(&format!("promote SET --to {to}"));
    db.kubectl("scale statefulset SET --replicas 3");
    db.wait_for_members();
    assert!(
        db.run(&format!("promote SET --to {to}"))
            .combined()
            .contains("-2 replicate from")
    );
    db.assert_healthy("a removed member returns after a switchover, repair");
}
