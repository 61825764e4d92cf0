//! Access to the reports that the program prints as JSON.

use serde_json::Value;

/// Returns the codes of all findings.
#[track_caller]
pub(crate) fn codes(report: &Value) -> Vec<&str> {
    findings(report)
        .iter()
        .map(|one| one["code"].as_str().expect("code"))
        .collect()
}

/// Returns the finding with this code.
#[track_caller]
pub(crate) fn finding<'a>(report: &'a Value, code: &str) -> &'a Value {
    let found = findings(report).iter().find(|one| one["code"] == code);
    found.unwrap_or_else(|| panic!("no {code} in {}", short(report)))
}

/// Returns the command of a finding, or else that of its first option.
#[track_caller]
pub(crate) fn suggestion(finding: &Value) -> &str {
    let command = finding["next"]
        .as_str()
        .or_else(|| finding["options"][0]["command"].as_str());
    command.unwrap_or_else(|| panic!("no command in {finding}"))
}

/// Returns all rows.
#[track_caller]
pub(crate) fn rows(report: &Value) -> &[Value] {
    report["rows"]
        .as_array()
        .unwrap_or_else(|| panic!("no rows in {report}"))
}

/// Returns the row of a pod.
#[track_caller]
pub(crate) fn row<'a>(report: &'a Value, pod: &str) -> &'a Value {
    rows(report)
        .iter()
        .find(|row| row["pod"] == pod)
        .unwrap_or_else(|| panic!("no {pod} in {}", short(report)))
}

#[track_caller]
pub(super) fn findings(report: &Value) -> &[Value] {
    report["findings"]
        .as_array()
        .unwrap_or_else(|| panic!("no findings in {report}"))
}

/// Summarises a report in a few lines.
pub(crate) fn short(report: &Value) -> String {
    let head = &report["head"];
    let mut lines = vec![format!(
        "{} ready, {}; {}",
        head["ready"], head["rollout"], head["verdict"]
    )];
    for row in report["rows"].as_array().into_iter().flatten() {
        let [pod, state, role, lag, safe] =
            ["pod", "state", "role", "lag", "safe"].map(|field| &row[field]);
        lines.push(format!("{pod} {state} role {role} lag {lag} safe {safe}"));
    }
    for one in report["findings"].as_array().into_iter().flatten() {
        lines.push(format!(
            "{} {}: {}",
            one["severity"], one["code"], one["message"]
        ));
    }
    lines.join("\n")
}
