//! The names that programs and people rely on, compared with `tests/stored/interface.txt`.
//!
//! Each line of that file has a name and, after a tab, one fact about it. A fact may end only once
//! an upgrade step in CHANGELOG.md has that name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use itertools::Itertools;
use kubectl_stateful::failure::FailureKind;
use kubectl_stateful::model::{Code, Rule};
use strum::VariantArray;

use super::paths;
use super::recording::stored;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The starts of the names of labels, annotations, finalizers, taints, files and variables.
const PREFIXES: [&str; 4] = [
    "kubectl-stateful.io/",
    ".kubectl-stateful-",
    "kubectl-stateful-kept",
    "KUBECTL_STATEFUL_",
];

#[derive(Default)]
struct Facts(BTreeSet<String>);

impl Facts {
    fn add(&mut self, name: impl std::fmt::Display, fact: impl std::fmt::Display) {
        self.0.insert(format!("{name}\t{fact}"));
    }

    fn of_program() -> Self {
        let mut facts = Self::default();
        let mut parser = kubectl_stateful::cli::parser();
        parser.build();
        facts.add_flags("every command", &parser, |_| true);
        for command in parser.get_subcommands() {
            let name = command.get_name();
            for word in command.get_all_aliases().chain([name]) {
                facts.add(word, format!("is the command {name}"));
            }
            facts.add_flags(name, command, |flag| !flag.is_global_set());
        }
        for kind in FailureKind::ALL {
            facts.add(kind.exit_code(), format!("is the exit code for {kind:?}"));
        }
        for code in Code::VARIANTS {
            facts.add(code, "is the code of a finding");
        }
        for rule in Rule::VARIANTS {
            facts.add(rule, "is a rule");
            if let Some(word) = rule.allow() {
                facts.add(rule, format!("is overridden by --allow {word}"));
            }
        }
        for document in ["status", "diff", "event", "history"] {
            facts.add_fields(document);
        }
        facts.add_metrics();
        for directory in ["src", "mover/src"] {
            facts.add_marks(&Path::new(ROOT).join(directory));
        }
        facts
    }

    fn add_flags(&mut self, place: &str, command: &clap::Command, is_own: fn(&clap::Arg) -> bool) {
        for flag in command.get_arguments().filter(|flag| is_own(flag)) {
            let name = match (flag.get_long(), flag.get_index()) {
                (Some(long), _) => format!("--{long}"),
                (None, Some(index)) => format!("{place} argument {index}"),
                (None, None) => format!("-{}", flag.get_short().unwrap()),
            };
            let mut add = |fact: String| self.add(&name, format!("of {place} {fact}"));
            if flag.get_action().takes_values() {
                let defaults = flag.get_default_values().iter();
                let defaults = defaults.map(|value| value.display()).join(",");
                add(format!("takes a value, by default [{defaults}]"));
                // The parser has no default for a flag whose absence matters to some command.
                let help = flag.get_help().map_or_default(ToString::to_string);
                if let Some((_, stated)) = help.split_once("[default: ") {
                    add(format!("takes a value, by default [{stated}"));
                }
                for value in flag.get_possible_values() {
                    add(format!("accepts {}", value.get_name()));
                }
            } else {
                add("takes no value".to_owned());
            }
            if flag.is_positional() && !flag.is_required_set() {
                add("is optional".to_owned());
            }
            if let Some(short) = flag.get_short() {
                add(format!("is also -{short}"));
            }
        }
    }

    /// Another test holds the published schemas equal to the output.
    fn add_fields(&mut self, document: &str) {
        let schema = std::fs::read_to_string(format!("{ROOT}/docs/{document}.schema.json"));
        let schema = serde_json::from_str(&schema.unwrap()).unwrap();
        let mut types: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for line in paths::of(&schema) {
            if let Some((path, field)) = line.split_once(paths::REQUIRES) {
                self.add(field, format!("is always in {document}{path}"));
                continue;
            }
            let (path, value) = line.split_once(": ").unwrap();
            let word = value.trim_matches('"');
            if word == value {
                types
                    .entry(path.to_owned())
                    .or_default()
                    .push(value.to_owned());
            } else if !matches!(path.rsplit('.').next(), Some("code" | "check")) {
                self.add(word, format!("is a value of {document}{path}"));
            } else if document == "diff" {
                self.add(word, "is a code of diff");
            }
        }
        // In one fact, because a reader may fail on a type that is added.
        for (path, types) in types {
            let field = path.rsplit('.').next().unwrap().trim_end_matches("[]");
            let types = types.join(" or ");
            self.add(field, format!("at {document}{path} is {types}"));
        }
    }

    fn add_metrics(&mut self) {
        let scene = crate::other_data::with_deployment();
        scene.cluster(|cluster| cluster.delete_pod_permanently("db", 2));
        let output = scene.run(&["status", "--probe", "-o", "prometheus"]);
        for line in output.expect_exit(0).stdout.lines() {
            if let Some((name, kind)) = line
                .strip_prefix("# TYPE ")
                .and_then(|it| it.split_once(' '))
            {
                self.add(name, format!("is a {kind}"));
            } else if let Some((name, labels)) = line.split_once('{') {
                let labels = labels.split(',').filter_map(|pair| pair.split_once('='));
                let labels = labels.map(|(label, _)| label).join(", ");
                self.add(name, format!("has the labels {labels}"));
            }
        }
    }

    fn add_marks(&mut self, path: &Path) {
        if path.file_stem().is_some_and(|name| name == "tests") {
            return;
        }
        if path.is_dir() {
            for entry in path.read_dir().unwrap() {
                self.add_marks(&entry.unwrap().path());
            }
            return;
        }
        let text = std::fs::read_to_string(path).unwrap();
        let program = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let is_comment = |line: &str| line.starts_with("//") || line.starts_with("# ");
        for line in program
            .lines()
            .filter(|line| !is_comment(line.trim_start()))
        {
            for prefix in PREFIXES {
                for rest in line.split(prefix).skip(1) {
                    let is_end = |it: char| !it.is_ascii_alphanumeric() && !"-_".contains(it);
                    let name = rest.split(is_end).next().unwrap();
                    if !name.is_empty() {
                        self.add(format!("{prefix}{name}"), "is read or written");
                    }
                }
            }
        }
    }
}

/// The facts that have ended without an upgrade step.
fn broken<'f>(frozen: &'f str, current: &Facts, changelog: &str) -> Vec<&'f str> {
    let sections = changelog.split("\n#");
    let is_upgrade = |section: &&str| section.trim_start_matches(['#', ' ']).starts_with("Upgrad");
    // Only those of the newest version: an earlier step was for another change of that name.
    let newest = sections
        .skip(2)
        .take_while(|section| section.starts_with("## "));
    let steps = newest.filter(is_upgrade).join("");
    let is_announced = |line: &str| {
        let (name, _) = line.split_once('\t').unwrap();
        steps.contains(&format!("`{name}`"))
    };
    let ended = frozen.lines().filter(|line| !current.0.contains(*line));
    ended.filter(|line| !is_announced(line)).collect()
}

#[test]
fn no_name_is_removed_or_changed_without_an_upgrade_step() {
    let (file, current) = (stored("interface.txt"), Facts::of_program());
    let frozen = std::fs::read_to_string(&file).unwrap();
    let changelog = std::fs::read_to_string(format!("{ROOT}/CHANGELOG.md")).unwrap();
    let broken = broken(&frozen, &current, &changelog);
    assert!(
        broken.is_empty(),
        "these no longer hold; restore them, or give each name, in backticks, a step under \
         \"Upgrade\" in CHANGELOG.md:\n{}",
        broken.join("\n")
    );
    if std::env::var_os("FREEZE_INTERFACE").is_some() {
        std::fs::write(file, current.0.iter().join("\n") + "\n").unwrap();
    }
}

#[test]
fn only_an_upgrade_step_of_the_newest_version_excuses_a_change() {
    let frozen = "--by\tof scale-down takes a value\n4\tis the exit code for Refused\n";
    let mut current = Facts::default();
    current.add(4, "is the exit code for Refused");
    current.add("--less", "of scale-down takes a value");
    let with = |newest: &str| {
        let changelog = format!("# Changelog\n## 2\n{newest}\n## 1\n### Upgrade\n`--by`\n");
        broken(frozen, &current, &changelog).len()
    };
    assert_eq!(with("### Added\n- `--by` is `--less`"), 1);
    assert_eq!(
        with("### Added\n- more\n### Upgrade\n- for `--by`, type `--less`"),
        0
    );
}
