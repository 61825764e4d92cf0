//! `promote --failover` of Redis and Valkey: the most advanced replica is promoted, and the old
//! master rejoins as a replica.

use crate::failover::freeze;
use crate::redis::{healthy, redis_cli};
use crate::support::{Namespace, Node, eventually, print_screen, proves, row, rows, workload};

/// Repeats `promote --failover` until it ends with this exit code and these messages: a busy
/// machine may cause other refusals at first.
#[track_caller]
fn assert_exits(
    namespace: &Namespace,
    set: &str,
    arguments: &[&str],
    code: i32,
    expected: &[&str],
) -> String {
    eventually(&expected.join(", "), || {
        let result = namespace.stateful(&[&["promote", set, "--failover"], arguments].concat());
        let output = result.combined().replace('\n', " ");
        let matches = result.code == code && expected.iter().all(|word| output.contains(word));
        if matches {
            Ok(result.combined())
        } else {
            Err(result.combined())
        }
    })
}

/// Waits until redis-1 is the master of the other two.
#[track_caller]
fn wait_for_master(namespace: &Namespace, what: &str) {
    namespace.until("redis", what, |report| {
        report["head"]["ready"] == 3
            && report["head"]["primaries"]["value"] == serde_json::json!(["redis-1"])
            && ["redis-0", "redis-2"]
                .iter()
                .all(|pod| row(report, pod)["lag"]["bytes"]["value"].is_u64())
    });
}

#[test]
fn an_unresponsive_redis_master_rejoins_as_a_replica() {
    let namespace = Namespace::new("redis-over");
    namespace.start(&workload("redis"), "redis", 3);
    let report = namespace.until("redis", "a master and two replicas", healthy("redis"));
    let node = Node::new(row(&report, "redis-0")["node"].as_str().expect("node"));
    let failover = ["promote", "redis", "--failover"];
    namespace.refuses(
        &failover,
        &["redis-0 is the primary, and responds", "without --failover"],
    );
    redis_cli(&namespace, "redis-0", "SET kept 1");
    assert_eq!(redis_cli(&namespace, "redis-0", "WAIT 2 5000"), "2");
    // redis-1 gets one write more than redis-2, and no replica gets the last one. With a wrong
    // password a replica cannot connect again.
    for (pod, key) in [("redis-2", "copied"), ("redis-1", "lost")] {
        redis_cli(&namespace, pod, "CONFIG SET masterauth wrong");
        redis_cli(&namespace, "redis-0", "CLIENT KILL TYPE replica");
        let others = if pod == "redis-2" { "1" } else { "0" };
        eventually("the remaining replicas", || {
            let output = redis_cli(&namespace, "redis-0", "INFO replication");
            let online = output.matches("state=online").count().to_string();
            if online == others {
                Ok(())
            } else {
                Err(output)
            }
        });
        redis_cli(&namespace, "redis-0", &format!("SET {key} 1"));
        assert_eq!(
            redis_cli(&namespace, "redis-0", &format!("WAIT {others} 5000")),
            others
        );
    }
    freeze(&namespace, "redis-0", |name, _| name == "redis-server");
    for pod in ["redis-1", "redis-2"] {
        redis_cli(&namespace, pod, "CONFIG SET masterauth not-a-secret");
    }
    let expected = [
        "failover from redis-0 to redis-1",
        "its size is unknown",
        "redis-1 has replicated up to offset",
        "lost its connection",
    ];
    let dry = assert_exits(&namespace, "redis", &["--dry-run"], 0, &expected);
    print_screen(&dry);
    assert_exits(
        &namespace,
        "redis",
        &["--to", "2", "--dry-run"],
        4,
        &["redis-2 is at replication offset", "--to redis-1"],
    );
    assert_exits(
        &namespace,
        "redis",
        &["--yes"],
        4,
        &[
            "the last replication offset of redis-0 is unknown",
            "--accept-loss any",
        ],
    );
    proves(
        "unreplicated data of unknown size must be accepted, and a failover to a replica with less \
         data is refused",
    );

    let done = namespace.changes(&[&failover[..], &["--yes", "--accept-loss", "any"]].concat());
    assert!(
        done.combined().contains("failover redis-0 -> redis-1 done"),
        "{done:?}"
    );
    assert!(!done.combined().contains("not-a-secret"), "{done:?}");
    wait_for_master(&namespace, "both replicate from redis-1");
    assert_eq!(
        namespace.field(
            "service/redis-rw",
            "{.spec.selector['statefulset.kubernetes.io/pod-name']}"
        ),
        "redis-1"
    );
    node.assert_schedulable();
    redis_cli(&namespace, "redis-1", "SET after 1");
    assert_eq!(redis_cli(&namespace, "redis-1", "WAIT 2 5000"), "2");
    for pod in ["redis-0", "redis-1", "redis-2"] {
        assert_eq!(
            redis_cli(&namespace, pod, "EXISTS kept copied after"),
            "3",
            "{pod}"
        );
        assert_eq!(redis_cli(&namespace, pod, "EXISTS lost"), "0", "{pod}");
    }
    namespace.recreate(&["redis-0", "redis-1"]);
    wait_for_master(&namespace, "the same roles after restarts");
    proves(
        "redis-1 is the master with all replicated data, redis-2 and redis-0 are its replicas, \
         also after restarts",
    );
}

#[test]
fn a_redis_master_without_a_persistent_configuration_becomes_a_replica_when_it_responds() {
    let namespace = Namespace::new("redis-turn");
    namespace.start(
        &workload("redis").replace("redis.conf", "/tmp/redis.conf"),
        "redis",
        3,
    );
    let report = namespace.until("redis", "a master and two replicas", healthy("redis"));
    let node = Node::new(row(&report, "redis-0")["node"].as_str().expect("node"));
    redis_cli(&namespace, "redis-0", "SET kept 1");
    assert_eq!(redis_cli(&namespace, "redis-0", "WAIT 2 5000"), "2");
    for pod in ["redis-0", "redis-1", "redis-2"] {
        redis_cli(
            &namespace,
            pod,
            "CONFIG SET repl-ping-replica-period 1 repl-timeout 20",
        );
    }
    freeze(&namespace, "redis-0", |name, _| name == "redis-server");
    assert_exits(
        &namespace,
        "redis",
        &["--dry-run"],
        4,
        &[
            "redis-1 is still connected to redis-0",
            "wait for repl-timeout",
        ],
    );
    proves("no failover while a replica is connected to the master");
    assert_exits(
        &namespace,
        "redis",
        &["--dry-run"],
        0,
        &["it restarts as a master, and becomes a replica of redis-1"],
    );
    let done = namespace.changes(&[
        "promote",
        "redis",
        "--failover",
        "--to",
        "1",
        "--yes",
        "--accept-loss",
        "any",
    ]);
    let step = "make redis-0 replicate from redis-1 as soon as it responds: done";
    assert!(done.combined().contains(step), "{done:?}");
    wait_for_master(&namespace, "both replicate from redis-1");
    for pod in ["redis-0", "redis-1", "redis-2"] {
        assert_eq!(redis_cli(&namespace, pod, "EXISTS kept"), "1", "{pod}");
    }
    node.assert_schedulable();
    proves("redis-0 comes back as a master, and is made a replica");
}

#[test]
fn a_failover_works_when_too_few_sentinels_agree() {
    let namespace = Namespace::new("sentinel-over");
    namespace.start(&workload("redis-sentinel"), "node", 3);
    namespace.until(
        "node",
        "a master, two replicas and three sentinels",
        |report| {
            healthy("node")(report)
                && report["head"]["cluster"] == "3 sentinels for mymaster, quorum 2"
        },
    );
    let nodes = ["node-0", "node-1", "node-2"];
    for pod in nodes {
        let quorum = ["SENTINEL", "SET", "mymaster", "quorum", "4"];
        namespace
            .exec_in(
                pod,
                "sentinel",
                &[&["redis-cli", "-p", "26379"], &quorum[..]].concat(),
            )
            .ok();
        redis_cli(
            &namespace,
            pod,
            "CONFIG SET repl-ping-replica-period 1 repl-timeout 10",
        );
    }
    redis_cli(&namespace, "node-0", "SET kept 1");
    assert_eq!(redis_cli(&namespace, "node-0", "WAIT 2 5000"), "2");
    freeze(&namespace, "node-0", |name, line| {
        name == "redis-server" && !line.contains("sentinel")
    });
    assert_exits(
        &namespace,
        "node",
        &["--to", "1", "--dry-run"],
        0,
        &["failover from node-0 to node-1", "(SENTINEL FAILOVER)"],
    );
    let done = namespace.changes(&[
        "promote",
        "node",
        "--failover",
        "--to",
        "1",
        "--yes",
        "--accept-loss",
        "any",
    ]);
    assert!(
        done.combined().contains("failover node-0 -> node-1 done"),
        "{done:?}"
    );
    assert!(!done.combined().contains("not-a-secret"), "{done:?}");
    namespace.until("node", "both replicate from node-1", |report| {
        report["head"]["ready"] == 3
            && report["head"]["primaries"]["value"] == serde_json::json!(["node-1"])
            && ["node-0", "node-2"]
                .iter()
                .all(|pod| row(report, pod)["lag"]["bytes"]["value"].is_u64())
    });
    assert!(redis_cli(&namespace, "node-1", "CONFIG GET replica-priority").ends_with("100"));
    for pod in nodes {
        assert_eq!(redis_cli(&namespace, pod, "EXISTS kept"), "1", "{pod}");
    }
    proves(
        "sentinels without a quorum do nothing; one of them promotes node-1 on request, and node-0 \
         rejoins as a replica",
    );
}

#[test]
fn a_failover_works_when_the_cluster_does_not_promote_a_replica() {
    let namespace = Namespace::new("shard-over");
    namespace.start(&workload("redis-cluster"), "shard", 6);
    namespace
        .exec("shard-0", &["sh", "/scripts/create.sh"])
        .ok();
    let follows = |row: &&serde_json::Value| {
        row["role"]["value"] == "replica" && row["lag"]["bytes"]["value"].is_u64()
    };
    let is_complete = |report: &serde_json::Value| {
        rows(report).len() == 6 && rows(report).iter().filter(follows).count() == 3
    };
    let report = namespace.until("shard", "three masters with a replica each", is_complete);
    let of = |share: &str| {
        let replica = rows(&report)
            .iter()
            .find(|row| row["share"] == share)
            .expect("a replica");
        replica["pod"].as_str().expect("a name").to_owned()
    };
    let (second, other) = (of("replica of shard-0"), of("replica of shard-1"));
    let valkey = |pod: &str, words: &[&str]| {
        namespace
            .exec(pod, &[&["valkey-cli"], words].concat())
            .ok()
            .trim_end()
            .to_owned()
    };
    valkey(
        &second,
        &[
            "CONFIG",
            "SET",
            "cluster-replica-no-failover",
            "yes",
            "repl-timeout",
            "10",
        ],
    );
    valkey(
        "shard-0",
        &["CONFIG", "SET", "repl-ping-replica-period", "1"],
    );
    // The key's slot, 5061, belongs to shard-0.
    // Each node must first learn that every slot has a master.
    eventually("a cluster that accepts writes", || {
        let output = valkey("shard-0", &["SET", "{bar}", "kept"]);
        if output == "OK" { Ok(()) } else { Err(output) }
    });
    // WAIT covers only the writes of its own connection.
    eventually("the key on the replica", || {
        let keys = valkey(&second, &["DBSIZE"]);
        if keys == "1" { Ok(()) } else { Err(keys) }
    });
    freeze(&namespace, "shard-0", |name, _| name == "valkey-server");
    let words = ["failover from shard-0 to", "(CLUSTER FAILOVER FORCE)"];
    assert_exits(
        &namespace,
        "shard",
        &["--to", &second, "--dry-run"],
        0,
        &words,
    );
    assert_exits(
        &namespace,
        "shard",
        &["--to", &other, "--dry-run"],
        4,
        &["is a replica of shard-1, which is not failing"],
    );
    let done = namespace.changes(&[
        "promote",
        "shard",
        "--failover",
        "--to",
        &second,
        "--yes",
        "--accept-loss",
        "any",
    ]);
    assert!(
        done.combined()
            .contains(&format!("failover shard-0 -> {second} done")),
        "{done:?}"
    );
    namespace.until("shard", "shard-0 is back as a replica", |report| {
        is_complete(report) && row(report, "shard-0")["share"] == format!("replica of {second}")
    });
    assert_eq!(valkey("shard-1", &["-c", "GET", "{bar}"]), "kept");
    proves(
        "the replica is promoted once most masters vote for it, and shard-0 rejoins as its replica",
    );
}
