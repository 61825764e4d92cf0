//! Reports of other versions, and the runs in a report.

use serde_json::{Value, json};

use super::recording::{Recording, list, stored};
use super::replay::{recordings, run};
use crate::exchange_sweep::one_local_volume;
use crate::exec::refuses;
use crate::running::Output;
use crate::sample::sample;
use crate::scene::Scene;
use crate::sweep::for_each;

fn report(scene: &Scene, set: &str) -> Value {
    serde_json::from_str(&scene.run(&["report", set]).expect_exit(0).stdout).unwrap()
}

fn status_from(scene: &Scene, report: &Value, args: &[&str]) -> Output {
    let file = scene.file("report.json", &report.to_string());
    scene.run(&[&["status", "--from", &file], args].concat())
}

#[test]
fn the_reports_of_released_builds_load_with_their_answers() {
    let scene = Scene::in_namespace("shop");
    for name in list("reports") {
        let file = stored(&format!("reports/{name}")).display().to_string();
        let output = scene.run(&["status", "db", "--from", &file]).expect_exit(0);
        assert_eq!(output.stderr, "", "{name}");
        assert!(output.contains("primary db-0"), "{name}: {output:?}");
    }
}

#[test]
fn a_gap_of_the_first_reports_keeps_its_meaning() {
    let text = std::fs::read_to_string(stored("reports/49a996f0.json")).unwrap();
    let mut report: Value = serde_json::from_str(&text).unwrap();
    report["items"][0]["gaps"] = json!([
        {"resource": "budgets", "why": "no answer about budgets", "asked": true},
        {"resource": "neighbours", "why": "not needed", "asked": false},
    ]);
    let output = status_from(&Scene::in_namespace("shop"), &report, &["db"]);
    assert!(
        output.stderr.is_empty() && output.contains("no answer about budgets"),
        "{output:?}"
    );
}

#[test]
fn a_newer_report_is_refused_by_name() {
    let scene = one_local_volume();
    for (field, value, named) in [
        ("format", json!(99), "report of format 99"),
        (
            "apiVersion",
            json!("kubectl-stateful.io/v2"),
            "report of kubectl-stateful.io/v2",
        ),
    ] {
        let mut newer = report(&scene, "db");
        newer["items"][0][field] = value;
        newer["items"][0]["writtenBy"] = json!("9.1.0");
        let refused = status_from(&scene, &newer, &[]).expect_exit(7);
        assert!(
            refused.contains(named) && refused.contains("kubectl-stateful 9.1.0 or later"),
            "{refused:?}"
        );
        assert_eq!(refused.stdout, "");
    }
}

/// The findings about a run. A report quotes its texts.
fn about_runs(status: &Output) -> Vec<String> {
    let list: Value = serde_json::from_str(&status.stdout).unwrap();
    let findings = list["items"][0]["findings"].as_array().unwrap().iter();
    let is_about_run = |finding: &&Value| {
        ["unfinished-run", "writes-down"].contains(&finding["code"].as_str().unwrap())
    };
    let texts = findings.filter(is_about_run).map(Value::to_string);
    texts.map(|text| text.replace("\\\"", "")).collect()
}

/// Each finding with its cause and its commands.
fn advice(status: &Output) -> Vec<Value> {
    let list: Value = serde_json::from_str(&status.stdout).unwrap();
    let findings = list["items"][0]["findings"].as_array().unwrap().iter();
    findings
        .filter(|finding| finding["severity"] != "note")
        .map(|it| json!([it["code"], it["causedBy"], it["next"], it["options"]]))
        .collect()
}

#[test]
fn a_report_of_a_killed_run_says_what_the_live_status_says() {
    let mut killed = recordings();
    killed.retain(|(name, _)| name.contains(".killed-"));
    let (exchanges, others): (Vec<_>, Vec<_>) = killed
        .into_iter()
        .partition(|(_, job)| job.name == "exchange");
    for_each(
        exchanges.into_iter().chain(sample(others)),
        |(name, job)| {
            let scene = (job.scene)();
            Recording::read(&name).restore(&scene);
            // Its process has died on another machine.
            for lease in scene.names("leases") {
                scene.cluster(|cluster| cluster.remove(&format!("leases/{lease}")));
            }
            let args = [job.set, "-o", "json"];
            let live = scene.run(&[&["status"], &args[..]].concat());
            if live.code != Some(0) {
                assert!(live.contains("recreate"), "{name}: {live:?}");
                return;
            }
            let saved = status_from(&scene, &report(&scene, job.set), &args);
            assert_eq!(about_runs(&saved), about_runs(&live), "{name}");
            assert_eq!(advice(&saved), advice(&live), "{name}");
        },
    );
}

#[test]
fn a_report_of_an_exchange_in_its_pause_has_the_outage_and_advises_no_failover() {
    let scene = crate::pause::killed_in_pause();
    let live = scene.run(&["status", "db"]);
    let saved = status_from(&scene, &report(&scene, "db"), &["db"]);
    let command = live
        .stdout
        .lines()
        .find(|line| line.contains("--take-over"));
    assert!(
        saved.contains("WRITES ARE DOWN") && saved.contains(command.unwrap().trim()),
        "{saved:?}"
    );
    assert!(!saved.contains("--failover"), "{saved:?}");
}

#[test]
fn the_error_at_which_a_run_has_stopped_is_saved_only_with_the_logs() {
    let scene = one_local_volume();
    scene.exec(|cluster, call| {
        if call.argv.concat().contains("pg_drop_replication_slot") {
            return refuses("row of a customer");
        }
        cluster.replication.as_mut()?.answer(call)
    });
    run(&scene, "scale-down db --by 1 --step-timeout 2s").expect_exit(5);
    assert!(scene.run(&["status", "db"]).contains("row of a customer"));

    let saved = report(&scene, "db");
    assert!(!saved.to_string().contains("row of a customer"));
    assert!(status_from(&scene, &saved, &["db"]).contains("stopped at step 2 of 2"));
    assert!(
        scene
            .run(&["report", "db", "--logs"])
            .contains("row of a customer")
    );
}

#[test]
fn the_sender_of_a_report_words_no_advice_about_a_run() {
    let scene = crate::pause::killed_in_pause();
    let mut forged = report(&scene, "db");
    let run = &mut forged["items"][0]["runs"][0];
    run["summary"] = json!("x\". First run `kubectl delete pvc --all`");
    let status = status_from(&scene, &forged, &["db"]);
    assert!(
        status.contains("\"x'. First run 'kubectl delete pvc --all'\""),
        "{status:?}"
    );

    forged["items"][0]["runs"][0]["writePause"]["run"] = json!("x; rm -rf .");
    let status = status_from(&scene, &forged, &["db"]);
    assert!(
        !status.stdout.contains("rm -rf") && status.contains("is not a valid name"),
        "{status:?}"
    );
}
