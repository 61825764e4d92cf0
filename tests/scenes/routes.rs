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
    scene.add("services", json!({"metadata": {"name": "db-rw"}, "spec": {"selector": {POD_NAME: pod}}}));
}

fn without_write_service(scene: Scene) -> Scene {
    scene.cluster(|cluster| cluster.remove("services/db-rw"));
    scene
}

/// Proves that no promotion is planned or offered with an override.
#[track_caller]
fn assert_no_promotion(scene: &Scene, flags: &[&str], reason: &str) {
    let refused = scene.run(&[&["promote", "db", "--yes"], flags].concat()).expect_exit(4);
    assert!(refused.contains(reason) && !refused.contains("--allow"), "{refused:?}");
    assert_eq!(scene.changes(), [""; 0]);
}

#[track_caller]
fn assert_restarts_in_place(scene: &Scene, reason: &str) {
    let output = scene.run(&["restart", "db", "--yes"]).expect_exit(0);
    assert!(output.contains("db-0 stays the primary") && output.contains(reason), "{output:?}");
    assert_eq!(replaced(scene), ["db-2", "db-1", "db-0"]);
    assert_eq!(scene.cluster(|cluster| cluster.shutdowns.clone()), replaced(scene));
    assert!(!scene.changes().concat().contains("services"), "{:?}", scene.changes());
}

#[test]
fn clients_that_use_the_name_of_the_primary_keep_it() {
    let scene = without_write_service(postgres());
    assert_no_promotion(&scene, &[], "no Service leads only to db-0");
    assert_eq!(scene.status("db")["rows"][0]["safe"]["blockers"][0]["next"], json!(null));
    assert_restarts_in_place(&scene, "no Service leads only to db-0");

    let scene = without_write_service(postgres());
    scene.exec(|_, call| postgres_answer(call, &[0]));
    assert_no_promotion(
        &scene,
        &["--failover", "--accept-loss", "any"],
        "kubectl create service clusterip db-rw --tcp=5432",
    );
}

#[test]
fn a_service_of_the_statefulset_of_the_primary_is_a_route_whatever_its_name() {
    let scene = without_write_service(two_sets());
    let labels = json!({"labels": {"tier": "first"}});
    scene.patch("statefulsets/db", json!({"spec": {"template": {"metadata": labels}}}));
    scene.patch("pods/db-0", json!({"metadata": labels}));
    scene.patch("services/db", json!({"spec": {"selector": labels["labels"]}}));
    assert_no_promotion(&scene, &[], "service/db selects db-0 by the labels of statefulset/db");
    scene.add("services", json!({"metadata": {"name": "orders"}, "spec": {"selector": labels["labels"]}}));
    add_write_service(&scene, "db-0");
    assert_no_promotion(&scene, &[], &format!("kubectl set selector service orders {POD_NAME}=db-0 -n shop"));
}

#[test]
fn a_variable_that_sets_the_role_is_neither_declared_away_nor_overridden() {
    for variable in ["POSTGRES_REPLICATION_MODE", "MARIADB_REPLICATION_MODE"] {
        let scene = postgres();
        let mut containers = scene.object("statefulsets/db")["spec"]["template"]["spec"]["containers"].clone();
        containers[0]["env"] = json!([{"name": variable}]);
        scene.patch("statefulsets/db", json!({"spec": {"template": {"spec": {"containers": containers}}}}));
        assert_no_promotion(&scene, &[], variable);
        assert_no_promotion(&scene, &["--failover", "--accept-loss", "any"], variable);
        assert_restarts_in_place(&scene, variable);
    }
}

#[test]
fn a_command_of_the_template_may_set_the_role() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.patch("statefulsets/redis", json!({"metadata": {"annotations": null}}));
    scene.exec(|_, call| prints(redis_state(call, &[1])));
    let refused = scene.run(&["promote", "redis", "--to", "2", "--dry-run"]).expect_exit(4);
    assert!(refused.contains("container redis has its own command") && !refused.contains("--allow"), "{refused:?}");
}

#[test]
fn a_service_of_a_helm_release_keeps_the_selector_of_its_chart() {
    let scene = postgres();
    scene.patch("services/db-rw", json!({"metadata": {"annotations": {"meta.helm.sh/release-name": "db"}}}));
    assert!(scene.run(&["promote", "db", "--dry-run"]).expect_exit(4).contains("`helm upgrade` fails halfway"));
    for command in ["promote", "restart"] {
        let plan = scene.run(&[command, "db", "--allow", "revert", "--dry-run"]).expect_exit(0);
        assert!(plan.contains("unless the chart selects db-1 for service/db-rw"), "{plan:?}");
    }
    assert_restarts_in_place(&scene, "service/db-rw belongs to the Helm release db");
}

#[test]
fn a_service_that_has_led_to_the_primary_and_leads_to_a_replica_is_critical() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.exec(|_, call| prints(redis_state(call, &[1])));
    scene.cluster(|cluster| cluster.remove("services/redis-rw"));
    let add =
        |name, pod| scene.add("services", json!({"metadata": {"name": name}, "spec": {"selector": {POD_NAME: pod}}}));
    add("reports", "redis-2");
    assert!(!codes(&scene.status("redis")).contains(&"writes-to-replica"));
    add("cache", "redis-0");
    let report = scene.status("redis");
    let found = finding(&report, "writes-to-replica");
    assert_eq!((&found["subject"], &found["severity"]), (&json!("service/cache"), &json!("critical")));
    // One Service for each pod.
    add("cache-1", "redis-1");
    assert!(!codes(&scene.status("redis")).contains(&"writes-to-replica"));
}

#[test]
fn scale_down_suggests_no_switchover_that_would_be_refused() {
    let scene = without_write_service(two_sets());
    let refused = scene.run(&["scale-down", "db", "--replicas", "0", "--to-zero", "--yes"]).expect_exit(4);
    assert!(refused.contains("a switchover is not possible") && !refused.contains("stateful promote"), "{refused:?}");
}

#[test]
fn a_governing_service_with_an_address_is_a_route() {
    let scene = two_sets();
    let labels = json!({"labels": {"tier": "first"}});
    scene.patch("statefulsets/db", json!({"spec": {"template": {"metadata": labels}}}));
    scene.patch("pods/db-0", json!({"metadata": labels}));
    scene.patch("services/db", json!({"spec": {"selector": labels["labels"], "clusterIP": "10.96.0.9"}}));
    assert_no_promotion(&scene, &[], &format!("kubectl set selector service db {POD_NAME}=db-0 -n shop"));
}

#[test]
fn downtime_does_not_accept_the_writes_that_other_sentinels_may_discard() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.exec(|_, call| prints(redis_state(call, &[1]).replace("== sentinels\n0", "== sentinels\n3")));
    let refused = scene.run(&["restart", "redis-1", "--allow", "downtime", "--yes"]).expect_exit(4);
    assert!(refused.contains("make them promote another member first"), "{refused:?}");
    assert_eq!(scene.changes(), [""; 0]);
}
