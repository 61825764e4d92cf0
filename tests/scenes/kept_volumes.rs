//! `scale-up` of a member whose PVC was kept, and the state in which other runs end.

use serde_json::{Value, json};

use crate::adopt::STALE;
use crate::exec::prints;
use crate::fault::{Fault, When};
use crate::postgres::postgres;
use crate::recorded;
use crate::scene::Scene;
use crate::sweep::for_each_change;

const UP: [&str; 5] = ["scale-up", "db", "--by", "1", "--yes"];

const CLAIM: &str = "persistentvolumeclaims/data-db-2";

/// db-2 was removed, and its slot is left. The template clones the primary onto an empty volume.
fn without_last_member() -> Scene {
    let scene = postgres();
    let clone = json!({"name": "copy", "image": "postgres:17", "command": ["pg_basebackup"]});
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"replicas": 2, "template": {"spec": {"initContainers": [clone]}}}}),
    );
    scene.cluster(|cluster| cluster.has_scheduler = true);
    scene.exec(|cluster, call| {
        // Only a helper pod on stale data waits for its input.
        if call.pod.starts_with("kubectl-stateful-") {
            let message = "failed the old data is that of another database";
            let state = json!({"terminated": {"exitCode": 1, "message": message}});
            let container = json!({"name": "postgres", "state": state});
            let status = json!({"phase": "Failed", "containerStatuses": [container]});
            cluster.change(&format!("pods/{}", call.pod), json!({"status": status}));
            return prints("ok\n");
        }
        let answer = recorded(&format!("postgres/17/promote-{}.json", call.pod));
        let mut server: Value = serde_json::from_str(&answer).unwrap();
        if cluster.find("pods/db-2").is_none() {
            let standbys = server["standbys"].as_array_mut().unwrap();
            standbys.retain(|row| row["application_name"] != "db-2");
        }
        prints(server.to_string())
    });
    scene
}

fn volume(scene: &Scene) -> String {
    let claim = scene.object(CLAIM);
    let name = claim["spec"]["volumeName"].as_str().unwrap();
    format!("persistentvolumes/{name}")
}

/// The same with data that the helper pod rejects. Returns its PV too.
fn with_foreign_data() -> (Scene, String) {
    let scene = without_last_member();
    let old = volume(&scene);
    scene.patch(&old, json!({"metadata": {"annotations": {STALE: "yes"}}}));
    (scene, old)
}

#[track_caller]
fn assert_replaced_and_kept(scene: &Scene, old: &str) {
    assert_ne!(volume(scene), old);
    let kept = scene.object(old);
    assert_eq!(kept["spec"]["persistentVolumeReclaimPolicy"], "Retain");
    let keeper = kept["spec"]["claimRef"]["name"].as_str().unwrap();
    assert!(keeper.starts_with("kubectl-stateful-kept-"), "{kept}");
}

#[test]
fn old_data_is_read_although_its_slot_exists() {
    let scene = without_last_member();
    let old = volume(&scene);
    let done = scene.run(&UP).expect_exit(0);
    assert!(done.contains("can catch up with db-0: done"), "{done:?}");
    assert_eq!(volume(&scene), old);
}

#[test]
fn rejected_data_is_kept_beside_a_new_volume_until_cleanup() {
    let (scene, old) = with_foreign_data();
    let done = scene.run(&UP).expect_exit(0);
    assert!(done.contains("that of another database"), "{done:?}");
    assert_replaced_and_kept(&scene, &old);

    scene.run(&["cleanup", "db", "--yes"]).expect_exit(4);
    scene
        .run(&["cleanup", "db", "--yes", "--allow", "data-loss"])
        .expect_exit(0);
    assert!(scene.cluster(|cluster| cluster.find(&old).is_none()));
}

#[test]
fn rejected_data_outlasts_a_crash_at_any_change() {
    let (baseline, _) = with_foreign_data();
    baseline.run(&UP).expect_exit(0);
    for_each_change(&baseline, |change| {
        let (scene, old) = with_foreign_data();
        scene.run_with_fault(&UP, change, Fault::Killed(When::BeforeResponse));
        // The first run can only end as undone.
        scene.run(&["resume", "db", "--yes", "--take-over"]);
        scene
            .run(&["scale-up", "db", "--replicas", "3", "--yes", "--take-over"])
            .expect_exit(0);
        assert_replaced_and_kept(&scene, &old);
    });
}

#[test]
fn rejected_data_that_may_be_the_only_copy_stops_the_command() {
    let (scene, old) = with_foreign_data();
    let since = json!({"kubectl-stateful.io/data-since": "2020-01-01T00:00:00Z"});
    scene.patch(CLAIM, json!({"metadata": {"annotations": since}}));
    let refused = scene.run(&UP).expect_exit(4);
    assert!(
        refused.contains("which may have started empty") && !refused.contains("--delete-pvcs"),
        "{refused:?}"
    );
    assert_eq!(scene.object("statefulsets/db")["spec"]["replicas"], 2);
    assert_eq!(volume(&scene), old);
}

#[test]
fn rejected_data_that_cannot_be_kept_is_deleted_only_on_request() {
    let (scene, _) = with_foreign_data();
    scene.forbid("patch persistentvolumes");
    let refused = scene.run(&UP).expect_exit(4);
    assert!(
        refused.contains("its volume cannot be kept") && refused.contains("pass --delete-pvcs"),
        "{refused:?}"
    );
    scene
        .run(&[&UP[..], &["--delete-pvcs"]].concat())
        .expect_exit(0);
}

#[test]
fn a_deletion_that_would_be_refused_is_not_suggested() {
    let scene = Scene::new("q", "busybox:1.37", 2);
    scene.patch("statefulsets/q", json!({"spec": {"replicas": 1}}));
    let refused = scene
        .run(&["scale-up", "q", "--by", "1", "--dry-run"])
        .expect_exit(4);
    assert!(
        refused.contains("with the old data") && !refused.contains("--delete-pvcs"),
        "{refused:?}"
    );
}

#[test]
fn no_second_server_starts_on_a_plain_pvc() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    let pod = json!({
        "containers": [{
            "name": "main",
            "image": "busybox:1.37",
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        }],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-q-0"}}],
    });
    scene.patch(
        "statefulsets/q",
        json!({"spec": {"volumeClaimTemplates": null, "template": {"spec": pod}}}),
    );
    let refused = scene
        .run(&["scale-up", "q", "--by", "1", "--yes"])
        .expect_exit(4);
    assert!(refused.contains("would use pvc/data-q-0"), "{refused:?}");
}

#[test]
fn a_service_of_only_the_primary_keeps_it_whatever_its_name() {
    let scene = without_last_member();
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 1}}));
    scene.add(
        "services",
        json!({"metadata": {"name": "feed-reader"}, "spec": {"selector": {"app": "db"}}}),
    );
    let plan = scene
        .run(&["scale-up", "db", "--by", "1", "--dry-run"])
        .expect_exit(0);
    assert!(
        plan.contains("point service/feed-reader to db-0"),
        "{plan:?}"
    );
}

#[test]
fn a_primary_that_starts_with_another_database_fails_its_restart() {
    let scene = postgres();
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 1}}));
    let first_pod = scene.object("pods/db-0")["metadata"]["uid"].clone();
    scene.exec(move |cluster, _| {
        let mut server: Value =
            serde_json::from_str(&recorded("postgres/17/promote-db-0.json")).unwrap();
        server["standbys"] = json!([]);
        server["slots"] = json!([]);
        if cluster.find("pods/db-0")?["metadata"]["uid"] != first_pod {
            server["system_identifier"] = json!("1");
        }
        prints(server.to_string())
    });
    let failed = scene.run(&["restart", "db", "--yes"]).expect_exit(5);
    assert!(failed.contains("db-0 has STARTED EMPTY"), "{failed:?}");
}
