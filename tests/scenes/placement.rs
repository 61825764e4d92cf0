//! Which members share a node after a plan, and what the failure of that node would cost.

use serde_json::{Value, json};

use crate::databases::two_sets;
use crate::exec::prints;
use crate::postgres::{on_three_nodes, postgres};
use crate::primary_volumes::{dry_run, patch_volume};
use crate::report::{codes, finding};
use crate::routes::without_write_service;
use crate::scene::{Scene, stateful_set};

/// Three etcd voters on three nodes.
fn voters(class: &str) -> Scene {
    let mut set = stateful_set("db", "quay.io/coreos/etcd:v3.6.4", 3);
    set["kind"] = json!("StatefulSet");
    set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!(class);
    let variables = json!([{"name": "ETCD_DATA_DIR", "value": "/data"}]);
    set["spec"]["template"]["spec"]["containers"][0]["env"] = variables;
    let scene = on_three_nodes(&set.to_string());
    scene.exec(|_, call| {
        let header = json!({"cluster_id": 7, "member_id": 100 + call.ordinal()});
        let member = |ordinal: usize| {
            let name = format!("db-{ordinal}");
            let urls = [format!("http://{name}.db:2380")];
            json!({"ID": 100 + ordinal, "name": name, "peerURLs": urls, "clientURLs": ["x"]})
        };
        let status = json!({
            "header": header, "version": "3.6.4", "leader": 100, "dbSize": 1,
            "raftIndex": 9, "raftAppliedIndex": 9, "raftTerm": 2,
        });
        let has = |word: &str| call.args().iter().any(|one| one.contains(word));
        if has("status") {
            return prints(json!([{"Endpoint": "127.0.0.1:2379", "Status": status}]).to_string());
        }
        let members = [0, 1, 2].map(member);
        prints(json!({"header": header, "members": members}).to_string())
    });
    scene
}

/// Puts a member with its local volume on a node.
pub(crate) fn put(scene: &Scene, member: &str, node: &str) {
    let is_node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
    let affinity = json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [is_node]}]}});
    let spec = json!({"spec": {"nodeAffinity": affinity}});
    patch_volume(scene, &format!("data-{member}"), spec);
    scene.patch(
        &format!("pods/{member}"),
        json!({"spec": {"nodeName": node}}),
    );
}

fn node_of(plan: &Value) -> &str {
    plan["goal"]["migrate"]["to"]
        .as_str()
        .unwrap_or_else(|| panic!("{}", plan["goal"]))
}

#[test]
fn a_move_that_puts_the_quorum_on_one_node_needs_an_override() {
    for (class, line) in [
        ("local-path", "migrate db-2"),
        ("local-path", "migrate db-2 --to node-1"),
        ("local-path", "drain node-3 --for-good"),
        ("network", "migrate db-2"),
        ("network", "drain node-3"),
    ] {
        let scene = voters(class);
        let refused = dry_run(&scene, line, 4, "that node would cost the quorum");
        assert!(refused.contains("--allow redundancy"), "{refused:?}");
        let overridden = format!("{line} --allow redundancy");
        dry_run(&scene, &overridden, 0, "would cost the quorum");

        scene.cluster(|cluster| cluster.make_node("node-4"));
        dry_run(&scene, &line.replace("node-1", "node-4"), 0, "dry run");
    }
}

#[test]
fn a_move_that_makes_nothing_worse_needs_no_override() {
    let scene = voters("local-path");
    put(&scene, "db-2", "node-2");
    dry_run(
        &scene,
        "migrate db-2 --to node-1",
        0,
        "that node costs the quorum",
    );
    assert_eq!(node_of(&scene.plan(&["migrate", "db-2"])), "node-3");

    // Replicas need no quorum.
    dry_run(&postgres(), "migrate db-2", 0, "that node takes both down");
}

#[test]
fn a_lost_member_is_replaced_without_an_override() {
    let scene = voters("local-path");
    scene.cluster(|cluster| {
        cluster.set_power("node-3", false);
        cluster.update_conditions("node-3");
    });
    let line = "rebuild db-2 --allow node-off";
    dry_run(&scene, line, 0, "a failure of that node costs the quorum");
}

#[test]
fn the_members_of_all_statefulsets_count() {
    let scene = two_sets();
    for (member, node) in [
        ("db-0", "node-1"),
        ("db-read-0", "node-2"),
        ("db-read-1", "node-2"),
    ] {
        put(&scene, member, node);
    }
    assert_eq!(node_of(&scene.plan(&["migrate", "db-read-1"])), "node-3");

    put(&scene, "db-read-0", "node-1");
    for verb in ["migrate", "rebuild"] {
        let line = format!("{verb} db-read-1 --to node-1");
        dry_run(&scene, &line, 4, "would cost every copy");
    }
}

#[test]
fn status_warns_whether_or_not_a_node_is_free() {
    let scene = voters("local-path");
    assert!(!codes(&scene.status("db")).contains(&"node-shared"));

    put(&scene, "db-2", "node-1");
    scene.patch("nodes/node-3", json!({"spec": {"unschedulable": true}}));
    let shared = finding(&scene.status("db"), "node-shared").clone();
    assert_eq!(shared["severity"], "warning");
    assert!(shared.to_string().contains("costs the quorum"), "{shared}");

    let one_node = Scene::new("db", "busybox:1.37", 3);
    assert_eq!(
        finding(&one_node.status("db"), "node-shared")["severity"],
        "note"
    );
}

#[test]
fn a_switchover_prefers_a_candidate_on_another_node() {
    let scene = postgres();
    dry_run(&scene, "promote db", 0, "from db-0 to db-1");
    put(&scene, "db-1", "node-1");
    dry_run(&scene, "promote db", 0, "from db-0 to db-2");
    dry_run(&scene, "restart db", 0, "from db-0 to db-2");
}

#[test]
fn an_exchange_names_the_next_node_of_the_primary() {
    let scene = without_write_service(postgres());
    put(&scene, "db-1", "node-1");
    dry_run(&scene, "promote db", 0, "db-0 will run on node-3");
    dry_run(
        &scene,
        "promote db --to db-1",
        0,
        "db-0 will run on node-1 again",
    );
}

#[test]
fn a_drain_names_the_members_that_would_be_down_after_its_exchange() {
    let scene = without_write_service(postgres());
    put(&scene, "db-2", "node-1");
    let reason = "after db-1 has exchanged its volumes with db-0, db-1 would be down together \
                  with db-2";
    let refused = dry_run(&scene, "drain node-1", 4, reason);
    assert!(!refused.contains("all data must stay"), "{refused:?}");
}
