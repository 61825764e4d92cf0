//! MySQL and MariaDB with GTID replication: status, switchovers, migration and scale-down.

use serde_json::Value;

use crate::migrate::a_primary_is_migrated;
use crate::mysql_semi_sync;
use crate::rebuild::rebuild;
use crate::restart::restart;
use crate::support::{
    BackgroundLoops, CommandResult, DETACHED, Dialect, Namespace, Oracle, codes, edited, finding,
    in_turns, proves, row, rows, short, workload,
};

/// The differences between MySQL and MariaDB.
#[derive(Clone, Copy)]
pub(crate) struct Family {
    /// The StatefulSet, and the manifest of the workload.
    pub(crate) set: &'static str,
    pub(crate) manifest: &'static str,
    pub(crate) container: &'static str,
    pub(crate) server: &'static str,
    engine: &'static str,
    password: &'static str,
    pub(crate) stop_receiver: &'static str,
    stop_applier: &'static str,
    start_applier: &'static str,
    /// Changes the password of the replica for its primary to `PASSWORD`.
    log_in: &'static str,
    /// Makes a replica a second, writable primary.
    make_primary: &'static str,
}

pub(crate) const MYSQL: Family = Family {
    set: "my",
    manifest: "mysql",
    container: "mysql",
    server: "mysqld",
    engine: "mysql",
    password: "MYSQL_ROOT_PASSWORD",
    stop_receiver: "STOP REPLICA IO_THREAD",
    stop_applier: "STOP REPLICA SQL_THREAD",
    start_applier: "START REPLICA SQL_THREAD",
    log_in: "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD = 'PASSWORD'; START \
             REPLICA",
    make_primary: "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL super_read_only = OFF; SET GLOBAL \
                   read_only = OFF",
};

pub(crate) const MARIADB: Family = Family {
    set: "maria",
    manifest: "mariadb",
    container: "mariadb",
    server: "mariadbd",
    engine: "mariadb",
    password: "MARIADB_ROOT_PASSWORD",
    stop_receiver: "STOP SLAVE IO_THREAD",
    stop_applier: "STOP SLAVE SQL_THREAD",
    start_applier: "START SLAVE SQL_THREAD",
    log_in: "STOP SLAVE; CHANGE MASTER TO MASTER_PASSWORD = 'PASSWORD'; START SLAVE",
    make_primary: "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = OFF",
};

/// MySQL with Group Replication, which elects its primary.
pub(crate) const GROUP: Family = Family {
    set: "gr",
    manifest: "mysql-group",
    ..MYSQL
};

/// MariaDB Galera, where all members accept writes.
pub(crate) const GALERA: Family = Family {
    set: "ga",
    manifest: "mariadb-galera",
    ..MARIADB
};

impl Family {
    pub(crate) fn pod(self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.set)
    }

    /// Starts the workload and waits until both replicas are up to date.
    pub(crate) fn start(self, test: &str) -> Namespace {
        self.start_from(test, &workload(self.manifest))
    }

    fn start_from(self, test: &str, manifest: &str) -> Namespace {
        let namespace = Namespace::new(&format!("{}-{test}", self.set));
        namespace.start(manifest, self.set, 3);
        namespace.until(
            self.set,
            "a primary and two replicas that receive",
            |report| self.is_healthy(report),
        );
        namespace
    }

    pub(crate) fn is_healthy(self, report: &Value) -> bool {
        let follows = |at| follows(row(report, &self.pod(at)));
        rows(report).len() == 3 && report["head"]["ready"] == 3 && (1..3).all(follows)
    }

    pub(crate) fn try_sql(
        self,
        namespace: &Namespace,
        pod: &str,
        statement: &str,
    ) -> CommandResult {
        let script = format!(
            "MYSQL_PWD=${} exec mysql -u root -BN -e \"$1\"",
            self.password
        );
        namespace.exec_in(
            pod,
            self.container,
            &["sh", "-c", &script, "sql", statement],
        )
    }

    #[track_caller]
    pub(crate) fn sql(self, namespace: &Namespace, pod: &str, statement: &str) -> String {
        self.try_sql(namespace, pod, statement)
            .ok()
            .trim()
            .to_owned()
    }

    /// Inserts 100,000 rows.
    fn fill(self, namespace: &Namespace) {
        let digits: Vec<String> = (0..10)
            .map(|digit| format!("SELECT {digit} AS n"))
            .collect();
        let digits = digits.join(" UNION ALL ");
        let places: Vec<String> = ["a", "b", "c", "d", "e"]
            .map(|name| format!("({digits}) AS {name}"))
            .to_vec();
        let statements = format!(
            "CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE shop.kept (n INT PRIMARY KEY, filler \
             VARCHAR(200)); INSERT INTO shop.kept SELECT 1 + a.n + 10 * b.n + 100 * c.n + 1000 * \
             d.n + 10000 * e.n, REPEAT('x', 200) FROM {}",
            places.join(", ")
        );
        self.sql(namespace, &self.pod(0), &statements);
    }
}

/// MariaDB as the common images set it up: root can write to a replica from any pod.
pub(crate) fn mariadb_with_remote_root() -> String {
    let revoke = "REVOKE READ_ONLY ADMIN ON *.* FROM root@'%';";
    edited(&workload("mariadb"), &[(revoke, "")])
}

pub(crate) fn follows(row: &Value) -> bool {
    row["role"]["value"] == "replica" && lag_bytes(row) == Some(0)
}

fn lag_bytes(row: &Value) -> Option<u64> {
    row["lag"]["bytes"]["value"].as_u64()
}

#[test]
fn switchovers_migration_and_scale_down_of_mysql_lose_no_data() {
    let plugins =
        "--mysqlx=0 --plugin-load-add=semisync_source.so --plugin-load-add=semisync_replica.so";
    let namespace = MYSQL.start_from("all", &workload("mysql").replace("--mysqlx=0", plugins));
    mysql_semi_sync::commits_of_mysql_wait_for_replicas_after_a_switchover_and_none_hangs(
        &namespace,
    );
    status_is_correct(MYSQL, &namespace);
    harmless_errant_transactions_are_cured_as_printed(&namespace);
    let read = |pod: &str| MYSQL.sql(&namespace, pod, "CHECKSUM TABLE shop.kept");
    a_primary_is_migrated(&namespace, "my", &[], &read);
    restart(&namespace, "my", &["my"]);
    namespace.changes(&["promote", "my", "--to", "0", "--yes"]);
    rebuild(&namespace, "my-2", &[]);
    assert_eq!(read("my-2"), read("my-0"));
    switches_over(MYSQL, &namespace);
    scales_down_and_undoes(MYSQL, &namespace);
    two_members_accept_writes(MYSQL, &namespace);
}

#[test]
pub(crate) fn switchovers_and_scale_down_of_mariadb_lose_no_data() {
    let namespace = MARIADB.start("all");
    mysql_semi_sync::commits_of_mariadb_wait_for_replicas_after_a_switchover_and_none_hangs(
        &namespace,
    );
    status_is_correct(MARIADB, &namespace);
    let oracle = Oracle::begin(&namespace, Dialect::MYSQL, "maria-rw");
    switches_over(MARIADB, &namespace);
    oracle.assert_same("a switchover");
    oracle.end();
    scales_down_and_undoes(MARIADB, &namespace);
    two_members_accept_writes(MARIADB, &namespace);
}

/// Reports on a healthy StatefulSet, then with a replica that applies nothing, one whose password
/// is rejected, and one that is disconnected.
fn status_is_correct(family: Family, namespace: &Namespace) {
    let [first, second, third] = [0, 1, 2].map(|at| family.pod(at));
    let report = namespace.report(family.set, &[]);
    assert_eq!(report["head"]["engine"]["engine"], family.engine);
    assert_eq!(
        report["head"]["primaries"]["value"],
        serde_json::json!([first])
    );
    let version = family.sql(namespace, &first, "SELECT VERSION()");
    assert_eq!(
        report["head"]["version"]["value"],
        version.split('-').next().expect("a version")
    );
    assert_eq!(codes(&report), [] as [&str; 0], "{}", short(&report));
    assert_eq!(
        row(&report, &first)["safe"]["blockers"][0]["code"],
        "primary"
    );
    assert_eq!(
        row(&report, &second)["safe"]["answer"],
        "yes",
        "{}",
        short(&report)
    );
    let screen = namespace.screen(family.set);
    assert!(!screen.contains("not-a-secret"), "{screen}");
    proves(format!(
        "{} {version}: roles and lag are correct",
        family.engine
    ));
    assert_eq!(
        namespace.console(&[family.set, "--", "mysql", "-Ne", "SELECT @@hostname"]),
        first
    );
    assert_eq!(
        namespace.console(&[family.set, "--replica", "--", "-Ne", "SELECT @@read_only"]),
        "1"
    );
    proves("exec logs in to the primary and to a replica");

    sessions_are_counted(family, namespace, &first);
    a_stopped_applier_has_lag(family, namespace, &third);
    a_refused_password_is_unknown(family, namespace, &second);
    a_disconnected_replica_reports_the_error(family, namespace, &second);
}

fn harmless_errant_transactions_are_cured_as_printed(namespace: &Namespace) {
    let as_start_scripts_do = "SET GLOBAL super_read_only = OFF; FLUSH PRIVILEGES; FLUSH \
                               PRIVILEGES; SET GLOBAL super_read_only = ON";
    MYSQL.sql(namespace, "my-1", as_start_scripts_do);
    let report = namespace.until_found("my", "errant-transactions");
    let cure = finding(&report, "errant-transactions")["options"][0]["command"].as_str();
    namespace.type_line(cure.expect("a command"));

    let executed = |pod| MYSQL.sql(namespace, pod, "SELECT @@gtid_executed");
    let is_subset = format!(
        "SELECT GTID_SUBSET('{}', @@gtid_executed)",
        executed("my-1")
    );
    assert_eq!(MYSQL.sql(namespace, "my-0", &is_subset), "1");
    assert!(!codes(&namespace.report("my", &[])).contains(&"errant-transactions"));
    proves("errant transactions are recorded as empty ones");
}

fn sessions_are_counted(family: Family, namespace: &Namespace, pod: &str) {
    let script = format!(
        "export MYSQL_PWD=${}; (mysql -u root -e 'SELECT SLEEP(300)' & (echo 'CREATE DATABASE IF \
         NOT EXISTS s; CREATE TABLE s.s (n INT PRIMARY KEY); BEGIN; INSERT INTO s.s VALUES (1);'; \
         sleep 300) | mysql -u root; wait; printf {DETACHED} >/proc/self/comm) >/dev/null 2>&1 &",
        family.password
    );
    namespace
        .exec_in(pod, family.container, &["sh", "-c", &script])
        .ok();
    namespace.until(
        family.set,
        "one session idle in a transaction and one active",
        |report| {
            let sessions = &row(report, pod)["sessions"]["value"];
            sessions["idleInTransaction"] == 1 && sessions["active"] == 1
        },
    );
    let kill = "SELECT GROUP_CONCAT('KILL ', ID SEPARATOR ';') FROM information_schema.processlist \
                WHERE USER = 'root' AND ID <> CONNECTION_ID()";
    let kill = family.sql(namespace, pod, kill);
    family.sql(namespace, pod, &kill);
    proves("sessions are counted by state");
}

fn a_stopped_applier_has_lag(family: Family, namespace: &Namespace, pod: &str) {
    family.sql(namespace, pod, family.stop_applier);
    family.fill(namespace);
    let set = family.set;
    let report = namespace.until(set, "lag over 16 MiB", |report| {
        codes(report).contains(&"lag-high") && codes(report).contains(&"replay-paused")
    });
    let lag = lag_bytes(row(&report, pod)).expect("bytes");
    let written = family.sql(namespace, &family.pod(0), "SHOW BINARY LOGS");
    let written: u64 = written
        .lines()
        .filter_map(|line| line.split('\t').nth(1)?.parse::<u64>().ok())
        .sum();
    assert!(lag > 16 << 20 && lag <= written, "{lag} of {written}");
    namespace.screen(set);
    family.sql(namespace, pod, family.start_applier);
    namespace.until(set, "the replica caught up", |report| {
        family.is_healthy(report) && !codes(report).contains(&"lag-high")
    });
    proves(format!(
        "a stopped applier thread has a lag of {lag} bytes, of {written} in the primary's binary \
         logs"
    ));
}

fn a_refused_password_is_unknown(family: Family, namespace: &Namespace, pod: &str) {
    // The server's password no longer matches the environment of the pod.
    let quiet = if family.engine == "mysql" {
        "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0;"
    } else {
        "SET sql_log_bin = 0;"
    };
    let changed = format!("{quiet} ALTER USER root@localhost IDENTIFIED BY 'another'");
    family.sql(namespace, pod, &changed);
    let report = namespace.until_found(family.set, "probe-failed");
    let why = row(&report, pod)["role"]["unknown"]
        .as_str()
        .unwrap_or_else(|| panic!("{}", short(&report)));
    assert!(
        why.contains("ERROR 1045") && why.contains("Access denied"),
        "{why}"
    );
    namespace.screen(family.set);
    namespace.refuses(
        &["scale-down", family.set, "--replicas", "2"],
        &["role of", "unknown"],
    );
    let back = format!(
        "MYSQL_PWD=another exec mysql -u root -e \"{quiet} ALTER USER root@localhost IDENTIFIED BY \
         '${}'{}\"",
        family.password,
        if family.engine == "mysql" {
            "; SET GLOBAL super_read_only = ON"
        } else {
            ""
        }
    );
    namespace
        .exec_in(pod, family.container, &["sh", "-c", &back])
        .ok();
    namespace.until(family.set, "the correct password again", |report| {
        family.is_healthy(report)
    });
    proves(format!(
        "if the password is rejected, the role is unknown: {why}"
    ));
}

fn a_disconnected_replica_reports_the_error(family: Family, namespace: &Namespace, pod: &str) {
    family.sql(
        namespace,
        pod,
        &family.log_in.replace("PASSWORD'", "wrong'"),
    );
    let report = namespace.until(family.set, "a disconnected replica", |report| {
        codes(report).contains(&"replica-disconnected")
            && finding(report, "replica-disconnected")["message"]
                .to_string()
                .contains("error 1045")
    });
    let row_of = row(&report, pod);
    assert_eq!(row_of["role"]["value"], "replica", "{}", short(&report));
    assert!(
        row_of["lag"]["bytes"]["unknown"].is_string(),
        "{}",
        short(&report)
    );
    namespace.screen(family.set);
    namespace.refuses(
        &["scale-down", family.set, "--replicas", "2"],
        &["no remaining replica is ready and replicates"],
    );
    family.sql(
        namespace,
        pod,
        &family.log_in.replace("PASSWORD'", "not-a-secret-either'"),
    );
    namespace.until(family.set, "the replica is connected again", |report| {
        family.is_healthy(report)
    });
    proves("a disconnected replica has unknown lag, and the error is reported");
}

/// Removes and adds a replica, while the second member is the primary.
fn scales_down_and_undoes(family: Family, namespace: &Namespace) {
    let (set, [first, second, third]) = (family.set, [0, 1, 2].map(|at| family.pod(at)));
    let count = |pod: &str| family.sql(namespace, pod, "SELECT COUNT(*), SUM(n) FROM shop.kept");
    let (claim, before) = (
        namespace.field(&format!("pvc/data-{third}"), "{.metadata.uid}"),
        count(&second),
    );
    let down = namespace.changes(&["scale-down", set, "--replicas", "2", "--yes"]);
    assert!(
        down.stderr.contains(&format!("keeps pvc/data-{third}")),
        "{down:?}"
    );
    assert_eq!(
        (
            namespace.replicas(set),
            [&first, &second].map(|pod| count(pod))
        ),
        (2, [before.clone(), before.clone()])
    );
    proves("3 -> 2: every row exists");

    family.sql(namespace, &second, "INSERT INTO shop.kept VALUES (0, '')");
    namespace.changes(&["undo", set, "--yes"]);
    namespace.until(set, "the member replicates again", |report| {
        has_primary(report, &second)
    });
    assert_eq!(count(&third), count(&second));
    assert_ne!(count(&third), before);
    assert_eq!(
        namespace.field(&format!("pvc/data-{third}"), "{.metadata.uid}"),
        claim
    );
    proves("undo starts the member on its old volume, and it catches up");
}

/// Makes the last member a second primary, and then the only one.
fn two_members_accept_writes(family: Family, namespace: &Namespace) {
    let (set, second, third) = (family.set, family.pod(1), family.pod(2));
    let down = ["scale-down", set, "--replicas", "2"];
    family.sql(namespace, &third, family.make_primary);
    let report = namespace.until_found(set, "two-primaries");
    assert_eq!(finding(&report, "two-primaries")["severity"], "critical");
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["safe"]["answer"] != "yes"),
        "{}",
        short(&report)
    );
    namespace.screen(set);
    namespace.refuses(&down, &["accept writes"]);
    proves("two writable members are two primaries, and no pod is safe to stop");

    let read_only = if family.engine == "mysql" {
        "super_read_only"
    } else {
        "read_only"
    };
    family.sql(namespace, &second, &format!("SET GLOBAL {read_only} = ON"));
    namespace.refuses(&down, &[&format!("{third} is the primary")]);
    proves("the primary is not removed");
}

/// Creates a procedure that tests whether a member accepts writes. It returns when it began, and 1
/// if the member is read-only.
const TRIES: &str = "DELIMITER //
    CREATE PROCEDURE shop.tries() SQL SECURITY INVOKER BEGIN
      DECLARE began DECIMAL(20, 6) DEFAULT UNIX_TIMESTAMP(SYSDATE(6));
      DECLARE EXIT HANDLER FOR 1290 SELECT began, 1;
      INSERT INTO tried VALUES (); SELECT began, 0;
    END //";

/// Makes the second member the primary, while clients write and test writes check which members are
/// writable.
pub(crate) fn switches_over(family: Family, namespace: &Namespace) {
    let (set, [first, second, third]) = (family.set, [0, 1, 2].map(|at| family.pod(at)));
    family.sql(
        namespace,
        &first,
        "CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE shop.written (n BIGINT PRIMARY KEY); \
         CREATE TABLE shop.tried (n INT AUTO_INCREMENT PRIMARY KEY); CREATE USER app@'%' \
         IDENTIFIED BY 'app'; GRANT ALL ON shop.* TO app@'%'",
    );
    family.sql(namespace, &first, TRIES);
    namespace.until(set, "both replicas have the tables", |report| {
        family.is_healthy(report)
    });
    let loops = BackgroundLoops {
        namespace,
        pod: &third,
        container: family.container,
    };
    let client = "MYSQL_PWD=app mysql -nBN -u app --connect-timeout=1 shop -h";
    loops.write(
        &format!("{client} {set}-rw"),
        "INSERT INTO written VALUES ($n); SELECT $n;",
    );
    for pod in [&first, &second, &third] {
        let cases = format!("[0-9]*) set -- $line; echo $1 {pod} $2 ;;");
        loops.try_writes_on(
            &format!("{client} {pod}.{set}"),
            "CALL tries();",
            0.2,
            &cases,
        );
    }
    loops.until_written(20);

    let turns = in_turns(&first, &second, 1);
    for (from, to) in &turns {
        let done = namespace.changes(&[
            "promote",
            set,
            "--to",
            to,
            "--expected-primary",
            from,
            "--yes",
        ]);
        assert!(done.stderr.contains("no data loss"), "{done:?}");
        loops.until_written(20);
        // While clients write, the lag is rarely 0.
        namespace.until(set, "all replicas follow the new primary", |report| {
            let is_connected =
                |row: &&Value| row["role"]["value"] == "replica" && lag_bytes(row).is_some();
            report["head"]["primaries"]["value"] == serde_json::json!([to])
                && rows(report).iter().filter(is_connected).count() == 2
        });
    }
    let read = |pod: &str| {
        namespace.until(set, "all members up to date", |report| {
            has_primary(report, &second)
        });
        family.sql(namespace, pod, "SELECT n FROM shop.written")
    };
    let safe = loops.end_without_loss(&second, &[&first, &second, &third], &read);
    proves(format!(
        "{} switchovers of {}: {safe}",
        turns.len(),
        family.manifest
    ));

    namespace.recreate(&[&first]);
    namespace.until(set, "the old primary is back as a replica", |report| {
        report["head"]["ready"] == 3 && has_primary(report, &second)
    });
    proves("the old primary stays a replica after a restart");
}

pub(crate) fn has_primary(report: &Value, primary: &str) -> bool {
    let others = || rows(report).iter().filter(|row| row["pod"] != primary);
    report["head"]["primaries"]["value"] == serde_json::json!([primary])
        && others().count() == 2
        && others().all(follows)
}
