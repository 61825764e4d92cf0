//! Commands with several runs: each is resumable as a whole, and has only the overrides that it has
//! shown.

use serde_json::json;

use crate::cluster::Cluster;
use crate::disks::scheduled_scene;
use crate::restart::replaced;
use crate::scene::Scene;
use crate::scheduler::local_volume;

const CONFIRMED: [&str; 3] = ["--yes", "--allow", "unknown-role,downtime"];

/// Two databases on node-1, whose volumes any node can use.
pub(crate) fn two_databases() -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.add_stateful_set("a", "busybox:1.37", 1);
    scene.add_stateful_set("b", "busybox:1.37", 1);
    scene.cluster(|cluster| {
        cluster.make_node("node-2");
        cluster.has_scheduler = true;
    });
    scene
}

fn kill_at_first_cordon(scene: &Scene) {
    let is_cordoned =
        |cluster: &Cluster| cluster.find("nodes/node-1").unwrap()["spec"]["unschedulable"] == true;
    scene.kill_when(
        &[&["drain", "node-1", "--for-good"], &CONFIRMED[..]].concat(),
        is_cordoned,
    );
}

#[test]
fn resume_moves_the_remaining_members_off_a_node() {
    let scene = two_databases();
    kill_at_first_cordon(&scene);
    let output = scene
        .run(&[&["resume", "a", "--take-over"], &CONFIRMED[..]].concat())
        .expect_exit(0);
    assert!(
        output.contains("node-1 runs no member of namespace shop"),
        "{output:?}"
    );
    assert_eq!(replaced(&scene), ["a-0", "b-0"]);
}

#[test]
fn the_journal_of_another_machine_moves_no_member_of_another_database() {
    let first = two_databases();
    kill_at_first_cordon(&first);
    let (id, scene) = (first.names("configmaps").remove(0), first.copy());
    let resume = [
        "resume",
        "a",
        "--take-over",
        "--run",
        id.rsplit('.').next().unwrap(),
    ];
    assert!(
        scene
            .run(&[&resume[..], &CONFIRMED].concat())
            .expect_exit(4)
            .contains("names other members of a node")
    );
    assert_eq!(replaced(&scene), ["a-0"]);

    scene
        .run(&[&["drain", "node-1", "--for-good"], &CONFIRMED[..]].concat())
        .expect_exit(0);
    let finished = scene
        .copy()
        .run(&["resume", "a", "--dry-run"])
        .expect_exit(0);
    assert!(finished.contains("no member left to move"), "{finished:?}");
}

#[test]
fn resume_deletes_the_old_volumes_of_the_remaining_members() {
    let scene = scheduled_scene(&["data"]);
    for member in ["db-1", "db-2"] {
        let mut volume = local_volume(&format!("old-{member}"), "node-4", "Retain");
        volume["metadata"]["labels"] =
            json!({"kubectl-stateful.io/retained-for": format!("shop.{member}")});
        volume["spec"]["claimRef"] =
            json!({"namespace": "shop", "name": format!("data-{member}"), "uid": "gone"});
        volume["status"]["phase"] = json!("Released");
        scene.add("persistentvolumes", volume);
    }
    let finish = ["cleanup", "db", "--yes", "--allow", "data-loss"];
    scene.kill_when(&finish, |cluster| {
        cluster.find("persistentvolumes/old-db-1").is_none()
    });
    scene
        .run(&[
            "resume",
            "db",
            "--take-over",
            "--yes",
            "--allow",
            "data-loss",
        ])
        .expect_exit(0);
    assert!(
        scene
            .names("persistentvolumes")
            .iter()
            .all(|name| !name.starts_with("old-"))
    );
}

#[test]
fn an_override_covers_only_the_objections_that_were_shown() {
    let operator = json!({
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "name": "q",
        "uid": "u",
        "controller": true,
    });
    let restart = ["restart", "q", "--allow", "unknown-role,revert"];
    let scene = Scene::new("q", "busybox:1.37", 3);
    let running = scene.start_on_terminal(&restart);
    running.wait_for_text("[y/N]");
    scene.patch(
        "statefulsets/q",
        json!({"metadata": {"ownerReferences": [operator]}}),
    );
    running.send_keys("y\r");
    assert!(running.wait().expect_exit(4).contains("--allow revert"));
    assert_eq!(scene.changes(), [""; 0]);

    assert!(
        scene
            .run(&[&restart[..], &["--yes"]].concat())
            .expect_exit(0)
            .contains("overridden by --allow revert")
    );
}
