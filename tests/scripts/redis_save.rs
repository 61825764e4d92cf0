//! Redis: the snapshot that follows the last write, and a server that has started without it.

use kubectl_stateful::engine_api::RepairCall;

use super::program::stdout_of;
use super::redis::{REDIS, WITH_SENTINEL, redis_cli, start_with_data};
use super::set::{StatefulSet, eventually};

const WRITE: &str = "REDISCLI_AUTH=$REDIS_PASSWORD timeout 1 redis-cli SET late 1 || echo paused";

const CHECK: &str = "check-keys /data/dump.rdb no current";

fn run(set: &StatefulSet, line: &str) -> Result<String, String> {
    let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    set.run_operation(0, &format!("redis.{}", words[0]), &words[1..], "")
}

/// Starts a master that has only snapshots, and these further directives.
fn start(directives: &str) -> StatefulSet {
    let mut set = start_with_data(&REDIS);
    set.pods[0].stop_server("TERM");
    set.pods[0].sh(&format!(
        "printf '%s\\n' 'appendonly no' 'save 3600 1' '{directives}' >>/data/redis.conf; rm -r \
         /data/appendonlydir"
    ));
    restart(&mut set);
    set
}

/// Kills the master, as the kubelet does at the end of the grace period.
fn restart(set: &mut StatefulSet) {
    set.restart(0);
    set.wait_until_all_replicate_from(0);
}

/// The steps of a restart while the master still serves, and a write after them.
fn prepare(set: &StatefulSet) {
    for line in [
        "write-spare aof optional",
        "write-spare snapshot required",
        "count-keys",
    ] {
        assert_eq!(run(set, line).unwrap(), "", "{line}");
    }
    // Not every file system has finer times.
    set.pods[0].sh("sleep 1");
    assert_eq!(redis_cli(set, 0, "SET last write"), "OK");
}

fn repair(set: &StatefulSet, call: Option<Result<RepairCall, String>>) -> Result<String, String> {
    let call = call.ok_or("the engine has no such repair")??;
    stdout_of(set.pods[0].run(&call.argv(), ""))
}

fn settings(set: &StatefulSet) -> String {
    let names = [
        "min-replicas-to-write",
        "min-replicas-max-lag",
        "shutdown-on-sigterm",
        "save",
    ];
    let values = names.map(|name| redis_cli(set, 0, &format!("CONFIG GET {name}")));
    values.join(" ")
}

/// Each variant has its directives, the argument about sentinels, and the reply to a late write.
const VARIANTS: [(&str, &str, &str); 5] = [
    ("", "none", "paused"),
    ("", "sentinels", "NOREPLICAS"),
    ("min-replicas-max-lag 0", "sentinels", "NOREPLICAS"),
    ("rename-command CLIENT other", "none", "NOREPLICAS"),
    ("rename-command CONFIG \"\"", "none", "paused"),
];

#[test]
fn a_master_that_is_killed_after_its_save_has_every_write() {
    for (directives, watchers, reply) in VARIANTS {
        let mut set = start(directives);
        prepare(&set);
        redis_cli(&set, 0, "SET session 1 PX 700");
        let save = format!("save-before-stop required {watchers}");
        // `resume` may repeat the step.
        for _ in 0..2 {
            assert_eq!(run(&set, &save).unwrap(), "", "{directives}");
        }
        let late = set.pods[0].sh(WRITE);
        assert!(late.starts_with(reply), "{directives}: {late}");
        assert_eq!(redis_cli(&set, 0, "GET last"), "write", "reads continue");

        restart(&mut set);
        assert_eq!(run(&set, CHECK).unwrap(), "", "{directives}");
        assert_eq!(redis_cli(&set, 0, "GET last"), "write", "{directives}");
        assert_eq!(set.pods[0].sh(WRITE), "OK");
        assert_eq!(set.pods[0].sh("ls /data"), "dump.rdb\nredis.conf");
    }
}

#[test]
fn the_undo_and_the_repair_restore_writes_and_settings() {
    for (directives, watchers, _) in VARIANTS {
        let set = start(directives);
        let before = settings(&set);
        let save = format!("save-before-stop required {watchers}");
        run(&set, &save).unwrap();
        assert_eq!(run(&set, "continue-writes").unwrap(), "");
        assert_eq!(
            (set.pods[0].sh(WRITE).as_str(), &settings(&set)),
            ("OK", &before)
        );

        run(&set, &save).unwrap();
        repair(&set, set.engine.repair(&["allow-writes".to_owned()])).unwrap();
        assert_eq!(
            (set.pods[0].sh(WRITE).as_str(), &settings(&set)),
            ("OK", &before)
        );
    }
}

#[test]
fn the_shutdown_does_not_save_again_and_a_failed_save_ends_the_pause() {
    let set = start("stop-writes-on-bgsave-error no");
    set.pods[0].sh("mv /data/dump.rdb /data/moved; mkdir /data/dump.rdb");
    let why = run(&set, "save-before-stop required none").unwrap_err();
    assert!(why.contains("cannot save a snapshot"), "{why}");
    assert_eq!(set.pods[0].sh(WRITE), "OK");

    set.pods[0].sh("rmdir /data/dump.rdb");
    run(&set, "save-before-stop required none").unwrap();
    let inode = || set.pods[0].sh("stat -c %i /data/dump.rdb");
    let saved = inode();
    set.pods[0].stop_server("TERM");
    assert_eq!(inode(), saved);
}

#[test]
fn a_master_that_is_killed_before_its_save_refuses_writes_until_its_last_ones_are_loaded() {
    let mut set = start("");
    prepare(&set);
    redis_cli(&set, 0, "-n 9 SET other database");
    restart(&mut set);
    let why = run(&set, CHECK).unwrap_err();
    assert!(why.contains("without its last writes"), "{why}");
    // Neither `resume` nor `undo` lets clients write on the older data.
    assert!(run(&set, CHECK).unwrap().starts_with("warning: "));
    run(&set, "continue-writes").unwrap();
    assert!(set.pods[0].sh(WRITE).starts_with("NOREPLICAS"));

    let kept = set.pods[0].sh("echo /data/kubectl-stateful.not-loaded.*");
    let (_, run_id) = kept.rsplit_once('.').unwrap();
    let words = ["load-last-writes", run_id].map(str::to_owned);
    set.pods[0].stop_server("TERM");
    repair(&set, set.engine.stopped_repair(&words)).unwrap();
    let again = repair(&set, set.engine.stopped_repair(&words)).unwrap_err();
    assert!(again.contains("loaded before"), "{again}");

    restart(&mut set);
    assert_eq!(redis_cli(&set, 0, "-n 9 GET other"), "database");
    assert_eq!(set.pods[0].sh(WRITE), "OK");
    eventually("the write on a replica", || {
        let found = redis_cli(&set, 1, "GET last");
        (found == "write").then_some(()).ok_or(found)
    });
}

#[test]
fn a_candidate_saves_once_and_an_undo_restores_its_shutdown() {
    let set = start("");
    let before = settings(&set);
    run(&set, "count-keys").unwrap();
    assert_eq!(run(&set, "save-candidate required").unwrap(), "");
    assert!(settings(&set).contains("nosave force"));
    run(&set, "drop-spare").unwrap();
    assert_eq!(settings(&set), before);
    assert_eq!(set.pods[0].sh("ls /data"), "dump.rdb\nredis.conf");
}

#[test]
fn sentinels_see_no_failure_during_a_save_and_the_fence_leaves_the_file() {
    let mut set = start_with_data(&WITH_SENTINEL);
    // The three keys take longer than the sentinels wait for a reply.
    redis_cli(&set, 0, "CONFIG SET rdb-key-save-delay 2500000");
    assert_eq!(
        run(&set, "save-before-stop required sentinels").unwrap(),
        ""
    );
    let log = set.pods[0].sh("cat /log");
    assert!(!log.contains("+sdown master"), "{log}");

    // A sentinel sends this in a failover.
    redis_cli(&set, 0, "CONFIG SET rdb-key-save-delay 0");
    redis_cli(&set, 0, "CONFIG REWRITE");
    let is_fenced = |set: &StatefulSet| {
        let file = set.pods[0].sh("cat /data/redis.conf");
        assert!(!file.contains("nosave"), "{file}");
        file.contains("min-replicas-to-write 10000")
    };
    assert!(is_fenced(&set));
    set.pods[0].sh("sed -i /^loadmodule/d /data/redis.conf");
    set.restart(0);
    run(&set, "unfence 0").unwrap();
    assert!(!is_fenced(&set));
}
