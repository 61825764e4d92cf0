//! Semi-synchronous MySQL and MariaDB: replicas acknowledge commits after a switchover, too, and no
//! commit hangs.

use crate::mysql::{Family, MARIADB, MYSQL, has_primary};
use crate::support::{Namespace, codes, in_turns, proves, short};

/// Timeout of a commit without acknowledgement, in seconds: longer than any wait in this test.
const TIMEOUT_S: u64 = 600;

/// The names of the variables in MySQL or MariaDB.
struct SemiSyncVariables {
    /// Sets a variable, persistently if the server supports that.
    set: &'static str,
    source: &'static str,
    replica: &'static str,
    start_receiver: &'static str,
}

pub(crate) fn commits_of_mysql_wait_for_replicas_after_a_switchover_and_none_hangs(
    namespace: &Namespace,
) {
    let words = SemiSyncVariables {
        set: "SET PERSIST",
        source: "rpl_semi_sync_source",
        replica: "rpl_semi_sync_replica",
        start_receiver: "START REPLICA IO_THREAD",
    };
    stays_semi_synchronous(MYSQL, namespace, &words);
    MYSQL.sql(
        namespace,
        "my-1",
        "SET PERSIST rpl_semi_sync_source_wait_for_replica_count = 2",
    );
    MYSQL.sql(
        namespace,
        "my-2",
        "SET PERSIST rpl_semi_sync_replica_enabled = OFF",
    );
    let expected = [
        "1 of 2 required replicas would acknowledge commits of my-1",
        "commits must not block",
    ];
    namespace.refuses(&["promote", "my", "--to", "1"], &expected);
    proves("a candidate that requires more acknowledgements than it would get is refused");
    // Even a persisted default would differ from the configuration of the other members.
    MYSQL.sql(
        namespace,
        "my-1",
        "SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = DEFAULT; RESET PERSIST \
         rpl_semi_sync_source_wait_for_replica_count",
    );
    disable(MYSQL, namespace, &words);
}

pub(crate) fn commits_of_mariadb_wait_for_replicas_after_a_switchover_and_none_hangs(
    namespace: &Namespace,
) {
    let words = SemiSyncVariables {
        set: "SET GLOBAL",
        source: "rpl_semi_sync_master",
        replica: "rpl_semi_sync_slave",
        start_receiver: "START SLAVE IO_THREAD",
    };
    stays_semi_synchronous(MARIADB, namespace, &words);
    disable(MARIADB, namespace, &words);
}

/// Makes replication asynchronous again.
fn disable(family: Family, namespace: &Namespace, words: &SemiSyncVariables) {
    let SemiSyncVariables {
        set,
        source,
        replica,
        start_receiver: _,
    } = words;
    for ordinal in 0..3 {
        let statements = format!("{set} {source}_enabled = OFF; {set} {replica}_enabled = OFF");
        family.sql(namespace, &family.pod(ordinal), &statements);
    }
    namespace.until(family.set, "asynchronous replication", |report| {
        family.is_healthy(report) && report["head"]["sync"].is_null()
    });
}

/// Enables waiting on the primary only and acknowledgements on the replicas only, and switches the
/// primary there and back.
fn stays_semi_synchronous(family: Family, namespace: &Namespace, words: &SemiSyncVariables) {
    let (set, [first, second, third]) = (family.set, [0, 1, 2].map(|at| family.pod(at)));
    let SemiSyncVariables {
        set: set_to,
        source,
        replica,
        start_receiver,
    } = words;
    let waits =
        format!("{set_to} {source}_timeout = {TIMEOUT_S}000; {set_to} {source}_enabled = ON");
    family.sql(namespace, &first, &waits);
    for pod in [&second, &third] {
        let confirms = format!(
            "{set_to} {replica}_enabled = ON; {}; {start_receiver}",
            family.stop_receiver
        );
        family.sql(namespace, pod, &confirms);
        // If waiting were enabled here by mistake, a commit would hang as well.
        family.sql(
            namespace,
            pod,
            &format!("{set_to} {source}_timeout = {TIMEOUT_S}000"),
        );
    }
    let rule = |report: &serde_json::Value| {
        let sync = &report["head"]["sync"];
        sync["setting"] == "semi-synchronous"
            && sync["wanted"] == 1
            && sync["confirming"]["value"] == 2
    };
    let report = namespace.until(set, "commits that two replicas acknowledge", rule);
    assert_eq!(codes(&report), [] as [&str; 0], "{}", short(&report));
    namespace.screen(set);
    family.sql(
        namespace,
        &first,
        "CREATE DATABASE semi; CREATE TABLE semi.kept (n INT PRIMARY KEY); CREATE USER IF NOT \
         EXISTS semi; GRANT INSERT ON semi.* TO semi",
    );

    let turns = in_turns(&first, &second, 2);
    for (number, (_, to)) in turns.iter().enumerate() {
        let done = namespace.changes(&["promote", set, "--to", to, "--yes"]);
        assert!(
            done.combined()
                .contains(&format!("commits on {to} wait for 1 of 2 replicas")),
            "{done:?}"
        );
        let unacknowledged = || {
            family.sql(
                namespace,
                to,
                &format!("SHOW GLOBAL STATUS LIKE '{source}_no_tx'"),
            )
        };
        let before = unacknowledged();
        assert!(before.contains("_no_tx"), "{before}");
        family.sql(
            namespace,
            to,
            &format!("INSERT INTO semi.kept VALUES ({number})"),
        );
        assert_eq!(unacknowledged(), before, "the commit has timed out");
        // A replica with waiting enabled would not apply this.
        let report = namespace.until(set, "all members up to date, two acknowledge", |report| {
            has_primary(report, to) && rule(report)
        });
        assert_eq!(codes(&report), [] as [&str; 0], "{}", short(&report));
        let count = (number + 1).to_string();
        for pod in [&first, &second, &third] {
            assert_eq!(
                family.sql(namespace, pod, "SELECT COUNT(*) FROM semi.kept"),
                count,
                "{pod}"
            );
        }
    }
    proves(format!(
        "{}: commits waited for one of two replicas after {} switchovers, and none hung",
        family.manifest,
        turns.len()
    ));
}
