//! Larger volumes, the recreation of a StatefulSet, CPU and memory, and snapshots.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::exec::fails;
use crate::fault::{Fault, When};
use crate::report::{codes, finding, suggestion};
use crate::restart::{add_first_revision, add_revision, change_image, replaced};
use crate::running::Output;
use crate::scene::{Scene, stateful_set};
use crate::sweep::for_each_change;

const RESIZE: [&str; 5] = ["resize", "q", "--size", "20Gi", "--yes"];
const SET: &str = "statefulsets/q";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Three members whose volumes grow in this way (`volumes.rs`). The template has a password.
pub(crate) fn expandable(mode: &str) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.add(
        "storageclasses",
        json!({
            "metadata": {"name": "disk"},
            "allowVolumeExpansion": true,
            "parameters": {"expansion": mode},
        }),
    );
    let mut set = stateful_set("q", "busybox:1.37", 3);
    set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!("disk");
    set["spec"]["updateStrategy"] =
        json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}});
    set["spec"]["persistentVolumeClaimRetentionPolicy"] =
        json!({"whenDeleted": "Delete", "whenScaled": "Retain"});
    let container = &mut set["spec"]["template"]["spec"]["containers"][0];
    container["env"] = json!([{"name": "PASSWORD", "value": "hunter2"}]);
    container["resources"] =
        json!({"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "2", "memory": "1Gi"}});
    let applied = |replicas| {
        let mut manifest = set.clone();
        manifest["spec"]["replicas"] = json!(replicas);
        json!({"metadata": {"annotations": {LAST_APPLIED: manifest.to_string()}}})
    };
    scene.add("statefulsets", set.clone());
    scene.patch(SET, applied(1));
    add_first_revision(&scene, "q");
    scene.patch(SET, applied(3));
    scene.patch(
        SET,
        json!({"metadata": {"managedFields": [{"manager": "helm", "operation": "Apply"}]}}),
    );
    scene
}

/// What a recreation must keep.
fn manifest(scene: &Scene) -> String {
    let (set, uid) = (scene.object(SET), |pod| {
        scene.object(&format!("pods/{pod}"))["metadata"]["uid"].clone()
    });
    let metadata =
        ["labels", "annotations", "managedFields"].map(|field| set["metadata"][field].clone());
    json!([metadata, set["spec"], uid("q-0"), uid("q-1"), uid("q-2")]).to_string()
}

fn requested(scene: &Scene) -> Vec<Value> {
    scene.cluster(|cluster| {
        cluster
            .all("persistentvolumeclaims")
            .iter()
            .map(|pvc| pvc["spec"]["resources"]["requests"]["storage"].clone())
            .collect()
    })
}

/// Resumes the latest run without a local copy of its journal, or repeats a command that has left
/// none.
pub(crate) fn resume_elsewhere(scene: &Scene, command: &[&str]) -> Output {
    let listed = scene.run(&["history", command[1]]).stdout;
    match listed
        .split_whitespace()
        .filter(|word| word.len() > 15 && word.starts_with("20"))
        .max()
    {
        Some(id) => scene.run(&["resume", command[1], "--yes", "--run", id]),
        None => scene.run(command),
    }
}

#[test]
fn a_resize_changes_only_the_sizes_and_keeps_the_history() {
    let scene = expandable("online");
    for replicas in [4, 3] {
        scene.patch(SET, json!({"spec": {"replicas": replicas}}));
    }
    let before = manifest(&scene);
    scene.run(&RESIZE).expect_exit(0);
    assert_eq!(
        (manifest(&scene), requested(&scene)),
        (before.replace("10Gi", "20Gi"), vec![json!("20Gi"); 4])
    );
    assert!(scene.changes()[0].contains("data-q-2"));
    assert!(scene.cluster(|cluster| {
        !json!(cluster.all("configmaps"))
            .to_string()
            .contains("hunter2")
    }));
    assert!(
        scene
            .run(&RESIZE)
            .expect_exit(0)
            .contains("nothing left to do")
    );
    assert!(
        scene
            .run(&["undo", "q", "--yes"])
            .expect_exit(4)
            .contains("was recreated")
    );
    scene
        .run(&["resize", "q", "--size", "30Gi", "--yes"])
        .expect_exit(0);
    assert_eq!(
        scene
            .run(&["history", "q"])
            .stdout
            .matches("expand volumes")
            .count(),
        2
    );
}

#[test]
fn a_resize_that_is_killed_at_any_change_is_completed_from_another_machine() {
    let baseline = expandable("online");
    baseline.run(&RESIZE).expect_exit(0);
    for_each_change(&baseline, |change| {
        for fault in [Fault::Killed(When::BeforeResponse), Fault::TimedOut] {
            let scene = expandable("online");
            let (first, _) = scene.try_with_fault(&RESIZE, change, fault);
            let other = scene.copy();
            let second = resume_elsewhere(&other, &RESIZE);
            assert_eq!(second.code, Some(0), "{change}: {first:?} {second:?}");
            assert_eq!(
                (manifest(&other), requested(&other)),
                (manifest(&baseline), requested(&baseline)),
                "{change}: {first:?} {second:?}"
            );
        }
    });
}

/// A resize that was killed between the deletion and the creation, and the StatefulSet before it.
fn without_controller() -> (Scene, Value) {
    let scene = expandable("online");
    let old = scene.object(SET);
    scene.kill_when(&RESIZE, |cluster| cluster.find(SET).is_none());
    (scene, old)
}

#[test]
fn every_command_names_resume_while_the_statefulset_is_deleted() {
    let (scene, _) = without_controller();
    for command in [
        &["status"][..],
        &["status", "q"],
        &["undo", "q", "--abandon", "--yes"],
        &["restart", "q"],
        &RESIZE,
    ] {
        let output = scene.run(command);
        assert!(
            output.contains("kubectl stateful resume q -n shop"),
            "{output:?}"
        );
    }
    scene.cluster(|cluster| cluster.remove("pods/q-1"));
    scene.run(&["resume", "--yes"]).expect_exit(0);
    assert_eq!(scene.names("pods").len(), 3);
}

#[test]
fn a_statefulset_that_gitops_has_created_first_is_not_overwritten() {
    let (scene, old) = without_controller();
    scene.add(
        "statefulsets",
        serde_json::from_str(&old.to_string().replace("10Gi", "20Gi")).unwrap(),
    );
    let changes = scene.changes();
    scene.run(&["resume", "q", "--yes"]).expect_exit(0);
    assert_eq!(scene.changes(), changes);
}

#[test]
fn a_statefulset_that_gitops_has_created_with_fewer_replicas_stops_the_run() {
    let (scene, mut old) = without_controller();
    old["spec"]["replicas"] = json!(1);
    scene.add(
        "statefulsets",
        serde_json::from_str(&old.to_string().replace("10Gi", "20Gi")).unwrap(),
    );
    assert!(
        scene
            .run(&["resume", "q", "--yes"])
            .expect_exit(5)
            .contains("from 3 to 1")
    );
    scene.patch(SET, json!({"spec": {"replicas": 3}}));
    scene.run(&["resume", "q", "--yes"]).expect_exit(0);
}

fn is_larger_statefulset(request: &crate::request::ApiRequest) -> bool {
    request.body["kind"] == "StatefulSet" && request.body.to_string().contains("20Gi")
}

#[test]
fn a_webhook_that_refuses_the_new_template_never_leaves_the_pods_without_a_controller() {
    let scene = expandable("online");
    scene.deny(is_larger_statefulset);
    assert!(scene.run(&RESIZE).expect_exit(4).contains("denied") && scene.changes().is_empty());

    let before = manifest(&scene);
    scene.deny(|request| is_larger_statefulset(request) && !request.is_dry_run());
    assert!(
        scene
            .run(&RESIZE)
            .expect_exit(5)
            .contains("has its old template again")
    );
    assert_eq!(manifest(&scene), before);
}

#[test]
fn a_changed_pod_template_keeps_on_delete() {
    let scene = expandable("online");
    scene.kill_when(&RESIZE, |cluster| {
        cluster
            .find(SET)
            .is_some_and(|set| set["spec"]["updateStrategy"]["type"] == "OnDelete")
    });
    change_image(&scene, "q", "mirror/busybox:1.37", "two");
    assert!(
        scene
            .run(&["resume", "q", "--yes"])
            .expect_exit(5)
            .contains("keeps OnDelete")
    );
    assert_eq!(
        scene.object(SET)["spec"]["updateStrategy"]["type"],
        "OnDelete"
    );
}

#[test]
fn a_statefulset_that_an_autoscaler_has_changed_is_planned_again() {
    let scene = expandable("online");
    let retains = |cluster: &Cluster| {
        cluster.find(SET).unwrap()["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"]
            == "Retain"
    };
    scene.kill_when(&RESIZE, retains);
    scene.patch(SET, json!({"spec": {"replicas": 4}}));
    assert!(
        scene
            .run(&["resume", "q", "--yes"])
            .expect_exit(5)
            .contains("all steps were undone")
    );
    assert!(scene.cluster(|cluster| !retains(cluster)));
    scene.run(&["resume", "q", "--yes"]).expect_exit(0);
    assert_eq!(
        (scene.names("pods").len(), requested(&scene)),
        (4, vec![json!("20Gi"); 4])
    );
}

#[test]
fn a_forged_journal_cannot_scale_down_through_a_recreation() {
    let scene = without_controller().0.copy();
    let journal = format!("configmaps/{}", scene.names("configmaps").pop().unwrap());
    let plan = scene.object(&journal)["data"]["plan"]
        .as_str()
        .unwrap()
        .replace(r#""replicas":3"#, r#""replicas":0"#);
    scene.patch(&journal, json!({"data": {"plan": plan}}));
    assert!(
        resume_elsewhere(&scene, &RESIZE).contains("does not match the orphaned pods")
            && scene.changes().is_empty()
    );
}

#[test]
fn members_restart_only_if_the_driver_needs_it_and_that_is_safe() {
    let scene = expandable("mount");
    assert!(
        scene
            .run(&RESIZE)
            .expect_exit(5)
            .contains("--allow unknown-role")
            && replaced(&scene).is_empty()
    );
    scene
        .run(&["resume", "q", "--yes", "--allow", "unknown-role"])
        .expect_exit(0);
    assert_eq!(replaced(&scene), ["q-2", "q-1", "q-0"]);
    let again = scene
        .run(&[
            "resize",
            "q",
            "--size",
            "30Gi",
            "--yes",
            "--allow",
            "unknown-role",
        ])
        .expect_exit(0);
    assert!(
        again.contains("have not grown while they are mounted") && replaced(&scene).len() == 6,
        "{again:?}"
    );
}

#[test]
fn a_size_that_the_driver_refuses_reaches_only_one_pvc_and_blocks_nothing() {
    let scene = expandable("never");
    assert!(scene.run(&RESIZE).expect_exit(5).contains("out of range"));
    assert_eq!(requested(&scene), ["10Gi", "10Gi", "20Gi"]);
    let report = scene.status("q");
    assert!(
        finding(&report, "resize-pending")["why"]
            .to_string()
            .contains("impossible")
            && !codes(&report).contains(&"unfinished-run")
    );
    assert!(scene.run(&RESIZE).expect_exit(4).contains("has failed"));
    scene.plan(&["resize", "q", "--size", "15Gi"]);
}

#[test]
fn each_refusal_names_the_way_out() {
    let refuses = |change: &dyn Fn(&Scene), way_out: &str| {
        let scene = expandable("online");
        scene.exec(|_, _| fails("no such program"));
        change(&scene);
        let output = scene.run(&RESIZE).expect_exit(4);
        assert!(
            output.contains(way_out) && scene.changes().is_empty(),
            "{output:?}"
        );
    };
    let request = |scene: &Scene, size| {
        scene.patch(
            "persistentvolumeclaims/data-q-0",
            json!({"spec": {"resources": {"requests": {"storage": size}}}}),
        );
    };
    refuses(
        &|scene| {
            scene.patch(
                "storageclasses/disk",
                json!({"allowVolumeExpansion": false}),
            );
        },
        "migrate q --size 20Gi",
    );
    refuses(&|scene| request(scene, "30Gi"), "cannot shrink");
    let is_growing = |scene: &Scene| {
        scene.patch("storageclasses/disk", json!({"parameters": null}));
        request(scene, "15Gi");
    };
    refuses(&is_growing, "finish it with --size 15Gi");
    let quota = json!({"hard": {"requests.storage": "59Gi"}, "used": {"requests.storage": "30Gi"}});
    refuses(
        &|scene| {
            scene.add(
                "resourcequotas",
                json!({"metadata": {"name": "disks"}, "status": quota}),
            );
        },
        "requests.storage 60Gi (limit 59Gi)",
    );
    refuses(
        &|scene| change_image(scene, "q", "busybox:1.38", "two"),
        "finish the rollout first",
    );
    let deletes =
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}});
    refuses(
        &|scene| scene.patch(SET, deletes.clone()),
        "suspend all tools",
    );
    let agent =
        json!({"metadata": {"name": "agent"}, "spec": {"selector": {"matchLabels": {"app": "q"}}}});
    refuses(
        &|scene| scene.add("daemonsets", agent.clone()),
        "daemonset/agent",
    );
    let label = |scene: &Scene, labels| scene.patch(SET, json!({"metadata": {"labels": labels}}));
    refuses(
        &|scene| label(scene, json!({"application": "spilo", "cluster-name": "q"})),
        "spec.volume of postgresql/q",
    );
    refuses(
        &|scene| label(scene, json!({"argocd.argoproj.io/instance": "shop"})),
        "--allow revert",
    );
}

#[test]
#[ignore = "needs kubectl"]
fn status_suggests_the_resize_for_a_full_volume_and_a_small_template() {
    let scene = expandable("online");
    scene.cluster(|cluster| cluster.used_bytes = 9 << 30);
    let report = scene.status("q");
    assert!(!codes(&report).contains(&"template-smaller"));
    scene
        .shell(&format!(
            "{} --only-pvcs --yes",
            suggestion(finding(&report, "volume-full"))
        ))
        .expect_exit(0);
    scene
        .shell(&format!(
            "{} --yes",
            suggestion(finding(&scene.status("q"), "template-smaller"))
        ))
        .expect_exit(0);
    assert!(
        !codes(&scene.status("q"))
            .iter()
            .any(|code| ["template-smaller", "volume-full"].contains(code))
    );
}

#[test]
fn under_the_prometheus_operator_only_the_pvcs_grow() {
    let scene = expandable("online");
    let owner = json!({
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "Prometheus",
        "name": "k8s",
        "uid": "o",
        "controller": true,
    });
    scene.patch(SET, json!({"metadata": {"ownerReferences": [owner]}}));
    let before = manifest(&scene);
    let output = scene.run(&RESIZE).expect_exit(0);
    assert_eq!(requested(&scene), ["20Gi"; 3]);
    assert_eq!(manifest(&scene), before);
    assert!(output.contains("do not change spec.storage of prometheus/k8s yet"));

    let advice = || finding(&scene.status("q"), "template-smaller").to_string();
    assert!(advice().contains("whenDeleted there to Retain"));
    let policy = json!({"whenDeleted": "Retain"});
    scene.patch(
        SET,
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": policy}}),
    );
    assert!(advice().contains("set 20Gi in spec.storage of prometheus/k8s"));
}

/// Containers that do not run, so that no kubelet has to report their size, and the revision with
/// 2Gi of memory.
pub(crate) fn with_larger_revision() -> Scene {
    let scene = expandable("online");
    let set = scene.object(SET);
    add_revision(
        &scene,
        &set,
        "two",
        &serde_json::from_str(&set["spec"]["template"].to_string().replace("1Gi", "2Gi")).unwrap(),
    );
    for pod in scene.names("pods") {
        scene.patch(
            &format!("pods/{pod}"),
            json!({"status": {"containerStatuses": null}}),
        );
    }
    scene
}

const MEMORY: [&str; 5] = ["resize", "q", "--memory", "2Gi", "--yes"];

#[test]
fn a_resize_in_place_that_is_killed_at_any_change_is_resumed_or_undone() {
    let state = |scene: &Scene| {
        let pod = |pod: &Value| json!([pod["spec"]["containers"], pod["metadata"]["labels"]]);
        (
            manifest(scene),
            scene.cluster(|cluster| cluster.all("pods").into_iter().map(pod).collect::<Vec<_>>()),
        )
    };
    let baseline = with_larger_revision();
    let before = state(&baseline);
    baseline.run(&MEMORY).expect_exit(0);
    assert_eq!(
        json!(state(&baseline).1).to_string(),
        json!(before.1)
            .to_string()
            .replace("1Gi", "2Gi")
            .replace("one", "two")
    );
    for_each_change(&baseline, |change| {
        let scene = with_larger_revision();
        let (first, _) = scene.try_with_fault(&MEMORY, change, Fault::Killed(When::BeforeResponse));
        let other = scene.copy();
        let (resumed, undone) = (
            resume_elsewhere(&other, &MEMORY),
            scene.run(&["undo", "q", "--yes"]),
        );
        assert_eq!(
            state(&other),
            state(&baseline),
            "{change}: {first:?} {resumed:?}"
        );
        assert_eq!(state(&scene), before, "{change}: {first:?} {undone:?}");
    });
}

#[test]
fn a_resize_in_place_refuses_what_could_restart_or_kill_a_server() {
    let scene = expandable("online");
    assert!(
        scene
            .run(&["resize", "q", "--memory", "512Mi"])
            .expect_exit(4)
            .contains("--allow crash")
    );
    assert!(
        scene
            .run(&["resize", "q", "--cpu", "3"])
            .expect_exit(4)
            .contains("--cpu REQUEST:LIMIT")
    );
    let mut containers = scene.object("pods/q-0")["spec"]["containers"].clone();
    containers[0]["resizePolicy"] =
        json!([{"resourceName": "memory", "restartPolicy": "RestartContainer"}]);
    scene.patch("pods/q-0", json!({"spec": {"containers": containers}}));
    assert!(scene.run(&MEMORY).expect_exit(4).contains("resizePolicy"));
}

pub(crate) fn add_snapshot_class(scene: &Scene) {
    scene.add(
        "volumesnapshotclasses",
        json!({"metadata": {"name": "disk"}, "driver": crate::volumes::DRIVER}),
    );
}

#[test]
fn nothing_changes_before_all_snapshots_are_ready() {
    for command in [RESIZE, MEMORY] {
        let (scene, command) = (
            with_larger_revision(),
            [&command[..], &["--snapshot"]].concat(),
        );
        assert!(
            scene
                .run(&command)
                .expect_exit(4)
                .contains("no default VolumeSnapshotClass")
        );
        add_snapshot_class(&scene);
        let running = scene.start(&command);
        running.wait_for_text("is not ready");
        for name in scene.names("volumesnapshots") {
            assert_eq!(scene.changes().len(), 3);
            scene.patch(
                &format!("volumesnapshots/{name}"),
                json!({"status": {"readyToUse": true}}),
            );
        }
        assert!(
            running
                .wait()
                .expect_exit(0)
                .contains("return to the snapshots")
                && scene.changes().len() > 3
        );
    }
}

#[test]
fn a_resize_continues_after_its_resumed_snapshots() {
    let scene = with_larger_revision();
    add_snapshot_class(&scene);
    let running = scene.start(&[&RESIZE[..], &["--snapshot"]].concat());
    running.wait_for_text("is not ready");
    running.interrupt().expect_exit(130);
    for name in scene.names("volumesnapshots") {
        scene.patch(
            &format!("volumesnapshots/{name}"),
            json!({"status": {"readyToUse": true}}),
        );
    }
    assert!(
        scene
            .run(&["resume", "q", "--yes"])
            .expect_exit(0)
            .contains("the PVCs and their template have 20Gi")
    );
}

#[test]
fn a_change_that_is_interrupted_during_its_snapshots_is_resumed_as_a_whole() {
    let scene = with_larger_revision();
    add_snapshot_class(&scene);
    let running = scene.start(&[
        "scale-down",
        "q",
        "--by",
        "1",
        "--allow",
        "data-loss",
        "--yes",
        "--snapshot",
    ]);
    running.wait_for_text("is not ready");
    running.interrupt().expect_exit(130);
    for name in scene.names("volumesnapshots") {
        scene.patch(
            &format!("volumesnapshots/{name}"),
            json!({"status": {"readyToUse": true}}),
        );
    }
    assert!(
        scene
            .run(&["resume", "q", "--yes"])
            .expect_exit(0)
            .contains("scale-down 3 -> 2 done")
    );
}
