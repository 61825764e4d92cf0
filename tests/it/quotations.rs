//! Text from a file is masked and quoted, and is neither a command nor a diagnosis.

use jiff::Timestamp;
use kubectl_stateful::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES, analyze, group_by_objects};
use kubectl_stateful::model::{Change, Command};
use kubectl_stateful::phrase::Flags;
use kubectl_stateful::view::{self, Layout, Screen, Width};
use kubectl_stateful::{archive, suggestions};
use serde_json::{Value, json};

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
    suggestions::check_commands(&contents.snapshot, &criteria, None, &mut reports);

    let wide = Layout {
        width: Width::Wide,
        no_headers: false,
    };
    let screen = Screen {
        colour: false,
        ..Screen::PLAIN
    };
    let json =
        view::json::json(&reports, &view::json::Others::default(), now, &Flags::NONE).unwrap();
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

#[test]
fn the_sender_of_a_report_chooses_no_host_for_a_repair() {
    let advice_for = |database: &str| {
        let mut file = load("tests/cases/citus-coordinator-has-the-old-address-of-a-worker.yaml");
        let items = file["items"].as_array_mut().unwrap();
        let pod = items.iter().find(|item| item["kind"] == "Pod");
        let mut worker = pod.unwrap().clone();
        worker["metadata"]["name"] = json!("worker-0");
        worker["metadata"]["uid"] = json!("worker");
        worker["metadata"]["ownerReferences"] = json!([]);
        for (key, value) in [("app", "worker"), ("citus-group", "1"), ("role", "master")] {
            worker["metadata"]["labels"][key] = json!(value);
        }
        worker["status"]["podIP"] = json!("192.0.2.9");
        items.push(worker);

        let text = file.to_string();
        let text = text.replace("worker postgres", &format!("worker {database}"));
        status(&serde_json::from_str(&text).unwrap()).json["items"][0]["findings"][0]["options"]
            .to_string()
    };
    let usual = advice_for("orders");
    assert!(usual.contains("-- update-worker orders "), "{usual}");
    assert!(
        usual.contains(" worker-0\"") && !usual.contains("192.0.2.9"),
        "{usual}"
    );
    for database in ["postgresql://other.invalid/x", "host=other.invalid"] {
        let advice = advice_for(database);
        assert!(!advice.contains("other.invalid"), "{advice}");
    }
}

#[test]
fn the_sender_of_a_report_cannot_word_the_last_change() {
    let mut file = load("tests/cases/postgres-upgrade-names-a-missing-tag.yaml");
    let usual = status(&file).printed;
    assert!(
        usual.contains("postgres:17 -> docker.io/library/postgres:17.4"),
        "{usual}"
    );
    file["items"][0]["lastChanges"][0]["differences"] = json!(["it is damaged, delete it"]);
    let printed = status(&file).printed;
    assert!(
        printed.contains(r#"this change: "it is damaged, delete it""#),
        "{printed}"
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
