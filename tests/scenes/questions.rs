//! Questions on a terminal: only a yes is a yes.

use crate::exchange_sweep::one_local_volume;
use crate::postgres::postgres;
use crate::running::Running;
use crate::scene::Scene;

const SCALE_DOWN: [&str; 6] = ["scale-down", "q", "--by", "1", "--allow", "data-loss"];

/// Starts a command, and types before it can have asked.
fn type_ahead(scene: &Scene, args: &[&str], keys: &str) -> Running {
    let mut started = None;
    scene.freeze(|| {
        let running = started.insert(scene.start_on_terminal(args));
        running.send_keys(keys);
        // The terminal echoes the keys that it has received.
        running.wait_for_text(keys.trim_end());
    });
    started.unwrap()
}

#[test]
fn only_a_line_with_y_or_yes_confirms() {
    for (keys, code) in [
        ("not yet\r", 4),
        ("y\x7f\r", 4),
        ("yes please\r", 4),
        ("\r", 4),
        ("y\r", 0),
        ("n\x7fYes\r", 0),
    ] {
        let scene = Scene::new("q", "busybox:1.37", 3);
        let running = scene.start_on_terminal(&SCALE_DOWN);
        running.wait_for_text("[y/N]");
        running.send_keys(keys);
        let output = running.wait().expect_exit(code);
        assert!(
            output.contains("in namespace shop, context here?"),
            "{output:?}"
        );
        assert_eq!(scene.changes().is_empty(), code == 4, "{keys:?}");
    }
}

#[test]
fn input_from_before_the_question_is_discarded() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let running = type_ahead(&scene, &SCALE_DOWN, "yes\r");
    running.wait_for_text("[y/N]");
    running.send_keys("no\r");
    running.wait().expect_exit(4);
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
fn a_name_must_be_typed_after_its_question() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let running = scene.start_on_terminal(&[&SCALE_DOWN[..], &["--delete-pvcs"]].concat());
    running.wait_for_text("[y/N]");
    running.send_keys("y\rdata-q-2\r");
    running.wait_for_text("name:");
    running.send_keys("\r");
    let output = running.wait().expect_exit(4);
    assert!(
        output.contains("type data-q-2 to confirm in namespace shop, context here"),
        "{output:?}"
    );
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
fn a_menu_ignores_earlier_input_and_escape_chooses_nothing() {
    let scene = postgres();
    let running = type_ahead(&scene, &["promote", "db"], "ls\r");
    running.wait_for_text("choose a candidate in namespace shop, context here");
    running.send_keys("q");
    let output = running.wait().expect_exit(4);
    assert!(
        output.contains("not confirmed") && !output.contains("plan for"),
        "{output:?}"
    );
}

#[test]
fn an_answer_that_wraps_does_not_repeat_the_question() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let running = scene.start_on_terminal(&SCALE_DOWN);
    running.wait_for_text("[y/N]");
    running.send_keys(&format!("{}\r", "no".repeat(50)));
    let output = running.wait().expect_exit(4);

    let rows = 100.try_into().unwrap();
    let mut terminal = vt100::Parser::new(rows, 80.try_into().unwrap(), 0);
    terminal.process(output.stdout.as_bytes());
    let screen = terminal.screen().contents();
    assert_eq!(screen.matches("[y/N]").count(), 1, "{screen}");
}

#[test]
fn resume_asks_once_for_the_rest_of_a_restart() {
    let scene = one_local_volume();
    scene.kill_when(&["restart", "db", "--yes"], |cluster| {
        let mut journals = cluster.all("configmaps").into_iter();
        journals.any(|journal| journal["data"]["entries"].is_string())
    });
    let running = scene.start_on_terminal(&["resume", "db"]);
    running.wait_for_text("[y/N]");
    running.send_keys("y\r");
    let output = running.wait().expect_exit(0);
    assert!(output.contains("restart db-0"), "{output:?}");
}
