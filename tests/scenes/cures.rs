//! Members that crash, and the commands that `status` prints for them.

use serde_json::{Value, json};

use crate::exec::prints;
use crate::recorded;
use crate::report::{finding, suggestion};
use crate::restart::{change_image, replaced};
use crate::scene::Scene;

fn crash(scene: &Scene, pod: &str, log: &str) {
    let container = json!({
        "name": "main", "ready": false, "restartCount": 6,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1, "message": log}},
    });
    let unready = json!({"type": "Ready", "status": "False"});
    let status = json!({"containerStatuses": [container], "conditions": [unready]});
    scene.patch(&format!("pods/{pod}"), json!({"status": status}));
}

#[test]
fn two_crashed_replicas_are_replaced_although_no_object_links_them_to_their_primary() {
    let scene = Scene::new("db", "postgres:17", 2);
    scene.add_stateful_set("source", "postgres:17", 1);
    scene.patch(
        "statefulsets/db",
        json!({
            "metadata": {"annotations": {"kubectl-stateful.io/keeps-role": "true"}},
            "spec": {
                "podManagementPolicy": "OrderedReady",
                "updateStrategy": {"type": "RollingUpdate"},
            },
        }),
    );
    scene.exec(|_, call| {
        let is_primary = call.pod == "source-0";
        let name = if is_primary { "db-0" } else { "db-1" };
        let answer = recorded(&format!("postgres/17/promote-{name}.json"));
        let mut server: Value = serde_json::from_str(&answer).unwrap();
        server["standbys"] = json!([]);
        server["settings"]["data_directory"] = json!("/data/pgdata");
        if !is_primary {
            server["primary_host"] = json!("source-0.source");
            server["wal_receiver"]["sender_host"] = json!("source-0.source");
        }
        prints(server.to_string())
    });
    for pod in ["db-0", "db-1"] {
        crash(&scene, pod, "FATAL:  insufficient parameter settings");
    }
    change_image(&scene, "db", "postgres:17.12", "two");

    scene.run(&["rollout", "db", "--yes"]).expect_exit(0);
    assert_eq!(replaced(&scene), ["db-0", "db-1"]);
}

/// The live tests type these commands.
#[test]
fn a_volume_of_another_user_gets_an_fs_group_and_then_a_new_owner() {
    let scene = Scene::new("db", "mariadb:10.11", 1);
    let cure_with = |context: Value, path: &str| {
        let template = json!({"spec": {"securityContext": context}});
        scene.patch("statefulsets/db", json!({"spec": {"template": template}}));
        let log = format!("mkdir: cannot create directory '{path}': Permission denied");
        crash(&scene, "db-0", &log);
        suggestion(finding(&scene.status("db"), "pod-restarting")).to_owned()
    };
    let mount = json!({"name": "data", "mountPath": "/var/lib/mysql"});
    let server = json!({"name": "main", "image": "mariadb:10.11", "volumeMounts": [mount]});
    let pod = json!({"spec": {"containers": [server]}});
    scene.patch("statefulsets/db", json!({"spec": {"template": pod}}));
    scene.patch("pods/db-0", pod);

    let elsewhere = cure_with(json!({"runAsUser": 70}), "/run/mysqld");
    assert!(elsewhere.starts_with("kubectl get "), "{elsewhere}");
    let patch = cure_with(json!({}), "/var/lib/mysql/shop");
    assert!(patch.contains(r#""fsGroup":70"#), "{patch}");
    assert_eq!(
        cure_with(json!({"fsGroup": 70}), "/var/lib/mysql/shop"),
        "kubectl stateful adopt db-0 --from pvc/data-db-0 --chown -n shop"
    );
}

#[test]
fn a_log_that_a_restart_has_just_removed_is_read_again() {
    let scene = Scene::new("db", "postgres:17", 1);
    crash(&scene, "db-0", "");
    scene.cluster(|cluster| cluster.removed_logs = 1);
    let report = scene.status("db").to_string();
    assert!(!report.contains("unable to retrieve"), "{report}");

    let requests = scene.requests();
    let logs = requests.iter().filter(|one| one.path.ends_with("/log"));
    let instances: Vec<_> = logs.map(|one| one.parameter("previous")).collect();
    assert_eq!(instances, [Some("true"); 2]);
}
