//! The commands and screens of the README and the book. `scripts/docs` updates the screens.
//!
//! A `console` block runs in the scene that the last `<!-- scene: NAME -->` of its page names
//! (`scenes.rs`).

mod commands;
mod findings;
mod fit;
mod overrides;
mod reference;
mod scenes;
mod words;

use std::path::{Path, PathBuf};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The pages with their texts.
fn pages() -> Vec<(PathBuf, String)> {
    let directories = ["docs", "docs/tasks", "docs/commands", "docs/engines"]
        .map(|name| Path::new(ROOT).join(name));
    let files = directories
        .iter()
        .flat_map(|one| one.read_dir().unwrap())
        .map(|entry| entry.unwrap().path());
    let pages = files.filter(|file| file.extension().is_some_and(|end| end == "md"));
    let read = |page: PathBuf| (page.clone(), std::fs::read_to_string(page).unwrap());
    pages
        .chain([Path::new(ROOT).join("README.md")])
        .map(read)
        .collect()
}

/// The text that remains on a terminal. Lines that only the terminal has wrapped are joined.
fn visible(output: &str) -> String {
    let rows = 200.try_into().unwrap();
    let mut terminal = vt100::Parser::new(rows, 80.try_into().unwrap(), 0);
    terminal.process(output.as_bytes());
    terminal
        .screen()
        .contents()
        .lines()
        .flat_map(|line| [line.trim_end(), "\n"])
        .collect()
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
            updated += &visible(&crate::scene::Scene::terminal(
                scene.as_ref().expect("a scene"),
                command,
            ));
        }
        if let Some(name) = line
            .strip_prefix("<!-- scene: ")
            .and_then(|rest| rest.strip_suffix(" -->"))
        {
            scene = Some(scenes::named(name));
        }
        is_console |= line == "```console";
    }
    updated
}

fn is_id(word: &str) -> bool {
    word.len() > 15 && word.starts_with("20") && word.contains('-')
}

/// Masks the IDs of runs, which are their times.
fn without_ids(text: &str) -> Vec<&str> {
    text.split([' ', '\n'])
        .map(|word| if is_id(word) { "ID" } else { word })
        .collect()
}

#[track_caller]
fn assert_current(file: &Path, written: &str, current: &str) {
    if without_ids(written) != without_ids(current) {
        assert!(
            std::env::var_os("UPDATE_DOCS").is_some(),
            "run scripts/docs to update {}:\n{current}",
            file.display()
        );
        std::fs::write(file, current).unwrap();
    }
}

#[test]
#[ignore = "needs kubectl"]
fn every_screen_is_the_output_of_its_command() {
    for (file, text) in pages() {
        assert_current(&file, &text, &with_screens(&text));
    }
}

#[test]
#[ignore = "needs kubectl"]
fn the_picture_is_a_real_screen() {
    const COMMAND: &str = "kubectl stateful status db --from examples/node-down.json";
    let output = scenes::named("examples")
        .terminal(COMMAND)
        .replace('\r', "");
    let screen = format!("$ {COMMAND}\n{output}");
    let file = Path::new(ROOT).join("docs/status.svg");
    let picture = anstyle_svg::Term::new()
        .palette(anstyle_svg::WIN10_CONSOLE)
        .render_svg(&screen);
    // Faint text must stay readable on a web page.
    let picture = picture
        .replace("opacity: 0.4", "opacity: 0.7")
        .replace("#C50F1F", "#F14C4C");
    assert_current(
        &file,
        &std::fs::read_to_string(&file).unwrap_or_default(),
        &picture,
    );
}

#[test]
fn the_readme_has_at_most_180_lines() {
    assert!(include_str!("../../../README.md").lines().count() <= 180);
}
