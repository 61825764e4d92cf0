//! No API server has validated the objects of a file, so any of their fields may have any text.

use serde_json::Value;

use crate::phrase::name_or_quote;

/// The fields that have free text in a cluster too. `wire` takes care of them.
const FREE_TEXT: [&str; 6] = ["message", "note", "annotations", "command", "args", "env"];

/// The maps whose keys a user chooses: a label may be called `message`.
const LABELS: [&str; 4] = ["labels", "matchLabels", "nodeSelector", "selector"];

/// Replaces each string that should be an identifier, but is none, by its quotation. `parent` is
/// the name of the field that has this value.
pub(super) fn quote_invalid(value: &mut Value, parent: &str) {
    match value {
        Value::String(text) => *text = name_or_quote(std::mem::take(text)),
        Value::Array(items) => {
            for item in items {
                quote_invalid(item, parent);
            }
        }
        Value::Object(fields) if LABELS.contains(&parent) => {
            for (key, mut field) in std::mem::take(fields) {
                quote_invalid(&mut field, &key);
                fields.insert(name_or_quote(key), field);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                if !FREE_TEXT.contains(&name.as_str()) {
                    quote_invalid(field, name);
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
