//! Output for pipelines and alerts.

use serde_json::{Value, json};

use crate::exec::fails;
use crate::postgres::postgres;
use crate::scene::Scene;

/// The lines of a change. Only the last one is a result, and it has the exit code.
#[track_caller]
fn lines(scene: &Scene, command: &str) -> Vec<Value> {
    let output = scene.run(&command.split(' ').chain(["-o", "json"]).collect::<Vec<_>>());
    let lines: Vec<Value> = output
        .stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(
        lines.iter().position(|line| line["event"] == "result"),
        Some(lines.len() - 1),
        "{output:?}"
    );
    assert_eq!(lines[lines.len() - 1]["exitCode"], json!(output.code));
    for line in &lines {
        line["time"]
            .as_str()
            .unwrap()
            .parse::<jiff::Timestamp>()
            .unwrap();
        assert_ne!(line["text"].as_str().unwrap(), "");
    }
    lines
}

fn history(scene: &Scene, args: &[&str]) -> Vec<Value> {
    let output = scene
        .run(&[&["history", "-o", "json"], args].concat())
        .expect_exit(0);
    serde_json::from_str::<Value>(&output.stdout).unwrap()["items"]
        .as_array()
        .unwrap()
        .clone()
}

#[test]
fn each_line_of_several_runs_stands_alone_and_history_has_these_runs() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    scene.patch(
        "statefulsets/q",
        json!({"spec": {"updateStrategy": {"type": "RollingUpdate"}}}),
    );
    assert!(history(&scene, &[]).is_empty());
    let mut lines = lines(&scene, "restart q --allow unknown-role --yes");
    let result = lines.pop().unwrap();
    assert_eq!(result["outcome"], "done", "{result}");
    assert!(
        lines[0]["step"] == 1 && lines[0]["member"] == "q-2",
        "{lines:?}"
    );
    let runs = result["runs"].as_array().unwrap();
    assert!(
        runs.len() == 3
            && lines
                .iter()
                .all(|line| runs.contains(&line["run"]) && line["name"] == "q")
    );
    let listed = history(&scene, &["q"]);
    assert!(
        listed.iter().rev().map(|item| &item["run"]).eq(runs) && listed[0]["outcome"] == "done",
        "{listed:?}"
    );
    assert_eq!(
        history(&scene, &["--run", runs[0].as_str().unwrap()]),
        listed[2..]
    );
}

#[test]
fn every_end_has_a_result() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    scene.patch(
        "pods/q-2",
        json!({"metadata": {"finalizers": ["example.com/hold"]}}),
    );
    let result = |command| lines(&scene, command).pop().unwrap();
    assert_eq!(
        result("scale-down q --by 1 --dry-run")["reasons"][0]["allow"],
        "data-loss"
    );
    for (command, outcome) in [
        ("scale-down q --replicas 3", "nothingToDo"),
        ("cleanup q --dry-run", "nothingToDo"),
        ("scale-down q --by 1 --yes", "refused"),
        ("scale-down q --by 1 --allow data-loss", "refused"),
        ("promote missing", "error"),
        ("promote q --no-such-flag", "error"),
        ("resize q --size many", "error"),
        ("resume q --context missing", "error"),
        (
            "scale-down q --by 1 --allow data-loss --yes --timeout 1s",
            "stopped",
        ),
        ("restart q --yes", "locked"),
        ("undo q --abandon --yes", "done"),
    ] {
        assert_eq!(result(command)["outcome"], outcome, "{command}");
    }
}

#[test]
fn healthy_is_the_verdict_of_check() {
    let scene = postgres();
    let assert_health = |healthy: bool| {
        assert_eq!(scene.status("db")["healthy"], healthy);
        let metrics = scene.run(&["status", "-o", "prometheus"]).expect_exit(0);
        let sample = format!(
            "stateful_healthy{{namespace=\"shop\",name=\"db\"}} {}\n",
            u8::from(healthy)
        );
        assert!(
            metrics.stdout.contains(&sample) && metrics.contains("role=\"primary\"") == healthy,
            "{metrics:?}"
        );
        scene
            .run(&["status", "--check"])
            .expect_exit(if healthy { 0 } else { 8 });
    };
    assert_health(true);
    scene.exec(|_, _| fails("psql: error: Connection refused"));
    assert_health(false);
}

#[test]
fn watch_prints_only_documents_also_during_an_outage() {
    let scene = postgres();
    let watch = scene.start(&["status", "db", "--watch", "-o", "json"]);
    watch.wait_for_text("StatusList");
    scene.outage(|| watch.wait_for_text("retrying"));
    watch.wait_until("another document", |printed| {
        printed.matches("StatusList").count() > 1
    });
    let output = watch.interrupt().expect_exit(130);
    for document in serde_json::Deserializer::from_str(&output.stdout).into_iter::<Value>() {
        assert_eq!(document.unwrap()["kind"], "StatusList");
    }
}
