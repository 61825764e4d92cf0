//! What `status` advises for an open run can end it, whatever has happened to a replica since.

use kubectl_stateful::model::FENCE_LABEL;
use serde_json::json;

use crate::cluster::Cluster;
use crate::exchange_sweep::one_local_volume;
use crate::exec::{fails, prints};
use crate::recorded;
use crate::report::{codes, finding, suggestion};
use crate::routes::add_write_service;
use crate::running::Output;
use crate::scene::Scene;

fn mysql_without_answers() -> Scene {
    let mut scene = Scene::in_namespace("shop");
    if let Some(program) = std::env::var_os("KUBECTL_STATEFUL_PROGRAM") {
        scene.use_program(program.into());
    }
    scene.cluster(|cluster| cluster.make_node("node-2"));
    scene.add_stateful_set("db", "mysql:9.7.4", 3);
    add_write_service(&scene, "db-0");
    let spec = json!({"clusterIP": "None", "selector": {"app": "db"}});
    scene.add(
        "services",
        json!({"metadata": {"name": "db"}, "spec": spec}),
    );
    scene
}

/// The usual repair by hand. The StatefulSet controller creates both again.
fn delete_claim_and_pod(scene: &Scene, member: &str) {
    scene.cluster(|cluster| {
        cluster.remove(&format!("persistentvolumeclaims/data-{member}"));
        cluster.remove(&format!("pods/{member}"));
    });
}

#[track_caller]
fn type_advice(scene: &Scene, expected: &str) -> Output {
    let status = scene.status("db");
    let advice = suggestion(finding(&status, "unfinished-run"));
    assert_eq!(advice, format!("kubectl stateful {expected} db -n shop"));
    let mut words: Vec<&str> = expected.split(' ').collect();
    words.extend(["db", "--yes"]);
    let output = scene.run(&words).expect_exit(0);
    assert!(!codes(&scene.status("db")).contains(&"unfinished-run"));
    output
}

fn is_any_cordoned(cluster: &Cluster) -> bool {
    let nodes = cluster.all("nodes");
    nodes
        .iter()
        .any(|node| node["spec"]["unschedulable"] == true)
}

/// db-2 has a setting only in memory, which the migration has saved on its volume.
fn migration_of_replaced_replica() -> Scene {
    let scene = mysql_without_answers();
    scene.exec(|_, call| {
        let mut answer = recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod));
        if call.argv.get(2)?.contains("== configuration") {
            answer +=
                "\n== configuration\nvariable\twait_timeout\tmemory\tnow\tactive\t60\n== end\n";
        }
        prints(answer)
    });
    scene.kill_when(&["migrate", "db-2", "--yes"], is_any_cordoned);
    delete_claim_and_pod(&scene, "db-2");
    scene
}

#[test]
fn a_migration_whose_replica_has_got_another_volume_is_undone_without_its_settings() {
    let scene = migration_of_replaced_replica();
    let blocked = scene.run(&["restart", "db", "--yes"]).expect_exit(6);
    assert!(!blocked.contains("stateful resume"), "{blocked:?}");

    let undone = type_advice(&scene, "undo");
    let left_out = "left out, because the PVCs of db-2 were deleted: apply the saved configuration";
    assert!(undone.contains(left_out), "{undone:?}");
    assert!(!scene.cluster(|cluster| is_any_cordoned(cluster)));
}

#[test]
fn a_run_whose_next_step_is_for_the_deleted_volume_of_a_primary_is_abandoned() {
    let scene = one_local_volume();
    scene.exec(|cluster, call| {
        if call.argv.concat().contains("pg_drop_replication_slot") {
            return fails("the server does not respond");
        }
        cluster.replication.as_mut()?.answer(call)
    });
    let scale_down = [
        "scale-down",
        "db",
        "--by",
        "1",
        "--yes",
        "--step-timeout",
        "3s",
    ];
    let stopped = scene.run(&scale_down).expect_exit(5);
    assert!(stopped.contains("step 2 of 2"), "{stopped:?}");
    delete_claim_and_pod(&scene, "db-0");

    type_advice(&scene, "undo --abandon");
    assert!(
        scene
            .names("persistentvolumeclaims")
            .contains(&"data-db-2".to_owned())
    );
}

/// A failover that was killed in its fence. db-2 has been writable all along.
fn killed_failover() -> Scene {
    let scene = mysql_without_answers();
    scene.exec(|_, call| {
        if call.ordinal() == 0 {
            return fails("the server does not respond");
        }
        if !call
            .argv
            .get(2)?
            .contains("'variables' AS kubectl_stateful")
        {
            return prints("done");
        }
        let state = recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod))
            .replace("\tYes\tYes\t", "\tConnecting\tYes\t");
        prints(if call.ordinal() == 2 {
            state.replace("read_only\tON", "read_only\tOFF")
        } else {
            state
        })
    });
    let failover = "promote db --failover --to 1 --accept-loss any --allow data-loss --yes";
    scene.kill_when(&failover.split(' ').collect::<Vec<_>>(), |cluster| {
        let volumes = cluster.all("persistentvolumes");
        volumes
            .iter()
            .any(|volume| volume["metadata"]["labels"][FENCE_LABEL].is_string())
    });
    scene
}

#[test]
fn a_replica_that_has_always_been_writable_does_not_keep_a_failover_open() {
    type_advice(&killed_failover(), "undo");
}

#[test]
fn such_a_replica_counts_as_promoted_once_clients_are_sent_to_it() {
    let scene = killed_failover();
    let selector = json!({"statefulset.kubernetes.io/pod-name": "db-2"});
    scene.patch("services/db-rw", json!({"spec": {"selector": selector}}));
    let refused = scene.start(&["undo", "db", "--yes"]).wait().expect_exit(4);
    assert!(
        refused.contains("db-2 is a writable replica"),
        "{refused:?}"
    );
}
