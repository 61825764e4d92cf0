//! ClickHouse and its Keeper: incomplete replicas, unreplicated tables, quorum over several
//! StatefulSets.

use serde_json::{Value, json};

use crate::cluster::merge;
use crate::exec::{prints, sections};
use crate::recorded;
use crate::report::row;
use crate::scene::Scene;

const IMAGE: &str = "clickhouse/clickhouse-server:25.3";

fn server(replicas: &str) -> String {
    sections([
        ("version", "25.3.2.39"),
        ("replicas", replicas),
        ("local", "0"),
        ("connections", "1"),
    ])
}

#[test]
fn only_complete_replica_is_not_safe_to_stop() {
    let scene = Scene::new("chi", IMAGE, 2);
    let recording = recorded("clickhouse/documented/system-replicas-healthy.txt");
    let table: Value = serde_json::from_str(recording.lines().next().unwrap()).unwrap();
    scene.exec(move |_, call| {
        let mut table = table.clone();
        let active = json!({"chi-0": 1, "chi-1": 1});
        let both = json!({
            "total_replicas": 2,
            "active_replicas": 2,
            "replica_is_active": active,
            "replica_name": call.pod,
        });
        merge(&mut table, &both);
        if call.pod == "chi-1" {
            // It started with an empty volume and has applied 4 log entries.
            let behind = json!({
                "log_pointer": 4,
                "queue_size": 5100,
                "inserts_in_queue": 5100,
                "absolute_delay": 86000,
            });
            merge(&mut table, &behind);
        }
        call.args()
            .is_empty()
            .then(|| prints(server(&table.to_string())))?
    });
    let report = scene.status("chi");
    let safe = &row(&report, "chi-0")["safe"];
    assert_ne!(
        safe["answer"], "yes",
        "a replica that still fetches its data counts as complete: {safe:?}"
    );
}

#[test]
fn server_with_unreplicated_tables_is_not_removed_with_its_pvc() {
    let scene = Scene::new("chi", IMAGE, 2);
    // A real server with tables of the engines Log, StripeLog and EmbeddedRocksDB has none of an
    // engine like MergeTree.
    scene.exec(|_, call| {
        let counts_all = call.argv.iter().any(|word| word.contains("data_paths"));
        let local = format!("# local\n{}", if counts_all { 3 } else { 0 });
        call.args()
            .is_empty()
            .then(|| prints(server("").replace("# local\n0", &local)))?
    });
    let output = scene.run(&[
        "scale-down",
        "chi",
        "--replicas",
        "1",
        "--delete-pvcs",
        "--unverified",
        "--dry-run",
    ]);
    assert_eq!(
        output.code,
        Some(4),
        "tables of engines other than MergeTree are deleted with their PVC: {output:?}"
    );
}

#[test]
fn keeper_required_for_quorum_is_not_safe_to_stop() {
    let scene = Scene::in_namespace("shop");
    // The Altinity operator creates a StatefulSet and a Service for each keeper. Its address is
    // that of the Service, `chk-k-c-0-0`.
    for at in 0..3 {
        scene.add_stateful_set(
            &format!("chk-k-c-0-{at}"),
            "clickhouse/clickhouse-keeper:24.8",
            1,
        );
    }
    scene.cluster(|cluster| cluster.delete_pod_permanently("chk-k-c-0-2", 0));
    scene.exec(|_, call| {
        let role = if call.pod == "chk-k-c-0-0-0" {
            "leader"
        } else {
            "follower"
        };
        let host = |text: String, at: u32| {
            text.replace(
                &format!("keeper-{at}.keeper:9234"),
                &format!("chk-k-c-0-{at}:9444"),
            )
        };
        prints((0..3).fold(
            recorded(&format!("clickhouse-keeper/documented/{role}.txt")),
            host,
        ))
    });
    let report = scene.status("chk-k-c-0-0");
    let safe = &row(&report, "chk-k-c-0-0-0")["safe"];
    assert_ne!(
        safe["answer"], "yes",
        "a keeper that is not found in the member list is safe to stop: {safe:?}"
    );
}
