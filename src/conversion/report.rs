//! Converts the `SnapshotInfo` of an earlier report.

use serde_json::{Value, json};

/// The format of a report that states none.
pub const UNNUMBERED: u64 = 1;

/// Gives it the shape of today's format.
pub fn convert(info: &mut Value, format: u64) {
    if format > UNNUMBERED {
        return;
    }
    let gaps = info.get_mut("gaps").and_then(Value::as_array_mut);
    for resource in gaps.into_iter().flatten() {
        let Some(resource) = resource.get_mut("resource") else {
            continue;
        };
        if *resource == "budgets" {
            *resource = "pdbs".into();
        } else if *resource == "neighbours" {
            *resource = "strandedPods".into();
        }
    }

    let changes = info.get_mut("lastChanges").and_then(Value::as_array_mut);
    for change in changes.into_iter().flatten() {
        let differences = change.get_mut("differences").and_then(Value::as_array_mut);
        for difference in differences.into_iter().flatten() {
            if let Some(sentence) = difference.as_str() {
                *difference = field_change(sentence);
            }
        }
    }
}

/// Takes the description of a changed field apart. Any other text counts as the name of a field.
fn field_change(sentence: &str) -> Value {
    let (field, edit) = match sentence.split(' ').collect::<Vec<_>>()[..] {
        [field, edit @ ("removed" | "changed")] => (field, json!(edit)),
        [field, "added"] => (field, json!({"added": null})),
        [field, "added", new] => (field, json!({"added": new})),
        [field, old, "->", new] => (field, json!({"replaced": {"old": old, "new": new}})),
        _ => (sentence, json!("changed")),
    };
    json!({"field": field, "edit": edit})
}
