//! `status` through the real kubectl, lists of StatefulSets, and passwords that must be in no
//! output.

use serde_json::json;

use crate::postgres::postgres;
use crate::scene::Scene;

#[test]
#[ignore = "needs kubectl"]
fn statefulset_is_shown_through_kubectl() {
    let scene = postgres();
    let screen = scene
        .shell("kubectl stateful status sts/db -n shop")
        .expect_exit(0)
        .stdout;
    for word in [
        "statefulset/db",
        "PostgreSQL 17",
        "db-0",
        "primary",
        "replica",
        "data-db-2",
        "service/db",
    ] {
        assert!(screen.contains(word), "{word} is missing in\n{screen}");
    }
    let widest = screen
        .lines()
        .skip_while(|line| !line.starts_with("POD"))
        .map(str::len)
        .max();
    assert!(widest.is_some_and(|widest| widest <= 120), "{screen}");
    assert_eq!(
        scene
            .run(&["status", "db", "-o", "name"])
            .expect_exit(0)
            .stdout,
        "statefulset.apps/db\n"
    );
    let rows = scene
        .run(&["status", "db", "--no-headers"])
        .expect_exit(0)
        .stdout;
    assert_eq!(rows.lines().count(), 3, "{rows}");
}

#[test]
#[ignore = "needs kubectl"]
fn statefulsets_are_listed_by_namespace_by_label_and_in_all_namespaces() {
    let scene = Scene::new("db", "busybox:1.37", 3);
    scene.add_stateful_set("cache", "busybox:1.37", 1);
    let list = scene.run(&["status"]).expect_exit(0).stdout;
    assert!(
        list.lines().count() == 3 && list.contains("3/3") && list.contains("1/1"),
        "{list}"
    );
    let everywhere = scene
        .shell("kubectl stateful status -A")
        .expect_exit(0)
        .stdout;
    let line = everywhere
        .lines()
        .find(|line| line.starts_with("shop") && line.contains("db"));
    assert!(
        line.is_some_and(|line| line.contains("3/3")),
        "{everywhere}"
    );
    assert_eq!(
        scene
            .run(&["status", "-l", "app=db", "-o", "name"])
            .expect_exit(0)
            .stdout,
        "statefulset.apps/db\n"
    );
    let none = scene.run(&["status", "-l", "app=nothing"]).expect_exit(0);
    assert!(
        none.stdout.is_empty() && none.contains("No StatefulSet with labels app=nothing"),
        "{none:?}"
    );
    let missing = scene.run(&["status", "dbx"]);
    assert!(
        missing.code != Some(0) && missing.contains("existing: cache, db"),
        "{missing:?}"
    );
}

#[test]
fn passwords_are_in_no_output() {
    let scene = postgres();
    // `kubectl apply` copies the environment variables of the manifest to this annotation.
    let variable = json!({"name": "POSTGRES_PASSWORD", "value": "not-a-secret"});
    let applied = json!({"kubectl.kubernetes.io/last-applied-configuration": variable.to_string()});
    let set = scene.object("statefulsets/db");
    for object in ["statefulsets/db", "pods/db-0"] {
        let mut containers = set["spec"]["template"]["spec"]["containers"].clone();
        containers[0]["env"] = json!([variable]);
        let spec = json!({"containers": containers});
        let spec = if object == "pods/db-0" {
            spec
        } else {
            json!({"template": {"spec": spec}})
        };
        scene.patch(
            object,
            json!({"metadata": {"annotations": applied}, "spec": spec}),
        );
    }
    for args in [
        &["status", "db", "-v", "-o", "wide"][..],
        &["status", "db", "-v", "-o", "json"],
        &["status", "db", "-o", "yaml"],
        &["status", "--probe", "-v"],
        &["report", "db", "-v"],
        &["report", "-v"],
    ] {
        let output = scene.run(args).expect_exit(0);
        // Plain, and encoded as in Secrets.
        for secret in ["not-a-secret", "bm90LWEtc2VjcmV0"] {
            assert!(!output.contains(secret), "{args:?} shows the password");
        }
    }
}
