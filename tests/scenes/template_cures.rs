//! Cures that change the pod template, typed as `status` prints them.

use serde_json::{Value, json};

use crate::exec::exits;
use crate::report::{finding, suggestion};
use crate::restart::{add_first_revision, add_revision, fail_to_pull, replaced};
use crate::scene::Scene;

/// Members that do not respond, with one more field in their container.
fn members(image: &str, replicas: u32, field: &str, value: Value) -> Scene {
    let scene = Scene::new("db", image, replicas);
    scene.exec(|_, _| exits(2, "connection refused"));
    let mut container = server(&scene);
    container[field] = value;
    let pod = json!({"spec": {"containers": [container]}});
    let spec = json!({"template": pod, "updateStrategy": {"type": "RollingUpdate"}});
    scene.patch("statefulsets/db", json!({"spec": spec}));
    scene.patch("pods/db-0", pod);
    add_first_revision(&scene, "db");
    scene
}

fn pod_spec(scene: &Scene) -> Value {
    scene.object("statefulsets/db")["spec"]["template"]["spec"].clone()
}

fn server(scene: &Scene) -> Value {
    pod_spec(scene)["containers"][0].clone()
}

fn kill(scene: &Scene, reason: &str) {
    let container = json!({
        "name": "main", "ready": false, "restartCount": 6,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 137, "reason": reason}},
    });
    let unready = json!({"type": "Ready", "status": "False"});
    let status = json!({"containerStatuses": [container], "conditions": [unready]});
    scene.patch("pods/db-0", json!({"status": status}));
}

/// Types the cure, and checks that the next advice is the rollout and no second change.
fn cure(scene: &Scene, code: &str) {
    scene.run_suggestion(finding(&scene.status("db"), code));
    let set = scene.object("statefulsets/db");
    add_revision(scene, &set, "two", &set["spec"]["template"]);
    scene.patch(
        "statefulsets/db",
        json!({"status": {"updateRevision": "two"}}),
    );

    let report = scene.status("db");
    let next = finding(&report, code);
    assert_eq!(suggestion(next), "kubectl stateful rollout db -n shop");
    assert!(!next.to_string().contains("change the manifest"), "{next}");
}

fn out_of_memory(replicas: u32) -> Scene {
    let resources = json!({"limits": {"memory": "1Gi"}});
    let scene = members("busybox:1.37", replicas, "resources", resources);
    kill(&scene, "OOMKilled");
    scene
}

#[test]
#[ignore = "needs kubectl"]
fn a_member_without_memory_gets_a_higher_limit_and_then_a_new_pod() {
    let resources = json!({"limits": {"memory": "1Gi"}});
    let scene = members("postgres:17", 1, "resources", resources);
    kill(&scene, "OOMKilled");
    cure(&scene, "pod-restarting");
    assert_eq!(server(&scene)["resources"]["limits"]["memory"], "2Gi");

    scene.exec(|_, _| {
        let answer = crate::recorded("postgres/17/promote-db-0.json");
        let mut primary: Value = serde_json::from_str(&answer).unwrap();
        primary["standbys"] = json!([]);
        primary["settings"]["data_directory"] = json!("/data/pgdata");
        crate::exec::prints(primary.to_string())
    });
    scene.run(&["rollout", "db", "--yes"]).expect_exit(0);
    assert_eq!(replaced(&scene), ["db-0"]);
}

#[test]
fn the_template_is_not_changed_while_another_member_works() {
    for (replicas, start) in [(1, "kubectl set resources "), (2, "kubectl describe ")] {
        let report = out_of_memory(replicas).status("db");
        let command = suggestion(finding(&report, "pod-restarting"));
        assert!(command.starts_with(start), "{command}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn the_probe_that_kills_a_start_gets_more_time() {
    for (kind, name, field, value) in [
        ("Liveness", "livenessProbe", "initialDelaySeconds", 1800),
        ("Startup", "startupProbe", "failureThreshold", 200),
    ] {
        let mut probe = json!({"tcpSocket": {"port": 5432}, "failureThreshold": 100});
        let scene = members("postgres:17", 1, name, probe.clone());
        kill(&scene, "Error");
        scene.warn("pods/db-0", "Unhealthy", &format!("{kind} probe failed"));
        // An event without a time does not expire.
        scene.patch("events/db-0.1", json!({"lastTimestamp": null}));

        cure(&scene, "pod-restarting");
        probe[field] = json!(value);
        assert_eq!(server(&scene)[name], probe);
    }
}

#[test]
#[ignore = "needs kubectl"]
fn removed_images_of_bitnami_are_taken_from_its_archive() {
    let scene = Scene::new("db", "docker.io/bitnami/postgresql:15.4.0", 1);
    let init = json!({"name": "prepare", "image": "bitnami/os-shell:11"});
    let template = json!({"spec": {"initContainers": [init]}});
    scene.patch("statefulsets/db", json!({"spec": {"template": template}}));
    add_first_revision(&scene, "db");
    fail_to_pull(&scene, "db-0");

    cure(&scene, "pod-pending");
    assert_eq!(
        server(&scene)["image"],
        "docker.io/bitnamilegacy/postgresql:15.4.0"
    );
    assert_eq!(
        pod_spec(&scene)["initContainers"][0]["image"],
        "bitnamilegacy/os-shell:11"
    );
}

#[test]
#[ignore = "needs kubectl"]
fn the_limit_of_connections_is_raised_in_its_argument() {
    let scene = members(
        "postgres:17",
        1,
        "args",
        json!(["-c", "max_connections=20"]),
    );
    scene.exec(|_, _| exits(76, "FATAL:  sorry, too many clients already"));

    let report = scene.status("db");
    let full = finding(&report, "probe-failed");
    assert_eq!(full["severity"], "critical");
    let raise = &full["options"][1];
    assert!(raise.to_string().contains("restarts db-0"), "{full}");
    scene
        .shell(raise["command"].as_str().unwrap())
        .expect_exit(0);
    assert_eq!(server(&scene)["args"], json!(["-c", "max_connections=100"]));
}
