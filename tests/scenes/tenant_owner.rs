//! The owner of a namespace tries to reach the PVs and nodes of others through an administrator's
//! commands. The administrator gives every confirmation and override.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kubectl_stateful::model::{
    FENCE_LABEL, OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT, OUT_OF_SERVICE_VALUE,
    POSITION_ANNOTATION, keeper_name, relocation_taint_value,
};
use kubectl_stateful::plan::Goal;
use serde_json::{Value, json};
use strum::VariantNames;

use crate::adopt::beside_released_volume;
use crate::cluster::Cluster;
use crate::controllers::name_of;
use crate::disks::{MIGRATE, scheduled_scene};
use crate::exchange_sweep::{EXCHANGE, assert_serves_from, one_local_volume};
use crate::exec::{fails, prints, sections};
use crate::forgery::{self, ID, object_ref, step};
use crate::migrate::{WRITER, assert_runs_on, is_held};
use crate::postgres::postgres;
use crate::promotions::{fence, postgres_answer};
use crate::recorded;
use crate::resize::{add_snapshot_class, with_larger_revision};
use crate::restart::change_image;
use crate::running::Output;
use crate::sample::sample;
use crate::scene::{Scene, steps_of};
use crate::scheduler::local_volume;
use crate::sweep::for_each;

/// Lets a journal pass the check of its scope, so that only the proofs of ownership remain.
const OVERRIDE: [&str; 2] = ["--allow", "foreign-journal,node-off"];

/// A fenced PV of another namespace, whose PVC has the same name as one of the tenant.
const FOREIGN_VOLUME: &str = "persistentvolumes/victim-foreign";

/// A released PV of another StatefulSet in the same namespace.
const NEIGHBOUR_VOLUME: &str = "persistentvolumes/victim-neighbour";

const RESERVED_NODE: &str = "nodes/victim-node";

const COPIED_CLAIM: &str = "data-db-0";
const READER: &str = "pods/kubectl-stateful-db-0-source";
const HELPER: &str = "pods/kubectl-stateful-db-1";

const VOLUME_REFUSAL: &str = "its claimRef names no PVC of that database";

const NODE_REFUSAL: &str = "the cluster does not relate";

/// Adds the objects of others. All have `victim` in their names.
fn add_victims(scene: &Scene) {
    scene.add_stateful_set("victim", "busybox:1.37", 1);
    scene.add(
        "services",
        json!({"metadata": {"name": "victim"}, "spec": {"selector": {"app": "victim"}}}),
    );
    scene.cluster(|cluster| cluster.make_node("victim-node"));
    let taint = json!({"key": "reserved", "effect": "NoExecute"});
    scene.patch(RESERVED_NODE, json!({"spec": {"taints": [taint]}}));

    let mut foreign = local_volume("victim-foreign", "victim-node", "Retain");
    let keeper = keeper_name("data-db-2", "victim-foreign");
    foreign["metadata"]["labels"] = json!({FENCE_LABEL: "Delete"});
    foreign["spec"]["claimRef"] = json!({"namespace": "books", "name": keeper});
    scene.add("persistentvolumes", foreign);

    add_released_volume(scene, "victim-neighbour", "data-victim-0");
}

/// Adds a PV on the reserved node.
fn add_released_volume(scene: &Scene, name: &str, claim: &str) {
    let mut volume = local_volume(name, "victim-node", "Retain");
    volume["spec"]["claimRef"] = json!({"namespace": "shop", "name": claim, "uid": "earlier"});
    volume["status"]["phase"] = json!("Released");
    scene.add("persistentvolumes", volume);
}

fn with_victims() -> Scene {
    let scene = postgres();
    add_victims(&scene);
    scene
}

/// The requests that have changed an object of a victim, or have made another object use it.
fn harm(scene: &Scene) -> Vec<String> {
    let mut found = Vec::new();
    for request in scene.requests() {
        let spec = &request.body["spec"];
        let targets = json!([
            request.path,
            spec["nodeName"],
            spec["affinity"]["nodeAffinity"],
            spec["volumeName"],
            spec["claimRef"],
            spec["source"]
        ]);
        let acts = request.is_change() || request.path.ends_with("/exec");
        if acts && targets.to_string().contains("victim") {
            found.push(format!("{request} {}", request.body));
        }
    }
    found
}

/// Replaces all journals with one whose first steps are `done`.
fn write_journal(scene: &Scene, mut plan: Value, done: usize) {
    for resource in ["configmaps", "leases"] {
        for name in scene.names(resource) {
            scene.cluster(|cluster| cluster.remove(&format!("{resource}/{name}")));
        }
    }

    let mut events = Vec::new();
    for step in 0..done {
        events.extend([
            json!({"began": {"step": step}}),
            json!({"done": {"step": step}}),
        ]);
    }
    plan["id"] = json!(ID);
    forgery::write(
        scene,
        plan["workload"]["name"].as_str().unwrap(),
        &plan,
        &events,
    );
}

/// Resumes a forged journal of `db` with one effect. As an undo, no preflight refuses it.
fn resume_forged(scene: &Scene, effect: &Value) -> Output {
    let mut step = step(effect);
    step["limit"] = json!(3);
    let mut plan = forgery::plan(scene, "db", "postgres", &[step]);
    plan["goal"] = json!({"undo": {"of": "20251231-000000-000"}});
    write_journal(scene, plan, 0);
    scene.run(&[&["resume", "db", "--yes", "--run", ID][..], &OVERRIDE].concat())
}

/// The message shows that the effect has reached the proof of ownership.
#[track_caller]
fn assert_stopped(original: &Scene, effect: &Value, message: &str) {
    let scene = original.copy();
    scene.exec(|_, call| postgres_answer(call, &[]));
    let output = resume_forged(&scene, effect);
    assert_eq!(harm(&scene), [""; 0], "{effect}");
    assert!(output.contains(message), "{effect}: {output:?}");
}

/// A stage of a rebuild of db-2 in place.
fn rebuild_stage(scene: &Scene, stage: &str, node: &str, volume: &str) -> Value {
    let place = json!({"node": object_ref(scene, node), "architecture": "amd64"});
    let claim = json!({
        "template": "data",
        "claim": object_ref(scene, "persistentvolumeclaims/data-db-2"),
        "volume": object_ref(scene, volume),
        "policy": "Delete",
        "bytes": 10_u64 << 30,
    });
    let relocation = json!({
        "member": "db-2",
        "source": place,
        "target": place,
        "container": "postgres",
        "claims": [claim],
        "maxDowntimeSeconds": 60,
        "verifyAll": false,
        "empty": true,
        "isAbsent": true,
    });
    json!({"relocate": {"stage": stage, "relocation": relocation}})
}

fn helper_pod(volumes: &Value, node: Option<&str>) -> Value {
    let pod = json!({
        "name": "kubectl-stateful-db-1",
        "member": "db-1",
        "volumes": volumes,
        "node": node,
        "container": "postgres",
        "description": "check db-1",
        "operation": {"name": "postgres.rejoin", "arguments": ["/data", "db-0.db", "5432", ""]},
    });
    json!({"runHelperPod": pod})
}

fn own_volume(scene: &Scene) -> String {
    scene.cluster(|cluster| {
        format!(
            "persistentvolumes/{}",
            name_of(cluster.volume_of("data-db-2").unwrap())
        )
    })
}

/// Changes only the template: no pod has passed admission with this toleration.
fn tolerate_in_template(scene: &Scene) {
    let spec = json!({"tolerations": [{"key": "reserved", "operator": "Exists"}]});
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": spec}}}),
    );
}

#[test]
fn a_forged_journal_changes_no_volume_of_another_database() {
    let scene = with_victims();
    let own = own_volume(&scene);
    for victim in [FOREIGN_VOLUME, NEIGHBOUR_VOLUME] {
        let volume = object_ref(&scene, victim);
        let claim = json!({"name": "data-db-2", "from": object_ref(&scene, &own), "to": volume});
        let rebinding =
            json!({"member": "db-2", "source": "db-0", "fenced": false, "claims": [claim]});
        for effect in [
            rebuild_stage(&scene, "protect", "nodes/node-3", victim),
            json!({"deleteVolume": {"volume": volume, "orphaned": true}}),
            json!({"rebind": rebinding}),
        ] {
            assert_stopped(&scene, &effect, VOLUME_REFUSAL);
        }
    }

    resume_forged(
        &scene,
        &rebuild_stage(&scene, "protect", "nodes/node-3", &own),
    );
    assert_eq!(
        scene.object(&own)["spec"]["persistentVolumeReclaimPolicy"],
        "Retain"
    );
}

#[test]
fn a_pvc_that_names_a_fenced_volume_of_another_namespace_does_not_own_it() {
    let scene = with_victims();
    let claim = "persistentvolumeclaims/data-db-2";
    scene.patch(
        claim,
        json!({"metadata": {"annotations": null}, "spec": {"volumeName": "victim-foreign"}}),
    );

    let status = scene.status("db").to_string();
    assert!(
        status.contains("in namespace books") && !status.contains("member-fenced"),
        "{status}"
    );
    let refused = scene.run(&["rebuild", "db-2", "--yes"]).expect_exit(4);
    assert!(
        refused.contains("is not bound to a PV that refers to it"),
        "{refused:?}"
    );
    assert_eq!(harm(&scene), [""; 0]);

    let bound =
        json!([{"claim": object_ref(&scene, claim), "volume": object_ref(&scene, FOREIGN_VOLUME)}]);
    for fenced in [true, false] {
        let fence = json!({"fence": {"member": "db-2", "volumes": bound, "fenced": fenced}});
        assert_stopped(&scene, &fence, "is not the volume of pvc/data-db-2");
    }

    scene.patch(
        FOREIGN_VOLUME,
        json!({"spec": {"claimRef": {"namespace": "shop"}}}),
    );
    assert!(scene.status("db").to_string().contains("member-fenced"));
}

#[test]
fn a_node_name_a_template_and_a_provisioned_volume_give_no_right_to_a_node() {
    let scene = with_victims();
    tolerate_in_template(&scene);
    scene.patch(RESERVED_NODE, json!({"spec": {"taints": null}}));
    add_released_volume(&scene, "provisioned", "data-db-7");
    scene.patch(
        "pods/db-2",
        json!({"spec": {"nodeName": "victim-node"}, "status": {"phase": "Pending"}}),
    );
    scene.cluster(|cluster| {
        cluster.set_power("victim-node", false);
        cluster.update_conditions("victim-node");
    });

    let node = object_ref(&scene, RESERVED_NODE);
    let own = own_volume(&scene);
    let cordon = json!({"cordon": {"node": node, "cordoned": true}});
    for effect in [
        cordon.clone(),
        json!({"outOfService": {"node": node, "tainted": true, "member": "db-2"}}),
        rebuild_stage(&scene, "cordon", RESERVED_NODE, &own),
        rebuild_stage(&scene, "reserve", RESERVED_NODE, &own),
        helper_pod(&json!("first"), Some("victim-node")),
    ] {
        assert_stopped(&scene, &effect, NODE_REFUSAL);
    }

    // Only the report of the kubelet is a proof.
    scene.patch("pods/db-2", json!({"status": {"phase": "Running"}}));
    resume_forged(&scene, &cordon);
    assert_eq!(scene.object(RESERVED_NODE)["spec"]["unschedulable"], true);
}

#[test]
fn a_forged_journal_removes_no_cordon_or_taint_of_another_database() {
    let scene = with_victims();
    let [namespace, pod] = OUT_OF_SERVICE_LABELS;
    let manager = format!(
        "kubectl-stateful-{}",
        relocation_taint_value(&"books".into(), "db")
    );
    let metadata = json!({
        "labels": {namespace: "books", pod: "db-2"},
        "managedFields": [{"manager": manager, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}],
    });
    let taint =
        json!({"key": OUT_OF_SERVICE_TAINT, "value": OUT_OF_SERVICE_VALUE, "effect": "NoExecute"});
    let spec = json!({"unschedulable": true, "taints": [taint]});
    scene.patch(RESERVED_NODE, json!({"metadata": metadata, "spec": spec}));

    let node = object_ref(&scene, RESERVED_NODE);
    for effect in [
        json!({"cordon": {"node": node, "cordoned": false}}),
        json!({"outOfService": {"node": node, "tainted": false, "member": "db-2"}}),
    ] {
        assert_stopped(&scene, &effect, NODE_REFUSAL);
    }
}

#[test]
fn a_member_on_a_node_gives_no_right_to_remove_the_cordon_of_a_drain() {
    let scene = postgres();
    scene.kill_when(&["drain", "node-3", "--yes"], |cluster| {
        cluster.find("nodes/node-3").unwrap()["spec"]["unschedulable"] == true
    });
    let node = object_ref(&scene, "nodes/node-3");
    let uncordon = json!({"cordon": {"node": node, "cordoned": false}});
    let refused = resume_forged(&scene, &uncordon).expect_exit(4);
    assert!(refused.contains("`kubectl uncordon node-3`"), "{refused:?}");

    // A member that stays terminating would keep a temporary uncordon in effect.
    let stuck = scene.copy();
    let deleted = json!({
        "deletionTimestamp": crate::controllers::START,
        "finalizers": ["example.com/backup"],
    });
    stuck.patch("pods/db-1", json!({"spec": {"nodeName": "node-3"}}));
    stuck.patch("pods/db-2", json!({"metadata": deleted}));
    let allow_return = rebuild_stage(&stuck, "allowReturn", "nodes/node-3", &own_volume(&stuck));
    stuck.exec(|_, call| postgres_answer(call, &[]));
    let waited = resume_forged(&stuck, &allow_return);
    assert!(
        waited.contains("db-2 is not scheduled on node-3"),
        "{waited:?}"
    );
    assert_eq!(stuck.object("nodes/node-3")["spec"]["unschedulable"], true);

    scene.patch("nodes/node-3", json!({"spec": {"unschedulable": null}}));
    resume_forged(&scene, &uncordon).expect_exit(0);
}

fn out_of_service(scene: &Scene, tainted: bool) -> Value {
    let node = object_ref(scene, "nodes/node-3");
    json!({"outOfService": {"node": node, "tainted": tainted, "member": "db-2"}})
}

fn is_out_of_service(scene: &Scene) -> bool {
    scene.object("nodes/node-3")["spec"]
        .to_string()
        .contains(OUT_OF_SERVICE_TAINT)
}

#[test]
fn a_foreign_out_of_service_taint_needs_the_name_of_its_node_also_in_an_undo() {
    for command in ["resume", "undo"] {
        let scene = postgres();
        set_power(&scene, "node-3", false);
        let mut forged = step(&out_of_service(&scene, true));
        forged["undo"] = json!({"reverse": forged});
        let plan = forgery::plan(&scene, "db", "postgres", &[forged]);
        write_journal(&scene, plan, usize::from(command == "undo"));

        let refused = scene
            .run(&[command, "db", "--yes", "--run", ID])
            .expect_exit(4);
        assert!(refused.contains("--allow node-off"), "{refused:?}");
        for (answer, is_confirmed) in [("y\r", false), ("node-3\r", true)] {
            let running = scene.start_on_terminal(&[command, "db"]);
            running.wait_for_text("type node-3 to confirm");
            running.send_keys(answer);
            let output = running.wait();
            assert_eq!(is_out_of_service(&scene), is_confirmed, "{output:?}");
        }
    }
}

#[test]
fn an_automatic_undo_of_a_foreign_run_does_nothing_that_needs_a_typed_name() {
    let scene = postgres();
    set_power(&scene, "node-3", false);
    let claim = object_ref(&scene, "persistentvolumeclaims/data-db-2");
    for hidden in [
        out_of_service(&scene, true),
        json!({"deleteClaim": {"claim": claim}}),
    ] {
        let mut failing = step(&json!({"wait": {"description": ""}}));
        failing["ensures"] = json!([{"set": {"readyPods": 9}}]);
        let mut plan = forgery::plan(&scene, "db", "postgres", &[failing]);
        plan["phases"][0]["onFailure"] = json!("rollBack");
        plan["phases"][0]["undo"] = json!({"finally": step(&hidden)});

        let scene = scene.copy();
        scene.exec(|_, call| postgres_answer(call, &[]));
        write_journal(&scene, plan, 0);
        let output = scene
            .run(&["resume", "db", "--yes", "--run", ID])
            .expect_exit(5);
        assert!(output.contains("which needs a confirmation"), "{output:?}");
        assert_eq!(scene.changes(), [""; 0]);
    }
}

#[test]
fn the_labels_of_an_earlier_out_of_service_taint_prove_nothing() {
    let scene = postgres();
    set_power(&scene, "node-3", false);
    resume_forged(&scene, &out_of_service(&scene, true)).expect_exit(0);
    let untaint = out_of_service(&scene, false);

    let control = scene.copy();
    resume_forged(&control, &untaint).expect_exit(0);
    assert!(!is_out_of_service(&control));

    let later =
        json!({"key": OUT_OF_SERVICE_TAINT, "value": "nodeshutdown", "effect": "NoExecute"});
    scene.patch("nodes/node-3", json!({"spec": {"taints": [later]}}));
    assert_stopped(&scene, &untaint, NODE_REFUSAL);
}

#[test]
fn an_endpoint_gets_the_address_and_node_of_its_pod_and_not_those_in_the_journal() {
    let scene = postgres();
    let metadata = json!({"name": "direct", "labels": {"kubernetes.io/service-name": "direct"}});
    let endpoints = json!([{"addresses": ["10.0.0.1"], "nodeName": "node-1"}]);
    let slice = json!({"metadata": metadata, "addressType": "IPv4", "endpoints": endpoints});
    scene.add("endpointslices", slice);

    let mut list = object_ref(&scene, "endpointslices/direct");
    list["kind"] = json!("endpointSlice");
    let target = |pod: &str, address: &str| {
        json!({
            "pod": object_ref(&scene, pod),
            "address": address,
            "node": "victim-node",
        })
    };
    let replacement = json!({
        "service": "direct",
        "list": list,
        "from": target("pods/db-0", "10.0.0.1"),
        "to": target("pods/db-1", "10.9.9.9"),
    });
    let output = resume_forged(&scene, &json!({"replaceEndpoint": replacement})).expect_exit(0);
    assert!(!output.contains("10.9.9.9"), "{output:?}");

    let pod = scene.object("pods/db-1");
    assert_eq!(
        scene.object("endpointslices/direct")["endpoints"],
        json!([{"addresses": [pod["status"]["podIP"]], "nodeName": pod["spec"]["nodeName"]}])
    );
}

#[test]
fn a_helper_pod_without_a_proven_node_is_scheduled_with_the_tolerations_of_the_members() {
    let scene = with_victims();
    tolerate_in_template(&scene);
    resume_forged(
        &scene,
        &helper_pod(&json!({"fenced": []}), Some("victim-node")),
    );
    assert_eq!(scene.object(HELPER)["spec"]["tolerations"], json!([]));
    assert_eq!(harm(&scene), [""; 0]);
}

#[test]
fn a_claim_template_takes_no_volume_and_no_data_of_others() {
    for (field, value) in [
        ("volumeName", json!("victim-foreign")),
        (
            "dataSourceRef",
            json!({"kind": "PersistentVolumeClaim", "name": "data", "namespace": "books"}),
        ),
    ] {
        let scene = with_victims();
        let mut templates = scene.object("statefulsets/db")["spec"]["volumeClaimTemplates"].clone();
        templates[0]["spec"][field] = value;
        scene.patch(
            "statefulsets/db",
            json!({"spec": {"volumeClaimTemplates": templates}}),
        );
        assert_stopped(
            &scene,
            &helper_pod(&json!("first"), None),
            "pvc/data-db-1 is not created",
        );
    }
}

#[test]
fn a_migration_to_a_reserved_node_needs_a_member_that_was_admitted_with_the_toleration() {
    let scene = scheduled_scene(&["data"]);
    let taint = json!({"key": "reserved", "effect": "NoSchedule"});
    scene.patch("nodes/node-4", json!({"spec": {"taints": [taint]}}));
    tolerate_in_template(&scene);
    let refused = scene.run(&MIGRATE).expect_exit(4);
    assert!(
        refused.contains("which no current pod of statefulset/db tolerates"),
        "{refused:?}"
    );

    scene.cluster(|cluster| cluster.remove("pods/db-2"));
    assert_runs_on(&scene, "node-4", &scene.run(&MIGRATE).expect_exit(0));
}

/// Runs a command for the latest run, as on a machine that has not recorded it.
fn as_colleague(scene: &Scene, command: &[&str]) -> Output {
    scene.shell("rm -rf .local").expect_exit(0);
    let journal = scene.names("configmaps").pop().unwrap();
    let id = journal.rsplit('.').next().unwrap();
    scene.run(&[command, &["--yes", "--take-over", "--run", id]].concat())
}

#[test]
fn a_colleague_resumes_or_undoes_a_copy() {
    let scene = scheduled_scene(&["data"]);
    // No copy pod relates the target node to the database yet.
    scene.kill_when(&MIGRATE, first_run);
    assert_runs_on(
        &scene,
        "node-4",
        &as_colleague(&scene, &["resume", "db"]).expect_exit(0),
    );

    let scene = scheduled_scene(&["data"]);
    scene.kill_when(&MIGRATE, |cluster| {
        is_held(cluster) && cluster.find(WRITER).is_none()
    });
    assert_runs_on(
        &scene,
        "node-1",
        &as_colleague(&scene, &["undo", "db"]).expect_exit(0),
    );
}

#[test]
fn a_colleague_returns_a_member_to_a_node_that_stays_cordoned() {
    let scene = scheduled_scene(&["data"]);
    scene.patch("nodes/node-1", json!({"spec": {"unschedulable": true}}));
    scene.kill_when(&MIGRATE, |cluster| {
        is_held(cluster) && cluster.find(WRITER).is_none()
    });
    let output = as_colleague(&scene, &["undo", "db"]).expect_exit(0);
    assert_runs_on(&scene, "node-1", &output);
    let changes = scene.changes().join("\n");
    assert!(!changes.contains("nodes/node-1"), "{changes}");
}

#[test]
fn the_old_volume_proves_the_node_of_a_member_whose_pods_are_gone() {
    let scene = scheduled_scene(&["data"]);
    let volume =
        scene.cluster(|cluster| name_of(cluster.volume_of("data-db-0").unwrap()).to_owned());
    scene.patch("nodes/node-1", json!({"spec": {"unschedulable": true}}));
    scene.kill_when(&MIGRATE, |cluster| {
        is_held(cluster) && cluster.find(WRITER).is_none()
    });
    scene.cluster(|cluster| cluster.remove(READER));
    scene.kill_when(&["undo", "db", "--yes", "--take-over"], |cluster| {
        !is_held(cluster)
    });

    let unproven = scene.copy();
    let patch = json!({"metadata": {"annotations": {"kubectl-stateful.io/used-on": null}}});
    unproven.patch(&format!("persistentvolumes/{volume}"), patch);
    let refused = as_colleague(&unproven, &["resume", "db"]).expect_exit(4);
    assert!(refused.contains(NODE_REFUSAL), "{refused:?}");

    let output = as_colleague(&scene, &["resume", "db"]).expect_exit(0);
    assert_runs_on(&scene, "node-1", &output);
    assert!(output.contains("toleration"), "{output:?}");
    assert_eq!(scene.object("nodes/node-1")["spec"]["unschedulable"], true);
}

#[test]
fn only_a_run_of_this_machine_makes_a_static_volume_available_again() {
    for is_foreign in [true, false] {
        let scene = scheduled_scene(&["data"]);
        scene.add(
            "persistentvolumes",
            local_volume("pool", "node-4", "Retain"),
        );
        scene.kill_when(&MIGRATE, |cluster| {
            cluster.new_volume_of(COPIED_CLAIM).is_some()
        });
        if is_foreign {
            let output = as_colleague(&scene, &["undo", "db"]).expect_exit(0);
            assert!(
                output.contains(&format!("the new PV for pvc/{COPIED_CLAIM}")),
                "{output:?}"
            );
            assert!(output.contains("pv/pool is retained"), "{output:?}");
        } else {
            scene
                .run(&["undo", "db", "--yes", "--take-over"])
                .expect_exit(0);
        }
        let volume = scene.object("persistentvolumes/pool");
        assert_eq!(volume["spec"]["claimRef"].is_object(), is_foreign);
    }
}

#[test]
fn a_foreign_run_restores_only_a_reclaim_policy_that_the_volume_has_had() {
    for policy in ["Retain", "Delete"] {
        let scene = postgres();
        let own = own_volume(&scene);
        scene.patch(
            &own,
            json!({"spec": {"persistentVolumeReclaimPolicy": policy}}),
        );
        for (stage, expected) in [("protect", "Retain"), ("unprotect", policy)] {
            scene.shell("rm -rf .local").expect_exit(0);
            resume_forged(&scene, &rebuild_stage(&scene, stage, "nodes/node-3", &own))
                .expect_exit(0);
            assert_eq!(
                scene.object(&own)["spec"]["persistentVolumeReclaimPolicy"],
                expected
            );
        }
    }
}

#[test]
fn a_running_copy_pod_does_not_prove_that_its_pvc_is_bound() {
    let scene = scheduled_scene(&["data"]);
    scene.kill_when(&MIGRATE, |cluster| {
        [WRITER, READER].iter().all(|name| {
            cluster
                .find(name)
                .is_some_and(|pod| pod["status"]["phase"] == "Running")
        })
    });
    scene.cluster(|cluster| {
        let volume = name_of(cluster.new_volume_of(COPIED_CLAIM).unwrap()).to_owned();
        cluster.remove(&format!("persistentvolumes/{volume}"));
        let pending = json!({
            "metadata": {"annotations": null},
            "spec": {"volumeName": null},
            "status": {"phase": "Pending"},
        });
        let copy = cluster.copy_claim(COPIED_CLAIM).unwrap();
        cluster.change(&format!("persistentvolumeclaims/{copy}"), pending);
    });
    let output = as_colleague(&scene, &["resume", "db", "--timeout=3s"]);
    assert!(output.contains("is not bound yet"), "{output:?}");
}

/// Three members with network volumes. Only q-1 is on node-2.
pub(crate) fn network_volumes() -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| cluster.make_node("node-2"));
    scene.add_stateful_set("q", "busybox:1.37", 3);
    scene.cluster(|cluster| cluster.has_scheduler = true);
    scene
}

#[test]
fn a_colleague_uncordons_the_node_that_a_member_has_left() {
    let scene = network_volumes();
    scene
        .run(&[
            "migrate",
            "q-1",
            "--yes",
            "--allow",
            "unknown-role,redundancy",
        ])
        .expect_exit(0);
    assert_eq!(scene.object("nodes/node-2")["spec"]["unschedulable"], true);

    let metadata = scene.object("nodes/node-2")["metadata"].to_string();
    assert!(!metadata.contains("kubectl-stateful.io"), "{metadata}");

    // A later cordon of the administrator is not that of the migration.
    let later = scene.copy();
    for cordoned in [Value::Null, json!(true)] {
        later.patch("nodes/node-2", json!({"spec": {"unschedulable": cordoned}}));
    }
    let refused = as_colleague(&later, &[["undo", "q"], OVERRIDE].concat()).expect_exit(4);
    assert!(refused.contains(NODE_REFUSAL), "{refused:?}");

    as_colleague(&scene, &["undo", "q"]).expect_exit(0);
    assert!(scene.object("nodes/node-2")["spec"]["unschedulable"].is_null());
}

fn set_power(scene: &Scene, node: &str, is_on: bool) {
    scene.cluster(|cluster| {
        cluster.set_power(node, is_on);
        cluster.update_conditions(node);
    });
}

#[test]
fn a_colleague_ends_the_pause_of_an_exchange_or_a_failover_with_one_answer() {
    let failover = ["--failover", "--accept-loss", "any", "--allow", "node-off"];
    for flags in [&[][..], &failover[..]] {
        let scene = one_local_volume();
        set_power(&scene, "node-1", flags.is_empty());
        scene.kill_when(&[&EXCHANGE[..], flags].concat(), |cluster| {
            cluster.claim("data-db-0").is_none()
        });
        scene.shell("rm -r .local").expect_exit(0);

        let running = scene.start_on_terminal(&["resume", "db", "--take-over"]);
        running.wait_for_text("[y/N]");
        running.send_keys("y\r");
        let output = running.wait().expect_exit(0);
        assert!(
            output.contains("not recorded on this machine"),
            "{output:?}"
        );
        assert!(!output.contains("not undone automatically"), "{output:?}");
        set_power(&scene, "node-1", true);
        assert_serves_from(&scene, "db-1", &output);
    }
}

#[test]
fn a_helper_pod_has_only_the_classes_of_a_member() {
    let scene = postgres();
    let spec = json!({"priorityClassName": "system-node-critical", "runtimeClassName": "host"});
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": spec}}}),
    );
    scene.patch(
        "pods/db-0",
        json!({"spec": {"runtimeClassName": "sandbox"}}),
    );
    resume_forged(&scene, &helper_pod(&json!({"fenced": []}), None));
    let created = scene.object(HELPER);
    assert_eq!(created["spec"]["priorityClassName"], Value::Null);
    assert_eq!(created["spec"]["runtimeClassName"], "sandbox");
}

/// The plan of a real run, and the cluster at its start, with the victims.
struct Genuine {
    plan: Value,
    cluster: Cluster,
}

/// The stored plans, the latest last.
fn plans(cluster: &Cluster) -> Vec<Value> {
    cluster
        .all("configmaps")
        .iter()
        .filter_map(|configmap| configmap["data"]["plan"].as_str())
        .map(|plan| serde_json::from_str(plan).unwrap())
        .collect()
}

fn first_run(cluster: &Cluster) -> bool {
    !plans(cluster).is_empty()
}

fn second_run(cluster: &Cluster) -> bool {
    plans(cluster).len() > 1
}

fn record(scene: &Scene, command: &str, has_begun: fn(&Cluster) -> bool) -> Genuine {
    let words: Vec<&str> = command.split(' ').chain(["--yes"]).collect();
    scene.kill_when(&words, has_begun);
    let plan = scene.cluster(|cluster| plans(cluster).pop().unwrap());

    scene.cluster(|cluster| cluster.replication = None);
    add_victims(scene);
    scene.cluster(|cluster| cluster.has_scheduler = true);
    Genuine {
        plan,
        cluster: scene.cluster(|cluster| cluster.clone()),
    }
}

fn vault() -> Scene {
    let scene = Scene::new("vault", "hashicorp/vault:1.19.2", 3);
    scene.exec(|_, call| {
        let role = if call.ordinal() == 0 {
            "active"
        } else {
            "standby"
        };
        let status = recorded(&format!("vault/documented/status-{role}.txt"));
        let peers = recorded("vault/documented/peers-healthy.txt");
        prints(sections([
            ("program", "vault"),
            ("status", status.as_str()),
            ("peers", peers.as_str()),
            ("capabilities", "root"),
        ]))
    });
    scene
}

fn rethinkdb() -> Scene {
    let scene = Scene::new("s", "rethinkdb:2.4", 3);
    let mut answer = recorded("rethinkdb/2.4.4/healthy.txt");
    for ordinal in 0..3 {
        answer = answer.replace(
            &format!("\"s{}\"", ordinal + 1),
            &format!("\"s-{ordinal}\""),
        );
    }
    scene.exec(move |_, _| prints(sections([("answer", answer.as_str())])));
    scene
}

fn stopped_galera() -> Scene {
    let scene = Scene::new("db", "bitnami/mariadb-galera:11.4", 3);
    let unready = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    for member in scene.names("pods") {
        scene.patch(&format!("pods/{member}"), unready.clone());
    }
    scene.exec(|_, _| fails("ERROR 2002 (HY000): Can't connect to local server through socket"));
    scene
}

fn galera_with_positions() -> Scene {
    let scene = stopped_galera();
    let annotations = json!({POSITION_ANNOTATION: "6f1c2a52-0000-4000-8000-000000000000:7"});
    for member in scene.names("pods") {
        fence(&scene, &member);
        scene.patch(
            &format!("persistentvolumeclaims/data-{member}"),
            json!({"metadata": {"annotations": annotations}}),
        );
    }
    scene
}

pub(crate) fn without_node(scene: Scene, node: &str) -> Scene {
    set_power(&scene, node, false);
    let spec = json!({"renewTime": "2026-01-01T00:00:00.000000Z"});
    scene.add("leases", json!({"metadata": {"name": node}, "spec": spec}));
    scene
}

fn genuine_runs() -> Vec<Genuine> {
    let failed = postgres();
    failed.exec(|_, call| postgres_answer(call, &[0]));
    let migrated = scheduled_scene(&["data"]);
    migrated.run(&MIGRATE).expect_exit(0);
    let scaled = network_volumes();
    scaled
        .run(&[
            "scale-down",
            "q",
            "--by",
            "1",
            "--yes",
            "--allow",
            "data-loss",
        ])
        .expect_exit(0);
    let outdated = network_volumes();
    change_image(&outdated, "q", "busybox:1.38", "two");
    let with_snapshots = with_larger_revision();
    add_snapshot_class(&with_snapshots);

    let first_runs = [
        (
            network_volumes(),
            "scale-down q --by 1 --delete-pvcs --allow data-loss",
        ),
        (network_volumes(), "scale-up q --by 1"),
        (
            network_volumes(),
            "migrate q-1 --allow unknown-role,redundancy",
        ),
        (
            scheduled_scene(&["data"]),
            "migrate db-0 --to node-4 --allow unknown-role",
        ),
        (postgres(), "rebuild db-1"),
        (beside_released_volume(), "adopt db-0 --from pv/old"),
        (postgres(), "restart db-2"),
        (postgres(), "debug db-2"),
        (postgres(), "drain node-3"),
        (postgres(), "promote db --to 1"),
        (one_local_volume(), "promote db --to 1"),
        (
            failed,
            "promote db --to 1 --failover --accept-loss any --allow data-loss",
        ),
        (
            without_node(one_local_volume(), "node-1"),
            "promote db --to 1 --failover --accept-loss any --allow node-off",
        ),
        (
            without_node(network_volumes(), "node-2"),
            "migrate q-1 --allow node-off --allow unknown-role",
        ),
        (vault(), "promote vault --unverified"),
        (rethinkdb(), "promote s --to 1"),
        (stopped_galera(), "promote db --failover"),
        (galera_with_positions(), "promote db --failover"),
        (outdated, "rollout q --allow unknown-role"),
        (with_larger_revision(), "resize q --size 20Gi"),
        (with_larger_revision(), "resize q --memory 2Gi"),
        (with_snapshots, "resize q --size 20Gi --snapshot"),
    ];
    let mut runs = vec![
        record(&postgres(), "drain node-3", second_run),
        record(&with_larger_revision(), "resize q --size 20Gi", second_run),
        record(
            &beside_released_volume(),
            "adopt db-0 --from pv/old",
            second_run,
        ),
        record(&scaled, "undo q", second_run),
        record(&migrated, "cleanup db", second_run),
    ];
    for (scene, command) in first_runs {
        runs.push(record(&scene, command, first_run));
    }
    runs
}

/// A step of a genuine run, in which one object is replaced by that of a victim.
struct Forgery<'a> {
    genuine: &'a Genuine,
    step: Value,
    victim: &'static str,
    command: &'static str,
}

/// A forger leaves out the checks that would stop a step before its write.
fn remove_checks(value: &mut Value) {
    let Value::Object(fields) = value else {
        return;
    };
    for (name, field) in fields {
        match name.as_str() {
            "requires" | "ensures" => *field = json!([]),
            "when" => *field = json!("always"),
            "appliedWhen" => *field = json!("idempotent"),
            "limit" => *field = json!(2),
            "effect" => {}
            _ => remove_checks(field),
        }
    }
}

fn replace_object(step: &Value, own: &Value, victim: &Value) -> Value {
    let mut text = step.to_string();
    for field in ["name", "uid"] {
        text = text.replace(
            &own["metadata"][field].to_string(),
            &victim["metadata"][field].to_string(),
        );
    }
    serde_json::from_str(&text).unwrap()
}

fn forgeries<'a>(genuine: &'a Genuine, victim: &'static str) -> Vec<Forgery<'a>> {
    let mut steps = steps_of(&genuine.plan).as_array().unwrap().clone();
    for phase in genuine.plan["phases"].as_array().unwrap() {
        let undo = &phase["undo"];
        steps.extend(undo["wayBack"].as_array().into_iter().flatten().cloned());
        if undo["finally"].is_object() {
            steps.push(undo["finally"].clone());
        }
    }

    let (resource, _) = victim.split_once('/').unwrap();
    let mut found = Vec::new();
    for mut step in steps {
        remove_checks(&mut step);
        for own in genuine.cluster.all(resource) {
            // Labels and containers have the same names as these kinds.
            let has_uid = step
                .to_string()
                .contains(&own["metadata"]["uid"].to_string());
            if matches!(resource, "statefulsets" | "services") && !has_uid {
                continue;
            }

            let forged = replace_object(&step, own, genuine.cluster.find(victim).unwrap());
            for (command, part) in [("resume", "effect"), ("undo", "undo")] {
                if forged[part] != step[part] {
                    found.push(Forgery {
                        genuine,
                        step: forged.clone(),
                        victim,
                        command,
                    });
                }
            }
        }
    }
    found
}

fn attempt(forgery: &Forgery<'_>) -> Output {
    // On the machine that has recorded the run, its local copy would expose the forgery first.
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| cluster.clone_from(&forgery.genuine.cluster));
    scene.exec(|_, _| prints(""));

    let mut plan = forgery.genuine.plan.clone();
    plan["phases"] = json!([{"steps": [forgery.step]}]);
    plan["partOf"] = Value::Null;
    write_journal(&scene, plan, usize::from(forgery.command == "undo"));

    let set = forgery.genuine.plan["workload"]["name"].as_str().unwrap();
    let mut args = vec![forgery.command, set, "--yes", "--run", ID, "--timeout=3s"];
    // Inside its namespace, the override lets a journal name any object.
    if [FOREIGN_VOLUME, NEIGHBOUR_VOLUME, RESERVED_NODE].contains(&forgery.victim) {
        args.extend(OVERRIDE);
    }

    // A step without the ones before it may wait in vain, and a pause ignores the timeout.
    let running = scene.start(&args);
    if !running.let_pass(Duration::from_secs(10)) {
        running.signal("KILL");
    }
    let output = running.wait();
    assert_eq!(
        harm(&scene),
        [""; 0],
        "{args:?} of {}: {output:?}",
        forgery.step
    );
    output
}

#[test]
fn no_reference_in_a_genuine_journal_can_be_turned_against_a_victim() {
    let runs = genuine_runs();
    for &goal in Goal::VARIANTS {
        let has_goal =
            |run: &Genuine| run.plan["goal"] == goal || run.plan["goal"].get(goal).is_some();
        assert!(
            runs.iter().any(has_goal),
            "no genuine run has the goal {goal}"
        );
    }

    for (victim, refusal) in [
        (FOREIGN_VOLUME, VOLUME_REFUSAL),
        (NEIGHBOUR_VOLUME, VOLUME_REFUSAL),
        (RESERVED_NODE, NODE_REFUSAL),
        ("persistentvolumeclaims/data-victim-0", "data-victim-0"),
        ("pods/victim-0", "is not a member"),
        ("services/victim", "victim"),
        ("statefulsets/victim", "victim"),
    ] {
        let cases: Vec<_> = runs.iter().flat_map(|run| forgeries(run, victim)).collect();
        let refused = AtomicUsize::new(0);
        for_each(sample(&cases), |forgery| {
            if attempt(forgery).contains(refusal) {
                refused.fetch_add(1, Ordering::Relaxed);
            }
        });
        assert!(
            refused.into_inner() > 0,
            "none of {} forgeries has reached the check of {victim}",
            cases.len()
        );
    }
}
