//! Installations that differ from the workloads of the other tests in the ways that those of other people do.

use crate::support::{Database, MARIADB, Namespace, POSTGRES, plain_set, proves, run, workload};

/// The first command in backticks that a refusal suggests.
fn suggested_command(refusal: &str) -> String {
    refusal.split('`').nth(1).expect("a command").split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_primary_that_clients_reach_by_its_name_restarts_in_place_with_a_clean_shutdown() {
    // As in an image without STOPSIGNAL, the server gets SIGTERM.
    let script = r#"docker-entrypoint.sh "$@" & trap "kill -TERM $!" INT; wait; wait"#;
    let command = format!("command: [bash, -c, '{script}', postgres]\n        args: [-c, shared");
    let db = Database::install(POSTGRES, "by-name", |namespace| {
        namespace.apply(&workload("postgres").replace("args: [-c, shared", &command));
        namespace.kubectl(&["delete", "service", "db-rw"]).ok();
    });
    let namespace = &db.namespace;
    let session = "PGPASSWORD=not-a-secret psql -h db-0.db -U postgres -c 'SELECT pg_sleep(900)' >/dev/null 2>&1 &";
    namespace.exec_in("client", "client", &["sh", "-c", session]).ok();

    let output = db.run("restart db").combined();
    assert!(output.contains("db-0 stays the primary") && !output.contains("killed"), "{output}");
    let log = namespace.kubectl(&["logs", "db-0", "-c", "postgres"]).ok();
    assert!(log.contains("database system was shut down at"), "{log}");
    proves("the primary restarts in place, and an open session does not get it killed");

    let refused = db.try_run("promote db");
    assert!(refused.code == 4 && !refused.stderr.contains("--allow"), "{refused:?}");
    run("sh", &["-c", &suggested_command(&refused.stderr)]).ok();
    assert_eq!(db.assert_healthy("the suggested Service"), "db-0");
    db.run("promote db --to db-1");
    assert_eq!(db.assert_healthy("a switchover"), "db-1");
    assert_eq!(namespace.field("service/db-rw", "{.spec.ports[0].targetPort}"), "5432");
}

#[test]
fn a_container_that_is_killed_at_the_end_of_its_grace_period_is_reported() {
    let namespace = Namespace::new("grace");
    let set = plain_set("q", 3, "").replace("GracePeriodSeconds: 1", "GracePeriodSeconds: 10");
    namespace.start(&set, "q", 3);
    let restart = |set| namespace.changes(&["restart", set, "--allow", "unknown-role", "--yes"]).stderr;
    assert!(!restart("q-2").contains("killed"));
    namespace.start(&set.replace(": q", ": deaf").replace("trap exit TERM; ", ""), "deaf", 3);
    let output = restart("deaf-2");
    assert!(output.contains("deaf-2 was") && output.contains("killed"), "{output}");
}

#[test]
fn a_former_primary_that_replays_the_binary_log_is_incomplete_and_no_candidate() {
    let db = Database::start(MARIADB, "own-writes");
    for primary in ["maria-2", "maria-0"] {
        db.run(&format!("promote maria --to {primary}"));
        assert_eq!(db.assert_healthy("a switchover"), primary);
    }
    db.run("scale-down maria --replicas 2");
    db.run("scale-up maria --replicas 3 --delete-pvcs");
    db.assert_healthy("a former primary is added on a new volume");

    db.run("scale-down maria --replicas 2 --delete-pvcs");
    db.kubectl("scale statefulset maria --replicas 3");
    db.namespace.until_found("maria", "replica-incomplete");
    db.namespace.refuses(&["promote", "maria", "--to", "2"], &["has skipped transactions"]);
    db.namespace.refuses(&["restart", "maria"], &["has skipped transactions"]);
    proves("a member that has skipped its own transactions is never in sync, and never promoted");
    db.run("rebuild maria-2");
    db.assert_healthy("its rebuild");
}
