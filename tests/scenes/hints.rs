//! The commands in the hints of a refusal, typed as they are printed.

use serde_json::json;

use crate::resize::expandable;
use crate::restart::changed_template;
use crate::running::Output;
use crate::scene::Scene;
use crate::upgrades::{before_upgrade, changed};

/// The command of a hint that begins with these words.
#[track_caller]
pub(crate) fn hinted(refusal: &Output, words: &str) -> String {
    let screen = format!("{} {}", refusal.stdout, refusal.stderr);
    let text: Vec<&str> = screen.split_whitespace().collect();
    let text = text.join(" ");
    let mut commands = text.split('`');
    let line = commands.find(|part| part.starts_with(&format!("kubectl stateful {words}")));
    line.unwrap_or_else(|| panic!("no {words} in {refusal:?}"))
        .to_owned()
}

#[track_caller]
pub(crate) fn type_hint(scene: &Scene, refusal: &Output, words: &str) {
    let line = hinted(refusal, words);
    scene.shell(&format!("{line} --yes")).expect_exit(0);
}

#[test]
#[ignore = "needs kubectl"]
fn a_number_of_replicas_in_the_other_direction_gets_the_other_command() {
    let scene = expandable("online");
    let replicas = || scene.object("statefulsets/q")["spec"]["replicas"].clone();
    let refusal = scene.run(&["scale-down", "q", "--replicas", "4"]);
    type_hint(&scene, &refusal.expect_exit(2), "scale-up");
    assert_eq!(replicas(), 4);

    // Nothing drains a member without an engine, and the hint says so.
    let refusal = scene.run(&["scale-up", "q", "--replicas", "3"]);
    let refusal = refusal.expect_exit(2);
    assert!(refusal.contains("it needs an override"), "{refusal:?}");
    let line = hinted(&refusal, "scale-down");
    scene
        .shell(&format!("{line} --yes --allow data-loss"))
        .expect_exit(0);
    assert_eq!(replicas(), 3);
}

#[test]
#[ignore = "needs kubectl"]
fn a_resize_that_would_restart_containers_leads_to_a_rollout() {
    let scene = expandable("online");
    let mut containers = scene.object("pods/q-0")["spec"]["containers"].clone();
    containers[0]["resizePolicy"] =
        json!([{"resourceName": "memory", "restartPolicy": "RestartContainer"}]);
    scene.patch("pods/q-0", json!({"spec": {"containers": containers}}));
    let refusal = scene.run(&["resize", "q", "--memory", "2Gi"]);
    let refusal = refusal.expect_exit(4);
    let strategy = || scene.object("statefulsets/q")["spec"]["updateStrategy"]["type"].clone();

    type_hint(&scene, &refusal, "rollout q --hold");
    assert_eq!(strategy(), "OnDelete");
    type_hint(&scene, &refusal, "rollout q -n");
    assert_eq!(strategy(), "RollingUpdate");
}

/// Types a command whose value only the user knows.
#[track_caller]
fn type_with(scene: &Scene, screen: &Output, words: &str, (name, value): (&str, &str)) {
    let line = hinted(screen, words).replace(name, value);
    scene.shell(&format!("{line} --yes")).expect_exit(0);
}

#[test]
#[ignore = "needs kubectl"]
fn the_undo_of_a_scale_up_leads_to_a_scale_down() {
    let scene = expandable("online");
    let up = ["scale-up", "q", "--by", "1", "--yes"];
    scene.run(&up).expect_exit(0);
    let refusal = scene.run(&["undo", "q", "--yes"]).expect_exit(4);
    assert!(refusal.contains("it needs an override"), "{refusal:?}");
    let line = hinted(&refusal, "scale-down q --replicas 3");
    scene
        .shell(&format!("{line} --yes --allow data-loss"))
        .expect_exit(0);
    assert_eq!(scene.object("statefulsets/q")["spec"]["replicas"], 3);
}

#[test]
#[ignore = "needs kubectl"]
fn the_undo_of_a_rollout_leads_to_an_earlier_revision() {
    let scene = changed_template();
    let allow = "--allow=unknown-role,crash";
    scene.run(&["rollout", "q", allow, "--yes"]).expect_exit(0);
    let refusal = scene.run(&["undo", "q", "--yes"]).expect_exit(4);
    let first = format!("1 {allow}");
    type_with(&scene, &refusal, "rollout q", ("NUMBER", &first));
    let pod = scene.object("pods/q-0");
    assert_eq!(pod["spec"]["containers"][0]["image"], "busybox:1.37");
}

#[test]
#[ignore = "needs kubectl"]
fn a_held_rollout_names_the_command_that_continues_it() {
    let scene = changed_template();
    let held = scene.run(&["rollout", "q", "--hold", "--yes"]);
    let line = hinted(&held.expect_exit(0), "rollout q");
    scene
        .shell(&format!("{line} --yes --allow unknown-role"))
        .expect_exit(0);
    let pod = scene.object("pods/q-0");
    assert_eq!(pod["spec"]["containers"][0]["image"], "busybox:1.38");
}

#[test]
#[ignore = "needs kubectl"]
fn the_undo_of_a_recreation_leads_to_the_former_manifests() {
    let scene = before_upgrade();
    let selector = || scene.object("statefulsets/db")["spec"]["selector"].clone();
    let former = selector();
    let upgrade = "kubectl stateful recreate -f upgrade.yaml --yes";
    scene.shell(upgrade).expect_exit(0);
    assert_ne!(selector(), former);

    let refusal = scene.run(&["undo", "db", "--yes"]).expect_exit(4);
    scene.file("former.yaml", &changed(&[]));
    type_with(&scene, &refusal, "recreate db", ("FILE", "former.yaml"));
    assert_eq!(selector(), former);
}

#[test]
#[ignore = "needs kubectl"]
fn the_undo_of_a_resize_leads_to_a_copy() {
    let scene = expandable("online");
    let resize = ["resize", "q", "--size", "20Gi", "--yes"];
    scene.run(&resize).expect_exit(0);
    let refusal = scene.run(&["undo", "q", "--yes"]).expect_exit(4);
    let line = hinted(&refusal, "migrate q").replace("SIZE", "10Gi");
    scene
        .shell(&format!("{line} --dry-run --allow unknown-role"))
        .expect_exit(0);
}

#[test]
#[ignore = "needs kubectl"]
fn a_size_that_the_driver_refuses_leads_to_a_smaller_one_or_to_another_class() {
    let scene = expandable("never");
    scene.add("storageclasses", json!({"metadata": {"name": "large"}}));
    let resize = ["resize", "q", "--size", "20Gi", "--yes"];
    scene.run(&resize).expect_exit(5);
    let status = scene.run(&["status", "q"]);
    let smaller = hinted(&status, "resize q").replace("SIZE", "15Gi");
    let other = hinted(&status, "migrate q").replace("CLASS", "large --allow unknown-role");
    for line in [smaller, other] {
        scene.shell(&format!("{line} --dry-run")).expect_exit(0);
    }
}
