//! The account of the data: every command that ends a pod or deletes a volume passes it.

use serde_json::{Value, json};

use crate::exec::exits;
use crate::postgres::{on_three_nodes, postgres};
use crate::primary_volumes::{dry_run, patch_volume};
use crate::report::{codes, finding};
use crate::scene::{Scene, stateful_set};

const REFUSAL: &str = "app-0 would lose what is not on a PVC";

/// The commands that end the pod of a member with a PVC.
const COMMANDS: [&str; 6] = [
    "restart app",
    "restart app-0",
    "drain node-1",
    "drain node-1 --for-good",
    "migrate app-0",
    "debug app-0",
];

/// One member without an engine, with the volume `extra` at a path. `edit` gets the StatefulSet.
fn app(source: &Value, path: &str, edit: impl FnOnce(&mut Value)) -> Scene {
    let mut set = stateful_set("app", "example/app:1", 1);
    set["kind"] = json!("StatefulSet");
    set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!("local-path");
    let mut volume = source.clone();
    volume["name"] = json!("extra");
    let pod = &mut set["spec"]["template"]["spec"];
    pod["volumes"] = json!([volume]);
    let mounts = pod["containers"][0]["volumeMounts"].as_array_mut().unwrap();
    mounts.push(json!({"name": "extra", "mountPath": path}));
    edit(&mut set);

    on_three_nodes(&set.to_string())
}

fn beside_claim(path: &str) -> Scene {
    app(&json!({"emptyDir": {}}), path, |_| ())
}

fn remove_claim(set: &mut Value) {
    set["spec"]["volumeClaimTemplates"] = json!([]);
    let mounts = &mut set["spec"]["template"]["spec"]["containers"][0]["volumeMounts"];
    mounts.as_array_mut().unwrap().remove(0);
}

fn without_claim(path: &str) -> Scene {
    app(&json!({"emptyDir": {}}), path, remove_claim)
}

/// Sets what a look at the files of each container finds.
fn set_files(scene: &Scene, survey: &'static str) {
    scene.cluster(|cluster| cluster.survey = Some(survey));
}

#[test]
fn no_command_deletes_data_beside_a_pvc_without_the_word() {
    for (source, kind) in [
        (json!({"emptyDir": {}}), "emptyDir"),
        (json!({"ephemeral": {}}), "ephemeral volume"),
    ] {
        let scene = app(&source, "/store", |_| ());
        set_files(&scene, "none - /data\nwritten 2048 /store\nnone - /\nend\n");
        for command in COMMANDS {
            dry_run(
                &scene,
                command,
                4,
                &format!("{REFUSAL}: {kind} extra (2Mi)"),
            );
            let loss = format!("LOST with the pod: {kind} extra of app-0 (2Mi)");
            for format in ["", " -o json"] {
                let line = format!("{command} --allow data-loss{format}");
                let plan = dry_run(&scene, &line, 0, &loss);
                assert!(!plan.contains("every PVC is kept"), "{plan:?}");
            }
        }
    }
}

#[test]
fn a_drain_keeps_the_only_copy_in_an_empty_dir_until_its_loss_is_accepted() {
    let scene = without_claim("/prometheus");
    scene.cluster(|cluster| cluster.has_scheduler = true);
    set_files(&scene, "written 64 /prometheus\nnone - /\nend\n");
    let uid = || scene.object("pods/app-0")["metadata"]["uid"].clone();
    let before = uid();

    let refused = scene.run(&["drain", "node-1", "--yes"]).expect_exit(4);
    assert!(refused.contains(REFUSAL), "{refused:?}");
    assert_eq!(uid(), before);

    let accepted = ["drain", "node-1", "--yes", "--allow", "data-loss"];
    scene.run(&accepted).expect_exit(0);
    assert_ne!(uid(), before);
}

#[test]
fn an_only_member_that_rejects_the_login_keeps_the_data_beside_its_pvc() {
    let scene = Scene::new("db", "mariadb:10.11", 1);
    scene.exec(|_, _| exits(76, "ERROR 1045 (28000): Access denied for user 'root'"));
    dry_run(&scene, "restart db-0", 0, "every PVC is kept");

    for (survey, place) in [
        (
            "old - /data\ndatabase 4096 /var/lib/mysql\nnone - /\nend\n",
            "image volume /var/lib/mysql (4Mi)",
        ),
        (
            "none - /data\ndatabase 4096 /\nend\n",
            "container main (4Mi)",
        ),
        (
            "written - /data\nnone - /\nopen - /var/lib/mysql/ibdata1\nend\n",
            "container main (size unknown)",
        ),
    ] {
        set_files(&scene, survey);
        let refused = scene.run(&["restart", "db-0", "--yes"]).expect_exit(4);
        assert!(refused.contains(place), "{refused:?}");
    }

    // That its role is waived does not waive where its data is.
    set_files(&scene, "");
    scene.forbid("get nodes/proxy");
    dry_run(&scene, "restart db-0", 4, "(could not be read)");
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
fn scratch_space_needs_no_override() {
    let full = "written 2048 /store\nnone - /\nend\n";
    let empty_dir = json!({"emptyDir": {}});
    let edited = |edit: fn(&mut Value)| {
        app(&empty_dir, "/store", |set| {
            remove_claim(set);
            edit(set);
        })
    };
    let cases = [
        (without_claim("/store"), "none - /store\nnone - /\nend\n"),
        (without_claim("/tmp"), "written 2048 /tmp\nnone - /\nend\n"),
        (without_claim("/var/run/app"), ""),
        (
            beside_claim("/store"),
            "written - /data\nwritten 2048 /store\nnone - /\nend\n",
        ),
        (
            edited(|set| {
                let mounts = json!([{"name": "extra", "mountPath": "/out"}]);
                set["spec"]["template"]["spec"]["initContainers"] =
                    json!([{"name": "render", "image": "busybox", "volumeMounts": mounts}]);
            }),
            "old 2048 /store\nnone - /\nend\n",
        ),
        (
            edited(|set| {
                set["spec"]["template"]["spec"]["containers"][0]["image"] = json!("memcached:1");
            }),
            full,
        ),
        (
            edited(|set| {
                set["metadata"]["annotations"] = json!({"kubectl-stateful.io/scratch": "a, extra"});
            }),
            full,
        ),
    ];
    for (scene, survey) in cases {
        set_files(&scene, survey);
        scene.forbid("get nodes/proxy");
        for command in ["restart app", "drain node-1"] {
            let plan = dry_run(&scene, command, 0, "data");
            assert!(!plan.contains("extra"), "{plan:?}");
        }
    }
}

#[test]
fn without_a_shell_the_kubelet_measures_and_without_both_nothing_is_promised() {
    let scene = without_claim("/store");
    set_files(&scene, "");
    scene.cluster(|cluster| cluster.empty_dir_bytes = 3 << 20);
    dry_run(&scene, "restart app", 4, "emptyDir extra (3Mi)");
    scene.forbid("get nodes/proxy");
    dry_run(
        &scene,
        "restart app",
        4,
        "emptyDir extra (could not be read)",
    );

    let scene = beside_claim("/store");
    set_files(&scene, "");
    scene.forbid("get nodes/proxy");
    for command in ["restart app", "drain node-1"] {
        let unchecked = "deleted without a check: emptyDir extra of app-0 and files in container";
        dry_run(&scene, command, 0, unchecked);
    }
}

#[test]
fn a_directory_of_the_node_is_lost_only_if_the_member_may_leave_it() {
    let scene = app(&json!({"hostPath": {"path": "/srv"}}), "/store", |_| ());
    set_files(&scene, "written - /data\nold 8 /store\nnone - /\nend\n");
    for command in ["restart app", "drain node-1"] {
        dry_run(&scene, command, 0, "every PVC is kept");
    }
    for command in ["migrate app-0", "drain node-1 --for-good"] {
        dry_run(&scene, command, 4, "hostPath extra (8Ki)");
    }
}

#[test]
fn a_host_path_pv_that_nothing_pins_is_lost_unless_it_is_copied() {
    let scene = beside_claim("/tmp");
    set_files(&scene, "written - /data\nnone - /tmp\nnone - /\nend\n");
    let directory = json!({"local": null, "nodeAffinity": null, "hostPath": {"path": "/srv"}});
    patch_volume(&scene, "data-app-0", json!({"spec": directory}));
    finding(&scene.status("app"), "volume-unpinned");
    for command in ["restart app", "restart app-0", "drain node-1"] {
        dry_run(&scene, command, 4, "app-0 may get another node");
    }
    let copy = "migrate app-0 --storage-class local-path --size 2Gi";
    assert!(!dry_run(&scene, copy, 0, "copy").contains("LOST"));

    let selector = json!({"nodeSelector": {"kubernetes.io/hostname": "node-1"}});
    let template = json!({"spec": {"template": {"spec": selector}}});
    scene.patch("statefulsets/app", template);
    assert!(!codes(&scene.status("app")).contains(&"volume-unpinned"));
}

#[test]
fn a_pvc_that_another_pod_uses_is_not_deleted() {
    let scene = postgres();
    let command = "scale-down db --by 1 --delete-pvcs";
    dry_run(&scene, command, 0, "DELETED");

    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-db-2"}});
    let spec = json!({"nodeName": "node-3", "containers": [{"name": "main"}], "volumes": [volume]});
    scene.add("pods", json!({"metadata": {"name": "other"}, "spec": spec}));
    dry_run(&scene, command, 4, "pod/other also uses pvc/data-db-2");
}

#[test]
fn a_migration_without_members_copies_their_pvcs_and_claims_nothing_for_an_orphaned_pvc() {
    let scene = postgres();
    crate::restart::add_first_revision(&scene, "db");
    let mut class = scene.object("storageclasses/local-path");
    class["metadata"] = json!({"name": "fast"});
    scene.add("storageclasses", class);
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 0}}));

    let migrate = ["migrate", "db", "--storage-class", "fast", "--yes"];
    let shown = scene
        .run(&[&migrate[..4], &["--dry-run"]].concat())
        .expect_exit(0);
    for member in ["db-0", "db-1", "db-2"] {
        let action = format!("copy the volumes of {member}, which is stopped");
        assert!(shown.contains(&action), "{shown:?}");
    }
    assert_eq!(scene.changes(), [""; 0]);

    let fast = json!({"spec": {"storageClassName": "fast"}});
    scene.patch("persistentvolumeclaims/data-db-0", fast);
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 1}}));
    let done = scene.run(&migrate).expect_exit(0);
    let rest = "except pvc/data-db-1 and pvc/data-db-2";
    assert!(done.contains(rest), "{done:?}");
}

#[test]
fn no_command_starts_a_member_on_a_template_that_hides_its_data() {
    let scene = beside_claim("/store");
    set_files(&scene, "written - /data\nnone - /store\nnone - /\nend\n");
    let mut template = scene.object("statefulsets/app")["spec"]["template"].clone();
    template["spec"]["containers"][0]["volumeMounts"][0]["subPath"] = json!("v2");
    let spec = json!({"template": template, "updateStrategy": {"type": "OnDelete"}});
    scene.patch(
        "statefulsets/app",
        json!({"spec": spec, "status": {"updateRevision": "two"}}),
    );
    for command in [
        "rollout app",
        "restart app-0",
        "drain node-1",
        "migrate app-0",
    ] {
        dry_run(
            &scene,
            command,
            4,
            "the new template uses /v2 on pvc/data-app-0",
        );
    }
    let accepted = "rollout app --allow data-loss";
    dry_run(&scene, accepted, 0, "clients LOSE the data");
}
