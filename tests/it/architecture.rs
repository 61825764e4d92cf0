//! Rules for the source text: layers and dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// A source file.
struct File {
    /// From the repository's root, with forward slashes.
    path: String,
    /// The lines that are compiled into the program, without comments and tests.
    code: Vec<(usize, String)>,
}

impl File {
    /// The top-level module that contains the file.
    fn module(&self) -> &str {
        let inside = self.path.trim_start_matches("src/");
        inside
            .split_once('/')
            .map_or(inside, |(first, _)| first)
            .trim_end_matches(".rs")
    }
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

pub(crate) fn find(directory: &Path, extension: &str, files: &mut Vec<PathBuf>) {
    let mut entries: Vec<PathBuf> = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    entries.sort();
    for entry in entries {
        if entry.is_dir() {
            find(&entry, extension, files);
        } else if entry.extension().is_some_and(|end| end == extension) {
            files.push(entry);
        }
    }
}

fn files(directory: &str) -> Vec<File> {
    let mut paths = Vec::new();
    find(&root().join(directory), "rs", &mut paths);
    paths
        .into_iter()
        .map(|path| {
            let text = std::fs::read_to_string(&path).unwrap();
            let path = path
                .strip_prefix(root())
                .unwrap()
                .display()
                .to_string()
                .replace('\\', "/");
            let is_test = path.starts_with("tests/")
                || path.ends_with("/tests.rs")
                || path.contains("/tests/");
            let program = text
                .split("#[cfg(test)]\nmod tests {")
                .next()
                .unwrap_or_default();
            let numbered = program
                .lines()
                .enumerate()
                .map(|(at, line)| (at + 1, line.to_owned()));
            let code = numbered
                .filter(|(_, line)| !is_test && !line.trim_start().starts_with("//"))
                .collect();
            File { path, code }
        })
        .collect()
}

/// Expands the path at the start of `text`: `a::{b, c::d}` is `a::b` and `a::c::d`. Also returns
/// the text after it.
fn expand(text: &str) -> (Vec<Vec<&str>>, &str) {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        let mut paths = Vec::new();
        loop {
            let (found, after) = expand(rest);
            paths.extend(found);
            let end = after.find([',', '}']).unwrap();
            rest = &after[end + 1..];
            if after[end..].starts_with('}') {
                return (paths, rest);
            }
        }
    }

    let end = text.find(|c: char| !c.is_alphanumeric() && !"_*".contains(c));
    let (word, rest) = text.split_at(end.unwrap_or(text.len()));
    if word.is_empty() {
        return (Vec::new(), rest);
    }
    let Some(tail) = rest
        .strip_prefix("::")
        .filter(|tail| !tail.starts_with('<'))
    else {
        return (vec![vec![word]], rest);
    };
    let (mut paths, rest) = expand(tail);
    for path in &mut paths {
        path.insert(0, word);
    }
    (paths, rest)
}

/// Lists the paths that follow `prefix`, unless that is in the middle of a path.
fn paths_after<'c>(prefix: &str, code: &'c str) -> Vec<Vec<&'c str>> {
    code.match_indices(prefix)
        .filter(|(at, _)| !code[..*at].ends_with("::"))
        .flat_map(|(at, _)| expand(&code[at + prefix.len()..]).0)
        .collect()
}

/// Lists the modules that the code refers to with `crate::`.
fn referenced_modules(code: &str) -> BTreeSet<String> {
    let paths = paths_after("crate::", code);
    paths.iter().map(|path| path[0].to_owned()).collect()
}

/// A module whose parts are in layers.
struct Layered {
    name: &'static str,
    /// From the bottom. Its other modules are below them all.
    folders: &'static [&'static str],
}

const PLANNER: Layered = Layered {
    name: "planner",
    folders: &["parts", "operations", "runs", "sequences"],
};

const WORKFLOW: Layered = Layered {
    name: "workflow",
    folders: &["runner", "operations"],
};

const CLI: Layered = Layered {
    name: "cli",
    folders: &["subcommands"],
};

/// For each module such as `parts::stop`, the others that it uses.
type Uses = BTreeMap<String, BTreeSet<String>>;

/// The code of each file, by its path in the module.
fn sources(module: &Layered) -> BTreeMap<String, String> {
    let mut sources = BTreeMap::new();
    let directory = format!("src/{}/", module.name);
    for file in files(&directory) {
        let lines: Vec<&str> = file.code.iter().map(|(_, line)| line.as_str()).collect();
        sources.insert(file.path.replace(&directory, ""), lines.join("\n"));
    }
    sources
}

fn inner_uses(top: &Layered, sources: &BTreeMap<String, String>) -> Uses {
    let exports = paths_after("use ", &sources["mod.rs"]);
    let exists = |path: &str| {
        let files = [format!("{path}.rs"), format!("{path}/mod.rs")];
        files.iter().any(|file| sources.contains_key(file))
    };
    let module_of = |path: &[&str]| match path {
        [folder, module, ..] if top.folders.contains(folder) => {
            let is_module = exists(&format!("{folder}/{module}"));
            let inner = if is_module { module } else { "mod" };
            Some(format!("{folder}::{inner}"))
        }
        [module, ..] if exists(module) => Some((*module).to_owned()),
        _ => None,
    };

    let mut uses = Uses::new();
    for (file, code) in sources.iter().filter(|(file, _)| *file != "mod.rs") {
        let mut own = vec![top.name];
        own.extend(file.trim_end_matches(".rs").split('/'));
        let from = module_of(&own[1..]).unwrap();
        own.retain(|name| *name != "mod");

        let code = &code.replace("pub(in crate::", "");
        let mut paths = paths_after("crate::", code);
        for path in paths_after("super::", code) {
            let further = path.iter().take_while(|name| **name == "super").count();
            paths.push([&own[..own.len() - 1 - further], &path[further..]].concat());
        }
        for mut path in paths.into_iter().filter(|path| path[0] == top.name) {
            path.retain(|name| ![top.name, "self", "*"].contains(name));
            // The modules of `runner` are private.
            let is_layer = |name| name != "runner" && top.folders.contains(&name);
            assert!(
                path.len() > 1 || path.first().is_some_and(|name| !is_layer(*name)),
                "{file} imports a whole layer, which hides the modules that it uses"
            );
            let export = exports.iter().find(|export| export.last() == path.first());
            let target = module_of(export.unwrap_or(&path)).filter(|target| *target != from);
            uses.entry(from.clone()).or_default().extend(target);
        }
    }
    uses
}

fn leads_to(uses: &Uses, from: &str, to: &str) -> bool {
    let mut seen = BTreeSet::new();
    let mut pending = vec![from];
    while let Some(module) = pending.pop() {
        if seen.insert(module) {
            pending.extend(uses.get(module).into_iter().flatten().map(String::as_str));
        }
    }
    seen.contains(to)
}

/// Lists the uses that lead to a higher layer, or around a cycle.
fn inner_offenders(top: &Layered, uses: &Uses) -> Vec<String> {
    let layer = |module: &str| {
        top.folders
            .iter()
            .position(|name| module.split("::").next() == Some(name))
    };
    let mut offenders = Vec::new();
    for (from, targets) in uses {
        for to in targets {
            if layer(to) > layer(from) {
                offenders.push(format!("upward: {from} -> {to}"));
            } else if layer(to) == layer(from) && leads_to(uses, to, from) {
                offenders.push(format!("cycle: {from} -> {to}"));
            }
        }
    }
    offenders
}

/// Reads the table of ARCHITECTURE.md: the level of each module and the modules that it may use.
fn table() -> BTreeMap<String, (u32, BTreeSet<String>)> {
    let text = std::fs::read_to_string(root().join("ARCHITECTURE.md")).unwrap();
    let words = |cell: &str| -> BTreeSet<String> {
        cell.split('`')
            .skip(1)
            .step_by(2)
            .map(str::to_owned)
            .collect()
    };
    let mut levels: BTreeMap<String, (u32, BTreeSet<String>)> = BTreeMap::new();
    for row in text.lines().filter(|line| line.starts_with("| ")) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let Ok(level) = cells[1].parse::<u32>() else {
            continue;
        };
        let below: BTreeSet<String> = levels.keys().cloned().collect();
        let allowed = if cells[3] == "what is below" {
            below.clone()
        } else {
            words(cells[3])
        };
        assert!(
            allowed.is_subset(&below),
            "ARCHITECTURE.md: level {level} may use what is not below it"
        );
        levels.extend(
            words(cells[2])
                .into_iter()
                .map(|module| (module, (level, allowed.clone()))),
        );
    }
    levels
}

fn report(offenders: &[String], rule: &str) {
    let list = offenders.iter().fold(String::new(), |mut list, one| {
        write!(list, "\n  {one}").unwrap();
        list
    });
    assert!(offenders.is_empty(), "{rule}:{list}");
}

/// Lists the lines outside of `module` that contain one of these texts.
fn uses_outside(module: &str, texts: &[&str]) -> Vec<String> {
    let mut offenders = Vec::new();
    for file in files("src").iter().filter(|file| file.module() != module) {
        for (line, code) in &file.code {
            if texts.iter().any(|text| code.contains(text)) {
                offenders.push(format!("{}:{line}: {}", file.path, code.trim()));
            }
        }
    }
    offenders
}

#[test]
fn modules_use_only_lower_levels() {
    let table = table();
    let mut offenders = Vec::new();
    for file in files("src") {
        let module = file.module();
        let Some((_, allowed)) = table.get(module) else {
            offenders.push(format!(
                "{}: ARCHITECTURE.md gives `{module}` no level",
                file.path
            ));
            continue;
        };
        let code: Vec<&str> = file.code.iter().map(|(_, line)| line.as_str()).collect();
        let used = referenced_modules(&code.join("\n"));
        for other in used
            .iter()
            .filter(|other| *other != module && !allowed.contains(*other))
        {
            offenders.push(format!("{}: `{module}` uses `{other}`", file.path));
        }
    }
    report(&offenders, "a module may use only lower levels");
}

#[test]
fn the_architecture_table_lists_exactly_the_existing_modules() {
    let existing: BTreeSet<String> = files("src")
        .iter()
        .map(|file| file.module().to_owned())
        .collect();
    let named: BTreeSet<String> = table().into_keys().collect();
    assert_eq!(existing, named);
}

#[test]
fn all_forms_of_use_declarations_are_found() {
    let code = "use crate::model::{A, B};\n\
                use crate::{\n    wire::{self, X},\n    cli,\n\
                };\nlet x = crate::view::y();\n\
                pub(crate) fn z()";
    assert_eq!(
        referenced_modules(code),
        ["cli", "model", "view", "wire"].map(str::to_owned).into()
    );
}

#[test]
fn planner_workflow_and_cli_have_layers_and_no_cycle() {
    let known = [
        (PLANNER, "operations::restart", "parts::downtime"),
        (WORKFLOW, "operations::scale", "target"),
        (CLI, "subcommands::drain", "flags"),
    ];
    for (top, from, to) in known {
        let uses = inner_uses(&top, &sources(&top));
        assert!(uses[from].contains(to));
        report(
            &inner_offenders(&top, &uses),
            "move shared code to a lower module",
        );
    }
}

#[test]
fn no_subcommand_uses_another() {
    let mut offenders = Vec::new();
    for (from, targets) in inner_uses(&CLI, &sources(&CLI)) {
        let siblings = targets.iter().filter(|to| to.starts_with("subcommands::"));
        offenders.extend(siblings.map(|to| format!("{from} -> {to}")));
    }
    report(&offenders, "share flags in `flags`, and work in `workflow`");
}

#[test]
fn the_workflow_edits_no_plan() {
    let edits = ["&mut plan", "&mut Plan", "..plan", " = Plan {"];
    let mut offenders = uses_outside("plan", &edits);
    for file in files("src/workflow") {
        let is_edit = |code: &str| {
            let code = code.trim_start();
            let changes = [" = ", ".push(", ".extend(", ".insert(", ".retain("];
            code.starts_with("plan.") && changes.iter().any(|change| code.contains(change))
        };
        let lines = file.code.iter().filter(|(_, code)| is_edit(code));
        offenders.extend(lines.map(|(line, code)| format!("{}:{line}: {code}", file.path)));
    }
    offenders.retain(|line| line.starts_with("src/workflow/") || line.starts_with("src/cli/"));
    report(&offenders, "pass it to the planner in the request");
}

#[test]
fn neither_super_nor_an_export_hides_a_use_in_the_planner() {
    let sources = [
        ("mod.rs", "pub use operations::{drain, restart::{Action}};"),
        ("situation.rs", "super::drain::plan()"),
        ("parts/stop.rs", "use crate::planner::{Action, Refusal};"),
        (
            "parts/fence/mod.rs",
            "use super::{hold::{self as h}, stop,};",
        ),
        ("parts/hold/steps.rs", "super::super::fence::raise()"),
        ("runs/undo.rs", "use crate::planner::parts::hold;"),
        ("parts/hold/mod.rs", ""),
        ("operations/drain.rs", ""),
        ("operations/restart.rs", ""),
    ];
    let sources = sources.map(|(file, code)| (file.to_owned(), code.to_owned()));
    assert_eq!(
        inner_offenders(&PLANNER, &inner_uses(&PLANNER, &sources.into())),
        [
            "cycle: parts::fence -> parts::hold",
            "cycle: parts::hold -> parts::fence",
            "upward: parts::stop -> operations::restart",
            "upward: situation -> operations::drain",
        ]
    );
}

#[test]
fn the_executor_does_not_ask_for_the_goal_of_a_plan() {
    let mut offenders = uses_outside("plan", &["Goal", ".goal"]);
    offenders.retain(|line| line.starts_with("src/execute/"));
    report(&offenders, "let the plan state what the executor must do");
}

#[test]
fn each_dependency_is_used_in_one_module() {
    let terminal = [
        "io::stdout",
        "io::stderr",
        "println!",
        "print!(",
        "IsTerminal",
        "indicatif",
        "dialoguer",
        "console::",
        "anstream",
    ];
    report(
        &uses_outside("terminal", &terminal),
        "only `terminal` accesses the terminal",
    );
    report(
        &uses_outside("cluster", &["kube::", "hyper_util", "tower"]),
        "only `cluster` uses the Kubernetes client",
    );
    let mut parsers = uses_outside("cli", &["clap"]);
    parsers.retain(|line| line.starts_with("src/workflow/"));
    report(&parsers, "the workflow parses no flags");
    report(
        &uses_outside("view", &["comfy_table"]),
        "only `view` renders tables",
    );
    report(
        &uses_outside("wire", &["prost::"]),
        "only `wire` uses protobuf",
    );
    // Durations are measured with tokio's clock, which tests can pause.
    let clocks = [
        "Timestamp::now()",
        "SystemTime::now",
        "std::time::Instant",
        "std::time::{Duration, Instant}",
    ];
    let mut readers = uses_outside("main", &clocks);
    // It detects a suspend, during which tokio's clock stops.
    readers.retain(|reader| !reader.starts_with("src/cluster/stopwatch.rs"));
    // Credentials expire by the real clock.
    readers.retain(|reader| !reader.starts_with("src/cluster/credentials.rs"));
    report(&readers, "the current time is passed as a parameter");
}

/// Hardened images do not have them. The tools of Kafka need two of them anyway.
#[test]
fn scripts_use_neither_grep_nor_sed_nor_awk() {
    let mut paths = Vec::new();
    find(&root().join("src/engines"), "sh", &mut paths);
    paths.retain(|path| !path.parent().unwrap().ends_with("kafka"));
    assert!(paths.len() > 100);
    let mut offenders = Vec::new();
    for path in paths {
        let script = std::fs::read_to_string(&path).unwrap();
        let code = script
            .lines()
            .filter(|line| !line.trim_start().starts_with('#'));
        let mut words =
            code.flat_map(|line| line.split(|letter: char| !letter.is_ascii_alphabetic()));
        offenders.extend(
            words
                .find(|word| ["grep", "sed", "awk"].contains(word))
                .map(|word| format!("{}: {word}", path.display())),
        );
    }
    report(&offenders, "use the functions of lines.sh");
}

/// Text between backticks is either one placeholder, or has none.
#[test]
fn engines_put_values_into_suggested_commands_only_with_the_function_that_checks_them() {
    let mut offenders = Vec::new();
    for file in files("src")
        .iter()
        .filter(|file| matches!(file.module(), "engine_api" | "engines"))
    {
        let code = file
            .code
            .iter()
            .map(|(_, code)| code.as_str())
            .filter(|code| !code.trim_start().starts_with("//"));
        let code: String = code.collect();
        let commands = code
            .split('`')
            .skip(1)
            .step_by(2)
            .filter(|text| text.contains(' '));
        offenders.extend(
            commands
                // JavaScript in a plain string is no placeholder.
                .filter(|text| !text.ends_with("CONFIG, {force: true})"))
                .filter(|text| text.replace("{{", "").contains('{'))
                .map(|text| format!("{}: {text}", file.path)),
        );
    }
    report(&offenders, "build the command with `phrase::command`");
}

/// A command in a string would be printed without `--context`.
#[test]
fn suggested_commands_are_not_written_as_prose() {
    // These only name a subcommand, or are about the kubeconfig itself.
    let mentions = ["apply`", "scale`", "cluster-info dump`", "config "];
    for file in files("src") {
        let lines = file
            .code
            .iter()
            .map(|(_, line)| line.trim_start().trim_end_matches('\\'));
        let code: String = lines.collect();
        for marker in ["`kubectl ", "&& kubectl ", "| kubectl "] {
            for after in code.split(marker).skip(1) {
                assert!(
                    mentions.iter().any(|mention| after.starts_with(mention)),
                    "{}: use `phrase::kubectl` for {after:.40}",
                    file.path
                );
            }
        }
    }
}

/// The numbers of the lines with more than 100 columns, except lone URLs and inline snapshots.
fn long_lines(source: &str) -> Vec<usize> {
    let mut numbers = Vec::new();
    let mut snapshot_end: Option<&str> = None;
    for (number, line) in (1..).zip(source.lines()) {
        if let Some(end) = snapshot_end {
            if line.trim_start().starts_with(end) {
                snapshot_end = None;
            }
            continue;
        }

        let mut code = line;
        for (start, end) in [(" @\"", "\""), (" @r\"", "\""), (" @r#\"", "\"#")] {
            if let Some((before, snapshot)) = line.split_once(start) {
                code = before;
                if snapshot.is_empty() {
                    snapshot_end = Some(end);
                }
            }
        }
        if code.chars().count() > 100 && !is_lone_url(code) {
            numbers.push(number);
        }
    }
    assert_eq!(snapshot_end, None, "an inline snapshot does not end");
    numbers
}

/// Whether a line is a comment with only a URL, which may have the label of a link.
fn is_lone_url(line: &str) -> bool {
    let Some(comment) = line.trim_start().strip_prefix("//") else {
        return false;
    };
    let text = comment.trim_start_matches(['/', '!', ' ']);
    let url = text.split_once("]: ").map_or(text, |(_, url)| url);
    url.contains("https://") && !url.contains(' ')
}

/// rustfmt wraps neither comments, strings nor macros, and silently skips a whole expression that
/// has a line which it cannot make fit.
#[test]
fn lines_of_rust_fit_100_columns() {
    let mut paths = Vec::new();
    for directory in ["src", "mover", "tests"] {
        find(&root().join(directory), "rs", &mut paths);
    }
    let mut offenders = Vec::new();
    for path in paths {
        for number in long_lines(&std::fs::read_to_string(&path).unwrap()) {
            offenders.push(format!("{}:{number}", path.display()));
        }
    }
    report(&offenders, "wrap these lines at 100 columns");
}

#[test]
fn only_lone_urls_and_inline_snapshots_may_be_longer() {
    let source = [
        "// <https://LONG>",
        "// See <https://LONG>",
        "assert_snapshot!(screen, @\"",
        "LONG",
        "\");",
        "let text = \"LONG\";",
    ];
    let source = source.join("\n").replace("LONG", &"x".repeat(101));
    assert_eq!(long_lines(&source), [2, 6]);
}

/// A command with an argument is a `CommandLine`: only that gets the namespace and the context of
/// its reader, and is planned before it is shown. A name alone may say what a command does.
#[test]
fn no_command_of_this_program_stands_in_prose() {
    const CHANGES: [&str; 15] = [
        "adopt",
        "cleanup",
        "debug",
        "drain",
        "migrate",
        "promote",
        "rebuild",
        "recreate",
        "resize",
        "restart",
        "resume",
        "rollout",
        "scale-down",
        "scale-up",
        "undo",
    ];
    let mut found = Vec::new();
    for file in files("src").iter().filter(|file| file.module() != "cli") {
        let lines = file
            .code
            .iter()
            .map(|(_, line)| line.trim().trim_end_matches('\\'));
        let code: String = lines.collect();
        for name in CHANGES {
            let forms = [
                format!("`{name} "),
                format!("run `{name}`"),
                format!("use `{name}`"),
            ];
            let present = forms.into_iter().filter(|form| code.contains(form));
            found.extend(present.map(|form| format!("{}: {form}", file.path)));
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}
