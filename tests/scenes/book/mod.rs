//! The commands and screens of the README and the book. `scripts/docs` updates the screens.
//!
//! A `console` block runs in the scene that the last `<!-- scene: NAME -->` of its page names (`scenes.rs`).

mod scenes;

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::error::ErrorKind;

use crate::program::require_program;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The pages with their texts.
fn pages() -> Vec<(PathBuf, String)> {
    let directories = ["docs", "docs/tasks", "docs/commands", "docs/engines"].map(|name| Path::new(ROOT).join(name));
    let files = directories.iter().flat_map(|one| one.read_dir().unwrap()).map(|entry| entry.unwrap().path());
    let pages = files.filter(|file| file.extension().is_some_and(|end| end == "md"));
    let read = |page: PathBuf| (page.clone(), std::fs::read_to_string(page).unwrap());
    pages.chain([Path::new(ROOT).join("README.md")]).map(read).collect()
}

/// The text that remains on a terminal. Lines that only the terminal has wrapped are joined.
fn visible(output: &str) -> String {
    let mut terminal = vt100::Parser::new(200, 80, 0);
    terminal.process(output.as_bytes());
    terminal.screen().contents().lines().flat_map(|line| [line.trim_end(), "\n"]).collect()
}

/// Runs the commands of a page, and returns the page with their output.
fn with_screens(page: &str) -> String {
    let (mut updated, mut scene, mut is_console) = (String::new(), None, false);
    for line in page.lines() {
        is_console &= line != "```";
        let command = line.strip_prefix("$ ").filter(|_| is_console);
        if !is_console || command.is_some() {
            updated.extend([line, "\n"]);
        }
        if let Some(command) = command {
            updated += &visible(&crate::scene::Scene::terminal(scene.as_ref().expect("a scene"), command));
        }
        if let Some(name) = line.strip_prefix("<!-- scene: ").and_then(|rest| rest.strip_suffix(" -->")) {
            scene = Some(scenes::named(name));
        }
        is_console |= line == "```console";
    }
    updated
}

/// Masks the IDs of runs, which are their times.
fn without_ids(text: &str) -> Vec<&str> {
    let is_id = |word: &str| word.len() > 15 && word.starts_with("20") && word.contains('-');
    text.split([' ', '\n']).map(|word| if is_id(word) { "ID" } else { word }).collect()
}

#[track_caller]
fn assert_current(file: &Path, written: &str, current: &str) {
    if without_ids(written) != without_ids(current) {
        assert!(std::env::var_os("UPDATE_DOCS").is_some(), "run scripts/docs to update {}:\n{current}", file.display());
        std::fs::write(file, current).unwrap();
    }
}

#[test]
fn every_screen_is_the_output_of_its_command() {
    for (file, text) in pages() {
        assert_current(&file, &text, &with_screens(&text));
    }
}

#[test]
fn the_picture_is_the_beginning_of_a_real_screen() {
    const COMMAND: &str = "kubectl stateful status db --from examples/node-down.json";
    let output = scenes::named("examples").terminal(COMMAND).replace('\r', "");
    let paragraphs = output.split("\n\n").filter(|text| !text.contains("  engine  ") && !text.contains("(1) "));
    let screen = format!("$ {COMMAND}\n{}", paragraphs.collect::<Vec<_>>().join("\n\n"));
    let file = Path::new(ROOT).join("docs/status.svg");
    let picture = anstyle_svg::Term::new().palette(anstyle_svg::WIN10_CONSOLE).render_svg(&screen);
    // Faint text must stay readable on a web page.
    let picture = picture.replace("opacity: 0.4", "opacity: 0.7").replace("#C50F1F", "#F14C4C");
    assert_current(&file, &std::fs::read_to_string(&file).unwrap_or_default(), &picture);
}

/// The arguments of each call of kubectl in a page: in backticks, or at the beginning of a line of a block.
fn kubectl_commands(page: &str) -> Vec<Vec<String>> {
    let commands = page.split("```").enumerate().flat_map(|(at, text)| -> Vec<&str> {
        if at % 2 == 1 { text.lines().map(str::trim).collect() } else { text.split('`').skip(1).step_by(2).collect() }
    });
    let arguments = |command: &str| {
        let words = shell_words::split(command.strip_prefix("kubectl ")?).unwrap_or_else(|_| panic!("{command}"));
        Some(words.into_iter().take_while(|word| !["|", ">", "&&", "\\"].contains(&word.as_str())).collect())
    };
    commands.filter_map(arguments).collect()
}

#[test]
fn every_command_is_accepted_by_its_program() {
    let mut commands: Vec<Vec<String>> = pages().iter().flat_map(|(_, text)| kubectl_commands(text)).collect();
    commands.sort();
    commands.dedup();
    assert!(commands.len() > 50, "{commands:?}");
    for words in commands {
        let error = match words[0].as_str() {
            "stateful" if words.iter().any(|word| word.starts_with('[') || word == "COMMAND") => None,
            "stateful" => {
                let error = kubectl_stateful::cli::parser().try_get_matches_from(&words).err();
                let is_fragment = [
                    ErrorKind::MissingRequiredArgument,
                    ErrorKind::DisplayHelp,
                    ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
                ];
                error.filter(|error| !is_fragment.contains(&error.kind())).map(|error| error.to_string())
            }
            // `tests/release` installs with the real krew.
            "krew" => None,
            // kubectl parses all flags before it prints its help.
            _ => {
                let own = words.iter().take_while(|word| *word != "--");
                let output = Command::new(require_program("kubectl")).args(own).arg("--help").output().unwrap();
                (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned())
            }
        };
        assert_eq!(error, None, "kubectl {}", words.join(" "));
    }
}

#[test]
fn the_readme_has_at_most_180_lines() {
    assert!(include_str!("../../../README.md").lines().count() <= 180);
}

#[test]
fn the_reference_and_the_manual_pages_are_generated_from_the_help() {
    let mut parser = kubectl_stateful::cli::parser().term_width(100);
    parser.build();
    let scene = scenes::named("examples");
    let mut reference = "# Commands and flags\n\n<!-- Generated by scripts/docs. -->\n".to_owned();
    for command in std::iter::once(&parser).chain(parser.get_subcommands()) {
        let name = command.get_bin_name().unwrap();
        let help =
            scene.shell(&if name.ends_with("options") { name.to_owned() } else { format!("{name} --help") }).stdout;
        let examples = help.lines().filter(|line| line.starts_with("  kubectl stateful ")).count();
        assert!(examples == 3 || name.ends_with("options"), "{help}");
        assert_eq!(help.contains("--kubeconfig"), name.ends_with("options"), "{help}");
        reference.extend(["\n## `", name, "`\n\n```text\n"]);
        reference.extend(help.lines().flat_map(|line| [line.trim_end(), "\n"]).chain(["```\n"]));
    }
    let read = |file: &Path| std::fs::read_to_string(file).unwrap_or_default();
    let file = Path::new(ROOT).join("docs/reference.md");
    assert_current(&file, &read(&file), &reference);

    let directory = tempfile::TempDir::new().unwrap();
    let with_all_flags = kubectl_stateful::cli::parser().mut_args(|arg| arg.hide(false));
    clap_mangen::generate_to(with_all_flags, directory.path()).unwrap();
    for page in directory.path().read_dir().unwrap().map(Result::unwrap) {
        let file = Path::new(ROOT).join("docs/man").join(page.file_name());
        assert_current(&file, &read(&file), &read(&page.path()));
    }
}
