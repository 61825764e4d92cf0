//! The end of a hold when something else has gone wrong too: a pod that cannot start, an evicted
//! candidate, an abandoned run.

use kubectl_stateful::model::{FENCE_FINALIZER, FENCE_LABEL, HOLD_FINALIZER};
use serde_json::{Value, json};

use crate::cluster::finalizers_of;
use crate::exchange_sweep::{
    EXCHANGE, assert_serves_from, one_local_volume, state_of, type_command,
};
use crate::exec::refuses;
use crate::postgres::postgres;
use crate::promotions::postgres_answer;
use crate::report::{codes, finding};
use crate::restart::{change_image, fail_to_pull, replaced};
use crate::routes::without_write_service;
use crate::scene::Scene;

const FAILOVER: &str = "promote db --failover --to db-1 --accept-loss any";

fn is_held(scene: &Scene, member: &str) -> bool {
    scene.cluster(|cluster| {
        let pod = cluster.find(&format!("pods/{member}"));
        pod.is_some_and(|pod| finalizers_of(pod).contains(&HOLD_FINALIZER))
    })
}

fn patch_spec(scene: &Scene, spec: &Value) {
    scene.patch("statefulsets/db", json!({"spec": spec}));
}

/// An exchange that was killed right after it had released db-0 with the volume on node-2.
fn killed_after_release() -> Scene {
    let scene = one_local_volume();
    scene.kill_when(&EXCHANGE, |cluster| cluster.find("pods/db-0").is_none());
    scene
}

#[test]
fn a_released_pod_on_the_node_of_its_old_volume_is_replaced() {
    let scene = killed_after_release();
    let waiting = json!({"waiting": {"reason": "ContainerCreating"}});
    let status = json!({
        "phase": "Pending",
        "conditions": null,
        "containerStatuses": [{"name": "postgres", "state": waiting}],
    });
    scene.patch(
        "pods/db-0",
        json!({"spec": {"nodeName": "node-1"}, "status": status}),
    );

    let output = type_command(&scene, "resume db").expect_exit(0);
    assert!(
        output.contains("db-0 gets another pod: node/node-1 cannot mount"),
        "{output:?}"
    );
    assert_serves_from(&scene, "db-1", &output);
}

#[test]
fn a_released_pod_that_fails_is_replaced_only_if_the_next_one_has_another_template() {
    let scene = killed_after_release();
    let assert_stops = || {
        let stopped = type_command(&scene, "resume db").expect_exit(5);
        assert!(stopped.contains("db-0 cannot start"), "{stopped:?}");
    };
    let set_partition = |partition: u32| {
        let strategy = json!({"type": "RollingUpdate", "rollingUpdate": {"partition": partition}});
        patch_spec(&scene, &json!({"updateStrategy": strategy}));
    };
    fail_to_pull(&scene, "db-0");
    assert_stops();

    set_partition(1);
    change_image(&scene, "db", "postgres:17.1", "two");
    assert_stops();

    set_partition(0);
    let output = type_command(&scene, "resume db").expect_exit(0);
    assert!(output.contains("its template has changed"), "{output:?}");
    assert_serves_from(&scene, "db-1", &output);
}

#[test]
fn the_printed_rollout_permits_an_exchange_that_an_untried_template_has_blocked() {
    const PLAN: &str = "promote db --to db-1 --dry-run";
    let scene = without_write_service(postgres());
    patch_spec(&scene, &json!({"updateStrategy": {"type": "OnDelete"}}));
    change_image(&scene, "db", "postgres:17.1", "two");

    let refused = type_command(&scene, PLAN).expect_exit(4);
    assert!(
        refused.contains("no pod runs yet")
            && refused.contains("`kubectl stateful rollout db -n shop`"),
        "{refused:?}"
    );
    type_command(&scene, "rollout db").expect_exit(0);
    assert_eq!(replaced(&scene), ["db-2", "db-1", "db-0"]);

    let plan = type_command(&scene, PLAN).expect_exit(0);
    assert!(plan.contains("by exchange of volumes"), "{plan:?}");
}

#[test]
fn the_undo_of_a_failover_releases_its_evicted_candidate_for_the_next_one() {
    let scene = one_local_volume();
    let set_power = |is_on: bool| {
        scene.cluster(|cluster| {
            cluster.set_power("node-1", is_on);
            cluster.update_conditions("node-1");
        });
    };
    let mut was_evicted = false;
    scene.exec(move |cluster, call| {
        let promotes = call.argv.iter().any(|word| word.contains("promote_sql=$2"));
        if promotes && !was_evicted {
            was_evicted = true;
            cluster.remove("pods/db-1");
            return refuses("the database system is shutting down");
        }
        cluster.replication.as_mut()?.answer(call)
    });
    set_power(false);
    let failover = format!("{FAILOVER} --allow node-off");
    type_command(&scene, &failover).expect_exit(5);
    assert!(is_held(&scene, "db-1"));

    let undone = type_command(&scene, "undo db").expect_exit(0);
    assert!(undone.contains("stateful status db"), "{undone:?}");
    let report = scene.status("db").to_string();
    assert!(
        report.contains("is not recreated while db-0 is fenced"),
        "{report}"
    );

    // This stands in for the copy of a pod that `status` suggests.
    patch_spec(&scene, &json!({"podManagementPolicy": "Parallel"}));
    let output = type_command(&scene, &failover).expect_exit(0);
    set_power(true);
    assert_serves_from(&scene, "db-1", &output);
}

#[test]
fn a_candidate_that_is_evicted_before_its_promotion_is_released_without_an_override() {
    let scene = one_local_volume();
    scene.cluster(|cluster| {
        cluster.set_power("node-1", false);
        cluster.update_conditions("node-1");
    });
    let failover = format!("{FAILOVER} --allow node-off");
    let words: Vec<&str> = failover.split(' ').chain(["--yes"]).collect();
    scene.kill_when(&words, |cluster| {
        !finalizers_of(cluster.find("pods/db-1").unwrap()).is_empty()
    });
    scene.cluster(|cluster| cluster.remove("pods/db-1"));

    let undone = type_command(&scene, "undo db").expect_exit(0);
    assert!(undone.contains("primary stays fenced"), "{undone:?}");
    assert!(!is_held(&scene, "db-1"));

    patch_spec(&scene, &json!({"podManagementPolicy": "Parallel"}));
    type_command(&scene, &failover).expect_exit(0);
    assert!(state_of(&scene).primary().is_some());
}

#[test]
fn cleanup_starts_only_one_of_two_possible_primaries() {
    let scene = one_local_volume();
    scene.kill_when(&EXCHANGE, |cluster| {
        !cluster.replication.as_ref().unwrap().servers["db-1"].is_standby
    });
    scene.cluster(|cluster| cluster.remove("pods/db-1"));
    type_command(&scene, "undo db --abandon").expect_exit(0);
    assert!(is_held(&scene, "db-0") && is_held(&scene, "db-1"));

    let output = type_command(&scene, "cleanup db").expect_exit(0);
    assert!(output.contains("db-1 stays held"), "{output:?}");
    assert!(!is_held(&scene, "db-0") && is_held(&scene, "db-1"));

    fail_to_pull(&scene, "db-0");
    let refused = type_command(&scene, "cleanup db").expect_exit(4);
    assert!(refused.contains("db-0 does not respond"), "{refused:?}");
    type_command(&scene, "cleanup db --allow unknown-role --dry-run").expect_exit(0);

    // Many templates make the first member the primary at every start.
    scene.cluster(|cluster| {
        let directories = &mut cluster.replication.as_mut().unwrap().directories;
        directories.get_mut("db-0").unwrap().has_standby_signal = false;
        cluster.remove("pods/db-0");
    });
    assert!(state_of(&scene).primary().is_some());
    let refused = type_command(&scene, "cleanup db --allow unknown-role").expect_exit(4);
    assert!(
        refused.contains("db-1 may start as a second one"),
        "{refused:?}"
    );
}

/// A failover without rights on PVs that was killed after it had made a fence of a leftover hold.
fn killed_after_fencing_held_pod() -> Scene {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[0]));
    scene.forbid("patch persistentvolumes");
    let held = json!({
        "finalizers": [HOLD_FINALIZER],
        "annotations": {HOLD_FINALIZER: "Run 20260101-000000-000 keeps this member down."},
    });
    scene.patch("pods/db-0", json!({"metadata": held}));
    scene.cluster(|cluster| cluster.remove("pods/db-0"));

    let failover: Vec<&str> = FAILOVER.split(' ').chain(["--yes"]).collect();
    scene.kill_when(&failover, |cluster| {
        let pod = cluster.find("pods/db-0");
        pod.is_some_and(|pod| pod["metadata"]["labels"][FENCE_LABEL].is_string())
    });
    scene
}

#[test]
#[ignore = "needs kubectl"]
fn a_hold_that_has_become_the_fence_outlasts_cleanup_and_ends_with_the_printed_command() {
    let scene = killed_after_fencing_held_pod();
    type_command(&scene, "undo db --abandon").expect_exit(0);
    type_command(&scene, "cleanup db").expect_exit(0);
    assert!(is_held(&scene, "db-0"));

    let report = scene.status("db");
    let fenced = finding(&report, "member-fenced");
    assert!(!fenced.to_string().contains(FENCE_FINALIZER), "{fenced}");
    scene.run_suggestion(fenced);
    assert!(!is_held(&scene, "db-0"));
}

#[test]
fn the_undo_of_a_failover_makes_its_fence_a_plain_hold_again() {
    let scene = killed_after_fencing_held_pod();
    type_command(&scene, "undo db").expect_exit(0);
    assert!(is_held(&scene, "db-0"));
    assert!(!codes(&scene.status("db")).contains(&"member-fenced"));

    type_command(&scene, "cleanup db").expect_exit(0);
    assert!(!is_held(&scene, "db-0"));
}

#[test]
fn a_candidate_that_the_way_back_has_fenced_does_not_resync_from_a_new_volume() {
    const REJOIN: &str = "promote db --to db-0 --dry-run";
    let scene = one_local_volume();
    scene.kill_when(&EXCHANGE, |cluster| cluster.claim("data-db-0").is_none());
    type_command(&scene, "undo db --volume old").expect_exit(0);

    // From here on, db-0 reports the same state on any volume.
    scene.exec(|_, call| postgres_answer(call, &[1]));
    let plan = type_command(&scene, REJOIN).expect_exit(0);
    assert!(plan.contains("the fenced db-1 rejoins"), "{plan:?}");

    scene.cluster(|cluster| {
        cluster.remove("persistentvolumeclaims/data-db-0");
        cluster.remove("pods/db-0");
    });
    let refused = type_command(&scene, REJOIN).expect_exit(4);
    assert!(refused.contains("db-0 has new PVCs"), "{refused:?}");
    type_command(&scene, &format!("{REJOIN} --allow data-loss")).expect_exit(0);
}
