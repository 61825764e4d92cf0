//! A Redis Cluster on Valkey: status, switchovers and scale-down.

use serde_json::Value;

use crate::migrate::{migrate_member, node_of};
use crate::redis::{Writers, follows};
use crate::restart::restart;
use crate::support::{Namespace, Node, Running, codes, edited, proves, row, rows, short, workload};

/// The slot of the key, 5061, belongs to shard-0.
const WRITERS: Writers = Writers {
    container: "valkey",
    client: "valkey-cli",
    key: "{bar}",
};

const WITH_PASSWORD: [(&str, &str); 2] = [
    (
        "args: [",
        "args: [--requirepass, secret, --masterauth, secret, ",
    ),
    (
        "env:",
        "env:\n        - {name: REDISCLI_AUTH, value: secret}",
    ),
];

fn valkey(namespace: &Namespace, pod: &str, words: &[&str]) -> String {
    namespace
        .exec(pod, &[&["valkey-cli"], words].concat())
        .ok()
        .trim_end()
        .to_owned()
}

/// Whether the first three nodes are masters with a replica each.
fn is_healthy(report: &Value) -> bool {
    let roles: Vec<&str> = rows(report)
        .iter()
        .filter_map(|row| row["role"]["value"].as_str())
        .collect();
    roles == ["peer", "peer", "peer", "replica", "replica", "replica"]
        && rows(report)[3..].iter().all(follows)
        // The scheduler does not know which pods will form a shard.
        && codes(report).iter().all(|code| *code == "node-shared")
}

#[test]
fn switchovers_and_scale_down_of_a_redis_cluster_lose_no_data() {
    let namespace = Namespace::new("shard");
    namespace.start(&workload("redis-cluster"), "shard", 6);
    let report = namespace.until("shard", "six standalone nodes", |report| {
        report["head"]["ready"] == 6
            && rows(report)
                .iter()
                .all(|row| row["role"]["value"] == "detached")
    });
    assert!(
        codes(&report).contains(&"member-not-serving"),
        "{}",
        short(&report)
    );
    namespace
        .exec("shard-0", &["sh", "/scripts/create.sh"])
        .ok();
    let report = namespace.until("shard", "three masters with a replica each", is_healthy);
    assert_eq!(report["head"]["engine"]["title"], "Valkey");
    assert_eq!(
        report["head"]["cluster"],
        "cluster ok, 3 masters and 3 replicas, all slots served"
    );
    // It would be rejected without a candidate.
    assert!(!report.to_string().contains("stateful promote shard "));
    namespace.screen("shard");
    proves("a Redis Cluster is shown correctly, before and after its creation");
    switches_over(&namespace, &report);
    let plan = namespace.job("restart shard-0 --dry-run").combined();
    assert!(plan.contains("a shard with one replica has none"), "{plan}");
    restart(&namespace, "shard", &["shard-0"]);
    namespace.changes(&["promote", "shard", "--to", "shard-0", "--yes"]);
    a_master_is_migrated(&namespace);
    a_replica_is_moved_away_from_its_master_as_printed(&namespace);
    a_replica_is_removed_and_added_again(&namespace);
}

#[test]
fn a_running_replica_is_rebuilt_in_a_cluster_with_a_password() {
    let namespace = Namespace::new("shard-rebuild");
    namespace.start(
        &edited(&workload("redis-cluster"), &WITH_PASSWORD),
        "shard",
        6,
    );
    let create = "sh /scripts/create.sh && sleep 3 && seq -f 'SET key%g value' 30 | valkey-cli -c";
    namespace.exec("shard-0", &["sh", "-c", create]).ok();
    let before = namespace.until("shard", "three masters with a replica each", is_healthy);
    let keys = valkey(&namespace, "shard-5", &["DBSIZE"]);
    assert_ne!(keys, "0");

    namespace.job("rebuild shard-5");
    namespace.job("cleanup shard");
    let after = namespace.until("shard", "three masters with a replica each", is_healthy);
    assert_eq!(
        row(&after, "shard-5")["share"],
        row(&before, "shard-5")["share"]
    );
    assert_eq!(valkey(&namespace, "shard-5", &["DBSIZE"]), keys);
    let state = valkey(&namespace, "shard-0", &["CLUSTER", "INFO"]);
    assert!(state.contains("cluster_known_nodes:6"), "{state}");
}

fn switches_over(namespace: &Namespace, report: &Value) {
    let replica = rows(report)
        .iter()
        .find(|row| row["share"] == "replica of shard-0")
        .expect("a replica of shard-0");
    let second = replica["pod"].as_str().expect("a name");
    let loops = WRITERS.begin(
        namespace,
        "shard-1",
        "-c -h 127.0.0.1",
        &["shard-0", second],
    );
    let unnamed = namespace.stateful(&["promote", "shard", "--yes"]);
    assert!(
        unnamed.code == 2 && unnamed.stderr.contains("with --to: shard-"),
        "{unnamed:?}"
    );
    let until_follows = |replica: &str, master: &str| {
        let share = format!("replica of {master}");
        namespace.until("shard", &format!("{replica} as a {share}"), |report| {
            row(report, replica)["share"] == share
                && rows(report).iter().filter(|row| follows(row)).count() == 3
        });
    };
    namespace.changes(&[
        "promote",
        "shard",
        "--to",
        second,
        "--expected-primary",
        "shard-0",
        "--yes",
    ]);
    loops.until_written(20);
    until_follows("shard-0", second);
    namespace.changes(&["undo", "shard", "--yes"]);
    loops.until_written(20);
    until_follows(second, "shard-0");
    let safe = loops.end_without_loss(second, &["shard-0"], &|pod| WRITERS.read(namespace, pod));
    proves(format!("shard-0 -> {second}, and back with undo: {safe}"));
}

fn a_master_is_migrated(namespace: &Namespace) {
    namespace.until("shard", "shard-0 as a master", is_healthy);
    let id = valkey(namespace, "shard-0", &["CLUSTER", "MYID"]);
    // Unlike `migrate`, `rebuild` does not switch over.
    let refused = namespace.stateful(&["rebuild", "shard-0", "--yes"]);
    assert_eq!(refused.code, 4, "{refused:?}");
    namespace.job(
        &namespace
            .printed(&refused.stderr, "promote")
            .expect("a fix"),
    );

    let loops = WRITERS.begin(namespace, "shard-1", "-c -h 127.0.0.1", &["shard-0"]);
    let done = migrate_member(namespace, "shard-0", &[]);
    assert!(valkey(namespace, "shard-0", &["ROLE"]).starts_with("slave"));
    loops.until_written(20);

    namespace.job("cleanup shard");
    namespace.job("promote shard --to shard-0");
    namespace.until("shard", "shard-0 as a master again", is_healthy);
    assert_eq!(valkey(namespace, "shard-0", &["CLUSTER", "MYID"]), id);
    let safe = loops.end_without_loss("shard-0", &["shard-0"], &|pod| WRITERS.read(namespace, pod));
    proves(format!("{done}; {safe}"));
}

/// The suggested migration of a replica that is on the node of its master.
fn separation(report: &Value) -> Option<&str> {
    let mut findings = report["findings"].as_array()?.iter();
    let found = findings.find(|found| found["why"].to_string().contains("costs every copy"))?;
    found["options"][0]["command"].as_str()
}

fn a_replica_is_moved_away_from_its_master_as_printed(namespace: &Namespace) {
    let settled = || {
        namespace.job("cleanup shard");
        namespace.until("shard", "three masters with a replica each", is_healthy)
    };
    let report = settled();
    if separation(&report).is_none() {
        let mut replicas = rows(&report).iter();
        let replica = replicas.find(|row| row["share"] == "replica of shard-0");
        let replica = replica.and_then(|row| row["pod"].as_str());
        let node = node_of(&report, "shard-0");
        migrate_member(
            namespace,
            replica.expect("a replica"),
            &["--to", &node, "--allow", "redundancy"],
        );
    }

    let mut migrations = 0;
    while let Some(command) = separation(&settled()) {
        assert!(migrations < 3, "each shard needs at most one: {command}");
        let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
        let _uncordoned = nodes.each_ref().map(Node::uncordoned_at_end);
        namespace.job(&namespace.printed(command, "migrate").expect("a migration"));
        migrations += 1;
    }
    assert_ne!(migrations, 0);
    proves("the printed migrations separate each replica from its master");
}

fn a_replica_is_removed_and_added_again(namespace: &Namespace) {
    namespace
        .exec(
            "shard-0",
            &["sh", "-c", "seq -f 'SET key%g value' 30 | valkey-cli -c"],
        )
        .ok();
    let keys = || ["shard-0", "shard-1", "shard-2"].map(|pod| valkey(namespace, pod, &["DBSIZE"]));
    let before = keys();
    namespace.refuses(
        &["scale-down", "shard", "--replicas", "5"],
        &["would have no replica"],
    );
    namespace.changes(&[
        "scale-down",
        "shard",
        "--replicas",
        "5",
        "--allow",
        "redundancy",
        "--yes",
    ]);
    for pod in ["shard-0", "shard-1", "shard-2", "shard-3", "shard-4"] {
        assert!(
            valkey(namespace, pod, &["CLUSTER", "INFO"]).contains("cluster_known_nodes:5"),
            "{pod}"
        );
    }
    let report = namespace.until_found("shard", "single-copy");
    assert_eq!(keys(), before, "{}", short(&report));
    proves("6 -> 5: no node lists the replica any more");

    namespace.changes(&["undo", "shard", "--yes"]);
    namespace.until(
        "shard",
        "three masters with a replica each again",
        is_healthy,
    );
    proves("undo adds the replica to the cluster again, with the same master");
}

/// Four shards with a password, of which the last two ordinals are one.
#[test]
fn the_slots_of_a_removed_or_added_shard_are_spread_evenly() {
    let namespace = Namespace::new("shard-spread");
    let changes = [&WITH_PASSWORD[..], &[("replicas: 6", "replicas: 8")]].concat();
    namespace.start(&edited(&workload("redis-cluster"), &changes), "shard", 8);
    let shell = |script: &str| namespace.exec("shard-0", &["sh", "-ec", script]).ok();
    shell(
        r#"sh /scripts/create.sh
        at() { echo "$(getent hosts shard-$1.shard | cut -d ' ' -f 1):6379"; }
        agree() { until valkey-cli --cluster check $(at 0); do sleep 1; done; }
        valkey-cli --cluster add-node $(at 6) $(at 0); sleep 3; agree
        master=$(valkey-cli -h shard-6.shard CLUSTER MYID)
        valkey-cli --cluster add-node $(at 7) $(at 0) --cluster-replica --cluster-master-id $master
        sleep 3; agree
        valkey-cli --cluster reshard $(at 0) --cluster-from all --cluster-to $master \
            --cluster-slots 1500 --cluster-yes >/dev/null; agree
        seq 3000 | sed 's/.*/SET key& &/' | valkey-cli -c >/dev/null"#,
    );
    namespace.until("shard", "four masters with a replica each", |report| {
        rows(report).iter().filter(|row| follows(row)).count() == 4
    });

    let arguments = ["scale-down", "shard", "--replicas", "6", "--yes"];
    let mut running = Running::begin(&namespace, &arguments);
    running.wait_for_output("slots are left");
    running.signal("-KILL");
    running.end();
    namespace.changes(&["resume", "shard", "--yes", "--take-over"]);

    let assert_shards = |masters: u32| {
        let values = shell("seq 3000 | sed 's/.*/GET key&/' | valkey-cli -c | grep -c '^[0-9]'");
        assert_eq!(values.trim(), "3000");
        let check = shell("valkey-cli --cluster check 127.0.0.1:6379");
        let shards = check.lines().filter_map(|line| {
            let (slots, replicas) = line.split_once(" keys | ")?.1.split_once(" slots | ")?;
            Some((slots.parse::<u32>().ok()?, replicas))
        });
        let even = shards.filter(|(slots, replicas)| {
            slots.abs_diff(16384 / masters) <= 2 && replicas.starts_with("1 ")
        });
        assert_eq!(even.count(), masters as usize, "{check}");
        let known = format!("known_nodes:{}", 2 * masters);
        assert!(valkey(&namespace, "shard-0", &["CLUSTER", "INFO"]).contains(&known));
    };
    assert_shards(3);

    // The own line of a node then still has the address of its earlier pod.
    namespace.recreate(&["shard-0"]);
    namespace.changes(&["status", "shard", "--wait"]);
    // The cluster bans a forgotten node for a minute.
    namespace.changes(&["scale-up", "shard", "--replicas", "8", "--yes"]);
    assert_shards(4);
}

/// The emptied master makes itself a replica, and is then the only one of its new master.
#[test]
fn a_master_is_removed_from_a_cluster_without_replicas() {
    let namespace = Namespace::new("shard-masters");
    let manifest = edited(
        &workload("redis-cluster"),
        &[("replicas: 6", "replicas: 4")],
    );
    namespace.start(&manifest, "shard", 4);
    let shell = |script: &str| namespace.exec("shard-0", &["sh", "-ec", script]).ok();
    shell(
        r#"at() { echo "$(getent hosts shard-$1.shard | cut -d ' ' -f 1):6379"; }
        valkey-cli --cluster create $(at 0) $(at 1) $(at 2) $(at 3) --cluster-yes
        until valkey-cli CLUSTER INFO | grep -q state:ok; do sleep 1; done; sleep 3
        seq 300 | sed 's/.*/SET key& &/' | valkey-cli -c >/dev/null"#,
    );

    namespace.changes(&["scale-down", "shard", "--replicas", "3", "--yes"]);
    let values = shell("seq 300 | sed 's/.*/GET key&/' | valkey-cli -c | grep -c '^[0-9]'");
    assert_eq!(values.trim(), "300");
    assert!(valkey(&namespace, "shard-0", &["CLUSTER", "INFO"]).contains("known_nodes:3"));
}

#[test]
fn a_new_shard_has_the_functions_users_and_settings_of_the_others() {
    let namespace = Namespace::new("shard-functions");
    let changes = [
        &WITH_PASSWORD[..],
        &[
            ("replicas: 6", "replicas: 3"),
            ("valkey/valkey:8", "library/redis:7"),
        ],
    ];
    namespace.start(
        &edited(&workload("redis-cluster"), &changes.concat()),
        "shard",
        3,
    );
    let shell = |script: &str| namespace.exec("shard-0", &["bash", "-ec", script]).ok();
    shell(
        r##"at() { echo "$(getent hosts shard-$1.shard | cut -d ' ' -f 1):6379"; }
        redis-cli --cluster create $(at 0) $(at 1) $(at 2) --cluster-yes
        for host in shard-{0,1,2}.shard; do
          until redis-cli -h $host CLUSTER INFO | grep state:ok; do sleep 1; done
          redis-cli -e -h $host FUNCTION LOAD "#!lua name=shop
            redis.register_function('bump', function(keys) return redis.call('INCR', keys[1]) end)"
          redis-cli -e -h $host ACL SETUSER app on '>own' '~*' +@all
          redis-cli -e -h $host CONFIG SET maxmemory-policy allkeys-lru
        done
        redis-cli -e -h shard-2.shard FUNCTION LOAD "#!lua name=local
          redis.register_function('quote', function() return '\"\\\\ é' end)"
        redis-cli -e -h shard-1.shard ACL SETUSER reports on '>own' '~*' +@read"##,
    );
    namespace.changes(&["status", "shard", "--wait"]);

    let screen = namespace.job("scale-up shard --replicas 4").combined();
    let position = |text| screen.rfind(text).expect(text);
    for text in [
        "the functions of the other masters",
        "configure shard-3 like",
    ] {
        assert!(
            position(text) < position("an equal share of the slots"),
            "{screen}"
        );
    }
    let calls = "printf 'FCALL bump 1 key%s\\n' {1..200} | redis-cli -c --user app --pass own \
                 --no-auth-warning | grep -cx 1";
    assert_eq!(shell(calls).trim(), "200");
    let new = |command| shell(&format!("redis-cli -h shard-3.shard {command}"));
    assert_ne!(new("DBSIZE").trim(), "0");
    assert_eq!(new("FCALL quote 0").trim(), "\"\\ é");
    assert_eq!(new("ACL USERS"), "app\ndefault\nreports\n");
    assert!(new("CONFIG GET maxmemory-policy").contains("allkeys-lru"));
}
