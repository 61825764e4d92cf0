//! The cover of a journal: what every version can read of it, whatever its format is.
//!
//! It is two labels of the `ConfigMap`, or a file with the same two beside a local journal. Their
//! names and values never change.

use crate::model::{Labels, is_name};
use crate::plan::Outcome;

const OUTCOME_LABEL: &str = "kubectl-stateful.io/outcome";
const VERSION_LABEL: &str = "kubectl-stateful.io/version";

#[derive(Clone, Debug, Default)]
pub(super) struct Cover {
    pub(super) outcome: Outcome,
    /// The version of the program that has started the run.
    pub(super) version: Option<String>,
}

impl Cover {
    /// That of a run which this program starts.
    pub(super) fn of_new_run() -> Self {
        Self {
            outcome: Outcome::Open,
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        }
    }

    /// The change of a cover that leaves its version as it is.
    pub(super) fn with_outcome(outcome: Outcome) -> Self {
        Self {
            outcome,
            version: None,
        }
    }

    /// A run without a known outcome counts as open.
    pub(super) fn read(labels: &Labels) -> Self {
        let outcome = labels.get(OUTCOME_LABEL).and_then(|word| word.parse().ok());
        let version = labels.get(VERSION_LABEL).filter(|word| is_name(word));
        Self {
            outcome: outcome.unwrap_or_default(),
            version: version.cloned(),
        }
    }

    pub(super) fn labels(&self) -> Labels {
        let mut labels = Labels::from([(OUTCOME_LABEL.to_owned(), self.outcome.to_string())]);
        if let Some(version) = &self.version {
            labels.insert(VERSION_LABEL.to_owned(), version.clone());
        }
        labels
    }
}
