//! PostgreSQL: the configuration files, which do not replicate.

use kubectl_stateful::engine_api::SwitchoverPath;
use kubectl_stateful::model::{Applies, entry_names};

use super::postgres::{sql, start_with_data};
use super::set::StatefulSet;

fn differences(set: &StatefulSet) -> Vec<String> {
    let found = set.configuration(0).differences(&set.configuration(1));
    entry_names(found.iter().map(|one| &one.key))
}

fn pending(set: &StatefulSet, ordinal: usize) -> Vec<String> {
    entry_names(
        &set.configuration(ordinal)
            .keys_with(|entry| entry.is_pending),
    )
}

/// Gives db-1 all entries of db-0 that can be carried.
fn carry(set: &StatefulSet) -> Result<String, String> {
    let mut found = set.configuration(0).differences(&set.configuration(1));
    found.retain(|one| one.applies != Applies::Never);
    let keys: Vec<String> = found.iter().map(|one| one.key.word()).collect();
    let values = set.run_operation(0, "postgres.export-configuration", &keys, "")?;
    set.run_operation(1, "postgres.import-configuration", &keys, &values)
}

#[test]
fn settings_and_access_rules_are_carried_and_can_be_reverted() {
    let set = start_with_data();
    assert_eq!(differences(&set), [""; 0]);
    set.pods[0].sh(r#"cd $PGDATA
        echo "timezone = 'Asia/Tokyo'" >more.conf
        echo "include 'more.conf'" >>postgresql.conf
        printf '# \351\nhost all intruder all reject\n' >>pg_hba.conf"#);
    sql(
        &set,
        0,
        r"ALTER SYSTEM SET log_line_prefix = 'it''s \n';
        ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements, auto_explain",
    );
    sql(
        &set,
        1,
        "ALTER SYSTEM SET work_mem = '9MB'; SELECT pg_reload_conf(), pg_sleep(0.2)",
    );
    let before = differences(&set);
    assert_eq!(
        before,
        [
            "pg_hba.conf",
            "log_line_prefix",
            "shared_preload_libraries",
            "timezone",
            "work_mem"
        ]
    );

    carry(&set).unwrap();
    assert_eq!(pending(&set, 1), ["shared_preload_libraries"]);
    set.run_operation(1, "postgres.revert-configuration", &[], "")
        .unwrap();
    assert_eq!(differences(&set), before);

    carry(&set).unwrap();
    set.run_switchover(0, 1, SwitchoverPath::Fast);
    set.run_operation(1, "postgres.discard-configuration", &[], "")
        .unwrap();
    assert_eq!(differences(&set), [""; 0]);
    assert_eq!(
        sql(
            &set,
            1,
            "SHOW timezone; SHOW work_mem; SHOW log_line_prefix"
        ),
        "Asia/Tokyo\n4MB\nit's \\n"
    );
    assert_eq!(
        set.pods[1].sh("ls $PGDATA | grep -e stateful- -e configuration || true"),
        ""
    );
}

#[test]
fn limits_and_scripts_are_only_named_and_arguments_are_left_alone() {
    let set = start_with_data();
    set.pods[0].sh("echo true >$PGDATA/archive.sh");
    // The time of a file has whole seconds.
    sql(
        &set,
        0,
        "SELECT pg_sleep(1.1); ALTER SYSTEM SET archive_command = './archive.sh %p'; ALTER SYSTEM \
         SET max_connections = 150; ALTER SYSTEM SET shared_buffers = '32MB'",
    );
    assert_eq!(pending(&set, 0), ["archive_command", "max_connections"]);
    carry(&set).unwrap();
    assert_eq!(
        differences(&set),
        ["max_connections", "the file of archive_command"]
    );
}

#[test]
fn files_that_patroni_writes_make_no_difference() {
    let set = start_with_data();
    for pod in &set.pods {
        pod.sh(r#"cd $PGDATA
            sed -i '1i # It will be overwritten by Patroni!' postgresql.conf pg_hba.conf
            read -r HOSTNAME </proc/sys/kernel/hostname
            echo "work_mem = 1${HOSTNAME#*-}MB" >>postgresql.conf
            echo "host all $HOSTNAME all reject" >>pg_hba.conf"#);
    }
    sql(&set, 0, "ALTER SYSTEM SET timezone = 'Asia/Tokyo'");
    assert_eq!(differences(&set), ["timezone"]);
}

#[test]
fn access_rules_that_would_lock_out_the_undo_are_not_kept() {
    let set = start_with_data();
    let rules = || set.pods[1].sh("cat $PGDATA/pg_hba.conf");
    let before = rules();
    set.pods[0].sh("echo 'local all all reject' >$PGDATA/pg_hba.conf");
    assert!(carry(&set).unwrap_err().contains("cannot log in"));
    assert_eq!(rules(), before);
}

#[test]
fn an_include_from_outside_the_volume_differs_until_both_members_have_it() {
    let set = start_with_data();
    set.pods[0].sh(r#"cd $PGDATA
        mkdir conf.d
        echo "work_mem = 9MB" >/tmp/t.conf
        echo "include_if_exists '/tmp/t.conf'" >conf.d/more.conf
        echo "include_dir 'conf.d'" >>postgresql.conf"#);
    assert_eq!(differences(&set), ["the include of t.conf"]);
    set.pods[1].sh(r#"echo "include_if_exists = '/tmp/t.conf'" >>$PGDATA/postgresql.conf"#);
    assert_eq!(differences(&set), [""; 0]);
}

#[test]
fn settings_of_a_role_differ_only_for_an_exchange() {
    let set = start_with_data();
    sql(
        &set,
        1,
        "ALTER SYSTEM SET hot_standby_feedback = on; ALTER SYSTEM SET hot_standby = on",
    );
    assert_eq!(differences(&set), [""; 0]);
    let swapped = set
        .configuration(0)
        .local_differences(&set.configuration(1));
    assert_eq!(entry_names(&swapped), ["hot_standby_feedback"]);
}
