//! Files in the forms in which people have them. Those of `tests/dumps` are about a PostgreSQL
//! database with two members.

use serde_json::{Value, json};

use crate::support::program::{Home, Outcome};

fn status(name: &str) -> Outcome {
    let path = format!("{}/tests/dumps/{name}", env!("CARGO_MANIFEST_DIR"));
    Home::new().run(&["status", "--from", &path, "-A", "-o", "json"])
}

fn report(name: &str) -> Value {
    let output = status(name);
    assert_eq!(
        (output.code(), output.stderr().as_str()),
        (Some(0), ""),
        "{name}"
    );
    let list: Value = serde_json::from_str(&output.stdout()).unwrap();
    let [report] = &list["items"].as_array().unwrap()[..] else {
        panic!("{name}: {list}")
    };
    report.clone()
}

/// The ready members, whether the pods are named as unknown, and the codes of the findings.
fn summary(name: &str) -> Value {
    let report = report(name);
    let findings = report["findings"].as_array().unwrap();
    let lacks_pods = findings
        .iter()
        .any(|one| one["message"].as_str().unwrap().starts_with("pods"));
    json!([
        report["head"]["ready"],
        lacks_pods,
        findings.iter().map(|one| &one["code"]).collect::<Vec<_>>()
    ])
}

#[test]
fn all_objects_are_found_once_in_any_wrapping() {
    for name in [
        "get-all.yaml",
        "two-json-documents.json",
        "appended-yaml.yaml",
        "pasted-with-command.yaml",
        "five-levels",
        "bundle.tar.gz",
        "bundle.zip",
        "pods-listed-twice",
    ] {
        assert_eq!(summary(name), json!([2, false, ["not-read"]]), "{name}");
    }
}

#[test]
fn what_a_file_lacks_is_unknown() {
    for name in [
        "statefulset-only.yaml",
        "pods-of-another-namespace",
        "kind-after-items.yaml",
        "object-stored-twice",
    ] {
        assert_eq!(summary(name), json!([2, true, ["not-read"]]), "{name}");
    }
    for name in [
        "manifest-without-namespace.yaml",
        "old-api-version.yaml",
        "duplicate-key.yaml",
    ] {
        assert_eq!(summary(name), json!([null, true, ["not-read"]]), "{name}");
    }
}

#[test]
fn no_age_comes_from_the_time_of_the_file() {
    let message = &report("copied-long-after-the-dump.yaml")["findings"][0]["message"];
    assert_eq!(
        message,
        "pod/db-1 is not ready: container postgres has not passed its readiness probe"
    );
}

#[test]
fn the_error_is_about_what_the_user_has_named() {
    for (name, reason) in [
        (
            "cluster-info-dump.txt",
            " (it contains 2 Pod); `kubectl cluster-info dump` leaves StatefulSets out",
        ),
        ("bundle-without-statefulsets", ", and no other object"),
    ] {
        let error = status(name).stderr();
        assert!(
            error.contains(&format!("{name} contains no StatefulSet{reason}\n")),
            "{error}"
        );
    }
}
