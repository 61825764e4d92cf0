//! Changes since a plan was made, and runs that are found without a name or with another journal.

use serde_json::json;

use crate::interruptions::{FINALIZER_MESSAGE, add_finalizer, remove_finalizer};
use crate::running::Output;
use crate::scene::Scene;

const SCALE_DOWN: [&str; 6] = ["scale-down", "q", "--by", "1", "--allow", "data-loss"];

#[test]
fn outdated_plan_must_be_confirmed_again() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let running = scene.start_on_terminal(&SCALE_DOWN);
    running.wait_for_text("run this step on statefulset/q in namespace shop,");
    scene.patch("statefulsets/q", json!({"spec": {"replicas": 4}}));
    running.send_keys("y\r");
    running.wait_for_text("replicas is 4, not 3");
    running.wait_for_text("step \"scale from 4 to 3 replicas\"");
    running.wait_for_text("run these 2 steps on statefulset/q in namespace shop,");

    // A deleted pod is created again.
    scene.cluster(|cluster| cluster.remove("pods/q-2"));
    running.send_keys("y\r");
    running.wait_until("a third prompt", |shown| {
        shown
            .split_once("pod/q-2 was replaced")
            .is_some_and(|(_, then)| then.contains("run these 2 steps on"))
    });
    running.send_keys("y\r");
    running.wait().expect_exit(0);
    assert_eq!(scene.names("pods"), ["q-0", "q-1"]);
}

#[test]
fn statefulset_that_another_user_has_scaled_down_is_not_changed() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let running = scene.start_on_terminal(&SCALE_DOWN);
    running.wait_for_text("run this step on");
    scene.patch("statefulsets/q", json!({"spec": {"replicas": 1}}));
    running.send_keys("y\r");
    let output = running.wait().expect_exit(4);
    assert!(
        output.contains("another user or controller set replicas to 1"),
        "{output:?}"
    );
    assert_eq!(scene.changes(), [] as [String; 0]);
}

/// Interrupts the removal of a pod.
fn interrupt(scene: &Scene, set: &str, pod: &str, more: &[&str]) -> Output {
    add_finalizer(scene, pod);
    let running =
        scene.start(&[&["scale-down", set][..], &SCALE_DOWN[2..], &["--yes"], more].concat());
    running.wait_for_text(FINALIZER_MESSAGE);
    running.signal("INT");
    let output = running.wait().expect_exit(130);
    remove_finalizer(scene, pod);
    output
}

#[test]
fn unfinished_run_is_found_without_a_name() {
    let scene = Scene::in_namespace("shop");
    assert!(
        scene
            .run(&["history"])
            .expect_exit(0)
            .contains("there are no runs in this namespace")
    );
    assert!(
        scene
            .run(&["resume", "--yes"])
            .expect_exit(2)
            .contains("no run of this namespace is unfinished")
    );
    for set in ["a", "b"] {
        scene.add_stateful_set(set, "busybox:1.37", 2);
        interrupt(&scene, set, &format!("{set}-1"), &[]);
    }
    let history = scene.run(&["history"]).expect_exit(0);
    assert!(
        history.contains("statefulset/a in shop") && history.contains("statefulset/b in shop"),
        "{history:?}"
    );
    assert!(
        !history.contains("JOURNAL"),
        "all journals are in the cluster: {history:?}"
    );
    assert!(
        scene
            .run(&["resume", "--yes"])
            .expect_exit(2)
            .contains("have an unfinished run: a and b")
    );
    scene.run(&["resume", "a", "--yes"]).expect_exit(0);
    assert!(
        scene
            .run(&["history", "b"])
            .expect_exit(0)
            .contains("interrupted")
    );
    scene.run(&["undo", "--yes"]).expect_exit(0);
    assert_eq!(scene.names("pods"), ["a-0", "b-0", "b-1"]);
    interrupt(&scene, "b", "b-1", &[]);
    scene.run(&["resume", "--yes"]).expect_exit(0);
    assert_eq!(scene.names("pods"), ["a-0", "b-0"]);
}

#[test]
fn local_journal_and_journal_in_the_cluster_block_each_other() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let down = [&SCALE_DOWN[..], &["--yes"]].concat();
    let local = [&down[..], &["--journal=local"]].concat();
    let output = interrupt(&scene, "q", "q-2", &["--journal=local"]);
    for hint in [
        "resume q -n shop --journal local",
        "undo q -n shop --journal local",
    ] {
        assert!(output.contains(hint), "{output:?}");
    }
    assert!(
        scene
            .run(&down)
            .expect_exit(6)
            .contains("(journal on this machine only) is unfinished")
    );
    for args in [&["history", "q"][..], &["history"]] {
        let history = scene.run(args).expect_exit(0);
        assert!(
            history.contains("JOURNAL") && history.contains("local"),
            "{history:?}"
        );
    }
    scene.run(&["resume", "q", "--yes"]).expect_exit(0);
    assert_eq!(
        (scene.names("pods").len(), scene.names("configmaps").len()),
        (2, 0),
        "it continued the local journal"
    );

    interrupt(&scene, "q", "q-1", &[]);
    assert!(scene.run(&local).expect_exit(6).contains("is unfinished"));
    scene
        .run(&["undo", "--yes", "--journal=local"])
        .expect_exit(0);
    assert_eq!(
        (scene.names("pods").len(), scene.names("configmaps").len()),
        (2, 2),
        "the run and its undo"
    );
}
