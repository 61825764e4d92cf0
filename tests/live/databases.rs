//! One database in several StatefulSets.

use crate::promote::{Writer, assert_nothing_lost, service_target};
use crate::support::{Namespace, eventually, proves, with_read_set, workload};

#[track_caller]
fn wait_for_headline(namespace: &Namespace, headline: &str) {
    eventually(headline, || {
        let status = namespace.stateful(&["status", "db-read", "--check"]);
        if status.code == 0 && status.stdout.contains(headline) {
            Ok(())
        } else {
            Err(status.combined())
        }
    });
}

#[test]
fn postgresql_in_two_statefulsets_is_switched_over_and_scaled_down_as_one_database() {
    let namespace = Namespace::new("two-sets");
    namespace.start(&with_read_set(&workload("postgres")), "db-read", 2);
    wait_for_headline(
        &namespace,
        "3/3 ready; safe to stop: db-read-0 or db-read-1, one at a time",
    );
    namespace.sql(
        "db-0",
        "CREATE TABLE written (n bigint PRIMARY KEY, through text)",
    );
    let writer = Writer::begin_through(&namespace, "db-read-0", "0");

    namespace.changes(&["promote", "db-read", "--to", "db-read-1", "--yes"]);
    assert_eq!(service_target(&namespace), "db-read-1");
    writer.until_more();
    let refused = namespace.try_job("scale-down db-read --by 1");
    assert!(
        refused.code == 4 && refused.stderr.contains("db-read-1 is the primary"),
        "{refused:?}"
    );
    let promote = namespace.printed(&refused.stderr, "promote");
    assert_eq!(
        promote.as_deref(),
        Some("promote db-read --to db-0"),
        "{refused:?}"
    );
    namespace.refuses(
        &["scale-down", "db", "--replicas", "0", "--to-zero"],
        &["may wait for db-0 when they start"],
    );
    namespace.job(&promote.unwrap());
    writer.until_more();
    assert_nothing_lost(&namespace, "db-0", &writer.end());
    proves("the primary role moves to another StatefulSet and back without a lost write");

    namespace.changes(&["scale-down", "db-read", "--by", "1", "--yes"]);
    assert_eq!(
        namespace
            .sql("db-0", "SELECT slot_name FROM pg_replication_slots")
            .trim(),
        "db_read_0"
    );
    namespace.refuses(
        &["scale-down", "db-read", "--by", "1", "--to-zero"],
        &["only the primary would remain"],
    );
    proves(
        "a standby of the second StatefulSet is removed with its slot in the first one, but not \
         the last standby",
    );
}

#[test]
fn a_member_that_is_down_is_cloned_into_the_directory_of_its_own_statefulset() {
    let namespace = Namespace::new("two-directories");
    let manifest = with_read_set(&workload("postgres"));
    let (first, read_set) = manifest.rsplit_once("---\n").expect("two StatefulSets");
    let read_set = read_set.replace("data/pgdata", "data/other");
    namespace.start(&format!("{first}---\n{read_set}"), "db-read", 2);
    namespace.job("promote db --to db-read-0");

    let damage = "rm /var/lib/postgresql/data/pgdata/global/pg_control";
    namespace.exec("db-0", &["sh", "-c", damage]).ok();
    namespace.kubectl(&["delete", "pod", "db-0"]).ok();
    namespace.until_found("db", "pod-restarting");
    namespace.job("rebuild db-0");
    let directories = namespace.exec("db-0", &["ls", "/var/lib/postgresql/data"]);
    assert_eq!(directories.ok().trim(), "pgdata");
}
