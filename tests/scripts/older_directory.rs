//! The search of the probes for an older data directory.

use super::set::StatefulSet;
use super::{mysql, postgres, redis};

/// `file` is the one that a server would write in `directory`.
fn assert_found_only_if_older(set: &StatefulSet, directory: &str, file: &str) {
    let found = || {
        let older = set.with_answers(|answers| answers.topology.members[0].older_directory.clone());
        older.map(|older| older.path)
    };
    let file = format!("{directory}/{file}");
    set.pods[0].sh(&format!("mkdir -p $(dirname {file}) && touch {file}"));
    assert_eq!(found(), None, "a later copy is no former directory");

    set.pods[0].sh(&format!("touch -d 2020-01-01 {file}"));
    assert_eq!(found().as_deref(), Some(directory));
}

#[test]
fn postgres_reports_an_older_directory() {
    let set = postgres::start_with_data();
    assert_found_only_if_older(
        &set,
        "/var/lib/postgresql/data/16/docker",
        "global/pg_control",
    );
}

#[test]
fn mariadb_reports_an_older_directory() {
    let set = mysql::start_with_data(&mysql::MARIADB);
    assert_found_only_if_older(&set, "/var/lib/mysql/old", "ibdata1");
}

#[test]
fn redis_reports_an_older_directory() {
    let set = redis::start_with_data(&redis::REDIS);
    assert_found_only_if_older(&set, "/data/old", "dump.rdb");
}
