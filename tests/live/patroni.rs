//! Patroni: status, switchovers, migration, scale-down and failover.

use serde_json::{Value, json};

use crate::failover::{freeze, thaw};
use crate::migrate::a_primary_is_migrated;
use crate::patroni_failover::the_leader_fails_while_patroni_is_paused;
use crate::restart::restart;
use crate::support::{
    BackgroundLoops, Dialect, Namespace, Oracle, Running, codes, edited, eventually, finding,
    in_turns, proves, row, rows, short, workload,
};

fn runs(report: &Value) -> bool {
    let count = |role: &str| {
        rows(report)
            .iter()
            .filter(|row| row["role"]["value"] == role)
            .count()
    };
    // While a client writes, the lag is rarely 0.
    let caught_up = |row: &Value| {
        row["lag"].is_null()
            || row["lag"]["bytes"]["value"]
                .as_u64()
                .is_some_and(|bytes| bytes < 64 << 10)
    };
    count("primary") == 1 && count("replica") == 2 && rows(report).iter().all(caught_up)
}

fn leader(report: &Value) -> String {
    report["head"]["primaries"]["value"][0]
        .as_str()
        .expect("a leader")
        .to_owned()
}

/// Runs a statement on one member as the superuser.
pub(crate) fn sql(namespace: &Namespace, pod: &str, statement: &str) -> String {
    let script = format!(
        "PGPASSWORD=$PATRONI_SUPERUSER_PASSWORD psql -h 127.0.0.1 -U postgres -XAtqc \
         \"{statement}\""
    );
    namespace.exec(pod, &["sh", "-c", &script]).ok()
}

/// Starts a cluster whose REST API requires credentials for changes, and whose kubelet does not
/// restart an unresponsive leader.
fn start() -> Namespace {
    let name = "        - {name: PATRONI_RESTAPI_USERNAME, value: admin}\n";
    let password = "        - {name: PATRONI_RESTAPI_PASSWORD, valueFrom: {secretKeyRef: {name: \
                    pat, key: superuser}}}\n";
    let before = "        - {name: PATRONI_REPLICATION_USERNAME";
    let manifest = workload("patroni").replace(before, &format!("{name}{password}{before}"));
    assert!(manifest.contains(password), "{manifest}");
    let kept: Vec<&str> = manifest
        .lines()
        .filter(|line| !line.contains("livenessProbe"))
        .collect();
    let namespace = Namespace::new("patroni");
    namespace.start(&kept.join("\n"), "pat", 3);
    namespace
}

/// Waits until both replicas are up to date. Returns the leader and the others.
#[track_caller]
pub(crate) fn members(namespace: &Namespace) -> (String, [String; 2]) {
    let leader = leader(&namespace.until("pat", "a leader and two replicas", runs));
    let others: Vec<String> = (0..3)
        .map(|at| format!("pat-{at}"))
        .filter(|pod| *pod != leader)
        .collect();
    (leader, others.try_into().expect("two others"))
}

pub(crate) fn patronictl(namespace: &Namespace, pod: &str, words: &[&str]) -> String {
    namespace.exec(pod, &[&["patronictl"], words].concat()).ok()
}

#[test]
fn switchovers_migration_scale_down_and_failover_of_patroni_lose_no_data() {
    let namespace = start();
    members(&namespace);
    assert_eq!(
        namespace.console(&["pat", "--", "-Atc", "SELECT pg_is_in_recovery()"]),
        "f"
    );
    status_shows_leader_pause_and_lag(&namespace);
    let read = |pod: &str| sql(&namespace, pod, "SELECT count(*), sum(n) FROM t");
    a_primary_is_migrated(&namespace, "pat", &[], &read);
    restart(&namespace, "pat", &["pat"]);
    switches_over(&namespace);
    a_member_is_removed_and_added_again(&namespace);
    unsuitable_candidates_are_refused(&namespace);
    the_leader_fails_while_patroni_is_paused(&namespace);
}

#[test]
fn a_member_is_added_without_an_override_also_after_its_removal() {
    let namespace = start();
    let (leader, _) = members(&namespace);
    sql(&namespace, &leader, "CREATE TABLE t AS SELECT 7 AS n");
    namespace.job("scale-up pat --replicas 4");
    assert_eq!(sql(&namespace, "pat-3", "SELECT n FROM t").trim(), "7");

    namespace.job("scale-down pat --replicas 3");
    sql(&namespace, &leader, "UPDATE t SET n = 8");
    let added = namespace.job("scale-up pat --replicas 4").combined();
    assert!(added.contains("the old data of pat-3 stays"), "{added}");
    assert_eq!(sql(&namespace, "pat-3", "SELECT n FROM t").trim(), "8");
}

/// Changes of `patroni.yml`. Patroni drops all slots but its own, and overwrites `pg_hba.conf` if
/// its rules are outside `bootstrap`.
const IN_PRODUCTION: [(&str, &str); 4] = [
    ("{shared_buffers", "{archive_mode: 'on', shared_buffers"),
    ("ttl: 20", "ttl: 20\n    slots: {barman: {type: physical}}"),
    ("pg_hba:", "unused:"),
    (
        "initdb:",
        "pg_hba: [host replication all all md5, host all all all md5]\n  initdb:",
    ),
];

const OWN_CONFIGURATION: [(&str, &str); 2] = [
    (
        "volumeMounts: [",
        "volumeMounts: [{name: config, mountPath: /etc/patroni}, ",
    ),
    (
        "containers:",
        "volumes: [{name: config, configMap: {name: patroni}}]\n      containers:",
    ),
];

#[test]
fn settings_access_rules_and_the_archive_follow_the_leader() {
    let namespace = Namespace::new("patroni");
    let file = edited(
        include_str!("../cluster/images/patroni/patroni.yml"),
        &IN_PRODUCTION,
    );
    let config = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "patroni"},
        "data": {"patroni.yml": file},
    });
    namespace.apply(&config.to_string());
    namespace.start(&edited(&workload("patroni"), &OWN_CONFIGURATION), "pat", 3);
    let (_, [candidate, _]) = members(&namespace);

    let oracle = Oracle::begin(&namespace, Dialect::POSTGRES, "pat");
    namespace.job(&format!("promote pat --to {candidate}"));
    wait_for_primary(&namespace, &candidate);
    oracle.assert_same("a switchover");
}

fn status_shows_leader_pause_and_lag(namespace: &Namespace) {
    let report = namespace.until("pat", "a leader and two replicas", runs);
    assert_eq!(report["head"]["engine"]["engine"], "patroni");
    let leader = leader(&report);
    assert_eq!(
        row(&report, &leader)["safe"]["answer"],
        "no",
        "{}",
        short(&report)
    );
    namespace.screen("pat");

    // `patronictl` reports the same leader.
    let patronictl = |words: &[&str]| patronictl(namespace, &leader, words);
    let list = patronictl(&["list", "-f", "tsv"]);
    let says_leader = |line: &&str| line.contains("Leader");
    assert!(
        list.lines()
            .find(says_leader)
            .is_some_and(|line| line.contains(&leader)),
        "{list}"
    );
    proves(format!("{leader} is the leader, as patronictl reports"));

    patronictl(&["pause"]);
    let report = namespace.until_found("pat", "failover-paused");
    proves(&finding(&report, "failover-paused")["message"]);

    let replica = ["pat-0", "pat-1", "pat-2"]
        .into_iter()
        .find(|pod| *pod != leader)
        .expect("a replica");
    sql(namespace, replica, "SELECT pg_wal_replay_pause()");
    sql(
        namespace,
        &leader,
        "CREATE TABLE t AS SELECT generate_series(1, 300000) AS n",
    );
    let report = namespace.until_found("pat", "lag-high");
    assert_eq!(
        finding(&report, "lag-high")["subject"],
        format!("pod/{replica}")
    );
    namespace.screen("pat");
    proves("paused replay under Patroni is reported as lag");

    sql(namespace, replica, "SELECT pg_wal_replay_resume()");
    patronictl(&["resume"]);
    namespace.until("pat", "no pause and no lag", |report| {
        runs(report)
            && !codes(report).contains(&"failover-paused")
            && !codes(report).contains(&"lag-high")
    });
    patronictl(&[
        "switchover",
        "--leader",
        &leader,
        "--candidate",
        replica,
        "--force",
    ]);
    let report = namespace.until(
        "pat",
        "the new leader, and the others behind it",
        |report| runs(report) && self::leader(report) == replica,
    );
    assert_eq!(report["head"]["timeline"], 2, "{}", short(&report));
    proves(format!(
        "the leader moved from {leader} to {replica}, on timeline 2"
    ));
    for arguments in [
        &["status", "pat", "-v", "-o", "json"][..],
        &["report", "pat"],
    ] {
        assert!(
            !namespace
                .stateful(arguments)
                .combined()
                .contains("not-a-secret"),
            "{arguments:?}"
        );
    }
}

/// Writes through Patroni's Service, and tests writes on every member.
fn watch<'a>(namespace: &'a Namespace, pod: &'a str) -> BackgroundLoops<'a> {
    let loops = BackgroundLoops {
        namespace,
        pod,
        container: "patroni",
    };
    let psql = "PGPASSWORD=$PATRONI_SUPERUSER_PASSWORD PGCONNECT_TIMEOUT=1 psql -U postgres -XAtq";
    loops.write(
        &format!("{psql} -h pat"),
        "INSERT INTO written VALUES ($n) RETURNING n;",
    );
    loops.try_writes_of_postgres(["pat-0", "pat-1", "pat-2"], psql, "pat-members", 0.05);
    loops.until_written(20);
    loops
}

#[track_caller]
pub(crate) fn wait_for_primary(namespace: &Namespace, to: &str) {
    namespace.until("pat", &format!("{to} leads, the others stream"), |report| {
        runs(report) && leader(report) == to
    });
    // Patroni sets them in its next loop.
    let roles =
        ["pat-0", "pat-1", "pat-2"].map(|pod| if pod == to { "primary" } else { "replica" });
    namespace.until_field("pod", "{.items[*].metadata.labels.role}", &roles.join(" "));
}

/// Kills two switchovers, and completes others, while clients write.
fn switches_over(namespace: &Namespace) {
    let (first, [second, third]) = members(namespace);
    sql(
        namespace,
        &first,
        "CREATE TABLE written (n bigint PRIMARY KEY); CREATE TABLE tried (pod text)",
    );
    let loops = watch(namespace, &third);
    let killed_at = |to: &str, words: &str| {
        let running =
            Running::begin_until(namespace, &["promote", "pat", "--to", to, "--yes"], words);
        running.signal("-KILL");
        running.end();
    };
    killed_at(&second, "#/# run a Patroni switchover");
    namespace.changes(&["resume", "pat", "--take-over", "--yes"]);
    wait_for_primary(namespace, &second);
    loops.until_written(20);
    proves(
        "killed during the request to Patroni: resume ends with the candidate as the only leader",
    );
    killed_at(&first, "#/# check that Patroni");
    namespace.changes(&["undo", "pat", "--take-over", "--yes"]);
    wait_for_primary(namespace, &second);
    proves("killed before the request to Patroni: undo keeps the leader");

    let dry = namespace.changes(&["promote", "pat", "--to", &first, "--dry-run", "-o", "json"]);
    assert!(
        !dry.stdout.contains("not-a-secret") && dry.stdout.contains("run a Patroni switchover"),
        "{dry:?}"
    );
    let turns = in_turns(&second, &first, 1);
    // The first one begins with a checkpoint that takes longer than Patroni waits to respond.
    let checkpointer = freeze(namespace, &second, |_, line| line.contains("checkpointer"));
    std::thread::spawn(move || {
        std::thread::sleep(std::time::Duration::from_secs(40));
        thaw(&checkpointer);
    });
    for (from, to) in &turns {
        let done = namespace.changes(&[
            "promote",
            "pat",
            "--to",
            to,
            "--expected-primary",
            from,
            "--yes",
        ]);
        let expected = format!("promote {from} -> {to} done; writes paused for at most");
        assert!(done.combined().contains(&expected), "{done:?}");
        wait_for_primary(namespace, to);
        loops.until_written(20);
    }
    let safe = loops.end_without_loss(&second, &[&first], &|pod| {
        sql(namespace, pod, "SELECT n FROM written")
    });
    proves(format!(
        "{} switchovers between {first} and {second}: {safe}",
        turns.len()
    ));
    let undo = namespace.stateful(&["undo", "pat", "--yes"]);
    assert!(
        undo.code == 4 && undo.stderr.contains(&format!("promote pat --to {second}")),
        "{undo:?}"
    );
    proves("a completed switchover cannot be undone, only reverted by another one");
}

/// Names the members that Patroni lists.
fn listed(namespace: &Namespace) -> String {
    let list = patronictl(namespace, "pat-0", &["list", "-f", "tsv"]);
    let mut names: Vec<&str> = list
        .lines()
        .skip(1)
        .filter_map(|line| line.split('\t').nth(1))
        .collect();
    names.sort_unstable();
    names.join(" ")
}

fn a_member_is_removed_and_added_again(namespace: &Namespace) {
    let down = ["scale-down", "pat", "--replicas", "2", "--yes"];
    if members(namespace).0 == "pat-2" {
        namespace.refuses(&down[..4], &["pat-2 is the primary"]);
        namespace.changes(&["promote", "pat", "--to", "0", "--yes"]);
    }
    let count = |pod: &str| sql(namespace, pod, "SELECT count(*), sum(n) FROM t");
    let (leader, _) = members(namespace);
    let before = count(&leader);
    namespace.changes(&down);
    assert_eq!(listed(namespace), "pat-0 pat-1");
    assert_eq!(
        ["pat-0", "pat-1"].map(count),
        [before.clone(), before.clone()]
    );
    proves("3 -> 2: Patroni no longer lists pat-2, and every row exists");
    namespace.changes(&["undo", "pat", "--yes"]);
    members(namespace);
    assert_eq!(
        (listed(namespace).as_str(), count("pat-2")),
        ("pat-0 pat-1 pat-2", before)
    );
    proves("undo adds pat-2 again");
}

fn unsuitable_candidates_are_refused(namespace: &Namespace) {
    let (first, [second, third]) = members(namespace);
    let to = |pod: &'static str| ["promote", "pat", "--to", pod];
    let pod: &'static str = ["pat-0", "pat-1", "pat-2"]
        .into_iter()
        .find(|pod| *pod == second)
        .expect("a member");
    let patronictl = |words: &[&str]| patronictl(namespace, &first, words);
    let senders = freeze(namespace, &first, |_, line| line.contains("walsender"));
    let stalled = eventually("a switchover that starts", || {
        let result = namespace.stateful(&[&to(pod)[..], &["--yes"]].concat());
        if result.code == 4 {
            Err(result.stderr)
        } else {
            Ok(result)
        }
    });
    thaw(&senders);
    assert!(
        stalled.code == 5 && stalled.stderr.contains("has not confirmed the latest WAL"),
        "{stalled:?}"
    );
    proves("a candidate whose connection hangs is not promoted");

    patronictl(&["pause", "--wait"]);
    // A paused Patroni does not resume paused replay.
    sql(namespace, &second, "SELECT pg_wal_replay_pause()");
    sql(
        namespace,
        &first,
        "INSERT INTO t SELECT generate_series(1, 600000)",
    );
    let behind = [
        &format!("{second} is"),
        "behind",
        "--max-lag",
        &format!("replay is paused on {second}"),
    ];
    namespace.refuses(
        &to(pod),
        &[&behind[..], &["Patroni is paused", "patronictl resume"]].concat(),
    );
    proves(
        "a candidate with paused replay and high lag is refused, and so is every switchover while \
         Patroni is paused",
    );
    sql(namespace, &second, "SELECT pg_wal_replay_resume()");
    patronictl(&["resume", "--wait"]);
    namespace.until("pat", "replicas without lag", runs);
    let words = [
        "switchover",
        "pat",
        "--leader",
        &first,
        "--candidate",
        &third,
        "--scheduled",
        "2099-01-01T00:00",
        "--force",
    ];
    patronictl(&words);
    let scheduled = format!("a Patroni switchover to {third} is scheduled for 2099");
    namespace.refuses(&to(pod), &[&scheduled, "patronictl flush"]);
    patronictl(&["flush", "pat", "switchover", "--force"]);
    proves("a scheduled switchover is not replaced");

    patronictl(&["edit-config", "--set", "synchronous_mode=true", "--force"]);
    let synchronous = namespace.until("pat", "a standby that commits wait for", |report| {
        rows(report)
            .iter()
            .filter(|row| row["sync"] == "sync")
            .count()
            == 1
    });
    let sync = rows(&synchronous)
        .iter()
        .find(|row| row["sync"] == "sync")
        .expect("one")["pod"]
        .clone();
    let other = ["pat-0", "pat-1", "pat-2"]
        .into_iter()
        .find(|pod| *pod != first && sync != *pod)
        .expect("another");
    namespace.refuses(
        &to(other),
        &[&format!(
            "commits wait for {}",
            sync.as_str().expect("a name")
        )],
    );
    namespace.changes(&["promote", "pat", "--yes"]);
    wait_for_primary(namespace, sync.as_str().expect("a name"));
    proves("in synchronous mode only the synchronous standby can be promoted");
    patronictl(&["edit-config", "--set", "synchronous_mode=false", "--force"]);
    namespace.until("pat", "no synchronous standby", |report| {
        runs(report) && rows(report).iter().all(|row| row["sync"] != "sync")
    });
}
