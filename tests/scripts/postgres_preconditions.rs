//! PostgreSQL: new logins, delayed standbys, and servers that are not where the defaults are.

use kubectl_stateful::engine_api::SwitchoverPath;
use kubectl_stateful::model::Rule;

use super::postgres::{rows, sql, start_with_data};
use super::postgres_candidates::configure;
use super::set::{StatefulSet, eventually};

#[track_caller]
fn wait_for(set: &StatefulSet, ordinal: usize, query: &str) {
    eventually(query, || match sql(set, ordinal, query).as_str() {
        "t" => Ok(()),
        other => Err(other.to_owned()),
    });
}

/// Makes db-2 wait for an hour before it replays a new row.
fn delay_last_standby(set: &StatefulSet) {
    configure(set, 2, "recovery_min_apply_delay = '1h'");
    sql(set, 0, "INSERT INTO written VALUES (101)");
    wait_for(
        set,
        2,
        "SELECT true FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay'",
    );
}

#[test]
fn a_standby_that_still_streams_has_its_login_tested_again() {
    let set = start_with_data();
    for (change, result) in [
        (
            "PASSWORD 'rotated'",
            "login rejected password authentication failed",
        ),
        ("PASSWORD 'replicator' NOLOGIN", "login rejected role"),
        ("LOGIN NOREPLICATION", "login rejected permission denied"),
        ("REPLICATION", "login works"),
    ] {
        sql(&set, 0, &format!("ALTER ROLE replicator {change}"));
        let output = set.preconditions(1).unwrap();
        assert!(output.starts_with(result), "{change}: {output}");
    }
}

#[test]
fn a_start_that_has_emptied_unlogged_tables_fails_the_check_once() {
    let mut set = start_with_data();
    let restart = |set: &mut StatefulSet, signal| {
        set.pods[0].stop_server(signal);
        set.restart(0);
        set.wait_until_all_replicate_from(0);
    };
    let check = |set: &StatefulSet| set.run_operation(0, "postgres.check-unlogged-tables", &[], "");
    restart(&mut set, "QUIT");
    assert_eq!(check(&set).unwrap(), "", "it has no such table");

    sql(&set, 0, "CREATE UNLOGGED TABLE cache AS SELECT 1");
    restart(&mut set, "INT");
    assert_eq!(check(&set).unwrap(), "");
    assert_eq!(sql(&set, 0, "SELECT count(*) FROM cache"), "1");

    restart(&mut set, "QUIT");
    assert_eq!(sql(&set, 0, "SELECT count(*) FROM cache"), "0");
    assert!(check(&set).unwrap_err().contains("EMPTY"));
    assert!(check(&set).unwrap().starts_with("warning: "));
}

#[test]
fn a_primary_lists_its_unlogged_tables_and_runs_a_checkpoint() {
    let set = start_with_data();
    sql(&set, 0, "CREATE UNLOGGED TABLE cache ()");
    assert_eq!(
        set.preconditions(0).unwrap(),
        "login unused\nstop other bash\npostgres.public.cache\nend\n"
    );

    let checkpoint = || sql(&set, 0, "SELECT redo_lsn FROM pg_control_checkpoint()");
    let earlier = checkpoint();
    set.run_operation(0, "postgres.write-checkpoint", &[], "")
        .unwrap();
    assert_ne!(checkpoint(), earlier);
}

#[test]
fn a_delayed_standby_is_not_awaited_and_follows_later() {
    let set = start_with_data();
    delay_last_standby(&set);
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    assert!(set.with_answers(|answers| answers.topology.members[2].awaits_delay));

    configure(&set, 2, "recovery_min_apply_delay = 0");
    set.wait_until_all_replicate_from(1);
    assert_eq!(rows(&set, 2), "101");
}

#[test]
fn a_delayed_standby_with_the_most_wal_can_be_promoted_without_its_delay() {
    let set = start_with_data();
    configure(&set, 1, "primary_conninfo = ''");
    set.wait_until_disconnected(1);
    delay_last_standby(&set);
    set.pods[0].stop_server("QUIT");
    let objections = set.failover(0, 1).objections;
    assert!(
        objections
            .iter()
            .any(|objection| objection.rule == Rule::Diverged),
        "{objections:?}"
    );

    configure(&set, 2, "recovery_min_apply_delay = 0");
    set.plan_failover(0, 2);
}

#[test]
fn port_socket_database_and_the_superuser_of_a_standby_are_found() {
    let mut set = start_with_data();
    sql(&set, 1, "ALTER SYSTEM SET port = 5433");
    sql(&set, 1, "ALTER SYSTEM SET unix_socket_directories = '/tmp'");
    sql(&set, 0, "CREATE ROLE other SUPERUSER LOGIN");
    set.pods[0].sh("psql -U other template1 -c 'ALTER ROLE postgres RENAME TO dba'");
    set.pods[0].sh("psql -U dba template1 -c 'DROP DATABASE postgres'");
    set.restart(1);

    let error = set.preconditions(0).unwrap_err();
    assert!(error.contains("missing setting POSTGRES_USER"), "{error}");
    set.pods[0].set_env("POSTGRES_USER", "dba");
    set.wait_until_all_replicate_from(0);
    set.run_switchover(0, 1, SwitchoverPath::Fast);
}
