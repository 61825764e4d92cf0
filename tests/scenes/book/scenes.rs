//! The clusters that the screens of the documentation show.

use serde_json::{Value, json};

use crate::exec::{Call, prints};
use crate::interruptions::{add_finalizer, remove_finalizer};
use crate::postgres::{on_three_nodes, postgres};
use crate::promotions::postgres_answer;
use crate::recorded;
use crate::restart::add_first_revision;
use crate::scene::Scene;

pub(super) fn named(name: &str) -> Scene {
    match name {
        "examples" => examples(),
        "postgres" => healthy(),
        "chart" => crate::exchange_sweep::one_local_volume(),
        "flux" => managed_by_flux(),
        "mover" => with_mover(),
        "migrated" => migrated(),
        "dead-node" => dead_node(),
        "full-volume" => full_volume(),
        "interrupted" => interrupted(),
        "writes-down" => crate::pause::killed_in_pause(),
        "stuck-rollout" => stuck_rollout(),
        "fenced" => fenced(),
        "two-statefulsets" => crate::databases::two_sets(),
        "two-statefulsets-of-a-chart" => {
            crate::routes::without_write_service(crate::databases::two_sets())
        }
        "etcd" => etcd(),
        "namespace-owner" => crate::namespace_owner::with_undeclared_roles(),
        "hooks" => hooks(),
        "upgrade" => crate::upgrades::before_upgrade(),
        "old-volumes" => crate::adopt::beside_sources_of_the_book(),
        _ => panic!("there is no scene {name}"),
    }
}

fn examples() -> Scene {
    let scene = Scene::in_namespace("shop");
    link_examples(&scene);
    scene
}

pub(super) fn link_examples(scene: &Scene) {
    scene
        .shell(&format!(
            "ln -s {} examples",
            shell_words::quote(&format!("{}/examples", super::ROOT))
        ))
        .expect_exit(0);
}

fn healthy() -> Scene {
    ready_to_migrate(postgres(), "db")
}

/// The healthy database under another name. Its Service for writes stays `db-rw`.
pub(super) fn renamed(name: &'static str) -> Scene {
    let manifest = include_str!("../../cluster/workloads/postgres.yaml")
        .replace(": db-0", &format!(": {name}-0"))
        .replace("name: db,", &format!("name: {name},"))
        .replace(
            "configMap: {name: db",
            &format!("configMap: {{name: {name}"),
        )
        .replace("serviceName: db", &format!("serviceName: {name}"));
    let scene = on_three_nodes(&manifest);
    scene.exec(move |_, call| match call.args()[..] {
        _ if call.argv[0] == "du" => prints("40960\t/data"),
        [_] => {
            let answer = recorded(&format!("postgres/17/promote-db-{}.json", call.ordinal()))
                .replace("\"db-", &format!("\"{name}-"))
                .replace("\"db_", &format!("\"{}_", name.replace('-', "_")))
                .replace(".db\"", &format!(".{name}\""));
            prints(answer)
        }
        [] if call.argv[2].contains("relpersistence") => prints("end"),
        _ => None,
    });
    ready_to_migrate(scene, name)
}

fn ready_to_migrate(scene: Scene, name: &str) -> Scene {
    add_first_revision(&scene, name);
    scene.add(
        "storageclasses",
        json!({
            "metadata": {"name": "fast"},
            "provisioner": "rancher.io/local-path",
            "volumeBindingMode": "WaitForFirstConsumer",
        }),
    );
    scene.cluster(|cluster| cluster.make_node("node-4"));
    scene
}

/// A Kustomization has applied the StatefulSet and the Service for writes.
fn managed_by_flux() -> Scene {
    let scene = healthy();
    let labels = json!({"kustomize.toolkit.fluxcd.io/name": "shop"});
    for object in ["statefulsets/db", "services/db-rw"] {
        scene.patch(object, json!({"metadata": {"labels": labels}}));
    }
    scene
}

/// The healthy database, in a cluster where a migration of any member runs to its end.
fn with_mover() -> Scene {
    let scene = healthy();
    scene.cluster(|cluster| cluster.has_scheduler = true);
    scene.exec(|cluster, call| {
        let argv: Vec<&str> = call.argv.iter().map(String::as_str).collect();
        let is_member = call.pod.starts_with("db-");
        match argv[..] {
            ["du", ..] => prints("40960\t/data"),
            ["sh", ..] if is_member && call.args().len() == 1 => {
                prints(recorded(&format!("postgres/17/promote-{}.json", call.pod)))
            }
            ["sh", ..] if is_member => postgres_answer(call, &[]),
            // The new volume is empty.
            ["sh", "-c", _, "kubectl-stateful", _] => prints(""),
            // These volumes have no files, so a pass ends like its verification.
            [mover, "send"] => cluster.run_command(&Call {
                argv: vec![mover.to_owned(), "verify".to_owned()],
                ..call.clone()
            }),
            _ => cluster.run_command(call),
        }
    });
    scene
}

/// db-2 has moved to node-4, and its old volume is kept.
fn migrated() -> Scene {
    let scene = with_mover();
    // The screen shows the age of an object, and all objects of a scene are from 1 January 2026.
    scene.cluster(|cluster| cluster.now = "2026-01-04T12:00:00Z".parse().unwrap());
    for node in ["node-3", "node-4"] {
        crate::after_start::set_bytes(&scene, node, &(412 * crate::after_start::MI));
    }
    scene.run(&["migrate", "db-2", "--yes"]).expect_exit(0);
    scene
}

fn dead_node() -> Scene {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[0]));
    scene.cluster(|cluster| {
        cluster.set_power("node-1", false);
        cluster.update_conditions("node-1");
    });
    let since = scene.now() - jiff::SignedDuration::from_mins(12);
    let down = json!({"type": "Ready", "status": "Unknown", "lastTransitionTime": since});
    scene.patch("nodes/node-1", json!({"status": {"conditions": [down]}}));
    scene
}

fn full_volume() -> Scene {
    let manifest = include_str!("../../cluster/workloads/postgres.yaml").replace("1Gi", "10Gi");
    let scene = on_three_nodes(&manifest);
    scene.exec(|_, call| postgres_answer(call, &[]));
    scene.patch(
        "storageclasses/local-path",
        json!({"allowVolumeExpansion": true, "parameters": {"expansion": "online"}}),
    );
    add_first_revision(&scene, "db");
    scene.cluster(|cluster| cluster.used_bytes = (10 << 30) / 100 * 92);
    scene
}

fn interrupted() -> Scene {
    let scene = postgres();
    add_finalizer(&scene, "db-2");
    let run = scene.start(&["scale-down", "db", "--by", "1", "--yes"]);
    run.wait_for_text("is terminating");
    run.interrupt().expect_exit(130);
    remove_finalizer(&scene, "db-2");
    scene
}

/// The image of revision 2 does not exist.
fn stuck_rollout() -> Scene {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[]));
    crate::restart::change_image(&scene, "db", "docker.io/library/postgres:17.99", "two");
    crate::restart::fail_to_pull(&scene, "db-2");
    scene
}

/// The fence of a failover, and the taint of an abandoned migration.
fn fenced() -> Scene {
    let scene = postgres();
    crate::promotions::fence(&scene, "db-0");
    let value = kubectl_stateful::model::relocation_taint_value(&"shop".into(), "db");
    let taint = json!({
        "key": "kubectl-stateful.io/migrating-20260101-030000-000",
        "value": value,
        "effect": "NoSchedule",
    });
    scene.patch("nodes/node-2", json!({"spec": {"taints": [taint]}}));
    scene
}

fn etcd() -> Scene {
    let scene = on_three_nodes(
        &include_str!("../../cluster/workloads/etcd.yaml").replace("replicas: 3", "replicas: 5"),
    );
    let id = |ordinal: usize| 0x8e9e_05c5_2164_6940_u64 + ordinal as u64;
    let member = |at| {
        json!({
            "ID": id(at),
            "name": format!("etcd-{at}"),
            "peerURLs": [format!("http://etcd-{at}.etcd:2380")],
            "clientURLs": ["x"],
        })
    };
    let mut members: Vec<Value> = (0..5).map(member).collect();
    scene.exec(move |_, call| {
        // The book removes etcd-4.
        if call.argv.iter().any(|word| word == "remove") {
            members.truncate(4);
        }

        let header = json!({
            "cluster_id": 7,
            "member_id": id(call.ordinal()),
            "revision": 1,
            "raft_term": 2,
        });
        let status = json!({
            "header": header,
            "version": "3.6.4",
            "dbSize": 1,
            "leader": id(0),
            "raftIndex": 9,
            "raftTerm": 2,
            "raftAppliedIndex": 9,
        });
        prints(if call.argv.iter().any(|word| word == "status") {
            json!([{"Endpoint": "127.0.0.1:2379", "Status": status}]).to_string()
        } else {
            json!({"header": header, "members": members}).to_string()
        })
    });
    scene
}

/// A StatefulSet with the annotations of the page.
fn hooks() -> Scene {
    let scene = Scene::new("web", "busybox:1.37", 3);
    let yaml = include_str!("../../../docs/hooks.md")
        .split("```")
        .find_map(|block| block.strip_prefix("yaml\n"));
    scene.patch(
        "statefulsets/web",
        serde_saphyr::from_str(yaml.unwrap()).unwrap(),
    );
    scene.exec(|_, _| prints("peer"));
    scene
}
