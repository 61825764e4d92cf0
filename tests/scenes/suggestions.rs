//! Every suggested command reaches the cluster of the invocation that prints it.

use crate::exec::exits;
use crate::postgres::postgres;
use crate::promotions::postgres_answer;
use crate::restart::add_first_revision;
use crate::scene::Scene;

/// Runs a command with `--context`. It must suggest a command, and each call of kubectl in its
/// output must have that flag.
#[track_caller]
fn run_with_context(scene: &Scene, line: &str) -> String {
    let mut args: Vec<&str> = line.split(' ').collect();
    args.extend(["--context", "here"]);
    let output = scene.run(&args);
    let printed = output.stdout + &output.stderr;

    assert!(printed.contains("kubectl "), "{line}: {printed}");
    for after in printed.split("kubectl ").skip(1) {
        let call = after.split(['`', '\n']).next().unwrap();
        assert!(call.contains(" --context here"), "{line}: kubectl {call}");
    }
    // JSON has commands as strings, not in the form in which a journal stores them.
    assert!(!printed.contains(r#""calls""#), "{line}: {printed}");
    printed
}

fn with_free_node() -> Scene {
    let scene = postgres();
    add_first_revision(&scene, "db");
    scene.cluster(|cluster| cluster.make_node("node-4"));
    scene
}

#[test]
fn findings_plans_refusals_and_errors_have_the_context_in_every_format() {
    let scene = with_free_node();
    for line in [
        "status db",
        "migrate db-2 --to node-4 --dry-run",
        "rebuild db-2 --dry-run",
        "migrate node-1",
        "drain node-9",
        "resume db",
        "resize db --size 1Mi",
    ] {
        for format in ["wide", "json"] {
            run_with_context(&scene, &format!("{line} -o {format}"));
        }
    }
}

#[test]
fn the_commands_after_a_drain_have_the_context() {
    let printed = run_with_context(&with_free_node(), "drain node-4 --yes");
    assert!(printed.contains("kubectl uncordon node-4"), "{printed}");
}

#[test]
fn the_hint_for_a_member_that_cannot_be_queried_has_the_context() {
    let scene = postgres();
    scene.exec(|_, call| match call.ordinal() {
        0 => exits(77, "no password"),
        _ => postgres_answer(call, &[]),
    });
    let printed = run_with_context(&scene, "promote db --to db-1 --dry-run");
    assert!(
        printed.contains("see what it lacks: `kubectl stateful status db -n shop --context here`"),
        "{printed}"
    );
}
