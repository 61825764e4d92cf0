//! The commands in the hints of a refusal, typed as they are printed.

use serde_json::json;

use crate::resize::expandable;
use crate::running::Output;
use crate::scene::Scene;

/// The command of a hint that begins with these words.
#[track_caller]
fn hinted(refusal: &Output, words: &str) -> String {
    let text: Vec<&str> = refusal.stderr.split_whitespace().collect();
    let text = text.join(" ");
    let mut commands = text.split('`');
    let line = commands.find(|part| part.starts_with(&format!("kubectl stateful {words}")));
    line.unwrap_or_else(|| panic!("no {words} in {refusal:?}"))
        .to_owned()
}

#[track_caller]
fn type_hint(scene: &Scene, refusal: &Output, words: &str) {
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
