//! Third-party actions cannot change without a commit here, and cannot sign or publish.

use serde_json::{Value, json};

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/.github/workflows");

fn is_pinned(action: &str) -> bool {
    action.split_once('@').is_some_and(|(_, version)| {
        version.len() == 40 && version.bytes().all(|digit| digit.is_ascii_hexdigit())
    })
}

/// Without `permissions`, a job gets the default of the repository, which may allow writes.
fn is_read_only(workflow: &Value, job: &Value) -> bool {
    let permissions = job.get("permissions").unwrap_or(&workflow["permissions"]);
    permissions
        .as_object()
        .is_some_and(|scopes| scopes.values().all(|access| access != "write"))
}

fn faults(workflow: &Value) -> Vec<String> {
    let mut faults = Vec::new();
    for job in workflow["jobs"].as_object().unwrap().values() {
        let steps = job["steps"].as_array().into_iter().flatten();
        for action in steps.chain([job]).filter_map(|step| step["uses"].as_str()) {
            // GitHub also runs the job and issues its tokens.
            if action.starts_with("actions/") {
                continue;
            }
            if !action.starts_with("./") && !is_pinned(action) {
                faults.push(format!("{action} is not pinned"));
            }
            if !is_read_only(workflow, job) {
                faults.push(format!("{action} can write"));
            }
        }
    }
    faults
}

#[test]
fn third_party_actions_are_pinned_and_can_only_read() {
    let signing = json!({"permissions": {"id-token": "write"}, "steps": [{"uses": "a/b@v0"}]});
    assert_eq!(
        faults(&json!({"jobs": {"publish": signing}})),
        ["a/b@v0 is not pinned", "a/b@v0 can write"]
    );

    for entry in std::fs::read_dir(DIRECTORY).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        let workflow: Value = serde_saphyr::from_str(&text).unwrap();
        assert_eq!(faults(&workflow), [""; 0], "{}", path.display());
    }
}
