//! The lines `data` and `clients`, and the other announcements of a plan, are true.

use serde_json::{Value, json};

use crate::exchange_sweep::type_command;
use crate::exec::{Call, prints};
use crate::postgres::{on_three_nodes, postgres};
use crate::promotions::postgres_answer;
use crate::read_set::with_read_set;
use crate::recorded;
use crate::running::Output;
use crate::scene::Scene;

/// Fails if a plan accepts a loss and also denies it. [`Scene`] calls this for every command.
#[track_caller]
pub(crate) fn assert_no_false_promise(output: &Output) {
    for stream in [&output.stdout, &output.stderr] {
        let text = stream.split_whitespace().collect::<Vec<_>>().join(" ");
        for plan in text.split("plan for ").skip(1) {
            let accepts_loss = plan.contains("overridden by --allow data-loss")
                || plan.contains("overridden by --allow split-brain");
            for promise in ["no data loss", "without data loss", "every PVC is kept"] {
                assert!(
                    !(accepts_loss && plan.contains(promise)),
                    "{promise}: {stream}"
                );
            }
        }
    }
}

#[track_caller]
fn dry_run(scene: &Scene, line: &str, code: i32) -> Output {
    let words: Vec<&str> = line.split(' ').chain(["--dry-run"]).collect();
    scene.run(&words).expect_exit(code)
}

#[test]
fn an_overridden_loss_replaces_the_promise_of_a_plan_and_of_a_sequence() {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[]));
    let unused = dry_run(&scene, "promote db --to 1 --allow data-loss", 0);
    assert!(unused.contains("no data loss"), "{unused:?}");

    scene.exec(|_, call| {
        if call.argv[2].contains("relpersistence") {
            prints("shop.public.carts\nend")
        } else {
            postgres_answer(call, &[])
        }
    });
    for command in ["promote db --to 1", "restart db"] {
        let plan = dry_run(&scene, &format!("{command} --allow data-loss"), 0);
        assert!(plan.contains("all unlogged tables are LOST"), "{plan:?}");
        let json = dry_run(&scene, &format!("{command} --allow data-loss -o json"), 0);
        assert!(!json.contains("no data loss"), "{json:?}");
    }
}

#[test]
fn without_pvcs_a_replica_resyncs_and_a_master_empties_all_members() {
    let manifest = include_str!("../cluster/workloads/redis.yaml");
    let (without_pvcs, _) = manifest.split_once("  volumeClaimTemplates:").unwrap();
    let scene = on_three_nodes(without_pvcs);
    scene.patch(
        "statefulsets/redis",
        json!({"metadata": {"annotations": null}}),
    );
    let state = |call: &Call| {
        recorded(&format!("redis/7.0.15/healthy-{}.txt", call.pod))
            .replace("10.102.131.9", "10.0.0.2")
            .replace("10.102.129.9", "10.0.0.3")
    };
    scene.exec(move |_, call| prints(state(call)));

    let replica = dry_run(&scene, "restart redis-2", 0);
    assert!(replica.contains("data each new pod resyncs"), "{replica:?}");
    let refused = dry_run(&scene, "restart redis", 4);
    assert!(
        refused.contains("its replicas then delete their data"),
        "{refused:?}"
    );
    let all = dry_run(&scene, "restart redis --allow data-loss", 0);
    assert!(
        all.contains("data all data is LOST, on all members"),
        "{all:?}"
    );
    assert!(!all.contains("redis-2: its data"), "{all:?}");

    scene.exec(move |_, call| prints(state(call).replace("link_status:up", "link_status:down")));
    let disconnected = dry_run(&scene, "restart redis-2", 4);
    assert!(
        disconnected.contains("its data is not on a PVC"),
        "{disconnected:?}"
    );
}

/// The primary db-0 and the replica copy-0, with equal templates. A Service selects one of the two
/// StatefulSets.
fn pair_with_service_for(set: &str) -> Scene {
    let manifest = with_read_set(include_str!("../cluster/workloads/postgres.yaml"))
        .replace("db-read", "copy")
        .replace("replicas: 2", "replicas: 1")
        .replace("kubectl-stateful.io/keeps-role", "unrelated");
    let scene = on_three_nodes(&manifest);
    scene.cluster(|cluster| cluster.remove("services/db-rw"));
    scene.add(
        "services",
        json!({"metadata": {"name": "orders"}, "spec": {"selector": {"set": set}}}),
    );
    scene.exec(|_, call| {
        let pod = call.pod.replace("copy", "db-read");
        let answer = crate::databases::answer(&Call {
            pod,
            ..call.clone()
        })?;
        let text = answer
            .stdout
            .replace("db-read", "copy")
            .replace("db_read", "copy");
        let Ok(mut server) = serde_json::from_str::<Value>(&text) else {
            return prints(text);
        };
        // The recording has a second standby.
        for list in ["standbys", "slots"] {
            if let Some(rows) = server[list].as_array_mut() {
                rows.retain(|row| {
                    row["application_name"] != "copy-1" && row["slot_name"] != "copy_1"
                });
            }
        }
        prints(server.to_string())
    });
    scene
}

#[test]
fn restart_and_promote_agree_on_the_template_of_the_primary() {
    for command in ["restart db-0", "promote db --to copy-0"] {
        dry_run(&pair_with_service_for("db"), command, 0);

        let scene = pair_with_service_for("copy");
        let refused = dry_run(&scene, command, 4);
        assert!(
            refused.contains("db-0 may restart without its role"),
            "{refused:?}"
        );
        assert!(refused.contains("keeps-role=true"), "{refused:?}");
        let declared = json!({"kubectl-stateful.io/keeps-role": "true"});
        scene.patch(
            "statefulsets/db",
            json!({"metadata": {"annotations": declared}}),
        );
        dry_run(&scene, command, 0);
    }
}

#[test]
fn a_scale_down_leaves_the_replicas_to_their_other_field_managers() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let entry =
        |manager: &str, spec: Value| json!({"manager": manager, "fieldsV1": {"f:spec": spec}});
    let helm = entry("helm", json!({"f:replicas": {}}));
    let own = entry(
        "kubectl-stateful",
        json!({"f:replicas": {}, "f:updateStrategy": {}}),
    );
    scene.patch(
        "statefulsets/q",
        json!({"metadata": {"managedFields": [helm, own]}}),
    );

    let command = "scale-down q --by 1 --allow data-loss";
    let warning = "is still a field manager of spec.replicas";
    let denied = scene.copy();
    denied.deny(|request| request.body["metadata"]["managedFields"].is_array());
    let output = type_command(&denied, command).expect_exit(0);
    assert!(output.contains(warning), "{output:?}");

    assert!(
        !type_command(&scene, command)
            .expect_exit(0)
            .contains(warning)
    );
    let own = entry("kubectl-stateful", json!({"f:updateStrategy": {}}));
    assert_eq!(
        scene.object("statefulsets/q")["metadata"]["managedFields"],
        json!([helm, own])
    );
}
