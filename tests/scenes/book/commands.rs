//! The commands outside of `console` blocks. Their output is not shown, so it is not compared.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use clap::error::ErrorKind;

use super::{pages, scenes};
use crate::program::require_program;
use crate::scene::Scene;

/// Placeholders and names in the pages, and the names that the scenes have for them.
const NAMES: [(&str, &str); 12] = [
    ("cleanup new", "cleanup db"),
    ("status new", "status db"),
    ("data-db-0 --chown", "data-old-0"),
    ("new-0", "db-0"),
    ("undo new", "undo db"),
    ("COMMAND", "status"),
    ("NAME", "db"),
    ("PRIMARY", "db-0"),
    ("orders", "db"),
    ("db-0000", "db"),
    ("team-0", "shop"),
    ("billing", "shop"),
];

/// The ID of a run in the help of `history`.
const RUN_ID: &str = "20261220-030952-056";

/// Each call of kubectl in the pages: in backticks, or at the beginning of a line of a block.
fn command_lines() -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for (_, page) in pages() {
        let code = page
            .split("```")
            .enumerate()
            .flat_map(|(at, text)| -> Vec<&str> {
                if at % 2 == 1 {
                    text.lines().collect()
                } else {
                    text.split('`').skip(1).step_by(2).collect()
                }
            });
        lines.extend(
            code.map(|line| line.trim().replace('\n', " "))
                .filter(|line| line.starts_with("kubectl ")),
        );
    }
    lines
}

/// The arguments of kubectl in a command line.
fn arguments(line: &str) -> Vec<String> {
    let words = shell_words::split(line).unwrap_or_else(|_| panic!("{line}"));
    words
        .into_iter()
        .skip(1)
        .take_while(|word| !["|", ">", "&&", "\\"].contains(&word.as_str()))
        .collect()
}

/// Whether a line only names a command of the plugin, without its required arguments.
fn is_fragment(line: &str) -> bool {
    let error = kubectl_stateful::cli::parser()
        .try_get_matches_from(arguments(line))
        .err();
    let incomplete = [
        ErrorKind::MissingRequiredArgument,
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
    ];
    error.is_some_and(|error| incomplete.contains(&error.kind()))
}

/// The scene in which a command has something to do.
fn scene_name(line: &str) -> &'static str {
    let has = |text| line.contains(text);
    if has(" resume") || has(" undo") || has(" history") {
        "interrupted"
    } else if has(" adopt ") {
        "old-volumes"
    } else if has(" -f ") {
        "upgrade"
    } else if has(" --failover") {
        "dead-node"
    } else if has(" rebuild db ") || line.ends_with(" rebuild db") {
        "fenced"
    } else if has(" --to-revision") {
        "stuck-rollout"
    } else if has(" orders") {
        "two-statefulsets"
    } else {
        "postgres"
    }
}

/// A scene with the files and directories that the commands use.
fn prepared(name: &str) -> Scene {
    let scene = scenes::named(name);
    scenes::link_examples(&scene);
    let directories =
        ".local/bin .local/share/bash-completion/completions .config/fish/completions";
    scene
        .shell(&format!(
            "mkdir -p {directories} && cp examples/healthy.json db.json"
        ))
        .expect_exit(0);
    scene
}

/// There is no terminal, so a change ends before its confirmation.
#[test]
#[ignore = "needs kubectl"]
fn every_complete_command_of_the_plugin_runs() {
    let mut scenes = BTreeMap::new();
    let mut lines = command_lines();
    lines.retain(|line| line.starts_with("kubectl stateful") && !is_fragment(line));
    assert!(lines.len() > 50, "{lines:?}");
    for written in lines {
        let scene = scenes
            .entry(scene_name(&written))
            .or_insert_with_key(|name| prepared(name));
        let mut line = NAMES.iter().fold(written.clone(), |line, (name, real)| {
            line.replace(name, real)
        });
        if line.contains(RUN_ID) {
            let history = scene.run(&["history", "db"]).stdout;
            line = line.replace(
                RUN_ID,
                history
                    .split_whitespace()
                    .find(|word| super::is_id(word))
                    .unwrap(),
            );
        }
        // A scene has no database clients, and no `kubectl proxy`.
        if line.contains("stateful exec ") || line.contains(" --server ") {
            kubectl_stateful::cli::parser()
                .try_get_matches_from(arguments(&line))
                .unwrap();
            continue;
        }
        if line.contains(" --watch") {
            let arguments = arguments(&line);
            scene
                .start(
                    &arguments[1..]
                        .iter()
                        .map(String::as_str)
                        .collect::<Vec<_>>(),
                )
                .wait_for_text("3/3 ready");
            continue;
        }
        let changes = scene.changes();
        let output = scene.shell(&line);
        // Success, refused or not confirmed, findings.
        assert!(
            matches!(output.code, Some(0 | 4 | 8)),
            "{written}: {output:?}"
        );
        assert_eq!(scene.changes(), changes, "{written}");
    }
}

/// kubectl parses all flags before it prints its help. `tests/release` installs with the real krew.
#[test]
#[ignore = "needs kubectl"]
fn kubectl_accepts_the_flags_of_its_commands() {
    let all: BTreeSet<Vec<String>> = command_lines().iter().map(|line| arguments(line)).collect();
    for words in all
        .into_iter()
        .filter(|words| !["stateful", "krew"].contains(&words[0].as_str()))
    {
        let own = words.iter().take_while(|word| *word != "--");
        let output = Command::new(require_program("kubectl"))
            .args(own)
            .arg("--help")
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "kubectl {}: {}",
            words.join(" "),
            String::from_utf8_lossy(&output.stderr)
        );
    }
}
