//! PostgreSQL with streaming replication, as the live tests and the demo run it: db-0 is the
//! primary. Each member has a local volume on a node of its own. The answers were recorded there.

use serde_json::{Value, json};

use crate::cluster::Kind;
use crate::exec::prints;
use crate::recorded;
use crate::report::finding;
use crate::scene::Scene;

/// The objects of a manifest on three nodes with local volumes.
pub(crate) fn on_three_nodes(manifest: &str) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| {
        for node in ["node-2", "node-3"] {
            cluster.make_node(node);
        }
    });
    scene.add(
        "storageclasses",
        json!({
            "metadata": {"name": "local-path"}, "provisioner": "rancher.io/local-path",
            "volumeBindingMode": "WaitForFirstConsumer", "reclaimPolicy": "Delete",
        }),
    );
    for mut object in serde_saphyr::from_multiple::<Value>(manifest).unwrap() {
        // There are no Secrets: the program never requests them.
        let Some(kind) = Kind::find(|kind| object["kind"] == kind.name) else {
            continue;
        };
        if kind.resource == "statefulsets" {
            object["status"] = json!({"currentRevision": "one", "updateRevision": "one"});
        }
        scene.add(kind.resource, object);
    }
    scene
}

/// Three healthy members.
pub(crate) fn postgres() -> Scene {
    let scene = on_three_nodes(include_str!("../cluster/workloads/postgres.yaml"));
    answer_probes(&scene);
    scene
}

pub(crate) fn answer_probes(scene: &Scene) {
    scene.exec(|_, call| match call.args()[..] {
        _ if call.argv[0] == "du" => prints("40960\t/data"),
        [_] => prints(recorded(&format!("postgres/17/promote-{}.json", call.pod))),
        [] if call.argv[2].contains("relpersistence") => prints("end"),
        _ => None,
    });
}

#[test]
fn members_are_not_probed_while_a_step_waits_for_a_pod() {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| cluster.make_node("node-2"));
    scene.add_stateful_set("db", "postgres:17", 3);
    answer_probes(&scene);
    scene.cluster(|cluster| cluster.max_pods = 2);
    let migration = scene.start(&["migrate", "db-2", "--yes"]);
    migration.wait_for_text("db-2 is not created yet");
    let count = |suffix: &str| {
        scene
            .requests()
            .iter()
            .filter(|request| request.path.ends_with(suffix))
            .count()
    };
    let (probes, reads) = (count("/db-0/exec"), count("/statefulsets"));
    migration.wait_until("three more reads", |_| count("/statefulsets") >= reads + 3);
    assert_eq!(count("/db-0/exec"), probes);
    migration.interrupt().expect_exit(130);
}

#[test]
#[ignore = "needs kubectl"]
fn the_suggested_migration_separates_members_that_share_a_node() {
    let scene = Scene::in_namespace("shop");
    scene.add_stateful_set("db", "postgres:17", 3);
    scene.cluster(|cluster| cluster.make_node("node-2"));
    scene.cluster(|cluster| cluster.has_scheduler = true);
    answer_probes(&scene);
    let report = scene.status("db");
    let option = &finding(&report, "node-shared")["options"][0];
    let command = option["command"]
        .as_str()
        .unwrap_or_else(|| panic!("{option}"));
    scene.shell(&format!("{command} --yes")).expect_exit(0);
    assert_eq!(scene.object("pods/db-2")["spec"]["nodeName"], "node-2");
    assert!(
        !scene.status("db")["findings"]
            .to_string()
            .contains("node-shared")
    );
}

/// The state of a pod in a healthy cluster.
fn recorded_server(pod: &str) -> Value {
    serde_json::from_str(&recorded(&format!("postgres/17/promote-{pod}.json"))).unwrap()
}

#[test]
fn diverged_standby_is_removed_only_with_an_override() {
    let scene = postgres();
    scene.exec(|_, call| {
        let mut server = recorded_server(&call.pod);
        if call.pod == "db-2" {
            server["system_identifier"] = json!("1");
        }
        prints(server.to_string())
    });
    let down = [
        "scale-down",
        "db",
        "--by",
        "1",
        "--delete-pvcs",
        "--dry-run",
    ];
    let refused = scene.run(&down).expect_exit(4);
    assert!(
        refused.contains("db-2 has the data of a different cluster"),
        "{refused:?}"
    );
    scene
        .run(&[&down[..], &["--allow", "data-loss"]].concat())
        .expect_exit(0);
}

#[test]
fn disconnected_standby_is_no_remaining_replica() {
    let refused = refusal_with(|pod, server| {
        server["standbys"]
            .as_array_mut()
            .unwrap()
            .retain(|row| row["application_name"] != "db-1");
        if pod == "db-1" {
            server["wal_receiver"] = Value::Null;
        }
    });
    assert!(
        refused.contains("no remaining replica is ready and replicates"),
        "{refused:?}"
    );
}

/// The refusal of a scale-down by one, after `change` has edited the state of each pod.
fn refusal_with(change: impl Fn(&str, &mut Value) + Send + 'static) -> String {
    let scene = postgres();
    scene.exec(move |_, call| {
        let mut server = recorded_server(&call.pod);
        change(&call.pod, &mut server);
        prints(server.to_string())
    });
    format!(
        "{:?}",
        scene
            .run(&["scale-down", "db", "--by", "1", "--dry-run"])
            .expect_exit(4)
    )
}

/// Makes commits wait for one standby, and sets the state of db-1 and db-2 on the primary.
fn synchronous(server: &mut Value, commit: &str, states: [(&str, &str); 2]) {
    server["settings"]["synchronous_standby_names"] = json!("1 (*)");
    server["settings"]["synchronous_commit"] = json!(commit);
    for row in server["standbys"].as_array_mut().into_iter().flatten() {
        let (state, sync) = states[usize::from(row["application_name"] == "db-2")];
        (row["state"], row["sync_state"]) = (json!(state), json!(sync));
    }
}

#[test]
fn standby_that_is_ahead_of_its_primary_is_not_removed() {
    let refused = refusal_with(|pod, server| {
        server["standbys"]
            .as_array_mut()
            .unwrap()
            .retain(|row| row["application_name"] != "db-2");
        if pod == "db-2" {
            (server["wal_receiver"], server["replay_lsn"]) = (Value::Null, json!("1/0"));
        }
    });
    assert!(
        refused.contains("of WAL that db-0 does not have"),
        "{refused}"
    );
}

#[test]
fn standby_that_catches_up_confirms_no_commits() {
    let refused = refusal_with(|_, server| {
        synchronous(
            server,
            "on",
            [("catchup", "potential"), ("streaming", "sync")],
        );
    });
    assert!(refused.contains("db-1 is still catching up"), "{refused}");
}

#[test]
fn synchronous_standby_remains_although_the_probe_commits_locally() {
    let refused = refusal_with(|_, server| {
        synchronous(
            server,
            "local",
            [("streaming", "async"), ("streaming", "sync")],
        );
    });
    assert!(refused.contains("commits wait for 1"), "{refused}");
}

#[test]
fn scaling_to_zero_keeps_the_slots_and_does_not_stop_at_the_last_replica() {
    let scene = postgres();
    let output = scene
        .run(&[
            "scale-down",
            "db",
            "--replicas",
            "0",
            "--to-zero",
            "--allow",
            "redundancy",
            "--yes",
        ])
        .expect_exit(0);
    assert!(
        scene.names("pods").is_empty() && !output.contains("replication slot"),
        "{output:?}"
    );
}

#[test]
fn a_node_of_repmgr_is_removed_only_with_an_override() {
    let scene = postgres();
    let mut set = scene.object("statefulsets/db");
    let containers = &mut set["spec"]["template"]["spec"]["containers"];
    containers[0]["env"] = json!([{"name": "REPMGR_NODE_NAME"}]);
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": {"containers": containers}}}}),
    );
    let refused = scene
        .run(&["scale-down", "db", "--by", "1", "--dry-run"])
        .expect_exit(4);
    assert!(refused.contains("repmgr standby unregister"), "{refused:?}");
}

#[test]
fn the_primary_has_the_command_for_a_switchover_only_if_a_candidate_is_eligible() {
    let scene = postgres();
    let next = || scene.status("db")["rows"][0]["safe"]["blockers"][0]["next"].clone();
    assert_eq!(next(), "kubectl stateful promote db -n shop");
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": {"kubectl-stateful.io/keeps-role": null}}}),
    );
    assert_eq!(next(), Value::Null);
}
