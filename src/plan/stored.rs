//! Reads the text of a journal, in whatever format it is.

use std::fmt;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::{FORMAT, JournalEntry, Plan, Run, RunStatus};
use crate::conversion;
use crate::phrase::Quote;

/// Whether a run has ended, and how. All versions store these words, so none may be changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum Outcome {
    #[default]
    Open,
    Done,
    Undone,
    Abandoned,
}

/// Why a journal cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("{0}")]
    Newer(NewerFormat),
    /// It is damaged, or not a journal.
    #[error("cannot read the journal: {}", Quote::brief(.0))]
    Broken(String),
    /// It is not a run of this program for this StatefulSet.
    #[error(
        "the journal is forged, or was copied from another StatefulSet: {}",
        Quote::brief(.0).unmarked()
    )]
    Invalid(String),
}

/// All that is known of a journal that a later version has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewerFormat {
    pub format: u64,
    /// That version.
    pub version: Option<String>,
    pub outcome: Outcome,
}

impl NewerFormat {
    /// The program that can read it.
    pub fn reader(&self) -> String {
        crate::model::newer_program(self.version.as_deref())
    }
}

impl fmt::Display for NewerFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (format, reader) = (self.format, self.reader());
        write!(f, "the journal has format {format}, which needs {reader}")
    }
}

fn broken(error: impl fmt::Display) -> Unreadable {
    Unreadable::Broken(error.to_string())
}

fn from_fields<T: DeserializeOwned>(fields: Map<String, Value>) -> Result<T, Unreadable> {
    serde_json::from_value(Value::Object(fields)).map_err(broken)
}

fn read_plan(text: &str) -> Result<Plan, Unreadable> {
    let fields: Map<String, Value> = serde_json::from_str(text).map_err(broken)?;
    let format = match fields.get("format").and_then(Value::as_u64) {
        None | Some(0) => return Err(broken("format is missing")),
        Some(format) if format > u64::from(FORMAT) => {
            return Err(Unreadable::Newer(NewerFormat {
                format,
                version: None,
                outcome: Outcome::Open,
            }));
        }
        Some(format) => u32::try_from(format).map_err(broken)?,
    };
    let mut fields = conversion::journal::plan(fields, format);
    fields.insert("format".to_owned(), FORMAT.into());
    from_fields(fields)
}

fn read_entry(line: &str) -> Result<JournalEntry, Unreadable> {
    let fields = serde_json::from_str(line).map_err(broken)?;
    from_fields(conversion::journal::entry(fields))
}

impl Run {
    /// Reads a stored plan and its entries, one per line.
    ///
    /// # Errors
    /// If they have a newer format or are damaged.
    pub fn read(plan: &str, entries: &str) -> Result<Self, Unreadable> {
        let plan = read_plan(plan)?;
        let entries: Vec<JournalEntry> =
            entries.lines().map(read_entry).collect::<Result<_, _>>()?;
        let steps = plan.step_count();
        if entries
            .iter()
            .filter_map(|entry| entry.event.step())
            .any(|step| step > steps)
        {
            return Err(broken("an entry refers to a step that does not exist"));
        }
        Ok(Self { plan, entries })
    }

    pub fn outcome(&self) -> Outcome {
        match self.status() {
            RunStatus::Open | RunStatus::Stopped { .. } => Outcome::Open,
            RunStatus::Finished => Outcome::Done,
            RunStatus::Undone { .. } => Outcome::Undone,
            RunStatus::Abandoned => Outcome::Abandoned,
        }
    }
}

impl Plan {
    /// The commit whose build can resume and undo a plan that this version cannot execute.
    pub fn former_build(&self) -> Option<&'static str> {
        self.converted_from.map(conversion::journal::writer)
    }
}
