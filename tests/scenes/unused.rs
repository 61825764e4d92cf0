//! Volumes that nothing uses, and PVCs without a StatefulSet.

use serde_json::{Value, json};

use crate::other_data::{add_old_claim, on_plain_claim};
use crate::postgres::postgres;
use crate::report::{codes, finding};
use crate::scene::Scene;
use crate::scheduler::local_volume;

fn with_claims(names: &[&str]) -> Scene {
    let scene = postgres();
    scene.cluster(|cluster| cluster.make_node("node-4"));
    for name in names {
        add_old_claim(&scene, name);
    }
    scene
}

fn unused(scene: &Scene) -> Vec<String> {
    let output = scene.run(&["status", "-o", "json"]).expect_exit(0);
    let list: Value = serde_json::from_str(&output.stdout).unwrap();
    let volumes = list["unusedVolumes"].as_array().into_iter().flatten();
    volumes
        .map(|one| one["name"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn a_pvc_is_unused_only_if_no_pod_deployment_job_or_cronjob_names_it() {
    let scene = with_claims(&["of-pod", "of-deployment", "of-job", "of-cronjob", "left"]);
    let user = |claim| on_plain_claim("user", "busybox", 0, claim);
    let named = |spec: Value| json!({"metadata": {"name": "user"}, "spec": spec});
    scene.add(
        "pods",
        named(user("of-pod")["spec"]["template"]["spec"].take()),
    );
    scene.add("deployments", user("of-deployment"));
    scene.add(
        "jobs",
        named(json!({"template": user("of-job")["spec"]["template"]})),
    );
    let job = json!({"spec": {"template": user("of-cronjob")["spec"]["template"]}});
    scene.add("cronjobs", named(json!({"jobTemplate": job})));

    assert_eq!(unused(&scene), ["pvc/left"]);
    let screen = scene.run(&["status"]).expect_exit(0);
    assert!(screen.contains("1 unused volume"), "{screen:?}");
    assert!(
        !scene
            .run(&["status", "db"])
            .expect_exit(0)
            .contains("unused volume")
    );

    scene.forbid("list cronjobs");
    let screen = scene.run(&["status"]).expect_exit(0);
    assert!(screen.contains("unused volumes are unknown"), "{screen:?}");
    assert_eq!(unused(&scene), [""; 0]);
}

#[test]
fn the_pvc_of_an_ephemeral_volume_is_in_use() {
    let scene = with_claims(&["db-0-scratch"]);
    assert_eq!(unused(&scene), ["pvc/db-0-scratch"]);
    let uid = &scene.object("pods/db-0")["metadata"]["uid"];
    let pod = json!({"kind": "Pod", "name": "db-0", "uid": uid, "controller": true});
    let owned = json!({"metadata": {"ownerReferences": [pod]}});
    scene.patch("persistentvolumeclaims/db-0-scratch", owned);
    assert_eq!(unused(&scene), [""; 0]);
}

#[test]
fn other_users_are_not_listed_if_members_have_all_pvcs() {
    let scene = postgres();
    scene.forbid("list jobs");
    assert!(!scene.run(&["status"]).expect_exit(0).contains("unused"));
}

#[test]
fn an_older_pv_that_was_unbound_is_named_with_adopt() {
    let scene = postgres();
    assert!(!codes(&scene.status("db")).contains(&"pvc-unused"));
    let mut volume = local_volume("pvc-older", "node-1", "Retain");
    volume["metadata"]["creationTimestamp"] = json!("2025-01-01T00:00:00Z");
    volume["status"] = json!({"phase": "Available"});
    scene.add("persistentvolumes", volume);

    let report = scene.status("db");
    let found = finding(&report, "pvc-unused").to_string();
    assert!(found.contains("adopt db-0 --from pv/pvc-older"), "{found}");
}

#[test]
fn only_migrate_and_the_commands_around_it_take_a_pvc_without_a_member() {
    let scene = with_claims(&["uploads"]);
    let of_member = scene.plan(&["migrate", "pvc/data-db-2"]);
    assert_eq!(of_member["workload"]["name"], "db");

    let refused = scene.run(&["restart", "pvc/uploads"]).expect_exit(2);
    assert!(refused.contains("belongs to no member"), "{refused:?}");
    let refused = scene
        .run(&["migrate", "pvc/missing", "--yes"])
        .expect_exit(4);
    assert!(
        refused.contains("pvc/missing does not exist"),
        "{refused:?}"
    );
    assert_eq!(scene.changes(), [""; 0]);
}
