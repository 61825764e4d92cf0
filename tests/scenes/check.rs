//! `status --check`, and the commands that `status` leaves out.

use serde_json::{Value, json};

use crate::exec::prints;
use crate::fault::{Fault, When};
use crate::postgres::{on_three_nodes, postgres};
use crate::promotions::{postgres_answer, redis_state, set_not_ready};
use crate::report::finding;
use crate::scene::Scene;

#[test]
fn only_what_was_examined_and_is_well_passes() {
    let scene = postgres();
    scene.run(&["status", "--check"]).expect_exit(0);
    scene
        .run(&["status", "--check", "--no-probe"])
        .expect_exit(8);
    scene
        .run(&["status", "--check", "-l", "app=typo"])
        .expect_exit(8);
    scene.patch(
        "services/db-rw",
        json!({"spec": {"selector": {"statefulset.kubernetes.io/pod-name": "db-1"}}}),
    );
    assert!(
        scene
            .run(&["status", "--check"])
            .expect_exit(8)
            .contains("service/db-rw sends writes to db-1")
    );
}

#[test]
fn a_member_that_is_still_starting_fails_the_check() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    scene.add(
        "services",
        json!({"metadata": {"name": "q"}, "spec": {"clusterIP": "None", "selector": {"app": "q"}}}),
    );
    scene.run(&["status", "q", "--check"]).expect_exit(0);
    let now = "2999-01-01T00:00:00Z";
    let conditions = json!([{"type": "Ready", "status": "False", "lastTransitionTime": now}]);
    scene.patch(
        "pods/q-2",
        json!({"metadata": {"creationTimestamp": now}, "status": {"conditions": conditions}}),
    );
    let output = scene.run(&["status", "q", "--check"]).expect_exit(8);
    assert!(
        output.contains("check failed: statefulset/q in shop: 2/3 ready"),
        "{output:?}"
    );
}

/// Gives each volume a node affinity with this label, whose value depends on the ordinal.
fn pin_volumes(scene: &Scene, key: &str, value: impl Fn(usize) -> String) {
    for ordinal in 0..3 {
        let claim = scene.object(&format!("persistentvolumeclaims/data-db-{ordinal}"));
        let volume = claim["spec"]["volumeName"].clone();
        let term = json!({
            "matchExpressions": [{"key": key, "operator": "In", "values": [value(ordinal)]}],
        });
        let affinity =
            json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}});
        scene.patch(
            &format!("persistentvolumes/{}", volume.as_str().unwrap()),
            affinity,
        );
    }
}

#[test]
fn three_local_volumes_on_one_node_are_not_healthy_even_without_a_free_node() {
    let scene = postgres();
    pin_volumes(&scene, "kubernetes.io/hostname", |_| "node-1".to_owned());
    for node in ["nodes/node-2", "nodes/node-3"] {
        scene.patch(node, json!({"spec": {"unschedulable": true}}));
    }
    let output = scene.run(&["status", "db", "--check"]).expect_exit(8);
    assert!(
        output.contains("their volumes are pinned to that node") && !output.contains("healthy"),
        "{output:?}"
    );
}

#[test]
fn a_volume_that_only_one_node_can_use_is_local_whatever_the_label() {
    for (key, is_local) in [
        ("openebs.io/nodename", true),
        ("topology.topolvm.io/node", true),
        ("example.com/disk", true),
        ("example.com/zone", false),
    ] {
        let scene = postgres();
        scene.cluster(|cluster| cluster.make_node("node-4"));
        for node in 1..=4 {
            scene.patch(
                &format!("nodes/node-{node}"),
                json!({"metadata": {"labels": {key: format!("node-{node}")}}}),
            );
        }
        pin_volumes(&scene, key, |ordinal| format!("node-{}", ordinal + 1));
        assert_eq!(
            scene.run(&["status", "db"]).contains("pinned to nodes"),
            is_local,
            "{key}"
        );
        assert_eq!(
            scene
                .run(&["migrate", "db-2", "--dry-run"])
                .contains("copy data-db-2 to node-4"),
            is_local,
            "{key}"
        );

        if is_local {
            scene.cluster(|cluster| cluster.remove("nodes/node-3"));
            let report = scene.status("db");
            assert_eq!(
                (
                    &report["head"]["pinnedToNodes"],
                    report.to_string().contains("volume-node-gone")
                ),
                (&json!({"value": true}), true)
            );
        }
    }
}

/// The commands of this program in the findings of a report.
fn own_commands(report: &Value) -> Vec<&str> {
    let findings = report["findings"].as_array().unwrap().iter();
    let commands = findings.flat_map(|one| {
        one["options"]
            .as_array()
            .unwrap()
            .iter()
            .map(|option| &option["command"])
            .chain([&one["next"]])
    });
    commands
        .filter_map(Value::as_str)
        .filter(|command| command.starts_with("kubectl stateful"))
        .collect()
}

#[test]
fn an_unfinished_run_stops_dry_runs_and_suggestions_like_real_runs() {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[]));
    scene.run_with_fault(
        &["promote", "db", "--to", "1", "--yes"],
        3,
        Fault::Killed(When::BeforeChange),
    );
    for command in [
        &["promote", "db"][..],
        &["restart", "db"],
        &["rebuild", "db-2"],
        &["scale-down", "db", "--by", "1"],
    ] {
        scene
            .run(&[command, &["--dry-run"]].concat())
            .expect_exit(6);
    }
    set_not_ready(&scene, "node-3");
    scene.exec(|_, call| postgres_answer(call, &[2]));
    let report = scene.status("db");
    assert!(
        report
            .to_string()
            .contains("not before the unfinished run has ended"),
        "{report}"
    );
    assert!(
        own_commands(&report)
            .iter()
            .all(|one| one.contains(" undo ") || one.contains(" resume ")),
        "{report}"
    );
}

#[test]
fn a_dry_run_checks_the_permissions_of_the_real_run() {
    let scene = postgres();
    scene.forbid("create pods/eviction");
    assert!(
        scene
            .run(&["restart", "db-2", "--dry-run"])
            .expect_exit(7)
            .contains("create pods/eviction")
    );
}

#[test]
fn a_dead_member_is_not_rebuilt_or_started_while_a_replica_is_configured_for_it() {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.cluster(|cluster| cluster.make_node("node-4"));
    scene.exec(|_, call| match call.ordinal() {
        0 => crate::exec::fails("connection refused"),
        _ => prints(
            redis_state(call, &[1])
                .replace("host:redis-1", "host:redis-0")
                .replace("link_status:up", "link_status:down"),
        ),
    });
    let refused = scene
        .run(&[
            "rebuild",
            "redis-0",
            "--allow",
            "data-loss,split-brain",
            "--dry-run",
        ])
        .expect_exit(4);
    assert!(
        refused.contains("redis-0 has replicas: redis-2"),
        "{refused:?}"
    );
}

#[test]
fn a_diverged_member_is_found_however_its_finding_is_worded() {
    let scene = on_three_nodes(
        &include_str!("../cluster/workloads/postgres.yaml").replace("replicas: 3", "replicas: 12"),
    );
    let diverged = |ordinals: &'static [usize]| {
        scene.exec(move |_, call| {
            let recording = crate::recorded(&format!(
                "postgres/17/promote-db-{}.json",
                call.ordinal().min(1)
            ));
            let mut server: Value = serde_json::from_str(&recording).unwrap();
            if ordinals.contains(&call.ordinal()) {
                (
                    server["wal_receiver"],
                    server["recovery_timeline"],
                    server["checkpoint_timeline"],
                ) = (json!(null), json!(2), json!(2));
            }
            prints(server.to_string())
        });
        finding(&scene.status("db"), "timeline-diverged");
        |pod| {
            scene
                .run(&["rebuild", pod, "--allow", "split-brain", "--dry-run"])
                .expect_exit(0)
                .contains("stays only on its old volume")
        }
    };
    assert!(
        diverged(&[1, 2, 3, 4])("db-2"),
        "the finding has a range of names"
    );
    assert!(
        !diverged(&[10])("db-1"),
        "its name is the beginning of another one"
    );
}

#[test]
fn a_migration_without_a_shell_shows_the_default_image_or_the_given_one() {
    let scene = Scene::new("loki", "grafana/loki:3", 1);
    scene.cluster(|cluster| cluster.make_node("node-4"));
    scene.cluster(|cluster| cluster.survey = Some(""));
    let class = json!({"metadata": {"name": "fast"}, "volumeBindingMode": "WaitForFirstConsumer"});
    scene.add("storageclasses", class);
    let migrate = ["migrate", "loki-0", "--storage-class", "fast", "--dry-run"];
    let shown = scene.run(&migrate).expect_exit(0);
    assert!(
        shown.contains("use the image busybox:1.37.0@sha256:"),
        "{shown:?}"
    );
    let shown = scene
        .run(&[&migrate[..], &["--helper-image", "alpine"]].concat())
        .expect_exit(0);
    assert!(
        shown.contains("alpine") && !shown.contains("busybox"),
        "{shown:?}"
    );
}

#[test]
fn a_pipeline_passes_without_access_to_kubelets_and_reports_that() {
    let scene = postgres();
    scene.forbid("get nodes/proxy");
    let output = scene.run(&["status", "--check"]).expect_exit(0);
    assert!(
        output.contains("volume usage unknown (forbidden: get nodes/proxy)"),
        "{output:?}"
    );
    scene
        .run(&["status", "--check", "--no-usage"])
        .expect_exit(0);
    scene
        .run(&["status", "--wait", "--timeout", "5s"])
        .expect_exit(0);
}

#[test]
fn the_history_of_all_namespaces_is_listed() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    scene
        .run(&[
            "scale-up",
            "q",
            "--by",
            "1",
            "--yes",
            "--allow",
            "unknown-role",
        ])
        .expect_exit(0);
    let output = scene.shell("kubectl-stateful history -A").expect_exit(0);
    assert!(
        output.contains("statefulset/q in shop") && output.contains("scale-up"),
        "{output:?}"
    );
}
