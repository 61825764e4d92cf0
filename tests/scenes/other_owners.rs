//! Volumes whose binding stands in somebody's manifest, or that a backup selects.

use serde_json::{Value, json};

use crate::controllers::name_of;
use crate::exchange_sweep::{EXCHANGE, one_local_volume, two_network_volumes};
use crate::scene::Scene;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

fn volume_of(scene: &Scene, claim: &str) -> String {
    scene.cluster(|cluster| name_of(cluster.volume_of(claim).unwrap()).to_owned())
}

fn apply(scene: &Scene, object: &str, spec: &Value) {
    let annotations = json!({LAST_APPLIED: json!({"spec": spec}).to_string()});
    scene.patch(object, json!({"metadata": {"annotations": annotations}}));
}

fn policy_of(scene: &Scene, volume: &str) -> Value {
    scene.object(&format!("persistentvolumes/{volume}"))["spec"]["persistentVolumeReclaimPolicy"]
        .take()
}

#[test]
fn a_volume_with_a_manifest_is_retained_and_the_plan_says_what_to_change() {
    let scene = one_local_volume();
    let [declared, other] = ["data-db-0", "data-db-1"].map(|claim| volume_of(&scene, claim));
    let spec = json!({"claimRef": {"name": "data-db-0"}});
    apply(&scene, &format!("persistentvolumes/{declared}"), &spec);

    let note = format!("pv/{declared} (kubectl apply), change claimRef.name to data-db-1");
    let shown = scene.run(&["promote", "db", "--to", "db-1", "--dry-run"]);
    assert!(shown.contains(&note), "{shown:?}");
    scene.run(&EXCHANGE).expect_exit(0);
    assert_eq!(policy_of(&scene, &declared), "Retain");
    assert_eq!(policy_of(&scene, &other), "Delete");
}

#[test]
fn a_manifest_that_would_erase_the_volume_must_change_first() {
    let scene = one_local_volume();
    let volume = format!("persistentvolumes/{}", volume_of(&scene, "data-db-1"));
    let with_policy = |policy: &str| {
        let claim = json!({"name": "data-db-1"});
        let spec = json!({"claimRef": claim, "persistentVolumeReclaimPolicy": policy});
        apply(&scene, &volume, &spec);
    };

    with_policy("Delete");
    let refused = scene.run(&EXCHANGE).expect_exit(4);
    assert!(
        refused.contains("to Retain in that manifest"),
        "{refused:?}"
    );
    with_policy("Retain");
    scene.run(&EXCHANGE).expect_exit(0);
}

#[test]
fn the_next_volume_of_a_pvc_with_a_manifest_outlasts_that_pvc() {
    let scene = one_local_volume();
    let [own, next] = ["data-db-0", "data-db-1"].map(|claim| volume_of(&scene, claim));
    let spec = json!({"volumeName": own});
    apply(&scene, "persistentvolumeclaims/data-db-0", &spec);

    let output = scene.run(&EXCHANGE).expect_exit(0);
    let note = format!("change volumeName to {next}");
    assert!(output.contains(&note), "{output:?}");
    assert_eq!(policy_of(&scene, &next), "Retain");
}

#[test]
fn only_a_plan_that_replaces_a_csi_volume_mentions_backups() {
    let mentions = |scene: Scene| {
        let shown = scene.run(&["promote", "db", "--to", "db-1", "--dry-run"]);
        shown.expect_exit(0).contains("backups that select a disk")
    };
    assert!(mentions(two_network_volumes()));
    assert!(!mentions(one_local_volume()));
}
