//! Values that may be unknown, with the reason.

use serde::{Deserialize, Serialize};

/// A measured value, or the reason why it is unknown.
///
/// Nothing is assumed: a missing number is never zero, and a missing role is never "replica".
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Known<T> {
    /// The measured value.
    Value(T),
    /// The reason, as a lower-case fragment: "no response within 5s".
    Unknown(String),
}

impl<T> Known<T> {
    /// Creates an unknown value with its reason.
    pub fn unknown(why: impl Into<String>) -> Self {
        Self::Unknown(why.into())
    }

    /// Converts an option; `why` is the reason if it has no value.
    pub fn or_unknown(value: Option<T>, why: &str) -> Self {
        value.map_or_else(|| Self::unknown(why), Self::Value)
    }

    /// Returns the value, if it is known.
    pub fn value(&self) -> Option<&T> {
        match self {
            Self::Value(value) => Some(value),
            Self::Unknown(_) => None,
        }
    }

    /// Returns the reason, if the value is unknown.
    pub fn why(&self) -> Option<&str> {
        match self {
            Self::Value(_) => None,
            Self::Unknown(why) => Some(why),
        }
    }

    /// Changes the value; the reason is kept.
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> Known<U> {
        match self {
            Self::Value(value) => Known::Value(change(value)),
            Self::Unknown(why) => Known::Unknown(why),
        }
    }
}
