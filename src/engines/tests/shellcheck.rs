//! The lint of the scripts as they reach a container. A file alone cannot be checked: it uses
//! variables and functions of the files before it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::operations::examples;
use crate::engine_api::operation::Parameter;
use crate::engine_api::script::probe_argv;
use crate::engines::{ENGINES, argv, pgbouncer, pgpool, postgres};
use crate::model::{ContainerName, ContainerSpec, Pod, Recipient, Script, Workload};

/// No script uses all variables (2034), functions (2317, 2329) and optional arguments (2119, 2120)
/// of the files that it shares with others.
const EXCLUDED: &str = "--exclude=SC2034,SC2317,SC2329,SC2119,SC2120";

/// The command of every operation, by its name.
fn operation_commands() -> Vec<(String, Vec<String>)> {
    let mut commands = Vec::new();
    for (operation, types) in examples() {
        commands.push((operation.name.clone(), argv(&operation).unwrap()));

        // A word may select another script.
        for (at, parameter) in types.into_iter().enumerate() {
            let Parameter::OneOf(words) = parameter else {
                continue;
            };
            for &word in words {
                let mut variant = operation.clone();
                word.clone_into(&mut variant.arguments[at]);
                commands.push((format!("{}.{word}", variant.name), argv(&variant).unwrap()));
            }
        }
    }
    commands
}

/// The commands of all probes, consoles and shutdowns, by their names.
fn other_commands() -> Vec<(String, Vec<String>)> {
    // Redis has a second probe for a sentinel, and etcd needs scripts only for a login.
    let container = ContainerName::from("redis");
    let containers = ["redis", "sentinel"].map(|name| ContainerSpec {
        name: name.into(),
        image: "redis:7".to_owned(),
        env_names: vec!["ETCD_ROOT_PASSWORD".to_owned()],
        ..ContainerSpec::default()
    });
    let mut workload = Workload::default();
    workload.template.containers = containers.to_vec();
    let pod = Pod {
        containers: containers.to_vec(),
        ..Pod::default()
    };

    let mut commands = vec![
        ("pgbouncer".to_owned(), pgbouncer::probe(&container).argv),
        (
            "pgpool".to_owned(),
            pgpool::probe(&container, &Recipient::member(&workload, "db-0")).argv,
        ),
    ];
    let mounts = [
        crate::engine_api::inner_mounts::SCRIPT,
        "print_inner_mounts /data",
    ];
    commands.push(("inner-mounts".to_owned(), Script::assemble(&mounts, &[])));
    for (number, script) in postgres::PROMOTION_PROBES.into_iter().enumerate() {
        commands.push((
            format!("postgres.promotion-probe-{number}"),
            probe_argv(script, &[]),
        ));
    }
    for engine in ENGINES {
        assert_eq!(engine.directories.is_empty(), engine.is_generic());
        let survey = crate::engine_api::survey::script(engine.directories);
        commands.push((format!("{}.survey", engine.name), probe_argv(&survey, &[])));
        let opening = probe_argv(engine.operations.opening, &[]);
        commands.push((format!("{}.opening", engine.name), opening));
        let mut probes = engine.probes(&workload, &pod, &container);
        probes.extend(engine.log_probe(&container));
        probes.push(engine.client_probe(&pod, &container, ""));
        probes.extend(engine.precondition_probe(&container));
        probes.extend(engine.row_counter.map(|rows| rows.estimate(&container, 1)));
        for probe in probes {
            commands.push((format!("{}.probe-{}", engine.name, probe.id), probe.argv));
        }
        if let Some(configurator) = &engine.configurator {
            let script = (configurator.script)(&workload, &container);
            commands.push((
                format!("{}.configuration", engine.name),
                probe_argv(&script, &[]),
            ));
        }
        if let Some(console) = (engine.console)(&workload, &container, &["word"]) {
            commands.push((format!("{}.console", engine.name), console));
        }
        let repairs = [engine.clients.repairs, engine.clients.stopped_repairs].concat();
        for (number, repair) in repairs.into_iter().enumerate() {
            let name = format!("{}.{}-{number}", engine.name, repair.name);
            commands.push((name, repair.without_arguments().argv()));
        }
        if let Some(shutdown) = engine.shutdown_command() {
            commands.push((format!("{}.shutdown", engine.name), shutdown));
        }
    }
    commands
}

/// The text of every script, with the name of the first command that has it.
fn scripts() -> BTreeMap<String, String> {
    let mut scripts = BTreeMap::new();
    for (name, command) in operation_commands().into_iter().chain(other_commands()) {
        if Script::of(&command).is_some() {
            scripts.entry(command[2].clone()).or_insert(name);
        }
    }
    scripts
}

/// A file from which scripts are assembled.
struct Fragment {
    path: PathBuf,
    text: String,
    /// The text as it is in a script: without comments.
    code: String,
}

fn fragments() -> Vec<Fragment> {
    let mut fragments = Vec::new();
    let mut directories = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|end| end == "sh") {
                let text = fs::read_to_string(&path).unwrap();
                let lines = text
                    .lines()
                    .filter(|line| !line.trim_start().starts_with('#'));
                let code = lines.collect::<Vec<_>>().join("\n");
                fragments.push(Fragment { path, text, code });
            }
        }
    }
    assert!(!fragments.is_empty());
    fragments
}

#[test]
fn every_shell_file_is_part_of_a_linted_script() {
    let scripts = scripts();
    let missing: Vec<_> = fragments()
        .into_iter()
        .filter(|fragment| !scripts.keys().any(|script| script.contains(&fragment.code)))
        .map(|fragment| fragment.path)
        .collect();
    assert!(missing.is_empty(), "no linted command has {missing:#?}");
}

#[test]
#[ignore = "needs shellcheck"]
fn every_assembled_script_passes_shellcheck() {
    let mut with_directives = fragments();
    with_directives.retain(|fragment| fragment.text.contains("# shellcheck "));

    let directory = tempfile::Builder::new()
        .prefix("shellcheck-")
        .tempdir()
        .unwrap();
    let mut shellcheck = Command::new("shellcheck");
    shellcheck
        .args(["--norc", "--shell=sh", EXCLUDED])
        .current_dir(&directory);
    for (mut script, name) in scripts() {
        // Directives are comments, which the assembly has removed.
        for fragment in &with_directives {
            script = script.replace(&fragment.code, &fragment.text);
        }
        fs::write(directory.path().join(&name), script).unwrap();
        shellcheck.arg(name);
    }

    let output = shellcheck.output().expect("shellcheck is installed");
    assert!(
        output.status.success(),
        "{}{}the scripts are kept in {}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
        directory.keep().display()
    );
}

/// A session with other options would have the `search_path` that the owner of its database has
/// chosen. `tests/scripts/cures` shows on a server what follows from that.
#[test]
fn each_script_that_sets_the_options_of_postgres_fixes_the_search_path() {
    // A pooler and a connection for replication refuse options, and the console is that of a
    // person. Their statements name the schema, or call no function.
    let without_options = [
        "postgres/console.sh",
        "postgres/pgbouncer/console.sh",
        "postgres/pgpool.sh",
        "postgres/preconditions/test-login.sh",
        "postgres/promotion/configure-standby.sh",
        "postgres/promotion/connect-helper.sh",
        "postgres/promotion/verify-write.sh",
    ];
    let mut found = Vec::new();
    for Fragment { path, code, .. } in fragments() {
        let replaces_options = code.contains("PGOPTIONS") && !code.contains("\"$PGOPTIONS");
        if replaces_options && !code.contains("-c search_path=pg_catalog") {
            let path = path.to_string_lossy();
            found.push(path.rsplit("src/engines/").next().unwrap().to_owned());
        }
    }
    found.sort();
    assert_eq!(found, without_options);
}
