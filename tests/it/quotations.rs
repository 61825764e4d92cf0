//! Text from a file is masked and quoted, and is neither a command nor a diagnosis.

use std::collections::BTreeSet;

use jiff::Timestamp;
use kubectl_stateful::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES, analyze, group_by_objects};
use kubectl_stateful::model::{Change, Command};
use kubectl_stateful::phrase::Flags;
use kubectl_stateful::view::{self, Layout, Screen, Width};
use kubectl_stateful::{advise, archive};
use serde_json::{Value, json};

const MARKER: &str = " `injected` '$(injected)' a&password=canary \u{1b}[2J";

const CRASHING: &str = "tests/cases/postgres-on-nfs-wrong-ownership.yaml";

fn load(path: &str) -> Value {
    let text = std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    serde_json::from_str(&text).unwrap_or_else(|_| serde_saphyr::from_str(&text).unwrap())
}

#[derive(Default)]
struct Status {
    /// Errors, warnings, the screen, the metrics and the JSON.
    printed: String,
    json: Value,
}

fn status(file: &Value) -> Status {
    let now = Timestamp::UNIX_EPOCH;
    let mut contents = match archive::read("-", file.to_string().as_bytes(), now) {
        Ok(contents) => contents,
        Err(error) => {
            return Status {
                printed: error.to_string(),
                ..Status::default()
            };
        }
    };
    let criteria = Criteria {
        max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
        engine: None,
    };
    group_by_objects(&mut contents.snapshot);
    let mut reports = analyze(&contents.snapshot, &criteria);
    advise::check_commands(&contents.snapshot, &criteria, None, &mut reports);

    let wide = Layout {
        width: Width::Wide,
        no_headers: false,
    };
    let screen = Screen {
        colour: false,
        ..Screen::PLAIN
    };
    let json = view::json::json(&reports, &[], now, &Flags::NONE).unwrap();
    let outputs = [
        contents.problems.join("\n"),
        view::status::render(&reports, wide, &screen),
        view::prometheus::metrics(&reports, &[], now),
        json.clone(),
    ];
    Status {
        printed: outputs.join("\n"),
        json: serde_json::from_str(&json).unwrap(),
    }
}

/// Visits each string with the name of its field, also within the JSON that a server has printed.
fn each_string(value: &mut Value, field: &str, visit: &mut dyn FnMut(&str, &mut String)) {
    match value {
        Value::String(text) => match serde_json::from_str::<Value>(text) {
            Ok(mut answer) if field == "stdout" => {
                each_string(&mut answer, "", visit);
                *text = format!("{answer}\n");
            }
            Ok(_) | Err(_) => visit(field, text),
        },
        Value::Array(items) => {
            for item in items {
                each_string(item, field, visit);
            }
        }
        Value::Object(fields) => {
            for (name, inner) in fields {
                each_string(inner, name, visit);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[test]
fn no_string_of_a_snapshot_shows_a_password_or_becomes_a_command() {
    let mut tried = BTreeSet::new();
    let mut shown = BTreeSet::new();
    for path in [
        "examples/node-down.json",
        CRASHING,
        "tests/cases/multi-attach-stale-attachment.yaml",
        "tests/cases/pod-here-volume-there.yaml",
    ] {
        let mut original = load(path);
        let mut strings = Vec::new();
        each_string(&mut original, "", &mut |field, text| {
            if tried.insert(text.clone()) {
                strings.push((field.to_owned(), text.clone()));
            }
        });

        for (field, string) in strings {
            // All occurrences change, so that references still match.
            let mut file = original.clone();
            each_string(&mut file, "", &mut |_, text| {
                if *text == string {
                    *text = text.replace('\n', &format!("{MARKER}\n")) + MARKER;
                }
            });
            let Status { printed, mut json } = status(&file);
            for forbidden in ["canary", "`injected", "\u{1b}"] {
                let line = printed.lines().find(|line| line.contains(forbidden));
                assert_eq!(line, None, "{path}: {field}: {string}");
            }
            each_string(&mut json, "", &mut |place, text| {
                let Some((before, _)) = text.split_once("injected") else {
                    return;
                };
                assert!(!["next", "command"].contains(&place), "{field}: {text}");
                // The field `text` belongs to a quote, which names its source.
                let is_marked = before.replace("\\\"", "").matches('"').count() % 2 == 1
                    || before.contains("log: ")
                    || place == "text";
                // A report stores sentences of this program in these two fields.
                let is_sentence = ["why", "failed"].contains(&field.as_str());
                assert!(is_marked || is_sentence, "{field}: {text}");
                shown.insert(field.clone());
            });
        }
    }
    assert!(
        ["message", "text", "slot_name", "state"]
            .iter()
            .all(|field| shown.contains(*field)),
        "{shown:?}"
    );
}

#[test]
fn a_uid_cannot_end_the_patch_of_a_suggested_command() {
    let line = |uid: &str| {
        let change = Change::UnfenceVolume {
            volume: "pv-0".into(),
            claim: "data-db-0".into(),
            uid: uid.into(),
        };
        Command::change(&"shop".into(), change)
            .line()
            .render(&Flags::NONE)
    };
    assert!(line("1-a").contains(r#""uid":"1-a""#));
    assert!(!line("1'$(echo injected)'").contains("injected"));
}

fn status_with_log(log: &str) -> String {
    let mut file = load(CRASHING);
    file["items"][0]["logs"][0]["text"] = json!(log);
    status(&file).printed
}

#[test]
fn a_log_line_is_masked_before_it_is_cut() {
    let cut = "x".repeat(244) + " postgres://app:canary-and-more@db/app";
    for secret in ["Host=db;Password=canary", "MYSQL_PWD=canary", &cut] {
        let printed = status_with_log(&format!("FATAL:  could not connect with {secret}\n"));
        assert!(
            printed.contains("could not connect with") && !printed.contains("canary"),
            "{printed}"
        );
    }
}

#[test]
fn the_name_of_a_client_is_no_diagnosis() {
    let is_full = |log| status_with_log(log).contains("has no disk space left");
    assert!(is_full(
        "FATAL:  could not write to file \"a\": No space left on device"
    ));
    assert!(!is_full(
        "FATAL:  role \"No space left on device\" does not exist"
    ));
}

#[test]
fn a_record_without_a_statement_neither_makes_nor_hides_a_diagnosis() {
    let login = "FATAL:  improper qualified name: a.b.c.No space left on device";
    let commit = "ERROR:  duplicate key\nDETAIL:  Key (a)=(No space left on device) exists.";
    for forged in [login, commit] {
        assert!(!status_with_log(forged).contains("has no disk space left"));
        let printed = status_with_log(&format!(
            "FATAL:  data directory \"/a\" has wrong ownership\n{forged}"
        ));
        assert!(printed.contains("rejects the permissions"), "{printed}");
    }
    assert!(status_with_log(login).contains("unverified log: FATAL"));
}

#[test]
fn the_log_of_a_server_that_responds_proves_no_damage() {
    let mut file = load("tests/cases/elasticsearch-probe-waits-for-green.yaml");
    file["items"][0]["logs"][0]["text"] = json!("ERROR no such index [input/output error]");
    assert!(!status(&file).printed.contains("gets I/O errors"));

    file["items"][0]["probes"] = json!([]);
    assert!(status(&file).printed.contains("gets I/O errors"));
}

#[test]
fn an_event_of_another_namespace_is_ignored() {
    let is_used = |namespace: Option<&str>| {
        let mut file = load("tests/cases/pod-here-volume-there.yaml");
        let items = file["items"].as_array_mut().unwrap();
        for event in items.iter_mut().filter(|item| item["kind"] == "Event") {
            event["message"] = json!("bad superblock");
            if let Some(namespace) = namespace {
                event["metadata"]["namespace"] = json!(namespace);
            }
        }
        status(&file).printed.contains("bad superblock")
    };
    assert!(is_used(None));
    assert!(!is_used(Some("tenant")));
}

#[test]
fn extreme_values_in_an_event_do_not_make_its_list_incomplete() {
    let original = load("tests/cases/pod-here-volume-there.yaml");
    let with_event = |count: Value, time: &str| {
        let mut file = original.clone();
        file["items"].as_array_mut().unwrap().push(json!({
            "apiVersion": "v1", "kind": "Event", "count": count, "lastTimestamp": time,
            "metadata": {"name": "odd", "namespace": "tenant"},
        }));
        status(&file).printed
    };
    let usual = with_event(json!(1), "2020-01-01T00:00:00Z");
    assert_eq!(with_event(json!(-1), "9999-12-31T23:59:59Z"), usual);
    assert_ne!(with_event(json!("many"), "2020-01-01T00:00:00Z"), usual);
}
