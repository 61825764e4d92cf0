//! Reports as JSON, YAML and names, for scripts.

use std::fmt::Write as _;

use jiff::Timestamp;
use serde::Serialize;

use super::text;
use crate::analyze::facts::outside::DeploymentReport;
use crate::analyze::facts::unused::UnusedVolume;
use crate::analyze::report::Report;
use crate::phrase::Flags;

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
    items: Vec<Item<'a>>,
    /// The databases in Deployments; only in a list without a selector.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    deployments: &'a [DeploymentReport],
    /// The PVCs and PVs that nothing uses; only in such a list.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    unused_volumes: &'a [UnusedVolume],
}

/// What a list has besides its StatefulSets.
#[derive(Default)]
pub struct Others {
    pub deployments: Vec<DeploymentReport>,
    pub unused_volumes: Vec<UnusedVolume>,
}

/// One StatefulSet.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Item<'a> {
    /// Whether its database passes `--check`. One that was not queried does not.
    healthy: bool,
    /// The first reason why it is not healthy.
    problem: Option<String>,
    #[serde(flatten)]
    report: &'a Report,
}

impl<'a> StatusList<'a> {
    fn new(reports: &'a [Report], others: &'a Others, taken_at: Timestamp) -> Self {
        let of_database = |sets: &'a [Report]| {
            let problem = Report::of_database(sets).doubt();
            sets.iter().map(move |report| Item {
                healthy: problem.is_none(),
                problem: problem.clone(),
                report,
            })
        };
        let items = Report::by_database(reports).flat_map(of_database).collect();
        let taken_at = taken_at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        Self {
            api_version: API_VERSION,
            kind: "StatusList",
            taken_at,
            items,
            deployments: &others.deployments,
            unused_volumes: &others.unused_volumes,
        }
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
pub fn json(
    reports: &[Report],
    others: &Others,
    taken_at: Timestamp,
    flags: &Flags,
) -> Result<String, Error> {
    document(&StatusList::new(reports, others, taken_at), flags)
}

/// Writes a value as one JSON document that is safe for terminals. Its commands get `flags`.
pub fn document(value: &impl Serialize, flags: &Flags) -> Result<String, Error> {
    let json = flags.apply_to_document(|| serde_json::to_string_pretty(value))?;
    Ok(escaped(&json) + "\n")
}

/// Escapes the characters that JSON allows in strings, but that could control a terminal or hide in
/// it.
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
pub fn yaml(
    reports: &[Report],
    others: &Others,
    taken_at: Timestamp,
    flags: &Flags,
) -> Result<String, Error> {
    yaml_document(&StatusList::new(reports, others, taken_at), flags)
}

/// Writes a value as one YAML document that is safe for terminals. Its commands get `flags`.
pub fn yaml_document(value: &impl Serialize, flags: &Flags) -> Result<String, Error> {
    // Converted to JSON values first, because YAML would write enums as tags.
    let json = flags.apply_to_document(|| serde_json::to_value(value))?;
    let yaml = serde_saphyr::to_string(&json)?;
    // Unquoted YAML strings have no escapes. JSON is valid YAML and can escape everything.
    if yaml.contains(needs_escape) {
        document(value, flags)
    } else {
        Ok(yaml)
    }
}

/// Writes the names as `kubectl get -o name` does, without namespaces.
pub fn names(reports: &[Report]) -> String {
    let lines: Vec<_> = reports
        .iter()
        .map(|report| {
            format!(
                "statefulset.apps/{}\n",
                text::clean(report.head.name.as_str())
            )
        })
        .collect();
    lines.concat()
}

#[cfg(test)]
mod tests {
    use schemars::generate::SchemaSettings;
    use serde_json::{Value, json};

    use super::*;
    use crate::model::{Call, Command};
    use crate::phrase::kubectl;

    #[test]
    fn our_commands_get_the_flags_but_no_data_that_looks_like_them() {
        let line = kubectl("uncordon a", &[]);
        let hint = crate::phrase::text!("run {}", line);
        let stored = json!(hint);
        let prose = "run `kubectl uncordon a`";
        let value = (Command::from(Call::Line(line)), &hint, &stored, prose);

        let flags = Flags::new([("--context", "prod")], None);
        let expected = json!([
            "kubectl uncordon a --context prod",
            "run `kubectl uncordon a --context prod`",
            stored,
            prose,
        ]);
        for written in [document(&value, &flags), yaml_document(&value, &flags)] {
            let read: Value = serde_saphyr::from_str(&written.unwrap()).unwrap();
            assert_eq!(read, expected);
        }
        assert_eq!(json!(hint), stored, "a later journal gets no flags");
    }

    fn assert_published<T: schemars::JsonSchema>(name: &str) {
        let schema = SchemaSettings::draft2020_12()
            .for_serialize()
            .into_generator()
            .into_root_schema_for::<T>();
        let (path, schema) = (
            format!("{}/docs/{name}.schema.json", env!("CARGO_MANIFEST_DIR")),
            document(&schema, &Flags::NONE).unwrap(),
        );
        if std::env::var_os("UPDATE_SCHEMA").is_some() {
            std::fs::write(&path, &schema).unwrap();
        }
        assert!(
            std::fs::read_to_string(path).unwrap() == schema,
            "{name}: run this test with UPDATE_SCHEMA=1"
        );
    }

    #[test]
    fn the_published_schemas_are_those_of_the_output() {
        assert_published::<StatusList<'_>>("status");
        assert_published::<crate::view::diff::DiffList<'_>>("diff");
        assert_published::<crate::view::record::Line<'_>>("event");
        assert_published::<crate::view::run_list::RunList>("history");
    }
}
