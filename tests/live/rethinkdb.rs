//! RethinkDB, from an image that the user supplies.

use serde_json::{Value, json};

use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{Namespace, eventually, load_supplied_image, proves, row, rows, workload};

/// The image has no client. This is that of the plugin, which prints only an error.
const CLIENT: &str = concat!(
    "attempt() { \"$@\" || exit; }; ok() { exit; }; env_or_file() { :; }\n",
    include_str!("../../src/engines/rethinkdb/probe.sh")
);

/// Sends a term of the wire protocol until it succeeds.
#[track_caller]
fn query(namespace: &Namespace, term: &Value) {
    eventually("a query", || {
        let result = namespace.exec(
            "rethink-0",
            &["sh", "-c", CLIENT, "-", &json!([1, term, {}]).to_string()],
        );
        if result.code == 0 {
            Ok(())
        } else {
            Err(result.combined())
        }
    });
}

/// Writes one more row, and proves that there are so many.
#[track_caller]
fn write_row(namespace: &Namespace, number: u32) {
    // 12 ERROR, 15 TABLE, 17 EQ, 43 COUNT, 56 INSERT, 65 BRANCH
    let table = json!([15, ["kept"]]);
    query(
        namespace,
        &json!([56, [table, {"id": number}], {"conflict": "replace"}]),
    );
    query(
        namespace,
        &json!([
            65,
            [
                [17, [[43, [table]], number]],
                true,
                [12, ["rows are missing"]]
            ]
        ]),
    );
}

#[test]
fn servers_of_rethinkdb_are_promoted_migrated_drained_and_restarted() {
    if !load_supplied_image("RETHINKDB_IMAGE", "local/rethinkdb:supplied") {
        return;
    }
    let namespace = Namespace::new("rethink");
    namespace.start(&workload("rethinkdb"), "rethink", 4);
    let until_safe = || {
        namespace.until("rethink", "safe servers", |report| {
            rows(report)
                .iter()
                .all(|row| row["safe"]["answer"] == "yes")
        })
    };
    namespace.until("rethink", "four servers", |report| {
        report["head"]["cluster"] == "4 servers, 0 tables"
    });
    // 60 TABLE_CREATE
    query(
        &namespace,
        &json!([60, ["kept"], {"shards": 4, "replicas": 3}]),
    );
    write_row(&namespace, 1);
    let before = until_safe();
    namespace.screen("rethink");

    namespace.changes(&["promote", "rethink", "--to", "3", "--yes"]);
    assert_eq!(
        row(&until_safe(), "rethink-3")["share"],
        "3 shards, 3 as primary"
    );
    write_row(&namespace, 2);
    namespace.changes(&["undo", "rethink", "--yes"]);
    assert_eq!(
        row(&until_safe(), "rethink-3")["share"],
        row(&before, "rethink-3")["share"]
    );
    proves("a server becomes the primary of all its shards, and the undo gives them back");

    let done = migrate_member(&namespace, "rethink-1", &TOGETHER);
    write_row(&namespace, 3);
    proves(format!("a server is migrated: {done}"));

    until_safe();
    namespace.changes(&["scale-down", "rethink", "--by", "1", "--yes"]);
    write_row(&namespace, 4);
    assert!(rows(&until_safe()).iter().all(|row| {
        row["share"]
            .as_str()
            .is_some_and(|share| share.starts_with("4 shards"))
    }));
    proves("the replicas of a server move to the others before it is removed");

    restart(&namespace, "rethink", &["rethink"]);
    write_row(&namespace, 5);
}
