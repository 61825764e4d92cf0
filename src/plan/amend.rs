//! The only changes that a plan gets after it was made: what its preflight has found, and the
//! sequence that it belongs to. None of them touches a step.

use super::{Origin, Plan, Sequence};
use crate::model::Accepted;
use crate::phrase::Text;

impl Plan {
    /// Lists further objections as overridden. The executor repeats the preflight, and overrides
    /// only what the plan lists.
    #[must_use]
    pub fn accepting(mut self, accepted: impl IntoIterator<Item = Accepted>) -> Self {
        self.accepted.extend(accepted);
        self.settle_account(&[]);
        self
    }

    /// Lists the overrides of a confirmed outline in place of its own.
    #[must_use]
    pub fn accepting_only(mut self, accepted: Vec<Accepted>) -> Self {
        self.accepted.clear();
        self.accepting(accepted)
    }

    /// Adds notes for the time until the run has finished. A plan that is resumed has those of its
    /// first preflight.
    #[must_use]
    pub fn noting(mut self, notes: Vec<Text>) -> Self {
        self.interim_notes.retain(|note| !notes.contains(note));
        self.interim_notes.extend(notes);
        self
    }

    #[must_use]
    pub fn in_sequence(self, part_of: Option<Sequence>) -> Self {
        Self { part_of, ..self }
    }

    #[must_use]
    pub fn with_origin(self, origin: Origin) -> Self {
        Self { origin, ..self }
    }
}
