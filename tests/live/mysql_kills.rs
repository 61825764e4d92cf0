//! The plugin dies in the pause of a switchover, with its clients open, while root writes through
//! the Service. `read_only` of MariaDB does not stop that user.

use crate::mysql::mariadb_with_remote_root;
use crate::support::{Database, Engine, MARIADB, MYSQL, eventually, proves};

const ROOT: &str = "MYSQL_PWD=not-a-secret mysql -u root -BN -D shop";

/// Runs a script in a pod that has only one container.
fn output(db: &Database, pod: &str, script: &str) -> String {
    db.namespace.exec(pod, &["bash", "-c", script]).ok()
}

fn start_mariadb(test: &str) -> Database {
    Database::install(MARIADB, test, |namespace| {
        namespace.apply(&mariadb_with_remote_root());
    })
}

/// Starts a client that keeps its connection, and opens another one after an error.
fn start_writer(db: &Database, set: &str) {
    let statements = "while n=${EPOCHREALTIME/./}; echo \"INSERT INTO written VALUES ($n); SELECT \
                      $n;\"; do sleep 0.05; done";
    let session = format!("{statements} | {ROOT} -h {set}-rw --unbuffered >>/tmp/by-root");
    let script = format!("(while :; do {session}; sleep 0.05; done) </dev/null &>/dev/null &");
    output(db, "client", &script);
}

/// The writes of root that `pod` lacks.
fn lost_on(db: &Database, pod: &str, set: &str) -> String {
    let stored = format!("{ROOT} -h {pod}.{set} -e 'SELECT n FROM written' | sort");
    let script = format!("sort /tmp/by-root >/tmp/sorted; comm -23 /tmp/sorted <({stored})");
    output(db, "client", &script)
}

fn count_writes(db: &Database) -> usize {
    output(db, "client", "cat /tmp/by-root").lines().count()
}

fn no_client_is_left(db: &Database) {
    // Only the shared client has this option. The brackets keep grep from finding itself.
    let search = "grep -las -e '--skip-reconnec[t]' /proc/[0-9]*/cmdline || true";
    for ordinal in 0..3 {
        eventually("no client of the plugin", || {
            match output(db, &db.pod(ordinal), search) {
                found if found.is_empty() => Ok(()),
                found => Err(found),
            }
        });
    }
}

/// `first` is the step that begins the pause, and `last` the one before the promotion.
fn survives_kills(db: &Database, engine: Engine, flags: &str, [first, last]: [&str; 2]) {
    start_writer(db, engine.set);
    let mut primary = db.pod(0);
    for (step, way_out) in [
        (first, "undo SET"),
        (last, "resume SET"),
        ("promote ", "resume SET"),
    ] {
        let to = u32::from(primary == db.pod(0));
        db.kill_at(&format!("promote SET --to {to}{flags}"), step);
        no_client_is_left(db);
        db.run(way_out);
        primary = db.assert_healthy(&format!("killed at \"{step}\", then {way_out}"));

        let before = count_writes(db);
        eventually("another write of root", || match count_writes(db) {
            count if count > before => Ok(()),
            count => Err(format!("still {count}")),
        });
        assert_eq!(lost_on(db, &primary, engine.set), "", "{step}");
    }
    proves(format!("all {} writes of root exist", count_writes(db)));
}

#[test]
fn mysql_keeps_the_writes_of_root() {
    let db = Database::start(MYSQL, "kills");
    survives_kills(&db, MYSQL, "", ["point service", "replicate from"]);
}

#[test]
fn mariadb_keeps_the_writes_of_root() {
    // Otherwise the account of root makes it exchange the volumes.
    let steps = ["read-only", "check that writes"];
    survives_kills(
        &start_mariadb("kills"),
        MARIADB,
        " --allow split-brain",
        steps,
    );
}

#[test]
fn a_client_that_bypasses_the_fence_of_mariadb_stops_the_switchover() {
    let db = start_mariadb("bypass");
    let write = "START TRANSACTION READ WRITE; INSERT INTO written VALUES (${EPOCHREALTIME/./}); \
                 COMMIT; DO SLEEP(0.01);";
    let session = format!("for _ in {{1..50}}; do echo \"{write}\"; done | {ROOT} -h maria-rw");
    let script = format!("(until [ -e /tmp/off ]; do {session}; done) </dev/null &>/dev/null &");
    output(&db, "client", &script);

    let stopped = db.try_run("promote SET --to 1 --allow split-brain");
    output(&db, "client", "touch /tmp/off");
    assert!(stopped.stderr.contains("still writing"), "{stopped:?}");
    assert_eq!(db.assert_healthy("the rollback"), db.pod(0));
}
