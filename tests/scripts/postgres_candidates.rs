//! PostgreSQL: candidates, standbys and clients whose WAL positions do not show that a promotion
//! would lose data or stop writes.

use kubectl_stateful::engine_api::SwitchoverPath;
use kubectl_stateful::plan::Effect;

use super::node::COMMAND_TIMEOUT_SECONDS;
use super::postgres::{rows, signal, sql, start_with_data};
use super::program::{argv, result};
use super::set::{StatefulSet, eventually};

const SLEEP: &str = "SELECT pg_sleep(50)";

/// Starts a client that runs statements and keeps its transaction open.
fn open_session(set: &StatefulSet, ordinal: usize, statements: &str) -> impl Sized + use<> {
    let argv = [
        "psql", "-U", "postgres", "-c", "BEGIN", "-c", statements, "-c", SLEEP,
    ]
    .map(str::to_owned);
    let session = set.pods[ordinal].spawn(&argv, COMMAND_TIMEOUT_SECONDS);
    eventually("a session", || {
        if has_session(set, ordinal) {
            Ok(())
        } else {
            Err("none".to_owned())
        }
    });
    session
}

fn has_session(set: &StatefulSet, ordinal: usize) -> bool {
    sql(
        set,
        ordinal,
        &format!("SELECT count(*) FROM pg_stat_activity WHERE query = '{SLEEP}'"),
    ) != "0"
}

pub(crate) fn configure(set: &StatefulSet, ordinal: usize, setting: &str) {
    sql(
        set,
        ordinal,
        &format!("ALTER SYSTEM SET {setting}; SELECT pg_reload_conf()"),
    );
}

#[test]
fn unlogged_tables_of_all_databases_are_named() {
    let set = start_with_data();
    sql(&set, 0, r#"CREATE DATABASE "host=other""#);
    set.pods[0].sh("PGDATABASE=host=other psql -U postgres -c 'CREATE UNLOGGED TABLE cache ()'");
    assert_eq!(
        set.refusal("unlogged"),
        r#"db-0 has unlogged tables: "'host=other'.public.cache""#
    );
}

#[test]
fn a_query_that_blocks_replay_does_not_block_the_promotion() {
    let set = start_with_data();
    for (from, to, path) in [(0, 1, SwitchoverPath::Fast), (1, 0, SwitchoverPath::Safe)] {
        configure(&set, to, "max_standby_streaming_delay = -1");
        set.wait_until_all_replicate_from(from);
        eventually("the table", || {
            if sql(&set, to, "SELECT to_regclass('written')").is_empty() {
                Err(String::new())
            } else {
                Ok(())
            }
        });
        let block_replay = |column: &str| {
            let report = open_session(&set, to, "SELECT count(*) FROM written");
            sql(
                &set,
                from,
                &format!("ALTER TABLE written ADD {column}_{to} int"),
            );
            report
        };
        let _early = block_replay("early");
        let promotion = set.plan_switchover(from, to, path);
        set.run_steps(&promotion.before);
        assert!(!has_session(&set, to), "it ends before the pause");

        let _late = block_replay("late");
        set.run_steps(promotion.fence.iter().chain(&promotion.promote));
        assert!(!has_session(&set, to));
        set.run_steps(&promotion.after);
        assert_eq!(rows(&set, to), "100");
    }
}

#[test]
fn the_wait_for_the_shutdown_does_not_block_replay_itself() {
    let set = start_with_data();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    set.run_steps(&promotion.before);
    let Effect::Coordinate { waiter, .. } = &promotion.promote[0].effect else {
        panic!("{:?}", promotion.promote)
    };
    let argv = argv(&waiter.operation);
    let mut waiting = set.pods[1].spawn(&argv, COMMAND_TIMEOUT_SECONDS);
    assert!(waiting.wait_until_ready());
    eventually("the loop", || {
        let sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        (sql(&set, 1, sleepers) == "1")
            .then_some(())
            .ok_or_else(String::new)
    });

    sql(&set, 0, "DELETE FROM written WHERE number > 60");
    sql(&set, 0, "VACUUM (TRUNCATE false) written");
    set.pods[0].sh("kill -INT $(head -n 1 $PGDATA/postmaster.pid)");
    result(&argv, waiting.finish("")).unwrap();
    assert_eq!(sql(&set, 1, "SELECT pg_is_in_recovery()"), "f");
    assert_eq!(rows(&set, 1), "60");
}

#[test]
fn a_slow_restore_command_stops_the_switchover_before_any_change() {
    let set = start_with_data();
    configure(&set, 1, "restore_command = 'sleep 2.5; cp /archive/%f %p'");
    let test = &set.plan_switchover(0, 1, SwitchoverPath::Fast).before[0].effect;
    assert!(
        set.apply(test)
            .unwrap_err()
            .contains("writes would pause five times as long")
    );
    configure(&set, 1, "restore_command = 'cp /archive/%f %p'");
    set.apply(test).unwrap();
}

#[test]
fn the_safe_path_disconnects_clients_and_does_not_wait_for_a_standby_that_hangs() {
    let set = start_with_data();
    // The command line sets wal_sender_timeout.
    let conninfo = sql(&set, 2, "SHOW primary_conninfo").replace('\'', "''");
    configure(
        &set,
        2,
        &format!("primary_conninfo = '{conninfo} options=''-c wal_sender_timeout=0'' '"),
    );
    set.wait_until_all_replicate_from(0);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Safe);
    set.run_steps(&promotion.before);
    let receiver = sql(&set, 2, "SELECT pid FROM pg_stat_wal_receiver");
    signal(&set, 2, "STOP", "walreceiver");
    set.run_steps(&promotion.fence);
    set.pods[2].sh(&format!("kill -CONT {receiver}"));
    let _pool = open_session(&set, 0, "");
    set.run_steps(promotion.promote.iter().chain(&promotion.after));
    assert!(!has_session(&set, 0));
}

#[test]
fn the_write_pause_includes_the_return_of_the_only_synchronous_standby() {
    let set = start_with_data();
    configure(&set, 0, r#"synchronous_standby_names = '"db-1"'"#);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    assert!(
        promotion
            .summary
            .clients
            .contains("for a synchronous standby until db-0 has restarted"),
        "{}",
        promotion.summary.clients
    );
    let blocked = &promotion.after[..promotion.details.steps_until_commits];
    set.run_steps(
        promotion
            .before
            .iter()
            .chain(&promotion.promote)
            .chain(blocked),
    );
    assert_eq!(
        sql(
            &set,
            1,
            "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'"
        ),
        "db-0"
    );
}

/// The postmaster does not accept connections, but sessions and WAL senders still work.
#[test]
fn a_failover_from_a_primary_that_still_streams_is_refused() {
    let set = start_with_data();
    set.pods[0].sh("kill -STOP $(cat /server)");
    let objections = set.failover(0, 1).objections;
    assert!(
        objections
            .iter()
            .any(|objection| objection.rule.allow()
                == Some(kubectl_stateful::model::Allow::DataLoss)),
        "{objections:?}"
    );
}
