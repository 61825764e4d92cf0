//! Plants a marker in the output of every engine, and looks for it in commands and in snapshots.

use super::hostile::{SCENES, plans, words};
use super::*;

/// Closes any quotes of SQL, JSON or a shell.
const MARKER: &str = "x'\"; $(MARKER) \\! MARKER --";

fn stdout(output: &mut ProbeOutput) -> &mut String {
    let Answer::Ended { stdout, .. } = &mut output.answer else {
        panic!("no output")
    };
    stdout
}

/// A value of one member reaches the commands of a plan only as a whole argument or a JSON string:
/// never inside a script or statement.
#[test]
fn no_value_of_a_member_becomes_part_of_a_statement() {
    let (mut refused, in_json) = (0, serde_json::to_string(MARKER).unwrap());
    for scene in SCENES.iter() {
        // Only the values that are in a plan can matter, so each of them is replaced, everywhere.
        let operations = |plans: Vec<crate::plan::Plan>| -> Vec<Operation> {
            let steps = plans
                .iter()
                .flat_map(crate::plan::Plan::steps)
                .flat_map(|step| [Some(step.clone()), step.reversed()])
                .flatten();
            steps
                .flat_map(|step| {
                    step.effect
                        .operations()
                        .into_iter()
                        .map(|(_, one)| one.clone())
                        .collect::<Vec<_>>()
                })
                .collect()
        };
        let genuine = operations(plans(scene, &scene.outputs));
        assert!(
            genuine.iter().all(|operation| argv(operation).is_ok()),
            "{genuine:?}"
        );
        let values: BTreeSet<&String> = genuine
            .iter()
            .flat_map(|operation| &operation.arguments)
            .collect();
        for value in values.into_iter().filter(|value| value.len() > 1) {
            let mut outputs = scene.outputs.clone();
            for text in outputs.iter_mut().map(stdout) {
                let marker = if text.contains("\":") {
                    in_json.trim_matches('"')
                } else {
                    MARKER
                };
                *text = text.replace(value, &format!("{value}{marker}"));
            }
            for operation in operations(plans(scene, &outputs)) {
                let Ok(argv) = argv(&operation) else {
                    refused += 1;
                    continue;
                };
                let is_data = |word: &String| {
                    operation.arguments.contains(word)
                        || serde_json::from_str::<serde_json::Value>(word).is_ok()
                };
                assert!(
                    argv.iter()
                        .filter(|word| word.contains("MARKER) "))
                        .all(is_data),
                    "{operation}"
                );
            }
        }
    }
    assert!(refused > 5, "only {refused} markers have reached a plan");
}

#[test]
fn a_snapshot_keeps_no_value_of_a_member_that_status_does_not_depend_on() {
    for scene in SCENES.iter() {
        let (workload, pods) = (Workload::default(), scene.pods.iter().collect::<Vec<_>>());
        let read = |outputs: &[ProbeOutput]| {
            scene
                .engine
                .read(&workload, &pods, &outputs.iter().collect::<Vec<_>>())
        };
        let mut outputs = scene.outputs.clone();
        for text in outputs.iter_mut().map(stdout) {
            *text = text
                .replacen("{\"", "{\"argv\":[\"--password=SECRET\"],\"", 1)
                .replacen("\nconfig_file:", "\nrequirepass:SECRET\nconfig_file:", 1);
        }
        let mut redacted = redact(outputs.clone(), |left| {
            scene.engine.read(&workload, &pods, &Vec::from_iter(&left))
        });
        assert_eq!(read(&redacted), read(&outputs), "{}", scene.engine.name);
        for text in redacted.iter_mut().map(stdout) {
            assert!(
                words(text).into_iter().all(|word| &text[word] != "SECRET"),
                "{}: {text}",
                scene.engine.name
            );
        }
    }
}

#[test]
fn a_snapshot_keeps_ports_and_results_of_writes_but_no_other_text_in_their_place() {
    let kept =
        "listens 6379\nloopback 5432\nrdb_last_bgsave_status:err\r\naof_last_write_status:ok\r\n";
    let full = format!("{kept}listens SECRET\naof_last_write_status:SECRET\nrequirepass:1234\n");
    let reduced = format!("{kept}listens \naof_last_write_status:\nrequirepass:\n");
    let outputs = vec![probe_stdout("db-0", "clients", &full)];
    assert_eq!(
        redact(outputs, |left| left.len()),
        [probe_stdout("db-0", "clients", &reduced)]
    );
}

#[test]
fn a_snapshot_keeps_no_error_message_of_a_member() {
    let tables = "kubectl_stateful\nreplication\n\
                  Slave_IO_Running\tLast_SQL_Errno\tLast_SQL_Error\n\
                  Yes\t1396\tQuery: 'SECRET'\n\
                  kubectl_stateful\nreplicas\n\
                  Host\tPassword\ndb-1\tSECRET\n\
                  kubectl_stateful\nend\n";
    let failed = Answer::Ended {
        exit_code: 1,
        stdout: "SECRET".to_owned(),
        stderr: "Access denied for SECRET".to_owned(),
    };
    let outputs = vec![
        probe_stdout("db-0", "mysql", tables),
        ProbeOutput {
            answer: failed,
            ..probe_stdout("db-1", "mysql", "")
        },
    ];
    let redacted = redact(outputs, |left| {
        by_name("mysql").unwrap().read(
            &Workload::default(),
            &[&pod("db-0"), &pod("db-1")],
            &Vec::from_iter(&left),
        )
    });
    let text = format!("{redacted:?}");
    assert!(
        !text.contains("SECRET") && text.contains("access denied"),
        "{text}"
    );
}
