//! `scale-down` removes the pod that is named, and takes back a failed scale-up.

use serde_json::{Value, json};

use crate::after_start::type_printed;
use crate::exec::prints;
use crate::member_states::install;
use crate::postgres::{answer_probes, postgres};
use crate::primary_volumes::dry_run;
use crate::recorded;
use crate::report::finding;
use crate::resize::expandable;
use crate::scene::{Scene, steps_of};
use crate::states::{Case, State};

fn replicas(scene: &Scene) -> Value {
    scene.object("statefulsets/db")["spec"]["replicas"].clone()
}

fn with_states(policy: &'static str, members: usize, states: &[State]) -> Scene {
    install(&Case {
        policy,
        members,
        states: states.to_vec(),
        jobs: Vec::new(),
    })
}

#[test]
fn a_named_pod_that_would_stay_is_refused_in_every_form() {
    let scene = postgres();
    scene.cluster(|cluster| cluster.make_node("node-4"));
    for name in [
        "db-1",
        "pod/db-1",
        "pod db-1",
        "db/1",
        "sts/db/1",
        "pvc/data-db-1",
    ] {
        for amount in ["", " --by 1", " --replicas 2", " --replicas 3"] {
            let line = format!("scale-down {name}{amount} --delete-pvcs --yes");
            let words: Vec<&str> = line.split(' ').collect();
            let refused = scene.start(&words).wait().expect_exit(4);
            assert!(refused.contains("db-1 would stay"), "{refused:?}");
        }
    }
    dry_run(
        &scene,
        "scale-down pvc/data-db-7",
        4,
        "db-7 is removed already",
    );
    assert_eq!(scene.changes(), [""; 0]);

    let refused = dry_run(
        &scene,
        "scale-down db-1",
        4,
        "only the pods with the highest",
    );
    for verb in ["migrate", "rebuild"] {
        let printed = format!("stateful {verb} db-1");
        type_printed(&scene, &refused.stderr, &printed, &["--dry-run"]);
    }
}

#[test]
fn every_plan_names_the_pods_that_it_removes() {
    let scene = postgres();
    for line in [
        "scale-down db-2",
        "scale-down db/2 --by 1",
        "scale-down db --by 1",
    ] {
        dry_run(&scene, line, 0, "removes db-2");
    }
    let line = "scale-down db-1 --replicas 1 --allow redundancy";
    dry_run(&scene, line, 0, "removes db-1 and db-2");
    dry_run(&scene, "scale-down db", 2, "pass --replicas N or --by K");
}

#[test]
fn a_command_that_changes_more_than_the_named_pod_says_so() {
    let scene = expandable("online");
    for line in [
        "resize q-1 --size 20Gi",
        "resize q-1 --cpu 2",
        "rollout q-1",
        "scale-up q-1 --by 1",
    ] {
        let words: Vec<&str> = line.split(' ').chain(["--dry-run"]).collect();
        let output = scene.start(&words).wait();
        let warning = "applies to all of statefulset/q, and not only to q-1";
        assert!(output.contains(warning), "{output:?}");
    }
}

#[test]
fn a_failed_scale_up_is_taken_back_in_one_step_without_an_override() {
    for policy in ["Parallel", "OrderedReady"] {
        for failure in [State::NeverCreated, State::NeverScheduled] {
            let scene = with_states(policy, 2, &[State::Ready, State::Ready, failure, failure]);
            let line = ["scale-down", "db", "--replicas", "2"];
            assert_eq!(steps_of(&scene.plan(&line)).as_array().unwrap().len(), 1);
            scene.run(&[&line[..], &["--yes"]].concat()).expect_exit(0);
            assert_eq!(replicas(&scene), 2);
            assert_eq!(scene.names("pods"), ["db-0", "db-1"]);

            let orphaned = finding(&scene.status("db"), "pvc-orphaned").clone();
            assert_eq!(orphaned["severity"], "note", "{orphaned}");
            scene.run(&["undo", "db", "--yes"]).expect_exit(0);
            assert_eq!(replicas(&scene), 4);
        }
    }
}

/// db-2 and db-3 have no pod. The primary lists db-2 if `has_slot`.
fn postgres_beyond_its_quota(has_slot: bool) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| cluster.has_scheduler = true);
    scene.add_stateful_set("db", "postgres:17", 2);
    scene.cluster(|cluster| cluster.max_pods = 2);
    scene.patch("statefulsets/db", json!({"spec": {"replicas": 4}}));
    answer_probes(&scene);
    scene.exec(move |_, call| {
        let answer = recorded(&format!("postgres/17/promote-{}.json", call.pod));
        let mut server: Value = serde_json::from_str(&answer).unwrap();
        let lists: &[&str] = if has_slot {
            &["standbys"]
        } else {
            &["standbys", "slots"]
        };
        for list in lists {
            if let Some(entries) = server[list].as_array_mut() {
                entries.retain(|entry| !entry.to_string().replace('_', "-").contains("db-2"));
            }
        }
        prints(server.to_string())
    });
    scene
}

#[test]
fn a_member_with_a_slot_keeps_its_checks() {
    let line = "scale-down db --replicas 2";
    dry_run(
        &postgres_beyond_its_quota(false),
        line,
        0,
        "scale from 4 to 2",
    );

    let scene = postgres_beyond_its_quota(true);
    let refused = dry_run(&scene, line, 4, "role of db-2 unknown");
    assert!(!refused.contains("role of db-3"), "{refused:?}");
}

#[test]
fn a_member_with_a_volume_keeps_its_checks() {
    let states = [State::Ready, State::Ready, State::Pending];
    let scene = with_states("Parallel", 3, &states);
    dry_run(&scene, "scale-down db --by 1", 4, "--allow data-loss");
}

#[test]
fn a_member_that_starts_during_the_question_is_not_removed() {
    let states = [State::Ready, State::NeverScheduled];
    let scene = with_states("Parallel", 1, &states);
    scene.interfere_when(
        |cluster| !cluster.all("leases").is_empty(),
        |cluster| cluster.unschedulable_pods.clear(),
    );
    let stopped = scene.run(&["scale-down", "db", "--by", "1", "--yes"]);
    assert!(stopped.contains("db-1 may have started"), "{stopped:?}");
    assert_eq!(replicas(&scene), 2);
}

#[test]
#[ignore = "needs kubectl"]
fn status_names_a_pod_that_is_out_of_range_and_holds_the_quota() {
    let scene = with_states("Parallel", 3, &[State::Ready; 3]);
    scene.cluster(|cluster| {
        cluster.delete_pod_permanently("db", 1);
        cluster.change("statefulsets/db", json!({"spec": {"replicas": 2}}));
    });
    let message = "pods \"db-1\" is forbidden: exceeded quota: team";
    scene.warn("statefulsets/db", "FailedCreate", message);
    dry_run(&scene, "scale-down db --replicas 2", 0, "out of range");

    let report = scene.status("db");
    let surplus = finding(&report, "pod-out-of-range");
    assert!(
        surplus.to_string().contains("the quota that db-1 needs"),
        "{surplus}"
    );
    let command = surplus["options"][0]["command"].as_str();
    let command = command.unwrap_or_else(|| panic!("{surplus}"));
    scene.shell(command).expect_exit(0);
    assert_eq!(scene.names("pods"), ["db-0", "db-1"]);
}
