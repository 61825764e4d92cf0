//! Members that respond slowly or not at all, and the load that probes put on them.

use std::time::Duration;

use itertools::Itertools;

use crate::exec::{fails, prints};
use crate::postgres::postgres;
use crate::promotions::{postgres_answer, set_not_ready};
use crate::report::row;
use crate::scene::Scene;

/// Longer than a probe gets on a node that is down.
const SLOW: Duration = Duration::from_secs(9);

const FOREVER: Duration = Duration::from_secs(3600);

fn slow_down(scene: &Scene, pod: &str, by: Duration) {
    let mut state = scene.state.lock().unwrap();
    state.slow_pods.insert(pod.to_owned(), by);
}

#[test]
fn status_waits_for_a_slow_member() {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[]));
    slow_down(&scene, "db-2", SLOW);
    assert_eq!(row(&scene.status("db"), "db-2")["role"]["value"], "replica");
}

#[test]
fn a_plan_waits_for_a_slow_member_and_names_it() {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[]));
    slow_down(&scene, "db-2", SLOW);
    let output = scene
        .run(&["scale-down", "db", "--by", "1", "--dry-run"])
        .expect_exit(0);
    assert!(output.contains("waiting for db-2 to respond"), "{output:?}");
}

#[test]
fn a_failover_waits_for_a_slow_candidate() {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[0]));
    slow_down(&scene, "db-1", SLOW);
    let failover = scene.start(&["promote", "db", "--failover", "--to", "1", "--dry-run"]);
    failover.wait_for_text("waiting for db-1 to respond");
    slow_down(&scene, "db-1", Duration::ZERO);
    failover.wait().expect_exit(0);
}

#[test]
fn a_failover_does_not_wait_for_the_failed_primary() {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[0]));
    slow_down(&scene, "db-0", FOREVER);
    let failover = scene.start_on_terminal(&["promote", "db", "--failover", "--to", "1", "-v"]);
    // One probe for the choice of the candidate, and one for the plan. The whole timeout of either
    // would exceed that of this wait.
    failover.wait_until("two probes of db-0 have ended", |log| {
        log.matches("exec postgres in shop/db-0").count() >= 2
    });
}

#[test]
fn a_member_on_a_node_that_is_down_gets_a_short_timeout() {
    let scene = postgres();
    scene.exec(|_, call| postgres_answer(call, &[]));
    let pod = scene.object("pods/db-2");
    set_not_ready(&scene, pod["spec"]["nodeName"].as_str().unwrap());
    slow_down(&scene, "db-2", FOREVER);
    let report = scene.status("db");
    let why = &row(&report, "db-2")["role"]["unknown"];
    assert_eq!(why, "no response within 5s", "{report}");
}

#[test]
fn a_timeout_alone_leads_to_no_advice_to_replace_a_member() {
    for silent in ["db-0", "db-2"] {
        let scene = postgres();
        scene.exec(|_, call| postgres_answer(call, &[]));
        slow_down(&scene, silent, FOREVER);
        for command in [
            &["status", "db"][..],
            &["promote", "db", "--to", "1", "--dry-run"],
            &["restart", "db", "--dry-run"],
        ] {
            let output = scene.run(&[command, &["--probe-timeout", "2s"]].concat());
            assert!(output.contains("no response within 2s"), "{output:?}");
            for advice in ["replace", "rebuild", "--failover"] {
                assert!(!output.contains(advice), "{silent}: {output:?}");
            }
        }
    }
}

#[test]
fn a_container_runs_one_tool_at_a_time() {
    let scene = Scene::new("ca", "cassandra:5.0", 2);
    scene.exec(|_, call| match call.args()[..] {
        ["status"] => fails("Connection refused"),
        _ => prints(""),
    });
    let each = Duration::from_millis(300);
    slow_down(&scene, "ca-0", each);
    scene.status("ca");
    let commands = scene.state.lock().unwrap().slow_commands.clone();
    assert!(commands.len() >= 4, "{commands:?}");
    for ((_, earlier), (_, later)) in commands.iter().tuple_windows() {
        assert!(*later >= *earlier + each, "{commands:?}");
    }
}
