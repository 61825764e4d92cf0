//! The SQL statement that promotes PostgreSQL, and its undo, on real servers.

use crate::promote::wait_for_primary;
use crate::support::{Namespace, Running, eventually, print_screen, proves};

const PROMOTE: &str = include_str!("../../src/engines/postgres/promotion/promote.sql");
const END_CONFLICTS: &str = include_str!("../../src/engines/postgres/promotion/end-conflicts.sql");

/// Number of promotions. Without the workaround in the statement, one in five waits for
/// `wal_retrieve_retry_interval`, which is longer here than the timeout of the statement.
const TRIES: usize = 16;

/// Promotes a standby repeatedly, on two servers in one pod, right after its WAL receiver has ended
/// and before the next one has started. Prints a line for each. $0 is the statement, $1
/// the number of promotions.
const PROMOTE_REPEATEDLY: &str = r#"
    set -eu
    cd "$(mktemp -d)"
    export PGHOST=$PWD PGUSER=postgres PGDATABASE=postgres
    initdb -D first -U postgres -A trust -N >/dev/null
    printf '%s\n' 'port = 7001' "unix_socket_directories = '$PWD'" 'fsync = off' \
      "listen_addresses = '127.0.0.1'" 'wal_retrieve_retry_interval = 1h' >>first/postgresql.conf
    pg_ctl -D first -l log -w start >/dev/null
    pg_basebackup -p 7001 -D base -R -c fast
    echo 'port = 7002' >>base/postgresql.conf
    sql() { psql -p 7002 -XAtq -v ON_ERROR_STOP=1 "$@"; }
    for try in $(seq "$1"); do
      cp -a base second
      pg_ctl -D second -l log -w start >/dev/null
      streaming="SELECT pid FROM pg_stat_wal_receiver WHERE status = 'streaming'"
      until receiver=$(sql -c "$streaming") && [ -n "$receiver" ]; do sleep 0.05; done
      printf '%s\n' '\! kill '"$receiver" 'SELECT pg_sleep(0.002);' "$0" | sql >/dev/null
      sql -c "SELECT 'promoted' WHERE NOT pg_is_in_recovery()"
      pg_ctl -D second -m immediate stop >/dev/null
      rm -r second
    done
    pg_ctl -D first -m immediate stop >/dev/null"#;

pub(crate) fn a_standby_whose_wal_receiver_has_just_ended_is_promoted_immediately(
    namespace: &Namespace,
) {
    let statement = PROMOTE
        .replace("{seconds}", "60")
        .replace("{end conflicts}", END_CONFLICTS);
    let tries = TRIES.to_string();
    let user = [
        "setpriv",
        "--reuid=postgres",
        "--regid=postgres",
        "--init-groups",
    ];
    let argv = [
        &user[..],
        &["bash", "-c", PROMOTE_REPEATEDLY, &statement, &tries],
    ]
    .concat();
    let output = namespace.exec("db-2", &argv).ok();
    assert_eq!(output.matches("promoted").count(), TRIES, "{output}");
    proves(format!(
        "{TRIES} promotions right after the receiver ended did not wait for the next one"
    ));
}

pub(crate) fn undo_discards_a_promotion_that_was_requested_but_has_not_happened(
    namespace: &Namespace,
) {
    let on_candidate = |script: &str| namespace.exec("db-1", &["sh", "-c", script]);
    // A standby is not promoted before its restore_command returns.
    on_candidate("touch /tmp/slow").ok();
    // It becomes slow only after the plan has tested it.
    let slow = "while [ -e /tmp/slow ] && [ %f != FFFFFFFF.history ]; do sleep 1; done; false";
    namespace.sql(
        "db-1",
        &format!("ALTER SYSTEM SET restore_command = '{slow}'"),
    );
    namespace.sql("db-1", "SELECT pg_reload_conf()");
    let running = Running::begin_until(
        namespace,
        &["promote", "db", "--to", "1", "--yes"],
        "#/# shut down PostgreSQL on db-0",
    );
    eventually("a requested promotion", || {
        let sessions = namespace.sql(
            "db-1",
            "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'DO $promote$%'",
        );
        if sessions.trim() == "1" {
            Ok(())
        } else {
            Err(sessions)
        }
    });
    running.signal("-KILL");
    running.end();
    print_screen(
        &namespace
            .changes(&["undo", "db", "--take-over", "--yes"])
            .combined(),
    );
    on_candidate("rm -f /tmp/slow").ok();
    wait_for_primary(namespace, "db-0");
    proves("after undo, db-0 is the only primary, and db-1 streams from it");
}
