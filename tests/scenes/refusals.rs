//! Refusals of `scale-down`: exit code 4, a reason, and no change.

use serde_json::{Value, json};

use crate::exec::{Answer, Call, fails, prints, sections};
use crate::recorded;
use crate::scene::Scene;

const TO_TWO: [&str; 4] = ["scale-down", "db", "--replicas", "2"];

/// Asserts that a change is refused with these texts, also with `--yes`.
#[track_caller]
fn assert_refused(scene: &Scene, args: &[&str], texts: &[&str]) {
    for more in [["--dry-run"], ["--yes"]] {
        let output = scene.run(&[args, &more].concat()).expect_exit(4);
        for expected in texts {
            assert!(
                output.contains(expected),
                "\"{expected}\" is missing:\n{}",
                output.stderr
            );
        }
    }
    assert_eq!(scene.changes(), [] as [String; 0]);
}

/// Three members of an unknown engine.
fn generic_scene() -> Scene {
    Scene::new("db", "busybox:1.37", 3)
}

/// Asserts that the removal of one of three such members is refused after a change.
#[track_caller]
fn assert_refused_after(object: &str, merge: Value, texts: &[&str]) {
    let scene = generic_scene();
    scene.patch(object, merge);
    assert_refused(
        &scene,
        &[&TO_TWO[..], &["--allow", "data-loss"]].concat(),
        texts,
    );
}

#[test]
fn scale_down_does_not_promise_to_keep_a_terminating_pvc() {
    let deleted = json!({"metadata": {
        "deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["kubernetes.io/pvc-protection"],
    }});
    assert_refused_after(
        "persistentvolumeclaims/data-db-2",
        deleted,
        &["pvc/data-db-2 is terminating"],
    );
}

#[test]
fn scaling_to_zero_is_refused_if_the_data_is_on_no_pvc() {
    let scene = crate::postgres::postgres();
    let mount = json!({"name": "scratch", "mountPath": "/var/lib/postgresql/data"});
    let container = json!({"name": "postgres", "image": "postgres:17", "volumeMounts": [mount]});
    let pod = json!({
        "spec": {"containers": [container], "volumes": [{"name": "scratch", "emptyDir": {}}]},
    });
    scene.patch("statefulsets/db", json!({"spec": {"template": pod}}));
    let to_zero = [
        "scale-down",
        "db",
        "--replicas",
        "0",
        "--to-zero",
        "--allow",
        "redundancy",
    ];
    assert_refused(&scene, &to_zero, &["outside of PVCs", "--allow data-loss"]);
}

#[test]
fn promotions_and_migrations_are_refused_with_yes_as_well() {
    let scene = crate::postgres::postgres();
    assert_refused(
        &scene,
        &["promote", "db", "--expected-primary", "1"],
        &["db-0 is the primary"],
    );
    assert_refused(&scene, &["promote", "db", "--failover"], &["db-0"]);
    assert_refused(
        &scene,
        &["migrate", "db-2", "--to", "nowhere"],
        &["node/nowhere does not exist"],
    );
}

#[test]
fn removal_from_an_unknown_engine() {
    assert_refused(
        &generic_scene(),
        &TO_TWO,
        &["override with --allow data-loss"],
    );
}

#[test]
fn zero_replicas_without_to_zero() {
    let args = [
        "scale-down",
        "db",
        "--replicas",
        "0",
        "--allow",
        "data-loss",
    ];
    assert_refused(&generic_scene(), &args, &["--to-zero"]);
}

#[test]
fn unexpected_current_replicas() {
    assert_refused(
        &generic_scene(),
        &[&TO_TWO[..], &["--current-replicas", "4"]].concat(),
        &["3 replicas, not 4"],
    );
}

#[test]
fn no_terminal_to_confirm_on() {
    let scene = generic_scene();
    let output = scene
        .run(&[&TO_TWO[..], &["--allow", "data-loss"]].concat())
        .expect_exit(4);
    assert!(
        output.contains("--yes") && scene.changes().is_empty(),
        "{output:?}"
    );
}

#[test]
fn pvcs_deleted_on_scale_down() {
    let deletes =
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}});
    assert_refused_after(
        "statefulsets/db",
        deletes,
        &["whenScaled is Delete", "--delete-pvcs"],
    );
}

#[test]
fn terminating_statefulset() {
    let scene = generic_scene();
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"finalizers": ["example.com/backup"]}}),
    );
    scene.cluster(|cluster| cluster.remove("statefulsets/db"));
    assert_refused(
        &scene,
        &[&TO_TWO[..], &["--allow", "data-loss"]].concat(),
        &["being deleted"],
    );
}

#[test]
fn statefulset_managed_by_an_operator() {
    let owner = json!({
        "apiVersion": "crdb.cockroachlabs.com/v1alpha1",
        "kind": "CrdbCluster",
        "name": "ledger",
        "uid": "u",
        "controller": true,
    });
    let managed = json!({"metadata": {"ownerReferences": [owner]}});
    assert_refused_after(
        "statefulsets/db",
        managed,
        &["managed by CockroachDB operator", "crdbcluster/ledger"],
    );
}

#[test]
fn statefulset_managed_by_argo_cd() {
    let tracked = json!({
        "metadata": {
            "annotations": {"argocd.argoproj.io/tracking-id": "shop:apps/StatefulSet:shop/db"},
        },
    });
    assert_refused_after(
        "statefulsets/db",
        tracked,
        &["managed by Argo CD", "--allow revert"],
    );
}

#[test]
fn statefulset_scaled_by_an_autoscaler() {
    let scene = generic_scene();
    let target = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db"});
    let spec = json!({"scaleTargetRef": target, "minReplicas": 1, "maxReplicas": 5});
    scene.add(
        "horizontalpodautoscalers",
        json!({"metadata": {"name": "db"}, "spec": spec}),
    );
    assert_refused(
        &scene,
        &[&TO_TWO[..], &["--allow", "data-loss"]].concat(),
        &[
            "an autoscaler would scale the StatefulSet",
            "--allow revert",
        ],
    );
}

#[test]
fn pdb_that_requires_more_members() {
    let scene = generic_scene();
    let spec = json!({"minAvailable": 3, "selector": {"matchLabels": {"app": "db"}}});
    scene.add(
        "poddisruptionbudgets",
        json!({"metadata": {"name": "db"}, "spec": spec}),
    );
    let requires = "pdb/db requires at least 3 healthy (minAvailable)";
    assert_refused(
        &scene,
        &[&TO_TWO[..], &["--allow", "data-loss"]].concat(),
        &[requires],
    );
}

#[test]
fn unfinished_rollout() {
    assert_refused_after(
        "statefulsets/db",
        json!({"status": {"updateRevision": "two"}}),
        &["rollout", "all pods must have the same revision"],
    );
    let partition = json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": 1}}}});
    assert_refused_after("statefulsets/db", partition, &["partition 1 is set"]);
}

#[test]
fn remaining_member_that_is_not_ready() {
    let unready = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    assert_refused_after("pods/db-0", unready, &["db-0 is not ready"]);
}

#[test]
fn another_terminating_member() {
    let scene = Scene::new("db", "busybox:1.37", 4);
    scene.patch(
        "pods/db-3",
        json!({"metadata": {"finalizers": ["example.com/backup"]}}),
    );
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 3}}));
    assert_refused(
        &scene,
        &[&TO_TWO[..], &["--allow", "data-loss"]].concat(),
        &["db-3"],
    );
}

#[test]
fn missing_read_permission() {
    for resource in ["pods", "persistentvolumeclaims"] {
        let scene = generic_scene();
        let permission = format!("list {resource}");
        scene.forbid(&permission);
        assert_refused(
            &scene,
            &[&TO_TWO[..], &["--allow", "data-loss"]].concat(),
            &[&permission],
        );
    }
}

#[test]
fn object_that_cannot_be_decoded() {
    let texts = ["pods are unknown", "invalid object"];
    assert_refused_after(
        "pods/db-0",
        json!({"status": {"containerStatuses": "none"}}),
        &texts,
    );
    let texts = ["PVCs are unknown", "invalid object"];
    assert_refused_after(
        "persistentvolumeclaims/data-db-0",
        json!({"spec": {"accessModes": "all"}}),
        &texts,
    );
}

/// Returns the recorded output of the PostgreSQL probe on a pod.
fn postgres(call: &Call, recording: &str) -> Option<Answer> {
    match call.args()[..] {
        [_] => prints(recorded(&format!(
            "postgres/15/{recording}-{}.json",
            call.pod
        ))),
        _ => None,
    }
}

/// Three members of PostgreSQL: db-0 is the primary.
fn postgres_scene(exec: impl Fn(&Call) -> Option<Answer> + Send + 'static) -> Scene {
    let scene = Scene::new("db", "postgres:15", 3);
    scene.exec(move |_, call| exec(call));
    scene
}

#[test]
fn removal_of_the_last_replica() {
    let scene = postgres_scene(|call| postgres(call, "healthy"));
    assert_refused(
        &scene,
        &["scale-down", "db", "--replicas", "1"],
        &["--allow redundancy"],
    );
}

#[test]
fn lagging_remaining_replica() {
    // Replay is paused on the remaining replica.
    let scene = postgres_scene(|call| {
        let other = |name: &str| {
            name.replace("db-1", "db-x")
                .replace("db-2", "db-1")
                .replace("db-x", "db-2")
        };
        let recording = recorded(&format!("postgres/15/paused-{}.json", other(&call.pod)));
        prints(
            other(&recording)
                .replace("db_1", "db_x")
                .replace("db_2", "db_1")
                .replace("db_x", "db_2"),
        )
    });
    assert_refused(
        &scene,
        &[&TO_TWO[..], &["--max-lag", "1KiB"]].concat(),
        &["--allow redundancy"],
    );
}

#[test]
fn required_synchronous_standby() {
    let scene = postgres_scene(|call| {
        postgres(
            call,
            if call.pod == "db-0" {
                "sync-first"
            } else {
                "healthy"
            },
        )
    });
    assert_refused(
        &scene,
        &[
            "scale-down",
            "db",
            "--replicas",
            "1",
            "--allow",
            "redundancy",
        ],
        &["commits wait for"],
    );
}

#[test]
fn two_primaries() {
    assert_refused(
        &postgres_scene(|call| postgres(call, "split")),
        &TO_TWO,
        &["db-0 and db-1"],
    );
}

#[test]
fn removal_of_the_primary() {
    let scene = postgres_scene(|call| {
        let other = |name: &str| {
            name.replace("db-0", "db-x")
                .replace("db-2", "db-0")
                .replace("db-x", "db-2")
        };
        let recording = recorded(&format!("postgres/15/healthy-{}.json", other(&call.pod)));
        prints(other(&recording))
    });
    assert_refused(
        &scene,
        &TO_TWO,
        &["db-2 is the primary", "a switchover is not possible"],
    );
}

#[test]
fn unresponsive_primary() {
    let scene = postgres_scene(|call| match call.pod.as_str() {
        "db-0" => fails("psql: error: connection refused"),
        _ => postgres(call, "healthy"),
    });
    assert_refused(&scene, &TO_TWO, &["db-0", "connection refused"]);
}

#[test]
fn no_primary() {
    let scene = postgres_scene(|call| {
        prints(recorded("postgres/15/disconnected-db-1.json").replace("db-1", &call.pod))
    });
    assert_refused(&scene, &TO_TWO, &["no member is known to be the primary"]);
}

#[test]
fn standby_of_an_external_primary() {
    let scene = postgres_scene(|call| {
        prints(recorded("postgres/15/gone-db-1.json").replace("db-1", &call.pod))
    });
    assert_refused(
        &scene,
        &TO_TWO,
        &["where its replication slot cannot be dropped"],
    );
}

/// CockroachDB, whose plans were never run on a real cluster. The example output has three nodes;
/// the fourth is a copy of the third.
fn unverified_scene() -> Scene {
    let scene = Scene::in_namespace("bank");
    scene.add_stateful_set("ledger-crdb", "cockroachdb/cockroach:v24.1.8", 4);
    let three = recorded("cockroachdb/documented/node-status-all-csv-healthy.txt");
    let third = three.lines().last().unwrap();
    let fourth = third
        .replace("ledger-crdb-2", "ledger-crdb-3")
        .replacen('3', "4", 1);
    let nodes = format!("{}\n{fourth}", three.trim_end());
    scene.exec(move |_, _| prints(sections([("nodes", nodes.as_str())])));
    scene
}

#[test]
fn untested_engine_without_unverified() {
    assert_refused(
        &unverified_scene(),
        &["scale-down", "ledger-crdb", "--replicas", "3"],
        &["--unverified"],
    );
}

#[test]
fn remaining_volumes_without_space() {
    let scene = unverified_scene();
    scene.cluster(|cluster| cluster.used_bytes = 10 << 30);
    assert_refused(
        &scene,
        &[
            "scale-down",
            "ledger-crdb",
            "--replicas",
            "3",
            "--unverified",
        ],
        &["--allow crash"],
    );
}

#[test]
fn no_override_is_offered_while_another_obstacle_has_no_fix() {
    let scene = generic_scene();
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"finalizers": ["example.com/backup"]}}),
    );
    scene.cluster(|cluster| cluster.remove("statefulsets/db"));
    let output = scene.run(&TO_TWO).expect_exit(4);
    assert!(
        output.stderr.matches("  reason  ").count() > 1,
        "{output:?}"
    );
    assert!(!output.contains("--allow"), "{output:?}");
}

#[test]
fn an_untested_engine_is_named_with_the_other_obstacles() {
    let scene = unverified_scene();
    scene.cluster(|cluster| cluster.used_bytes = 10 << 30);
    assert_refused(
        &scene,
        &["scale-down", "ledger-crdb", "--replicas", "3"],
        &["--allow crash", "--unverified"],
    );
}

#[test]
fn a_promotion_names_the_obstacles_of_its_candidate_with_those_of_the_database() {
    let scene = crate::postgres::postgres();
    scene.patch(
        "statefulsets/db",
        json!({"status": {"updateRevision": "two"}}),
    );
    let unready = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    scene.patch("pods/db-1", unready);
    assert_refused(
        &scene,
        &["promote", "db", "--to", "1"],
        &["a rollout is", "db-1 is not ready"],
    );
}
