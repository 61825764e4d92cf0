//! The comparison of the files of a member without an engine, before and after its start.

use serde_json::json;

use crate::cluster::Cluster;
use crate::disks::{MIGRATE, scheduled_scene};
use crate::exec::Call;
use crate::fault::{Fault, When};
use crate::migrate::volume;
use crate::report::finding;
use crate::scene::Scene;
use crate::sweep::for_each_change;

/// The annotation of a node with what a member finds on its PVC there: its bytes, or another word
/// if they cannot be measured.
const BYTES: &str = "scenes/bytes";

pub(crate) const MI: u64 = 1 << 20;

const CLEANUP: [&str; 3] = ["cleanup", "db", "--yes"];

fn bytes_on_node(cluster: &Cluster, call: &Call) -> Option<u64> {
    let node = cluster.find(&format!("pods/{}", call.pod))?["spec"]["nodeName"].as_str()?;
    let annotations = &cluster.find(&format!("nodes/{node}"))?["metadata"]["annotations"];
    annotations[BYTES]
        .as_str()
        .map_or(Some(MI), |text| text.parse().ok())
}

pub(crate) fn set_bytes(scene: &Scene, node: &str, bytes: &dyn ToString) {
    scene.cluster(|cluster| cluster.stored_bytes = bytes_on_node);
    let annotations = json!({BYTES: bytes.to_string()});
    scene.patch(
        &format!("nodes/{node}"),
        json!({"metadata": {"annotations": annotations}}),
    );
}

/// db-0 has 20Mi, and this much once it has started on node-4. Returns its present PV too.
fn starting_with(bytes: &dyn ToString) -> (Scene, String) {
    let scene = scheduled_scene(&["data"]);
    set_bytes(&scene, "node-1", &(20 * MI));
    set_bytes(&scene, "node-4", bytes);
    let old = volume(&scene);
    (scene, old)
}

pub(crate) fn exists(scene: &Scene, object: &str) -> bool {
    scene.cluster(|cluster| cluster.find(object).is_some())
}

/// Types the command of this program that a screen has printed with these words.
#[track_caller]
pub(crate) fn type_printed(scene: &Scene, screen: &str, words: &str, flags: &[&str]) {
    let mut parts = screen.split(['`', '\n']).map(str::trim);
    let line = parts.find(|part| part.starts_with("kubectl stateful ") && part.contains(words));
    let line = line.unwrap_or_else(|| panic!("no {words}: {screen}"));
    let arguments: Vec<&str> = line.split(' ').skip(2).collect();
    scene
        .run(&[&arguments, flags, &["--yes"]].concat())
        .expect_exit(0);
}

#[test]
fn a_member_that_has_its_files_frees_its_old_volume() {
    let (scene, old) = starting_with(&(21 * MI));
    let done = scene.run(&MIGRATE).expect_exit(0);
    assert!(!done.contains("check its data"), "{done:?}");
    let cleaned = scene.run(&CLEANUP).expect_exit(0);
    assert!(
        cleaned.contains("it holds 20Mi, and pvc/data-db-0 holds 21Mi now"),
        "{cleaned:?}"
    );
    assert!(!exists(&scene, &old));
}

#[test]
fn a_member_that_keeps_only_its_settings_fails_the_run_and_can_return() {
    let (scene, old) = starting_with(&9);
    let failed = scene.run(&MIGRATE).expect_exit(5);
    assert!(failed.contains("db-0 has STARTED EMPTY"), "{failed:?}");

    let abandoned = scene.copy();
    set_bytes(&abandoned, "node-4", &9);
    type_printed(&abandoned, &failed.stderr, "--abandon", &[]);
    abandoned
        .run(&["cleanup", "db", "--dry-run"])
        .expect_exit(4);

    type_printed(&scene, &failed.stderr, "--volume old", &[]);
    assert_eq!(volume(&scene), old);
}

#[test]
fn a_doubt_keeps_the_old_volume_and_does_not_fail_the_run() {
    let doubts: [(&dyn ToString, _); 2] = [
        (&(4 * MI), "held 20Mi before its start, and hold 4Mi now"),
        (&"unreadable", "could not be measured after its start"),
    ];
    for (bytes, warning) in doubts {
        let (scene, old) = starting_with(bytes);
        let done = scene.run(&MIGRATE).expect_exit(0);
        assert!(done.contains(warning), "{done:?}");
        let report = scene.status("db");
        let retained = finding(&report, "volume-retained").to_string();
        assert!(!retained.contains("stateful cleanup"), "{retained}");

        scene.run(&["cleanup", "db", "--dry-run"]).expect_exit(4);
        scene.run(&CLEANUP).expect_exit(4);
        scene
            .run(&[&CLEANUP[..], &["--allow", "data-loss"]].concat())
            .expect_exit(0);
        assert!(!exists(&scene, &old));
    }
}

#[test]
fn a_doubt_outlasts_a_crash_at_any_change() {
    let (baseline, _) = starting_with(&(4 * MI));
    baseline.run(&MIGRATE).expect_exit(0);
    for_each_change(&baseline, |change| {
        let (scene, old) = starting_with(&(4 * MI));
        scene.run_with_fault(&MIGRATE, change, Fault::Killed(When::BeforeResponse));
        scene.run(&["resume", "db", "--yes", "--take-over"]);
        scene.run(&["cleanup", "db", "--yes", "--take-over"]);
        assert!(exists(&scene, &old));
    });
}

#[test]
fn cleanup_measures_the_new_volume_again() {
    for (bytes, code) in [(9, 4), (4 * MI, 0)] {
        let (scene, old) = starting_with(&(20 * MI));
        scene.run(&MIGRATE).expect_exit(0);
        set_bytes(&scene, "node-4", &bytes);
        scene.run(&CLEANUP).expect_exit(code);
        assert_eq!(exists(&scene, &old), code == 4);
    }
}

#[test]
fn files_that_grow_during_the_question_do_not_outdate_the_plan() {
    let scene = scheduled_scene(&["data"]);
    scene.cluster(|cluster| {
        cluster.stored_bytes = |cluster, _| Some((20 + cluster.disks.writes.len() as u64) * MI);
    });
    scene.run(&MIGRATE).expect_exit(0);
    assert!(scene.cluster(|cluster| cluster.disks.writes.len()) > 1);
}
