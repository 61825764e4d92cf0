//! CockroachDB in several namespaces with pods of the same name.

use crate::exec::{prints, sections};
use crate::recorded;
use crate::scene::{Scene, steps_of};

/// The node list of three regions with three nodes each. Every region has its own namespace with
/// `statefulset/cockroachdb`.
fn three_regions() -> String {
    let recording = recorded("cockroachdb/documented/node-status-all-csv-healthy.txt");
    let lines: Vec<&str> = recording.lines().collect();
    let regions = ["us-east1", "us-west1", "europe-west1"]
        .into_iter()
        .enumerate();
    let nodes = regions.flat_map(|(region_index, region)| {
        (0..3).map(move |at| (region_index * 3 + at + 1, at, region))
    });
    let row = |(id, at, region): (usize, usize, &str)| {
        let (_, rest) = lines[at + 1].split_once(',').expect("a row of a node");
        let host = format!("cockroachdb-{at}.cockroachdb.{region}.svc.cluster.local");
        format!(
            "{id},{}\n",
            rest.replace(
                &format!("ledger-crdb-{at}.ledger-crdb.bank.svc.cluster.local"),
                &host
            )
        )
    };
    format!("{}\n{}", lines[0], nodes.map(row).collect::<String>())
}

#[test]
fn node_of_this_region_is_decommissioned() {
    let scene = Scene::in_namespace("us-east1");
    scene.add_stateful_set("cockroachdb", "cockroachdb/cockroach:v24.1.8", 3);
    scene.exec(|_, call| {
        call.args()
            .is_empty()
            .then(|| prints(sections([("nodes", three_regions().as_str())])))?
    });
    let plan = scene.plan(&[
        "scale-down",
        "cockroachdb",
        "--replicas",
        "2",
        "--unverified",
    ]);
    let steps = steps_of(&plan).to_string();
    assert!(steps.contains("decommission"), "{steps}");
    assert!(
        !steps.contains("\"9\""),
        "a node of another region is decommissioned: {steps:?}"
    );
}
