//! A master of Redis saves its last write before its pod ends, and no run leaves its writes paused.

use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::exec::{Answer, Call, fails, prints, refuses};
use crate::fault::{Fault, When};
use crate::postgres::on_three_nodes;
use crate::redis_configuration::answer;
use crate::report::{finding, suggestion};
use crate::scene::{Scene, steps_of};
use crate::sweep::for_each_change;

const RESTART: [&str; 3] = ["restart", "redis-0", "--yes"];

/// What happens when the master is told to save.
#[derive(Clone, Copy, Default)]
enum Save {
    #[default]
    Completes,
    Fails,
    NeverEnds,
    /// It completes, and then this happens.
    Then(fn(&mut Cluster, &mut Master)),
}

/// redis-0, which has only snapshots.
#[derive(Default)]
struct Master {
    save: Save,
    /// The uid of the pod in which writes are paused.
    paused: Option<Value>,
    is_saved: bool,
    saves: usize,
    /// Further sections of its probe.
    sections: &'static str,
}

struct Database {
    scene: Scene,
    master: Arc<Mutex<Master>>,
    first_pod: Value,
}

fn uid(cluster: &Cluster) -> Value {
    let pod = cluster.find("pods/redis-0");
    pod.map_or(Value::Null, |pod| pod["metadata"]["uid"].clone())
}

fn has_script(call: &Call, text: &str) -> bool {
    call.argv.get(2).is_some_and(|script| script.contains(text))
}

/// Whether a command stops the writes of a master, and saves its data.
pub(crate) fn is_save(call: &Call) -> bool {
    has_script(call, "need=$1 watchers=$2")
}

impl Master {
    fn answer(&mut self, cluster: &mut Cluster, call: &Call) -> Option<Answer> {
        let is_paused = call.ordinal() == 0 && self.paused == Some(uid(cluster));
        if is_save(call) {
            self.saves += 1;
            (self.paused, self.is_saved) = (Some(uid(cluster)), false);
            match self.save {
                Save::Completes => self.is_saved = true,
                Save::Fails => return refuses("it cannot save a snapshot"),
                Save::NeverEnds => {
                    let mut again = fails("")?;
                    "again it saves a snapshot\n".clone_into(&mut again.stdout);
                    return Some(again);
                }
                Save::Then(act) => {
                    self.is_saved = true;
                    act(cluster, self);
                }
            }
            return prints("");
        }
        if is_paused && has_script(call, "|| continue_writes\nok") {
            (self.paused, self.is_saved) = (None, false);
            return prints("");
        }

        let mut sections = "== next-start\nsame\n".to_owned();
        if is_paused {
            sections += "== paused\nyes\n== last-snapshot\n";
            sections += if self.is_saved { "done\n" } else { "running\n" };
        }
        if call.ordinal() == 0 {
            sections += self.sections;
        }
        let mut answer = answer(call, &sections, "")?;
        answer.stdout = answer.stdout.replace("appendonly\nyes", "appendonly\nno");
        Some(answer)
    }
}

impl Database {
    fn new(save: Save) -> Self {
        let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
        let without_switchover = json!({"metadata": {"annotations": null}});
        scene.patch("statefulsets/redis", without_switchover);
        let master = Arc::new(Mutex::new(Master {
            save,
            ..Master::default()
        }));
        let shared = Arc::clone(&master);
        scene.exec(move |cluster, call| shared.lock().unwrap().answer(cluster, call));
        let first_pod = scene.cluster(|cluster| uid(cluster));
        Self {
            scene,
            master,
            first_pod,
        }
    }

    fn master(&self) -> MutexGuard<'_, Master> {
        self.master.lock().unwrap()
    }

    fn is_replaced(&self) -> bool {
        self.scene.cluster(|cluster| uid(cluster)) != self.first_pod
    }

    fn is_paused(&self) -> bool {
        let present = self.scene.cluster(|cluster| uid(cluster));
        self.master().paused == Some(present)
    }

    #[track_caller]
    fn assert_writable_without_loss(&self, case: &dyn std::fmt::Debug) {
        assert!(!self.is_paused(), "writes are paused: {case:?}");
        if self.is_replaced() {
            let master = self.master();
            let has_saved = master.is_saved && master.paused.as_ref() == Some(&self.first_pod);
            assert!(has_saved, "the pod has ended without a save: {case:?}");
        }
    }

    #[track_caller]
    fn assert_untouched(&self, case: &dyn std::fmt::Debug) {
        assert!(!self.is_replaced() && !self.is_paused(), "{case:?}");
    }
}

fn block_evictions(cluster: &mut Cluster) {
    let none = json!({"spec": {"maxUnavailable": 0}});
    cluster.change("poddisruptionbudgets/redis", none);
}

#[test]
fn an_eviction_of_the_master_follows_its_test_and_a_confirmed_save() {
    let database = Database::new(Save::Completes);
    database
        .scene
        .cluster(|cluster| cluster.make_node("node-4"));
    for line in [
        "debug redis-0 --allow downtime",
        "migrate redis-0 --to node-4 --allow downtime",
    ] {
        let plan = database.scene.plan(&line.split(' ').collect::<Vec<_>>());
        let steps = steps_of(&plan);
        let steps = steps.as_array().unwrap();
        let is_eviction = |step: &Value| step["effect"].to_string().contains("\"evict\"");
        let eviction = steps.iter().position(is_eviction).expect(line);
        let [test, save, evict] = [2, 1, 0].map(|back| steps[eviction - back].to_string());
        assert!(test.contains("testEviction"), "{line}: {test}");
        assert!(save.contains("redis.save-before-stop"), "{line}: {save}");
        assert!(
            evict.contains("has saved its last write"),
            "{line}: {evict}"
        );
    }
}

#[test]
fn a_restart_announces_the_save() {
    let database = Database::new(Save::Completes);
    let done = database.scene.run(&RESTART).expect_exit(0);
    assert!(
        database.is_replaced() && done.contains("pause writes on redis-0, and save"),
        "{done:?}"
    );
    database.assert_writable_without_loss(&done);
}

#[test]
fn in_an_exchange_the_master_saves_for_an_undo() {
    let database = Database::new(Save::Completes);
    let plan = database.scene.plan(&["promote", "redis-1"]);
    let steps = steps_of(&plan).to_string();
    let order = [
        "redis.fence",
        "redis.save-candidate",
        "redis.save-before-stop",
        "deletePod",
    ];
    assert!(
        order.map(|text| steps.find(text).expect(text)).is_sorted(),
        "{steps}"
    );
}

#[test]
fn a_replica_is_not_paused() {
    let database = Database::new(Save::Completes);
    database
        .scene
        .run(&["restart", "redis-2", "--yes"])
        .expect_exit(0);
    assert_eq!(database.master().saves, 0);
}

#[test]
fn a_master_whose_pod_is_not_ready_saves_too() {
    let database = Database::new(Save::Completes);
    let unready = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    database
        .scene
        .cluster(|cluster| cluster.unprobed_pod = Some("redis-0"));
    database.scene.patch("pods/redis-0", unready);
    let plan = database
        .scene
        .plan(&["restart", "redis-0", "--allow", "downtime"]);
    assert!(
        plan.to_string().contains("redis.save-before-stop"),
        "{plan}"
    );
}

#[test]
fn a_scale_down_to_zero_saves_the_master() {
    let database = Database::new(Save::Completes);
    let line = "scale-down redis --replicas 0 --to-zero --allow downtime,redundancy";
    let steps = steps_of(&database.scene.plan(&line.split(' ').collect::<Vec<_>>()));
    let [.., save, scale] = steps.as_array().unwrap().as_slice() else {
        panic!("{steps}")
    };
    assert!(
        save.to_string().contains("redis.save-before-stop"),
        "{steps}"
    );
    assert!(
        scale.to_string().contains("has saved its last write"),
        "{steps}"
    );
    assert_eq!(
        steps.to_string().matches("redis.save-before-stop").count(),
        1
    );
}

#[test]
fn a_failed_save_keeps_the_pod_and_lets_writes_continue() {
    let database = Database::new(Save::Fails);
    let failed = database.scene.run(&RESTART).expect_exit(5);
    assert!(failed.contains("all steps were undone"), "{failed:?}");
    database.assert_untouched(&failed);
}

#[test]
fn ctrl_c_during_the_save_lets_writes_continue() {
    let database = Database::new(Save::NeverEnds);
    let running = database.scene.start(&RESTART);
    running.wait_for_text("it saves a snapshot");
    assert!(database.is_paused());
    let output = running.interrupt();
    assert!(output.contains("all steps were undone"), "{output:?}");
    database.assert_untouched(&output);
}

#[test]
fn a_master_that_accepts_writes_after_its_save_is_not_evicted() {
    // As after a restart of its container.
    let database = Database::new(Save::Then(|_, master| master.paused = None));
    let failed = database.scene.run(&RESTART).expect_exit(5);
    assert!(
        failed.contains("redis-0 accepts writes again"),
        "{failed:?}"
    );
    database.assert_untouched(&failed);
}

#[test]
fn writes_are_not_paused_while_a_pdb_refuses_the_eviction() {
    let database = Database::new(Save::Completes);
    database
        .scene
        .interfere_when(is_testing_eviction, block_evictions);
    let failed = database
        .scene
        .run(&["restart", "redis-0", "--yes", "--timeout=15s"]);
    assert!(
        failed.contains("pdb/redis allows no disruption"),
        "{failed:?}"
    );
    assert_eq!(database.master().saves, 0);
    database.assert_untouched(&failed);
}

/// Whether the journal shows that the step after the preparation has begun.
fn is_testing_eviction(cluster: &Cluster) -> bool {
    let journals = cluster.all("configmaps");
    let entries = journals.iter().map(|map| &map["data"]["entries"]);
    entries
        .filter_map(Value::as_str)
        .any(|entries| entries.contains(r#""began":{"step":3}"#))
}

#[test]
fn a_pdb_that_refuses_only_after_the_save_ends_the_pause() {
    let database = Database::new(Save::Then(|cluster, _| block_evictions(cluster)));
    let failed = database.scene.run(&RESTART).expect_exit(5);
    assert!(failed.contains("all steps were undone"), "{failed:?}");
    database.assert_untouched(&failed);
}

/// Kills a restart while its master saves.
fn killed_during_the_save() -> Database {
    let database = Database::new(Save::NeverEnds);
    let running = database.scene.start(&RESTART);
    running.wait_for_text("it saves a snapshot");
    running.signal("KILL");
    running.wait();
    database.master().save = Save::Completes;
    database
}

#[test]
fn status_prints_the_command_that_ends_the_pause_of_a_killed_run() {
    let database = killed_during_the_save();
    let report = database.scene.status("redis");
    let printed = suggestion(finding(&report, "writes-down"));
    database
        .scene
        .shell(&format!("{printed} --yes"))
        .expect_exit(0);
    database.assert_writable_without_loss(&report);
}

#[test]
fn resume_does_not_pause_a_pod_that_has_replaced_the_master() {
    let database = killed_during_the_save();
    database
        .scene
        .cluster(|cluster| cluster.remove("pods/redis-0"));
    let resumed = database
        .scene
        .run(&["resume", "redis", "--yes", "--take-over"]);
    assert_eq!(resumed.code, Some(0), "{resumed:?}");
    assert!(
        database.is_replaced() && !database.is_paused(),
        "{resumed:?}"
    );
}

#[test]
fn a_restart_that_is_killed_at_any_write_is_resumed_or_undone() {
    let baseline = Database::new(Save::Completes);
    baseline.scene.run(&RESTART).expect_exit(0);
    for_each_change(&baseline.scene, |change| {
        for when in [When::BeforeChange, When::BeforeResponse] {
            for way in ["resume", "undo"] {
                let database = Database::new(Save::Completes);
                let scene = &database.scene;
                let (killed, _) = scene.try_with_fault(&RESTART, change, Fault::Killed(when));
                let ended = scene.run(&[way, "redis", "--yes", "--take-over"]);
                database.assert_writable_without_loss(&(change, when, killed, ended));
            }
        }
    });
}

#[test]
fn status_prints_the_repairs_for_writes_that_a_run_has_left_stopped() {
    let database = Database::new(Save::Completes);
    let printed = |sections| {
        database.master().sections = sections;
        finding(&database.scene.status("redis"), "min-replicas-unmet").to_string()
    };
    let abandoned = printed("== paused\nyes\n== last-snapshot\ndone\n");
    assert!(abandoned.contains("-- allow-writes"), "{abandoned}");
    assert!(!abandoned.contains("load-last-writes"), "{abandoned}");

    let outdated = printed("== paused\nyes\n== outdated\nyes\n");
    for repair in ["-- load-last-writes", "-- allow-writes"] {
        assert!(outdated.contains(repair), "{outdated}");
    }
}
