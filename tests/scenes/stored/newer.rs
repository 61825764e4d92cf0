//! Journals of a later version. This build writes them, and all but their cover is then replaced.

use serde_json::{Value, json};

use super::jobs::dead_node;
use super::recording::Recording;
use super::replay::run;
use crate::exchange_sweep::one_local_volume;
use crate::interruptions::{add_finalizer, remove_finalizer};
use crate::scene::Scene;

const VERSION: &str = "kubectl-stateful.io/version";
const PLAN: &str = r#"{"format":99,"shape":"unknown"}"#;
const ENTRIES: &str = "not a line of today\n";
const NEEDED: &str = "kubectl-stateful 9.1.0 or later";
const LOCATIONS: [&str; 2] = ["cluster", "local"];

/// Lets version 9.1.0 have written the latest `count` journals.
fn make_newer(scene: &Scene, count: usize) {
    let names = scene.names("configmaps");
    let journals = names
        .iter()
        .filter(|name| name.starts_with("kubectl-stateful."));
    for name in journals.rev().take(count) {
        let data = json!({"plan": PLAN, "entries": ENTRIES});
        let patch = json!({"metadata": {"labels": {VERSION: "9.1.0"}}, "data": data});
        scene.patch(&format!("configmaps/{name}"), patch);
    }

    let files = Recording::of(scene).files;
    let local = files
        .keys()
        .filter_map(|name| name.strip_suffix(".local.jsonl"));
    for name in local.rev().take(count) {
        scene.file(
            &format!("{name}.local.jsonl"),
            &format!("{PLAN}\n{ENTRIES}"),
        );
        let cover = format!("{name}.labels.json");
        let mut labels: Value = serde_json::from_str(&files[&cover]).unwrap();
        assert_eq!(labels[VERSION], env!("CARGO_PKG_VERSION"));
        labels[VERSION] = json!("9.1.0");
        scene.file(&cover, &labels.to_string());
    }
}

fn stop_scale_down(scene: &Scene, journal: &str) {
    add_finalizer(scene, "db-2");
    let command = format!("scale-down db --by 1 --step-timeout 1s --journal {journal}");
    run(scene, &command).expect_exit(5);
    remove_finalizer(scene, "db-2");
}

fn outcomes(scene: &Scene) -> Vec<Value> {
    let output = scene.run(&["history", "db", "-o", "json"]).expect_exit(0);
    let list: Value = serde_json::from_str(&output.stdout).unwrap();
    let runs = list["items"].as_array().unwrap().iter();
    runs.map(|run| run["outcome"].clone()).collect()
}

#[test]
fn a_run_that_has_ended_in_any_way_blocks_nothing() {
    let endings: [(&str, usize, &[&str]); 4] = [
        ("resume db", 1, &["done"]),
        ("undo db --abandon", 1, &["abandoned"]),
        ("undo db", 2, &["done", "undone"]),
        // Only the undo is newer, so nothing but its cover shows the end of the run.
        ("undo db", 1, &["done", "undone"]),
    ];
    for journal in LOCATIONS {
        for (command, count, expected) in endings {
            let scene = one_local_volume();
            stop_scale_down(&scene, journal);
            run(&scene, &format!("{command} --journal {journal}")).expect_exit(0);
            make_newer(&scene, count);

            assert_eq!(outcomes(&scene), expected, "{command}, {journal}");
            assert!(scene.run(&["history", "db"]).contains(NEEDED));
            assert!(!scene.status("db").to_string().contains("unfinished-run"));
            run(&scene, "resume db").expect_exit(2);
            run(&scene, "cleanup db").expect_exit(0);
        }
    }
}

#[test]
fn a_finished_run_blocks_no_failover_and_no_undo_passes_over_it() {
    let scene = one_local_volume();
    run(&scene, "scale-down db --by 1").expect_exit(0);
    run(&scene, "restart db-1 --allow redundancy").expect_exit(0);
    make_newer(&scene, 1);
    assert!(run(&scene, "undo db").expect_exit(4).contains(NEEDED));
    let first = scene.names("configmaps")[1].replace("kubectl-stateful.db.", "");
    let refused = run(&scene, &format!("undo db --run {first}")).expect_exit(4);
    assert!(
        refused.contains("a later version has made run"),
        "{refused:?}"
    );

    let failed = dead_node();
    for journal in scene.cluster(|cluster| cluster.cloned("configmaps")) {
        if journal["data"]["plan"] == PLAN {
            failed.add("configmaps", journal);
        }
    }
    assert_eq!(outcomes(&failed), ["done"]);
    let failover = "promote db --failover --accept-loss any --allow node-off";
    run(&failed, failover).expect_exit(0);
}

#[test]
fn an_open_run_blocks_and_every_screen_names_the_version_that_can_end_it() {
    for journal in LOCATIONS {
        let scene = one_local_volume();
        stop_scale_down(&scene, journal);
        make_newer(&scene, 1);
        let changes = scene.changes();
        for (command, code) in [
            ("restart db-1", 6),
            ("cleanup db", 6),
            ("resume db", 4),
            ("undo db", 4),
            ("undo db --abandon", 4),
        ] {
            let output = run(&scene, command).expect_exit(code);
            assert!(output.contains(NEEDED), "{command}: {output:?}");
            assert!(!output.contains("`kubectl"), "{command}: {output:?}");
        }
        let status = scene.run(&["status", "db", "--check"]).expect_exit(8);
        assert!(
            status.contains(NEEDED) && !status.contains("kubectl stateful"),
            "{status:?}"
        );
        assert_eq!(scene.changes(), changes);
    }
}

#[test]
#[ignore = "needs kubectl"]
fn the_printed_deletion_ends_a_run_whose_journal_is_damaged() {
    for journal in LOCATIONS {
        let scene = one_local_volume();
        stop_scale_down(&scene, journal);
        for name in scene.names("configmaps") {
            scene.patch(
                &format!("configmaps/{name}"),
                json!({"data": {"plan": "{"}}),
            );
        }
        for name in Recording::of(&scene).files.keys() {
            scene.file(name, "{\n");
        }

        let blocked = run(&scene, "cleanup db").expect_exit(6);
        let (_, deletion) = blocked.stderr.split_once("keep its changes: ").unwrap();
        let deletion = match deletion.trim().strip_prefix("delete ") {
            Some(file) => format!("rm {file}"),
            None => format!("{} --wait=false", deletion.trim().trim_matches('`')),
        };
        scene.shell(&deletion).expect_exit(0);
        run(&scene, "cleanup db").expect_exit(0);
    }
}

#[test]
fn an_outcome_that_this_version_does_not_know_counts_as_open() {
    let scene = one_local_volume();
    run(&scene, "restart db-2").expect_exit(0);
    make_newer(&scene, 1);
    let journal = format!("configmaps/{}", scene.names("configmaps").pop().unwrap());
    for outcome in [json!("paused"), json!(null)] {
        let labels = json!({"kubectl-stateful.io/outcome": outcome});
        scene.patch(&journal, json!({"metadata": {"labels": labels}}));
        run(&scene, "cleanup db").expect_exit(6);
    }
}
