//! Storage whose directories are named after PVCs.

use kubectl_stateful::model::copy_claim_name;
use serde_json::json;

use crate::postgres::postgres;
use crate::primary_volumes::{FAILOVER, dry_run, patch_volume};
use crate::promotions::postgres_answer;
use crate::report::finding;
use crate::routes::without_write_service;
use crate::scene::Scene;

/// Three members with these directories on an NFS server.
fn in_directories(names: [&str; 3]) -> Scene {
    let scene = without_write_service(postgres());
    scene.exec(|_, call| postgres_answer(call, &[]));
    for (ordinal, name) in names.into_iter().enumerate() {
        let nfs = json!({"server": "nas", "path": format!("/shop/{name}")});
        let spec = json!({"local": null, "nodeAffinity": null, "nfs": nfs});
        patch_volume(&scene, &format!("data-db-{ordinal}"), json!({"spec": spec}));
    }
    scene
}

#[test]
fn a_switchover_needs_an_override_and_a_failover_only_warns() {
    let scene = in_directories(["data-db-0", "data-db-1", "data-db-2"]);
    dry_run(&scene, "scale-down db --by 1 --delete-pvcs", 0, "DELETED");
    dry_run(&scene, "promote db --to 1", 4, "names directories after");
    dry_run(
        &scene,
        "promote db --to 1 --allow data-loss",
        0,
        "overridden by --allow data-loss",
    );

    scene.exec(|_, call| postgres_answer(call, &[0]));
    dry_run(&scene, FAILOVER, 0, "do not delete pvc/data-db-0");
}

#[test]
fn no_new_pvc_gets_the_directory_of_the_primary() {
    let scene = in_directories(["data-db-2", "data-db-1", "data-db-0"]);
    dry_run(
        &scene,
        "scale-down db --by 1 --delete-pvcs",
        4,
        "omit --delete-pvcs",
    );
    dry_run(&scene, "scale-down db --by 1", 0, "keeps pvc/data-db-2");
    dry_run(&scene, "promote db --to 2", 0, "by exchange of volumes");

    let scene = in_directories(["data-db-3", "data-db-1", "data-db-2"]);
    dry_run(
        &scene,
        "scale-up db --by 1",
        4,
        "a new pvc/data-db-3 would get the directory",
    );
}

#[test]
fn a_directory_of_two_volumes_is_reported_and_not_erased() {
    let scene = in_directories(["data-db-2", "data-db-1", "data-db-2"]);
    let report = scene.status("db");
    assert_eq!(
        finding(&report, "volume-location-shared")["severity"],
        "critical"
    );
    dry_run(
        &scene,
        "scale-down db --by 1 --delete-pvcs",
        4,
        "deleting pvc/data-db-2 would erase",
    );
}

#[test]
fn a_second_rebuild_does_not_get_the_directory_of_the_first() {
    let name = "data-db-2";
    let of_first = copy_claim_name(name, &"before-the-first-rebuild".into());
    let scene = in_directories(["data-db-0", "data-db-1", &of_first]);
    dry_run(&scene, "rebuild db-2", 0, "rebuild");

    let claim = scene.object("persistentvolumeclaims/data-db-2");
    let uid = claim["metadata"]["uid"].as_str().unwrap();
    assert_ne!(copy_claim_name(name, &uid.into()), of_first);
}

#[test]
fn the_handle_of_a_csi_volume_does_not_hide_the_name_of_its_directory() {
    for (is_named, code, text) in [(true, 4, "names directories after"), (false, 0, "exchange")] {
        let scene = in_directories(["a", "b", "c"]);
        for claim in ["data-db-0", "data-db-1", "data-db-2"] {
            let found = scene.object(&format!("persistentvolumeclaims/{claim}"));
            let volume = found["spec"]["volumeName"].as_str().unwrap();
            let directory = if is_named { claim } else { volume };
            let handle = format!("nas#export#shop/{directory}#{volume}#");
            let csi = json!({"driver": "nfs.csi.k8s.io", "volumeHandle": handle});
            patch_volume(&scene, claim, json!({"spec": {"nfs": null, "csi": csi}}));
        }
        dry_run(&scene, "promote db --to 1", code, text);
    }
}
