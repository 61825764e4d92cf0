//! Rolling restarts and rollouts of databases, while a client writes.

use crate::rebuild::rebuild;
use crate::support::{Database, MARIADB, Namespace, POSTGRES, REDIS, codes, proves};

/// The uids of the pods of a StatefulSet.
pub(crate) fn uids(namespace: &Namespace, set: &str) -> Vec<String> {
    let uid = |ordinal| namespace.field(&format!("pod/{set}-{ordinal}"), "{.metadata.uid}");
    (0..namespace.replicas(set)).map(uid).collect()
}

/// Restarts a StatefulSet or one member, and proves that exactly those pods were replaced, without
/// a change of the spec.
#[track_caller]
pub(crate) fn restart(namespace: &Namespace, set: &str, arguments: &[&str]) -> String {
    let generation = || namespace.field(&format!("statefulset/{set}"), "{.metadata.generation}");
    let before = (uids(namespace, set), generation());
    let output = namespace
        .changes(&[&["restart", "--yes"], arguments].concat())
        .combined();
    for (ordinal, (old, new)) in before.0.iter().zip(uids(namespace, set)).enumerate() {
        assert_eq!(
            *old != new,
            [set, &format!("{set}-{ordinal}")].contains(&arguments[0]),
            "{ordinal}: {output}"
        );
    }
    assert_eq!(generation(), before.1);
    proves(format!(
        "restart {}: {}",
        arguments.join(" "),
        output.lines().next_back().unwrap_or_default()
    ));
    output
}

#[test]
fn postgresql_is_restarted_and_updated_with_one_switchover_each() {
    let db = Database::start(POSTGRES, "restart");
    let namespace = &db.namespace;
    let _roles = namespace.restrict_to(&["promote", "restart"]);
    let rename = |from, to| {
        namespace
            .exec(
                "db-2",
                &["sh", "-c", &format!("cd $PGDATA && mv {from} {to}")],
            )
            .ok()
    };
    rename("standby.signal", "removed");
    namespace.sql("db-1", "ALTER SYSTEM SET recovery_target = 'immediate'");
    namespace.refuses(
        &["restart", "db"],
        &["no standby.signal", "has a recovery_target"],
    );
    rename("removed", "standby.signal");
    namespace.sql("db-1", "ALTER SYSTEM RESET recovery_target");
    let output = restart(namespace, "db", &["db"]);
    assert_eq!(output.matches("writes paused").count(), 1, "{output}");
    assert_eq!(db.assert_healthy("restart"), "db-1");

    let before = uids(namespace, "db");
    db.run("rollout db --hold");
    db.kubectl("set env statefulset/db -c postgres VERSION=2");
    db.run("rollout db --canary");
    assert_eq!(
        uids(namespace, "db")[..2],
        before[..2],
        "only the canary restarts"
    );
    assert!(codes(&db.report()).contains(&"on-delete-pending"));
    db.kill_at("rollout db -o wide", "wait for db-0 to be ready");
    db.run("resume db");
    let after = uids(namespace, "db");
    assert!(before.iter().all(|uid| !after.contains(uid)));
    assert_eq!(
        db.assert_healthy("hold, canary, a killed rollout, resume"),
        "db-0"
    );
    assert_eq!(
        namespace.field("statefulset/db", "{.spec.updateStrategy.type}"),
        "RollingUpdate"
    );
    assert_eq!(
        uids(namespace, "db"),
        after,
        "the restored strategy restarts nothing"
    );
}

#[test]
fn mariadb_and_redis_are_restarted_and_rebuilt_without_losing_a_write() {
    for (engine, set) in [(REDIS, "redis"), (MARIADB, "maria")] {
        let db = Database::start(engine, "restart");
        db.kubectl("annotate statefulset SET kubectl-stateful.io/keeps-role-");
        db.namespace
            .refuses(&["restart", set], &["has its own command"]);
        db.kubectl("annotate statefulset SET kubectl-stateful.io/keeps-role=true");
        restart(&db.namespace, set, &[set]);
        // The former primary.
        rebuild(&db.namespace, &format!("{set}-0"), &[]);
        assert_eq!(db.assert_healthy("restart, rebuild"), format!("{set}-1"));
    }
}
