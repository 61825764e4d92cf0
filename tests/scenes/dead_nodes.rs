//! A node fails during a run. Each of these waits has a longer timeout than a scene.

use serde_json::{Value, json};

use crate::cluster::{Cluster, is_terminating};
use crate::exchange_sweep::{EXCHANGE, assert_serves_from, one_local_volume, type_command};
use crate::report::finding;
use crate::running::Output;
use crate::scene::Scene;

/// Switches node-2 off or on, which has the second ordinal.
fn set_power(cluster: &mut Cluster, is_on: bool) {
    cluster.set_power("node-2", is_on);
    cluster.update_conditions("node-2");
}

fn is_between_volumes(cluster: &Cluster) -> bool {
    cluster.claim("data-db-0").is_none()
}

/// Types a command that `status` offers while writes are down.
fn type_option(scene: &Scene, index: usize) -> Output {
    let report = scene.status("db");
    let outage = finding(&report, "writes-down");
    assert!(outage["next"].is_null(), "the user decides: {outage}");
    let command = outage["options"][index]["command"].as_str().unwrap();
    type_command(
        scene,
        &command
            .replace("kubectl stateful ", "")
            .replace(" -n shop", ""),
    )
}

fn stopped_without_the_promoted_data() -> Scene {
    let scene = one_local_volume();
    scene.interfere_when(is_between_volumes, |cluster| set_power(cluster, false));
    let stopped = scene.run(&EXCHANGE).expect_exit(5);
    for text in [
        "error: writes are down: if node/node-2 does not return, run `kubectl stateful undo db",
        "pod/db-0 cannot start: node/node-2 is down",
    ] {
        assert!(stopped.contains(text), "{stopped:?}");
    }
    scene
}

#[test]
fn status_leads_a_primary_from_a_dead_node_to_its_old_volumes() {
    let scene = stopped_without_the_promoted_data();
    let output = type_option(&scene, 0).expect_exit(0);
    assert_serves_from(&scene, "db-0", &output);
}

#[test]
fn an_exchange_continues_once_its_node_is_back() {
    let scene = stopped_without_the_promoted_data();
    let stopped = type_option(&scene, 1).expect_exit(5);
    assert!(stopped.contains("node/node-2 is down"), "{stopped:?}");

    scene.cluster(|cluster| set_power(cluster, true));
    let output = type_command(&scene, "resume db").expect_exit(0);
    assert_serves_from(&scene, "db-1", &output);
}

#[test]
#[ignore = "needs kubectl"]
fn a_primary_that_was_scheduled_on_a_dead_node_leaves_it_after_the_printed_taint() {
    let scene = one_local_volume();
    scene.interfere_when(is_between_volumes, |cluster| {
        cluster.set_power("node-2", false);
    });
    let running = scene.start(&EXCHANGE);
    running.wait_for_text("db-0 is not ready");
    scene.cluster(|cluster| cluster.update_conditions("node-2"));
    let stopped = running.wait().expect_exit(5);
    assert!(
        stopped.contains("pod/db-0 is on node/node-2, which is NotReady"),
        "{stopped:?}"
    );

    let undo = type_option(&scene, 0).expect_exit(5);
    let taint = undo
        .stderr
        .rsplit('`')
        .find(|part| part.starts_with("kubectl taint"));
    scene.shell(taint.unwrap()).expect_exit(0);
    // As the pod garbage collector does then.
    scene.cluster(|cluster| {
        cluster.change("pods/db-0", json!({"status": {"phase": "Failed"}}));
        cluster.delete("pods/db-0", &Value::Null, 0).unwrap();
    });
    let output = type_command(&scene, "resume db").expect_exit(0);
    assert_serves_from(&scene, "db-0", &output);
}

#[test]
fn neither_a_restart_nor_a_scale_down_waits_for_a_dead_kubelet() {
    for line in [
        "restart q-1 --allow unknown-role,downtime --yes",
        "scale-down q --by 1 --allow data-loss --yes",
    ] {
        let scene = Scene::in_namespace("shop");
        scene.cluster(|cluster| cluster.make_node("node-2"));
        scene.add_stateful_set("q", "busybox:1.37", 2);
        scene.cluster(|cluster| cluster.set_power("node-2", false));
        scene.interfere_when(
            |cluster| cluster.find("pods/q-1").is_some_and(is_terminating),
            |cluster| cluster.update_conditions("node-2"),
        );
        let words: Vec<&str> = line.split(' ').collect();
        let stopped = scene.run(&words).expect_exit(5);
        assert!(
            stopped.contains("pod/q-1 is on node/node-2, which is NotReady"),
            "{stopped:?}"
        );
    }
}

#[test]
fn without_a_terminal_the_hint_has_all_flags_for_a_node_that_is_off() {
    use crate::tenant_owner::{network_volumes, without_node};

    let scene = without_node(network_volumes(), "node-2");
    let mut args = vec!["migrate", "q-1", "--allow", "unknown-role"];
    let refused = scene.run(&args);
    let (_, hint) = refused.stderr.rsplit_once(", pass ").unwrap();
    args.extend(hint.lines().next().unwrap().split(' '));
    // No controller of a scene reacts to the taint, so the run would not end.
    scene.kill_when(&args, |cluster| {
        let node = cluster.find("nodes/node-2").unwrap();
        node["spec"].to_string().contains("out-of-service")
    });
}
