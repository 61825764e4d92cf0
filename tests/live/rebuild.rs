//! `rebuild` and `migrate --strategy rebuild`: a replica gets a new volume and resyncs; its old volume is kept.

use serde_json::Value;

use crate::migrate::node_of;
use crate::redis::{healthy, redis_cli};
use crate::support::{
    Namespace, Node, Running, eventually, finding, print_screen, proves, row, volume_state, workload,
};

/// Number of keys on the master.
const KEYS: &str = "1000";

/// Rebuilds a member, and proves that it has a new volume, and that only `--finish` deletes the old one.
#[track_caller]
pub(crate) fn rebuild(namespace: &Namespace, pod: &str, flags: &[&str]) {
    let claim = format!("data-{pod}");
    let old = namespace.volume_of(&claim);
    let done = namespace.changes(&[&["rebuild", pod, "--yes"], flags].concat());
    assert_ne!(namespace.volume_of(&claim), old);
    assert_eq!(volume_state(&old), "Released Retain");
    namespace.changes(&[&["rebuild", pod, "--finish", "--yes"], flags].concat());
    assert_eq!(volume_state(&old), "");
    proves(done.stdout.trim());
}

fn start(namespace: &Namespace) -> Value {
    namespace.start(&workload("redis"), "redis", 3);
    namespace.until("redis", "a master and two replicas that follow", healthy("redis"));
    redis_cli(namespace, "redis-0", &format!("EVAL \"for i=1,{KEYS} do redis.call('SET', 'key'..i, i) end\" 0"));
    namespace.until("redis", "all replicas up to date", |report| {
        healthy("redis")(report) && ["redis-1", "redis-2"].iter().all(|pod| redis_cli(namespace, pod, "DBSIZE") == KEYS)
    })
}

/// Proves that no temporary pod, PVC or taint remains.
fn assert_no_leftovers(namespace: &Namespace, node: &Node) {
    let pods = namespace.field("pod", "{.items[*].metadata.name}");
    assert_eq!((pods.split(' ').count(), namespace.claims().len()), (3, 3), "{pods}");
    let taints = node.field("{.spec.taints[*].key}");
    assert!(!taints.contains("kubectl-stateful"), "{taints}");
}

#[test]
fn a_replica_is_rebuilt_on_another_node_and_can_return_to_its_old_volume() {
    let namespace = Namespace::new("rebuild");
    let report = start(&namespace);
    let source = Node::new(&node_of(&report, "redis-2"));
    let _uncordoned = source.uncordoned_at_end();
    namespace.refuses(&["migrate", "redis-0", "--strategy", "rebuild"], &["redis-0 is the master"]);
    let old = namespace.volume_of("data-redis-2");
    let policy = volume_state(&old);
    let rebuild = ["migrate", "redis-2", "--strategy", "rebuild", "--yes"];
    let done = namespace.changes(&rebuild);
    assert!(done.stdout.contains(&format!("rebuild redis-2 {} -> ", source.name)), "{done:?}");
    let report = namespace.until("redis", "redis-2 replicates on its new node", healthy("redis"));
    assert_ne!(node_of(&report, "redis-2"), source.name);
    assert_eq!(redis_cli(&namespace, "redis-2", "DBSIZE"), KEYS, "it has all keys");
    let new = namespace.volume_of("data-redis-2");
    assert_ne!(new, old);
    assert_eq!((volume_state(&old), volume_state(&new)), ("Released Retain".to_owned(), policy.clone()));
    assert!(finding(&report, "volume-retained")["message"].as_str().is_some_and(|words| words.contains(&old)));
    assert_no_leftovers(&namespace, &source);
    proves(format!("redis-2 resynced from its master, and {old} is kept: {}", done.stdout.trim()));

    redis_cli(&namespace, "redis-0", "SET later yes");
    namespace.changes(&["undo", "redis", "--yes"]);
    let report = namespace.until("redis", "redis-2 replicates on its old node", healthy("redis"));
    assert_eq!((node_of(&report, "redis-2"), namespace.volume_of("data-redis-2")), (source.name.clone(), old.clone()));
    assert_eq!(redis_cli(&namespace, "redis-2", "GET later"), "yes", "it has the new key");
    assert_eq!(
        (volume_state(&old), volume_state(&new)),
        (policy, "Released Retain".to_owned()),
        "redis-2 has used the new volume"
    );
    assert_no_leftovers(&namespace, &source);
    proves("undo binds the PVC to the old volume again, and keeps the new one until --finish");

    namespace.changes(&rebuild);
    namespace.until("redis", "redis-2 replicates on its new node again", healthy("redis"));
    let history = namespace.stateful(&["history", "redis"]).ok();
    let newest = history.lines().find(|line| line.contains("rebuild redis-2")).expect("a run");
    let back = ["undo", "redis", "--run", newest.split_whitespace().next().expect("its name"), "--yes"];
    namespace.changes(&["promote", "redis", "--to", "2", "--yes"]);
    redis_cli(&namespace, "redis-2", "SET latest yes");
    let refused = namespace.stateful(&back);
    assert!(refused.code == 4 && refused.stderr.contains("redis-2 is the primary"), "{refused:?}");
    proves("a rebuild is not undone if the member has become the primary");
    namespace.changes(&["migrate", "redis-2", "--finish", "--yes", "--allow", "data-loss"]);
    assert_eq!(volume_state(&old), "");
    let refused = namespace.stateful(&back);
    assert!(refused.code == 4 && refused.stderr.contains(&format!("pv/{old} was deleted")), "{refused:?}");
    proves("a rebuild cannot be undone after the old volume was deleted");
}

#[test]
fn a_run_stops_if_the_rebuilt_member_starts_as_a_master() {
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
    namespace.refuses(&["rebuild", "redis-0"], &["--allow split-brain"]);
    let stopped = eventually("a run that stops", || {
        let result = namespace.stateful(&["rebuild", "redis-0", "--allow", "split-brain", "--yes"]);
        if result.code == 5 { Ok(result) } else { Err(result.combined()) }
    });
    print_screen(&stopped.combined());
    assert!(stopped.stderr.contains("redis-0 is a master now") && stopped.stderr.contains("undo redis"), "{stopped:?}");
    namespace.changes(&["undo", "redis", "--yes"]);
    let report = namespace.until("redis", "redis-0 replicates again", |report| {
        report["head"]["ready"] == 3
            && report["head"]["primaries"]["value"] == serde_json::json!(["redis-1"])
            && row(report, "redis-0")["role"]["value"] == "replica"
    });
    assert_eq!((node_of(&report, "redis-0"), namespace.volume_of("data-redis-0")), (source.name.clone(), old));
    assert_eq!(redis_cli(&namespace, "redis-0", "DBSIZE"), KEYS);
    assert_no_leftovers(&namespace, &source);
    proves("if a member starts as an empty master, the run stops, and undo starts it on its old volume as a replica");

    namespace.changes(&["promote", "redis", "--to", "0", "--yes"]);
    namespace.changes(&["rebuild", "redis-2", "--yes"]);
    namespace.kubectl(&["delete", "pvc", "data-redis-0", "--wait=false"]).ok();
    namespace.refuses(&["undo", "redis"], &["the only copy"]);
    namespace.refuses(&["rebuild", "redis-2", "--finish"], &["the only copy", "--allow data-loss"]);
    namespace.recreate(&["redis-0"]);
    namespace.until_found("redis", "volume-last-copy");
    proves("after the PVC of the master was deleted, the old volume is neither overwritten nor deleted");
}

#[test]
fn the_last_copy_is_kept_if_the_master_loses_its_volume_during_a_migration() {
    let namespace = Namespace::new("last-copy");
    let source = Node::new(&node_of(&start(&namespace), "redis-1"));
    let _uncordoned = source.uncordoned_at_end();
    namespace.exec("redis-1", &["sed", "-i", "/^replicaof/d", "/data/redis.conf"]).ok();
    for command in ["migrate", "restart"] {
        namespace.refuses(&[command, "redis-1"], &["has no replicaof", "--allow split-brain"]);
    }
    redis_cli(&namespace, "redis-1", "CONFIG REWRITE");
    proves("a replica whose role is only in memory is not stopped");

    let running = Running::begin_until(&namespace, &["migrate", "redis-1", "--yes"], "evict pod/redis-1: done");
    running.signal("-KILL");
    running.end();
    namespace.kubectl(&["delete", "pvc", "data-redis-0", "--wait=false"]).ok();
    namespace.recreate(&["redis-0"]);
    namespace.kubectl(&["delete", "pod", "redis-1", "--ignore-not-found"]).ok();
    namespace.until_found("redis", "primary-restarts-empty");
    namespace.refuses(&["undo", "redis", "--take-over"], &["the only copy"]);
    assert_eq!(namespace.stateful(&["rebuild", "redis-1", "--dry-run"]).code, 6, "the migration is unfinished");
    namespace.changes(&["resume", "redis", "--take-over", "--yes"]);
    namespace.until_found("redis", "volume-last-copy");
    namespace.refuses(&["migrate", "redis-1", "--finish"], &["the only copy", "--allow data-loss"]);
    proves("neither undo nor --finish destroys the old volume, and status warns before and after resume");
}

#[test]
fn a_replica_whose_node_is_off_is_rebuilt_on_another_node() {
    let namespace = Namespace::new("rebuild-off");
    let report = start(&namespace);
    let source = Node::new(&node_of(&report, "redis-2"));
    let _in_service = source.in_service_at_end();
    let old = namespace.volume_of("data-redis-2");
    let dead = source.kill();
    let moving = ["migrate", "redis-2", "--probe-timeout", "3s", "--yes"];
    let rebuild = [&["rebuild", "--allow", "node-off"], &moving[1..]].concat();
    source.until_down();
    namespace.until_found("redis", "volume-node-not-ready");
    source.backdate_heartbeat();
    namespace.refuses(&moving[..4], &["is pinned to it", "bring"]);
    let done = namespace.changes(&rebuild);
    print_screen(&done.combined());
    let report = namespace.until("redis", "redis-2 replicates on another node", healthy("redis"));
    assert_ne!(node_of(&report, "redis-2"), source.name);
    assert_eq!(
        (redis_cli(&namespace, "redis-2", "DBSIZE").as_str(), volume_state(&old).as_str()),
        (KEYS, "Released Retain")
    );
    proves("a replica whose node is off was rebuilt on another one, and its old volume is kept");

    let undo = namespace.stateful(&["undo", "redis", "--yes", "--allow", "split-brain"]);
    assert!(undo.code == 4 && undo.stderr.contains("the member could not start"), "{undo:?}");

    drop(dead);
    source.backdate_readiness();
    namespace.refuses(&["rebuild", "redis-2", "--finish"], &["may lack"]);
    let finished = eventually("a node that has been back for a while", || {
        let result = namespace.stateful(&["migrate", "redis-2", "--finish", "--yes", "--allow", "data-loss"]);
        if result.code == 0 { Ok(result) } else { Err(result.combined()) }
    });
    print_screen(&finished.combined());
    assert_eq!(volume_state(&old), "");
    namespace.until("redis", "all replicas up to date", healthy("redis"));
    assert_no_leftovers(&namespace, &source);
    proves("the node is in service again, and the old volume is deleted");
}
