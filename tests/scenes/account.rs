//! The account of the data: every command that ends a pod or deletes a volume passes it.

use serde_json::{Value, json};

use self::Expected::{Named, Refusal, Silence};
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
        set_files(&scene, "/store/file 2048");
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
    set_files(&scene, "/prometheus/wal/00000001 64 open");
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
            "/data/note 1 start\nvolume /var/lib/mysql\n/var/lib/mysql/ibdata1 4096",
            "image volume /var/lib/mysql (4Mi)",
        ),
        ("/var/lib/mysql/ibdata1 4096", "container main (4Mi)"),
        (
            "/data/backup 2048\n/var/lib/mysql/ibdata1 8 open",
            "container main (8Ki)",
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

/// What `restart` and `drain` do with a directory: its name and size in a refusal, in a plan, or in
/// neither.
#[derive(Clone, Copy, Debug)]
enum Expected {
    Silence,
    Named(&'static str),
    Refusal(&'static str),
}

#[track_caller]
fn assert_account(scene: &Scene, survey: &'static str, expected: Expected) {
    set_files(scene, survey);
    scene.forbid("get nodes/proxy");
    for command in ["restart app", "drain node-1"] {
        let shown = match expected {
            Silence => dry_run(scene, command, 0, "data"),
            Named(place) => {
                let named = format!("deleted as scratch space: {place}");
                dry_run(scene, command, 0, &named)
            }
            Refusal(place) => dry_run(scene, command, 4, &format!("{REFUSAL}: {place}")),
        };
        let says_more = shown.contains("extra") || shown.contains("files in container");
        assert!(!(matches!(expected, Silence) && says_more), "{shown:?}");
    }
}

#[test]
fn the_files_in_a_volume_decide_whether_a_plan_names_it_or_is_refused() {
    let (named, refusal) = (
        Named("emptyDir extra of app-0 (2Mi)"),
        Refusal("emptyDir extra (2Mi)"),
    );
    for (path, survey, expected) in [
        ("/store", "/data/file 2048", Silence),
        ("/store", "/store/file 1000", Silence),
        ("/store", "/store/server.log 8 open", Silence),
        ("/dev/shm", "/dev/shm/file 2048 open", Silence),
        ("/store", "/store/server.log 2048 open", named),
        ("/var/log/app", "/var/log/app/events 2048 open", named),
        ("/tmp", "/data/file 2048\n/tmp/file 2048", named),
        ("/tmp", "/data/file 2048\n/tmp/dump.rdb 2048", named),
        ("/tmp", "/data/server.log 2048\n/tmp/file 2048", refusal),
        ("/tmp", "/data/settings 1\n/tmp/file 2048", refusal),
        ("/tmp", "/data/file 2048\n/tmp/file 2048 open", refusal),
        ("/store", "/data/file 2048\n/store/file 2048", refusal),
        ("/logs", "/data/file 2048\n/logs/000003.log 2048", refusal),
        ("/store", "/store/file 8 open", Refusal("emptyDir extra (8")),
        ("/store", "/store/dump.rdb 8", Refusal("emptyDir extra (8")),
        (
            "/store",
            "/data/file 2048\n/store/file 8\nendless /store",
            Refusal("emptyDir extra (more than 8Ki)"),
        ),
        (
            "/tmp",
            "/data/file 2048\n/tmp/store/file 8\nserver /tmp/store",
            Refusal("emptyDir extra (8Ki)"),
        ),
    ] {
        assert_account(&beside_claim(path), survey, expected);
    }
}

#[test]
fn the_layer_and_the_volumes_of_the_image_are_judged_too() {
    let layer = Refusal("files in container main (2Mi)");
    for (survey, expected) in [
        ("/srv/file 1000", Silence),
        ("/bin/server 2048 start", Silence),
        ("/srv/file 2048", layer),
        ("/tmp/store/file 2048", layer),
        ("/data/file 2048\n/srv/file 2048 open", layer),
        (
            "/data/file 2048\n/srv/file 2048",
            Named("files in container main of app-0 (2Mi)"),
        ),
        (
            "volume /data/inner\n/data/inner/file 2048",
            Refusal("image volume /data/inner (2Mi)"),
        ),
        (
            "/data/file 2048\nvolume /srv\n/srv/file 2048",
            Refusal("image volume /srv (2Mi)"),
        ),
        ("volume /srv\n/srv/file 2048 start", Silence),
    ] {
        assert_account(&beside_claim("/store"), survey, expected);
    }
}

#[test]
fn a_volume_that_is_filled_again_is_named_and_a_declared_one_is_not() {
    let named = Named("emptyDir extra of app-0 (2Mi)");
    let edited = |edit: fn(&mut Value)| app(&json!({"emptyDir": {}}), "/store", edit);
    let with_init = edited(|set| {
        let mounts = json!([{"name": "extra", "mountPath": "/out"}]);
        set["spec"]["template"]["spec"]["initContainers"] =
            json!([{"name": "render", "image": "busybox", "volumeMounts": mounts}]);
    });
    assert_account(&with_init, "/store/file 2048 start", named);
    let both = "/store/file 2048 start\n/store/upload 2048";
    assert_account(&with_init, both, Refusal("emptyDir extra (4Mi)"));

    let cache = edited(|set| {
        set["spec"]["template"]["spec"]["containers"][0]["image"] = json!("memcached:1");
    });
    assert_account(&cache, "/store/file 2048 open", named);

    for entries in ["a, extra", "/store", "/store/thumbnails"] {
        let scene = beside_claim("/store");
        let annotations = json!({"kubectl-stateful.io/scratch": entries});
        let change = json!({"metadata": {"annotations": annotations}});
        scene.patch("statefulsets/app", change);
        assert_account(&scene, "/store/thumbnails/file 2048 open", Silence);
    }
}

/// Types the `kubectl annotate` of a refusal.
#[track_caller]
fn declare_as_printed(scene: &Scene, command: &str) {
    let refused = dry_run(scene, command, 4, "kubectl annotate").stderr;
    let from_command = &refused[refused.find("kubectl annotate").unwrap()..];
    let line = from_command.split('`').next().unwrap();
    scene.shell(line).expect_exit(0);
}

#[test]
#[ignore = "needs kubectl"]
fn the_annotation_of_a_refusal_keeps_the_earlier_entries_and_lets_the_job_run() {
    let scene = app(&json!({"emptyDir": {}}), "/store", |set| {
        set["metadata"]["annotations"] = json!({"kubectl-stateful.io/scratch": "earlier"});
    });
    let files = "/store/file 2048\n/srv/file 2048\nvolume /it's\n/it's/file 2048";
    set_files(&scene, files);
    declare_as_printed(&scene, "restart app");
    dry_run(&scene, "restart app", 0, "every PVC is kept");
    let annotations = &scene.object("statefulsets/app")["metadata"]["annotations"];
    let entries = &annotations["kubectl-stateful.io/scratch"];
    assert_eq!(entries, "earlier,extra,/,/it's");
}

#[test]
fn an_entry_with_control_characters_is_not_printed() {
    let scene = app(&json!({"emptyDir": {}}), "/store", |set| {
        set["metadata"]["annotations"] = json!({"kubectl-stateful.io/scratch": "a\u{1b}[2J"});
    });
    set_files(&scene, "/store/file 2048");
    let refused = dry_run(&scene, "restart app", 4, "list it in the annotation");
    assert!(!refused.stderr.contains('\u{1b}'), "{refused:?}");
}

#[test]
#[ignore = "needs kubectl"]
fn a_pdb_does_not_show_that_another_member_has_the_memory_of_one() {
    let scene = app(&json!({"emptyDir": {}}), "/store", |set| {
        remove_claim(set);
        set["spec"]["replicas"] = json!(3);
    });
    let spec = json!({"maxUnavailable": 1, "selector": {"matchLabels": {"app": "app"}}});
    let pdb = json!({"metadata": {"name": "app"}, "spec": spec});
    scene.add("poddisruptionbudgets", pdb);
    let commands = ["restart app", "restart app-0", "drain node-1"];
    for command in commands {
        dry_run(&scene, command, 4, "may have the only copy");
        let accepted = format!("{command} --allow unknown-role");
        dry_run(&scene, &accepted, 0, "all state in the memory of app-");
    }
    assert!(!scene.run(&["status", "app"]).contains("safe to stop: app"));

    declare_as_printed(&scene, "restart app");
    for command in commands {
        assert!(!dry_run(&scene, command, 0, "data").contains("memory"));
    }
}

#[test]
fn a_read_only_root_excuses_the_layer_and_nothing_else() {
    let scene = app(&json!({"emptyDir": {}}), "/store", |set| {
        set["spec"]["template"]["spec"]["containers"][0]["securityContext"] =
            json!({"readOnlyRootFilesystem": true});
    });
    set_files(&scene, "");
    scene.forbid("get nodes/proxy");
    let unchecked = "deleted without a check: emptyDir extra of app-0";
    assert!(!dry_run(&scene, "restart app", 0, unchecked).contains("container"));

    let in_image = "volume /srv\n/srv/file 2048";
    assert_account(&scene, in_image, Refusal("image volume /srv (2Mi)"));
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
    set_files(&scene, "/data/file 2048\n/store/file 2048 start");
    for command in ["restart app", "drain node-1"] {
        dry_run(&scene, command, 0, "every PVC is kept");
    }
    for command in ["migrate app-0", "drain node-1 --for-good"] {
        dry_run(&scene, command, 4, "hostPath extra (2Mi)");
    }
}

#[test]
fn a_host_path_pv_that_nothing_pins_is_lost_unless_it_is_copied() {
    let scene = beside_claim("/tmp");
    set_files(&scene, "/data/file 2048");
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
    set_files(&scene, "/data/file 2048");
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
