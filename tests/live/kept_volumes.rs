//! Members that return on old volumes or get new ones, and the state in which such runs end.

use serde_json::json;

use crate::exchange::{by_ordinal, install, redis, volume_of};
use crate::mysql::mariadb_with_remote_root;
use crate::support::{
    Database, MARIADB, Namespace, REDIS, edited, eventually, proves, volume_state, workload,
};

fn sql(namespace: &Namespace, pod: &str, statements: &str) -> String {
    let client = [
        "env",
        "MYSQL_PWD=not-a-secret",
        "mysql",
        "-u",
        "root",
        "-Be",
    ];
    let output = namespace.exec(pod, &[&client[..], &[statements]].concat());
    output.ok()
}

fn redis_cli(namespace: &Namespace, pod: &str, command: &str) -> String {
    let script = format!("REDISCLI_AUTH=not-a-secret redis-cli {command}");
    namespace.exec(pod, &["sh", "-c", &script]).ok()
}

/// The replicas are writable, and their binary logs lack what they replicate.
pub(crate) fn mariadb_chart() -> String {
    let changes = [
        ("then set -- --read-only; fi;", "then :; fi;"),
        (" --log-slave-updates --gtid-strict-mode=ON", ""),
        ("[ \"$read_only\" = 0 ]", "[ \"$member\" = maria-0 ]"),
    ];
    by_ordinal("mariadb", "local-path", &changes)
}

/// Removes the last member, and exchanges the volumes of the others after further writes.
fn leave_a_gap(db: &Database) {
    db.run("scale-down SET --replicas 2");
    db.until_written(3);
    db.run("promote SET --to 1");
    db.until_written(1);
}

#[test]
fn no_replica_of_mariadb_follows_across_a_gap() {
    let db = install(MARIADB, "gap", &mariadb_chart());
    let old = volume_of(&db, 2);
    db.run("scale-down SET --replicas 2");
    db.until_written(2);
    db.run("scale-up SET --replicas 3");
    assert_eq!(volume_of(&db, 2), old);
    db.assert_healthy("a member returns on its old volume");

    leave_a_gap(&db);
    db.run("scale-up SET --replicas 3");
    assert_eq!(volume_state(&old), "Bound Retain");
    db.run("promote SET --to 2");
    db.assert_healthy("scale-down, promote, scale-up, promote");
    for replica in ["maria-1", "maria-2"] {
        let read_only = sql(&db.namespace, replica, "SELECT @@read_only");
        assert_eq!(read_only.lines().last(), Some("1"), "{replica}");
    }

    leave_a_gap(&db);
    db.kubectl("scale statefulset SET --replicas 3");
    db.namespace.wait_for_ready_pods("maria", 3);
    eventually("the primary refuses the replica", || {
        let status = sql(&db.namespace, "maria-2", "SHOW SLAVE STATUS");
        status.contains("error 1236").then_some(()).ok_or(status)
    });
    proves("the server itself refuses a replica that `kubectl scale` starts behind the gap");
}

#[test]
fn a_volume_of_mariadb_that_names_no_source_is_not_started() {
    let db = install(MARIADB, "no-source", &mariadb_chart());
    let old = volume_of(&db, 2);
    db.kubectl("exec maria-2 -- rm /var/lib/mysql/master.info");
    db.run("scale-down SET --replicas 2");
    db.run("scale-up SET --replicas 3");
    assert_ne!(volume_of(&db, 2), old);
    assert_eq!(volume_state(&old), "Bound Retain");
    db.assert_healthy("a member returns on a new volume");
}

#[test]
fn an_only_redis_gets_a_replica_that_has_no_dns_name() {
    let namespace = Namespace::new("no-name");
    let manifest = redis("local-path");
    let manifest = edited(&manifest, &[("replicas: 3", "replicas: 1")]);
    namespace.start(&manifest, "redis", 1);
    redis_cli(&namespace, "redis-0", "SET order 17");
    namespace.job("scale-up redis --by 1");
    let selector = namespace.field("service/redis", "{.spec.selector}");
    assert!(selector.contains("redis-0"), "{selector}");
    assert_eq!(redis_cli(&namespace, "redis-1", "GET order").trim(), "17");
}

#[test]
fn mariadb_keeps_its_tables_and_the_name_of_its_primary_for_root() {
    let namespace = Namespace::new("maria-root");
    namespace.start(&mariadb_with_remote_root(), "maria", 3);
    let import = "SET sql_log_bin = 0; CREATE DATABASE imported; CREATE TABLE imported.t (n int)";
    sql(&namespace, "maria-0", import);
    let refused = eventually("a refusal", || {
        let result = namespace.stateful(&["promote", "maria", "--to", "1", "--dry-run"]);
        let screen = result.combined();
        let is_due = result.code == 4 && screen.contains("lacks imported");
        if is_due { Ok(screen) } else { Err(screen) }
    });
    namespace.job(&namespace.printed(&refused, "rebuild").expect("a fix"));

    namespace.job("promote maria --to 1");
    namespace.apply(&mariadb_with_remote_root());
    let through_service = [
        "env",
        "MYSQL_PWD=not-a-secret",
        "mysql",
        "-h",
        "maria-rw",
        "-u",
        "root",
        "-BNe",
        "SELECT @@read_only, COUNT(*) FROM imported.t",
    ];
    let answer = eventually("an answer", || {
        let result = namespace.exec("maria-2", &through_service);
        (result.code == 0)
            .then_some(result.stdout)
            .ok_or(result.stderr)
    });
    assert_eq!(answer.trim(), "0\t0");
    proves("after the manifest is applied again, root reaches the primary and its table");
}

#[test]
fn a_missing_table_is_found_among_thousands() {
    let namespace = Namespace::new("maria-many");
    namespace.start(&workload("mariadb"), "maria", 3);
    let script = "{ echo 'CREATE DATABASE many;'; for n in $(seq 2001); do \
                  echo \"CREATE VIEW many.v$n AS SELECT 1;\"; done; } | \
                  MYSQL_PWD=not-a-secret mysql -u root";
    namespace.exec("maria-0", &["sh", "-c", script]).ok();
    let promote = |code| {
        eventually("that exit code", || {
            let result = namespace.try_job("promote maria --to 1 --dry-run");
            let screen = result.combined();
            if result.code == code {
                Ok(screen)
            } else {
                Err(screen)
            }
        })
    };
    promote(0);
    let import = "SET sql_log_bin = 0; CREATE TABLE many.imported (n int)";
    sql(&namespace, "maria-0", import);
    let refused = promote(4);
    assert!(refused.contains("many:2002-tables"), "{refused}");
}

#[test]
fn the_only_copy_of_redis_is_not_erased_by_a_resync() {
    let db = Database::start(REDIS, "only-copy");
    let namespace = &db.namespace;
    db.stop_client();
    redis_cli(namespace, "redis-0", "SET order:1 paid");
    redis_cli(namespace, "redis-0", "WAIT 2 5000");
    let old = volume_of(&db, 2);
    db.run("scale-down SET --replicas 2");

    // A day later, the other volumes are lost.
    db.kubectl("annotate pvc data-redis-2 kubectl-stateful.io/data-since=2020-01-01T00:00:00Z");
    db.kubectl("delete statefulset redis");
    db.kubectl("delete pvc data-redis-0 data-redis-1");
    let manifest = edited(&workload("redis"), &[("replicas: 3", "replicas: 2")]);
    namespace.start(&manifest, "redis", 2);
    eventually("a refusal", || {
        let result = db.try_run("scale-up SET --replicas 3");
        assert_ne!(result.code, 0, "{result:?}");
        let is_due = result.stderr.contains("needs new volumes");
        if is_due && result.code == 4 {
            Ok(())
        } else {
            Err(result.stderr)
        }
    });
    assert_eq!(namespace.replicas("redis"), 2);

    db.run("scale-up SET --replicas 3 --allow data-loss");
    let keeper = crate::support::field(&format!("pv/{old}"), "{.spec.claimRef.name}");
    let reader = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "reader"},
        "spec": {
            "securityContext": {"runAsUser": 999, "runAsGroup": 999},
            "containers": [{
                "name": "reader",
                "image": namespace.field("pod/redis-0", "{.spec.containers[0].image}"),
                "imagePullPolicy": "Never",
                "command": ["sleep", "infinity"],
                "volumeMounts": [{"name": "old", "mountPath": "/old"}],
            }],
            "volumes": [{"name": "old", "persistentVolumeClaim": {"claimName": keeper}}],
        },
    });
    namespace.apply(&reader.to_string());
    db.kubectl("wait pod/reader --for=condition=Ready --timeout=2m");
    namespace
        .exec("reader", &["grep", "-r", "order:1", "/old"])
        .ok();
    proves("the old volume still has the key");
}

#[test]
fn a_new_replica_of_redis_gets_the_users_and_settings_of_its_master() {
    let db = Database::start(REDIS, "users");
    redis_cli(&db.namespace, "redis-0", "ACL SETUSER app on nopass +ping");
    redis_cli(&db.namespace, "redis-0", "CONFIG SET maxmemory 100000000");
    let assert_configured = |pod| {
        assert!(redis_cli(&db.namespace, pod, "ACL USERS").contains("app"));
        let limit = redis_cli(&db.namespace, pod, "CONFIG GET maxmemory");
        assert!(limit.contains("100000000"), "{pod}: {limit}");
    };
    db.run("rebuild redis-1");
    assert_configured("redis-1");

    let old = volume_of(&db, 2);
    db.run("scale-down SET --replicas 2");
    db.run("scale-up SET --replicas 3");
    assert_eq!(volume_of(&db, 2), old);
    assert_configured("redis-2");
    db.assert_healthy("a rebuild and a scale-up");
}

#[test]
fn saved_settings_of_redis_outlast_a_failed_rollout() {
    let namespace = Namespace::new("queue-typo");
    let manifest = edited(&workload("redis-bundled"), &[("IfNotPresent", "Never")]);
    namespace.start(&manifest, "queue", 1);
    let image = namespace.field("pod/queue-0", "{.spec.containers[0].image}");
    let roll_out = |image: &str| {
        let container = format!("redis={image}");
        namespace
            .kubectl(&["set", "image", "sts/queue", &container])
            .ok();
        namespace.try_job("rollout queue")
    };
    redis_cli(&namespace, "queue-0", "ACL SETUSER app on nopass +ping");
    namespace.job("rollout queue --hold");

    let failed = roll_out(&format!("{image}.typo"));
    assert_eq!(failed.code, 5, "{failed:?}");
    let corrected = roll_out(&image);
    assert_eq!(corrected.code, 0, "{corrected:?}");
    assert!(redis_cli(&namespace, "queue-0", "ACL USERS").contains("app"));
}

#[test]
fn the_users_of_an_only_redis_outlast_a_failed_debug_and_stop_a_drain() {
    let namespace = Namespace::new("queue-users");
    let start = "command: [sh, -c, 'test ! -e /data/broken && exec docker-entrypoint.sh \
                 --requirepass $QUEUE_PW']";
    let changes = [
        ("IfNotPresent", "Never"),
        ("args: [--requirepass, $(QUEUE_PW)]", start),
    ];
    namespace.start(&edited(&workload("redis-bundled"), &changes), "queue", 1);
    let node = namespace.field("pod/queue-0", "{.spec.nodeName}");
    let stops = [
        format!("drain {node} --dry-run"),
        "scale-down queue --replicas 0 --to-zero --dry-run".to_owned(),
    ];
    for line in &stops {
        namespace.job(line);
    }

    redis_cli(&namespace, "queue-0", "ACL SETUSER app on nopass +ping");
    for line in &stops {
        let refused = namespace.try_job(line);
        assert_eq!(refused.code, 4, "{refused:?}");
        assert!(refused.combined().contains("unsaved"), "{refused:?}");
    }
    proves("no run leaves a member down whose users are only in its memory");

    let debug = |command| {
        let words = ["queue-0", "--no-copy", "--allow", "downtime", "--"];
        namespace.debug(&[&words[..], &[command, "/data/broken"]].concat())
    };
    let failed = debug("touch");
    assert_eq!(failed.code, 5, "{failed:?}");
    let repaired = debug("rm");
    assert_eq!(repaired.code, 0, "{repaired:?}");
    assert!(redis_cli(&namespace, "queue-0", "ACL USERS").contains("app"));
}

#[test]
fn an_undo_starts_no_replica_that_was_attached_by_a_command() {
    let namespace = Namespace::new("attached");
    let changes = [("\"$HOSTNAME\" != redis-0", "\"$HOSTNAME\" = redis-1")];
    namespace.start(&edited(&workload("redis"), &changes), "redis", 3);
    redis_cli(&namespace, "redis-2", "REPLICAOF redis-0.redis 6379");
    let is_replica = || {
        let info = redis_cli(&namespace, "redis-2", "INFO replication");
        let is_up = info.contains("master_link_status:up");
        is_up.then_some(()).ok_or(info)
    };
    eventually("a replica", is_replica);

    let removed = namespace.job("scale-down redis --replicas 2");
    namespace.refuses(&["undo", "redis"], &["got its master by REPLICAOF"]);
    assert_eq!(namespace.replicas("redis"), 2);
    let scale_up = namespace.printed(&removed.combined(), "scale-up");
    namespace.job(&scale_up.expect("a way to add it again"));
    eventually("a replica again", is_replica);
}

#[test]
fn a_write_does_not_hide_that_redis_has_started_empty_in_an_exchange() {
    let wipe =
        "[ -e /data/.of-$HOSTNAME ] || { rm -rf /data/*; : >/data/.of-$HOSTNAME; }; exec docker";
    let manifest = edited(&redis("local-path"), &[("exec docker", wipe)]);
    let db = install(REDIS, "wiped", &manifest);
    redis_cli(&db.namespace, "redis-0", "SET order:1 paid");
    let own = volume_of(&db, 0);

    let stopped = db.try_run("promote SET --to 1");
    assert!(stopped.stderr.contains("without data"), "{stopped:?}");
    redis_cli(&db.namespace, "redis-0", "SET later 1");
    let resumed = db.try_run("resume SET");
    assert!(resumed.stderr.contains("without data"), "{resumed:?}");
    assert_ne!(volume_of(&db, 1), own);
    assert!(volume_state(&own).ends_with("Retain"));
    proves("the last good volume is not given to the replica");
}

#[test]
fn a_later_switchover_does_not_hide_that_an_old_volume_has_the_last_copy() {
    let db = install(REDIS, "last-copy", &redis("local-path"));
    db.stop_client();
    redis_cli(&db.namespace, "redis-0", "SET order:1 paid");
    db.run("rebuild redis-2");
    db.run("promote SET --to 1");

    db.kubectl("delete pvc data-redis-0 --wait=false");
    db.kubectl("delete pod redis-0");
    eventually("replicas without the key", || {
        let left = ["redis-1", "redis-2"].map(|pod| redis_cli(&db.namespace, pod, "DBSIZE"));
        (left.concat() == "0\n0\n")
            .then_some(())
            .ok_or(left.concat())
    });
    db.run("promote SET --to 1");
    let refused = db.try_run("cleanup SET");
    assert!(
        refused.code == 4 && refused.stderr.contains("was deleted"),
        "{refused:?}"
    );
}
