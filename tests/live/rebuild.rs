//! `rebuild` and `migrate --strategy rebuild`: a replica gets a new volume and resyncs; its old
//! volume is kept.

use serde_json::Value;

use crate::migrate::node_of;
use crate::postgres::processes_of;
use crate::redis::{has_master, healthy, redis_cli};
use crate::support::{
    Database, Engine, MARIADB, MYSQL, Namespace, Node, POSTGRES, REDIS, Running, finding,
    print_screen, proves, row, run, volume_state, workload,
};

/// Number of keys on the master.
const KEYS: &str = "1000";

/// Rebuilds a member, and proves that it has a new volume, and that only `cleanup` deletes the old
/// one.
#[track_caller]
pub(crate) fn rebuild(namespace: &Namespace, pod: &str, flags: &[&str]) {
    let claim = format!("data-{pod}");
    let old = namespace.volume_of(&claim);
    let done = namespace.changes(&[&["rebuild", pod, "--yes"], flags].concat());
    assert_ne!(namespace.volume_of(&claim), old);
    assert_eq!(volume_state(&old), "Bound Retain");
    namespace.changes(&[&["cleanup", pod, "--yes"], flags].concat());
    assert_eq!(volume_state(&old), "");
    proves(done.stdout.trim());
}

fn start(namespace: &Namespace) -> Value {
    namespace.start(&workload("redis"), "redis", 3);
    namespace.until(
        "redis",
        "a master and two replicas that follow",
        healthy("redis"),
    );
    redis_cli(
        namespace,
        "redis-0",
        &format!("EVAL \"for i=1,{KEYS} do redis.call('SET', 'key'..i, i) end\" 0"),
    );
    namespace.until("redis", "all replicas up to date", |report| {
        healthy("redis")(report)
            && ["redis-1", "redis-2"]
                .iter()
                .all(|pod| redis_cli(namespace, pod, "DBSIZE") == KEYS)
    })
}

/// Proves that no temporary pod, PVC or taint remains.
fn assert_no_leftovers(namespace: &Namespace, node: &Node) {
    let pods = namespace.field("pod", "{.items[*].metadata.name}");
    let claims = namespace.field_of_used_claims("{.items[*].metadata.name}");
    assert_eq!(
        (pods.split(' ').count(), claims.split(' ').count()),
        (3, 3),
        "{pods} {claims}"
    );
    assert!(!namespace.has_held_pods(), "a pod is still held");
    let taints = node.field("{.spec.taints[*].key}");
    assert!(!taints.contains("kubectl-stateful"), "{taints}");
}

#[test]
fn a_replica_is_rebuilt_on_another_node_and_can_return_to_its_old_volume() {
    let namespace = Namespace::new("rebuild");
    let report = start(&namespace);
    let source = Node::new(&node_of(&report, "redis-2"));
    let _uncordoned = source.uncordoned_at_end();
    namespace.refuses(
        &["migrate", "redis-0", "--strategy", "rebuild"],
        &["redis-0 is the master"],
    );
    let old = namespace.volume_of("data-redis-2");
    let policy = volume_state(&old);
    let rebuild = ["migrate", "redis-2", "--strategy", "rebuild", "--yes"];
    let done = namespace.changes(&rebuild);
    assert!(
        done.stdout
            .contains(&format!("rebuild redis-2 {} -> ", source.name)),
        "{done:?}"
    );
    let report = namespace.until(
        "redis",
        "redis-2 replicates on its new node",
        healthy("redis"),
    );
    assert_ne!(node_of(&report, "redis-2"), source.name);
    assert_eq!(
        redis_cli(&namespace, "redis-2", "DBSIZE"),
        KEYS,
        "it has all keys"
    );
    let new = namespace.volume_of("data-redis-2");
    assert_ne!(new, old);
    assert_eq!(
        (volume_state(&old), volume_state(&new)),
        ("Bound Retain".to_owned(), policy.clone())
    );
    assert!(
        finding(&report, "volume-retained")["message"]
            .as_str()
            .is_some_and(|words| words.contains(&old))
    );
    assert_no_leftovers(&namespace, &source);
    proves(format!(
        "redis-2 resynced from its master, and {old} is kept: {}",
        done.stdout.trim()
    ));

    redis_cli(&namespace, "redis-0", "SET later yes");
    namespace.changes(&["undo", "redis", "--yes"]);
    let report = namespace.until(
        "redis",
        "redis-2 replicates on its old node",
        healthy("redis"),
    );
    assert_eq!(
        (
            node_of(&report, "redis-2"),
            namespace.volume_of("data-redis-2")
        ),
        (source.name.clone(), old.clone())
    );
    assert_eq!(
        redis_cli(&namespace, "redis-2", "GET later"),
        "yes",
        "it has the new key"
    );
    assert_eq!(
        (volume_state(&old), volume_state(&new)),
        (policy, "Bound Retain".to_owned()),
        "redis-2 has used the new volume"
    );
    assert_no_leftovers(&namespace, &source);
    proves("undo binds the PVC to the old volume again, and keeps the new one until cleanup");

    namespace.changes(&rebuild);
    namespace.until(
        "redis",
        "redis-2 replicates on its new node again",
        healthy("redis"),
    );
    let history = namespace.stateful(&["history", "redis"]).ok();
    let newest = history
        .lines()
        .find(|line| line.contains("rebuild redis-2"))
        .expect("a run");
    let back = [
        "undo",
        "redis",
        "--run",
        newest.split_whitespace().next().expect("its name"),
        "--yes",
    ];
    namespace.changes(&["promote", "redis", "--to", "2", "--yes"]);
    redis_cli(&namespace, "redis-2", "SET latest yes");
    let refused = namespace.stateful(&back);
    assert!(
        refused.code == 4 && refused.stderr.contains("redis-2 is the primary"),
        "{refused:?}"
    );
    proves("a rebuild is not undone if the member has become the primary");
    namespace.changes(&["cleanup", "redis-2", "--yes", "--allow", "data-loss"]);
    assert_eq!(volume_state(&old), "");
    let refused = namespace.stateful(&back);
    assert!(
        refused.code == 4 && refused.stderr.contains(&format!("pv/{old} was deleted")),
        "{refused:?}"
    );
    proves("a rebuild cannot be undone after the old volume was deleted");
}

#[test]
fn the_first_member_is_rebuilt_as_a_replica() {
    let namespace = Namespace::new("rebuild-stray");
    let report = start(&namespace);
    let source = Node::new(&node_of(&report, "redis-0"));
    let _uncordoned = source.uncordoned_at_end();
    namespace.changes(&["promote", "redis", "--to", "1", "--yes"]);
    namespace.until("redis", "redis-0 as a replica", |report| {
        report["head"]["ready"] == 3 && row(report, "redis-0")["role"]["value"] == "replica"
    });
    let old = namespace.volume_of("data-redis-0");
    // With an empty volume, the start-up script of redis-0 configures a master.
    namespace.changes(&["rebuild", "redis-0", "--yes"]);
    let report = namespace.report("redis", &[]);
    assert_eq!(
        report["head"]["primaries"]["value"],
        serde_json::json!(["redis-1"])
    );
    assert_ne!(namespace.volume_of("data-redis-0"), old);
    assert_eq!(redis_cli(&namespace, "redis-0", "DBSIZE"), KEYS);
    assert_no_leftovers(&namespace, &source);
    proves("a member that its template would start as an empty master is rebuilt as a replica");
    namespace.changes(&["cleanup", "redis", "--yes"]);

    namespace.changes(&["promote", "redis", "--to", "0", "--yes"]);
    namespace.changes(&["rebuild", "redis-2", "--yes"]);
    namespace
        .kubectl(&["delete", "pvc", "data-redis-0", "--wait=false"])
        .ok();
    namespace.refuses(&["undo", "redis"], &["the only copy"]);
    namespace.refuses(
        &["cleanup", "redis-2"],
        &["the only copy", "--allow data-loss"],
    );
    namespace.recreate(&["redis-0"]);
    namespace.until_found("redis", "volume-last-copy");
    proves(
        "after the PVC of the master was deleted, the old volume is neither overwritten nor \
         deleted",
    );
}

#[test]
fn the_last_copy_is_kept_if_the_master_loses_its_volume_during_a_migration() {
    let namespace = Namespace::new("last-copy");
    let source = Node::new(&node_of(&start(&namespace), "redis-1"));
    let _uncordoned = source.uncordoned_at_end();
    namespace
        .exec(
            "redis-1",
            &["sed", "-i", "/^replicaof/d", "/data/redis.conf"],
        )
        .ok();
    for command in ["migrate", "restart"] {
        namespace.refuses(
            &[command, "redis-1"],
            &["has no replicaof", "--allow split-brain"],
        );
    }
    redis_cli(&namespace, "redis-1", "CONFIG REWRITE");
    proves("a replica whose role is only in memory is not stopped");

    let running = Running::begin_until(
        &namespace,
        &["migrate", "redis-1", "--yes"],
        "evict pod/redis-1: done",
    );
    running.signal("-KILL");
    running.end();
    namespace
        .kubectl(&["delete", "pvc", "data-redis-0", "--wait=false"])
        .ok();
    namespace.recreate(&["redis-0"]);
    namespace.until_held_down("redis-1");
    namespace.until_found("redis", "primary-restarts-empty");
    namespace.refuses(&["undo", "redis", "--take-over"], &["the only copy"]);
    assert_eq!(
        namespace
            .stateful(&["rebuild", "redis-1", "--dry-run"])
            .code,
        6,
        "the migration is unfinished"
    );
    namespace.changes(&["resume", "redis", "--take-over", "--yes"]);
    namespace.until_found("redis", "volume-last-copy");
    namespace.refuses(
        &["cleanup", "redis-1"],
        &["the only copy", "--allow data-loss"],
    );
    proves(
        "neither undo nor cleanup destroys the old volume, and status warns before and after \
         resume",
    );
}

#[test]
fn a_replica_whose_node_is_off_is_rebuilt_on_another_node() {
    let namespace = Namespace::new("rebuild-off");
    let report = start(&namespace);
    let source = Node::new(&node_of(&report, "redis-2"));

    let old = namespace.volume_of("data-redis-2");
    let dead = source.kill();
    let moving = ["migrate", "redis-2", "--yes"];
    let rebuild = [&["rebuild", "--allow", "node-off"], &moving[1..]].concat();
    source.until_down();
    namespace.until_found("redis", "volume-node-not-ready");
    source.backdate_heartbeat();
    namespace.refuses(&moving[..2], &["is pinned to it", "bring"]);
    let done = namespace.changes(&rebuild);
    print_screen(&done.combined());
    let report = namespace.until(
        "redis",
        "redis-2 replicates on another node",
        healthy("redis"),
    );
    assert_ne!(node_of(&report, "redis-2"), source.name);
    assert_eq!(
        (
            redis_cli(&namespace, "redis-2", "DBSIZE").as_str(),
            volume_state(&old).as_str()
        ),
        (KEYS, "Bound Retain")
    );
    proves("a replica whose node is off was rebuilt on another one, and its old volume is kept");

    let undo = namespace.stateful(&["undo", "redis", "--yes", "--allow", "split-brain"]);
    assert!(
        undo.code == 4 && undo.stderr.contains("point of no return"),
        "{undo:?}"
    );

    drop(dead);

    namespace.refuses(&["cleanup", "redis-2", "--yes"], &["may lack"]);
    let finished = namespace.changes(&["cleanup", "redis-2", "--yes", "--allow", "data-loss"]);
    print_screen(&finished.combined());
    assert_eq!(volume_state(&old), "");
    namespace.until("redis", "all replicas up to date", healthy("redis"));
    assert_no_leftovers(&namespace, &source);
    proves("the node is back, and the old volume is deleted");
}

#[test]
fn mysql_is_rebuilt_as_an_exact_copy() {
    is_copied_exactly(MYSQL, "InnoDB");
}

#[test]
fn mariadb_is_rebuilt_as_an_exact_copy() {
    is_copied_exactly(MARIADB, "Aria");
}

#[test]
fn a_backup_of_mariadb_that_loses_the_redo_log_is_resumed() {
    let db = Database::start(MARIADB, "redo");
    // The first backup reads the redo log only at its start, and stalls while the client writes.
    let script = r#"#!/bin/bash
        set -o pipefail
        /usr/bin/mariadb-backup "$@" --log-copy-interval=3600000 | { sleep 5 && cat; }"#;
    // The user of the pod cannot write there.
    let servers = processes_of(&db.namespace, &db.pod(0), |name, _| name == "mariadbd");
    let wrapper = format!("/proc/{}/root/usr/local/bin/mariadb-backup", servers[0]);
    std::fs::write(&wrapper, script).unwrap();
    run("chmod", &["755", &wrapper]).ok();

    let stopped = db.try_run("rebuild SET-2");
    print_screen(&stopped.stderr);
    assert!(
        stopped.stderr.contains("copied the redo log only from"),
        "{}",
        stopped.stderr
    );

    std::fs::remove_file(&wrapper).unwrap();
    let resume = db
        .printed(&stopped.stderr, "resume")
        .expect("a command to resume");
    db.type_command(&resume).0.ok();
    db.run("cleanup SET");
    db.assert_healthy("a failed backup, resume");
}

/// The text of a `FLOAT` has only six digits.
fn is_copied_exactly(engine: Engine, storage_engine: &str) {
    let db = Database::start(engine, "exact");
    let client = "MYSQL_PWD=not-a-secret mysql -u root -BNe";
    db.sh(
        &db.pod(0),
        &format!(
            "{client} 'CREATE DATABASE exact; CREATE TABLE exact.numbers (n float) \
             ENGINE={storage_engine}; INSERT INTO exact.numbers VALUES (1234567)'"
        ),
    );
    db.run("rebuild SET-2");
    db.sh(
        &db.pod(2),
        &format!("{client} 'SELECT n + 0e0 FROM exact.numbers' | grep -x 1234567"),
    );
    db.run("cleanup SET");
    db.assert_healthy("a rebuild");
}

#[test]
fn postgres_is_rebuilt_with_a_tablespace_on_a_second_pvc() {
    let manifest = workload("postgres");
    let (_, template) = manifest
        .split_once("  volumeClaimTemplates:\n")
        .expect("a PVC template");
    let mount = "        - {name: data, mountPath: /var/lib/postgresql/data}\n";
    let manifest = format!("{manifest}{}", template.replace("data}", "fast}")).replace(
        mount,
        &format!("{mount}        - {{name: fast, mountPath: /fast}}\n"),
    );
    let db = Database::install(POSTGRES, "tablespace", |namespace| {
        namespace.apply(&manifest);
    });
    for ordinal in 0..3 {
        db.sh(&db.pod(ordinal), "install -d -o 999 /fast/space");
    }
    db.sh(
        "db-0",
        "psql -U postgres -c \"CREATE TABLESPACE fast LOCATION '/fast/space'\" -c 'ALTER TABLE \
         written SET TABLESPACE fast'",
    );
    db.run("rebuild SET-2");
    db.sh("db-2", "psql -U postgres -c 'SELECT count(*) FROM written'");
    db.run("cleanup SET");
    db.assert_healthy("a rebuild of two volumes");
}

#[test]
fn status_leads_to_the_removal_of_the_slot_that_an_abandoned_rebuild_has_left() {
    let db = Database::start(POSTGRES, "left-slot");
    db.kill_at("rebuild SET-2", "drop replication slot");
    db.run("undo SET --abandon");
    let slots = || {
        let query = "SELECT slot_name FROM pg_replication_slots";
        let psql = ["psql", "-U", "postgres", "-Atc", query];
        db.namespace.exec("db-0", &psql).ok()
    };
    assert!(slots().contains("db_2_rebuild"));
    db.namespace.recover("db");
    assert!(!slots().contains("db_2_rebuild"));
    db.assert_healthy("an abandoned rebuild");
}

#[test]
fn mysql_is_scaled_up_on_a_new_volume() {
    is_scaled_up(MYSQL);
}

#[test]
fn redis_is_scaled_up_on_a_new_volume() {
    is_scaled_up(REDIS);
}

/// The template of the new member names the first one as its source, which is a replica by then.
fn is_scaled_up(engine: Engine) {
    let db = Database::start(engine, "up");
    db.run("promote SET --to 1");
    db.run("scale-down SET --replicas 2");
    db.run("scale-up SET --replicas 3");
    db.assert_healthy("a member is added that has an old volume");
    db.run("scale-down SET --replicas 2");
    db.run("scale-up SET --replicas 3 --delete-pvcs");
    db.assert_healthy("a member is added on a new volume");
}

#[test]
fn the_first_member_of_sentinel_is_rebuilt_after_its_node_has_failed() {
    let namespace = Namespace::new("rebuild-sentinel");
    namespace.start(&workload("redis-sentinel"), "node", 3);
    let report = namespace.until("node", "a master and two replicas", healthy("node"));
    redis_cli(&namespace, "node-0", "SET kept 1");
    assert_eq!(redis_cli(&namespace, "node-0", "WAIT 2 5000"), "2");
    let node = Node::new(&node_of(&report, "node-0"));
    let _dead = node.kill();
    node.until_down();
    namespace.changes(&["rebuild", "node-0", "--allow", "node-off", "--yes"]);
    namespace.until("node", "node-0 as a replica", |report| {
        ["node-1", "node-2"]
            .iter()
            .any(|master| has_master(report, master))
    });
    assert_eq!(
        namespace.report("node", &[])["head"]["cluster"],
        "3 sentinels for mymaster, quorum 2"
    );
    for pod in ["node-0", "node-1", "node-2"] {
        assert_eq!(redis_cli(&namespace, pod, "GET kept"), "1", "{pod}");
    }
    proves(
        "the sentinels have promoted another member, and the former master is its replica on a new \
         volume",
    );
}

#[test]
fn a_replica_is_rebuilt_on_a_volume_that_only_one_pod_may_mount() {
    let namespace = Namespace::new("once-pod");
    let manifest = workload("postgres").replace("ReadWriteOnce", "ReadWriteOncePod");
    namespace.start(&manifest, "db", 3);
    namespace.until_ready("db", 3);
    namespace.sql("db-0", "CREATE TABLE t AS SELECT 7 AS n");

    rebuild(&namespace, "db-2", &[]);
    let modes = namespace.field("pvc/data-db-2", "{.spec.accessModes[0]}");
    assert_eq!(modes, "ReadWriteOncePod");
    assert_eq!(namespace.sql("db-2", "SELECT n FROM t").trim(), "7");
}
