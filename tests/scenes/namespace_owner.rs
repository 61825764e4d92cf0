//! A user with only the built-in role `admin` or `edit`, who can read nothing outside the
//! namespace.

use kubectl_stateful::model::{FENCE_FINALIZER, FENCE_LABEL};
use serde_json::json;

use crate::controllers::START;
use crate::exec::{fails, prints};
use crate::postgres::{on_three_nodes, postgres};
use crate::preflight::{add_quota, assert_needs_quota, assert_refused, creates_pod, dry_run};
use crate::promotions::{fence, postgres_answer, redis_state};
use crate::report::{codes, finding};
use crate::running::Output;
use crate::scene::{Scene, steps_of};

const ROLE: &str = "kubectl-stateful-operate-volumes";

pub(crate) fn restrict(scene: &Scene) {
    for resource in [
        "nodes",
        "nodes/proxy",
        "persistentvolumes",
        "storageclasses",
        "volumeattachments",
        "csinodes",
    ] {
        for verb in ["get", "list", "patch", "delete"] {
            scene.forbid(&format!("{verb} {resource}"));
        }
    }
}

#[track_caller]
fn run(scene: &Scene, line: &str) -> Output {
    scene.run(&line.split(' ').collect::<Vec<_>>())
}

/// The steps of a plan that raise or lift a fence, each with the number of its volumes.
#[track_caller]
fn fences(scene: &Scene, line: &str) -> Vec<(bool, usize)> {
    let steps = steps_of(&scene.plan(&line.split(' ').collect::<Vec<_>>()));
    let mut found = Vec::new();
    for step in steps.as_array().unwrap() {
        let fence = &step["effect"]["fence"];
        if let Some(volumes) = fence["volumes"].as_array() {
            found.push((fence["fenced"] == true, volumes.len()));
        }
    }
    found
}

fn power_off_first_node(scene: &Scene) {
    scene.cluster(|cluster| {
        cluster.set_power("node-1", false);
        cluster.update_conditions("node-1");
    });
}

fn with_failed_primary() -> Scene {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[0]));
    scene
}

/// A healthy database whose promotions exchange volumes.
pub(crate) fn with_undeclared_roles() -> Scene {
    let scene = postgres();
    let annotations = json!({"kubectl-stateful.io/keeps-role": null});
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": annotations}}),
    );
    restrict(&scene);
    scene
}

/// redis-1 has replaced redis-0, which is not fenced yet.
fn after_failover() -> Scene {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    let selector = json!({"statefulset.kubernetes.io/pod-name": "redis-1"});
    scene.patch("services/redis-rw", json!({"spec": {"selector": selector}}));
    scene.exec(|_, call| match call.ordinal() {
        0 => fails("no response"),
        _ => prints(redis_state(call, &[1])),
    });
    scene
}

fn add_fence_finalizer(scene: &Scene, pod: &str) {
    scene.patch(pod, json!({"metadata": {"finalizers": [FENCE_FINALIZER]}}));
}

/// An administrator has fenced redis-0 by its volume, and its node is still off.
fn with_fenced_volume() -> Scene {
    let scene = after_failover();
    power_off_first_node(&scene);
    fence(&scene, "redis-0");
    scene.patch(
        "persistentvolumeclaims/data-redis-0",
        json!({"metadata": {"annotations": {FENCE_LABEL: "Lost on purpose"}}}),
    );
    scene.cluster(|cluster| cluster.remove("pods/redis-0"));
    scene
}

#[test]
fn the_check_passes_unless_something_in_the_namespace_is_unread() {
    let scene = postgres();
    restrict(&scene);
    for line in ["status --check", "status db --check"] {
        let output = run(&scene, line).expect_exit(0);
        assert!(output.contains("forbidden: list nodes"), "{output:?}");
    }
    for line in ["restart db", "scale-down db --by 1", "promote db --to 1"] {
        run(&scene, &format!("{line} --dry-run")).expect_exit(0);
    }

    scene.forbid("list services");
    run(&scene, "status db --check").expect_exit(8);
}

#[test]
fn commands_that_rebind_volumes_name_the_role() {
    let scene = with_undeclared_roles();
    for line in [
        "promote db --to 1",
        "migrate db-2",
        "rebuild db-2",
        "cleanup db",
    ] {
        let output = run(&scene, &format!("{line} --dry-run"));
        assert!(
            output.code != Some(0) && output.contains(ROLE),
            "{line}: {output:?}"
        );
    }

    let drain = run(&scene, "drain node-3 --dry-run").expect_exit(7);
    assert!(
        drain.contains("kubectl-stateful-operate-nodes") && !drain.contains(ROLE),
        "{drain:?}"
    );

    scene.exec(|_, call| postgres_answer(call, &[0]));
    let refused = run(&scene, "promote db --failover --dry-run").expect_exit(4);
    assert!(
        refused.contains(ROLE) && !refused.contains("stateful status"),
        "{refused:?}"
    );
    let status = run(&scene, "status db");
    assert!(
        status.contains(ROLE) && !status.contains("stateful promote"),
        "{status:?}"
    );
}

#[test]
#[ignore = "needs kubectl"]
fn status_announces_a_failover_that_would_be_refused() {
    let scene = with_undeclared_roles();
    run(&scene, "status db --check").expect_exit(0);
    let note = finding(&scene.status("db"), "failover-forbidden").to_string();
    assert!(note.contains(ROLE), "{note}");

    // Without the exchange, the owner needs no further role.
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": {"kubectl-stateful.io/keeps-role": "true"}}}),
    );
    assert!(!codes(&scene.status("db")).contains(&"failover-forbidden"));
}

#[test]
fn the_fence_is_a_finalizer_without_the_permission_to_patch_volumes() {
    const FAILOVER: &str = "promote db --failover";
    let scene = with_failed_primary();
    assert_eq!(fences(&scene, FAILOVER), [(true, 1), (false, 1)]);
    scene.forbid("patch persistentvolumes");
    assert_eq!(fences(&scene, FAILOVER), [(true, 0), (false, 0)]);
    restrict(&scene);
    assert_eq!(fences(&scene, FAILOVER), [(true, 0), (false, 0)]);

    power_off_first_node(&scene);
    assert_eq!(fences(&scene, FAILOVER), [(true, 0)]);
    let plan = run(&scene, "promote db --failover --dry-run");
    assert!(plan.contains("if anybody removes it"), "{plan:?}");
}

#[test]
fn a_stop_that_no_kubelet_confirms_must_be_confirmed_by_the_user() {
    const FAILOVER: &str = "promote db --failover --accept-loss any --yes";
    let assert_asks = |why: &str, change: fn(&Scene)| {
        let scene = with_failed_primary();
        restrict(&scene);
        change(&scene);
        let refused = run(&scene, FAILOVER).expect_exit(4);
        assert!(refused.contains(why), "{refused:?}");
        assert_eq!(
            fences(&scene, &format!("{FAILOVER} --allow node-off")),
            [(true, 0)]
        );
    };

    assert_asks("node/node-1 is NotReady", power_off_first_node);
    assert_asks("node/node-1 is NotReady", |scene| {
        terminate_unnoticed(scene, START);
    });
    assert_asks("without the confirmation of its kubelet", |scene| {
        terminate_unnoticed(scene, "2999-01-01T00:00:00Z");
    });
    assert_asks("the node on which db-0 last ran is unknown", |scene| {
        let status = json!({"phase": "Pending", "conditions": null, "containerStatuses": null});
        scene.patch("pods/db-0", json!({"status": status}));
    });
}

#[test]
fn the_fence_is_a_finalizer_if_a_policy_protects_the_volumes() {
    let scene = with_failed_primary();
    scene.deny(|request| request.method == "PATCH" && request.path.contains("/persistentvolumes/"));
    assert_eq!(
        fences(&scene, "promote db --failover"),
        [(true, 0), (false, 0)]
    );
    dry_run(&scene, &["promote", "db", "--failover"]).expect_exit(0);
}

#[test]
fn a_terminating_pod_is_not_force_deleted_if_its_successor_is_denied() {
    let scene = with_failed_primary();
    restrict(&scene);
    terminate_unnoticed(&scene, START);
    scene.deny(creates_pod);
    let line = "promote db --failover --accept-loss any --allow node-off --yes";
    let failover: Vec<&str> = line.split(' ').collect();
    assert_refused(&scene, &failover, &["create the next pod of db-0"]);
}

#[test]
#[ignore = "needs kubectl"]
fn a_rebuild_needs_a_larger_quota_only_if_the_room_of_the_keeper_is_not_enough() {
    const PVCS: &str = "persistentvolumeclaims";
    let scene = after_failover();
    add_fence_finalizer(&scene, "pods/redis-0");
    scene.patch(
        "pods/redis-0",
        json!({"metadata": {"deletionTimestamp": START}, "status": {"phase": "Failed"}}),
    );
    fence(&scene, "redis-0");
    let limit = scene.names(PVCS).len();
    add_quota(&scene, PVCS, limit - 1);

    let rebuild = [
        "rebuild",
        "redis-0",
        "--allow=split-brain,data-loss",
        "--yes",
    ];
    let refusal = dry_run(&scene, &rebuild).expect_exit(4);
    assert!(!refusal.contains("stateful cleanup"), "{refusal:?}");
    assert_needs_quota(&scene, &rebuild, PVCS, limit);
}

/// db-0 is terminating on a node that is off, and its conditions do not show that.
fn terminate_unnoticed(scene: &Scene, end_of_grace: &str) {
    scene.cluster(|cluster| cluster.set_power("node-1", false));
    scene.patch(
        "pods/db-0",
        json!({"metadata": {"deletionTimestamp": end_of_grace}}),
    );
}

#[test]
fn a_fenced_pod_rejoins_for_both_users_and_is_rebuilt_by_an_administrator() {
    const REJOIN: &str = "rebuild redis-0 --in-place";
    let scene = after_failover();
    add_fence_finalizer(&scene, "pods/redis-0");
    scene.patch(
        "pods/redis-0",
        json!({"metadata": {"deletionTimestamp": START}, "status": {"phase": "Failed"}}),
    );
    assert_eq!(fences(&scene, REJOIN), [(false, 0)]);
    assert_eq!(
        fences(&scene, "rebuild redis-0 --allow split-brain"),
        [(true, 1), (false, 0)]
    );

    restrict(&scene);
    assert_eq!(fences(&scene, REJOIN), [(false, 0)]);
    let status = run(&scene, "status redis");
    assert!(
        status.contains(REJOIN) && !status.contains("--force"),
        "{status:?}"
    );
}

#[test]
#[ignore = "needs kubectl"]
fn a_pod_that_was_fenced_in_vain_or_scaled_away_has_a_way_back() {
    let scene = postgres();
    restrict(&scene);
    add_fence_finalizer(&scene, "pods/db-0");
    scene.run_suggestion(finding(&scene.status("db"), "member-fenced"));
    run(&scene, "status db --check").expect_exit(0);

    add_fence_finalizer(&scene, "pods/db-2");
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 2}}));
    scene.run_suggestion(finding(&scene.status("db"), "member-fenced"));
    assert_eq!(scene.object("statefulsets/db")["spec"]["replicas"], 3);
}

#[test]
fn the_fence_of_an_administrator_is_no_lost_volume() {
    let scene = with_fenced_volume();
    restrict(&scene);
    let report = scene.status("redis");
    finding(&report, "member-fenced");
    assert!(!codes(&report).contains(&"pvc-lost"));
    let refused = run(&scene, "promote redis --to 1 --dry-run").expect_exit(4);
    assert!(
        refused.contains("fenced by its PVs") && refused.contains(ROLE),
        "{refused:?}"
    );
}

#[test]
fn status_suggests_the_rebuild_of_a_fenced_member_whose_volume_was_deleted() {
    const CLAIM: &str = "persistentvolumeclaims/data-redis-0";
    let scene = with_fenced_volume();
    let old = scene.object(CLAIM);
    let volume = format!(
        "persistentvolumes/{}",
        old["spec"]["volumeName"].as_str().unwrap()
    );
    scene.patch(&volume, json!({"metadata": {"finalizers": null}}));
    scene.cluster(|cluster| {
        cluster.remove(&volume);
        cluster.has_scheduler = true;
    });

    // `dead_ends` runs such a rebuild until the member has its new volume.
    assert_eq!(
        finding(&scene.status("redis"), "member-fenced")["options"][0]["command"],
        "kubectl stateful rebuild redis-0 -n shop"
    );
    dry_run(&scene, &["rebuild", "redis-0", "--yes"]).expect_exit(0);
}
