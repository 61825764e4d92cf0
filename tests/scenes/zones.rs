//! A disk that only the nodes of one zone can attach.

use serde_json::{Value, json};

use crate::disks::scheduled_scene;
use crate::migrate::volume;
use crate::primary_volumes::{dry_run, patch_volume};
use crate::scene::Scene;
use crate::volumes::DRIVER;

const ZONE: &str = "topology.kubernetes.io/zone";

/// The disk of db-0 can be attached where `key` has the same value as on node-1.
fn zonal(key: &str, value_on: fn(&str) -> String) -> Scene {
    let scene = scheduled_scene(&["data"]);
    for node in scene.names("nodes") {
        let labels = json!({"metadata": {"labels": {key: value_on(&node)}}});
        scene.patch(&format!("nodes/{node}"), labels);
    }
    let is_near = json!({"key": key, "operator": "In", "values": [value_on("node-1")]});
    let spec = json!({
        "local": null,
        "csi": {"driver": DRIVER, "volumeHandle": "disk"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [is_near]}]}},
    });
    patch_volume(&scene, "data-db-0", json!({"spec": spec}));
    scene
}

fn in_own_zone() -> Scene {
    zonal(ZONE, |node| node.replace("node", "zone"))
}

fn make_pending(scene: &Scene) {
    scene.patch("nodes/node-1", json!({"spec": {"unschedulable": true}}));
    scene.cluster(|cluster| cluster.remove("pods/db-0"));
    assert_eq!(scene.object("pods/db-0")["spec"]["nodeName"], Value::Null);
}

#[test]
fn a_disk_is_copied_if_no_node_that_may_run_its_member_can_attach_it() {
    for (is_pending, line) in [
        (false, "migrate db-0 --to node-4"),
        (false, "migrate db-0 --strategy copy"),
        (false, "drain node-1 --for-good"),
        (true, "migrate db-0 --to node-4"),
        (true, "migrate db-0"),
        (true, "drain node-1 --for-good"),
    ] {
        let scene = in_own_zone();
        let old = volume(&scene);
        if is_pending {
            make_pending(&scene);
        }
        let line = format!("{line} --allow unknown-role,downtime --yes");
        let done = scene
            .run(&line.split(' ').collect::<Vec<_>>())
            .expect_exit(0);
        let note = "the data changes its zone, from zone-1 to zone-4";
        assert!(done.contains(note), "{line}: {done:?}");
        assert_ne!(volume(&scene), old, "{line}");
        assert_eq!(scene.object("pods/db-0")["spec"]["nodeName"], "node-4");
    }
}

#[test]
fn status_prints_a_migration_for_a_pending_member() {
    let scene = in_own_zone();
    make_pending(&scene);
    let screen = scene.run(&["status", "db"]).stdout;
    let line = screen
        .lines()
        .find(|line| line.contains("stateful migrate db-0"));
    let line = line.unwrap_or_else(|| panic!("{screen}"));
    let words: Vec<&str> = line.split_whitespace().skip(2).chain(["--yes"]).collect();
    scene.run(&words).expect_exit(0);
}

#[test]
fn a_disk_that_the_target_can_attach_is_not_copied() {
    let two_zones = |node: &str| {
        if ["node-1", "node-4"].contains(&node) {
            "a"
        } else {
            "b"
        }
        .into()
    };
    let scene = zonal(ZONE, two_zones);
    for line in [
        "migrate db-0 --to node-4",
        "migrate db-0",
        "drain node-1 --for-good",
    ] {
        let line = format!("{line} --allow unknown-role -o wide");
        let shown = dry_run(&scene, &line, 0, "nothing is copied");
        assert!(!shown.contains("changes its zone"), "{shown:?}");
    }
}

#[test]
fn a_class_that_may_create_the_copy_in_any_zone_is_refused() {
    let scene = in_own_zone();
    scene.patch(
        "storageclasses/local-path",
        json!({"volumeBindingMode": "Immediate"}),
    );
    dry_run(
        &scene,
        "migrate db-0 --to node-4",
        4,
        "volumeBindingMode Immediate",
    );
}

#[test]
fn a_node_for_which_the_class_cannot_create_the_copy_is_no_target() {
    let scene = in_own_zone();
    let zones = json!({"key": ZONE, "values": ["zone-1", "zone-2", "zone-3"]});
    let allowed = json!({"allowedTopologies": [{"matchLabelExpressions": [zones]}]});
    scene.patch("storageclasses/local-path", allowed);
    let to_node_4 = "migrate db-0 --to node-4";
    dry_run(
        &scene,
        to_node_4,
        4,
        "node-4: outside the allowedTopologies",
    );
    let to_any = "migrate db-0 --strategy copy --allow unknown-role,downtime,redundancy";
    dry_run(&scene, to_any, 0, "from zone-1 to zone-2");

    let scene = in_own_zone();
    scene.patch("storageclasses/local-path", json!({"provisioner": DRIVER}));
    scene.patch("csinodes/node-4", json!({"spec": {"drivers": []}}));
    dry_run(&scene, to_node_4, 4, "node-4: no CSI driver");
}

#[test]
fn the_reach_does_not_depend_on_the_spelling_of_the_key() {
    let line = "migrate db-0 --max-downtime 5m --allow unknown-role";
    for key in [ZONE, "csi.hetzner.cloud/location", "example.com/rack", "dc"] {
        let scene = zonal(key, |node| node.replace("node", "place"));
        dry_run(&scene, line, 0, "nothing is copied");
    }

    // These values are what the cluster or the driver calls the node.
    dry_run(
        &zonal("example.com/rack", str::to_owned),
        line,
        0,
        "is copied; its old",
    );
    let scene = zonal("example.com/rack", |node| node.replace("node", "id"));
    let drivers = json!([{"name": DRIVER, "nodeID": "id-1"}]);
    scene.patch("csinodes/node-1", json!({"spec": {"drivers": drivers}}));
    dry_run(&scene, line, 0, "is copied; its old");
}
