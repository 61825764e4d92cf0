//! Journals whose runs can no longer be resumed: they are shown, count, and can be ended.

use kubectl_stateful::conversion::journal::{OLDEST_RESUMABLE, writer};
use serde_json::{Value, json};

use super::jobs::dead_node;
use super::recording::{Recording, list};
use super::replay::run;
use crate::controllers::name_of;
use crate::exchange_sweep::one_local_volume;
use crate::exec::{fails, prints};
use crate::promotions::redis_state;
use crate::report::finding;
use crate::scene::Scene;
use crate::sweep::for_each;

struct Sample {
    name: String,
    format: u32,
    recording: Recording,
    /// The StatefulSet that has the journals.
    set: String,
}

impl Sample {
    fn read(name: &str) -> Self {
        let recording = Recording::read(name);
        let mut objects = recording.objects.keys();
        let journal = objects.find_map(|name| name.strip_prefix("configmaps/kubectl-stateful."));
        Self {
            name: name.to_owned(),
            format: name.split('/').next().unwrap().parse().unwrap(),
            set: journal.unwrap().split('.').next().unwrap().to_owned(),
            recording,
        }
    }

    /// Its cluster, in which no server responds, on the machine that has started the runs.
    fn scene(&self) -> Scene {
        let scene = self.scene_of_colleague();
        self.recording.restore(&scene);
        scene
    }

    fn scene_of_colleague(&self) -> Scene {
        let scene = Scene::in_namespace("shop");
        scene.exec(|_, _| fails("the server does not respond"));
        self.recording.restore_cluster(&scene);
        scene
    }

    /// Gives its journals to the StatefulSet db of another scene.
    fn add_journals_to(&self, scene: &Scene) {
        let uid = |set: &Value| set["metadata"]["uid"].to_string().replace('"', "");
        let old = uid(&self.recording.objects["statefulsets/db"]);
        let new = uid(&scene.object("statefulsets/db"));
        for (name, journal) in &self.recording.objects {
            if name.starts_with("configmaps/kubectl-stateful.") {
                let plan = journal["data"]["plan"].as_str().unwrap();
                let plan = plan.replace(&format!("\"{old}\""), &format!("\"{new}\""));
                let mut labels = journal["metadata"]["labels"].clone();
                labels["kubectl-stateful.io/set-uid"] = json!(new);
                let metadata = json!({"name": name_of(journal), "labels": labels});
                let data = json!({"plan": plan, "entries": journal["data"]["entries"]});
                scene.add("configmaps", json!({"metadata": metadata, "data": data}));
            }
        }
    }
}

/// The samples whose file name has this part.
fn samples(part: &str) -> impl Iterator<Item = Sample> + Send {
    let mut names = Vec::new();
    for format in list("journals") {
        if format.parse::<u32>().unwrap() < OLDEST_RESUMABLE {
            let files = list(&format!("journals/{format}")).into_iter();
            let files: Vec<_> = files.filter(|file| file.contains(part)).collect();
            assert!(!files.is_empty(), "format {format} has no sample {part}");
            names.extend(files.iter().map(|file| format!("{format}/{file}")));
        }
    }
    names.into_iter().map(|name| Sample::read(&name))
}

fn history(scene: &Scene, set: &str) -> Vec<Value> {
    let output = scene.run(&["history", set, "-o", "json"]).expect_exit(0);
    let list: Value = serde_json::from_str(&output.stdout).unwrap();
    list["items"].as_array().unwrap().clone()
}

/// A row of the build that has written a journal, in today's words.
fn expected([id, operation, steps, by, outcome]: &[String; 5]) -> [String; 5] {
    let operation = match operation.as_str() {
        "finish the move of redis-2" => "cleanup",
        "hold rollout" => "freeze rollout",
        other => other,
    };
    let outcome = match outcome.as_str() {
        "taken back" => "undone",
        "at work, or died at it" | "running or interrupted" => "open",
        pending if pending.contains("steps pending") => "stopped",
        other => other,
    };
    [id, operation, steps, by, outcome].map(str::to_owned)
}

fn row(run: &Value) -> [String; 5] {
    let text = |field: &str| run[field].as_str().unwrap_or("unknown").to_owned();
    let steps = run["steps"].as_array().unwrap();
    let done = steps.iter().filter(|step| step["done"] == true).count();
    let mut operation = text("operation");
    if operation.starts_with("undo ") {
        "undo".clone_into(&mut operation);
    }
    let steps = format!("{done}/{}", steps.len());
    [text("run"), operation, steps, text("by"), text("outcome")]
}

#[test]
fn history_says_what_the_build_of_a_journal_has_said() {
    for_each(samples(""), |sample| {
        let expected: Vec<_> = sample.recording.history.iter().map(expected).collect();
        for scene in [sample.scene(), sample.scene_of_colleague()] {
            let runs = history(&scene, &sample.set);
            let rows: Vec<_> = runs.iter().map(row).collect();
            assert_eq!(rows, expected, "{}", sample.name);

            let shown = scene.run(&["history", &sample.set, "--run", &rows[0][0]]);
            let shown = shown.expect_exit(0);
            for step in runs[0]["steps"].as_array().unwrap() {
                assert!(shown.contains(step["text"].as_str().unwrap()), "{shown:?}");
            }
            assert!(!shown.contains("no data loss"), "{shown:?}");
        }
    });
}

#[test]
fn ended_runs_block_nothing_and_are_not_undone() {
    let of_db = samples(".ended.").filter(|sample| sample.set == "db");
    for_each(of_db, |sample| {
        let scene = one_local_volume();
        sample.add_journals_to(&scene);
        scene.run(&["status", "db", "--check"]).expect_exit(0);
        scene.run(&["resume", "db"]).expect_exit(2);
        let undo = run(&scene, "undo db").expect_exit(4);
        assert!(undo.contains("this version cannot run"), "{undo:?}");
        assert_eq!(scene.changes(), [""; 0]);
        run(&scene, "cleanup db").expect_exit(0);
        run(&scene, "restart db-2").expect_exit(0);
    });

    let scene = dead_node();
    Sample::read("5/failover.ended.jsonl").add_journals_to(&scene);
    let failover = "promote db --failover --accept-loss any --allow node-off";
    run(&scene, failover).expect_exit(0);
}

#[test]
fn a_local_journal_opens_and_is_abandoned() {
    for_each(
        samples(".half-replaced.").chain([Sample::read("1/switchover.open.jsonl")]),
        |sample| {
            let scene = sample.scene_of_colleague();
            for name in scene.names("configmaps") {
                scene.cluster(|cluster| cluster.remove(&format!("configmaps/{name}")));
            }
            for (name, content) in &sample.recording.files {
                scene.file(&name.replace(".jsonl", ".local.jsonl"), content);
            }
            let rows: Vec<_> = history(&scene, &sample.set).iter().map(row).collect();
            assert_eq!(rows[0][4], "open", "{}", sample.name);

            if sample.name.contains(".open.") {
                run(&scene, "undo db --abandon --journal local").expect_exit(0);
                assert_eq!(history(&scene, "db")[0]["outcome"], "abandoned");
            }
        },
    );
}

#[test]
fn the_last_promotion_still_counts() {
    for (name, promoted) in [
        ("1/switchover.ended.jsonl", "db-1"),
        ("2/failover.open.jsonl", "db-1"),
        ("3/exchange.ended.jsonl", "db-0"),
        ("5/failover.ended.jsonl", "db-0"),
    ] {
        let scene = Sample::read(name).scene();
        let report = scene.run(&["report", "db"]).expect_exit(0).stdout;
        let report: Value = serde_json::from_str(&report).unwrap();
        let uid = &scene.object("statefulsets/db")["metadata"]["uid"];
        let last = &report["items"][0]["lastPromoted"][uid.as_str().unwrap()];
        assert_eq!(last, promoted, "{name}");
    }
}

#[test]
fn a_fenced_member_does_not_resync_from_a_primary_with_newer_pvcs_than_its_fence() {
    for name in ["3/fence.ended.jsonl", "5/fence.ended.jsonl"] {
        let scene = Scene::in_namespace("shop");
        // The fenced redis-0 has no pod.
        scene.cluster(|cluster| cluster.max_pods = 2);
        Recording::read(name).restore(&scene);
        scene.exec(|_, call| prints(redis_state(call, &[1])));
        let refused = scene.run(&["promote", "redis", "--to", "1", "--dry-run"]);
        assert!(
            refused.contains("redis-1 has new PVCs since run"),
            "{refused:?}"
        );
    }
}

#[test]
fn nobody_is_told_to_remove_a_taint_that_fences_a_primary() {
    let scene = Sample::read("2/failover.open.jsonl").scene();
    let abandoned = run(&scene, "undo db --abandon").expect_exit(0);
    let left = "still in effect: taint node/node-1 to keep db-0 down";
    assert!(abandoned.contains(left), "{abandoned:?}");
    let status = scene.run(&["status", "db"]);
    assert!(
        status.contains("keep the taint on node-1") && !status.contains("remove the taint"),
        "{status:?}"
    );
}

#[test]
fn an_open_run_is_never_executed_and_is_ended_by_the_printed_command() {
    let open = ["1/switchover", "2/failover", "3/migrate", "5/exchange"];
    let open = open.map(|name| Sample::read(&format!("{name}.open.jsonl")));
    for_each(open.iter(), |sample| {
        for scene in [sample.scene(), sample.scene_of_colleague()] {
            let before = history(&scene, "db");
            let build = format!("commit {}", writer(sample.format));
            let abandon = "kubectl stateful undo --abandon db -n shop";
            for (command, code) in [("resume db", 4), ("undo db", 4), ("restart db-2", 6)] {
                let output = run(&scene, command).expect_exit(code);
                assert!(
                    output.contains(&build) && output.contains(abandon),
                    "{output:?}"
                );
            }
            let status = finding(&scene.status("db"), "unfinished-run").to_string();
            assert!(
                status.contains(&build) && status.contains(abandon),
                "{status}"
            );

            let typed = abandon.replace("kubectl stateful", "kubectl-stateful");
            let output = scene
                .shell(&format!("{typed} --yes --take-over"))
                .expect_exit(0);
            assert!(output.contains("still in effect"), "{output:?}");
            assert_eq!(scene.changes(), [""; 0]);

            let after = history(&scene, "db");
            assert_eq!(after[0]["outcome"], "abandoned");
            assert_eq!(
                (&after[0]["steps"], &after[1..]),
                (&before[0]["steps"], &before[1..])
            );
            assert!(!scene.status("db").to_string().contains("unfinished-run"));
        }
    });
}

#[test]
fn a_run_is_not_abandoned_while_its_pvc_is_half_replaced() {
    for_each(samples(".half-replaced."), |sample| {
        let scene = sample.scene();
        let build = format!("commit {}", writer(sample.format));
        let refused = run(&scene, &format!("undo {} --abandon", sample.set)).expect_exit(4);
        let status = scene.run(&["status", &sample.set]);
        for output in [refused, status] {
            assert!(
                output.contains("is half replaced") && output.contains(&build),
                "{output:?}"
            );
            assert!(!output.contains("stateful undo"), "{output:?}");
        }
    });
}

#[test]
fn a_forged_conversion_cannot_word_a_step_or_be_executed() {
    use crate::forgery::{object_ref, plan, step, write};

    let scene = one_local_volume();
    let operation = json!({"name": "now.delete-all-pvcs"});
    let pod = object_ref(&scene, "pods/db-0");
    let command = json!({"pod": pod, "container": "c", "description": "", "operation": operation});
    let taint =
        json!({"node": object_ref(&scene, "nodes/node-1"), "member": "db-0", "tainted": true});
    for (effect, field, format) in [
        (json!({"command": command}), "convertedFrom", json!(5)),
        (json!({"command": command}), "format", json!(5)),
        (json!({"formerTaint": taint}), "convertedFrom", json!(null)),
    ] {
        let scene = scene.copy();
        let mut forged = plan(&scene, "db", "postgres", &[step(&effect)]);
        forged[field] = format;
        write(&scene, "db", &forged, &[]);
        let shown = scene.run(&["history", "db", "--run", crate::forgery::ID]);
        assert!(!shown.contains("delete all pvcs"), "{shown:?}");
        run(&scene, &format!("resume db --run {}", crate::forgery::ID)).expect_exit(4);
        assert_eq!(scene.changes(), [""; 0]);
    }
}
