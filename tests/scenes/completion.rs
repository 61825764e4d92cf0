//! Tab completes the objects of a cluster.

use crate::postgres::postgres;
use crate::scene::Scene;

fn complete(scene: &Scene, words: &str) -> Vec<String> {
    let once = |_| {
        scene
            .shell(&format!("kubectl-stateful __complete -n shop {words}"))
            .expect_exit(0)
            .stdout
    };
    // On a busy machine, a completion gives up before it has the names.
    let output = (0..5)
        .map(once)
        .find(|output| output != ":4\n")
        .unwrap_or_default();
    output
        .lines()
        .filter(|line| *line != ":4")
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_command_completes_its_first_argument() {
    let scene = postgres();
    for command in kubectl_stateful::cli::parser().get_subcommands() {
        let name = command.get_name();
        assert!(
            command.get_positionals().count() == 0
                || !complete(&scene, &format!("{name} ''")).is_empty(),
            "{name}"
        );
    }
}

#[test]
fn pods_nodes_classes_and_runs_are_completed() {
    let scene = postgres();
    scene.add_stateful_set("q", "busybox:1.37", 2);
    assert_eq!(complete(&scene, "promote d"), ["db"]);
    for words in [
        "promote db --to ''",
        "promote db --expected-primary ''",
        "exec db-",
        "migrate d",
        "rebuild d",
    ] {
        assert_eq!(complete(&scene, words), ["db-0", "db-1", "db-2"], "{words}");
    }
    for words in [
        "drain ''",
        "migrate db-1 --to ''",
        "rebuild db-1 --to ''",
        "status --node ''",
    ] {
        assert_eq!(complete(&scene, words), scene.names("nodes"), "{words}");
    }
    assert_eq!(
        complete(&scene, "migrate db --storage-class ''"),
        scene.names("storageclasses")
    );
    scene
        .run(&[
            "scale-down",
            "q",
            "--by",
            "1",
            "--allow",
            "data-loss",
            "--yes",
        ])
        .expect_exit(0);
    let id = scene
        .names("configmaps")
        .pop()
        .unwrap()
        .replace("kubectl-stateful.q.", "");
    assert_eq!(complete(&scene, "undo q --run ''"), [id]);
}
