//! YugabyteDB in several namespaces with pods of the same name.

use crate::exec::{prints, sections};
use crate::recorded;
use crate::scene::{Scene, steps_of};

const ZONES: [&str; 3] = [
    "yb-demo-us-central1-a",
    "yb-demo-us-central1-b",
    "yb-demo-us-central1-c",
];

fn masters() -> String {
    let row = |(at, zone): (usize, &&str)| {
        let role = if at == 1 { "LEADER" } else { "FOLLOWER" };
        let host = format!("yb-master-0.yb-masters.{zone}.svc.cluster.local:7100");
        format!("{at}674a7fcb2cd317352746d6c7e782b08 \t{host} \tALIVE \t{role} \tN/A\n")
    };
    let head = "Master UUID\tRPC Host/Port\tState\tRole\tBroadcast Host/Port\n".to_owned();
    head + &ZONES.iter().enumerate().map(row).collect::<String>()
}

fn servers() -> String {
    let recording = recorded("yugabytedb/documented/list_all_tablet_servers-healthy.txt");
    let all = ZONES
        .iter()
        .enumerate()
        .flat_map(|(at, zone)| (0..2).map(move |ordinal| (at, zone, ordinal)));
    let row = |(at, zone, ordinal): (usize, &&str, u32)| {
        let host = format!("yb-tserver-{ordinal}.yb-tservers.{zone}.svc.cluster.local:9100");
        let figures = "0.41s ALIVE 118.64 37.20 264118 2.17 GB 5.02 GB 41 611.38 MB N/A";
        format!("{at}{ordinal}f79eab9b402779faadf7cb37c7a341 {host} {figures}\n")
    };
    format!(
        "{}\n{}",
        recording.lines().next().unwrap(),
        all.map(row).collect::<String>()
    )
}

#[test]
fn server_of_this_zone_is_excluded() {
    let scene = Scene::in_namespace(ZONES[2]);
    scene.add_stateful_set("yb-tserver", "yugabytedb/yugabyte:2.20.1.0-b97", 2);
    scene.exec(|_, _| {
        let tablets = "Table name\tTablet ID\tIs Leader\tState\n\
                       t\t0123456789abcdef0123456789abcdef\t1\tRUNNING\n";
        prints(sections([
            ("masters", masters().as_str()),
            ("servers", &servers()),
            ("takedown", "safe"),
            ("tablets", tablets),
            (
                "universe",
                &recorded("yugabytedb/documented/get_universe_config-healthy.txt"),
            ),
            (
                "health",
                &recorded("yugabytedb/documented/api-v1-health-check-healthy.txt"),
            ),
            ("build", r#"{"version_number":"2.20.1.0"}"#),
        ]))
    });
    let plan = scene.plan(&[
        "scale-down",
        "yb-tserver",
        "--replicas",
        "1",
        "--unverified",
    ]);
    let steps = steps_of(&plan).to_string();
    assert!(steps.contains("change_blacklist"), "{steps}");
    assert!(
        !steps.contains(ZONES[0]),
        "the server of another zone is excluded: {steps:?}"
    );
}
