//! Where the passwords of a database go, if others create Services or run pods beside it.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::databases::{answer, two_sets};
use crate::exec::prints;
use crate::postgres::{on_three_nodes, postgres};
use crate::promotions::{postgres_answer, redis_state};
use crate::scene::Scene;

/// Adds a running pod that belongs to no StatefulSet.
pub(crate) fn add_pod(scene: &Scene, name: &str, image: &str, ip: &str, labels: &Value) {
    scene.add(
        "pods",
        json!({
            "metadata": {"name": name, "labels": labels},
            "spec": {"nodeName": "node-2", "containers": [{"name": "main", "image": image}]},
            "status": {"phase": "Running", "podIP": ip},
        }),
    );
}

pub(crate) fn add_foreign_address(scene: &Scene, service: &str) {
    scene.add(
        "endpointslices",
        json!({
            "metadata": {"name": "foreign", "labels": {"kubernetes.io/service-name": service}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": ["10.9.9.9"]}],
        }),
    );
}

/// PostgreSQL, a pod of Pgpool-II, one of an application, and a Service with this spec.
fn with_pgpool_service(spec: &Value) -> Scene {
    let scene = postgres();
    let labels = |app: &str| json!({"app": app, "tier": "front"});
    add_pod(&scene, "pool", "pgpool:4", "10.8.0.1", &labels("pgpool"));
    add_pod(&scene, "web", "nginx:1", "10.8.0.2", &labels("web"));
    scene.add(
        "services",
        json!({"metadata": {"name": "db-pgpool"}, "spec": spec}),
    );
    scene
}

fn logs_in_to_pgpool(scene: &Scene) -> bool {
    let has_logged_in = Arc::new(Mutex::new(false));
    let shared = Arc::clone(&has_logged_in);
    scene.exec(move |_, call| {
        if call.args() == ["db-pgpool"] {
            *shared.lock().unwrap() = true;
            return prints("f");
        }
        postgres_answer(call, &[])
    });
    scene.status("db");
    *has_logged_in.lock().unwrap()
}

#[test]
fn status_logs_in_only_through_a_service_that_leads_to_nothing_but_pgpool() {
    let genuine = with_pgpool_service(&json!({"selector": {"app": "pgpool"}}));
    assert!(logs_in_to_pgpool(&genuine));
    add_foreign_address(&genuine, "db-pgpool");
    assert!(!logs_in_to_pgpool(&genuine));

    for spec in [
        json!({"type": "ExternalName", "externalName": "far.other.svc"}),
        json!({"type": "ExternalName", "externalName": "far", "selector": {"app": "pgpool"}}),
        json!({"type": "ClusterIP"}),
        json!({"selector": {"app": "none"}}),
        json!({"selector": {"app": "web"}}),
        json!({"selector": {"tier": "front"}}),
    ] {
        assert!(!logs_in_to_pgpool(&with_pgpool_service(&spec)), "{spec}");
    }
}

#[test]
fn no_write_is_tested_through_a_service_that_also_leads_elsewhere() {
    let scene = postgres();
    let plan = || {
        scene
            .plan(&["promote", "db", "--to", "1", "--verify-write"])
            .to_string()
    };
    assert!(plan().contains("test a write through db-rw"));

    add_foreign_address(&scene, "db-rw");
    assert!(plan().contains("test a write through db-1.db.shop.svc"));
}

#[test]
fn only_running_sentinel_pods_may_get_the_password_of_redis() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    add_pod(&scene, "sentinel-a", "redis:7", "10.8.0.1", &json!({}));
    add_pod(&scene, "sentinel-b", "redis:7", "10.8.0.2", &json!({}));
    scene.patch("pods/sentinel-b", json!({"status": {"phase": "Failed"}}));
    add_pod(&scene, "client", "redis:7", "10.8.0.3", &json!({}));

    let tables = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&tables);
    scene.exec(move |_, call| {
        for line in call.argv.iter().flat_map(|word| word.lines()) {
            if let Some(table) = line.strip_prefix("sentinel_recipients=") {
                shared.lock().unwrap().push(table.to_owned());
            }
        }
        let asks = "== withheld@10.8.0.3:26379\n== masters@10.8.0.3:26379\nrefused\n== end";
        prints(redis_state(call, &[1]).replace("== end", asks))
    });
    scene.status("redis");
    assert_eq!(
        *tables.lock().unwrap(),
        ["'10.8.0.1=10.8.0.1 sentinel-a=10.8.0.1'"; 3]
    );
}

#[test]
fn a_standby_joins_the_statefulset_that_it_names_only_from_the_address_of_that_pod() {
    let scene = two_sets();
    scene.patch(
        "statefulsets/db-read",
        json!({"spec": {"serviceName": "other"}}),
    );
    let is_joined_from = |address: &str| {
        let address = address.to_owned();
        scene.exec(move |_, call| {
            let mut state: Value = serde_json::from_str(&answer(call)?.stdout).ok()?;
            if call.pod == "db-0" {
                for standby in state["standbys"].as_array_mut()? {
                    standby["client_addr"] = json!(address);
                }
            }
            prints(state.to_string())
        });
        scene.run(&["status", "db"]).contains("database/db in shop")
    };
    let pod = scene.object("pods/db-read-0");
    assert!(is_joined_from(pod["status"]["podIP"].as_str().unwrap()));
    assert!(!is_joined_from("10.9.9.9"));
}

#[test]
fn a_plan_shows_its_hooks_without_their_passwords() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let annotations = json!({
        "kubectl-stateful.io/hook-before-removal": r#"["leave", "--password", "canary"]"#,
        "kubectl-stateful.io/hook-removed": r#"["sh", "-c", "PGPASSWORD=canary is-gone"]"#,
        "kubectl-stateful.io/hook-undo-removal": r#"["join", "http://a:canary@q"]"#,
        "kubectl-stateful.io/hook-role": r#"["role"]"#,
    });
    scene.patch(
        "statefulsets/q",
        json!({"metadata": {"annotations": annotations}}),
    );
    scene.exec(|_, _| prints("peer"));

    let plan = scene.plan(&["scale-down", "q", "--by", "1"]).to_string();
    for shown in ["--password", "is-gone", "http://***@q"] {
        assert!(plan.contains(shown), "{plan}");
    }
    assert!(!plan.contains("canary"), "{plan}");
}

#[test]
fn an_announced_name_joins_a_statefulset_only_if_its_pod_agrees() {
    let scene = two_sets();
    scene.patch(
        "statefulsets/db-read",
        json!({"spec": {"serviceName": "other"}}),
    );
    let is_joined_with_source = |source: &'static str| {
        scene.exec(move |_, call| prints(answer(call)?.stdout.replace("db-0.db", source)));
        scene
            .run(&["promote", "db", "--failover", "--dry-run"])
            .contains("are not declared as one database")
    };
    assert!(is_joined_with_source("db-0.db"));
    assert!(!is_joined_with_source("elsewhere"));
}
