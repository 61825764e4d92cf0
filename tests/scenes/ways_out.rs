//! A run that a plain `resume` cannot end: its failure and `status` print the same command, and
//! that ends it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use crate::cassandra::section;
use crate::cluster::Cluster;
use crate::disks::{MIGRATE, scheduled_scene};
use crate::exec::prints;
use crate::hints::{hinted, type_hint};
use crate::migrate::{POD, RESUME, UNDO, force_start, has_copied_last_changes, volume};
use crate::recorded;
use crate::report::{codes, finding};
use crate::running::Output;
use crate::scene::Scene;

const CLAIM: &str = "persistentvolumeclaims/data-db-0";

/// Asserts that no plain `resume` is offered, and that `status` has the command of the first hint.
#[track_caller]
fn assert_only_way(scene: &Scene, set: &str, failure: &Output, words: &str) {
    assert!(!failure.contains("continue with"), "{failure:?}");
    hinted(failure, words);
    let open = finding(&scene.status(set), "unfinished-run").to_string();
    assert!(
        open.contains(&format!("kubectl stateful {words}")),
        "{open}"
    );
}

/// Types a hint, and asserts that the run has ended.
#[track_caller]
fn end_with(scene: &Scene, set: &str, failure: &Output, words: &str) {
    type_hint(scene, failure, words);
    assert!(!codes(&scene.status(set)).contains(&"unfinished-run"));
}

fn is_past_swap(cluster: &Cluster) -> bool {
    cluster.all("configmaps").iter().any(|journal| {
        let entries = journal["data"]["entries"].to_string();
        entries.contains(r#"began\":{\"step\":10}"#)
    })
}

#[test]
#[ignore = "needs kubectl"]
fn a_pvc_that_was_replaced_before_the_swap_gets_its_old_volume_or_stays() {
    for choice in ["old", "current"] {
        let scene = scheduled_scene(&["data"]);
        let old = volume(&scene);
        scene.kill_when(&MIGRATE, has_copied_last_changes);
        for object in ["pods/kubectl-stateful-db-0-source", CLAIM, POD] {
            scene.cluster(|cluster| cluster.remove(object));
        }
        force_start(&scene);
        let empty = volume(&scene);

        let refused = scene.run(&UNDO).expect_exit(4);
        assert_only_way(&scene, "db", &refused, "undo db --volume old");
        let stopped = scene.run(&RESUME).expect_exit(5);
        assert_only_way(&scene, "db", &stopped, "undo db --volume old");
        end_with(
            &scene,
            "db",
            &stopped,
            &format!("undo db --volume {choice}"),
        );
        assert_eq!(volume(&scene), if choice == "old" { old } else { empty });
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_pvc_that_was_replaced_after_the_swap_gets_its_new_volume_or_stays() {
    for (words, has_data) in [
        ("resume db --volume new", true),
        ("undo db --volume current", false),
    ] {
        let scene = scheduled_scene(&["data"]);
        scene.kill_when(&MIGRATE, is_past_swap);
        let new = volume(&scene);
        for object in [CLAIM, POD] {
            scene.cluster(|cluster| cluster.remove(object));
        }

        let stopped = scene.run(&RESUME).expect_exit(5);
        assert_only_way(&scene, "db", &stopped, "resume db --volume new");
        let blocked = scene.run(&["restart", "db", "--yes"]);
        assert_only_way(&scene, "db", &blocked, "resume db --volume new");
        end_with(&scene, "db", &stopped, words);
        assert_eq!(volume(&scene) == new, has_data);
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_pvc_that_was_replaced_during_an_undo_gets_its_old_volume_or_stays() {
    for choice in ["old", "current"] {
        let scene = scheduled_scene(&["data"]);
        let old = volume(&scene);
        scene.kill_when(&MIGRATE, has_copied_last_changes);
        scene.kill_when(&UNDO, |cluster| {
            let mut journals = cluster.all("configmaps").into_iter();
            journals.any(|journal| {
                let entries = journal["data"]["entries"].to_string();
                entries.contains(r#"done\":{\"step\":0"#) && !entries.contains(r#"step\":5"#)
            })
        });
        for object in ["pods/kubectl-stateful-db-0-source", CLAIM, POD] {
            scene.cluster(|cluster| cluster.remove(object));
        }
        force_start(&scene);
        let empty = volume(&scene);

        let stopped = scene.run(&RESUME).expect_exit(5);
        assert_only_way(&scene, "db", &stopped, "resume db --volume old");
        let words = format!("resume db --volume {choice}");
        end_with(&scene, "db", &stopped, &words);
        assert_eq!(volume(&scene), if choice == "old" { old } else { empty });
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_member_that_is_back_on_its_old_volume_stays_there() {
    let scene = scheduled_scene(&["data"]);
    let old = volume(&scene);
    scene.kill_when(&MIGRATE, is_past_swap);
    let name = old.trim_start_matches("persistentvolumes/").to_owned();
    let undo = [&UNDO[..], &["--volume", "old"]].concat();
    scene.kill_when(&undo, |cluster| {
        let bound = cluster.volume_of("data-db-0");
        bound.is_some_and(|volume| volume["spec"].to_string().contains("node-1"))
    });
    let abandon = [&UNDO[..], &["--abandon"]].concat();
    scene.run(&abandon).expect_exit(0);
    assert_eq!(scene.object(CLAIM)["spec"]["volumeName"], name);

    let stopped = scene.run(&RESUME).expect_exit(5);
    assert!(stopped.contains("is back on its old volume"), "{stopped:?}");
    assert_only_way(&scene, "db", &stopped, "undo db --volume old");
    end_with(&scene, "db", &stopped, "undo db --volume old");
    assert_eq!(volume(&scene), old);
}

#[test]
#[ignore = "needs kubectl"]
fn a_decommission_whose_data_a_cleanup_deletes_is_abandoned_with_its_pvc() {
    let scene = Scene::in_namespace("shop");
    scene.add_stateful_set("ca", "cassandra:5.0.6", 3);
    let ordinals = json!({"spec": {"ordinals": {"start": 1}}});
    scene.patch("statefulsets/ca", ordinals);
    for pod in ["ca-1", "ca-2", "ca-3"] {
        let status = json!({"status": {"podIP": pod.replace("ca-", "127.0.0.2")}});
        scene.patch(&format!("pods/{pod}"), status);
    }
    let is_leaving = Arc::new(AtomicBool::new(false));
    scene.exec(move |_, call| {
        if call.argv[2].contains("run_nodetool decommission") {
            is_leaving.store(true, Ordering::Relaxed);
            return prints("");
        }
        let state = match (call.pod.as_str(), is_leaving.load(Ordering::Relaxed)) {
            ("ca-1", true) => "compacting",
            ("ca-3", true) => "leaving",
            _ => "healthy",
        };
        let recording = recorded(&format!("cassandra/5.0.6/{state}-{}.txt", call.pod));
        // Not recorded: the compaction as a cleanup, and two replicas instead of three.
        let recording = recording
            .replace("Major compaction", "Cleanup         ")
            .replace("=3}", "=2}");
        prints(section(
            &recording,
            &format!("cassandra-{}", call.args().last()?),
        )?)
    });

    // The recordings have no seeds.
    let stopped = scene.run(&["scale-down", "ca", "--by=1", "--allow=crash", "--yes"]);
    let stopped = stopped.expect_exit(5);
    assert!(stopped.contains("keep the PVC of ca-3"), "{stopped:?}");
    assert!(!stopped.contains("continue with"), "{stopped:?}");
    let open = finding(&scene.status("ca"), "unfinished-run").to_string();
    assert!(open.contains("undo --abandon ca"), "{open}");
    // By then, the cleanup may have ended.
    let refused = scene.run(&["resume", "ca", "--yes"]).expect_exit(4);
    assert!(refused.contains("keep the PVC of ca-3"), "{refused:?}");
    end_with(&scene, "ca", &refused, "undo --abandon ca");
    assert_eq!(scene.object("statefulsets/ca")["spec"]["replicas"], 3);
}
