//! PostgreSQL: the WAL archive, proven by restores, and the consumers outside the database.

use kubectl_stateful::engine_api::{RepairRequest, SwitchoverPath};
use kubectl_stateful::model::Code;

use super::postgres::{fail_primary, rows, sql, start_with_data};
use super::set::{StatefulSet, eventually};

/// Restarts all members with these lines of configuration.
fn start_with(settings: &str) -> StatefulSet {
    let mut set = start_with_data();
    for ordinal in 0..3 {
        set.pods[ordinal].sh(&format!(
            "cat >>$PGDATA/postgresql.conf <<'END'\n{settings}\nEND"
        ));
        set.pods[ordinal].stop_server("INT");
        set.restart(ordinal);
    }
    set.wait_until_all_replicate_from(0);
    set
}

/// The archive refuses duplicates, and all files of a pod that has the file `/offline`.
fn start_with_backup() -> StatefulSet {
    let set = start_with(
        "archive_mode = on
         archive_command = 'test ! -e /offline -a ! -e /shared/%f && cp %p /shared/%f'",
    );
    take_backup(&set, 0);

    // Each member would later archive the segments from before `archive_mode`, as duplicates.
    let current = sql(&set, 0, "SELECT pg_walfile_name(pg_current_wal_lsn())");
    for pod in &set.pods {
        pod.sh(&format!(
            r#"cd $PGDATA/pg_wal
            for segment in ????????????????????????; do
              if [ "$segment" \< {current} ]; then
                install -o postgres /dev/null archive_status/$segment.done
              fi
            done"#
        ));
    }
    set
}

fn take_backup(set: &StatefulSet, primary: usize) {
    set.pods[primary].sh("rm -rf /shared/base; pg_basebackup -U postgres -c fast -D /shared/base");
    wait_for_archiver(set, primary);
}

fn wait_for(set: &StatefulSet, ordinal: usize, query: &str, expected: &str) {
    eventually(query, || {
        let found = sql(set, ordinal, query);
        if found == expected {
            Ok(())
        } else {
            Err(found)
        }
    });
}

fn wait_for_archiver(set: &StatefulSet, primary: usize) {
    let waiting = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";
    wait_for(set, primary, waiting, "0");
}

/// Writes a row, and returns the name of its completed segment.
fn write_segment(set: &StatefulSet, primary: usize) -> String {
    sql(
        set,
        primary,
        "INSERT INTO written VALUES (0); SELECT pg_walfile_name(pg_switch_wal())",
    )
}

/// Leaves two segments unarchived on db-0, and returns the first.
fn leave_unarchived(set: &StatefulSet) -> String {
    set.pods[0].sh("touch /offline");
    let first = write_segment(set, 0);
    write_segment(set, 0);
    sql(set, 0, "CHECKPOINT");
    first
}

/// Whether a restore has all rows of db-1, including one that is written now.
fn restore_is_complete(set: &StatefulSet) -> bool {
    write_segment(set, 1);
    wait_for_archiver(set, 1);
    let restored = set.pods[2].sh(r#"
        rm -rf /restored; cp -a /shared/base /restored; cd /restored
        echo "restore_command = 'cp /shared/%f %p'" >postgresql.auto.conf
        touch recovery.signal; chown -R postgres: .
        control() { setpriv --reuid postgres --regid postgres --clear-groups pg_ctl -sD . "$@"; }
        query() { psql -XAt -U postgres -p 6000 -c "$1"; }
        control start -l restore.log -o '-p 6000 -c archive_mode=off -c shared_buffers=16MB'
        while [ "$(query 'SELECT pg_is_in_recovery()')" = t ]; do sleep 0.2; done
        query 'SELECT count(*) FROM written'
        control stop -m immediate"#);
    restored == rows(set, 1)
}

fn has_finding(set: &StatefulSet, code: Code) -> bool {
    set.with_answers(|answers| {
        answers
            .topology
            .findings
            .iter()
            .any(|finding| finding.code == code)
    })
}

#[test]
fn a_switchover_archives_the_wal_that_the_shutdown_has_left() {
    let set = start_with_backup();
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    set.run_steps(&promotion.before);
    leave_unarchived(&set);
    set.run_steps(promotion.promote.iter().chain(&promotion.after));
    assert!(restore_is_complete(&set));
    assert!(!has_finding(&set, Code::ArchiveGap));
}

#[test]
fn unarchived_wal_on_a_standby_is_found_and_a_repair_archives_it() {
    let set = start_with_backup();
    let mut promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    promotion
        .after
        .retain(|step| !step.effect.to_string().contains("remaining WAL"));
    set.run_steps(&promotion.before);
    leave_unarchived(&set);
    set.run_steps(promotion.promote.iter().chain(&promotion.after));
    assert!(has_finding(&set, Code::ArchiveBacklog));

    let request = RepairRequest {
        workload: &set.workload,
        primary: set.server(1),
        replicas: vec![set.server(0), set.server(2)],
        fenced: None,
        has_leftovers: false,
    };
    let repair = set.engine.promoter.as_ref().unwrap().repair;
    set.run_steps(
        &set.with_answers(|answers| repair(answers, &request))
            .unwrap()
            .after,
    );
    assert!(!has_finding(&set, Code::ArchiveBacklog));
    assert!(restore_is_complete(&set));
}

#[test]
fn a_failover_records_the_gap_and_the_rejoin_closes_it() {
    let mut set = start_with_backup();
    let first = leave_unarchived(&set);
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    assert!(has_finding(&set, Code::ArchiveGap));
    assert!(!restore_is_complete(&set));

    // As if it was recycled: this file must be sent.
    set.pods[1].sh(&format!("rm -f $PGDATA/pg_wal/{first}"));
    set.rejoin(0, &rejoin).unwrap();
    set.run_steps(&rejoin.after);
    assert!(!has_finding(&set, Code::ArchiveGap));
    assert!(restore_is_complete(&set));
}

#[test]
fn a_refused_file_blocks_nothing_and_needs_a_new_base_backup() {
    let mut set = start_with_backup();
    let first = leave_unarchived(&set);
    set.pods[0].sh(&format!("touch /shared/{first}"));
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.rejoin(0, &rejoin).unwrap();
    assert!(has_finding(&set, Code::ArchiveGap));

    take_backup(&set, 1);
    sql(
        &set,
        1,
        "ALTER DATABASE postgres RESET kubectl_stateful.archive_gap",
    );
    assert!(!has_finding(&set, Code::ArchiveGap));
    assert!(restore_is_complete(&set));
}

#[test]
fn a_duplicate_that_the_archive_refuses_keeps_no_later_file_out() {
    let mut set = start_with_backup();
    let first = leave_unarchived(&set);
    set.pods[0].sh(&format!("cp -p $PGDATA/pg_wal/{first} /shared"));
    fail_primary(&set, 0);
    let promotion = set.plan_failover(0, 1);
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.rejoin(0, &rejoin).unwrap();
    assert!(restore_is_complete(&set));
}

#[test]
fn a_timeline_that_has_begun_without_archive_mode_is_archived() {
    let mut set = start_with_backup();
    let restart_with = |set: &mut StatefulSet, mode: &str| {
        sql(set, 1, &format!("ALTER SYSTEM SET archive_mode = {mode}"));
        set.pods[1].stop_server("INT");
        set.restart(1);
    };
    restart_with(&mut set, "off");
    set.wait_until_all_replicate_from(0);
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    write_segment(&set, 1);
    restart_with(&mut set, "on");
    set.wait_until_all_replicate_from(1);
    assert!(!restore_is_complete(&set));

    set.run_operation(1, "postgres.archive-timeline", &[], "")
        .unwrap();
    assert!(restore_is_complete(&set));
    assert!(!has_finding(&set, Code::ArchiveGap));
}

#[test]
fn a_physical_consumer_continues_on_the_new_primary() {
    let set = start_with_data();
    let receive_from = |primary: usize| {
        let segment = write_segment(&set, primary);
        // The program ends only when it has received WAL beyond that position.
        let end = sql(
            &set,
            primary,
            "INSERT INTO written VALUES (0); SELECT pg_current_wal_lsn() - 1",
        );
        set.pods[primary].sh(&format!(
            "pg_receivewal -n -U postgres -S barman -D /shared -E {end}; test -e /shared/{segment}"
        ));
    };
    sql(
        &set,
        0,
        "SELECT pg_create_physical_replication_slot('barman', true)",
    );
    receive_from(0);
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    receive_from(1);
    assert_eq!(
        sql(&set, 0, "SELECT count(*) FROM pg_replication_slots"),
        "0"
    );
}

#[test]
fn a_logical_slot_needs_no_override_once_it_is_synchronized() {
    let set = start_with("wal_level = logical\nhot_standby_feedback = on");
    sql(
        &set,
        0,
        "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding', failover => true);
        ALTER SYSTEM SET synchronized_standby_slots = 'db_1'; SELECT pg_reload_conf()",
    );
    assert!(set.refusal("subscribers").contains("cdc"));

    sql(
        &set,
        1,
        r"SELECT current_setting('primary_conninfo') || ' dbname=postgres' AS conninfo \gset
        ALTER SYSTEM SET primary_conninfo = :'conninfo';
        ALTER SYSTEM SET sync_replication_slots = on; SELECT pg_reload_conf()",
    );
    let inserts = "SELECT count(*) FROM pg_logical_slot_get_changes('cdc', NULL, NULL)
        WHERE data LIKE '%INSERT%'";
    eventually("a lasting copy", || {
        sql(
            &set,
            0,
            &format!("SELECT pg_log_standby_snapshot(); {inserts}"),
        );
        let temporary = sql(&set, 1, "SELECT temporary FROM pg_replication_slots");
        if temporary == "f" {
            Ok(())
        } else {
            Err(temporary)
        }
    });

    sql(&set, 0, "INSERT INTO written VALUES (101)");
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    assert_eq!(sql(&set, 1, "SHOW synchronized_standby_slots"), "db_0");
    assert_eq!(sql(&set, 1, inserts), "1");
    wait_for(
        &set,
        0,
        "SELECT slot_name, synced FROM pg_replication_slots",
        "cdc|t",
    );
}

#[test]
fn a_new_primary_that_cannot_reach_the_archive_causes_a_warning() {
    let set = start_with_backup();
    set.pods[1].sh("touch /offline");
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Fast);
    set.run_steps(&promotion.before);
    set.run_steps(promotion.promote.iter().chain(&promotion.after));
    let result = set.run_operation(1, "postgres.verify-archiver", &[], "");
    assert!(result.unwrap().contains("NO WAL IS ARCHIVED"));
}
