//! `scale-up`, and what `status` reports after `kubectl scale` has started removed members.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::exec::{fails, prints};
use crate::fault::{Fault, When};
use crate::postgres::{on_three_nodes, postgres};
use crate::recorded;
use crate::report::finding;
use crate::scene::Scene;
use crate::sweep::for_each_change;

const ETCD_UP: [&str; 6] = ["scale-up", "etcd", "--by", "1", "--delete-pvcs", "--yes"];

const DB_UP: [&str; 5] = ["scale-up", "db", "--by", "1", "--yes"];

fn scale(scene: &Scene, set: &str, replicas: u32) {
    scene.patch(
        &format!("statefulsets/{set}"),
        json!({"spec": {"replicas": replicas}}),
    );
}

#[track_caller]
fn assert_refused(scene: &Scene, args: &[&str], text: &str) {
    let output = scene.run(args).expect_exit(4);
    assert!(
        output.contains(text) && scene.changes().is_empty(),
        "{output:?}"
    );
}

fn member(at: u32) -> Value {
    json!({
        "ID": 100 + at,
        "name": format!("etcd-{at}"),
        "peerURLs": [format!("http://etcd-{at}.etcd:2380")],
    })
}

/// Three PVCs of etcd, of which the first `listed` belong to members and the first `replicas` to
/// pods. Returns the member list, too.
fn etcd(state: &str, listed: u32, replicas: u32) -> (Scene, Arc<Mutex<Vec<Value>>>) {
    let flag = format!("--initial-cluster-state={state}");
    let scene = on_three_nodes(
        &include_str!("../cluster/workloads/etcd.yaml")
            .replace("--initial-cluster-state=new", &flag),
    );
    scale(&scene, "etcd", replicas);
    scene.cluster(|cluster| {
        cluster.helper_log = Some("newRaft abc [peers: [], term: 0, commit: 0]");
    });
    let members = Arc::new(Mutex::new((0..listed).map(member).collect::<Vec<_>>()));
    let shared = Arc::clone(&members);
    scene.exec(move |cluster, call| {
        let mut members = shared.lock().unwrap();
        let has_pod = cluster.find("pods/etcd-2").is_some();
        if let Some(added) = members.get_mut(2).filter(|_| has_pod) {
            added["name"] = json!("etcd-2");
        }
        let Some(own) = members
            .iter()
            .find(|member| member["name"] == call.pod)
            .cloned()
        else {
            return fails("connection refused");
        };
        let header = json!({"cluster_id": 7, "member_id": own["ID"]});
        match call.args()[3..] {
            ["endpoint", "status"] => {
                let status = json!({
                    "header": header,
                    "version": "3.5.0",
                    "leader": 100,
                    "raftAppliedIndex": 9,
                    "isLearner": own["isLearner"] == true,
                });
                return prints(
                    json!([{
                        "Endpoint": "127.0.0.1:2379",
                        "Status": status,
                    }])
                    .to_string(),
                );
            }
            ["member", "list"] => {}
            [
                "member",
                "add",
                "etcd-2",
                "--learner",
                "--peer-urls=http://etcd-2.etcd:2380",
            ] if !has_pod => {
                members.push(json!({
                    "ID": 0xabc,
                    "peerURLs": member(2)["peerURLs"],
                    "isLearner": true,
                }));
            }
            ["member", "promote", "abc"] if has_pod => {
                members[2]["isLearner"] = json!(false);
                return fails("it was applied, but etcdctl failed");
            }
            ["member", "remove", "abc"] => members.truncate(2),
            _ => return None,
        }
        prints(json!({"header": header, "members": *members}).to_string())
    });
    (scene, members)
}

#[test]
fn etcd_member_is_added_as_a_learner_on_an_empty_volume_and_promoted() {
    let (scene, members) = etcd("existing", 2, 2);
    let claim = || scene.object("persistentvolumeclaims/data-etcd-2")["metadata"]["uid"].clone();
    let old = claim();
    let keeping = scene
        .run(&["scale-up", "etcd", "--by", "1", "--dry-run"])
        .expect_exit(0);
    assert!(
        keeping.contains("the old data of etcd-2 stays on"),
        "{keeping:?}"
    );
    let output = scene.run(&ETCD_UP).expect_exit(0);
    assert!(
        output.contains("scale-up 2 -> 3 done; deleted pvc/data-etcd-2") && claim() != old,
        "{output:?}"
    );
    assert_eq!(members.lock().unwrap()[2]["isLearner"], false);
    let undo = scene.run(&["undo", "etcd", "--yes"]).expect_exit(4);
    assert!(undo.contains("remove the new members with"), "{undo:?}");
}

#[test]
fn scale_up_is_resumed_after_a_crash_at_any_change() {
    let (baseline, _) = etcd("existing", 2, 2);
    baseline.run(&ETCD_UP).expect_exit(0);
    for_each_change(&baseline, |change| {
        let (scene, members) = etcd("existing", 2, 2);
        scene.run_with_fault(&ETCD_UP, change, Fault::Killed(When::BeforeResponse));
        let resumed = scene.run(&["resume", "etcd", "--yes", "--take-over"]);
        if scene.names("pods").len() == 3 {
            assert_eq!(
                members.lock().unwrap()[2]["isLearner"],
                false,
                "{change}: {resumed:?}"
            );
        } else {
            assert!(scene.changes().is_empty(), "{change}: {resumed:?}");
        }
    });
}

#[test]
fn learner_without_a_pod_is_removed_by_undo() {
    let (scene, members) = etcd("existing", 2, 2);
    scene.kill_when(&ETCD_UP, |cluster| {
        let entries = cluster
            .all("configmaps")
            .first()
            .map(|journal| journal["data"]["entries"].to_string());
        entries.is_some_and(|entries| entries.matches("done").count() == 2)
    });
    assert_eq!(members.lock().unwrap().len(), 3);
    scene
        .run(&["undo", "etcd", "--yes", "--take-over"])
        .expect_exit(0);
    assert_eq!(
        (members.lock().unwrap().len(), scene.names("pods").len()),
        (2, 2)
    );
}

#[test]
fn etcd_member_joins_although_its_template_would_found_a_cluster() {
    etcd("new", 2, 2).0.run(&ETCD_UP).expect_exit(0);
}

#[test]
fn member_that_is_still_listed_keeps_its_volume() {
    let (scene, _) = etcd("new", 3, 2);
    assert_refused(&scene, &ETCD_UP, "the cluster still lists etcd-2");
    let output = scene
        .run(&["scale-up", "etcd", "--by", "1", "--yes"])
        .expect_exit(0);
    assert!(
        output.contains("etcd-2 starts on pvc/data-etcd-2"),
        "{output:?}"
    );
}

#[test]
fn changed_template_stops_a_resumed_run() {
    let (scene, members) = etcd("existing", 2, 2);
    scene.kill_when(&ETCD_UP, |cluster| {
        cluster.find("persistentvolumeclaims/data-etcd-2").is_none()
    });
    scene.patch(
        "statefulsets/etcd",
        json!({"status": {"updateRevision": "two"}}),
    );
    let output = scene
        .run(&["resume", "etcd", "--yes", "--take-over"])
        .expect_exit(5);
    assert!(
        output.contains("the pod template has changed") && members.lock().unwrap().len() == 2,
        "{output:?}"
    );
}

#[test]
fn unlisted_etcd_pods_that_are_a_majority_are_critical() {
    for (listed, severity) in [(2, "warning"), (1, "critical")] {
        let report = etcd("new", listed, 3).0.status("etcd");
        let found = finding(&report, "pod-without-member");
        assert_eq!(found["severity"], severity);
        assert_eq!(
            found["next"],
            format!("kubectl scale statefulset etcd --replicas {listed} -n shop")
        );
    }
}

#[test]
fn etcd_pod_with_a_cluster_of_its_own_is_critical() {
    let (scene, _) = etcd("new", 2, 3);
    scene.exec(|_, call| {
        let (own, is_alone) = (100 + call.ordinal(), call.pod == "etcd-2");
        let (cluster, leader, members) = if is_alone {
            (8, own, vec![member(2)])
        } else {
            (7, 100, vec![member(0), member(1)])
        };
        let header = json!({"cluster_id": cluster, "member_id": own});
        let status = json!({
            "header": header,
            "version": "3.5.0",
            "leader": leader,
            "raftAppliedIndex": if is_alone { 9 } else { 900 },
        });
        let answer = if call.args().contains(&"list") {
            json!({"members": members})
        } else {
            json!([{"Endpoint": "", "Status": status}])
        };
        prints(answer.to_string())
    });
    let report = scene.status("etcd");
    let found = finding(&report, "pod-without-member");
    assert_eq!(found["severity"], "critical");
    assert_eq!(
        found["next"],
        "kubectl scale statefulset etcd --replicas 2 -n shop"
    );
    assert_eq!(
        finding(&report, "separate-cluster")["options"][1]["command"],
        found["next"]
    );
}

/// db-2 was removed with its slot, and streams only after the slot is created and it is pointed to
/// the primary.
fn postgres_without_slot() -> Scene {
    let scene = postgres();
    scale(&scene, "db", 2);
    let (mut has_slot, mut streams) = (false, false);
    scene.exec(move |_, call| match (call.pod.as_str(), &call.args()[..]) {
        ("db-0", [statement]) if statement.contains("pg_create_physical_replication_slot") => {
            has_slot = statement.contains("'db_2'");
            prints("")
        }
        ("db-2", ["db-0.db.shop.svc", "5432", "db_2"]) => {
            streams = has_slot;
            prints("")
        }
        (pod, [_]) => {
            let mut server: Value =
                serde_json::from_str(&recorded(&format!("postgres/17/promote-{pod}.json")))
                    .unwrap();
            server["slots"]
                .as_array_mut()
                .unwrap()
                .retain(|slot| has_slot || slot["slot_name"] != "db_2");
            server["standbys"]
                .as_array_mut()
                .unwrap()
                .retain(|row| streams || row["application_name"] != "db-2");
            if pod == "db-2" && !streams {
                server["wal_receiver"] = Value::Null;
                server["settings"]["primary_slot_name"] = json!("db_2");
            }
            prints(server.to_string())
        }
        _ => None,
    });
    scene
}

#[test]
fn standby_without_a_slot_is_inspected_and_gets_its_slot() {
    let scene = postgres_without_slot();
    scene.cluster(|cluster| cluster.has_scheduler = true);
    scene.kill_when(&DB_UP, |cluster| {
        cluster.all("statefulsets")[0]["spec"]["replicas"] == 3
    });
    let output = scene
        .run(&["resume", "db", "--yes", "--take-over"])
        .expect_exit(0);
    assert!(
        output.contains("make db-2 replicate from db-0: done"),
        "{output:?}"
    );
}

#[test]
fn missing_slot_is_reported_with_the_repair() {
    let scene = postgres_without_slot();
    scale(&scene, "db", 3);
    assert_eq!(
        finding(&scene.status("db"), "slot-missing")["options"][0]["command"],
        "kubectl stateful promote db --to db-0 -n shop"
    );
}

#[test]
fn an_unknown_error_is_quoted_from_the_log_file_of_a_running_server() {
    let scene = postgres_without_slot();
    scale(&scene, "db", 3);
    scene.cluster(|cluster| {
        cluster.log_file = "FATAL:  the moon is in the wrong phase\nLOG:  waiting\n";
    });
    let screen = scene.run(&["status", "db"]).expect_exit(0).stdout;
    assert!(
        screen.contains("the moon is in the wrong phase") && !screen.contains("LOG:"),
        "{screen}"
    );
}

#[test]
fn pvc_of_a_pod_that_a_service_for_writes_selects_is_not_deleted() {
    let scene = postgres_without_slot();
    scene.patch(
        "services/db-rw",
        json!({"spec": {"selector": {"statefulset.kubernetes.io/pod-name": "db-2"}}}),
    );
    assert_refused(
        &scene,
        &[&DB_UP[..], &["--delete-pvcs"]].concat(),
        "service/db-rw selects no ready pod",
    );
}

#[test]
fn a_helper_pod_clones_postgres_unless_the_template_does() {
    let (scene, up) = (
        postgres_without_slot(),
        [&DB_UP[..4], &["--delete-pvcs", "--dry-run"]].concat(),
    );
    let with_init = |policy: Option<&str>| {
        let init = json!([{
            "name": "copy",
            "image": "postgres:17",
            "command": ["pg_basebackup"],
            "restartPolicy": policy,
        }]);
        scene.patch(
            "statefulsets/db",
            json!({"spec": {"template": {"spec": {"initContainers": init}}}}),
        );
    };
    let has_helper = || scene.run(&up).expect_exit(0).contains("in a helper pod");
    assert!(has_helper());
    with_init(Some("Always"));
    assert!(has_helper(), "a sidecar does not run before the server");
    with_init(None);
    assert!(!has_helper());
}

#[test]
fn backup_sidecar_does_not_clone_the_primary() {
    let scene = postgres_without_slot();
    scale(&scene, "db", 1);
    let mut containers =
        scene.object("statefulsets/db")["spec"]["template"]["spec"]["containers"].clone();
    containers
        .as_array_mut()
        .unwrap()
        .push(json!({"name": "backup", "image": "postgres:17", "command": ["pg_basebackup"]}));
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": {"containers": containers}}}}),
    );
    let plan = scene
        .run(&[&DB_UP[..], &["--delete-pvcs", "--dry-run"]].concat())
        .expect_exit(0);
    assert!(plan.contains("in a helper pod (pg_basebackup)"), "{plan:?}");
}

#[test]
fn orphaned_pvc_is_deleted_only_after_its_name_is_typed() {
    let (scene, _) = etcd("existing", 2, 2);
    let running = scene.start_on_terminal(&ETCD_UP[..5]);
    running.wait_for_text("run these 7 steps");
    running.send_keys("y\r");
    running.wait_for_text("type data-etcd-2 to confirm");
    running.send_keys("yes\r");
    running.wait().expect_exit(4);
    assert_eq!(scene.changes(), [] as [String; 0]);
}

#[test]
fn ordinals_are_added_one_at_a_time() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    scene
        .run(&["scale-up", "q", "--replicas", "0"])
        .expect_exit(2);
    scene.cluster(|cluster| cluster.max_pods = 1);
    scene
        .run(&[
            "scale-up",
            "q",
            "--replicas",
            "3",
            "--yes",
            "--step-timeout",
            "1s",
        ])
        .expect_exit(5);
    assert_eq!(scene.object("statefulsets/q")["spec"]["replicas"], 2);
    scene.cluster(|cluster| cluster.max_pods = 3);
    scene.run(&["resume", "q", "--yes"]).expect_exit(0);
    assert_eq!(scene.names("pods"), ["q-0", "q-1", "q-2"]);
}

#[test]
fn volume_of_a_fenced_primary_is_never_reused() {
    let scene = postgres_without_slot();
    crate::promotions::fence(&scene, "db-2");
    assert_refused(
        &scene,
        &[&DB_UP[..], &["--allow", "split-brain"]].concat(),
        "it is a fenced former primary",
    );
}
