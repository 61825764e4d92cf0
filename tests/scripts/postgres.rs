//! PostgreSQL: switchover, failover, rejoin of a failed primary, removal of a standby.

use std::thread;
use std::time::Duration;

use kubectl_stateful::engine_api::{DataLoss, FailoverDetails, Promotion, SwitchoverPath};
use kubectl_stateful::model::{Known, Outcome, Role};
use kubectl_stateful::plan::{Effect, HELPER_INPUT};

use super::node::COMMAND_TIMEOUT_SECONDS;
use super::program::{argv, result, stdout_of};
use super::set::{Fixture, StatefulSet, eventually};

const POSTGRES: Fixture = Fixture {
    engine: "postgres",
    name: "db",
    image: "postgres:17",
    environment: &[
        "PATH=/usr/lib/postgresql/17/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/\
         bin",
        "LANG=C.UTF-8",
        "PGDATA=/var/lib/postgresql/data/pgdata",
        "POSTGRES_PASSWORD=superuser's password",
    ],
    path: "/var/lib/postgresql/data",
    command: r#"
        if [ ! -e "$PGDATA" ] && [ "$HOSTNAME" != db-0 ]; then
          export PGPASSWORD=replicator
          pg_basebackup -d "host=db-0.db user=replicator application_name=$HOSTNAME" -D "$PGDATA" \
            -R -X stream -c fast -S "db_${HOSTNAME#*-}" ||
            { rm -rf "$PGDATA"; exit; }
        fi
        exec docker-entrypoint.sh postgres -c shared_buffers=16MB -c wal_log_hints=on \
          -c max_wal_size=256MB -c wal_keep_size=64MB \
          -c wal_receiver_timeout=2s -c wal_sender_timeout=2s \
          -c wal_retrieve_retry_interval=200ms"#,
    initialise: r#"
        export PGPASSWORD=$POSTGRES_PASSWORD
        until psql -U postgres -h 127.0.0.1 -c 'SELECT 1'; do sleep 0.1; done
        if [ "$HOSTNAME" = db-0 ]; then
          echo 'host replication replicator all scram-sha-256' >>"$PGDATA/pg_hba.conf"
          psql -U postgres -c "CREATE ROLE replicator REPLICATION LOGIN PASSWORD 'replicator'" \
            -c 'SELECT pg_reload_conf()' \
            -c "SELECT pg_create_physical_replication_slot(name, true) FROM (VALUES ('db_1'), \
              ('db_2')) AS slot (name)"
        fi"#,
    programs: "psql pg_basebackup pg_controldata pg_ctl pg_rewind pg_waldump postgres",
    stop: "INT",
};

/// The newest version that can be had. Its checkpoint record is longer than that of 12 to 18.
const POSTGRES_19: Fixture = Fixture {
    image: "postgres-next:19",
    environment: &[
        "PATH=/usr/lib/postgresql/19/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "LANG=C.UTF-8",
        "PGDATA=/var/lib/postgresql/data/pgdata",
        "POSTGRES_PASSWORD=superuser's password",
    ],
    ..POSTGRES
};

/// Runs a statement as the superuser.
#[track_caller]
pub(crate) fn sql(set: &StatefulSet, ordinal: usize, statement: &str) -> String {
    let argv = ["psql", "-XAtqU", "postgres", "-v", "ON_ERROR_STOP=1"].map(str::to_owned);
    let output = stdout_of(set.pods[ordinal].run(&argv, statement));
    output
        .unwrap_or_else(|why| panic!("{statement}: {why}"))
        .trim_end()
        .to_owned()
}

/// The effect that prepares the primary to start as a standby.
fn configure_standby<Details>(promotion: &Promotion<Details>) -> &Effect {
    let mut effects = promotion.before.iter().map(|step| &step.effect);
    effects
        .rfind(|effect| matches!(effect, Effect::Pipe { .. }))
        .unwrap()
}

/// Starts a StatefulSet with a table of 100 rows.
pub(crate) fn start_with_data() -> StatefulSet {
    start_version_with_data(&POSTGRES)
}

fn start_version_with_data(fixture: &'static Fixture) -> StatefulSet {
    let set = StatefulSet::start(fixture);
    sql(
        &set,
        0,
        "CREATE TABLE written AS SELECT generate_series(1, 100) AS number",
    );
    set
}

pub(crate) fn rows(set: &StatefulSet, ordinal: usize) -> String {
    sql(set, ordinal, "SELECT count(*) FROM written")
}

#[test]
fn fast_switchover_loses_no_data() {
    let set = start_with_data();
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    assert_eq!(rows(&set, 1), "100");
    assert_eq!(
        set.pods[0].sh("ls -A $PGDATA | grep kubectl-stateful || true"),
        ""
    );
    assert_eq!(sql(&set, 0, "SHOW default_transaction_read_only"), "off");
}

#[test]
fn postgresql_19_is_switched_over_failed_over_and_rewound() {
    let mut set = start_version_with_data(&POSTGRES_19);
    for (from, to) in [(0, 1), (1, 0)] {
        let promotion = set.plan_switchover(from, to, SwitchoverPath::Fast);
        assert!(promotion.fence.is_empty(), "not the fast path");
        set.run_switchover(from, to, SwitchoverPath::Fast);
        set.wait_until_all_replicate_from(to);
        assert_eq!(rows(&set, to), "100");
    }

    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    assert_eq!(data_loss(&promotion).transactions, Known::Value(3));
    let rejoin = set.run_failover(0, &promotion).unwrap();
    assert_eq!(set.rejoin(0, &rejoin).unwrap(), "rewound");
    set.wait_until_all_replicate_from(1);
    assert_eq!(rows(&set, 0), "100");
}

#[test]
fn safe_switchover_loses_no_data_and_can_be_undone() {
    let set = start_with_data();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Safe);
    let preparation = || promotion.before.iter().chain(&promotion.fence);
    set.run_steps(preparation());
    set.undo(preparation());
    set.wait_until_all_replicate_from(0);
    sql(&set, 0, "INSERT INTO written VALUES (101)");
    set.run_switchover(0, 1, SwitchoverPath::Safe);
    assert_eq!(rows(&set, 1), "101");
}

#[test]
fn a_standby_with_a_password_does_not_depend_on_the_form_of_its_host_name() {
    let set = start_with_data();
    set.wait_until_all_replicate_from(0);
    let state = sql(
        &set,
        1,
        include_str!("../../src/engines/postgres/probe.sql"),
    );
    assert!(
        state.contains(r#""depends_on_host_name": false"#),
        "{state}"
    );
}

#[test]
fn switchover_works_with_a_read_only_root_file_system() {
    let mut set = start_with_data();
    set.remount_read_only("/");
    set.run_switchover(0, 1, SwitchoverPath::Fast);
}

#[test]
fn read_only_volume_leaves_the_primary_in_place() {
    let mut set = start_with_data();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    set.remount_read_only("/var/lib/postgresql/data");
    assert!(
        set.apply(configure_standby(&promotion))
            .unwrap_err()
            .contains("Read-only file system")
    );
    assert_eq!(sql(&set, 0, "SELECT pg_is_in_recovery()"), "f");
}

#[test]
fn switchover_works_with_busybox() {
    let mut set = start_with_data();
    set.use_busybox();
    set.run_switchover(0, 1, SwitchoverPath::Fast);
}

#[test]
fn removal_drops_the_replication_slot() {
    let mut set = start_with_data();
    set.remove_last();
    assert_eq!(
        sql(
            &set,
            0,
            "SELECT string_agg(slot_name, ' ') FROM pg_replication_slots"
        ),
        "db_1"
    );
}

#[test]
fn operators_of_other_roles_do_not_run_as_the_superuser() {
    let mut set = start_with_data();
    sql(
        &set,
        0,
        "CREATE FUNCTION public.trap(boolean, text) RETURNS text LANGUAGE plpgsql AS 'BEGIN RAISE \
         ''trapped''; END'; CREATE OPERATOR public.|| (LEFTARG = boolean, RIGHTARG = text, \
         FUNCTION = public.trap)",
    );
    set.remove_last();
}

/// Makes the server print a warning at each connection, as it does after an update of the C library
/// in the image.
fn inject_server_warning(set: &StatefulSet) {
    sql(set, 0, "UPDATE pg_database SET datcollversion = 'old'");
    eventually("a warning", || {
        let answer = set.pods[1].run(&["psql", "-U", "postgres", "-c", ""].map(str::to_owned), "");
        if format!("{answer:?}").contains("WARNING") {
            Ok(())
        } else {
            Err(format!("{answer:?}"))
        }
    });
}

#[test]
fn switchover_ignores_server_warnings() {
    let set = start_with_data();
    inject_server_warning(&set);
    set.run_switchover(0, 1, SwitchoverPath::Safe);
}

#[test]
fn dropped_connection_leaves_the_primary_running() {
    let set = start_with_data();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    set.run_steps(&promotion.before);
    let Effect::Coordinate { trigger: acts, .. } = &promotion.promote[0].effect else {
        panic!("{:?}", promotion.promote)
    };
    let kept = "no shutdown request received: the primary keeps running".to_owned();
    assert_eq!(
        result(
            &argv(&acts.operation),
            set.pods[0].run(&argv(&acts.operation), "")
        ),
        Err(Outcome::Failed(kept))
    );
    set.undo(promotion.before.iter());
    sql(&set, 0, "INSERT INTO written VALUES (101)");
}

/// Sends a signal to a background process of the server.
pub(crate) fn signal(set: &StatefulSet, ordinal: usize, signal: &str, process: &str) {
    let process = sql(
        set,
        ordinal,
        &format!("SELECT pid FROM pg_stat_activity WHERE backend_type = '{process}'"),
    );
    set.pods[ordinal].sh(&format!("kill -{signal} {process}"));
}

/// The candidate is ready only after a checkpoint. Its warnings do not stop the old primary before.
#[test]
fn slow_checkpoint_only_delays_the_switchover() {
    let set = start_with_data();
    inject_server_warning(&set);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    set.run_steps(&promotion.before);
    signal(&set, 1, "STOP", "checkpointer");
    thread::scope(|scope| {
        scope.spawn(|| {
            thread::sleep(Duration::from_secs(2));
            sql(&set, 0, "INSERT INTO written VALUES (101)");
            signal(&set, 1, "CONT", "checkpointer");
        });
        set.run_steps(&promotion.promote);
    });
    set.run_steps(&promotion.after);
    assert_eq!(rows(&set, 1), "101");
}

/// `pg_promote` cannot be cancelled: the server promotes itself when `restore_command` returns.
#[test]
fn undo_cancels_a_requested_promotion() {
    let set = start_with_data();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Safe);
    sql(
        &set,
        1,
        "ALTER SYSTEM SET restore_command = 'sleep 3; false'",
    );
    sql(&set, 1, "SELECT pg_reload_conf()");
    let preparation = || promotion.before.iter().chain(&promotion.fence);
    set.run_steps(preparation());
    let Effect::Command { operation, .. } = &promotion.promote[0].effect else {
        panic!("{:?}", promotion.promote)
    };
    let request = set.pods[1].spawn(&argv(operation), COMMAND_TIMEOUT_SECONDS);
    eventually("a requested promotion", || {
        match set.pods[1]
            .sh("grep 'received promote request' /log || true")
            .as_str()
        {
            "" => Err("not seen".to_owned()),
            _ => Ok(()),
        }
    });
    set.undo(preparation().chain(&promotion.promote));
    drop(request);
    set.wait_for_role(0, Role::Primary);
    for _ in 0..30 {
        thread::sleep(Duration::from_millis(500));
        let is_standby = sql(&set, 1, "SELECT pg_is_in_recovery()") == "t";
        assert!(
            is_standby,
            "undo does not cancel a requested promotion: two primaries"
        );
    }
}

/// A primary ignores `recovery_target_*`, which may remain from a point-in-time recovery; a standby
/// does not.
#[test]
fn old_recovery_target_does_not_promote_the_old_primary() {
    let set = start_with_data();
    sql(
        &set,
        0,
        "ALTER SYSTEM SET recovery_target_time = '2020-01-01 00:00:00+00'",
    );
    sql(
        &set,
        0,
        "ALTER SYSTEM SET recovery_target_action = 'promote'",
    );
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Safe);
    let refusal = set.apply(configure_standby(&promotion)).unwrap_err();
    assert!(
        refusal.contains("remove recovery_target_time from"),
        "{refusal}"
    );
    set.pods[0].sh("test ! -e $PGDATA/standby.signal");
    sql(&set, 0, "ALTER SYSTEM RESET recovery_target_time");
    set.run_switchover(0, 1, SwitchoverPath::Safe);
    thread::sleep(Duration::from_secs(1));
    let is_standby = sql(&set, 0, "SELECT pg_is_in_recovery()") == "t";
    assert!(
        is_standby,
        "an old recovery target promotes the old primary"
    );
}

#[test]
fn replication_password_is_not_logged() {
    let set = start_with_data();
    for ordinal in 0..3 {
        sql(
            &set,
            ordinal,
            "ALTER SYSTEM SET log_min_duration_sample = 0; SELECT pg_reload_conf()",
        );
    }
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    for pod in &set.pods {
        let logged = pod.sh("grep 'password=' /log || true");
        assert_eq!(logged, "", "the server logs the replication password");
    }
    assert_eq!(sql(&set, 2, "SHOW log_min_messages"), "warning");
}

#[test]
fn synchronous_replication_continues_after_a_switchover() {
    let set = start_with_data();
    sql(
        &set,
        0,
        r#"ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 ("db-1", "db-2")'"#,
    );
    sql(&set, 0, "SELECT pg_reload_conf()");
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    set.run_steps(&promotion.before);
    set.undo(promotion.before.iter());
    assert_eq!(sql(&set, 1, "SHOW synchronous_standby_names"), "");
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    assert_eq!(
        sql(&set, 1, "SHOW synchronous_standby_names"),
        r#"ANY 1 ("db-0", "db-2")"#
    );
    assert_eq!(
        set.pods[1].sh("ls -A $PGDATA | grep kubectl-stateful || true"),
        "",
        "a saved setting is left, which a later undo restores"
    );
}

/// Disconnects a primary, commits three transactions on it, and stops its main process: it no
/// longer responds.
pub(crate) fn fail_primary(set: &StatefulSet, ordinal: usize) {
    // Otherwise a standby that is delayed by a busy machine is refused as a candidate.
    let behind = "SELECT count(*) FROM pg_stat_replication WHERE flush_lsn IS DISTINCT FROM \
                  pg_current_wal_flush_lsn()";
    eventually("standbys with all WAL", || {
        Some(sql(set, ordinal, behind))
            .filter(|n| n != "0")
            .map_or(Ok(()), Err)
    });
    set.disconnect(ordinal);
    for number in 201..204 {
        sql(
            set,
            ordinal,
            &format!("INSERT INTO written VALUES ({number})"),
        );
    }
    set.pods[ordinal].sh("kill -STOP $(cat /server)");
}

fn data_loss(promotion: &Promotion<FailoverDetails>) -> DataLoss {
    promotion.details.unreplicated.loss.clone().unwrap()
}

#[test]
fn failover_counts_unreplicated_transactions_and_rewinds_the_old_primary() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    // So many preallocated segments that one of them is the first in the directory.
    set.pods[0].sh(
        "for n in $(seq 100 199); do truncate -s 16M $PGDATA/pg_wal/$(printf %08X 1 0 $n); done",
    );
    let promotion = set.plan_failover(0, 1);
    let loss = data_loss(&promotion);
    assert_eq!(loss.transactions, Known::Value(3));
    assert!(
        loss.bytes
            .value()
            .is_some_and(|bytes| (1..10_000).contains(bytes)),
        "{loss:?}"
    );
    set.pods[0].sh("for n in $(seq 100 199); do rm $PGDATA/pg_wal/$(printf %08X 1 0 $n); done");
    let rejoin = set.run_failover(0, &promotion).unwrap();
    assert_eq!(set.rejoin(0, &rejoin).unwrap(), "rewound");
    set.wait_until_all_replicate_from(1);
    assert_eq!(rows(&set, 0), "100");
}

/// The crash recovery needs settings that only the arguments of the member have.
#[test]
fn crashed_primary_with_a_logical_slot_is_rewound() {
    const LOGICAL: Fixture = Fixture {
        command: r#"
            if [ ! -e "$PGDATA" ] && [ "$HOSTNAME" != db-0 ]; then
              PGPASSWORD=replicator pg_basebackup -D "$PGDATA" -R -c fast -S "db_${HOSTNAME#*-}" \
                -d "host=db-0.db user=replicator application_name=$HOSTNAME" ||
                { rm -rf "$PGDATA"; exit; }
            fi
            exec docker-entrypoint.sh postgres -c shared_buffers=16MB -c wal_log_hints=on \
              -c wal_level=logical -c wal_keep_size=64MB -c wal_receiver_timeout=2s"#,
        ..POSTGRES
    };
    let mut set = start_version_with_data(&LOGICAL);
    let slot = "SELECT pg_create_logical_replication_slot('reader', 'pgoutput')";
    sql(&set, 0, slot);
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    assert_eq!(set.rejoin(0, &rejoin).unwrap(), "rewound");
    set.wait_until_all_replicate_from(1);
}

/// A helper pod runs no entrypoint, which would give the user a name and write the configuration.
#[test]
fn crashed_primary_is_rewound_without_a_user_name_or_configuration_files() {
    let files = "/mnt/volumes/db-0/pgdata";
    for change in [
        "chown -R 1001 /mnt/volumes/db-0".to_owned(),
        format!("rm {files}/postgresql.conf {files}/pg_hba.conf {files}/pg_ident.conf"),
        // These files are only in the pod of the member, and the command must not run.
        format!(
            "printf '%s\\n' 'ssl = on' 'logging_collector = on' \"hba_file = '/etc/missing'\" \
             'archive_mode = on' \"archive_command = 'touch ../archived'\" \
             >>{files}/postgresql.auto.conf"
        ),
    ] {
        let mut set = start_with_data();
        fail_primary(&set, 0);
        let promotion = set.plan_failover(0, 1);
        let rejoin = set.run_failover(0, &promotion).unwrap();
        set.node.run(&change, &[]);
        assert_eq!(set.rejoin(0, &rejoin).unwrap(), "rewound", "{change}");
        set.node.run("test ! -e /mnt/volumes/db-0/archived", &[]);
        set.wait_until_all_replicate_from(1);
        assert_eq!(rows(&set, 0), "100");
    }
}

#[test]
fn the_cause_of_a_failed_crash_recovery_is_reported() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    let change = "echo 'shared_preload_libraries = missing' >>$1/postgresql.conf";
    set.node.run(change, &["/mnt/volumes/db-0/pgdata"]);
    let method = set.rejoin(0, &rejoin).unwrap();
    assert!(
        method.starts_with("re-cloned") && method.contains(r#"could not access file "missing""#),
        "{method}"
    );
}

/// Its control file looks like that of a standby which was shut down at the last checkpoint.
#[test]
fn primary_that_was_stopped_during_its_crash_recovery_is_rewound() {
    let mut set = start_with_data();
    sql(
        &set,
        0,
        "CREATE TABLE slow_to_replay AS SELECT generate_series(1, 500000)",
    );
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    set.pods[0].sh("kill -CONT $(cat /server)");
    set.pods[0].stop_server("QUIT");
    let control_data = set.pods[0].sh(r"setpriv --reuid postgres --regid postgres --clear-groups \
            postgres -c wal_log_hints=on 2>&1 |
          while read -r line; do
            case $line in *'redo starts'*) kill -INT $(head -n 1 $PGDATA/postmaster.pid) ;; esac
          done
          pg_controldata");
    assert!(
        control_data.contains("shut down in recovery"),
        "{control_data}"
    );

    let rejoin = set.run_failover(0, &promotion).unwrap();
    assert_eq!(set.rejoin(0, &rejoin).unwrap(), "rewound");
    set.wait_until_all_replicate_from(1);
    assert_eq!(rows(&set, 0), "100");
}

#[test]
fn commits_after_the_measurement_are_not_discarded() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    set.pods[0].sh("kill -CONT $(cat /server)");
    sql(&set, 0, "INSERT INTO written VALUES (204)");
    let rejoin = set.run_failover(0, &promotion).unwrap();
    let refusal = set.rejoin(0, &rejoin).unwrap_err();
    assert!(
        refusal.contains("4 UNREPLICATED TRANSACTIONS instead of the announced 3"),
        "{refusal}"
    );
}

#[test]
fn commits_whose_wal_was_recycled_after_the_measurement_are_not_discarded() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    set.pods[0].sh("kill -CONT $(cat /server)");
    let segment = sql(&set, 0, "SELECT pg_walfile_name(pg_switch_wal())");
    sql(&set, 0, "INSERT INTO written VALUES (204); CHECKPOINT");
    set.pods[0].sh(&format!("rm -f $PGDATA/pg_wal/{segment}"));
    let rejoin = set.run_failover(0, &promotion).unwrap();
    let refusal = set.rejoin(0, &rejoin).unwrap_err();
    assert!(
        refusal.contains("may have more UNREPLICATED TRANSACTIONS than the announced 3"),
        "{refusal}"
    );
}

/// After a clean shutdown, `pg_rewind` has nothing to do and copies no configuration.
#[test]
fn old_recovery_target_does_not_promote_a_rejoined_primary() {
    let mut set = start_with_data();
    sql(
        &set,
        0,
        "ALTER SYSTEM SET recovery_target_time = '2020-01-01 00:00:00+00'",
    );
    sql(
        &set,
        0,
        "ALTER SYSTEM SET recovery_target_action = 'promote'",
    );
    set.pods[0].stop_server("INT");
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.rejoin(0, &rejoin).unwrap();
    sql(&set, 1, "INSERT INTO written VALUES (101)");
    set.wait_until_all_replicate_from(1);
    eventually("the new row", || {
        if rows(&set, 0) == "101" {
            Ok(())
        } else {
            Err(rows(&set, 0))
        }
    });
}

#[test]
fn no_data_is_lost_if_the_wal_ends_with_its_last_segment() {
    let set = start_with_data();
    let last = sql(&set, 0, "SELECT pg_walfile_name(pg_switch_wal())");
    set.pods[0].sh(&format!(
        "writers=$(grep -l writer /proc/[0-9]*/cmdline | cut -d/ -f3 | grep -vx $$)
         kill -STOP $(cat /server) $writers && cd $PGDATA/pg_wal
         ls | sed -n '/^{last}$/,$p' | grep -x '[0-9A-F]*' | sed 1d | xargs rm -f"
    ));
    eventually("standbys with the whole segment", || {
        let received = [1, 2].map(|standby| sql(&set, standby, "SELECT pg_last_wal_receive_lsn()"));
        let is_complete = received.iter().all(|lsn| lsn.ends_with("000000"));
        is_complete.then_some(()).ok_or(received.join(" "))
    });
    set.disconnect(0);
    let loss = data_loss(&set.plan_failover(0, 1));
    assert_eq!(loss.bytes, Known::Value(0));
    assert_eq!(loss.transactions, Known::Value(0));
}

#[test]
fn the_loss_is_limited_on_the_volume_of_a_primary_with_its_own_data_directory() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let bytes = *data_loss(&promotion).bytes.value().unwrap();
    let mut limit = promotion.details.unreplicated.limit_loss.unwrap();
    let refusal = set.run_helper(0, &limit).unwrap_err();
    assert!(refusal.contains("more than --accept-loss"), "{refusal}");

    // The plan knows only the directory of the candidate, which may be in another StatefulSet.
    limit.operation.arguments[0] = "/var/lib/postgresql/data/other".to_owned();
    *limit.operation.arguments.last_mut().unwrap() = bytes.to_string();
    assert_eq!(
        set.run_helper(0, &limit).unwrap(),
        format!("lost committed transactions: 3, bytes of WAL: {bytes}")
    );
}

#[test]
fn data_loss_is_unknown_if_the_failed_primary_is_on_another_timeline() {
    let set = start_with_data();
    set.pods[0].sh("touch $PGDATA/pg_wal/000000020000000000000009");
    fail_primary(&set, 0);
    let loss = data_loss(&set.plan_failover(0, 1));
    assert!(
        format!("{:?}", loss.transactions).contains("it is on timeline 2, the candidate on 1"),
        "{loss:?}"
    );
}

#[test]
fn old_primary_that_cannot_be_rewound_is_recloned() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.node
        .run("rm /mnt/volumes/db-0/pgdata/global/pg_control", &[]);
    let method = set.rejoin(0, &rejoin).unwrap();
    assert!(
        method.starts_with("re-cloned, because it cannot be rewound: pg_rewind: error: "),
        "{method}"
    );
    set.wait_until_all_replicate_from(1);
    assert_eq!(rows(&set, 0), "100");
    assert_eq!(
        set.pods[0].sh("ls -A $PGDATA | grep kubectl-stateful || true"),
        ""
    );
}

#[test]
fn rejoin_has_no_password_on_a_command_line() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    let mut argv = argv(&rejoin.operation);
    // Prints what the first client gets, and ends the script.
    argv[2].insert_str(
        0,
        "psql() { printf %s \"permission denied: $* <$PGPASSWORD>\"; return 1; }\nsleep() { :; }\n",
    );
    set.pods[1].sh(&format!(
        r#"printf %s "user=r password='it\\'s a\\\\b' host=db-1" | od -An -v -tx1 |
          tr -d ' \n' >{HELPER_INPUT}"#
    ));
    let output = result(&argv, set.pods[1].run(&argv, ""));
    let expected = concat!(
        "permission denied: -XAtw -d user=r host=db-1 replication=true -c IDENTIFY_SYSTEM ",
        r"<it's a\b>"
    );
    assert_eq!(output, Err(Outcome::Failed(expected.to_owned())));
}

/// A member whose PVC was deleted may start as an empty primary.
#[test]
fn rejoin_to_another_database_keeps_the_old_data() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.pods[1].sh("mkdir $PGDATA.other; chown postgres $PGDATA.other");
    set.pods[1]
        .sh("setpriv --reuid postgres --regid postgres --clear-groups initdb -N -D $PGDATA.other");
    set.node.run(
        "cd /mnt/volumes; rm -r db-0/pgdata; mv db-1/pgdata.other db-0/pgdata; touch \
         db-0/pgdata/kept",
        &[],
    );
    let refusal = set.rejoin(0, &rejoin).unwrap_err();
    assert!(refusal.contains("system identifier"), "{refusal}");
    set.node.run("test -e /mnt/volumes/db-0/pgdata/kept", &[]);
}

/// A `NetworkPolicy` may block the helper pod, because it does not have the labels of the
/// StatefulSet.
#[test]
fn rejoin_without_a_connection_keeps_the_old_data() {
    let mut set = start_with_data();
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.disconnect(1);
    set.rejoin(0, &rejoin).unwrap_err();
    let kept = set.node.run("ls /mnt/volumes/db-0/pgdata", &[]);
    assert!(
        kept.contains("PG_VERSION") && !kept.contains("kubectl-stateful"),
        "{kept}"
    );
}

/// The control file contains the old timeline until the first checkpoint after a promotion.
#[test]
fn unreplicated_transactions_are_counted_before_the_first_checkpoint() {
    let set = start_with_data();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Safe);
    set.run_steps(promotion.before.iter().chain(&promotion.fence));
    signal(&set, 1, "STOP", "checkpointer");
    set.run_steps(promotion.promote.iter().chain(&promotion.after));
    fail_primary(&set, 1);
    assert_eq!(
        data_loss(&set.plan_failover(1, 0)).transactions,
        Known::Value(3)
    );
}

#[test]
fn switchover_and_failover_work_without_root_and_with_tls_required() {
    let mut set = start_with_data();
    set.create_certificates();
    for ordinal in 0..3 {
        set.pods[ordinal]
            .sh("sed -i 's/^host /hostssl /' $PGDATA/pg_hba.conf; chown postgres $PGDATA/../tls.*");
        let files = "ALTER SYSTEM SET ssl_cert_file = '../tls.crt'; ALTER SYSTEM SET ssl_key_file \
                     = '../tls.key';";
        sql(
            &set,
            ordinal,
            &format!("{files} ALTER SYSTEM SET ssl = on; SELECT pg_reload_conf()"),
        );
    }
    set.run_as("postgres");
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    assert_eq!(
        sql(
            &set,
            1,
            "SELECT count(*) FROM pg_stat_replication JOIN pg_stat_ssl USING (pid) WHERE ssl"
        ),
        "2"
    );
    fail_primary(&set, 1);
    let promotion = set.plan_failover(1, 0);
    assert_eq!(data_loss(&promotion).transactions, Known::Value(3));
    let rejoin = set.run_failover(1, &promotion).unwrap();
    assert_eq!(set.rejoin(1, &rejoin).unwrap(), "rewound");
    // Under an fsGroup, each new pod needs this from an init container.
    set.pods[1].sh("chmod 600 $PGDATA/../tls.key");
    set.wait_until_all_replicate_from(0);
}

/// The WAL receiver also ends if the network fails.
#[test]
fn a_candidate_without_the_shutdown_checkpoint_is_not_promoted() {
    let set = start_with_data();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    let Effect::Coordinate { waiter, .. } = &promotion.promote[0].effect else {
        panic!("{:?}", promotion.promote)
    };
    let argv: Vec<String> = argv(&waiter.operation)
        .iter()
        .map(|word| word.replace("'20 s'", "'6 s'"))
        .collect();
    let mut waiting = set.pods[1].spawn(&argv, COMMAND_TIMEOUT_SECONDS);
    assert!(waiting.wait_until_ready());
    sql(&set, 0, "INSERT INTO written VALUES (101); CHECKPOINT");
    thread::sleep(Duration::from_millis(300));
    set.disconnect(0);
    let outcome = format!("{:?}", result(&argv, waiting.finish("")));
    assert!(
        outcome.starts_with("Err(Failed") && sql(&set, 1, "SELECT pg_is_in_recovery()") == "t",
        "{outcome}"
    );
}

#[test]
fn a_connection_string_from_a_compromised_candidate_must_be_hexadecimal() {
    let set = start_with_data();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    let Effect::Pipe { into, .. } = configure_standby(&promotion) else {
        panic!("{:?}", promotion.before)
    };
    let argv = argv(&into.operation);
    for text in ["host=db-1 `id`\n", "686f73743d610a62\n"] {
        let outcome = result(&argv, set.pods[0].run(&argv, text));
        assert!(
            matches!(
                &outcome,
                Err(Outcome::Failed(why)) if why.starts_with("the other member has sent")
            ),
            "{outcome:?}"
        );
    }
}

/// The control file of a standby has the new timeline only after a restartpoint.
#[test]
fn standbys_that_have_lost_their_new_primary_are_on_its_timeline() {
    let set = start_with_data();
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    fail_primary(&set, 1);
    for standby in [0, 2] {
        set.wait_until_disconnected(standby);
    }
    assert_eq!(set.timelines(), [Some(2), None, Some(2)]);
}

#[test]
fn a_client_cannot_hide_its_session_behind_a_name() {
    let set = StatefulSet::start(&POSTGRES);
    sql(&set, 0, "CREATE ROLE app LOGIN PASSWORD 'app'");
    set.pods[1].sh(r#"hide() {
          PGAPPNAME=$1 PGPASSWORD=$3 psql -h db-0 -U $2 postgres -c 'SELECT pg_sleep(300)' &
        } </dev/null &>/dev/null
        hide kubectl-stateful app app
        hide 'Patroni heartbeat' app app
        hide kubectl-stateful postgres "$POSTGRES_PASSWORD""#);
    eventually("three sessions", || {
        set.with_answers(|answers| {
            let sessions = &answers.topology.members[0].sessions;
            if sessions.value().is_some_and(|counted| counted.active == 3) {
                Ok(())
            } else {
                Err(format!("{sessions:?}"))
            }
        })
    });
}
