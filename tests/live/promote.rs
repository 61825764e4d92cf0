//! `promote` on real databases: no acknowledged write is lost, and no two members accept writes at
//! the same time.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use serde_json::Value;

use crate::permissions::CHANGE;
use crate::postgres::{Session, start, start_from, streams};
use crate::promote_request;
use crate::support::{
    BackgroundLoops, Dialect, Namespace, Oracle, Running, command, eventually, in_turns,
    print_screen, proves, row, rows, with_archive, workload,
};

/// Writes numbers through a Service and directly to every member, from inside a running pod, and
/// records which ones were acknowledged.
pub(crate) struct Writer {
    child: Child,
    acknowledged: Arc<Mutex<BTreeSet<u64>>>,
    listener: Option<JoinHandle<()>>,
}

impl Writer {
    /// Starts to write from one pod: through the Service, and to each member directly.
    pub(crate) fn begin(namespace: &Namespace, pod: &str) -> Self {
        namespace.sql(
            "db-0",
            "CREATE TABLE IF NOT EXISTS written (n bigint PRIMARY KEY, through text)",
        );
        Self::begin_through(namespace, pod, "0 1 2")
    }

    /// The same with an existing table, and with direct connections only to these ordinals.
    pub(crate) fn begin_through(namespace: &Namespace, pod: &str, ordinals: &str) -> Self {
        let script = r#"
            export PGPASSWORD=$POSTGRES_PASSWORD PGCONNECT_TIMEOUT=2 \
              PGOPTIONS='-c statement_timeout=3000'
            # A pod that moved to another node with its network does not close its connections.
            timeouts='tcp_user_timeout=3000 keepalives_idle=1'
            timeouts="$timeouts keepalives_interval=1 keepalives_count=3"
            # Ends with the standard input. The last digit of a number identifies its connection.
            pause() { read -rt "$1"; [ $? -gt 128 ]; }
            statements() {
              while pause 0.1; do
                id=${EPOCHREALTIME/./}$1
                echo "INSERT INTO written VALUES ($id, '$2') RETURNING n;" || return
              done
            }
            # Connections stay open: a new one for each write would use half a core.
            write() {
              while pause 0.3; do
                statements "$@" |
                  psql -XAtq "host=$2 user=postgres dbname=postgres $timeouts" $3 2>/dev/null
              done
            }
            for ordinal in $0; do write $ordinal db-$ordinal.db <&0 & done
            write 3 db-rw --set=ON_ERROR_STOP=1"#;
        let mut child = command("kubectl")
            .args([
                "exec",
                "-i",
                "-n",
                &namespace.name,
                pod,
                "-c",
                "postgres",
                "--",
                "bash",
                "-c",
                script,
                ordinals,
            ])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("kubectl");
        let acknowledged = Arc::<Mutex<BTreeSet<u64>>>::default();
        let into = Arc::clone(&acknowledged);
        let out = BufReader::new(child.stdout.take().expect("stdout"));
        let listener = thread::spawn(move || {
            for number in out
                .lines()
                .map_while(Result::ok)
                .filter_map(|line| line.parse().ok())
            {
                into.lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .insert(number);
            }
        });
        let writer = Self {
            child,
            acknowledged,
            listener: Some(listener),
        };
        writer.until_more();
        writer
    }

    fn count(&self) -> usize {
        self.acknowledged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .len()
    }

    /// Waits until more writes have been acknowledged.
    #[track_caller]
    pub(crate) fn until_more(&self) {
        let before = self.count();
        eventually("more acknowledged writes", || {
            if self.count() > before + 10 {
                Ok(())
            } else {
                Err(self.count().to_string())
            }
        });
    }

    /// Stops, and returns the acknowledged numbers.
    pub(crate) fn end(mut self) -> BTreeSet<u64> {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if let Some(listener) = self.listener.take() {
            listener.join().expect("a listener");
        }
        std::mem::take(
            &mut self
                .acknowledged
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Proves that every acknowledged write is on every member.
#[track_caller]
pub(crate) fn assert_nothing_lost(
    namespace: &Namespace,
    primary: &str,
    acknowledged: &BTreeSet<u64>,
) {
    assert!(
        acknowledged.len() > 20,
        "only {} writes",
        acknowledged.len()
    );
    let there = namespace.sql(primary, "SELECT n FROM written");
    let there: BTreeSet<u64> = there
        .lines()
        .filter_map(|line| line.trim().parse().ok())
        .collect();
    let lost: Vec<_> = acknowledged.difference(&there).collect();
    assert!(
        lost.is_empty(),
        "{} of {} acknowledged writes are lost: {lost:?}",
        lost.len(),
        acknowledged.len()
    );
}

/// Waits until one member is the primary and the others stream from it.
#[track_caller]
pub(crate) fn wait_for_primary(namespace: &Namespace, primary: &str) -> Value {
    namespace.wait_for_ready_pods("db", 3);
    namespace.until(
        "db",
        &format!("{primary} is the primary, the others stream"),
        |report| {
            rows(report).len() == 3
                && report["head"]["ready"] == 3
                && rows(report).iter().all(|row| {
                    if row["pod"] == primary {
                        row["role"]["value"] == "primary"
                    } else {
                        streams(row)
                    }
                })
        },
    )
}

pub(crate) fn service_target(namespace: &Namespace) -> String {
    namespace.field(
        "service/db-rw",
        "{.spec.selector['statefulset.kubernetes.io/pod-name']}",
    )
}

/// Services with manually managed addresses, as Endpoints and as an EndpointSlice; both point to
/// db-0.
const MANUAL_ENDPOINTS: &str = r#"
apiVersion: v1
kind: Service
metadata: {name: by-endpoints}
spec: {ports: [{port: 5432}]}
---
apiVersion: v1
kind: Endpoints
metadata: {name: by-endpoints}
subsets: [{addresses: [{ip: ADDRESS, targetRef: {kind: Pod, name: db-0}}], ports: [{port: 5432}]}]
---
apiVersion: v1
kind: Service
metadata: {name: by-slice}
spec: {ports: [{port: 5432}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: by-slice-1, labels: {kubernetes.io/service-name: by-slice}}
addressType: IPv4
endpoints: [{addresses: [ADDRESS]}]
ports: [{name: "", port: 5432, protocol: TCP}]
"#;

/// Proves that Services with manually managed addresses lead to the primary.
#[track_caller]
fn assert_manual_endpoints(namespace: &Namespace, primary: &str) {
    let address = namespace.field(&format!("pod/{primary}"), "{.status.podIP}");
    assert_eq!(
        namespace.field("endpoints/by-endpoints", "{.subsets[*].addresses[*].ip}"),
        address
    );
    assert_eq!(
        namespace.field(
            "endpoints/by-endpoints",
            "{.subsets[*].addresses[*].targetRef.name}"
        ),
        primary
    );
    assert_eq!(
        namespace.field("endpointslice/by-slice-1", "{.endpoints[*].addresses[*]}"),
        address
    );
    for service in ["by-endpoints", "by-slice"] {
        let script = format!(
            "PGPASSWORD=$POSTGRES_PASSWORD psql -XAtqh {service} -U postgres -c 'SELECT \
             inet_server_addr()'"
        );
        // kube-proxy updates its rules a moment later.
        eventually("the primary behind a Service", || {
            let result = namespace.exec("db-2", &["bash", "-c", &script]);
            if result.stdout.trim() == address {
                Ok(())
            } else {
                Err(result.combined())
            }
        });
    }
}

#[test]
pub(crate) fn a_switchover_there_and_back_loses_no_acknowledged_write() {
    let namespace = Namespace::new("promote-pg");
    start_from(&namespace, &with_archive(&workload("postgres")));
    namespace.apply(
        &MANUAL_ENDPOINTS.replace("ADDRESS", &namespace.field("pod/db-0", "{.status.podIP}")),
    );
    assert_manual_endpoints(&namespace, "db-0");
    namespace.refuses(
        &["promote", "db", "--expected-primary", "1"],
        &["db-0 is the primary", "--expected-primary"],
    );
    let there = namespace.stateful(&["promote", "db", "--to", "0"]);
    assert!(
        there.code == 0 && there.stderr.contains("db-0 is already the primary"),
        "{there:?}"
    );
    let dry = namespace.changes(&["promote", "db", "--to", "db-1", "--dry-run", "-o", "json"]);
    let dry: Value = serde_json::from_str(&dry.stdout).expect("a plan");
    assert!(!dry.to_string().contains("not-a-secret"), "{dry}");
    assert_eq!(
        (
            service_target(&namespace).as_str(),
            namespace.journaled_plans().len()
        ),
        ("db-0", 0)
    );
    proves("a dry run changes nothing, and the plan contains no secret");
    assert!(dry.to_string().contains("once it has all WAL"), "{dry}");
    proves("the plan promotes at the end of the WAL, without waiting for a restart");

    let oracle = Oracle::begin(&namespace, Dialect::POSTGRES, "db-rw");
    let writer = Writer::begin(&namespace, "db-2");
    let done = namespace.changes(&["promote", "db", "--to", "1", "--yes", "--verify-write"]);
    assert!(
        done.combined().contains("test a write through db-rw: done"),
        "{done:?}"
    );
    assert!(
        done.combined()
            .contains("promote db-0 -> db-1 done; writes paused for at most"),
        "{done:?}"
    );
    assert_eq!(service_target(&namespace), "db-1");
    assert_manual_endpoints(&namespace, "db-1");
    wait_for_primary(&namespace, "db-1");
    oracle.assert_same("a switchover");
    let query = "SELECT pg_is_in_recovery(), current_setting('statement_timeout')";
    assert_eq!(
        namespace.console(&["db", "--", "psql", "-Atc", query]),
        "f|0"
    );
    assert_eq!(
        namespace.console(&["db", "--replica", "--", "-Atc", query]),
        "t|0"
    );
    proves("exec follows the roles, and its session has no timeout");
    writer.until_more();
    namespace.changes(&["promote", "db", "--to", "0", "--yes"]);
    wait_for_primary(&namespace, "db-0");
    assert_manual_endpoints(&namespace, "db-0");
    writer.until_more();
    oracle.assert_same("a switchover back");
    let acknowledged = writer.end();
    assert_nothing_lost(&namespace, "db-0", &acknowledged);
    assert_eq!(service_target(&namespace), "db-0");
    proves(format!(
        "db-0 -> db-1 -> db-0 under load: all {} acknowledged writes exist",
        acknowledged.len()
    ));
    proves(
        "Services with manually managed Endpoints or EndpointSlices point to the current primary",
    );

    let slots = |pod| {
        namespace
            .sql(pod, "SELECT slot_name FROM pg_replication_slots ORDER BY 1")
            .replace('\n', " ")
    };
    assert_eq!(
        (slots("db-0").trim(), slots("db-1").trim()),
        ("barman db_1 db_2", "")
    );
    let read_only = namespace.sql("db-1", "SHOW default_transaction_read_only");
    let left = namespace
        .exec(
            "db-1",
            &["sh", "-c", "ls $PGDATA | grep -c kubectl || true"],
        )
        .ok();
    assert_eq!((read_only.trim(), left.trim()), ("off", "0"));
    proves("no slot, setting or file of the switchover remains on the old primary");
    for pod in ["db-1", "db-2"] {
        let conninfo = namespace.sql(pod, "SHOW primary_conninfo");
        let count = |word: &str| conninfo.matches(word).count();
        assert_eq!(
            (
                count("host="),
                count("application_name="),
                count("password=")
            ),
            (1, 1, 1),
            "{pod}"
        );
    }
    proves("a connection string has each keyword once, even after several switchovers");

    let undo = namespace.stateful(&["undo", "db", "--yes"]);
    assert!(
        undo.code == 4 && undo.stderr.contains("past its point of no return"),
        "{undo:?}"
    );
    assert!(undo.stderr.contains("promote db --to db-1"), "{undo:?}");
    let history = namespace.stateful(&["history", "db"]).ok();
    print_screen(&history);
    assert!(
        history.contains("promote db-0 -> db-1") && history.contains("promote db-1 -> db-0"),
        "{history}"
    );
    proves("a completed switchover cannot be undone, and history lists both");
}

/// Starts clients that write through the Service, and test writes on every member, from inside a
/// pod that is not restarted. `pause` is in seconds.
pub(crate) fn watch(namespace: &Namespace, pause: f32) -> BackgroundLoops<'_> {
    namespace.sql(
        "db-0",
        "CREATE TABLE written (n bigint PRIMARY KEY); CREATE TABLE tried (pod text)",
    );
    let loops = BackgroundLoops {
        namespace,
        pod: "db-2",
        container: "postgres",
    };
    let psql =
        "PGPASSWORD=$POSTGRES_PASSWORD PGCONNECT_TIMEOUT=1 psql -d postgres -U postgres -XAtq";
    loops.write(
        &format!("{psql} -h db-rw"),
        "INSERT INTO written VALUES ($n) RETURNING n;",
    );
    loops.try_writes_of_postgres(["db-0", "db-1", "db-2"], psql, "db", pause);
    loops.until_written(20);
    loops
}

#[test]
fn switchovers_of_postgresql_15_lose_no_write_and_have_one_primary_at_a_time() {
    let namespace = Namespace::new("promote-15");
    let report = start_from(
        &namespace,
        &workload("postgres").replace("postgres:17", "postgres:15"),
    );
    let version = report["head"]["version"]["value"]
        .as_str()
        .unwrap_or_default();
    assert!(version.starts_with("15."), "{version}");
    let loops = watch(&namespace, 0.05);
    let turns = in_turns("db-0", "db-1", 2);
    for (from, to) in turns.iter().copied() {
        namespace.changes(&[
            "promote",
            "db",
            "--to",
            to,
            "--expected-primary",
            from,
            "--yes",
        ]);
        assert_eq!(service_target(&namespace), to);
        loops.until_written(5);
        namespace.recreate(&[from]);
        wait_for_primary(&namespace, to);
    }
    let safe = loops.end_without_loss("db-1", &["db-0"], &|pod| {
        namespace.sql(pod, "SELECT n FROM written")
    });
    proves(format!(
        "PostgreSQL {version}: {} switchovers, each with a new pod of the old primary: {safe}",
        turns.len()
    ));
}

#[test]
fn a_switchover_behind_an_unknown_start_up_script_waits_for_the_restart() {
    let script = "if [ -e $PGDATA/trap ]; then rm -f $PGDATA/standby.signal; fi; exec \
                  docker-entrypoint.sh \"$@\"";
    let command = format!("command: [bash, -c, '{script}', postgres]\n        args: [-c, shared");
    let manifest = workload("postgres").replace("args: [-c, shared", &command);
    assert!(manifest.contains(script), "{manifest}");
    let namespace = Namespace::new("promote-safe");
    start_from(&namespace, &manifest);
    let writer = Writer::begin(&namespace, "db-2");
    namespace
        .exec("db-0", &["sh", "-c", "touch $PGDATA/trap"])
        .ok();
    no_member_is_promoted_if_the_old_primary_does_not_restart_as_a_standby(&namespace);
    writer.until_more();
    namespace
        .exec("db-0", &["sh", "-c", "rm $PGDATA/trap"])
        .ok();

    let done = namespace.changes(&["promote", "db", "--to", "1", "--yes"]);
    assert!(done.stderr.contains("not yet verified"), "{done:?}");
    wait_for_primary(&namespace, "db-1");
    writer.until_more();
    assert_nothing_lost(&namespace, "db-1", &writer.end());
    proves(
        "the first switchover of a revision waits for the old primary to restart, and loses \
         nothing",
    );
    let dry = namespace.changes(&["promote", "db", "--to", "0", "--dry-run"]);
    assert!(
        dry.stdout
            .contains("pods of this revision have restarted as standbys before"),
        "{dry:?}"
    );
    proves("the next switchover does not wait");
}

fn no_member_is_promoted_if_the_old_primary_does_not_restart_as_a_standby(namespace: &Namespace) {
    let stopped = eventually("a run that stops", || {
        let result = namespace.stateful(&["promote", "db", "--to", "1", "--yes"]);
        if result.code == 5 {
            Ok(result)
        } else {
            Err(result.combined())
        }
    });
    print_screen(&stopped.combined());
    assert!(
        stopped
            .stderr
            .contains("accepts writes again: the container removes standby.signal"),
        "{stopped:?}"
    );
    assert_eq!(service_target(namespace), "db-0");
    wait_for_primary(namespace, "db-0");
    proves("db-0 restarted as the primary, and no other member was promoted");
    assert!(
        stopped.stderr.contains("all steps were undone"),
        "{stopped:?}"
    );
    let slots = namespace.sql("db-1", "SELECT count(*) FROM pg_replication_slots");
    assert_eq!(slots.trim(), "0");
    proves("the other steps are undone at once");
}

#[test]
fn a_killed_switchover_can_be_resumed_or_undone() {
    let namespace = Namespace::new("promote-kill");
    let _roles = namespace.restrict_to(&["promote"]);
    start(&namespace);
    let writer = Writer::begin(&namespace, "db-2");
    let begun = |words: &str| {
        let running =
            Running::begin_until(&namespace, &["promote", "db", "--to", "1", "--yes"], words);
        running.signal("-KILL");
        running.end();
    };
    begun("#/# configure db-0");
    namespace.changes(&["undo", "db", "--take-over", "--yes"]);
    wait_for_primary(&namespace, "db-0");
    writer.until_more();
    proves(
        "killed while db-0 is configured to restart as a standby: undo keeps db-0 as the primary",
    );

    promote_request::undo_discards_a_promotion_that_was_requested_but_has_not_happened(&namespace);
    writer.until_more();

    // That undo may have restarted db-0 a second time. With the back-off that follows, the next
    // plan would have another step, and need another permission.
    namespace.kubectl(&["delete", "pod", "db-0"]).ok();
    wait_for_primary(&namespace, "db-0");
    writer.until_more();

    begun("#/# shut down PostgreSQL on db-0");
    namespace.changes(&["resume", "db", "--take-over", "--yes"]);
    wait_for_primary(&namespace, "db-1");
    writer.until_more();
    assert_nothing_lost(&namespace, "db-1", &writer.end());
    assert_eq!(service_target(&namespace), "db-1");
    proves(
        "killed during the switchover: resume ends with db-1 as the only primary, without data \
         loss",
    );
}

fn unsuitable_candidates_are_refused_with_the_reason(namespace: &Namespace) {
    let to = |pod: &'static str| ["promote", "db", "--to", pod];
    namespace.sql("db-1", "SELECT pg_wal_replay_pause()");
    namespace.refuses(&to("1"), &["replay is paused on db-1", "-- resume-replay"]);
    namespace.sql(
        "db-0",
        "CREATE TABLE t AS SELECT generate_series(1, 300000) AS n",
    );
    namespace.refuses(&to("1"), &["db-1 is", "behind", "--max-lag"]);
    let best = namespace.changes(&["promote", "db", "--dry-run"]);
    assert!(
        best.stderr.contains("> db-2") && best.stderr.contains("no: db-1 is"),
        "{best:?}"
    );
    proves("a candidate with paused replay and high lag is refused, and another one is proposed");
    namespace.sql("db-1", "SELECT pg_wal_replay_resume()");
    wait_for_primary(namespace, "db-0");

    namespace.sql(
        "db-0",
        "ALTER SYSTEM SET synchronous_standby_names = '\"db-1\"'",
    );
    namespace.sql("db-0", "SELECT pg_reload_conf()");
    namespace.until("db", "a synchronous standby", |report| {
        row(report, "db-1")["sync"] == "sync"
    });
    let dry = namespace.changes(&["promote", "db", "--to", "1", "--dry-run"]);
    assert!(
        dry.stdout
            .contains("set synchronous_standby_names = '\"db-0\"' on db-1"),
        "{dry:?}"
    );
    proves("synchronous_standby_names is adapted to the new roles");
    namespace.sql("db-0", "ALTER SYSTEM RESET synchronous_standby_names");
    namespace.sql("db-0", "SELECT pg_reload_conf()");

    namespace.sql(
        "db-1",
        "ALTER SYSTEM SET recovery_min_apply_delay = '10min'",
    );
    namespace.sql("db-1", "SELECT pg_reload_conf()");
    namespace.refuses(&to("1"), &["recovery_min_apply_delay"]);
    namespace.sql("db-1", "ALTER SYSTEM RESET recovery_min_apply_delay");
    namespace.sql("db-1", "SELECT pg_reload_conf()");
    proves("a delayed standby is refused");
}

/// Restarts the server of a member in its pod.
fn restart(namespace: &Namespace, pod: &str) {
    let before = namespace.sql(pod, "SELECT pg_postmaster_start_time()");
    // The connection may break before the command returns.
    namespace.exec(pod, &["sh", "-c", "kill -INT 1"]);
    eventually("another start", || {
        let now = namespace.exec(
            pod,
            &[
                "psql",
                "-U",
                "postgres",
                "-XAtqc",
                "SELECT pg_postmaster_start_time()",
            ],
        );
        if now.code == 0 && now.stdout != before {
            Ok(())
        } else {
            Err(now.combined())
        }
    });
}

fn alter(namespace: &Namespace, pod: &str, words: &str) {
    namespace.sql(pod, &format!("ALTER SYSTEM SET {words}"));
    namespace.sql(pod, "SELECT pg_reload_conf()");
}

fn a_candidate_without_archive_mode_is_restarted_first(namespace: &Namespace) {
    alter(namespace, "db-0", "archive_command = 'test -e %p'");
    for fix in ["promote db --to db-0", "restart db-1"] {
        namespace.refuses(
            &["promote", "db", "--to", "1"],
            &["archiving would stop", fix],
        );
        namespace.job(fix);
    }
    assert_eq!(namespace.sql("db-1", "SHOW archive_mode").trim(), "on");
    proves("a switchover that would end the archive is refused, and its fixes work");
}

/// Has the primary archive one file and then no more: before the first archived file, the number of
/// waiting files is unknown.
fn leave_unarchived(namespace: &Namespace) {
    namespace.sql("db-0", "SELECT txid_current(); SELECT pg_switch_wal()");
    eventually("archived WAL", || {
        let archived = namespace.sql("db-0", "SELECT last_archived_wal FROM pg_stat_archiver");
        if archived.trim().is_empty() {
            Err("none".to_owned())
        } else {
            Ok(())
        }
    });
    alter(namespace, "db-0", "archive_command = '/bin/false'");
    let switch = ["-c", "SELECT txid_current(); SELECT pg_switch_wal()"].repeat(20);
    namespace
        .exec("db-0", &[&["psql", "-U", "postgres"], &switch[..]].concat())
        .ok();
}

#[test]
fn unsafe_switchovers_are_refused_and_a_plan_lists_the_transactions_that_it_ends() {
    let namespace = Namespace::new("promote-nasty");
    start(&namespace);
    promote_request::a_standby_whose_wal_receiver_has_just_ended_is_promoted_immediately(
        &namespace,
    );
    unsuitable_candidates_are_refused_with_the_reason(&namespace);
    let set = |pod: &str, words: &str| alter(&namespace, pod, words);
    set("db-0", "archive_mode = 'on'");
    set("db-0", "archive_command = '/bin/true'");
    restart(&namespace, "db-0");
    wait_for_primary(&namespace, "db-0");

    let user = "unled";
    namespace.grant(user, &CHANGE);
    let forbidden = eventually("a permission that is missing", || {
        let words = ["promote", "db", "--to", "1", "--yes", "--as", user];
        let result = namespace.stateful(&words);
        if result.code == 4 {
            Err(result.stderr)
        } else {
            Ok(result)
        }
    });
    assert!(
        forbidden.code == 7 && forbidden.stderr.contains("patch services"),
        "{forbidden:?}"
    );
    assert_eq!(
        (
            service_target(&namespace).as_str(),
            namespace.journaled_plans().len()
        ),
        ("db-0", 0)
    );
    proves("without permission to patch the Service, the switchover is refused before it starts");

    set(
        "db-0",
        "synchronous_standby_names = '2 (\"db-1\", elsewhere)'",
    );
    namespace.refuses(
        &["promote", "db", "--to", "1"],
        &[
            "elsewhere",
            "commits would hang (synchronous standbys required: 2)",
        ],
    );
    set("db-0", "synchronous_standby_names = ''");
    proves("a promotion after which commits would hang is refused");

    namespace.sql(
        "db-1",
        "SELECT pg_create_physical_replication_slot('db_2', true)",
    );
    namespace.until("db", "a slot", |report| {
        row(report, "db-1")["role"]["value"] == "replica"
    });
    let dry = namespace.changes(&["promote", "db", "--to", "1", "--dry-run"]);
    assert!(
        dry.stdout.contains("create replication slot db_0 on db-1"),
        "{dry:?}"
    );
    proves("only the missing slot is created");

    a_candidate_without_archive_mode_is_restarted_first(&namespace);

    namespace.sql("db-0", "CREATE TABLE unfinished (n int)");
    let _idle = Session::open(
        &namespace,
        "db-0",
        "BEGIN; INSERT INTO unfinished VALUES (1);",
    );
    let _long = Session::open(
        &namespace,
        "db-0",
        "BEGIN; INSERT INTO unfinished VALUES (2); SELECT pg_sleep(300);",
    );
    leave_unarchived(&namespace);
    namespace.refuses(
        &["promote", "db", "--to", "1"],
        &[
            "WAL files are waiting to be archived on db-0",
            "--allow downtime",
        ],
    );
    proves(
        "a switchover while WAL files wait for a failing archiver is refused, with their number",
    );
    eventually("a transaction that is old", || {
        let output = namespace
            .stateful(&[
                "promote",
                "db",
                "--to",
                "1",
                "--allow",
                "downtime",
                "--dry-run",
            ])
            .combined();
        if output.contains("a transaction on db-0 is ") {
            Ok(())
        } else {
            Err(output)
        }
    });
    let done = namespace.changes(&["promote", "db", "--to", "1", "--allow", "downtime", "--yes"]);
    let output = done
        .combined()
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    for words in [
        "s old and will be rolled back",
        "1 idle in transaction, which is rolled back",
        "db-0 will rejoin as a standby in about 10 s",
    ] {
        assert!(output.contains(words), "{words}: {output}");
    }
    wait_for_primary(&namespace, "db-1");
    assert_eq!(
        namespace
            .sql("db-1", "SELECT count(*) FROM unfinished")
            .trim(),
        "0"
    );
    proves(
        "a switchover ends open transactions; the plan lists them, and their rows are rolled back",
    );

    set("db-1", "max_connections = 150");
    restart(&namespace, "db-1");
    let settings = [
        "max_connections is 100 on db-0 and 150 on db-1",
        "raise max_connections on db-0",
    ];
    namespace.refuses(&["promote", "db", "--to", "0"], &settings);
    proves("a candidate with fewer connections than its primary is refused");
}
