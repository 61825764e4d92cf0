//! MariaDB as the common images set it up, with default flags: no write goes to a replica, and no
//! command promotes a member that lacks rows, or deletes the only one that has them.

use crate::mysql::{MARIADB, mariadb_with_remote_root};
use crate::support::{Namespace, edited, eventually, proves};

fn start(test: &str, manifest: &str) -> Namespace {
    let namespace = Namespace::new(test);
    let pair = edited(manifest, &[("replicas: 3", "replicas: 2")]);
    namespace.start(&pair, "maria", 2);
    let setup = "CREATE DATABASE shop; CREATE TABLE shop.t (n BIGINT PRIMARY KEY); CREATE USER \
                 app@'%' IDENTIFIED BY 'app'; GRANT ALL ON shop.* TO app@'%'";
    MARIADB.sql(&namespace, "maria-0", setup);
    wait_for_rows(&namespace, "maria-1", "0");
    namespace
}

#[track_caller]
fn wait_for_rows(namespace: &Namespace, pod: &str, expected: &str) {
    eventually("the rows", || {
        let found = MARIADB.try_sql(namespace, pod, "SELECT COUNT(*) FROM shop.t");
        (found.stdout.trim() == expected)
            .then_some(())
            .ok_or(found.combined())
    });
}

/// Writes as root from the other pod to the name of the first, and returns whether that succeeded.
fn nightly_job(namespace: &Namespace, number: u32) -> bool {
    let script = format!(
        "MYSQL_PWD=$MARIADB_ROOT_PASSWORD mysql -h maria-0.maria -u root -e 'INSERT INTO shop.t \
         VALUES ({number})'"
    );
    namespace.exec("maria-1", &["sh", "-c", &script]).code == 0
}

#[test]
fn a_job_of_root_reaches_the_primary_until_the_privilege_is_revoked() {
    let namespace = start("maria-nightly", &mariadb_with_remote_root());
    for (number, job) in (1..).zip(["restart maria", "promote maria"]) {
        let done = namespace.job(job);
        assert!(done.combined().contains("READ_ONLY ADMIN"), "{done:?}");
        assert_eq!(namespace.write_target("maria"), "maria-0");
        eventually("a write", || {
            nightly_job(&namespace, number)
                .then_some(())
                .ok_or("refused".to_owned())
        });
        wait_for_rows(&namespace, "maria-1", &number.to_string());
    }
    proves("after a restart and an exchange, the writes of root reach both members");

    let revoke = "REVOKE READ_ONLY ADMIN ON *.* FROM root@'%'";
    MARIADB.sql(&namespace, "maria-0", revoke);
    namespace.job("promote maria");
    assert_eq!(namespace.write_target("maria"), "maria-1");
    assert!(!nightly_job(&namespace, 3));
    proves("without the privilege, the roles change, and the former primary refuses root");
}

#[test]
fn rows_that_skip_the_binary_log_are_kept() {
    let namespace = start("maria-import", &crate::support::workload("mariadb"));
    let import = "SET sql_log_bin = 0; INSERT INTO shop.t SELECT seq FROM shop.seq_1_to_100000";
    MARIADB.sql(&namespace, "maria-0", import);
    let refused = namespace.try_job("restart maria");
    let screen = refused.combined();
    assert!(
        refused.code == 4 && screen.contains("shop.t has 0 rows on maria-1"),
        "{screen}"
    );

    namespace.job(&namespace.printed(&screen, "rebuild").expect("a fix"));
    namespace.job("cleanup maria");
    namespace.job("promote maria --to 1");
    wait_for_rows(&namespace, "maria-1", "100000");
    proves("after the printed rebuild, the new primary has all rows");

    MARIADB.sql(
        &namespace,
        "maria-1",
        "SET sql_log_bin = 0; TRUNCATE shop.t",
    );
    let rebuilt = namespace.job("rebuild maria-0").combined();
    assert!(
        rebuilt.contains("shop.t has 0 rows on maria-1"),
        "{rebuilt}"
    );
    let cleanup = namespace.try_job("cleanup maria").combined();
    assert!(cleanup.contains("--allow data-loss"), "{cleanup}");
    proves("the volume with rows that the primary lacks is protected");
}
