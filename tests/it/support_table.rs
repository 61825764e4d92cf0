//! Compares the table of docs/support.md with the engines, the live tests and the recordings.

use std::collections::BTreeSet;
use std::path::PathBuf;

use kubectl_stateful::engine::LeaderTransfer;
use kubectl_stateful::engines::{ENGINES, by_name};

/// The index of the column `scale-down`, not counting the engine's column.
const SCALE_DOWN: usize = 3;
const MIGRATE: usize = 5;

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn read(file: &str) -> String {
    std::fs::read_to_string(root().join(file)).unwrap()
}

/// Lists the folders in a folder. A missing folder counts as empty.
fn folders(path: &str) -> Vec<String> {
    let entries = std::fs::read_dir(root().join(path))
        .into_iter()
        .flatten()
        .map(Result::unwrap);
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders
        .map(|entry| entry.file_name().into_string().unwrap())
        .collect()
}

/// Returns the lines of the first table in a text.
fn table(text: &str) -> Vec<&str> {
    text.lines()
        .skip_while(|line| !line.starts_with('|'))
        .take_while(|line| line.starts_with('|'))
        .collect()
}

/// Splits a row of docs/support.md into the name of the engine and the other cells.
fn row(line: &str) -> (&str, Vec<&str>) {
    let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
    let word = cells[0]
        .split('`')
        .nth(1)
        .unwrap_or_else(|| panic!("a row must start with its `engine`: {line}"));
    (word, cells[1..].to_vec())
}

/// All rows of docs/support.md. The first two lines of the table are its header.
fn rows(text: &str) -> Vec<(&str, Vec<&str>)> {
    table(text).into_iter().skip(2).map(row).collect()
}

/// Whether a cell links to a live test, of any depth.
fn is_live(cell: &str) -> bool {
    ["[core", "[live", "[supplied"]
        .iter()
        .any(|depth| cell.starts_with(depth))
}

/// Returns the error in a cell, if there is one.
fn cell_error(text: &str, engine: &str, cell: &str) -> Option<String> {
    if is_live(cell) {
        let module = cell
            .trim_end_matches(']')
            .rsplit('[')
            .next()
            .unwrap_or_default();
        if cell.starts_with("[core") && !read("tests/live/core").contains(&format!("\n{module}::"))
        {
            return Some(format!("tests/live/core has no test of {module}"));
        }
        let file = format!("tests/live/{module}.rs");
        let exists = root().join(&file).exists();
        let runs = read("tests/live/main.rs").contains(&format!("\nmod {module};\n"));
        let is_linked = text.contains(&format!(
            "\n[{module}]: {}/blob/main/{file}\n",
            env!("CARGO_PKG_REPOSITORY")
        ));
        return (!exists || !runs || !is_linked)
            .then(|| format!("live test {module} or the link to it is missing"));
    }
    if let Some(version) = cell.strip_prefix("recorded ") {
        // Recordings of a fork have its name as a prefix: `opensearch-2.19.1`.
        let is_version =
            |folder: &str| folder == version || folder.ends_with(&format!("-{version}"));
        let is_recorded = folders(&format!("tests/data/{engine}"))
            .iter()
            .any(|folder| is_version(folder));
        return (!is_recorded).then(|| "the recording is missing in tests/data".to_owned());
    }
    let known = [
        "documented",
        "by hand",
        "refused",
        "not needed",
        "not tried",
        "-",
    ]
    .contains(&cell);
    (!known).then(|| "it has a value that docs/support.md does not explain".to_owned())
}

#[test]
fn the_table_lists_every_engine_and_every_cell_has_evidence() {
    let text = read("docs/support.md");
    let rows = rows(&text);
    let listed: BTreeSet<&str> = rows.iter().map(|(word, _)| *word).collect();
    assert_eq!(listed, ENGINES.iter().map(|engine| engine.name).collect());
    for (engine, cells) in &rows {
        for cell in cells {
            assert_eq!(cell_error(&text, engine, cell), None, "{engine}: {cell}");
        }
    }
}

#[test]
fn only_engines_with_a_live_scale_down_test_count_as_verified() {
    let text = read("docs/support.md");
    for (engine, cells) in rows(&text) {
        let proof = if cells[SCALE_DOWN] == "refused" {
            cells[MIGRATE]
        } else {
            cells[SCALE_DOWN]
        };
        assert_eq!(
            by_name(engine).unwrap().is_verified,
            is_live(proof),
            "{engine}"
        );
    }
}

#[test]
fn the_table_names_the_versions_of_kubernetes_that_the_test_cluster_runs() {
    let after = |file, start| {
        read(file)
            .split_once(start)
            .unwrap()
            .1
            .split_whitespace()
            .next()
            .unwrap()
            .to_owned()
    };
    let [oldest, default] = ["KUBERNETES_OLDEST=", "KUBERNETES_DEFAULT="]
        .map(|name| after("tests/cluster/lib/binary.sh", name));
    let newest = after("tests/cluster/modules/core/go.mod", "k8s.io/kubernetes v");
    let rows = format!(
        "| Kubernetes {default} | core and live |\n| Kubernetes {oldest}, {newest} | the core,"
    );
    assert!(read("docs/support.md").contains(&rows), "{rows}");
}

#[test]
fn the_readme_promises_changes_without_a_flag_only_for_verified_engines() {
    let readme = read("README.md");
    for engine in ENGINES.iter().filter(|engine| !engine.is_generic()) {
        let lists = |line: &&str| {
            line.split(['|', ','])
                .any(|name| engine.title.split(", ").next() == Some(name.trim()))
        };
        let line = table(readme.split_once("## What works").unwrap().1)
            .into_iter()
            .find(lists)
            .unwrap_or_else(|| panic!("{} is missing", engine.title));
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let can_promote = engine.promoter.is_some()
            || !matches!(
                engine.leader_transfer,
                LeaderTransfer::Unknown | LeaderTransfer::Manual(_)
            );
        assert_eq!(
            (cells[3].starts_with("yes"), cells[4] != "-"),
            (engine.is_verified, can_promote),
            "{line}"
        );
    }
}

#[test]
fn every_engine_has_a_page_with_the_same_sections() {
    for engine in ENGINES {
        let page = read(&format!("docs/engines/{}.md", engine.name));
        let sections: Vec<&str> = page
            .lines()
            .filter_map(|line| line.strip_prefix("## "))
            .collect();
        let expected = "Recognition, What is measured, Credentials, Changes, What is refused, \
                        Guarantees, What was tested";
        assert_eq!(sections.join(", "), expected, "{}", engine.name);
    }
}

#[test]
fn every_recording_belongs_to_an_engine() {
    for name in folders("tests/data") {
        assert!(by_name(&name).is_some(), "{name}");
    }
}
