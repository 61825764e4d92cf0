//! PVCs and PVs that are missing, lost, orphaned, pending or full.

use serde_json::{Value, json};

use crate::cluster::merge;
use crate::report::{codes, finding, row, rows, short};
use crate::scene::{Scene, stateful_set};

#[test]
fn orphaned_pvc_of_an_unknown_engine_has_no_suggested_command() {
    let scene = Scene::new("q", "busybox:1.37", 2);
    scene.patch("statefulsets/q", json!({"spec": {"replicas": 1}}));
    let report = scene.status("q");
    assert_eq!(report["orphanedClaims"][0]["claim"]["name"], "data-q-1");
    let orphaned = finding(&report, "pvc-orphaned");
    assert!(
        orphaned["next"].is_null(),
        "it is unknown whether other members have the data: {orphaned}"
    );
}

/// The PV of the only PVC.
fn volume(scene: &Scene) -> String {
    let pvc = scene.object("persistentvolumeclaims/data-q-0");
    format!(
        "persistentvolumes/{}",
        pvc["spec"]["volumeName"].as_str().unwrap()
    )
}

#[test]
fn pvc_whose_pv_was_deleted_is_lost() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    let volume = volume(&scene);
    scene.cluster(|cluster| cluster.remove(&volume));
    scene.patch(
        "persistentvolumeclaims/data-q-0",
        json!({"status": {"phase": "Lost"}}),
    );
    let message = "Bound claim has lost its PersistentVolume. Data on the volume is lost!";
    scene.warn("persistentvolumeclaims/data-q-0", "ClaimLost", message);
    let report = scene.status("q");
    let lost = finding(&report, "pvc-lost");
    assert_eq!(lost["severity"], "critical");
    let (_, name) = volume.split_once('/').unwrap();
    assert!(lost["message"].to_string().contains(name), "{lost}");
    assert!(
        !codes(&report).contains(&"volume-missing"),
        "one finding: {}",
        short(&report)
    );
    assert_eq!(
        row(&report, "q-0")["safe"]["answer"],
        "no",
        "{}",
        short(&report)
    );
}

#[test]
fn pending_pvc_shows_the_reason_of_its_event() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    let volume = volume(&scene);
    scene.cluster(|cluster| cluster.remove(&volume));
    let unbound = json!({
        "spec": {"storageClassName": "no-such-class", "volumeName": null},
        "status": {"phase": "Pending"},
    });
    scene.patch("persistentvolumeclaims/data-q-0", unbound);
    let message = "storageclass.storage.k8s.io \"no-such-class\" not found";
    scene.warn(
        "persistentvolumeclaims/data-q-0",
        "ProvisioningFailed",
        message,
    );
    let report = scene.status("q");
    assert!(
        finding(&report, "pvc-pending")["message"]
            .to_string()
            .contains("no-such-class"),
        "{}",
        short(&report)
    );
    assert_eq!(row(&report, "q-0")["claims"][0]["phase"], "Pending");
    scene.run(&["status", "q", "--check"]).expect_exit(8);
}

#[test]
fn released_pv_of_an_earlier_pvc() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    let old = volume(&scene);
    scene.patch(
        &old,
        json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}}),
    );
    // The controller creates both again.
    scene.cluster(|cluster| {
        ["pods/q-0", "persistentvolumeclaims/data-q-0"].map(|object| cluster.remove(object))
    });
    let new = volume(&scene);
    assert_ne!(new, old);
    let report = scene.status("q");
    assert_eq!(
        finding(&report, "volume-released")["subject"],
        old.replace("volumes/", "volume/")
    );
    assert!(
        scene
            .run(&["status", "q", "-o", "wide"])
            .expect_exit(0)
            .contains("Delete"),
        "the policy of {new}"
    );
}

#[test]
fn nearly_full_volume_is_reported_with_the_usage_from_the_kubelet() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    scene.cluster(|cluster| cluster.used_bytes = (10 << 30) / 16 * 14);
    let report = scene.status("q");
    let full = finding(&report, "volume-full");
    assert_eq!(full["severity"], "warning", "{full}");
    let message = full["message"].as_str().unwrap();
    assert!(
        message.contains("88% full") && message.contains("data-q-0"),
        "{message}"
    );
}

#[test]
fn ordinals_with_an_offset_and_several_volume_claim_templates() {
    let scene = Scene::in_namespace("shop");
    let mut set = stateful_set("q", "busybox:1.37", 2);
    let data = set["spec"]["volumeClaimTemplates"][0].clone();
    let mut logs = data.clone();
    logs["metadata"]["name"] = json!("logs");
    merge(
        &mut set,
        &json!({"spec": {"ordinals": {"start": 5}, "volumeClaimTemplates": [data, logs]}}),
    );
    scene.add("statefulsets", set);
    let report = scene.status("q");
    let pods: Vec<&Value> = rows(&report).iter().map(|row| &row["pod"]).collect();
    assert_eq!(pods, ["q-5", "q-6"]);
    let pvcs = rows(&report)[0]["claims"].as_array().unwrap();
    assert_eq!(
        pvcs.iter().map(|pvc| &pvc["name"]).collect::<Vec<_>>(),
        ["data-q-5", "logs-q-5"]
    );
    assert!(
        scene
            .run(&["status", "q"])
            .expect_exit(0)
            .contains("ordinals 5-6")
    );
}
