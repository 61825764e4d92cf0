//! `scale-down`, `scale-up` and `undo` on real databases: no data is lost, and undo works.

use serde_json::Value;

use crate::permissions::the_documented_roles_are_sufficient_for_scale_down_and_undo;
use crate::postgres::{cascade, start, streams};
use crate::support::{
    Clients, Namespace, codes, eventually, finding, print_screen, proves, row, run_suggestion,
    short,
};

/// Removes the fields that differ between two equal plans: the notes list current sessions.
fn without_volatile_fields(plan: &Value) -> Value {
    let mut plan = plan.clone();
    let fields = plan.as_object_mut().expect("a plan");
    for moment in ["id", "madeAt", "notes"] {
        assert!(fields.remove(moment).is_some(), "{moment}");
    }
    plan
}

fn slots_on(namespace: &Namespace, pod: &str) -> String {
    namespace
        .sql(pod, "SELECT slot_name FROM pg_replication_slots ORDER BY 1")
        .replace('\n', " ")
        .trim()
        .to_owned()
}

fn slots(namespace: &Namespace) -> String {
    slots_on(namespace, "db-0")
}

#[test]
fn scale_down_of_postgresql_keeps_every_row_and_can_be_undone() {
    let namespace = Namespace::new("down-pg");
    start(&namespace);
    namespace.start_traffic(Clients::Bench("postgres"), "db-rw", "db-0", "");
    a_plan_is_shown_applied_and_undone(&namespace);
    the_documented_roles_are_sufficient_for_scale_down_and_undo(&namespace);
    the_slots_of_a_cascading_standby_are_dropped(&namespace);
    a_removed_standby_is_added_again(&namespace);
    the_suggested_command_deletes_an_orphaned_pvc(&namespace);
}

fn a_plan_is_shown_applied_and_undone(namespace: &Namespace) {
    namespace.sql(
        "db-0",
        "CREATE TABLE kept AS SELECT generate_series(1, 10000) AS n",
    );
    let claim = namespace.field("pvc/data-db-2", "{.metadata.uid}");

    let there = namespace.stateful(&["scale-down", "db", "--replicas", "3"]);
    assert!(
        there.code == 0 && there.stderr.contains("already has 3 replicas"),
        "{there:?}"
    );
    let mismatch = [
        "scale-down",
        "db",
        "--replicas",
        "2",
        "--current-replicas",
        "4",
    ];
    namespace.refuses(
        &mismatch,
        &["the StatefulSet has 3 replicas, not 4 (--current-replicas)"],
    );
    let up = namespace.stateful(&["scale-down", "db", "--replicas", "4"]);
    assert!(
        up.code == 2 && up.stderr.contains("scale-up db --replicas 4"),
        "{up:?}"
    );
    proves(
        "nothing is changed if the number of replicas is already right, or is not the expected one",
    );

    let dry = namespace
        .changes(&[
            "scale-down",
            "db",
            "--replicas",
            "2",
            "--dry-run",
            "-o",
            "json",
        ])
        .stdout;
    let server = namespace.changes(&["scale-down", "db", "--replicas", "2", "--dry-run=server"]);
    assert!(
        server.stdout.contains("the preflight found no obstacle"),
        "{server:?}"
    );
    assert_eq!(
        (namespace.replicas("db"), slots(namespace).as_str()),
        (3, "db_1 db_2")
    );
    assert_eq!(namespace.journaled_plans(), [] as [Value; 0]);

    let down = namespace.changes(&["scale-down", "db", "--by", "1", "--yes"]);
    assert!(down.stderr.contains("keeps pvc/data-db-2"), "{down:?}");
    assert_eq!(
        (namespace.replicas("db"), slots(namespace).as_str()),
        (2, "db_1")
    );
    assert_eq!(namespace.kubectl(&["get", "pod", "db-2"]).code, 1);
    for pod in ["db-0", "db-1"] {
        assert_eq!(
            namespace
                .sql(pod, "SELECT count(*), sum(n) FROM kept")
                .trim(),
            "10000|50005000"
        );
    }
    assert_eq!(namespace.field("pvc/data-db-2", "{.metadata.uid}"), claim);
    proves("3 -> 2: every row exists, the replication slot of db-2 is dropped, its PVC is kept");

    let dry: Value = serde_json::from_str(&dry).expect("a plan");
    let stored = namespace.journaled_plans();
    assert_eq!(
        stored
            .iter()
            .map(without_volatile_fields)
            .collect::<Vec<_>>(),
        [without_volatile_fields(&dry)]
    );
    let history = namespace.stateful(&["history", "db"]).ok();
    print_screen(&history);
    assert!(
        history.contains("scale-down 3 -> 2")
            && history.contains("2/2")
            && history.contains("done"),
        "{history}"
    );
    assert!(
        namespace
            .events("db", "Changed")
            .contains("scale-down 3 -> 2 done, 2/2 steps, by ")
    );
    proves("the journal has the same plan as the dry run; history and an Event show the result");

    namespace.sql("db-0", "INSERT INTO kept VALUES (0)");
    namespace.changes(&["undo", "db", "--yes"]);
    namespace.until("db", "db-2 streams again", |report| {
        report["head"]["ready"] == 3 && (1..3).all(|at| streams(row(report, &format!("db-{at}"))))
    });
    assert_eq!(slots(namespace), "db_1 db_2");
    assert_eq!(
        namespace
            .sql("db-2", "SELECT count(*), sum(n) FROM kept")
            .trim(),
        "10001|50005000"
    );
    assert_eq!(namespace.field("pvc/data-db-2", "{.metadata.uid}"), claim);
    let history = namespace.stateful(&["history", "db"]).ok();
    print_screen(&history);
    assert!(history.contains("undone"), "{history}");
    proves("undo starts db-2 on its old volume; it streams from its slot");
}

fn the_slots_of_a_cascading_standby_are_dropped(namespace: &Namespace) {
    cascade(namespace, "db-2", "db-1");
    let sees_it = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'";
    eventually("db-2 streams from db-1", || {
        match namespace.sql("db-1", sees_it).trim() {
            "1" => Ok(()),
            other => Err(other.to_owned()),
        }
    });
    assert_eq!(slots_on(namespace, "db-1"), "db_2");
    namespace.changes(&["scale-down", "db", "--by", "1", "--yes"]);
    assert_eq!(
        (
            slots(namespace).as_str(),
            slots_on(namespace, "db-1").as_str()
        ),
        ("db_1", "")
    );
    proves(
        "for a cascading standby, the slots on the primary and on the other standby are dropped",
    );

    namespace.changes(&["undo", "db", "--yes"]);
    assert_eq!(
        namespace.sql("db-1", sees_it).trim(),
        "1",
        "undo ends when it streams, not when it is ready"
    );
    assert_eq!(
        (
            slots(namespace).as_str(),
            slots_on(namespace, "db-1").as_str()
        ),
        ("db_1 db_2", "db_2")
    );
    proves("undo creates both slots again, and waits until the standby streams");
}

/// The lag of one moment proves nothing: autovacuum may just have written.
#[track_caller]
fn assert_receives_wal(namespace: &Namespace, pod: &str) {
    let status = namespace.sql(pod, "SELECT status FROM pg_stat_wal_receiver");
    assert_eq!(status.trim(), "streaming");
}

fn a_removed_standby_is_added_again(namespace: &Namespace) {
    let (down, up) = (
        ["scale-down", "db", "--by", "1", "--yes"],
        ["scale-up", "db", "--by", "1", "--yes"],
    );
    namespace.changes(&down);
    namespace.sql("db-0", "INSERT INTO kept VALUES (0)");
    namespace.changes(&up);
    assert_receives_wal(namespace, "db-2");
    assert_eq!(slots(namespace), "db_1 db_2");
    eventually("the new row on db-2", || {
        match namespace.sql("db-2", "SELECT count(*) FROM kept").trim() {
            "10002" => Ok(()),
            other => Err(other.to_owned()),
        }
    });
    proves(
        "scale-up creates the slot, and points a standby that had another upstream to the primary",
    );

    namespace.changes(&down);
    namespace
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])
        .ok();
    let report = namespace.until("db", "a ready standby without a slot", |report| {
        report["head"]["ready"] == 3 && codes(report).contains(&"slot-missing")
    });
    namespace.screen("db");
    assert!(
        finding(&report, "slot-missing")["options"]
            .to_string()
            .contains("stateful promote db --to db-0")
    );
    namespace.changes(&["promote", "db", "--to", "db-0", "--yes"]);
    assert_receives_wal(namespace, "db-2");
    proves(
        "after kubectl scale, status names the missing slot, and the suggested repair makes the \
         standby stream",
    );
}

fn the_suggested_command_deletes_an_orphaned_pvc(namespace: &Namespace) {
    namespace
        .kubectl(&["scale", "statefulset/db", "--replicas=2"])
        .ok();
    let report = namespace.until("db", "an orphaned PVC that can be deleted", |report| {
        codes(report).contains(&"pvc-orphaned")
            && finding(report, "pvc-orphaned")["options"][0]["command"].is_string()
    });
    assert_eq!(report["orphanedClaims"][0]["claim"]["name"], "data-db-2");
    assert!(
        codes(&report).contains(&"slot-inactive"),
        "the slot of db-2 stays: {}",
        short(&report)
    );
    namespace.screen("db");
    let typed = run_suggestion(finding(&report, "pvc-orphaned"));
    namespace.until("db", "no orphaned PVC", |report| {
        report["orphanedClaims"]
            .as_array()
            .is_some_and(Vec::is_empty)
    });
    proves(format!("`{typed}` deletes the orphaned PVC"));

    namespace.changes(&["scale-up", "db", "--replicas", "3", "--yes"]);
    assert_eq!(
        namespace.sql("db-2", "SELECT count(*) FROM kept").trim(),
        "10002"
    );
    proves("scale-up ends when a standby on an empty volume has all rows");
}
