//! One oversized database beside others, and files that somebody else has prepared.

use serde_json::json;

use crate::scene::Scene;
use crate::sequences::two_databases;

const NOT_EXAMINED: &str = "statefulset/a in shop is not examined";

/// Without an update revision, the controller of a scene creates no pods.
fn with_endless_replicas() -> Scene {
    let scene = two_databases();
    scene.patch(
        "statefulsets/a",
        json!({"spec": {"replicas": i32::MAX}, "status": {"updateRevision": null}}),
    );
    scene
}

#[test]
fn an_oversized_database_stays_and_the_others_are_drained() {
    let scene = with_endless_replicas();
    let output = scene.run(&["drain", "node-1", "--yes"]).expect_exit(4);
    assert!(
        output.contains(NOT_EXAMINED) && output.contains("it keeps a-0 in shop"),
        "{output:?}"
    );
    assert_eq!(scene.object("pods/a-0")["spec"]["nodeName"], "node-1");
    assert_eq!(scene.object("pods/b-0")["spec"]["nodeName"], "node-2");
}

#[test]
fn an_oversized_database_passes_no_gate_and_is_not_changed() {
    let scene = with_endless_replicas();
    for (line, code) in [
        ("status", 0),
        ("status a", 7),
        ("status --check", 8),
        ("status --wait --timeout 1s", 8),
        ("restart a --yes", 4),
        ("scale-down a --replicas 1 --yes", 4),
    ] {
        let output = scene
            .run(&line.split(' ').collect::<Vec<_>>())
            .expect_exit(code);
        assert!(output.contains(NOT_EXAMINED), "{line}: {output:?}");
    }
    assert_eq!(scene.changes(), [""; 0]);
    let other = scene.run(&["status", "b"]).expect_exit(0);
    assert!(!other.contains(NOT_EXAMINED), "{other:?}");
}

#[test]
fn a_report_replaces_files_and_links() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    scene
        .shell("echo old >victim; chmod 644 victim; ln victim hard; ln -s victim soft")
        .expect_exit(0);
    for file in ["hard", "soft"] {
        scene
            .run(&["report", "q", "--file", file, "--yes"])
            .expect_exit(0);
    }
    let found = scene.shell("find hard soft -type f -perm 600; cat victim");
    assert_eq!(found.stdout, "hard\nsoft\nold\n");

    let piped = scene.shell("kubectl-stateful report q -n shop --file /dev/fd/1 --yes | cat");
    assert!(piped.stdout.contains("SnapshotInfo"), "{piped:?}");
}

#[test]
fn local_journals_become_private_and_follow_no_link() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let set = scene.object("statefulsets/q");
    let uid = set["metadata"]["uid"].as_str().unwrap();
    let path = format!(".local/state/kubectl-stateful/shop/{uid}");
    scene
        .shell(&format!(
            "mkdir -p -m 755 {path} && ln -s ~/victim {path}/lock"
        ))
        .expect_exit(0);

    let line = "scale-down q --by 1 --allow data-loss --yes --journal local";
    scene
        .run(&line.split(' ').collect::<Vec<_>>())
        .expect_exit(0);
    scene
        .shell(&format!("test -f {path}/lock && test ! -e victim"))
        .expect_exit(0);
    let shared = scene.shell(&format!("find {path} ! -perm 600 ! -perm 700"));
    assert_eq!(shared.stdout, "");
}
