//! Converts what earlier versions have stored, while it is read. No other module knows an earlier
//! format, and nothing here changes a stored journal or report.
//!
//! Both kinds of documents are converted as JSON, so that no type has to outlive its format.
//! `tests/stored/README.md` has the steps for a new format.

mod effect;
pub mod journal;
pub mod marks;
pub mod report;

use serde_json::{Map, Value};

/// Gives a field another name, if it exists.
fn rename(fields: &mut Map<String, Value>, old: &str, new: &str) {
    if let Some(value) = fields.remove(old) {
        fields.insert(new.to_owned(), value);
    }
}

/// The name and the content of a variant that has fields: `{"cordon": {...}}`.
fn variant(value: &Value) -> Option<(&str, &Value)> {
    let (name, content) = value.as_object()?.iter().next()?;
    Some((name, content))
}

/// The items of an array. Any other value has none.
fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
