//! Installations whose clients cannot follow a promotion, or whose roles do not last.

use serde_json::json;

use crate::databases::two_sets;
use crate::exec::prints;
use crate::postgres::{on_three_nodes, postgres};
use crate::promotions::{postgres_answer, redis_state};
use crate::report::{codes, finding};
use crate::restart::replaced;
use crate::scene::Scene;

const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";

pub(crate) fn add_write_service(scene: &Scene, pod: &str) {
    scene.add(
        "services",
        json!({"metadata": {"name": "db-rw"}, "spec": {"selector": {POD_NAME: pod}}}),
    );
}

pub(crate) fn without_write_service(scene: Scene) -> Scene {
    scene.cluster(|cluster| cluster.remove("services/db-rw"));
    scene
}

/// Proves that the promotion is planned as an exchange of volumes, for a reason that it states.
#[track_caller]
fn assert_exchanges(scene: &Scene, flags: &[&str], reason: &str) {
    let plan = scene
        .run(&[&["promote", "db", "--dry-run"], flags].concat())
        .expect_exit(0);
    assert!(
        plan.contains("by exchange of volumes") && plan.contains(reason),
        "{plan:?}"
    );
    assert!(
        !plan.contains("--allow") && !plan.contains("selector of service"),
        "{plan:?}"
    );
}

#[track_caller]
fn assert_restarts_in_place(scene: &Scene, reason: &str) {
    let output = scene.run(&["restart", "db", "--yes"]).expect_exit(0);
    assert!(
        output.contains("db-0 stays the primary") && output.contains(reason),
        "{output:?}"
    );
    assert_eq!(replaced(scene), ["db-2", "db-1", "db-0"]);
    assert_eq!(
        scene.cluster(|cluster| cluster.shutdowns.clone()),
        replaced(scene)
    );
    assert!(
        !scene.changes().concat().contains("services"),
        "{:?}",
        scene.changes()
    );
}

#[test]
fn clients_that_use_the_name_of_the_primary_keep_it() {
    let scene = without_write_service(postgres());
    assert_exchanges(&scene, &[], "no Service leads only to db-0");
    assert_eq!(
        scene.status("db")["rows"][0]["safe"]["blockers"][0]["next"],
        json!(null)
    );
    assert_restarts_in_place(&scene, "no Service leads only to db-0");

    let scene = without_write_service(postgres());
    scene.exec(|_, call| postgres_answer(call, &[0]));
    assert_exchanges(
        &scene,
        &["--failover", "--accept-loss", "any"],
        "no Service leads only to db-0",
    );
}

#[test]
fn a_service_of_the_statefulset_of_the_primary_is_a_route_whatever_its_name() {
    let scene = without_write_service(two_sets());
    let labels = json!({"labels": {"tier": "first"}});
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"metadata": labels}}}),
    );
    scene.patch("pods/db-0", json!({"metadata": labels}));
    scene.patch(
        "services/db",
        json!({"spec": {"selector": labels["labels"]}}),
    );
    assert_exchanges(
        &scene,
        &[],
        "service/db selects db-0 by the labels of statefulset/db",
    );
    scene.add(
        "services",
        json!({"metadata": {"name": "orders"}, "spec": {"selector": labels["labels"]}}),
    );
    add_write_service(&scene, "db-0");
    assert_exchanges(&scene, &[], "service/orders selects db-0");
}

#[test]
fn a_variable_that_sets_the_role_is_neither_declared_away_nor_overridden() {
    for variable in ["POSTGRES_REPLICATION_MODE", "MARIADB_REPLICATION_MODE"] {
        let scene = postgres();
        let mut containers =
            scene.object("statefulsets/db")["spec"]["template"]["spec"]["containers"].clone();
        containers[0]["env"] = json!([{"name": variable}]);
        scene.patch(
            "statefulsets/db",
            json!({"spec": {"template": {"spec": {"containers": containers}}}}),
        );
        assert_exchanges(&scene, &[], variable);
        assert_restarts_in_place(&scene, variable);
        scene.exec(|_, call| postgres_answer(call, &[0]));
        assert_exchanges(&scene, &["--failover", "--accept-loss", "any"], variable);
    }
}

#[test]
fn a_command_of_the_template_may_set_the_role() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.patch(
        "statefulsets/redis",
        json!({"metadata": {"annotations": null}}),
    );
    scene.exec(|_, call| prints(redis_state(call, &[1])));
    let refused = scene
        .run(&["promote", "redis", "--to", "2", "--dry-run"])
        .expect_exit(4);
    assert!(
        refused.contains("container redis has its own command") && !refused.contains("--allow"),
        "{refused:?}"
    );
}

#[test]
fn a_service_of_a_helm_release_keeps_the_selector_of_its_chart() {
    let scene = postgres();
    scene.patch(
        "services/db-rw",
        json!({"metadata": {"annotations": {"meta.helm.sh/release-name": "db"}}}),
    );

    assert_exchanges(&scene, &[], "service/db-rw belongs to the Helm release db");
    assert_restarts_in_place(&scene, "service/db-rw belongs to the Helm release db");
}

#[test]
fn a_service_that_has_led_to_the_primary_and_leads_to_a_replica_is_critical() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.exec(|_, call| prints(redis_state(call, &[1])));
    scene.cluster(|cluster| cluster.remove("services/redis-rw"));
    let add = |name, pod| {
        scene.add(
            "services",
            json!({"metadata": {"name": name}, "spec": {"selector": {POD_NAME: pod}}}),
        );
    };
    add("reports", "redis-2");
    assert!(!codes(&scene.status("redis")).contains(&"writes-to-replica"));
    add("cache", "redis-0");
    let report = scene.status("redis");
    let found = finding(&report, "writes-to-replica");
    assert_eq!(
        (&found["subject"], &found["severity"]),
        (&json!("service/cache"), &json!("critical"))
    );
    // One Service for each pod.
    add("cache-1", "redis-1");
    assert!(!codes(&scene.status("redis")).contains(&"writes-to-replica"));
}

#[test]
fn scale_down_suggests_no_switchover_that_would_be_refused() {
    let scene = without_write_service(two_sets());
    let refused = scene
        .run(&["scale-down", "db", "--replicas", "0", "--to-zero", "--yes"])
        .expect_exit(4);
    assert!(
        refused.contains("a switchover is not possible") && !refused.contains("stateful promote"),
        "{refused:?}"
    );
}

#[test]
fn a_governing_service_with_an_address_is_a_route() {
    let scene = two_sets();
    let labels = json!({"labels": {"tier": "first"}});
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"metadata": labels}}}),
    );
    scene.patch("pods/db-0", json!({"metadata": labels}));
    scene.patch(
        "services/db",
        json!({"spec": {"selector": labels["labels"], "clusterIP": "10.96.0.9"}}),
    );
    assert_exchanges(&scene, &[], "service/db selects db-0");
}

/// `Scene::run` types the fixes of each refusal.
#[test]
fn no_fix_of_a_switchover_takes_the_dns_name_from_the_old_primary() {
    let scene = without_write_service(two_sets());
    add_unmounted_volumes(&scene, "db", ["dumps", "logs"]);
    let spec = json!({"selector": {"set": "db"}, "clusterIP": "10.96.0.9"});
    scene.patch("services/db", json!({"spec": spec}));
    let promote = ["promote", "db", "--to", "db-read-1", "--dry-run"];
    let refused = scene.run(&promote).expect_exit(4);
    assert!(
        refused.contains("selects-primary=false")
            && !refused.contains("selector service db stateful"),
        "{refused:?}"
    );

    add_write_service(&scene, "db-0");
    let refused = scene.run(&promote).expect_exit(4);
    assert!(refused.contains("writers to service/db-rw"), "{refused:?}");

    let annotations = json!({"kubectl-stateful.io/selects-primary": "false"});
    scene.patch(
        "services/db",
        json!({"metadata": {"annotations": annotations}}),
    );
    scene.run(&promote).expect_exit(0);
}

#[test]
fn a_governing_service_that_selects_only_the_primary_is_no_dead_end() {
    let scene = without_write_service(postgres());
    scene.patch(
        "services/db",
        json!({"spec": {"selector": {POD_NAME: "db-0"}}}),
    );
    assert_exchanges(
        &scene,
        &["--to", "1"],
        "service/db of db-1 selects only db-0",
    );

    // The primary could not start with the volume of db-1.
    scene.patch("nodes/node-2", json!({"spec": {"unschedulable": true}}));
    let refused = scene
        .run(&["promote", "db", "--to", "1", "--dry-run"])
        .expect_exit(4);
    assert!(
        refused.contains("set selector service db app=db -n shop"),
        "{refused:?}"
    );
}

#[test]
fn downtime_does_not_accept_the_writes_that_other_sentinels_may_discard() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.exec(|_, call| {
        prints(redis_state(call, &[1]).replace("== sentinels\n0", "== sentinels\n3"))
    });
    let refused = scene
        .run(&["restart", "redis-1", "--allow", "downtime", "--yes"])
        .expect_exit(4);
    assert!(
        refused.contains("make them promote another member first"),
        "{refused:?}"
    );
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
fn an_exchange_is_refused_if_the_primary_could_not_start_with_the_other_volumes() {
    let refused = |name: &str, patch, reason: &str| {
        let scene = without_write_service(postgres());
        let volume = scene.object("persistentvolumeclaims/data-db-1")["spec"]["volumeName"].clone();
        scene.patch(&name.replace("VOLUME", volume.as_str().unwrap()), patch);
        let output = scene
            .run(&["promote", "db", "--to", "1", "--yes"])
            .expect_exit(4);
        assert!(output.contains(reason), "{output:?}");
        assert_eq!(scene.changes(), [""; 0]);
    };
    refused(
        "persistentvolumes/VOLUME",
        json!({"spec": {"capacity": {"storage": "1Mi"}}}),
        "has 1Mi, and the primary asks for 1Gi",
    );
    refused(
        "persistentvolumeclaims/data-db-1",
        json!({"metadata": {"finalizers": ["example.org/backup"]}}),
        "finalizer",
    );
    refused(
        "nodes/node-2",
        json!({"spec": {"unschedulable": true}}),
        "db-0 could not start",
    );
}

#[test]
fn an_exchange_leaves_the_candidate_fenced_if_the_node_of_the_primary_is_cordoned() {
    let scene = without_write_service(postgres());
    scene.patch("nodes/node-1", json!({"spec": {"unschedulable": true}}));
    assert_exchanges(
        &scene,
        &["--to", "1"],
        "db-1 does not start again in this run",
    );
}

#[test]
fn data_on_a_pvc_of_all_members_is_not_exchanged() {
    let scene = without_write_service(postgres());
    let mut containers =
        scene.object("statefulsets/db")["spec"]["template"]["spec"]["containers"].clone();
    containers[0]["volumeMounts"]
        .as_array_mut()
        .unwrap()
        .push(json!({"name": "own", "mountPath": "/own"}));
    containers[0]["env"] = json!([{"name": "PGDATA", "value": "/own/pgdata"}]);
    let volumes = json!([{"name": "own", "persistentVolumeClaim": {"claimName": "own"}}]);
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": {"containers": containers, "volumes": volumes}}}}),
    );
    let refused = scene
        .run(&["promote", "db", "--to", "1", "--yes"])
        .expect_exit(4);
    assert!(
        refused.contains("is on pvc/own, which is shared"),
        "{refused:?}"
    );
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
fn a_shared_pvc_whose_path_only_begins_like_the_data_directory_is_no_obstacle() {
    let scene = without_write_service(postgres());
    let mut spec = scene.object("statefulsets/db")["spec"]["template"]["spec"].take();
    spec["containers"][0]["volumeMounts"] = json!([
        {"name": "data", "mountPath": "/database"},
        {"name": "shared", "mountPath": "/data"},
    ]);
    spec["containers"][0]["env"] = json!([{"name": "PGDATA", "value": "/database/pgdata"}]);
    spec["volumes"] = json!([{"name": "shared", "persistentVolumeClaim": {"claimName": "shared"}}]);
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": spec}}}),
    );

    let plan = scene
        .run(&["promote", "db", "--to", "1", "--dry-run"])
        .expect_exit(0);
    assert!(plan.contains("by exchange of volumes"), "{plan:?}");
}

/// Gives the members of a StatefulSet further PVCs, which their servers do not mount.
fn add_unmounted_volumes(scene: &Scene, set_name: &str, volumes: [&str; 2]) {
    let path = format!("statefulsets/{set_name}");
    let set = scene.object(&path);
    let mut templates = set["spec"]["volumeClaimTemplates"]
        .as_array()
        .unwrap()
        .clone();
    for volume in volumes {
        let mut template = templates[0].clone();
        template["metadata"]["name"] = json!(volume);
        for ordinal in 0..set["spec"]["replicas"].as_u64().unwrap() {
            let pod = scene.object(&format!("pods/{set_name}-{ordinal}"));
            let node = pod["spec"]["nodeName"].as_str().unwrap();
            let claim = format!("{volume}-{set_name}-{ordinal}");
            scene.cluster(|cluster| cluster.make_pvc(&set, &template, &claim, node));
        }
        templates.push(template);
    }
    scene.patch(&path, json!({"spec": {"volumeClaimTemplates": templates}}));
}

#[test]
fn two_unmounted_volumes_never_get_the_same_pv() {
    let plan = |of_candidate| {
        let scene = without_write_service(two_sets());
        add_unmounted_volumes(&scene, "db", ["dumps", "logs"]);
        add_unmounted_volumes(&scene, "db-read", of_candidate);
        scene.run(&["promote", "db", "--to", "db-read-1", "--dry-run"])
    };
    plan(["logs", "dumps"]).expect_exit(0);
    let refused = plan(["cache", "spool"]).expect_exit(4);
    assert!(refused.contains("at different places"), "{refused:?}");
}

#[test]
fn the_suggested_size_makes_the_volume_of_a_candidate_large_enough() {
    let scene = without_write_service(postgres());
    let mut templates = scene.object("statefulsets/db")["spec"]["volumeClaimTemplates"].take();
    templates[0]["spec"]["resources"]["requests"]["storage"] = json!("500G");
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"volumeClaimTemplates": templates}}),
    );
    let class = format!("storageclasses/{}", scene.names("storageclasses")[0]);
    scene.patch(
        &class,
        json!({"allowVolumeExpansion": true, "parameters": {"expansion": "online"}}),
    );

    let refusal = scene.run(&["promote", "db-1", "--dry-run"]).expect_exit(4);
    assert!(
        refusal.contains("`kubectl stateful resize db --size 500G -n shop`"),
        "{refusal:?}"
    );
    scene
        .run(&["resize", "db", "--size", "500G", "--yes"])
        .expect_exit(0);
    assert_exchanges(&scene, &["--to", "1"], "no Service leads only to db-0");
}

#[test]
fn additional_pvcs_of_the_primary_are_named_as_the_obstacle() {
    let scene = without_write_service(two_sets());
    add_unmounted_volumes(&scene, "db", ["dumps", "logs"]);
    let refused = scene
        .run(&["promote", "db", "--to", "db-read-1", "--dry-run"])
        .expect_exit(4);
    assert!(refused.contains("number of PVCs differs"), "{refused:?}");
}
