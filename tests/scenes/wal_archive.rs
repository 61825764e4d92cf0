//! PostgreSQL with a WAL archive, in the plans and runs of each job.

use serde_json::{Value, json};

use crate::exec::{Answer, Call, prints};
use crate::postgres::postgres;
use crate::promotions::{kill_at, postgres_answer};
use crate::routes::without_write_service;
use crate::scene::{Scene, steps_of};

const SWITCHOVER: [&str; 5] = ["promote", "db", "--to", "db-1", "--dry-run"];
const TRANSFER: &str = "archive the remaining WAL of db-2 through db-0";
const MODE_IS_ON: &str = "setting archive_mode volume at-restart active on\n";

/// The answer of a server that archives, after `change`, and with these lines of configuration.
fn answer(call: &Call, entries: &str, change: impl Fn(&mut Value)) -> Option<Answer> {
    if call.argv[0] == "du" {
        return prints("40960\t/data");
    }
    let mut answer = postgres_answer(call, &[])?;
    let Ok(mut server) = serde_json::from_str::<Value>(&answer.stdout) else {
        return Some(answer);
    };
    server["settings"]["archive_mode"] = json!("on");
    server["archive"] = json!({"has_command": true, "discards": false, "waiting": {}});
    change(&mut server);
    answer.stdout = server.to_string();
    if call.argv[2].contains("== configuration") {
        answer.stdout += "\n== configuration\n";
        answer.stdout += &entries.replace(' ', "\t");
        answer.stdout += "== end\n";
    }
    Some(answer)
}

/// Only db-0 has `archive_mode`. db-1 activates a copy of it in its next pod.
fn archive_mode_on_primary() -> Scene {
    let scene = postgres();
    let first_pod = scene.object("pods/db-1")["metadata"]["uid"].clone();
    let mut is_copied = false;
    scene.exec(move |cluster, call| {
        is_copied |= call.args() == ["setting:archive_mode"];
        let is_restarted = cluster
            .find("pods/db-1")
            .is_some_and(|pod| pod["metadata"]["uid"] != first_pod);
        if call.ordinal() == 0 || (is_copied && is_restarted) {
            return answer(call, MODE_IS_ON, |_| ());
        }
        let pending = MODE_IS_ON.replace("active", "pending");
        let entries = if is_copied { pending.as_str() } else { "" };
        answer(call, entries, |server| {
            server["settings"]["archive_mode"] = json!("off");
        })
    });
    scene
}

#[test]
fn a_switchover_that_would_end_the_archive_is_refused_until_its_fixes_are_typed() {
    let scene = archive_mode_on_primary();
    scene.run(&["restart", "db", "--dry-run"]).expect_exit(4);
    for fix in ["promote db --to db-0", "restart db-1"] {
        let refused = scene.run(&SWITCHOVER).expect_exit(4);
        assert!(
            refused.contains("WAL archiving would stop")
                && refused.contains(&format!("{fix} -n shop")),
            "{refused:?}"
        );
        let words: Vec<&str> = fix.split(' ').chain(["--yes"]).collect();
        scene.run(&words).expect_exit(0);
    }
    let shown = scene.run(&SWITCHOVER).expect_exit(0);
    assert!(!shown.contains("archive_mode"), "{shown:?}");
}

#[test]
fn an_exchange_activates_the_archive_and_adds_the_new_timeline_to_it() {
    let scene = archive_mode_on_primary();
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": {"kubectl-stateful.io/keeps-role": null}}}),
    );
    let shown = scene.run(&SWITCHOVER).expect_exit(0);
    assert!(
        shown.contains("archive the start of the new timeline on db-0"),
        "{shown:?}"
    );
}

#[test]
fn a_candidate_without_a_command_is_refused_only_if_it_will_not_get_one() {
    for (place, exit_code) in [("volume", 0), ("template", 4)] {
        let scene = postgres();
        let command = format!("setting archive_command {place} now active cp\n");
        scene.exec(move |_, call| match call.ordinal() {
            0 => answer(call, &command, |_| ()),
            _ => answer(call, "", |server| {
                server["archive"]["has_command"] = json!(false);
            }),
        });
        scene.run(&SWITCHOVER).expect_exit(exit_code);
    }
}

/// db-2 has unarchived WAL, which the archive refuses, and a slot of an outside consumer.
fn former_primary() -> Scene {
    let scene = postgres();
    scene.exec(|_, call| {
        if call.argv[2].contains("warn_of_gap") {
            return prints("warning: TAKE A NEW BASE BACKUP");
        }
        answer(call, "", |server| {
            if call.ordinal() == 2 {
                server["archive"]["waiting"] = json!({"1": 2});
                server["slots"] =
                    json!([{"slot_name": "barman", "slot_type": "physical", "active": false}]);
            }
        })
    });
    scene
}

#[test]
fn a_standby_that_loses_its_volume_passes_its_wal_on_and_has_its_slots_named() {
    let scene = former_primary();
    for command in [&["rebuild", "db-2"][..], &["scale-down", "db", "--by", "1"]] {
        let plan = scene.plan(command);
        assert!(steps_of(&plan).to_string().contains(TRANSFER), "{plan}");
        assert!(
            plan.to_string()
                .contains("lose their slots on db-2: barman"),
            "{plan}"
        );
    }
}

#[test]
fn a_restart_passes_the_wal_on_and_succeeds_with_the_warning_of_a_script() {
    let done = former_primary()
        .run(&["restart", "db-2", "--yes"])
        .expect_exit(0);
    for text in [TRANSFER, "warning: db-0 reports", "TAKE A NEW BASE BACKUP"] {
        assert!(done.contains(text), "{text}: {done:?}");
    }
}

#[test]
fn a_rolling_restart_shows_the_caveats_that_its_outline_did_not_have() {
    let scene = postgres();
    let first_pod = scene.object("pods/db-2")["metadata"]["uid"].clone();
    scene.exec(move |cluster, call| {
        let has_begun = cluster
            .find("pods/db-2")
            .is_some_and(|pod| pod["metadata"]["uid"] != first_pod);
        if has_begun && call.ordinal() == 0 {
            return answer(call, "setting ssl volume never active on\n", |_| ());
        }
        answer(call, "", |_| ())
    });
    kill_at(
        &scene,
        &["restart", "db", "--yes"],
        "db-1: NOT carried over: ssl",
    );
}

#[test]
fn both_kinds_of_failover_check_the_archiver_after_all_other_steps() {
    for (scene, primary) in [
        (postgres(), "db-1"),
        (without_write_service(postgres()), "db-0"),
    ] {
        scene.exec(|_, call| match call.ordinal() {
            0 => postgres_answer(call, &[0]),
            _ => answer(call, "", |server| server["wal_receiver"] = Value::Null),
        });
        let steps = steps_of(&scene.plan(&["promote", "db", "--failover", "--to", "1"]));
        let last = steps.as_array().unwrap().last().unwrap().to_string();
        assert!(
            last.contains(&format!("check that {primary} archives its WAL")),
            "{last}"
        );
    }
}
