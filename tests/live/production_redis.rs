//! Redis and Valkey as they are configured and used in production: after every job it is the same
//! database.

use crate::migrate::migrate_member;
use crate::support::{
    Dialect, Job, MAY_CRASH, Method, Namespace, Oracle, Running, Single, TWO_MEMBERS, edited,
    eventually, proves, workload,
};

const WITHOUT_CONFIG: (&str, &str) = (
    "'appendonly yes'",
    "'appendonly yes' 'rename-command CONFIG \"\"'",
);

/// Starts a master and one replica.
fn start<'n>(namespace: &'n Namespace, changes: &[(&str, &str)]) -> Oracle<'n> {
    let manifest = edited(&workload("redis"), changes);
    namespace.start(&edited(&manifest, &[TWO_MEMBERS]), "redis", 2);
    Oracle::begin(namespace, Dialect::REDIS, "redis-rw")
}

fn users_and_settings_follow_the_master(image: &str) {
    let namespace = Namespace::new("redis-configured");
    let oracle = start(&namespace, &[("library/redis:7", image)]);
    oracle.query("redis-0", "CONFIG REWRITE");
    let mut screens = namespace.stateful(&["status", "redis", "-o", "wide"]).ok();
    for name in ["maxmemory-policy", "auditor_1"] {
        assert!(screens.contains(name), "{name}: {screens}");
    }
    screens += &namespace.switch_over("redis", Method::Exchange).combined();
    oracle.assert_same("an exchange");

    // From here on, the changes exist only in memory.
    oracle.configure_primary();
    screens += &namespace.job("restart redis-0").combined();
    oracle.assert_same("a restart in place");
    oracle.configure_primary();
    screens += &namespace.switch_over("redis", Method::Service).combined();
    oracle.assert_same("a switchover");

    // The hashes in an ACL have no salt, so they reveal weak passwords.
    let hash = oracle.sh("printf %s $USER_PASSWORD | sha256sum | cut -c 1-64");
    assert!(!screens.contains(&hash), "{screens}");
    assert!(!namespace.field("configmap", "{.items}").contains(&hash));
}

#[test]
fn users_and_settings_of_redis_follow_the_master() {
    users_and_settings_follow_the_master("library/redis:7");
}

#[test]
fn users_and_settings_of_valkey_follow_the_master() {
    users_and_settings_follow_the_master("valkey/valkey:8");
}

#[test]
fn a_switchover_during_a_rewrite_of_the_aof_loses_no_key() {
    let namespace = Namespace::new("redis-rewriting");
    // A rewrite takes 20 s, as with much more data.
    let slow = (
        "'appendonly yes'",
        "'appendonly yes' 'rdb-key-save-delay 10000'",
    );
    let oracle = start(&namespace, &[slow]);
    let fill = "for n = 1, 2000 do redis.call('SET', 'bulk:' .. n, string.rep(n, 5000)) end";
    oracle.query("redis-0", &format!("EVAL \"{fill}\" 0"));
    // The traffic of the oracle adds keys of its own.
    let count = r#"EVAL "return #redis.call('KEYS', 'bulk:*')" 0"#;

    for (method, master) in [(Method::Exchange, "redis-0"), (Method::Service, "redis-1")] {
        for pod in ["redis-0", "redis-1"] {
            // It is refused if the server has begun one by itself.
            oracle.sh(&format!(
                "rewrites() {{ cli {pod}.redis BGREWRITEAOF; cli {pod}.redis INFO persistence | \
                 grep aof_rewrite_in_progress:1; }}; wait_until rewrites"
            ));
        }
        namespace.switch_over("redis", method);
        assert_eq!(oracle.query(master, count), "2000");
        oracle.assert_same(&format!("{method:?}"));
    }
}

/// As in the chart of the Valkey project, an init container writes the configuration at each start.
const HASHED_PASSWORD: [(&str, &str); 4] = [
    ("keeps-role: \"true\"", "keeps-role: \"false\""),
    (
        "command: [sh, /scripts/start.sh]",
        "command: [redis-server, /data/redis.conf]",
    ),
    ("name: REDIS_PASSWORD", "name: UNUSED"),
    (
        "      containers:",
        r#"      initContainers:
      - name: configure
        image: docker.io/library/redis:7
        env: [{name: SECRET, valueFrom: {secretKeyRef: {name: redis, key: password}}}]
        resources: {requests: {cpu: 20m, memory: 32Mi}}
        volumeMounts: [{name: data, mountPath: /data}]
        command:
        - bash
        - -ec
        - |
          echo "user default on #`printf %s $SECRET | sha256sum | head -c 64` ~* &* +@all" >acl
          exec >redis.conf
          printf '%s\n' 'aclfile /data/acl' 'appendonly yes' 'repl-diskless-sync-delay 0'
          [ $HOSTNAME != redis-0 ] || exit 0
          printf '%s\n' 'replicaof redis-0.redis 6379' "masterauth $SECRET"
      containers:"#,
    ),
];

#[test]
fn a_master_with_only_a_hash_gets_the_password_of_its_replica() {
    let namespace = Namespace::new("redis-hashed");
    namespace.start(&edited(&workload("redis"), &HASHED_PASSWORD), "redis", 3);
    let oracle = Oracle::begin(&namespace, Dialect::REDIS, "redis-rw");
    let promote = ["promote", "redis-1", "--yes"];
    let mut running = Running::begin_until(&namespace, &promote, "the volumes of redis-1: done");
    running.try_signal("-KILL");
    namespace.record(&running.end().stderr);
    namespace.job("resume redis");
    oracle.assert_same("an exchange that is resumed while both members are down");
    namespace.job("restart redis");
    oracle.assert_same("a restart");
}

#[test]
fn every_job_works_without_the_command_config() {
    let namespace = Namespace::new("redis-hardened");
    let oracle = start(&namespace, &[WITHOUT_CONFIG, MAY_CRASH]);
    namespace.switch_over("redis", Method::Exchange);
    oracle.assert_announced(Job::Planned, "an exchange");
    namespace.job("restart redis");
    proves(migrate_member(&namespace, "redis-1", &[]));
    namespace.job("cleanup redis");
    oracle.assert_announced(Job::Planned, "a restart and a migration");

    // The plugin chooses the method: without CONFIG, a role may not last.
    namespace.use_method("redis", Method::Service);
    namespace.job("promote redis --to 1");
    oracle.assert_announced(Job::Planned, "a switchover");

    namespace.crash(&namespace.write_target("redis"), "redis-server");
    let failover = namespace.job("promote redis --failover --accept-loss any");
    namespace.rebuild_if_printed(&failover);
    oracle.assert_announced(Job::Failover, "a failover");
}

#[test]
fn a_rewritten_file_outside_the_pvc_loses_no_key() {
    let namespace = Namespace::new("redis-rewritten");
    let changes = [
        TWO_MEMBERS,
        ("'appendonly yes'", "'appendonly no'"),
        ("redis.conf", "/tmp/redis.conf"),
        // Without its file, each start sets the role again.
        ("keeps-role: \"true\"", "keeps-role: \"false\""),
    ];
    namespace.start(&edited(&workload("redis"), &changes), "redis", 2);
    let send = |words: &str| {
        let line = format!("--no-auth-warning -a $REDIS_PASSWORD {words}");
        cli(&namespace, "redis-0", &line)
    };
    send("CONFIG SET appendonly yes save ''");
    send("CONFIG REWRITE");
    send("SET key kept");
    namespace.job("restart redis-0 --allow downtime");
    assert!(send("ROLE").starts_with("master"), "it restarts in place");
    assert_eq!(send("GET key"), "kept");
}

#[test]
fn appendonly_from_an_edited_start_script_loses_no_key() {
    let namespace = Namespace::new("redis-appendonly");
    let changes = [TWO_MEMBERS, ("'appendonly yes'", "'appendonly no'")];
    let manifest = edited(&workload("redis"), &changes);
    namespace.start(&manifest, "redis", 2);
    let send = |words: &str| {
        let line = format!("--no-auth-warning -a $REDIS_PASSWORD {words}");
        cli(&namespace, "redis-0", &line)
    };
    send("SET key kept");
    let argument = ("--requirepass", "--appendonly yes --requirepass");
    namespace.start(&edited(&manifest, &[argument]), "redis", 2);
    namespace.job("restart redis-0 --allow downtime");
    assert!(send("CONFIG GET appendonly").ends_with("yes"));
    assert_eq!(send("GET key"), "kept");
}

#[test]
fn appendonly_from_an_edited_variable_loses_no_key() {
    let namespace = Namespace::new("redis-variable");
    let settings = "
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data: {APPENDONLY: 'yes'}
---";
    let database = Single::REDIS;
    let arguments = "args: [--save, '', --appendonly, $(APPENDONLY)]
        envFrom: [{configMapRef: {name: db}}]";
    let manifest = edited(&database.manifest(), &[("args: []", arguments)]);
    database.start(&namespace, &format!("{settings}{manifest}"));

    namespace.patch("configmap/db", r#"{"data": {"APPENDONLY": "no"}}"#);
    namespace.job("restart db-0 --allow downtime");
    assert!(cli(&namespace, "db-0", "CONFIG GET appendonly").ends_with("no"));
    database.assert_serves(&namespace, "");
}

fn cli(namespace: &Namespace, pod: &str, words: &str) -> String {
    let output = namespace
        .exec(pod, &["sh", "-c", &format!("redis-cli -e {words}")])
        .ok();
    output.trim().to_owned()
}

/// Proves that cache-0 accepts a write, and that cache-1 gets it and has all earlier ones.
#[track_caller]
fn assert_counts_to(namespace: &Namespace, expected: &str) {
    assert_eq!(cli(namespace, "cache-0", "INCR counter"), expected);
    eventually("the write on the replica", || {
        let found = namespace
            .exec("cache-1", &["redis-cli", "GET", "counter"])
            .combined();
        if found.trim() == expected {
            Ok(())
        } else {
            Err(found)
        }
    });
}

#[test]
fn a_cache_without_pvcs_gets_its_master_back_and_loses_its_keys_only_as_announced() {
    let namespace = Namespace::new("redis-cache");
    namespace.start(&workload("redis-cache"), "cache", 2);
    assert_counts_to(&namespace, "1");
    namespace.job("restart cache-1");
    assert_counts_to(&namespace, "2");
    proves("a replica that resyncs needs no override");

    for (line, count) in [
        ("promote cache --to cache-0", "3"),
        ("promote cache --failover --accept-loss any", "4"),
    ] {
        // A sentinel sends this to a server that it knows both by name and by address.
        let address = namespace.field("pod/cache-0", "{.status.podIP}");
        cli(&namespace, "cache-0", &format!("REPLICAOF {address} 6379"));
        namespace.job_with_fixes(line);
        assert_counts_to(&namespace, count);
    }
    proves("the screens lead from a database without a master to one with all keys");

    namespace.refuses(&["restart", "cache", "--dry-run"], &["data-loss"]);
    let screen = namespace.job("restart cache --allow data-loss").combined();
    let data = screen
        .lines()
        .find(|line| line.starts_with("  data "))
        .expect("the line `data`");
    assert!(data.contains("all ") && !data.contains("kept"), "{data}");
    assert_counts_to(&namespace, "1");
}

#[test]
fn a_server_behind_a_shell_saves_its_last_writes_in_a_restart() {
    let namespace = Namespace::new("redis-behind-shell");
    let database = Single::REDIS;
    let shell = "command: [sh, -c, 'redis-server --dir /data --protected-mode no; true']";
    database.start(
        &namespace,
        &edited(&database.manifest(), &[("args: []", shell)]),
    );
    let count = "(until [ -e /tmp/end ]; do redis-cli -e -h db INCR n >>/tmp/counted; \
                 sleep 0.2; done; rm /tmp/end) >/dev/null 2>&1 & sleep 10";
    namespace.exec("client", &["sh", "-c", count]).ok();

    let screen = namespace.job("restart db").combined();
    assert!(!screen.contains("warning"), "{screen}");
    database.assert_serves(&namespace, "");
    let end =
        "sleep 1; touch /tmp/end; while [ -e /tmp/end ]; do sleep 0.2; done; cat /tmp/counted";
    let counted = namespace.exec("client", &["sh", "-c", end]).ok();
    let numbers: Vec<u64> = counted.lines().filter_map(|n| n.parse().ok()).collect();
    assert!(
        numbers.len() > 10 && numbers.is_sorted_by(|a, b| a < b),
        "{numbers:?}"
    );
}
