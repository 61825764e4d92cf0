//! The examples of `docs/findings.md`.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use super::{ROOT, assert_current, scenes};
use crate::cluster::merge;
use crate::program::Home;

/// An entry of `findings.yaml`: a snapshot of `tests/cases` with changes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Variant {
    case: Option<String>,
    #[serde(default)]
    objects: BTreeMap<String, Value>,
    #[serde(default)]
    answers: BTreeMap<String, String>,
    #[serde(default)]
    probes: Vec<Value>,
}

impl Variant {
    fn snapshot(&self) -> String {
        let case = self.case.as_deref().unwrap_or("healthy-postgres");
        let text = std::fs::read_to_string(format!("{ROOT}/tests/cases/{case}.yaml")).unwrap();
        let mut list: Value = serde_saphyr::from_str(&text).unwrap();
        let items = list["items"].as_array_mut().unwrap();
        for probe in items[0]["probes"].as_array_mut().unwrap() {
            if let Some(Value::String(answer)) = probe.pointer_mut("/answer/ended/stdout") {
                self.answers
                    .iter()
                    .for_each(|(old, new)| *answer = answer.replace(old, new));
            }
        }
        items[0]["probes"]
            .as_array_mut()
            .unwrap()
            .extend(self.probes.clone());
        for (object, patch) in &self.objects {
            let (kind, name) = object.split_once('/').unwrap();
            let is_object = |item: &Value| item["kind"] == kind && item["metadata"]["name"] == name;
            if !items.iter().any(is_object) {
                items.push(json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}}));
            }
            merge(
                items.iter_mut().find(|item| is_object(item)).unwrap(),
                patch,
            );
        }
        items.retain(|item| !item.is_null());
        list.to_string()
    }
}

/// The findings that `status` reports for a snapshot.
fn findings_of(snapshot: &str) -> Vec<Value> {
    let home = Home::new();
    home.file("snapshot", snapshot);
    let output = home.run(&["status", "--from", "snapshot", "-o", "json"]);
    let list: Value =
        serde_json::from_str(&output.stdout()).unwrap_or_else(|_| panic!("{}", output.screen()));
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|report| report["findings"].as_array().unwrap().clone())
        .collect()
}

fn real_findings() -> Vec<Value> {
    let variants: BTreeMap<String, Variant> =
        serde_saphyr::from_str(include_str!("findings.yaml")).unwrap();
    let mut findings = Vec::new();
    for (code, variant) in variants {
        findings.extend(
            findings_of(&variant.snapshot())
                .into_iter()
                .filter(|finding| finding["code"] == code),
        );
    }
    let mut cases: Vec<_> = Path::new(ROOT)
        .join("tests/cases")
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    cases.sort();
    findings.extend(
        cases
            .iter()
            .flat_map(|case| findings_of(&std::fs::read_to_string(case).unwrap())),
    );
    // Snapshots contain no runs and no permissions.
    for scene in ["interrupted", "fenced", "namespace-owner", "writes-down"] {
        findings.extend(
            scenes::named(scene).status("db")["findings"]
                .as_array()
                .unwrap()
                .clone(),
        );
    }
    let refusing = crate::elasticsearch::with_transient_allocation().status("os");
    findings.extend(refusing["findings"].as_array().unwrap().clone());
    findings
}

fn example_line(message: &str) -> String {
    if message.contains('`') {
        format!("> ``{message} ``")
    } else {
        format!("> `{message}`")
    }
}

/// `scripts/docs` replaces an example that is not a real message of its code with the first real
/// one.
#[test]
fn every_example_is_a_message_of_the_program() {
    let file = Path::new(ROOT).join("docs/findings.md");
    let (written, findings) = (std::fs::read_to_string(&file).unwrap(), real_findings());
    let mut current = written.clone();
    for section in written.split("\n### ").skip(1) {
        let (code, example) = (
            section.lines().next().unwrap(),
            section.lines().nth(1).unwrap(),
        );
        let of_code = findings.iter().filter(|finding| finding["code"] == code);
        let real: Vec<String> = of_code
            .map(|finding| example_line(finding["message"].as_str().unwrap()))
            .collect();
        assert!(
            !real.is_empty(),
            "no snapshot has {code}: add one to tests/scenes/book/findings.yaml"
        );
        if real.iter().all(|line| line != example) {
            current = current.replace(
                &format!("### {code}\n{example}"),
                &format!("### {code}\n{}", real[0]),
            );
        }
    }
    assert_current(&file, &written, &current);
}
