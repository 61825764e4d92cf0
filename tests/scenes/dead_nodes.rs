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

#[test]
fn a_primary_whose_new_node_fails_before_it_is_scheduled_returns_by_itself() {
    let scene = one_local_volume();
    scene.interfere_when(is_between_volumes, |cluster| set_power(cluster, false));
    let stopped = scene.run(&EXCHANGE).expect_exit(5);
    for text in [
        "pod/db-0 cannot start: node/node-2 is down",
        "the primary has its own volumes again",
    ] {
        assert!(stopped.contains(text), "{stopped:?}");
    }
    assert_serves_from(&scene, "db-0", &stopped);
}

/// Its kubelet may have started it.
fn stopped_with_the_primary_on_a_dead_node(scene: &Scene) -> Output {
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
    stopped
}

#[test]
fn an_exchange_continues_once_its_node_is_back() {
    let scene = one_local_volume();
    let stopped = stopped_with_the_primary_on_a_dead_node(&scene);
    assert!(
        stopped.contains("promote db --failover") && !stopped.contains("--volume old"),
        "{stopped:?}"
    );

    scene.cluster(|cluster| set_power(cluster, true));
    let output = type_command(&scene, "resume db").expect_exit(0);
    assert_serves_from(&scene, "db-1", &output);
}

#[test]
#[ignore = "needs kubectl"]
fn without_a_replica_a_primary_leaves_a_dead_node_for_its_old_volumes() {
    let scene = one_local_volume();
    stopped_with_the_primary_on_a_dead_node(&scene);
    scene.cluster(|cluster| {
        cluster.set_power("node-3", false);
        cluster.update_conditions("node-3");
    });

    let report = scene.status("db");
    let outage = finding(&report, "writes-down");
    assert!(outage["next"].is_null(), "the user decides: {outage}");
    let printed = outage["options"][0]["command"].as_str().unwrap();
    let command = printed.replace("kubectl stateful ", "");
    let command = command.replace(" -n shop", "") + " --allow unknown-role";
    let undo = type_command(&scene, &command).expect_exit(5);
    let taint = undo
        .stderr
        .rsplit('`')
        .find(|part| part.starts_with("kubectl taint"));
    scene.shell(taint.unwrap()).expect_exit(0);
    // As the pod garbage collector does then.
    scene.cluster(|cluster| {
        cluster.change("pods/db-0", json!({"status": {"phase": "Failed"}}));
        cluster.delete("pods/db-0", &Value::Null, 0).unwrap();
        cluster.set_power("node-3", true);
        cluster.update_conditions("node-3");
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
