//! The result of a check.

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The condition is met.
    Holds,
    /// Not met yet: worth waiting for.
    NotYet {
        /// The unmet condition, for the progress line.
        why: String,
        /// The remaining amount, if it can be measured.
        measure: Option<Measure>,
    },
    /// The condition could not be evaluated; polling continues.
    Unknown {
        /// The missing information, for the progress line.
        why: String,
    },
    /// Waiting will not help.
    Broken {
        /// The error with which the step fails.
        why: String,
    },
}

/// The progress of a wait, in any unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Measure {
    /// The remaining amount.
    pub remaining: u64,
    /// The total; `None` if only the remaining amount is known.
    pub total: Option<u64>,
}

impl Verdict {
    /// Creates a verdict that is worth waiting for.
    pub fn not_yet(why: impl Into<String>) -> Self {
        Self::NotYet { why: why.into(), measure: None }
    }

    /// Creates a verdict that is worth waiting for, with the remaining amount.
    pub fn measured(why: impl Into<String>, measure: Option<Measure>) -> Self {
        Self::NotYet { why: why.into(), measure }
    }

    /// Creates a verdict for a condition that could not be evaluated.
    pub fn unknown(why: impl Into<String>) -> Self {
        Self::Unknown { why: why.into() }
    }

    /// Creates a verdict that ends the wait.
    pub fn broken(why: impl Into<String>) -> Self {
        Self::Broken { why: why.into() }
    }

    /// Combines two verdicts: `Broken` takes precedence, then `NotYet`, then `Unknown`.
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Broken { why }, _) | (_, Self::Broken { why }) => Self::Broken { why },
            (Self::NotYet { why, measure }, _) | (_, Self::NotYet { why, measure }) => Self::NotYet { why, measure },
            (Self::Unknown { why }, _) | (_, Self::Unknown { why }) => Self::Unknown { why },
            (Self::Holds, Self::Holds) => Self::Holds,
        }
    }
}
