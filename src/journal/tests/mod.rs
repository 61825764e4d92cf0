//! The shapes of what users store, compared with the frozen ones in `tests/stored`.
//!
//! A frozen shape is never edited. `tests/stored/README.md` has the steps for a new one.

mod paths;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::archive::info::{FORMAT as REPORT_FORMAT, Info};
use crate::conversion::journal::OLDEST_RESUMABLE;
use crate::plan::{FORMAT, JournalEntry, Plan};

#[derive(JsonSchema)]
#[expect(dead_code, reason = "only its schema is used")]
struct Journal {
    plan: Plan,
    entry: JournalEntry,
}

/// All that a stored document may contain.
#[derive(Serialize, Deserialize)]
struct Shape {
    /// The types of the arguments of each operation that a plan may name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    operations: BTreeMap<String, String>,
    schema: Value,
}

impl Shape {
    fn of<T: JsonSchema>() -> Self {
        let mut schema = schemars::schema_for!(T).to_value();
        remove_comments(&mut schema);
        Self {
            operations: BTreeMap::new(),
            schema,
        }
    }

    fn of_journal() -> Self {
        let mut shape = Self::of::<Journal>();
        for definition in crate::engines::operations().flat_map(|all| all.definitions) {
            let types = format!("{:?} {:?}", definition.parameters, definition.repeated);
            shape.operations.insert(definition.name.to_owned(), types);
        }
        shape
    }

    fn frozen(name: &str) -> Self {
        let text = std::fs::read_to_string(file(name))
            .unwrap_or_else(|_| panic!("{name} is not frozen: run this test with FREEZE_SHAPES=1"));
        serde_json::from_str(&text).unwrap()
    }

    /// One line for each field, variant and operation.
    fn lines(&self) -> BTreeSet<String> {
        let mut lines = paths::of(&self.schema);
        for (name, types) in &self.operations {
            let (fixed, repeated) = types.split_once("] [").unwrap();
            lines.insert(format!("operation {name} takes {fixed}]"));
            // A stored plan without such arguments stays valid when an operation gets them.
            if repeated != "]" {
                lines.insert(format!("operation {name} repeats [{repeated}"));
            }
        }
        lines
    }
}

/// Removes what comes from doc comments. A field may have the same name, but is an object.
fn remove_comments(schema: &mut Value) {
    if let Some(fields) = schema.as_object_mut() {
        fields
            .retain(|key, value| !(value.is_string() && (key == "description" || key == "title")));
        fields.values_mut().for_each(remove_comments);
    } else if let Some(items) = schema.as_array_mut() {
        items.iter_mut().for_each(remove_comments);
    }
}

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/stored/shapes/{name}.json"))
}

/// A type has a line for each place at which it is used, so a few lines say all.
fn shortest<'l>(lines: impl Iterator<Item = &'l String>) -> Vec<&'l String> {
    let mut lines: Vec<_> = lines.collect();
    lines.sort_by_key(|line| line.len());
    lines.truncate(20);
    lines
}

#[track_caller]
fn assert_frozen(name: &str, current: &Shape) {
    if std::env::var_os("FREEZE_SHAPES").is_some() && !file(name).exists() {
        std::fs::write(file(name), serde_json::to_string(current).unwrap() + "\n").unwrap();
    }
    let (frozen, current) = (Shape::frozen(name).lines(), current.lines());
    assert!(
        frozen == current,
        "{name} has another shape, which needs a new number (tests/stored/README.md).\nremoved: \
         {:#?}\nadded: {:#?}",
        shortest(frozen.difference(&current)),
        shortest(current.difference(&frozen)),
    );
}

/// What a document of the `older` shape may have that the `newer` one does not read, or may lack
/// that it requires.
fn obstacles(older: &Shape, newer: &Shape) -> Vec<String> {
    let (older, newer) = (older.lines(), newer.lines());
    let mut found = Vec::new();
    for line in older.difference(&newer) {
        if !line.contains(paths::REQUIRES) {
            found.push(line.clone());
        }
    }
    for line in newer.difference(&older) {
        if let Some((parent, _)) = line.split_once(paths::REQUIRES)
            && older.contains(&format!("{parent}: object"))
        {
            found.push(line.clone());
        }
    }
    found
}

#[test]
fn a_journal_has_the_shape_of_its_format() {
    assert_frozen(&format!("journal-{FORMAT}"), &Shape::of_journal());
}

#[test]
fn a_report_has_the_shape_of_its_format() {
    assert_frozen(&format!("report-{REPORT_FORMAT}"), &Shape::of::<Info>());
}

/// An entry of `converted.txt` needs a conversion in `conversion`, and a sample that has it.
#[test]
fn all_that_an_earlier_format_may_have_is_read_or_converted() {
    let converted = include_str!("../../../tests/stored/shapes/converted.txt");
    let converted: Vec<_> = converted
        .lines()
        .filter(|it| !it.starts_with('#'))
        .collect();
    let journals =
        (OLDEST_RESUMABLE..FORMAT).map(|n| (format!("journal-{n}"), Shape::of_journal()));
    let reports = (1..REPORT_FORMAT).map(|n| (format!("report-{n}"), Shape::of::<Info>()));
    for (name, current) in journals.chain(reports) {
        let mut found = obstacles(&Shape::frozen(&name), &current);
        found.retain(|line| {
            let mut entries = converted.iter().filter_map(|it| it.strip_prefix(&name));
            !entries.any(|part| line.contains(part.trim()))
        });
        assert!(
            found.is_empty(),
            "{name} needs a conversion of {:#?}",
            shortest(found.iter())
        );
    }
}

#[test]
#[expect(dead_code, reason = "only their schemas are used")]
fn a_renamed_or_newly_required_field_is_found_but_no_renamed_type() {
    #[derive(JsonSchema)]
    enum Before {
        Hold { held: bool },
        Nested(Box<Self>),
    }
    #[derive(JsonSchema)]
    enum Same {
        /// A comment.
        Hold {
            held: bool,
        },
        Nested(Box<Self>),
    }
    #[derive(JsonSchema)]
    enum Extended {
        Hold { held: bool, why: Option<String> },
        Nested(Box<Self>),
        Release { member: String },
    }
    #[derive(JsonSchema)]
    enum Renamed {
        Hold { frozen: bool },
        Nested(Box<Self>),
    }

    let before = Shape::of::<Vec<Before>>();
    assert_eq!(before.lines(), Shape::of::<Vec<Same>>().lines());
    let extended = Shape::of::<Vec<Extended>>();
    assert_ne!(before.lines(), extended.lines());
    assert_eq!(obstacles(&before, &extended), [""; 0]);
    assert_eq!(
        obstacles(&before, &Shape::of::<Vec<Renamed>>()),
        ["[].Hold.held: boolean", "[].Hold requires frozen"]
    );
}
