//! PostgreSQL with streaming replication: real lag, unresponsive members, commits that hang.

use std::process::{Child, Stdio};

use serde_json::Value;

use crate::support::{
    Namespace, codes, command, eventually, finding, proves, row, rows, run, short, workload,
};

/// Starts the demo's PostgreSQL and waits until both replicas stream.
pub(crate) fn start(namespace: &Namespace) -> Value {
    start_from(namespace, &workload("postgres"))
}

/// The same with a changed manifest.
pub(crate) fn start_from(namespace: &Namespace, manifest: &str) -> Value {
    namespace.start(manifest, "db", 3);
    namespace.until("db", "a primary and two replicas that stream", |report| {
        rows(report).len() == 3 && rows(report)[1..].iter().all(streams)
    })
}

/// Makes a standby stream from another standby, through a slot there.
pub(crate) fn cascade(namespace: &Namespace, standby: &str, through: &str) {
    let slot = standby.replace('-', "_");
    namespace.sql(
        through,
        &format!("SELECT pg_create_physical_replication_slot('{slot}')"),
    );
    let script = format!(
        "echo \"SELECT format('ALTER SYSTEM SET primary_conninfo = %L', \
         replace(current_setting('primary_conninfo'), 'db-0.db', '{through}.db')) \\gexec\" | psql \
         -U postgres -Xq -v ON_ERROR_STOP=1"
    );
    namespace.exec(standby, &["sh", "-c", &script]).ok();
    namespace.sql(standby, "SELECT pg_reload_conf()");
}

/// Whether a replica is up to date, except for the commits of clients between the probes of two
/// members.
pub(crate) fn streams(row: &Value) -> bool {
    row["role"]["value"] == "replica" && lag_bytes(row).is_some_and(|lag| lag < 16 << 10)
}

fn lag_bytes(row: &Value) -> Option<u64> {
    row["lag"]["bytes"]["value"].as_u64()
}

fn none_is_safe(report: &Value) -> bool {
    rows(report)
        .iter()
        .all(|row| row["safe"]["answer"] != "yes")
}

const DOWN: [&str; 4] = ["scale-down", "db", "--replicas", "2"];

#[test]
fn problems_of_postgresql_are_reported_and_prevent_a_scale_down() {
    let namespace = Namespace::new("pg");
    start(&namespace);
    role_lag_and_safety_of_healthy_members_are_correct(&namespace);
    sessions_are_counted_by_state(&namespace);
    paused_replay_is_reported_as_lag(&namespace);
    hanging_commits_are_critical(&namespace);
    a_disconnected_replica_has_unknown_lag(&namespace);
    an_unresponsive_member_is_unknown_after_the_timeout(&namespace);
    a_replica_with_replicas_is_not_removed(&namespace);
    two_primaries_are_critical(&namespace);
}

fn role_lag_and_safety_of_healthy_members_are_correct(namespace: &Namespace) {
    let report = namespace.until("db", "the usage of every volume", |report| {
        rows(report)
            .iter()
            .all(|row| row["claims"][0]["usedBytes"]["value"].is_u64())
    });
    let head = &report["head"];
    assert_eq!(head["primaries"]["value"], serde_json::json!(["db-0"]));
    let version = namespace.sql("db-0", "SHOW server_version");
    let version = version.split_whitespace().next().expect("a version");
    assert_eq!(head["version"]["value"], version);
    assert_eq!(head["engine"]["engine"], "postgres");
    assert_eq!(head["timeline"], 1);
    assert_eq!(
        row(&report, "db-0")["safe"]["blockers"][0]["code"],
        "primary"
    );
    assert_eq!(
        row(&report, "db-1")["safe"]["answer"],
        "yes",
        "{}",
        short(&report)
    );
    for row in rows(&report) {
        let zone = namespace
            .kubectl(&[
                "get",
                "node",
                row["node"].as_str().expect("node"),
                "-L",
                "topology.kubernetes.io/zone",
                "--no-headers",
            ])
            .ok();
        assert!(
            zone.trim().ends_with(row["zone"].as_str().expect("zone")),
            "{zone}"
        );
    }
    let bad: Vec<&str> = codes(&report);
    assert!(bad.is_empty(), "no findings: {bad:?}");
    proves(format!(
        "PostgreSQL {version}: roles, lag, zones and SAFE are correct"
    ));
}

fn paused_replay_is_reported_as_lag(namespace: &Namespace) {
    namespace.sql("db-1", "SELECT pg_wal_replay_pause()");
    namespace.sql(
        "db-0",
        "CREATE TABLE t AS SELECT generate_series(1, 300000) AS n",
    );
    let report = namespace.until("db", "lag over 16 MiB on db-1", |report| {
        codes(report).contains(&"lag-high") && codes(report).contains(&"replay-paused")
    });
    let screen = namespace.screen("db");
    assert!(screen.contains("--max-lag"), "{screen}");
    assert_eq!(finding(&report, "lag-high")["subject"], "pod/db-1");
    assert_eq!(
        namespace
            .stateful(&["status", "db", "--check", "--quiet"])
            .code,
        8
    );
    assert_eq!(
        namespace
            .stateful(&["status", "db", "--check", "--max-lag", "1Gi"])
            .code,
        8,
        "replay is still paused"
    );
    // db-1 does not count as an up-to-date replica, so db-2 is the only one.
    assert_eq!(
        row(&report, "db-2")["safe"]["answer"],
        "no",
        "{}",
        short(&report)
    );

    let lag = namespace.until("db", "the same lag as PostgreSQL sees", |report| {
        let reason = namespace.sql(
            "db-0",
            "SELECT pg_wal_lsn_diff(pg_current_wal_lsn(), replay_lsn)::bigint FROM \
             pg_stat_replication WHERE application_name = 'db-1'",
        );
        let reason: u64 = reason.trim().parse().expect("bytes");
        lag_bytes(row(report, "db-1"))
            .is_some_and(|lag| lag > 16 << 20 && reason.abs_diff(lag) < 1 << 16)
    });
    proves(format!(
        "PostgreSQL itself measures the lag of db-1: {}",
        row(&lag, "db-1")["lag"]["bytes"]["value"]
    ));

    namespace.refuses(&DOWN, &["db-1 has replay paused", "--allow redundancy"]);

    namespace.sql("db-1", "SELECT pg_wal_replay_resume()");
    namespace.until("db", "db-1 caught up", |report| {
        lag_bytes(row(report, "db-1")) == Some(0) && !codes(report).contains(&"lag-high")
    });
    assert_eq!(namespace.stateful(&["status", "db", "--check"]).code, 0);
    proves(
        "paused replay is lag that --check reports until replay resumes, and the only up-to-date \
         replica is not removed",
    );
}

/// A session that stays open until it is dropped.
pub(crate) struct Session(Child);

impl Session {
    pub(crate) fn open(namespace: &Namespace, pod: &str, sql: &str) -> Self {
        let script = format!("(echo \"{sql}\"; sleep 300) | PGAPPNAME=live psql -U postgres -XAtq");
        let child = command("kubectl")
            .args([
                "-n",
                &namespace.name,
                "exec",
                pod,
                "-c",
                "postgres",
                "--",
                "sh",
                "-c",
                &script,
            ])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        Self(child.expect("kubectl exec"))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn sessions_are_counted_by_state(namespace: &Namespace) {
    let _open = Session::open(namespace, "db-0", "BEGIN; SELECT 1;");
    let _busy = Session::open(namespace, "db-0", "SELECT pg_sleep(300);");
    let report = namespace.until(
        "db",
        "one session idle in a transaction and one active",
        |report| {
            let sessions = &row(report, "db-0")["sessions"]["value"];
            sessions["idleInTransaction"] == 1 && sessions["active"] == 1
        },
    );
    let counted = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'live'";
    assert_eq!(namespace.sql("db-0", counted).trim(), "2");
    proves(format!(
        "the sessions of db-0 are {}",
        row(&report, "db-0")["sessions"]["value"]
    ));
    namespace.sql(
        "db-0",
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'live'",
    );
}

fn hanging_commits_are_critical(namespace: &Namespace) {
    let wait_for = |names: &str| {
        namespace.sql(
            "db-0",
            &format!("ALTER SYSTEM SET synchronous_standby_names = '{names}'"),
        );
        namespace.sql("db-0", "SELECT pg_reload_conf()");
    };
    wait_for("ANY 1 (nobody)");
    let report = namespace.until_found("db", "sync-standby-missing");
    assert_eq!(
        finding(&report, "sync-standby-missing")["severity"],
        "critical"
    );
    // A commit does hang.
    let commit = "SET lock_timeout = 0; BEGIN; CREATE TABLE w (); COMMIT";
    let hangs = run(
        "timeout",
        &[
            "3",
            "kubectl",
            "-n",
            &namespace.name,
            "exec",
            "db-0",
            "-c",
            "postgres",
            "--",
            "psql",
            "-U",
            "postgres",
            "-c",
            commit,
        ],
    );
    assert_eq!(hangs.code, 124, "{hangs:?}");
    namespace.screen("db");

    wait_for("ANY 1 (\"db-1\", \"db-2\")");
    let report = namespace.until("db", "two quorum standbys", |report| {
        rows(report)[1..].iter().all(|row| row["sync"] == "quorum")
    });
    assert!(!codes(&report).contains(&"sync-standby-missing"));
    assert_eq!(report["head"]["sync"]["wanted"], 1);
    assert_eq!(
        row(&report, "db-1")["safe"]["answer"],
        "yes",
        "the other one still confirms: {}",
        short(&report)
    );

    wait_for("FIRST 2 (\"db-1\", \"db-2\")");
    let report = namespace.until("db", "two required synchronous standbys", |report| {
        report["head"]["sync"]["wanted"] == 2 && row(report, "db-2")["sync"] == "sync"
    });
    let holds = row(&report, "db-2")["safe"]["blockers"].to_string();
    assert!(holds.contains("syncStandby"), "{}", short(&report));
    namespace.refuses(&DOWN, &["1 synchronous replica would remain", "FIRST 2"]);
    wait_for("");
    proves(
        "hanging commits are critical, and the last standby that acknowledges commits is not safe \
         to stop",
    );
}

fn two_primaries_are_critical(namespace: &Namespace) {
    namespace.sql("db-2", "SELECT pg_promote()");
    let report = namespace.until_found("db", "two-primaries");
    assert_eq!(finding(&report, "two-primaries")["severity"], "critical");
    assert!(none_is_safe(&report), "{}", short(&report));
    let screen = namespace.screen("db");
    assert!(
        screen.contains("TWO PRIMARIES") && screen.contains("timeline 2"),
        "{screen}"
    );
    let unnamed = namespace.stateful(&["status"]).ok();
    assert!(
        unnamed.contains("TWO PRIMARIES") && unnamed.contains("primaries db-0 and db-2"),
        "{unnamed}"
    );
    namespace.refuses(&DOWN, &["db-0 and db-2 accept writes"]);
    proves("two primaries are reported with their timelines, and neither is safe to stop");
}

fn a_disconnected_replica_has_unknown_lag(namespace: &Namespace) {
    let conninfo = namespace
        .sql("db-1", "SHOW primary_conninfo")
        .trim()
        .replace('\'', "''");
    let connect = |conninfo: &str| {
        namespace.sql(
            "db-1",
            &format!("ALTER SYSTEM SET primary_conninfo = '{conninfo}'"),
        );
        namespace.sql("db-1", "SELECT pg_reload_conf()");
    };
    connect("host=nowhere.invalid user=replicator");
    let report = namespace.until("db", "db-1 disconnected, its slot inactive", |report| {
        codes(report).contains(&"replica-disconnected") && codes(report).contains(&"slot-inactive")
    });
    namespace.sql("db-0", "INSERT INTO t SELECT generate_series(1, 1000)");
    let cut_off = row(&report, "db-1");
    assert!(
        cut_off["lag"]["bytes"]["unknown"].is_string(),
        "{}",
        short(&report)
    );
    assert_eq!(
        row(&report, "db-2")["safe"]["answer"],
        "no",
        "it is the only copy: {}",
        short(&report)
    );
    namespace.screen("db");
    connect(&conninfo);
    namespace.until("db", "db-1 streams again", |report| {
        streams(row(report, "db-1"))
    });
    proves("a disconnected replica has unknown lag, and its inactive slot retains WAL");
}

fn a_replica_with_replicas_is_not_removed(namespace: &Namespace) {
    cascade(namespace, "db-1", "db-2");
    namespace.refuses(&DOWN, &["db-2 has replicas: db-1"]);
    proves("a member that another one replicates from is not removed");
}

/// The processes of a pod, stopped with SIGSTOP until it is dropped.
pub(crate) struct Stopped(Vec<String>);

impl Stopped {
    pub(crate) fn all_of(namespace: &Namespace, pod: &str) -> Self {
        let pids = processes_of(namespace, pod, |name, _| name == "postgres");
        assert!(!pids.is_empty(), "no process of {pod} on this machine");
        let stopped = Self(pids);
        stopped.signal("-STOP");
        stopped
    }

    fn signal(&self, signal: &str) {
        let arguments: Vec<&str> = [signal]
            .into_iter()
            .chain(self.0.iter().map(String::as_str))
            .collect();
        // Some may have ended; the others got the signal.
        run("kill", &arguments);
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        self.signal("-CONT");
    }
}

/// Finds processes in the control groups of a pod by name and command line: the nodes run on this
/// machine. A process without a command line has ended, but its parent has not reaped it.
pub(crate) fn processes_of(
    namespace: &Namespace,
    pod: &str,
    is_one: impl Fn(&str, &str) -> bool,
) -> Vec<String> {
    let uid = namespace
        .field(&format!("pod/{pod}"), "{.metadata.uid}")
        .replace('-', "_");
    let all = std::fs::read_dir("/proc").expect("/proc");
    let pids = all.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let read = |pid: &str, file: &str| {
        std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default()
    };
    let fits = |pid: &str| {
        let line = read(pid, "cmdline");
        !line.is_empty() && is_one(read(pid, "comm").trim(), &line)
    };
    pids.filter(|pid| fits(pid) && read(pid, "cgroup").replace('-', "_").contains(&uid))
        .collect()
}

fn an_unresponsive_member_is_unknown_after_the_timeout(namespace: &Namespace) {
    let stopped = Stopped::all_of(namespace, "db-1");
    let report = namespace.report("db", &["--probe-timeout", "2s"]);
    let why = row(&report, "db-1")["role"]["unknown"]
        .as_str()
        .unwrap_or_else(|| panic!("{}", short(&report)));
    assert!(why.contains("no response within 2s"), "{why}");
    assert!(
        finding(&report, "probe-failed")["message"]
            .to_string()
            .contains("no response within 2s")
    );
    assert_eq!(
        row(&report, "db-0")["role"]["value"],
        "primary",
        "the others respond: {}",
        short(&report)
    );
    assert!(none_is_safe(&report), "{}", short(&report));
    namespace.screen("db");
    eventually("no query is left in the pod", || {
        match processes_of(namespace, "db-1", |name, _| name == "psql").as_slice() {
            [] => Ok(()),
            left => Err(format!("psql {}", left.join(", "))),
        }
    });
    drop(stopped);
    namespace.until("db", "db-1 streams again", |report| {
        streams(row(report, "db-1"))
    });
    proves(
        "the role of an unresponsive member is unknown with --probe-timeout 2s, and no query \
         remains in its pod",
    );
}
