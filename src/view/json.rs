//! Reports as JSON, YAML and names, for scripts.

use std::fmt::Write as _;

use jiff::Timestamp;
use serde::Serialize;

use super::text;
use crate::analyze::report::Report;

/// Version of the output format. Changes when a field is removed or changes its meaning.
pub const API_VERSION: &str = "kubectl-stateful.io/v1";

/// The output of `status -o json`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
struct StatusList<'a> {
    api_version: &'static str,
    kind: &'static str,
    taken_at: String,
    items: &'a [Report],
}

impl<'a> StatusList<'a> {
    fn new(items: &'a [Report], taken_at: Timestamp) -> Self {
        let taken_at = taken_at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        Self { api_version: API_VERSION, kind: "StatusList", taken_at, items }
    }
}

/// A report could not be serialised, which no known report causes.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// As JSON.
    #[error("cannot write the report as JSON")]
    Json(#[from] serde_json::Error),
    /// As YAML.
    #[error("cannot write the report as YAML")]
    Yaml(#[from] serde_saphyr::SerializeError),
}

/// Writes the reports as one JSON document.
pub fn json(reports: &[Report], taken_at: Timestamp) -> Result<String, Error> {
    document(&StatusList::new(reports, taken_at))
}

/// Writes a value as one JSON document that is safe for terminals.
pub fn document(value: &impl Serialize) -> Result<String, Error> {
    Ok(escaped(&serde_json::to_string_pretty(value)?) + "\n")
}

/// Escapes the characters that JSON allows in strings, but that could control a terminal or hide in it.
pub fn escaped(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for letter in json.chars() {
        if needs_escape(letter) {
            for unit in letter.encode_utf16(&mut [0; 2]) {
                // Writing to a String cannot fail.
                let _ = write!(out, "\\u{unit:04x}");
            }
        } else {
            out.push(letter);
        }
    }
    out
}

fn needs_escape(letter: char) -> bool {
    letter != '\n' && text::is_unsafe_char(letter)
}

/// Writes the reports as one YAML document with the same fields.
pub fn yaml(reports: &[Report], taken_at: Timestamp) -> Result<String, Error> {
    yaml_document(&StatusList::new(reports, taken_at))
}

/// Writes a value as one YAML document that is safe for terminals.
pub fn yaml_document(value: &impl Serialize) -> Result<String, Error> {
    // Converted to JSON values first, because YAML would write enums as tags.
    let yaml = serde_saphyr::to_string(&serde_json::to_value(value)?)?;
    // Unquoted YAML strings have no escapes. JSON is valid YAML and can escape everything.
    if yaml.contains(needs_escape) { document(value) } else { Ok(yaml) }
}

/// Writes the names as `kubectl get -o name` does, without namespaces.
pub fn names(reports: &[Report]) -> String {
    let lines: Vec<_> =
        reports.iter().map(|report| format!("statefulset.apps/{}\n", text::clean(report.head.name.as_str()))).collect();
    lines.concat()
}

#[cfg(test)]
mod tests {
    use schemars::generate::SchemaSettings;

    use super::*;

    #[test]
    fn the_published_schema_is_that_of_the_output() {
        let schema =
            SchemaSettings::draft2020_12().for_serialize().into_generator().into_root_schema_for::<StatusList<'_>>();
        let (path, schema) =
            (concat!(env!("CARGO_MANIFEST_DIR"), "/docs/status.schema.json"), document(&schema).unwrap());
        if std::env::var_os("UPDATE_SCHEMA").is_some() {
            std::fs::write(path, &schema).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == schema, "run this test with UPDATE_SCHEMA=1");
    }
}
