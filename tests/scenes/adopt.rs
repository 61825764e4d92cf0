//! `adopt`: which volume a member has afterwards, and what becomes of the other one.

use kubectl_stateful::model::{FENCE_LABEL, RETAINED_LABEL, retained_for};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::controllers::{name_of, pvcs_of};
use crate::exec::{exits, fails};
use crate::fault::{Fault, When};
use crate::postgres::{answer_probes, postgres};
use crate::report::finding;
use crate::running::Output;
use crate::scene::{Scene, stateful_set};
use crate::scheduler::local_volume;
use crate::sweep::for_each_change;

/// The annotation of a PV with the lines that an inspection reports, instead of [`USUAL`].
const FILES: &str = "scenes/files";
const USUAL: &str = "data /pgdata postgres 17 999 40960 1767225600 -";
const UNKNOWN: &str = "data / files unknown 999 40960 1767225600 -";
const MOVED: &str = "data /data postgres 17 999 921600 1767225600 -";

const OPERATION: &str = "kubectl-stateful.io/operation";
const OLD: &str = "persistentvolumes/old";
const CLAIM: &str = "persistentvolumeclaims/data-db-0";

/// The annotation of a PV whose helper pod keeps running, until its test lets it fail.
pub(crate) const STALE: &str = "test/stale";

impl Cluster {
    /// Ends the helper pods that inspect or arrange a volume as soon as they run.
    pub(crate) fn finish_volume_helpers(&mut self) {
        for pod in self.cloned("pods") {
            let operation = pod["metadata"]["annotations"][OPERATION]
                .as_str()
                .unwrap_or_default();
            let is_known =
                operation.starts_with("volume.") || operation.starts_with("postgres.inspect");
            if !is_known || pod["status"]["phase"] != "Running" {
                continue;
            }
            let is_stale = |volume: &Value| volume["metadata"]["annotations"][STALE].is_string();
            if pvcs_of(&pod).any(|claim| self.volume_of(claim).is_some_and(is_stale)) {
                continue;
            }
            let mut end = json!({"exitCode": 0, "reason": "Completed"});
            if operation.starts_with("volume.inspect")
                && let Some(volume) = pvcs_of(&pod).find_map(|claim| self.volume_of(claim))
            {
                let usual = if operation.contains("files") {
                    UNKNOWN
                } else {
                    USUAL
                };
                let files = volume["metadata"]["annotations"][FILES]
                    .as_str()
                    .unwrap_or(usual);
                let user = pod["spec"]["containers"][0]["securityContext"]["runAsUser"]
                    .as_u64()
                    .unwrap_or(999);
                let server = format!("server 17.2 /var/lib/postgresql/data/pgdata 999 {user} 0");
                end["message"] = json!(format!("{server}\n{files}\nend").replace("\n\n", "\n"));
            }
            let name = &pod["spec"]["containers"][0]["name"];
            let container = json!({"name": name, "state": {"terminated": end}});
            let status = json!({"phase": "Succeeded", "containerStatuses": [container]});
            self.change(
                &format!("pods/{}", name_of(&pod)),
                json!({"status": status}),
            );
        }
    }
}

/// Adds the Released PV `old`, which is smaller and of another class than those of the members.
fn add_old_volume(scene: &Scene) {
    scene.cluster(|cluster| cluster.has_scheduler = true);
    let mut volume = local_volume("old", "node-2", "Retain");
    volume["spec"]["capacity"]["storage"] = json!("5Gi");
    volume["spec"]["storageClassName"] = json!("manual");
    volume["spec"]["claimRef"] = json!({"namespace": "shop", "name": "data-db-0", "uid": "gone"});
    scene.add("persistentvolumes", volume);
}

fn add_claim_for_old(scene: &Scene, name: &str) {
    let spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "5Gi"}},
        "volumeName": "old",
    });
    scene.add(
        "persistentvolumeclaims",
        json!({"metadata": {"name": name}, "spec": spec}),
    );
}

fn one_member(prepare: impl FnOnce(&Scene, &mut Value)) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| cluster.make_node("node-2"));
    add_old_volume(&scene);
    let mut set = stateful_set("db", "postgres:17", 1);
    let spec = &mut set["spec"]["template"]["spec"];
    spec["securityContext"] = json!({"runAsUser": 999, "fsGroup": 999});
    spec["containers"][0]["volumeMounts"][0]["mountPath"] = json!("/var/lib/postgresql/data");
    prepare(&scene, &mut set);
    scene.add("statefulsets", set);
    answer_probes(&scene);
    scene
}

pub(crate) fn beside_released_volume() -> Scene {
    one_member(|_, _| ())
}

/// `old` is bound to the PVC `former`, and would be deleted with it.
fn beside_former_claim() -> Scene {
    one_member(|scene, _| {
        add_claim_for_old(scene, "former");
        let reference = json!({"name": "former", "uid": null});
        let spec = json!({"claimRef": reference, "persistentVolumeReclaimPolicy": "Delete"});
        scene.patch(OLD, json!({"spec": spec}));
    })
}

/// Has the sources that the examples of the book name.
pub(crate) fn beside_sources_of_the_book() -> Scene {
    one_member(|scene, _| {
        for claim in ["data-old-0", "db-data", "postgres-data"] {
            crate::other_data::add_old_claim(scene, claim);
        }
        let mut volume = local_volume("disk-7", "node-2", "Retain");
        volume["spec"]["claimRef"] = json!({"namespace": "old", "name": "data", "uid": "gone"});
        scene.add("persistentvolumes", volume);
        let status = json!({"readyToUse": true, "restoreSize": "20Gi"});
        let snapshot = json!({"metadata": {"name": "nightly"}, "status": status});
        scene.add("volumesnapshots", snapshot);
    })
}

fn set_files(scene: &Scene, volume: &str, files: &str) {
    scene.patch(volume, json!({"metadata": {"annotations": {FILES: files}}}));
}

#[track_caller]
fn adopt(scene: &Scene, words: &str) -> Output {
    let mut args = vec!["adopt", "db-0", "--yes", "--from"];
    args.extend(words.split(' '));
    scene.run(&args)
}

#[track_caller]
fn undo(scene: &Scene) {
    scene.run(&["undo", "db", "--yes"]).expect_exit(0);
}

#[test]
fn no_terminating_volume_loses_its_pvc() {
    let terminate = |scene: &Scene, volume: &str| {
        let finalizers = ["kubernetes.io/pv-protection"];
        let deleted = json!({"deletionTimestamp": scene.now(), "finalizers": finalizers});
        scene.patch(volume, json!({"metadata": deleted}));
    };
    let scene = beside_released_volume();
    adopt(&scene, "pv/old").expect_exit(0);
    terminate(&scene, OLD);
    let refused = scene.run(&["undo", "db", "--yes"]).expect_exit(4);
    assert!(refused.contains("pv/old is terminating"), "{refused:?}");
    assert_eq!(own_volume(&scene), OLD);

    let scene = beside_released_volume();
    let own = own_volume(&scene);
    terminate(&scene, &own);
    let refused = adopt(&scene, "pv/old");
    assert!(refused.contains("must outlast its PVC"), "{refused:?}");
    assert_eq!(own_volume(&scene), own);
}

fn own_volume(scene: &Scene) -> String {
    let claim = scene.object(CLAIM);
    format!(
        "persistentvolumes/{}",
        claim["spec"]["volumeName"].as_str().unwrap()
    )
}

/// The pods, PVCs and PVs, without all that changes when one is created again.
fn state(scene: &Scene) -> Vec<String> {
    let mut lines = Vec::new();
    for resource in ["pods", "persistentvolumeclaims", "persistentvolumes"] {
        for object in scene.cluster(|cluster| cluster.cloned(resource)) {
            let spec = &object["spec"];
            let fields = [
                &object["status"]["phase"],
                &object["metadata"]["labels"][RETAINED_LABEL],
                &spec["volumeName"],
                &spec["resources"],
                &spec["claimRef"]["namespace"],
                &spec["claimRef"]["name"],
                &spec["persistentVolumeReclaimPolicy"],
            ];
            lines.push(format!("{} {}", name_of(&object), json!(fields)));
        }
    }
    lines
}

/// The operations of the helper pods that have changed files.
fn arrangements(scene: &Scene) -> Vec<String> {
    let mut found = Vec::new();
    for request in scene.requests() {
        if request.is_change()
            && let Some(operation) = request.body["metadata"]["annotations"][OPERATION].as_str()
            && let Some(arguments) = operation.strip_prefix("volume.arrange-files(")
        {
            let mut words: Vec<&str> = arguments.trim_end_matches(')').split(", ").collect();
            words.remove(1);
            found.push(words.join(" ").trim().to_owned());
        }
    }
    found
}

#[test]
fn a_former_pvc_is_adopted_with_its_class_size_and_node_and_is_returned() {
    let scene = beside_former_claim();
    set_files(&scene, OLD, &MOVED.replace("/data", "/pgdata"));
    let before = state(&scene);
    let replaced = own_volume(&scene);
    adopt(&scene, "pvc/former --dry-run=server").expect_exit(0);
    assert_eq!(scene.changes(), [""; 0]);

    let output = adopt(&scene, "pvc/former").expect_exit(0);
    for parts in [
        ["gets", "pvc/former", "PostgreSQL 17, 900"],
        ["replaces", "pvc/data-db-0", "PostgreSQL 17, 40"],
    ] {
        let mut lines = output.stdout.lines().chain(output.stderr.lines());
        assert!(
            lines.any(|line| parts.iter().all(|part| line.contains(part))),
            "{output:?}"
        );
    }
    assert_eq!(own_volume(&scene), OLD);
    assert_eq!(scene.object(CLAIM)["spec"]["storageClassName"], "manual");
    assert_eq!(scene.object("pods/db-0")["spec"]["nodeName"], "node-2");
    assert_eq!(
        scene.object("persistentvolumeclaims/former")["status"]["phase"],
        "Lost"
    );
    assert_eq!(scene.object(&replaced)["status"]["phase"], "Bound");
    assert_eq!(arrangements(&scene), [""; 0]);

    undo(&scene);
    assert_eq!(state(&scene), before);
}

#[test]
fn adopted_data_whose_former_pvc_is_deleted_is_retained_by_the_undo() {
    let scene = beside_former_claim();
    adopt(&scene, "pvc/former").expect_exit(0);
    scene.cluster(|cluster| {
        cluster.remove("persistentvolumeclaims/former");
    });

    let again = "kubectl stateful adopt db-0 --from pv/old -n shop";
    let output = scene.run(&["undo", "db", "--yes"]).expect_exit(0);
    assert!(output.contains(again), "{output:?}");
    let report = scene.status("db");
    let retained = finding(&report, "volume-retained");
    assert_eq!(retained["severity"], "warning");
    assert_eq!(retained["options"][0]["command"], again);
    scene.run(&["cleanup", "db", "--yes"]).expect_exit(4);

    adopt(&scene, "pv/old").expect_exit(0);
    assert_eq!(own_volume(&scene), OLD);
}

#[test]
fn data_without_the_user_of_the_pod_fails_with_the_variable_to_set() {
    let scene = beside_released_volume();
    scene.exec(|_, _| exits(78, "missing setting POSTGRES_USER"));
    let output = adopt(&scene, "pv/old").expect_exit(5);
    assert!(output.contains("set POSTGRES_USER"), "{output:?}");
    let report = scene.status("db");
    assert_eq!(finding(&report, "setting-missing")["severity"], "critical");
}

#[test]
fn a_pending_pvc_gets_its_released_volume() {
    let scene = one_member(|scene, _| add_claim_for_old(scene, "data-db-0"));
    assert_eq!(scene.object(CLAIM)["status"]["phase"], "Pending");
    adopt(&scene, "pv/old").expect_exit(0);
    assert_eq!(scene.object("pods/db-0")["status"]["phase"], "Running");

    undo(&scene);
    assert_eq!(scene.object("pods/db-0")["status"]["phase"], "Pending");
    assert_eq!(scene.object(OLD)["status"]["phase"], "Released");

    let suggested = || finding(&scene.status("db"), "pvc-lost")["options"][0]["command"].clone();
    scene.patch("nodes/node-2", json!({"spec": {"unschedulable": true}}));
    assert_eq!(suggested(), Value::Null, "no node can mount the PV");
    scene.patch("nodes/node-2", json!({"spec": {"unschedulable": null}}));
    assert_eq!(
        suggested(),
        "kubectl stateful adopt db-0 --from pv/old -n shop"
    );
    adopt(&scene, "pv/old").expect_exit(0);
    assert_eq!(scene.object("pods/db-0")["status"]["phase"], "Running");
}

#[test]
fn a_statefulset_without_replicas_is_scaled_up_first() {
    let scene = one_member(|_, set| set["spec"]["replicas"] = json!(0));
    let refused = adopt(&scene, "pv/old").expect_exit(4);
    assert!(
        refused.contains("kubectl scale statefulset db --replicas 1"),
        "{refused:?}"
    );
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 1}}));
    adopt(&scene, "pv/old").expect_exit(0);
}

#[test]
fn one_of_several_pvcs_is_replaced_unless_the_data_continues_on_another() {
    let scene = one_member(|_, set| {
        let templates = set["spec"]["volumeClaimTemplates"].as_array_mut().unwrap();
        templates.push(templates[0].clone());
        templates[1]["metadata"]["name"] = json!("wal");
        let mounts = &mut set["spec"]["template"]["spec"]["containers"][0]["volumeMounts"];
        mounts
            .as_array_mut()
            .unwrap()
            .push(json!({"name": "wal", "mountPath": "/wal"}));
    });
    let affinity = scene.object(&own_volume(&scene))["spec"]["nodeAffinity"].clone();
    scene.patch(OLD, json!({"spec": {"nodeAffinity": affinity}}));
    let other = scene.object("persistentvolumeclaims/wal-db-0");
    let refused = adopt(&scene, "pv/old --pvc none").expect_exit(4);
    assert!(refused.contains("pass --pvc data"), "{refused:?}");

    set_files(&scene, OLD, &format!("{USUAL},linked"));
    let refused = adopt(&scene, "pv/old --pvc data --allow crash").expect_exit(4);
    assert!(refused.contains("logs or tables on wal"), "{refused:?}");

    set_files(&scene, OLD, USUAL);
    adopt(&scene, "pv/old --pvc data").expect_exit(0);
    assert_eq!(own_volume(&scene), OLD);
    assert_eq!(scene.object("persistentvolumeclaims/wal-db-0"), other);
}

#[test]
fn a_snapshot_is_restored_to_a_plain_pvc_and_the_replaced_volume_can_be_adopted_or_deleted() {
    let scene = one_member(|scene, set| {
        let spec = &mut set["spec"];
        let mut claim = spec["volumeClaimTemplates"][0].clone();
        claim["metadata"]["name"] = json!("data-db-0");
        scene.add("persistentvolumeclaims", claim);
        spec["volumeClaimTemplates"] = json!([]);
        let plain = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}});
        spec["template"]["spec"]["volumes"] = json!([plain]);
    });
    let status = json!({"readyToUse": true, "restoreSize": "20Gi"});
    scene.add(
        "volumesnapshots",
        json!({"metadata": {"name": "nightly"}, "status": status}),
    );
    let replaced = own_volume(&scene);

    adopt(&scene, "volumesnapshot/nightly").expect_exit(0);
    let restored = own_volume(&scene);
    assert_eq!(
        scene.object(&restored)["spec"]["capacity"]["storage"],
        "20Gi"
    );
    assert_eq!(scene.names("persistentvolumeclaims").len(), 2);

    adopt(&scene, &replaced.replace("persistentvolumes", "pv")).expect_exit(0);
    scene
        .run(&["cleanup", "db", "--yes", "--allow", "data-loss"])
        .expect_exit(0);
    assert_eq!(own_volume(&scene), replaced);
    assert!(scene.cluster(|cluster| cluster.find(&restored).is_none()));
}

#[test]
fn a_volume_in_use_or_of_an_unnamed_namespace_is_not_touched() {
    let scene = beside_former_claim();
    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "former"}});
    let spec = json!({"containers": [{"name": "main"}], "volumes": [volume]});
    scene.add(
        "pods",
        json!({"metadata": {"name": "legacy"}, "spec": spec}),
    );
    let refused = adopt(&scene, "pv/old").expect_exit(4);
    assert!(refused.contains("is used by legacy"), "{refused:?}");
    // With whenScaled: Delete, that would delete the volume.
    assert!(!refused.contains("to 0"), "{refused:?}");
    assert!(refused.contains("kubectl patch pv old"), "{refused:?}");
    let retain = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
    scene.patch(OLD, retain);
    assert!(adopt(&scene, "pv/old").expect_exit(4).contains("to 0"));
    assert_eq!(scene.changes(), [""; 0]);

    let scene = beside_released_volume();
    scene.patch(OLD, json!({"spec": {"claimRef": {"namespace": "ops"}}}));
    add_claim_for_old(&scene, "bait");
    assert!(
        adopt(&scene, "pvc/bait")
            .expect_exit(4)
            .contains("not bound to it")
    );
    assert!(
        adopt(&scene, "pv/old")
            .expect_exit(4)
            .contains("--from-namespace ops")
    );
    assert_eq!(scene.changes(), [""; 0]);

    let before = state(&scene);
    adopt(&scene, "pv/old --from-namespace ops").expect_exit(0);
    assert_eq!(own_volume(&scene), OLD);
    undo(&scene);
    assert_eq!(state(&scene), before);
}

#[test]
fn files_with_which_the_server_would_not_start_are_refused() {
    let scene = beside_released_volume();
    let before = state(&scene);
    for (files, reason) in [
        (String::new(), "has no database"),
        (USUAL.replace(" 17 ", " 15 "), "an image of version 15"),
        (
            USUAL.replace("postgres", "mariadb"),
            "the server is PostgreSQL",
        ),
        (format!("{USUAL},replica"), "that of a replica"),
        ("closed 1001".to_owned(), "pass --chown"),
        (format!("{USUAL}\n{MOVED}"), "--directory"),
    ] {
        set_files(&scene, OLD, &files);
        let refused = adopt(&scene, "pv/old").expect_exit(4);
        assert!(refused.contains(reason), "{refused:?}");
        assert_eq!(state(&scene), before);
    }

    set_files(
        &scene,
        OLD,
        &format!("{USUAL}\n{MOVED}").replace("999", "1001"),
    );
    adopt(&scene, "pv/old --directory data --chown").expect_exit(0);
    undo(&scene);
    assert_eq!(
        arrangements(&scene),
        [
            "apply /data /pgdata 1001 999",
            "revert /data /pgdata 1001 999"
        ]
    );
    assert_eq!(state(&scene), before);
}

#[test]
fn a_moved_directory_on_the_own_pvc_is_adopted_although_its_password_differs() {
    let scene = beside_released_volume();
    scene.exec(|_, _| {
        exits(
            76,
            "psql: error: FATAL:  password authentication failed for user",
        )
    });
    set_files(&scene, &own_volume(&scene), &format!("{MOVED}\n{USUAL}"));
    let claim = scene.object(CLAIM);

    let output = adopt(&scene, "pvc/data-db-0").expect_exit(5);
    assert!(output.contains("db-0 rejects the login"), "{output:?}");
    assert_eq!(arrangements(&scene), ["apply /data /pgdata"]);
    assert_eq!(scene.object(CLAIM), claim);
}

#[test]
fn replicas_adopt_nothing_and_stay_fenced_until_their_rebuild_or_the_undo() {
    let scene = postgres();
    add_old_volume(&scene);
    let before = state(&scene);
    let refused = scene
        .run(&["adopt", "db-1", "--from", "pv/old", "--yes"])
        .expect_exit(4);
    assert!(refused.contains("db-0 is a primary"), "{refused:?}");

    scene.forbid("patch nodes");
    let output = adopt(&scene, "pv/old");
    assert!(output.contains("is not rebuilt"), "{output:?}");
    let resumed = scene.run(&["resume", "db", "--yes"]);
    assert!(resumed.contains("is not rebuilt"), "{resumed:?}");
    for replica in ["pods/db-1", "pods/db-2"] {
        assert_eq!(scene.object(replica)["status"]["phase"], "Pending");
    }
    undo(&scene);
    assert_eq!(state(&scene), before);
}

#[test]
fn the_undo_returns_a_rebuilt_replica_to_its_old_volume_or_fences_it() {
    let scene = postgres();
    add_old_volume(&scene);
    let claim = |pod: &str| format!("persistentvolumeclaims/data-{pod}");
    let volume_of = |pod: &str| {
        let name = scene.object(&claim(pod))["spec"]["volumeName"].clone();
        format!("persistentvolumes/{}", name.as_str().unwrap())
    };
    let before = ["db-0", "db-1"].map(volume_of);
    scene.forbid("patch nodes");
    assert!(adopt(&scene, "pv/old").contains("is not rebuilt"));

    // No server of a scene resyncs, so both get their new volumes by hand.
    let member = retained_for(&"shop".into(), &"db-1".into());
    let labels = json!({FENCE_LABEL: null, RETAINED_LABEL: member});
    scene.patch(&before[1], json!({"metadata": {"labels": labels}}));
    for pod in ["db-1", "db-2"] {
        scene.cluster(|cluster| {
            cluster.remove(&claim(pod));
            cluster.remove(&format!("pods/{pod}"));
        });
    }
    assert_ne!(volume_of("db-1"), before[1]);

    let output = scene.run(&["undo", "db", "--yes"]).expect_exit(0);
    assert_eq!(["db-0", "db-1"].map(volume_of), before);
    assert_eq!(scene.object("pods/db-1")["status"]["phase"], "Running");
    assert_eq!(scene.object(&claim("db-2"))["status"]["phase"], "Lost");
    assert!(output.contains("rebuild db-2"), "{output:?}");
}

fn with_image(image: &str) -> Scene {
    let scene = one_member(|_, set| {
        set["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
    });
    scene.exec(|_, _| fails("connection refused"));
    scene
}

#[test]
fn an_engine_with_host_names_in_its_data_adopts_only_a_volume_of_the_same_member() {
    let scene = with_image("rabbitmq:4");
    adopt(&scene, "pv/old --unverified --dry-run").expect_exit(0);
    scene.patch(OLD, json!({"spec": {"claimRef": {"name": "data-mq-0"}}}));
    assert!(
        adopt(&scene, "pv/old")
            .expect_exit(4)
            .contains("host names")
    );
}

#[test]
fn the_printed_command_restores_a_snapshot_of_an_unknown_engine() {
    let scene = with_image("busybox:1");
    let replaced = own_volume(&scene);
    let csi = json!({"driver": crate::volumes::DRIVER, "volumeHandle": "disk"});
    scene.patch(&replaced, json!({"spec": {"csi": csi}}));
    crate::resize::add_snapshot_class(&scene);
    let planned = scene
        .run(&[
            "restart",
            "db",
            "--allow=downtime,unknown-role",
            "--snapshot",
            "--dry-run",
        ])
        .expect_exit(0);
    let (_, rest) = planned
        .stdout
        .split_once("adopt db-0 --from volumesnapshot/")
        .unwrap();
    let name = rest.split_whitespace().next().unwrap();
    assert!(name.starts_with("data-db-0-20"), "{name}");

    scene.add(
        "volumesnapshots",
        json!({"metadata": {"name": name}, "status": {"readyToUse": true}}),
    );
    let output = adopt(&scene, &format!("volumesnapshot/{name}")).expect_exit(0);
    assert!(output.contains(&format!("{name}: files, ")), "{output:?}");
    assert_ne!(own_volume(&scene), replaced);
}

#[test]
fn an_adoption_is_resumed_or_undone_after_a_fault_at_any_write() {
    const ADOPT: [&str; 5] = ["adopt", "db-0", "--from", "pvc/former", "--yes"];
    let start = || {
        let scene = beside_former_claim();
        set_files(&scene, OLD, MOVED);
        scene
    };
    let baseline = start();
    let before = state(&baseline);
    baseline.run(&ADOPT).expect_exit(0);
    let after = state(&baseline);

    for_each_change(&baseline, |change| {
        let killed = Fault::Killed(When::BeforeResponse);
        for (fault, command) in [
            (killed, "resume"),
            (killed, "undo"),
            (Fault::Forbidden, "undo"),
        ] {
            let scene = start();
            let (first, _) = scene.try_with_fault(&ADOPT, change, fault);
            let second = scene.run(&[command, "db", "--yes", "--take-over"]);
            let case = format!("{fault:?} at {change}: {first:?}, then {second:?}");
            assert!(matches!(second.code, Some(0 | 2)), "{case}");

            // An inspection that is resumed adopts nothing.
            let is_adopted = command == "resume" && scene.names("configmaps").len() == 2;
            assert_eq!(
                &state(&scene),
                if is_adopted { &after } else { &before },
                "{case}"
            );
        }
    });
}

#[test]
fn a_volume_that_was_adopted_by_mistake_keeps_its_origin_and_outlasts_cleanup() {
    let scene = beside_former_claim();
    let own = own_volume(&scene);
    adopt(&scene, "pvc/former").expect_exit(0);
    let right = own.replace("persistentvolumes/", "pv/");
    adopt(&scene, &right).expect_exit(0);

    let origin = "adopted from pvc/former";
    assert!(scene.status("db").to_string().contains(origin));
    let cleanup = ["cleanup", "db", "--yes", "--allow", "data-loss"];
    let kept = scene.run(&cleanup).expect_exit(0);
    assert!(kept.contains(origin), "{kept:?}");
    assert_eq!(
        scene.object(OLD)["spec"]["persistentVolumeReclaimPolicy"],
        "Retain"
    );

    scene.cluster(|cluster| cluster.remove("persistentvolumeclaims/former"));
    let shown = scene.run(&["cleanup", "db", "--dry-run"]).expect_exit(0);
    assert!(
        shown.contains("delete pv/old") && shown.contains(origin),
        "{shown:?}"
    );
}
