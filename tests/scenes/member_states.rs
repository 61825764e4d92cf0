//! Whatever state the members are in, a job is refused at once, or it finishes.

use std::sync::Mutex;

use fastrand::Rng;
use kubectl_stateful::model::FENCE_FINALIZER;
use serde_json::json;

use crate::cluster::Cluster;
use crate::sample::{sample, seed};
use crate::scene::{Scene, stateful_set};
use crate::states::{Case, State};
use crate::stops::set_state;
use crate::sweep::for_each;

/// Each has eight jobs.
const INSTALLATIONS: u64 = 49;

pub(crate) fn install(case: &Case) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| {
        cluster.has_scheduler = true;
        for number in 2..=7 {
            cluster.make_node(&format!("node-{number}"));
        }
    });
    let class = json!({
        "metadata": {"name": "local-path"},
        "provisioner": "rancher.io/local-path",
        "volumeBindingMode": "WaitForFirstConsumer",
    });
    scene.add("storageclasses", class);
    let members = case.members;
    let mut set = stateful_set("db", "busybox:1.37", members.try_into().unwrap());
    set["spec"]["podManagementPolicy"] = json!(case.policy);
    set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!("local-path");
    scene.add("statefulsets", set);
    scene.exec(Cluster::run_command);

    for (ordinal, state) in case.states.iter().enumerate().skip(members) {
        produce(&scene, ordinal, *state);
    }
    scale(&scene, case.states.len());
    // From the highest ordinal, so that OrderedReady still creates the pods that are to be pending.
    for (ordinal, state) in case.states[..members].iter().enumerate().rev() {
        produce(&scene, ordinal, *state);
    }
    if case.states.last() == Some(&State::OutOfRange) {
        scale(&scene, members - 1);
    }
    scene
}

fn scale(scene: &Scene, replicas: usize) {
    scene.patch("statefulsets/db", json!({"spec": {"replicas": replicas}}));
}

fn produce(scene: &Scene, ordinal: usize, state: State) {
    let name = format!("db-{ordinal}");
    let pod = format!("pods/{name}");
    let node = || {
        scene.object(&pod)["spec"]["nodeName"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let delete = || scene.cluster(|cluster| cluster.remove(&pod));
    let power_off = |node: String| {
        scene.cluster(|cluster| {
            cluster.set_power(&node, false);
            cluster.update_conditions(&node);
        });
    };
    match state {
        State::Ready | State::OutOfRange => {}
        State::Unready => set_state(scene, &name, "unready"),
        State::Crashing => set_state(scene, &name, "crashing"),
        State::Pending => {
            let cordon = json!({"spec": {"unschedulable": true}});
            scene.patch(&format!("nodes/{}", node()), cordon);
            delete();
        }
        State::Missing => {
            scene.cluster(|cluster| cluster.refused_pods.push(name));
            delete();
        }
        State::OnDeadNode => power_off(node()),
        State::TerminatingOnDeadNode => {
            power_off(node());
            delete();
        }
        State::Fenced => {
            scene.patch(&pod, json!({"metadata": {"finalizers": [FENCE_FINALIZER]}}));
            delete();
        }
        State::NeverCreated => scene.cluster(|cluster| cluster.refused_pods.push(name)),
        State::NeverScheduled => scene.cluster(|cluster| cluster.unschedulable_pods.push(name)),
    }
}

#[test]
fn each_job_is_refused_at_once_or_finishes() {
    let faults = Mutex::new(Vec::new());
    let first = seed() as u64 * INSTALLATIONS;
    for_each(sample(first..first + INSTALLATIONS), |number| {
        let mut random = Rng::with_seed(number);
        let members = random.usize(3..=4);
        let case = Case::draw(&mut random, "db", members);
        for job in &case.jobs {
            let scene = install(&case);
            let words: Vec<&str> = job.split(' ').chain(["--yes", "--timeout=2m"]).collect();
            let output = scene.start(&words).wait();
            let is_refused = matches!(output.code, Some(2 | 4)) && scene.changes().is_empty();
            if !is_refused && output.code != Some(0) {
                let (policy, states) = (case.policy, &case.states);
                let fault = format!(
                    "case {number}: {policy} {states:?}: {job}\n{}",
                    output.stderr
                );
                faults.lock().unwrap().push(fault);
            }
        }
    });
    let faults = faults.into_inner().unwrap();
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
