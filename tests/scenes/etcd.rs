//! etcd: members that rejoin during their removal.

use serde_json::{Value, json};

use crate::exec::{fails, prints};
use crate::scene::Scene;

fn member(at: usize, id: u32) -> Value {
    let url = format!("http://etcd-{at}.etcd-headless:2380");
    json!({"ID": id, "name": format!("etcd-{at}"), "peerURLs": [url], "clientURLs": ["x"]})
}

/// The kubelet restarts the container of a removed member until its pod is deleted. Bitnami's image
/// then wipes the data and adds a new member.
#[test]
fn member_that_rejoins_during_its_removal_is_removed_again() {
    let scene = Scene::new("etcd", "docker.io/bitnami/etcd:3.6.4-debian-12-r3", 4);
    let members = std::sync::Arc::new(std::sync::Mutex::new(
        (0..4)
            .zip(100..)
            .map(|(at, id)| member(at, id))
            .collect::<Vec<_>>(),
    ));
    let shared = std::sync::Arc::clone(&members);
    let mut has_rejoined = false;
    scene.exec(move |cluster, call| {
        let mut members = shared.lock().unwrap();
        let own = members
            .iter()
            .find(|member| member["name"] == call.pod)
            .map(|member| member["ID"].clone());
        let header = json!({"cluster_id": 7, "member_id": own, "revision": 1, "raft_term": 2});
        let args = call.args();
        let has = |word: &str| args.iter().any(|one| one.contains(word));
        if args == ["etcd-3.etcd-headless"] {
            members.retain(|member| member["name"] != "etcd-3");
            return prints("");
        }
        if has("remove") {
            let id = args.last().and_then(|id| u64::from_str_radix(id, 16).ok());
            members.retain(|member| member["ID"].as_u64() != id);
            return prints("{}");
        }
        if own.is_none() {
            return fails("connection refused");
        }
        // A scene deletes pods immediately, so the member can only be added afterwards.
        if cluster.find("pods/etcd-3").is_none() && !has_rejoined {
            has_rejoined = true;
            members.push(member(3, 999));
        }
        if has("status") {
            let status = json!({
                "header": header,
                "version": "3.6.4",
                "dbSize": 1,
                "leader": 100,
                "raftIndex": 9,
                "raftTerm": 2,
                "raftAppliedIndex": 9,
            });
            return prints(json!([{"Endpoint": "127.0.0.1:2379", "Status": status}]).to_string());
        }
        has("list").then(|| prints(json!({"header": header, "members": *members}).to_string()))?
    });
    let output = scene.run(&[
        "scale-down",
        "etcd",
        "--replicas",
        "3",
        "--yes",
        "--timeout",
        "5s",
    ]);
    assert_eq!(
        (output.code, scene.names("pods").len()),
        (Some(0), 3),
        "{output:?}"
    );
    let members = members.lock().unwrap();
    assert_eq!(
        members.len(),
        3,
        "a member that rejoined during its removal stays in the member list: {members:?} {output:?}"
    );
}

#[test]
fn removal_beside_a_voter_without_a_pod_needs_an_override_and_completes() {
    let scene = Scene::new("etcd", "etcd:3.6.4", 3);
    let mut members: Vec<Value> = (0..4).zip(100..).map(|(at, id)| member(at, id)).collect();
    scene.exec(move |_, call| {
        let (args, own) = (call.args(), 100 + call.ordinal());
        let header = json!({"cluster_id": 7, "member_id": own});
        if args
            .iter()
            .any(|one| one.contains("remove") || one.starts_with("etcd-2"))
        {
            members.retain(|member| member["name"] != "etcd-2");
            return prints("{}");
        }
        if members.iter().all(|member| member["ID"] != own) {
            return fails("connection refused");
        }
        let status =
            json!({"header": header, "version": "3.6.4", "leader": 100, "raftAppliedIndex": 9});
        let list = json!({"header": header, "members": members});
        prints(
            if args.contains(&"list") {
                list
            } else {
                json!([{"Endpoint": "", "Status": status}])
            }
            .to_string(),
        )
    });
    let down = [
        "scale-down",
        "etcd",
        "--by",
        "1",
        "--yes",
        "--timeout",
        "20s",
    ];
    let refused = scene.run(&down).expect_exit(4);
    assert!(
        refused.contains("only 2 of the 3 voters that would remain are known to be up"),
        "{refused:?}"
    );
    scene
        .run(&[&down[..], &["--allow", "redundancy"]].concat())
        .expect_exit(0);
}

#[test]
fn answer_of_another_member_is_not_taken_for_that_of_the_pod() {
    let scene = Scene::new("etcd", "etcd:3.6.4", 3);
    scene.exec(|_, call| {
        let header = json!({"cluster_id": 7, "member_id": 100});
        let status =
            json!({"header": header, "version": "3.6.4", "leader": 100, "raftAppliedIndex": 9});
        let list =
            json!({"header": header, "members": [member(0, 100), member(1, 101), member(2, 102)]});
        prints(
            if call.args().contains(&"list") {
                list
            } else {
                json!([{"Endpoint": "", "Status": status}])
            }
            .to_string(),
        )
    });
    let refused = scene
        .run(&[
            "scale-down",
            "etcd",
            "--by",
            "1",
            "--allow",
            "redundancy",
            "--dry-run",
        ])
        .expect_exit(4);
    assert!(
        refused.contains("etcdctl reached etcd-0 instead"),
        "{refused:?}"
    );
}
