//! Redis: a master with replicas. Status, switchovers, migration and scale-down.

use std::process::{Child, Stdio};

use serde_json::Value;

use crate::migrate::a_primary_is_migrated;
use crate::support::{
    BackgroundLoops, Dialect, Namespace, Oracle, Running, codes, command, finding, in_turns,
    proves, row, rows, short, workload,
};

/// Runs a command on the server of a pod, and returns its output without the last line break.
#[track_caller]
pub(crate) fn redis_cli(namespace: &Namespace, pod: &str, words: &str) -> String {
    let script = format!("REDISCLI_AUTH=${{REDIS_PASSWORD-}} redis-cli {words}");
    namespace
        .exec_in(pod, "redis", &["sh", "-c", &script])
        .ok()
        .trim_end()
        .to_owned()
}

/// Whether a replica is up to date, except for messages of sentinels, which are replicated as well.
pub(crate) fn follows(row: &Value) -> bool {
    row["role"]["value"] == "replica"
        && row["lag"]["bytes"]["value"]
            .as_u64()
            .is_some_and(|lag| lag < 4096)
}

/// Whether this member is the master and the other two are up to date.
pub(crate) fn has_master(report: &Value, master: &str) -> bool {
    report["head"]["ready"] == 3
        && report["head"]["primaries"]["value"] == serde_json::json!([master])
        && rows(report).len() == 3
        && rows(report)
            .iter()
            .filter(|row| row["pod"] != master)
            .all(follows)
}

/// Whether the first member is the master and the others are up to date.
pub(crate) fn healthy(set: &str) -> impl Fn(&Value) -> bool {
    let master = format!("{set}-0");
    move |report| has_master(report, &master)
}

/// How the clients of a StatefulSet write.
pub(crate) struct Writers {
    pub(crate) container: &'static str,
    pub(crate) client: &'static str,
    pub(crate) key: &'static str,
}

pub(crate) const WRITERS: Writers = Writers {
    container: "redis",
    client: "REDISCLI_AUTH=$REDIS_PASSWORD redis-cli",
    key: "written",
};

impl Writers {
    /// Writes from a pod, with these options of the client, and tests which of these members accept
    /// writes.
    pub(crate) fn begin<'a>(
        &self,
        namespace: &'a Namespace,
        pod: &'a str,
        options: &str,
        members: &[&str],
    ) -> BackgroundLoops<'a> {
        let Self {
            container,
            client,
            key,
        } = self;
        let loops = BackgroundLoops {
            namespace,
            pod,
            container,
        };
        let write =
            format!(r#"EVAL \"redis.call('SADD', KEYS[1], ARGV[1]) return ARGV[1]\" 1 {key} $n"#);
        loops.write(&format!("{client} {options}"), &write);
        let now = "local t = redis.call('TIME') return t[1] .. string.format('.%06d', t[2])";
        let write = format!(r#"EVAL \"redis.call('SET', KEYS[1], 1) {now}\" 1 {key}-seen"#);
        for member in members {
            let cases = format!(
                "[0-9]*) echo $line {member} 0 ;; READONLY* | MOVED*) echo $EPOCHREALTIME {member} \
                 1 ;;"
            );
            loops.try_writes_on(
                &format!("{client} -h {member}.${{HOSTNAME%-*}}"),
                &write,
                0.1,
                &cases,
            );
        }
        loops.until_written(20);
        loops
    }

    /// Returns the numbers that a member has.
    pub(crate) fn read(&self, namespace: &Namespace, pod: &str) -> String {
        let read = format!("{} SMEMBERS {}", self.client, self.key);
        namespace
            .exec_in(pod, self.container, &["sh", "-c", &read])
            .ok()
    }
}

/// A client that stays connected until it is dropped.
struct Client(Child);

impl Client {
    fn open(namespace: &Namespace, pod: &str) -> Self {
        let script = "(echo PING; sleep 300) | REDISCLI_AUTH=$REDIS_PASSWORD redis-cli";
        let child = command("kubectl")
            .args([
                "-n",
                &namespace.name,
                "exec",
                pod,
                "-c",
                "redis",
                "--",
                "sh",
                "-c",
                script,
            ])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        Self(child.expect("kubectl exec"))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

const DOWN: [&str; 4] = ["scale-down", "redis", "--replicas", "2"];

#[test]
pub(crate) fn switchovers_migration_and_scale_down_of_redis_lose_no_data() {
    let namespace = Namespace::new("redis");
    namespace.start(&workload("redis"), "redis", 3);
    namespace.until("redis", "a master and two replicas", healthy("redis"));
    assert!(
        namespace
            .console(&["redis", "--", "redis-cli", "ROLE"])
            .starts_with("master")
    );
    assert!(
        namespace
            .console(&["redis", "--replica", "--", "redis-cli", "ROLE"])
            .starts_with("slave")
    );
    proves("exec logs in to the master and to a replica");
    status_is_correct(&namespace);
    redis_cli(
        &namespace,
        "redis-0",
        "EVAL \"for i=1,10000 do redis.call('SET', 'k' .. i, i) end\" 0",
    );
    a_primary_is_migrated(&namespace, "redis", &[], &|pod| {
        redis_cli(&namespace, pod, "DBSIZE")
    });
    namespace.changes(&["promote", "redis", "--to", "0", "--yes"]);
    namespace.until("redis", "redis-0 as the master", healthy("redis"));
    switches_over(&namespace);
    for pod in ["redis-0", "redis-1", "redis-2"] {
        let saved = namespace.exec(pod, &["cat", "/data/redis.conf"]).ok();
        assert!(
            !saved.contains("not-a-secret") && !saved.contains("user default"),
            "{pod}: {saved}"
        );
    }
    proves("no switchover has saved a password, which would win over a new one");
    unsuitable_candidates_are_refused(&namespace);
    a_replica_is_removed_and_added_again(&namespace);
    two_masters_and_a_rejected_password_are_found(&namespace);
}

fn status_is_correct(namespace: &Namespace) {
    let report = namespace.report("redis", &[]);
    let version = format!(
        "redis_version:{}\r",
        report["head"]["version"]["value"]
            .as_str()
            .expect("a version")
    );
    assert!(
        redis_cli(namespace, "redis-0", "INFO server").contains(&version),
        "{}",
        short(&report)
    );
    assert_eq!(report["head"]["engine"]["title"], "Redis");
    assert_eq!(codes(&report), [] as [&str; 0], "{}", short(&report));
    assert_eq!(
        row(&report, "redis-1")["safe"]["answer"],
        "yes",
        "{}",
        short(&report)
    );
    assert_eq!(
        row(&report, "redis-0")["safe"]["answer"],
        "no",
        "{}",
        short(&report)
    );
    namespace.screen("redis");
    proves("a master and two replicas have no lag and no findings");

    let _clients = [
        Client::open(namespace, "redis-0"),
        Client::open(namespace, "redis-0"),
    ];
    namespace.until("redis", "two clients", |report| {
        row(report, "redis-0")["sessions"]["value"]["unclassified"] == 2
    });
    proves("two clients are two sessions: probes and replicas are not counted");

    redis_cli(namespace, "redis-1", "REPLICAOF nowhere.invalid 6379");
    let report = namespace.until_found("redis", "replica-disconnected");
    assert!(
        row(&report, "redis-1")["lag"]["bytes"]["unknown"].is_string(),
        "{}",
        short(&report)
    );
    assert_eq!(
        row(&report, "redis-2")["safe"]["answer"],
        "no",
        "it is the only copy: {}",
        short(&report)
    );
    namespace.screen("redis");
    redis_cli(namespace, "redis-1", "REPLICAOF redis-0.redis 6379");
    namespace.until("redis", "redis-1 replicates again", healthy("redis"));
    proves("a disconnected replica has unknown lag, not zero");

    redis_cli(namespace, "redis-0", "CONFIG SET min-replicas-to-write 3");
    let report = namespace.until_found("redis", "min-replicas-unmet");
    assert_eq!(
        finding(&report, "min-replicas-unmet")["severity"],
        "critical"
    );
    assert!(
        redis_cli(namespace, "redis-0", "SET k v").contains("NOREPLICAS"),
        "writes are refused"
    );
    redis_cli(namespace, "redis-0", "CONFIG SET min-replicas-to-write 2");
    let report = namespace.until("redis", "enough replicas", |report| {
        !codes(report).contains(&"min-replicas-unmet")
    });
    assert!(
        row(&report, "redis-2")["safe"]
            .to_string()
            .contains("minReplicas"),
        "{}",
        short(&report)
    );
    let left = "writes would be refused: 1 of 2 required replicas would remain";
    namespace.refuses(&DOWN, &[left]);
    redis_cli(namespace, "redis-0", "CONFIG SET min-replicas-to-write 0");
    proves(
        "if Redis refuses writes because of missing replicas, this is critical, and required \
         replicas are not safe to stop",
    );

    redis_cli(namespace, "redis-0", "CONFIG SET appendonly no");
    redis_cli(namespace, "redis-0", "CONFIG SET save ''");
    let report = namespace.until_found("redis", "persistence-off");
    assert_eq!(
        finding(&report, "persistence-off")["subject"],
        "pod/redis-0"
    );
    redis_cli(namespace, "redis-0", "CONFIG SET appendonly yes");
    redis_cli(
        namespace,
        "redis-0",
        "CONFIG SET save '3600 1 300 100 60 10000'",
    );
    namespace.until("redis", "persistence", |report| {
        !codes(report).contains(&"persistence-off")
    });
    proves("a master without persistence is found");
}

/// Kills two switchovers, and completes others, while clients write.
fn switches_over(namespace: &Namespace) {
    let members = ["redis-0", "redis-1", "redis-2"];
    let loops = WRITERS.begin(namespace, "redis-2", "-h redis-rw", &members);
    let killed_at = |words: &str| {
        let running = Running::begin_until(
            namespace,
            &["promote", "redis", "--to", "1", "--yes"],
            words,
        );
        running.signal("-KILL");
        running.end();
    };
    let wait_for_primary = |master: &str| {
        loops.until_written(20);
        namespace.until("redis", &format!("{master} leads"), |report| {
            has_master(report, master)
        });
    };
    killed_at("#/# check that redis-0");
    namespace.changes(&["undo", "redis", "--take-over", "--yes"]);
    wait_for_primary("redis-0");
    proves("killed before the switchover: undo keeps the master");
    killed_at("#/# switch the master from redis-0");
    namespace.changes(&["resume", "redis", "--take-over", "--yes"]);
    wait_for_primary("redis-1");
    proves("killed during the switchover: resume ends with redis-1 as the only master");

    let oracle = Oracle::begin(namespace, Dialect::REDIS, "redis-rw");
    let turns = in_turns("redis-1", "redis-0", 1);
    for (from, to) in turns.iter().copied() {
        let done = namespace.changes(&[
            "promote",
            "redis",
            "--to",
            to,
            "--expected-primary",
            from,
            "--yes",
        ]);
        assert!(!done.combined().contains("not-a-secret"), "{done:?}");
        wait_for_primary(to);
        oracle.assert_same("a switchover");
    }
    oracle.end();
    let safe = loops.end_without_loss("redis-1", &members, &|pod| WRITERS.read(namespace, pod));
    proves(format!(
        "{} switchovers between redis-0 and redis-1: {safe}",
        turns.len()
    ));

    for restarted in ["redis-1", "redis-0"] {
        namespace.recreate(&[restarted]);
        namespace.until("redis", "the same master after a restart", healthy("redis"));
    }
    proves("both keep their roles after a restart");
}

fn unsuitable_candidates_are_refused(namespace: &Namespace) {
    let promote = ["promote", "redis", "--to", "1"];
    redis_cli(namespace, "redis-1", "CONFIG SET min-replicas-to-write 3");
    namespace.refuses(&promote, &["redis-1 requires 3 replicas for writes"]);
    redis_cli(namespace, "redis-1", "CONFIG SET min-replicas-to-write 0");
    redis_cli(namespace, "redis-1", "REPLICAOF redis-2.redis 6379");
    namespace.refuses(
        &promote,
        &["redis-1 replicates from redis-2.redis, not from redis-0"],
    );
    redis_cli(namespace, "redis-1", "REPLICAOF nowhere.invalid 6379");
    namespace.refuses(&promote, &["lag of redis-1 unknown"]);
    redis_cli(namespace, "redis-1", "REPLICAOF redis-0.redis 6379");
    namespace.until("redis", "redis-1 replicates again", healthy("redis"));
    proves(
        "a replica that is disconnected, replicates from another replica or requires too many \
         replicas is not promoted",
    );
}

fn a_replica_is_removed_and_added_again(namespace: &Namespace) {
    let keys = || ["redis-0", "redis-1"].map(|pod| redis_cli(namespace, pod, "DBSIZE"));
    let before = keys();
    let claim = namespace.field("pvc/data-redis-2", "{.metadata.uid}");
    namespace.changes(&["scale-down", "redis", "--replicas", "2", "--yes"]);
    assert_eq!(namespace.replicas("redis"), 2);
    assert_eq!(keys(), before);
    assert!(redis_cli(namespace, "redis-0", "INFO replication").contains("connected_slaves:1"));
    proves("3 -> 2: every key exists, and the master has one replica");

    redis_cli(namespace, "redis-0", "SET one more");
    namespace.changes(&["undo", "redis", "--yes"]);
    namespace.until("redis", "redis-2 replicates again", healthy("redis"));
    assert_eq!(
        redis_cli(namespace, "redis-2", "DBSIZE"),
        redis_cli(namespace, "redis-0", "DBSIZE")
    );
    assert_eq!(redis_cli(namespace, "redis-2", "GET one"), "more");
    assert_eq!(
        namespace.field("pvc/data-redis-2", "{.metadata.uid}"),
        claim
    );
    proves("undo starts redis-2 on its old volume, and it gets the new keys");

    redis_cli(namespace, "redis-2", "REPLICAOF NO ONE");
    for pod in ["redis-0", "redis-1"] {
        redis_cli(namespace, pod, "REPLICAOF redis-2.redis 6379");
    }
    let first = "first make a member with a lower ordinal than redis-2 the primary";
    namespace.refuses(&DOWN, &["redis-2 is the primary", first]);
    proves("a master is not removed");

    redis_cli(namespace, "redis-1", "REPLICAOF redis-0.redis 6379");
    redis_cli(namespace, "redis-2", "REPLICAOF redis-1.redis 6379");
    redis_cli(namespace, "redis-0", "REPLICAOF NO ONE");
    redis_cli(namespace, "redis-1", "REPLICAOF redis-2.redis 6379");
    redis_cli(namespace, "redis-2", "REPLICAOF redis-0.redis 6379");
    namespace.refuses(&DOWN, &["redis-2 has replicas: redis-1"]);
    proves("a replica that has replicas is not removed");
}

fn two_masters_and_a_rejected_password_are_found(namespace: &Namespace) {
    redis_cli(namespace, "redis-2", "REPLICAOF NO ONE");
    let report = namespace.until_found("redis", "two-primaries");
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["safe"]["answer"] != "yes"),
        "{}",
        short(&report)
    );
    let screen = namespace.screen("redis");
    assert!(screen.contains("TWO PRIMARIES"), "{screen}");
    namespace.refuses(&DOWN, &["redis-0 and redis-2 accept writes"]);
    proves("two masters are critical, and neither is safe to stop");

    redis_cli(namespace, "redis-1", "CONFIG SET requirepass another-one");
    let report = namespace.until("redis", "redis-1 unknown", |report| {
        row(report, "redis-1")["role"]["unknown"]
            .as_str()
            .is_some_and(|why| why.contains("WRONGPASS"))
    });
    assert!(
        codes(&report).contains(&"probe-failed"),
        "{}",
        short(&report)
    );
    proves("if the password is rejected, the role is unknown, with the error of Redis");
}
