//! Probes that find no credentials or no client: `status` has no warning, and changes are refused.

use serde_json::{Value, json};

use crate::exec::{exits, fails, prints, unreachable};
use crate::recorded;
use crate::scene::Scene;

/// The messages of the findings with this severity.
fn messages(scene: &Scene, severity: &str) -> Vec<String> {
    let report = scene.status("db");
    let findings = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] == severity);
    findings
        .map(|finding| finding["message"].as_str().unwrap().to_owned())
        .collect()
}

#[track_caller]
fn assert_unexamined_and_unsafe(scene: &Scene) {
    assert_eq!(
        [messages(scene, "critical"), messages(scene, "warning")].concat(),
        [""; 0]
    );
    scene.run(&["status", "db", "--check"]).expect_exit(8);
    let is_safe = |row: &Value| row["safe"]["answer"] == "yes";
    assert!(
        !scene.status("db")["rows"]
            .as_array()
            .unwrap()
            .iter()
            .any(is_safe)
    );
    scene
        .run(&["scale-down", "db", "--by", "1", "--unverified", "--yes"])
        .expect_exit(4);
    scene
        .run(&["promote", "db", "--to", "1", "--unverified", "--yes"])
        .expect_exit(4);
    assert_eq!(scene.changes(), [""; 0]);
}

fn three(image: &str) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| {
        for node in ["node-2", "node-3"] {
            cluster.make_node(node);
        }
    });
    scene.add_stateful_set("db", image, 3);
    scene.add(
        "services",
        json!({
            "metadata": {"name": "db"},
            "spec": {"clusterIP": "None", "selector": {"app": "db"}},
        }),
    );
    scene
}

#[test]
fn missing_credentials_are_one_note_for_the_database() {
    for (image, title) in [
        ("mysql:9", "MySQL"),
        ("postgres:17", "PostgreSQL"),
        ("apache/kafka:4.1.0", "Kafka"),
    ] {
        let scene = three(image);
        scene.exec(|_, _| exits(77, "the error of the client"));
        let note = format!("no credentials for {title} in container main: roles unknown");
        assert!(
            messages(&scene, "note").contains(&note),
            "{:?}",
            messages(&scene, "note")
        );
        assert_unexamined_and_unsafe(&scene);
    }
    let scene = three("mysql:9");
    scene.add_stateful_set("db-read", "mysql:9", 1);
    scene.patch(
        "statefulsets/db-read",
        json!({"spec": {"serviceName": "db"}}),
    );
    scene.exec(|_, _| exits(77, ""));
    assert_eq!(
        scene
            .run(&["status", "db"])
            .stdout
            .matches("no credentials for MySQL")
            .count(),
        1
    );
}

#[test]
fn a_server_that_is_down_or_rejects_its_password_is_a_warning() {
    let scene = three("mysql:9");
    scene.exec(|_, call| {
        if call.pod == "db-1" {
            fails("ERROR 1045 (28000): Access denied")
        } else {
            exits(77, "")
        }
    });
    assert_eq!(
        messages(&scene, "warning"),
        ["pod/db-1 has an unknown role: exit code 1: \"ERROR 1045 (28000): Access denied\""]
    );
    let note =
        "no credentials for MySQL in container main: roles of db-0 and db-2 unknown".to_owned();
    assert!(messages(&scene, "note").contains(&note));
    scene.run(&["status", "db", "--check"]).expect_exit(8);
}

#[test]
fn a_master_without_credentials_is_a_note_only_while_its_replicas_are_connected() {
    let with_link = |link: &'static str| {
        let scene = three("valkey/valkey:9");
        scene.exec(move |_, call| {
            let replica =
                recorded("redis/7.0.15/healthy-redis-1.txt").replace("redis-0.redis", "db-0.db");
            if call.pod == "db-0" {
                exits(77, "")
            } else {
                prints(replica.replace("link_status:up", link))
            }
        });
        scene
    };
    let scene = with_link("link_status:up");
    assert_unexamined_and_unsafe(&scene);
    scene
        .run(&[
            "promote",
            "db",
            "--failover",
            "--to",
            "1",
            "--accept-loss",
            "any",
            "--yes",
        ])
        .expect_exit(4);
    assert!(
        messages(&with_link("link_status:down"), "critical")
            .concat()
            .contains("has no known primary")
    );
}

#[test]
fn a_system_with_only_the_port_of_an_engine_and_without_its_client_is_generic() {
    let without_client = |image: &str| {
        let scene = three(image);
        let container = json!({
            "name": "main", "image": image, "ports": [{"containerPort": 5432}],
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        });
        scene.patch(
            "statefulsets/db",
            json!({"spec": {"template": {"spec": {"containers": [container]}}}}),
        );
        scene.exec(|_, _| exits(127, "sh: psql: not found"));
        scene
    };
    let scene = without_client("example/timeseries:1");
    let engine = &scene.status("db")["head"]["engine"];
    assert_eq!(engine["engine"], "generic");
    assert_eq!(
        engine["by"],
        "port 5432, but no client of PostgreSQL in the container"
    );
    assert_unexamined_and_unsafe(&scene);
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": {"kubectl-stateful.io/engine": "generic"}}}),
    );
    scene
        .run(&[
            "scale-down",
            "db",
            "--by",
            "1",
            "--allow",
            "data-loss",
            "--dry-run",
        ])
        .expect_exit(0);
    without_client("postgres:17")
        .run(&["status", "db", "--check"])
        .expect_exit(8);
}

#[test]
fn an_image_without_a_program_is_not_taken_for_a_failed_database() {
    let missing = [
        (
            "sh",
            Some(unreachable(
                r#"exec: "sh": executable file not found in $PATH"#,
            )),
        ),
        // A shell continues after a program that it has not found.
        (
            "grep",
            exits(0, "kubectl-stateful: 9: eval: grep: not found"),
        ),
    ];
    for (program, answer) in missing {
        let scene = three("redis:7");
        scene.exec(move |_, _| answer.clone());
        let named = format!("container main has no {program}");
        assert!(messages(&scene, "note").contains(&format!("{named}: roles unknown")));
        assert_unexamined_and_unsafe(&scene);
        for flags in [
            &["--dry-run"][..],
            &["--failover", "--expected-primary", "0", "--dry-run"],
        ] {
            let refused = scene
                .run(&[&["promote", "db"], flags].concat())
                .expect_exit(4);
            assert!(
                refused.contains(&named) && !refused.contains("fail over"),
                "{refused:?}"
            );
        }
    }
}
