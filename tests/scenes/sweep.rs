//! Sweeps over many cases. Here, every changing request of a scale-down fails in every way.

use std::sync::Mutex;

use serde_json::Value;

use crate::fault::Fault;
use crate::sample::sample;
use crate::scene::Scene;

const SCALE_DOWN: [&str; 7] = [
    "scale-down",
    "q",
    "--replicas",
    "1",
    "--allow",
    "data-loss",
    "--yes",
];

/// How many cases run at the same time: they mostly wait.
const PARALLEL: usize = 4;

/// Runs cases in parallel.
pub(crate) fn for_each<T>(cases: impl Iterator<Item = T> + Send, run: impl Fn(T) + Sync) {
    let pending = Mutex::new(cases);
    std::thread::scope(|scope| {
        for _ in 0..PARALLEL {
            scope.spawn(|| std::iter::from_fn(|| pending.lock().unwrap().next()).for_each(&run));
        }
    });
}

/// Runs a case for each change that a run has made in `baseline`, or for a sample of them.
pub(crate) fn for_each_change(baseline: &Scene, case: impl Fn(usize) + Sync) {
    let changes = baseline
        .requests()
        .iter()
        .filter(|request| request.is_change())
        .count();
    assert!(
        changes > 4,
        "changes for steps and the journal: {:#?}",
        baseline.requests()
    );
    for_each(sample(0..changes), case);
}

fn three_replicas() -> Scene {
    Scene::new("q", "busybox:1.37", 3)
}

/// The replicas, and how often they were changed.
fn replicas(scene: &Scene) -> (u64, u64) {
    let set = scene.object("statefulsets/q");
    let number = |path: &str| set.pointer(path).and_then(Value::as_u64).unwrap();
    (number("/spec/replicas"), number("/metadata/generation") - 1)
}

fn pvcs(scene: &Scene) -> Vec<Value> {
    scene.cluster(|cluster| {
        cluster
            .all("persistentvolumeclaims")
            .into_iter()
            .cloned()
            .collect()
    })
}

/// The events in the journal; none if there is no journal.
fn journal(scene: &Scene) -> Vec<Value> {
    let names = scene.names("configmaps");
    let journals = names
        .iter()
        .map(|name| scene.object(&format!("configmaps/{name}"))["data"]["entries"].clone());
    let event = |line: &str| serde_json::from_str::<Value>(line).unwrap()["event"].clone();
    journals
        .flat_map(|entries| {
            entries
                .as_str()
                .unwrap()
                .lines()
                .map(event)
                .collect::<Vec<_>>()
        })
        .collect()
}

/// Runs a scale-down with a fault, which ends like the one without a fault, or is resumed, and
/// undone.
fn run_with(change: usize, fault: Fault, baseline: &Scene) {
    let scene = three_replicas();
    let before = pvcs(&scene);
    let first = scene.run_with_fault(&SCALE_DOWN, change, fault);
    let case = |then: &dyn std::fmt::Debug| {
        format!("{fault:?} at change {change}: {first:?}, then {then:?}")
    };
    if first.code == Some(0) {
        assert_eq!(
            (replicas(&scene), journal(&scene)),
            (replicas(baseline), journal(baseline)),
            "{}",
            case(&())
        );
        assert_eq!(pvcs(&scene), before, "{}", case(&()));
        return;
    }
    // Without a journal, nothing was changed, and there is nothing to continue.
    let has_journal = !journal(&scene).is_empty();
    // As on another machine, without the local copy of the journal.
    let other = scene.copy();
    let id = other
        .names("configmaps")
        .concat()
        .replace("kubectl-stateful.q.", "");
    let resumed = other.run(&["resume", "q", "--yes", "--run", &id]);
    let is_complete = resumed.code == Some(2) && resumed.contains("be continued");
    assert!(resumed.code == Some(0) || is_complete, "{}", case(&resumed));
    assert_eq!(
        replicas(&other),
        if has_journal { (1, 2) } else { (3, 0) },
        "{}",
        case(&resumed)
    );
    assert_eq!(pvcs(&other), before, "{}", case(&resumed));

    let (_, changes) = replicas(&scene);
    let undone = scene.run(&["undo", "q", "--yes"]);
    assert_eq!(
        undone.code,
        Some(if has_journal { 0 } else { 2 }),
        "{}",
        case(&undone)
    );
    assert_eq!(replicas(&scene), (3, 2 * changes), "{}", case(&undone));
    assert_eq!(pvcs(&scene), before, "{}", case(&undone));
}

/// The run can then be resumed and undone, and every change of the replicas is applied exactly
/// once.
#[test]
fn run_survives_every_fault_at_every_change() {
    let baseline = three_replicas();
    baseline.run(&SCALE_DOWN).expect_exit(0);
    for_each_change(&baseline, |change| {
        for fault in Fault::ALL {
            run_with(change, fault, &baseline);
        }
    });
}
