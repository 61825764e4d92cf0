//! Rolling restarts and rollouts: their order, their refusals, and interruptions.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::controllers::controller;
use crate::exec::{prints, sections};
use crate::fault::{Fault, When};
use crate::interruptions::{add_finalizer, remove_finalizer};
use crate::mongodb::recorded_section;
use crate::postgres::postgres;
use crate::recorded;
use crate::report::{codes, finding, suggestion};
use crate::scene::Scene;
use crate::sweep::for_each_change;

const RESTART: [&str; 5] = ["restart", "q", "--allow", "unknown-role", "--yes"];
const ROLLOUT: [&str; 5] = ["rollout", "q", "--allow", "unknown-role", "--yes"];

fn three_members() -> Scene {
    let scene = Scene::new("q", "busybox:1.37", 3);
    scene.patch(
        "statefulsets/q",
        json!({"spec": {"updateStrategy": {"type": "RollingUpdate"}}}),
    );
    scene
}

/// The pods that were evicted or deleted, in order.
pub(crate) fn replaced(scene: &Scene) -> Vec<String> {
    let pod = |change: &String| {
        Some(
            change
                .split_once("/pods/")?
                .1
                .split(['/', '?'])
                .next()?
                .to_owned(),
        )
    };
    scene.changes().iter().filter_map(pod).collect()
}

fn strategy(scene: &Scene) -> Value {
    scene.object("statefulsets/q")["spec"]["updateStrategy"].clone()
}

/// Records a template as a revision of a StatefulSet.
pub(crate) fn add_revision(scene: &Scene, set: &Value, name: &str, template: &Value) {
    let metadata = json!({
        "name": name,
        "annotations": set["metadata"]["annotations"],
        "ownerReferences": [controller(set)],
    });
    let (number, data) = (
        scene.names("controllerrevisions").len() + 1,
        json!({"spec": {"template": template}}),
    );
    scene.add(
        "controllerrevisions",
        json!({"metadata": metadata, "revision": number, "data": data}),
    );
}

/// Records the first template of a StatefulSet as its revision.
pub(crate) fn add_first_revision(scene: &Scene, name: &str) {
    let set = scene.object(&format!("statefulsets/{name}"));
    if scene.names("controllerrevisions").is_empty() {
        add_revision(scene, &set, "one", &set["spec"]["template"]);
    }
}

/// Changes the image of a StatefulSet, whose old and new templates become revisions.
pub(crate) fn change_image(scene: &Scene, name: &str, image: &str, revision: &str) {
    add_first_revision(scene, name);
    let set = scene.object(&format!("statefulsets/{name}"));
    let mut template = set["spec"]["template"].clone();
    template["spec"]["containers"][0]["image"] = json!(image);
    add_revision(scene, &set, revision, &template);
    scene.patch(
        &format!("statefulsets/{name}"),
        json!({"spec": {"template": template}}),
    );
}

/// Replaces a pod with one whose image cannot be pulled.
pub(crate) fn fail_to_pull(scene: &Scene, pod: &str) {
    scene.cluster(|cluster| cluster.remove(&format!("pods/{pod}")));
    let container = &scene.object(&format!("pods/{pod}"))["spec"]["containers"][0];
    let waiting = json!({
        "reason": "ImagePullBackOff",
        "message": format!("Back-off pulling image {}", container["image"]),
    });
    let state = json!({
        "name": container["name"],
        "ready": false,
        "restartCount": 0,
        "state": {"waiting": waiting},
    });
    let unready =
        json!({"type": "Ready", "status": "False", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let status = json!({"phase": "Pending", "containerStatuses": [state], "conditions": [unready]});
    scene.patch(&format!("pods/{pod}"), json!({"status": status}));
}

pub(crate) fn changed_template() -> Scene {
    let scene = three_members();
    let own = json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 1}});
    scene.patch("statefulsets/q", json!({"spec": {"updateStrategy": own}}));
    change_image(&scene, "q", "busybox:1.38", "two");
    scene
}

#[test]
fn a_restart_evicts_each_pod_once_and_changes_nothing_else() {
    let scene = three_members();
    assert!(
        scene
            .run(&["restart", "q", "--yes"])
            .expect_exit(4)
            .contains("--allow unknown-role")
    );
    scene.run(&RESTART).expect_exit(0);
    assert_eq!(
        (replaced(&scene), scene.changes().len()),
        (["q-2", "q-1", "q-0"].map(String::from).to_vec(), 3)
    );
    assert!(
        scene
            .run(&["undo", "q", "--yes"])
            .expect_exit(4)
            .contains("cannot be undone")
    );
    assert!(
        scene
            .run(&["resume", "q", "--yes"])
            .expect_exit(0)
            .contains("nothing left to do")
    );
    scene
        .run(&["restart", "q-1", "--allow", "unknown-role", "--yes"])
        .expect_exit(0);
    assert_eq!(replaced(&scene)[3..], ["q-1"]);
}

#[test]
fn a_rollout_that_is_killed_at_any_change_is_resumed_without_a_second_restart() {
    let baseline = changed_template();
    let own = strategy(&baseline);
    baseline.run(&ROLLOUT).expect_exit(0);
    for_each_change(&baseline, |change| {
        let scene = changed_template();
        let first = scene.run_with_fault(&ROLLOUT, change, Fault::Killed(When::BeforeResponse));
        // As on another machine.
        let (mut all, other) = (replaced(&scene), scene.copy());
        let second = match other.names("configmaps").last() {
            Some(journal) => other.run(&[
                "resume",
                "q",
                "--yes",
                "--run",
                &journal.replace("kubectl-stateful.q.", ""),
            ]),
            None => other.run(&ROLLOUT),
        };
        all.extend(replaced(&other));
        assert_eq!(
            (second.code, strategy(&other)),
            (Some(0), own.clone()),
            "{change}: {first:?} {second:?}"
        );
        assert_eq!(all, ["q-2", "q-1", "q-0"], "{change}: {first:?} {second:?}");
    });
}

#[test]
fn after_ctrl_c_no_further_pod_is_evicted_until_resume() {
    let scene = three_members();
    add_finalizer(&scene, "q-2");
    let running = scene.start(&RESTART);
    running.wait_until("an eviction", |_| !replaced(&scene).is_empty());
    running.interrupt().expect_exit(130);
    remove_finalizer(&scene, "q-2");
    assert!(codes(&scene.status("q")).contains(&"unfinished-run"));
    let undone = scene.copy();
    let id = undone
        .names("configmaps")
        .concat()
        .replace("kubectl-stateful.q.", "");
    undone
        .run(&["undo", "q", "--yes", "--run", &id])
        .expect_exit(0);
    undone.run(&["resume", "q", "--yes"]).expect_exit(2);
    assert_eq!(undone.changes(), [] as [&str; 0]);
    scene.run(&["resume", "q", "--yes"]).expect_exit(0);
    assert_eq!(replaced(&scene), ["q-2", "q-1", "q-0"]);
}

/// Runs a command, and changes the cluster while its first pod is terminating.
fn with_change_after_first_eviction(
    scene: &Scene,
    args: &[&str],
    change: impl FnOnce(&crate::running::Running),
) -> crate::running::Output {
    add_finalizer(scene, "q-2");
    let running = scene.start(args);
    running.wait_until("an eviction", |_| !replaced(scene).is_empty());
    change(&running);
    remove_finalizer(scene, "q-2");
    let output = running.wait().expect_exit(5);
    assert_eq!(replaced(scene), ["q-2"], "{output:?}");
    output
}

#[test]
fn a_template_that_changes_meanwhile_stops_the_restart() {
    let scene = three_members();
    let output = with_change_after_first_eviction(&scene, &RESTART, |_| {
        change_image(&scene, "q", "busybox:2", "two");
    });
    assert!(output.contains("was changed to revision two"), "{output:?}");
    assert!(
        scene
            .run(&RESTART)
            .expect_exit(4)
            .contains("kubectl stateful rollout q")
    );
}

#[test]
fn a_strategy_that_gitops_puts_back_stops_the_rollout() {
    let scene = changed_template();
    let own = strategy(&scene);
    let output = with_change_after_first_eviction(&scene, &ROLLOUT, |_| {
        scene.patch("statefulsets/q", json!({"spec": {"updateStrategy": own}}));
    });
    assert!(output.contains("reverted the update strategy"));
    scene.run(&["resume", "q", "--yes"]).expect_exit(0);
    assert_eq!((replaced(&scene).len(), strategy(&scene)), (3, own));
}

#[test]
fn a_member_that_lost_its_pvc_stops_the_restart() {
    let scene = three_members();
    let reads = || {
        let mut requests = scene.requests();
        requests.retain(|request| request.path.contains("persistentvolumeclaims"));
        requests.len()
    };
    let output = with_change_after_first_eviction(&scene, &RESTART, |running| {
        scene.cluster(|cluster| cluster.remove("persistentvolumeclaims/data-q-2"));
        // A pod of a scene returns at once, so one read could have the new pod and the old PVC.
        let before = reads();
        running.wait_until("another read", |_| reads() > before);
    });
    assert!(output.contains("pvc/data-q-2 was deleted"));
}

#[test]
fn a_member_that_does_not_return_stops_the_restart_and_blocks_no_repair() {
    let scene = three_members();
    scene.cluster(|cluster| cluster.max_pods = 2);
    let output = scene
        .run(&[&RESTART[..], &["--step-timeout", "1s"]].concat())
        .expect_exit(5);
    assert!(
        output.contains("no further member was restarted: q-2 is not created yet"),
        "{output:?}"
    );
    assert!(!codes(&scene.status("q")).contains(&"unfinished-run"));
    scene.run(&["resume", "q", "--yes"]).expect_exit(4);
    scene.cluster(|cluster| cluster.max_pods = 3);
    scene.run(&["resume", "q", "--yes"]).expect_exit(0);
    assert_eq!(replaced(&scene), ["q-2", "q-1", "q-0"]);
}

#[test]
fn a_freeze_is_not_undone_while_that_would_restart_pods() {
    let scene = three_members();
    scene
        .run(&["rollout", "q", "--hold", "--yes"])
        .expect_exit(0);
    assert_eq!(
        suggestion(finding(&scene.status("q"), "on-delete-pending")),
        "kubectl stateful rollout q -n shop"
    );
    change_image(&scene, "q", "busybox:1.38", "two");
    assert!(
        scene
            .run(&["undo", "q", "--yes"])
            .expect_exit(4)
            .contains("q-0 has an old revision")
    );
    scene
        .run(&[&ROLLOUT[..], &["--canary"]].concat())
        .expect_exit(0);
    assert_eq!(
        (replaced(&scene), strategy(&scene)),
        (vec!["q-2".to_owned()], json!({"type": "OnDelete"}))
    );
    assert_eq!(
        finding(&scene.status("q"), "on-delete-pending")["severity"],
        "warning"
    );

    let back = [&ROLLOUT[..], &["--to-revision", "1"]].concat();
    assert!(
        scene
            .run(&back)
            .expect_exit(4)
            .contains("the new image has already run on q-2")
    );
    scene
        .run(&[&back[..], &["--allow", "crash"]].concat())
        .expect_exit(0);
    assert_eq!(replaced(&scene), ["q-2", "q-2"]);
    assert_eq!(
        scene.object("pods/q-2")["spec"]["containers"][0]["image"],
        "busybox:1.37"
    );
}

#[test]
fn on_delete_that_another_user_has_set_since_the_freeze_is_kept() {
    let scene = changed_template();
    scene
        .run(&["rollout", "q", "--hold", "--yes"])
        .expect_exit(0);
    let fields =
        json!({"manager": "helm", "fieldsV1": {"f:spec": {"f:updateStrategy": {"f:type": {}}}}});
    scene.patch(
        "statefulsets/q",
        json!({"metadata": {"managedFields": [fields]}}),
    );
    scene.run(&ROLLOUT).expect_exit(0);
    assert_eq!(strategy(&scene), json!({"type": "OnDelete"}));
    assert!(!codes(&scene.status("q")).contains(&"on-delete-pending"));
}

#[test]
fn a_stuck_rollout_names_its_cause_and_replaces_the_broken_pod_first() {
    let scene = changed_template();
    fail_to_pull(&scene, "q-1");
    let refused = scene.run(&ROLLOUT).expect_exit(4);
    for text in [
        "ImagePullBackOff",
        "containers.main.image busybox:1.37 -> busybox:1.38",
        "--to-revision one",
    ] {
        assert!(refused.contains(text), "{text}: {refused:?}");
    }
    change_image(&scene, "q", "busybox:1.39", "three");
    scene.run(&ROLLOUT).expect_exit(0);
    assert_eq!(replaced(&scene), ["q-1", "q-2", "q-0"]);
}

#[test]
fn operators_and_gitops_are_refused_with_their_own_way() {
    let scene = changed_template();
    scene.patch(
        "statefulsets/q",
        json!({"metadata": {"labels": {"argocd.argoproj.io/instance": "shop"}}}),
    );
    assert!(
        scene
            .run(&ROLLOUT)
            .expect_exit(4)
            .contains("in the source of application shop")
    );
    let scene = three_members();
    let owner = json!({
        "apiVersion": "crdb.cockroachlabs.com/v1",
        "kind": "CrdbCluster",
        "name": "q",
        "uid": "u",
        "controller": true,
    });
    scene.patch(
        "statefulsets/q",
        json!({"metadata": {"ownerReferences": [owner]}}),
    );
    assert!(
        scene
            .run(&RESTART)
            .expect_exit(4)
            .contains("annotate crdbcluster/q with crdb.io/restarttype=Rolling")
    );
}

fn postgres_with(change: impl Fn(&str, &mut Value) + Send + 'static) -> Scene {
    let scene = postgres();
    scene.exec(move |_, call| {
        if call.argv[2].contains("relpersistence") {
            return prints("end");
        }
        let mut server =
            serde_json::from_str(&recorded(&format!("postgres/17/promote-{}.json", call.pod)))
                .unwrap();
        change(&call.pod, &mut server);
        prints(server.to_string())
    });
    scene
}

#[test]
fn a_replica_that_does_not_replicate_or_sends_a_backup_is_refused() {
    let scene = postgres_with(|pod, server| {
        server["standbys"]
            .as_array_mut()
            .unwrap()
            .retain(|row| row["application_name"] != "db-1");
        if pod == "db-1" {
            server["wal_receiver"] = Value::Null;
        }
    });
    assert!(
        scene
            .run(&["restart", "db", "--yes"])
            .expect_exit(4)
            .contains("db-1 receives no changes")
    );
    scene.run(&["restart", "db-2", "--dry-run"]).expect_exit(4);

    let scene = postgres_with(|pod, server| {
        if pod == "db-1" {
            server["standbys"] =
                json!([{"pid": 7, "application_name": "pg_basebackup", "state": "backup"}]);
        }
    });
    assert!(
        scene
            .run(&["restart", "db", "--yes"])
            .expect_exit(4)
            .contains("db-1: a base backup of it is running")
    );
}

#[test]
fn a_primary_that_cannot_hand_its_role_over_restarts_with_the_downtime_stated() {
    let scene = postgres_with(|_, server| server["standbys"] = json!([]));
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 1}}));
    assert!(
        scene
            .run(&["restart", "db", "--yes"])
            .expect_exit(0)
            .contains("the database is DOWN")
    );
    assert_eq!(replaced(&scene), ["db-0"]);

    let scene = postgres();
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": {"kubectl-stateful.io/keeps-role": null}}}),
    );
    let plan = scene.run(&["restart", "db", "--dry-run"]).expect_exit(0);
    assert!(
        plan.contains("db-0 stays the primary") && plan.contains("NO WRITES"),
        "{plan:?}"
    );
}

#[test]
fn a_downtime_replaces_a_switchover_that_a_policy_refuses() {
    let scene = postgres();
    scene.deny(|request| request.method == "PATCH" && request.path.contains("/services/"));
    let restart = ["restart", "db", "--dry-run=server"];
    let refused = scene.run(&restart).expect_exit(4);
    assert!(refused.contains("policy.example.com"), "{refused:?}");

    let plan = scene
        .run(&[&restart[..], &["--allow", "downtime"]].concat())
        .expect_exit(0);
    assert!(
        plan.contains("NO WRITES") && !plan.contains("switch over from"),
        "{plan:?}"
    );
}

#[test]
fn a_downtime_overrides_no_backup_of_the_primary() {
    let scene = postgres_with(|pod, server| {
        if pod == "db-0" {
            let backup = json!({"pid": 7, "application_name": "pg_basebackup", "state": "backup"});
            server["standbys"].as_array_mut().unwrap().push(backup);
        }
    });
    assert!(
        scene
            .run(&["restart", "db-0", "--allow", "downtime", "--yes"])
            .expect_exit(4)
            .contains("base backup")
    );
}

/// The recorded primary is db-1, which has no slot for db-0.
#[test]
fn a_first_member_that_is_down_beside_another_primary_may_be_the_former_one() {
    let scene = postgres_with(|pod, server| {
        if pod == "db-1" {
            *server = serde_json::from_str(&recorded("postgres/17/promote-db-0.json")).unwrap();
        }
    });
    let selector = json!({"statefulset.kubernetes.io/pod-name": "db-1"});
    scene.patch("services/db-rw", json!({"spec": {"selector": selector}}));
    fail_to_pull(&scene, "db-0");
    assert!(
        scene
            .run(&["restart", "db-0", "--yes"])
            .expect_exit(4)
            .contains("it may be the former primary")
    );
}

#[test]
fn a_downgrade_is_recognised_across_revisions_and_is_not_repeated_by_resume() {
    let scene = changed_template();
    scene.run(&ROLLOUT).expect_exit(0);
    change_image(&scene, "q", "busybox:broken", "three");
    fail_to_pull(&scene, "q-2");
    let back = |revision| scene.run(&[&ROLLOUT[..], &["--to-revision", revision]].concat());
    assert!(
        back("one")
            .expect_exit(4)
            .contains("has already run on q-0 and q-1")
    );
    back("two").expect_exit(0);
    let broken = scene.object("controllerrevisions/three")["data"].clone();
    scene.patch("statefulsets/q", broken);
    let changes = scene.changes();
    scene.run(&["resume", "q", "--yes"]).expect_exit(4);
    assert_eq!(scene.changes(), changes);
}

#[test]
fn a_downgrade_is_recognised_after_the_upgraded_pod_was_replaced() {
    let scene = changed_template();
    scene
        .run(&[&ROLLOUT[..], &["--canary"]].concat())
        .expect_exit(0);
    change_image(&scene, "q", "busybox:broken", "three");
    fail_to_pull(&scene, "q-2");
    let refused = scene
        .run(&[&ROLLOUT[..], &["--to-revision", "one"]].concat())
        .expect_exit(4);
    assert!(
        refused.contains("other images may have run with revision two"),
        "{refused:?}"
    );
}

#[test]
fn no_member_is_restarted_with_a_template_that_may_reset_its_role() {
    let scene = postgres();
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"updateStrategy": {"type": "OnDelete"}}}),
    );
    change_image(&scene, "db", "postgres:17.12", "two");
    scene.run(&["rollout", "db", "--dry-run"]).expect_exit(0);
    let mut data = scene.object("controllerrevisions/two")["data"].clone();
    data["spec"]["template"]["spec"]["containers"][0]["volumeMounts"][0]["subPath"] =
        json!("other");
    scene.patch("controllerrevisions/two", json!({"data": data}));
    scene.patch("statefulsets/db", data);
    assert!(
        scene
            .run(&["rollout", "db", "--yes"])
            .expect_exit(4)
            .contains("the new template may change")
    );
}

#[test]
fn an_only_member_needs_no_override_for_a_new_command_even_between_two_crashes() {
    let scene = Scene::new("q", "busybox:1.37", 1);
    scene.patch(
        "statefulsets/q",
        json!({"spec": {"updateStrategy": {"type": "OnDelete"}}}),
    );
    change_image(&scene, "q", "busybox:1.38", "two");
    let mut data = scene.object("controllerrevisions/two")["data"].take();
    data["spec"]["template"]["spec"]["containers"][0]["command"] = json!(["other"]);
    scene.patch("controllerrevisions/two", json!({"data": data}));
    scene.patch("statefulsets/q", data);
    let plan = scene.run(&["rollout", "q", "--dry-run"]).expect_exit(0);
    assert!(plan.contains("may change a command"), "{plan:?}");

    // A start in the future is always recent.
    let now = "2099-01-01T00:00:00Z";
    let state = json!({
        "name": "main", "ready": false, "restartCount": 2,
        "state": {"running": {"startedAt": now}},
        "lastState": {"terminated": {"exitCode": 1, "startedAt": now, "finishedAt": now}},
    });
    let unready = json!({"type": "Ready", "status": "False"});
    let status = json!({"containerStatuses": [state], "conditions": [unready]});
    scene.patch("pods/q-0", json!({"status": status}));
    scene.run(&["rollout", "q", "--yes"]).expect_exit(0);
    assert_eq!(replaced(&scene), ["q-0"]);
}

#[test]
fn the_primary_of_mongodb_hands_over_before_its_restart() {
    let scene = Scene::new("orders-mongo", "mongo:8.0", 3);
    let primary = Arc::new(Mutex::new(0));
    let elected = Arc::clone(&primary);
    scene.exec(move |_, call| {
        let mut primary = elected.lock().unwrap();
        if let Some(first) = call.args().first() {
            *primary = usize::from(*first == "freeze");
            return prints("done");
        }
        // The members swap their recordings, and their names in them.
        let ordinal = if call.ordinal() < 2 {
            call.ordinal() ^ *primary
        } else {
            2
        };
        let section = |name| {
            let text = recorded_section("healthy", ordinal, name);
            let swapped = text
                .replace("mongo-0", "\0")
                .replace("mongo-1", "mongo-0")
                .replace('\0', "mongo-1");
            (name, if *primary == 0 { text } else { swapped })
        };
        let all = ["hello", "status", "configuration", "version", "connections"].map(section);
        prints(sections(
            all.each_ref().map(|(name, text)| (*name, text.as_str())),
        ))
    });
    scene
        .run(&["restart", "orders-mongo", "--yes"])
        .expect_exit(0);
    let evicted: Vec<String> = replaced(&scene);
    assert_eq!(
        (
            evicted.last().unwrap().as_str(),
            evicted.len(),
            *primary.lock().unwrap()
        ),
        ("orders-mongo-0", 3, 1)
    );
}

#[test]
fn a_revision_does_not_spread_to_a_member_that_has_failed_since_its_canary() {
    for (failed_at, exit_code) in [("2026-01-02T00:00:00Z", 0), ("2026-01-03T00:00:05Z", 4)] {
        let scene = changed_template();
        scene.cluster(|cluster| cluster.remove("pods/q-2"));
        scene.patch(
            "pods/q-2",
            json!({"metadata": {"creationTimestamp": "2026-01-03T00:00:00Z"}}),
        );
        fail_to_pull(&scene, "q-0");
        let status = json!({
            "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": failed_at}],
        });
        scene.patch(
            "pods/q-0",
            json!({
                "metadata": {
                    "creationTimestamp": "2026-01-01T00:00:00Z",
                    "labels": {"controller-revision-hash": "one"},
                },
                "status": status,
            }),
        );
        let output = scene
            .run(&["rollout", "q", "--dry-run", "--allow", "unknown-role"])
            .expect_exit(exit_code);
        assert_eq!(
            output.contains("q-0 has failed since q-2 started"),
            exit_code == 4
        );
    }
}

#[test]
fn no_member_is_restarted_with_an_option_that_forces_a_new_cluster() {
    for (field, value) in [
        ("args", json!(["--force-new-cluster"])),
        ("env", json!([{"name": "ETCD_FORCE_NEW_CLUSTER"}])),
    ] {
        let scene = three_members();
        let mut template = scene.object("statefulsets/q")["spec"]["template"].take();
        template["spec"]["containers"][0][field] = value;
        scene.patch("statefulsets/q", json!({"spec": {"template": template}}));
        let refused = scene
            .run(&["restart", "q", "--dry-run", "--allow", "unknown-role"])
            .expect_exit(4);
        assert!(refused.contains("new-cluster option"));
    }
}

#[test]
fn a_changed_command_needs_an_override_in_any_cluster() {
    let scene = changed_template();
    let mut data = scene.object("controllerrevisions/two")["data"].take();
    data["spec"]["template"]["spec"]["containers"][0]["command"] = json!(["other"]);
    scene.patch("controllerrevisions/two", json!({"data": data}));
    scene
        .run(&["rollout", "q", "--dry-run", "--allow", "unknown-role"])
        .expect_exit(4);
    scene
        .run(&[
            "rollout",
            "q",
            "--dry-run",
            "--allow",
            "unknown-role,split-brain",
        ])
        .expect_exit(0);
}

#[test]
fn a_redis_master_without_replicas_needs_more_than_a_downtime() {
    let scene = Scene::new("redis", "redis:7", 1);
    let state = recorded("redis/7.0.15/healthy-redis-0.txt");
    scene.exec(move |_, _| {
        prints(
            state
                .split_inclusive('\n')
                .filter(|line| !line.contains("state=online"))
                .collect::<String>(),
        )
    });
    let refused = scene
        .run(&["restart", "redis", "--allow", "downtime", "--dry-run"])
        .expect_exit(4);
    assert!(
        refused.contains("redis-0 has no replica, and starts empty"),
        "{refused:?}"
    );
}

#[test]
fn a_rollout_waits_for_min_ready_seconds() {
    let scene = changed_template();
    scene.patch("statefulsets/q", json!({"spec": {"minReadySeconds": 1}}));
    let output = scene
        .run(&[&ROLLOUT[..], &["--step-timeout", "3s"]].concat())
        .expect_exit(5);
    assert!(
        output.contains("has been ready for less than 1 s"),
        "{output:?}"
    );
    assert_eq!(replaced(&scene), ["q-2"]);
}

#[test]
fn a_replica_with_paused_replay_is_not_in_sync() {
    let scene = postgres_with(|pod, server| {
        if pod == "db-2" {
            server["replay_paused"] = json!(true);
        }
    });
    let output = scene.run(&["restart", "db", "--dry-run"]).expect_exit(4);
    assert!(
        output.contains("db-2 has replay paused") && output.contains("in sync first"),
        "{output:?}"
    );
}

#[test]
fn a_pdb_also_protects_a_primary_that_restarts_during_its_switchover() {
    let scene = postgres_with(|_, _| ());
    scene.run(&["restart", "db-0", "--dry-run"]).expect_exit(0);
    scene.patch(
        "poddisruptionbudgets/db",
        json!({"spec": {"maxUnavailable": 0}}),
    );
    assert!(
        scene
            .run(&["restart", "db-0", "--dry-run"])
            .expect_exit(4)
            .contains("pdb/db allows no disruption")
    );
}
