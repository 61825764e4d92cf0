//! Progress events of a run. The executor emits them, a view formats them.

use std::time::Duration;

use serde::Serialize;

/// A progress event. Steps count from 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "event")]
pub enum Event {
    /// A step starts; its requirements are checked first.
    Started { step: usize },
    /// A step is waiting.
    Waiting {
        step: usize,
        /// The condition that is not met yet, and why.
        why: String,
        /// The time since the step started to wait, in whole seconds.
        #[serde(serialize_with = "seconds")]
        since: Duration,
        /// The timeout, in whole seconds.
        #[serde(serialize_with = "seconds", rename = "limit")]
        timeout: Duration,
        /// The progress, if it can be measured.
        #[serde(skip_serializing_if = "Option::is_none")]
        progress: Option<Amount>,
    },
    /// A step is done.
    Done {
        step: usize,
        /// The duration, in milliseconds.
        #[serde(serialize_with = "milliseconds")]
        took: Duration,
    },
    /// An error occurred, and the executor retries.
    Retrying {
        step: usize,
        /// The error.
        why: String,
    },
}

/// The progress of a step, in any unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Amount {
    /// The amount that is done.
    pub done: u64,
    /// The total, as far as it is known.
    pub total: u64,
}

fn seconds<S: serde::Serializer>(span: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(span.as_secs())
}

fn milliseconds<S: serde::Serializer>(span: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(u64::try_from(span.as_millis()).unwrap_or(u64::MAX))
}
