//! MySQL as it is used in production: consumers, long statements, delays and rotated passwords.

use std::sync::{Arc, Mutex};

use crate::candidates::renamed_to_db;
use crate::exec::{exits, prints};
use crate::recorded;
use crate::report::finding;
use crate::restart::replaced;
use crate::scene::{Scene, steps_of};

const PROMOTE: [&str; 5] = ["promote", "db", "--to", "1", "--dry-run"];
const RESTART: [&str; 3] = ["restart", "db-0", "--dry-run"];

/// A scene whose members have the recordings of `state`, which `change` edits for each ordinal.
fn mysql(state: &'static str, change: impl Fn(usize, String) -> String + Send + 'static) -> Scene {
    let scene = renamed_to_db(include_str!("../cluster/workloads/mysql.yaml"), "my");
    scene.exec(move |_, call| {
        let text = recorded(&format!("mysql/9.7.4/{state}-{}.txt", call.pod));
        prints(change(call.ordinal(), text))
    });
    scene
}

/// A promotion is then an exchange, and the primary restarts in place.
fn without_gtids(text: &str) -> String {
    text.replace("gtid_mode\tON", "gtid_mode\tOFF")
}

/// Scenes with and without GTIDs, in which the primary reports one more table.
fn with_table(table: &'static str) -> [Scene; 2] {
    let add = move |ordinal: usize, text: String| {
        if ordinal == 0 {
            format!("kubectl_stateful\n{table}{text}")
        } else {
            text
        }
    };
    [
        mysql("healthy", add),
        mysql("healthy", move |ordinal, text| {
            add(ordinal, without_gtids(&text))
        }),
    ]
}

#[test]
fn only_outside_consumers_are_named_and_those_without_gtids_lose_their_position() {
    let [switchover, exchange] = with_table(concat!(
        "readers\nuser\thost\tcommand\n",
        "rep\tdb-1.db:1\tBinlog Dump GTID\n",
        "rep\t127.0.0.6:2\tBinlog Dump GTID\n",
        "backup\t192.0.2.1:3\tBinlog Dump GTID\n",
        "debezium\t192.0.2.2:4\tBinlog Dump\n",
    ));
    for (scene, command) in [
        (&switchover, &PROMOTE[..]),
        (&switchover, &RESTART[..]),
        (&exchange, &PROMOTE[..]),
    ] {
        let refused = scene.run(command).expect_exit(4);
        assert!(refused.contains("debezium@192.0.2.2"), "{refused:?}");
        assert!(!refused.contains("backup@"), "{refused:?}");

        let shown = scene.run(&[command, &["--allow", "data-loss"]].concat());
        assert!(
            shown.contains("LOSE their position: debezium@"),
            "{shown:?}"
        );
        assert!(shown.contains("must reconnect: backup@"), "{shown:?}");
        assert!(!shown.contains("rep@"), "{shown:?}");
    }
    let in_place = exchange.run(&RESTART);
    assert!(
        in_place.contains("must reconnect: debezium@"),
        "{in_place:?}"
    );
}

#[test]
fn every_method_refuses_a_long_write_and_a_stale_login_at_once() {
    for scene in with_table("slow\nid\tuser\tkind\tseconds\n30\tapp\twrite\t95\n") {
        scene
            .run(&[&PROMOTE[..], &["--allow", "downtime"]].concat())
            .expect_exit(0);
        scene.cluster(|cluster| cluster.preconditions = "rejected ERROR 1045");
        for command in [&PROMOTE[..], &RESTART[..]] {
            let refused = scene.run(command).expect_exit(4);
            assert!(refused.contains("end-session 30"), "{refused:?}");
            assert!(refused.contains("login of db-2 fails"), "{refused:?}");
        }
    }
}

#[test]
fn an_exchange_without_gtids_promises_no_complete_data_and_awaits_no_delay() {
    let scene = mysql("delayed", |_, text| without_gtids(&text));
    let shown = scene.run(&PROMOTE).expect_exit(0);
    assert!(
        shown.contains("directly to the replica cannot be detected")
            && !shown.contains("no data loss"),
        "{shown:?}"
    );
    let steps = steps_of(&scene.plan(&PROMOTE[..4])).to_string();
    assert!(
        steps.contains("wait for db-2 to receive") && !steps.contains("db-2 replicates"),
        "{steps}"
    );
}

#[test]
fn a_restart_in_place_flushes_the_primary_and_reconnects_its_replicas() {
    let scene = mysql("healthy", |_, text| text);
    let calls = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&calls);
    scene.exec(move |_, call| {
        for word in ["harmless_mib", "log_in_as_replica"] {
            if call.argv[2].contains(word) {
                seen.lock().unwrap().push(format!("{word} {}", call.pod));
                return prints("done");
            }
        }
        let text = without_gtids(&recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod)));
        prints(text.replace(
            "\ngtid_mode",
            "\ninnodb_buffer_pool_size\t8000000000\ngtid_mode",
        ))
    });
    scene.run(&["restart", "db-0", "--yes"]).expect_exit(0);
    assert_eq!(
        *calls.lock().unwrap(),
        [
            "harmless_mib db-0",
            "log_in_as_replica db-1",
            "log_in_as_replica db-2"
        ]
    );
}

#[test]
fn a_primary_without_free_connections_is_reported() {
    let scene = mysql("healthy", |ordinal, text| {
        if ordinal != 0 {
            return text;
        }
        let status = "\nstatus\nVariable_name\tValue\nThreads_connected\t152\n";
        text.replace("\nstatus\n", status)
            .replace("\ngtid_mode", "\nmax_connections\t151\ngtid_mode")
    });
    let found = finding(&scene.status("db"), "connections-exhausted").to_string();
    assert!(found.contains("151 of 151"), "{found}");
}

#[test]
fn members_with_an_old_password_are_restarted_one_by_one() {
    let scene = mysql("healthy", |_, text| text);
    let order = ["db-2", "db-0", "db-1"];
    let old_uids = order.map(|pod| scene.object(&format!("pods/{pod}"))["metadata"]["uid"].clone());
    scene.exec(move |cluster, call| {
        let pod = cluster.find(&format!("pods/{}", call.pod));
        if pod.is_none_or(|pod| old_uids.contains(&pod["metadata"]["uid"])) {
            return exits(
                76,
                "ERROR 1045 (28000): Access denied for user 'root'@'localhost'",
            );
        }
        if call.argv[2].contains("log_in_as_replica") {
            return prints("done");
        }
        prints(recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod)))
    });
    let status = scene.run(&["status", "db"]);
    assert!(
        status.contains("stateful restart db-0") && !status.contains("--failover"),
        "{status:?}"
    );
    let refused = scene.run(&["restart", "db", "--yes"]).expect_exit(4);
    assert!(
        refused.contains("restart db-0 --allow unknown-role,downtime"),
        "{refused:?}"
    );
    scene
        .run(&["restart", "db-0", "--allow", "unknown-role", "--yes"])
        .expect_exit(4);

    for pod in order {
        scene
            .run(&["restart", pod, "--allow", "unknown-role,downtime", "--yes"])
            .expect_exit(0);
    }
    let mut restarted = replaced(&scene);
    restarted.dedup();
    assert_eq!(restarted, order);
}
