//! Commands that change all members of a database, also in several StatefulSets.

use serde_json::{Value, json};

use crate::databases::two_sets;
use crate::disks::scheduled_scene;
use crate::fault::{Fault, When};
use crate::member_states::install;
use crate::postgres::postgres;
use crate::primary_volumes::dry_run;
use crate::restart::{add_first_revision, add_revision};
use crate::scene::Scene;
use crate::states::{Case, State};
use crate::sweep::for_each_change;

/// The Helm release `shop`, with volumes that can be expanded.
fn release() -> Scene {
    let scene = two_sets();
    let class = json!({"allowVolumeExpansion": true, "parameters": {"expansion": "online"}});
    scene.patch("storageclasses/local-path", class);
    for set in ["db", "db-read"] {
        let annotations = json!({"kubectl-stateful.io/database": "shop"});
        let change = json!({"metadata": {"annotations": annotations}});
        scene.patch(&format!("statefulsets/{set}"), change);
        let object = scene.object(&format!("statefulsets/{set}"));
        let revision = format!("{set}-one");
        add_revision(&scene, &object, &revision, &object["spec"]["template"]);
        for pod in scene.names("pods") {
            if pod.rsplit_once('-').unwrap().0 == set {
                let labels = json!({"controller-revision-hash": revision});
                scene.patch(
                    &format!("pods/{pod}"),
                    json!({"metadata": {"labels": labels}}),
                );
            }
        }
    }
    scene
}

fn sizes(scene: &Scene) -> Vec<Value> {
    let mut specs: Vec<Value> = Vec::new();
    for claim in scene.names("persistentvolumeclaims") {
        specs.push(scene.object(&format!("persistentvolumeclaims/{claim}"))["spec"].clone());
    }
    for set in ["db", "db-read"] {
        let set = scene.object(&format!("statefulsets/{set}"));
        specs.push(set["spec"]["volumeClaimTemplates"][0]["spec"].clone());
    }
    let size = |spec: &Value| spec["resources"]["requests"]["storage"].clone();
    specs.iter().map(size).collect()
}

#[test]
fn resize_changes_each_statefulset_of_a_database_and_the_primary_last() {
    let scene = release();
    let done = scene
        .run(&["resize", "shop", "--size", "20Gi", "--yes"])
        .expect_exit(0);
    let order = "first for statefulset/db-read, then for statefulset/db";
    assert!(done.contains(order), "{done:?}");
    assert_eq!(sizes(&scene), ["20Gi"; 5]);
}

#[test]
fn resize_changes_nothing_if_a_later_statefulset_is_refused() {
    let scene = release();
    let larger = json!({"requests": {"storage": "30Gi"}});
    scene.patch(
        "persistentvolumeclaims/data-db-0",
        json!({"spec": {"resources": larger}}),
    );
    scene
        .run(&["resize", "shop", "--size", "20Gi", "--yes"])
        .expect_exit(4);
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
fn the_access_mode_changes_like_the_class() {
    let scene = scheduled_scene(&["data"]);
    add_first_revision(&scene, "db");
    let modes = |claim: &str| {
        scene.object(&format!("persistentvolumeclaims/{claim}"))["spec"]["accessModes"].clone()
    };
    let migrate = |name| {
        let mode = ["--access-mode", "RWX", "--allow", "unknown-role", "--yes"];
        scene
            .run(&[&["migrate", name], &mode[..]].concat())
            .expect_exit(0)
    };

    migrate("db-0");
    assert_eq!(modes("data-db-0"), json!(["ReadWriteMany"]));
    assert_eq!(modes("data-db-1"), json!(["ReadWriteOnce"]));
    migrate("db");
    assert_eq!(modes("data-db-1"), json!(["ReadWriteMany"]));
    let template = &scene.object("statefulsets/db")["spec"]["volumeClaimTemplates"][0];
    assert_eq!(template["spec"]["accessModes"], json!(["ReadWriteMany"]));
    assert!(migrate("db").contains("nothing left to do"));
    dry_run(
        &scene,
        "migrate db --access-mode ReadOnlyMany",
        2,
        "ReadWriteOncePod",
    );
}

#[test]
fn rebuild_needs_a_pod_unless_members_are_fenced() {
    let scene = postgres();
    dry_run(
        &scene,
        "rebuild db",
        2,
        "statefulset/db has no fenced member",
    );
    dry_run(&scene, "rebuild db --in-place", 2, "pass a pod");
    dry_run(&scene, "rebuild db --to node-2", 2, "pass a pod");
}

/// Nothing refills the members of this workload, so they start empty.
fn with_two_fenced_members() -> (Scene, [&'static str; 4]) {
    let scene = install(&Case {
        policy: "OrderedReady",
        members: 3,
        states: vec![State::Ready, State::Fenced, State::Fenced],
        jobs: Vec::new(),
    });
    (scene, ["rebuild", "db", "--allow", "data-loss"])
}

fn assert_all_run(scene: &Scene) {
    assert_eq!(scene.status("db")["head"]["ready"], 3);
}

#[test]
fn rebuild_asks_once_for_all_fenced_members() {
    let (scene, rebuild) = with_two_fenced_members();
    let running = scene.start_on_terminal(&rebuild);
    running.wait_for_text("rebuild 2 members in namespace shop");
    running.send_keys("y\r");
    let done = running.wait().expect_exit(0);
    assert!(done.contains("rebuild of 2 fenced members"), "{done:?}");
    assert_all_run(&scene);
}

#[test]
fn resume_continues_with_the_remaining_fenced_members() {
    let (baseline, rebuild) = with_two_fenced_members();
    let rebuild = [&rebuild[..], &["--yes"]].concat();
    baseline.run(&rebuild).expect_exit(0);
    for_each_change(&baseline, |change| {
        let (scene, _) = with_two_fenced_members();
        scene.run_with_fault(&rebuild, change, Fault::Killed(When::BeforeResponse));
        let next: &[&str] = if scene.names("configmaps").is_empty() {
            &rebuild
        } else {
            &["resume", "db", "--allow", "data-loss", "--yes"]
        };
        scene.run(&[next, &["--take-over"]].concat()).expect_exit(0);
        assert_all_run(&scene);
    });
}
