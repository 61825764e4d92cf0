//! A user with only the built-in role `edit` in the namespace.

use kubectl_stateful::model::FENCE_FINALIZER;

use crate::support::{CommandResult, Database, POSTGRES, eventually, proves};

const USER: &str = "owner";

fn start(class: &str) -> Database {
    let db = Database::start_on(POSTGRES, class, USER);
    db.kubectl(&format!(
        "create rolebinding {USER} --clusterrole edit --user {USER}"
    ));
    db
}

/// Runs a change, which must succeed.
#[track_caller]
fn change(db: &Database, line: &str) -> CommandResult {
    db.run(&format!("{line} --as {USER}"))
}

/// Waits until `status` prints a command with this text for the user, and returns that.
#[track_caller]
fn suggested(db: &Database, text: &str) -> String {
    eventually(text, || {
        let screen = db
            .namespace
            .stateful(&["status", "db", "--as", USER])
            .stdout;
        db.printed(&screen, text).ok_or(screen)
    })
}

#[track_caller]
fn until_check_passes(db: &Database) {
    eventually("a check that passes", || {
        let result = db
            .namespace
            .stateful(&["status", "db", "--check", "--as", USER]);
        if result.code == 0 && result.stdout.contains("forbidden: list nodes") {
            Ok(())
        } else {
            Err(result.combined())
        }
    });
}

/// Fails the node of db-0, fails over, brings the node back, and lets db-0 rejoin.
fn fail_over_and_rejoin(db: &Database, before_failover: impl FnOnce()) {
    let node = db.node_to_fail();
    let dead = node.kill();
    node.until_down();
    db.kubectl("wait --for=condition=Ready=false pod/db-0 --timeout=120s");
    before_failover();

    let failover = suggested(db, "--failover");
    change(
        db,
        &format!("{failover} --accept-loss any --allow node-off"),
    );
    db.until_written(1);
    let finalizers = db.namespace.field("pod/db-0", "{.metadata.finalizers}");
    assert!(finalizers.contains(FENCE_FINALIZER), "{finalizers}");
    let fenced = db.namespace.field("pod/db-0", "{.metadata.uid}");

    drop(dead);
    let rejoin = suggested(db, "--in-place");
    assert_eq!(db.namespace.field("pod/db-0", "{.metadata.uid}"), fenced);
    proves("the finalizer keeps db-0 down when its node returns");

    change(db, &rejoin);
    assert_ne!(
        db.assert_healthy("a failover and a rejoin with the role edit"),
        "db-0"
    );
}

#[test]
fn the_role_edit_checks_switches_over_and_fails_over() {
    let db = start("local-path");
    until_check_passes(&db);
    for member in ["db-1", "db-0"] {
        change(&db, &format!("promote db --to {member}"));
        assert_eq!(db.assert_healthy("a switchover with the role edit"), member);
    }
    fail_over_and_rejoin(&db, || ());
    until_check_passes(&db);
}

#[test]
fn the_role_edit_fails_over_from_a_terminating_pod_on_a_network_volume() {
    let db = start("network");
    // Kubernetes deletes the pod five minutes after its node has failed.
    fail_over_and_rejoin(&db, || {
        db.kubectl("delete pod db-0 --grace-period=1 --wait=false");
    });
}
