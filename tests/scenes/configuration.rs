//! Settings that were changed on the primary only.

use std::collections::BTreeSet;

use crate::exec::prints;
use crate::postgres::postgres;
use crate::promotions::postgres_answer;
use crate::report::finding;
use crate::routes::without_write_service;
use crate::scene::{Scene, steps_of};

const SECRET: &str = "hunter2";

/// db-0 has two settings that can be carried, and one that cannot. `end` ends the answer of db-1.
fn configured_primary(end: &'static str) -> Scene {
    let scene = postgres();
    let mut configured = BTreeSet::from([0]);
    scene.exec(move |_, call| {
        let script = &call.argv[2];
        if script.contains("values=$(get_values") {
            return prints(SECRET);
        }
        if call.stdin.contains(SECRET) {
            configured.insert(call.ordinal());
        }
        let mut answer = postgres_answer(call, &[])?;
        if script.contains("== configuration") {
            answer.stdout += "\n== configuration\n";
            if configured.contains(&call.ordinal()) {
                answer.stdout += "setting\tarchive_command\tvolume\tnow\tactive\thunter2\n";
                answer.stdout += "setting\thuge_pages\tvolume\tat-restart\tactive\ton\n";
            }
            if call.ordinal() == 0 {
                answer.stdout += "setting\tssl\tvolume\tnever\tactive\ton\n";
                answer.stdout += "local\tcluster_name\tvolume\tnever\tactive\tmain\n";
            }
            answer.stdout += if call.ordinal() == 1 { end } else { COMPLETE };
        }
        Some(answer)
    });
    scene
}

const COMPLETE: &str = "== end\n";

#[test]
fn a_switchover_carries_first_names_the_rest_and_compares_last() {
    let scene = configured_primary(COMPLETE);
    let plan = scene.plan(&["promote", "db", "--to", "db-1", "--allow", "consistency"]);
    assert!(!plan.to_string().contains(SECRET));
    let steps = steps_of(&plan);
    assert!(steps[0].to_string().contains("discard-configuration"));
    let first = steps[1].to_string();
    assert!(
        first.contains("configure db-1 like db-0: archive_command and huge_pages"),
        "{first}"
    );
    assert!(first.contains("postgres.revert-configuration"), "{first}");
    let last = steps.as_array().unwrap().last().unwrap().to_string();
    assert!(
        last.contains("configuredLike") && last.contains("setting:ssl"),
        "{last}"
    );

    for command in [&["promote", "db", "--to", "db-1"][..], &["restart", "db"]] {
        let refused = scene
            .run(&[command, &["--dry-run"]].concat())
            .expect_exit(4);
        assert!(
            refused.contains("settings of the primary: huge_pages"),
            "{refused:?}"
        );
        let shown = scene
            .run(&[command, &["--dry-run", "--allow", "consistency"]].concat())
            .expect_exit(0);
        assert!(shown.contains("NOT carried over: ssl"), "{shown:?}");
        assert!(shown.contains("restarts: huge_pages"), "{shown:?}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn the_suggested_command_configures_the_replicas_like_the_primary() {
    let scene = configured_primary(COMPLETE);
    let report = scene.status("db");
    let option = &finding(&report, "configuration-differs")["options"][0];
    let command = option["command"].as_str().unwrap();
    scene.shell(&format!("{command} --yes")).expect_exit(0);

    let report = scene.status("db");
    let left = finding(&report, "configuration-differs").to_string();
    assert!(left.contains("ssl") && !left.contains("archive"), "{left}");
    assert!(!left.contains("stateful promote"), "{left}");
}

#[test]
fn an_incomplete_configuration_is_not_taken_for_an_empty_one() {
    let scene = configured_primary("");
    let promote = ["promote", "db", "--to", "db-1", "--dry-run"];
    let refused = scene.run(&promote).expect_exit(4);
    assert!(
        refused.contains("the configuration of db-1 could not be read"),
        "{refused:?}"
    );
    let shown = scene
        .run(&[&promote[..], &["--allow", "consistency"]].concat())
        .expect_exit(0);
    assert!(shown.contains("not compared"), "{shown:?}");
}

#[test]
fn only_an_exchange_names_the_settings_of_a_member() {
    let scene = configured_primary(COMPLETE);
    let promote = ["promote", "db", "--to", "db-1", "--allow", "consistency"];
    assert!(!scene.plan(&promote).to_string().contains("cluster_name"));
    let report = scene.status("db");
    let differs = finding(&report, "configuration-differs").to_string();
    assert!(!differs.contains("cluster_name"), "{differs}");

    let shown = without_write_service(scene)
        .run(&[&promote[..], &["--dry-run"]].concat())
        .expect_exit(0);
    assert!(
        shown.contains("EXCHANGED with the volumes: cluster_name"),
        "{shown:?}"
    );
}
