//! Data that is not part of one replicated database: on unused PVCs, on independent servers, in
//! Deployments.

use serde_json::{Value, json};

use crate::exec::prints;
use crate::postgres::postgres;
use crate::report::{codes, finding, suggestion};
use crate::scene::{Scene, stateful_set};
use crate::scheduler::local_volume;

/// Adds a bound PVC with a local volume on node-4. It is older than all other objects.
pub(crate) fn add_old_claim(scene: &Scene, name: &str) {
    let metadata = json!({"name": name, "creationTimestamp": "2025-01-01T00:00:00Z"});
    let claim =
        json!({"metadata": metadata, "spec": {"volumeName": name}, "status": {"phase": "Bound"}});
    scene.add("persistentvolumeclaims", claim);
    let claim = scene.object(&format!("persistentvolumeclaims/{name}"));
    let mut volume = local_volume(name, "node-4", "Retain");
    volume["spec"]["claimRef"] =
        json!({"namespace": "shop", "name": name, "uid": claim["metadata"]["uid"]});
    volume["status"] = json!({"phase": "Bound"});
    scene.add("persistentvolumes", volume);
}

/// A workload whose pods all mount one PVC.
pub(crate) fn on_plain_claim(name: &str, image: &str, replicas: u32, claim: &str) -> Value {
    let mut workload = stateful_set(name, image, replicas);
    workload["spec"]["volumeClaimTemplates"] = json!([]);
    workload["spec"]["template"]["spec"]["volumes"] =
        json!([{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]);
    workload
}

pub(crate) fn with_deployment() -> Scene {
    let scene = postgres();
    scene.cluster(|cluster| cluster.make_node("node-4"));
    add_old_claim(&scene, "wiki-db");
    scene.add(
        "deployments",
        on_plain_claim("wiki", "postgres:17", 1, "wiki-db"),
    );
    scene
}

#[test]
#[ignore = "needs kubectl"]
fn a_database_in_a_deployment_is_named_and_its_update_made_safe() {
    let scene = with_deployment();
    let named = "deployment/wiki in shop runs postgres on pvc/wiki-db";
    assert!(scene.run(&["status", "wiki"]).contains(named));
    assert!(!codes(&scene.status("db")).contains(&"pvc-unused"));

    scene.patch("deployments/wiki", json!({"spec": {"replicas": 2}}));
    for risk in ["corrupt each other", "second server"] {
        let list = scene.run(&["status"]).expect_exit(0);
        assert!(list.contains(named) && list.contains(risk), "{list:?}");
        scene
            .shell(list.stderr.split('`').nth(1).unwrap())
            .expect_exit(0);
    }
    assert_eq!(listed_deployment(&scene)["atRisk"], false);
}

fn listed_deployment(scene: &Scene) -> Value {
    let output = scene.run(&["status", "-o", "json"]).expect_exit(0);
    let list: Value = serde_json::from_str(&output.stdout).unwrap();
    list["deployments"][0].clone()
}

#[test]
fn a_deployment_is_in_json_in_the_metrics_and_in_a_watch() {
    let scene = with_deployment();
    assert_eq!(listed_deployment(&scene)["atRisk"], true);

    let metrics = scene.run(&["status", "-o", "prometheus"]).expect_exit(0);
    let sample = r#"stateful_deployment_at_risk{namespace="shop",name="wiki"} 1"#;
    assert!(metrics.stdout.contains(sample), "{metrics:?}");

    let watch = scene.start(&["status", "--watch"]);
    watch.wait_for_text("warning: deployment/wiki");
    watch.interrupt().expect_exit(130);
}

#[test]
fn a_user_who_may_not_list_deployments_gets_no_new_finding() {
    let scene = with_deployment();
    let before = scene.status("db");
    scene.forbid("list deployments");
    assert_eq!(codes(&scene.status("db")), codes(&before));
    assert!(
        !scene
            .run(&["status"])
            .expect_exit(0)
            .contains("deployment/")
    );
}

#[test]
fn the_older_pvc_of_a_stopped_deployment_counts_if_it_has_the_same_engine() {
    for (image, is_reported) in [("postgres:17", true), ("mariadb:11", false)] {
        let scene = postgres();
        add_old_claim(&scene, "legacy");
        scene.add("deployments", on_plain_claim("wiki", image, 0, "legacy"));
        assert_eq!(
            codes(&scene.status("db")).contains(&"pvc-unused"),
            is_reported
        );
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_node_with_the_local_volume_of_another_namespace_is_not_free() {
    let scene = with_deployment();
    scene.patch(
        "persistentvolumes/wiki-db",
        json!({"spec": {"claimRef": {"namespace": "ops"}}}),
    );
    // `run` would follow the hint with `-n` again, which the hint omits.
    let output = scene
        .shell("kubectl stateful drain node-4 --for-good --dry-run -n shop")
        .expect_exit(4);
    assert!(
        output.contains("namespaces: pvc/wiki-db in ops"),
        "{output:?}"
    );
    assert!(
        output.contains("StatefulSet in namespace shop"),
        "{output:?}"
    );

    // With all namespaces, its PVC is named as one that stays. Without it, the node is free. A
    // scene has PVCs in only one namespace.
    let hint = output.stderr.split('`').nth(1).unwrap();
    scene.patch(
        "persistentvolumes/wiki-db",
        json!({"spec": {"claimRef": {"namespace": "shop"}}}),
    );
    let output = scene.shell(&format!("{hint} --yes")).expect_exit(4);
    assert!(output.contains("does not move: pvc/wiki-db"), "{output:?}");
    scene.cluster(|cluster| cluster.remove("persistentvolumes/wiki-db"));
    scene.shell(&format!("{hint} --yes")).expect_exit(0);
}

#[test]
fn a_node_with_the_local_volume_of_a_deployment_is_not_free() {
    let scene = with_deployment();
    for flag in ["--dry-run", "--yes"] {
        let output = scene
            .run(&["drain", "node-4", "--for-good", flag])
            .expect_exit(4);
        assert!(
            output.contains("does not move: pvc/wiki-db in shop"),
            "{output:?}"
        );
    }
    scene.run(&["drain", "node-4", "--yes"]).expect_exit(0);
}

#[test]
#[ignore = "needs kubectl"]
fn new_data_beside_an_older_pvc_can_be_accepted() {
    let scene = postgres();
    add_old_claim(&scene, "db-data");
    let report = scene.status("db");
    let accept = &finding(&report, "pvc-unused")["options"][1]["command"];
    scene.shell(accept.as_str().unwrap()).expect_exit(0);
    assert!(!codes(&scene.status("db")).contains(&"pvc-unused"));
}

#[test]
fn the_older_pvc_of_another_controller_is_not_unused() {
    let scene = postgres();
    add_old_claim(&scene, "db-data");
    assert!(codes(&scene.status("db")).contains(&"pvc-unused"));

    let owner = json!({"apiVersion": "batch/v1", "kind": "CronJob", "name": "save", "uid": "save"});
    scene.patch(
        "persistentvolumeclaims/db-data",
        json!({"metadata": {"ownerReferences": [owner]}}),
    );
    assert!(!codes(&scene.status("db")).contains(&"pvc-unused"));
}

/// Two Redis masters behind one Service.
fn two_masters(set: Value, offset: u32) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.add("statefulsets", set);
    let spec = json!({"clusterIP": "10.96.0.9", "selector": {"app": "db"}});
    scene.add(
        "services",
        json!({"metadata": {"name": "clients"}, "spec": spec}),
    );
    scene.exec(move |_, call| {
        if !call.argv[2].contains("== next-start") {
            return prints("ok\n");
        }
        prints(format!(
            "== server\nredis_version:7.0.15\n\
             redis_mode:standalone\n== replication\n\
             role:master\nmaster_replid:{}\n\
             master_repl_offset:{offset}\n\
             == appendonly\nappendonly\n\
             yes\n== dir\ndir\n/data\n\
             == dbfilename\ndbfilename\n\
             dump.rdb\n== next-start\n\
             same\n== sentinels\n0\n== end\n",
            call.pod
        ))
    });
    scene
}

#[test]
fn independent_servers_are_scaled_down_with_their_pvcs_kept() {
    let scene = two_masters(stateful_set("db", "redis:7", 2), 0);
    assert_eq!(
        suggestion(finding(&scene.status("db"), "independent-servers")),
        "kubectl stateful scale-down db --replicas 1 -n shop"
    );
    let promotion = scene.run(&["promote", "db", "--dry-run"]).expect_exit(4);
    assert!(promotion.contains("no server replicates"), "{promotion:?}");
    let choice = scene.run(&["promote", "db", "--to", "db-0", "--dry-run"]);
    assert!(
        choice.contains("db-1") && !choice.contains("no server replicates"),
        "{choice:?}"
    );

    let down = ["scale-down", "db", "--replicas", "1", "--yes"];
    scene
        .run(&[&down[..], &["--delete-pvcs"]].concat())
        .expect_exit(4);
    scene.run(&down).expect_exit(0);
    assert_eq!(scene.names("pods"), ["db-0"]);
    assert_eq!(
        scene.names("persistentvolumeclaims"),
        ["data-db-0", "data-db-1"]
    );
}

#[test]
fn independent_servers_restart_without_an_override() {
    let scene = two_masters(stateful_set("db", "redis:7", 2), 0);
    let output = scene.run(&["restart", "db", "--yes"]).expect_exit(0);
    assert!(output.contains("the servers are independent"), "{output:?}");
}

#[test]
fn masters_that_have_replicated_or_share_their_files_are_not_independent() {
    let split = two_masters(stateful_set("db", "redis:7", 2), 42);
    assert!(codes(&split.status("db")).contains(&"two-primaries"));

    let shared = two_masters(on_plain_claim("db", "redis:7", 2, "files"), 0);
    add_old_claim(&shared, "files");
    assert!(codes(&shared.status("db")).contains(&"data-directory-shared"));
}

#[test]
fn every_command_answers_the_name_of_a_database_in_a_deployment() {
    let scene = with_deployment();
    let name = listed_deployment(&scene)["name"]
        .as_str()
        .unwrap()
        .to_owned();
    for command in [
        "restart", "migrate", "promote", "exec", "debug", "rebuild", "cleanup",
    ] {
        let output = scene.run(&[command, &name]);
        assert!(
            output.contains("From a Deployment to a StatefulSet"),
            "{command}: {output:?}"
        );
    }
}
