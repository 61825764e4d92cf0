//! The verbs and names that people type.

use serde_json::json;

use super::scenes;
use crate::scene::Scene;

fn output(scene: &Scene, line: &str) -> String {
    scene
        .run(&line.split(' ').collect::<Vec<_>>())
        .expect_exit(0)
        .stdout
}

fn in_release(scene: &Scene, set: &str) {
    scene.patch(
        &format!("statefulsets/{set}"),
        json!({"metadata": {"annotations": {"meta.helm.sh/release-name": "app"}}}),
    );
}

#[test]
fn other_words_mean_the_same() {
    let scene = scenes::named("postgres");
    in_release(&scene, "db");
    for (usual, flag, others) in [
        (
            "status db",
            "",
            &["get db", "describe db-1", "status pod/db-1", "status app"][..],
        ),
        ("status", "", &["list"]),
        ("--version", "", &["version"]),
        ("history db", "", &["history db-1", "history app"]),
        (
            "promote db --to db-2",
            " --dry-run",
            &[
                "switchover db --to 2",
                "promote db-2",
                "promote db db-2",
                "promote app db-2",
            ],
        ),
        (
            "restart db",
            " --dry-run",
            &[
                "rollout restart db",
                "--color never rollout restart sts/db",
                "restart app",
            ],
        ),
        (
            "scale-down db --by 1",
            " --dry-run",
            &["scale-down app --by 1", "scale-down db-2 --by 1"],
        ),
    ] {
        let words = |line: &str| output(&scene, &format!("{line}{flag}"));
        for other in others {
            assert_eq!(words(other), words(usual), "{other}");
        }
    }
    assert!(
        scene
            .run(&["rollout", "status", "db"])
            .expect_exit(0)
            .contains("ready and in sync")
    );
    assert!(
        output(&scenes::named("dead-node"), "failover db --dry-run")
            .contains("failover from db-0 to db-1")
    );
}

#[test]
fn a_name_is_never_guessed() {
    let scene = scenes::named("postgres");
    scene.add_stateful_set("cache", "busybox:1.37", 1);
    for set in ["db", "cache"] {
        in_release(&scene, set);
    }
    let error = |arguments| scene.run(arguments).expect_exit(2).stderr;
    assert!(
        error(&["restart", "app", "--yes"])
            .contains("Helm release app has several databases: cache and db")
    );
    assert!(error(&["promote", "sts/db-1", "--yes"]).contains("statefulset/db-1 not found"));
    assert_eq!(output(&scene, "status app -o name").lines().count(), 2);
    scene.add_stateful_set("app", "busybox:1.37", 1);
    assert_eq!(output(&scene, "status app -o name").lines().count(), 1);
}

#[test]
#[ignore = "needs kubectl"]
fn a_miss_leads_on() {
    let scene = scenes::named("postgres");
    let error = |line: &str| {
        scene
            .shell(&format!("kubectl stateful {line}"))
            .expect_exit(2)
            .stderr
    };
    for command in [
        "status db",
        "promote db-1",
        "restart db",
        "history db",
        "rebuild db-1",
    ] {
        assert!(
            error(&format!("{command} -n empty")).contains("pass `-n shop`"),
            "{command}"
        );
    }
    assert!(error("upgrade db").contains("'rollout'"));
    let hints = error("migrate node-3");
    let commands: Vec<_> = hints
        .split('`')
        .filter(|text| text.starts_with("kubectl stateful drain node-3"))
        .collect();
    assert_eq!(commands.len(), 2, "{hints}");
    for command in commands {
        scene.shell(&format!("{command} --dry-run")).expect_exit(0);
    }
}
