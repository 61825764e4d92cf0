//! The grace period does not decide whether a planned stop keeps the data of a server.

use std::collections::BTreeSet;

use crate::redis::follows;
use crate::support::{
    Method, Namespace, Running, Single, TWO_MEMBERS, edited, eventually, finding, proves, row, run,
    suggestion, workload,
};

/// With 1,000 keys, a snapshot takes 8 s, against a grace period of 3 s.
const SLOW_SAVE: [(&str, &str); 3] = [
    ("'appendonly yes'", "'rdb-key-save-delay 8000'"),
    (
        "terminationGracePeriodSeconds: 30",
        "terminationGracePeriodSeconds: 3",
    ),
    TWO_MEMBERS,
];

/// It prints each member of the set `written` that the master has acknowledged.
const WRITER: &str = r#"
---
apiVersion: v1
kind: Pod
metadata: {name: writer}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: writer
    image: docker.io/library/redis:7
    env: [{name: REDISCLI_AUTH, value: not-a-secret}]
    command:
    - bash
    - -c
    - |
      for ((n = 1; ; n++)); do
        [ "$(timeout 3 redis-cli -h redis-rw SADD written $n 2>&1)" != 1 ] || echo $n
        sleep 0.3
      done
"#;

fn until_healthy(namespace: &Namespace) {
    namespace.until("redis", "a replica that is in sync", |report| {
        report["head"]["ready"] == 2 && follows(row(report, "redis-1"))
    });
}

struct SlowMaster<'n>(&'n Namespace);

impl<'n> SlowMaster<'n> {
    fn start(namespace: &'n Namespace) -> Self {
        let manifest = edited(&workload("redis"), &SLOW_SAVE) + WRITER;
        namespace.start(&manifest, "redis", 2);
        namespace.use_method("redis", Method::Exchange);
        until_healthy(namespace);
        let master = Self(namespace);
        master.cli(r#"EVAL "for n = 1, 1000 do redis.call('SET', n, n) end" 0"#);
        master.assert_has_every_write("the start");
        master
    }

    fn cli(&self, words: &str) -> String {
        let line = format!("REDISCLI_AUTH=$REDIS_PASSWORD redis-cli {words}");
        self.0.exec("redis-0", &["sh", "-c", &line]).ok()
    }

    fn acknowledged(&self) -> BTreeSet<String> {
        let log = self.0.kubectl(&["logs", "writer"]).stdout;
        log.lines().map(str::to_owned).collect()
    }

    fn lost(&self) -> Vec<String> {
        let acknowledged = self.acknowledged();
        let present = self.cli("SMEMBERS written");
        let present: BTreeSet<String> = present.lines().map(str::to_owned).collect();
        acknowledged.difference(&present).cloned().collect()
    }

    #[track_caller]
    fn assert_has_every_write(&self, after: &str) {
        let before = self.acknowledged().len();
        eventually("further writes", || {
            let now = self.acknowledged().len();
            (now > before + 2).then_some(()).ok_or(now.to_string())
        });
        assert_eq!(self.lost(), [""; 0], "after {after}");
        proves(format!("the master has every write after {after}"));
    }

    /// Kills a restart once it has printed a text.
    fn kill_restart_at(&self, text: &str) {
        let restart = ["restart", "redis-0", "--yes", "-o", "wide"];
        let mut running = Running::begin_until(self.0, &restart, text);
        running.try_signal("-KILL");
        running.end();
    }
}

#[test]
fn a_master_that_saves_slowly_loses_no_write() {
    let namespace = Namespace::new("redis-slow-save");
    let master = SlowMaster::start(&namespace);
    let screen = namespace.job("restart redis").combined();
    assert!(!screen.contains("redis-0 was killed"), "{screen}");
    master.assert_has_every_write("a restart");

    until_healthy(&namespace);
    let debug = ["redis-0", "--no-copy", "--allow", "downtime", "--", "true"];
    namespace.debug(&debug).ok();
    master.assert_has_every_write("debug");

    for line in [
        "promote redis-1",
        "migrate redis-0 --allow downtime --max-downtime 10m",
    ] {
        until_healthy(&namespace);
        namespace.job(line);
        master.assert_has_every_write(line);
    }
    namespace.job("cleanup redis");
}

#[test]
fn a_restart_that_is_killed_leads_back_to_every_write() {
    let namespace = Namespace::new("redis-killed-save");
    let master = SlowMaster::start(&namespace);
    for way in ["undo", "resume"] {
        master.kill_restart_at("it saves a snapshot");
        let report = namespace.until_found("redis", "writes-down");
        assert!(
            finding(&report, "writes-down")
                .to_string()
                .contains("stateful undo")
        );
        namespace.job(&format!("{way} redis --take-over"));
        master.assert_has_every_write(way);
        until_healthy(&namespace);
    }

    // Somebody else deletes the pod, after the run has enabled the append-only file.
    master.kill_restart_at("leave a snapshot on the volume of redis-0 (BGSAVE): done");
    namespace
        .kubectl(&["exec", "writer", "--", "sleep", "2"])
        .ok();
    namespace.recreate(&["redis-0"]);
    let failed = namespace.try_job("resume redis --take-over");
    assert!(
        failed.code != 0 && failed.stderr.contains("without its last writes"),
        "{failed:?}"
    );
    assert!(master.cli("SET late 1").contains("NOREPLICAS"));
    let report = namespace.until_found("redis", "min-replicas-unmet");
    let older = master.lost();
    assert_ne!(older, [""; 0]);

    // Without a terminal, the flags must answer its questions.
    let printed = suggestion(finding(&report, "min-replicas-unmet"));
    run(
        "sh",
        &["-c", &printed.replace(" -- ", " --yes --no-copy -- ")],
    )
    .ok();
    assert_eq!(master.cli("SET late 1").trim(), "OK");
    let lost = master.lost();
    assert!(
        older.iter().all(|write| !lost.contains(write)),
        "{older:?} {lost:?}"
    );
    proves("the printed command brings back the writes of a master that was killed");
}

/// Starts PostgreSQL by this script, with an unlogged table in a second database.
fn with_unlogged_table(namespace: &Namespace, command: &str) {
    let database = Single::POSTGRES;
    let grace = (
        "      containers:",
        "      terminationGracePeriodSeconds: 2\n      containers:",
    );
    database.start(
        namespace,
        &edited(&database.manifest(), &[("args: []", command), grace]),
    );
    let create = "createdb -U postgres second && psql -U postgres second -c 'CREATE UNLOGGED \
                  TABLE carts AS SELECT generate_series(1, 1000)'";
    namespace.exec("db-0", &["sh", "-c", create]).ok();
}

fn carts(namespace: &Namespace) -> String {
    let count = [
        "psql",
        "-AtU",
        "postgres",
        "second",
        "-c",
        "SELECT count(*) FROM carts",
    ];
    namespace.exec("db-0", &count).ok().trim().to_owned()
}

#[test]
fn unlogged_tables_are_kept_or_the_run_says_that_they_are_not() {
    const START: &str = "docker-entrypoint.sh postgres";
    let by = |shell: &str, script: String| format!("command: [{shell}, -c, \"{script}\"]");

    // The hook takes longer than the grace period.
    let slow = "lifecycle: {preStop: {exec: {command: [sleep, '8']}}}";
    for (number, command) in [
        slow.to_owned(),
        by("sh", format!("{START}; echo stopped")),
        by("bash", format!("{START} & wait")),
    ]
    .iter()
    .enumerate()
    {
        let namespace = Namespace::new(&format!("unlogged-kept-{number}"));
        with_unlogged_table(&namespace, command);
        let screen = namespace.job("restart db").combined();
        assert!(!screen.contains("warning"), "{screen}");
        assert_eq!(carts(&namespace), "1000", "{command}");
    }

    for (number, command) in [
        by("sh", format!("{START} & wait")),
        by("bash", format!("trap exit TERM INT; {START} & wait")),
    ]
    .iter()
    .enumerate()
    {
        let namespace = Namespace::new(&format!("unlogged-refused-{number}"));
        with_unlogged_table(&namespace, command);
        let refusal = ["second.public.carts", "--allow data-loss"];
        namespace.refuses(&["restart", "db", "--yes"], &refusal);
        let screen = namespace.job("restart db --allow data-loss").combined();
        assert!(screen.contains("unlogged tables are LOST"), "{screen}");
        assert_eq!(
            carts(&namespace),
            "0",
            "the override is deserved: {command}"
        );
    }

    // Nothing outside this shell shows that it exits at the signal.
    let namespace = Namespace::new("unlogged-emptied");
    with_unlogged_table(
        &namespace,
        &by("bash", format!("trap exit INT; {START} & wait")),
    );
    let failed = namespace.try_job("restart db");
    assert!(
        failed.code != 0 && failed.stderr.contains("EMPTY"),
        "{failed:?}"
    );
    assert_eq!(carts(&namespace), "0");
}
