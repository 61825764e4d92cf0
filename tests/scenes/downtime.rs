//! What all commands that stop a member have in common.

use serde_json::{Value, json};

use crate::adopt::beside_released_volume;
use crate::cassandra::section;
use crate::cluster::Cluster;
use crate::disks::scheduled_scene;
use crate::exchange_sweep::one_local_volume;
use crate::exec::{Call, prints};
use crate::poolers::with_pool;
use crate::postgres::on_three_nodes;
use crate::recorded;
use crate::running::Output;
use crate::scene::Scene;

/// The steps of one stage of the plan of a command, as JSON.
#[track_caller]
fn stage(scene: &Scene, command: &str, stage: &str) -> String {
    let plan = scene.plan(&command.split(' ').collect::<Vec<_>>());
    let phases = plan["phases"].as_array().unwrap().iter();
    let found = phases.filter(|phase| phase["stage"] == stage);
    found
        .map(|phase| phase["steps"].clone())
        .collect::<Value>()
        .to_string()
}

#[test]
fn the_sentinels_forget_the_old_pod_of_a_migrated_member() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis-sentinel.yaml"));
    scene.cluster(|cluster| cluster.make_node("node-4"));
    scene.exec(|_, call| {
        let kind = if call.args() == ["sentinel"] {
            ".sentinel"
        } else {
            ""
        };
        prints(recorded(&format!(
            "redis/7.0.15/healthy-{}{kind}.txt",
            call.pod
        )))
    });
    for command in ["migrate node-2", "debug node-2"] {
        let steps = stage(&scene, command, "cleanUp");
        assert_eq!(steps.matches("SENTINEL RESET").count(), 3, "{steps}");
    }
}

#[test]
fn a_pooler_is_paused_while_its_primary_is_migrated() {
    let scene = with_pool("db-0.db", "transaction");
    scene.cluster(|cluster| cluster.make_node("node-4"));
    let in_place = "migrate db-0 --allow downtime";
    assert!(stage(&scene, in_place, "pausePoolers").contains("pause PgBouncer in web"));
    assert!(stage(&scene, in_place, "resumePoolers").contains("resume PgBouncer in web"));
    assert_eq!(stage(&scene, "migrate db-1", "pausePoolers"), "[]");
}

/// A node that is drained serves again only in a new pod.
#[test]
fn cassandra_is_drained_for_a_migration_and_restarted_by_its_undo() {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| cluster.make_node("node-2"));
    scene.add_stateful_set("ca", "cassandra:5.0.6", 3);
    scene.patch(
        "statefulsets/ca",
        json!({"spec": {"ordinals": {"start": 1}}}),
    );
    for pod in ["ca-1", "ca-2", "ca-3"] {
        let address = pod.replace("ca-", "127.0.0.2");
        scene.patch(
            &format!("pods/{pod}"),
            json!({"status": {"podIP": address}}),
        );
    }
    scene.exec(|_, call| {
        let recording = recorded(&format!("cassandra/5.0.6/healthy-{}.txt", call.pod));
        let query = format!("cassandra-{}", call.args().last()?);
        prints(section(&recording, &query).unwrap_or_default())
    });
    let steps = stage(&scene, "migrate ca-3", "drain");
    assert!(
        steps.contains("nodetool drain") && steps.contains("deletePod"),
        "{steps}"
    );
}

/// Runs a command after which a member crashes, and repairs it as the screen says. Returns
/// that screen.
#[track_caller]
fn fail_and_repair(scene: &Scene, member: &'static str, command: &str) -> Output {
    scene.cluster(|cluster| cluster.crashing_pod = Some(member));
    let failed = run(scene, command).expect_exit(5);
    assert!(failed.contains("exit code 7"), "{failed:?}");

    scene.cluster(|cluster| cluster.crashing_pod = None);
    scene
        .shell("set -C; echo '#!/bin/sh' >bin/kubectl; chmod +x bin/kubectl")
        .expect_exit(0);
    let mut servers =
        std::mem::replace(&mut scene.state.lock().unwrap().exec, Box::new(|_, _| None));
    scene.exec(move |cluster: &mut Cluster, call: &Call| {
        if call.argv.last()?.starts_with("read -r code") {
            prints("0")
        } else {
            servers(cluster, call)
        }
    });
    follow(scene, &failed, "debug");
    failed
}

#[track_caller]
fn run(scene: &Scene, command: &str) -> Output {
    scene.run(&command.split(' ').chain(["--yes"]).collect::<Vec<_>>())
}

/// Types the last command with this verb on a screen.
#[track_caller]
fn follow(scene: &Scene, screen: &Output, verb: &str) {
    let Some((_, rest)) = screen.stderr.rsplit_once(&format!("stateful {verb} ")) else {
        panic!("no {verb}: {screen:?}");
    };
    let arguments = rest
        .split(['`', '\n'])
        .next()
        .unwrap()
        .replace(" -n shop", "");
    run(scene, &format!("{verb} {arguments}")).expect_exit(0);
}

fn volume(scene: &Scene) -> Value {
    scene.object("persistentvolumeclaims/data-db-0")["spec"]["volumeName"].clone()
}

fn only_member() -> Scene {
    let scene = scheduled_scene(&["data"]);
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 1}}));
    scene
}

#[test]
fn a_restarted_member_that_does_not_start_can_be_repaired() {
    let scene = only_member();
    let failed = fail_and_repair(&scene, "db-0", "restart db-0");
    follow(&scene, &failed, "resume");
}

#[test]
fn an_undo_whose_member_does_not_start_continues_after_the_repair() {
    let scene = only_member();
    let own = volume(&scene);
    scene.cluster(|cluster| cluster.crashing_pod = Some("db-0"));
    run(&scene, "migrate db-0 --to node-4").expect_exit(5);
    let failed = fail_and_repair(&scene, "db-0", "undo db --volume old");
    follow(&scene, &failed, "resume");
    assert_eq!(volume(&scene), own);
}

#[test]
fn adopted_data_that_does_not_start_can_be_repaired_and_given_back() {
    let scene = beside_released_volume();
    let own = volume(&scene);
    let failed = fail_and_repair(&scene, "db-0", "adopt db-0 --from pv/old");
    assert_eq!(volume(&scene), "old");
    follow(&scene, &failed, "undo");
    assert_eq!(volume(&scene), own);
}

#[test]
fn a_migration_goes_either_way_after_the_repair_of_its_member() {
    for verb in ["resume", "undo"] {
        let scene = only_member();
        let own = volume(&scene);
        let failed = fail_and_repair(&scene, "db-0", "migrate db-0 --to node-4");
        // The run still blocks all other commands.
        run(&scene, "restart db-0").expect_exit(6);
        follow(&scene, &failed, verb);
        assert_eq!(volume(&scene) == own, verb == "undo");
    }
}

/// A replica may have what the primary has written before its crash.
#[test]
fn an_exchange_only_goes_forward_after_the_repair_of_its_primary() {
    let scene = one_local_volume();
    let own = volume(&scene);
    let failed = fail_and_repair(&scene, "db-0", "promote db --to 1");
    assert!(
        failed.contains("--failover") && !failed.contains("--volume old"),
        "{failed:?}"
    );
    run(&scene, "restart db-0").expect_exit(6);
    follow(&scene, &failed, "resume");
    assert_ne!(volume(&scene), own);
}

#[test]
fn the_candidate_of_an_exchange_can_be_repaired_too() {
    let scene = one_local_volume();
    let failed = fail_and_repair(&scene, "db-1", "promote db --to 1");
    follow(&scene, &failed, "resume");
}
