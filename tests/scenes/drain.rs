//! `drain`, `status --node` and `status --wait`.

use serde_json::json;

use crate::postgres::postgres;
use crate::restart::replaced;
use crate::routes::without_write_service;
use crate::scene::Scene;
use crate::sequences::two_databases;

/// The row of a member, with single blanks.
#[track_caller]
fn row(screen: &str, member: &str) -> String {
    let rows = screen
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    rows.into_iter()
        .find(|row| row.starts_with(&format!("shop {member} ")))
        .unwrap_or_else(|| panic!("{screen}"))
}

fn is_cordoned(scene: &Scene, node: &str) -> bool {
    scene.object(&format!("nodes/{node}"))["spec"]["unschedulable"] == true
}

fn with_scheduler(scene: Scene) -> Scene {
    scene.cluster(|cluster| cluster.has_scheduler = true);
    scene
}

/// Puts db-1 with its volume on the node of db-2.
fn with_two_replicas_on_one_node() -> Scene {
    let scene = postgres();
    let volume = scene.object("persistentvolumeclaims/data-db-1")["spec"]["volumeName"].clone();
    let term = json!({
        "matchExpressions": [{
            "key": "kubernetes.io/hostname",
            "operator": "In",
            "values": ["node-3"],
        }],
    });
    let affinity = json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}});
    scene.patch(
        &format!("persistentvolumes/{}", volume.as_str().unwrap()),
        affinity,
    );
    scene.patch("pods/db-1", json!({"spec": {"nodeName": "node-3"}}));
    scene
}

#[test]
fn a_replica_stops_and_keeps_its_local_volume() {
    let scene = with_scheduler(postgres());
    let volumes = scene.names("persistentvolumes");
    let output = scene.run(&["drain", "node-3", "--yes"]).expect_exit(0);
    assert_eq!(row(&output.stderr, "db-2"), "shop db-2 replica stop -");
    assert!(
        output.contains("kubectl uncordon node-3 && kubectl stateful status -n shop --wait"),
        "{output:?}"
    );
    assert!(is_cordoned(&scene, "node-3"));
    assert_eq!(
        (replaced(&scene), scene.names("persistentvolumes")),
        (vec!["db-2".to_owned()], volumes)
    );

    let changes = scene.changes();
    assert!(
        scene
            .run(&["drain", "node-3", "--yes"])
            .expect_exit(0)
            .contains("none: it is down")
    );
    assert!(
        scene
            .run(&["undo", "db", "--yes"])
            .expect_exit(4)
            .contains("kubectl uncordon node-3")
    );
    assert_eq!(scene.changes(), changes);
}

#[test]
fn the_way_of_the_primary_follows_from_the_installation() {
    let looks = |scene: &Scene| {
        row(
            &scene
                .run(&["status", "--node", "node-1"])
                .expect_exit(0)
                .stdout,
            "db-0",
        )
    };
    assert_eq!(
        looks(&postgres()),
        "shop db-0 primary switch over to db-1, stop brief write pause"
    );
    let scene = without_write_service(postgres());
    assert_eq!(
        looks(&scene),
        "shop db-0 primary restart on the volumes of db-1, stop db-1 write pause"
    );
    assert!(
        scene
            .run(&["drain", "node-1", "--dry-run"])
            .expect_exit(0)
            .contains("restart on the volumes of db-1, stop db-1")
    );
    assert_eq!(scene.changes(), [""; 0]);
    scene.run(&["status", "--node", "node-9"]).expect_exit(2);
}

#[test]
fn members_that_would_be_down_together_are_listed_before_any_change() {
    let scene = with_two_replicas_on_one_node();
    let output = scene.run(&["drain", "node-3", "--dry-run"]).expect_exit(4);
    assert_eq!(row(&output.stdout, "db-1"), "shop db-1 replica STAYS -");
    for reason in [
        "db-1 would be down together with db-2, and then no other replica",
        "pdb/db allows 1 disruption",
        "stateful migrate db-1 -n shop",
    ] {
        assert!(output.contains(reason), "{reason}: {output:?}");
    }
    let scene = with_scheduler(scene);
    assert!(
        scene
            .run(&["drain", "node-3", "--yes"])
            .expect_exit(4)
            .contains("db-1 stays on node-3")
    );
    // With db-2 down, the suggested migration of db-1 would be refused.
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
fn a_pdb_or_a_node_that_is_down_keeps_everything_as_it_is() {
    let scene = postgres();
    scene.patch(
        "poddisruptionbudgets/db",
        json!({"spec": {"maxUnavailable": 0}}),
    );
    assert!(
        scene
            .run(&["drain", "node-3", "--yes"])
            .expect_exit(4)
            .contains("pdb/db")
    );
    let dead = postgres();
    crate::promotions::set_not_ready(&dead, "node-3");
    assert!(
        dead.run(&["drain", "node-3", "--yes"])
            .expect_exit(4)
            .contains("node/node-3 is NotReady")
    );
    assert_eq!([scene.changes(), dead.changes()].concat(), [""; 0]);
}

#[test]
fn a_drain_that_is_killed_continues_with_all_databases() {
    let scene = two_databases();
    let drain = ["drain", "node-1", "--yes", "--take-over"];
    scene.kill_when(&drain, |cluster| {
        cluster.find("nodes/node-1").unwrap()["spec"]["unschedulable"] == true
    });
    scene.run(&drain).expect_exit(0);
    for pod in ["pods/a-0", "pods/b-0"] {
        assert_eq!(scene.object(pod)["spec"]["nodeName"], "node-2");
    }
}

#[test]
fn a_wait_prints_each_change_once_and_ends_when_all_is_healthy() {
    let scene = postgres();
    let ready = |status| {
        json!({
            "status": {
                "conditions": [{
                    "type": "Ready",
                    "status": status,
                    "lastTransitionTime": "2026-01-01T00:00:00Z",
                }],
            },
        })
    };
    scene.patch("pods/db-2", ready("False"));
    let timed_out = scene
        .run(&["status", "--wait", "--timeout", "2s"])
        .expect_exit(8);
    assert_eq!(timed_out.stdout.lines().count(), 1, "{timed_out:?}");
    assert!(
        timed_out.contains("kubectl stateful status db -n shop"),
        "{timed_out:?}"
    );

    let waiting = scene.start(&["status", "--wait"]);
    waiting.wait_for_text("shop/db pod/db-2");
    scene.outage(|| waiting.wait_for_text(" cluster "));
    scene.patch("pods/db-2", ready("True"));
    assert!(
        waiting
            .wait()
            .expect_exit(0)
            .contains("shop/db is ready and in sync")
    );
    scene
        .run(&["status", "--wait", "-l", "app=typo"])
        .expect_exit(8);
}

#[test]
fn a_wait_ends_although_members_share_a_node() {
    let scene = with_two_replicas_on_one_node();
    scene.run(&["status", "--check"]).expect_exit(8);
    scene
        .run(&["status", "--wait", "--timeout", "1s"])
        .expect_exit(0);
}

#[test]
fn a_second_drain_names_the_node_that_is_still_cordoned() {
    let scene = with_scheduler(postgres());
    scene.run(&["drain", "node-3", "--yes"]).expect_exit(0);
    let refused = scene.run(&["drain", "node-2", "--yes"]).expect_exit(4);
    assert!(
        refused.contains("db-2 is down while node-3 is cordoned") && !refused.contains("--allow"),
        "{refused:?}"
    );
    assert!(!refused.contains("uncordon node-2"), "{refused:?}");
}

#[test]
fn a_wait_ends_while_a_member_runs_on_a_cordoned_node() {
    let scene = with_scheduler(postgres());
    scene.patch("nodes/node-3", json!({"spec": {"unschedulable": true}}));
    scene.run(&["status", "--check"]).expect_exit(8);
    scene
        .run(&["status", "--wait", "--timeout", "1s"])
        .expect_exit(0);
    scene.run(&["drain", "node-3", "--yes"]).expect_exit(0);
    scene
        .run(&["status", "--wait", "--timeout", "1s"])
        .expect_exit(8);
}

#[test]
fn a_wait_ends_after_many_switchovers_but_not_after_many_crashes() {
    let scene = postgres();
    for (exit_code, expected) in [(0, 0), (1, 8)] {
        let status = json!({
            "name": "postgres",
            "ready": true,
            "restartCount": 5,
            "state": {"running": {"startedAt": "2100-01-01T00:00:01Z"}},
            "lastState": {
                "terminated": {"exitCode": exit_code, "finishedAt": "2100-01-01T00:00:00Z"},
            },
        });
        scene.patch(
            "pods/db-1",
            json!({"status": {"containerStatuses": [status]}}),
        );
        scene
            .run(&["status", "--wait", "--timeout", "1s"])
            .expect_exit(expected);
    }
}
