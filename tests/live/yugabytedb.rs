//! YugabyteDB, from an image that the user supplies. Nobody has run this test yet, so the engine
//! stays unverified.

use crate::migrate::migrate_member;
use crate::support::{Namespace, eventually, load_supplied_image, proves, row, workload};

#[track_caller]
fn sql(namespace: &Namespace, statement: &str) -> String {
    eventually(statement, || {
        let result = namespace.exec(
            "yb-tserver-0",
            &[
                "/home/yugabyte/bin/ysqlsh",
                "-h",
                "127.0.0.1",
                "-Atc",
                statement,
            ],
        );
        if result.code == 0 {
            Ok(result.stdout.trim().to_owned())
        } else {
            Err(result.combined())
        }
    })
}

#[test]
fn tablet_servers_are_migrated_and_drained() {
    if !load_supplied_image("YUGABYTEDB_IMAGE", "local/yugabyte:supplied") {
        return;
    }
    let namespace = Namespace::new("yb");
    namespace.start(&workload("yugabytedb"), "yb-tserver", 4);
    sql(
        &namespace,
        "CREATE TABLE IF NOT EXISTS kept (n int PRIMARY KEY) SPLIT INTO 8 TABLETS",
    );
    sql(
        &namespace,
        "INSERT INTO kept SELECT generate_series(1, 100) ON CONFLICT DO NOTHING",
    );
    let until_safe = || {
        namespace.until("yb-tserver", "a safe server", |report| {
            row(report, "yb-tserver-3")["safe"]["answer"] == "yes"
        })
    };
    until_safe();
    namespace.screen("yb-tserver");

    migrate_member(&namespace, "yb-tserver-1", &["--unverified"]);
    until_safe();
    namespace.changes(&[
        "scale-down",
        "yb-tserver",
        "--by",
        "1",
        "--unverified",
        "--yes",
    ]);
    assert_eq!(sql(&namespace, "SELECT count(*) FROM kept"), "100");
    proves(
        "a tablet server is migrated, another one is drained and removed, and no row is missing",
    );
}
